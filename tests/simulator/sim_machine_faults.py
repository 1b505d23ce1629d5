"""Process, disk and clock faults."""

import asyncio
import errno
from collections.abc import Mapping
from contextvars import copy_context

from tests.simulator.sim_disk import USUAL_SYNC_S
from tests.simulator.sim_faults import Action, Faults
from tests.simulator.sim_node import SimulatedMachine


class _MachineFaults:
    def __init__(self, faults: Faults) -> None:
        self._faults = faults
        self._cluster = faults.cluster
        self._random = faults.random


class ProcessFaults(_MachineFaults):
    def kinds(self) -> Mapping[str, Action]:
        faults, cluster = self._faults, self._cluster
        return {
            "kill": lambda: faults.crash(faults.victim(), power=False),
            "power cut": lambda: faults.crash(faults.victim(), power=True),
            "kill the leader": self._kill_leader,
            "restart all": self._restart_all,
            "power cut at the start": self._cut_at_start,
            "stop": lambda: self._end(faults.victim()),
            "stop the leader": lambda: self._end(cluster.leader),
            "pause": lambda: self._stop(faults.victim()),
            "pause the leader": lambda: self._stop(cluster.leader),
        }

    def _kill_leader(self) -> None:
        self._faults.crash(self._cluster.leader, power=self._random.random() < 0.5)

    def _restart_all(self) -> None:
        power = self._random.random() < 0.7
        for machine in self._faults.running():
            self._faults.crash(machine, power=power)

    def _cut_at_start(self) -> None:
        """Cut a machine's power, and cut it again while the node is starting."""
        machine = self._faults.victim()
        if machine is None or machine.process is None:
            return
        self._cluster.trace.fault("power cut at the start", machine.name)
        machine.crash(power=True)

        def begin() -> None:
            if machine.process is None:
                machine.disk.power_lasts = self._random.randrange(40)
                self._cluster.start(machine)

        self._faults.later(begin)

    def _end(self, machine: SimulatedMachine | None) -> None:
        """Stop a node as SIGTERM does: transfer leadership, fail pending requests, then exit."""
        if machine is None or machine.node is None:
            return
        member, process, cluster = machine.node.member, machine.process, self._cluster
        requests_end_s, grace_s = self._random.random() * 0.5, self._random.random() * 0.2

        def gone() -> None:
            if machine.process is process:
                machine.crash(power=False)
                self._faults.later(lambda: cluster.start(machine))

        async def end() -> None:
            member.auth.internal.readiness.announce_stop()
            member.kv.hub.close()
            member.kv.mirrors.instances.stop()
            await member.hand_over()
            await asyncio.sleep(requests_end_s)
            member.fail_pending_requests()
            await asyncio.sleep(grace_s)
            outside.run(asyncio.get_running_loop().call_soon, gone)

        outside = copy_context()
        cluster.trace.fault("stop", machine.name)
        machine.node.gate.call_soon(lambda: keep.append(asyncio.ensure_future(end())))
        keep: list[asyncio.Future[None]] = []

    def _stop(self, machine: SimulatedMachine | None) -> None:
        if machine is None or machine.process is None or not machine.process.gate.is_open:
            return
        gate = machine.process.gate
        self._cluster.trace.fault("pause", machine.name)
        gate.shut()
        self._faults.later(gate.open)


class DiskFaults(_MachineFaults):
    def kinds(self) -> Mapping[str, Action]:
        return {
            "slow disk": self._slow,
            "stalled disk": self._stalled,
            "full disk": lambda: self._fail_with(errno.ENOSPC),
            "broken disk": lambda: self._fail_with(errno.EIO),
        }

    def _slow(self) -> None:
        disk = self._faults.machine().disk
        disk.sync_s = (0.01, self._random.choice((0.03, 0.1, 0.4)))
        self._cluster.trace.fault("slow disk", disk.name)

        def over() -> None:
            disk.sync_s = USUAL_SYNC_S

        self._faults.later(over)

    def _stalled(self) -> None:
        disk = self._faults.machine().disk
        self._cluster.trace.fault("stalled disk", disk.name)
        disk.stalled_until_s = asyncio.get_running_loop().time() + self._faults.duration_s()

    def _fail_with(self, number: int) -> None:
        """Make a disk fail with an errno for a while, then repair it and restart the node."""
        machine = self._faults.machine()
        disk = machine.disk
        disk.fails_with, disk.failure_chance = number, self._random.choice((0.05, 0.5, 1.0))
        self._cluster.trace.tell(machine.name, "disk begins to fail with", errno.errorcode[number])

        def over() -> None:
            disk.fails_with = None
            self._cluster.start(machine)

        self._faults.later(over)


class ClockFaults(_MachineFaults):
    def kinds(self) -> Mapping[str, Action]:
        return {"drift": self._drift, "leap": self._leap}

    def _drift(self) -> None:
        machine = self._faults.machine()
        rate = self._random.choice((0.5, 0.8, 0.95, 1.05, 1.25, 2.0))
        self._cluster.trace.fault("drift", machine.name, rate)
        machine.clock.drift(rate)
        self._faults.later(lambda: machine.clock.drift(1.0))

    def _leap(self) -> None:
        machine = self._faults.machine()
        # The jumps must total less than the retention of request outcomes, which retries need.
        seconds = self._random.choice((0.05, 0.5, 5.0, 20.0))
        self._cluster.trace.fault("leap", machine.name, seconds)
        machine.clock.leap(seconds)
