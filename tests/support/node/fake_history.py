"""A fake revision history for testing watches without a state machine."""

from bisect import bisect_right
from collections.abc import Sequence

from prometheus_client import CollectorRegistry

from kvorum.errors import Compacted
from kvorum.mvcc.types import Event, Record
from kvorum.node.kv.watches.hub import WatchHub
from kvorum.node.options import WATCH_SLICE_EVENTS
from kvorum.telemetry.metrics.store import WatchMetrics


class FakeHistory:
    """An in-memory key history that supports compaction."""

    def __init__(self) -> None:
        self.revision = 0
        self.compacted_revision = 0
        self.all: list[Event] = []  # Includes compacted events.
        self.keys: dict[bytes, Record] = {}
        self.slices_read = 0

    def write(self, *changes: tuple[bytes, bytes | None]) -> int:
        """Write one revision of at least one change. A value of None deletes the key."""
        self.revision += 1
        for key, value in changes:
            previous = self.keys.pop(key, None)
            record = None
            if value is not None:
                created = previous.create_revision if previous else self.revision
                version = previous.version + 1 if previous else 1
                record = self.keys[key] = Record(value, created, self.revision, version)
            self.all.append(Event(self.revision, key, record, previous))
        return self.revision

    def put(self, key: bytes, value: bytes = b"1") -> int:
        return self.write((key, value))

    def compact(self, revision: int) -> None:
        self.compacted_revision = max(self.compacted_revision, revision)

    def get(self, key: bytes, /) -> Record | None:
        return self.keys.get(key)

    def events(self, after_revision: int, limit: int, /) -> Sequence[Event]:
        if after_revision < self.compacted_revision:
            raise Compacted("forgotten", oldest_revision=self.compacted_revision)
        self.slices_read += 1
        start = bisect_right(self.all, after_revision, key=lambda event: event.revision)
        end = min(start + limit, len(self.all))
        while start < end < len(self.all) and self.all[end].revision == self.all[end - 1].revision:
            end += 1
        return self.all[start:end]


class HubKit:
    """A watch hub over a fake history, notified of each write as the applier would."""

    def __init__(
        self,
        *,
        watchers_max: int = 100,
        buffer_events_max: int = 1000,
        buffer_bytes_max: int = 1 << 30,
        slice_events: int = WATCH_SLICE_EVENTS,
    ) -> None:
        self.history = FakeHistory()
        self.registry = CollectorRegistry()
        self.hub = WatchHub(
            self.history,
            watchers_max=watchers_max,
            buffer_events_max=buffer_events_max,
            buffer_bytes_max=buffer_bytes_max,
            slice_events=slice_events,
            metrics=WatchMetrics(self.registry),
        )

    def write(self, *changes: tuple[bytes, bytes | None]) -> int:
        revision = self.history.write(*changes)
        self.hub.applied(revision, 0)
        return revision

    def put(self, key: bytes, value: bytes = b"1") -> int:
        return self.write((key, value))

    def sample(self, name: str, **labels: str) -> float | None:
        return self.registry.get_sample_value(name, labels)
