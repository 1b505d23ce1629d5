"""Loading a backup, and restoring it into the data directory of one member of a new cluster.

:func:`load_backup` recognises a file by its content: kvorum's or etcd's format, either plain or
compressed with gzip or zip. :func:`load_directory` reads a data directory as a backup.
:func:`restore_backup` writes the loaded state.

Each member restores the same file independently. The result is deterministic given the file, the
members, the revision bump and the restore id, so the members agree without communicating. Every
restore has a new restore id. Two clusters restored from one backup therefore reject each other, and
the later one starts at a higher revision.

The first revision is at least ``--bump-revision`` above the backup and the replaced data. This
matters if the clock is behind, or after another restore in the last hours. With ``--replace``, the
restore ID carries the first machine's revision to the others, and each rejects an ID that would
lower its own. A restore into an empty directory knows only the backup.
"""

import gzip
import hashlib
import re
import zipfile
import zlib
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import count
from pathlib import Path
from tempfile import TemporaryFile, gettempdir
from typing import IO, BinaryIO

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import DataDirectoryError, SnapshotDamaged
from kvorum.mvcc.format_level import decode_level
from kvorum.mvcc.head import declaration_entries
from kvorum.mvcc.restore import Restore
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.users.auth import AuthState
from kvorum.mvcc.users.user_table import USERS
from kvorum.raft.membership import Membership, decode_membership
from kvorum.raft.types import ORIGIN, Entry, EntryKind, NodeId
from kvorum.restore.etcd_head import ETCD_HEAD
from kvorum.restore.etcd_snapshot import database_bytes, is_etcd_snapshot, read_snapshot
from kvorum.schemas.restore_origin import RestoreOrigin
from kvorum.storage.datadir import restore_directory
from kvorum.storage.fs import FileSystem, Opener, OsReader, Reader
from kvorum.storage.layout import Identity, bootstrap_cluster_id, format_at
from kvorum.storage.recover_cluster import SurvivingData, surviving_data
from kvorum.storage.snapshot_file import BackupScan, Head, SnapshotWriter
from kvorum.util.reporting import reporting
from kvorum.util.shell import in_backticks, option

type Progress = Callable[[int, int], None]
"""A progress callback that receives the work done and its total, which may change."""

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
_PIN = re.compile(
    r"(-s[0-9a-f]{8})?(-([0-9a-f]{8})(?:(?:-r(\d{1,16}))?-h(\d{1,16}))?(?:-u(\d{1,16}))?)", re.ASCII
)
"""A checksum, if the ID has one, and the pin."""
_TIME = "%Y%m%dT%H%M%S.%f"
_YEARS = range(1970, 2200)
"""The years in which a time in microseconds is below 2^53."""


class RestoreId(Struct, frozen=True):
    """The identifier of one restore, which all nodes of the new cluster must share.

    Its random part distinguishes clusters restored from the same backup. Its timestamp puts the
    revisions of a later restore above those of an earlier one. The first node pins the ID to the
    state that it restored, so that no other node can restore another one. A checksum of the whole
    ID stands before the pin, whose last parts are optional, so an ID that is cut short is invalid.
    """

    text: str  # 20260131T235959.123456-1f2e3d4c: UTC and 32 random bits, followed by the pin
    time_us: int  # since 1970
    fingerprint: str = ""
    revision: int | None = None  # the point in a continuous backup
    highest_revision: int = 0  # the highest one in that backup's target, or in the replaced data
    users_ms: int | None = None  # the log time of the users, unless they are from the backup

    def pinned(
        self,
        fingerprint: str,
        point: tuple[int, int] | None,
        replaced_revision: int = 0,
        users_ms: int | None = None,
    ) -> RestoreId:
        """Add a pin. ``point`` is the revision and the highest revision of a continuous backup."""
        if point is None:
            revisions = f"-h{replaced_revision}" if replaced_revision else ""
        else:
            revisions = f"-r{point[0]}-h{max(point[1], replaced_revision)}"
        users = "" if users_ms is None else f"-u{users_ms}"
        pin = f"-{fingerprint}{revisions}{users}"
        return parse_restore_id(self.text + _checksum(self.text, pin) + pin)


def _checksum(start: str, pin: str) -> str:
    return f"-s{zlib.crc32((start + pin).encode()):08x}"


