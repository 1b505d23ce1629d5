"""Reading the history of some keys: its changes, their authors, and its state at a revision."""

import time
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cached_property, partial
from heapq import heappop, heappush, merge
from itertools import chain, groupby, islice, takewhile
from typing import Any, NamedTuple

from kvorum.bulk.caller import caller_of
from kvorum.bulk.formats.spool import Spool, Spooled
from kvorum.bulk.key_changes import KeyChange
from kvorum.bulk.selection import Scope, Selection, Span, named
from kvorum.client.errors import Compacted, Full, InvalidRequest, PermissionDenied
from kvorum.client.model import Author, KeyValue
from kvorum.client.request import Call, Query
from kvorum.client.sync.streams import Items
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire import history_calls, revert_calls
from kvorum.client.wire.feeds import PAGE_SIZE, Pager
from kvorum.client.wire.history_calls import NO_FILTERS, Filters, HistoryPage, WireChange
from kvorum.client.wire.write_checks import without_check
from kvorum.util.local_time import local_time
from kvorum.util.reporting import ToolError

EXACT_MS = 2000
"""A time counts as known if its bounds are at most this far apart."""
_CHOOSE_A_REVISION = "Choose a revision with `kvorum history`, and pass it to --to."

type OnPage = Callable[[HistoryPage[Any]], None]


class BeyondHistory(ToolError):
    """A state is older than the start of ``history``."""

    def __init__(self, text: str, history: ChangeHistory) -> None:
        super().__init__(text)
        self.history = history


class DatedChange(NamedTuple):
    """A change that was made between two Unix times. ``earliest_ms`` is None if it is unknown.

    A change with an ``author`` has the leader's stamp as both times. Below format level 10 there is
    no stamp, and the node knows only when it saw the change.

    ``is_unchanged`` marks a write of the value that the key had. ``age_ms`` is its minimum age by
    the node's own clock.
    """

    revision: int
    change: KeyChange
    earliest_ms: int | None
    latest_ms: int
    author: Author | None = None
    user: str | None = None
    is_unchanged: bool = False
    changeset: int = 0
    message: str | None = None
    age_ms: int = 0

    @property
    def is_exact(self) -> bool:
        return self.earliest_ms is not None and self.latest_ms - self.earliest_ms <= EXACT_MS

    @property
    def time_text(self) -> str:
        latest = local_time(self.latest_ms)
        if self.earliest_ms is None:
            return f"{latest} or earlier"
        return latest if self.is_exact else f"{local_time(self.earliest_ms)} to {latest}"


