"""Measure reads of a full retained history: ``python -m bench.scale.retention [--budget-mib 16]``.

For each way of filling the budget, this lists the changes of the prefix and of one key, and the
keys at the oldest revision, as a rollback does. It reports the CPU time of the node's event loop
for the most expensive page, which bounds how long that page blocks the node.
"""

import argparse
from collections.abc import Callable, Iterator
from pathlib import Path
from threading import Event
from typing import Any

import httpx

from bench.clusters.local_cluster import local_cluster
from kvorum.mvcc.history.event_history import EVENT_BYTES

PREFIX = "settings/"
BATCH = 100
type Batches = Iterator[list[dict[str, Any]]]


def _put(number: int) -> dict[str, Any]:
    return {"put": {"key": f"{PREFIX}{number:07}", "value": number}}


def few_keys(changes: int) -> Batches:
    for _ in range(changes // BATCH):
        yield [_put(number) for number in range(BATCH)]


def new_keys(changes: int) -> Batches:
    for first in range(0, changes, BATCH):
        yield [_put(first + number) for number in range(BATCH)]


def deleted_keys(changes: int) -> Batches:
    yield from new_keys(changes)
    for first in range(0, changes, BATCH):
        yield [{"delete": {"key": f"{PREFIX}{first + number:07}"}} for number in range(BATCH)]


def slowest_page_ms(http: httpx.Client, pid: int, path: str, **query: str | int) -> float:
    """Read all pages of a listing, and return the most CPU time that the node needed for one."""

    def cpu_ms() -> float:
        return int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e6

    http.get(path, params={**query, "limit": 1})  # A route's first request does more work.
    slowest_ms, cursor = 0.0, ""
    while True:
        start_ms = cpu_ms()
        response = http.get(path, params={**query, "limit": 1000, "cursor": cursor})
        slowest_ms = max(slowest_ms, cpu_ms() - start_ms)
        if not (cursor := response.raise_for_status().json().get("cursor", "")):
            return slowest_ms


def await_idle(http: httpx.Client) -> None:
    """Wait until the node has stopped appending the entries that free compacted history."""
    before = None
    while (applied := http.get("/cluster/info").json()["info"]["lastApplied"]) != before:
        before = applied
        Event().wait(1)


def measure(fill: Callable[[int], Batches], bytes_max: int) -> tuple[float, ...]:
    # A snapshot or a scrub in the background would be counted too.
    quiet = {"SCRUB_INTERVAL_S": "0", "SNAPSHOT_BYTES": str(1 << 40)}
    with local_cluster(1, quiet) as cluster:
        [node] = cluster.nodes
        with httpx.Client(base_url=cluster.url(node), trust_env=False, timeout=60) as http:
            http.put(f"/retention?prefix={PREFIX}", json={"bytesMax": bytes_max}).raise_for_status()
            for operations in fill(bytes_max // EVENT_BYTES):
                http.post("/batch", json={"operations": operations}).raise_for_status()
            http.post("/compact", json={"keepRevisions": 0}).raise_for_status()
            await_idle(http)
            [retained] = http.get("/retention").json()["items"]
            if retained["startReason"] != "budget":
                raise RuntimeError(f"the budget is not full: {retained}")
            pid, oldest = cluster.pid(node), retained["oldestRevision"]
            return (
                slowest_page_ms(http, pid, "/history/changes", prefix=PREFIX),
                slowest_page_ms(http, pid, "/history/changes", key=f"{PREFIX}{0:07}"),
                slowest_page_ms(http, pid, "/history/keys", prefix=PREFIX, revision=oldest),
            )


def main() -> None:
    parser = argparse.ArgumentParser(description="Reads of a retained history with a full budget.")
    parser.add_argument("--budget-mib", type=int, default=16)
    bytes_max = parser.parse_args().budget_mib << 20
    print(f"{'slowest page, ms':<18}{'prefix':>10}{'one key':>10}{'rollback':>10}")
    for fill in (few_keys, new_keys, deleted_keys):
        print(f"{fill.__name__:<18}", *(f"{ms:10.1f}" for ms in measure(fill, bytes_max)), sep="")


if __name__ == "__main__":
    main()
