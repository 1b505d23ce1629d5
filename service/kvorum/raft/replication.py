"""Log replication: the leader's and the follower's side of AppendEntries (§3.5, §3.6).

The leader sends no entries while it handles proposals and responses. It only updates its log and
each follower's ``Progress``. ``flush`` then runs once per ``Core.ready``, and combines the new
entries, the commit index and the ReadIndex round into as few messages as possible (§10.2.2).

A follower acknowledges entries only once they are durable (§3.8). The leader commits an entry of
its own term when a majority stores it, which also commits all earlier entries (§3.6.2).

A follower that is too far behind installs a snapshot instead, at the end of this module. The
leader's side of that is in :mod:`kvorum.raft.compaction`.

If a follower's client is waiting for a commit, or no append follows within about 2 ms, the leader
sends an empty AppendEntries as a *notice*. It gets no response, which is safe because Raft
tolerates the loss of any response (§3.3). A notice never replaces a heartbeat.
"""

from typing import Final

from kvorum.raft import compaction, early_commit, read_only, reconfiguration, transfer
from kvorum.raft.log import data_bytes
from kvorum.raft.membership import Quorum, committed_index, is_majority
from kvorum.raft.messages import AppendEntries, AppendResponse, EventKind, InstallSnapshot, Snapshot
from kvorum.raft.progress import Progress, ProgressState
from kvorum.raft.state import ReadQueue, State
from kvorum.raft.types import ORIGIN, Entry, EntryId, EntryKind, Index, NodeId, Role

SMALL_ENTRY_FRACTION: Final = 512
"""An entry is small if this many of its size fit into ``uncommitted_bytes_max``."""


# --- Leader: proposals and timers ------------------------------------------------------


