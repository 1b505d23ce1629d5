"""Assembles a cluster member from its components, and samples its metrics.

A member is everything but the front ends, the network and the disk. The process and the simulator
run the same class with different ``Ports``.
"""

import logging
from asyncio import TaskGroup
from collections.abc import Callable, Sequence
from itertools import count
from typing import TypeVar

import msgspec
from msgspec import Struct

from kvorum.errors import Conflict, Rejected, Stopped
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.auth.admin import AdminContext, Revocations
from kvorum.node.auth.login import Passwords, TokenUsage
from kvorum.node.authenticator import Authenticator
from kvorum.node.bootstrap.cluster_uid import ClusterUid
from kvorum.node.bootstrap.first_revision import FirstRevision
from kvorum.node.bootstrap.first_users import FirstUsers
from kvorum.node.bootstrap.format_level import FormatLevel
from kvorum.node.bootstrap.introduction import SelfIntroduction
from kvorum.node.consensus.applier import Applier, LogMemory
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.internal_writes import InternalWrites
from kvorum.node.consensus.latency import LatencyMonitor, StallDetector
from kvorum.node.consensus.leader import Eligibility, Fence, KnownLeader
from kvorum.node.consensus.linearizable import LinearizableReads, ReadBatchDelay
from kvorum.node.consensus.log_time import EmptyBatches, LeaseGrace, LogTime, Stamps
from kvorum.node.consensus.membership import LeadershipTransfer, MembershipChanges
from kvorum.node.consensus.monitoring import (
    NodeObserver,
    WaitTimes,
    active_voters,
    quorum_margin,
    replication_sample,
)
from kvorum.node.consensus.proposals import Proposals
from kvorum.node.consensus.scheduler import BatchDelay, Scheduler
from kvorum.node.consensus.snapshots import (
    Backups,
    SnapshotReceiver,
    SnapshotSender,
    SnapshotTaker,
    StateLock,
)
from kvorum.node.consensus.tracing import NodeTracing
from kvorum.node.housekeeping import PeriodicWork
from kvorum.node.integrity.progress import ProgressTracker
from kvorum.node.integrity.quarantine import Quarantine, SuspectPeers
from kvorum.node.integrity.scrub import Scrubber
from kvorum.node.integrity.state_check import StateComparison
from kvorum.node.kv.audit import Audit
from kvorum.node.kv.locks import WaitQueues
from kvorum.node.kv.reads import RecentReads
from kvorum.node.kv.watches.hub import IsolationMonitor, UserWatchLimit, WatchHub
from kvorum.node.limits.limit_monitor import LimitMonitor
from kvorum.node.limits.memory import MemoryGuard
from kvorum.node.limits.quota import FullStore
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
    StateMark,
)
from kvorum.node.service import Components
from kvorum.node.status.load.accounts import Accounts
from kvorum.node.status.load.exchange import LoadExchange
from kvorum.node.status.overview import OwnReport, Reports, RoleHistory
from kvorum.node.status.readiness import Availability, Drain, Readiness
from kvorum.raft import early_commit
from kvorum.raft.core import Core
from kvorum.raft.messages import Message, Snapshot
from kvorum.raft.types import CoreOptions, Index, NodeId, RandomTicks, Role
from kvorum.telemetry.metrics.all_metrics import MemberMetrics
from kvorum.telemetry.metrics.raft import NodeSample
from kvorum.telemetry.metrics.repairs import RepairSample
from kvorum.telemetry.metrics.store import BackupSample, RestorableSample, StoreSample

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
    state_mark: StateMark | None = None  # without it, a restart forgets a divergence
    files: DataFiles | None = None  # without it, only memory is scrubbed
    repairs: RepairStore | None = None  # without it, a quarantined node is never repaired
    boot_clock: Clock | None = None  # also runs during system suspend; defaults to `clock`


