"""Malformed HTTP is rejected with an error that names the problem."""

from typing import Any

import pytest

from tests.support.net.http1_wire import connected


async def unreachable_app(_scope: Any, _receive: Any, _send: Any) -> None:
    raise AssertionError("no request comes through")


@pytest.mark.parametrize(
    ("sent", "status", "words"),
    [
        (b"get /key/a HTTP/1.1\r\nHost: k\r\n\r\n", b"501 Not Implemented", b"upper case"),
        (b"BREW /key/a HTTP/1.1\r\nHost: k\r\n\r\n", b"501 Not Implemented", b"Unknown"),
        (b"GET /%b HTTP/1.1\r\nHost: k\r\n\r\n" % (b"a" * 70_000), b"414 ", b"70001 bytes"),
        (b"GET /key/a HTTP/1.1\r\nHost k\r\n\r\n", b"400 Bad Request", b"Invalid HTTP/1.1"),
        (b"GET /keys?prefix=f\xc3\xbcr HTTP/1.1\r\nHost: k\r\n\r\n", b"400 ", b"percent-encoded"),
        (b"GET /key/a HTTP/1.1\r\n\r\n", b"400 ", b"Host header"),
        (b"GET /key/a b HTTP/1.1\r\nHost: k\r\n\r\n", b"400 ", b"%20"),
        (b"GET / HTTP/1.1\r\nA: " + b"a" * 200_000, b"431 ", b"more than 131072 bytes"),
    ],
)
async def test_an_invalid_request_gets_its_status_and_a_reason(
    sent: bytes, status: bytes, words: bytes
) -> None:
    protocol, transport = connected(unreachable_app, None)
    protocol.data_received(sent)
    head, _, body = bytes(transport.written).partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 " + status)
    assert b"content-length: %d\r\n" % len(body) in head
    assert words in body
    assert transport.is_closing()
