"""The read path of a caller: linearizable reads by read index, or stale reads from local state."""

from asyncio import Future, get_running_loop
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Sequence
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kvorum.errors import Forbidden, InvalidRequest, LeaseNotFound, NoLeader, TooLarge
from kvorum.mvcc.commands import Access
from kvorum.mvcc.history.history_sources import EXAMINED_MAX
from kvorum.mvcc.keys.store import PASSED_OVER_MAX, StoreReads
from kvorum.mvcc.types import (
    EVERYTHING,
    INTERNAL_KEY_MESSAGE,
    KeyRange,
    Lease,
    Outcome,
    RangePage,
    prefix_range,
    single_key,
)
from kvorum.node.access import Permissions, holder_of, weight_of_page
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.kv.audit import Auditor
from kvorum.node.kv.history_reads import HistoryReader, check_changeset
from kvorum.node.kv.usage import UsageReport, UsageScan, UsageScans
from kvorum.node.kv.watches.hub import WatchHub
from kvorum.node.kv.watches.watch import Watch
from kvorum.node.mirrors.checks import Checks
from kvorum.node.options import RANGE_BYTES_MAX, RANGE_KEYS_MAX
from kvorum.node.types import (
    ADDRESS,
    ChangesetsQuery,
    ChangesetsRead,
    ChangesQuery,
    ChangesRead,
    CountQuery,
    DirectoryQuery,
    HistoryQuery,
    KeyCount,
    KeyHistory,
    KeyQuery,
    KeyRead,
    LeaseView,
    LevelRead,
    PastKeysQuery,
    Query,
    RangeQuery,
    ReadResult,
    Staleness,
)
from kvorum.node.waiters import Waiter
from kvorum.schemas.own_keys import FOLLOWING_MARK, MIGRATIONS
from kvorum.util.compiling import mypyc_attr

_READ: Final = Access.READ  # A global is faster to load than an enum member.
_MIGRATIONS: Final = MIGRATIONS.encode()


type _Executor = Callable[[Any, Staleness | None], Any]


class RecentReads:
    """The latest read results by request id, which ``GET /command/{id}`` returns.

    The oldest are evicted beyond ``count_max`` results or ``bytes_max`` bytes of values.
    """

    def __init__(self, count_max: int = 4096, bytes_max: int = 16 << 20) -> None:
        self._count_max = count_max
        self._bytes_max = bytes_max
        self._bytes = 0
        self._results: dict[str, ReadResult] = {}
        self._order: deque[tuple[str, ReadResult]] = deque()

    def add(self, result: ReadResult, prefix: str = "") -> None:
        """Cache a read result under ``prefix`` plus its request id, replacing any earlier one."""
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


class Shared:
    """What the services of all callers share."""

    def __init__(
        self,
        hub: WatchHub,
        new_request_id: Callable[[], str],
        history: HistoryReader,
        checks: Checks,
    ) -> None:
        self.hub = hub
        self.checks = checks
        self.history = history
        self.new_request_id = new_request_id
        self.recent = RecentReads()
        self.awaited = RecentReads()  # separate, so that ordinary reads cannot evict these
        self.usage_scans = UsageScans()


class _PendingQuery:
    """A query that waits for its read index, and the function that will execute it."""

    __slots__ = ("execute", "query", "waiter", "weight")

    def __init__(
        self, execute: _Executor, query: Query[Any], weight: int, waiter: Waiter[Any]
    ) -> None:
        self.execute = execute
        self.query = query
        self.weight = weight
        self.waiter = waiter

    def serve(self, staleness: Staleness | None = None) -> None:
        try:
            result = self.execute(self.query, staleness)
        except InvalidRequest as error:  # A revoked permission, or an unavailable revision.
            self.waiter.set_exception(error)
        else:
            self.waiter.set_result(result)


class _Barrier:
    """A linearizable read that returns no data."""

    __slots__ = ("waiter", "weight")

    def __init__(self, waiter: Waiter[None]) -> None:
        self.waiter = waiter
        self.weight = 1

    def serve(self) -> None:
        self.waiter.set_result(None)


