"""What `kvorum backup` needs of a place where backups are kept."""

import hashlib
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Protocol, Self

from msgspec import Struct

from kvorum.app.restore_backup import Loading
from kvorum.cli.backup_location import Names
from kvorum.cli.console import Exit
from kvorum.cli.errors import CommandFailed, failed, no_directory
from kvorum.cli.new_file import cannot_write, written
from kvorum.cli.output import Progress
from kvorum.cli.snapshot import Download
from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.snapshot import decode_head
from kvorum.storage.files.file_system import FileSystem

# --- loaded_stream:
# A backup on its way from a node to where it is kept: loaded while it passes, as a node would.
#
# So what is kept is what was loaded, nothing has to be stored meanwhile, and the end is only
# reached when every block, their order and the hash of the whole state were right.


class Content(Struct, frozen=True):
    """What a backup holds, every byte of it proven; ``sha256`` is that of the file."""

    size_bytes: int
    sha256: str
    cluster_id: str
    index: int
    revision: int
    keys: int
    leases: int


class LoadedStream:
    """What is to be kept, from ``read``; ``revision`` is known at once, ``content`` at the end.

    Raises SnapshotDamaged and what ``parts`` raise.
    """

    def __init__(self, name: str, parts: Iterator[bytes], size_bytes: int, tell: Progress) -> None:
        """``name`` is for messages; ``size_bytes`` is what the sender announced."""
        self._tell = tell
        self._passed = bytearray()  # on its way from the download to whoever reads
        self._download = Download(self._keep(parts), size_bytes)
        self._loading = Loading(self._download, Path(name))
        self._content: Content | None = None
        first = self._loading.step()
        if first is None:
            raise SnapshotDamaged(f"{name}: it holds no state")
        self.revision = decode_head(first).revision

    @property
    def content(self) -> Content:
        assert self._content is not None, "read it to its end first"
        return self._content

    def read(self, size_bytes: int, /) -> bytes:
        """So many bytes, fewer only at the end."""
        passed = self._passed
        while len(passed) < size_bytes and self._content is None:
            if self._loading.step() is None:
                self._finish()
            self._tell(self._loading.offset)
        part = bytes(passed[:size_bytes])
        del passed[: len(part)]
        return part

    def _keep(self, parts: Iterator[bytes]) -> Iterator[bytes]:
        for part in parts:
            self._passed += part
            yield part

    def _finish(self) -> None:
        self._download.drain()
        backup = self._loading.finish()
        head, machine = backup.head, backup.machine
        self._content = Content(
            backup.size_bytes,
            self._download.digest.hexdigest(),
            head.cluster_id,
            head.last.index,
            machine.revision,
            machine.key_count,
            machine.lease_count,
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        _kind: type[BaseException] | None,
        _error: BaseException | None,
        _trace: TracebackType | None,
    ) -> None:
        self._loading.close()


# --- places


class Place(Protocol):
    """A directory or a path in a bucket. Errors are :class:`CommandFailed`."""

    doubt: str
    """What could not be verified of the last one that was kept, and why; "": nothing."""

    def refuse_early(self, names: Names, *, needs_names: bool) -> None:
        """Raise what can be known to fail before anything is downloaded."""
        ...

    def keep(self, stream: LoadedStream, name: str, tell: Progress) -> Content:
        """Under this name once it is complete, durable and the same as what was loaded.

        Of one that cannot be kept nothing is left under its name. ``tell`` is told of what was
        read back.
        """
        ...

    def names(self, names: Names) -> list[str]:
        """Of all that may be backups of this series."""
        ...

    def remove(self, name: str) -> None: ...

    def shown(self, name: str) -> str:
        """The place of one backup, as users name it."""
        ...


def refuse_other_bytes(
    where: str, content: Content, parts: Iterable[bytes], tell: Progress
) -> None:
    """Raise unless ``parts``, read back from ``where``, are what was loaded."""
    digest, size_bytes = hashlib.sha256(), 0
    for part in parts:
        digest.update(part)
        size_bytes += len(part)
        tell(size_bytes)
    if (size_bytes, digest.hexdigest()) != (content.size_bytes, content.sha256):
        raise failed(
            f"{where} does not hold what was written there: {size_bytes} bytes with other content, "
            f"{content.size_bytes} were written; something on the way damages data"
        )


# --- directory:
# Backups in a directory: a volume, or whatever is mounted there.

_CHUNK_BYTES = 1 << 20


class Directory:
    """Files are for their owner only: they hold whatever the store holds."""

    doubt = ""

    def __init__(self, fs: FileSystem, path: Path, unfinished: str) -> None:
        """``unfinished`` is the name that a file has while it is written."""
        self._fs = fs
        self._path = path
        self._unfinished = path / unfinished

    def refuse_early(self, names: Names, *, needs_names: bool) -> None:
        """As of :class:`Place`; also makes room by removing what killed ones left."""
        del needs_names  # a directory can always be listed
        with self._telling("listed"):
            try:
                found = self._fs.names(self._path)
            except (FileNotFoundError, NotADirectoryError):
                raise no_directory(self._path) from None
        with self._telling("changed"):
            for name in names.abandoned(found, datetime.now(UTC)):
                self._fs.remove(self._path / name)

    def keep(self, stream: LoadedStream, name: str, tell: Progress) -> Content:
        """As of :class:`Place`."""
        with self._telling("written"):
            if self._fs.exists(self._unfinished):
                raise CommandFailed(
                    Exit.CONFLICT, f"{self._unfinished} exists: is another backup being made?"
                )
            parts = iter(partial(stream.read, _CHUNK_BYTES), b"")
            with written(self._fs, self._path / name, parts, unfinished=self._unfinished):
                content = stream.content
                read_back = self._read(content.size_bytes)
                refuse_other_bytes(self.shown(name), content, read_back, tell)
        return content

    def names(self, names: Names) -> list[str]:
        """As of :class:`Place`."""
        with self._telling("listed"):
            return [name for name in self._fs.names(self._path) if name.startswith(names.beginning)]

    def remove(self, name: str) -> None:
        """As of :class:`Place`."""
        with self._telling("changed"):
            self._fs.remove(self._path / name)
            self._fs.sync_directory(self._path)

    def shown(self, name: str) -> str:
        """As of :class:`Place`."""
        return str(self._path / name)

    def _read(self, size_bytes: int) -> Iterator[bytes]:
        reader = self._fs.open_to_read(self._unfinished)
        try:
            for offset in range(0, size_bytes + 1, _CHUNK_BYTES):  # + 1: nothing may follow
                yield reader.read(offset, _CHUNK_BYTES)
        finally:
            reader.close()

    @contextmanager
    def _telling(self, done: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            if done == "written":
                raise cannot_write(self._path, error) from error
            where = error.filename or self._path
            raise failed(f"{where} cannot be {done}: {error.strerror}") from error
