"""The driver with a real core, and its scheduler, batch delay and ticker."""

import asyncio
from asyncio import Future
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from contextvars import ContextVar
from typing import Any

import pytest

from kvorum.errors import NoLeader, OutcomeUnknown
from kvorum.mvcc.commands import (
    UNSTAMPED,
    DeleteOp,
    EtcdTxn,
    Stamp,
    decode_batch,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import NEWEST_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.applier import APPLY_SLICE_S
from kvorum.node.consensus.scheduler import (
    QUIET_ITERATIONS,
    WAIT_S_MAX,
    BatchDelay,
    Callback,
    Scheduler,
    Ticker,
)
from kvorum.node.options import NodeOptions
from kvorum.raft.core import COMMITTED_MAX
from kvorum.raft.messages import (
    AppendEntries,
    AppendResponse,
    Propose,
    ProposeResponse,
    ReadIndex,
    ReadIndexResponse,
    RequestVote,
    VoteResponse,
)
from kvorum.raft.types import ORIGIN, HardState, Index, Role, Term, Ticket
from tests.support.node.fakes import (
    OTHER,
    SELF,
    SLICING,
    STAMP,
    THIRD,
    FakeClock,
    batch,
    batch_of_keys,
    eid,
    entry,
    options,
    put_command,
    settle,
)
from tests.unit.node.driver_bench import DriverBench, append_from

# --- Driver ---------------------------------------------------------------------------


def propose(data: bytes, ticket: int = 7) -> Propose:
    return Propose(to=SELF, sender=OTHER, term=Term(1), ticket=Ticket(ticket), data=data)


def vote_request(term: int) -> RequestVote:
    return RequestVote(to=SELF, sender=OTHER, term=Term(term), last=ORIGIN)


# --- network and disk ------------------------------------------------------------------


async def test_a_leaders_entries_leave_before_its_own_disk_has_them(leader: DriverBench) -> None:
    _ = await leader.put("a")
    assert leader.log.busy
    assert {append.to for append in leader.sent(AppendEntries)} == {OTHER}  # THIRD is probed
    assert [each.index for each in leader.sent(AppendEntries)[0].entries] == [2]


async def test_a_majority_of_others_commits_before_the_own_disk(leader: DriverBench) -> None:
    future = await leader.put("a")
    await leader.acknowledge(OTHER, 2)
    assert not future.done(), "one of three is no majority"
    await leader.acknowledge(THIRD, 2)
    assert leader.log.busy
    assert future.result().revision == 1


async def test_the_own_disk_counts_only_once_it_is_durable(leader: DriverBench) -> None:
    future = await leader.put("a")
    await leader.acknowledge(OTHER, 2)
    assert not future.done()
    await leader.saved()
    assert future.result().revision == 1


async def test_a_vote_leaves_only_when_it_is_durable() -> None:
    async with DriverBench() as bench:
        await bench.deliver(vote_request(5))
        [(hard_state, _)] = bench.log.writes
        assert hard_state == HardState(Term(5), OTHER, Index(0))
        await bench.turn()
        assert bench.peers.sent == []
        await bench.saved()
        [response] = bench.sent(VoteResponse)
        assert response.granted


async def test_an_acknowledgement_leaves_only_when_the_entries_are_durable(
    follower: DriverBench,
) -> None:
    await follower.deliver(append_from(OTHER, entry(1, 1), term=1))
    await follower.turn()
    assert follower.sent(AppendResponse) == []
    await follower.saved()
    assert [response.match for response in follower.sent(AppendResponse)] == [1]


async def test_a_request_for_votes_leaves_only_when_the_own_vote_is_durable() -> None:
    async with DriverBench() as bench:
        await bench.tick(bench.options.election_ticks_max + 1)
        granted = VoteResponse(to=SELF, sender=OTHER, term=Term(1), granted=True, pre=True)
        bench.peers.take()
        await bench.deliver(granted)
        assert bench.sent(RequestVote) == []
        await bench.saved()
        assert {request.to for request in bench.sent(RequestVote)} == {OTHER, THIRD}


async def test_one_write_is_out_at_a_time_and_messages_are_handled_meanwhile(
    follower: DriverBench,
) -> None:
    await follower.deliver(append_from(OTHER, entry(1, 1), term=1))
    await follower.deliver(append_from(OTHER, entry(1, 2), term=1, prev=eid(1, 1)))
    await follower.deliver(append_from(OTHER, entry(1, 3), term=1, prev=eid(1, 2), commit=1))
    assert len(follower.log.writes) == 1
    assert follower.machine.applied_index == 1
    await follower.saved()
    assert [each.index for each in follower.log.writes[1][1]] == [2, 3]
    assert [response.match for response in follower.sent(AppendResponse)] == [1]
    await follower.saved()
    assert [response.match for response in follower.sent(AppendResponse)] == [1, 3]


async def test_a_follower_acknowledges_an_entry_before_it_applies_the_one_before_it(
    follower: DriverBench,
) -> None:
    """This holds only while no local request is waiting for the earlier entry."""
    await follower.deliver(append_from(OTHER, entry(1, 1), term=1))
    await follower.saved()
    await follower.deliver(append_from(OTHER, entry(1, 2), term=1, prev=eid(1, 1), commit=1))
    assert follower.log.busy
    assert follower.machine.applied_index == 0
    await follower.saved()
    assert follower.sent(AppendResponse)[-1].match == 2
    assert follower.machine.applied_index == 1


async def test_a_committed_entry_is_applied_although_the_disk_hangs(follower: DriverBench) -> None:
    await follower.deliver(append_from(OTHER, entry(1, 1), term=1))
    await follower.saved()
    await follower.deliver(append_from(OTHER, entry(1, 2), term=1, prev=eid(1, 1), commit=1))
    await follower.deliver(append_from(OTHER, term=1, commit=1))
    assert follower.log.busy
    assert follower.machine.applied_index == 1


async def test_a_heartbeat_is_acknowledged_while_the_disk_is_busy(follower: DriverBench) -> None:
    await follower.deliver(append_from(OTHER, entry(1, 1), term=1))
    await follower.deliver(append_from(OTHER, term=1))
    assert follower.log.busy
    assert [response.match for response in follower.sent(AppendResponse)] == [0]


async def test_a_failed_write_ends_the_node_with_its_error(leader: DriverBench) -> None:
    written = leader.service.put("a", b"k", b"1")
    read = leader.service.get("r", b"k")
    await settle()
    leader.log.fail(OSError("no space left on device"))
    with pytest.raises(OSError, match="no space left"):
        await leader.task
    assert isinstance(written.exception(), OutcomeUnknown)
    assert isinstance(read.exception(), NoLeader)


async def test_a_failure_to_start_a_log_write_stops_the_node(leader: DriverBench) -> None:
    def refuse(*_: object, **__: object) -> asyncio.Future[None]:
        raise ValueError("too large for a record")

    leader.log.append = refuse  # type: ignore[method-assign]  # the simplest broken disk
    future = leader.service.put("a", b"k", b"1")
    with pytest.raises(ValueError, match="too large"):
        await leader.task
    assert isinstance(future.exception(), OutcomeUnknown)


async def test_an_entry_that_cannot_be_applied_ends_the_node(follower: DriverBench) -> None:
    await follower.deliver(append_from(OTHER, entry(1, 1, b"\xff" * 30), term=1, commit=1))
    with pytest.raises(ValueError, match="batch version"):
        await follower.task


async def test_stopping_fails_all_pending_requests(leader: DriverBench) -> None:
    sent = await leader.put("a")
    queued = leader.service.put("b", b"k", b"1")
    read, barrier = leader.service.get("r", b"k"), leader.service.catch_up()
    leader.task.cancel()
    await asyncio.wait([leader.task])
    assert isinstance(sent.exception(), OutcomeUnknown)
    assert isinstance(queued.exception(), NoLeader)
    assert isinstance(read.exception(), NoLeader)
    assert isinstance(barrier.exception(), NoLeader)


async def test_a_stale_read_reports_the_age_of_a_partly_applied_entry() -> None:
    delete = encode_batch([encode_command(EtcdTxn("d", (), (DeleteOp(b"", b""),)))], STAMP)
    async with DriverBench(node_options=SLICING) as bench:
        await bench.follow()
        await bench.deliver(append_from(OTHER, entry(1, 1, batch_of_keys(20)), term=1, commit=1))
        await bench.saved()
        await bench.deliver(append_from(OTHER, entry(1, 2, delete), term=1, prev=eid(1, 1)))
        await bench.saved()
        steps = 0
        while bench.machine.applied_index < 2:  # Each step has a heartbeat and applies one slice.
            assert bench.service.staleness().behind_ms == 10 * steps
            steps += 1
            bench.clock.advance(0.01)
            bench.driver.deliver([append_from(OTHER, term=1, prev=eid(1, 2), commit=2)])
            bench.scheduler.step_now()
        assert steps > 2


# --- requests --------------------------------------------------------------------------


async def test_writes_gather_while_the_disk_is_busy(leader: DriverBench) -> None:
    _ = await leader.put("first")
    later = [leader.service.put(f"r{number}", b"k", b"1") for number in range(20)]
    await leader.turn()
    assert leader.core.state.log.last_index == 2
    await leader.saved()
    [gathered] = leader.log.writes[-1][1]
    assert gathered.index == 3
    assert len(decode_batch(gathered.data)[1]) == 20
    await leader.saved()
    await leader.acknowledge(OTHER, 3)
    assert [future.result().revision for future in later] == list(range(2, 22))


def stamp_of(options: NodeOptions, *, time_ms: int) -> Stamp:
    return Stamp(
        time_ms=time_ms,
        outcomes_count_max=options.outcomes_count_max,
        outcomes_age_s_max=options.outcomes_age_s_max,
        history_revisions_max=options.history_revisions_max,
        history_age_s_max=options.history_age_s_max,
        history_bytes_max=options.history_bytes_max,
        quota_bytes=options.quota_bytes,
    )


async def test_a_leaders_batch_carries_its_time_and_retention(leader: DriverBench) -> None:
    leader.log_time.observe(123_456)
    _ = await leader.put("a")
    stamp, _ = decode_batch(leader.log.writes[0][1][0].data)
    assert stamp == stamp_of(leader.options, time_ms=123_456)


async def test_a_peers_batch_gets_our_time_and_retention(leader: DriverBench) -> None:
    leader.log_time.observe(123_456)
    await leader.deliver(propose(encode_batch([put_command("x")], Stamp(1, 1, 1))))
    stamp, commands = decode_batch(leader.log.writes[0][1][0].data)
    assert stamp == stamp_of(leader.options, time_ms=123_456)
    assert [command.request_id for command in commands] == ["x"]
    [response] = leader.sent(ProposeResponse)
    assert (response.ticket, response.entry) == (7, eid(1, 2))


@pytest.mark.parametrize(
    "data",
    [
        pytest.param(b"", id="empty"),
        pytest.param(b"\x01short", id="shorter than the header"),
        pytest.param(b"\x7f" + encode_batch([], UNSTAMPED)[1:], id="another version"),
        pytest.param(encode_batch([b"\xc1"], UNSTAMPED), id="not a command"),
    ],
)
async def test_a_peers_batch_that_cannot_be_read_is_not_appended(
    leader: DriverBench, data: bytes
) -> None:
    """Once committed, it would crash every node, and again on each restart."""
    await leader.deliver(propose(data))
    assert leader.core.state.log.last_index == 1
    assert [response.entry for response in leader.sent(ProposeResponse)] == [None]
    assert not leader.task.done()


async def test_a_follower_forwards_a_write_and_responds_after_applying_it(
    follower: DriverBench,
) -> None:
    future = await follower.put("a")
    [forwarded] = follower.sent(Propose)
    assert forwarded.to == OTHER
    await follower.deliver(
        ProposeResponse(
            to=SELF, sender=OTHER, term=Term(1), ticket=forwarded.ticket, entry=eid(1, 1)
        ),
        append_from(OTHER, entry(1, 1, forwarded.data), term=1, commit=1),
    )
    assert future.result().revision == 1


async def test_a_new_leader_is_asked_again(follower: DriverBench) -> None:
    _ = await follower.put("a")
    follower.peers.take()
    await follower.deliver(append_from(THIRD, term=2))
    await follower.saved()  # the term; proposals wait while the disk is busy
    [forwarded] = follower.sent(Propose)
    assert forwarded.to == THIRD


async def test_without_a_leader_requests_wait_for_one() -> None:
    async with DriverBench() as bench:
        written, read = bench.service.put("a", b"k", b"1"), bench.service.get("r", b"k")
        await bench.tick(5)
        assert bench.peers.sent == []
        await bench.follow()
        await settle()
        assert not written.done()
        assert not read.done()
        bench.leadership.report(None)
        bench.clock.advance(100)
        await bench.turn()
        assert isinstance(read.exception(), NoLeader)
        assert isinstance(written.exception(), OutcomeUnknown)


async def test_a_leaders_read_costs_one_round_and_no_write(leader: DriverBench) -> None:
    future = leader.service.get("r", b"k")
    await settle()
    [heartbeat] = [sent for sent in leader.sent(AppendEntries) if sent.to == OTHER]
    assert heartbeat.round == 2, "the first one was the leader's own"
    assert not future.done()
    await leader.acknowledge(OTHER, 1, read_round=1)
    assert not future.done()
    await leader.acknowledge(OTHER, 1, read_round=2)
    assert future.result().record is None
    assert leader.log.writes == []


async def test_a_followers_read_asks_the_leader_and_waits_for_the_index(
    follower: DriverBench,
) -> None:
    future = follower.service.get("r", b"k")
    await settle()
    [question] = follower.sent(ReadIndex)
    await follower.deliver(
        ReadIndexResponse(
            to=SELF, sender=OTHER, term=Term(1), ticket=question.ticket, index=Index(1)
        )
    )
    assert not future.done()
    await follower.deliver(append_from(OTHER, entry(1, 1, batch("a")), term=1, commit=1))
    record = future.result().record
    assert record is not None
    assert record.value == b"1"


# --- time, bounds, turns ---------------------------------------------------------------


async def test_a_slow_start_is_not_a_stall() -> None:
    bench = DriverBench()
    delay_s = 2 * bench.options.election_timeout_s_max

    def stalls() -> float:
        return bench.registry.get_sample_value("kvorum_stalls_total", {"cause": "event_loop"}) or 0

    bench.clock.advance(delay_s)
    async with bench:
        await bench.tick()
        assert stalls() == 0
        bench.clock.advance(delay_s)
        await bench.turn()
        assert stalls() == 1


async def test_the_inbox_is_bounded_and_says_what_it_dropped() -> None:
    async with DriverBench(node_options=options(inbox_max=3)) as bench:
        await bench.follow()
        heartbeat = append_from(OTHER, term=1)
        bench.driver.deliver([heartbeat] * 2)
        assert bench.dropped() == 0
        bench.driver.deliver([heartbeat] * 4)
        assert bench.dropped() == 3
        bench.driver.deliver([heartbeat])
        assert bench.dropped() == 4
        await settle()
        assert len(bench.sent(AppendResponse)) == 3
        bench.driver.deliver([heartbeat])
        assert bench.dropped() == 4


async def test_only_messages_of_the_current_leader_count_as_contact() -> None:
    async with DriverBench() as bench:
        await bench.follow(term=2)
        bench.clock.advance(0.25)
        assert bench.leadership.last_contact_s() == 0.25
        await bench.deliver(append_from(THIRD, term=1))
        assert bench.leadership.last_contact_s() == 0.25, "a deposed leader is no contact"
        await bench.deliver(append_from(OTHER, term=2))
        assert bench.leadership.last_contact_s() == 0


async def test_a_stalled_loop_does_not_start_an_election(follower: DriverBench) -> None:
    follower.clock.advance(3600)
    await follower.turn()
    assert follower.core.state.role is Role.FOLLOWER
    assert follower.leadership.leader == OTHER


async def test_queued_messages_are_handled_before_missed_ticks(follower: DriverBench) -> None:
    """A heartbeat that arrived during a pause is handled before the missed ticks."""
    await follower.tick(follower.options.election_ticks_max - 1)
    follower.clock.advance(follower.options.tick_s * 10)
    await follower.deliver(append_from(OTHER, term=1))
    assert follower.core.state.role is Role.FOLLOWER


async def test_silence_becomes_a_campaign_and_the_leader_unknown(follower: DriverBench) -> None:
    await follower.tick(follower.options.election_ticks_max + 1)
    assert follower.core.state.role is Role.PRE_CANDIDATE
    assert follower.leadership.leader is None
    assert {request.pre for request in follower.sent(RequestVote)} == {True}


async def test_replay_yields_to_other_work() -> None:
    """Replaying a long log at start-up must not block the event loop."""
    count = 4 * COMMITTED_MAX
    entries = [entry(1, index) for index in range(1, count + 1)]
    seen: list[int] = []

    async def other_work(bench: DriverBench) -> None:
        while not seen or seen[-1] < count:
            seen.append(bench.machine.applied_index)
            await asyncio.sleep(0)

    bench = DriverBench(HardState(Term(1), None, Index(count)), entries)
    observer = asyncio.create_task(other_work(bench))  # The replay starts with the driver.
    async with bench, asyncio.timeout(60):
        bench.scheduler.wake()
        await observer
    assert any(0 < applied < count for applied in seen)


async def test_slow_entries_are_applied_over_several_steps(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Heartbeats and messages are handled in between, however many entries commit at once."""
    bench = DriverBench()
    apply, scheduler = StateMachine.apply_noop, list[int]()

    def slowly(machine: StateMachine, index: int) -> None:
        bench.clock.advance(0.6 * APPLY_SLICE_S)
        apply(machine, index)

    async with bench:
        await bench.follow()
        entries = [entry(1, index) for index in range(1, 10)]
        monkeypatch.setattr(StateMachine, "apply_noop", slowly)
        bench.driver.deliver([append_from(OTHER, *entries, term=1, commit=9)])
        while bench.machine.applied_index < 9:
            assert bench.core.state.log.applied == bench.machine.applied_index
            await asyncio.sleep(0)
            scheduler.append(bench.machine.applied_index)
    assert sorted(set(scheduler) - {0}) == [2, 4, 6, 8, 9]


async def test_a_deposed_leader_proposes_no_format_upgrade(leader: DriverBench) -> None:
    """A forwarded format upgrade is invalid, and would break the connection to the new leader."""
    leader.peers.levels = {OTHER: NEWEST_LEVEL, THIRD: NEWEST_LEVEL}
    leader.clock.advance(leader.options.tick_s * 1.000001)
    await leader.deliver(append_from(OTHER, term=2))
    assert leader.core.state.leader == OTHER
    assert leader.sent(Propose) == []


async def test_followers_learn_of_the_last_commit_before_the_next_tick(leader: DriverBench) -> None:
    """Their watches would otherwise wait for up to a tick."""
    _ = await leader.put("a")
    await leader.saved()
    await leader.acknowledge(OTHER, 2)
    leader.peers.take()
    await leader.turn()
    assert leader.peers.sent == [], "the next append may still carry the commit index"
    leader.clock.advance(leader.options.tick_s / 2)
    await asyncio.sleep(leader.options.tick_s / 2)
    [notice] = leader.sent(AppendEntries)
    assert (notice.to, notice.commit, notice.is_notice) == (OTHER, 2, True)


# --- rest ------------------------------------------------------------------------------


async def test_an_idle_driver_sleeps_longer(leader: DriverBench) -> None:
    """A leader wakes for heartbeats, and sooner if a follower needs a new commit index."""
    await leader.acknowledge(THIRD, 1)
    await leader.tick(leader.options.heartbeat_ticks)
    heartbeat_ticks = leader.options.heartbeat_ticks
    assert leader.scheduler.idle_ticks == heartbeat_ticks
    _ = await leader.put("a")
    assert leader.scheduler.idle_ticks == 1
    await leader.saved()
    await leader.acknowledge(OTHER, 2)
    assert leader.scheduler.idle_ticks == 1, "OTHER knows nothing of the commit yet"


async def test_a_follower_wakes_up_for_its_election_timeout(follower: DriverBench) -> None:
    await follower.tick()
    assert follower.scheduler.idle_ticks == follower.options.heartbeat_ticks
    await follower.tick(follower.options.election_ticks_max - 3)
    assert follower.scheduler.idle_ticks == 2


# --- Scheduler ------------------------------------------------------------------------

WHERE: ContextVar[str] = ContextVar("WHERE", default="outside")
LONG_S = 3600.0


@asynccontextmanager
async def running(
    scheduler: Scheduler, turn: Callback, tick_s: float = LONG_S
) -> AsyncIterator[None]:
    task = asyncio.create_task(scheduler.run(turn, tick_s))
    await settle()
    yield
    task.cancel()
    with suppress(asyncio.CancelledError):
        await task


class Counted:
    """A fake driver that records the context in which each step runs."""

    def __init__(self) -> None:
        self.scheduler = Scheduler()
        self.taken: list[str] = []

    def __call__(self) -> None:
        self.taken.append(WHERE.get())


@pytest.fixture
async def kit() -> Counted:
    return Counted()


async def test_several_wake_ups_cause_one_step(kit: Counted) -> None:
    async with running(kit.scheduler, kit):
        kit.scheduler.wake()
        kit.scheduler.wake()
        assert kit.taken == []
        await settle()
        assert len(kit.taken) == 1
        kit.scheduler.wake()
        await settle()
        assert len(kit.taken) == 2


async def test_an_immediate_step_replaces_the_scheduled_one(kit: Counted) -> None:
    async with running(kit.scheduler, kit):
        kit.scheduler.wake()
        kit.scheduler.step_now()
        await settle()
        assert len(kit.taken) == 1


async def test_a_wake_up_during_a_step_causes_another() -> None:
    scheduler, taken = Scheduler(), list[int]()

    def turn() -> None:
        taken.append(len(taken))
        if len(taken) < 3:
            scheduler.wake()

    async with running(scheduler, turn):
        scheduler.step_now()
        assert taken == [0]
        await settle()
        assert taken == [0, 1, 2]


async def test_the_timer_causes_steps() -> None:
    scheduler, third = Scheduler(), asyncio.Event()
    taken: list[int] = []

    def turn() -> None:
        taken.append(len(taken))
        if len(taken) == 3:
            third.set()

    async with asyncio.timeout(5), running(scheduler, turn, tick_s=0.001):
        await third.wait()


async def test_an_idle_scheduler_sleeps_until_woken() -> None:
    scheduler, taken = Scheduler(), list[int]()
    events = [asyncio.Event() for _ in range(4)]

    def turn() -> None:
        taken.append(len(taken))
        scheduler.idle_ticks = 1 if len(taken) in {2, 3} else 1_000_000
        events[taken[-1]].set()

    async with asyncio.timeout(5), running(scheduler, turn, tick_s=0.001):
        await events[0].wait()
        await asyncio.sleep(0.02)
        assert taken == [0], "it is idle, with no request"
        scheduler.wake()
        await events[3].wait()
        await asyncio.sleep(0.02)
        assert taken == [0, 1, 2, 3]


async def test_a_wake_up_before_the_start_is_not_lost(kit: Counted) -> None:
    kit.scheduler.wake()
    async with running(kit.scheduler, kit):
        assert len(kit.taken) == 1


async def test_no_step_runs_after_cancellation(kit: Counted) -> None:
    async with running(kit.scheduler, kit, tick_s=0.001):
        before = len(kit.taken)
        kit.scheduler.wake()
    kit.scheduler.step_now()
    kit.scheduler.wake()
    await settle()
    assert len(kit.taken) == before


async def test_an_exception_in_a_step_ends_the_scheduler() -> None:
    scheduler, taken = Scheduler(), list[int]()

    def fail() -> None:
        taken.append(1)
        raise OSError("no space left on device")

    task = asyncio.create_task(scheduler.run(fail, LONG_S))
    await settle()
    scheduler.wake()
    with pytest.raises(OSError, match="no space left"):
        await task
    scheduler.step_now()
    assert taken == [1]


async def test_steps_run_in_the_drivers_context(kit: Counted) -> None:
    """Traces and simulated processes are found by context."""
    WHERE.set("driver")
    async with running(kit.scheduler, kit):
        WHERE.set("request")
        kit.scheduler.wake()
        await settle()
    assert kit.taken == ["driver"]


async def test_writes_cause_no_step_while_a_batch_is_in_flight(kit: Counted) -> None:
    async with running(kit.scheduler, kit):
        kit.scheduler.is_batch_in_flight = True
        kit.scheduler.wake_for_writes()
        await settle()
        assert kit.taken == []
        kit.scheduler.wake()
        await settle()
        assert len(kit.taken) == 1


async def test_a_leaders_writes_wait_for_the_end_of_a_save(leader: DriverBench) -> None:
    _ = await leader.put("a")
    assert leader.scheduler.is_batch_in_flight
    waiting = await leader.put("b", b"2")
    assert len(leader.log.writes) == 1
    await leader.saved()
    assert len(leader.log.writes) == 2
    await leader.saved()
    await leader.acknowledge(OTHER, 3)
    assert waiting.done()


async def test_a_followers_writes_wait_for_the_leaders_receipt(follower: DriverBench) -> None:
    _ = await follower.put("a")
    assert follower.scheduler.is_batch_in_flight


async def test_messages_are_sent_before_the_save_starts(leader: DriverBench) -> None:
    assert not leader.scheduler.is_batch_in_flight
    sent_before, append = list[int](), leader.log.append

    def recorded(*batch: Any) -> Future[None]:
        sent_before.append(len(leader.sent(AppendEntries)))
        return append(*batch)

    leader.log.append = recorded  # type: ignore[method-assign, assignment]
    waiting = leader.service.put("a", b"k", b"1")
    await asyncio.sleep(0)
    assert sent_before == [1]
    await leader.saved()
    await leader.acknowledge(OTHER, 2)
    assert waiting.done()


async def test_a_save_is_reported_to_the_core_when_it_completes(leader: DriverBench) -> None:
    waiting = leader.service.put("a", b"k", b"1")
    await asyncio.sleep(0)
    leader.scheduler.step_now()
    assert leader.core.state.log.stable == 1
    await leader.saved()
    assert leader.core.state.log.stable == 2
    await leader.acknowledge(OTHER, 2)
    assert waiting.done()


# --- Batch delay ----------------------------------------------------------------------


async def test_a_lone_client_is_not_delayed(kit: Counted) -> None:
    batch_delay = BatchDelay(kit.scheduler)
    async with running(kit.scheduler, kit):
        for _ in range(3):
            batch_delay.on_responses(1)
            batch_delay.on_write()
            assert not batch_delay.is_active
            await asyncio.sleep(0)
        assert len(kit.taken) == 3


async def test_returning_clients_share_a_step(kit: Counted) -> None:
    batch_delay = BatchDelay(kit.scheduler)
    async with running(kit.scheduler, kit):
        batch_delay.on_responses(3)
        for left in (2, 1, 0):
            await settle(QUIET_ITERATIONS - 2)
            assert kit.taken == []
            batch_delay.on_write()
            assert batch_delay.is_active == bool(left)
        await settle(2)
        assert len(kit.taken) == 1
        await settle(2 * QUIET_ITERATIONS)
        assert len(kit.taken) == 1


async def test_missing_clients_delay_one_batch_briefly(kit: Counted) -> None:
    batch_delay = BatchDelay(kit.scheduler)
    async with running(kit.scheduler, kit):
        batch_delay.on_responses(1000)
        batch_delay.on_write()
        await settle(QUIET_ITERATIONS + 2)
        assert len(kit.taken) == 1
        assert not batch_delay.is_active
        batch_delay.on_write()
        await settle(2)
        assert len(kit.taken) == 2


async def test_a_trickle_of_writes_cannot_extend_the_delay(kit: Counted) -> None:
    batch_delay = BatchDelay(kit.scheduler)
    async with running(kit.scheduler, kit):
        batch_delay.on_responses(1_000_000)
        before_s = kit.scheduler.now_s()
        while not kit.taken:
            batch_delay.on_write()
            asyncio.get_running_loop().spend(WAIT_S_MAX / 100)
            await asyncio.sleep(0)
        assert WAIT_S_MAX <= kit.scheduler.now_s() - before_s < 2 * WAIT_S_MAX


async def test_no_delay_while_a_batch_is_in_flight(kit: Counted) -> None:
    batch_delay = BatchDelay(kit.scheduler)
    async with running(kit.scheduler, kit):
        kit.scheduler.is_batch_in_flight = True
        batch_delay.on_responses(5)
        batch_delay.on_write()
        assert not batch_delay.is_active
        await settle(2 * QUIET_ITERATIONS)
        assert kit.taken == []


async def test_two_returning_clients_share_an_entry(leader: DriverBench) -> None:
    first, second = await leader.put("a"), await leader.put("b")
    for index in (2, 3):
        await leader.saved()
        await leader.acknowledge(OTHER, index)
    assert first.done()
    assert second.done()
    written = len(leader.log.writes)
    third = leader.service.put("c", b"k", b"1")
    await asyncio.sleep(0)
    await leader.turn()  # Other work does not flush the delayed batch.
    assert len(leader.log.writes) == written
    fourth = leader.service.put("d", b"k", b"1")
    await settle()
    assert len(leader.log.writes) == written + 1
    await leader.saved()
    await leader.acknowledge(OTHER, 4)
    assert third.done()
    assert fourth.done()


# --- Ticker ---------------------------------------------------------------------------

TICK_S = 0.125  # Exact in binary, so its sums are too.


def test_no_tick_is_due_early() -> None:
    clock = FakeClock()
    ticker = Ticker(clock, TICK_S, 10)
    assert ticker.take_due() == 0
    clock.advance(TICK_S * 0.9)
    assert ticker.take_due() == 0
    clock.advance(TICK_S * 0.1)
    assert ticker.take_due() == 1
    assert ticker.take_due() == 0


def test_lateness_does_not_add_up() -> None:
    clock = FakeClock()
    ticker = Ticker(clock, TICK_S, 10)
    total = 0
    for _ in range(100):
        clock.advance(TICK_S * 1.5)
        total += ticker.take_due()
    assert total == 150


def test_ticks_missed_in_a_short_pause_are_made_up() -> None:
    clock = FakeClock()
    ticker = Ticker(clock, TICK_S, 10)
    clock.advance(TICK_S * 7)
    assert ticker.take_due() == 7


def test_missed_ticks_are_capped() -> None:
    clock = FakeClock()
    ticker = Ticker(clock, TICK_S, 10)
    clock.advance(TICK_S * 1000)
    assert ticker.take_due() == 10
    assert ticker.take_due() == 0
    clock.advance(TICK_S)
    assert ticker.take_due() == 1


def test_a_planned_sleep_does_not_count_as_lateness() -> None:
    clock = FakeClock()
    ticker = Ticker(clock, TICK_S, 10)
    clock.advance(TICK_S * 3)
    assert ticker.take_due(idle_ticks=3) == 3
    assert ticker.late_s == 0
    clock.advance(TICK_S * 5)
    assert ticker.take_due(idle_ticks=3) == 5
    assert ticker.late_s == TICK_S * 2
