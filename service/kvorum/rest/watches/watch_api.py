"""``GET /watch``: changes of keys as server-sent events, from any revision that is kept."""

import asyncio
from collections.abc import AsyncGenerator, Iterable, Iterator
from contextlib import aclosing
from itertools import groupby
from typing import TYPE_CHECKING

import msgspec
from msgspec import Struct

from kvorum.errors import FutureRevision, InvalidRequest, WatchEnded
from kvorum.mvcc.types import KeyRange
from kvorum.node.service import KvService
from kvorum.node.types import reach_present
from kvorum.node.watches.feed import Changes, Resuming
from kvorum.rest.http import event_stream as sse
from kvorum.rest.http.asgi import HTTPScope
from kvorum.rest.http.options import RestOptions
from kvorum.rest.http.query import REVISION_MAX, Query
from kvorum.rest.http.streaming import Streamed
from kvorum.rest.http.unread_answers import LONG_BYTES, UNREAD, UnreadAnswers
from kvorum.rest.watches.frames import Form, FramesOfForms, about_bytes, long_parts
from kvorum.rest.watches.schemas import WatchBookmark, WatchCancelled, WatchOpened

if TYPE_CHECKING:
    from kvorum.node.watches.watch import Watch

HEARTBEAT_S = 15
HEARTBEAT_S_MAX = 300

_encode = msgspec.json.Encoder().encode


class WatchRequest(Struct, frozen=True):
    """What somebody wants to see; ``from_revision`` None: what is still to come."""

    keys: KeyRange
    from_revision: int | None
    form: Form
    puts: bool
    deletes: bool
    heartbeat_s: int
    bookmarks: bool


def parse_watch(
    query_string: bytes, headers: Iterable[tuple[bytes, bytes]], key_bytes_max: int
) -> WatchRequest:
    """Raises ``InvalidRequest`` and ``TooLarge``; both name what is wrong."""
    query = Query(query_string)
    types = query.choices("types", ("put", "delete"))
    from_revision = query.whole("fromRevision", 1, REVISION_MAX)
    last_id = _last_event_id(headers)
    return WatchRequest(
        keys=query.key_range(key_bytes_max),
        from_revision=from_revision if last_id is None else last_id + 1,
        form=Form(previous=query.flag("previous"), preview=query.preview()),
        puts="put" in types,
        deletes="delete" in types,
        heartbeat_s=query.whole("heartbeatSeconds", 1, HEARTBEAT_S_MAX) or HEARTBEAT_S,
        bookmarks=query.flag("bookmarks"),
    )


def _last_event_id(headers: Iterable[tuple[bytes, bytes]]) -> int | None:
    """It goes before ``fromRevision``: a reader that reconnects repeats its first request."""
    value = next((value.strip() for name, value in headers if name == b"last-event-id"), b"")
    if not value:
        return None
    if not value.isdigit() or len(value) > 19 or int(value) >= REVISION_MAX:
        raise InvalidRequest(
            "Last-Event-ID must be the id of an event of this stream, a revision; "
            f"{value[:40].decode('latin-1')!r} is none"
        )
    return int(value)


