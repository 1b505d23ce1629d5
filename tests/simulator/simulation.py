"""The simulation of a whole cluster with random faults in virtual time.

The seed determines everything, so the same seed produces the same trace, byte for byte.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence
from random import Random

from msgspec import Struct
from msgspec.structs import replace

from kvorum.mvcc.format_level import PROGRESS_LEVEL
from kvorum.mvcc.types import Status
from tests.simulator.checks import log_of, recorded_index, require
from tests.simulator.history import WrongAnswer, check_revisions
from tests.simulator.linearizability import check
from tests.simulator.log_clock import CLOCK_FAULTS, check_log_clock, stamps_of
from tests.simulator.oracle import Oracle, check_answers, check_state, check_unix_times
from tests.simulator.sim_backups import check_saved
from tests.simulator.sim_clients import ClientOptions
from tests.simulator.sim_clock import LoopClock
from tests.simulator.sim_cluster import NODE_OPTIONS, ClusterOptions, SimulatedCluster
from tests.simulator.sim_coordination import TTL_MS_MAX
from tests.simulator.sim_faults import Action, FaultOptions, Faults, draw
from tests.simulator.sim_machine_faults import ClockFaults, DiskFaults, ProcessFaults
from tests.simulator.sim_network import NetworkOptions
from tests.simulator.sim_network_faults import NetworkFaults
from tests.simulator.sim_node import RunningNode
from tests.simulator.sim_operator import MemberFaults, Operator
from tests.simulator.sim_slowness import check_slow_cluster_serves, slow_faults
from tests.simulator.sim_watchers import AWAY_S_MAX
from tests.simulator.told import check_seen, check_told
from tests.simulator.trace import Trace, WriteLine
from tests.simulator.virtual_time import VirtualTimeLoop
from tests.simulator.visits import check_visits
from tests.simulator.workloads.base import Workload
from tests.simulator.workloads.catalogue import workloads_of
from tests.simulator.workloads.command_types import count_commands
from tests.simulator.workloads.thresholds import with_default_flow_control, with_small_thresholds

ELECTION_TIMEOUTS_MAX = 40
"""Once all faults are healed, the cluster must recover within this many election timeouts."""


class Report(Struct, frozen=True):
    """Statistics of a seed that passed."""

    seed: int
    seconds: float
    nodes: int
    operations: int
    unanswered: int
    entries: int
    elections: int
    steps: int
    faults: dict[str, int]
    told: dict[str, int]
    """Counts of client responses by kind, which show that the checks had input."""
    commands: dict[str, int] = {}
    """Counts of the committed commands, operations and auth changes by type."""


class Failed(Exception):
    """A seed violated a property. ``__cause__`` is the original exception."""

    def __init__(self, seed: int, what: str) -> None:
        super().__init__(seed, what)  # Pass both arguments so that the exception can be pickled.
        self.seed = seed
        self.what = what

    def __str__(self) -> str:
        return f"seed {self.seed}: {self.what}"


class Focus(Struct, frozen=True, kw_only=True):
    """Choices that replace a seed's own, so that a test reaches one mechanism in few seeds."""

    workloads: Sequence[type[Workload]] | None = None
    faults: FaultOptions | None = None
    configure: Callable[[ClusterOptions], ClusterOptions] | None = None  # Has the last word.


_UNFOCUSED = Focus()


def run_seed(
    seed: int, *, seconds: float = 60.0, write: WriteLine | None = None, focus: Focus = _UNFOCUSED
) -> Report:
    """Run one seed for ``seconds`` of virtual time. Raises :class:`Failed` on a violation.

    ``write``, if given, receives each line of the trace.
    """
    loop = VirtualTimeLoop()
    trace = Trace(LoopClock(loop), write)
    simulation = _Simulation(seed, seconds, trace, focus)
    loop.set_exception_handler(simulation.on_loop_error)
    with trace.with_logs():
        try:
            return loop.run_until_complete(simulation.run())
        except Exception as error:
            raise Failed(seed, f"{type(error).__name__}: {error}") from error
        finally:
            trace.is_on = False
            _end_all_tasks(loop, simulation)


def _end_all_tasks(loop: VirtualTimeLoop, simulation: _Simulation) -> None:
    """Cancel all remaining tasks and close the loop."""
    loop.set_exception_handler(lambda _loop, _context: None)
    simulation.close()
    tasks = [task for task in asyncio.all_tasks(loop) if not task.done()]
    for task in tasks:
        task.cancel()
    loop.run_until_complete(asyncio.wait_for(_all(tasks), 10.0))
    loop.close()


