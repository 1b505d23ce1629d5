"""Measure a reconnect storm of TLS clients.

    python -m bench.scale.tls storm [--clients 20000]

``make bench`` measures throughput with TLS.
"""

import argparse
import asyncio
import ssl
import sys
import time

import uvloop

from bench.__main__ import allow_files
from bench.clusters.certificates import certificate, settings
from bench.clusters.local_cluster import BenchCluster, local_cluster
from bench.clusters.processes import ask
from bench.clusters.systems import HOST
from bench.load.connections import Connection
from bench.load.dialects import KvorumDialect
from kvorum.net.tls.connection import dial

PUTS_PER_S = 50
AT_ONCE = 2048
"""The number of concurrent connection attempts, which fits the node's listen backlog."""


class Client(asyncio.Protocol):
    """A client that sends one request and then keeps its connection open."""

    def __init__(self) -> None:
        self.has_response: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport), "the TLS transport is an asyncio.Transport"
        transport.write(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")

    def data_received(self, _: bytes) -> None:
        if not self.has_response.done():
            self.has_response.set_result(None)

    def connection_lost(self, _: Exception | None) -> None:
        if not self.has_response.done():
            self.has_response.set_exception(ConnectionResetError("closed without a response"))


async def _come_back(port: int, context: ssl.SSLContext, places: asyncio.Semaphore) -> int:
    """Connect until a request succeeds, and return the number of attempts."""
    tries = 0
    while True:
        tries += 1
        try:
            async with places:
                client = await dial(Client, HOST, port, context=context, name=HOST)
                await client.has_response
        except OSError:
            continue
        return tries


async def _write(port: int, ends: asyncio.Event) -> float:
    """Write until ``ends`` is set. Return the longest gap between responses in seconds."""
    connection = await Connection.open(port)
    longest_s, last_s = 0.0, time.monotonic()
    while not ends.is_set():
        done = await connection.send(KvorumDialect().put("pause", "1"))
        if done.status != 200:
            raise RuntimeError(f"a write returned {done.status}")
        now_s = time.monotonic()
        longest_s, last_s = max(longest_s, now_s - last_s), now_s
        await asyncio.sleep(1 / PUTS_PER_S)
    connection.close()
    return longest_s


async def _storm(cluster: BenchCluster, context: ssl.SSLContext, clients: int) -> None:
    leader = cluster.leader()
    port = int(cluster.url(leader).rpartition(":")[2])
    term = _term(cluster, leader)
    ends, places = asyncio.Event(), asyncio.Semaphore(AT_ONCE)
    writing = asyncio.create_task(_write(port, ends))
    start_s = time.monotonic()
    tries = await asyncio.gather(*(_come_back(port, context, places) for _ in range(clients)))
    took_s = time.monotonic() - start_s
    ends.set()
    longest_s = await writing
    elections = _term(cluster, leader) - term
    print(
        f"{clients:,} clients with TLS are back after {took_s:.1f} s ({sum(tries):,} connections), "
        f"{elections} elections, longest time between two writes {longest_s * 1000:.0f} ms"
    )


def _term(cluster: BenchCluster, node: int) -> int:
    found = ask(cluster.url(node, "/cluster/info"))
    if found is None:
        raise RuntimeError("the leader is not responding")
    return int(found["info"]["currentTerm"])


def measure_storm(arguments: argparse.Namespace) -> None:
    with (
        certificate() as files,
        # Leave all file descriptors to REST.
        local_cluster(3, {**settings(files), "ETCD_ADDRESS": ""}) as cluster,
    ):
        context = ssl.create_default_context(cafile=files.authority)
        context.set_ecdh_curve("prime256v1")  # Always available; the default curve may be slower.
        uvloop.run(_storm(cluster, context, arguments.clients))


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.scale.tls", description=__doc__)
    commands = parser.add_subparsers(required=True)
    storm = commands.add_parser("storm")
    storm.set_defaults(call=measure_storm)
    storm.add_argument("--clients", type=int, default=20_000)
    arguments = parser.parse_args()
    allow_files()
    arguments.call(arguments)
    return 0


if __name__ == "__main__":
    sys.exit(main())
