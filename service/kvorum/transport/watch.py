"""The ``kvorum.v1.Watch`` service for clients, and its encoding (``proto/kvorum.proto``).

A response is written only after the previous one was sent, so a client that stops reading stalls
its stream. Meanwhile events queue in the watch, whose size the hub limits. A stalled stream cannot
be aborted from here. Even if its watch is cancelled, it counts against the stream limit until the
client resumes reading or disconnects.
"""

from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import closing
from typing import Any, NamedTuple

from kvorum.errors import (
    AuthEnabledMeanwhile,
    Compacted,
    InvalidRequest,
    Overloaded,
    PermissionDenied,
    Rejected,
    Unauthenticated,
    WatchEnded,
)
from kvorum.mvcc.types import Event, KeyRange, Record, prefix_range, single_key
from kvorum.net.http2.calls import CallFailed, Metadata, Status, StreamCall, host_of
from kvorum.node.auth.login import Caller
from kvorum.node.kv.watches.feed import Change, FrameCache, event_bytes
from kvorum.node.kv.watches.watch import Watch
from kvorum.transport.codec import NUMBER_MAX, MalformedMessage, malformed, parse
from kvorum.transport.grpcio_bridge import CODES, Context
from kvorum.transport.pb import kvorum_pb2 as pb

# --- Encoding -------------------------------------------------------------------------------------

HEARTBEAT_S = 15
HEARTBEAT_S_MAX = 300

PART_BYTES = 1 << 20
"""A larger change is split into several responses, each with at least one event."""


class WatchRequest(NamedTuple):
    """A validated watch request. If ``from_revision`` is None, only future changes are sent."""

    keys: KeyRange
    from_revision: int | None
    puts: bool
    deletes: bool
    previous: bool
    heartbeat_s: int


def decode_watch_request(raw: bytes) -> WatchRequest:
    """Decode and validate a request. Raises MalformedMessage, which names the invalid field."""
    request = parse(pb.WatchRequest, raw)
    kinds = set(request.kinds)
    if not kinds <= {pb.EVENT_KIND_PUT, pb.EVENT_KIND_DELETE}:
        malformed("kinds: only EVENT_KIND_PUT and EVENT_KIND_DELETE exist")
    heartbeat_s = request.heartbeat_seconds or HEARTBEAT_S
    if heartbeat_s > HEARTBEAT_S_MAX:
        malformed(f"heartbeat_seconds: {heartbeat_s} is more than {HEARTBEAT_S_MAX}")
    return WatchRequest(
        keys=_keys(request),
        from_revision=_from_revision(request),
        puts=not kinds or pb.EVENT_KIND_PUT in kinds,
        deletes=not kinds or pb.EVENT_KIND_DELETE in kinds,
        previous=request.previous,
        heartbeat_s=heartbeat_s,
    )


def _from_revision(request: pb.WatchRequest) -> int | None:
    if not request.HasField("from_revision"):
        return None
    if not 1 <= request.from_revision <= NUMBER_MAX:
        malformed("from_revision: revisions start at 1; omit it to watch for future changes")
    return request.from_revision


def _keys(request: pb.WatchRequest) -> KeyRange:
    selector = request.WhichOneof("selector")
    if selector is None:
        malformed("no keys: set one of key, prefix and range")
    if selector == "prefix":
        return prefix_range(request.prefix)
    if selector == "range":
        end = request.range.end if request.range.HasField("end") else None
        if end is not None and request.range.start >= end:
            malformed("range: end must be greater than start")
        return KeyRange(request.range.start, end)
    if not request.key:
        malformed("key: must not be empty; to watch all keys, use an empty prefix")
    return single_key(request.key)


def _response(**kind: Any) -> bytes:
    return pb.WatchResponse(**kind).SerializeToString()


def encode_change(change: Change, *, previous: bool) -> Iterator[bytes]:
    """Yield the encoded watch responses for one revision's events. A large change has several."""
    for events, continued in _parts(change):
        yield _encode_part(change.revision, events, previous=previous, continued=continued)


def _parts(change: Change) -> Iterator[tuple[list[Event], bool]]:
    """Split a change into watch responses. Yield each one's events, and whether more follow."""
    part, part_bytes = list[Event](), 0
    for event in change.events:
        size = event_bytes(event)
        if part and part_bytes + size > PART_BYTES:
            yield part, True
            part, part_bytes = [], 0
        part.append(event)
        part_bytes += size
    yield part, False


def _encode_part(revision: int, events: list[Event], *, previous: bool, continued: bool) -> bytes:
    change = pb.WatchChange(revision=revision, continued=continued)
    for event in events:
        change.events.add(
            key=event.key,
            record=_record(event.record),
            previous=_record(event.previous) if previous else None,
        )
    return _response(change=change)


def _record(record: Record | None) -> pb.Record | None:
    if record is None:
        return None
    return pb.Record(
        value=record.value,
        create_revision=record.create_revision,
        mod_revision=record.mod_revision,
        version=record.version,
        lease=record.lease,
        content_type=record.content_type,
    )


