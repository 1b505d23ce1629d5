"""Log configuration, with a human-readable format and a JSON format.

Modules use the standard library: ``logging.getLogger("kvorum.<part>")`` and ``log.info("became
leader", extra={"term": 3})``. The message is constant for each kind of event, and everything that
varies goes into fields.
"""

import logging
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Literal, TextIO

import msgspec

Level = Literal["debug", "info", "warning", "error"]
Format = Literal["auto", "human", "json"]

_LIBRARY_LEVELS = {
    **dict.fromkeys(("asyncio", "grpc", "litestar", "uvicorn", "uvicorn.access"), logging.WARNING),
    "uvicorn.error": logging.ERROR,  # It warns about every malformed request.
}
"""The minimum log level of each third-party library."""
_STANDARD = frozenset({*vars(logging.makeLogRecord({})), "message", "asctime", "taskName"})
_RESERVED = ("time", "level", "logger", "message", "exception")
_COLOURS = {"DEBUG": "2", "WARNING": "33", "ERROR": "31", "CRITICAL": "1;31"}
_MESSAGE_WIDTH = 40


def configure_logs(
    level: Level, log_format: Format, stream: TextIO, *, fields: Mapping[str, str] | None = None
) -> None:
    """Send all log output of the process to ``stream``, replacing any earlier configuration.

    ``fields``, such as the node's ID, are added to every JSON line.
    """
    handler = logging.StreamHandler(stream)
    on_terminal = stream.isatty()
    if log_format == "human" or (log_format == "auto" and on_terminal):
        handler.setFormatter(HumanFormatter(colour=on_terminal))
    else:
        handler.setFormatter(JsonFormatter(fields or {}))
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level.upper())
    for name, lowest in _LIBRARY_LEVELS.items():
        logger = logging.getLogger(name)
        logger.handlers.clear()
        logger.propagate = True
        logger.setLevel(max(root.level, lowest))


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
        return msgspec.json.encode(line, enc_hook=str).decode()


def _shown(value: object) -> str:
    """Format a field value, quoting it if it is empty or has spaces or unprintable characters."""
    text = str(value)
    return text if text and text.isprintable() and " " not in text else repr(text)
