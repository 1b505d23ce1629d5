"""The controller for ``/watch``, and server-sent events (HTML Living Standard §9.2).

Each change is one event whose id is its revision. A client that reconnects sends the last id as
``Last-Event-ID`` and resumes after it. Watches with the same ``previous`` and ``preview`` share
their encoded events.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import ExitStack, aclosing
from dataclasses import dataclass
from functools import partial
from itertools import groupby
from typing import Annotated, Any, Literal, cast
from urllib.parse import unquote

from litestar import Controller, get
from msgspec import UNSET, Struct, UnsetType

from kvorum.errors import FutureRevision, InvalidRequest, WatchEnded
from kvorum.mvcc.types import Event
from kvorum.net.asgi import (
    CLOSE,
    LARGE_BYTES,
    NO_STORE,
    UNREAD,
    Headers,
    UnreadResponses,
    encode_json,
)
from kvorum.node.api import (
    Change,
    Changes,
    FrameCache,
    KvService,
    ProgressNotifier,
    Watch,
    is_cacheable,
    joined,
)
from kvorum.rest import schemas
from kvorum.rest.errors import COMPACTED, TOO_LARGE
from kvorum.rest.framework import (
    Kv,
    PreviewLength,
    Previous,
    Request,
    SelectEnd,
    SelectKey,
    SelectPrefix,
    SelectStart,
    Stream,
    in_header,
    in_query,
)
from kvorum.rest.headers import REVISION_MAX
from kvorum.rest.keys import key_text, key_value, preview_fields
from kvorum.rest.openapi import READ_ERRORS, errors
from kvorum.rest.schemas import Model, doc
from kvorum.rest.urls import SELECTORS
from kvorum.schemas.verdicts import VERDICT_KEY_HEADER

EVENT_STREAM = "text/event-stream"
STREAM_HEADERS: Headers = (
    (b"content-type", EVENT_STREAM.encode()),
    (b"cache-control", NO_STORE),
    (b"x-accel-buffering", b"no"),  # A buffering proxy would delay events.
    CLOSE,  # A load balancer picks another node only on reconnection.
)
HEARTBEAT_S = 15
RETRY = b"retry: 1000\n"
"""The start of a stream: the milliseconds that a client waits before it reconnects."""

_PREVIEW_CACHES_MAX = 8
_PREVIEW_CACHE_BYTES = 1 << 20
_EVENT_OVERHEAD_BYTES = 128


class StreamEvent(Model, frozen=True, kw_only=True):
    """One server-sent event of a stream that stays open."""

    event: Annotated[
        Literal["opened", "change", "bookmark", "leader", "cancelled"], doc("Event type.", "opened")
    ]
    data: Annotated[str, doc("JSON text, as described by the operation.", '{"revision":41}')]
    id: Annotated[str | UnsetType, doc("Revision after which to resume.", "41")] = UNSET
    retry: Annotated[int | UnsetType, doc("Milliseconds to wait before reconnecting.", 1000)] = (
        UNSET
    )


class WatchOpened(Model, frozen=True):
    """The data of `opened`, the first event."""

    revision: Annotated[int, doc("Current revision of this node's store.", 41)]


class WatchEvent(Model, frozen=True, kw_only=True):
    """A put, with the key's new value, or a delete."""

    type: Annotated[Literal["put", "delete"], doc("Type of the change.")]
    key: schemas.Key
    value: schemas.JsonValue | UnsetType = UNSET
    value_base64: schemas.ValueBase64 | UnsetType = UNSET
    content_type: schemas.ContentType | UnsetType = UNSET
    preview: schemas.Preview | UnsetType = UNSET
    size_bytes: schemas.SizeBytes | UnsetType = UNSET
    create_revision: schemas.CreateRevision | UnsetType = UNSET
    mod_revision: schemas.ModRevision | UnsetType = UNSET
    version: schemas.Version | UnsetType = UNSET
    lease: schemas.Lease | UnsetType = UNSET
    previous: Annotated[
        schemas.KeyValue | UnsetType | None,
        doc("With `previous=true`: the key before the change, or null if it did not exist."),
    ] = UNSET


