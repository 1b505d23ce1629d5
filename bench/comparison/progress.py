"""Progress output of a benchmark: the current step, its results and the remaining time."""

import sys
import time


class Progress:
    """A progress reporter for ``steps`` steps that are estimated to take ``total_s`` in total."""

    def __init__(self, steps: int, total_s: float) -> None:
        self._steps = steps
        self._left_s = total_s
        self._number = 0
        self._start_s = time.monotonic()

    def setup(self, text: str) -> None:
        self._say(f"--- {text}")

    def step(self, title: str) -> None:
        self._number += 1
        times = f"{minutes(time.monotonic() - self._start_s)} in, {minutes(self._left_s)} to go"
        self._say(f"[{self._number}/{self._steps}, {times}] {title}")

    def found(self, text: str) -> None:
        self._say(f"    {text}")

    def over(self, took_s: float) -> None:
        """Subtract the estimated duration of finished work from the remaining time."""
        self._left_s = max(0.0, self._left_s - took_s)

    def end(self) -> None:
        self._say(f"done in {minutes(time.monotonic() - self._start_s)}")

    def _say(self, text: str) -> None:
        print(text, file=sys.stderr, flush=True)


def minutes(seconds: float) -> str:
    whole = round(seconds)
    return f"{whole // 60}:{whole % 60:02} min"
