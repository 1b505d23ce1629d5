"""Distributed locks and leader elections, built from ordinary keys and leases.

A lock waiter or election candidate is an *entry* in a queue: a key that is attached to a lease and
named after it (:mod:`kvorum.schemas.lock_keys`). The entry with the lowest create revision holds
the lock or leads, and each other entry watches only its predecessor. When a lease expires its keys
are deleted, so the state machine needs no knowledge of queues.

A holder that is partitioned from the cluster may not know that it lost the lock. Use the fencing
token (:class:`QueueEntry`) to protect other resources.

``LockService`` implements the REST API's operations. :mod:`kvorum.etcd.concurrency` uses the same
queues with etcd's key layout.

If a request has no lease, the node proposes the grant and the key together. The lease's ID is
derived from the request ID (:mod:`kvorum.schemas.conventions`). A client that gets no response
first uses up that request ID, so that a late attempt grants nothing, and then revokes the lease.
"""

import asyncio
import logging
from asyncio import Future
from bisect import bisect_left, insort
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import lru_cache, partial
from hashlib import sha256
from math import inf
from typing import Any, NamedTuple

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
    RequestIdReused,
    WatchEnded,
)
from kvorum.mvcc.commands import Compare, DeleteOp, Field, PutOp, Relation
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
from kvorum.node.kv.watches.watch import Watch
from kvorum.node.kv.writes import ReadWriteService, check_lease_id
from kvorum.node.options import QUEUE_LENGTH_MAX
from kvorum.schemas.conventions import lease_id_for
from kvorum.schemas.lock_keys import Kind, QueueName, folder_of_kind, queue_of

_log = logging.getLogger("kvorum.node")

_OVERLOADED_POLL_S = 1.0
"""How often a waiter polls its queue while the node has no room for another watch."""
_WAIT_MIN_S = 0.001
"""A shorter timer can fire before the loop's clock advances, which would make a waiter spin."""


# --- Queues -----------------------------------------------------------------------------------

type Item = tuple[bytes, Record]
type EntryFilter = Callable[[bytes, Record], bool]


class QueueEntry(Struct, frozen=True, gc=False):
    """A lock waiter or election candidate. Position 0 holds the lock or leads.

    ``token`` is the fencing token: the key's create revision, which increases from each holder to
    the next. A protected resource should reject a token lower than one that it has already seen.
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
    """An entry's position and record, and the key of its predecessor, if it has one."""

    position: int
    record: Record
    before: bytes | None


def is_lease_entry(key: bytes, record: Record) -> bool:
    """Return whether a key is a lock waiter: one attached to the lease that it is named after.

    Other keys under the prefix are ignored, since they might never be deleted.
    """
    return bool(record.lease) and key.endswith(b"/" + record.lease.encode())


def _sort_key(key: bytes, record: Record) -> tuple[int, bytes]:
    """Return the key that sorts lock waiters by create revision, and then by key."""
    return record.create_revision, key


class WaitQueue:
    """The entries of one lock or election at ``revision``, oldest first, updated incrementally."""

    __slots__ = ("_is_entry", "_order", "_records", "keys", "revision")

    def __init__(
        self,
        keys: KeyRange,
        revision: int,
        items: Sequence[Item],
        is_entry: EntryFilter = is_lease_entry,
    ) -> None:
        self.keys = keys
        self.revision = revision
        self._is_entry = is_entry
        self._records = {key: record for key, record in items if is_entry(key, record)}
        self._order = sorted(_sort_key(*item) for item in self._records.items())

    def __len__(self) -> int:
        return len(self._order)

    def items(self, limit: int) -> list[Item]:
        """Return the keys and records of the first ``limit`` waiters, starting with the holder."""
        return [(key, self._records[key]) for _, key in self._order[:limit]]

    def __contains__(self, key: bytes) -> bool:
        return key in self._records

    def first(self) -> Item | None:
        """Return the holder or leader, or None if the queue is empty."""
        return self.at(0)

    def at(self, position: int) -> Item | None:
        """Return the waiter at ``position``, or None if the queue is shorter."""
        if position >= len(self._order):
            return None
        _, key = self._order[position]
        return key, self._records[key]

    def place(self, key: bytes) -> Place | None:
        """Return the queue position, record and predecessor of the waiter ``key``, or None."""
        record = self._records.get(key)
        if record is None:
            return None
        position = bisect_left(self._order, _sort_key(key, record))
        before = self._order[position - 1][1] if position else None
        return Place(position, record, before)

    def empty_copy(self) -> WaitQueue:
        return WaitQueue(self.keys, self.revision, (), self._is_entry)

    def copy(self) -> WaitQueue:
        copy = WaitQueue(self.keys, self.revision, (), self._is_entry)
        copy._records, copy._order = self._records.copy(), self._order.copy()
        return copy

    def apply(self, event: Event) -> None:
        previous, record = self._records.pop(event.key, None), event.record
        if previous is not None:
            del self._order[bisect_left(self._order, _sort_key(event.key, previous))]
        if record is not None and self._is_entry(event.key, record):
            self._records[event.key] = record
            insort(self._order, _sort_key(event.key, record))


