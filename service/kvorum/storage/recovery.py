"""WAL recovery: rebuild the hard state and the log entries after a restart.

The writer syncs each record before it writes the next, so a crash can tear only the last record,
which was never acknowledged. Segments are preallocated with zeros and no sector of a complete
record is all zeros. A torn record therefore has a zero sector, which distinguishes it from a record
that was corrupted after it was written. Recovery discards a torn record. It refuses to start on
corruption, because a node that forgets acknowledged entries or votes breaks Raft's safety (thesis
§3.8).

:func:`recover` works in four steps, and writes nothing before the last:

1. :class:`SegmentScan` reads one segment at a time and verifies each record's checksums, sequence
   number and link to the preceding record.
2. :class:`Replay` applies the batches in order. Later entries replace earlier ones with the same
   index, and only entries after the snapshot are kept.
3. The bytes after the last valid record are classified as clean, torn or corrupt, and the log is
   checked against the snapshot.
4. A torn tail is zeroed, temporary files are removed, and everything that was read is synced.

Damage in records that the snapshot covers is skipped. What follows it must then be sufficient by
itself, exactly as if the earlier records had been released (:meth:`Replay.skip`).

:func:`salvage` is for commands that only read the data. It keeps what precedes any other damage.

The tables in :mod:`kvorum.storage` list every case and its outcome.
"""

import errno
import logging
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from itertools import pairwise
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import CorruptLog, DataDirectoryError
from kvorum.raft.types import ORIGIN, Entry, EntryId, HardState, Index, Term
from kvorum.storage.fs import TEMPORARY_SUFFIX, Content, File, FileSystem, Reader, describe_error
from kvorum.storage.segment import (
    ALIGNMENT,
    CHAIN_START,
    FIRST_SEQUENCE,
    HEADER_BYTES,
    PAYLOAD_BYTES_MAX,
    RECORD_BYTES_MIN,
    RECORDS_OFFSET,
    SECTOR_BYTES,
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
    seal_segment,
    segment_path,
)

_log = logging.getLogger("kvorum.node")


class FileContent:
    """A view of an open file that can be sliced like ``bytes``. Sequential access is fastest."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        self._size_bytes = reader.size_bytes()

    def __len__(self) -> int:
        return self._size_bytes

    def __getitem__(self, part: slice, /) -> bytes:
        start, stop, step = part.indices(self._size_bytes)
        assert step == 1, "only contiguous slices are supported"
        return self._reader.read(start, max(0, stop - start))


class _Segment(Struct, gc=False):
    path: Path
    size_bytes: int
    highest: int = 0  # the highest valid log index in the segment, or 0
    has_state: bool = False


class SegmentUsage:
    """Tracks what each WAL segment contains, to decide when the oldest can be removed."""

    def __init__(self) -> None:
        self._segments: list[_Segment] = []
        self.size_bytes = 0  # total of all segments, including preallocated space
        self.start = 0  # every entry after this index is in them

    @property
    def oldest(self) -> Path:
        return self._segments[0].path

    @property
    def paths(self) -> list[Path]:
        return [segment.path for segment in self._segments]

    def highest_through(self, path: Path) -> Index:
        """Return the highest log index in the segment ``path`` and all earlier ones, or 0."""
        return Index(
            max((segment.highest for segment in self._segments if segment.path <= path), default=0)
        )

    def start_segment(self, path: Path, size_bytes: int) -> None:
        """Track ``path`` as the current WAL segment, or update its size if it already is."""
        if not self._segments or self._segments[-1].path != path:
            self._segments.append(_Segment(path, 0))
        self.size_bytes += size_bytes - self._segments[-1].size_bytes
        self._segments[-1].size_bytes = size_bytes

    def note(self, batch: Batch) -> None:
        """Record a batch's highest index in the current segment, and whether it has a hard state.

        A batch with a snapshot base makes all earlier entries obsolete.
        """
        if batch.base is not None:
            self.start = batch.base.index
            for before in self._segments:
                before.highest = 0
        segment = self._segments[-1]
        segment.highest = max(segment.highest, batch.highest)
        segment.has_state |= batch.hard_state is not None

    def releasable(self, index: int) -> Path | None:
        """Return the oldest WAL segment if it can be removed, otherwise None.

        It must have no entry after ``index``, and a later segment must contain a hard state.
        """
        first, *later = self._segments
        if first.highest <= index and any(segment.has_state for segment in later):
            return first.path
        return None

    def released(self) -> None:
        """Record that the oldest segment was removed."""
        self.size_bytes -= self._segments[0].size_bytes
        self.start = max(self.start, self._segments[0].highest)
        del self._segments[0]


_ZEROS = bytes(1 << 16)
_READS = 8
"""The search for later records reads each byte at most this many times on average.