def fingerprint_of(backup: Backup, *, bump_revision: int, with_users: bool) -> str:
    """Return a short hash of a backup and the options that change what is restored from it."""
    inputs = f"{backup.head.cluster_id} {backup.digest} {bump_revision} {with_users}"
    return hashlib.sha256(inputs.encode()).hexdigest()[:8]


def new_restore_id(now_us: int, random_bits: int) -> RestoreId:
    """Create an id from the time and 32 random bits. Raises ValueError if the clock is far off."""
    now = _EPOCH + timedelta(microseconds=now_us)
    text = f"{now.strftime(_TIME)}-{random_bits:08x}"
    return RestoreId(text, _time_us(text, now))


def _time_us(text: str, time: datetime) -> int:
    """Return the time of the restore id ``text``. Raises ValueError if it is far off."""
    if time.year not in _YEARS:
        raise ValueError(
            f"{text!r} is dated {time.year}; correct the clock of the machine that created it"
        )
    return (time - _EPOCH) // _MICROSECOND


def parse_restore_id(text: str) -> RestoreId:
    """Parse the text form of a pinned restore id. Raises ValueError."""
    form = _FORM.match(text)
    pin = _PIN.fullmatch(text, form.end()) if form else None
    if form is None or pin is None:
        example = "20260131T235959.123456-1f2e3d4c-s5e6f7a8b-9a8b7c6d"
        raise ValueError(f"{text!r} is not a restore id such as {example}")
    checksum, whole_pin, fingerprint, revision, highest, users_ms = pin.groups("")
    if checksum and checksum != _checksum(form[0], whole_pin):
        raise ValueError(f"{text!r} is not a restore id, because it is cut short or mistyped")
    return RestoreId(
        text,
        time_us=_time_us(text, datetime.strptime(form[1], _TIME).replace(tzinfo=UTC)),
        fingerprint=fingerprint,
        revision=int(revision) if revision else None,
        highest_revision=int(highest or 0),
        users_ms=int(users_ms) if users_ms else None,
    )


# --- Loading ---------------------------------------------------------------------------------


class LogEnd(Struct, frozen=True):
    """How the log of a data directory ends.

    Entries after ``committed_index`` were not known to be committed. ``damage`` says why later
    entries may be missing, and is "" if the log was read to its end.
    """

    committed_index: int
    damage: str


class Backup(Struct, frozen=True):
    """A backup that has been fully read, verified and loaded.

    ``cluster_uid`` and ``history`` are apart from the machine, because replaying a continuous
    backup replaces that with one that has only keys, leases and users.
    """

    head: Head
    machine: StateMachine
    size_bytes: int
    digest: str  # hexadecimal SHA-256 of the contents
    warnings: tuple[str, ...] = ()  # what was not carried over from etcd, or is damaged
    cluster_uid: str = ""
    history: frozenset[str] = frozenset()  # see kvorum.restore.in_place.lineage
    log_end: LogEnd | None = None  # set for a data directory
    full_revision: int | None = None  # of the full backup, if its segments have no declarations
    users_at: tuple[int, int] = (0, 0)  # the revision and index at the end of a continuous backup
    users_doubt: str = ""  # why its users must not be restored by default

    @property
    def is_from_etcd(self) -> bool:
        return self.head is ETCD_HEAD

    @property
    def damage(self) -> str:
        """Why the last writes of a data directory may be missing, or ""."""
        return "" if self.log_end is None else self.log_end.damage


class Download:
    """A read-only, forward-only file over a download, to read a backup without storing it.

    It is its own opener, for any path, and can be read only once.
    """

    def __init__(self, parts: Iterator[bytes], size_bytes: int) -> None:
        self._parts = parts
        self._size_bytes = size_bytes
        self._held = bytearray()  # bytes that the scan may still request
        self._offset = 0  # offset of the first byte in _held
        self._taken_bytes = 0

    def open_to_read(self, _path: Path) -> Download:
        return self

    def size_bytes(self) -> int:
        return self._size_bytes

    def read(self, offset: int, size_bytes: int) -> bytes:
        assert offset >= self._offset, "a scan never goes back"
        del self._held[: offset - self._offset]
        self._offset = offset
        while len(self._held) < size_bytes and self._take():
            pass
        return bytes(self._held[:size_bytes])

    def _take(self) -> bool:
        part = next(self._parts, b"")
        self._held += part
        self._taken_bytes += len(part)
        return bool(part)

    def drain(self) -> None:
        """Read the rest of the download. Raise SnapshotDamaged if its size is not as announced."""
        while self._take():
            pass
        if self._taken_bytes != self._size_bytes:
            raise SnapshotDamaged(f"{self._taken_bytes - self._size_bytes} bytes follow its end")

    def close(self) -> None:
        """Do nothing: the caller that opened the download closes it."""