@mypyc_attr(allow_interpreted_subclasses=True)
class ReadService:
    """The reads of one caller, checked against that caller's permissions.

    Every query that may have to wait goes through :meth:`read`. The methods that return an
    awaitable build a query and call it; the others read local state at once.
    """

    def __init__(
        self,
        context: NodeContext,
        driver: Driver,
        shared: Shared,
        permissions: Permissions,
        auditor: Auditor | None,
    ) -> None:
        self.options = context.options
        self._raft = context.raft
        self._machine = context.machine
        self._leadership = context.leadership
        self._restrictions = context.restrictions
        self._reads = driver.reads
        self._log_time = driver.log_time
        self._shared = shared
        self._permissions = permissions
        self._auditor = auditor
        self._read_auditor = auditor if auditor is not None and auditor.has_reads else None

    def read[Result](self, query: Query[Result], waiter: Waiter[Result]) -> None:
        """Validate and authorize a query, and start it. ``waiter`` receives its result.

        A stale query completes before this returns, unless it names a revision that this node has
        not applied yet. The client may have seen that revision on another node, so the query then
        waits like a linearizable one.

        Raises ``InvalidRequest`` or ``Rejected`` if the query is not accepted. Later, the waiter
        can fail with ``Rejected``, ``PermissionDenied``, ``Compacted`` or ``FutureRevision``.
        """
        execute: _Executor
        if type(query) is KeyQuery:
            self._check_key(query.key)
            execute, weight = self._get, 1
        else:
            execute, weight = self._plan(query)
        self._restrictions.check()
        if self._read_auditor is not None:
            operation, keys = _describe(query)
            waiter = self._read_auditor.follow_read(operation, keys, waiter)

        if not query.stale:
            self._reads.submit(_PendingQuery(execute, query, weight, waiter), self._permissions)
        elif query.revision and query.revision > self._newest_for(query):
            execute = partial(self._execute_stale, execute)
            self._reads.submit(_PendingQuery(execute, query, weight, waiter), self._permissions)
        else:
            staleness = self.staleness()
            self._permissions.check_age(staleness.behind_ms)
            _PendingQuery(execute, query, weight, waiter).serve(staleness)

    def _newest_for(self, query: Query[Any]) -> int:
        """Return the newest revision that a query can read. A paused entry has no history yet."""
        if isinstance(query, HistoryQuery | ChangesQuery | ChangesetsQuery | PastKeysQuery):
            return self._machine.complete_revision
        return self._machine.revision

    def _query[Result](self, query: Query[Result]) -> Future[Result]:
        future = get_running_loop().create_future()
        self.read(query, future)
        return future

    def _plan(self, query: Query[Any]) -> tuple[_Executor, int]:
        """Validate and authorize a query; return a function that runs it, and its likely cost."""
        if isinstance(query, RangeQuery):
            if not 1 <= query.limit <= RANGE_KEYS_MAX:
                raise InvalidRequest(f"limit must be 1 to {RANGE_KEYS_MAX}, not {query.limit}")
            self._permissions.check_keys(_READ, query.keys)
            scanned = max(query.limit, PASSED_OVER_MAX) if query.containing else query.limit
            return self._range, self._weight(scanned, query.revision)
        if isinstance(query, HistoryQuery):
            self._check_key(query.key)
            return self._history, self._weight(query.limit, query.before)
        if isinstance(query, ChangesQuery | ChangesetsQuery):
            self._check_changes(query)
            if isinstance(query, ChangesQuery):
                execute: _Executor = self._range_history
            else:
                execute = self._changesets
            return execute, self._weight(EXAMINED_MAX, 0)
        if isinstance(query, PastKeysQuery):
            self._permissions.check_keys(_READ, query.keys)
            return self._past_keys, self._weight(EXAMINED_MAX, 0)
        if isinstance(query, DirectoryQuery):
            self._permissions.check_keys(_READ, prefix_range(query.prefix))
            return self._directory, self._weight(RANGE_KEYS_MAX, 0)
        assert isinstance(query, CountQuery), f"unknown query {query!r}"
        self._permissions.check_keys(_READ, query.keys)
        return self._start_count, self._weight(0, query.revision)

    def _check_key(self, key: bytes) -> None:
        if key == self.options.internal_key:
            raise Forbidden(INTERNAL_KEY_MESSAGE)
        self._permissions.check_key(key)
        if len(key) > self.options.key_bytes_max:
            raise TooLarge(f"the key has {len(key)} bytes, which exceeds KEY_BYTES_MAX")

    def _check_changes(self, query: ChangesQuery | ChangesetsQuery) -> None:
        if not query.changeset or query.keys != EVERYTHING:
            self._permissions.check_keys(_READ, query.keys)

    def _weight(self, limit: int, revision: int) -> int:
        return weight_of_page(limit, self._machine.revision - revision if revision else 0)

    # --- Executors: each checks permissions again, which may have changed during the wait

    def _execute_stale(self, execute: _Executor, query: Query[Any], _: Staleness | None) -> Any:
        return execute(query, self.staleness())

    def _get(self, query: KeyQuery, staleness: Staleness | None) -> ReadResult:
        store, request_id, key = self._machine.store, query.request_id, query.key
        self._permissions.check_key(key)
        if query.revision:
            record = store.get_at(key, query.revision)
            return ReadResult(request_id, record, query.revision, staleness)
        result = ReadResult(request_id, store.get(key), store.revision, staleness)
        if request_id:  # Without an id, the result cannot be looked up later.
            cache = self._shared.awaited if query.is_awaited else self._shared.recent
            cache.add(result, self._permissions.prefix)
        return result

    def _range(self, query: RangeQuery, staleness: Staleness | None) -> KeyRead:
        self._permissions.check_keys(_READ, query.keys)
        store = self._machine.store
        keys: KeyRange | None = query.keys
        count = None
        if query.offset is not None:
            keys = store.range_after_offset(query.keys, query.offset, reverse=query.reverse)
            count = store.count(query.keys)
        if keys is None:
            page = RangePage(store.revision, (), more=False)
        else:
            page = self._machine.range(
                keys,
                revision=query.revision,
                limit=query.limit,
                bytes_max=RANGE_BYTES_MAX,
                reverse=query.reverse,
                containing=query.containing,
                ignore_case=query.ignore_case,
                value_bytes_max=query.value_bytes_max,
            )
        return KeyRead(query.request_id, page, staleness, count)

    def _history(self, query: HistoryQuery, staleness: Staleness | None) -> KeyHistory:
        self._permissions.check_key(query.key)
        return self._shared.history.of_key(query, staleness)

    def _range_history(self, query: ChangesQuery, staleness: Staleness | None) -> ChangesRead:
        self._check_changes(query)
        if query.changeset:
            return self._shared.history.of_changeset(query, self._permissions.may_read, staleness)
        return self._shared.history.of_range(query, staleness)

    def _changesets(self, query: ChangesetsQuery, staleness: Staleness | None) -> ChangesetsRead:
        self._check_changes(query)
        return self._shared.history.changesets(query, self._permissions.may_read, staleness)

    def _past_keys(self, query: PastKeysQuery, staleness: Staleness | None) -> KeyRead:
        self._permissions.check_keys(_READ, query.keys)
        return self._shared.history.keys_at(query, staleness)

    def _directory(self, query: DirectoryQuery, staleness: Staleness | None) -> LevelRead:
        self._permissions.check_keys(_READ, prefix_range(query.prefix))
        listing = self._machine.store.level(
            query.prefix,
            query.delimiter,
            query.start,
            limit=query.limit,
            bytes_max=RANGE_BYTES_MAX,
            value_bytes_max=query.value_bytes_max,
        )
        return LevelRead(query.request_id, listing, staleness)

    def _start_count(
        self, query: CountQuery, staleness: Staleness | None
    ) -> tuple[Iterator[int | None], KeyCount]:
        self._permissions.check_keys(_READ, query.keys)
        steps = self._machine.store.counting(query.keys, query.revision)
        revision = query.revision or self._machine.revision
        return steps, KeyCount(query.request_id, 0, revision, staleness)

    # --- Keys --------------------------------------------------------------------------

    def get(self, request_id: str, key: bytes, *, is_awaited: bool = False) -> Future[ReadResult]:
        """Read a key linearizably (§6.4), which costs one quorum round trip and no disk write."""
        future = get_running_loop().create_future()
        self.read(KeyQuery(request_id, key, is_awaited), future)
        return future

    def get_stale(self, request_id: str, key: bytes) -> ReadResult:
        """Read a key from local state. The result's ``staleness`` says how old it may be."""
        self._check_key(key)
        self._restrictions.check()
        staleness = self.staleness()
        self._permissions.check_age(staleness.behind_ms)
        result = self._get(KeyQuery(request_id, key), staleness)
        if self._read_auditor is not None:
            self._read_auditor.record_read("get", (single_key(key),))
        return result

    def read_at(
        self, request_id: str, key: bytes, revision: int, *, stale: bool = False
    ) -> Future[ReadResult]:
        """Read a key as it was at ``revision``."""
        return self._query(KeyQuery(request_id, key, revision=revision, stale=stale))

    def range(
        self,
        request_id: str,
        keys: KeyRange,
        *,
        revision: int = 0,
        limit: int,
        reverse: bool = False,
        stale: bool = False,
    ) -> Future[KeyRead]:
        """Read one page of a range. For more options, pass a ``RangeQuery`` to :meth:`read`."""
        query = RangeQuery(request_id, keys, limit, reverse, revision=revision, stale=stale)
        return self._query(query)

    def history(
        self,
        request_id: str,
        key: bytes,
        *,
        before: int = 0,
        limit: int,
        stale: bool = False,
        is_retained: bool = True,
    ) -> Awaitable[KeyHistory]:
        """Read a key's last ``limit`` changes below revision ``before`` (0: no upper bound).

        If this node has not reached that revision and there is no leader to catch up with, a stale
        read returns the changes that this node has. Without ``is_retained``, it
        ignores declarations.
        """
        query = HistoryQuery(request_id, key, before, limit, is_retained, stale=stale)
        if stale and before - 1 > self._machine.complete_revision:
            return self._history_after_catch_up(query)
        return self._query(query)

    async def _history_after_catch_up(self, query: HistoryQuery) -> KeyHistory:
        try:
            return await self._query(replace(query, revision=query.before - 1))
        except NoLeader:
            before = min(query.before, self._machine.complete_revision + 1)
        return await self._query(replace(query, before=before))

    async def find_changeset(self, number: int) -> None:
        """Catch up with the leader, and audit a read of a changeset, which may be compacted.

        Raises ``InvalidRequest`` if there is no such changeset.
        """
        await self.catch_up()
        check_changeset(number, self._machine.history_of_changeset(number))
        if self._auditor is not None:
            self._auditor.record_read("history", (EVERYTHING,))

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
    ) -> Future[LevelRead]:
        """List the keys and folders directly below ``prefix``, from ``start`` on.

        See :meth:`kvorum.mvcc.keys.store.StoreReads.level`.
        """
        query = DirectoryQuery(
            request_id, prefix, delimiter, start, limit, value_bytes_max, stale=stale
        )
        return self._query(query)

    def count(
        self, request_id: str, keys: KeyRange, *, revision: int = 0, stale: bool = False
    ) -> Coroutine[Any, Any, KeyCount]:
        """Count the keys of a range at ``revision`` (0: the current one)."""
        query = CountQuery(request_id, keys, revision=revision, stale=stale)
        return self._finish_count(self._query(query))

    async def _finish_count(
        self, started: Future[tuple[Iterator[int | None], KeyCount]]
    ) -> KeyCount:
        steps, result = await started
        count = next(steps)
        if count is None:
            count = await self._reads.long_counts.finish(steps, holder_of(self._permissions))
        return replace(result, count=count)

    async def usage(
        self, request_id: str, keys: KeyRange, prefix: bytes, *, limit: int, stale: bool = False
    ) -> UsageReport:
        """Measure a range by the folders below ``prefix``. See :mod:`kvorum.node.kv.usage`."""
        await self.count(request_id, keys, stale=stale)  # Authorizes, audits and catches up.
        report = await self._shared.usage_scans.run(UsageScan(self._machine, keys, prefix, limit))
        self._permissions.check_keys(_READ, keys)  # It may have been revoked during the scan.
        self._restrictions.check()
        return report

    def watch(
        self,
        keys: KeyRange,
        *,
        from_revision: int | None = None,
        puts: bool = True,
        deletes: bool = True,
        needs_leader: bool = True,
    ) -> Watch:
        """Watch a range from ``from_revision`` on, or from the next revision if that is None.

        With ``needs_leader``, it ends when this node has had no leader for some seconds. Raises
        ``Compacted`` or ``Overloaded``.
        """
        self._restrictions.check()
        self.check_age()
        permissions = self._permissions
        watch = self._shared.hub.open(
            keys, from_revision=from_revision, puts=puts, deletes=deletes, permissions=permissions
        )
        watch.needs_leader = needs_leader
        if self._auditor is not None:
            watch.address = ADDRESS.get() or ""
            self._auditor.record_read("watch", (keys,))
        return watch

    # --- Leases ------------------------------------------------------------------------

    def lease(self, lease_id: str, *, keys_max: int = 0) -> LeaseView:
        """Return a lease from local state, with up to ``keys_max`` of its keys.

        Listing keys requires read access to all of them. Raises ``LeaseNotFound``.
        """
        lease = self._machine.lease(lease_id)
        if lease is None:
            raise LeaseNotFound(
                f"lease {lease_id!r} not found: it expired, was revoked, or was never granted"
            )
        if keys_max:
            self._permissions.check_lease(_READ, lease)
        return _lease_view(lease, self._log_time.now_ms(), keys_max)

    def has_lease(self, lease_id: str) -> bool:
        """Return whether a lease exists in local state."""
        return self._machine.lease(lease_id) is not None

    def leases(self, after: str = "", *, limit: int) -> tuple[LeaseView, ...]:
        """Return the leases whose ids are greater than ``after``, in order, from local state."""
        self._permissions.check_keys(_READ, EVERYTHING)
        if self._read_auditor is not None:
            self._read_auditor.record_read("leases", (EVERYTHING,))
        now_ms = self._log_time.now_ms()
        return tuple(_lease_view(lease, now_ms) for lease in self._machine.leases(after, limit))

    def newest_leases(self) -> Sequence[Lease]:
        """Return the most recently granted leases, newest last. Some may have expired."""
        self._permissions.check_keys(_READ, EVERYTHING)
        return self._machine.newest_leases

    # --- This node ---------------------------------------------------------------------

    @property
    def revision(self) -> int:
        """The revision of this node's store."""
        return self._machine.revision

    def new_request_id(self) -> str:
        """Return a request id that is unique across all nodes and restarts."""
        return self._shared.new_request_id()

    def staleness(self) -> Staleness:
        """Return how far this node's state may lag behind the cluster."""
        log, leadership = self._raft.log, self._leadership
        contact_ms = _milliseconds(leadership.last_contact_s())
        behind_ms = _milliseconds(leadership.freshness.age_s(log))
        return Staleness(contact_ms, log.applied, log.commit, behind_ms)

    def check_age(self) -> None:
        """Raise ``Rejected`` if this node lags too much to trust its copy of the permissions."""
        age_s = self._leadership.freshness.age_s(self._raft.log)
        self._permissions.check_age(_milliseconds(age_s))

    def local_store(self) -> StoreReads:
        """Return the local store for synchronous reads. Call this again after every await.

        A request that has neither written nor caught up must call :meth:`check_age` first. Raises
        ``Stopped`` if the node has stopped serving.
        """
        self._restrictions.check()
        self._permissions.check_keys(_READ, EVERYTHING)
        return self._machine.store

    def continued_changeset(self, revision: int) -> int:
        """Return the changeset of which a recent revision is a further part, or else 0.

        What a migration follows joins its changeset too, so that a revert undoes the whole run. But
        each of those changes stands alone, and a watcher must not wait for the last one.
        """
        changeset = self._machine.history_of(EVERYTHING).labels.find(revision).changeset
        first = next(self._machine.store.events_back_from(revision, 0), None) if changeset else None
        if first is not None and first.record is not None and first.key.startswith(_MIGRATIONS):
            return 0 if FOLLOWING_MARK in first.record.value else changeset
        return changeset

    def compaction_horizon(self) -> int:
        """Return the revision up to which history is compacted or will be compacted soon.

        It is where compaction would stop if all retention limits were halved.
        """
        options = self.options
        half_age_ms = options.history_age_s_max * 500
        return self._machine.store.surplus(
            options.history_revisions_max // 2,
            self._log_time.now_ms() - half_age_ms,
            options.history_bytes_max // 2,
        )

    def catch_up(self) -> Future[None]:
        """Wait until this node has applied every write acknowledged before the call (§6.4)."""
        self._restrictions.check()
        future = get_running_loop().create_future()
        self._reads.submit(_Barrier(future), self._permissions)
        return future

    def find_command(self, request_id: str) -> Outcome | ReadResult | None:
        """Return the stored outcome of a write, or the result of a recent read on this node."""
        prefix = self._permissions.prefix
        outcome = self._machine.outcome(prefix + request_id)
        if outcome is None:
            request_id = prefix + request_id
            return self._shared.awaited.find(request_id) or self._shared.recent.find(request_id)
        return replace(outcome, request_id=request_id) if prefix else outcome


def _describe(query: Query[Any]) -> tuple[str, KeyRange]:
    """Return the operation name and the keys that the audit log shows for a query."""
    if isinstance(query, KeyQuery):
        return "get", single_key(query.key)
    if isinstance(query, HistoryQuery):
        return "history", single_key(query.key)
    if isinstance(query, ChangesQuery | ChangesetsQuery | PastKeysQuery):
        return "history", query.keys
    if isinstance(query, DirectoryQuery):
        return "range", prefix_range(query.prefix)
    if isinstance(query, CountQuery):
        return "count", query.keys
    assert isinstance(query, RangeQuery), f"unknown query {query!r}"
    return "range", query.keys


def _milliseconds(seconds: float | None) -> int | None:
    return None if seconds is None else round(seconds * 1000)


def _lease_view(lease: Lease, now_ms: int, keys_max: int = 0) -> LeaseView:
    keys = lease.keys(keys_max) if keys_max else ()
    remaining_ms = max(0, lease.deadline_ms - now_ms)
    return LeaseView(lease.id, lease.ttl_ms, remaining_ms, lease.key_count, keys, lease.owner)