The limit is needed because a stored value can look like the headers of many large records.
"""


class MissingLog(CorruptLog):
    """The log's directory has no segment. Its disk may just not be mounted."""

    def __init__(self, directory: Path) -> None:
        self.file, self.offset, self.reason = str(directory), 0, "it is empty or missing"
        DataDirectoryError.__init__(
            self,
            f"{directory} is empty or missing. Nothing was changed. If the log has its own disk, "
            "mount it and try again. Otherwise, see docs/runbooks/quarantined.md.",
        )


class UnreadableLog(CorruptLog):
    """Bytes of the log are not the ones that were written, as opposed to contradicting others."""


class SegmentScan:
    """A single pass over a WAL segment, which stops after the last valid record."""

    def __init__(self, path: Path, data: Content, checksum: int | None) -> None:
        """Start scanning a WAL segment, and validate its header.

        ``checksum`` is that of the previous segment's last record, or None if it was removed.
        """
        self.path = path
        self.data = data
        try:
            self.header: SegmentHeader = read_header(path, data)
        except CorruptLog as damage:
            raise UnreadableLog(damage.file, damage.offset, damage.reason) from damage
        self.sealed = any(data[SECTOR_BYTES : 2 * SECTOR_BYTES])
        self.offset = RECORDS_OFFSET
        self.sequence = self.header.first
        self.checksum = self.header.previous if checksum is None else checksum
        self.used = 0  # end of the non-zero bytes; set by check_tail
        self.warnings: list[str] = []
        if self.header.previous != self.checksum:
            raise CorruptLog(str(path), 24, "the segment does not continue the one before it")

    def batches(self, following: int | None) -> Iterator[tuple[int, Batch]]:
        """Yield the offset and batch of each valid record, up to sequence number ``following``."""
        while self.sequence != following and (found := self._next()) is not None:
            yield found

    def require(self, following: int) -> None:
        """Raise CorruptLog unless the scan reached ``following``, where the next segment starts."""
        if self.sequence != following:
            reason = f"record {self.sequence} is damaged or missing, or a segment is missing"
            raise self._damage(reason)

    def skip_damage(self) -> bool:
        """Move past the current, damaged record to a later one. Return whether there is one.

        An intact header gives the record's length, so that its data is not mistaken for records.
        """
        self.used = self.used or end_of_nonzero(self.data, self.offset)
        start = self.offset + ALIGNMENT
        with suppress(BadRecord):
            header = decode_header(self.data, self.offset)
            if header is not None and header.sequence == self.sequence:
                start = self.offset + HEADER_BYTES + header.length
        later = self._later_record(start)
        if later is None:
            return False
        self.offset, header = later
        self.sequence, self.checksum = header.sequence, header.previous
        return True

    def check_unsealed(self) -> None:
        """Raise CorruptLog if the last segment found records a successor, which must be lost."""
        seal = read_seal(self.path, self.data)
        if seal is not None:
            missing = segment_path(Path(), seal)
            raise self._damage(f"the segment {missing} that followed it is missing", SECTOR_BYTES)

    def _next(self) -> tuple[int, Batch] | None:
        """Decode the current record and advance. Return None if there is no complete record."""
        offset = self.offset
        header = self._header(offset)
        if header is None:
            return None
        self._check_place(header)
        payload = self._payload(offset, header)
        if payload is None:
            return None
        try:
            batch = decode_payload(header, payload)
        except BadRecord as bad:
            raise self._damage(str(bad)) from bad
        self.offset += HEADER_BYTES + header.length
        self.sequence += 1
        self.checksum = header.checksum
        return offset, batch

    def _payload(self, offset: int, header: Header) -> bytes | None:
        """Return the payload of the record at ``offset``, or None if it is short or corrupt."""
        payload = self.data[offset + HEADER_BYTES : offset + HEADER_BYTES + header.length]
        is_valid = len(payload) == header.length and crc32c(payload) == header.payload_crc
        return payload if is_valid else None

    def _header(self, offset: int) -> Header | None:
        """Decode the WAL record header at ``offset``, or return None if it is all zeros.

        An invalid header raises CorruptLog, because a crash cannot tear a single sector.
        """
        try:
            return decode_header(self.data, offset)
        except BadRecord as bad:
            raise self._damage(str(bad)) from bad

    def _check_place(self, header: Header) -> None:
        if header.sequence != self.sequence:
            raise self._damage(f"expected record {self.sequence}, found {header.sequence}")
        if header.previous != self.checksum:
            raise self._damage(f"record {self.sequence} does not continue the record before it")
        # A record may pass the end of its segment, if no new one could be created.
        if header.length > PAYLOAD_BYTES_MAX or header.length % ALIGNMENT:
            raise self._damage(f"invalid record length {header.length}")

    def check_tail(self, *, is_last_copy: bool) -> None:
        """Classify the bytes after the last valid record as clean, torn or corrupt.

        A torn record adds a warning, and corruption raises CorruptLog. A truncated file is corrupt:
        no crash shortens a file, and a node that votes without its acknowledged records can lose
        them for the whole cluster. With ``is_last_copy``, the remaining records are used anyway.
        """
        self.used = max(self.offset, end_of_nonzero(self.data, self.offset))
        cause = "a crash interrupted its write. It had not been acknowledged."
        if len(self.data) < self.header.size_bytes:
            short = f"the file was truncated to {len(self.data)} of {self.header.size_bytes} bytes"
            if not is_last_copy:
                raise self._damage(f"{short}; acknowledged records may have been lost")
            cause = "the file was truncated. It may have been acknowledged."
            self.warnings.append(f"{self.path}: {short}. Records at its end may be lost.")
        if self.used == self.offset:
            return
        header = self._header(self.offset)
        if header is None:
            self._check_torn_header()
        else:
            self._check_torn_payload(self.offset + HEADER_BYTES + header.length)
        self.warnings.append(
            f"{self.path}: cut record {self.sequence} at byte {self.offset}: {cause}"
        )

    def _check_torn_payload(self, end: int) -> None:
        """Raise CorruptLog unless a record with a valid header and a bad payload is a torn tail."""
        if not self._has_unwritten_sector(end):
            raise self._damage(f"the checksum of record {self.sequence} is wrong")
        if self.used > end:
            raise self._damage(f"record {self.sequence} is bad, but it is not the last")

    def _check_torn_header(self) -> None:
        """Raise CorruptLog unless the data after an all-zero header is a torn tail."""
        sector_end = _next_sector(self.offset)
        if any(self.data[self.offset : sector_end]):
            raise self._damage(f"the header of record {self.sequence} is zero, but its data is not")
        if self._later_record(sector_end) is not None:
            raise self._damage(f"record {self.sequence} is missing, but a later one exists")

    def _later_record(self, start: int) -> tuple[int, Header] | None:
        """Return the offset and header of the first complete, later record from offset ``start``.

        The data of a torn record may contain what looks like records, such as a copy of a log.
        """
        unread_bytes = _READS * (self.used - start)
        for offset in range(start, self.used, ALIGNMENT):
            header = self._later_header(offset)
            if header is None:
                continue
            unread_bytes -= header.length
            if unread_bytes < 0:
                return None
            if self._payload(offset, header) is not None:
                return offset, header
        return None

    def _later_header(self, offset: int) -> Header | None:
        """Return the header at ``offset`` if its length and sequence number are plausible.

        The record must end within the non-zero bytes and leave space for all records before it.
        """
        try:
            header = decode_header(self.data, offset)
        except BadRecord:
            return None
        if header is None or offset + HEADER_BYTES + header.length > self.used:
            return None
        records_max = (offset - self.offset) // RECORD_BYTES_MIN
        return header if 0 < header.sequence - self.sequence <= records_max else None

    def _has_unwritten_sector(self, end: int) -> bool:
        if end > len(self.data):
            return True
        start = self.offset
        while start < end:
            sector_end = min(_next_sector(start), end)
            if not any(self.data[start:sector_end]):
                return True
            start = sector_end
        return False

    def _damage(self, reason: str, offset: int | None = None) -> CorruptLog:
        return UnreadableLog(str(self.path), self.offset if offset is None else offset, reason)


