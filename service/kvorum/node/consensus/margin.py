"""The failure margin: how many voters can fail while the others can still elect a leader.

The voters form a graph, in which two are *linked* if each can send to the other. A leader needs
links to a majority, but such a voter does not always win an election: a voter with a longer log
rejects it (§3.6.1), and may itself have too few links. Take five voters in a ring, of which the
leader L fails::

    L - A - B - C - D - L

B and C are each linked to a majority. But they were cut off from L, so A and D have longer logs
and reject them, and A and D have only one link left. No leader is elected.

An election is certain, whatever the logs, if there is a group of voters in which *each* is linked
to a majority within the group, because the one with the longest log then wins. The margin is the
number of failures after which such a group always remains. It does not depend on who leads. If all
links work, it is the number of healthy voters minus the size of the quorum.
"""

from collections.abc import Sequence
from itertools import combinations
from typing import Final

from msgspec import Struct

from kvorum.raft.membership import majority
from kvorum.raft.types import NodeId

type Majorities = Sequence[Sequence[NodeId]]
"""The sets of voters that must each supply a majority: one, or two in joint consensus (§4.3)."""
type Group = frozenset[NodeId]

SEARCHED_MAX: Final = 7
"""The largest group with broken links for which every combination of failures is tried.

In a larger one, the voters with the fewest links count as failed, so its margin may be too low.
"""


class Graph(Struct, frozen=True):
    """The members that can vote, store entries and lead, and the pairs that are not linked."""

    healthy: Group
    unlinked: frozenset[Group] = frozenset()

    def margin(self, majorities: Majorities) -> int:
        """Return how many voters can fail. It is negative if no voter could lead even now."""
        voters = self._voters(majorities)
        group = self._electorate(voters, majorities)
        while len(group) > SEARCHED_MAX and not self._is_fully_linked(group):
            _, weakest = min((len(self._reach(voter, group)), voter) for voter in group)
            group = self._electorate(group - {weakest}, majorities)
        if not group:  # A leader can keep its quorum, although it might not be elected again.
            reaches = [self._reach(voter, voters) for voter in voters] or [voters]
            return min(0, max(_spare(reach, majorities) for reach in reaches))
        if self._is_fully_linked(group):
            return _spare(group, majorities)
        margin = 0
        while self._survives(group, margin + 1, majorities):
            margin += 1
        return margin

    def successor(self, leader: NodeId, majorities: Majorities, *, near: NodeId) -> NodeId | None:
        """Return the best voter that can take over from ``leader`` and keep a quorum, if any.

        A voter that is linked to ``near`` is preferred, and then the one with the most links.
        """
        voters = self._voters(majorities)
        ranked = [
            (self._is_linked(voter, near), len(reach), voter)
            for voter in voters - {leader}
            if self._is_linked(voter, leader)
            and _spare(reach := self._reach(voter, voters), majorities) >= 0
        ]
        return max(ranked)[-1] if ranked else None

    def _voters(self, majorities: Majorities) -> Group:
        return self.healthy & {voter for voters in majorities for voter in voters}

    def _is_linked(self, one: NodeId, other: NodeId) -> bool:
        return frozenset((one, other)) not in self.unlinked

    def _is_fully_linked(self, group: Group) -> bool:
        return not any(pair <= group for pair in self.unlinked)

    def _reach(self, voter: NodeId, group: Group) -> Group:
        """Return the voter itself, and those of ``group`` that it is linked to."""
        return frozenset(other for other in group if self._is_linked(voter, other))

    def _electorate(self, group: Group, majorities: Majorities) -> Group:
        """Return the largest part of ``group`` in which each voter is linked to a majority."""
        while weak := {
            member for member in group if _spare(self._reach(member, group), majorities) < 0
        }:
            group -= weak
        return group

    def _survives(self, group: Group, failures: int, majorities: Majorities) -> bool:
        return all(
            self._electorate(group.difference(failed), majorities)
            for failed in combinations(group, failures)
        )


def _spare(group: Group, majorities: Majorities) -> int:
    """Return how many more voters ``group`` has than a quorum needs."""
    return min(len(group.intersection(voters)) - majority(len(voters)) for voters in majorities)
