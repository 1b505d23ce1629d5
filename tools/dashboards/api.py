"""The API dashboard: HTTP and gRPC requests, watches, mirrors, TLS and process resources."""

from tools.dashboards.promql import (
    ETCD_CALLS,
    ETCD_FAILED,
    RESPONSES,
    REST_FAILED,
    increase,
    occurring,
    quantile,
    rate,
    rates,
    ratio,
)
from tools.dashboards.routes import KEYS
from tools.dashboards.spec import GREEN, RED, YELLOW, Dashboard, Kind, Panel, Row, above, by

_TENTH = 'le="0.1"'
_TOTAL = rates("instance", {RESPONSES: "", ETCD_CALLS: ""}, scope="node")
_FAILED = rates("instance", {RESPONSES: REST_FAILED, ETCD_CALLS: ETCD_FAILED}, scope="node")

_REST = (
    Panel(
        "Requests by route",
        "Completed requests per second. Streaming requests (watches) are counted when they close.",
        by("method, route", rate("kvorum_http_requests_total", "method, route")),
        unit="reqps",
    ),
    Panel(
        "Requests by status",
        "Normally 2xx. 404, 409 and 412 are ordinary client errors. 429: overloaded. 503: no "
        "leader. 504: outcome unknown. 507: quota exceeded.",
        by("status", occurring(rate(RESPONSES, "status"))),
        Kind.STACK,
        "reqps",
    ),
    Panel(
        "Error rate by node",
        "Fraction of requests to both APIs that time out or fail on the server, excluding probes "
        "and scrapes. If one node fails, it is partitioned or not serving. If all fail, there is "
        "no leader. See docs/runbooks/failing-requests.md.",
        by("instance", ratio(_FAILED, _TOTAL)),
        unit="percentunit",
        steps=above((0.01, YELLOW), (0.05, RED)),
    ),
    Panel(
        "Latency by route (p99)",
        "Request duration of the key-value routes. If it exceeds 500 ms, see "
        "docs/runbooks/slow-requests.md.",
        by(
            "method, route",
            quantile(0.99, "kvorum_http_request_duration_seconds", "method, route", KEYS),
        ),
        unit="s",
        steps=above((0.512, RED)),
    ),
    Panel(
        "Latency by node (p50)",
        "Median request duration. A follower needs one more round trip than the leader. A larger "
        "difference means that the node is overloaded or far away.",
        by("instance", quantile(0.5, "kvorum_http_request_duration_seconds", "instance", KEYS)),
        unit="s",
    ),
    Panel(
        "Requests by duration",
        "Latency distribution of key-value requests. A second band shows requests that waited for "
        "an election or a slow disk.",
        by("le", rate("kvorum_http_request_duration_seconds_bucket", "le", KEYS)),
        Kind.HEATMAP,
        "s",
    ),
)

_GRPC = (
    Panel(
        "Calls by method and code",
        "Completed gRPC calls per second. Peer streams complete only when a connection closes, so "
        "CANCELLED and UNAVAILABLE on them indicate restarts.",
        by("method, code", occurring(rate("kvorum_grpc_requests_total", "method, code"))),
        unit="reqps",
        width=6,
    ),
    Panel(
        "Server errors by method",
        "gRPC calls per second that failed on the server. Normally none, except for a few during "
        "an election. See docs/runbooks/failing-requests.md.",
        by("method", occurring(rate("kvorum_grpc_server_errors_total", "method"))),
        unit="reqps",
        width=6,
        no_data_text="none",
    ),
    Panel(
        "Open streams",
        "Open gRPC streams of peers and watches. Normally constant.",
        by("instance, method", "sum by (instance, method) (kvorum_grpc_streams{@node})"),
        width=6,
    ),
    Panel(
        "Unary calls (p99)",
        "Time from request to response, for non-streaming gRPC calls.",
        by("method", quantile(0.99, "kvorum_grpc_request_duration_seconds", "method")),
        unit="s",
        width=6,
        no_data_text="no calls",
    ),
)

