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
from kvorum.etcd.errors import Refusal, failure_of, in_words, send_on
from kvorum.etcd.gateway import JsonCall
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.slicing import TURN_S
from kvorum.http2.calls import CallFailed, Handlers, Status, host_of
from kvorum.mvcc.types import Event, KeyRange
from kvorum.node.asked import ADDRESS
from kvorum.node.service import KvService
from kvorum.node.watches.beginning import is_present, reach_present
from kvorum.node.watches.feed import Change, Changes
from kvorum.node.watches.frames import Frames, are_kept
from kvorum.node.watches.resuming import Resuming
from kvorum.node.watches.watch import Watch

# --- client_watch:
# One watch of a client: it is never cut off for being slow.

_GATHERED_MAX: Final = 1000
_GATHERED_BYTES_MAX: Final = 8 << 20
"""Changes of the past that are told in one answer, to clients that take it in parts."""


class ClientWatch:
    """Made of a request to create one; whoever makes it closes it."""

    def __init__(
        self,
        node: KvService,
        number: int,
        wish: pb.WatchCreateRequest,
        on_news: Callable[["ClientWatch"], None],
    ) -> None:
        """``on_news`` is called once after each :meth:`wait`. Raises as ``KvService.watch``."""
        self.number = number
        """By which the client knows it."""
        self.with_previous = wish.prev_kv
        self.takes_parts = wish.fragment
        self.wants_progress = wish.progress_notify
        self.was_told = False
        """Something, since progress was told last."""
        self._node = node
        self._on_news = on_news
        self._keys = watched_keys(wish)
        self._puts = pb.WatchCreateRequest.NOPUT not in wish.filters
        self._deletes = pb.WatchCreateRequest.NODELETE not in wish.filters
        self._watch = self._open(wish.start_revision or None)
        self._first_revision = wish.start_revision
        self._gathered: list[Change] = []
        self._gathered_bytes = 0
        self.told_revision = self.opened_revision = self._watch.revision
        """The highest that the client has seen in an answer."""
        self.resume_revision = (wish.start_revision or self.told_revision) - 1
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
        self._is_past = watch.tells_level = self.takes_parts and watch.feed is None
        return watch

    @property
    def progress(self) -> int:
        """Nothing at or below this revision, which the store has reached, is still to come.

        0 while the watch has not begun: it is to tell what is written from some revision on.
        """
        revision = self._node.revision
        if revision < self._first_revision:
            return 0
        if self._gathered:
            return self._gathered[0].revision - 1
        return min(self._watch.progress, revision)

    def is_fading(self, revision: int) -> bool:
        """Whether the client would ask for what came up to ``revision``, and needs none of it."""
        is_asked = 0 < revision >= self.resume_revision  # 0: nothing is forgotten before long
        return is_asked and self.resume_revision < self.progress

    def told_progress(self, revision: int) -> None:
        """The client knows that nothing up to ``revision`` is still to come."""
        self.told_revision = self.resume_revision = revision

    def wait(self) -> None:
        """For something to :meth:`take`."""
        self._watch.ready().add_done_callback(self._woken)

    def _woken(self, _ready: "Future[None]") -> None:
        self._on_news(self)

    def take(self) -> Changes:
        """What came; there may be nothing yet.

        Raises ``Compacted`` if the client was so slow that what it misses is forgotten, and
        ``WatchEnded`` if it has to go on at another node.
        """
        try:
            changes = self._watch.take()
        except WatchEnded as end:
            if self._gathered:
                return self._all_gathered()  # the end is told when it is this watch's turn again
            if end.reason == "compacted":
                raise Compacted(str(end), oldest_revision=end.resume_revision) from end
            if end.reason != "lagging":
                raise
            self._go_on(end)
            return ()
        if not (self._puts or self._deletes):
            return ()
        return self._gather(changes) if self._is_past else changes

    def _gather(self, changes: Changes) -> Changes:
        """Changes of the past go together, as far as that is bounded."""
        self._gathered += changes
        self._gathered_bytes += sum(
            len(event.record.value)
            for change in changes
            for event in change.events
            if event.record is not None
        )
        self._is_past = self._watch.feed is None
        is_much = (
            len(self._gathered) >= _GATHERED_MAX or self._gathered_bytes >= _GATHERED_BYTES_MAX
        )
        return self._all_gathered() if is_much or not self._is_past else ()

    def _all_gathered(self) -> Changes:
        changes, self._gathered, self._gathered_bytes = tuple(self._gathered), [], 0
        return changes

    def _go_on(self, end: WatchEnded) -> None:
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


