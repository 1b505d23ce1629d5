"""Benchmarks with a million keys: import, memory, throughput, restart and snapshots.

The parts run in sequence on dedicated clusters and share their data, which is read back and checked
at the end.
"""

import http.client
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from statistics import median

import uvloop
from msgspec import Struct

from bench.clusters.local_cluster import local_cluster
from bench.clusters.systems import HOST, Kvorum, System
from bench.comparison.cluster_pair import ClusterPair, Effort, Setup
from bench.load.checking import check_replicas, check_run, check_writes
from bench.load.connections import send_all
from bench.load.dialects import BATCH, LOADS, Keys, each_batch
from bench.load.generators import Run, frames, wrk
from bench.report.results import Row
from bench.report.targets import (
    BEFORE,
    DURING,
    MILLION,
    ONE_K,
    RESIDENT,
    SERVING,
    SERVING_AT,
    SNAPSHOT,
    SNAPSHOT_AT,
)

CONNECTIONS = 64
IMPORTERS = 8
BEFORE_S = 3
KEYS = Keys("million/", count=1_000_000)
SETUP = Setup("a million keys")
WARM_UP_S = 15
"""Warm-up puts fill the small cluster's history and outcomes, as the import does for the large."""
PORT_OFFSET = 20
"""The port offset of the small comparison cluster."""


class Written(Struct):
    """The writes sent to a system after the import, for the final data check."""

    requests: int = 0
    in_flight: int = 0

    def add(self, requests: int, connections: int) -> None:
        self.requests += requests
        self.in_flight += connections + 1


def import_keys(pair: ClusterPair, keys: Keys) -> Sequence[Row]:
    """Write the keys to both systems and return the rates, unless they already have them."""
    if keys in pair.filled:
        return []
    rates = {}
    for name, system in pair.systems.items():
        start_s = time.monotonic()
        port = system.port(system.cluster.leader())
        uvloop.run(send_all(port, each_batch(system.dialect, keys), IMPORTERS))
        rates[name] = [keys.count / (time.monotonic() - start_s)]
        pair.progress.found(f"import: {name} {rates[name][0]:,.0f} keys/s")
    pair.filled.add(keys)
    at = f"{MILLION}, batches of {BATCH}, {IMPORTERS} connections"
    return [Row("import", at, "per second", rates)]


@dataclass(frozen=True)
class Restart:
    """A benchmark step that measures memory, and the time to restart a node."""

    group: str = "restart"
    title: str = f"{MILLION}: import, memory, restart"
    setup: Setup = SETUP

    def takes_s(self, effort: Effort) -> float:
        return 70 + effort.rounds * 10

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        return [*import_keys(pair, KEYS), self._resident(pair), self._restarts(pair)]

    def _resident(self, pair: ClusterPair) -> Row:
        found = {
            name: [system.resident_mib(system.cluster.leader())]
            for name, system in pair.systems.items()
        }
        summary = ", ".join(f"{name} {values[0]:,.0f} MiB" for name, values in found.items())
        pair.progress.found(f"resident memory of the leader: {summary}")
        return Row(RESIDENT, MILLION, "MiB", found)

    def _restarts(self, pair: ClusterPair) -> Row:
        """Kill a follower and measure the time from its restart until it is ready."""
        took: dict[str, list[float]] = {name: [] for name in pair.systems}
        for _ in range(pair.effort.rounds):
            for name, system in pair.systems.items():
                took[name].append(system.kill_and_restart(system.through("follower")))
        summary = ", ".join(f"{name} {max(times):.1f} s" for name, times in took.items())
        pair.progress.found(f"time to serve again, worst: {summary}")
        return Row(SERVING, SERVING_AT, "s", took)


