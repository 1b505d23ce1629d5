"""An application that uses either client, and that can be disturbed wherever it waits.

Scenarios are coroutines, so that each is written once. With the sync client they never suspend: a
blocking call simply blocks, and what would be a task is a thread.

A *point* is the moment just before or just after a wait: an ``await`` that suspends, or a blocking
call. An application numbers the points of one coroutine, and runs an action at some of them.
"""

import asyncio
import signal
import socket
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Coroutine, Generator, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any
from unittest.mock import patch

from kvorum.client import AsyncClient, Client
from tests.integration.client.interruptions.node import Node
from tests.support.client.scripted import settled
from tests.support.client.virtual_clock import VirtualClock

TTL_S = 3
"""The TTL of all leases in the scenarios."""

type Use = Callable[[], Coroutine[Any, Any, object]]
type Actions = Mapping[int, Callable[[], object]]
"""What to do at which point. Points are numbered from 0."""


class _Points:
    def __init__(self, actions: Actions) -> None:
        self._count = 0
        self._actions = actions

    def reach(self) -> None:
        self._count += 1
        if action := self._actions.get(self._count - 1):
            action()


class _Block:
    """An ``async with`` block for a sync context manager."""

    def __init__(self, manager: Any) -> None:
        self._manager = manager

    async def __aenter__(self) -> Any:
        return self._manager.__enter__()

    async def __aexit__(self, *error: object) -> Any:
        return self._manager.__exit__(*error)


class Application(ABC):
    """One run of a scenario, with a new client."""

    client_class: Any

    def __init__(self, node: Node, clock: VirtualClock) -> None:
        self.node = node
        self.client = self.client_class(node.url)
        self._clock = clock

    @abstractmethod
    def run(self, use: Use) -> None:
        """Run the application's main function."""

    @abstractmethod
    def block(self, manager: Any) -> Any:
        """Return an async context manager for one of the client's."""

    @abstractmethod
    async def next(self, iterator: Any) -> Any:
        """Return the next item of one of the client's iterators, or None at its end."""

    @abstractmethod
    async def sleep(self, seconds: float) -> None: ...

    @abstractmethod
    def callback(self, function: Callable[..., Coroutine[Any, Any, Any]]) -> Any:
        """Return a job or callback of the client's kind."""

    @abstractmethod
    def spawn(self, use: Use) -> Use:
        """Run ``use`` concurrently. Return a function that waits for its exception or None."""

    @abstractmethod
    async def disturbed(self, use: Use, actions: Actions) -> BaseException | None:
        """Run ``use`` with actions at its points. Return its exception, if any."""

    @abstractmethod
    def interrupt(self, kind: type[BaseException]) -> None:
        """From an action, make the disturbed coroutine's wait raise an exception."""

    @abstractmethod
    def background_work(self) -> list[object]:
        """Return the tasks or threads that have started during this run, and not yet ended."""

    async def until(self, what: str, condition: Callable[[], object], within_s: float) -> None:
        """Wait with this application's own sleep, because it may have no event loop."""
        deadline_s = time.monotonic() + within_s
        pause_s = 0.01
        while not condition():
            assert time.monotonic() < deadline_s, (
                f"not within {within_s} s: {what}. The node has {self.node.leased_keys}, and the "
                f"client runs {self.background_work()}"
            )
            await self.sleep(pause_s)
            pause_s = min(2 * pause_s, 0.5)

    async def check_released(self, within_s: float = 1) -> None:
        """Check that nothing is held or renewed. A lease without keys may be left to expire."""
        await self.until("all is released", lambda: not self.node.leased_keys, within_s)
        await self.until("no lease is renewed", lambda: not self.node.leases, TTL_S + 1)
        await self.until("background work ends", lambda: not self.background_work(), TTL_S)

    async def close(self) -> None:
        """Close the client, and check that it leaves no task, thread or socket."""
        await settled(self.client.close())
        await self.until("background work ends", lambda: not self.background_work(), 0.5)
        await self.until("connections are closed", lambda: not self.node.connections, 0.5)


async def _outcome(running: Awaitable[object]) -> BaseException | None:
    try:
        await running
    except BaseException as error:  # noqa: BLE001 - the test checks it
        return error
    return None


# --- asyncio ---------------------------------------------------------------------------------