async def wait_for_delete(
    store: ReadWriteService, key: bytes, revision: int, timeout_s: float
) -> None:
    """Wait up to ``timeout_s`` for a change to ``key``, which existed at ``revision``.

    Watching only the predecessor avoids waking every waiter on each release. This can return before
    the key is deleted, so the caller must read the queue again.
    """
    try:
        watch = store.watch(single_key(key), from_revision=revision + 1)
    except Compacted:
        return  # the caller rereads the queue
    except Overloaded:
        await asyncio.sleep(min(timeout_s, _OVERLOADED_POLL_S))
        return
    with closing(watch), suppress(WatchEnded):
        await watch.next(max(timeout_s, _WAIT_MIN_S))


# --- Reading queues ---------------------------------------------------------------------------

PAGE_KEYS = 1000
_ATTEMPTS = 3


class WaitQueues:
    """Reads the waiter queues of locks and elections, sharing results among a node's callers.

    A queue is always read whole, because key order does not show which entry is oldest. While
    callers wait in a queue, they share one copy that a watch keeps current, so the cost of a change
    does not depend on the queue's length.

    Each caller passes its own ``store``, and needs read permission even if the result is shared.
    """

    def __init__(
        self,
        watch: Callable[..., Watch],
        is_entry: EntryFilter = is_lease_entry,
        *,
        admit: Callable[[KeyRange, bytes], None] = lambda _queue, _key: None,
    ) -> None:
        self._admit = admit  # raises Overloaded to keep a reserve in a long queue
        self.watch = watch  # keeps shared queues current, with the node's own permissions
        self._is_entry = is_entry  # selects the keys under a name that count as entries
        # The most recently read queue that was longer than one page.
        self._last_long = WaitQueue(KeyRange(b"", b""), 0, ())
        self._read_lock = asyncio.Lock()
        self._shared: dict[KeyRange, SharedQueue] = {}

    async def has_room(self, store: ReadWriteService, keys: KeyRange, key: bytes) -> bool:
        """Return whether ``key`` may join a lock's queue: it is not full, or already has ``key``.

        This uses a stale read. Raises ``Overloaded`` if the rest is reserved for other clients.
        """
        if store.staleness().behind_ms is None:  # A node that has just started rejects stale reads.
            await store.catch_up()
        queue = await store.count(store.new_request_id(), keys, stale=True)
        if 2 * queue.count < QUEUE_LENGTH_MAX:
            return True
        own = await store.count(store.new_request_id(), single_key(key), stale=True)
        if own.count:
            return True
        self._admit(keys, key)
        return queue.count < QUEUE_LENGTH_MAX

    async def read_linearizable(self, store: ReadWriteService, keys: KeyRange) -> WaitQueue:
        """Read a lock's waiter queue linearizably. The result is valid until the next await."""
        await store.catch_up()
        return await self.read_local(store, keys)

    async def read_local(self, store: ReadWriteService, keys: KeyRange) -> WaitQueue:
        """Read a lock's waiter queue from local state. It is valid until the next await.

        This is enough to find an applied entry's position, since all older entries are applied too.
        """
        shared = self._shared.get(keys)
        if shared is None:
            return await self.read(store, keys)
        with self.waiting(keys):  # keep it open if the other waiters leave
            return await shared.read(store)

    @contextmanager
    def waiting(self, keys: KeyRange) -> Iterator[None]:
        """Cache the waiter queue of the lock at ``keys`` for the duration of the ``with`` block.

        The copy is shared, and updated incrementally.
        """
        shared = self._shared.setdefault(keys, SharedQueue(self, keys))
        shared.references += 1
        try:
            yield
        finally:
            shared.references -= 1
            if not shared.references:
                shared.close()
                del self._shared[keys]

    async def follow(
        self, store: ReadWriteService, keys: KeyRange, watch: Callable[..., Watch] | None = None
    ) -> tuple[WaitQueue, Watch]:
        """Return a lock's waiter queue as :meth:`read` does, and a watch of its later changes.

        The caller must close the watch. Raises ``Overloaded``.
        """
        for _ in range(_ATTEMPTS):
            queue = await self.read(store, keys)
            try:
                changes = (watch or store.watch)(keys, from_revision=queue.revision + 1)
            except Compacted:
                continue  # read again at a newer revision
            return queue, changes
        raise Overloaded("the history is compacted faster than the queue can be read; retry")

    async def read(self, store: ReadWriteService, keys: KeyRange) -> WaitQueue:
        """Read a lock's waiter queue from the local store. Do not modify it: it may be shared."""
        for _ in range(_ATTEMPTS - 1):
            with suppress(Compacted):  # the revision was compacted between two pages
                return await self._read_pages(store, keys)
        return await self._read_pages(store, keys)

    async def _read_pages(self, store: ReadWriteService, keys: KeyRange) -> WaitQueue:
        """Read a lock's whole waiter queue page by page, at one revision.

        Callers at the same revision share a long queue.
        """
        page = await _page(store, keys, 0)
        if not page.more:
            return WaitQueue(keys, page.revision, page.items, self._is_entry)
        async with self._read_lock:
            long = self._last_long
            if (long.keys, long.revision) == (keys, page.revision):
                await _check_read_permission(store, keys)
            else:
                items = await _read_all_pages(store, keys, page)
                long = self._last_long = WaitQueue(keys, page.revision, items, self._is_entry)
        return long