def _next_sector(offset: int) -> int:
    return offset - offset % SECTOR_BYTES + SECTOR_BYTES


def end_of_nonzero(data: Content, start: int) -> int:
    """Return the offset after the last non-zero byte, or ``start`` if only zeros follow it."""
    end = len(data)
    while end > start:
        offset = max(start, end - len(_ZEROS))
        chunk = data[offset:end]
        if chunk != _ZEROS[: len(chunk)]:
            return offset + len(chunk.rstrip(b"\0"))
        end = offset
    return start


class Replay:
    """Applies WAL batches in order to rebuild the hard state and the entries after a snapshot.

    For entries that the snapshot covers, only the terms are kept, to check that the log and the
    snapshot have the same history.
    """

    def __init__(self, snapshot: EntryId, *, whole: bool) -> None:
        """Start rebuilding the Raft log that follows the snapshot's last entry, ``snapshot``.

        ``whole`` means that no WAL segment was ever removed.
        """
        self.hard_state = HardState()
        self.entries: list[Entry] = []
        self.usage = SegmentUsage()
        self._snapshot = snapshot
        self._whole = whole
        # The stored entries follow ``_start``. That is the log's last base, or else the index
        # before its first entry, whose term is unknown.
        self._start: Index | None = Index(0) if whole else None
        self._start_term: Term | None = Term(0) if whole else None
        self._end = Index(0)  # the last entry stored, or the start
        self._runs: list[tuple[Index, Term]] = []  # first entry of each term
        self._has_state = False
        self.skipped: list[CorruptLog] = []

    @property
    def is_before_snapshot(self) -> bool:
        """Whether the replay has not reached the snapshot's last entry yet."""
        return self._end < self._snapshot.index

    @property
    def last_index(self) -> Index:
        """The last entry that the log has held. Read this before :meth:`settle`."""
        return max(self._end, self.hard_state.commit)  # All entries may have been released.

    def skip(self, damage: CorruptLog) -> None:
        """Forget all that precedes damaged records, and continue with the records after them.

        The damaged records could have held anything. They are obsolete only if later ones supply a
        hard state and replace all entries after the snapshot, which :meth:`settle` requires.
        """
        self.skipped.append(damage)
        self._whole = self._has_state = False
        self._start = self._start_term = None

    def apply(self, path: Path, size_bytes: int, batches: Iterator[tuple[int, Batch]]) -> None:
        """Replay the batches of one WAL segment. Each has its offset, for error messages."""
        self.usage.start_segment(path, size_bytes)
        for offset, batch in batches:
            if batch.hard_state is not None:
                if batch.hard_state.term < self.hard_state.term:
                    raise CorruptLog(str(path), offset, "the current term decreases")
                self.hard_state = batch.hard_state
                self._has_state = True
            if batch.base is not None:
                self._reset_to(batch.base.index, batch.base.term)
            if batch.entries:
                self._append(path, offset, batch.entries)
            self.usage.note(batch)

    def _reset_to(self, index: Index, term: Term | None) -> None:
        self._start = self._end = index
        self._start_term = term
        self._runs.clear()
        self.entries.clear()

    def _append(self, path: Path, offset: int, new: Sequence[Entry]) -> None:
        first = new[0].index
        if self._start is None or (self._start_term is None and first <= self._start):
            # The preceding entries were removed, or this batch replaces all known entries.
            self._reset_to(Index(max(0, first - 1)), None)
        if self._start is None or not self._start < first <= self._end + 1:
            reason = f"entry {first} follows entry {self._end}"
            raise CorruptLog(str(path), offset, reason)
        self._truncate(first)
        term = self._runs[-1][1] if self._runs else self._start_term or Term(0)
        for entry in new:
            if entry.term != term:
                if entry.term < term:
                    reason = f"entry {entry.index} has term {entry.term}, after term {term}"
                    raise CorruptLog(str(path), offset, reason)
                term = entry.term
                self._runs.append((entry.index, term))
        self._end = new[-1].index
        covered = max(0, self._snapshot.index + 1 - first)
        self.entries += new[covered:] if covered else new

    def _truncate(self, first: Index) -> None:
        """Drop the entries from index ``first`` onward."""
        if first > self._end:
            return
        while self._runs and self._runs[-1][0] >= first:
            del self._runs[-1]
        if self.entries:
            del self.entries[max(0, first - self.entries[0].index) :]

    # --- Checks against the snapshot ------------------------------------------------------

    def settle(self, path: Path, offset: int) -> bool:
        """Finish the replay. Return True if the log does not continue the snapshot and is void.

        In that case, either a crash came between storing the snapshot and recording it as the base,
        or the snapshot covers entries that were committed before this node stored them. Raises
        CorruptLog if the log and the snapshot contradict each other.
        """
        snapshot = self._snapshot
        if self.skipped and not self._replaces_skipped():
            raise self.skipped[-1]
        reason = self._impossible()
        if reason is not None:
            raise CorruptLog(str(path), offset, reason)
        reason = self._gap()
        if reason is not None:
            raise CorruptLog(str(self.usage.oldest), 0, reason)
        self.usage.start = snapshot.index if self._start is None else self._start
        void = not self._holds_snapshot()
        if void:
            self.entries.clear()
        commit = Index(max(self.hard_state.commit, snapshot.index))
        if self.hard_state.term < snapshot.term:
            # This node never stored that term, so it cannot have voted in it.
            self.hard_state = HardState(snapshot.term, None, commit)
        else:
            self.hard_state = replace(self.hard_state, commit=commit)
        return void

    def _replaces_skipped(self) -> bool:
        """Return whether the records after the last damage and the snapshot make up the log."""
        start, snapshot = self._start, self._snapshot.index
        if start is None or not self._has_state:
            return False
        if start == snapshot and self._start_term is None:
            return self.hard_state.commit >= snapshot  # Otherwise, the term there may differ.
        return start <= snapshot

    def _impossible(self) -> str | None:
        """Describe a contradiction within the log or with the snapshot, or return None."""
        commit, snapshot = self.hard_state.commit, self._snapshot
        if not self._whole and not self._has_state:
            return "the log has no hard state, and its first segments were removed"
        if commit > max(self._end, snapshot.index):
            return f"entry {commit} was committed, but the log ends with entry {self._end}"
        if self._start is None or not self._start <= snapshot.index <= self._end:
            return None
        settled = commit >= snapshot.index or self._start == snapshot.index
        if settled and not self._holds_snapshot():
            return (
                f"its committed entry {snapshot.index} does not have the snapshot's term "
                f"{snapshot.term}, so the log and the snapshot have different histories"
            )
        return None

    def _gap(self) -> str | None:
        """Describe the entries missing between the snapshot and the log, or return None."""
        start, snapshot = self._start, self._snapshot.index
        if start is None and not snapshot:
            return "earlier segments were removed, and the snapshot that covers them is missing"
        if start is None or start <= snapshot:
            return None
        term = "" if self._start_term is None else f" of term {self._start_term}"
        found = f"ends with entry {snapshot}" if snapshot else "does not exist"
        return (
            f"the log continues a snapshot that ends with entry {start}{term}, "
            f"but the newest valid one {found}"
        )

    def _holds_snapshot(self) -> bool:
        """Return whether the stored entries continue from the snapshot's last entry."""
        start, snapshot = self._start, self._snapshot
        if start is None or self._end < snapshot.index:
            return False
        if start == snapshot.index:
            return self._start_term in {None, snapshot.term}
        return start > snapshot.index or self._term_at(snapshot.index) == snapshot.term

    def _term_at(self, index: Index) -> Term | None:
        run = bisect_right(self._runs, index, key=lambda run: run[0])
        return self._runs[run - 1][1] if run else self._start_term


