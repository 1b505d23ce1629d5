"""Fixtures for the tests of leases, locks and elections."""

import pytest

from tests.unit.client.steps.fake_cluster import FakeCluster


@pytest.fixture
def cluster() -> FakeCluster:
    return FakeCluster()
