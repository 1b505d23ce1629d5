"""What is in a data directory, sound or not: for people who look into it. Changes nothing.

Recovery stops at the first damage, since it must not guess. Here reading goes on behind it,
with the next record that is sound by itself; whether a node would start is asked of recovery
all the same (:func:`judge`).

The node may run meanwhile: it writes, begins new files and removes old ones.
"""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import CorruptLog, SnapshotDamaged
from kvorum.raft.types import ORIGIN, EntryId, Index
from kvorum.storage.fs import DryRun, FileSystem, Reader
from kvorum.storage.layout import SNAPSHOTS, WAL, FormerIdentity, Identity, wrong_state_at
from kvorum.storage.recovery import Recovered, end_of_nonzero, recover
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
    """``following``: the first record of the next segment, None if this one was never full."""

    path: Path
    first: int
    size_bytes: int
    following: int | None


class FoundRecord(Struct, frozen=True):
    """A record that is sound by itself."""

    path: Path
    offset: int
    size_bytes: int
    sequence: int
    batch: Batch


class Damage(Struct, frozen=True):
    """What is not as it was written, or was never written completely."""

    path: Path
    offset: int
    reason: str


class FoundSnapshot(Struct, frozen=True):
    """``damage`` "" if it was read to its end and is sound."""

    path: Path
    size_bytes: int
    head: Head | None
    blocks: int
    damage: str


class Verdict(Struct, frozen=True):
    """What a start would make of the log; ``refusal`` says why there is none.

    ``wrong_at``: the entry at which the node's state differed from the majority's.
    ``as_last_copy``: what a rescue would keep of a log from which no node starts.
    """

    recovered: Recovered | None
    base: EntryId
    refusal: str = ""
    wrong_at: Index | None = None
    as_last_copy: Recovered | None = None


Found = FoundSegment | FoundRecord | Damage


def read_log(fs: FileSystem, directory: Path) -> Iterator[Found]:
    """All that can be read of the segments in ``directory``, in their order. Raises OSError."""
    sequence, checksum = 0, None
    for first in sorted(f for name in fs.names(directory) if (f := first_sequence(name))):
        path = segment_path(directory, first)
        try:
            data = fs.read(path)
        except FileNotFoundError:  # released meanwhile, and so is all before it
            sequence, checksum = 0, None
            continue
        if sequence and first != sequence:
            yield Damage(path, 0, f"records {sequence} to {first - 1} before it are missing")
            checksum = None
        reading = _Reading(path, data, first, checksum)
        yield from reading.found()
        sequence, checksum = reading.sequence, reading.checksum


class _Reading:
    """One pass over one segment, which gives up nowhere."""

    def __init__(self, path: Path, data: bytes, first: int, checksum: int | None) -> None:
        """``checksum``: of the record before, None if it is not known."""
        self._path = path
        self._data = data
        self._offset = RECORDS_OFFSET
        self.sequence = first
        self.checksum = checksum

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
        """What is wrong with the record here, and its header if it can be read all the same."""
        try:
            header = decode_header(self._data, self._offset)
        except BadRecord as bad:
            return str(bad), None
        if header is None:
            return f"record {self.sequence} is missing, but something follows", None
        if crc32c(self._payload(header)) != header.payload_crc:
            return f"record {header.sequence} is damaged, or was never written completely", None
        if header.sequence != self.sequence:
            return f"record {header.sequence} stands where {self.sequence} belongs", header
        if self.checksum not in (None, header.previous):
            return f"record {header.sequence} does not continue the record before it", header
        return "", header

    def _payload(self, header: Header) -> bytes:
        begin = self._offset + HEADER_BYTES
        return self._data[begin : begin + header.length]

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
        """To the next record that is sound by itself and comes later in the log."""
        self.checksum = None
        self._offset += ALIGNMENT
        while self._offset < end:
            header = self._sound_header()
            if header is not None and header.sequence >= self.sequence:
                self.sequence = header.sequence
                return
            self._offset += ALIGNMENT

    def _sound_header(self) -> Header | None:
        try:
            header = decode_header(self._data, self._offset)
        except BadRecord:
            return None
        if header is None or crc32c(self._payload(header)) != header.payload_crc:
            return None
        return header


