"""Measure what a change of settings costs when many mirrors share two records, on three nodes.

The mirrors have two types. Writes are counted as they send them, so those that lose a
compare-and-set count too. In the second half, the mirrors that wrote last are restarted before each
change. Exits with 1 if a change takes more than ten writes for a type, or both verdicts more than a
second.
"""

import argparse
import asyncio
import logging
import sys
import time
from contextlib import AsyncExitStack
from dataclasses import dataclass
from itertools import cycle, islice
from statistics import median
from typing import Any

from bench.clusters.local_cluster import local_cluster
from kvorum.client import AsyncClient, AsyncMirror
from kvorum.client.mirrors.mirror_record import MirrorRecord
from kvorum.client.request import Call
from kvorum.util.text import common_prefix

PREFIX, APPLICATION = "shop/settings/", ("shop", "v1")
WRITES_MAX, DELAY_S_MAX = 10, 1.0
SETTLE_S = 1.5
"""Longer than any mirror waits before it writes."""


@dataclass
class Web:
    rate_limit: int = 0


@dataclass
class Job(Web):
    batch: int = 10


KINDS = (Web, Job)


class Worker(AsyncClient):
    """A client with one mirror, which counts its writes."""

    def __init__(self, urls: list[str], kind: type[Web]) -> None:
        super().__init__(urls)
        self.settings: AsyncMirror[Web] = self.mirror(PREFIX, type=kind, application=APPLICATION)
        self.kind = kind
        self.writes = 0
        run = self._executor.run

        async def counting(call: Call[Any], *arguments: Any, **options: Any) -> Any:
            self.writes += call.method != "GET"
            return await run(call, *arguments, **options)

        self._executor.run = counting  # type: ignore[method-assign]  # It has no hook for this.


async def change(client: AsyncClient, workers: list[Worker], value: object) -> tuple[int, float]:
    """Return the most writes of one type for a change, and the seconds until all verdicts."""
    for worker in workers:
        worker.writes = 0
    pending = {MirrorRecord(PREFIX, APPLICATION, kind).verdict_key for kind in KINDS}
    async with client.watch(prefix=common_prefix(pending)) as verdicts:
        start_s = time.monotonic()
        await client.put(f"{PREFIX}rate_limit", value)
        while pending:
            pending -= {event.key for event in (await anext(verdicts)).events}
        delay_s = time.monotonic() - start_s
    await asyncio.sleep(SETTLE_S)
    writes = (sum(worker.writes for worker in workers if worker.kind is kind) for kind in KINDS)
    return max(writes), delay_s


async def measure(urls: list[str], mirrors: int, changes: int) -> bool:
    is_met = True
    async with AsyncClient(urls) as client, AsyncExitStack() as stack:
        kinds = islice(cycle(KINDS), mirrors)
        workers = [await stack.enter_async_context(Worker(urls, kind)) for kind in kinds]
        for worker in workers:
            await worker.settings.start(wait_s=60)
        for title, replaces_writer in (("same writer", False), ("writer replaced", True)):
            results = []
            for number in range(changes):
                for worker in workers:
                    if replaces_writer and worker.writes:
                        await worker.settings.stop()
                        await worker.settings.start(wait_s=60)
                results.append(await change(client, workers, "invalid" if number % 2 else number))
            writes, delays_s = zip(*results, strict=True)
            print(
                f"{title}: writes per type median {median(writes):g}, max {max(writes)}; "
                f"verdict median {median(delays_s) * 1000:.0f} ms, "
                f"max {max(delays_s) * 1000:.0f} ms"
            )
            is_met &= max(writes) <= WRITES_MAX and max(delays_s) <= DELAY_S_MAX
    return is_met


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mirrors", type=int, default=200)
    parser.add_argument("--changes", type=int, default=10)
    arguments = parser.parse_args()
    logging.getLogger("kvorum.client").addFilter(lambda line: "not match" not in line.getMessage())
    with local_cluster(3) as cluster:
        urls = [cluster.url(node) for node in cluster.nodes]
        return 0 if asyncio.run(measure(urls, arguments.mirrors, arguments.changes)) else 1


if __name__ == "__main__":
    sys.exit(main())
