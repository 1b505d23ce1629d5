"""The workloads of operators who upgrade nodes, add read replicas and move members."""

import asyncio
from random import Random

from msgspec.structs import replace

from kvorum.mvcc.format_level import FIRST_LEVEL, NEWEST_LEVEL
from kvorum.raft.membership import Move
from tests.simulator.sim_cluster import ClusterOptions
from tests.simulator.sim_node import SimulatedMachine
from tests.simulator.workloads.base import Workload

_JOIN_S_MAX = 8.0


class Upgrade(Workload):
    """A rolling upgrade from an older format level. The old nodes run today's code too.

    It applies the rules of old logs, and stands in for the upgrade to a future level.
    """

    LEVELS: tuple[int, ...] = (FIRST_LEVEL, 6, 7, 7, 8, NEWEST_LEVEL - 1)

    def start(self) -> None:
        level = self.random.choice(self.LEVELS)
        self._old = self.random.sample(self.cluster.machines, len(self.cluster.machines))
        for machine in self._old:
            machine.options = replace(machine.options, level_min=level, level_max=level)
        self.add_client(self._upgrade_next, pause_s=7 / len(self._old))

    def heal(self) -> None:
        while self._old:
            _upgrade(self._old.pop())

    async def finish(self) -> None:
        def is_raised() -> bool:
            return all(node.machine.level == NEWEST_LEVEL for node in self.cluster.running)

        await self.cluster.until(is_raised, _JOIN_S_MAX, "the newest format level")

    async def _upgrade_next(self) -> None:
        if self._old:
            machine = self._old.pop()
            self.cluster.trace.fault("upgrade", machine.name)
            _upgrade(machine)
            _restart(self, machine)


def _upgrade(machine: SimulatedMachine) -> None:
    machine.options = replace(machine.options, level_max=NEWEST_LEVEL)


def _restart(workload: Workload, machine: SimulatedMachine) -> None:
    if machine.process is not None:
        machine.crash(power=False)
        workload.cluster.start(machine)


class ReadReplicas(Workload):
    """Read replicas, which ask the cluster to add them. Clients use them like any other node."""

    @classmethod
    def configure(cls, options: ClusterOptions, _random: Random) -> ClusterOptions:
        return replace(options, spares=max(1, options.spares))

    def start(self) -> None:
        self.add_client(self._add, pause_s=4.0)

    def heal(self) -> None:
        """Let the operator decommission a replica whose ``OTHER_NODES`` are all gone."""
        for machine in self.cluster.machines:
            machine.options = replace(machine.options, is_read_replica=False)

    async def finish(self) -> None:
        """Require that a new replica joins the healthy cluster as a learner, unaided."""
        cluster, membership = self.cluster, self.cluster.decided_membership
        founders = (machine.name for machine in cluster.machines if machine.tenant.is_founder)
        is_reachable = any(membership.at_address(n) and n not in membership.moves for n in founders)
        if not is_reachable or (machine := await self._add()) is None:
            return

        def has_joined() -> bool:
            node, learners = machine.node, cluster.decided_membership.learners
            return node is not None and node.id in learners and node.service.is_ready()[0]

        await cluster.until(has_joined, _JOIN_S_MAX, f"{machine.name} joins as a read replica")

    async def _add(self) -> SimulatedMachine | None:
        for machine in self.cluster.machines:
            if machine.is_vacant and not machine.tenant.is_founder:
                self.cluster.trace.fault("read replica", machine.name)
                machine.options = replace(machine.options, is_read_replica=True)
                machine.wipe(self.cluster.new_uid())
                machine.is_vacant = False
                self.cluster.start(machine)
                return machine
        return None


class Moves(Workload):
    """Members get new peer addresses, and then restart and listen only there."""

    def start(self) -> None:
        self._is_healed = False
        self.add_client(self._request_move, pause_s=3.0)
        self.add_client(self._relocate, pause_s=0.2, is_observer=True)

    def heal(self) -> None:
        self._is_healed = True

    async def _request_move(self) -> None:
        if members := self.cluster.membership.members:
            self.operator.change(Move(self.random.choice(members), f"{self.new_id().lower()}:8001"))
            await asyncio.sleep(1.0)

    async def _relocate(self) -> None:
        """Put each machine at the address that the node with the most recent log has for it."""
        cluster, moved = self.cluster, self.cluster.network.moved
        states = [node.core.state for node in cluster.running]
        if not states:
            return
        moves = max(states, key=lambda state: state.log.last).membership.moves
        for machine in cluster.machines:
            address = moves.get(machine.name, machine.name)
            if address != moved.get(machine.name, machine.name):
                cluster.trace.fault("move", machine.name, address)
                moved[machine.name] = address
                if not self._is_healed:  # The last checks need the processes to keep running.
                    _restart(self, machine)
