"""Builds large responses in time slices, so that they do not block the event loop.

A response is built by a generator that yields after each slice of work. It returns the encoded
message, or None if the call is completed elsewhere. This needs no task, and all pending responses
together get ``TIME_SLICE_S`` per loop iteration.

Before a generator allocates memory for its response, it yields the number of bytes (see
:class:`Reservation`). It is resumed at once if they fit into the budget of its connection, and
otherwise when they do. The oldest response of a connection may exceed the budget, so a response of
any size completes. Large responses on one connection are thus built one after another, at the speed
at which the client reads them.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Generator
from contextvars import copy_context
from typing import Final, cast

from kvorum.etcd.api import CallWaiter, failure
from kvorum.net.http2.calls import ResponseMemory, Status, UnaryCall
from kvorum.net.http2.server_calls import TOO_MUCH_UNREAD

type Building[_Result] = Generator[int | None, None, _Result]
"""Yields None after a slice of work, or a number of bytes to reserve."""
type Steps = Building[bytes | None]

TIME_SLICE_S: Final = 0.002
"""The time to spend per loop iteration. It is exceeded only if a single slice takes longer."""
BUDGET_BYTES: Final = 64 << 20
"""The memory for one connection's responses that are being built or have not been sent."""
SMALL_BUDGET_BYTES: Final = 256 << 20
SMALL_BYTES: Final = 1 << 20
"""Responses up to this size have the larger limit, so they do not queue behind large ones."""
UNCOUNTED_BYTES: Final = 16 << 10
"""Responses up to this size reserve nothing and never wait."""
STALLED_S: Final = 10.0
"""A waiting call fails if its client reads nothing for this long."""
_RETRY_S: Final = 0.005


class Reservation:
    """Collects the allocations for one response, and reserves them in batches.

    ``check`` gets the size so far and may reject it. A write's response must have none.
    """

    __slots__ = ("_check", "_pending_bytes", "_total_bytes")

    def __init__(self, check: Callable[[int], None] | None = None) -> None:
        self._check = check
        self._pending_bytes = self._total_bytes = 0

    def add(self, size_bytes: int) -> Building[None]:
        """Reserve ``size_bytes`` more memory for a response, pausing until they are available."""
        self._pending_bytes += size_bytes
        if self._pending_bytes > UNCOUNTED_BYTES:
            size_bytes, self._pending_bytes = self._pending_bytes, 0
            self._total_bytes += size_bytes
            if self._check is not None:
                self._check(self._total_bytes)
            yield size_bytes


async def finish[Result](steps: Generator[object, None, Result]) -> Result:
    """Run one step per loop iteration, and return the result."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            return cast("Result", end.value)
        await asyncio.sleep(0)


class _Work:
    """A response that is being built, in the context of its request."""

    __slots__ = ("call", "context", "held_bytes", "is_wanted", "steps", "wanted_bytes")

    def __init__(self, call: UnaryCall, steps: Steps) -> None:
        self.call = call
        self.context = copy_context()
        self.steps = steps
        self.is_wanted = True
        self.held_bytes = 0
        self.wanted_bytes = 0  # requested but not granted yet

    def cancel(self) -> None:
        """Stop building the response, because the client has left."""
        self.is_wanted = False
        self.call.fail(Status.CANCELLED, "the call was cancelled")  # so that it is counted


class _Budget:
    """The responses of one connection that hold or wait for memory, oldest first."""

    __slots__ = ("_changed_s", "_memory", "_seen_bytes", "works")

    def __init__(self, memory: ResponseMemory) -> None:
        self._memory = memory
        self.works: dict[_Work, None] = {}
        self._seen_bytes = -1
        self._changed_s = 0.0

    def grant(self, work: _Work) -> bool:
        """Reserve the memory that a response asks for, if the connection's limit allows it now."""
        memory = self._memory
        self.works[work] = None
        is_small = work.held_bytes + work.wanted_bytes <= SMALL_BYTES
        limit = SMALL_BUDGET_BYTES if is_small else BUDGET_BYTES
        is_oldest = next(iter(self.works)) is work
        building_bytes = 0 if is_oldest else memory.building_bytes + work.wanted_bytes
        if memory.waiting_bytes + building_bytes > limit:
            return False
        memory.building_bytes += work.wanted_bytes
        work.held_bytes += work.wanted_bytes
        work.wanted_bytes = 0
        self._seen_bytes = -1
        return True

    def release(self, work: _Work) -> None:
        del self.works[work]
        self._memory.building_bytes -= work.held_bytes

    def is_stalled(self, now_s: float) -> bool:
        """Return whether the client has stopped reading.

        Call it regularly while a response waits.
        """
        if self._memory.waiting_bytes != self._seen_bytes or not self._seen_bytes:
            self._seen_bytes, self._changed_s = self._memory.waiting_bytes, now_s
        return self._memory.can_stall and now_s - self._changed_s > STALLED_S


