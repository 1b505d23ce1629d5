"""Opening a target, and reading a single backup from a file, a data directory or S3."""

from collections.abc import Iterator, Mapping
from contextlib import closing
from pathlib import Path
from typing import TypeGuard

from kvorum.backup.age import MAGIC, Keys, decrypted
from kvorum.backup.files import files_of
from kvorum.backup.location import S3Location
from kvorum.backup.targets import Directory, Target
from kvorum.client.model import JSON_TYPE, KeyValue
from kvorum.errors import DataDirectoryError, SnapshotDamaged
from kvorum.mvcc.types import Record
from kvorum.restore.checks import log_warnings, survivor_warnings
from kvorum.restore.load import Backup, Download, chunks_of, load_backup, load_directory
from kvorum.schemas.restore_origin import find_origin
from kvorum.storage.fs import ExclusiveFileSystem, Opener, OsFileSystem
from kvorum.storage.layout import IDENTITY, WAL
from kvorum.util.reporting import InvalidOption, Reporter, ToolError
lazy from kvorum.backup.s3 import Bucket, ObjectStoreError  # needs the s3 extra
lazy from kvorum.backup.s3_target import S3Target  # needs the s3 extra

_FILE_ENDINGS = (".snapshot", ".age", ".db", ".gz", ".zip")
_LIBRARIES = ("minio", "urllib3", "certifi")
"""The libraries installed by the ``s3`` extra."""


def open_bucket(location: S3Location, environ: Mapping[str, str]) -> Bucket:
    """Create an S3 client without connecting. Raise ToolError if it cannot be configured."""
    try:
        return Bucket(environ, location)
    except ModuleNotFoundError as missing:
        if (missing.name or "").partition(".")[0] not in _LIBRARIES:
            raise
        advice = "pip install 'minio>=7.2.20,<8' 'urllib3>=2.2.3'"
        raise ToolError(f"{location} requires the minio library: {advice}") from missing
    except ValueError as error:
        raise InvalidOption(str(error)) from error


def open_target(
    where: Path | S3Location,
    environ: Mapping[str, str],
    unfinished: str = "",
    *,
    reads_back: bool = True,
) -> Target:
    """Return the target at a location. ``unfinished`` names a directory's temporary file."""
    if isinstance(where, S3Location):
        bucket = open_bucket(where, environ)
        return S3Target(bucket, reads_back=reads_back)
    if not reads_back:
        raise InvalidOption(
            "--no-read-back is only for s3://: backups in a directory are always read back"
        )
    return Directory(ExclusiveFileSystem(), where, unfinished)


def is_data_directory(where: Path | S3Location) -> TypeGuard[Path]:
    """Return whether a location has a node's files, and no continuous backup. Raises ToolError."""
    if not isinstance(where, Path):
        return False
    try:
        names = OsFileSystem().names(where)
    except FileNotFoundError, NotADirectoryError:
        return False
    except OSError as error:
        raise ToolError(f"{where} cannot be read: {error.strerror}") from error
    return (IDENTITY in names or WAL in names) and not files_of(names)


def is_target(where: Path | S3Location, environ: Mapping[str, str]) -> bool:
    """Return whether a location is a directory or an S3 path of backups, and not a single one."""
    if isinstance(where, Path):
        return not is_data_directory(where) and where.is_dir()
    bucket = open_bucket(S3Location(where.bucket), environ)
    try:
        size_bytes = bucket.size_bytes(where.path) if where.path else None
        if size_bytes == 0:  # Some stores, such as SeaweedFS, show a directory as an empty object.
            return bool(bucket.names(where.within("")))
    except ObjectStoreError as error:
        # A policy for the objects under PATH/ does not cover the object PATH.
        if error.store_code == "AccessDenied" and not where.path.endswith(_FILE_ENDINGS):
            return True
        raise
    return size_bytes is None


