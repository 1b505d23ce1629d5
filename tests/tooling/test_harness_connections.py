"""The tests' own servers and proxies close a connection at every stage of its set-up.

A leaked connection fails an unrelated test later, when the garbage collector finds it.
"""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from random import Random

import pytest

from tests.faults.chaos.client_proxy import Proxy as HttpProxy
from tests.integration.transport.proxy import Proxy as TcpProxy
from tests.support.processes.ports import free_port

HOST = "127.0.0.1"
DEADLINE_S = 30


@asynccontextmanager
async def closing_server(_target_port: int) -> AsyncIterator[int]:
    server = await asyncio.start_server(lambda _reader, writer: writer.close(), HOST, 0)
    yield server.sockets[0].getsockname()[1]
    server.close()


@asynccontextmanager
async def http_proxy(target_port: int) -> AsyncIterator[int]:
    proxy = HttpProxy(Random(1))
    (url,) = await proxy.listen([(HOST, target_port)])
    yield int(url.rpartition(":")[2])
    await proxy.close()


@asynccontextmanager
async def tcp_proxy(target_port: int) -> AsyncIterator[int]:
    async with TcpProxy(f"{HOST}:{target_port}") as proxy:
        yield int(proxy.address.rpartition(":")[2])


async def wait_until_closed(client: socket.socket) -> None:
    client.setblocking(False)
    with suppress(ConnectionResetError):  # It was never accepted.
        async with asyncio.timeout(DEADLINE_S):
            assert await asyncio.get_running_loop().sock_recv(client, 1) == b""


@pytest.mark.parametrize("iterations", range(10))
@pytest.mark.parametrize("serve", [closing_server, http_proxy, tcp_proxy])
async def test_a_new_connection_is_closed_with_its_server(serve, iterations):
    with socket.create_server((HOST, 0)) as target, socket.socket() as client:
        async with serve(target.getsockname()[1]) as port:
            client.connect((HOST, port))
            for _ in range(iterations):
                await asyncio.sleep(0)  # Each iteration of the loop advances the set-up by a step.
        await wait_until_closed(client)


@pytest.mark.parametrize("serve", [http_proxy, tcp_proxy])
async def test_a_connection_is_closed_if_the_target_is_not_listening(serve):
    async with serve(free_port()) as port:
        with socket.create_connection((HOST, port)) as client:
            await wait_until_closed(client)
