"""The history of a range, and the ages of its revisions.

A revision stores its log time, which gives only a minimum age: log time stops while the cluster is
down, and an election discards the idle time since the last entry. Each node therefore also notes,
by its own clock, when it first had a revision and when it last knew that the revision did not exist
yet. The true age lies between the two. The notes are not stored, so a revision from before the
node's start has no maximum age.
"""

from array import array
from bisect import bisect_left
from collections.abc import Callable
from math import inf
from typing import Final

from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.store import StoreReads
from kvorum.mvcc.types import Event
from kvorum.node.ports import Clock
from kvorum.node.types import Age, ChangesQuery, HistoryPosition

SCANNED_EVENTS_MAX: Final = 5000
"""The events that one page examines, which blocks for a few milliseconds."""


def scan_history(
    store: StoreReads, query: ChangesQuery, bytes_max: int
) -> tuple[list[Event], HistoryPosition | None]:
    """Return a page of a range's events, and the start of the next page if there is one."""
    revision, place = query.revision or store.revision, query.place
    events: list[Event] = []
    size_bytes = 0
    for scanned, event in enumerate(store.events_back_from(revision, place)):
        if event.revision != revision:
            revision, place = event.revision, 0
        if scanned == SCANNED_EVENTS_MAX:
            return events, HistoryPosition(revision, place)
        if event.key in query.keys:
            if len(events) == query.limit or size_bytes >= bytes_max:
                return events, HistoryPosition(revision, place)
            events.append(event)
            for record in filter(None, (event.previous, event.record)):
                size_bytes += len(event.key) + len(record.value)
        place += 1
    return events, None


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