def become_leader(state: State) -> None:
    """Become the leader, and append a no-op so that entries of earlier terms commit (§3.6.2)."""
    assert state.role in (Role.CANDIDATE, Role.PRE_CANDIDATE), "only a campaign elects (Figure 3.3)"
    assert state.vote == state.node, "a leader has voted for itself in its term (§3.4)"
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
    """Append a proposal to the leader's log. Return its entry id or None, and a rejection reason.

    ``(None, "")`` means that the proposal may be retried. That happens during a leadership transfer
    (§3.10), and while too many bytes are uncommitted or not yet on the leader's disk. The leader's
    disk counts even if the followers commit without it, because it is needed as soon as one of them
    fails.

    The limit is doubled for small entries, so that large writes cannot starve lease renewals.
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
    """Advance the leader's timers by one tick.

    This schedules heartbeats, times out reads, snapshot chunks and transfers, and steps down if no
    quorum has responded for an election timeout (CheckQuorum, §6.2).
    """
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
    if state.membership.learners_to_promote:
        reconfiguration.promote_replacements(state)
    transfer.tick(state)
    if state.election_elapsed >= timeout:
        state.election_elapsed = 0
        if not is_quorum_active(state):
            state.become_follower(state.term, None, "a majority is silent (CheckQuorum)")


# --- Leader: sending ------------------------------------------------------------------


def flush(state: State) -> None:
    """Send each follower its new entries, or a heartbeat if one is due."""
    if state.reads.forming:
        read_only.start_round(state)
    if state.reported < state.report_wanted:
        early_commit.report(state)
    for peer, progress in state.progress.items():
        _flush_peer(state, peer, progress)
    if state.departing:
        _notify_removed(state)
    if state.transfer is not None:
        transfer.proceed(state)
    if state.is_resigning:
        reconfiguration.resign(state)


def _flush_peer(state: State, peer: NodeId, progress: Progress) -> None:
    """Send one follower as much as flow control allows, or start sending it a snapshot."""
    log = state.log
    if progress.next <= log.base.index:
        compaction.ensure_snapshot(state, peer, progress)
    while progress.next <= log.last_index and progress.may_send_entries():
        entries = log.slice(progress.next, state.options.append_bytes_max)
        _send_append(state, peer, progress, entries)
        progress.sent(entries[-1].index, data_bytes(entries))
    if progress.due or (progress.round_sent < state.reads.round and state.reads.asks(peer)):
        _send_append(state, peer, progress)
    elif progress.commit_sent < progress.awaits and (
        progress.commit_sent < log.commit or early_commit.is_report_due(state, peer, progress)
    ):
        _send_append(state, peer, progress, is_notice=True)


def _notify_removed(state: State) -> None:
    """Send removed members one last message, so that they learn that their removal committed."""
    for peer, progress in state.departing.items():
        if progress.next > state.log.base.index:
            _flush_peer(state, peer, progress)
    state.departing = {}


def _send_append(
    state: State,
    peer: NodeId,
    progress: Progress,
    entries: tuple[Entry, ...] = (),
    *,
    is_notice: bool = False,
) -> None:
    """Send a follower entries, a heartbeat, or a notice of the commit and durable indexes.

    During a snapshot transfer ``prev`` is ``ORIGIN``, which makes a heartbeat that every follower
    accepts and that changes nothing in its log.
    """
    prev = ORIGIN
    if progress.state is not ProgressState.SNAPSHOT:
        term = state.log.term_at(Index(progress.next - 1))
        assert term is not None, "next is at most one past the end of the log"
        prev = EntryId(term, Index(progress.next - 1))
    progress.commit_sent, progress.reported_sent = state.log.commit, state.reported
    if not is_notice:  # A notice gets no response, so it cannot confirm a round.
        progress.due, progress.round_sent = False, state.reads.round
    state.send(
        AppendEntries(
            to=peer,
            sender=state.node,
            term=state.term,
            prev=prev,
            entries=entries,
            commit=state.log.commit,
            round=state.reads.round,
            is_notice=is_notice,
            durable=state.reported,
        )
    )


def broadcast_commit(state: State) -> None:
    """Schedule a notice for each follower that has not been sent the current commit index.

    Commits do not normally get a message of their own. The next AppendEntries carries the index,
    and only a follower with a waiting client is notified immediately. This function covers the
    remaining case, in which no further write follows.
    """
    for progress in state.progress.values():
        if progress.state is ProgressState.REPLICATE:
            progress.awaits = max(progress.awaits, state.log.commit)


def heartbeat(state: State) -> None:
    """Schedule a heartbeat for every follower (§3.4).

    In the Probe state, a heartbeat acts as a probe without entries. It recovers from a lost probe
    without resending entries to a node that may be down.
    """
    state.reads.quorum_peers = None
    for progress in state.progress.values():
        progress.due = True


# --- Leader: responses and commitment -------------------------------------------------


def on_append_response(state: State, response: AppendResponse) -> None:
    """Handle a follower's response. This node must be the leader of the response's term."""
    progress = state.progress[response.sender]
    if response.match > state.log.last_index or response.round > state.reads.round:
        return  # It acknowledges something that this leader never sent.
    progress.mark_active()
    if response.round > progress.round_acked:
        progress.round_acked = response.round
        read_only.confirm(state)
    if not response.success:
        if response.conflict:
            _on_rejected(state, progress, response, response.conflict)
    elif progress.state is ProgressState.SNAPSHOT and response.match < state.log.base.index:
        return  # The follower still needs the snapshot.
    elif progress.accepted(response.match):
        if response.match > state.log.commit:
            advance_commit(state)
        if progress.commit_sent < progress.reported_sent:
            early_commit.on_acknowledged(state, response.sender, progress)


def _on_rejected(
    state: State, progress: Progress, response: AppendResponse, conflict: EntryId
) -> None:
    """Handle a rejected AppendEntries: lower the follower's next index and probe there (§3.5)."""
    if progress.is_below_acknowledged(conflict):
        state.emit(
            EventKind.LOST_ENTRIES, response.sender, f"it had acknowledged index {progress.match}"
        )
        progress.reset_match()
    if not progress.is_stale_rejection(response.rejected):
        retry = state.log.next_to_try(conflict)
        progress.rejected(min(retry, response.rejected))


def advance_commit(state: State) -> None:
    """Commit the highest entry that every quorum stores, if it is of the current term.

    Entries of earlier terms must not be committed by counting replicas (§3.6.2, Figure 3.7).
    """
    assert state.role is Role.LEADER, "only a leader counts replicas"
    log = state.log
    index = _quorum_match(state, state.quorums[0])
    for quorum in state.quorums[1:]:
        index = min(index, _quorum_match(state, quorum))
    if index > log.commit and log.term_at(index) == state.term:
        state.commit_to(index)
        if state.membership.is_joint or not state.quorums[0].includes_self:
            reconfiguration.proceed(state)
            read_only.confirm(state)  # The remaining voters may have confirmed it already.


