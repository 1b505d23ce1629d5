"""A clock that stands still while the process gets no CPU time."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from types import SimpleNamespace

import pytest

from kvorum.client import leasing, state

_TICK_S = 0.005


@contextmanager
def steady_client_clock() -> Iterator[None]:
    """Time the leases and calls of new clients by counting a thread's wake-ups.

    A stall of any length counts as one tick, so it cannot expire a short TTL or timeout.
    """
    now_s, stop = 1000.0, threading.Event()
    reads = count()

    def read() -> float:
        return now_s + next(reads) * 1e-9  # Like a real clock, it never returns a time twice.

    def tick() -> None:
        nonlocal now_s
        while not stop.wait(_TICK_S):
            now_s += _TICK_S

    ticker = threading.Thread(target=tick)
    ticker.start()
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(leasing, "_CLOCK", read)
            patch.setattr(state, "time", SimpleNamespace(monotonic=read))
            yield
    finally:
        stop.set()
        ticker.join()
