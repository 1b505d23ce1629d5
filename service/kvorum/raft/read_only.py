"""Linearizable reads without log entries: the ReadIndex protocol (§6.4).

The leader records its commit index, and then confirms that it is still the leader with a round of
heartbeats. Once a majority has acknowledged the round, the reads that arrived before it can be
served at that index. If followers may have committed more, the leader records that higher index
instead (``State.visible_index``).

Those heartbeats are most of the cost of a read, so there are two optimizations:

* A round contacts only the read quorum peers: the voters that were the first to acknowledge an
  earlier round. All voters are contacted with each periodic heartbeat, and whenever those peers
  are slow, and the first to respond take their place. This selects the nearest voters, and the
  failure of one of them delays reads only once, by a few ticks.
* A follower's ReadIndex request counts as its acknowledgement, because it was sent in the leader's
  term after the reads arrived. With three voters, no round is needed at all.
"""

from kvorum.raft.membership import is_majority
from kvorum.raft.messages import ReadIndex
from kvorum.raft.state import State
from kvorum.raft.types import ReadRequest

QUORUM_PEERS_TIMEOUT_TICKS = 2
"""How long a round waits for the read quorum peers. Two ticks include at least one full tick."""


def start_round(state: State) -> None:
    """Start a ReadIndex heartbeat round for the waiting reads, unless one is in progress.

    Reads wait until the leader has committed an entry in its term.
    """
    if state.has_committed_in_term and state.reads.start_round(state.visible_index):
        confirm(state)  # A single voter is a majority by itself.


def tick(state: State) -> None:
    """Advance the ReadIndex round's timer, and on timeout extend the round to all voters.

    A round first contacts only the read quorum peers.
    """
    reads = state.reads
    if reads.checking:
        reads.waited_ticks += 1
        if reads.waited_ticks >= QUORUM_PEERS_TIMEOUT_TICKS:
            reads.quorum_peers = None


def confirm(state: State) -> None:
    """Release the reads of the current ReadIndex round once a quorum has acknowledged it.

    This must be called after each new acknowledgement, and also when the quorums change (§4.3). The
    round may be waiting for a voter that was removed, and it blocks all later rounds.
    """
    reads = state.reads
    if not reads.checking:
        return
    progress = state.progress
    if not is_majority(state.quorums, lambda v: progress[v].round_acked >= reads.round):
        return
    if reads.quorum_peers is None:
        first = (peer for peer in state.voting_peers if progress[peer].round_acked == reads.round)
        reads.quorum_peers = frozenset(first)
    index, requests = reads.confirm()
    for request in requests:
        state.respond_to_read(request, index)


def on_read_index(state: State, read: ReadIndex) -> None:
    """Handle another member's ReadIndex request. It fails if this node is not its leader."""
    request = ReadRequest(read.sender, read.ticket)
    if read.sender not in state.progress:
        state.respond_to_read(request, None)
    elif _sender_completes_quorum(state, read) and state.has_committed_in_term:
        state.respond_to_read(request, state.visible_index)
    else:
        state.reads.add(request)


def _sender_completes_quorum(state: State, read: ReadIndex) -> bool:
    """Return whether a ReadIndex request's sender and this leader alone form a quorum.

    Both were in the current term after the reads arrived. No later leader can have been elected by
    then, so this leader's read index covers every write that had been committed.
    """
    return read.term == state.term and is_majority(
        state.quorums, lambda voter: voter == read.sender
    )
