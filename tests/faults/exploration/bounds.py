"""The bounds of an exploration, and the history that counts events against them."""

from collections.abc import Sequence

from msgspec import Struct
from msgspec.structs import replace

from tests.faults.exploration.local import (
    CRASH,
    CRASH_STORED,
    DELIVER,
    PROPOSE,
    READ,
    REMOVE,
    TICK,
    TRANSFER,
)


class Bounds(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The maximum number of each kind of event in one run."""

    terms: int = 2
    entries: int = 1  # proposals
    messages: int = 2  # in flight at a time
    ticks: int = 2  # of all nodes together: a follower campaigns, a leader sends heartbeats
    crashes: int = 1
    duplicates: int = 0
    changes: int = 0  # of the membership: any voter removed, any learner promoted
    transfers: int = 0  # of leadership, to any node
    learners: int = 0  # nodes that start as learners
    forwards: int = 0  # 1: followers propose too, and ask to commit early
    reads: int = 0  # linearizable, at any node
    led: int = 0  # 1: start with node 1 elected and its no-op on all nodes


class PathHistory(Struct, frozen=True):
    """The leaders and commits observed so far, and counts of the bounded events."""

    leaders: tuple[int, ...]  # The winner of each term, or -1.
    decided: int = 0  # The number of the committed log.
    entries: int = 0
    ticks: int = 0
    crashes: int = 0
    duplicates: int = 0
    changes: int = 0
    transfers: int = 0
    floors: tuple[int, ...] = ()  # For each read, the number of entries applied before it began.

    def after(self, given: int, *, again: bool, applied: int) -> PathHistory:
        """Return the history with one more input counted. ``applied`` is the length of the log."""
        return replace(
            self,
            entries=self.entries + (PROPOSE <= given < REMOVE),
            ticks=self.ticks + (given == TICK),
            crashes=self.crashes + (given in (CRASH, CRASH_STORED)),
            duplicates=self.duplicates + again,
            changes=self.changes + (REMOVE <= given < TRANSFER),
            transfers=self.transfers + (TRANSFER <= given < READ),
            floors=(*self.floors, applied) if READ <= given < DELIVER else self.floors,
        )

    def won(self, term: int, node: int) -> PathHistory:
        leaders = (*self.leaders[:term], node, *self.leaders[term + 1 :])
        return replace(self, leaders=leaders)

    def renamed(self, way: Sequence[int]) -> PathHistory:
        """Return a copy with the leaders renamed. The caller must rename ``decided``."""
        return replace(self, leaders=tuple(way[at] if at >= 0 else -1 for at in self.leaders))

    @property
    def last_won(self) -> int:
        """The latest term that has had a leader."""
        return max((term for term, who in enumerate(self.leaders) if who >= 0), default=0)
