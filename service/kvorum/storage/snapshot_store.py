"""The snapshot directory: creating, receiving, sending and removing snapshot files.

``SnapshotFiles`` manages the directory with blocking calls. ``Snapshots`` implements the
``SnapshotStore`` port on top of it. It runs every operation as a job on one worker, so operations
never overlap and the event loop never waits for the disk. A failure affects only that snapshot, not
the log.

A backup is a snapshot file without a name. After its last download, it is freed in steps: on a file
system that is mounted with ``discard``, the log's next sync waits for all that was freed at once.
"""

import asyncio
import errno
from asyncio import Future
from collections import Counter, deque
from collections.abc import AsyncGenerator, Callable, Iterable, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from operator import attrgetter
from pathlib import Path

from kvorum.errors import SnapshotDamaged
from kvorum.raft.membership import Membership
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import EntryId
from kvorum.storage.cgroup import available_bytes
from kvorum.storage.fs import (
    TEMPORARY_SUFFIX,
    File,
    FileSystem,
    Reader,
    SequentialFile,
    make_directory_synced,
)
from kvorum.storage.layout import IDENTITY
from kvorum.storage.snapshot_file import (
    ForeignFile,
    Head,
    MemoryFile,
    SnapshotEncoder,
    SnapshotScan,
    SnapshotWriter,
    parse_name,
    snapshot_name,
    valid_prefix,
    verify,
)
from kvorum.storage.worker import SpaceReclaimer, Worker

SUFFIX = ".snap"
PART_SUFFIX = ".part"
KEPT = 2
_last_entry = attrgetter("last")


def snapshot_path(directory: Path, snapshot: Snapshot) -> Path:
    """Return the path of a completed snapshot."""
    return directory / (snapshot_name(snapshot) + SUFFIX)


