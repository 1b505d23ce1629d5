"""Basic Raft types (terms, indexes, entries, persistent state) and the options of a core."""

from collections.abc import Callable
from enum import IntEnum, StrEnum
from typing import Final, NewType

from msgspec import Struct

NodeId = NewType("NodeId", str)
"""The id of a member. A founding member's id is its peer address."""

Term = NewType("Term", int)
Index = NewType("Index", int)
Ticket = NewType("Ticket", int)
"""A request id that the caller chooses. The response repeats it."""


class EntryId(Struct, frozen=True, order=True, gc=False):
    """The term and index that identify a log entry.

    Ids compare by term and then by index, which is the "at least as up-to-date" order of §3.6.1.
    The order of the fields therefore matters.
    """

    term: Term
    index: Index


ORIGIN = EntryId(Term(0), Index(0))
"""The id of the position before the first entry of every log."""


class EntryKind(IntEnum):
    """The type of an entry's data."""

    COMMANDS = 0  # a batch of state machine commands, opaque to Raft
    NOOP = 1  # the first entry of a term, which lets older entries commit (§3.6.2)
    MEMBERSHIP = 2  # a new membership, effective as soon as it is appended (§4.1)
    LEVEL = 3  # a new format level: older releases may not understand later entries


class Entry(Struct, frozen=True, gc=False):
    """An entry of the replicated log. One entry can hold a whole batch of commands."""

    term: Term
    index: Index
    kind: EntryKind
    data: bytes

    @property
    def id(self) -> EntryId:
        return EntryId(self.term, self.index)


class HardState(Struct, frozen=True, gc=False):
    """The state that a node must persist across crashes (§3.8).

    ``term`` and ``vote`` must be durable before any message that depends on them is sent.
    ``commit`` is only a hint. It speeds up recovery, and shows which voters have joined.
    """

    term: Term = Term(0)
    vote: NodeId | None = None
    commit: Index = Index(0)


class Role(StrEnum):
    FOLLOWER = "follower"
    PRE_CANDIDATE = "pre-candidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


class ReadRequest(Struct, frozen=True, gc=False):
    """A ReadIndex request that waits on the leader. ``origin`` is the node that serves the read."""

    origin: NodeId
    ticket: Ticket


class Transfer(Struct):
    """A leadership transfer in progress (§3.10). Times are in ticks since it started."""

    target: NodeId
    elapsed: int = 0
    sent: int = 0  # TimeoutNow messages so far
    sent_at: int = 0


# --- Configuration --------------------------------------------------------------------

type RandomTicks = Callable[[int, int], int]
"""Returns a random integer from ``low`` to ``high``, inclusive. The core's only randomness."""

type RegisteredAt = Callable[[NodeId], Index | None]
"""Returns the index of the entry that registers a member's data directory, committed or not.

It returns ``APPLIED`` once that entry is applied, and None if the log has no such entry.
"""

APPLIED: Final = Index(0)
"""The index of a registration that has been applied. It sorts before all others."""


def always_registered(_member: NodeId) -> Index:
    """Treat every member as registered, for a state machine that records no data directories."""
    return APPLIED


class Delays(Struct, frozen=True, kw_only=True):
    """Ticks that are added to the configured timeouts while the cluster is slow.

    They affect liveness only. The driver measures them, and may change them at any time.
    """

    silence_ticks: int = 0  # before a silent leader, or a silent majority, is presumed dead
    election_ticks: int = 0  # before an election in progress is presumed to have failed
    transfer_ticks: int = 0  # before a leadership transfer is aborted


APPEND_BYTES_MAX = 1 << 20
INFLIGHT_APPENDS_MAX = 64
SAVE_BYTES_MAX = 4 << 20  # 0.4 s on a slow disk


class CoreOptions(Struct, frozen=True, kw_only=True):
    """The configuration of a core. Timeouts are in ticks."""

    node: NodeId
    heartbeat_ticks: int
    election_ticks_min: int
    election_ticks_max: int
    has_run: bool = False  # the node has a term from an earlier run
    allows_late_voters: bool = True  # False turns off the rules in kvorum.raft.late_voters
    append_bytes_max: int = APPEND_BYTES_MAX  # size of the entries in one AppendEntries
    inflight_appends_max: int = INFLIGHT_APPENDS_MAX  # unacknowledged AppendEntries per follower
    inflight_bytes_max: int = 8 << 20  # total size of the entries in those messages
    save_bytes_max: int = SAVE_BYTES_MAX  # size of the entries in one save
    # A leader stops accepting proposals once this much is uncommitted or not yet on its own disk.
    uncommitted_bytes_max: int = 64 << 20
    # Size of the log after a snapshot that is retained while the snapshot is being sent.
    kept_for_snapshot_bytes_max: int = 512 << 20
