"""The simulated peer transport, which runs the real handshake over the simulated network.

Both ends validate a new connection with :class:`~kvorum.transport.handshake.Handshake`. It then
carries messages until one end exits or fails revalidation. Lost disks, assigned IDs and removals
are detected here, as in the real transport.
"""

from collections.abc import Callable, Sequence
from functools import partial

from kvorum.node.member import Member
from kvorum.node.ports import Clock
from kvorum.node.transport_view import Assignment, LocalNodeState
from kvorum.raft.membership import address_of
from kvorum.raft.messages import Message
from kvorum.raft.types import Index, NodeId
from kvorum.transport.handshake import Handshake
from kvorum.transport.hello import Hello, HelloReply
from kvorum.transport.options import TransportOptions
from tests.simulator.sim_network import SimulatedNetwork
from tests.simulator.virtual_time import Gate

_SWEEP_S = 0.2
_LOST_BACKOFF_S = 0.3
_REJECTED_BACKOFF_S = 0.5


class Connection:
    """A stream from ``caller`` to ``callee``. Either end may close it."""

    def __init__(self, hello: Hello, caller: SimulatedTransport, callee: SimulatedTransport):
        self.hello = hello
        self.caller = caller
        self.callee = callee
        self.is_open = True

    def close(self) -> None:
        self.is_open = False


class Link:
    """The outgoing link to one peer, which is closed, connecting or open."""

    def __init__(self, peer: NodeId) -> None:
        self.peer = peer
        self.address = address_of(peer)
        self.connection: Connection | None = None
        self.incarnation = 0  # The process that replied.
        self.uid = ""  # The UID from the peer's reply.
        self.level_max = 0  # The highest format level that the peer supports.
        self.release = ""
        self.attempt = 0
        self.again_s = 0.0  # The earliest time of the next attempt.
        self.reply_s = 0.0  # When the reply to the last attempt is due.
        self.timeout_s = 0.0  # When the last attempt times out.
        self.reached: SimulatedTransport | None = None  # The peer that owes it a reply.

    @property
    def is_open(self) -> bool:
        return self.connection is not None and self.connection.is_open

    def awaits_reply(self, now_s: float) -> bool:
        """Return whether a handshake is in progress. A pause of either process prolongs it."""
        return self.reached is not None and not self.reached.is_closed and now_s < self.timeout_s

    def end_attempt(self, attempt: int) -> None:
        """Stop waiting for the reply to ``attempt``, because it has arrived or is lost."""
        if attempt == self.attempt:
            self.reached = None

    def close(self) -> None:
        if self.connection is not None:
            self.connection.close()
        self.connection = self.reached = None
        self.attempt += 1