class ChangeHistory:
    """A reader of the changes of a scope, newest first. ``time_s`` returns the Unix time.

    ``page`` is the last page read, which says after which revision the history is complete.
    ``oldest_ms`` is a time at which that revision existed already.

    The node applies ``filters``. ``hidden`` counts the unreadable keys of their changeset.
    ``on_page`` is called with each page, which can be empty.
    """

    def __init__(
        self,
        client: ToolClient,
        scope: Scope | Span,
        time_s: Callable[[], float],
        filters: Filters = NO_FILTERS,
        on_page: OnPage = lambda _page: None,
    ) -> None:
        self.filters = filters
        self.hidden = 0
        self.scope = scope
        self.page: HistoryPage[Any] | None = None
        self.oldest_ms = 0
        self._client = client
        self._time_s = time_s
        self._on_page = on_page
        self.first_revision = 0
        self._unread: deque[DatedChange] = deque()
        self._skipped = 0

    @property
    def oldest_revision(self) -> int:
        return 0 if self.page is None else self.page.oldest_revision

    def read(self, limit: int | None = None, *, values: bool) -> Iterator[DatedChange]:
        """Yield up to ``limit`` changes after those already read, and download few others."""
        count = 0
        while count != limit:
            if self._unread:
                count += 1
                yield self._unread.popleft()
            elif self.page is None or self.page.cursor:
                # Pages grow with the skipped changes, which would otherwise fill them.
                size = PAGE_SIZE if limit is None else limit - count + self._skipped
                self._read_page(min(size, PAGE_SIZE), values=values)
            else:
                return

    def has_more(self) -> bool:
        """Return whether there are older changes than those read. This skips one of them."""
        return any(self.read(1, values=False))

    def changesets(self, page_size: int = PAGE_SIZE) -> Iterator[RevisionSummary]:
        """Yield a summary of each changeset, newest first. Do not combine it with :meth:`read`."""
        while self.page is None or self.page.cursor:
            size = min(page_size, PAGE_SIZE)
            call = history_calls.changesets(self._selection, self._cursor, size)
            page, date = self._request(call)
            for item in page.items:
                counts = Counter(
                    added=item.added,
                    changed=item.changed,
                    deleted=item.deleted,
                    unchanged=item.unchanged,
                )
                sample = date(item.first_change)
                yield RevisionSummary(sample, counts, sample.revision, item.complete)

    @property
    def _selection(self) -> Query:
        return (*_query(self.scope), *self.filters.query)

    @property
    def _cursor(self) -> str:
        return "" if self.page is None else self.page.cursor

    def _read_page(self, limit: int, *, values: bool) -> None:
        call = history_calls.changes(self._selection, self._cursor, limit, values=values)
        page, date = self._request(call)
        for item in page.items:
            if self.filters.changeset or self.scope.covers(item.key):
                self._unread.append(date(item))
            else:
                self._skipped += 1

    def _request[Page: HistoryPage[Any]](
        self, call: Call[Page]
    ) -> tuple[Page, Callable[[WireChange], DatedChange]]:
        """Read the next page. Return it, and the function that dates its changes."""
        sent_ms = int(self._time_s() * 1000)
        page = self._client.executor.run(call)
        received_ms = int(self._time_s() * 1000)
        self.page = page
        self.hidden += page.hidden
        self.first_revision = self.first_revision or page.revision
        self.oldest_ms = page.oldest_time_ms or received_ms - page.oldest_age_ms
        self._on_page(page)
        return page, partial(_dated, sent_ms=sent_ms, received_ms=received_ms)

    @property
    def reach(self) -> str:
        is_exact = self.page is not None and self.page.oldest_time_ms is not None
        since = local_time(self.oldest_ms) + ("" if is_exact else " or earlier")
        return f"the history reaches back to revision {self.oldest_revision} ({since})"

    def keys_at(self, revision: int, limit: int | None = None) -> Iterator[KeyValue]:
        """Yield the keys at a past revision. Revision 0 precedes the first write, and has none."""
        call = partial(history_calls.past_keys, _query(self.scope), max(revision, 1))
        try:
            for item in Items(self._client.executor, Pager(call, limit=limit), None):
                if revision:
                    yield item
        except Compacted as error:
            self.page = None
            self._read_page(1, values=False)
            text = f"revision {revision} has been compacted: {self.reach}. Nothing was changed"
            raise BeyondHistory(text, self) from error


class PartialHistory(ChangeHistory):
    """The changesets of the store for a caller who may read only ``spans``, which do not overlap.

    It reaches back as far as the shortest of their histories.
    """

    def __init__(
        self, client: ToolClient, spans: Sequence[Span], filters: Filters, on_page: OnPage
    ) -> None:
        super().__init__(client, Scope("", is_prefix=True), time.time, filters)
        self._parts = [ChangeHistory(client, span, time.time, filters, on_page) for span in spans]

    def changesets(self, page_size: int = PAGE_SIZE) -> Iterator[RevisionSummary]:
        each = [part.changesets(page_size) for part in self._parts]
        summaries = merge(*each, key=lambda summary: -summary.revision)
        first = list(islice(summaries, 1))  # This reads a page of each part.
        shortest = max(self._parts, key=lambda part: part.oldest_revision)
        self.page, self.oldest_ms = shortest.page, shortest.oldest_ms
        return _joined(chain(first, summaries))


def _query(scope: Scope | Span) -> Query:
    if scope.names:
        return (("key", scope.names[0]),)
    return tuple((name, str(bound)) for name, bound in scope.bounds.items())


def histories_of(client: ToolClient, selection: Selection) -> list[ChangeHistory]:
    """Return the histories that together have the changes of a selection."""
    if isinstance(selection, Scope | Span):
        return [ChangeHistory(client, selection, time.time)]
    scopes = (Scope(name, is_prefix=False) for name in selection.names)
    return [ChangeHistory(client, scope, time.time) for scope in scopes]


def changes_of_changeset(client: ToolClient, changeset: int) -> ChangeHistory:
    return ChangeHistory(client, Scope("", is_prefix=True), time.time, Filters(changeset))


def revert_preview(
    client: ToolClient, changeset: int, *, values: bool = False, is_checked: bool = False
) -> Iterator[revert_calls.RevertPage]:
    """Yield the pages of what the revert of a changeset would do now.

    If it ``is_checked``, the first page has the answers of the running applications. If a quota has
    no room for the revert, ``Full`` is raised after the last page.
    """
    executor = client.executor

    def pages_from(cursor: str) -> Iterator[revert_calls.RevertPage]:
        while cursor:
            page = executor.run(revert_calls.preview(changeset, cursor, values=values))
            yield page
            cursor = page.cursor

    call = revert_calls.preview(changeset, "", values=values)
    try:
        first = executor.run(executor.in_check_mode(call) if is_checked else without_check(call))
    except Full as error:
        yield from pages_from(revert_calls.cursor_in(error))
        raise
    yield first
    yield from pages_from(first.cursor)


