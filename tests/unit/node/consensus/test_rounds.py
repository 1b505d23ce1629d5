"""When a leader's batches wait for the previous round, and what ends the wait."""

from collections.abc import AsyncIterator

import pytest

from kvorum.mvcc.commands import UNSTAMPED, encode_batch
from kvorum.node.consensus.rounds import COMMANDS_MAX, MEMORY_S
from kvorum.raft.messages import AppendEntries, Propose, ProposeResponse
from kvorum.raft.types import NodeId, Term, Ticket
from tests.support.node.fakes import OPTIONS, OTHER, SELF, THIRD, put_command
from tests.unit.node.driver_bench import DriverBench, append_from

COMMANDS_MIN, COMMIT_S_MAX = OPTIONS.round_commands_min, OPTIONS.round_commit_s_max
LARGE = 2 * COMMANDS_MIN


@pytest.fixture
async def leader() -> AsyncIterator[DriverBench]:
    """Run a leader that has seen a fast commit, at index 2."""
    async with DriverBench() as bench:
        await bench.lead()
        await commit_in(bench, 0)
        yield bench


def forwarded(ticket: int, commands: int = 1, sender: NodeId = OTHER) -> Propose:
    data = encode_batch([put_command(f"{ticket}-{each}") for each in range(commands)], UNSTAMPED)
    return Propose(to=SELF, sender=sender, term=Term(1), ticket=Ticket(ticket), data=data)


def receipts(leader: DriverBench) -> dict[int, int | None]:
    """Return the log index that the leader has reported for each ticket."""
    return {each.ticket: each.entry and each.entry.index for each in leader.sent(ProposeResponse)}


async def commit_in(leader: DriverBench, seconds: float) -> None:
    """Append one more batch, and commit the whole log ``seconds`` later."""
    await leader.deliver(forwarded(0))
    leader.clock.advance(seconds)
    while leader.core.state.log.commit < (last_index := leader.core.state.log.last_index):
        if leader.core.state.log.stable < last_index:
            await leader.saved()
        await leader.acknowledge(OTHER, last_index)
    leader.peers.take()
    leader.log.writes.clear()


async def opens(leader: DriverBench, commands: int, commit_s: float = 0) -> bool:
    """Return whether a batch waits for a round of this size."""
    await open_round(leader, commands)
    await leader.deliver(forwarded(1))
    is_waiting = not receipts(leader)
    await commit_in(leader, commit_s)
    return is_waiting


async def open_round(leader: DriverBench, commands: int = LARGE) -> None:
    """Append a forwarded batch, and sync it on the leader only."""
    await leader.deliver(forwarded(0, commands))
    await leader.saved()
    leader.peers.take()
    leader.log.writes.clear()


async def test_batches_wait_for_an_open_round_and_share_the_next(leader: DriverBench) -> None:
    await open_round(leader)
    await leader.deliver(forwarded(1))
    _ = await leader.put("own")
    await leader.deliver(forwarded(2, sender=THIRD), forwarded(3))
    assert not leader.peers.sent
    assert leader.registry.get_sample_value("kvorum_shared_rounds_total") == 1

    await leader.acknowledge(OTHER, 3)
    assert receipts(leader) == {1: 4, 2: 5, 3: 6}
    assert [len(each.entries) for each in leader.sent(AppendEntries) if each.to == OTHER] == [4]
    assert [len(write[1]) for write in leader.log.writes] == [4]


async def test_the_leaders_own_writes_open_a_round(leader: DriverBench) -> None:
    _ = [leader.service.put(f"r{number}", b"k", b"1") for number in range(LARGE)]
    await leader.turn()
    await leader.deliver(forwarded(1))
    assert not receipts(leader)


@pytest.mark.parametrize(
    ("commands", "is_open"),
    [
        (COMMANDS_MIN - 1, False),
        (COMMANDS_MIN, True),
        (COMMANDS_MAX, True),
        (COMMANDS_MAX + 1, False),
    ],
)
async def test_only_rounds_of_some_sizes_open(
    leader: DriverBench, commands: int, is_open: bool
) -> None:
    assert await opens(leader, commands) == is_open


async def test_the_fastest_recent_commit_decides(leader: DriverBench) -> None:
    slow_s = 1.5 * LARGE * OPTIONS.round_command_s
    await commit_in(leader, slow_s)
    assert await opens(leader, LARGE, commit_s=slow_s)
    leader.clock.advance(MEMORY_S)
    await commit_in(leader, slow_s)
    assert not await opens(leader, LARGE, commit_s=slow_s)
    await commit_in(leader, 0)
    assert await opens(leader, LARGE)


async def test_no_round_opens_between_regions(leader: DriverBench) -> None:
    leader.clock.advance(MEMORY_S)
    await commit_in(leader, 1.1 * COMMIT_S_MAX)
    assert not await opens(leader, COMMANDS_MAX, commit_s=1.1 * COMMIT_S_MAX)


async def test_a_round_that_does_not_commit_ends_after_a_heartbeat(leader: DriverBench) -> None:
    await open_round(leader)
    await leader.deliver(forwarded(1))
    await leader.tick(OPTIONS.heartbeat_ticks - 1)
    assert not receipts(leader)
    assert leader.scheduler.idle_ticks == 1
    await leader.tick()
    assert receipts(leader) == {1: 4}


async def test_a_round_ends_without_the_leaders_disk(leader: DriverBench) -> None:
    await leader.deliver(forwarded(1, LARGE))
    await leader.deliver(forwarded(2))
    for follower in (OTHER, THIRD):
        await leader.acknowledge(follower, 3)
    assert receipts(leader) == {1: 3, 2: 4}


async def test_forwarded_batches_cannot_starve_the_leaders_own_writes(leader: DriverBench) -> None:
    """The leader's disk is busy whenever a round ends, and a round is open whenever it is idle."""
    await leader.deliver(forwarded(1, LARGE))
    await leader.deliver(forwarded(2, LARGE))
    own = await leader.put("own")
    for _ in range(2):
        last_index = leader.core.state.log.last_index
        for follower in (OTHER, THIRD):
            await leader.acknowledge(follower, last_index)
    assert own.done()


async def test_a_deposed_leader_rejects_the_waiting_batches_at_once(leader: DriverBench) -> None:
    await open_round(leader)
    await leader.deliver(forwarded(1))
    await leader.deliver(append_from(THIRD, term=2))
    assert receipts(leader) == {1: None}


async def test_waiting_batches_of_a_replaced_process_are_dropped(leader: DriverBench) -> None:
    await open_round(leader)
    await leader.deliver(forwarded(1), forwarded(2, sender=THIRD))
    leader.driver.discard_messages(THIRD)
    await leader.acknowledge(OTHER, 3)
    assert receipts(leader) == {1: 4}
