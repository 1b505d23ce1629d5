"""Scheduling of random faults, which may overlap.

Each seed enables a random subset of the fault kinds. This is swarm testing: some bugs are hidden
when every kind is enabled. Each fault is undone after a random time.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from random import Random

from msgspec import Struct

from tests.simulator.sim_cluster import SimulatedCluster
from tests.simulator.sim_node import SimulatedMachine

type Action = Callable[[], None]


class FaultOptions(Struct, frozen=True, kw_only=True):
    """The fault mix. ``pause_s`` is the mean interval, and ``lasting_s`` the range of durations."""

    kinds: tuple[str, ...]
    pause_s: float = 1.5
    lasting_s: tuple[float, float] = (0.05, 3.0)


class Faults:
    """The fault scheduler, with helpers that choose targets and undo faults."""

    def __init__(self, cluster: SimulatedCluster, random: Random) -> None:
        self.cluster = cluster
        self.random = random
        self.lasting_s = (0.05, 3.0)
        self._loop = asyncio.get_running_loop()
        self._ends: dict[int, Action] = {}  # Functions that undo the active faults.
        self._count = 0

    async def run(self, kinds: Mapping[str, Action], options: FaultOptions, until_s: float) -> None:
        """Inject faults until loop time ``until_s``. Re-raises unexpected node failures."""
        self.lasting_s = options.lasting_s
        chosen = [kinds[name] for name in options.kinds]
        while True:
            left_s = until_s - self._loop.time()
            pause_s = self.random.expovariate(1 / options.pause_s)
            await asyncio.sleep(min(pause_s, left_s))
            self.cluster.check()
            if pause_s >= left_s:
                return
            if chosen:
                self.random.choice(chosen)()

    def duration_s(self) -> float:
        return self.random.uniform(*self.lasting_s)

    def later(self, end: Action) -> None:
        """Call ``end`` to undo a fault after a random time, or on :meth:`heal` if earlier."""
        self._count += 1
        number = self._count
        self._ends[number] = end

        def undo() -> None:
            if self._ends.pop(number, None) is not None:
                end()

        self._loop.call_later(self.duration_s(), undo)

    def heal(self) -> None:
        """Undo all active faults in the order in which they were injected."""
        while self._ends:
            self._ends.pop(next(iter(self._ends)))()

    # --- Targets ---

    def running(self) -> list[SimulatedMachine]:
        return [machine for machine in self.cluster.machines if machine.process is not None]

    def victim(self) -> SimulatedMachine | None:
        running = self.running()
        return self.random.choice(running) if running else None

    def machine(self) -> SimulatedMachine:
        return self.random.choice(self.cluster.machines)

    def names(self) -> list[str]:
        names = [machine.name for machine in self.cluster.machines]
        self.random.shuffle(names)
        return names

    # --- Crashes ---

    def crash(self, machine: SimulatedMachine | None, *, power: bool) -> None:
        """Crash a machine's process and schedule its restart."""
        if machine is None or machine.process is None:
            return
        self.cluster.trace.fault("power cut" if power else "kill", machine.name)
        machine.crash(power=power)
        self.later(lambda: self.cluster.start(machine))


def draw(random: Random, kinds: Sequence[str]) -> FaultOptions:
    """Choose at random which faults a seed uses, how often and for how long."""
    share = random.choice((0.15, 0.4, 0.8))
    return FaultOptions(  # The kinds are drawn last, so that a new one does not change the rest.
        pause_s=random.choice((0.3, 1.0, 3.0)),
        lasting_s=random.choice(((0.01, 0.5), (0.05, 3.0), (1.0, 6.0))),
        kinds=tuple(kind for kind in kinds if random.random() < share),
    )
