"""Writing, reading and verifying a single snapshot file, one block at a time.

The format is specified in :mod:`kvorum.storage`. File access blocks, so it runs on a worker. At
most one block is in memory.
"""

import errno
import re
from bisect import bisect_right
from collections.abc import Callable, Collection
from contextlib import closing, suppress
from hashlib import sha256
from pathlib import Path
from struct import Struct as Layout

import google_crc32c
from msgspec import Struct

from kvorum.errors import SnapshotDamaged
from kvorum.raft.membership import Membership, decode_membership, encode_membership
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import EntryId, Index, Term
from kvorum.storage.fs import FileSystem, Opener, SequentialFile
from kvorum.storage.segment import crc32c, unknown_version

CHECK_EVERY_BYTES = 16 << 20
RESERVE_BYTES = 64 << 20
"""The memory that must stay available."""


class MemoryFile:
    """A file that is appended to and then read.

    That node may hold the only copy of the data, so a backup must not get it killed. The file stops
    growing while the machine or the container is short of memory.
    """

    def __init__(self, available: Callable[[], int | None]) -> None:
        self.size_bytes = 0
        self._available = available
        self._parts: list[bytes] = []
        self._offsets: list[int] = []
        self._checked_bytes = 0

    def append(self, *buffers: bytes) -> None:
        """Add bytes at the end. Raises ``OSError`` if memory is short."""
        for buffer in buffers:
            self._parts.append(buffer)
            self._offsets.append(self.size_bytes)
            self.size_bytes += len(buffer)
        if self.size_bytes >= self._checked_bytes + CHECK_EVERY_BYTES:
            self._checked_bytes = self.size_bytes
            if (left := self._available()) is not None and left < RESERVE_BYTES:
                raise OSError(errno.ENOMEM, f"only {max(left, 0) >> 20} MiB of memory are left")

    def read(self, offset: int, size_bytes: int) -> bytes:
        first = bisect_right(self._offsets, offset) - 1
        end = offset + size_bytes
        return b"".join(
            self._parts[at][max(0, offset - self._offsets[at]) : end - self._offsets[at]]
            for at in range(first, bisect_right(self._offsets, end))
        )

    def sync(self) -> None:
        """Do nothing, because the file is not meant to survive the process."""

    def close(self) -> None:
        """Do nothing. The memory is freed with the last reference."""


extend_crc: Callable[[int, bytes], int] = google_crc32c.extend

HEAD_BYTES = 32
PREFIX_BYTES = 8
TRAILER_BYTES = 24
BLOCK_BYTES_MAX = 1 << 28
"""A block must fit the largest role: the whole quota for users and roles, plus one change."""

_MAGIC = b"KVORUMS1"
_HEAD = Layout("<8sQQII")
_CRC = Layout("<I")
_PREFIX = Layout("<II")
_LINK = Layout("<II")
_TOTALS = Layout("<QQ")
_HEAD_TEXT_BYTES_MAX = 1 << 24


class Head(Struct, frozen=True):
    """The header of a snapshot file: its cluster, last log entry and membership."""

    cluster_id: str
    last: EntryId
    membership: Membership


def snapshot_name(snapshot: Snapshot) -> str:
    """Return the snapshot's file name without the suffix."""
    last = snapshot.last
    return f"{last.index:016x}-{last.term:016x}-{snapshot.checksum:08x}"


def parse_name(name: str) -> tuple[EntryId, int] | None:
    """Parse the last entry and the checksum from a snapshot's name, or return None."""
    if not re.fullmatch("[0-9a-f]{16}-[0-9a-f]{16}-[0-9a-f]{8}", name):
        return None
    index, term, checksum = (int(part, 16) for part in name.split("-"))
    return EntryId(Term(term), Index(index)), checksum


# --- Encoding -----------------------------------------------------------------------------


def encode_head(head: Head) -> bytes:
    cluster, members = head.cluster_id.encode(), encode_membership(head.membership)
    fixed = _HEAD.pack(_MAGIC, head.last.term, head.last.index, len(cluster), len(members))
    content = fixed + cluster + members
    return content + _CRC.pack(crc32c(content))


def chained_crc(chain: int, length: int, content: bytes) -> int:
    """Return a block's CRC, which is the ``chain`` of the next block."""
    return extend_crc(crc32c(_LINK.pack(chain, length)), content)


def encode_trailer(chain: int, blocks: int, size_bytes: int) -> bytes:
    totals = _TOTALS.pack(blocks, size_bytes)
    return _PREFIX.pack(0, chained_crc(chain, 0, totals)) + totals


