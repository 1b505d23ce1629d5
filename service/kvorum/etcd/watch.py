"""``etcdserverpb.Watch``: changes as they happen, and those that have happened."""

import asyncio
from asyncio import Future, Task, Timeout, TimerHandle
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Sequence
from contextlib import asynccontextmanager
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
from kvorum.etcd.convert import key_range, pair
from kvorum.etcd.errors import EtcdError, failure_of, go_error_string, raise_unavailable
from kvorum.etcd.gateway import JsonCall
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.slicing import TIME_SLICE_S
from kvorum.http2.calls import CallFailed, Handlers, Status, host_of
from kvorum.mvcc.types import Event, KeyRange
from kvorum.node.service import KvService
from kvorum.node.types import ADDRESS, is_present, reach_present
from kvorum.node.watches.feed import Change, Changes, Frames, Resuming, are_kept
from kvorum.node.watches.watch import Watch

# --- client_watch:
# One watch of a client: it is never cut off for being slow.

_BATCH_MAX: Final = 1000
_BATCH_BYTES_MAX: Final = 8 << 20
"""Changes of the past that are told in one response, to clients that take it in parts."""


class ClientWatch:
    """Made of a request to create one; whoever makes it closes it."""

    def __init__(
        self,
        node: KvService,
        number: int,
        create: pb.WatchCreateRequest,
        on_ready: Callable[["ClientWatch"], None],
    ) -> None:
        """``on_news`` is called once after each :meth:`wait`. Raises as ``KvService.watch``."""
        self.number = number
        """By which the client knows it."""
        self.with_previous = create.prev_kv
        self.allows_fragments = create.fragment
        self.wants_progress = create.progress_notify
        self.sent_events = False
        """Something, since progress was told last."""
        self._node = node
        self._on_ready = on_ready
        self._keys = watched_keys(create)
        self._puts = pb.WatchCreateRequest.NOPUT not in create.filters
        self._deletes = pb.WatchCreateRequest.NODELETE not in create.filters
        self._watch = self._open(create.start_revision or None)
        self._first_revision = create.start_revision
        self._batch: list[Change] = []
        self._batch_bytes = 0
        self.sent_revision = self.opened_revision = self._watch.revision
        """The highest that the client has seen in an response."""
        self.resume_revision = (create.start_revision or self.sent_revision) - 1
        """If it has to go on elsewhere, the client asks for what came after it, or from it on.

        One that named no revision asks for the very one that the answer to it tells.
        """

    def _open(self, from_revision: int | None) -> Watch:
        """The node knows no watch of nothing: what one of everything tells is dropped then."""
        is_silent = not (self._puts or self._deletes)
        watch = self._node.watch(
            self._keys,
            from_revision=from_revision,
            puts=self._puts or is_silent,
            deletes=self._deletes or is_silent,
        )
        self._is_catching_up = watch.tells_level = self.allows_fragments and watch.feed is None
        return watch

    @property
    def progress(self) -> int:
        """Nothing at or below this revision, which the store has reached, is still to come.

        0 while the watch has not begun: it is to tell what is written from some revision on.
        """
        revision = self._node.revision
        if revision < self._first_revision:
            return 0
        if self._batch:
            return self._batch[0].revision - 1
        return min(self._watch.progress, revision)

    def needs_progress(self, revision: int) -> bool:
        """Whether the client would ask for what came up to ``revision``, and needs none of it."""
        is_asked = 0 < revision >= self.resume_revision  # 0: nothing is forgotten before long
        return is_asked and self.resume_revision < self.progress

    def mark_progress_sent(self, revision: int) -> None:
        """The client knows that nothing up to ``revision`` is still to come."""
        self.sent_revision = self.resume_revision = revision

    def wait(self) -> None:
        """For something to :meth:`take`."""
        self._watch.ready().add_done_callback(self._woken)

    def _woken(self, _ready: "Future[None]") -> None:
        self._on_ready(self)

    def take(self) -> Changes:
        """What came; there may be nothing yet.

        Raises ``Compacted`` if the client was so slow that what it misses is forgotten, and
        ``WatchEnded`` if it has to go on at another node.
        """
        try:
            changes = self._watch.take()
        except WatchEnded as end:
            if self._batch:
                return self._take_batch()  # the end is told when it is this watch's turn again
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
        """Changes of the past go together, as far as that is bounded."""
        self._batch += changes
        self._batch_bytes += sum(
            len(event.record.value)
            for change in changes
            for event in change.events
            if event.record is not None
        )
        self._is_catching_up = self._watch.feed is None
        is_full = len(self._batch) >= _BATCH_MAX or self._batch_bytes >= _BATCH_BYTES_MAX
        return self._take_batch() if is_full or not self._is_catching_up else ()

    def _take_batch(self) -> Changes:
        changes, self._batch, self._batch_bytes = tuple(self._batch), [], 0
        return changes

    def _reopen(self, end: WatchEnded) -> None:
        """From the history, at the client's own pace."""
        try:
            self._watch = self._open(end.resume_revision)
        except Overloaded:
            raise end from None  # somebody else has taken its place
        except (Forbidden, Unauthenticated) as error:
            raise WatchEnded(
                str(error), reason="forbidden", resume_revision=end.resume_revision
            ) from error

    def close(self) -> None:
        self._watch.close()


