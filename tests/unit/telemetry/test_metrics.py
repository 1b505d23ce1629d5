"""Recorded metrics appear in a scrape, with names that follow the Prometheus conventions."""

import asyncio
import gc
import re
from collections import Counter
from collections.abc import Callable, Iterator
from typing import get_args

import msgspec
import pytest
from prometheus_client import CollectorRegistry
from prometheus_client.exposition import choose_encoder

from kvorum.node.kv.watches.watch import EndReason
from kvorum.raft.messages import Event, EventKind
from kvorum.raft.types import Term
from kvorum.rest.middleware import OTHER, RestObserver, method_label
from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from kvorum.telemetry.metrics.meters import Label, Topic, VisibleMetrics
from kvorum.telemetry.metrics.process import GcPauses, LoopLag, ProcessMetrics
from kvorum.telemetry.metrics.raft import (
    Follower,
    NodeMetrics,
    NodeSample,
    PeerMetrics,
    RaftMetrics,
    ReplicationMetrics,
    ReplicationSample,
)
from kvorum.telemetry.metrics.requests import GrpcMetrics, RestMetrics
from kvorum.telemetry.metrics.store import (
    BackupSample,
    DiskMetrics,
    DiskSample,
    StoreMetrics,
    StoreSample,
)
from kvorum.transport.hello import RejectionKind
from kvorum.transport.options import DropReason
from kvorum.transport.server import MALFORMED
from tests.support.virtual_time import in_virtual_time

# --- Node metrics ----------------------------------------------------------------------------

SAMPLE = NodeSample(
    term=3,
    commit_index=10,
    applied_index=9,
    first_index=2,
    last_index=12,
    log_memory_bytes=4096,
    leader="Node-1",
    is_leader=True,
    is_learner=False,
    is_read_replica=False,
    has_leader=True,
    is_serving=True,
    is_disk_stalled=False,
    is_committing_early=False,
    election_timeout_seconds=0.7,
    request_timeout_seconds=5.0,
    voters=3,
    learners=1,
    active_voters=3,
    quorum_margin=1,
    proposals_pending=4,
    reads_pending=5,
    users_mode=2,
)
STORE = StoreSample(
    keys=6,
    store_bytes=700,
    revision=8,
    outcomes=11,
    store_is_full=False,
    store_quota_bytes=1 << 31,
    leases=2,
    compacted_revision=1,
    history_revisions=7,
    history_bytes=900,
    format_level=4,
    backup=BackupSample(1_800_000_000.5, 7, 4096),
)
DISK = DiskSample(
    wal_size_bytes=64,
    data_free_bytes=1000,
    data_size_bytes=2000,
    snapshot_last_index=5,
    snapshot_last_timestamp_seconds=1_800_000_000.25,
)
REPLICATION = ReplicationSample({"b:1": "Node-2"}, (Follower("Node-2", 3, 2),))


@pytest.fixture
def registry() -> CollectorRegistry:
    return CollectorRegistry()


def value(registry: CollectorRegistry, name: str, **labels: str) -> float | None:
    return registry.get_sample_value(name, labels)


def everything(registry: CollectorRegistry) -> ServiceMetrics:
    """Return metrics in which every family has at least one sample."""
    metrics = ServiceMetrics(registry, version="1.2.3")
    metrics.member.node.sample_from(lambda: SAMPLE)
    metrics.member.store.sample_from(lambda: STORE)
    metrics.member.replication.sample_from(lambda: REPLICATION)
    metrics.member.replication.round_trips("b:1").observe(0.001)
    metrics.member.watches.ended.inc("closed")
    metrics.disk.sample_from(lambda: DISK)
    metrics.rest.request("/key/{key}", "POST", 200, 0.001)
    metrics.peers.sent("a:1", 1, 1)
    metrics.peers.dropped("a:1", 1, "queue-full")
    metrics.peers.rejected("handshake")
    metrics.grpc.completed("a.B/C", "OK", 0.001)
    metrics.grpc.opened("a.B/D")
    return metrics


