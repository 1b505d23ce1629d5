"""The table of the cluster's own records: its UID, and what it remembers about restores."""

from collections.abc import Sequence
from functools import partial
from typing import Final

from kvorum.mvcc.cluster.members import ClusterRecords, cluster_records_in
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.head import Head
from kvorum.mvcc.table import (
    EachBlock,
    Frozen,
    Loader,
    State,
    Table,
    in_blocks,
    require_intact,
)
from kvorum.mvcc.types import Row


class ClusterBlock(Row, frozen=True, tag=20):
    """The UID or "", and some of the restore records, in order. All blocks have the same UID."""

    uid: str
    restores: Sequence[str] = ()


class _ClusterRecords(Table[ClusterRecords]):
    """Below format level 12, the table of members stores and hashes these records."""

    blocks = frozendict({ClusterBlock: TEAMS_LEVEL})

    def create(self) -> ClusterRecords:
        return ClusterRecords()

    def digests(self, state: State) -> Sequence[int]:
        return [state[self].digest] if state.level >= TEAMS_LEVEL else []

    def freeze(self, state: State) -> Frozen:
        records = state[self]
        require_intact(records.compute_digest() == records.digest, "cluster records")
        if state.level < TEAMS_LEVEL or not (records.uid or records.restores):
            return Frozen()
        parts = list(in_blocks(sorted(records.restores))) or [()]
        return Frozen([ClusterBlock(records.uid, part) for part in parts])

    def load(self, state: State, head: Head) -> Loader:
        if state.level < TEAMS_LEVEL:
            state[self] = cluster_records_in(head.members)
        return EachBlock(partial(_add, state[self]))

    def forget(self, state: State, key: bytes) -> None:
        """Do nothing: this table stores no values of keys."""

    def for_new_cluster(self, state: State) -> ClusterRecords:
        return ClusterRecords()


def _add(records: ClusterRecords, block: ClusterBlock) -> None:
    if not records.set_uid(block.uid):
        raise ValueError("the cluster has two UIDs")
    records.add_restores(block.restores)


CLUSTER_RECORDS: Final = _ClusterRecords()
