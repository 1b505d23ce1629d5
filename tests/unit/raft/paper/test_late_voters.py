"""An initial voter that starts late votes only if it cannot have lost a disk (extends §3.8)."""

import pytest
from msgspec.structs import replace

from kvorum.raft.membership import Membership
from kvorum.raft.messages import RequestVote, VoteResponse
from kvorum.raft.types import Role
from tests.support.raft.cores import (
    ack,
    drain,
    eid,
    elect,
    feed,
    log_of,
    make_core,
    node_id,
    options,
    time_out,
    vote_request,
    vote_response,
    voters_up_to,
)

THREE_REGISTERED = {1: 1, 2: 2, 3: 3}
"""The index of each voter's registration."""


def core_with(registered, *, commit=3, membership=None):
    """Return voter 1 of five, with five entries. It has applied none of them."""
    indexes = {node_id(number): index for number, index in registered.items()}
    return make_core(
        membership=membership or voters_up_to(5),
        term=1,
        log=log_of(1, 1, 1, 1, 1),
        commit=commit,
        registered_at=indexes.get,
    )


def grant(core, *numbers, pre):
    """Deliver votes for term 2, and return the voters that are then asked as new ones."""
    votes = [vote_response(node_id(n), core, term=2, granted=True, pre=pre) for n in numbers]
    requests = feed(core, *votes).of(RequestVote)
    return {int(request.to) for request in requests if request.is_new_voter and request.pre == pre}


def pre_candidate(registered, **changes):
    core = core_with(registered, **changes)
    time_out(core)
    assert not any(request.is_new_voter for request in drain(core).of(RequestVote))
    return core


def test_each_round_of_an_election_needs_its_own_confirmation():
    core = pre_candidate(THREE_REGISTERED)
    assert grant(core, 2, pre=True) == {4, 5}
    requests = feed(core, vote_response(node_id(4), core, term=2, granted=True, pre=True))
    assert core.state.role is Role.CANDIDATE
    assert not any(request.is_new_voter for request in requests.of(RequestVote))
    assert grant(core, 2, pre=False) == {4, 5}
    grant(core, 4, pre=False)
    assert core.state.role is Role.LEADER


def test_a_vote_that_arrives_after_the_timeout_still_confirms():
    core = pre_candidate(THREE_REGISTERED)
    grant(core, 2, 4, pre=True)
    time_out(core)
    assert core.state.role is Role.PRE_CANDIDATE
    assert grant(core, 2, pre=False) == {4, 5}
    grant(core, 5, pre=False)
    assert core.state.role is Role.LEADER


def test_half_of_the_registered_voters_confirm_nothing():
    """The others may have committed the fifth voter's registration with it."""
    assert not grant(pre_candidate({**THREE_REGISTERED, 4: 4}), 2, pre=True)


def test_a_voter_with_a_registration_is_never_called_new():
    """Not even if the registration is uncommitted as far as the candidate knows."""
    core = pre_candidate({**THREE_REGISTERED, 4: 4, 5: 5}, membership=voters_up_to(7), commit=4)
    assert grant(core, 2, 3, pre=True) == {6, 7}


def test_uncommitted_registrations_confirm_nothing():
    """Voters 3, 4 and 5 may have formed the cluster, and replaced those entries."""
    assert not grant(pre_candidate(THREE_REGISTERED, commit=2), 2, pre=True)


def test_no_voter_is_confirmed_during_joint_consensus():
    joint = Membership(voters_up_to(4).voters, outgoing=voters_up_to(5).voters)
    assert not grant(pre_candidate(THREE_REGISTERED, membership=joint), 2, pre=True)


@pytest.mark.parametrize("pre", [True, False])
@pytest.mark.parametrize("allows_late_voters", [True, False])
def test_an_empty_node_votes_if_it_is_confirmed_and_may_do_so(pre, allows_late_voters):
    core = make_core(core_options=replace(options(), allows_late_voters=allows_late_voters))
    request = replace(vote_request(2, term=5, last=eid(4, 9), pre=pre), is_new_voter=True)
    [response] = feed(core, request).of(VoteResponse)
    assert response.granted is allows_late_voters
    assert core.state.term == (5 if allows_late_voters and not pre else 0)


def test_two_late_voters_have_one_vote():
    core = pre_candidate(THREE_REGISTERED)
    grant(core, 4, 5, pre=True)
    assert core.state.role is Role.PRE_CANDIDATE


def test_no_voter_is_late_before_a_majority_has_registered():
    core = pre_candidate({1: 1, 2: 2})
    grant(core, 4, 5, pre=True)
    assert core.state.role is Role.CANDIDATE


@pytest.mark.parametrize("uncommitted", [{}, {4: 4, 5: 5}])
def test_two_late_voters_commit_nothing_without_a_second_registered_voter(uncommitted):
    leader = core_with(THREE_REGISTERED | uncommitted)
    elect(leader)
    feed(leader, ack(4, term=2, match=6), ack(5, term=2, match=6))
    assert leader.state.log.commit == 3
    feed(leader, ack(2, term=2, match=6))
    assert leader.state.log.commit == 6
    feed(leader, ack(5, term=2, match=6))
    assert leader.state.progress[node_id(5)].match == 6, "the other late voter joins next"


def test_a_leader_that_is_late_itself_waits_for_registered_voters():
    leader = core_with({2: 1, 3: 2, 4: 3})
    elect(leader)
    feed(leader, ack(2, term=2, match=6), ack(5, term=2, match=6))
    assert leader.state.log.commit == 3


def test_the_first_majority_commits_its_own_registrations():
    leader = core_with({**THREE_REGISTERED, 4: 4, 5: 5}, commit=0)
    elect(leader)
    feed(leader, ack(2, term=2, match=6), ack(3, term=2, match=6))
    assert leader.state.log.commit == 6


def test_promoted_voters_have_joined_although_the_commit_index_is_outdated():
    """A learner is promoted only once its registration is applied."""
    promoted = node_id("4#3"), node_id("5#4")
    voters = (*voters_up_to(3).voters, *promoted)
    registered = {1: 1, 2: 1, 3: 2, "4#3": 4, "5#4": 5}
    core = core_with(registered, commit=2, membership=Membership(voters))
    assert set(core.joined_voters()) == set(voters)


def test_the_commit_index_is_saved_on_request_and_only_once():
    core = core_with(THREE_REGISTERED, commit=1)
    core.state.log.commit = 3
    assert core.ready().save is None
    core.save_commit()
    save = core.ready().save
    assert (save.hard_state.commit, save.entries) == (3, ())
    core.advance(save)
    assert core.ready().save is None