def test_names_follow_the_conventions(registry: CollectorRegistry) -> None:
    everything(registry)
    families = list(registry.collect())
    own = [family for family in families if family.name.startswith("kvorum_")]
    assert len(own) > 25
    for family in families:
        foreign = family.name.startswith(("process_", "python_"))
        assert foreign or family in own, family.name
        for sample in family.samples:
            if not sample.name.endswith("_created"):  # counters and histograms have it
                assert sample.name.endswith("_total") == (family.type == "counter"), sample.name
    for family in own:
        assert len(family.documentation) > 10, family.name
        assert family.documentation.endswith("."), family.name
        units = ("_seconds", "_entries", "_commands")
        assert family.type != "histogram" or family.name.endswith(units), family.name
        assert not family.name.endswith(("_ms", "_us", "_kb", "_count")), family.name


def test_everything_is_valid_in_both_formats(registry: CollectorRegistry) -> None:
    everything(registry)
    for accept in ("text/plain", "application/openmetrics-text; version=1.0.0"):
        encode, content_type = choose_encoder(accept)
        assert content_type.startswith(accept.partition(";")[0])
        lines = encode(registry).decode().splitlines()
        helped = [line for line in lines if line.startswith("# HELP kvorum_")]
        assert len(helped) == len(set(helped)) > 25
        assert "kvorum_term 3.0" in lines


def test_node_gauges_are_read_at_each_scrape(registry: CollectorRegistry) -> None:
    samples = iter([SAMPLE, msgspec.structs.replace(SAMPLE, term=4, is_leader=False)])
    NodeMetrics(registry).sample_from(lambda: next(samples))
    first, second = (
        {family.name: family.samples[0].value for family in registry.collect()} for _ in range(2)
    )
    numbers = msgspec.structs.asdict(SAMPLE) | {"leader": 1}
    assert first == {f"kvorum_{name}": float(number) for name, number in numbers.items()}
    assert (second["kvorum_term"], second["kvorum_is_leader"]) == (4, 0)


def test_control_characters_in_labels_are_escaped(registry: CollectorRegistry) -> None:
    class Prefixes(Topic):
        def _declare(self) -> None:
            self.counters("own_total", "Own.", Label("prefix", "any")).inc("a\x1b\r\u202e/")

    Prefixes(registry)
    (metric,) = VisibleMetrics(registry, lambda _: True).collect()
    assert [sample.labels for sample in metric.samples] == [{"prefix": r"a\x1b\r\u202e/"}]
    assert [metric.samples for metric in registry.collect()] == [[]], "it names keys"


def test_raft_counters(registry: CollectorRegistry) -> None:
    metrics = RaftMetrics(registry)
    for kind in EventKind:
        metrics.event(Event(kind, Term(2)))
    metrics.event(Event(EventKind.PRE_CAMPAIGN, Term(3)))
    metrics.leader_changes.inc()
    metrics.proposals_committed.inc(64)
    metrics.read_index_batch(0.003)
    elections = "kvorum_elections_total"
    assert value(registry, elections, kind="pre", cause="timeout") == 2
    assert value(registry, elections, kind="real", cause="timeout") == 1
    assert value(registry, "kvorum_leader_changes_total") == 1
    assert value(registry, "kvorum_proposals_committed_total") == 64
    assert value(registry, "kvorum_read_index_batches_total") == 1


@pytest.mark.parametrize("reason", ["no_leader", "overloaded", "unknown", "superseded"])
def test_failed_proposals_by_reason(registry: CollectorRegistry, reason: str) -> None:
    metrics = RaftMetrics(registry)
    assert value(registry, "kvorum_proposals_failed_total", reason=reason) == 0
    metrics.proposals_failed.inc(reason)
    metrics.proposals_failed.inc(reason, by=2)
    assert value(registry, "kvorum_proposals_failed_total", reason=reason) == 3


def test_wal_figures(registry: CollectorRegistry) -> None:
    metrics = DiskMetrics(registry)
    metrics.synced(0.00017, 4096, 3)
    metrics.synced(0.003, 100, 1)
    fsync = "kvorum_wal_fsync_duration_seconds"
    assert value(registry, f"{fsync}_bucket", le="0.00015") == 0
    assert value(registry, f"{fsync}_bucket", le="0.0002") == 1
    assert value(registry, f"{fsync}_count") == 2
    assert value(registry, "kvorum_wal_written_bytes_total") == 4196
    assert value(registry, "kvorum_wal_batch_entries_bucket", le="4.0") == 2


