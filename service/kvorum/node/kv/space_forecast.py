"""Whether there is room for each step of a revert or an import, so that it does not stop halfway.

A forecast runs the state machine's own rule (:mod:`kvorum.mvcc.space.admission`) on each step, with
the sizes that the earlier steps leave. It holds nothing for the steps, so other writers can still
take the space.

An import can have more steps than fit in a request. Its forecast is then continued from a cursor,
which sums up the earlier steps as two: those while the store had room, and those since.
"""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Iterable, Sequence
from itertools import chain
from typing import Final

from msgspec import DecodeError, Struct, msgpack
from msgspec.structs import replace

from kvorum.errors import InvalidRequest
from kvorum.mvcc.space.admission import Demand, Room, decide, demand_of_keys, store_limit
from kvorum.mvcc.space.consumers import Planned
from kvorum.mvcc.space.declarations import Allowance, DeclaredPrefixes
from kvorum.mvcc.space.reserve import Reserve
from kvorum.mvcc.space.usage import Growth
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Consumer, Exceeded
from kvorum.schemas.space import QUOTA_BYTES_MAX, Limit

_CONSUMERS_KEPT: Final = 128
"""A cursor lists this many of the largest growths singly, and sums the others by their quotas."""

type _Sums = dict[tuple[Consumer | None, tuple[Allowance, ...]], Growth]
"""The total growth of the keys that the rule treats alike, under the name of one of them."""


class Cursor(Struct, frozen=True, array_like=True):
    """The growth of the steps up to the last that left the store with room, and of the rest."""

    with_room: Sequence[Growth] = ()
    while_full: Sequence[Growth] = ()

    def encode(self) -> str:
        return urlsafe_b64encode(msgpack.encode(self)).decode()

    @staticmethod
    def decode(text: str) -> Cursor:
        try:
            return msgpack.decode(urlsafe_b64decode(text), type=Cursor) if text else Cursor()
        except (ValueError, DecodeError, RecursionError) as error:
            raise InvalidRequest("the cursor is not one that a node has returned") from error


class SpaceForecast:
    """Decides on planned steps in turn. ``quota_bytes`` is this node's limit of the store.

    ``exceeded`` is the limit that rejects a step, with the growth of all steps up to the last such
    one. Without ``may_fill``, a step that makes the store full is rejected even if the reserve has
    room for it.
    """

    def __init__(self, machine: StateMachine, quota_bytes: int, *, may_fill: bool = True) -> None:
        self.exceeded: Exceeded | None = None
        self._machine = machine
        self._quota_bytes = quota_bytes
        self._may_fill = may_fill
        room = machine.room(quota_bytes)
        self._is_full, self._reserve = room.is_full, room.reserve
        self._planned, self._planned_bytes = Planned(), 0
        self._with_room: _Sums = {}
        self._while_full: _Sums = {}

    def certainly_fits(self, sizes_bytes: Iterable[int]) -> bool:
        """Return True if no plan is needed: keys of these sizes fit even if nothing is freed."""
        room = self._machine.room(self._quota_bytes)
        if room.sizes.declarations.with_quota:
            return False
        return store_limit(room, sum(sizes_bytes)) is None

    def add_step(self, growths: Iterable[Growth], *, has_put: bool) -> None:
        """Add the growth of each key of the next transaction."""
        present = self._machine.room(self._quota_bytes)
        sums = _summed(present.sizes.declarations, growths)
        demand = demand_of_keys(present, sums.values())
        if has_put:
            self.exceeded = self._decide(present, demand) or self.exceeded
        self._count(demand)
        _add_all(self._while_full, sums)
        if not self._is_full:
            _add_all(self._with_room, self._while_full)
            self._while_full = {}

    def resume(self, cursor: Cursor) -> None:
        """Start after the steps that another forecast has admitted."""
        if cursor.with_room:
            self._is_full, self._reserve = False, Reserve()
            self.add_step(cursor.with_room, has_put=False)
        if cursor.while_full:
            present = self._machine.room(self._quota_bytes)
            growing = +demand_of_keys(present, cursor.while_full).consumers.real
            size_of = replace(present.sizes, planned=self._planned).size_of
            self._is_full = True
            self._reserve = self._reserve.after(growing, QUOTA_BYTES_MAX, size_of) or self._reserve
            self.add_step(cursor.while_full, has_put=False)

    @property
    def cursor(self) -> Cursor:
        return Cursor(_bounded(self._with_room), _bounded(self._while_full))

    def _decide(self, present: Room, demand: Demand) -> Exceeded | None:
        before = replace(
            present,
            used_bytes=present.used_bytes + self._planned_bytes,
            is_full=self._is_full,
            reserve=self._reserve,
            sizes=replace(present.sizes, planned=self._planned),
        )
        exceeded, after = decide(before, demand)
        self._is_full, self._reserve = after.is_full, after.reserve
        if exceeded is None and after.is_full and not (before.is_full or self._may_fill):
            exceeded = store_limit(after, demand.consumers.real.total())
        return None if exceeded is None else self._from_now(present, exceeded)

    def _from_now(self, present: Room, exceeded: Exceeded) -> Exceeded:
        """Restate a step's limit with the present sizes, and the growth of all steps so far."""
        is_of_prefix, name = exceeded.is_of_prefix, (exceeded.limit, exceeded.prefix)
        earlier_bytes = self._planned.by_allowance[name] if is_of_prefix else self._planned_bytes
        growth_bytes = earlier_bytes + exceeded.growth_bytes
        if growth_bytes <= 0:  # Earlier steps have freed more, so only this one explains it.
            return exceeded
        if is_of_prefix:
            used_bytes = exceeded.used_bytes - earlier_bytes
            return replace(exceeded, used_bytes=used_bytes, growth_bytes=growth_bytes)
        restated = store_limit(present, growth_bytes) or exceeded
        return replace(restated, limit=exceeded.limit) if restated.limit is Limit.FULL else restated

    def _count(self, demand: Demand) -> None:
        self._planned_bytes += demand.consumers.real.total()
        self._planned.by_consumer.update(demand.consumers.real)
        for allowance, growth_bytes in demand.quotas.real.items():
            self._planned.by_allowance[allowance.name] += growth_bytes


def _summed(declarations: DeclaredPrefixes, growths: Iterable[Growth]) -> _Sums:
    sums: _Sums = {}
    for growth in growths:
        group = declarations.consumer_of(growth.key), declarations.limiting(growth.key)
        sums[group] = _plus(sums.get(group), growth)
    return sums


def _add_all(sums: _Sums, more: _Sums) -> None:
    for group, growth in more.items():
        sums[group] = _plus(sums.get(group), growth)


def _plus(total: Growth | None, growth: Growth) -> Growth:
    if total is None:
        return growth
    padding_bytes = total.padding_bytes + growth.padding_bytes
    return Growth(total.key, total.size_bytes + growth.size_bytes, padding_bytes)


def _bounded(sums: _Sums) -> list[Growth]:
    ranked = sorted(sums.items(), key=lambda item: -abs(item[1].size_bytes))
    merged: _Sums = {}
    for (_, allowances), growth in ranked[_CONSUMERS_KEPT:]:
        merged[None, allowances] = _plus(merged.get((None, allowances)), growth)
    return [growth for _, growth in chain(ranked[:_CONSUMERS_KEPT], merged.items())]
