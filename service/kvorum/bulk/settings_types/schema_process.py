"""Running jsonschema-rs in a child process, because no timer can interrupt native code.

One pattern can run for minutes, and a stack overflow in the library would end the process. So
``schema_worker`` holds the compiled schema, and the kernel ends it when its CPU time is up. The
child lives as long as its :class:`SchemaProcess`, so a validation costs only a round trip through
two pipes. A child that has ended is replaced at the next request. If the parent is killed, the
child exits at the end of its input.
"""

import os
import signal
import subprocess
import sys
import weakref
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path
from threading import Lock

import msgspec

from kvorum.bulk.settings_types.documents import CannotCheck
from kvorum.bulk.settings_types.violations import Violation
from kvorum.util.cpu_limit import VALIDATION_CPU_S, TookTooLong

_WORKER = Path(__file__).with_name("schema_worker.py")


class Response(msgspec.Struct):
    """The response of the child to a schema or a document."""

    failure: str = ""
    ignored_formats: list[str] = []
    violations: list[Violation] = []
    cpu_s: float = 0.0


class SchemaProcess:
    """A compiled schema, for any thread. Its methods raise ``CannotCheck`` or ``TookTooLong``."""

    def __init__(self, schema: str) -> None:
        self._schema = schema
        self._lock = Lock()
        self._child = _Child(schema)
        self.ignored_formats = self._child.ignored_formats

    def validate(self, document: str, *, spent_s: float) -> Response:
        """Validate one line of JSON, in the CPU time that earlier rounds have left."""
        if spent_s >= VALIDATION_CPU_S:
            raise TookTooLong
        with self._lock:
            if not self._child.is_running:
                self._child = _Child(self._schema)
            return self._child.request(document, VALIDATION_CPU_S - spent_s)


class _Child:
    """One run of the worker. It ends when this object is collected, or the program exits."""

    def __init__(self, schema: str) -> None:
        self._process = _start_worker()
        self._stop = weakref.finalize(self, _stop_worker, self._process)
        self.ignored_formats = self.request(schema, VALIDATION_CPU_S).ignored_formats

    @property
    def is_running(self) -> bool:
        return self._process.poll() is None

    def request(self, text: str, limit_s: float) -> Response:
        try:
            line = self._exchange(f"{limit_s} {text}\n".encode())
        except BaseException:  # The next request must not get the response to this one.
            self._stop()
            raise
        response = msgspec.json.decode(line, type=Response)
        if response.failure:
            raise CannotCheck(response.failure)
        return response

    def _exchange(self, request: bytes) -> bytes:
        requests, responses = self._process.stdin, self._process.stdout
        assert requests is not None, "it is a pipe"
        assert responses is not None, "it is a pipe"
        with suppress(OSError):  # The child has ended, and its exit code says why.
            requests.write(request)
            requests.flush()
        if (line := responses.readline()).endswith(b"\n"):
            return line
        code = self._process.wait()
        if sys.platform != "win32" and code == -signal.SIGVTALRM:
            raise TookTooLong
        ending = f"was ended by signal {-code}" if code < 0 else f"exited with code {code}"
        raise CannotCheck(f"the schema's validator {ending}")


def _start_worker() -> subprocess.Popen[bytes]:
    """Start Python with only the standard library and the directory of jsonschema-rs."""
    library = find_spec("jsonschema_rs")
    if library is None or library.origin is None:
        raise CannotCheck("the package jsonschema-rs is not installed")
    try:
        return subprocess.Popen(  # noqa: S603  # this interpreter
            [sys.executable, "-S", "-P", str(_WORKER)],
            env={**os.environ, "PYTHONPATH": str(Path(library.origin).parents[1])},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,  # A panic can quote a value.
            start_new_session=True,  # Ctrl-C is for the parent.
        )
    except OSError as error:
        raise CannotCheck(f"the schema's validator could not start: {error.strerror}") from None


def _stop_worker(process: subprocess.Popen[bytes]) -> None:
    with suppress(OSError), process:  # Closing the pipe fails if it holds a part of a request.
        process.kill()
