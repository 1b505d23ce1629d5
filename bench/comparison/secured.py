"""The cost of TLS and authentication: both systems with them, and kvorum without."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from math import ceil
from pathlib import Path
from statistics import median

from bench.clusters.local_cluster import local_cluster
from bench.clusters.systems import ETCD, HOST, KVORUM, Kvorum, System
from bench.clusters.users import secured
from bench.comparison.cluster_pair import ClusterPair, Effort, Setup
from bench.comparison.throughput import CHECK_S, Timed
from bench.load.checking import (
    DisturbedError,
    check_replicas,
    check_run,
    check_writes,
    writes_between,
)
from bench.load.dialects import LOADS, Keys
from bench.load.generators import Run, frames, wrk
from bench.report.results import Measure, Row
from bench.report.targets import PLAIN, SECURED_AT

_CONNECTIONS = 64
_BESIDE = 200
"""The port offset of the cluster without TLS."""
_STEADY_S = 8
"""The minimum run time, which amortizes the few tenths of a second spent on 64 handshakes."""


@dataclass(frozen=True)
class Secured:
    """A benchmark step that runs a workload over TLS, as a user with a token and a role."""

    load: str
    keys: Keys
    group: str = "tls"
    at: str = SECURED_AT
    setup: Setup = Setup("TLS and users", speaks_tls=True)  # noqa: RUF009 - it is frozen

    @property
    def title(self) -> str:
        return f"{LOADS[self.load].title}: {self.at}"

    def takes_s(self, effort: Effort) -> float:
        return 10 + CHECK_S + effort.rounds * 3 * (_seconds(effort) + 0.6)

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        pair.fill(self.keys)
        with local_cluster(len(pair.kvorum.cluster.nodes), offset=_BESIDE) as cluster:
            plain = Kvorum(cluster)
            plain.fill(self.keys)
            systems = {**pair.systems, PLAIN: plain}
            leaders = {name: system.cluster.leader() for name, system in systems.items()}
            before = {name: check_replicas(system, self.keys) for name, system in systems.items()}
            found = self._measure(pair, systems, leaders)
            for name, system in systems.items():
                if system.cluster.leader() != leaders[name]:
                    raise DisturbedError(f"{name}: the leader changed during the run")
                writes = writes_between(before[name], check_replicas(system, self.keys))
                requests = sum(sample.run.requests for sample in found[name])
                cut_off = len(found[name]) * (_CONNECTIONS + 1)
                check_writes(f"{name}, {self.title}", LOADS[self.load], writes, requests, cut_off)
        return self._rows(pair, found)

    def _measure(
        self, pair: ClusterPair, systems: Mapping[str, System], leaders: Mapping[str, int]
    ) -> Mapping[str, Sequence[Timed]]:
        found: dict[str, list[Timed]] = {name: [] for name in systems}
        with ExitStack() as users:
            turns = {}
            for name, system in systems.items():
                leader, token = leaders[name], ""
                if name != PLAIN:
                    token = users.enter_context(secured(system.grpc_url(leader), self.keys.prefix))
                turns[name] = self._turn(pair, system, leader, token)
            for _ in range(pair.effort.rounds):
                for name, turn in turns.items():
                    found[name].append(turn())
                    what = f"{name}, {self.title}"
                    check_run(what, found[name][-1].run, LOADS[self.load], self.keys.value_bytes)
        return found

    def _turn(
        self, pair: ClusterPair, system: System, leader: int, token: str
    ) -> Callable[[], Timed]:
        """Return a function that runs the workload once. With a ``token``, it uses TLS."""
        file = pair.scratch / f"{system.name}{token and '-secured'}.requests"
        requests = LOADS[self.load].requests(system.dialect, self.keys)
        if token:
            scheme = b"Bearer " if system.name == KVORUM else b""
            header = b"\r\nAuthorization: %b%b\r\n" % (scheme, token.encode())
            requests = [request.replace(b"\r\n", header, 1) for request in requests]
        file.write_bytes(frames(requests))
        url = system.url(leader) if not token else _secret_url(pair, system, leader)
        return lambda: _timed(system, file, url, _seconds(pair.effort))

    def _rows(self, pair: ClusterPair, found: Mapping[str, Sequence[Timed]]) -> Sequence[Row]:
        rates = {name: [sample.run.per_s for sample in runs] for name, runs in found.items()}
        summary = (f"{name} {median(values):,.0f}/s" for name, values in rates.items())
        pair.progress.found(", ".join(summary))
        picked: Mapping[Measure, Callable[[Timed], float]] = {
            "p50 ms": lambda sample: sample.run.p50_ms or 0.0,
            "p99 ms": lambda sample: sample.run.p99_ms or 0.0,
            "µs": lambda sample: sample.processor_us,
        }
        rows = [Row(self.load, self.at, "per second", rates)]
        for measure, pick in picked.items():
            values = {name: list(map(pick, runs)) for name, runs in found.items()}
            rows.append(Row(self.load, self.at, measure, values))
        return rows


def _seconds(effort: Effort) -> int:
    return max(ceil(effort.seconds), _STEADY_S)


def _secret_url(pair: ClusterPair, system: System, node: int) -> str:
    if system.name == ETCD:
        return pair.etcd.secret_url(node)
    return f"https://{HOST}:{system.port(node)}"


def _timed(system: System, file: Path, url: str, seconds: int) -> Timed:
    """Run wrk without rechecking the leader, which would require authentication."""
    before_s = system.total_processor_s()
    run: Run = wrk(file, url, _CONNECTIONS, seconds)
    took_s = system.total_processor_s() - before_s
    system.rest()
    return Timed(run, 1e6 * took_s / max(1, run.requests))
