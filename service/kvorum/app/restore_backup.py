"""A backup into the data directory of one member of a new cluster.

Every member restores the same file by itself; that they agree on everything, without talking,
follows from what goes in: the file, the members, how far the revision is raised, and the restore
id. The last is another one each time that somebody restores, so that two clusters made of one
backup are strangers to each other, and the later one goes on above the earlier one.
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
"""``f(done, total)``, in bytes of the file."""

REVISION_MAX = 8 * 10**15
"""Below 2^53, above which JSON numbers are not exact everywhere, with room to go on."""
_SHORT_MAX = 10**14 - 1
"""What has more than 14 digits is rounded by clients in Lua, such as APISIX."""

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
_TICKS_SINCE_US = 1_767_225_600_000_000  # 2026
_TICK_US = 10
"""No cluster makes revisions faster; until 2057 as many have passed as 14 digits can tell."""
_FORM = re.compile(r"(\d{8}T\d{6}\.\d{6})-[0-9a-f]{8}", re.ASCII)
_TIME = "%Y%m%dT%H%M%S.%f"
_YEARS = range(1970, 2200)
"""Until then a revision that is a time in microseconds is below 2^53, as JSON numbers must be."""


class RestoreId(Struct, frozen=True):
    """What one restore is called: all nodes of the new cluster are given the same name.

    It is made once, of the time and chance. The chance tells apart two clusters that are made
    of one backup; the time puts the revisions of the later one above all that the earlier made.
    Compared and handed on as its text.
    """

    text: str  # 20260131T235959.123456-1f2e3d4c: UTC, and 32 random bits
    time_us: int  # since 1970


def new_restore_id(now_us: int, random_bits: int) -> RestoreId:
    """``chance``: 32 random bits. Raises ValueError if the clock is beyond all reason."""
    now = _EPOCH + timedelta(microseconds=now_us)
    return parse_restore_id(f"{now.strftime(_TIME)}-{random_bits:08x}")


def parse_restore_id(text: str) -> RestoreId:
    """Raises ValueError."""
    form = _FORM.fullmatch(text)
    if form is None:
        raise ValueError(f"{text!r} is no id of a restore, such as 20260131T235959.123456-1f2e3d4c")
    time = datetime.strptime(form[1], _TIME).replace(tzinfo=UTC)
    if time.year not in _YEARS:
        raise ValueError(f"{text!r} is of the year {time.year}: set the clock of that machine")
    return RestoreId(text, (time - _EPOCH) // _MICROSECOND)


class Backup(Struct, frozen=True):
    """A backup that was read to its end and loaded: nothing in it is damaged."""

    head: Head
    machine: StateMachine
    size_bytes: int
    digest: str  # SHA-256 of what it holds, hexadecimal


class Restored(Struct, frozen=True):
    """What a new cluster begins with, as this member's directory holds it."""

    cluster_id: str
    restore_id: str
    former_cluster_id: str
    member_id: str
    members: tuple[str, ...]
    last: EntryId
    revision: int
    former_revision: int
    key_count: int
    user_count: int = 0  # whose tokens and passwords are those of the backup
    is_open: bool = True  # users do not count, if there are any


class BackupLoader:
    """A backup that is being read, checked and loaded, block by block."""

    def __init__(self, fs: Opener, path: Path) -> None:
        """Reads no more than the head. Raises as :func:`load_backup` does."""
        self._path = path
        self._scan = SnapshotScan(fs, path, None)
        self._restore = Restore()
        self._digest = hashlib.sha256()

    @property
    def offset(self) -> int:
        """All bytes before are loaded."""
        return self._scan.offset

    @property
    def size_bytes(self) -> int:
        return self._scan.size_bytes

    def step(self) -> bytes | None:
        """Loads one block, which it returns; None at the end."""
        block = self._scan.next_block()
        if block is not None:
            with self._naming_the_file():
                self._restore.add(block)
            self._digest.update(hashlib.sha256(block).digest())
        return block

    def finish(self) -> Backup:
        """What was loaded, once ``step`` has returned None."""
        with self._naming_the_file():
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
    def _naming_the_file(self) -> Iterator[None]:
        try:
            yield
        except SnapshotDamaged as damage:
            raise SnapshotDamaged(f"{self._path}: {damage}") from damage


def load_backup(fs: Opener, path: Path, progress: Progress) -> Backup:
    """Raises SnapshotDamaged, which names file and place, and OSError."""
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
    """16 hex digits, the same for every member that restores the same in the same way.

    Those who would not hold equal states at equal entries are strangers to each other, and so
    are those who are of two restores. ``revision`` is the first one: releases may differ in it.
    """
    last = backup.head.last
    told = [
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
        told.append("without users")
    return hashlib.sha256("\n".join(told).encode()).hexdigest()[:16]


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
    """Make ``data_dir`` that of the member at ``address``, of a new cluster of ``members``.

    All of them are voters from the start. History and outcomes are forgotten, and no revision
    that a client may have seen is used twice. Users, roles and service tokens stay as the backup
    has them, so what was revoked since is valid again. Without ``with_users`` the new cluster
    serves everybody; all members are to be restored alike. The backup is read through ``opener``,
    or else ``fs``. Raises DataDirectoryError, SnapshotDamaged, OSError of ``backup_path``.
    """
    try:
        check_empty(fs, data_dir)  # before anything takes long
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
    """The time of the restore in ticks; in microseconds if it needs more than 14 digits anyway.

    No cluster that was restored earlier can have reached it, unless it made more than 100,000
    revisions a second ever since. It is at least ``bump_revision`` above the backup's, whatever
    the clock says.
    """
    least = former_revision + bump_revision
    revision = max(least, (restore_id.time_us - _TICKS_SINCE_US) // _TICK_US)
    if revision > _SHORT_MAX:
        revision = max(least, restore_id.time_us)
    if revision > REVISION_MAX:
        raise DataDirectoryError(
            f"revision {former_revision} of the backup cannot go on as {revision}: at most "
            f"{REVISION_MAX} is possible. Raise it less."
        )
    return revision
