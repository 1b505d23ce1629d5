"""Log configuration, with a human-readable format and a JSON format.

Modules use the standard library: ``logging.getLogger("kvorum.<part>")`` and ``log.info("became
leader", extra={"term": 3})``. The message is constant for each kind of event, and everything that
varies goes into fields.

A thread writes the lines, so that a full pipe or a stalled disk cannot block the event loop.
"""

import logging
import os
import select
from collections import deque
from collections.abc import Mapping
from datetime import UTC, datetime
from threading import Condition, Thread
from time import monotonic
from typing import Final, Literal, TextIO

import msgspec

from kvorum.util.text import printable_json, takes_escapes

type Level = Literal["debug", "info", "warning", "error"]
type Format = Literal["auto", "human", "json"]

_LIBRARY_LEVELS = {
    **dict.fromkeys(("asyncio", "grpc", "litestar", "uvicorn", "uvicorn.access"), logging.WARNING),
    "httpx": logging.WARNING,  # It logs every request, with the password in its URL.
    "uvicorn.error": logging.ERROR,  # It warns about every malformed request.
}
"""The minimum log level of each third-party library."""
_STANDARD = frozenset({*vars(logging.makeLogRecord({})), "message", "asctime", "taskName"})
_RESERVED = ("time", "level", "logger", "message", "exception")
_COLOURS = {"DEBUG": "2", "WARNING": "33", "ERROR": "31", "CRITICAL": "1;31"}
_MESSAGE_WIDTH = 40
WAITING_BYTES_MAX: Final = 1 << 20
"""The size of the lines that may wait for a slow reader. Further lines are dropped."""
WRITE_S: Final = 0.01
"""How long a caller waits for its line, so that a process that is killed next does not lose it."""
BACKOFF_S: Final = 1.0
"""After a wait in vain, callers do not wait for this long, nor while earlier lines are queued."""
FLUSH_S: Final = 1.0
"""How long an exiting process waits for its last lines to be written."""
_DROPPED: Final = "log lines were dropped, because the log could not be written"


def configure_logs(
    level: Level, log_format: Format, stream: TextIO, *, fields: Mapping[str, str] | None = None
) -> None:
    """Send all log output of the process to ``stream``, replacing any earlier configuration.

    ``fields``, such as the node's ID, are added to every JSON line.
    """
    handler: logging.Handler
    try:
        handler = NonBlockingHandler(stream.fileno())
    except OSError:  # A stream in memory has no descriptor, and cannot block.
        handler = logging.StreamHandler(stream)
    if log_format == "human" or (log_format == "auto" and stream.isatty()):
        has_colour = takes_escapes(stream) and not os.environ.get("NO_COLOR")
        handler.setFormatter(HumanFormatter(colour=has_colour))
    else:
        handler.setFormatter(JsonFormatter(fields or {}))
    root = logging.getLogger()
    for former in root.handlers:
        if isinstance(former, NonBlockingHandler):
            former.close()
    root.handlers[:] = [handler]
    root.setLevel(level.upper())
    for name, lowest in _LIBRARY_LEVELS.items():
        logger = logging.getLogger(name)
        logger.handlers.clear()
        logger.propagate = True
        logger.setLevel(max(root.level, lowest))


def dropped_lines() -> int:
    """Return the number of log lines that this process could not write."""
    handlers = logging.getLogger().handlers
    return sum(handler.dropped for handler in handlers if isinstance(handler, NonBlockingHandler))


