"""Simulated clients that retry each write until it is acknowledged."""

from bisect import bisect_right
from random import Random
from typing import Final

from msgspec import Struct

from kvorum.testing.groups.directory import Place
from kvorum.testing.groups.host import Host
from kvorum.testing.groups.keeper import Keeper
from kvorum.testing.groups.network import TURN_MS
from kvorum.testing.groups.ranges import Group, Key, Outcome, Span, Write, encode
from kvorum.testing.groups.replica import Replica
from kvorum.testing.groups.witness import Witness

RETRY_TURNS: Final = 500 // TURN_MS
"""A client retries after this many turns without a response."""
LOOKS_TURNS: Final = 3
"""The retry delay after a rejection, in turns."""


class Load(Struct, frozen=True):
    """A write load on the keys in ``span``. Each put stores a value of ``size_kib``."""

    writes_per_s: float
    span: Span
    size_kib: int = 64
    deletes: float = 0.0
    """The fraction of writes that are deletes."""


class _Open(Struct):
    write: Write
    began: int
    due: int
    tries: int = 0


class Crowd:
    def __init__(
        self, hosts: dict[str, Host], keeper: Keeper, witness: Witness, random: Random
    ) -> None:
        self.load: Load | None = None
        self.acknowledged = 0
        self.longest_turns = 0
        """The highest write latency so far, in turns."""
        self._hosts = hosts
        self._keeper = keeper
        self._witness = witness
        self._random = random
        self._open: dict[Key, _Open] = {}
        self._versions: dict[Key, int] = {}
        self._writes_due = 0.0
        self._now = 0
        self._places: list[tuple[Key, Group, Place]] = []  # Cached from the directory.
        self._leaders: dict[Group, str] = {}

    @property
    def open(self) -> int:
        """The number of unacknowledged writes."""
        return len(self._open)

    def turn(self, now: int) -> None:
        self._now = now
        if self.load is not None:
            self._writes_due += self.load.writes_per_s * TURN_MS / 1000
            while self._writes_due >= 1:
                self._writes_due -= 1
                self._begin(self.load, now)
        for call in [call for call in self._open.values() if call.due <= now]:
            self._try(call, now)

    def _begin(self, load: Load, now: int) -> None:
        key = self._random.randrange(load.span.start, load.span.end)
        if key in self._open:
            return  # At most one write per key is in flight.
        version = self._versions[key] = self._versions.get(key, 0) + 1
        size_kib = 0 if self._random.random() < load.deletes else load.size_kib
        self._open[key] = _Open(Write(key, version, size_kib), now, now)

    def _try(self, one: _Open, now: int) -> None:
        if one.tries or not self._places:
            self._look_up()
        one.tries += 1
        one.due = now + RETRY_TURNS
        if not self._places:
            return
        at = bisect_right(self._places, one.write.key, key=lambda place: place[0]) - 1
        _, group, place = self._places[at]

        def answer(outcome: Outcome | None) -> None:
            self._on_response(one, now, outcome)

        def ask(replica: Replica) -> None:
            hint = replica.leader_address
            if hint is not None:
                self._leaders[group] = hint
            replica.propose(encode(one.write), answer)

        name = self._leaders.get(group) or self._random.choice(place.nodes)
        if not self._hosts[name].ask(group, ask):
            self._leaders.pop(group, None)
            one.due = now + LOOKS_TURNS

    def _on_response(self, one: _Open, tried: int, outcome: Outcome | None) -> None:
        key, version = one.write.key, one.write.version
        if outcome is not Outcome.DONE:
            one.due = min(one.due, tried + LOOKS_TURNS)
            return
        self._witness.acknowledged(key, version)
        if self._open.get(key) is one:
            del self._open[key]
            self.acknowledged += 1
            self.longest_turns = max(self.longest_turns, self._now - one.began)

    def _look_up(self) -> None:
        directory = self._keeper.directory
        if directory is not None:
            places = directory.places.items()
            self._places = sorted(
                ((place.span.start, group, place) for group, place in places),
                key=lambda found: found[0],
            )