def watched_keys(wish: pb.WatchCreateRequest) -> KeyRange:
    """No key means the smallest one that there is."""
    return key_range(wish.key or b"\0", wish.range_end)


# --- event_bytes:
# Changes as they stand in answers: each is encoded once for everybody who watches alike.

PART_BYTES_MAX: Final = 2 << 20
"""Of an answer's events, for clients that take larger changes in parts."""
_MORE_FOLLOWS: Final = pb.WatchResponse(fragment=True).SerializeToString()


class EventBytes:
    """The repeated field ``events`` of answers, for all streams of a node."""

    def __init__(self) -> None:
        self._plain = Frames(lambda change: _encoded(change.events, with_previous=False))
        self._with_previous = Frames(lambda change: _encoded(change.events, with_previous=True))

    def of(self, changes: Changes, *, with_previous: bool) -> bytes:
        """All of them: an encoded field may be appended to others of its kind."""
        frames = self._with_previous if with_previous else self._plain
        return b"".join(map(frames.of, changes))


async def long_answers(
    head: bytes, changes: Changes, *, with_previous: bool, is_cut: bool
) -> AsyncGenerator[bytes, None]:
    """The same behind ``head``, made event by event: others have their turns in between.

    One answer, or if it ``is_cut`` several: none is too large unless it has a single event.
    """
    loop = asyncio.get_running_loop()
    answer, until_s = _begun(head), loop.time() + TURN_S
    for change in changes:
        for event in change.events:
            following = _encoded((event,), with_previous=with_previous)
            size_bytes = answer.tell() - len(head)
            if is_cut and size_bytes and size_bytes + len(following) > PART_BYTES_MAX:
                answer.write(_MORE_FOLLOWS)
                yield answer.getvalue()
                answer = _begun(head)
            answer.write(following)
            if loop.time() >= until_s:
                await asyncio.sleep(0)
                until_s = loop.time() + TURN_S
    yield answer.getvalue()


def _begun(head: bytes) -> BytesIO:
    """It grows, and gives its bytes away, without copying what it has."""
    answer = BytesIO()
    answer.write(head)
    return answer


def _encoded(events: Sequence[Event], *, with_previous: bool) -> bytes:
    told = [_event(event, with_previous=with_previous) for event in events]
    return pb.WatchResponse(events=told).SerializeToString()


def _event(event: Event, *, with_previous: bool) -> pb.Event:
    """A deleted key has nothing but its name, and the revision at which it went."""
    previous = event.previous if with_previous else None
    former = None if previous is None else pair(event.key, previous)
    if event.record is not None:
        return pb.Event(type=pb.Event.PUT, kv=pair(event.key, event.record), prev_kv=former)
    gone = pb.KeyValue(key=event.key, mod_revision=event.revision)
    return pb.Event(type=pb.Event.DELETE, kv=gone, prev_kv=former)


# --- conversation:
# One stream of watches.
#
# A single loop takes the client's requests and the news of its watches one after the other. So
# whatever it tells of progress is true: nothing older is on its way beside it.

NO_WATCH: Final = -1
"""Answers about a watch that was refused, or about all of a stream."""
_IS_EMPTY: Final = "mvcc: watcher range is empty"
_IS_TAKEN: Final = "mvcc: duplicate watch ID provided on the WatchStream"
_IS_COMPACTED: Final = "etcdserver: mvcc: required revision has been compacted"


