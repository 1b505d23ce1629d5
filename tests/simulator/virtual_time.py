"""A deterministic event loop whose clock jumps forward instead of waiting.

When nothing is runnable, time advances to the next timer. Nothing depends on the machine's load, so
timings are exact and a seed can be replayed.

The callbacks of a simulated process pass through its :class:`Gate`. Between any two callbacks, the
gate can be shut, like SIGSTOP, or destroyed, like SIGKILL. Tasks and callbacks inherit the context
of their creator, so they belong to the same process.
"""

import asyncio
import heapq
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from contextvars import Context, ContextVar, copy_context


class _Call(asyncio.TimerHandle):
    """A scheduled callback."""

    __slots__ = ("args", "callback", "context", "gone", "when_s")

    def __init__[*Ts](
        self,
        when_s: float,
        callback: Callable[[*Ts], object],
        args: tuple[*Ts],
        context: Context,
    ) -> None:
        # Skip the superclass's constructor, which ties the handle to a loop.
        self.when_s = when_s
        self.callback: Callable[..., object] = callback
        self.args: tuple[object, ...] = args
        self.context = context
        self.gone = False

    def __repr__(self) -> str:
        return f"<{self.callback} at {self.when_s:.6f}>"

    def run(self) -> None:
        self.context.run(self.callback, *self.args)

    def cancel(self) -> None:
        self.gone = True
        self.callback, self.args = _nothing, ()

    def cancelled(self) -> bool:
        return self.gone

    def when(self) -> float:
        return self.when_s


def _nothing() -> None:
    pass


class Gate:
    """A switch that runs, pauses or kills the callbacks of one simulated process.

    ``after`` is called after each of those callbacks.
    """

    def __init__(self, loop: VirtualTimeLoop, name: str) -> None:
        self.name = name
        self.is_open = True
        self.after: Callable[[], None] = _nothing
        self.context = copy_context()
        """The context in which to start the process. Everything that it spawns inherits it."""
        self.context.run(_gate.set, self)
        self._loop = loop
        self._held: list[_Call] = []
        self._is_destroyed = False

    def call_soon[*Ts](self, callback: Callable[[*Ts], object], *args: *Ts) -> None:
        """Schedule a callback inside the process."""
        self._loop.call_soon(callback, *args, context=self.context)

    def call_later[*Ts](
        self, delay_s: float, callback: Callable[[*Ts], object], *args: *Ts
    ) -> None:
        self._loop.call_later(delay_s, callback, *args, context=self.context)

    def hold(self, call: _Call) -> None:
        """Queue a callback that became due while the simulated process is paused."""
        self._held.append(call)

    def shut(self) -> None:
        self.is_open = False

    def open(self) -> None:
        """Resume the process, running the deferred callbacks first and in order."""
        if self._is_destroyed:
            return
        self.is_open = True
        held, self._held = self._held, []
        self._loop.put_first(held)

    def destroy(self) -> None:
        """Kill the process. None of its callbacks run again, including cleanup code."""
        self.is_open, self._is_destroyed = False, True

    def bury(self) -> None:
        """Resume a killed or paused process at the end, so that its tasks can be cancelled.

        The deferred callbacks run in the next loop iteration. A cancellation that the caller has
        just requested thus comes first, and the process does not work on with a dead disk.
        """
        self._is_destroyed, self.after = False, _nothing
        held, self._held = self._held, []
        self.open()
        self._loop.call_soon(self._loop.put_first, held, context=Context())


_gate: ContextVar[Gate | None] = ContextVar("gate", default=None)


def present_gate() -> Gate | None:
    """Return the gate of the currently running process, if any."""
    return _gate.get()


class VirtualTimeLoop(asyncio.BaseEventLoop):
    """An event loop in virtual time. It has no sockets, signals or threads."""

    def __init__(self) -> None:
        super().__init__()
        self._now_s = 1_000.0
        self._due: deque[_Call] = deque()
        self._timers: list[tuple[float, int, _Call]] = []
        self._timer_count = 0
        self._spent_s = 0.0

    def time(self) -> float:
        return self._now_s

    def call_soon[*Ts](
        self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.Handle:
        call = _Call(self._now_s, callback, args, copy_context() if context is None else context)
        self._due.append(call)
        return call

    call_soon_threadsafe = call_soon
    """There are no threads, but asyncio calls this to wake the loop on a signal."""

    def call_later[*Ts](
        self,
        delay: float,
        callback: Callable[[*Ts], object],
        *args: *Ts,
        context: Context | None = None,
    ) -> asyncio.TimerHandle:
        return self.call_at(self._now_s + delay, callback, *args, context=context)

    def call_at[*Ts](
        self,
        when: float,
        callback: Callable[[*Ts], object],
        *args: *Ts,
        context: Context | None = None,
    ) -> asyncio.TimerHandle:
        call = _Call(when, callback, args, copy_context() if context is None else context)
        self._timer_count += 1  # Keeps timers with equal times in order.
        heapq.heappush(self._timers, (when, self._timer_count, call))
        return call

    def run_in_executor[T, *Ts](
        self, _executor: Executor | None, func: Callable[[*Ts], T], *args: *Ts
    ) -> asyncio.Future[T]:
        """Run ``func`` as a task instead of in a thread, so that it takes no virtual time."""

        async def work() -> T:
            return func(*args)

        return self.create_task(work())

    def spend(self, seconds: float) -> None:
        """Make the current loop iteration take at least ``seconds``, as if a CPU were busy."""
        self._spent_s = max(self._spent_s, seconds)

    def put_first(self, calls: Sequence[_Call]) -> None:
        """Queue callbacks ahead of all others that are ready."""
        self._due.extendleft(reversed(calls))

    def _run_once(self) -> None:
        """Run all callbacks that are due, first advancing the clock if there are none."""
        due, timers = self._due, self._timers
        if self._spent_s:
            self._now_s, self._spent_s = self._now_s + self._spent_s, 0.0
        if not due:
            self._advance()
        while timers and timers[0][0] <= self._now_s:
            due.append(heapq.heappop(timers)[2])
        for _ in range(len(due)):
            call = due.popleft()
            if call.gone:
                continue
            gate = call.context.get(_gate)
            if gate is None:
                self._run(call)
            elif gate.is_open:
                self._run(call)
                gate.after()
            else:
                gate.hold(call)

    def _advance(self) -> None:
        timers = self._timers
        while timers and timers[0][2].gone:
            heapq.heappop(timers)
        if timers:
            self._now_s = max(self._now_s, timers[0][0])
        elif not self._stopping:  # type: ignore[attr-defined]  # the superclass's own flag
            raise RuntimeError("deadlock: all tasks are waiting and no timer is set")

    def _run(self, call: _Call) -> None:
        try:
            call.run()
        except KeyboardInterrupt, SystemExit:
            raise
        except BaseException as error:  # noqa: BLE001 - as every event loop does
            context = {"message": f"exception in {call!r}", "exception": error, "handle": call}
            if handler := self.get_exception_handler():
                # A handler ends the run by raising. call_exception_handler would only log that.
                handler(self, context)
            else:
                self.default_exception_handler(context)

    def _process_events(self, event_list: object) -> None:
        """Do nothing, because there are no I/O events."""
