"""A model cluster of Raft cores with scripted time, network and disks.

Nothing happens spontaneously. The test ticks, delivers, saves and crashes in an order of its
choice, so every run is reproducible. Saves are instant unless ``slow_disk`` is called, and a crash
loses unsaved state. Every output is checked by ``invariants``.

Tests refer to nodes by number, which is also their address. A node that joins later or returns with
an empty disk gets a new ID at its address from the leader's membership.
"""

from collections.abc import Callable, Mapping, Sequence

import msgspec

from kvorum.raft.core import Core
from kvorum.raft.membership import EMPTY_MEMBERSHIP, Change, Membership, encode_change
from kvorum.raft.messages import Message, Ready
from kvorum.raft.types import (
    CoreOptions,
    Entry,
    EntryKind,
    HardState,
    NodeId,
    RandomTicks,
    Role,
    Ticket,
)
from tests.support.raft.cores import ELECTION_TICKS_MIN, latest, node_id, options
from tests.support.raft.disk import Disk
from tests.support.raft.invariants import CoreInvariants
from tests.support.raft.member import Member, Shelf
from tests.support.raft.network import Network, Selector, every

__all__ = ["Disk", "Member", "Observer", "RaftCluster"]

SETTLE_MAX = 100_000  # More deliveries than this indicate a livelock.


class Observer:
    """Callbacks for everything that happens in the cluster. The defaults do nothing."""

    def delivered(self, message: Message, node: Member) -> None: ...

    def lost(self, message: Message) -> None: ...

    def ready(self, node: Member, ready: Ready) -> None: ...


