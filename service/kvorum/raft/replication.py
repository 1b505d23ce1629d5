"""The leader's work: append, pipeline, commit, stay heard (§3.5, §3.6, §6.2).

Nothing is sent while messages are being handled. ``flush`` runs once per
``ready()`` and gives each follower at most what it needs: all new entries, the
commit index and the read round (:mod:`kvorum.raft.read_only`) together.
"""

from kvorum.raft import compaction, read_only, reconfiguration, transfer
from kvorum.raft.membership import Quorum, committed_index, is_majority
from kvorum.raft.messages import AppendEntries, AppendResponse, EventKind, InstallSnapshot, Snapshot
from kvorum.raft.progress import Progress, ProgressState
from kvorum.raft.state import ReadQueue, State
from kvorum.raft.types import ORIGIN, Entry, EntryId, EntryKind, Index, NodeId, Role

# --- replication

SMALL_ENTRY_FRACTION = 512
"""An entry is small if so many of them fit into what may wait."""


def become_leader(state: State) -> None:
    """Won: begin the term with a no-op, which lets older entries commit (§3.6.2)."""
    state.role = Role.LEADER
    state.leader = state.node
    state.votes, state.earlier_votes = {}, {}
    state.election_elapsed = 0
    state.heartbeat_elapsed = state.lag_check_elapsed = 0
    state.reads = ReadQueue()
    state.refresh_progress()
    state.emit(EventKind.LEADER)
    state.append_entry(EntryKind.NOOP, b"")


def propose(state: State, data: bytes, kind: EntryKind) -> tuple[EntryId | None, str]:
    """Append an entry, or the membership that a change leads to; else None, and perhaps reason.

    Nothing is taken while leadership is handed over, or while too much waits for a majority or for
    our own disk: a majority of others decides without that, and needs it as soon as one of them is
    lost. Small entries are taken for longer: whoever renews leases is not to lose them because
    others write much.
    """
    if state.transfer is not None or state.is_resigning:
        return None, ""
    if kind is EntryKind.MEMBERSHIP:
        return reconfiguration.propose(state, data)
    waiting_from = Index(min(state.log.commit, state.log.stable) + 1)
    bytes_max = state.options.uncommitted_bytes_max
    if len(data) <= bytes_max // SMALL_ENTRY_FRACTION:
        bytes_max *= 2
    if state.log.size_bytes(waiting_from) >= bytes_max:
        return None, ""
    return state.append_entry(kind, data), ""


def tick(state: State) -> None:
    """Heartbeats at their interval; timeout with those who do not answer."""
    state.heartbeat_elapsed += 1
    if state.heartbeat_elapsed >= state.options.heartbeat_ticks:
        state.heartbeat_elapsed = 0
        heartbeat(state)
    elif state.log.commit == state.log.last_index:
        broadcast_commit(state)
    read_only.tick(state)
    timeout = state.options.election_ticks_max + state.delays.silence_ticks
    state.lag_check_elapsed += 1
    is_half_time = state.lag_check_elapsed >= timeout // 2
    if is_half_time:
        state.lag_check_elapsed = 0
    for peer, progress in state.progress.items():
        progress.silent_ticks += 1
        if is_half_time:
            progress.expect(state.log.last_index)
        if progress.snapshot is not None:
            compaction.tick(state, peer, progress)
    if state.membership.heirs:
        reconfiguration.promote_heirs(state)
    transfer.tick(state)
    if state.election_elapsed >= timeout:
        state.election_elapsed = 0
        if not is_quorum_active(state):
            state.become_follower(state.term, None, "a majority is silent (CheckQuorum)")


# --- sending -------------------------------------------------------------------------


def flush(state: State) -> None:
    """Send every follower what is new for it, or a heartbeat if one is due."""
    read_only.begin(state)
    for peer, progress in state.progress.items():
        _flush_peer(state, peer, progress)
    if state.departing:
        _notify_removed(state)
    if state.transfer is not None:
        transfer.proceed(state)
    if state.is_resigning:
        reconfiguration.resign(state)


def _flush_peer(state: State, peer: NodeId, progress: Progress) -> None:
    log = state.log
    if progress.next <= log.base.index:
        compaction.ensure_snapshot(state, peer, progress)
    while progress.next <= log.last_index and progress.may_send_entries():
        entries = log.slice(progress.next, state.options.append_bytes_max)
        _send_append(state, peer, progress, entries)
        progress.sent(entries[-1].index, sum(len(entry.data) for entry in entries))
    is_awaited = progress.commit_sent < min(log.commit, progress.awaits)
    is_asked = progress.round_sent < state.reads.round and state.reads.asks(peer)
    if is_awaited or is_asked or progress.due:
        _send_append(state, peer, progress, ())


