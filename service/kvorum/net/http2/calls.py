"""The interface of gRPC handlers, and the limits of a connection.

The interface does not depend on the transport, so the JSON gateway implements it too.

A unary handler is a plain function. It is called as soon as the request is complete and responds
immediately or later, so a unary call needs no task. A stream handler is a coroutine that receives
and sends messages until either side ends the call.
"""

from collections.abc import Awaitable, Callable, Coroutine, Mapping
from enum import IntEnum
from typing import Any, Final, NamedTuple, Protocol

from kvorum.net.tls.peer_certificate import PeerCertificate


class Status(IntEnum):
    """The gRPC status codes."""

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


type Metadata = tuple[tuple[str, str], ...]


class CallFailed(Exception):
    """A gRPC error. A server sends ``metadata`` in the trailers, with the status and text."""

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
    """The server's view of a unary or streaming call."""

    @property
    def path(self) -> str:
        """The method's full name, ``/package.Service/Method``."""

    @property
    def metadata(self) -> Mapping[str, str]:
        """The request headers by lowercase name. Binary headers are not decoded."""

    @property
    def peer(self) -> str:
        """The client's address as ``host:port``."""

    @property
    def is_tls(self) -> bool:
        """Whether the connection uses TLS."""

    @property
    def certificate(self) -> PeerCertificate | None:
        """The client's TLS certificate, if it presented one that the client CA signed."""

    def on_end(self, ended: Callable[[], object]) -> None:
        """Register a callback for when the client cancels, times out or disconnects."""


class UnaryCall(Call, Protocol):
    """A call that is completed once, by :meth:`respond` or :meth:`fail`."""

    @property
    def memory(self) -> ResponseMemory:
        """The accounting of memory held by responses, shared by all calls of this connection."""

    def set_trailers(self, metadata: Metadata, /) -> None:
        """Add metadata to the status of a successful call, before :meth:`respond`."""

    def respond(self, message: bytes) -> None:
        """Send the response with status OK. Do nothing if the client has abandoned the call."""

    def fail(self, status: Status, text: str) -> None:
        """End the call with an error. Do nothing if the client has abandoned the call."""


class StreamCall(Call, Protocol):
    """A call with any number of messages in each direction."""

    async def receive(self) -> bytes | None:
        """Return the next message, or None after the client's last one."""

    async def send(self, message: bytes) -> None:
        """Send a message, waiting while the client is not reading."""


type UnaryHandler = Callable[[UnaryCall, bytes], None]
"""An exception other than :class:`CallFailed` is logged, and the call fails with INTERNAL."""
type StreamHandler = Callable[[StreamCall], Coroutine[Any, Any, None]]
"""Returns for status OK, or raises :class:`CallFailed`. Cancelled if the client leaves."""
type HttpApp = Callable[[Any, Any, Any], Awaitable[None]]
"""An ASGI application, for requests that are not gRPC."""


def host_of(peer: str) -> str:
    """Return the host part of a ``host:port`` peer address."""
    return peer.rpartition(":")[0].strip("[]")


class Handlers(NamedTuple):
    """The methods that a server offers, by path."""

    unary: Mapping[str, UnaryHandler]
    stream: Mapping[str, StreamHandler]


# --- Connection limits ----------------------------------------------------------------------------

CONNECTION_WINDOW_BYTES: Final = 16 << 20
"""The connection's receive window. It is replenished as data arrives, not when it is read."""
HEADER_LIST_BYTES: Final = 128 << 10
"""The most decoded header bytes in a request (RFC 9113 §6.5.2). Above it, the stream is reset."""
HEADER_BLOCK_BYTES: Final = 2 << 20
"""The most encoded header bytes to buffer. Above it, the connection is closed (§10.5.1)."""
SHORT_BLOCK_BYTES: Final = 1 << 10
"""Longer header blocks count toward ``Limits.held_bytes_max``."""
HEADER_BLOCK_FRAMES: Final = 256
"""The most frames in one header block. Frames can be empty, so a byte limit is not enough."""


CUT_OFF_FACTOR: Final = 8
"""The hard limit on unsent responses, as a multiple of ``Limits.waiting_bytes_max``.

It is higher because a single response may exceed ``waiting_bytes_max``.
"""
READ_BYTES_MIN: Final = 1 << 20
"""A client that reads less than this within ``Limits.unread_s`` counts as stalled."""


class Limits(NamedTuple):
    """Bounds on the memory and CPU time that one connection can use.

    A connection holds at most:

    - ``held_bytes_max`` of incomplete or unread requests.
    - ``waiting_bytes_max`` of unsent responses if the client has been stalled for ``unread_s``.
      Above that, new calls are rejected. Above ``CUT_OFF_FACTOR`` times that, the connection is
      closed.
    - ``CUT_OFF_FACTOR`` times ``waiting_bytes_max`` of unsent responses if the client is reading.
      Above that, new calls and large responses are rejected. A single response can have any size.
    - 1 KiB for each of ``streams_max`` calls, or up to 16 KiB with unusual headers.
    - 1 MiB of buffers for one loop iteration. An idle connection uses a few KiB.

    ``stream_window_bytes`` is the receive window of a stream. A larger message is transferred at
    one window per round trip.

    A call above ``streams_max`` is refused. If ``announces_streams_max`` is set, clients know the
    limit and queue such calls instead, which blocks them for as long as long-lived streams fill it.

    ``effort_max`` is a budget per second for frames that cause work but carry no request. A PING or
    an empty frame costs 1, a call that is cancelled at once 5, and SETTINGS 101. Decompression
    costs 1 per 4 KiB of output beyond 16 times the compressed size. Each call adds 4 to the budget,
    because Go clients send a PING for almost every response to estimate bandwidth, and C clients a
    WINDOW_UPDATE.
    """

    streams_max: int = 4096
    message_bytes_max: int = 2 << 20
    held_bytes_max: int = 64 << 20
    waiting_bytes_max: int = 64 << 20
    unread_s: float = 10.0
    effort_max: int = 20_000
    stream_window_bytes: int = 1 << 20
    announces_streams_max: bool = True


class KeepaliveConfig(NamedTuple):
    """Send a PING after ``idle_s`` of silence, and disconnect if ``timeout_s`` more pass."""

    idle_s: float
    timeout_s: float
