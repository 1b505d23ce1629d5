"""Recorded responses to transactions, range reads, locks and watches, and their checks.

Every response has a revision, and the log determines the store's state at each revision. Each
response is checked against that state, and the revisions are checked against real-time order.
Together, the two checks establish strict serializability.
"""

from collections.abc import Sequence
from operator import attrgetter, itemgetter

from msgspec import Struct

from kvorum.mvcc.types import KeyRange, Status
from kvorum.node.kv.watches.feed import Selector
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle
from tests.simulator.plain_store import in_range

type Item = tuple[bytes, bytes, int]
"""A key, its value and its modification revision."""
_REVISION = attrgetter("revision")


class Write(Struct, frozen=True):
    """The response to a write of any kind."""

    request_id: str
    status: Status
    revision: int


class RangeRead(Struct, frozen=True):
    """The result of reading a whole range at one revision."""

    span: KeyRange
    revision: int
    items: Sequence[Item]


class Claimed(Struct, frozen=True):
    """The queue position of ``lease`` for a lock at ``revision``. Position 0 holds the lock."""

    prefix: bytes
    lease: str
    token: int
    position: int
    revision: int


class Guarded(Struct, frozen=True):
    """A write at ``revision`` that was conditional on holding a lock, and succeeded."""

    prefix: bytes
    lease: str
    token: int
    revision: int


class Seen(Struct, frozen=True):
    """The watch events of one revision: keys and their new values, with None for a delete."""

    revision: int
    changes: Sequence[tuple[bytes, bytes | None]]


class Absent(Struct, frozen=True):
    """A key that must not exist at ``revision``."""

    key: bytes
    revision: int


class Told:
    def __init__(self) -> None:
        self.absent: list[Absent] = []
        self.writes: list[Write] = []
        self.refused: list[str] = []
        self.reads: list[RangeRead] = []
        self.claimed: list[Claimed] = []
        self.guarded: list[Guarded] = []


def check_told(oracle: Oracle, told: Told) -> None:
    """Raise :class:`WrongAnswer` unless every recorded response agrees with the log."""
    for write in told.writes:
        result = oracle.results.get(write.request_id)
        if result is None:
            raise WrongAnswer(f"acknowledged, but not in the log: {write}")
        if (write.status, write.revision) != (result.status, result.revision):
            raise WrongAnswer(f"the log says {result}, the client received {write}")
    for request_id in told.refused:
        if request_id in oracle.results:
            raise WrongAnswer(f"{request_id} was rejected, but executed")
    for read in sorted(told.reads, key=_REVISION):
        _check_read(oracle, read)
    for claimed in sorted(told.claimed, key=_REVISION):
        _check_claimed(oracle, claimed)
    for guarded in sorted(told.guarded, key=_REVISION):
        _check_guarded(oracle, guarded)
    _check_tokens(told)
    _check_absent(oracle, told.absent)


def _check_absent(oracle: Oracle, refused: Sequence[Absent]) -> None:
    for absent in refused:
        if oracle.store.key_at(absent.key, absent.revision) is not None:
            raise WrongAnswer(f"a rejected lock request is in the queue: {absent}")


def _check_read(oracle: Oracle, read: RangeRead) -> None:
    keys = oracle.store.at(read.revision)
    expected = [(key, keys[key].value, keys[key].mod_revision) for key in in_range(keys, read.span)]
    if expected != list(read.items):
        raise WrongAnswer(f"{read}, but the log says {expected}")


def _queue(oracle: Oracle, prefix: bytes, revision: int) -> list[tuple[int, bytes]]:
    """Return a lock's queue at a revision as ``(token, lease)`` pairs, oldest first."""
    keys = oracle.store.at(revision)
    return sorted(
        (kept.create_revision, key.removeprefix(prefix))
        for key, kept in keys.items()
        if key.startswith(prefix)
    )


def _check_claimed(oracle: Oracle, claimed: Claimed) -> None:
    queue = _queue(oracle, claimed.prefix, claimed.revision)
    place = (claimed.token, claimed.lease.encode())
    if queue[claimed.position : claimed.position + 1] != [place]:
        raise WrongAnswer(f"{claimed}, but the queue was {queue}")


def _check_guarded(oracle: Oracle, guarded: Guarded) -> None:
    queue = _queue(oracle, guarded.prefix, guarded.revision - 1)
    if queue[:1] != [(guarded.token, guarded.lease.encode())]:
        raise WrongAnswer(f"{guarded} succeeded, but the queue was {queue}")


def _check_tokens(told: Told) -> None:
    """Check that fencing tokens never decrease across a lock's holders and their writes."""
    acts: list[Claimed | Guarded] = [claim for claim in told.claimed if claim.position == 0]
    acts += told.guarded
    before: dict[bytes, Claimed | Guarded] = {}
    for act in sorted(acts, key=_REVISION):
        other = before.get(act.prefix)
        if other is not None and act.token < other.token:
            raise WrongAnswer(f"{act} comes after {other}")
        before[act.prefix] = act


def check_seen(
    oracle: Oracle, wanted: Selector, seen: Sequence[Seen], gaps: Sequence[tuple[int, int]]
) -> None:
    """Check that a watcher received every matching event from revision 1, in order.

    ``gaps`` lists half-open revision ranges that were reported as compacted. Raises
    :class:`WrongAnswer`.
    """
    span, is_wanted = wanted.keys, {True: wanted.puts, False: wanted.deletes}
    expected = []
    for revision, made in enumerate(oracle.store.events, 1):
        missed = any(start <= revision < end for start, end in gaps)
        keys = () if missed else in_range(made, span)
        new = [(key, made[key]) for key in keys if is_wanted[made[key] is not None]]
        if new:
            expected.append((revision, [(key, kept.value if kept else None) for key, kept in new]))
    found = [(event.revision, sorted(event.changes, key=itemgetter(0))) for event in seen]
    if found == expected:
        return
    at = 0
    while found[at : at + 1] == expected[at : at + 1]:
        at += 1
    raise WrongAnswer(
        f"a watcher of {span} saw {found[at : at + 2]} where the log says {expected[at : at + 2]}"
    )
