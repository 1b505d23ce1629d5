"""Closed-loop throughput benchmarks with one request in flight per connection."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from bench.clusters.systems import ETCD, ETCD_GRPC, System
from bench.comparison.cluster_pair import ClusterPair, Effort, Setup
from bench.load.checking import (
    DisturbedError,
    check_replicas,
    check_run,
    check_writes,
    writes_between,
)
from bench.load.dialects import LOADS, Keys, Load
from bench.load.generators import Run, grpc_frame, h2load, put_request, range_request, wrk
from bench.report.results import Measure, Row

CHECK_S = 2.0
"""The estimated time to check the data before and after a step."""


@dataclass(frozen=True)
class Timed:
    """A generator run and the CPU time of all nodes per request."""

    run: Run
    processor_us: float


@dataclass(frozen=True)
class Throughput:
    """A benchmark step that runs a workload with wrk. ``native`` also measures etcd over gRPC."""

    group: str
    load: str
    at: str
    connections: int
    keys: Keys
    through: str = "leader"
    native: bool = False
    setup: Setup = Setup()  # noqa: RUF009 - it is frozen

    @property
    def title(self) -> str:
        return f"{LOADS[self.load].title}: {self.at}"

    def takes_s(self, effort: Effort) -> float:
        contenders = 3 if self.native else 2
        return CHECK_S + effort.rounds * contenders * (effort.seconds + 0.6)

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        pair.fill(self.keys)
        load = LOADS[self.load]
        before = {name: check_replicas(system, self.keys) for name, system in pair.systems.items()}
        turns = self._turns(pair)
        found: dict[str, list[Timed]] = {name: [] for name in turns}
        for _ in range(pair.effort.rounds):
            for name, turn in turns.items():
                found[name].append(turn())
                check_run(f"{name}, {self.title}", found[name][-1].run, load, self.keys.value_bytes)
        for name, system in pair.systems.items():
            runs = [sample.run for contender in _same_store(name, found) for sample in contender]
            writes = writes_between(before[name], check_replicas(system, self.keys))
            check_writes(
                f"{name}, {self.title}",
                load,
                writes,
                sum(run.requests for run in runs),
                # wrk generates one extra request to validate the script.
                len(runs) * (self.connections + 1),
            )
        return self._rows(load, found, pair)

    def _turns(self, pair: ClusterPair) -> Mapping[str, Callable[[], Timed]]:
        files = pair.request_files(self.load, self.keys)
        seconds = pair.effort.seconds

        def by_wrk(system: System, file: Path) -> Callable[[], Timed]:
            url = system.url(system.through(self.through))
            return lambda: timed(system, lambda: wrk(file, url, self.connections, seconds))

        turns = {name: by_wrk(pair.systems[name], file) for name, file in files.items()}
        if self.native:
            turns[ETCD_GRPC] = self._native(pair)
        return turns

    def _native(self, pair: ClusterPair) -> Callable[[], Timed]:
        url = pair.etcd.url(pair.etcd.through(self.through))
        key, value = self.keys.name(0), self.keys.value(0)
        is_put = self.load == "put"
        message = (
            put_request(key.encode(), value.encode()) if is_put else range_request(key.encode())
        )
        body = pair.scratch / "etcd-grpc.body"
        body.write_bytes(grpc_frame(message))
        call = f"etcdserverpb.KV/{'Put' if is_put else 'Range'}"
        seconds = pair.effort.seconds
        return lambda: timed(pair.etcd, lambda: h2load(url, call, body, self.connections, seconds))

    def _rows(
        self, load: Load, found: Mapping[str, Sequence[Timed]], pair: ClusterPair
    ) -> Sequence[Row]:
        rates = {
            name: [sample.run.per_s * load.per_request for sample in runs]
            for name, runs in found.items()
        }
        middle = {name: median(values) for name, values in rates.items()}
        pair.progress.found(", ".join(f"{name} {rate:,.0f}/s" for name, rate in middle.items()))
        picked: Mapping[Measure, Callable[[Timed], float | None]] = {
            "p50 ms": lambda sample: sample.run.p50_ms,
            "p99 ms": lambda sample: sample.run.p99_ms,
            "µs": lambda sample: sample.processor_us,
        }
        rows = [Row(self.load, self.at, "per second", rates)]
        for measure, pick in picked.items():
            values = {name: _known(pick, runs) for name, runs in found.items()}
            summary = {name: known for name, known in values.items() if known}
            rows.append(Row(self.load, self.at, measure, summary))
        return rows


def _known(pick: Callable[[Timed], float | None], runs: Sequence[Timed]) -> list[float]:
    return [value for value in map(pick, runs) if value is not None]


def _same_store(name: str, found: Mapping[str, list[Timed]]) -> Sequence[list[Timed]]:
    """Return the runs that wrote to the named system, over any protocol."""
    names = (ETCD, ETCD_GRPC) if name == ETCD else (name,)
    return [found[contender] for contender in names if contender in found]


def timed(system: System, run: Callable[[], Run]) -> Timed:
    """Call ``run`` and measure the CPU time of all nodes per request."""
    leader = system.cluster.leader()
    before_s = system.total_processor_s()
    ran = run()
    if system.cluster.leader() != leader:
        raise DisturbedError(f"{system.name}: the leader changed during the run")
    took_s = system.total_processor_s() - before_s
    system.rest()
    return Timed(ran, 1e6 * took_s / max(1, ran.requests))
