"""An HTTP proxy in front of a node, which lets a test act at a chosen request of a command."""

import json
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from threading import Event, Thread

_NO_LEADER = {"type": "urn:kvorum:problem:unavailable", "status": 503, "detail": "no leader"}


class Gate:
    """Forwards requests. ``is_down`` rejects them, as a node without a leader does.

    ``routes`` are the starts of the paths that it knows. Other paths get a proxy's 404.
    """

    def __init__(self, address: str) -> None:
        self.url = ""
        self.is_down = False
        self.routes: tuple[str, ...] = ("/",)
        self.was_reached = Event()
        self._address = address
        self._is_selected: Callable[[str, str], bool] = lambda _method, _path: False
        self._act: Callable[[], bool] = lambda: True
        self._is_forwarded_first = False

    def at(
        self,
        number: int,
        is_counted: Callable[[str, str], bool],
        act: Callable[[], bool],
        *,
        is_forwarded_first: bool,
    ) -> None:
        """Call ``act`` at a counted request, from 1. If it returns False, send no response."""
        numbers = count(1)
        self._is_selected = lambda *request: is_counted(*request) and next(numbers) == number
        self._act = act
        self._is_forwarded_first = is_forwarded_first

    def respond(
        self, method: str, path: str, headers: dict[str, str], body: bytes
    ) -> tuple[int, list[tuple[str, str]], bytes] | None:
        if not path.startswith(self.routes):
            return 404, [("content-type", "text/html")], b"<title>Not Found</title>"
        response = None
        if not self.is_down and self._is_selected(method, path):
            if self._is_forwarded_first:
                response = self._forward(method, path, headers, body)
            responds = self._act()
            self.was_reached.set()
            if not responds or (response and self.is_down):
                return None
        if self.is_down:
            problem = json.dumps(_NO_LEADER).encode()
            return 503, [("content-type", "application/problem+json")], problem
        return response or self._forward(method, path, headers, body)

    def _forward(
        self, method: str, path: str, headers: dict[str, str], body: bytes
    ) -> tuple[int, list[tuple[str, str]], bytes]:
        with closing(HTTPConnection(self._address, timeout=60)) as node:
            node.request(method, path, body or None, headers)
            response = node.getresponse()
            return response.status, response.getheaders(), response.read()


@contextmanager
def gate_to(address: str) -> Iterator[Gate]:
    gate = Gate(address)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            with suppress(ConnectionError):  # The test has stopped the command.
                size_bytes = int(self.headers.get("content-length", 0))
                body = self.rfile.read(size_bytes)
                if len(body) == size_bytes:
                    self._send(gate.respond(self.command, self.path, dict(self.headers), body))

        do_PUT = do_POST = do_DELETE = do_GET  # noqa: N815 - the base class dispatches by name

        def _send(self, response: tuple[int, list[tuple[str, str]], bytes] | None) -> None:
            if response is None:
                return
            status, headers, body = response
            self.send_response_only(status)
            for name, value in headers:
                if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                    self.send_header(name, value)
            self.send_header("content-length", str(len(body)))
            self.send_header("connection", "close")
            self.end_headers()
            self.wfile.write(body)

    class Server(ThreadingHTTPServer):
        daemon_threads = False

    with Server(("127.0.0.1", 0), Handler) as server:
        gate.url = f"http://127.0.0.1:{server.server_port}"
        thread = Thread(target=server.serve_forever, args=(0.02,))
        thread.start()
        try:
            yield gate
        finally:
            server.shutdown()
            thread.join()
