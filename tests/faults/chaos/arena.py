"""Run one scenario on a live cluster: start the clients, inject faults, and check the history."""

import asyncio
import itertools
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from enum import Enum
from random import Random

from msgspec import Struct, field

from tests.faults.chaos.calls import Outcome
from tests.faults.chaos.commands import CommandFailed
from tests.faults.chaos.places import Namespaces
from tests.faults.chaos.processes import Processes
from tests.faults.chaos.records import await_records
from tests.faults.chaos.rest_client import Broken, NotSent
from tests.faults.chaos.verdict import barrier, resend_unknown_writes, violations
from tests.faults.chaos.workload import Workload, WorkloadOptions
from tests.support.wait import eventually_async


class Arena(Struct):
    """The cluster, workload and random generator that a scenario's steps operate on."""

    processes: Processes
    workload: Workload
    random: Random
    faults: Counter[str]
    not_done: dict[str, str]

    @property
    def network(self) -> Namespaces:
        places = self.processes.places
        assert isinstance(places, Namespaces), "this scenario needs namespaces"
        return places

    async def leader(self) -> int:
        return await self.processes.leader()

    async def follower(self) -> int:
        leader = await self.leader()
        return self.random.choice([node for node in self.processes.places.nodes if node != leader])

    async def past_elections(self) -> None:
        """Sleep for longer than any election timeout and the leader's quorum check."""
        await asyncio.sleep(self.random.uniform(1.5, 2.5))

    async def without_leader(self) -> None:
        """Wait until no node reports a leader."""

        async def all_know_none() -> bool:
            infos = [await self.processes.info(node) for node in self.processes.running]
            return all(info is not None and not info["leaderId"] for info in infos)

        await eventually_async("no node knows a leader", all_know_none)

    def others(self, *nodes: int) -> list[int]:
        """Return all nodes except ``nodes``, in random order."""
        rest = [node for node in self.processes.places.nodes if node not in nodes]
        self.random.shuffle(rest)
        return rest


type Step = Callable[[Arena], Awaitable[None]]
"""A function that injects a fault, waits for what must still work, and heals it."""


class Need(Enum):
    """A capability of the host that a scenario requires."""

    NAMESPACES = "network namespaces"
    TMPFS = "mounts"
    SLOW_DISK = "interception of syncs"
    VOLUME = "loop devices"


class Scenario(Struct, frozen=True):
    """A sequence of fault steps that repeats until the time is up. Each runs at least once."""

    name: str
    steps: Sequence[Step]
    needs: frozenset[Need] = frozenset()
    workload_options: WorkloadOptions = field(default_factory=WorkloadOptions)
    judge: Callable[[Workload], list[str]] = lambda _workload: []  # Additional checks.


FAILURES = (AssertionError, CommandFailed, NotSent, Broken, OSError)
"""Errors of a step that are recorded as problems, so that the next scenario still runs."""


class Row(Struct, frozen=True):
    """The result of one scenario, as shown in the report."""

    scenario: str
    ok: int
    writes: int  # Acknowledged writes that changed something.
    failed: int
    unknown: int
    faults: dict[str, int]
    longest_pause_s: float
    problems: list[str]
    not_done: dict[str, str]


async def play(scenario: Scenario, processes: Processes, *, seconds: float, seed: int) -> Row:
    """Run a scenario and check its history.

    Failures are returned in ``Row.problems``. After a successful run, all nodes are ready.
    """
    name = f"{scenario.name.replace(' ', '-')}-{seed}-{time.monotonic_ns()}"
    random = Random(f"{scenario.name} {seed}")
    workload = Workload(processes.places, random, name=name, options=scenario.workload_options)
    arena = Arena(processes, workload, random, Counter(), {})
    tally: Counter[Outcome] = Counter()
    problems = []
    try:
        await processes.ready()
        first = await barrier(processes.rest, f"{name}/first")
        workload.start()
        problems += await _steps(scenario, arena, seconds)
        await workload.stop()
        problems += processes.surprises()
        tally.update(call.outcome for call in workload.calls)
        problems += scenario.judge(workload)
        await processes.ready()
        await resend_unknown_writes(workload.calls, processes.rest, processes.places.nodes)
        last = await barrier(processes.rest, f"{name}/last")
        problems += await violations(workload, processes.rest, first=first, last=last)
        problems += await _different_states(processes)
    except FAILURES as error:
        problems.append(f"{scenario.name}: {error!r}")
    finally:
        await workload.stop()
        processes.rest.close()
    problems += processes.new_tracebacks()
    return Row(
        scenario=scenario.name,
        ok=sum(count for outcome, count in tally.items() if outcome.is_definite),
        writes=workload.acknowledged,
        failed=tally[Outcome.FAILED],
        unknown=tally[Outcome.UNKNOWN],
        faults=dict(arena.faults),
        longest_pause_s=workload.longest_pause_s(),
        problems=problems,
        not_done=arena.not_done,
    )


async def _steps(scenario: Scenario, arena: Arena, seconds: float) -> list[str]:
    """Run the steps and return their problems. All nodes are running again afterwards."""
    loop = asyncio.get_running_loop()
    ends_s = loop.time() + seconds
    problems = []
    try:
        for number, step in enumerate(itertools.cycle(scenario.steps)):
            if number >= len(scenario.steps) and loop.time() > ends_s:
                break
            await arena.workload.progress(20)
            await step(arena)
            await arena.processes.ready()
            await await_records(arena.processes)
    except FAILURES as error:
        problems.append(f"{scenario.name}: {error!r}")
    finally:
        heal(arena.processes)
    return problems


async def _different_states(processes: Processes) -> list[str]:
    """Describe the state hash mismatches that the nodes report in their metrics."""
    name = "kvorum_state_mismatches_total"
    found = {node: await processes.metric(node, name) for node in processes.places.nodes}
    return [
        f"node {node} found {count:.0f} different states" for node, count in found.items() if count
    ]


def heal(processes: Processes) -> None:
    """Undo all network, disk and process faults."""
    if isinstance(processes.places, Namespaces):
        processes.places.heal()
    for disk in processes.disks.values():
        disk.make()
    processes.go_on(processes.running)
    nodes = processes.places.nodes
    processes.kill([node for node in processes.running if node not in nodes])
    processes.start([node for node in nodes if node not in processes.running])
