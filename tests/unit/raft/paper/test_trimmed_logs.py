"""Dropping entries from memory before a snapshot covers them, if no node is known to need them.

| §5.1 compacts the log only after a snapshot. The disk keeps the entries until then, so memory does
not have to.
"""

from kvorum.raft.compaction import COVERED_FACTOR
from kvorum.raft.core import Core
from kvorum.raft.messages import AppendEntries, ChunkWanted
from kvorum.raft.progress import CONTRADICTIONS_MAX
from kvorum.raft.types import Index, Term, Ticket
from tests.support.raft.cores import (
    ELECTION_TICKS_MAX,
    ack,
    append_entries,
    append_rejection,
    drain,
    eid,
    feed,
    log_of,
    make_core,
    make_leader,
    node_id,
)
from tests.unit.raft.paper.snapshots import leader_that_compacted, snapshot, wanted


def leader_with(*, behind: int) -> Core:
    """Return a leader with 9 committed entries. Node 2 has all, and node 3 has ``behind``."""
    leader = make_leader()
    feed(leader, ack(2, term=1, match=1), ack(3, term=1, match=1))
    for _ in range(8):
        leader.propose(Ticket(1), b"x")
    drain(leader)
    feed(leader, ack(2, term=1, match=9), ack(3, term=1, match=behind))
    return leader


def trim(core: Core, bytes_max: int) -> None:
    """Apply a log memory limit of ``bytes_max`` once."""
    core.log_bytes_max, before = bytes_max, core.log_bytes_max
    core.ready(committed_max=0)
    core.log_bytes_max = before


def test_fully_replicated_entries_are_trimmed_without_a_snapshot() -> None:
    leader = leader_with(behind=9)
    all_bytes = leader.state.log.memory_bytes
    trim(leader, all_bytes)
    assert leader.state.log.first_index == 1, "it is not too much"
    trim(leader, all_bytes - 1)
    assert leader.state.log.first_index == 3, "an eighth and a bit"
    trim(leader, 0)
    assert (leader.state.log.first_index, leader.state.log.last) == (10, eid(1, 9))
    leader.propose(Ticket(1), b"x")
    assert len(drain(leader).messages) == 2, "the next entry follows what is gone"


def test_entries_that_a_follower_lacks_are_kept() -> None:
    leader = leader_with(behind=5)
    trim(leader, 0)
    assert leader.state.log.first_index == 6
    leader.propose(Ticket(1), b"x")
    appended = feed(leader, append_rejection(3, term=1, rejected=9, conflict=eid(0, 6))).of(
        AppendEntries
    )
    assert [entry.index for entry in appended[-1].entries] == [6, 7, 8, 9, 10]


def test_a_small_trim_is_skipped() -> None:
    """A follower that is down pins most of the log, which must not be copied for a small gain."""
    leader = leader_with(behind=1)
    trim(leader, 0)
    assert leader.state.log.first_index == 1


def test_a_follower_keeps_unapplied_and_unsaved_entries() -> None:
    core = make_core(term=1, log=log_of(1, 1, 1))
    core.step(append_entries(2, 1, term=1, prev=eid(1, 3), commit=4))
    trim(core, 0)
    assert core.state.log.first_index == 1, "nothing is applied yet"
    ready = core.ready()
    assert len(ready.committed) == 4
    trim(core, 0)
    assert core.state.log.first_index == 4, "the disk lacks the last one"


def test_entries_that_a_follower_lacks_are_trimmed_once_a_snapshot_covers_them() -> None:
    """A follower that is down could pin unbounded memory, and can be sent the snapshot instead."""
    leader = leader_with(behind=1)
    leader.offer(snapshot(1, 7), Index(1))
    all_bytes = leader.state.log.memory_bytes
    trim(leader, -(-all_bytes // COVERED_FACTOR))
    assert leader.state.log.first_index == 1, "it is not too much"
    trim(leader, (all_bytes - 1) // COVERED_FACTOR)
    assert leader.state.log.first_index == 3, "an eighth and a bit"
    trim(leader, 0)
    assert leader.state.log.first_index == 8, "the snapshot ends before"
    out = feed(leader, append_rejection(3, term=1, rejected=9, conflict=eid(0, 2)))
    assert (wanted(out), leader.lacks_snapshot) == ([0], False)


def test_entries_after_a_snapshot_in_transfer_are_kept_until_the_follower_is_silent() -> None:
    leader, _ = leader_that_compacted()
    leader.offer(snapshot(1, 6), Index(5))
    trim(leader, 0)
    assert leader.state.log.first_index == 5
    for _ in range(ELECTION_TICKS_MAX):
        leader.tick()
        feed(leader, ack(2, term=1, match=6))
    trim(leader, 0)
    assert leader.state.log.first_index == 7


def test_a_follower_that_needs_trimmed_entries_gets_a_new_snapshot() -> None:
    """The newest snapshot would leave a gap before the log in memory."""
    leader = leader_with(behind=9)
    leader.offer(snapshot(1, 3), Index(1))
    trim(leader, 0)
    assert not leader.lacks_snapshot, "no follower needs one"
    leader.propose(Ticket(1), b"x")
    lost_its_disk = [append_rejection(3, term=1, rejected=9, conflict=eid(0, 1))] * (
        CONTRADICTIONS_MAX + 1
    )
    out = feed(leader, *lost_its_disk)
    assert (wanted(out), leader.lacks_snapshot, leader.sending) == ([], True, ())
    newer = snapshot(1, 9)
    leader.offer(newer, Index(10))
    assert drain(leader).chunks_wanted == [ChunkWanted(node_id(3), Term(1), newer, 0)]
    assert not leader.lacks_snapshot


def test_a_snapshot_that_was_overtaken_while_it_was_written_counts() -> None:
    """The next restart recovers from that snapshot."""
    leader = leader_with(behind=9)
    leader.offer(snapshot(1, 3), Index(1))
    leader.withdraw(snapshot(1, 3))
    trim(leader, 0)
    assert leader.lacks_snapshot
    leader.offer(snapshot(1, 5), Index(1))
    assert not leader.lacks_snapshot
