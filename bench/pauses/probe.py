"""Runs ``kvorum serve`` and records its slow work: ``python -m bench.pauses.probe FILE``.

Each line of FILE is a :class:`Span`. On Linux, all processes share the monotonic clock.
"""

import asyncio
import gc
import os
import sys
import threading
import time
from collections.abc import Callable, Coroutine
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

import msgspec
import uvloop
from msgspec import Struct

from kvorum.cli.main import main as kvorum_main

SLOW_S = 0.02
"""Shorter file calls, garbage collections and stalls are not recorded."""
SNAPSHOT = "snapshot or backup"
_TICK_S = 0.01
_FILE_CALLS = (
    *("close", "fdatasync", "fsync", "ftruncate", "open", "posix_fadvise", "posix_fallocate"),
    *("preadv", "pwritev", "rename", "stat", "unlink"),
)


class Span(Struct, frozen=True):
    """Something that a process did or waited for, between two times of the monotonic clock."""

    start_s: float
    end_s: float
    what: str

    @property
    def took_s(self) -> float:
        return self.end_s - self.start_s


type Record = Callable[[Span], object]


async def watch_loop(record: Record) -> None:
    """Record each stall of the running event loop with its main cause, until cancelled."""
    with Path("/proc/thread-self/schedstat").open("rb", buffering=0) as statistics:  # noqa: ASYNC230 # not on a disk

        def read() -> tuple[float, float, float]:
            queued_ns = int(os.pread(statistics.fileno(), 100, 0).split()[1])
            return time.monotonic(), time.thread_time(), queued_ns / 1e9

        now = read()
        while True:
            await asyncio.sleep(_TICK_S)
            before, now = now, read()
            passed_s, running_s, queued_s = (b - a for a, b in zip(before, now, strict=True))
            if passed_s - _TICK_S > SLOW_S:
                causes = {
                    "loop busy": running_s,
                    "loop waiting for a core": queued_s,
                    "loop blocked": passed_s - _TICK_S - running_s - queued_s,
                }
                record(Span(before[0] + _TICK_S, now[0], max(causes, key=causes.__getitem__)))


def timed_call(
    record: Record, function: Callable[..., Any], target: Any, *arguments: Any, **options: Any
) -> Any:
    """Call a function of ``os``. If it is slow, record it with its thread and the file's type."""
    start_s = time.monotonic()
    try:
        return function(target, *arguments, **options)
    finally:
        end_s = time.monotonic()
        if end_s - start_s > SLOW_S:
            thread = threading.current_thread().name
            what = f"{thread} thread in {function.__name__}({_file_type(target)})"
            record(Span(start_s, end_s, what))


def _file_type(target: Any) -> str:
    """Return the suffixes of a path or descriptor, or its name if it has none."""
    with suppress(OSError):  # The descriptor is closed.
        is_descriptor = isinstance(target, int)
        path = Path(f"/proc/self/fd/{target}").readlink() if is_descriptor else Path(target)
        return "".join(path.suffixes) or path.name
    return ""


async def _probed(record: Record, node: Coroutine[Any, Any, int]) -> int:
    from kvorum.node.consensus import snapshots  # noqa: PLC0415 # `serve` configures gRPC first

    write_state, collecting_since_s = snapshots.write_state, 0.0

    async def timed_write_state(*arguments: Any) -> object:
        start_s = time.monotonic()
        try:
            return await write_state(*arguments)
        finally:
            record(Span(start_s, time.monotonic(), SNAPSHOT))

    def on_collection(phase: str, _details: object) -> None:
        nonlocal collecting_since_s
        now_s = time.monotonic()
        if phase == "start":
            collecting_since_s = now_s
        elif now_s - collecting_since_s > SLOW_S:
            record(Span(collecting_since_s, now_s, "garbage collection"))

    with ExitStack() as stack:
        stack.enter_context(patch.object(snapshots, "write_state", timed_write_state))
        for name in _FILE_CALLS:
            timed = partial(timed_call, record, getattr(os, name))
            stack.enter_context(patch.object(os, name, timed))
        gc.callbacks.append(on_collection)
        stack.callback(gc.callbacks.remove, on_collection)
        stack.callback(asyncio.create_task(watch_loop(record)).cancel)
        return await node


def main() -> int:
    run = uvloop.run
    with Path(sys.argv[1]).open("ab", buffering=0) as output:

        def record(span: Span) -> None:
            output.write(msgspec.json.encode(span) + b"\n")

        with patch("uvloop.run", lambda node: run(_probed(record, node))):
            return kvorum_main(["serve"])


if __name__ == "__main__":
    sys.exit(main())
