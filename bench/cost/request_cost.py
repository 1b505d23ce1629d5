"""Count the work that one request costs three real nodes, through etcd's gRPC API.

    python -m bench.cost.request_cost [--only put get] [--clients 1] [--requests 100] [--top 0]
                                      [--declarations 0]

Each load runs three times: under ``cProfile`` for the event loops' calls and driver steps; without
it for the peer messages, read and write system calls and voluntary context switches; and under
valgrind's callgrind for the instructions in user space. All counts are sums over the nodes.

The nodes' clocks are stopped once they have a leader, so there is no periodic work and the counts
hardly depend on the machine's load. ``cProfile`` does not see into compiled modules.
"""

import argparse
import asyncio
import cProfile
import json
import os
import re
import shutil
import signal
import subprocess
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

from bench.clusters.local_cluster import BenchCluster
from bench.clusters.processes import running
from kvorum.cli.main import main as kvorum
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.client import Client, connect
from kvorum.net.http2.client_calls import ClientCall

VALUE = b"x" * 256
SLOW_CLOCK = {
    "BROADCAST_TIME_MS": "1000",
    "MIN_ELECTION_TIMEOUT_MS": "3000",
    "MAX_ELECTION_TIMEOUT_MS": "4000",
}
"""Timers are ten times slower than by default, so that few expire during a delayed request."""
_TIMER_STRETCH = 1000
"""Once the clock is stopped, timers take this much longer. A few loads need one to expire."""
_SETTLE_S = 3.0
"""How long a new cluster needs for its first internal writes, and old timers need to expire."""
_WARM_UP_READS = 300
"""Enough for load accounting to sample as it does at a thousand requests per second."""
_PROFILE_FILE = "BENCH_PROFILE_FILE"  # the variable that makes this module run a node

type Request = Callable[[], Awaitable[None]]
type Counts = dict[str, float]


# --- Nodes ----------------------------------------------------------------------------


def serve(path: Path) -> None:
    """Run a node. SIGUSR2 stops its clock, and SIGUSR1 starts or stops the profiler.

    The node responds to both by writing the profiler's counts to ``path``.
    """
    profile: cProfile.Profile | None = None
    clock = time.monotonic = time.perf_counter = partial(time.monotonic)

    def report(calls: Mapping[str, int]) -> None:
        path.with_suffix(".new").write_text(json.dumps(calls))
        path.with_suffix(".new").rename(path)

    def stop_clock(*_: object) -> None:
        # Changing the partial in place reaches all its users, and adds no Python call.
        clock.__setstate__((float, (clock(),), {}, None))  # type: ignore[attr-defined]  # not in the stubs
        loop: Any = asyncio.get_running_loop()
        call_later = loop.call_later
        loop.call_later = lambda delay_s, *rest, context=None: call_later(
            delay_s * _TIMER_STRETCH, *rest, context=context
        )
        report({})

    def toggle(*_: object) -> None:
        nonlocal profile
        calls = Counter[str]()
        if profile is not None:
            profile.disable()
            for entry in profile.getstats():
                code = entry.code
                if isinstance(code, str):
                    calls["built-ins"] += entry.callcount
                elif code.co_filename != __file__:
                    calls["calls"] += entry.callcount
                    calls[f"{Path(code.co_filename).stem}: {code.co_qualname}"] += entry.callcount
        report(calls)
        profile = cProfile.Profile() if profile is None else None
        if profile is not None:
            profile.enable()

    signal.signal(signal.SIGUSR1, toggle)
    signal.signal(signal.SIGUSR2, stop_clock)
    kvorum(["serve"])


