"""Benchmarks with etcd's Go client, which sends the same gRPC calls to all nodes of both systems.

``etcd_load.go`` generates the load and checks every response, revision and watch event.
"""

import subprocess
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from statistics import median

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from bench.clusters.systems import System
from bench.comparison.cluster_pair import ClusterPair, Effort, Setup
from bench.load.checking import DisturbedError, WrongDataError
from bench.load.dialects import Keys
from bench.programs import go_program
from bench.report.results import Measure, Row
from bench.report.targets import (
    ACROSS_ZONES,
    GO_LOADS,
    KUBERNETES,
    OWN_CORE,
    QUARTER_CORE,
    clients_of,
)

PODS = Keys("/registry/pods/", count=20_000, value_bytes=2048)
MANY_PODS = Keys("/registry/pods/", count=150_000, value_bytes=4096)
ZONES = Setup("etcd's Go client across zones", is_delayed=True)
SINGLE = Setup("etcd's Go client with one node", nodes=1, has_own_core=True)
LIMITED = Setup("etcd's Go client with CPU limits", cpu_limit=0.25)
_PLACEMENTS = {ZONES: ACROSS_ZONES, SINGLE: OWN_CORE, LIMITED: QUARTER_CORE}
WARM_UP_S = 1
KUBERNETES_S = 25
"""Long enough for two compactions."""


class Report(Struct):
    """The result of one run. The generator prints all fields but the last two."""

    requests: float
    seconds: float
    p50_ms: float
    p99_ms: float
    watch_p99_ms: float = 0.0
    read_p50_ms: float = 0.0
    list_s: float = 0.0
    cpu_us: float = 0.0
    """The CPU time of all nodes per request."""
    resident_mib: float = 0.0
    """The resident memory of the largest node after the run."""


@cache
def _generator() -> Path:
    directory = Path(__file__).parent
    return go_program(directory / "etcd_load.go", directory / "large_operations.go")


def generator_command(urls: Iterable[str], load: str, keys: Keys) -> list[str]:
    sizes = f"-keys={keys.count}", f"-value-bytes={keys.value_bytes}"
    return [str(_generator()), f"-endpoints={','.join(urls)}", f"-load={load}", *sizes]


def run_generator(command: Sequence[str], on_event: Callable[[str], None]) -> str | None:
    """Run the generator and return its JSON result, or None if it fails.

    It waits for ``on_event`` at the ``start`` and at the ``end`` of the measured part.
    """
    pipe, printed = subprocess.PIPE, ""
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, bufsize=1) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        for printed in process.stdout:
            if printed.strip() in {"start", "end"}:
                on_event(printed.strip())
                process.stdin.write("\n")
    return None if process.returncode else printed


def _command(system: System, load: str, keys: Keys, *options: str) -> list[str]:
    urls = map(system.grpc_url, system.cluster.nodes)
    return [*generator_command(urls, load, keys), *options]


def fill_system(system: System, keys: Keys) -> None:
    """Write the pods and node leases, and wait until the nodes are idle."""
    subprocess.run(_command(system, "fill", keys), check=True, stdout=subprocess.DEVNULL)
    system.rest()


def fill(pair: ClusterPair, keys: Keys) -> None:
    """Write the pods and node leases to both systems, unless they already have them."""
    if keys not in pair.filled:
        for system in pair.systems.values():
            fill_system(system, keys)
        pair.filled.add(keys)


def generate(system: System, load: str, keys: Keys, clients: int, seconds: float) -> Report:
    """Run a workload once. Raises ``WrongDataError`` if one of the generator's checks fails."""
    leader = system.cluster.leader()
    command = _command(system, load, keys, f"-clients={clients}", f"-seconds={seconds}")
    cpu_s: list[float] = []
    printed = run_generator(command, lambda _: cpu_s.append(system.total_processor_s()))
    if system.cluster.leader() != leader:
        raise DisturbedError(f"{system.name}: the leader changed during the run")
    if printed is None:
        raise WrongDataError(f"{system.name}, {load}: the load generator failed, see above")
    report = msgspec.json.decode(printed, type=Report)
    report.cpu_us = 1e6 * (cpu_s[1] - cpu_s[0]) / report.requests
    report.resident_mib = max(map(system.resident_mib, system.cluster.nodes))
    system.rest()
    return report


