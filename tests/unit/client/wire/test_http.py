"""Encoding of HTTP requests and parsing of responses."""

import pytest

from kvorum.client.errors import InvalidRequest
from kvorum.client.request import Call, Query, Response
from kvorum.client.wire.dialing import order_addresses
from kvorum.client.wire.http import ResponseReader, build_request, parse_origin
from kvorum.client.wire.retry import Send
from tests.unit.client.byte_node import WHOLE


def request_head(
    method: str = "GET",
    content: bytes | None = None,
    headers: Query = (),
    endpoint: str = "http://node:8081",
) -> str:
    call: Call[Response] = Call("test", method, "/key/a", lambda answer: answer, content=content)
    return build_request(Send(endpoint, call, 1.0, 1.0, 1.0), headers).decode()


def test_a_body_has_its_length() -> None:
    assert request_head() == "GET /key/a HTTP/1.1\r\nhost: node:8081\r\n\r\n"
    assert request_head("PUT", b"12").endswith(
        "\r\ncontent-type: application/json\r\ncontent-length: 2\r\n\r\n12"
    )
    assert request_head("POST").endswith("\r\ncontent-length: 0\r\n\r\n")


@pytest.mark.parametrize(
    ("endpoint", "place"),
    [
        ("http://node", ("node", 80, False, "node")),
        ("https://node:8443", ("node", 8443, True, "node:8443")),
        ("http://[::1]:8081", ("::1", 8081, False, "[::1]:8081")),
        ("https://käse.example", ("xn--kse-qla.example", 443, True, "xn--kse-qla.example")),
        ("http://straße.example", ("xn--strae-oqa.example", 80, False, "xn--strae-oqa.example")),
    ],
)
def test_an_endpoint_is_parsed_into_its_origin(endpoint: str, place: tuple[object, ...]) -> None:
    assert parse_origin(endpoint) == place


def test_address_families_alternate_and_each_is_shuffled() -> None:
    found = [(kind, 1, 6, "", number) for kind in (10, 2) for number in range(3)]
    orders = [order_addresses(found, None) for _ in range(200)]
    assert {order[0][4] for order in orders} == {0, 1, 2}
    assert {tuple(one[0] for one in order) for order in orders} == {(10, 2, 10, 2, 10, 2)}
    assert [one[0] for one in order_addresses(found[2:], 2)] == [2, 10, 2, 2]


@pytest.mark.parametrize("value", ["a\r\nb: c", "a\nb", "a\rb", "a\0b", "ä"])
def test_a_header_holds_one_line_of_ascii(value: str) -> None:
    with pytest.raises(InvalidRequest, match="header"):
        request_head(headers=(("x", value),))


@pytest.mark.parametrize(
    "part",
    ["message_begin", "headers_complete", "body", "message_complete"],
)
def test_keyboard_interrupt_passes_through_the_response_parser(
    part: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(ResponseReader, f"on_{part}", interrupted)
    reading = ResponseReader()
    with pytest.raises(KeyboardInterrupt):
        reading.take(WHOLE)
    assert not reading.is_reusable


def test_a_reader_keeps_no_body_for_the_garbage_collector() -> None:
    """Large pages allocate few objects, so a listing could hold all of them until its end."""
    reading = ResponseReader()
    reading.take(b"HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\npage")
    assert reading.response("http://a").body == b"page"
    assert not reading._body
