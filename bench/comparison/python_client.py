"""Benchmarks of kvorum's Python client, which calls the REST API of a three-node cluster."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from statistics import median
from typing import cast

import uvloop

from bench.clusters.systems import KVORUM
from bench.comparison.cluster_pair import ClusterPair, Effort, Setup
from bench.load.checking import check_replicas, check_writes, writes_between
from bench.load.dialects import LOADS, Keys
from bench.report.results import Row
from kvorum.client import AsyncClient, Client

KEYS = Keys("python/")
Call = Callable[[Client | AsyncClient, str, str], object]
CALLS: Mapping[str, Call] = {
    "put": lambda client, key, value: client.put(key, value),
    "put with a TTL": lambda client, key, value: client.put(key, value, ttl_s=3600),
    "compare-and-set": lambda client, key, value: client.cas(key, value, value),
    "get": lambda client, key, _: client.value(key),
    "get of a missing key": lambda client, key, _: client.value(f"{key}/missing", None),
}


@dataclass(frozen=True)
class PythonClient:
    """A closed-loop workload from ``CALLS``: one ``Client``, or tasks on one ``AsyncClient``."""

    name: str
    tasks: int = 0
    group: str = "python"
    setup: Setup = Setup()  # noqa: RUF009 - it is frozen

    @property
    def load(self) -> str:
        return f"Python client: {self.name}"

    @property
    def at(self) -> str:
        return f"{self.tasks} asyncio tasks" if self.tasks else "1 thread"

    @property
    def title(self) -> str:
        return f"{self.load}: {self.at}"

    def takes_s(self, effort: Effort) -> float:
        return 1 + effort.rounds * effort.seconds

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        system, seconds = pair.kvorum, pair.effort.seconds
        pair.fill(KEYS)
        urls = [system.url(node) for node in system.cluster.nodes]
        before = check_replicas(system, KEYS)
        counts, cpu_us = [], []
        for _ in range(pair.effort.rounds):
            start_s, end_s = system.total_processor_s(), time.monotonic() + seconds
            count = uvloop.run(self._tasks(urls, end_s)) if self.tasks else self._loop(urls, end_s)
            counts.append(count)
            cpu_us.append(1e6 * (system.total_processor_s() - start_s) / count)
        writes = writes_between(before, check_replicas(system, KEYS))
        load = LOADS["get" if self.name.startswith("get") else "put"]
        check_writes(self.title, load, writes, sum(counts), 0)
        rates = [count / seconds for count in counts]
        pair.progress.found(f"{median(rates):,.0f}/s, {median(cpu_us):,.0f} µs of all nodes")
        return [
            Row(self.load, self.at, "per second", {KVORUM: rates}),
            Row(self.load, self.at, "µs", {KVORUM: cpu_us}),
        ]

    def _call(self, client: Client | AsyncClient, count: int) -> object:
        number = count % KEYS.count
        return CALLS[self.name](client, KEYS.name(number), KEYS.value(number).strip('"'))

    def _loop(self, urls: Sequence[str], end_s: float) -> int:
        count = 0
        with Client(urls) as client:
            while time.monotonic() < end_s:
                self._call(client, count)
                count += 1
        return count

    async def _tasks(self, urls: Sequence[str], end_s: float) -> int:
        count = 0

        async def repeat() -> None:
            nonlocal count
            while time.monotonic() < end_s:
                count += 1
                await cast("Awaitable[object]", self._call(client, count))

        async with AsyncClient(urls) as client, asyncio.TaskGroup() as group:
            for _ in range(self.tasks):
                group.create_task(repeat())
        return count
