"""The lifecycle of the recipes that work in the background: start, fork and stop.

A :class:`Recipe` is the object that an application holds, often at module level. It creates nothing
until it starts. Each start, and each forked child, gets a new :class:`Worker`, which has all the
state of that run. A child never touches its parent's worker. The recipe's :class:`Runner` starts
and stops the workers, also when the client closes or the process forks or exits.

Stopping has two phases, so that many recipes stop within one time limit. First each worker is
interrupted, without waiting. Then each one waits for its job and releases its lease.

A start that fails or is cancelled leaves nothing running, unless another start of the same worker
is waiting or has returned.
"""

import asyncio
import os
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Self

from kvorum.client.aio.background import Background, report_stop
from kvorum.client.aio.executor import Executor
from kvorum.client.aio.runtime import (
    defer_until_fork,
    has_ended,
    is_suspended,
    owner,
    run_in,
    started,
    wait_for,
)
from kvorum.client.child_processes import is_importing_for_job, mark_children
from kvorum.client.coordination.clock import lease_clock
from kvorum.client.errors import LeaseNotFound
from kvorum.client.fork_locks import worker_lock
from kvorum.client.log import log
from kvorum.client.model import Duration
from kvorum.client.recipes import Retries, current_worker, is_temporary
from kvorum.client.request import to_seconds
from kvorum.client.wire.http import WaitingCaller

START_WAIT_S = 3.0

_STOP_WAIT_S = 5.0
"""How long ``stop`` waits for a worker that runs elsewhere, whose thread may be blocked."""


class Worker(ABC):
    """One run of a recipe in one process."""

    def __init__(self, executor: Executor, name: str) -> None:
        self.name = name
        self.pid = os.getpid()
        self.owner = owner()
        self.background = Background()
        self.is_in_block = False
        self.is_launched = False
        """Whether the background work has begun. A ``with`` block first prepares it."""
        self.starts_waiting = 0
        self.has_start_returned = False
        """Whether the application relies on it, so that a failed ``start`` must not stop it."""
        self.settled = asyncio.Event()
        self.failure: Exception | None = None
        self._executor = executor

    @property
    def is_stopped(self) -> bool:
        """Whether it was interrupted, or belongs to a parent process or a closed loop."""
        return self.background.stopped.is_set() or has_ended(self.owner)

    @property
    def is_awaited(self) -> bool:
        """Whether the first ``start`` is waiting for ``settled``, and will raise ``failure``."""
        return self.starts_waiting > 0 and not self.has_start_returned

    @abstractmethod
    async def work(self) -> None:
        """Do the recipe's work until it is stopped. Set ``settled`` after the first success."""

    def interrupt(self) -> None:
        """Signal the work to end, without waiting."""
        self.background.stopped.set()
        self.settled.set()

    async def close(self) -> None:
        """End the work, and leave what it holds to expire."""
        self.interrupt()
        self._executor.disown(self)
        await self.background.stop()

    async def finish(self, _since_s: float) -> None:
        """End the work and release what it holds. It was interrupted at this time."""
        await self.close()

    def _fail_start(self, error: Exception) -> None:
        """Pass an error that no retry will fix to the caller of ``start``, if it is waiting."""
        if self.is_awaited and not self.settled.is_set():
            self.failure = error
            self.settled.set()

    def _retry_delay_s(self, retries: Retries, error: Exception) -> float:
        """Report a failed attempt to ``start`` or else to the log, and return how long to wait."""
        if not (is_temporary(error) or isinstance(error, LeaseNotFound)):
            self._fail_start(error)
        # start() stops the worker long before that time has passed.
        return START_WAIT_S if error is self.failure else retries.delay_s(error)


