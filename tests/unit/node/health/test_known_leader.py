"""Who leads, and whether it is worth waiting for one."""

from kvorum.node.leader import KnownLeader
from kvorum.raft.log import RaftLog
from kvorum.raft.messages import ReadState
from kvorum.raft.types import Index, NodeId, Term
from tests.unit.node.fakes import OPTIONS, OTHER, SELF, THIRD, FakeClock

GRACE_S = OPTIONS.leaderless_grace_s


def test_a_fresh_node_counts_as_leaderless_only_after_the_grace() -> None:
    clock = FakeClock()
    watch = KnownLeader(OPTIONS, clock)
    clock.advance(GRACE_S - 0.001)
    assert not watch.is_leaderless()
    clock.advance(0.002)
    assert watch.is_leaderless()


def test_the_grace_is_twice_the_longest_election_timeout() -> None:
    longest_s = OPTIONS.election_ticks_max * OPTIONS.tick_s
    assert OPTIONS.election_timeout_s_max == longest_s
    assert 2 * longest_s == GRACE_S


def test_the_loss_of_a_leader_starts_the_grace_anew() -> None:
    clock = FakeClock()
    watch = KnownLeader(OPTIONS, clock)
    watch.report(OTHER)
    clock.advance(100 * GRACE_S)
    assert not watch.is_leaderless()
    watch.report(None)
    assert not watch.is_leaderless()
    clock.advance(GRACE_S + 0.001)
    assert watch.is_leaderless()


def test_repeated_news_of_no_leader_does_not_prolong_the_grace() -> None:
    clock = FakeClock()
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


def test_last_contact_is_unknown_then_grows_and_is_zero_on_the_leader() -> None:
    clock = FakeClock()
    watch = KnownLeader(OPTIONS, clock)
    assert watch.last_contact_s() is None
    watch.report(OTHER)
    watch.heard()
    clock.advance(1.5)
    assert watch.last_contact_s() == 1.5
    watch.report(SELF)
    assert watch.last_contact_s() == 0


def test_a_former_leader_counts_contact_from_the_end_of_its_leadership() -> None:
    clock = FakeClock()
    watch = KnownLeader(OPTIONS, clock)
    watch.report(OTHER)
    watch.heard()
    watch.report(SELF)
    clock.advance(3600)
    watch.report(None)
    clock.advance(0.25)
    assert watch.last_contact_s() == 0.25


def test_what_was_heard_before_a_suspension_is_as_old_as_that() -> None:
    lasting = FakeClock()
    watch = KnownLeader(OPTIONS, FakeClock(), boot_clock=lasting)
    watch.report(OTHER)
    watch.heard()
    log = RaftLog([], Index(0))
    ticket = watch.freshness.request_confirmation()
    assert ticket is not None
    watch.freshness.on_read_state(log, ReadState(ticket, Index(0)), Term(0))
    assert (watch.last_contact_s(), watch.freshness.age_s(log)) == (0, 0)
    lasting.advance(7200)
    assert (watch.last_contact_s(), watch.freshness.age_s(log)) == (7200, 7200)
    watch.freshness.on_leader_commit(log, Index(0), Term(0))
    assert watch.freshness.age_s(log) == 7200, "that message may have waited all the time"


def test_a_node_is_mute_while_it_hears_a_leader_that_it_cannot_reach() -> None:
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


def test_what_a_peer_holds_against_this_node_explains_it_while_it_is_news() -> None:
    clock = FakeClock()
    watch = KnownLeader(OPTIONS, clock)
    watch.refused("nobody added this node")
    assert watch.no_leader_message().startswith("no leader: nobody added this node; nothing was")
    clock.advance(10)
    assert watch.refusal == ""
    assert "fewer than a majority" in watch.no_leader_message()


def test_the_refusal_says_that_nothing_was_applied() -> None:
    message = KnownLeader(OPTIONS, FakeClock()).no_leader_message()
    assert "no leader" in message
    assert "nothing was applied" in message
