"""Atomic, durable file writes.

A file is written, synced and verified under a temporary name, then renamed, so a reader sees either
the old file or the complete new one. Only SIGKILL or a machine crash can leave the temporary file
behind. Its name ends in :data:`UNFINISHED`.
"""

import errno
import os
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from kvorum.storage.fs import FileSystem, SequentialFile

UNFINISHED = ".unfinished"

_WRITE_BYTES = 1 << 18
_NAME_BYTES_MAX = 255
"""The longest file name on common Linux file systems."""
_FULL = "The disk is full, and nothing on it was changed. Free up space, or write to another disk."
_DENIED = "You need permission to create files in {directory}."
_ADVICE = {
    errno.ENOSPC: _FULL,
    errno.EDQUOT: _FULL,
    errno.EFBIG: "The file exceeds the size limit of the file system or of `ulimit -f`.",
    errno.EROFS: "The file system is read-only. Write to another one.",
    errno.EACCES: _DENIED,
    errno.EPERM: _DENIED,
}


@contextmanager
def written(
    fs: FileSystem, path: Path, parts: Iterable[bytes], *, unfinished: Path | None = None
) -> Iterator[Path]:
    """Write ``parts`` to a temporary file, yield its path, and rename it to ``path`` on exit.

    The temporary file is already synced, so the block can verify it. On any error it is deleted and
    ``path`` is unchanged. Raises OSError and any error from ``parts``.
    """
    unfinished = unfinished or path.with_name(unfinished_name(path.name))
    try:
        with closing(SequentialFile(fs.create(unfinished))) as file:
            for part in gathered(parts):
                file.append(part)
            file.sync()
        yield unfinished
        fs.rename(unfinished, path)
    except FileExistsError:
        raise  # The temporary file is another process's.
    except BaseException:
        with suppress(OSError):  # do not hide the original error
            if fs.exists(unfinished):
                fs.remove(unfinished)
        raise
    sync_directory_if_supported(fs, path.parent)


def sync_directory_if_supported(fs: FileSystem, directory: Path) -> None:
    """Sync a directory that may be on a network share. Do not use this for a data directory."""
    try:
        fs.sync_directory(directory)
    except OSError as error:
        if error.errno != errno.EINVAL:  # some network file systems cannot sync a directory
            raise


def rename_unless_taken(old: Path, new: Path) -> bool:
    """Rename a file unless ``new`` exists, and return whether it was renamed. Raises OSError.

    This is atomic on file systems that have hard links.
    """
    try:
        os.link(old, new)
    except OSError:  # The name is taken, or there are no hard links.
        if os.path.lexists(new):
            return False
        old.rename(new)
    else:
        old.unlink()
    return True


def resolve_links(path: Path) -> Path:
    """Resolve symbolic links, so that the rename replaces the target. Raise OSError on a loop."""
    with suppress(FileNotFoundError):
        path.stat()
    return Path(os.path.realpath(path))


def unfinished_name(name: str) -> str:
    """Return a random temporary name, so that concurrent writers of one file do not collide."""
    return with_ending(name, f".{os.urandom(4).hex()}{UNFINISHED}")


def with_ending(name: str, end: str) -> str:
    """Append ``end`` to a file name, which is shortened if the result would be too long."""
    return os.fsdecode(os.fsencode(name)[: _NAME_BYTES_MAX - len(end)]) + end


def gathered(parts: Iterable[bytes]) -> Iterator[bytes]:
    """Join small chunks into larger ones to save system calls."""
    waiting = bytearray()
    for part in parts:
        waiting += part
        if len(waiting) >= _WRITE_BYTES:
            yield bytes(waiting)
            waiting.clear()
    if waiting:
        yield bytes(waiting)


def write_advice(path: Path, error: OSError) -> str:
    """Return advice for the common causes of a failed write to ``path``, or ""."""
    return _ADVICE.get(error.errno or 0, "").format(directory=path.parent)