class Runner[W: Worker]:
    """Starts and stops the workers of one recipe.

    ``new_worker`` and ``prepare`` are the recipe's methods of those names.
    """

    def __init__(
        self,
        recipe: Recipe[W],
        executor: Executor,
        new_worker: Callable[[W | None], W],
        prepare: Callable[[float], Awaitable[None]],
        *,
        represents_process: bool,
    ) -> None:
        self.recipe = recipe
        self.represents_process = represents_process
        self.executor = executor
        self._new_worker = new_worker
        self._prepare = prepare
        self._worker: W | None = None
        self._blocks = 0  # The open blocks of a recipe whose blocks can nest.

    @property
    def is_started(self) -> bool:
        """Whether the recipe runs until it is stopped, rather than for a ``with`` block."""
        return self in started

    @property
    def is_idle(self) -> bool:
        """Whether the recipe is neither started nor in a ``with`` block."""
        return self._worker is None and not self.is_started

    @property
    def is_inherited(self) -> bool:
        """Whether the worker belongs to the parent of this process."""
        return self._worker is not None and self._worker.pid != os.getpid()

    def own_worker(self) -> W | None:
        """Return the worker of this process, if the recipe is running in it."""
        worker = self._worker
        return None if worker is None or worker.is_stopped else worker

    def is_running_for(self, executor: Executor) -> bool:
        """Return whether ``executor`` must stop this recipe when the caller closes it.

        That is so if the recipe uses it, unless the recipe runs in another process or event loop.
        """
        worker = self._worker
        is_elsewhere = worker is not None and not worker.is_stopped and worker.owner != owner()
        return self.executor is executor and not is_elsewhere

    async def start(self, wait_s: Duration = START_WAIT_S) -> None:
        """Implement :meth:`Recipe.start`."""
        self.executor.check_open()
        limit_s = to_seconds(wait_s)
        mark_children()
        if self.represents_process and is_importing_for_job():
            log.info("not starting a %s in a child of a job", type(self.recipe).__name__)
            return
        if defer_until_fork():
            started[self] = None
            try:
                await self._prepare(limit_s)
            except BaseException:
                await self.stop(lease_clock())
                raise
            return
        if (stalled := self.own_worker()) is not None and is_suspended(stalled.owner):
            log.info("moving %s here, because its event loop is not running", stalled.name)
            await self._stop_worker(stalled, lease_clock())
        with worker_lock:
            running = self.own_worker()
            if running and running.is_in_block and not running.is_launched:
                raise self._already_running()
            worker = self._mark_started(running)
            if running is not None and not running.is_awaited:
                worker.has_start_returned = True
                return
            worker.starts_waiting += 1
        try:
            if running is None:
                self.launch(worker)
            await self._wait_until_settled(worker, limit_s)
        except BaseException:
            worker.starts_waiting -= 1
            await self.abandon(worker)
            raise
        worker.has_start_returned = True
        worker.starts_waiting -= 1

    async def restart(self) -> None:
        """Continue a started recipe after a ``stop``. Like a running one, it only logs errors."""
        if (worker := self.start_unattended()) is not None:
            await self._wait_until_settled(worker, START_WAIT_S)

    def start_unattended(self) -> W | None:
        """Start without a caller to raise errors to. Return the worker, unless it was running."""
        with worker_lock:
            worker = self._mark_started(running := self.own_worker())
            worker.has_start_returned = True
        if running is not None:
            return None
        self.launch(worker)
        return worker

    async def enter_block(self) -> None:
        """Start for a ``with`` block that may nest in or overlap with others."""
        with worker_lock:
            self._blocks += 1
        try:
            await self.start()
        except BaseException:
            with worker_lock:
                self._blocks -= 1
            raise

    async def leave_block(self) -> None:
        """Stop, unless another block is still open."""
        with worker_lock:
            self._blocks = max(0, self._blocks - 1)
            worker = None if self._blocks else self._detach()
        await self._finish(worker, lease_clock())

    def _mark_started(self, running: W | None) -> W:
        """Mark the recipe as started, and return its worker, which is new unless ``running``."""
        started[self] = None
        try:
            self._worker = running or self._new_worker(self._worker)
        except BaseException:
            del started[self]
            raise
        return self._worker

    async def _wait_until_settled(self, worker: W, wait_s: float) -> None:
        outage = self.executor.outage
        limit_s = outage.timeout_s(wait_s)
        if not await wait_for(worker.settled, limit_s) and limit_s:
            log.warning("%s is not connected yet, and keeps trying", worker.name)
            outage.timed_out()
        if worker.failure is not None:
            raise worker.failure

    def reserve(self) -> W:
        """Return a new worker for a ``with`` block, which then launches or abandons it."""
        self.executor.check_open()
        with worker_lock:
            if self.own_worker() is not None:
                raise self._already_running()
            worker = self._worker = self._new_worker(None)
            worker.is_in_block = True
        return worker

    def _already_running(self) -> RuntimeError:
        name = type(self.recipe).__name__
        return RuntimeError(f"this {name} is already running: stop it, or create a new one")

    def launch(self, worker: W) -> None:
        """Run ``worker`` in the background."""
        self.executor.adopt(worker)
        caller = WaitingCaller(lambda: worker.is_awaited and not worker.settled.is_set())
        worker.background.start(partial(self._run, worker), f"kvorum: {worker.name}", caller)
        worker.is_launched = True

    async def _run(self, worker: W) -> None:
        current_worker.set(worker)
        try:
            await worker.work()
        except BaseException:
            if not worker.is_stopped:
                report_stop(worker.name)
            raise
        finally:
            if not worker.is_stopped:  # The job has returned, or this was cancelled.
                await self._stop_worker(worker, lease_clock())

    async def abandon(self, worker: W) -> None:
        """Stop a worker whose start has failed, unless another start relies on it."""
        if worker.is_stopped or not (worker.starts_waiting or worker.has_start_returned):
            await self._stop_worker(worker, lease_clock())

    def resume(self) -> None:
        """Start a worker in this process, if the recipe was running when it was forked."""
        with worker_lock:
            parent = self._worker
            was_running = self.is_started if parent is None else self.is_inherited
            if was_running and owner() is not None and not self.executor.is_closed:
                self._worker = self._new_worker(parent)
                self._worker.has_start_returned = True
                self.launch(self._worker)

    def interrupt(self) -> None:
        """Signal the worker to end, without waiting."""
        if (worker := self.own_worker()) is not None:
            worker.interrupt()

    async def stop(self, since_s: float) -> None:
        """End the worker and release what it holds. A job's grace period starts at ``since_s``."""
        await self._stop_worker(self._worker, since_s)

    async def _stop_worker(self, worker: W | None, since_s: float) -> None:
        with worker_lock:
            if worker is not self._worker:  # Another caller has stopped it.
                return
            self._detach()
        await self._finish(worker, since_s)

    def _detach(self) -> W | None:
        """Mark the recipe as stopped, and return the worker that the caller has to finish."""
        worker, self._worker = self._worker, None
        started.pop(self, None)
        return worker

    async def _finish(self, worker: W | None, since_s: float) -> None:
        if worker is None or has_ended(worker.owner):
            return

        async def finish() -> None:
            worker.interrupt()
            await self.executor.finish_here(partial(worker.finish, since_s))

        await run_in(worker.owner, finish, _STOP_WAIT_S)

    async def close(self) -> None:
        """End the worker, and leave what it holds to expire."""
        started.pop(self, None)
        if (worker := self.own_worker()) is not None:
            await worker.close()


