"""Leases, indexed by ID and by deadline.

A lease expires when log time reaches its deadline, never by a local clock. From then on it is
invisible to all commands and reads. Its keys are deleted by
:func:`kvorum.mvcc.apply.expire_leases`, which can take several batches if many leases expire at
once. Each record names its lease, so snapshots store leases without their keys.
"""

from bisect import bisect_left, insort
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from sys import intern
from typing import Final
from zlib import crc32

from kvorum.mvcc.hashing import PRIME
from kvorum.mvcc.ordered import FrozenMap, OrderedKeys
from kvorum.mvcc.types import Lease, is_implicit

_FEW_KEYS: Final = 64
"""Up to this many keys, a plain tuple is smaller than ``OrderedKeys`` and no slower."""


def attach_key(lease: Lease, key: bytes) -> None:
    """Attach a key that is not attached yet."""
    keys = lease.attached
    if isinstance(keys, OrderedKeys):
        keys.add(key)
    elif len(keys) < _FEW_KEYS:
        longer = list(keys)
        insort(longer, key)
        lease.attached = tuple(longer)
    else:
        lease.attached = OrderedKeys((*keys, key))


def _detach_key(lease: Lease, key: bytes) -> None:
    """Detach a key, which must be attached."""
    keys = lease.attached
    if isinstance(keys, OrderedKeys):
        keys.remove(key)
    else:
        index = bisect_left(keys, key)
        assert keys[index] == key, "the key must be attached"
        lease.attached = keys[:index] + keys[index + 1 :]


def _detach_keys(lease: Lease, keys: Sequence[bytes]) -> None:
    """Detach sorted keys, which must be attached."""
    attached = lease.attached
    if isinstance(attached, OrderedKeys):
        attached.remove_all(keys)
    elif len(keys) == len(attached):
        lease.attached = ()
    else:
        for key in keys:
            _detach_key(lease, key)


_TTL: Final = 0x1F83D9AB  # a multiplier like those in kvorum.mvcc.hashing
_OWNER: Final = 0x5BE0CD19
_SHARDS: Final = 64
"""Leases are sharded because resizing a dict of a million entries would stall the event loop."""
TTL_MS_MAX: Final = 1 << 53
"""TTLs are clamped to between 1 ms and this value."""
NEWEST_MAX: Final = 1000
"""The number of most recently granted leases that can be listed in grant order."""

ENDED_MAX: Final = 10_000
"""Between this many and twice as many ended leases are remembered for continuous backups."""

type LeaseRow = tuple[str, int, int, str]
"""A lease without its keys: ID, ttl_ms, deadline_ms and owner."""
type LeasesView = FrozenMap[str, LeaseRow]
"""A point-in-time view of the leases, which can be read once."""


def lease_rows(view: LeasesView) -> Iterator[LeaseRow]:
    """Yield the leases of a point-in-time view as snapshot rows, in ID order."""
    while items := view.read():
        for _, row in items:
            yield row


