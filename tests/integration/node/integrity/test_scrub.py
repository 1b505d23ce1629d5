"""Background scrubs of whole nodes with real storage code. Time is virtual."""

import asyncio
import errno
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from pathlib import Path
from random import Random

import pytest
from msgspec.structs import replace

from kvorum.errors import Stopped
from kvorum.mvcc.commands import DeleteOp, PutOp
from kvorum.node.restrictions import Cause
from kvorum.storage.inspection import Damage, read_log
from kvorum.storage.ownership import OWNER
from tests.simulator.memory_faults import flip_entry, flip_value, flipped
from tests.simulator.sim_boot import SNAPSHOTS, WAL
from tests.simulator.sim_clock import LoopClock
from tests.simulator.sim_cluster import NODE_OPTIONS, ClusterOptions, SimulatedCluster
from tests.simulator.sim_node import RunningNode, SimulatedMachine
from tests.simulator.trace import Trace
from tests.support.virtual_time import in_virtual_time

TIMEOUT_S = 60.0


class SoleVoter:
    """A cluster of one node with 30 keys."""

    def __init__(self, **changes: object) -> None:
        options = replace(NODE_OPTIONS, **{"scrub_interval_s": 1.0, **changes})
        trace = Trace(LoopClock(asyncio.get_running_loop()))
        self.cluster = SimulatedCluster(ClusterOptions(nodes=1, node=options), Random(1), trace)
        self.machine: SimulatedMachine = self.cluster.machines[0]

    @property
    def node(self) -> RunningNode:
        assert self.machine.node is not None
        return self.machine.node

    async def restart(self) -> None:
        self.machine.crash(power=True)
        self.cluster.start(self.machine)
        await self.cluster.until(lambda: self.cluster.leader, TIMEOUT_S, "a leader")

    async def until_not_serving(self) -> str:
        await self.cluster.until(lambda: self.node.member.restrictions.reason, TIMEOUT_S, "fenced")
        return self.node.member.restrictions.reason or ""

    async def until_found(self, location: str) -> None:
        found = self.node.member.context.metrics.scrub.corruptions.values
        await self.cluster.until(lambda: found[location,], TIMEOUT_S, "detection")
        await asyncio.sleep(20)

    def files(self, directory: Path) -> list[Path]:
        names = sorted(self.machine.disk.fs.names(directory))
        return [directory / name for name in names if name != OWNER]

    def damage(self, path: Path, text: bytes = b"value") -> None:
        """Flip a bit in the last occurrence of ``text``."""
        self.machine.is_damaged = True
        with closing(self.machine.disk.fs.open(path)) as file:
            file.write_durably([flipped(text)], self.machine.disk.fs.read(path).rindex(text))

    async def assert_all_survives_a_restart(self) -> None:
        await self.restart()
        assert (await self.node.service.get("", b"k29")).record is not None
        assert self.node.machine.key_count == 30


@asynccontextmanager
async def sole_voter(**changes: object) -> AsyncIterator[SoleVoter]:
    voter = SoleVoter(**changes)
    try:
        await voter.restart()
        for number in range(30):
            await voter.node.service.put(f"w{number}", b"k%d" % number, b'"value"' + b" " * 500)
        yield voter
        voter.cluster.check()
    finally:
        voter.cluster.close()


@in_virtual_time
async def test_a_damaged_record_that_no_snapshot_covers_is_replaced_from_memory() -> None:
    async with sole_voter() as voter:
        assert not voter.files(SNAPSHOTS)
        voter.damage(voter.files(WAL)[-1])
        await voter.until_found("log")
        assert voter.node.member.restrictions.reason is None
        assert not [one for one in read_log(voter.machine.disk.fs, WAL) if isinstance(one, Damage)]
        await voter.assert_all_survives_a_restart()


@in_virtual_time
async def test_a_deleted_segment_is_replaced_from_memory() -> None:
    async with sole_voter() as voter:
        voter.machine.is_damaged = True
        voter.machine.disk.fs.remove(voter.files(WAL)[1])
        await voter.until_found("log")
        await voter.assert_all_survives_a_restart()


