"""``Core``, the interface to the Raft state machine, and the dispatch of incoming messages.

The package's docstring shows how to drive a core.

All terms are compared here, before a message reaches the rule that handles it (§3.3). A node
follows any leader and responds to any candidate, even one that is not in its membership, because
that membership may be outdated (§4.1). Responses are only accepted from members.
"""

import sys
from collections.abc import Sequence
from typing import Final, assert_never, cast, get_args

from kvorum.raft import (
    compaction,
    early_commit,
    election,
    late_voters,
    read_only,
    replication,
    transfer,
)
from kvorum.raft.membership import Membership
from kvorum.raft.messages import (
    AppendEntries,
    AppendResponse,
    InstallSnapshot,
    InstallSnapshotResponse,
    Message,
    Propose,
    ProposeResponse,
    ReadIndex,
    ReadIndexResponse,
    ReadState,
    Ready,
    Receipt,
    RequestVote,
    Save,
    Snapshot,
    StateHash,
    StatusNote,
    TimeoutNow,
    TransferLeadership,
    VoteResponse,
)
from kvorum.raft.progress import ProgressState
from kvorum.raft.state import State
from kvorum.raft.types import (
    ORIGIN,
    CoreOptions,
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
    Ticket,
    always_registered,
)

COMMITTED_MAX: Final = 512
COMMITTED_BYTES_MAX = 256 << 10
"""Limits on the committed entries in one ``Ready``, so that applying them yields to other work."""

_Forwarded = Propose | ProposeResponse | ReadIndex | ReadIndexResponse
_FORWARDED: Final = frozenset(get_args(_Forwarded))
"""The messages that forward clients' requests to the leader, and their responses."""


