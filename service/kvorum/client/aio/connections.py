"""The state that an async client keeps per event loop.

Connections and tasks belong to the event loop that created them, so the client keeps one ``_State``
per loop and process.
"""

import asyncio
import os
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Hashable
from contextlib import AsyncExitStack, suppress
from itertools import count
from typing import TYPE_CHECKING, Any, Literal, Protocol
from weakref import WeakSet

from kvorum.client.aio.background import UNWIND_S, Background, Cleanups, Work, resolve
from kvorum.client.aio.joining import Joiner
from kvorum.client.aio.pool import ConnectionPool
from kvorum.client.aio.runtime import wait_for
from kvorum.client.coordination.admission import Admission
from kvorum.client.coordination.entry_owners import EntryOwners
from kvorum.client.coordination.leasing import (
    QUEUE_POLL_S,
    Holder,
    LeaseValidity,
    QueueEntry,
    warn_of_wait,
)
from kvorum.client.errors import ClientClosed, Refused
from kvorum.client.fork_locks import import_lock
from kvorum.client.recipes import takes_argument
from kvorum.client.state import ClientState, Config
from kvorum.client.wire.http import is_bound_to_loop, is_fork_unsafe
from kvorum.util.dns_async import AsyncResolver

if TYPE_CHECKING:
    from kvorum.client.aio.httpx_adapter import HttpxAdapter

# --- Leases and leader jobs ------------------------------------------------------------------

type Job[L, T] = Callable[[L], Awaitable[T]] | Callable[[], Awaitable[T]]


class Lost(asyncio.Event):
    """An event that is set once a lease or lock is or may be lost.

    It also consults the clock, so it is correct even if the keep-alives have not run since.
    """

    def __init__(self, lease: Lost | None = None) -> None:
        """For the event of a lock, ``lease`` is that of its lease, whose loss it shares."""
        super().__init__()
        self._lease = lease
        self.validity: LeaseValidity = LeaseValidity() if lease is None else lease.validity
        self.refusal: Refused | None = None
        """The error with which the cluster rejected the last keep-alive, if any."""

    def is_set(self) -> bool:
        return self._was_set() or self.validity.is_over

    def _was_set(self) -> bool:
        return super().is_set() or (self._lease is not None and Lost._was_set(self._lease))

    async def wait(self) -> Literal[True]:
        """Wait until the lease is lost. This polls, so it also works after the client is closed."""
        while not (self._was_set() or self.validity.is_lost):
            with suppress(TimeoutError):
                async with asyncio.timeout(self.validity.poll_s):
                    await super().wait()
        return True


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


# --- Client state ----------------------------------------------------------------------------


class Closable(Protocol):
    """An object that is closed together with its client."""

    async def close(self) -> None: ...


class _State:
    """The connections and tasks of one event loop in one process."""

    def __init__(self, pool: ConnectionPool) -> None:
        self.pid = os.getpid()
        self.closed = asyncio.Event()
        self.pool = pool
        self.sender = Joiner(pool)
        self.adapter: HttpxAdapter | None = None  # Created on first use.
        self.dependants: WeakSet[Closable] = WeakSet()
        self.cleanups = Cleanups()
        self.entry_owners = EntryOwners()
        self.admission = Admission()
        self.late_revocations: set[Closable] = set()
        self._end = _close_at_loop_shutdown(self)
        with suppress(StopIteration):  # Run it to its yield, which registers it with the loop.
            anext(self._end).__await__().send(None)

    @property
    def is_closed(self) -> bool:
        return self.closed.is_set()

    async def end(self) -> None:
        """Close all connections, which aborts the pending releases."""
        self.closed.set()
        self.pool.close()
        if self.adapter is not None:
            await self.adapter.close()
        await self.cleanups.settle_all(UNWIND_S)

    async def close(self) -> None:
        try:
            await self.end()
        finally:
            await self._end.aclose()  # Otherwise its finaliser may run after the loop has closed.


