"""The Storage dashboard: the write-ahead log, snapshots, backups and store contents."""

from tools.dashboards.promql import count_quantile, increase, quantile, rate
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
        "WAL fsync (p99)",
        "Time to write and sync one batch. Normally below 10 ms on SSDs. Above an election "
        "timeout, a leader transfers leadership to a faster voter. See docs/runbooks/slow-disk.md.",
        by("instance", quantile(0.99, "kvorum_wal_fsync_duration_seconds", "instance")),
        unit="s",
        steps=above((0.128, YELLOW), (0.512, RED)),
    ),
    Panel(
        "WAL fsync (p50)",
        "Median fsync latency. If only p99 is high, the disk stalls intermittently, because of "
        "other workloads or its cache.",
        by("instance", quantile(0.5, "kvorum_wal_fsync_duration_seconds", "instance")),
        unit="s",
    ),
    Panel(
        "Syncs by duration",
        "Distribution of fsync latency on the selected nodes. Two bands indicate two kinds of "
        "disks, or a cache that fills up.",
        by("le", rate("kvorum_wal_fsync_duration_seconds_bucket", "le")),
        Kind.HEATMAP,
        "s",
    ),
    Panel(
        "WAL write rate",
        "Bytes that each node appends to its log per second. Followers write the same data as the "
        "leader.",
        by("instance", rate("kvorum_wal_written_bytes_total", "instance")),
        unit="Bps",
    ),
    Panel(
        "Syncs",
        "Fsyncs per second. Writes that arrive during an fsync share the next one, so at the "
        "disk's limit the batches grow instead.",
        by("instance", rate("kvorum_wal_fsync_duration_seconds_count", "instance")),
        unit="ops",
    ),
    Panel(
        "Entries in a sync",
        "Log entries per fsync. Each entry is a batch of commands.",
        [
            Query(count_quantile(q, "kvorum_wal_batch_entries"), f"p{round(q * 100)}")
            for q in (0.5, 0.99)
        ],
    ),
    Panel(
        "WAL size",
        "The log is stored in segments of WAL_SEGMENT_BYTES (64 MiB), which are deleted once the "
        "older of the two snapshots covers them. Unbounded growth means that snapshots are "
        "failing.",
        by("instance", "kvorum_wal_size_bytes{@node}"),
        unit="bytes",
    ),
    Panel(
        "Log in memory",
        "Normally up to 16 MiB or 3% of the store, whichever is larger. A leader uses more while "
        "it keeps entries for a follower that is down or lagging.",
        by("instance", "kvorum_log_memory_bytes{@node}"),
        unit="bytes",
    ),
    Panel(
        "Free disk",
        "Fraction of the DATA_DIR file system that is free. A node exits if it cannot write its "
        "log. See docs/runbooks/disk-space.md.",
        by("instance", "kvorum_data_free_bytes{@node} / kvorum_data_size_bytes{@node}"),
        unit="percentunit",
        maximum=1,
        steps=above((0.05, ORANGE), (0.15, GREEN), base=RED),
    ),
)