class SnapshotFiles:
    """The files in the snapshot directory. All methods block.

    ``kept`` holds the two newest snapshots, oldest first. It is replaced rather than mutated, so
    other threads may read it. ``unreadable`` has the errors of those that could not be read.
    """

    def __init__(
        self, fs: FileSystem, directory: Path, cluster_id: str, former_ids: Sequence[str] = ()
    ) -> None:
        """Find the snapshots in ``directory`` by reading their headers. No file is changed.

        Snapshots of the clusters in ``former_ids`` are accepted too. Raises ForeignFile or OSError.
        """
        self.fs = fs
        self.directory = directory
        self.cluster_id = cluster_id
        self.cluster_ids = (cluster_id, *former_ids)
        self.warnings: list[str] = []
        self.unreadable: dict[EntryId, OSError] = {}
        found = (self._read_header(name) for name in sorted(fs.names(directory)))
        valid = sorted((snapshot for snapshot in found if snapshot is not None), key=_last_entry)
        self.kept = tuple(valid[-KEPT:])
        self._surplus = valid[:-KEPT]

    def path_of(self, snapshot: Snapshot) -> Path:
        return snapshot_path(self.directory, snapshot)

    def temporary_path(self, last: EntryId) -> Path:
        """Return the path of a snapshot that is being written."""
        return self.directory / f"{last.index:016x}-{last.term:016x}{SUFFIX}{TEMPORARY_SUFFIX}"

    def part_path(self, snapshot: Snapshot) -> Path:
        """Return the path of a snapshot that is being received."""
        return self.directory / (snapshot_name(snapshot) + PART_SUFFIX)

    def restore_directory(self) -> None:
        """Create the directory again if it was removed, as cleaners do with empty directories."""
        is_data_directory = self.fs.exists(self.directory.parent / IDENTITY)
        if is_data_directory and not self.fs.exists(self.directory):
            make_directory_synced(self.fs, self.directory)

    def scan(self, snapshot: Snapshot) -> SnapshotScan:
        """Open a stored snapshot for verified reading. Raises SnapshotDamaged or OSError."""
        is_kept = snapshot in self.kept
        path = self.path_of(snapshot) if is_kept else self.part_path(snapshot)
        return SnapshotScan(self.fs, path, self.cluster_ids, snapshot)

    def write(self, head: Head, blocks: Iterable[bytes]) -> Snapshot:
        """Write and store a new snapshot file. Raises OSError, or any error from ``blocks``."""
        path = self.temporary_path(head.last)
        with closing(SnapshotWriter(self.fs, path, head)) as writer:
            for block in blocks:
                writer.write(block)
            snapshot = writer.finish()
        self.adopt(path, snapshot)
        return snapshot

    def adopt(self, unnamed: Path, snapshot: Snapshot) -> None:
        """Durably rename a finished snapshot file to its final name, and remove old snapshots."""
        self.fs.rename(unnamed, self.path_of(snapshot))
        self.fs.sync_directory(self.directory)
        others = [kept for kept in self.kept if kept != snapshot]
        self.kept = tuple(sorted([*others, snapshot], key=_last_entry)[-KEPT:])
        self.drop_others()

    def mark_corrupt(self, snapshot: Snapshot) -> None:
        """Stop using a damaged snapshot. Its file is removed with the next old snapshots."""
        self.kept = tuple(kept for kept in self.kept if kept != snapshot)

    def remove_stale_files(self) -> None:
        """Remove temporary files, surplus snapshots, and all but the newest partial download.

        Damaged files stay for inspection until the next snapshot is complete.
        """
        self.drop_old_parts()
        names = self.fs.names(self.directory)
        parts = sorted(name for name in names if name.endswith(PART_SUFFIX))
        for name in names:
            if name.endswith(TEMPORARY_SUFFIX) or name in parts[:-1]:
                self.fs.remove(self.directory / name)
        for snapshot in self._surplus:
            self.fs.remove(self.path_of(snapshot))
        self._surplus = []

    def drop_others(self) -> None:
        """Remove all snapshot files except those in ``kept``. The directory is not synced."""
        names = {self.path_of(kept).name for kept in self.kept}
        for name in self.fs.names(self.directory):
            if _named(name) is not None and name not in names:
                self.fs.remove(self.directory / name)
        self._surplus = []

    def drop_old_parts(self) -> None:
        """Remove partially received snapshots that are not newer than the newest complete one."""
        for name in self.fs.names(self.directory):
            if self.is_old_part(name):
                self.fs.remove(self.directory / name)

    def is_old_part(self, name: str) -> bool:
        """Return whether a file is a partial snapshot no newer than the newest complete one."""
        part = parse_name(name.removesuffix(PART_SUFFIX)) if name.endswith(PART_SUFFIX) else None
        return part is not None and bool(self.kept) and part[0] <= self.kept[-1].last

    def _read_header(self, name: str) -> Snapshot | None:
        """Describe a snapshot file from its header. If it is damaged, warn and return None."""
        named = _named(name)
        if named is None:
            return None
        last, checksum = named
        try:
            scan = SnapshotScan(self.fs, self.directory / name, self.cluster_ids)
        except ForeignFile:
            raise
        except SnapshotDamaged as damage:
            self.warnings.append(f"{damage}. It is not used.")
            return None
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            # A bad sector. The other snapshot and the log may be enough.
            path, self.unreadable[last] = self.directory / name, error
            self.warnings.append(f"{path}: cannot be read: {error.strerror}. It is not used.")
            return None
        scan.close()
        if scan.head.last != last:
            self.warnings.append(f"{scan.path}: its name and header differ. It is not used.")
            return None
        return Snapshot(last, scan.head.membership, scan.size_bytes, checksum)


def _named(name: str) -> tuple[EntryId, int] | None:
    """Parse the last entry and the checksum from a ``.snap`` file name, or return None."""
    return parse_name(name.removesuffix(SUFFIX)) if name.endswith(SUFFIX) else None


AHEAD_BYTES = 1 << 20
"""Bytes read per worker job. A job per block would make the two threads wait for each other."""
FREE_STEP_BYTES = 8 << 20
"""The bytes of a backup's file that one worker job frees."""

type OnInstall = Callable[[EntryId], None]
"""Runs on the worker with a received snapshot's last entry, before a restart can find that file."""


def open_snapshots(
    fs: FileSystem,
    directory: Path,
    worker: Worker,
    cluster_id: str,
    *,
    reclaimer: SpaceReclaimer | None = None,
    on_install: OnInstall = lambda _last: None,
) -> Snapshots:
    """Open the snapshot directory. Call ``remove_stale_files`` once the node is sure to start.

    This blocks. Raises ForeignFile for a snapshot of another cluster or format, or OSError.
    """
    make_directory_synced(fs, directory)
    fs.sync_directory(directory)  # An earlier process may have died before syncing it.
    files = SnapshotFiles(fs, directory, cluster_id)
    return Snapshots(files, worker, reclaimer or SpaceReclaimer(), on_install)


