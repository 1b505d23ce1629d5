"""Connections in the event loops that use a client, and waiting there."""

import asyncio
import logging
import os
from collections.abc import AsyncGenerator, Callable, Coroutine, Hashable, Iterable
from contextlib import suppress
from functools import partial
from inspect import isawaitable
from itertools import count
from typing import Any, Literal, Protocol, TypeVar
from weakref import WeakSet

import httpx

from kvorum.client.aio.httpx_adapter import HttpxAdapter  # not later: it would hold up the loop
from kvorum.client.aio.pool import ConnectionPool
from kvorum.client.errors import ClientClosed, Refused
from kvorum.client.http import FileContext, FileName, is_fork_unsafe
from kvorum.client.leasing import QUEUE_POLL_S, Holding, LeaseValidity, Places, sleep_intervals

# --- background:
# Work beside the caller's, in a task, and the event that says that a lease is lost.

T = TypeVar("T")
Work = Callable[[], Coroutine[Any, Any, T]]

LAST_S = 2.0
"""For what is still given back when somebody waits for the end of it."""

_log = logging.getLogger("kvorum.client")


class Lost(asyncio.Event):
    """Set as soon as a lease can no longer be relied on, whether or not anybody noticed yet."""

    def __init__(self) -> None:
        super().__init__()
        self.validity = LeaseValidity()
        self.refusal: Refused | None = None
        """With which the cluster refused to renew it, if that is why."""

    def is_set(self) -> bool:
        return super().is_set() or self.validity.is_over

    async def wait(self) -> Literal[True]:
        """Also if the client was closed: then nobody is left who would set it."""
        while not (super().is_set() or self.validity.is_lost):
            with suppress(TimeoutError):
                async with asyncio.timeout(self.validity.poll_s):
                    await super().wait()
        return True


async def _call(callback: Callable[[], object]) -> None:
    try:
        outcome = callback()
        if isawaitable(outcome):
            await outcome
    except Exception:  # noqa: BLE001 - the others have to be told, too
        _log.exception("on_lost failed")


class Background:
    """One piece of work, until it ends or is stopped."""

    def __init__(self) -> None:
        self.stopped = asyncio.Event()
        self._is_notifying = False
        self._task: asyncio.Task[None] | None = None

    def start(self, work: Callable[[], Coroutine[None, None, None]], name: str) -> None:
        self._task = asyncio.create_task(work(), name=name)

    async def pause(self, seconds: float) -> bool:
        """For the work itself, by the clock of leases; False if it is to stop."""
        for interval_s in sleep_intervals(seconds):
            await asyncio.sleep(interval_s)
        return not self.stopped.is_set()

    async def notify(self, callbacks: Iterable[Callable[[], object]]) -> None:
        """The last part of the work. Coroutines, too; none of them keeps the others waiting.

        Any of them may stop the work: it ends by itself.
        """
        self._is_notifying = True
        await asyncio.gather(*map(_call, callbacks))

    async def stop(self) -> None:
        """Also from within the work. Otherwise it has ended afterwards."""
        self.stopped.set()
        task = None if self._is_notifying else self._task
        if task is not None and not task.done() and task is not asyncio.current_task():
            task.cancel()
            await asyncio.wait((task,))


class CleanupTasks:
    """Work that gives something back: it goes on when whoever waits for it is cancelled.

    It may be done twice: an event loop that ends cancels each task once, and waits for it.
    """

    def __init__(self) -> None:
        self._tasks: dict[Hashable, set[asyncio.Task[Any]]] = {}

    async def finish(self, work: Work[T], about: Hashable = None) -> T:
        """Its result."""
        task = asyncio.create_task(_run_despite_cancel(work))
        self._keep(task, about)
        await asyncio.wait((task,))
        return task.result()

    def start(self, work: Work[object], about: Hashable) -> None:
        """Nobody waits for it."""
        self._keep(asyncio.create_task(_run_despite_cancel(work)), about)

    async def settle(self, about: Hashable) -> None:
        """Until none is left about that."""
        while tasks := self._tasks.get(about):
            await asyncio.wait(tasks)

    async def settle_all(self) -> None:
        """Until none is left at all, but not for long."""
        with suppress(TimeoutError):
            async with asyncio.timeout(LAST_S):
                while self._tasks:
                    await asyncio.wait(set().union(*self._tasks.values()))

    def _keep(self, task: asyncio.Task[Any], about: Hashable) -> None:
        self._tasks.setdefault(about, set()).add(task)
        task.add_done_callback(partial(self._forget, about))

    def _forget(self, about: Hashable, task: asyncio.Task[Any]) -> None:
        self._tasks[about].discard(task)
        if not self._tasks[about]:
            del self._tasks[about]
        if not task.cancelled():
            task.exception()  # else asyncio complains of one that nobody waited for


async def _run_despite_cancel(work: Work[T]) -> T:
    try:
        return await work()
    except asyncio.CancelledError:
        with suppress(Exception):  # of a task that it cancelled the loop wants to hear no other
            async with asyncio.timeout(LAST_S):
                return await work()
        raise


# --- connections


class Closable(Protocol):
    """What ends with its client."""

    async def close(self) -> None: ...


