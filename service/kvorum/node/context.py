"""What all services of a node stand on."""

from collections.abc import Callable

from msgspec import Struct

from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.auth.tracking import Narrowing
from kvorum.node.health import Availability, Drain
from kvorum.node.housekeeping import FirstRevision
from kvorum.node.latency import StallDetector
from kvorum.node.leader import Fence, KnownLeader
from kvorum.node.linearizable import LinearizableReads
from kvorum.node.log_time import LogTime
from kvorum.node.membership import LeaderHandover, MembershipChanges
from kvorum.node.options import NodeOptions
from kvorum.node.overview import Reports
from kvorum.node.ports import Clock, Peers
from kvorum.node.proposals import Proposals
from kvorum.node.snapshots import Backups
from kvorum.node.watches.hub import WatchHub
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