class BackupLoader:
    """An incremental loader that verifies an uncompressed kvorum backup block by block."""

    def __init__(self, fs: Opener, path: Path) -> None:
        """Open the backup and read its header. Raises the same errors as :func:`load_backup`."""
        self._path = path
        self.scan = BackupScan(fs, path)
        self._restore = Restore()
        self._digest = hashlib.sha256()

    def step(self) -> bytes | None:
        """Load the next block and return it, or return None at the end of the file."""
        block = self.scan.next_block()
        if block is not None:
            with _errors_with(self._path):
                self._restore.add(block)
            self._digest.update(hashlib.sha256(block).digest())
        return block

    def finish(self) -> Backup:
        """Return the loaded backup. Call this after ``step`` has returned None."""
        with _errors_with(self._path):
            machine = self._restore.finish()
        head = self.scan.head
        if machine.applied_index != head.last.index:
            raise SnapshotDamaged(
                f"{self._path}: it ends with entry {head.last.index}, but holds the state of entry "
                f"{machine.applied_index}"
            )
        backup = Backup(head, machine, self.scan.size_bytes, self._digest.hexdigest())
        history = machine.restore_history | {head.cluster_id}
        return replace(backup, cluster_uid=machine.cluster_uid, history=history)


@contextmanager
def _errors_with(path: Path) -> Iterator[None]:
    try:
        yield
    except SnapshotDamaged as damage:
        raise SnapshotDamaged(f"{path}: {damage}") from damage


_GZIP = b"\x1f\x8b"
_ZIP = b"PK\3\4"
_START_BYTES = 512
"""Enough to recognize every format, including tar."""
_OTHER_FORMATS = {
    rb"\xfd7zXZ|\x28\xb5\x2f\xfd|BZh": "compressed with xz, zstd or bzip2; decompress it first",
    rb"(?!KVORUM).{257}ustar": "a tar archive; extract the snapshot first",
    rb"KVORUMC": "a segment of a continuous backup; pass its directory instead",
}
_CHUNK_BYTES = 1 << 20
_UNPACKED_BYTES = 2 << 30
_RATIO_MAX = 200
"""An etcd snapshot above ``_UNPACKED_BYTES``, etcd's default quota, may be this much compressed."""
_UNUSED_BYTES_MAX = 64 << 20
"""The space allowed after etcd's last page. etcd extends ``member/snap/db`` in steps of 16 MiB."""


def load_backup(
    fs: Opener,
    path: Path,
    progress: Progress,
    *,
    scratch: Path | None = None,
    check_hash: bool = True,
) -> Backup:
    """Load and verify a backup in any supported format. Raises SnapshotDamaged or OSError.

    etcd snapshots need random access and archives a local file, so they may be copied to an unnamed
    file in ``scratch``, by default the temporary directory. ``check_hash`` applies to etcd's hash.
    """

    def load_etcd(database: BinaryIO, report: Progress) -> Backup:
        with _errors_with(path):
            machine, digest, warnings = read_snapshot(database, report, check_hash=check_hash)
        return Backup(ETCD_HEAD, machine, size_bytes, digest, warnings)

    with ExitStack() as stack:
        reader = stack.enter_context(closing(fs.open_to_read(path)))
        size_bytes = reader.size_bytes()
        start = reader.read(0, _START_BYTES)
        is_packed = start.startswith((_GZIP, _ZIP))
        if not is_packed and not is_etcd_snapshot(start):
            return _load_kvorum(fs, path, start, progress)
        is_local = isinstance(reader, OsReader)
        opened = path.open("rb") if is_local else _spooled(chunks_of(reader), scratch)
        file = stack.enter_context(opened)
        if not is_packed:
            return load_etcd(file, progress)
        content = Download(stack.enter_context(closing(_unpacked(file, path))), size_bytes)
        start = content.read(0, _START_BYTES)
        if not is_etcd_snapshot(start):
            return _load_kvorum(content, path, start, lambda *_: progress(file.tell(), size_bytes))
        # Decompressing is the first half of the progress, and loading the second.
        chunks = _limited(chunks_of(content), path, database_bytes(start), size_bytes)
        chunks = reporting(chunks, lambda _: progress(file.tell(), 2 * size_bytes))
        unpacked = stack.enter_context(_spooled(chunks, scratch))
        return load_etcd(unpacked, lambda done, total: progress(total + done, 2 * total))


