"""Locks and elections: queues of claims, which are keys bound to leases.

A claim of lease ``l`` on ``name`` is the key ``<prefix><name, quoted>/<l>``, made only if it
does not exist. Whoever's key was created first holds the lock, or leads; the others follow in
the order in which they came. When a lease ends its claims are deleted, like any key of it, so
the replicated store needs to know nothing of locks. That a lock is held is true in the log's
time, not at its holder, who may be cut off; hence the tokens (see :class:`Claim`).
"""

import asyncio
import logging
from asyncio import Future
from bisect import bisect_left, insort
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from hashlib import sha256
from math import inf
from typing import Generic, NamedTuple, Protocol, TypeVar
from urllib.parse import quote_from_bytes, unquote

from msgspec import Struct

from kvorum.errors import (
    Compacted,
    Conflict,
    Full,
    InvalidRequest,
    KvorumError,
    LeaseNotFound,
    NoLeader,
    OutcomeUnknown,
    Overloaded,
    PermissionDenied,
    Rejected,
    WatchEnded,
)
from kvorum.mvcc.commands import Compare, DeleteOp, Field, PutOp, Relation, WriteOp
from kvorum.mvcc.types import (
    Event,
    KeyRange,
    Outcome,
    RangePage,
    Record,
    Repeated,
    Status,
    prefix_range,
    single_key,
)
from kvorum.node.types import KeyCount, KeyRead
from kvorum.node.watches.watch import Watch
from kvorum.node.writes import check_lease_id

# --- lock_queue:
# The queue of a lock or an election: who claims it, in the order in which they came.

# --- queue

_CROWDED_S = 1.0
"""Between two looks while there are too many watches for another one."""

Item = tuple[bytes, Record]
Counts = Callable[[bytes, Record], bool]


class LockStore(Protocol):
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


class QueueEntry(Struct, frozen=True, gc=False):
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


class WaitQueue:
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

    def copy(self) -> "WaitQueue":
        """One that changes by itself."""
        return WaitQueue(self.keys, self.revision, self.items(len(self)), self._counts)

    def apply(self, event: Event) -> None:
        """A key of the range has changed."""
        former, record = self._records.pop(event.key, None), event.record
        if former is not None:
            del self._order[bisect_left(self._order, _age(event.key, former))]
        if record is not None and self._counts(event.key, record):
            self._records[event.key] = record
            insort(self._order, _age(event.key, record))


async def wait_for_delete(store: LockStore, key: bytes, revision: int, timeout_s: float) -> None:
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
QUEUE_LENGTH_MAX = 10_000
"""On one name, roughly: whoever asks for its holder makes the node look at all of them."""
_ATTEMPTS = 3


class WaitQueues:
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
        self._long = WaitQueue(KeyRange(b"", b""), 0, ())
        self._looking = asyncio.Lock()
        self._waited_in: dict[KeyRange, SharedQueue] = {}

    async def has_room(self, store: LockStore, claims: KeyRange, key: bytes) -> bool:
        """As this node has it: the bound need not be exact. Whoever is in the queue may stay."""
        queue = await store.count(store.new_request_id(), claims, stale=True)
        if queue.count < QUEUE_LENGTH_MAX:
            return True
        own = await store.count(store.new_request_id(), single_key(key), stale=True)
        return own.count > 0

    async def read_linearizable(self, store: LockStore, claims: KeyRange) -> WaitQueue:
        """With everything that was acknowledged before; use it before the next wait."""
        await store.catch_up()
        return await self.read_local(store, claims)

    async def read_local(self, store: LockStore, claims: KeyRange) -> WaitQueue:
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
        self, store: LockStore, claims: KeyRange, watch: Callable[..., Watch] | None = None
    ) -> tuple[WaitQueue, Watch]:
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

    async def read(self, store: LockStore, claims: KeyRange) -> WaitQueue:
        """As this node has it; it may be shared with others, so it must not be changed."""
        for attempt in range(1, _ATTEMPTS + 1):
            try:
                return await self._read_pages(store, claims)
            except Compacted:  # meanwhile: the look took a while
                if attempt == _ATTEMPTS:
                    raise
        raise AssertionError("the last attempt returns or raises")

    async def _read_pages(self, store: LockStore, claims: KeyRange) -> WaitQueue:
        """A long queue is read as of one revision; who asks at that one shares what is found."""
        page = await _page(store, claims, 0)
        if not page.more:
            return WaitQueue(claims, page.revision, page.items, self._counts)
        async with self._looking:
            long = self._long
            if (long.keys, long.revision) == (claims, page.revision):
                await _check_read_permission(store, claims)
            else:
                items = await _further(store, claims, page)
                long = self._long = WaitQueue(claims, page.revision, items, self._counts)
        return long