def _notify_removed(state: State) -> None:
    """Members that were removed hear it from us once: we do not answer them any more."""
    for peer, progress in state.departing.items():
        if progress.next > state.log.base.index:
            _flush_peer(state, peer, progress)
    state.departing = {}


def _send_append(
    state: State, peer: NodeId, progress: Progress, entries: tuple[Entry, ...]
) -> None:
    progress.due = False
    progress.commit_sent = state.log.commit
    progress.round_sent = state.reads.round
    state.send(
        AppendEntries(
            to=peer,
            sender=state.node,
            term=state.term,
            prev=_prev_entry(state, progress),
            entries=entries,
            commit=state.log.commit,
            round=state.reads.round,
        )
    )


def _prev_entry(state: State, progress: Progress) -> EntryId:
    """What precedes the next entry; with a snapshot under way, what every log begins with.

    That makes a heartbeat which any follower accepts, and learns nothing new from.
    """
    if progress.state is ProgressState.SNAPSHOT:
        return ORIGIN
    prev = Index(progress.next - 1)
    term = state.log.term_at(prev)
    assert term is not None, "next is at most one past the end of the log"
    return EntryId(term, prev)


def broadcast_commit(state: State) -> None:
    """Tell those who have not heard it yet how far the log is committed.

    Followers learn it from the next append for free, and at once if a client of
    theirs waits for it; the others need not hear of every commit in a message of
    its own, only soon. While something is undecided this is left alone: either more
    is appended, which brings it along, or the next heartbeat does.
    """
    for progress in state.progress.values():
        if progress.state is ProgressState.REPLICATE and progress.commit_sent < state.log.commit:
            progress.due = True


def heartbeat(state: State) -> None:
    """Every follower hears from us now, even if there is nothing to say (§3.4).

    To one that is probed, a heartbeat is a probe without entries: should the first one be lost,
    its answer serves as well, and a dead node costs no bytes.
    """
    state.reads.witnesses = None
    for progress in state.progress.values():
        progress.due = True


# --- hearing back --------------------------------------------------------------------


def on_append_response(state: State, response: AppendResponse) -> None:
    progress = state.progress[response.sender]
    if response.match > state.log.last_index or response.round > state.reads.round:
        return  # acknowledges what this leader never sent
    progress.mark_active()
    if response.round > progress.round_acked:
        progress.round_acked = response.round
        read_only.confirm(state)
    if response.success:
        _on_accepted(state, progress, response.match)
    elif response.conflict:
        _on_rejected(state, progress, response, response.conflict)


def _on_accepted(state: State, progress: Progress, match: Index) -> None:
    if progress.state is ProgressState.SNAPSHOT and match < state.log.base.index:
        return  # it still needs what is gone
    if progress.accepted(match) and match > state.log.commit:
        advance_commit(state)


def _on_rejected(
    state: State, progress: Progress, response: AppendResponse, conflict: EntryId
) -> None:
    if progress.is_below_acknowledged(conflict):
        state.emit(
            EventKind.LOST_ENTRIES,
            response.sender,
            f"it had acknowledged index {progress.match}",
        )
        progress.reset_match()
    if not progress.is_stale_rejection(response.rejected):
        retry = state.log.next_to_try(conflict)
        progress.rejected(min(retry, response.rejected))


def advance_commit(state: State) -> None:
    """Commit what every majority stores, if it is of our own term (§3.6.2, Figure 3.7)."""
    log = state.log
    index = _quorum_match(state, state.quorums[0])
    for quorum in state.quorums[1:]:
        index = min(index, _quorum_match(state, quorum))
    if index > log.commit and log.term_at(index) == state.term:
        state.commit_to(index)
        if state.membership.is_joint or not state.quorums[0].includes_self:
            reconfiguration.proceed(state)
            read_only.confirm(state)  # with fewer voters enough may have answered already


def _quorum_match(state: State, quorum: Quorum) -> Index:
    """What its majority stores. Our own disk counts up to ``stable``, not to the log's end."""
    progress = state.progress
    match = [progress[voter].match for voter in quorum.others]
    if quorum.includes_self:
        match.append(state.log.stable)
    return committed_index(match)


