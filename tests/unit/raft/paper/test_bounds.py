"""Bounds on the entries that a node holds uncommitted or unsaved."""

import pytest

from kvorum.raft.log import ENTRY_OVERHEAD_BYTES
from kvorum.raft.messages import AppendResponse
from kvorum.raft.replication import SMALL_ENTRY_FRACTION
from kvorum.raft.types import Ticket
from tests.support.raft.cores import ack, append_entries, drain, eid, feed, make_core, make_leader


def test_a_leader_rejects_proposals_above_the_uncommitted_limit() -> None:
    """§3.5 lets a leader without followers append indefinitely, but memory is finite."""
    leader = make_leader(uncommitted_bytes_max=10)
    for number, size in enumerate((6, 4, 1), 1):
        leader.propose(Ticket(number), b"x" * size)
    receipts = drain(leader).receipts
    assert [receipt.entry is not None for receipt in receipts] == [True, True, False]
    feed(leader, ack(2, term=1, match=leader.state.log.last_index))
    leader.propose(Ticket(4), b"again")
    assert drain(leader).receipts[0].entry is not None


def test_a_leader_rejects_proposals_when_its_own_disk_is_too_far_behind() -> None:
    """§10.2.1: the followers commit without it, so unsaved entries would fill its memory."""
    leader = make_leader(uncommitted_bytes_max=10)
    leader.propose(Ticket(1), b"x" * 10)
    save = leader.ready().save
    assert save is not None
    for follower in (2, 3):
        leader.step(ack(follower, term=1, match=leader.state.log.last_index))
    assert leader.state.log.commit == leader.state.log.last_index
    leader.propose(Ticket(2), b"x")
    assert [receipt.entry for receipt in leader.ready().receipts] == [None]
    leader.advance(save)
    leader.propose(Ticket(3), b"x")
    assert drain(leader).receipts[0].entry is not None


@pytest.mark.parametrize(
    ("waiting", "size", "is_taken"), [(1, 2, False), (1, 1, True), (2, 1, False)]
)
def test_a_leader_takes_small_proposals_for_longer(waiting: int, size: int, is_taken: bool) -> None:
    """Lease renewals, for example, must get through while other clients write heavily."""
    leader = make_leader(uncommitted_bytes_max=SMALL_ENTRY_FRACTION)
    leader.propose(Ticket(1), b"x" * waiting * SMALL_ENTRY_FRACTION)
    leader.propose(Ticket(2), b"x" * size)
    assert [receipt.entry is not None for receipt in drain(leader).receipts] == [True, is_taken]


def test_a_large_append_is_saved_in_parts_and_acknowledged_once() -> None:
    """§3.8: the acknowledgement waits for the part that holds the last entry."""
    core = make_core(save_bytes_max=2 * (ENTRY_OVERHEAD_BYTES + 4))
    core.step(append_entries(2, 1, 1, 1, term=1, prev=eid(0, 0)))
    parts, reported = [], []
    while (save := (ready := core.ready()).save) is not None:
        reported.append(len(save.messages))
        parts.append([entry.index for entry in save.entries])
        core.advance(save)
    assert len(parts) > 1
    assert [index for part in parts for index in part] == [1, 2, 3]
    assert reported == [0] * (len(parts) - 1) + [1]
    [told_last] = ready.messages
    assert isinstance(told_last, AppendResponse)
    assert told_last.match == 3
