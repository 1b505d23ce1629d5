"""Compacting the log, and sending and installing snapshots (§5.1, §5.3)."""

from msgspec.structs import replace

from kvorum.raft.membership import Membership
from kvorum.raft.messages import (
    AppendEntries,
    AppendResponse,
    ChunkWanted,
    EventKind,
    RequestVote,
    VoteResponse,
)
from kvorum.raft.progress import ProgressState
from kvorum.raft.types import ORIGIN, HardState, Index, Term
from tests.support.raft.cluster import RaftCluster
from tests.support.raft.cores import (
    ELECTION_TICKS_MAX,
    ELECTION_TICKS_MIN,
    HEARTBEAT_TICKS,
    ack,
    append_entries,
    append_rejection,
    drain,
    eid,
    elect,
    feed,
    log_of,
    make_core,
    node_id,
    time_out,
    vote_request,
    voters_up_to,
)
from tests.unit.raft.paper.snapshots import (
    SIZE_BYTES,
    TAKEN,
    beat,
    has,
    leader_that_compacted,
    snapshot,
    wanted,
)

# --- the start of the log (§5.1) ---------------------------------------------------------


def test_a_core_resumes_behind_its_snapshot() -> None:
    """§5.1: the entries that it covers are already committed and applied."""
    core = make_core(term=3, base=eid(2, 5), log=log_of(3, 3, first=6))
    log = core.state.log
    assert (log.first_index, log.last_index, log.stable) == (6, 7, 7)
    assert (log.commit, log.applied, drain(core).committed) == (5, 5, [])
    out = feed(core, append_entries(2, term=3, prev=eid(3, 7), commit=7))
    assert [entry.index for entry in out.committed] == [6, 7]


def test_the_entry_before_the_log_is_known_by_its_id() -> None:
    """§5.1: the consistency check of the first append after the snapshot needs it."""
    core = make_core(term=3, base=eid(2, 5))
    [good] = feed(core, append_entries(2, 3, term=3, prev=eid(2, 5))).of(AppendResponse)
    assert (good.success, good.match) == (True, 6)
    core = make_core(term=2, base=eid(2, 5))
    time_out(core)
    assert {request.last for request in drain(core).of(RequestVote)} == {eid(2, 5)}
    [response] = feed(core, vote_request(2, term=9, last=eid(2, 4))).of(VoteResponse)
    assert not response.granted, "a snapshot counts like the entries it stands for"


def test_only_applied_durable_entries_covered_by_a_snapshot_are_compacted() -> None:
    """§5.1: this holds even if the caller asks to compact further."""
    core = make_core(term=1, log=log_of(1, 1, 1, 1, 1, 1))
    core.offer(snapshot(1, 4), Index(99))
    assert core.state.log.first_index == 1, "nothing is applied yet"
    feed(core, append_entries(2, term=1, prev=eid(1, 6), commit=3))
    core.offer(snapshot(1, 4), Index(3))
    assert core.state.log.first_index == 3
    core.offer(snapshot(1, 4), Index(99))
    assert core.state.log.first_index == 4, "3 are applied"
    feed(core, append_entries(2, term=1, prev=eid(1, 6), commit=6))
    core.offer(snapshot(1, 4), Index(99))
    assert core.state.log.first_index == 5, "4 are covered"


def test_entries_that_the_disk_lacks_are_not_compacted() -> None:
    """The other nodes may have committed them, but this node still has to write them."""
    core = make_core(term=1, log=log_of(1))
    core.step(append_entries(2, 1, 1, term=1, prev=eid(1, 1), commit=3))
    ready = core.ready()
    assert len(ready.committed) == 3
    core.offer(snapshot(1, 3), Index(99))
    assert core.state.log.first_index == 2
    assert ready.save is not None
    core.advance(ready.save)
    core.offer(snapshot(1, 3), Index(99))
    assert (core.state.log.first_index, core.state.log.stable) == (4, 3)


