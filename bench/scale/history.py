"""Measure the history of a prefix: ``python -m bench.scale.history [--revisions 100000]``.

The prefix's changes are the oldest in the history of one node, so a listing scans all of it. The
node serves a page without yielding, so the slowest page bounds how long it is blocked.
"""

import argparse
import asyncio
import time
from statistics import median

import httpx

from bench.clusters.local_cluster import local_cluster
from bench.operations.importing import timed
from kvorum.client import AsyncClient

PREFIX = "settings/"
CHANGES = 20
WRITERS = 50
RUNS = 9


async def fill(url: str, revisions: int) -> None:
    async with AsyncClient(url) as client:

        async def write(first: int) -> None:
            for number in range(first, revisions, WRITERS):
                await client.put(f"other/{number % 1000}", number)

        for number in range(CHANGES):
            await client.put(f"{PREFIX}{number % 5}", number)
        await asyncio.gather(*map(write, range(WRITERS)))


def page_times_ms(http: httpx.Client) -> list[float]:
    """List the whole history of the prefix, and return the latency of each page."""
    times_ms, found, cursor = [], 0, ""
    while True:
        start_s = time.monotonic()
        response = http.get("/history/changes", params={"prefix": PREFIX, "cursor": cursor})
        times_ms.append((time.monotonic() - start_s) * 1000)
        page = response.raise_for_status().json()
        found += len(page["items"])
        if not (cursor := page.get("cursor", "")):
            break
    if found != CHANGES:
        raise RuntimeError(f"the history has {found} of {CHANGES} changes")
    return times_ms


def main() -> None:
    parser = argparse.ArgumentParser(description="The history of a prefix among other revisions.")
    parser.add_argument("--revisions", type=int, default=100_000)
    revisions = parser.parse_args().revisions
    limits = {"HISTORY_REVISIONS_MAX": str(revisions + 2000), "HISTORY_BYTES_MAX": str(4 << 30)}
    with local_cluster(1, limits) as cluster:
        [url] = map(cluster.url, cluster.nodes)
        asyncio.run(fill(url, revisions))
        with httpx.Client(base_url=url, trust_env=False) as http:
            runs = [page_times_ms(http) for _ in range(RUNS)]
        command_s = timed(cluster, "history", "--prefix", PREFIX)
    pages = [page for run in runs for page in run]
    print(f"kvorum history: {command_s:.2f} s, including its start")
    print(f"all pages: median {median(sum(run) for run in runs):.0f} ms")
    print(f"one page: median {median(pages):.1f} ms, slowest {max(pages):.1f} ms")


if __name__ == "__main__":
    main()
