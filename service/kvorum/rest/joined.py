"""Serves the calls that a client has joined into one request (:mod:`kvorum.schemas.joined`).

Each call passes through the fast path as if it had come on a connection of its own. So it has its
own permission check, rate limit, log command, metrics and span. Only the caller is taken from the
outer request. A call that the fast path declines has had no effect, and the client sends it again
singly.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final, Protocol

import msgspec

from kvorum.errors import InvalidRequest
from kvorum.net.asgi import CLOSE, EncodedResponse, UnreadResponses
from kvorum.node.api import Caller, KvService
from kvorum.schemas.joined import CALLS_MAX, JOINED_TYPE, RESPONSE_BYTES_MAX

MEDIA_TYPE: Final = JOINED_TYPE.encode()

_encode: Final = msgspec.msgpack.Encoder().encode
_decode: Final = msgspec.msgpack.Decoder(list[bytes]).decode


def parse_joined(content_type: bytes, body: bytes) -> list[bytes]:
    """Return the requests in the body of a joined request. Raises ``InvalidRequest``."""
    expected = f"send {JOINED_TYPE}: an array of 1 to {CALLS_MAX} HTTP requests"
    try:
        requests = _decode(body)
    except msgspec.DecodeError as error:
        raise InvalidRequest(f"the body is not valid: {error}; {expected}") from error
    if content_type != MEDIA_TYPE or not 0 < len(requests) <= CALLS_MAX:
        raise InvalidRequest(f"the body is not valid; {expected}")
    return requests


class Origin(Protocol):
    """The connection on which a joined request has arrived."""

    @property
    def caller(self) -> Caller: ...

    @property
    def unread(self) -> UnreadResponses: ...

    @property
    def scheme(self) -> str | None: ...

    def unsent_bytes(self) -> int: ...


class Server(Protocol):
    """The fast path."""

    def take_joined(self, data: bytes, call: JoinedCall, kv: KvService | None) -> bool: ...

    def cancel(self, request: Any) -> None: ...


class CallGroup:
    """The calls of one request. ``on_done`` gets the response once all have finished."""

    def __init__(
        self, server: Server, origin: Origin, on_done: Callable[[EncodedResponse], object]
    ) -> None:
        self.origin = origin
        self.records: tuple[str, ...] | None = None
        """The records whose check the calls wait for, once the first has chosen them."""
        self._server = server
        self._on_done = on_done
        self._calls: dict[int, JoinedCall] = {}  # Those in progress, by their position.
        self._responses: list[bytes | None] = []

    def start(self, requests: Sequence[bytes], kv: KvService) -> None:
        """Start all calls. ``kv`` is the service for which the outer request was admitted.

        The first call uses that, so that only the calls count against a rate limit.
        Without a leader, all are declined: a write that waits for one must have its own connection,
        so that its caller can withdraw it.
        """
        self._responses = [None] * len(requests)
        if kv.leadership().leader_id:
            for position, request in enumerate(requests):
                call = JoinedCall(self, position)
                if self._server.take_joined(request, call, None if self._calls else kv):
                    self._calls[position] = call
        if not self._calls:
            self._finish()

    def cancel(self) -> None:
        """Cancel the calls in progress, because the client has disconnected."""
        calls, self._calls = self._calls, {}
        for call in calls.values():
            request, call.fast_request = call.fast_request, None
            if request is not None:
                self._server.cancel(request)

    def complete(self, position: int, response: bytes | None) -> None:
        if self._calls.pop(position, None) is not None:
            self._responses[position] = response
            if not self._calls:
                self._finish()

    def _finish(self) -> None:
        # Behind a load balancer, only a new connection takes the retries to another node.
        has_failed = any(raw and raw.startswith(b"HTTP/1.1 5") for raw in self._responses)
        headers = (CLOSE,) if has_failed else ()
        self._on_done(EncodedResponse(200, _encode(self._responses), MEDIA_TYPE, headers))


class JoinedCall:
    """What the fast path takes for the connection of one call."""

    __slots__ = ("_group", "_position", "caller", "fast_request", "unread")

    keep_alive = True
    default_headers: Sequence[tuple[bytes, bytes]] = ()

    def __init__(self, group: CallGroup, position: int) -> None:
        self._group, self._position = group, position
        self.caller = group.origin.caller
        self.unread = group.origin.unread
        self.fast_request: Any = None

    @property
    def scheme(self) -> str | None:
        return self._group.origin.scheme

    def joins(self, records: tuple[str, ...]) -> bool:
        """Return whether the other calls wait for the same records, which may be none."""
        group = self._group
        if group.records is None:
            group.records = records
        return records == group.records

    def respond(self, response: bytes, *, last: bool) -> None:  # noqa: ARG002  # as a connection
        request, self.fast_request = self.fast_request, None
        is_read = request is not None and request.method == "GET"
        is_too_large = is_read and len(response) > RESPONSE_BYTES_MAX
        self._group.complete(self._position, None if is_too_large else response)

    def unsent_bytes(self) -> int:
        return self._group.origin.unsent_bytes()
