"""The table of ended leases (:mod:`kvorum.mvcc.history.ended_leases`).

A backup has the TTLs that the histories of declared prefixes need.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.hashing import PRIME
from kvorum.mvcc.head import Head
from kvorum.mvcc.history.ended_leases import EndedLease, EndedLeases, digest_of
from kvorum.mvcc.history.retention_table import RETENTION
from kvorum.mvcc.table import (
    EachBlock,
    Frozen,
    Loader,
    State,
    Table,
    packed,
    require_intact,
)
from kvorum.mvcc.types import Row


class EndedLeasesBlock(Row, frozen=True, tag=62):
    """Ended leases, in the order of their queues."""

    rows: Sequence[EndedLease]


class _EndedLeases(Table[EndedLeases]):
    blocks = frozendict({EndedLeasesBlock: TEAMS_LEVEL})

    def create(self) -> EndedLeases:
        return EndedLeases()

    def digests(self, state: State) -> Sequence[int]:
        return [len(state[self]), state[self].digest] if state[self] else ()

    def freeze(self, state: State) -> Frozen:
        return Frozen(past=_verified_blocks(state[self].rows(), state[self].digest))

    def load(self, state: State, head: Head) -> Loader:
        return EachBlock(lambda block: _add_all(state[self], block.rows))

    def forget(self, state: State, key: bytes) -> None:
        """Do nothing: this table stores the names of keys, but no values."""

    def for_backup(self, state: State) -> EndedLeases:
        kept, retention = EndedLeases(), state[RETENTION]
        if retention.histories:
            _add_all(
                kept, (row for row in state[self].rows() if retention.covering(row.key) is not None)
            )
        return kept


ENDED_LEASES: Final = _EndedLeases()


def _add_all(ended: EndedLeases, rows: Iterable[EndedLease]) -> None:
    for row in rows:
        ended.add(row)


def _verified_blocks(rows: Iterable[EndedLease], digest: int) -> Iterator[EndedLeasesBlock]:
    found = 0
    for block in packed((row, len(row.key)) for row in rows):
        found += sum(map(digest_of, block))
        yield EndedLeasesBlock(block)
    require_intact(found % PRIME == digest, "ended leases")
