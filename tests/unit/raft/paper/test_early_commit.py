"""Early commit, which extends the commit rule (§3.6.2) and ReadIndex (§6.4) to followers."""

from msgspec.structs import replace

from kvorum.raft.core import Core
from kvorum.raft.membership import AddLearner, Membership, encode_change
from kvorum.raft.messages import AppendEntries, Propose, ReadIndex, ReadIndexResponse
from kvorum.raft.types import EntryKind, Index, Term, Ticket
from tests.support.raft.cores import (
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
)


def leader_of(voters: int = 3) -> Core:
    """Return a leader whose followers all know that its no-op (index 1) is committed."""
    leader = make_leader(voters=voters)
    feed(leader, *(ack(sender, term=1, match=1) for sender in range(2, voters + 1)))
    leader.announce_commit()
    drain(leader)
    return leader


def proposal(*, wants_report: bool = True) -> Propose:
    ends = {"to": node_id(1), "sender": node_id(2)}
    return Propose(**ends, term=Term(1), ticket=Ticket(1), data=b"x", wants_report=wants_report)


def reporting(append: AppendEntries, durable: int) -> AppendEntries:
    return replace(append, durable=Index(durable))


def reports(leader: Core) -> list[tuple[str, int]]:
    """Return the recipient and index of each pending message that reports a durable index."""
    return [(each.to, each.durable) for each in drain(leader).of(AppendEntries) if each.durable]


# --- Leader ---------------------------------------------------------------------------


def test_the_leader_reports_to_the_proposer_once_its_sync_ends() -> None:
    leader = leader_of()
    leader.step(proposal())
    ready = leader.ready()
    assert max(each.durable for each in ready.messages if isinstance(each, AppendEntries)) < 2
    assert ready.save is not None
    leader.advance(ready.save)
    assert reports(leader) == [("2", 2)]
    assert leader.state.log.commit == 1


def test_a_follower_that_committed_early_gets_no_commit_notice() -> None:
    leader = leader_of()
    feed(leader, proposal())
    assert feed(leader, ack(2, term=1, match=2)).messages == []
    leader.announce_commit()
    assert [each.to for each in drain(leader).of(AppendEntries)] == ["3"]


def test_a_proposer_whose_disk_is_slower_still_gets_a_commit_notice() -> None:
    leader = leader_of()
    feed(leader, proposal())
    [notice] = feed(leader, ack(3, term=1, match=2)).of(AppendEntries)
    assert (notice.to, notice.commit) == ("2", 2)


def test_nothing_is_reported_unless_the_follower_asks() -> None:
    leader = leader_of()
    leader.step(proposal(wants_report=False))
    assert reports(leader) == []


def test_nothing_is_reported_with_four_or_five_voters() -> None:
    for voters in (4, 5):
        leader = leader_of(voters)
        leader.step(proposal())
        assert reports(leader) == []
        assert leader.state.visible_index == 1


def test_nothing_is_reported_during_a_membership_change() -> None:
    leader = leader_of()
    leader.propose(Ticket(2), encode_change(AddLearner("4")), EntryKind.MEMBERSHIP)
    leader.step(proposal())
    assert reports(leader) == []


def test_a_reelected_leader_does_not_repeat_its_earlier_report() -> None:
    leader = leader_of()
    feed(leader, proposal(), proposal(), proposal())
    feed(leader, append_entries(3, 2, term=2, prev=eid(1, 1)))
    elect(leader)
    assert leader.state.visible_index == 1


def test_the_read_index_covers_reported_entries() -> None:
    leader = leader_of()
    feed(leader, proposal())
    leader.read_index(Ticket(5))
    drain(leader)
    [read] = feed(leader, ack(3, term=1, match=1, read_round=1)).read_states
    assert (read.index, leader.state.log.commit) == (2, 1)


def test_a_reading_follower_gets_the_report_with_its_read_index() -> None:
    leader = leader_of()
    feed(leader, proposal())
    out = feed(leader, ReadIndex(to=node_id(1), sender=node_id(3), term=Term(1), ticket=Ticket(5)))
    assert [each.index for each in out.of(ReadIndexResponse)] == [2]
    assert [(each.to, each.durable) for each in out.of(AppendEntries)] == [("3", 2)]


# --- Follower -------------------------------------------------------------------------


def test_a_follower_commits_what_is_durable_on_both_nodes() -> None:
    follower = make_core(term=1)
    follower.step(reporting(append_entries(2, 1, 1, term=1), 1))
    save = follower.ready().save
    assert save is not None
    assert follower.state.log.commit == 0
    follower.advance(save)
    assert follower.state.log.commit == 1
    follower.step(reporting(append_entries(2, term=1, prev=eid(1, 2)), 2))
    assert follower.state.log.commit == 2


def test_a_learner_does_not_commit_early() -> None:
    learner = make_core(membership=Membership((node_id(2), node_id(3)), learners=(node_id(1),)))
    assert feed(learner, reporting(append_entries(2, 1, term=1), 1)).committed == []


def test_an_entry_of_an_earlier_term_is_not_committed_early() -> None:
    """Figure 3.7: a leader of term 2 can still overwrite it, although a majority stores it."""
    follower = make_core(term=3)
    assert feed(follower, reporting(append_entries(2, 1, term=3), 2)).committed == []
    assert len(feed(follower, append_entries(2, 3, term=3, prev=eid(1, 1))).committed) == 2


def test_an_entry_that_differs_from_the_leaders_is_not_committed_early() -> None:
    follower = make_core(term=2, log=log_of(1, 1))
    assert feed(follower, reporting(append_entries(2, term=2, prev=eid(1, 1)), 2)).committed == []


def test_a_report_is_void_in_a_later_term() -> None:
    """The follower may have elected a leader of term 2 that lacks the entry."""
    follower = make_core(term=1)
    feed(follower, reporting(append_entries(2, term=1), 1))
    assert feed(follower, append_entries(2, 1, term=3)).committed == []
