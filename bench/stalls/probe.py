"""Runs ``kvorum serve`` with a probe: ``python -m bench.stalls.probe FILE``.

A timer reads the CPU time of the loop's thread. If more than ``RECORDED_S`` passed between two
readings, it appends a line to FILE: the seconds, and the function that was sampled most often.
If garbage collection took most of the time, it names the oldest generation and the objects freed.
"""

import asyncio
import gc
import signal
import sys
import time
from collections import Counter
from collections.abc import Coroutine
from pathlib import Path
from traceback import walk_stack
from types import FrameType
from typing import Any, TextIO
from unittest.mock import patch

import uvloop

import kvorum.version
from kvorum.cli.main import main as kvorum_main

RECORDED_S = 0.005
INTERVAL_S = 0.002
"""Short iterations between two readings add up, so a result can be this much too high."""
COLLECT_SIGNAL = signal.SIGUSR1
"""Makes the node run a full garbage collection."""
_SAMPLE_S = 0.004
_PACKAGE = f"{Path(kvorum.version.__file__).parent}/"


class Probe:
    def __init__(self, output: TextIO) -> None:
        self._output = output
        self._cpu_s = time.thread_time()
        self._samples = Counter[str]()
        self._collected_s = self._collecting_since_s = 0.0
        self._generation = self._freed = 0

    def start(self) -> None:
        signal.signal(signal.SIGVTALRM, self._sample)
        signal.setitimer(signal.ITIMER_VIRTUAL, _SAMPLE_S, _SAMPLE_S)
        signal.signal(COLLECT_SIGNAL, lambda _number, _frame: gc.collect())
        gc.callbacks.append(self._on_collection)
        self._tick()

    def _on_collection(self, phase: str, details: dict[str, int]) -> None:
        if phase == "start":
            self._collecting_since_s = time.thread_time()
        else:
            self._collected_s += time.thread_time() - self._collecting_since_s
            self._generation = max(self._generation, details["generation"])
            self._freed += details["collected"]

    def _tick(self) -> None:
        self.read()
        asyncio.get_running_loop().call_later(INTERVAL_S, self._tick)

    def _sample(self, _number: int, innermost: FrameType | None) -> None:
        for frame, _ in walk_stack(innermost):
            if (file := frame.f_code.co_filename).startswith(_PACKAGE):
                self._samples[f"{file.removeprefix(_PACKAGE)}:{frame.f_code.co_qualname}"] += 1
                return

    def read(self) -> None:
        """Record the CPU time since the last call, if it is long enough."""
        cpu_s = time.thread_time()
        stall_s, self._cpu_s = cpu_s - self._cpu_s, cpu_s
        samples, self._samples = self._samples, Counter()
        if stall_s > RECORDED_S:
            where = max(samples, key=samples.__getitem__, default="-")
            if self._collected_s > stall_s / 2:
                where = f"gc:generation={self._generation},freed={self._freed}"
            print(f"{stall_s:.4f} {where}", file=self._output, flush=True)
        self._collected_s, self._generation, self._freed = 0.0, 0, 0


def main() -> int:
    run = uvloop.run
    with Path(sys.argv[1]).open("a", encoding="utf-8") as output:

        async def probed(node: Coroutine[Any, Any, int]) -> int:
            Probe(output).start()
            return await node

        with patch("uvloop.run", lambda node: run(probed(node))):
            return kvorum_main(["serve"])


if __name__ == "__main__":
    sys.exit(main())
