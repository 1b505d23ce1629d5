"""Fixtures that keep the machine's speed out of the results of unit tests."""

import asyncio
import logging
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from kvorum.cli import progress
from tests.support.client.virtual_clock import virtual_time

IN_VIRTUAL_TIME = ("etcd", "migration", "node", "rest")
"""The folders whose async tests need no sockets or threads."""


def pytest_asyncio_loop_factories(
    item: pytest.Item,
) -> dict[str, Callable[[], asyncio.AbstractEventLoop]]:
    """Run async tests in virtual time where possible, so that no timeout can expire by itself."""
    folder = item.path.relative_to(Path(__file__).parent).parts[0]
    if folder in IN_VIRTUAL_TIME and not item.get_closest_marker("system"):
        # `make installs` runs the client's tests with kvorum-client, which lacks this module.
        from tests.simulator.virtual_time import VirtualTimeLoop  # noqa: PLC0415

        return {"virtual": VirtualTimeLoop}
    return {"real": asyncio.new_event_loop}


@pytest.fixture
def virtual_clock(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Run a test with threads or sockets in virtual time. Request it with ``usefixtures``."""
    with virtual_time(monkeypatch):
        yield


@pytest.fixture(autouse=True, scope="module")
def _no_progress_lines() -> Iterator[None]:
    """Keep a slow command from adding progress lines to its output."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(progress, "LINES_EVERY_S", float("inf"))
        yield


@pytest.fixture
def restored_logging() -> Iterator[None]:
    """Undo the test's changes to the root logger."""
    root = logging.getLogger()
    handlers, level = root.handlers[:], root.level
    yield
    root.handlers[:] = handlers
    root.setLevel(level)
