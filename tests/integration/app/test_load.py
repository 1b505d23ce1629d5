"""`kvorum top` and the log name a client that hurts a real cluster, while others are still served.

Each client has its own loopback address.
"""

import asyncio
import json
import signal
from base64 import b64encode
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

import httpx
import pytest

from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import Limits
from kvorum.net.http2.client import Client
from kvorum.util.addresses import split_address
from tests.support.cli.command_line import CommandLine
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import PYTHON, NodeProcess, ProcessCluster
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

ORDINARY = 20
NAMED_WITHIN_S = 10
WATCHERS_MAX = 1000
BIG_KEYS, BIG_BYTES = 200, 20_000
PACE_S = 0.05
"""Limits the rate of an offender, to save CPU time."""

type Offender = Callable[[NodeProcess, str, asyncio.Event], Coroutine[Any, Any, None]]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ProcessCluster]:
    timeouts = {"MIN_ELECTION_TIMEOUT_MS": "1000", "MAX_ELECTION_TIMEOUT_MS": "1500"}
    directory = tmp_path_factory.mktemp("load")
    with ProcessCluster(directory, 2, WATCHERS_MAX=str(WATCHERS_MAX), **timeouts) as nodes:
        nodes[2].environ["ETCD_ADDRESS"] = f"127.0.0.1:{free_port()}"
        nodes[2].environ["REST_ADDRESS"] = f"127.0.0.1:{free_port()}"
        nodes.start_all()
        yield nodes


def rest_client(node: NodeProcess, address: str) -> httpx.AsyncClient:
    transport = httpx.AsyncHTTPTransport(verify=NO_TLS, local_address=address)
    return httpx.AsyncClient(base_url=node.url, transport=transport, timeout=60)


@asynccontextmanager
async def grpc_client(node: NodeProcess, address: str) -> AsyncIterator[Client]:
    limits = Limits(message_bytes_max=1 << 30, held_bytes_max=1 << 30)
    _, client = await asyncio.get_running_loop().create_connection(
        lambda: Client("http", "etcd", limits),
        *split_address(node.environ["ETCD_ADDRESS"]),
        local_addr=(address, 0),
    )
    try:
        yield client
    finally:
        await client.close()


async def leak_watches(node: NodeProcess, address: str, at_full_load: asyncio.Event) -> None:
    async with grpc_client(node, address) as client:
        stream = client.stream(METHODS["Watch"].path)
        for number in range(WATCHERS_MAX):
            create = pb.WatchCreateRequest(key=b"leak/%d" % number)
            await stream.send(pb.WatchRequest(create_request=create).SerializeToString())
        for _ in range(WATCHERS_MAX):
            await stream.receive()
        at_full_load.set()
        await asyncio.Event().wait()


async def rewrite_a_key(node: NodeProcess, address: str, at_full_load: asyncio.Event) -> None:
    async with rest_client(node, address) as client:
        while True:
            (await client.put("/key/hot/state", json={"value": "x" * 50_000})).raise_for_status()
            at_full_load.set()
            await asyncio.sleep(PACE_S)


async def list_a_prefix(node: NodeProcess, address: str, at_full_load: asyncio.Event) -> None:
    async with grpc_client(node, address) as client:
        puts = (pb.PutRequest(key=b"big/%d" % n, value=bytes(BIG_BYTES)) for n in range(BIG_KEYS))
        path = METHODS["Put"].path
        await asyncio.gather(*(client.unary(path, put.SerializeToString()) for put in puts))
        request = pb.RangeRequest(key=b"big/", range_end=b"big0").SerializeToString()
        while True:
            await client.unary(METHODS["Range"].path, request)
            at_full_load.set()
            await asyncio.sleep(PACE_S)


async def work_normally(client: httpx.AsyncClient, number: int) -> None:
    (await client.put(f"/key/app-{number}/state", json={"value": number})).raise_for_status()
    listed = await client.get("/keys", params={"prefix": f"app-{number}/"})
    listed.raise_for_status()
    async with client.stream("GET", "/watch", params={"prefix": f"app-{number}/"}) as watch:
        watch.raise_for_status()


