"""The state that an async client keeps per event loop, and its background tasks.

Connections and tasks belong to the event loop that created them, so the client keeps one ``_State``
per loop and process. Releases and revocations run in their own tasks, so that they complete even if
the caller is cancelled.
"""

import asyncio
import logging
import os
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Hashable, Iterable
from contextlib import suppress
from functools import partial
from inspect import isawaitable
from itertools import count
from typing import Any, Literal, Protocol, TypeAlias, TypeVar, cast
from weakref import WeakSet

import httpx

from kvorum.client.aio.httpx_adapter import HttpxAdapter  # A lazy import would block the loop.
from kvorum.client.aio.pool import ConnectionPool
from kvorum.client.errors import ClientClosed, Refused
from kvorum.client.http import is_fork_unsafe
from kvorum.client.leasing import (
    QUEUE_POLL_S,
    EntryOwners,
    Holder,
    LeaseValidity,
    QueueEntry,
    sleep_intervals,
    warn_of_wait,
)
from kvorum.client.recipes import takes_argument
from kvorum.client.state import ClientState, Config
from kvorum.util.dns_async import AsyncResolver

# --- Background work -------------------------------------------------------------------------

T = TypeVar("T")
Work = Callable[[], Coroutine[Any, Any, T]]
L = TypeVar("L")
Job: TypeAlias = Callable[[L], Awaitable[T]] | Callable[[], Awaitable[T]]

CLEANUP_TIMEOUT_S = 2.0
"""The time allowed for pending releases when the client or its event loop shuts down."""

_log = logging.getLogger("kvorum.client")


class Lost(asyncio.Event):
    """An event that is set once a lease has or may have expired.

    It also consults the clock, so it is correct even if the keep-alives have not run since.
    """

    def __init__(self) -> None:
        super().__init__()
        self.validity = LeaseValidity()
        self.refusal: Refused | None = None
        """The error with which the cluster rejected the last keep-alive, if any."""

    def is_set(self) -> bool:
        return super().is_set() or self.validity.is_over

    async def wait(self) -> Literal[True]:
        """Wait until the lease is lost. This polls, so it also works after the client is closed."""
        while not (super().is_set() or self.validity.is_lost):
            with suppress(TimeoutError):
                async with asyncio.timeout(self.validity.poll_s):
                    await super().wait()
        return True


async def resolve(result: Awaitable[T] | T) -> T:
    """Return the result of an application's function, which may be a coroutine function."""
    return cast("T", await result if isawaitable(result) else result)


def leader_job(job: Callable[..., Any]) -> Callable[[Any], Any]:
    """Return a job that takes the leadership, which is optional because jobs can be cancelled."""
    return job if takes_argument(job) else lambda _: job()


async def run_until_lost(job: Callable[[], Any], lost: Lost) -> Any:
    """Return the result of ``job``, or cancel it and return None once ``lost`` is set."""

    async def expire() -> None:
        await lost.wait()
        scope.reschedule(0)

    try:
        async with asyncio.timeout(None) as scope:
            watcher = asyncio.create_task(expire())
            try:
                return await resolve(job())
            finally:
                watcher.cancel()
    except TimeoutError:
        if not lost.is_set():
            raise


async def _call(callback: Callable[[], object]) -> None:
    try:
        await resolve(callback())
    except Exception:  # noqa: BLE001 - the other callbacks must still run
        _log.exception("the on_lost callback raised an exception")


class Background:
    """A stoppable background task."""

    def __init__(self) -> None:
        self.stopped = asyncio.Event()
        self._is_notifying = False
        self._task: asyncio.Task[None] | None = None

    def start(self, work: Callable[[], Coroutine[None, None, None]], name: str) -> None:
        self._task = asyncio.create_task(work(), name=name)

    async def pause(self, seconds: float) -> bool:
        """Sleep for ``seconds``, counting system suspend. Return False if the task was stopped."""
        for interval_s in sleep_intervals(seconds):
            await asyncio.sleep(interval_s)
        return not self.stopped.is_set()

    async def notify(self, callbacks: Iterable[Callable[[], object]]) -> None:
        """Run a lease's ``on_lost`` callbacks concurrently, and wait for them.

        A callback may call :meth:`stop`, which then does not cancel the task.
        """
        self._is_notifying = True
        await asyncio.gather(*map(_call, callbacks))

    async def stop(self) -> None:
        """Cancel the task and wait for it. From within the task, only set ``stopped``."""
        self.stopped.set()
        task = None if self._is_notifying else self._task
        if task is not None and not task.done() and task is not asyncio.current_task():
            task.cancel()
            await asyncio.wait((task,))


