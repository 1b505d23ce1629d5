"""The known leader, and the staleness bound."""

import pytest

from kvorum.node.consensus.leader import Freshness, KnownLeader
from kvorum.raft.log import RaftLog
from kvorum.raft.messages import ReadState
from kvorum.raft.types import Index, NodeId, Term, Ticket
from tests.support.node.fakes import OPTIONS, OTHER, SELF, THIRD, FakeClock
from tests.support.raft.cores import log_of

# --- Known leader ---------------------------------------------------------------------

GRACE_S = OPTIONS.leaderless_grace_s


@pytest.fixture
def clock() -> FakeClock:
    return FakeClock()


def test_a_fresh_node_counts_as_leaderless_only_after_the_grace(clock: FakeClock) -> None:
    watch = KnownLeader(OPTIONS, clock)
    clock.advance(GRACE_S - 0.001)
    assert not watch.is_leaderless()
    clock.advance(0.002)
    assert watch.is_leaderless()


def test_the_grace_is_twice_the_longest_election_timeout() -> None:
    longest_s = OPTIONS.election_ticks_max * OPTIONS.tick_s
    assert OPTIONS.election_timeout_s_max == longest_s
    assert 2 * longest_s == GRACE_S


def test_losing_the_leader_restarts_the_grace_period(clock: FakeClock) -> None:
    watch = KnownLeader(OPTIONS, clock)
    watch.report(OTHER)
    clock.advance(100 * GRACE_S)
    assert not watch.is_leaderless()
    watch.report(None)
    assert not watch.is_leaderless()
    clock.advance(GRACE_S + 0.001)
    assert watch.is_leaderless()


def test_repeated_reports_of_no_leader_do_not_extend_the_grace_period(clock: FakeClock) -> None:
    watch = KnownLeader(OPTIONS, clock)
    watch.report(OTHER)
    watch.report(None)
    clock.advance(GRACE_S * 0.75)
    watch.report(None)
    clock.advance(GRACE_S * 0.5)
    assert watch.is_leaderless()


def test_only_this_node_is_itself_the_leader() -> None:
    watch = KnownLeader(OPTIONS, FakeClock())
    assert not watch.is_leader
    watch.report(THIRD)
    assert not watch.is_leader
    watch.report(SELF)
    assert watch.is_leader


def test_last_contact_is_unknown_then_grows_and_is_zero_on_the_leader(clock: FakeClock) -> None:
    watch = KnownLeader(OPTIONS, clock)
    assert watch.last_contact_s() is None
    watch.report(OTHER)
    watch.on_leader_message()
    clock.advance(1.5)
    assert watch.last_contact_s() == 1.5
    watch.report(SELF)
    assert watch.last_contact_s() == 0


def test_a_former_leader_counts_contact_from_the_end_of_its_leadership(clock: FakeClock) -> None:
    watch = KnownLeader(OPTIONS, clock)
    watch.report(OTHER)
    watch.on_leader_message()
    watch.report(SELF)
    clock.advance(3600)
    watch.report(None)
    clock.advance(0.25)
    assert watch.last_contact_s() == 0.25


def test_contact_age_includes_the_time_of_a_suspension() -> None:
    lasting = FakeClock()
    watch = KnownLeader(OPTIONS, FakeClock(), boot_clock=lasting)
    watch.report(OTHER)
    watch.on_leader_message()
    log = RaftLog([], Index(0))
    ticket = watch.freshness.request_confirmation()
    assert ticket is not None
    watch.freshness.on_read_state(log, ReadState(ticket, Index(0)), Term(0))
    assert (watch.last_contact_s(), watch.freshness.age_s(log)) == (0, 0)
    lasting.advance(7200)
    assert (watch.last_contact_s(), watch.freshness.age_s(log)) == (7200, 7200)
    watch.freshness.on_leader_commit(log, Index(0), Term(0))
    assert watch.freshness.age_s(log) == 7200, "that message may have waited all the time"


def test_a_leader_can_be_known_but_unreachable() -> None:
    clock, connected = FakeClock(), {OTHER}
    watch = KnownLeader(OPTIONS, clock, connected.__contains__)

    def muted_s(leader: NodeId | None) -> float:
        watch.report(leader)
        watch.leader_unreachable_s()
        clock.advance(2.0)
        return watch.leader_unreachable_s()

    assert [muted_s(leader) for leader in (None, SELF, OTHER)] == [0, 0, 0]
    assert muted_s(THIRD) == 2.0 > GRACE_S
    assert watch.is_leader_unreachable()
    connected.add(THIRD)
    assert not watch.is_leader_unreachable()
    connected.clear()
    clock.advance(1.0)
    assert watch.leader_unreachable_s() == 1.0 < GRACE_S
    assert not watch.is_leader_unreachable(), "it may connect again"


def test_a_recent_rejection_explains_a_missing_leader(clock: FakeClock) -> None:
    watch = KnownLeader(OPTIONS, clock)
    watch.on_rejected("nobody added this node")
    assert watch.no_leader_message() == "no leader: nobody added this node"
    clock.advance(10)
    assert watch.rejection == ""
    assert "fewer than a majority" in watch.no_leader_message()