class RaftCluster:
    def __init__(
        self,
        size: int = 3,
        *,
        base: CoreOptions | None = None,
        random_ticks: Callable[[NodeId], RandomTicks] = lambda _node: latest,
        disks: Mapping[int, tuple[HardState, Sequence[Entry]]] | None = None,
        observer: Observer | None = None,
    ) -> None:
        """Start the cluster. ``disks`` holds initial states, and other nodes start empty."""
        self.ids = tuple(node_id(number) for number in range(1, size + 1))
        self._at = {int(node): node for node in self.ids}  # The current member at each address.
        self._base = base or options()
        self._random_ticks = random_ticks
        self._observer = observer or Observer()
        self.net = Network(range(1, size + 1), self._observer.lost)
        self._ticket = 0
        self._shelf = Shelf()
        founding, new = Membership(self.ids), (HardState(), ())
        self.members = {
            node: Member(node, Disk(*(disks or {}).get(number, new), founding), self._shelf)
            for number, node in enumerate(self.ids, 1)
        }
        self.invariants = CoreInvariants(founding)
        for number in range(1, size + 1):
            self.restart(number)

    def __getitem__(self, number: int) -> Member:
        return self.members[self._at[number]]

    # --- inspection ------------------------------------------------------------------

    @property
    def running(self) -> dict[NodeId, Core]:
        return {node: m.core for node, m in self.members.items() if m.core is not None}

    @property
    def leaders(self) -> list[int]:
        """The numbers of the nodes that consider themselves the leader."""
        return [
            member.number
            for member in self.members.values()
            if member.core is not None and member.role is Role.LEADER
        ]

    @property
    def numbers(self) -> list[int]:
        """The addresses that have a node."""
        return list(self._at)

    # --- nodes -----------------------------------------------------------------------

    def crash(self, number: int, *, stored: int | None = None) -> None:
        """Crash a node, keeping ``stored`` entries of a save in progress, or none of it if None."""
        member = self[number]
        member.stop()
        member.disk.crash(stored)

    def restart(self, number: int) -> None:
        member = self[number]
        found = member.disk.restart()
        member.core = Core(
            msgspec.structs.replace(self._base, node=member.node),
            found.membership,
            self._random_ticks(member.node),
            found.hard_state,
            found.entries,
            found.base,
        )
        member.restore()
        self.invariants.restarted(member)
        self._pump(member)

    def join(self, number: int) -> Member:
        """Start an empty node at this address, with the ID that the leader assigned to it."""
        [leader, *_] = self.leaders
        node = self[leader].running.membership.at_address(str(number))
        assert node is not None, f"no member was added at {number}"
        return self.start(node)

    def start(self, node: NodeId) -> Member:
        """Start an empty node, permanently replacing any node and disk at its address."""
        assert node not in self.members, f"{node} is here already"
        member = Member(node, Disk(HardState(), (), EMPTY_MEMBERSHIP), self._shelf)
        number = member.number
        if number in self._at:
            self[number].stop()
        else:
            self.net.numbers.append(number)
        self._at[number] = node
        self.members[node] = member
        self.restart(number)
        return member

    def propose(self, number: int, data: bytes) -> Ticket:
        return self._propose(number, data, EntryKind.COMMANDS)

    def change(self, number: int, change: Change) -> Ticket:
        """Propose a membership change on the node."""
        return self._propose(number, encode_change(change), EntryKind.MEMBERSHIP)

    def _propose(self, number: int, data: bytes, kind: EntryKind) -> Ticket:
        self._ticket += 1
        ticket = Ticket(self._ticket)
        self[number].running.propose(ticket, data, kind)
        self._pump(self[number])
        return ticket

    def transfer(self, number: int, target: int | None = None) -> str:
        """Request a leadership transfer on the node. Return the reason if it is rejected."""
        why_not = self[number].running.transfer(None if target is None else self._at[target])
        self._pump(self[number])
        return why_not

    def set_eligible(self, number: int, *, able: bool) -> None:
        self[number].running.set_eligible(able)
        self._pump(self[number])

    def snapshot(self, number: int, keep: int = 0) -> bool:
        """Snapshot the node's applied state and compact its log, keeping ``keep`` entries."""
        return self[number].take_snapshot(keep)

    def trim(self, number: int, bytes_max: int) -> None:
        """Apply a log memory limit once, dropping entries that no node is known to need."""
        core = self[number].running
        core.log_bytes_max, before = bytes_max, core.log_bytes_max
        self._pump(self[number])
        core.log_bytes_max = before

    def slow_load(self, number: int) -> None:
        """Make the node delay loading a received snapshot until ``load`` is called."""
        self[number].loads_slowly = True

    def fast_load(self, number: int) -> None:
        self[number].loads_slowly = False
        self.load(number)

    def load(self, number: int) -> bool:
        """Finish loading a received snapshot. Return False if none is pending."""
        loaded = self[number].finish_loading()
        self._pump(self[number])
        return loaded

    def read_index(self, number: int) -> Ticket:
        self._ticket += 1
        ticket = Ticket(self._ticket)
        self.invariants.read_asked(self._at[number], ticket)
        self[number].running.read_index(ticket)
        self._pump(self[number])
        return ticket

    # --- time ------------------------------------------------------------------------

    def tick(self, *numbers: int, count: int = 1) -> None:
        """Tick the given nodes, or all running nodes if none is given."""
        chosen = [self[number] for number in numbers] or list(self.members.values())
        for _ in range(count):
            for member in chosen:
                if member.core is not None:
                    member.core.tick()
                    self._pump(member)
                    if member.core.lacks_snapshot and member.take_snapshot(keep=0):
                        self._pump(member)

    def timeout(self, number: int) -> None:
        """Tick a node until its election timeout or, on a leader, its quorum check."""
        state = self[number].running.state
        patience = (
            state.options.election_ticks_max
            if state.role is Role.LEADER
            else state.election_timeout
        )
        self.tick(number, count=patience - state.election_elapsed)

    def quiet(self) -> None:
        """Tick followers until they would grant votes, but not until they campaign (§4.2.3)."""
        for member in list(self.members.values()):
            if member.core is not None and member.role is not Role.LEADER:
                elapsed = member.core.state.election_elapsed
                self.tick(member.number, count=max(0, ELECTION_TICKS_MIN - elapsed))

    def spread(self) -> None:
        """Tick each leader once and settle, so that all followers learn the commit index."""
        self.settle()
        for leader in self.leaders:
            self.tick(leader)
        self.settle()

    def elect(self, number: int) -> None:
        """Make the node time out first, and assert that it wins the election."""
        self.quiet()
        self.timeout(number)
        self.settle()
        assert number in self.leaders, f"{number} was not elected"

    # --- network ---------------------------------------------------------------------

    def deliver(self, wanted: Selector = every) -> int:
        """Deliver the matching messages in flight, but not their responses. Return their count."""
        chosen = self.net.take(wanted)
        for message in chosen:
            self._arrive(message)
        return len(chosen)

    def deliver_at(self, position: int) -> None:
        self._arrive(self.net.queue.pop(position))

    def settle(self) -> None:
        """Deliver messages until none is in flight."""
        for _ in range(SETTLE_MAX):
            if not self.net.queue:
                return
            self.deliver_at(0)
        raise AssertionError(f"still talking after {SETTLE_MAX} messages")

    def _arrive(self, message: Message) -> None:
        member = self.members.get(message.to)
        if member is None or member.core is None or not self.net.passes(message):
            self._observer.lost(message)
            return
        member.core.step(message)
        self._observer.delivered(message, member)
        self._pump(member)

    # --- disks -----------------------------------------------------------------------

    def slow_disk(self, number: int) -> None:
        """Hold the node's saves until ``sync`` completes one or ``fast_disk`` is called."""
        self[number].disk.slow = True

    def fast_disk(self, number: int) -> None:
        self[number].disk.slow = False
        self.sync(number)

    def sync(self, number: int) -> bool:
        """Complete the node's save in progress. Return False if there is none."""
        member = self[number]
        if member.disk.writing is None:
            return False
        member.running.advance(member.disk.finish())
        self._pump(member)
        return True

    # --- driver ------------------------------------------------------------------------

    def _pump(self, member: Member) -> None:
        core, disk = member.running, member.disk
        while True:
            ready = core.ready()
            member.take(ready)
            self.invariants.check(member, ready)
            self._observer.ready(member, ready)
            self.net.send(ready.messages)
            self.net.send(member.send_chunks(ready.chunks_wanted))
            self.net.send(member.collect(ready.chunks))
            if ready.save is not None:
                disk.begin(ready.save)
                if not disk.slow:
                    core.advance(disk.finish())
                    continue
            if not member.loads_slowly and member.finish_loading():
                continue
            if not core.has_more():
                return
