"""A cluster of the simulator's machines that a test drives step by step.

Nodes run the real storage code and handshake. It needs
:func:`~tests.support.virtual_time.in_virtual_time`, and the seed determines the whole run.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from contextlib import asynccontextmanager
from random import Random
from typing import Any

from msgspec.structs import replace
from prometheus_client import CollectorRegistry

from kvorum.node.consensus.tracing import NodeTracing
from kvorum.node.kv.audit import Audit
from kvorum.node.member import Member, Ports
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Origin
from kvorum.node.transport_view import Assignment
from kvorum.raft.membership import AddLearner, address_of
from kvorum.raft.messages import AppendEntries, InstallSnapshot, Message
from kvorum.raft.types import Index, NodeId
from kvorum.storage.layout import bootstrap_cluster_id
from kvorum.telemetry.metrics.all_metrics import MemberMetrics
from kvorum.telemetry.spans import Spans
from kvorum.transport.options import TransportOptions
from kvorum.version import VERSION
from tests.simulator.checks import Invariants
from tests.simulator.sim_boot import Tenant
from tests.simulator.sim_clock import LoopClock
from tests.simulator.sim_cluster import NODE_OPTIONS
from tests.simulator.sim_disk import SimulatedDisk
from tests.simulator.sim_network import NetworkOptions, SimulatedNetwork
from tests.simulator.sim_node import NodeProcess, SimulatedMachine
from tests.simulator.sim_transport import SimulatedTransport
from tests.simulator.trace import Trace

type Wanted = Callable[[Message], bool]

DELAY_S = (0.0002, 0.002)
SYNC_S = (0.0001, 0.001)
OPTIONS = replace(
    NODE_OPTIONS,
    cluster_id="cluster",
    tick_s=0.005,
    heartbeat_ticks=4,
    election_ticks_min=20,
    election_ticks_max=40,
    request_timeout_s=2.0,
    snapshot_entries=100_000,
    snapshot_keep_entries=100,
    progress_interval_s=0.0,  # Tests count entries.
)
DEFAULT_TIMING: dict[str, Any] = {
    "tick_s": 0.01,
    "heartbeat_ticks": 10,
    "election_ticks_min": 50,
    "election_ticks_max": 70,
}
"""The heartbeat and election timeouts of a real node. They also make idle time much cheaper."""


class Network(SimulatedNetwork["Transport"]):
    """The simulator's network, which can also hold messages back and carries trace contexts."""

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        self.held: list[Message] = []
        self.holds: Wanted | None = None

    def configure(self, **changes: object) -> None:
        """Change some :class:`NetworkOptions`."""
        self.options = replace(self.options, **changes)

    def is_cut(self, sender: str, receiver: str) -> bool:
        return (sender, receiver) in self._cut

    def hold(self, wanted: Wanted) -> None:
        """Hold matching messages until :meth:`release`."""
        self.holds = wanted

    def hold_data(self, to: NodeId | None = None) -> None:
        """Hold entries and snapshots, for one node or for all, but let heartbeats through."""

        def carries_data(message: Message) -> bool:
            has_entries = isinstance(message, AppendEntries) and bool(message.entries)
            return to in (None, message.to) and (
                has_entries or isinstance(message, InstallSnapshot)
            )

        self.hold(carries_data)

    def release(self, wanted: Wanted | None = None) -> None:
        """Send the matching held messages. Without ``wanted``, send all and stop holding."""
        if wanted is None:
            self.holds = None
        held, self.held = self.held, []
        for message in held:
            if wanted is not None and not wanted(message):
                self.held.append(message)
            elif sender := self._places.get(address_of(message.sender)):
                SimulatedTransport.send(sender, [message])

    def drop_held(self) -> None:
        """Discard the held messages, as if their connections had closed, and stop holding."""
        self.held, self.holds = [], None

    def carry(
        self,
        sender: Transport,
        to: Transport,
        batch: Sequence[Message],
        deliver: Callable[[], None],
    ) -> None:
        notes = sender.tracing.outgoing(to.member_id, batch) if sender.tracing else ()

        def arrive() -> None:
            if self.is_cut(sender.address, to.address):  # It was cut in the meantime.
                return
            if notes:
                to.tracing.incoming(sender.member_id, notes)
            deliver()

        super().carry(sender, to, batch, arrive)


