"""A fake HTTP node for clients in several processes or threads."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx

from tests.support.client.fake_cluster import FakeCluster
from tests.support.client.scripted import ok


class EchoServer(ThreadingHTTPServer):
    """A server that returns each key's name as its value, and records the connection used."""

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("localhost", 0), _Handler)
        self.cluster = FakeCluster()
        self.asked: list[tuple[int, str]] = []
        """The client port and the request line of each request."""
        self.dropped_ports: set[int] = set()
        """The client ports whose requests get no response, as if a NAT had forgotten them."""

    @property
    def url(self) -> str:
        return f"http://localhost:{self.server_port}"


@contextmanager
def running_node() -> Iterator[EchoServer]:
    """Run the fake node in a thread."""
    with EchoServer() as server:
        thread = threading.Thread(target=server.serve_forever, daemon=True)
        thread.start()
        yield server
        server.shutdown()
        thread.join()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # Nagle's algorithm delays each response body by 40 ms.
    server: EchoServer

    def handle_one_request(self) -> None:
        self.raw_requestline = self.rfile.readline()
        if not self.raw_requestline or not self.parse_request():
            self.close_connection = True
            return
        self.server.asked.append((self.client_address[1], f"{self.command} {self.path}"))
        if self.client_address[1] in self.server.dropped_ports:
            with suppress(ConnectionResetError):
                self.rfile.read()
            self.close_connection = True
            return
        if self.path.startswith("/watch"):
            self._watch(int(self.headers.get("last-event-id", "0")))
            return
        body = self.rfile.read(int(self.headers.get("content-length", "0")))
        if self.path.startswith("/key/"):
            response = ok(key=self.path[5:], value=self.path[5:], revision=1, version=1)
        elif self.path == "/joined":
            response = httpx.Response(404)  # As the last release does.
        else:
            asked = {"idempotency-key": self.headers.get("idempotency-key", "")}
            response = self.server.cluster(
                httpx.Request(self.command, self.path, headers=asked, content=body)
            )
        self.send_response(response.status_code)
        for name in {"content-type", "retry-after"} & response.headers.keys():
            self.send_header(name, response.headers[name])
        self.send_header("content-length", str(len(response.content)))
        self.end_headers()
        self.wfile.write(response.content)

    def _watch(self, after: int) -> None:
        """Send two changes, and then wait until the client disconnects."""
        self.send_response(200)
        self.send_header("content-type", "text/event-stream")
        self.end_headers()
        for revision in (after + 1, after + 2):
            change = {"revision": revision, "events": [{"type": "delete", "key": "k"}]}
            self.wfile.write(f"event: change\ndata: {json.dumps(change)}\n\n".encode())
        self.rfile.read()
        self.close_connection = True

    def log_message(self, *_: object) -> None:
        """Suppress the access log."""
