"""Encoding of WAL records, and the names, headers and seals of segment files.

The format is specified in :mod:`kvorum.storage`.
"""

import re
import struct
from collections.abc import Callable, Sequence
from pathlib import Path
from struct import Struct as Layout

import google_crc32c
from msgspec import Struct

from kvorum.errors import CorruptLog
from kvorum.raft.types import Entry, EntryId, EntryKind, HardState, Index, NodeId, Term
from kvorum.storage.fs import TEMPORARY_SUFFIX, Content, File, FileSystem

# --- Records ------------------------------------------------------------------------------

crc32c: Callable[[bytes], int] = google_crc32c.value

ALIGNMENT = 32
HEADER_BYTES = 32
RECORD_BYTES_MIN = HEADER_BYTES + ALIGNMENT
SECTOR_BYTES = 512
PAYLOAD_BYTES_MAX = 1 << 28

_HAS_STATE, _HAS_VOTE, _STUFFED, _HAS_BASE = 1, 2, 4, 8
_KNOWN_FLAGS = 15
_HEADER = Layout("<IIQIII")
_CRC = Layout("<I")
_STATE = Layout("<QQH")
_BASE = Layout("<QQ")
_FIRST = Layout("<Q")
_ENTRY = Layout("<QBI")

_PADDING = b"\xa5"
_ZERO_RUN = bytes(256)
_STUFFING = b"\xff\xff"
_STUFFED_BYTES = 254
_ZERO_HEADER = bytes(HEADER_BYTES)
_KINDS = tuple(EntryKind)


class BadRecord(ValueError):
    """A WAL record is corrupt or malformed."""


class Header(Struct, frozen=True, gc=False):
    """A record header whose own checksum has been verified."""

    length: int  # of the payload, bytes
    previous: int
    sequence: int
    payload_crc: int
    entries: int
    flags: int
    checksum: int


class Batch(Struct, frozen=True, gc=False):
    """The content of one WAL record. A snapshot ``base`` invalidates all earlier entries."""

    hard_state: HardState | None
    entries: Sequence[Entry]
    base: EntryId | None = None

    @property
    def highest(self) -> int:
        """The highest log index in the batch, or 0 if it has neither entries nor a base."""
        if self.entries:
            return self.entries[-1].index
        return 0 if self.base is None else self.base.index


class Frame(Struct, frozen=True, gc=False):
    """An encoded record. The next record is chained to its ``checksum``."""

    sequence: int
    checksum: int
    header: bytes
    payload: bytes
    batch: Batch
    size_bytes: int  # of the header and the payload


def encode(
    sequence: int,
    previous: int,
    hard_state: HardState | None,
    entries: Sequence[Entry],
    base: EntryId | None = None,
) -> Frame:
    """Encode one WAL record. Raises ValueError if it exceeds 2^28 bytes or has index gaps."""
    flags, parts = _encode_state(hard_state)
    if base is not None:
        flags |= _HAS_BASE
        parts.append(_BASE.pack(base.term, base.index))
        if entries and entries[0].index != base.index + 1:
            raise ValueError(f"entry {entries[0].index} does not follow the base {base.index}")
    if entries:
        _encode_entries(entries, parts)
    body = b"".join(parts)
    # Every run includes one of the sampled bytes, which rules most bodies out without a search.
    if 0 in body[len(_ZERO_RUN) - 1 :: len(_ZERO_RUN)] and _ZERO_RUN in body:
        flags |= _STUFFED
        body = _stuff(body)
    payload = body + _PADDING * (2 + -(len(body) + 2) % ALIGNMENT)
    if len(payload) > PAYLOAD_BYTES_MAX:
        raise ValueError(
            f"a batch of {len(payload)} bytes exceeds the record limit of {PAYLOAD_BYTES_MAX}"
        )
    head = _HEADER.pack(len(payload), previous, sequence, crc32c(payload), len(entries), flags)
    checksum = crc32c(head)
    header = head + _CRC.pack(checksum)
    batch = Batch(hard_state, entries, base)
    return Frame(sequence, checksum, header, payload, batch, HEADER_BYTES + len(payload))