@dataclass(frozen=True)
class Million:
    """A benchmark step that measures throughput, also during a snapshot."""

    keys: Keys = KEYS
    group: str = "million"
    setup: Setup = SETUP

    @property
    def title(self) -> str:
        return f"{self.keys.count:,} keys: rates, snapshot"

    def takes_s(self, effort: Effort) -> float:
        per_million = 2 * 30 + 90
        rates = 5 * effort.rounds * (effort.seconds + 0.2) + 2 * WARM_UP_S + 20
        return rates + effort.rounds * 12 + per_million * self.keys.count / 1e6

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        written = {name: Written() for name in pair.systems}
        rows = list(import_keys(pair, self.keys))
        for load in ("put", "get"):
            rows.extend(self._rates(pair, load, written))
        rows.extend(self._snapshots(pair, written[pair.kvorum.name]))
        pair.progress.found("reading everything back")
        for name, system in pair.systems.items():
            records = check_replicas(system, self.keys)
            writes = sum(record.version for record in records.values()) - self.keys.count
            sent = written[name]
            check_writes(name, LOADS["put"], writes, sent.requests, sent.in_flight)
        return rows

    def _rates(self, pair: ClusterPair, load: str, written: Mapping[str, Written]) -> Sequence[Row]:
        """Measure throughput, alternating between the large clusters and one with few keys."""
        runs: dict[str, list[Run]] = {name: [] for name in (*pair.systems, ONE_K)}
        with local_cluster(3, offset=PORT_OFFSET) as cluster:
            small, few = Kvorum(cluster), Keys("few/")
            small.fill(few)
            files = dict(pair.request_files(load, self.keys))
            files[ONE_K] = pair.scratch / "few.requests"
            files[ONE_K].write_bytes(frames(LOADS[load].requests(small.dialect, few)))
            puts = pair.scratch / "warm-up.requests"
            puts.write_bytes(frames(LOADS["put"].requests(small.dialect, few)))
            wrk(puts, small.url(cluster.leader()), CONNECTIONS, WARM_UP_S)
            systems: Mapping[str, System] = {**pair.systems, ONE_K: small}
            for _ in range(pair.effort.rounds):
                for name, system in systems.items():
                    url = system.url(system.cluster.leader())
                    ran = wrk(files[name], url, CONNECTIONS, pair.effort.seconds)
                    check_run(f"{name}, {self.title}", ran, LOADS[load], self.keys.value_bytes)
                    runs[name].append(ran)
                    if name in written and load == "put":
                        written[name].add(ran.requests, CONNECTIONS)
        summary = ", ".join(f"{name} {rounds[-1].per_s:,.0f}/s" for name, rounds in runs.items())
        pair.progress.found(f"{load}, {CONNECTIONS} connections: {summary}")
        return _rows_of(load, f"{CONNECTIONS} connections, {MILLION}", runs)

    def _snapshots(self, pair: ClusterPair, written: Written) -> Sequence[Row]:
        """Measure writes before and during a snapshot on kvorum's leader, once per round."""
        node = pair.kvorum.cluster.leader()
        url, port = pair.kvorum.url(node), pair.kvorum.port(node)
        file = pair.request_files("put", self.keys)[pair.kvorum.name]

        def second() -> Run:
            ran = wrk(file, url, CONNECTIONS, 1)
            check_run(self.title, ran, LOADS["put"], self.keys.value_bytes)
            written.add(ran.requests, CONNECTIONS)
            return ran

        before: list[Run] = []
        during: list[Run] = []
        for _ in range(pair.effort.rounds):
            before.append(together([second() for _ in range(BEFORE_S)]))
            start_s = time.monotonic()
            with ThreadPoolExecutor(1) as pool:
                running = pool.submit(take_snapshot, port)
                during.append(together(until_done(running, second)))
            pair.progress.found(
                f"snapshot in {time.monotonic() - start_s:.0f} s: "
                f"before {_summary(before[-1])}; during {_summary(during[-1])}"
            )
        return _rows_of(SNAPSHOT, SNAPSHOT_AT, {BEFORE: before, DURING: during})


def until_done(running: Future[None], second: Callable[[], Run]) -> list[Run]:
    """Repeat one-second runs until a task finishes. Drop the last run unless it is the only one."""
    runs = [second()]
    while not running.done():
        runs.append(second())
    running.result()
    return runs[:-1] or runs


def together(runs: Sequence[Run]) -> Run:
    """Combine runs, using the median of their percentiles and the maximum latency."""
    return Run(
        requests=sum(run.requests for run in runs),
        seconds=sum(run.seconds for run in runs),
        p50_ms=median(run.p50_ms or 0.0 for run in runs),
        p99_ms=median(run.p99_ms or 0.0 for run in runs),
        longest_ms=max(run.longest_ms or 0.0 for run in runs),
        bytes_read=sum(run.bytes_read for run in runs),
        refused=sum(run.refused for run in runs),
        broken=sum(run.broken for run in runs),
    )


def _summary(run: Run) -> str:
    return f"{run.per_s:,.0f}/s, p99 {run.p99_ms:.0f} ms, longest {run.longest_ms:.0f} ms"


def _rows_of(load: str, at: str, runs: Mapping[str, Sequence[Run]]) -> Sequence[Row]:
    rates = {name: [run.per_s for run in rounds] for name, rounds in runs.items()}
    p99s = {name: [run.p99_ms or 0.0 for run in rounds] for name, rounds in runs.items()}
    longest = {name: [run.longest_ms or 0.0 for run in rounds] for name, rounds in runs.items()}
    return [
        Row(load, at, "per second", rates),
        Row(load, at, "p99 ms", p99s),
        Row(load, at, "longest ms", longest),
    ]


def take_snapshot(port: int) -> None:
    """Trigger a snapshot by requesting a backup, and wait until it is durable."""
    connection = http.client.HTTPConnection(HOST, port, timeout=120)
    connection.request("HEAD", "/snapshot")
    response = connection.getresponse()
    response.read()
    connection.close()
    if response.status != 200:
        raise RuntimeError(f"HEAD /snapshot returned {response.status}")
