"""The complete set of a node's Prometheus metrics.

Each topic takes its registry as an argument, so one process can run several nodes. Names follow the
Prometheus conventions: base units, and ``_total`` only for counters. Label values come from fixed
lists, the membership, or the largest few of a kind, so cardinality is bounded.

State that the node has anyway, such as its term, indexes and queue lengths, is read at scrape time.
Counters are updated on the event loop, without locks.
"""

from prometheus_client import CollectorRegistry

from kvorum.telemetry.metrics.meters import Topic
from kvorum.telemetry.metrics.mirrors import MirrorMetrics
from kvorum.telemetry.metrics.process import (
    AuditMetrics,
    GcPauses,
    LimitMetrics,
    LoopLag,
    ProcessMetrics,
    SpanMetrics,
    TlsMetrics,
)
from kvorum.telemetry.metrics.raft import NodeMetrics, PeerMetrics, RaftMetrics, ReplicationMetrics
from kvorum.telemetry.metrics.requests import ClientMetrics, GrpcMetrics, RestMetrics, UserMetrics
from kvorum.telemetry.metrics.sharing import SharingMetrics
from kvorum.telemetry.metrics.store import (
    DiskMetrics,
    RepairMetrics,
    ScrubMetrics,
    StateMetrics,
    StoreMetrics,
    WatchMetrics,
)


class MemberMetrics:
    """The metrics of a member that do not depend on its front ends, network or disk."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self.node = NodeMetrics(registry)
        self.raft = RaftMetrics(registry)
        self.replication = ReplicationMetrics(registry)
        self.store = StoreMetrics(registry)
        self.sharing = SharingMetrics(registry)
        self.watches = WatchMetrics(registry)
        self.mirrors = MirrorMetrics(registry)
        self.limits = LimitMetrics(registry)
        self.users = UserMetrics(registry)
        self.state = StateMetrics(registry)
        self.scrub = ScrubMetrics(registry)
        self.repairs = RepairMetrics(registry)

    @property
    def topics(self) -> tuple[Topic, ...]:
        return (
            self.node,
            self.raft,
            self.replication,
            self.store,
            self.sharing,
            self.watches,
            self.mirrors,
            self.users,
            self.state,
            self.scrub,
            self.repairs,
            self.limits,
        )


class ServiceMetrics:
    """All metrics of one node, registered on ``registry``. They can be created without a node.

    Sampled metrics have no series until they are given a source.
    """

    def __init__(
        self, registry: CollectorRegistry, *, version: str, machine: str = "", zone: str = ""
    ) -> None:
        self.member = MemberMetrics(registry)
        self.disk = DiskMetrics(registry)
        self.peers = PeerMetrics(registry)
        self.rest = RestMetrics(registry)
        self.grpc = GrpcMetrics(registry)
        self.clients = ClientMetrics(registry)
        self.tls = TlsMetrics(registry)
        self.audit = AuditMetrics(registry)
        self.spans = SpanMetrics(registry)
        self.loop_lag = LoopLag(registry)
        self.gc_pauses = GcPauses(registry)
        self.process = ProcessMetrics(registry, version=version, machine=machine, zone=zone)

    @property
    def topics(self) -> tuple[Topic, ...]:
        """All groups of metrics, in the order in which they are documented."""
        return (
            *self.member.topics,
            self.disk,
            self.peers,
            self.rest,
            self.grpc,
            self.clients,
            self.tls,
            self.audit,
            self.spans,
            self.loop_lag,
            self.gc_pauses,
            self.process,
        )
