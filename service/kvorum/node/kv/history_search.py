"""Searches of the history: the filter of its changes, and the list of its changesets.

A request examines a bounded number of changes in a bounded time, and returns the position at which
the next one continues. The node keeps no state between requests, so any node can continue.

The list scans the history from its newest revision, and shows a changeset at the oldest of its
revisions that has a matching change. Later writes therefore never move a changeset. At each
revision with a match, the scan pauses for two *walks* over the revisions of that changeset:

1. The first looks for an older match. If there is one, the changeset is left for later.
2. The second counts all of its selected changes, whether they match the filter or not.

A changeset can be larger than one request may examine, so a position includes the state of its
walk. Clients can forge positions, so the match at which a walk has started is checked again.
"""

from collections.abc import Callable, Generator, Iterator
from itertools import takewhile
from typing import Final

from kvorum.mvcc.history import history_sources
from kvorum.mvcc.history.history_sources import HistorySource, PageLimits, PastEvent
from kvorum.mvcc.types import AuthorKind, Event
from kvorum.node.types import ChangesetsPosition, HistoryFilter, Totals, Walk

SEARCH_S: Final = 0.01
"""How long one request searches. The cost of a change depends on its source and on the filter."""

type TimeBounds = Callable[[PastEvent], tuple[float, float]]
"""Returns the earliest and the latest Unix time in milliseconds of a change without a stamp."""
type Counted = tuple[PastEvent, Totals]
"""The oldest matching change of a changeset, and the totals of that changeset."""
type _Examined = tuple[tuple[int, int], PastEvent | None]


def _folded(text: str) -> str:
    return " ".join(text.casefold().split())


class Search:
    """One request's filter and deadline. All changes of a revision match, or none."""

    def __init__(
        self,
        wanted: HistoryFilter,
        source: HistorySource,
        time_bounds: TimeBounds,
        monotonic_s: Callable[[], float],
    ) -> None:
        self._wanted = wanted
        self._text = _folded(wanted.message)
        self._labels = source.labels
        self._time_bounds = time_bounds
        self._monotonic_s = monotonic_s
        self._deadline_s = monotonic_s() + SEARCH_S
        self._revision = 0
        self._is_match = False

    def is_due(self) -> bool:
        return self._monotonic_s() >= self._deadline_s

    def matches(self, past: PastEvent) -> bool:
        if past.event.revision != self._revision:
            self._revision = past.event.revision
            self._is_match = self._has_author(past) and self._has_time(past) and self._has_text()
        return self._is_match

    def _has_author(self, past: PastEvent) -> bool:
        kind, user = self._wanted.author, self._wanted.user
        if past.attribution is None:
            return kind is None and not user
        author = past.attribution.author
        if user and (author.kind is not AuthorKind.USER or author.name != user):
            return False
        return kind is None or author.kind is kind

    def _has_time(self, past: PastEvent) -> bool:
        """Return whether a change may be in the period. Stamps can decrease, so all are checked."""
        since_ms, until_ms = self._wanted.since_ms, self._wanted.until_ms
        if since_ms is None and until_ms is None:
            return True
        stamp = past.attribution
        earliest_ms, latest_ms = (
            self._time_bounds(past) if stamp is None else (stamp.unix_ms, stamp.unix_ms)
        )
        is_earlier = since_ms is not None and latest_ms < since_ms
        is_later = until_ms is not None and earliest_ms > until_ms
        return not (is_earlier or is_later)

    def _has_text(self) -> bool:
        return not self._text or self._text in _folded(self._labels.find(self._revision).message)