class CleanupTasks:
    """Tasks that release or revoke something, and outlive a cancelled caller.

    The work must be idempotent. A loop that shuts down cancels each task once, and the work is then
    run again.
    """

    def __init__(self) -> None:
        self._tasks: dict[Hashable, set[asyncio.Task[Any]]] = {}

    async def finish(self, work: Work[T], about: Hashable = None) -> T:
        """Run ``work`` in a task that survives the caller's cancellation, and return its result."""
        task = self.start(work, about)
        await asyncio.wait((task,))
        return task.result()

    def start(self, work: Work[T], about: Hashable) -> asyncio.Task[T]:
        """Run ``work`` in its own task, without waiting for it."""
        task = asyncio.create_task(_run_despite_cancel(work))
        self._tasks.setdefault(about, set()).add(task)
        task.add_done_callback(partial(self._forget, about))
        return task

    async def settle(self, about: Hashable) -> None:
        """Wait for all cleanup tasks that were started with this ``about`` key."""
        while tasks := self._tasks.get(about):
            await asyncio.wait(tasks)

    async def settle_all(self) -> None:
        """Wait for all tasks, for at most ``CLEANUP_TIMEOUT_S``."""
        with suppress(TimeoutError):
            async with asyncio.timeout(CLEANUP_TIMEOUT_S):
                while self._tasks:
                    await asyncio.wait(set().union(*self._tasks.values()))

    def _forget(self, about: Hashable, task: asyncio.Task[Any]) -> None:
        self._tasks[about].discard(task)
        if not self._tasks[about]:
            del self._tasks[about]
        if not task.cancelled():
            task.exception()  # Prevents asyncio's "exception was never retrieved" warning.


async def _run_despite_cancel(work: Work[T]) -> T:
    try:
        return await work()
    except asyncio.CancelledError:
        with suppress(Exception):  # The loop expects only CancelledError from this task.
            async with asyncio.timeout(CLEANUP_TIMEOUT_S):
                return await work()
        raise


# --- Client state ----------------------------------------------------------------------------


class Closable(Protocol):
    """An object that is closed together with its client."""

    async def close(self) -> None: ...


class _State:
    """The connections and tasks of one event loop in one process."""

    def __init__(self, pool: ConnectionPool) -> None:
        self.pid = os.getpid()
        self.is_closed = False
        self.pool = pool
        self.adapter: HttpxAdapter | None = None  # Created on first use.
        self.dependants: WeakSet[Closable] = WeakSet()
        self.cleanups = CleanupTasks()
        self.entry_owners = EntryOwners()
        self._end = _close_at_loop_shutdown(self)
        with suppress(StopIteration):  # Run it to its yield, which registers it with the loop.
            anext(self._end).__await__().send(None)

    async def end(self) -> None:
        """Close all connections."""
        self.is_closed = True
        self.pool.close()
        if self.adapter is not None:
            await self.adapter.close()

    async def close(self) -> None:
        await self.end()
        await self._end.aclose()  # Otherwise its finaliser may run after the loop has closed.


async def _close_at_loop_shutdown(state: _State) -> AsyncGenerator[None, None]:
    """Close the connections at loop shutdown, when ``asyncio.run`` finalises async generators."""
    try:
        yield
    finally:
        await state.end()


