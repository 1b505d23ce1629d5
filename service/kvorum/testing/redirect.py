"""Moving an application's clients from the developer's cluster to test nodes.

Changing the environment is not enough, because a module-level client has read it long before any
fixture runs. The pytest plugin therefore hears of every client, and reconfigures those that use the
cluster in the ``KVORUM_…`` variables. They are never moved back, since their recipes keep running.
"""

# ruff: noqa: SLF001  # The recipes have no public interface for the plugin.
import json
import os
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from kvorum.client.coordination.clock import lease_clock
from kvorum.client.environment import Environment
from kvorum.client.errors import InvalidRequest
from kvorum.client.state import ClientState
from kvorum.client.sync.runtime import started

_REPLACED = "PYTEST_KVORUM_REPLACED"
"""Records the replacements, because an xdist worker never sees the shell's variables."""


def replace_cluster(node_url: Callable[[], str], cluster_uid: str) -> None:
    """If the environment names a cluster, put a test node's URL and UID in its place.

    The URL is spelled differently from the one that the fixtures provide. The plugin can therefore
    treat a client for it like one for the real cluster, and move it to each test's nodes.

    An unset variable stays unset, because a project may skip tests without it or give it a default.
    Other variables stay too, because an application may require them on import. The node ignores
    credentials.
    """
    if not os.environ.get("KVORUM_ENDPOINT"):
        return
    url = node_url().replace("127.0.0.1", "localhost")
    known = replacements()
    known[url] = sorted(endpoints_in_environment().union(known.get(url, ())))
    os.environ.update({"KVORUM_ENDPOINT": url, _REPLACED: json.dumps(known)})
    if "KVORUM_CLUSTER_UID" in os.environ:
        os.environ["KVORUM_CLUSTER_UID"] = cluster_uid


def replacements() -> dict[str, list[str]]:
    """Return each URL that this process or a parent has put in place, with those it replaced."""
    known: dict[str, list[str]] = json.loads(os.environ.get(_REPLACED, "{}"))
    return known


def endpoints_in_environment(environ: Mapping[str, str] = os.environ) -> set[str]:
    """Return the URLs to which ``Client.from_env()`` would connect with these variables."""
    try:
        return set(Environment(environ).endpoints())
    except InvalidRequest:
        return set()


@contextmanager
def paused(clients: Collection[Any]) -> Iterator[None]:
    """Stop the started recipes of these clients, and start them again afterwards."""
    recipes = stop_recipes(clients)
    try:
        yield
    finally:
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