class Tail(Struct, frozen=True, gc=False):
    """The position at which the next record will be appended."""

    path: Path
    offset: int  # of the next record, bytes
    size_bytes: int  # of the segment
    sequence: int  # of the next record
    checksum: int  # of the last record


class Recovered(Struct, frozen=True):
    """The result of WAL recovery: the hard state and the entries after the snapshot.

    ``hard_state`` is never older than the snapshot. ``warnings`` are messages for the operator. If
    ``void`` is set, the log on disk does not continue the snapshot: ``entries`` is empty, and a
    base record must be written before anything is appended. ``is_outdated`` means that it ends
    before the snapshot, and may be an old copy.
    """

    base: EntryId  # the last entry that the snapshot covers
    hard_state: HardState
    entries: list[Entry]
    warnings: list[str]
    tail: Tail
    void: bool
    usage: SegmentUsage
    is_outdated: bool = False


def recover(
    fs: FileSystem, directory: Path, base: EntryId = ORIGIN, *, is_last_copy: bool = False
) -> Recovered:
    """Read the WAL after entry ``base``, discard a torn tail, and make the result durable.

    With ``is_last_copy``, a truncated last segment is accepted although records may be lost. Raises
    CorruptLog, without changing anything, if acknowledged batches are damaged or missing. Raises
    OSError if the disk fails.
    """
    names = fs.names(directory) if fs.exists(directory) else []
    firsts = sorted(first for name in names if (first := first_sequence(name)) is not None)
    whole = _is_whole(directory, firsts, base)
    replay = Replay(base, whole=whole)
    checksum, sealed = (CHAIN_START if whole else None), True
    for first, following in pairwise(firsts):
        checksum, sealed = _replay_full(
            fs, segment_path(directory, first), checksum, following, replay
        )
    path = segment_path(directory, firsts[-1])
    with closing(fs.open_to_read(path)) as reader:
        scan = SegmentScan(path, FileContent(reader), checksum)
        scan.check_unsealed()
        _replay_segment(scan, None, replay, partial(scan.check_tail, is_last_copy=is_last_copy))
        outdated = _old_log_warnings(directory, names, replay.last_index, base)
        void = replay.settle(path, scan.offset)
        # The mark is needed until the base is written, and this start may fail before that.
        kept = install_mark_name(base) if void else ""
        leftovers = [name for name in names if name.endswith(TEMPORARY_SUFFIX) and name != kept]
        _repair(fs, directory, scan, leftovers)
    if not sealed:
        with closing(fs.open(segment_path(directory, firsts[-2]))) as file:
            seal_segment(file, firsts[-1])
    tail = Tail(path, scan.offset, scan.header.size_bytes, scan.sequence, scan.checksum)
    warnings = [*map(_describe_skipped, replay.skipped), *scan.warnings, *outdated]
    return Recovered(
        base, replay.hard_state, replay.entries, warnings, tail, void, replay.usage, bool(outdated)
    )


