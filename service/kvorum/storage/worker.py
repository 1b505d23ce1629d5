"""Worker threads for blocking disk I/O, and how they share space on a full disk.

The WAL and the snapshot store each have a worker, so that neither waits for the other. The
simulator supplies workers that run on virtual time.
"""

import asyncio
import errno
from asyncio import Future
from collections.abc import Callable
from queue import SimpleQueue
from threading import Condition, Thread
from typing import Any, Final, Protocol


class Worker(Protocol):
    """An executor that runs jobs in submission order, for a single event loop."""

    def submit[T](self, job: Callable[[], T]) -> Future[T]:
        """Queue a job and return a future of its result. Cancelling it does not stop the job."""
        ...

    async def close(self) -> None:
        """Finish the queued jobs and stop. This is idempotent."""
        ...


class ThreadWorker:
    """A worker with one thread, which starts immediately.

    Create it inside the event loop that uses it. Other threads may submit jobs too, but the futures
    belong to that loop.
    """

    def __init__(self, name: str) -> None:
        self._loop = asyncio.get_running_loop()
        self._jobs: SimpleQueue[tuple[Callable[[], Any], Future[Any]] | None] = SimpleQueue()
        self._closed = False
        self._stopped: Future[None] = self._loop.create_future()
        self._thread = Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    def submit[T](self, job: Callable[[], T]) -> Future[T]:
        future: Future[T] = self._loop.create_future()
        if self._closed:
            future.set_exception(RuntimeError(f"the worker {self._thread.name} is closed"))
        else:
            self._jobs.put((job, future))
        return future

    async def close(self) -> None:
        if not self._closed:
            self._closed = True
            self._jobs.put(None)
        await asyncio.wait([self._stopped])
        self._thread.join()

    def _run(self) -> None:
        """Run jobs on the worker thread, and report each result and the final exit to the loop."""
        jobs, report = self._jobs, self._loop.call_soon_threadsafe
        while (item := jobs.get()) is not None:
            job, future = item
            try:
                result = job()
            except Exception as error:  # noqa: BLE001 - passed to the submitter's future
                report(_fail, future, error)
            else:
                report(_succeed, future, result)
        report(self._stopped.set_result, None)


def _succeed(future: Future[Any], result: object) -> None:
    if not future.cancelled():
        future.set_result(result)


def _fail(future: Future[Any], error: Exception) -> None:
    if not future.cancelled():
        future.set_exception(error)


RECLAIM_TIMEOUT_S: Final = 10.0
"""How long the WAL waits for space. Snapshot writers check for the request after every block."""


class SpaceReclaimer:
    """Tracks snapshot files in use, so that they can be removed if the WAL runs out of space.

    A node can do without a new snapshot, but not without its log. This class is thread-safe.
    """

    def __init__(self) -> None:
        self._changed = Condition()
        self._count = 0
        self._is_needed = False
        self._callbacks: list[Callable[[], object]] = []

    def on_disk_full(self, callback: Callable[[], object]) -> None:
        """Register a non-blocking callback that the WAL's thread calls when the disk is full.

        The callback must arrange for idle files to be removed and for ``release`` to be called.
        """
        self._callbacks.append(callback)

    def acquire(self) -> None:
        """Count one more snapshot file whose space could be reclaimed if the disk fills up."""
        with self._changed:
            self._count += 1

    def release(self) -> None:
        """Stop counting a snapshot file as reclaimable, because it was completed or removed."""
        with self._changed:
            self._count -= 1
            if not self._count:
                self._is_needed = False
                self._changed.notify_all()

    def check(self) -> None:
        """Raise ``OSError`` if the caller must abandon its file because the WAL needs the space."""
        if self._is_needed:
            raise OSError(errno.ENOSPC, "the remaining disk space is needed for the log")

    def reclaim(self) -> bool:
        """Ask for all snapshot files in progress to be dropped, and wait until they are.

        Return whether space may have been freed.
        """
        with self._changed:
            self._count += len(self._callbacks)
            if not self._count:
                return False
            self._is_needed = True
            for callback in self._callbacks:
                callback()
            return self._changed.wait_for(lambda: not self._count, RECLAIM_TIMEOUT_S)