class Snapshots:
    """The on-disk ``SnapshotStore``. See that protocol for the methods' contracts.

    It is used by one event loop. The caller owns the worker and closes it.
    """

    def __init__(
        self, files: SnapshotFiles, worker: Worker, reclaimer: SpaceReclaimer, on_install: OnInstall
    ) -> None:
        self._files = files
        self._worker = worker
        self._readers = _Readers(files)
        self._inbound = _Inbound(files, reclaimer, on_install)
        self._reclaimer = reclaimer
        reclaimer.on_disk_full(partial(worker.submit, self._reclaim))

    @property
    def kept(self) -> Sequence[Snapshot]:
        """The two newest snapshots, oldest first."""
        return self._files.kept

    @property
    def newest(self) -> Snapshot | None:
        kept = self._files.kept
        return kept[-1] if kept else None

    @property
    def oldest(self) -> Snapshot | None:
        kept = self._files.kept
        return kept[0] if len(kept) > 1 else None

    @property
    def warnings(self) -> list[str]:
        """Messages for the operator about damaged snapshot files."""
        return self._files.warnings

    def create(self, last: EntryId, membership: Membership, *, keep: bool = True) -> _Sink:
        return _Sink(
            Head(self._files.cluster_id, last, membership),
            is_kept=keep,
            files=self._files,
            worker=self._worker,
            reclaimer=self._reclaimer,
            inbound=self._inbound,
            readers=self._readers,
        )

    def create_in_memory(self, last: EntryId, membership: Membership) -> _MemorySink:
        head = Head(self._files.cluster_id, last, membership)
        return _MemorySink(self._worker, self._readers, head)

    async def load(self, snapshot: Snapshot) -> AsyncGenerator[bytes]:
        """Yield a snapshot's blocks, reading ahead and letting other tasks run between blocks."""
        loading: _Loading | None = None
        upcoming: Future[list[bytes]] | None = None
        try:
            start = partial(_Loading, self._files, self._reclaimer, snapshot)
            loading = await self._worker.submit(start)
            upcoming = self._worker.submit(loading.next_blocks)
            while blocks := await upcoming:
                upcoming = self._worker.submit(loading.next_blocks)
                for block in blocks:
                    yield block
                    await asyncio.sleep(0)
        except SnapshotDamaged:
            await self.mark_corrupt(snapshot)
            raise
        finally:
            if upcoming is not None:
                upcoming.cancel()
            if loading is not None:
                await self._worker.submit(loading.close)

    def check(self, snapshot: Snapshot) -> Future[None]:
        return self._worker.submit(partial(self._check, snapshot))

    def read(self, snapshot: Snapshot, offset: int, size_bytes: int) -> Future[bytes]:
        return self._worker.submit(partial(self._readers.read, snapshot, offset, size_bytes))

    def release_snapshot(self, snapshot: Snapshot) -> None:
        self._submit_and_free(partial(self._readers.leave, snapshot))

    def _submit_and_free(self, job: Callable[[], bool]) -> None:
        """Run a job that returns whether backups are left to free, and then free those.

        Each step is a job of its own, so other jobs wait for at most one. A step frees more than
        a job writes, so the next snapshot or backup needs no additional space.
        """

        def on_done(done: Future[bool]) -> None:
            if not done.cancelled() and done.result():
                self._submit_and_free(self._readers.free_step)

        self._worker.submit(job).add_done_callback(on_done)

    def received(self, snapshot: Snapshot) -> Future[int]:
        return self._worker.submit(partial(self._inbound.size_bytes, snapshot))

    def receive(self, snapshot: Snapshot, offset: int, data: bytes) -> Future[int]:
        return self._worker.submit(partial(self._inbound.add, snapshot, offset, data))

    def complete(self, snapshot: Snapshot) -> Future[None]:
        return self._worker.submit(partial(self._inbound.complete, snapshot))

    def adopt(self, snapshot: Snapshot) -> Future[bool]:
        return self._worker.submit(partial(self._inbound.adopt, snapshot))

    def discard(self, snapshot: Snapshot) -> Future[None]:
        return self._worker.submit(partial(self._inbound.discard, snapshot))

    def mark_corrupt(self, snapshot: Snapshot) -> Future[None]:
        return self._worker.submit(partial(self._mark_corrupt, snapshot))

    def remove_stale_files(self) -> Future[None]:
        """Remove the temporary and surplus snapshot files that a crash left behind."""
        return self._worker.submit(self._files.remove_stale_files)

    async def close(self) -> None:
        """Finish the queued jobs and close all files."""
        await self._worker.submit(self._readers.close_all)
        await self._worker.submit(self._inbound.close)

    # --- Jobs that run on the worker ------------------------------------------------------

    def _reclaim(self) -> None:
        """Free disk space for the WAL: drop partially received snapshots and close deleted ones."""
        try:
            self._inbound.forget()
            self._readers.close_removed()
        finally:
            self._reclaimer.release()

    def _check(self, snapshot: Snapshot) -> None:
        files = self._files
        path, check = files.path_of(snapshot), self._reclaimer.check
        verify(files.fs, path, snapshot, files.cluster_ids, check)
        self._readers.join(snapshot)

    def _mark_corrupt(self, snapshot: Snapshot) -> None:
        self._readers.close(snapshot)
        self._files.mark_corrupt(snapshot)
        self._inbound.discard(snapshot)


