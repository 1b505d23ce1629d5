"""Reads the memory limits that apply to this process: its cgroups' (v1 or v2) and the machine's.

An idle node does this every two seconds. Paths are strings, and only the needed lines are parsed,
because pathlib and whole files would take an eighth of that node's function calls.
"""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from io import FileIO
from pathlib import Path

from kvorum.node.ports import MemoryUse

_VERSIONS = (
    ("sys/fs/cgroup", ("memory.max", "memory.high"), "memory.current", ""),
    ("sys/fs/cgroup/memory", ("memory.limit_in_bytes",), "memory.usage_in_bytes", "total_"),
)
"""For cgroup v2 and v1: the mount point, the limits, the usage, and the prefix in memory.stat.

Above memory.high, the kernel throttles a process so much that a node misses its heartbeats.
"""
_UNLIMITED_BYTES = 1 << 60
"""For no limit, v1 shows a number near 2**63."""
_SHARED_BYTES_MIN = 1 << 30


def cgroup_memory(root: Path = Path("/")) -> MemoryUse | None:
    """Return the use of the cgroup that has the least memory left, or None if none has a limit.

    Use above 1 GiB and above twice this process's own is subtracted from both numbers. A tenth of a
    large cgroup that other processes fill would be far more headroom than a small node needs.
    """
    groups = list(_groups(root))
    use = min(groups, key=lambda group: group.free_bytes, default=None)
    if use is None or use.limit_bytes == _UNLIMITED_BYTES:
        return None
    own_bytes = min(group.used_bytes for group in groups)  # if the kernel does not report RssAnon
    with suppress(OSError, KeyError):
        own_bytes = _number(_read(f"{root}/proc/self/status"), "RssAnon:") << 10
    others_bytes = max(
        0, min(use.used_bytes, use.limit_bytes) - max(_SHARED_BYTES_MIN, 2 * own_bytes)
    )
    return MemoryUse(use.used_bytes - others_bytes, use.limit_bytes - others_bytes)


def available_bytes(root: Path = Path("/")) -> int | None:
    """Return how much more memory this process can use, or None if the system does not say."""
    found = [] if (use := cgroup_memory(root)) is None else [use.free_bytes]
    with suppress(OSError, KeyError):
        found.append(_number(_read(f"{root}/proc/meminfo"), "MemAvailable:") << 10)
    return min(found, default=None)


def _groups(root: Path) -> Iterator[MemoryUse]:
    """Yield the use of this process's cgroup and of its ancestors.

    The page cache does not count, because the kernel reclaims it before it kills a process.
    """
    groups = {""}
    with suppress(OSError):
        for line in _read(f"{root}/proc/self/cgroup").splitlines():
            group = line.split(":", 2)[-1].strip("/")
            while group not in groups:
                groups.add(group)
                group = group.rpartition("/")[0]
    for mount, limits, usage, total in _VERSIONS:
        for directory in (f"{root}/{mount}/{group}" for group in groups):
            with suppress(OSError, ValueError, KeyError):
                used_bytes = int(_read(f"{directory}/{usage}"))
                stat = _read(f"{directory}/memory.stat")
                cached = _number(stat, f"{total}inactive_file")
                with suppress(KeyError):
                    cached += _number(stat, f"{total}active_file")
                limit_bytes = min(_limit_bytes(f"{directory}/{name}") for name in limits)
                yield MemoryUse(max(0, used_bytes - cached), limit_bytes)


def _limit_bytes(file: str) -> int:
    with suppress(OSError, ValueError):  # "max" stands for no limit.
        return min(int(_read(file)) or _UNLIMITED_BYTES, _UNLIMITED_BYTES)
    return _UNLIMITED_BYTES


def _read(file: str) -> str:
    with FileIO(file) as stream:
        return os.fsdecode(stream.readall())


def _number(text: str, name: str) -> int:
    """Return the number on the line that starts with ``name``. Raises KeyError."""
    if found := re.search(rf"\n{name}[ \t]+([0-9]+)(?!\S)", f"\n{text}"):
        return int(found[1])
    raise KeyError(name)
