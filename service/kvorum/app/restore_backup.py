"""Restoring a backup into the data directory of one member of a new cluster.

Each member restores the same file independently. The result is deterministic given the file, the
members, the revision bump and the restore id, so the members agree without communicating. Every
restore has a new restore id. Two clusters restored from one backup therefore reject each other, and
the later one starts at a higher revision.
"""

import hashlib
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

from msgspec import Struct

from kvorum.errors import DataDirectoryError, SnapshotDamaged
from kvorum.mvcc.commands import Mode
from kvorum.mvcc.restore import Restore
from kvorum.mvcc.state_machine import StateMachine
from kvorum.raft.membership import Membership
from kvorum.raft.types import EntryId, NodeId
from kvorum.storage.datadir import check_empty, restore_directory
from kvorum.storage.fs import FileSystem, Opener
from kvorum.storage.layout import Identity, format_at
from kvorum.storage.snapshot_file import Head, SnapshotScan

Progress = Callable[[int, int], None]
"""A progress callback that receives the bytes read and the size of the file."""

REVISION_MAX = 8 * 10**15
"""The highest starting revision. It leaves headroom below 2^53, the limit of exact JSON numbers."""
_SHORT_MAX = 10**14 - 1
"""The largest 14-digit revision. Lua clients such as APISIX round longer numbers."""

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
_TICKS_SINCE_US = 1_767_225_600_000_000  # 2026
_TICK_US = 10
"""No cluster creates revisions faster than one per tick. Ticks fit in 14 digits until 2057."""
_FORM = re.compile(r"(\d{8}T\d{6}\.\d{6})-[0-9a-f]{8}", re.ASCII)
_TIME = "%Y%m%dT%H%M%S.%f"
_YEARS = range(1970, 2200)
"""The years in which a time in microseconds is below 2^53."""


class RestoreId(Struct, frozen=True):
    """The identifier of one restore, which all nodes of the new cluster must share.

    Its random part distinguishes clusters restored from the same backup. Its timestamp puts the
    revisions of a later restore above those of an earlier one.
    """

    text: str  # 20260131T235959.123456-1f2e3d4c: UTC, and 32 random bits
    time_us: int  # since 1970


def new_restore_id(now_us: int, random_bits: int) -> RestoreId:
    """Create an id from the time and 32 random bits. Raises ValueError if the clock is far off."""
    now = _EPOCH + timedelta(microseconds=now_us)
    return parse_restore_id(f"{now.strftime(_TIME)}-{random_bits:08x}")


