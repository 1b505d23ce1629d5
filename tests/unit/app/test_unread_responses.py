"""Responses that slow clients have not read are bounded across all connections of a port."""

import asyncio
from typing import Any

import pytest

from kvorum.app.http_limits import ConnectionLimiter
from kvorum.app.http_protocol import HttpProtocol
from kvorum.errors import Overloaded
from kvorum.mvcc.commands import Put
from kvorum.net.asgi import LARGE_BYTES, STALLED_S, UnreadResponses
from kvorum.rest.fastpath import FastPath
from tests.support.net.http1_wire import MemoryTransport, connected
from tests.support.rest.connections import GET, Requests, framework_app
from tests.support.rest.fake_auth import auth_disabled
from tests.support.rest.fake_service import OPTIONS, FakeService
from tests.support.virtual_time import in_virtual_time
from tests.support.wait import soon


class Unread:
    """A fake connection with ``size`` unread bytes."""

    def __init__(self, size: int) -> None:
        self.size = size
        self.is_aborted = False

    def get_write_buffer_size(self) -> int:
        return self.size

    def abort(self) -> None:
        self.is_aborted = True


def test_above_the_limit_the_latest_slow_client_is_disconnected(
    caplog: pytest.LogCaptureFixture,
) -> None:
    unread = UnreadResponses(100)
    connections = [Unread(40) for _ in range(4)]
    for each in connections:
        unread.track_slow_client(each)
    assert [each.is_aborted for each in connections] == [False, False, True, True]
    assert (unread.bytes, len(caplog.messages)) == (80, 1)
    for each in connections:
        unread.caught_up(each)
    assert unread.bytes == 0
    alone = Unread(200)
    unread.track_slow_client(alone)
    assert not alone.is_aborted


def test_a_read_disconnects_only_stalled_clients() -> None:
    now_s = 0.0
    unread = UnreadResponses(100, lambda: now_s)
    idle, reading, other = Unread(30), Unread(30), Unread(15)
    unread.track_slow_client(idle)
    unread.track_slow_client(reading)
    now_s = STALLED_S - 1
    unread.track_slow_client(other)
    reading.size -= 1
    with pytest.raises(Overloaded):
        unread.ensure_capacity(10)
    now_s = STALLED_S
    unread.ensure_capacity(30)
    assert (idle.is_aborted, reading.is_aborted, other.is_aborted) == (True, False, False)
    with pytest.raises(Overloaded):
        unread.ensure_capacity(32)
    now_s = 2 * STALLED_S
    unread.ensure_capacity(60)
    assert (reading.is_aborted, other.is_aborted) == (True, True)


@in_virtual_time
async def test_a_stream_waits_until_stalled_clients_are_disconnected() -> None:
    unread = UnreadResponses(100, asyncio.get_running_loop().time)
    idle = Unread(60)
    unread.track_slow_client(idle)
    was_cut_off = [idle.is_aborted async for _ in unread.wait_for_capacity(0.4 * STALLED_S)]
    assert was_cut_off == [False, False]
    assert idle.is_aborted


class Behind(MemoryTransport):
    """The transport of a client that never reads."""

    protocol: HttpProtocol

    def write(self, data: Any) -> None:
        super().write(data)
        if len(self.written) > LARGE_BYTES:
            self.protocol.pause_writing()

    def get_write_buffer_size(self) -> int:
        return len(self.written)

    def read(self) -> bytes:
        """Return and clear the buffered bytes, as if the client had read them."""
        read = bytes(self.written)
        self.written.clear()
        self.protocol.resume_writing()
        return read