async def _all(tasks: list[asyncio.Task[object]]) -> None:
    await asyncio.gather(*tasks, return_exceptions=True)


class _Simulation:
    def __init__(self, seed: int, seconds: float, trace: Trace, focus: Focus) -> None:
        self._focus = focus
        self._workloads: list[Workload] = []
        self._seed = seed
        self._seconds = seconds
        self._trace = trace
        self._random = Random(seed)
        self._cluster: SimulatedCluster | None = None
        self._unretrieved: list[BaseException] = []

    def on_loop_error(self, _loop: asyncio.AbstractEventLoop, context: dict[str, object]) -> None:
        """Fail the run: at once for a callback's exception, and at its end for a task's."""
        error = context.get("exception")
        if not isinstance(error, BaseException):
            return
        if "handle" in context:
            raise error
        self._unretrieved.append(error)  # A destructor reports it, so raising has no effect.

    def close(self) -> None:
        if self._cluster is not None:
            self._cluster.close()
        for workload in self._workloads:
            workload.close()

    async def run(self) -> Report:
        random, focus = self._random, self._focus
        types = workloads_of(self._seed) if focus.workloads is None else focus.workloads
        cluster = self._cluster = SimulatedCluster(self._options(types), random, self._trace)
        faults, operator = Faults(cluster, random), Operator(cluster, random)
        kinds = _kinds(faults, operator)
        self._workloads = [
            workload(faults, operator, self._random_for(workload.__name__)) for workload in types
        ]
        for workload in self._workloads:
            kinds |= workload.fault_kinds()
        chosen = focus.faults or draw(self._random_for("faults"), list(kinds))
        self._trace.tell("all", "workloads", *(workload.__name__ for workload in types), chosen)
        for part in (cluster.options.clients, cluster.options.node, cluster.options):
            self._trace.tell("all", "options", part)
        until_s = asyncio.get_running_loop().time() + self._seconds
        reconciling = asyncio.ensure_future(operator.run())
        for machine in cluster.machines:
            cluster.start(machine)
        # Some clusters form undisturbed, so that the nodes' own first writes precede all others.
        await asyncio.sleep(self._random_for("start").choice((0.0, 0.0, 1.0)))
        cluster.start_clients()
        await faults.run(kinds, chosen, until_s)
        faults.heal()
        await cluster.stop_clients()
        # This comes first, so that a cluster that fails to recover cannot hide a wrong response.
        if (violation := check(cluster.history.operations)) is not None:
            raise WrongAnswer(str(violation))
        await self._recover(cluster, operator)
        if not reconciling.cancel():
            reconciling.result()
        self._check_results(cluster)
        for workload in self._workloads:
            await workload.epilogue()
        if self._unretrieved:
            raise self._unretrieved[0]
        return self._report(cluster)

    def _random_for(self, purpose: str) -> Random:
        """Return a generator whose draws do not shift when other parts of the simulator change."""
        return Random(f"{self._seed} {purpose}")

    def _options(self, workloads: Sequence[type[Workload]]) -> ClusterOptions:
        options = with_small_thresholds(_options(self._random), self._random_for("thresholds"))
        if self._seed % 2 == 0:
            options = replace(options, clients=replace(options.clients, guests=2))
        for workload in workloads:
            options = workload.configure(options, self._random_for(f"{workload.__name__} options"))
        return options if self._focus.configure is None else self._focus.configure(options)

    async def _recover(self, cluster: SimulatedCluster, operator: Operator) -> None:
        """Restart all nodes without faults, and require the cluster to recover in time."""
        cluster.network.options = NetworkOptions()
        timeout_s = ELECTION_TIMEOUTS_MAX * NODE_OPTIONS.election_timeout_s_max
        for workload in self._workloads:
            workload.heal()
        await _restart_all(cluster, operator, timeout_s)
        async with asyncio.timeout(timeout_s):
            for workload in self._workloads:
                await workload.finish()
        for node in cluster.running:
            await self._progress(node)
        # With lowered limits, a slow disk cannot keep up with the leader, or takes too long for a
        # snapshot.
        if with_default_flow_control(cluster.options.node) != cluster.options.node:
            for machine in cluster.machines:
                machine.options = with_default_flow_control(machine.options)
            await _restart_all(cluster, operator, timeout_s)
        await check_slow_cluster_serves(cluster, self._random)
        lease_s = 2 * TTL_MS_MAX / 1000  # Clocks may still be slow.
        await cluster.until(lambda: _has_no_leases(cluster), timeout_s + lease_s, "leases expire")
        await cluster.until(lambda: _is_caught_up(cluster), timeout_s, "all nodes caught up again")
        await cluster.until(lambda: _is_all_recorded(cluster), timeout_s, "progress is recorded")
        for watcher in cluster.watchers:
            watcher.may_read_slowly = False
        back_s = 4 * AWAY_S_MAX  # Watchers may disconnect again.
        await cluster.until(lambda: _all_seen(cluster), timeout_s + back_s, "watchers caught up")

        def is_quiet() -> bool:
            is_settled = all(workload.is_settled() for workload in self._workloads)
            return is_settled and _all_seen(cluster) and _is_caught_up(cluster)

        await cluster.until(is_quiet, timeout_s + back_s, "nodes and observers caught up together")

    async def _progress(self, node: RunningNode) -> None:
        """Check that a node accepts a write and reads it back."""
        key, service = f"last-{node.id}".encode(), node.service
        async with asyncio.timeout(ELECTION_TIMEOUTS_MAX * NODE_OPTIONS.election_timeout_s_max):
            outcome = await service.put(f"last-{node.id}", key, b"1")
            if outcome.status is Status.FULL:
                return
            result = await service.get(f"last-get-{node.id}", key)
        if result.record is None or result.record.value != b"1":
            raise WrongAnswer(f"{node.id} did not return an acknowledged write: {result}")

    def _check_results(self, cluster: SimulatedCluster) -> None:
        history = cluster.history
        others = [coordinator.operations for coordinator in cluster.coordinators]
        others += [contender.operations for contender in cluster.contenders]
        others += [workload.operations for workload in self._workloads]
        coordinated = [operation for operations in others for operation in operations]
        check_revisions([*history.operations, *coordinated], exact_times=True)
        if not CLOCK_FAULTS & cluster.trace.faults.keys():
            invariants = cluster.invariants
            check_log_clock(stamps_of(invariants.decided, invariants.born_s))
        check_unix_times(log_of(cluster.invariants.decided))
        oracle = Oracle(log_of(cluster.invariants.decided), cluster.options.node.thresholds)
        check_answers(oracle, history)
        check_told(oracle, cluster.told)
        check_visits(oracle, cluster.visits)
        check_saved(oracle, cluster.saver.saved)
        for watcher in cluster.watchers:
            check_seen(oracle, watcher.wanted, watcher.seen, watcher.gaps)
        for workload in self._workloads:
            workload.check(oracle)
        for node in cluster.running:
            check_state(oracle, node.machine, node.id)
            require(
                node.member.restrictions.reason is None,
                "members serve",
                node.member.restrictions.reason,
            )

    def _report(self, cluster: SimulatedCluster) -> Report:
        operations = cluster.history.operations
        counts = sum((workload.counts for workload in self._workloads), Counter[str]())
        counts["early commits"] = cluster.invariants.early_commits
        return Report(
            seed=self._seed,
            seconds=self._seconds,
            nodes=len(cluster.machines),
            operations=len(operations),
            unanswered=sum(operation.is_open for operation in operations),
            entries=len(cluster.invariants.decided),
            elections=len(cluster.invariants.leaders),
            steps=cluster.invariants.steps,
            faults=dict(sorted(cluster.trace.faults.items())),
            told=_response_counts(cluster) | dict(counts),
            commands=count_commands(log_of(cluster.invariants.decided)),
        )


