"""TLS and plain text on one port, with real sockets and the standard library's clients."""

import asyncio
import ssl
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path
from time import perf_counter
from typing import Any

import pytest

from kvorum.net.tls.certificates import Certificates, Files
from kvorum.net.tls.connection import EVERY_S, SHARE_S, Gate, Handshakes, Rules, dial
from kvorum.net.tls.peer_certificate import certificate_of
from tests.support.net.certificates import Authority

# --- TLS and plain text on one port -----------------------------------------------------

REFUSAL = b"speak TLS"


class Echo(asyncio.Protocol):
    """A server protocol that echoes in upper case, and can pause after each piece."""

    def __init__(self, made: list[Echo]) -> None:
        made.append(self)
        self.transport: Any = None
        self.received = bytearray()
        self.lost = asyncio.Event()
        self.is_slow = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self.received += data
        self.transport.write(data.upper())
        if self.is_slow:
            self.transport.pause_reading()
            asyncio.get_running_loop().call_later(0.001, self.transport.resume_reading)

    def connection_lost(self, exc: Exception | None) -> None:
        self.lost.set()


class Client(asyncio.Protocol):
    """A client protocol that waits for one response."""

    def __init__(self) -> None:
        self.transport: Any = None
        self.answer: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self.answer.set_result(data)


class Port:
    """A listening port, with its gate and the connections that it has accepted."""

    def __init__(self, number: int, gate: Gate, made: list[Echo], counted: list[bool]) -> None:
        self.number = number
        self.gate = gate
        self.made = made
        self.counted = counted

    @asynccontextmanager
    async def open(
        self, context: ssl.SSLContext | None = None
    ) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
        name = "localhost" if context else None
        reader, writer = await asyncio.open_connection(
            "127.0.0.1", self.number, ssl=context, server_hostname=name
        )
        try:
            yield reader, writer
        finally:
            writer.close()
            with suppress(OSError):  # SSLError is one
                await writer.wait_closed()


@asynccontextmanager
async def listening(
    authority: Authority,
    *,
    takes_plain: bool = True,
    free: Callable[[], int] = lambda: 100,
    date: Callable[[], float] = time.time,
) -> AsyncIterator[Port]:
    pair = authority.node()
    files = Files("TLS", pair.certificate, pair.key, authority.ca, "TLS_CLIENT_CA_FILE")
    certificates = Certificates(files, [("echo",)])
    made: list[Echo] = []
    counted: list[bool] = []
    loop = asyncio.get_running_loop()
    rejection = None if takes_plain else REFUSAL
    rules = Rules(lambda: certificates.context(0), rejection, counted.append, close_on_expiry=True)
    gate = Gate(rules, Handshakes(loop.call_later, perf_counter), free, date=date)
    server = await loop.create_server(lambda: gate.before(lambda: Echo(made)), "127.0.0.1", 0)
    try:
        yield Port(server.sockets[0].getsockname()[1], gate, made, counted)
    finally:
        server.close()
        gate.close()


def trusting(authority: Authority) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=authority.ca)
    context.set_alpn_protocols(["other", "echo"])
    return context


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


async def test_tls_and_plain_text_share_one_port(authority: Authority) -> None:
    async with listening(authority) as port, asyncio.timeout(60):
        for context in (None, trusting(authority)):
            async with port.open(context) as (reader, writer):
                writer.write(b"hello")
                assert await reader.readexactly(5) == b"HELLO"
            await port.made[-1].lost.wait()
        assert port.counted == [False, True]
        plain, secret = port.made
        assert plain.transport.get_extra_info("sslcontext") is None
        assert secret.transport.get_extra_info("sslcontext") is not None
        assert secret.transport.get_extra_info("ssl_object").selected_alpn_protocol() == "echo"


async def test_plain_text_gets_an_error_when_tls_is_required(authority: Authority) -> None:
    async with listening(authority, takes_plain=False) as port, asyncio.timeout(60):
        async with port.open() as (reader, writer):
            writer.write(b"hello")
            assert await reader.read() == REFUSAL
        assert not port.made


async def test_large_transfers_survive_flow_control_pauses(authority: Authority) -> None:
    sent = bytes(range(65, 91)) * 40_000
    async with listening(authority) as port, asyncio.timeout(60):
        async with port.open(trusting(authority)) as (reader, writer):
            writer.write(b"a")
            await reader.readexactly(1)
            port.made[0].is_slow = True
            writer.write(sent)
            assert await reader.readexactly(len(sent)) == sent
        await port.made[0].lost.wait()


