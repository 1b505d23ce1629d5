"""Fixtures for the tests of leases, locks and elections."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from tests.support.client.fake_cluster import FakeCluster
from tests.support.client.scripted import entered, make_client


@pytest.fixture
def cluster() -> FakeCluster:
    return FakeCluster()


@pytest.fixture
async def client(kind: str, cluster: FakeCluster) -> AsyncIterator[Any]:
    async with entered(make_client(kind, cluster)) as opened:
        yield opened
