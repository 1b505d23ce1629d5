"""A process that repeats one load: ``python -m bench.interfaces.worker JOB``.

For each duration in seconds on standard input, it prints its calls and the time that they took.
It also runs in the environment of etcd's clients, which lacks kvorum.
"""

import asyncio
import os
import subprocess
import sys
import time
from collections.abc import Coroutine, Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from pkgutil import resolve_name
from typing import Any

import msgspec

from bench.interfaces import loads
from bench.interfaces.loads import Call, Job


class Library:
    """The base of the drivers of Python clients."""

    is_async = False
    program: str
    """A script that puts ``key`` with ``value`` at ``host`` and ``port``."""

    def __init__(self, job: Job) -> None:
        self.url = job.url
        self.host, _, port = job.url.removeprefix("http://").partition(":")
        self.port = int(port)

    def run_program(self, key: str, value: str) -> None:
        names = f"host, port, key, value = {(self.host, self.port, key, value)!r}"
        subprocess.run([sys.executable, "-c", f"{names}\n{self.program}"], check=True)


def finish[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    raise RuntimeError("the driver of a blocking client has suspended")


async def repeat(call: Call, numbers: Iterator[int], end_s: float) -> int:
    """Call at least once, and until ``end_s``. Return the number of calls."""
    calls = 0
    while not calls or time.monotonic() < end_s:
        await call(next(numbers))
        calls += 1
    return calls


async def _gather(callers: list[Coroutine[Any, Any, int]]) -> list[int]:
    return await asyncio.gather(*callers)


def main() -> None:
    job = msgspec.json.decode(sys.argv[1], type=Job)
    make = resolve_name(f"bench.interfaces.{job.driver}")

    async def prepare() -> Call:
        call: Call = await getattr(loads, job.load)(make(job), job)
        return call

    runner, threads, numbers = asyncio.Runner(), ThreadPoolExecutor(job.callers), count()
    call = runner.run(prepare()) if make.is_async else finish(prepare())
    for seconds in sys.stdin:
        start_s = time.monotonic()
        callers = [repeat(call, numbers, start_s + float(seconds)) for _ in range(job.callers)]
        calls = sum(runner.run(_gather(callers)) if make.is_async else threads.map(finish, callers))
        print(calls, time.monotonic() - start_s, flush=True)
    os._exit(0)  # Watches and mirrors are still open, and their shutdown is not measured.


if __name__ == "__main__":
    main()