def test_requests_by_route_method_and_status(registry: CollectorRegistry) -> None:
    metrics = RestMetrics(registry)
    observer: RestObserver = metrics
    observer.request("/key/{key}", "POST", 200, 0.002)
    observer.request("/key/{key}", "POST", 200, 0.003)
    observer.request("/key/{key}", "POST", 503, 99.0)
    observer.request("other", "GET", 404, 0.0)
    post = {"route": "/key/{key}", "method": "POST"}
    assert value(registry, "kvorum_http_requests_total", status="200", **post) == 2
    assert value(registry, "kvorum_http_requests_total", status="503", **post) == 1
    duration = "kvorum_http_request_duration_seconds"
    assert value(registry, f"{duration}_bucket", le="0.002", **post) == 1  # Buckets are inclusive.
    assert value(registry, f"{duration}_bucket", le="8.0", **post) == 2
    assert value(registry, f"{duration}_bucket", le="+Inf", **post) == 3
    assert value(registry, f"{duration}_count", **post) == 3
    assert value(registry, f"{duration}_sum", **post) == pytest.approx(99.005)
    assert value(registry, f"{duration}_count", route="other", method="GET") == 1


def test_traffic_by_peer(registry: CollectorRegistry) -> None:
    metrics = PeerMetrics(registry)
    metrics.sent("a:1", 2, 300)
    metrics.sent("a:1", 1, 100)
    metrics.received("b:1", 5, 50)
    metrics.dropped("a:1", 7, DropReason.QUEUE_FULL)
    metrics.rejected("handshake")
    assert value(registry, "kvorum_peer_sent_messages_total", peer="a:1") == 3
    assert value(registry, "kvorum_peer_sent_bytes_total", peer="a:1") == 400
    assert value(registry, "kvorum_peer_received_messages_total", peer="b:1") == 5
    assert value(registry, "kvorum_peer_received_bytes_total", peer="b:1") == 50
    dropped = "kvorum_peer_dropped_messages_total"
    assert value(registry, dropped, peer="a:1", reason="queue-full") == 7
    assert value(registry, "kvorum_peer_refused_calls_total", kind="handshake") == 1


def test_connection_of_a_peer(registry: CollectorRegistry) -> None:
    def figures() -> list[float | None]:
        names = ["connected", "dials_total", "connections_total"]
        return [value(registry, f"kvorum_peer_{name}", peer="a:1") for name in names]

    metrics = PeerMetrics(registry)
    metrics.dialled("a:1")
    assert figures() == [0, 1, 0]
    metrics.connected("a:1", True)
    metrics.connected("a:1", True)
    assert figures() == [1, 1, 1]
    metrics.connected("a:1", False)
    metrics.connected("a:1", False)
    assert figures() == [0, 1, 1]
    metrics.dialled("a:1")
    metrics.connected("a:1", True)
    assert figures() == [1, 2, 2]


def test_gauges_without_a_source_have_no_samples(registry: CollectorRegistry) -> None:
    NodeMetrics(registry)
    DiskMetrics(registry).sample_from(lambda: DiskSample(wal_size_bytes=64))
    shown = {
        family.name for family in registry.collect() if family.type == "gauge" if family.samples
    }
    assert shown == {"kvorum_wal_size_bytes"}


def test_leader_only_metrics_have_no_series_on_followers(registry: CollectorRegistry) -> None:
    follower = msgspec.structs.replace(SAMPLE, active_voters=None, quorum_margin=None, leader="")
    NodeMetrics(registry).sample_from(lambda: follower)
    shown = {family.name for family in registry.collect() if family.samples}
    assert "kvorum_voters" in shown
    assert not shown & {"kvorum_active_voters", "kvorum_quorum_margin", "kvorum_leader"}


