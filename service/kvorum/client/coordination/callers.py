"""Which task, thread or pool job is calling a shared lock, election or semaphore. No I/O.

A caller marks its context when it acquires or releases. A task inherits the marks of the code that
has started it, and a thread usually does not. A pool's thread keeps its context between jobs, so
a job is recognized by its stack frame.

This module is frozen, like :mod:`kvorum.client.coordination.sharing`, which explains what it is
for.
"""

import inspect
import os
import sys
import threading
import weakref
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from types import FrameType
from typing import Any

TaskOrThread = int | weakref.ref[Any] | None
"""The ID of a thread, or a weak reference to a task."""

_POOL_MODULES = ("concurrent.futures.thread", "multiprocessing.pool")
_ANCESTORS_MAX = 16
"""Bounds the memory of tasks that each start the next one. Earlier ancestors are forgotten."""


@dataclass(frozen=True)
class Caller:
    """A task or thread in one context. A pool's thread is a new caller in each copied context.

    A lock remembers a caller through a weak reference, for as long as a context has its mark.
    Whatever the lock refers to must therefore have a :meth:`copy`, which compares equal.
    """

    runner: TaskOrThread = field(compare=False)
    identity: object = field(default_factory=object)
    ancestors: tuple[object, ...] = field(default=(), compare=False)
    """The identities of the callers whose marks it has inherited and replaced, nearest first."""

    def copy(self) -> "Caller":
        return replace(self)


Mark = ContextVar[Caller | None]

acquirer: Mark = ContextVar("kvorum_acquirer", default=None)
"""The last caller that acquired something in this context."""

releaser: Mark = ContextVar("kvorum_releaser", default=None)
"""The last caller that released something in this context."""


def mark_context(mark: Mark, runner: TaskOrThread) -> Caller:
    """Set ``mark`` to the running code, whose task or thread is ``runner``, and return it."""
    caller = mark.get()
    if caller is not None and caller.runner == runner:
        return caller
    ancestors = () if caller is None else (caller.identity, *caller.ancestors)
    caller = Caller(runner, ancestors=ancestors[:_ANCESTORS_MAX])
    mark.set(caller)
    return caller


def _pool_job(frame: FrameType | None) -> FrameType | None:
    """Return the first frame of the thread pool job that ``frame`` belongs to, if any."""
    while frame is not None and frame.f_back is not None:
        if frame.f_back.f_globals.get("__name__") in _POOL_MODULES:
            return frame
        frame = frame.f_back
    return None


class CallSite:
    """The code that calls ``acquire()`` or ``release()``. Creating it marks the current context.

    Attributes:
        job: The first frame of the pool job that made the call, if any.
    """

    def __init__(self, runner: TaskOrThread, mark: Mark) -> None:
        self.caller = mark_context(mark, runner).copy()
        self.job = _pool_job(inspect.currentframe())
        self.pid = os.getpid()
        self._mark = mark
        self._thread = weakref.ref(threading.current_thread())  # It can refer to its context.

    def is_same_caller(self, other: "CallSite") -> bool:
        return (self.caller, self.job, self.pid) == (other.caller, other.job, other.pid)

    def descends_from(self, other: "CallSite") -> bool:
        """Return whether this one's caller has inherited its context from the other's."""
        return other.caller.identity in self.caller.ancestors

    def is_running(self, runner: TaskOrThread) -> bool:
        """Return whether this is the running code, whose task or thread is ``runner``."""
        if self.caller != self._mark.get() or self.caller.runner != runner:
            return False
        return self.job is _pool_job(inspect.currentframe())

    def has_started(self, runner: TaskOrThread) -> bool:
        """Return whether the running code is another task or thread with this one's context."""
        return self.caller == self._mark.get() and self.caller.runner != runner

    @property
    def has_finished(self) -> bool:
        """Whether the task, thread or pool job has returned, and so has handed its result over."""
        runner = self.caller.runner
        if isinstance(runner, weakref.ref):
            task = runner()
            return task is None or task.done()
        if runner is None or self.job is None:
            return self._thread() not in threading.enumerate()
        return self.job is not _pool_job(sys._current_frames().get(runner))  # noqa: SLF001  # documented
