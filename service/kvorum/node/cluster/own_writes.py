"""What a node writes for its own sake, not for a client."""

import logging
from asyncio import Future
from collections.abc import Callable
from itertools import count

from kvorum.errors import KvorumError
from kvorum.mvcc.commands import Command, encode_command
from kvorum.mvcc.types import Outcome
from kvorum.node.options import NodeOptions
from kvorum.node.writes.proposals import Proposals

_log = logging.getLogger("kvorum.node")


class OwnWrites:
    """Whatever goes wrong is seen at a later tick, and then tried again."""

    def __init__(self, kind: str, options: NodeOptions, proposals: Proposals) -> None:
        """``kind`` begins the ids of the requests."""
        self._kind = kind
        self._incarnation = options.incarnation
        self._numbers = count(1)
        self._proposals = proposals

    def write(self, command_of: Callable[[str], Command]) -> None:
        """``command_of`` makes it for a request id."""
        request_id = f"{self._kind}-{self._incarnation:x}-{next(self._numbers):x}"
        try:
            future = self._proposals.submit(request_id, encode_command(command_of(request_id)))
        except KvorumError as error:
            self._failed(error)
        else:
            future.add_done_callback(self._on_done)

    def _on_done(self, future: "Future[Outcome]") -> None:
        error = None if future.cancelled() else future.exception()
        if error is not None:
            self._failed(error)

    def _failed(self, error: BaseException) -> None:
        _log.debug("not written yet: %s: %s", self._kind, error)
