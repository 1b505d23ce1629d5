"""Streams that go on after a cut: what to open next, and what an event means. No I/O.

A feed knows how far its reader has come. Whatever ends a connection, :meth:`Feed.call` asks any
endpoint for exactly what follows, so the reader sees neither gap nor duplicate.
"""

import re
from collections import deque
from collections.abc import Callable
from typing import Generic, Protocol, TypeVar

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kvorum.client.calls import Kind, claim_path
from kvorum.client.errors import (
    ClientError,
    Compacted,
    DeadlineExceeded,
    InvalidRequest,
    UnexpectedAnswer,
)
from kvorum.client.model import Change, Claim, Event, Observation, Page
from kvorum.client.request import Call, Query, Response, WireKeyValue, flag, from_json, selector

# --- feeds

I_co = TypeVar("I_co", covariant=True)
S = TypeVar("S")

HEARTBEAT_S = 15


class StreamInterrupted(Exception):
    """The node ended the stream; go on at another one."""


class Feed(Protocol[I_co]):
    """A resumable stream of items."""

    def call(self) -> Call[Response]:
        """Opens it where the reader stands."""
        ...

    def begin(self, head: Response) -> None:
        """What the stream said when it was opened."""
        ...

    def accept(self, event: str, data: str) -> I_co | None:
        """The item that the event brings, if any.

        Raises :class:`StreamInterrupted` if the stream is over and can go on elsewhere, and
        ``ClientError`` if it cannot.
        """
        ...


class _Opened(Struct):
    revision: int


class _WireEvent(WireKeyValue):
    type: str = "put"
    previous: WireKeyValue | None = None

    def event(self) -> Event:
        item = None if self.type == "delete" else self.item()
        previous = self.previous.item(self.key) if self.previous else None
        return Event(self.key, item, previous)


class _Change(Struct):
    revision: int
    events: tuple[_WireEvent, ...]


class _Cancelled(Struct, rename="camel"):
    reason: str
    resume_revision: int = 0
    oldest_revision: int = 0
    detail: str = ""


class WatchOptions(Struct, frozen=True, kw_only=True):
    """What a watch asks for; see :meth:`kvorum.client.Client.watch`."""

    key: str | None = None
    prefix: str | None = None
    start: str | None = None
    end: str | None = None
    from_revision: int | None = None
    previous: bool = False
    puts: bool = True
    deletes: bool = True
    heartbeat_s: int = HEARTBEAT_S


class WatchFeed:
    """Changes of keys. Bookmarks keep ``progress`` fresh while nothing that is watched changes."""

    def __init__(self, watched: WatchOptions) -> None:
        self._watched = watched
        self._selected = selector(
            key=watched.key, prefix=watched.prefix, start=watched.start, end=watched.end
        )
        if not (watched.puts or watched.deletes):
            raise InvalidRequest("watch puts, deletes or both: without either nothing ever comes")
        begin = watched.from_revision
        if begin is not None and begin < 1:
            raise InvalidRequest(
                f"from_revision {begin}: the first one is 1, and None watches from now on"
            )
        self.progress: int | None = None if begin is None else begin - 1
        """All changes up to this revision were handed out; None: it has not begun."""

    def call(self) -> Call[Response]:
        watched = self._watched
        query: Query = (
            *self._selected.items(),
            ("bookmarks", "true"),
            ("heartbeatSeconds", str(watched.heartbeat_s)),
            *flag("previous", watched.previous),
        )
        if not (watched.puts and watched.deletes):
            query += (("types", "put" if watched.puts else "delete"),)
        begin = () if self.progress is None else (("last-event-id", str(self.progress)),)
        return _stream("watch", "/watch", query, begin, watched.heartbeat_s)

    def accept(self, event: str, data: str) -> Change | None:
        if event == "change":
            return self._change(_parsed(data, _Change))
        if event in ("opened", "bookmark"):
            self._advance(_parsed(data, _Opened).revision, is_start=event == "opened")
        elif event == "cancelled":
            self._cancelled(_parsed(data, _Cancelled))
        return None  # an event of a later release

    def begin(self, head: Response) -> None:
        """From now on no change is missed, although none has come; older nodes do not say it."""
        revision = head.headers.get("kvorum-revision", "")
        if self.progress is None and revision.isdecimal():
            self.progress = int(revision)

    def _change(self, parsed: _Change) -> Change | None:
        if self.progress is not None and parsed.revision <= self.progress:
            return None
        self.progress = parsed.revision
        return Change(parsed.revision, tuple(event.event() for event in parsed.events))

    def _advance(self, revision: int, *, is_start: bool) -> None:
        if self.progress is None:
            self.progress = revision
        elif not is_start:  # at its start the stream has yet to bring what happened meanwhile
            self.progress = max(self.progress, revision)

    def _cancelled(self, parsed: _Cancelled) -> None:
        if parsed.reason == "compacted":
            oldest = parsed.oldest_revision or parsed.resume_revision
            raise Compacted(
                parsed.detail
                or f"the changes after revision {self.progress} are forgotten: "
                "read the keys anew, and watch from there on",
                oldest_revision=oldest,
            )
        is_whole = parsed.reason in ("stopping", "lagging")  # everything before it was sent
        if is_whole and parsed.resume_revision > (self.progress or 0):
            self.progress = parsed.resume_revision - 1
        raise StreamInterrupted(parsed.detail or parsed.reason)


