"""What the store holds, and how old the last backup is; read when somebody scrapes."""

from typing import Annotated

from msgspec import Meta, Struct

from kvorum.telemetry.metrics.meters import SampledTopic, Topic
from kvorum.telemetry.metrics.raft import BATCH_BUCKETS

# --- store_metrics

_Time = Annotated[float, Meta(ge=0, le=1e12)]
_Count = Annotated[int, Meta(ge=0, le=(1 << 63) - 1)]


class BackupSample(Struct, frozen=True):
    """What ``kvorum backup`` noted of its last success; figures that can be shown."""

    time: _Time  # Unix, seconds
    revision: _Count
    bytes: _Count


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
    backup: BackupSample | None = None


_STORE_GAUGES: dict[str, str] = {
    "keys": "Keys in the store.",
    "store_bytes": "Size of the store as the quota counts it: keys, values, 256 bytes a key.",
    "store_quota_bytes": "Value of kvorum_store_bytes at which writes are refused; 0: no limit.",
    "store_is_full": "1 while writes are refused because of the quota, else 0. Deletes work; it "
    "returns to 0 at 90 % of the quota.",
    "revision": "Revision of the store: how many writes have changed it.",
    "outcomes": "Outcomes of executed commands that are kept to recognise repeated requests.",
    "leases": "Leases that have not ended, those of single keys included.",
    "compacted_revision": "Oldest revision that can be read; older history is deleted.",
    "history_revisions": "Past revisions that can still be read and watched.",
    "history_bytes": "Size of the keys and values in the history.",
    "format_level": "Format of the stored data. It rises once all members run a release that "
    "knows the next one.",
}
_BACKUP_NOTE = "From the key _backups/last, which `kvorum backup` writes; no series without it."


class StoreMetrics(SampledTopic[StoreSample]):
    """The gauges of backups are the same on all nodes that are level."""

    title = "The store"

    def _declare(self) -> None:
        self.gauges_of_fields(_STORE_GAUGES)
        self._backup_gauge(
            "kvorum_backup_last_success_timestamp_seconds",
            "When the last backup succeeded, seconds since 1970. Much older than the schedule: "
            "check the job that makes the backups.",
            "time",
        )
        self._backup_gauge(
            "kvorum_backup_last_revision",
            "Revision of the store in the last backup; kvorum_revision minus this is what a "
            "restore would lose.",
            "revision",
        )
        self._backup_gauge(
            "kvorum_backup_last_size_bytes",
            "Size of the last backup. Much smaller than earlier ones: find out why.",
            "bytes",
        )

    def _backup_gauge(self, name: str, text: str, field: str) -> None:
        def value_of(sample: StoreSample) -> float | None:
            return None if sample.backup is None else float(getattr(sample.backup, field))

        self.gauge(name, f"{text} {_BACKUP_NOTE}", value_of)


# --- state_metrics:
# Snapshots, comparisons of state, and standing still.

SNAPSHOT_BUCKETS_S = (0.01, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0)


class StateMetrics(Topic):
    title = "Snapshots, comparisons of state, stalls"

    def _declare(self) -> None:
        self._snapshot_bytes = 0
        self._declare_snapshots()
        self.checks = self.counter(
            "kvorum_state_checks_total",
            "Times this node's state was compared with a majority's. It grows every "
            "STATE_CHECK_INTERVAL_S while there are writes.",
        )
        self.mismatches = self.counter(
            "kvorum_state_mismatches_total",
            "Nodes whose state differs from the others' at the same entry; 0 if all is well. A "
            "node that differs from a majority stops serving: stop it, keep its data for the "
            "investigation, and start it with an empty directory.",
        )
        self.stalls = self.counters_by(
            "kvorum_stalls_total",
            "Times this node did not respond for longer than an election timeout, by cause; a "
            "leader then steps down. disk: a write took that long; event_loop: the process did not "
            "run.",
            "cause",
            ("disk", "event_loop"),
        )

    def _declare_snapshots(self) -> None:
        self._snapshot_seconds = self.histogram(
            "kvorum_snapshot_duration_seconds",
            "Time to write one snapshot, in the background.",
            SNAPSHOT_BUCKETS_S,
        )
        self.add(
            "gauge",
            "kvorum_snapshot_size_bytes",
            "Size of the newest snapshot that this node took since it started; 0: none yet.",
            lambda: [((), self._snapshot_bytes)],
        )
        self.snapshot_failures = self.counter(
            "kvorum_snapshot_failures_total",
            "Snapshots that could not be written, read, sent or installed; the node's log says "
            "why. The log on disk grows until one succeeds.",
        )
        self.snapshot_bytes_sent = self.counter(
            "kvorum_snapshot_sent_bytes_total",
            "Bytes of snapshots sent to followers that needed deleted log entries.",
        )
        self.snapshots_installed = self.counter(
            "kvorum_snapshots_installed_total",
            "Snapshots received from a leader and loaded, because this node was too far behind for "
            "the log. If that happens after short pauses, raise SNAPSHOT_KEEP_ENTRIES.",
        )

    def snapshot_taken(self, seconds: float, size_bytes: int) -> None:
        self._snapshot_seconds.observe(seconds)
        self._snapshot_bytes = size_bytes


