"""Read-only inspection of a possibly damaged data directory, for ``kvorum wal-dump``.

Recovery stops at the first damage, because it must not guess. Inspection resumes at the next record
whose checksums are valid. :func:`predict_start` runs the real recovery as a dry run to find out
whether a node would start.

The node may be running, so files can change, appear and disappear while they are read.
"""

import errno
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import CorruptLog, SnapshotDamaged
from kvorum.raft.types import ORIGIN, EntryId, Index
from kvorum.storage.fs import DryRun, FileSystem, Reader
from kvorum.storage.layout import (
    SNAPSHOTS,
    UNFINISHED_RECOVERY,
    WAL,
    Identity,
    read_diverged_index,
)
from kvorum.storage.ownership import ForeignPart, check_parts
from kvorum.storage.recovery import Recovered, end_of_nonzero, recover
from kvorum.storage.repair import read_outdated
from kvorum.storage.segment import (
    ALIGNMENT,
    HEADER_BYTES,
    RECORDS_OFFSET,
    BadRecord,
    Batch,
    Header,
    SegmentHeader,
    crc32c,
    decode_header,
    decode_payload,
    first_sequence,
    read_header,
    read_seal,
    segment_path,
)
from kvorum.storage.snapshot_file import ForeignFile, Head, SnapshotScan, parse_name
from kvorum.storage.snapshot_store import SUFFIX, SnapshotFiles


class FoundSegment(Struct, frozen=True):
    """A segment file. ``following`` is the next segment's first record, or None if unsealed."""

    path: Path
    first: int
    size_bytes: int
    following: int | None


class FoundRecord(Struct, frozen=True):
    """A record whose own checksums are valid."""

    path: Path
    offset: int
    size_bytes: int
    sequence: int
    batch: Batch


class Damage(Struct, frozen=True):
    """A location in the log that is corrupt or was never completely written."""

    path: Path
    offset: int
    reason: str


class FoundSnapshot(Struct, frozen=True):
    """A snapshot file. ``damage`` is empty if the whole file was verified."""

    path: Path
    size_bytes: int
    head: Head | None
    blocks: int
    damage: str


class StartPrediction(Struct, frozen=True):
    """The predicted result of starting a node. ``start_error`` is the reason if it would not start.

    ``wrong_at`` is the index at which the node's state diverged from the majority's.
    ``outdated`` is why the directory is marked as outdated, or "".
    ``as_last_copy`` is what ``kvorum recover`` would keep of a log that cannot be started from.
    """

    recovered: Recovered | None
    base: EntryId
    start_error: str = ""
    wrong_at: Index | None = None
    outdated: str = ""
    as_last_copy: Recovered | None = None


type Found = FoundSegment | FoundRecord | Damage


def read_log(fs: FileSystem, directory: Path) -> Iterator[Found]:
    """Yield the segments, records and damage in a WAL directory, in order. Raises OSError."""
    sequence, checksum = 0, None
    for first in sorted(f for name in fs.names(directory) if (f := first_sequence(name))):
        path = segment_path(directory, first)
        try:
            data = fs.read(path)
        except FileNotFoundError:  # The node has just removed it, and all earlier segments.
            sequence, checksum = 0, None
            continue
        if sequence and first != sequence:
            yield Damage(path, 0, f"records {sequence} to {first - 1} before it are missing")
            checksum = None
        reading = _SegmentInspection(path, data, first, checksum)
        yield from reading.found()
        sequence, checksum = reading.sequence, reading.checksum


class _SegmentInspection:
    """A diagnostic pass over one WAL segment, which continues after damage."""

    def __init__(self, path: Path, data: bytes, first: int, checksum: int | None) -> None:
        self._path = path
        self._data = data
        self._offset = RECORDS_OFFSET
        self.sequence = first  # of the next record
        self.checksum = checksum  # of the preceding record, or None if it is unknown

    def found(self) -> Iterator[Found]:
        yield from self._head()
        end = end_of_nonzero(self._data, RECORDS_OFFSET)
        while self._offset < end:
            damage, header = self._next()
            if damage:
                yield Damage(self._path, self._offset, damage)
            if header is None:
                self._skip(end)
                continue
            yield self._record(header)

    def _head(self) -> Iterator[Found]:
        size, following = len(self._data), None
        try:
            header: SegmentHeader = read_header(self._path, self._data)
            size = header.size_bytes
            following = read_seal(self._path, self._data)
            if self.checksum is None:
                self.checksum = header.previous
            elif self.checksum != header.previous:
                yield Damage(self._path, 24, "the segment does not continue the one before it")
        except CorruptLog as damage:
            yield Damage(self._path, damage.offset, damage.reason)
        yield FoundSegment(self._path, self.sequence, size, following)
        if len(self._data) < size:
            reason = f"the file is {len(self._data)} bytes long instead of {size}"
            yield Damage(self._path, len(self._data), reason)

    def _next(self) -> tuple[str, Header | None]:
        """Check the current WAL record. Return its defect or "", and its header if readable."""
        try:
            header = decode_header(self._data, self._offset)
        except BadRecord as bad:
            return str(bad), None
        if header is None:
            return f"record {self.sequence} is missing, but data follows", None
        if crc32c(self._payload(header)) != header.payload_crc:
            return f"record {header.sequence} is damaged, or was never written completely", None
        if header.sequence != self.sequence:
            return f"expected record {self.sequence}, found {header.sequence}", header
        if self.checksum not in (None, header.previous):
            return f"record {header.sequence} does not continue the record before it", header
        return "", header

    def _payload(self, header: Header) -> bytes:
        start = self._offset + HEADER_BYTES
        return self._data[start : start + header.length]

    def _record(self, header: Header) -> FoundRecord | Damage:
        offset, payload = self._offset, self._payload(header)
        size = HEADER_BYTES + header.length
        self._offset += size
        self.sequence, self.checksum = header.sequence + 1, header.checksum
        try:
            batch = decode_payload(header, payload)
        except BadRecord as bad:
            return Damage(self._path, offset, str(bad))
        return FoundRecord(self._path, offset, size, header.sequence, batch)

    def _skip(self, end: int) -> None:
        """Skip damaged bytes, up to the next valid WAL record with a new sequence number."""
        self.checksum = None
        self._offset += ALIGNMENT
        while self._offset < end:
            _, header = self._next()
            if header is not None and header.sequence >= self.sequence:
                self.sequence = header.sequence
                return
            self._offset += ALIGNMENT


