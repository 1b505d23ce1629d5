"""gRPC calls as handlers see them, whatever carries their bytes.

A handler of a unary call is a plain function: it is called as soon as the request is complete, and
answers at once or later, so a call needs no task. A handler of a stream is a coroutine that
receives and sends messages for as long as both sides want.
"""

from collections.abc import Callable, Coroutine, Mapping
from enum import IntEnum
from typing import Any, Final, NamedTuple, Protocol

from kvorum.tls.peer_certificate import PeerCertificate

# --- calls


class Status(IntEnum):
    """gRPC's status codes."""

    OK = 0
    CANCELLED = 1
    UNKNOWN = 2
    INVALID_ARGUMENT = 3
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    ALREADY_EXISTS = 6
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    ABORTED = 10
    OUT_OF_RANGE = 11
    UNIMPLEMENTED = 12
    INTERNAL = 13
    UNAVAILABLE = 14
    DATA_LOSS = 15
    UNAUTHENTICATED = 16


Metadata = tuple[tuple[str, str], ...]


class CallFailed(Exception):
    """Ends a call with this status and text; a server also sends ``metadata`` in the trailers."""

    def __init__(self, status: Status, text: str, metadata: Metadata = ()) -> None:
        super().__init__(f"{status.name}: {text}")
        self.status = status
        self.text = text
        self.metadata = metadata


class ResponseMemory(Protocol):
    """The memory that responses hold on one connection."""

    building_bytes: int
    """Reserved by handlers for responses that they are still building."""
    waiting_bytes: int
    """Complete responses that have not been sent yet."""
    can_stall: bool
    """Whether ``waiting_bytes`` shrinks only if a client reads."""


class Call(Protocol):
    """What every call has."""

    @property
    def path(self) -> str:
        """``/package.Service/Method``."""

    @property
    def metadata(self) -> Mapping[str, str]:
        """Request headers by their names in lower case; binary ones as they were sent."""

    @property
    def peer(self) -> str:
        """The client's address, for people."""

    @property
    def is_tls(self) -> bool:
        """Whether it came by TLS."""

    @property
    def certificate(self) -> PeerCertificate | None:
        """What the client has shown by TLS, and the authority of clients has signed."""

    def on_end(self, ended: Callable[[], None]) -> None:
        """Called once if the client gives up before the answer: cancelled, timed out, gone."""


class UnaryCall(Call, Protocol):
    """Answered once: by one of these two."""

    @property
    def memory(self) -> ResponseMemory:
        """Shared with the other calls of the same connection."""

    def respond(self, message: bytes) -> None:
        """Success. Ignored if the client has given up."""

    def fail(self, status: Status, text: str) -> None:
        """Ignored if the client has given up."""


class StreamCall(Call, Protocol):
    """Messages in both directions."""

    async def receive(self) -> bytes | None:
        """The next message; None once the client has sent its last one."""

    async def send(self, message: bytes) -> None:
        """Waits while the client does not read."""


UnaryHandler = Callable[[UnaryCall, bytes], None]
"""An exception that is not :class:`CallFailed` is answered by INTERNAL, and logged."""
StreamHandler = Callable[[StreamCall], Coroutine[Any, Any, None]]
"""Its end is status OK; :class:`CallFailed` any other. It is cancelled if the client gives up."""


def host_of(peer: str) -> str:
    """Of a call's ``peer``: without the port."""
    return peer.rpartition(":")[0].strip("[]")


class Handlers(NamedTuple):
    """What a server can be asked, by path."""

    unary: Mapping[str, UnaryHandler]
    stream: Mapping[str, StreamHandler]


# --- limits:
# What one connection may cost.

CONNECTION_WINDOW_BYTES: Final = 16 << 20
"""What it may send on all of them before it has been taken, which is at once."""
HEADER_BLOCK_BYTES: Final = 32 << 10
SHORT_BLOCK_BYTES: Final = 1 << 10
"""Longer ones count as parts of their requests."""
HEADER_BLOCK_FRAMES: Final = 32
"""Of the frames that carry such a block: they may be empty."""


CUT_OFF_FACTOR: Final = 8
"""A single answer may be longer than the limit: it ends nothing below so many times as much."""
READ_BYTES_MIN: Final = 1 << 20
"""A client that takes less in ``Limits.unread_s`` does not read."""


class Limits(NamedTuple):
    """Bounds of the memory and the work that one connection takes.

    It holds at most

    - ``held_bytes_max`` of requests that are not complete or not read yet;
    - ``waiting_bytes_max`` of answers that the client has not taken for ``unread_s``: then new
      calls are refused, and above ``CUT_OFF_FACTOR`` times as much the connection ends;
    - so many times as much of answers to a client that reads: then new calls and long answers are
      refused. A single answer may have any length;
    - 1 KiB for each of ``streams_max`` calls, and up to 16 KiB if their headers are odd;
    - 1 MiB for what has come and gone in a turn. An idle one takes some KiB.

    ``stream_window_bytes`` is what the other side may send on a stream before it has been read. Of
    a longer message no more than that travels in each round trip.

    ``effort_max`` bounds what costs work and asks for nothing, in each second: a PING or an empty
    frame counts 1, a call that is cancelled 5, SETTINGS 101. Unpacking 4 KiB more of a compressed
    message than 16 times its length counts 1 as well. Each call allows for 4 more: clients in Go
    send a PING for nearly every answer, to measure the line, those in C a WINDOW_UPDATE.
    """

    streams_max: int = 4096
    message_bytes_max: int = 2 << 20
    held_bytes_max: int = 64 << 20
    waiting_bytes_max: int = 64 << 20
    unread_s: float = 10.0
    effort_max: int = 20_000
    stream_window_bytes: int = 1 << 20


class KeepaliveConfig(NamedTuple):
    """A PING follows so much silence; no answer to it for so long ends the connection."""

    idle_s: float
    timeout_s: float
