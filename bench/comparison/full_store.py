"""Benchmarks with a full store: memory, restart, and the pauses that large operations cause.

A pause is the slowest put of a client that writes to the leader every 20 ms, during an operation
and the work that follows it. ``large_operations.go`` runs the operations and checks their results.
The systems are measured one at a time, because both together would not fit in memory.

``python -m bench.comparison.full_store`` measures only kvorum's deletes, to compare two builds.
"""

import argparse
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from statistics import median
from threading import Event

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from bench.clusters.local_cluster import local_cluster
from bench.clusters.processes import peak_resident_mib
from bench.clusters.systems import Kvorum, System
from bench.comparison.cluster_pair import ClusterPair, Effort, Setup
from bench.comparison.go_client import PODS, generator_command, run_generator
from bench.comparison.progress import Progress
from bench.load.checking import WrongDataError
from bench.report.results import Measure, Row
from bench.report.targets import (
    ANY_SCAN,
    FOLLOWER_RESTART,
    FULL_DELETE,
    FULL_STORE,
    LEASE_REVOCATION,
    PEAK_MEMORY,
    WATCHED_DELETE,
    Sized,
)

ETCD_QUOTA_BYTES = 8 * 2**30
"""etcd's default quota is too small for these keys. kvorum's is sufficient."""
PAUSES_SETUP = Setup("large operations", etcd_quota_bytes=ETCD_QUOTA_BYTES)
RESTART_SETUP = Setup("a full store", etcd_quota_bytes=ETCD_QUOTA_BYTES)
WRITING_CPU_MAX = 0.4
"""The fraction of a core below which the nodes do no more than serve the writing client."""


class Operation(Struct, frozen=True):
    """A workload of ``large_operations.go``."""

    load: str
    row: Sized
    after_s: float = 1.0
    """The minimum time for which the client keeps writing after the operation."""


def _scan(load: str, title: str, after_s: float = 1.0) -> Operation:
    return Operation(load, Sized(f"pause during {title} of {{:,}} keys", ANY_SCAN.keys), after_s)


SCANS = (
    _scan("list-all", "a list"),
    _scan("sort", "a sort"),
    _scan("backup", "a backup"),
    _scan("hash", "a hash"),
)
COMPACT = _scan("compact", "a compaction", after_s=3.0)
DELETE_WATCHED = Operation("delete-watched", WATCHED_DELETE, after_s=2.0)
REVOKE = Operation("revoke", LEASE_REVOCATION, after_s=2.0)
DELETE_ALL = Operation("delete-all", FULL_DELETE, after_s=10.0)


class Pause(Struct, frozen=True):
    """The generator's result for one operation."""

    pause_s: float
    operation_s: float
    elections: int
    """The increase of the Raft term."""


DELETES = (DELETE_WATCHED, REVOKE, COMPACT, DELETE_ALL)
"""Both systems keep deleted values in their history, so the compaction measures freeing them."""


class Round(Struct, frozen=True):
    """The measurements on one new cluster."""

    peak_mib: float
    """The peak memory of the largest node while the store was filled."""
    pauses: Mapping[Operation, Pause]


def _command(system: System, node: int, load: str, count: int) -> list[str]:
    return generator_command([system.grpc_url(node)], load, replace(PODS, count=count))


def _run(system: System, node: int, load: str, count: int) -> None:
    subprocess.run(_command(system, node, load, count), check=True, stdout=subprocess.DEVNULL)


def fill(system: System, count: int) -> None:
    _run(system, system.cluster.leader(), "fill-pods", count)
    system.rest()


def measure_pause(system: System, operation: Operation, scale: float) -> Pause:
    """Run an operation on the leader. Raises ``WrongDataError`` if its result is wrong."""

    def await_rest(event: str) -> None:
        if event == "start":
            system.rest()
        else:
            Event().wait(operation.after_s)
            system.rest(WRITING_CPU_MAX)

    command = _command(system, system.cluster.leader(), operation.load, operation.row.count(scale))
    printed = run_generator(command, await_rest)
    if printed is None:
        raise WrongDataError(f"{system.name}, {operation.load}: the generator failed, see above")
    return msgspec.json.decode(printed, type=Pause)


