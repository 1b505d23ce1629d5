"""API: what clients ask over HTTP and gRPC, watches, and the process that answers."""

from tools.dashboards.promql import CLIENTS, KEYS, increase, quantile, rate
from tools.dashboards.spec import GREEN, RED, YELLOW, Dashboard, Kind, Panel, Row, above, by

_TENTH = 'le="0.1"'
_ASKED = rate("kvorum_http_requests_total", "instance", CLIENTS)
_FAILED = rate("kvorum_http_requests_total", "instance", f'status=~"5..", {CLIENTS}')

_REST = (
    Panel(
        "Requests by route",
        "Answered requests a second. Streams (watches) count when they end.",
        by("method, route", rate("kvorum_http_requests_total", "method, route")),
        unit="reqps",
    ),
    Panel(
        "Requests by status",
        "Normally 2xx; 404, 409 and 412 are answers to what clients asked. 429: overloaded; 503: "
        "no leader; 504: outcome unknown; 507: quota.",
        by("status", rate("kvorum_http_requests_total", "status", CLIENTS)),
        Kind.STACK,
        "reqps",
    ),
    Panel(
        "Share of failures by node",
        "500 and above, without probes and scrapes. One node alone: it is cut off or does not "
        "serve; all: no leader. docs/runbooks/failing-requests.md.",
        by("instance", f"({_FAILED} or 0 * {_ASKED}) / {_ASKED}"),
        unit="percentunit",
        steps=above((0.01, YELLOW), (0.05, RED)),
    ),
    Panel(
        "Latency by route (p99)",
        "From arrival until the answer was sent, for routes that answer at once. Above half a "
        "second: docs/runbooks/slow-requests.md.",
        by(
            "method, route",
            quantile(0.99, "kvorum_http_request_duration_seconds", "method, route", KEYS),
        ),
        unit="s",
        steps=above((0.512, RED)),
    ),
    Panel(
        "Latency by node (p50)",
        "A follower needs one more round trip than the leader. A node that is slower than that is "
        "overloaded or far away.",
        by("instance", quantile(0.5, "kvorum_http_request_duration_seconds", "instance", KEYS)),
        unit="s",
    ),
    Panel(
        "Requests by duration",
        "All requests for keys: how many took how long. A second band are requests that waited "
        "for an election or a slow disk.",
        by("le", rate("kvorum_http_request_duration_seconds_bucket", "le", KEYS)),
        Kind.HEATMAP,
        "s",
    ),
)

_GRPC = (
    Panel(
        "Calls by method and code",
        "Finished gRPC calls a second. The nodes' own streams finish only when a connection ends: "
        "CANCELLED and UNAVAILABLE there are restarts.",
        by("method, code", rate("kvorum_grpc_requests_total", "method, code")),
        unit="reqps",
    ),
    Panel(
        "Open streams",
        "Streams of other nodes and of watches over gRPC. Normally constant.",
        by("instance, method", "sum by (instance, method) (kvorum_grpc_streams{@node})"),
    ),
    Panel(
        "Unary calls (p99)",
        "From a call's arrival until its answer, for calls that are not streams.",
        by("method", quantile(0.99, "kvorum_grpc_request_duration_seconds", "method")),
        unit="s",
        nothing="no calls",
    ),
)

_WATCHES = (
    Panel(
        "Open watches",
        "Watches over HTTP and gRPC on each node; at WATCHERS_MAX (20,000) further ones get 429.",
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
        "Ends of watches",
        "closed: by the reader; stopping: the node stops; lagging: read too slowly; compacted: "
        "its revisions are no longer in the history. Many of the last two: "
        "docs/runbooks/watches-cut-off.md.",
        by("reason", increase("kvorum_watches_ended_total", "reason")),
        Kind.BARS,
        width=6,
        nothing="none",
    ),
    Panel(
        "Refused by limits of users",
        "Requests and watches of users who had reached USER_REQUESTS_PER_S_MAX or "
        "USER_WATCHES_MAX. The answer tells the program which one.",
        by("limit", increase("kvorum_user_limited_total", "limit")),
        Kind.BARS,
        width=6,
        nothing="none",
    ),
)

