"""Leadership transfer (§3.10).

The leader stops accepting proposals, brings the target's log up to date, and sends it TimeoutNow,
which makes it start an election immediately. If that does not succeed within an election timeout,
the leader aborts the transfer and accepts proposals again.
"""

from kvorum.raft.messages import EventKind, TimeoutNow
from kvorum.raft.state import State
from kvorum.raft.types import NodeId, Role, Transfer

ATTEMPTS_MAX = 2
"""How many times TimeoutNow is sent, in case a message is lost."""
DISTANCE_STEP_S = 0.005
"""Round trips are compared in steps of this size, since smaller differences are mostly noise."""


def start(state: State, target: NodeId | None) -> str:
    """Start a leadership transfer to ``target``, or to the best successor if it is None.

    Returns "" if the transfer has started, and otherwise the reason why it cannot.
    """
    assert state.role is Role.LEADER, "only a leader can transfer leadership"
    if state.transfer is not None:
        return f"a leadership transfer to {state.transfer.target} is already in progress"
    reason = _check_target(state, target)
    if reason:
        return reason
    chosen = target or best_successor(state)
    if chosen is None:
        return "no other voter is responding"
    state.transfer = Transfer(chosen)
    state.emit(EventKind.TRANSFER, chosen)
    return ""


def _check_target(state: State, target: NodeId | None) -> str:
    """Return the reason why ``target`` cannot become the leader, or "" if it can."""
    if target is None:
        return ""
    if target == state.node:
        return f"{target} is already the leader"
    if target in state.membership.learners:
        return f"{target} is a learner; promote it first"
    if target not in state.membership.voters:
        return f"{target} is not a voter"
    if state.progress[target].silent_ticks >= state.options.election_ticks_max:
        return f"{target} is not responding"
    return ""


def best_successor(state: State) -> NodeId | None:
    """Return the active voter with the highest match index, or None if no other voter is active.

    Among equals it is the nearest, which keeps leadership away from a remote site. Voters to which
    a transfer has already failed in this term are chosen last.
    """
    timeout = state.options.election_ticks_max
    active = [
        voter
        for voter in state.membership.voters
        if voter != state.node and state.progress[voter].is_active(timeout)
    ]

    def rank(voter: NodeId) -> tuple[bool, int, int]:
        progress = state.progress[voter]
        distance = int(progress.round_trip_s / DISTANCE_STEP_S)
        return voter not in state.failed_successors, progress.match, -distance

    return max(active, key=rank, default=None)


def tick(state: State) -> None:
    """Abort a leadership transfer that has timed out, because it blocks all writes."""
    transfer = state.transfer
    if transfer is None:
        return
    transfer.elapsed += 1
    if transfer.elapsed >= state.options.election_ticks_max + state.delays.transfer_ticks:
        state.transfer = None
        state.failed_successors.add(transfer.target)
        state.emit(EventKind.TRANSFER_FAILED, transfer.target, "it did not take over in time")


def proceed(state: State) -> None:
    """Send TimeoutNow to the leadership transfer's target once it has the whole log.

    The message is repeated a heartbeat later.
    """
    transfer = state.transfer
    if transfer is None:
        return
    if state.progress[transfer.target].match < state.log.last_index:
        return
    waited = transfer.elapsed - transfer.sent_at
    if not transfer.sent or (
        transfer.sent < ATTEMPTS_MAX and waited >= state.options.heartbeat_ticks
    ):
        transfer.sent += 1
        transfer.sent_at = transfer.elapsed
        send_timeout_now(state, transfer.target)


def send_timeout_now(state: State, target: NodeId) -> None:
    state.send(TimeoutNow(to=target, sender=state.node, term=state.term))
