"""Builds cores and entries for tests of membership changes."""

from kvorum.raft.core import Core
from kvorum.raft.membership import (
    Change,
    Membership,
    encode_change,
    encode_membership,
)
from kvorum.raft.messages import (
    Receipt,
)
from kvorum.raft.types import Entry, EntryKind, Index, NodeId, Role, Term, Ticket
from tests.support.raft.cores import (
    Collected,
    ack,
    drain,
    elect,
    feed,
    make_core,
    node_id,
)


def ids(*numbers: int) -> tuple[NodeId, ...]:
    return tuple(map(node_id, numbers))


def membership_entry(term: int, index: int, membership: Membership) -> Entry:
    return Entry(Term(term), Index(index), EntryKind.MEMBERSHIP, encode_membership(membership))


def leader_of(membership: Membership, *answering: int, term: int = 1) -> Core:
    """Return a leader of ``membership`` whose no-op the ``answering`` nodes have acknowledged."""
    core = make_core(term=term - 1, membership=membership)
    elect(core)
    feed(core, *(ack(number, term=term, match=1) for number in answering))
    return core


def role(core: Core) -> Role:
    return core.state.role


def propose(core: Core, change: Change, ticket: int = 1) -> tuple[Receipt, Collected]:
    core.propose(Ticket(ticket), encode_change(change), EntryKind.MEMBERSHIP)
    out = drain(core)
    [receipt] = out.receipts
    return receipt, out


def pass_time(core: Core, ticks: int) -> None:
    for _ in range(ticks):
        core.tick()
    drain(core)