_USERS = (
    Panel(
        "Requests by user",
        "Requests per second of the heaviest users, on REST and the etcd port. Busy nodes estimate "
        "them from a sample. For addresses and prefixes, run kvorum top.",
        by("user", f"topk(10, {rate('kvorum_user_requests_total', 'user')})"),
        unit="reqps",
        width=6,
    ),
    Panel(
        "Server time by user",
        "Seconds of request time per second, which is the average number of requests in progress. "
        "It rises for all users if the cluster is slow.",
        by("user", f"topk(10, {rate('kvorum_user_request_seconds_total', 'user')})"),
        width=6,
    ),
    Panel(
        "Traffic by user",
        "Bytes per second in requests, responses and watch events. See docs/how-to/find-load.md.",
        by("user, direction", f"topk(10, {rate('kvorum_user_bytes_total', 'user, direction')})"),
        unit="Bps",
        width=6,
    ),
    Panel(
        "Expiring credentials",
        "Time until the API tokens and client certificates expire that are in use and near the end "
        "of their lifetime. See docs/runbooks/credentials.md.",
        by(
            "user",
            "min by (user) (kvorum_token_expires_in_seconds{@node}) "
            "or min by (user) (kvorum_client_certificate_expires_in_seconds{@node})",
        ),
        unit="s",
        width=6,
        no_data_text="none",
    ),
)

_WATCHES = (
    Panel(
        "Open watches",
        "HTTP and gRPC watches on each node. Above WATCHERS_MAX (20,000), new watches get 429.",
        by("instance", "kvorum_watchers{@node}"),
        width=6,
    ),
    Panel(
        "Events sent",
        "Events per second that were sent to watches.",
        by("instance", rate("kvorum_watch_events_sent_total", "instance")),
        unit="ops",
        width=6,
    ),
    Panel(
        "Closed watches by reason",
        "closed: by the client. stopping: the node shut down. lagging: the client read too "
        "slowly. compacted: the revisions are no longer in the history. If the last two are "
        "frequent, see docs/runbooks/watches-cut-off.md.",
        by("reason", increase("kvorum_watches_ended_total", "reason")),
        Kind.BARS,
        width=6,
        no_data_text="none",
    ),
    Panel(
        "Rejected by per-user limits",
        "Requests and watches rejected by USER_REQUESTS_PER_S_MAX or USER_WATCHES_MAX. The error "
        "response names the limit.",
        by("limit", increase("kvorum_user_limited_total", "limit")),
        Kind.BARS,
        width=6,
        no_data_text="none",
    ),
    Panel(
        "Shared limits",
        "The used share of each limit that clients share, on the node where it is highest. Above "
        "80 %, kvorum status names the largest holder.",
        by("limit", "max by (limit) (kvorum_limit_usage_ratio{@node})"),
        unit="percentunit",
        steps=above((0.8, RED)),
        width=12,
    ),
    Panel(
        "Rejections at shared limits",
        "Requests and connections rejected per second to keep a reserve for other clients, or for "
        "lack of memory. Normally 0.",
        by("limit", rate("kvorum_limit_rejections_total", "limit")),
        width=12,
    ),
)

_MIRRORS = (
    Panel(
        "Checks by result",
        "Writes below a checked prefix. refused: an application has rejected the change. "
        "unchecked: it has not answered in time, so a typo may be stored. invalid: the settings "
        "were invalid already.",
        by("result", increase("kvorum_checks_total", "result")),
        Kind.BARS,
        width=8,
        no_data_text="none",
    ),
    Panel(
        "Check duration (p99)",
        "How long writes wait for applications. After 2 s, most proceed unchecked.",
        by("instance", quantile(0.99, "kvorum_check_seconds", "instance")),
        unit="s",
        steps=above((1, RED)),
        width=8,
        no_data_text="no checks",
    ),
    Panel(
        "Writes that wait for a check",
        "A queue that stays long means that an application checks more slowly than clients write.",
        by("instance", "kvorum_check_queue_length{@node}"),
        width=8,
    ),
    Panel(
        "Running mirrors",
        "The instances that have their stream on each node. kvorum mirrors lists them.",
        by("instance", "kvorum_mirror_instances{@node}"),
        width=12,
    ),
    Panel(
        "Stuck or stale mirrors",
        "The instances that lack the stored settings. Normally none. See "
        "docs/runbooks/stuck-mirror.md.",
        by("application, state", "sum by (application, state) (kvorum_mirror_problems{@node})"),
        width=12,
        no_data_text="none",
    ),
)