_PROCESS = (
    Panel(
        "Event-loop lag (p99)",
        "Delay of everything on the node, heartbeats included. Normally a few milliseconds; above "
        "50 ms it has too much to do for one core.",
        by("instance", quantile(0.99, "kvorum_event_loop_lag_seconds", "instance")),
        unit="s",
        steps=above((0.05, YELLOW), (0.25, RED)),
    ),
    Panel(
        "Time in garbage collection",
        "Share of the time in which Python's garbage collector stopped the node; below 2 %.",
        by("instance", rate("kvorum_gc_pause_seconds_sum", "instance")),
        unit="percentunit",
        steps=above((0.05, YELLOW)),
    ),
    Panel(
        "Long pauses",
        "Pauses of more than 100 ms for garbage collection. A full collection visits every "
        "object: it grows with the store, and near an election timeout the leader is replaced. "
        "Normally none.",
        by(
            "instance",
            f"{increase('kvorum_gc_pause_seconds_count', 'instance')} - "
            f"{increase('kvorum_gc_pause_seconds_bucket', 'instance', _TENTH)}",
        ),
        Kind.BARS,
    ),
    Panel(
        "CPU",
        "Cores that each node uses; a node works on one core, with threads for disk and "
        "compression beside.",
        by("instance", "rate(process_cpu_seconds_total{@node}[$__rate_interval])"),
        steps=above((0.9, RED)),
    ),
    Panel(
        "Memory",
        "Resident memory. On Kubernetes leave a third below the limit: a snapshot and a restore "
        "take more for a while.",
        by("instance", "process_resident_memory_bytes{@node}"),
        unit="bytes",
    ),
    Panel(
        "File descriptors",
        "Open files and connections as a share of the limit. At the limit further clients are "
        "refused.",
        by("instance", "process_open_fds{@node} / process_max_fds{@node}"),
        unit="percentunit",
        steps=above((0.8, RED)),
    ),
    Panel(
        "Time since the start",
        "Of each node's process; it falls to 0 at a restart. Unexpected restarts: "
        "docs/runbooks/restarting.md.",
        by("instance", "time() - process_start_time_seconds{@node}"),
        unit="s",
        width=12,
    ),
    Panel(
        "Spans",
        "Spans of traces a second: exported, dropped (the queue was full) or failed (the "
        "collector did not take them). No line while tracing is off. Lost spans only make "
        "traces incomplete.",
        by("result", rate("kvorum_spans_total", "result")),
        unit="ops",
        width=12,
        nothing="tracing is off",
    ),
    Panel(
        "Connected clients",
        "As a share of those that a port may have, which follows from the limit on open files: "
        "docs/runbooks/file-descriptors.md.",
        by(
            "instance, port",
            "max by (instance, port) (kvorum_clients{@node} / kvorum_clients_max{@node})",
        ),
        unit="percentunit",
        width=12,
        steps=above((0.8, RED)),
    ),
    Panel(
        "Refused clients",
        "Requests (rest) or connections (etcd) a second that were refused because too many "
        "clients were connected. Those that are there go on.",
        by("instance, port", rate("kvorum_clients_refused_total", "instance, port")),
        unit="ops",
        width=12,
    ),
)

_SECURITY = (
    Panel(
        "Time until certificates end",
        "Of the certificates in force for clients and for peers. Replace the files before it is "
        "over: nodes take them up by themselves.",
        by("instance, use", "min by (instance, use) (kvorum_certificate_left_seconds{@node})"),
        unit="s",
        width=6,
        steps=above((7 * 86400, YELLOW), (21 * 86400, GREEN), base=RED),
        nothing="TLS is off",
    ),
    Panel(
        "Connections with and without TLS",
        "New connections of clients a second. Require TLS once none comes without it.",
        by("port, tls", rate("kvorum_client_connections_total", "port, tls")),
        unit="ops",
        width=6,
        nothing="TLS is off",
    ),
    Panel(
        "Audit log",
        "Lines a second that tell who did what: writes, administration, logins and refusals.",
        by("kind", rate("kvorum_audit_lines_total", "kind")),
        unit="ops",
        width=6,
        nothing="AUDIT_LOG is not set",
    ),
    Panel(
        "Lost lines of the audit log",
        "Its file could not be written for too long: look at its disk. Normally none.",
        by("instance", increase("kvorum_audit_lost_total", "instance")),
        Kind.BARS,
        width=6,
        nothing="AUDIT_LOG is not set",
    ),
)

API = Dashboard(
    "api",
    "API",
    "What clients ask over HTTP and gRPC, watches, and the process that answers.",
    (
        Row("HTTP", _REST),
        Row("gRPC", _GRPC),
        Row("Watches and limits", _WATCHES),
        Row("TLS and audit", _SECURITY),
        Row("Process", _PROCESS),
    ),
)