class Leases:
    """All leases, including expired ones that await removal. ``now_ms`` is always log time."""

    __slots__ = (
        "_by_id",
        "_deadlines",
        "_ended",
        "_ended_before",
        "_granted_by",
        "_ids",
        "_sum",
        "_view",
        "granted",
        "newest",
    )

    def __init__(self) -> None:
        self._by_id: tuple[dict[str, Lease], ...] = tuple({} for _ in range(_SHARDS))
        self._ids: OrderedKeys[str] = OrderedKeys()
        self._deadlines: OrderedKeys[tuple[int, str]] = OrderedKeys()
        self._view: LeasesView | None = None
        self._sum = 0
        self.granted = 0  # the leases that are not implicit
        self._granted_by: dict[str, int] = {}
        self._ended: dict[str, LeaseRow] = {}  # not replicated: see last_row
        self._ended_before: dict[str, LeaseRow] = {}
        self.newest: deque[Lease] = deque(maxlen=NEWEST_MAX)  # in grant order; some may be gone

    def __len__(self) -> int:
        return len(self._ids)

    def __iter__(self) -> Iterator[Lease]:
        """Iterate over the leases in ID order. They must not change meanwhile."""
        return map(self._at, self._ids)

    @property
    def digest(self) -> int:
        """The hash of all leases, which is part of the state hash. It excludes their keys."""
        return self._sum % PRIME

    @property
    def first_deadline_ms(self) -> int | None:
        """The earliest lease expiry time, or None if there are no leases."""
        return self._deadlines.first()[0] if self._deadlines else None

    def first(self) -> Lease:
        """Return the lease that expires first, with ties broken by ID. One must exist."""
        return self._at(self._deadlines.first()[1])

    def find(self, lease_id: str) -> Lease | None:
        return self._shard(lease_id).get(lease_id)

    def last_row(self, lease_id: str) -> LeaseRow | None:
        """Return a lease as it is, or as it was before it ended if this node remembers that.

        The history has keys whose lease has ended, and a restore of them needs its TTL. The result
        may differ between nodes, so no command may depend on it.
        """
        lease = self.find(lease_id)
        if lease is None:
            return self._ended.get(lease_id) or self._ended_before.get(lease_id)
        return self._ended.get(lease_id) or _row(lease)

    def _remember(self, lease: Lease) -> None:
        if lease.id not in self._ended:
            if len(self._ended) >= ENDED_MAX:
                self._ended_before, self._ended = self._ended, {}
            self._ended[lease.id] = _row(lease)

    def expiring(self, after_ms: int, until_ms: int) -> Iterator[Lease]:
        """Iterate over the leases with ``after_ms < deadline_ms <= until_ms``, earliest first."""
        for deadline_ms, lease_id in self._deadlines.after((after_ms + 1, "")):
            if deadline_ms > until_ms:
                return
            yield self._at(lease_id)

    @property
    def granted_by(self) -> Mapping[str, int]:
        """The number of those leases by owner. It has no zeros."""
        return self._granted_by

    def get(self, lease_id: str, now_ms: int) -> Lease | None:
        """Return a lease, or None if it does not exist or has expired."""
        lease = self.find(lease_id)
        return lease if lease is not None and now_ms < lease.deadline_ms else None

    def alive(self, now_ms: int) -> int:
        """Count the leases that have not expired."""
        return len(self) - self._deadlines.rank((now_ms + 1, ""))

    def page(self, after: str, limit: int, now_ms: int) -> tuple[Lease, ...]:
        """Return up to ``limit`` unexpired leases with IDs greater than ``after``, in order."""
        leases = map(self._at, self._ids.after(after))
        # mypyc would turn a generator expression into a list of all the remaining leases.
        return tuple(islice(filter(lambda lease: now_ms < lease.deadline_ms, leases), limit))

    def grant(self, lease_id: str, ttl_ms: int, now_ms: int, owner: str = "") -> Lease:
        """Create a lease whose ID is not in use."""
        ttl_ms = min(max(ttl_ms, 1), TTL_MS_MAX)
        lease = Lease(lease_id, ttl_ms, now_ms + ttl_ms, owner)
        self.add(lease)
        return lease

    def load(self, row: LeaseRow) -> None:
        """Add a lease from a snapshot, without its keys. Raises ``ValueError`` for a duplicate."""
        if self.find(row[0]) is not None:
            raise ValueError(f"lease {row[0]!r} appears twice")
        self.add(Lease(row[0], row[1], row[2], intern(row[3])))

    def renew(self, lease: Lease, now_ms: int) -> None:
        """Restart a lease's TTL."""
        self.move(lease, now_ms + lease.ttl_ms)

    def kill(self, lease: Lease, now_ms: int) -> None:
        """Expire a lease now, so that ``expire_leases`` deletes its remaining keys."""
        self._remember(lease)
        self.move(lease, now_ms)

    def attach(self, lease_id: str, key: bytes) -> None:
        """Attach a key to a lease. Raises ``ValueError`` if the lease does not exist."""
        lease = self.find(lease_id)
        if lease is None:
            raise ValueError(f"a key is in lease {lease_id!r}, which does not exist")
        attach_key(lease, key)

    def detach(self, lease_id: str, key: bytes) -> Lease:
        """Detach a key from a lease, and return the lease."""
        lease = self._at(lease_id)
        _detach_key(lease, key)
        return lease

    def detach_all(self, lease_id: str, keys: Sequence[bytes]) -> Lease:
        """Detach sorted keys from a lease, and return the lease."""
        lease = self._at(lease_id)
        _detach_keys(lease, keys)
        return lease

    def add(self, lease: Lease) -> None:
        """Add a lease whose ID is not in use."""
        if self._view is not None:
            self._view.keep(lease.id, None)
        self._ended.pop(lease.id, None)
        self._shard(lease.id)[lease.id] = lease
        self._ids.add(lease.id)
        self._deadlines.add((lease.deadline_ms, lease.id))
        self._sum += _digest(lease)
        self._count(lease, 1)
        self.newest.append(lease)

    def move(self, lease: Lease, deadline_ms: int) -> None:
        """Change a lease's deadline."""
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
        """Remove a lease that has no keys left."""
        assert not lease.key_count, "the lease's keys must be deleted first"
        if self._view is not None:
            self._view.lose(lease.id, _row(lease))
        self._remember(lease)
        del self._shard(lease.id)[lease.id]
        self._ids.remove(lease.id)
        self._deadlines.remove((lease.deadline_ms, lease.id))
        self._sum -= _digest(lease)
        self._count(lease, -1)

    def _count(self, lease: Lease, change: int) -> None:
        if is_implicit(lease.id):
            return
        self.granted += change
        count = self._granted_by.get(lease.owner, 0) + change
        if count:
            self._granted_by[lease.owner] = count
        else:
            del self._granted_by[lease.owner]

    def freeze(self) -> LeasesView:
        """Return a point-in-time view of all leases, in O(1). Only one may be open."""
        assert self._view is None, "one view of the leases at a time"
        self._view = FrozenMap(self._ids, self._row_of)
        return self._view

    def thaw(self, view: LeasesView) -> None:
        """Release a view from :meth:`freeze`, so that lease changes no longer maintain it."""
        if self._view is view:
            self._view = None

    def drain(self) -> Iterator[None]:
        """Discard all leases in small steps, yielding after each to avoid a long pause."""
        assert self._view is None, "a view of the leases is still open"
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
    return (lease.id, lease.ttl_ms, lease.deadline_ms, lease.owner)


def _digest(lease: Lease) -> int:
    return lease_digest(lease.id, lease.ttl_ms, lease.deadline_ms, lease.owner)


def lease_digest(lease_id: str, ttl_ms: int, deadline_ms: int, owner: str) -> int:
    """Return one lease's contribution to the state hash, which sums all of them."""
    owned = (crc32(owner.encode()) + 1) * _OWNER if owner else 0
    return (crc32(lease_id.encode()) + 1) * (ttl_ms * _TTL + deadline_ms + owned)
