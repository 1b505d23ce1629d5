"""Measure a large node.

    python -m bench.scale.million_keys [--keys 1000000] [--value-bytes 256]

Fills a data directory offline and starts a real node on it. Measures the start-up time and the
effect of a snapshot on writes and on the event loop. Writes are sequential on each of 16 local
connections. A separate process polls ``/livez``, which needs no disk or peers, so its slowest
response is an upper bound on event loop stalls.
"""

import argparse
import asyncio
import gc
import json
import os
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import quantiles
from threading import Event

import uvloop

from bench.clusters.local_cluster import GRPC_PORT, REST_PORT
from bench.clusters.processes import resident_mib
from kvorum.mvcc.commands import Put, Stamp, encode_batch, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.snapshots import load_state
from kvorum.raft.membership import Membership
from kvorum.raft.types import Entry, EntryId, EntryKind, HardState, Index, NodeId, Term
from kvorum.storage.datadir import DataDirectory, open_storage
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.worker import ThreadWorker

BATCH = 1000
ADDRESS = f"localhost:{GRPC_PORT + 1}"
REST = f"localhost:{REST_PORT + 1}"
CONNECTIONS = 16
SNAPSHOT_ENTRIES = 2000


PROBE = """
import http.client, sys, time
node = http.client.HTTPConnection(sys.argv[1], timeout=60)
while True:
    began_s = time.monotonic()
    node.request("GET", "/livez")
    node.getresponse().read()
    print(began_s, time.monotonic() - began_s)
    time.sleep(0.001)
"""


