"""A request takes no more function calls than recorded here, summed over three nodes.

The nodes run in one event loop with real sockets, in virtual time, so the counts do not depend on
the machine. `python -m bench.cost.request_cost --top 50` lists the calls of real nodes.
"""

import asyncio
import selectors
import socket
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from contextvars import ContextVar
from math import inf
from pathlib import Path

import pytest
from prometheus_client import CollectorRegistry

import kvorum
from bench.cost.request_cost import LOADS
from kvorum.app.connected_node import Node
from kvorum.app.etcd import EtcdServer
from kvorum.app.options import node_options, transport_options
from kvorum.net.http2.client import connect
from kvorum.net.listen import bind
from kvorum.node.consensus.snapshots import load_state
from kvorum.node.ports import origin_of
from kvorum.settings.load import load_settings
from kvorum.storage.datadir import DataDirectory, open_storage
from kvorum.storage.fs import OsFileSystem
from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from tests.support.compiled import skip_if_compiled
from tests.support.processes.ports import free_port

pytestmark = pytest.mark.system

CALLS = {
    ("put", "leader"): 833,
    ("put", "follower"): 990,
    ("get", "leader"): 313,
    ("get", "follower"): 265,
    ("update", "leader"): 902,
    ("update", "follower"): 1059,
    ("lock", "leader"): 3249,
    ("lock", "follower"): 3419,
}
"""The calls per request. Lower a figure when the test reports that it is too high."""
TOLERANCE = 0.05
REQUESTS = 10
SOURCE = str(Path(kvorum.__file__).parent)

is_node = ContextVar("is_node", default=False)


class SkippingSelector(selectors.DefaultSelector):
    """A selector that advances its clock instead of waiting, by up to ``skip_s_max`` at once."""

    now_s = 1000.0
    skip_s_max = inf

    def select(self, timeout=None):
        events = super().select(0 if timeout <= self.skip_s_max else None)
        if not events:
            self.now_s += timeout
        return events


class SkippingLoop(asyncio.SelectorEventLoop):
    """An event loop with real sockets, virtual time and no threads."""

    def __init__(self) -> None:
        self.clock = SkippingSelector()
        super().__init__(self.clock)

    def time(self) -> float:
        return self.clock.now_s

    def run_in_executor(self, _executor, func, *args):
        return Worker(0).submit(lambda: func(*args))


class Worker:
    """A storage worker whose jobs take ``delay_s`` and run on the event loop."""

    def __init__(self, delay_s: float) -> None:
        self._delay_s = delay_s

    def submit(self, job):
        loop = asyncio.get_running_loop()
        future = loop.create_future()
        result = job()
        loop.call_later(self._delay_s, lambda: future.done() or future.set_result(result))
        return future

    async def close(self) -> None:
        pass


@asynccontextmanager
async def running_node(
    number: int, peers: list[str], data: Path
) -> AsyncIterator[tuple[Node, int]]:
    """Run a node with its transport, log and etcd API. Yield it and the API's port."""
    port, fs, registry = free_port(), OsFileSystem(), CollectorRegistry()
    environ = {
        "SELF_ID": f"Node-{number}",
        "SELF_ADDRESS": peers[number],
        "OTHER_NODES": ",".join(peers),
        "REST_ADDRESS": f"127.0.0.1:{free_port()}",
        "ETCD_ADDRESS": f"127.0.0.1:{port}",
        "DATA_DIR": str(data),
        "WAL_SEGMENT_BYTES": str(1 << 20),
        "BROADCAST_TIME_MS": "10000",  # A tick is longer than all the requests together.
        "MIN_ELECTION_TIMEOUT_MS": "90000" if number else "30000",  # The first node leads.
        "MAX_ELECTION_TIMEOUT_MS": "99000" if number else "33000",
    }
    settings = load_settings(None, environ)
    directory = DataDirectory.open(
        fs,
        data,
        node_id=settings.self_id,
        address=settings.self_address,
        cluster_id="c1",
        members=settings.members,
        uid=f"{number:016x}",
        segment_bytes=settings.wal_segment_bytes,
    )
    identity, metrics = directory.identity, ServiceMetrics(registry, version="")
    worker = Worker(0.0001 * (number + 1))  # The disks differ, so no two events share a step.
    storage = await open_storage(
        fs, directory, load_state, log_worker=worker, snapshot_worker=worker
    )
    origin = origin_of(identity.members, None, storage.state, storage.recovered.hard_state, [])
    node = Node(
        node_options(settings, identity, has_open_peers=True),
        origin,
        transport_options(settings, identity, origin.membership.members, "", descriptors=100),
        log=storage.log,
        snapshots=storage.snapshots,
        metrics=metrics,
        assigned=print,
    )
    [listener] = bind("127.0.0.1", port)
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # as uvloop does
    etcd = EtcdServer(
        node,
        settings,
        identity,
        registry,
        durations=metrics.grpc.durations,
        sockets=[listener],
        connections_max=10,
    )
    await node.transport.start()
    await etcd.start()
    async with asyncio.TaskGroup() as tasks:
        member = tasks.create_task(node.member.run())
        tasks.create_task(node.transport.run())
        yield node, port
        await etcd.stop(grace_s=0)
        await node.transport.stop()
        member.cancel()
    await storage.close()
    directory.close()


async def count_calls(request: Callable) -> Counter[str]:
    """Return the nodes' calls of kvorum's functions during ``REQUESTS`` requests."""
    calls = Counter[str]()

    def on_event(frame, event, _argument) -> None:
        code = frame.f_code
        is_counted = event == "call" and is_node.get()
        if is_counted and code.co_filename.startswith(SOURCE):
            calls[f"{Path(code.co_filename).stem}: {code.co_qualname}"] += 1

    for _ in range(3):  # Fill the caches.
        await request()
    sys.setprofile(on_event)
    try:
        for _ in range(REQUESTS):
            await request()
            await asyncio.sleep(0.0005)  # The slowest disk catches up.
    finally:
        sys.setprofile(None)
    return calls


async def measure(directory: Path) -> dict[tuple[str, str], Counter[str]]:
    peers, found = [f"127.0.0.1:{free_port()}" for _ in range(3)], {}
    async with AsyncExitStack() as stack:
        is_node.set(True)
        nodes = [
            await stack.enter_async_context(running_node(number, peers, directory / str(number)))
            for number in range(3)
        ]
        is_node.set(False)
        await asyncio.sleep(45.1)  # The election is over, and a tick has just passed.
        assert nodes[0][0].member.leadership.is_leader
        clock = asyncio.get_running_loop().clock
        clock.skip_s_max = 0.001  # Requests wait only for disks. A late packet causes no tick.
        for load, through in CALLS:
            _, port = nodes[0 if through == "leader" else 1]
            async with connect("127.0.0.1", port) as client:
                request = await LOADS[load](client, f"{load}-{through}".encode())
                found[load, through] = await count_calls(request)
        clock.skip_s_max = inf
    return found


def test_calls_per_request_stay_within_five_percent(tmp_path, monkeypatch) -> None:
    skip_if_compiled("kvorum.node.consensus.driver")
    with asyncio.Runner(loop_factory=SkippingLoop) as runner:
        clock = runner.get_loop().time
        monkeypatch.setattr(time, "monotonic", clock)
        monkeypatch.setattr("kvorum.etcd.metrics.perf_counter", clock)
        monkeypatch.setattr("kvorum.etcd.load.perf_counter", clock)
        found = runner.run(measure(tmp_path))
    calls = {row: round(counter.total() / REQUESTS) for row, counter in found.items()}
    assert calls == pytest.approx(CALLS, rel=TOLERANCE)
