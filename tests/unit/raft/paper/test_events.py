"""Raft events describe elections accurately, because they are all that operators see."""

from kvorum.raft.messages import EventKind, RequestVote
from kvorum.raft.types import Role
from tests.support.raft.cores import (
    append_entries,
    drain,
    eid,
    feed,
    log_of,
    make_core,
    node_id,
    time_out,
    vote_request,
    vote_response,
)


def test_a_follow_event_is_emitted_once_per_term() -> None:
    """The event is not repeated for heartbeats, but is when the same node leads a later term."""
    core = make_core()
    out = feed(core, append_entries(2, 1, term=1), append_entries(2, term=1, prev=eid(1, 1)))
    assert [(e.node, e.term) for e in out.told(EventKind.FOLLOW)] == [("2", 1)]
    out = feed(core, append_entries(2, 3, term=3, prev=eid(1, 1)))
    assert [(e.node, e.term) for e in out.told(EventKind.FOLLOW)] == [("2", 3)]


def test_a_campaign_emits_its_events() -> None:
    core = make_core(term=4)
    time_out(core)
    assert [e.kind for e in drain(core).events] == [EventKind.PRE_CAMPAIGN]
    out = feed(core, vote_response(node_id(2), core, term=5, granted=True, pre=True))
    assert [(e.kind, e.term) for e in out.events] == [(EventKind.CAMPAIGN, 5)]
    out = feed(core, vote_response(node_id(2), core, term=5, granted=True))
    assert [(e.kind, e.term) for e in out.events] == [(EventKind.LEADER, 5)]


def rejection_reason(request: RequestVote, **state: int) -> str:
    core = make_core(**state, log=log_of(1, 1))  # type: ignore[arg-type]  # numbers only
    [event] = feed(core, request).told(EventKind.REFUSE_VOTE)
    return event.reason


def test_a_rejected_vote_gives_the_right_reason() -> None:
    assert "voted for 3" in rejection_reason(
        vote_request(2, term=1, last=eid(1, 2)), term=1, vote=3
    )
    assert "log is behind" in rejection_reason(vote_request(2, term=2, last=eid(1, 1)), term=1)
    assert "term is old" in rejection_reason(vote_request(2, term=1, last=eid(1, 2)), term=2)


def test_a_pre_vote_for_the_current_term_is_rejected_for_its_term() -> None:
    """§9.6: the node's vote and leader are not the reason."""
    core = make_core(term=4, vote=3, log=log_of(1))
    request = vote_request(2, term=4, last=eid(1, 1), pre=True)
    [event] = feed(core, request).told(EventKind.REFUSE_VOTE)
    assert "term is old" in event.reason


def test_granting_a_vote_ends_an_own_attempt() -> None:
    """§3.4: after voting for another node, late pre-votes must not start a competing campaign."""
    core = make_core(term=4, voters=5)
    time_out(core)
    drain(core)
    feed(core, vote_request(2, term=4))
    assert core.state.vote == "2"
    assert core.state.role is Role.FOLLOWER
    for sender in (3, 4):
        feed(core, vote_response(node_id(sender), core, term=5, granted=True, pre=True))
    assert core.state.term == 4
