"""The table of leases (:mod:`.live_leases`). The records of their keys refer to them."""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from kvorum.mvcc.format_level import FIRST_LEVEL, LEASE_QUOTA_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.hashing import PRIME
from kvorum.mvcc.head import Head
from kvorum.mvcc.leases.live_leases import LeaseRow, Leases, lease_digest, lease_rows
from kvorum.mvcc.table import (
    Count,
    Frozen,
    Loader,
    State,
    Table,
    in_blocks,
    require_intact,
)
from kvorum.mvcc.types import Row
from kvorum.schemas.space import LEASE_BYTES


class LeaseBlock(Row, frozen=True, tag=2):
    """Leases in the order of their IDs, each as its ID, ``ttl_ms`` and ``deadline_ms``."""

    rows: Sequence[tuple[str, Count, Count]]


class OwnedLeaseBlock(Row, frozen=True, tag=40):
    """Takes the place of a :class:`LeaseBlock` in which a lease has an owner, and adds those."""

    rows: Sequence[tuple[str, Count, Count, str]]


def _block_of(rows: Sequence[LeaseRow]) -> LeaseBlock | OwnedLeaseBlock:
    if any(owner for *_, owner in rows):
        return OwnedLeaseBlock(rows)
    return LeaseBlock([row[:3] for row in rows])


def lease_cost_bytes(level: int) -> int:
    """Return what a granted lease counts toward the quota at a format level."""
    return LEASE_BYTES if level >= LEASE_QUOTA_LEVEL else 0


class _Leases(Table[Leases]):
    blocks = frozendict({LeaseBlock: FIRST_LEVEL, OwnedLeaseBlock: TEAMS_LEVEL})
    hash_position = 2

    def create(self) -> Leases:
        return Leases()

    def digests(self, state: State) -> Sequence[int]:
        return [len(state[self]), state[self].digest]

    def size_bytes(self, state: State) -> int:
        return lease_cost_bytes(state.level) * state[self].granted

    def freeze(self, state: State) -> Frozen:
        leases = state[self]
        view = leases.freeze()
        batches = verified_leases(in_blocks(lease_rows(view)), leases.digest, len(leases))
        return Frozen(map(_block_of, batches), release=partial(leases.thaw, view))

    def load(self, state: State, head: Head) -> Loader:
        return _LeasesLoader(state[self], head.lease_count)

    def forget(self, state: State, key: bytes) -> None:
        """Do nothing: this table stores no values of keys."""

    def drain(self, state: State) -> Iterator[None]:
        return state[self].drain()


LEASES: Final = _Leases()


def verified_leases(
    batches: Iterable[Sequence[LeaseRow]], digest: int, count: int
) -> Iterator[Sequence[LeaseRow]]:
    """Yield batches of leases, which must have this hash and number."""
    found = 0
    for rows in batches:
        found += sum(lease_digest(*row) for row in rows)
        count -= len(rows)
        if count < 0:
            break
        yield rows
    require_intact(found % PRIME == digest and not count, "leases")


class _LeasesLoader:
    def __init__(self, leases: Leases, count: int) -> None:
        self._leases = leases
        self._count = count
        self._newest_id = ""

    def add(self, block: LeaseBlock | OwnedLeaseBlock) -> None:
        rows: Sequence[LeaseRow] = (
            [(*row, "") for row in block.rows] if isinstance(block, LeaseBlock) else block.rows
        )
        for lease in rows:
            if lease[0] <= self._newest_id:
                raise ValueError("leases are not in order")
            self._newest_id = lease[0]
            self._leases.load(lease)

    def finish(self) -> None:
        if len(self._leases) != self._count:
            raise ValueError(f"it has {len(self._leases)} leases, but declares {self._count}")
