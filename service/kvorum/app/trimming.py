"""Returns freed memory to the operating system, which glibc does only for the top of its heap."""

import asyncio
import ctypes
import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from kvorum.app.connected_node import Node

INTERVAL_S: Final = 5.0
SLACK_BYTES: Final = 32 << 20
REPEAT_AFTER: Final = 6
"""The intervals until a trim is repeated, because a snapshot may have kept deleted values alive."""
_LIBC: Final = ctypes.CDLL(None)


def resident_bytes() -> int | None:
    """Return the memory of this process, or None if there is no /proc."""
    with suppress(OSError):
        return int(Path("/proc/self/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    return None


def trim_memory() -> None:
    """Return free heap pages to the operating system. Does nothing without glibc."""
    trim = getattr(_LIBC, "malloc_trim", None)
    if trim is not None:
        trim(0)


class TrimSchedule:
    """Trims after recovery, and when more memory is in use than the data explains."""

    def __init__(self) -> None:
        self.least_excess_bytes = 0  # since the last trim
        self._intervals_left = 1

    def is_due(self, excess_bytes: int) -> bool:
        self.least_excess_bytes = min(self.least_excess_bytes, excess_bytes)
        self._intervals_left -= 1
        if excess_bytes - self.least_excess_bytes > SLACK_BYTES:
            self._intervals_left = REPEAT_AFTER
            return True
        return self._intervals_left == 0


async def keep_trimmed(node: Node) -> None:
    """Trim after recovery, large deletes and large responses, and while memory is short."""
    member, schedule = node.member, TrimSchedule()

    def excess_bytes() -> int:
        data_bytes = member.machine.data_bytes + member.machine.history_bytes
        data_bytes += member.machine.folder_histories.size_bytes
        return (resident_bytes() or 0) - data_bytes - member.raft.log.memory_bytes

    await node.has_been_ready.wait()
    while True:
        await asyncio.sleep(INTERVAL_S)
        if schedule.is_due(excess_bytes()) or member.limits.memory.is_short:
            await asyncio.to_thread(trim_memory)
            schedule.least_excess_bytes = excess_bytes()