# --- Files --------------------------------------------------------------------------------


class ForeignFile(SnapshotDamaged):
    """A snapshot file has another cluster ID or format, which no crash or disk fault explains."""


class SnapshotEncoder:
    """Writes a snapshot to an empty file, which it closes."""

    def __init__(self, file: SequentialFile | MemoryFile, head: Head) -> None:
        self._head = head
        self._file = file
        self._checksum = 0
        self._blocks = 0
        self._data_bytes = 0
        content = encode_head(head)
        self._chain = crc32c(content[: -_CRC.size])
        try:
            self._append(content)
        except BaseException:
            self.close()
            raise

    def write(self, block: bytes) -> None:
        if not 0 < len(block) <= BLOCK_BYTES_MAX:
            raise ValueError(f"a block of {len(block)} bytes cannot be written")
        self._chain = chained_crc(self._chain, len(block), block)
        self._append(_PREFIX.pack(len(block), self._chain), block)
        self._blocks += 1
        self._data_bytes += len(block)

    def finish(self, *, is_temporary: bool = False) -> Snapshot:
        """Complete the file, and sync it unless it need not survive a crash."""
        self._append(encode_trailer(self._chain, self._blocks, self._data_bytes))
        if not is_temporary:
            self._file.sync()
        self._file.close()
        head = self._head
        return Snapshot(head.last, head.membership, self._file.size_bytes, self._checksum)

    def close(self) -> None:
        self._file.close()

    def _append(self, *buffers: bytes) -> None:
        self._file.append(*buffers)
        for buffer in buffers:
            self._checksum = extend_crc(self._checksum, buffer)


class SnapshotWriter(SnapshotEncoder):
    """Writes a new snapshot file. ``finish`` makes its content durable, but not its name."""

    def __init__(self, fs: FileSystem, path: Path, head: Head) -> None:
        super().__init__(SequentialFile(fs.create(path)), head)


class SnapshotScan:
    """A single verifying pass over a snapshot file. Any defect raises SnapshotDamaged.

    The file is fully verified only once ``next_block`` has returned None.
    """

    def __init__(
        self,
        fs: Opener,
        path: Path,
        cluster_ids: Collection[str] | None,
        expected: Snapshot | None = None,
    ) -> None:
        """Open a file whose header must name one of ``cluster_ids``. None accepts any cluster."""
        self.path = path
        self._expected = expected
        self._reader = fs.open_to_read(path)
        self.offset = 0  # All bytes before this offset are verified.
        self.checksum = 0  # the CRC of those bytes
        self._blocks = 0
        self._data_bytes = 0
        try:
            self.size_bytes = self._reader.size_bytes()
            self.head, self._chain = self._read_head(cluster_ids)
            self._compare_head()
        except BaseException:
            self._reader.close()
            raise

    def next_block(self) -> bytes | None:
        """Read and verify the next block. Return None at the end of the file."""
        prefix = self._reader.read(self.offset, PREFIX_BYTES)
        if len(prefix) < PREFIX_BYTES:
            raise self._damage("it ends before its trailer")
        length, crc = _PREFIX.unpack(prefix)
        if length > BLOCK_BYTES_MAX:
            raise self._damage(f"a block of {length} bytes exceeds the size limit")
        if not length:  # the trailer
            self._end()
            return None
        block = self._reader.read(self.offset + PREFIX_BYTES, length)
        if len(block) < length:
            raise self._damage("it ends inside a block")
        if chained_crc(self._chain, length, block) != crc:
            raise self._damage(f"block {self._blocks + 1} is damaged or misplaced")
        self._chain = crc
        self._blocks += 1
        self._data_bytes += length
        self._passed(prefix)
        self._passed(block)
        return block

    def close(self) -> None:
        self._reader.close()

    def _read_head(self, cluster_ids: Collection[str] | None) -> tuple[Head, int]:
        """Read and verify the header. Return it and its CRC."""
        content = self._head_bytes()
        body, (crc,) = content[: -_CRC.size], _CRC.unpack(content[-_CRC.size :])
        if crc != crc32c(body):
            raise self._damage("the checksum of its header is wrong")
        _, term, index, cluster_size, _ = _HEAD.unpack_from(body)
        cluster, members = body[HEAD_BYTES:][:cluster_size], body[HEAD_BYTES + cluster_size :]
        try:
            head = Head(cluster.decode(), EntryId(term, index), decode_membership(members))
        except ValueError as cause:
            raise self._damage(f"its header cannot be decoded: {cause}") from cause
        if cluster_ids is not None and head.cluster_id not in cluster_ids:
            raise ForeignFile(
                f"{self.path}: it belongs to cluster {head.cluster_id}, this node to cluster "
                f"{' or '.join(cluster_ids)}"
            )
        self._passed(content)
        return head, crc

    def _head_bytes(self) -> bytes:
        fixed = self._reader.read(0, HEAD_BYTES)
        if len(fixed) < HEAD_BYTES:
            raise self._damage("it ends inside its header")
        magic, _, _, cluster, members = _HEAD.unpack(fixed)
        if magic != _MAGIC:
            if reason := unknown_version(magic, _MAGIC):
                raise ForeignFile(f"{self.path}: {reason}")
            raise self._damage("it is not a kvorum snapshot")
        if cluster + members > _HEAD_TEXT_BYTES_MAX:
            raise self._damage("its header declares an impossible size")
        size = HEAD_BYTES + cluster + members + _CRC.size
        content = self._reader.read(0, size)
        if len(content) < size:
            raise self._damage("it ends inside its header")
        return content

    def _compare_head(self) -> None:
        expected = self._expected
        if expected is None:
            return
        last = self.head.last
        if (last, self.size_bytes) != (expected.last, expected.size_bytes):
            raise self._damage(
                f"it ends with entry {last.index} of term {last.term} and has {self.size_bytes} "
                f"bytes, but expected entry {expected.last.index} of term {expected.last.term} "
                f"and {expected.size_bytes} bytes"
            )
        if self.head.membership != expected.membership:
            raise self._damage("its membership is not the expected one")

    def _end(self) -> None:
        trailer = self._reader.read(self.offset, TRAILER_BYTES)
        if trailer != encode_trailer(self._chain, self._blocks, self._data_bytes):
            raise self._damage("its trailer is damaged, or blocks before it are missing")
        self._passed(trailer)
        self._check_rest()
        if self._expected is not None and self.checksum != self._expected.checksum:
            raise self._damage("its blocks are valid, but its checksum is not the expected one")

    def _check_rest(self) -> None:
        if self.offset != self.size_bytes:
            raise self._damage(f"{self.size_bytes - self.offset} bytes follow its trailer")

    def _passed(self, content: bytes) -> None:
        self.offset += len(content)
        self.checksum = extend_crc(self.checksum, content)

    def _damage(self, reason: str) -> SnapshotDamaged:
        return SnapshotDamaged(f"{self.path}: damaged near byte {self.offset}: {reason}")


