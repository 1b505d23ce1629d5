"""Locks and elections: listing, shared queues, leader watches and new leases."""

import asyncio
from asyncio import Future
from collections.abc import Awaitable, Callable, Sequence
from random import Random
from typing import Any
from unittest.mock import Mock

import pytest

from kvorum.errors import (
    Compacted,
    Conflict,
    Full,
    NoLeader,
    OutcomeUnknown,
    Overloaded,
    PermissionDenied,
    Stopped,
    WatchEnded,
)
from kvorum.etcd.convert import lease_id
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import (
    Begin,
    Command,
    Compare,
    Delete,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Put,
    SetAlarm,
    Txn,
    WriteOp,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Outcome, prefix_range
from kvorum.net.http2.calls import CallFailed, Status
from kvorum.node.kv import locks
from kvorum.node.kv.locks import PAGE_KEYS, LeaderWatch, LockService, QueueEntry, WaitQueues, revoke
from kvorum.node.kv.watches.watch import Watch
from kvorum.node.types import KeyCount, KeyRead, Staleness
from tests.support.etcd.fake_calls import ask
from tests.support.etcd.node_services import node_services
from tests.support.rest.fake_service import FakeService
from tests.support.wait import turns

# --- Listing and limits -----------------------------------------------------------------------

PREFIX = b"_locks/"


class Keys:
    """A single-node store that responds immediately and counts what is read."""

    def __init__(self, *keys: bytes) -> None:
        self.machine = StateMachine()
        self.items = self.reads = 0
        owners = {key: key.rpartition(b"/")[2].decode("ascii", "replace") for key in keys}
        leases = dict.fromkeys(("a", "b", *owners.values()))
        self.apply(
            *(LeaseGrant(f"grant {lease}", lease, 1000) for lease in leases),
            *(Put(f"put {key!r}", key, b"1", lease=owners[key]) for key in keys),
        )

    def staleness(self) -> Staleness:
        return Staleness(0, self.machine.applied_index, self.machine.applied_index, 0)

    def apply(self, *commands: Command) -> Sequence[Outcome]:
        data = encode_batch([encode_command(command) for command in commands])
        return self.machine.apply(self.machine.applied_index + 1, data)

    @property
    def revision(self) -> int:
        return self.machine.revision

    def new_request_id(self) -> str:
        return "read"

    def catch_up(self) -> Future[None]:
        return done(None)

    def write(
        self,
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[WriteOp],
        *,
        is_derived: bool = False,
    ) -> Future[Outcome]:
        return done(self.apply(Txn(request_id, tuple(compares), tuple(then), ()))[0])

    def range(
        self,
        request_id: str,
        keys: KeyRange,
        *,
        revision: int = 0,
        limit: int,
        stale: bool = False,
    ) -> Future[KeyRead]:
        page = self.machine.range(keys, revision=revision, limit=limit, bytes_max=1 << 22)
        self.items += len(page.items)
        self.reads += 1
        return done(KeyRead(request_id, page, None))

    def count(self, request_id: str, keys: KeyRange, *, stale: bool = False) -> Future[KeyCount]:
        return done(KeyCount(request_id, self.machine.count(keys, 0), 0, None))

    def watch(self, keys: KeyRange, *, from_revision: int) -> Watch:
        raise AssertionError("nobody waits")

    def grant_lease(self, request_id: str, lease: str, ttl_ms: int) -> Future[Outcome]:
        return done(self.apply(LeaseGrant(request_id, lease, ttl_ms))[0])

    def keep_alive(self, request_id: str, lease: str) -> Future[Outcome]:
        return done(self.apply(LeaseKeepAlive(request_id, lease))[0])

    def revoke_lease(self, request_id: str, lease: str) -> Future[Outcome]:
        return done(self.apply(LeaseRevoke(request_id, lease))[0])


def done[T](result: T) -> Future[T]:
    future: Future[T] = asyncio.get_running_loop().create_future()
    future.set_result(result)
    return future


def claims_of(keys: Keys) -> LockService:
    return LockService("lock", keys, WaitQueues(keys.watch))


def claims_on(name: bytes, count: int) -> list[bytes]:
    return [PREFIX + b"%s/%06d" % (name, (number * 7919) % count) for number in range(count)]


RAW = [b"abc", b"a/b/c", b"%ff/l", b"/l", b"a%2fb/l", b"%78/l"]


@pytest.mark.parametrize("raw", RAW)
async def test_foreign_keys_are_ignored(raw: bytes) -> None:
    keys = Keys(PREFIX + b"x/l", PREFIX + b"y/l", PREFIX + raw)
    claims = claims_of(keys)
    assert await claims.names(limit=100) == ("x", "y")
    seen, after = list[str](), ""
    while page := await claims.names(after, limit=1):
        seen.append(after := page[0])
        assert len(seen) <= 2, "no name comes twice"
    assert seen == ["x", "y"]


async def test_skipping_many_foreign_keys_yields_to_the_loop() -> None:
    keys = Keys(*(PREFIX + b"raw%04d" % number for number in range(1000)))
    listing = asyncio.create_task(claims_of(keys).names(limit=1))
    turns = 0
    while not listing.done():
        turns += 1
        await asyncio.sleep(0)
    assert listing.result() == ()
    assert turns > 10


async def test_concurrent_writes_do_not_truncate_a_listing(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("kvorum.mvcc.keys.store.PASSED_OVER_MAX", 1)
    keys = Keys(*(PREFIX + b"n%03d/l" % number for number in range(100)))
    listing = asyncio.create_task(claims_of(keys).names(limit=200))
    await asyncio.sleep(0)
    keys.apply(*(Put(f"{n}", PREFIX + b"n098%d/l" % n, b"1", lease="l") for n in range(3)))
    assert len(await listing) == 100


async def test_readers_at_one_revision_share_a_long_queue() -> None:
    count = 5 * PAGE_KEYS
    keys = Keys(*claims_on(b"n", count))
    claims = claims_of(keys)
    queues = await asyncio.gather(*(claims.queue("n", 3) for _ in range(20)))
    assert len({queue[0].token for queue in queues}) == 1
    assert keys.items <= count + 20 * (1 + PAGE_KEYS)
    keys.apply(Delete("release", claims_on(b"n", count)[0]))
    assert (await claims.queue("n", 1))[0].lease == queues[0][1].lease, "a later look is another"


async def test_reading_a_long_queue_yields_to_the_loop() -> None:
    keys = Keys(*claims_on(b"n", 5 * PAGE_KEYS))
    look = asyncio.create_task(claims_of(keys).queue("n"))
    most = 0
    while not look.done():
        before = keys.items
        await asyncio.sleep(0)
        most = max(most, keys.items - before)
    assert most <= PAGE_KEYS + 1
    assert len(look.result()) == PAGE_KEYS


async def test_a_full_queue_rejects_only_new_waiters(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    keys = Keys()
    claims = claims_of(keys)
    held = await claims.acquire("n", "a", wait_s=0, request_id="one")
    monkeypatch.setattr(locks, "QUEUE_LENGTH_MAX", 1)
    with pytest.raises(Overloaded, match="queued for 'n'"):
        await claims.acquire("n", "b", wait_s=0, request_id="two")
    assert (await claims.acquire("n", "a", wait_s=0, request_id="three")).token == held.token


@pytest.mark.parametrize("queue", [True, False])
async def test_a_retry_after_release_is_a_conflict(queue: bool) -> None:
    claims = claims_of(Keys())
    assert (await claims.acquire("n", "a", wait_s=0, queue=queue, request_id="one")).is_held
    assert await claims.release("n", "a", "two")
    with pytest.raises(Conflict, match="already applied"):
        await claims.acquire("n", "a", wait_s=0, queue=queue, request_id="one")


async def test_a_retried_try_lock_reports_that_the_lock_is_free() -> None:
    claims = claims_of(Keys())
    await claims.acquire("n", "a", wait_s=0, request_id="one")
    with pytest.raises(Conflict, match="taken by lease a"):
        await claims.acquire("n", "b", wait_s=0, queue=False, request_id="two")
    await claims.release("n", "a", "three")
    with pytest.raises(Conflict, match="free now"):
        await claims.acquire("n", "b", wait_s=0, queue=False, request_id="two")


# --- Shared queues ----------------------------------------------------------------------------

WAITING = 100
CLAIMS = prefix_range(b"n/")

type Lock = Callable[[str], Awaitable[object]]


class Counted(FakeService):
    """A service that counts the keys read by range requests."""

    def __init__(self, *leases: str, **_: object) -> None:
        super().__init__()
        self.append(*(LeaseGrant(f"grant {lease}", lease, 60_000) for lease in leases))
        self.keys_read = 0
        read = self.machine.range

        def counted(*args: Any, **options: Any) -> Any:
            page = read(*args, **options)
            self.keys_read += len(page.items)
            return page

        self.machine.range = counted


def by_rest(service: FakeService) -> Lock:
    return lambda lease: service.locks.acquire("n", lease, wait_s=60)


def by_etcd(service: FakeService) -> Lock:
    service.append(Begin("begin"))
    handlers = node_services(service)

    def lock(lease: str) -> Awaitable[object]:
        request = pb.LockRequest(name=b"n", lease=int(lease, 16))
        return ask(handlers, "/v3lockpb.Lock/Lock", request, pb.LockResponse)

    return lock


async def test_a_reader_leaks_no_watch_after_the_last_waiter_leaves() -> None:
    service = Counted()
    shared = WaitQueues(service.watch)
    with shared.waiting(CLAIMS):
        for number in range(2):  # The queue is tracked from the second read on.
            service.append(Put(f"p{number}", b"other", b"1"))
            await shared.read_linearizable(service, CLAIMS)
        assert service.hub.watchers == 1
        service.append(Put("last", b"other", b"2"))
        looking = asyncio.create_task(shared.read_linearizable(service, CLAIMS))
        await asyncio.sleep(0)
        assert not looking.done()
    await looking
    assert service.hub.watchers == 0


FRONT_ENDS = pytest.mark.parametrize("front_end", [by_rest, by_etcd])


@FRONT_ENDS
async def test_waiters_do_not_reread_the_queue_on_each_release(
    front_end: Callable[[FakeService], Lock],
) -> None:
    leases = [lease_id(number) for number in range(1, WAITING + 1)]
    service = Counted(*leases)
    lock = front_end(service)
    tasks = []
    for lease in leases:
        tasks.append(asyncio.ensure_future(lock(lease)))
        await asyncio.sleep(0)
    for number, (lease, task) in enumerate(zip(leases, tasks, strict=True)):
        await task
        assert not any(other.done() for other in tasks[number + 1 :])
        service.append(LeaseRevoke(f"end {lease}", lease))
    assert service.keys_read < 3 * WAITING
    assert service.hub.watchers == 0


@FRONT_ENDS
async def test_a_queue_is_reread_when_its_watch_overflows(
    front_end: Callable[[FakeService], Lock],
) -> None:
    leases = [lease_id(number) for number in range(1, 4)]
    service = Counted(*leases, watch_buffer_events_max=5)
    lock = front_end(service)
    await lock(leases[0])
    [(own, _)] = service.machine.store.range(prefix_range(b""), limit=1, bytes_max=1000).items
    waiting = [asyncio.ensure_future(lock(lease)) for lease in leases[1:]]
    await turns()
    before = service.keys_read
    for number in range(20):
        service.append(Put(f"spoken {number}", own, b"%d" % number, lease=leases[0]))
    await turns()
    assert service.keys_read > before
    for lease, task in zip(leases, waiting, strict=False):
        assert not task.done()
        service.append(LeaseRevoke(f"end {lease}", lease))
        await task


async def test_the_queue_limit_applies_to_etcd_locks(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(locks, "QUEUE_LENGTH_MAX", 1)
    lock = by_etcd(Counted(lease_id(1), lease_id(2)))
    await lock(lease_id(1))
    with pytest.raises(CallFailed) as caught:
        await lock(lease_id(2))
    assert caught.value.text == "etcdserver: too many requests"
    assert caught.value.status is Status.UNKNOWN
    await lock(lease_id(1))


@pytest.mark.parametrize("seed", range(5))
async def test_an_updated_queue_equals_a_fresh_read(seed: int) -> None:
    random, leases = Random(seed), "abcd"
    service = Counted(*leases)
    looks = WaitQueues(service.watch)
    keys = [b"n/" + lease.encode() for lease in leases]
    with looks.waiting(CLAIMS):
        for number in range(200):
            key, lease = random.choice(keys), random.choice(("", *leases))
            command: Command = (
                Delete(f"{number}", key)
                if random.random() < 0.4
                else Put(f"{number}", key, b"1", lease=lease)
            )
            service.append(command)
            if random.random() < 0.5:
                followed, found = (
                    await looks.read_linearizable(service, CLAIMS),
                    await WaitQueues(service.watch).read_linearizable(service, CLAIMS),
                )
                assert followed.items(9) == found.items(9)
                assert [followed.place(key) for key in keys] == [found.place(key) for key in keys]
                assert followed.revision == found.revision
    assert service.hub.watchers == 0


# --- Leader watch -----------------------------------------------------------------------------

NAME = "n"


def service_with(*leases: str) -> FakeService:
    service = FakeService()
    for lease in leases:
        service.append(LeaseGrant(service.new_request_id(), lease, 10_000))
    return service


async def leaders(watch: LeaderWatch[QueueEntry | None]) -> list[tuple[str, int, bytes] | None]:
    """Return the lease, position and value of each leader that the watch reports next."""
    return [
        None if leader is None else (leader.lease, leader.position, leader.value)
        for leader in await watch.next(1)
    ]


async def test_a_leader_watch_reports_the_current_and_each_new_leader() -> None:
    service = service_with("a", "b")
    elections = service.elections
    for lease in ("a", "b"):
        await elections.acquire(NAME, lease, b"1", wait_s=0)
    watch = await elections.observe(NAME)
    assert watch.leader is not None
    assert (watch.leader.lease, watch.leader.value) == ("a", b"1")
    await elections.proclaim(NAME, "a", b"2")
    await elections.proclaim(NAME, "a", b"2")
    await elections.release(NAME, "a")
    assert await leaders(watch) == [("a", 0, b"2"), ("b", 0, b"1")]
    await elections.release(NAME, "b")
    assert await leaders(watch) == [None]
    watch.close()
    assert service.hub.watchers == 0


@pytest.mark.parametrize("seed", range(5))
async def test_leader_watches_follow_any_changes_without_copying_the_queue(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr(locks.WaitQueue, "copy")
    random, leases = Random(seed), "abcdef"
    service = service_with(*leases)
    elections, watches = service.elections, list[LeaderWatch[QueueEntry | None]]()
    for step in range(80):
        lease = random.choice(leases)
        key = elections.key_prefix(NAME) + lease.encode()
        put = Put(f"r{step}", key, b"%d" % step, lease=lease)
        not_an_entry = Put(f"r{step}", key, b"0")
        service.append(random.choice((put, put, Delete(f"r{step}", key), not_an_entry)))
        if step % 10 == 0:
            watches.append(await elections.observe(NAME))
        holder = await elections.holder(NAME)
        for watch in watches:
            await watch.next(1)
            leader = watch.leader
            assert (leader and (leader.token, leader.value)) == (
                holder and (holder.token, holder.value)
            )


async def test_new_candidates_do_not_delay_the_heartbeat() -> None:
    service = service_with("a", *"bcdefghij")
    elections = service.elections
    await elections.acquire(NAME, "a", wait_s=0)
    watch = await elections.observe(NAME)

    async def follow() -> None:
        for lease in "bcdefghij":
            await asyncio.sleep(0.5)
            await elections.acquire(NAME, lease, wait_s=0)

    following = asyncio.create_task(follow())
    start_s = asyncio.get_running_loop().time()
    assert await watch.next(2) == []
    assert asyncio.get_running_loop().time() - start_s == pytest.approx(2, abs=0.1)
    await following
    watch.close()


async def test_a_leader_watch_ends_when_the_node_stops() -> None:
    service = service_with()
    watch = await service.elections.observe(NAME)
    assert watch.leader is None
    service.hub.close()
    with pytest.raises(WatchEnded):
        await watch.next(1)


class Forgetful(FakeService):
    """A service that compacts between a read and its watch, ``times`` times."""

    times = 0

    def watch(
        self,
        keys: KeyRange,
        *,
        from_revision: int | None = None,
        puts: bool = True,
        deletes: bool = True,
    ) -> Watch:
        if self.times:
            self.times -= 1
            raise Compacted("forgotten", oldest_revision=2)
        return super().watch(keys, from_revision=from_revision, puts=puts, deletes=deletes)


async def test_a_leader_watch_rereads_after_compaction() -> None:
    service = Forgetful()
    service.times = 2
    (await service.elections.observe(NAME)).close()
    service.times = 3
    with pytest.raises(Overloaded, match="compacted"):
        await service.elections.observe(NAME)


# --- Acquiring with a new lease ---------------------------------------------------------------


@pytest.fixture
async def service() -> FakeService:
    service = FakeService()
    service.append(LeaseGrant("grant", "holder", 10_000))
    return service


async def acquire(
    service: FakeService, *, wait_s: float = 0, queue: bool = True, is_repeatable: bool = False
) -> QueueEntry:
    return await service.locks.acquire_with_new_lease(
        "n",
        10_000,
        wait_s=wait_s,
        queue=queue,
        request_id="mine",
        is_repeatable=is_repeatable,
    )


async def test_a_retry_uses_the_same_lease(service: FakeService) -> None:
    claim = await acquire(service)
    assert claim.is_held
    again = await acquire(service)
    assert (again.lease, again.token) == (claim.lease, claim.token)
    assert service.machine.lease_count == 2


async def test_only_a_retry_needs_a_read_index(
    service: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    catch_up = Mock(wraps=service.catch_up)
    monkeypatch.setattr(service, "catch_up", catch_up)
    assert (await acquire(service)).is_held
    assert catch_up.call_count == 0
    assert (await acquire(service)).is_held
    assert catch_up.call_count == 1


async def test_the_lease_is_revoked_if_the_lock_is_taken(service: FakeService) -> None:
    await service.locks.acquire("n", "holder", wait_s=0)
    with pytest.raises(Conflict, match="taken by lease holder"):
        await acquire(service, queue=False)
    assert service.machine.lease_count == 1


async def test_the_lease_is_revoked_if_the_store_is_full(service: FakeService) -> None:
    service.quota_bytes = 1
    with pytest.raises(Full):
        await acquire(service)
    assert service.machine.lease_count == 1


@pytest.mark.parametrize("is_repeatable", [True, False])
async def test_a_request_that_cannot_be_retried_leaves_no_lease(
    service: FakeService, *, is_repeatable: bool
) -> None:
    await service.locks.acquire("n", "holder", wait_s=0)
    waiting = asyncio.create_task(acquire(service, wait_s=60, is_repeatable=is_repeatable))
    await service.watched()
    waiting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await waiting
    assert service.machine.lease_count == (2 if is_repeatable else 1)
    assert len(await service.locks.queue("n")) == (2 if is_repeatable else 1)


@pytest.mark.parametrize("is_repeatable", [True, False])
async def test_a_stopping_node_leaves_no_unknown_entry(
    service: FakeService, *, is_repeatable: bool
) -> None:
    await service.locks.acquire("n", "holder", wait_s=0)
    waiting = asyncio.create_task(acquire(service, wait_s=60, is_repeatable=is_repeatable))
    await service.watched()
    service.hub.close()
    with pytest.raises(OutcomeUnknown if is_repeatable else Stopped) as caught:
        await waiting
    if isinstance(caught.value, OutcomeUnknown):
        assert caught.value.request_id == "mine"
    assert len(await service.locks.queue("n")) == (2 if is_repeatable else 1)


@pytest.mark.parametrize("is_repeatable", [True, False])
async def test_an_unconfirmed_renewal_leaves_no_orphaned_entry(
    monkeypatch: pytest.MonkeyPatch, *, is_repeatable: bool
) -> None:
    service = FakeService()
    service.append(LeaseGrant("grant", "holder", 10_000))
    await service.locks.acquire("n", "holder", wait_s=0)
    monkeypatch.setattr(service, "keep_alive", leave_in_doubt)
    with pytest.raises(OutcomeUnknown if is_repeatable else NoLeader) as caught:
        await acquire(service, wait_s=60, is_repeatable=is_repeatable)
    if isinstance(caught.value, OutcomeUnknown):
        assert caught.value.request_id == "mine"
    assert len(await service.locks.queue("n")) == (2 if is_repeatable else 1)


async def leave_in_doubt(request_id: str, _lease: str) -> None:
    raise OutcomeUnknown("not confirmed in time", request_id=request_id)


async def test_a_queued_entry_is_not_reported_as_rejected(service: FakeService) -> None:
    service.append(LeaseGrant("grant second", "second", 10_000))
    await service.locks.acquire("n", "holder", wait_s=0)
    waiting = asyncio.create_task(
        service.locks.acquire("n", "second", wait_s=60, request_id="mine")
    )
    await service.watched()
    service.hub.close()
    with pytest.raises(OutcomeUnknown, match="keep its place") as caught:
        await waiting
    assert caught.value.request_id == "mine"


async def test_an_abandoned_lease_is_revoked(service: FakeService) -> None:
    service.held = []
    asking = asyncio.create_task(acquire(service))
    while not service.held:  # noqa: ASYNC110 - no event signals the request
        await asyncio.sleep(0)
    asking.cancel()
    with pytest.raises(asyncio.CancelledError):
        await asking
    assert service.machine.lease_count == 1


async def test_an_id_of_another_request_makes_no_lease(service: FakeService) -> None:
    service.stop_fingerprints()
    service.append(Put("mine", b"k", b"1"))
    with pytest.raises(Conflict, match="already used"):
        await acquire(service)
    assert service.machine.lease_count == 1


async def test_a_full_queue_leaves_no_lease(
    service: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(locks, "QUEUE_LENGTH_MAX", 1)
    await service.locks.acquire("n", "holder", wait_s=0)
    with pytest.raises(Overloaded):
        await acquire(service, is_repeatable=True)
    assert service.machine.lease_count == 1
    await service.locks.release("n", "holder")
    assert (await acquire(service, is_repeatable=True)).is_held, "the same request, later"


async def test_a_request_that_failed_to_enqueue_can_be_retried(
    service: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as busy:
        busy.setattr(service, "write", refuse_to_write)
        with pytest.raises(Overloaded):
            await acquire(service, is_repeatable=True)
    assert (await acquire(service, is_repeatable=True)).is_held


def refuse_to_write(*_: object, **_options: object) -> None:
    raise Overloaded("too much waits for the log")


async def test_a_retry_after_release_does_not_enqueue(
    service: FakeService,
) -> None:
    claim = await acquire(service, is_repeatable=True)
    assert await service.locks.release("n", claim.lease)
    with pytest.raises(Conflict):
        await acquire(service, is_repeatable=True)
    assert await service.locks.queue("n") == ()


async def test_a_repeated_request_leaves_what_the_leader_proclaimed(service: FakeService) -> None:
    claim = await acquire(service, is_repeatable=True)
    await service.locks.proclaim("n", claim.lease, b'"busy"')
    again = await acquire(service, is_repeatable=True)
    assert (again.value, again.token) == (b'"busy"', claim.token)


async def test_a_retry_fails_if_its_entry_cannot_be_rewritten(service: FakeService) -> None:
    await acquire(service, is_repeatable=True)
    service.append(SetAlarm("alarm", 1, is_on=True))
    with pytest.raises(Full):
        await acquire(service, is_repeatable=True)
    assert await service.locks.queue("n") == ()


@pytest.mark.parametrize("error", [PermissionDenied("no more"), NoLeader("none")])
async def test_a_failed_revocation_is_eventually_logged(
    error: Exception, caplog: pytest.LogCaptureFixture
) -> None:
    service = FakeService()
    service.raised = error
    revoke(service, "l")
    await asyncio.sleep(3600)
    assert [one.message for one in caplog.records if one.levelname == "WARNING"] == [
        f"cannot remove the lease l, so it stays until the TTL expires: {error}"
    ]


async def test_a_wait_shorter_than_the_clock_resolution_lets_time_pass() -> None:
    """A waiter that rereads the queue before the clock has advanced would spin."""
    service = FakeService()
    loop = asyncio.get_running_loop()
    started_s = loop.time()
    await locks.wait_for_delete(service, b"key", service.revision, 1e-13)
    assert loop.time() > started_s + 1e-4