class Salvaged(Struct, frozen=True):
    """The entries after a snapshot, as far as the log can be read.

    ``commit`` is the last index that is known to be committed. ``damage`` says why later entries
    may be missing, and is "" if the log was read to its end.
    """

    entries: list[Entry]
    commit: Index
    warnings: list[str]
    damage: str


def salvage(fs: FileSystem, directory: Path, base: EntryId, *, is_last_copy: bool) -> Salvaged:
    """Read the WAL like :func:`recover`, but stop where that would fail, and write nothing.

    The records before the damage are the log as it once was. A node must not start from them,
    because it would forget its later votes. Raises OSError, except for a bad sector.
    """
    names = fs.names(directory) if fs.exists(directory) else []
    firsts = sorted(first for name in names if (first := first_sequence(name)) is not None)
    if not firsts:
        missing = f"{directory}: the log is missing. If it is on another disk, mount that disk"
        return Salvaged([], base.index, [], missing)
    replay = Replay(base, whole=firsts[0] == FIRST_SEQUENCE)
    checksum = CHAIN_START if firsts[0] == FIRST_SEQUENCE else None
    path, offset, warnings, damage = directory, 0, [], ""
    try:
        for first, following in pairwise(firsts):
            path = segment_path(directory, first)
            checksum, _ = _replay_full(fs, path, checksum, following, replay)
        path = segment_path(directory, firsts[-1])
        with closing(fs.open_to_read(path)) as reader:
            scan = SegmentScan(path, FileContent(reader), checksum)
            _replay_segment(scan, None, replay, partial(scan.check_tail, is_last_copy=is_last_copy))
            scan.check_unsealed()
        offset, warnings = scan.offset, scan.warnings
    except CorruptLog as corrupt:
        damage = _describe(corrupt)
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        damage = f"{path}: it cannot be read: {error.strerror}"
    if not damage:
        warnings += _old_log_warnings(directory, names, replay.last_index, base)
    try:
        replay.settle(path, offset)
    except CorruptLog as corrupt:  # The records that were read do not continue the snapshot.
        return Salvaged([], base.index, [], damage or _describe(corrupt))
    warnings = [*map(_describe_skipped, replay.skipped), *warnings]
    return Salvaged(replay.entries, replay.hard_state.commit, warnings, damage)