def revision_at(histories: Sequence[ChangeHistory], time_ms: int) -> int:
    """Return a revision that lacks exactly the changes after a time. Raises ``ToolError``.

    Suppose that the history starts at 13:00, with changes at 14:00 (revision 5) and at 15:00
    (revision 9). Then 14:30 gives revision 5, 13:30 gives 4, and 12:30 is beyond the history.
    """
    each = [history.read(values=False) for history in histories]
    changes = iter(merge(*each, key=lambda past: -past.revision))
    undone = 0
    for past in changes:
        if past.latest_ms <= time_ms:
            _check_order(past, changes, time_ms)
            return past.revision
        if past.earliest_ms is None or past.earliest_ms <= time_ms:
            reason = "is too close" if past.is_exact else "is uncertain because of downtime"
            raise ToolError(
                f"revision {past.revision} may be older or newer than that: its time, "
                f"{past.time_text}, {reason}. Nothing was changed",
                hint=_CHOOSE_A_REVISION,
            )
        undone = past.revision
    for history in histories:
        if time_ms < history.oldest_ms:
            text = f"the state at that time is unknown: {history.reach}. Nothing was changed"
            raise BeyondHistory(text, history)
    # Not the oldest revision, which a busy cluster compacts at any moment.
    return undone - 1 if undone else min(history.first_revision for history in histories)


def past_keys(
    client: ToolClient, names: Sequence[str], revision: int, spool: Spool
) -> list[Spooled]:
    """Return those of the sorted keys that existed at a revision. Raises ``BeyondHistory``.

    They are read as one range, and bisected if other keys between them prevent that. Those may be
    many, or not permitted, or have a shorter history.
    """
    if len(names) == 1:
        history = ChangeHistory(client, Scope(names[0], is_prefix=False), time.time)
        return list(map(spool.keep, history.keys_at(revision)))
    with suppress(BeyondHistory, InvalidRequest, PermissionDenied):
        history = ChangeHistory(client, Span(names[0], f"{names[-1]}\0"), time.time)
        limit = 2 * len(names)
        items = list(map(spool.keep, history.keys_at(revision, limit)))
        if len(items) < limit:
            wanted = set(names)
            return [item for item in items if item.key in wanted and item.key_bytes is None]
    middle = len(names) // 2
    lower = past_keys(client, names[:middle], revision, spool)
    return lower + past_keys(client, names[middle:], revision, spool)


def _dated(item: WireChange, sent_ms: int, received_ms: int) -> DatedChange:
    past = item.change()
    change = KeyChange(past.key, past.old, past.new)
    dated = partial(
        DatedChange,
        item.revision,
        change,
        is_unchanged=item.unchanged,
        changeset=past.changeset,
        message=past.message,
        age_ms=item.age_ms,
    )
    if item.time_ms is not None:
        return dated(item.time_ms, item.time_ms, item.author, item.user)
    # The node measured the ages at some moment between the request and the response.
    earliest_ms = None if item.age_max_ms is None else sent_ms - item.age_max_ms
    return dated(earliest_ms, received_ms - item.age_ms)


def _check_order(kept: DatedChange, older: Iterator[DatedChange], time_ms: int) -> None:
    """Raise ``ToolError`` if one of the ``older`` changes is stamped after a time.

    Stamps are never corrected, so they can decrease when leaders' clocks differ.
    """
    if kept.author is None:
        return
    for past in takewhile(lambda past: past.author, older):
        if past.latest_ms > time_ms:
            raise ToolError(
                f"the changes are not in the order of their times: revision {past.revision} has "
                f"the time {past.time_text}, and the later revision {kept.revision} has "
                f"{kept.time_text}. A leader's clock was wrong. Nothing was changed",
                hint=_CHOOSE_A_REVISION,
            )


# --- Summaries of large revisions ------------------------------------------------------------


class RevisionSummary(NamedTuple):
    """One of a revision's changes, for its time and author, and the number of each kind.

    A write of the value that a key had is of the kind "unchanged". If ``first_revision`` is earlier
    than ``revision``, the counts include the revisions from that one on. A changeset whose start
    has been compacted is not complete.
    """

    sample: DatedChange
    counts: Counter[str]
    first_revision: int
    is_complete: bool = True

    @property
    def revision(self) -> int:
        return self.sample.revision


