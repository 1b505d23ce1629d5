"""The process's side of an automatic repair: running without a log, and setting data aside.

A node whose log is damaged starts all the same, quarantined and on empty scratch storage. It can
then report the damage through its probes and metrics, and ask its peers for a repair
(:mod:`kvorum.node.integrity.quarantine_rules`). Its files are not touched until they confirm it.
A node whose log is missing, or is not its own, starts in the same way, but waits for an operator.

The simulator calls the same functions, with its own file system and clock.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from pathlib import Path
from tempfile import mkdtemp

from kvorum.errors import CorruptLog, DataDirectoryError
from kvorum.node.integrity.quarantine import Quarantine
from kvorum.node.restrictions import RUNBOOK
from kvorum.node.transport_view import Assignment
from kvorum.storage.datadir import DataDirectory, Storage, open_scratch_directory
from kvorum.storage.fs import FileSystem, describe_error, remove_tree, used_bytes
from kvorum.storage.ownership import ForeignPart
from kvorum.storage.recovery import MissingLog
from kvorum.storage.repair import RepairFiles
from kvorum.storage.worker import Worker
from kvorum.util.sizes import size_text

_log = logging.getLogger("kvorum.node")


ALONE_S = 3.0
"""How long a node without OTHER_NODES waits for a peer. Members redial at least once a second."""


async def open_or_stand_in[T](
    directory: DataDirectory,
    open_in: Callable[[DataDirectory], Awaitable[Storage[T]]],
    stand_in: Callable[[DataDirectory, CorruptLog], AbstractContextManager[DataDirectory]],
    stack: ExitStack,
    *,
    auto_repair: bool,
) -> tuple[Storage[T], CorruptLog | None]:
    """Open the node's storage, and return it with the damage that was found in its log, if any.

    If the log is damaged, the storage is an empty one in the directory that ``stand_in`` provides,
    and ``stack`` closes that directory. Without ``auto_repair``, ``CorruptLog`` is raised instead.
    """
    try:
        return await open_in(directory), None
    except CorruptLog as damage:
        if not auto_repair:
            raise
        extra = {"file": damage.file, "offset": damage.offset, "why": damage.reason}
        _log.error(_headline(damage), extra=extra)
        return await open_in(stack.enter_context(stand_in(directory, damage))), damage


def _headline(damage: CorruptLog) -> str:
    if isinstance(damage, ForeignPart):
        return str(damage)
    return "the log is missing" if isinstance(damage, MissingLog) else "the log is damaged"


@contextmanager
def scratch_directory(directory: DataDirectory, damage: CorruptLog) -> Iterator[DataDirectory]:
    """Provide an empty, temporary stand-in for a damaged directory, or else raise ``damage``."""
    with ExitStack() as stack:
        try:
            path = Path(mkdtemp(prefix="kvorum-"))
            stack.callback(_remove_scratch, directory.fs, path)
            scratch = open_scratch_directory(directory.fs, path, directory.identity)
        except (OSError, DataDirectoryError) as error:
            _log.error("cannot repair this node without a temporary directory: %s", error)
            raise damage from error
        yield stack.enter_context(closing(scratch))


def _remove_scratch(fs: FileSystem, path: Path) -> None:
    try:
        remove_tree(fs, path)
    except OSError as error:
        _log.warning("cannot remove a temporary directory: %s", describe_error(error, path))


def open_repair_files(
    directory: DataDirectory,
    worker: Worker,
    damage: CorruptLog | None,
    *,
    auto_repair: bool,
    now_s: Callable[[], float],
) -> RepairFiles:
    """Read the directory's records of repairs. Raises DataDirectoryError."""
    try:
        return RepairFiles(
            directory.fs,
            directory.path,
            directory.identity.member_id,
            worker,
            is_enabled=auto_repair,
            now_s=now_s,
            check_disk=DiskCheck(directory).why_blocked,
            damage=damage,
        )
    except OSError as error:
        raise DataDirectoryError(
            f"{error.filename or directory.path} cannot be read: {error.strerror}. Fix the error "
            "or, if a majority of the members is healthy, keep the directory and start with an "
            "empty one to replace this member."
        ) from error


class DiskCheck:
    """Checks whether the disk of a quarantined node can take a new copy of the data."""

    def __init__(self, directory: DataDirectory) -> None:
        self._directory = directory
        self._logged = ""

    def why_blocked(self) -> str:
        """Return why the disk allows no repair, or "". A file error is a reason, and not raised."""
        try:
            reason = _why_no_room(self._directory)
        except OSError as error:
            if (failure := describe_error(error, self._directory.path)) != self._logged:
                _log.error("cannot check the data directory: %s", failure)
                self._logged = failure
            # Unauthenticated clients see this text, so only the log names the file.
            return f"its data directory cannot be read ({error.strerror})"
        self._logged = ""
        return reason


def _why_no_room(directory: DataDirectory) -> str:
    """Return why the disk cannot take a second copy of the data, or "". Raises OSError."""
    fs = directory.fs
    parts = [part for part in (directory.wal_path, directory.snapshots_path) if fs.exists(part)]
    needed_bytes = sum(used_bytes(fs, part) for part in parts)
    free_bytes = fs.space(directory.path).free_bytes
    if not all(map(fs.is_writable, (directory.path, *parts))):
        return "it cannot write to its data directory"
    if free_bytes >= needed_bytes:
        return ""
    free, needed = size_text(free_bytes), size_text(needed_bytes)
    return f"its disk has {free} free, but needs {needed} for a new copy beside the old data"


async def fail_if_alone(quarantine: Quarantine, damage: CorruptLog) -> None:
    """Raise ``damage`` unless a member calls soon, because only peers can repair this node."""
    await asyncio.sleep(ALONE_S)
    if not quarantine.has_peers:
        raise damage


def allows_assignment(directory: DataDirectory) -> bool:
    """Return whether a stopped node may change its directory as its cluster has asked.

    A volume may have been mounted while the node stopped, and the request was not about that data.
    The node then starts on whatever is at the path, and the cluster decides again.
    """
    try:
        if directory.is_in_place():
            return True
        why = f"{directory.path} is no longer the directory that the node started on"
    except OSError as error:
        why = describe_error(error, directory.path)
    _log.warning("restarting without the new member id", extra={"why": why})
    return False


def apply_assignment(
    directory: DataDirectory, assignment: Assignment, uid: str, segment_bytes: int, now_s: float
) -> None:
    """Record the assigned member id in the data directory. Set a former member's data aside."""
    former, member = directory.identity, assignment.member_id
    if not assignment.discards_data:
        if (member, assignment.cluster_id) != (former.member_id, former.cluster_id):
            directory.adopt(member, assignment.cluster_id)
        return
    is_repair = bool(assignment.repair_reason)
    if is_repair:
        directory.record_repair(assignment.repair_reason, now_s)
    aside = directory.reinitialize(member, uid, segment_bytes=segment_bytes, is_repair=is_repair)
    extra = {"member": member, "former": former.member_id, "aside": str(aside)}
    what = "it rejoins empty, and its old data was set aside"
    if is_repair:
        message = f"repairing this node: {what}. Check its disk and memory; see {RUNBOOK}"
        _log.error(message, extra=extra | {"why": assignment.repair_reason})
    else:
        _log.warning("this node was removed and added again: %s", what, extra=extra)
