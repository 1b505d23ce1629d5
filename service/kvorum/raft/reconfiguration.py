"""Membership changes on the leader (§4.2, §4.3).

Only one change is in progress at a time. The leader rejects a change that is invalid or that the
cluster could not commit at present. A change of voters takes two entries: the joint membership and,
once that is committed, the final one. If leadership changes in between, the new leader completes
the change.
"""

from kvorum.raft import transfer
from kvorum.raft.membership import (
    Change,
    ChangeRejected,
    Membership,
    Promote,
    Replace,
    apply_change,
    decode_change,
    encode_change,
    encode_membership,
    is_majority,
    leave_joint,
    quorums_of,
)
from kvorum.raft.progress import Progress
from kvorum.raft.state import State
from kvorum.raft.types import EntryId, EntryKind, Index, NodeId

PROMOTE_LAG_MAX = 100
"""The most entries that a learner may lag by when it is promoted (§4.2.1)."""


def propose(state: State, data: bytes) -> tuple[EntryId | None, str]:
    """Validate an encoded membership change on the leader, and append the new membership.

    Returns the entry id, or None and the reason for rejecting the change. An empty reason means
    that the leader has not committed an entry in its term yet, and the change may be retried.
    """
    if not state.has_committed_in_term:
        return None, ""
    try:
        membership = _validate_change(state, decode_change(data))
    except (ChangeRejected, ValueError) as error:
        return None, str(error)
    return state.append_entry(EntryKind.MEMBERSHIP, encode_membership(membership)), ""


def _validate_change(state: State, change: Change) -> Membership:
    """Return the membership that ``change`` results in, or raise ``ChangeRejected``."""
    if state.pending_change_index is not None:
        raise ChangeRejected("another membership change is in progress; wait until it completes")
    membership = apply_change(state.membership, change, Index(state.log.last_index + 1))
    if isinstance(change, Promote):
        _require_caught_up(state, change.node)
        _require_registration(state, change.node)
    elif isinstance(change, Replace):
        _require_inactive(state, change.node)
    _require_majorities(state, membership)
    return membership


def _require_caught_up(state: State, learner: NodeId) -> None:
    """Reject the promotion of a lagging learner, which could stall commits as a voter (§4.2.1)."""
    progress = state.progress[learner]
    if not progress.is_active(state.options.election_ticks_max):
        raise ChangeRejected(f"{learner} is not responding; start it before promoting it")
    if not _is_caught_up(state, progress):
        raise ChangeRejected(
            f"{learner} has not caught up: it holds the log up to index {progress.match} "
            f"of {state.log.last_index}; try again later"
        )


def _is_caught_up(state: State, progress: Progress) -> bool:
    """Return whether a follower lacks only a few entries, and does not need a snapshot."""
    return progress.match >= state.log.base.index and progress.lag <= PROMOTE_LAG_MAX


def _require_registration(state: State, learner: NodeId) -> None:
    """Reject the promotion of a learner whose data directory is not recorded in the log yet.

    Until it is recorded, an empty data directory can take over the member's id. That is harmless
    for a learner, but a voter would forget its votes (§3.8).
    """
    if not state.is_registered(learner):
        raise ChangeRejected(
            f"{learner} has not registered its data directory yet; try again once it is running "
            "and connected to the leader"
        )


def _require_inactive(state: State, node: NodeId) -> None:
    """Reject the replacement of a member that may be running, and thus still has its disk."""
    progress, timeout = state.progress.get(node), state.options.election_ticks_max
    if progress is None or progress.is_active(timeout):
        raise ChangeRejected(f"{node} is running; only a member that lost its disk can be replaced")
    if progress.silent_ticks < timeout:
        raise ChangeRejected(f"{node} may be running; try again in a moment")


def _require_majorities(state: State, membership: Membership) -> None:
    """Reject a change that the cluster could not commit promptly.

    An uncommitted membership blocks all later entries. A majority of each quorum must therefore be
    active, and the new quorum must not depend on more lagging voters than the current one does.
    """
    timeout = state.options.election_ticks_max

    def is_active(node: NodeId) -> bool:
        return node in state.progress and state.progress[node].is_active(timeout)

    def is_ready(node: NodeId) -> bool:
        return is_active(node) and _is_caught_up(state, state.progress[node])

    quorums = quorums_of(membership, state.node)  # the incoming quorum, then the current one
    awaited = [
        quorum.needed - quorum.includes_self - sum(map(is_ready, quorum.others))
        for quorum in quorums
    ]
    if not is_majority(quorums, is_active) or awaited[0] > max(awaited[-1], 0):
        voters = dict.fromkeys(voter for voters in membership.majorities for voter in voters)
        missing = [v for v in voters if v != state.node and not is_ready(v)]
        what = (
            "is not responding or has not caught up"
            if len(missing) == 1
            else "are not responding or have not caught up"
        )
        raise ChangeRejected(
            f"no majority is available to commit this change: {', '.join(missing)} {what}"
        )


# --- Completing a change --------------------------------------------------------------


def proceed(state: State) -> None:
    """Continue a membership change on the leader, once its latest entry has committed.

    The leader leaves joint consensus (§4.3), or prepares to resign if it is no longer a voter.
    """
    if state.pending_change_index is not None:
        return
    if state.membership.is_joint:
        final = leave_joint(state.membership)
        state.append_entry(EntryKind.MEMBERSHIP, encode_membership(final))
    elif state.node not in state.membership.voters:
        state.is_resigning = True
        for progress in state.progress.values():
            progress.due = True


def resign(state: State) -> None:
    """Step down after this leader's removal has committed, and name a successor (§4.2.2).

    The caller must first send the commit index to the followers.
    """
    successor = transfer.best_successor(state)
    if successor is not None:
        transfer.send_timeout_now(state, successor)
    state.become_follower(state.term, None, "it is no longer a voter")


def promote_replacements(state: State) -> None:
    """Promote the learners that are to become voters, once they have registered and caught up."""
    if state.transfer is not None or state.is_resigning:
        return
    for learner in state.membership.learners_to_promote:
        if state.is_registered(learner) and _is_caught_up(state, state.progress[learner]):
            propose(state, encode_change(Promote(learner)))