def load_file(
    where: Path | S3Location,
    environ: Mapping[str, str],
    identities: Keys,
    reporter: Reporter,
    *,
    scratch: Path | None = None,
    check_hash: bool = True,
) -> Backup:
    """Load a backup file or S3 object with :func:`load_backup`, showing progress.

    Raises ToolError.
    """
    opener, path = _opened(where, environ)
    try:
        with reporter.progress("loading", 100) as on_progress:
            backup = load_backup(
                _decrypted(opener, path, identities, str(where)),
                path,
                lambda done, total: on_progress(done * 100 // total),
                scratch=scratch,
                check_hash=check_hash,
            )
    except (DataDirectoryError, SnapshotDamaged) as error:
        raise ToolError(str(error)) from error
    except OSError as error:
        raise ToolError(f"{where} cannot be read: {error.strerror}") from error
    for warning in backup.warnings:
        reporter.warn(warning)
    return backup


def load_data_directory(path: Path, reporter: Reporter) -> Backup:
    """Load a data directory, and warn about all that makes its state doubtful. Raises ToolError."""
    fs = OsFileSystem()
    try:
        if not fs.exists(path / IDENTITY):
            raise ToolError(
                f"{path} has no {IDENTITY}",
                hint=f"Copy its {WAL}/owner.json to that name. If it has none, copy {IDENTITY} "
                "from any node of the same cluster.",
            )
        with reporter.progress("loading", 100) as on_progress:
            backup = load_directory(fs, path, lambda done, total: on_progress(done * 100 // total))
        marks = [warning.strip() for warning in survivor_warnings(fs, path)]
    except (DataDirectoryError, SnapshotDamaged) as error:
        raise ToolError(str(error)) from error
    except OSError as error:
        raise ToolError(f"{error.filename or path} cannot be read: {error.strerror}") from error
    for warning in (*marks, *backup.warnings, *log_warnings(backup, path)):
        reporter.warn(warning)
    return backup


def _opened(where: Path | S3Location, environ: Mapping[str, str]) -> tuple[Opener, Path]:
    if isinstance(where, Path):
        return OsFileSystem(), where
    bucket = open_bucket(S3Location(where.bucket), environ)
    size_bytes = bucket.size_bytes(where.path)
    if size_bytes is None:
        raise ToolError(f"object not found: {where}")
    return Download(bucket.read(where.path), size_bytes), Path(where.path.rpartition("/")[2])


def _decrypted(opener: Opener, path: Path, identities: Keys, shown: str) -> Opener:
    def parts() -> Iterator[bytes]:
        with closing(opener.open_to_read(path)) as file:
            yield from chunks_of(file)

    with closing(opener.open_to_read(path)) as file:
        if file.read(0, len(MAGIC)) != MAGIC:
            return opener
        return Download(decrypted(parts(), identities, shown), file.size_bytes())


class BackupKeys:
    """A backup's keys with a prefix. It implements ``SourceHistory``."""

    def __init__(self, backup: Backup, prefix: str) -> None:
        self._store = backup.machine.store
        self._prefix = prefix.encode()
        self.cluster_id = backup.head.cluster_id
        self.revision = backup.machine.revision
        self.oldest_revision = backup.machine.compacted_revision
        self.origin = find_origin(backup.history, self.cluster_id)
        self.is_complete = not backup.damage
        self.last_entry = backup.head.last
        self.has_other_copies = (
            backup.log_end is not None and len(backup.head.membership.members) > 1
        )
        """Whether this is the data directory of one node among several."""

    def __iter__(self) -> Iterator[KeyValue]:
        return (_item(key, record) for key, record in self._store if key.startswith(self._prefix))

    def events(self) -> Iterator[tuple[int, KeyValue | None, KeyValue | None]]:
        for event, _ in self._store.timed_events(self.oldest_revision):
            if (key := event.key).startswith(self._prefix):
                yield event.revision, _state(key, event.previous), _state(key, event.record)


def _state(key: bytes, record: Record | None) -> KeyValue | None:
    return None if record is None else _item(key, record)


def _item(key: bytes, record: Record) -> KeyValue:
    text = key.decode(errors="backslashreplace")
    numbers = record.create_revision, record.mod_revision, record.version
    kind, exact = record.content_type or JSON_TYPE, None if text.encode() == key else key
    return KeyValue(text, record.value, *numbers, record.lease, kind, exact)
