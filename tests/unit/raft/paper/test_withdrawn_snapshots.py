"""Replacing a snapshot that turns out to be unreadable after it was offered (§5.3).

The entries that it covered may be gone, so a follower that needs them waits for the next snapshot.
"""

import pytest

from kvorum.raft.messages import AppendEntries, ChunkWanted
from kvorum.raft.progress import ProgressState
from kvorum.raft.types import ORIGIN, EntryId, Index, Term
from tests.support.raft.cores import (
    ELECTION_TICKS_MAX,
    ack,
    append_rejection,
    drain,
    eid,
    elect,
    feed,
    log_of,
    make_core,
    node_id,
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

NEWER = snapshot(1, 6, 8)


def test_a_transfer_of_a_withdrawn_snapshot_restarts_with_the_next() -> None:
    """The transfer restarts at byte 0, even though the log reaches back to the old snapshot."""
    leader, _ = leader_that_compacted()
    feed(leader, has(3, TAKEN, 10))
    leader.withdraw(TAKEN)
    assert leader.lacks_snapshot
    leader.offer(NEWER, Index(5))
    assert drain(leader).chunks_wanted == [ChunkWanted(node_id(3), Term(1), NEWER, 0)]
    assert (leader.sending, leader.lacks_snapshot) == ((NEWER,), False)


def test_a_withdrawn_snapshot_is_replaced_at_once_by_a_newer_one() -> None:
    leader, _ = leader_that_compacted()
    leader.offer(NEWER, Index(5))
    leader.withdraw(TAKEN)
    assert not leader.lacks_snapshot
    assert drain(leader).chunks_wanted == [ChunkWanted(node_id(3), Term(1), NEWER, 0)]


def test_without_a_replacement_the_follower_gets_only_heartbeats() -> None:
    leader, _ = leader_that_compacted()
    leader.withdraw(TAKEN)
    asked = []
    for _ in range(3 * ELECTION_TICKS_MAX):
        leader.tick()
        received = ack(2, term=1, match=6), ack(3, term=1, match=0)
        asked += wanted(feed(leader, *received, has(3, TAKEN, 20)))
    assert (asked, leader.sending) == ([], ())
    [heartbeat] = [message for message in beat(leader).of(AppendEntries) if message.to == "3"]
    assert (heartbeat.prev, heartbeat.entries) == (ORIGIN, ())
    leader.offer(NEWER, Index(5))
    assert wanted(drain(leader)) == [0]


def test_pending_chunks_of_a_withdrawn_snapshot_are_not_read() -> None:
    leader, _ = leader_that_compacted()
    leader.step(has(3, TAKEN, 10))
    leader.withdraw(TAKEN)
    assert drain(leader).chunks_wanted == []


def test_a_withdrawn_snapshot_may_be_offered_again() -> None:
    """Nothing was applied since, so the new, readable file is identical to the old one."""
    leader, _ = leader_that_compacted()
    feed(leader, has(3, TAKEN, 60))
    leader.withdraw(TAKEN)
    leader.offer(TAKEN, Index(5))
    assert drain(leader).chunks_wanted == [ChunkWanted(node_id(3), Term(1), TAKEN, 0)]
    assert wanted(feed(leader, has(3, TAKEN, SIZE_BYTES))) == []


@pytest.mark.parametrize("conflict", [eid(0, 2), eid(3, 3)])
def test_a_node_can_lead_without_a_snapshot(conflict: EntryId) -> None:
    """Its snapshot was withdrawn while it was a follower, and it can still lead."""
    core = make_core(term=4, base=eid(4, 4), log=log_of(4, first=5))
    core.offer(snapshot(4, 4), Index(0))
    core.withdraw(snapshot(4, 4))
    elect(core)
    refused = append_rejection(3, term=5, rejected=5, conflict=conflict)
    assert wanted(feed(core, refused)) == []
    progress = core.state.progress[node_id(3)]
    assert (progress.state, progress.snapshot) == (ProgressState.SNAPSHOT, None)
    beat(core)
    core.offer(snapshot(4, 5), Index(0))
    assert wanted(drain(core)) == [0]


def test_a_snapshot_older_than_the_log_does_not_replace_a_withdrawn_one() -> None:
    """It was being written when a later one was installed, which has since been withdrawn."""
    core = make_core(term=4, base=eid(4, 4), log=log_of(4, first=5))
    core.offer(snapshot(4, 4), Index(0))
    core.withdraw(snapshot(4, 4))
    core.offer(snapshot(4, 3), Index(9))
    assert core.lacks_snapshot
    assert core.state.log.first_index == 5


def test_an_uncompacted_log_needs_no_snapshot() -> None:
    assert not make_core(term=1, log=log_of(1, 1)).lacks_snapshot
