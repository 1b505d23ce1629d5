"""Pytest fixtures that start real nodes. Installing kvorum or kvorum-client registers them.

Pytest loads this module in every run, so it imports neither the client nor the server until they
are needed. Each pytest process, including each xdist worker, starts its own nodes and reuses them.

No test may reach the *real* cluster, which the environment names. The plugin therefore *takes over*
before the first test: it points the ``KVORUM_…`` variables and all clients of the real cluster at a
test node for the rest of the run. A client that is created earlier, on import, is redirected as it
is created. The run's summary reports what was replaced. ``--kvorum-redirect`` has three modes:

- ``on`` also replaces a cluster in KVORUM_ENDPOINT as soon as the plugin is loaded, and keeps it
  out until the process exits. The real values return only if a conftest or a later
  ``pytest.main()`` chooses another mode. Only this mode is guaranteed.
- ``off`` never takes over. A fixture replaces the variables only while it is in use.
- ``auto`` takes over if a collected test requests a fixture, if ``fixture_search`` finds a use in
  the project, or else when a fixture starts. Before that and after the run, the variables name the
  real cluster, so a child process can reach it. **These rules are frozen.**
"""

# ruff: noqa: PLC0415
import os
import shlex
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import cached_property
from itertools import pairwise
from typing import TYPE_CHECKING, Any
from weakref import WeakSet

import pytest

from kvorum.testing import fixture_search
from kvorum.util import client_hooks

if TYPE_CHECKING:
    from kvorum.client import AsyncClient, Client
    from kvorum.testing.cluster import LocalCluster
    from kvorum.testing.redirect import StandIn

_MODES = ("auto", "on", "off")
_REDIRECT_HELP = (
    "whether test nodes replace the cluster in KVORUM_ENDPOINT for all tests: auto (if any test of "
    "the project requests a kvorum fixture), on, or off (only for tests that request one)"
)
_IN_PROJECT = "a test of this project requests a kvorum fixture"

_left_behind: list["StandIn"] = []
"""The stand-in of the last finished run, which the next ``pytest.main()`` continues or undoes."""