@pytest.mark.parametrize("is_direct", [True, False])
@in_virtual_time
async def test_a_large_response_is_rejected_while_unread_responses_fill_the_limit(
    *, is_direct: bool
) -> None:
    service, limiter = FakeService(), ConnectionLimiter(100)
    unread = limiter.unread = UnreadResponses(3 * LARGE_BYTES)
    service.append(Put("p", b"colour", b'"%b"' % bytes(2 * LARGE_BYTES).replace(b"\0", b"x")))
    call_soon = asyncio.get_running_loop().call_soon
    direct = FastPath(auth_disabled(service), OPTIONS, Requests(), call_soon) if is_direct else None

    async def respond(request: bytes) -> tuple[bytes, HttpProtocol]:
        transport = Behind()
        protocol, _ = connected(
            framework_app(service), direct, limiter=limiter, transport=transport
        )
        transport.protocol = protocol
        protocol.data_received(request)
        await soon(lambda: b"\r\n\r\n" in transport.written)
        return bytes(transport.written[:12]), protocol

    status, first = await respond(GET)
    assert status == b"HTTP/1.1 200"
    refused, _ = await respond(GET)
    assert refused == b"HTTP/1.1 429"
    short, _ = await respond(GET.replace(b"colour", b"none"))
    assert short == b"HTTP/1.1 404"
    first.connection_lost(None)
    assert unread.bytes == 0
    again, _ = await respond(GET)
    assert again == b"HTTP/1.1 200"


@in_virtual_time
async def test_a_watch_waiting_for_memory_gets_heartbeats() -> None:
    service, limiter, transport = FakeService(), ConnectionLimiter(100), Behind()
    unread = limiter.unread = UnreadResponses(100, lambda: 0.0)
    protocol, _ = connected(framework_app(service), None, limiter=limiter, transport=transport)
    transport.protocol = protocol
    protocol.data_received(b"GET /watch?prefix=&heartbeatSeconds=1 HTTP/1.1\r\nhost: k\r\n\r\n")
    await soon(lambda: b"event: opened" in transport.written)
    reading = Unread(60)
    unread.track_slow_client(reading)
    service.append(Put("p", b"colour", b'"%b"' % (b"x" * 2 * LARGE_BYTES)))
    await asyncio.sleep(2.5)
    assert transport.read().endswith(b": heartbeat\n\n\r\n")
    unread.caught_up(reading)
    await soon(lambda: b"event: change" in transport.written)
    protocol.connection_lost(None)


@in_virtual_time
async def test_a_waiting_watch_keeps_its_position_across_heartbeats() -> None:
    service, limiter = FakeService(), ConnectionLimiter(100)
    unread = limiter.unread = UnreadResponses(100, lambda: 0.0)
    reading = Unread(60)
    unread.track_slow_client(reading)
    clients = [Behind() for _ in range(4)]
    for heartbeat_s, each in zip((300, 1, 1, 300), clients, strict=True):
        each.protocol, _ = connected(framework_app(service), None, limiter=limiter, transport=each)
        target = b"/watch?prefix=&heartbeatSeconds=%d" % heartbeat_s
        each.protocol.data_received(b"GET %b HTTP/1.1\r\nhost: k\r\n\r\n" % target)
    await soon(lambda: all(b"event: opened" in each.written for each in clients))
    service.append(Put("p", b"colour", b'"%b"' % (b"x" * 2 * LARGE_BYTES)))
    await asyncio.sleep(2.5)
    first, leaving, second, third = clients
    leaving.protocol.connection_lost(None)
    unread.caught_up(reading)
    for each in (first, second, third):
        await soon(lambda: any(b"event: change" in client.written for client in clients))
        assert [client for client in clients if b"event: change" in client.written] == [each]
        each.read()
        each.protocol.connection_lost(None)


@in_virtual_time
async def test_a_large_change_reaches_all_watchers_within_the_memory_limit() -> None:
    bytes_max = 8 * LARGE_BYTES
    service, limiter = FakeService(), ConnectionLimiter(100)
    unread = limiter.unread = UnreadResponses(bytes_max)
    clients = [Behind() for _ in range(20)]
    for each in clients:
        each.protocol, _ = connected(framework_app(service), None, limiter=limiter, transport=each)
        each.protocol.data_received(b"GET /watch?prefix= HTTP/1.1\r\nhost: k\r\n\r\n")
    await soon(lambda: all(b"event: opened" in each.written for each in clients))
    for each in clients:
        each.read()
    value = b'"%b"' % (b"x" * 2 * LARGE_BYTES)
    for number in range(2):
        service.append(Put(f"p{number}", b"colour", value))
    received = dict.fromkeys(clients, b"")
    while any(stream.count(value) < 2 for stream in received.values()):
        await soon(lambda: any(each.written for each in clients))
        assert sum(len(each.written) for each in clients) <= bytes_max
        for each in clients:
            received[each] += each.read()
    assert unread.bytes == 0
    for each in clients:
        each.protocol.connection_lost(None)
