"""What a node counts about itself, for Prometheus.

Every topic takes the registry that it reports to; none is global, so one process can hold
several nodes. Names follow the Prometheus conventions: base units, ``_total`` for counters
only. Label values come from fixed lists or the cluster's members, so their number is bounded.

What a node knows anyway (its term, its indexes, its queues) is read when somebody scrapes, and
costs nothing in between. Whatever is counted is counted on the event loop, without locks.
"""

from prometheus_client import CollectorRegistry

from kvorum.telemetry.metrics.meters import Topic
from kvorum.telemetry.metrics.process import (
    AuditMetrics,
    GcPauses,
    LoopLag,
    ProcessMetrics,
    SpanMetrics,
    TlsMetrics,
)
from kvorum.telemetry.metrics.raft import NodeMetrics, PeerMetrics, RaftMetrics, ReplicationMetrics
from kvorum.telemetry.metrics.requests import ClientMetrics, GrpcMetrics, RestMetrics, UserMetrics
from kvorum.telemetry.metrics.store import DiskMetrics, StateMetrics, StoreMetrics, WatchMetrics


class MemberMetrics:
    """What a member counts by itself, whatever front ends, network and disk it has."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self.node = NodeMetrics(registry)
        self.raft = RaftMetrics(registry)
        self.replication = ReplicationMetrics(registry)
        self.store = StoreMetrics(registry)
        self.watches = WatchMetrics(registry)
        self.users = UserMetrics(registry)
        self.state = StateMetrics(registry)

    @property
    def topics(self) -> tuple[Topic, ...]:
        store = self.store, self.watches, self.users, self.state
        return self.node, self.raft, self.replication, *store


class ServiceMetrics:
    """Every metric of one node, on ``registry``; nothing of it needs a node to run.

    What is sampled shows no series before it has a source.
    """

    def __init__(self, registry: CollectorRegistry, *, version: str) -> None:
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
        self.process = ProcessMetrics(registry, version=version)

    @property
    def topics(self) -> tuple[Topic, ...]:
        """In the order in which people should read them."""
        fronts = self.rest, self.grpc, self.clients, self.tls, self.audit, self.spans
        process = self.loop_lag, self.gc_pauses, self.process
        return *self.member.topics, self.disk, self.peers, *fronts, *process
