"""What each member has promised the cluster, as evidence against a copy of its data directory.

A member's log and term only move forward, also across restarts (thesis §3.8). Two rules follow:

- A process has everything that it acknowledged itself.
- When it starts, it has everything that any *other* process of its member acknowledges, ever. The
  others are its predecessors, and have ended.

A process that breaks the first rule was resumed from a memory image. One that breaks the second was
started from an old disk image, or is one of two that descend from one data directory. The test
involves no clock, and a late or outdated record cannot make an up-to-date process fail it.
"""

from collections.abc import Iterable
from typing import Final

from kvorum.mvcc.types import Row

PROCESSES_KEPT: Final = 2
"""For any process, the two most advanced ones include the most advanced of the others."""


class Position(Row, frozen=True):
    """A member's current term and its last log index."""

    term: int
    last_index: int

    def covers(self, other: "Position") -> bool:
        return self.term >= other.term and self.last_index >= other.last_index


class MemberProgress(Row, frozen=True):
    """A position that one process of a member has durably reached.

    ``uid`` identifies its data directory, and ``incarnation`` the process. The index is committed,
    so no later leader can truncate it (§3.6.3).
    """

    uid: str
    incarnation: int
    position: Position


def merge_progress(records: Iterable[MemberProgress]) -> tuple[MemberProgress, ...]:
    """Reduce records of one member to those of its most advanced processes, the highest first."""
    highest: dict[tuple[str, int], Position] = {}
    for record in records:
        process, new = (record.uid, record.incarnation), record.position
        old = highest.get(process, new)
        highest[process] = Position(max(old.term, new.term), max(old.last_index, new.last_index))
    merged = [MemberProgress(*process, position) for process, position in highest.items()]
    merged.sort(key=_rank, reverse=True)
    return tuple(merged[:PROCESSES_KEPT])


def _rank(record: MemberProgress) -> tuple[int, int, int]:
    return record.position.term, record.position.last_index, record.incarnation


def find_lost_progress(
    records: Iterable[MemberProgress], current: MemberProgress, started_at: Position
) -> MemberProgress | None:
    """Return a record that the process ``current`` cannot account for, if there is one.

    Records of another data directory are ignored, because the rules for lost disks cover those.
    """
    for record in records:
        held = current.position if record.incarnation == current.incarnation else started_at
        if record.uid == current.uid and not held.covers(record.position):
            return record
    return None