def decode_header(data: Content, offset: int) -> Header | None:
    """Decode the record header at ``offset``, or return None if it is all zeros.

    Raises BadRecord if its checksum is wrong.
    """
    header = data[offset : offset + HEADER_BYTES]
    header = header.ljust(HEADER_BYTES, b"\0")  # Bytes past the end of the file count as zeros.
    if header == _ZERO_HEADER:
        return None
    (checksum,) = _CRC.unpack_from(header, _HEADER.size)
    if crc32c(header[: _HEADER.size]) != checksum:
        raise BadRecord("the checksum of a record header is wrong")
    length, previous, sequence, payload_crc, entries, flags = _HEADER.unpack_from(header)
    return Header(length, previous, sequence, payload_crc, entries, flags, checksum)


def decode_payload(header: Header, payload: bytes) -> Batch:
    """Decode a record's payload, whose CRC was verified. Raises BadRecord if it is malformed."""
    if header.flags & ~_KNOWN_FLAGS:
        raise BadRecord(f"the record has flags unknown to this release: {header.flags}")
    try:
        body = _unstuff(payload) if header.flags & _STUFFED else payload
        hard_state, position = _decode_state(header.flags, body)
        base = None
        if header.flags & _HAS_BASE:
            term, index = _BASE.unpack_from(body, position)
            base, position = EntryId(term, index), position + _BASE.size
        return Batch(hard_state, _decode_entries(header.entries, body, position), base)
    except (struct.error, UnicodeDecodeError, IndexError) as cause:
        raise BadRecord(f"the record cannot be decoded: {cause}") from cause


def _encode_state(state: HardState | None) -> tuple[int, list[bytes]]:
    if state is None:
        return 0, []
    vote = b"" if state.vote is None else state.vote.encode()
    flags = _HAS_STATE if state.vote is None else _HAS_STATE | _HAS_VOTE
    return flags, [_STATE.pack(state.term, state.commit, len(vote)), vote]


def _encode_entries(entries: Sequence[Entry], parts: list[bytes]) -> None:
    index = entries[0].index
    parts.append(_FIRST.pack(index))
    pack, data = _ENTRY.pack, []
    for expected, entry in enumerate(entries, index):
        if entry.index != expected:
            raise ValueError(f"expected entry {expected}, found entry {entry.index}")
        parts.append(pack(entry.term, entry.kind, len(entry.data)))
        data.append(entry.data)
    parts += data


def _decode_state(flags: int, body: bytes) -> tuple[HardState | None, int]:
    if not flags & _HAS_STATE:
        return None, 0
    term, commit, size = _STATE.unpack_from(body)
    end = _STATE.size + size
    vote = NodeId(body[_STATE.size : end].decode()) if flags & _HAS_VOTE else None
    return HardState(Term(term), vote, Index(commit)), end


def _decode_entries(count: int, body: bytes, position: int) -> list[Entry]:
    if not count:
        return []
    (first,) = _FIRST.unpack_from(body, position)
    start = position + _FIRST.size
    data_start = start + count * _ENTRY.size
    if data_start > len(body):  # Check before allocating for ``count`` entries.
        raise BadRecord(f"the record is too short for {count} entries")
    entries: list[Entry] = []
    data_offset = data_start
    for index, (term, kind, size) in enumerate(_ENTRY.iter_unpack(body[start:data_start]), first):
        end = data_offset + size
        entries.append(Entry(term, Index(index), _KINDS[kind], body[data_offset:end]))
        data_offset = end
    if data_offset > len(body):
        raise BadRecord(f"the record is too short for the data of {count} entries")
    return entries


def _stuff(body: bytes) -> bytes:
    return b"".join(
        _STUFFING + body[i : i + _STUFFED_BYTES] for i in range(0, len(body), _STUFFED_BYTES)
    )


def _unstuff(payload: bytes) -> bytes:
    step = _STUFFED_BYTES + len(_STUFFING)
    return b"".join(payload[i + len(_STUFFING) : i + step] for i in range(0, len(payload), step))


