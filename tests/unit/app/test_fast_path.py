"""The fast path sends the same bytes in the same order as the regular path."""

import asyncio
import re
from asyncio import StreamReader, StreamWriter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from kvorum.app.http_protocol import HttpProtocol
from kvorum.app.web import WebServer
from kvorum.errors import Rejected
from kvorum.mvcc.commands import Compact, LeaseGrant, Put
from kvorum.mvcc.types import Exceeded
from kvorum.net.listen import bind
from tests.support.net.http1_wire import connected
from tests.support.net.memory_network import on_memory_network
from tests.support.rest.connections import GET, Counting, Requests, fast_path, framework_app, put
from tests.support.rest.fake_service import FakeService
from tests.support.virtual_time import in_virtual_time
from tests.support.wait import soon
from tests.unit.rest import coordination_requests
from tests.unit.rest.key_requests import CASES, Case
from tests.unit.rest.range_requests import COLUMNS, PLAIN, SPECIAL

_DATE = re.compile(rb"date: [^\r]*\r\n")
_LENGTH = re.compile(rb"content-length: (\d+)")


def posted(path: bytes, body: bytes) -> bytes:
    head = b"POST %s HTTP/1.1\r\nHost: k\r\nContent-Length: %d\r\n\r\n"
    return head % (path, len(body)) + body


PUT_LEASED = b'{"operations":[{"put":{"key":"a","value":1,"lease":"none"}}]}'


class Served:
    def __init__(
        self, service: FakeService, server: WebServer, direct: Counting, port: int
    ) -> None:
        self.service = service
        self.server = server
        self.direct = direct
        self.port = port

    async def connect(self) -> tuple[StreamReader, StreamWriter]:
        return await asyncio.open_connection("127.0.0.1", self.port)

    @asynccontextmanager
    async def client(self) -> AsyncIterator[tuple[StreamReader, StreamWriter]]:
        reader, writer = await self.connect()
        try:
            yield reader, writer
        finally:
            writer.close()


@asynccontextmanager
async def served(
    *,
    is_direct: bool = True,
    observer: Requests | None = None,
    protocol: type[HttpProtocol] = HttpProtocol,
) -> AsyncIterator[Served]:
    service, observer = FakeService(), observer or Requests()
    app = framework_app(service, observer)
    direct = fast_path(service, observer)
    server = WebServer(
        app, connections_max=100, fast_path=direct if is_direct else None, protocol=protocol
    )
    sockets = bind("127.0.0.1", 0)
    async with asyncio.timeout(20), asyncio.TaskGroup() as tasks:
        tasks.create_task(server.serve(sockets=sockets))
        await soon(lambda: server.started)
        yield Served(service, server, direct, sockets[0].getsockname()[1])
        server.should_exit = True


async def read_response(reader: StreamReader) -> bytes:
    """Read one complete response and return it without its Date header."""
    head = await reader.readuntil(b"\r\n\r\n")
    length = _LENGTH.search(head)
    body = await reader.readexactly(int(length[1])) if length else b""
    return _DATE.sub(b"", head) + body


def request_of(case: Case) -> bytes:
    assert isinstance(case.body, bytes)
    headers = [(b"host", b"k"), *case.headers]
    if case.body:
        headers.append((b"content-length", b"%d" % len(case.body)))
    lines = b"".join(b"%s: %s\r\n" % header for header in headers)
    return b"%s %s HTTP/1.1\r\n%s\r\n%s" % (case.method.encode(), case.target, lines, case.body)


async def response_to(case: Case, *, is_direct: bool, taken: int | None = None) -> bytes:
    """Write a value, send the case's request, and return the bytes that the client gets.

    ``taken`` is the expected number of requests on the fast path.
    """
    service = FakeService()
    direct = fast_path(service)
    protocol, transport = connected(framework_app(service), direct if is_direct else None)
    protocol.data_received(put(b'"green"'))
    await soon(lambda: protocol.cycle.response_complete)
    case.prepare(service)
    protocol.data_received(request_of(case))
    await soon(lambda: protocol.cycle.response_complete)
    protocol.connection_lost(None)
    assert direct.taken >= is_direct
    assert taken in (None, direct.taken)
    return bytes(transport.written)


@pytest.mark.parametrize(
    ("case", "taken"),
    [
        *((case, None) for case in CASES if isinstance(case.body, bytes)),
        *((case, 2) for case in (*PLAIN, *COLUMNS)),
        *((case, 1) for case in SPECIAL),
        *((case, 2) for case in coordination_requests.PLAIN),
        *((case, 1) for case in coordination_requests.SPECIAL),
    ],
    ids=lambda value: getattr(value, "name", ""),
)
@in_virtual_time
async def test_fast_path_responses_match_the_framework(case: Case, taken: int | None) -> None:
    regular = await response_to(case, is_direct=False)
    assert await response_to(case, is_direct=True, taken=taken) == regular
    if case.target.startswith((b"/leases", b"/locks", b"/elections")):
        assert regular.split(b"HTTP/1.1 ")[2].startswith(b"%d " % case.status)


