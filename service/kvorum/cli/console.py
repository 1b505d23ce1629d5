"""The streams of a command, passed in so that tests can read what it prints."""

import json
import os
import sys
from codecs import register_error
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from enum import IntEnum
from io import RawIOBase, TextIOWrapper
from typing import NamedTuple, TextIO

# --- exit_codes:
# The exit codes of all commands: what a script may conclude.


class Exit(IntEnum):
    """One number for each thing that a script may want to do next."""

    DONE = 0
    FAILED = 1
    """Refused, or broken: somebody has to look."""
    USAGE = 2
    NOT_FOUND = 3
    CONFLICT = 4
    """The condition does not hold, or somebody else was first."""
    UNAVAILABLE = 5
    """Nothing was done; it may be tried again."""
    UNKNOWN = 6
    """A change may or may not have been made."""
    INTERRUPTED = 130


EXIT_CODES = """\
exit codes:
  0  done                                4  condition not met, or taken
  1  refused, or failed in part          5  no node could serve; nothing was done
  2  wrong usage                         6  a change may or may not have been made
  3  no such key, lease or name        130  interrupted by Ctrl-C
"""


# --- console

_ESCAPED = "kvorum.escaped"


class Unprintable(Exception):
    """Standard output cannot be written, for example because the disk is full."""


class Console(NamedTuple):
    """Results go to ``stdout``; questions and errors to ``stderr``.

    Methods that print raise BrokenPipeError if the reader is gone, and :class:`Unprintable`.
    """

    stdin: TextIO
    stdout: TextIO
    stderr: TextIO

    def say(self, text: str) -> None:
        with _printing():
            print(text, file=self.stdout)

    def say_exactly(self, text: str) -> None:
        """For values that programs read: nothing, if it cannot be written as it is."""
        encoding = self.stdout.encoding or "utf-8"
        try:
            text.encode(encoding)
        except UnicodeEncodeError as error:
            character = text[error.start]
            raise Unprintable(
                f"{encoding} has no {character!a}; set PYTHONIOENCODING=utf-8, or use -o raw"
            ) from error
        self.say(text)

    def answer(self, output: str | None, *, json: str, raw: str, text: str) -> None:
        """Prints the form that ``-o`` selects, and flushes it."""
        self.say({"json": json, "raw": raw}.get(output or "", text))
        self.flush()

    def write(self, raw: bytes) -> None:
        """Bytes as they are, in order with :meth:`say`."""
        with _printing():
            self.stdout.flush()
            self.stdout.buffer.write(raw)
            self.stdout.buffer.flush()

    def flush(self) -> None:
        """Write what is buffered."""
        with _printing():
            self.stdout.flush()

    def tell(self, text: str) -> None:
        """Report a step of work that continues even if the output cannot be written."""
        try:
            self.say(text)
            self.flush()
        except BrokenPipeError:
            _discard(self.stdout)
        except Unprintable as error:
            _discard(self.stdout)
            self.warn(f"kvorum: standard output cannot be written: {error}; the work goes on")

    def warn(self, text: str) -> None:
        """Print to stderr. A failure is ignored: there is nowhere left to report it."""
        try:
            print(text, file=self.stderr, flush=True)
        except OSError:
            _discard(self.stderr)

    def ask(self, question: str) -> str:
        """What the user types; "" at the end of input."""
        print(question, end=" ", file=self.stderr, flush=True)
        return self.stdin.readline().strip()

    def settle(self) -> None:
        """Flush both streams now: at its exit the interpreter would print a failure its own way."""
        for stream in (self.stdout, self.stderr):
            try:
                stream.flush()
            except OSError:
                _discard(stream)


@contextmanager
def _printing() -> Iterator[None]:
    try:
        yield
    except BrokenPipeError:
        raise
    except OSError as error:
        raise Unprintable(error.strerror) from error


def console_of_process() -> Console:
    """Closed streams (``>&-``) are opened on /dev/null: no file or socket may get their numbers.

    Without a buffer, as by ``python -u``, Python drops what a full disk leaves of a write.
    """
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        if getattr(sys, name) is None:
            nowhere = os.open(os.devnull, os.O_RDWR)
            setattr(sys, name, os.fdopen(nowhere, "w" if number else "r", encoding="utf-8"))
    if isinstance(sys.stdout, TextIOWrapper) and isinstance(sys.stdout.buffer, RawIOBase):
        number, form = sys.stdout.fileno(), sys.stdout.encoding
        sys.stdout = os.fdopen(number, "w", encoding=form, errors=sys.stdout.errors, closefd=False)
    register_error(_ESCAPED, _escaped)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper) and stream.errors == "strict":
            stream.reconfigure(errors=_ESCAPED)  # what was done must not look refused
    return Console(sys.stdin, sys.stdout, sys.stderr)


def _escaped(error: UnicodeError) -> tuple[str, int]:
    """What the encoding of a stream lacks, as JSON writes it: so JSON stays what it is."""
    if not isinstance(error, UnicodeEncodeError):
        raise error
    return json.dumps(error.object[error.start : error.end])[1:-1], error.end


def tell_unprintable(error: Unprintable, console: Console) -> int:
    """The exit code."""
    _discard(console.stdout)
    console.warn(
        f"kvorum: standard output cannot be written: {error}\n"
        "  The output is incomplete. If the command changes data, the change may have been made."
    )
    return Exit.FAILED


def _discard(stream: TextIO) -> None:
    """Discard the buffered rest: the interpreter would report it as an error at its exit."""
    with suppress(OSError, ValueError):
        nowhere = os.open(os.devnull, os.O_WRONLY)
        os.dup2(nowhere, stream.fileno())
        os.close(nowhere)