class Scheduler:
    """Builds large responses in time slices, so that they do not block the event loop."""

    def __init__(self, slice_s: float = TIME_SLICE_S) -> None:
        self._slice_s = slice_s
        self._runnable: deque[_Work] = deque()
        self._paused: list[_Work] = []  # waiting for memory
        self._budgets: dict[ResponseMemory, _Budget] = {}
        self._is_scheduled = False

    def start(self, call: UnaryCall, steps: Steps) -> None:
        """Start building a call's response in time slices, and run the first slice at once."""
        work = _Work(call, steps)
        if self._advance(work):
            call.on_end(work.cancel)
            self._enqueue(work)

    def start_later(self, call: UnaryCall, steps: Steps) -> None:
        """Queue a call's response to be built in time slices, without running any of it now.

        This suits expensive requests that can arrive in bursts.
        """
        work = _Work(call, steps)
        call.on_end(work.cancel)
        self._enqueue(work)

    def _enqueue(self, work: _Work) -> None:
        if work.wanted_bytes and work.is_wanted:
            if not self._paused:
                asyncio.get_running_loop().call_later(_RETRY_S, self._retry_paused)
            self._paused.append(work)
            return
        self._runnable.append(work)
        if not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._run)

    def _run(self) -> None:
        loop = asyncio.get_running_loop()
        until_s = loop.time() + self._slice_s
        while self._runnable:
            work = self._runnable.popleft()
            if self._advance(work):
                self._enqueue(work)
            if loop.time() >= until_s:
                break
        self._is_scheduled = bool(self._runnable)
        if self._is_scheduled:
            loop.call_soon(self._run)

    def _retry_paused(self) -> None:
        """Resume the responses that are paused for memory, if it is available now.

        This polls, because connections do not signal when they free memory.
        """
        now_s = asyncio.get_running_loop().time()
        paused, self._paused = self._paused, []
        for work in paused:
            budget = self._budgets[work.call.memory]
            if work.is_wanted and not budget.grant(work) and budget.is_stalled(now_s):
                # UNAVAILABLE means that the outcome is unknown, if the call was a write.
                work.call.fail(Status.UNAVAILABLE, TOO_MUCH_UNREAD)
                work.cancel()
            self._enqueue(work)

    def _advance(self, work: _Work) -> bool:
        """Build a response for one time slice. Send it if complete, or else return True."""
        try:
            if work.is_wanted:
                self._run_slice(work)
                return True
            work.steps.close()
        except StopIteration as end:
            if end.value is not None:
                work.call.respond(end.value)
        except Exception as error:  # noqa: BLE001 - reported to the client
            failed = failure(error)
            work.call.fail(failed.status, failed.text)
        if work.held_bytes or work.wanted_bytes:
            self._release(work)
        return False

    def _run_slice(self, work: _Work) -> None:
        while size_bytes := work.context.run(next, work.steps):
            work.wanted_bytes = size_bytes
            memory = work.call.memory
            if memory not in self._budgets:
                self._budgets[memory] = _Budget(memory)
            if not self._budgets[memory].grant(work):
                return

    def _release(self, work: _Work) -> None:
        budget = self._budgets[work.call.memory]
        budget.release(work)
        if not budget.works:
            del self._budgets[work.call.memory]


class Then[Result](CallWaiter[Result]):
    """A future-like object that passes its result to ``build``, and that generator to ``submit``.

    ``submit`` is a start method of :class:`Scheduler`. Both run in the ``contextvars`` context in
    which the waiter was created.
    """

    __slots__ = ("_build", "_context", "_submit")

    def __init__(
        self,
        call: UnaryCall,
        submit: Callable[[UnaryCall, Steps], None],
        build: Callable[[Result], Steps],
    ) -> None:
        super().__init__(call)
        self._submit = submit
        self._build = build
        self._context = copy_context()

    def set_result(self, result: Result) -> None:
        self._accept(result)
        self._context.run(self._continue, result)

    def _continue(self, result: Result) -> None:
        try:
            steps = self._build(result)
        except Exception as error:  # noqa: BLE001 - must not propagate into the node
            self.set_exception(error)
        else:
            self._submit(self._call, steps)