class _Nodes:
    """The clusters of one pytest run, and the application's clients that must use them."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self.requester = ""
        """The first collected test that requests a fixture."""
        self.is_collecting = True
        self.report = ""
        """The text for the run's summary."""
        self._is_first_test = True
        self._shell_environ = dict(os.environ)
        self._clusters: dict[int, LocalCluster] = {}
        self._active: list[LocalCluster] = []  # Of the fixtures in use; the last one counts.
        self._clients: WeakSet[Any] = WeakSet()
        self._real_endpoints: set[str] = set()
        self._stand_in = _left_behind.pop() if _left_behind else None
        self._has_taken_over = False
        self._start_error: Exception | None = None
        self._unused_endpoints: tuple[str, ...] = ()  # In place of a node that has not started.
        self._stack = ExitStack()

    def start(self) -> None:
        """Handle the clients that exist, and each one that is created from now on."""
        client_hooks.on_created.append(self._client_created)
        existing = client_hooks.existing.copy()
        self.follow_mode()
        for client, is_from_env in existing.items():
            self._client_created(client, is_from_env)

    def follow_mode(self) -> None:
        """Keep the real cluster out of the environment if the mode is "on", or else put it back.

        Several hooks call this, because the project can change the mode or load a .env file.
        """
        if self._has_taken_over:
            return
        if _is_on(self._config):
            from kvorum.testing.redirect import StandIn

            self._stand_in = self._stand_in or StandIn()
            self._stand_in.apply(lambda: self._stand_in_url)
        elif self._stand_in:
            self._stand_in.restore()

    @cached_property
    def _stand_in_url(self) -> str:
        """The single node's URL, or an unused port if no test will run or the node cannot start."""
        from kvorum.testing.cluster import reserve_address

        options = self._config.known_args_namespace
        if not (options.help or options.version):
            # A conftest may yet put the server on the PATH. take_over() tries again, and reports.
            with suppress(OSError, RuntimeError):
                return self._cluster(1).endpoints[0]
        return f"http://{reserve_address(self._stack)}"

    def _client_created(self, client: Any, is_from_env: bool) -> None:
        """Take charge of a client that the environment has configured."""
        from kvorum.client.environment import DEFAULT_ENDPOINT
        from kvorum.testing.redirect import redirect

        if self._stand_in and not (self._has_taken_over or _is_on(self._config)):
            self._stand_in.restore()
            self._stand_in.correct(client)
        if not (self._has_taken_over or self._active):
            self._note_real_endpoints()
        endpoints = client.router.endpoints
        # from_env() finds the default if a test has cleared the environment.
        is_unintended = is_from_env and endpoints in ((DEFAULT_ENDPOINT,), self._unused_endpoints)
        is_real = is_unintended or not self._real_endpoints.isdisjoint(endpoints)
        if is_real or is_from_env:
            self._clients.add(client)
            client.is_for_tests = True
        if is_real and (self._has_taken_over or self._active or self._is_wanted_on_import()):
            redirect(client, self._current().endpoints)

    def _is_wanted_on_import(self) -> bool:
        if reason := self.is_collecting and self.reason():
            self._report_replacement(reason)
        return bool(reason)

    @property
    def _mode(self) -> str:
        if _is_on(self._config):
            return "on"
        config = self._config  # Its options are not yet complete while a conftest is imported.
        early = getattr(config.known_args_namespace, "kvorum_redirect", None)
        mode: str = (
            early or config.getoption("kvorum_redirect", None) or config.getini("kvorum_redirect")
        )
        if mode not in _MODES:
            raise pytest.UsageError(f"kvorum_redirect must be auto, on or off, not {mode!r}")
        return mode

    def reason(self) -> str:
        """Return why all tests must use the test nodes, or "" if they need not."""
        if self._mode != "auto":
            return "kvorum_redirect is on" if self._mode == "on" else ""
        if self.requester:
            return f"{self.requester} requests a kvorum fixture"
        return self._use_in_project

    @cached_property
    def _use_in_project(self) -> str:
        return fixture_search.Project(self._config).find_use()

    def _single_node(self) -> tuple[str, ...]:
        """Return the endpoint of the single node, or an unused port if that cannot start."""
        from kvorum.testing.cluster import reserve_address

        try:
            return tuple(self._cluster(1).endpoints)
        except (OSError, RuntimeError) as error:
            self._start_error = self._start_error or error
            self._unused_endpoints = (f"http://{reserve_address(self._stack)}",)
            return self._unused_endpoints

    def _report_replacement(self, reason: str) -> None:
        stand_ins = self._stand_in.urls if self._stand_in else set()
        real = ", ".join(sorted(self._real_endpoints - stand_ins))
        self.report = (
            f"kvorum: test nodes replaced {real} (KVORUM_ENDPOINT), because {reason}.\n"
            "kvorum: to turn that off, run the tests that need this cluster on their own, with "
            "--kvorum-redirect=off or -p no:kvorum."
        )

    def take_over(self, reason: str) -> None:
        """Point the environment and the clients at the single node for the rest of the run.

        If it cannot start, they get an unused port, and only the tests that need a node fail.
        """
        from kvorum.testing.redirect import paused

        if self._has_taken_over:
            return
        self.follow_mode()
        self._note_real_endpoints()
        self._report_replacement(reason)
        if self._mode == "off":
            return
        self._has_taken_over, endpoints = True, self._single_node()
        self._stack.enter_context(_environment_for(endpoints))
        with paused(self._clients):
            self._redirect_all(endpoints)

    @contextmanager
    def use(self, size: int, *, is_for_session: bool = False) -> Iterator["LocalCluster"]:
        """Provide an empty cluster, and point the environment and the clients at it."""
        from kvorum.testing.redirect import paused, reset_mirrors

        self.take_over(_IN_PROJECT)
        if not self._active:
            self._note_real_endpoints()
        with paused(self._clients):
            if not is_for_session:
                reset_mirrors(self._clients, is_first_test=self._is_first_test)
                self._is_first_test = False
            is_used = size in self._clusters
            cluster = self._cluster(size)
            if is_used:
                cluster.reset()
            self._redirect_all(cluster.endpoints)
        self._active.append(cluster)
        try:
            with _environment_for(cluster.endpoints):
                yield cluster
        finally:
            self._active.pop()
            if self._current() is not cluster:
                with paused(self._clients):
                    self._redirect_all(self._current().endpoints)

    def close(self) -> None:
        client_hooks.on_created.remove(self._client_created)
        self.follow_mode()
        if self._stand_in:
            _left_behind[:] = [self._stand_in]
        with self._stack:
            if self._clusters:
                from kvorum.testing.redirect import stop_recipes

                stop_recipes(self._clients)

    def _note_real_endpoints(self) -> None:
        """Record the endpoints of the shell, and those that the project has configured since."""
        from kvorum.testing.redirect import endpoints_in_environment

        named = endpoints_in_environment(self._shell_environ) | endpoints_in_environment()
        if self._stand_in:
            named |= self._stand_in.replaced | self._stand_in.urls
        own = (cluster.endpoints for cluster in self._clusters.values())
        self._real_endpoints |= named.difference(*own)

    def _current(self) -> "LocalCluster":
        return self._active[-1] if self._active else self._cluster(1)

    def _cluster(self, size: int) -> "LocalCluster":
        from kvorum.testing.cluster import LocalCluster

        if self._start_error is not None:
            raise RuntimeError(f"the test node has not started: {self._start_error}")
        if size not in self._clusters:
            self._clusters[size] = self._stack.enter_context(LocalCluster(size))
        return self._clusters[size]

    def _redirect_all(self, endpoints: Sequence[str]) -> None:
        from kvorum.testing.redirect import redirect

        for client in tuple(self._clients):
            redirect(client, endpoints)


