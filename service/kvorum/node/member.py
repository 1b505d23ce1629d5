"""One member, put together from its parts: everything but front ends, network and disk.

The process and the simulator run exactly this; only the ports differ.
"""

import asyncio
import logging
from asyncio import TaskGroup
from collections.abc import Callable, Sequence

import msgspec
from msgspec import Struct

from kvorum.errors import Conflict, Rejected, Stopped
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.applier import Applier, LogMemory
from kvorum.node.audit import Audit
from kvorum.node.auth.tracking import Narrowing, TokenUses
from kvorum.node.authenticator import Guard
from kvorum.node.context import ServiceParts
from kvorum.node.driver import Driver, Gathering, Turns
from kvorum.node.health import Availability, Drain, FullStore, StateComparison
from kvorum.node.housekeeping import FirstRevision, FormatLevel, PeriodicWork, SelfIntroduction
from kvorum.node.latency import LatencyMonitor, StallDetector
from kvorum.node.leader import Fence, Fitness, KnownLeader
from kvorum.node.linearizable import LinearizableReads, RoundPause
from kvorum.node.log_time import EmptyBatches, LeaseGrace, LogTime, Stamps
from kvorum.node.membership import LeaderHandover, MembershipChanges
from kvorum.node.monitoring import (
    NodeObserver,
    WaitTimes,
    active_voters,
    quorum_margin,
    replication_sample,
)
from kvorum.node.options import NodeOptions
from kvorum.node.overview import OwnReport, Reports, RoleHistory
from kvorum.node.ports import Clock, HostSample, LogStore, Origin, Peers, SnapshotStore, StateMark
from kvorum.node.proposals import Proposals
from kvorum.node.services import Services
from kvorum.node.snapshots import Backups, SnapshotReceiver, SnapshotSender, SnapshotTaker
from kvorum.node.tracing import (
    NodeTracing,
    TracedApplier,
    TracedProposals,
    TracedReads,
    either,
    log_store,
)
from kvorum.node.watches.hub import CutOff, UserWatches, WatchHub
from kvorum.raft.config import CoreOptions, RandomTicks
from kvorum.raft.core import Core
from kvorum.raft.messages import Message
from kvorum.raft.snapshot import Snapshot
from kvorum.raft.types import Index, NodeId, Role
from kvorum.telemetry.metrics.all_metrics import MemberMetrics
from kvorum.telemetry.metrics.raft import NodeSample
from kvorum.telemetry.metrics.store import BackupSample, StoreSample

# --- member

_log = logging.getLogger("kvorum.node")

_SUCCESSORS_ASKED = 2
"""By a leader that stops: the best one may be unfit to lead, which only that one knows."""


class Ports(Struct, frozen=True):
    """The world of a member."""

    log: LogStore
    snapshots: SnapshotStore
    peers: Peers
    clock: Clock
    random_ticks: RandomTicks
    name_of: Callable[[str], str]  # SELF_ID of a member, its id until it is known
    tracing: NodeTracing | None = None
    host: Callable[[], HostSample] = HostSample
    audit: Audit | None = None
    state_mark: StateMark | None = None  # None: a wrong state is forgotten with the process
    lasting_clock: Clock | None = None  # goes on while the machine is suspended; else `clock`


