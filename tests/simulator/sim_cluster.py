"""A simulated cluster with its machines, network, clients and invariant checks."""

import asyncio
from collections.abc import Callable, Sequence
from contextvars import copy_context
from functools import partial
from random import Random

from msgspec import Struct

from kvorum.errors import KvorumError, SnapshotDamaged, StartError
from kvorum.node.options import NodeOptions
from kvorum.raft.membership import EMPTY_MEMBERSHIP, Membership, address_of
from kvorum.raft.messages import Message
from kvorum.raft.types import NodeId
from tests.simulator.checks import InvariantBroken, Invariants, require
from tests.simulator.history import History
from tests.simulator.sim_boot import Tenant
from tests.simulator.sim_clients import Actor, ClientOptions
from tests.simulator.sim_crowd import Crowd
from tests.simulator.sim_disk import PowerCut
from tests.simulator.sim_network import NetworkOptions, SimulatedNetwork
from tests.simulator.sim_node import NodeProcess, RunningNode, SimulatedMachine
from tests.simulator.sim_transport import SimulatedTransport
from tests.simulator.sim_watchers import Watcher
from tests.simulator.trace import Trace

TICK_S = 0.025
EXAMINED = 0.005
"""The fraction of outgoing batches for which the sender's disk contents are verified."""
NODE_OPTIONS = NodeOptions(
    node_id="",
    cluster_id="simulated",
    member=NodeId(""),
    uid="",
    incarnation=0,
    internal_key=b"_executed",
    tick_s=TICK_S,
    heartbeat_ticks=2,
    election_ticks_min=6,
    election_ticks_max=12,
    request_timeout_s=1.5,
    pending_writes_max=1000,
    pending_bytes_max=8 << 20,
    pending_reads_max=1000,
    outcomes_count_max=100_000,
    outcomes_age_s_max=3600,
    history_revisions_max=10_000,
    history_age_s_max=3600,
    history_bytes_max=8 << 20,
    quota_bytes=64 << 20,
    lease_checkpoint_s=0.5,
    watchers_max=1000,
    watch_buffer_events_max=1000,
    key_bytes_max=1024,
    value_bytes_max=1 << 20,
    snapshot_entries=60,
    snapshot_bytes=64 << 20,
    snapshot_keep_entries=10,
    state_check_interval_s=0.5,
    progress_interval_s=0.5,
)


class ClusterOptions(Struct, frozen=True, kw_only=True):
    nodes: int = 3
    spares: int = 0  # Machines that start without a node.
    node: NodeOptions = NODE_OPTIONS
    network: NetworkOptions = NetworkOptions()
    clients: ClientOptions = ClientOptions()
    homes: int = 0  # The number of machines with a dedicated watcher.
    step_s: float = 0.0  # How long a loop iteration takes in which a node runs.
    apply_step_s: float = 0.0  # The same, while an entry is partly applied.