async def fill(directory: Path, keys: int, value: bytes) -> None:
    """Create a data directory with a snapshot of all keys and a log that starts after it."""
    machine = StateMachine()
    for index in range(1, keys // BATCH + 1):
        puts = [
            encode_command(Put(f"f{index}-{n}", b"key-%d" % (index * BATCH + n), value))
            for n in range(BATCH)
        ]
        machine.apply(index, encode_batch(puts, Stamp(index, 1000, 3600)))
    last = EntryId(Term(1), Index(machine.applied_index))
    fs = OsFileSystem()
    data = DataDirectory.open(
        fs,
        directory,
        node_id="Node-1",
        address=ADDRESS,
        cluster_id="0123456789abcdef",
        members=(ADDRESS,),
        uid="1",
    )
    workers = ThreadWorker("log"), ThreadWorker("snapshots")
    storage = await open_storage(
        fs, data, load_state, log_worker=workers[0], snapshot_worker=workers[1]
    )
    frozen = machine.freeze()
    sink = storage.snapshots.create(last, Membership((NodeId(ADDRESS),)))
    for block in frozen.blocks():
        await sink.write(block)
    snapshot = await sink.finish()
    print(f"snapshot of {machine.key_count:,} keys: {snapshot.size_bytes / 1e6:.0f} MB")
    noop = Entry(Term(1), Index(last.index + 1), EntryKind.NOOP, b"")
    await storage.log.append(HardState(Term(1), None, last.index), [noop], last)
    await storage.close()
    for worker in workers:
        await worker.close()
    data.close()


def serve(directory: Path, log: Path) -> subprocess.Popen[bytes]:
    environ = {
        **os.environ,
        "EXECUTED_COMMANDS_KEY": "_executed",
        "SELF_ADDRESS": ADDRESS,
        "SELF_ID": "Node-1",
        "OTHER_NODES": "",
        "BROADCAST_TIME_MS": "100",
        "MIN_ELECTION_TIMEOUT_MS": "500",
        "MAX_ELECTION_TIMEOUT_MS": "700",
        "REST_ADDRESS": REST,
        "DATA_DIR": str(directory),
        "SNAPSHOT_ENTRIES": str(SNAPSHOT_ENTRIES),
    }
    with log.open("ab") as output:
        return subprocess.Popen(
            [sys.executable, "-m", "kvorum.cli.main", "serve"],
            env=environ,
            stdout=output,
            stderr=output,
        )


def get(path: str) -> str | None:
    try:
        with urllib.request.urlopen(f"http://{REST}{path}", timeout=60) as response:
            text: str = response.read().decode()
            return text
    except OSError:
        return None


def metric(name: str) -> float:
    lines = (get("/metrics") or "").splitlines()
    return next(float(line.split()[-1]) for line in lines if line.startswith(name))


def until_ready() -> float:
    """Wait until the node is ready, and return the seconds waited."""
    start_s = time.monotonic()
    while get("/readyz") is None:
        Event().wait(0.02)
    return time.monotonic() - start_s


def until_snapshot() -> tuple[float, float]:
    """Wait for the first snapshot, and return its start and end times."""
    while metric("kvorum_snapshot_duration_seconds_count") < 1:
        Event().wait(0.1)
    ended_s = time.monotonic()
    return ended_s - metric("kvorum_snapshot_duration_seconds_sum") - 0.1, ended_s


class Writers:
    """A write load that records the start time and latency of each put."""

    def __init__(self, keys: int, value: bytes) -> None:
        self._keys = keys
        self._body = b'{"value": %b}' % value
        self._number = 0
        self.done: list[tuple[float, float]] = []

    async def run(self) -> None:
        host, _, port = REST.partition(":")
        reader, writer = await asyncio.open_connection(host, int(port))
        while True:
            self._number += 1
            key = BATCH + self._number * 7919 % self._keys
            body = self._body
            start_s = time.monotonic()
            writer.write(
                b"PUT /key/key-%d HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
                b"Content-Length: %d\r\n\r\n%b" % (key, len(body), body)
            )
            head = await reader.readuntil(b"\r\n\r\n")
            assert head.startswith(b"HTTP/1.1 200"), head
            length = int(head.lower().split(b"content-length:")[1].split()[0])
            await reader.readexactly(length)
            self.done.append((start_s, time.monotonic() - start_s))

    def between(self, begin_s: float, end_s: float) -> str:
        took_ms = [1000 * s for at_s, s in self.done if begin_s <= at_s < end_s]
        cuts = quantiles(took_ms, n=100)
        return (
            f"{len(took_ms) / (end_s - begin_s):7.0f} puts/s, ms: median {cuts[49]:.1f}, "
            f"p99 {cuts[98]:.1f}, longest {max(took_ms):.1f}"
        )


@contextmanager
def probing(probed: Path) -> Iterator[Path]:
    """Poll ``/livez`` from a subprocess that logs each start time and latency to a file."""
    with probed.open("w") as output:
        probe = subprocess.Popen([sys.executable, "-u", "-c", PROBE, REST], stdout=output)
    try:
        yield probed
    finally:
        probe.kill()
        probe.wait()


def slowest(probed: Path, begin_s: float, end_s: float) -> str:
    *lines, _ = probed.read_text().splitlines()  # The last line may be incomplete.
    responses = [tuple(map(float, line.split())) for line in lines]
    took_ms = sorted(1000 * took_s for at_s, took_s in responses if begin_s <= at_s < end_s)
    longest = ", ".join(f"{time_ms:.1f}" for time_ms in took_ms[-5:])
    return f"{len(took_ms)} responses, the slowest took {longest} ms"


async def load(keys: int, value: bytes, probed: Path) -> None:
    """Write until a snapshot is taken. Print the performance before, during and after it."""
    writers = Writers(keys, value)
    start_s = time.monotonic()
    async with asyncio.TaskGroup() as tasks:
        running = [tasks.create_task(writers.run()) for _ in range(CONNECTIONS)]
        begin_s, ended_s = await asyncio.to_thread(until_snapshot)
        await asyncio.sleep(5)
        for task in running:
            task.cancel()
    print(f"before        {writers.between(start_s, begin_s)}")
    print(f"snapshot      {writers.between(begin_s, ended_s)}  ({ended_s - begin_s:.1f} s)")
    print(f"after         {writers.between(ended_s, ended_s + 5)}")
    print(f"/livez beside the snapshot: {slowest(probed, begin_s, ended_s)}")


async def measure(keys: int, value: bytes) -> None:
    with tempfile.TemporaryDirectory(prefix="kvorum-bench-") as directory:
        data, log = Path(directory) / "data", Path(directory) / "log"
        await fill(data, keys, value)
        gc.collect()
        gc.freeze()  # Keep this process's GC pauses out of the measurement.
        node = serve(data, log)
        try:
            print(f"ready after {until_ready():.1f} s")
            print(f"resident {resident_mib(node.pid):.0f} MiB")
            with probing(Path(directory) / "probed") as probed:
                await load(keys, value, probed)
            node.kill()
            node.wait()
            node = serve(data, log)
            print(f"ready after kill -9: {until_ready():.1f} s")
        finally:
            node.kill()
            node.wait()


def main() -> None:
    parser = argparse.ArgumentParser(description="A node with many keys.")
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--value-bytes", type=int, default=256)
    options = parser.parse_args()
    uvloop.run(measure(options.keys, json.dumps("x" * (options.value_bytes - 2)).encode()))


if __name__ == "__main__":
    main()