class Conversation:
    """Lasts as long as the stream; ``progress_s`` lies between two reports of progress."""

    def __init__(
        self,
        callers: Callers,
        headers: Headers,
        event_bytes: EventBytes,
        messages: Messages[pb.WatchRequest],
        *,
        progress_s: float,
    ) -> None:
        self._callers = callers
        self._headers = headers
        self._event_bytes = event_bytes
        self._messages = messages
        self._progress_s = progress_s
        self._watches: dict[int, ClientWatch] = {}
        self._with_news: deque[ClientWatch] = deque()
        self._next_number = 0
        self._news = asyncio.Event()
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
                await self._news.wait()
                self._news.clear()
                if receiving.done() and (request := receiving.result()) is not None:
                    await self._answer(*request)
                    receiving = self._receive()
                await self._tell_news()
                if self._is_progress_due:
                    await self._report_progress()
                if self._is_resuming_due:
                    self._is_resuming_due = False
                    await self._tell_progress_of_all()
        finally:
            receiving.cancel()
            if self._timer is not None:
                self._timer.cancel()
            for watch in self._watches.values():
                watch.close()

    def _receive(self) -> "Task[_Request | None]":
        receiving = asyncio.create_task(_next_request(self._messages, self._callers))
        receiving.add_done_callback(lambda _: self._news.set())
        return receiving

    # --- requests --------------------------------------------------------------------------

    async def _answer(self, request: pb.WatchRequest, caller: "_Caller") -> None:
        match request.WhichOneof("request_union"):
            case "create_request":
                await self._create(request.create_request, caller)
            case "cancel_request":
                await self._cancel(request.cancel_request.watch_id)
            case "progress_request":
                await self._tell_progress_of_all()

    async def _create(self, wish: pb.WatchCreateRequest, caller: "_Caller") -> None:
        reason = _refusal(wish, self._watches)
        if reason:
            await self._refuse(reason)
            return
        number = wish.watch_id or self._free_number()
        try:
            if isinstance(caller, Exception):
                raise caller
            assert caller is not None, "a request for a watch comes with its caller"
            watch = ClientWatch(caller, number, wish, self._has_news)
        except (CallFailed, Forbidden, Unauthenticated, UserLimited) as error:
            await self._refuse(in_words(failure(error)))
        except Compacted as gone:
            await self._send(pb.WatchResponse(watch_id=number, created=True))
            await self._cancel_compacted(number, gone)
        except Stopped:
            raise
        except KvorumError as error:
            refusal = failure_of(error)
            if refusal.status is Status.UNAVAILABLE:  # another node may watch
                await send_on(error)
            await self._refuse(refusal.text)
        else:
            self._watches[number] = watch
            header = self._headers.at(watch.told_revision)
            await self._send(pb.WatchResponse(header=header, watch_id=number, created=True))
            watch.wait()
            if watch.wants_progress and self._timer is None:
                self._set_timer()

    async def _refuse(self, reason: str) -> None:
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
            await send_on(error)
        reason = in_words(Refusal.PERMISSION_DENIED.error())
        await self._send(pb.WatchResponse(watch_id=number, canceled=True, cancel_reason=reason))

    async def _send(self, response: pb.WatchResponse) -> None:
        if not response.HasField("header"):
            response.header.CopyFrom(self._headers.now())
        await self._messages.send(response)

    # --- changes ---------------------------------------------------------------------------

    def _has_news(self, watch: ClientWatch) -> None:
        self._with_news.append(watch)
        self._news.set()

    async def _tell_news(self) -> None:
        """Of each watch a portion, then it is the next one's turn."""
        for _ in range(len(self._with_news)):
            watch = self._with_news.popleft()
            if self._watches.get(watch.number) is watch:  # else it was cancelled
                await self._tell_news_of(watch)

    async def _tell_news_of(self, watch: ClientWatch) -> None:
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
            await self._tell(watch, changes)
        watch.wait()

    async def _tell(self, watch: ClientWatch, changes: Changes) -> None:
        revision = changes[-1].revision
        if revision <= watch.opened_revision:  # the past, of which no more may be to come
            revision = max(revision, watch.progress)
        watch.told_revision, watch.was_told = revision, True
        watch.resume_revision = changes[-1].revision
        header = self._headers.at(watch.told_revision)
        head = pb.WatchResponse(header=header, watch_id=watch.number).SerializeToString()
        with_previous, takes_parts = watch.with_previous, watch.takes_parts
        send = self._messages.call.send
        if are_kept(changes):
            events = self._event_bytes.of(changes, with_previous=with_previous)
            if len(events) <= PART_BYTES_MAX or not takes_parts:
                await send(head + events)
                return
        async for answer in long_answers(
            head, changes, with_previous=with_previous, is_cut=takes_parts
        ):
            await send(answer)

    # --- progress --------------------------------------------------------------------------

    def keep_resumable(self, fading_revision: int, /) -> None:
        """Progress is told, asked for or not, before a client would resume where all is forgotten.

        Those who did not ask get it for the whole stream: Go's client takes that for each watch,
        while Python's ``etcd3``, which would take it for a first change, ignores it. To npm's
        ``etcd3`` it would be an error, but all of its watches ask. Clients of the JSON gateway get
        none: APISIX takes each answer for changes, and reads everything anew if it has to.
        """
        for watch in self._watches.values():
            if watch.is_fading(fading_revision):
                if watch.wants_progress:
                    self._is_progress_due = True
                elif not isinstance(self._messages.call, JsonCall):
                    self._is_resuming_due = True
                self._news.set()

    async def _tell_progress_of_all(self) -> None:
        """Nothing if a watch is behind what another one was told: the client asks again."""
        await self._tell_news()
        watches = self._watches.values()
        revision = min((watch.progress for watch in watches), default=0)
        if revision and revision >= max(watch.told_revision for watch in watches):
            for watch in watches:
                watch.told_progress(revision)
            header = self._headers.at(revision)
            await self._send(pb.WatchResponse(header=header, watch_id=NO_WATCH))

    def _set_timer(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(self._progress_s, self._ring)

    def _ring(self) -> None:
        self._is_progress_due = True
        self._news.set()
        self._set_timer()

    async def _report_progress(self) -> None:
        """To those who want it and heard nothing since the last time."""
        self._is_progress_due = False
        for watch in tuple(self._watches.values()):
            is_quiet, watch.was_told = not watch.was_told, False
            revision = watch.progress
            if watch.wants_progress and is_quiet and revision >= watch.told_revision:
                watch.told_progress(revision)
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


def _refusal(wish: pb.WatchCreateRequest, taken: Collection[int]) -> str:
    """Why there can be no such watch; ``taken`` are the numbers of those that there are."""
    keys = watched_keys(wish)
    if keys.end is not None and keys.end <= keys.start:
        return _IS_EMPTY
    if wish.watch_id in taken:
        return _IS_TAKEN if wish.watch_id else ""
    return _IS_COMPACTED if wish.start_revision < 0 else ""


# --- leader_loss:
# Ending the streams of clients that ask for it once nobody leads.

_LOOK_S: Final = 0.5


class LeaderLoss:
    """Looks for all streams of a node together; without one it does nothing."""

    def __init__(self, node: KvService) -> None:
        self._node = node
        self._streams: set[Timeout] = set()
        self._timer: TimerHandle | None = None

    @asynccontextmanager
    async def ends(self) -> AsyncIterator[None]:
        """What is inside, by raising ``CallFailed``, when there has been no leader for a while.

        Not while one hands over to the next: to Go's client that refusal is the end of a watch.
        """
        if self._node.is_leaderless():
            raise Refusal.NO_LEADER.error()
        stream = asyncio.timeout(None)
        try:
            async with stream:
                self._streams.add(stream)
                if self._timer is None:
                    self._look()
                yield
        except TimeoutError as error:
            if not stream.expired():
                raise
            raise Refusal.NO_LEADER.error() from error
        finally:
            self._streams.discard(stream)

    def _look(self) -> None:
        loop = asyncio.get_running_loop()
        if self._node.is_leaderless():
            for stream in self._streams:
                stream.reschedule(loop.time())
            self._streams.clear()
        self._timer = loop.call_later(_LOOK_S, self._look) if self._streams else None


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
        self._event_bytes = EventBytes()
        self._leader_loss = LeaderLoss(own)
        self._resuming = Resuming(own)

    def handlers(self) -> Handlers:
        return service(
            "etcdserverpb.Watch", stream={"Watch": stream(pb.WatchRequest, self._converse)}
        )

    async def _converse(self, messages: Messages[pb.WatchRequest]) -> None:
        if messages.call.metadata.get("hasleader") == "true":
            async with self._leader_loss.ends():
                await self._tell(messages)
        else:
            await self._tell(messages)

    async def _tell(self, messages: Messages[pb.WatchRequest]) -> None:
        conversation = Conversation(
            self._callers, self._headers, self._event_bytes, messages, progress_s=self._progress_s
        )
        with self._resuming.of(conversation):
            await conversation.run()
