"""The base class of a response whose body is read while it arrives."""

from abc import ABC, abstractmethod

from kvorum.client.request import Response
from kvorum.client.wire.events import EventParser, ServerEvent


class OpenStream(ABC):
    """An open streaming response and its headers, bound to the event loop that opened it."""

    def __init__(self, head: Response) -> None:
        self.head = head
        self._parser = EventParser()

    async def next_event(self) -> ServerEvent | None:
        """Return the next server-sent event, or None at the end. Raise ``StreamInterrupted``."""
        while not self._parser.events:
            if not (part := await self.next_part()):
                return None
            self._parser.take(part)
        return self._parser.events.popleft()

    @abstractmethod
    async def next_part(self) -> bytes:
        """Return the next chunk of the body, or b"" at the end. Raise ``StreamInterrupted``."""

    @property
    @abstractmethod
    def is_inherited(self) -> bool:
        """Whether another event loop opened the stream."""

    @abstractmethod
    def leave(self) -> None:
        """Abandon an inherited stream, without affecting the event loop that opened it."""

    def close_copy(self) -> None:
        """In a child that has just been forked, close only its copy of the connection."""
        self.leave()

    @abstractmethod
    async def interrupt(self) -> None:
        """Wake a reader that is waiting for data. Any task may call this."""

    @abstractmethod
    async def close(self) -> None:
        """Close the stream. Only the reading task may call this."""
