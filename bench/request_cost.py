"""Count the work that one request costs three real nodes, through etcd's gRPC API.

    python -m bench.request_cost [--only put get] [--clients 1] [--requests 300] [--top 0]

Each load runs twice: under ``cProfile`` for the event loops' calls of Python functions and of
built-ins and for their driver steps, and without it for the peer messages, read and write system
calls, wake-ups and times. Ticks are not profiled and the work of an idle cluster is subtracted, so
the counts hardly depend on the machine's load. The times do. ``--top`` lists the most common calls.
"""

import argparse
import asyncio
import cProfile
import json
import os
import re
import signal
import statistics
import sys
import time
import urllib.request
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from itertools import count
from pathlib import Path
from threading import Event
from typing import Any

import uvloop

from bench.local_cluster import LocalCluster
from bench.processes import running
from kvorum.cli.main import main as kvorum
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.client import Client, connect
from kvorum.net.http2.client_calls import ClientCall
from kvorum.node.consensus.driver import Driver

VALUE = b"x" * 256
IDLE_S = 2.0
SLOW_CLOCK = {
    "BROADCAST_TIME_MS": "1000",
    "MIN_ELECTION_TIMEOUT_MS": "3000",
    "MAX_ELECTION_TIMEOUT_MS": "4000",
}
"""Timers are ten times slower than by default, so that few expire during a delayed request."""
_PROFILE_FILE = "BENCH_PROFILE_FILE"  # the variable that makes this module run a node

Request = Callable[[], Awaitable[None]]
Counts = dict[str, float]


# --- Nodes ----------------------------------------------------------------------------


def serve(path: Path) -> None:
    """Run a node. SIGUSR1 starts the profiler or stops it, and writes its counts to ``path``."""
    profile: cProfile.Profile | None = None
    tick = Driver._tick  # noqa: SLF001 - wrapped below

    def unprofiled_tick(driver: Driver) -> None:
        """Leave out periodic work: a busy node ticks more often than an idle one."""
        if profile is not None:
            profile.disable()
        tick(driver)
        if profile is not None:
            profile.enable()

    def toggle(*_: object) -> None:
        nonlocal profile
        calls = Counter[str]()
        if profile is not None:
            profile.disable()
            for entry in profile.getstats():
                code = entry.code
                name = code if isinstance(code, str) else code.co_qualname
                calls[name] += entry.callcount
        path.with_suffix(".new").write_text(json.dumps(calls))
        path.with_suffix(".new").rename(path)
        profile = cProfile.Profile() if profile is None else None
        if profile is not None:
            profile.enable()

    Driver._tick = unprofiled_tick  # type: ignore[method-assign, assignment]  # noqa: SLF001
    signal.signal(signal.SIGUSR1, toggle)
    kvorum(["serve"])


class ProfiledCluster(LocalCluster):
    """A cluster whose nodes run :func:`serve`."""

    def launch(
        self, node: int, name: str, _command: Sequence[str], environ: Mapping[str, str]
    ) -> None:
        environ = {**environ, _PROFILE_FILE: str(self._directory / f"{node}.json")}
        super().launch(node, name, [sys.executable, "-m", "bench.request_cost"], environ)

    def toggle_profilers(self) -> Counts:
        """Start or stop the profilers, and return the calls of each function on all nodes."""
        calls = Counter[str]()
        for node in self.nodes:
            path = self._directory / f"{node}.json"
            os.kill(self.pid(node), signal.SIGUSR1)
            deadline_s = time.monotonic() + 30
            while not path.exists() and time.monotonic() < deadline_s:
                Event().wait(0.001)
            calls.update(json.loads(path.read_text()))
            path.unlink()
        return dict(calls)

    def peer_messages(self) -> Counts:
        sent = 0.0
        for node in self.nodes:
            with urllib.request.urlopen(self.url(node, "/metrics"), timeout=30) as response:
                text = response.read().decode()
            sent += sum(map(float, re.findall(r"peer_sent_messages_total\{.*\} (.+)", text)))
        return {"messages": sent}

    def kernel_counts(self) -> Counts:
        """Return the kernel's totals for all threads of all nodes."""
        calls = wake_ups = cpu_ns = 0
        for node in self.nodes:
            process = Path(f"/proc/{self.pid(node)}")
            calls += sum(map(int, re.findall(r"sysc[rw]: (\d+)", (process / "io").read_text())))
            for thread in (process / "task").iterdir():
                status = (thread / "status").read_text()
                wake_ups += int(status.split("\nvoluntary_ctxt_switches:")[1].split()[0])
                cpu_ns += int((thread / "schedstat").read_text().split()[0])
        return {"I/O calls": calls, "wake-ups": wake_ups, "CPU µs": cpu_ns / 1000}