async def _restart_all(cluster: SimulatedCluster, operator: Operator, timeout_s: float) -> None:
    """Cut the power of all nodes, start them, and require that they elect a leader and catch up."""
    cluster.trace.tell("all", "restart")
    for machine in cluster.machines:
        if machine.process is not None:
            machine.crash(power=True)
        cluster.start(machine)
    await cluster.until(lambda: cluster.leader is not None, timeout_s, "a leader")
    await cluster.until(operator.is_at_rest, 2 * timeout_s, "a stable membership")
    await cluster.until(lambda: _is_caught_up(cluster), timeout_s, "all nodes caught up")


def _options(random: Random) -> ClusterOptions:
    """Draw the cluster configuration for a seed."""
    network = NetworkOptions(
        delay_s=random.choice(((0.0002, 0.004), (0.001, 0.02))),
        loss=random.choice((0.0, 0.0, 0.01, 0.05)),
        slow=random.choice((0.0, 0.0, 0.02)),
        repeat=random.choice((0.0, 0.0, 0.05)),
        overtakes=random.random() < 0.3,
    )
    nodes = random.choice((3, 3, 3, 3, 5, 5, 4, 2, 1))
    spares = random.choice((0, 1, 2))
    node = replace(
        NODE_OPTIONS,
        snapshot_entries=random.choice((20, 60, 1 << 40)),
        snapshot_keep_entries=random.choice((0, 5, 30)),
        outcomes_count_max=random.choice((100_000, 300)),
        history_revisions_max=random.choice((10_000, 10_000, 40)),
        history_bytes_max=random.choice((8 << 20, 8 << 20, 20_000)),
        watch_buffer_events_max=random.choice((1000, 1000, 8)),
    )
    contenders = random.choice((0, 3, 3, 6))
    clients = ClientOptions(pause_s=random.choice((0.5, 0.5, 0.2)), contenders=contenders)
    if random.random() < 0.08:  # Values large enough for multi-chunk snapshots.
        clients = ClientOptions(keys=12, value_bytes=40_000)
    elif random.random() < 0.2:
        node = replace(node, quota_bytes=random.choice((2000, 3500, 5000)))
    node = replace(node, log_memory_bytes=random.choice((0, 3000, 16 << 20)))
    homes = random.choice((0, nodes))
    return ClusterOptions(
        nodes=nodes, spares=spares, network=network, clients=clients, node=node, homes=homes
    )


