"""Random membership changes for the model cluster, and the operator's response to them.

New members are started as soon as their addition is committed. A voter that has lost its disk is
replaced.
"""

from kvorum.raft.membership import (
    AddLearner,
    Change,
    Membership,
    Promote,
    Remove,
    Replace,
    added_at_index,
    address_of,
)
from kvorum.raft.messages import Propose
from kvorum.raft.types import EntryKind, NodeId
from tests.support.raft.cluster import RaftCluster

SPARE_ADDRESSES = 2


class Changes:
    def __init__(self, cluster: RaftCluster) -> None:
        self._cluster = cluster
        self._addresses = len(cluster.numbers) + SPARE_ADDRESSES
        self._lost: set[NodeId] = set()

    # --- random actions ------------------------------------------------------------------

    def propose(self, who: int, which: int) -> None:
        """Propose an arbitrary, possibly invalid change, which the leader has to validate."""
        membership = self._cluster[who].running.membership
        address = which % self._addresses + 1
        at = membership.at_address(str(address))
        self._cluster.change(who, self._change(address, at, which // self._addresses))

    def _change(self, address: int, at: NodeId | None, choice: int) -> Change:
        if at is None:
            return AddLearner(str(address))
        if self._lost or choice % 3 == 1:
            return Promote(at)  # Removing another voter could lose the quorum.
        return Replace(at) if choice % 7 == 0 else Remove(at)

    def pick(self, which: int) -> int | None:
        """Pick a node by ``which``, or None in a third of the cases."""
        numbers = self._cluster.numbers
        return None if which % 3 == 0 else numbers[which % len(numbers)]

    def lose_disk(self, which: int) -> None:
        """Destroy a voter's disk, but only one at a time and only if a quorum remains."""
        leaders, queue = self._cluster.leaders, self._cluster.net.queue
        if any(isinstance(m, Propose) and m.kind is EntryKind.MEMBERSHIP for m in queue):
            return  # The change might leave only one voter.
        if len(leaders) != 1 or any(self._is_member(lost) for lost in self._lost):
            return
        cores = self._cluster.running.values()
        membership = self._cluster[leaders[0]].running.membership
        if any(core.state.pending_change_index for core in cores) or len(membership.voters) < 3:
            return  # A pending change may also need its new voters.
        node = membership.voters[which % len(membership.voters)]
        if node in self._cluster.members and not membership.is_joint:
            self._lost.add(node)
            self._cluster.crash(int(address_of(node)))

    def _is_member(self, node: NodeId) -> bool:
        return any(node in core.membership.members for core in self._cluster.running.values())

    def is_lost(self, number: int) -> bool:
        return self._cluster[number].node in self._lost

    # --- operator actions ------------------------------------------------------------------

    def start_newcomers(self) -> None:
        for node in self._decided_members():
            if node not in self._cluster.members and self._is_newest(node):
                self._cluster.start(node)

    def _decided_members(self) -> list[NodeId]:
        decided: list[Membership] = []
        for leader in self._cluster.leaders:
            core = self._cluster[leader].running
            decided.append(core.membership_at(core.state.log.commit))
        return [node for membership in decided for node in membership.members]

    def _is_newest(self, node: NodeId) -> bool:
        number = int(address_of(node))
        if number not in self._cluster.numbers:
            return True
        return added_at_index(self._cluster[number].node) < added_at_index(node)

    def replace_lost(self, leader: int) -> None:
        """Propose replacing members that lost their disk.

        The leader accepts once they are silent.
        """
        for node in self._cluster[leader].running.membership.members:
            if node in self._lost:
                self._cluster.change(leader, Replace(node))
