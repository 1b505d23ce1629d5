"""The async client's background tasks, and how they survive the application.

A task of the client ends only if it is stopped or cancelled. Whatever else the application's code
raises in it becomes an ordinary exception (:func:`contained`). Jobs and callbacks run in a task of
their own (:func:`run_isolated`), so that their timeouts and cancellations do not affect ours.

Releases and revocations complete even if their caller is cancelled (:class:`Cleanups`).

The interface mirrors ``sync.background``, because the generated modules use both.
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Coroutine, Hashable, Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from inspect import isawaitable
from typing import Any, cast

from kvorum.client.aio.runtime import wait_for
from kvorum.client.coordination.clock import sleep_intervals
from kvorum.client.errors import ClientError, Refused
from kvorum.client.interruptions import Aborted, clean_exit_returns
from kvorum.client.log import log
from kvorum.client.wire.http import WaitingCaller, leave_trace

type Work[T] = Callable[[], Coroutine[Any, Any, T]]

CLEANUP_TIMEOUT_S = 2.0
"""The time allowed for pending releases when the client or its event loop shuts down."""

UNWIND_S = 0.25
"""How long a cancelled caller waits for a release, which then continues in the background."""

_SHUTDOWN_S = 1.0
"""An event loop that still runs this long after it cancelled a task is not shutting down."""


_current: ContextVar[Background | None] = ContextVar("current_background", default=None)
"""The background task from which the running code was called, if any."""


# --- The application's code ------------------------------------------------------------------


async def resolve[T](result: Awaitable[T] | T) -> T:
    """Return the result of an application's function, which may be a coroutine function."""
    return cast("T", await result if isawaitable(result) else result)


def is_interruption(error: BaseException | None) -> bool:
    """Return whether ``error`` was raised because the running task is being cancelled."""
    return isinstance(error, asyncio.CancelledError) and _cancellations() > 0


def _running_task() -> asyncio.Task[Any] | None:
    with suppress(RuntimeError):  # The garbage collector closes coroutines outside their loop.
        return asyncio.current_task()
    return None


def _cancellations() -> int:
    """Count the requests to cancel this task. Some libraries leave their own in the count."""
    task = _running_task()
    return 0 if task is None else task.cancelling()


@contextmanager
def contained() -> Iterator[None]:
    """Raise ``Aborted`` for any ``BaseException``, unless the task is cancelled or destroyed.

    ``SystemExit`` and ``KeyboardInterrupt`` also stop the event loop, as they do in any task.
    """
    task, earlier = _running_task(), _cancellations()
    try:
        yield
    except BaseException as error:
        is_cancelled = isinstance(error, asyncio.CancelledError) and _cancellations() > earlier
        if isinstance(error, Exception) or is_cancelled or _running_task() is not task:
            raise
        if isinstance(error, SystemExit | KeyboardInterrupt):
            asyncio.get_running_loop().call_soon(_raise, error)
        raise Aborted(f"the application raised {error!r}") from error


def _raise(error: BaseException) -> None:
    raise error


async def run_isolated(function: Callable[[], Any]) -> Any:
    """Return the result of a job or callback. Raise only an ``Exception``, unless cancelled.

    A cancellation is passed on to ``function``, and takes effect even if that suppresses it.
    """

    async def call() -> Any:
        with clean_exit_returns(), contained():
            return await resolve(function())

    earlier = _cancellations()
    task = asyncio.create_task(call(), name="kvorum-callback")
    try:
        with contained():
            return await task
    finally:
        if _cancellations() > earlier:  # This replaces the result, so an error must be logged here.
            error = task.exception() if task.done() and not task.cancelled() else None
            if error is not None and not isinstance(error, ClientError):
                log.error("a job or callback failed while it was being stopped", exc_info=error)
            raise asyncio.CancelledError


def watch_for_exit(
    _on_exit: Callable[[], None], _until: asyncio.Event, _is_awaited: Callable[[], bool]
) -> None:
    """Do nothing, because an event loop cancels its jobs before the process exits."""


# --- Background tasks ------------------------------------------------------------------------


def report_stop(name: str) -> None:
    """Warn that background work was cancelled, unless its event loop is shutting down."""
    message = "%s has stopped, because its task was cancelled"
    asyncio.get_running_loop().call_later(_SHUTDOWN_S, log.warning, message, name)


def _create_task[T](work: Work[T], name: str | None = None) -> asyncio.Task[T]:
    """Run ``work`` in a task, even if that is cancelled before its first step.

    asyncio would skip the work with all its ``finally`` blocks. Here it is cancelled a step later.
    """

    async def run() -> T:
        try:
            await asyncio.sleep(0)
        except asyncio.CancelledError:
            task = asyncio.current_task()
            assert task is not None, "only a task is cancelled"
            task.uncancel()
            task.get_loop().call_soon(task.cancel)
        return await work()

    coroutine = run()
    coroutine.send(None)  # The task's first step now resumes within the try block.
    return asyncio.create_task(coroutine, name=name)


