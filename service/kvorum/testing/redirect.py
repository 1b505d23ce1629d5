"""Moving an application's clients from the developer's cluster to test nodes.

Changing the environment is not enough, because a module-level client has read it long before any
fixture runs. The pytest plugin therefore hears of every client, and reconfigures those that use the
cluster in the ``KVORUM_…`` variables. They are never moved back, since their recipes keep running.
"""

# ruff: noqa: SLF001  # The recipes have no public interface for the plugin.
import json
import os
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from kvorum.client.coordination.leasing import lease_clock
from kvorum.client.environment import Environment
from kvorum.client.errors import InvalidRequest
from kvorum.client.state import ClientState, tls_context
from kvorum.client.sync.runtime import started
from kvorum.client.wire.http import short_socket_path
from kvorum.client.wire.retry import socket_in

_INHERITED = "PYTEST_KVORUM_REPLACED"
"""Tells an xdist worker what its parent has replaced, since it never sees the shell's variables."""


class StandIn:
    """Puts a test node's URL in the real cluster's place in the environment, and can undo that.

    The URL is spelled differently from the one that the fixtures provide. The plugin can therefore
    treat a client for it like one for the real cluster, and move it to each test's nodes.

    Attributes:
        urls: The URLs that this process and its parents have put into the environment.
        replaced: The URLs that the environment has named instead.
    """

    def __init__(self) -> None:
        inherited = json.loads(os.environ.get(_INHERITED, "{}"))
        self.urls: set[str] = set(inherited.get("urls", ()))
        self.replaced: set[str] = set(inherited.get("replaced", ()))
        self._written: dict[str, str] = {}  # By the variable's name, as are the originals.
        self._originals: dict[str, str | None] = {}
        for name, (original, written) in inherited.get("changes", {}).items():
            if os.environ.get(name) == written:  # An xdist worker can undo it too.
                self._originals[name] = original
                self._written[name] = written

    def apply(self, node_url: Callable[[], str]) -> None:
        """If the environment names a cluster, point it at the test node.

        An unset variable stays unset, because a project may skip tests without it or give it a
        default. Other variables stay too, because an application may require them on import. The
        node ignores credentials.
        """
        names = [name for name in ("KVORUM_ENDPOINT", "KVORUM_ENDPOINTS") if os.environ.get(name)]
        if not names:
            return
        url = node_url().replace("127.0.0.1", "localhost")
        self.urls.add(url)
        self.replaced |= endpoints_in_environment() - self.urls
        for name in names:
            self._set(name, url)
        if "KVORUM_CLUSTER_UID" in os.environ:
            self._set("KVORUM_CLUSTER_UID", "")
        changes = {name: (self._originals[name], value) for name, value in self._written.items()}
        changes.pop(_INHERITED, None)
        inheritance = {"urls": [*self.urls], "replaced": [*self.replaced], "changes": changes}
        self._set(_INHERITED, json.dumps(inheritance))

    def restore(self) -> None:
        """Put the real values back, except in variables that the project has changed since."""
        for name, value in self._written.items():
            if os.environ.get(name) != value:
                continue
            original = self._originals[name]
            if original is None:
                del os.environ[name]
            else:
                os.environ[name] = original
        self._written.clear()

    def correct(self, client: ClientState) -> None:
        """Give a new client the real URLs, if its URL was read before ``restore()``."""
        if not self._originals or self.urls.isdisjoint(client.router.endpoints):
            return
        originals = {name: value or "" for name, value in self._originals.items()}
        urls = Environment(originals).endpoints()
        # The constructor has dropped its TLS files, because the stand-in's URL needs none.
        files = Environment(os.environ)
        tls = tls_context(urls, files.ca_file, files.cert_file, files.key_file)
        path = socket_in(urls)
        socket_file = short_socket_path(path) if path else client._config.socket_file
        client._config = client._config._replace(endpoints=urls, tls=tls, socket_file=socket_file)
        client._forget_cluster()

    def _set(self, name: str, value: str) -> None:
        current = os.environ.get(name)
        if name not in self._written or current != self._written[name]:
            self._originals[name] = current
        self._written[name] = value
        os.environ[name] = value


def endpoints_in_environment(environ: Mapping[str, str] = os.environ) -> set[str]:
    """Return the URLs to which ``Client.from_env()`` would connect with these variables."""
    try:
        return set(Environment(environ).endpoints())
    except InvalidRequest:
        return set()


def redirect(client: ClientState, endpoints: Sequence[str]) -> None:
    """Make an open client use these nodes, without credentials."""
    client.redirect(tuple(endpoints))


@contextmanager
def paused(clients: Collection[Any]) -> Iterator[None]:
    """Stop the started recipes of these clients, and start them again afterwards."""
    recipes = stop_recipes(clients)
    yield
    for recipe in recipes:
        recipe._runner.restart()


def stop_recipes(clients: Collection[Any]) -> list[Any]:
    """Stop and return the started recipes. Those of an ``AsyncClient`` end with their loop."""
    runners = [runner for runner in tuple(started) if runner.executor in clients]
    for runner in runners:
        runner.stop(lease_clock())
    return [runner.recipe for runner in runners]


def reset_mirrors(clients: Collection[ClientState], *, is_first_test: bool) -> None:
    """Give stopped mirrors the values that they had before the first test.

    A mirror keeps its last valid value if required keys are missing, as in an emptied store.
    """
    for client in tuple(clients):
        for mirror, roll_back in tuple(client.checkpoints.items()):
            if is_first_test:
                client.checkpoints[mirror] = mirror._state.checkpoint()
            elif mirror._runner.own_worker() is None:
                roll_back()