def _response_counts(cluster: SimulatedCluster) -> dict[str, int]:
    told, watchers = cluster.told, cluster.watchers
    fulls = [write for write in told.writes if write.status is Status.FULL]
    claimed = [claim for claim in told.claimed if not claim.position]
    return {
        "writes": len(told.writes),
        "full": len(fulls),
        "ranges": len(told.reads),
        "held": len(claimed),
        "waited": len(told.claimed) - len(claimed),
        "guarded": len(told.guarded),
        "seen": sum(len(watcher.seen) for watcher in watchers),
        "gaps": sum(len(watcher.gaps) for watcher in watchers),
        "lagging": sum(watcher.endings["lagging"] for watcher in watchers),
        "absent": len(told.absent),
        "backups": len(cluster.saver.saved),
        "bans": len(cluster.visits.bans),
        "visits": len(cluster.visits.successes),
        "refused": cluster.visits.refusals,
    }


def _kinds(faults: Faults, operator: Operator) -> dict[str, Action]:
    """Return all fault kinds by name, in a fixed order."""
    return {
        **ProcessFaults(faults).kinds(),
        **NetworkFaults(faults).kinds(),
        **DiskFaults(faults).kinds(),
        **ClockFaults(faults).kinds(),
        **MemberFaults(faults, operator).kinds(),
        **slow_faults(faults),
    }


def _is_caught_up(cluster: SimulatedCluster) -> bool:
    """Return whether all nodes follow one leader and have applied its whole log."""
    leader, running = cluster.leader, cluster.running
    at_home = [machine for machine in cluster.machines if not machine.is_vacant]
    if leader is None or leader.node is None or len(running) < len(at_home):
        return False
    end = leader.node.core.state.log.last_index
    return all(
        node.member.leadership.leader == leader.node.id and node.machine.applied_index == end
        for node in running
    )


def _is_all_recorded(cluster: SimulatedCluster) -> bool:
    """Return whether the record of every member is within two entries of the leader's log.

    One of them holds the records, and acknowledging it is no reason for new ones.
    """
    leader = cluster.leader
    if leader is None or leader.node is None:
        return False
    machine, members = leader.node.machine, leader.node.core.membership.members
    if machine.level < PROGRESS_LEVEL or not leader.options.progress_interval_s:
        return True
    if len(members) == 1:  # No other node could present a record.
        return True
    return all(recorded_index(machine, member) >= machine.applied_index - 2 for member in members)


def _has_no_leases(cluster: SimulatedCluster) -> bool:
    return all(node.machine.lease_count == 0 for node in cluster.running)


def _all_seen(cluster: SimulatedCluster) -> bool:
    newest = max(node.machine.revision for node in cluster.running)
    return all(watcher.progress >= newest for watcher in cluster.watchers)