@in_virtual_time
async def test_a_transaction_whose_reads_were_compacted_responds_without_results() -> None:
    service = FakeService()
    direct = fast_path(service)
    protocol, transport = connected(framework_app(service), direct)
    body = b'{"then":[{"put":{"key":"a","value":1}},{"get":{"key":"a"}}]}'
    service.append(Put("before", b"a", b"0"))
    protocol.data_received(posted(b"/txn", body))
    service.append(Put("after", b"a", b"2"))
    service.append(Compact("compact", 3))
    await soon(lambda: protocol.cycle.response_complete)
    assert direct.taken == 1
    assert transport.written.endswith(b'"succeeded":true,"revision":2}')
    protocol.connection_lost(None)


@on_memory_network
async def test_fast_path_requests_are_recorded_in_metrics() -> None:
    observer, key = Requests(), "/key/{key}"
    async with served(observer=observer) as node, node.client() as (reader, writer):
        for request, route, method, status in (
            (put(b"1"), key, "PUT", 200),
            (GET, key, "GET", 200),
            (GET.replace(b"col", b"no"), key, "GET", 404),
            (GET.replace(b"/key/colour", b"/keys"), "/keys", "GET", 200),
            (posted(b"/txn", b'{"then":[{"delete":{"key":"a"}}]}'), "/txn", "POST", 200),
            (posted(b"/batch", PUT_LEASED), "/batch", "POST", 404),
            (posted(b"/locks/a", b'{"ttlSeconds":9}'), "/locks/{name}", "POST", 200),
            (posted(b"/leases/a/keepalive", b""), "/leases/{id}/keepalive", "POST", 404),
        ):
            writer.write(request)
            assert (await read_response(reader)).startswith(b"HTTP/1.1 %d " % status)
            assert observer.seen[-1] == (route, method, status)
        assert node.direct.taken == len(observer.seen)


SWAP = b'{"oldValue":1,"newValue":2}'


@pytest.mark.parametrize(
    ("request_line", "body", "status"),
    [
        (b"PUT /key/colour", b'{"value":2}', 200),
        (b"POST /key/colour", b'{"value":2}', 200),
        (b"PATCH /key/colour", SWAP, 200),
        (b"PATCH /key/colour", SWAP.replace(b"1", b"7"), 409),
        (b"PATCH /key/no", SWAP, 404),
        (b"DELETE /key/colour", b"", 200),
        (b"DELETE /key/no", b"", 404),
        (b"GET /key/colour", b"", 200),
        (b"GET /key/colour?consistency=stale", b"", 200),
        (b"GET /key/no?consistency=stale", b"", 404),
        (b"GET /keys?prefix=c", b"", 200),
        (b"POST /txn", b'{"then":[{"get":{"key":"colour"}}]}', 200),
        (b"POST /batch", b'{"operations":[{"delete":{"prefix":"c"}}]}', 200),
    ],
)
@on_memory_network
async def test_each_kind_of_simple_request_uses_the_fast_path(
    request_line: bytes, body: bytes, status: int
) -> None:
    length = b"Content-Length: %d\r\n" % len(body) if body else b""
    async with served() as node, node.client() as (reader, writer):
        writer.write(put(b"1"))
        await read_response(reader)
        writer.write(b"%s HTTP/1.1\r\nHost: k\r\n%s\r\n%s" % (request_line, length, body))
        assert (await read_response(reader)).startswith(b"HTTP/1.1 %d " % status)
        assert node.direct.taken == 2


