"""Decides when the driver takes a step: on wake-ups, on ticks, and once a batch is complete.

Periodic work runs once per heartbeat interval, and more often only on a node that is idle, starting
or leaderless. A busy node checks Raft's timers, timeouts, leases and stalls ten times as often.
"""

import asyncio
from asyncio import Future, Handle, TimerHandle
from collections.abc import Callable
from contextvars import copy_context
from typing import Final

from kvorum.node.ports import Clock

type Callback = Callable[[], None]


class Scheduler:
    """Runs the Raft driver's step on the event loop, once for any number of wake-ups.

    Work that is blocked does not wake the driver; the event that unblocks it does.

    The driver sets two attributes. ``is_batch_in_flight`` means that new writes must wait for a log
    write, an open round or the leader's receipt. ``idle_ticks`` is the number of ticks until the
    next step if nothing wakes the driver. Create the scheduler inside the running event loop.
    """

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._step: Callback | None = None
        self._ended: Future[None] = self._loop.create_future()
        self._context = copy_context()
        self._scheduled: Handle | None = None
        self._timer: TimerHandle | None = None
        self._tick_s = 0.0
        self._was_woken = False  # before run() was called
        self.is_batch_in_flight = False
        self.idle_ticks = 1
        self._timer_ticks = 1  # the value of idle_ticks when the timer was armed
        self._last_step_s = 0.0  # in event loop time

    async def run(self, step: Callback, tick_s: float) -> None:
        """Run ``step`` on wake-ups and on the timer until cancelled, or until it raises.

        Steps run in the caller's ``contextvars`` context, not in that of the request that caused
        them.
        """
        self._step, self._context, self._tick_s = step, copy_context(), tick_s
        self._last_step_s = self._loop.time()
        self._start_timer()
        if self._was_woken:
            self.wake()
        try:
            await self._ended
        finally:
            self._end()

    def wake(self) -> None:
        """Schedule a Raft driver step for the next loop iteration, unless one is scheduled."""
        if self._scheduled is not None:
            return
        if self._step is None:
            self._was_woken = True
        else:
            self._scheduled = self._loop.call_soon(self.step_now, context=self._context)

    def wake_for_writes(self) -> None:
        """Wake the Raft driver to propose queued writes, unless a batch is still in flight."""
        if not self.is_batch_in_flight:
            self.wake()

    def now_s(self) -> float:
        """Return the event loop's time, whose resolution may be one millisecond."""
        return self._loop.time()

    def call_soon(self, callback: Callback) -> None:
        """Run ``callback`` in the next loop iteration, in the driver's context."""
        self._loop.call_soon(callback, context=self._context)

    def call_later(self, delay_s: float, callback: Callback) -> TimerHandle:
        return self._loop.call_later(delay_s, callback)

    def step_now(self, _cause: object = None) -> None:
        """Run a step immediately, in place of any scheduled one. It can be a future's callback."""
        if self._scheduled is not None:
            self._scheduled.cancel()
            self._scheduled = None
        if self._step is None or self._ended.done():
            return
        try:
            self._step()
        except Exception as error:  # noqa: BLE001 - ``run`` raises it
            self._ended.set_exception(error)
        self._last_step_s = self._loop.time()
        if self.idle_ticks < self._timer_ticks and self._timer is not None:
            self._timer.cancel()
            self._start_timer()

    def _start_timer(self) -> None:
        """Set the timer that runs the next driver step, ``idle_ticks`` after the last one."""
        self._timer_ticks = self.idle_ticks
        self._timer = self._loop.call_later(self._remaining_s(), self._on_timer)

    def _remaining_s(self) -> float:
        return self._last_step_s + self.idle_ticks * self._tick_s - self._loop.time()

    def _on_timer(self) -> None:
        if self._remaining_s() >= self._tick_s:  # A wake-up has caused a step since.
            self._start_timer()
            return
        self._timer_ticks = 0
        self.step_now()
        if self._step is not None:
            self._start_timer()

    def _end(self) -> None:
        self._step = None
        for waiting in (self._scheduled, self._timer):
            if waiting is not None:
                waiting.cancel()
        self._scheduled = self._timer = None