class BackupScan(SnapshotScan):
    """A scan of a backup of any cluster, which does not rely on the size that the reader reports.

    A file from ``etcdctl snapshot save`` continues after the trailer, with zeros up to a multiple
    of 512 bytes and then the SHA-256 of all preceding bytes.
    """

    def __init__(self, fs: Opener, path: Path) -> None:
        self._sha256 = sha256()
        super().__init__(fs, path, None)

    def _passed(self, content: bytes) -> None:
        super()._passed(content)
        self._sha256.update(content)

    def _check_rest(self) -> None:
        padding = bytes(-self.offset % 512)
        self._sha256.update(padding)
        expected = padding + self._sha256.digest()
        rest = self._reader.read(self.offset, len(expected) + 1)
        if rest not in (b"", expected):
            raise self._damage(
                f"at least {len(rest)} bytes follow its trailer, and they are not the padding and "
                "SHA-256 that `etcdctl snapshot save` adds"
            )


def verify(
    fs: FileSystem,
    path: Path,
    snapshot: Snapshot,
    cluster_ids: Collection[str],
    check: Callable[[], None] | None = None,
) -> None:
    """Read a whole snapshot file, and raise SnapshotDamaged unless it matches ``snapshot``.

    ``check`` is called after each block and may raise to abort.
    """
    with closing(SnapshotScan(fs, path, cluster_ids, snapshot)) as scan:
        while scan.next_block() is not None:
            if check is not None:
                check()


def valid_prefix(
    fs: FileSystem, path: Path, cluster_ids: Collection[str], check: Callable[[], None]
) -> int:
    """Return the length of the verified prefix of a partially received snapshot.

    A crash may have lost any later bytes. ``check`` is called after each block and may raise to
    abort.
    """
    try:
        scan = SnapshotScan(fs, path, cluster_ids)
    except SnapshotDamaged:
        return 0
    with closing(scan), suppress(SnapshotDamaged):
        while scan.next_block() is not None:
            check()
    return scan.offset
