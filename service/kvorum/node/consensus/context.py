"""The objects that nearly every component of a node needs."""

from collections.abc import Callable
from dataclasses import dataclass, field

from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.leader import Fence, KnownLeader
from kvorum.node.consensus.timeline import Timeline
from kvorum.node.consensus.tracing import NodeTracing
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock, LogStore, Peers, SnapshotStore
from kvorum.raft.core import Core
from kvorum.telemetry.metrics.all_metrics import MemberMetrics


@dataclass(frozen=True, kw_only=True, slots=True)
class NodeContext:
    """The shared state of one node, and its ports to the disk, the network and the clock.

    ``Member`` creates it once and passes it to each component. No field is ever replaced (an
    installed snapshot is adopted by the same ``machine``), so components on the request path copy
    what they use into their own attributes.
    """

    options: NodeOptions
    core: Core
    machine: StateMachine
    leadership: KnownLeader
    fence: Fence
    clock: Clock
    peers: Peers
    log: LogStore
    snapshots: SnapshotStore
    metrics: MemberMetrics
    tracing: NodeTracing | None
    name_of: Callable[[str], str]
    """Return a member's SELF_ID, or its member id if the name is not known yet."""
    wake: Callable[[], None]
    """Schedule a step of the driver in the next iteration of the event loop."""
    timeline: Timeline = field(default_factory=Timeline)