class _Loading:
    """A snapshot that is being loaded. It is used only on the worker thread.

    A received snapshot occupies disk space until this is closed.
    """

    def __init__(self, files: SnapshotFiles, reclaimer: SpaceReclaimer, snapshot: Snapshot) -> None:
        self._scan = files.scan(snapshot)
        self._left = iter(self._scan.next_block, None)
        self._reclaimer = reclaimer
        reclaimer.acquire()

    def next_blocks(self) -> list[bytes]:
        """Read about ``AHEAD_BYTES`` of blocks. Return an empty list at the end."""
        self._reclaimer.check()
        blocks: list[bytes] = []
        remaining_bytes = AHEAD_BYTES
        for block in self._left:
            blocks.append(block)
            remaining_bytes -= len(block)
            if remaining_bytes <= 0:
                break
        return blocks

    def close(self) -> None:
        try:
            self._scan.close()
        finally:
            self._reclaimer.release()


class _Sink:
    """The on-disk ``SnapshotSink``."""

    def __init__(
        self,
        head: Head,
        *,
        is_kept: bool,
        files: SnapshotFiles,
        worker: Worker,
        reclaimer: SpaceReclaimer,
        inbound: _Inbound,
        readers: _Readers,
    ) -> None:
        self._head = head
        self._is_kept = is_kept
        self._files = files
        self._worker = worker
        self._reclaimer = reclaimer
        self._inbound = inbound
        self._readers = readers
        self._path = files.temporary_path(head.last)
        self._writer: SnapshotWriter | None = None

    def write(self, block: bytes) -> Future[None]:
        return self._worker.submit(lambda: self._open().write(block))

    def finish(self) -> Future[Snapshot]:
        return self._worker.submit(self._finish_kept if self._is_kept else self._finish_temporary)

    def abort(self) -> Future[None]:
        return self._worker.submit(self._abort)

    def _open(self) -> SnapshotWriter:
        self._reclaimer.check()
        if self._writer is None:
            self._files.restore_directory()
            self._writer = SnapshotWriter(self._files.fs, self._path, self._head)
            self._reclaimer.acquire()
        return self._writer

    def _close(self) -> None:
        """Notify the space reclaimer that this snapshot file is no longer being written."""
        if self._writer is not None:
            self._writer = None
            self._reclaimer.release()

    def _finish_kept(self) -> Snapshot:
        """Finish the file, and let it replace the older of the two kept snapshots."""
        snapshot = self._open().finish()
        self._files.adopt(self._path, snapshot)
        self._close()
        self._inbound.drop_old()
        return snapshot

    def _finish_temporary(self) -> Snapshot:
        """Finish the file, and unlink it before it is read, so that a crash leaves nothing."""
        files, path = self._files, self._path
        snapshot = self._open().finish(is_temporary=True)
        with ExitStack() as on_failure:
            try:
                verify(files.fs, path, snapshot, files.cluster_ids, self._reclaimer.check)
                reader = on_failure.enter_context(closing(files.fs.open_to_read(path)))
                space = None
                if snapshot.size_bytes > FREE_STEP_BYTES:
                    file = on_failure.enter_context(closing(files.fs.open(path)))
                    space = _BackupSpace(file, snapshot.size_bytes)
            finally:
                # A file that keeps its name must never be truncated: a snapshot may reuse it.
                files.fs.remove(path)
                self._close()
            on_failure.pop_all()
        self._readers.add_open(snapshot, reader, space)
        return snapshot

    def _abort(self) -> None:
        try:
            if self._writer is not None:
                self._writer.close()
            if self._files.fs.exists(self._path):
                self._files.fs.remove(self._path)
        finally:
            self._close()