def _old_log_warnings(directory: Path, names: list[str], end: Index, base: EntryId) -> list[str]:
    """Warn of a log that ends before the snapshot, unless that snapshot was being installed."""
    if end >= base.index or install_mark_name(base) in names:
        return []
    warning = (
        f"{directory}: the log ends before the snapshot (entry {end}, not {base.index}), so its "
        "entries are dropped. If it is an old copy, as below a missing mount, the writes after the "
        "snapshot are missing. Check that the log's disk is mounted, and see "
        "docs/runbooks/quarantined.md."
    )
    return [warning]


def _describe(damage: CorruptLog) -> str:
    return f"{damage.file}: damaged at byte {damage.offset}: {damage.reason}"


def _describe_skipped(damage: CorruptLog) -> str:
    return (
        f"{_describe(damage)}. The snapshot covers that part of the log, so nothing is lost. "
        "Check the disk."
    )


def _replay_full(
    fs: FileSystem, path: Path, checksum: int | None, following: int, replay: Replay
) -> tuple[int | None, bool]:
    """Replay an older WAL segment. Return its last checksum, and whether it is sealed.

    The checksum is None if the end of the segment is damaged and was skipped.
    """
    with closing(fs.open_to_read(path)) as reader:
        try:
            scan = SegmentScan(path, FileContent(reader), checksum)
            _replay_segment(scan, following, replay, partial(scan.require, following))
        except UnreadableLog as damage:
            if not replay.is_before_snapshot:
                raise
            replay.skip(damage)
        except OSError as error:
            if error.errno != errno.EIO or not replay.is_before_snapshot:
                raise
            replay.skip(UnreadableLog(str(path), 0, f"it cannot be read: {error.strerror}"))
        else:
            return scan.checksum, scan.sealed
        replay.usage.start_segment(path, reader.size_bytes())
    return None, True


