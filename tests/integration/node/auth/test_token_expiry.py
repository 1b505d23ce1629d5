"""Tokens expire on time without any writes, even across leader changes.

Time is virtual, so sleeps only order events.
"""

import asyncio

import pytest

from kvorum.errors import Unauthenticated
from kvorum.node.auth.login import Caller
from kvorum.node.consensus.log_time import TOKENS_CHECKPOINT_MS
from tests.integration.node.users_bench import ANN, bench_of
from tests.support.node.node_cluster import DEFAULT_TIMING
from tests.support.virtual_time import in_virtual_time

CHECKPOINT_S = TOKENS_CHECKPOINT_MS / 1000
ELECTION_S = 1.0
"""More than it takes to find a new leader."""


@in_virtual_time
async def test_a_leader_change_extends_a_token_by_at_most_one_checkpoint() -> None:
    async with bench_of(3, **DEFAULT_TIMING) as bench:
        cluster = bench.cluster
        ann = await bench.service(ANN)
        token = await ann.users.create_token("ann", "ci", lasts_ms=60_000)
        now_s = asyncio.get_running_loop().time
        start_s = now_s()
        for _ in range(3):
            leader = await cluster.leader()
            await asyncio.sleep(18)
            cluster.crash(leader)
            await cluster.leader(list(cluster.running))
            await cluster.start(leader)
        await cluster.leader()
        machines = [node.machine for node in cluster.running.values()]
        assert all(token.id in machine.users.tokens.by_id for machine in machines)
        await asyncio.sleep(start_s + 60 + 3 * (CHECKPOINT_S + ELECTION_S) - now_s())
        assert not any(token.id in machine.users.tokens.by_id for machine in machines)


@pytest.mark.parametrize("away_s", [0, 30])
@in_virtual_time
async def test_a_rotation_on_a_restarting_node_does_not_extend_the_callers_token(
    away_s: int,
) -> None:
    """A restarting node takes the time of its last batch as the current time."""
    async with bench_of(3, **DEFAULT_TIMING) as bench:
        cluster, follower = bench.cluster, bench.follower
        ann = await bench.service(ANN)
        parent = await ann.users.create_token("ann", "parent", lasts_ms=80_000)
        await cluster.level()
        await asyncio.sleep(50 - away_s)
        cluster.crash(follower)
        await asyncio.sleep(away_s)
        await cluster.start(follower)
        known = cluster[follower].machine.users.tokens.by_id
        await cluster.until(lambda: parent.id in known)
        found = await bench.service(Caller(parent.text.encode()), follower)
        end_ms = cluster[bench.leader].machine.users.tokens.by_id[parent.id].end_ms
        child = await found.users.rotate_token(parent.id, lasts_ms=900_000)
        await cluster.level()
        tokens = cluster[bench.leader].machine.users.tokens.by_id
        assert 0 < tokens[child.id].end_ms <= end_ms
        await asyncio.sleep(31)
        assert parent.id not in tokens
        with pytest.raises(Unauthenticated):
            await bench.service(Caller(child.text.encode()))


@in_virtual_time
async def test_an_idle_cluster_writes_checkpoints_only_for_expiring_tokens() -> None:
    async with bench_of(3, **DEFAULT_TIMING) as bench:
        log = bench.cluster[bench.leader].core.state.log
        ann = await bench.service(ANN)
        await ann.users.create_token("ann", "endless", lasts_ms=0)
        before = log.last_index
        await asyncio.sleep(30)
        assert log.last_index == before
        await ann.users.create_token("ann", "ci")
        before = log.last_index
        await asyncio.sleep(30)
        assert 0 < log.last_index - before <= 30 / CHECKPOINT_S
