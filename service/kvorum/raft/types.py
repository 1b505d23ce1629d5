"""The nouns of consensus: terms, indexes, entries and what must survive a crash."""

from collections.abc import Callable
from enum import IntEnum, StrEnum
from typing import NewType

from msgspec import Struct

# --- types

NodeId = NewType("NodeId", str)
"""A member's identity inside the log: at bootstrap, its peer address."""

Term = NewType("Term", int)
Index = NewType("Index", int)
Ticket = NewType("Ticket", int)
"""Chosen by the asker, echoed in the answer: pairs the two without shared state."""


class EntryId(Struct, frozen=True, order=True, gc=False):
    """Position and origin of an entry.

    The order of the fields *is* the order "at least as up to date" of §3.6.1: the
    later term wins, then the longer log.
    """

    term: Term
    index: Index


ORIGIN = EntryId(Term(0), Index(0))
"""What precedes the first entry of every log."""


class EntryKind(IntEnum):
    """What the state machine should make of an entry."""

    COMMANDS = 0  # a batch for the state machine, opaque to consensus
    NOOP = 1  # opens a term, so that older entries may commit (§3.6.2)
    MEMBERSHIP = 2  # a membership that is in force from here on (§4.1)
    LEVEL = 3  # from here on entries may be such as older releases cannot read


class Entry(Struct, frozen=True, gc=False):
    """One slot of the replicated log; ``data`` holds a whole batch of commands."""

    term: Term
    index: Index
    kind: EntryKind
    data: bytes

    @property
    def id(self) -> EntryId:
        return EntryId(self.term, self.index)


class HardState(Struct, frozen=True, gc=False):
    """What a node must remember across crashes (§3.8).

    ``term`` and ``vote`` are durable before anything is said that depends on
    them. ``commit`` is only a hint that shortens recovery.
    """

    term: Term = Term(0)
    vote: NodeId | None = None
    commit: Index = Index(0)


class Role(StrEnum):
    FOLLOWER = "follower"
    PRE_CANDIDATE = "pre-candidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


# --- config:
# How patient and how generous this node is.

RandomTicks = Callable[[int, int], int]
"""``f(low, high)`` → a number in ``low..high``, both included: the only randomness."""

IsIntroduced = Callable[[NodeId], bool]
"""Whether it is on record, decided and applied here, which data directory a member has."""


def always_introduced(_member: NodeId) -> bool:
    """For a core without a state machine that keeps such records."""
    return True


class Delays(Struct, frozen=True, kw_only=True):
    """Ticks that are added to the configured timeouts while the cluster is slow.

    They affect liveness only. The driver measures them, and may change them at any time.
    """

    silence_ticks: int = 0  # before a silent leader, or a silent majority, is presumed dead
    election_ticks: int = 0  # before an election in progress is presumed to have failed
    transfer_ticks: int = 0  # before a leadership transfer is aborted


class CoreOptions(Struct, frozen=True, kw_only=True):
    """Timeouts in ticks, limits in messages and bytes."""

    node: NodeId
    heartbeat_ticks: int
    election_ticks_min: int
    election_ticks_max: int
    has_run: bool = False  # before this start: it has a term
    append_bytes_max: int = 1 << 20  # entries packed into one AppendEntries
    inflight_appends_max: int = 64  # unacknowledged AppendEntries per follower
    inflight_bytes_max: int = 8 << 20  # and their entries' bytes
    save_bytes_max: int = 4 << 20  # entries in one batch for the disk: a slow one takes 0.4 s
    uncommitted_bytes_max: int = 64 << 20  # or not on its own disk: a leader takes little more
    kept_for_snapshot_bytes_max: int = 512 << 20  # of log behind a snapshot that is on its way