@contextmanager
def _environment_for(endpoints: Sequence[str]) -> Iterator[None]:
    """Replace all ``KVORUM_…`` variables with these endpoints. Child processes inherit them."""
    with pytest.MonkeyPatch.context() as patch:
        for name in [name for name in os.environ if name.startswith("KVORUM_")]:
            patch.delenv(name)
        patch.setenv("KVORUM_ENDPOINT", ",".join(endpoints))
        yield


_NODES = pytest.StashKey[_Nodes]()


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    """Add the option. In the mode "on", start before any further plugin or conftest is imported."""
    parser.getgroup("kvorum").addoption("--kvorum-redirect", choices=_MODES, help=_REDIRECT_HELP)
    parser.addini("kvorum_redirect", "the default of --kvorum-redirect", default="auto")
    config = pluginmanager.get_plugin("pytestconfig")
    # pytest.main(plugins=...) registers a plugin before the configuration is read.
    if config is None or not hasattr(config, "known_args_namespace"):
        return
    if _is_on(config):
        _nodes(config)
    elif _left_behind:
        _left_behind[0].restore()


def _is_on(config: pytest.Config) -> bool:
    """Return whether the mode is "on", even if pytest has not yet parsed this plugin's option."""
    mode = config.getini("kvorum_redirect")
    # The command line takes precedence over a conftest that assigns to config.option.
    early = getattr(config.known_args_namespace, "kvorum_redirect", None)
    if config.args:  # They are set once all options are parsed.
        return bool((early or config.getoption("kvorum_redirect", None) or mode) == "on")
    if hasattr(config.known_args_namespace, "kvorum_redirect"):
        return bool((early or mode) == "on")
    from_variable = shlex.split(os.environ.get("PYTEST_ADDOPTS", ""))
    words = [*config.getini("addopts"), *from_variable, *map(str, config.invocation_params.args)]
    if any(word.startswith("@") for word in words):
        return False  # Only pytest reads a file of arguments. A later hook asks again.
    for word, following in pairwise([*words, ""]):
        name, _, value = word.partition("=")
        if name == "--kvorum-redirect":
            mode = value or following
    return bool(mode == "on")


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Start listening before a conftest or another plugin imports the application."""
    _nodes(early_config)


@pytest.hookimpl(specname="pytest_load_initial_conftests")
def pytest_before_initial_conftests(early_config: pytest.Config) -> None:
    """Run again after the plugins that set variables, such as pytest-env."""
    _nodes(early_config).follow_mode()


def pytest_plugin_registered(manager: pytest.PytestPluginManager) -> None:
    """Run after each conftest is imported, and before its hooks."""
    config = manager.get_plugin("pytestconfig")
    if config is not None and _NODES in config.stash:
        _nodes(config).follow_mode()


def pytest_configure(config: pytest.Config) -> None:
    # The earlier hooks are not called if a conftest loads this plugin.
    _nodes(config).follow_mode()


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    """Run after every ``pytest_configure``, and before xdist starts its workers."""
    _nodes(session.config).follow_mode()


@pytest.hookimpl(tryfirst=True)
def pytest_collectstart(collector: pytest.Collector) -> None:
    """Run before each test module is imported."""
    _nodes(collector.config).follow_mode()


def pytest_itemcollected(item: pytest.Item) -> None:
    nodes = _nodes(item.config)
    if not nodes.requester and fixture_search.requests_fixture(item):
        nodes.requester = item.nodeid


@pytest.hookimpl(tryfirst=True)
def pytest_collection_finish(session: pytest.Session) -> None:
    """Take over if tests will run. Under xdist, only the workers get here."""
    if not session.items or session.config.getoption("collectonly"):
        return
    nodes = _nodes(session.config)
    nodes.is_collecting = False
    nodes.follow_mode()
    if reason := nodes.reason():
        nodes.take_over(reason)


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Send an xdist worker's report to the process that prints the summary."""
    getattr(session.config, "workeroutput", {})["kvorum"] = _nodes(session.config).report


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    if report := getattr(node, "workeroutput", {}).get("kvorum"):
        _nodes(node.config).report = report


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    for line in _nodes(config).report.splitlines():
        terminalreporter.write_line(line)


def _nodes(config: pytest.Config) -> _Nodes:
    if _NODES not in config.stash:
        nodes = config.stash[_NODES] = _Nodes(config)
        config.add_cleanup(nodes.close)
        nodes.start()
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
    with _nodes(pytestconfig).use(1, is_for_session=True) as cluster:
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
    with _nodes(pytestconfig).use(3, is_for_session=True) as cluster:
        yield cluster
