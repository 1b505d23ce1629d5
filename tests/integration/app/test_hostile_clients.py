"""A node withstands misbehaving clients on real connections."""

import socket

import pytest

from kvorum.app.http_protocol import HEAD_BYTES_MAX
from tests.support.processes.nodes import SLOW, NodeProcess
from tests.support.wait import eventually


def _connected(node: NodeProcess) -> socket.socket:
    host, port = node.environ["REST_ADDRESS"].split(":")
    return socket.create_connection((host, int(port)), timeout=10)


def _try_to_connect(node: NodeProcess) -> socket.socket | None:
    try:
        return _connected(node)
    except ConnectionError:
        return None


def _pending_writes(node: NodeProcess) -> float:
    lines = node.request("GET", "/metrics").text.splitlines()
    return float(next(x for x in lines if x.startswith("kvorum_proposals_pending ")).split()[1])


@pytest.mark.parametrize("beginning", [b"GET /key/", b"GET /livez HTTP/1.1\r\nx: "])
def test_an_endless_request_head_is_cut_off(node: NodeProcess, beginning: bytes) -> None:
    node.start()
    with _connected(node) as client:
        client.sendall(beginning)
        sent = 0
        try:
            while sent < 64 * HEAD_BYTES_MAX:
                sent += client.send(b"a" * 65536)
            response = client.recv(1000)
        except ConnectionError:
            response = b""
    assert sent < 64 * HEAD_BYTES_MAX or response.startswith(b"HTTP/1.1 431")
    assert node.request("GET", "/livez").status_code == 200


def test_a_large_body_is_no_large_head(node: NodeProcess) -> None:
    node.start()
    assert node.put("large", "x" * 1_000_000).status_code == 200
    for _ in range(3):  # Several on one connection work too.
        assert node.put("large", "x" * 300_000).status_code == 200


@pytest.mark.parametrize(
    "offer",
    [
        b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n",
        b"connection: upgrade,http2-settings\r\nupgrade:h2c\r\n",
        b"Upgrade: TLS/1.2\r\nConnection: Upgrade\r\n",
    ],
)
def test_an_offer_of_another_protocol_is_ignored(node: NodeProcess, offer: bytes) -> None:
    """Some clients offer an upgrade with every plain HTTP request."""
    node.start()
    body = b'{"value":"Upgrade: h2c"}'
    head = (
        b"PUT /key/k HTTP/1.1\r\nhost: localhost\r\n%b"
        b"content-type: application/json\r\ncontent-length: %d\r\n\r\n" % (offer, len(body))
    )
    for parts in ([head + body], [head, body]):
        with _connected(node) as client:
            for part in parts:
                client.sendall(part)
            assert client.recv(1000).startswith(b"HTTP/1.1 200")
    assert node.request("GET", "/key/k").json()["value"] == "Upgrade: h2c"


def test_a_write_pending_at_shutdown_gets_503_or_504(node: NodeProcess) -> None:
    """The response is "unknown" or "not applied", and never a 500."""
    silent = socket.create_server(("localhost", 0))  # A member that accepts and never responds.
    node.launch(OTHER_NODES=f"localhost:{silent.getsockname()[1]}", **SLOW)
    with silent, eventually("it listens", lambda: _try_to_connect(node)) as client:
        body = b'{"value":1}'
        client.sendall(
            b"PUT /key/k HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n"
            b"content-length: %d\r\n\r\n%s" % (len(body), body)
        )
        eventually("the write waits", lambda: _pending_writes(node) == 1)
        assert node.stop() == 0
        response = client.recv(4000)
    assert response.startswith((b"HTTP/1.1 503", b"HTTP/1.1 504")), response
    assert b"urn:kvorum:problem:" in response
    assert "Traceback" not in node.log
