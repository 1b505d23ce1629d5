"""Metrics of stored data: the store, backups, snapshots, checks, repairs, the disk and watches."""

import time
from collections.abc import Callable, Sequence
from typing import Annotated

from msgspec import Meta, Struct

from kvorum.schemas.retention import RetentionItem
from kvorum.telemetry.metrics.meters import Label, SampledTopic, Series, Topic
from kvorum.telemetry.metrics.raft import BATCH_BUCKETS

# --- Store and backups -----------------------------------------------------------------------

type _Time = Annotated[float, Meta(ge=0, le=1e12)]
type _Count = Annotated[int, Meta(ge=0, le=(1 << 63) - 1)]


class BackupSample(Struct, frozen=True):
    """The record that ``kvorum backup`` writes after a success, with bounds for validation."""

    time: _Time  # Unix time in seconds.
    revision: _Count
    bytes: _Count


class RestorableSample(Struct, frozen=True):
    """The record that ``kvorum backup --follow`` writes periodically."""

    time: _Time


class StoreSample(Struct, frozen=True, kw_only=True):
    keys: int
    store_bytes: int
    revision: int
    outcomes: int
    store_is_full: bool
    store_quota_bytes: int
    leases: int
    compacted_revision: int
    history_revisions: int
    history_bytes: int
    format_level: int
    folder_histories: int = 0
    folder_history_bytes: int = 0
    folder_history_evictions: int = 0
    retention: Sequence[RetentionItem] = ()
    backup: BackupSample | None = None
    restorable: RestorableSample | None = None


_STORE_GAUGES: dict[str, str] = {
    "keys": "Number of keys in the store.",
    "store_bytes": "Store size as counted for the quota: keys, values, 256 bytes per key, "
    "320 per lease, and the budgets of retained histories.",
    "store_quota_bytes": "Value of kvorum_store_bytes at which the store is full. 0: no limit.",
    "store_is_full": "1 while the store is full, so that its largest folder cannot grow, else 0.",
    "revision": "Current revision of the store.",
    "outcomes": "Number of write outcomes kept to deduplicate retries.",
    "leases": "Number of active leases, including those of keys with a TTL.",
    "compacted_revision": "Oldest revision that can be read.",
    "history_revisions": "Number of past revisions that can be read and watched.",
    "history_bytes": "Size of the shared history: its keys, values and messages, and an overhead "
    "for each change.",
    "folder_histories": "Number of folders that have their own history. At 256, further folders "
    "have only the shared one, unless over 64 of them are empty.",
    "folder_history_bytes": "Size of the folders' changes that the shared history no longer has.",
    "format_level": "Format level of the stored data.",
}
_RETENTION_GAUGES: dict[str, tuple[str, Callable[[RetentionItem], float | None]]] = {
    "size_bytes": ("Size of the retained history of a prefix.", lambda item: item.size_bytes),
    "budget_bytes": (
        "Size above which the oldest retained changes of a prefix are discarded.",
        lambda item: item.bytes_max,
    ),
    "start_revision": (
        "Revision after which the retained history of a prefix has every change.",
        lambda item: item.oldest_revision,
    ),
    "start_timestamp_seconds": (
        "Unix time from which the retained history of a prefix has every change.",
        lambda item: None if item.oldest_time_ms is None else item.oldest_time_ms / 1000,
    ),
    "is_short": (
        "1 while the budget keeps the history of a prefix shorter than a day, else 0.",
        lambda item: item.is_short,
    ),
}
_PREFIX = Label("prefix", "a prefix that retains its history; at most 64")
_BACKUP_NOTE = "Read from the key _backups/last; absent without it."


