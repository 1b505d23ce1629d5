"""The one mutable state of a member, and the outboxes that ``ready()`` empties."""

from collections.abc import Sequence

from msgspec import Struct

from kvorum.raft.log import RaftLog
from kvorum.raft.membership import (
    EMPTY_MEMBERSHIP,
    Membership,
    MembershipHistory,
    added_at_index,
    quorums_of,
)
from kvorum.raft.messages import (
    AppendResponse,
    ChunkWanted,
    Event,
    EventKind,
    InstallSnapshot,
    Message,
    ReadIndexResponse,
    ReadState,
    Receipt,
    Snapshot,
)
from kvorum.raft.progress import Progress
from kvorum.raft.types import (
    CoreOptions,
    Delays,
    Entry,
    EntryId,
    EntryKind,
    HardState,
    Index,
    IsIntroduced,
    NodeId,
    RandomTicks,
    Role,
    Term,
    Ticket,
)

# --- read_queue:
# Linearizable reads without log entries: the leader's queue of read batches (§6.4).
#
# All reads that arrive while a round of leadership checks is out form the next
# batch. A round's number is never used twice in a term, so a late answer to an
# earlier round can never vouch for a later read.


class ReadRequest(Struct, frozen=True, gc=False):
    """A read waiting at the leader; ``origin`` is the node that asked."""

    origin: NodeId
    ticket: Ticket


class ReadQueue:
    def __init__(self) -> None:
        self.round = 0
        self._forming: list[ReadRequest] = []
        self._checking: list[ReadRequest] = []
        self._index = Index(0)
        self.waited_ticks = 0  # that the open round has waited for
        self.witnesses: frozenset[NodeId] | None = None  # whom a round asks; None: everybody

    def asks(self, peer: NodeId) -> bool:
        """Whether a round needs a message to ``peer`` for its own sake."""
        return self.witnesses is None or peer in self.witnesses

    def add(self, request: ReadRequest) -> None:
        self._forming.append(request)

    def begin(self, commit: Index) -> bool:
        """Open a round for the waiting reads, unless one is out; true if opened.

        ``commit`` is the leader's commit index now, after the reads arrived and
        after an entry of its own term committed.
        """
        if self._checking or not self._forming:
            return False
        self.round += 1
        self.waited_ticks = 0
        self._index = commit
        self._checking, self._forming = self._forming, []
        return True

    @property
    def checking(self) -> bool:
        return bool(self._checking)

    def confirm(self) -> tuple[Index, Sequence[ReadRequest]]:
        """A majority answered the open round: its reads are safe at the index."""
        confirmed, self._checking = self._checking, []
        return self._index, confirmed

    def drop(self) -> Sequence[ReadRequest]:
        """Leadership ended: every waiting read must be asked again elsewhere."""
        dropped = self._checking + self._forming
        self._checking, self._forming = [], []
        return dropped


# --- state


class Transfer(Struct):
    """A leader's attempt to hand over (§3.10), and how old it is in ticks."""

    target: NodeId
    elapsed: int = 0
    sent: int = 0  # TimeoutNow messages so far
    sent_at: int = 0


