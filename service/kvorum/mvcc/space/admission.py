"""The one rule for whether there is room for a write. It changes nothing.

The state machine applies its decision (:mod:`.quota`). A node runs it over the planned steps of a
revert or an import, to reject them before their first write.

A write that does not grow is admitted, unless an alarm is raised. One that grows must fit the quota
of each of its prefixes, and then the store's. Once a write reaches that, the store is full until it
is relieved (:mod:`kvorum.schemas.space`). Without this hysteresis, writes near the limit would
succeed at random. A full store grows only into its reserve (:mod:`.reserve`), and below format
level 12 not at all.

From level 13, *whether* a write grows is decided with each value padded to 16 bytes, so that
``true`` can always become ``false``. *How much* it needs is still its real size. The old value is
padded too, or shrinking and regrowing one would gain space without end.
"""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from kvorum.mvcc.format_level import FAIR_SHARING_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.space.consumers import Sizes
from kvorum.mvcc.space.declarations import Allowance
from kvorum.mvcc.space.reserve import Reserve
from kvorum.mvcc.space.usage import Growth
from kvorum.mvcc.types import Consumer, Exceeded
from kvorum.schemas.space import Limit, is_relieved, reserve_bytes


class Room(Struct, frozen=True, kw_only=True):
    """All that the rule reads. ``max_bytes`` is the store's quota, or 0 for none."""

    level: int
    max_bytes: int
    used_bytes: int
    budgets_bytes: int  # the part of used_bytes that retention budgets reserve
    has_alarm: bool
    is_full: bool
    reserve: Reserve
    sizes: Sizes


class Totals[Name]:
    """The growth of a write by some name: the real one, and that which decides whether it grows."""

    __slots__ = ("padded", "real")

    def __init__(self) -> None:
        self.real: Counter[Name] = Counter()
        self.padded: Counter[Name] = Counter()

    def add(self, name: Name, size_bytes: int, padding_bytes: int = 0) -> None:
        self.real[name] += size_bytes
        self.padded[name] += size_bytes + padding_bytes


class Demand(NamedTuple):
    """What a write needs of each prefix's quota, and for each consumer of the store."""

    quotas: Totals[Allowance]
    consumers: Totals[Consumer]


class Decision(NamedTuple):
    """The limit that rejects a write, if any, and the room with the full state that follows it."""

    exceeded: Exceeded | None
    room: Room


def demand_of_keys(room: Room, growths: Iterable[Growth]) -> Demand:
    demand, declarations = Demand(Totals(), Totals()), room.sizes.declarations
    is_padded = room.level >= FAIR_SHARING_LEVEL
    for growth in growths:
        padding_bytes = growth.padding_bytes if is_padded else 0
        for allowance in declarations.limiting(growth.key):
            demand.quotas.add(allowance, growth.size_bytes, padding_bytes)
        demand.consumers.add(declarations.consumer_of(growth.key), growth.size_bytes, padding_bytes)
    return demand


def demand_of_lease(owner: str, size_bytes: int) -> Demand:
    demand = Demand(Totals(), Totals())
    demand.consumers.add(Consumer(lease_owner=owner), size_bytes)
    return demand


def decide(room: Room, demand: Demand) -> Decision:
    """Decide on a write that puts a key or grants a lease. Other writes always have room."""
    if exceeded := _exceeded_quota(room, demand.quotas):
        return Decision(exceeded, room)
    consumers = demand.consumers
    growth_bytes, padded_bytes = consumers.real.total(), consumers.padded.total()
    if room.has_alarm:
        return Decision(store_limit(room, growth_bytes), room)
    if padded_bytes <= 0 or not room.max_bytes:
        return Decision(None, room)
    if room.is_full and is_relieved(room.used_bytes, room.max_bytes):
        room = replace(room, is_full=False, reserve=Reserve())
    if not room.is_full and room.used_bytes + growth_bytes <= room.max_bytes:
        return Decision(None, room)
    return _decide_in_full_store(replace(room, is_full=True), consumers)


def store_limit(room: Room, growth_bytes: int) -> Exceeded | None:
    """Return the limit that rejects this growth of the store, if it may not use the reserve."""
    used_bytes, max_bytes = room.used_bytes, room.max_bytes
    if room.has_alarm:
        limit = Limit.ALARM
    elif max_bytes and room.is_full and not is_relieved(used_bytes, max_bytes):
        limit = Limit.FULL
    elif max_bytes and (room.is_full or used_bytes + growth_bytes > max_bytes):
        limit = Limit.STORE
    else:
        return None
    largest_bytes, largest = room.sizes.largest()
    return Exceeded(
        limit,
        used_bytes,
        max_bytes,
        growth_bytes,
        budgets_bytes=room.budgets_bytes,
        largest=largest if largest_bytes else None,
        largest_bytes=largest_bytes,
    )


def _exceeded_quota(room: Room, quotas: Totals[Allowance]) -> Exceeded | None:
    """Return the first quota of a prefix that a write would exceed."""
    for allowance, padded_bytes in quotas.padded.items():
        used_bytes, growth_bytes = room.sizes.used_of(allowance), quotas.real[allowance]
        if padded_bytes > 0 and used_bytes + growth_bytes > allowance.max_bytes:
            limit, prefix = allowance.name
            needed_bytes = _needed_bytes(growth_bytes, padded_bytes)
            return Exceeded(limit, used_bytes, allowance.max_bytes, needed_bytes, prefix=prefix)
    return None


def _decide_in_full_store(room: Room, consumers: Totals[Consumer]) -> Decision:
    growth_bytes = consumers.real.total()
    exceeded = store_limit(room, _needed_bytes(growth_bytes, consumers.padded.total()))
    assert exceeded is not None, "the store is full"
    growing = {consumer: consumers.real[consumer] for consumer in +consumers.padded}
    if room.level < TEAMS_LEVEL or exceeded.largest in growing:
        return Decision(exceeded, room)
    left_bytes = room.max_bytes + reserve_bytes(room.max_bytes) - room.used_bytes - growth_bytes
    reserve = room.reserve.after(growing, left_bytes, room.sizes.size_of)
    if reserve is not None:
        return Decision(None, replace(room, reserve=reserve))
    if exceeded.limit is Limit.FULL:
        exceeded = replace(exceeded, limit=Limit.RESERVE)
    return Decision(exceeded, room)


def _needed_bytes(growth_bytes: int, padded_bytes: int) -> int:
    """Return the size to report for a write that grows, although perhaps only by its padding."""
    return growth_bytes if growth_bytes > 0 else padded_bytes