class StoreMetrics(SampledTopic[StoreSample]):
    """The gauges of the store. Those about backups are equal on all up-to-date nodes."""

    title = "Store"

    def _declare(self) -> None:
        self.gauges_of_fields(_STORE_GAUGES)
        self.add(
            "counter",
            "kvorum_folder_history_evictions_total",
            "Emptied folders that lost their history to a new folder. Their deletion can then be "
            "reverted only while the shared history has it. Put short-lived keys below one folder, "
            "or retain the history of the prefixes that matter.",
            lambda: [] if self._sample is None else [((), self._sample.folder_history_evictions)],
        )
        self.reverts = self.counters_by(
            "kvorum_reverts_total",
            "Reverts that this node has started, finished, or rejected because the history lacks "
            "the changeset (compacted) or too many are unfinished (overloaded). A revert that "
            "starts but does not finish must be repeated within an hour. "
            "After compacted, raise the HISTORY_ limits or retain the prefix's history.",
            "event",
            ("started", "finished", "compacted", "overloaded"),
        )
        for name, (text, value_of) in _RETENTION_GAUGES.items():
            self._retention_gauge(f"kvorum_retention_{name}", text, value_of)
        self._backup_gauge(
            "kvorum_backup_last_success_timestamp_seconds",
            "Unix time of the last successful backup.",
            "time",
        )
        self._backup_gauge(
            "kvorum_backup_last_revision",
            "Revision of the last backup.",
            "revision",
        )
        self._backup_gauge(
            "kvorum_backup_last_size_bytes",
            "Size of the last backup.",
            "bytes",
        )
        self.gauge(
            "kvorum_backup_restorable_timestamp_seconds",
            "Unix time of the newest point that the continuous backup can restore, updated every "
            "30 s. Read from the key _backups/continuous; absent without it, and 0 until the first "
            "success.",
            lambda sample: None if sample.restorable is None else sample.restorable.time,
        )

    def _retention_gauge(
        self, name: str, text: str, value_of: Callable[[RetentionItem], float | None]
    ) -> None:
        def series_of(sample: StoreSample) -> Series:
            values = ((item.prefix, value_of(item)) for item in sample.retention)
            return [((prefix,), float(value)) for prefix, value in values if value is not None]

        self.gauges(name, text, _PREFIX, series_of)

    def _backup_gauge(self, name: str, text: str, field: str) -> None:
        def value_of(sample: StoreSample) -> float | None:
            return None if sample.backup is None else float(getattr(sample.backup, field))

        self.gauge(name, f"{text} {_BACKUP_NOTE}", value_of)


# --- Snapshots, state checks and stalls ------------------------------------------------------

SNAPSHOT_BUCKETS_S = (0.01, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0)


class StateMetrics(Topic):
    title = "Snapshots, state checks and stalls"

    def _declare(self) -> None:
        self._snapshot_bytes = 0
        self._snapshot_seconds = self.histogram(
            "kvorum_snapshot_duration_seconds",
            "Time to write one snapshot, in the background.",
            SNAPSHOT_BUCKETS_S,
        )
        self.add(
            "gauge",
            "kvorum_snapshot_size_bytes",
            "Size of the latest snapshot that this node took since it started, or 0.",
            lambda: [((), self._snapshot_bytes)],
        )
        self.snapshot_failures = self.counter(
            "kvorum_snapshot_failures_total",
            "Snapshots that could not be written, read, sent or installed; see the node's log.",
        )
        self.snapshot_bytes_sent = self.counter(
            "kvorum_snapshot_sent_bytes_total",
            "Bytes of snapshots sent to followers that needed compacted log entries.",
        )
        self.snapshots_installed = self.counter(
            "kvorum_snapshots_installed_total",
            "Snapshots installed from the leader because this node was too far behind.",
        )
        self.checks = self.counter(
            "kvorum_state_checks_total",
            "Comparisons of this node's state hash with a majority's. It increases every "
            "STATE_CHECK_INTERVAL_S while there are writes.",
        )
        self.mismatches = self.counter(
            "kvorum_state_mismatches_total",
            "Nodes found with a different state at the same log index; normally 0.",
        )
        self.stalls = self.counters_by(
            "kvorum_stalls_total",
            "Times this node was unresponsive for longer than an election timeout. "
            "disk: a write took that long. event_loop: the process did not run.",
            "cause",
            ("disk", "event_loop"),
        )

    def snapshot_taken(self, seconds: float, size_bytes: int) -> None:
        self._snapshot_seconds.observe(seconds)
        self._snapshot_bytes = size_bytes


# --- Scrubbing -------------------------------------------------------------------------------


class ScrubMetrics(Topic):
    title = "Scrubbing"

    def _declare(self) -> None:
        self._completed_s: dict[str, float] = {}
        self._worked_s: dict[str, float] = {}
        target = Label("target", "`memory`, `disk`")
        self.add(
            "gauge",
            "kvorum_scrub_last_pass_timestamp_seconds",
            "Unix time at which this node last verified all of its data. 0 before the first "
            "complete pass; absent if SCRUB_INTERVAL_S is 0.",
            lambda: [((name,), at_s) for name, at_s in self._completed_s.items()],
            target,
        )
        self.add(
            "counter",
            "kvorum_scrub_seconds_total",
            "Time spent scrubbing, including waits for the disk. Its rate stays below 0.01.",
            lambda: [((name,), seconds) for name, seconds in self._worked_s.items()],
            target,
        )
        self.corruptions = self.counters_by(
            "kvorum_corruptions_total",
            "Damage that this node found in its own data; normally 0.",
            "location",
            ("memory", "snapshot", "log", "directory"),
        )

    def enable(self, target: str) -> None:
        self._completed_s[target] = self._worked_s[target] = 0.0

    def worked(self, target: str, seconds: float) -> None:
        self._worked_s[target] += seconds

    def completed(self, target: str) -> None:
        """Record that all data in ``target`` has just been verified, if it is being scrubbed."""
        if target in self._completed_s:
            self._completed_s[target] = time.time()


