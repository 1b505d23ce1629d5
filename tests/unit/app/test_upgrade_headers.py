"""Protocol upgrade offers are ignored, however the request is split."""

import pytest

from kvorum.app.http_protocol import HttpProtocol
from kvorum.mvcc.commands import Delete
from tests.support.net.http1_wire import MemoryTransport, connected
from tests.support.rest.connections import GET, fast_path, framework_app
from tests.support.rest.fake_service import FakeService
from tests.support.virtual_time import in_virtual_time
from tests.support.wait import soon

BODY = b"DELETE /key/other HTTP/1.1\r\nUpgrade: h2c\r\n\r\n"
OFFERS = (b"Upgrade: h2c\r\n", b"upgrade:TLS/1.2\r\n")


LONG = b"authorization: Bearer %b\r\n" % (b"k" * 100)


def write(offer: bytes, more: bytes = b"") -> bytes:
    return (
        b"PUT /key/colour HTTP/1.1\r\nhost: localhost\r\n%bconnection: keep-alive, Upgrade\r\n"
        b"content-type: text/plain\r\ncontent-length: %d\r\n%b\r\n%b"
        % (offer, len(BODY), more, BODY)
    )


def client_of(service: FakeService) -> tuple[HttpProtocol, MemoryTransport]:
    direct = fast_path(service)
    return connected(framework_app(service), direct)


async def stored(service: FakeService, *parts: bytes) -> bytes:
    """Send a write in these parts, and return the value that it stored."""
    service.append(Delete(service.new_request_id(), b"colour"))
    protocol, transport = client_of(service)
    for part in parts:
        protocol.data_received(part)
    await soon(lambda: b"\r\n\r\n" in transport.written)
    assert transport.written.startswith(b"HTTP/1.1 200 ")
    protocol.connection_lost(None)
    record = service.machine.get(b"colour")
    assert record is not None
    return record.value


@pytest.mark.system
@pytest.mark.parametrize("offer", [*OFFERS, b"", b"X-Asked: \r\n"])
@pytest.mark.parametrize("more", [b"", pytest.param(LONG, marks=pytest.mark.long), OFFERS[0]])
@in_virtual_time
async def test_the_body_is_stored_wherever_the_request_is_cut(offer: bytes, more: bytes) -> None:
    service, sent = FakeService(), write(offer, more)
    for cut in range(1, len(sent)):
        assert await stored(service, sent[:cut], sent[cut:]) == BODY, cut
    assert await stored(service, *(sent[at : at + 1] for at in range(len(sent)))) == BODY


@in_virtual_time
async def test_two_pipelined_requests_work_wherever_the_data_is_split() -> None:
    service, sent = FakeService(), GET + write(b"", LONG)
    for cut in range(1, len(sent)):
        protocol, transport = client_of(service)
        protocol.data_received(sent[:cut])
        protocol.data_received(sent[cut:])
        await wait_for_two_responses(transport)
        assert b"HTTP/1.1 200 " in transport.written, cut
        protocol.connection_lost(None)


@in_virtual_time
async def test_a_pipelined_upgrade_offer_with_a_body_closes_the_connection() -> None:
    service = FakeService()
    protocol, transport = client_of(service)
    protocol.data_received(GET + write(OFFERS[0]))
    await wait_for_two_responses(transport)
    assert transport.is_closing()
    assert service.machine.get(b"colour") is None


async def wait_for_two_responses(transport: MemoryTransport) -> None:
    await soon(lambda: transport.written.count(b"HTTP/1.1 ") == 2 or transport.is_closing())
