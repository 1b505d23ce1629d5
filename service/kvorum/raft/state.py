"""The mutable state of one Raft member, and the transitions that several rules share.

The rules themselves are functions in the other modules. They modify a ``State`` and queue their
output in its outboxes, which ``Core.ready`` drains.
"""

from collections.abc import Sequence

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
    APPLIED,
    ORIGIN,
    CoreOptions,
    Delays,
    Entry,
    EntryId,
    EntryKind,
    HardState,
    Index,
    NodeId,
    RandomTicks,
    ReadRequest,
    RegisteredAt,
    Role,
    Term,
    Transfer,
)


class ReadQueue:
    """The leader's pending ReadIndex requests, batched into confirmation rounds (§6.4).

    At most one round is in progress. Requests that arrive during it form the next batch. Round
    numbers are never reused within a term, so a late response to an earlier round cannot confirm a
    later read.
    """

    def __init__(self) -> None:
        self.round = 0
        self.forming: list[ReadRequest] = []  # wait for the next round
        self.checking: list[ReadRequest] = []  # wait for a quorum to confirm the current round
        self._index = Index(0)
        self.waited_ticks = 0  # the age of the current round
        self.quorum_peers: frozenset[NodeId] | None = None  # the peers to contact; None means all

    def asks(self, peer: NodeId) -> bool:
        """Return whether ``peer`` must be sent a heartbeat to confirm a new ReadIndex round."""
        return self.quorum_peers is None or peer in self.quorum_peers

    def add(self, request: ReadRequest) -> None:
        self.forming.append(request)

    def start_round(self, index: Index) -> bool:
        """Start a ReadIndex round if reads are waiting and none is active; return whether it did.

        ``index`` becomes the read index of the batch. It must be the leader's current
        ``visible_index``, and the leader must have committed an entry in its term.
        """
        if self.checking or not self.forming:
            return False
        self.round += 1
        self.waited_ticks = 0
        self._index = index
        self.checking, self.forming = self.forming, []
        return True

    def confirm(self) -> tuple[Index, Sequence[ReadRequest]]:
        """End the ReadIndex round that a quorum confirmed. Return its read index and requests."""
        assert self.checking, "a round must be in progress"
        confirmed, self.checking = self.checking, []
        return self._index, confirmed

    def drop(self) -> Sequence[ReadRequest]:
        """Remove and return all pending ReadIndex requests, when the leader steps down."""
        dropped = self.checking + self.forming
        self.checking, self.forming = [], []
        return dropped


