"""All leases, on the log's own time.

A lease ends at its deadline in the log, never by a clock. At the deadline it is dead for everybody;
its keys go when the state machine reaps it (:mod:`kvorum.mvcc.apply`), which takes its
time if many end at once. What keys it has follows from their records, so snapshots hold only the
leases themselves.
"""

from bisect import bisect_left, insort
from collections import deque
from collections.abc import Iterator
from itertools import islice
from typing import Final
from zlib import crc32

from kvorum.mvcc.hashing import PRIME
from kvorum.mvcc.keys import FrozenMap, OrderedKeys
from kvorum.mvcc.types import KeyRange, is_own

# --- lease:
# One lease: keys that stay for as long as somebody keeps saying so.

_FEW_KEYS: Final = 512
"""Up to so many a plain list is smaller and no slower."""


class Lease:
    """To be read only; it goes on changing.

    Dead as soon as the log's time is at ``deadline_ms``, that of the batch that granted or
    renewed it plus ``ttl_ms``.
    """

    __slots__ = ("_keys", "deadline_ms", "id", "ttl_ms")

    def __init__(self, lease_id: str, ttl_ms: int, deadline_ms: int) -> None:
        self.id = lease_id
        self.ttl_ms = ttl_ms
        self.deadline_ms = deadline_ms
        self._keys: list[bytes] | OrderedKeys[bytes] = []

    @property
    def key_count(self) -> int:
        return len(self._keys)

    def keys(self, limit: int) -> tuple[bytes, ...]:
        """The first ones in order, at most ``limit``."""
        return tuple(islice(self._keys, limit))

    def __iter__(self) -> Iterator[bytes]:
        """All keys in order, without a copy: none may come or go meanwhile."""
        return iter(self._keys)

    @property
    def span(self) -> KeyRange:
        """From the first key to the last; there has to be one."""
        keys = self._keys
        if isinstance(keys, OrderedKeys):
            return KeyRange(keys.first(), keys.last() + b"\0")
        return KeyRange(keys[0], keys[-1] + b"\0")

    def attach(self, key: bytes) -> None:
        """A key that it does not have yet."""
        keys = self._keys
        if isinstance(keys, OrderedKeys):
            keys.add(key)
        elif len(keys) < _FEW_KEYS:
            insort(keys, key)
        else:
            self._keys = OrderedKeys((*keys, key))

    def detach(self, key: bytes) -> None:
        """A key that it has."""
        keys = self._keys
        if isinstance(keys, OrderedKeys):
            keys.remove(key)
        else:
            place = bisect_left(keys, key)
            assert keys[place] == key, "a key is taken out of a lease that does not have it"
            del keys[place]


# --- lease_table:
# Leases by id and by deadline, at O(log n) for each that comes, moves or goes.

_TTL: Final = 0x1F83D9AB  # a multiplier as in mvcc.digest
_SHARDS: Final = 64
"""A dict that grows to a million entries at once would hold up everybody."""
NEWEST_MAX: Final = 1000
"""Leases that can be told by when they came."""

LeaseRow = tuple[str, int, int]
"""Id, ttl_ms and deadline_ms: all that a snapshot holds of a lease."""


class LeasesView(FrozenMap[str, LeaseRow]):
    """The leases of one moment, read once while they go on changing."""

    __slots__ = ()

    def rows(self) -> Iterator[LeaseRow]:
        """By id."""
        while items := self.read():
            for _, row in items:
                yield row