class _MemorySink:
    """The ``SnapshotSink`` of a temporary snapshot that does not touch the disk."""

    def __init__(self, worker: Worker, readers: _Readers, head: Head) -> None:
        self._worker = worker
        self._readers = readers
        self._file = MemoryFile(available_bytes)
        self._encoder = SnapshotEncoder(self._file, head)

    def write(self, block: bytes) -> Future[None]:
        return self._worker.submit(partial(self._encoder.write, block))

    def finish(self) -> Future[Snapshot]:
        return self._worker.submit(self._finish)

    def abort(self) -> Future[None]:
        return self._worker.submit(self._encoder.close)

    def _finish(self) -> Snapshot:
        snapshot = self._encoder.finish()
        self._readers.add_in_memory(snapshot, self._file)
        return snapshot


class _BackupSpace:
    """The disk space of an unlinked backup, which is held by a writable file."""

    def __init__(self, file: File, size_bytes: int) -> None:
        self._file = file
        self._size_bytes = size_bytes

    def free_step(self) -> bool:
        """Free the end of the file. Return False if only ``close`` is left to do."""
        self._size_bytes -= FREE_STEP_BYTES
        with suppress(OSError):  # Closing frees the rest, and nothing needs the content.
            self._file.truncate(self._size_bytes)
            self._file.sync()  # A journal would otherwise discard many steps in one commit.
            return self._size_bytes > FREE_STEP_BYTES
        return False

    def close(self) -> None:
        self._file.close()


class _Readers:
    """Reference-counted open files of snapshots that are being sent. Used only on the worker."""

    def __init__(self, files: SnapshotFiles) -> None:
        self._files = files
        self._open: dict[str, Reader] = {}
        self._in_memory: dict[str, MemoryFile] = {}
        self._count: Counter[str] = Counter()  # readers per snapshot
        self._in_use: dict[str, _BackupSpace] = {}  # of the large backups in ``_open``
        self._unused: deque[_BackupSpace] = deque()

    def join(self, snapshot: Snapshot) -> None:
        self.open(snapshot)
        self._count[snapshot_name(snapshot)] += 1

    def add_open(self, snapshot: Snapshot, reader: Reader, space: _BackupSpace | None) -> None:
        """Take ownership of a backup's open file, and increment its reference count."""
        name = snapshot_name(snapshot)
        if name in self._open:
            reader.close()  # The file that is already open has the same content.
            if space is not None:
                self._unused.append(space)
        else:
            self._open[name] = reader
            if space is not None:
                self._in_use[name] = space
        self._count[name] += 1

    def add_in_memory(self, snapshot: Snapshot, file: MemoryFile) -> None:
        """Serve a snapshot from ``file``, and increment its reference count."""
        name = snapshot_name(snapshot)
        self._in_memory.setdefault(name, file)
        self._count[name] += 1

    def leave(self, snapshot: Snapshot) -> bool:
        """Decrement a snapshot's reference count. Return whether ``free_step`` has work to do."""
        name = snapshot_name(snapshot)
        self._count[name] -= 1
        if self._count[name] <= 0:
            self.close(snapshot)
        return bool(self._unused)

    def free_step(self) -> bool:
        """Free a part of a backup that is no longer read. Return whether more is left."""
        if self._unused and not self._unused[0].free_step():
            self._unused.popleft().close()
        return bool(self._unused)

    def open(self, snapshot: Snapshot) -> Reader:
        name = snapshot_name(snapshot)
        if name not in self._open:
            self._open[name] = self._files.fs.open_to_read(self._files.path_of(snapshot))
        return self._open[name]

    def read(self, snapshot: Snapshot, offset: int, size_bytes: int) -> bytes:
        file = self._in_memory.get(snapshot_name(snapshot)) or self.open(snapshot)
        return file.read(offset, size_bytes)

    def close(self, snapshot: Snapshot) -> None:
        """Close a snapshot's file, regardless of its reference count."""
        self._count.pop(snapshot_name(snapshot), None)
        self._in_memory.pop(snapshot_name(snapshot), None)
        reader = self._open.pop(snapshot_name(snapshot), None)
        if reader is not None:
            reader.close()
        space = self._in_use.pop(snapshot_name(snapshot), None)
        if space is not None:
            self._unused.append(space)

    def close_removed(self) -> None:
        """Close deleted snapshot files to free their disk space. Further reads of them fail."""
        self._give_up_steps()
        self._files.restore_directory()
        names = self._files.fs.names(self._files.directory)
        for name in [name for name in self._open if name + SUFFIX not in names]:
            self._open.pop(name).close()

    def close_all(self) -> None:
        self._give_up_steps()
        while self._open:
            self._open.popitem()[1].close()

    def _give_up_steps(self) -> None:
        """Free the unused backups at once, and each other one as soon as its reader is closed."""
        for space in (*self._in_use.values(), *self._unused):
            space.close()
        self._in_use.clear()
        self._unused.clear()


