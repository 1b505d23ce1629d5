"""The sync client's background threads, and how they survive the application.

A thread of the client ends only if it is stopped, or if its greenlet is killed. Whatever else the
application's code raises in it becomes an ordinary exception (:func:`contained`).

A signal handler or a gevent timer can raise an exception in any blocking call. Releases and
revocations then continue in a thread (:class:`Cleanups`).

The interface mirrors ``aio.background``, because the generated modules use both.
"""

import atexit
import math
import os
import sys
import threading
from collections.abc import Callable, Coroutine, Hashable, Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import copy_context
from functools import partial
from time import monotonic
from typing import Any
from weakref import WeakSet

from kvorum.client.coordination.clock import sleep_intervals
from kvorum.client.errors import ClientError, Refused
from kvorum.client.interruptions import (
    Aborted,
    clean_exit_returns,
    is_from_signal_handler,
    is_thrown_by_gevent,
    raise_interruption,
)
from kvorum.client.log import log
from kvorum.client.sync.runtime import is_cooperative, is_exiting, spawn
from kvorum.client.sync.spare_threads import SpareThreads
from kvorum.client.wire.http import WaitingCaller, leave_trace

type Work[T] = Callable[[], T]

CLEANUP_TIMEOUT_S = 2.0
"""The time allowed for pending releases when the client closes or the process exits."""

UNWIND_S = 0.25
"""How long an interrupted caller waits for a release, which then continues in the background."""

_EXIT_POLL_S = 0.5


# --- The application's code ------------------------------------------------------------------


def resolve[T](result: T) -> T:
    """Return the result of an application's function, which must not be a coroutine function."""
    if isinstance(result, Coroutine):
        result.close()
        raise TypeError("Client cannot run a coroutine function: use AsyncClient")
    return result


def is_interruption(error: BaseException | None) -> bool:
    """Return whether ``error`` came from outside the running code: from a signal or from gevent."""
    if error is None or isinstance(error, ClientError):
        return False
    is_ctrl_c = isinstance(error, KeyboardInterrupt)
    return is_ctrl_c or is_from_signal_handler(error) or is_thrown_by_gevent(error)


@contextmanager
def contained() -> Iterator[None]:
    """Raise ``Aborted`` for any ``BaseException``, unless it ends a greenlet or a forked child.

    Under gevent, ``SystemExit`` and ``KeyboardInterrupt`` also reach the main greenlet, as they do
    from any greenlet.
    """
    pid = os.getpid()
    try:
        yield
    except BaseException as error:
        is_killed = type(error).__name__ == "GreenletExit" and is_thrown_by_gevent(error)
        if isinstance(error, Exception) or is_killed or pid != os.getpid():
            raise
        if isinstance(error, SystemExit | KeyboardInterrupt) and is_cooperative():
            hub = sys.modules["gevent"].get_hub()
            hub.loop.run_callback(hub.handle_system_error, type(error), error)
        raise Aborted(f"the application raised {error!r}") from error


def run_isolated(function: Callable[[], Any]) -> Any:
    """Return the result of a job or callback. Raise only an ``Exception``, unless killed."""
    with clean_exit_returns(), contained():
        return resolve(function())


def watch_for_exit(
    on_exit: Callable[[], None], until: threading.Event, is_awaited: Callable[[], bool]
) -> None:
    """Call ``on_exit`` if the process wants to exit before ``until`` is set.

    An ``atexit`` handler would be too late, because Python first waits for all thread pools.
    """

    def watch() -> None:
        while not until.wait(_EXIT_POLL_S):
            if is_exiting(is_awaited=is_awaited()):
                on_exit()
                return

    if threading.current_thread() is not threading.main_thread():
        spawn(watch, "kvorum-exit-watch")


# --- Background threads ----------------------------------------------------------------------


def report_stop(name: str) -> None:
    """Warn that background work was ended from outside."""
    log.warning("%s has stopped, because its greenlet was killed", name)


class Background:
    """A stoppable daemon thread."""

    def __init__(self) -> None:
        self.stopped = threading.Event()
        self._withdraw: Work[None] | None = None

    def start(
        self,
        work: Work[None],
        name: str,
        caller: WaitingCaller | None = None,
        spares: SpareThreads | None = None,
    ) -> None:
        """Run ``work`` in a new thread.

        Its requests belong to the current trace only for as long as ``caller`` waits for them.
        With ``spares``, the work starts after a short delay, unless it is stopped before.

        If this method raises, the thread may have started anyway, so ``stopped`` is set.
        """
        pid = os.getpid()

        def run() -> None:
            self._withdraw = None  # It would keep the work's objects in a reference cycle.
            try:
                leave_trace(caller)
                work()
            except BaseException:
                if pid == os.getpid() and not self.stopped.is_set():
                    self.stopped.set()
                    report_stop(name)
                raise

        try:
            if spares is None:
                spawn(run, name)
            else:
                self._withdraw = spares.spawn(run, name)
        except BaseException:
            self.stopped.set()
            raise

    def pause(self, seconds: float) -> bool:
        """Sleep for ``seconds``, counting system suspend. Return False early if stopped."""
        for interval_s in sleep_intervals(seconds):
            if self.stopped.wait(interval_s):
                break
        return not self.stopped.is_set()

    def notify(self, callbacks: Iterable[Callable[[], object]]) -> None:
        """Run a lease's ``on_lost`` callbacks one at a time, and log their exceptions."""
        for callback in callbacks:
            try:
                run_isolated(callback)
            except Exception:  # noqa: BLE001 - the other callbacks must still run
                log.exception("the on_lost callback raised an exception")

    def stop(self) -> None:
        """Ask the thread to exit after its current request. Does not wait for it."""
        self.stopped.set()
        withdraw, self._withdraw = self._withdraw, None
        if withdraw is not None:
            withdraw()