# --- Disk ------------------------------------------------------------------------------------

FSYNC_BUCKETS_S = (
    *(50e-6, 100e-6, 150e-6, 200e-6, 300e-6, 500e-6, 750e-6),
    *(0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.0),
)


class DiskSample(Struct, frozen=True, kw_only=True):
    """The disk usage at scrape time. Values that are unavailable are None."""

    wal_size_bytes: int
    data_free_bytes: int | None = None
    data_size_bytes: int | None = None
    snapshot_last_index: int | None = None
    snapshot_last_timestamp_seconds: float | None = None


_DISK_GAUGES: dict[str, str] = {
    "wal_size_bytes": "Size of the write-ahead log on disk, including preallocated space. It "
    "shrinks after snapshots.",
    "data_free_bytes": "Free space available to this node in the fullest file system of DATA_DIR, "
    "its wal/ and its snapshots/. If less than 15% of its inodes are free, this is at most that "
    "share of its size.",
    "data_size_bytes": "Size of the file system that kvorum_data_free_bytes describes.",
    "snapshot_last_index": "Last log index in the latest snapshot on disk; absent if there is "
    "none.",
    "snapshot_last_timestamp_seconds": "Unix time at which the latest snapshot was written on "
    "this node; absent if there is none. With few writes, snapshots are rare.",
}


class DiskMetrics(SampledTopic[DiskSample]):
    """The disk metrics. ``synced`` is the observer of the write-ahead log."""

    title = "Disk"

    sync_s: float | None = None
    """The moving average of the fsync time, with weight 1/8; None before the first batch."""

    def _declare(self) -> None:
        self._fsync = self.histogram(
            "kvorum_wal_fsync_duration_seconds",
            "Time to write and fsync one batch of the log.",
            FSYNC_BUCKETS_S,
        )
        self._written = self.counter("kvorum_wal_written_bytes_total", "Bytes appended to the log.")
        self._entries = self.histogram(
            "kvorum_wal_batch_entries",
            "Log entries per fsync.",
            BATCH_BUCKETS,
        )
        self.gauges_of_fields(_DISK_GAUGES)

    def synced(self, seconds: float, size_bytes: int, entries: int) -> None:
        """Record that a batch of log entries was made durable."""
        self._fsync.observe(seconds)
        average_s = seconds if self.sync_s is None else self.sync_s
        self.sync_s = average_s + (seconds - average_s) / 8
        self._written.inc(size_bytes)
        self._entries.observe(entries)


# --- Watches ---------------------------------------------------------------------------------


class WatchMetrics(Topic):
    title = "Watches"

    def _declare(self) -> None:
        self.watchers = 0
        self.events_sent = 0
        self.add(
            "gauge", "kvorum_watchers", "Open watches on this node.", lambda: [((), self.watchers)]
        )
        self.add(
            "counter",
            "kvorum_watch_events_sent_total",
            "Events sent to watchers.",
            lambda: [((), self.events_sent)],
        )
        self.ended = self.counters_by(
            "kvorum_watches_ended_total",
            "Ended watches: closed by the client (closed), the revision was compacted (compacted, "
            "including watches rejected with 410), the client read too slowly (lagging), the node "
            "is stopping (stopping), or a permission was revoked (forbidden).",
            "reason",
            ("closed", "compacted", "forbidden", "lagging", "stopping"),
        )


class RepairSample(Struct, frozen=True, kw_only=True):
    """The state of a node at scrape time."""

    is_quarantined: bool
    duplicate_members: int
    repairs: int
    last_repair_timestamp_seconds: float


_GAUGES = {
    "is_quarantined": "1 if this node neither serves nor votes, because its data is missing, "
    "damaged or not the cluster's.",
    "duplicate_members": "Members of which this node is called by two processes.",
    "last_repair_timestamp_seconds": "Unix time of this node's last automatic repair, or 0.",
}


class RepairMetrics(SampledTopic[RepairSample]):
    title = "Quarantine and repair"

    def _declare(self) -> None:
        self.gauges_of_fields(_GAUGES)
        self.add(
            "counter",
            "kvorum_repairs_total",
            "Automatic repairs of this node. The count is stored in its data directory, so it "
            "survives restarts.",
            lambda: [] if self._sample is None else [((), self._sample.repairs)],
        )