class Member:
    """One cluster member. Create it inside the event loop, then await :meth:`run`."""

    def __init__(
        self, options: NodeOptions, origin: Origin, ports: Ports, metrics: MemberMetrics
    ) -> None:
        clock = ports.clock
        self.options = options
        self.machine = machine = origin.machine
        machine.use_thresholds(options.thresholds)
        self.core = core = Core(
            core_options(options, has_run=origin.hard_state.term > 0),
            origin.membership,
            ports.random_ticks,
            origin.hard_state,
            origin.entries,
            origin.base,
            is_introduced=lambda member: member in machine.members,
        )
        self.fence = Fence()
        self.leadership = KnownLeader(options, clock, self._is_connected, ports.boot_clock)
        self.scheduler = scheduler = Scheduler()
        self._ports = ports
        self._request_ids = count(1)
        self._context = context = NodeContext(
            options=options,
            core=core,
            machine=machine,
            leadership=self.leadership,
            fence=self.fence,
            clock=clock,
            peers=ports.peers,
            log=ports.log,
            snapshots=ports.snapshots,
            metrics=metrics,
            tracing=ports.tracing,
            name_of=ports.name_of,
            wake=scheduler.wake,
        )

        # Health
        self.eligibility = Eligibility(core, self.fence)
        self.availability = Availability(context)
        self._monitor = monitor = LatencyMonitor(
            options, core.state, clock, self.leadership.latency, lambda: context.machine.level
        )
        set_healthy = self.eligibility.set_disk_healthy
        self.stall = StallDetector(
            options, clock, metrics.state, set_healthy, core=core, monitor=monitor
        )
        self.state_check = StateComparison(context, mark=ports.state_mark)
        self.state_check.restored()
        self.quarantine = Quarantine(
            context, state_check=self.state_check, store=ports.repairs, isolate=self._isolate
        )
        self.suspects = SuspectPeers(clock, ports.name_of)

        # Requests
        self._batch_delay = batch_delay = BatchDelay(scheduler)
        self.proposals = Proposals(context, batch_delay.on_write, batch_delay.on_responses)
        self.reads = LinearizableReads(
            context, ReadBatchDelay(scheduler.call_later, scheduler.wake)
        )
        self.log_time = LogTime(clock, self._owns_log_time)
        self.log_time.observe(machine.time_ms)
        self.stamps = Stamps(context, self.log_time)
        self.hub = WatchHub(
            machine,
            watchers_max=options.watchers_max,
            buffer_events_max=options.watch_buffer_events_max,
            slice_events=options.watch_slice_events,
            metrics=metrics.watches,
            user_limit=UserWatchLimit(options.user_watches_max, machine, metrics.users)
            if options.user_watches_max
            else None,
        )
        self.limits = self._limit_monitor()
        self._revocations = Revocations(context, self.proposals, self.hub)
        self.membership_changes = MembershipChanges(context)
        self.handover = LeadershipTransfer(context)
        self.progress = ProgressTracker(
            context,
            write=InternalWrites("progress", options, self.proposals).write,
            quarantine=self.quarantine,
            discard_messages=self._discard_messages,
        )

        # Snapshots
        self._state_lock = state_lock = StateLock()
        self._log_memory = LogMemory(context)
        damaged = self.state_check.memory_damaged
        self._taker = taker = SnapshotTaker(
            context, taken=self._on_snapshot, damaged=damaged, state_lock=state_lock
        )
        self._backups = Backups(context, damaged=damaged, state_lock=state_lock)
        self._scrubber = Scrubber(
            context, ports.files, state_check=self.state_check, taker=taker, state_lock=state_lock
        )
        self._receiver = SnapshotReceiver(
            context,
            install=lambda *loaded: self.driver.install(*loaded),  # noqa: PLW0108 - created below
            state_lock=state_lock,
        )

        self.periodic = self._periodic_work()
        self.reports = self._reports()
        self.auth = Authenticator(context, self._components(), self.periodic.token_uses)
        self.service = self.auth.anonymous
        self.driver = self._driver()
        self.fence.when_raised(self._on_fence_raised)
        self.fence.when_lowered(self._on_fence_lowered)
        self.quarantine.recall()
        self.state_check.recall()
        if (newest := ports.snapshots.newest) is not None:
            self._offer(newest)

    # --- Lifecycle ---------------------------------------------------------------------

    async def run(self) -> None:
        """Run this member's Raft loop and background tasks until cancelled.

        After any other exception, the process must exit.
        """
        async with TaskGroup() as tasks:
            tasks.create_task(self.driver.run(), name="driver")
            tasks.create_task(self._taker.run(), name="snapshots")
            tasks.create_task(self._backups.run(), name="backups")
            tasks.create_task(self._scrubber.run(), name="scrubs")
            tasks.create_task(self._receiver.run(), name="snapshot receiver")
            tasks.create_task(self.periodic.sender.run(), name="snapshot sender")

    def deliver(self, messages: Sequence[Message]) -> None:
        """Pass messages from peers to the driver."""
        self.driver.deliver(messages)

    def fail_pending_requests(self) -> None:
        """Fail all pending requests and watches, and reject new ones."""
        self.proposals.close()
        self.reads.close()
        self.periodic.close()
        self.hub.close()

    async def hand_over(self) -> None:
        """Transfer leadership before stopping, if this node leads. Give up after two attempts."""
        for _ in range(_HANDOVER_ATTEMPTS):
            if not self.leadership.is_leader:
                return
            try:
                await self.handover.start(None)
            except (Conflict, Stopped) as reason:
                _log.info("stopping without a leadership transfer: %s", reason)
                return
            except Rejected as reason:  # The core picks another successor next.
                _log.info("leadership transfer before stopping failed: %s", reason)

    def _owns_log_time(self) -> bool:
        """Return whether this node leads and has applied all entries of earlier terms."""
        state = self.core.state
        return (
            state.role is Role.LEADER
            and state.log.term_at(Index(self.machine.applied_index)) == state.term
        )

    def _is_connected(self, member: NodeId) -> bool:
        return self._ports.peers.level_max_of(member) > 0

    def _isolate(self) -> None:
        self.driver.isolate()

    def _discard_messages(self, sender: NodeId) -> None:
        self.driver.discard_messages(sender)

    def repair_sample(self) -> RepairSample:
        store = self._ports.repairs
        return RepairSample(
            is_quarantined=bool(self.quarantine.reason),
            duplicate_members=len(self.suspects.duplicates()),
            repairs=0 if store is None else store.repairs,
            last_repair_timestamp_seconds=0.0 if store is None else store.repaired_at_s,
        )

    def _on_fence_raised(self) -> None:
        self.eligibility.update()
        self.fail_pending_requests()

    def _on_fence_lowered(self) -> None:
        self.eligibility.update()
        if self.auth.internal.readiness.is_stopping:
            return
        self.proposals.reopen()
        self.reads.reopen()
        self.hub.reopen()

    # --- Assembly ----------------------------------------------------------------------

    def _on_snapshot(self, snapshot: Snapshot) -> None:
        """Offer a new local snapshot to the Raft core, and free the log that is no longer needed.

        The disk keeps the entries after the older of the two retained snapshots.
        """
        self._offer(snapshot)
        oldest = self._ports.snapshots.oldest
        if oldest is not None:
            # The log remembers a failure, and the next append reports it.
            released = self._ports.log.release(oldest.last.index)
            released.add_done_callback(lambda done: done.cancelled() or done.exception())

    def _offer(self, snapshot: Snapshot) -> None:
        self.driver.offer(snapshot, self._log_memory.keep_from(snapshot))

    def _limit_monitor(self) -> LimitMonitor:
        memory = MemoryGuard(self.machine, self._ports.clock, self._ports.memory)
        monitor = LimitMonitor(self._context, memory, self.stamps)
        monitor.add(*self.hub.limits, *self.proposals.writes.limits, *self.reads.limits)
        self.proposals.writes.admission = monitor.writes
        return monitor

    def _reports(self) -> Reports:
        context = self._context
        own_report = OwnReport(
            context,
            self.periodic.roles,
            self.stall,
            self.state_check,
            self._ports.host,
            self.quarantine,
            self.suspects,
            self.limits.issues,
        )
        load = LoadExchange(context, Accounts(context, self.hub.watches))
        return Reports(context, own_report, load)

    def _periodic_work(self) -> PeriodicWork:
        context = self._context
        uid_writes = InternalWrites("cluster-uid", self.options, self.proposals)
        return PeriodicWork(
            empty_batches=EmptyBatches(context, stamps=self.stamps),
            stall=self.stall,
            monitor=self._monitor,
            lease_grace=LeaseGrace(context, self.log_time),
            changes=self.membership_changes,
            handover=self.handover,
            introduction=SelfIntroduction(context, proposals=self.proposals),
            first_revision=FirstRevision(context, proposals=self.proposals),
            availability=self.availability,
            cut_off=IsolationMonitor(context, self.stall, self.hub),
            token_uses=TokenUsage(context, self.proposals, self.hub),
            format_level=FormatLevel(context),
            cluster_uid=ClusterUid(context, propose=uid_writes.write),
            full_store=FullStore(context),
            sender=SnapshotSender(context, request_snapshot=self._taker.request_snapshot),
            roles=RoleHistory(context.core.state, context.clock),
            log_memory=self._log_memory,
            limits=self.limits,
            quarantine=self.quarantine,
            progress=self.progress,
        )

    def _components(self) -> Components:
        context, options = self._context, self.options
        first_revision = self.periodic.first_revision
        first_users, drain = FirstUsers(context), Drain(context.clock)
        readiness = Readiness(
            context,
            awaits_revision=lambda: first_revision.is_awaited,
            awaits_uid=lambda: self.periodic.cluster_uid.is_awaited,
            first_users=first_users,
            stall=self.stall,
            drain=drain,
            availability=self.availability,
        )
        users = AdminContext(
            machine=self.machine,
            passwords=Passwords(),
            now_ms=self.log_time.now_ms,
            new_request_id=self._new_request_id,
            pause=self._revocations.pause,
            wait_ms=int(2 * options.request_timeout_s * 1000),  # doubled in a slow cluster
            key_bytes_max=options.key_bytes_max,
        )
        return Components(
            proposals=self.proposals,
            reads=self.reads,
            recent_reads=RecentReads(),
            awaited_reads=RecentReads(),
            log_time=self.log_time,
            hub=self.hub,
            lock_queues=WaitQueues(self.hub.open, admit=self.limits.lock_waiters.admit),
            users=users,
            first_users=first_users,
            first_revision=first_revision,
            cluster_uid=self.periodic.cluster_uid,
            changes=self.membership_changes,
            handover=self.handover,
            backups=self._backups,
            drain=drain,
            readiness=readiness,
            reports=self.reports,
            limits=self.limits,
            accounts=self.reports.load.accounts,
            new_request_id=self._new_request_id,
            audit=self._ports.audit,
        )

    def _new_request_id(self) -> str:
        return f"{self.options.incarnation:x}-{next(self._request_ids):x}"

    def _driver(self) -> Driver:
        context, empty_batches = self._context, self.periodic.empty_batches
        listeners = (self.state_check, self._taker, empty_batches, self._revocations, self.hub)
        return Driver(
            context,
            applier=Applier(context, self.proposals, self.log_time, listeners),
            proposals=self.proposals,
            reads=self.reads,
            receiver=self._receiver,
            state_check=self.state_check,
            reports=self.reports,
            periodic=self.periodic,
            empty_batches=empty_batches,
            monitor=self._monitor,
            stall=self.stall,
            observer=NodeObserver(context.metrics.raft, context.name_of),
            timing=WaitTimes(context),
            stamps=self.stamps,
            scheduler=self.scheduler,
            batch_delay=self._batch_delay,
        )


