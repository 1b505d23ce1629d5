"""The age that nodes report with stale reads, checked against acknowledged writes."""

import asyncio

from tests.simulator.history import WrongAnswer
from tests.simulator.log_clock import CLOCK_FAULTS
from tests.simulator.oracle import Oracle
from tests.simulator.workloads.base import Workload


class StaleAge(Workload):
    """A node has every write that was acknowledged before its reported age, plus the allowance.

    The documented allowance is two election timeouts.
    """

    def start(self) -> None:
        self._acknowledged: list[tuple[float, int]] = []  # times and revisions, oldest first
        self._violation = ""
        self.add_client(self._put, pause_s=0.3)
        self.add_client(self._sample, pause_s=0.1)

    async def _put(self) -> None:
        outcome = await self.write(lambda service, name: service.put(name, b"stale/key", b"1"))
        if outcome is not None:
            self._acknowledged.append((self.loop.time(), outcome.revision))

    async def _sample(self) -> None:
        allowance_s = 2 * self.cluster.options.node.election_timeout_s_max
        for node in self.cluster.running:
            behind_ms = node.service.staleness().behind_ms
            if behind_ms is None:
                continue
            self.counts["stale ages"] += 1
            complete_s = self.loop.time() - (behind_ms + 1) / 1000 - allowance_s
            due = (revision for at_s, revision in reversed(self._acknowledged) if at_s < complete_s)
            if (revision := next(due, 0)) > node.machine.revision and not self._violation:
                self._violation = (
                    f"{node.id} reported being {behind_ms} ms behind at {self.loop.time():.3f}, "
                    f"but lacked revision {revision}, acknowledged before {complete_s:.3f}"
                )

    def check(self, _oracle: Oracle) -> None:
        if self._violation and not CLOCK_FAULTS & self.cluster.trace.faults.keys():
            raise WrongAnswer(self._violation)


class DeposedLeader(StaleAge):
    """Teaches a leader to expect a slow network, and then cuts it off with one follower.

    It needs five nodes and no other faults, so it is not in the catalogue.
    """

    def start(self) -> None:
        super().start()
        self.add_client(self._depose, pause_s=0.5)

    async def _depose(self) -> None:
        cluster, leader = self.cluster, self.cluster.leader
        if leader is None:
            return
        timeout_s, network = cluster.options.node.election_timeout_s_max, cluster.network
        friend, *others = (name for name in self.faults.names() if name != leader.name)
        cluster.trace.fault("deposed leader", leader.name, friend)
        for timeouts in (0.4, 0.6, 1.0, 1.6, 2.6, 4.2):
            network.cut(others, (leader.name,))
            await asyncio.sleep(timeouts * timeout_s)
            network.heal()
            await asyncio.sleep(timeout_s)
        network.divide((leader.name, friend), others)
        await asyncio.sleep(12 * timeout_s)
        network.heal()