_PROCESS = (
    Panel(
        "Event-loop lag (p99)",
        "How long all work on the node is delayed, including heartbeats. Normally a few "
        "milliseconds. Above 50 ms, the node has too much work for one core.",
        by("instance", quantile(0.99, "kvorum_event_loop_lag_seconds", "instance")),
        unit="s",
        steps=above((0.05, YELLOW), (0.25, RED)),
    ),
    Panel(
        "Time in garbage collection",
        "Fraction of time that Python's garbage collector pauses the node. Normally below 2%.",
        by("instance", rate("kvorum_gc_pause_seconds_sum", "instance")),
        unit="percentunit",
        steps=above((0.05, YELLOW)),
    ),
    Panel(
        "Long pauses",
        "Garbage collection pauses longer than 100 ms. Normally none. Full collections take longer "
        "as the store grows, and a pause near the election timeout causes a leader change.",
        by(
            "instance",
            f"{increase('kvorum_gc_pause_seconds_count', 'instance')} - "
            f"{increase('kvorum_gc_pause_seconds_bucket', 'instance', _TENTH)}",
        ),
        Kind.BARS,
    ),
    Panel(
        "CPU",
        "CPU cores used by each node. A node runs on one core, plus threads for disk I/O and "
        "compression.",
        by("instance", "rate(process_cpu_seconds_total{@node}[$__rate_interval])"),
        steps=above((0.9, RED)),
    ),
    Panel(
        "Memory",
        "Resident memory. On Kubernetes, keep a third of the limit free, because snapshots and "
        "restores temporarily need more.",
        by("instance", "process_resident_memory_bytes{@node}"),
        unit="bytes",
    ),
    Panel(
        "File descriptors",
        "Open files and connections as a fraction of the limit. At the limit, new clients are "
        "rejected.",
        by("instance", "process_open_fds{@node} / process_max_fds{@node}"),
        unit="percentunit",
        steps=above((0.8, RED)),
    ),
    Panel(
        "Uptime",
        "Time since each node's process started. For unexpected restarts, see "
        "docs/runbooks/restarting.md.",
        by("instance", "time() - process_start_time_seconds{@node}"),
        unit="s",
        width=12,
    ),
    Panel(
        "Spans",
        "Trace spans per second: exported, dropped (queue full) or failed (not accepted by the "
        "collector). Empty while tracing is disabled. Lost spans only make traces incomplete.",
        by("result", rate("kvorum_spans_total", "result")),
        unit="ops",
        width=12,
        no_data_text="tracing is disabled",
    ),
    Panel(
        "Connected clients",
        "Client connections as a fraction of each port's limit, which is derived from the open "
        "file limit. See docs/runbooks/shared-limit.md.",
        by(
            "instance, port",
            "max by (instance, port) (kvorum_clients{@node} / kvorum_clients_max{@node})",
        ),
        unit="percentunit",
        width=12,
        steps=above((0.8, RED)),
    ),
    Panel(
        "Rejected clients",
        "Requests (rest) or connections (etcd) rejected per second because of the connection "
        "limit. Existing connections are not affected.",
        by("instance, port", rate("kvorum_clients_refused_total", "instance, port")),
        unit="ops",
        width=12,
    ),
)

_SECURITY = (
    Panel(
        "Time until certificate expiry",
        "Remaining validity of the certificates presented to clients and peers. Replace the files "
        "before they expire. Nodes reload them automatically.",
        by("instance, use", "min by (instance, use) (kvorum_certificate_left_seconds{@node})"),
        unit="s",
        width=6,
        steps=above((7 * 86400, YELLOW), (21 * 86400, GREEN), base=RED),
        no_data_text="TLS is disabled",
    ),
    Panel(
        "Connections with and without TLS",
        "New client connections per second. Require TLS once there are no more plaintext "
        "connections.",
        by("port, tls", rate("kvorum_client_connections_total", "port, tls")),
        unit="ops",
        width=6,
        no_data_text="TLS is disabled",
    ),
    Panel(
        "Audit log",
        "Audit log lines per second: writes, administration, logins and denied requests.",
        by("kind", rate("kvorum_audit_lines_total", "kind")),
        unit="ops",
        width=6,
        no_data_text="AUDIT_LOG is not set",
    ),
    Panel(
        "Dropped audit log lines",
        "Lines dropped because the audit log could not be written. Normally none. Check the disk "
        "that holds the log.",
        by("instance", increase("kvorum_audit_lost_total", "instance")),
        Kind.BARS,
        width=6,
        no_data_text="AUDIT_LOG is not set",
    ),
)

API = Dashboard(
    "api",
    "API",
    "HTTP and gRPC requests, watches, mirrors, TLS and process resources.",
    (
        Row("HTTP", _REST),
        Row("gRPC", _GRPC),
        Row("Users", _USERS),
        Row("Watches and limits", _WATCHES),
        Row("Checks and mirrors", _MIRRORS),
        Row("TLS and audit", _SECURITY),
        Row("Process", _PROCESS),
    ),
)
