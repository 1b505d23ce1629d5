"""The messages that members exchange, and the ``Ready`` output that a core gives its driver.

The thesis describes RPCs. Here a request and its response are separate one-way messages, and any of
them may be lost, delayed, duplicated or reordered. Every message carries its sender, its recipient
and the sender's current term. The exception is Pre-Vote: a request, and a response that grants it,
carry the term in which the sender would campaign (§9.6).
"""

from enum import StrEnum

from msgspec import Struct

from kvorum.raft.membership import Membership
from kvorum.raft.types import Entry, EntryId, EntryKind, HardState, Index, NodeId, Term, Ticket


class Snapshot(Struct, frozen=True):
    """The metadata of a complete snapshot file, which replaces a prefix of the log (§5.1).

    ``last`` is the last entry that it covers, and ``membership`` is the membership at that entry.
    ``size_bytes`` and ``checksum`` (the CRC-32C of the whole file) identify the file, because the
    snapshots that two nodes take at the same index may differ in their bytes.
    """

    last: EntryId
    membership: Membership
    size_bytes: int
    checksum: int


# --- Messages between members ---------------------------------------------------------


class _Envelope(Struct, frozen=True, gc=False, kw_only=True):
    """The fields that every message has."""

    to: NodeId
    sender: NodeId
    term: Term


class RequestVote(_Envelope, frozen=True, kw_only=True):
    """A candidate's request for a vote (§3.4) or, if ``pre`` is set, for a pre-vote (§9.6).

    ``transfer`` means that the leader asked for this election, so voters must not reject it on the
    grounds that they have a live leader (§4.2.3).

    ``is_new_voter`` means that a majority of the registered voters has confirmed that no data
    directory is registered for the receiver (:mod:`kvorum.raft.late_voters`).
    """

    last: EntryId  # the candidate's last log entry
    pre: bool = False
    transfer: bool = False
    is_new_voter: bool = False


class VoteResponse(_Envelope, frozen=True, kw_only=True):
    """The response to RequestVote. A granted pre-vote repeats the term of the request."""

    granted: bool
    pre: bool = False


class AppendEntries(_Envelope, frozen=True, kw_only=True):
    """Entries from the leader to a follower, or a heartbeat if there are none (§3.5).

    ``prev`` is the entry that precedes ``entries``, and ``commit`` is the leader's commit index.
    ``round`` is the leader's latest ReadIndex round (§6.4). A response that repeats it proves that
    the follower still accepted this leader after the round started.

    ``is_notice`` marks a message that only reports ``commit`` and ``durable``. It gets no response.

    ``durable`` is an index up to which the leader has its log on disk, or 0. A follower may use it
    to commit early (:mod:`kvorum.raft.early_commit`), so other nodes may have applied that far.
    """

    prev: EntryId
    entries: tuple[Entry, ...] = ()
    commit: Index
    round: int = 0
    is_notice: bool = False
    durable: Index = Index(0)


class AppendResponse(_Envelope, frozen=True, kw_only=True):
    """A follower's response to AppendEntries, or its acknowledgement of an installed snapshot.

    On success, ``match`` is the highest index that is known to match the leader's log and is
    durable on the follower.

    On rejection, ``match`` is 0 and ``rejected`` repeats the request's ``prev.index``, which lets
    the leader recognize a stale rejection. ``conflict`` holds the term of the conflicting entry (0
    if the log is too short) and the first index to try (§3.5).
    """

    success: bool
    match: Index = Index(0)
    rejected: Index = Index(0)
    conflict: EntryId | None = None
    round: int = 0


class Propose(_Envelope, frozen=True, kw_only=True):
    """A proposal that a follower forwards to the leader (§6.2).

    ``data`` is a batch of commands or an encoded membership change, depending on ``kind``.
    ``wants_report`` asks the leader to report when the entry is on its disk.
    """

    ticket: Ticket
    data: bytes
    kind: EntryKind = EntryKind.COMMANDS
    wants_report: bool = False


class ProposeResponse(_Envelope, frozen=True, kw_only=True):
    """The leader's response to Propose. ``entry`` is None if nothing was appended.

    ``rejection`` explains why a membership change was rejected. If it is empty, a proposal that was
    not appended may be retried.
    """

    ticket: Ticket
    entry: EntryId | None
    rejection: str = ""


class ReadIndex(_Envelope, frozen=True, kw_only=True):
    """A follower's request for the index at which a read is linearizable (§6.4)."""

    ticket: Ticket


class ReadIndexResponse(_Envelope, frozen=True, kw_only=True):
    """The response to ReadIndex. ``index`` is None if the sender is not the leader."""

    ticket: Ticket
    index: Index | None


class InstallSnapshot(_Envelope, frozen=True, kw_only=True):
    """A chunk of the leader's snapshot, starting at byte ``offset`` (§5.1, Figure 5.3).

    Only one chunk is in flight at a time. The response says at which offset to continue.
    """

    snapshot: Snapshot
    offset: int
    data: bytes


