"""A cluster of complete nodes in one event loop, with a simulated network and disks.

A disk survives a crash of its node but loses writes that were not yet durable. Messages in flight
to a node are lost when it crashes, as on a real connection. On a
:class:`~tests.support.virtual_time.VirtualTimeLoop`, the seed determines the whole run.
"""

import asyncio
from asyncio import AbstractEventLoop, Future, Task
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from contextlib import asynccontextmanager
from random import Random

import msgspec
from prometheus_client import CollectorRegistry

from kvorum.mvcc.format_level import FIRST_LEVEL, NEWEST_LEVEL
from kvorum.mvcc.restore import Restore
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.tracing import NodeTracing
from kvorum.node.kv.audit import Audit
from kvorum.node.member import Member, Ports
from kvorum.node.options import INCARNATION_BITS, NodeOptions
from kvorum.node.ports import Origin
from kvorum.raft.membership import EMPTY_MEMBERSHIP, Membership
from kvorum.raft.messages import Message
from kvorum.raft.types import ORIGIN, Entry, EntryId, HardState, Index, NodeId
from kvorum.telemetry.metrics.all_metrics import MemberMetrics
from kvorum.telemetry.spans import Spans, TraceNote
from kvorum.testing.sim_cluster import NODE_OPTIONS
from tests.support.memory_snapshots import MemorySnapshots, done

Wanted = Callable[[Message], bool]

OPTIONS = msgspec.structs.replace(
    NODE_OPTIONS,
    cluster_id="cluster",
    tick_s=0.005,
    heartbeat_ticks=4,
    election_ticks_min=20,
    election_ticks_max=40,
    request_timeout_s=2.0,
    snapshot_entries=100_000,
    snapshot_keep_entries=100,
    progress_interval_s=0.0,  # There are no handshakes, and tests count entries.
)


def _every(_message: Message) -> bool:
    return True


class LoopClock:
    """A clock on the loop's time. ``ahead_s`` simulates time that the node spent suspended."""

    def __init__(self, loop: AbstractEventLoop) -> None:
        self._loop = loop
        self.ahead_s = 0.0

    def monotonic_s(self) -> float:
        return self._loop.time() + self.ahead_s


class MemoryMark:
    """A ``RepairStore`` in memory, which only records a divergence and allows no repair."""

    damage, outdated = "", None

    def __init__(self) -> None:
        self.wrong_at: Index | None = None

    def mark_diverged(self, wrong_at: Index | None) -> "Future[None]":
        self.wrong_at = wrong_at
        return done(None)

    def last_repair(self) -> None:
        return None

    def obstacle(self) -> str:
        return "it has no data directory"


class Disk:
    """The durable state of one node."""

    def __init__(self, random: Random) -> None:
        self._random = random
        self.uid = f"{random.getrandbits(64):016x}"
        self.snapshots = MemorySnapshots()
        self.mark = MemoryMark()
        self.level = FIRST_LEVEL
        self.hard_state = HardState()
        self.base = ORIGIN
        self.entries: list[Entry] = []  # The entries after ``base``.
        self.sync_s = (0.0001, 0.001)
        self.bytes_per_s = float("inf")

    def log(self) -> "DiskLog":
        """Return a log handle that lasts until the node crashes."""
        return DiskLog(self)

    def delay_s(self, entries: Sequence[Entry]) -> float:
        size_bytes = sum(len(entry.data) for entry in entries)
        return self._random.uniform(*self.sync_s) + size_bytes / self.bytes_per_s

    def store(
        self, hard_state: HardState | None, entries: Sequence[Entry], base: EntryId | None
    ) -> None:
        if base is not None:
            self.base, self.entries = base, []
        if entries:
            at = entries[0].index - self.base.index - 1
            assert 0 <= at <= len(self.entries), "a log has no gaps"
            del self.entries[at:]
            self.entries.extend(entries)
        if hard_state is not None:
            assert hard_state.term >= self.hard_state.term, "terms never go back"
            self.hard_state = hard_state

    def release(self, index: Index) -> None:
        drop = index - self.base.index
        if 0 < drop <= len(self.entries):
            self.base = self.entries[drop - 1].id
            del self.entries[:drop]

    def origin(self, bootstrap: Membership) -> Origin:
        """Return the state that a node recovers from this disk."""
        snapshot = self.snapshots.newest
        if snapshot is None:
            return Origin(bootstrap, StateMachine(), self.hard_state, list(self.entries))
        restore = Restore()
        for block in self.snapshots.blocks(snapshot):
            restore.add(block)
        # If the log does not lead up to the installed snapshot, its entries are discarded.
        follows = snapshot.last == self.base or snapshot.last in [e.id for e in self.entries]
        entries = [e for e in self.entries if e.index > snapshot.last.index] if follows else []
        return Origin(
            snapshot.membership, restore.finish(), self.hard_state, entries, snapshot.last
        )