class ProfiledCluster(BenchCluster):
    """A cluster whose nodes run :func:`serve`."""

    def leader(self, *, within_s: float = 900.0) -> int:
        """Wait for a leader. Under valgrind, a node can take minutes to start."""
        return super().leader(within_s=within_s)

    def agreed_leader(self) -> int | None:
        for process in self._processes.values():
            process.check_alive()
        return super().agreed_leader()

    def wrapper(self, _node: int) -> Sequence[str]:
        """Return the command that runs a node's interpreter."""
        return ()

    def launch(
        self, node: int, name: str, _command: Sequence[str], environ: Mapping[str, str]
    ) -> None:
        environ = {**environ, _PROFILE_FILE: str(self._directory / f"{node}.json")}
        command = [*self.wrapper(node), sys.executable, "-m", "bench.cost.request_cost"]
        super().launch(node, name, command, environ | {"PYTHONHASHSEED": "0"})

    def signal_all(self, number: signal.Signals) -> Counts:
        """Signal the nodes, and return the sum of the counts that they report."""
        calls = Counter[str]()
        for node in self.nodes:
            os.kill(self.pid(node), number)
        for node in self.nodes:
            path = self._directory / f"{node}.json"
            deadline_s = time.monotonic() + 30
            while not path.exists() and time.monotonic() < deadline_s:
                Event().wait(0.001)
            calls.update(json.loads(path.read_text()))
            path.unlink()
        return dict(calls)

    async def count(self, _title: str, run: Request) -> Counts:
        """Return the totals for one call of ``run``."""
        self.signal_all(signal.SIGUSR1)
        await run()
        found = self.signal_all(signal.SIGUSR1)
        before = self.peer_messages() | self.kernel_counts()
        await run()
        after = self.kernel_counts() | self.peer_messages()
        found["steps"] = found.get("driver: Driver._step", 0)
        return found | {name: after[name] - before[name] for name in after}

    def peer_messages(self) -> Counts:
        sent = 0.0
        for node in self.nodes:
            with urllib.request.urlopen(self.url(node, "/metrics"), timeout=30) as response:
                text = response.read().decode()
            sent += sum(map(float, re.findall(r"peer_sent_messages_total\{.*\} (.+)", text)))
        return {"messages": sent}

    def kernel_counts(self) -> Counts:
        """Return the kernel's totals for all threads of all nodes."""
        calls = switches = 0
        for node in self.nodes:
            process = Path(f"/proc/{self.pid(node)}")
            calls += sum(map(int, re.findall(r"sysc[rw]: (\d+)", (process / "io").read_text())))
            for thread in (process / "task").iterdir():
                status = (thread / "status").read_text()
                switches += int(status.split("\nvoluntary_ctxt_switches:")[1].split()[0])
        return {"I/O calls": calls, "switches": switches}


class CallgrindCluster(ProfiledCluster):
    """A cluster under callgrind, which starts without instrumentation because that is faster."""

    keep_in: Path | None = None

    def wrapper(self, node: int) -> Sequence[str]:
        out = f"--callgrind-out-file={self._directory}/callgrind-{node}"
        return "valgrind", "--tool=callgrind", "--instr-atstart=no", "--fair-sched=try", out

    def _command(self, *words: str) -> None:
        for node in self.nodes:
            command = ["vgdb", f"--pid={self.pid(node)}", *words]
            subprocess.run(command, check=True, capture_output=True)

    async def count(self, title: str, run: Request) -> Counts:
        self._command("instrumentation", "on")
        self._command("zero")
        await run()
        self._command("dump")
        instructions = 0
        for dump in self._directory.glob("callgrind-*.*"):
            instructions += int(re.findall(r"^totals: (\d+)", dump.read_text(), re.MULTILINE)[0])
            if self.keep_in is not None:
                shutil.copy(dump, self.keep_in / f"{title}-{dump.stem}")
            dump.unlink()
        return {"instructions": instructions}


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


async def _run(clients: Sequence[Request], requests: int) -> None:
    """Make ``requests`` requests per client."""

    async def repeat(request: Request) -> None:
        for _ in range(requests):
            await request()

    await asyncio.gather(*map(repeat, clients))