def watched_keys(create: pb.WatchCreateRequest) -> KeyRange:
    """No key means the smallest one that there is."""
    return key_range(create.key or b"\0", create.range_end)


# --- event_bytes:
# Changes as they stand in answers: each is encoded once for everybody who watches alike.

FRAGMENT_BYTES_MAX: Final = 2 << 20
"""Of an answer's events, for clients that take larger changes in parts."""
_MORE_FOLLOWS: Final = pb.WatchResponse(fragment=True).SerializeToString()


class EventEncoder:
    """The repeated field ``events`` of answers, for all streams of a node."""

    def __init__(self) -> None:
        self._plain = Frames(lambda change: _encoded(change.events, with_previous=False))
        self._with_previous = Frames(lambda change: _encoded(change.events, with_previous=True))

    def of(self, changes: Changes, *, with_previous: bool) -> bytes:
        """All of them: an encoded field may be appended to others of its kind."""
        frames = self._with_previous if with_previous else self._plain
        return b"".join(map(frames.of, changes))


async def large_responses(
    head: bytes, changes: Changes, *, with_previous: bool, fragment_responses: bool
) -> AsyncGenerator[bytes, None]:
    """The same behind ``head``, made event by event: others have their turns in between.

    One response, or if it ``is_cut`` several: none is too large unless it has a single event.
    """
    loop = asyncio.get_running_loop()
    response, until_s = _new_buffer(head), loop.time() + TIME_SLICE_S
    for change in changes:
        for event in change.events:
            following = _encoded((event,), with_previous=with_previous)
            size_bytes = response.tell() - len(head)
            if (
                fragment_responses
                and size_bytes
                and size_bytes + len(following) > FRAGMENT_BYTES_MAX
            ):
                response.write(_MORE_FOLLOWS)
                yield response.getvalue()
                response = _new_buffer(head)
            response.write(following)
            if loop.time() >= until_s:
                await asyncio.sleep(0)
                until_s = loop.time() + TIME_SLICE_S
    yield response.getvalue()


def _new_buffer(head: bytes) -> BytesIO:
    """It grows, and gives its bytes away, without copying what it has."""
    response = BytesIO()
    response.write(head)
    return response


def _encoded(events: Sequence[Event], *, with_previous: bool) -> bytes:
    messages = [_event(event, with_previous=with_previous) for event in events]
    return pb.WatchResponse(events=messages).SerializeToString()