def _load_kvorum(fs: Opener, path: Path, start: bytes, progress: Progress) -> Backup:
    for signature, advice in _OTHER_FORMATS.items():
        if re.match(signature, start, re.DOTALL):
            raise SnapshotDamaged(f"{path}: it is {advice}")
    loading = BackupLoader(fs, path)
    with closing(loading.scan) as scan:
        while loading.step() is not None:
            progress(scan.offset, scan.size_bytes)
        backup = loading.finish()
    progress(backup.size_bytes, backup.size_bytes)
    return backup


def chunks_of(reader: Reader) -> Iterator[bytes]:
    for offset in count(0, _CHUNK_BYTES):
        if not (chunk := reader.read(offset, _CHUNK_BYTES)):
            return
        yield chunk


def _unpacked(file: BinaryIO, path: Path) -> Generator[bytes]:
    """Decompress a gzip file, or the only file in a zip archive, a bounded chunk at a time."""
    is_gzip = file.read(len(_GZIP)) == _GZIP
    file.seek(0)
    try:
        with gzip.GzipFile(fileobj=file, mode="rb") if is_gzip else _only_member(file) as content:
            yield from iter(partial(content.read, _CHUNK_BYTES), b"")
    except (
        *(gzip.BadGzipFile, zipfile.BadZipFile, zlib.error, EOFError),
        *(ValueError, OverflowError, RuntimeError),  # corrupt or encrypted zip archives
    ) as error:
        reason = str(error) or "it is truncated"
        raise SnapshotDamaged(f"{path}: it cannot be decompressed: {reason}") from error


def _only_member(file: BinaryIO) -> IO[bytes]:
    if not zipfile.is_zipfile(file):
        raise ValueError("it is truncated, or its directory is damaged")
    archive = zipfile.ZipFile(file)
    members = [
        member
        for member in archive.infolist()
        if not member.filename.endswith("/") and not member.filename.startswith("__MACOSX/")
    ]
    if len(members) != 1:
        raise ValueError(f"it contains {len(members)} files; extract the snapshot first")
    # zipfile does not limit the output of a single read with any other method.
    if members[0].compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
        raise ValueError("only the deflate method is supported; extract the snapshot first")
    if not 0 <= members[0].header_offset < file.seek(0, 2):
        raise ValueError("its directory is damaged")
    return archive.open(members[0])


def _limited(
    chunks: Iterable[bytes], path: Path, declared_bytes: int, packed_bytes: int
) -> Iterator[bytes]:
    """Yield the chunks of a decompressed etcd snapshot, unless it is implausibly large."""
    bomb = SnapshotDamaged(
        f"{path}: it looks like a decompression bomb: {packed_bytes} bytes expand to far more, "
        f"with a database of {declared_bytes} bytes. If you trust it, decompress it first"
    )
    if declared_bytes > max(_UNPACKED_BYTES, _RATIO_MAX * packed_bytes):
        raise bomb
    left_bytes = declared_bytes + _UNUSED_BYTES_MAX
    for chunk in chunks:
        left_bytes -= len(chunk)
        if left_bytes < 0:
            raise bomb
        yield chunk


@contextmanager
def _spooled(chunks: Iterable[bytes], directory: Path | None) -> Iterator[BinaryIO]:
    """Copy the chunks to a file without a name, which disappears even if the process is killed."""
    with ExitStack() as stack:
        try:
            file = stack.enter_context(TemporaryFile(dir=directory))
            file.writelines(chunks)
            file.seek(0)
        except OSError as error:
            with suppress(OSError):  # Closing flushes, which fails again on a full disk.
                stack.close()
            where = directory or f"{gettempdir()} (TMPDIR)"
            raise OSError(error.errno, f"{error.strerror}, while copying it to {where}") from error
        yield file


# --- Data directories ------------------------------------------------------------------------

_ATTEMPTS_MAX = 10