@pytest.mark.parametrize("harm", ["flipped", "deleted", "bad sector"])
@in_virtual_time
async def test_an_idle_node_replaces_both_its_snapshots(harm: str) -> None:
    async with sole_voter(snapshot_entries=8) as voter:
        await asyncio.sleep(0.1)
        fs, paths = voter.machine.disk.fs, voter.files(SNAPSHOTS)
        assert len(paths) == 2

        def bad_sector(operation: str, path: Path) -> None:
            if operation == "rename":
                paths[:] = [one for one in paths if one.name[:16] != path.name[:16]]
            if operation == "read" and path in paths:
                raise OSError(errno.EIO, "Input/output error")

        voter.machine.is_damaged = True
        if harm == "bad sector":
            fs.fault = bad_sector
        else:
            for path in paths:
                voter.damage(path) if harm == "flipped" else fs.remove(path)
        await voter.until_found("snapshot")
        assert voter.node.member.restrictions.reason is None
        await voter.assert_all_survives_a_restart()


@in_virtual_time
async def test_a_node_that_cannot_replace_a_damaged_file_stops_serving_until_it_can() -> None:
    async with sole_voter() as voter:
        segments = voter.files(WAL)
        voter.damage(segments[-1])
        voter.machine.disk.fails_with = errno.ENOSPC
        assert "a damaged file cannot be replaced" in await voter.until_not_serving()
        assert voter.files(WAL) == segments
        with closing(await voter.node.service.open_backup(stale=True)) as backup:
            assert backup.revision == voter.node.machine.revision
        voter.machine.disk.fails_with = None
        await voter.cluster.until(lambda: voter.node.service.is_ready()[0], TIMEOUT_S, "healing")
        await voter.assert_all_survives_a_restart()


@pytest.mark.parametrize(
    ("lost", "expected"), [([0], None), ([1], None), ([0, 1], Cause.FILE_DAMAGED)]
)
@in_virtual_time
async def test_only_a_snapshot_that_a_restart_needs_stops_a_node_with_a_full_disk(
    lost: list[int], expected: Cause | None
) -> None:
    async with sole_voter(snapshot_entries=8) as voter:
        await asyncio.sleep(0.1)
        voter.machine.is_damaged, voter.machine.disk.fails_with = True, errno.ENOSPC
        paths = voter.files(SNAPSHOTS)
        for place in lost:
            voter.machine.disk.fs.remove(paths[place])
        await voter.until_found("snapshot")
        assert voter.node.member.restrictions.cause is expected
        voter.machine.disk.fails_with = None
        await voter.cluster.until(lambda: voter.node.service.is_ready()[0], TIMEOUT_S, "healing")
        await voter.assert_all_survives_a_restart()


@pytest.mark.parametrize("snapshot_entries", [8, 1000], ids=["in use", "empty"])
@in_virtual_time
async def test_a_snapshot_directory_that_is_removed_is_created_again(snapshot_entries: int) -> None:
    async with sole_voter(snapshot_entries=snapshot_entries, scrub_interval_s=3600) as voter:
        await asyncio.sleep(0.1)
        stops, paths = [], voter.files(SNAPSHOTS)
        voter.node.member.restrictions.when_changed(lambda: stops.append(True))
        for path in (*paths, SNAPSHOTS / OWNER):
            voter.machine.disk.fs.remove(path)
        voter.machine.disk.fs.remove_directory(SNAPSHOTS)
        await asyncio.sleep(10)
        assert (stops, voter.machine.disk.fs.exists(SNAPSHOTS)) == ([], bool(paths))
        assert await voter.node.member.driver.taker.take()
        await voter.assert_all_survives_a_restart()


@in_virtual_time
async def test_one_failed_check_of_the_directory_does_not_stop_the_node() -> None:
    async with sole_voter() as voter:
        stops, exists = [], voter.machine.disk.fs.exists
        voter.node.member.restrictions.when_changed(lambda: stops.append(True))

        def fail_once(_path: Path) -> bool:
            voter.machine.disk.fs.exists = exists
            raise OSError(errno.ESTALE, "Stale file handle")

        voter.machine.disk.fs.exists = fail_once
        await asyncio.sleep(3)
        assert (voter.machine.disk.fs.exists, stops) == (exists, [])


@in_virtual_time
async def test_damaged_memory_stops_the_node_until_a_restart_reloads_the_data() -> None:
    async with sole_voter() as voter:
        flip_value(voter.node.machine, b"k7")
        assert "the keys and values in its memory are damaged" in await voter.until_not_serving()
        assert voter.node.service.readiness.has_diverged
        for request in (lambda: voter.node.service.get("", b"k7"), voter.node.service.open_backup):
            with pytest.raises(Stopped, match="damaged"):
                await request()
        await voter.assert_all_survives_a_restart()


