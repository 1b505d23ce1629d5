"""Replacing the data of a stopped node, for ``kvorum snapshot restore --replace`` and ``recover``.

It uses the same switch as the restore of a running cluster (:mod:`kvorum.storage.staging`), but the
machines do not communicate. The first one puts the revision of its old data into the restore ID, so
that all start above it. Each machine checks the result against its own data before it switches.

The record of the restore is staged with the new data, and so takes effect together with it.

A recovery from permanent quorum loss is a restore of a survivor's own directory, with that node as
the only voter. All its log entries count, including those not known to be committed. The lost nodes
may have handed out later revisions, so the revision is raised as in any restore, and the history
ends.
"""

import logging
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import DataDirectoryError, SnapshotDamaged
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.types import RetentionDeclaration
from kvorum.raft.membership import address_of
from kvorum.raft.types import NodeId
from kvorum.restore.in_place.advice import NOTICE_S
from kvorum.restore.in_place.lineage import minute_text
from kvorum.restore.load import (
    Backup,
    Restored,
    RestoreId,
    load_directory,
    restore_backup,
    survivor_backup,
)
from kvorum.restore.users import KnownUsers
from kvorum.storage import staging
from kvorum.storage.datadir import make_directories
from kvorum.storage.fs import FileSystem, describe_error, is_damage
from kvorum.storage.layout import (
    IDENTITY,
    PARTS,
    RESTORED,
    WAL,
    Identity,
    lock_directory,
    read_identity,
    read_record,
    write_record,
)
from kvorum.storage.ownership import ForeignPart, data_files, has_log
from kvorum.storage.segment import SEGMENT_BYTES
from kvorum.storage.snapshot_file import ForeignFile
from kvorum.util.reporting import Reporter, ToolError

_log = logging.getLogger("kvorum.node")

START_HERE = (
    "To restore the cluster, run this command here without --restore-id. Then restore all other "
    "nodes with the new ID, including those that you have just restored."
)


class OldData(Struct, frozen=True, kw_only=True, rename="camel"):
    """The data that a restore replaces, and the subdirectory that keeps it afterwards.

    ``damage`` says why it could not be read to its end, or is "". ``index`` and ``term`` are those
    of the last entry that was read, and are 0 if there was none.
    """

    directory: str
    cluster_id: str
    keys: int = 0
    revision: int = 0
    index: int = 0
    term: int = 0
    damage: str = ""

    def __str__(self) -> str:
        cluster = f"cluster {self.cluster_id}" if self.cluster_id else "an unknown cluster"
        if not self.index:
            return f"no readable entries of {cluster}"
        end = f"up to entry {self.index} of term {self.term}"
        keys = f"{self.keys} keys at revision {self.revision}"
        return f"{keys} of {cluster}, {end}{', and then damage' if self.damage else ''}"


class RestoreRecord(Struct, frozen=True, kw_only=True, rename="camel"):
    """The content of ``restored.json``. The new cluster starts at ``revision`` and ``index``."""

    restore_id: str = ""
    cluster_id: str = ""
    revision: int = 0
    index: int = 0
    time_s: int = 0  # since 1970
    source: str = ""
    replaced: OldData | None = None


class Limits(Struct, frozen=True):
    """The prefixes that retain their history, and those with a quota."""

    retained: Sequence[RetentionDeclaration] = ()
    quotas: Sequence[tuple[bytes, int]] = ()


class StoppedNode:
    """The locked data directory of a node. ``current`` is its data, or None if it has none.

    ``limits`` are those of the prefixes in that data, and ``users`` are None if it cannot be read.
    """

    def __init__(
        self,
        fs: FileSystem,
        path: Path,
        current: OldData | None,
        limits: Limits,
        users: KnownUsers | None,
    ) -> None:
        self._users = users
        self.limits = limits
        self._fs = fs
        self._path = path
        self.current = current
        self._record = _read_record(fs, path, current.cluster_id if current else "")

    @property
    def revision(self) -> int:
        """The highest revision that the current data is known to have had."""
        return max(self.current.revision if self.current else 0, self._record.revision)

    @property
    def _is_unused(self) -> bool:
        """Whether the data is restored, and has had no leader, which appends an entry at once."""
        current = self.current
        return current is not None and not current.damage and current.index == self._record.index

    @property
    def last_served(self) -> OldData | None:
        """The data that an undo should bring back. A restore may be repeated before it is used."""
        return self._record.replaced if self._is_unused else self.current

    def last_users(self, reporter: Reporter) -> KnownUsers | None:
        """Return the users of :attr:`last_served`, which the other nodes may still have."""
        if not self._is_unused:
            return self._users
        old = self._record.replaced
        if old is None or not old.index:
            return None
        return _read_current(self._fs, self._path / old.directory, reporter)[2] or self._users

    def check(self, restore_id: RestoreId, first_revision: int) -> None:
        """Raise ToolError if this restore would make the node repeat votes or revisions."""
        if restore_id.text == self._record.restore_id and not self._is_unused:
            reason = "was already restored with this ID, and has run since"
        elif first_revision < self.revision:
            reason = f"is at revision {self.revision}, but this restore starts at {first_revision}"
        else:
            return
        raise ToolError(f"{self._path} {reason}. Its data is unchanged", hint=START_HERE)

    @contextmanager
    def replacing(self) -> Iterator[Path]:
        """Provide an empty directory, whose contents then replace the node's data."""
        with staging.staging(self._fs, self._path) as staged:
            yield staged
        staging.commit_staged(self._fs, self._path)
        staging.finish_switch_locked(self._fs, self._path)

    def record(self, staged: Path, record: RestoreRecord) -> None:
        write_record(self._fs, staged / RESTORED, replace(record, replaced=self.last_served))