def test_entries_covered_by_a_snapshot_are_skipped_in_an_append() -> None:
    """§5.1: those entries are committed, and therefore the same in every leader's log."""
    core = make_core(term=1, base=eid(1, 3), log=log_of(1, first=4))
    out = feed(core, append_entries(2, 1, 1, 1, 1, term=1, prev=eid(1, 1), commit=5))
    [response] = out.of(AppendResponse)
    assert (response.match, [entry.index for entry in out.committed]) == (5, [4, 5])


def test_an_append_that_a_snapshot_covers_as_a_whole_is_acknowledged() -> None:
    """The append was delayed, or the leader does not know the follower's progress."""
    core = make_core(term=1, base=eid(1, 5), log=log_of(1, first=6))
    for message in (append_entries(2, 1, 1, term=1), append_entries(2, term=1)):
        [response] = feed(core, message).of(AppendResponse)
        assert (response.success, response.match) == (True, 5)
    assert core.state.log.last_index == 6


def test_a_membership_in_force_outlives_its_entry() -> None:
    """§5.1: the snapshot stores the latest membership that it covers."""
    later = Membership(voters_up_to(4).voters)
    core = make_core(term=1, base=eid(1, 5), membership=later)
    assert (core.membership, core.membership_at(Index(5))) == (later, later)


def test_a_snapshot_may_be_ahead_of_the_term_on_disk() -> None:
    """The node crashed before saving the snapshot's term, and must not go back to an older one."""
    core = make_core(term=2, vote=1, base=eid(4, 9))
    assert (core.state.term, core.state.vote) == (4, None)
    [save] = drain(core).saves
    assert save.hard_state == HardState(Term(4), None, Index(9))


# --- sending (§5.3) ----------------------------------------------------------------------


def test_a_follower_that_needs_compacted_entries_gets_a_snapshot() -> None:
    """§5.3: the transfer starts at byte 0, and the follower reports any bytes that it has."""
    leader, out = leader_that_compacted()
    assert out.chunks_wanted == [ChunkWanted(node_id(3), Term(1), TAKEN, 0)]
    assert [event.node for event in out.told(EventKind.SEND_SNAPSHOT)] == ["3"]
    assert leader.sending == (TAKEN,)
    assert leader.state.progress[node_id(3)].state is ProgressState.SNAPSHOT


def test_a_follower_that_rejects_the_oldest_entry_gets_a_snapshot() -> None:
    """§5.3: the follower's log ends before the leader's starts, or conflicts there."""
    for conflict in (eid(0, 2), eid(3, 3)):
        core = make_core(term=4, base=eid(4, 4), log=log_of(4, first=5))
        core.offer(snapshot(4, 4), Index(0))
        elect(core)
        refused = append_rejection(3, term=5, rejected=5, conflict=conflict)
        assert wanted(feed(core, refused)) == [0]


def test_the_next_chunk_starts_at_the_acknowledged_offset() -> None:
    """§5.3: the follower may report more than was sent, if it kept an earlier partial transfer."""
    leader, _ = leader_that_compacted()
    asked = [wanted(feed(leader, has(3, TAKEN, offset))) for offset in (10, 60, 90)]
    assert asked == [[10], [60], [90]]
    assert wanted(feed(leader, has(3, TAKEN, SIZE_BYTES))) == [], "the rest is the follower's work"