# --- disk_metrics:
# What the durable log costs, and how much room is left.

FSYNC_BUCKETS_S = (
    *(50e-6, 100e-6, 150e-6, 200e-6, 300e-6, 500e-6, 750e-6),
    *(0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.0),
)


class DiskSample(Struct, frozen=True, kw_only=True):
    """What cannot be had is None."""

    wal_size_bytes: int
    data_free_bytes: int | None = None
    data_size_bytes: int | None = None
    snapshot_last_index: int | None = None
    snapshot_last_timestamp_seconds: float | None = None


_DISK_GAUGES: dict[str, str] = {
    "wal_size_bytes": "Size of the log's segments on the disk, reserved space included. It falls "
    "when a snapshot replaces segments; if it only grows, snapshots fail.",
    "data_free_bytes": "Space left for this node in the file system of DATA_DIR. Without space, "
    "the log cannot be written, and the node stops.",
    "data_size_bytes": "Size of the file system of DATA_DIR.",
    "snapshot_last_index": "Index of the last entry in the newest snapshot on this node's disk; "
    "no series before there is one. kvorum_applied_index minus this is what a restart replays.",
    "snapshot_last_timestamp_seconds": "When that snapshot was written here, seconds since 1970; "
    "no series before there is one. With few writes, snapshots are rare.",
}


class DiskMetrics(SampledTopic[DiskSample]):
    """``synced`` fits the log's observer."""

    title = "The disk"

    sync_s: float | None = None
    """What a batch took lately: the newest one counts for an eighth; None before the first."""

    def _declare(self) -> None:
        self._fsync = self.histogram(
            "kvorum_wal_fsync_duration_seconds",
            "Time to write one batch to the log and make it durable. p99 above 10 ms: the disk "
            "determines the latency of writes; near the election timeout, leaders step down.",
            FSYNC_BUCKETS_S,
        )
        self._written = self.counter("kvorum_wal_written_bytes_total", "Bytes appended to the log.")
        self._entries = self.histogram(
            "kvorum_wal_batch_entries",
            "Log entries made durable together; each entry holds a batch of commands.",
            BATCH_BUCKETS,
        )
        self.gauges_of_fields(_DISK_GAUGES)

    def synced(self, seconds: float, size_bytes: int, entries: int) -> None:
        """One batch of ``entries`` in ``size_bytes`` was made durable."""
        self._fsync.observe(seconds)
        former_s = seconds if self.sync_s is None else self.sync_s
        self.sync_s = former_s + (seconds - former_s) / 8
        self._written.inc(size_bytes)
        self._entries.observe(entries)


# --- watch_metrics:
# What a node counts about watches, for Prometheus.


class WatchMetrics(Topic):
    """Watches of this node; counted on the event loop, without locks."""

    title = "Watches"

    def _declare(self) -> None:
        self.watchers = 0
        self.events_sent = 0
        self.add(
            "gauge",
            "kvorum_watchers",
            "Watches that are open on this node.",
            lambda: [((), self.watchers)],
        )
        self.add(
            "counter",
            "kvorum_watch_events_sent_total",
            "Events that were sent to watches.",
            lambda: [((), self.events_sent)],
        )
        self._ended = self.counters_by(
            "kvorum_watches_ended_total",
            "Watches that ended: closed by the reader, compacted (its revisions are no "
            "longer in the history: HISTORY_… are too small for it; those refused for this with "
            "410 count, too), lagging (read too slowly), stopping (this node), or forbidden (a "
            "right was taken away).",
            "reason",
            ("closed", "compacted", "forbidden", "lagging", "stopping"),
        )

    def ended(self, reason: str) -> None:
        """A watch is over, or was refused; ``reason`` from a fixed list."""
        self._ended.inc(reason)
