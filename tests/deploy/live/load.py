"""A light mixed workload that runs while dashboards and alerts are checked."""

import asyncio
import itertools
import json
from collections.abc import AsyncIterator, Coroutine, Iterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any

import grpc.aio
import httpx
from grpc_health.v1 import health_pb2, health_pb2_grpc

WATCH_S = 1.0
TIMEOUT_S = 5.0


class Load:
    """Clients of the nodes at ``rest`` and ``peers`` (host:port).

    Errors and timeouts are expected, because the tests kill nodes.
    """

    def __init__(
        self, rest: Mapping[int, str], peers: Mapping[int, str], *, pause_s: float, clients: int = 1
    ) -> None:
        """Create the load, with ``clients`` readers and writers per node.

        Each client waits for ``pause_s`` after every request.
        """
        self._rest = rest
        self._peers = peers
        self._pause_s = pause_s
        self._clients = clients
        self._is_stopping = False

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Run the clients during the block, and then let each finish its request.

        They are not cancelled, because httpx then leaks the idle connections that it is closing.
        """
        clients = asyncio.create_task(self._run())
        try:
            yield
        finally:
            self._is_stopping = True
            await clients

    async def _run(self) -> None:
        async with httpx.AsyncClient(timeout=TIMEOUT_S) as client, asyncio.TaskGroup() as clients:
            for node in self._rest:
                for _ in range(self._clients):
                    clients.create_task(self._repeat(self._keys(client, node)))
                clients.create_task(self._repeat(self._watches(client, node)))
                clients.create_task(self._repeat(self._health_checks(node)))

    async def _repeat(self, turns: Turns) -> None:
        for turn in turns:
            with suppress(httpx.TransportError, grpc.aio.AioRpcError):
                await turn
            await asyncio.sleep(self._pause_s)  # Paces the client and synchronises nothing.
            if self._is_stopping:
                return

    def _keys(self, client: httpx.AsyncClient, node: int) -> Turns:
        for number in itertools.count():
            key = f"http://{self._rest[node]}/key/load/{node}/{number % 50}"
            yield client.put(key, json={"value": {"number": number}})
            yield client.get(key)
            if number % 10 == 0:
                yield client.post(f"http://{self._rest[node]}/txn", json=_transaction(node))

    def _watches(self, client: httpx.AsyncClient, node: int) -> Turns:
        while True:
            yield self._watch(client, node)

    async def _watch(self, client: httpx.AsyncClient, node: int) -> None:
        """Read a watch stream for ``WATCH_S`` seconds, then disconnect."""
        with suppress(TimeoutError):
            async with (
                client.stream("GET", f"http://{self._rest[node]}/watch?prefix=load/") as events,
                asyncio.timeout(WATCH_S),
            ):
                async for _ in events.aiter_lines():
                    pass

    def _health_checks(self, node: int) -> Turns:
        while True:
            yield self._health_check(node)

    async def _health_check(self, node: int) -> None:
        async with grpc.aio.insecure_channel(self._peers[node]) as channel:
            health: Any = health_pb2_grpc.HealthStub(channel)  # Its types omit asyncio.
            await health.Check(health_pb2.HealthCheckRequest(), timeout=TIMEOUT_S)


type Turns = Iterator[Coroutine[Any, Any, object]]


def _transaction(node: int) -> Mapping[str, Any]:
    return {"then": [{"put": {"key": f"load/{node}/txn", "value": 1}}]}


async def prepare(url: str, now_s: float) -> None:
    """Grant a lease and write the status keys that ``kvorum backup`` leaves."""
    backup = {"time": now_s, "revision": 1, "bytes": 1000, "name": "test"}
    restorable = {"time": int(now_s) + 3600, "revision": 1}  # Stays recent, as if it were renewed.
    async with httpx.AsyncClient(base_url=url, timeout=10.0) as client:
        responses = [
            await client.post("/leases", json={"ttlSeconds": 600}),
            await client.put("/key/_backups%2Flast", json={"value": backup}),
            await client.put("/key/_backups%2Fcontinuous", json={"value": restorable}),
        ]
    assert all(response.is_success for response in responses), json.dumps(
        [a.text for a in responses]
    )