class WatchChange(Model, frozen=True):
    """The data of `change`: all changes that one revision made to the watched keys."""

    revision: Annotated[int, doc("Revision of the changes.", 42)]
    events: Annotated[list[WatchEvent], doc("The changes, in the order they were made.")]
    changeset: Annotated[
        int | UnsetType, doc("The changeset that this revision continues, if it starts none.", 40)
    ] = UNSET


class WatchBookmark(Model, frozen=True):
    """The data of `bookmark`, a progress notification."""

    revision: Annotated[int, doc("All changes up to this revision have been sent.", 57)]


class WatchCancelled(Model, frozen=True):
    """The data of `cancelled`, the last event."""

    reason: Annotated[
        Literal["compacted", "lagging", "stopping", "forbidden"],
        doc(
            "`compacted`: the required history is gone. `lagging`: the client read too slowly. "
            "`stopping`: the node is stopping. `forbidden`: the user has lost permission to read "
            "the keys, or must log in again."
        ),
    ]
    resume_revision: Annotated[
        int,
        doc("Resume with this as `fromRevision`. After `compacted`, reread the keys first.", 43),
    ]
    detail: Annotated[str, doc("Explanation of the reason.")]


FromRevision = Annotated[
    int | None,
    in_query(
        "Start with the changes of this revision, which may be the store's next one. By default, "
        "only future changes are sent.",
        "fromRevision",
        ge=1,
    ),
]
EventTypes = Annotated[
    list[Literal["put", "delete"]] | None, in_query("Send only these changes.", min_items=1)
]
HeartbeatSeconds = Annotated[
    int,
    in_query(
        "Send a comment or a bookmark after this many seconds without an event.",
        "heartbeatSeconds",
        ge=1,
        le=300,
    ),
]
Bookmarks = Annotated[bool, in_query("Send heartbeats as `bookmark` events.")]
LastEventId = Annotated[
    str | None,
    in_header(
        "Last-Event-ID",
        "Resume after the event with this id. `EventSource` sends it when it reconnects, so it "
        "overrides `fromRevision`.",
        pattern="^[0-9]{0,18}$",
    ),
]
VerdictKey = Annotated[
    str | None,
    in_header(
        VERDICT_KEY_HEADER,
        "A mirror sends the percent-encoded key of its verdict. Its release counts as running "
        "while the watch is open. It is ignored unless you may write that key.",
    ),
]


class WatchController(Controller):
    tags = ("watch",)

    @get(
        "/watch",
        operation_id="watchKeys",
        media_type=EVENT_STREAM,
        responses=errors(COMPACTED, TOO_LARGE, *READ_ERRORS),
        opt={"events": (WatchOpened, WatchChange, WatchBookmark, WatchCancelled)},
    )
    async def watch(
        self,
        request: Request,
        kv: Kv,
        key: SelectKey = None,
        prefix: SelectPrefix = None,
        start: SelectStart = None,
        end: SelectEnd = None,
        from_revision: FromRevision = None,
        previous: Previous = False,
        types: EventTypes = None,
        heartbeat_s: HeartbeatSeconds = HEARTBEAT_S,
        bookmarks: Bookmarks = False,
        preview: PreviewLength = None,
        last_event_id: LastEventId = None,
        verdict_key: VerdictKey = None,
    ) -> Stream[StreamEvent]:
        """Watch keys for changes.

        Streams server-sent events, for `EventSource` or `curl -N`. Select keys with one of `key`,
        `prefix` and `start`/`end`.

        | event | data | sent |
        |---|---|---|
        | `opened` | `WatchOpened` | first; the header `Kvorum-Revision` has the same revision |
        | `change` | `WatchChange` | once per revision, never split, with the revision as its id |
        | `bookmark` | `WatchBookmark` | at each heartbeat, with `bookmarks=true` |
        | `cancelled` | `WatchCancelled` | last, with the reason and where to resume |

        No change is skipped or repeated. An interrupted stream resumes on any node with
        `Last-Event-ID`. A client that reads too slowly is cancelled with the reason `lagging`.
        Returns 429 if the node has WATCHERS_MAX watches.

        ```
        id: 42
        event: change
        data: {"revision":42,"events":[{"type":"delete","key":"colour"}]}
        ```
        """
        if last_event_id and last_event_id.strip():
            from_revision = _event_id(last_event_id.strip()) + 1
        selection = request.selection(key, prefix, start, end)
        if selection is None:
            raise InvalidRequest(f"the query selects no keys; give {SELECTORS}")
        keys = selection.range
        if from_revision is None:
            await kv.try_catch_up()
        else:
            await _check_start(kv, from_revision)
        types = types or ["put", "delete"]
        watch = kv.watch(
            keys, from_revision=from_revision, puts="put" in types, deletes="delete" in types
        )
        last_id = watch.revision if from_revision is None else from_revision - 1
        backend, unread = request.backend, request.scope["state"].get(UNREAD)
        # Callers share the encoded events, so the format must not refer to this one's service.
        changesets = backend.auth.internal.continued_changeset
        event_format = EventFormat(previous, preview or 0, changesets)
        stream = WatchStream(watch, event_format, last_id, heartbeat_s, bookmarks)
        chunks = stream.chunks(backend.watch_frames, backend.progress_notifier, unread)
        # With this header, a client that is disconnected before the first event can resume.
        revision = (b"kvorum-revision", b"%d" % watch.revision)
        cleanup = ExitStack()
        cleanup.callback(watch.close)
        if verdict_key:
            cleanup.callback(kv.mirrors.add_watch(unquote(verdict_key)))
        return Stream(chunks, cleanup.close, (*STREAM_HEADERS, revision))


