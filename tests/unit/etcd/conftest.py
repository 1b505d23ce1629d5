"""Fixtures for the tests of the etcd API."""

import pytest

from tests.support.rest.fake_service import FakeService


@pytest.fixture
async def node() -> FakeService:
    return FakeService()