# --- Cleanups --------------------------------------------------------------------------------


class _Cleanup:
    """One run of cleanup work. ``thread`` identifies its thread, once it has one."""

    def __init__(self, about: Hashable, thread: int | None = None) -> None:
        self.about = about
        self.thread = thread
        self.is_taken = threading.Lock()  # Acquired by the one thread that runs it.
        self.done = threading.Event()


class Cleanups:
    """Work of one process that releases or revokes something, and outlives an interrupted caller.

    The work must be idempotent. ``about`` identifies what is released, for :meth:`settle`.
    """

    def __init__(self) -> None:
        self._pid = os.getpid()
        self._pending: set[_Cleanup] = set()
        _all_cleanups.add(self)

    def finish[T](self, work: Work[T], about: Hashable = None) -> T:
        """Return the result of ``work``. If it is interrupted, run it again in a thread."""
        cleanup = _Cleanup(about, threading.get_ident())
        self._pending.add(cleanup)
        try:
            return self.run_or_undo(work, work, about)
        finally:
            self._forget(cleanup)

    def run_or_undo[T](self, work: Work[T], undo: Work[object], about: Hashable) -> T:
        """Return the result of ``work``. If it is interrupted, run ``undo`` in a thread."""
        try:
            return work()
        except BaseException:
            self.start_if_interrupted(undo, about)
            raise

    def start_if_interrupted(self, work: Work[object], about: Hashable) -> None:
        """Run ``work`` in a thread if the caller is handling an interruption."""
        if is_interruption(sys.exception()):
            self._start(work, about)

    def unwind(self, work: Work[None], about: Hashable) -> None:
        """Like :meth:`finish`, but wait only briefly if the caller is handling an interruption."""
        if is_interruption(sys.exception()):
            self._start(work, about).wait(UNWIND_S)
        else:
            self.finish(work, about)

    def settle(self, about: Hashable, within_s: float = math.inf) -> bool:
        """Wait for all work with this ``about`` key, and return False on timeout."""
        return self._wait(lambda cleanup: cleanup.about == about, within_s)

    def settle_all(self, within_s: float | None = None) -> None:
        """Wait for all work, by default for at most ``CLEANUP_TIMEOUT_S``."""
        self._wait(lambda _: True, CLEANUP_TIMEOUT_S if within_s is None else within_s)

    def _wait(self, is_wanted: Callable[[_Cleanup], bool], within_s: float) -> bool:
        """Wait for other threads only, because a signal handler may have interrupted this one."""
        over_s, own = monotonic() + within_s, threading.get_ident()
        while self._pid == os.getpid():
            others = (job for job in tuple(self._pending) if job.thread != own and is_wanted(job))
            if (cleanup := next(others, None)) is None:
                break
            if (left_s := over_s - monotonic()) <= 0:
                return False
            cleanup.done.wait(min(left_s, CLEANUP_TIMEOUT_S))
        return True

    def _start(self, work: Work[object], about: Hashable) -> threading.Event:
        """Run ``work`` in a thread, or here if none can start. Return the event of its end."""
        cleanup = _Cleanup(about)
        if self._pid != os.getpid():  # A greenlet survives a fork, but the work is the parent's.
            cleanup.done.set()
            return cleanup.done
        run = partial(self._run, work, cleanup)
        self._pending.add(cleanup)
        try:
            _spawn_or_run(run)
        except BaseException:  # Interrupted again, and the thread may not have started.
            _spawn_or_run(run)
            raise
        return cleanup.done

    def _run(self, work: Work[object], cleanup: _Cleanup) -> None:
        if not cleanup.is_taken.acquire(blocking=False):
            return
        cleanup.thread = threading.get_ident()
        try:
            with suppress(Refused):  # Nothing is left to release.
                work()
        except Exception as error:  # noqa: BLE001 - the caller raises its own exception
            raise_interruption(error)
            log.warning(
                "a release failed, so a lock or key may stay until its lease ends: %s", error
            )
        finally:
            self._forget(cleanup)

    def _forget(self, cleanup: _Cleanup) -> None:
        self._pending.discard(cleanup)
        cleanup.done.set()


def _spawn_or_run(work: Work[None]) -> None:
    try:
        spawn(partial(copy_context().run, work), "kvorum-cleanup")
    except RuntimeError as error:  # The interpreter is exiting, or it is at its thread limit.
        raise_interruption(error)
        work()


_all_cleanups: WeakSet[Cleanups] = WeakSet()


@atexit.register
def _settle_at_exit() -> None:
    over_s = monotonic() + CLEANUP_TIMEOUT_S
    for cleanups in tuple(_all_cleanups):
        cleanups.settle_all(over_s - monotonic())