class Core:
    """One member's Raft state machine. It is not thread-safe.

    The input methods only change state and queue output. After calling them, the driver must call
    ``ready`` and do the work that it returns.
    """

    def __init__(  # noqa: PLR0917 - the initial state, mostly read from disk
        self,
        options: CoreOptions,
        membership: Membership,
        random_ticks: RandomTicks,
        hard_state: HardState,
        entries: Sequence[Entry] = (),
        base: EntryId = ORIGIN,
        *,
        registered_at: RegisteredAt = always_registered,
    ) -> None:
        """Restore a member from its persistent state. A new member has an empty state and log.

        ``base`` is the last entry of the snapshot on disk, ``membership`` is the membership at that
        entry, and ``entries`` must directly follow it. If there is a snapshot, the caller must then
        pass it to ``offer``, because followers may need it. ``registered_at`` shows which learners
        can be promoted, and which initial voters have yet to join.

        Raises ``ValueError`` if this release cannot read an entry.
        """
        self.state = State(
            options,
            membership,
            hard_state,
            entries,
            random_ticks,
            base=base,
            registered_at=registered_at,
        )
        self.log_bytes_max = sys.maxsize
        """The memory limit for ``compaction.trim``. The driver may change it at any time."""
        self._commit_to_save = Index(0)
        self._saving: Save | None = None

    # --- Input ------------------------------------------------------------------------

    def tick(self) -> None:
        """Advance the logical clock by one tick. All timeouts are measured in ticks."""
        state = self.state
        state.election_elapsed += 1
        if state.role is Role.LEADER:
            replication.tick(state)
        elif state.election_elapsed >= state.election_deadline and not state.is_persisting_vote:
            election.on_election_timeout(state)

    def step(self, message: Message) -> None:
        """Handle a message from another node.

        Raises ``ValueError`` if this release cannot read an entry in it. The node must then stop.
        """
        state = self.state
        assert message.to == state.node, "the transport delivers only our own messages"
        match message:
            case _ if type(message) in _FORWARDED:  # This is faster than failing each pattern.
                _on_request(state, cast("_Forwarded", message))
            case AppendResponse() | InstallSnapshotResponse() | VoteResponse():
                if message.sender in state.progress or message.sender in state.peers:
                    _on_response(state, message)
            case AppendEntries() | InstallSnapshot():
                _on_leader_message(state, message)
            case RequestVote():
                _on_request_vote(state, message)
            case TimeoutNow():
                _on_timeout_now(state, message)
            case _:
                _on_request(state, message)

    def propose(self, ticket: Ticket, data: bytes, kind: EntryKind = EntryKind.COMMANDS) -> None:
        """Propose to append ``data`` to the log. A follower forwards it to the leader.

        ``data`` is a batch of commands, an encoded change (``MEMBERSHIP``), or a format level
        (``LEVEL``, on the leader only). A later ``Ready`` has a ``Receipt`` with the same ticket.
        If a forwarded proposal or its response is lost, there is no receipt. The caller must then
        time out and treat the outcome as unknown.
        """
        state = self.state
        if state.role is Role.LEADER:
            state.receipts.append(Receipt(ticket, *replication.propose(state, data, kind)))
        elif state.leader is None:
            state.receipts.append(Receipt(ticket, None))
        else:
            state.send(
                Propose(
                    to=state.leader,
                    sender=state.node,
                    term=state.term,
                    ticket=ticket,
                    data=data,
                    kind=kind,
                    wants_report=state.wants_reports,
                )
            )

    def read_index(self, ticket: Ticket) -> None:
        """Request the index at which a read is linearizable (§6.4).

        A later ``Ready`` has a ``ReadState`` with the same ticket, unless a message is lost. The
        caller must not reuse a ticket, because a delayed response would make a later read stale.
        """
        state = self.state
        if state.role is Role.LEADER:
            state.reads.add(ReadRequest(state.node, ticket))
        elif state.leader is None:
            state.read_states.append(ReadState(ticket, None))
        else:
            state.send(
                ReadIndex(to=state.leader, sender=state.node, term=state.term, ticket=ticket)
            )

    def has_unannounced_commit(self) -> bool:
        """Return whether :meth:`announce_commit` would send anything."""
        commit = self.state.log.commit
        for progress in self.state.progress.values():
            if progress.commit_sent < commit and progress.state is ProgressState.REPLICATE:
                return True
        return False

    def announce_commit(self) -> None:
        """Send the commit index to the followers that lack it, without waiting for a tick."""
        replication.broadcast_commit(self.state)

    # --- Leadership -------------------------------------------------------------------

    def transfer(self, target: NodeId | None) -> str:
        """Start a leadership transfer to ``target``, or to the best voter if it is None (§3.10).

        Returns the reason why it cannot start, or "". A follower forwards the request and is not
        notified if the leader rejects it, so the caller must watch for a change of leader.
        """
        state = self.state
        if state.role is Role.LEADER:
            return transfer.start(state, target)
        if state.leader is None:
            return "no leader is known"
        state.send(
            TransferLeadership(to=state.leader, sender=state.node, term=state.term, target=target)
        )
        return ""

    def set_eligible(self, eligible: bool) -> None:
        """Allow or forbid leadership. An ineligible node steps down and does not campaign."""
        state = self.state
        state.is_eligible = eligible
        if not eligible and state.role is not Role.FOLLOWER:
            state.become_follower(state.term, None, "it is not eligible to lead")

    def abandon_campaign(self) -> None:
        """Discard the votes of the current term, so that only a later election can elect this node.

        Pre-votes elect no leader, so a pre-candidate without real votes continues.
        """
        state = self.state
        if state.role is Role.CANDIDATE or state.earlier_votes:
            state.become_follower(state.term, None, "it has abandoned its campaign")

    # --- Snapshots and membership -----------------------------------------------------

    def install(self, snapshot: Snapshot) -> bool:
        """Reset the log to continue after a snapshot from the leader, which the caller has loaded.

        The caller must switch to the loaded state machine before it calls the core again. If the
        result is False, the log has caught up in the meantime, and the caller must discard the
        loaded state machine instead.
        """
        return replication.install(self.state, snapshot)

    def offer(self, snapshot: Snapshot, keep_from: Index) -> None:
        """Make a snapshot available to followers. It must be complete on this node's disk.

        Entries below ``keep_from`` are dropped from memory if the snapshot covers them and they are
        applied and stable.
        """
        compaction.offer(self.state, snapshot, keep_from)

    def withdraw(self, snapshot: Snapshot) -> None:
        """Stop sending an offered snapshot that turned out to be unreadable.

        Followers that need a snapshot wait until the caller offers another one.
        """
        compaction.withdraw(self.state, snapshot)

    @property
    def lacks_snapshot(self) -> bool:
        """Whether a new snapshot is needed: the latest is unreadable, or too old for a follower."""
        return self.state.has_lost_snapshot or compaction.is_needed(self.state)

    @property
    def sending(self) -> tuple[Snapshot, ...]:
        """The snapshots that are being sent to followers. Their files must not be deleted."""
        found = (progress.snapshot for progress in self.state.progress.values())
        return tuple(dict.fromkeys(snapshot for snapshot in found if snapshot is not None))

    @property
    def membership(self) -> Membership:
        """The membership in effect: the latest in the log, committed or not (§4.1)."""
        return self.state.membership

    def joined_voters(self) -> list[NodeId]:
        """Return the voters that have joined, as far as this node's log shows."""
        return late_voters.joined_voters(self.state, self.state.membership.voters)

    def late_voters(self) -> set[NodeId]:
        """Return the voters that have yet to join, as far as this node's log shows."""
        return late_voters.late_voters(self.state)

    def membership_at(self, index: Index) -> Membership:
        """Return the membership in effect at ``index``, which must not be below the log's base."""
        return self.state.memberships.at(index)

    # --- Output -----------------------------------------------------------------------

    def ready(self, committed_max: int = COMMITTED_MAX) -> Ready:
        """Return the messages to send, state to persist and committed entries to apply next.

        At most ``committed_max`` committed entries are included. The caller must do all of this
        work, because nothing is returned twice. It may keep calling the core while a save is in
        progress. The next save is only returned after ``advance``.
        """
        state, log = self.state, self.state.log
        if state.role is Role.LEADER:
            replication.flush(state)
        save = None if self._saving else self._next_save()
        committed = log.take_committed(committed_max, COMMITTED_BYTES_MAX) if committed_max else ()
        if log.memory_bytes > self.log_bytes_max:
            compaction.trim(state, self.log_bytes_max)
        if log.dropped:
            log.free_dropped()
        ready = Ready(tuple(state.messages), save, committed)
        state.messages = []
        if state.receipts or state.read_states or state.events:
            ready.receipts, state.receipts = tuple(state.receipts), []
            ready.read_states, state.read_states = tuple(state.read_states), []
            ready.events, state.events = tuple(state.events), []
        if state.chunks or state.chunks_wanted:
            ready.chunks, state.chunks = tuple(state.chunks), []
            ready.chunks_wanted, state.chunks_wanted = tuple(state.chunks_wanted), []
        return ready

    def save_commit(self) -> None:
        """Have the current commit index saved, even if no entry or vote needs a save."""
        self._commit_to_save = self.state.log.commit

    def _next_save(self) -> Save | None:
        """Return the state that must be persisted next, or None if everything is durable.

        In that case, the messages that were waiting for a sync are released immediately.
        """
        state, log = self.state, self.state.log
        changed = (state.term, state.vote) != (state.durable.term, state.durable.vote)
        changed = changed or state.durable.commit < self._commit_to_save
        if log.stable == log.last_index and not changed and state.rebase is None:
            state.messages += state.messages_after_sync
            state.messages_after_sync = []
            return None
        entries = log.unstable(state.options.save_bytes_max)
        waiting: tuple[Message, ...] = ()
        if not entries or entries[-1].index == log.last_index:
            # Messages may acknowledge the whole log, so they wait for the save that completes it.
            waiting, state.messages_after_sync = tuple(state.messages_after_sync), []
        # The commit hint only covers entries that are already durable, so that it stays valid if a
        # crash interrupts this save.
        hard_state = HardState(state.term, state.vote, min(log.commit, log.stable))
        self._saving = Save(hard_state, entries, waiting, state.rebase)
        return self._saving

    def advance(self, save: Save) -> None:
        """Report that the entries and hard state in ``save`` have been synced to disk.

        ``save`` must come from the last ``Ready`` that had one. This releases the messages that
        waited for it (§3.8), and lets a leader count its own copy of the entries toward a majority
        (§10.2.1). The caller must then call ``ready`` again.
        """
        assert save is self._saving, "saves become durable one at a time, in order"
        state = self.state
        self._saving = None
        election.on_durable(state, save.hard_state)
        state.messages += save.messages
        if save.base == state.rebase:
            state.rebase = None
        # If a snapshot was installed during the write, the next save discards these entries.
        if save.entries and state.rebase is None:
            state.log.saved(save.entries[-1])
            if state.role is Role.LEADER:
                replication.advance_commit(state)
            else:
                early_commit.advance(state)

    def has_more(self) -> bool:
        """Return whether more committed entries are waiting for the next ``ready`` call."""
        return self.state.log.applied < self.state.log.commit


