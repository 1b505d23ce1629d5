"""Membership changes: joint consensus, learners and removal (§4)."""

import pytest
from msgspec.structs import replace

from kvorum.raft.membership import (
    AddLearner,
    Change,
    Membership,
    Promote,
    Remove,
    Replace,
    decode_membership,
)
from kvorum.raft.messages import (
    AppendEntries,
    AppendResponse,
    EventKind,
    Propose,
    ProposeResponse,
    ReadIndex,
    ReadIndexResponse,
    Receipt,
    RequestVote,
    Snapshot,
    TimeoutNow,
    VoteResponse,
)
from kvorum.raft.reconfiguration import PROMOTE_LAG_MAX
from kvorum.raft.types import Entry, EntryKind, Index, NodeId, Role, Term, Ticket
from tests.support.raft.cluster import RaftCluster
from tests.support.raft.cores import (
    ELECTION_TICKS_MAX,
    HEARTBEAT_TICKS,
    ack,
    append_entries,
    drain,
    eid,
    elect,
    feed,
    log_of,
    make_core,
    make_leader,
    node_id,
    options,
    time_out,
    vote_request,
    vote_response,
    voters_up_to,
)
from tests.unit.raft.paper.memberships import (
    ids,
    leader_of,
    membership_entry,
    pass_time,
    propose,
    role,
)

LEARNER = NodeId("4#2")


JOINT = Membership(ids(1, 4, 5), outgoing=ids(1, 2, 3))


# --- the effective membership (§4.1) -----------------------------------------------------


def test_the_latest_membership_in_the_log_is_used_at_once() -> None:
    """§4.1: it applies even when uncommitted, as the recipients of vote requests show."""
    core = make_core()
    entries = (membership_entry(1, 1, voters_up_to(5)),)
    feed(core, replace(append_entries(2, term=1), entries=entries))
    assert (core.membership, core.state.log.commit) == (voters_up_to(5), 0)
    time_out(core)
    assert {request.to for request in drain(core).of(RequestVote)} == set(ids(2, 3, 4, 5))


def test_a_truncated_membership_is_reverted() -> None:
    """§4.1: after truncation, the previous membership in the log applies."""
    log = (*log_of(1), membership_entry(1, 2, voters_up_to(5)))
    core = make_core(term=1, log=log)
    assert core.membership == voters_up_to(5)
    out = feed(core, append_entries(2, 2, term=2, prev=eid(1, 1)))
    assert core.membership == voters_up_to(3)
    assert [event.kind for event in out.events if event.kind is EventKind.MEMBERSHIP]


def test_membership_at_returns_the_membership_of_each_index() -> None:
    """A snapshot needs the membership at its last index (§5.1)."""
    log = (*log_of(1), membership_entry(1, 2, JOINT), membership_entry(1, 3, voters_up_to(5)))
    core = make_core(term=1, log=log)
    found = [core.membership_at(Index(index)) for index in range(4)]
    assert found == [voters_up_to(3), voters_up_to(3), JOINT, voters_up_to(5)]


def test_a_leader_that_is_no_member_is_followed() -> None:
    """§4.1: the follower's membership may be out of date until it receives the log."""
    core = make_core()
    out = feed(core, append_entries(9, 1, term=1))
    assert (core.state.leader, out.of(AppendResponse)[0].match) == ("9", 1)


def test_responses_from_non_members_are_ignored() -> None:
    """§4.2.3: a removed node cannot depose the leader either."""
    leader = make_leader()
    feed(leader, ack(9, term=1, match=1), ack(9, term=7, match=1))
    assert (leader.state.role, leader.state.term, leader.state.log.commit) == (Role.LEADER, 1, 0)


def test_a_membership_that_cannot_be_read_stops_the_node() -> None:
    """Continuing with the wrong members would be worse than stopping."""
    core = make_core()
    unreadable = Entry(Term(1), Index(1), EntryKind.MEMBERSHIP, b"\xff")
    with pytest.raises(ValueError, match="not a membership"):
        core.step(replace(append_entries(2, term=1), entries=(unreadable,)))
    with pytest.raises(ValueError, match="not a membership"):
        make_core(term=1, log=(unreadable,))


