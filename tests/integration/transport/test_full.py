"""Clients on the peer port are limited to their share of the file descriptors."""

from contextlib import AsyncExitStack
from typing import Any

import grpc
import pytest
from grpc import aio

from kvorum.transport.pb import kvorum_pb2 as pb
from tests.integration.transport.harness import PeerGroup, free_addresses, node_options
from tests.integration.transport.watch_calls import opened, watch_error
from tests.support.transport.pb import kvorum_pb2_grpc

CLIENTS = 2
OWN_CONNECTION = [("grpc.use_local_subchannel_pool", 1)]
EVERYTHING = pb.WatchRequest(prefix=b"")


async def test_clients_beyond_the_limit_are_sent_away_and_peers_are_not(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    first, second = (
        node_options(free, number, connections_max=CLIENTS)
        for free in [free_addresses(2)]
        for number in (1, 2)
    )
    (one,) = await cluster.start(first)
    async with AsyncExitStack() as stack:

        async def client() -> Any:
            channel = aio.insecure_channel(one.address, OWN_CONNECTION)
            return kvorum_pb2_grpc.WatchStub(await stack.enter_async_context(channel))

        for _ in range(CLIENTS):
            await opened(await client(), EVERYTHING)
        code, _, _ = await watch_error(await client(), EVERYTHING)
        assert code == grpc.StatusCode.UNAVAILABLE
        assert f"{CLIENTS} clients are connected" in caplog.text
        (two,) = await cluster.start(second)
        await one.linked_to(two)
        await two.linked_to(one)