class InstallSnapshotResponse(_Envelope, frozen=True, kw_only=True):
    """A follower's report that it has the first ``offset`` bytes of a snapshot.

    ``last`` and ``checksum`` identify the snapshot. Once the whole snapshot is installed, the
    follower acknowledges it with an AppendResponse.
    """

    last: EntryId
    checksum: int
    offset: int


class TimeoutNow(_Envelope, frozen=True, kw_only=True):
    """The leader's request that an up-to-date voter start an election immediately (§3.10)."""


class TransferLeadership(_Envelope, frozen=True, kw_only=True):
    """A follower's request to transfer leadership to ``target``, or to the best voter if None."""

    target: NodeId | None = None


class StateHash(_Envelope, frozen=True, kw_only=True):
    """The hash of the sender's state machine after applying ``index``.

    This message is not part of Raft. Replicas compare their hashes to detect divergence.
    """

    index: Index
    hash: int  # 64 bits


class StatusNote(_Envelope, frozen=True, kw_only=True):
    """A member's status report or, if ``report`` is empty, a request for the recipient's report.

    This message is not part of Raft. The reports make up the cluster status that operators see.
    """

    report: bytes = b""


type Message = (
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


# --- Output to the driver -------------------------------------------------------------


class Save(Struct, frozen=True):
    """A batch that the driver must write to disk and fsync, and then pass to ``Core.advance``.

    At most one save is outstanding. ``messages`` are the votes and acknowledgements that depend on
    it. The driver must not send them: the core releases them in ``advance`` (§3.8). A change of the
    commit hint in ``hard_state`` causes a save only after ``Core.save_commit``.

    If ``base`` is set, a snapshot was installed. The driver must discard the whole log on disk and
    restart it after that entry.
    """

    hard_state: HardState
    entries: tuple[Entry, ...]
    messages: tuple[Message, ...]
    base: EntryId | None = None


class Receipt(Struct, frozen=True, gc=False):
    """The result of a proposal: the entry that it was appended as, which may not commit.

    If ``entry`` is None, the proposal was definitely not appended. It may then be retried, unless
    ``rejection`` gives a reason for rejecting it.
    """

    ticket: Ticket
    entry: EntryId | None
    rejection: str = ""


class ReadState(Struct, frozen=True, gc=False):
    """The result of ``Core.read_index``.

    The read may be served once ``index`` has been applied. If ``index`` is None, the request failed
    and must be retried. ``term`` is that of the leader that chose the index.
    """

    ticket: Ticket
    index: Index | None
    term: Term | None = None

    def is_reached(self, applied: Index, applied_term: Term | None) -> bool:
        """Return whether the read may be served after applying the entry with this index and term.

        The index may be uncommitted, and a later leader's log may never grow that long. An entry of
        a later term is enough, because all that was committed in ``term`` precedes it (§3.6.3).
        """
        assert self.index is not None, "a failed request cannot be served"
        is_superseded = self.term is not None and self.term < (applied_term or 0)
        return self.index <= applied or is_superseded


class EventKind(StrEnum):
    """The type of an ``Event``."""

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
    """A notable step of the algorithm, which the driver logs and counts.

    ``node`` is the other member involved, and ``reason`` is a human-readable detail.
    ``is_transfer`` marks a campaign that the leader requested (§3.10), and ``is_pre_vote``
    the response to a pre-vote (§9.6).
    """

    kind: EventKind
    term: Term
    node: NodeId | None = None
    reason: str = ""
    is_transfer: bool = False
    is_pre_vote: bool = False


class ChunkWanted(Struct, frozen=True):
    """A request that the driver read a snapshot chunk and send it as InstallSnapshot in ``term``.

    The chunk starts at byte ``offset``, and its size is ``parts`` times the minimum chunk size.
    """

    to: NodeId
    term: Term
    snapshot: Snapshot
    offset: int
    parts: int = 1


class Ready(Struct):
    """The work that the driver must do next. Each item is returned exactly once.

    * ``messages``: send these. They need not wait for ``save``, so a leader replicates entries
      while it writes them to its own disk (§10.2.1).
    * ``save``: persist it, then call ``Core.advance``.
    * ``committed``: apply these entries to the state machine, in order.
    * ``receipts`` and ``read_states``: the results of ``Core.propose`` and ``Core.read_index``.
    * ``events``: log these.
    * ``chunks``: store these chunks of the leader's snapshot, and respond to each.
    * ``chunks_wanted``: read these chunks of a local snapshot, and send them to followers.
    """

    messages: tuple[Message, ...]
    save: Save | None
    committed: tuple[Entry, ...]
    receipts: tuple[Receipt, ...] = ()
    read_states: tuple[ReadState, ...] = ()
    events: tuple[Event, ...] = ()
    chunks: tuple[InstallSnapshot, ...] = ()
    chunks_wanted: tuple[ChunkWanted, ...] = ()
