"""Fixtures of the REST tests."""

import pytest
from litestar.types import ASGIApp
from prometheus_client import CollectorRegistry

from kvorum.rest.app import create_app
from tests.support.rest.fake_auth import auth_disabled
from tests.support.rest.fake_service import OPTIONS, FakeService


@pytest.fixture
async def service() -> FakeService:
    return FakeService()


@pytest.fixture
def registry() -> CollectorRegistry:
    return CollectorRegistry()


@pytest.fixture
def app(service: FakeService, registry: CollectorRegistry) -> ASGIApp:
    return create_app(auth_disabled(service), OPTIONS, registry=registry)
