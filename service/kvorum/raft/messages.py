"""What members say to each other.

Every message names its sender, its receiver and the sender's term. ``term`` is
the *next* term in a pre-vote request (§9.6), the current one everywhere else.
"""

from enum import StrEnum

from msgspec import Struct

from kvorum.raft.membership import Membership
from kvorum.raft.types import Entry, EntryId, EntryKind, HardState, Index, NodeId, Term, Ticket

# --- snapshot:
# What stands for a prefix of the log once its entries are gone (§5.1).


class Snapshot(Struct, frozen=True):
    """A complete snapshot file, by what consensus must know of it.

    ``last`` is the last entry it covers, ``membership`` the one in force there.
    ``size_bytes`` and ``checksum`` (CRC-32C of the whole file) identify the bytes: two nodes'
    snapshots of one index may differ in them.
    """

    last: EntryId
    membership: Membership
    size_bytes: int
    checksum: int


# --- messages


class RequestVote(Struct, frozen=True, gc=False, kw_only=True):
    """Candidate → every voter (§3.4); with ``pre``, only asking (§9.6).

    ``transfer``: the leader itself asked for this campaign, so its being alive is no
    reason to refuse (§4.2.3).
    """

    to: NodeId
    sender: NodeId
    term: Term
    last: EntryId  # end of the candidate's log
    pre: bool = False
    transfer: bool = False


class VoteResponse(Struct, frozen=True, gc=False, kw_only=True):
    """Voter → candidate. A granted pre-vote echoes the term it was asked for."""

    to: NodeId
    sender: NodeId
    term: Term
    granted: bool
    pre: bool = False


class AppendEntries(Struct, frozen=True, gc=False, kw_only=True):
    """Leader → follower: entries, or none as a heartbeat (§3.5).

    ``round`` is the newest leadership-check round of this leader (§6.4): an
    answer to it proves that the sender was still followed when it began.
    """

    to: NodeId
    sender: NodeId
    term: Term
    prev: EntryId
    entries: tuple[Entry, ...] = ()
    commit: Index
    round: int = 0


class AppendResponse(Struct, frozen=True, gc=False, kw_only=True):
    """Follower → leader.

    ``match`` is the last index known to agree with the leader *and* durable
    here; 0 in a refusal. ``conflict`` explains a refusal: the term of the entry
    that disagrees (0 if the log is too short) and the first index to try (§3.5).
    ``rejected`` echoes the refused ``prev.index``, so that a late refusal can be
    told from a current one.
    """

    to: NodeId
    sender: NodeId
    term: Term
    success: bool
    match: Index = Index(0)
    rejected: Index = Index(0)
    conflict: EntryId | None = None
    round: int = 0


class Propose(Struct, frozen=True, gc=False, kw_only=True):
    """Follower → leader: please append this (§6.2).

    ``data`` is a batch of commands, or an encoded change of the membership.
    """

    to: NodeId
    sender: NodeId
    term: Term
    ticket: Ticket
    data: bytes
    kind: EntryKind = EntryKind.COMMANDS


class ProposeResponse(Struct, frozen=True, gc=False, kw_only=True):
    """Leader → follower: where it was appended, or None: it was not.

    ``refusal`` tells people reason a change of the membership makes no sense; without
    one, whatever was refused may be proposed again.
    """

    to: NodeId
    sender: NodeId
    term: Term
    ticket: Ticket
    entry: EntryId | None
    refusal: str = ""


class ReadIndex(Struct, frozen=True, gc=False, kw_only=True):
    """Follower → leader: at which index is a read linearizable now (§6.4)?"""

    to: NodeId
    sender: NodeId
    term: Term
    ticket: Ticket


class ReadIndexResponse(Struct, frozen=True, gc=False, kw_only=True):
    """Leader → follower: that index, or None: not the leader (any more)."""

    to: NodeId
    sender: NodeId
    term: Term
    ticket: Ticket
    index: Index | None


class InstallSnapshot(Struct, frozen=True, gc=False, kw_only=True):
    """Leader → follower: bytes of ``snapshot`` from ``offset`` on (§5.3, Figure 5.3).

    Sent one at a time; whatever the follower has already, its answer says where to go on.
    """

    to: NodeId
    sender: NodeId
    term: Term
    snapshot: Snapshot
    offset: int
    data: bytes


class InstallSnapshotResponse(Struct, frozen=True, gc=False, kw_only=True):
    """Follower → leader: of the snapshot ``last`` / ``checksum`` it has the first ``offset`` bytes.

    The whole snapshot, installed, is acknowledged by an AppendResponse like entries are.
    """

    to: NodeId
    sender: NodeId
    term: Term
    last: EntryId
    checksum: int
    offset: int


