"""Queueing batches of changes, storing them as segments, and merging old segments."""

from collections import deque
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass
from threading import Lock

from msgspec.structs import replace

from kvorum.backup.age import Keys, encrypted
from kvorum.backup.catalog import Catalog
from kvorum.backup.files import File, FileMissing, encode_merged, encode_segment
from kvorum.backup.ports import Clock
from kvorum.backup.targets import Target, Upload
from kvorum.util.reporting import ToolError

IDLE_MS = 30_000
"""The interval of segments while nothing changes."""
SEGMENT_BYTES = 32 << 20
"""The size at which a segment or a merged file is complete."""
_UNMERGED_MAX = 1000
QUEUE_BYTES_MAX = 256 << 20
"""Polling pauses while this much is not stored, at the risk that the history is compacted."""


@dataclass
class _Segment:
    file: File
    batches: list[bytes]
    size_bytes: int
    is_open: bool  # Later batches may be added.


def _joined(files: Sequence[File]) -> File:
    """Describe the file that contains these consecutive segments."""
    has_users = any(file.has_users for file in files)
    return replace(files[-1], after_index=files[0].after_index, has_users=has_users)


class Writer:
    """A queue of segments. One thread may add batches, one store them, and one merge."""

    def __init__(
        self, target: Target, catalog: Catalog, clock: Clock, recipients: Keys, lag_ms: int
    ) -> None:
        self.stored: File | None = None
        """The last stored segment."""
        self.stored_ms = clock.monotonic_ms()
        self._target, self._catalog, self._clock = target, catalog, clock
        self._recipients, self._lag_ms = recipients, lag_ms
        self._lock = Lock()
        self._queue: deque[_Segment] = deque()
        self._queued_bytes = 0
        self._series = ""
        self._unmerged: dict[File, bytes] = {}  # the newest stored segments, to merge them unread
        self._unmerged_bytes = 0

    @property
    def is_full(self) -> bool:
        return self._queued_bytes >= QUEUE_BYTES_MAX

    @property
    def is_empty(self) -> bool:
        return not self._queue

    @property
    def is_due(self) -> bool:
        """Whether to store a segment now. Half of the allowed lag is left for the upload."""
        with self._lock:
            if not self._queue:
                return False
            if len(self._queue) > 1 or not self._queue[0].is_open:
                return True
        age_ms = self._clock.monotonic_ms() - self.stored_ms
        return age_ms >= (self._lag_ms / 2 if self._queued_bytes else IDLE_MS)

    def add(self, file: File, batch: bytes) -> None:
        """Queue a batch. The first of a series gets its own segment, which dates the series."""
        is_first, self._series = file.series != self._series, file.series
        with self._lock:
            if is_first or not (self._queue and self._queue[-1].is_open):
                self._queue.append(_Segment(file, [], 0, not is_first))
            segment = self._queue[-1]
            segment.file = _joined((segment.file, file))
            if batch:
                segment.batches.append(batch)
                segment.size_bytes += len(batch)
                segment.is_open &= segment.size_bytes < SEGMENT_BYTES
                self._queued_bytes += len(batch)

    def store(self) -> None:
        """Store the oldest segment, which stays queued if that raises ToolError."""
        with self._lock:
            segment = self._queue[0]
            segment.is_open = False
        file, started_ms = segment.file, self._clock.monotonic_ms()
        self._catalog.store_origin(file.timeline)
        plain = encode_segment(file, b"".join(segment.batches))
        with closing(encrypted(plain, self._recipients)) as parts:
            content = b"".join(parts)
        self._target.keep(Upload([content]), file.name, lambda _done: None)
        self._catalog.add(file)
        self.stored, self.stored_ms = file, started_ms
        with self._lock:
            self._queue.popleft()
            self._queued_bytes -= segment.size_bytes
            self._unmerged[file] = content
            self._unmerged_bytes += len(content)
            while self._unmerged_bytes > SEGMENT_BYTES or len(self._unmerged) > _UNMERGED_MAX:
                self._unmerged_bytes -= len(self._unmerged.pop(next(iter(self._unmerged))))

    def merge(self, group: Sequence[File], token: str) -> None:
        """Replace consecutive segments with one file, or several if they are large."""
        # Where deleting is forbidden, a merged file would only be a second copy. So first delete
        # a file that does not exist.
        self._target.remove(replace(_joined(group), merge_token=token).name)
        members: list[tuple[File, bytes]] = []
        size_bytes = 0
        for file in group:
            members.append((file, self._content(file)))
            size_bytes += len(members[-1][1])
            if size_bytes < SEGMENT_BYTES and file is not group[-1]:
                continue
            merged = replace(_joined([segment for segment, _ in members]), merge_token=token)
            self._target.keep(Upload(encode_merged(members)), merged.name, lambda _done: None)
            self._catalog.add(merged)
            for member, _ in members:
                self._catalog.remove(member)
            members, size_bytes = [], 0

    def _content(self, file: File) -> bytes:
        """Return a stored segment. Its checksum may be encrypted, so two reads must agree."""
        with self._lock:
            if (content := self._unmerged.pop(file, None)) is not None:
                self._unmerged_bytes -= len(content)
                return content
        try:
            content, again = (b"".join(self._target.read(file.name)) for _ in range(2))
        except FileMissing:  # Another process may have merged it.
            self._catalog.refresh()
            raise
        if content != again:
            raise ToolError(f"two reads of {self._target.shown(file.name)} differ")
        return content
