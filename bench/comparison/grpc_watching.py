"""The watch latency benchmark over etcd's gRPC API, with many watches on few connections."""

import asyncio
import time
from collections.abc import Sequence
from contextlib import AsyncExitStack

from bench.clusters.systems import HOST, System
from bench.comparison.watching import (
    VALUE_BYTES,
    WATCHERS,
    Arrivals,
    Delivery,
    Puts,
    Send,
    delivered,
)
from bench.load.dialects import number_of_text, number_value
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.client import Client, connect
from kvorum.net.http2.client_calls import ClientCall

CONNECTIONS = 10
"""Each carries a hundred watches, roughly like the connections of several API servers."""
WRITERS = 64
"""The maximum number of puts in flight. They share a separate connection."""


async def deliver_by_grpc(system: System, keys: int, per_s: float, seconds: float) -> Delivery:
    """Measure watch latency over gRPC, like :func:`bench.comparison.watching.deliver`."""
    names = [f"watched/{number:05}".encode() for number in range(keys)]
    port = int(system.grpc_url(system.cluster.leader()).rpartition(":")[2])
    puts = Puts(per_s)
    async with AsyncExitStack() as stack, asyncio.TaskGroup() as tasks:
        clients = [await stack.enter_async_context(connect(HOST, port)) for _ in range(CONNECTIONS)]
        writer = await stack.enter_async_context(connect(HOST, port))
        calls = [
            await _open(clients[number % CONNECTIONS], names[number % keys])
            for number in range(WATCHERS)
        ]

        async def run(arrivals: Arrivals) -> None:
            readers = [tasks.create_task(_read(call, arrivals)) for call in calls]
            await puts.run([_sender(writer, names)] * WRITERS, int(per_s * seconds))
            await arrivals.settle()
            for reader in readers:
                reader.cancel()

        return await delivered(system, puts, keys, int(per_s * seconds), run)


async def _open(client: Client, key: bytes) -> ClientCall:
    call = client.stream("/etcdserverpb.Watch/Watch")
    asked = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=key))
    await call.send(asked.SerializeToString())
    response = pb.WatchResponse.FromString(await call.receive() or b"")
    if not response.created:
        raise RuntimeError(f"no watch: {response}")
    return call


async def _read(call: ClientCall, arrivals: Arrivals) -> None:
    while (message := await call.receive()) is not None:
        now_s = time.monotonic()
        for event in pb.WatchResponse.FromString(message).events:
            arrivals.add(number_of_text(event.kv.value), now_s)


def _sender(client: Client, names: Sequence[bytes]) -> Send:
    async def send(number: int) -> None:
        value = number_value(number, VALUE_BYTES).encode()
        asked = pb.PutRequest(key=names[number % len(names)], value=value)
        await client.unary("/etcdserverpb.KV/Put", asked.SerializeToString())

    return send