# --- both majorities (§4.3) --------------------------------------------------------------


def test_a_joint_membership_decides_with_both_majorities() -> None:
    """§4.3: a majority of all five is not enough without a majority of each voter set."""
    leader = leader_of(JOINT)
    feed(leader, ack(2, term=1, match=1), ack(3, term=1, match=1))
    assert leader.state.log.commit == 0, "1, 2 and 3 are only one of the new voters"
    feed(leader, ack(4, term=1, match=1))
    assert leader.state.log.commit == 1


def test_a_joint_election_needs_both_majorities() -> None:
    """§4.3: the candidate asks every voter in both sets."""
    core = make_core(membership=JOINT)
    time_out(core)
    assert {request.to for request in drain(core).of(RequestVote)} == set(ids(2, 3, 4, 5))
    feed(core, *(vote_response(node_id(n), core, term=1, granted=True, pre=True) for n in (4, 5)))
    assert role(core) is Role.PRE_CANDIDATE
    feed(core, vote_response(node_id(2), core, term=1, granted=True, pre=True))
    assert role(core) is Role.CANDIDATE
    feed(core, *(vote_response(node_id(n), core, term=1, granted=True) for n in (2, 3)))
    assert role(core) is Role.CANDIDATE
    feed(core, vote_response(node_id(5), core, term=1, granted=True))
    assert role(core) is Role.LEADER


def test_a_joint_election_is_lost_with_either_majority() -> None:
    """§4.3: two rejections among the three new voters lose it, even though the old ones agree."""
    core = make_core(membership=JOINT)
    time_out(core)
    drain(core)
    feed(core, *(vote_response(node_id(n), core, term=1, granted=True, pre=True) for n in (2, 3)))
    feed(core, *(vote_response(node_id(n), core, term=0, granted=False, pre=True) for n in (4, 5)))
    assert core.state.role is Role.FOLLOWER


def test_a_read_needs_both_majorities() -> None:
    """§6.4 with §4.3."""
    leader = leader_of(JOINT, 2, 4)
    leader.read_index(Ticket(1))
    drain(leader)
    out = feed(leader, *(ack(n, term=1, match=1, read_round=1) for n in (2, 3)))
    assert out.read_states == []
    out = feed(leader, ack(5, term=1, match=1, read_round=1))
    assert [state.index for state in out.read_states] == [1]


def test_check_quorum_needs_both_majorities() -> None:
    """§6.2 with §4.3."""
    leader = leader_of(JOINT, 2, 4)
    for _ in range(2):
        feed(leader, *(ack(n, term=1, match=1) for n in (2, 3)))
        for _ in range(ELECTION_TICKS_MAX):
            leader.tick()
    assert leader.state.role is Role.FOLLOWER


def test_the_joint_membership_is_left_as_soon_as_it_is_committed() -> None:
    """§4.3: the leader appends the final membership."""
    leader = leader_of(voters_up_to(3), 2)
    receipt, _ = propose(leader, Remove(node_id(3)))
    assert receipt.entry == eid(1, 2)
    assert leader.membership == Membership(ids(1, 2), outgoing=ids(1, 2, 3))
    out = feed(leader, ack(2, term=1, match=2))
    assert leader.membership == Membership(ids(1, 2))
    [entry] = [e for message in out.of(AppendEntries) if message.to == "2" for e in message.entries]
    assert (entry.index, decode_membership(entry.data)) == (3, Membership(ids(1, 2)))


@pytest.mark.parametrize("voters", [2, 4])
def test_a_round_of_reads_does_not_wait_for_a_voter_that_left(voters: int) -> None:
    """§6.4, §4.3: once the joint membership is committed, every election needs the new majority."""
    leader = leader_of(voters_up_to(voters), *range(2, voters + 1))
    propose(leader, Remove(node_id(voters)))
    leader.read_index(Ticket(1))
    drain(leader)
    stay = range(2, voters)
    out = feed(leader, *(ack(n, term=1, match=1, read_round=1) for n in stay[:1]))
    assert out.read_states == [], "both majorities count, and the old one needs one more"
    out = feed(leader, *(ack(n, term=1, match=2) for n in (*stay, voters)))
    assert leader.membership == voters_up_to(voters - 1)
    assert [state.index for state in out.read_states] == [1]


