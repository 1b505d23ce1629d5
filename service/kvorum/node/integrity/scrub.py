"""Background verification of the data that this node already holds.

Three tasks run beside the driver:

* ``MemoryScrub`` recomputes the state hash from the data (:mod:`kvorum.mvcc.catalog`).
* ``DiskScrub`` rereads the snapshots and the log, and compares the log with its copy in memory.
* ``Scrubber`` checks every second that the data directory is still the one that the node opened,
  and that the newest snapshot exists.

Damage can restrict the node (:mod:`kvorum.node.restrictions`). A damaged file is replaced by a new
snapshot, which is verified as it is written. If that fails and a restart would need the file, the
node rejects clients until a retry succeeds. No file error in these tasks ends a quarantined node,
whose memory may hold the last copy of a write.

A scrub works in steps of about a millisecond and pauses in proportion after each, so its share of
the CPU and the disk does not depend on the size of the store.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import aclosing, closing, suppress
from functools import partial
from typing import Final

from kvorum.errors import CorruptLog, KvorumError, SnapshotDamaged, StateDamaged
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.snapshots import SnapshotTaker, StateLock, between_entries
from kvorum.node.integrity.divergence import committed_entry
from kvorum.node.integrity.quarantine_rules import NO_BACKUP, WRONG_MEMORY
from kvorum.node.ports import DataFiles
from kvorum.node.restrictions import Cause
from kvorum.raft.types import Entry, EntryId

_log = logging.getLogger("kvorum.node")

SHARE: Final = 300
"""Each of the two scrubs works for at most 1/``SHARE`` of the time."""
PAUSE_S_MAX: Final = 30.0
"""The longest pause. A step that would call for more has been waiting, not working."""
DISK_INTERVALS: Final = 6
"""The disk is scrubbed once in this many intervals, because a pass costs I/O."""
COPIED_SHARE: Final = 8
"""A pass is abandoned once 1/``COPIED_SHARE`` of the store has been rewritten or deleted."""
DIRECTORY_INTERVAL_S: Final = 1.0
HEAL_RETRY_S: Final = 10.0
_LOST: Final = "its data directory was deleted, replaced or unmounted"
_REPLACED: Final = "another data directory is at the path of the one that it started on"
_OLDER_COPY: Final = "its data directory was replaced with a copy that is older than its memory"
_LOG_FAILED: Final = (
    "its log cannot be written any more. Save a backup from it before you restart it: see "
    "docs/runbooks/damaged-data.md"
)


def on_memory_damaged(context: NodeContext, damage: StateDamaged) -> None:
    """Stop serving. Nothing is marked: damaged data reaches no file, so a restart heals it."""
    context.metrics.scrub.corruptions.inc("memory")
    context.restrictions.add(Cause.MEMORY_DAMAGED, str(damage))


class _Scrub:
    """The schedule and pacing of one scrub. ``target`` is its label in the metrics."""

    target = ""

    def __init__(self, context: NodeContext, taker: SnapshotTaker) -> None:
        self._context = context
        self._clock = context.clock
        self._metrics = context.metrics.scrub
        self._restrictions = context.restrictions
        self._taker = taker
        self._step_started_s = 0.0
        self._is_due = asyncio.Event()

    def start_soon(self) -> None:
        """Start the next pass without the pause before it."""
        self._is_due.set()

    async def _wait_until_due(self, pause_s: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(pause_s):
                await self._is_due.wait()
        self._is_due.clear()

    async def _repeat(self, one_pass: Callable[[], Awaitable[bool]], intervals: int = 1) -> None:
        """Run passes until cancelled. ``one_pass`` returns whether it has verified everything."""
        interval_s = self._context.options.scrub_interval_s
        self._metrics.enable(self.target)
        await self._wait_until_due(interval_s)
        while True:
            self._start_step()
            # Other quarantines do not stop a scrub: the node may have the last copy of a write.
            is_pointless = self._restrictions.has(Cause.DIRECTORY_LOST, *WRONG_MEMORY)
            is_complete = not is_pointless and await one_pass()
            if is_complete:
                self._metrics.completed(self.target)
            await self._wait_until_due(interval_s * (intervals if is_complete else 1))

    def _start_step(self) -> None:
        self._step_started_s = self._clock.monotonic_s()

    def _end_step(self) -> float:
        """Record the duration of a step, and return how long to pause after it."""
        step_s = self._clock.monotonic_s() - self._step_started_s
        self._metrics.worked(self.target, step_s)
        return min(step_s * (SHARE - 1), PAUSE_S_MAX)

    async def _pause(self) -> None:
        await asyncio.sleep(self._end_step())
        self._start_step()


class MemoryScrub(_Scrub):
    """Verifies the state machine: first its history and outcomes, then its current data.

    The current data is read from a frozen view. There can be only one, and writes copy what they
    change while it is open. The scrub therefore gives way to a snapshot or a backup, which verifies
    the same data, to heavy writes, which soon cause a snapshot, and to large deletes, whose values
    it would keep in memory.
    """

    target = "memory"

    async def run(self, lock: StateLock) -> None:
        await self._repeat(lambda: self._pass(lock))

    async def _pass(self, lock: StateLock) -> bool:
        machine = self._context.machine
        try:
            async with lock:
                await between_entries(machine)
                self._start_step()
                with closing(machine.freeze()) as frozen:
                    steps = frozen.verify_past()
            for _ in steps:
                await self._pause()
            async with lock:
                await between_entries(machine)
                self._start_step()
                verified = lock.verified
                with closing(machine.freeze(with_past=False)) as frozen:
                    if await self._run_unless_preempted(frozen.verify_current(), lock):
                        return True
        except StateDamaged as damage:
            on_memory_damaged(self._context, damage)
            return False
        async with lock:  # Wait for the snapshot or backup that took over, if one did.
            return lock.verified > verified

    async def _run_unless_preempted(self, steps: Iterator[object], lock: StateLock) -> bool:
        """Take all steps and return True, unless the frozen view must be closed before that."""
        options, machine = self._context.options, self._context.machine
        copied_bytes_max = max(options.snapshot_bytes, machine.data_bytes // COPIED_SHARE)
        log_bytes_max = self._taker.log_bytes + copied_bytes_max
        size_bytes_min = machine.data_bytes - copied_bytes_max
        for _ in steps:
            with suppress(TimeoutError):
                async with asyncio.timeout(self._end_step()):
                    await lock.is_wanted.wait()
            keeps_too_much = (
                self._taker.log_bytes > log_bytes_max or machine.data_bytes < size_bytes_min
            )
            if lock.is_wanted.is_set() or keeps_too_much:
                return False
            self._start_step()
        return True


class DiskScrub(_Scrub):
    """Verifies the files in the data directory, and replaces damaged ones from memory."""

    target = "disk"

    async def run(self, files: DataFiles) -> None:
        await self._repeat(lambda: self._pass_unless_log_fails(files), DISK_INTERVALS)

    async def _pass_unless_log_fails(self, files: DataFiles) -> bool:
        try:
            return await self._pass(files)
        except KvorumError as failure:
            if not self._restrictions.is_quarantined:
                raise
            _log.error("cannot scrub the data directory", extra={"why": str(failure)})
            return False

    async def _pass(self, files: DataFiles) -> bool:
        try:
            async with aclosing(files.scrub()) as steps:
                async for entries in steps:
                    await self._compare(entries, files)
                    await self._pause()
        except StateDamaged as damage:
            on_memory_damaged(self._context, damage)
        except (SnapshotDamaged, CorruptLog) as damage:
            await self._heal(files, damage)
        except OSError as error:
            _log.warning("cannot scrub the data directory; retrying", extra={"why": str(error)})
        else:
            return True
        return False

    async def _compare(self, stored: Sequence[Entry], files: DataFiles) -> None:
        """Require the entries in memory to equal the stored ones of that index and term (§3.5).

        Entries in memory have no checksum, and a leader sends them to followers that lag.
        """
        if not any(map(self._differs, stored)):
            return
        if not await files.is_in_place():  # Another cluster's log can have the same terms.
            raise FileNotFoundError("it is not in place")
        raise StateDamaged("log entries")

    def _differs(self, stored: Entry) -> bool:
        log = self._context.raft.log
        if stored.index < log.first_index or log.term_at(stored.index) != stored.term:
            return False
        return log.page(stored.index, 1)[0] != stored

    async def _heal(self, files: DataFiles, damage: SnapshotDamaged | CorruptLog) -> None:
        why, heal = str(damage), partial(self._replace_snapshot, files)
        if isinstance(damage, CorruptLog):
            why = f"{damage.file}: damaged at byte {damage.offset}: {damage.reason}"
            heal = partial(self._replace_segment, files, damage)
        self._metrics.corruptions.inc("log" if isinstance(damage, CorruptLog) else "snapshot")
        _log.error(
            "a file is damaged; replacing it from memory. Check the disk", extra={"why": why}
        )
        while not await heal():
            self._restrictions.add(
                Cause.FILE_DAMAGED,
                "a damaged file cannot be replaced yet. Free space on its disk, and do not stop "
                "it: see docs/runbooks/damaged-data.md",
            )
            await asyncio.sleep(HEAL_RETRY_S)
        _log.warning("the damaged file is no longer needed; no data was lost")
        self._restrictions.clear(Cause.FILE_DAMAGED)

    async def _replace_snapshot(self, files: DataFiles) -> bool:
        """Try to take a snapshot. Return whether the files are complete, with or without it."""
        return await self._taker.take() or files.has_all_entries()

    async def _replace_segment(self, files: DataFiles, damage: CorruptLog) -> bool:
        """Remove a segment once a snapshot covers its entries. Return whether that worked."""
        try:
            highest = await files.retire_segment(damage)
        except OSError as error:
            _log.error("cannot start a new segment of the log", extra={"why": str(error)})
            return False
        if highest is None:
            return False
        await asyncio.sleep(self._context.options.request_timeout_s)  # Its entries get applied.
        await self._taker.take()  # If this fails, an earlier one may do.
        newest = self._context.snapshots.newest
        covered = 0 if newest is None else newest.last.index
        if covered < highest:
            return False
        await self._context.log.release(highest)
        return True


class Scrubber:
    """Runs the scrubs, and checks that the data directory is in place.

    ``has_other_directory`` means that another one has taken its place, as after a late mount. An
    older copy of its own does not count, because a restart on that would only lose data.
    """

    def __init__(
        self, context: NodeContext, files: DataFiles | None, taker: SnapshotTaker, lock: StateLock
    ) -> None:
        self._context = context
        self._files = files
        self._state_lock = lock
        self._memory = MemoryScrub(context, taker)
        self._disk = DiskScrub(context, taker)
        self._logged_error = ""
        self.has_other_directory = False

    async def run(self) -> None:
        """Run until cancelled."""
        files = self._files
        async with asyncio.TaskGroup() as tasks:
            if self._context.options.scrub_interval_s:
                tasks.create_task(self._memory.run(self._state_lock))
                if files is not None:
                    tasks.create_task(self._disk.run(files))
            if files is not None:
                await self._watch_directory(files)

    async def _watch_directory(self, files: DataFiles) -> None:
        while True:
            try:
                await self._check_directory(files)
            except OSError as error:
                self._report_unreadable(error)
            except KvorumError as failure:  # The log reports an earlier failure.
                if not self._context.restrictions.is_quarantined:
                    raise
                self._log_once("the log has failed, but this node keeps running", failure)
                self._context.restrictions.explain(Cause.FILE_DAMAGED, _LOG_FAILED)
            else:
                self._logged_error = ""
            await asyncio.sleep(DIRECTORY_INTERVAL_S)

    async def _check_directory(self, files: DataFiles) -> None:
        restrictions = self._context.restrictions
        if await _is_in_place(files):
            self.has_other_directory = False
            restrictions.clear(Cause.DIRECTORY_LOST)
            if await files.is_snapshot_missing():
                self._disk.start_soon()
            return
        self._quarantine(_LOST)  # At once, because the next check may have to wait for the disk.
        observed = _LOST
        if await files.is_replaced():
            observed = _OLDER_COPY if await self._is_older_copy(files) else _REPLACED
        self.has_other_directory = observed == _REPLACED
        restrictions.explain(Cause.DIRECTORY_LOST, observed)

    async def _is_older_copy(self, files: DataFiles) -> bool:
        """Return whether the directory at the path lacks entries that a backup would include."""
        if self._context.restrictions.has(*NO_BACKUP):
            return False
        end, last = await files.end_of_copy(), committed_entry(self._context.raft.log)
        return end is not None and last is not None and end < EntryId(last.term, last.index)

    def _report_unreadable(self, error: OSError) -> None:
        """Log the path. The node's status omits it, because unauthenticated clients see that."""
        self._log_once("cannot check the data directory", error)
        observed = f"the path of its data directory cannot be read ({error.strerror})"
        self.has_other_directory = False
        self._quarantine(observed)
        self._context.restrictions.explain(Cause.DIRECTORY_LOST, observed)

    def _log_once(self, message: str, error: Exception) -> None:
        if str(error) != self._logged_error:
            _log.error(message, extra={"why": str(error)})
            self._logged_error = str(error)

    def _quarantine(self, observed: str) -> None:
        if not self._context.restrictions.has(Cause.DIRECTORY_LOST):
            self._context.metrics.scrub.corruptions.inc("directory")
            self._context.restrictions.add(Cause.DIRECTORY_LOST, observed)


async def _is_in_place(files: DataFiles) -> bool:
    """Check the data directory, and once more if that fails, since an error may be transient."""
    with suppress(OSError):
        if await files.is_in_place():
            return True
    return await files.is_in_place()
