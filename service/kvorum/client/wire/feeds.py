"""The state of reads that span several requests: watches, paged listings and backups. No I/O.

A feed tracks how far its reader has come. After a connection is lost, :meth:`Feed.call` builds a
request that resumes at exactly that point on any endpoint, so the reader sees no gaps and no
duplicates.
"""

import re
from collections import deque
from collections.abc import Callable
from typing import Protocol

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kvorum.client.errors import (
    ClientError,
    Compacted,
    DeadlineExceeded,
    InvalidRequest,
    UnexpectedAnswer,
)
from kvorum.client.model import Change, Claim, Event, Observation, Page
from kvorum.client.request import (
    HEARTBEAT_S,
    Call,
    Query,
    Response,
    WireKeyValue,
    flag,
    from_json,
    selector,
)
from kvorum.client.wire.calls import QueueKind, claim_path

# --- Resumable streams -----------------------------------------------------------------------


class StreamInterrupted(Exception):
    """The connection broke or the node closed the stream. A feed can resume on another node."""


class Feed[T](Protocol):
    """A resumable stream of items."""

    def call(self) -> Call[Response]:
        """Build the call that opens the stream at the reader's position."""

    def opened(self, head: Response) -> None:
        """Process the response headers of a newly opened stream."""

    def accept(self, event: str, data: str) -> T | None:
        """Process a server-sent event, and return the item that it carries, if any.

        Raises :class:`StreamInterrupted` if the stream has ended but can be resumed, and
        ``ClientError`` if it cannot.
        """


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
    changeset: int = 0


class _Cancelled(Struct, rename="camel"):
    reason: str
    resume_revision: int = 0
    detail: str = ""


class WatchOptions(Struct, frozen=True):
    """The parameters of a watch. See :meth:`kvorum.client.Client.watch`."""

    key: str | None = None
    prefix: str | None = None
    start: str | None = None
    end: str | None = None
    from_revision: int | None = None
    previous: bool = False
    puts: bool = True
    deletes: bool = True
    heartbeat_s: int = HEARTBEAT_S
    headers: tuple[tuple[str, str], ...] = ()


class WatchFeed:
    """The feed of a watch. Bookmarks advance ``progress`` while no watched key changes."""

    def __init__(self, options: WatchOptions) -> None:
        self._options = options
        self._selected = selector(
            key=options.key, prefix=options.prefix, start=options.start, end=options.end
        )
        if not (options.puts or options.deletes):
            raise InvalidRequest("a watch must include puts, deletes or both")
        first = options.from_revision
        if first is not None and first < 1:
            raise InvalidRequest(
                f"from_revision must be at least 1, not {first}; omit it to watch from now on"
            )
        self.progress: int | None = None if first is None else first - 1
        """The revision up to which all changes were delivered; None before the watch starts."""

    def call(self) -> Call[Response]:
        options = self._options
        query: Query = (
            *self._selected.items(),
            ("bookmarks", "true"),
            ("heartbeatSeconds", str(options.heartbeat_s)),
            *flag("previous", options.previous),
        )
        if not (options.puts and options.deletes):
            query += (("types", "put" if options.puts else "delete"),)
        headers = options.headers
        if self.progress is not None:
            headers += (("last-event-id", str(self.progress)),)
        return stream_call("watch", "/watch", query, headers, options.heartbeat_s)

    def accept(self, event: str, data: str) -> Change | None:
        if event == "change":
            return self._change(parsed_event(data, _Change))
        if event in ("opened", "bookmark"):
            self._advance(parsed_event(data, _Opened).revision, is_start=event == "opened")
        elif event == "cancelled":
            self._cancelled(parsed_event(data, _Cancelled))
        return None  # Unknown events, from newer nodes, are ignored.

    def opened(self, head: Response) -> None:
        """Record a new watch's start revision, so that an early reconnect misses no events."""
        revision = head.headers.get("kvorum-revision", "")
        if self.progress is None and revision.isdecimal():
            self.progress = int(revision)

    def _change(self, parsed: _Change) -> Change | None:
        if self.progress is not None and parsed.revision <= self.progress:
            return None
        self.progress = parsed.revision
        events = tuple(event.event() for event in parsed.events)
        return Change(parsed.revision, events, parsed.changeset)

    def _advance(self, revision: int, *, is_start: bool) -> None:
        if self.progress is None:
            self.progress = revision
        elif not is_start:  # A resumed stream has not yet delivered the missed changes.
            self.progress = max(self.progress, revision)

    def _cancelled(self, parsed: _Cancelled) -> None:
        if parsed.reason == "compacted":
            raise Compacted(
                parsed.detail
                or f"the changes after revision {self.progress} have been compacted: "
                "read the keys again, and watch from the revision of that read",
                oldest_revision=parsed.resume_revision,
            )
        is_whole = parsed.reason in ("stopping", "lagging")  # All earlier changes were sent.
        if is_whole and parsed.resume_revision > (self.progress or 0):
            self.progress = parsed.resume_revision - 1
        raise StreamInterrupted(parsed.detail or parsed.reason)


