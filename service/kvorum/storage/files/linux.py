"""What Linux reports about an open file: its file system, and blocks that a write failed on."""

import errno
import fcntl
import mmap
import os
from collections.abc import Iterator
from pathlib import Path
from struct import Struct as Layout
from typing import Final

# See Documentation/filesystems/fiemap.rst in the kernel.
_FS_IOC_FIEMAP: Final = 0xC020660B
_FIEMAP: Final = Layout("=QQIII4x")  # start, length, flags, extents returned, extents allowed
_EXTENT: Final = Layout("=Q8xQ16xI12x")  # offset in the file, length, flags
_FLAG_SYNC: Final = 0x1
_EXTENT_DELALLOC: Final = 0x4
_EXTENT_UNWRITTEN: Final = 0x800
_EXTENTS_PER_CALL: Final = 256
_PROBE_BYTES: Final = 4096


def file_system_type(descriptor: int) -> str:
    """Return the type of the file's mount, such as "ext4", or "" if /proc does not say."""
    try:
        details = Path(f"/proc/self/fdinfo/{descriptor}").read_bytes().splitlines()
        mounts = Path("/proc/self/mountinfo").read_bytes().splitlines()
    except OSError:
        return ""
    mount_ids = [line.split()[1] for line in details if line.startswith(b"mnt_id:")]
    for mount in mounts:
        if mount.partition(b" ")[0] in mount_ids:
            return os.fsdecode(mount.partition(b" - ")[2].partition(b" ")[0])
    return ""


def failed_writes(descriptor: int) -> list[range]:
    """Return the byte ranges that are unreadable only because their first write failed.

    When the first write to a block fails, ext4 on Linux 7.3 returns EIO for that block until it is
    overwritten or the file system is remounted, after which it reads as zeros.

    A range is returned only if the file system reports, after a sync, that it has no written block
    there. A successful sync marks its blocks as written, so the range holds nothing that was ever
    acknowledged. A bad sector under written data is never returned.
    """
    return [extent for extent in _unwritten(descriptor) if not _is_readable(descriptor, extent)]


def _unwritten(descriptor: int) -> Iterator[range]:
    """Yield the extents that have no data on the disk; none if FIEMAP is not supported."""
    start, size_bytes = 0, os.fstat(descriptor).st_size
    while start < size_bytes:
        buffer = bytearray(_FIEMAP.size + _EXTENTS_PER_CALL * _EXTENT.size)
        _FIEMAP.pack_into(buffer, 0, start, size_bytes - start, _FLAG_SYNC, 0, _EXTENTS_PER_CALL)
        try:
            fcntl.ioctl(descriptor, _FS_IOC_FIEMAP, buffer)
        except OSError:  # Without proof, unreadable blocks stay read errors.
            return
        count = _FIEMAP.unpack_from(buffer)[3]
        for offset, length, flags in list(_EXTENT.iter_unpack(buffer[_FIEMAP.size :]))[:count]:
            start = offset + length
            if flags & (_EXTENT_DELALLOC | _EXTENT_UNWRITTEN):
                yield range(offset, start)
        if count < _EXTENTS_PER_CALL:
            return


def _is_readable(descriptor: int, extent: range) -> bool:
    with mmap.mmap(-1, min(_PROBE_BYTES, len(extent))) as aligned:  # for O_DIRECT
        try:
            os.preadv(descriptor, [aligned], extent.start)
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            return False
    return True
