"""What Python clients observed under faults, and the checks of their guarantees.

The reference is the store's own history, which a client without faults reads at the end. Every
write carries a unique number, so each change in that history names the call that caused it.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from itertools import pairwise
from typing import Any, Literal

from msgspec import Struct

from tests.simulator import linearizability
from tests.simulator.linearizability import Operation

PUT, COUNTER, UPDATED, FENCED = "data/put", "data/counter", "data/updated", "data/fenced"
MIRRORED = "data/mirrored/"
LIMITS = {"lock": 1, "leader": 1, "semaphore": 2}
"""How many clients may hold each kind at once."""


class Change(Struct, frozen=True):
    """A put to one key."""

    revision: int
    key: str
    value: Any


class Write(Struct, frozen=True):
    """A call of ``put``, ``increment`` or ``update``. ``result`` is a revision or a count."""

    key: str
    number: int
    outcome: Literal["applied", "rejected", "unknown"]
    result: int = 0


class Hold(Struct, frozen=True):
    """A period during which a client considered itself a holder."""

    kind: str
    token: int
    start_s: float
    end_s: float


class Once(Struct, frozen=True):
    """A call of ``once``. ``is_chosen`` is None if it failed."""

    tick: int
    is_chosen: bool | None


class Registered(Struct, frozen=True):
    """Whether a registration reported its key during a read, and whether the read found it."""

    key: str
    is_registered: bool
    exists: bool


class Mirrored(Struct, frozen=True):
    revision: int
    current: dict[str, Any]


class ClientHistory(Struct):
    """``mirrors`` and ``watches`` hold what each client saw, in order."""

    changes: list[Change] = []
    writes: list[Write] = []
    operations: list[Operation] = []
    holds: list[Hold] = []
    onces: list[Once] = []
    registrations: list[Registered] = []
    mirrors: dict[str, list[Mirrored]] = {}
    watches: dict[str, list[Change]] = {}

    def changes_of(self, key: str) -> list[Change]:
        return [change for change in self.changes if change.key == key]


def violations(history: ClientHistory) -> list[str]:
    checks = (_retries, _updates, _holders, _fencing, _once, _registrations, _mirrors, _watches)
    return [violation for check in (*checks, _registers) for violation in check(history)]


def _registers(history: ClientHistory) -> Iterator[str]:
    """Check that concurrent calls are linearizable."""
    if violation := linearizability.check(history.operations):
        yield str(violation)


def _applied(history: ClientHistory) -> Iterator[tuple[str, int, int]]:
    """Yield the key, number and result of each write that the store applied."""
    for change in history.changes_of(PUT):
        yield PUT, change.value, change.revision
    for before, after in pairwise([0, *(change.value for change in history.changes_of(COUNTER))]):
        yield COUNTER, after - before, after
    for change in history.changes_of(UPDATED):
        yield UPDATED, change.value["number"], change.value["count"]


def _retries(history: ClientHistory) -> Iterator[str]:
    """Check that a write is applied at most once: once if it returned, and not if rejected."""
    results = defaultdict[tuple[str, int], list[int]](list)
    for key, number, result in _applied(history):
        results[key, number].append(result)
    for write in history.writes:
        found = results.pop((write.key, write.number), [])
        if len(found) > 1:
            yield f"{write} was applied {len(found)} times"
        elif write.outcome == "applied" and found != [write.result]:
            yield f"{write} was lost or returned a wrong result: the store has {found}"
        elif write.outcome == "rejected" and found:
            yield f"{write} was applied although it was rejected"
    for key, number in results:
        yield f"no client wrote {number} to {key}"


def _updates(history: ClientHistory) -> Iterator[str]:
    """Check that each ``update`` builds on the value that it replaces."""
    for expected, change in enumerate(history.changes_of(UPDATED), 1):
        if change.value["count"] != expected:
            yield f"update number {expected} was based on an outdated value: {change}"
            return


def _holders(history: ClientHistory) -> Iterator[str]:
    """Check the limit on holders, and that each exclusive holder has a greater token."""
    for kind, limit in LIMITS.items():
        holds = sorted((h for h in history.holds if h.kind == kind), key=lambda h: h.start_s)
        active: list[Hold] = []
        for hold in holds:
            active = [other for other in active if other.end_s > hold.start_s] + [hold]
            if len(active) > limit:
                yield f"too many holders at once: {active}"
        for before, after in pairwise(holds if limit == 1 else ()):
            if after.token <= before.token:
                yield f"the fencing token did not increase from {before} to {after}"


def _fencing(history: ClientHistory) -> Iterator[str]:
    """Check that a write under ``still_held`` is not applied after a later holder's."""
    for before, after in pairwise(history.changes_of(FENCED)):
        if after.value < before.value:
            yield f"a former holder wrote after its successor: {before}, {after}"


def _once(history: ClientHistory) -> Iterator[str]:
    """Check that one caller is chosen for each tick, unless a failed call may have taken it."""
    chosen = Counter(call.tick for call in history.onces if call.is_chosen)
    failed = {call.tick for call in history.onces if call.is_chosen is None}
    for tick in sorted({call.tick for call in history.onces}):
        if chosen[tick] > 1 or not (chosen[tick] or tick in failed):
            yield f"once chose {chosen[tick]} callers for tick {tick}"


def _registrations(history: ClientHistory) -> Iterator[str]:
    for read in history.registrations:
        if read.exists != read.is_registered:
            yield f"a registration disagrees with the store: {read}"


def _mirrors(history: ClientHistory) -> Iterator[str]:
    """Check that a mirror shows the keys as of its revision, never goes back, and catches up."""
    changes = [change for change in history.changes if change.key.startswith(MIRRORED)]

    def state_at(revision: float) -> dict[str, Any]:
        return {c.key.removeprefix(MIRRORED): c.value for c in changes if c.revision <= revision}

    for client, states in history.mirrors.items():
        for state in states:
            if state.current != state_at(state.revision):
                yield f"the mirror of {client} showed a state that never existed: {state}"
        if any(after.revision < before.revision for before, after in pairwise(states)):
            yield f"the mirror of {client} went back"
        if states[-1].current != state_at(float("inf")):
            yield f"the mirror of {client} stayed behind at {states[-1]}"


def _watches(history: ClientHistory) -> Iterator[str]:
    for client, changes in history.watches.items():
        if changes != history.changes:
            yield f"the watch of {client} did not deliver each change once and in order"