class _Observed(Struct):
    leader: Claim | None = None


class LeaderFeed:
    """The feed of an election's leader. It drops the duplicate that each reconnect delivers."""

    def __init__(self, name: str) -> None:
        self._path = f"{claim_path(QueueKind.ELECTION, name)}/observe"
        self._last: Observation | None = None

    def call(self) -> Call[Response]:
        return stream_call("election_observe", self._path)

    def opened(self, head: Response) -> None:
        """Ignore a new stream's headers, because its first event reports the current leader."""

    def accept(self, event: str, data: str) -> Observation | None:
        if event == "cancelled":
            raise StreamInterrupted(data)
        if event != "leader":
            return None
        leader = parsed_event(data, _Observed).leader
        observation = Observation(replace(leader, position=0, held=True) if leader else None)
        if observation == self._last:
            return None
        self._last = observation
        return observation


def stream_call(
    name: str, path: str, query: Query = (), headers: Query = (), heartbeat_s: int = HEARTBEAT_S
) -> Call[Response]:
    """Build the request for a stream of server-sent events."""
    return Call(
        name,
        "GET",
        path,
        _head,
        query=query,
        headers=(("accept", "text/event-stream"), ("cache-control", "no-store"), *headers),
        is_stream=True,
        read_timeout_s=silence_limit_s(heartbeat_s),
        prefers_leader=False,
    )


def _head(response: Response) -> Response:
    kind = response.headers.get("content-type", "").partition(";")[0].strip()
    if kind != "text/event-stream":
        raise UnexpectedAnswer(
            f"{response.endpoint} returned {kind or 'no content type'} instead of an event stream"
        )
    return response


def silence_limit_s(heartbeat_s: float) -> float:
    """Return the time after which an idle stream counts as dead: two missed heartbeats."""
    return 2 * heartbeat_s + 3


def parsed_event[S](data: str, shape: type[S]) -> S:
    try:
        return from_json(data, shape)
    except msgspec.DecodeError as error:
        raise UnexpectedAnswer(f"cannot parse an event of a stream: {error}") from error


# --- Paged listings --------------------------------------------------------------------------


PAGE_SIZE = 500
_GROWN_PAGE_SIZE = 5000
"""The most items in a page that has grown. It bounds the pauses of event loops."""
_GROWN_PAGE_BYTES = 768 << 10
"""The size that pages grow to. By default, a node logs a response of 1 MiB as large."""

type PageCall[T] = Callable[[str, int], Call[Page[T]]]
"""A function that builds the call for a page from a cursor ("" for the first) and a page size."""


class Pager[T]:
    """The state of a listing of up to ``limit`` items (None for all), ``page_size`` at a time.

    Without ``page_size``, pages that report their size grow if their items are small.
    """

    def __init__(
        self, page_call: PageCall[T], *, limit: int | None = None, page_size: int | None = None
    ) -> None:
        self._page_call = page_call
        self._left = limit
        self._grows = page_size is None
        self._page_size = PAGE_SIZE if page_size is None else page_size
        self._cursor = ""
        self._is_over = limit is not None and limit <= 0
        self.items: deque[T] = deque()
        self.revision: int | None = None

    def next_call(self) -> Call[Page[T]] | None:
        """Return the call for the next page, or None after the last page."""
        if self._is_over:
            return None
        size = self._page_size if self._left is None else min(self._left, self._page_size)
        return self._page_call(self._cursor, size)

    def accept(self, page: Page[T]) -> None:
        self.items.extend(page.items)
        self.revision = page.revision
        self._cursor = page.cursor
        if self._grows and page.size_bytes:
            fitting = len(page.items) * _GROWN_PAGE_BYTES // page.size_bytes
            self._page_size = min(max(fitting, PAGE_SIZE), _GROWN_PAGE_SIZE)
        if self._left is not None:
            self._left -= len(page.items)
        self._is_over = not page.cursor or self._left == 0


# --- Backups ---------------------------------------------------------------------------------

BACKUP_START_TIMEOUT_S = 600.0
"""The time allowed for the first byte, before which the node writes and reads a whole snapshot."""

_FILE_NAME = re.compile(r'filename="?([^";]+)"?')


class BackupHead(Struct, frozen=True):
    """The metadata of a backup.

    ``name`` is a suggested file name. ``size_bytes`` is None if the node did not report it.
    """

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
        f"the backup from {head.endpoint} was interrupted after {size_bytes} bytes ({why}): "
        "discard the partial data and try again"
    )
