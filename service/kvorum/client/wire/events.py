"""A parser for server-sent events (HTML standard, section 9.2.6), as a node sends them.

A line ends in LF or CRLF. The fields ``id`` and ``retry`` are ignored, because a feed resumes from
the revision in an event's data.
"""

from collections import deque
from typing import NamedTuple


class ServerEvent(NamedTuple):
    event: str
    data: str


class EventParser:
    """Splits the chunks of a response body into events. An incomplete event is never returned."""

    def __init__(self) -> None:
        self.events: deque[ServerEvent] = deque()
        """The complete events that the caller has not removed yet."""
        self._unfinished = bytearray()
        self._name = "message"
        self._data: list[str] = []

    def take(self, chunk: bytes) -> None:
        finished, line_end, rest = chunk.rpartition(b"\n")
        if line_end:
            text = (self._unfinished + finished).decode(errors="replace")
            self._unfinished.clear()
            for line in text.split("\n"):
                self._take_line(line.removesuffix("\r"))
        self._unfinished += rest

    def _take_line(self, line: str) -> None:
        field, _, value = line.partition(":")
        if field == "data":
            self._data.append(value.removeprefix(" "))
        elif field == "event":
            self._name = value.removeprefix(" ")
        elif not line:
            if self._data:
                self.events.append(ServerEvent(self._name, "\n".join(self._data)))
            self._name, self._data = "message", []
