"""Slow disks, networks and CPUs: as faults, and as a check that the cluster keeps serving.

Delays are multiples of the election timeout. With the default settings, the largest ones
correspond to a sync of 2 s, a round trip of 1 s and a tenth of a core.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from random import Random
from typing import Final

from msgspec.structs import replace

from kvorum.errors import OutcomeUnknown, Rejected
from kvorum.mvcc.types import Status
from tests.simulator.checks import require
from tests.simulator.sim_cluster import TICK_S, SimulatedCluster
from tests.simulator.sim_disk import USUAL_SYNC_S
from tests.simulator.sim_faults import Action, Faults
from tests.simulator.sim_node import RunningNode, SimulatedMachine

SYNC_TIMEOUTS_MAX: Final = 2.9
ROUND_TRIP_TIMEOUTS_MAX: Final = 1.45
CPU_SHARE: Final = 0.1
RECOVERY_TIMEOUTS_MAX: Final = 100
"""A slow cluster must elect a leader and commit a write within this many election timeouts."""


class Slowness:
    """Resource slowdowns. Each method starts one and returns a function that undoes it."""

    def __init__(self, cluster: SimulatedCluster, random: Random) -> None:
        self._cluster = cluster
        self._random = random
        self._timeout_s = cluster.options.node.election_timeout_s_max

    def kinds(self) -> Mapping[str, Callable[[], Action]]:
        return {"slow disks": self.disks, "slow network": self.network, "slow CPUs": self.cpus}

    def disks(self) -> Action:
        sync_s = self._random.uniform(0.4, SYNC_TIMEOUTS_MAX) * self._timeout_s
        fastest_s = sync_s * self._random.choice((1.0, 0.9, 0.15))
        machines = self._machines()
        self._cluster.trace.fault(
            "slow disks", "all", [machine.name for machine in machines], sync_s
        )
        for machine in machines:
            machine.disk.sync_s = (fastest_s, sync_s)

        def restore() -> None:
            for machine in machines:
                machine.disk.sync_s = USUAL_SYNC_S

        return restore

    def network(self) -> Action:
        network = self._cluster.network
        delay_s = self._random.uniform(0.4, ROUND_TRIP_TIMEOUTS_MAX) * self._timeout_s / 2
        self._cluster.trace.fault("slow network", "network", delay_s)
        network.options = replace(network.options, delay_s=(0.9 * delay_s, delay_s))

        def restore() -> None:
            usual_s = self._cluster.options.network.delay_s
            network.options = replace(network.options, delay_s=usual_s)

        return restore

    def cpus(self) -> Action:
        """Throttle processes like a cgroup CPU quota, pausing them for most of each period."""
        period_s = self._random.choice((0.15, 0.5, 1.5)) * self._timeout_s
        machines = self._machines()
        self._cluster.trace.fault(
            "slow CPUs", "all", [machine.name for machine in machines], period_s
        )
        tasks = [asyncio.ensure_future(self._throttle(machine, period_s)) for machine in machines]

        def restore() -> None:
            for task in tasks:
                task.cancel()

        return restore

    async def _throttle(self, machine: SimulatedMachine, period_s: float) -> None:
        await asyncio.sleep(self._random.random() * period_s)
        while True:
            await asyncio.sleep(CPU_SHARE * period_s)
            if machine.process is None or not machine.process.gate.is_open:
                continue
            gate = machine.process.gate
            gate.shut()
            try:
                await asyncio.sleep((1 - CPU_SHARE) * period_s)
            finally:
                gate.open()

    def _machines(self) -> Sequence[SimulatedMachine]:
        """Return all machines, or sometimes a random subset."""
        machines = self._cluster.machines
        if self._random.random() < 0.6:
            return machines
        return self._random.sample(machines, self._random.randint(1, len(machines)))


def slow_faults(faults: Faults) -> Mapping[str, Action]:
    """Return functions, by name, that each inject one kind of slowdown for a limited time."""

    def fault(start: Callable[[], Action]) -> Action:
        return lambda: faults.later(start())

    kinds = Slowness(faults.cluster, faults.random).kinds()
    return {name: fault(start) for name, start in kinds.items()}


async def check_slow_cluster_serves(cluster: SimulatedCluster, random: Random) -> None:
    """Slow a healthy cluster down, kill its leader, and require that every node still serves.

    Raises ``InvariantBroken``. On return, all nodes run at their usual speed.
    """
    name, start = random.choice(list(Slowness(cluster, random).kinds().items()))
    restore = start()
    await _require_service(cluster, f"with {name}")
    leader = cluster.leader
    if leader is not None:
        cluster.trace.tell(leader.name, "is killed with", name)
        leader.crash(power=False)
        if len(cluster.decided_membership.voters) < 3:  # the others are not a majority
            cluster.start(leader)
        await _require_service(cluster, f"after a failover with {name}")
        cluster.start(leader)
    restore()


async def _require_service(cluster: SimulatedCluster, when: str) -> None:
    loop = asyncio.get_running_loop()
    within_s = RECOVERY_TIMEOUTS_MAX * cluster.options.node.election_timeout_s_max
    await cluster.until(lambda: cluster.leader, within_s, f"a leader {when}")
    deadline_s = loop.time() + within_s

    async def require_served(node: RunningNode) -> None:
        while not await _serves(node, node.service.new_request_id()):
            cluster.check()
            require(loop.time() < deadline_s, f"{node.id} serves {when} within {within_s} s")
            await asyncio.sleep(TICK_S)

    await asyncio.gather(*map(require_served, cluster.running))


async def _serves(node: RunningNode, request_id: str) -> bool:
    """Return whether a write and a linearizable read both succeed."""
    key, value = f"slow-{node.id}".encode(), b"1"
    try:
        outcome = await node.service.put(request_id, key, value)
        result = await node.service.get(f"get-{request_id}", key)
    except Rejected, OutcomeUnknown:
        return False
    require(outcome.status is Status.FULL or result.record is not None, "a write can be read")
    return True
