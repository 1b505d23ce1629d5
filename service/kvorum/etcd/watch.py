"""The ``etcdserverpb.Watch`` service.

A stream carries many watches. :class:`WatchStream` handles the client's requests in one task, and
the events of all its watches in another. They share a lock, so a progress notification can never
overtake an older event. A slow client is not disconnected: when it falls behind the node's live
feed, its watch continues from history, and is cancelled only if that history has been compacted.
"""

import asyncio
from asyncio import Future, TimerHandle
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Sequence
from io import BytesIO
from typing import Final

from kvorum.errors import (
    Compacted,
    Forbidden,
    KvorumError,
    Overloaded,
    Stopped,
    Unauthenticated,
    UserLimited,
    WatchEnded,
)
from kvorum.etcd.api import Callers, Headers, Messages, failure, service, stream
from kvorum.etcd.convert import add_pair, key_range, varint
from kvorum.etcd.errors import EtcdError, failure_of, go_error_string, raise_unavailable
from kvorum.etcd.leader import LeaderGate
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.slicing import TIME_SLICE_S
from kvorum.mvcc.types import Event, KeyRange
from kvorum.net.http2.calls import CallFailed, Handlers, Status, host_of
from kvorum.net.shared_limits import PEER
from kvorum.node.api import (
    ADDRESS,
    Change,
    Changes,
    FrameCache,
    KvService,
    ProgressNotifier,
    Watch,
    is_cacheable,
)

_BATCH_MAX: Final = 1000
_BATCH_BYTES_MAX: Final = 1 << 20
_FRAGMENTED_BATCH_BYTES_MAX: Final = 8 << 20
"""The limits of one response of historical events. Most clients reject messages above 4 MiB."""


class ClientWatch:
    """One watch on a stream. The creator must close it."""

    def __init__(
        self,
        node: KvService,
        number: int,
        create: pb.WatchCreateRequest,
        on_ready: Callable[[ClientWatch], None],
    ) -> None:
        """Open one etcd watch for a create request. Raises the errors of ``KvService.watch``.

        ``on_ready`` is called once after each :meth:`wait`.
        """
        self.number = number
        """The watch ID that the client uses."""
        self.with_previous = create.prev_kv
        self.allows_fragments = create.fragment
        self.wants_progress = create.progress_notify
        self.sent_events = False
        """Whether events were sent since the last progress interval."""
        self._node = node
        self._on_ready = on_ready
        self._keys = watched_keys(create)
        self._puts = pb.WatchCreateRequest.NOPUT not in create.filters
        self._deletes = pb.WatchCreateRequest.NODELETE not in create.filters
        self._watch = self._open(create.start_revision or None)
        self._first_revision = create.start_revision
        self._batch: list[Change] = []
        self._batch_bytes = 0
        self.opened_revision = self._watch.revision
        self.progress_min = max(self.opened_revision, create.start_revision - 1)
        """The highest revision that the client has seen. Less progress would repeat events."""
        self.resume_revision = (create.start_revision or self.opened_revision) - 1
        """The revision at or after which the client would resume on another node.

        A client that gave no start revision resumes at the revision of the create response.
        """

    def _open(self, from_revision: int | None) -> Watch:
        """Open the underlying watch on the node's store, starting at ``from_revision``.

        If both event types are filtered out, :meth:`take` drops them.
        """
        is_silent = not (self._puts or self._deletes)
        watch = self._node.watch(
            self._keys,
            from_revision=from_revision,
            puts=self._puts or is_silent,
            deletes=self._deletes or is_silent,
            needs_leader=False,
        )
        self._is_catching_up = watch.notifies_synced = watch.feed is None
        return watch

    @property
    def progress(self) -> int:
        """The revision up to which :meth:`take` has returned all events, at most the store's.

        It is 0 until the store reaches the watch's start revision.
        """
        revision = self._node.revision
        if revision < self._first_revision:
            return 0
        if self._batch:
            return self._batch[0].revision - 1
        return min(self._watch.progress, revision)

    def needs_progress(self, revision: int) -> bool:
        """Return whether to send a progress notification, so that the watch stays resumable.

        It is needed if the client would resume at or before ``revision``, the newest revision that
        will soon be compacted (0 if there is none), and the watch has advanced since.
        """
        is_asked = 0 < revision >= self.resume_revision
        return is_asked and self.resume_revision < self.progress

    def mark_progress_sent(self, revision: int) -> None:
        """Record that the client was sent a progress notification for ``revision``."""
        self.progress_min = self.resume_revision = revision

    def wait(self) -> None:
        """Arrange for the ``on_ready`` callback to run when the watch has pending events."""
        self._watch.ready().add_done_callback(self._woken)

    def _woken(self, _ready: Future[None]) -> None:
        self._on_ready(self)

    def take(self) -> Changes:
        """Return the pending changes, which may be none.

        Raises ``Compacted`` if the client is so slow that its next events were compacted, or
        ``WatchEnded`` if it must continue on another node or has lost permission.
        """
        try:
            changes = self._watch.take()
        except WatchEnded as end:
            if self._batch:
                return self._take_batch()  # the next take() reports the end
            if end.reason == "compacted":
                raise Compacted(str(end), oldest_revision=end.resume_revision) from end
            if end.reason != "lagging":
                raise
            self._reopen(end)
            return ()
        if not (self._puts or self._deletes):
            return ()
        return self._add_to_batch(changes) if self._is_catching_up else changes

    def _add_to_batch(self, changes: Changes) -> Changes:
        """Buffer past events. Return them once the batch is full or the watch has caught up."""
        self._batch += changes
        self._batch_bytes += sum(
            len(event.key) + len(record.value if record else b"")
            for change in changes
            for event in change.events
            for record in (event.record, event.previous)[: 1 + self.with_previous]
        )
        bytes_max = _FRAGMENTED_BATCH_BYTES_MAX if self.allows_fragments else _BATCH_BYTES_MAX
        self._is_catching_up = self._watch.feed is None
        is_full = len(self._batch) >= _BATCH_MAX or self._batch_bytes >= bytes_max
        return self._take_batch() if is_full or not self._is_catching_up else ()

    def _take_batch(self) -> Changes:
        changes, self._batch, self._batch_bytes = tuple(self._batch), [], 0
        return changes

    def _reopen(self, end: WatchEnded) -> None:
        """Reopen a watch that the node ended for lagging, at the revision where it stopped."""
        try:
            self._watch = self._open(end.resume_revision)
        except Overloaded:
            raise end from None  # another watch has taken its place
        except (Forbidden, Unauthenticated) as error:
            raise WatchEnded(
                str(error), reason="forbidden", resume_revision=end.resume_revision
            ) from error

    def close(self) -> None:
        self._watch.close()


