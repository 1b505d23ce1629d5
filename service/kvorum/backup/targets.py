"""The backup target interface, the directory target, and streaming verification of backups."""

import hashlib
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Protocol

from msgspec import Struct

from kvorum.backup.age import Keys, encrypted
from kvorum.backup.files import FileMissing
from kvorum.backup.location import Names
from kvorum.client.wire.feeds import BackupHead
from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.head import decode_head
from kvorum.restore.load import Backup, BackupLoader, Download, chunks_of
from kvorum.storage.fs import FileSystem
from kvorum.storage.new_file import (
    sync_directory_if_supported,
    unfinished_name,
    write_advice,
    written,
)
from kvorum.util.reporting import InProgress, Progress, Reporter, ToolError

_CHUNK_BYTES = 1 << 20


class Checksum(Struct, frozen=True):
    size_bytes: int
    sha256: str


class Content(Checksum, frozen=True):
    """The summary of a fully verified backup."""

    cluster_id: str
    index: int
    revision: int
    keys: int
    leases: int


class Offer(Protocol):
    """A backup that a node has started to send."""

    @property
    def head(self) -> BackupHead: ...

    def __iter__(self) -> Iterator[bytes]: ...


class Upload:
    """A stream to store, whose ``content`` is known once it has been read to its end."""

    def __init__(self, parts: Iterable[bytes]) -> None:
        self._parts = filter(None, parts)
        self._waiting = bytearray()
        self._digest = hashlib.sha256()
        self._size_bytes = 0

    @property
    def content(self) -> Checksum:
        return Checksum(self._size_bytes, self._digest.hexdigest())

    def read(self, size_bytes: int, /) -> bytes:
        """Read ``size_bytes`` bytes, or fewer at the end."""
        waiting = self._waiting
        while len(waiting) < size_bytes and (part := next(self._parts, b"")):
            waiting += part
            self._digest.update(part)
            self._size_bytes += len(part)
        part = bytes(waiting[:size_bytes])
        del waiting[:size_bytes]
        return part


class VerifyingStream:
    """A stream that verifies a backup by loading it, as a node would, while it is being stored.

    The stream ends only if every block, their order and the hash of the whole state are correct, so
    no scratch copy is needed. ``head`` and ``cluster_id`` are available immediately, and
    ``backup`` at the end. ``name`` appears in error messages, and ``size_bytes`` is the size that
    the node announced. Raises SnapshotDamaged and any error from ``parts``.
    """

    def __init__(
        self, name: str, parts: Iterator[bytes], size_bytes: int, on_progress: Progress
    ) -> None:
        self._on_progress = on_progress
        self._passed = deque[bytes]()  # downloaded, but not yet yielded
        self._download = Download(self._keep(parts), size_bytes)
        self._loading = BackupLoader(self._download, Path(name))
        first = self._loading.step()
        if first is None:
            raise SnapshotDamaged(f"{name}: it contains no state")
        self.head = decode_head(first)
        self.cluster_id = self._loading.scan.head.cluster_id
        self.backup: Backup | None = None

    def __iter__(self) -> Iterator[bytes]:
        while self.backup is None:
            if self._loading.step() is None:
                self._download.drain()
                self.backup = self._loading.finish()
            self._on_progress(self._loading.scan.offset)
            while self._passed:
                yield self._passed.popleft()

    def _keep(self, parts: Iterator[bytes]) -> Iterator[bytes]:
        for part in parts:
            self._passed.append(part)
            yield part


class Target(Protocol):
    """A backup target: a directory, or a path in a bucket. Methods raise ToolError."""

    verification_warning: str
    """What could not be verified about the last stored backup and why, or ""."""

    def check_usable(self, names: Names, *, needs_names: bool) -> None:
        """Check that the target is usable before anything is downloaded."""

    def keep(self, stream: Upload, name: str, on_progress: Progress) -> None:
        """Store a file under ``name`` once it is complete, durable and verified.

        On failure, nothing is left under that name. ``on_progress`` receives the bytes read back.
        """

    def names(self, prefix: str, after: str = "") -> list[str]:
        """List the files whose names start with ``prefix`` and sort after ``after``."""

    def read(self, name: str) -> Iterator[bytes]:
        """Read a file in chunks. Raises FileMissing only if the file is known not to exist."""

    def remove(self, name: str) -> None:
        """Delete a file if it exists."""

    def shown(self, name: str) -> str:
        """Return the path or URL of a backup, for display."""


