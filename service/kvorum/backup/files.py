"""The names and contents of the files of a continuous backup.

Every file's name says which log entries it covers, so the backup process can resume, merge and
delete files without decrypting anything. Files are immutable and there is no index, so concurrent
writers cannot corrupt a target: their segments overlap, and a restore skips what it already has.
``README.md`` in this package specifies the format.
"""

import hashlib
import re
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, timedelta
from enum import Enum

import msgspec
from msgspec import Struct

from kvorum.util.reporting import ToolError

SUFFIX = ".age"
"""The ending of an encrypted file's name."""

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND = timedelta(milliseconds=1)
_NAME = re.compile(
    r"(.+)-(\d{8}T\d{6}\.\d{3}Z)-(\w+\.[^\W_]+(?:_[gcs]\d+_\w+)?)-r(\d+)-i(\d+)"
    r"(?:\.snapshot|-a(\d+)-t(\d+)(-u)?(?:\.changes|-m(\w+)\.merged))(\.age)?",
    re.ASCII,
)
_ORIGIN_NAME = re.compile(r"(.+)-timeline-(\w+\.[^\W_]+)(?:-\w+)?\.origin", re.ASCII)


class FileLost(ToolError):
    """A file cannot be read, and repeating the read will not help."""


class FileMissing(FileLost):
    pass


class FileDamaged(FileLost):
    pass


def time_text(time_ms: int) -> str:
    """Format a Unix time such as 2026-11-23T03:00:00.000Z."""
    return (_EPOCH + time_ms * _MILLISECOND).isoformat(timespec="milliseconds")[:-6] + "Z"


def dated(prefix: str, time_ms: int) -> str:
    """Return the start of the name of a file with this time. Names sort by it."""
    return f"{prefix}-{re.sub('[-:]', '', time_text(time_ms))}"


class Start(Enum):
    """How a series started. A series is an unbroken stream from one process with a steady clock."""

    GAP = "g"  # The changes before it are not in the target.
    RESTART = "c"
    CLOCK_STEP = "s"
    UNKNOWN = ""  # format 1


def series_name(timeline: str, start: Start, index: int, token: str) -> str:
    """Name a series that starts after the log entry ``index``. ``token`` is random."""
    return f"{timeline}_{start.value}{index}_{token}"


class File(Struct, frozen=True, gc=False):
    """A full backup or a change segment, which ends at ``revision`` and the log entry ``index``.

    A full backup has no write from after ``time_ms``. A segment's chain has every write that was
    acknowledged before ``time_ms``.
    """

    prefix: str
    time_ms: int  # Unix time
    series: str
    revision: int
    index: int
    after_index: int | None = None  # the log entry that a segment continues from
    log_ms: int = 0  # the log time of ``revision``, or 0
    has_users: bool = False
    is_encrypted: bool = False
    merge_token: str = ""  # random if the file contains several segments

    @property
    def name(self) -> str:
        end = ".snapshot"
        if not self.is_full:
            kind = f"-m{self.merge_token}.merged" if self.merge_token else ".changes"
            end = f"-a{self.after_index}-t{self.log_ms}{'-u' * self.has_users}{kind}"
        name = f"{dated(self.prefix, self.time_ms)}-{self.series}-r{self.revision}-i{self.index}"
        return name + end + SUFFIX * self.is_encrypted

    @property
    def is_full(self) -> bool:
        return self.after_index is None

    @property
    def from_index(self) -> int:
        return self.index if self.after_index is None else self.after_index

    @property
    def timeline(self) -> str:
        """The cluster's ID, a dot and a random part."""
        return self.series.partition("_")[0]

    @property
    def cluster_id(self) -> str:
        return self.series.partition(".")[0]

    @property
    def start(self) -> Start:
        return Start(self.series.partition("_")[2][:1])

    @property
    def follows_gap(self) -> bool:
        """Whether this is the first segment after changes that were never stored."""
        return f"_{Start.GAP.value}{self.after_index}_" in self.series

    def covers(self, segment: File) -> bool:
        """Return whether this is a merged file whose range includes a segment of its series."""
        is_within = self.from_index <= segment.from_index and position(segment) <= position(self)
        return bool(self.merge_token) and self.series == segment.series and is_within


def position(file: File) -> tuple[int, int]:
    """Order the files of a timeline by log index. Time only orders files with the same state."""
    return file.index, file.time_ms


