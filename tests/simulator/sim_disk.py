"""A simulated disk that can be slow, full or faulty, or lose power during a write.

Its :class:`~tests.simulator.memory_fs.MemoryFileSystem` tracks which bytes are durable. A storage
job runs all at once when its latency has elapsed. A crash before then runs a random prefix of the
job's operations, and a power loss also discards unsynced data.
"""

import asyncio
import errno
import os
from asyncio import Future
from collections import deque
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Any

from kvorum.errors import KvorumError
from tests.simulator.memory_fs import MemoryFileSystem, no_fault
from tests.simulator.trace import Trace
from tests.simulator.virtual_time import Gate

USUAL_SYNC_S = (0.0002, 0.004)

_OPERATIONS_MAX = 24
"""A crash interrupts a job after fewer than this many operations. Most jobs are shorter."""
_REFUSABLE = ("allocate", "write", "sync", "create", "rename", "mkdir", "sync_directory")
_NEEDS_SPACE = ("allocate", "write", "create", "mkdir")


class PowerCut(BaseException):
    """A simulated power loss. It is a ``BaseException`` so that error handlers do not catch it."""


class SimulatedDisk:
    """A machine's disk, which persists across process restarts.

    ``sync_s`` is the latency range of a job. If ``fails_with`` is an errno, each operation fails
    with it with probability ``failure_chance``. ``power_lasts`` is the number of operations until a
    power loss.
    """

    def __init__(self, name: str, random: Random, trace: Trace) -> None:
        self.name = name
        self.fs = MemoryFileSystem()
        self.sync_s = USUAL_SYNC_S
        self.stalled_until_s = 0.0
        self.fails_with: int | None = None
        self.failure_chance = 1.0
        self.failures = 0
        self.power_lasts: int | None = None
        self._random = random
        self._trace = trace
        self._workers: list[VirtualWorker] = []
        self._dead_workers: list[VirtualWorker] = []

    def worker(self, gate: Gate) -> VirtualWorker:
        """Create a storage worker for the process behind ``gate``."""
        worker = VirtualWorker(self, gate)
        self._workers.append(worker)
        return worker

    def delay_s(self, now_s: float) -> float:
        return max(0.0, self.stalled_until_s - now_s) + self._random.uniform(*self.sync_s)

    def boot(self) -> MemoryFileSystem:
        """Enable fault injection and return the file system for a starting process."""
        self.fs.fault = self._fault
        self.fs.half_done = lambda: self._random.random() < 0.5
        return self.fs

    def _fault(self, operation: str, path: Path) -> None:
        if self.power_lasts is not None:
            self.power_lasts -= 1
            if self.power_lasts < 0:
                raise PowerCut
        number = self.fails_with
        if number is None or operation not in _REFUSABLE:
            return
        if number == errno.ENOSPC and operation not in _NEEDS_SPACE:
            return
        if self._random.random() < self.failure_chance:
            self.failures += 1
            self._trace.fault(errno.errorcode[number], self.name, operation, path.name)
            raise OSError(number, os.strerror(number), str(path))

    # --- Crashes ---

    def crash(self, *, power: bool) -> None:
        """Interrupt running jobs at a random point. With ``power``, also lose unsynced data."""
        self.power_lasts = None
        for worker in self._workers:
            job = worker.interrupt()
            if job is not None:
                self._cut_off(job)
        self._dead_workers += self._workers
        self._workers.clear()
        if power:
            likely = self._random.choice((0.0, 0.3, 0.7, 1.0))
            self.fs = self.fs.after_crash(lambda: self._random.random() < likely)
        else:
            self.fs = self.fs.after_exit()

    def _cut_off(self, job: Callable[[], object]) -> None:
        left = self._random.randrange(_OPERATIONS_MAX)

        def fault(_operation: str, _path: Path) -> None:
            nonlocal left
            if left == 0:
                raise PowerCut
            left -= 1

        self.fs.fault = fault
        try:
            job()
        except (PowerCut, OSError, KvorumError) as end:
            self._trace.tell(self.name, "cut off a job of the disk", type(end).__name__)
        finally:
            self.fs.fault = no_fault

    def wipe(self) -> None:
        """Erase the disk."""
        self.fs = MemoryFileSystem()

    def durable(self) -> MemoryFileSystem:
        """Return a copy of the file system without any unsynced changes."""
        return self.fs.after_crash(lambda: False)

    def bury(self) -> None:
        """Cancel all pending jobs at the end of the simulation."""
        for worker in (*self._dead_workers, *self._workers):
            worker.bury()

    # --- Corruption ---

    def flip_bit(self, directory: Path, wanted: Callable[[str], bool]) -> tuple[Path, bytes] | None:
        """Flip a random bit in a matching file. Return its path and old contents, or None."""
        if not self.fs.exists(directory):
            return None
        names = [name for name in sorted(self.fs.names(directory)) if wanted(name)]
        contents = [(directory / name, self.fs.read(directory / name)) for name in names]
        candidates = [(path, content) for path, content in contents if content]
        if not candidates:
            return None
        path, content = self._random.choice(candidates)
        damaged = bytearray(content)
        at = self._random.randrange(_used(content))
        damaged[at] ^= 1 << self._random.randrange(8)
        self.fs.replace(path, bytes(damaged))
        self._trace.fault("bit flip", self.name, path.name, at)
        return path, content


def _used(content: bytes) -> int:
    """Return the length of a file's content without its trailing zeros, plus up to 64 bytes."""
    return min(len(content), len(content.rstrip(b"\0")) + 64)


class VirtualWorker:
    """A ``storage.worker.Worker`` that runs its jobs sequentially in virtual time."""

    def __init__(self, disk: SimulatedDisk, gate: Gate) -> None:
        self._disk = disk
        self._gate = gate
        self._loop = asyncio.get_running_loop()
        self._jobs: deque[tuple[Callable[[], Any], Future[Any]]] = deque()
        self._idle: Future[None] | None = None
        self._is_dead = False

    def submit[T](self, job: Callable[[], T]) -> Future[T]:
        future: Future[T] = self._loop.create_future()
        self._jobs.append((job, future))
        if self._is_dead:
            future.cancel()
        elif len(self._jobs) == 1:
            self._begin()
        return future

    async def close(self) -> None:
        if self._jobs:
            self._idle = self._idle or self._loop.create_future()
            await asyncio.wait([self._idle])

    def interrupt(self) -> Callable[[], object] | None:
        """Stop the worker after a crash, and return the job that was running, if any."""
        self._is_dead = True
        return self._jobs[0][0] if self._jobs else None

    def bury(self) -> None:
        self._is_dead = True
        for _, future in self._jobs:
            future.cancel()

    def _begin(self) -> None:
        self._gate.call_later(self._disk.delay_s(self._loop.time()), self._finish)

    def _finish(self) -> None:
        if self._is_dead:
            return
        job, future = self._jobs[0]
        try:
            result = job()
        except (Exception, PowerCut) as error:  # noqa: BLE001 - passed to the submitter
            if not future.cancelled():
                future.set_exception(error)
        else:
            if not future.cancelled():
                future.set_result(result)
        self._jobs.popleft()
        if self._jobs:
            self._begin()
        elif self._idle is not None and not self._idle.done():
            self._idle.set_result(None)
