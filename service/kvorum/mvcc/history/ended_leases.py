"""How leases have ended, so that a revert knows whether their keys would still exist (level 12).

A key's own TTL is an implicit lease, which ends when the key is overwritten or deleted. Its
deadline is recorded here. A revert can then bring the key back on a lease with the same ID and the
same deadline, so that the key is exactly as it was, and older changesets recognize it.

Such a row is needed while a history or a pin has the change that ended the lease. The rows form a
queue. Each new row makes room by examining the two oldest, and moves those that are still needed to
the back. At most about half of the rows are therefore obsolete, and no step examines many.

Of granted leases, the last ones that have expired are recorded. Any other that is gone counts as
revoked.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from typing import Final
from zlib import crc32

from msgspec import msgpack

from kvorum.mvcc.hashing import PRIME
from kvorum.mvcc.types import Event, Lease, Row, is_implicit

EXPIRED_MAX: Final = 10_000
"""The number of expired granted leases that are recorded."""
SWEPT_ROWS: Final = 32
"""The rows that are examined now and then, so that they also leave while no new ones come."""
_STEP_EVENTS: Final = 500


class EndedLease(Row, frozen=True):
    """An implicit lease that lost its last ``key`` at ``revision``, or an expired granted one."""

    id: str
    revision: int
    key: bytes
    ttl_ms: int
    deadline_ms: int


type IsNeeded = Callable[[bytes, int], bool]
"""Returns whether a revert can still reach the change of a key at a revision."""


def digest_of(row: EndedLease) -> int:
    return crc32(msgpack.encode(row))


class _Queue:
    """Rows in the order of their arrival, one for each lease.

    An ``OrderedDict`` would be simpler, but copying it for a snapshot would stall the node.
    """

    __slots__ = ("_order", "by_id")

    def __init__(self) -> None:
        self.by_id: dict[str, EndedLease] = {}
        self._order: deque[EndedLease] = deque()  # Replaced rows stay until they are the first.

    def append(self, row: EndedLease) -> EndedLease | None:
        """Add a row at the back, and return the one that it replaces."""
        replaced = self.by_id.get(row.id)
        self.by_id[row.id] = row
        self._order.append(row)
        if len(self._order) > 2 * len(self.by_id):
            self._order = deque(self.view())
        return replaced

    def take_first(self) -> EndedLease:
        while True:
            row = self._order.popleft()
            if self.by_id.get(row.id) is row:
                return self.by_id.pop(row.id)

    def view(self) -> Iterator[EndedLease]:
        """Iterate over the present rows. Later changes do not affect the iterator."""
        rows = list(self._order)
        if len(rows) == len(self.by_id):
            return iter(rows)
        by_id = self.by_id.copy()
        return (row for row in rows if by_id.get(row.id) is row)


class EndedLeases:
    """The recorded leases. ``cut_short`` has the TTLs that the current entry has ended early."""

    __slots__ = ("_expired", "_sum", "_ttls", "cut_short", "is_recording")

    def __init__(self) -> None:
        self._ttls = _Queue()
        self._expired = _Queue()
        self._sum = 0
        self.cut_short: dict[str, Lease] = {}
        self.is_recording = False  # It follows from the format level.

    def __len__(self) -> int:
        return len(self._ttls.by_id) + len(self._expired.by_id)

    @property
    def digest(self) -> int:
        return self._sum % PRIME

    def rows(self) -> Iterator[EndedLease]:
        """Iterate over the present rows, in the order in which :meth:`add` rebuilds the queues."""
        return chain(self._expired.view(), self._ttls.view())

    def find(self, lease_id: str) -> EndedLease | None:
        return self._queue_of(lease_id).by_id.get(lease_id)

    def note_removed(self, lease: Lease, now_ms: int) -> None:
        """Note a lease that has lost its last key. :meth:`record` must follow in the same entry."""
        if self.is_recording and lease.deadline_ms > now_ms and is_implicit(lease.id):
            self.cut_short[lease.id] = lease

    def note_expired(self, lease: Lease, revision: int) -> None:
        if self.is_recording and not is_implicit(lease.id):
            self.add(EndedLease(lease.id, revision, b"", lease.ttl_ms, lease.deadline_ms))
            if len(self._expired.by_id) > EXPIRED_MAX:
                self._sum -= digest_of(self._expired.take_first())

    def record(self, events: Iterable[tuple[Event, int]], is_needed: IsNeeded) -> Iterator[None]:
        """Add a row for each of an entry's events that has ended a TTL, in short steps."""
        for count, (event, _) in enumerate(events, 1):
            lease = None if event.previous is None else self.cut_short.get(event.previous.lease)
            if lease is not None:
                self.sweep(2, is_needed)
                self.add(
                    EndedLease(lease.id, event.revision, event.key, lease.ttl_ms, lease.deadline_ms)
                )
            if count % _STEP_EVENTS == 0:
                yield
        self.cut_short = {}

    def add(self, row: EndedLease) -> None:
        """Add a row at the back of its queue, in place of an earlier end of the same lease."""
        replaced = self._queue_of(row.id).append(row)
        self._sum += digest_of(row) - (0 if replaced is None else digest_of(replaced))

    def sweep(self, count: int, is_needed: IsNeeded) -> None:
        """Examine the oldest TTLs. Drop those that are obsolete, and move the others back."""
        for _ in range(min(count, len(self._ttls.by_id))):
            row = self._ttls.take_first()
            if is_needed(row.key, row.revision):
                self._ttls.append(row)
            else:
                self._sum -= digest_of(row)

    def _queue_of(self, lease_id: str) -> _Queue:
        return self._ttls if is_implicit(lease_id) else self._expired