def _quorum_match(state: State, quorum: Quorum) -> Index:
    """Return the highest index that a majority of ``quorum`` has on disk.

    The leader counts its own log only up to ``stable`` (§10.2.1).
    """
    progress = state.progress
    match = [progress[voter].match for voter in quorum.others]
    if quorum.includes_self:
        match.append(state.log.stable)
    return committed_index(match)


def is_quorum_active(state: State) -> bool:
    """Return whether a majority of every quorum has responded since the last call (§6.2)."""
    progress = state.progress
    is_active = is_majority(state.quorums, lambda voter: progress[voter].recent_active)
    for follower in progress.values():
        follower.recent_active = False
    return is_active


# --- Follower: AppendEntries ----------------------------------------------------------


def on_append_entries(state: State, append: AppendEntries) -> None:
    """Handle entries or a heartbeat from the leader of the current term (§3.5)."""
    state.election_elapsed = 0
    state.leader_commit = append.commit
    log = state.log
    skip = max(log.base.index - append.prev.index, 0)
    if not skip and not log.contains(append.prev):
        _reject_append(state, append)
        return
    # Skip the entries that are compacted here. They are committed, so they match the leader's.
    prev, entries = Index(append.prev.index + skip), append.entries[skip:]
    removed = state.splice_entries(prev, entries) if entries else None
    if removed is not None:
        state.emit(EventKind.TRUNCATE, append.sender, f"from index {removed}")
    end = Index(prev + len(entries))
    commit = min(append.commit, end)
    if commit > log.commit:
        state.commit_to(commit)
    if append.durable > log.commit:
        early_commit.on_report(state, append)
    if not append.is_notice:
        match = end if entries else min(end, log.stable)
        _acknowledge(state, append.sender, match, append.round)


def _acknowledge(state: State, leader: NodeId, match: Index, read_round: int = 0) -> None:
    """Acknowledge the log up to ``match``, as soon as that much is durable (§3.8).

    For a heartbeat the caller passes an index that is already stable, so that the response does not
    wait for a write in progress.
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
    """Reject entries that fail the consistency check, with a hint where to retry (§3.5)."""
    conflict = state.log.conflict_at(append.prev)
    state.emit(
        EventKind.REFUSE_APPEND,
        append.sender,
        f"no {append.prev.term}/{append.prev.index}: try {conflict.term}/{conflict.index}",
    )
    # A rejection depends only on the term. If it waited for a slow write, the leader would take
    # this node for dead.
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
    """Reject a message from a node that is not the leader of the current term.

    The sender is usually the leader of an earlier term. With Pre-Vote, a node with a higher term
    cannot depose it by campaigning, so it must learn the new term from this response (§9.6).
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


# --- Follower: InstallSnapshot --------------------------------------------------------


def on_install_snapshot(state: State, message: InstallSnapshot) -> None:
    """Pass a snapshot chunk to the driver, unless the log already covers the snapshot (§5.1)."""
    state.election_elapsed = 0
    # A snapshot contains only committed entries, and may arrive before any heartbeat.
    state.leader_commit = max(state.leader_commit, message.snapshot.last.index)
    if _is_covered(state, message.snapshot):
        _acknowledge(state, message.sender, message.snapshot.last.index)
    else:
        state.chunks.append(message)


def install(state: State, snapshot: Snapshot) -> bool:
    """Reset a follower's log to continue after a snapshot that it has loaded (Figure 5.3).

    Returns False, without installing it, if the log has reached the snapshot in the meantime. The
    acknowledgement waits until a save with the new ``base`` has replaced the log on disk.
    """
    if _is_covered(state, snapshot):
        return False
    state.restart_log(snapshot)
    state.emit(EventKind.INSTALL_SNAPSHOT, state.leader, f"up to index {snapshot.last.index}")
    if state.leader is not None:
        _acknowledge(state, state.leader, snapshot.last.index)
    return True


def _is_covered(state: State, snapshot: Snapshot) -> bool:
    """Return whether the log already reaches the snapshot's last entry, and if so, commit it.

    This is safe because a snapshot only contains committed entries (§5.1).
    """
    last = snapshot.last
    if last.index > state.log.commit and state.log.contains(last):
        state.commit_to(last.index)
    return last.index <= state.log.commit
