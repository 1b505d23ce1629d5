"""Decides whether the store has room for a write.

Once a write is rejected for size, the store is full, and nothing may grow until it is relieved
(:mod:`kvorum.schemas.space`). Without this hysteresis, writes near the limit would succeed at
random. The quota itself is not replicated state: it comes with each batch.
"""

from collections.abc import Iterable

from kvorum.mvcc.commands import UNSTAMPED, Stamp
from kvorum.mvcc.tables.fullness import ALARMS, FULLNESS
from kvorum.mvcc.tables.interface import State
from kvorum.mvcc.tables.leases import LEASES, lease_cost_bytes
from kvorum.mvcc.tables.store import STORE
from kvorum.mvcc.types import FULL_MESSAGE, CommandRejected, Exceeded, Status
from kvorum.mvcc.usage import charge_of
from kvorum.schemas.space import KEY_BYTES, Limit, is_relieved


class Quota:
    """Applies the limit on the store's size, and the alarms, to the writes of a batch.

    ``max_bytes`` is the limit in the last stamped batch, or 0 for none.
    """

    __slots__ = (
        "_alarms",
        "_budgets_bytes",
        "_entry_bytes",
        "_fullness",
        "_lease_bytes",
        "_leases",
        "_store",
        "_usage",
        "max_bytes",
    )

    def __init__(self, state: State) -> None:
        self._store = state[STORE]
        self._usage = self._store.usage
        self._leases = state[LEASES]
        self._fullness = state[FULLNESS]
        self._alarms = state[ALARMS]
        self._lease_bytes = 0
        self._budgets_bytes = 0  # the size of all tables but the keys and the leases
        self._entry_bytes = 0
        self.max_bytes = 0
        self.recount(state)

    @property
    def has_alarm(self) -> bool:
        return bool(self._alarms)

    @property
    def used_bytes(self) -> int:
        leases_bytes = self._lease_bytes * self._leases.granted
        return self._usage.size_bytes + leases_bytes + self._budgets_bytes

    def recount(self, state: State) -> None:
        """Read the sizes again, after a change to the level or to a table other than these two."""
        self._lease_bytes = lease_cost_bytes(state.level)
        self._budgets_bytes += state.size_bytes - self.used_bytes

    def begin(self, stamp: Stamp, entry_bytes: int) -> None:
        """Use the quota in a new batch's stamp. An unstamped batch has no quota."""
        self.max_bytes = stamp.quota_bytes
        self._entry_bytes = entry_bytes
        if self._fullness.is_full and not stamp.quota_bytes and stamp != UNSTAMPED:
            self._fullness.relieve()

    def settle(self) -> None:
        """End the full state if the store has shrunk enough."""
        fullness = self._fullness
        if fullness.is_full and self.max_bytes and is_relieved(self.used_bytes, self.max_bytes):
            fullness.relieve()

    def has_room(self, growth_bytes: int) -> bool:
        """Return whether the store may grow by this much. This changes nothing."""
        if self._alarms:
            return False
        if not self.max_bytes:
            return True
        return not self._fullness.is_full and self.used_bytes + growth_bytes <= self.max_bytes

    def has_room_for_puts(self, count: int) -> bool:
        """Return True only if any ``count`` puts of this batch fit, unless one has a TTL."""
        return self.has_room(count * KEY_BYTES + self._entry_bytes)

    def admit(self, added_bytes: int, replaced_keys: Iterable[bytes]) -> None:
        """Raise ``CommandRejected`` unless there is room for a write.

        It adds ``added_bytes`` and frees the current records of ``replaced_keys``. A write that
        would exceed the quota marks the store full.
        """
        if self.has_room(added_bytes):  # This spares most writes the lookups below.
            return
        growth_bytes = added_bytes
        for key in replaced_keys:
            growth_bytes -= charge_of(key, self._store.get(key))
        if self._alarms:
            raise self._rejection(growth_bytes)
        if growth_bytes > 0:
            self.settle()
            if not self.has_room(growth_bytes):
                self._fullness.is_full = True
                raise self._rejection(growth_bytes)

    def admit_lease(self) -> None:
        """Raise ``CommandRejected`` unless there is room for one more lease."""
        self.admit(self._lease_bytes, ())

    def admit_budget(self, growth_bytes: int, message: str) -> None:
        """Like :meth:`admit`, but for a table's growth, which does not mark the store full."""
        if growth_bytes > 0 and not self.has_room(growth_bytes):
            raise self._rejection(growth_bytes, message)

    def exceeded_by(self, growth_bytes: int, max_bytes: int) -> Exceeded | None:
        """Return the limit that growth would exceed under a quota, if any. This changes nothing."""
        used_bytes = self.used_bytes
        if self._alarms:
            limit = Limit.ALARM
        elif max_bytes and self._fullness.is_full and not is_relieved(used_bytes, max_bytes):
            limit = Limit.FULL
        elif max_bytes and (self._fullness.is_full or used_bytes + growth_bytes > max_bytes):
            limit = Limit.STORE
        else:
            return None
        return Exceeded(limit, used_bytes, max_bytes, growth_bytes, self._budgets_bytes)

    def _rejection(self, growth_bytes: int, message: str = FULL_MESSAGE) -> CommandRejected:
        return CommandRejected(Status.FULL, message, self.exceeded_by(growth_bytes, self.max_bytes))