class TimeoutNow(Struct, frozen=True, gc=False, kw_only=True):
    """Leader → voter: your log is complete, campaign at once (§3.10)."""

    to: NodeId
    sender: NodeId
    term: Term


class TransferLeadership(Struct, frozen=True, gc=False, kw_only=True):
    """Follower → leader: please hand over to ``target``, or to whoever is best (None)."""

    to: NodeId
    sender: NodeId
    term: Term
    target: NodeId | None = None


class StateHash(Struct, frozen=True, gc=False, kw_only=True):
    """Anyone → everyone: what my state machine's hash was after applying ``index``.

    No part of consensus; replicas compare, so that one that went astray is noticed.
    """

    to: NodeId
    sender: NodeId
    term: Term
    index: Index
    hash: int  # 64 bits


class StatusNote(Struct, frozen=True, gc=False, kw_only=True):
    """Anyone → anyone: how I am; without a ``report``, the question how you are.

    No part of consensus: for those who look after the cluster.
    """

    to: NodeId
    sender: NodeId
    term: Term
    report: bytes = b""


Message = (
    RequestVote
    | VoteResponse
    | AppendEntries
    | AppendResponse
    | Propose
    | ProposeResponse
    | ReadIndex
    | ReadIndexResponse
    | InstallSnapshot
    | InstallSnapshotResponse
    | TimeoutNow
    | TransferLeadership
    | StateHash
    | StatusNote
)


# --- ready:
# What the core hands to its driver: work to do, in the order it must be done.


class Save(Struct, frozen=True):
    """One batch for the disk; at most one is out at a time.

    ``messages`` are the votes and acknowledgements that promise what is being
    written: they leave only after ``advance`` was told that it is durable (§3.8).
    The commit hint in ``hard_state`` travels along; it is never a save of its own. With
    ``base`` a snapshot was installed: whatever the disk's log holds is void, and the log
    begins anew behind that entry.
    """

    hard_state: HardState
    entries: tuple[Entry, ...]
    messages: tuple[Message, ...]
    base: EntryId | None = None


class Receipt(Struct, frozen=True, gc=False):
    """Where a proposal was appended; None: certainly nowhere, with ``refusal`` for ever."""

    ticket: Ticket
    entry: EntryId | None
    refusal: str = ""


class ReadState(Struct, frozen=True, gc=False):
    """A read may be served once this index is applied; None: ask again."""

    ticket: Ticket
    index: Index | None


class EventKind(StrEnum):
    """The story that a core tells: logged by the driver, printed by scenarios."""

    CAMPAIGN = "campaign"
    PRE_CAMPAIGN = "pre-campaign"
    VOTE = "vote"
    REFUSE_VOTE = "refuse-vote"
    LEADER = "leader"
    FOLLOW = "follow"
    STEP_DOWN = "step-down"
    TRUNCATE = "truncate"
    REFUSE_APPEND = "refuse-append"
    LOST_ENTRIES = "lost-entries"
    MEMBERSHIP = "membership"
    REMOVED = "removed"
    SEND_SNAPSHOT = "send-snapshot"
    INSTALL_SNAPSHOT = "install-snapshot"
    TRANSFER = "transfer"
    TRANSFER_FAILED = "transfer-failed"


class Event(Struct, frozen=True, gc=False):
    """Something worth telling: ``node`` is the other party, ``reason`` is for people.

    ``is_transfer``: of a campaign that the leader asked for (§3.10).
    """

    kind: EventKind
    term: Term
    node: NodeId | None = None
    reason: str = ""
    is_transfer: bool = False


class ChunkWanted(Struct, frozen=True):
    """Read ``snapshot`` from ``offset`` on and send it as one InstallSnapshot in ``term``.

    ``parts``: how many times the smallest chunk.
    """

    to: NodeId
    term: Term
    snapshot: Snapshot
    offset: int
    parts: int = 1


class Ready(Struct, frozen=True):
    """Everything that is to be done now.

    ``messages`` may leave before the save is durable: a leader's appends overlap
    its own disk (§10.2.1). ``committed`` is handed out exactly once, in order.
    ``chunks`` came from the leader for whoever collects a snapshot here,
    ``chunks_wanted`` go to followers.
    """

    messages: tuple[Message, ...]
    save: Save | None
    committed: tuple[Entry, ...]
    receipts: tuple[Receipt, ...]
    read_states: tuple[ReadState, ...]
    events: tuple[Event, ...]
    chunks: tuple[InstallSnapshot, ...] = ()
    chunks_wanted: tuple[ChunkWanted, ...] = ()