class Connections(ClientState):
    """The base class of the async executor, which keeps one connection pool per event loop."""

    def __init__(self, config: Config, predecessor: ClientState | None = None) -> None:
        self._states: dict[asyncio.AbstractEventLoop, _State] = {}
        self._closings = CleanupTasks()
        super().__init__(config, predecessor)  # Last, because it passes this object to the hooks.

    @property
    def _state(self) -> _State:
        """The connections and tasks of the running event loop, created on first use."""
        loop = asyncio.get_running_loop()
        state = self._states.get(loop)
        if state is None or state.pid != os.getpid():
            state = self._states[loop] = self._new_state()
        return state

    def _new_state(self) -> _State:
        in_use = [state for state in tuple(self._states.values()) if not state.is_closed]
        is_forked = any(state.pid != os.getpid() for state in in_use)
        if in_use and (
            isinstance(self._config.transport, httpx.AsyncHTTPTransport)
            or (is_forked and is_fork_unsafe(self._config.transport))
        ):
            raise ClientClosed(
                "the client's transport has connections that belong to another event loop: "
                "create one client per loop"
            )
        for loop in tuple(self._states):
            if loop.is_closed():  # Its state would keep it in memory.
                self._states.pop(loop, None)
        config, resolver = self._config, AsyncResolver(self.address_book, self._dns_names())
        return _State(ConnectionPool(config.tls, config.socket_file, resolver, self._known_cluster))

    @property
    def _adapter(self) -> HttpxAdapter:
        state = self._state
        if state.adapter is None:
            state.adapter = HttpxAdapter(self._config, state.pool)
        return state.adapter

    async def pause(self, seconds: float, stop: asyncio.Event | None = None) -> bool:
        """Sleep, and return whether ``stop`` is set afterwards."""
        await asyncio.sleep(seconds)
        return stop is not None and stop.is_set()

    async def query_each(
        self, ask: Callable[[str], Coroutine[None, None, T]], endpoints: tuple[str, ...]
    ) -> tuple[T, ...]:
        """Run a query against all endpoints concurrently, and return the results in order."""
        return tuple(await asyncio.gather(*map(ask, endpoints)))

    def adopt(self, dependant: Closable) -> None:
        """Register ``dependant`` to be closed together with the client."""
        self.check_open()
        self._state.dependants.add(dependant)

    def disown(self, dependant: Closable) -> None:
        """Unregister ``dependant``, so that it is not closed together with the client."""
        for state in tuple(self._states.values()):  # There may be no running loop.
            state.dependants.discard(dependant)

    async def finish(self, work: Work[T], about: Hashable = None) -> T:
        """Run cleanup work to completion, even if an asyncio caller is cancelled."""
        return await self._state.cleanups.finish(work, about)

    async def run_or_undo(self, work: Work[T], undo: Work[object], about: Hashable) -> T:
        """Return the result of ``work``. If an asyncio caller is cancelled, start ``undo``."""
        try:
            return await work()
        except asyncio.CancelledError:
            _ = self._state.cleanups.start(undo, about)
            raise

    async def settled(self, about: Hashable) -> None:
        """Wait for cleanup work that a cancelled asyncio caller left running."""
        self.check_open()
        await self._state.cleanups.settle(about)

    async def take_entry(
        self, place: QueueEntry, holder: Holder[Any], within_s: float | None
    ) -> bool:
        """Wait until no other holder in this client uses the lock queue entry ``place``; take it.

        Return False if that takes longer than ``within_s``.
        """
        try:
            async with asyncio.timeout(within_s):
                for polls in count():
                    await self.settled(place)
                    if self._state.entry_owners.take(place, holder):
                        return True
                    warn_of_wait(place, polls)
                    await asyncio.sleep(QUEUE_POLL_S)
        except TimeoutError:
            pass
        return False

    async def close(self) -> None:
        """Close all connections, and abort calls in other tasks with ``ClientClosed``.

        Pending releases get up to two seconds to complete. Leases and locks that are still held are
        no longer renewed, and expire after their TTL.
        """
        await self._closings.finish(self._close, asyncio.get_running_loop())

    async def _close(self) -> None:
        state = self._states.get(asyncio.get_running_loop())
        if state is None or state.pid != os.getpid():  # Never used in this loop.
            self.is_closed = True
            if self._config.transport is not None and not self._states:
                await self._config.transport.aclose()
            return
        await state.cleanups.settle_all()
        self.is_closed = True
        for dependant in tuple(state.dependants):
            await dependant.close()
        await state.close()
