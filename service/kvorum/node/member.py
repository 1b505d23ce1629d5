"""Assembles a cluster member from the subpackages of :mod:`kvorum.node`.

A member is everything but the front ends, the network and the disk. The process and the simulator
run the same class with different ``Ports``.
"""

import logging
from asyncio import TaskGroup
from collections.abc import Callable, Sequence
from functools import partial

from msgspec import Struct

from kvorum.errors import Conflict, Rejected, StateDamaged, Stopped
from kvorum.node.auth.wiring import Users
from kvorum.node.authenticator import Authenticator
from kvorum.node.bootstrap.wiring import Bootstrap
from kvorum.node.consensus.context import NodeContext, new_core
from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.leader import KnownLeader
from kvorum.node.consensus.scheduler import Scheduler
from kvorum.node.consensus.tracing import NodeTracing
from kvorum.node.integrity.scrub import on_memory_damaged
from kvorum.node.integrity.wiring import Integrity
from kvorum.node.kv.audit import Audit
from kvorum.node.kv.wiring import Kv
from kvorum.node.limits.admission import WriteAdmission
from kvorum.node.limits.limit_monitor import LimitMonitor
from kvorum.node.limits.memory import MemoryGuard
from kvorum.node.mirrors.notes import NOTE_START as MIRRORS_NOTE_START
from kvorum.node.options import NodeOptions
from kvorum.node.ports import (
    Clock,
    DataFiles,
    HostSample,
    LogStore,
    MemoryUse,
    Origin,
    Peers,
    RepairStore,
    SnapshotStore,
)
from kvorum.node.restrictions import Restrictions
from kvorum.node.service import KvService
from kvorum.node.status.joining import explain_empty_node
from kvorum.node.status.readiness import Serving
from kvorum.node.status.wiring import Status
from kvorum.raft.messages import Event, Message, StateHash, StatusNote
from kvorum.raft.types import NodeId, RandomTicks
from kvorum.telemetry.metrics.all_metrics import MemberMetrics

_log = logging.getLogger("kvorum.node")

_HANDOVER_ATTEMPTS = 2
"""The successors that a stopping leader tries. Only a successor knows that it is unfit to lead."""


class Ports(Struct, frozen=True):
    """The I/O, time and randomness that a member depends on."""

    log: LogStore
    snapshots: SnapshotStore
    peers: Peers
    clock: Clock
    random_ticks: RandomTicks
    name_of: Callable[[str], str]  # returns a member's SELF_ID, or its id if that is unknown
    tracing: NodeTracing | None = None
    host: Callable[[], HostSample] = HostSample
    memory: Callable[[], MemoryUse | None] = lambda: None  # None if there is no limit
    audit: Audit | None = None
    restart: Callable[[], None] = lambda: None  # the node, in place
    files: DataFiles | None = None  # without it, only memory is scrubbed
    repairs: RepairStore | None = None  # without it, nothing is marked or repaired
    boot_clock: Clock | None = None  # also runs during system suspend; defaults to `clock`
    unix_ms: Callable[[], int] = lambda: 0  # the wall clock; without it, revisions have no time
    stack_since_tick: Callable[[], str] = lambda: ""  # where the event loop stalled, if known