class SharedQueue:
    """One queue for all who wait in it; followed from the second look on: one is often enough."""

    def __init__(self, queues: WaitQueues, claims: KeyRange) -> None:
        self.users = 0
        self._queues = queues
        self._claims = claims
        self._looks = 0
        self._followed: tuple[WaitQueue, Watch] | None = None
        self._looking = asyncio.Lock()

    async def now(self, store: LockStore) -> WaitQueue:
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
            await _check_read_permission(store, self._claims)
            return self._followed[0]

    def close(self) -> None:
        if self._followed is not None:
            self._followed[1].close()
            self._followed = None


async def _reach(queue: WaitQueue, watch: Watch, revision: int) -> bool:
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


async def _further(store: LockStore, claims: KeyRange, page: RangePage) -> list[Item]:
    """That page and all that follow it, with turns for others in between."""
    items, revision = list(page.items), page.revision
    while page.more:
        await asyncio.sleep(0)
        assert page.last is not None, "a page that is not the last one tells where it ended"
        page = await _page(store, KeyRange(page.last + b"\0", claims.end), revision)
        items += page.items
    return items


async def _check_read_permission(store: LockStore, claims: KeyRange) -> None:
    """Refuses whoever may not read, or not any more, what others have read."""
    await _page(store, claims, 0, limit=1)


async def _page(
    store: LockStore, keys: KeyRange, revision: int, limit: int = PAGE_KEYS
) -> RangePage:
    """From memory."""
    request_id = store.new_request_id()
    read = await store.range(request_id, keys, revision=revision, limit=limit, stale=True)
    return read.page


# --- locks

# --- leader_watch:
# Following who leads: from the changes of the claims, without reading them again.

Leader = TypeVar("Leader")


class LeaderWatch(Generic[Leader]):
    """For one reader, who closes it; front ends make it with what ``WaitQueues.follow`` gives."""

    def __init__(
        self, queue: WaitQueue, watch: Watch, show: Callable[[Item | None], Leader]
    ) -> None:
        """``watch`` begins right after the revision of ``queue``, which nobody else may change.

        ``show`` makes of the first claim, or of none, what is told; equal ones are told once.
        """
        self._queue = queue
        self._watch = watch
        self._show = show
        self.leader = show(queue.first())
        """As of the last call of :meth:`next`."""

    async def next(self, timeout_s: float) -> list[Leader]:
        """Every new leader, and every new value of one, in order; [] if there is none in time.

        Raises :class:`~kvorum.errors.WatchEnded`.
        """
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + timeout_s
        while True:
            changes = await self._watch.next(max(0, deadline_s - loop.time()))
            leaders = [self.leader for change in changes if self._changes_leader(change.events)]
            if leaders or not changes:
                return leaders

    def close(self) -> None:
        """May be called twice."""
        self._watch.close()

    def _changes_leader(self, events: tuple[Event, ...]) -> bool:
        for event in events:
            self._queue.apply(event)
        former, self.leader = self.leader, self._show(self._queue.first())
        return self.leader != former


# --- new_lease:
# Leases that are granted for one claim: renewed while it waits, revoked if nobody can use them.

_PAUSE_S = 1.0
_PAUSE_S_MAX = 1800.0
"""Pauses between attempts double: the last one is made after about half an hour."""
_log = logging.getLogger("kvorum.node")


def lease_id_for(request_id: str) -> str:
    """The id of a lease that a request makes without naming it: repeated, it means the same."""
    return sha256(request_id.encode()).hexdigest()[:16]


def claim_of_request(request_id: str) -> str:
    """The id of the write that claims under that lease: repeated, it claims nothing again."""
    return "claim-" + sha256(request_id.encode()).hexdigest()[:32]