def _event(event: Event, *, with_previous: bool) -> pb.Event:
    """A deleted key has nothing but its name, and the revision at which it went."""
    previous = event.previous if with_previous else None
    prev_kv = None if previous is None else pair(event.key, previous)
    if event.record is not None:
        return pb.Event(type=pb.Event.PUT, kv=pair(event.key, event.record), prev_kv=prev_kv)
    gone = pb.KeyValue(key=event.key, mod_revision=event.revision)
    return pb.Event(type=pb.Event.DELETE, kv=gone, prev_kv=prev_kv)


# --- conversation:
# One stream of watches.
#
# A single loop takes the client's requests and the news of its watches one after the other. So
# whatever it tells of progress is true: nothing older is on its way beside it.

NO_WATCH: Final = -1
"""Answers about a watch that was refused, or about all of a stream."""
_IS_EMPTY: Final = "mvcc: watcher range is empty"
_IS_DUPLICATE: Final = "mvcc: duplicate watch ID provided on the WatchStream"
_IS_COMPACTED: Final = "etcdserver: mvcc: required revision has been compacted"


class WatchStream:
    """Lasts as long as the stream; ``progress_s`` lies between two reports of progress."""

    def __init__(
        self,
        callers: Callers,
        headers: Headers,
        encoder: EventEncoder,
        messages: Messages[pb.WatchRequest],
        *,
        progress_s: float,
    ) -> None:
        self._callers = callers
        self._headers = headers
        self._encoder = encoder
        self._messages = messages
        self._progress_s = progress_s
        self._watches: dict[int, ClientWatch] = {}
        self._ready: deque[ClientWatch] = deque()
        self._next_number = 0
        self._wakeup = asyncio.Event()
        self._timer: TimerHandle | None = None
        self._is_progress_due = False
        self._is_resuming_due = False

    async def run(self) -> None:
        """Until the call is cancelled, or this node can tell no more.

        A client may have sent its last request long before, and only listen.
        """
        ADDRESS.set(host_of(self._messages.call.peer))  # what the guard sets stays in _receive
        receiving = self._receive()
        try:
            while True:
                await self._wakeup.wait()
                self._wakeup.clear()
                if receiving.done() and (request := receiving.result()) is not None:
                    await self._handle(*request)
                    receiving = self._receive()
                await self._send_ready()
                if self._is_progress_due:
                    await self._send_watch_progress()
                if self._is_resuming_due:
                    self._is_resuming_due = False
                    await self._send_stream_progress()
        finally:
            receiving.cancel()
            if self._timer is not None:
                self._timer.cancel()
            for watch in self._watches.values():
                watch.close()

    def _receive(self) -> "Task[_Request | None]":
        receiving = asyncio.create_task(_next_request(self._messages, self._callers))
        receiving.add_done_callback(lambda _: self._wakeup.set())
        return receiving

    # --- requests --------------------------------------------------------------------------

    async def _handle(self, request: pb.WatchRequest, caller: "_Caller") -> None:
        match request.WhichOneof("request_union"):
            case "create_request":
                await self._create(request.create_request, caller)
            case "cancel_request":
                await self._cancel(request.cancel_request.watch_id)
            case "progress_request":
                await self._send_stream_progress()

    async def _create(self, create: pb.WatchCreateRequest, caller: "_Caller") -> None:
        reason = _rejection_reason(create, self._watches)
        if reason:
            await self._reject(reason)
            return
        number = create.watch_id or self._free_number()
        try:
            if isinstance(caller, Exception):
                raise caller
            assert caller is not None, "a request for a watch comes with its caller"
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
            if failed.status is Status.UNAVAILABLE:  # another node may watch
                await raise_unavailable(error)
            await self._reject(failed.text)
        else:
            self._watches[number] = watch
            header = self._headers.at(watch.sent_revision)
            await self._send(pb.WatchResponse(header=header, watch_id=number, created=True))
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
        if watch is not None or number == NO_WATCH:  # Erlang's client cancels all that it heard of
            await self._send(pb.WatchResponse(watch_id=number, canceled=True))

    async def _cancel_compacted(self, number: int, gone: Compacted) -> None:
        """The client learns from where it can go on."""
        header, oldest = self._headers.at(0), gone.oldest_revision  # as etcd has it
        await self._send(
            pb.WatchResponse(header=header, watch_id=number, canceled=True, compact_revision=oldest)
        )

    async def _cancel_forbidden(self, number: int) -> None:
        """The caller may not read these keys any more.

        If that is because the token has ended, the stream does, too: clients then get a new one and
        go on by themselves.
        """
        try:
            await self._callers.service_for(self._messages.call, is_patient=True)
        except CallFailed as failure:
            raise CallFailed(Status.UNAVAILABLE, failure.text) from failure
        except KvorumError as error:
            await raise_unavailable(error)
        reason = go_error_string(EtcdError.PERMISSION_DENIED.error())
        await self._send(pb.WatchResponse(watch_id=number, canceled=True, cancel_reason=reason))

    async def _send(self, response: pb.WatchResponse) -> None:
        if not response.HasField("header"):
            response.header.CopyFrom(self._headers.now())
        await self._messages.send(response)

    # --- changes ---------------------------------------------------------------------------

    def _mark_ready(self, watch: ClientWatch) -> None:
        self._ready.append(watch)
        self._wakeup.set()

    async def _send_ready(self) -> None:
        """Of each watch a portion, then it is the next one's turn."""
        for _ in range(len(self._ready)):
            watch = self._ready.popleft()
            if self._watches.get(watch.number) is watch:  # else it was cancelled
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
        if revision <= watch.opened_revision:  # the past, of which no more may be to come
            revision = max(revision, watch.progress)
        watch.sent_revision, watch.sent_events = revision, True
        watch.resume_revision = changes[-1].revision
        header = self._headers.at(watch.sent_revision)
        head = pb.WatchResponse(header=header, watch_id=watch.number).SerializeToString()
        with_previous, allows_fragments = watch.with_previous, watch.allows_fragments
        send = self._messages.call.send
        if are_kept(changes):
            events = self._encoder.of(changes, with_previous=with_previous)
            if len(events) <= FRAGMENT_BYTES_MAX or not allows_fragments:
                await send(head + events)
                return
        async for response in large_responses(
            head, changes, with_previous=with_previous, fragment_responses=allows_fragments
        ):
            await send(response)

    # --- progress --------------------------------------------------------------------------

    def keep_resumable(self, fading_revision: int, /) -> None:
        """Progress is told, asked for or not, before a client would resume where all is forgotten.

        Those who did not ask get it for the whole stream: Go's client takes that for each watch,
        while Python's ``etcd3``, which would take it for a first change, ignores it. To npm's
        ``etcd3`` it would be an error, but all of its watches ask. Clients of the JSON gateway get
        none: APISIX takes each answer for changes, and reads everything anew if it has to.
        """
        for watch in self._watches.values():
            if watch.needs_progress(fading_revision):
                if watch.wants_progress:
                    self._is_progress_due = True
                elif not isinstance(self._messages.call, JsonCall):
                    self._is_resuming_due = True
                self._wakeup.set()

    async def _send_stream_progress(self) -> None:
        """Nothing if a watch is behind what another one was told: the client asks again."""
        await self._send_ready()
        watches = self._watches.values()
        revision = min((watch.progress for watch in watches), default=0)
        if revision and revision >= max(watch.sent_revision for watch in watches):
            for watch in watches:
                watch.mark_progress_sent(revision)
            header = self._headers.at(revision)
            await self._send(pb.WatchResponse(header=header, watch_id=NO_WATCH))

    def _set_timer(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(self._progress_s, self._on_timer)

    def _on_timer(self) -> None:
        self._is_progress_due = True
        self._wakeup.set()
        self._set_timer()

    async def _send_watch_progress(self) -> None:
        """To those who want it and heard nothing since the last time."""
        self._is_progress_due = False
        for watch in tuple(self._watches.values()):
            is_quiet, watch.sent_events = not watch.sent_events, False
            revision = watch.progress
            if watch.wants_progress and is_quiet and revision >= watch.sent_revision:
                watch.mark_progress_sent(revision)
                header = self._headers.at(revision)
                await self._send(pb.WatchResponse(header=header, watch_id=watch.number))


_Caller = KvService | Exception | None
"""The service of whoever wants a new watch, or why there is none."""
_Request = tuple[pb.WatchRequest, _Caller]


async def _next_request(messages: Messages[pb.WatchRequest], callers: Callers) -> _Request | None:
    """None once the client has sent its last one.

    If its user sends too many requests, new watches come late: to Go's client a refusal would be
    their end. So do watches of what is still to come if this node has just started, and may not
    know what has happened. Those that there are go on meanwhile.
    """
    request = await messages.receive()
    if request is None:
        return None
    if request.WhichOneof("request_union") != "create_request":
        return request, None
    try:
        service = await callers.service_for(messages.call, is_patient=True)
        if not (request.create_request.start_revision or is_present(service)):
            await reach_present(service)
    except (CallFailed, KvorumError) as error:
        return request, error
    return request, service


def _rejection_reason(create: pb.WatchCreateRequest, taken: Collection[int]) -> str:
    """Why there can be no such watch; ``taken`` are the numbers of those that there are."""
    keys = watched_keys(create)
    if keys.end is not None and keys.end <= keys.start:
        return _IS_EMPTY
    if create.watch_id in taken:
        return _IS_DUPLICATE if create.watch_id else ""
    return _IS_COMPACTED if create.start_revision < 0 else ""


# --- leader_loss:
# WriteStatus the streams of clients that ask for it once nobody leads.

_POLL_S: Final = 0.5


class LeaderMonitor:
    """Looks for all streams of a node together; without one it does nothing."""

    def __init__(self, node: KvService) -> None:
        self._node = node
        self._streams: set[Timeout] = set()
        self._timer: TimerHandle | None = None

    @asynccontextmanager
    async def require_leader(self) -> AsyncIterator[None]:
        """What is inside, by raising ``CallFailed``, when there has been no leader for a while.

        Not while one hands over to the next: to Go's client that refusal is the end of a watch.
        """
        if self._node.is_leaderless():
            raise EtcdError.NO_LEADER.error()
        stream = asyncio.timeout(None)
        try:
            async with stream:
                self._streams.add(stream)
                if self._timer is None:
                    self._poll()
                yield
        except TimeoutError as error:
            if not stream.expired():
                raise
            raise EtcdError.NO_LEADER.error() from error
        finally:
            self._streams.discard(stream)

    def _poll(self) -> None:
        loop = asyncio.get_running_loop()
        if self._node.is_leaderless():
            for stream in self._streams:
                stream.reschedule(loop.time())
            self._streams.clear()
        self._timer = loop.call_later(_POLL_S, self._poll) if self._streams else None


# --- watch


class Watches:
    """Of all clients of a node."""

    def __init__(
        self,
        callers: Callers,
        own: KvService,
        headers: Headers,
        *,
        progress_s: float,
    ) -> None:
        """``own`` is the node's service for itself; each watch is its caller's."""
        self._callers = callers
        self._own = own
        self._headers = headers
        self._progress_s = progress_s
        self._encoder = EventEncoder()
        self._leader_monitor = LeaderMonitor(own)
        self._resuming = Resuming(own)

    def handlers(self) -> Handlers:
        return service("etcdserverpb.Watch", stream={"Watch": stream(pb.WatchRequest, self._watch)})

    async def _watch(self, messages: Messages[pb.WatchRequest]) -> None:
        if messages.call.metadata.get("hasleader") == "true":
            async with self._leader_monitor.require_leader():
                await self._serve(messages)
        else:
            await self._serve(messages)

    async def _serve(self, messages: Messages[pb.WatchRequest]) -> None:
        watch_stream = WatchStream(
            self._callers, self._headers, self._encoder, messages, progress_s=self._progress_s
        )
        with self._resuming.of(watch_stream):
            await watch_stream.run()