@pytest.mark.parametrize(
    ("offend", "address", "prefix"),
    [
        (leak_watches, "127.0.1.1", "leak/"),
        (rewrite_a_key, "127.0.1.2", "hot/"),
        (list_a_prefix, "127.0.1.3", "big/"),
    ],
)
async def test_top_names_the_offender_while_other_clients_succeed(
    cluster: ProcessCluster, offend: Offender, address: str, prefix: str
) -> None:
    kvorum, at_full_load = CommandLine(cluster[1].url), asyncio.Event()
    async with AsyncExitStack() as stack, asyncio.TaskGroup() as tasks:
        clients = [
            await stack.enter_async_context(rest_client(cluster[2], f"127.0.2.{number + 1}"))
            for number in range(ORDINARY)
        ]
        offending = tasks.create_task(offend(cluster[2], address, at_full_load))
        await at_full_load.wait()
        named: list[tuple[str, str]] = []
        async with asyncio.timeout(NAMED_WITHIN_S):
            while named != [(address, prefix)] * 2:
                await asyncio.gather(*map(work_normally, clients, range(ORDINARY), strict=False))
                load = (await asyncio.to_thread(kvorum, "top", "-o", "json")).json
                firsts = load["clients"][:1] + load["prefixes"][:1]
                named = [(row["address"], row["prefix"]) for row in firsts]
                print(firsts)  # shown if the test fails
                await asyncio.sleep(4 * PACE_S)
        await asyncio.gather(*map(work_normally, clients, range(ORDINARY), strict=False))
        offending.cancel()


STALLING_NODE = """
import runpy, signal, time

def block_the_loop(*_):
    time.sleep(1)

signal.signal(signal.SIGUSR1, block_the_loop)
runpy.run_module("kvorum.cli.main", run_name="__main__")
"""


def test_large_requests_are_logged_on_every_path_and_a_stall_with_its_stack(
    node: NodeProcess,
) -> None:
    """It has its own node, because the other tests use up the log's rate limit."""
    size, node.environ["ETCD_ADDRESS"] = 1_100_000, f"127.0.0.1:{free_port()}"
    node.environ["REST_ADDRESS"] = f"127.0.0.1:{free_port()}"
    node.command = (PYTHON, "-c", STALLING_NODE, "serve")
    node.start()
    node.put("logged/a", "x" * size).raise_for_status()
    node.request("GET", "/key/logged/a").raise_for_status()  # the fast path
    node.request("GET", "/keys?prefix=logged/&limit=5000").raise_for_status()
    keys = {"key": b64encode(b"logged/").decode(), "range_end": b64encode(b"logged0").decode()}
    gateway = f"http://{node.environ['ETCD_ADDRESS']}/v3/kv/range"
    httpx.post(gateway, json=keys, verify=NO_TLS, timeout=60).raise_for_status()

    def logged() -> list[dict[str, Any]] | None:
        lines = [json.loads(line) for line in node.log.splitlines() if "logged/" in line]
        return lines if len(lines) == 4 else None

    lines = eventually("four requests are logged", logged, within_s=10)
    assert {(line["operation"], line.get("key") or line["prefix"]) for line in lines} == {
        ("PUT /key/{key}", "logged/a"),
        ("GET /key/{key}", "logged/a"),
        ("GET /keys", "logged/"),
        ("Range", "logged/"),
    }
    for line in lines:
        assert (line["address"], line["keys"]) == ("127.0.0.1", 1)
        assert line["received_bytes"] + line["sent_bytes"] > size
        phases_ms = line["queued_ms"] + line["replicating_ms"] + line["applying_ms"]
        assert phases_ms == pytest.approx(line["server_ms"], abs=0.3)

    node.process.send_signal(signal.SIGUSR1)
    eventually("the stall is logged with its cause", lambda: "block_the_loop (" in node.log)