def watched_keys(create: pb.WatchCreateRequest) -> KeyRange:
    """Return the key range of a watch request. An empty key means the smallest possible key."""
    return key_range(create.key or b"\0", create.range_end)


FRAGMENT_BYTES_MAX: Final = 2 << 20
"""The most event bytes in one response, for clients that accept fragments."""
_MORE_FOLLOWS: Final = pb.WatchResponse(fragment=True).SerializeToString()
_EVENTS: Final = b"\x5a"  # the protobuf tags of WatchResponse.events, Event.kv and Event.prev_kv
_KV: Final = b"\x12"
_PREV_KV: Final = b"\x1a"


class EventEncoder:
    """Encodes each change once for all streams of the node."""

    def __init__(self) -> None:
        self._plain = FrameCache(lambda change: _encoded(change.events, with_previous=False))
        self._with_previous = FrameCache(lambda change: _encoded(change.events, with_previous=True))

    def of(self, changes: Changes, *, with_previous: bool) -> bytes:
        """Return the encoded ``events`` field for ``changes``, to append to an encoded response."""
        frames = self._with_previous if with_previous else self._plain
        return b"".join(map(frames.of, changes))


async def _send_large(
    send: Callable[[bytes], Awaitable[None]], head: bytes, changes: Changes, watch: ClientWatch
) -> None:
    """Send ``changes`` in a response that starts with ``head``. Other tasks run between events.

    If the watch allows fragments, only one with a single event can exceed ``FRAGMENT_BYTES_MAX``.
    """
    loop = asyncio.get_running_loop()
    response, until_s = _new_buffer(head), loop.time() + TIME_SLICE_S
    for change in changes:
        for event in change.events:
            following = _encoded((event,), with_previous=watch.with_previous)
            size_bytes = response.tell() - len(head)
            is_full = size_bytes > 0 and size_bytes + len(following) > FRAGMENT_BYTES_MAX
            if is_full and watch.allows_fragments:
                response.write(_MORE_FOLLOWS)
                await send(response.getvalue())
                response = _new_buffer(head)
            response.write(following)
            if loop.time() >= until_s:
                await asyncio.sleep(0)
                until_s = loop.time() + TIME_SLICE_S
    await send(response.getvalue())


