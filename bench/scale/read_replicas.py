"""Measure the leader's cost per read and per watch event as read replicas are added.

    python -m bench.scale.read_replicas [--replicas 0 1 2 4] [--seconds 5]

Each replica gets the same load: linearizable reads at a fixed rate, and watchers of a key that is
written at a fixed rate. With 0 replicas, the leader serves that load itself. Nodes that share a few
cores cannot show higher throughput. But if the leader's CPU time per read and per event does not
grow, reads and watchers can scale with the replicas. The leader's idle CPU use is subtracted.
"""

import argparse
import asyncio
import time
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from threading import Event

from bench.clusters.local_cluster import BenchCluster, local_cluster
from bench.clusters.processes import ask, processor_s
from bench.clusters.systems import HOST
from bench.comparison.watching import Arrivals, Watcher
from bench.load.connections import Connection
from bench.load.dialects import KvorumDialect, number_value

KEY = "watched"
READERS, READS_PER_S = 16, 25
"""The connections per replica, and the read rate of each."""
WATCHERS, PUTS_PER_S = 250, 20
_DIALECT = KvorumDialect()
type Load = Callable[[float], Coroutine[None, None, int]]
"""A workload that runs for the given seconds and returns the number of reads or events."""


async def _paced(send: Callable[[int], Awaitable[None]], per_s: float, seconds: float) -> int:
    start_s = time.monotonic()
    count = int(per_s * seconds)
    for number in range(count):
        await asyncio.sleep(start_s + number / per_s - time.monotonic())
        await send(number)
    return count


async def _ask(connection: Connection, request: bytes) -> None:
    done = await connection.send(request)
    if done.status != 200:
        raise RuntimeError(f"a request returned {done.status}")


async def _put(port: int) -> None:
    """Create the key that the workloads read."""
    connection = await Connection.open(port)
    await _ask(connection, _DIALECT.put(KEY, number_value(0, 256)))
    connection.close()


def _reads(ports: Sequence[int]) -> Load:
    async def reader(port: int, seconds: float) -> int:
        connection = await Connection.open(port)
        served = await _paced(lambda _: _ask(connection, _DIALECT.get(KEY)), READS_PER_S, seconds)
        connection.close()
        return served

    async def load(seconds: float) -> int:
        readers = (reader(port, seconds) for port in ports for _ in range(READERS))
        return sum(await asyncio.gather(*readers))

    return load


def _watches(ports: Sequence[int], leader: int) -> Load:
    async def load(seconds: float) -> int:
        count = int(PUTS_PER_S * seconds)
        expected = count * WATCHERS * len(ports)
        arrivals = Arrivals(expected)
        loop = asyncio.get_running_loop()
        watchers: list[Watcher] = []
        for port in ports:
            for _ in range(WATCHERS):
                made = await loop.create_connection(
                    lambda: Watcher(_DIALECT, KEY, arrivals), HOST, port
                )
                watchers.append(made[1])
                await made[1].opened
        writer = await Connection.open(leader)
        await _paced(
            lambda number: _ask(writer, _DIALECT.put(KEY, number_value(number, 256))),
            PUTS_PER_S,
            seconds,
        )
        async with asyncio.timeout(60):
            await arrivals.complete.wait()
        writer.close()
        for watcher in watchers:
            assert watcher.transport is not None, "it was opened"
            watcher.transport.close()
        return expected

    return load


def _add(cluster: BenchCluster, node: int) -> None:
    """Start a read replica and wait until it serves reads."""
    cluster.start(node, {"READ_REPLICA": "true"})
    deadline_s = time.monotonic() + 60
    while ask(cluster.url(node, "/keys?limit=1")) is None:
        if time.monotonic() > deadline_s:
            raise TimeoutError(f"read replica {node} is not ready")
        Event().wait(0.1)


def _cost_us(pid: int, load: Load, seconds: float, idle: float) -> float:
    """Return the leader's CPU microseconds per read or event, excluding its idle use."""
    before_s, start_s = processor_s(pid), time.monotonic()
    served = asyncio.run(load(seconds))
    took_s = time.monotonic() - start_s
    return (processor_s(pid) - before_s - idle * took_s) / served * 1e6


def _idle(pid: int, seconds: float) -> float:
    """Return the fraction of a core that the idle leader uses."""
    before_s = processor_s(pid)
    Event().wait(seconds)
    return (processor_s(pid) - before_s) / seconds


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--replicas", type=int, nargs="+", default=[0, 1, 2, 4])
    parser.add_argument("--seconds", type=float, default=5.0)
    asked = parser.parse_args()
    print("replicas  reads/s  watchers  leader idle  leader for a read  for an event")
    with local_cluster(3) as cluster:
        pid = cluster.pid(cluster.leader())
        leader = int(cluster.url(cluster.leader()).rpartition(":")[2])
        asyncio.run(_put(leader))
        added: list[int] = []
        for replicas in sorted(asked.replicas):
            while len(added) < replicas:
                node = len(cluster.nodes) + 1 + len(added)
                _add(cluster, node)
                added.append(node)
            ports = [int(cluster.url(node).rpartition(":")[2]) for node in added] or [leader]
            idle = _idle(pid, asked.seconds)
            read_us = _cost_us(pid, _reads(ports), asked.seconds, idle)
            event_us = _cost_us(pid, _watches(ports, leader), asked.seconds, idle)
            print(
                f"{replicas:8}  {len(ports) * READERS * READS_PER_S:7,}  "
                f"{len(ports) * WATCHERS:8,}  {idle:10.1%}  {read_us:14.0f} µs  "
                f"{event_us:9.1f} µs",
                flush=True,
            )


if __name__ == "__main__":
    main()
