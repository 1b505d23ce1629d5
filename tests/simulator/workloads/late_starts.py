"""A cluster that a bare majority forms, and whose running machines then change at random.

The other faults are independent of each other, and start from a cluster that all its voters have
joined. They almost never leave a machine behind for long enough to miss another's first start.
Here a machine that leaves is suspended or switched off, and stays away until a later step picks
it. At some point a registered machine loses its disk, and the machines that know least meet it.
"""

import asyncio
from collections.abc import Sequence
from functools import partial
from random import Random
from typing import Final

from msgspec.structs import replace

from kvorum.raft.membership import majority
from kvorum.raft.types import ORIGIN, EntryId
from tests.simulator.history import WrongAnswer
from tests.simulator.sim_cluster import ClusterOptions
from tests.simulator.sim_faults import Action
from tests.simulator.sim_node import SimulatedMachine
from tests.simulator.workloads.base import Workload

_STEPS: Final = (1, 1, 2, 2, 3, 4)
"""The numbers of changes before the oldest logs meet."""
_READERS: Final = 3
_SETTLE_S: Final = 1.5
"""Time for a few elections, and for clients to write."""


class LateStarts(Workload):
    """First starts, suspended machines and a lost disk, within the documented guarantees."""

    @classmethod
    def configure(cls, options: ClusterOptions, random: Random) -> ClusterOptions:
        # With a long timeout, all clients would soon be waiting for a suspended machine.
        clients = replace(options.clients, pause_s=0.2, patience_s=0.4)
        return replace(options, nodes=random.choice((4, 5, 5, 5, 5, 7)), clients=clients)

    def start(self) -> None:
        self._voters = [machine for machine in self.cluster.machines if machine.tenant.is_founder]
        self._quorum = majority(len(self._voters))
        self._unstarted = self._voters[self._quorum :]
        self._suspended: list[SimulatedMachine] = []
        self._last_entries: dict[str, EntryId] = {}
        self._joined: list[str] = []  # The directories that know of their cluster, oldest first.
        for machine in self._unstarted:  # The simulation is about to start all machines.
            self.loop.call_soon(self._switch_off, machine)
        self._revision = 0  # The highest that a read has returned.
        for _ in range(_READERS):
            self.add_client(self._read, pause_s=0.05)
        self._steps = asyncio.ensure_future(self._run())

    def heal(self) -> None:
        if not self._steps.cancel():
            self._steps.result()
        for machine in list(self._suspended):
            self._bring_back(machine)

    async def _run(self) -> None:
        await self._settle()
        for _ in range(self.random.choice(_STEPS)):
            await self._change_one()
            await self._settle()
        await self._run_oldest_logs()
        await self._settle()
        for machine in self._voters:
            self._bring_back(machine)

    async def _read(self) -> None:
        """Check that a linearizable read is at least as recent as all that ended before it."""
        earlier = self._revision
        read = await self.attempt(lambda service: service.get("", b"any"))
        if read is None:
            return
        if read.revision < earlier:
            raise WrongAnswer(f"a stale read: revision {read.revision} after {earlier}")
        self._revision = max(self._revision, read.revision)

    # --- Steps ---

    async def _change_one(self) -> None:
        """Add an absent machine, and usually take a running one away at about the same time."""
        running = [machine for machine in self._voters if self._is_running(machine)]
        absent = [machine for machine in self._voters if machine not in running]
        unstarted = [machine for machine in absent if machine in self._unstarted]
        changes: list[Action] = []
        if absent:
            changes.append(partial(self._bring_back, self.random.choice(unstarted or absent)))
        if running and self.random.random() < 0.8:
            leaders = [machine for machine in running if machine is self.cluster.leader]
            candidates = leaders if leaders and self.random.random() < 0.4 else running
            changes.append(partial(self._take_away, self.random.choice(candidates)))
        self.random.shuffle(changes)
        for change in changes:
            change()
            await asyncio.sleep(self._delay_s())

    async def _run_oldest_logs(self) -> None:
        """Empty a disk if that is allowed, and run only the majority that has the oldest logs."""
        self._lose_disk()
        by_age = sorted(self._voters, key=lambda m: self._last_entries.get(m.tenant.uid, ORIGIN))
        for machine in by_age[self._quorum :]:
            self._take_away(machine)
        for machine in by_age[: self._quorum]:
            self._bring_back(machine)
            await asyncio.sleep(self._delay_s())

    def _lose_disk(self) -> None:
        """Empty the disk of a machine that has joined, usually of the last one to do so."""
        joined = [m for uid in self._joined for m in self._voters if m.tenant.uid == uid]
        if not self._may_lose_disk(joined):
            return
        machine = joined[-1] if self.random.random() < 0.7 else self.random.choice(joined)
        self.cluster.trace.fault("lost disk", machine.name)
        self._switch_off(machine)
        self.cluster.lose_disk(machine)

    def _may_lose_disk(self, joined: Sequence[SimulatedMachine]) -> bool:
        """Return whether it would be the only loss, and empty nodes would stay a minority.

        A node that has been away since before a majority had registered counts as empty.
        """
        cluster = self.cluster
        is_unchanged = cluster.decided_membership.voters == tuple(m.name for m in self._voters)
        is_intact = not (cluster.lost or any(machine.is_damaged for machine in cluster.machines))
        empty = len(self._voters) - len(joined) + 1
        return is_unchanged and is_intact and empty < self._quorum

    def _delay_s(self) -> float:
        return self.random.choice((0.0, 0.0, 0.05, 0.2))

    async def _settle(self) -> None:
        """Let the running machines work, and then note how far each has got."""
        await asyncio.sleep(_SETTLE_S)
        for machine in self._voters:
            if (node := machine.node) is None:
                continue
            uid, registered = machine.tenant.uid, node.machine.members
            self._last_entries[uid] = node.core.state.log.last
            if (
                node.id in registered
                and len(registered) >= self._quorum
                and uid not in self._joined
            ):
                self._joined.append(uid)

    # --- Machines ---

    def _is_running(self, machine: SimulatedMachine) -> bool:
        return machine.process is not None and machine not in self._suspended

    def _take_away(self, machine: SimulatedMachine) -> None:
        """Suspend a machine or cut its power. Unlike a paused process, it queues no messages."""
        if machine.process is None or machine in self._suspended:
            return
        is_leader = machine is self.cluster.leader
        if self.random.random() < (0.8 if is_leader else 0.3):
            self.cluster.trace.fault("suspend", machine.name)
            machine.process.gate.shut()
            self._suspended.append(machine)
            self._isolate_suspended()
        else:
            self._switch_off(machine)

    def _switch_off(self, machine: SimulatedMachine) -> None:
        machine.crash(power=True)

    def _bring_back(self, machine: SimulatedMachine) -> None:
        if machine in self._unstarted:
            self.cluster.trace.fault("late start", machine.name)
            self._unstarted.remove(machine)
        if machine in self._suspended:
            self._suspended.remove(machine)
            self.cluster.network.heal()
            self._isolate_suspended()
        if machine.process is None:
            self.cluster.start(machine)
        else:
            machine.process.gate.open()

    def _isolate_suspended(self) -> None:
        names = [machine.name for machine in self.cluster.machines]
        self.cluster.network.divide([machine.name for machine in self._suspended], names)
