"""The queue of a lock or an election: who claims it, in the order in which they came."""

import asyncio
from asyncio import Future
from bisect import bisect_left, insort
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple, Protocol

from msgspec import Struct

from kvorum.errors import Compacted, Overloaded, WatchEnded
from kvorum.mvcc.commands import Compare, WriteOp
from kvorum.mvcc.types import Event, KeyRange, Outcome, RangePage, Record, single_key
from kvorum.node.types import KeyCount, KeyRead
from kvorum.node.watches.watch import Watch

# --- queue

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


# --- queues:
# Reading queues of claims: all of one, since a part would not tell who holds.
#
# Whoever waits in a queue shares it with all others who wait in it on this node. It is read once,
# and its changes keep it level; so each change costs the same, however long the queue is.

PAGE_KEYS = 1000
CLAIMS_MAX = 10_000
"""On one name, roughly: whoever asks for its holder makes the node look at all of them."""
_ATTEMPTS = 3


class ClaimQueues:
    """For all callers of a node, each of whom looks by the ``store`` that is theirs.

    Whoever may not read all claims on a name is refused, also if others have read them already.
    """

    def __init__(self, watch: Callable[..., Watch], counts: Counts = is_claim) -> None:
        """``watch`` is the node's own, for what all share.

        ``counts`` tells claims among the keys below a name.
        """
        self.watch = watch
        self._counts = counts
        # The last one of more than a page, for all who ask.
        self._long = ClaimQueue(KeyRange(b"", b""), 0, ())
        self._looking = asyncio.Lock()
        self._waited_in: dict[KeyRange, SharedQueue] = {}

    async def has_room(self, store: ClaimStore, claims: KeyRange, key: bytes) -> bool:
        """As this node has it: the bound need not be exact. Whoever is in the queue may stay."""
        queue = await store.count(store.new_request_id(), claims, stale=True)
        if queue.count < CLAIMS_MAX:
            return True
        own = await store.count(store.new_request_id(), single_key(key), stale=True)
        return own.count > 0

    async def look(self, store: ClaimStore, claims: KeyRange) -> ClaimQueue:
        """With everything that was acknowledged before; use it before the next wait."""
        await store.catch_up()
        return await self.look_here(store, claims)

    async def look_here(self, store: ClaimStore, claims: KeyRange) -> ClaimQueue:
        """As this node has it: everything older than a claim is here once the claim is."""
        shared = self._waited_in.get(claims)
        if shared is None:
            return await self.read(store, claims)
        with self.waiting(claims):  # the others may leave meanwhile, and it is closed with the last
            return await shared.now(store)

    @contextmanager
    def waiting(self, claims: KeyRange) -> Iterator[None]:
        """While somebody waits in a queue, looking at it costs no more than has changed there."""
        shared = self._waited_in.setdefault(claims, SharedQueue(self, claims))
        shared.users += 1
        try:
            yield
        finally:
            shared.users -= 1
            if not shared.users:
                shared.close()
                del self._waited_in[claims]

    async def follow(
        self, store: ClaimStore, claims: KeyRange, watch: Callable[..., Watch] | None = None
    ) -> tuple[ClaimQueue, Watch]:
        """A queue of one's own, and a watch of what changes from there on, to be closed.

        Raises ``Overloaded``.
        """
        for _ in range(_ATTEMPTS):
            queue = await self.read(store, claims)
            try:
                changes = (watch or store.watch)(claims, from_revision=queue.revision + 1)
            except Compacted:
                continue  # that revision is forgotten already: read again
            return queue.copy(), changes
        raise Overloaded("history is compacted faster than it can be read; try again")

    # --- reading ---------------------------------------------------------------------------

    async def read(self, store: ClaimStore, claims: KeyRange) -> ClaimQueue:
        """As this node has it; it may be shared with others, so it must not be changed."""
        for attempt in range(1, _ATTEMPTS + 1):
            try:
                return await self._read_pages(store, claims)
            except Compacted:  # meanwhile: the look took a while
                if attempt == _ATTEMPTS:
                    raise
        raise AssertionError("the last attempt returns or raises")

    async def _read_pages(self, store: ClaimStore, claims: KeyRange) -> ClaimQueue:
        """A long queue is read as of one revision; who asks at that one shares what is found."""
        page = await _page(store, claims, 0)
        if not page.more:
            return ClaimQueue(claims, page.revision, page.items, self._counts)
        async with self._looking:
            long = self._long
            if (long.keys, long.revision) == (claims, page.revision):
                await _check(store, claims)
            else:
                items = await _further(store, claims, page)
                long = self._long = ClaimQueue(claims, page.revision, items, self._counts)
        return long


class SharedQueue:
    """One queue for all who wait in it; followed from the second look on: one is often enough."""

    def __init__(self, queues: ClaimQueues, claims: KeyRange) -> None:
        self.users = 0
        self._queues = queues
        self._claims = claims
        self._looks = 0
        self._followed: tuple[ClaimQueue, Watch] | None = None
        self._looking = asyncio.Lock()

    async def now(self, store: ClaimStore) -> ClaimQueue:
        """As this node has it; the next call may change it."""
        revision = store.revision
        self._looks += 1
        if self._looks == 1:
            return await self._queues.read(store, self._claims)
        async with self._looking:
            if self._followed is None or not await _reach(*self._followed, revision):
                self.close()
                queues = self._queues
                try:
                    self._followed = await queues.follow(store, self._claims, queues.watch)
                except Overloaded:  # with watches
                    return await queues.read(store, self._claims)
            await _check(store, self._claims)
            return self._followed[0]

    def close(self) -> None:
        if self._followed is not None:
            self._followed[1].close()
            self._followed = None


async def _reach(queue: ClaimQueue, watch: Watch, revision: int) -> bool:
    """Whether its changes led the queue there; if not, it has to be read anew."""
    try:
        while queue.revision < revision:
            for change in await watch.next(0):
                for event in change.events:
                    queue.apply(event)
            queue.revision = watch.progress
    except WatchEnded:
        return False
    return True


async def _further(store: ClaimStore, claims: KeyRange, page: RangePage) -> list[Item]:
    """That page and all that follow it, with turns for others in between."""
    items, revision = list(page.items), page.revision
    while page.more:
        await asyncio.sleep(0)
        assert page.last is not None, "a page that is not the last one tells where it ended"
        page = await _page(store, KeyRange(page.last + b"\0", claims.end), revision)
        items += page.items
    return items


async def _check(store: ClaimStore, claims: KeyRange) -> None:
    """Refuses whoever may not read, or not any more, what others have read."""
    await _page(store, claims, 0, limit=1)


async def _page(
    store: ClaimStore, keys: KeyRange, revision: int, limit: int = PAGE_KEYS
) -> RangePage:
    """From memory."""
    request_id = store.new_request_id()
    read = await store.range(request_id, keys, revision=revision, limit=limit, stale=True)
    return read.page