def _new_buffer(head: bytes) -> BytesIO:
    """Start a response in a buffer that can grow and return its bytes without copying them."""
    response = BytesIO()
    response.write(head)
    return response


def _encoded(events: Sequence[Event], *, with_previous: bool) -> bytes:
    """Encode ``WatchResponse.events``. A deletion has only the key and the deletion's revision."""
    parts: list[bytes] = []
    for event in events:
        fields: list[bytes] = []
        if event.record is None:
            gone = pb.KeyValue(key=event.key, mod_revision=event.revision)
            fields.append(pb.Event(type=pb.Event.DELETE, kv=gone).SerializeToString())
        else:
            add_pair(fields, _KV, event.key, event.record)
        if with_previous and event.previous is not None:
            add_pair(fields, _PREV_KV, event.key, event.previous)
        parts += (_EVENTS, varint(sum(map(len, fields))), *fields)
    return b"".join(parts)


NO_WATCH: Final = -1
"""The watch ID in responses about a rejected watch or about the whole stream."""
_IS_EMPTY: Final = "mvcc: watcher range is empty"
_IS_DUPLICATE: Final = "mvcc: duplicate watch ID provided on the WatchStream"
_IS_COMPACTED: Final = "etcdserver: mvcc: required revision has been compacted"

type _Caller = KvService | Exception | None
"""The service of the caller who is creating a watch, or the error that prevents it."""
type _Request = tuple[pb.WatchRequest, _Caller]
_TRANSIENT: Final = (Status.UNAVAILABLE, Status.RESOURCE_EXHAUSTED)


