"""The Overview dashboard: cluster health and client traffic."""

from functools import partial

from tools.dashboards.promql import (
    ETCD_CALLS,
    ETCD_FAILED,
    RESPONSES,
    REST_FAILED,
    occurring,
    or_named,
    or_while_scraped,
    quantiles,
    rates,
    ratio,
)
from tools.dashboards.routes import READS, WRITES
from tools.dashboards.spec import (
    BLUE,
    GREEN,
    NEUTRAL,
    ORANGE,
    RED,
    YELLOW,
    Dashboard,
    Kind,
    Panel,
    Query,
    Row,
    above,
    by,
)

ROLES = {
    "0": ("follower", BLUE),
    "1": ("leader", GREEN),
    "2": ("learner", YELLOW),
    "4": ("no leader", RED),
    "6": ("no leader", RED),
}
ROLE = "kvorum_is_leader{@} + 2 * kvorum_is_learner{@} + 4 * (kvorum_has_leader{@} == bool 0)"
"""The role of each node as a key of ``ROLES``. A learner without a leader is 6."""

_ETCD_WRITES = 'method=~"etcdserverpb.KV/(Put|DeleteRange|Txn)"'
_ETCD_READS = 'method="etcdserverpb.KV/Range"'

_REST = "kvorum_http_requests_total"
_ETCD = "kvorum_grpc_requests_total"
"""The request counters of the REST and etcd APIs. Either may have no series."""

_figure = partial(Panel, kind=Kind.FIGURE, width=4, height=4)

_HEALTH = (
    _figure(
        "Leader",
        "The current leader. If there is none for more than two seconds, requests fail. See the "
        "Raft dashboard and docs/runbooks/no-leader.md.",
        by("leader", or_named("group by (leader) (kvorum_leader{@})", "leader", "no leader")),
        kind=Kind.NAME,
        steps=above((1, GREEN), base=RED),
    ),
    _figure(
        "Failure tolerance",
        "How many voters may fail. With all nodes up and connected, it is 1 for three voters, 2 "
        "for five and 0 for one. At 0, one more failure can stop all writes, so restore the failed "
        "voters or links.",
        [Query("max(kvorum_quorum_margin{@})")],
        steps=above((1, GREEN), base=RED),
        no_data_text="no leader",
    ),
    _figure(
        "Unresponsive voters",
        "Voters that have not responded to the leader for an election timeout. Normally 0. If "
        "this lasts longer than a restart, see docs/runbooks/member-down.md.",
        [
            Query(
                "max(kvorum_voters{@} and on (namespace, job, instance) kvorum_is_leader{@} == 1) "
                "- max(kvorum_active_voters{@})"
            )
        ],
        steps=above((1, RED)),
        no_data_text="no leader",
    ),
    _figure(
        "Alerts",
        "Number of alerts firing for this cluster. The table at the bottom lists them.",
        [
            Query(
                or_while_scraped('count(ALERTS{@, alertname=~"Kvorum.+", alertstate="firing"})', 0)
            )
        ],
        steps=above((1, RED)),
    ),
    _figure(
        "Error rate",
        "Fraction of client requests that time out, or fail with a 5xx status or an etcd API "
        "server error. Normally below 0.1%. 503: no leader. 504: outcome unknown. 507: quota "
        "exceeded. The API dashboard has details.",
        [
            Query(
                ratio(
                    rates("", {RESPONSES: REST_FAILED, ETCD_CALLS: ETCD_FAILED}),
                    rates("", {RESPONSES: "", ETCD_CALLS: ""}),
                )
            )
        ],
        unit="percentunit",
        steps=above((0.01, YELLOW), (0.05, RED)),
        no_data_text="no requests",
        no_data_colour=NEUTRAL,
        decimals=2,
    ),
    _figure(
        "Last backup",
        "Age of the newest verified backup by `kvorum backup`. Above 26 hours, the nightly backup "
        "has failed. See docs/runbooks/backup-too-old.md.",
        [
            Query(
                or_while_scraped(
                    "time() - max(kvorum_backup_last_success_timestamp_seconds{@})", -1
                )
            )
        ],
        unit="s",
        steps=above((93600, RED)),
        states={"-1": ("never", RED)},
    ),
)

