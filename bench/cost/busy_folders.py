"""Measure the CPU time that three nodes spend on a put over HTTP, by the number of busy folders.

    python -m bench.cost.busy_folders [--folders 1 8 64 250] [--only steady burst] [--seconds 20]

The puts overwrite 20,000 keys of 256 bytes in random order. Ratios are relative to the first number
of folders. Set ``PYTHONPATH`` to measure a compiled build. This needs wrk, and takes about seven
minutes. A measurement should be long enough to include several snapshots.

``steady`` fills the shared history and those of the folders, and then measures 64 connections and
one. ``HISTORY_AGE_S_MIN`` is 0, so each put compacts one revision.

``burst`` has the default settings, which delay compaction by 30 s. It writes for that long, and
measures the next 5 s. They also pay for the compaction of the burst.
"""

import argparse
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Final

from prometheus_client.parser import text_string_to_metric_families

from bench.clusters.local_cluster import BenchCluster, local_cluster
from bench.clusters.processes import processor_s
from bench.load.dialects import LOADS, Keys, KvorumDialect
from bench.load.generators import frames, wrk

SCENARIOS: Final = ("steady", "burst")
NODES: Final = 3
KEYS: Final = 20_000
CONNECTIONS: Final = 64
BURST_S: Final = 30
AFTER_BURST_S: Final = 5


def put(cluster: BenchCluster, requests: Path, connections: int, seconds: int) -> int:
    """Send puts to the leader, and return their number."""
    run = wrk(requests, cluster.url(cluster.leader()), connections, seconds)
    if run.refused or run.broken:
        raise RuntimeError(f"{run.refused} puts were rejected, and {run.broken} got no response")
    return run.requests


def cpu_us_per_put(cluster: BenchCluster, requests: Path, connections: int, seconds: int) -> float:
    pids = [cluster.pid(node) for node in cluster.nodes]
    before_s = sum(map(processor_s, pids))
    puts = put(cluster, requests, connections, seconds)
    return (sum(map(processor_s, pids)) - before_s) / puts * 1e6


def gauge(cluster: BenchCluster, name: str) -> float:
    with urllib.request.urlopen(cluster.url(cluster.leader(), "/metrics")) as response:
        families = text_string_to_metric_families(response.read().decode())
    return next(family.samples[0].value for family in families if family.name == name)


def fill_histories(cluster: BenchCluster, requests: Path) -> None:
    """Put until the shared history is full, and those of the folders have stopped growing."""
    while not gauge(cluster, "kvorum_compacted_revision"):
        put(cluster, requests, CONNECTIONS, 1)
    former_bytes = -1.0
    while (size_bytes := gauge(cluster, "kvorum_folder_history_bytes")) > former_bytes:
        former_bytes = size_bytes
        put(cluster, requests, CONNECTIONS, 1)


def steady(requests: Path, seconds: int) -> Iterator[tuple[str, float]]:
    with local_cluster(NODES, {"HISTORY_AGE_S_MIN": "0"}) as cluster:
        fill_histories(cluster, requests)
        yield f"{CONNECTIONS} connections", cpu_us_per_put(cluster, requests, CONNECTIONS, seconds)
        yield "one connection", cpu_us_per_put(cluster, requests, 1, seconds)


def burst(requests: Path) -> Iterator[tuple[str, float]]:
    with local_cluster(NODES) as cluster:
        put(cluster, requests, CONNECTIONS, BURST_S)
        yield "just after a burst", cpu_us_per_put(cluster, requests, CONNECTIONS, AFTER_BURST_S)


def write_requests(file: Path, folders: int) -> None:
    requests = LOADS["put"].requests(KvorumDialect(), Keys("team-", KEYS, folders=folders))
    Random(0).shuffle(requests)
    file.write_bytes(frames(requests))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--folders", type=int, nargs="+", default=[1, 8, 64, 250])
    parser.add_argument("--only", nargs="+", choices=SCENARIOS, default=SCENARIOS)
    parser.add_argument("--seconds", type=int, default=20, help="of each steady measurement")
    options = parser.parse_args()
    first_us: dict[str, float] = {}
    with TemporaryDirectory() as directory:
        requests = Path(directory) / "requests"
        for scenario in options.only:
            for folders in options.folders:
                write_requests(requests, folders)
                rows = burst(requests) if scenario == "burst" else steady(requests, options.seconds)
                for title, cpu_us in rows:
                    ratio = cpu_us / first_us.setdefault(title, cpu_us)
                    row = f"{title:<18} {folders:3} folders {cpu_us:6.0f} µs per put {ratio:5.2f}"
                    print(row, flush=True)


if __name__ == "__main__":
    main()