class SharedQueue:
    """The copy of a lock's queue that its waiters on this node share.

    The watch is opened on the second read, because an uncontended lock needs only one.
    """

    def __init__(self, queues: WaitQueues, keys: KeyRange) -> None:
        self.references = 0
        self._queues = queues
        self._keys = keys
        self._reads = 0
        self._followed: tuple[WaitQueue, Watch] | None = None
        self._read_lock = asyncio.Lock()

    async def read(self, store: ReadWriteService) -> WaitQueue:
        """Return the lock's waiter queue as applied on this node. The next call may modify it."""
        revision = store.revision
        self._reads += 1
        if self._reads == 1:
            return await self._queues.read(store, self._keys)
        async with self._read_lock:
            if self._followed is None or not await _apply_changes(*self._followed, revision):
                self.close()
                queues = self._queues
                try:
                    queue, watch = await queues.follow(store, self._keys, queues.watch)
                except Overloaded:  # no room for another watch
                    return await queues.read(store, self._keys)
                self._followed = queue.copy(), watch
            await _check_read_permission(store, self._keys)
            return self._followed[0]

    def close(self) -> None:
        if self._followed is not None:
            self._followed[1].close()
            self._followed = None


async def _apply_changes(queue: WaitQueue, watch: Watch, revision: int) -> bool:
    """Apply the watch's events to a lock queue up to ``revision``; False if the watch ended."""
    try:
        while queue.revision < revision:
            for change in await watch.next(0):
                for event in change.events:
                    queue.apply(event)
            queue.revision = watch.progress
    except WatchEnded:
        return False
    return True


async def _read_all_pages(store: ReadWriteService, keys: KeyRange, page: RangePage) -> list[Item]:
    """Return the items of ``page`` and of all later pages, yielding to the loop between them."""
    items, revision = list(page.items), page.revision
    while page.more:
        await asyncio.sleep(0)
        assert page.last is not None, "a partial page reports its last key"
        page = await _page(store, KeyRange(page.last + b"\0", keys.end), revision)
        items += page.items
    return items


async def _check_read_permission(store: ReadWriteService, keys: KeyRange) -> None:
    """Raise if the caller may not read the keys of a lock queue cached for another caller."""
    await _page(store, keys, 0, limit=1)


async def _page(
    store: ReadWriteService, keys: KeyRange, revision: int, limit: int = PAGE_KEYS
) -> RangePage:
    """Read one page of a lock's keys from the local store, without contacting the leader."""
    request_id = store.new_request_id()
    read = await store.range(request_id, keys, revision=revision, limit=limit, stale=True)
    return read.page


# --- Observing the leader -----------------------------------------------------------------------