# --- Loads ----------------------------------------------------------------------------


async def _kv(client: Client, method: str, request: Any) -> bytes:
    return await client.unary(f"/etcdserverpb.KV/{method}", request.SerializeToString())


async def _watch(stream: ClientCall, **fields: Any) -> int:
    """Create a watch, and return its id."""
    request = pb.WatchRequest(create_request=pb.WatchCreateRequest(**fields))
    await stream.send(request.SerializeToString())
    return (await _next(stream)).watch_id


async def _next(stream: ClientCall) -> pb.WatchResponse:
    raw = await stream.receive()
    assert raw is not None, "the watch stream stays open"
    return pb.WatchResponse.FromString(raw)


async def put(client: Client, key: bytes) -> Request:
    async def request() -> None:
        await _kv(client, "Put", pb.PutRequest(key=key, value=VALUE))

    return request


async def get(client: Client, key: bytes) -> Request:
    await _kv(client, "Put", pb.PutRequest(key=key, value=VALUE))

    async def request() -> None:
        await _kv(client, "Range", pb.RangeRequest(key=key))

    return request


async def update(client: Client, key: bytes) -> Request:
    """Prepare Kubernetes' update: compare the revision, then put, or else get."""
    revision = 0

    async def request() -> None:
        nonlocal revision
        txn = pb.TxnRequest(
            compare=[pb.Compare(target=pb.Compare.MOD, key=key, mod_revision=revision)],
            success=[pb.RequestOp(request_put=pb.PutRequest(key=key, value=VALUE))],
            failure=[pb.RequestOp(request_range=pb.RangeRequest(key=key))],
        )
        response = pb.TxnResponse.FromString(await _kv(client, "Txn", txn))
        assert response.succeeded, "each key has one writer"
        revision = response.header.revision

    return request


async def lock(client: Client, key: bytes) -> Request:
    """Prepare one hand-over of a lock, with the calls that ``concurrency.Mutex`` makes."""
    stream, numbers = client.stream("/etcdserverpb.Watch/Watch"), count()
    holder = key + b"/first"
    await _kv(client, "Put", pb.PutRequest(key=holder))

    def oldest(**fields: Any) -> pb.RangeRequest:
        by_age = pb.RangeRequest.CREATE
        return pb.RangeRequest(
            key=key + b"/", range_end=key + b"0", limit=1, sort_target=by_age, **fields
        )

    async def request() -> None:
        nonlocal holder
        waiter = b"%s/%d" % (key, next(numbers))
        owner = pb.RequestOp(request_range=oldest(sort_order=pb.RangeRequest.ASCEND))
        enqueue = pb.TxnRequest(
            compare=[pb.Compare(target=pb.Compare.CREATE, key=waiter, create_revision=0)],
            success=[pb.RequestOp(request_put=pb.PutRequest(key=waiter)), owner],
            failure=[pb.RequestOp(request_range=pb.RangeRequest(key=waiter)), owner],
        )
        revision = pb.TxnResponse.FromString(await _kv(client, "Txn", enqueue)).header.revision
        ahead = oldest(sort_order=pb.RangeRequest.DESCEND, max_create_revision=revision - 1)
        await _kv(client, "Range", ahead)
        watch_id = await _watch(stream, key=holder, start_revision=revision + 1)
        await _kv(client, "DeleteRange", pb.DeleteRangeRequest(key=holder))
        assert (await _next(stream)).events, "the holder's key was deleted"
        cancel = pb.WatchRequest(cancel_request=pb.WatchCancelRequest(watch_id=watch_id))
        await stream.send(cancel.SerializeToString())
        await _next(stream)
        await _kv(client, "Range", ahead)
        await _kv(client, "Range", pb.RangeRequest(key=waiter))
        holder = waiter

    return request


LOADS = {"put": put, "get": get, "update": update, "lock": lock}


