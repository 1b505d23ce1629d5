"""Commitment: §3.6.2, Figure 8 of the Raft paper, and whose disk counts (§3.8, §10.2.1)."""

import pytest

from kvorum.raft.core import COMMITTED_MAX
from kvorum.raft.messages import AppendEntries, AppendResponse, Propose
from kvorum.raft.types import EntryKind, HardState, Index, Term, Ticket
from tests.support.raft.cluster import RaftCluster
from tests.support.raft.cores import (
    ack,
    append_entries,
    drain,
    eid,
    feed,
    log_of,
    make_core,
    make_leader,
    node_id,
    time_out,
)


def test_a_term_starts_with_a_no_op() -> None:
    """§3.6.2, §6.4: so that entries of earlier terms commit without waiting for a client."""
    leader = make_leader(term=3, log=log_of(1, 2))
    entry = leader.state.log.page(Index(3), 1)[0]
    assert (entry.term, entry.index, entry.kind, entry.data) == (3, 3, EntryKind.NOOP, b"")


@pytest.mark.parametrize(("voters", "acks"), [(2, 1), (3, 1), (4, 2), (5, 2), (7, 3)])
def test_a_majority_commits(voters: int, acks: int) -> None:
    """§3.6.2: an entry needs a majority, counting the leader. One ack fewer is not enough."""
    leader = make_leader(voters=voters)
    for sender in range(2, acks + 1):
        feed(leader, ack(sender, term=1, match=1))
    assert leader.state.log.commit == 0
    committed = feed(leader, ack(acks + 1, term=1, match=1)).committed
    assert [entry.index for entry in committed] == [1]


def test_the_same_ack_twice_is_one_ack() -> None:
    """§3.6.2: servers are counted, not messages."""
    leader = make_leader(voters=5)
    feed(leader, *[ack(2, term=1, match=1)] * 4)
    assert leader.state.log.commit == 0


def test_an_old_entry_is_not_committed_by_counting() -> None:
    """Raft paper Figure 8, §3.6.2: an earlier term's entry is not committed by a majority alone."""
    leader = make_leader(term=4, log=log_of(1, 2), voters=5)
    feed(leader, *(ack(sender, term=4, match=2) for sender in (2, 3, 4, 5)))
    assert leader.state.log.commit == 0
    committed = feed(leader, *(ack(sender, term=4, match=3) for sender in (2, 3))).committed
    assert [entry.index for entry in committed] == [1, 2, 3], "its own entry carries them along"


@pytest.mark.parametrize("own_entry_arrives", [False, True])
def test_figure_8(own_entry_arrives: bool) -> None:
    """Raft paper Figure 8: (d) the entry on a majority is replaced, or (e) it cannot be."""
    past = {
        1: (HardState(Term(3)), log_of(1, 2)),
        2: (HardState(Term(3)), log_of(1)),
        3: (HardState(Term(3)), log_of(1)),
        4: (HardState(Term(3)), log_of(1)),
        5: (HardState(Term(3)), log_of(1, 3)),
    }
    cluster = RaftCluster(5, disks=past)
    cluster.net.partition((1, 2, 3))
    if not own_entry_arrives:
        cluster.net.hold(
            lambda m: isinstance(m, AppendEntries) and any(e.term == 4 for e in m.entries)
        )
    cluster.elect(1)
    if not own_entry_arrives:  # Deliver only the old entry.
        for number in (2, 3):
            append = append_entries(1, 2, to=number, term=4, prev=eid(1, 1))
            cluster.net.send([append])
        cluster.settle()
        assert [cluster[number].terms for number in (1, 2, 3)] == [[1, 2, 4], [1, 2], [1, 2]]
        assert cluster[1].commit == 0
    else:
        assert cluster[1].commit == 3

    cluster.crash(1)
    cluster.net.drop()
    cluster.net.partition((2, 3, 4, 5))
    cluster.quiet()
    cluster.timeout(5)
    cluster.settle()
    cluster.timeout(5)
    cluster.settle()
    assert cluster.leaders == ([] if own_entry_arrives else [5])
    if not own_entry_arrives:
        assert cluster[2].terms == [1, 3, 5]


def test_the_leaders_own_disk_counts_only_what_it_holds() -> None:
    """§3.8, §10.2.1: the leader counts itself for an entry only after its own fsync."""
    leader = make_leader(voters=3)
    feed(leader, ack(2, term=1, match=1))
    leader.propose(Ticket(1), b"x")
    ready = leader.ready()
    assert ready.save is not None
    leader.step(ack(2, term=1, match=2))
    assert leader.ready().committed == (), "one of three has it on disk"
    leader.advance(ready.save)
    assert [entry.data for entry in leader.ready().committed] == [b"x"]


def test_a_majority_of_others_may_commit_before_the_leaders_disk() -> None:
    """§10.2.1: the leader may count its followers before itself."""
    leader = make_leader(voters=3)
    feed(leader, ack(2, term=1, match=1))
    leader.propose(Ticket(1), b"x")
    ready = leader.ready()
    assert ready.save is not None
    assert ready.save.entries[0].data == b"x"
    leader.step(ack(2, term=1, match=2))
    leader.step(ack(3, term=1, match=2))
    assert [entry.data for entry in leader.ready().committed] == [b"x"]
    assert leader.state.log.stable == 1


