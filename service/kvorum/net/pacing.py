"""Limits the time that the request handlers of a port take from each event loop iteration.

asyncio runs every ready task before it looks at timers and sockets again. Many handlers become
ready at once when a burst arrives, when a batch of reads or writes completes, or when a client with
many calls disconnects. A thousand cheap steps then delay Raft's heartbeats as much as one slow one.

A :class:`Pacer` therefore times each *step* of a handler, which is the code between two
suspensions. Once the steps add up to ``SLICE_S``, all handlers wait for a later iteration, and
continue in order. The sum is carried over between iterations, so a port that is not busy pays two
clock readings per step, and no callback.

A step cannot be interrupted, so a handler must still split long work with ``asyncio.sleep(0)``.
Tasks that it creates are not paced.

An :class:`InputPacer` does the same for parsing, when many connections are readable at once.
"""

import asyncio
from asyncio import AbstractEventLoop, CancelledError, Future
from collections import deque
from collections.abc import Callable, Coroutine, Generator
from contextvars import copy_context
from functools import partial
from types import coroutine
from typing import Any, Final, cast

SLICE_S: Final = 0.01
"""The time for the handlers in one loop iteration. The last step can exceed it."""
WOKEN_MAX: Final = 256
"""The waiting handlers that compete for one slice. Those that miss it try again."""
_UNCOUNTED_S: Final = 0.002
"""The parsing time that adds up over iterations before it is reset. This saves callbacks."""


class Pacer:
    """Shares one time slice per loop iteration among the coroutines that it runs."""

    def __init__(self) -> None:
        self._left_s = SLICE_S
        self._is_open = True  # whether time is left, and no handler is delayed
        self._delayed = 0  # handlers that are asleep, or woken and waiting for time
        self._asleep: deque[Future[None]] = deque()

    def paced[**Arguments](
        self, handle: Callable[Arguments, Coroutine[Any, Any, None]]
    ) -> Callable[Arguments, Coroutine[Any, Any, None]]:
        """Wrap a coroutine function, so that this pacer runs each call of it."""

        async def run(*arguments: Arguments.args, **options: Arguments.kwargs) -> None:
            await self.run(handle(*arguments, **options))

        return run

    @coroutine
    def run[Result](self, handler: Coroutine[Any, Any, Result]) -> Generator[Any, None, Result]:
        """Await ``handler``, and delay its steps while the time slice is used up.

        To the handler, a delay looks like a busy loop. As there, a cancellation takes precedence
        over a result that has not been delivered yet.
        """
        loop = asyncio.get_running_loop()
        error: BaseException | None = None
        while True:
            if not self._is_open:
                error = (yield from self._wait_for_time(loop)) or error
            start_s = loop.time()
            try:
                awaited = handler.send(None) if error is None else handler.throw(error)
            except StopIteration as end:
                return cast("Result", end.value)
            finally:
                error = None  # Its traceback refers to this frame.
                self._left_s -= loop.time() - start_s
                if self._left_s <= 0 and self._is_open:
                    self._is_open = False
                    loop.call_soon(self._start_slice, loop)
            try:
                yield awaited
            except GeneratorExit:
                handler.close()
                raise
            except BaseException as thrown:  # noqa: BLE001 - the handler gets it
                error = thrown
            del awaited  # It can hold the error, whose traceback refers to this frame.

    def _wait_for_time(
        self, loop: AbstractEventLoop
    ) -> Generator[Any, None, CancelledError | None]:
        """Wait behind the other delayed handlers. Return a cancellation that arrives meanwhile."""
        cancelled = None
        self._delayed += 1
        try:
            woken = self._sleep(loop)
            while not woken.done() or self._left_s <= 0:
                try:
                    yield from _next_iteration() if woken.done() else woken
                except CancelledError as error:
                    cancelled = error.with_traceback(None)  # That would be a reference cycle.
                    if woken.cancelled():
                        woken = self._sleep(loop)
        finally:
            self._delayed -= 1
        return cancelled

    def _sleep(self, loop: AbstractEventLoop) -> Future[None]:
        woken: Future[None] = loop.create_future()
        self._asleep.append(woken)
        return woken

    def _start_slice(self, loop: AbstractEventLoop) -> None:
        """Renew the time and wake handlers for the next iteration, until a slice is enough."""
        if self._left_s > 0 and not self._delayed:
            self._is_open = True
            return
        self._left_s = SLICE_S
        while self._asleep and self._delayed - len(self._asleep) < WOKEN_MAX:
            woken = self._asleep.popleft()
            if not woken.cancelled():
                woken.set_result(None)
        loop.call_soon(self._start_slice, loop)


def _next_iteration() -> Generator[None]:
    yield


class InputPacer:
    """Shares one time slice per loop iteration among the connections that have received data.

    While ``is_open``, a connection handles its input at once, and reports the time to
    :meth:`spend`. Otherwise it keeps the input and calls :meth:`delay`.
    """

    def __init__(self) -> None:
        self.is_open = True
        self._spent_s = 0.0
        self._is_scheduled = False
        self._delayed: deque[Callable[[], None]] = deque()

    def spend(self, seconds: float) -> None:
        self._spent_s += seconds
        if self._spent_s > _UNCOUNTED_S:
            if self._spent_s >= SLICE_S:
                self.is_open = False
            self._schedule()

    def delay(self, handle: Callable[[], None]) -> None:
        """Call ``handle`` later, in order and in the current context. It must report its time."""
        self._delayed.append(partial(copy_context().run, handle))

    def _schedule(self) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._start_slice)

    def _start_slice(self) -> None:
        self._spent_s, self._is_scheduled = 0.0, False
        try:
            while self._delayed and self._spent_s < SLICE_S:
                self._delayed.popleft()()
        finally:  # An error of one connection must not leave the others waiting.
            self.is_open = not self._delayed and self._spent_s < SLICE_S
            if not self.is_open:
                self._schedule()