def test_a_rejection_from_before_the_last_leader_explains_nothing(clock: FakeClock) -> None:
    watch = KnownLeader(OPTIONS, clock)
    watch.on_rejected("this node is empty")
    watch.report(OTHER)
    watch.report(None)
    assert "empty" not in watch.no_leader_message()


# --- Freshness ------------------------------------------------------------------------

TERM = Term(2)


def log_with(*terms: int, applied: int) -> RaftLog:
    log = RaftLog(log_of(*terms), Index(len(terms)))
    log.take_committed(applied, 1 << 30)
    return log


def confirm_at(freshness: Freshness, log: RaftLog, index: int) -> None:
    """Request a confirmation and respond to it at once with ``index``."""
    ticket = freshness.request_confirmation()
    assert ticket is not None
    freshness.on_read_state(log, ReadState(ticket, Index(index)), TERM)


def test_a_lagging_node_is_stale_despite_contact_with_the_leader(clock: FakeClock) -> None:
    freshness = Freshness(OPTIONS, clock)
    log = log_with(2, 2, 2, applied=1)
    assert freshness.age_s(log) is None
    freshness.on_leader_commit(log, Index(1), TERM)
    confirm_at(freshness, log, 1)
    assert freshness.age_s(log) == 0
    for _ in range(100):
        clock.advance(0.25)
        freshness.on_leader_commit(log, Index(3), TERM)
    assert freshness.age_s(log) == 25
    log.take_committed(2, 1 << 30)
    assert freshness.age_s(log) == 24.75  # It was current when it first fell behind.
    confirm_at(freshness, log, 3)
    assert freshness.age_s(log) == 0


def test_a_new_leader_may_not_know_yet_what_is_committed(clock: FakeClock) -> None:
    freshness = Freshness(OPTIONS, clock)
    log = log_with(1, 2, applied=1)
    freshness.on_leader_commit(log, Index(1), TERM)
    confirm_at(freshness, log, 1)
    assert freshness.age_s(log) is None
    log.take_committed(1, 1 << 30)
    freshness.on_leader_commit(log, Index(2), TERM)
    assert freshness.age_s(log) == 0


def test_messages_after_a_silence_need_confirmation(clock: FakeClock) -> None:
    freshness = Freshness(OPTIONS, clock)
    log = log_with(2, 2, applied=1)
    freshness.on_leader_commit(log, Index(1), TERM)
    confirm_at(freshness, log, 1)
    before = freshness.request_confirmation()
    assert before is not None
    clock.advance(5)
    freshness.on_leader_commit(log, Index(1), TERM)
    assert freshness.age_s(log) == 5
    freshness.on_read_state(log, ReadState(before, Index(1)), TERM)
    assert freshness.age_s(log) == 5, "that was asked before the silence"
    confirm_at(freshness, log, 2)
    log.take_committed(1, 1 << 30)
    assert freshness.age_s(log) == 0
    assert not freshness.needs_confirmation


def test_a_leader_is_fresh_as_of_its_last_confirmed_request(clock: FakeClock) -> None:
    freshness = Freshness(OPTIONS, clock)
    log = log_with(2, applied=1)
    ticket = freshness.request_confirmation()
    assert ticket is not None
    freshness.on_read_state(log, ReadState(Ticket(ticket - 1), Index(1)), TERM)
    assert freshness.age_s(log) is None, "a response to another request"
    assert freshness.request_confirmation() is None
    clock.advance(3)
    freshness.on_read_state(log, ReadState(ticket, Index(1)), TERM)
    assert freshness.age_s(log) == 3
    ticket = freshness.request_confirmation()
    assert ticket is not None
    clock.advance(5)
    freshness.on_read_state(log, ReadState(ticket, None), TERM)
    assert freshness.age_s(log) == 8, "it did not lead any more"


def test_a_lost_confirmation_request_is_retried(clock: FakeClock) -> None:
    freshness = Freshness(OPTIONS, clock)
    first = freshness.request_confirmation()
    clock.advance(OPTIONS.election_timeout_s_min)
    assert freshness.request_confirmation() not in (None, first)


def test_late_responses_count_on_a_slow_link(clock: FakeClock) -> None:
    """Each response arrives after the next request has been sent."""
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


def test_a_new_leader_knows_when_it_last_heard_its_predecessor() -> None:
    clock = FakeClock()
    watch = KnownLeader(OPTIONS, clock)
    old, other = NodeId("old:1"), NodeId("other:1")
    watch.report(old)
    watch.on_leader_message()
    clock.advance(2)
    watch.report(None)
    assert watch.predecessor_silence_s(old) is None
    for _ in range(2):
        watch.report(OPTIONS.member)
    clock.advance(1)
    assert watch.predecessor_silence_s(old) == 3
    assert watch.predecessor_silence_s(other) is None
