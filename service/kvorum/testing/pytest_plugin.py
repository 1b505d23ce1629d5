"""Pytest fixtures that start real nodes. Installing kvorum registers them.

Pytest loads this module in every run, so it imports neither the client nor the server until they
are needed. Each pytest process, including each xdist worker, starts its own nodes and reuses them.
"""

# ruff: noqa: PLC0415
import os
import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any
from weakref import WeakSet

import pytest

from kvorum.util import client_hooks

if TYPE_CHECKING:
    from kvorum.client import AsyncClient, Client
    from kvorum.testing.cluster import LocalCluster

_FIXTURE = re.compile(rb"\bkvorum_(session_)?(url|client|async_client|cluster)\b")
_TEST_FILE = re.compile(r"(conftest|test.*|.*_test)\.py")


class _Nodes:
    """The clusters of one pytest run, and the application's clients that must use them."""

    def __init__(self, root: Path) -> None:
        self.is_collecting = True
        self._root = root
        self._clusters: dict[int, LocalCluster] = {}
        self._active: list[LocalCluster] = []  # Of the fixtures in use; the last one counts.
        self._clients: WeakSet[Any] = WeakSet()
        self._real_endpoints: set[str] = set()
        self._stack = ExitStack()

    def client_created(self, client: Any, is_from_env: bool) -> None:
        """Take charge of a client that the environment has configured."""
        from kvorum.testing.redirect import endpoints_in_environment, redirect

        real = self._real_endpoints | (set() if self._active else endpoints_in_environment())
        is_real = not real.isdisjoint(client.router.endpoints)
        if is_real or is_from_env:
            self._clients.add(client)
            client.is_for_tests = True
        if is_real and self._active:
            redirect(client, self._active[-1].endpoints)
        elif is_real and self.is_collecting and self._mentions_fixtures:
            redirect(client, self._cluster(1).endpoints)  # The import itself may write.

    @contextmanager
    def use(self, size: int) -> Iterator["LocalCluster"]:
        """Provide an empty cluster, and point the environment and the clients at it."""
        from kvorum.testing.redirect import endpoints_in_environment, paused

        if not self._active:
            self._real_endpoints |= endpoints_in_environment()
        with pytest.MonkeyPatch.context() as patch:
            with paused(self._clients):
                is_used = size in self._clusters
                cluster = self._cluster(size)
                if is_used:
                    cluster.reset()
                self._redirect_all(cluster)
            for name in [name for name in os.environ if name.startswith("KVORUM_")]:
                patch.delenv(name)
            patch.setenv("KVORUM_ENDPOINT", ",".join(cluster.endpoints))
            self._active.append(cluster)
            try:
                yield cluster
            finally:
                self._active.pop()
                if self._active and self._active[-1] is not cluster:
                    with paused(self._clients):
                        self._redirect_all(self._active[-1])

    def close(self) -> None:
        client_hooks.on_created.remove(self.client_created)
        with self._stack:
            if self._clusters:
                from kvorum.testing.redirect import stop_recipes

                stop_recipes(self._clients)

    def _cluster(self, size: int) -> "LocalCluster":
        from kvorum.testing.cluster import LocalCluster

        if size not in self._clusters:
            self._clusters[size] = self._stack.enter_context(LocalCluster(size))
        return self._clusters[size]

    def _redirect_all(self, cluster: "LocalCluster") -> None:
        from kvorum.testing.redirect import redirect

        for client in tuple(self._clients):
            redirect(client, cluster.endpoints)

    @cached_property
    def _mentions_fixtures(self) -> bool:
        """Whether any test file names a fixture. Pytest knows that only after importing them."""
        for directory, folders, files in os.walk(self._root):
            folders[:] = [name for name in folders if _may_have_tests(Path(directory, name))]
            for name in filter(_TEST_FILE.fullmatch, files):
                with suppress(OSError):  # Pytest reports a file that it needs and cannot read.
                    if _FIXTURE.search(Path(directory, name).read_bytes()):
                        return True
        return False


def _may_have_tests(folder: Path) -> bool:
    return not folder.name.startswith(".") and folder.name not in ("node_modules", "site-packages")


_NODES = pytest.StashKey[_Nodes]()


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Start listening before a conftest or another plugin imports the application."""
    _nodes(early_config)


def pytest_configure(config: pytest.Config) -> None:
    _nodes(config)  # The earlier hook is not called if a conftest loads this plugin.


def pytest_collection_finish(session: pytest.Session) -> None:
    _nodes(session.config).is_collecting = False


def _nodes(config: pytest.Config) -> _Nodes:
    if _NODES not in config.stash:
        nodes = config.stash[_NODES] = _Nodes(config.rootpath)
        client_hooks.on_created.append(nodes.client_created)
        config.add_cleanup(nodes.close)
    return config.stash[_NODES]


@pytest.fixture
def kvorum_url(pytestconfig: pytest.Config) -> Iterator[str]:
    """Provide the URL of a node with an empty store, and point ``Client.from_env()`` at it."""
    with _nodes(pytestconfig).use(1) as cluster:
        yield cluster.endpoints[0]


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
def kvorum_cluster(pytestconfig: pytest.Config) -> Iterator["LocalCluster"]:
    """Provide three running nodes with an empty store, and point ``Client.from_env()`` at them."""
    with _nodes(pytestconfig).use(3) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def kvorum_session_url(pytestconfig: pytest.Config) -> Iterator[str]:
    """Provide the node of ``kvorum_url`` for the whole session. It is emptied only once."""
    with _nodes(pytestconfig).use(1) as cluster:
        yield cluster.endpoints[0]


@pytest.fixture(scope="session")
def kvorum_session_client(kvorum_session_url: str) -> Iterator["Client"]:
    """Provide a ``Client`` for ``kvorum_session_url``."""
    from kvorum.client import Client

    with Client(kvorum_session_url) as client:
        yield client


@pytest.fixture(scope="session")
def kvorum_session_cluster(pytestconfig: pytest.Config) -> Iterator["LocalCluster"]:
    """Provide the nodes of ``kvorum_cluster`` for the whole session."""
    with _nodes(pytestconfig).use(3) as cluster:
        yield cluster
