"""Leases and request timeouts while entries are applied in slices.

The nodes use the default timeouts. Comparing two keys takes a slice of virtual time.
"""

import asyncio
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager, suppress

import pytest

from kvorum.errors import OutcomeUnknown, Overloaded, Rejected
from kvorum.mvcc.commands import Compare, DeleteOp, EtcdTxn, Field, PutOp, Relation
from kvorum.mvcc.format_level import NEWEST_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import Outcome
from tests.support.compiled import skip_if_compiled
from tests.support.node.node_cluster import DEFAULT_TIMING, RunningNode, cluster_of
from tests.support.virtual_time import in_virtual_time

SLICE_S = 0.02
TIMEOUT_S = 5.0
KEYS = 3000


def now_s() -> float:
    return asyncio.get_running_loop().time()


@pytest.fixture(autouse=True)
def slow_slices(monkeypatch: pytest.MonkeyPatch) -> None:
    skip_if_compiled(StateMachine.__module__)
    resume = StateMachine.resume

    def slow_resume(machine: StateMachine) -> list[Outcome] | None:
        outcomes = resume(machine)
        if outcomes is None:
            asyncio.get_running_loop()._now_s += SLICE_S
        return outcomes

    monkeypatch.setattr(StateMachine, "resume", slow_resume)


@asynccontextmanager
async def filled_node(**changes: object) -> AsyncIterator[RunningNode]:
    options = {"request_timeout_s": TIMEOUT_S, "thresholds": Thresholds(step_keys=2)}
    async with cluster_of(1, **DEFAULT_TIMING | options | changes) as cluster:
        node = cluster[await cluster.leader()]
        await cluster.until(lambda: node.machine.level == NEWEST_LEVEL)
        for first in range(0, KEYS, 500):
            puts = [PutOp(b"k%04d" % number, b"1") for number in range(first, first + 500)]
            await node.service.write(node.service.new_request_id(), (), puts)
        await asyncio.sleep(TIMEOUT_S)  # Those slices have used up the budget for pauses.
        yield node


@asynccontextmanager
async def in_background(*work: Coroutine[None, None, None]) -> AsyncIterator[None]:
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(one) for one in work]
        yield
        for task in tasks:
            task.cancel()


def compare(node: RunningNode, seconds: float) -> asyncio.Future[Outcome]:
    """Submit a transaction that takes ``seconds`` to apply."""
    end = b"k%04d" % round(2 * seconds / SLICE_S)
    exist = Compare(b"k", Field.VERSION, Relation.EQUAL, 1, end)
    future: asyncio.Future[Outcome] = asyncio.Future()
    txn = EtcdTxn(node.service.new_request_id(), (exist,), (PutOp(b"summary", b"1"),))
    node.service.submit(txn, future)
    return future


async def keep_comparing(node: RunningNode, seconds: float) -> None:
    while True:
        with suppress(Rejected, OutcomeUnknown):
            await compare(node, seconds)


async def lifetime_s(node: RunningNode, ttl_ms: int, *work: Coroutine[None, None, None]) -> float:
    """Return how long a key with a lease that is not renewed exists during ``work``."""
    await node.service.grant_lease("grant", "abandoned", ttl_ms)
    assert (await node.service.put("put", b"lock", b"1", lease="abandoned")).success
    start_s = now_s()
    async with in_background(*work), asyncio.timeout(120):
        while node.machine.get(b"lock") is not None:  # noqa: ASYNC110 - time is virtual
            await asyncio.sleep(0.05)
    return now_s() - start_s


@in_virtual_time
async def test_short_sliced_entries_do_not_delay_the_expiry_of_a_lease() -> None:
    async with filled_node() as node:
        clients = [keep_comparing(node, 0.1) for _ in range(4)]
        assert 3 <= await lifetime_s(node, 3000, *clients) < 3.7


@in_virtual_time
async def test_long_sliced_entries_delay_the_expiry_of_a_lease_by_a_bounded_time() -> None:
    async with filled_node() as node:
        took_s = await lifetime_s(node, 10_000, keep_comparing(node, 4))
        assert 10 <= took_s < 2 * 10 + TIMEOUT_S + 2 * 4


