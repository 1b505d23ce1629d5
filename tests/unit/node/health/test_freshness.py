"""How old a node's state may be."""

from kvorum.node.leader import Freshness
from kvorum.raft.log import RaftLog
from kvorum.raft.messages import ReadState
from kvorum.raft.types import Index, Term, Ticket
from tests.support.raft_cores import log_of
from tests.unit.node.fakes import OPTIONS, FakeClock

TERM = Term(2)


def log_with(*terms: int, applied: int) -> RaftLog:
    log = RaftLog(log_of(*terms), Index(len(terms)))
    log.take_committed(applied, 1 << 30)
    return log


def answer(freshness: Freshness, log: RaftLog, index: int) -> None:
    """To a question that is asked now."""
    ticket = freshness.request_confirmation()
    assert ticket is not None
    freshness.on_read_state(log, ReadState(ticket, Index(index)), TERM)


def test_a_node_that_lags_is_as_old_as_what_it_lacks_however_often_it_hears_a_leader() -> None:
    clock = FakeClock()
    freshness = Freshness(OPTIONS, clock)
    log = log_with(2, 2, 2, applied=1)
    assert freshness.age_s(log) is None
    freshness.on_leader_commit(log, Index(1), TERM)
    answer(freshness, log, 1)
    assert freshness.age_s(log) == 0
    for _ in range(100):
        clock.advance(0.25)
        freshness.on_leader_commit(log, Index(3), TERM)
    assert freshness.age_s(log) == 25
    log.take_committed(2, 1 << 30)
    assert freshness.age_s(log) == 24.75  # it had everything when it first lacked something
    freshness.on_leader_commit(log, Index(3), TERM)
    assert freshness.age_s(log) == 0


def test_a_new_leader_may_not_know_yet_what_is_committed() -> None:
    clock = FakeClock()
    freshness = Freshness(OPTIONS, clock)
    log = log_with(1, 2, applied=1)
    freshness.on_leader_commit(log, Index(1), TERM)
    answer(freshness, log, 1)
    assert freshness.age_s(log) is None
    log.take_committed(1, 1 << 30)
    freshness.on_leader_commit(log, Index(2), TERM)
    assert freshness.age_s(log) == 0


def test_what_comes_after_a_silence_may_be_as_old_as_that() -> None:
    clock = FakeClock()
    freshness = Freshness(OPTIONS, clock)
    log = log_with(2, 2, applied=1)
    freshness.on_leader_commit(log, Index(1), TERM)
    answer(freshness, log, 1)
    before = freshness.request_confirmation()
    assert before is not None
    clock.advance(5)
    freshness.on_leader_commit(log, Index(1), TERM)
    assert freshness.age_s(log) == 5
    freshness.on_read_state(log, ReadState(before, Index(1)), TERM)
    assert freshness.age_s(log) == 5, "that was asked before the silence"
    answer(freshness, log, 2)
    log.take_committed(1, 1 << 30)
    assert freshness.age_s(log) == 0
    assert not freshness.needs_confirmation


def test_a_leader_had_everything_when_it_asked_for_the_last_time_that_was_confirmed() -> None:
    clock = FakeClock()
    freshness = Freshness(OPTIONS, clock)
    log = log_with(2, applied=1)
    ticket = freshness.request_confirmation()
    assert ticket is not None
    freshness.on_read_state(log, ReadState(Ticket(ticket - 1), Index(1)), TERM)
    assert freshness.age_s(log) is None, "an answer to somebody else"
    assert freshness.request_confirmation() is None
    clock.advance(3)
    freshness.on_read_state(log, ReadState(ticket, Index(1)), TERM)
    assert freshness.age_s(log) == 3
    ticket = freshness.request_confirmation()
    assert ticket is not None
    clock.advance(5)
    freshness.on_read_state(log, ReadState(ticket, None), TERM)
    assert freshness.age_s(log) == 8, "it did not lead any more"


def test_a_question_that_was_lost_is_asked_again() -> None:
    clock = FakeClock()
    freshness = Freshness(OPTIONS, clock)
    first = freshness.request_confirmation()
    clock.advance(OPTIONS.election_timeout_s_min)
    assert freshness.request_confirmation() not in (None, first)


def test_on_a_slow_link_late_answers_count() -> None:
    """Each comes when the next question is asked already."""
    clock = FakeClock()
    freshness = Freshness(OPTIONS, clock)
    log = log_with(2, applied=1)
    first = freshness.request_confirmation()
    assert first is not None
    for _ in range(3):
        clock.advance(OPTIONS.election_timeout_s_min)
        assert freshness.request_confirmation() is not None
    freshness.on_read_state(log, ReadState(first, Index(1)), TERM)
    assert freshness.age_s(log) == 3 * OPTIONS.election_timeout_s_min
    assert not freshness.needs_confirmation
