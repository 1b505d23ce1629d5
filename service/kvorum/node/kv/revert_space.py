"""Whether the quotas have room for each step of a revert, so that it does not stop halfway."""

from collections import Counter
from collections.abc import Iterable, Sequence

from kvorum.errors import Full
from kvorum.mvcc.folders import folder_of
from kvorum.mvcc.net_changes import NetChange
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.tables.declarations import DECLARATIONS
from kvorum.mvcc.types import Consumer, Exceeded
from kvorum.mvcc.usage import charge_of
from kvorum.schemas.space import Limit, reserve_bytes


class RevertSpace:
    """Adds up the growth of planned steps. ``quota_bytes`` is this node's limit of the store."""

    def __init__(self, machine: StateMachine, quota_bytes: int) -> None:
        self._machine = machine
        self._quota_bytes = quota_bytes
        self._by_prefix = Counter[bytes]()
        self._growth_bytes = 0

    def certainly_fits(self, changes: Iterable[NetChange]) -> bool:
        """Return True if no plan is needed: there is room even if the revert frees nothing."""
        machine = self._machine
        if machine.table(DECLARATIONS).with_quota:
            return False
        most_bytes = sum(charge_of(change.key, change.before) for change in changes)
        return machine.exceeded_by(most_bytes, self._quota_bytes) is None

    def add_step(self, growths: Sequence[tuple[bytes, int]]) -> None:
        """Add the growth of each key of the next step. Raise ``Full`` if it would be rejected."""
        declarations = self._machine.table(DECLARATIONS)
        step = declarations.growth_by_prefix(growths)
        self._by_prefix.update(step)
        exceeded = declarations.exceeded_by({name: self._by_prefix[name] for name in +step})
        if exceeded := exceeded or self._add_to_store(growths):
            raise Full(exceeded.describe())

    def _add_to_store(self, growths: Sequence[tuple[bytes, int]]) -> Exceeded | None:
        """Return the store's limit if the step exceeds it, unless the reserve may have room."""
        by_folder = Counter[Consumer]()
        for key, growth_bytes in growths:
            by_folder[Consumer(folder_of(key))] += growth_bytes
        self._growth_bytes += by_folder.total()
        if by_folder.total() <= 0 or self._growth_bytes <= 0:
            return None
        exceeded = self._machine.exceeded_by(self._growth_bytes, self._quota_bytes)
        if exceeded is None or exceeded.limit is Limit.ALARM or exceeded.largest in +by_folder:
            return exceeded
        end_bytes = exceeded.max_bytes + reserve_bytes(exceeded.max_bytes)
        return exceeded if exceeded.used_bytes + self._growth_bytes > end_bytes else None