def test_the_joint_membership_stays_until_it_is_committed_itself() -> None:
    """§4.3: committing an earlier entry is not enough."""
    leader = leader_of(voters_up_to(3), 2)
    leader.propose(Ticket(9), b"x")
    drain(leader)
    propose(leader, Remove(node_id(3)))
    feed(leader, ack(2, term=1, match=2))
    assert (leader.state.log.commit, leader.membership.is_joint) == (2, True)
    feed(leader, ack(2, term=1, match=3))
    assert (leader.state.log.commit, leader.membership.is_joint) == (3, False)


def test_a_new_leader_leaves_a_joint_membership_that_was_committed_before() -> None:
    """§4.3: the new leader completes the change after committing an entry of its own term."""
    core = make_core(term=1, commit=1, log=(membership_entry(1, 1, JOINT),))
    elect(core)
    assert core.membership == JOINT
    feed(core, *(ack(n, term=2, match=2) for n in (2, 4)))
    assert core.membership == Membership(JOINT.voters)


# --- rejected changes --------------------------------------------------------------------


def test_no_change_before_an_entry_of_the_own_term_is_committed() -> None:
    """§4.1: an earlier leader's change may still be uncommitted."""
    leader = make_leader()
    receipt, _ = propose(leader, AddLearner("4"))
    assert receipt == Receipt(Ticket(1), None), "it may be proposed again"
    feed(leader, ack(2, term=1, match=1))
    receipt, _ = propose(leader, AddLearner("4"))
    assert receipt == Receipt(Ticket(1), eid(1, 2))


def test_one_change_at_a_time() -> None:
    """§4.3: the next one waits until the final membership is committed."""
    leader = leader_of(voters_up_to(3), 2)
    propose(leader, Remove(node_id(3)))
    rejections = []
    for match in (2, 3):
        rejections.append(propose(leader, AddLearner("5"))[0].rejection)
        feed(leader, ack(2, term=1, match=match))
    assert ["in progress" in rejection for rejection in rejections] == [True, True]
    assert propose(leader, AddLearner("5"))[0].entry is not None


@pytest.mark.parametrize(
    ("change", "why"),
    [
        (AddLearner("2"), "address of member 2"),
        (Promote(node_id(2)), "already a voter"),
        (Promote(NodeId("9")), "not a member"),
        (Remove(NodeId("9")), "not a member"),
        (Replace(NodeId("9")), "not a member"),
        (Replace(node_id(1)), "running"),
        (Replace(node_id(2)), "running"),
        (Replace(node_id(3)), "may be running"),
    ],
)
def test_an_invalid_change_is_rejected_without_an_entry(change: Change, why: str) -> None:
    leader = leader_of(voters_up_to(3), 2)
    receipt, _ = propose(leader, change)
    assert (receipt.entry, why in receipt.rejection) == (None, True), receipt
    assert leader.state.log.last_index == 1


def test_the_last_voter_stays() -> None:
    leader = leader_of(voters_up_to(1))
    receipt, _ = propose(leader, Remove(node_id(1)))
    assert "last voter" in receipt.rejection


def test_a_change_that_would_lose_the_quorum_names_the_unresponsive_members() -> None:
    """Without node 2, the quorum would need node 3, which has not responded yet."""
    leader = leader_of(voters_up_to(3), 2)
    receipt, _ = propose(leader, Remove(node_id(2)))
    assert "3 is not responding" in receipt.rejection
    feed(leader, ack(3, term=1, match=1))
    assert propose(leader, Remove(node_id(2)))[0].entry is not None


def test_a_voter_silent_for_an_election_timeout_counts_as_unresponsive() -> None:
    leader = leader_of(voters_up_to(3), 2, 3)
    for _ in range(ELECTION_TICKS_MAX - 1):
        leader.tick()
    assert propose(leader, Remove(node_id(2)))[0].entry is not None, "3 was heard just in time"

    leader = leader_of(voters_up_to(3), 2, 3)
    for _ in range(ELECTION_TICKS_MAX):
        feed(leader, ack(2, term=1, match=1))
        leader.tick()
    assert "3 is not responding" in propose(leader, Remove(node_id(2)))[0].rejection


