"""Fixtures that serve the REST application over a fake service."""

from collections.abc import Iterator

import pytest

from kvorum.rest.types import RestOptions
from tests.integration.rest.server import serving
from tests.support.rest.fake_service import FakeService


@pytest.fixture
def served() -> Iterator[tuple[FakeService, int]]:
    with serving(RestOptions(version="0.1.0", value_bytes_max=100_000)) as service_and_port:
        yield service_and_port


@pytest.fixture
def service(served: tuple[FakeService, int]) -> FakeService:
    return served[0]


@pytest.fixture
def port(served: tuple[FakeService, int]) -> int:
    return served[1]
