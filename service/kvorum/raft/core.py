"""The protocol machine: ticks, messages and requests in, ``Ready`` out.

The package's docstring shows how it is driven. At most one save is out; everything else goes on
meanwhile. A node that has a snapshot on disk begins with ``core.offer(snapshot, …)``: followers
may need it.
"""

import sys
from collections.abc import Sequence
from typing import assert_never

from kvorum.raft import compaction, election, read_only, replication, transfer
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
from kvorum.raft.state import ReadRequest, State
from kvorum.raft.types import (
    ORIGIN,
    CoreOptions,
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
    always_introduced,
)

# --- receiving:
# What each message does to this node: whose term counts, and who takes it from here.
#
# Terms are settled here and nowhere else (§3.3). Whoever leads a term is followed and whoever
# campaigns is answered, member or not: our own membership may be behind (§4.1). Answers count
# only from members.


def _step(state: State, message: Message) -> None:
    match message:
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


def _adopt_term(state: State, term: Term, reason: str) -> None:
    """A later term ends whatever we were doing (§3.3)."""
    if term > state.term:
        state.become_follower(term, None, reason)


# --- consensus -----------------------------------------------------------------------


def _on_leader_message(state: State, message: AppendEntries | InstallSnapshot) -> None:
    is_own_term = message.term == state.term and state.role is Role.LEADER
    if message.term < state.term or is_own_term:
        replication.reject_stale_leader(state, message)
        return
    if message.term > state.term or state.role is not Role.FOLLOWER:
        state.become_follower(message.term, message.sender, f"{message.sender} leads")
    else:
        state.follow(message.sender)
    if isinstance(message, AppendEntries):
        replication.on_append_entries(state, message)
    else:
        replication.on_install_snapshot(state, message)


def _on_response(
    state: State, response: AppendResponse | InstallSnapshotResponse | VoteResponse
) -> None:
    if response.term > state.term and not _is_granted_pre_vote(response):
        _adopt_term(state, response.term, f"{response.sender} is in term {response.term}")
    elif response.term < state.term:
        return
    elif isinstance(response, VoteResponse):
        election.on_vote(state, response)
    elif state.role is not Role.LEADER:
        return
    elif isinstance(response, AppendResponse):
        replication.on_append_response(state, response)
    else:
        compaction.on_response(state, response)


def _is_granted_pre_vote(response: AppendResponse | InstallSnapshotResponse | VoteResponse) -> bool:
    """A granted pre-vote speaks of the term that was asked for."""
    return isinstance(response, VoteResponse) and response.pre and response.granted


def _on_request_vote(state: State, request: RequestVote) -> None:
    if request.term < state.term:
        reason = "its term is old"
    elif request.term > state.term and election.has_live_leader(state) and not request.transfer:
        reason = f"{state.leader} is alive"
    elif election.has_no_term_or_entry(state) and request.last != ORIGIN:
        reason = "this node has no log yet"
    else:
        if not request.pre:
            _adopt_term(state, request.term, f"{request.sender} campaigns")
        reason = election.check_vote(state, request)
    election.respond_to_vote(state, request, reason)


def _on_timeout_now(state: State, message: TimeoutNow) -> None:
    if message.term < state.term:
        return  # somebody else was elected meanwhile
    _adopt_term(state, message.term, f"{message.sender} leads")
    election.on_timeout_now(state)


# --- what one node asks of another ---------------------------------------------------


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
    match message:
        case Propose():
            _on_propose(state, message)
        case ProposeResponse():
            state.receipts.append(Receipt(message.ticket, message.entry, message.refusal))
        case ReadIndex():
            read_only.on_read_index(state, message)
        case ReadIndexResponse():
            state.read_states.append(ReadState(message.ticket, message.index))
        case TransferLeadership():
            if message.sender in state.progress:
                transfer.begin(state, message.target)  # whoever asked sees if the leader stays
        case StateHash() | StatusNote():
            pass  # no part of consensus: the driver sees to them
        case _:
            assert_never(message)


def _on_propose(state: State, proposal: Propose) -> None:
    entry, refusal = None, ""
    follower = state.progress.get(proposal.sender)
    if follower is not None:
        entry, refusal = replication.propose(state, proposal.data, proposal.kind)
        if entry is not None:
            follower.awaits = entry.index
    state.send(
        ProposeResponse(
            to=proposal.sender,
            sender=state.node,
            term=state.term,
            ticket=proposal.ticket,
            entry=entry,
            refusal=refusal,
        )
    )


