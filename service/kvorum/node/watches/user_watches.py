"""How many watches each user may have open at this node."""

from collections import Counter

from kvorum.errors import UserLimited
from kvorum.mvcc.commands import Mode
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.rights import Rights
from kvorum.telemetry.metrics.requests import UserMetrics


class UserWatches:
    """Whoever does not say who they are has no limit of their own."""

    def __init__(self, watches_max: int, machine: StateMachine, metrics: UserMetrics) -> None:
        self._watches_max = watches_max
        self._machine = machine
        self._metrics = metrics
        self._open: Counter[str] = Counter()  # by the prefix of the user's request ids

    def check(self, rights: Rights) -> None:
        """Before one begins. Raises ``UserLimited``, once users count."""
        has_most = rights.user and self._open[rights.prefix] >= self._watches_max
        if has_most and self._machine.users.mode is Mode.ON:
            self._metrics.limited.inc("watches")
            raise UserLimited(
                f"user {rights.user!r} has {self._watches_max} watches open at this node "
                "(USER_WATCHES_MAX); close one, or watch more keys by each"
            )

    def began(self, rights: Rights) -> None:
        self._open[rights.prefix] += 1

    def ended(self, rights: Rights) -> None:
        self._open[rights.prefix] -= 1
        if not self._open[rights.prefix]:
            del self._open[rights.prefix]
