"""A simulated machine and the real node that runs on it.

Only the network, disk and clock are simulated. Recovery, the log, snapshot files and
:class:`~kvorum.node.member.Member` are the production code.
"""

import asyncio
from asyncio import Future, Task
from collections.abc import Callable, Sequence
from contextvars import copy_context
from random import Random

from msgspec.structs import replace
from prometheus_client import CollectorRegistry

from kvorum.app.repair import allows_assignment
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.authenticator import Authenticator
from kvorum.node.member import Member, Ports
from kvorum.node.options import INCARNATION_BITS, NodeOptions
from kvorum.node.ports import LogStore, Origin
from kvorum.node.restrictions import Cause
from kvorum.node.service import KvService
from kvorum.node.transport_view import Assignment
from kvorum.raft.core import Core
from kvorum.raft.types import Entry, EntryId, HardState, Index, NodeId
from kvorum.storage.datadir import DataDirectory
from kvorum.storage.layout import Identity
from kvorum.telemetry.metrics.all_metrics import MemberMetrics
from kvorum.transport.options import TransportOptions
from tests.simulator.checks import Durable, Invariants, require
from tests.simulator.memory_fs import MemoryFileSystem
from tests.simulator.sim_boot import Booted, Tenant, boot, durable_on
from tests.simulator.sim_clock import LoopClock, SkewedClock
from tests.simulator.sim_disk import SimulatedDisk
from tests.simulator.sim_network import SimulatedNetwork
from tests.simulator.sim_transport import SimulatedTransport
from tests.simulator.trace import Trace
from tests.simulator.virtual_time import Gate, VirtualTimeLoop

_EPOCH_MS = 1_800_000_000_000
_STOPPING_S_MAX = 1.0
"""The longest graceful shutdown of a node that restarts under a new member ID."""


class WatchedLog:
    """A log store wrapper that records each write in a :class:`Durable`."""

    def __init__(self, log: LogStore, durable: Durable) -> None:
        self._log = log
        self._durable = durable

    def append(
        self, hard_state: HardState | None, entries: Sequence[Entry], base: EntryId | None = None
    ) -> Future[None]:
        written = self._log.append(hard_state, entries, base)
        self._durable.writing(written, hard_state, entries, base)
        return written

    def release(self, index: Index) -> Future[None]:
        return self._log.release(index)

    def use_level(self, level: int) -> Future[None]:
        return self._log.use_level(level)


class NodeProcess:
    """One run of a node's process, from start to exit."""

    def __init__(self, gate: Gate, disk_failures: int) -> None:
        self.gate = gate
        self.disk_failures = disk_failures  # The errors that the disk had before this start.
        self.task: Task[None] | None = None
        self.directory: DataDirectory | None = None  # Set once it has been opened.
        self._on_exit: list[Callable[[], None]] = []

    def when_gone(self, tell: Callable[[], None]) -> None:
        """Call ``tell`` when the process exits."""
        self._on_exit.append(tell)

    def gone(self) -> None:
        callbacks, self._on_exit = self._on_exit, []
        for tell in callbacks:
            tell()


class RunningNode:
    """A node that has completed start-up."""

    def __init__(self, process: NodeProcess, member: Member, durable: Durable) -> None:
        self.process = process
        self.member = member
        self.durable = durable
        self.gate = process.gate
        self.id: NodeId = member.options.member
        self.core: Core = member.context.core
        self.machine: StateMachine = member.machine
        self.guard: Authenticator = member.auth
        self.service: KvService = member.auth.internal  # Bypasses authentication.
        self.when_gone = process.when_gone

    @property
    def is_leader(self) -> bool:
        return self.member.leadership.is_leader


