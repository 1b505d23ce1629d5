"""Pytest fixtures that start real nodes. Installing kvorum or kvorum-client registers them.

Pytest loads this module in every run, so it imports neither the client nor the server until they
are needed. Each pytest process, including each xdist worker, starts its own nodes and reuses them.

No test may reach the *real* cluster, which the environment names. Once the redirection is on, a
test node takes its place in KVORUM_ENDPOINT and in every client, until the process exits. Before
the first test, the plugin also *takes over* the other ``KVORUM_…`` variables. The mode is read
once, when the plugin is loaded:

- ``on`` turns the redirection on at once.
- ``auto`` turns it on at the first mention of a fixture: in the project's files, in a plugin or in
  a collected test. If that replaces a cluster, a test without a fixture stops the run, because it
  may be meant for that cluster.
- ``off`` never does. A fixture replaces the variables only while it is in use.
"""

# ruff: noqa: PLC0415
import os
import shlex
from argparse import ArgumentParser
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import cached_property
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import TYPE_CHECKING, Any, NamedTuple
from weakref import WeakSet

import pytest

from kvorum.testing import fixture_search
from kvorum.util import client_hooks

if TYPE_CHECKING:
    from kvorum.client import AsyncClient, Client
    from kvorum.testing.cluster import LocalCluster

_MODES = ("auto", "on", "off")
_REDIRECT_HELP = (
    "whether test nodes replace the cluster in KVORUM_ENDPOINT for all tests: auto (if the "
    "project's tests mention a kvorum fixture), on, or off (only for tests that request one)"
)
_MARKER = "kvorum_user(name, applications=FILE)"


class _Target(NamedTuple):
    """Where the application's clients send their requests, and as whom."""

    endpoints: Sequence[str]
    token: str = ""


