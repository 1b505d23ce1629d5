"""Reads of the history, and the ages of its revisions.

From format level 10 on, a revision has the Unix time of its leader, which gives its age.

An older revision has only its log time, which gives a minimum age: log time stops while the cluster
is down, and an election discards the idle time since the last entry. Each node therefore also
notes, by its own clock, when it first had a revision and when it last knew that the revision did
not exist yet. The true age lies between the two. The notes are not stored, so a revision from
before the node's start has no maximum age.
"""

from array import array
from bisect import bisect_left
from collections.abc import Callable, Iterable
from math import inf

from msgspec.structs import replace

from kvorum.errors import InvalidRequest
from kvorum.mvcc.history.history_sources import ChangesPage, HistorySource, PageLimits, PastEvent
from kvorum.mvcc.history.prefix_history import PrefixHistory
from kvorum.mvcc.keys.store import check_readable
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Attribution, Change, KeyRange, Label, StartReason, single_key
from kvorum.node.kv.history_search import ChangesetList, Search
from kvorum.node.options import RANGE_BYTES_MAX
from kvorum.node.ports import Clock
from kvorum.node.types import (
    UNFILTERED,
    Age,
    ChangesetsQuery,
    ChangesetsRead,
    ChangesQuery,
    ChangesRead,
    HistoryFilter,
    HistoryPosition,
    HistoryQuery,
    KeyHistory,
    KeyRead,
    PastKeysQuery,
    Reach,
    Staleness,
)
from kvorum.schemas.own_keys import OWN_PREFIXES, is_own
from kvorum.schemas.retention import SHORT_HISTORY_S, RetentionItem


class RevisionAges:
    """Bounds the ages of revisions. It keeps at most one note for each revision in the history.

    ``behind_s`` returns how long ago this node was last known to be up to date, or None.
    """

    def __init__(
        self, machine: StateMachine, clock: Clock, behind_s: Callable[[], float | None]
    ) -> None:
        self._machine = machine
        self._clock = clock
        self._behind_s = behind_s
        self._up_to_date_s = -inf
        # A note covers the revisions after the previous note's, up to its own.
        self._revisions = array("Q", [machine.revision])
        self._earliest_s = array("d", [-inf])
        self._latest_s = array("d", [clock.monotonic_s()])

    def tick(self) -> None:
        """Note the revisions that were applied since the last call, and drop compacted ones."""
        now_s, behind_s = self._clock.monotonic_s(), self._behind_s()
        if self._machine.revision > self._revisions[-1]:
            self._revisions.append(self._machine.revision)
            self._earliest_s.append(self._up_to_date_s)
            self._latest_s.append(now_s)
            compacted = bisect_left(self._revisions, self._machine.compacted_revision)
            for column in (self._revisions, self._earliest_s, self._latest_s):
                del column[:compacted]
        if behind_s is not None:
            self._up_to_date_s = now_s - behind_s

    def age_of(self, revision: int, log_now_ms: int) -> Age:
        """Return the age of a revision that was applied before the last :meth:`tick`."""
        store, now_s = self._machine.store, self._clock.monotonic_s()
        note = bisect_left(self._revisions, revision)
        min_ms = int((now_s - self._latest_s[note]) * 1000)
        # The oldest revision has lost its log time, but is at least as old as the next one.
        timed = max(revision, store.compacted_revision + 1)
        if timed <= store.revision:
            time_ms = store.time_of(timed)
            min_ms += max(0, store.time_of(self._revisions[note]) - time_ms)
            min_ms = max(min_ms, log_now_ms - time_ms)
        max_s = now_s - self._earliest_s[note]
        return Age(min_ms, None if max_s == inf else max(min_ms, int(max_s * 1000)))