def _declare(cluster: ProfiledCluster, count: int) -> None:
    """Retain the history of ``count`` prefixes, which the loads do not write."""
    for number in range(count):
        url = cluster.url(cluster.leader(), f"/retention?prefix=retained/{number:02}/")
        body, headers = b'{"bytesMax": 1048576}', {"Content-Type": "application/json"}
        request = urllib.request.Request(url, body, headers, method="PUT")
        urllib.request.urlopen(request, timeout=60).close()


async def _stop_clocks(cluster: ProfiledCluster) -> int:
    """Warm the nodes up, stop their clocks, and return the leader."""
    await asyncio.sleep(_SETTLE_S)
    async with connect("localhost", cluster.etcd_port(cluster.leader())) as client:
        await _run([await put(client, b"warm")], 20)
    cluster.signal_all(signal.SIGUSR2)
    await asyncio.sleep(_SETTLE_S)
    leader = cluster.leader()
    for node in (leader, leader % 3 + 1):
        async with connect("localhost", cluster.etcd_port(node)) as client:
            await _run([await get(client, b"warm")] * 30, _WARM_UP_READS // 30)
    return leader


async def measure(cluster: ProfiledCluster, options: argparse.Namespace) -> dict[str, Counts]:
    """Return the counts per request of each load, through the leader and through a follower."""
    _declare(cluster, options.declarations)
    leader, rows = await _stop_clocks(cluster), {}
    for load in options.only:
        for through, node in (("leader", leader), ("follower", leader % 3 + 1)):
            title = f"{load}-{through}"
            async with AsyncExitStack() as stack:
                for member in cluster.nodes if load == "update" else ():
                    watcher = _watcher(cluster.etcd_port(member), title.encode())
                    await stack.enter_async_context(watcher)
                connection = connect("localhost", cluster.etcd_port(node))
                client = await stack.enter_async_context(connection)
                keys = (f"{title}/{number}".encode() for number in range(options.clients))
                clients = [await LOADS[load](client, key) for key in keys]
                await _run(clients, 20)  # Warm up.
                totals = await cluster.count(title, partial(_run, clients, options.requests))
            requests = options.clients * options.requests
            rows[title] = {name: total / requests for name, total in totals.items()}
    return rows


COLUMNS = ("instructions", "calls", "built-ins", "steps", "messages", "I/O calls", "switches")


def show(rows: Mapping[str, Counts], top: int) -> None:
    columns = [name for name in COLUMNS if all(name in row for row in rows.values())]
    print(f"{'load':<16}", *(f"{name:>12}" for name in columns))
    for title, row in rows.items():
        print(
            f"{title:<16}", *(f"{row[name]:12,.{0 if row[name] > 99 else 1}f}" for name in columns)
        )
        for name in sorted(row.keys() - COLUMNS, key=row.__getitem__, reverse=True)[:top]:
            print(f"{row[name]:10.1f}  {name}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--only", nargs="+", choices=LOADS, default=LOADS)
    parser.add_argument("--clients", type=int, default=1)
    parser.add_argument("--requests", type=int, default=100, help="requests per client")
    parser.add_argument("--declarations", type=int, default=0, help="prefixes that retain history")
    parser.add_argument("--top", type=int, default=0, help="functions to list for each row")
    parser.add_argument("--no-instructions", action="store_true", help="run without valgrind")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="for callgrind's profiles")
    options = parser.parse_args()
    if not options.no_instructions and shutil.which("valgrind") is None:
        parser.error("valgrind is missing: install it, or pass --no-instructions")
    CallgrindCluster.keep_in = options.keep
    rows: dict[str, Counts] = {}
    for kind in (ProfiledCluster, CallgrindCluster)[: 1 if options.no_instructions else 2]:
        with running(partial(kind, 3, settings=SLOW_CLOCK), prefix="kvorum-bench-") as cluster:
            for title, row in uvloop.run(measure(cluster, options)).items():
                rows[title] = rows.get(title, {}) | row
    show(rows, options.top)


if __name__ == "__main__":
    if _PROFILE_FILE in os.environ:
        serve(Path(os.environ[_PROFILE_FILE]))
    else:
        main()
