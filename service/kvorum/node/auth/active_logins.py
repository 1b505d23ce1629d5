"""Keeps login tokens that are in use from being evicted by a flood of new logins.

At ``LOGINS_MAX`` tokens, a user's next login evicts the one with the oldest recorded use. Uses are
recorded only once a minute, and a new token counts as just used, so a client that logs in for each
call would evict the tokens of all other clients.

The rule of the state machine cannot change without a new format level. Instead, each node watches
the tokens that are next to be evicted, and records a use for those that its own clients depend on.
"""

from collections.abc import Callable, Mapping
from itertools import islice
from typing import Final

from kvorum.mvcc.auth import LOGINS_MAX, Token
from kvorum.mvcc.state_machine import StateMachine

ACTIVE_MS: Final = 120_000
"""How long after its last use a token is protected, which also delays its expiry by as much."""
AT_RISK_LOGINS: Final = LOGINS_MAX // 2
"""A token is at risk if this many more logins would evict it. That leaves time for a commit."""
_ONE_CALL_MS: Final = 1000
"""A token that was used only this soon after its login was probably made for a single call."""
_FEW: Final = LOGINS_MAX // 10
"""If no more of a user's tokens were used at all, even those for a single call are protected."""


class ActiveLogins:
    """The recent uses of tokens on this node. Times are on the log's clock."""

    def __init__(self, machine: StateMachine, now_ms: Callable[[], int]) -> None:
        self._machine = machine
        self._now_ms = now_ms
        self._used_ms: dict[int, dict[str, int]] = {}  # by user number and token id

    def record(self, user: int, token: str) -> None:
        self._used_ms.setdefault(user, {})[token] = self._now_ms()

    def expire(self) -> None:
        """Forget the tokens that are no longer active."""
        recent = ((user, self._recent(user)) for user in self._used_ms)
        self._used_ms = {user: used_ms for user, used_ms in recent if used_ms}

    def crowded_users(self) -> list[int]:
        """Return the users with active tokens here who have enough tokens for one to be at risk."""
        tokens = self._machine.users.tokens
        limit = LOGINS_MAX - AT_RISK_LOGINS
        return [user for user in self._used_ms if tokens.count_of(user) > limit]

    def at_risk(self, user: int) -> list[str]:
        """Return the ids of a user's login tokens that are in use, but will soon be evicted."""
        used_ms = self._used_ms[user] = self._recent(user)
        tokens = self._machine.users.tokens
        count = max(0, tokens.login_count_of(user) + AT_RISK_LOGINS - LOGINS_MAX)
        next_evicted = islice(tokens.logins_of(user), count)
        return [
            token.id
            for token in next_evicted
            if token.id in used_ms and (len(used_ms) <= _FEW or self._is_reused(token, used_ms))
        ]

    def _recent(self, user: int) -> dict[str, int]:
        since_ms, tokens = self._now_ms() - ACTIVE_MS, self._machine.users.tokens.by_id
        used_ms = self._used_ms[user].items()
        return {token: at_ms for token, at_ms in used_ms if at_ms > since_ms and token in tokens}

    def _is_reused(self, token: Token, used_ms: Mapping[str, int]) -> bool:
        """Return whether a token was used well after its login. A young one needs less time."""
        age_ms = self._now_ms() - token.made_ms
        return used_ms[token.id] - token.made_ms >= min(_ONE_CALL_MS, age_ms // 2)