class HistoryReader:
    """Executes authorized reads of the history, each from the source that reaches furthest back.

    ``log_now_ms`` returns the present log time, and ``unix_ms`` this node's wall clock.
    """

    def __init__(
        self,
        machine: StateMachine,
        ages: RevisionAges,
        log_now_ms: Callable[[], int],
        unix_ms: Callable[[], int],
        clock: Clock,
    ) -> None:
        self._machine = machine
        self.ages = ages
        self._log_now_ms = log_now_ms
        self._unix_ms = unix_ms
        self._clock = clock

    def of_key(self, query: HistoryQuery, staleness: Staleness | None) -> KeyHistory:
        source = self._machine.history_of(single_key(query.key))
        if query.is_retained:
            changes = source.changes_of_key(query.before, query.limit)
        else:
            changes = list(self._machine.store.changes(query.key, query.before, query.limit))
        ages_ms = [self._age_of_change_ms(change) for change in changes]
        reach = self._reach(source)
        labels = _labels_of(source, (change.revision for change in changes))
        return KeyHistory(
            query.request_id, changes, ages_ms, source.revision, reach, staleness, labels
        )

    def of_range(self, query: ChangesQuery, staleness: Staleness | None) -> ChangesRead:
        source = self._machine.history_of(query.keys)
        limits = PageLimits(query.limit, RANGE_BYTES_MAX, query.value_bytes_max)
        search = None if query.wanted == UNFILTERED else self._search(query.wanted, source)
        page = source.changes(query.revision, query.ordinal, limits, search)
        return self._read_of(page, source, self._reach(source), staleness)

    def of_changeset(
        self, query: ChangesQuery, may_read: Callable[[KeyRange], bool], staleness: Staleness | None
    ) -> ChangesRead:
        """Read a page of a changeset. Raises ``InvalidRequest`` if no changeset has its number."""
        number = query.changeset
        source = self._machine.history_of_changeset(number)
        check_changeset(number, source)
        may_read_all, hidden = may_read(query.keys), set[bytes]()

        def is_selected(key: bytes) -> bool:
            if not (may_read_all or may_read(single_key(key))):
                hidden.add(key)
                return False
            return key in query.keys

        limits = PageLimits(query.limit, RANGE_BYTES_MAX, query.value_bytes_max)
        search = None if query.wanted == UNFILTERED else self._search(query.wanted, source)
        position = query.revision, query.ordinal
        page = source.changes_in(number, position, limits, is_selected, search)
        reach = Reach(source.oldest_revision, source.oldest_unix_ms, None, ())
        read = self._read_of(page, source, reach, staleness)
        return replace(read, is_complete=source.has_all_of(number), hidden=len(hidden))

    def changesets(
        self,
        query: ChangesetsQuery,
        may_read: Callable[[KeyRange], bool],
        staleness: Staleness | None,
    ) -> ChangesetsRead:
        """Read a page of changesets. kvorum's own keys count only if the range starts in them."""
        keys, number = query.keys, query.changeset
        source = self._machine.history_of(keys)
        may_read_all = may_read(keys)
        reach = self._reach(source)
        if number:
            own_source = self._machine.history_of_changeset(number)
            check_changeset(number, own_source)
            source = own_source if own_source.has_all_of(number) else source
            reach = Reach(source.oldest_revision, source.oldest_unix_ms, None, ())
        check_readable(query.revision, 0, source.revision)
        has_own = keys.start.decode(errors="replace").startswith(OWN_PREFIXES)

        def is_selected(key: bytes) -> bool:
            if key not in keys or not (may_read_all or may_read(single_key(key))):
                return False
            return has_own or not is_own(key.decode(errors="replace"))

        listing = ChangesetList(source, is_selected, self._search(query.wanted, source), number)
        limits = PageLimits(query.limit, RANGE_BYTES_MAX, query.value_bytes_max)
        found, rest = listing.page(query.start, limits)
        oldest = ChangesPage([past for past, _ in found], None)
        totals = [totals for _, totals in found]
        return ChangesetsRead(self._read_of(oldest, source, reach, staleness), totals, rest)

    def _search(self, wanted: HistoryFilter, source: HistorySource) -> Search:
        self.ages.tick()
        return Search(wanted, source, self._time_bounds, self._clock.monotonic_s)

    def _time_bounds(self, past: PastEvent) -> tuple[float, float]:
        age = self._age(past.event.revision, past.time_ms, past.attribution)
        now_ms = self._unix_ms()
        return -inf if age.max_ms is None else now_ms - age.max_ms, now_ms - age.min_ms

    def _read_of(
        self, page: ChangesPage, source: HistorySource, reach: Reach, staleness: Staleness | None
    ) -> ChangesRead:
        self.ages.tick()
        changes = [
            (
                past.event,
                self._age(past.event.revision, past.time_ms, past.attribution),
                past.attribution,
            )
            for past in page.events
        ]
        rest = None if page.rest is None else HistoryPosition(*page.rest)
        oldest_age_ms = self._oldest_age_ms(source, [age for _, age, _ in changes])
        labels = _labels_of(source, {past.event.revision for past in page.events})
        return ChangesRead(changes, rest, source.revision, reach, oldest_age_ms, staleness, labels)

    def keys_at(self, query: PastKeysQuery, staleness: Staleness | None) -> KeyRead:
        limits = PageLimits(query.limit, RANGE_BYTES_MAX, query.value_bytes_max)
        page = self._machine.history_of(query.keys).keys_at(query.revision, limits, query.first)
        return KeyRead(query.request_id, page, staleness)

    def _reach(self, source: HistorySource) -> Reach:
        retention = self._machine.retention
        history = retention.containing(source.keys)
        item = None if history is None else describe_retained(history, self._unix_ms())
        others = retention.overlapping(source.keys) if history is None else []
        prefixes = [prefix_text(other.declaration.prefix) for other in others]
        return Reach(source.oldest_revision, source.oldest_unix_ms, item, prefixes)

    def _age_of_change_ms(self, change: Change) -> int | None:
        if change.attribution is not None:
            return self._since_ms(change.attribution.unix_ms)
        return None if change.time_ms is None else max(0, self._log_now_ms() - change.time_ms)

    def _age(self, revision: int, time_ms: int, attribution: Attribution | None) -> Age:
        if attribution is not None:
            age_ms = self._since_ms(attribution.unix_ms)
            return Age(age_ms, age_ms)
        if revision > self._machine.compacted_revision:
            return self.ages.age_of(revision, self._log_now_ms())
        return Age(max(0, self._log_now_ms() - time_ms), None)

    def _oldest_age_ms(self, source: HistorySource, ages: Iterable[Age]) -> int:
        """Return a lower bound of the age of a history, whose changes have these ``ages``."""
        if source.oldest_unix_ms:
            return self._since_ms(source.oldest_unix_ms)
        # A history that is read reaches further back than the store's own history.
        shared = self.ages.age_of(self._machine.compacted_revision, self._log_now_ms())
        return max(age.min_ms for age in (shared, *ages))

    def _since_ms(self, unix_ms: int) -> int:
        return max(0, self._unix_ms() - unix_ms)


