"""Background work that the driver runs on each tick.

This module has the tasks that write to the log on the node's own behalf: creating the first
revision, raising the format level, and registering this member. ``PeriodicWork`` runs them,
together with the periodic tasks of the other components.
"""

from msgspec import Struct

from kvorum.node.auth.login import TokenUsage
from kvorum.node.bootstrap.cluster_uid import ClusterUid
from kvorum.node.bootstrap.first_revision import FirstRevision
from kvorum.node.bootstrap.format_level import FormatLevel
from kvorum.node.bootstrap.introduction import SelfIntroduction
from kvorum.node.consensus.applier import LogMemory
from kvorum.node.consensus.latency import LatencyMonitor, StallDetector
from kvorum.node.consensus.log_time import EmptyBatches, LeaseGrace
from kvorum.node.consensus.membership import LeadershipTransfer, MembershipChanges
from kvorum.node.consensus.snapshots import SnapshotSender
from kvorum.node.integrity.progress import ProgressTracker
from kvorum.node.integrity.quarantine import Quarantine
from kvorum.node.kv.watches.hub import IsolationMonitor
from kvorum.node.limits.limit_monitor import LimitMonitor
from kvorum.node.limits.quota import FullStore
from kvorum.node.status.overview import RoleHistory
from kvorum.node.status.readiness import Availability
from kvorum.raft.membership import Membership
from kvorum.raft.messages import Ready


class PeriodicWork(Struct, eq=False, kw_only=True):
    """The components with background work. The driver calls only the methods of this class."""

    empty_batches: EmptyBatches
    stall: StallDetector
    monitor: LatencyMonitor
    lease_grace: LeaseGrace
    changes: MembershipChanges
    handover: LeadershipTransfer
    introduction: SelfIntroduction
    format_level: FormatLevel
    cluster_uid: ClusterUid
    full_store: FullStore
    first_revision: FirstRevision
    availability: Availability
    cut_off: IsolationMonitor
    token_uses: TokenUsage
    sender: SnapshotSender
    roles: RoleHistory
    quarantine: Quarantine
    progress: ProgressTracker
    log_memory: LogMemory
    limits: LimitMonitor

    def tick(self, late_s: float) -> None:
        """Run all periodic tasks. ``late_s`` is how late the event loop is for this tick."""
        self.quarantine.tick()
        self.progress.tick()
        self.stall.tick(late_s)
        self.monitor.tick(self.stall.writing_s())
        self.lease_grace.tick(latency_s=self.monitor.commit_s, waiting_s=self.monitor.commit_wait_s)
        self.limits.tick()
        self.empty_batches.tick()
        self.changes.expire()
        self.sender.tick()
        self.introduction.tick()
        self.format_level.tick()
        self.cluster_uid.tick()
        self.full_store.tick()
        self.first_revision.tick()
        self.availability.tick()
        self.cut_off.tick()
        self.token_uses.tick()
        self.log_memory.tick()
        self.roles.update()

    def on_ready(self, ready: Ready) -> None:
        """Pass on the core's output that concerns roles, membership changes and snapshots."""
        if ready.events:
            self.roles.update()
        for receipt in ready.receipts:
            self.changes.on_receipt(receipt)
        for wanted in ready.chunks_wanted:
            self.sender.want(wanted)

    def on_membership(self, membership: Membership) -> None:
        self.progress.forget_removed(membership.members)

    def settle(self) -> None:
        """Respond to the membership changes and the leadership transfer that have ended."""
        if self.changes.pending or self.handover.waiting:
            self.changes.settle()
            self.handover.settle()

    def close(self) -> None:
        self.changes.close()
        self.handover.close()