async def _close_at_loop_shutdown(state: _State) -> AsyncGenerator[None]:
    """Close the connections at loop shutdown, when ``asyncio.run`` finalises async generators."""
    try:
        yield
    finally:
        if not state.is_closed:
            await state.cleanups.settle_all()
            await state.end()


class Connections(ClientState):
    """The base class of the async executor, which keeps one connection pool per event loop."""

    def __init__(self, config: Config, predecessor: ClientState | None = None) -> None:
        self._states: dict[asyncio.AbstractEventLoop, _State] = {}
        self._closings = Cleanups()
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
            is_bound_to_loop(self._config.transport)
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
            with import_lock:
                from kvorum.client.aio.httpx_adapter import HttpxAdapter  # noqa: PLC0415  # loads httpx
            state.adapter = HttpxAdapter(self._config.transport)
        return state.adapter

    async def pause(self, seconds: float, stop: asyncio.Event | None = None) -> bool:
        """Sleep unless the client closes, and return whether ``stop`` is set afterwards."""
        await wait_for(self._state.closed, seconds)
        return stop is not None and stop.is_set()

    async def query_each[T](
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

    async def finish[T](self, work: Work[T], about: Hashable = None) -> T:
        """Run cleanup work to completion, even if an asyncio caller is cancelled."""
        return await self._state.cleanups.finish(work, about)

    async def finish_here(self, work: Work[None]) -> None:
        """Like :meth:`finish`, but in the caller's task unless that is cancelled."""
        await self._state.cleanups.finish_here(work)

    async def unwind(self, work: Work[None], about: Hashable = None) -> None:
        """Like :meth:`finish`, but wait only briefly if the caller is handling its cancellation."""
        await self._state.cleanups.unwind(work, about)

    async def run_or_undo[T](self, work: Work[T], undo: Work[object], about: Hashable) -> T:
        """Return the result of ``work``. If an asyncio caller is cancelled, start ``undo``."""
        try:
            return await work()
        except asyncio.CancelledError:
            self._state.cleanups.start(undo, about)
            raise

    def after_interruption(self, _work: Work[object], _about: Hashable) -> None:
        """Do nothing. A task is cancelled only where it awaits, and each such place cleans up."""

    def start_idle(self, runner: Background, work: Work[None], name: str, _idle_s: float) -> None:
        """Start background work at once, because a task, unlike a thread, costs little."""
        runner.start(work, name)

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
        owners = self._state.entry_owners
        woken = asyncio.Event()
        polls = count()
        with suppress(TimeoutError), owners.queued(place, holder, woken.set):
            async with asyncio.timeout(within_s):
                while True:
                    woken.clear()
                    await self.settled(place)
                    if owners.take(place, holder):
                        return True
                    if owners.is_next(place, holder):
                        warn_of_wait(place, next(polls))
                        await wait_for(woken, QUEUE_POLL_S)
                    else:
                        await woken.wait()
        return False

    async def _run_closing(self, closing: Work[None]) -> None:
        """Run ``closing`` to completion, even if the caller is cancelled."""
        await self._closings.finish(closing, asyncio.get_running_loop())

    async def _close_connections(self) -> None:
        """Close all connections, and abort calls in other tasks with ``ClientClosed``.

        Pending releases get up to two seconds to complete. Leases and locks that are still held are
        no longer renewed, and expire after their TTL.
        """
        state = self._states.get(asyncio.get_running_loop())
        if state is None or state.pid != os.getpid():  # Never used in this loop.
            self.is_closed = True
            if self._config.transport is not None and not self._states:
                await self._config.transport.aclose()
            return
        await state.cleanups.settle_all()
        self.is_closed = True
        async with AsyncExitStack() as closings:  # An error in one does not skip the others.
            closings.push_async_callback(state.close)
            for dependant in tuple(state.dependants):
                closings.push_async_callback(dependant.close)
