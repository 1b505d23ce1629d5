"""A fake node that serves stale or truncated backups, or omits their length."""

import json
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
from msgspec import Struct

from tests.support.client.scripted import key_page


class FakeNode(Struct):
    """A fake node. ``offered`` has the revision of each backup in turn, and the last repeats."""

    backup: bytes
    present: int = 5
    offered: tuple[int, ...] = (5,)
    sends: int = 1 << 40
    """The number of bytes after which the connection breaks."""
    tells_length: bool = True
    has_leader: bool = True
    downloads: int = 0
    records: list[dict[str, object]] = []
    url: str = ""

    def answer(self, request: BaseHTTPRequestHandler) -> None:
        path = request.path.partition("?")[0]
        if path == "/snapshot":
            self._send_backup(request)
        elif path == "/keys" and self.has_leader:
            _send(request, key_page([], revision=self.present))
        elif request.command == "POST":
            length = int(request.headers["content-length"])
            self.records.append(json.loads(request.rfile.read(length))["value"])
            output = {"requestId": "r", "revision": self.present + 1}
            _send_json(request, 200, {"isLeader": True, "leaderId": "n", **output})
        else:
            _send_json(request, 503, {"type": "urn:kvorum:no-leader", "detail": "no leader"})

    def _send_backup(self, request: BaseHTTPRequestHandler) -> None:
        revision = self.offered[min(self.downloads, len(self.offered) - 1)]
        self.downloads += 1
        request.send_response(200)
        request.send_header("kvorum-revision", str(revision))
        if self.tells_length:
            request.send_header("content-length", str(len(self.backup)))
        request.end_headers()
        request.wfile.write(self.backup[: self.sends])
        request.close_connection = True


def _send_json(request: BaseHTTPRequestHandler, status: int, body: object) -> None:
    _send(request, httpx.Response(status, json=body))


def _send(request: BaseHTTPRequestHandler, response: httpx.Response) -> None:
    request.send_response(response.status_code)
    for name, value in response.headers.items():
        request.send_header(name, value)
    request.end_headers()
    request.wfile.write(response.content)


@contextmanager
def serving(node: FakeNode) -> Iterator[FakeNode]:
    server = ThreadingHTTPServer(("127.0.0.1", 0), _handler(node.answer))
    thread = threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True)
    thread.start()
    node.url = f"http://127.0.0.1:{server.server_port}"
    try:
        yield node
    finally:
        server.shutdown()
        thread.join(10)
        server.server_close()


def _handler(
    answer: Callable[[BaseHTTPRequestHandler], None],
) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True  # Nagle's algorithm delays each response body by 40 ms.

        def handle_one_request(self) -> None:
            try:
                super().handle_one_request()
            except ConnectionError:
                self.close_connection = True  # the client went away, as it should

        def do_GET(self) -> None:
            answer(self)

        def do_POST(self) -> None:
            answer(self)

        def log_message(self, *_: object) -> None:
            """Suppress the server log, because tests check the command's output."""

    return Handler