class _Nodes:
    """The clusters of one pytest run, and the application's clients that must use them."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._mode = _read_mode(config)
        self._reason = ""  # Why the redirection is on; empty while it is not.
        self.report = ""
        """The text for the run's summary."""
        self._is_first_test = True
        self._clusters: dict[tuple[int, Path | None], LocalCluster] = {}
        self._active: list[_Target] = []  # Of the fixtures in use; the last one counts.
        self._clients: WeakSet[Any] = WeakSet()
        self._named: set[str] = set()  # The URLs that the environment has named.
        self._environs: list[dict[str, str]] = []  # Not yet parsed, which would import the client.
        self._has_taken_over = False
        self._start_error: Exception | None = None
        self._unused_endpoints: tuple[str, ...] = ()  # In place of a node that has not started.
        self._uid = os.urandom(8).hex()  # Of the single node.
        self._stack = ExitStack()

    def start(self) -> None:
        """Handle the clients that exist, and each one that is created from now on."""
        client_hooks.on_created.append(self._client_created)
        self._adopt_clients()
        config = self._config
        if self._mode == "on":
            self._turn_on("kvorum_redirect is on")
        self.check_fixtures("the option usefixtures", config.getini("usefixtures"))
        for path in _searched_paths(config):
            if self._is_searching:
                self._turn_on(fixture_search.search_path(path, config.getini("python_files")))
        for _, plugin in config.pluginmanager.list_name_plugin():
            self.check_plugin(plugin)

    @property
    def _is_searching(self) -> bool:
        return self._mode == "auto" and not self._reason

    def check_plugin(self, plugin: object) -> None:
        if self._is_searching and (file := getattr(plugin, "__file__", None)):
            self._turn_on(fixture_search.search_file(Path(file), is_test=True))

    def check_fixtures(self, requester: str, names: Sequence[str]) -> None:
        if self._is_searching and any(map(fixture_search.NAME.fullmatch, names)):
            self._turn_on(f"{requester} requests a kvorum fixture")

    def _turn_on(self, reason: str) -> None:
        """Turn the redirection on, unless ``reason`` is empty."""
        if reason:
            self._reason = reason
            self._adopt_clients()

    def _adopt_clients(self) -> None:
        existing = client_hooks.existing.copy()  # Starting a node creates more.
        self.guard_environment()
        for client, is_from_env in existing.items():
            self._client_created(client, is_from_env)

    def guard_environment(self) -> None:
        """Replace the real cluster in the environment, if the redirection is on.

        Several hooks call this, because the project's code can load a .env file.
        """
        if self._config.getoption("kvorum_redirect", None) not in (None, self._mode):
            raise pytest.UsageError(
                f"kvorum_redirect is {self._mode}, and a conftest or plugin cannot change it. Set "
                "it in pytest's configuration file, or pass --kvorum-redirect"
            )
        self._note_environment()
        self._replace_cluster()

    def _replace_cluster(self) -> None:
        if self._reason and not self._has_taken_over:
            from kvorum.testing.redirect import replace_cluster

            replace_cluster(lambda: self._stand_in_url, self._uid)

    def _note_environment(self) -> None:
        """Record the variables of the shell and the project. Those that a test sets are its own."""
        if not (self._has_taken_over or self._active):
            environ = {name: os.environ[name] for name in os.environ if name.startswith("KVORUM_")}
            if environ not in self._environs:
                self._environs.append(environ)

    def _real_endpoints(self) -> set[str]:
        from kvorum.testing.redirect import endpoints_in_environment, replacements

        self._named.update(replacements(), *replacements().values())
        while self._environs:
            self._named |= endpoints_in_environment(self._environs.pop())
        return self._named.difference(*(cluster.endpoints for cluster in self._clusters.values()))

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

        self._note_environment()
        endpoints = client.router.endpoints
        # from_env() finds the default if a test has cleared the environment.
        is_unintended = is_from_env and endpoints in ((DEFAULT_ENDPOINT,), self._unused_endpoints)
        is_real = is_unintended or not self._real_endpoints().isdisjoint(endpoints)
        if is_real or is_from_env:
            self._clients.add(client)
            client.is_for_tests = True
        if is_real and (self._reason or self._active):
            self._report_replacement()
            client.redirect(*self._current())

    def _report_replacement(self) -> None:
        from kvorum.testing.redirect import replacements

        real = ", ".join(sorted(self._real_endpoints().difference(replacements())))
        self.report = (
            f"kvorum: test nodes replaced {real} (KVORUM_ENDPOINT), because "
            f"{self._reason or 'a test requests a kvorum fixture'}.\n"
            "kvorum: to turn that off, run the tests that need this cluster on their own, with "
            "--kvorum-redirect=off or -p no:kvorum."
        )

    def take_over(self) -> None:
        """Point all variables and clients at the single node, if the redirection is on.

        If it cannot start, they get an unused port, and only the tests that need a node fail.
        """
        self.guard_environment()
        if self._has_taken_over or not self._reason:
            return
        from kvorum.testing.cluster import reserve_address

        self._report_replacement()
        self._has_taken_over = True
        try:
            target = self._current()
        except (OSError, RuntimeError) as error:
            self._start_error = error
            self._unused_endpoints = (f"http://{reserve_address(self._stack)}",)
            target = _Target(self._unused_endpoints)
        self._stack.enter_context(_environment_for(target))
        self._move_clients(target)

    @property
    def is_in_use(self) -> bool:
        """Whether one of the plugin's fixtures is active."""
        return bool(self._active)

    def stop_if_guessing(self, item: pytest.Item) -> None:
        """Stop the run at a test without a fixture, if only ``auto`` has replaced its cluster."""
        if self._mode != "auto" or not self._reason:
            return
        from kvorum.testing.redirect import replacements

        if replacements():
            message = (
                f"KVORUM_ENDPOINT is set, and {item.nodeid} uses no kvorum fixture, but "
                f"{self._reason}. Say which cluster such tests use: put `kvorum_redirect = on` in "
                "pytest.ini for test nodes, or pass --kvorum-redirect=off for that cluster"
            )
            item.session.shouldfail = "kvorum_redirect must be on or off"
            pytest.fail(message, pytrace=False)

    @contextmanager
    def use(self, size: int, request: pytest.FixtureRequest) -> Iterator[LocalCluster]:
        """Provide an empty cluster, and point the environment and the clients at it."""
        from kvorum.testing.redirect import paused, reset_mirrors

        self.check_fixtures("a test", [request.fixturename or ""])
        self.take_over()
        self._report_replacement()
        user, applications = _user_of(request)
        is_used = (size, applications) in self._clusters
        cluster = self._cluster(size, applications)
        with paused(self._clients):
            if request.scope == "function":
                reset_mirrors(self._clients, is_first_test=self._is_first_test)
                self._is_first_test = False
            if is_used:
                cluster.reset()
            target = _Target(cluster.endpoints, cluster.token(user) if applications else "")
            for client in tuple(self._clients):
                client.redirect(*target)
        self._active.append(target)
        try:
            with _environment_for(target):
                yield cluster
        finally:
            self._active.pop()
            if self._current() != target:
                self._move_clients(self._current())

    def close(self) -> None:
        client_hooks.on_created.remove(self._client_created)
        self._replace_cluster()
        with self._stack:
            if self._clusters:
                from kvorum.testing.redirect import stop_recipes

                stop_recipes(self._clients)

    def _current(self) -> _Target:
        return self._active[-1] if self._active else _Target(self._cluster(1).endpoints)

    def token(self, request: pytest.FixtureRequest, user: str = "") -> str:
        """Return a token for the single node of a marked test, by default that of its user."""
        marked, applications = _user_of(request)
        return self._cluster(1, applications).token(user or marked) if applications else ""

    def _cluster(self, size: int, applications: Path | None = None) -> LocalCluster:
        from kvorum.testing.cluster import LocalCluster

        if self._start_error is not None:
            raise RuntimeError(f"the test node has not started: {self._start_error}")
        if (size, applications) not in self._clusters:
            is_stand_in = (size, applications) == (1, None)
            settings = {"INITIAL_CLUSTER_UID": self._uid} if is_stand_in else {}
            cluster = LocalCluster(size, settings=settings, applications=applications)
            self._clusters[size, applications] = self._stack.enter_context(cluster)
        return self._clusters[size, applications]

    def _move_clients(self, target: _Target) -> None:
        from kvorum.testing.redirect import paused

        with paused(self._clients):
            for client in tuple(self._clients):
                client.redirect(*target)