def load_directory(
    fs: FileSystem, path: Path, progress: Progress, *, is_last_copy: bool = False
) -> Backup:
    """Load the state after all readable entries in a data directory, which is not modified.

    As in ``kvorum recover``, entries count even if they are not known to be committed. The caller
    must check ``damage``. Raises DataDirectoryError, SnapshotDamaged or OSError.
    """
    # The files of a running node change, so a fault counts only if the next attempt finds it too.
    last_fault = ""
    for _ in range(_ATTEMPTS_MAX):
        try:
            data = surviving_data(fs, path, is_last_copy=is_last_copy)
            if data.log.damage in ("", last_fault):
                return _replayed(fs, path, data, progress)
            last_fault = data.log.damage
        except FileNotFoundError as gone:
            if str(gone) == last_fault:
                raise
            last_fault = str(gone)
    raise DataDirectoryError(f"{path} changes too fast to be read. Stop its node, and try again.")


def _replayed(fs: FileSystem, path: Path, data: SurvivingData, progress: Progress) -> Backup:
    identity = data.identity
    log = data.log
    if data.last == ORIGIN:
        reasons = " ".join([f"{log.damage or 'its log is empty'}.", *data.warnings])
        raise DataDirectoryError(f"{path} has no readable data: {reasons}")
    if data.snapshot is None:
        machine = StateMachine()
        membership = _membership_of(identity.members)
        size_bytes = 0
    else:
        base = load_backup(fs, data.snapshot, progress)
        machine = base.machine
        membership = base.head.membership
        size_bytes = base.size_bytes
    for entry in log.entries:
        try:
            membership = _apply(machine, entry) or membership
        except ValueError as error:
            raise DataDirectoryError(
                f"{path}: entry {entry.index} cannot be applied: {error}"
            ) from error
        size_bytes += len(entry.data)
    # Members whose logs end with the same entry get the same digest, whatever their snapshots.
    state = f"{identity.cluster_id} {data.last.term}.{data.last.index} {machine.state_hash}"
    # A restored node may not have replicated its UID and origin yet.
    cluster_uid = machine.cluster_uid or identity.inherited_uid
    history = machine.restore_history | {identity.cluster_id}
    if identity.restore_origin:
        history |= {identity.restore_origin}
    return Backup(
        Head(identity.cluster_id, data.last, membership),
        machine,
        size_bytes,
        hashlib.sha256(state.encode()).hexdigest(),
        warnings=tuple(data.warnings),
        cluster_uid=cluster_uid,
        history=history,
        log_end=LogEnd(log.commit, log.damage),
    )


def _apply(machine: StateMachine, entry: Entry) -> Membership | None:
    """Apply a log entry, and return its membership if it has one. Raises ValueError."""
    if entry.kind is EntryKind.MEMBERSHIP:
        membership = decode_membership(entry.data)
        machine.apply_membership(entry.index, membership.members)
        return membership
    if entry.kind is EntryKind.COMMANDS:
        machine.apply(entry.index, entry.data)
    elif entry.kind is EntryKind.LEVEL:
        machine.apply_level(entry.index, decode_level(entry.data))
    else:
        machine.apply_noop(entry.index)
    return None


def _membership_of(voters: Iterable[str]) -> Membership:
    return Membership(tuple(map(NodeId, sorted(voters))))


def survivor_backup(fs: FileSystem, path: Path, members: Sequence[str]) -> Backup:
    """Return the state that ``kvorum recover`` keeps. Its header lists ``members``.

    Raises as :func:`load_directory`, and also if damage hides the end of the log.
    """
    backup = load_directory(fs, path, lambda _done, _total: None, is_last_copy=True)
    if backup.damage:
        export = in_backticks("kvorum", "export", *option("--from", str(path)))
        raise DataDirectoryError(
            f"{backup.damage}. Use another node's data. {export} reads the keys from before the "
            "damage."
        )
    return replace(backup, head=replace(backup.head, membership=_membership_of(members)))


def write_snapshot(
    fs: FileSystem, path: Path, head: Head, machine: StateMachine, *, with_past: bool
) -> None:
    """Write a state to a new snapshot file, which is also a backup. Raises OSError."""
    with (
        closing(machine.freeze(with_past=with_past)) as frozen,
        closing(SnapshotWriter(fs, path, head)) as writer,
    ):
        for block in frozen.blocks():
            writer.write(block)
        writer.finish()


# --- Restoring -------------------------------------------------------------------------------


class Restored(Struct, frozen=True, rename="camel"):
    """A summary of the restored cluster's initial state, and the JSON result of a restore."""

    node: str
    data_dir: str
    cluster_id: str
    restore_id: str
    former_cluster_id: str
    members: tuple[str, ...]
    keys: int
    users: int
    revision: int
    former_revision: int
    retained_prefixes: tuple[str, ...] = ()