class DiskLog:
    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self._alive = True
        self._busy = False

    def append(
        self, hard_state: HardState | None, entries: Sequence[Entry], base: EntryId | None = None
    ) -> "Future[None]":
        assert not self._busy, "one append at a time"
        self._busy = True
        loop = asyncio.get_running_loop()
        future: Future[None] = loop.create_future()

        def durable() -> None:
            if self._alive:
                self._busy = False
                self._disk.store(hard_state, entries, base)
                future.set_result(None)

        loop.call_later(self._disk.delay_s(entries), durable)
        return future

    def release(self, index: Index) -> "Future[None]":
        self._disk.release(index)
        return done(None)

    def use_level(self, level: int) -> "Future[None]":
        self._disk.level = level
        return done(None)

    def crash(self) -> None:
        """Discard writes that are not yet durable."""
        self._alive = False


class Network:
    """A network that delivers messages in order per link, with random delays, or drops them."""

    def __init__(self, random: Random) -> None:
        self._random = random
        self._members: dict[NodeId, Member] = {}
        self.traces: dict[NodeId, NodeTracing] = {}
        self._arrivals_s: dict[tuple[NodeId, NodeId], float] = {}
        self._cut: set[tuple[NodeId, NodeId]] = set()
        self.levels: dict[NodeId, int] = {}  # Format levels of nodes with older releases.
        self._holding: Wanted | None = None
        self.held: list[Message] = []
        self.delay_s = (0.0002, 0.002)
        self.extra_delay_s: dict[NodeId, float] = {}  # For messages to these nodes.
        self.loss = 0.0

    def join(self, node: NodeId, member: Member) -> None:
        self._members[node] = member

    def leave(self, node: NodeId) -> None:
        del self._members[node]

    def level_max_of(self, member: NodeId, *, asked_by: NodeId) -> int:
        is_reached = member in self._members and (asked_by, member) not in self._cut
        return self.levels.get(member, NEWEST_LEVEL) if is_reached else 0

    # --- faults ------------------------------------------------------------------------

    def cut(self, sender: NodeId, receiver: NodeId) -> None:
        """Drop all further messages from ``sender`` to ``receiver``."""
        self._cut.add((sender, receiver))

    def isolate(self, nodes: Collection[NodeId], others: Collection[NodeId]) -> None:
        """Cut all links between the two groups, in both directions."""
        for node in nodes:
            for other in others:
                self.cut(node, other)
                self.cut(other, node)

    def heal(self) -> None:
        self._cut.clear()

    def hold(self, wanted: Wanted) -> None:
        """Hold matching messages until :meth:`release`."""
        self._holding = wanted

    def release(self, wanted: Wanted | None = None) -> None:
        """Send the matching held messages. Without ``wanted``, send all and stop holding."""
        if wanted is None:
            wanted, self._holding = _every, None
        released = [message for message in self.held if wanted(message)]
        self.held = [message for message in self.held if not wanted(message)]
        self._transmit(released)

    def drop_held(self) -> None:
        """Discard the held messages, as if their connections had closed."""
        self.held = []

    # --- delivery ----------------------------------------------------------------------

    def send(self, messages: Sequence[Message]) -> None:
        holding = self._holding
        if holding is not None:
            self.held += [message for message in messages if holding(message)]
            messages = [message for message in messages if not holding(message)]
        self._transmit(messages)

    def _transmit(self, messages: Sequence[Message]) -> None:
        loop = asyncio.get_running_loop()
        for message in messages:
            link = (message.sender, message.to)
            receiver = self._members.get(message.to)
            if receiver is None or link in self._cut or self._random.random() < self.loss:
                continue
            at_s = loop.time() + self._random.uniform(*self.delay_s)
            at_s += self.extra_delay_s.get(message.to, 0.0)
            at_s = max(at_s, self._arrivals_s.get(link, 0.0) + 1e-6)
            self._arrivals_s[link] = at_s
            loop.call_at(at_s, self._arrive, message, receiver, self._notes_of(message))

    def _notes_of(self, message: Message) -> Sequence[TraceNote]:
        traces = self.traces.get(message.sender)
        return () if traces is None else traces.outgoing(message.to, (message,))

    def _arrive(self, message: Message, receiver: Member, notes: Sequence[TraceNote]) -> None:
        cut = (message.sender, message.to) in self._cut
        if not cut and self._members.get(message.to) is receiver:
            if notes:
                self.traces[message.to].incoming(message.sender, notes)
            receiver.deliver([message])


