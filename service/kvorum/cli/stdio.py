"""Exit codes, and the standard streams of a command.

Commands get their streams as a :class:`Console`, so that tests can capture the output.
"""

import json
import os
import sys
from codecs import lookup_error, register_error
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from copy import copy
from enum import IntEnum
from io import RawIOBase, TextIOWrapper
from typing import Self, TextIO


class Exit(IntEnum):
    """The exit codes of all commands. Each calls for a different reaction from a script."""

    DONE = 0
    FAILED = 1
    """The request was rejected or failed, and retrying is unlikely to help."""
    USAGE = 2
    NOT_FOUND = 3
    CONFLICT = 4
    """A condition was not met, or another client holds the resource."""
    UNAVAILABLE = 5
    """Nothing was changed, and the command can be retried."""
    UNKNOWN = 6
    """The write may or may not have been applied."""
    REJECTED = 7
    """The write was applied and stays, but an application rejects the resulting settings."""
    INCOMPLETE = 8
    """The transaction was applied, but the output lacks some of the keys that it has read."""
    NOT_IN_FORCE = 9
    """The write was applied and stays, but an instance lacks the settings, or may lack them."""
    INTERRUPTED = 130


EXIT_CODES = """\
exit codes:
  0  success                          4  condition not met, or conflict
  1  failed, in whole or in part      5  cluster unavailable; nothing was changed
  2  invalid usage                    6  outcome unknown; the write may have been applied
  3  key, lease or name not found     7  applied, but an application rejects its settings
                                      8  applied, but a listing of `txn` is incomplete
                                      9  applied, but not in force on all instances
                                    130  interrupted by Ctrl-C
"""


_ESCAPING = {"strict": "kvorum.escaped", "surrogateescape": "kvorum.undecoded_or_escaped"}
"""The replacement of each error handler that can raise. Python uses the second in the C locale."""

STANDARD_OUTPUTS = ("-", "/dev/stdout", "/dev/fd/1")
"""Names for stdout. The shell may have opened it for appending, so it is never replaced."""

_ERASE_LINE = "\r\x1b[2K"


class Unprintable(Exception):
    """Standard output cannot be written, for example because the disk is full."""


class _ErrorStream:
    """Standard error, on which a JSON object can be started now and completed later."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        self._is_object_open = False
        self.has_bar = False

    def write_line(self, text: str) -> None:
        self.close_object()
        self._write(f"{_ERASE_LINE if self.has_bar else ''}{text}\n")

    def open_object(self, json_object: str) -> None:
        self.close_object()
        self._write(json_object.removesuffix("}"))
        self._is_object_open = True

    def complete_object(self, json_object: str) -> None:
        """Write the fields of an object, as part of the open one if there is one."""
        start = "," if self._is_object_open else "{"
        self._is_object_open = False
        self._write(f"{start}{json_object.removeprefix('{')}\n")

    def close_object(self) -> None:
        if self._is_object_open:
            self._is_object_open = False
            self._write("}\n")

    def _write(self, text: str) -> None:
        """Ignore write errors, because there is nowhere to report them."""
        try:
            self._stream.write(text)
            self._stream.flush()
        except OSError:
            _discard(self._stream)


class Console:
    """The standard streams. Results go to ``stdout``, prompts and errors to ``stderr``.

    Methods that write to ``stdout`` raise BrokenPipeError if the reader has exited, which ends a
    listing with exit code 0, and :class:`Unprintable` for other write errors.
    """

    def __init__(self, stdin: TextIO, stdout: TextIO, stderr: TextIO) -> None:
        self.stdin = stdin
        self.stdout = stdout
        self.stderr = stderr
        self._errors = _ErrorStream(stderr)
        self.outlives_reader = False

    @property
    def is_merged(self) -> bool:
        """Whether stdout and stderr are the same file, as after ``2>&1``."""
        try:
            return os.path.sameopenfile(self.stdout.fileno(), self.stderr.fileno())
        except OSError:  # a stream in memory
            return self.stdout is self.stderr

    def outliving_reader(self) -> Self:
        """Return a console that discards its output once the reader has exited.

        A command needs it if work or an exit code other than 0 can follow its output.
        """
        console = copy(self)
        console.outlives_reader = True
        return console

    @contextmanager
    def _printing(self) -> Iterator[None]:
        try:
            yield
        except BrokenPipeError:
            if not self.outlives_reader:
                raise
            _discard(self.stdout)
        except OSError as error:
            raise Unprintable(error.strerror) from error

    def say(self, text: str) -> None:
        with self._printing():
            print(text, file=self.stdout)

    def say_lines(self, lines: Iterable[str]) -> None:
        for line in lines:
            self.say(line)

    def print_verbatim(self, text: str) -> None:
        """Print a line without escaping, or raise if stdout's encoding cannot represent it."""
        encoding = self.stdout.encoding or "utf-8"
        try:
            text.encode(encoding)
        except UnicodeEncodeError as error:
            character = text[error.start]
            raise Unprintable(
                f"{encoding} cannot encode {character!a}; set PYTHONIOENCODING=utf-8, or use -o raw"
            ) from error
        self.say(text)

    def write(self, raw: bytes) -> None:
        """Write bytes to stdout, after flushing any buffered text."""
        with self._printing():
            self.stdout.flush()
            self.stdout.buffer.write(raw)
            self.stdout.buffer.flush()

    def flush(self) -> None:
        with self._printing():
            self.stdout.flush()

    def log(self, text: str) -> None:
        """Print a progress line. A write error does not stop the command."""
        try:
            self.say(text)
            self.flush()
        except BrokenPipeError:
            _discard(self.stdout)
        except Unprintable as error:
            _discard(self.stdout)
            self.warn(f"kvorum: cannot write to standard output: {error}; continuing")

    def warn(self, text: str) -> None:
        """Print a line to stderr. Write errors are ignored."""
        self._errors.write_line(text)

    @contextmanager
    def showing_bar(self) -> Iterator[None]:
        """Let each line on stderr replace a progress bar, which is then drawn again below it."""
        self._errors.has_bar = True
        try:
            yield
        finally:
            self._errors.has_bar = False

    def start_json_report(self, json_object: str) -> None:
        """Print fields to stderr now, in the JSON object that will also hold any error.

        Programs parse stderr as one JSON value, so an error cannot follow as a second one. The
        object lacks its closing brace until :meth:`end_json_report` or :meth:`settle`.
        """
        if self.stderr.isatty():  # A progress bar would overwrite an incomplete line.
            self.warn(json_object)
        else:
            self._errors.open_object(json_object)

    def end_json_report(self, json_object: str) -> None:
        """Print an error's JSON object to stderr, as part of the report if one was started."""
        self._errors.complete_object(json_object)

    def ask(self, question: str) -> str:
        """Prompt on stderr and return the reply, or "" at the end of input."""
        print(question, end=" ", file=self.stderr, flush=True)
        return self.stdin.readline().strip()

    def confirm(self, question: str) -> bool:
        """Prompt on stderr, and return whether the reply is yes."""
        return self.ask(question).lower() in ("y", "yes")

    def settle(self) -> None:
        """Flush both streams, so that the interpreter does not report a write error at exit."""
        self._errors.close_object()
        for stream in (self.stdout, self.stderr):
            try:
                stream.flush()
            except OSError:
                _discard(stream)


