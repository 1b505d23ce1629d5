"""The files of a continuous backup: their names, how they form chains, and retention.

A *series* is an unbroken stream of change segments from one cluster. A *chain* is a full backup and
the segments that continue it. Every file's name says which log entries it covers, so the backup
process can resume and delete old chains without decrypting anything.

Files are immutable and there is no index, so concurrent writers cannot corrupt a target: their
segments overlap, and a restore skips what it already has. docs/internals/backup-format.md
specifies the names and the contents.
"""

import hashlib
import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, timedelta

from msgspec import Struct

from kvorum.cli.backup_age import SUFFIX

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND = timedelta(milliseconds=1)
_NAME = re.compile(
    r"(.+)-(\d{8}T\d{6}\.\d{3}Z)-(\w+\.\w+)-r(\d+)-i(\d+)"
    r"(?:\.snapshot|-a(\d+)-t(\d+)(-u)?\.changes)(\.age)?",
    re.ASCII,
)


def time_text(time_ms: int) -> str:
    """Format a Unix time such as 2026-11-23T03:00:00.000Z."""
    return (_EPOCH + time_ms * _MILLISECOND).isoformat(timespec="milliseconds")[:-6] + "Z"


class File(Struct, frozen=True, gc=False):
    """A full backup or a change segment, which ends at ``revision`` and the log entry ``index``.

    A full backup has no write from after ``time_ms``. A segment's chain has every write that was
    acknowledged before ``time_ms``.
    """

    prefix: str
    time_ms: int  # Unix time
    series: str  # the cluster's ID, a dot and a random part
    revision: int
    index: int
    after_index: int | None = None  # the log entry that a segment continues from
    log_ms: int = 0  # the log time of ``revision``, or 0
    has_users: bool = False
    is_encrypted: bool = False

    @property
    def name(self) -> str:
        time = re.sub("[-:]", "", time_text(self.time_ms))
        end = ".snapshot"
        if self.after_index is not None:
            end = f"-a{self.after_index}-t{self.log_ms}{'-u' * self.has_users}.changes"
        name = f"{self.prefix}-{time}-{self.series}-r{self.revision}-i{self.index}{end}"
        return name + SUFFIX * self.is_encrypted

    @property
    def cluster_id(self) -> str:
        return self.series.partition(".")[0]


def files_of(names: Iterable[str]) -> list[File]:
    """Parse the names of the files of continuous backups, oldest first, and ignore all others."""
    files = []
    for found in filter(None, map(_NAME.fullmatch, names)):
        prefix, time, series, revision, index, after, log_ms, users, age = found.groups()
        try:
            time_ms = (datetime.fromisoformat(time) - _EPOCH) // _MILLISECOND
        except ValueError:
            continue
        numbers = int(revision), int(index), None if after is None else int(after), int(log_ms or 0)
        files.append(File(prefix, time_ms, series, *numbers, bool(users), bool(age)))
    return sorted(files, key=lambda file: (file.time_ms, file.index))


class Chain(Struct, frozen=True):
    """A full backup and all segments that continue it, even past later full backups.

    If a segment is missing, ``stranded`` is the first one after it.
    """

    full: File
    segments: Sequence[File]
    stranded: File | None

    @property
    def end(self) -> File:
        return self.segments[-1] if self.segments else self.full

    @property
    def end_ms(self) -> int:
        return max(self.full.time_ms, self.end.time_ms)


def chains_of(files: Sequence[File]) -> list[Chain]:
    """Return the chain of each full backup, oldest first."""
    series = defaultdict(list)
    for file in sorted(files, key=lambda file: file.index):
        if file.after_index is not None:
            series[file.series].append(file)
    return [_chain(file, series[file.series]) for file in files if file.after_index is None]


def _chain(full: File, series: Iterable[File]) -> Chain:
    index, segments, stranded = full.index, [], None
    for segment in series:
        assert segment.after_index is not None, "only full backups have none"
        if segment.after_index > index:
            stranded = stranded or segment
        elif segment.index >= index:  # It may bridge what stranded another writer's segment.
            index, stranded = segment.index, None
            segments.append(segment)
    return Chain(full, segments, stranded)


def expired(files: Sequence[File], keep: int, since_ms: int, active: set[str]) -> list[File]:
    """Return the files to delete, full backups first, so that no chain is left with a hole.

    The ``keep`` newest chains remain, and as many more as it takes to reach back to ``since_ms``:
    a burst of unscheduled full backups must not displace the history. So does the newest chain of
    each ``active`` series.
    """
    fulls = [file for file in files if file.after_index is None]
    older = sum(full.time_ms <= since_ms for full in fulls)
    first = max(0, min(len(fulls) - keep, older - 1))
    newest = {full.series: full for full in fulls if full.series in active}
    gone = [full for full in fulls[:first] if full not in newest.values()]
    needed_from = dict.fromkeys(active - newest.keys(), 0)  # Its full backup may be under way.
    for full in set(fulls).difference(gone):
        needed_from[full.series] = min(full.index, needed_from.get(full.series, full.index))
    return gone + [
        file
        for file in files
        if file.after_index is not None and file.index < needed_from.get(file.series, 1 << 64)
    ]


# --- Segment files ---------------------------------------------------------------------------

_MAGIC = b"KVORUMC1"
_SHA256_BYTES = 32


def encode_segment(file: File, batches: bytes) -> Iterable[bytes]:
    """Return a segment's contents. The checksum covers its name, which a restore relies on."""
    digest = hashlib.sha256(file.name.removesuffix(SUFFIX).encode())
    digest.update(_MAGIC)
    digest.update(batches)
    return _MAGIC, batches, digest.digest()


def decode_segment(file: File, content: bytes) -> memoryview:
    """Verify a segment and return its batches. Raises ValueError."""
    if content[:7] == _MAGIC[:7] and content[7:8].isdigit() and not content.startswith(_MAGIC):
        raise ValueError(f"it has format version {content[7:8].decode()}; use a newer release")
    digest = hashlib.sha256(file.name.removesuffix(SUFFIX).encode())
    digest.update(covered := memoryview(content)[:-_SHA256_BYTES])
    if digest.digest() != content[-_SHA256_BYTES:]:
        raise ValueError("it is damaged or was renamed: its checksum is wrong")
    return covered[len(_MAGIC) :]
