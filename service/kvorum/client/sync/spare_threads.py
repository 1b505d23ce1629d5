"""Threads for work that starts with a pause, and is usually withdrawn before that ends.

Most locks are released long before their first keep-alive. Starting and waking a thread for each
would cost as much as a request. A new thread therefore first sleeps for :data:`DELAY_S`, and then
runs the work that is assigned to it, or exits. Until then, work can be withdrawn and replaced
without waking it. Threads without work exit before a fork, which Python would otherwise warn of.

Assigned work always has a thread, so a process at its thread limit fails in the caller, and not
later. No lock is used, because a signal handler could run while the main thread holds it, and delay
a keep-alive. Work belongs to the thread that removes it from the list.
"""

import os
import sys
import threading
from collections.abc import Callable
from contextvars import copy_context
from functools import partial
from weakref import WeakSet

from kvorum.client.interruptions import raise_interruption
from kvorum.client.sync.runtime import is_cooperative, spawn

DELAY_S = 0.25
"""Less than a third of the shortest TTL, after which the first keep-alive is due."""

type _Job = Callable[[], None]


class _Sleeper:
    """A thread that has not started its work yet. ``jobs`` has at most one item."""

    def __init__(self) -> None:
        self.jobs: list[_Job] = []
        self.is_awake = False
        self.alarm = threading.Event()
        self.thread = threading.Thread(target=self.run, name="kvorum-spare", daemon=True)

    def run(self) -> None:
        self.alarm.wait(DELAY_S)
        self.is_awake = True
        if (job := _pop(self.jobs)) is not None:
            job()

    def assign(self, job: _Job) -> bool:
        """Return whether the thread will run ``job``. It may be waking up at this moment."""
        self.jobs.append(job)
        return not (self.is_awake and self.withdraw(job))

    def withdraw(self, job: _Job) -> bool:
        """Remove ``job``, and return False if it has been started or withdrawn before."""
        if job not in self.jobs:  # Examining an exception would cost as much as a request.
            return False
        try:
            self.jobs.remove(job)
        except ValueError as error:
            raise_interruption(error)
            return False
        return True


class SpareThreads:
    """The sleeping threads of one client in one process."""

    def __init__(self) -> None:
        self._pid = os.getpid()
        self._idle: list[_Sleeper] = []  # No more than have had work at the same time.
        _all_spares.add(self)

    def spawn(self, work: _Job, name: str) -> Callable[[], None] | None:
        """Run ``work`` within :data:`DELAY_S`. Return a function that withdraws it until then."""
        if is_cooperative():  # A greenlet is cheap.
            spawn(work, name)
            return None
        if sys.flags.thread_inherit_context:  # The thread may have the context of another caller.
            work = partial(copy_context().run, work)
        job = partial(_run_as, name, work)
        return partial(self._withdraw, self._assign(job), job)

    def dismiss(self) -> list[threading.Thread]:
        """Make the threads that have no work exit now, and return them."""
        threads = []
        while self._pid == os.getpid() and (sleeper := _pop(self._idle)) is not None:
            sleeper.alarm.set()
            threads.append(sleeper.thread)
        return threads

    def _assign(self, job: _Job) -> _Sleeper:
        while (sleeper := _pop(self._idle)) is not None:
            if sleeper.assign(job):
                return sleeper
        sleeper = _Sleeper()
        sleeper.assign(job)
        sleeper.thread.start()
        return sleeper

    def _withdraw(self, sleeper: _Sleeper, job: _Job) -> None:
        if sleeper.withdraw(job):
            self._idle.append(sleeper)


def _pop[T](items: list[T]) -> T | None:
    """Remove the last item in one step, or return None if there is none."""
    try:
        return items.pop() if items else None
    except IndexError as error:
        raise_interruption(error)
        return None


def _run_as(name: str, work: _Job) -> None:
    threading.current_thread().name = name
    work()


_all_spares: WeakSet[SpareThreads] = WeakSet()


def _end_idle_threads() -> None:
    for spares in tuple(_all_spares):
        for thread in spares.dismiss():
            thread.join(DELAY_S)


if hasattr(os, "register_at_fork"):  # not on Windows
    os.register_at_fork(before=_end_idle_threads)
