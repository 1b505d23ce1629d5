"""What all services of a node stand on."""

from collections.abc import Callable

from msgspec import Struct

from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.apply.log_time import LogTime
from kvorum.node.cluster.first_revision import FirstRevision
from kvorum.node.cluster.leader_handover import LeaderHandover
from kvorum.node.cluster.membership_changes import MembershipChanges
from kvorum.node.health.availability import Availability
from kvorum.node.health.drain import Drain
from kvorum.node.health.fence import Fence
from kvorum.node.health.known_leader import KnownLeader
from kvorum.node.health.stall_detector import StallDetector
from kvorum.node.options import NodeOptions
from kvorum.node.overview.reports import Reports
from kvorum.node.ports import Clock, Peers
from kvorum.node.reads.linearizable import LinearizableReads
from kvorum.node.snapshots.backup import Backups
from kvorum.node.users.narrowing import Narrowing
from kvorum.node.watches.hub import WatchHub
from kvorum.node.writes.proposals import Proposals
from kvorum.raft.core import Core


class ServiceParts(Struct, frozen=True, kw_only=True):
    options: NodeOptions
    core: Core
    machine: StateMachine
    proposals: Proposals
    reads: LinearizableReads
    leadership: KnownLeader
    first_revision: FirstRevision
    changes: MembershipChanges
    handover: LeaderHandover
    fence: Fence
    stall: StallDetector
    availability: Availability
    hub: WatchHub
    narrowing: Narrowing
    backups: Backups
    drain: Drain
    reports: Reports
    log_time: LogTime
    peers: Peers
    clock: Clock
    name_of: Callable[[str], str]