class SimulatedTransport:
    """An implementation of ``node.ports.Peers`` on the simulated network.

    It is inactive until :meth:`attach`, and calls ``assigned`` if the node must take a new ID.
    """

    def __init__(
        self,
        options: TransportOptions,
        network: SimulatedNetwork[SimulatedTransport],
        gate: Gate,
        clock: Clock,
        assigned: Callable[[Assignment], None],
    ) -> None:
        self.member_id = options.member_id
        self.address = options.self_address
        self.gate = gate
        self.is_closed = False
        self._network = network
        self._clock = clock
        self.own_node = own_node = LocalNodeState(assigned)
        self._handshake = handshake = Handshake(options, own_node)
        self._known, self._names = handshake.known, handshake.names
        self._links: dict[NodeId, Link] = {}
        self._callers: dict[str, Connection] = {}

    def attach(self, member: Member) -> None:
        """Join the network and start delivering messages to ``member``."""
        self.own_node.attach(member)
        self._deliver = member.deliver
        self._network.join(self.address, self)
        self._sweep()

    def close(self) -> None:
        """Close all connections. Peers notice immediately."""
        self.is_closed = True
        for link in self._links.values():
            link.close()
        for connection in self._callers.values():
            connection.close()

    # --- The Peers interface ---

    def send(self, messages: Sequence[Message]) -> None:
        self._network.note(messages)
        if self._known.exclusion:
            return
        batches: dict[NodeId, list[Message]] = {}
        for message in messages:
            batches.setdefault(message.to, []).append(message)
        for to, batch in batches.items():
            link = self._links.get(to)
            if link is not None and link.connection is not None and link.connection.is_open:
                connection = link.connection
                deliver = partial(connection.callee.receive, connection, batch)
                self._network.carry(self, connection.callee, batch, deliver)

    def set_members(self, index: Index, members: Sequence[NodeId]) -> None:
        self._known.set(index, members)
        self._review()

    def level_max_of(self, member: NodeId) -> int:
        link = self._links.get(member)
        return link.level_max if link is not None and link.is_open else 0

    def release_of(self, member: NodeId) -> str:
        link = self._links.get(member)
        return "" if link is None else link.release

    def linked_to(self, member: NodeId) -> int:
        """Return the incarnation that the link to a member has reached, or 0."""
        link = self._links.get(member)
        return link.incarnation if link is not None and link.is_open else 0

    def receive(self, connection: Connection, batch: Sequence[Message]) -> None:
        if connection.is_open and not self._known.exclusion:
            self._deliver(batch)

    # --- Links ---

    def _sweep(self) -> None:
        self._review()
        self.gate.call_later(_SWEEP_S, self._sweep)

    def _review(self) -> None:
        self._known.release(self._clock.monotonic_s())
        for connection in self._callers.values():
            hello = connection.hello
            if connection.is_open and self._handshake.recheck(hello, self.linked_to(hello.member)):
                connection.close()
        self._keep_links()
        self._names.keep(list(self._links))
        for link in self._links.values():
            is_other = self.own_node.uid_of(link.peer) not in (None, link.uid)
            if link.is_open and (is_other or self.own_node.quarantine()):
                link.close()
            self._dial(link)

    def _keep_links(self) -> None:
        callers = [caller.hello.member for caller in self._callers.values() if caller.is_open]
        guests = [member for member in callers if not self._known.knows(member)]
        wanted = dict.fromkeys((*self._known.peers, *guests))
        for peer in [peer for peer in self._links if peer not in wanted]:
            self._links.pop(peer).close()
        for peer in wanted:
            if peer not in self._links:
                self._links[peer] = Link(peer)

    # --- Connecting ---

    def _dial(self, link: Link) -> None:
        now_s = self._clock.monotonic_s()
        if link.is_open or link.awaits_reply(now_s) or now_s < link.again_s:
            return
        # A real connection takes longer to open than the driver takes to report its membership.
        if not self._known.is_loaded:
            return
        link.reply_s = now_s + 2 * self._network.options.delay_s[1]
        link.again_s = link.reply_s + _LOST_BACKOFF_S
        link.timeout_s = now_s + self._handshake.options.handshake_timeout_ms / 1000
        link.reached = None
        link.attempt += 1
        hello = self._handshake.hello(link.peer, link.address)
        connect = partial(self._call, hello, link, link.attempt)
        listener = self._network.resolve(self._known.peer_address(link.peer))
        if listener is not None:
            self._network.dial(self.address, listener, connect)

    def _call(self, hello: Hello, link: Link, attempt: int, callee: SimulatedTransport) -> None:
        if attempt == link.attempt:
            link.reached = callee
        callee.gate.call_soon(callee.answer, hello, self, link, attempt)

    def answer(self, hello: Hello, caller: SimulatedTransport, link: Link, attempt: int) -> None:
        """Handle a handshake from another node."""
        there = self._callers.get(hello.sender_address)
        streaming_as = there.hello.node_id if there is not None and there.is_open else None
        rejection = self._handshake.check_caller(
            hello, streaming_as=streaming_as, linked_to=self.linked_to(hello.member)
        )
        reply = self._handshake.reply(rejection, hello)
        connection = None
        if rejection is None:
            connection = self._accept(hello, caller)
        else:
            self._handshake.take_id(hello, rejection)
        done = partial(caller.check_reply, link, attempt, reply, connection)
        lost = partial(link.end_attempt, attempt)
        self._network.dial(
            self.address, caller.address, lambda _: caller.gate.call_soon(done), lost
        )

    def _accept(self, hello: Hello, caller: SimulatedTransport) -> Connection:
        self._names.learn(hello.member, hello.node_id)
        self._handshake.accept(hello)
        former = self._callers.get(hello.sender_address)
        if former is not None:
            former.close()
        connection = self._callers[hello.sender_address] = Connection(hello, caller, self)
        self._keep_links()
        link = self._links[hello.member]
        link.again_s = link.reply_s  # The peer is reachable, so skip the backoff.
        self._dial(link)
        return connection

    def check_reply(
        self, link: Link, attempt: int, reply: HelloReply, connection: Connection | None
    ) -> None:
        """Handle the reply to this node's handshake."""
        link.end_attempt(attempt)
        is_late = attempt != link.attempt or self._links.get(link.peer) is not link
        rejection = None if is_late else self._handshake.check_reply(link.peer, reply)
        if is_late or rejection is not None or connection is None:
            if connection is not None:
                connection.close()
            if rejection is not None:
                self._network.tell_refused(self.address, link.peer, rejection.text)
                link.again_s = self._clock.monotonic_s() + _REJECTED_BACKOFF_S
            return
        self._names.learn(link.peer, reply.node_id)
        link.connection, link.uid, link.level_max = connection, reply.uid, reply.level_max
        link.release, link.incarnation = reply.release, reply.incarnation
        self._opened()

    def _opened(self) -> None:
        """Do nothing. A subclass can observe that a peer has accepted one of its links."""