class SimulatedMachine:
    """A simulated machine. ``process`` is None while it is off, and ``node`` until it is up."""

    def __init__(
        self,
        tenant: Tenant,
        options: NodeOptions,
        *,
        network: SimulatedNetwork[SimulatedTransport],
        invariants: Invariants,
        random: Random,
        trace: Trace,
        restart: Callable[[SimulatedMachine], None],
    ) -> None:
        loop = asyncio.get_running_loop()
        assert isinstance(loop, VirtualTimeLoop), "a simulation requires a VirtualTimeLoop"
        self.name = tenant.name
        self.tenant = tenant
        self.disk = SimulatedDisk(self.name, random, trace)
        self.clock = SkewedClock(LoopClock(loop), random.uniform(10, 10_000))
        self.process: NodeProcess | None = None
        self.node: RunningNode | None = None
        self.buried: list[NodeProcess] = []
        self.options = options  # A change takes effect at the next start.
        self.step_s = 0.0  # How long a loop iteration takes in which the node runs.
        self.apply_step_s = 0.0  # The same, while an entry is partly applied.
        self.is_damaged = False  # Whether its files were corrupted.
        self.is_vacant = False  # Whether no node is meant to run here.
        self._loop = loop
        self._restart = restart  # Starts the node under a new member ID.
        self._context = copy_context()
        self._network = network
        self._invariants = invariants
        self._random = random
        self._trace = trace
        self._durable: Durable | None = None  # What the previous process saw as durable.

    # --- Lifecycle ---

    def start(self, ended: Callable[[NodeProcess, Task[None]], None]) -> None:
        """Start the node. ``ended`` is called when its main task finishes or fails."""
        assert self.process is None, f"{self.name} is on already"
        process = self.process = NodeProcess(Gate(self._loop, self.name), self.disk.failures)
        process.task = self._loop.create_task(self._live(process), context=process.gate.context)
        process.task.add_done_callback(lambda task: ended(process, task))

    async def _live(self, process: NodeProcess) -> None:
        """Recover the node from disk and run it."""
        booted = await boot(self.disk, process.gate, self.tenant)
        process.directory = booted.directory
        identity, durable = booted.identity, booted.durable
        member_id = NodeId(identity.member_id)
        if booted.damage is not None:
            if not self.is_damaged:
                raise booted.damage
            self._invariants.disk_lost(member_id)
        elif self._durable is not None:
            self._durable.require_in(durable, member_id)
        self._durable = durable
        transport = self._transport(process, identity, booted.origin)
        member = self._member(booted, transport)
        node = self.node = RunningNode(process, member, durable)
        self._invariants.started(node)
        process.gate.after = lambda: self._after_callback(node)
        transport.attach(member)
        self.disk.power_lasts = None
        self._trace.tell(self.name, "starts as", node.id, "with", durable)
        await member.run()

    def _after_callback(self, node: RunningNode) -> None:
        self._invariants.look(node)
        if node.member.restrictions.cause in (Cause.OUTDATED, Cause.LOST_WRITES):
            require(self.is_damaged, "an undamaged node is never taken for a copy", node.id)
        if step_s := self.apply_step_s if node.machine.is_applying else self.step_s:
            self._loop.spend(step_s)

    def _transport(
        self, process: NodeProcess, identity: Identity, origin: Origin
    ) -> SimulatedTransport:
        options = TransportOptions(
            self_address=self.tenant.name,
            listen_address=self.name,
            node_id=self.tenant.name,
            member_id=NodeId(identity.member_id),
            uid=identity.uid,
            cluster_id=identity.cluster_id,
            members=origin.membership.members,
            executed_commands_key=self.options.internal_key.decode(),
            level_min=min(self.options.level_min, self.options.level_max),
            level_max=self.options.level_max,
            asks_to_join=self.options.is_read_replica,
        )

        def assigned(assignment: Assignment) -> None:
            """Schedule a restart of the node under the member ID that the cluster assigned."""
            delay_s, restart = self._random.uniform(0, _STOPPING_S_MAX), self._restart_with_new_id
            self._loop.call_later(delay_s, restart, process, assignment, context=self._context)

        return self.new_transport(options, process, assigned)

    def new_transport(
        self,
        options: TransportOptions,
        process: NodeProcess,
        assigned: Callable[[Assignment], None],
        /,
    ) -> SimulatedTransport:
        return SimulatedTransport(options, self._network, process.gate, self.clock, assigned)

    def _restart_with_new_id(self, process: NodeProcess, assignment: Assignment) -> None:
        """Stop the process and restart it under its newly assigned member ID."""
        if self.process is not process:
            return
        self._trace.tell(self.name, "is assigned", assignment.member_id)
        assert process.directory is not None, "only a running node is assigned an ID"
        is_allowed = allows_assignment(process.directory)
        self.crash(power=False)
        if is_allowed:
            self._take(assignment)
        self._restart(self)

    def _take(self, assignment: Assignment) -> None:
        """Let the next start apply an assignment to the data directory."""
        if assignment.discards_data:
            what = "repair" if assignment.repair_reason else "begins anew"
            self._trace.fault(what, self.name, assignment.member_id)
            self._forget()
            uid = f"{self._random.getrandbits(64):016x}"
            self.tenant = replace(self.tenant, uid=uid)
        self.tenant = replace(self.tenant, assigned=assignment)

    def _member(self, booted: Booted, transport: SimulatedTransport) -> Member:
        identity = booted.identity
        options = replace(
            self.options,
            node_id=self.tenant.name,
            cluster_id=identity.cluster_id,
            member=NodeId(identity.member_id),
            uid=identity.uid,
            incarnation=self._random.getrandbits(INCARNATION_BITS),
        )
        ports = Ports(
            log=WatchedLog(booted.storage.log, booted.durable),
            snapshots=booted.storage.snapshots,
            files=booted.storage.files if options.scrub_interval_s else None,
            repairs=booted.repairs,
            peers=transport,
            clock=self.clock,
            random_ticks=self._random.randint,
            name_of=str,
            unix_ms=self._unix_ms,
        )
        return self._assemble(options, booted.origin, ports)

    def _unix_ms(self) -> int:
        """Return this machine's wall clock, which differs from the others by up to hours."""
        return _EPOCH_MS + int(self.clock.monotonic_s() * 1000)

    def _assemble(self, options: NodeOptions, origin: Origin, ports: Ports) -> Member:
        return Member(options, origin, ports, MemberMetrics(CollectorRegistry()))

    def crash(self, *, power: bool) -> None:
        """Kill the process. With ``power``, the machine also loses its unsynced data."""
        process, self.process, self.node = self.process, None, None
        if process is not None:
            process.gate.destroy()
            self._network.leave(self.name)
            self.buried.append(process)
            process.gone()
        self.disk.crash(power=power)

    def bury(self) -> None:
        """Unblock the current and all killed processes, so that their tasks can be cancelled."""
        self.disk.bury()
        for process in filter(None, (*self.buried, self.process)):
            process.gate.bury()

    def examine(self) -> None:
        """Raise ``InvariantBroken`` if the disk lacks anything that was reported as durable."""
        if self._durable is None or self.node is None or self.is_damaged:
            return
        self._durable.settle()
        cluster_id = self.node.member.options.cluster_id
        self._durable.require_in(durable_on(self.disk, cluster_id), self.member)

    @property
    def member(self) -> NodeId:
        """The ID of the member that runs here, or ran here last."""
        assigned = self.tenant.assigned
        return NodeId(assigned.member_id if assigned is not None else self.name)

    def wipe(self, uid: str) -> None:
        """Replace the disk with an empty one, keeping the node's configuration."""
        assert self.process is None, "a disk is changed while the machine is off"
        self._forget()
        self.disk.wipe()
        self.tenant = replace(self.tenant, uid=uid, assigned=None)

    def restore_disk(self, image: MemoryFileSystem) -> None:
        """Replace the disk's contents with an earlier copy of them."""
        assert self.process is None, "a disk is changed while the machine is off"
        self._forget()
        self.disk.fs = image
        self.is_damaged = True

    def _forget(self) -> None:
        """Notify the invariant checks that this machine's disk has lost its Raft state."""
        self._invariants.disk_lost(self.member)
        self._durable = None
        self.is_damaged = False
