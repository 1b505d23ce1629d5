"""Fixtures that serve the REST application over a fake service."""

from collections.abc import Iterator

import pytest

from tests.integration.rest.server import serving
from tests.support.rest.fake_service import FakeService


@pytest.fixture
def served() -> Iterator[tuple[FakeService, int]]:
    with serving() as service_and_port:
        yield service_and_port


@pytest.fixture
def service(served: tuple[FakeService, int]) -> FakeService:
    return served[0]


@pytest.fixture
def endpoint(served: tuple[FakeService, int]) -> str:
    return f"http://127.0.0.1:{served[1]}"
