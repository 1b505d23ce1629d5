"""Captures the stack of the event loop's thread while the loop is stalled.

A watchdog thread checks when the loop last ticked. It needs the GIL, so it sees a long call into C
only as that call returns, and attributes the whole delay to that stack. Compiled modules have no
Python frames, so their time appears under their nearest interpreted caller.
"""

import logging
import sys
from collections import defaultdict
from collections.abc import Callable
from pathlib import PurePath
from threading import Event, Thread, get_ident
from time import monotonic
from traceback import walk_stack
from typing import Final

FRAMES_MAX: Final = 20
STACKS_MAX: Final = 100
HUNG_S: Final = 5.0
"""After this long, the watchdog logs the stack itself, because the loop may never continue."""

_log = logging.getLogger("kvorum.node")


class StallWatchdog:
    """Watches the thread that creates it, which must call :meth:`tick` regularly.

    Stacks are sampled every ``interval_s`` once no tick has come for twice that long.
    """

    def __init__(self, interval_s: float, clock_s: Callable[[], float] = monotonic) -> None:
        self._interval_s = interval_s
        self._clock_s = clock_s
        self._watched = get_ident()
        self._ticked_s = self._checked_s = clock_s()
        self._seconds: dict[str, float] = defaultdict(float)  # by stack, in the current stall
        self._logged_tick_s: float | None = None
        self._stop = Event()

    def start(self) -> None:
        """Start watching. The time before this call is not a stall."""
        self._ticked_s = self._checked_s = self._clock_s()
        Thread(target=self._run, name="stalls", daemon=True).start()

    def stop(self) -> None:
        self._stop.set()

    def tick(self) -> str:
        """Return the stack that took most of the time since the last tick, or "" without one."""
        self._ticked_s = self._clock_s()
        if not self._seconds:
            return ""
        seconds, self._seconds = self._seconds.copy(), defaultdict(float)
        return max(seconds, key=seconds.__getitem__)

    def check(self) -> None:
        """Sample the watched thread's stack if it is stalled."""
        now_s, ticked_s, seconds = self._clock_s(), self._ticked_s, self._seconds
        since_s, self._checked_s = max(self._checked_s, ticked_s), now_s
        if now_s - ticked_s < 2 * self._interval_s:
            return
        stack = self._stack()
        if stack in seconds or len(seconds) < STACKS_MAX:
            seconds[stack] += now_s - since_s
        if since_s - ticked_s >= HUNG_S and self._logged_tick_s != ticked_s:
            self._logged_tick_s = ticked_s
            extra = {"seconds": round(now_s - ticked_s, 3), "stack": stack}
            _log.error("the event loop is still stalled", extra=extra)

    def _run(self) -> None:
        while not self._stop.wait(self._interval_s):
            self.check()

    def _stack(self) -> str:
        """Format the stack on one line, innermost frame first, without reading source files."""
        innermost = sys._current_frames().get(self._watched)  # noqa: SLF001 - a documented API
        frames = [] if innermost is None else list(walk_stack(innermost))[:FRAMES_MAX]
        return " < ".join(
            f"{frame.f_code.co_qualname} "
            f"({'/'.join(PurePath(frame.f_code.co_filename).parts[-2:])}:{line})"
            for frame, line in frames
        )
