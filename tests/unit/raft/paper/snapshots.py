"""Builds cores and messages for tests of snapshots."""

from kvorum.raft.core import Core
from kvorum.raft.messages import (
    InstallSnapshot,
    InstallSnapshotResponse,
    Snapshot,
)
from kvorum.raft.types import Index, Term, Ticket
from tests.support.raft.cores import (
    HEARTBEAT_TICKS,
    Collected,
    ack,
    drain,
    eid,
    feed,
    make_leader,
    node_id,
    voters_up_to,
)

SIZE_BYTES = 100


def snapshot(term: int, index: int, checksum: int = 7) -> Snapshot:
    return Snapshot(eid(term, index), voters_up_to(3), SIZE_BYTES, checksum)


def chunk(taken: Snapshot, offset: int = 0, *, term: int, sender: int = 2) -> InstallSnapshot:
    return InstallSnapshot(
        to=node_id(1),
        sender=node_id(sender),
        term=Term(term),
        snapshot=taken,
        offset=offset,
        data=b".",
    )


def has(sender: int, taken: Snapshot, offset: int, *, term: int = 1) -> InstallSnapshotResponse:
    return InstallSnapshotResponse(
        to=node_id(1),
        sender=node_id(sender),
        term=Term(term),
        last=taken.last,
        checksum=taken.checksum,
        offset=offset,
    )


TAKEN = snapshot(1, 4)


def leader_that_compacted(*, keep_from: int = 5) -> tuple[Core, Collected]:
    """Return a leader with 6 entries, compacted before ``keep_from``, and its output.

    Node 2 has all entries. Node 3 has never responded.
    """
    leader = make_leader()
    feed(leader, ack(2, term=1, match=1))
    for _ in range(5):
        leader.propose(Ticket(1), b"x")
    drain(leader)
    feed(leader, ack(2, term=1, match=6))
    leader.offer(TAKEN, Index(keep_from))
    return leader, drain(leader)


def beat(leader: Core, times: int = 1) -> Collected:
    for _ in range(times * HEARTBEAT_TICKS):
        leader.tick()
    return drain(leader)


def wanted(out: Collected) -> list[int]:
    return [one.offset for one in out.chunks_wanted]
