"""Fixtures of the REST tests."""

from functools import cache
from typing import cast

import pytest
from litestar.types import ASGIApp
from prometheus_client import CollectorRegistry

from kvorum.node.authenticator import Guard
from kvorum.rest.app import create_app
from kvorum.rest.framework_app import framework_app
from kvorum.rest.http.options import RestOptions
from kvorum.rest.http.request_handler import RequestHandler
from tests.unit.rest.fake_guard import OpenGuard, guarding
from tests.unit.rest.fake_service import FakeService

OPTIONS = RestOptions(version="0.1.0", key_bytes_max=64, value_bytes_max=1000, log_bytes_max=2000)


@pytest.fixture
async def service() -> FakeService:
    return FakeService()


@pytest.fixture
def registry() -> CollectorRegistry:
    return CollectorRegistry()


_guard = OpenGuard(cast("FakeService", None))


@cache
def _framework() -> ASGIApp:
    guard = cast("Guard", _guard)
    return framework_app(guard, RequestHandler(guard, OPTIONS), CollectorRegistry())


def framework_of(service: FakeService) -> ASGIApp:
    """The same for all tests, one after the other: making it takes longer than most of them."""
    _guard.own = _guard.open = service
    return _framework()


def app_of(service: FakeService, registry: CollectorRegistry | None = None) -> ASGIApp:
    async def run(_: object) -> ASGIApp:
        return framework_of(service)

    registry = registry or CollectorRegistry()
    return create_app(guarding(service), OPTIONS, registry=registry, run=run)


@pytest.fixture
def app(service: FakeService, registry: CollectorRegistry) -> ASGIApp:
    return app_of(service, registry)


@pytest.fixture
def framework(service: FakeService) -> ASGIApp:
    return framework_of(service)
