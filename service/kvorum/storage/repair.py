"""The data directory's side of an automatic repair: its records, and the limits on repairs.

``outdated.json`` marks the directory as an old or cloned copy, or as holding lost writes. It names
the member, so it does not apply to a later owner. ``repairs.json`` counts the repairs, and has the
time of the last one. A repair moves the data to ``damaged-<member>``, which a node never deletes.
"""

from asyncio import Future
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kvorum.errors import CorruptLog
from kvorum.node.ports import OutdatedMark, Repair
from kvorum.raft.types import Index
from kvorum.storage.fs import FileSystem
from kvorum.storage.layout import (
    read_diverged_index,
    read_record,
    write_diverged_index,
    write_record,
)
from kvorum.storage.ownership import ForeignPart
from kvorum.storage.recovery import MissingLog
from kvorum.storage.worker import Worker
from kvorum.util.sizes import duration_text

OUTDATED: Final = "outdated.json"
REPAIRS: Final = "repairs.json"
REPAIR_INTERVAL_S: Final = 24 * 3600
"""A second fault within this time suggests failing hardware, which a repair would only hide."""


def read_outdated(fs: FileSystem, path: Path, member_id: str) -> OutdatedMark | None:
    """Return the member's mark, if it has one. A damaged one is taken to hold lost writes."""
    unreadable = OutdatedMark(member_id, f"its data directory has a damaged {OUTDATED}", True)
    mark = read_record(fs, path / OUTDATED, unreadable)
    return mark if mark is not None and mark.member_id == member_id else None


def write_outdated(fs: FileSystem, path: Path, mark: OutdatedMark | None) -> None:
    """Durably store the mark, or remove it with None. Raises OSError."""
    if mark is not None:
        write_record(fs, path / OUTDATED, mark)
    elif fs.exists(path / OUTDATED):
        fs.remove(path / OUTDATED)
        fs.sync_directory(path)


def read_repairs(fs: FileSystem, path: Path, now_s: float) -> Repair:
    """Return the record of repairs. A damaged one counts as a repair at ``now_s``."""
    return read_record(fs, path / REPAIRS, Repair(1, now_s)) or Repair()


def record_repair(fs: FileSystem, path: Path, member_id: str, reason: str, now_s: float) -> None:
    """Count the repair of a member, once even if it is interrupted. Raises OSError."""
    last = read_repairs(fs, path, now_s)
    count = last.count + (last.member_id != member_id)
    write_record(fs, path / REPAIRS, Repair(count, now_s, member_id, reason))


def _describe(damage: CorruptLog) -> str:
    """Say what is wrong with the log. Unauthenticated clients see this, so it names no path."""
    if isinstance(damage, ForeignPart):
        return f"its {Path(damage.file).name}/ belongs to another data directory"
    is_missing = isinstance(damage, MissingLog)
    return "its wal/ is empty or missing" if is_missing else "its log is damaged"


class RepairFiles:
    """The implementation of ``node.ports.RepairStore`` on a data directory.

    ``now_s`` is the wall clock. ``check_disk`` returns why the disk allows no repair, or "".
    Creating this reads three small files, and raises OSError.
    """

    def __init__(
        self,
        fs: FileSystem,
        path: Path,
        member_id: str,
        worker: Worker,
        *,
        is_enabled: bool,
        now_s: Callable[[], float],
        check_disk: Callable[[], str] = lambda: "",
        damage: CorruptLog | None = None,
    ) -> None:
        self._fs = fs
        self._path = path
        self._member_id = member_id
        self._worker = worker
        self._is_enabled = is_enabled
        self._now_s = now_s
        self._check_disk = check_disk
        self.lacks_own_files = isinstance(damage, MissingLog | ForeignPart)
        self._last = read_repairs(fs, path, now_s())
        self.outdated = read_outdated(fs, path, member_id)
        self.wrong_at = read_diverged_index(fs, path, member_id)
        self.damage = "" if damage is None else _describe(damage)

    def last_repair(self) -> Repair | None:
        last = self._last
        return replace(last, age_s=max(0.0, self._now_s() - last.time_s)) if last.count else None

    def mark_outdated(self, mark: OutdatedMark | None) -> Future[None]:
        return self._worker.submit(partial(write_outdated, self._fs, self._path, mark))

    def mark_diverged(self, wrong_at: Index | None) -> Future[None]:
        write = partial(write_diverged_index, self._fs, self._path, self._member_id, wrong_at)
        return self._worker.submit(write)

    def why_blocked(self) -> str:
        if self.lacks_own_files:  # A repair would write the new data to the wrong disk.
            return "its own files may be on a disk that is not mounted, or hidden below a mount"
        if not self._is_enabled:
            return "AUTO_REPAIR is off"
        # A repair in the future counts as recent, so a clock that steps back only delays the next.
        wait_s = self._last.time_s + REPAIR_INTERVAL_S - self._now_s()
        if self._last.count and wait_s > 0:
            wait = duration_text(wait_s)
            return f"it was repaired less than a day ago (the next repair is allowed in {wait})"
        return self._check_disk()