def summarize(
    changes: Iterable[DatedChange], changes_max: int
) -> Iterator[DatedChange | RevisionSummary]:
    """Replace the changes of each revision that has more than ``changes_max`` with a summary."""
    for _, revision in groupby(changes, key=lambda past: past.revision):
        first = list(islice(revision, changes_max + 1))
        if len(first) <= changes_max:
            yield from first
        else:
            kinds = (_kind_of(past) for past in chain(first, revision))
            yield RevisionSummary(first[0], Counter(kinds), first[0].revision)


def merge_bursts(
    rows: Iterable[DatedChange | RevisionSummary], summaries_max: int
) -> Iterator[DatedChange | RevisionSummary]:
    """Merge more than ``summaries_max`` adjacent summaries of one time, author and changeset.

    A large import writes hundreds of revisions a second. ``rows`` must be newest first.
    """
    for origin, adjacent in groupby(rows, key=_origin_of):
        if origin is None:
            yield from adjacent
            continue
        burst = [row for row in adjacent if isinstance(row, RevisionSummary)]
        if len(burst) <= summaries_max:
            yield from burst
        else:
            counts = sum((summary.counts for summary in burst), Counter[str]())
            yield RevisionSummary(burst[0].sample, counts, burst[-1].revision)


def _origin_of(row: DatedChange | RevisionSummary) -> tuple[object, ...] | None:
    if isinstance(row, RevisionSummary):
        past = row.sample
        continued = 0 if past.changeset == past.revision else past.changeset
        return past.time_text, past.author, past.user, continued, past.message
    return None


def _joined(parts: Iterable[RevisionSummary]) -> Iterator[RevisionSummary]:
    """Add up the summaries of each changeset, and yield them with the highest number first.

    ``parts`` are newest first, so a changeset is ready when they have passed its start.
    """
    found: dict[int, RevisionSummary] = {}
    unfinished: list[int] = []  # a heap of negated numbers
    for part in parts:
        while unfinished and -unfinished[0] > part.revision:
            yield found.pop(-heappop(unfinished))
        number = part.sample.changeset
        if newer := found.get(number):
            is_complete = part.is_complete and newer.is_complete
            counts = part.counts + newer.counts
            found[number] = part._replace(counts=counts, is_complete=is_complete)
        else:
            found[number] = part
            heappush(unfinished, -number)
    yield from (found[number] for number in sorted(found, reverse=True))


def _kind_of(past: DatedChange) -> str:
    return "unchanged" if past.is_unchanged else past.change.kind


_KINDS: dict[Author, str] = {
    "admin": "(admin socket)",
    "anonymous": "(anonymous)",
    "expiry": "(expired)",
}


def author_name(author: Author | None, user: str | None) -> str:
    """Name an author as the history does, or return "" if it is unknown."""
    return user or ("" if author is None else _KINDS.get(author, ""))


def author_kind(name: str) -> Author | None:
    """Return the kind that :func:`author_name` shows as ``name``, or None for a user's name."""
    return next((kind for kind, shown in _KINDS.items() if shown == name), None)


class OtherAuthors:
    """Names the authors of changes, but returns "" for the caller and for an unknown author."""

    def __init__(self, client: ToolClient) -> None:
        self._client = client
        self._last = 0, ""  # Neighbouring keys often have one revision, and so one author.

    def of_value(self, item: KeyValue) -> str:
        """Return the author of a stored value."""
        if item.mod_revision != self._last[0]:
            changes = self._client.history(item.key, limit=1, keys_only=True)
            names = (self._other(change.author, change.user) for change in changes)
            self._last = item.mod_revision, next(names, "")
        return self._last[1]

    def since(
        self, scope: Selection, changes: Sequence[KeyChange], revision: int
    ) -> list[KeyChange]:
        """Add to each change the last other author who has written its key after a revision."""
        if scope.names and changes:
            scope = named(change.key for change in changes)
        authors = {change.key: "" for change in changes}
        for history in histories_of(self._client, scope) if changes else ():
            for past in takewhile(
                lambda past: past.revision > revision, history.read(values=False)
            ):
                if authors.get(past.change.key) == "" and not past.is_unchanged:
                    authors[past.change.key] = self._other(past.author, past.user)
        return [change._replace(author=authors[change.key]) for change in changes]

    def of_change(self, past: DatedChange | None) -> str:
        return "" if past is None else self._other(past.author, past.user)

    def _other(self, author: Author | None, user: str | None) -> str:
        is_own = (user or "") == self._user
        return "" if is_own or author == "expiry" else author_name(author, user)

    @cached_property
    def _user(self) -> str:
        """The caller's name. If it is unknown, all users count as other authors."""
        me = caller_of(self._client)
        return "" if me is None else me.user