class Member:
    """Create it inside the event loop that runs it, then ``run``."""

    def __init__(
        self, options: NodeOptions, origin: Origin, ports: Ports, metrics: MemberMetrics
    ) -> None:
        clock = ports.clock
        turns = self.turns = Turns()
        self._gathering = Gathering(turns)
        self.options = options
        self.machine = origin.machine
        self.core = Core(
            core_options(options, has_run=origin.hard_state.term > 0),
            origin.membership,
            ports.random_ticks,
            origin.hard_state,
            origin.entries,
            origin.base,
            is_introduced=lambda member: member in self.machine.members,
        )
        self._ports = ports
        self._metrics = metrics
        self.fence = Fence()
        self.fitness = Fitness(self.core, self.fence)
        self.leadership = KnownLeader(options, clock, self._is_connected, ports.lasting_clock)
        self.availability = Availability(options, self.core, self.leadership, self.fence, clock)
        self._monitor = LatencyMonitor(options, self.core.state, clock, self.leadership.latency)
        self.stall = StallDetector(
            options,
            clock,
            metrics.state,
            self.fitness.set_steady,
            core=self.core,
            monitor=self._monitor,
        )
        tracing = ports.tracing
        self.proposals = self._proposals()
        self.reads = either(tracing, LinearizableReads, TracedReads)(
            options, clock, self.leadership, metrics.raft, RoundPause(turns.later, turns.ask)
        )
        self.log_time = LogTime(clock, self._makes_the_time)
        self.log_time.observe(self.machine.time_ms)
        self.stamps = Stamps(options, self.log_time, self.machine)
        per_user = options.user_watches_max
        self.hub = WatchHub(
            self.machine,
            watchers_max=options.watchers_max,
            buffer_events_max=options.watch_buffer_events_max,
            metrics=metrics.watches,
            of_users=UserWatches(per_user, self.machine, metrics.users) if per_user else None,
        )
        self._narrowing = Narrowing(options, self.machine, self.proposals, self.hub)
        self._log_memory = LogMemory(options, self.core, self.machine)
        self._freezing = asyncio.Lock()
        self._taker = self._snapshot_taker()
        self._backups = Backups(
            self.core, self.machine, store=ports.snapshots, clock=clock, freezing=self._freezing
        )
        self._collector = self._snapshot_collector()
        self.state_check = self._state_check()
        self.membership_changes = MembershipChanges(
            options, self.core, clock, self.leadership, turns.ask
        )
        self.handover = LeaderHandover(options, self.core, clock, self.leadership, turns.ask)
        self.periodic = self._periodic_work()
        self.guard = Guard(self._services(), self.periodic.token_uses, metrics.users)
        self.service = self.guard.open
        self.driver = self._driver(turns)
        self._heed_fence()
        newest = ports.snapshots.newest
        if newest is not None:
            self._offer(newest)

    # --- life --------------------------------------------------------------------------

    async def run(self) -> None:
        """Until cancelled. Any exception is final: the process ends, the disk remembers."""
        async with TaskGroup() as tasks:
            tasks.create_task(self.driver.run(), name="driver")
            tasks.create_task(self._taker.run(), name="snapshots")
            tasks.create_task(self._backups.run(), name="backups")
            tasks.create_task(self._collector.run(), name="snapshot collector")
            tasks.create_task(self.periodic.sender.run(), name="snapshot sender")

    def deliver(self, messages: Sequence[Message]) -> None:
        """Messages from peers."""
        if self._ports.tracing is not None:
            self._ports.tracing.delivered(messages)
        self.driver.deliver(messages)

    def give_up_requests(self) -> None:
        """Answer everyone who waits, and accept nobody any more."""
        self.proposals.close()
        self.reads.close()
        self.periodic.close()
        self.hub.close()

    async def hand_over(self) -> None:
        """If this node leads, wait until another one does, or until two have failed to."""
        for _ in range(_SUCCESSORS_ASKED):
            if not self.leadership.is_leader:
                return
            try:
                await self.handover.begin(None)
            except (Conflict, Stopped) as reason:
                _log.info("stopping as the leader: %s", reason)
                return
            except Rejected as reason:  # the core asks another one next
                _log.info("nobody took over from this node, which stops: %s", reason)

    def _makes_the_time(self) -> bool:
        state = self.core.state
        return (
            state.role is Role.LEADER
            and state.log.term_at(Index(self.machine.applied_index)) == state.term
        )

    def _heed_fence(self) -> None:
        """It may be up from the start."""
        self.fence.when_raised(self._on_fence)
        self.fence.when_lowered(self._on_fence_lowered)
        self.state_check.recall()

    def _is_connected(self, member: NodeId) -> bool:
        return self._ports.peers.level_max_of(member) > 0

    def _on_fence(self) -> None:
        self.fitness.judge()
        self.give_up_requests()

    def _on_fence_lowered(self) -> None:
        self.fitness.judge()
        if self.guard.own.readiness.is_stopping:
            return
        self.proposals.reopen()
        self.reads.reopen()
        self.hub.reopen()

    # --- parts -------------------------------------------------------------------------

    def _snapshot_taker(self) -> SnapshotTaker:
        return SnapshotTaker(
            self.options,
            self.core,
            self.machine,
            store=self._ports.snapshots,
            clock=self._ports.clock,
            metrics=self._metrics.state,
            taken=self._on_snapshot,
            freezing=self._freezing,
        )

    def _on_snapshot(self, snapshot: Snapshot) -> None:
        """The core keeps some entries for followers, the disk what the older snapshot lacks."""
        self._offer(snapshot)
        oldest = self._ports.snapshots.oldest
        if oldest is not None:
            # A failure shows at the next append: the log reports the first one for ever.
            released = self._ports.log.release(oldest.last.index)
            released.add_done_callback(lambda done: done.cancelled() or done.exception())

    def _offer(self, snapshot: Snapshot) -> None:
        self.driver.offer(snapshot, self._log_memory.keep_from(snapshot))

    def _snapshot_collector(self) -> SnapshotReceiver:
        return SnapshotReceiver(
            self.core,
            self.machine,
            log=self._ports.log,
            store=self._ports.snapshots,
            peers=self._ports.peers,
            clock=self._ports.clock,
            metrics=self._metrics.state,
            install=lambda *loaded: self.driver.install(*loaded),  # noqa: PLW0108 - made later
            freezing=self._freezing,
        )

    def _state_check(self) -> StateComparison:
        check = StateComparison(
            self.core,
            self.machine,
            peers=self._ports.peers,
            fence=self.fence,
            mark=self._ports.state_mark,
            metrics=self._metrics.state,
            name_of=self._ports.name_of,
            interval_s=self.options.state_check_interval_s,
        )
        check.restored()
        return check

    def _periodic_work(self) -> PeriodicWork:
        options, core, clock = self.options, self.core, self._ports.clock
        roles = RoleHistory(core.state, clock)
        own_report = OwnReport(self, roles, clock, self._ports.host)
        return PeriodicWork(
            core=core,
            peers=self._ports.peers,
            empty_batches=EmptyBatches(
                options,
                self.machine,
                stamps=self.stamps,
                leadership=self.leadership,
                wake=self.turns.ask,
            ),
            stall=self.stall,
            monitor=self._monitor,
            lease_grace=LeaseGrace(options, self.log_time, self.machine, clock),
            changes=self.membership_changes,
            handover=self.handover,
            introduction=SelfIntroduction(
                options,
                self.machine,
                proposals=self.proposals,
                leadership=self.leadership,
                fence=self.fence,
                clock=clock,
            ),
            first_revision=FirstRevision(
                options,
                self.machine,
                proposals=self.proposals,
                leadership=self.leadership,
                clock=clock,
            ),
            availability=self.availability,
            cut_off=CutOff(core, self.leadership, self.stall, self.hub),
            token_uses=TokenUses(options, self.machine, self.proposals, self.hub, clock),
            format_level=FormatLevel(
                options,
                core,
                self.machine,
                leadership=self.leadership,
                peers=self._ports.peers,
                clock=clock,
            ),
            full_store=FullStore(options, core, self.machine, self.leadership),
            sender=SnapshotSender(
                core,
                store=self._ports.snapshots,
                peers=self._ports.peers,
                metrics=self._metrics.state,
                take_another=self._taker.take_another,
            ),
            roles=roles,
            reports=Reports(core, self._ports.peers, own_report, clock),
        )

    def _driver(self, turns: Turns) -> Driver:
        return Driver(
            self.options,
            self.core,
            log=log_store(self._ports.tracing, self._ports.log),
            peers=self._ports.peers,
            applier=either(self._ports.tracing, Applier, TracedApplier)(
                self.machine,
                self.proposals,
                self.log_time,
                (
                    self.state_check,
                    self._taker,
                    self.periodic.empty_batches,
                    self._narrowing,
                    self.hub,
                    self._log_memory,
                ),
            ),
            proposals=self.proposals,
            reads=self.reads,
            leadership=self.leadership,
            collector=self._collector,
            state_check=self.state_check,
            periodic=self.periodic,
            fence=self.fence,
            observer=NodeObserver(self._metrics.raft, self._ports.name_of),
            timing=WaitTimes(self.core.state, self._metrics.replication, self._ports.clock),
            clock=self._ports.clock,
            stamps=self.stamps,
            turns=turns,
            gathering=self._gathering,
            tracing=self._ports.tracing,
        )

    def _proposals(self) -> Proposals:
        machine = self.machine
        return either(self._ports.tracing, Proposals, TracedProposals)(
            self.options,
            self._ports.clock,
            self.leadership,
            self._metrics.raft,
            self._gathering.came,
            answered=self._gathering.answered,
            checked_index=lambda: machine.applied_index if machine.users.counters.mode else None,
        )

    def _services(self) -> Services:
        parts = ServiceParts(
            options=self.options,
            core=self.core,
            machine=self.machine,
            proposals=self.proposals,
            reads=self.reads,
            leadership=self.leadership,
            first_revision=self.periodic.first_revision,
            changes=self.membership_changes,
            handover=self.handover,
            fence=self.fence,
            stall=self.stall,
            availability=self.availability,
            hub=self.hub,
            narrowing=self._narrowing,
            backups=self._backups,
            drain=Drain(self._ports.clock),
            reports=self.periodic.reports,
            log_time=self.log_time,
            peers=self._ports.peers,
            clock=self._ports.clock,
            name_of=self._ports.name_of,
        )
        return Services(parts, self._ports.audit)


def core_options(options: NodeOptions, *, has_run: bool = False) -> CoreOptions:
    return CoreOptions(
        node=options.member,
        heartbeat_ticks=options.heartbeat_ticks,
        election_ticks_min=options.election_ticks_min,
        election_ticks_max=options.election_ticks_max,
        has_run=has_run,
    )


# --- metric_samples:
# Where a member stands at the moment of a scrape.

BACKUP_KEY = b"_backups/last"
"""An ordinary key, where whoever makes backups notes the last one."""

_backup_decoder = msgspec.json.Decoder(BackupSample)


def show_member(member: Member, metrics: MemberMetrics, name_of: Callable[[str], str]) -> None:
    """Let a scrape read what ``member`` knows; ``name_of``: SELF_ID of a member, or its id."""
    metrics.node.sample_from(lambda: _node_sample(member, name_of))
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
        backup=last_backup(machine),
    )


def last_backup(machine: StateMachine) -> BackupSample | None:
    """None without one, and for what is no such note: any client may write there."""
    record = machine.get(BACKUP_KEY)
    if record is None or record.content_type:
        return None
    try:
        return _backup_decoder.decode(record.value)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):  # the last: nested too deep
        return None
