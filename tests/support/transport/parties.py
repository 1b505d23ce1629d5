"""Nodes that perform handshakes with each other in memory."""

from collections.abc import Iterable

import msgspec

from kvorum.raft.membership import address_of
from kvorum.raft.types import Index, NodeId
from kvorum.transport.handshake import Handshake
from kvorum.transport.hello import Hello, HelloReply, Rejection, RejectionKind
from kvorum.transport.options import TransportOptions
from tests.support.transport.fakes import FakeOwnFacts

ONE, TWO, THREE, FOUR = (NodeId(f"localhost:800{number}") for number in (1, 2, 3, 4))
FIRST = (ONE, TWO, THREE)


def options_of(member: NodeId, members: Iterable[NodeId] = FIRST) -> TransportOptions:
    address = address_of(member)
    return TransportOptions(
        self_address=address,
        listen_address=address,
        node_id=f"Node-{address[-1]}",
        member_id=member,
        uid=f"uid-{address[-1]}",
        cluster_id="cluster-a",
        members=tuple(members),
        executed_commands_key="_executed",
    )


class Party:
    """One node's side of the handshake, in a state that the test chooses.

    ``members`` is the membership in log entry ``index``, and ``uids`` their registered data
    directories. Members that were added later are learners unless they are in ``voters``.
    ``is_loaded`` means that the recovered membership was reported. ``founders`` are the initial
    members.
    """

    def __init__(
        self,
        member: NodeId,
        members: Iterable[NodeId] = FIRST,
        *,
        index: int = 0,
        commit: int = 0,
        has_empty_log: bool = False,
        uids: dict[NodeId, str] | None = None,
        voters: Iterable[NodeId] = (),
        is_loaded: bool = True,
        founders: Iterable[NodeId] = FIRST,
        **changes: object,
    ) -> None:
        self.options = msgspec.structs.replace(options_of(member, founders), **changes)
        self.own_node = FakeOwnFacts(has_empty_log=has_empty_log, commit=commit)
        self.own_node.uids.update(uids or {})
        self.own_node.voters.update(voters)
        self.handshake = Handshake(self.options, self.own_node)
        self.names, self.known = self.handshake.names, self.handshake.known
        if is_loaded:
            self.known.set(Index(index), tuple(members))

    def hello(self, receiver: NodeId, **changes: object) -> Hello:
        """Build the hello that this node sends to ``receiver``."""
        hello = self.handshake.hello(receiver, address_of(receiver))
        return msgspec.structs.replace(hello, **changes)

    def check(self, hello: Hello, *, streaming_as: str | None = None) -> Rejection | None:
        return self.handshake.check_caller(hello, streaming_as=streaming_as)

    def answer(self, hello: Hello) -> HelloReply:
        return self.handshake.reply(self.check(hello), hello)


def dial(caller: Party, receiver: Party) -> Rejection | None:
    """Run a whole handshake. Return the rejection that the caller sees, or None."""
    target = receiver.options.member_id
    return caller.handshake.check_reply(target, receiver.answer(caller.hello(target)))


def kind_of(rejection: Rejection | None) -> str | None:
    return None if rejection is None else rejection.kind


# --- Data directories -----------------------------------------------------------------------------

FOUR_17 = NodeId(f"{FOUR}#17")
TWO_1E = NodeId(f"{TWO}#1e")
KNOWN = {ONE: "uid-1", TWO: "uid-2", THREE: "uid-3"}
FIVE = (*FIRST, FOUR_17)


def member_one(**state: object) -> Party:
    """Return node 1 of a running cluster whose members have all registered."""
    return Party(ONE, **{"commit": 99, "uids": KNOWN, **state})  # type: ignore[arg-type] # keywords


def fresh(member: NodeId, **state: object) -> Party:
    """Return a node with an empty data directory."""
    return Party(member, **{"has_empty_log": True, "uid": "uid-new", **state})  # type: ignore[arg-type]


def rejected(rejection: Rejection | None, kind: RejectionKind) -> Rejection:
    """Assert that there is a rejection of this kind, and return it."""
    assert rejection is not None
    assert rejection.kind == kind
    return rejection
