"""The backup target interface, the directory target, and streaming verification of backups."""

import hashlib
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Protocol, Self

from msgspec import Struct

from kvorum.app.restore_backup import BackupLoader, Download
from kvorum.cli.backup_location import Names
from kvorum.cli.console import Exit
from kvorum.cli.errors import CommandFailed, failed, no_directory
from kvorum.cli.new_file import cannot_write, written
from kvorum.cli.output import Progress
from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.snapshot import decode_head
from kvorum.storage.fs import FileSystem


class Content(Struct, frozen=True):
    """The summary of a fully verified backup. ``sha256`` is the hash of the file."""

    size_bytes: int
    sha256: str
    cluster_id: str
    index: int
    revision: int
    keys: int
    leases: int


class VerifyingStream:
    """A stream that verifies a backup by loading it, as a node would, while it is being stored.

    The stream ends only if every block, their order and the hash of the whole state are correct, so
    no scratch copy is needed. ``revision`` is available immediately, and ``content`` at the end.
    Raises SnapshotDamaged and any error from ``parts``.
    """

    def __init__(
        self, name: str, parts: Iterator[bytes], size_bytes: int, on_progress: Progress
    ) -> None:
        """Create a stream over the downloaded backup ``parts``, and read the backup's revision.

        ``name`` appears in error messages, and ``size_bytes`` is the size that the node announced.
        """
        self._on_progress = on_progress
        self._passed = bytearray()  # downloaded, but not yet returned by read()
        self._download = Download(self._keep(parts), size_bytes)
        self._loading = BackupLoader(self._download, Path(name))
        self._content: Content | None = None
        first = self._loading.step()
        if first is None:
            raise SnapshotDamaged(f"{name}: it contains no state")
        self.revision = decode_head(first).revision

    @property
    def content(self) -> Content:
        assert self._content is not None, "read it to its end first"
        return self._content

    def read(self, size_bytes: int, /) -> bytes:
        """Read ``size_bytes`` bytes, or fewer at the end of the backup."""
        passed = self._passed
        while len(passed) < size_bytes and self._content is None:
            if self._loading.step() is None:
                self._finish()
            self._on_progress(self._loading.offset)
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


class Target(Protocol):
    """A backup target: a directory, or a path in a bucket. Methods raise CommandFailed."""

    doubt: str
    """What could not be verified about the last stored backup and why, or ""."""

    def check_usable(self, names: Names, *, needs_names: bool) -> None:
        """Check that the target is usable before anything is downloaded."""
        ...

    def keep(self, stream: VerifyingStream, name: str, on_progress: Progress) -> Content:
        """Store a backup under ``name`` once it is complete, durable and verified.

        On failure, nothing is left under that name. ``on_progress`` receives the bytes read back.
        """
        ...

    def names(self, names: Names) -> list[str]:
        """List the files in the target whose names start with the backup prefix of ``names``."""
        ...

    def remove(self, name: str) -> None: ...

    def shown(self, name: str) -> str:
        """Return the path or URL of a backup, for display."""
        ...


def verify_bytes(
    where: str, content: Content, parts: Iterable[bytes], on_progress: Progress
) -> None:
    """Raise CommandFailed unless the bytes read back from ``where`` match the verified backup."""
    digest, size_bytes = hashlib.sha256(), 0
    for part in parts:
        digest.update(part)
        size_bytes += len(part)
        on_progress(size_bytes)
    if (size_bytes, digest.hexdigest()) != (content.size_bytes, content.sha256):
        raise failed(
            f"{where} differs from what was written: read back {size_bytes} bytes with a "
            f"different checksum, but wrote {content.size_bytes}; the storage or network is "
            "corrupting data"
        )


_CHUNK_BYTES = 1 << 20


class Directory:
    """A backup target in a directory. Only the owner can read the files, which hold all data."""

    doubt = ""

    def __init__(self, fs: FileSystem, path: Path, unfinished: str) -> None:
        """Create a backup target in ``path``, which writes to the temporary file ``unfinished``."""
        self._fs = fs
        self._path = path
        self._unfinished = path / unfinished

    def check_usable(self, names: Names, *, needs_names: bool) -> None:
        """Check that the directory exists, and delete temporary files left by killed backups."""
        del needs_names  # a directory can always be listed
        with self._translate_errors("listed"):
            try:
                found = self._fs.names(self._path)
            except (FileNotFoundError, NotADirectoryError):
                raise no_directory(self._path) from None
        with self._translate_errors("changed"):
            for name in names.abandoned(found, datetime.now(UTC)):
                self._fs.remove(self._path / name)

    def keep(self, stream: VerifyingStream, name: str, on_progress: Progress) -> Content:
        """Write a backup to the temporary file, read it back, and rename it."""
        with self._translate_errors("written"):
            if self._fs.exists(self._unfinished):
                raise CommandFailed(
                    Exit.CONFLICT, f"{self._unfinished} exists: is another backup running?"
                )
            parts = iter(partial(stream.read, _CHUNK_BYTES), b"")
            with written(self._fs, self._path / name, parts, unfinished=self._unfinished):
                content = stream.content
                read_back = self._read(content.size_bytes)
                verify_bytes(self.shown(name), content, read_back, on_progress)
        return content

    def names(self, names: Names) -> list[str]:
        with self._translate_errors("listed"):
            return [name for name in self._fs.names(self._path) if name.startswith(names.beginning)]

    def remove(self, name: str) -> None:
        with self._translate_errors("changed"):
            self._fs.remove(self._path / name)
            self._fs.sync_directory(self._path)

    def shown(self, name: str) -> str:
        return str(self._path / name)

    def _read(self, size_bytes: int) -> Iterator[bytes]:
        reader = self._fs.open_to_read(self._unfinished)
        try:
            for offset in range(0, size_bytes + 1, _CHUNK_BYTES):  # + 1 detects trailing data
                yield reader.read(offset, _CHUNK_BYTES)
        finally:
            reader.close()

    @contextmanager
    def _translate_errors(self, done: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            if done == "written":
                raise cannot_write(self._path, error) from error
            where = error.filename or self._path
            raise failed(f"{where} cannot be {done}: {error.strerror}") from error
