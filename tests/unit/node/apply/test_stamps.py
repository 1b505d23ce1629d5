"""Stamps: what leaders let everybody forget, and what not."""

from msgspec.structs import replace

from kvorum.mvcc.commands import Put, Stamp, encode_batch, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.log_time import (
    EVICTIONS_MAX,
    OUTCOMES_FACTOR,
    RETRY_WINDOW_MS,
    LogTime,
    Stamps,
)
from tests.unit.node.fakes import OPTIONS, FakeClock, node_context

AGE_S = 3600


class Leader:
    """It stamps batches, and applies them."""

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


def test_a_leader_that_has_yet_to_catch_up_forgets_nothing_for_its_age() -> None:
    leader = Leader()
    leader.put(b"a")
    leader.leads = False
    assert leader.stamps.now().history_age_s_max > 100 * 365 * 86_400


def test_nor_outcomes_that_may_be_asked_for_again() -> None:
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


def test_what_is_kept_beyond_the_usual_goes_bit_by_bit() -> None:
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


def test_a_busy_leader_keeps_the_outcomes_that_may_be_asked_for_again() -> None:
    leader = Leader()
    for _ in range(6):
        leader.put(*[b"k"] * 50)
        leader.clock.advance(1.0)
    assert leader.machine.outcome("1") is not None, "it is as old as a client's last attempt"
    leader.clock.advance(RETRY_WINDOW_MS / 1000)
    leader.put()
    assert leader.machine.outcome("1") is None
    assert leader.machine.outcome("300") is not None


def test_but_not_without_bounds() -> None:
    leader = Leader(outcomes_count_max=10)
    for _ in range(4):
        leader.put(*[b"k"] * 50)
        leader.clock.advance(0.5)
    assert leader.stamps.now().outcomes_count_max == 10 * OUTCOMES_FACTOR
