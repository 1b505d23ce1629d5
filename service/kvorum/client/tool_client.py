"""The client of kvorum's own commands, which need more than the public API."""

import math
from typing import Unpack

from msgspec.structs import replace

from kvorum.client.environment import ClientOptions
from kvorum.client.errors import ClientError, NotSignedIn, WrongCluster
from kvorum.client.recipes import is_outage
from kvorum.client.sync.client import Client
from kvorum.client.sync.executor import Executor


def is_mistake(error: ClientError) -> bool:
    """Return whether a command that has just started should fail, instead of waiting.

    Once it has worked, it outlasts invalid credentials like an outage, until they are replaced.
    """
    return isinstance(error, NotSignedIn | WrongCluster) or not is_outage(error)


class ToolClient(Client):
    """A client that can send any call, choose endpoints, and give up early.

    ``unreached_s`` and ``one_round`` are described at :class:`kvorum.client.wire.retry.Limits`.
    """

    def __init__(
        self,
        *,
        unreached_s: float = math.inf,
        one_round: bool = False,
        **options: Unpack[ClientOptions],
    ) -> None:
        super().__init__(**options)
        executor = self._executor
        executor.limits = replace(executor.limits, unreached_s=unreached_s, one_round=one_round)

    @property
    def executor(self) -> Executor:
        return self._executor


def is_unknown_route(error: ClientError) -> bool:
    """Return whether a node lacks the route of a call, as one of the previous release may."""
    return error.problem is not None and error.problem.kind == "unknown-route"
