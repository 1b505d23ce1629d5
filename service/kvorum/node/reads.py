"""What front ends may read: linearizable through the read index, or as this node has it."""

from asyncio import Future
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Sequence
from functools import partial
from typing import Any, Final, Generic, TypeVar

from msgspec.structs import replace

from kvorum.compiling import mypyc_attr
from kvorum.errors import Forbidden, InvalidRequest, LeaseNotFound, NoLeader, TooLarge
from kvorum.mvcc.commands import Access
from kvorum.mvcc.leases import Lease
from kvorum.mvcc.store import PASSED_OVER_MAX, StoreReads
from kvorum.mvcc.types import (
    EVERYTHING,
    INTERNAL_KEY_MESSAGE,
    KeyRange,
    Outcome,
    RangePage,
    prefix_range,
)
from kvorum.node.access import UNRESTRICTED, Futures, Permissions, Waiter, weight_of_page
from kvorum.node.context import NodeContext
from kvorum.node.linearizable import LinearizableReads
from kvorum.node.log_time import LogTime
from kvorum.node.options import RANGE_KEYS_MAX
from kvorum.node.types import (
    KeyCount,
    KeyHistory,
    KeyRead,
    LeaseView,
    LevelRead,
    ReadResult,
    Staleness,
)

# --- deferred_reads:
# Reads that wait for their turn: until what was acknowledged before them is applied here.

_Result = TypeVar("_Result")


@mypyc_attr(allow_interpreted_subclasses=True)
class DeferredReads:
    """What all reads need; a stale one is served at once, and told how old it may be."""

    def __init__(
        self, context: NodeContext, reads: LinearizableReads, *, permissions: Permissions
    ) -> None:
        self._options = context.options
        self._core = context.core
        self._machine = context.machine
        self._reads = reads
        self._leadership = context.leadership
        self._fence = context.fence
        self._permissions = permissions
        self._futures = Futures()

    def staleness(self) -> Staleness:
        """How far behind this node's own state may be."""
        log, leadership = self._core.state.log, self._leadership
        contact_ms = _milliseconds(leadership.last_contact_s())
        behind_ms = _milliseconds(leadership.freshness.age_s(log))
        return Staleness(contact_ms, log.applied, log.commit, behind_ms)

    def _weight(self, limit: int, revision: int) -> int:
        return weight_of_page(limit, self._machine.revision - revision if revision else 0)

    def _perform(
        self,
        read: Callable[[Staleness | None], _Result],
        weight: int = 1,
        *,
        stale: bool,
        revision: int = 0,
    ) -> "Future[_Result]":
        future = self._futures.new()
        self._perform_for(future, read, weight, stale=stale, revision=revision)
        return future

    def _perform_for(
        self,
        waiter: Waiter[_Result],
        read: Callable[[Staleness | None], _Result],
        weight: int,
        *,
        stale: bool,
        revision: int = 0,
    ) -> None:
        """``revision`` is the one that is read, 0: the present one.

        Another node may have told the client of one that is still to come here. Then a stale read
        waits as others do.
        """
        self._fence.check()
        if not stale:
            self._reads.submit(_Deferred(read, weight, waiter))
        elif revision > self._machine.revision:
            self._reads.submit(_Deferred(lambda _: read(self.staleness()), weight, waiter))
        else:
            staleness = self.staleness()
            self._permissions.check_age(staleness.behind_ms)
            _Deferred(read, weight, waiter).serve(staleness)

    def _check(self, key: bytes) -> None:
        if key == self._options.internal_key:
            raise Forbidden(INTERNAL_KEY_MESSAGE)
        self._permissions.check_key(key)
        if len(key) > self._options.key_bytes_max:
            raise TooLarge(f"the key has {len(key)} bytes, over the limit of KEY_BYTES_MAX")


def _milliseconds(seconds: float | None) -> int | None:
    return None if seconds is None else round(seconds * 1000)


class _Deferred(Generic[_Result]):
    """Any other read, which may fail for the revision that it asks for."""

    __slots__ = ("read", "waiter", "weight")

    def __init__(
        self,
        read: Callable[[Staleness | None], _Result],
        weight: int,
        waiter: Waiter[_Result],
    ) -> None:
        self.read = read
        self.weight = weight
        self.waiter = waiter

    def serve(self, staleness: Staleness | None = None) -> None:
        try:
            self.waiter.set_result(self.read(staleness))
        except InvalidRequest as error:
            self.waiter.set_exception(error)


# --- answered_reads:
# Results of reads made on this node, so that ``/command/{id}`` can tell them for a while.