def is_quorum_active(state: State) -> bool:
    """Has every majority been heard since the last call (§6.2)?"""
    progress = state.progress
    is_active = is_majority(state.quorums, lambda voter: progress[voter].recent_active)
    for one in progress.values():
        one.recent_active = False
    return is_active


# --- following:
# The follower's work: make the log agree with the leader's (§3.5), or begin it anew (§5.3).


def on_append_entries(state: State, append: AppendEntries) -> None:
    """Entries or a heartbeat from the leader of our term."""
    state.election_elapsed = 0
    state.leader_commit = append.commit
    log = state.log
    skip = max(log.base.index - append.prev.index, 0)
    if not skip and not log.contains(append.prev):
        _reject_append(state, append)
        return
    # What a snapshot here covers is committed, hence the same in the leader's log.
    prev, entries = Index(append.prev.index + skip), append.entries[skip:]
    removed = state.splice_entries(prev, entries)
    if removed is not None:
        state.emit(EventKind.TRUNCATE, append.sender, f"from index {removed}")
    end = Index(prev + len(entries))
    state.commit_to(max(log.commit, min(append.commit, end)))
    match = end if entries else min(end, log.stable)
    _acknowledge(state, append.sender, match, append.round)


def _acknowledge(state: State, leader: NodeId, match: Index, read_round: int = 0) -> None:
    """Acknowledge what is durable.

    A heartbeat is answered at once with what the disk holds already; entries are
    acknowledged after the sync that stores them (§3.8).
    """
    response = AppendResponse(
        to=leader, sender=state.node, term=state.term, success=True, match=match, round=read_round
    )
    is_stable = match <= state.log.stable and state.rebase is None
    if is_stable and state.durable.term == state.term:
        state.send(response)
    else:
        state.send_after_sync(response)


def _reject_append(state: State, append: AppendEntries) -> None:
    """The log does not hold ``prev``: say where the leader should look next (§3.5)."""
    conflict = state.log.conflict_at(append.prev)
    state.emit(
        EventKind.REFUSE_APPEND,
        append.sender,
        f"no {append.prev.term}/{append.prev.index}: try {conflict.term}/{conflict.index}",
    )
    # A rejection promises nothing but the term. Behind a slow sync it would look like silence.
    send = state.send if state.durable.term == state.term else state.send_after_sync
    send(
        AppendResponse(
            to=append.sender,
            sender=state.node,
            term=state.term,
            success=False,
            rejected=append.prev.index,
            conflict=conflict,
            round=append.round,
        )
    )


def reject_stale_leader(state: State, message: AppendEntries | InstallSnapshot) -> None:
    """Refuse whoever does not lead our term: mostly the leader of an earlier one.

    With pre-vote a node that is ahead in term cannot depose it by campaigning, so
    it must learn from the answer that its time is over (§9.6).
    """
    state.emit(EventKind.REFUSE_APPEND, message.sender, f"it does not lead term {state.term}")
    state.send_after_sync(
        AppendResponse(
            to=message.sender,
            sender=state.node,
            term=state.term,
            success=False,
            rejected=message.prev.index if isinstance(message, AppendEntries) else Index(0),
        )
    )


# --- snapshots -----------------------------------------------------------------------


def on_install_snapshot(state: State, message: InstallSnapshot) -> None:
    """A chunk from the leader of our term, for whoever collects it here (§5.3)."""
    state.election_elapsed = 0
    if _is_covered(state, message.snapshot):
        _acknowledge(state, message.sender, message.snapshot.last.index)
    else:
        state.chunks.append(message)


def install(state: State, snapshot: Snapshot) -> bool:
    """The state of ``snapshot`` was loaded: the log begins anew behind it (Figure 5.3).

    False if the log has come as far by itself: then the loaded state is not needed. What
    the disk's log holds remains void until a save with ``base`` is durable; the
    acknowledgement waits for that.
    """
    if _is_covered(state, snapshot):
        return False
    state.restart_log(snapshot)
    state.emit(EventKind.INSTALL_SNAPSHOT, state.leader, f"up to index {snapshot.last.index}")
    if state.leader is not None:
        _acknowledge(state, state.leader, snapshot.last.index)
    return True


def _is_covered(state: State, snapshot: Snapshot) -> bool:
    """Whether the log leads there by itself; what a snapshot covers is committed (§5.3)."""
    last = snapshot.last
    if last.index > state.log.commit and state.log.contains(last):
        state.commit_to(last.index)
    return last.index <= state.log.commit
