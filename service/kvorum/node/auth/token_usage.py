"""Records the use of tokens in the log, which keeps login tokens from expiry and eviction."""

from collections.abc import Callable, Mapping
from itertools import islice
from math import inf
from typing import Final

from kvorum.mvcc.commands import ChangeUsers, RehashPassword, UseTokens
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.users.auth import LOGINS_MAX, Token
from kvorum.node.auth.permissions import UserPermissions
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.internal_writes import InternalWrites
from kvorum.node.consensus.proposals import Proposals
from kvorum.node.kv.watches.hub import WatchHub

ACTIVE_MS: Final = 120_000
"""How long after its last use a token is protected, which also delays its expiry by as much."""
AT_RISK_LOGINS: Final = LOGINS_MAX // 2
"""A token is at risk if this many more logins would evict it. That leaves time for a commit."""
_ONE_CALL_MS: Final = 1000
"""A token that was used only this soon after its login was probably made for a single call."""
_FEW: Final = LOGINS_MAX // 10
"""If no more of a user's tokens were used at all, even those for a single call are protected."""


class ActiveLogins:
    """The recent uses of tokens on this node. Times are on the log's clock.

    At ``LOGINS_MAX`` tokens, a user's next login evicts the one with the oldest recorded use. Uses
    are recorded only once a minute, and a new token counts as just used, so a client that logs in
    for each call would evict the tokens of all other clients.

    The rule of the state machine cannot change without a new format level. Instead, each node
    watches the tokens that are next to be evicted, and records a use for those that its own clients
    depend on.
    """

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


USAGE_INTERVAL_S: Final = 60.0
USAGE_BATCH_MAX: Final = 500
"""Tokens per log entry. Applying a full entry blocks each node for a few milliseconds."""
USAGE_PAUSE_S: Final = 0.1
"""The least delay between such entries. The maximum number of tokens takes under a minute."""


class TokenUsage:
    """Replicates the last-use times of the tokens used on this node, in periodic batches.

    A login token expires when it is idle. An open watch counts as use.
    """

    def __init__(
        self, context: NodeContext, proposals: Proposals, hub: WatchHub, now_ms: Callable[[], int]
    ) -> None:
        self._machine = context.machine
        self._writes = InternalWrites("uses", context.options, proposals)
        self._hub = hub
        self._clock = context.clock
        self._used: dict[str, None] = {}
        self._unreported: list[str] = []  # from the previous interval
        self._due_s = 0.0
        self._active = ActiveLogins(context.machine, now_ms)
        self._protected_index = 0  # of the last change to the users when tokens were protected
        self._protected_s = -inf

    def record(self, permissions: UserPermissions) -> None:
        """Mark the caller's token as used, if it authenticated with one."""
        token_id = permissions.identity.token
        if not token_id:
            return
        self._active.record(permissions.identity.user, token_id)
        if token_id not in self._used:
            self._used[token_id] = None
            token = self._machine.users.tokens.by_id.get(token_id)
            if token is not None and not token.used_ms:  # it is listed as never used until then
                self._due_s = min(self._due_s, self._clock.monotonic_s() + USAGE_PAUSE_S)

    def tick(self) -> None:
        """Propose a log entry that updates the last-use time of recently used tokens, if due."""
        now_s = self._clock.monotonic_s()
        if not self._machine.users.tokens:
            return
        self._protect_active_logins(now_s)
        if now_s < self._due_s:
            return
        if not self._unreported:
            self._record_watches()
            self._active.expire()
            self._unreported, self._used = list(self._used), {}
        batch = tuple(self._unreported[-USAGE_BATCH_MAX:])
        del self._unreported[-USAGE_BATCH_MAX:]
        self._due_s = now_s + (USAGE_PAUSE_S if self._unreported else USAGE_INTERVAL_S)
        if batch:
            self.propose(UseTokens(batch))

    def _record_watches(self) -> None:
        for permissions in {watch.permissions for watch in self._hub.watches}:
            if isinstance(permissions, UserPermissions):
                self.record(permissions)

    def _protect_active_logins(self, now_s: float) -> None:
        """After new logins, record a use at once for the active tokens that more would evict."""
        index = self._machine.users.counters.changed_index
        if index == self._protected_index or now_s - self._protected_s < USAGE_PAUSE_S:
            return
        self._protected_index, self._protected_s = index, now_s
        crowded = self._active.crowded_users()
        if crowded:
            self._record_watches()
        for user in crowded:
            if at_risk := self._active.at_risk(user):
                self.propose(UseTokens(tuple(at_risk)))

    def propose(self, change: UseTokens | RehashPassword) -> None:
        """Submit a change that results from using credentials, without waiting for its outcome."""
        weight = len(change.ids) if isinstance(change, UseTokens) else 1
        self._writes.write(ChangeUsers, change, self._machine.applied_index, weight=weight)
