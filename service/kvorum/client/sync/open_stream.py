# Generated from ../aio/open_stream.py by tools/generate_client.py.
"""The base class of a response whose body is read while it arrives."""

from abc import ABC, abstractmethod

from kvorum.client.request import Response
from kvorum.client.wire.events import EventParser, ServerEvent


class OpenStream(ABC):
    """An open streaming response and its headers, bound to the process that opened it."""

    def __init__(self, head: Response) -> None:
        self.head = head
        self._parser = EventParser()

    def next_event(self) -> ServerEvent | None:
        """Return the next server-sent event, or None at the end. Raise ``StreamInterrupted``."""
        while not self._parser.events:
            if not (part := self.next_part()):
                return None
            self._parser.take(part)
        return self._parser.events.popleft()

    @abstractmethod
    def next_part(self) -> bytes:
        """Return the next chunk of the body, or b"" at the end. Raise ``StreamInterrupted``."""

    @property
    @abstractmethod
    def is_inherited(self) -> bool:
        """Whether another process opened the stream."""

    @abstractmethod
    def leave(self) -> None:
        """Abandon an inherited stream, without affecting the process that opened it."""

    def close_copy(self) -> None:
        """In a child that has just been forked, close only its copy of the connection."""
        self.leave()

    @abstractmethod
    def interrupt(self) -> None:
        """Wake a reader that is waiting for data. Any thread may call this."""

    @abstractmethod
    def close(self) -> None:
        """Close the stream. Only the reading thread may call this."""
