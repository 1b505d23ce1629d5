"""The web server's connection limits, timeouts and listening sockets."""

import asyncio
import resource
import socket
from contextlib import suppress

import pytest

from kvorum.app.web import allow_descriptors
from kvorum.errors import StartError
from kvorum.net.listen import bind
from tests.support.net.memory_network import on_memory_network
from tests.support.net.web_server import impatient_server

INFINITE = resource.RLIM_INFINITY


@pytest.mark.parametrize(
    ("soft", "hard", "clients", "raised_to"),
    [
        (256, 1024, 896, 1024),
        (64, 100, 1, 100),
        (1024, INFINITE, 896, None),
        (INFINITE, INFINITE, 1 << 20, None),
    ],
)
def test_the_descriptor_limit_is_raised_and_bounds_clients(
    soft: int,
    hard: int,
    clients: int,
    raised_to: int | None,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    raised: list[tuple[int, int]] = []
    monkeypatch.setattr(resource, "getrlimit", lambda _: (soft, hard))
    monkeypatch.setattr(resource, "setrlimit", lambda _, limits: raised.append(limits))
    assert allow_descriptors() == clients
    assert raised == ([] if raised_to is None else [(raised_to, raised_to)])


def test_localhost_is_bound_but_does_not_listen_yet() -> None:
    sockets = bind("localhost", 0)
    try:
        for bound in sockets:
            with pytest.raises(ConnectionRefusedError):
                socket.create_connection(bound.getsockname()[:2], timeout=1)
    finally:
        for bound in sockets:
            bound.close()


@pytest.mark.parametrize("host", ["no-such-host.invalid", "192.0.2.1"])
def test_an_address_of_another_machine_is_named(host: str) -> None:
    with pytest.raises(StartError, match=f"REST_ADDRESS {host}:8081"):
        bind(host, 8081)


@pytest.mark.parametrize(
    "beginning",
    [
        pytest.param(b"GET /slow HTTP/1.1\r\nhost: k", id="the head stalls"),
        pytest.param(b"PUT / HTTP/1.1\r\nhost: k\r\ncontent-length: 9\r\n\r\n", id="no body comes"),
        pytest.param(
            b"PUT / HTTP/1.1\r\nhost: k\r\ncontent-length: 9\r\n\r\nhalf", id="half a body comes"
        ),
    ],
)
@on_memory_network
async def test_a_request_that_does_not_arrive_is_ended(beginning: bytes) -> None:
    async with impatient_server(0.05) as port, asyncio.timeout(10):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(beginning)
        assert (await reader.read()).startswith(b"HTTP/1.1 408 ")
        writer.close()


@on_memory_network
async def test_a_request_in_pieces_and_an_idle_connection_are_left_alone() -> None:
    async with impatient_server(30) as port, asyncio.timeout(10):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        for _ in range(2):
            for piece in (b"PUT / HTTP/1.1\r\nhost", b": k\r\ncontent-length: 4\r\n\r\n", b"body"):
                writer.write(piece)
                await writer.drain()
                await asyncio.sleep(0)
            response = await reader.readuntil(b"\r\n\r\n")
            assert response.startswith(b"HTTP/1.1 200 ")
            assert await reader.readexactly(1) == b"4"
        writer.close()


class _Client:
    """A client that opens connections one at a time."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._writers: list[asyncio.StreamWriter] = []

    async def connect(self) -> asyncio.StreamReader:
        reader, writer = await asyncio.open_connection("127.0.0.1", self._port)
        self._writers.append(writer)
        return reader

    def ask(self, path: str = "/") -> None:
        """Send a request on the latest connection."""
        self._writers[-1].write(f"GET {path} HTTP/1.1\r\nhost: k\r\n\r\n".encode())

    async def close(self) -> None:
        writers, self._writers = self._writers, []
        for writer in writers:
            writer.close()
        for writer in writers:
            with suppress(ConnectionError):
                await writer.wait_closed()


async def _status(port: int, path: str = "/") -> int:
    """Send a request on a new connection and return the response status."""
    client = _Client(port)
    reader = await client.connect()
    client.ask(path)
    line = await reader.readline()
    await client.close()
    return int(line.split()[1])


@on_memory_network
async def test_open_connections_and_probes_are_served_above_the_connection_limit() -> None:
    async with impatient_server(30, connections_max=40) as port, asyncio.timeout(20):
        first, crowd = _Client(port), _Client(port)
        reader = await first.connect()

        async def first_is_served() -> bool:
            first.ask()
            head = await reader.readuntil(b"\r\n\r\n")
            await reader.readexactly(1)
            return head.startswith(b"HTTP/1.1 200 ")

        assert await first_is_served()
        for _ in range(60):
            await crowd.connect()
        assert await first_is_served()
        assert await _status(port) == 503
        for path in ("/livez", "/readyz", "/metrics"):
            assert await _status(port, path) == 200
        assert await first_is_served()
        await crowd.close()
        while await _status(port) != 200:  # noqa: ASYNC110 - the server notices it later
            await asyncio.sleep(0.01)
        await first.close()


@on_memory_network
async def test_a_client_that_sends_no_request_is_disconnected() -> None:
    async with impatient_server(30, idle_s=1) as port, asyncio.timeout(20):
        client = _Client(port)
        assert await (await client.connect()).read() == b""
        await client.close()