class Outlook:
    """One node's interface to the network."""

    def __init__(self, node: NodeId, network: Network) -> None:
        self._node = node
        self._network = network

    def send(self, messages: Sequence[Message]) -> None:
        self._network.send(messages)

    def set_members(self, index: Index, members: Sequence[NodeId]) -> None:
        """Do nothing, because every node is reachable whether or not it is a member."""

    def level_max_of(self, member: NodeId) -> int:
        return self._network.level_max_of(member, asked_by=self._node)

    def release_of(self, _member: NodeId) -> str:
        return "0.3.0"


class RunningNode:
    """A member from one start until its next crash."""

    def __init__(
        self,
        options: NodeOptions,
        membership: Membership,
        disk: Disk,
        network: Network,
        *,
        random: Random,
        tracing: NodeTracing | None = None,
        audit: Audit | None = None,
    ) -> None:
        loop = asyncio.get_running_loop()
        self.id, self.log, self.clock = options.member, disk.log(), LoopClock(loop)
        self.member = Member(
            options,
            disk.origin(membership),
            Ports(
                log=self.log,
                snapshots=disk.snapshots,
                repairs=disk.mark,
                peers=Outlook(self.id, network),
                clock=self.clock,
                random_ticks=random.randint,
                name_of=str,
                tracing=tracing,
                audit=audit,
            ),
            MemberMetrics(registry := CollectorRegistry()),
        )
        member, self._registry = self.member, registry
        self.core, self.machine, self.driver = member.core, member.machine, member.driver
        self.leadership, self.service = member.leadership, member.service
        self.proposals, self.reads = member.driver.proposals, member.driver.reads
        self.task: Task[None] = loop.create_task(member.run(), name=f"member {self.id}")

    def counted(self, name: str) -> float:
        """Return the value of a metric without labels, or 0 if it has none."""
        return self._registry.get_sample_value(name) or 0.0

    def sample(self, name: str, **labels: str) -> float | None:
        """Return the value of a metric sample, or None if a scrape would not include it."""
        return self._registry.get_sample_value(name, labels)

    @property
    def applied(self) -> Index:
        return Index(self.machine.applied_index)