# --- Message dispatch -----------------------------------------------------------------


def _adopt_term(state: State, term: Term, reason: str) -> None:
    """Become a follower if ``term`` is higher than the current term (§3.3)."""
    if term > state.term:
        state.become_follower(term, None, reason)


def _on_leader_message(state: State, message: AppendEntries | InstallSnapshot) -> None:
    """Accept the sender as the leader and handle its message, unless its term is stale."""
    is_own_term = message.term == state.term and state.role is Role.LEADER
    if message.term < state.term or is_own_term:
        replication.reject_stale_leader(state, message)
        return
    if message.term > state.term or state.role is not Role.FOLLOWER:
        state.become_follower(message.term, message.sender, f"{message.sender} leads")
    elif message.sender != state.leader:
        state.follow(message.sender)
    if isinstance(message, AppendEntries):
        replication.on_append_entries(state, message)
    else:
        replication.on_install_snapshot(state, message)


def _on_response(
    state: State, response: AppendResponse | InstallSnapshotResponse | VoteResponse
) -> None:
    """Handle a peer's response: step down for a higher term, ignore a lower one, else dispatch."""
    if election.has_no_term_or_entry(state) and not _responds_to_pre_vote(state, response):
        return  # It is meant for a data directory that this member has lost (§3.8).
    if response.term > state.term and not _is_granted_pre_vote(response):
        _adopt_term(state, response.term, f"{response.sender} is in term {response.term}")
    elif response.term < state.term:
        return
    elif isinstance(response, VoteResponse):
        election.on_vote(state, response)
    elif state.role is not Role.LEADER:
        return
    elif late_voters.must_wait(state, response.sender):
        return  # Late voters join one at a time, so this response is treated as lost.
    elif isinstance(response, AppendResponse):
        replication.on_append_response(state, response)
    else:
        compaction.on_response(state, response)