class LeaderWatch[Leader]:
    """A stream of an election's leaders. It has one reader, which must close it.

    The queue and the watch come from ``WaitQueues.follow``. ``convert`` maps the first entry, or
    None, to the value to report. Consecutive equal values are reported once.

    Observers that start together share a long queue, so each keeps only its changes to it.
    """

    def __init__(
        self, queue: WaitQueue, watch: Watch, convert: Callable[[Item | None], Leader]
    ) -> None:
        self._initial = queue
        self._outdated: set[bytes] = set()  # the keys in ``_initial`` that have changed since
        self._position = 0  # in ``_initial``; all earlier entries are outdated
        self._written = queue.empty_copy()  # the entries that have been written since
        self._watch = watch
        self._convert = convert
        self.leader = convert(queue.first())
        """The leader as of the last call of :meth:`next`."""

    async def next(self, timeout_s: float) -> list[Leader]:
        """Wait for and return changes of the election's leader or its value; [] on timeout.

        Raises ``WatchEnded``.
        """
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + timeout_s
        while True:
            changes = await self._watch.next(max(0, deadline_s - loop.time()))
            leaders = [self.leader for change in changes if self._changes_leader(change.events)]
            if leaders or not changes:
                return leaders

    def close(self) -> None:
        """End the watch. Calling this again has no effect."""
        self._watch.close()

    def _changes_leader(self, events: tuple[Event, ...]) -> bool:
        """Apply one revision's events to the candidate queue; return whether the leader changed."""
        for event in events:
            if event.key in self._initial:
                self._outdated.add(event.key)
            self._written.apply(event)
        previous, self.leader = self.leader, self._convert(self._first())
        return self.leader != previous

    def _first(self) -> Item | None:
        while (unchanged := self._initial.at(self._position)) and unchanged[0] in self._outdated:
            self._position += 1
        candidates = filter(None, (unchanged, self._written.first()))
        return min(candidates, key=lambda item: _sort_key(*item), default=None)


# --- Leases and cleanup -----------------------------------------------------------------------

_RETRY_S = 1.0
_RETRY_S_MAX = 1800.0
"""The delay between cleanup attempts doubles until it exceeds this."""


def enqueue_id_for(request_id: str) -> str:
    """Derive the ID of an entry's write from its request's, so a retry does not enqueue again."""
    return "claim-" + sha256(request_id.encode()).hexdigest()[:32]


async def _grant_lease(
    store: ReadWriteService,
    request_id: str,
    ttl_ms: int,
    key: bytes,
    enqueue: Callable[[], Future[Outcome]],
) -> tuple[Outcome, Future[Outcome] | None]:
    """Grant a request's lease. If that seems new, propose its entry ``key`` in the same round.

    Return the outcome of the grant, and the entry's completed write if it was proposed. The two
    usually share a log entry, but each can fail alone.
    """
    lease = lease_id_for(request_id)
    granting, writing = store.grant_lease(request_id, lease, ttl_ms), None
    if not (granting.done() or store.has_lease(lease)):
        with suppress(KvorumError):  # the caller tries again after the grant
            writing = enqueue()
    if writing is None:
        return await granting, None
    granted, written = await asyncio.gather(granting, writing, return_exceptions=True)
    if isinstance(written, Outcome) and written.status is Status.SUCCESS:
        if isinstance(granted, Rejected):  # an earlier attempt has granted the lease
            raise _still_queued(request_id) from granted
        if isinstance(granted, Outcome) and granted.status is Status.CONFLICT:
            withdraw_in_background(store, key, written.revision)  # the lease is another user's
    elif isinstance(written, OutcomeUnknown) and isinstance(granted, Rejected):
        raise written
    return granting.result(), writing


async def _enqueue_after_grant(
    enqueue: Callable[[str], Future[Outcome]], enqueue_id: str, writing: Future[Outcome] | None
) -> Outcome:
    """Return the outcome of an entry's write, which is repeated if it overtook the grant."""
    outcome = await (writing or enqueue(enqueue_id))
    if outcome.status is Status.LEASE_NOT_FOUND:
        return await enqueue(f"{enqueue_id}-2")  # the first id would only replay that outcome
    return outcome


def _is_new_grant(request_id: str, outcome: Outcome) -> bool:
    """Return False if an earlier attempt of this request granted the lease.

    Raises ``Full`` or ``Conflict`` if it was not granted.
    """
    if outcome.status is Status.FULL:
        raise Full(outcome.detail)
    if outcome.changed:  # a grant never changes keys
        raise Conflict(
            f"the request ID {request_id} was already used by a different kind of request; "
            "nothing was applied, so retry with a new one"
        )
    if outcome.status is not Status.SUCCESS:
        raise Conflict(f"cannot grant a lease for this request: {outcome.message}")
    return type(outcome) is not Repeated