@contextmanager
def stopped_node(
    fs: FileSystem, path: Path, reporter: Reporter, *, allow_missing_log: bool
) -> Iterator[StoppedNode]:
    """Lock and read a data directory. Raises ToolError or DataDirectoryError."""
    try:
        make_directories(fs, path)
        with closing(lock_directory(fs, path, advice="stop the node first")):
            if kept := staging.finish_switch_locked(fs, path):
                reporter.warn(f"finished an interrupted restore, whose old data is in {kept}")
            if not allow_missing_log:
                _require_log(fs, path)
            yield StoppedNode(fs, path, *_read_current(fs, path, reporter))
    except OSError as error:
        raise ToolError(
            describe_error(error, path),
            hint="No data was deleted. Fix the error, and run the command again before you start "
            "the node.",
        ) from error


def _require_log(fs: FileSystem, path: Path) -> None:
    """Keep the new log from being written below the mount point of the log's disk."""
    if fs.exists(path / IDENTITY) and not has_log(fs, path):
        raise ToolError(
            f"{path / WAL} is empty or missing. Nothing was changed",
            hint="If the log has its own disk, mount it. If the log is lost, add "
            "--allow-incomplete.",
        )


def _read_current(
    fs: FileSystem, path: Path, reporter: Reporter
) -> tuple[OldData | None, Limits, KnownUsers | None]:
    """Summarize a directory's data. Damage is no error, since it is a reason for a restore."""
    if not fs.exists(path / IDENTITY) and not any(data_files(fs, path / part) for part in PARTS):
        return None, Limits(), None
    old = OldData(directory=staging.next_kept(fs, path), cluster_id=staging.cluster_of(fs, path))
    try:
        with reporter.progress("reading the current data", 100) as on_progress:
            data = load_directory(fs, path, lambda done, total: on_progress(done * 100 // total))
    except ForeignPart:
        raise
    except (DataDirectoryError, SnapshotDamaged) as error:
        return replace(old, damage=str(error)), Limits(), None
    except OSError as error:
        if not is_damage(error):
            raise
        return replace(old, damage=describe_error(error, path)), Limits(), None
    summary = replace(
        old,
        keys=data.machine.key_count,
        revision=data.machine.revision,
        index=data.head.last.index,
        term=data.head.last.term,
        damage=data.damage,
    )
    limits = Limits(data.machine.declarations, data.machine.table(DECLARATIONS).quotas)
    return summary, limits, KnownUsers.in_backup(data)


def _read_record(fs: FileSystem, path: Path, cluster_id: str) -> RestoreRecord:
    """Return the record of the restore that created this cluster, or an empty one."""
    record = read_record(fs, path / RESTORED, RestoreRecord())
    return record if record is not None and record.cluster_id == cluster_id else RestoreRecord()


class RestoreNotice:
    """What a running node's status says about the restore that created its data."""

    def __init__(self, fs: FileSystem, path: Path, identity: Identity) -> None:
        self._name = identity.node_id
        self._record = RestoreRecord()
        try:
            self._record = _read_record(fs, path, identity.cluster_id)
        except OSError as error:
            _log.warning("cannot read the record of a restore: %s", describe_error(error, path))

    def text(self, now_s: float) -> str:
        """Return the note, or "" if there was no restore, or it was long ago."""
        record = self._record
        if abs(now_s - record.time_s) >= NOTICE_S:
            return ""
        when = f"at {minute_text(record.time_s)} with the backup {record.source}"
        if (old := record.replaced) is None:
            return f"{self._name} was filled {when}"
        return (
            f"the data of {self._name} was replaced {when}. Its {old.directory} has {old}. To undo "
            "the restore, see docs/how-to/restore.md"
        )


class Recovery(Struct, frozen=True):
    """The new cluster, the data that it was made from, and the directory that keeps that data."""

    restored: Restored
    source: Backup
    kept: Path


def recover_directory(
    fs: FileSystem,
    path: Path,
    restore_id: RestoreId,
    *,
    uid: str,
    bump_revision: int,
    segment_bytes: int = SEGMENT_BYTES,
) -> Recovery:
    """Turn the data directory of a stopped node into a new single-member cluster.

    After a crash, the directory has the old cluster or the new one. Raises DataDirectoryError.
    """
    with _explaining_errors(path), closing(lock_directory(fs, path)):
        staging.finish_switch_locked(fs, path)
        identity = read_identity(fs, path)
        address = address_of(NodeId(identity.member_id))
        source = survivor_backup(fs, path, [address])
        kept = path / staging.next_kept(fs, path)
        with staging.staging(fs, path) as staged:
            restored = restore_backup(
                fs,
                source,
                staged,
                node_id=identity.node_id,
                address=address,
                members=[address],
                uid=uid,
                bump_revision=bump_revision,
                restore_id=restore_id,
                with_users=True,
                segment_bytes=segment_bytes,
            )
        staging.commit_staged(fs, path)
        staging.finish_switch_locked(fs, path)
    return Recovery(restored, source, kept)


@contextmanager
def _explaining_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        text = f"{describe_error(error, path)}. Fix the error, then try again."
        raise DataDirectoryError(text) from error
    except ForeignFile as foreign:
        raise DataDirectoryError(f"{foreign}. Move that file away, then try again.") from foreign
    except SnapshotDamaged as damage:
        raise DataDirectoryError(f"{damage}. The file is still there: try again.") from damage