def _responds_to_pre_vote(
    state: State, response: AppendResponse | InstallSnapshotResponse | VoteResponse
) -> bool:
    """Return whether this responds to a pre-vote, the only request that an empty node sends."""
    return state.role is Role.PRE_CANDIDATE and isinstance(response, VoteResponse) and response.pre


def _is_granted_pre_vote(response: AppendResponse | InstallSnapshotResponse | VoteResponse) -> bool:
    """Return whether this is a granted pre-vote, whose future term must not be adopted."""
    return isinstance(response, VoteResponse) and response.pre and response.granted


def _on_request_vote(state: State, request: RequestVote) -> None:
    """Grant or reject a vote request. A pre-vote never changes this node's term (§9.6)."""
    if request.term < state.term:
        reason = "its term is old"
    elif request.term > state.term and election.has_live_leader(state) and not request.transfer:
        reason = f"{state.leader} is alive"
    elif election.has_no_term_or_entry(state) and not election.may_vote_when_empty(state, request):
        reason = "this node has no log yet"
    else:
        if not request.pre:
            _adopt_term(state, request.term, f"{request.sender} campaigns")
        reason = election.check_vote(state, request)
    election.respond_to_vote(state, request, reason)


def _on_timeout_now(state: State, message: TimeoutNow) -> None:
    if message.term < state.term:
        return  # Another election has started since.
    _adopt_term(state, message.term, f"{message.sender} leads")
    election.on_timeout_now(state)


def _on_request(
    state: State,
    message: Propose
    | ProposeResponse
    | ReadIndex
    | ReadIndexResponse
    | TransferLeadership
    | StateHash
    | StatusNote,
) -> None:
    """Handle a message that does not affect the term, such as a forwarded client request."""
    match message:
        case Propose():
            _on_propose(state, message)
        case ProposeResponse():
            state.receipts.append(Receipt(message.ticket, message.entry, message.rejection))
        case ReadIndex():
            read_only.on_read_index(state, message)
        case ReadIndexResponse():
            state.read_states.append(ReadState(message.ticket, message.index, message.term))
        case TransferLeadership():
            if message.sender in state.progress:
                transfer.start(state, message.target)  # The sender watches for a new leader.
        case StateHash() | StatusNote():
            pass  # These are not part of Raft. The driver handles them.
        case _:
            assert_never(message)


def _on_propose(state: State, proposal: Propose) -> None:
    """Append a follower's forwarded proposal if this node is its leader, and always respond."""
    entry, rejection = None, ""
    follower = state.progress.get(proposal.sender)
    if follower is not None:
        entry, rejection = replication.propose(state, proposal.data, proposal.kind)
        if entry is not None:
            follower.awaits = entry.index
            if proposal.wants_report:
                early_commit.request_report(state, proposal.sender, entry.index)
    state.send(
        ProposeResponse(
            to=proposal.sender,
            sender=state.node,
            term=state.term,
            ticket=proposal.ticket,
            entry=entry,
            rejection=rejection,
        )
    )


# --- Idle time ------------------------------------------------------------------------


def quiet_ticks(state: State) -> int:
    """Return the ticks (at least 1) until the next timer, such as a heartbeat or an election.

    An idle driver may sleep for that long, and then deliver the ticks together.
    """
    if state.role is Role.LEADER:
        due = _leader_quiet_ticks(state)
    else:
        due = state.election_deadline - state.election_elapsed
    return max(due, 1)


def _leader_quiet_ticks(state: State) -> int:
    reads = state.reads
    may_extend_round = reads.checking and reads.quorum_peers is not None
    if may_extend_round or state.transfer is not None or state.membership.learners_to_promote:
        return 1
    commit = state.log.commit
    for progress in state.progress.values():
        if progress.commit_sent < commit or progress.state is ProgressState.SNAPSHOT:
            return 1
    return state.options.heartbeat_ticks - state.heartbeat_elapsed