def test_chunks_grow_until_a_round_trip_takes_a_quarter_of_an_election_timeout() -> None:
    """§5.3: chunks are sent one at a time, so a distant follower needs large ones.

    Heartbeats queue behind them, so they must shrink again when the bandwidth drops.
    """
    leader, _ = leader_that_compacted()
    parts = []
    for offset, ticks in enumerate((0, ELECTION_TICKS_MIN // 4, ELECTION_TICKS_MIN // 2), 1):
        for _ in range(ticks):
            leader.tick()
        parts += [one.parts for one in feed(leader, has(3, TAKEN, offset)).chunks_wanted]
    assert parts == [2, 3, 1]


def test_late_responses_do_not_trigger_extra_chunks() -> None:
    """Otherwise each late response would trigger another chunk, and so another response."""
    leader, _ = leader_that_compacted()
    feed(leader, has(3, TAKEN, 10))
    late = [has(3, TAKEN, 10), has(3, TAKEN, 0), has(3, snapshot(1, 4, 8), 20), has(3, TAKEN, 999)]
    assert wanted(feed(leader, *late)) == []


def test_an_unacknowledged_chunk_is_resent() -> None:
    """The retry comes after an election timeout, and may find that the follower has lost data."""
    leader, _ = leader_that_compacted()
    feed(leader, has(3, TAKEN, 50))
    asked: list[int] = []
    for _ in range(ELECTION_TICKS_MAX):
        assert asked == []
        leader.tick()
        asked += wanted(feed(leader, ack(2, term=1, match=6), ack(3, term=1, match=0)))
    leader.tick()
    asked += wanted(drain(leader))
    assert asked == [50]
    assert wanted(feed(leader, has(3, TAKEN, 20))) == [20], "some was lost in a crash"
    assert wanted(feed(leader, has(3, TAKEN, 10))) == [], "but not without another silence"


def test_a_follower_that_is_silent_costs_no_chunks() -> None:
    """Otherwise a node that is down would be sent the same bytes indefinitely."""
    leader, _ = leader_that_compacted()
    asked = []
    for _ in range(5 * ELECTION_TICKS_MAX):
        leader.tick()
        asked += wanted(feed(leader, ack(2, term=1, match=6)))
    assert asked == []
    asked += wanted(feed(leader, ack(3, term=1, match=0)))
    leader.tick()
    assert wanted(drain(leader)) == [0], "as soon as it is heard again"


def test_heartbeats_continue_while_a_snapshot_is_sent() -> None:
    """§5.3: they keep the follower from campaigning, and assume nothing about its log."""
    leader, _ = leader_that_compacted()
    [heartbeat] = [m for m in beat(leader).of(AppendEntries) if m.to == "3"]
    assert (heartbeat.prev, heartbeat.entries, heartbeat.commit) == (ORIGIN, (), 6)
    progress = leader.state.progress[node_id(3)]
    feed(
        leader, ack(3, term=1, match=0), append_rejection(3, term=1, rejected=0, conflict=eid(0, 1))
    )
    assert (progress.state, progress.match) == (ProgressState.SNAPSHOT, 0)
    assert progress.recent_active


def test_a_heartbeat_during_a_transfer_does_not_change_the_follower_log() -> None:
    """Conflicting entries stay until the snapshot replaces them."""
    core = make_core(term=1, log=log_of(1, 1))
    [response] = feed(core, append_entries(2, term=2, commit=9)).of(AppendResponse)
    assert (response.success, response.match) == (True, 0)
    assert (core.state.log.last_index, core.state.log.commit) == (2, 0)


def test_replication_resumes_after_the_snapshot() -> None:
    """§5.3: it resumes as soon as the follower acknowledges the snapshot's last entry."""
    leader, _ = leader_that_compacted()
    out = feed(leader, ack(3, term=1, match=4))
    [append] = [message for message in out.of(AppendEntries) if message.to == "3"]
    assert (append.prev, [entry.index for entry in append.entries]) == (eid(1, 4), [5, 6])
    assert leader.sending == ()


def test_an_ack_beyond_the_snapshot_ends_the_transfer() -> None:
    """The follower had more entries than this leader knew."""
    leader, _ = leader_that_compacted()
    feed(leader, has(3, TAKEN, 10), ack(3, term=1, match=5))
    progress = leader.state.progress[node_id(3)]
    assert (progress.state, progress.match) == (ProgressState.REPLICATE, 5)


def test_a_newer_snapshot_does_not_abort_a_transfer() -> None:
    """Frequent new snapshots must not keep a slow follower from ever completing one."""
    leader, _ = leader_that_compacted()
    feed(leader, has(3, TAKEN, 10))
    leader.offer(snapshot(1, 6), Index(5))
    assert (wanted(drain(leader)), leader.sending) == ([], (TAKEN,))
    assert [one.snapshot for one in feed(leader, has(3, TAKEN, 20)).chunks_wanted] == [TAKEN]


def test_entries_after_a_snapshot_in_transfer_are_not_compacted() -> None:
    """Otherwise a transfer that outlasts the snapshot interval would never be enough."""
    leader, _ = leader_that_compacted()
    feed(leader, has(3, TAKEN, 10))
    leader.offer(snapshot(1, 6), Index(99))
    assert leader.state.log.base.index == TAKEN.last.index
    assert TAKEN in leader.sending
    feed(leader, ack(3, term=1, match=4))
    assert not leader.sending, "the rest comes by the log"


def test_a_transfer_is_abandoned_once_the_log_no_longer_follows_its_snapshot() -> None:
    """The log kept for a transfer is bounded, and beyond that the snapshot would leave a gap."""
    leader, _ = leader_that_compacted()
    feed(leader, has(3, TAKEN, 10))
    leader.state.options = replace(leader.state.options, kept_for_snapshot_bytes_max=0)
    newer = snapshot(1, 6)
    assert leader.state.log.size_bytes(Index(5)) > 0
    leader.offer(newer, Index(99))
    assert drain(leader).chunks_wanted == [ChunkWanted(node_id(3), Term(1), newer, 0)]
    assert wanted(feed(leader, has(3, TAKEN, 20))) == []
    feed(leader, ack(3, term=1, match=4))
    assert leader.sending == (newer,), "what it has now is not enough any more"


def test_a_deposed_leader_sends_nothing_more() -> None:
    leader, _ = leader_that_compacted()
    leader.step(has(3, TAKEN, 10))
    leader.step(append_entries(2, 2, term=2, prev=eid(1, 6)))
    assert (drain(leader).chunks_wanted, leader.sending) == ([], ())


# --- end to end --------------------------------------------------------------------------


def test_a_new_node_gets_everything_by_snapshot() -> None:
    """§5.3: it receives the state machine and the membership, and then the later entries."""
    cluster = RaftCluster(3)
    cluster.elect(1)
    cluster.net.isolate(3)
    for number in range(9):
        cluster.propose(1, b"%d" % number)
        cluster.settle()
    cluster.snapshot(1, keep=2)
    assert cluster[1].running.state.log.first_index == 9
    cluster.net.heal()
    for _ in range(HEARTBEAT_TICKS):
        cluster.tick()
        cluster.settle()
    assert cluster[3].data == cluster[1].data
    assert EventKind.INSTALL_SNAPSHOT in {event.kind for event in cluster[3].events}


def test_a_crash_between_a_complete_snapshot_and_its_installation_loses_nothing() -> None:
    """The log does not lead up to the stored snapshot, so recovery restarts the log after it."""
    cluster = RaftCluster(3)
    cluster.elect(1)
    cluster.net.isolate(3)
    for number in range(5):
        cluster.propose(1, b"%d" % number)
    cluster.settle()
    cluster.snapshot(1)
    cluster.slow_load(3)
    cluster.net.heal()
    cluster.tick(1, count=HEARTBEAT_TICKS)
    cluster.settle()
    assert cluster[3].loading is not None
    cluster.crash(3)
    cluster.restart(3)
    assert (cluster[3].data, cluster[3].commit) == (cluster[1].data, 6)
    cluster.propose(1, b"more")
    cluster.tick(1, count=HEARTBEAT_TICKS)
    cluster.settle()
    cluster.spread()
    assert cluster[3].data[-1] == b"more"
