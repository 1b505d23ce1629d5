"""A follower receives a snapshot and restarts its log after it (§5.3, Figure 5.3)."""

import pytest

from kvorum.raft.core import Core
from kvorum.raft.membership import Membership
from kvorum.raft.messages import AppendResponse, Snapshot
from kvorum.raft.types import Index, Role
from tests.support.raft.cores import (
    ELECTION_TICKS_MAX,
    append_entries,
    append_rejection,
    drain,
    eid,
    feed,
    log_of,
    make_core,
    node_id,
    time_out,
    vote_response,
    voters_up_to,
)
from tests.unit.raft.paper.snapshots import SIZE_BYTES, chunk, snapshot


def test_a_chunk_is_handed_on_and_shows_that_the_leader_lives() -> None:
    """Figure 5.3: a chunk affects the term and the election timer like an append."""
    core = make_core(term=1)
    for _ in range(ELECTION_TICKS_MAX - 1):
        core.tick()
    message = chunk(snapshot(1, 4), term=2)
    out = feed(core, message)
    assert (out.chunks, out.messages) == ([message], [])
    assert (core.state.term, core.state.leader, core.state.election_elapsed) == (2, "2", 0)
    core.tick()
    feed(core, message)
    assert core.state.election_elapsed == 0


def test_a_chunk_of_a_former_leader_is_rejected() -> None:
    """Figure 5.3, rule 1: the sender learns the current term from the response."""
    core = make_core(term=3)
    out = feed(core, chunk(snapshot(1, 4), term=2))
    [response] = out.of(AppendResponse)
    assert (out.chunks, response.success, response.term) == ([], False, 3)


@pytest.mark.parametrize("commit", [0, 6])
def test_a_snapshot_already_covered_by_the_log_is_acknowledged_at_once(commit: int) -> None:
    """Figure 5.3, rule 6: the log has its last entry, so all earlier entries match."""
    core = make_core(term=1, log=log_of(1, 1, 1, 1, 1, 1), commit=commit)
    out = feed(core, chunk(snapshot(1, 4), term=1))
    [response] = out.of(AppendResponse)
    assert (out.chunks, response.success, response.match) == ([], True, 4)
    assert (core.state.log.last_index, core.state.log.commit) == (6, max(commit, 4))


def follower_with(*terms: int) -> Core:
    """Return a follower of leader 2 in term 3, whose log has entries of the given terms."""
    core = make_core(term=3, log=log_of(*terms))
    feed(core, append_entries(2, term=3))
    return core


def test_an_installed_snapshot_takes_the_place_of_the_log() -> None:
    """Figure 5.3, rules 7 and 8: the whole log is discarded, including later entries."""
    core = follower_with(1, 1, 2, 2, 2, 2)
    held = Membership(voters_up_to(3).voters, learners=(node_id(4),))
    taken = Snapshot(eid(3, 5), held, SIZE_BYTES, 1)
    assert core.install(taken)
    log = core.state.log
    assert (log.base, log.last, log.commit, log.applied) == (eid(3, 5), eid(3, 5), 5, 5)
    assert core.membership == held
    assert core.membership_at(Index(5)) == held


def test_its_acknowledgement_waits_for_the_disk() -> None:
    """§3.8: until the new log base is saved, a crash would recover the old log."""
    core = follower_with(1, 1)
    core.install(snapshot(3, 5))
    core.step(append_entries(2, 3, term=3, prev=eid(3, 5)))
    core.step(append_entries(2, term=3))
    ready = core.ready()
    assert ready.messages == ()
    assert ready.save is not None
    assert (ready.save.base, ready.save.entries) == (eid(3, 5), log_of(3, first=6))
    assert ready.save.hard_state.commit == 5
    core.step(append_entries(2, term=3))
    assert core.ready().messages == (), "not while that save is out, either"
    core.advance(ready.save)
    acks = [message for message in core.ready().messages if isinstance(message, AppendResponse)]
    assert max(response.match for response in acks) == 6
    assert drain(core).saves == [], "said once"


def test_a_save_in_flight_during_an_installation_is_superseded() -> None:
    """The next save invalidates its entries, even those that are in the log again by then."""
    core = follower_with(1, 1)
    core.step(append_entries(2, 3, 3, 3, 3, 3, term=3, prev=eid(1, 2)))
    out = core.ready().save
    assert out is not None
    assert out.entries[-1].id == eid(3, 7)
    core.step(append_entries(4, 4, term=4, prev=eid(1, 2)))  # This leader commits nothing.
    core.step(append_entries(3, term=5))  # This one commits the first leader's entries.
    assert core.install(snapshot(3, 5))
    core.step(append_entries(3, 3, 3, term=5, prev=eid(3, 5)))
    core.advance(out)
    assert core.state.log.stable == 5
    following = core.ready().save
    assert following is not None
    assert (following.base, following.entries) == (eid(3, 5), log_of(3, 3, first=6))
    core.advance(following)
    assert core.state.log.stable == 7


def test_two_installations_during_one_save() -> None:
    """The later snapshot is saved even if the earlier one's save is still in progress."""
    core = follower_with(1, 1)
    core.install(snapshot(3, 5))
    first = core.ready().save
    assert first is not None
    core.install(snapshot(3, 9))
    core.advance(first)
    second = core.ready().save
    assert second is not None
    assert (first.base, second.base) == (eid(3, 5), eid(3, 9))
    core.advance(second)
    assert core.ready().save is None


def test_an_old_snapshot_is_not_installed() -> None:
    """The log advanced while the snapshot was loading, and the state must not go back."""
    core = make_core(term=3, base=eid(3, 8))
    assert not core.install(snapshot(3, 5))
    assert core.state.log.base == eid(3, 8)


def test_a_snapshot_overtaken_by_the_log_is_not_installed() -> None:
    """Its entries are in the log and now known to be committed, so they are applied instead."""
    core = make_core(term=3, log=log_of(3, 3, 3))
    assert not core.install(snapshot(3, 2))
    assert (core.state.log.first_index, core.state.log.commit) == (1, 2)
    assert len(drain(core).committed) == 2


def test_a_node_that_installed_a_snapshot_may_send_it() -> None:
    """It may become the leader, with a log that starts after the snapshot."""
    core = follower_with(1, 1)
    core.install(snapshot(3, 5))
    drain(core)
    time_out(core)
    drain(core)
    for pre in (True, False):
        feed(core, vote_response(node_id(3), core, term=4, granted=True, pre=pre))
    assert core.state.role is Role.LEADER
    out = feed(core, append_rejection(2, term=4, rejected=5, conflict=eid(0, 3)))
    assert [one.snapshot for one in out.chunks_wanted] == [snapshot(3, 5)]