def test_the_last_backup(registry: CollectorRegistry) -> None:
    samples = iter([STORE, STORE, STORE, msgspec.structs.replace(STORE, backup=None)])
    StoreMetrics(registry).sample_from(lambda: next(samples))
    assert value(registry, "kvorum_backup_last_success_timestamp_seconds") == 1_800_000_000.5
    assert value(registry, "kvorum_backup_last_revision") == 7
    assert value(registry, "kvorum_backup_last_size_bytes") == 4096
    assert value(registry, "kvorum_backup_last_revision") is None


def test_the_disk(registry: CollectorRegistry) -> None:
    DiskMetrics(registry).sample_from(lambda: DISK)
    assert value(registry, "kvorum_wal_size_bytes") == 64
    assert value(registry, "kvorum_data_free_bytes") == 1000
    assert value(registry, "kvorum_data_size_bytes") == 2000
    assert value(registry, "kvorum_snapshot_last_index") == 5
    assert value(registry, "kvorum_snapshot_last_timestamp_seconds") == 1_800_000_000.25


def test_batches_and_reads(registry: CollectorRegistry) -> None:
    metrics = RaftMetrics(registry)
    metrics.batch_commands.observe(3)
    metrics.batch_commands.observe(1024)
    metrics.read_index_batch(0.003)
    metrics.reads_failed.inc("no_leader")
    metrics.event(Event(EventKind.CAMPAIGN, Term(2), is_transfer=True))
    assert value(registry, "kvorum_proposal_batch_commands_bucket", le="4.0") == 1
    assert value(registry, "kvorum_proposal_batch_commands_bucket", le="1024.0") == 2
    assert value(registry, "kvorum_proposal_batch_commands_sum") == 1027
    assert value(registry, "kvorum_read_index_duration_seconds_bucket", le="0.004") == 1
    assert value(registry, "kvorum_reads_failed_total", reason="no_leader") == 1
    assert value(registry, "kvorum_reads_failed_total", reason="overloaded") == 0
    assert value(registry, "kvorum_elections_total", kind="real", cause="transfer") == 1
    assert value(registry, "kvorum_elections_total", kind="real", cause="timeout") == 0


def test_peers_of_a_leader(registry: CollectorRegistry) -> None:
    metrics = ReplicationMetrics(registry)
    metrics.round_trips("b:1").observe(0.003)
    metrics.round_trips("c:1").observe(0.003)
    trips = "kvorum_peer_round_trip_seconds_count"
    metrics.sample_from(lambda: REPLICATION)
    assert value(registry, "kvorum_peer_match_lag_entries", peer="Node-2") == 3
    assert value(registry, "kvorum_peer_in_flight_messages", peer="Node-2") == 2
    assert value(registry, trips, peer="Node-2") == 1
    assert value(registry, trips, peer="c:1") is None  # No longer a member.
    metrics.sample_from(lambda: ReplicationSample({"c:1": "Node-3"}, ()))
    assert value(registry, trips, peer="Node-3") is None  # and was forgotten
    assert value(registry, "kvorum_peer_match_lag_entries", peer="Node-2") is None


def test_peers_are_shown_by_their_names(registry: CollectorRegistry) -> None:
    metrics = PeerMetrics(registry)
    metrics.name_by(lambda members: {member: f"name of {member}" for member in members})
    metrics.sent("a:1", 1, 10)
    metrics.dropped("a:1", 2, DropReason.QUEUE_FULL)
    metrics.dropped("b:1", 3, DropReason.QUEUE_FULL)
    assert value(registry, "kvorum_peer_sent_bytes_total", peer="name of a:1") == 10
    dropped = "kvorum_peer_dropped_messages_total"
    assert value(registry, dropped, peer="name of b:1", reason="queue-full") == 3
    metrics.removed("a:1")
    assert value(registry, "kvorum_peer_sent_bytes_total", peer="name of a:1") is None
    assert value(registry, dropped, peer="name of a:1", reason="queue-full") is None