class LeaseTable:
    """It knows neither the time nor what a lease is for."""

    __slots__ = ("_by_id", "_deadlines", "_ids", "_sum", "_view", "newest")

    def __init__(self) -> None:
        self._by_id: tuple[dict[str, Lease], ...] = tuple({} for _ in range(_SHARDS))
        self._ids: OrderedKeys[str] = OrderedKeys()
        self._deadlines: OrderedKeys[tuple[int, str]] = OrderedKeys()
        self._view: LeasesView | None = None
        self._sum = 0
        self.newest: deque[Lease] = deque(maxlen=NEWEST_MAX)  # as they came; some may be gone

    def __len__(self) -> int:
        return len(self._ids)

    def __iter__(self) -> Iterator[Lease]:
        """By id; nothing may change meanwhile."""
        return map(self._at, self._ids)

    @property
    def digest(self) -> int:
        """Of all leases, as in :mod:`kvorum.mvcc.hashing`; their keys are in the records."""
        return self._sum % PRIME

    @property
    def first_deadline_ms(self) -> int | None:
        """The earliest; None: there is no lease."""
        return self._deadlines.first()[0] if self._deadlines else None

    def first(self) -> Lease:
        """The one with the earliest deadline, the smallest id of several. There is one."""
        return self._at(self._deadlines.first()[1])

    def find(self, lease_id: str) -> Lease | None:
        return self._shard(lease_id).get(lease_id)

    def after(self, lease_id: str) -> Iterator[Lease]:
        """Those with greater ids, by id; nothing may change meanwhile."""
        return map(self._at, self._ids.after(lease_id))

    def count_until(self, deadline_ms: int) -> int:
        """How many have this deadline or an earlier one."""
        return self._deadlines.rank((deadline_ms + 1, ""))

    def add(self, lease: Lease) -> None:
        """One whose id is not taken."""
        if self._view is not None:
            self._view.keep(lease.id, None)
        self._shard(lease.id)[lease.id] = lease
        self._ids.add(lease.id)
        self._deadlines.add((lease.deadline_ms, lease.id))
        self._sum += _digest(lease)
        self.newest.append(lease)

    def move(self, lease: Lease, deadline_ms: int) -> None:
        """To another deadline."""
        if deadline_ms == lease.deadline_ms:
            return
        if self._view is not None:
            self._view.keep(lease.id, _row(lease))
        self._deadlines.remove((lease.deadline_ms, lease.id))
        self._sum -= _digest(lease)
        lease.deadline_ms = deadline_ms
        self._deadlines.add((deadline_ms, lease.id))
        self._sum += _digest(lease)

    def remove(self, lease: Lease) -> None:
        """One that has no keys any more."""
        assert not lease.key_count, "a lease goes after its keys"
        if self._view is not None:
            self._view.lose(lease.id, _row(lease))
        del self._shard(lease.id)[lease.id]
        self._ids.remove(lease.id)
        self._deadlines.remove((lease.deadline_ms, lease.id))
        self._sum -= _digest(lease)

    def freeze(self) -> LeasesView:
        """The leases as they are now, whatever comes from here on; one at a time; O(1)."""
        assert self._view is None, "one view of the leases at a time"
        self._view = LeasesView(self._ids, self._row_of)
        return self._view

    def thaw(self, view: LeasesView) -> None:
        """Nobody needs the view any more; idempotent."""
        if self._view is view:
            self._view = None

    def drain(self) -> Iterator[None]:
        """Give the leases back to memory, in steps: all at once takes long."""
        assert self._view is None, "somebody still reads these leases"
        for shard in self._by_id:
            shard.clear()
            yield
        yield from self._ids.drain()
        yield from self._deadlines.drain()

    def _shard(self, lease_id: str) -> dict[str, Lease]:
        return self._by_id[crc32(lease_id.encode()) % _SHARDS]

    def _at(self, lease_id: str) -> Lease:
        return self._shard(lease_id)[lease_id]

    def _row_of(self, lease_id: str) -> LeaseRow | None:
        lease = self.find(lease_id)
        return None if lease is None else _row(lease)


def _row(lease: Lease) -> LeaseRow:
    return (lease.id, lease.ttl_ms, lease.deadline_ms)


def _digest(lease: Lease) -> int:
    return (crc32(lease.id.encode()) + 1) * (lease.ttl_ms * _TTL + lease.deadline_ms)


# --- all_leases

__all__ = ["Lease", "Leases"]

GRANTED_MAX: Final = 1_000_000
"""Leases that clients may have granted at a time; those of keys are bounded by the quota."""
TTL_MS_MAX: Final = 1 << 53
"""A longer time to live counts as this one, a shorter one than a millisecond as that."""


class Leases(LeaseTable):
    """Dead ones that wait to be reaped included; ``now_ms`` is the log's time."""

    __slots__ = ("_granted",)

    def __init__(self) -> None:
        super().__init__()
        self._granted = 0

    @property
    def is_at_limit(self) -> bool:
        """No more may be granted; keys still get those of their own."""
        return self._granted >= GRANTED_MAX

    def get(self, lease_id: str, now_ms: int) -> Lease | None:
        """None if there is no such lease that is alive."""
        lease = self.find(lease_id)
        return lease if lease is not None and now_ms < lease.deadline_ms else None

    def alive(self, now_ms: int) -> int:
        """How many are alive."""
        return len(self) - self.count_until(now_ms)

    def page(self, after: str, limit: int, now_ms: int) -> tuple[Lease, ...]:
        """Those alive with ids greater than ``after``, by id, at most ``limit``."""
        alive = (lease for lease in self.after(after) if now_ms < lease.deadline_ms)
        return tuple(islice(alive, limit))

    def grant(self, lease_id: str, ttl_ms: int, now_ms: int) -> Lease:
        """A new lease; the id must not be taken."""
        ttl_ms = min(max(ttl_ms, 1), TTL_MS_MAX)
        lease = Lease(lease_id, ttl_ms, now_ms + ttl_ms)
        self.add(lease)
        return lease

    def load(self, row: LeaseRow) -> None:
        """A lease from a snapshot, without its keys. Raises ``ValueError`` if it is there."""
        if self.find(row[0]) is not None:
            raise ValueError(f"lease {row[0]!r} is there twice")
        self.add(Lease(*row))

    def renew(self, lease: Lease, now_ms: int) -> None:
        """Its time begins anew."""
        self.move(lease, now_ms + lease.ttl_ms)

    def kill(self, lease: Lease, now_ms: int) -> None:
        """It is dead from now on, and to be reaped."""
        self.move(lease, now_ms)

    def add(self, lease: Lease) -> None:
        super().add(lease)
        self._granted += not is_own(lease.id)

    def remove(self, lease: Lease) -> None:
        """One that has no keys any more."""
        super().remove(lease)
        self._granted -= not is_own(lease.id)

    def attach(self, lease_id: str, key: bytes) -> None:
        """The record of ``key`` names this lease now. Raises ``ValueError`` if there is none."""
        lease = self.find(lease_id)
        if lease is None:
            raise ValueError(f"a key is in lease {lease_id!r}, which does not exist")
        lease.attach(key)

    def detach(self, lease_id: str, key: bytes) -> Lease:
        """The record of ``key`` named this lease, which is returned, until now."""
        lease = self._at(lease_id)
        lease.detach(key)
        return lease