_CAPACITY = (
    _figure(
        "Quota used",
        "Store size as a fraction of QUOTA_BYTES. At 100%, the largest folder cannot grow until "
        "10% is free. Deletes always work.",
        [
            Query(
                or_while_scraped(
                    "max(kvorum_store_bytes{@} / (kvorum_store_quota_bytes{@} > 0))", -1
                )
            )
        ],
        unit="percentunit",
        steps=above((0.75, YELLOW), (0.9, RED)),
        states={"-1": ("no quota", NEUTRAL)},
        decimals=1,
    ),
    _figure(
        "Lowest free disk space",
        "The lowest fraction of free disk space among the nodes. A node exits if it cannot write "
        "its log.",
        [Query("min(kvorum_data_free_bytes{@} / kvorum_data_size_bytes{@})")],
        unit="percentunit",
        steps=above((0.05, ORANGE), (0.15, GREEN), base=RED),
        decimals=0,
    ),
    _figure(
        "Keys",
        "Number of keys in the store (the maximum across nodes).",
        [Query("max(kvorum_keys{@})")],
    ),
    _figure(
        "Nodes scraped",
        "Nodes that Prometheus scrapes, and cluster members (voters and learners). Fewer nodes "
        "than members means that some are down or not discovered.",
        [
            Query("count(kvorum_build_info{@})", "nodes"),
            Query("max(kvorum_voters{@} + kvorum_learners{@})", "members"),
        ],
    ),
    _figure(
        "Shortest uptime",
        "Time since any node last started. If it stays low, a node is restarting repeatedly. See "
        "its log and docs/runbooks/restarting.md.",
        [Query("time() - max(process_start_time_seconds{@})")],
        unit="s",
    ),
    _figure(
        "Version",
        "The kvorum versions in use. More than one is normal only during an upgrade.",
        by("version", or_named("count by (version) (kvorum_build_info{@})", "version", "no data")),
        kind=Kind.NAME,
        steps=above((1, NEUTRAL), base=RED),
    ),
)

_CLIENTS = (
    Panel(
        "Writes and reads",
        "Completed key-value requests per second on the REST and etcd APIs, including failures. A "
        "gap of about 0.5 s during an election is normal.",
        [
            Query(rates("", {_REST: WRITES, _ETCD: _ETCD_WRITES}), "writes"),
            Query(rates("", {_REST: READS, _ETCD: _ETCD_READS}), "reads"),
        ],
        unit="reqps",
    ),
    Panel(
        "Latency",
        "Request duration on the REST and etcd APIs. A write needs an fsync on a majority and one "
        "round trip, and a linearizable read needs one round trip. Expect a few milliseconds on "
        "SSDs. Above 500 ms, see docs/runbooks/slow-requests.md.",
        [
            Query(
                quantiles(
                    q,
                    "",
                    {
                        "kvorum_http_request_duration_seconds": rest,
                        "kvorum_grpc_request_duration_seconds": etcd,
                    },
                ),
                f"{name} p{round(q * 100)}",
            )
            for name, rest, etcd in (
                ("writes", WRITES, _ETCD_WRITES),
                ("reads", READS, _ETCD_READS),
            )
            for q in (0.5, 0.99)
        ],
        unit="s",
        steps=above((0.512, RED)),
    ),
    Panel(
        "Failures by status",
        "Responses per second with status 429, 5xx or an etcd API server error. 499: the client "
        "timed out or disconnected. Normally none, except for a few 503 and UNAVAILABLE during an "
        "election.",
        [
            Query(
                occurring(
                    rates(
                        "status, error",
                        {RESPONSES: 'status=~"429|499|5.."', ETCD_CALLS: ETCD_FAILED},
                    )
                ),
                "{{status}}{{error}}",
            )
        ],
        Kind.STACK,
        "reqps",
        no_data_text="none",
    ),
)

_NODES = (
    Panel(
        "Roles",
        "The role of each node over time. Expect exactly one leader. A gap means that the node "
        "was not scraped. If roles change often, see docs/runbooks/leader-changes.md.",
        by("instance", ROLE),
        Kind.STATES,
        width=12,
        states=ROLES,
    ),
    Panel(
        "CPU",
        "CPU cores used by each node. A node runs on one core, so near 1 it is saturated and its "
        "event loop lags.",
        by("instance", "rate(process_cpu_seconds_total{@}[$__rate_interval])"),
        width=6,
        steps=above((0.9, RED)),
    ),
    Panel(
        "Memory",
        "Resident memory of each node: about 80 MB plus the store, its history and the log since "
        "the last snapshot. Growth while the store does not grow indicates a bug.",
        by("instance", "process_resident_memory_bytes{@}"),
        unit="bytes",
        width=6,
    ),
    Panel(
        "Firing and pending alerts",
        "Normally empty. Each alert has a runbook in docs/runbooks.",
        [Query('ALERTS{@, alertname=~"Kvorum.+"}')],
        Kind.TABLE,
        width=24,
        height=7,
        no_data_text="none",
    ),
)

OVERVIEW = Dashboard(
    "overview",
    "Overview",
    "Cluster health and client traffic. The Raft, Storage and API dashboards have details.",
    (
        Row("Health", (*_HEALTH, *_CAPACITY)),
        Row("Clients", _CLIENTS),
        Row("Nodes", _NODES),
    ),
)