def core_options(options: NodeOptions, *, has_run: bool = False) -> CoreOptions:
    """Derive the options of the Raft core from those of the node."""
    return CoreOptions(
        node=options.member,
        heartbeat_ticks=options.heartbeat_ticks,
        election_ticks_min=options.election_ticks_min,
        election_ticks_max=options.election_ticks_max,
        has_run=has_run,
        append_bytes_max=options.append_bytes_max,
        inflight_appends_max=options.inflight_appends_max,
        save_bytes_max=options.save_bytes_max,
    )


# --- Metrics --------------------------------------------------------------------------

_Record = TypeVar("_Record")


def register_member_metrics(
    member: Member, metrics: MemberMetrics, name_of: Callable[[str], str]
) -> None:
    """Register ``member`` as the source of the node, store and replication metrics."""
    metrics.node.sample_from(lambda: _node_sample(member, name_of))
    metrics.limits.sample_from(member.limits.sample)
    metrics.repairs.sample_from(member.repair_sample)
    metrics.store.sample_from(lambda: _store_sample(member))
    metrics.replication.sample_from(lambda: replication_sample(member.core.state, name_of))


def _node_sample(member: Member, name_of: Callable[[str], str]) -> NodeSample:
    state, leadership = member.core.state, member.leadership
    membership, leader = member.core.membership, leadership.leader
    options, latency = member.options, leadership.latency
    return NodeSample(
        term=state.term,
        commit_index=state.log.commit,
        applied_index=member.machine.applied_index,
        first_index=state.log.first_index,
        last_index=state.log.last_index,
        log_memory_bytes=state.log.memory_bytes,
        leader="" if leader is None else name_of(leader),
        is_leader=leadership.is_leader,
        is_learner=state.node in membership.learners,
        is_read_replica=member.options.is_read_replica,
        has_leader=leader is not None,
        is_serving=member.fence.reason is None,
        is_disk_stalled=member.stall.is_disk_stalled,
        is_committing_early=early_commit.is_active(state),
        election_timeout_seconds=options.election_timeout_s_max
        + max(latency.extra_silence_s(), latency.extra_election_s()),
        request_timeout_seconds=options.request_timeout_s + latency.extra_request_s(),
        voters=len(membership.voters),
        learners=len(membership.learners),
        active_voters=active_voters(state),
        quorum_margin=quorum_margin(state),
        proposals_pending=member.proposals.pending,
        reads_pending=member.reads.pending,
        users_mode=member.machine.users.mode,
    )


def _store_sample(member: Member) -> StoreSample:
    machine = member.machine
    return StoreSample(
        keys=machine.key_count,
        store_bytes=machine.size_bytes,
        revision=machine.revision,
        outcomes=machine.outcome_count,
        store_is_full=machine.is_full,
        store_quota_bytes=member.options.quota_bytes,
        leases=machine.lease_count,
        compacted_revision=machine.compacted_revision,
        history_revisions=machine.history_revisions,
        history_bytes=machine.history_bytes,
        format_level=machine.level,
        backup=backup_record(machine, b"_backups/last", BackupSample),
        restorable=backup_record(machine, b"_backups/continuous", RestorableSample),
    )


def backup_record(machine: StateMachine, key: bytes, kind: type[_Record]) -> _Record | None:
    """Return what the backup command recorded in a key, or None if it is missing or malformed."""
    record = machine.get(key)
    if record is None or record.content_type:
        return None
    try:
        return msgspec.json.decode(record.value, type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):  # Any client can write it.
        return None
