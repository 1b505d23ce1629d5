"""The member state that a metrics scrape reads, and the choice of a successor."""

import asyncio
import json

import pytest

from kvorum.mvcc.commands import Delete, Put, encode_batch, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.kv.wiring import backup_record
from kvorum.telemetry.metrics.store import BackupSample
from tests.support.node.fakes import STAMP
from tests.support.node.node_cluster import cluster_of
from tests.support.virtual_time import in_virtual_time

NOTE = {"time": 1_800_000_000, "revision": 60, "bytes": 4096, "name": "x.snapshot"}
BACKUP_KEY = b"_backups/last"


def last_backup(machine: StateMachine) -> BackupSample | None:
    return backup_record(machine, BACKUP_KEY, BackupSample)


def machine_with(value: bytes) -> StateMachine:
    machine = StateMachine()
    machine.apply(1, encode_batch([encode_command(Put("r1", BACKUP_KEY, value))], STAMP))
    return machine


def test_the_note_of_the_last_backup() -> None:
    machine = machine_with(json.dumps(NOTE).encode())
    assert last_backup(machine) == BackupSample(1_800_000_000.0, 60, 4096)
    machine.apply(2, encode_batch([encode_command(Delete("r2", BACKUP_KEY))], STAMP))
    assert last_backup(machine) is None
    assert last_backup(StateMachine()) is None


@pytest.mark.parametrize(
    "value",
    [
        b'"yesterday"',
        b"null",
        b"[]",
        b"{}",
        b'{"time": "1", "revision": 1, "bytes": 1}',
        b'{"time": 1, "revision": 1.5, "bytes": 1}',
        b'{"time": 1, "revision": 100000000000000000000, "bytes": 1}',
        b'{"time": 1, "revision": -1, "bytes": 1}',
        b'{"time": 1, "revision": 1, "bytes": 1' + b"0" * 400 + b"}",
        b'{"time": 1' + b"0" * 400 + b', "revision": 1, "bytes": 1}',
        b'{"time": 1e999, "revision": 1, "bytes": 1}',
        b'{"time": NaN, "revision": 1, "bytes": 1}',
        b'{"time": 1, "revision": 1',
        b"\xff",
        b"",
        b'{"name": ' + b"[" * 10_000 + b"]" * 10_000 + b"}",
    ],
    ids=lambda value: value[:50].decode(errors="replace"),
)
def test_an_invalid_backup_record_is_ignored(value: bytes) -> None:
    """Any client can write to that key."""
    assert last_backup(machine_with(value)) is None


@in_virtual_time
async def test_the_margin_falls_with_each_voter_that_is_lost() -> None:
    async with cluster_of(5) as cluster:
        leader = await cluster.leader()
        node, others = cluster[leader], cluster.others(leader)

        def margin() -> float | None:
            return node.sample("kvorum_quorum_margin")

        await cluster.until(lambda: margin() == 2)
        assert node.sample("kvorum_active_voters") == 5
        assert node.sample("kvorum_leader", leader=leader) == 1
        cluster.crash(others[0])
        await cluster.until(lambda: margin() == 1)
        cluster.crash(others[1])
        await cluster.until(lambda: margin() == 0)
        await cluster.until(lambda: node.sample("kvorum_active_voters") == 3)
        follower = cluster[others[2]]
        assert follower.sample("kvorum_leader", leader=leader) == 1
        assert follower.sample("kvorum_quorum_margin") is None
        cluster.crash(others[2])
        await cluster.until(lambda: node.sample("kvorum_has_leader") == 0)
        assert margin() is None
        assert node.sample("kvorum_leader", leader=leader) is None


@pytest.mark.parametrize("position", [0, 1])
@in_virtual_time
async def test_a_transfer_without_a_target_prefers_the_near_voter(position: int) -> None:
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        others = cluster.others(leader)
        near, far = others[position], others[1 - position]
        cluster.network.hold(lambda message: message.to == far)
        for _ in range(40):  # Virtual time, in which heartbeats measure the round trips.
            await asyncio.sleep(0.05)
            cluster.network.release(lambda _: True)
        cluster.network.release()
        await cluster[leader].member.hand_over()
        assert await cluster.leader() == near