@asynccontextmanager
async def _watcher(port: int, prefix: bytes) -> AsyncIterator[None]:
    """Watch a prefix with ``prev_kv``, as an API server does, and discard the events."""

    async def discard() -> None:
        while True:
            await _next(stream)

    async with connect("localhost", port) as client, asyncio.TaskGroup() as tasks:
        stream = client.stream("/etcdserverpb.Watch/Watch")
        await _watch(stream, key=prefix + b"/", range_end=prefix + b"0", prev_kv=True)
        task = tasks.create_task(discard())
        yield
        task.cancel()


# --- Measuring ------------------------------------------------------------------------


async def _run(clients: Sequence[Request], requests: int) -> list[float]:
    """Make ``requests`` requests per client, or idle without clients. Return their durations."""
    durations_s: list[float] = []

    async def repeat(request: Request) -> None:
        for _ in range(requests):
            start_s = time.perf_counter()
            await request()
            durations_s.append(time.perf_counter() - start_s)

    await asyncio.gather(*map(repeat, clients), asyncio.sleep(0 if clients else IDLE_S))
    return durations_s


async def _sample(
    cluster: ProfiledCluster, clients: Sequence[Request], requests: int, idle: Counts
) -> tuple[Counts, float]:
    """Return the counts per request minus the ``idle`` rates, and the median latency in seconds.

    Without clients, return the rates per second.
    """
    found: Counts = {}

    def add(after: Counts, before: Counts, start_s: float) -> None:
        seconds = time.monotonic() - start_s
        for name, value in after.items():
            net = value - before.get(name, 0) - idle.get(name, 0) * seconds
            found[name] = net / (len(clients) * requests or seconds)

    cluster.toggle_profilers()
    start_s = time.monotonic()
    await _run(clients, requests)
    add(cluster.toggle_profilers(), {}, start_s)
    messages, messages_s = cluster.peer_messages(), time.monotonic()
    kernel, start_s = cluster.kernel_counts(), time.monotonic()
    durations_s = await _run(clients, requests)
    add(cluster.kernel_counts(), kernel, start_s)
    add(cluster.peer_messages(), messages, messages_s)
    return found, statistics.median(durations_s or [0])


COLUMNS = ("calls", "built-ins", "steps", "messages", "I/O calls", "wake-ups", "CPU µs", "p50 µs")


async def measure(cluster: ProfiledCluster, options: argparse.Namespace) -> None:
    leader = cluster.leader()
    await asyncio.sleep(IDLE_S)  # The members introduce themselves.
    idle, _ = await _sample(cluster, (), 0, {})
    print(f"{'load':<8}{'through':<10}", *(f"{name:>10}" for name in COLUMNS))
    for load in options.only:
        for through, node in (("leader", leader), ("follower", leader % 3 + 1)):
            prefix = f"{load}-{through}".encode()
            async with AsyncExitStack() as stack:
                for each in cluster.nodes if load == "update" else ():
                    await stack.enter_async_context(_watcher(cluster.etcd_port(each), prefix))
                connection = connect("localhost", cluster.etcd_port(node))
                client = await stack.enter_async_context(connection)
                keys = (b"%s/%d" % (prefix, number) for number in range(options.clients))
                clients = [await LOADS[load](client, key) for key in keys]
                await _run(clients, 20)  # Warm up.
                found, median_s = await _sample(cluster, clients, options.requests, idle)
            calls = {name: value for name, value in found.items() if name not in COLUMNS}
            found["built-ins"] = sum(value for name, value in calls.items() if name[0] == "<")
            found["calls"] = sum(calls.values()) - found["built-ins"]
            found["steps"], found["p50 µs"] = calls["Driver._step"], median_s * 1e6
            print(f"{load:<8}{through:<10}", *(f"{found[name]:10.1f}" for name in COLUMNS))
            for name in sorted(calls, key=calls.__getitem__, reverse=True)[: options.top]:
                print(f"{calls[name]:10.1f}  {name}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--only", nargs="+", choices=LOADS, default=LOADS)
    parser.add_argument("--clients", type=int, default=1)
    parser.add_argument("--requests", type=int, default=200, help="requests per client")
    parser.add_argument("--top", type=int, default=0, help="functions to list for each row")
    options = parser.parse_args()
    make = partial(ProfiledCluster, 3, settings=SLOW_CLOCK)
    with running(make, prefix="kvorum-bench-") as cluster:
        uvloop.run(measure(cluster, options))


if __name__ == "__main__":
    if _PROFILE_FILE in os.environ:
        serve(Path(os.environ[_PROFILE_FILE]))
    else:
        main()
