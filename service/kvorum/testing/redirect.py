"""Moving an application's clients from the developer's cluster to test nodes.

Changing the environment is not enough, because a module-level client has read it long before any
fixture runs. The pytest plugin therefore hears of every client, and reconfigures those that use the
cluster in the ``KVORUM_…`` variables. They are never moved back, since their recipes keep running.
"""

# ruff: noqa: SLF001  # The recipes have no public interface for the plugin.
import json
import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from kvorum.client.environment import Environment
from kvorum.client.errors import InvalidRequest
from kvorum.client.leasing import lease_clock
from kvorum.client.state import ClientState
from kvorum.client.sync.runtime import started

_INHERITED = "PYTEST_KVORUM_REPLACED"
"""Tells an xdist worker what its parent has replaced, since it never sees the shell's variables."""


class StandIn:
    """A test node's URL, which takes the real cluster's place in the environment until exit.

    The URL is spelled differently from the one that the fixtures provide. The plugin can therefore
    treat a client for it like one for the real cluster, and move it to each test's nodes.

    Attributes:
        urls: This stand-in's URL, and those of parent processes.
        replaced: The URLs that the environment has named instead.
    """

    def __init__(self, node_url: str) -> None:
        self._url = node_url.replace("127.0.0.1", "localhost")
        inherited = json.loads(os.environ.get(_INHERITED, "{}"))
        self.urls: set[str] = {self._url, *inherited.get("urls", ())}
        self.replaced: set[str] = set(inherited.get("replaced", ()))

    def apply(self) -> None:
        """Point the environment at the test node.

        Other variables stay, because an application may require them on import. The node ignores
        credentials.
        """
        self.replaced |= endpoints_in_environment() - self.urls
        os.environ["KVORUM_ENDPOINT"] = self._url
        for name, value in (("KVORUM_ENDPOINTS", self._url), ("KVORUM_CLUSTER_UID", "")):
            if name in os.environ:
                os.environ[name] = value
        os.environ[_INHERITED] = json.dumps({"urls": [*self.urls], "replaced": [*self.replaced]})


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
