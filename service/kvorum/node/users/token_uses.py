"""When tokens were used: told to the log together, once in a while.

A login ends if nobody uses it. A watch that is open is use, too.
"""

import logging
from asyncio import Future
from typing import Final

from kvorum.errors import Rejected
from kvorum.mvcc.commands import ChangeUsers, UseTokens, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Outcome
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock
from kvorum.node.users.user_rights import UserRights
from kvorum.node.watches.hub import WatchHub
from kvorum.node.writes.proposals import Proposals

INTERVAL_S: Final = 60.0
TOLD_MAX: Final = 500
"""In one entry of the log, which holds up every node for some milliseconds."""
PAUSE_S: Final = 0.1
"""Between such entries: all tokens that there can be are told within half a minute."""

_log = logging.getLogger("kvorum.node")


class TokenUses:
    def __init__(
        self,
        options: NodeOptions,
        machine: StateMachine,
        proposals: Proposals,
        hub: WatchHub,
        clock: Clock,
    ) -> None:
        self._incarnation = options.incarnation
        self._told = 0
        self._machine = machine
        self._proposals = proposals
        self._hub = hub
        self._clock = clock
        self._used: dict[str, None] = {}
        self._untold: list[str] = []  # of those that were used until the last interval ended
        self._due_s = 0.0

    def note(self, rights: UserRights) -> None:
        """Somebody was served by them."""
        if rights.identity.token:
            self._used[rights.identity.token] = None

    def look(self) -> None:
        """At every tick."""
        now_s = self._clock.monotonic_s()
        if not self._machine.users.tokens or now_s < self._due_s:
            return
        if not self._untold:
            for rights in {watch.rights for watch in self._hub.watches}:
                if isinstance(rights, UserRights):
                    self.note(rights)
            self._untold, self._used = list(self._used), {}
        told = tuple(self._untold[-TOLD_MAX:])
        del self._untold[-TOLD_MAX:]
        self._due_s = now_s + (PAUSE_S if self._untold else INTERVAL_S)
        if told:
            self._tell(told)

    def _tell(self, tokens: tuple[str, ...]) -> None:
        self._told += 1
        request_id = f"{self._incarnation:x}-uses-{self._told:x}"
        command = ChangeUsers(request_id, UseTokens(tokens), self._machine.applied_index)
        try:
            future = self._proposals.submit(request_id, encode_command(command), len(tokens))
        except Rejected as error:  # they will be used again, or end
            _log.debug("uses of tokens were not told: %s", error)
        else:
            future.add_done_callback(_log_failure)


def _log_failure(future: "Future[Outcome]") -> None:
    if not future.cancelled() and (error := future.exception()) is not None:
        _log.debug("uses of tokens were not told: %s", error)
