"""A leader proves that it still leads, so that reads need no log entries (§6.4).

Any majority that acknowledges a round proves it, and most of the cost of a read is asking. So
a round asks its *witnesses* alone: those who were the first to confirm an earlier one. With
every heartbeat, and as soon as they keep a round waiting, everybody is asked, and whoever
answers first is asked from then on: the nearest are found, and one that falls silent
holds reads up for some ticks, once.

A follower that asks for its own reads is a witness of them: it sent the question in this
term after they had arrived. With three voters that makes a majority.
"""

from kvorum.raft.membership import is_majority
from kvorum.raft.messages import ReadIndex
from kvorum.raft.state import ReadRequest, State

WITNESS_TIMEOUT_TICKS = 2
"""So that at least one whole tick has passed since a round began."""


def begin(state: State) -> None:
    """Open a round for the reads that wait, unless one is out."""
    if state.has_committed_in_term and state.reads.begin(state.log.commit):
        confirm(state)  # with a single voter there is nobody to ask


def tick(state: State) -> None:
    reads = state.reads
    if reads.checking:
        reads.waited_ticks += 1
        if reads.waited_ticks >= WITNESS_TIMEOUT_TICKS:
            reads.witnesses = None


def confirm(state: State) -> None:
    """Answer the open round once every majority has acknowledged it.

    To be called whenever somebody acknowledged more, or other majorities count (§4.3): whoever
    the round still waits for may have left, and no other begins before it ends.
    """
    reads = state.reads
    if not reads.checking:
        return
    progress = state.progress
    if not is_majority(state.quorums, lambda v: progress[v].round_acked >= reads.round):
        return
    if reads.witnesses is None:
        first = (peer for peer in state.voting_peers if progress[peer].round_acked == reads.round)
        reads.witnesses = frozenset(first)
    index, requests = reads.confirm()
    for request in requests:
        state.respond_to_read(request, index)


def on_read_index(state: State, read: ReadIndex) -> None:
    """A member asks for reads of its own."""
    request = ReadRequest(read.sender, read.ticket)
    if read.sender not in state.progress:
        state.respond_to_read(request, None)
    elif _sender_completes_quorum(state, read) and state.has_committed_in_term:
        state.respond_to_read(request, state.log.commit)
    else:
        state.reads.add(request)


def _sender_completes_quorum(state: State, read: ReadIndex) -> bool:
    """Whether its sender and this node are all that a round could ask for.

    Both were in this term after the reads had arrived, so no majority had elected a later
    leader by then, and whatever was committed by then is committed here.
    """
    return read.term == state.term and is_majority(
        state.quorums, lambda voter: voter == read.sender
    )