def _replay_segment(
    scan: SegmentScan, following: int | None, replay: Replay, check_end: Callable[[], None]
) -> None:
    """Replay a segment's records, skipping damaged ones that precede the snapshot's last entry."""
    while True:
        try:
            replay.apply(scan.path, scan.header.size_bytes, scan.batches(following))
            check_end()
        except UnreadableLog as damage:
            if not (replay.is_before_snapshot and scan.skip_damage()):
                raise
            replay.skip(damage)
        else:
            return


def with_damage(error: CorruptLog, damage: list[str]) -> CorruptLog:
    """Add snapshot warnings to a log error, because a lost snapshot may be its real cause."""
    if not damage or isinstance(error, MissingLog):
        return error
    reason = " ".join([error.reason + ".", *damage]).removesuffix(".")
    return CorruptLog(error.file, error.offset, reason)


def _is_whole(directory: Path, firsts: list[int], base: EntryId) -> bool:
    """Return whether the log still has its first segment.

    Raises CorruptLog if there are no segments, or if the first is missing and there is no snapshot.
    """
    if not firsts:
        raise MissingLog(directory)
    whole = firsts[0] == FIRST_SEQUENCE
    if not (whole or base.index):
        reason = "the first segment of the log is missing, and there is no snapshot in its place"
        raise CorruptLog(str(segment_path(directory, FIRST_SEQUENCE)), 0, reason)
    return whole


