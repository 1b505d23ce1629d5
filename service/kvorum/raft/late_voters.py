"""Initial voters that start for the first time after their cluster has formed.

An empty node cannot tell whether it is new, or has lost its disk and with it entries that it had
acknowledged (§3.8). The log can: each member *registers* its data directory there. Once a majority
of the voters has registered, the others are *late* until their own registrations are committed.
Two rules extend the thesis, and ``README.md`` in this package shows why they are safe:

- **An empty node votes only if it is confirmed as new:** the candidate's log has no registration
  for it, and a majority of the registered voters has already voted for that candidate.
- **Late voters join one at a time.** A candidate counts the vote of only one, and the leader
  ignores all others while one has acknowledged an uncommitted entry. Each committed entry is thus
  stored by enough registered voters that every majority of them includes one.

To Raft, an ignored vote or acknowledgement is a lost message, so its own guarantees still hold.
The first rule assumes that a node that has lost its disk stays empty. That is ensured by
``kvorum.node.consensus.empty_directories``.
"""

from collections.abc import Mapping, Sequence

from kvorum.raft.membership import added_at_index, majority
from kvorum.raft.state import State
from kvorum.raft.types import Index, NodeId


def _registrations(state: State, voters: Sequence[NodeId]) -> dict[NodeId, Index]:
    """Return the log index of each voter's registration, for those that have one."""
    found = {voter: state.registered_at(voter) for voter in voters}
    return {voter: index for voter, index in found.items() if index is not None}


def _count_committed(state: State, registrations: Mapping[NodeId, Index]) -> int:
    """Return how many of the voters' registrations are known to be committed.

    After a restart, the commit index can be too low. But a learner is promoted only once its
    registration is applied, so the log is committed at least up to that of each promoted voter.
    """
    promoted = [index for voter, index in registrations.items() if added_at_index(voter)]
    commit = max([state.log.commit, *promoted])
    return sum(index <= commit for index in registrations.values())


def joined_voters(state: State, voters: Sequence[NodeId]) -> list[NodeId]:
    """Return those of ``voters`` that have joined: their registrations are committed.

    The first majority to register has joined at once, because it must commit its own registrations.
    """
    registrations = _registrations(state, voters)
    in_log_order = sorted(registrations, key=lambda voter: registrations[voter])
    return in_log_order[: max(majority(len(voters)), _count_committed(state, registrations))]


def late_voters(state: State) -> set[NodeId]:
    """Return the voters that have yet to join. There are none before a majority has joined."""
    late: set[NodeId] = set()
    if not state.options.allows_late_voters:
        return late
    for voters in state.membership.majorities:
        joined = joined_voters(state, voters)
        if len(joined) >= majority(len(voters)):
            late.update(voter for voter in voters if voter not in joined)
    return late


def confirmed_as_new(state: State, votes: Mapping[NodeId, bool]) -> list[NodeId]:
    """Return the voters that may vote for this candidate although they are empty.

    ``votes`` are the responses so far. A voter grants its vote only to a log that is at least as
    up-to-date as its own (§3.6.1), so it thereby confirms that the candidate lacks no registration.
    """
    if state.membership.is_joint or not state.options.allows_late_voters:
        return []
    voters = state.membership.voters
    registrations = _registrations(state, voters)
    if _count_committed(state, registrations) < majority(len(voters)):
        return []  # Other voters may have formed the cluster, without this candidate.
    confirmations = sum(votes.get(voter, False) for voter in registrations)
    if confirmations < majority(len(registrations)):
        return []
    return [voter for voter in state.voting_peers if voter not in registrations]


def countable_votes(state: State, votes: Mapping[NodeId, bool]) -> dict[NodeId, bool]:
    """Return ``votes`` without those that late voters have granted, except for one.

    A leader that needs two of them could not commit anything.
    """
    late = late_voters(state)
    surplus = [voter for voter, granted in votes.items() if granted and voter in late][1:]
    return {voter: granted for voter, granted in votes.items() if voter not in surplus}


def must_wait(state: State, follower: NodeId) -> bool:
    """Return whether the leader must ignore ``follower``, because another late voter is joining.

    The follower still receives heartbeats, so it can propose its registration meanwhile.
    """
    if state.is_registered(follower):  # This is the usual case, and needs no search of the log.
        return False
    late = late_voters(state)
    if follower not in late:
        return False
    return any(
        other == state.node or state.progress[other].match > state.log.commit
        for other in late - {follower}
    )
