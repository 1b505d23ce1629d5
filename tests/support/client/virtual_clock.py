"""Virtual time for tests with threads, event loops and loopback sockets.

``VirtualTimeLoop`` cannot run the sync client, which needs threads and blocking sockets. This clock
replaces the blocking calls of the standard library instead:

- One thread runs at a time. When it would block, the ready thread that has waited longest runs.
- When no thread is ready, the clock jumps to the earliest timeout.

A timeout therefore expires only if nothing else can happen, however slow the machine is, and
waiting for it takes no real time.

The clock does not see other processes, signals, uvloop, or threads that were started before it.
Threads are never preempted, so it cannot expose data races. A thread must not wait while it holds a
``threading.Lock`` that another one needs; pytest-timeout reports that as a hang.
"""

import _thread
import math
import queue
import select
import selectors
import socket
import ssl
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from time import monotonic as real_monotonic
from types import SimpleNamespace
from typing import Any

import pytest

from kvorum.client.coordination import clock as client_clock
from kvorum.util import dns

_LIMIT_S = 120.0
"""The virtual time after which a test fails, as it would through pytest-timeout in real time."""
_READ_S = 1e-6
"""The time that reading the clock takes, so that a loop which only polls it comes to an end."""


# --- Scheduling ------------------------------------------------------------------------------


@dataclass(eq=False)
class _Waiter:
    """A thread that may run once ``is_ready`` returns true, or at its deadline."""

    is_ready: Callable[[], object]
    deadline_s: float = math.inf
    resumed: queue.SimpleQueue[None] = field(default_factory=queue.SimpleQueue)


class VirtualClock:
    """The clock and the scheduler of the thread that creates it, and of the threads it spawns."""

    def __init__(self, flush_network: Callable[[], None]) -> None:
        self._flush_network = flush_network
        self._now_s = 1000.0
        self._limit_s = self._now_s + _LIMIT_S
        self._waiters: list[_Waiter] = []
        self._test_thread = threading.get_ident()
        self._running: int | None = self._test_thread
        self._spawned = 0  # The threads that have not exited yet.
        self._is_stopped = False
        self.threads: set[threading.Thread] = set()
        """The ``Thread`` objects that it controls, until their function returns."""

    def now(self) -> float:
        if self._is_stopped:
            return real_monotonic()
        self._now_s += _READ_S
        return self._now_s

    def restart_limit(self) -> None:
        """Give the test its whole time limit again, for the next of many runs."""
        self._limit_s = self._now_s + _LIMIT_S

    @property
    def controls_this_thread(self) -> bool:
        return not self._is_stopped and self._running == threading.get_ident()

    def wait(self, is_ready: Callable[[], object], timeout_s: float | None) -> bool:
        """Run other threads until a blocking call would return at once. Return False on timeout.

        In a thread that the clock does not control, return True, so that the call really blocks.
        """
        if not self.controls_this_thread:
            return True
        deadline_s = math.inf if timeout_s is None else self._now_s + timeout_s
        limit_s = self._limit_s if self._running == self._test_thread else math.inf
        waiter = _Waiter(is_ready, min(deadline_s, limit_s))
        self._waiters.append(waiter)
        try:
            self._resume_next()
            self._suspend(waiter)
        except BaseException:  # Ctrl-C or pytest-timeout, while another thread may be running.
            self.stop()
            raise
        if self._now_s >= limit_s:
            self._limit_s += _LIMIT_S  # For the cleanup.
            pytest.fail(f"still waiting after {_LIMIT_S:.0f} s of virtual time")
        return self._is_stopped or bool(is_ready())

    def scheduled(self, work: Callable[..., object]) -> Callable[..., object]:
        """Wrap the function of a thread that is about to start, so that the clock controls it."""
        if not self.controls_this_thread:
            return work
        waiter = _Waiter(lambda: True)
        self._waiters.append(waiter)
        self._spawned += 1

        def run(*arguments: object) -> None:
            self._suspend(waiter)
            try:
                work(*arguments)
            finally:
                self._spawned -= 1
                self._resume_next()

        return run

    @contextmanager
    def really_blocking(self) -> Iterator[None]:
        """Make this thread's waits real, so that neither another thread nor the clock advances."""
        running, self._running = self._running, None
        try:
            yield
        finally:
            self._running = running

    def wait_for_other_threads(self, timeout_s: float) -> bool:
        """Return whether all other threads have exited in time."""
        return self.wait(lambda: self._spawned == 0, timeout_s)

    def stop(self) -> None:
        """Let all threads continue in real time."""
        self._is_stopped = True
        for waiter in tuple(self._waiters):
            waiter.resumed.put(None)

    def _suspend(self, waiter: _Waiter) -> None:
        waiter.resumed.get()
        self._running = threading.get_ident()

    def _resume_next(self) -> None:
        while not self._is_stopped:
            waiter = self._first_ready()
            if waiter is None:
                self._flush_network()
                waiter = self._first_ready()
            if waiter is not None:
                self._waiters.remove(waiter)
                self._running = None
                waiter.resumed.put(None)
                return
            self._now_s = min(waiter.deadline_s for waiter in self._waiters)

    def _first_ready(self) -> _Waiter | None:
        ready = (one for one in self._waiters if one.deadline_s <= self._now_s or one.is_ready())
        return next(ready, None)


