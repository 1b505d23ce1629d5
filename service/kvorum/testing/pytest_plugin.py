"""Pytest fixtures that start real nodes. Installing kvorum registers them.

Pytest loads this module in every run, so it imports nothing else from kvorum until a fixture is
used. Each pytest process, including each xdist worker, starts its own nodes and reuses them.
"""

# ruff: noqa: PLC0415
import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from kvorum.client import AsyncClient, Client
    from kvorum.testing.cluster import LocalCluster


@pytest.fixture(scope="session")
def _kvorum_clusters() -> Iterator[Callable[[int], "LocalCluster"]]:
    """Provide a function that returns an empty cluster of a given size."""
    from kvorum.testing.cluster import LocalCluster

    clusters: dict[int, LocalCluster] = {}

    def empty_cluster(size: int) -> LocalCluster:
        if size in clusters:
            clusters[size].reset()
        else:
            clusters[size] = stack.enter_context(LocalCluster(size))
        return clusters[size]

    with ExitStack() as stack:
        yield empty_cluster


@pytest.fixture
def kvorum_url(
    _kvorum_clusters: Callable[[int], "LocalCluster"], monkeypatch: pytest.MonkeyPatch
) -> str:
    """Return the URL of a node with an empty store, and point ``Client.from_env()`` at it."""
    return _export(_kvorum_clusters(1), monkeypatch).endpoints[0]


@pytest.fixture
def kvorum_client(kvorum_url: str) -> Iterator["Client"]:
    """Provide a ``Client`` for ``kvorum_url``."""
    from kvorum.client import Client

    with Client(kvorum_url) as client:
        yield client


@pytest.fixture
def kvorum_async_client(kvorum_url: str) -> "AsyncClient":
    """Return an ``AsyncClient`` for ``kvorum_url``, for use with any asyncio test plugin.

    Its connections close when the test's event loop shuts down.
    """
    from kvorum.client import AsyncClient

    return AsyncClient(kvorum_url)


@pytest.fixture
def kvorum_cluster(
    _kvorum_clusters: Callable[[int], "LocalCluster"], monkeypatch: pytest.MonkeyPatch
) -> "LocalCluster":
    """Return three running nodes with an empty store, and point ``Client.from_env()`` at them."""
    return _export(_kvorum_clusters(3), monkeypatch)


def _export(cluster: "LocalCluster", monkeypatch: pytest.MonkeyPatch) -> "LocalCluster":
    """Replace the developer's ``KVORUM_…`` variables, so that no test reaches a real cluster."""
    for name in [name for name in os.environ if name.startswith("KVORUM_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("KVORUM_ENDPOINT", ",".join(cluster.endpoints))
    return cluster
