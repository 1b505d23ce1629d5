"""A simulated operator, and faults that change the membership or damage disks.

The nodes detect and replace a member with a lost disk by themselves. The operator starts added
members and decommissions removed ones.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from random import Random

from kvorum.errors import KvorumError
from kvorum.raft.membership import AddLearner, Change, Membership, Promote, Remove
from kvorum.raft.types import NodeId
from tests.simulator.sim_boot import SNAPSHOTS, WAL
from tests.simulator.sim_cluster import SimulatedCluster
from tests.simulator.sim_faults import Action, Faults
from tests.simulator.sim_node import RunningNode, SimulatedMachine

_POLL_INTERVAL_S = 0.2


class Operator:
    """An operator who periodically reconciles the machines with the committed membership."""

    def __init__(self, cluster: SimulatedCluster, random: Random) -> None:
        self._cluster = cluster
        self._random = random

    async def run(self) -> None:
        """Reconcile the machines until cancelled."""
        while True:
            await asyncio.sleep(_POLL_INTERVAL_S)
            decided = self._cluster.decided_membership
            for machine in self._cluster.machines:
                if decided.voters:
                    self._reconcile(machine, decided)

    def is_at_rest(self) -> bool:
        """Return whether no change is pending and exactly the committed members are running."""
        decided = self._cluster.decided_membership
        present = [m.node.id for m in self._cluster.machines if m.node is not None]
        return (
            not decided.is_joint
            and not decided.learners_to_promote
            and sorted(present) == sorted(decided.members)
        )

    def _reconcile(self, machine: SimulatedMachine, decided: Membership) -> None:
        node, assigned = machine.node, decided.at_address(machine.name)
        if machine.is_vacant and assigned is not None:
            machine.is_vacant = False
            self._cluster.start(machine)
        elif node is not None and node.id not in decided.members and self._random.random() < 0.1:
            self._clear(machine, node, assigned)

    def _clear(self, machine: SimulatedMachine, node: RunningNode, assigned: NodeId | None) -> None:
        """Decommission or reset a node that was removed or replaced, or has not joined yet."""
        is_new = not node.core.state.log.last_index
        if is_new and (assigned is not None or machine.options.is_read_replica):
            return  # The cluster will assign it an ID.
        # With an empty disk, a sole founding member would bootstrap a new cluster.
        is_alone = len(machine.tenant.members) == 1
        keeps_disk = not is_new and (is_alone or self._random.random() < 0.5)
        if keeps_disk and assigned is not None:
            return  # The cluster will assign it an ID, and it will reinitialize.
        self._cluster.trace.tell("operator", "clears", machine.name)
        machine.crash(power=False)
        if not keeps_disk:
            machine.wipe(self._cluster.new_uid())
        if assigned is None:
            machine.is_vacant = True
        else:
            self._cluster.start(machine)

    def change(self, change: Change) -> None:
        """Request a membership change from a random node, without waiting or retrying."""
        nodes = self._cluster.running
        if not nodes:
            return
        self._cluster.trace.tell("operator", str(change))
        node = self._random.choice(nodes)
        node.gate.call_soon(_begin, lambda: node.service.change_members(change))

    def transfer(self, target: NodeId | None) -> None:
        nodes = self._cluster.running
        if nodes:
            self._cluster.trace.fault("transfer", "operator", target)
            node = self._random.choice(nodes)
            node.gate.call_soon(_begin, lambda: node.service.transfer_leadership(target))

    def may_lose_disk(self, machine: SimulatedMachine) -> bool:
        """Return whether a majority of voters keeps its log if this machine loses its disk.

        A voter with an empty log does not count, because it does not vote for a candidate that has
        entries.
        """
        if self._may_found_anew(machine):
            return False
        cluster, membership = self._cluster, self._cluster.decided_membership
        if machine.is_vacant or membership.is_joint or cluster.membership != membership:
            return False
        lost = [*cluster.lost, *(m.member for m in cluster.machines if m.is_damaged)]
        logs = [node.id for node in cluster.running if node.core.state.log.last_index]
        left = [v for v in membership.voters if v in logs and v not in (*lost, machine.member)]
        voters = {*membership.voters, machine.member}  # A learner's promotion may be under way.
        return 2 * len(left) > len(voters) and self._is_known(machine.member, left)

    def _may_found_anew(self, machine: SimulatedMachine) -> bool:
        """Return whether wiping this disk could leave most of the initial members without a log.

        If partitioned from the rest, they would bootstrap a second cluster, and their clients could
        not detect it.
        """
        founders = [other for other in self._cluster.machines if other.tenant.is_founder]
        kept = [
            founder for founder in founders if founder is not machine and _has_intact_log(founder)
        ]
        return 2 * (len(founders) - len(kept)) > len(founders)

    def _is_known(self, member: NodeId, others: Sequence[NodeId]) -> bool:
        """Return whether a running node in ``others`` has recorded the disk UID of ``member``.

        Such a node can detect that the member's disk was replaced.
        """
        running = self._cluster.running
        return any(node.id in others and member in node.machine.members for node in running)


def _has_intact_log(machine: SimulatedMachine) -> bool:
    node = machine.node
    return node is not None and not machine.is_damaged and node.core.state.log.last_index > 0


def _begin(ask: Callable[[], Awaitable[object]]) -> None:
    """Run the membership request ``ask`` as a background task, ignoring expected errors."""
    asyncio.ensure_future(ask()).add_done_callback(_ignore_expected_error)


def _ignore_expected_error(task: asyncio.Future[object]) -> None:
    error = None if task.cancelled() else task.exception()
    if error is not None and not isinstance(error, KvorumError):
        raise error


class MemberFaults:
    """Faults that change the membership, or lose or corrupt disks."""

    def __init__(self, faults: Faults, operator: Operator) -> None:
        self._faults = faults
        self._operator = operator
        self._cluster = faults.cluster
        self._random = faults.random

    def kinds(self) -> Mapping[str, Action]:
        return {
            "transfer": self._transfer,
            "add": self._add,
            "promote": self._promote,
            "remove": self._remove,
            "lost disk": self._lost_disk,
            "flip in the log": lambda: self._flip("log"),
            "flip in a snapshot": lambda: self._flip("snapshot"),
        }

    def _transfer(self) -> None:
        members: list[NodeId | None] = [None, *self._cluster.membership.voters]
        self._operator.transfer(self._random.choice(members))

    def _add(self) -> None:
        vacant = [machine for machine in self._cluster.machines if machine.is_vacant]
        if not vacant:
            return
        machine = self._random.choice(vacant)
        self._cluster.trace.fault("add", machine.name)
        self._operator.change(AddLearner(machine.name))
        # Otherwise the operator starts it once it is a member. A founding member must not start
        # earlier with an empty disk, because enough of those would bootstrap a second cluster.
        if self._random.random() < 0.5 and not machine.tenant.is_founder:
            machine.is_vacant = False
            self._cluster.start(machine)

    def _promote(self) -> None:
        learners = self._cluster.membership.learners
        if not learners:
            return
        learner = self._random.choice(learners)
        # A learner whose disk is corrupted or lost could cost the quorum as a voter.
        damaged = [machine.member for machine in self._cluster.machines if machine.is_damaged]
        if learner not in (*damaged, *self._cluster.lost):
            self._cluster.trace.fault("promote", "operator")
            self._operator.change(Promote(learner))

    def _remove(self) -> None:
        membership = self._cluster.membership
        lost = [*self._cluster.lost, *(m.member for m in self._cluster.machines if m.is_damaged)]
        left = [voter for voter in membership.voters if voter not in lost]
        if len(left) > 2 and 2 * (len(left) - 1) > len(membership.voters) - 1:
            self._cluster.trace.fault("remove", "operator")
            self._operator.change(Remove(self._random.choice(membership.members)))

    def _lost_disk(self) -> None:
        machine = self._faults.machine()
        if self._operator.may_lose_disk(machine):
            self._cluster.trace.fault("lost disk", machine.name)
            machine.crash(power=True)
            self._cluster.lose_disk(machine)
            self._faults.later(lambda: self._cluster.start(machine))

    def _flip(self, where: str) -> None:
        """Corrupt a log or snapshot file. If the node then fails, its disk is replaced."""
        machine = self._faults.machine()
        # A damaged directory that no member has registered is left to an operator.
        if machine.member in self._cluster.lost or not self._operator.may_lose_disk(machine):
            return
        machine.crash(power=self._random.random() < 0.5)
        directory, suffix = (WAL, ".wal") if where == "log" else (SNAPSHOTS, ".snap")
        if machine.disk.flip_bit(directory, lambda name: name.endswith(suffix)) is not None:
            machine.is_damaged = True
        self._faults.later(lambda: self._cluster.start(machine))
