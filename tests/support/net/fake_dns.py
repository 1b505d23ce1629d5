"""A replacement for ``socket.getaddrinfo`` that can fail, be slow or hang, without root."""

import socket
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Literal
from urllib.parse import urlsplit

import pytest

type Mode = Literal["working", "failing", "unknown name", "slow", "silent"]
SLOW_S = 1.2
SILENT_S = 20.0
"""How long glibc waits for two name servers."""


class FakeDns:
    """Resolves the names below ``.test`` to servers on loopback, whatever port is asked for.

    A silent lookup fails after ``SILENT_S``, even if ``mode`` changes.
    """

    def __init__(self) -> None:
        self.mode: Mode = "working"
        self.asked = Counter[str]()
        self.answered = Counter[str]()
        self.is_over = threading.Event()
        self._ports: dict[str, int] = {}
        self._getaddrinfo = socket.getaddrinfo

    def point(self, name: str, url: str) -> str:
        """Resolve ``name`` to the server at ``url``, and return its URL with that name."""
        parts = urlsplit(url)
        assert parts.port is not None
        self._ports[name] = parts.port
        return f"{parts.scheme}://{name}:{parts.port}"

    def getaddrinfo(self, host: Any, *rest: Any, **options: Any) -> Any:
        name = host.decode() if isinstance(host, bytes) else host
        if not (name or "").endswith(".test"):
            return self._getaddrinfo(host, *rest, **options)
        mode = self.mode
        self.asked[name] += 1
        if mode in ("slow", "silent"):
            self.is_over.wait(SLOW_S if mode == "slow" else SILENT_S)
        if mode in ("failing", "silent"):
            raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
        if mode == "unknown name" or name not in self._ports:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        self.answered[name] += 1
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", self._ports[name]))]


@contextmanager
def fake_dns() -> Iterator[FakeDns]:
    dns = FakeDns()
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(socket, "getaddrinfo", dns.getaddrinfo)
            yield dns
    finally:
        dns.is_over.set()