@in_virtual_time
async def test_many_clients_cannot_build_a_backlog_ahead_of_an_expiry() -> None:
    """Each transaction fills a batch, as one that compares 8,192 keys does by default."""
    async with filled_node(batch_weight_max=2) as node:
        clients = [keep_comparing(node, 0.2) for _ in range(300)]
        assert await lifetime_s(node, 3000, *clients) < 6


@in_virtual_time
async def test_a_held_transaction_that_times_out_is_rejected_and_never_applied() -> None:
    async with filled_node(batch_weight_max=2) as node:
        ends = await asyncio.gather(*(compare(node, 1) for _ in range(30)), return_exceptions=True)
        rejected = sum(isinstance(end, Overloaded) for end in ends)
        assert rejected > 10
        await asyncio.sleep(30)
        assert node.machine.get(b"summary").version == len(ends) - rejected
        assert (await compare(node, 1)).success


@pytest.mark.parametrize("ttl_ms", [1000, 3000])
@in_virtual_time
async def test_a_renewed_lease_survives_an_entry_that_takes_longer_than_its_ttl(
    ttl_ms: int,
) -> None:
    async with filled_node() as node:
        await node.service.grant_lease("grant", "lease", ttl_ms)
        comparing = compare(node, 4)
        for number in range(5):
            await asyncio.sleep(ttl_ms / 3000)
            assert (await node.service.keep_alive(f"renewal {number}", "lease")).success
        assert comparing.result().success


@pytest.mark.parametrize(("timeout_s", "survives"), [(TIMEOUT_S, False), (120.0, True)])
@in_virtual_time
async def test_a_deletion_expires_a_renewed_lease_only_after_the_timeout_and_a_warning(
    timeout_s: float, survives: bool, caplog: pytest.LogCaptureFixture
) -> None:
    in_slices = Thresholds(step_keys=2, delete_keys_max=2)
    async with filled_node(request_timeout_s=timeout_s, thresholds=in_slices) as node:
        await node.service.grant_lease("grant", "lease", 3000)
        await node.service.put("put", b"lock", b"1", lease="lease")

        async def keep_renewing() -> None:
            while True:
                await asyncio.sleep(1)
                with suppress(OutcomeUnknown):
                    await node.service.keep_alive(node.service.new_request_id(), "lease")

        start_s = now_s()
        deleting: asyncio.Future[Outcome] = asyncio.Future()
        node.service.submit(EtcdTxn("delete", (), (DeleteOp(b"k", b"l"),)), deleting)
        async with in_background(keep_renewing()):
            assert (await deleting).success
            assert 4 * TIMEOUT_S < now_s() - start_s < 120
            await asyncio.sleep(10)
        assert (node.machine.get(b"lock") is not None) == survives
        assert ("leases may expire although they are renewed" in caplog.text) != survives


@in_virtual_time
async def test_a_write_behind_a_long_entry_waits_for_at_most_twice_its_timeout() -> None:
    async with filled_node() as node:
        comparing = compare(node, 25)
        await asyncio.sleep(0.1)
        start_s = now_s()
        with pytest.raises(OutcomeUnknown):
            await node.service.put("put", b"key", b"1")
        assert now_s() - start_s == pytest.approx(2 * TIMEOUT_S, abs=0.2)
        assert (await comparing).success, "the entry that is being applied does not time out"


@in_virtual_time
async def test_a_backup_is_taken_between_sliced_entries() -> None:
    async with (
        filled_node(batch_weight_max=8) as node,
        in_background(*(keep_comparing(node, 0.2) for _ in range(4))),
    ):
        await asyncio.sleep(1)
        async with asyncio.timeout(10):
            (await node.service.open_backup()).close()


@in_virtual_time
async def test_new_short_leases_cannot_stop_log_time_while_commits_are_slow() -> None:
    """Their TTL is below the election timeout, so each is about to expire when it is granted."""
    options = {"tick_s": 0.05, "election_ticks_min": 30, "election_ticks_max": 50}
    async with cluster_of(1, request_timeout_s=10.0, **options) as cluster:
        node = cluster[await cluster.leader()]

        async def keep_granting() -> None:
            cluster.disks[node.id].sync_s = (2.0, 2.0)
            while True:
                name = node.service.new_request_id()
                await node.service.grant_lease(name, name, 1000)

        assert await lifetime_s(node, 10_000, keep_granting()) < 40
