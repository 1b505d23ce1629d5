"""Removal of members, including the leader (§4.2.2)."""

import pytest
from msgspec.structs import replace

from kvorum.raft.core import Core
from kvorum.raft.membership import EMPTY_MEMBERSHIP, Membership, Remove
from kvorum.raft.messages import AppendEntries, EventKind, Receipt, RequestVote, TimeoutNow
from kvorum.raft.reconfiguration import PROMOTE_LAG_MAX
from kvorum.raft.types import NodeId, Role, Ticket
from tests.support.raft.cores import (
    ELECTION_TICKS_MAX,
    HEARTBEAT_TICKS,
    ack,
    append_entries,
    drain,
    eid,
    feed,
    log_of,
    make_core,
    node_id,
    options,
    time_out,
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


def test_a_leader_that_is_leaving_does_not_count_itself() -> None:
    """§4.2.2: only the new voters count towards the new majority."""
    leader = leader_of(voters_up_to(3), 2, 3)
    propose(leader, Remove(node_id(1)))
    feed(leader, ack(2, term=1, match=2))
    assert leader.state.log.commit == 1, "1 and 2 are only one of the new voters"
    feed(leader, ack(3, term=1, match=2))
    assert leader.membership == Membership(ids(2, 3))
    feed(leader, ack(2, term=1, match=3))
    assert leader.state.log.commit == 2
    feed(leader, ack(3, term=1, match=3))
    assert leader.state.log.commit == 3


def test_a_removed_leader_broadcasts_the_commit_and_transfers_leadership() -> None:
    """§4.2.2: it leads until the final membership is committed, and not longer."""
    leader = leader_of(voters_up_to(3), 2, 3)
    propose(leader, Remove(node_id(1)))
    feed(leader, *(ack(n, term=1, match=2) for n in (2, 3)))
    out = feed(leader, *(ack(n, term=1, match=3) for n in (2, 3)))
    assert leader.state.role is Role.FOLLOWER
    assert {m.to: m.commit for m in out.of(AppendEntries)} == {"2": 3, "3": 3}
    [handover] = out.of(TimeoutNow)
    assert out.messages.index(handover) == len(out.messages) - 1, "after the news"
    assert [event.kind for event in out.events if event.kind is EventKind.REMOVED]
    time_out(leader)
    assert drain(leader).of(RequestVote) == [], "it does not campaign any more"


def test_a_leader_that_is_leaving_takes_no_proposals_behind_its_removal() -> None:
    """The proposals can be retried on another node."""
    leader = leader_of(voters_up_to(3), 2, 3)
    propose(leader, Remove(node_id(1)))
    feed(leader, *(ack(n, term=1, match=2) for n in (2, 3)))
    for number in (2, 3):
        leader.step(ack(number, term=1, match=3))
    leader.propose(Ticket(7), b"x")
    assert Receipt(Ticket(7), None) in drain(leader).receipts


def test_a_removed_follower_is_sent_the_commit_of_its_removal_once() -> None:
    """It has no other way to find out, because the leader then stops sending to it."""
    leader = leader_of(voters_up_to(3), 2, 3)
    propose(leader, Remove(node_id(3)))
    feed(leader, *(ack(n, term=1, match=2) for n in (2, 3)))
    feed(leader, ack(3, term=1, match=3))
    out = feed(leader, ack(2, term=1, match=3))
    assert [m.commit for m in out.of(AppendEntries) if m.to == "3"] == [3]
    for _ in range(HEARTBEAT_TICKS):
        leader.tick()
    assert {m.to for m in drain(leader).of(AppendEntries)} == {"2"}


def test_a_removed_node_reports_it_once_and_stops_campaigning() -> None:
    """§4.2.3: after a restart it finds its removal in the log and reports it again."""
    final = Membership(ids(2, 3))
    log = (membership_entry(1, 1, Membership(ids(2, 3), outgoing=ids(1, 2, 3))),)
    core = make_core(term=1, log=(*log, membership_entry(1, 2, final)))
    assert core.state.may_campaign(), "as long as that is not decided"
    out = feed(core, append_entries(2, term=1, prev=eid(1, 2), commit=2))
    assert len(out.told(EventKind.REMOVED)) == 1
    out = feed(core, append_entries(2, 1, term=1, prev=eid(1, 2), commit=3))
    assert (out.told(EventKind.REMOVED), core.state.is_removed) == ([], True)
    time_out(core)
    assert drain(core).messages == []

    again = make_core(term=1, commit=2, log=(*log, membership_entry(1, 2, final)))
    assert len(drain(again).told(EventKind.REMOVED)) == 1


def test_a_joining_member_is_not_treated_as_removed() -> None:
    """The first entries that a new member receives have a membership without it."""
    core = make_core(
        core_options=replace(options(), node=NodeId("4#3")), membership=EMPTY_MEMBERSHIP
    )
    log = (membership_entry(1, 1, voters_up_to(2)), *log_of(1, first=2))
    message = replace(append_entries(2, term=1, commit=2), to=NodeId("4#3"), entries=log)
    out = feed(core, message)
    assert (core.state.log.commit, out.told(EventKind.REMOVED)) == (2, [])


def test_a_voter_that_is_leaving_may_still_be_elected() -> None:
    """§4.2.2: it may be the only one with the change's last entry. Its own vote does not count."""
    log = (membership_entry(1, 1, Membership(ids(2, 3), outgoing=ids(1, 2, 3))),)
    core = make_core(term=1, log=(*log, membership_entry(1, 2, Membership(ids(2, 3)))))
    time_out(core)
    assert {request.to for request in drain(core).of(RequestVote)} == set(ids(2, 3))
    feed(core, vote_response(node_id(2), core, term=2, granted=True, pre=True))
    assert role(core) is Role.PRE_CANDIDATE
    feed(core, vote_response(node_id(3), core, term=2, granted=True, pre=True))
    feed(core, *(vote_response(node_id(n), core, term=2, granted=True) for n in (2, 3)))
    assert role(core) is Role.LEADER


def leader_with_lagging(lagging: int, *others: int) -> Core:
    """Return a leader whose follower ``lagging`` responds but is over the promotion lag limit."""
    leader = leader_of(voters_up_to(len(others) + 2), lagging, *others)
    for _ in range(PROMOTE_LAG_MAX + 1):
        leader.propose(Ticket(9), b"x")
    pass_time(leader, ELECTION_TICKS_MAX)
    last = leader.state.log.last_index
    feed(leader, ack(lagging, term=1, match=1), *(ack(n, term=1, match=last) for n in others))
    return leader


@pytest.mark.parametrize("leaving", [1, 2])
def test_a_removal_is_rejected_if_the_quorum_would_need_a_lagging_voter(
    leaving: int,
) -> None:
    """§4.2.1: without node 1 or 2, nothing could be committed until node 3 has caught up."""
    leader = leader_with_lagging(3, 2)
    rejection = propose(leader, Remove(node_id(leaving)))[0].rejection
    assert "3 is not responding or has not caught up" in rejection
    feed(leader, ack(3, term=1, match=2))
    assert propose(leader, Remove(node_id(leaving)))[0].entry is not None


@pytest.mark.parametrize(
    ("lagging", "others", "leaving"),
    [(3, [2], 3), (2, [], 2), (2, [], 1), (5, [2, 3, 4], 4)],
)
def test_a_removal_is_allowed_if_it_adds_no_dependence_on_a_lagging_voter(
    lagging: int, others: list[int], leaving: int
) -> None:
    """The lagging voter is the one removed, or is already needed, or is not needed afterwards."""
    leader = leader_with_lagging(lagging, *others)
    assert propose(leader, Remove(node_id(leaving)))[0].entry is not None
