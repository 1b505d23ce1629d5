"""The interface between a simulation and its workloads."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from random import Random

from kvorum.errors import InvalidRequest, OutcomeUnknown, Rejected
from kvorum.mvcc.types import Outcome
from kvorum.node.service import KvService
from kvorum.raft.types import Index
from tests.simulator.linearizability import Answer, Kind, Operation
from tests.simulator.oracle import Oracle
from tests.simulator.sim_clients import Actor, Line, Machine
from tests.simulator.sim_cluster import ClusterOptions
from tests.simulator.sim_faults import Action, Faults
from tests.simulator.sim_operator import Operator
from tests.simulator.told import Write

type Act = Callable[[], Awaitable[object]]


class Workload:
    """Clients, faults and checks that belong together. The hooks are listed in calling order.

    A subclass starts its clients in :meth:`start`. All its randomness comes from ``random``.
    """

    @classmethod
    def configure(cls, options: ClusterOptions, _random: Random) -> ClusterOptions:
        """Return the options that this workload needs the cluster to have."""
        return options

    def __init__(self, faults: Faults, operator: Operator, random: Random) -> None:
        self.faults = faults
        self.operator = operator
        self.random = random
        self.cluster = cluster = faults.cluster
        self.loop = asyncio.get_running_loop()
        self.line = Line(self.loop, random, cluster.options.clients)
        self.operations: list[Operation] = []
        """Linearizable calls, whose revisions are checked against real time."""
        self.counts: Counter[str] = Counter()
        """Statistics for the seed's report, which show that the checks had input."""
        self._ids = 0
        self.start()

    def start(self) -> None:
        """Add clients with :meth:`add_client`. No node is running yet."""

    def fault_kinds(self) -> Mapping[str, Action]:
        """Return further kinds of faults, of which the seed enables some."""
        return {}

    def heal(self) -> None:
        """Undo lasting faults. The clients have stopped, and all nodes restart next."""

    async def finish(self) -> None:
        """Make last requests to the recovered cluster."""

    def is_settled(self) -> bool:
        """Return whether the observers have caught up, which they must within a time limit."""
        return True

    def check(self, oracle: Oracle) -> None:
        """Raise ``WrongAnswer`` unless all recorded responses agree with the committed log."""

    async def epilogue(self) -> None:
        """Run a scenario that needs the cluster no more, after all checks have passed."""

    def close(self) -> None:
        """Release whatever the workload created beside the cluster."""

    # --- Helpers ---

    def add_client(self, *acts: Act, pause_s: float, is_observer: bool = False) -> None:
        """Add a client that performs one random act after another, ``pause_s`` apart on average.

        It stops when the faults end. An observer continues until the end of the simulation.
        """
        clients = self.cluster.observers if is_observer else self.cluster.actors
        clients.append(_Repeater(self, acts, pause_s))

    def new_id(self) -> str:
        self._ids += 1
        return f"{type(self).__name__}-{self._ids}"

    def machine(self) -> Machine:
        """Return a random machine, which usually has a running node."""
        running = [machine for machine in self.cluster.machines if machine.node is not None]
        is_informed = running and self.random.random() < 0.9
        return self.random.choice(running if is_informed else self.cluster.machines)

    async def call[T](
        self, ask: Callable[[KvService], Awaitable[T]], machine: Machine | None = None
    ) -> T:
        """Send a request to a machine, by default a random one. See :meth:`Line.call`."""
        return await self.line.call(
            machine or self.machine(), lambda service: asyncio.ensure_future(ask(service))
        )

    async def attempt[T](self, ask: Callable[[KvService], Awaitable[T]]) -> T | None:
        """Send a request to a random machine. Return None on an error or an unknown outcome."""
        try:
            return await self.call(ask)
        except Rejected, OutcomeUnknown, InvalidRequest:
            return None

    async def write(
        self, ask: Callable[[KvService, str], Awaitable[Outcome]], machine: Machine | None = None
    ) -> Outcome | None:
        """Send a write under a new request ID, with retries. Its outcome is checked at the end."""
        request_id, start_s, is_unknown = self.new_id(), self.loop.time(), False
        told = self.cluster.told
        for _ in range(3):
            try:
                outcome = await self.call(lambda service: ask(service, request_id), machine)
            except (Rejected, OutcomeUnknown, InvalidRequest) as error:
                is_unknown, machine = is_unknown or isinstance(error, OutcomeUnknown), None
                await asyncio.sleep(self.random.random() * 0.3)
            else:
                told.writes.append(Write(request_id, outcome.status, outcome.revision))
                self.saw(outcome.revision, start_s)
                self.cluster.trace.tell(request_id, outcome.status.name, outcome.revision)
                return outcome
        if not is_unknown:
            told.refused.append(request_id)
        return None

    def appended_s(self, index: int) -> float:
        """Return the loop time at which a leader appended the committed entry ``index``."""
        invariants = self.cluster.invariants
        return invariants.born_s[Index(index), invariants.decided[Index(index)].entry.term]

    def saw(self, revision: int, start_s: float, *, created: bool = False) -> None:
        """Record that a linearizable call that started at ``start_s`` has returned a revision."""
        kind, result = (Kind.PUT, Answer.OK) if created else (Kind.GET, Answer.MISSING)
        name, end_s = type(self).__name__, self.loop.time()
        self.operations.append(Operation(name, "", kind, (), result, start_s, end_s, revision))


class _Repeater(Actor):
    def __init__(self, workload: Workload, acts: Sequence[Act], pause_s: float) -> None:
        name, machines = type(workload).__name__, workload.cluster.machines
        super().__init__(name, machines, workload.line, workload.random)
        self._acts = acts
        self._pause_s = pause_s

    async def run(self) -> None:
        while True:
            await asyncio.sleep(self._random.uniform(0, 2 * self._pause_s))
            if self.stopping:
                return
            await self._random.choice(self._acts)()