@contextmanager
def _environment_for(target: _Target) -> Iterator[None]:
    """Replace all ``KVORUM_…`` variables with those of a target. Child processes inherit them."""
    with pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
        for name in [name for name in os.environ if name.startswith("KVORUM_")]:
            patch.delenv(name)
        patch.setenv("KVORUM_ENDPOINT", ",".join(target.endpoints))
        if target.token:
            file = stack.enter_context(NamedTemporaryFile(buffering=0, prefix="kvorum-token-"))
            file.write(target.token.encode())
            patch.setenv("KVORUM_TOKEN_FILE", file.name)
        yield


def _read_mode(config: pytest.Config) -> str:
    """Return the mode. Pytest parses the option only after it has imported all other plugins."""
    parser = ArgumentParser(add_help=False, allow_abbrev=False, fromfile_prefix_chars="@")
    parser.add_argument("--kvorum-redirect", nargs="?")
    from_variable = shlex.split(os.environ.get("PYTEST_ADDOPTS", ""))
    words = [*config.getini("addopts"), *from_variable, *map(str, config.invocation_params.args)]
    mode: str = parser.parse_known_args(words)[0].kvorum_redirect or config.getini(
        "kvorum_redirect"
    )
    if mode not in _MODES:
        raise pytest.UsageError(f"kvorum_redirect must be auto, on or off, not {mode!r}")
    return mode


def _searched_paths(config: pytest.Config) -> list[Path]:
    """Return the root directory, and the tests that the command line names outside it."""
    names = (name.partition("::")[0] for name in config.known_args_namespace.file_or_dir)
    paths = (Path(os.path.normpath(config.invocation_params.dir / name)) for name in names)
    return [config.rootpath, *(path for path in paths if not path.is_relative_to(config.rootpath))]


def _user_of(request: pytest.FixtureRequest) -> tuple[str, Path | None]:
    """Return the user and the applications file that a test's marker names, if it has one."""
    marker = request.node.get_closest_marker("kvorum_user")
    if marker is None:
        return "", None
    match marker.args, marker.kwargs:
        case [str(user)], {"applications": str() | Path() as file, **others} if not others:
            return user, request.config.rootpath / file
    raise TypeError(f"write the marker as @pytest.mark.{_MARKER}")


_NODES = pytest.StashKey[_Nodes]()


def _nodes(config: pytest.Config) -> _Nodes:
    if _NODES not in config.stash:
        nodes = config.stash[_NODES] = _Nodes(config)
        config.add_cleanup(nodes.close)
        nodes.start()
    return config.stash[_NODES]


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    """Add the option, and start before any further plugin or conftest is imported."""
    parser.getgroup("kvorum").addoption("--kvorum-redirect", choices=_MODES, help=_REDIRECT_HELP)
    parser.addini("kvorum_redirect", "the default of --kvorum-redirect", default="auto")
    config = pluginmanager.get_plugin("pytestconfig")
    # pytest.main(plugins=...) registers a plugin before the configuration is read.
    if config is not None and hasattr(config, "known_args_namespace"):
        _nodes(config)


@pytest.hookimpl(tryfirst=True, specname="pytest_load_initial_conftests")
def pytest_before_other_plugins(early_config: pytest.Config) -> None:
    """Start at the latest before a conftest or another plugin's hook imports the application."""
    _nodes(early_config).guard_environment()