class LeaseRenewal:
    """Keeps a new lease alive while its client waits and does not know the lease ID yet."""

    def __init__(self, store: ReadWriteService, lease: str, ttl_ms: int, renewed_s: float) -> None:
        self._store = store
        self._lease = lease
        self._ttl_s = ttl_ms / 1000
        self._renewed_s = renewed_s  # when its TTL started, in event loop time

    async def renew_if_due(self) -> float:
        """Renew the lease after a third of its TTL, and return the seconds until the next renewal.

        Raises ``Conflict`` if the lease has expired, and ``Rejected`` if the renewal is
        unconfirmed.
        """
        if self._age_s() >= self._ttl_s / 3:
            await self._renew()
        return max(0.0, self._ttl_s / 3 - self._age_s())

    async def hand_over(self) -> None:
        """Renew the lease if needed, so that the client receives it with 90 % of its TTL left."""
        if self._age_s() > self._ttl_s / 10:
            await self._renew()

    async def _renew(self) -> None:
        started_s = asyncio.get_running_loop().time()
        try:
            outcome = await self._store.keep_alive(self._store.new_request_id(), self._lease)
        except OutcomeUnknown as error:  # must not be reported as the outcome of the acquire
            raise NoLeader(
                f"the waiter's lease {self._lease} could not be renewed in time"
            ) from error
        if outcome.status is Status.LEASE_NOT_FOUND:
            raise Conflict(
                f"the queue entry is gone: its lease {self._lease} expired or was revoked"
            )
        self._renewed_s = started_s

    def _age_s(self) -> float:
        return asyncio.get_running_loop().time() - self._renewed_s


async def _withdraw(store: ReadWriteService, key: bytes, revision: int) -> bool:
    """Delete a lock waiter's key as written at ``revision``; return whether that is confirmed.

    On failure it is retried in the background. An entry that has been written again since stays.
    """
    try:
        await _delete(store, key, revision)
    except KvorumError:
        withdraw_in_background(store, key, revision)
        return False
    return True


def withdraw_in_background(store: ReadWriteService, key: bytes, revision: int) -> None:
    """Delete a lock waiter's key as written at ``revision`` in the background, with retries."""
    retry_in_background(lambda: _delete(store, key, revision), f"queue entry {key!r}")


def _delete(store: ReadWriteService, key: bytes, revision: int) -> Future[Outcome]:
    unchanged = _unchanged_since(key, revision)
    return store.write(store.new_request_id(), (unchanged,), (DeleteOp(key),))


async def _cancel_withdrawal(store: ReadWriteService, key: bytes, lease: str) -> None:
    """Rewrite a lock waiter's key unchanged, so that a pending conditional delete of it fails.

    An entry that its holder has updated since it was created is left alone.
    """
    for _, record in (await _page(store, single_key(key), 0, limit=1)).items:
        again = PutOp(key, record.value, lease)
        unchanged = _unchanged_since(key, record.create_revision)
        outcome = await store.write(store.new_request_id(), (unchanged,), (again,))
        if outcome.status is Status.FULL:
            raise Full(outcome.detail)


def _unchanged_since(key: bytes, revision: int) -> Compare:
    return Compare(key, Field.MOD_REVISION, Relation.EQUAL, revision)


def revoke(store: ReadWriteService, lease: str) -> None:
    """Revoke a lease without waiting, and retry on failure."""
    retry_in_background(
        lambda: store.revoke_lease(store.new_request_id(), lease), f"the lease {lease}"
    )


def retry_in_background(
    attempt: Callable[[], Future[Any]], subject: str, pause_s: float = _RETRY_S
) -> None:
    """Run a cleanup write, retrying with exponential backoff. ``subject`` is for the log."""

    def on_done(done: Future[Any]) -> None:
        if not done.cancelled() and (error := done.exception()) is not None:
            again(error)

    def again(error: BaseException) -> None:
        if pause_s > _RETRY_S_MAX or isinstance(error, InvalidRequest):
            _log.warning("cannot remove %s, so it stays until the TTL expires: %s", subject, error)
            return
        _log.debug("cannot remove %s yet, retrying: %s", subject, error)
        asyncio.get_running_loop().call_later(
            pause_s, retry_in_background, attempt, subject, 2 * pause_s
        )

    try:
        attempt().add_done_callback(on_done)
    except KvorumError as error:
        again(error)