async def grant(store: LockStore, request_id: str, lease: str, ttl_ms: int) -> bool:
    """Whether it is new: a repeated request has it already.

    Raises ``Full`` and ``Conflict``: there is no such lease for this request then.
    """
    outcome = await store.grant_lease(request_id, lease, ttl_ms)
    if outcome.status is Status.FULL:
        raise Full(outcome.message)
    if outcome.changed:  # keys, which no grant does
        raise Conflict(
            f"a request of another kind used the Idempotency-Key {request_id} before; nothing "
            "was applied now: choose a new key"
        )
    if outcome.status is not Status.SUCCESS:
        raise Conflict(f"no lease could be made for this claim: {outcome.message}")
    return type(outcome) is not Repeated


class LeaseRenewal:
    """Of a lease whose client cannot renew it yet: the answer tells its id."""

    def __init__(self, store: LockStore, lease: str, ttl_ms: int, renewed_s: float) -> None:
        """``renewed_s``: when its time began, by the event loop's clock."""
        self._store = store
        self._lease = lease
        self._ttl_s = ttl_ms / 1000
        self._renewed_s = renewed_s

    async def renew_if_due(self) -> float:
        """Renew the lease if a third of its time is over; the seconds until the next third is.

        Raises ``Conflict`` if it has ended, and ``Rejected`` if nobody confirms that it lives on.
        """
        if self._age_s() >= self._ttl_s / 3:
            await self._renew()
        return max(0.0, self._ttl_s / 3 - self._age_s())

    async def hand_over(self) -> None:
        """To the client, which has nearly all of its time from now on. Raises as ``go_on``."""
        if self._age_s() > self._ttl_s / 10:
            await self._renew()

    async def _renew(self) -> None:
        began_s = asyncio.get_running_loop().time()
        try:
            outcome = await self._store.keep_alive(self._store.new_request_id(), self._lease)
        except OutcomeUnknown as error:  # of the renewal, which says nothing of the claim
            raise NoLeader(
                f"the lease {self._lease} of the claim could not be renewed in time"
            ) from error
        if outcome.status is Status.LEASE_NOT_FOUND:
            raise Conflict(f"the claim is gone: its lease {self._lease} has ended")
        self._renewed_s = began_s

    def _age_s(self) -> float:
        return asyncio.get_running_loop().time() - self._renewed_s


async def withdraw(store: LockStore, key: bytes, revision: int) -> bool:
    """Whether the claim made at ``revision`` is certainly gone.

    If not it goes later, unless :func:`keep` is faster. A later claim under the same key stays.
    """
    try:
        await _delete(store, key, revision)
    except KvorumError:
        withdraw_in_background(store, key, revision)
        return False
    return True


def withdraw_in_background(store: LockStore, key: bytes, revision: int) -> None:
    """As :func:`withdraw`, without waiting."""
    _insist(lambda: _delete(store, key, revision), f"the claim {key!r}")


def _delete(store: LockStore, key: bytes, revision: int) -> "Future[Outcome]":
    unchanged = _unchanged_since(key, revision)
    return store.write(store.new_request_id(), (unchanged,), (DeleteOp(key),))


async def keep(store: LockStore, key: bytes, lease: str) -> None:
    """Once this is done :func:`withdraw` does nothing more, on any node.

    The claim is written again as it is. What its holder has proclaimed since stays.
    """
    read = await store.range(store.new_request_id(), single_key(key), limit=1, stale=True)
    for _, record in read.page.items:
        again = PutOp(key, record.value, lease)
        unchanged = _unchanged_since(key, record.create_revision)
        outcome = await store.write(store.new_request_id(), (unchanged,), (again,))
        if outcome.status is Status.FULL:
            raise Full(outcome.message)


def _unchanged_since(key: bytes, revision: int) -> Compare:
    return Compare(key, Field.MOD_REVISION, Relation.EQUAL, revision)


def revoke(store: LockStore, lease: str) -> None:
    """Without waiting."""
    _insist(lambda: store.revoke_lease(store.new_request_id(), lease), f"the lease {lease}")


