"""Storage: the log's disk, snapshots and backups, and what the store holds."""

from tools.dashboards.promql import increase, quantile, rate
from tools.dashboards.spec import (
    GREEN,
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

_LOG = (
    Panel(
        "Sync of the log (p99)",
        "Time to write one batch and make it durable. Below 10 ms on SSDs. Above an election "
        "timeout a leader hands over to a faster voter: docs/runbooks/slow-disk.md.",
        by("instance", quantile(0.99, "kvorum_wal_fsync_duration_seconds", "instance")),
        unit="s",
        steps=above((0.128, YELLOW), (0.512, RED)),
    ),
    Panel(
        "Sync of the log (p50)",
        "The usual sync. If only p99 is high, the disk stalls: because of its other users, or its "
        "cache.",
        by("instance", quantile(0.5, "kvorum_wal_fsync_duration_seconds", "instance")),
        unit="s",
    ),
    Panel(
        "Syncs by duration",
        "All syncs of the chosen nodes: how many took how long. Two bands are two kinds of disks, "
        "or a cache that fills.",
        by("le", rate("kvorum_wal_fsync_duration_seconds_bucket", "le")),
        Kind.HEATMAP,
        "s",
    ),
    Panel(
        "Written to the log",
        "Bytes a second that each node appends; followers write what the leader writes.",
        by("instance", rate("kvorum_wal_written_bytes_total", "instance")),
        unit="Bps",
    ),
    Panel(
        "Syncs",
        "Syncs a second. While the disk works, writes gather for the next one: beyond its pace "
        "batches grow instead.",
        by("instance", rate("kvorum_wal_fsync_duration_seconds_count", "instance")),
        unit="ops",
    ),
    Panel(
        "Entries in a sync",
        "Log entries made durable together; an entry is itself a batch of commands.",
        [Query(quantile(q, "kvorum_wal_batch_entries"), f"p{round(q * 100)}") for q in (0.5, 0.99)],
    ),
    Panel(
        "Size of the log on disk",
        "Segments of 64 MiB (WAL_SEGMENT_BYTES); those that the older of two snapshots covers are "
        "removed. Growth without end: snapshots fail.",
        by("instance", "kvorum_wal_size_bytes{@node}"),
        unit="bytes",
    ),
    Panel(
        "Log in memory",
        "Up to 16 MiB, or 3 % of the store if that is more. More than that on the leader: a "
        "follower is down or lags, and what it lacks is kept.",
        by("instance", "kvorum_log_memory_bytes{@node}"),
        unit="bytes",
    ),
    Panel(
        "Free disk",
        "Free share of the file system of DATA_DIR. A node whose log cannot be written stops: "
        "docs/runbooks/disk-space.md.",
        by("instance", "kvorum_data_free_bytes{@node} / kvorum_data_size_bytes{@node}"),
        unit="percentunit",
        maximum=1,
        steps=above((0.05, ORANGE), (0.15, GREEN), base=RED),
    ),
)

_SNAPSHOTS = (
    Panel(
        "Age of the newest snapshot",
        "Each node takes its own when its log has grown enough, so a quiet node's is old; that is "
        "fine. No line: none yet.",
        by("instance", "time() - kvorum_snapshot_last_timestamp_seconds{@node}"),
        unit="s",
    ),
    Panel(
        "Entries since the newest snapshot",
        "What a start has to apply again. Beyond SNAPSHOT_ENTRIES (100,000) and growing: "
        "snapshots fail.",
        by("instance", "kvorum_last_index{@node} - kvorum_snapshot_last_index{@node}"),
    ),
    Panel(
        "Size of the newest snapshot",
        "About the store's keys and values, outcomes and history; 0 before there is one.",
        by("instance", "kvorum_snapshot_size_bytes{@node}"),
        unit="bytes",
    ),
    Panel(
        "Snapshots taken and installed",
        "taken: this node's own; installed: received from a leader because the node lagged too "
        "far. If that happens after short pauses, raise SNAPSHOT_KEEP_ENTRIES.",
        [
            Query(
                increase("kvorum_snapshot_duration_seconds_count", "instance"), "{{instance}} taken"
            ),
            Query(
                increase("kvorum_snapshots_installed_total", "instance"), "{{instance}} installed"
            ),
        ],
        Kind.BARS,
    ),
    Panel(
        "Time to write a snapshot (p99)",
        "Done in the background. A long one does no harm, but the log cannot shrink before it is "
        "done. No line where none was taken.",
        by("instance", quantile(0.99, "kvorum_snapshot_duration_seconds", "instance")),
        unit="s",
    ),
    Panel(
        "Failed snapshots, bytes sent",
        "Failures: not written, read, sent or installed; the log says why. Sent: to followers "
        "that needed deleted log entries.",
        [
            Query(increase("kvorum_snapshot_failures_total", "instance"), "{{instance}} failed"),
            Query(
                rate("kvorum_snapshot_sent_bytes_total", "instance"), "{{instance}} bytes/s sent"
            ),
        ],
    ),
    Panel(
        "Age of the last backup",
        "Of the newest backup that was read back without errors. Above 26 hours: "
        "docs/runbooks/backup-too-old.md. No line: `kvorum backup` has made none.",
        [Query("time() - max(kvorum_backup_last_success_timestamp_seconds{@})", "age")],
        unit="s",
        steps=above((93600, RED)),
        nothing="no backup yet",
    ),
    Panel(
        "Writes since the last backup",
        "Revisions that a restore of the last backup would not bring back.",
        [Query("max(kvorum_revision{@}) - max(kvorum_backup_last_revision{@})", "revisions")],
        nothing="no backup yet",
    ),
    Panel(
        "Size of the last backup",
        "If it drops, but the number of keys does not, check it: `kvorum snapshot status`.",
        [Query("max(kvorum_backup_last_size_bytes{@})", "size")],
        unit="bytes",
        nothing="no backup yet",
    ),
)

_STORE = (
    Panel(
        "Store and quota",
        "Keys, values and 256 bytes a key, against QUOTA_BYTES. At the quota writes are refused: "
        "docs/runbooks/store-quota.md.",
        [
            Query("max(kvorum_store_bytes{@})", "store"),
            Query("max(kvorum_store_quota_bytes{@} > 0)", "quota"),
        ],
        unit="bytes",
    ),
    Panel(
        "Keys",
        "Keys of each node. The nodes agree, except for what a lagging one has yet to apply.",
        by("instance", "kvorum_keys{@node}"),
    ),
    Panel(
        "Revisions",
        "Changes of the store a second: puts, deletes, transactions and ends of leases, one each.",
        [Query("max(deriv(kvorum_revision{@}[$__rate_interval]))", "revisions")],
        unit="ops",
    ),
    Panel(
        "History",
        "Past revisions that can still be read and watched: up to HISTORY_REVISIONS_MAX "
        "(100,000), HISTORY_AGE_S_MAX (an hour) and HISTORY_BYTES_MAX (64 MiB).",
        [
            Query("max(kvorum_history_revisions{@})", "revisions kept"),
            Query("max(kvorum_revision{@}) - max(kvorum_compacted_revision{@})", "revisions back"),
        ],
    ),
    Panel(
        "Memory of history",
        "Size of the keys and values in the history, up to HISTORY_BYTES_MAX.",
        [Query("max(kvorum_history_bytes{@})", "bytes")],
        unit="bytes",
    ),
    Panel(
        "Leases and outcomes",
        "Active leases, and outcomes kept to recognise repeated requests (up to "
        "OUTCOMES_COUNT_MAX, 100,000). Leases that only grow: clients forget to end them.",
        [
            Query("max(kvorum_leases{@})", "leases"),
            Query("max(kvorum_outcomes{@})", "outcomes"),
        ],
    ),
    Panel(
        "Format level",
        "Format of the stored data. It rises after an upgrade, once all members know the next one; "
        "then no member can go back to the older release: docs/operations.md, Upgrades.",
        by("instance", "kvorum_format_level{@node}"),
        width=24,
    ),
)

STORAGE = Dashboard(
    "storage",
    "Storage",
    "The log's disk, snapshots and backups, and what the store holds.",
    (
        Row("Log", _LOG),
        Row("Snapshots and backups", _SNAPSHOTS),
        Row("Store", _STORE),
    ),
)