def restore_backup(
    fs: FileSystem,
    backup: Backup,
    data_dir: Path,
    *,
    node_id: str,
    address: str,
    members: Sequence[str],
    uid: str,
    bump_revision: int,
    restore_id: RestoreId,
    with_users: bool,
    segment_bytes: int,
    on_written: Callable[[int], None] = lambda _size_bytes: None,
) -> Restored:
    """Write a loaded backup into ``data_dir``, for the member at ``address`` of a new cluster.

    All ``members`` start as voters. Request outcomes are discarded, and so is the history
    outside of declared prefixes. No revision that a client may have seen is reused.
    Users, roles and service tokens are those of ``backup.machine``. Without ``with_users``,
    authentication is disabled. All members must be restored with the same options.

    This modifies ``backup.machine``. ``on_written`` receives the bytes written so far. Raises
    DataDirectoryError, after which no node can start from the directory.
    """
    machine = backup.machine
    former_revision = backup.machine.revision
    highest = max(former_revision, restore_id.highest_revision)
    revision = first_revision(highest, bump_revision, restore_id.time_us)
    # The id covers every input, so members with different state, or from different restores, reject
    # each other. That includes the revision, because releases may compute it differently.
    last = backup.head.last
    inputs = ["restored", backup.head.cluster_id, backup.digest, f"{last.term}.{last.index}"]
    inputs += [str(bump_revision), restore_id.text, str(revision), *sorted(members)]
    if not with_users:
        inputs.append("without users")
    declarations = machine.declarations
    # Releases that drop the declarations must get another cluster ID.
    inputs += declaration_entries(declarations)
    cluster_id = hashlib.sha256("\n".join(inputs).encode()).hexdigest()[:16]
    voters = tuple(NodeId(member) for member in sorted(members))
    head = Head(cluster_id, last, Membership(voters))
    machine.rebase(revision - former_revision, {} if with_users else {USERS: AuthState()})
    identity = Identity(format_at(machine.level), node_id, address, uid, cluster_id, ())
    origin = RestoreOrigin(cluster_id, revision, backup.head.cluster_id, former_revision)
    identity = replace(
        identity, inherited_uid=inherited_uid(backup, members), restore_origin=str(origin)
    )
    with closing(machine.freeze()) as frozen:
        blocks = reporting(frozen.blocks(), on_written)
        restore_directory(fs, data_dir, identity, head, blocks, segment_bytes=segment_bytes)
    return Restored(
        node_id,
        str(data_dir),
        cluster_id,
        restore_id.text,
        backup.head.cluster_id,
        voters,
        machine.key_count,
        len(machine.users.users),
        machine.revision,
        former_revision,
        retained_prefixes(machine),
    )


def retained_prefixes(machine: StateMachine) -> tuple[str, ...]:
    """Return the prefixes whose declarations a restore keeps."""
    prefixes = [declaration.prefix for declaration in machine.declarations]
    return tuple(prefix.decode(errors="backslashreplace") for prefix in prefixes)


def inherited_uid(backup: Backup, members: Sequence[str]) -> str:
    """Return the UID of the restored cluster, by which clients recognize it.

    A cluster that shares no peer address with the original may be a copy that runs beside it, so it
    gets a suffix. A backup without a UID passes on its cluster ID, which clients also know.
    """
    uid = backup.cluster_uid or backup.head.cluster_id
    if any(backup.head.membership.at_address(address) for address in members):
        return uid
    return f"{uid.partition('.')[0]}.{bootstrap_cluster_id(members)[:8]}"


def first_revision(highest_revision: int, bump_revision: int, time_us: int) -> int:
    """Return the restored cluster's first revision, which is derived from the restore time.

    It is the time in ticks, or in microseconds if it needs more than 14 digits anyway. A cluster
    that was restored earlier cannot have reached it unless it sustained over 100,000 revisions per
    second. Whatever the clock says, it is at least ``bump_revision`` above ``highest_revision``,
    the highest one that clients are known to have seen.
    """
    least = highest_revision + bump_revision
    revision = max(least, (time_us - _TICKS_SINCE_US) // _TICK_US)
    if revision > _SHORT_MAX:
        revision = max(least, time_us)
    if revision > REVISION_MAX:
        raise DataDirectoryError(
            f"cannot raise the backup's revision {highest_revision} to {revision}: the maximum is "
            f"{REVISION_MAX}. Use a smaller --bump-revision."
        )
    return revision