def test_grpc_calls(registry: CollectorRegistry) -> None:
    metrics = GrpcMetrics(registry)
    metrics.completed("a.B/C", "OK", 0.003)
    metrics.completed("a.B/C", "UNAVAILABLE", 0.003)
    metrics.opened("a.B/D")
    metrics.opened("a.B/D")
    metrics.closed("a.B/D", "CANCELLED")
    metrics.unknown()
    requests = "kvorum_grpc_requests_total"
    assert value(registry, requests, method="a.B/C", code="OK") == 1
    assert value(registry, requests, method="a.B/C", code="UNAVAILABLE") == 1
    assert value(registry, requests, method="a.B/D", code="CANCELLED") == 1
    assert value(registry, requests, method="other", code="UNIMPLEMENTED") == 1
    assert value(registry, "kvorum_grpc_streams", method="a.B/D") == 1
    duration = "kvorum_grpc_request_duration_seconds"
    assert value(registry, f"{duration}_bucket", method="a.B/C", le="0.004") == 2
    assert value(registry, f"{duration}_count", method="a.B/D") is None


def test_grpc_calls_of_two_servers(registry: CollectorRegistry) -> None:
    """Both servers have the health service, so their counts must be added."""
    metrics = GrpcMetrics(registry)
    metrics.add_call_source(lambda: Counter({("a.B/C", "OK"): 2, ("e.F/G", "INTERNAL"): 3}))
    metrics.completed("a.B/C", "OK", 0.003)
    requests = "kvorum_grpc_requests_total"
    assert value(registry, requests, method="a.B/C", code="OK") == 3
    assert value(registry, requests, method="e.F/G", code="INTERNAL") == 3


@pytest.mark.parametrize(
    ("method", "code", "errors"),
    [
        ("kvorum.v1.Watch/Watch", "INTERNAL", 1),
        ("etcdserverpb.KV/Put", "UNKNOWN", 1),
        ("etcdserverpb.KV/Txn", "DEADLINE_EXCEEDED", 1),
        ("etcdserverpb.Lease/LeaseGrant", "UNAVAILABLE", 1),
        ("etcdserverpb.KV/Range", "OUT_OF_RANGE", 0),
        ("etcdserverpb.Lease/LeaseKeepAlive", "UNAVAILABLE", 1),
        ("etcdserverpb.Auth/Authenticate", "DEADLINE_EXCEEDED", 1),
        ("v3lockpb.Lock/Lock", "UNAVAILABLE", 1),
        ("etcdserverpb.Watch/Watch", "CANCELLED", 0),
        ("raft_protocol.RaftService/Stream", "UNAVAILABLE", 0),
        ("v3electionpb.Election/Leader", "UNKNOWN", 0),
        ("v3lockpb.Lock/Lock", "DEADLINE_EXCEEDED", 0),
    ],
)
def test_grpc_server_errors_exclude_normal_endings(
    registry: CollectorRegistry, method: str, code: str, errors: int
) -> None:
    metrics = GrpcMetrics(registry)
    metrics.expect([method])
    assert value(registry, "kvorum_grpc_server_errors_total", method=method) == 0
    metrics.add_call_source(lambda: Counter({(method, code): 1}))
    assert value(registry, "kvorum_grpc_server_errors_total", method=method) == errors
    if method.startswith(("etcd", "v3")):
        assert value(registry, "kvorum_etcd_calls_total", error=code if errors else "none") == 1


def test_http_responses_add_up_all_routes_except_probes_and_waits(
    registry: CollectorRegistry,
) -> None:
    metrics = RestMetrics(registry)
    for route in ("/txn", "/leases", "/readyz"):
        metrics.request(route, "POST", 503, 0.1)
    assert value(registry, "kvorum_http_responses_total", status="503") == 2
    for route in ("/key/{key}", "/locks/{name}"):
        metrics.request(route, "POST", 499, 0.1)
    assert value(registry, "kvorum_http_responses_total", status="499") == 1


def test_the_dropped_messages_of_a_link_start_at_zero(registry: CollectorRegistry) -> None:
    PeerMetrics(registry).dialled("a:1")
    name = "kvorum_peer_dropped_messages_total"
    for reason in DropReason:
        peer = "" if reason in (DropReason.DISOWNED, DropReason.UNKNOWN_PEER) else "a:1"
        assert value(registry, name, peer=peer, reason=reason) == 0


