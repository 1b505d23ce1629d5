"""Connects a test to the HTTP protocol, with and without the fast path."""

import asyncio

from litestar.types import ASGIApp
from prometheus_client import CollectorRegistry

from kvorum.rest.app import create_app
from kvorum.rest.fastpath import Connection, FastPath
from tests.support.rest.fake_auth import auth_disabled
from tests.support.rest.fake_service import OPTIONS, FakeService

GET = b"GET /key/colour HTTP/1.1\r\nHost: k\r\n\r\n"


def put(value: bytes, key: bytes = b"colour") -> bytes:
    body = b'{"value":%s}' % value
    return b"PUT /key/%s HTTP/1.1\r\nHost: k\r\nContent-Length: %d\r\n\r\n%s" % (
        key,
        len(body),
        body,
    )


class Counting(FastPath):
    """A fast path that counts the requests that it handles."""

    taken = 0

    def take(self, data: bytes, connection: Connection) -> bool:
        is_taken = super().take(data, connection)
        self.taken += is_taken
        return is_taken


class Requests:
    """An observer that records each request's route, method and status."""

    def __init__(self) -> None:
        self.seen: list[tuple[str, str, int]] = []

    def request(self, route: str, method: str, status: int, seconds: float) -> None:
        assert seconds >= 0
        self.seen.append((route, method, status))


def framework_app(service: FakeService, observer: Requests | None = None) -> ASGIApp:
    registry = CollectorRegistry()
    return create_app(auth_disabled(service), OPTIONS, registry=registry, observer=observer)


def fast_path(service: FakeService, observer: Requests | None = None) -> Counting:
    call_soon = asyncio.get_running_loop().call_soon
    return Counting(auth_disabled(service), OPTIONS, observer or Requests(), call_soon)