def read_snapshots(fs: FileSystem, directory: Path) -> Iterator[FoundSnapshot]:
    """Every snapshot file, read to its end, the oldest first. Raises OSError."""
    names = sorted(fs.names(directory)) if fs.exists(directory) else []
    for name in names:
        if name.endswith(SUFFIX):
            with suppress(FileNotFoundError):  # a newer one has taken its place meanwhile
                yield _read_snapshot(fs, directory / name)


def _read_snapshot(fs: FileSystem, path: Path) -> FoundSnapshot:
    """Raises FileNotFoundError."""
    size, head, blocks = 0, None, 0
    try:
        reader = fs.open_to_read(path)
        size = reader.size_bytes()
        reader.close()
        scan = SnapshotScan(fs, path, None)
        try:
            head = scan.head
            while scan.next_block() is not None:
                blocks += 1
            _compare_name(path, scan)
        finally:
            scan.close()
    except SnapshotDamaged as damage:
        return FoundSnapshot(path, size, head, blocks, str(damage))
    except FileNotFoundError:
        raise
    except OSError as error:
        reason = f"{path}: cannot be read: {error.strerror}"
        return FoundSnapshot(path, size, head, blocks, reason)
    return FoundSnapshot(path, size, head, blocks, "")


def _compare_name(path: Path, scan: SnapshotScan) -> None:
    if parse_name(path.name.removesuffix(SUFFIX)) != (scan.head.last, scan.checksum):
        raise SnapshotDamaged(f"{path}: it is sound, but its name belongs to another one")


def judge(
    fs: FileSystem,
    path: Path,
    snapshots: list[FoundSnapshot],
    identity: Identity | FormerIdentity,
) -> Verdict:
    """Whether a node could start from the data directory ``path`` of ``identity``.

    Files that change while they are read can look damaged. Real damage stays, so only what is
    found twice counts.
    """
    damage = {found.path: found.damage for found in snapshots}
    before = None
    while (verdict := _judge_once(fs, path, damage, identity)).refusal and verdict != before:
        before = verdict
    if not isinstance(identity, Identity):
        return verdict
    kept = None
    if verdict.refusal:
        kept = _judge_once(fs, path, damage, identity, is_last_copy=True).recovered
    wrong_at = wrong_state_at(fs, path, identity.member_id)
    return replace(verdict, wrong_at=wrong_at, as_last_copy=kept)


def _judge_once(
    fs: FileSystem,
    path: Path,
    damage: dict[Path, str],
    identity: Identity | FormerIdentity,
    *,
    is_last_copy: bool = False,
) -> Verdict:
    """``damage``: of each snapshot that was read; those that are new are added."""
    log, directory = path / WAL, path / SNAPSHOTS
    rescue = identity.rescue if isinstance(identity, Identity) else None  # a start finishes it
    former = () if rescue is None else (rescue.former_cluster_id,)
    base = ORIGIN
    try:
        if fs.exists(directory):
            files = SnapshotFiles(fs, directory, identity.cluster_id, former)
            for kept in files.kept:
                file = files.path_of(kept)
                if file not in damage:
                    damage[file] = _read_snapshot(fs, file).damage
                if not damage[file]:
                    base = kept.last
        recovered = recover(
            _StillLog(fs), log, base, is_last_copy=is_last_copy or rescue is not None
        )
        return Verdict(recovered, base)
    except FileNotFoundError as gone:
        return Verdict(None, base, f"{gone.filename} is missing")
    except ForeignFile as foreign:
        return Verdict(None, base, str(foreign))
    except CorruptLog as refusal:
        reason = f"{refusal.file}: damaged at byte {refusal.offset}: {refusal.reason}"
        return Verdict(None, base, reason)


class _StillLog(DryRun):
    """Shows the newest segment as it was when the names were asked for, whoever writes to it."""

    def __init__(self, fs: FileSystem) -> None:
        super().__init__(fs)
        self._still: dict[Path, _StillFile] = {}

    def names(self, directory: Path) -> list[str]:
        names = super().names(directory)
        for newest in sorted(filter(first_sequence, names))[-1:]:
            self._still[directory / newest] = _StillFile(self.read(directory / newest))
        return names

    def open_to_read(self, path: Path) -> Reader:
        return self._still.get(path) or super().open_to_read(path)


class _StillFile:
    """A file of which all was read at once."""

    def __init__(self, content: bytes) -> None:
        self._content = content

    def size_bytes(self) -> int:
        return len(self._content)

    def read(self, offset: int, size_bytes: int) -> bytes:
        return self._content[offset : offset + size_bytes]

    def close(self) -> None:
        """Nothing is held."""
