"""Storage use by folder, for ``kvorum du``.

The store keeps the sizes of top-level folders only, so a request scans its range, in steps of about
a millisecond. Writes continue between the steps: each key is counted once, as it was when the scan
reached it.

Memory does not depend on the number of keys. Keys are sorted, so each folder's sum is complete
before the next begins, and only the largest are kept. The history is in revision order, so it is
summed first, in a table that drops its smaller half when it is full. If that happened, the sums are
only good enough to choose the rows, and a second pass counts the history of those rows exactly.
"""

import asyncio
from collections import Counter
from collections.abc import Container, Generator, Iterator
from heapq import heappush, heappushpop
from typing import Final

from msgspec import Struct

from kvorum.errors import Overloaded
from kvorum.mvcc.history.event_history import event_bytes
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.space.usage import charge_of
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, prefix_range, single_key

STEP_ITEMS: Final = 256
"""The keys or events that one step examines."""
HISTORY_NAMES_MAX: Final = 4096
"""The size of the table of history sums, which must exceed the rows that a caller may ask for."""
SCANS_MAX: Final = 16
"""The scans that may be in progress on a node."""
_NO_LIMIT: Final = 1 << 62


class Usage(Struct):
    """The keys of a folder, their cost toward the quota, and the size of their history.

    ``quota_bytes`` is the folder's own quota, or 0. Its history has all changes after
    ``oldest_revision``, whose Unix time is ``oldest_unix_ms``, or 0 if that is unknown.
    """

    name: bytes
    keys: int = 0
    size_bytes: int = 0
    history_bytes: int = 0
    quota_bytes: int = 0
    oldest_revision: int = 0
    oldest_unix_ms: int = 0


class UsageReport(Struct, frozen=True):
    """A range's total, and its largest folders and keys. ``more`` means that some are left out."""

    total: Usage
    rows: list[Usage]
    more: bool


class _Largest:
    """Keeps the ``limit`` largest rows, by their size with history."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._heap: list[tuple[int, int, Usage]] = []
        self.offered = 0

    def offer(self, row: Usage) -> None:
        self.offered += 1
        push = heappush if self.offered <= self._limit else heappushpop
        push(self._heap, (row.size_bytes + row.history_bytes, -self.offered, row))

    def rows(self) -> dict[bytes, Usage]:
        return {row.name: row for _, _, row in self._heap}


class UsageScan:
    """Measures ``keys``, grouped by the folders and keys directly below ``prefix``."""

    def __init__(self, machine: StateMachine, keys: KeyRange, prefix: bytes, limit: int) -> None:
        self._machine = machine
        self._keys = keys
        self._total = Usage(prefix)
        self._depth = len(prefix)
        self._largest = _Largest(limit)
        self._has_dropped = False

    def steps(self) -> Generator[UsageReport | None]:
        """Yield None after each step, and finally the report."""
        history = yield from self._sum_history()
        yield from self._sum_keys(history)
        for number, (name, size_bytes) in enumerate(history.items(), 1):  # all keys are deleted
            self._largest.offer(Usage(name, history_bytes=size_bytes))
            if not number % STEP_ITEMS:
                yield None
        rows = self._largest.rows()
        if self._has_dropped:
            history = yield from self._sum_history(only=rows)
            for name, row in rows.items():
                row.history_bytes = history[name]
        ordered = sorted(
            rows.values(), key=lambda row: (-row.size_bytes - row.history_bytes, row.name)
        )
        self._add_limits(self._total, self._keys)
        for number, row in enumerate(ordered, 1):
            is_folder = row.name.endswith(b"/")
            self._add_limits(row, prefix_range(row.name) if is_folder else single_key(row.name))
            if not number % STEP_ITEMS:
                yield None
        yield UsageReport(self._total, ordered, self._largest.offered > len(rows))

    def _add_limits(self, row: Usage, keys: KeyRange) -> None:
        history = self._machine.history_of(keys)
        row.oldest_revision, row.oldest_unix_ms = history.oldest_revision, history.oldest_unix_ms
        if keys == prefix_range(row.name):
            row.quota_bytes = self._machine.table(DECLARATIONS).limits_of(row.name).quota_bytes

    def _name_of(self, key: bytes) -> bytes:
        """Return the folder that contains ``key``, or the key if it is directly in the prefix."""
        return key[: key.find(b"/", self._depth) + 1] or key

    def _sum_history(
        self, only: Container[bytes] | None = None
    ) -> Generator[None, None, Counter[bytes]]:
        """Set the total size of the range's history, and return the largest sums by name."""
        sums = Counter[bytes]()
        self._total.history_bytes = 0
        for number, (key, size_bytes) in enumerate(self._changes(), 1):
            if not number % STEP_ITEMS:
                yield None
            if not size_bytes or key not in self._keys:
                continue
            self._total.history_bytes += size_bytes
            name = self._name_of(key)
            if only is None or name in only:
                sums[name] += size_bytes
            if len(sums) > HISTORY_NAMES_MAX:
                sums = Counter(dict(sums.most_common()[: HISTORY_NAMES_MAX // 2]))
                self._has_dropped = True
        return sums

    def _changes(self) -> Iterator[tuple[bytes, int]]:
        """Yield the key and size of each change in the histories that overlap the range.

        A change that several histories have counts in the first, and has size 0 in the others.
        """
        machine = self._machine
        compacted = machine.store.compacted_revision
        retained = [history.view() for history in machine.retention.overlapping(self._keys)]
        folders = [history.view() for history in machine.folder_histories.overlapping(self._keys)]
        for event, _ in machine.store.timed_events(compacted):
            yield event.key, event_bytes(event.key, event.previous)
        for view in retained:
            for row in view.rows:
                yield row.key, 0 if row.revision > compacted else event_bytes(row.key, row.previous)
        for view in folders:
            for row in view.rows:
                history = machine.retention.covering(row.key)
                newest = compacted if history is None else min(compacted, history.start.revision)
                yield row.key, 0 if row.revision > newest else event_bytes(row.key, row.previous)

    def _sum_keys(self, history: Counter[bytes]) -> Generator[None]:
        """Offer a row for each name that has keys, and move its sum there from ``history``."""
        rest, row = self._keys, None
        while True:
            page = self._machine.store.range(rest, limit=STEP_ITEMS, bytes_max=_NO_LIMIT)
            for key, record in page.items:
                name = self._name_of(key)
                if row is None or row.name != name:
                    self._finish_row(row)
                    row = Usage(name, history_bytes=history.pop(name, 0))
                row.keys += 1
                row.size_bytes += charge_of(key, record)
            if not page.more:
                break
            rest = KeyRange(page.items[-1][0] + b"\0", rest.end)
            yield None
        self._finish_row(row)

    def _finish_row(self, row: Usage | None) -> None:
        if row is not None:
            self._total.keys += row.keys
            self._total.size_bytes += row.size_bytes
            self._largest.offer(row)


class UsageScans:
    """Runs a node's scans in rotation, so that all of them take one step per loop iteration."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._running = 0

    async def run(self, scan: UsageScan) -> UsageReport:
        """Run a scan to its end. Raises ``Overloaded`` if too many are in progress."""
        if self._running >= SCANS_MAX:
            raise Overloaded(
                f"{SCANS_MAX} usage scans are in progress on this node; try again shortly"
            )
        self._running += 1
        try:
            steps, report = scan.steps(), None
            while report is None:
                async with self._lock:
                    await asyncio.sleep(0)
                    report = next(steps)
            return report
        finally:
            self._running -= 1