async def test_the_clients_certificate_is_known(authority: Authority, tmp_path: Path) -> None:
    alice = authority.user("alice")
    async with listening(authority) as port, asyncio.timeout(60):
        context = trusting(authority)
        for name in ("", "alice"):
            if name:
                context.load_cert_chain(*alice)
            async with port.open(context) as (reader, writer):
                writer.write(b"a")
                await reader.readexactly(1)
                found = certificate_of(port.made[-1].transport)
                assert (found.common_name if found else "") == name
        strangers = tmp_path / "strangers"
        strangers.mkdir()
        context.load_cert_chain(*Authority(strangers).user("alice"))
        async with port.open(context) as (reader, writer):
            with pytest.raises(ssl.SSLError):
                await reader.read()
        assert len(port.made) == 2


async def test_a_connection_ends_with_the_clients_certificate(authority: Authority) -> None:
    alice = authority.user("alice")
    end_s = time.time() + 30 * 86_400
    context = trusting(authority)
    async with (
        asyncio.timeout(60),
        listening(authority, date=lambda: end_s - 0.1) as port,
        port.open(context) as (staying, writer),
    ):
        context.load_cert_chain(*alice)
        async with port.open(context) as (reader, _):
            assert await reader.read() == b""
        writer.write(b"hello")
        assert await staying.readexactly(5) == b"HELLO"


async def test_a_broken_handshake_ends_the_connection(authority: Authority) -> None:
    async with listening(authority) as port, asyncio.timeout(60):
        async with port.open() as (reader, writer):
            writer.write(b"\x16\x03\x01\x00\x05hello")
            assert (await reader.read())[0] == 0x15  # an alert
        assert not port.made


async def test_silent_connections_are_closed_to_admit_new_ones(authority: Authority) -> None:
    async with (
        listening(authority, free=lambda: 0) as port,
        AsyncExitStack() as clients,
        asyncio.timeout(60),
    ):
        silent = [await clients.enter_async_context(port.open()) for _ in range(32)]
        async with port.open() as (reader, _):
            assert await reader.read() == b""
        port.gate.close()
        for reader, _ in silent:
            with pytest.raises((ConnectionError, asyncio.IncompleteReadError)):
                await reader.readexactly(1)


async def test_a_node_that_dials_checks_the_name(authority: Authority) -> None:
    async with listening(authority) as port, asyncio.timeout(60):
        context = trusting(authority)
        for name in ("localhost", "localhost."):
            client = await dial(Client, "127.0.0.1", port.number, context=context, name=name)
            client.transport.write(b"hello")
            assert await client.answer == b"HELLO"
            client.transport.close()
        with pytest.raises(ssl.SSLCertVerificationError, match="not valid for 'other'"):
            await dial(Client, "127.0.0.1", port.number, context=context, name="other")


async def test_dialling_a_plain_text_server_raises_an_ssl_error(authority: Authority) -> None:
    def respond(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
        writer.close()

    server = await asyncio.start_server(respond, "127.0.0.1", 0)
    number = server.sockets[0].getsockname()[1]
    context = trusting(authority)
    with pytest.raises(ssl.SSLError, match="WRONG_VERSION_NUMBER"):
        await dial(Client, "127.0.0.1", number, context=context, name="localhost")
    server.close()
    await server.wait_closed()


# --- Handshake scheduling ---------------------------------------------------------------
# How handshakes share the event loop.

STEP_S = 0.01


class Loop:
    """A fake event loop whose time advances by the cost of each step."""

    def __init__(self) -> None:
        self.now_s = 0.0
        self.later: list[tuple[float, Callable[[], None]]] = []
        self.done: list[int] = []
        self.handshakes = Handshakes(self._call_later, lambda: self.now_s)

    def _call_later(self, delay: float, callback: Callable[[], None], /) -> None:
        self.later.append((self.now_s + delay, callback))

    def step(self, number: int) -> Callable[[], None]:
        def work() -> None:
            self.now_s += STEP_S
            self.done.append(number)

        return work

    def go_on(self) -> None:
        """Advance to the next scheduled callback and run it."""
        at_s, callback = self.later.pop(0)
        self.now_s = max(self.now_s, at_s)
        callback()


def test_handshakes_are_time_sliced_and_the_newest_runs_first() -> None:
    loop = Loop()
    taken = [loop.handshakes.take(loop.step(number)) for number in range(8)]
    assert taken == [True] * 3 + [False] * 5
    loop.go_on()
    assert loop.done == [0, 1, 2, 7, 6, 5]
    loop.go_on()
    assert loop.done == [0, 1, 2, 7, 6, 5, 4, 3]
    assert loop.now_s <= 2 * EVERY_S + SHARE_S


def test_a_client_that_left_costs_nothing() -> None:
    loop = Loop()
    steps = [loop.step(number) for number in range(5)]
    for step in steps:
        loop.handshakes.take(step)
    loop.handshakes.forget(steps[4])
    loop.handshakes.forget(steps[0])
    loop.go_on()
    assert loop.done == [0, 1, 2, 3]


def test_no_timer_remains_when_no_handshake_waits() -> None:
    loop = Loop()
    loop.handshakes.take(loop.step(0))
    loop.go_on()
    assert not loop.later
    assert loop.handshakes.take(loop.step(1))
