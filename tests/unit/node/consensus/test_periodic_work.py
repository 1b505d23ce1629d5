"""A busy node runs its periodic work once per heartbeat, and still notices delays on each tick."""

from collections.abc import AsyncIterator
from itertools import pairwise, product

import pytest

from kvorum.node.consensus.scheduler import PeriodicSchedule
from tests.support.node.fakes import OPTIONS, OTHER, THIRD, batch, eid, entry, options
from tests.unit.node.driver_bench import DriverBench, append_from

HEARTBEAT = OPTIONS.heartbeat_ticks


class CountingBench(DriverBench):
    """A member that counts the runs of its periodic work."""

    def __init__(self) -> None:
        super().__init__()
        self.runs = 0
        self.request = None
        run = self.member.on_tick

        def count() -> None:
            self.runs += 1
            run()

        self.member.on_tick = count

    async def __aexit__(self, *_: object) -> None:
        if self.request is not None:
            self.request.cancel()
        await super().__aexit__()

    async def start_request(self) -> None:
        """Submit a write that stays pending, since the leader does not respond."""
        self.request = await self.put("pending")

    async def runs_in(self, ticks: int) -> int:
        before = self.runs
        await self.tick(ticks)
        return self.runs - before

    async def receive_write(self) -> None:
        """Receive a committed entry from the leader, and start writing it to the log."""
        last = self.core.state.log.last
        index = last.index + 1
        write = entry(1, index, batch(f"r{index}"))
        await self.deliver(append_from(OTHER, write, term=1, prev=last, commit=index))


@pytest.fixture
async def node() -> AsyncIterator[CountingBench]:
    """Yield a follower that has started, and has just run its periodic work."""
    async with CountingBench() as bench:
        await bench.follow()
        await bench.receive_write()
        await bench.saved()
        await bench.tick(2)
        assert not bench.member.is_starting()
        yield bench


def test_runs_are_at_most_a_heartbeat_apart_in_any_sequence() -> None:
    for sequence in product(product((1, 2, 4), (False, True)), repeat=5):
        schedule = PeriodicSchedule(4)
        now = 0
        runs = [0]
        for wanted_ticks, is_busy in sequence:
            slept = min(wanted_ticks, schedule.ticks_left)
            now += slept
            schedule.is_busy = is_busy
            if schedule.take_due(slept, may_skip=True):
                runs.append(now)
            else:
                assert is_busy, sequence
        assert max(later - earlier for earlier, later in pairwise([*runs, now])) <= 4, sequence


async def test_a_pending_request_causes_one_run_per_heartbeat(node) -> None:
    await node.start_request()
    assert await node.runs_in(3 * HEARTBEAT) == 3


async def test_replicating_causes_one_run_per_heartbeat(node) -> None:
    runs = 0
    for _ in range(3 * HEARTBEAT):
        await node.receive_write()
        await node.saved()
        runs += await node.runs_in(1)
    assert runs == 3


async def test_an_idle_node_skips_no_run(node) -> None:
    assert await node.runs_in(HEARTBEAT) == HEARTBEAT


async def test_a_node_that_becomes_idle_wakes_for_the_run_that_it_skipped(node) -> None:
    for _ in range(3):
        await node.receive_write()
        await node.saved()
        assert await node.runs_in(1) == 0
    assert node.scheduler.idle_ticks == HEARTBEAT - 3


async def test_a_starting_node_skips_no_run() -> None:
    async with CountingBench() as node:
        await node.follow()
        await node.start_request()
        assert await node.runs_in(HEARTBEAT) == HEARTBEAT
        assert node.member.is_starting()


async def test_a_node_without_a_leader_skips_no_run(node) -> None:
    await node.tick(OPTIONS.election_ticks_max)
    assert node.leadership.leader is None
    await node.start_request()
    assert await node.runs_in(HEARTBEAT) == HEARTBEAT
    assert not node.request.done()


async def test_a_new_leader_causes_a_run_at_the_next_tick(node) -> None:
    await node.start_request()
    await node.deliver(append_from(THIRD, term=2, prev=eid(1, 1), commit=1))
    assert await node.runs_in(1) == 1
    assert await node.runs_in(1) == 0


@pytest.mark.parametrize("phase", range(HEARTBEAT))
async def test_a_stall_is_logged_with_its_full_length(node, phase, caplog) -> None:
    await node.start_request()
    await node.tick(phase)
    node.clock.advance(2)
    await node.tick()
    stalls = [record for record in caplog.records if "event loop stalled" in record.message]
    assert [record.seconds for record in stalls] == [2]


@pytest.mark.parametrize("phase", range(HEARTBEAT))
async def test_a_slow_disk_extends_the_election_timeout_within_a_tick(node, phase) -> None:
    await node.start_request()
    await node.tick(phase)
    await node.receive_write()
    await node.tick(OPTIONS.election_ticks_min // 2 - 1)
    assert not node.core.state.delays.election_ticks
    await node.tick()
    assert node.core.state.delays.election_ticks


@pytest.mark.parametrize("phase", range(HEARTBEAT))
async def test_a_lost_connection_to_the_leader_is_timed_from_its_loss(node, phase) -> None:
    await node.start_request()
    await node.tick(phase)
    node.peers.levels[OTHER] = 0
    await node.tick(3)
    assert node.leadership.leader_unreachable_s() == pytest.approx(3 * OPTIONS.tick_s, abs=1e-4)


@pytest.fixture
async def leader() -> AsyncIterator[DriverBench]:
    async with DriverBench(node_options=options(lease_checkpoint_s=60.0)) as bench:
        await bench.lead()
        yield bench


@pytest.mark.parametrize("phase", range(HEARTBEAT))
async def test_a_busy_leader_ends_a_lease_within_a_tick(leader, phase) -> None:
    ttl_ticks = 100 + phase
    log = leader.core.state.log
    _ = await leader.put("first revision")
    granted = leader.service.grant_lease("grant", "lease", round(ttl_ticks * OPTIONS.tick_s * 1000))
    for _ in range(2):
        await leader.saved()
        await leader.acknowledge(OTHER, log.last_index)
    assert granted.result().success
    reading = leader.service.get("pending", b"k")

    await leader.tick(ttl_ticks - 1)
    assert log.last_index == log.applied
    await leader.tick(2)
    assert log.last_index == log.applied + 1
    reading.cancel()
