"""Whether the quotas have room for each step of a revert, so that it does not stop halfway."""

from collections import Counter
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from kvorum.errors import Full
from kvorum.mvcc.folders import folder_of
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.history.net_changes import NetChange
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.space.fullness_tables import FULLNESS
from kvorum.mvcc.space.reserve import Reserve
from kvorum.mvcc.space.usage import charge_of
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Consumer, Exceeded
from kvorum.schemas.space import Limit, is_relieved, reserve_bytes


class RevertSpace:
    """Adds up the growth of planned steps. ``quota_bytes`` is this node's limit of the store."""

    def __init__(self, machine: StateMachine, quota_bytes: int) -> None:
        self._machine = machine
        self._quota_bytes = quota_bytes
        self._by_prefix = Counter[bytes]()
        self._by_folder = Counter[Consumer]()
        self._reserve = Reserve(machine.table(FULLNESS).reserve.shares)  # a copy
        self._is_full = machine.table(FULLNESS).is_full
        self._store_limit: Exceeded | None = None  # once a step has reached it
        self._exceeded: Exceeded | None = None

    def certainly_fits(self, changes: Iterable[NetChange]) -> bool:
        """Return True if no plan is needed: there is room even if the revert frees nothing."""
        machine = self._machine
        if machine.table(DECLARATIONS).with_quota:
            return False
        most_bytes = sum(charge_of(change.key, change.before) for change in changes)
        return machine.exceeded_by(most_bytes, self._quota_bytes) is None

    def add_step(self, growths: Sequence[tuple[bytes, int]]) -> None:
        """Add the growth of each key of the next step."""
        declarations = self._machine.table(DECLARATIONS)
        step = declarations.growth_by_prefix(growths)
        self._by_prefix.update(step)
        by_folder = Counter[Consumer]()
        for key, growth_bytes in growths:
            by_folder[Consumer(folder_of(key))] += growth_bytes
        of_prefix = declarations.exceeded_by({name: self._by_prefix[name] for name in +step})
        self._exceeded = of_prefix or self._admit_to_store(by_folder) or self._exceeded
        self._by_folder.update(by_folder)

    def check(self) -> None:
        """Raise ``Full`` if a step would be rejected. It reports the growth up to the last one."""
        if self._exceeded is not None:
            raise Full(self._exceeded.describe())

    def _admit_to_store(self, step: Counter[Consumer]) -> Exceeded | None:
        """Return the limit that rejects a step, as :mod:`kvorum.mvcc.space.quota` will decide."""
        if step.total() <= 0:
            return None
        machine, earlier_bytes = self._machine, self._by_folder.total()
        exceeded = machine.exceeded_by(earlier_bytes + step.total(), self._quota_bytes)
        exceeded = self._store_limit = exceeded or self._store_limit
        if exceeded is None or exceeded.limit is Limit.ALARM:
            return exceeded
        used_bytes, max_bytes = exceeded.used_bytes + earlier_bytes, exceeded.max_bytes
        free_bytes = max_bytes - used_bytes - step.total()
        if is_relieved(used_bytes, max_bytes):
            self._is_full, self._reserve = False, Reserve()
        if not self._is_full and free_bytes >= 0:
            return None
        self._is_full = True
        if machine.level < TEAMS_LEVEL or any(self._is_largest(each, exceeded) for each in +step):
            return exceeded
        if self._reserve.take(+step, free_bytes + reserve_bytes(max_bytes), self._size_of):
            return None
        return replace(exceeded, limit=Limit.RESERVE) if exceeded.limit is Limit.FULL else exceeded

    def _is_largest(self, folder: Consumer, exceeded: Exceeded) -> bool:
        """Return whether a folder is the largest consumer, or the earlier steps make it that."""
        return folder == exceeded.largest or self._size_of(folder) > exceeded.largest_bytes

    def _size_of(self, folder: Consumer) -> int:
        """Return a folder's size after the earlier steps."""
        sizes = self._machine.table(STORE).usage.folders
        return sizes.size_of(folder.folder) + self._by_folder[folder]
