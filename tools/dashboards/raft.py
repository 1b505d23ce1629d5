"""The Raft dashboard: leadership, elections, log replication and follower lag."""

from tools.dashboards.overview import ROLE, ROLES
from tools.dashboards.promql import count_quantile, increase, occurring, quantile, rate
from tools.dashboards.spec import RED, YELLOW, Dashboard, Kind, Panel, Query, Row, above, by


def _quantiles(histogram: str, by: str = "", who: str = "") -> list[Query]:
    return [
        Query(quantile(q, histogram, by), f"{who} p{round(q * 100)}".strip()) for q in (0.5, 0.99)
    ]


_LEADERSHIP = (
    Panel(
        "Roles",
        "The role of each node over time. Expect exactly one leader. A gap means that the node "
        "was not scraped.",
        by("instance", ROLE),
        Kind.STATES,
        width=12,
        states=ROLES,
    ),
    Panel(
        "Term",
        "The Raft term, which increases with each election. A node whose term falls behind is "
        "partitioned. If it increases often, see docs/runbooks/leader-changes.md.",
        by("instance", "kvorum_term{@node}"),
        width=6,
    ),
    Panel(
        "Leader changes",
        "Leader changes seen by each node. A restarted node counts one. Several per hour on all "
        "nodes indicate slow disks, overload or an unreliable network.",
        by("instance", increase("kvorum_leader_changes_total", "instance")),
        Kind.BARS,
        width=6,
    ),
    Panel(
        "Elections by cause",
        "pre is a pre-vote, and real is an election. transfer is intentional (shutdown, upgrade), "
        "and timeout means missed heartbeats. Many pre-votes without elections indicate a "
        "partitioned node.",
        [Query(increase("kvorum_elections_total", "kind, cause"), "{{kind}}, {{cause}}")],
        Kind.BARS,
    ),
    Panel(
        "Voters",
        "Voters, active voters (those that respond to the leader) and learners. If not all voters "
        "are active, see docs/runbooks/member-down.md.",
        [
            Query("max(kvorum_voters{@})", "voters"),
            Query("max(kvorum_active_voters{@})", "active"),
            Query("max(kvorum_learners{@})", "learners"),
        ],
    ),
    Panel(
        "Stalls",
        "How often a node's disk or event loop (CPU, swap, a paused machine) stalled for longer "
        "than an election timeout. Normally none.",
        by("instance, cause", increase("kvorum_stalls_total", "instance, cause")),
        Kind.BARS,
    ),
)

_WRITES = (
    Panel(
        "Writes committed and failed",
        "Client writes per second on the selected nodes. Failure reasons: no_leader, overloaded, "
        "unknown (timed out) and superseded (replaced by another leader's entry). Under many "
        "writers, the leader lets their batches share rounds of replication.",
        [
            Query(rate("kvorum_proposals_committed_total"), "committed"),
            Query(rate("kvorum_proposals_failed_total", "reason"), "{{reason}}"),
            Query(rate("kvorum_shared_rounds_total"), "shared rounds"),
        ],
        unit="ops",
    ),
    Panel(
        "Commands in a batch",
        "Commands per log entry. All waiting commands share one entry, so batches and throughput "
        "grow with load. About 1 on an idle cluster, and at most 1,024.",
        [
            Query(count_quantile(q, "kvorum_proposal_batch_commands"), f"p{round(q * 100)}")
            for q in (0.5, 0.99)
        ],
    ),
    Panel(
        "Pending",
        "Writes and linearizable reads in progress. Above PENDING_WRITES_MAX (10,000) or "
        "PENDING_READS_MAX (20,000), new requests get 429.",
        [
            Query("kvorum_proposals_pending{@node}", "writes {{instance}}"),
            Query("kvorum_reads_pending{@node}", "reads {{instance}}"),
        ],
    ),
    Panel(
        "Entries committed",
        "Log entries committed per second, which should be equal on all nodes. An idle cluster "
        "still commits a few entries for leases and state checks.",
        by("instance", "deriv(kvorum_commit_index{@node}[$__rate_interval])"),
        unit="ops",
    ),
    Panel(
        "Commit latency",
        "Time from when the leader appends an entry until a majority has stored it. It depends on "
        "the disks and round trips of the fastest majority. Above 250 ms, see "
        "docs/runbooks/slow-requests.md.",
        _quantiles("kvorum_commit_duration_seconds"),
        unit="s",
        steps=above((0.256, RED)),
    ),
    Panel(
        "Apply latency",
        "Time to apply one entry, which blocks the node. Normally 1 ms or less, except for large "
        "batches and transactions. Above 100 ms, see docs/runbooks/slow-requests.md.",
        [
            Query(quantile(0.99, "kvorum_apply_duration_seconds", "instance"), "{{instance}} p99"),
        ],
        unit="s",
        steps=above((0.1, RED)),
    ),
)