class WatchStream:
    """One ``Watch`` call."""

    def __init__(self, owner: Watches, messages: Messages[pb.WatchRequest]) -> None:
        self._owner = owner
        self._headers = owner.headers
        self._messages = messages
        self._watches: dict[int, ClientWatch] = {}
        self._ready: deque[ClientWatch] = deque()
        self._next_number = 0
        self._wakeup = asyncio.Event()
        self._sending = asyncio.Lock()
        self._timer: TimerHandle | None = None
        self._is_progress_due = False

    async def run(self) -> None:
        """Serve the stream until it is cancelled or the node can no longer serve watches.

        Watches continue after the client has sent its last request.
        """
        ADDRESS.set(host_of(self._messages.call.peer))  # the task below copies this context
        PEER.set(self._messages.call.peer)
        receiving = asyncio.create_task(self._serve_requests())
        receiving.add_done_callback(lambda _: self._wakeup.set())
        try:
            while True:
                await self._wakeup.wait()
                self._wakeup.clear()
                if receiving.done():
                    receiving.result()  # raises if a request has ended the stream
                async with self._sending:
                    await self._send_ready()
                    if self._is_progress_due:
                        await self._send_watch_progress()
        finally:
            receiving.cancel()
            if self._timer is not None:
                self._timer.cancel()
            watches, self._watches = self._watches, {}  # Each one refers to this stream.
            self._ready.clear()
            for watch in watches.values():
                watch.close()

    # --- requests --------------------------------------------------------------------------

    async def _serve_requests(self) -> None:
        while (request := await self._next_request()) is not None:
            # Receiving does not yield during a burst of requests. This also lets the events of
            # applied writes become ready, so that a progress notification covers them.
            await asyncio.sleep(0)
            async with self._sending:
                await self._handle(*request)

    async def _next_request(self) -> _Request | None:
        """Receive the next request, or None after the last. Authenticate a create request.

        A rate-limited user's new watches are delayed, because the Go client treats a rejection as
        final. A watch from the current revision is delayed while the node catches up after a
        restart. Existing watches continue meanwhile.
        """
        call, owner = self._messages.call, self._owner
        request = await self._messages.receive()
        if request is None:
            return None
        if request.WhichOneof("request_union") != "create_request":
            return request, None

        async def authenticate() -> KvService:
            service = await owner.callers.service_for(call, may_wait=True)
            if not (request.create_request.start_revision or service.has_caught_up()):
                await service.try_catch_up()
            return service

        try:
            return request, await owner.gate.retry(call, authenticate)
        except (CallFailed, KvorumError) as error:
            if isinstance(error, CallFailed) and self._should_resume(error.status):
                raise CallFailed(Status.UNAVAILABLE, error.text) from error  # the client resumes
            return request, error

    def _should_resume(self, status: Status) -> bool:
        """Return whether a create request that failed this way can succeed on a new stream.

        A stream with watches had a valid token, which has just expired.
        """
        return status in _TRANSIENT or (status is Status.UNAUTHENTICATED and bool(self._watches))

    async def _handle(self, request: pb.WatchRequest, caller: _Caller) -> None:
        match request.WhichOneof("request_union"):
            case "create_request":
                await self._create(request.create_request, caller)
            case "cancel_request":
                await self._cancel(request.cancel_request.watch_id)
            case "progress_request":
                await self._send_stream_progress()

    async def _create(self, create: pb.WatchCreateRequest, caller: _Caller) -> None:
        reason = _rejection_reason(create, self._watches)
        if reason:
            await self._reject(reason)
            return
        number = create.watch_id or self._free_number()
        try:
            if isinstance(caller, Exception):
                raise caller
            assert caller is not None, "a create request has a caller"
            watch = ClientWatch(caller, number, create, self._mark_ready)
        except (CallFailed, Forbidden, Unauthenticated, UserLimited) as error:
            await self._reject(go_error_string(failure(error)))
        except Compacted as gone:
            await self._send(pb.WatchResponse(watch_id=number, created=True))
            await self._cancel_compacted(number, gone)
        except Stopped:
            raise
        except KvorumError as error:
            failed = failure_of(error)
            if failed.status is Status.UNAVAILABLE:  # another node may be able to serve it
                await raise_unavailable(error)
            await self._reject(failed.text)
        else:
            self._watches[number] = watch
            await self._send(pb.WatchResponse(watch_id=number, created=True), watch.opened_revision)
            watch.wait()
            if watch.wants_progress and self._timer is None:
                self._set_timer()

    async def _reject(self, reason: str) -> None:
        await self._send(
            pb.WatchResponse(watch_id=NO_WATCH, created=True, canceled=True, cancel_reason=reason)
        )

    def _free_number(self) -> int:
        while self._next_number in self._watches:
            self._next_number += 1
        self._next_number += 1
        return self._next_number - 1

    async def _cancel(self, number: int) -> None:
        watch = self._watches.pop(number, None)
        if watch is not None:
            watch.close()
        if watch is not None or number == NO_WATCH:  # the Erlang client cancels ID -1 too
            await self._send(pb.WatchResponse(watch_id=number, canceled=True))

    async def _cancel_compacted(self, number: int, gone: Compacted) -> None:
        """Cancel a watch, and tell the client the oldest revision that it can resume from."""
        oldest = gone.oldest_revision
        response = pb.WatchResponse(watch_id=number, canceled=True, compact_revision=oldest)
        await self._send(response, 0)  # etcd sends revision 0 here

    async def _cancel_forbidden(self, number: int) -> None:
        """Cancel a watch whose keys the caller may no longer read.

        If the cause is an expired or revoked token, end the stream instead. Clients then
        authenticate again and resume by themselves.
        """
        try:
            await self._owner.callers.service_for(self._messages.call, may_wait=True)
        except CallFailed as failure:
            raise CallFailed(Status.UNAVAILABLE, failure.text) from failure
        except KvorumError as error:
            await raise_unavailable(error)
        reason = go_error_string(EtcdError.PERMISSION_DENIED.error())
        await self._send(pb.WatchResponse(watch_id=number, canceled=True, cancel_reason=reason))

    async def _send(self, response: pb.WatchResponse, revision: int | None = None) -> None:
        """Send a response with a header for ``revision``, or else for the current one."""
        if revision is None:
            revision = self._owner.own.revision
        self._headers.fill(response.header, revision)
        await self._messages.send(response)

    # --- changes ---------------------------------------------------------------------------

    def _mark_ready(self, watch: ClientWatch) -> None:
        if self._watches.get(watch.number) is watch:  # cancelling a watch also wakes it
            self._ready.append(watch)
            self._wakeup.set()

    async def _send_ready(self) -> None:
        """Send one batch of events for each watch that is ready, round-robin."""
        for _ in range(len(self._ready)):
            watch = self._ready.popleft()
            if self._watches.get(watch.number) is watch:  # otherwise it was cancelled
                await self._send_pending(watch)

    async def _send_pending(self, watch: ClientWatch) -> None:
        try:
            changes = watch.take()
        except Compacted as gone:
            del self._watches[watch.number]
            await self._cancel_compacted(watch.number, gone)
            return
        except WatchEnded as end:
            if end.reason != "forbidden":
                raise
            del self._watches[watch.number]
            await self._cancel_forbidden(watch.number)
            return
        if changes:
            await self._send_events(watch, changes)
        watch.wait()

    async def _send_events(self, watch: ClientWatch, changes: Changes) -> None:
        revision = changes[-1].revision
        if revision <= watch.opened_revision:  # historical events; there may be no more
            revision = max(revision, watch.progress)
        watch.progress_min, watch.sent_events = max(watch.progress_min, revision), True
        watch.resume_revision = changes[-1].revision
        response = pb.WatchResponse(watch_id=watch.number)
        self._headers.fill(response.header, revision)
        head, send = response.SerializeToString(), self._messages.call.send
        if is_cacheable(changes):
            events = self._owner.encoder.of(changes, with_previous=watch.with_previous)
            if len(events) <= FRAGMENT_BYTES_MAX or not watch.allows_fragments:
                await send(head + events)
                return
        await _send_large(send, head, changes, watch)

    # --- progress --------------------------------------------------------------------------

    def keep_resumable(self, compaction_horizon: int, /) -> None:
        """Schedule a progress notification for watches whose resume revision nears compaction.

        Only watches with ``progress_notify`` get one. Others assume that a response has events.
        """
        for watch in self._watches.values():
            if watch.wants_progress and watch.needs_progress(compaction_horizon):
                self._is_progress_due = True
                self._wakeup.set()

    async def _send_stream_progress(self) -> None:
        """Send one progress notification that covers all watches of the stream.

        Clients resume every watch from its revision. So if one watch is behind a revision that the
        client has seen for any of them, nothing is sent, and the client asks again.
        """
        await self._send_ready()
        watches = self._watches.values()
        revision = min((watch.progress for watch in watches), default=0)
        if revision and revision >= max(watch.progress_min for watch in watches):
            for watch in watches:
                watch.mark_progress_sent(revision)
            await self._send(pb.WatchResponse(watch_id=NO_WATCH), revision)

    def _set_timer(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(self._owner.progress_s, self._on_timer)

    def _on_timer(self) -> None:
        self._is_progress_due = True
        self._wakeup.set()
        self._set_timer()

    async def _send_watch_progress(self) -> None:
        """Send a progress notification to each idle watch that has ``progress_notify``."""
        self._is_progress_due = False
        for watch in tuple(self._watches.values()):
            is_quiet, watch.sent_events = not watch.sent_events, False
            revision = watch.progress
            if watch.wants_progress and is_quiet and revision >= watch.progress_min:
                watch.mark_progress_sent(revision)
                await self._send(pb.WatchResponse(watch_id=watch.number), revision)


def _rejection_reason(create: pb.WatchCreateRequest, taken: Collection[int]) -> str:
    """Return why a watch create request is invalid, or "". ``taken`` has the watch IDs in use."""
    keys = watched_keys(create)
    if keys.end is not None and keys.end <= keys.start:
        return _IS_EMPTY
    if create.watch_id in taken:
        return _IS_DUPLICATE if create.watch_id else ""
    return _IS_COMPACTED if create.start_revision < 0 else ""


class Watches:
    """The ``Watch`` service for all callers."""

    def __init__(
        self,
        callers: Callers,
        own: KvService,
        headers: Headers,
        gate: LeaderGate,
        *,
        progress_s: float,
    ) -> None:
        """Create etcd's ``Watch`` service, with progress notifications every ``progress_s``.

        ``own`` is the node's unrestricted service. Watches use the caller's service instead.
        """
        self.callers = callers
        self.own = own
        self.gate = gate
        self.headers = headers
        self.progress_s = progress_s
        self.encoder = EventEncoder()
        self._progress_notifier = ProgressNotifier(own)

    def handlers(self) -> Handlers:
        return service("etcdserverpb.Watch", stream={"Watch": stream(pb.WatchRequest, self._watch)})

    async def _watch(self, messages: Messages[pb.WatchRequest]) -> None:
        watch_stream = WatchStream(self, messages)
        with self._progress_notifier.register(watch_stream):
            await watch_stream.run()