class State:
    """All persistent and volatile state of a member (Figure 3.1), and its pending output."""

    def __init__(
        self,
        options: CoreOptions,
        membership: Membership,
        hard_state: HardState,
        entries: Sequence[Entry],
        random_ticks: RandomTicks,
        *,
        base: EntryId,
        registered_at: RegisteredAt,
    ) -> None:
        self.options = options
        self.node = options.node
        self.registered_at = registered_at
        self.log = RaftLog(entries, hard_state.commit, base)
        self.snapshot: Snapshot | None = None  # the latest one that can be sent to followers
        self.has_lost_snapshot = False  # it was withdrawn and has not been replaced
        self.restarted = base.index  # the log's base at startup or after the last install
        self.rebase: EntryId | None = None  # a new base that is not on disk yet
        self.role = Role.FOLLOWER
        # An installed snapshot becomes durable before its term is written to the log, so after a
        # crash the snapshot's term may be the higher one.
        self.term = max(hard_state.term, base.term)
        self.vote = hard_state.vote if self.term == hard_state.term else None
        self.leader: NodeId | None = None
        self.leader_commit = Index(0)  # the leader's commit index, which may exceed ours
        self.durable = hard_state  # the term and vote on disk

        self.is_eligible = True  # may campaign and lead
        self.election_elapsed = 0  # ticks since the last leader message or timer restart
        self.heartbeat_elapsed = 0
        self.lag_check_elapsed = 0  # a leader measures lag every half election timeout
        self._random_ticks = random_ticks
        # Shortens the first timeouts after a restart; see restart_election_timer().
        self._startup_ticks = options.heartbeat_ticks if options.has_run else 0
        self.delays = Delays()
        self.is_contested = False  # the timer is waiting for the outcome of an election
        self.has_deferred = False  # to another node's pre-vote, in this election
        self.election_timeout = 0
        self.restart_election_timer()

        self.votes: dict[NodeId, bool] = {}  # responses in the current campaign
        self.earlier_votes: dict[NodeId, bool] = {}  # real votes of a campaign that timed out
        self.progress: dict[NodeId, Progress] = {}  # empty unless leader
        self.departing: dict[NodeId, Progress] = {}  # removed members that get one last message
        self.transfer: Transfer | None = None
        self.failed_successors: set[NodeId] = set()  # targets of failed transfers in this term
        self.is_resigning = False  # this leader's own removal is committed
        self.reads = ReadQueue()

        # See kvorum.raft.early_commit.
        self.wants_reports = False  # set by the driver; it affects only latency
        self.leader_durable = ORIGIN  # the term and durable index of the last report received
        self.report_wanted = Index(0)  # on the leader: the last entry that a follower asked about
        self.reported = Index(0)  # on the leader: the durable index that its messages carry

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

    # --- Log --------------------------------------------------------------------------
    # The membership is derived from the log (§4.1), so the rules must change the log's entries and
    # commit index through the following methods.

    @property
    def membership_index(self) -> Index:
        """The log index of ``membership``, or 0 for the initial one."""
        return self.memberships.latest_index

    @property
    def committed_membership(self) -> Membership:
        """The membership at the commit index."""
        return self.memberships.at(self.log.commit)

    def append_entry(self, kind: EntryKind, data: bytes) -> EntryId:
        """Append a new entry to the leader's log. ``replication.flush`` sends it later."""
        assert self.role is Role.LEADER, "only a leader creates entries (§3.5)"
        entry = Entry(self.term, Index(self.log.last_index + 1), kind, data)
        self.log.append(entry)
        if kind is EntryKind.MEMBERSHIP and self.memberships.add(entry):
            self._change_membership()
        return EntryId(entry.term, entry.index)

    def splice_entries(self, prev: Index, entries: Sequence[Entry]) -> Index | None:
        """Add the leader's entries to a follower's log, as ``RaftLog.splice`` does.

        If a membership entry is truncated, the previous membership applies again (§4.1). Raises
        ``ValueError`` if this release cannot read a new membership.
        """
        assert self.role is Role.FOLLOWER, "a leader never overwrites its log (Figure 3.2)"
        removed = self.log.splice(prev, entries)
        if removed is not None and self.memberships.latest_index >= removed:
            self.memberships.truncate(removed)
            self._change_membership()
        for entry in entries:
            if entry.kind is EntryKind.MEMBERSHIP and self.memberships.add(entry):
                self._change_membership()
        return removed

    def _change_membership(self) -> None:
        before = self.membership
        self.use_latest_membership()
        if self.membership != before:
            index = self.memberships.latest_index
            self.emit(EventKind.MEMBERSHIP, reason=f"since {index}: {self.membership.describe()}")

    def commit_to(self, index: Index) -> None:
        """Set the commit index, and handle any membership change that it commits."""
        assert index >= self.log.commit, "the commit index never decreases (Figure 3.1)"
        assert index <= self.log.last_index, "only entries in the log can be committed"
        self.log.commit = index
        if self.pending_change_index is not None and self.pending_change_index <= index:
            self.on_membership_committed()

    def compact_log(self, index: Index) -> None:
        """Drop the entries up to ``index`` from memory, unless they are already compacted."""
        if index > self.log.base.index:
            self.log.compact(index)
            self.memberships.compact(index)

    def restart_log(self, snapshot: Snapshot) -> None:
        """Replace the log and the membership with those of an installed snapshot."""
        self.log.restart(snapshot.last)
        self.rebase = snapshot.last
        self.restarted = snapshot.last.index
        self.snapshot = snapshot
        self.has_lost_snapshot = False
        self.memberships.restart(snapshot.last.index, snapshot.membership)
        self._change_membership()
        self.on_membership_committed()

    # --- Membership -------------------------------------------------------------------

    def use_latest_membership(self) -> None:
        """Switch to the latest membership in the log, whether or not it is committed (§4.1)."""
        membership, node = self.memberships.latest, self.node
        self.membership = membership
        self.peers = membership.peers_of(node)
        self.voting_peers = tuple(peer for peer in self.peers if membership.is_voter(peer))
        self.quorums = quorums_of(membership, node)
        # The index of the first uncommitted membership entry, or None.
        self.pending_change_index = self.memberships.after(self.log.commit)
        if self.role is Role.LEADER:
            self.refresh_progress()

    def on_membership_committed(self) -> None:
        """Handle a newly committed membership, which may have removed this node or a follower."""
        commit = self.log.commit
        self.pending_change_index = self.memberships.after(commit)
        committed = self.memberships.at(commit)
        had_joined = committed != EMPTY_MEMBERSHIP and added_at_index(self.node) <= commit
        if had_joined and self.node not in committed.members and not self.is_removed:
            self.is_removed = True
            self.emit(EventKind.REMOVED, reason="it is no longer a member of the cluster")
        if self.role is Role.LEADER:
            self.refresh_progress()

    def may_campaign(self) -> bool:
        """Return whether this node is an eligible voter, and may therefore start an election.

        A voter that is being removed may campaign until its removal is committed, because it may be
        the only node whose log is recent enough to complete the change (§4.2.2).
        """
        if not self.is_eligible:
            return False
        return any(m.is_voter(self.node) for m in self.memberships.since(self.log.commit))

    def is_registered(self, member: NodeId) -> bool:
        """Return whether an applied entry registers the member's data directory."""
        return self.registered_at(member) == APPLIED

    def refresh_progress(self) -> None:
        """Track the progress of every peer, including those whose removal is uncommitted."""
        known = self.memberships.since(self.log.commit)
        members = dict.fromkeys(
            peer for membership in reversed(known) for peer in membership.peers_of(self.node)
        )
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

    # --- Output -----------------------------------------------------------------------

    def send(self, message: Message) -> None:
        """Queue a message that does not depend on unsaved state, and can be sent immediately."""
        assert message.to != self.node, "a node sends no messages to itself"
        self.messages.append(message)

    def send_after_sync(self, message: Message) -> None:
        """Queue a message that must wait until the term, vote and log are durable (§3.8)."""
        assert message.to != self.node, "a node sends no messages to itself"
        if self.messages_after_sync and isinstance(message, AppendResponse) and message.success:
            self._supersede_acknowledgement(message)
        self.messages_after_sync.append(message)

    def _supersede_acknowledgement(self, message: AppendResponse) -> None:
        """Drop the last queued acknowledgement if ``message`` makes it redundant."""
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
        is_pre_vote: bool = False,
    ) -> None:
        """Queue an event, such as a vote or a leader change, for the driver to log."""
        self.events.append(Event(kind, self.term, node, reason, is_transfer, is_pre_vote))

    # --- Election timer and roles -----------------------------------------------------

    def restart_election_timer(self, *, is_contested: bool = False) -> None:
        """Restart the election timer with a new random timeout, to resolve split votes (§3.4).

        ``is_contested`` means that the timer now waits for the outcome of an election.

        After a restart the whole cluster may be without a leader, so the first timeout is only
        about one heartbeat interval, and doubles until it reaches the configured value. Pre-Vote
        keeps these early campaigns from disrupting a leader (§9.6). The short timeouts end once
        there is a leader or a real election.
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
        """The election timeout in ticks, including the extensions for a slow cluster.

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
        """Shorten the election timeout after a split vote, so that the next election starts sooner.

        The new timeout is random again (§3.4). It leaves time for outstanding votes, estimated from
        how long this candidate took to persist its vote and learn of a rival. If a leader is
        elected meanwhile, Pre-Vote keeps the early campaign from disrupting it (§9.6).
        """
        if self.delays.election_ticks:
            return
        low = self.options.heartbeat_ticks + 2 * self.election_elapsed
        wait = self._random_ticks(low, low + self.options.election_ticks_min)
        self.election_timeout = min(self.election_timeout, self.election_elapsed + wait)

    def become_follower(self, term: Term, leader: NodeId | None, reason: str) -> None:
        """Become a follower in ``term``, stepping down if necessary. ``leader`` may be unknown."""
        assert term >= self.term, "terms never go back"
        assert leader != self.node, "a node does not follow itself"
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
        """Record the leader of the current term, and emit an event if it is new."""
        if leader is not None and leader != self.leader:
            self.emit(EventKind.FOLLOW, leader)
            self.has_deferred = False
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
        self.report_wanted = self.reported = Index(0)
        self.chunks_wanted.clear()
        for request in self.reads.drop():
            self.respond_to_read(request, None)

    # --- Reads ------------------------------------------------------------------------

    @property
    def has_committed_in_term(self) -> bool:
        """Whether an entry of the current term is committed.

        Until then, a new leader's commit index may be too low. It must neither serve reads (§6.4)
        nor change the membership (§4.1).
        """
        return self.log.term_at(self.log.commit) == self.term

    @property
    def visible_index(self) -> Index:
        """On the leader, the highest index that any node can have committed in this term.

        This is the read index. It exceeds the commit index while followers may commit early.
        """
        return max(self.log.commit, self.reported)

    def respond_to_read(self, request: ReadRequest, index: Index | None) -> None:
        """Return the read index to the node that requested it. None means that it must retry."""
        if request.origin == self.node:
            self.read_states.append(ReadState(request.ticket, index, self.term))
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
