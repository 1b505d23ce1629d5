"""Fixtures for the tests of leases, locks and elections."""

import pytest

from tests.support.client.fake_cluster import FakeCluster


@pytest.fixture
def cluster() -> FakeCluster:
    return FakeCluster()