def test_bytes_that_are_no_change_are_rejected() -> None:
    """Another release might send them. In the log they would stop every node."""
    leader = leader_of(voters_up_to(3), 2)
    leader.propose(Ticket(1), b"\x00", EntryKind.MEMBERSHIP)
    [receipt] = drain(leader).receipts
    assert (receipt.entry, "not a membership change" in receipt.rejection) == (None, True)


def test_a_follower_forwards_a_change_and_receives_its_rejection() -> None:
    """§6.2: a change is forwarded like any other proposal."""
    cluster = RaftCluster(3)
    cluster.elect(1)
    accepted = cluster.change(2, AddLearner("4"))
    cluster.settle()
    refused = cluster.change(3, AddLearner("2"))
    cluster.settle()
    assert cluster[2].receipts[accepted] == eid(1, 2)
    assert "address of member 2" in cluster[3].refusals[refused]


def test_proposals_and_reads_from_non_members_are_rejected() -> None:
    """A removed node gets a definite rejection, so its requests can be retried elsewhere."""
    leader = leader_of(voters_up_to(3), 2)
    me, outsider, term, ticket = node_id(1), node_id(9), Term(1), Ticket(5)
    out = feed(
        leader,
        Propose(to=me, sender=outsider, term=term, ticket=ticket, data=b"x"),
        ReadIndex(to=me, sender=outsider, term=term, ticket=ticket),
    )
    assert [response.entry for response in out.of(ProposeResponse)] == [None]
    assert [response.index for response in out.of(ReadIndexResponse)] == [None]
    assert leader.state.log.last_index == 1


# --- learners (§4.2.1) -------------------------------------------------------------------

WITH_LEARNER = Membership(ids(1, 2, 3), learners=(LEARNER,))


def from_learner(match: int, read_round: int = 0) -> AppendResponse:
    return AppendResponse(
        to=node_id(1),
        sender=LEARNER,
        term=Term(1),
        success=True,
        match=Index(match),
        round=read_round,
    )


def test_a_learner_gets_the_log_and_counts_nowhere() -> None:
    """§4.2.1: it does not count for commits, reads or the leader's quorum check."""
    leader = leader_of(WITH_LEARNER, 2)
    leader.propose(Ticket(1), b"x")
    leader.read_index(Ticket(2))
    out = drain(leader)
    assert LEARNER in {message.to for message in out.of(AppendEntries)}
    out = feed(leader, from_learner(2, read_round=1))
    assert (leader.state.log.commit, out.read_states) == (1, [])
    for _ in range(2 * ELECTION_TICKS_MAX):
        feed(leader, from_learner(2))
        leader.tick()
    assert leader.state.role is Role.FOLLOWER


def test_a_learner_is_not_asked_for_its_vote_and_its_vote_does_not_count() -> None:
    """§4.2.1: learners are non-voting members."""
    core = make_core(membership=WITH_LEARNER)
    time_out(core)
    assert {request.to for request in drain(core).of(RequestVote)} == set(ids(2, 3))
    feed(core, vote_response(LEARNER, core, term=1, granted=True, pre=True))
    assert core.state.role is Role.PRE_CANDIDATE


def test_a_learner_never_campaigns() -> None:
    """§4.2.1: it campaigns neither on a timeout nor on TimeoutNow (§3.10)."""
    core = make_core(core_options=replace(options(), node=LEARNER), membership=WITH_LEARNER, term=1)
    time_out(core)
    assert (core.state.role, drain(core).messages) == (Role.FOLLOWER, [])
    feed(core, TimeoutNow(to=LEARNER, sender=node_id(1), term=Term(2)))
    assert (core.state.role, core.state.term) == (Role.FOLLOWER, 2)


def test_a_learner_votes_when_it_is_asked() -> None:
    """§4.1: it may have been promoted without having heard of it."""
    core = make_core(core_options=replace(options(), node=LEARNER), membership=WITH_LEARNER)
    [response] = feed(core, replace(vote_request(2, term=1), to=LEARNER)).of(VoteResponse)
    assert response.granted