class NonBlockingHandler(logging.Handler):
    """A handler that queues lines for a writer thread, and drops them if the queue is full.

    Once the queue has drained, a line reports how many were dropped. The thread bypasses
    ``sys.stderr``, whose lock it would otherwise hold while it is blocked.
    """

    def __init__(self, descriptor: int, waiting_bytes_max: int = WAITING_BYTES_MAX) -> None:
        super().__init__()
        self.dropped = 0
        self._reported = 0  # how many of the dropped lines the log has mentioned
        self._descriptor = descriptor
        self._waiting_bytes_max = waiting_bytes_max
        self._lines: deque[bytes] = deque()  # includes the line that is being written
        self._waiting_bytes = 0
        self._waits_from_s = 0.0
        self._is_closing = False
        self._changed = Condition()
        Thread(target=self._run, name="logs", daemon=True).start()

    def emit(self, record: logging.LogRecord) -> None:
        try:
            line = self._encode(record)
        except Exception:  # noqa: BLE001 - as in logging's handlers, the caller must not fail
            self.handleError(record)
            return
        with self._changed:
            if self._waiting_bytes >= self._waiting_bytes_max:
                self.dropped += 1
                return
            may_wait = not self._lines and monotonic() >= self._waits_from_s
            self._queue(line)
            if may_wait and not self._changed.wait_for(lambda: not self._lines, WRITE_S):
                self._waits_from_s = monotonic() + BACKOFF_S

    def flush(self) -> None:
        """Wait up to ``FLUSH_S`` for the queued lines. ``logging`` calls this at exit."""
        with self._changed:
            self._changed.wait_for(lambda: not self._lines, FLUSH_S)

    def close(self) -> None:
        """Let the thread end once it has written the queued lines."""
        with self._changed:
            self._is_closing = True
            self._changed.notify_all()
        super().close()

    def _encode(self, record: logging.LogRecord) -> bytes:
        return f"{self.format(record)}\n".encode(errors="backslashreplace")

    def _queue(self, line: bytes) -> None:
        self._lines.append(line)
        self._waiting_bytes += len(line)
        self._changed.notify_all()

    def _run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._lines or self._is_closing)
                if not self._lines:
                    return
            is_written = self._write(self._lines[0])
            with self._changed:
                self._waiting_bytes -= len(self._lines.popleft())
                if not is_written:
                    self.dropped += 1
                elif not self._lines and self.dropped > self._reported:
                    self._report_dropped()
                self._changed.notify_all()

    def _report_dropped(self) -> None:
        record = logging.LogRecord("kvorum.logs", logging.WARNING, "", 0, _DROPPED, None, None)
        record.lines, self._reported = self.dropped - self._reported, self.dropped
        self._queue(self._encode(record))

    def _write(self, line: bytes) -> bool:
        """Write a line. Return False if that fails, as with a closed pipe or a full disk."""
        while line:
            try:
                line = line[os.write(self._descriptor, line) :]
            except BlockingIOError:  # The process that shares the pipe made it non-blocking.
                select.select((), (self._descriptor,), ())
            except OSError:
                return False
        return True


def extra_fields(record: logging.LogRecord) -> dict[str, object]:
    """Return the fields that the caller passed as ``extra``."""
    return {name: value for name, value in vars(record).items() if name not in _STANDARD}


class HumanFormatter(logging.Formatter):
    """A formatter for terminals: ``12:00:03.512 info    raft     became leader      term=3``."""

    def __init__(self, *, colour: bool) -> None:
        super().__init__()
        self._colour = colour

    def format(self, record: logging.LogRecord) -> str:
        time = datetime.fromtimestamp(record.created).astimezone().strftime("%H:%M:%S.%f")[:-3]
        part = record.name.removeprefix("kvorum.")
        extra = extra_fields(record)
        extra.pop("span_id", None)  # The trace ID is enough for a lookup.
        fields = " ".join(f"{name}={_shown(value)}" for name, value in extra.items())
        text = record.getMessage()
        message = f"{text:<{_MESSAGE_WIDTH}} {fields}" if fields else text
        line = f"{time} {record.levelname.lower():<7} {part:<9} {message}"
        if self._colour and record.levelname in _COLOURS:
            line = f"\x1b[{_COLOURS[record.levelname]}m{line}\x1b[0m"
        return f"{line}\n{self.formatException(record.exc_info)}" if record.exc_info else line


class JsonFormatter(logging.Formatter):
    """A formatter for JSON lines: time (RFC 3339, UTC), level, logger, message, then the fields.

    A field whose name collides with a standard one gets a trailing underscore.
    """

    def __init__(self, fields: Mapping[str, str]) -> None:
        super().__init__()
        self._fields = fields

    def format(self, record: logging.LogRecord) -> str:
        time = datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds")
        line: dict[str, object] = {
            "time": time.replace("+00:00", "Z"),
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": record.getMessage(),
            **self._fields,
        }
        for name, value in extra_fields(record).items():
            line[f"{name}_" if name in _RESERVED else name] = value
        if record.exc_info:
            line["exception"] = self.formatException(record.exc_info)
        return printable_json(msgspec.json.encode(line, enc_hook=str).decode())


def _shown(value: object) -> str:
    """Format a field value, quoting it if it is empty or has spaces or unprintable characters."""
    text = str(value)
    return text if text and text.isprintable() and " " not in text else repr(text)