class _Inbound:
    """The snapshot that is being received from the leader. It is used only on the worker.

    The file is synced only periodically; after a restart, the block checksums show how much of it
    is valid. It replaces no kept snapshot until ``adopt``, because an intact file may still hold a
    state that this release cannot read.
    """

    def __init__(
        self, files: SnapshotFiles, reclaimer: SpaceReclaimer, on_install: OnInstall
    ) -> None:
        self._files = files
        self._on_install = on_install
        self._reclaimer = reclaimer
        self._name = ""
        self._file: SequentialFile | None = None
        self._complete: Snapshot | None = None  # durable and verified

    def size_bytes(self, snapshot: Snapshot) -> int:
        if snapshot in self._files.kept:
            return snapshot.size_bytes
        file = self._reopened(snapshot)
        return 0 if file is None else file.size_bytes

    def add(self, snapshot: Snapshot, offset: int, data: bytes) -> int:
        if snapshot in self._files.kept:
            return snapshot.size_bytes
        file = self._reopened(snapshot)
        if offset != (0 if file is None else file.size_bytes):
            return 0 if file is None else file.size_bytes
        if offset + len(data) > snapshot.size_bytes:
            self.forget()
            raise SnapshotDamaged(
                f"{self._files.part_path(snapshot)}: received more bytes than the snapshot has"
            )
        try:
            self._reclaimer.check()
            file = file or self._created(snapshot)
            file.append(data)
        except OSError:
            self.forget()  # Free the space, in case the disk is full.
            raise
        return file.size_bytes

    def complete(self, snapshot: Snapshot) -> None:
        if snapshot in self._files.kept:
            return
        path = self._files.part_path(snapshot)
        file = self._reopened(snapshot)
        if file is None:
            raise SnapshotDamaged(f"{path}: nothing was received")
        try:
            file.sync()
            files = self._files
            verify(files.fs, path, snapshot, files.cluster_ids, self._reclaimer.check)
        except SnapshotDamaged, OSError:
            self.forget()  # A later sync would not write what a failed one lost.
            raise
        self._complete = snapshot

    def adopt(self, snapshot: Snapshot) -> bool:
        if snapshot in self._files.kept:
            return True
        path = self._files.part_path(snapshot)
        if not self._files.fs.exists(path):
            return False
        assert snapshot == self._complete, "only what was verified is adopted"
        self.close()
        self._on_install(snapshot.last)
        self._files.adopt(path, snapshot)
        return True

    def discard(self, snapshot: Snapshot) -> None:
        path = self._files.part_path(snapshot)
        if self._name == path.name:
            self.close()
        if self._files.fs.exists(path):
            self._files.fs.remove(path)

    def drop_old(self) -> None:
        """Remove the partially received snapshot if a newer snapshot has made it obsolete."""
        if self._files.is_old_part(self._name):
            self.close()
        self._files.drop_old_parts()

    def close(self) -> None:
        self._complete = None
        if self._file is not None:
            self._file.close()
            self._file = None

    def _reopened(self, snapshot: Snapshot) -> SequentialFile | None:
        """Open a partially received snapshot to append after its valid bytes, or return None."""
        fs, path = self._files.fs, self._files.part_path(snapshot)
        if self._file is not None and self._name == path.name:
            return self._file
        if not fs.exists(path):
            return None
        size_bytes = valid_prefix(fs, path, self._files.cluster_ids, self._reclaimer.check)
        self.close()
        self._name, self._file = path.name, SequentialFile(fs.open(path), size_bytes)
        return self._file

    def _created(self, snapshot: Snapshot) -> SequentialFile:
        self.forget()
        path = self._files.part_path(snapshot)
        self._name, self._file = path.name, SequentialFile(self._files.fs.create(path))
        return self._file

    def forget(self) -> None:
        """Remove all partially received snapshot files."""
        self.close()
        self._files.restore_directory()
        for name in self._files.fs.names(self._files.directory):
            if name.endswith(PART_SUFFIX):
                self._files.fs.remove(self._files.directory / name)