class RecentReads:
    """The last results: at most ``count_max``, and ``bytes_max`` of values."""

    def __init__(self, count_max: int = 4096, bytes_max: int = 16 << 20) -> None:
        self._count_max = count_max
        self._bytes_max = bytes_max
        self._bytes = 0
        self._results: dict[str, ReadResult] = {}
        self._order: deque[tuple[str, ReadResult]] = deque()

    def add(self, result: ReadResult, prefix: str = "") -> None:
        """Remember a result; a later one under the same request id replaces it.

        ``prefix`` stands before the id where it is found again.
        """
        record, request_id = result.record, prefix + result.request_id
        self._results[request_id] = result
        self._order.append((request_id, result))
        if record is not None:
            self._bytes += len(record.value)
        while len(self._order) > self._count_max or self._bytes > self._bytes_max:
            request_id, oldest = self._order.popleft()
            self._bytes -= len(oldest.record.value) if oldest.record else 0
            if self._results.get(request_id) is oldest:
                del self._results[request_id]

    def find(self, request_id: str) -> ReadResult | None:
        return self._results.get(request_id)


# --- read_service

RANGE_BYTES_MAX = 4 << 20
"""A page of a range ends early there, after one key at least."""

_READ: Final = Access.READ  # fetching a member of an enum costs more than a name

_Counting = tuple[Iterator[int | None], KeyCount]
"""The steps of a count, and its result but for the number."""


