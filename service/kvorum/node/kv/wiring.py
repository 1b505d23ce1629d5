"""Builds the components that the requests of all callers share, and samples the store."""

from functools import partial
from itertools import count

import msgspec

from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.kv.audit import Audit
from kvorum.node.kv.held_changesets import HeldChangesets
from kvorum.node.kv.history_reads import HistoryReader, RevisionAges, describe_retention
from kvorum.node.kv.locks import WaitQueues
from kvorum.node.kv.reads import Shared
from kvorum.node.kv.sharing_sample import sharing_sample
from kvorum.node.kv.watches.hub import IsolationMonitor, UserWatchLimit, WatchHub
from kvorum.node.limits.limit_monitor import LimitMonitor
from kvorum.node.mirrors.wiring import RunningMirrors
from kvorum.node.ports import Clock
from kvorum.telemetry.metrics.store import BackupSample, RestorableSample, StoreSample


class Kv:
    def __init__(
        self,
        context: NodeContext,
        driver: Driver,
        limits: LimitMonitor,
        audit: Audit | None,
        boot_clock: Clock,
    ) -> None:
        options, machine, metrics = context.options, context.machine, context.metrics
        self._incarnation = options.incarnation
        self._request_ids = count(1)
        self.limits = limits
        self.audit = audit
        self.hub = WatchHub(
            machine,
            watchers_max=options.watchers_max,
            buffer_events_max=options.watch_buffer_events_max,
            slice_events=options.watch_slice_events,
            metrics=metrics.watches,
            user_limit=UserWatchLimit(options.user_watches_max, machine, metrics.users)
            if options.user_watches_max
            else None,
        )
        behind_s = partial(context.leadership.freshness.age_s, context.raft.log)
        ages = RevisionAges(machine, boot_clock, behind_s)
        history = HistoryReader(machine, ages, driver.log_time.now_ms, context.unix_ms, boot_clock)
        self.mirrors = RunningMirrors(context)
        self.shared = Shared(self.hub, self.new_request_id, history, self.mirrors.checks)
        self.held_changesets = HeldChangesets(machine, boot_clock)
        self.isolation = IsolationMonitor(context, driver.stall, self.hub)
        self.isolation.when_isolated(self.mirrors.on_isolated)
        self.lock_queues = WaitQueues(self.hub.open, admit=limits.lock_waiters.admit)
        limits.add(*self.hub.limits, self.mirrors.instances.limit)
        metrics.store.sample_from(
            lambda: _store_sample(machine, options.quota_bytes, context.unix_ms())
        )
        metrics.sharing.sample_from(partial(sharing_sample, machine, self.hub.watches))

    def tick(self) -> None:
        self.isolation.tick()
        self.mirrors.tick()
        self.shared.history.ages.tick()
        self.held_changesets.tick()

    def new_request_id(self) -> str:
        """Return a request id that is unique across all nodes and restarts."""
        return f"{self._incarnation:x}-{next(self._request_ids):x}"


def _store_sample(machine: StateMachine, quota_bytes: int, unix_ms: int) -> StoreSample:
    return StoreSample(
        keys=machine.key_count,
        store_bytes=machine.size_bytes,
        revision=machine.revision,
        outcomes=machine.outcome_count,
        store_is_full=machine.is_full,
        store_quota_bytes=quota_bytes,
        leases=machine.lease_count,
        compacted_revision=machine.compacted_revision,
        history_revisions=machine.history_revisions,
        history_bytes=machine.history_bytes,
        folder_histories=len(machine.folder_histories.by_folder),
        folder_history_bytes=machine.folder_histories.size_bytes,
        folder_history_evictions=machine.folder_histories.evictions,
        format_level=machine.level,
        retention=describe_retention(machine, unix_ms),
        backup=backup_record(machine, b"_backups/last", BackupSample),
        restorable=backup_record(machine, b"_backups/continuous", RestorableSample),
    )


def backup_record[Record](machine: StateMachine, key: bytes, kind: type[Record]) -> Record | None:
    """Return what the backup command recorded in a key, or None if it is missing or malformed."""
    record = machine.get(key)
    if record is None or record.content_type:
        return None
    try:
        return msgspec.json.decode(record.value, type=kind)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:  # Any client can write it.
        return None