class ChangeEncoder:
    """A cache that encodes a change once for all watchers of the same keys, unless it is large."""

    def __init__(self) -> None:
        self._plain = FrameCache(lambda change: next(encode_change(change, previous=False)))
        self._with_previous = FrameCache(lambda change: next(encode_change(change, previous=True)))

    def encode(self, change: Change, *, previous: bool) -> Iterable[bytes]:
        """Return the encoded watch responses for one revision's events, cached if possible."""
        _, continued = next(_parts(change))
        if continued:
            return encode_change(change, previous=previous)
        return ((self._with_previous if previous else self._plain).of(change),)


# --- Service --------------------------------------------------------------------------------------

WATCH_SERVICE = pb.DESCRIPTOR.services_by_name["Watch"].full_name
_AUTHORIZATION = "authorization"
OLDEST_REVISION_METADATA = "kvorum-oldest-revision"

type Send = Callable[[bytes], Awaitable[None]]


type OpenWatch = Callable[[Caller, WatchRequest], Awaitable[Watch]]
"""A function that opens a watch for a client. It raises the node service's errors."""


class WatchService:
    """The handlers of the ``Watch`` RPC, which take and return raw bytes."""

    def __init__(
        self, open_watch: OpenWatch, address_of: Callable[[str], str], *, streams_max: int
    ) -> None:
        self._open_watch = open_watch
        self._address_of = address_of  # maps grpcio's peer name to host:port
        self._streams_max = streams_max
        self.streams = 0  # open now
        self._encoder = ChangeEncoder()

    async def stream(self, call: StreamCall) -> None:
        """Serve a watch on the client port. Raises CallFailed."""
        credentials = call.metadata.get(_AUTHORIZATION, "").encode("utf-8", "replace")
        caller = Caller(credentials, call.certificate, host_of(call.peer))
        await self._serve(await call.receive() or b"", caller, call.send)

    async def watch(self, raw: bytes, context: Context) -> None:
        """Serve a watch through grpcio on the peer port, where certificates identify no user."""
        metadata = context.invocation_metadata() or ()
        sent = [value for name, value in metadata if name == _AUTHORIZATION]
        credentials = ", ".join(map(str, sent)).encode("utf-8", "replace")
        caller = Caller(credentials, address=host_of(self._address_of(context.peer())))
        try:
            await self._serve(raw, caller, context.write)
        except CallFailed as rejected:
            await context.abort(CODES[rejected.status], rejected.text, rejected.metadata)

    async def _serve(self, raw: bytes, caller: Caller, send: Send) -> None:
        if self.streams >= self._streams_max:
            raise CallFailed(
                Status.RESOURCE_EXHAUSTED,
                f"this node has reached its limit of {self._streams_max} watch streams; use "
                "another node",
            )
        self.streams += 1
        try:
            request = decode_watch_request(raw)
            with closing(await self._open(request, caller)) as watch:
                await self._send_changes(watch, request, send)
        except MalformedMessage as error:
            raise CallFailed(Status.INVALID_ARGUMENT, str(error)) from error
        finally:
            self.streams -= 1

    async def _open(self, request: WatchRequest, caller: Caller) -> Watch:
        try:
            return await self._open_watch(caller, request)
        except (InvalidRequest, Rejected) as error:
            raise _call_error(error) from error

    async def _send_changes(self, watch: Watch, request: WatchRequest, send: Send) -> None:
        await send(_response(opened=pb.WatchOpened(revision=watch.revision)))
        try:
            while True:
                changes = await watch.next(request.heartbeat_s)
                for change in changes:
                    for part in self._encoder.encode(change, previous=request.previous):
                        await send(part)
                        del part  # free it now: the next change may be far off
                    del change
                if not changes:
                    await send(_response(heartbeat=pb.WatchHeartbeat(revision=watch.progress)))
                del changes
        except WatchEnded as end:
            cancelled = pb.WatchCancelled(resume_revision=end.resume_revision, detail=str(end))
            cancelled.reason = pb.WatchCancelled.Reason.Value(f"REASON_{end.reason.upper()}")
            await send(_response(cancelled=cancelled))


def _call_error(error: InvalidRequest | Rejected) -> CallFailed:
    metadata: Metadata = ()
    match error:
        case Compacted():
            status = Status.OUT_OF_RANGE
            metadata = ((OLDEST_REVISION_METADATA, str(error.oldest_revision)),)
        case Overloaded():
            status = Status.RESOURCE_EXHAUSTED
        case Rejected() | AuthEnabledMeanwhile():
            status = Status.UNAVAILABLE
        case Unauthenticated():
            status = Status.UNAUTHENTICATED
        case PermissionDenied():
            status = Status.PERMISSION_DENIED
        case _:
            status = Status.INVALID_ARGUMENT
    return CallFailed(status, str(error), metadata)