def read_snapshots(fs: FileSystem, directory: Path) -> Iterator[FoundSnapshot]:
    """Verify and yield every snapshot file, oldest first. Raises OSError."""
    names = sorted(fs.names(directory)) if fs.exists(directory) else []
    for name in names:
        if name.endswith(SUFFIX):
            with suppress(FileNotFoundError):  # The node has just replaced it.
                yield _read_snapshot(fs, directory / name)


def _read_snapshot(fs: FileSystem, path: Path) -> FoundSnapshot:
    """Verify one snapshot file. Raises FileNotFoundError if it has been removed."""
    size, head, blocks, reason = 0, None, 0, ""
    try:
        with closing(fs.open_to_read(path)) as reader:
            size = reader.size_bytes()
        with closing(SnapshotScan(fs, path, None)) as scan:
            head = scan.head
            while scan.next_block() is not None:
                blocks += 1
        if parse_name(path.name.removesuffix(SUFFIX)) != (head.last, scan.checksum):
            reason = f"{path}: its content is valid, but does not match its name"
    except SnapshotDamaged as damage:
        reason = str(damage)
    except FileNotFoundError:
        raise
    except OSError as error:
        reason = f"{path}: cannot be read: {error.strerror}"
    return FoundSnapshot(path, size, head, blocks, reason)


def predict_start(
    fs: FileSystem, path: Path, snapshots: list[FoundSnapshot], identity: Identity
) -> StartPrediction:
    """Predict whether a node would start from the data directory ``path``.

    A file that changes while it is read can look damaged, so a failure is reported only if two
    consecutive attempts find the same one.
    """
    damage = {found.path: found.damage for found in snapshots}
    before = None
    while (verdict := _predict_once(fs, path, damage, identity)).start_error and verdict != before:
        before = verdict
    kept = None
    if verdict.start_error:
        kept = _predict_once(fs, path, damage, identity, is_last_copy=True).recovered
    wrong_at = read_diverged_index(fs, path, identity.member_id)
    outdated = mark.reason if (mark := read_outdated(fs, path, identity.member_id)) else ""
    return replace(verdict, wrong_at=wrong_at, outdated=outdated, as_last_copy=kept)


def _predict_once(
    fs: FileSystem,
    path: Path,
    damage: dict[Path, str],
    identity: Identity,
    *,
    is_last_copy: bool = False,
) -> StartPrediction:
    """Dry-run recovery of the data directory once, and return whether a node would start.

    ``damage`` caches each snapshot's defect and is updated in place.
    """
    log, directory = path / WAL, path / SNAPSHOTS
    rescue = identity.rescue
    if rescue is not None and not is_last_copy:
        return StartPrediction(None, ORIGIN, UNFINISHED_RECOVERY)
    former = () if rescue is None else (rescue.former_cluster_id,)
    base = ORIGIN
    try:
        check_parts(fs, path, identity)
        if fs.exists(directory):
            files = SnapshotFiles(fs, directory, identity.cluster_id, former)
            for kept in files.kept:
                file = files.path_of(kept)
                if file not in damage:
                    damage[file] = _read_snapshot(fs, file).damage
                if not damage[file]:
                    base = kept.last
        return StartPrediction(recover(FrozenLog(fs), log, base, is_last_copy=is_last_copy), base)
    except FileNotFoundError as gone:
        return StartPrediction(None, base, f"{gone.filename} is missing")
    except (ForeignFile, ForeignPart) as foreign:
        return StartPrediction(None, base, str(foreign))
    except CorruptLog as error:
        reason = f"{error.file}: damaged at byte {error.offset}: {error.reason}"
        return StartPrediction(None, base, reason)


class FrozenLog(DryRun):
    """A dry-run file system that freezes the newest segment when the directory is listed."""

    def __init__(self, fs: FileSystem) -> None:
        super().__init__(fs)
        self._frozen: dict[Path, _FrozenFile] = {}

    def names(self, directory: Path) -> list[str]:
        names = super().names(directory)
        for newest in sorted(filter(first_sequence, names))[-1:]:
            try:
                self._frozen[directory / newest] = _FrozenFile(self.read(directory / newest))
            except OSError as error:
                if error.errno != errno.EIO:  # The scan reports a bad sector when it gets there.
                    raise
        return names

    def open_to_read(self, path: Path) -> Reader:
        return self._frozen.get(path) or super().open_to_read(path)


class _FrozenFile:
    """A ``Reader`` over an in-memory copy of a file."""

    def __init__(self, content: bytes) -> None:
        self._content = content

    def size_bytes(self) -> int:
        return len(self._content)

    def read(self, offset: int, size_bytes: int) -> bytes:
        return self._content[offset : offset + size_bytes]

    def close(self) -> None:
        pass