@pytest.mark.parametrize(
    ("line", "header", "body"),
    [
        (b"PUT /key/colour", b"", b'{"value":2}'),
        (b"PUT /key/a%2Fb?previous=true", b"", b'{"value":2,"ttlSeconds":5}'),
        (b"PUT /key/colour?ttlSeconds=5", b'If-Match: "1"\r\n', b'{"valueBase64":"AA=="}'),
        (b"PUT /key/colour", b"If-None-Match: *\r\n", b'{"value":2}'),
        (b"PUT /key/colour", b"", b'{"value":2,"lease":"none"}'),
        (b"PATCH /key/colour?previous", b"", SWAP),
        (b"DELETE /key/colour", b'If-Match: "1"\r\n', b""),
        (b"DELETE /key/no", b"", b""),
        (b"PUT /key/logo", b"Content-Type: image/png\r\nX-Request-Id: 7\r\n", b"\x89PNG"),
        (b"POST /key/a", b"Content-Type: application/json; charset=utf-8\r\n", b'{"value":2}'),
        (b"GET /key/colour", b"Accept: application/octet-stream\r\n", b""),
        (b"GET /key/colour", b'If-None-Match: "1"\r\n', b""),
        (b"POST /txn", b"", b'{"then":[{"put":{"key":"a","value":1}},{"get":{"key":"colour"}}]}'),
        (b"POST /batch", b"", PUT_LEASED),
    ],
)
@in_virtual_time
async def test_retries_with_a_separate_body_are_served_as_litestar_would(
    line: bytes, header: bytes, body: bytes
) -> None:
    head = b'%s HTTP/1.1\r\nHost: k\r\nIdempotency-Key: a"b\r\n%sContent-Length: %d\r\n\r\n'
    pieces = [head % (line, header, len(body)), body]
    written = []
    for is_fast in (True, False):
        service = FakeService()
        service.append(Put("before", b"colour", b"1"))
        fast = fast_path(service)
        protocol, transport = connected(framework_app(service), fast if is_fast else None)
        for _ in range(2):
            for piece in filter(None, pieces):
                protocol.data_received(piece)
            await soon(lambda: protocol.cycle.response_complete)  # noqa: B023
        assert (fast.taken, protocol._deadline) == (2 * is_fast, None)
        protocol.connection_lost(None)
        written.append(transport.written)
    assert written[0] == written[1]


@in_virtual_time
async def test_a_body_that_never_arrives_gets_408() -> None:
    service = FakeService()
    fast = fast_path(service)
    protocol, transport = connected(framework_app(service), fast)
    protocol.REQUEST_TIMEOUT_S = 0.001
    protocol.data_received(put(b"1")[:-3])
    await soon(transport.is_closing)
    assert transport.written.startswith(b"HTTP/1.1 408 ")
    protocol.connection_lost(None)


@in_virtual_time
async def test_a_stopping_server_serves_a_request_whose_head_has_arrived() -> None:
    service = FakeService()
    fast = fast_path(service)
    protocol, transport = connected(framework_app(service), fast)
    protocol.data_received(put(b"1")[:-3])
    protocol.shutdown()
    protocol.data_received(put(b"1")[-3:])
    await soon(transport.is_closing)
    assert transport.written.startswith(b"HTTP/1.1 200 ")
    protocol.connection_lost(None)


@on_memory_network
async def test_a_request_in_several_reads_is_reassembled() -> None:
    async with served() as node, node.client() as (reader, writer):
        for piece in (put(b"12")[:9], put(b"12")[9:-3], put(b"12")[-3:]):
            writer.write(piece)
            await writer.drain()
            await asyncio.sleep(0)
        assert (await read_response(reader)).startswith(b"HTTP/1.1 200 ")
        assert node.service.value(b"colour") == b"12"
        writer.write(put(b"3"))
        assert (await read_response(reader)).startswith(b"HTTP/1.1 200 ")
        assert node.direct.taken >= 1


@on_memory_network
async def test_pipelined_requests_get_responses_in_order() -> None:
    async with served() as node, node.client() as (reader, writer):
        writer.write(put(b"1") + GET + put(b"2") + GET)
        responses = [await read_response(reader) for _ in range(4)]
        assert b'"value":1,' in responses[1]
        assert b'"value":2,' in responses[3]


@on_memory_network
async def test_a_pipelined_request_waits_for_the_previous_one() -> None:
    async with served() as node, node.client() as (reader, writer):
        node.service.held = []
        writer.write(put(b"1"))
        await soon(lambda: node.direct.taken == 1)
        writer.write(b"GET /livez HTTP/1.1\r\nHost: k\r\n\r\n" + GET)
        await soon(lambda: bool(node.service.held))
        node.service.release()
        assert b'"revision":1' in await read_response(reader)
        assert (await read_response(reader)).startswith(b"HTTP/1.1 200 ")
        assert b'"value":1' in await read_response(reader)


@on_memory_network
async def test_a_stopping_server_responds_with_connection_close() -> None:
    async with served() as node, node.client() as (reader, writer):
        node.service.held = []
        writer.write(put(b"1"))
        await soon(lambda: node.direct.taken == 1)
        node.server.should_exit = True
        await soon(lambda: not any(map(_keeps_alive, node.server.server_state.connections)))
        node.service.release()
        assert b"connection: close\r\n" in await read_response(reader)
        assert await reader.read() == b""