def parse_restore_id(text: str) -> RestoreId:
    """Parse the text form of a restore id. Raises ValueError."""
    form = _FORM.fullmatch(text)
    if form is None:
        raise ValueError(f"{text!r} is not a restore id such as 20260131T235959.123456-1f2e3d4c")
    time = datetime.strptime(form[1], _TIME).replace(tzinfo=UTC)
    if time.year not in _YEARS:
        raise ValueError(
            f"{text!r} is dated {time.year}; correct the clock of the machine that created it"
        )
    return RestoreId(text, (time - _EPOCH) // _MICROSECOND)


class Backup(Struct, frozen=True):
    """A backup that has been fully read, verified and loaded."""

    head: Head
    machine: StateMachine
    size_bytes: int
    digest: str  # hexadecimal SHA-256 of the contents


class Restored(Struct, frozen=True):
    """A summary of the restored cluster's initial state."""

    cluster_id: str
    restore_id: str
    former_cluster_id: str
    member_id: str
    members: tuple[str, ...]
    last: EntryId
    revision: int
    former_revision: int
    key_count: int
    user_count: int = 0  # users keep the backup's passwords and tokens
    is_open: bool = True  # authentication is not enforced


class BackupLoader:
    """An incremental loader that verifies a backup block by block."""

    def __init__(self, fs: Opener, path: Path) -> None:
        """Open the backup and read its header. Raises the same errors as :func:`load_backup`."""
        self._path = path
        self._scan = SnapshotScan(fs, path, None)
        self._restore = Restore()
        self._digest = hashlib.sha256()

    @property
    def offset(self) -> int:
        """The number of bytes loaded so far."""
        return self._scan.offset

    @property
    def size_bytes(self) -> int:
        return self._scan.size_bytes

    def step(self) -> bytes | None:
        """Load the next block and return it, or return None at the end of the file."""
        block = self._scan.next_block()
        if block is not None:
            with self._errors_with_path():
                self._restore.add(block)
            self._digest.update(hashlib.sha256(block).digest())
        return block

    def finish(self) -> Backup:
        """Return the loaded backup. Call this after ``step`` has returned None."""
        with self._errors_with_path():
            machine = self._restore.finish()
        head = self._scan.head
        if machine.applied_index != head.last.index:
            raise SnapshotDamaged(
                f"{self._path}: it ends with entry {head.last.index}, but holds the state of entry "
                f"{machine.applied_index}"
            )
        return Backup(head, machine, self._scan.size_bytes, self._digest.hexdigest())

    def close(self) -> None:
        self._scan.close()

    @contextmanager
    def _errors_with_path(self) -> Iterator[None]:
        try:
            yield
        except SnapshotDamaged as damage:
            raise SnapshotDamaged(f"{self._path}: {damage}") from damage


def load_backup(fs: Opener, path: Path, progress: Progress) -> Backup:
    """Load and verify a backup. Raises SnapshotDamaged, with the file and position, or OSError."""
    loading = BackupLoader(fs, path)
    try:
        while loading.step() is not None:
            progress(loading.offset, loading.size_bytes)
        backup = loading.finish()
    finally:
        loading.close()
    progress(backup.size_bytes, backup.size_bytes)
    return backup


def restored_cluster_id(
    backup: Backup,
    members: Sequence[str],
    bump_revision: int,
    restore_id: RestoreId,
    revision: int,
    *,
    with_users: bool,
) -> str:
    """Derive the new cluster's id, 16 hex digits, from every input of the restore.

    Members that would start with different state, or that come from different restores, get
    different ids and reject each other. The starting ``revision`` is included because releases may
    compute it differently.
    """
    last = backup.head.last
    inputs = [
        "restored",
        backup.head.cluster_id,
        backup.digest,
        f"{last.term}.{last.index}",
        str(bump_revision),
        restore_id.text,
        str(revision),
        *sorted(members),
    ]
    if not with_users:
        inputs.append("without users")
    return hashlib.sha256("\n".join(inputs).encode()).hexdigest()[:16]


def restore_backup(
    fs: FileSystem,
    backup_path: Path,
    data_dir: Path,
    *,
    opener: Opener | None = None,
    node_id: str,
    address: str,
    members: Sequence[str],
    uid: str,
    bump_revision: int,
    restore_id: RestoreId,
    with_users: bool,
    segment_bytes: int,
    progress: Progress,
) -> Restored:
    """Restore a backup into ``data_dir``, for the member at ``address`` of a new cluster.

    All ``members`` start as voters. History and request outcomes are discarded, and no revision
    that a client may have seen is reused. Users, roles and service tokens are those of the backup,
    so credentials that were revoked since are valid again. Without ``with_users``, authentication
    is disabled. All members must be restored with the same options.

    The backup is read through ``opener`` if given, otherwise through ``fs``. Raises
    DataDirectoryError, SnapshotDamaged, or OSError if the backup cannot be read.
    """
    try:
        check_empty(fs, data_dir)  # fail before the slow part
    except OSError as cause:
        raise DataDirectoryError(f"{data_dir}: {cause.strerror}") from cause
    backup = load_backup(opener or fs, backup_path, progress)
    machine, former_revision = backup.machine, backup.machine.revision
    revision = _first_revision(former_revision, bump_revision, restore_id)
    cluster_id = restored_cluster_id(
        backup, members, bump_revision, restore_id, revision, with_users=with_users
    )
    voters = tuple(NodeId(member) for member in sorted(members))
    head = Head(cluster_id, backup.head.last, Membership(voters))
    identity = Identity(format_at(machine.level), node_id, address, uid, cluster_id, ())
    machine.rebase(revision - former_revision, with_users=with_users)
    frozen = machine.freeze()
    try:
        restore_directory(
            fs, data_dir, identity, head, frozen.blocks(), segment_bytes=segment_bytes
        )
    finally:
        frozen.close()
    return Restored(
        cluster_id,
        restore_id.text,
        backup.head.cluster_id,
        address,
        tuple(voters),
        head.last,
        machine.revision,
        former_revision,
        machine.key_count,
        len(machine.users.users),
        machine.users.mode is not Mode.ON,
    )


def _first_revision(former_revision: int, bump_revision: int, restore_id: RestoreId) -> int:
    """Return the restored cluster's first revision, which is derived from the restore time.

    It is the time in ticks, or in microseconds if it needs more than 14 digits anyway. A cluster
    that was restored earlier cannot have reached it unless it sustained over 100,000 revisions per
    second. Whatever the clock says, it is at least ``bump_revision`` above the backup's.
    """
    least = former_revision + bump_revision
    revision = max(least, (restore_id.time_us - _TICKS_SINCE_US) // _TICK_US)
    if revision > _SHORT_MAX:
        revision = max(least, restore_id.time_us)
    if revision > REVISION_MAX:
        raise DataDirectoryError(
            f"cannot raise the backup's revision {former_revision} to {revision}: the maximum is "
            f"{REVISION_MAX}. Use a smaller --bump-revision."
        )
    return revision