def process_console() -> Console:
    """Return a console for this process's standard streams.

    Closed streams (``>&-``) are reopened on /dev/null, so that no file or socket takes their
    descriptors. An unbuffered stdout (``python -u``) gets a buffer, because without one Python
    silently drops the rest of a partial write to a full disk.
    """
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        if getattr(sys, name) is None:
            devnull = os.open(os.devnull, os.O_RDWR)
            setattr(sys, name, os.fdopen(devnull, "w" if number else "r", encoding="utf-8"))
    if isinstance(sys.stdout, TextIOWrapper) and isinstance(sys.stdout.buffer, RawIOBase):
        number, form = sys.stdout.fileno(), sys.stdout.encoding
        sys.stdout = os.fdopen(number, "w", encoding=form, errors=sys.stdout.errors, closefd=False)
    register_error(_ESCAPING["strict"], _escaped)
    register_error(_ESCAPING["surrogateescape"], _undecoded_or_escaped)
    for stream in (sys.stdout, sys.stderr):
        # An encoding error must not fail a completed write.
        if isinstance(stream, TextIOWrapper) and stream.errors in _ESCAPING:
            stream.reconfigure(errors=_ESCAPING[stream.errors])
    return Console(sys.stdin, sys.stdout, sys.stderr)


def _escaped(error: UnicodeError) -> tuple[str, int]:
    """Replace unencodable characters with JSON escapes, which keeps JSON output valid."""
    if not isinstance(error, UnicodeEncodeError):
        raise error
    return json.dumps(error.object[error.start : error.end])[1:-1], error.end


def _undecoded_or_escaped(error: UnicodeError) -> tuple[str | bytes, int]:
    """Write the undecodable bytes of a file name as they were, and escape other characters."""
    if isinstance(error, UnicodeEncodeError):
        with suppress(UnicodeEncodeError):
            return lookup_error("surrogateescape")(error)
    return _escaped(error)


def report_unprintable(error: Unprintable, console: Console) -> int:
    """Report that stdout could not be written, and return the exit code."""
    _discard(console.stdout)
    console.warn(
        f"kvorum: cannot write to standard output: {error}\n"
        "  The output is incomplete. If the command changes data, the change may have been made."
    )
    return Exit.FAILED


def _discard(stream: TextIO) -> None:
    """Redirect a stream to /dev/null, so that flushing it at exit does not fail again."""
    with suppress(OSError, ValueError):
        devnull = os.open(os.devnull, os.O_WRONLY)
        os.dup2(devnull, stream.fileno())
        os.close(devnull)
