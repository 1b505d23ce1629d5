"""Transactions, increments and deletes that are applied in slices, across crashes and snapshots."""

import asyncio
from collections import Counter
from functools import partial
from random import Random

import pytest

from kvorum.errors import OutcomeUnknown, Rejected
from kvorum.mvcc.commands import (
    Compare,
    DeleteOp,
    EtcdTxn,
    Field,
    Increment,
    LeaseGrant,
    LeaseRevoke,
    NestedOp,
    PutOp,
    Relation,
)
from kvorum.mvcc.format_level import WHOLE_LEASES_LEVEL
from kvorum.mvcc.requests.results import incremented_value
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import Outcome, prefix_range
from kvorum.node.kv.writes import WriteRequest
from kvorum.raft.types import NodeId
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

KEYS = 30
ROUNDS = 6
INCREMENTS = 60
SMALL = Thresholds(delete_keys_max=KEYS // 3, step_keys=2)


async def write(cluster: NodeCluster, random: Random, request: WriteRequest) -> Outcome:
    """Send a write to random nodes under the same request ID, until its outcome is known."""
    while True:
        future: asyncio.Future[Outcome] = asyncio.Future()
        try:
            node = cluster[random.choice(list(cluster.running))]
            node.service.submit(request, future, may_repeat=True)
            return await future
        except Rejected, OutcomeUnknown:
            await asyncio.sleep(0.05)


def is_cleared(cluster: NodeCluster, count: int) -> bool:
    """Return whether every running node has applied ``count`` fills and removed their keys."""
    for node in cluster.running.values():
        fills = node.machine.get(b"fills")
        if fills is None or fills.version != count or node.machine.count(prefix_range(b"k/")):
            return False
    return True


async def fill_and_clear(cluster: NodeCluster, random: Random) -> None:
    """Put ``KEYS`` keys at once, then remove them by a range delete, a revocation or expiry."""
    is_empty = Compare(b"k/", Field.VERSION, Relation.EQUAL, 0, b"k0")
    for number in range(ROUNDS):
        lease, expires = f"l{number}", number % 3 == 2
        await write(cluster, random, LeaseGrant(f"g{number}", lease, 3000 if expires else 10**6))
        puts = tuple(PutOp(b"k/%d" % key, b"1", lease) for key in range(KEYS))
        fill = NestedOp((is_empty,), (*puts, PutOp(b"fills", b"1")), ())
        assert (await write(cluster, random, EtcdTxn(f"f{number}", (), (fill,)))).changed > KEYS
        if expires:
            await cluster.until(partial(is_cleared, cluster, number + 1))
            continue
        delete = EtcdTxn(f"d{number}", (), (DeleteOp(b"k/", b"k0"),))
        clear = LeaseRevoke(f"r{number}", lease) if number % 3 else delete
        assert (await write(cluster, random, clear)).changed == KEYS


@pytest.mark.parametrize("seed", range(3))
@in_virtual_time
async def test_sliced_entries_are_atomic_and_applied_once_despite_crashes(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    random, victims, seen = Random(seed), asyncio.Queue[NodeId](1), Counter[str]()
    resume = StateMachine.resume

    def checked_resume(machine: StateMachine) -> list[Outcome] | None:
        outcomes = resume(machine)
        assert machine.count(prefix_range(b"k/")) in (0, KEYS)
        if outcomes is not None:
            return outcomes
        if victims.empty() and len(cluster.running) == 3 and random.random() < 0.05:
            victims.put_nowait(next(n.id for n in cluster.running.values() if n.machine is machine))
        return None

    async def crash_victims() -> None:
        while True:
            victim = await victims.get()
            seen["crashes inside an entry"] += cluster[victim].machine.is_applying
            cluster.crash(victim)
            await asyncio.sleep(0.5)
            await cluster.start(victim)

    async def count() -> list[int | None]:
        values = []
        for number in range(INCREMENTS):
            outcome = await write(cluster, random, Increment(f"i{number}", b"counter", 1))
            values.append(incremented_value(outcome))
            await asyncio.sleep(0.05)
        return values

    monkeypatch.setattr(StateMachine, "resume", checked_resume)
    async with cluster_of(
        3, seed=seed, snapshot_entries=5, snapshot_keep_entries=1, thresholds=SMALL, long_slice_s=0
    ) as cluster:
        nodes = cluster.running.values()
        await cluster.until(lambda: all(node.machine.level >= WHOLE_LEASES_LEVEL for node in nodes))
        crashing = asyncio.create_task(crash_victims())
        async with asyncio.timeout(120):
            values, _ = await asyncio.gather(count(), fill_and_clear(cluster, random))
        monkeypatch.setattr(StateMachine, "resume", resume)
        await cluster.until(lambda: len(nodes) == 3 and victims.empty())
        crashing.cancel()
        await cluster.level()
        assert values == list(range(1, INCREMENTS + 1))
        assert seen["crashes inside an entry"]
        assert len({node.machine.state_hash for node in nodes}) == 1
        for node in nodes:
            fills = node.machine.get(b"fills")
            assert fills is not None
            assert (fills.version, node.machine.key_count) == (ROUNDS, 2)
            assert cluster[node.id].snapshots.newest is not None