def _keeps_alive(connection: object) -> bool:
    assert isinstance(connection, HttpProtocol)
    return connection.keep_alive


@on_memory_network
async def test_a_503_rejection_closes_the_connection() -> None:
    async with served() as node, node.client() as (reader, writer):
        node.service.failure = Rejected("ask another one")
        writer.write(put(b"1"))
        refused = await read_response(reader)
        assert refused.startswith(b"HTTP/1.1 503 ")
        assert b"connection: close\r\n" in refused
        assert await reader.read() == b""


@pytest.mark.parametrize("path", [b"/watch?key=k", b"/elections/e/observe"])
@on_memory_network
async def test_a_watch_that_ends_sends_its_client_elsewhere(path: bytes) -> None:
    async with served() as node, node.client() as (reader, writer):
        writer.write(b"GET %b HTTP/1.1\r\nhost: k\r\n\r\n" % path)
        assert b"connection: close\r\n" in await reader.readuntil(b"\r\n\r\n")
        node.service.hub.end_all()
        assert b'"reason":"stopping"' in await reader.read()


@on_memory_network
async def test_a_disconnect_during_a_write_does_not_affect_other_clients() -> None:
    async with served() as node:
        node.service.held = []
        _, gone = await node.connect()
        gone.write(put(b"1"))
        await soon(lambda: node.direct.taken == 1)
        gone.close()
        await soon(lambda: not node.server.server_state.connections)
        node.service.release()
        async with node.client() as (reader, writer):
            writer.write(GET)
            assert b'"value":1' in await read_response(reader)


@pytest.mark.parametrize("is_direct", [False, True])
@on_memory_network
async def test_a_lock_waiter_that_disconnects_loses_its_new_lease(is_direct: bool) -> None:
    async with served(is_direct=is_direct) as node:
        node.service.append(LeaseGrant("grant", "holder", 60_000))
        await node.service.locks.acquire("n", "holder", wait_s=0)
        async with node.client() as (_, writer):
            writer.write(posted(b"/locks/n", b'{"ttlSeconds":60,"waitSeconds":60}'))
            await soon(lambda: node.service.machine.lease_count == 2)
        await soon(lambda: node.service.machine.lease_count == 1)
        assert node.direct.taken == is_direct


class ShortKeepAlive(HttpProtocol):
    """A protocol with a short keep-alive timeout."""

    def __init__(self, *arguments: object, **options: object) -> None:
        super().__init__(*arguments, **options)  # type: ignore[arg-type]  # uvicorn's own
        self.timeout_keep_alive = 0.5  # type: ignore[assignment]


@on_memory_network
async def test_an_idle_connection_is_closed_after_fast_path_responses() -> None:
    async with served(protocol=ShortKeepAlive) as node, node.client() as (reader, writer):
        writer.write(GET)
        assert (await read_response(reader)).startswith(b"HTTP/1.1 404 ")
        assert await reader.read() == b""


@on_memory_network
async def test_an_unexpected_error_is_a_500_and_the_connection_stays_usable(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with served() as node, node.client() as (reader, writer):
        node.service.raised = ZeroDivisionError("a bug")
        writer.write(GET)
        assert (await read_response(reader)).startswith(b"HTTP/1.1 500 ")
        node.service.raised = None
        writer.write(put(b"1"))
        assert (await read_response(reader)).startswith(b"HTTP/1.1 200 ")
    assert "unexpected error in GET /key/{key}" in caplog.text


@in_virtual_time
async def test_an_error_in_one_response_does_not_affect_others_in_the_batch(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    service = FakeService()
    service.quota_bytes, service.held = 1, []
    monkeypatch.setattr(Exceeded, "describe", lambda _: 1 / 0)
    direct = fast_path(service)
    clients = [connected(framework_app(service), direct) for _ in range(2)]
    for (protocol, _), request in zip(clients, (put(b"1"), GET), strict=True):
        protocol.data_received(request)
    service.release()
    await soon(lambda: all(protocol.cycle.response_complete for protocol, _ in clients))
    statuses = [bytes(transport.written[:13]) for _, transport in clients]
    assert statuses == [b"HTTP/1.1 500 ", b"HTTP/1.1 404 "]
    for protocol, _ in clients:
        protocol.connection_lost(None)


@on_memory_network
async def test_a_fast_path_parser_error_falls_back_to_the_framework(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("kvorum.rest.fastpath.parse_put", lambda *_: 1 / 0)
    async with served() as node, node.client() as (reader, writer):
        writer.write(put(b"1"))
        assert (await read_response(reader)).startswith(b"HTTP/1.1 200 ")
        assert node.direct.taken == 0