_SNAPSHOTS = (
    Panel(
        "Age of the newest snapshot",
        "Each node takes a snapshot when its log has grown enough, so an old snapshot is normal "
        "on an idle cluster. Empty before the first snapshot.",
        by("instance", "time() - kvorum_snapshot_last_timestamp_seconds{@node}"),
        unit="s",
    ),
    Panel(
        "Entries since the newest snapshot",
        "Entries to replay after a restart. Continued growth above SNAPSHOT_ENTRIES (100,000) "
        "means that snapshots are failing.",
        by("instance", "kvorum_last_index{@node} - kvorum_snapshot_last_index{@node}"),
    ),
    Panel(
        "Size of the newest snapshot",
        "Roughly the size of the keys, values, history and stored request outcomes. 0 before the "
        "first snapshot.",
        by("instance", "kvorum_snapshot_size_bytes{@node}"),
        unit="bytes",
    ),
    Panel(
        "Snapshots taken and installed",
        "taken: created by the node. installed: received from the leader because the node was too "
        "far behind. If short outages cause installs, raise SNAPSHOT_KEEP_ENTRIES.",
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
        "Snapshots are written in the background, so a slow one only delays log compaction. Empty "
        "if no snapshot was taken.",
        by("instance", quantile(0.99, "kvorum_snapshot_duration_seconds", "instance")),
        unit="s",
    ),
    Panel(
        "Failed snapshots, bytes sent",
        "failed: snapshots that could not be written, read, sent or installed. The node's log has "
        "the reason. sent: snapshot data for followers that need compacted entries.",
        [
            Query(increase("kvorum_snapshot_failures_total", "instance"), "{{instance}} failed"),
            Query(
                rate("kvorum_snapshot_sent_bytes_total", "instance"), "{{instance}} bytes/s sent"
            ),
        ],
    ),
    Panel(
        "Age of the last backup",
        "Age of the newest verified backup by `kvorum backup`. Above 26 hours, see "
        "docs/runbooks/backup-too-old.md.",
        [Query("time() - max(kvorum_backup_last_success_timestamp_seconds{@})", "age")],
        unit="s",
        steps=above((93600, RED)),
        no_data_text="no backup yet",
    ),
    Panel(
        "Writes since the last backup",
        "Revisions that would be lost if the last backup were restored.",
        [Query("max(kvorum_revision{@}) - max(kvorum_backup_last_revision{@})", "revisions")],
        no_data_text="no backup yet",
    ),
    Panel(
        "Size of the last backup",
        "If the size drops while the number of keys does not, check the backup with `kvorum "
        "snapshot status`.",
        [Query("max(kvorum_backup_last_size_bytes{@})", "size")],
        unit="bytes",
        no_data_text="no backup yet",
    ),
    Panel(
        "Age of the newest restorable point",
        "Age of the newest point that `kvorum backup --follow` can restore, updated every 30 s. "
        "Above 5 minutes, see docs/runbooks/continuous-backup-behind.md.",
        [Query("time() - max(kvorum_backup_restorable_timestamp_seconds{@})", "age")],
        unit="s",
        steps=above((300, RED)),
        no_data_text="no continuous backup",
        width=24,
    ),
)

_STORE = (
    Panel(
        "Store and quota",
        "Store size (keys, values and 256 bytes per key) and QUOTA_BYTES. At the quota, writes "
        "are rejected. See docs/runbooks/store-quota.md.",
        [
            Query("max(kvorum_store_bytes{@})", "store"),
            Query("max(kvorum_store_quota_bytes{@} > 0)", "quota"),
        ],
        unit="bytes",
    ),
    Panel(
        "Keys",
        "Number of keys on each node. It differs only while a node is lagging.",
        by("instance", "kvorum_keys{@node}"),
    ),
    Panel(
        "Revisions",
        "Store revisions per second. Each put, delete, transaction and lease expiry creates one.",
        [Query("max(deriv(kvorum_revision{@}[$__rate_interval]))", "revisions")],
        unit="ops",
    ),
    Panel(
        "History",
        "Past revisions that can be read and watched. Limited by HISTORY_REVISIONS_MAX (100,000), "
        "HISTORY_AGE_S_MAX (one year) and HISTORY_BYTES_MAX (64 MiB).",
        [
            Query("max(kvorum_history_revisions{@})", "revisions kept"),
            Query("max(kvorum_revision{@}) - max(kvorum_compacted_revision{@})", "revisions back"),
        ],
    ),
    Panel(
        "History size",
        "Size of the keys and values in the history. Limited by HISTORY_BYTES_MAX.",
        [Query("max(kvorum_history_bytes{@})", "bytes")],
        unit="bytes",
    ),
    Panel(
        "Leases and outcomes",
        "Active leases, and request outcomes kept to deduplicate retries (up to "
        "OUTCOMES_COUNT_MAX, 100,000). If leases only increase, clients are not revoking them.",
        [
            Query("max(kvorum_leases{@})", "leases"),
            Query("max(kvorum_outcomes{@})", "outcomes"),
        ],
    ),
    Panel(
        "Reverts",
        "Reverts that have started, finished, or found the history too short (compacted). One that "
        "does not finish must be repeated. The node's log names its changeset and user.",
        [Query(increase("kvorum_reverts_total", "event"), "{{event}}")],
        Kind.BARS,
        width=24,
    ),
    Panel(
        "Format level",
        "The version of the storage format. It increases after an upgrade, once all members "
        "support the next version. After that, no member can be downgraded. See Upgrades in "
        "docs/how-to/operate.md.",
        by("instance", "kvorum_format_level{@node}"),
        width=24,
    ),
)