def _event_id(text: str) -> int:
    if not (text.isascii() and text.isdigit()) or len(text) > 19 or int(text) >= REVISION_MAX:
        raise InvalidRequest(
            f"Last-Event-ID {text[:40]!r} must be the id of an event, which is a revision"
        )
    return int(text)


async def _check_start(kv: KvService, from_revision: int) -> None:
    """Reject a watch from a future revision, which may come from another cluster."""
    if from_revision <= kv.store_info().revision + 1:
        return
    await kv.catch_up()
    newest = kv.store_info().revision
    if from_revision > newest + 1:
        raise FutureRevision(
            f"cannot watch from revision {from_revision}: the newest one is {newest}. Check that "
            "fromRevision or Last-Event-ID comes from this cluster"
        )


class EventFormat(Struct, frozen=True):
    """The parameters that determine how a change is encoded. ``preview`` 0 means whole values."""

    previous: bool = False
    preview: int = 0
    continued_changeset: Callable[[int], int] | None = None

    def cache(self, caches: dict[tuple[bool, int], FrameCache]) -> FrameCache:
        """Return the cache of encoded events that all watches with these options share.

        Of the caches for value previews, only the recently used ones are kept.
        """
        key = self.previous, self.preview
        frames = caches.pop(key, None)
        if frames is None:
            make = partial(FrameCache, self.encode)
            frames = make(bytes_max=_PREVIEW_CACHE_BYTES) if self.preview else make()
        caches[key] = frames
        for unused in [cached for cached in caches if cached[1]][:-_PREVIEW_CACHES_MAX]:
            del caches[unused]
        return frames

    def encode(self, change: Change) -> bytes:
        events = [self._event(event) for event in change.events]
        changeset = self.continued_changeset and self.continued_changeset(change.revision)
        data = WatchChange(change.revision, events, changeset or UNSET)
        return sse_event(b"change", data, change.revision)

    def encode_large(self, cache: FrameCache, change: Change) -> Iterator[bytes]:
        """Encode a large change as a server-sent event, in chunks that are built on demand."""
        if is_cacheable((change,)):
            return cache.parts((change,))
        return joined(self._pieces(change))

    def estimate_bytes(self, changes: Changes) -> int:
        """Estimate the encoded size of changes, but stop counting above ``LARGE_BYTES``."""
        size = 0
        for change in changes:
            for event in change.events:
                if size > LARGE_BYTES:
                    return size
                size += len(event.key) + _EVENT_OVERHEAD_BYTES
                if event.record is not None and not self.preview:
                    size += len(event.record.value)
                if self.previous and event.previous is not None and not self.preview:
                    size += len(event.previous.value)
        return size

    def _pieces(self, change: Change) -> Iterator[bytes]:
        before, end = self.encode(Change(change.revision, ())).split(b"]")
        for event in change.events:
            yield before + _one_line(encode_json(self._event(event)))
            before = b","
        yield b"]" + end

    def _event(self, event: Event) -> WatchEvent:
        key = key_text(event.key)
        previous: schemas.KeyValue | UnsetType | None = None if self.previous else UNSET
        if self.previous and event.previous is not None:
            previous = key_value(event.key, event.previous, self.preview)
        if event.record is None:
            return WatchEvent(type="delete", key=key, previous=previous)
        fields = preview_fields(event.record, self.preview)
        return WatchEvent(type="put", key=key, previous=previous, **fields)


