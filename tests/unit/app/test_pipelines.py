"""Pipelined requests all get responses, and use bounded memory."""

import asyncio
from typing import Any

import pytest

from kvorum.app.http_protocol import HEAD_BYTES_MAX, PIECE_BYTES, HttpProtocol
from kvorum.net.asgi import EncodedResponse
from tests.support.net.http1_wire import MemoryTransport, connected
from tests.support.rest.connections import GET, fast_path, framework_app, put
from tests.support.rest.fake_service import FakeService
from tests.support.virtual_time import in_virtual_time
from tests.support.wait import soon

WATCH = b"GET /watch?prefix=a HTTP/1.1\r\nHost: x\r\n\r\n"


def client_of(service: FakeService) -> tuple[HttpProtocol, MemoryTransport]:
    direct = fast_path(service)
    return connected(framework_app(service), direct)


@in_virtual_time
async def test_earlier_pipelined_requests_do_not_count_toward_the_head_limit() -> None:
    protocol, transport = client_of(FakeService())
    count = HEAD_BYTES_MAX // len(GET) + 2
    protocol.data_received(GET * count + GET[:20])
    protocol.data_received(GET[20:])
    await soon(lambda: transport.written.count(b"HTTP/1.1 404 ") == count + 1)
    assert b"HTTP/1.1 431 " not in transport.written
    protocol.connection_lost(None)


@in_virtual_time
async def test_many_requests_in_one_read_get_responses_in_order() -> None:
    protocol, transport = client_of(FakeService())
    value = b'"%s"' % (b"v" * 900)
    count = 3 * PIECE_BYTES // len(put(value))
    protocol.data_received(b"".join(put(value) + GET for _ in range(count)))
    await soon(lambda: transport.written.count(b"HTTP/1.1 200 ") == 2 * count)
    revisions = [b'"modRevision":%d,' % (number + 1) for number in range(count)]
    places = [transport.written.find(revision) for revision in revisions]
    assert -1 not in places
    assert places == sorted(places)
    protocol.connection_lost(None)


@pytest.mark.parametrize("request_sent", [GET, put(b"1")])
@in_virtual_time
async def test_few_requests_are_parsed_ahead_and_no_more_is_read(request_sent: bytes) -> None:
    """A client that sends many requests and reads no responses must not exhaust memory."""
    service = FakeService()
    protocol, transport = client_of(service)
    service.held = []
    ahead = PIECE_BYTES // len(request_sent) + 1
    count = 4 * ahead
    protocol.data_received(request_sent * count)
    for answered in range(3):
        await soon(lambda: bool(service.held))
        assert len(protocol.pipeline) <= ahead
        assert transport.is_paused
        held, service.held = service.held or [], []
        for gate in held:
            gate.set_result(None)
        await soon(lambda n=answered: transport.written.count(b"HTTP/1.1 ") > n)  # type: ignore[misc]
    service.release()
    await soon(lambda: transport.written.count(b"HTTP/1.1 ") == count)
    assert not transport.is_paused
    protocol.connection_lost(None)


@pytest.mark.parametrize("arrived", [11, -3], ids=["in its head", "in its body"])
@pytest.mark.parametrize("before", [1, 3])
@in_virtual_time
async def test_a_request_behind_others_is_not_blamed_for_being_late(
    before: int, arrived: int
) -> None:
    """The client would mistake the timeout error for the response to its first request."""
    service = FakeService()
    protocol, transport = client_of(service)
    protocol.REQUEST_TIMEOUT_S = 0.001
    service.held = []
    late = put(b"1")
    if before == 1:  # on the fast path
        protocol.data_received(put(b"2"))
        protocol.data_received(late[:arrived])
    else:
        protocol.data_received(put(b"2") * before + late[:arrived])
    first = protocol._deadline
    await soon(lambda: protocol._deadline is not first)
    protocol.REQUEST_TIMEOUT_S = 30  # Applies to the next deadline.
    second = protocol._deadline
    await soon(lambda: protocol._deadline is not second)
    assert not transport.written
    service.release()
    await soon(lambda: transport.written.count(b"HTTP/1.1 200 ") == before)
    protocol.data_received(late[arrived:])
    await soon(lambda: transport.written.count(b"HTTP/1.1 200 ") == before + 1)
    protocol.connection_lost(None)


@pytest.mark.parametrize(
    "invalid",
    [
        b"BREW / HTTP/1.1\r\n\r\n",
        b"GET / HTTP/1.1\r\n\r\n",
        b"GET / HTTP/1.1\r\nA: " + b"a" * 2 * HEAD_BYTES_MAX,
        b"PUT /key/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n",
    ],
    ids=["method", "no host", "large head", "chunk"],
)
@pytest.mark.parametrize("has_fast_path", [False, True])
@in_virtual_time
async def test_a_write_does_not_get_the_error_of_the_request_behind_it(
    invalid: bytes, has_fast_path: bool
) -> None:
    """The client would conclude that its write was not applied."""
    service = FakeService()
    direct = fast_path(service) if has_fast_path else None
    protocol, transport = connected(framework_app(service), direct)
    service.held = []
    protocol.data_received(put(b"1"))
    await soon(lambda: bool(service.held))
    protocol.data_received(invalid)
    await soon(transport.is_closing)
    assert not transport.written
    protocol.connection_lost(None)


@in_virtual_time
async def test_a_connection_that_was_refused_has_no_deadline_to_miss() -> None:
    failures: list[dict[str, Any]] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, failure: failures.append(failure))
    protocol, transport = client_of(FakeService())
    protocol.REQUEST_TIMEOUT_S = 0.001
    protocol.data_received(b"GET htt")
    protocol.data_received(b"p://a:b:c/ HTTP/1.1\r\n\r\n")
    refused = bytes(transport.written)
    assert refused.startswith(b"HTTP/1.1 400 ")
    await soon(lambda: protocol._deadline is None)
    assert transport.written == refused
    assert not failures
    protocol.connection_lost(None)


@pytest.mark.parametrize("is_late", [False, True], ids=["together", "later"])
@in_virtual_time
async def test_a_watch_ends_with_its_client_also_if_a_request_waits_behind(is_late: bool) -> None:
    service = FakeService()
    protocol, transport = connected(framework_app(service), None)
    protocol.data_received(WATCH if is_late else WATCH + GET)
    await soon(lambda: bool(service.hub.watchers))
    if is_late:
        protocol.data_received(GET)
    transport.close()
    protocol.connection_lost(ConnectionResetError())
    await soon(lambda: not service.hub.watchers)


@in_virtual_time
async def test_a_connection_that_was_reset_is_freed_at_once() -> None:
    protocol, transport = connected(EncodedResponse(200, b"ok"), None)
    protocol.data_received(b"GET / HTTP/1.1\r\nhost: k\r\n\r\n")
    await soon(lambda: transport.written.endswith(b"ok"))
    timer = protocol.timeout_keep_alive_task
    assert timer is not None
    protocol.connection_lost(ConnectionResetError())
    assert timer.cancelled()
