"""The queue of a lock or an election: who claims it, in the order in which they came."""

import asyncio
from asyncio import Future
from bisect import bisect_left, insort
from collections.abc import Awaitable, Callable, Sequence
from typing import NamedTuple, Protocol

from msgspec import Struct

from kvorum.errors import Compacted, Overloaded, WatchEnded
from kvorum.mvcc.commands import Compare, WriteOp
from kvorum.mvcc.types import Event, KeyRange, Outcome, Record, single_key
from kvorum.node.reads.read_results import KeyCount, KeyRead
from kvorum.node.watches.watch import Watch

_CROWDED_S = 1.0
"""Between two looks while there are too many watches for another one."""

Item = tuple[bytes, Record]
Counts = Callable[[bytes, Record], bool]


class ClaimStore(Protocol):
    """What claims need of the service."""

    @property
    def revision(self) -> int: ...

    def new_request_id(self) -> str: ...

    def write(
        self, request_id: str, compares: Sequence[Compare], then: Sequence[WriteOp]
    ) -> "Future[Outcome]": ...

    def catch_up(self) -> "Future[None]": ...

    def range(
        self,
        request_id: str,
        keys: KeyRange,
        *,
        revision: int = 0,
        limit: int,
        stale: bool = False,
    ) -> "Future[KeyRead]": ...

    def count(
        self, request_id: str, keys: KeyRange, *, stale: bool = False
    ) -> Awaitable[KeyCount]: ...

    def watch(self, keys: KeyRange, *, from_revision: int) -> Watch: ...

    def grant_lease(self, request_id: str, lease: str, ttl_ms: int) -> "Future[Outcome]": ...

    def keep_alive(self, request_id: str, lease: str) -> "Future[Outcome]": ...

    def revoke_lease(self, request_id: str, lease: str) -> "Future[Outcome]": ...


class Claim(Struct, frozen=True, gc=False):
    """Somebody's place in the queue of a lock or an election.

    ``token`` (the claim's create revision) grows from each holder to the next: whoever guards
    something with the lock refuses a token smaller than one that it has seen. ``position`` 0
    holds the lock, or leads.
    """

    name: str
    lease: str
    token: int
    position: int
    value: bytes  # JSON text
    revision: int

    @property
    def is_held(self) -> bool:
        return self.position == 0


class Place(NamedTuple):
    """``before``: the key of the claim that comes right before; None for the first."""

    position: int
    record: Record
    before: bytes | None


def is_claim(key: bytes, record: Record) -> bool:
    """It ends with the lease that it is named after.

    Keys that somebody else made there are no claims: nobody would ever end them.
    """
    return bool(record.lease) and key.endswith(b"/" + record.lease.encode())


def _age(key: bytes, record: Record) -> tuple[int, bytes]:
    """By which claims are in order; the key decides between those of one transaction."""
    return record.create_revision, key


class ClaimQueue:
    """All claims on a name, as they were at ``revision``, first come first.

    A change of one claim costs next to nothing, however many there are.
    """

    __slots__ = ("_counts", "_order", "_records", "keys", "revision")

    def __init__(
        self, keys: KeyRange, revision: int, items: Sequence[Item], counts: Counts = is_claim
    ) -> None:
        """``counts`` tells the claims among the keys."""
        self.keys = keys
        self.revision = revision
        self._counts = counts
        self._records = {key: record for key, record in items if counts(key, record)}
        self._order = sorted(_age(*item) for item in self._records.items())

    def __len__(self) -> int:
        return len(self._order)

    def items(self, limit: int) -> list[Item]:
        """The first so many."""
        return [(key, self._records[key]) for _, key in self._order[:limit]]

    def first(self) -> Item | None:
        """Whoever holds, or leads."""
        return self.items(1)[0] if self._order else None

    def place(self, key: bytes) -> Place | None:
        """Of the claim with that key, if there is one."""
        record = self._records.get(key)
        if record is None:
            return None
        position = bisect_left(self._order, _age(key, record))
        before = self._order[position - 1][1] if position else None
        return Place(position, record, before)

    def copy(self) -> "ClaimQueue":
        """One that changes by itself."""
        return ClaimQueue(self.keys, self.revision, self.items(len(self)), self._counts)

    def apply(self, event: Event) -> None:
        """A key of the range has changed."""
        former, record = self._records.pop(event.key, None), event.record
        if former is not None:
            del self._order[bisect_left(self._order, _age(event.key, former))]
        if record is not None and self._counts(event.key, record):
            self._records[event.key] = record
            insort(self._order, _age(event.key, record))


async def until_gone(store: ClaimStore, key: bytes, revision: int, timeout_s: float) -> None:
    """Wait until ``key`` is deleted, at most so long; it was there at ``revision``.

    Only the claim right before one's own matters: not everyone is woken at every turn. It may end
    earlier: whoever waits looks at the queue again.
    """
    try:
        watch = store.watch(single_key(key), from_revision=revision + 1)
    except Compacted:
        return  # a long time passed since that revision was read
    except Overloaded:
        await asyncio.sleep(min(timeout_s, _CROWDED_S))
        return
    try:
        await watch.next(timeout_s)
    except WatchEnded:
        return
    finally:
        watch.close()