_FOLLOWERS = (
    Panel(
        "Apply lag",
        "Committed entries that a node has not applied yet. Above 64, the node is not ready.",
        by("instance", "kvorum_commit_index{@node} - kvorum_applied_index{@node}"),
        steps=above((64, RED)),
    ),
    Panel(
        "Lag by follower",
        "Entries of the leader's log that each follower has not acknowledged. Above "
        "SNAPSHOT_KEEP_ENTRIES (10,000), it may need a snapshot. See "
        "docs/runbooks/lagging-follower.md.",
        by("peer", "max by (peer) (kvorum_peer_match_lag_entries{@})"),
        steps=above((10000, RED)),
    ),
    Panel(
        "Messages in flight",
        "Unacknowledged append messages for each follower. Normally a few. At the limit, the "
        "leader pauses replication to that follower.",
        by("peer", "max by (peer) (kvorum_peer_in_flight_messages{@})"),
    ),
    Panel(
        "Round trip by follower (p99)",
        "Time until a voter responds to an append or heartbeat, including its fsync. Writes need "
        "only a majority, so one slow follower does not delay them.",
        by("peer", quantile(0.99, "kvorum_peer_round_trip_seconds", "peer", scope="")),
        unit="s",
        steps=above((0.128, RED)),
    ),
    Panel(
        "Traffic between nodes",
        "Bytes of Raft messages that each node sends per second. The leader sends each write to "
        "every follower.",
        by("instance", rate("kvorum_peer_sent_bytes_total", "instance")),
        unit="Bps",
    ),
    Panel(
        "Disconnected peers",
        "Number of peers that each node is not connected to. If one node lacks all its peers, it "
        "is partitioned. If every node lacks one, that peer is down.",
        by("instance", "sum by (instance) (1 - kvorum_peer_connected{@node})"),
        steps=above((1, RED)),
    ),
    Panel(
        "Discarded messages",
        "Outgoing messages dropped, by reason, and incoming messages dropped because the inbox "
        "was full. Raft retransmits them. Sustained drops indicate overload or a broken link.",
        [
            Query(
                occurring(rate("kvorum_peer_dropped_messages_total", "instance, reason")),
                "{{instance}} {{reason}}",
            ),
            Query(
                rate("kvorum_inbox_dropped_messages_total", "instance"), "{{instance}} inbox full"
            ),
        ],
        unit="ops",
    ),
    Panel(
        "Connections to peers",
        "Connection attempts per second. Normally none. A peer that is down is retried about once "
        "per second.",
        by("peer", rate("kvorum_peer_dials_total", "peer")),
        unit="ops",
    ),
    Panel(
        "Rejected peer calls",
        "Peer calls that were rejected or closed, for example from other clusters, removed "
        "members or members that lost their data. Normally none. The node's log names the caller.",
        by("instance, kind", occurring(rate("kvorum_peer_refused_calls_total", "instance, kind"))),
        unit="ops",
        no_data_text="none",
    ),
)

_READS = (
    Panel(
        "ReadIndex rounds",
        "Rounds per second in which the leader confirms its leadership for linearizable reads. "
        "One round serves all waiting reads.",
        by("instance", rate("kvorum_read_index_batches_total", "instance")),
        unit="ops",
    ),
    Panel(
        "ReadIndex latency",
        "Time to confirm a read index: one round trip to a majority, without disk I/O. Followers "
        "need one more round trip, to the leader.",
        _quantiles("kvorum_read_index_duration_seconds"),
        unit="s",
    ),
    Panel(
        "Failed reads",
        "Failed linearizable reads per second. no_leader: no leader was confirmed in time. "
        "overloaded: too many reads are pending. Normally none.",
        by("reason", rate("kvorum_reads_failed_total", "reason")),
        unit="ops",
    ),
)

_STATE = (
    Panel(
        "State checks",
        "How often each node's state hash is compared with the majority's, normally every "
        "STATE_CHECK_INTERVAL_S (10 s). A long gap means that there is no leader, or that checks "
        "are disabled.",
        by("instance", rate("kvorum_state_checks_total", "instance")),
        unit="ops",
        width=12,
    ),
    Panel(
        "State mismatches",
        "Normally 0. Any other value indicates faulty memory, a faulty disk or a bug in kvorum. "
        "See docs/runbooks/state-mismatch.md.",
        by("instance", "sum by (instance) (kvorum_state_mismatches_total{@})"),
        width=6,
        steps=above((1, RED)),
    ),
    Panel(
        "Nodes not serving",
        "Nodes that reject all requests because they were removed or their state differs. "
        "Normally 0.",
        [Query("sum(kvorum_is_serving{@} == bool 0)", "not serving")],
        width=6,
        steps=above((1, YELLOW)),
    ),
    Panel(
        "Quarantines and repairs",
        "Nodes that are quarantined, their automatic repairs so far, and members that run "
        "twice. All are normally 0. See docs/runbooks/quarantined.md.",
        [
            Query("sum(kvorum_is_quarantined{@})", "quarantined"),
            Query("sum(kvorum_repairs_total{@})", "repairs"),
            Query("max(kvorum_duplicate_members{@})", "duplicate members"),
        ],
        width=24,
    ),
)

RAFT = Dashboard(
    "raft",
    "Raft",
    "Leadership, elections, log replication and follower lag.",
    (
        Row("Leadership", _LEADERSHIP),
        Row("Writes", _WRITES),
        Row("Followers", _FOLLOWERS),
        Row("Linearizable reads", _READS),
        Row("Replica consistency", _STATE),
    ),
)