@in_virtual_time
async def test_a_snapshot_of_damaged_memory_replaces_no_intact_one_even_without_scrubs() -> None:
    async with sole_voter(snapshot_entries=8, scrub_interval_s=0) as voter:
        await asyncio.sleep(0.1)
        intact = voter.files(SNAPSHOTS)
        flip_value(voter.node.machine, b"k7")
        assert not await voter.node.member.driver.taker.take()
        assert "damaged" in await voter.until_not_serving()
        assert voter.files(SNAPSHOTS) == intact


@in_virtual_time
async def test_a_scrub_is_paced_and_gives_way_to_a_backup_that_completes_its_pass(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with sole_voter() as voter:
        member, loop = voter.node.member, asyncio.get_running_loop()
        scrub, completed = member.integrity.scrubber._memory, []
        monkeypatch.setattr(member.context.metrics.scrub, "completed", completed.append)

        def start_slow_step() -> None:
            scrub._step_started_s = voter.machine.clock.monotonic_s() - 0.05

        monkeypatch.setattr(scrub, "_start_step", start_slow_step)
        start_s = loop.time()
        await voter.cluster.until(member.driver.state_lock.locked, 2 * TIMEOUT_S, "a frozen state")
        assert loop.time() - start_s > 2 * 0.05 * 200, "two steps, at under half a percent"
        start_s = loop.time()
        assert "memory" not in completed
        (await voter.node.service.open_backup()).close()
        await voter.cluster.until(lambda: "memory" in completed, 1, "a complete pass")
        assert loop.time() - start_s < 1


@in_virtual_time
async def test_a_scrub_does_not_keep_the_values_of_a_large_delete(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with sole_voter(snapshot_bytes=100_000, snapshot_entries=10_000) as voter:
        member, service = voter.node.member, voter.node.service
        scrub, lock, completed = member.integrity.scrubber._memory, member.driver.state_lock, []
        for first in range(0, 2000, 500):
            puts = [PutOp(b"many/%04d" % number, b"1") for number in range(first, first + 500)]
            await service.write(f"fill {first}", (), puts)
        taker = member.driver.taker
        await voter.cluster.until(
            lambda: not (taker._is_due() or lock.locked()), TIMEOUT_S, "the end of the snapshots"
        )
        monkeypatch.setattr(member.context.metrics.scrub, "completed", completed.append)
        monkeypatch.setattr(scrub, "_end_step", lambda: 1.0)
        await voter.cluster.until(lock.locked, TIMEOUT_S, "a frozen state")
        completed.clear()
        await service.write("delete", (), (DeleteOp(b"many/", b"many0"),))
        await voter.cluster.until(lambda: not lock.locked(), TIMEOUT_S, "a released state")
        assert "memory" not in completed, "the scrub has read the deleted values"
        await voter.cluster.until(lambda: "memory" in completed, TIMEOUT_S, "a new pass")


@in_virtual_time
async def test_a_damaged_entry_in_memory_is_not_reported_as_a_fork() -> None:
    """Handshakes compare the checksum of the newest committed entry."""
    options = ClusterOptions(nodes=3, node=replace(NODE_OPTIONS, scrub_interval_s=1.0))
    cluster = SimulatedCluster(options, Random(1), Trace(LoopClock(asyncio.get_running_loop())))
    with closing(cluster):
        for machine in cluster.machines[:3]:
            cluster.start(machine)
        await cluster.until(lambda: cluster.leader, TIMEOUT_S, "a leader")
        await cluster.leader.node.service.put("put", b"key", b"1")
        await asyncio.sleep(10)  # The members' progress is recorded, and the log stops growing.
        victim = next(node for node in cluster.running if node is not cluster.leader.node)
        cluster.invariants.entry_damaged(victim.id, flip_entry(victim.core.state.log))
        restrictions = victim.member.restrictions
        await cluster.until(lambda: restrictions.reason, TIMEOUT_S, "detection")
        await asyncio.sleep(20)  # Virtual time for the handshakes that must not report a fork.
        assert restrictions.causes == (Cause.MEMORY_DAMAGED,)
