"""Early commit: a follower commits an entry without waiting for the leader's commit index.

This extends the thesis. If the leader and one follower are a majority, as with three voters, an
entry of the current term that both have on disk is committed (§3.6.2). The leader learns that from
the follower's acknowledgement. The follower learns it a round trip sooner if the leader *reports*
its own durable index::

    follower                leader
       |------ Propose ------->|
       |<----- entry ----------|  both sync
       |<----- report ---------|  the follower commits, applies and responds
       |------ ack ----------->|  the leader commits

The leader's commit index can then lack a write that a client has seen. It cannot lack one beyond
the reported index, so ``State.visible_index`` takes its place for reads (§6.4). Reads thereby wait
for a follower's disk, which is why the leader reports only at the request of a follower, and the
driver decides when to ask. ``README.md`` in this package has the safety argument.
"""

from kvorum.raft.membership import is_majority
from kvorum.raft.messages import AppendEntries
from kvorum.raft.progress import Progress
from kvorum.raft.state import State
from kvorum.raft.types import EntryId, Index, NodeId


def _is_quorum_with(state: State, peer: NodeId | None) -> bool:
    """Return whether this node and ``peer`` are a majority of every set of voters."""
    return is_majority(state.quorums, lambda voter: voter == peer)


# --- Leader ---------------------------------------------------------------------------


def request_report(state: State, follower: NodeId, index: Index) -> None:
    """Plan to report the entry at ``index`` once it is durable, if ``follower`` can then commit it.

    Nothing is planned during a membership change, so the leader is the first to commit each change.
    """
    if state.pending_change_index is None and _is_quorum_with(state, follower):
        state.report_wanted = index


def report(state: State) -> None:
    """Raise the reported index as far as it was requested and the leader's log is durable."""
    state.reported = min(state.report_wanted, state.log.stable)


def is_report_due(state: State, peer: NodeId, progress: Progress) -> bool:
    """Return whether a voter's clients wait for an entry whose report it has not been sent."""
    sent = max(progress.commit_sent, progress.reported_sent)
    return sent < progress.awaits and sent < state.reported and peer in state.voting_peers


def on_acknowledged(state: State, peer: NodeId, progress: Progress) -> None:
    """Skip the commit notice for entries that a voter has committed early.

    If the report was lost, the next append or heartbeat carries the commit index, as it does after
    a lost notice.
    """
    if peer in state.voting_peers:
        committed = min(progress.match, progress.reported_sent, state.log.commit)
        progress.commit_sent = max(progress.commit_sent, committed)


# --- Follower -------------------------------------------------------------------------


def is_active(state: State) -> bool:
    """Return whether this node is a follower whose proposals can currently commit early."""
    is_following = state.leader not in (None, state.node)
    is_possible = state.pending_change_index is None and _is_quorum_with(state, state.leader)
    return state.wants_reports and is_following and is_possible


def on_report(state: State, append: AppendEntries) -> None:
    """Record the durable index that the leader reports, and commit what this node has on disk."""
    state.leader_durable = EntryId(append.term, append.durable)
    advance(state)


def advance(state: State) -> None:
    """Commit the highest entry that is durable here and on the leader, if the two are a quorum.

    The entry must be of the current term (§3.6.2). Only the leader creates such entries, so this
    also proves that both logs match up to it (§3.5).
    """
    log, reported = state.log, state.leader_durable
    index = min(reported.index, log.stable)
    if (
        index > log.commit
        and reported.term == state.term
        and log.term_at(index) == reported.term
        and _is_quorum_with(state, state.leader)
    ):
        state.commit_to(index)
