"""A node validates peers with an empty data directory from the moment it starts."""

import asyncio

from kvorum.mvcc.commands import Introduce, Put, Stamp, encode_batch, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.ports import Origin
from kvorum.raft.membership import Membership, encode_membership
from kvorum.raft.types import Entry, EntryKind, HardState, Index, NodeId, Term
from kvorum.transport.hello import RejectionKind
from tests.integration.app.connected_node import running_node
from tests.support.transport.parties import FIRST, ONE, THREE, TWO, Party

REPLACEMENT = NodeId(f"{THREE}#4")
STAMP = Stamp(1, 100_000, 3600)
WRITES = 3000  # Enough for several driver iterations.


def a_log() -> list[Entry]:
    """Return a log in which node 3 lost its disk, was replaced by entry 4, and votes again."""
    entries: list[Entry] = []

    def add(kind: EntryKind, data: bytes) -> None:
        entries.append(Entry(Term(1), Index(len(entries) + 1), kind, data))

    def apply(command: Introduce | Put) -> None:
        add(EntryKind.COMMANDS, encode_batch([encode_command(command)], STAMP))

    add(EntryKind.NOOP, b"")
    apply(Introduce("i1", ONE, "uid-1", "Node-1"))
    apply(Introduce("i2", TWO, "uid-2", "Node-2"))
    replaced = Membership((ONE, TWO), learners=(REPLACEMENT,), learners_to_promote=(REPLACEMENT,))
    add(EntryKind.MEMBERSHIP, encode_membership(replaced))
    for number in range(WRITES):
        apply(Put(f"p{number}", b"k", b"1", 0))
    apply(Introduce("i3", REPLACEMENT, "uid-3", "Node-3"))
    add(EntryKind.MEMBERSHIP, encode_membership(Membership((ONE, TWO, REPLACEMENT))))
    return entries


async def test_an_empty_directory_is_not_given_the_id_of_a_voter_while_the_log_is_replayed() -> (
    None
):
    """The voter's introduction is in the log but has not been applied yet."""
    log = a_log()
    hard_state = HardState(Term(1), ONE, Index(len(log)))
    origin = Origin(Membership(FIRST), StateMachine(), hard_state, log)
    hello = Party(THREE, FIRST, has_empty_log=True, uid="uid-empty").hello(ONE)
    received: list[str] = []
    applied: set[int] = set()
    async with running_node(origin) as node:
        async with asyncio.timeout(10):
            while not received or received[-1] == RejectionKind.NOT_READY:
                applied.add(node.member.machine.applied_index)
                rejection = node.transport._handshake.check_caller(hello, streaming_as=None)
                assert rejection is not None
                received.append(rejection.kind)
                await asyncio.sleep(0)
    assert set(received) == {RejectionKind.NOT_READY, RejectionKind.LOST_DISK}
    assert len(applied) > 2, "the log was replayed in one turn, so that nothing was tested"
