"""Measure write unavailability while nodes are killed, stopped or restarted in sequence.

A client starts a write every few milliseconds through the remaining nodes, without waiting for
earlier ones. Each write has a timeout. The result is the longest gap between two acknowledgements,
so the measurement is independent of how a system elects its leader.
"""

import asyncio
import signal
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass

import uvloop

from bench.clusters.systems import Record, System
from bench.comparison.cluster_pair import ClusterPair, Effort, Setup
from bench.load.checking import WrongDataError, check_replicas, writes_between
from bench.load.connections import Connection, Done
from bench.load.dialects import Keys
from bench.report.results import Row, longest_gap

INTERVAL_S = 0.005
GIVE_UP_S = 2.0
BEFORE_S = 0.5
QUIET_S = 1.0
"""A trial ends once writes have succeeded continuously for this long."""
TRIAL_MAX_S = 30.0
KEYS = Keys("failover/", count=100)


class Writer:
    """A client that writes every ``INTERVAL_S`` to ``nodes`` in rotation. ``nodes`` may change."""

    def __init__(self, system: System, nodes: Sequence[int]) -> None:
        self.system = system
        self.nodes = nodes
        self.done: list[Done] = []
        self.sent = 0
        self._free: dict[int, list[Connection]] = {}

    async def run(self) -> None:
        """Send writes until cancelled."""
        async with asyncio.TaskGroup() as writes:
            due_s = time.monotonic()
            while True:
                writes.create_task(self._write())
                due_s += INTERVAL_S
                await asyncio.sleep(max(0.0, due_s - time.monotonic()))

    async def _write(self) -> None:
        self.sent += 1
        node = self.nodes[self.sent % len(self.nodes)]
        number = self.sent % KEYS.count
        start_s = time.monotonic()
        try:
            connection = self._idle(node) or await Connection.open(self.system.port(node))
        except OSError:
            self.done.append(Done(start_s, time.monotonic(), 0))
            return
        try:
            async with asyncio.timeout(GIVE_UP_S):
                request = self.system.dialect.put(KEYS.name(number), KEYS.value(number))
                self.done.append(await connection.send(request))
        except TimeoutError:
            connection.close()
            self.done.append(Done(start_s, time.monotonic(), 0))
        if connection.is_open:
            self._free.setdefault(node, []).append(connection)

    def _idle(self, node: int) -> Connection | None:
        """Return an idle open connection to the node, if there is one."""
        free = self._free.get(node, [])
        while free:
            connection = free.pop()
            if connection.is_open:
                return connection
        return None

    def acknowledged_s(self) -> list[float]:
        return [done.answered_s for done in self.done if done.status == 200]

    def failed(self) -> int:
        return sum(done.status != 200 for done in self.done)

    def close(self) -> None:
        for connections in self._free.values():
            for connection in connections:
                connection.close()

    async def await_quiet(self, since_s: float) -> None:
        """Wait until writes have been acknowledged without a gap for ``QUIET_S``."""
        while time.monotonic() < since_s + TRIAL_MAX_S:
            await asyncio.sleep(0.05)
            now_s = time.monotonic()
            start_s = max(since_s, now_s - QUIET_S)
            is_long_enough = now_s - since_s >= QUIET_S
            if is_long_enough and longest_gap(self.acknowledged_s(), start_s, now_s) < 0.1:
                return
        raise TimeoutError(f"writes were not acknowledged again within {TRIAL_MAX_S} s")


async def pause_of(writer: Writer, disturb: Callable[[], Awaitable[None]]) -> float:
    """Call ``disturb`` and return the longest gap between acknowledgements until recovery."""
    async with asyncio.TaskGroup() as tasks:
        running = tasks.create_task(writer.run())
        await asyncio.sleep(BEFORE_S)
        start_s = time.monotonic()
        await disturb()
        await writer.await_quiet(time.monotonic())
        ended_s = time.monotonic()
        running.cancel()
    writer.close()
    return longest_gap(writer.acknowledged_s(), start_s - 0.02, ended_s)


async def end_leader(writer: Writer, how: signal.Signals) -> float:
    """Signal the leader, measure the write gap in seconds, then restart the node."""
    system = writer.system
    leader = system.cluster.leader()
    writer.nodes = [node for node in system.cluster.nodes if node != leader]

    async def end() -> None:
        await asyncio.to_thread(system.cluster.stop, leader, how)

    pause_s = await pause_of(writer, end)
    restart(system, leader)
    return pause_s


def restart(system: System, node: int) -> None:
    system.cluster.start(node)
    system.await_healthy(node)
    system.cluster.leader()


async def roll(writer: Writer) -> float:
    """Restart each node while writing through the others. Return the longest write gap."""
    system = writer.system

    async def replace_all() -> None:
        for node in system.cluster.nodes:
            writer.nodes = [other for other in system.cluster.nodes if other != node]
            await asyncio.sleep(0.1)
            await asyncio.to_thread(system.cluster.stop, node, signal.SIGTERM)
            await asyncio.to_thread(restart, system, node)

    return await pause_of(writer, replace_all)


HOW = {
    "failover": ("kill -9 of the leader", 3.5),
    "stop": ("SIGTERM of the leader", 2.8),
    "rolling": ("rolling restart", 7.0),
}
"""The description and estimated trial duration in seconds of each group."""


@dataclass(frozen=True)
class Failover:
    """A benchmark step that runs failover trials of one kind, alternating between the systems."""

    group: str
    setup: Setup = Setup()  # noqa: RUF009 - it is frozen

    @property
    def at(self) -> str:
        return f"{HOW[self.group][0]}, {self.setup.nodes} nodes"

    @property
    def title(self) -> str:
        return f"pause of writes: {self.at}"

    def trials(self, effort: Effort) -> int:
        return max(1, effort.trials // 4) if self.group == "rolling" else effort.trials

    def takes_s(self, effort: Effort) -> float:
        return 2 * self.trials(effort) * HOW[self.group][1]

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        pair.fill(KEYS)
        pauses: dict[str, list[float]] = {name: [] for name in pair.systems}
        for trial in range(1, self.trials(pair.effort) + 1):
            summary = []
            for name, system in pair.systems.items():
                before = check_replicas(system, KEYS)
                writer = Writer(system, system.cluster.nodes)
                pauses[name].append(uvloop.run(self._try(writer)))
                check_acknowledged(name, writer, before)
                summary.append(
                    f"{name} {1000 * pauses[name][-1]:.0f} ms ({writer.failed()} failed)"
                )
            pair.progress.found(f"trial {trial}: {', '.join(summary)}")
        return [Row("pause of writes", self.at, "s", pauses)]

    async def _try(self, writer: Writer) -> float:
        if self.group == "rolling":
            return await roll(writer)
        how = signal.SIGKILL if self.group == "failover" else signal.SIGTERM
        return await end_leader(writer, how)


def check_acknowledged(name: str, writer: Writer, before: Mapping[str, Record]) -> None:
    """Check that no acknowledged write was lost. Timed-out writes may also have been applied."""
    writes = writes_between(before, check_replicas(writer.system, KEYS))
    acknowledged = len(writer.acknowledged_s())
    if not acknowledged <= writes <= writer.sent:
        raise WrongDataError(
            f"{name}: of {writer.sent} writes {acknowledged} were acknowledged, {writes} are stored"
        )
