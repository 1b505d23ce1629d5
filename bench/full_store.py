"""Benchmarks with a full store: memory, restart, and the pauses that large operations cause.

A pause is the slowest put of a client that writes to the leader every 20 ms, during an operation
and the work that follows it. ``large_operations.go`` runs the operations and checks their results.
The systems are measured one at a time, because both together would not fit in memory.

``python -m bench.full_store`` measures only kvorum's deletes, to compare two builds.
"""

import argparse
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from statistics import median
from threading import Event

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from bench.checking import WrongDataError
from bench.go_client import PODS, generator_command, run_generator
from bench.local_cluster import local_cluster
from bench.processes import peak_resident_mib
from bench.progress import Progress
from bench.results import Row
from bench.stage import Effort, Scene, Stage
from bench.systems import Kvorum, System
from bench.targets import (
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
PAUSES_SCENE = Scene("large operations", etcd_quota_bytes=ETCD_QUOTA_BYTES)
CAPACITY_SCENE = Scene("a full store", etcd_quota_bytes=ETCD_QUOTA_BYTES)
SAMPLES_MAX = 3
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


def samples(effort: Effort) -> int:
    return min(effort.rounds, SAMPLES_MAX)


def deletes(count: int) -> Sequence[Operation]:
    """Return ``count`` rounds of the smaller deletes, and then the deletion of all keys.

    Both systems keep deleted values in their history, so the compaction measures freeing them.
    """
    return (*(DELETE_WATCHED, REVOKE, COMPACT) * count, DELETE_ALL)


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


def measure_pauses(
    system: System, operations: Sequence[Operation], scale: float, progress: Progress
) -> Mapping[Operation, Sequence[Pause]]:
    """Fill the store and run the operations in order."""
    fill(system, FULL_DELETE.count(scale))
    pauses: dict[Operation, list[Pause]] = {}
    for operation in operations:
        found = measure_pause(system, operation, scale)
        pauses.setdefault(operation, []).append(found)
        progress.found(
            f"{system.name}, {operation.row.at(scale)}: {found.pause_s:.3f} s "
            f"(took {found.operation_s:.1f} s, {found.elections} elections)"
        )
    return pauses


def pause_rows(
    pauses: Mapping[str, Mapping[Operation, Sequence[Pause]]], scale: float
) -> Iterator[Row]:
    """Yield a row for each operation, one for the worst scan, and one for the elections."""

    def seconds(name: str, operation: Operation) -> list[float]:
        return [pause.pause_s for pause in pauses[name][operation]]

    scans = (*SCANS, COMPACT)
    for operation in (*scans, DELETE_WATCHED, REVOKE, DELETE_ALL):
        values = {name: seconds(name, operation) for name in pauses}
        yield Row(FULL_STORE, operation.row.at(scale), "s", values)
    worst = {name: [max(median(seconds(name, scan)) for scan in scans)] for name in pauses}
    yield Row(FULL_STORE, ANY_SCAN.at(scale), "s", worst)
    elections = {
        name: [float(sum(pause.elections for pause in chain(*by_operation.values())))]
        for name, by_operation in pauses.items()
    }
    yield Row(FULL_STORE, "elections during these operations", "count", elections)


@dataclass(frozen=True)
class Pauses:
    """A benchmark step that measures the pauses. It stops each cluster when it is done with it."""

    group: str = "full"
    title: str = f"{FULL_STORE}: pauses during large operations"
    scene: Scene = PAUSES_SCENE

    def takes_s(self, effort: Effort) -> float:
        waiting_s = sum(each.after_s + 1 for each in (*SCANS, *deletes(samples(effort))))
        return 2 * (waiting_s + effort.scale * (45 + 10 * samples(effort)))

    def run(self, stage: Stage) -> Sequence[Row]:
        operations, scale = (*SCANS, *deletes(samples(stage.effort))), stage.effort.scale
        pauses = {}
        for name, system in stage.systems.items():
            pauses[name] = measure_pauses(system, operations, scale, stage.progress)
            system.cluster.close()
        return list(pause_rows(pauses, scale))


@dataclass(frozen=True)
class Capacity:
    """A benchmark step that measures memory and restarts. It also stops the clusters."""

    group: str = "full"
    title: str = f"{FULL_STORE}: memory, restart"
    scene: Scene = CAPACITY_SCENE

    def takes_s(self, effort: Effort) -> float:
        return 10 + effort.scale * (90 + 30 * samples(effort))

    def run(self, stage: Stage) -> Sequence[Row]:
        scale = stage.effort.scale
        count = PEAK_MEMORY.count(scale)
        peaks_mib, restarts_s = {}, {}
        for name, system in stage.systems.items():
            fill(system, count)
            pids = map(system.cluster.pid, system.cluster.nodes)
            peaks_mib[name] = [max(map(peak_resident_mib, pids))]
            restarts_s[name] = [_restart(system, count) for _ in range(samples(stage.effort))]
            system.cluster.close()
            stage.progress.found(
                f"{name}: {peaks_mib[name][0]:,.0f} MiB, restart {median(restarts_s[name]):.1f} s"
            )
        return [
            Row(FULL_STORE, PEAK_MEMORY.at(scale), "MiB", peaks_mib),
            Row(FULL_STORE, FOLLOWER_RESTART.at(scale), "s", restarts_s),
        ]


def _restart(system: System, count: int) -> float:
    """Return the seconds until a killed follower is ready again, and check that it has all keys."""
    node = system.through("follower")
    took_s = system.kill_and_restart(node)
    _run(system, node, "count-pods", count)
    system.rest()
    return took_s


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure the pauses during kvorum's deletes.")
    parser.add_argument("--rounds", type=int, default=SAMPLES_MAX, help="of the smaller deletes")
    parser.add_argument("--scale", type=float, default=1.0, help="the fraction of the keys to use")
    arguments = parser.parse_args()
    with local_cluster(3) as cluster:
        measure_pauses(Kvorum(cluster), deletes(arguments.rounds), arguments.scale, Progress(1, 0))


if __name__ == "__main__":
    main()
