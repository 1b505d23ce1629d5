"""An HTTP proxy on loopback that records requests and rejects them."""

import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest


def set_proxy_variables(monkeypatch: pytest.MonkeyPatch, **variables: str) -> None:
    """Replace the machine's proxy variables."""
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)


@contextmanager
def rejecting_proxy(host: str = "127.0.0.1") -> Iterator[tuple[str, list[tuple[str, str | None]]]]:
    """Yield the proxy's address, and the target and Proxy-Authorization of each request."""
    requests: list[tuple[str, str | None]] = []

    class Handler(BaseHTTPRequestHandler):
        def do_CONNECT(self) -> None:
            requests.append((self.path, self.headers["Proxy-Authorization"]))
            self.send_error(403)

        do_GET = do_CONNECT  # noqa: N815 - the base class dispatches by this name

        def log_message(self, *_: object) -> None:
            pass

    class Server(HTTPServer):
        address_family = socket.AF_INET6 if ":" in host else socket.AF_INET

    with Server((host, 0), Handler) as server:
        thread = Thread(target=server.serve_forever, args=(0.02,))
        thread.start()
        try:
            shown = f"[{host}]" if ":" in host else host
            yield f"{shown}:{server.server_port}", requests
        finally:
            server.shutdown()
            thread.join()