_SHARING = (
    Panel(
        "Largest folders",
        "Size of the 20 largest folders. In a full store, the largest gets none of the reserve. "
        "Prometheus needs the role kvorum:monitor to see them.",
        by("prefix", "max by (prefix) (kvorum_folder_bytes{@node})"),
        unit="bytes",
        width=8,
        no_data_text="none",
    ),
    Panel(
        "Quota used",
        "The size of each prefix, or of its locks if larger, as a fraction of its quota. At 100%, "
        "writes that need space are rejected. See docs/runbooks/prefix-quota.md.",
        by(
            "prefix",
            "max by (prefix) ((kvorum_prefix_lock_bytes{@node} > kvorum_prefix_bytes{@node} "
            "or kvorum_prefix_bytes{@node}) / kvorum_prefix_quota_bytes{@node})",
        ),
        unit="percentunit",
        width=8,
        no_data_text="none",
    ),
    Panel(
        "Keys by prefix",
        "Number of keys in the largest folders, and in each prefix with a quota or a retained "
        "history.",
        by("prefix", "max by (prefix) (kvorum_folder_keys{@node} or kvorum_prefix_keys{@node})"),
        width=8,
        no_data_text="none",
    ),
    Panel(
        "Leases by user",
        "Leases by the user that granted them. kvorum lease list shows each.",
        by("user", "max by (user) (kvorum_user_leases{@node})"),
        width=6,
        no_data_text="none",
    ),
    Panel(
        "Watches by user",
        "Open watches on the selected nodes, by user.",
        by("user", "sum by (user) (kvorum_user_watches{@node})"),
        width=6,
        no_data_text="none",
    ),
    Panel(
        "Folders with a history",
        "Folders that keep their own history. At 256, further folders have only the shared one, "
        "unless over 64 of them are empty. An empty one is then evicted, and loses its history.",
        [
            Query("max(kvorum_folder_histories{@node})", "folders"),
            Query(
                f"max({increase('kvorum_folder_history_evictions_total', 'instance')})", "evicted"
            ),
        ],
        width=6,
    ),
    Panel(
        "Size of the folders' histories",
        "The folders' changes that the shared history no longer has. At HISTORY_BYTES_MAX, the "
        "largest history gives way first.",
        [Query("max(kvorum_folder_history_bytes{@node})", "size")],
        unit="bytes",
        width=6,
    ),
)

_RETENTION = (
    Panel(
        "Retention budget used",
        "The retained history of each prefix as a fraction of its budget. At 100%, its oldest "
        "changes are discarded.",
        by(
            "prefix",
            "max by (prefix) "
            "(kvorum_retention_size_bytes{@node} / kvorum_retention_budget_bytes{@node})",
        ),
        unit="percentunit",
        width=12,
        no_data_text="none",
    ),
    Panel(
        "Length of retained history",
        "How far back each prefix has every change. If its budget keeps that below a day, see "
        "docs/runbooks/short-history.md.",
        by("prefix", "time() - max by (prefix) (kvorum_retention_start_timestamp_seconds{@node})"),
        unit="s",
        width=12,
        no_data_text="none",
    ),
)

_SCRUBS = (
    Panel(
        "Damage found",
        "Damage that a node found in its own data. Normally none. See "
        "docs/runbooks/damaged-data.md.",
        [
            Query(
                increase("kvorum_corruptions_total", "instance, location"),
                "{{instance}} {{location}}",
            )
        ],
        width=6,
    ),
    Panel(
        "Age of the last complete scrub",
        "Normally below a minute or two for a small store, and below a day for a full one.",
        [
            Query(
                "time() - max by (instance, target) "
                "(kvorum_scrub_last_pass_timestamp_seconds{@node} > 0)",
                "{{instance}} {{target}}",
            )
        ],
        unit="s",
        width=6,
    ),
    Panel(
        "Time spent scrubbing",
        "The share of time in which a node verifies its data. Normally below 1%.",
        by("instance", rate("kvorum_scrub_seconds_total", "instance")),
        unit="percentunit",
        width=6,
    ),
    Panel(
        "Dropped log lines",
        "Lines that could not be written to standard error. Normally none.",
        by("instance", increase("kvorum_log_lines_dropped_total", "instance")),
        width=6,
    ),
)

STORAGE = Dashboard(
    "storage",
    "Storage",
    "The write-ahead log, snapshots, backups and store contents.",
    (
        Row("Log", _LOG),
        Row("Snapshots and backups", _SNAPSHOTS),
        Row("Store", _STORE),
        Row("Folders, quotas and owners", _SHARING),
        Row("Retained history", _RETENTION),
        Row("Scrubbing and logging", _SCRUBS),
    ),
)