def check_changeset(number: int, source: HistorySource) -> None:
    """Raise ``InvalidRequest`` if a number is in the future, or continues another changeset."""
    check_readable(number, 0, source.revision)
    if number > source.oldest_revision and (other := source.labels.find(number).changeset):
        raise InvalidRequest(f"revision {number} is a part of changeset {other}; use {other}")


def _labels_of(source: HistorySource, revisions: Iterable[int]) -> dict[int, Label]:
    known = (revision for revision in revisions if revision > source.oldest_revision)
    return {revision: source.labels.find(revision) for revision in known}


def describe_retention(machine: StateMachine, now_unix_ms: int) -> list[RetentionItem]:
    return [describe_retained(history, now_unix_ms) for history in machine.retention.histories]


def describe_retained(history: PrefixHistory, now_unix_ms: int) -> RetentionItem:
    declaration, start = history.declaration, history.start
    wanted_s = min(declaration.age_s_max or SHORT_HISTORY_S, SHORT_HISTORY_S)
    is_recent = now_unix_ms - start.unix_ms < wanted_s * 1000
    return RetentionItem(
        prefix=prefix_text(declaration.prefix),
        bytes_max=declaration.bytes_max,
        age_seconds_max=declaration.age_s_max or None,
        size_bytes=history.size_bytes,
        changes=len(history),
        oldest_revision=start.revision,
        oldest_time_ms=start.unix_ms or None,
        start_reason=start.reason.name.lower(),
        is_short=start.reason is StartReason.BUDGET and is_recent,
    )


def prefix_text(prefix: bytes) -> str:
    return prefix.decode("utf-8", "backslashreplace")