def _flush_loopback(echo: socket.socket) -> None:
    """Wait for the packets in flight. A busy kernel can deliver them after ``send`` returns."""
    for _ in range(3):  # The steps of a TCP handshake.
        echo.sendto(b".", echo.getsockname())
        echo.recvfrom(1)


# --- Threads ---------------------------------------------------------------------------------


class _ConditionLock:
    """The lock on which ``Condition.wait`` blocks. Events, queues and futures are built on it."""

    def __init__(self, clock: VirtualClock) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self.release = self._lock.release

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if self._lock.acquire(blocking=False):
            return True
        timeout_s = None if timeout < 0 else timeout
        is_free = blocking and self._clock.wait(lambda: not self._lock.locked(), timeout_s)
        return is_free and self._lock.acquire(timeout=timeout)


def _patch_threads(clock: VirtualClock, patch: pytest.MonkeyPatch) -> None:
    real_start, real_join = threading.Thread.start, threading.Thread.join
    running = clock.threads

    def start(thread: threading.Thread) -> None:
        if not clock.controls_this_thread:
            real_start(thread)
            return
        real_run = thread.run

        def run() -> None:
            try:
                real_run()
            finally:
                running.remove(thread)

        running.add(thread)
        vars(thread)["run"] = clock.scheduled(run)
        with clock.really_blocking():  # The caller may hold a lock that the new thread needs.
            real_start(thread)

    def join(thread: threading.Thread, timeout: float | None = None) -> None:
        if clock.wait(lambda: thread not in running, timeout):
            real_join(thread, timeout)

    def start_lookup(work: Callable[..., None], arguments: tuple[Any, ...]) -> None:
        _thread.start_new_thread(clock.scheduled(partial(work, *arguments)), ())

    patch.setattr(threading.Thread, "start", start)
    patch.setattr(threading.Thread, "join", join)
    patch.setattr(dns, "_thread", SimpleNamespace(start_new_thread=start_lookup))
    patch.setattr(threading, "_allocate_lock", partial(_ConditionLock, clock))
    patch.setattr(queue, "SimpleQueue", queue.Queue)  # Executors use it, and it blocks in C.


# --- Sockets ---------------------------------------------------------------------------------


def _is_ready(connection: socket.socket, event: int) -> bool:
    if connection.fileno() < 0:
        return True
    poll = select.poll()
    poll.register(connection, event)
    return bool(poll.poll(0))


def _socket_method(clock: VirtualClock, real: Callable[..., Any], event: int) -> Callable[..., Any]:
    """Return a method that tries ``real`` without blocking, and waits for ``event`` in between."""

    def method(connection: socket.socket, *arguments: Any) -> Any:
        timeout_s = connection.gettimeout()
        while timeout_s != 0 and clock.controls_this_thread:
            connection.setblocking(False)
            try:
                with suppress(BlockingIOError, ssl.SSLWantReadError):
                    return real(connection, *arguments)
            finally:
                connection.settimeout(timeout_s)
            if not clock.wait(partial(_is_ready, connection, event), timeout_s):
                raise TimeoutError("timed out")
        return real(connection, *arguments)

    return method


def _sendall(connection: socket.socket, data: bytes) -> None:
    left = memoryview(data)
    while left:
        left = left[connection.send(left) :]


def _select_method(clock: VirtualClock, real: Callable[..., Any]) -> Callable[..., Any]:
    def method(selector: selectors.BaseSelector, timeout: float | None = None) -> Any:
        is_ready = clock.wait(lambda: real(selector, 0), timeout)
        return real(selector, timeout) if is_ready else []

    return method


def _patch_sockets(clock: VirtualClock, patch: pytest.MonkeyPatch) -> None:
    for owner, names, event in (
        (socket.socket, ("accept", "recv", "recv_into"), select.POLLIN),
        (socket.socket, ("connect", "send"), select.POLLOUT),
        (ssl.SSLSocket, ("do_handshake", "read"), select.POLLIN),
    ):
        for name in names:
            patch.setattr(owner, name, _socket_method(clock, getattr(owner, name), event))
    patch.setattr(socket.socket, "sendall", _sendall)
    for selector in {selectors.DefaultSelector, selectors.PollSelector}:  # asyncio, socketserver
        patch.setattr(selector, "select", _select_method(clock, selector.select))


# --- Installation ----------------------------------------------------------------------------


def _patch_clocks(clock: VirtualClock, patch: pytest.MonkeyPatch) -> None:
    patch.setattr(time, "monotonic", clock.now)
    patch.setattr(threading, "_time", clock.now)
    patch.setattr(queue, "time", clock.now)
    patch.setattr(client_clock, "_CLOCK", clock.now)
    for name, module in tuple(sys.modules.items()):
        if name.startswith("kvorum.") and "monotonic" in vars(module):
            patch.setitem(vars(module), "monotonic", clock.now)


@contextmanager
def virtual_time(patch: pytest.MonkeyPatch) -> Iterator[VirtualClock]:
    """Run a block in virtual time. Fail if it leaves a thread that does not exit by itself."""
    with socket.socket(type=socket.SOCK_DGRAM) as echo:
        echo.bind(("127.0.0.1", 0))
        clock = VirtualClock(partial(_flush_loopback, echo))
        for install in (_patch_clocks, _patch_threads, _patch_sockets):
            install(clock, patch)
        try:
            yield clock
            assert clock.wait_for_other_threads(60), f"threads are left: {threading.enumerate()}"
        finally:
            clock.stop()
