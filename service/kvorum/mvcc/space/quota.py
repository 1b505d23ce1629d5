"""Admits the writes of a batch by the rule in :mod:`.admission`, and records a full store.

Most writes are far from every limit, which an upper bound of their size shows without the rule. The
store's quota is not replicated state: it comes with each batch.
"""

from collections.abc import Iterable, Sequence

from kvorum.mvcc.commands import UNSTAMPED, Put, PutOp, Stamp
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.leases.lease_table import LEASES, lease_cost_bytes
from kvorum.mvcc.space.admission import (
    Demand,
    Room,
    decide,
    demand_of_keys,
    demand_of_lease,
    store_limit,
)
from kvorum.mvcc.space.consumers import Sizes
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.space.fullness_tables import ALARMS, FULLNESS
from kvorum.mvcc.space.usage import Cost, charge_of_put, cost_of, growth_between, padded
from kvorum.mvcc.table import State
from kvorum.mvcc.types import (
    FULL_MESSAGE,
    PREFIX_FULL_MESSAGE,
    CommandRejected,
    Status,
)
from kvorum.schemas.space import KEY_BYTES, LEASE_BYTES, is_relieved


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
        "_level",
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
        self._level = state.level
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
        """Read the sizes again, after a change to the level or to any table but keys and leases."""
        self._lease_bytes = lease_cost_bytes(state.level)
        self._level = state.level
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
        costs = [(put.key, padded(charge_of_put(put), len(put.value))) for put in puts]
        costs += [(key, Cost()) for key in deleted]
        store, room = self._store, self.room(self.max_bytes)
        growths = [growth_between(key, cost_of(key, store.get(key)), new) for key, new in costs]
        self._apply(room, demand_of_keys(room, growths))

    def admit_put(self, put: Put) -> None:
        """Like :meth:`admit`, but faster, for a put that is no larger than the batch's entry."""
        most_bytes = KEY_BYTES + LEASE_BYTES + self._entry_bytes
        if not self.has_room(most_bytes) or (
            self._declarations.with_quota and self._may_exceed_a_prefix((put,), most_bytes)
        ):
            self.admit((put,))

    def admit_lease(self, owner: str) -> None:
        """Raise ``CommandRejected`` unless there is room for one more lease of a user."""
        if not self.has_room(self._lease_bytes):
            self._apply(self.room(self.max_bytes), demand_of_lease(owner, self._lease_bytes))

    def admit_budget(self, growth_bytes: int, message: str) -> None:
        """Like :meth:`admit`, but for a table's growth, which does not mark the store full."""
        if growth_bytes > 0 and not self.has_room(growth_bytes):
            exceeded = store_limit(self.room(self.max_bytes), growth_bytes)
            raise CommandRejected(Status.FULL, message, exceeded)

    def room(self, max_bytes: int) -> Room:
        """Return what the rule reads, for a store that has this quota."""
        leases = self._leases.granted_by
        return Room(
            level=self._level,
            max_bytes=max_bytes,
            used_bytes=self.used_bytes,
            budgets_bytes=self._budgets_bytes,
            has_alarm=self.has_alarm,
            is_full=self._fullness.is_full,
            reserve=self._fullness.reserve,
            sizes=Sizes(self._usage.folders, self._declarations, leases, self._lease_bytes),
        )

    def _may_exceed_a_prefix(self, puts: Sequence[Put | PutOp], most_bytes: int) -> bool:
        """Return False only if no quota of the keys' prefixes has less than ``most_bytes`` left."""
        declarations = self._declarations
        if not declarations.with_quota:
            return False
        for put in puts:
            for each in declarations.limiting(put.key):  # ``used_bytes`` would cost a call.
                if each.max_bytes < each.first.size_bytes + each.second.size_bytes + most_bytes:
                    return True
        return False

    def _apply(self, room: Room, demand: Demand) -> None:
        """Record the rule's decision, and raise it if it is a rejection."""
        exceeded, after = decide(room, demand)
        self._fullness.is_full, self._fullness.reserve = after.is_full, after.reserve
        if exceeded is not None:
            message = PREFIX_FULL_MESSAGE if exceeded.is_of_prefix else FULL_MESSAGE
            raise CommandRejected(Status.FULL, message, exceeded)