class _Observed(Struct):
    leader: Claim | None = None


class LeaderFeed:
    """Who leads. A new connection tells it again, so only what differs is handed out."""

    def __init__(self, name: str) -> None:
        self._path = f"{claim_path(Kind.ELECTION, name)}/observe"
        self._last: Observation | None = None

    def call(self) -> Call[Response]:
        return _stream("election_observe", self._path)

    def begin(self, head: Response) -> None:
        """It begins with the present leader in any case."""

    def accept(self, event: str, data: str) -> Observation | None:
        if event == "cancelled":
            raise StreamInterrupted(data)
        if event != "leader":
            return None
        leader = _parsed(data, _Observed).leader
        observation = Observation(replace(leader, position=0, held=True) if leader else None)
        if observation == self._last:
            return None
        self._last = observation
        return observation


def _stream(
    operation: str,
    path: str,
    query: Query = (),
    headers: Query = (),
    heartbeat_s: int = HEARTBEAT_S,
) -> Call[Response]:
    return Call(
        operation,
        "GET",
        path,
        _head,
        query=query,
        headers=(("accept", "text/event-stream"), ("cache-control", "no-store"), *headers),
        is_stream=True,
        read_timeout_s=_read_timeout_s(heartbeat_s),
        prefers_leader=False,
    )


def _head(response: Response) -> Response:
    kind = response.headers.get("content-type", "").partition(";")[0].strip()
    if kind != "text/event-stream":
        raise UnexpectedAnswer(f"{response.endpoint} answered a watch with {kind or 'no type'}")
    return response


def _read_timeout_s(heartbeat_s: float) -> float:
    """A connection without a byte for so long is dead: two heartbeats were missed."""
    return 2 * heartbeat_s + 3


def _parsed(data: str, shape: type[S]) -> S:
    try:
        return from_json(data, shape)
    except msgspec.DecodeError as error:
        raise UnexpectedAnswer(f"an event of a watch is not as expected: {error}") from error


# --- paging:
# Long listings page by page: which page to ask for, and what is left of the last one. No I/O.

T = TypeVar("T")

PAGE_SIZE = 500

PageCall = Callable[[str, int], Call[Page[T]]]
"""Makes the call for the page behind a cursor ("" is the first one), of so many items."""


class Pager(Generic[T]):
    """At most ``limit`` items (None: all), at most ``page_size`` at a time."""

    def __init__(
        self, page_call: PageCall[T], *, limit: int | None = None, page_size: int = PAGE_SIZE
    ) -> None:
        self._page_call = page_call
        self._left = limit
        self._page_size = page_size
        self._cursor = ""
        self._is_over = limit is not None and limit <= 0
        self.items: deque[T] = deque()
        self.revision: int | None = None

    def wanted(self) -> Call[Page[T]] | None:
        """The call for the next page; None if there is none."""
        if self._is_over:
            return None
        size = self._page_size if self._left is None else min(self._left, self._page_size)
        return self._page_call(self._cursor, size)

    def accept(self, page: Page[T]) -> None:
        self.items.extend(page.items)
        self.revision = page.revision
        self._cursor = page.cursor
        if self._left is not None:
            self._left -= len(page.items)
        self._is_over = not page.cursor or self._left == 0


# --- backup_head:
# What the head of a backup says, and what a broken one means.

BACKUP_START_TIMEOUT_S = 600.0
"""A node makes and reads a new snapshot before its first byte: the larger the store, the longer."""

_FILE_NAME = re.compile(r'filename="?([^";]+)"?')


class BackupHead(Struct, frozen=True):
    """``size_bytes`` None: the node did not say; ``name`` is a proposal for the file."""

    endpoint: str
    name: str
    revision: int
    size_bytes: int | None


def parse_backup_head(response: Response) -> BackupHead:
    found = _FILE_NAME.search(response.headers.get("content-disposition", ""))
    length = response.headers.get("content-length", "")
    revision = response.headers.get("kvorum-revision", "")
    return BackupHead(
        response.endpoint,
        found[1] if found else "",
        int(revision) if revision.isdigit() else 0,
        int(length) if length.isdigit() else None,
    )


def truncated_backup_error(head: BackupHead, size_bytes: int, why: str) -> ClientError:
    return DeadlineExceeded(
        f"the backup from {head.endpoint} broke off after {size_bytes} bytes ({why}): "
        "what came is of no use, take another one"
    )