def _alternate(
    pair: ClusterPair, run: Callable[[System], Report]
) -> Mapping[str, Sequence[Report]]:
    reports: dict[str, list[Report]] = {name: [] for name in pair.systems}
    for _ in range(pair.effort.rounds):
        for name, system in pair.systems.items():
            reports[name].append(run(system))
    return reports


def _row(
    load: str,
    at: str,
    measure: Measure,
    reports: Mapping[str, Sequence[Report]],
    pick: Callable[[Report], float],
) -> Row:
    return Row(load, at, measure, {name: list(map(pick, runs)) for name, runs in reports.items()})


def _show(pair: ClusterPair, row: Row) -> None:
    medians = ", ".join(f"{name} {median(values):,.1f}" for name, values in row.values.items())
    pair.progress.found(f"{row.at}, {row.measure}: {medians}")


@dataclass(frozen=True)
class GoClient:
    """A closed-loop workload from ``GO_LOADS``, with ``clients`` goroutines on one client."""

    name: str
    clients: int
    group: str = "go"
    setup: Setup = Setup("etcd's Go client")  # noqa: RUF009 - it is frozen

    @property
    def load(self) -> str:
        return GO_LOADS[self.name]

    @property
    def at(self) -> str:
        return clients_of(self.clients, _PLACEMENTS.get(self.setup, ""))

    @property
    def title(self) -> str:
        return f"{self.load}: {self.at}"

    def takes_s(self, effort: Effort) -> float:
        return 2 * (WARM_UP_S + 0.5 + effort.rounds * (effort.seconds + 0.5))

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        fill(pair, PODS)
        for system in pair.systems.values():
            generate(system, self.name, PODS, self.clients, WARM_UP_S)
        seconds = pair.effort.seconds
        reports = _alternate(
            pair, lambda system: generate(system, self.name, PODS, self.clients, seconds)
        )
        rows = [
            _row(self.load, self.at, "per second", reports, lambda r: r.requests / r.seconds),
            _row(self.load, self.at, "p50 ms", reports, lambda r: r.p50_ms),
            _row(self.load, self.at, "p99 ms", reports, lambda r: r.p99_ms),
            _row(self.load, self.at, "µs", reports, lambda r: r.cpu_us),
        ]
        if self.name == "mix":
            at = f"{self.at}, only the gets"
            rows.append(_row(self.load, at, "p50 ms", reports, lambda r: r.read_p50_ms))
        _show(pair, rows[0])
        return rows


@dataclass(frozen=True)
class Kubernetes:
    """The traffic of a Kubernetes cluster with 5,000 nodes and 150,000 pods, at fixed rates."""

    load: str = KUBERNETES
    title: str = KUBERNETES
    group: str = "kubernetes"
    setup: Setup = Setup("Kubernetes")  # noqa: RUF009 - it is frozen

    def takes_s(self, effort: Effort) -> float:
        return 60 * effort.scale + 2 * effort.rounds * (KUBERNETES_S * effort.scale + 5)

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        scale = pair.effort.scale
        pods, seconds = (
            replace(MANY_PODS, count=round(MANY_PODS.count * scale)),
            KUBERNETES_S * scale,
        )
        fill(pair, pods)
        reports = _alternate(pair, lambda system: generate(system, "kubernetes", pods, 1, seconds))
        rows = [
            _row(self.load, "write", "p99 ms", reports, lambda r: r.p99_ms),
            _row(self.load, "watch delay", "p99 ms", reports, lambda r: r.watch_p99_ms),
            _row(self.load, "memory of a node", "MiB", reports, lambda r: r.resident_mib),
            _row(self.load, "list of all pods", "s", reports, lambda r: r.list_s),
            _row(self.load, "CPU time per write", "µs", reports, lambda r: r.cpu_us),
        ]
        for row in rows:
            _show(pair, row)
        return rows
