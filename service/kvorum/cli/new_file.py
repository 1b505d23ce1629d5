"""Files that commands write: whole and durable under their names, or not there at all.

A file is written, synced and checked under a temporary name, then renamed. So a reader finds the
old file or the complete new one, however a command ends. Only SIGKILL or a crash of the machine can
leave a temporary file, whose name ends in :data:`UNFINISHED`.
"""

import errno
import os
import secrets
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from kvorum.cli.errors import CommandFailed, failed
from kvorum.storage.files.file_system import FileSystem
from kvorum.storage.files.sequential_file import SequentialFile

UNFINISHED = ".unfinished"

_WRITE_BYTES = 1 << 18
_NAME_BYTES_MAX = 255
"""Of Linux's usual file systems."""


@contextmanager
def written(
    fs: FileSystem, path: Path, parts: Iterable[bytes], *, unfinished: Path | None = None
) -> Iterator[Path]:
    """``parts`` become the file ``path`` when the body ends, which may first read what is there.

    The body gets the name that all of it has until then, durable already. If anything fails,
    ``path`` stays as it was and nothing is left beside it. Raises OSError and what ``parts`` raise.
    """
    unfinished = unfinished or path.with_name(unfinished_name(path.name))
    try:
        _write(fs, unfinished, parts)
        yield unfinished
        fs.rename(unfinished, path)
    except BaseException:
        with suppress(OSError):  # the first error says more
            if fs.exists(unfinished):
                fs.remove(unfinished)
        raise
    try:
        fs.sync_directory(path.parent)
    except OSError as error:
        if error.errno != errno.EINVAL:  # some file systems of networks sync no directories
            raise


def behind_links(path: Path) -> Path:
    """The file itself, so that a link to it stays one. Raises OSError if it leads in circles."""
    with suppress(FileNotFoundError):
        path.stat()
    return Path(os.path.realpath(path))


def unfinished_name(name: str) -> str:
    """No other command has the same, even if it writes the same file at the same time."""
    end = f".{secrets.token_hex(4)}{UNFINISHED}"
    return os.fsdecode(os.fsencode(name)[: _NAME_BYTES_MAX - len(end)]) + end


def _write(fs: FileSystem, path: Path, parts: Iterable[bytes]) -> None:
    file = SequentialFile(fs.create(path))
    try:
        for part in gathered(parts):
            file.append(part)
        file.sync()
    finally:
        file.close()


def gathered(parts: Iterable[bytes]) -> Iterator[bytes]:
    """The same bytes in fewer parts, to save system calls."""
    waiting = bytearray()
    for part in parts:
        waiting += part
        if len(waiting) >= _WRITE_BYTES:
            yield bytes(waiting)
            waiting.clear()
    if waiting:
        yield bytes(waiting)


def cannot_write(path: Path, error: OSError) -> CommandFailed:
    """What the disk said about ``path``, and what to do."""
    return failed(
        f"{path} cannot be written: {error.strerror or error}", hint=_advice(path, error.errno)
    )


def _advice(path: Path, number: int | None) -> str:
    match number:
        case errno.ENOSPC | errno.EDQUOT:
            return (
                "There is no room left, and nothing was changed there. Make room, or name a place "
                "on another disk."
            )
        case errno.EFBIG:
            return "Files may not be that large there, or in this shell (`ulimit -f` shows it)."
        case errno.EROFS:
            return "That disk is read-only: name a place on another one."
        case errno.EACCES | errno.EPERM:
            return f"You need permission to create files in {path.parent}."
        case _:
            return ""