class Recipe[W: Worker](ABC):
    """The base of mirrors, registrations and leader jobs."""

    _represents_process = True
    """Whether others take it for an instance of the application, which a job's child is not."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._runner = Runner(
            self,
            executor,
            self._new_worker,
            self._prepare,
            represents_process=self._represents_process,
        )

    @abstractmethod
    def _new_worker(self, parent: W | None) -> W:
        """Create a worker. ``parent`` is the one that this process inherited through a fork."""

    async def _prepare(self, _wait_s: float) -> None:  # noqa: B027  # optional
        """Do what the application needs at once, in a process that runs no background work."""

    async def start(self, *, wait_s: Duration = START_WAIT_S) -> Self:
        """Start in the background, and return this object. Does nothing if it is already running.

        This waits up to ``wait_s`` for the cluster. During an outage, or if the store is full, it
        then returns, and the recipe keeps trying. It raises only errors that no retry would fix,
        such as ``PermissionDenied``. A leader job waits to become a candidate, not to be elected.
        If this call raises or is cancelled, the recipe is not started.

        The recipe runs until :meth:`stop`, until the client is closed, or until the event loop
        ends. With ``Client``, it also runs in every process that is forked from this one.
        """
        await self._runner.start(wait_s)
        return self

    async def stop(self) -> None:
        """Stop in this process, and release what the recipe holds. It can be started again.

        A job gets two seconds to return. An unreachable cluster delays this by two more seconds at
        most, and its lease is then left to expire.
        """
        await self._runner.stop(lease_clock())

    async def __aexit__(self, _kind: object, _error: object, _trace: object) -> None:
        await self.stop()
