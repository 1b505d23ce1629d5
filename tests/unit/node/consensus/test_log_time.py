"""Log time, and the retention limits that the leader stamps on batches."""

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from kvorum.mvcc.commands import Put, Stamp, encode_batch, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.log_time import (
    EVICTIONS_MAX,
    OUTCOMES_FACTOR,
    RETRY_WINDOW_MS,
    LogTime,
    Stamps,
)
from kvorum.raft.types import Index
from tests.simulator.history import WrongAnswer
from tests.simulator.log_clock import Stamped, check_log_clock
from tests.support.node.fakes import OPTIONS, FakeClock, node_context

# --- Log time -------------------------------------------------------------------------


class LogTimeBench:
    """A log clock, and whether this node is the leader that advances it."""

    def __init__(self, *, leads: bool = False) -> None:
        self.clock, self.leads = FakeClock(), leads
        self.time = LogTime(self.clock, lambda: self.leads)


def test_the_leaders_clock_advances_log_time() -> None:
    node = LogTimeBench(leads=True)
    assert node.time.stamp_ms() == 0
    node.clock.advance(2.0)
    assert node.time.stamp_ms() == 2000
    node.time.observe(1500)  # its own, which took half a second
    assert node.time.stamp_ms() == 2000


def test_a_follower_resets_a_clock_that_was_ahead() -> None:
    """Otherwise its first batch as leader would expire leases that were just granted."""
    node = LogTimeBench()
    node.clock.advance(100.0)
    node.time.observe(3000)
    node.clock.advance(0.5)
    assert node.time.now_ms() == 3500
    node.leads = True
    assert node.time.stamp_ms() <= 3500


def test_a_leader_starts_where_the_log_was() -> None:
    node = LogTimeBench()
    node.time.observe(3000)
    node.clock.advance(5.0)
    assert node.time.stamp_ms() == 3000, "it does not know yet how late it is"
    node.time.observe(4000)
    node.clock.advance(1.0)
    node.leads = True
    assert node.time.stamp_ms() == 4000, "what it stamped before is no older"
    node.clock.advance(1.0)
    assert node.time.stamp_ms() == 5000


def test_a_leader_that_comes_back_has_followed_meanwhile() -> None:
    node = LogTimeBench(leads=True)
    node.time.stamp_ms()
    node.clock.advance(60.0)
    node.leads = False
    node.time.observe(2000)
    node.leads = True
    assert node.time.stamp_ms() == 2000


def test_a_reelected_leader_resumes_log_time_from_its_last_batch() -> None:
    node = LogTimeBench(leads=True)
    node.time.stamp_ms()
    node.clock.advance(60.0)
    node.time.observe(node.time.stamp_ms())
    node.clock.advance(1.0)
    node.leads = False
    assert node.time.stamp_ms() == 60_000
    node.leads = True
    assert node.time.stamp_ms() == 60_000
    node.clock.advance(1.0)
    assert node.time.stamp_ms() == 61_000


def stamped(*facts: tuple[int, float]) -> Sequence[Stamped]:
    return [Stamped(Index(n), ms, born) for n, (ms, born) in enumerate(facts, 1)]


def test_log_time_may_run_slower_than_real_time() -> None:
    check_log_clock(stamped((0, 10.0), (500, 11.0), (1500, 12.0), (1500, 90.0), (2500, 91.0)))


def test_log_time_that_runs_faster_than_real_time_is_detected() -> None:
    with pytest.raises(WrongAnswer, match="900 ms passed in the log, and 300 ms outside"):
        check_log_clock(stamped((0, 10.0), (100, 11.0), (200, 11.2), (1100, 11.5)))


# --- Stamps ---------------------------------------------------------------------------

AGE_S = 3600


class Leader:
    """A fake leader that stamps batches and applies them."""

    def __init__(self, outcomes_count_max: int = 100, first_id: int = 0) -> None:
        self.clock, self.machine = FakeClock(), StateMachine()
        self.leads = True
        self.time = LogTime(self.clock, lambda: self.leads)
        options = replace(
            OPTIONS,
            history_age_s_max=AGE_S,
            outcomes_count_max=outcomes_count_max,
            pending_writes_max=5000,
        )
        self.stamps = Stamps(node_context(options, machine=self.machine), self.time)
        self._puts = first_id

    def put(self, *keys: bytes) -> Stamp:
        stamp = self.stamps.now()
        self.apply(self.batch(*keys))
        return stamp

    def batch(self, *keys: bytes) -> bytes:
        commands = []
        for key in keys:
            self._puts += 1
            commands.append(
                encode_command(Put(str(self._puts), key, b"1", self.machine.applied_index))
            )
        return encode_batch(commands, self.stamps.now())

    def apply(self, batch: bytes) -> None:
        self.machine.apply(self.machine.applied_index + 1, batch)
        self.time.observe(self.machine.time_ms)


def test_the_newest_revision_can_be_watched_however_old_it_is() -> None:
    leader = Leader()
    leader.put(b"a")
    leader.clock.advance(60.0)
    leader.put(b"b")
    for _ in range(3):
        leader.clock.advance(10.0 * AGE_S)
        leader.put()  # as when a lease is renewed
        machine = leader.machine
        assert (machine.revision, machine.compacted_revision) == (2, 1)
        due_ms = machine.due_ms(leader.stamps.now())
        assert due_ms is not None
        assert due_ms > leader.stamps.now().time_ms, "nothing more is to be forgotten"
    leader.put(b"c")
    leader.put()
    assert leader.machine.compacted_revision == 2


def test_a_leader_that_is_catching_up_expires_no_history() -> None:
    leader = Leader()
    leader.put(b"a")
    leader.leads = False
    assert leader.stamps.now().history_age_s_max > 100 * 365 * 86_400


def test_a_leader_that_is_catching_up_keeps_recent_outcomes() -> None:
    busy, late = Leader(), Leader(first_id=1000)
    late.leads = False
    log = []
    for _ in range(6):
        log.append(busy.batch(*[b"k"] * 50))
        busy.apply(log[-1])
        busy.clock.advance(1.0)
    late.apply(log[0])
    for batch in [*log[1:], late.batch(b"k")]:  # its own was stamped before it applied the rest
        late.apply(batch)
    assert late.machine.outcome("1") is not None


def test_extra_outcomes_are_evicted_gradually() -> None:
    leader = Leader(outcomes_count_max=5000)
    for _ in range(4):
        leader.put(*[b"k"] * 5000)
        leader.clock.advance(0.5)
    assert leader.machine.outcome_count == 20_000
    leader.clock.advance(RETRY_WINDOW_MS / 1000)
    for left in (20_000 - EVICTIONS_MAX, 5000, 5000):
        leader.put()
        assert leader.machine.outcome_count == left
        leader.clock.advance(0.5)


def test_a_busy_leader_keeps_the_outcomes_of_the_retry_window() -> None:
    leader = Leader()
    for _ in range(6):
        leader.put(*[b"k"] * 50)
        leader.clock.advance(1.0)
    assert leader.machine.outcome("1") is not None, "it is as old as a client's last attempt"
    leader.clock.advance(RETRY_WINDOW_MS / 1000)
    leader.put()
    assert leader.machine.outcome("1") is None
    assert leader.machine.outcome("300") is not None


def test_the_number_of_extra_outcomes_is_bounded() -> None:
    leader = Leader(outcomes_count_max=10)
    for _ in range(4):
        leader.put(*[b"k"] * 50)
        leader.clock.advance(0.5)
    assert leader.stamps.now().outcomes_count_max == 10 * OUTCOMES_FACTOR