class WatchApi:
    """Opens watches; one for all requests, which share the frames that were made."""

    def __init__(self, options: RestOptions, own: KvService) -> None:
        """``own`` is the node's service for itself; each watch is its caller's."""
        self._resuming = Resuming(own)
        self._key_bytes_max = options.key_bytes_max
        self._frames = FramesOfForms()

    async def open(self, scope: HTTPScope, service: KvService) -> Streamed:
        """Raises ``InvalidRequest``, ``FutureRevision``, ``Compacted`` and ``Rejected``."""
        request = parse_watch(scope["query_string"], scope["headers"], self._key_bytes_max)
        if request.from_revision is None:
            await reach_present(service)
        else:
            await _reach(service, request.from_revision)
        watch = service.watch(
            request.keys,
            from_revision=request.from_revision,
            puts=request.puts,
            deletes=request.deletes,
        )
        parts = self._parts(watch, request, scope["state"].get(UNREAD))
        # Whoever loses the connection before the first event knows from where to go on.
        revision = (b"kvorum-revision", b"%d" % watch.revision)
        return Streamed(sse.EVENT_STREAM_TYPE, parts, watch.close, (*sse.HEADERS, revision))

    async def _parts(
        self, watch: "Watch", request: WatchRequest, unread: UnreadAnswers | None
    ) -> AsyncGenerator[bytes, None]:
        begin = request.from_revision
        place = _Place(watch, watch.revision if begin is None else begin - 1)
        frames = self._frames.of(request.form)
        # With an id, so that a client that loses the connection before the first change misses
        # nothing.
        opened = _encode(WatchOpened(revision=watch.revision))
        yield sse.opening(b"opened", opened, last_id=place.last_id)
        with self._resuming.of(place):
            try:
                while True:
                    changes = await watch.next(request.heartbeat_s)
                    if not changes:
                        yield place.sign_of_life(bookmarks=request.bookmarks)
                        continue
                    place.last_id = changes[-1].revision
                    for together, is_long in _long_apart(changes, request.form):
                        if is_long and unread is not None:
                            yield b""  # goes on once the client has taken what was sent before
                            async with aclosing(unread.turn(request.heartbeat_s)) as waiting:
                                async for _ in waiting:
                                    yield sse.heartbeat()
                        for part in (
                            long_parts(frames, together, request.form)
                            if is_long
                            else frames.parts(together)
                        ):
                            yield part
                            del part  # the next one may come much later
                            if is_long:
                                await asyncio.sleep(0)  # a quick client takes it at once
                        del together
                    del changes
            except WatchEnded as end:
                # After ``compacted`` something is missing, so no id may lead on behind it.
                is_whole = end.reason != "compacted"
                yield cancelled(end, last_id=end.resume_revision - 1 if is_whole else None)


class _Place:
    """How far a client was told: there it goes on with a new connection."""

    def __init__(self, watch: "Watch", last_id: int) -> None:
        self._watch = watch
        self.last_id = last_id

    def keep_resumable(self, fading_revision: int, /) -> None:
        if self.last_id < fading_revision:
            self._watch.wake(is_over=True)

    def sign_of_life(self, *, bookmarks: bool) -> bytes:
        before, self.last_id = self.last_id, max(self.last_id, self._watch.progress)
        if bookmarks:
            data = _encode(WatchBookmark(revision=self.last_id))
            return sse.frame(b"bookmark", data, last_id=self.last_id)
        return sse.heartbeat(last_id=self.last_id if self.last_id > before else None)


async def _reach(service: KvService, from_revision: int) -> None:
    """Refuses a revision of the future: a client that goes on in another store may send one."""
    if from_revision <= service.store_info().revision + 1:
        return
    await service.catch_up()
    newest = service.store_info().revision
    if from_revision > newest + 1:
        raise FutureRevision(
            f"a watch from revision {from_revision} would miss what comes before; the newest "
            f"one is {newest}. Is this the store that the revision, or Last-Event-ID, is from?"
        )


def _long_apart(changes: Changes, form: Form) -> Iterator[tuple[Changes, bool]]:
    """Each long change by itself, and what is between them together; and whether it is long."""
    if about_bytes(changes, form) <= LONG_BYTES:
        yield changes, False
        return
    for is_long, group in groupby(changes, lambda each: about_bytes((each,), form) > LONG_BYTES):
        if is_long:
            yield from (((change,), True) for change in group)
        else:
            yield tuple(group), False


def cancelled(end: WatchEnded, *, last_id: int | None = None) -> bytes:
    """The last frame of a stream that the node ends."""
    data = WatchCancelled(
        reason=end.reason,  # type: ignore[arg-type]  # one of those four
        resume_revision=end.resume_revision,
        detail=str(end),
    )
    return sse.frame(b"cancelled", _encode(data), last_id=last_id)
