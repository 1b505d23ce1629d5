"""Moving an application's clients from the developer's cluster to test nodes.

Changing the environment is not enough, because a module-level client has read it long before any
fixture runs. The pytest plugin therefore hears of every client, and reconfigures those that use the
cluster in the ``KVORUM_…`` variables. They are never moved back, since their recipes keep running.
"""

# ruff: noqa: SLF001 - applications must not be able to move a client
import os
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from kvorum.client.environment import Environment
from kvorum.client.errors import InvalidRequest
from kvorum.client.http import Identity
from kvorum.client.state import ClientState
from kvorum.client.sync.runtime import started


def endpoints_in_environment() -> set[str]:
    """Return the URLs to which ``Client.from_env()`` would connect now."""
    try:
        return set(Environment(os.environ).endpoints())
    except InvalidRequest:
        return set()


def redirect(client: ClientState, endpoints: Sequence[str]) -> None:
    """Make an open client use these nodes, without credentials."""
    if client.is_closed or client._config.endpoints == tuple(endpoints):
        return
    config = client._config._replace(
        endpoints=tuple(endpoints), identity=Identity(), cluster_uid=""
    )
    ClientState.__init__(client, config)


@contextmanager
def paused(clients: Collection[Any]) -> Iterator[None]:
    """Stop the started recipes of these clients, and start them again afterwards."""
    recipes = stop_recipes(clients)
    yield
    for recipe in recipes:
        recipe.start()


def stop_recipes(clients: Collection[Any]) -> list[Any]:
    """Stop and return the started recipes. Those of an ``AsyncClient`` end with their loop."""
    recipes = [recipe for recipe in tuple(started) if recipe._shell in clients]
    for recipe in recipes:
        recipe.stop()
    return recipes