QUIET_ITERATIONS: Final = 16
"""The delay ends after this many loop iterations without a new write, about 50 µs in total."""
WAIT_S_MAX: Final = 0.001
"""The longest delay of a write. It matters on a busy loop, whose iterations take longer."""


class BatchDelay:
    """Delays proposing a batch of writes briefly while more writes are expected.

    A batch costs the cluster about as much as 30 writes. Clients that just got a response often
    write again, so they get a moment to join the same batch. The driver proposes nothing while
    ``is_active`` is set.
    """

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._expected = 0  # clients that got a response and have not written again
        self._iterations_left = 0
        self._deadline_s = 0.0
        self._is_polling = False
        self.is_active = False

    def on_responses(self, clients: int) -> None:
        """Record how many clients just got a response, so the next batch waits for their writes."""
        self._expected += clients

    def on_write(self) -> None:
        """Record a queued write, and wake the driver unless more writes are expected."""
        if self._expected:
            self._expected -= 1
        if self._scheduler.is_batch_in_flight:
            return
        if not self._expected:
            self._end()
            return
        if not self.is_active:
            self.is_active = True
            self._deadline_s = self._scheduler.now_s() + WAIT_S_MAX
        self._iterations_left = QUIET_ITERATIONS
        if not self._is_polling:
            self._is_polling = True
            self._scheduler.call_soon(self._poll)

    def _poll(self) -> None:
        """End the wait for more writes if none has arrived lately or its deadline has passed.

        Otherwise, check again in the next loop iteration.
        """
        self._iterations_left -= 1
        if self.is_active and self._iterations_left and self._scheduler.now_s() <= self._deadline_s:
            self._scheduler.call_soon(self._poll)
            return
        self._is_polling = False
        if self.is_active:
            self._expected = 0
            self._end()

    def _end(self) -> None:
        self.is_active = False
        self._scheduler.wake_for_writes()


class Ticker:
    """Converts elapsed time into Raft ticks, at most ``catch_up_max`` at once.

    The cap keeps a stalled event loop from starting an election before it has read the messages
    that arrived during the stall.
    """

    def __init__(self, clock: Clock, tick_s: float, catch_up_max: int) -> None:
        self._clock = clock
        self._tick_s = tick_s
        self._catch_up_max = catch_up_max
        self.next_s = clock.monotonic_s() + tick_s
        self.late_s = 0.0  # how much later than planned the last ticks were taken

    def start(self) -> None:
        """Count ticks from now, so that the time of the node's start-up is not a stall."""
        self.next_s = self._clock.monotonic_s() + self._tick_s

    def take_due(self, idle_ticks: int = 1) -> int:
        """Return how many Raft ticks have elapsed since the last call, up to ``catch_up_max``.

        ``idle_ticks`` is how long the caller meant to sleep, which does not count as lateness.
        """
        late_s = self._clock.monotonic_s() - self.next_s
        if late_s < 0:
            return 0
        self.late_s = max(0.0, late_s - (idle_ticks - 1) * self._tick_s)
        due = int(late_s / self._tick_s) + 1
        self.next_s += due * self._tick_s
        return min(due, self._catch_up_max)


class PeriodicSchedule:
    """Decides on which ticks the components' periodic work runs: at least once per heartbeat.

    An idle node wakes about once per heartbeat, and runs it every time. A busy node takes each tick
    separately, and saves CPU time by skipping that work until a heartbeat interval has passed.

    The driver sets ``is_busy`` when it works on a request, and sleeps for at most ``ticks_left``.
    """

    def __init__(self, heartbeat_ticks: int) -> None:
        self._heartbeat_ticks = heartbeat_ticks
        self.ticks_left = heartbeat_ticks
        self.is_busy = False  # since the last tick

    def take_due(self, ticks: int, *, may_skip: bool) -> bool:
        """Count ``ticks`` that have elapsed, and return whether the periodic work must run now."""
        self.ticks_left -= ticks
        is_skipped = may_skip and self.is_busy and self.ticks_left > 0
        self.is_busy = False
        if is_skipped:
            return False
        self.ticks_left = self._heartbeat_ticks
        return True