def measure_round(
    system: System, operations: Sequence[Operation], scale: float, progress: Progress
) -> Round:
    """Fill an empty store and run the operations in order."""
    fill(system, FULL_DELETE.count(scale))
    peak_mib = max(peak_resident_mib(system.cluster.pid(node)) for node in system.cluster.nodes)
    progress.found(f"{system.name}, {PEAK_MEMORY.at(scale)}: {peak_mib:,.0f} MiB")
    pauses = {}
    for operation in operations:
        found = pauses[operation] = measure_pause(system, operation, scale)
        progress.found(
            f"{system.name}, {operation.row.at(scale)}: {found.pause_s:.3f} s "
            f"(took {found.operation_s:.1f} s, {found.elections} elections)"
        )
    return Round(peak_mib, pauses)


def round_rows(rounds: Mapping[str, Sequence[Round]], scale: float) -> Iterator[Row]:
    """Yield rows for the memory, each operation, the worst scan and the elections."""

    def row(at: str, measure: Measure, pick: Callable[[Round], float]) -> Row:
        values = {name: list(map(pick, of_system)) for name, of_system in rounds.items()}
        return Row(FULL_STORE, at, measure, values)

    yield row(PEAK_MEMORY.at(scale), "MiB", lambda found: found.peak_mib)
    for operation in (*SCANS, *DELETES):
        yield row(operation.row.at(scale), "s", partial(_longest_s, (operation,)))
    yield row(ANY_SCAN.at(scale), "s", partial(_longest_s, (*SCANS, COMPACT)))
    yield row("elections during these operations", "count", _elections)


def _longest_s(operations: Sequence[Operation], found: Round) -> float:
    return max(found.pauses[operation].pause_s for operation in operations)


def _elections(found: Round) -> float:
    return float(sum(pause.elections for pause in found.pauses.values()))


@dataclass(frozen=True)
class Pauses:
    """A benchmark step that measures memory and pauses, on a new cluster in each round."""

    group: str = "full"
    title: str = f"{FULL_STORE}: memory, pauses during large operations"
    setup: Setup = PAUSES_SETUP

    def takes_s(self, effort: Effort) -> float:
        waiting_s = 3 + sum(each.after_s + 1 for each in (*SCANS, *DELETES))
        return 2 * effort.rounds * (waiting_s + 55 * effort.scale)

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        operations, scale = (*SCANS, *DELETES), pair.effort.scale
        rounds: dict[str, list[Round]] = {name: [] for name in pair.systems}
        for system in pair.systems.values():
            system.cluster.discard()
        for _ in range(pair.effort.rounds):
            for name, system in pair.systems.items():
                system.cluster.start_all()
                rounds[name].append(measure_round(system, operations, scale, pair.progress))
                system.cluster.discard()
        return list(round_rows(rounds, scale))


@dataclass(frozen=True)
class FollowerRestart:
    """A benchmark step that measures restarts. It stops each cluster when it is done with it."""

    group: str = "full"
    title: str = f"{FULL_STORE}: restart"
    setup: Setup = RESTART_SETUP

    def takes_s(self, effort: Effort) -> float:
        return 10 + effort.scale * (90 + 30 * effort.rounds)

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        scale = pair.effort.scale
        count, restarts_s = FOLLOWER_RESTART.count(scale), {}
        for name, system in pair.systems.items():
            fill(system, count)
            restarts_s[name] = [_restart(system, count) for _ in range(pair.effort.rounds)]
            system.cluster.discard()
            pair.progress.found(f"{name}: restart {median(restarts_s[name]):.1f} s")
        return [Row(FULL_STORE, FOLLOWER_RESTART.at(scale), "s", restarts_s)]


def _restart(system: System, count: int) -> float:
    """Return the seconds until a killed follower is ready again, and check that it has all keys."""
    node = system.through("follower")
    took_s = system.kill_and_restart(node)
    _run(system, node, "count-pods", count)
    system.rest()
    return took_s


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure the pauses during kvorum's deletes.")
    parser.add_argument("--rounds", type=int, default=1, help="each on a new cluster")
    parser.add_argument("--scale", type=float, default=1.0, help="the fraction of the keys to use")
    arguments = parser.parse_args()
    for _ in range(arguments.rounds):
        with local_cluster(3) as cluster:
            measure_round(Kvorum(cluster), DELETES, arguments.scale, Progress(1, 0))


if __name__ == "__main__":
    main()