def store_download(
    backup: Offer,
    target: Target,
    name_of: Callable[[VerifyingStream], str],
    recipients: Keys,
    reporter: Reporter,
) -> tuple[str, Content]:
    """Verify, encrypt and store a download. Return the name, and a summary of the stored file."""
    endpoint, size_bytes = backup.head.endpoint, backup.head.size_bytes
    if size_bytes is None:
        raise ToolError(
            f"{endpoint} did not send the backup's length; connect to a node directly, not "
            "through a proxy that removes Content-Length"
        )
    try:
        with reporter.progress("backing up and reading back", 2 * size_bytes) as report:
            shown = backup.head.name or "the backup"
            stream = VerifyingStream(shown, iter(backup), size_bytes, report)
            name = name_of(stream)
            with closing(encrypted(stream, recipients)) as parts:
                upload = Upload(parts)
                target.keep(upload, name, lambda done: report(size_bytes + done))
    except SnapshotDamaged as damage:
        raise ToolError(f"the backup from {endpoint} is damaged: {damage}") from damage
    head, stored = stream.head, upload.content
    counts = head.applied_index, head.revision, head.key_count, head.lease_count
    return name, Content(stored.size_bytes, stored.sha256, stream.cluster_id, *counts)


def verify_bytes(
    where: str, content: Checksum, parts: Iterable[bytes], on_progress: Progress
) -> None:
    """Raise ToolError unless the bytes read back from ``where`` match the verified backup."""
    digest, size_bytes = hashlib.sha256(), 0
    for part in parts:
        digest.update(part)
        size_bytes += len(part)
        on_progress(size_bytes)
    if (size_bytes, digest.hexdigest()) != (content.size_bytes, content.sha256):
        raise ToolError(
            f"{where} differs from what was written: read back {size_bytes} bytes with a "
            f"different checksum, but wrote {content.size_bytes}; the storage or network is "
            "corrupting data"
        )


@dataclass
class Directory:
    """A backup target in a directory. Only the owner can read the files, which hold all data."""

    fs: FileSystem
    path: Path
    unfinished: str = ""  # the name of a file while it is written; random by default
    verification_warning = ""

    def check_usable(self, names: Names, *, needs_names: bool) -> None:
        """Check that the directory exists, and delete temporary files left by killed backups."""
        del needs_names  # a directory can always be listed
        with self._translate_errors("listed"):
            try:
                found = self.fs.names(self.path)
            except FileNotFoundError, NotADirectoryError:
                text = f"{self.path} is not a directory: create it, or mount a volume there"
                raise ToolError(text) from None
        with self._translate_errors("changed"):
            for name in names.abandoned(found, datetime.now(UTC)):
                with suppress(FileNotFoundError):  # Another backup may have deleted it.
                    self.fs.remove(self.path / name)

    def keep(self, stream: Upload, name: str, on_progress: Progress) -> None:
        """Write a temporary file, read it back, and rename it."""
        unfinished = self.path / (self.unfinished or unfinished_name(name))
        in_progress = InProgress(f"{unfinished} exists: is another backup running?")
        with self._translate_errors("written"):
            if self.fs.exists(unfinished):
                raise in_progress
            parts = iter(partial(stream.read, _CHUNK_BYTES), b"")
            try:
                with written(self.fs, self.path / name, parts, unfinished=unfinished):
                    stored = self.read(unfinished.name)
                    verify_bytes(self.shown(name), stream.content, stored, on_progress)
            except FileExistsError:  # An ExclusiveFileSystem also sees one that has just appeared.
                raise in_progress from None

    def names(self, prefix: str, after: str = "") -> list[str]:
        with self._translate_errors("listed"):
            found = self.fs.names(self.path)
        return [name for name in found if name.startswith(prefix) and name > after]

    def read(self, name: str) -> Iterator[bytes]:
        with (
            self._translate_errors("read"),
            closing(self.fs.open_to_read(self.path / name)) as file,
        ):
            yield from chunks_of(file)

    def remove(self, name: str) -> None:
        with self._translate_errors("changed"):
            with suppress(FileNotFoundError):  # Another process may have deleted it.
                self.fs.remove(self.path / name)
            sync_directory_if_supported(self.fs, self.path)

    def shown(self, name: str) -> str:
        return str(self.path / name)

    @contextmanager
    def _translate_errors(self, done: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            if done == "written":
                text = f"{self.path} cannot be written: {error.strerror or error}"
                raise ToolError(text, hint=write_advice(self.path, error)) from error
            where = error.filename or self.path
            is_missing = done == "read" and isinstance(error, FileNotFoundError)
            kind = FileMissing if is_missing else ToolError
            raise kind(f"{where} cannot be {done}: {error.strerror}") from error
