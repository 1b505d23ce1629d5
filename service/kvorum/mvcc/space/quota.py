"""Decides whether there is room for a write: in the quotas of its prefixes, and in the store.

Once a write reaches the store's quota, the store is full until it is relieved
(:mod:`kvorum.schemas.space`). Without this hysteresis, writes near the limit would succeed at
random. A full store grows only into its reserve (:mod:`kvorum.mvcc.space.reserve`), and below
format level 12 not at all. The store's quota is not replicated state: it comes with each batch.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from kvorum.mvcc.commands import UNSTAMPED, Put, PutOp, Stamp
from kvorum.mvcc.folders import folder_of
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.leases.lease_table import LEASES, lease_cost_bytes
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.space.fullness_tables import ALARMS, FULLNESS
from kvorum.mvcc.space.usage import charge_of, charge_of_put
from kvorum.mvcc.table import State
from kvorum.mvcc.types import (
    FULL_MESSAGE,
    PREFIX_FULL_MESSAGE,
    CommandRejected,
    Consumer,
    Exceeded,
    Status,
)
from kvorum.schemas.space import KEY_BYTES, LEASE_BYTES, Limit, is_relieved, reserve_bytes


class Quota:
    """Applies the limits on size, and the alarms, to the writes of a batch.

    ``max_bytes`` is the limit in the last stamped batch, or 0 for none.
    """

    __slots__ = (
        "_alarms",
        "_budgets_bytes",
        "_declarations",
        "_entry_bytes",
        "_fullness",
        "_lease_bytes",
        "_leases",
        "_store",
        "_usage",
        "has_reserve",
        "max_bytes",
    )

    def __init__(self, state: State) -> None:
        self._store = state[STORE]
        self._usage = self._store.usage
        self._leases = state[LEASES]
        self._fullness = state[FULLNESS]
        self._alarms = state[ALARMS]
        self._declarations = state[DECLARATIONS]
        self.has_reserve = False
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
        self.has_reserve = state.level >= TEAMS_LEVEL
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

    def has_room_for_puts(self, puts: Sequence[Put]) -> bool:
        """Return True only if these puts of the batch, of which none has a TTL, all fit."""
        most_bytes = len(puts) * KEY_BYTES + self._entry_bytes
        return self.has_room(most_bytes) and not self._may_exceed_a_prefix(puts, most_bytes)

    def admit(self, puts: Sequence[Put | PutOp], deleted: Iterable[bytes] = ()) -> None:
        """Raise ``CommandRejected`` unless there is room for a write of distinct keys.

        ``deleted`` is read only if the puts alone might not fit.
        """
        added_bytes = 0
        for put in puts:
            added_bytes += charge_of_put(put)
        if self.has_room(added_bytes) and not (
            self._declarations.with_quota and self._may_exceed_a_prefix(puts, added_bytes)
        ):
            return  # This spares most writes the lookups below.
        store = self._store
        growths = [
            (put.key, charge_of_put(put) - charge_of(put.key, store.get(put.key))) for put in puts
        ]
        growths += [(key, -charge_of(key, store.get(key))) for key in deleted]
        if exceeded := self._declarations.exceeded_by(self._declarations.growth_by_prefix(growths)):
            raise CommandRejected(Status.FULL, PREFIX_FULL_MESSAGE, exceeded)
        by_folder = Counter[Consumer]()
        for key, growth_bytes in growths:
            by_folder[Consumer(folder_of(key))] += growth_bytes
        self._admit_to_store(by_folder)

    def admit_put(self, put: Put) -> None:
        """Like :meth:`admit`, but faster, for a put that is no larger than the batch's entry."""
        most_bytes = KEY_BYTES + LEASE_BYTES + self._entry_bytes
        if self._declarations.with_quota or not self.has_room(most_bytes):
            self.admit((put,))

    def admit_lease(self, owner: str) -> None:
        """Raise ``CommandRejected`` unless there is room for one more lease of a user."""
        if not self.has_room(self._lease_bytes):
            self._admit_to_store(Counter({Consumer(lease_owner=owner): self._lease_bytes}))

    def admit_budget(self, growth_bytes: int, message: str) -> None:
        """Like :meth:`admit`, but for a table's growth, which does not mark the store full."""
        if growth_bytes > 0 and not self.has_room(growth_bytes):
            raise CommandRejected(
                Status.FULL, message, self.exceeded_by(growth_bytes, self.max_bytes)
            )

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
        return self._exceeded(limit, growth_bytes, max_bytes)

    def largest(self) -> tuple[int, Consumer]:
        """Return the size of the largest consumer, and that consumer."""
        size_bytes, folder = self._usage.folders.largest()
        granted_by = self._leases.granted_by
        count, owner = max(zip(granted_by.values(), granted_by, strict=True), default=(0, ""))
        if count * self._lease_bytes > size_bytes:
            return count * self._lease_bytes, Consumer(lease_owner=owner)
        return size_bytes, Consumer(folder)

    def _may_exceed_a_prefix(self, puts: Sequence[Put | PutOp], most_bytes: int) -> bool:
        """Return False only if no quota of the keys' prefixes has less than ``most_bytes`` left."""
        declarations = self._declarations
        if not declarations.with_quota:
            return False
        for put in puts:
            for declared in declarations.covering(put.key):
                if 0 < declared.limits.quota_bytes < declared.size_bytes + most_bytes:
                    return True
        return False

    def _admit_to_store(self, growths: Counter[Consumer]) -> None:
        """Admit a write by which these consumers grow or shrink. It may mark the store full."""
        growth_bytes = growths.total()
        if not self._alarms:
            if growth_bytes <= 0:
                return
            self.settle()
            if self.has_room(growth_bytes):
                return
            self._fullness.is_full = True
        exceeded = self.exceeded_by(growth_bytes, self.max_bytes)
        assert exceeded is not None, "there is no room"
        if self.has_reserve and not self._alarms and exceeded.largest not in +growths:
            end_bytes = self.max_bytes + reserve_bytes(self.max_bytes)
            left_bytes = end_bytes - self.used_bytes - growth_bytes
            if self._fullness.reserve.take(+growths, left_bytes, self._size_of):
                return
            if exceeded.limit is Limit.FULL:
                exceeded = replace(exceeded, limit=Limit.RESERVE)
        raise CommandRejected(Status.FULL, FULL_MESSAGE, exceeded)

    def _size_of(self, consumer: Consumer) -> int:
        if consumer.lease_owner is None:
            return self._usage.folders.size_of(consumer.folder)
        return self._leases.granted_by.get(consumer.lease_owner, 0) * self._lease_bytes

    def _exceeded(self, limit: Limit, growth_bytes: int, max_bytes: int) -> Exceeded:
        largest_bytes, largest = self.largest()
        return Exceeded(
            limit,
            self.used_bytes,
            max_bytes,
            growth_bytes,
            budgets_bytes=self._budgets_bytes,
            largest=largest if largest_bytes else None,
            largest_bytes=largest_bytes,
        )
