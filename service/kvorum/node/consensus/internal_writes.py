"""Commands that a node proposes on its own behalf."""

import logging
from asyncio import Future
from collections.abc import Callable
from itertools import count

from kvorum.errors import KvorumError
from kvorum.mvcc.commands import Command, encode_command
from kvorum.mvcc.types import Outcome
from kvorum.node.consensus.proposals import Proposals
from kvorum.node.options import NodeOptions
from kvorum.util.logs import log_failure

_log = logging.getLogger("kvorum.node")


class InternalWrites:
    """Proposes commands on the node's own behalf.

    Failures are only logged. The caller checks the state on a later tick, and retries if necessary.
    """

    def __init__(self, kind: str, options: NodeOptions, proposals: Proposals) -> None:
        self._kind = kind  # the prefix of its request ids
        self._incarnation = options.incarnation
        self._numbers = count(1)
        self._proposals = proposals
        self._on_done = log_failure(_log, logging.DEBUG, f"an internal write failed: {kind}")

    def write(self, build: Callable[..., Command], *fields: object, weight: int = 1) -> None:
        """Propose the command that ``build`` returns for a new request id and ``fields``."""
        request_id = f"{self._kind}-{self._incarnation:x}-{next(self._numbers):x}"
        future: Future[Outcome] = Future()
        future.add_done_callback(self._on_done)
        command = encode_command(build(request_id, *fields))
        try:
            self._proposals.submit(request_id, command, future, weight)
        except KvorumError as error:
            future.set_exception(error)