def _insist(
    attempt: Callable[[], "Future[Outcome]"], ended: str, pause_s: float = _PAUSE_S
) -> None:
    """Nobody waits for the end of ``ended``; if an attempt fails, another follows after a pause."""

    def follow_up(done: "Future[Outcome]") -> None:
        if not done.cancelled() and (error := done.exception()) is not None:
            again(error)

    def again(error: BaseException) -> None:
        if pause_s > _PAUSE_S_MAX or isinstance(error, InvalidRequest):
            _log.warning("%s, which nobody needs, lives until its time is over: %s", ended, error)
            return
        _log.debug("%s, which nobody needs, is still there: %s", ended, error)
        asyncio.get_running_loop().call_later(pause_s, _insist, attempt, ended, 2 * pause_s)

    try:
        attempt().add_done_callback(follow_up)
    except KvorumError as error:
        again(error)


# --- claims

_LOOKS_PER_TURN = 64
_LOOK_S = 3.0
"""Whoever waits looks at the queue so often: the lease of the claim may have ended."""


class LockService:
    """All claims under one prefix. Names are any text; requests fail as writes and reads do."""

    def __init__(self, prefix: bytes, store: LockStore, queues: WaitQueues) -> None:
        """For one caller; ``queues`` are those of the node."""
        self._prefix = prefix
        self._store = store
        self._queues = queues

    async def acquire(
        self,
        name: str,
        lease: str,
        value: bytes = b"null",
        *,
        wait_s: float,
        queue: bool = True,
        request_id: str = "",
    ) -> QueueEntry:
        """Claim, and wait for at most ``wait_s`` until the claim holds.

        The claim stays in the queue if it does not hold by then, as long as its lease lives;
        whoever asks again with the same lease keeps the place. With ``queue`` False there is
        no waiting, and no claim either unless it holds: ``Conflict`` names the holder.
        Raises ``LeaseNotFound``, ``Overloaded`` if ``CLAIMS_MAX`` wait, ``Conflict`` if the
        claim is gone while it waits, and ``OutcomeUnknown`` if this node cannot wait any longer.
        """
        check_lease_id(lease)
        request_id = request_id or self._store.new_request_id()
        await self._check_room(name, lease)
        try:
            outcome = await self._claim(request_id, name, lease, value, queue=queue)
        except OutcomeUnknown as error:
            raise OutcomeUnknown(str(error), request_id=request_id, is_told=False) from error
        try:
            return await self._turn(name, lease, outcome, wait_s=wait_s, queue=queue)
        except Rejected as error:
            raise _still_queued(request_id) from error

    async def _turn(
        self,
        name: str,
        lease: str,
        outcome: Outcome,
        *,
        wait_s: float,
        queue: bool,
        renewal: LeaseRenewal | None = None,
    ) -> QueueEntry:
        """What follows a claim that was written; ``Rejected`` leaves it where it is."""
        if not queue and outcome.status is Status.OTHERWISE:
            claim, _ = await self._place(name, lease)
            if claim is None:
                raise await self._taken(name)
        with self._queues.waiting(self._range(name)):
            return await self._wait(name, lease, wait_s, renewal)

    async def _wait(
        self, name: str, lease: str, wait_s: float, renewal: LeaseRenewal | None
    ) -> QueueEntry:
        """Until the claim holds or time is up; ``Conflict`` if there is none (any more)."""
        is_first_look = True
        deadline_s = asyncio.get_running_loop().time() + wait_s
        while True:
            claim, before = await self._place(name, lease)
            left_s = deadline_s - asyncio.get_running_loop().time()
            if claim is not None and (claim.is_held or left_s <= 0):
                if renewal is not None:
                    await renewal.hand_over()
                return claim
            if claim is None:
                if is_first_look:
                    raise Conflict(
                        f"the claim of lease {lease} on {name!r} is gone: this request was carried "
                        "out before, and the claim released since, or the lease has just ended; "
                        "ask under a new key"
                    )
                raise Conflict(
                    f"the claim of lease {lease} on {name!r} is gone: the lease has ended, or "
                    "somebody released it"
                )
            assert before is not None, "whoever does not hold comes after somebody"
            pause_s = min(left_s, _LOOK_S)
            if renewal is not None:
                pause_s = min(pause_s, await renewal.renew_if_due())
            await wait_for_delete(self._store, before, claim.revision, pause_s)
            is_first_look = False

    async def acquire_with_new_lease(
        self,
        name: str,
        ttl_ms: int,
        value: bytes = b"null",
        *,
        wait_s: float,
        queue: bool = True,
        request_id: str,
        is_repeatable: bool,
    ) -> QueueEntry:
        """As :meth:`acquire`, with a lease that is granted for it and revoked if it fails.

        The lease is renewed until this returns. Repeated under the same ``request_id`` it means the
        same lease. If it is cancelled, the lease lives on only if ``is_repeatable``: the client
        chose the id, and can ask again. If this node cannot wait any longer, the client is told the
        id (``OutcomeUnknown``) unless the claim is certainly gone. Raises ``Full`` and ``Conflict``
        also if no lease can be granted.
        """
        lease = lease_id_for(request_id)
        await self._check_room(name, lease)  # or each refusal would leave a lease behind
        try:
            began_s = asyncio.get_running_loop().time()
            is_new = await grant(self._store, request_id, lease, ttl_ms)
            renewal = LeaseRenewal(self._store, lease, ttl_ms, began_s if is_new else -inf)
            claimed: Outcome | None = None
            try:
                claiming = claim_of_request(request_id)
                claimed = await self._claim(claiming, name, lease, value, queue=queue)
                if not is_new:
                    await keep(self._store, self._key(name, lease), lease)
                return await self._turn(
                    name, lease, claimed, wait_s=wait_s, queue=queue, renewal=renewal
                )
            except Rejected as error:
                if claimed is not None:
                    key = self._key(name, lease)
                    if is_repeatable or not await withdraw(self._store, key, claimed.revision):
                        raise _still_queued(request_id) from error
                if not is_repeatable:  # else the same request comes again, and means this lease
                    revoke(self._store, lease)
                raise
            except (Conflict, Full, PermissionDenied):
                revoke(self._store, lease)
                raise
        except OutcomeUnknown as error:
            raise OutcomeUnknown(str(error), request_id=request_id, is_told=False) from error
        except asyncio.CancelledError:
            if not is_repeatable:
                revoke(self._store, lease)
            raise

    async def release(self, name: str, lease: str, request_id: str = "") -> bool:
        """Give up the claim, or the place in the queue; whether there was one."""
        check_lease_id(lease)
        request_id = request_id or self._store.new_request_id()
        outcome = await self._store.write(request_id, (), (DeleteOp(self._key(name, lease)),))
        return outcome.changed > 0

    async def proclaim(
        self, name: str, lease: str, value: bytes, request_id: str = ""
    ) -> QueueEntry:
        """The holder changes its value, and keeps its token. ``Conflict`` for anybody else."""
        claim, _ = await self._place(name, lease)
        if claim is None or not claim.is_held:
            raise Conflict(f"the lease {lease} does not hold {name!r}: only its holder may speak")
        key = self._key(name, lease)
        outcome = await self._store.write(
            request_id or self._store.new_request_id(),
            (Compare(key, Field.CREATE_REVISION, Relation.EQUAL, claim.token),),
            (PutOp(key, value, lease),),
        )
        if outcome.status is Status.OTHERWISE:
            raise Conflict(f"the lease {lease} does not hold {name!r} any more")
        _check(outcome, lease)
        return QueueEntry(name, lease, claim.token, 0, value, outcome.revision)

    async def holder(self, name: str) -> QueueEntry | None:
        """Whoever holds, or leads."""
        claims = await self.queue(name, 1)
        return claims[0] if claims else None

    async def queue(self, name: str, limit: int = PAGE_KEYS) -> tuple[QueueEntry, ...]:
        """The holder, and those who wait in their order."""
        found = await self._queues.read_linearizable(self._store, self._range(name))
        return tuple(
            QueueEntry(name, one.lease, one.create_revision, position, one.value, found.revision)
            for position, (_, one) in enumerate(found.items(limit))
        )

    async def names(self, after: str = "", *, limit: int) -> tuple[str, ...]:
        """Names that somebody claims, in the order of their quoted form."""
        found: list[str] = []
        everything = prefix_range(self._prefix)
        start, revision = self._end_of(after) if after else self._prefix, 0
        looks = 0
        while len(found) < limit:
            looks += 1
            if looks % _LOOKS_PER_TURN == 0:
                await asyncio.sleep(0)  # reading from memory leaves no turn to others
            rest = KeyRange(start, everything.end)
            request_id = self._store.new_request_id()
            read = await self._store.range(
                request_id, rest, revision=revision, limit=1, stale=revision > 0
            )
            revision = read.page.revision  # the others are read from memory, as of the first
            if not read.page.items:
                if read.page.last is None:
                    break
                start = read.page.last + b"\0"  # the page ended early: much has changed since
                continue
            key = read.page.items[0][0]
            quoted, slash, _ = key[len(self._prefix) :].rpartition(b"/")
            name = unquote(quoted.decode("ascii", "replace"))
            if name and slash and self.stem(name) == self._prefix + quoted + slash:
                found.append(name)
                start = self._end_of(name)
            else:
                start = key + b"\0"  # somebody put a key here that is no claim
        return tuple(found)

    async def observe(self, name: str) -> LeaderWatch[QueueEntry | None]:
        """Who holds, or leads, and each change from there on; the caller closes it.

        Sees every claim that was acknowledged before. Raises ``Overloaded``.
        """
        await self._store.catch_up()
        return LeaderWatch(
            *await self._queues.follow(self._store, self._range(name)),
            lambda first: _leader(name, first),
        )

    # --- parts -------------------------------------------------------------------------

    async def _check_room(self, name: str, lease: str) -> None:
        if not await self._queues.has_room(self._store, self._range(name), self._key(name, lease)):
            raise Overloaded(f"{QUEUE_LENGTH_MAX} waiters are queued for {name!r}; retry later")

    async def _claim(
        self, request_id: str, name: str, lease: str, value: bytes, *, queue: bool
    ) -> Outcome:
        """Make the claim, unless it is there; without ``queue``, unless there is any."""
        key, claims = self._key(name, lease), self._range(name)
        free = [Compare(key, Field.VERSION, Relation.EQUAL, 0)]
        if not queue:  # keys without a lease are no claims
            free.append(Compare(claims.start, Field.LEASE, Relation.EQUAL, b"", claims.end))
        outcome = await self._store.write(request_id, free, (PutOp(key, value, lease),))
        _check(outcome, lease)
        return outcome

    async def _place(self, name: str, lease: str) -> tuple[QueueEntry | None, bytes | None]:
        """The claim of ``lease`` with its position, and the key before it."""
        found = await self._queues.read_linearizable(self._store, self._range(name))
        place = found.place(self._key(name, lease))
        if place is None:
            return None, None
        position, record, before = place
        token, value = record.create_revision, record.value
        return QueueEntry(name, lease, token, position, value, found.revision), before

    async def _taken(self, name: str) -> Conflict:
        holder = await self.holder(name)
        if holder is None:
            return Conflict(
                f"{name!r} was taken when this request was carried out; it is free now: ask again "
                "under a new key"
            )
        return Conflict(f"{name!r} is taken by lease {holder.lease} (token {holder.token})")

    def _range(self, name: str) -> KeyRange:
        return prefix_range(self.stem(name))

    def stem(self, name: str) -> bytes:
        """What the keys of all claims on ``name`` begin with; the rest is the lease."""
        return self._prefix + quote_from_bytes(name.encode(), safe="").encode() + b"/"

    def _end_of(self, name: str) -> bytes:
        return self.stem(name)[:-1] + b"0"

    def _key(self, name: str, lease: str) -> bytes:
        return self.stem(name) + lease.encode()


def _check(outcome: Outcome, lease: str) -> None:
    if outcome.status is Status.LEASE_NOT_FOUND:
        raise LeaseNotFound(f"there is no lease {lease!r}: it never was, or it has ended")
    if outcome.status is Status.FULL:
        raise Full(outcome.message)


def _still_queued(request_id: str) -> OutcomeUnknown:
    """Whoever is told that nothing was applied would ask anew, and wait behind itself."""
    return OutcomeUnknown(
        "this node cannot tell any more when it is the claim's turn, and the claim may stand in "
        "the queue: repeat the request under the same id to keep its place",
        request_id=request_id,
        is_told=False,
    )


def _leader(name: str, first: Item | None) -> QueueEntry | None:
    """As of its creation, so that the same value proclaimed again is nothing new."""
    if first is None:
        return None
    _, record = first
    token = record.create_revision
    return QueueEntry(name, record.lease, token, 0, record.value, token)
