"""A node in virtual time, and applications of both kinds."""

from collections.abc import Callable, Iterator

import pytest

from tests.integration.client.interruptions.application import (
    Application,
    AsyncApplication,
    SyncApplication,
)
from tests.integration.client.interruptions.node import running_node
from tests.support.client.virtual_clock import virtual_time


@pytest.fixture
def new_application(
    kind: str, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Callable[[], Application]]:
    application_class = SyncApplication if kind == "sync" else AsyncApplication
    with virtual_time(monkeypatch) as clock, running_node() as node:
        yield lambda: application_class(node, clock)


@pytest.fixture
def app(new_application: Callable[[], Application]) -> Application:
    return new_application()
