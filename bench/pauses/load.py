"""The two clients: one that writes large values in bulk, and one whose waits are measured."""

import asyncio
import os
import time
from collections.abc import Iterable, Iterator
from random import Random

import uvloop

from bench.clusters.systems import HOST
from bench.pauses.probe import Span
from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed
from kvorum.net.http2.client import Client, connect

VALUE_BYTES = 2048
BYTES_PER_S = 6_000_000
PUT_EVERY_S = 0.02
_VALUES_PER_TXN = 50
_TXNS_IN_FLIGHT = 4
_GIVE_UP_S = 120.0


async def _write(client: Client, method: str, request: bytes) -> bytes:
    """Send a write until it succeeds, since one can time out during an election."""
    deadline_s = time.monotonic() + _GIVE_UP_S
    while True:
        try:
            return await client.unary(METHODS[method].path, request, timeout_s=_GIVE_UP_S)
        except CallFailed as error:
            if time.monotonic() > deadline_s:
                raise
            print(f"repeating a write: {error}", flush=True)
        await asyncio.sleep(PUT_EVERY_S)


class Writer:
    """Puts a small key every 20 ms. ``waits`` has every put, and ``terms`` their Raft terms."""

    def __init__(self) -> None:
        self.waits: list[Span] = []
        self.terms: set[int] = set()

    async def run(self, port: int, stop: asyncio.Event) -> None:
        request = pb.PutRequest(key=b"writer", value=b"1").SerializeToString()
        async with connect(HOST, port) as client:
            while not stop.is_set():
                start_s = time.monotonic()
                response = await _write(client, "Put", request)
                self.waits.append(Span(start_s, time.monotonic(), "put"))
                self.terms.add(pb.PutResponse.FromString(response).header.raft_term)
                await asyncio.sleep(max(0.0, start_s + PUT_EVERY_S - time.monotonic()))


def fill(port: int, keys: int) -> None:
    """Write all keys as fast as possible."""
    starts = range(0, keys, _VALUES_PER_TXN)
    batches = ((0.0, range(start, min(keys, start + _VALUES_PER_TXN))) for start in starts)
    uvloop.run(_write_batches(port, batches))


def overwrite(port: int, keys: int, seconds: float) -> float:
    """Overwrite random keys at ``BYTES_PER_S``, and return the rate that was reached."""
    every_s = _VALUES_PER_TXN * VALUE_BYTES / BYTES_PER_S
    count, random, start_s = round(seconds / every_s), Random(0), time.monotonic()
    batches = (
        (start_s + number * every_s, random.sample(range(keys), _VALUES_PER_TXN))
        for number in range(1, count + 1)
    )
    uvloop.run(_write_batches(port, batches))
    return count * _VALUES_PER_TXN * VALUE_BYTES / (time.monotonic() - start_s)


async def _write_batches(port: int, batches: Iterator[tuple[float, Iterable[int]]]) -> None:
    """Write each batch of key numbers in one transaction, no earlier than its time."""
    value = os.urandom(VALUE_BYTES)

    async def send(client: Client) -> None:
        for due_s, numbers in batches:
            await asyncio.sleep(max(0.0, due_s - time.monotonic()))
            puts = (pb.PutRequest(key=b"keys/%07d" % number, value=value) for number in numbers)
            txn = pb.TxnRequest(success=[pb.RequestOp(request_put=put) for put in puts])
            await _write(client, "Txn", txn.SerializeToString())

    async with connect(HOST, port) as client, asyncio.TaskGroup() as tasks:
        for _ in range(_TXNS_IN_FLIGHT):
            tasks.create_task(send(client))
