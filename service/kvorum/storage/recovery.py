"""What the log says after a restart: read, judge, mend the tail, nothing else.

The decisions are those of the table in the package's docstring. Segments are read one
at a time. Nothing is written before everything has been judged.
"""

import errno
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from contextlib import closing
from itertools import pairwise
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import CorruptLog
from kvorum.raft.types import ORIGIN, Entry, EntryId, HardState, Index, Term
from kvorum.storage.fs import TEMPORARY_SUFFIX, Content, File, FileSystem, Reader
from kvorum.storage.segment import (
    ALIGNMENT,
    CHAIN_START,
    FIRST_SEQUENCE,
    HEADER_BYTES,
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

# --- file_content:
# A file on the disk that is used like bytes in memory.


class FileContent:
    """A part is read when it is asked for; those who go on from where they are read least."""

    def __init__(self, reader: Reader) -> None:
        """``reader`` is open for as long as this is used."""
        self._reader = reader
        self._size_bytes = reader.size_bytes()

    def __len__(self) -> int:
        return self._size_bytes

    def __getitem__(self, part: slice, /) -> bytes:
        start, stop, step = part.indices(self._size_bytes)
        assert step == 1, "bytes that follow on one another"
        return self._reader.read(start, max(0, stop - start))


# --- segment_usage:
# What each segment of the log is still needed for.


class _Segment(Struct, gc=False):
    path: Path
    size_bytes: int
    highest: int = 0  # the greatest index of which it speaks; 0: of none that counts
    has_state: bool = False


class SegmentUsage:
    """All segments, the oldest first. Records are noted in their order."""

    def __init__(self) -> None:
        self._segments: list[_Segment] = []
        self.size_bytes = 0  # of all of them, space reserved included

    @property
    def oldest(self) -> Path:
        return self._segments[0].path

    def begin(self, path: Path, size_bytes: int) -> None:
        """What is noted next is in this segment; an empty one may be replaced by its like."""
        if not self._segments or self._segments[-1].path != path:
            self._segments.append(_Segment(path, 0))
        self.size_bytes += size_bytes - self._segments[-1].size_bytes
        self._segments[-1].size_bytes = size_bytes

    def note(self, batch: Batch) -> None:
        """The next record; one with a base makes void whatever was noted before."""
        if batch.base is not None:
            for before in self._segments:
                before.highest = 0
        segment = self._segments[-1]
        segment.highest = max(segment.highest, batch.highest)
        segment.has_state |= batch.hard_state is not None

    def releasable(self, index: int) -> Path | None:
        """The oldest segment, if no entry behind ``index`` is in it, nor the only hard state."""
        first, *later = self._segments
        if first.highest <= index and any(segment.has_state for segment in later):
            return first.path
        return None

    def released(self) -> None:
        """The oldest segment is gone."""
        self.size_bytes -= self._segments[0].size_bytes
        del self._segments[0]


# --- segment_scan:
# One segment, read once: its records, and what to make of its end.
#
# The decisions are those of the table in the package's docstring.

_CHUNK = bytes(1 << 16)
_READS = 8
"""So often at most, on average, is a byte read in the search for later records: what a client has
stored may look like the headers of many large ones."""


class SegmentScan:
    """One pass over one segment; afterwards it stands behind the last sound record."""

    def __init__(self, path: Path, data: Content, checksum: int | None) -> None:
        """``checksum`` is that of the record before; None: it is released, nobody knows."""
        self.path = path
        self.data = data
        self.header: SegmentHeader = read_header(path, data)
        self.sealed = any(data[SECTOR_BYTES : 2 * SECTOR_BYTES])
        self.offset = RECORDS_OFFSET
        self.sequence = self.header.first
        self.checksum = self.header.previous if checksum is None else checksum
        self.used = 0  # end of the bytes that are not zero; known once the end is judged
        self.warnings: list[str] = []
        if self.header.previous != self.checksum:
            raise CorruptLog(str(path), 24, "the segment does not continue the one before it")

    def batches(self, following: int | None) -> Iterator[tuple[int, Batch]]:
        """Offset and content of each record before number ``following``, if they are sound."""
        while self.sequence != following and (found := self._next()) is not None:
            yield found

    def require(self, following: int) -> None:
        """Of a segment that is not the newest, nothing may be missing."""
        if self.sequence != following:
            raise self._damage(
                f"record {self.sequence} is damaged or missing, or a whole segment is"
            )

    def refuse_seal(self) -> None:
        """The newest segment is not sealed: that would have announced a newer one."""
        seal = read_seal(self.path, self.data)
        if seal is not None:
            missing = segment_path(Path(), seal)
            raise self._damage(f"the segment {missing} that followed it is missing", SECTOR_BYTES)

    def _next(self) -> tuple[int, Batch] | None:
        """The record here, stepping behind it; None: no sound record is here."""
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
        """What follows the header at ``offset``; None if it is not what was written."""
        payload = self.data[offset + HEADER_BYTES : offset + HEADER_BYTES + header.length]
        is_sound = len(payload) == header.length and crc32c(payload) == header.payload_crc
        return payload if is_sound else None

    def _header(self, offset: int) -> Header | None:
        """Raises CorruptLog if there is one and it is bad: it lies within one sector."""
        try:
            return decode_header(self.data, offset)
        except BadRecord as bad:
            raise self._damage(str(bad)) from bad

    def _check_place(self, header: Header) -> None:
        room = self.header.size_bytes - self.offset - HEADER_BYTES
        if header.sequence != self.sequence:
            raise self._damage(f"record {header.sequence} stands where {self.sequence} belongs")
        if header.previous != self.checksum:
            raise self._damage(f"record {self.sequence} does not continue the record before it")
        if header.length > room or header.length % ALIGNMENT:
            raise self._damage(f"a record of {header.length} bytes cannot be where {room} are left")

    def judge_end(self, *, is_last_copy: bool) -> None:
        """Decide what stands where the next record would: nothing, a torn one, or damage.

        No crash cuts a file short, and acknowledged records may be gone with its end: a node that
        votes without them can lose them for the whole cluster. The rest of a last copy is used.
        """
        self.used = max(self.offset, end_of_nonzero(self.data, self.offset))
        cause = "a crash interrupted its write. It had not been acknowledged."
        if len(self.data) < self.header.size_bytes:
            short = f"the file was cut short, to {len(self.data)} of {self.header.size_bytes} bytes"
            if not is_last_copy:
                raise self._damage(f"{short}; acknowledged records may be gone with its end")
            cause = "the file was cut short. It may have been acknowledged."
            self.warnings.append(f"{self.path}: {short}. Records at its end may be lost.")
        if self.used == self.offset:
            return
        header = self._header(self.offset)
        if header is None:
            self._judge_headless()
        else:
            self._judge_payload(self.offset + HEADER_BYTES + header.length)
        self.warnings.append(
            f"{self.path}: cut record {self.sequence} at byte {self.offset}: {cause}"
        )

    def _judge_payload(self, end: int) -> None:
        """The header is sound, the payload is not: was a sector never written?"""
        if not self._has_unwritten_sector(end):
            raise self._damage(f"the checksum of record {self.sequence} is wrong")
        if self.used > end:
            raise self._damage(f"record {self.sequence} is bad, but it is not the last")

    def _judge_headless(self) -> None:
        """There is no header, but something after it."""
        sector_end = _next_sector(self.offset)
        if any(self.data[self.offset : sector_end]):
            raise self._damage(f"the header of record {self.sequence} is zero, what follows is not")
        if self._has_later_record(sector_end):
            raise self._damage(f"record {self.sequence} is missing, a later one is not")

    def _has_later_record(self, start: int) -> bool:
        """Whether a whole one is there that can follow the missing one.

        The data of a torn record may hold what looks like records, such as copies of a log.
        """
        unread_bytes = _READS * (self.used - start)
        for offset in range(start, self.used, ALIGNMENT):
            header = self._later_header(offset)
            if header is None:
                continue
            unread_bytes -= header.length
            if unread_bytes < 0:
                return False
            if self._payload(offset, header) is not None:
                return True
        return False

    def _later_header(self, offset: int) -> Header | None:
        """One whose record ends before the zeros, with room for all records before it."""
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
        begin = self.offset
        while begin < end:
            sector_end = min(_next_sector(begin), end)
            if not any(self.data[begin:sector_end]):
                return True
            begin = sector_end
        return False

    def _damage(self, reason: str, offset: int | None = None) -> CorruptLog:
        return CorruptLog(str(self.path), self.offset if offset is None else offset, reason)


def _next_sector(offset: int) -> int:
    return offset - offset % SECTOR_BYTES + SECTOR_BYTES


def end_of_nonzero(data: Content, start: int) -> int:
    """End of the last byte from ``start`` on that is not zero; ``start`` if all are."""
    end = len(data)
    while end > start:
        begin = max(start, end - len(_CHUNK))
        chunk = data[begin:end]
        if chunk != _CHUNK[: len(chunk)]:
            return begin + len(chunk.rstrip(b"\0"))
        end = begin
    return start


# --- replay:
# What the batches of a log add up to, behind a snapshot.
#
# Later batches replace what earlier ones said. Only what stands behind the snapshot is
# kept; of what is before, the terms, to see whether log and snapshot are of one history.


class Replay:
    """The state machine of a log; ``entries`` are those behind the snapshot."""

    def __init__(self, snapshot: EntryId, *, whole: bool) -> None:
        """``snapshot``: the last entry it covers. ``whole``: nothing of the log was released."""
        self.hard_state = HardState()
        self.entries: list[Entry] = []
        self.usage = SegmentUsage()
        self._snapshot = snapshot
        self._whole = whole
        # What is stored begins behind ``start``: the base that the log names, or whatever
        # precedes its first entry, of unknown term then.
        self._start: Index | None = Index(0) if whole else None
        self._start_term: Term | None = Term(0) if whole else None
        self._end = Index(0)  # the last entry stored, or the start
        self._runs: list[tuple[Index, Term]] = []  # first entry of each term
        self._has_state = False

    def apply(self, path: Path, size_bytes: int, batches: Iterator[tuple[int, Batch]]) -> None:
        """All batches of one segment of that size, each with its offset."""
        self.usage.begin(path, size_bytes)
        for offset, batch in batches:
            if batch.hard_state is not None:
                if batch.hard_state.term < self.hard_state.term:
                    raise CorruptLog(str(path), offset, "the current term goes back")
                self.hard_state = batch.hard_state
                self._has_state = True
            if batch.base is not None:
                self._begin_behind(batch.base.index, batch.base.term)
            if batch.entries:
                self._append(path, offset, batch.entries)
            self.usage.note(batch)

    def _begin_behind(self, index: Index, term: Term | None) -> None:
        self._start = self._end = index
        self._start_term = term
        self._runs.clear()
        self.entries.clear()

    def _append(self, path: Path, offset: int, new: Sequence[Entry]) -> None:
        first = new[0].index
        if self._start is None or (self._start_term is None and first <= self._start):
            # What precedes it was released, or is replaced together with all that is known.
            self._begin_behind(Index(max(0, first - 1)), None)
        if self._start is None or not self._start < first <= self._end + 1:
            reason = f"entry {first} follows entry {self._end}"
            raise CorruptLog(str(path), offset, reason)
        self._truncate(first)
        term = self._runs[-1][1] if self._runs else self._start_term or Term(0)
        for entry in new:
            if entry.term != term:
                if entry.term < term:
                    reason = f"entry {entry.index} is of term {entry.term}, the one before of "
                    raise CorruptLog(str(path), offset, f"{reason}{term}")
                term = entry.term
                self._runs.append((entry.index, term))
        self._end = new[-1].index
        covered = max(0, self._snapshot.index + 1 - first)
        self.entries += new[covered:] if covered else new

    def _truncate(self, first: Index) -> None:
        """Entries from ``first`` on are replaced."""
        if first > self._end:
            return
        while self._runs and self._runs[-1][0] >= first:
            del self._runs[-1]
        if self.entries:
            del self.entries[max(0, first - self.entries[0].index) :]

    # --- the end ---------------------------------------------------------------------------

    def settle(self, path: Path, offset: int) -> bool:
        """Judge the whole; whether the log is void, being older than the snapshot.

        Then a crash came between the snapshot and the record that names it as base, or the
        snapshot covers entries that were committed elsewhere before they were stored here.
        """
        snapshot = self._snapshot
        reason = self._impossible()
        if reason is not None:
            raise CorruptLog(str(path), offset, reason)
        reason = self._gap()
        if reason is not None:
            raise CorruptLog(str(self.usage.oldest), 0, reason)
        void = not self._holds_snapshot()
        if void:
            self.entries.clear()
        commit = Index(max(self.hard_state.commit, snapshot.index))
        if self.hard_state.term < snapshot.term:
            # That term had not been stored here: so no vote in it was given.
            self.hard_state = HardState(snapshot.term, None, commit)
        else:
            self.hard_state = replace(self.hard_state, commit=commit)
        return void

    def _impossible(self) -> str | None:
        commit, snapshot = self.hard_state.commit, self._snapshot
        if not self._whole and not self._has_state:
            return "no hard state is in the log, but its first segments were released"
        if commit > max(self._end, snapshot.index):
            return f"entry {commit} was committed, but the log ends with entry {self._end}"
        if self._start is None or not self._start <= snapshot.index <= self._end:
            return None
        settled = commit >= snapshot.index or self._start == snapshot.index
        if settled and not self._holds_snapshot():
            return (
                f"its committed entry {snapshot.index} is not of term {snapshot.term} like that "
                "with which the snapshot ends: they are not of one history"
            )
        return None

    def _gap(self) -> str | None:
        start, snapshot = self._start, self._snapshot.index
        if start is None and not snapshot:
            return "what stood before it was released, and the snapshot that covers it is missing"
        if start is None or start <= snapshot:
            return None
        term = "" if self._start_term is None else f" of term {self._start_term}"
        found = f"ends with entry {snapshot}" if snapshot else "does not exist"
        return (
            f"the log continues a snapshot that ends with entry {start}{term}, "
            f"but the newest sound one {found}"
        )

    def _holds_snapshot(self) -> bool:
        """Whether what is stored behind the snapshot continues it."""
        start, snapshot = self._start, self._snapshot
        if start is None or self._end < snapshot.index:
            return False
        if start == snapshot.index:
            return self._start_term in {None, snapshot.term}
        return start > snapshot.index or self._term_at(snapshot.index) == snapshot.term

    def _term_at(self, index: Index) -> Term | None:
        run = bisect_right(self._runs, index, key=lambda run: run[0])
        return self._runs[run - 1][1] if run else self._start_term


# --- recovery

_ZEROS = bytes(1 << 16)


class Tail(Struct, frozen=True, gc=False):
    """Where the log continues."""

    path: Path
    offset: int  # of the next record, bytes
    size_bytes: int  # of the segment
    sequence: int  # of the next record
    checksum: int  # of the last record


class Recovered(Struct, frozen=True):
    """What the log says behind a snapshot. ``warnings`` are for people, one sentence each.

    ``hard_state`` is never older than the snapshot. ``void``: the log on disk does not
    continue the snapshot, so there are no ``entries``, and whoever goes on with the log must
    first write down the base.
    """

    base: EntryId  # the last entry that the snapshot covers
    hard_state: HardState
    entries: list[Entry]
    warnings: list[str]
    tail: Tail
    void: bool
    usage: SegmentUsage


def recover(
    fs: FileSystem, directory: Path, base: EntryId = ORIGIN, *, is_last_copy: bool = False
) -> Recovered:
    """Read the log behind ``base``, cut a torn tail, and make durable what is returned.

    Of a last copy whatever is left is used, though records may be missing at its end.
    Raises CorruptLog, having changed nothing, if acknowledged batches are damaged or
    missing; OSError if the disk fails.
    """
    names = fs.names(directory)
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
        scan.refuse_seal()
        replay.apply(path, scan.header.size_bytes, scan.batches(None))
        scan.judge_end(is_last_copy=is_last_copy)
        void = replay.settle(path, scan.offset)
        _repair(fs, directory, scan, [name for name in names if name.endswith(TEMPORARY_SUFFIX)])
    if not sealed:
        _seal(fs, segment_path(directory, firsts[-2]), firsts[-1])
    tail = Tail(path, scan.offset, scan.header.size_bytes, scan.sequence, scan.checksum)
    return Recovered(
        base, replay.hard_state, replay.entries, scan.warnings, tail, void, replay.usage
    )


def _replay_full(
    fs: FileSystem, path: Path, checksum: int | None, following: int, replay: Replay
) -> tuple[int, bool]:
    """One segment that is not the newest; its last checksum, and whether it is sealed."""
    with closing(fs.open_to_read(path)) as reader:
        scan = SegmentScan(path, FileContent(reader), checksum)
        replay.apply(path, scan.header.size_bytes, scan.batches(following))
        scan.require(following)
    return scan.checksum, scan.sealed


def with_damage(refusal: CorruptLog, damage: list[str]) -> CorruptLog:
    """``damage``: of snapshots. The log may be well, and only a snapshot lost."""
    if not damage:
        return refusal
    reason = " ".join([refusal.reason + ".", *damage]).removesuffix(".")
    return CorruptLog(refusal.file, refusal.offset, reason)


def _is_whole(directory: Path, firsts: list[int], base: EntryId) -> bool:
    """Whether the log begins with its first record; only a snapshot lets go of that."""
    whole = bool(firsts) and firsts[0] == FIRST_SEQUENCE
    if not firsts or not (whole or base.index):
        missing = segment_path(directory, FIRST_SEQUENCE)
        raise CorruptLog(
            str(missing),
            0,
            "the first segment of the log is missing, and there is no snapshot in its place",
        )
    return whole


def _repair(fs: FileSystem, directory: Path, scan: SegmentScan, leftovers: list[str]) -> None:
    """Bring the disk to what was decided, and make durable what was only read.

    The process may have died between a write and its sync, or between a rename and the
    sync of the directory: what was read may so far exist in memory only.
    """
    file = fs.open(scan.path)
    try:
        if cleared_bytes := file.clear_failed_writes():
            scan.warnings.append(
                f"{scan.path}: cleared {cleared_bytes} bytes that a failed write had left "
                "unreadable. They had not been acknowledged."
            )
        _refuse_stale_pages(file, scan)
        for name in leftovers:
            fs.remove(directory / name)
        if len(scan.data) < scan.header.size_bytes:
            file.allocate(scan.header.size_bytes)
        for offset in range(scan.offset, scan.used, len(_ZEROS)):
            file.write_durably([_ZEROS[: scan.used - offset]], offset)
        file.sync()
    finally:
        file.close()
    fs.sync_directory(directory)


def _refuse_stale_pages(file: File, scan: SegmentScan) -> None:
    """What a failed write left in memory would come to the disk with the records that follow."""
    if not file.shows(scan.data):
        reason = (
            "the system keeps pages of it in memory that are not on the disk. End every other "
            "program that reads this file, or restart the machine"
        )
        raise OSError(errno.EBUSY, reason, str(scan.path))


def _seal(fs: FileSystem, path: Path, following: int) -> None:
    file = fs.open(path)
    try:
        seal_segment(file, following)
    finally:
        file.close()


def is_empty(fs: FileSystem, directory: Path) -> bool:
    """Whether no record was ever written. Raises CorruptLog if the only segment is bad."""
    firsts = [first for name in fs.names(directory) if (first := first_sequence(name)) is not None]
    return firsts == [FIRST_SEQUENCE] and recover(fs, directory).tail.sequence == FIRST_SEQUENCE
