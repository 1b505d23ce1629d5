"""What a node looks after between requests, tick by tick and turn by turn."""

from msgspec import Struct

from kvorum.node.apply.empty_batches import EmptyBatches
from kvorum.node.apply.log_time import LeaseGrace
from kvorum.node.cluster.first_revision import FirstRevision
from kvorum.node.cluster.format_level import FormatLevel
from kvorum.node.cluster.leader_handover import LeaderHandover
from kvorum.node.cluster.membership_changes import MembershipChanges
from kvorum.node.cluster.self_introduction import SelfIntroduction
from kvorum.node.health.availability import Availability
from kvorum.node.health.full_store import FullStore
from kvorum.node.health.latency import LatencyMonitor
from kvorum.node.health.stall_detector import StallDetector
from kvorum.node.overview.reports import Reports
from kvorum.node.overview.role_history import RoleHistory
from kvorum.node.ports import Peers
from kvorum.node.snapshots.sender import SnapshotSender
from kvorum.node.users.token_uses import TokenUses
from kvorum.node.watches.cut_off import CutOff
from kvorum.raft.core import Core
from kvorum.raft.membership import Membership


class PeriodicWork(Struct, eq=False, kw_only=True):
    """Called by the driver, which uses some of the parts itself."""

    core: Core
    peers: Peers
    empty_batches: EmptyBatches
    stall: StallDetector
    monitor: LatencyMonitor
    lease_grace: LeaseGrace
    changes: MembershipChanges
    handover: LeaderHandover
    introduction: SelfIntroduction
    format_level: FormatLevel
    full_store: FullStore
    first_revision: FirstRevision
    availability: Availability
    cut_off: CutOff
    token_uses: TokenUses
    sender: SnapshotSender
    roles: RoleHistory
    reports: Reports
    _membership: Membership | None = None  # as last told to the transport

    def tick(self, late_s: float) -> None:
        """Time passed; ``late_s``: by how much the event loop came too late."""
        self.stall.look(late_s)
        self.monitor.tick(self.stall.writing_s())
        self.lease_grace.tick(latency_s=self.monitor.commit_s, waiting_s=self.monitor.commit_wait_s)
        self.empty_batches.tick()
        self.changes.expire()
        self.sender.look()
        is_member = self.core.state.node in self.core.membership.members
        self.introduction.look(is_member=is_member)
        self.format_level.look()
        self.full_store.look()
        self.first_revision.look()
        self.availability.look()
        self.cut_off.look()
        self.token_uses.look()

    def note_membership(self) -> None:
        """Tell the transport who belongs to the cluster, if that changed."""
        core = self.core
        if core.membership is not self._membership:
            self._membership = core.membership
            self.peers.set_members(core.state.memberships.latest_index, core.membership.members)

    def settle(self) -> None:
        """End of a turn: note what is now true, and answer whoever waits for it."""
        self.changes.settle()
        self.handover.settle()
        self.roles.look()

    def close(self) -> None:
        self.changes.close()
        self.handover.close()