def files_of(names: Iterable[str]) -> list[File]:
    """Parse the names of full backups and segments, and ignore all others."""
    files = []
    for found in filter(None, map(_NAME.fullmatch, names)):
        prefix, time, series, revision, index, after, log_ms, users, token, age = found.groups("")
        try:
            time_ms = (datetime.fromisoformat(time) - _EPOCH) // _MILLISECOND
        except ValueError:
            continue
        numbers = int(revision), int(index), int(after) if after else None, int(log_ms or 0)
        files.append(File(prefix, time_ms, series, *numbers, bool(users), bool(age), token))
    return sorted(files, key=position)


# --- Segments --------------------------------------------------------------------------------

_SEGMENT = b"KVORUMC1"
_MERGED = b"KVORUMC2"
_SHA256_BYTES = 32
_LENGTH_BYTES = 8


def encode_segment(file: File, batches: bytes) -> Iterable[bytes]:
    """Return a segment's contents. The checksum covers its name, which a restore relies on."""
    digest = hashlib.sha256(file.name.removesuffix(SUFFIX).encode())
    digest.update(_SEGMENT)
    digest.update(batches)
    return _SEGMENT, batches, digest.digest()


def decode_segment(file: File, content: bytes) -> memoryview:
    """Verify a segment and return its batches. Raises ValueError."""
    _check_version(content)
    digest = hashlib.sha256(file.name.removesuffix(SUFFIX).encode())
    digest.update(covered := memoryview(content)[:-_SHA256_BYTES])
    if digest.digest() != content[-_SHA256_BYTES:]:
        raise ValueError("it is damaged or was renamed: its checksum is wrong")
    return covered[len(_SEGMENT) :]


def _check_version(content: bytes) -> None:
    if content[:7] == _MERGED[:7] and content[7:8].isdigit() and content[:8] > _MERGED:
        raise ValueError(f"it has file version {content[7:8].decode()}; use a newer release")


def encode_merged(members: Iterable[tuple[File, bytes]]) -> Iterator[bytes]:
    """Concatenate segments as they are stored, which needs no key."""
    yield _MERGED
    for file, content in members:
        for field in (file.name.encode(), content):
            yield len(field).to_bytes(_LENGTH_BYTES, "little")
            yield field


def decode_merged(file: File, content: bytes) -> Iterator[tuple[File, bytes]]:
    """Yield the segments in a merged file, unverified. Raises ValueError where it is damaged."""
    _check_version(content)
    if not content.startswith(_MERGED):
        raise ValueError("it is damaged: it does not start like a merged file")
    offset, last = len(_MERGED), None

    def field() -> bytes:
        nonlocal offset
        start = offset + _LENGTH_BYTES
        offset = start + int.from_bytes(content[offset:start], "little")
        if offset > len(content):
            raise ValueError("it is damaged: it ends inside a segment")
        return content[start:offset]

    while offset < len(content):
        found = files_of([field().decode(errors="replace")])
        if not found or found[0].series != file.series or found[0].is_full:
            raise ValueError("it is damaged: a segment's name is invalid")
        last = found[0]
        yield last, field()
    if last is None or position(last) != position(file):
        raise ValueError("it is damaged or was renamed: its last segment is missing")


# --- Origins ---------------------------------------------------------------------------------


class TimelineOrigin(Struct, frozen=True):
    """The ancestry of a timeline that started with a restore.

    ``ancestors`` are the timelines that its first state descends from, oldest first. It has the
    last one's writes up to at least ``revision``. ``ends`` has the log index at which each other
    timeline in the target ended when this one started.

    A process that had fetched further before it saw the restore adds a *supplement*: an origin that
    has only that one end.
    """

    ancestors: tuple[str, ...]
    revision: int
    ends: dict[str, int]


def origin_name(prefix: str, timeline: str, supplement: str = "") -> str:
    return f"{prefix}-timeline-{timeline}{'-' * bool(supplement)}{supplement}.origin"


def origin_owner(name: str) -> tuple[str, str] | None:
    """Return the prefix and the timeline of an origin or a supplement, or None for other files."""
    found = _ORIGIN_NAME.fullmatch(name)
    return (found[1], found[2]) if found else None


def encode_origin(name: str, origin: TimelineOrigin) -> bytes:
    line = msgspec.json.encode(origin)
    return b"%b\n%b\n" % (line, hashlib.sha256(name.encode() + line).hexdigest().encode())


def decode_origin(name: str, content: bytes) -> TimelineOrigin:
    """Verify and parse an origin file. Raises ValueError."""
    line, _, checksum = content.partition(b"\n")
    if checksum.strip() != hashlib.sha256(name.encode() + line).hexdigest().encode():
        raise ValueError("it is damaged or was renamed: its checksum is wrong")
    try:
        return msgspec.json.decode(line, type=TimelineOrigin)
    except msgspec.DecodeError as error:
        raise ValueError(f"it cannot be read ({error}); use a newer release") from error