class SimulatedCluster:
    """A simulated cluster, which must be created inside a ``VirtualTimeLoop``."""

    def __init__(self, options: ClusterOptions, random: Random, trace: Trace) -> None:
        loop = asyncio.get_running_loop()
        self.options = options
        self.random = random
        self.trace = trace
        self.invariants = Invariants(loop.time)
        self.network: SimulatedNetwork[SimulatedTransport] = SimulatedNetwork(
            loop, random, options.network, self.trace, self._note
        )
        self.history = History()
        names = [f"n{number}" for number in range(1, options.nodes + 1)]
        self.machines = [self._machine(name, names) for name in names]
        for number in range(options.nodes + 1, options.nodes + options.spares + 1):
            spare = self._machine(f"n{number}", (*names, f"n{number}"))
            spare.is_vacant = True
            self.machines.append(spare)
        crowd = Crowd(self.machines, options.clients, options.homes, random, self.trace)
        self.told, self.visits = crowd.told, crowd.visits
        self.clients = crowd.clients(self.history)
        self.coordinators = crowd.coordinators()
        self.contenders = crowd.contenders()
        self.users = crowd.users()
        self.saver = crowd.saver()
        self.newcomers = crowd.newcomers()
        self.watchers = crowd.watchers()
        self.actors: list[Actor] = []  # Further clients, which stop with the others.
        self.observers: list[Actor] = []  # Further clients, which run until the end.
        self.lost: list[NodeId] = []  # Members whose disk is permanently lost.
        self._decided: tuple[int, Membership] = (0, EMPTY_MEMBERSHIP)
        self._client_tasks: list[asyncio.Task[None]] = []
        self._watcher_tasks: list[asyncio.Task[None]] = []
        self._context = copy_context()
        self._failure: BaseException | None = None

    def _note(self, messages: Sequence[Message]) -> None:
        """Check Raft invariants on sent messages, and occasionally on the sender's disk."""
        self.invariants.heard(messages)
        if self.random.random() >= EXAMINED:
            return
        for sender in dict.fromkeys(address_of(message.sender) for message in messages):
            machine = next(machine for machine in self.machines if machine.name == sender)
            try:
                machine.examine()
            except (InvariantBroken, KvorumError) as failure:
                self._failure = self._failure or failure

    def _machine(self, name: str, members: Sequence[str]) -> SimulatedMachine:
        machine = SimulatedMachine(
            Tenant(name, self.new_uid(), tuple(members), len(members) == self.options.nodes),
            self.options.node,
            network=self.network,
            invariants=self.invariants,
            random=self.random,
            trace=self.trace,
            restart=self.start,
        )
        machine.step_s, machine.apply_step_s = self.options.step_s, self.options.apply_step_s
        return machine

    def new_uid(self) -> str:
        return f"{self.random.getrandbits(64):016x}"

    # --- Lifecycle ---

    @property
    def _all_clients(self) -> list[Actor]:
        writers: list[Actor] = [*self.clients, *self.coordinators, *self.contenders, *self.users]
        return [*writers, self.saver, *self.newcomers, *self.actors]

    def start_clients(self) -> None:
        runs = [client.run() for client in self._all_clients]
        self._client_tasks = [asyncio.ensure_future(run) for run in runs]
        observers: list[Watcher | Actor] = [*self.watchers, *self.observers]
        self._watcher_tasks = [asyncio.ensure_future(observer.run()) for observer in observers]

    async def stop_clients(self) -> None:
        """Stop the clients and wait for their current calls to finish."""
        for client in self._all_clients:
            client.stopping = True
        for task in self._client_tasks:
            await task

    def start(self, machine: SimulatedMachine) -> None:
        """Start the node on a machine that is off. Only a disk fault may make it exit."""
        if machine.process is not None or machine.is_vacant:
            return
        machine.start(lambda process, task: self._ended(machine, process, task))

    def _ended(
        self, machine: SimulatedMachine, process: NodeProcess, task: asyncio.Task[None]
    ) -> None:
        if task.cancelled() or machine.process is not process:
            return
        error = _leaf(task.exception() or RuntimeError(f"{machine.name} just stopped"))
        # What follows must run outside of the simulated process.
        soon = partial(asyncio.get_running_loop().call_soon, context=self._context)
        if isinstance(error, PowerCut):
            soon(self._lose_power, machine, process)
            return
        may_refuse = machine.is_damaged and isinstance(error, StartError | SnapshotDamaged)
        if not may_refuse and machine.disk.failures == process.disk_failures:
            self._failure = self._failure or error
            return
        self.trace.tell(machine.name, "stops:" if machine.node else "refuses to start:", error)
        soon(self._clear, machine, process)

    def _lose_power(self, machine: SimulatedMachine, process: NodeProcess) -> None:
        if machine.process is process:
            machine.crash(power=True)
            self.start(machine)

    def _clear(self, machine: SimulatedMachine, process: NodeProcess) -> None:
        if machine.process is not process:
            return
        machine.crash(power=False)
        if machine.is_damaged:
            self.trace.fault("given up", machine.name)
            self.lose_disk(machine)
            self.start(machine)

    def lose_disk(self, machine: SimulatedMachine, *, uncovered: str = "") -> None:
        """Replace the disk of a stopped machine with an empty one.

        ``uncovered`` is the ID of an empty directory that the machine has run on before, such as
        the one under the volume's mount point. Otherwise the directory is new.
        """
        self.lost.append(machine.member)
        machine.wipe(uncovered or self.new_uid())

    def check(self) -> None:
        """Raise the error of any node or client that failed unexpectedly."""
        for task in (*self._client_tasks, *self._watcher_tasks):
            if task.done():
                task.result()
        if self._failure is not None:
            raise self._failure

    async def until(self, condition: Callable[[], object], timeout_s: float, what: str) -> None:
        """Poll a condition once per tick. Raises ``InvariantBroken`` on timeout."""
        deadline_s = asyncio.get_running_loop().time() + timeout_s
        while not condition():
            self.check()
            late = asyncio.get_running_loop().time() > deadline_s
            require(not late, f"{what} within {timeout_s} s")
            await asyncio.sleep(TICK_S)

    # --- Queries ---

    @property
    def running(self) -> list[RunningNode]:
        return [machine.node for machine in self.machines if machine.node is not None]

    @property
    def leader(self) -> SimulatedMachine | None:
        """The machine whose node claims leadership in the highest term, if any."""
        leaders = [m for m in self.machines if m.node is not None and m.node.is_leader]
        return max(leaders, key=_term, default=None)

    @property
    def membership(self) -> Membership:
        """The latest membership on any running node, whether or not it is committed."""
        states = [node.core.state for node in self.running]
        latest = max(states, key=lambda at: (at.term, at.memberships.latest_index), default=None)
        return EMPTY_MEMBERSHIP if latest is None else latest.membership

    @property
    def decided_membership(self) -> Membership:
        """The latest membership that has been observed as committed."""
        for node in self.running:
            commit = node.core.state.log.commit
            if commit >= self._decided[0]:
                self._decided = (commit, node.core.membership_at(commit))
        return self._decided[1]

    def close(self) -> None:
        for machine in self.machines:
            machine.bury()


def _term(machine: SimulatedMachine) -> int:
    return machine.node.core.state.term if machine.node is not None else -1


def _leaf(error: BaseException) -> BaseException:
    """Return the first exception in a possibly nested exception group."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error