@mypyc_attr(allow_interpreted_subclasses=True)
class ReadService(DeferredReads):
    """Futures that another task resolves.

    They fail with :class:`~kvorum.errors.Rejected`, ``Compacted`` or ``FutureRevision``;
    ``InvalidRequest`` and some ``Rejected`` are raised at once.
    """

    def __init__(
        self,
        context: NodeContext,
        reads: LinearizableReads,
        *,
        log_time: LogTime,
        recent: RecentReads,
        awaited: RecentReads,
        permissions: Permissions = UNRESTRICTED,
    ) -> None:
        """Everything is read on behalf of ``permissions``, and if they allow it.

        They are asked when a read comes, and again when it is served. ``recent`` and ``awaited``
        are those of the node.
        """
        super().__init__(context, reads, permissions=permissions)
        self._log_time = log_time
        self._recent = recent
        self._awaited = awaited

    # --- keys --------------------------------------------------------------------------

    def get(self, request_id: str, key: bytes, *, is_awaited: bool = False) -> "Future[ReadResult]":
        """Linearizable (§6.4): one quorum round trip, no disk write.

        ``is_awaited``: somebody will come for the result with :meth:`find_command`, so that other
        reads must not push it out.
        """
        self._check(key)
        self._fence.check()
        future = self._futures.new()
        read = partial(self._get, results=self._awaited) if is_awaited else self._get
        self._reads.submit(_KeyRead(read, request_id, key, future))
        return future

    def get_for(self, waiter: Waiter[ReadResult], request_id: str, key: bytes) -> None:
        """:meth:`get`; ``waiter`` gets the result."""
        self._check(key)
        self._fence.check()
        self._reads.submit(_KeyRead(self._get, request_id, key, waiter))

    def get_stale(self, request_id: str, key: bytes) -> ReadResult:
        """This node's own state, however old; ``staleness`` says how old it may be."""
        self._check(key)
        self._fence.check()
        staleness = self.staleness()
        self._permissions.check_age(staleness.behind_ms)
        return self._get(request_id, key, staleness)

    def _get(
        self,
        request_id: str,
        key: bytes,
        staleness: Staleness | None = None,
        results: RecentReads | None = None,
    ) -> ReadResult:
        self._permissions.check_key(key)
        result = ReadResult(request_id, self._machine.get(key), self._machine.revision, staleness)
        if request_id:  # else nobody can ask for it again
            kept = self._recent if results is None else results
            kept.add(result, self._permissions.prefix)
        return result

    def read_at(
        self, request_id: str, key: bytes, revision: int, *, stale: bool = False
    ) -> "Future[ReadResult]":
        """``key`` as it was at ``revision``, which the result's ``revision`` repeats."""
        self._check(key)

        def read(staleness: Staleness | None) -> ReadResult:
            self._permissions.check_key(key)
            record = self._machine.get_at(key, revision)
            return ReadResult(request_id, record, revision, staleness)

        return self._perform(read, stale=stale, revision=revision)

    def range(
        self,
        request_id: str,
        keys: KeyRange,
        *,
        revision: int = 0,
        limit: int,
        reverse: bool = False,
        stale: bool = False,
        offset: int | None = None,
        containing: bytes = b"",
        value_bytes_max: int | None = None,
    ) -> "Future[KeyRead]":
        """Keys in order, as they were at ``revision``; 0: now.

        ``offset``: without the first so many, which are counted now. ``containing``: only those
        whose names do so. ``value_bytes_max``: so much of each value is going to be shown.
        """
        future = self._futures.new()
        self.range_for(
            future,
            request_id,
            keys,
            revision=revision,
            limit=limit,
            reverse=reverse,
            stale=stale,
            offset=offset,
            containing=containing,
            value_bytes_max=value_bytes_max,
        )
        return future

    def range_for(
        self,
        waiter: Waiter[KeyRead],
        request_id: str,
        keys: KeyRange,
        *,
        revision: int,
        limit: int,
        reverse: bool,
        stale: bool,
        offset: int | None = None,
        containing: bytes = b"",
        value_bytes_max: int | None = None,
    ) -> None:
        """:meth:`range`; ``waiter`` gets the result."""
        if not 1 <= limit <= RANGE_KEYS_MAX:
            raise InvalidRequest(f"limit {limit} is not 1 to {RANGE_KEYS_MAX}")

        self._permissions.check_keys(_READ, keys)

        def page_of(keys: KeyRange) -> RangePage:
            return self._machine.range(
                keys,
                revision=revision,
                limit=limit,
                bytes_max=RANGE_BYTES_MAX,
                reverse=reverse,
                containing=containing,
                value_bytes_max=value_bytes_max,
            )

        def read(staleness: Staleness | None) -> KeyRead:
            self._permissions.check_keys(_READ, keys)
            if offset is None:
                return KeyRead(request_id, page_of(keys), staleness)
            store = self._machine.store
            rest, count = store.narrowed(keys, offset, reverse=reverse), store.count(keys)
            page = RangePage(store.revision, (), more=False) if rest is None else page_of(rest)
            return KeyRead(request_id, page, staleness, count)

        looked = max(limit, PASSED_OVER_MAX) if containing else limit
        weight = self._weight(looked, revision)
        self._perform_for(waiter, read, weight, stale=stale, revision=revision)

    def history(
        self, request_id: str, key: bytes, *, before: int = 0, limit: int, stale: bool = False
    ) -> Awaitable[KeyHistory]:
        """The last ``limit`` changes of ``key`` below the revision ``before``; 0: of all.

        A stale read gets those that are here, if there is no leader to catch up with.
        """
        self._check(key)
        weight, end = self._weight(limit, before), before

        def read(staleness: Staleness | None) -> KeyHistory:
            self._permissions.check_key(key)
            changes = self._machine.store.changes(key, end, limit)
            now_ms = self._log_time.now_ms()
            return KeyHistory(request_id, changes, self._machine.revision, now_ms, staleness)

        async def catch_up_and_read() -> KeyHistory:
            nonlocal end
            try:
                return await self._perform(read, weight, stale=True, revision=before - 1)
            except NoLeader:
                end = min(before, self._machine.revision + 1)
            return await self._perform(read, weight, stale=True)

        if stale and before - 1 > self._machine.revision:
            return catch_up_and_read()
        return self._perform(read, weight, stale=stale)

    def level(
        self,
        request_id: str,
        prefix: bytes,
        delimiter: bytes,
        start: bytes,
        *,
        limit: int | None,
        value_bytes_max: int | None = None,
        stale: bool = False,
    ) -> "Future[LevelRead]":
        """Keys and folders below ``prefix``, from ``start`` on, as they are now.

        See :meth:`kvorum.mvcc.store.StoreReads.level`.
        """
        keys = prefix_range(prefix)
        self._permissions.check_keys(_READ, keys)

        def read(staleness: Staleness | None) -> LevelRead:
            self._permissions.check_keys(_READ, keys)
            level = self._machine.store.level(
                prefix,
                delimiter,
                start,
                limit=limit,
                bytes_max=RANGE_BYTES_MAX,
                value_bytes_max=value_bytes_max,
            )
            return LevelRead(request_id, level, staleness)

        return self._perform(read, self._weight(RANGE_KEYS_MAX, 0), stale=stale)

    def count(
        self, request_id: str, keys: KeyRange, *, revision: int = 0, stale: bool = False
    ) -> Coroutine[Any, Any, KeyCount]:
        """How many keys a range had at ``revision``; 0: now."""
        self._permissions.check_keys(_READ, keys)

        def read(staleness: Staleness | None) -> _Counting:
            self._permissions.check_keys(_READ, keys)
            steps = self._machine.store.counting(keys, revision)
            return steps, KeyCount(request_id, 0, revision or self._machine.revision, staleness)

        weight = self._weight(0, revision)
        return self._counted(self._perform(read, weight, stale=stale, revision=revision))

    async def _counted(self, begun: "Future[_Counting]") -> KeyCount:
        steps, result = await begun
        count = next(steps)
        if count is None:
            count = await self._reads.long_counts.finish(steps)
        return replace(result, count=count)

    # --- leases ------------------------------------------------------------------------

    def lease(self, lease_id: str, *, keys_max: int = 0) -> LeaseView:
        """As this node has it, with up to ``keys_max`` of its keys. Raises ``LeaseNotFound``.

        Who asks for keys must be allowed to read them all.
        """
        lease = self._machine.lease(lease_id)
        if lease is None:
            raise LeaseNotFound(f"there is no lease {lease_id!r}: it never was, or it has ended")
        if keys_max:
            self._permissions.check_lease(_READ, lease)
        return _lease_view(lease, self._log_time.now_ms(), keys_max)

    def leases(self, after: str = "", *, limit: int) -> tuple[LeaseView, ...]:
        """Those with greater ids than ``after``, by id, as this node has them."""
        self._permissions.check_keys(_READ, EVERYTHING)
        now_ms = self._log_time.now_ms()
        return tuple(_lease_view(lease, now_ms) for lease in self._machine.leases(after, limit))

    def newest_leases(self) -> Sequence[Lease]:
        """The last ones that came here, the newest last; some may be gone."""
        self._permissions.check_keys(_READ, EVERYTHING)
        return self._machine.newest_leases

    # --- this node ---------------------------------------------------------------------

    def check_age(self) -> None:
        """Raises ``Rejected`` if a right may have been taken away that this node still knows."""
        self._permissions.check_age(self.staleness().behind_ms)

    def local_store(self) -> StoreReads:
        """The keys as this node has them, to be read at once: ask anew after each wait.

        Raises ``Stopped`` if the node must not serve.
        """
        self._fence.check()
        self.check_age()
        self._permissions.check_keys(_READ, EVERYTHING)
        return self._machine.store

    def fading_revision(self) -> int:
        """What happened up to here is forgotten next, or is already: half of the past is newer."""
        options = self._options
        half_age_ms = options.history_age_s_max * 500
        return self._machine.store.surplus(
            options.history_revisions_max // 2,
            self._log_time.now_ms() - half_age_ms,
            options.history_bytes_max // 2,
        )

    # --- requests ----------------------------------------------------------------------

    def catch_up(self) -> "Future[None]":
        """Done once everything acknowledged before the call is applied here (§6.4)."""
        self._fence.check()
        future = self._futures.new()
        self._reads.submit(_Barrier(future))
        return future

    def find_command(self, request_id: str) -> Outcome | ReadResult | None:
        """What this node knows now of a request: an outcome, or a recent read made here."""
        prefix = self._permissions.prefix
        outcome = self._machine.outcome(prefix + request_id)
        if outcome is None:
            request_id = prefix + request_id
            return self._awaited.find(request_id) or self._recent.find(request_id)
        return replace(outcome, request_id=request_id) if prefix else outcome


def _lease_view(lease: Lease, now_ms: int, keys_max: int = 0) -> LeaseView:
    keys = lease.keys(keys_max) if keys_max else ()
    remaining_ms = max(0, lease.deadline_ms - now_ms)
    return LeaseView(lease.id, lease.ttl_ms, remaining_ms, lease.key_count, keys)


class _KeyRead:
    """A read of one key, waiting for its batch."""

    __slots__ = ("key", "read", "request_id", "waiter", "weight")

    def __init__(
        self,
        read: Callable[[str, bytes], ReadResult],
        request_id: str,
        key: bytes,
        waiter: Waiter[ReadResult],
    ) -> None:
        self.read = read
        self.request_id = request_id
        self.key = key
        self.waiter = waiter
        self.weight = 1

    def serve(self) -> None:
        try:
            result = self.read(self.request_id, self.key)
        except InvalidRequest as error:  # it may not be read any more
            self.waiter.set_exception(error)
        else:
            self.waiter.set_result(result)


class _Barrier:
    """A wait for everything acknowledged so far."""

    __slots__ = ("waiter", "weight")

    def __init__(self, waiter: Waiter[None]) -> None:
        self.waiter = waiter
        self.weight = 1

    def serve(self) -> None:
        self.waiter.set_result(None)
