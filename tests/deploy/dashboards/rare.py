"""Queries that may be empty on a healthy cluster, with test series for promtool."""

from collections.abc import Mapping

from msgspec import Struct


class Rare(Struct, frozen=True):
    """A query that is normally empty, and a test case for it.

    ``query`` is the panel's name followed by the query's letter. Given ``series`` with one sample
    per minute, it must return ``expected`` after five minutes.
    """

    query: str
    reason: str
    series: Mapping[str, str]
    expected: Mapping[str, float]


def _node(metric: str, labels: str) -> str:
    return f'{metric}{{job="kvorum", instance="n1", {labels}}}'


_ALERT = 'ALERTS{alertname="KvorumNoLeader", alertstate="firing", job="kvorum"}'
_PUT = 'method="etcdserverpb.KV/Put"'
_OTHERS_ALERT = 'ALERTS{alertname="KvorumNoLeader", alertstate="firing", job="other"}'

RARE = (
    Rare(
        "API: Expiring credentials A",
        "a credential is reported only near its expiry",
        {
            _node("kvorum_token_expires_in_seconds", 'user="shop", lifetime="long"'): "900-60x9",
            _node(
                "kvorum_client_certificate_expires_in_seconds", 'user="ann", lifetime="long"'
            ): "800-60x9",
        },
        {'{user="shop"}': 600, '{user="ann"}': 500},
    ),
    Rare(
        "API: Time until certificate expiry A",
        "TLS is off unless it is asked for",
        {_node("kvorum_certificate_left_seconds", 'use="peers"'): "900-60x9"},
        {'{instance="n1", use="peers"}': 600},
    ),
    Rare(
        "API: Connections with and without TLS A",
        "TLS is off unless it is asked for",
        {_node("kvorum_client_connections_total", 'port="rest", tls="no"'): "0+60x9"},
        {'{port="rest", tls="no"}': 1},
    ),
    Rare(
        "API: Audit log A",
        "there is none unless it is asked for",
        {_node("kvorum_audit_lines_total", 'kind="writes"'): "0+60x9"},
        {'{kind="writes"}': 1},
    ),
    Rare(
        "API: Dropped audit log lines A",
        "there is no audit log unless it is asked for",
        {_node("kvorum_audit_lost_total", 'kind=""'): "0+1x9"},
        {'{instance="n1"}': 4},
    ),
    Rare(
        "API: Spans A",
        "tracing is off unless it is asked for",
        {_node("kvorum_spans_total", 'result="exported"'): "0+60x9"},
        {'{result="exported"}': 1},
    ),
    Rare(
        "Overview: Firing and pending alerts A",
        "nothing fires in health",
        {_ALERT: "1x9", _OTHERS_ALERT: "1x9"},
        {_ALERT: 1},
    ),
    Rare(
        "Overview: Failures by status A",
        "no request has failed yet",
        {
            _node("kvorum_http_responses_total", 'status="503"'): "0+60x9",
            _node("kvorum_http_responses_total", 'status="504"'): "0x9",
            _node("kvorum_http_responses_total", 'status="200"'): "0+60x9",
            _node("kvorum_http_responses_total", 'status="499"'): "0+60x9",
            _node("kvorum_etcd_calls_total", 'error="UNAVAILABLE"'): "0+60x9",
            _node("kvorum_etcd_calls_total", 'error="none"'): "0+60x9",
        },
        {'{status="503"}': 1, '{status="499"}': 1, '{error="UNAVAILABLE"}': 1},
    ),
    Rare(
        "API: Server errors by method A",
        "no call has failed yet",
        {_node("kvorum_grpc_server_errors_total", _PUT): "0+60x9"},
        {f"{{{_PUT}}}": 1},
    ),
    Rare(
        "Storage: Quota used A",
        "no prefix has a quota unless it is asked for",
        {
            _node("kvorum_prefix_bytes", 'prefix="app/"'): "25x9",
            _node("kvorum_prefix_quota_bytes", 'prefix="app/"'): "100x9",
        },
        {'{prefix="app/"}': 0.25},
    ),
    Rare(
        "Storage: Leases by user A",
        "a user without leases has no series",
        {_node("kvorum_user_leases", 'user="shop"'): "3x9"},
        {'{user="shop"}': 3},
    ),
    Rare(
        "Storage: Watches by user A",
        "a user without watches has no series",
        {_node("kvorum_user_watches", 'user="shop"'): "2x9"},
        {'{user="shop"}': 2},
    ),
    Rare(
        "Storage: Retention budget used A",
        "no prefix retains its history unless it is asked for",
        {
            _node("kvorum_retention_size_bytes", 'prefix="app/"'): "25x9",
            _node("kvorum_retention_budget_bytes", 'prefix="app/"'): "100x9",
        },
        {'{prefix="app/"}': 0.25},
    ),
    Rare(
        "Storage: Length of retained history A",
        "no prefix retains its history unless it is asked for",
        {_node("kvorum_retention_start_timestamp_seconds", 'prefix="app/"'): "60x9"},
        {'{prefix="app/"}': 240},
    ),
    Rare(
        "Raft: Rejected peer calls A",
        "no node has called that is not welcome",
        {_node("kvorum_peer_refused_calls_total", 'kind="unknown_member"'): "0+60x9"},
        {'{instance="n1", kind="unknown_member"}': 1},
    ),
    Rare(
        "Raft: Discarded messages A",
        "no link has been down with messages for it",
        {
            _node("kvorum_peer_dropped_messages_total", 'peer="n2", reason="full"'): "0+60x9",
            _node("kvorum_peer_dropped_messages_total", 'peer="n3", reason="full"'): "0+60x9",
        },
        {'{instance="n1", reason="full"}': 2},
    ),
)
