"""Translation of the settings into each component's options, and tracing set-up."""

import logging
import secrets
import socket
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from kvorum.node.consensus.log_time import RETRY_WINDOW_MS
from kvorum.node.options import INCARNATION_BITS, NodeOptions
from kvorum.raft.types import NodeId
from kvorum.rest.browser import BrowserRules, build_rules
from kvorum.rest.types import RestOptions
from kvorum.settings import Settings
from kvorum.settings.tracing import otlp_headers
from kvorum.storage.layout import Identity
from kvorum.telemetry.metrics.process import SpanMetrics
from kvorum.telemetry.spans import CollectorOptions, TracingOptions
from kvorum.transport.options import TransportOptions
from kvorum.util.addresses import is_loopback, is_wildcard, join_address, split_address

if TYPE_CHECKING:
    from kvorum.telemetry.otel import Tracing


_TICKS_PER_HEARTBEAT = 10
_RECONNECT_MS = (100, 1000)
_PROGRESS_INTERVAL_S = 1.0


def node_options(settings: Settings, identity: Identity, *, has_open_peers: bool) -> NodeOptions:
    tick_ms = max(1.0, settings.broadcast_time_ms / _TICKS_PER_HEARTBEAT)
    return NodeOptions(
        node_id=settings.self_id,
        cluster_id=identity.cluster_id,
        member=NodeId(identity.member_id),
        uid=identity.uid,
        initial_cluster_uid=identity.inherited_uid or settings.initial_cluster_uid,
        restore_origin=identity.restore_origin,
        incarnation=secrets.randbits(INCARNATION_BITS),
        internal_key=settings.executed_commands_key.encode(),
        tick_s=tick_ms / 1000,
        heartbeat_ticks=round(settings.broadcast_time_ms / tick_ms),
        election_ticks_min=round(settings.min_election_timeout_ms / tick_ms),
        election_ticks_max=round(settings.max_election_timeout_ms / tick_ms),
        request_timeout_s=settings.request_timeout_ms / 1000,
        pending_writes_max=settings.pending_writes_max,
        pending_bytes_max=settings.pending_bytes_max,
        pending_reads_max=settings.pending_reads_max,
        outcomes_count_max=settings.outcomes_count_max,
        outcomes_age_s_max=max(settings.outcomes_age_s_max, RETRY_WINDOW_MS // 1000),
        history_revisions_max=settings.history_revisions_max,
        history_age_s_max=settings.history_age_s_max,
        history_bytes_max=settings.history_bytes_max,
        history_age_s_min=_history_age_s_min(settings),
        history_recent_bytes_max=settings.history_recent_bytes_max,
        quota_bytes=settings.quota_bytes,
        has_memory_guard=settings.memory_guard,
        lease_checkpoint_s=settings.lease_checkpoint_ms / 1000,
        watchers_max=settings.watchers_max,
        watch_buffer_events_max=settings.watch_buffer_events_max,
        key_bytes_max=settings.key_bytes_max,
        value_bytes_max=settings.value_bytes_max,
        snapshot_entries=settings.snapshot_entries,
        snapshot_bytes=settings.snapshot_bytes,
        snapshot_keep_entries=settings.snapshot_keep_entries,
        state_check_interval_s=settings.state_check_interval_s,
        scrub_interval_s=settings.scrub_interval_s,
        progress_interval_s=_PROGRESS_INTERVAL_S,
        token_ttl_s=settings.token_ttl_s,
        stale_rights_s_max=settings.stale_rights_s_max,
        user_requests_per_s_max=settings.user_requests_per_s_max,
        user_watches_max=settings.user_watches_max,
        waits_for_all_nodes=settings.wait_for_all_nodes,
        begins_with_users=settings.auth_setup_dir is not None,
        allows_anonymous=settings.allow_anonymous,
        has_open_peers=has_open_peers,
        has_peer_tls=settings.peer_tls_mode != "off",
        has_client_ca=settings.tls_client_ca_file is not None,
        requires_client_certificate=settings.tls_client_cert_required,
        begins_at_one=bool(settings.etcd_address),
        etcd_address=_advertised_address(settings),
        is_read_replica=settings.read_replica,
        slow_request_s=settings.slow_request_ms / 1000,
        slow_request_bytes=settings.slow_request_bytes,
        slow_request_keys=settings.slow_request_keys,
    )


def _history_age_s_min(settings: Settings) -> int:
    """Return the history's minimum age. A limit that an operator has lowered stays strict."""
    is_lowered = any(
        getattr(settings, name) < Settings.model_fields[name].default
        for name in ("history_revisions_max", "history_bytes_max")
    )
    is_set = "history_age_s_min" in settings.model_fields_set
    return 0 if is_lowered and not is_set else settings.history_age_s_min


def _advertised_address(settings: Settings) -> str:
    """Return the etcd address for clients. The host of SELF_ADDRESS replaces a wildcard."""
    if not settings.etcd_address:
        return ""
    host, port = split_address(settings.etcd_advertise_address or settings.etcd_address)
    if is_wildcard(host):
        host = split_address(settings.self_address)[0]
    return join_address(host, port)


def transport_options(
    settings: Settings,
    identity: Identity,
    members: tuple[NodeId, ...],
    version: str,
    *,
    descriptors: int,
) -> TransportOptions:
    """Build the transport's options.

    ``members`` is the membership at start-up, ``version`` is this release, and ``descriptors`` is
    the number of file descriptors that the peer port may use.
    """
    return TransportOptions(
        self_address=settings.self_address,
        listen_address=settings.listen_address,
        peer_alias=settings.peer_alias,
        node_id=settings.self_id,
        member_id=NodeId(identity.member_id),
        uid=identity.uid,
        cluster_id=identity.cluster_id,
        members=members,
        executed_commands_key=settings.executed_commands_key,
        other_nodes=settings.other_nodes,
        watch_streams_max=settings.watchers_max,
        connections_max=max(1, descriptors // 4),
        etcd_address=_advertised_address(settings),
        release=version,
        asks_to_join=settings.read_replica,
        reconnect_max_ms=_reconnect_ms(settings),
    )


def _reconnect_ms(settings: Settings) -> int:
    """Return the longest delay between attempts to dial a peer.

    It is below the election timeout, so that a node that lost its disk hears from its cluster
    before it elects itself.
    """
    least, most = _RECONNECT_MS
    return min(most, max(least, settings.min_election_timeout_ms * 9 // 10))


def listener_rules(settings: Settings, address: str) -> BrowserRules:
    """Build the Host and Origin rules for the port that listens on ``address``."""
    addresses = (settings.self_address, address, settings.etcd_advertise_address)
    own = [split_address(each)[0] for each in addresses if each]
    own += filter(None, (socket.gethostname(), urlsplit(settings.rest_url).hostname))
    listens_on = split_address(address)[0]
    return build_rules(listens_on, own, settings.allowed_hosts, settings.allowed_origins)


def machine_name(settings: Settings) -> str:
    """Return the name of this node's machine, or "" if it is unknown, as in a local cluster."""
    host, _ = split_address(settings.self_address)
    return settings.self_machine or ("" if is_loopback(host) else host)


def rest_options(settings: Settings, version: str) -> RestOptions:
    return RestOptions(
        version=version,
        browsers=listener_rules(settings, settings.rest_address),
        key_bytes_max=settings.key_bytes_max,
        value_bytes_max=settings.value_bytes_max,
    )


_log = logging.getLogger("kvorum.node")


def tracing_options(settings: Settings, version: str) -> TracingOptions:
    protocol = settings.otel_exporter_otlp_protocol
    collector = CollectorOptions(
        url=settings.collector_url,
        protocol=protocol,
        headers=otlp_headers(settings.otel_exporter_otlp_headers, protocol),
        is_gzipped=settings.otel_exporter_otlp_compression == "gzip",
        timeout_s=settings.otel_exporter_otlp_timeout / 1000,
        ca_file=settings.otel_exporter_otlp_certificate,
        certificate_file=settings.otel_exporter_otlp_client_certificate,
        key_file=settings.otel_exporter_otlp_client_key,
    )
    return TracingOptions(
        collector=collector,
        sampler=settings.otel_traces_sampler,
        ratio=settings.otel_traces_sampler_arg,
        resource=_resource(settings, version),
    )


def _resource(settings: Settings, version: str) -> dict[str, str]:
    """Return the attributes that describe this node in traces. Given ones replace the defaults."""
    defaults = {
        "service.name": settings.otel_service_name,
        "service.version": version,
        "service.instance.id": settings.self_id,
    }
    resource = dict(settings.otel_resource_attributes)
    for name, default in defaults.items():
        resource[name] = resource.get(name) or default
    if "otel_service_name" in settings.model_fields_set:
        resource["service.name"] = settings.otel_service_name
    return resource


def open_tracing(settings: Settings, version: str, metrics: SpanMetrics) -> Tracing | None:
    """Start tracing, and add trace ids to log lines. Return None if tracing is disabled.

    OpenTelemetry is imported only if it is enabled. Its variables, and its packages on PYTHONPATH,
    may be meant for another program, so any failure only disables tracing.
    """
    if not settings.collector_url:
        return None
    try:
        from kvorum.telemetry.otel import TraceIds, Tracing  # noqa: PLC0415 - slow to import

        tracing = Tracing(tracing_options(settings, version))
    except Exception as error:  # noqa: BLE001 - imports and the SDK raise many types
        _log.warning(
            "tracing is disabled, because OpenTelemetry cannot be set up; check the OTEL_ "
            "variables, and that PYTHONPATH has no other version of its packages",
            extra={"why": f"{type(error).__name__}: {error}"},
        )
        return None
    for handler in logging.getLogger().handlers:
        if not any(isinstance(known, TraceIds) for known in handler.filters):
            handler.addFilter(TraceIds())
    metrics.show(tracing.counts)
    return tracing