# --- Locks and elections ----------------------------------------------------------------------

_READS_PER_YIELD = 64
_POLL_S = 3.0
"""How often a waiter rereads its queue, to notice that its own lease has expired."""
_GONE_AT_ONCE = (
    "this request was already applied and the entry was released since, or the lease has just "
    "expired; retry with a new request ID"
)


class LockService:
    """The locks or the elections, for one caller.

    A name can be any text. Methods also raise the errors of ordinary reads and writes.
    """

    def __init__(self, kind: Kind, store: ReadWriteService, queues: WaitQueues) -> None:
        self._kind = kind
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
        """Queue for the lock ``name``, wait up to ``wait_s`` to hold it, and return the entry.

        After a timeout the entry stays queued for as long as its lease lives, and another call with
        the same lease keeps its position. If ``queue`` is false and the lock is taken, no entry is
        created and ``Conflict`` names the holder.

        Raises ``LeaseNotFound``, ``Overloaded`` if the queue is full, ``Conflict`` if the entry is
        deleted while waiting, and ``OutcomeUnknown`` if this node cannot continue to wait.
        """
        check_lease_id(lease)
        request_id = request_id or self._store.new_request_id()
        await self._check_capacity(name, lease)
        try:
            outcome = await self._enqueue(name, lease, value, request_id, queue=queue)
        except OutcomeUnknown as error:
            raise OutcomeUnknown(str(error), request_id=request_id, is_told=False) from error
        _check_outcome(outcome, lease)
        try:
            return await self._wait(name, lease, outcome, wait_s=wait_s, queue=queue)
        except Rejected as error:
            raise _still_queued(request_id) from error

    async def _wait(
        self,
        name: str,
        lease: str,
        outcome: Outcome,
        *,
        wait_s: float,
        queue: bool,
        renewal: LeaseRenewal | None = None,
    ) -> QueueEntry:
        """Wait up to ``wait_s`` for the lock after queueing for it, and return the entry.

        Raises ``Conflict`` if a try-lock failed or the entry is deleted.
        """
        if not queue and outcome.status is Status.OTHERWISE:
            entry, _ = await self._find(name, lease)
            if entry is None:
                raise await self._taken_error(name)
        loop, why = asyncio.get_running_loop(), _GONE_AT_ONCE
        deadline_s = loop.time() + wait_s
        # A write that was applied during this request has made the node catch up, as a read would.
        is_current = type(outcome) is not Repeated
        with self._queues.waiting(self._range(name)):
            while True:
                entry, before = await self._find(name, lease, is_current=is_current)
                if entry is None:
                    raise Conflict(f"the queue entry of lease {lease} for {name!r} is gone: {why}")
                left_s = deadline_s - loop.time()
                if entry.is_held or left_s <= 0:
                    if renewal is not None:
                        await renewal.hand_over()
                    return entry
                assert before is not None, "a waiter has a predecessor"
                pause_s = min(left_s, _POLL_S)
                if renewal is not None:
                    pause_s = min(pause_s, await renewal.renew_if_due())
                await wait_for_delete(self._store, before, entry.revision, pause_s)
                why, is_current = "it was released, or the lease expired or was revoked", False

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
        """Grant a new lease and acquire the lock with it, revoking the lease on failure.

        The lease is kept alive until this returns, and a retry with the same ``request_id`` uses
        the same lease. ``is_repeatable`` means that the client chose that ID and can retry. Only
        then does the lease survive cancellation.

        If this node cannot continue to wait, it raises ``OutcomeUnknown`` with the request ID,
        unless the entry is known to be deleted. Raises ``Full`` or ``Conflict`` if no lease can be
        granted.
        """
        lease = lease_id_for(request_id)
        await self._check_capacity(name, lease)  # first, so that a rejection leaves no lease
        key, enqueue = (
            self._key(name, lease),
            partial(self._enqueue, name, lease, value, queue=queue),
        )
        enqueue_id = enqueue_id_for(request_id)
        try:
            started_s = asyncio.get_running_loop().time()
            granted, writing = await _grant_lease(
                self._store, request_id, ttl_ms, key, partial(enqueue, enqueue_id)
            )
            is_new = _is_new_grant(request_id, granted)
            renewal = LeaseRenewal(self._store, lease, ttl_ms, started_s if is_new else -inf)
            enqueued: Outcome | None = None
            try:
                enqueued = await _enqueue_after_grant(enqueue, enqueue_id, writing)
                _check_outcome(enqueued, lease)
                if not is_new:
                    await _cancel_withdrawal(self._store, key, lease)
                return await self._wait(
                    name, lease, enqueued, wait_s=wait_s, queue=queue, renewal=renewal
                )
            except Rejected as error:
                if enqueued is not None and (
                    is_repeatable or not await _withdraw(self._store, key, enqueued.revision)
                ):
                    raise _still_queued(request_id) from error
                if not is_repeatable:  # otherwise a retry needs this lease
                    revoke(self._store, lease)
                raise
            except Conflict, Full, PermissionDenied:
                revoke(self._store, lease)
                raise
        except OutcomeUnknown as error:
            raise OutcomeUnknown(str(error), request_id=request_id, is_told=False) from error
        except asyncio.CancelledError:
            if not is_repeatable:
                revoke(self._store, lease)
            raise

    async def release(self, name: str, lease: str, request_id: str = "") -> bool:
        """Release the lock or leave its queue, and return whether the lease had an entry.

        A client that gives up an acquire releases with that request's ID, so that a late attempt
        cannot enqueue it again. If the acquire has used the ID, the release gets a derived one.
        """
        check_lease_id(lease)
        request_id = request_id or self._store.new_request_id()
        store, delete = self._store, (DeleteOp(self._key(name, lease)),)
        try:
            outcome = await store.write(request_id, (), delete)
        except RequestIdReused:
            await store.write(request_id, (), delete, is_derived=True)  # Raises for another key.
            release_id = "release-" + sha256(request_id.encode()).hexdigest()[:32]
            outcome = await store.write(release_id, (), delete)
        return outcome.changed > 0

    async def proclaim(
        self, name: str, lease: str, value: bytes, request_id: str = ""
    ) -> QueueEntry:
        """Update the value that an election's leader publishes, keeping its fencing token.

        Raises ``Conflict`` if ``lease`` is not the leader's.
        """
        entry, _ = await self._find(name, lease)
        if entry is None or not entry.is_held:
            raise Conflict(f"lease {lease} does not hold {name!r}; only the leader can proclaim")
        key = self._key(name, lease)
        outcome = await self._store.write(
            request_id or self._store.new_request_id(),
            (Compare(key, Field.CREATE_REVISION, Relation.EQUAL, entry.token),),
            (PutOp(key, value, lease),),
        )
        if outcome.status is Status.OTHERWISE:
            raise Conflict(f"lease {lease} no longer holds {name!r}")
        _check_outcome(outcome, lease)
        return QueueEntry(name, lease, entry.token, 0, value, outcome.revision)

    async def holder(self, name: str) -> QueueEntry | None:
        """Return the lock's holder or the election's leader, or None if there is none."""
        entries = await self.queue(name, 1)
        return entries[0] if entries else None

    async def queue(self, name: str, limit: int = PAGE_KEYS) -> tuple[QueueEntry, ...]:
        """Return the first ``limit`` waiters of a lock or election, starting with the holder."""
        found = await self._queues.read_linearizable(self._store, self._range(name))
        return tuple(
            QueueEntry(
                name, record.lease, record.create_revision, position, record.value, found.revision
            )
            for position, (_, record) in enumerate(found.items(limit))
        )

    async def names(self, after: str = "", *, limit: int) -> tuple[str, ...]:
        """List up to ``limit`` names of locks or elections in use, starting after ``after``.

        They are sorted by their URL-quoted form.
        """
        found: list[str] = []
        everything = prefix_range(folder_of_kind(self._kind).encode())
        start, revision = self._end_of_prefix(after) if after else everything.start, 0
        reads = 0
        while len(found) < limit:
            reads += 1
            if reads % _READS_PER_YIELD == 0:
                await asyncio.sleep(0)  # local reads never yield
            rest = KeyRange(start, everything.end)
            request_id = self._store.new_request_id()
            read = await self._store.range(
                request_id, rest, revision=revision, limit=1, stale=revision > 0
            )
            revision = read.page.revision  # later pages are local reads at this revision
            if not read.page.items:
                if read.page.last is None:
                    break
                start = read.page.last + b"\0"  # the page ended early because of many later changes
                continue
            key = read.page.items[0][0]
            queue = queue_of(key)
            if queue and self.key_prefix(queue.name) == key[: key.rfind(b"/") + 1]:
                found.append(queue.name)
                start = self._end_of_prefix(queue.name)
            else:
                start = key + b"\0"  # skip a key that is not an entry
        return tuple(found)

    async def observe(self, name: str) -> LeaderWatch[QueueEntry | None]:
        """Watch an election's leader, starting from a linearizable read.

        The caller must close the watch. Raises ``Overloaded``.
        """
        await self._store.catch_up()
        queue, watch = await self._queues.follow(self._store, self._range(name))
        return LeaderWatch(queue, watch, lambda first: _leader(name, first))

    # --- Helpers --------------------------------------------------------------------------

    async def _check_capacity(self, name: str, lease: str) -> None:
        if not await self._queues.has_room(self._store, self._range(name), self._key(name, lease)):
            raise Overloaded(f"{QUEUE_LENGTH_MAX} waiters are queued for {name!r}; retry later")

    def _enqueue(
        self, name: str, lease: str, value: bytes, request_id: str, *, queue: bool
    ) -> Future[Outcome]:
        """Write the key that queues ``lease`` for the lock, unless it exists.

        If ``queue`` is false (a try-lock), the key is written only if the queue is empty.
        """
        key, keys = self._key(name, lease), self._range(name)
        free = [Compare(key, Field.VERSION, Relation.EQUAL, 0)]
        if not queue:  # keys without a lease are not entries
            free.append(Compare(keys.start, Field.LEASE, Relation.EQUAL, b"", keys.end))
        # Only the key is compared with an earlier request, which may be this one's withdrawal.
        return self._store.write(request_id, free, (PutOp(key, value, lease),), is_derived=True)

    async def _find(
        self, name: str, lease: str, *, is_current: bool = False
    ) -> tuple[QueueEntry | None, bytes | None]:
        """Return a lease's entry in a lock's queue and its predecessor's key. Each may be None.

        This contacts the leader, unless the caller knows that the local state ``is_current``.
        """
        read = self._queues.read_local if is_current else self._queues.read_linearizable
        found = await read(self._store, self._range(name))
        place = found.place(self._key(name, lease))
        if place is None:
            return None, None
        position, record, before = place
        token, value = record.create_revision, record.value
        return QueueEntry(name, lease, token, position, value, found.revision), before

    async def _taken_error(self, name: str) -> Conflict:
        holder = await self.holder(name)
        if holder is None:
            return Conflict(
                f"{name!r} was taken when this request was applied, but is free now; retry with a "
                "new request ID"
            )
        return Conflict(f"{name!r} is taken by lease {holder.lease} (token {holder.token})")

    def _range(self, name: str) -> KeyRange:
        return prefix_range(self.key_prefix(name))

    def key_prefix(self, name: str) -> bytes:
        """Return the key prefix of the waiters of lock ``name``. The lease ID follows it."""
        return _key_prefix(self._kind, name)

    def _end_of_prefix(self, name: str) -> bytes:
        return self.key_prefix(name)[:-1] + b"0"

    def _key(self, name: str, lease: str) -> bytes:
        return self.key_prefix(name) + lease.encode()


@lru_cache(256)  # A request needs it several times.
def _key_prefix(kind: Kind, name: str) -> bytes:
    return QueueName(kind, name).prefix.encode()


def _check_outcome(outcome: Outcome, lease: str) -> None:
    if outcome.status is Status.LEASE_NOT_FOUND:
        raise LeaseNotFound(
            f"there is no lease {lease!r}: it expired, was revoked or never existed"
        )
    if outcome.status is Status.FULL:
        raise Full(outcome.detail)


def _still_queued(request_id: str) -> OutcomeUnknown:
    """Build the ``OutcomeUnknown`` error for a lock request that may still be queued.

    If the client were told that nothing was applied, it would enqueue again and wait behind itself.
    """
    return OutcomeUnknown(
        "this node can no longer wait, and the request may still be queued; retry with the same "
        "request id to keep its place",
        request_id=request_id,
        is_told=False,
    )


def _leader(name: str, first: Item | None) -> QueueEntry | None:
    """Convert an election's first key to its leader entry, or return None if there is none.

    The entry uses the create revision, so that proclaiming the same value is no change.
    """
    if first is None:
        return None
    _, record = first
    token = record.create_revision
    return QueueEntry(name, record.lease, token, 0, record.value, token)
