"""Watches of clients over gRPC: ``kvorum.v1.Watch``.

A client that stops reading stops its stream: a response is written only when the one before
has left, and what happens meanwhile waits with the watch, which the hub bounds. A full stream
cannot be broken off from here, so it counts, even if its watch has ended, until the client
reads on, to be told so, or hangs up.
"""

from collections.abc import Awaitable, Callable
from typing import Protocol

from kvorum.errors import (
    Compacted,
    InvalidRequest,
    Overloaded,
    PermissionDenied,
    Rejected,
    Unauthenticated,
    UsersCountNow,
    WatchEnded,
)
from kvorum.http2.calls import CallFailed, Metadata, Status, StreamCall, host_of
from kvorum.mvcc.types import KeyRange
from kvorum.node.users.sign_in import Caller
from kvorum.node.watches.watch import Watch
from kvorum.transport.client_watches.codec import (
    ChangeEncoder,
    WatchRequest,
    decode_watch_request,
    encode_cancelled,
    encode_heartbeat,
    encode_opened,
)
from kvorum.transport.grpcio_context import CODES, Context
from kvorum.transport.messages.parsing import MalformedMessage
from kvorum.transport.pb import kvorum_pb2 as pb

WATCH_SERVICE = pb.DESCRIPTOR.services_by_name["Watch"].full_name
_AUTHORIZATION = "authorization"
OLDEST_REVISION_METADATA = "kvorum-oldest-revision"

Send = Callable[[bytes], Awaitable[None]]


class OpenWatch(Protocol):
    """How a watch begins for a caller; raises as a service of the node does."""

    async def __call__(
        self,
        caller: Caller,
        keys: KeyRange,
        *,
        from_revision: int | None,
        puts: bool,
        deletes: bool,
    ) -> Watch: ...


class WatchService:
    """Serves ``Watch``; raw bytes in and out."""

    def __init__(
        self, open_watch: OpenWatch, address_of: Callable[[str], str], *, streams_max: int
    ) -> None:
        """``address_of``: ``host:port`` of a client, by what grpcio calls it."""
        self._open_watch = open_watch
        self._address_of = address_of
        self._streams_max = streams_max
        self.streams = 0
        """How many clients are being served."""
        self._encoder = ChangeEncoder()

    async def stream(self, call: StreamCall) -> None:
        """Handler of the RPC on the port for clients. Raises CallFailed."""
        credentials = call.metadata.get(_AUTHORIZATION, "").encode("utf-8", "replace")
        caller = Caller(credentials, call.certificate, host_of(call.peer))
        await self._serve(await call.receive() or b"", caller, call.send)

    async def watch(self, raw: bytes, context: Context) -> None:
        """The same for grpcio, on the port of the nodes: no certificate there is a user's."""
        metadata = context.invocation_metadata() or ()
        sent = [value for name, value in metadata if name == _AUTHORIZATION]
        credentials = ", ".join(map(str, sent)).encode("utf-8", "replace")
        caller = Caller(credentials, address=host_of(self._address_of(context.peer())))
        try:
            await self._serve(raw, caller, context.write)
        except CallFailed as refused:
            code = CODES[refused.status]
            await context.abort(code, refused.text, refused.metadata)

    async def _serve(self, raw: bytes, caller: Caller, send: Send) -> None:
        if self.streams >= self._streams_max:
            raise CallFailed(
                Status.RESOURCE_EXHAUSTED,
                f"this node serves {self._streams_max} streams already; watch at another one",
            )
        self.streams += 1
        try:
            request = _decode(raw)
            watch = await self._open(request, caller)
            try:
                await self._tell(watch, request, send)
            finally:
                watch.close()
        finally:
            self.streams -= 1

    async def _open(self, request: WatchRequest, caller: Caller) -> Watch:
        try:
            return await self._open_watch(
                caller,
                request.keys,
                from_revision=request.from_revision,
                puts=request.puts,
                deletes=request.deletes,
            )
        except (InvalidRequest, Rejected) as error:
            raise _refusal(error) from error

    async def _tell(self, watch: Watch, request: WatchRequest, send: Send) -> None:
        await send(encode_opened(watch.revision))
        try:
            while True:
                changes = await watch.next(request.heartbeat_s)
                for change in changes:
                    for part in self._encoder.encode(change, previous=request.previous):
                        await send(part)
                        del part  # the next one may come much later
                    del change
                if not changes:
                    await send(encode_heartbeat(watch.progress))
                del changes
        except WatchEnded as end:
            await send(encode_cancelled(end.reason, end.resume_revision, str(end)))


def _decode(raw: bytes) -> WatchRequest:
    try:
        return decode_watch_request(raw)
    except MalformedMessage as error:
        raise CallFailed(Status.INVALID_ARGUMENT, str(error)) from error


def _refusal(error: InvalidRequest | Rejected) -> CallFailed:
    metadata: Metadata = ()
    match error:
        case Compacted():
            status = Status.OUT_OF_RANGE
            metadata = ((OLDEST_REVISION_METADATA, str(error.oldest_revision)),)
        case Overloaded():
            status = Status.RESOURCE_EXHAUSTED
        case Rejected() | UsersCountNow():
            status = Status.UNAVAILABLE
        case Unauthenticated():
            status = Status.UNAUTHENTICATED
        case PermissionDenied():
            status = Status.PERMISSION_DENIED
        case _:
            status = Status.INVALID_ARGUMENT
    return CallFailed(status, str(error), metadata)
