"""A member that loses its disk must not block replication or vote twice (§3.8)."""

import pytest
from msgspec.structs import replace

from kvorum.raft.membership import Membership, Promote, encode_change
from kvorum.raft.messages import EventKind, RequestVote, VoteResponse
from kvorum.raft.progress import CONTRADICTIONS_MAX
from kvorum.raft.types import APPLIED, ORIGIN, EntryKind, HardState, Index, NodeId, Term, Ticket
from tests.support.raft.cluster import Disk, RaftCluster
from tests.support.raft.cores import (
    HEARTBEAT_TICKS,
    ack,
    drain,
    eid,
    elect,
    feed,
    make_core,
    node_id,
    time_out,
)

LEARNER = NodeId("3#1")


def test_a_follower_with_an_empty_disk_gets_everything_again() -> None:
    """§3.8 assumes that disks are not lost. The leader still detects it and resends the log."""
    cluster = RaftCluster(3)
    cluster.elect(1)
    for number in range(5):
        cluster.propose(1, b"%d" % number)
        cluster.settle()
    cluster.crash(3)
    cluster[3].disk = Disk(HardState(), ())
    cluster.restart(3)
    for _ in range(2 * CONTRADICTIONS_MAX):
        cluster.tick(1, count=cluster[1].running.state.options.heartbeat_ticks)
        cluster.settle()
    assert cluster[3].data == cluster[1].data
    assert EventKind.LOST_ENTRIES in {event.kind for event in cluster[1].events}
    assert cluster.leaders == [1]


def test_a_learner_votes_only_once_its_data_directory_is_known() -> None:
    """§3.8: otherwise an empty directory could take its ID and forget its votes."""
    registered = {node_id(1): APPLIED, node_id(2): APPLIED}
    membership = Membership((node_id(1), node_id(2)), learners=(LEARNER,))
    leader = make_core(membership=membership, registered_at=registered.get)
    elect(leader)
    feed(leader, ack(2, term=1, match=1), replace(ack(3, term=1, match=1), sender=LEARNER))
    promotion = encode_change(Promote(LEARNER))
    leader.propose(Ticket(1), promotion, EntryKind.MEMBERSHIP)
    [receipt] = drain(leader).receipts
    assert receipt.entry is None
    assert f"{LEARNER} has not registered its data directory yet" in receipt.rejection
    registered[LEARNER] = APPLIED
    leader.propose(Ticket(2), promotion, EntryKind.MEMBERSHIP)
    [receipt] = drain(leader).receipts
    assert receipt.entry is not None


def test_a_replacement_is_promoted_only_once_its_data_directory_is_known() -> None:
    voters = (node_id(1), node_id(2))
    registered = {**dict.fromkeys(voters, APPLIED), LEARNER: Index(1)}  # It is not applied yet.
    leader = make_core(
        membership=Membership(voters, learners=(LEARNER,), learners_to_promote=(LEARNER,)),
        registered_at=registered.get,
    )
    elect(leader)
    feed(leader, ack(2, term=1, match=1), replace(ack(3, term=1, match=1), sender=LEARNER))
    for _ in range(3 * HEARTBEAT_TICKS):
        leader.tick()
    assert LEARNER not in leader.membership.voters
    registered[LEARNER] = APPLIED
    for _ in range(HEARTBEAT_TICKS):
        leader.tick()
    assert LEARNER in leader.membership.voters


def test_a_node_with_empty_state_rejects_candidates_that_have_a_log() -> None:
    """§3.8: it may have lost its disk, including entries that the candidate never received."""
    for pre in (True, False):
        core = make_core(voters=3)
        ask = RequestVote(to=core.state.node, sender=node_id(2), term=Term(5), last=eid(4, 9))
        [response] = feed(core, replace(ask, pre=pre)).of(VoteResponse)
        assert not response.granted
        assert core.state.term == 0, "it does not count as having a past by that"


def test_an_empty_node_can_vote_after_learning_a_term_from_its_pre_vote() -> None:
    """It campaigns only while the handshake has shown it no node with data."""
    core = make_core(voters=3)
    own, other = core.state.node, node_id(2)
    time_out(core)
    feed(core, VoteResponse(to=own, sender=other, term=Term(5), granted=False, pre=True))
    ask = RequestVote(to=own, sender=other, term=Term(6), last=eid(4, 9))
    [response] = feed(core, ask).of(VoteResponse)
    assert response.granted


@pytest.mark.parametrize("is_pre_candidate", [False, True])
def test_an_empty_node_takes_no_term_from_a_response_that_it_did_not_request(is_pre_candidate):
    """A peer that was paused can still respond to a request from the lost data directory."""
    core = make_core(voters=3)
    if is_pre_candidate:
        time_out(core)
    vote = VoteResponse(to=core.state.node, sender=node_id(2), term=Term(5), granted=False)
    feed(core, vote, replace(vote, granted=True), ack(2, term=5, match=3))
    if not is_pre_candidate:
        feed(core, replace(vote, pre=True))
    assert core.state.term == 0


def test_empty_nodes_elect_each_other() -> None:
    core = make_core(voters=3)
    ask = RequestVote(to=core.state.node, sender=node_id(2), term=Term(1), last=ORIGIN)
    [response] = feed(core, ask).of(VoteResponse)
    assert response.granted


def test_a_node_with_a_term_but_no_log_votes_for_a_longer_log() -> None:
    """Otherwise a cluster in which few nodes got the first entry might never elect a leader."""
    core = make_core(voters=3, term=1)
    ask = RequestVote(to=core.state.node, sender=node_id(2), term=Term(2), last=eid(1, 1))
    [response] = feed(core, ask).of(VoteResponse)
    assert response.granted
