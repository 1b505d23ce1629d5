"""Copying keys from an etcd server that limits the time or size of a response."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from itertools import pairwise

import pytest

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.migration.etcd_store import GROWTH, PAGE_BYTES, PAGE_KEYS, EtcdStore, FailoverClient
from kvorum.net.http2.calls import CallFailed, Handlers, Status, UnaryCall
from kvorum.net.http2.server import Server

ANSWER_BYTES_MAX = 2 * PAGE_BYTES
TIMEOUT_S = 0.3
SMALL, LARGE = [b"s" * 10] * 3000, [b"l" * 20_000] * 500

type Refusal = Callable[[], None]


def too_slow() -> None:
    """Simulate a timeout by sending no response."""


def too_long() -> None:
    raise CallFailed(Status.RESOURCE_EXHAUSTED, "received message larger than max")


class _Keys:
    """A fake key range. ``limits`` records the limit of each request, in order."""

    def __init__(self, values: list[bytes], refuse: Refusal) -> None:
        self._pairs = [
            pb.KeyValue(key=b"%06d" % number, value=value) for number, value in enumerate(values)
        ]
        self._refuse = refuse
        self.limits: list[int] = []

    def range(self, call: UnaryCall, message: bytes) -> None:
        request = pb.RangeRequest.FromString(message)
        self.limits.append(request.limit)
        found = [pair for pair in self._pairs if pair.key >= request.key]
        shown = found[: request.limit]
        response = pb.RangeResponse(kvs=shown, more=len(shown) < len(found))
        response.header.revision = 7
        if response.ByteSize() > ANSWER_BYTES_MAX:
            self._refuse()
        else:
            call.respond(response.SerializeToString())


@asynccontextmanager
async def _served(keys: _Keys) -> AsyncIterator[EtcdStore]:
    server = Server(Handlers({"/etcdserverpb.KV/Range": keys.range}, {}))
    listener = await asyncio.get_running_loop().create_server(server, "127.0.0.1", 0)
    calls = FailoverClient([("127.0.0.1", listener.sockets[0].getsockname()[1])], TIMEOUT_S)
    try:
        yield EtcdStore(calls, b"", print)
    finally:
        await calls.close()
        listener.close()
        await server.stop("the test is over", grace_s=0)


@pytest.mark.parametrize("refuse", [too_slow, too_long])
async def test_large_values_behind_many_small_ones_are_copied(refuse: Refusal) -> None:
    keys = _Keys(SMALL + LARGE, refuse)
    async with _served(keys) as store:
        page = await store.page()
        values = [entry.value for entry in page.entries]
        while page.more:
            page = await store.page(page.entries[-1].key, revision=page.revision)
            values += [entry.value for entry in page.entries]
    assert values == SMALL + LARGE
    assert max(keys.limits) <= PAGE_KEYS
    assert all(later <= GROWTH * earlier for earlier, later in pairwise(keys.limits))
