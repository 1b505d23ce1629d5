"""A fake node that reports a cluster tag, for tests of remembered addresses."""

import json
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.support.net.certificates import PairFiles


class TaggedNode(ThreadingHTTPServer):
    """A server that names its cluster, and closes each connection after one response."""

    daemon_threads = True

    def __init__(self, tag: str, pair: PairFiles | None) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        if pair is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*pair)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if pair else 'http'}://127.0.0.1:{self.server_port}"
        self.tag = tag
        self.delay_s = 0.0
        self.requests: list[tuple[str, bool]] = []
        """The path of each request, and whether it had credentials."""

    def stop(self) -> None:
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    server: TaggedNode

    def do_GET(self) -> None:
        self.server.requests.append((self.path.partition("?")[0], "authorization" in self.headers))
        self.rfile.read(int(self.headers.get("content-length", "0")))
        fields = {"key": "k", "value": self.server.server_port, "revision": 1, "version": 1}
        threading.Event().wait(self.server.delay_s)
        self.send_response(200)
        if self.server.tag:
            self.send_header("kvorum-cluster", self.server.tag)
        if self.path.startswith("/watch"):
            self.send_header("content-type", "text/event-stream")
            self.send_header("kvorum-revision", "4")
        self.end_headers()
        self.wfile.write(json.dumps(fields | {"requestId": "r"}).encode())

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *_: object) -> None:
        """Suppress the access log."""


@contextmanager
def tagged_node(tag: str = "id:uid", pair: PairFiles | None = None) -> Iterator[TaggedNode]:
    """Run the fake node in a thread. With ``pair``, it uses TLS."""
    node = TaggedNode(tag, pair)
    threading.Thread(target=node.serve_forever, daemon=True).start()
    try:
        yield node
    finally:
        node.stop()
