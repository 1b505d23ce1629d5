"""A real node with a simulated disk, which serves REST on loopback under the virtual clock."""

import asyncio
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import cache
from typing import Any
from unittest.mock import patch

from prometheus_client import CollectorRegistry

from kvorum.app.web import WebServer
from kvorum.net.listen import bind
from kvorum.rest.app import create_api, create_app
from kvorum.rest.types import RestOptions
from tests.simulator.virtual_time import VirtualTimeLoop
from tests.support.node.node_cluster import RunningNode, cluster_of

_TIMING: dict[str, Any] = {
    "tick_s": 0.25,
    "heartbeat_ticks": 1,
    "election_ticks_min": 4,
    "election_ticks_max": 5,
    "lease_checkpoint_s": 60,
}
"""Slow ticks make idle time cheap."""

_shared_api = cache(create_api)
"""The routes have no state, and building them takes longer than most tests."""


class _SocketLoop(asyncio.SelectorEventLoop, VirtualTimeLoop):
    """An ordinary event loop that simulated machines accept. It cannot pause or crash them."""

    time = asyncio.BaseEventLoop.time
    call_soon = asyncio.BaseEventLoop.call_soon
    call_soon_threadsafe = asyncio.BaseEventLoop.call_soon_threadsafe
    call_later = asyncio.BaseEventLoop.call_later
    call_at = asyncio.BaseEventLoop.call_at
    _run_once = asyncio.BaseEventLoop._run_once


class Node:
    """The node's controls. Only one thread runs at a time, so any thread can use them."""

    def __init__(self, running: RunningNode) -> None:
        self._loop = asyncio.get_running_loop()
        self._machine = running.machine
        with patch("kvorum.rest.app.create_api", _shared_api):
            options = RestOptions(version="0")
            self._rest = create_app(running.member.auth, options, registry=CollectorRegistry())
        self._silent_until_s = 0.0
        self.latency_s: Callable[[str], float] = lambda _path: 0.0
        """Returns how long a request for a path takes to arrive."""
        self._server = WebServer(self._respond, connections_max=1000)
        self._sockets = bind("127.0.0.1", 0)
        # Nagle's algorithm would delay responses in real time, which the clock does not wait for.
        self._sockets[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.url = f"http://127.0.0.1:{self._sockets[0].getsockname()[1]}"

    @property
    def leased_keys(self) -> list[str]:
        """The registrations, and the entries of lock, semaphore and election queues."""
        return [key.decode() for key, record in self._machine._store if record.lease]

    @property
    def revision(self) -> int:
        return self._machine.complete_revision

    @property
    def leases(self) -> list[str]:
        return [lease.id for lease in self._machine._leases]

    @property
    def connections(self) -> int:
        return len(self._server.server_state.connections)

    def be_silent(self, seconds: float) -> None:
        """Hold all requests and responses, and deliver them after this time."""
        self._silent_until_s = self._loop.time() + seconds

    async def serve(self) -> None:
        await self._server.serve(sockets=self._sockets)

    def stop(self) -> None:
        self._loop.call_soon_threadsafe(setattr, self._server, "should_exit", True)

    async def _respond(self, scope: Any, receive: Any, send: Any) -> None:
        async def send_when_audible(message: Any) -> None:
            await self._wait_out_silence()
            await send(message)

        if latency_s := self.latency_s(scope["path"]):
            await asyncio.sleep(latency_s)
        await self._wait_out_silence()
        await self._rest(scope, receive, send_when_audible)

    async def _wait_out_silence(self) -> None:
        if (left_s := self._silent_until_s - self._loop.time()) > 0:
            await asyncio.sleep(left_s)


@contextmanager
def running_node() -> Iterator[Node]:
    """Run a node in a thread."""
    started: Future[Node] = Future()

    async def serve() -> None:
        async with cluster_of(1, **_TIMING) as cluster:
            await asyncio.sleep(2)  # Cheaper than polling for the election.
            node = Node(cluster[await cluster.leader()])
            asyncio.get_running_loop().call_later(1, started.set_result, node)
            await node.serve()

    def run() -> None:
        with asyncio.Runner(loop_factory=_SocketLoop) as runner:
            runner.run(serve())

    thread = threading.Thread(target=run, name="node", daemon=True)
    thread.start()
    node = started.result()
    try:
        yield node
    finally:
        node.stop()
        thread.join()