# --- Segment files ------------------------------------------------------------------------

SEGMENT_BYTES = 64 << 20
RECORDS_OFFSET = 2 * SECTOR_BYTES
FIRST_SEQUENCE = 1
CHAIN_START = 0

_MAGIC = b"KVORUMW1"
_SUFFIX = ".wal"
_NAME = re.compile("[0-9a-f]{16}" + re.escape(_SUFFIX))
_SEGMENT_HEADER = Layout("<8sQQI")
_SEAL = Layout("<Q")


class HarmlessError(OSError):
    """An operation on segments has failed without changing the log, which can still be written."""

    def __init__(self, cause: OSError) -> None:
        super().__init__(cause.errno, cause.strerror, cause.filename)


class SegmentHeader(Struct, frozen=True, gc=False):
    first: int  # sequence number of its first record
    size_bytes: int
    previous: int  # checksum of the preceding record


def segment_path(directory: Path, first: int) -> Path:
    return directory / f"{first:016x}{_SUFFIX}"


def first_sequence(name: str) -> int | None:
    """Parse a segment's first sequence number from its name. Return None for other files."""
    return int(name.removesuffix(_SUFFIX), 16) if _NAME.fullmatch(name) else None


def create_segment(
    fs: FileSystem, directory: Path, *, first: int, previous: int, size_bytes: int
) -> File:
    """Create an empty segment, make its content, size and name durable, and return it open."""
    path = segment_path(directory, first)
    temporary = path.with_name(path.name + TEMPORARY_SUFFIX)
    file = fs.create(temporary)
    try:
        file.allocate(size_bytes)
        head = _SEGMENT_HEADER.pack(_MAGIC, first, size_bytes, previous)
        file.write_durably([head, _CRC.pack(crc32c(head))], 0)
        file.sync()
        fs.rename_durably(temporary, path)
    except BaseException:
        file.close()
        raise
    return file


def seal_segment(file: File, following: int) -> None:
    """Mark a full WAL segment as having a successor, so that losing the successor is detected."""
    number = _SEAL.pack(following)
    file.write_durably([number, _CRC.pack(crc32c(number))], SECTOR_BYTES)


def read_header(path: Path, data: Content) -> SegmentHeader:
    """Decode a segment header. Raises CorruptLog if it is invalid or contradicts the file name."""
    if len(data) < SECTOR_BYTES:
        raise CorruptLog(str(path), len(data), "the file ends inside its segment header")
    sector = data[:SECTOR_BYTES]
    magic, first, size_bytes, previous = _SEGMENT_HEADER.unpack_from(sector)
    if magic != _MAGIC:
        reason = unknown_version(magic, _MAGIC) or "this is not a segment of a kvorum log"
        raise CorruptLog(str(path), 0, reason)
    if _CRC.unpack_from(sector, _SEGMENT_HEADER.size)[0] != crc32c(sector[: _SEGMENT_HEADER.size]):
        raise CorruptLog(str(path), 0, "the checksum of the segment header is wrong")
    if first != first_sequence(path.name):
        raise CorruptLog(str(path), 8, f"the file was renamed from {segment_path(Path(), first)}")
    return SegmentHeader(first, size_bytes, previous)


def read_seal(path: Path, data: Content) -> int | None:
    """Return the first sequence number of the next segment, or None if this one is not sealed."""
    seal = data[SECTOR_BYTES : SECTOR_BYTES + _SEAL.size + _CRC.size]
    if not any(seal):
        return None
    if seal[_SEAL.size :] != _CRC.pack(crc32c(seal[: _SEAL.size])):
        raise CorruptLog(str(path), SECTOR_BYTES, "the checksum of the segment's seal is wrong")
    return int(_SEAL.unpack_from(seal)[0])


def unknown_version(magic: bytes, expected: bytes) -> str:
    """Describe an unexpected magic number if only its version digit differs, or return ""."""
    if magic[:-1] == expected[:-1] and magic[-1:].isdigit():
        return f"file version {magic[-1:].decode()} is not known to this release, only 1 is"
    return ""