def test_a_single_node_commits_only_what_is_durable() -> None:
    """§3.8: with one voter, its own disk is the majority."""
    core = make_core(voters=1)
    time_out(core)
    drain(core)
    core.propose(Ticket(1), b"x")
    ready = core.ready()
    assert ready.save is not None
    assert [r.entry for r in ready.receipts] == [eid(1, 2)]
    assert ready.committed == ()
    core.propose(Ticket(2), b"y")
    assert core.ready().committed == ()
    core.advance(ready.save)
    assert [entry.data for entry in core.ready().committed] == [b"x"], "y is in the next save"


def test_followers_learn_the_commit_index_within_a_tick() -> None:
    """§3.6.2 lets the commit index wait for the next message. When idle, that is one tick."""
    leader = make_leader()
    appends = feed(leader, ack(2, term=1, match=1)).of(AppendEntries)
    leader.tick()
    appends += drain(leader).of(AppendEntries)
    assert [a.commit for a in appends if a.to == "2" and not a.entries] == [1]


def test_a_follower_whose_client_waits_learns_the_commit_index_at_once() -> None:
    """A follower responds to a write only when it has applied the entry itself."""
    leader = make_leader()
    feed(leader, ack(2, term=1, match=1), ack(3, term=1, match=1))
    feed(
        leader,
        Propose(to=node_id(1), sender=node_id(2), term=Term(1), ticket=Ticket(1), data=b"x"),
    )
    appends = feed(leader, ack(3, term=1, match=2)).of(AppendEntries)
    assert [a.commit for a in appends if a.to == "2"] == [2]


def test_a_notice_of_the_commit_index_is_applied_but_not_acknowledged() -> None:
    leader, follower = make_leader(), make_core(2, log=log_of(1))
    feed(leader, ack(2, term=1, match=1))
    leader.announce_commit()
    [notice] = drain(leader).of(AppendEntries)
    assert notice.is_notice
    assert feed(follower, notice).messages == []
    assert follower.state.log.applied == 1


def test_a_notice_that_does_not_match_the_log_is_rejected() -> None:
    """§3.5: the leader learns of a lost append without waiting for the next heartbeat."""
    leader, follower = make_leader(), make_core(2)
    feed(leader, ack(2, term=1, match=1))
    leader.announce_commit()
    [response] = feed(follower, *drain(leader).of(AppendEntries)).of(AppendResponse)
    assert not response.success
    assert follower.state.log.commit == 0


def test_followers_learn_the_commit_index_with_the_next_entries() -> None:
    """§3.6.2: no extra message while there is traffic."""
    leader = make_leader()
    feed(leader, ack(2, term=1, match=1))
    leader.propose(Ticket(1), b"x")
    [append] = [a for a in drain(leader).of(AppendEntries) if a.to == "2"]
    assert (append.commit, len(append.entries)) == (1, 1)


def test_a_follower_remembers_how_far_its_leader_is() -> None:
    """§3.6.2: it does so even if the append fails, so that stale reads can report their lag."""
    core = make_core(term=1, log=log_of(1))
    feed(core, append_entries(2, term=1, prev=eid(1, 7), commit=7))
    assert (core.state.leader_commit, core.state.log.commit) == (7, 0)


def test_the_match_index_comes_from_the_ack_alone() -> None:
    """§3.5: entries sent in the meantime do not raise it."""
    leader = make_leader()
    feed(leader, ack(2, term=1, match=1))
    for ticket in range(3):
        leader.propose(Ticket(ticket), b"x")
        drain(leader)
    feed(leader, ack(2, term=1, match=2))
    progress = leader.state.progress[node_id(2)]
    assert (progress.match, progress.next, leader.state.log.commit) == (2, 5, 2)
    feed(leader, ack(2, term=1, match=1))
    assert progress.match == 2, "an older ack takes nothing back"


def test_acks_that_do_not_belong_are_ignored() -> None:
    """§3.3: acks from an earlier term, from a non-member, or for unsent entries."""
    leader = make_leader(term=2, log=log_of(1))
    feed(leader, ack(2, term=1, match=2), ack(9, term=2, match=2), ack(3, term=2, match=99))
    assert leader.state.log.commit == 0
    assert all(progress.match == 0 for progress in leader.state.progress.values())


def test_committed_entries_come_in_bounded_batches() -> None:
    """A replay must yield to other work, so each Ready is limited and ``has_more`` is set."""
    core = make_core(term=1, commit=2 * COMMITTED_MAX + 1, log=log_of(*[1] * (3 * COMMITTED_MAX)))
    sizes = []
    while core.has_more():
        sizes.append(len(core.ready().committed))
    assert sizes == [COMMITTED_MAX, COMMITTED_MAX, 1]
    assert core.ready().committed == ()


def test_a_recovered_commit_hint_hands_entries_out_again() -> None:
    """§3.8: the state machine is volatile, so the log is applied again from the start."""
    core = make_core(term=1, commit=2, log=log_of(1, 1, 1))
    assert [entry.index for entry in drain(core).committed] == [1, 2]
