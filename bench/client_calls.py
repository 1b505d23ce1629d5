"""Measure the cost of a Python client call: ``python -m bench.client_calls``.

Sends sequential calls to one local node, and prints the latency and the client's CPU time.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable

from bench.local_cluster import local_cluster
from kvorum.client import AsyncClient, Client

CALLS = 2000
WARM_UP = 200


def tell(what: str, began_s: float, used_s: float) -> None:
    took_us = (time.perf_counter() - began_s) / CALLS * 1e6
    cost_us = (time.process_time() - used_s) / CALLS * 1e6
    print(f"{what}: {took_us:.0f} µs, {cost_us:.0f} µs of client CPU")


def measure(what: str, call: Callable[[], object]) -> None:
    for _ in range(WARM_UP):
        call()
    start_s, used_s = time.perf_counter(), time.process_time()
    for _ in range(CALLS):
        call()
    tell(what, start_s, used_s)


async def measure_async(what: str, call: Callable[[], Awaitable[object]]) -> None:
    for _ in range(WARM_UP):
        await call()
    start_s, used_s = time.perf_counter(), time.process_time()
    for _ in range(CALLS):
        await call()
    tell(what, start_s, used_s)


async def in_a_loop(url: str) -> None:
    async with AsyncClient(url) as client:
        await measure_async("AsyncClient.put", lambda: client.put("key", "value"))
        await measure_async("AsyncClient.get", lambda: client.get("key"))


def main() -> None:
    with local_cluster(1) as cluster:
        url = cluster.url(1)
        with Client(url) as client:
            measure("Client.put", lambda: client.put("key", "value"))
            measure("Client.get", lambda: client.get("key"))
        asyncio.run(in_a_loop(url))


if __name__ == "__main__":
    main()