class State:
    """Plain data with a few transitions; the rules are in the modules above it."""

    def __init__(
        self,
        options: CoreOptions,
        membership: Membership,
        hard_state: HardState,
        entries: Sequence[Entry],
        random_ticks: RandomTicks,
        *,
        base: EntryId,
        is_introduced: IsIntroduced,
    ) -> None:
        self.options = options
        self.is_introduced = is_introduced
        self.log = RaftLog(entries, hard_state.commit, base)
        self.snapshot: Snapshot | None = None  # the newest one here: followers may get it
        self.has_lost_snapshot = False  # it was withdrawn, and no other has come since
        self.restarted = base.index  # where the log began at the start, or when one was installed
        self.rebase: EntryId | None = None  # installed, but the disk's log does not say so yet
        self.role = Role.FOLLOWER
        # A snapshot reaches the disk before the log notes the term that it came in.
        self.term = max(hard_state.term, base.term)
        self.vote = hard_state.vote if self.term == hard_state.term else None
        self.leader: NodeId | None = None
        self.leader_commit = Index(0)  # what it said it had committed; ours may lag behind
        self.durable = hard_state  # term and vote that the disk holds

        self.is_eligible = True  # whether the node is fit to lead
        self.election_elapsed = 0  # ticks since a leader was heard, or a campaign began
        self.heartbeat_elapsed = 0
        self.lag_check_elapsed = 0  # a leader measures lag every half election timeout
        self._random_ticks = random_ticks
        self._startup_ticks = (
            options.heartbeat_ticks if options.has_run else 0
        )  # see the timer's restart
        self.delays = Delays()
        self.is_contested = False  # the timer is waiting for the outcome of an election
        self.has_deferred = False  # to another node's pre-vote, in this term
        self.election_timeout = 0
        self.restart_election_timer()

        self.votes: dict[NodeId, bool] = {}  # answers to the running campaign
        self.earlier_votes: dict[NodeId, bool] = {}  # a pre-candidate's real votes of this term
        self.progress: dict[NodeId, Progress] = {}  # empty unless leader
        self.departing: dict[NodeId, Progress] = {}  # they hear once more that they left
        self.transfer: Transfer | None = None
        self.failed_successors: set[NodeId] = set()  # in this term they did not take over
        self.is_resigning = False  # a leader that its own change of the membership removed
        self.reads = ReadQueue()

        self.messages: list[Message] = []
        self.messages_after_sync: list[Message] = []
        self.receipts: list[Receipt] = []
        self.read_states: list[ReadState] = []
        self.events: list[Event] = []
        self.chunks: list[InstallSnapshot] = []
        self.chunks_wanted: list[ChunkWanted] = []

        self.memberships = MembershipHistory(base.index, membership, entries)
        self.is_removed = False
        self.use_latest_membership()
        self.on_membership_committed()

    @property
    def node(self) -> NodeId:
        return self.options.node

    # --- log ---

    def append_entry(self, kind: EntryKind, data: bytes) -> EntryId:
        """A leader puts one entry at the end of its log; ``flush`` sends it."""
        entry = Entry(self.term, Index(self.log.last_index + 1), kind, data)
        self.log.append(entry)
        if kind is EntryKind.MEMBERSHIP:
            self._adopt_memberships((entry,))
        return entry.id

    def splice_entries(self, prev: Index, entries: Sequence[Entry]) -> Index | None:
        """A follower takes its leader's entries; see ``RaftLog.splice``.

        ``ValueError`` for a membership that this release cannot read.
        """
        removed = self.log.splice(prev, entries)
        if removed is not None and self.memberships.latest_index >= removed:
            self.memberships.truncate(removed)
            self._change_membership()
        self._adopt_memberships(entries)
        return removed

    def _adopt_memberships(self, entries: Sequence[Entry]) -> None:
        for entry in entries:
            if entry.kind is EntryKind.MEMBERSHIP and self.memberships.add(entry):
                self._change_membership()

    def _change_membership(self) -> None:
        before = self.membership
        self.use_latest_membership()
        if self.membership != before:
            index = self.memberships.latest_index
            self.emit(EventKind.MEMBERSHIP, reason=f"since {index}: {self.membership.describe()}")

    def commit_to(self, index: Index) -> None:
        """Everything up to ``index`` is decided; so is, maybe, another membership."""
        self.log.commit = index
        if self.pending_change_index is not None and self.pending_change_index <= index:
            self.on_membership_committed()

    def compact_log(self, index: Index) -> None:
        """Entries up to ``index`` leave memory."""
        if index > self.log.base.index:
            self.log.compact(index)
            self.memberships.compact(index)

    def restart_log(self, snapshot: Snapshot) -> None:
        """The log begins anew behind a snapshot whose state was loaded."""
        self.log.restart(snapshot.last)
        self.rebase = snapshot.last
        self.restarted = snapshot.last.index
        self.snapshot = snapshot
        self.has_lost_snapshot = False
        self.memberships.restart(snapshot.last.index, snapshot.membership)
        self._change_membership()
        self.on_membership_committed()

    # --- membership ----------------------------------------------------------------------

    def use_latest_membership(self) -> None:
        """The latest in the log is in force, decided or not (§4.1)."""
        membership, node = self.memberships.latest, self.node
        self.membership = membership
        self.peers = membership.peers_of(node)
        self.voting_peers = tuple(peer for peer in self.peers if membership.is_voter(peer))
        self.quorums = quorums_of(membership, node)
        self.pending_change_index = self.memberships.after(self.log.commit)
        if self.role is Role.LEADER:
            self.refresh_progress()

    def on_membership_committed(self) -> None:
        """The commit index passed an entry that changes the membership."""
        commit = self.log.commit
        self.pending_change_index = self.memberships.after(commit)
        decided = self.memberships.at(commit)
        was_here = decided != EMPTY_MEMBERSHIP and added_at_index(self.node) <= commit
        if was_here and self.node not in decided.members and not self.is_removed:
            self.is_removed = True
            self.emit(EventKind.REMOVED, reason="it is no member of its cluster any more")
        if self.role is Role.LEADER:
            self.refresh_progress()

    def may_campaign(self) -> bool:
        """Only a voter that is fit to lead.

        One that is leaving still may until that is decided: perhaps nobody else who could
        complete the change has as much of the log (§4.2.2).
        """
        if not self.is_eligible:
            return False
        return any(m.is_voter(self.node) for m in self.memberships.since(self.log.commit))

    # --- followers -----------------------------------------------------------------------

    def refresh_progress(self) -> None:
        """A leader follows up all members, and those leaving until that is decided."""
        known = self.memberships.since(self.log.commit)
        members = dict.fromkeys(m for one in reversed(known) for m in one.peers_of(self.node))
        before = self.progress
        self.progress = {peer: before.get(peer) or self._new_progress() for peer in members}
        for peer in before.keys() - members.keys():
            before[peer].due = True
            self.departing[peer] = before[peer]

    def _new_progress(self) -> Progress:
        return Progress(
            Index(self.log.last_index + 1),
            inflight_max=self.options.inflight_appends_max,
            inflight_bytes_max=self.options.inflight_bytes_max,
        )

    # --- outboxes --------------------------------------------------------------------

    def send(self, message: Message) -> None:
        """For messages that promise nothing about this node's disk."""
        self.messages.append(message)

    def send_after_sync(self, message: Message) -> None:
        """For messages that promise what ``term``, ``vote`` and the log are now (§3.8)."""
        if isinstance(message, AppendResponse) and message.success:
            self._supersede_acknowledgement(message)
        self.messages_after_sync.append(message)

    def _supersede_acknowledgement(self, message: AppendResponse) -> None:
        """One acknowledgement covers the earlier ones that wait for the same sync."""
        if not self.messages_after_sync:
            return
        earlier = self.messages_after_sync[-1]
        if (
            isinstance(earlier, AppendResponse)
            and earlier.success
            and earlier.to == message.to
            and earlier.term == message.term
            and earlier.match <= message.match
            and earlier.round <= message.round
        ):
            self.messages_after_sync.pop()

    def emit(
        self,
        kind: EventKind,
        node: NodeId | None = None,
        reason: str = "",
        *,
        is_transfer: bool = False,
    ) -> None:
        self.events.append(Event(kind, self.term, node, reason, is_transfer))

    def take_messages(self) -> Sequence[Message]:
        """Those that may leave at once, before ``ready()`` puts the rest together."""
        messages, self.messages = self.messages, []
        return messages

    def clear_outboxes(self) -> None:
        """``ready()`` took what they held."""
        self.messages.clear()
        self.receipts.clear()
        self.read_states.clear()
        self.events.clear()
        self.chunks.clear()
        self.chunks_wanted.clear()

    # --- roles -----------------------------------------------------------------------

    def restart_election_timer(self, *, is_contested: bool = False) -> None:
        """A fresh random timeout each time, so that split votes resolve (§3.4).

        A node that ran before may have been started with all others, and then nobody leads. So its
        first timeout is about one heartbeat long, the next one two, and so on up to a whole one:
        pre-votes see to it that haste disturbs no leader (§9.6). It ends when the contest is on:
        somebody leads, or real votes are on their way.
        """
        low, high = self.options.election_ticks_min, self.options.election_ticks_max
        if is_contested or self._startup_ticks >= low:
            self._startup_ticks = 0
        if self._startup_ticks:
            low, high = self._startup_ticks, min(2 * self._startup_ticks, high)
            self._startup_ticks *= 2
        self.is_contested = is_contested
        self.election_elapsed = 0
        self.election_timeout = self._random_ticks(low, high)

    @property
    def election_deadline(self) -> int:
        """The election timeout, extended by the current delays.

        During an election the random part grows as well: split votes are only resolved if it is
        large compared with the time that a campaign takes (§9.2). Pre-votes are repeated at the
        configured interval, so that the end of a partition is noticed quickly.
        """
        if self.leader is not None:
            return self.election_timeout + self.delays.silence_ticks
        if not self.is_contested:
            return self.election_timeout
        low, high = self.options.election_ticks_min, self.options.election_ticks_max
        extra = self.delays.election_ticks
        spread = extra * max(self.election_timeout - low, 0) // max(high - low, 1)
        return self.election_timeout + extra + spread

    @property
    def is_persisting_vote(self) -> bool:
        """Whether this node has voted in an undecided election, and the vote is not durable yet."""
        if self.leader is not None or self.vote is None:
            return False
        return (self.term, self.vote) != (self.durable.term, self.durable.vote)

    def shorten_election_timeout(self) -> None:
        """Votes were split: if nobody leads soon, run again before a whole timeout is over.

        At random again (§3.4), and not before those votes that can still decide had the time to
        come: about as long as it took this candidate to vote for itself and hear of another.
        Then pre-votes see to it that haste disturbs no leader (§9.6).
        """
        if self.delays.election_ticks:
            return
        low = self.options.heartbeat_ticks + 2 * self.election_elapsed
        wait = self._random_ticks(low, low + self.options.election_ticks_min)
        self.election_timeout = min(self.election_timeout, self.election_elapsed + wait)

    def become_follower(self, term: Term, leader: NodeId | None, reason: str) -> None:
        """Follow ``leader`` (if known) in ``term``; whatever this node led is over."""
        assert term >= self.term, "terms never go back"
        if self.role is Role.LEADER:
            self._clear_leadership(reason)
        if term > self.term:
            self.term, self.vote, self.leader = term, None, None
            self.has_deferred = False
        self.role = Role.FOLLOWER
        self.votes, self.earlier_votes = {}, {}
        self.restart_election_timer()
        self.follow(leader)

    def follow(self, leader: NodeId | None) -> None:
        """Note who leads this term; tell it once."""
        if leader is not None and leader != self.leader:
            self.emit(EventKind.FOLLOW, leader)
            if self._startup_ticks:
                self.restart_election_timer(is_contested=True)
        self.leader = leader

    def _clear_leadership(self, reason: str) -> None:
        self.emit(EventKind.STEP_DOWN, reason=reason)
        self.progress = {}
        self.departing = {}
        self.transfer = None
        self.failed_successors = set()
        self.is_resigning = False
        self.chunks_wanted.clear()
        for request in self.reads.drop():
            self.respond_to_read(request, None)

    # --- reads -----------------------------------------------------------------------

    @property
    def has_committed_in_term(self) -> bool:
        """An entry of its own term is committed: only then a leader knows what is (§4.1, §6.4)."""
        return self.log.term_at(self.log.commit) == self.term

    def respond_to_read(self, request: ReadRequest, index: Index | None) -> None:
        """Tell whoever asked: safe at ``index``, or (None) ask again."""
        if request.origin == self.node:
            self.read_states.append(ReadState(request.ticket, index))
            return
        follower = self.progress.get(request.origin)
        if follower is not None and index is not None:
            follower.awaits = max(follower.awaits, index)
        self.send(
            ReadIndexResponse(
                to=request.origin,
                sender=self.node,
                term=self.term,
                ticket=request.ticket,
                index=index,
            )
        )
