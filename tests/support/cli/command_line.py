"""Run `kvorum` commands in this process or in a subprocess."""

import io
import json
import os
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from msgspec import Struct

from kvorum.cli.arguments import parse
from kvorum.cli.parsers.common import load
from kvorum.cli.stdio import Console

TIMEOUT_S = 60


class Terminal(io.StringIO):
    """A text stream that claims to be a terminal."""

    def isatty(self) -> bool:
        return True


class Ran(Struct):
    """The exit code and output of a command."""

    code: int
    raw: bytes
    err: str

    @property
    def out(self) -> str:
        return self.raw.decode()

    @property
    def lines(self) -> list[str]:
        return self.out.splitlines()

    @property
    def json(self) -> Any:
        return json.loads(self.raw)

    @property
    def json_lines(self) -> list[Any]:
        return [json.loads(line) for line in self.lines]


class CommandLine:
    """A runner of `kvorum` commands with KVORUM_ENDPOINT set."""

    def __init__(self, endpoint: str) -> None:
        self.environ = {"KVORUM_ENDPOINT": endpoint} if endpoint else {}

    def __call__(
        self,
        *words: str,
        stdin: bytes = b"",
        redirected: bytes | None = None,
        typed: str | None = None,
        code: int | None = 0,
    ) -> Ran:
        """Run a command in this process and assert its exit code, unless ``code`` is None.

        Standard input is like a pipe with ``stdin``, a file with ``redirected``, or a terminal that
        supplies the text ``typed``.
        """
        streams = [io.TextIOWrapper(io.BytesIO(raw), "utf-8") for raw in (stdin, b"", b"")]
        streams[0] = streams[0] if typed is None else Terminal(typed)
        arguments = parse(words, self.environ)
        with ExitStack() as stack:
            if redirected is not None:
                file = Path(stack.enter_context(TemporaryDirectory()), "stdin")
                file.write_bytes(redirected)
                streams[0] = stack.enter_context(file.open(encoding="utf-8"))
            console = Console(*streams)
            ended = load(arguments.run)(arguments, console)
        console.settle()
        raw, err = (_written(stream) for stream in streams[1:])
        assert code is None or ended == code, f"{words} ended with {ended}: {raw!r} {err!r}"
        return Ran(ended, raw, err.decode())

    def shown(self, *words: str) -> tuple[str, int]:
        """Run a command and return its interleaved output and its exit code."""
        terminal = io.TextIOWrapper(io.BytesIO(), "utf-8", write_through=True)
        arguments = parse(words, self.environ)
        code = load(arguments.run)(arguments, Console(io.StringIO(), terminal, terminal))
        return _written(terminal).decode(), code

    @contextmanager
    def started(
        self, *words: str, environ: Mapping[str, str] | None = None
    ) -> Iterator[subprocess.Popen[str]]:
        """Run a command in a subprocess, which is killed when the block exits."""
        with subprocess.Popen(
            [sys.executable, "-m", "kvorum.cli.main", *words],
            env={**os.environ, **self.environ, **(environ or {})},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        ) as process:
            try:
                yield process
            finally:
                process.kill()


def _written(stream: io.TextIOWrapper) -> bytes:
    assert isinstance(stream.buffer, io.BytesIO)
    return stream.buffer.getvalue()


def kvorum(*words: str) -> subprocess.CompletedProcess[str]:
    """Run a command in a subprocess and wait for it to exit."""
    return subprocess.run(
        [sys.executable, "-m", "kvorum.cli.main", *words],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )


def ended(process: subprocess.Popen[str]) -> tuple[int, str, str]:
    """Wait for the process and return its exit code, standard output and standard error."""
    out, err = process.communicate(timeout=TIMEOUT_S)
    return process.returncode, out, err


def line_of(process: subprocess.Popen[str]) -> str:
    """Read the next line of the process's output."""
    assert process.stdout is not None
    return process.stdout.readline().rstrip("\n")


def pasted(command: str) -> list[str]:
    """Return the arguments that `kvorum` receives when a command is pasted into `sh`."""
    script = f"""kvorum() {{ printf '%s\\0' "$@"; }}; {command}"""
    printed = subprocess.run(["sh", "-c", script], capture_output=True, check=True).stdout
    return printed.decode().split("\0")[:-1]