class Transport(SimulatedTransport):
    _network: Network
    tracing: NodeTracing | None = None

    def send(self, messages: Sequence[Message]) -> None:
        if holds := self._network.holds:
            self._network.held += [message for message in messages if holds(message)]
            messages = [message for message in messages if not holds(message)]
        super().send(messages)

    def level_max_of(self, member: NodeId) -> int:
        """Report a link that is cut as disconnected, as a real keepalive timeout would."""
        is_cut = self._network.is_cut(self.address, address_of(member))
        return 0 if is_cut else super().level_max_of(member)


class RunningNode:
    """Shortcuts to the parts of a member, from one start until its next crash."""

    def __init__(self, member: Member, ports: Ports, registry: CollectorRegistry) -> None:
        self.id, self.member, self.registry = member.options.member, member, registry
        self.core, self.machine, self.driver = member.context.core, member.machine, member.driver
        self.leadership, self.service = member.leadership, member.service
        self.proposals, self.reads = member.driver.proposals, member.driver.reads
        self.clock, self.snapshots, self.tracing = ports.clock, ports.snapshots, ports.tracing

    def counted(self, name: str) -> float:
        """Return the value of a metric without labels, or 0 if it has none."""
        return self.registry.get_sample_value(name) or 0.0

    def sample(self, name: str, **labels: str) -> float | None:
        """Return the value of a metric sample, or None if a scrape would not include it."""
        return self.registry.get_sample_value(name, labels)

    @property
    def applied(self) -> Index:
        return Index(self.machine.applied_index)


class Machine(SimulatedMachine):
    """A machine whose node pauses once it has recovered, and then completes ``recovered``."""

    recovered: asyncio.Future[RunningNode]
    tracing: NodeTracing | None = None
    audit: Audit | None = None

    def new_transport(
        self, options: TransportOptions, process: NodeProcess, assigned: Any, /
    ) -> Transport:
        options = replace(
            options, release=VERSION
        )  # Peers ask only a known release for its status.
        transport = Transport(options, self._network, process.gate, self.clock, assigned)
        transport.tracing = self.tracing
        return transport

    def _assemble(self, options: NodeOptions, origin: Origin, ports: Ports) -> Member:
        ports = replace(ports, tracing=self.tracing, audit=self.audit)
        member = Member(options, origin, ports, MemberMetrics(registry := CollectorRegistry()))
        self.process.gate.shut()
        self.recovered.set_result(RunningNode(member, ports, registry))
        return member

    def _after_callback(self, node: object) -> None:
        """Skip the invariant checks, which cost time, and which some tests violate on purpose."""


