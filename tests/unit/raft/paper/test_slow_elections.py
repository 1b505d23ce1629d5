"""Elections in which votes take longer than the election timeout (§3.4, §9.2, §9.6)."""

import pytest

from kvorum.raft.core import Core
from kvorum.raft.messages import AppendResponse, RequestVote, VoteResponse
from kvorum.raft.types import Delays, Role
from tests.support.raft.cores import (
    ELECTION_TICKS_MAX,
    append_entries,
    drain,
    eid,
    feed,
    make_core,
    node_id,
    time_out,
    vote_request,
    vote_response,
)

SLOW = Delays(silence_ticks=40, election_ticks=40)


def grant(core: Core, voter: int, *, term: int, pre: bool = False) -> None:
    core.step(vote_response(node_id(voter), core, term=term, granted=True, pre=pre))


def candidate() -> Core:
    """Return a candidate for term 1 whose vote is not durable yet."""
    core = make_core()
    time_out(core)
    drain(core)
    grant(core, 2, term=1, pre=True)
    return core


def tick(core: Core, ticks: int) -> None:
    for _ in range(ticks):
        core.tick()


def test_a_candidate_gets_a_full_timeout_after_a_slow_sync() -> None:
    core = candidate()
    tick(core, 10 * ELECTION_TICKS_MAX)
    assert [request.pre for request in drain(core).of(RequestVote)] == [False, False]
    tick(core, ELECTION_TICKS_MAX - 1)
    assert (core.state.role, core.state.term) == (Role.CANDIDATE, 1)


def test_a_voter_rejects_pre_votes_until_its_vote_is_durable() -> None:
    core = make_core()
    pre_vote = vote_request(3, term=2, pre=True)
    responses = feed(core, vote_request(2, term=1), pre_vote).of(VoteResponse)
    assert [(each.pre, each.granted) for each in responses] == [(False, True), (True, False)]
    assert feed(core, pre_vote).of(VoteResponse)[0].granted


def test_a_vote_that_arrives_after_the_timeout_elects_the_candidate() -> None:
    core = candidate()
    drain(core)
    time_out(core)
    assert core.state.role is Role.PRE_CANDIDATE
    grant(core, 2, term=1)
    assert (core.state.role, core.state.term) == (Role.LEADER, 1)


def test_late_votes_never_elect_a_node_twice_in_a_term() -> None:
    core = candidate()
    drain(core)
    time_out(core)
    grant(core, 2, term=1)
    tick(core, 3 * ELECTION_TICKS_MAX)  # Without a quorum, it steps down and then times out.
    assert core.state.role is Role.PRE_CANDIDATE
    grant(core, 2, term=1)
    grant(core, 3, term=1)
    assert core.state.role is Role.PRE_CANDIDATE


@pytest.mark.parametrize(("rival", "campaigns"), [(1, True), (3, False)])
def test_a_slow_pre_candidate_defers_to_a_higher_id(rival: int, campaigns: bool) -> None:
    core = make_core(2)
    core.state.delays = SLOW
    time_out(core)
    feed(core, vote_request(rival, to=2, term=1, pre=True))
    grant(core, rival, term=1, pre=True)
    assert (core.state.role is Role.CANDIDATE) == campaigns


def test_a_node_defers_only_once_per_term() -> None:
    core = make_core(2)
    core.state.delays = SLOW
    request = vote_request(3, to=2, term=1, pre=True)
    feed(core, request)
    tick(core, core.state.election_deadline)
    feed(core, request)
    grant(core, 1, term=1, pre=True)
    assert core.state.role is Role.CANDIDATE


def test_a_node_defers_again_after_it_has_followed_a_leader() -> None:
    core = make_core(2, term=1)
    core.state.delays = SLOW
    request = vote_request(3, to=2, term=2, pre=True)
    feed(core, request)
    feed(core, append_entries(1, to=2, term=1))
    tick(core, core.state.election_deadline)
    assert core.state.role is Role.PRE_CANDIDATE
    feed(core, request)
    grant(core, 3, term=2, pre=True)
    assert core.state.role is not Role.CANDIDATE


def test_a_follower_waits_longer_for_a_slow_leader() -> None:
    core = make_core(term=1)
    core.state.delays = SLOW
    feed(core, append_entries(2, term=1))
    tick(core, ELECTION_TICKS_MAX + SLOW.silence_ticks - 1)
    assert core.state.leader == "2"
    core.tick()
    assert core.state.leader is None


def test_a_mismatch_is_reported_during_a_sync() -> None:
    core = make_core(term=1)
    core.step(append_entries(2, 1, term=1))
    assert core.ready().save is not None
    core.step(append_entries(2, term=1, prev=eid(1, 9)))
    [response] = core.ready().messages
    assert isinstance(response, AppendResponse)
    assert not response.success