class Background:
    """A stoppable background task."""

    def __init__(self) -> None:
        self.stopped = asyncio.Event()
        self._is_notifying = False
        self._task: asyncio.Task[None] | None = None

    def start(self, work: Work[None], name: str, caller: WaitingCaller | None = None) -> None:
        """Run ``work`` in a new task.

        Its requests belong to the current trace only for as long as ``caller`` waits for them.
        """

        async def run() -> None:
            leave_trace(caller)
            _current.set(self)
            if not self.stopped.is_set():
                await work()

        self._task = _create_task(run, name)
        self._task.add_done_callback(self._on_done)

    def _on_done(self, task: asyncio.Task[None]) -> None:
        if task.cancelled() and not self.stopped.is_set():
            self.stopped.set()
            report_stop(task.get_name())

    async def pause(self, seconds: float) -> bool:
        """Sleep for ``seconds``, counting system suspend. Return False early if stopped."""
        for interval_s in sleep_intervals(seconds):
            if await wait_for(self.stopped, interval_s):
                break
        return not self.stopped.is_set()

    async def notify(self, callbacks: Iterable[Callable[[], object]]) -> None:
        """Run a lease's ``on_lost`` callbacks concurrently, and wait for them.

        :meth:`stop` does not cancel them.
        """
        self._is_notifying = True
        await asyncio.gather(*map(_call_on_lost, callbacks))

    async def stop(self) -> None:
        """Cancel the task and wait for it. From within the task, only set ``stopped``."""
        self.stopped.set()
        task = self._task
        if task is None or task.done() or self._is_notifying or _current.get() is self:
            return
        if task.get_loop() is not asyncio.get_running_loop():
            with suppress(RuntimeError):  # Its loop is closed.
                task.get_loop().call_soon_threadsafe(task.cancel)
            return
        task.cancel()
        await asyncio.wait((task,), timeout=CLEANUP_TIMEOUT_S)
        if not task.done():
            log.warning("%s is still running although it was cancelled", task.get_name())


async def _call_on_lost(callback: Callable[[], object]) -> None:
    try:
        await run_isolated(callback)
    except Exception:  # noqa: BLE001 - the other callbacks must still run
        log.exception("the on_lost callback raised an exception")


# --- Cleanups --------------------------------------------------------------------------------


class Cleanups:
    """Work that releases or revokes something, and outlives a cancelled caller.

    The work must be idempotent. A loop that shuts down cancels each task once, and the work is then
    run again. ``about`` identifies what is released, for :meth:`settle`.
    """

    def __init__(self) -> None:
        self._pending: dict[Hashable, set[asyncio.Future[Any]]] = {}

    async def finish[T](self, work: Work[T], about: Hashable = None) -> T:
        """Run ``work`` in a task that survives the caller's cancellation, and return its result."""
        task = self._start(work, about)
        await asyncio.wait((task,))
        return task.result()

    async def finish_here(self, work: Work[None]) -> None:
        """Run ``work`` in the caller's task, and again in its own if the caller is cancelled."""
        running = asyncio.get_running_loop().create_future()
        self._add(running, None)
        try:
            await work()
        except asyncio.CancelledError:
            self.start(work, None)
            raise
        finally:
            running.cancel()

    async def unwind(self, work: Work[None], about: Hashable) -> None:
        """Like :meth:`finish`, but wait only briefly if the caller is handling its cancellation."""
        if is_interruption(sys.exception()):
            task = self._start(partial(_run_or_warn, work), about)
            await asyncio.wait((task,), timeout=UNWIND_S)
        else:
            await self.finish(work, about)

    def start(self, work: Work[object], about: Hashable) -> None:
        """Run ``work`` in its own task, without waiting for it."""
        _ = self._start(partial(_run_or_warn, work), about)

    async def settle(self, about: Hashable) -> None:
        """Wait for all work that was started with this ``about`` key."""
        while pending := self._pending.get(about):
            await asyncio.wait(pending)

    async def settle_all(self, within_s: float | None = None) -> None:
        """Wait for all work, by default for at most ``CLEANUP_TIMEOUT_S``."""
        with suppress(TimeoutError):
            async with asyncio.timeout(within_s or CLEANUP_TIMEOUT_S):
                while self._pending:
                    await asyncio.wait(set().union(*self._pending.values()))

    def _start[T](self, work: Work[T], about: Hashable) -> asyncio.Task[T]:
        task = _create_task(partial(_run_despite_cancel, work))
        self._add(task, about)
        return task

    def _add(self, work: asyncio.Future[Any], about: Hashable) -> None:
        self._pending.setdefault(about, set()).add(work)
        work.add_done_callback(partial(self._forget, about))

    def _forget(self, about: Hashable, work: asyncio.Future[Any]) -> None:
        self._pending[about].discard(work)
        if not self._pending[about]:
            del self._pending[about]
        if not work.cancelled():
            work.exception()  # Prevents asyncio's "exception was never retrieved" warning.


async def _run_despite_cancel[T](work: Work[T]) -> T:
    try:
        return await work()
    except asyncio.CancelledError:
        with suppress(Exception):  # The loop expects only CancelledError from this task.
            async with asyncio.timeout(CLEANUP_TIMEOUT_S):
                return await work()
        raise


async def _run_or_warn(work: Work[object]) -> None:
    try:
        with contained(), suppress(Refused):  # Nothing is left to release.
            await work()
    except Exception as error:  # noqa: BLE001 - no caller is waiting for it
        log.warning("a release failed, so a lock or key may stay until its lease ends: %s", error)