class NodeCluster:
    def __init__(
        self,
        size: int,
        spans_of: Callable[[NodeId], Spans] | None,
        audit: Audit | None,
        seed: int,
        options: NodeOptions,
    ) -> None:
        loop = asyncio.get_running_loop()
        self.random = Random(seed)
        self.options = options
        self.ids = tuple(NodeId(f"n{number}") for number in range(1, size + 1))
        self._spans_of, self._audit = spans_of, audit
        self._trace = Trace(LoopClock(loop))
        self.network = Network(
            loop, self.random, NetworkOptions(delay_s=DELAY_S), self._trace, lambda _sent: None
        )
        self.machines: dict[NodeId, Machine] = {}
        self.disks: dict[NodeId, SimulatedDisk] = {}
        self.running: dict[NodeId, RunningNode] = {}
        self._failure: BaseException | None = None

    def __getitem__(self, node: NodeId) -> RunningNode:
        return self.running[node]

    # --- machines ----------------------------------------------------------------------

    def _add_machine(self, node: NodeId) -> None:
        uid, is_founder = f"{self.random.getrandbits(64):016x}", node in self.ids
        assigned = None if is_founder else Assignment(node, bootstrap_cluster_id(self.ids))
        members = self.ids if is_founder else (*self.ids, address_of(node))
        machine = self.machines[node] = Machine(
            Tenant(address_of(node), uid, members, is_founder, assigned, auto_repair=False),
            self.options,
            network=self.network,
            invariants=Invariants(),
            random=self.random,
            trace=self._trace,
            restart=lambda _: self._fail(AssertionError(f"{node} was assigned another ID")),
        )
        machine.audit, machine.disk.sync_s = self._audit, SYNC_S
        self.disks[node] = machine.disk

    async def start(self, *nodes: NodeId, **changes: object) -> None:
        """Start nodes, by default the initial members. One that never ran has an empty disk.

        On return, they have recovered their data and not yet taken a step. ``changes`` override
        the options until their next start.
        """
        nodes = nodes or self.ids
        for node in nodes:
            if node not in self.machines:
                self._add_machine(node)
            machine = self.machines[node]
            machine.options = replace(self.options, **changes)
            machine.tracing = self._spans_of and NodeTracing(self._spans_of(node), str)
            machine.recovered = asyncio.get_running_loop().create_future()
            machine.start(lambda _, task: task.cancelled() or self._fail(task.exception()))
        machines = [self.machines[node] for node in nodes]
        await self.until(lambda: all(machine.recovered.done() for machine in machines))
        for node, machine in zip(nodes, machines, strict=True):
            self.running[node] = machine.recovered.result()
            machine.process.gate.open()

    def crash(self, *nodes: NodeId) -> None:
        """Cut the power of nodes. Their pending requests fail, like those of a lost connection."""
        for node in nodes:
            self.machines[node].crash(power=True)
            self.running.pop(node).driver.fail_pending_requests()

    async def restart(self, *nodes: NodeId, **changes: object) -> None:
        """Crash and start nodes, by default the initial members."""
        self.crash(*nodes or self.ids)
        await self.start(*nodes, **changes)

    def isolate(self, *nodes: NodeId) -> None:
        """Partition ``nodes`` from the other initial members until the network is healed."""
        self.network.divide(nodes, self.others(*nodes))

    async def add_learner(self, asked: NodeId, address: str = "n9") -> NodeId:
        """Add a learner through the node ``asked`` without starting it, and return its ID."""
        view = await self[asked].member.auth.internal.change_members(AddLearner(address))
        [added] = [member for member in view.members if member.address == address]
        assert added.role == "learner"
        return NodeId(added.member)

    async def close(self) -> None:
        """End the tasks of all nodes, including those that have crashed."""
        tasks = []
        for machine in self.machines.values():
            for process in filter(None, (*machine.buried, machine.process)):
                process.task.cancel()
                process.gate.bury()
                tasks.append(process.task)
        await asyncio.wait(tasks)

    def _fail(self, failure: BaseException | None) -> None:
        self._failure = self._failure or failure

    # --- inspection --------------------------------------------------------------------

    def check(self) -> None:
        """Raise the exception of the first node that has failed."""
        if self._failure is not None:
            raise self._failure

    async def until(self, condition: Callable[[], object], timeout_s: float = 10.0) -> None:
        """Wait for a condition. Fail on a timeout or if a node fails."""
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

    async def roles(self) -> list[NodeId]:
        """Wait for a leader, and return the initial members with the leader first."""
        leader = await self.leader()
        return [leader, *self.others(leader)]

    async def settled(self) -> list[NodeId]:
        """Return the :meth:`roles`, once all nodes have applied the leader's log."""
        roles = await self.roles()
        await self.level()
        return roles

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
    started: int | None = None,
    **changes: object,
) -> AsyncIterator[NodeCluster]:
    """Run a cluster, and check on exit that no node has failed.

    ``changes`` override :data:`OPTIONS`. ``spans_of`` enables tracing. ``audit`` receives the
    audit events of all nodes. ``started`` limits how many of the members start.
    """
    cluster = NodeCluster(size, spans_of, audit, seed, replace(OPTIONS, **changes))
    try:
        await cluster.start(*cluster.ids[:started])
        yield cluster
        cluster.check()
    finally:
        await cluster.close()