class NodeCluster:
    def __init__(
        self,
        size: int,
        spans_of: Callable[[NodeId], Spans] | None = None,
        audit: Audit | None = None,
        /,
        *,
        seed: int = 0,
        **changes: object,
    ) -> None:
        """Create the cluster without starting it.

        ``changes`` override :data:`OPTIONS` on every node. ``spans_of`` enables tracing. ``audit``
        receives the audit events of all nodes.
        """
        self.random = Random(seed)
        self.ids = tuple(NodeId(f"n{number}") for number in range(1, size + 1))
        self.network = Network(self.random)
        self.disks = {node: Disk(self.random) for node in self.ids}
        self.running: dict[NodeId, RunningNode] = {}
        self._spans_of = spans_of
        self._audit = audit
        self.options = msgspec.structs.replace(OPTIONS, **changes)

    def __getitem__(self, node: NodeId) -> RunningNode:
        return self.running[node]

    # --- machines ----------------------------------------------------------------------

    def join(self, node: NodeId) -> None:
        """Start a new member with an empty disk and this ID."""
        self.disks[node] = Disk(self.random)
        self.start(node)

    def start(self, *nodes: NodeId) -> None:
        for node in nodes or self.ids:
            assert node not in self.running, f"{node} runs already"
            if self._spans_of is not None:
                self.network.traces[node] = NodeTracing(self._spans_of(node), str)
            running = self.running[node] = RunningNode(
                msgspec.structs.replace(
                    self.options,
                    member=node,
                    uid=self.disks[node].uid,
                    node_id=node,
                    incarnation=self.random.getrandbits(INCARNATION_BITS),
                    level_max=self.network.levels.get(node, self.options.level_max),
                ),
                Membership(self.ids) if node in self.ids else EMPTY_MEMBERSHIP,
                self.disks[node],
                self.network,
                random=self.random,
                tracing=self.network.traces.get(node),
                audit=self._audit,
            )
            self.network.join(node, running.member)

    async def crash(self, *nodes: NodeId) -> None:
        """Crash the nodes: stop sending, writing and applying, and end pending requests."""
        for node in nodes:
            self.network.leave(node)
            running = self.running.pop(node)
            running.log.crash()
            running.task.cancel()
            await asyncio.wait([running.task])
            if not running.task.cancelled():
                await running.task  # Raise the failure that preceded the crash.

    # --- inspection --------------------------------------------------------------------

    def check(self) -> None:
        """Raise the exception of any driver that has failed."""
        for running in self.running.values():
            if running.task.done():
                running.task.result()

    async def until(self, condition: Callable[[], object], timeout_s: float = 10.0) -> None:
        """Wait for a condition. Fail on a timeout or if a driver fails."""
        async with asyncio.timeout(timeout_s):
            while not condition():
                self.check()
                await asyncio.sleep(0.001)

    def agreed_leader(self, among: Collection[NodeId] = ()) -> NodeId | None:
        """Return the leader if all of ``among`` (default: all running) agree on one of them."""
        nodes = [self.running[node] for node in among or self.running]
        leaders = {node.leadership.leader for node in nodes}
        [leader] = leaders if len(leaders) == 1 else [None]
        return leader if leader in {node.id for node in nodes} else None

    async def leader(self, among: Collection[NodeId] = ()) -> NodeId:
        await self.until(lambda: self.agreed_leader(among))
        leader = self.agreed_leader(among)
        assert leader is not None
        return leader

    def others(self, *nodes: NodeId) -> list[NodeId]:
        """Return the initial members except ``nodes``."""
        return [node for node in self.ids if node not in nodes]

    async def level(self) -> None:
        """Wait until all running nodes have the same last entry and have applied it."""

        def is_level() -> bool:
            ends = {node.core.state.log.last for node in self.running.values()}
            applied = {node.applied for node in self.running.values()}
            return len(ends) == 1 and applied == {next(iter(ends)).index}

        await self.until(is_level)


@asynccontextmanager
async def cluster_of(
    size: int,
    spans_of: Callable[[NodeId], Spans] | None = None,
    audit: Audit | None = None,
    /,
    *,
    seed: int = 0,
    **changes: object,
) -> AsyncIterator[NodeCluster]:
    """Run a cluster, and check on exit that no driver has failed."""
    cluster = NodeCluster(size, spans_of, audit, seed=seed, **changes)
    cluster.start()
    try:
        yield cluster
        cluster.check()
    finally:
        for running in cluster.running.values():
            running.task.cancel()
        await asyncio.wait([running.task for running in cluster.running.values()])