def _repair(fs: FileSystem, directory: Path, scan: SegmentScan, leftovers: list[str]) -> None:
    """Zero the torn tail, remove temporary files, and sync the segment and the directory.

    The sync is needed even if nothing changed. The process may have died between a write or rename
    and its sync, so what was read may exist only in memory.
    """
    with closing(fs.open(scan.path)) as file:
        if cleared_bytes := file.clear_failed_writes():
            scan.warnings.append(
                f"{scan.path}: cleared {cleared_bytes} bytes that a failed write had left "
                "unreadable. They had not been acknowledged."
            )
        _check_page_cache(file, scan)
        for name in leftovers:
            fs.remove(directory / name)
        if len(scan.data) < scan.header.size_bytes:
            file.allocate(scan.header.size_bytes)
        for offset in range(scan.offset, scan.used, len(_ZEROS)):
            file.write_durably([_ZEROS[: scan.used - offset]], offset)
        file.sync()
    fs.sync_directory(directory)


def _check_page_cache(file: File, scan: SegmentScan) -> None:
    """Raise OSError if a WAL segment's cached pages differ from its content on disk.

    Pages left by a failed write would otherwise be flushed along with the next records.
    """
    if not file.shows(scan.data):
        reason = (
            "its pages in the page cache differ from the disk. Stop every other "
            "program that reads this file, or restart the machine"
        )
        raise OSError(errno.EBUSY, reason, str(scan.path))


def is_empty(fs: FileSystem, directory: Path) -> bool:
    """Return whether the WAL has never had a record. Raises CorruptLog for a bad segment."""
    firsts = [first for name in fs.names(directory) if (first := first_sequence(name)) is not None]
    return firsts == [FIRST_SEQUENCE] and recover(fs, directory).tail.sequence == FIRST_SEQUENCE


_PREFIX = "installing-"


def install_mark_name(last: EntryId) -> str:
    return f"{_PREFIX}{last.index:016x}-{last.term:016x}{TEMPORARY_SUFFIX}"


def mark_install(fs: FileSystem, wal: Path, last: EntryId) -> None:
    """Mark the log in ``wal`` as being replaced by the snapshot that ends with ``last``.

    A follower stores the leader's snapshot first, and then records it in the log. If it restarts in
    between, its log ends before its snapshot. So does an old copy of a log, such as one below a
    missing mount, and then acknowledged writes may be lost. Recovery warns unless it finds the
    mark.

    The mark is an empty file next to the segments, so an older copy of the log lacks it. Its name
    is that of a temporary file, so a later start of any release removes it. It is not synced,
    because losing it only causes a needless warning.

    A failure is only logged, because a full log disk must not keep a follower from catching up.
    """
    try:
        for name in fs.names(wal):
            if name.startswith(_PREFIX):
                fs.remove(wal / name)
        fs.create(wal / install_mark_name(last)).close()
    except OSError as error:
        _log.warning("cannot mark a snapshot as being installed: %s", describe_error(error, wal))