class _Stepped:
    """Awaits a coroutine, and reaches a point before and after each suspension.

    At the point after, the awaited future is done but the task has not yet resumed.
    """

    def __init__(self, coroutine: Coroutine[Any, Any, object], points: _Points) -> None:
        self._coroutine = coroutine
        self._points = points

    def __await__(self) -> Generator[Any]:
        error: BaseException | None = None
        while True:
            try:
                future = self._coroutine.throw(error) if error else self._coroutine.send(None)
            except StopIteration:
                return
            self._points.reach()
            if future is not None:
                future.add_done_callback(self._reach_unless_cancelled)
            try:
                error = yield future
            except BaseException as thrown:  # noqa: BLE001 - it is passed on
                error = thrown

    def _reach_unless_cancelled(self, future: asyncio.Future[Any]) -> None:
        if not future.cancelled():
            self._points.reach()


class AsyncApplication(Application):
    client_class = AsyncClient
    _disturbed: asyncio.Task[BaseException | None]

    def run(self, use: Use) -> None:
        self._clock.restart_limit()
        asyncio.run(use())

    def block(self, manager: Any) -> Any:
        return manager

    async def next(self, iterator: Any) -> Any:
        return await anext(iterator, None)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def callback(self, function: Callable[..., Coroutine[Any, Any, Any]]) -> Any:
        return function

    def spawn(self, use: Use) -> Use:
        task = asyncio.create_task(_outcome(use()))

        async def join() -> BaseException | None:
            return await task

        return join

    async def disturbed(self, use: Use, actions: Actions) -> BaseException | None:
        self._disturbed = asyncio.create_task(_outcome(_Stepped(use(), _Points(actions))))
        return await self._disturbed

    def interrupt(self, kind: type[BaseException]) -> None:
        assert kind is asyncio.CancelledError
        self._disturbed.cancel()

    def background_work(self) -> list[object]:
        return [*asyncio.all_tasks() - {asyncio.current_task()}]


# --- Threads ---------------------------------------------------------------------------------


def _complete(coroutine: Coroutine[Any, Any, Any]) -> Any:
    """Return the result of a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("the coroutine awaits a future")


class SyncApplication(Application):
    client_class = Client

    def __init__(self, node: Node, clock: VirtualClock) -> None:
        super().__init__(node, clock)
        self._earlier_threads = set(threading.enumerate())

    def run(self, use: Use) -> None:
        self._clock.restart_limit()
        _complete(use())

    def block(self, manager: Any) -> Any:
        return _Block(manager)

    async def next(self, iterator: Any) -> Any:
        return next(iterator, None)

    async def sleep(self, seconds: float) -> None:
        threading.Event().wait(seconds)

    def callback(self, function: Callable[..., Coroutine[Any, Any, Any]]) -> Any:
        def call(*arguments: object) -> Any:
            return _complete(function(*arguments))

        return call

    def spawn(self, use: Use) -> Use:
        outcomes = []
        thread = threading.Thread(target=lambda: outcomes.append(_complete(_outcome(use()))))
        thread.daemon = True
        thread.start()

        async def join() -> BaseException | None:
            thread.join()
            return outcomes[0]

        return join

    async def disturbed(self, use: Use, actions: Actions) -> BaseException | None:
        with self._blocking_calls_reach(_Points(actions)):
            return await _outcome(use())

    @contextmanager
    def _blocking_calls_reach(self, points: _Points) -> Iterator[None]:
        """Make this thread reach a point before and after each outermost blocking call."""
        thread, is_in_call = threading.get_ident(), False

        def with_points(blocking: Callable[..., Any]) -> Callable[..., Any]:
            def call(*arguments: Any) -> Any:
                nonlocal is_in_call
                if is_in_call or threading.get_ident() != thread:
                    return blocking(*arguments)
                is_in_call = True
                try:
                    points.reach()
                    result = blocking(*arguments)
                    points.reach()
                finally:
                    is_in_call = False
                return result

            return call

        with ExitStack() as patches:
            for owner, name in (
                (VirtualClock, "wait"),  # Receiving, sleeping, and waiting for events.
                (socket.socket, "connect"),
                (socket.socket, "send"),
                (threading.Thread, "start"),
            ):
                patches.enter_context(patch.object(owner, name, with_points(getattr(owner, name))))
            yield

    def interrupt(self, kind: type[BaseException]) -> None:
        def handler(*_: object) -> None:
            signal.signal(signal.SIGUSR1, previous)
            raise kind("from the application's signal handler")

        previous = signal.signal(signal.SIGUSR1, handler)
        signal.raise_signal(signal.SIGUSR1)

    def background_work(self) -> list[object]:
        return [*self._clock.threads - self._earlier_threads]
