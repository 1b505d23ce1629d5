"""Tells when a user has so many logins that those in use end each other."""

import logging
from collections.abc import Callable
from typing import Final

from kvorum.mvcc.auth import LOGINS_MAX, User
from kvorum.mvcc.state_machine import StateMachine

_IN_USE_MS: Final = 600_000
"""Since the last use, of which the log hears once in a while."""
_QUIET_MS: Final = 600_000

_log = logging.getLogger("kvorum.node")


class Crowding:
    def __init__(self, machine: StateMachine, now_ms: Callable[[], int]) -> None:
        """``now_ms``: the log's time."""
        self._machine = machine
        self._now_ms = now_ms
        self._quiet_until_ms = 0

    def look(self, user: User) -> None:
        """Before another login."""
        now_ms = self._now_ms()
        if now_ms < self._quiet_until_ms:
            return
        tokens = self._machine.users.tokens.of_user(user.number)
        used_ms = [one.used_ms for one in tokens if one.is_login]
        if len(used_ms) >= LOGINS_MAX and now_ms - min(used_ms) < _IN_USE_MS:
            self._quiet_until_ms = now_ms + _QUIET_MS
            _log.warning(
                "user %r has %d logins in use, the most there can be: each new one ends another, "
                "whose client has to sign in again. Let clients keep theirs, and spread them over "
                "several users",
                user.name,
                LOGINS_MAX,
            )
