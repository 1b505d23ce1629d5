"""A node keeps reserves for other clients, protects its memory, and reports who is responsible."""

import logging
from asyncio import Future, gather
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import count

import pytest
from prometheus_client import CollectorRegistry

from kvorum.errors import OutcomeUnknown, Overloaded
from kvorum.mvcc.commands import (
    Command,
    Compact,
    Delete,
    DeleteOp,
    EtcdTxn,
    Increment,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Put,
    PutOp,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import NEWEST_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import EVERYTHING, KeyRange, prefix_range, single_key
from kvorum.net.shared_limits import PEER, Holder, SharedLimit, current_holder
from kvorum.node.consensus.linearizable import LONG_COUNTS_MAX, LongCounts
from kvorum.node.kv.writes import WriteRequest
from kvorum.node.limits.admission import Ledger, LockWaiters
from kvorum.node.limits.limit_monitor import CHECK_S, LINGER_S
from kvorum.node.limits.memory import LARGE_READ_BYTES
from kvorum.node.member import Member, Ports
from kvorum.node.ports import MemoryUse, Origin
from kvorum.node.status.overview import Overviews
from kvorum.raft.membership import Membership
from kvorum.schemas.health_issues import IssueKind
from kvorum.telemetry.metrics.all_metrics import MemberMetrics
from tests.support.node.fakes import OTHER, SELF, FakeClock, ManualLog, RecordingPeers, options
from tests.support.node.memory_snapshots import MemorySnapshots

LEAKER, NEIGHBOUR = "10.0.0.1:1", "10.0.0.1:2"
MIB = 1 << 20


@contextmanager
def sent_by(peer: str) -> Iterator[None]:
    token = PEER.set(peer)
    try:
        yield
    finally:
        PEER.reset(token)


class LimitsBench:
    """A follower whose requests stay pending, with 1000 MiB of memory."""

    def __init__(self, **changes: object) -> None:
        self.clock, self.used_mib, self.numbers = FakeClock(), 100, count()
        self.machine = StateMachine(level=NEWEST_LEVEL)
        ports = Ports(
            log=ManualLog(),
            snapshots=MemorySnapshots(),
            peers=RecordingPeers(),
            clock=self.clock,
            random_ticks=max,
            name_of=str,
            memory=lambda: MemoryUse(self.used_mib * MIB, 1000 * MIB),
        )
        origin = Origin(Membership((SELF, OTHER)), self.machine)
        self.member = Member(options(**changes), origin, ports, MemberMetrics(CollectorRegistry()))
        self.member.leadership.report(OTHER)
        self.service, self.limits = self.member.service, self.member.limits

    def apply(self, *commands: Command) -> None:
        batch = encode_batch(list(map(encode_command, commands)), self.member.driver.stamps.now())
        self.machine.apply(self.machine.applied_index + 1, batch)

    def submit(self, request: WriteRequest, peer: str = LEAKER) -> None:
        with sent_by(peer):
            self.service.submit(request, Future())

    def take_all(self, take: Callable[[LimitsBench, str], object]) -> int:
        """Repeat a request of the leaking client until it is rejected, and count the others."""
        with sent_by(LEAKER):
            for taken in range(100_000):
                try:
                    take(self, f"r{next(self.numbers)}")
                except Overloaded:
                    return taken
        raise AssertionError("nothing was rejected")

    def pass_time(self, seconds: float) -> None:
        self.clock.advance(seconds)
        self.limits.tick()

    def use(self, used_mib: int) -> None:
        self.used_mib = used_mib
        self.pass_time(2)

    def issues(self) -> list[str]:
        return [issue.describe() for issue in self.limits.issues()]


# --- Reserves -------------------------------------------------------------------------


@pytest.mark.parametrize("sweeps", [1, 8])
async def test_a_ledger_is_swept_at_the_same_rate_however_often_it_runs(sweeps) -> None:
    node = LimitsBench()
    checked = []
    limit = SharedLimit("leases", "leases", lambda: (50_000, 100_000))
    ledger = Ledger(node.member.context, limit, lambda number: checked.append(number) or True)
    with sent_by(LEAKER):
        for number in range(5000):
            ledger.admit(number, current_holder())
    node.clock.advance(60)
    ledger.sweep()
    assert len(checked) == 2560, "one sweep is bounded"

    checked.clear()
    for _ in range(sweeps):
        node.clock.advance(0.0625 / sweeps)
        ledger.sweep()
    assert len(checked) == 1600


def watch_key(node: LimitsBench, name: str) -> object:
    return node.service.watch(single_key(f"{PEER.get()}/{name}".encode()))


def watch_range(node: LimitsBench, name: str) -> object:
    return node.service.watch(KeyRange(f"{PEER.get()}/{name}".encode(), b"z"))


def put(node: LimitsBench, name: str) -> object:
    return node.service.put(name, b"k", b"1")


def put_large(node: LimitsBench, name: str) -> object:
    return node.service.put(name, b"k", b"1" * 9980)


def get(node: LimitsBench, name: str) -> object:
    return node.service.get(name, b"k")


def get_range(node: LimitsBench, name: str) -> object:
    return node.service.range(name, EVERYTHING, limit=56)


def grant(node: LimitsBench, name: str) -> None:
    node.service.grant_lease(name, name, 60_000)
    node.apply(LeaseGrant(name, name, 60_000))
    node.limits.tick()


@pytest.mark.parametrize(
    ("take", "changes", "expected"),
    [
        (watch_key, {"watchers_max": 100}, 90),
        (watch_range, {"watchers_max": 5000}, 900),
        (put, {"pending_writes_max": 100}, 90),
        (put_large, {"pending_writes_max": 1000, "pending_bytes_max": 1_000_000}, 90),
        (get, {"pending_reads_max": 100}, 90),
        (get_range, {"pending_reads_max": 100}, 90),
        (grant, {"pending_writes_max": 1000, "thresholds": Thresholds(leases_max=100)}, 90),
        (grant, {"pending_writes_max": 1000, "quota_bytes": 32_000}, 90),
    ],
)
async def test_one_connection_leaves_a_reserve_and_is_named(
    take: Callable[[LimitsBench, str], object], changes: dict[str, object], expected: int
) -> None:
    node = LimitsBench(**changes)
    assert node.take_all(take) == expected
    with sent_by(NEIGHBOUR):
        take(node, "other")
    assert any(f"the largest holder is the client at {LEAKER}," in text for text in node.issues())
    assert sum(node.limits.sample().rejections.values()) == 1


@pytest.mark.parametrize("take", [watch_key, put, get])
async def test_finished_requests_no_longer_count_toward_a_limit(
    take: Callable[[LimitsBench, str], object],
) -> None:
    node = LimitsBench(watchers_max=100, pending_writes_max=100, pending_reads_max=100)
    node.take_all(take)
    node.member.fail_pending_requests()
    node.pass_time(CHECK_S)
    [issue] = node.issues()
    assert "was nearly reached" in issue
    assert LEAKER in issue
    node.pass_time(LINGER_S)
    assert node.issues() == []
    assert all(limit.largest() is None for limit in node.limits._limits)


async def test_revoked_leases_no_longer_count() -> None:
    node = LimitsBench(pending_writes_max=1000, thresholds=Thresholds(leases_max=100))
    node.take_all(grant)
    node.apply(*(LeaseRevoke(f"x{number}", f"r{number}") for number in range(80)))
    node.pass_time(60)
    largest = node.limits.writes.leases.limit.largest()
    assert largest is not None
    assert largest[1] == 10


async def test_one_client_cannot_fill_the_queue_of_a_lock() -> None:
    node = LimitsBench()
    waiters = LockWaiters(node.member.context, 100)

    def wait(node: LimitsBench, name: str) -> None:
        waiters.admit(prefix_range(b"lock/"), f"lock/{name}".encode())
        node.apply(Put(name, f"lock/{name}".encode(), b"1"))

    assert node.take_all(wait) == 90
    with sent_by(NEIGHBOUR):
        wait(node, "other")


async def test_the_node_itself_may_use_a_reserve() -> None:
    node = LimitsBench(watchers_max=100)
    node.take_all(watch_key)
    with sent_by(LEAKER):  # Callbacks inherit the context of the request that scheduled them.
        node.member.auth.internal.watch(single_key(b"k"))


async def test_an_issue_is_logged_once_a_minute(caplog: pytest.LogCaptureFixture) -> None:
    node = LimitsBench(watchers_max=100)
    node.take_all(watch_key)
    with caplog.at_level(logging.WARNING):
        for _ in range(70):
            node.pass_time(CHECK_S)
    assert caplog.text.count(f"mostly for the prefix '{LEAKER}/'") == 2


@pytest.mark.parametrize("may_read", [True, False])
async def test_the_status_names_a_prefix_only_to_callers_who_may_read_it(*, may_read: bool) -> None:
    node = LimitsBench(watchers_max=100)
    node.take_all(lambda node, _: node.service.watch(single_key(b"se\x1bcret/k")))
    overviews = Overviews(
        node.member.status.reports, node.service.members, lambda _: may_read, lambda _: True
    )
    [issue] = [
        one for one in (await overviews.collect()).findings if one.kind is IssueKind.NEAR_LIMIT
    ]
    assert LEAKER in issue.text
    assert issue.text.endswith(r"'se\x1bcret/'" if may_read else "with at least 90")


# --- History --------------------------------------------------------------------------

RECENT = {"history_bytes_max": 10_000, "history_age_s_min": 30, "history_recent_bytes_max": 100_000}


@pytest.mark.parametrize(
    ("keys", "writes", "ending"),
    [(1, 20, "the key 'app/0'"), (5, 100, "the prefix 'app/'"), (5, 20, None)],
)
async def test_the_key_or_prefix_that_consumes_the_history_is_named(
    keys: int, writes: int, ending: str | None
) -> None:
    node = LimitsBench(**RECENT)
    for number in range(writes):
        hot = Put(f"h{number}", b"app/%d" % (number % keys), b"1" * 2000)
        node.apply(hot, Put(f"q{number}", b"quiet", b"1"))
    assert [text.partition(", mostly for ")[2] for text in node.issues()] == [ending] * bool(ending)


async def test_the_minimum_age_is_stamped() -> None:
    node = LimitsBench(**RECENT)
    assert node.member.driver.stamps.now().history_age_s_min == 30


# --- Memory ---------------------------------------------------------------------------

NEVER = 1001


@pytest.mark.parametrize(
    ("write", "rejected_from"),
    [
        (Put("r", b"new", b"1" * 400_000), 899),
        (Put("r", b"new", b"1"), 900),
        (Put("r", b"old", b"123"), 900),
        (EtcdTxn("r", (), (PutOp(b"new", b"1"),), ()), 900),
        (Increment("r", b"new", 1), 900),
        (LeaseGrant("r", "lease", 5000), 900),
        (Put("r", b"old", b"34"), 950),
        (Put("r", b"old", b"1"), NEVER),
        (Put("r", b"_backups/last", b"1"), NEVER),
        (Delete("r", b"old"), NEVER),
        (EtcdTxn("r", (), (DeleteOp(b"a", b"z"),), ()), NEVER),
        (LeaseKeepAlive("r", "lease"), NEVER),
        (LeaseRevoke("r", "lease"), NEVER),
        (Compact("r", 1), NEVER),
    ],
)
async def test_writes_are_rejected_by_the_memory_that_they_need(
    write: WriteRequest, rejected_from: int
) -> None:
    for used_mib in (rejected_from - 1, rejected_from)[: 1 + (rejected_from != NEVER)]:
        node = LimitsBench(value_bytes_max=MIB, pending_bytes_max=64 * MIB)
        node.apply(Put("old", b"old", b"12"))
        node.use(used_mib)
        if used_mib < rejected_from:
            node.submit(write)
            continue
        with pytest.raises(Overloaded, match="short of memory"):
            node.submit(write)
        node.submit(write, peer="")  # the admin socket


async def test_memory_is_sampled_again_when_reads_may_have_taken_it() -> None:
    node = LimitsBench()
    node.limits.memory.check_read(300 * MIB)
    node.used_mib = 700
    with pytest.raises(Overloaded, match="700 MiB of the memory limit"):
        node.limits.memory.check_read(300 * MIB)
    node.use(999)
    node.limits.memory.check_read(LARGE_READ_BYTES)


async def test_the_memory_alarm_clears_with_hysteresis() -> None:
    node, seen = LimitsBench(**RECENT), list[tuple[list[str], int]]()
    for used_mib in (790, 890, 900, 860, 840):
        node.use(used_mib)
        kinds = [issue.kind for issue in node.limits.issues()]
        seen.append((kinds, node.member.driver.stamps.now().history_age_s_min))
    near, full = ([IssueKind.MEMORY_NEARLY_FULL], 30), ([IssueKind.MEMORY_FULL], 0)
    assert seen == [([], 30), near, full, full, near]


async def test_a_store_that_has_shrunk_may_reuse_its_memory() -> None:
    node = LimitsBench()
    node.apply(Put("a", b"a", b"1"), Put("b", b"b", b"1"))
    node.use(920)
    node.apply(Delete("c", b"a"))
    node.use(920)
    node.submit(Put("d", b"new", b"1"))


async def test_a_retry_that_may_have_been_applied_is_not_reported_as_rejected() -> None:
    node = LimitsBench()
    with sent_by(LEAKER):
        first = node.service.put("r", b"new", b"1")
        node.member.driver.proposals.take_batches(node.member.driver.stamps.now())
        first.cancel()
        node.use(920)
        with pytest.raises(OutcomeUnknown):
            node.service.put("r", b"new", b"1")


async def test_one_connection_cannot_queue_all_key_counts() -> None:
    counts, leaker = LongCounts(), Holder("", "a", "a:1")
    holders = [leaker] * LONG_COUNTS_MAX + [Holder("", "a", "a:2")]
    waiting = [counts.finish(iter([7]), holder) for holder in holders]
    results = await gather(*waiting, return_exceptions=True)
    assert sum(isinstance(result, Overloaded) for result in results) == LONG_COUNTS_MAX // 10
    assert results[-1] == 7
    assert counts.shared.largest() is None