class Member:
    """One cluster member. Create it inside the event loop, then await :meth:`run`."""

    def __init__(
        self, options: NodeOptions, origin: Origin, ports: Ports, metrics: MemberMetrics
    ) -> None:
        scheduler = Scheduler()
        self.context = context = _new_context(options, origin, ports, metrics, scheduler)
        self.options, self.machine, self.raft = options, context.machine, context.raft
        self.leadership, self.restrictions = context.leadership, context.restrictions

        memory = MemoryGuard(context.machine, context.clock, context.memory)
        admission = WriteAdmission(context, memory)
        self.driver = driver = Driver(context, scheduler, subscribers=self, admission=admission)
        self.bootstrap = bootstrap = Bootstrap(context, driver)
        self.limits = LimitMonitor(context, driver, memory, admission)
        boot_clock = ports.boot_clock or ports.clock
        self.kv = kv = Kv(context, driver, self.limits, ports.audit, boot_clock)
        self.integrity = Integrity(context, driver, ports.files, ports.repairs)
        self.users = users = Users(context, driver, kv)
        self.status = Status(
            context,
            driver,
            bootstrap,
            kv,
            self.integrity,
            host=ports.host,
            expiring=users.expiry.expiring,
        )

        new_service = partial(
            KvService, context, driver, bootstrap, kv=kv, users=users, status=self.status
        )
        explain_empty = partial(explain_empty_node, context, self.integrity)
        self.auth = Authenticator(
            context, bootstrap, kv, users, new_service, explain_empty=explain_empty
        )
        self.service = self.auth.anonymous
        # A revocation must end a watch before the watch delivers the events that follow it.
        driver.applier.add_listeners(users.revocations, kv.hub, kv.mirrors)
        self.restrictions.when_changed(self._on_restrictions_changed)
        self.integrity.recall()

    async def run(self) -> None:
        """Run this member's Raft loop and background tasks until cancelled.

        After any other exception, the process must exit.
        """
        async with TaskGroup() as tasks:
            self.driver.start_tasks(tasks)
            tasks.create_task(self.integrity.scrubber.run(), name="scrubs")

    def deliver(self, messages: Sequence[Message]) -> None:
        """Pass messages from peers to the driver."""
        self.driver.deliver(messages)

    def fail_pending_requests(self) -> None:
        """Fail all pending requests and watches, and reject new ones."""
        self.driver.fail_pending_requests()
        self.kv.hub.close()
        self.kv.mirrors.stop()

    async def hand_over(self) -> None:
        """Transfer leadership before stopping, if this node leads. Give up after two attempts."""
        for _ in range(_HANDOVER_ATTEMPTS):
            if not self.leadership.is_leader:
                return
            try:
                await self.driver.handover.start(None)
            except (Conflict, Stopped) as reason:
                _log.info("stopping without a leadership transfer: %s", reason)
                return
            except Rejected as reason:  # The core picks another successor next.
                _log.info("leadership transfer before stopping failed: %s", reason)

    def _on_restrictions_changed(self) -> None:
        if self.restrictions.reason is not None:
            self.fail_pending_requests()
        elif not self.status.readiness.is_stopping:
            self.driver.reopen()
            self.kv.hub.reopen()
            self.kv.mirrors.instances.resume()

    # --- Events from the driver --------------------------------------------------------

    def on_tick(self) -> None:
        self.integrity.tick()
        self.limits.tick()
        self.bootstrap.tick()
        self.status.tick()
        self.kv.tick()
        self.users.tick()

    def is_starting(self) -> bool:
        return (
            self.status.availability.state is Serving.STARTING
            or self.bootstrap.first_revision.is_awaited
            or self.bootstrap.cluster_uid.is_awaited
        )

    def on_elected(self) -> None:
        self.bootstrap.on_elected()

    def on_role_changed(self, event: Event) -> None:
        self.status.on_role_changed(event)

    def on_members_changed(self, members: Sequence[NodeId]) -> None:
        self.integrity.progress.forget_removed(members)

    def on_state_hash(self, message: StateHash) -> None:
        self.integrity.state_check.on_state_hash(message)

    def on_status_note(self, message: StatusNote) -> None:
        if message.report.startswith(MIRRORS_NOTE_START):
            self.kv.mirrors.exchange.on_status_note(message)
        else:
            self.status.reports.on_status_note(message)

    def on_memory_damaged(self, damage: StateDamaged) -> None:
        on_memory_damaged(self.context, damage)


def _new_context(
    options: NodeOptions, origin: Origin, ports: Ports, metrics: MemberMetrics, scheduler: Scheduler
) -> NodeContext:
    origin.machine.use_thresholds(options.thresholds)
    return NodeContext(
        options=options,
        core=new_core(options, origin, ports.random_ticks),
        machine=origin.machine,
        leadership=KnownLeader(
            options, ports.clock, lambda peer: ports.peers.level_max_of(peer) > 0, ports.boot_clock
        ),
        restrictions=Restrictions(),
        clock=ports.clock,
        peers=ports.peers,
        log=ports.log,
        snapshots=ports.snapshots,
        metrics=metrics,
        tracing=ports.tracing,
        name_of=ports.name_of,
        wake=scheduler.wake,
        memory=ports.memory if options.has_memory_guard else lambda: None,
        restart=ports.restart,
        stack_since_tick=ports.stack_since_tick,
        unix_ms=ports.unix_ms,
    )