# --- core

COMMITTED_MAX = 512
COMMITTED_BYTES_MAX = 256 << 10
"""What one ``ready()`` hands out at most, so that applying yields to other work."""


class Core:
    def __init__(  # noqa: PLR0917 - all that a node begins with, most of it from its disk
        self,
        options: CoreOptions,
        membership: Membership,
        random_ticks: RandomTicks,
        hard_state: HardState,
        entries: Sequence[Entry] = (),
        base: EntryId = ORIGIN,
        *,
        is_introduced: IsIntroduced = always_introduced,
    ) -> None:
        """Resume from what the disk holds; a new node has an empty state and no entries.

        ``base`` is the last entry that the snapshot on disk covers, ``membership`` the one in
        force there, and ``entries`` follow it. Only learners for which ``is_introduced`` holds
        become voters. ``ValueError`` for an entry that this release cannot read.
        """
        self.state = State(
            options,
            membership,
            hard_state,
            entries,
            random_ticks,
            base=base,
            is_introduced=is_introduced,
        )
        self.log_bytes_max = sys.maxsize
        """Beyond it entries that nobody is known to need leave memory; may change at any time."""
        self._saving: Save | None = None

    # --- inputs ----------------------------------------------------------------------

    def tick(self) -> None:
        """One unit of time passed."""
        state = self.state
        state.election_elapsed += 1
        if state.role is Role.LEADER:
            replication.tick(state)
        elif state.election_elapsed >= state.election_deadline and not state.is_persisting_vote:
            election.on_election_timeout(state)

    def step(self, message: Message) -> None:
        """Handle one message from another node.

        ``ValueError`` for an entry that this release cannot read: the node must stop.
        """
        assert message.to == self.state.node, "the transport delivers only our own messages"
        _step(self.state, message)

    def propose(self, ticket: Ticket, data: bytes, kind: EntryKind = EntryKind.COMMANDS) -> None:
        """Append ``data``, or ask the leader to; the receipt comes with a later ``ready``.

        A batch of commands, with ``MEMBERSHIP`` an encoded change, with ``LEVEL`` (a leader's
        own only) a level. No receipt comes if the leader's response is lost: the outcome is then
        unknown.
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
                )
            )

    def read_index(self, ticket: Ticket) -> None:
        """Ask at which index a read is linearizable (§6.4); use each ticket once."""
        state = self.state
        if state.role is Role.LEADER:
            state.reads.add(ReadRequest(state.node, ticket))
        elif state.leader is None:
            state.read_states.append(ReadState(ticket, None))
        else:
            state.send(
                ReadIndex(to=state.leader, sender=state.node, term=state.term, ticket=ticket)
            )

    # --- leadership ------------------------------------------------------------------

    def transfer(self, target: NodeId | None) -> str:
        """Hand leadership to ``target``, None: to the best voter (§3.10); "" or reason not.

        A follower asks the leader, and learns nothing of a refusal.
        """
        state = self.state
        if state.role is Role.LEADER:
            return transfer.begin(state, target)
        if state.leader is None:
            return "no leader is known"
        state.send(
            TransferLeadership(to=state.leader, sender=state.node, term=state.term, target=target)
        )
        return ""

    def set_eligible(self, eligible: bool) -> None:
        """Whether this node is fit to lead: if not, it neither campaigns nor stays leader."""
        state = self.state
        state.is_eligible = eligible
        if not eligible and state.role is not Role.FOLLOWER:
            state.become_follower(state.term, None, "it is not fit to lead")

    # --- snapshots and membership ----------------------------------------------------

    def install(self, snapshot: Snapshot) -> bool:
        """The state machine of a snapshot from the leader was loaded: the log restarts there.

        Call it in the turn that puts the state machine in place. False: the log has come as
        far by itself, and the loaded state machine must be dropped.
        """
        return replication.install(self.state, snapshot)

    def offer(self, snapshot: Snapshot, keep_from: Index) -> None:
        """``snapshot`` is complete on this node's disk, so followers may be sent it.

        Entries below ``keep_from`` leave memory as far as it covers them and they are
        applied and durable here.
        """
        compaction.offer(self.state, snapshot, keep_from)

    def withdraw(self, snapshot: Snapshot) -> None:
        """``snapshot``, offered once, turned out to be unreadable: nobody is sent it any more.

        Followers that need one wait until another is offered.
        """
        compaction.withdraw(self.state, snapshot)

    @property
    def lacks_snapshot(self) -> bool:
        """The newest one was withdrawn, or it does not help a follower that needs one."""
        return self.state.has_lost_snapshot or compaction.is_needed(self.state)

    @property
    def sending(self) -> tuple[Snapshot, ...]:
        """Snapshots on their way to followers: their files are still needed."""
        found = (progress.snapshot for progress in self.state.progress.values())
        return tuple(dict.fromkeys(snapshot for snapshot in found if snapshot is not None))

    @property
    def membership(self) -> Membership:
        """The latest one in the log, decided or not: it is in force (§4.1)."""
        return self.state.membership

    def membership_at(self, index: Index) -> Membership:
        """The one in force at ``index``, which is not below the beginning of the log."""
        return self.state.memberships.at(index)

    # --- outputs ---------------------------------------------------------------------

    def ready(self, committed_max: int = COMMITTED_MAX) -> Ready:
        """Take everything that is to be done now, with at most so many committed entries."""
        state = self.state
        if state.role is Role.LEADER:
            replication.flush(state)
        save = None if self._saving else self._next_save()
        committed = self.take_committed(committed_max)
        compaction.trim(state, self.log_bytes_max)
        state.log.free_dropped()
        ready = Ready(
            tuple(state.messages),
            save,
            committed,
            tuple(state.receipts),
            tuple(state.read_states),
            tuple(state.events),
            tuple(state.chunks),
            tuple(state.chunks_wanted),
        )
        state.clear_outboxes()
        return ready

    def take_committed(self, limit: int) -> tuple[Entry, ...]:
        """Some committed entries by themselves, at most ``limit``: each is handed out once."""
        return self.state.log.take_committed(limit, COMMITTED_BYTES_MAX)

    def _next_save(self) -> Save | None:
        """Collect what the disk lacks; without such, nothing waits for a sync."""
        state = self.state
        entries = state.log.unstable(state.options.save_bytes_max)
        waiting: tuple[Message, ...] = ()
        if not entries or entries[-1].index == state.log.last_index:
            # Otherwise they promise more than this save holds.
            waiting = tuple(state.messages_after_sync)
            state.messages_after_sync.clear()
        changed = (state.term, state.vote) != (state.durable.term, state.durable.vote)
        if not entries and not changed and state.rebase is None:
            state.messages.extend(waiting)
            return None
        # The hint covers only what the disk holds before this save, so that it is true
        # whatever part of the save a crash leaves.
        commit = min(state.log.commit, state.log.stable)
        hard_state = HardState(state.term, state.vote, commit)
        self._saving = Save(hard_state, entries, waiting, state.rebase)
        return self._saving

    def advance(self, save: Save) -> None:
        """``save`` is durable: its promises may leave, and our own ack counts (§10.2.1)."""
        assert save is self._saving, "saves become durable one at a time, in order"
        state = self.state
        self._saving = None
        election.on_durable(state, save.hard_state)
        state.messages.extend(save.messages)
        if save.base == state.rebase:
            state.rebase = None
        # With a snapshot installed meanwhile, the next save makes void what this one wrote.
        if save.entries and state.rebase is None:
            state.log.saved(save.entries[-1].id)
            if state.role is Role.LEADER:
                replication.advance_commit(state)

    def has_more(self) -> bool:
        """Whether committed entries are left over for another ``ready``."""
        return self.state.log.applied < self.state.log.commit


# --- quiet_time:
# How long a core has nothing to do by itself, so that its driver may rest.


def quiet_ticks(state: State) -> int:
    """After how many ticks, one at least, something happens if nothing comes in till then."""
    if state.role is Role.LEADER:
        due = _leader_quiet_ticks(state)
    else:
        due = state.election_deadline - state.election_elapsed
    return max(due, 1)


def _leader_quiet_ticks(state: State) -> int:
    reads = state.reads
    awaits_witnesses = reads.checking and reads.witnesses is not None  # else everybody was asked
    if awaits_witnesses or state.transfer is not None or state.membership.heirs:
        return 1
    commit = state.log.commit
    for progress in state.progress.values():
        if progress.commit_sent < commit or progress.state is ProgressState.SNAPSHOT:
            return 1
    return state.options.heartbeat_ticks - state.heartbeat_elapsed