def labels_of(metrics: ServiceMetrics, name: str, label: str) -> set[str]:
    """Return the values that a label's description lists."""
    [family] = [one for topic in metrics.topics for one in topic.families if one.name == name]
    [values] = [one.values for one in family.labels if one.name == label]
    return set(re.findall(r"`([^`]*)`", values))


def test_the_descriptions_name_all_values_that_code_uses(registry: CollectorRegistry) -> None:
    metrics = ServiceMetrics(registry, version="1.2.3")
    kinds = labels_of(metrics, "kvorum_peer_refused_calls_total", "kind")
    assert kinds == {MALFORMED, *RejectionKind}
    reasons = labels_of(metrics, "kvorum_peer_dropped_messages_total", "reason")
    assert reasons == set(DropReason)
    ends = labels_of(metrics, "kvorum_watches_ended_total", "reason")
    assert ends == set(get_args(EndReason.__value__))
    methods = labels_of(metrics, "kvorum_http_requests_total", "method")
    assert {method for method in methods if method_label(method) == method} == methods
    assert OTHER in methods


# --- Event loop lag --------------------------------------------------------------------------


class Steps:
    """A clock that returns ``times_s`` in order, and then sets ``done`` and stops."""

    def __init__(self, *times_s: float) -> None:
        self._times_s = list(times_s)
        self.done = asyncio.Event()

    def __call__(self) -> float:
        if len(self._times_s) > 1:
            return self._times_s.pop(0)
        self.done.set()
        return self._times_s[0]


async def measure(registry: CollectorRegistry, clock: Steps, interval_s: float) -> None:
    task = asyncio.create_task(LoopLag(registry, interval_s=interval_s, clock_s=clock).run())
    async with asyncio.timeout(10):
        await clock.done.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


@in_virtual_time
async def test_lag_is_what_a_sleep_took_beyond_its_interval() -> None:
    registry = CollectorRegistry()
    interval_s = 1 / 1024
    # on time, 0.3 s late, and then early, as a coarse timer may be
    clock = Steps(0, interval_s, 1, 1.3 + interval_s, 2, 2, 3)
    await measure(registry, clock, interval_s)
    figure: Callable[..., float | None] = registry.get_sample_value
    lag = "kvorum_event_loop_lag_seconds"
    count, short = figure(f"{lag}_count"), figure(f"{lag}_bucket", {"le": "0.001"})
    assert count is not None
    assert count >= 3
    assert figure(f"{lag}_sum") == pytest.approx(0.3)
    assert short == figure(f"{lag}_bucket", {"le": "0.25"}) == count - 1
    assert figure(f"{lag}_bucket", {"le": "0.5"}) == count


# --- Version, process and garbage collection -------------------------------------------------


def test_build_and_process_are_reported(registry: CollectorRegistry) -> None:
    ProcessMetrics(registry, version="1.2.3")
    assert registry.get_sample_value("kvorum_build_info", {"version": "1.2.3"}) == 1
    resident = registry.get_sample_value("process_resident_memory_bytes")
    assert resident is not None
    assert resident > 1_000_000
    assert registry.get_sample_value("python_gc_collections_total", {"generation": "0"})


@pytest.fixture
def automatic_collections_off() -> Iterator[None]:
    gc.disable()
    yield
    gc.enable()


@pytest.mark.usefixtures("automatic_collections_off")
def test_pauses_are_measured_while_started(registry: CollectorRegistry) -> None:
    def figure(kind: str, **labels: str) -> float | None:
        return registry.get_sample_value(
            f"kvorum_gc_pause_seconds_{kind}", {"generation": "2", **labels}
        )

    times = iter([1.0, 1.02, 2.0, 2.3])
    pauses = GcPauses(registry, clock_s=lambda: next(times))
    gc.collect()
    assert figure("count") == 0
    pauses.start()
    gc.collect()
    gc.collect()
    pauses.stop()
    gc.collect()
    assert figure("count") == 2
    assert figure("sum") == pytest.approx(0.32)
    assert figure("bucket", le="0.025") == 1