@dataclass(eq=False)
class WatchStream:
    """The events of one watch. ``last_id`` is the revision after which the client would resume."""

    watch: Watch
    event_format: EventFormat
    last_id: int
    heartbeat_s: float
    bookmarks: bool

    def keep_resumable(self, compaction_horizon: int, /) -> None:
        """Send a heartbeat with a newer event id if the client's last one nears compaction."""
        if self.last_id < compaction_horizon:
            self.watch.wake(timed_out=True)

    async def chunks(
        self,
        caches: dict[tuple[bool, int], FrameCache],
        progress_notifier: ProgressNotifier,
        unread: UnreadResponses | None,
    ) -> AsyncGenerator[bytes]:
        """Yield the watch's server-sent events and heartbeats as bytes, until it ends.

        References to sent data are dropped, because the next change may be hours away.
        """
        cache = self.event_format.cache(caches)
        yield RETRY + sse_event(b"opened", WatchOpened(self.watch.revision), self.last_id)
        with progress_notifier.register(self):
            try:
                while True:
                    changes = await self.watch.next(self.heartbeat_s)
                    if not changes:
                        yield self._heartbeat()
                        continue
                    self.last_id = changes[-1].revision
                    for group, is_large in self._split_large(changes):
                        if is_large and unread is not None:
                            yield b""  # Returns when the client has read the earlier chunks.
                            waiting = unread.wait_for_capacity(self.heartbeat_s)
                            async with aclosing(waiting):
                                async for _ in waiting:
                                    yield sse_heartbeat()
                        for chunk in (
                            self.event_format.encode_large(cache, group[0])
                            if is_large
                            else cache.parts(group)
                        ):
                            yield chunk
                            del chunk
                            if is_large:
                                await asyncio.sleep(0)  # A fast client never blocks ``send``.
                        del group
                    del changes
            except WatchEnded as end:
                # After compaction, changes are missing, so the client must not resume by id.
                yield cancelled(end, None if end.reason == "compacted" else end.resume_revision - 1)

    def _heartbeat(self) -> bytes:
        before, self.last_id = self.last_id, max(self.last_id, self.watch.progress)
        if self.bookmarks:
            return sse_event(b"bookmark", WatchBookmark(self.last_id), self.last_id)
        return sse_heartbeat(self.last_id if self.last_id > before else None)

    def _split_large(self, changes: Changes) -> Iterator[tuple[Changes, bool]]:
        """Group changes for sending: each large one alone, others together. Flag the large ones."""
        estimate = self.event_format.estimate_bytes
        if estimate(changes) <= LARGE_BYTES:
            yield changes, False
            return
        for is_large, group in groupby(changes, lambda change: estimate((change,)) > LARGE_BYTES):
            if is_large:
                yield from (((change,), True) for change in group)
            else:
                yield tuple(group), False


def sse_event(name: bytes, data: object, event_id: int | None = None) -> bytes:
    event = b"event: %b\ndata: %b\n\n" % (name, _one_line(encode_json(data)))
    return event if event_id is None else b"id: %d\n%b" % (event_id, event)


def sse_heartbeat(event_id: int | None = None) -> bytes:
    """Encode a heartbeat as a server-sent event comment, with ``event_id`` if given.

    The client resumes from that id, although it dispatches no event.
    """
    return b": heartbeat\n\n" if event_id is None else b": heartbeat\nid: %d\n\n" % event_id


def cancelled(end: WatchEnded, event_id: int | None = None) -> bytes:
    """Encode the ``cancelled`` server-sent event, the last of a stream that the node has ended."""
    data = WatchCancelled(cast("Any", end.reason), end.resume_revision, str(end))
    return sse_event(b"cancelled", data, event_id)


def _one_line(json: bytes) -> bytes:
    """Put JSON on one line, for the ``data`` field of a server-sent event.

    This is safe, because line breaks in JSON can only be white space.
    """
    if b"\n" in json or b"\r" in json:
        return json.replace(b"\n", b" ").replace(b"\r", b" ")
    return json
