"""Where blocking work goes: one job after the other, beside the event loop.

The log and the snapshot files have a worker each, so that neither waits for the other.
A simulator supplies its own, on virtual time.
"""

import asyncio
import errno
from asyncio import Future
from collections.abc import Callable
from queue import SimpleQueue
from threading import Condition, Thread
from typing import Any, Final, Protocol, TypeVar

# --- worker

T = TypeVar("T")


class Worker(Protocol):
    """Runs jobs in the order in which they were submitted. Used by one event loop."""

    def submit(self, job: Callable[[], T]) -> "Future[T]":
        """The future gets what ``job`` returns or raises; cancelling it does not stop the job."""
        ...

    async def close(self) -> None:
        """Finish what was submitted, then end; may be called again."""
        ...


class ThreadWorker:
    """One thread, started at once. Make it inside the event loop that uses it.

    Other threads may submit jobs, too; their futures are for the loop.
    """

    def __init__(self, name: str) -> None:
        self._loop = asyncio.get_running_loop()
        self._jobs: SimpleQueue[tuple[Callable[[], Any], Future[Any]] | None] = SimpleQueue()
        self._closed = False
        self._stopped: Future[None] = self._loop.create_future()
        self._thread = Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    def submit(self, job: Callable[[], T]) -> "Future[T]":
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
        await asyncio.shield(self._stopped)
        self._thread.join()

    def _run(self) -> None:
        """The thread. Every exit is reported to the loop."""
        jobs, report = self._jobs, self._loop.call_soon_threadsafe
        while (item := jobs.get()) is not None:
            job, future = item
            try:
                result = job()
            except Exception as error:  # noqa: BLE001 - whoever submitted it must learn of any
                report(_fail, future, error)
            else:
                report(_succeed, future, result)
        report(self._stopped.set_result, None)


def _succeed(future: "Future[Any]", result: object) -> None:
    if not future.cancelled():
        future.set_result(result)


def _fail(future: "Future[Any]", error: Exception) -> None:
    if not future.cancelled():
        future.set_exception(error)


# --- unfinished:
# Files that give way: a node can do without another snapshot, but not without its log.

PATIENCE_S: Final = 10.0
"""Whoever writes a file notices within one block that it is to stop."""


class Unfinished:
    """Files in use that are removed if the log needs their room. For several threads."""

    def __init__(self) -> None:
        self._changed = Condition()
        self._count = 0
        self._is_needed = False
        self._ask: list[Callable[[], object]] = []

    def also_ask(self, ask: Callable[[], object]) -> None:
        """``ask`` is called by the log's thread when that needs room, and returns at once.

        Whoever is asked removes what nobody writes just now, and says so with ``end``.
        """
        self._ask.append(ask)

    def begin(self) -> None:
        """One more."""
        with self._changed:
            self._count += 1

    def end(self) -> None:
        """One is finished, or removed."""
        with self._changed:
            self._count -= 1
            if not self._count:
                self._is_needed = False
                self._changed.notify_all()

    def check(self) -> None:
        """Raises ``OSError`` if the file is to be removed now."""
        if self._is_needed:
            raise OSError(errno.ENOSPC, "the log needs the rest of the disk")

    def give_way(self) -> bool:
        """Wait until there is none any more; whether there may be more room than before."""
        with self._changed:
            self._count += len(self._ask)
            if not self._count:
                return False
            self._is_needed = True
            for ask in self._ask:
                ask()
            return self._changed.wait_for(lambda: not self._count, PATIENCE_S)