def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Run after the plugins that set variables, such as pytest-env."""
    _nodes(early_config).guard_environment()


def pytest_plugin_registered(plugin: object, manager: pytest.PytestPluginManager) -> None:
    """Run after each conftest is imported, and before its hooks."""
    config = manager.get_plugin("pytestconfig")
    if config is not None and _NODES in config.stash:
        _nodes(config).check_plugin(plugin)
        _nodes(config).guard_environment()


def pytest_configure(config: pytest.Config) -> None:
    purpose = "run the test as this user of an applications file, on nodes that enforce it"
    config.addinivalue_line("markers", f"{_MARKER}: {purpose}")
    _nodes(config).guard_environment()


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    """Run after every ``pytest_configure``, and before xdist starts its workers."""
    _nodes(session.config).guard_environment()


@pytest.hookimpl(tryfirst=True)
def pytest_collectstart(collector: pytest.Collector) -> None:
    """Run before each test module is imported."""
    _nodes(collector.config).guard_environment()


def _requested_names(item: pytest.Item) -> list[str]:
    return [*getattr(item, "fixturenames", ()), *(mark.name for mark in item.iter_markers())]


def pytest_itemcollected(item: pytest.Item) -> None:
    _nodes(item.config).check_fixtures(item.nodeid, _requested_names(item))


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Run before the test's fixtures, which could skip it because the test node is empty."""
    if not any(map(fixture_search.NAME.fullmatch, _requested_names(item))):
        _nodes(item.config).stop_if_guessing(item)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Check again, because the project's own fixture or parameter can have one of the names."""
    if not _nodes(item.config).is_in_use:
        _nodes(item.config).stop_if_guessing(item)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_finish(session: pytest.Session) -> None:
    """Take over if tests will run. Under xdist, only the workers get here."""
    if session.items and not session.config.getoption("collectonly"):
        _nodes(session.config).take_over()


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


@pytest.fixture(autouse=True)
def _kvorum_marker(request: pytest.FixtureRequest) -> None:
    """Give a marked test its nodes before the project's fixtures run, even if it requests none."""
    if request.node.get_closest_marker("kvorum_user"):
        has_cluster = "kvorum_cluster" in request.fixturenames
        request.getfixturevalue("kvorum_cluster" if has_cluster else "kvorum_url")


@pytest.fixture
def kvorum_url(request: pytest.FixtureRequest) -> Iterator[str]:
    """Provide the URL of a node with an empty store, and point ``Client.from_env()`` at it."""
    with _nodes(request.config).use(1, request) as cluster:
        yield cluster.endpoints[0]


@pytest.fixture
def kvorum_client(kvorum_url: str, request: pytest.FixtureRequest) -> Iterator[Client]:
    """Provide a ``Client`` for ``kvorum_url``, as the user of the marker ``kvorum_user``."""
    from kvorum.client import Client

    with Client(kvorum_url, token=_nodes(request.config).token(request)) as client:
        yield client


@pytest.fixture
def kvorum_async_client(kvorum_url: str, request: pytest.FixtureRequest) -> AsyncClient:
    """Return an ``AsyncClient`` like ``kvorum_client``, for use with any asyncio test plugin.

    Its connections close when the test's event loop shuts down.
    """
    from kvorum.client import AsyncClient

    return AsyncClient(kvorum_url, token=_nodes(request.config).token(request))


@pytest.fixture
def kvorum_root_client(kvorum_url: str, request: pytest.FixtureRequest) -> Iterator[Client]:
    """Provide a ``Client`` for ``kvorum_url`` that has all permissions."""
    from kvorum.client import Client

    with Client(kvorum_url, token=_nodes(request.config).token(request, "root")) as client:
        yield client


@pytest.fixture
def kvorum_cluster(request: pytest.FixtureRequest) -> Iterator[LocalCluster]:
    """Provide three running nodes with an empty store, and point ``Client.from_env()`` at them."""
    with _nodes(request.config).use(3, request) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def kvorum_session_url(request: pytest.FixtureRequest) -> Iterator[str]:
    """Provide the node of ``kvorum_url`` for the whole session. It is emptied only once."""
    with _nodes(request.config).use(1, request) as cluster:
        yield cluster.endpoints[0]


@pytest.fixture(scope="session")
def kvorum_session_client(kvorum_session_url: str) -> Iterator[Client]:
    """Provide a ``Client`` for ``kvorum_session_url``."""
    from kvorum.client import Client

    with Client(kvorum_session_url) as client:
        yield client


@pytest.fixture(scope="session")
def kvorum_session_cluster(request: pytest.FixtureRequest) -> Iterator[LocalCluster]:
    """Provide the nodes of ``kvorum_cluster`` for the whole session."""
    with _nodes(request.config).use(3, request) as cluster:
        yield cluster