class ChangesetList:
    """Lists the changesets of a source that have matching changes of selected keys.

    With ``only``, it lists that changeset or none.
    """

    def __init__(
        self,
        source: HistorySource,
        is_selected: Callable[[bytes], bool],
        search: Search,
        only: int = 0,
    ) -> None:
        self._source = source
        self._is_selected = is_selected
        self._search = search
        self._only = only

    def page(
        self, start: ChangesetsPosition, limits: PageLimits
    ) -> tuple[list[Counted], ChangesetsPosition | None]:
        """Return the changesets from ``start`` on, and the start of the next page, if any."""
        start = start._replace(revision=start.revision or self._source.revision)
        found: list[Counted] = []
        size_bytes = 0
        reached = start
        for examined, step in enumerate(self._steps(start)):
            if isinstance(step, ChangesetsPosition):
                reached = step
                is_spent = examined >= history_sources.EXAMINED_MAX or self._search.is_due()
                if is_spent and reached != start:
                    return found, reached
            elif len(found) == limits.count or size_bytes >= limits.size_bytes:
                return found, reached
            else:
                found.append(step)
                event = step[0].event
                size_bytes += limits.size_of(event.key, event.previous)
                size_bytes += limits.size_of(event.key, event.record)
        return found, None

    def _steps(self, start: ChangesetsPosition) -> Iterator[ChangesetsPosition | Counted]:
        """Yield each changeset, and before each change the position from which it is examined."""
        changes = (
            self._changes_of(self._only, start.revision, start.ordinal)
            if self._only
            else self._source.back_from(start.revision, start.ordinal)
        )
        finished = 0  # the last revision that had a match
        for (revision, ordinal), past in changes:
            if revision == finished:
                yield ChangesetsPosition(revision - 1, 0)
                continue
            is_resumed = (revision, ordinal) == (start.revision, start.ordinal)
            position = start if is_resumed else ChangesetsPosition(revision, ordinal)
            yield position
            if past is not None and self._matches(past):
                if totals := (yield from self._count(position)):
                    yield past, totals
                if revision == 1:  # In a position, revision 0 would mean the newest.
                    return
                finished = revision

    def _count(
        self, match: ChangesetsPosition
    ) -> Generator[ChangesetsPosition, None, Totals | None]:
        """Return the totals of the changeset of a match, or None if it has an older match."""
        number = self._source.labels.find(match.revision).changeset or match.revision
        revision, ordinal, totals = match.walk or Walk(match.revision - 1, 0, None)
        if totals is None:
            for place, past in self._changes_of(number, revision, ordinal):
                yield match._replace(walk=Walk(*place, None))
                if past is not None and self._matches(past):
                    return None
            revision, ordinal, totals = self._source.revision, 0, Totals()
        for place, past in self._changes_of(number, revision, ordinal):
            yield match._replace(walk=Walk(*place, totals))
            if past is not None and self._is_selected(past.event.key):
                totals = _with_change(totals, past.event)
        return totals

    def _matches(self, past: PastEvent) -> bool:
        return self._is_selected(past.event.key) and self._search.matches(past)

    def _changes_of(self, number: int, newest: int, ordinal: int) -> Iterator[_Examined]:
        """Yield the changes of a changeset from a position, and at least one for each revision."""
        source = self._source
        for revision in source.labels.revisions_of(number, source.oldest_revision, newest):
            place = revision, ordinal if revision == newest else 0
            changes = _within(revision, source.back_from(*place))
            yield next(changes, (place, None))
            yield from changes


def _within(revision: int, changes: Iterator[_Examined]) -> Iterator[_Examined]:
    return takewhile(lambda examined: examined[0][0] == revision, changes)


def _with_change(totals: Totals, event: Event) -> Totals:
    added, changed, deleted, unchanged = totals
    if event.previous is None:
        return Totals(added + 1, changed, deleted, unchanged)
    if event.record is None:
        return Totals(added, changed, deleted + 1, unchanged)
    if keeps_value(event):
        return Totals(added, changed, deleted, unchanged + 1)
    return Totals(added, changed + 1, deleted, unchanged)


def keeps_value(event: Event) -> bool:
    """Return whether a write has kept its key's bytes and content type."""
    old, new = event.previous, event.record
    if old is None or new is None:
        return False
    return old.content_type == new.content_type and old.value == new.value