def test_a_learner_forgets_a_silent_leader() -> None:
    """Otherwise a learner would keep forwarding requests to a dead leader."""
    core = make_core(core_options=replace(options(), node=LEARNER), membership=WITH_LEARNER)
    feed(core, replace(append_entries(1, 1, term=1), to=LEARNER))
    assert core.state.leader == "1"
    time_out(core)
    assert core.state.leader is None


def test_a_learner_is_promoted_only_once_it_has_caught_up() -> None:
    """§4.2.1: a voter that lacks much of the log would delay commits that need it."""
    leader = leader_of(WITH_LEARNER, 2, 3)
    assert "is not responding" in propose(leader, Promote(LEARNER))[0].rejection
    for _ in range(PROMOTE_LAG_MAX):
        leader.propose(Ticket(9), b"x")
    pass_time(leader, ELECTION_TICKS_MAX)
    feed(leader, ack(2, term=1, match=PROMOTE_LAG_MAX + 1), from_learner(0))
    assert "has not caught up" in propose(leader, Promote(LEARNER))[0].rejection
    feed(leader, from_learner(1))
    assert propose(leader, Promote(LEARNER))[0].entry is not None
    assert leader.membership == Membership((*ids(1, 2, 3), LEARNER), outgoing=ids(1, 2, 3))


@pytest.mark.parametrize(
    ("late_ticks", "is_in_time"), [(ELECTION_TICKS_MAX // 2, True), (ELECTION_TICKS_MAX + 2, False)]
)
def test_a_learner_need_not_hold_what_is_written_just_now(
    late_ticks: int, is_in_time: bool
) -> None:
    """§4.2.1: a distant learner is caught up if it lags by less than an election timeout."""
    leader, ends = leader_of(WITH_LEARNER, 2, 3), [0] * late_ticks
    for _ in range(3 * ELECTION_TICKS_MAX):
        for _ in range(PROMOTE_LAG_MAX + 1):
            leader.propose(Ticket(9), b"x")
        pass_time(leader, 1)
        ends.append(leader.state.log.last_index)
        feed(leader, ack(2, term=1, match=ends[-1]), from_learner(ends[-late_ticks]))
        if len(ends) > 3 * late_ticks:
            assert (leader.state.progress[LEARNER].lag == 0) is is_in_time
    assert (propose(leader, Promote(LEARNER))[0].entry is not None) is is_in_time


def test_a_learner_that_needs_a_snapshot_has_not_caught_up() -> None:
    """§4.2.1: transferring the snapshot takes time, however few entries it covers."""
    leader = leader_of(WITH_LEARNER, 2, 3)
    leader.propose(Ticket(9), b"x")
    drain(leader)
    feed(leader, ack(2, term=1, match=2), from_learner(0))
    leader.offer(Snapshot(eid(1, 2), WITH_LEARNER, size_bytes=1 << 30, checksum=7), Index(3))
    assert "has not caught up" in propose(leader, Promote(LEARNER))[0].rejection
    feed(leader, from_learner(2))
    assert propose(leader, Promote(LEARNER))[0].entry is not None


def test_a_voter_that_lost_its_disk_is_replaced_by_a_learner_that_inherits_its_vote() -> None:
    """§3.8 forbids forgetting state, so a node that returns empty is a new member.

    The leader promotes the replacement automatically once it has caught up.
    """
    cluster = RaftCluster(3)
    cluster.elect(1)
    cluster.propose(1, b"x")
    cluster.settle()
    cluster.crash(3)
    early = cluster.change(1, Replace(node_id(3)))
    assert "running" in cluster[1].refusals[early]
    for _ in range(ELECTION_TICKS_MAX):
        cluster.tick(1, 2)
        cluster.settle()
    late = cluster.change(1, Replace(node_id(3)))
    cluster.settle()
    entry = cluster[1].receipts[late]
    assert entry is not None
    replacement = NodeId(f"3#{entry.index:x}")
    assert cluster[1].running.membership == Membership(
        ids(1, 2), learners=(replacement,), learners_to_promote=(replacement,)
    )
    cluster.join(3)
    for _ in range(3 * HEARTBEAT_TICKS):
        cluster.tick()
        cluster.settle()
    assert cluster[3].running.membership == Membership((*ids(1, 2), replacement))
    assert cluster[3].data == [b"x"]