class _State:
    """What belongs to one event loop of one process."""

    def __init__(self, pool: ConnectionPool) -> None:
        self.pid = os.getpid()
        self.is_closed = False
        self.pool = pool
        self.adapter: HttpxAdapter | None = None  # once it is needed
        self.dependants: WeakSet[Closable] = WeakSet()
        self.cleanups = CleanupTasks()
        self.places = Places()
        self._end = _closed_with_its_loop(self)
        with suppress(StopIteration):  # its first step, which waits for nothing
            anext(self._end).__await__().send(None)

    async def end(self) -> None:
        """All connections."""
        self.is_closed = True
        self.pool.close()
        if self.adapter is not None:
            await self.adapter.close()

    async def close(self) -> None:
        await self.end()
        await self._end.aclose()  # else the loop would be asked to do it, when it may be over


async def _closed_with_its_loop(state: _State) -> AsyncGenerator[None, None]:
    """What a loop does last is to close the generators that began in it (``asyncio.run``)."""
    try:
        yield
    finally:
        await state.end()


class Connections:
    """One pool of connections in each event loop."""

    def __init__(
        self,
        transport: httpx.AsyncBaseTransport | None,
        tls: FileContext | None,
        socket_file: FileName,
    ) -> None:
        self._transport = transport
        self._tls = tls
        self._socket_file = socket_file
        self._is_closed = False
        self._states: dict[asyncio.AbstractEventLoop, _State] = {}
        self._closings = CleanupTasks()

    @property
    def _state(self) -> _State:
        """That of the running loop: a connection works only in the one that opened it."""
        loop = asyncio.get_running_loop()
        state = self._states.get(loop)
        if state is None or state.pid != os.getpid():
            state = self._states[loop] = self._begin()
        return state

    def _begin(self) -> _State:
        in_use = [state for state in tuple(self._states.values()) if not state.is_closed]
        is_forked = any(state.pid != os.getpid() for state in in_use)
        if in_use and (
            isinstance(self._transport, httpx.AsyncHTTPTransport)
            or (is_forked and is_fork_unsafe(self._transport))
        ):
            raise ClientClosed(
                "the transport that this client was given has connections of another event loop: "
                "make a client in each loop"
            )
        for loop in tuple(self._states):
            if loop.is_closed():  # what belongs to it would keep it in memory
                self._states.pop(loop, None)
        return _State(ConnectionPool(self._tls, self._socket_file))

    @property
    def _adapter(self) -> HttpxAdapter:
        state = self._state
        if state.adapter is None:
            state.adapter = HttpxAdapter(self._transport, self._tls, self._socket_file, state.pool)
        return state.adapter

    async def _pause(self, seconds: float, stop: asyncio.Event | None = None) -> bool:
        """Whether ``stop`` was set meanwhile."""
        await asyncio.sleep(seconds)
        return stop is not None and stop.is_set()

    async def each(
        self, ask: Callable[[str], Coroutine[None, None, T]], endpoints: tuple[str, ...]
    ) -> tuple[T, ...]:
        """Ask several endpoints at once."""
        return tuple(await asyncio.gather(*map(ask, endpoints)))

    def check_open(self) -> None:
        if self._is_closed:
            raise ClientClosed("the client is closed")

    def adopt(self, dependant: Closable) -> None:
        """Close it with the client."""
        self.check_open()
        self._state.dependants.add(dependant)

    def disown(self, dependant: Closable) -> None:
        for state in tuple(self._states.values()):  # there may be no loop any more
            state.dependants.discard(dependant)

    async def finish(self, work: Work[T], about: Hashable = None) -> T:
        """Do what gives something back, to its end even if the caller is cancelled meanwhile."""
        return await self._state.cleanups.finish(work, about)

    async def run_or_undo(self, work: Work[T], undo: Work[object], about: Hashable) -> T:
        """The result of ``work``; if the caller is cancelled meanwhile, ``undo`` is done."""
        try:
            return await work()
        except asyncio.CancelledError:
            self._state.cleanups.start(undo, about)
            raise

    async def settled(self, about: Hashable) -> None:
        """Before it is taken again: until it is given back, by whoever was cancelled."""
        self.check_open()
        await self._state.cleanups.settle(about)

    async def enter(self, place: Hashable, holder: Holding, within_s: float | None) -> bool:
        """Whether it has the place in time."""
        try:
            async with asyncio.timeout(within_s):
                for polls in count():
                    await self.settled(place)
                    if self._state.places.take(place, holder):
                        return True
                    holder.waits(polls)
                    await asyncio.sleep(QUEUE_POLL_S)
        except TimeoutError:
            pass
        return False

    async def close(self) -> None:
        """End what is under way in other tasks, and all connections.

        What gives something back has a little time left for it.
        """
        await self._closings.finish(self._close, asyncio.get_running_loop())

    async def _close(self) -> None:
        state = self._states.get(asyncio.get_running_loop())
        if state is None or state.pid != os.getpid():  # it was never used here
            self._is_closed = True
            if self._transport is not None and not self._states:
                await self._transport.aclose()
            return
        await state.cleanups.settle_all()
        self._is_closed = True
        for dependant in tuple(state.dependants):
            await dependant.close()
        await state.close()
