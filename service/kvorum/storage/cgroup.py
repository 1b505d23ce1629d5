"""Reads the memory limits that apply to this process: its cgroups' (v1 or v2) and the machine's."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from kvorum.node.ports import MemoryUse

_VERSIONS = (
    ("sys/fs/cgroup", "memory.max", "memory.current", ""),
    ("sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.usage_in_bytes", "total_"),
)
"""For cgroup v2 and v1: the mount point, the limit, the usage, and the prefix in memory.stat."""
_UNLIMITED_BYTES = 1 << 60
"""For no limit, v1 shows a number near 2**63."""


def cgroup_memory(root: Path = Path("/")) -> MemoryUse | None:
    """Return the use of the cgroup that has the least memory left, or None if none has a limit."""
    return min(_limited_groups(root), key=lambda use: use.free_bytes, default=None)


def available_bytes(root: Path = Path("/")) -> int | None:
    """Return how much more memory this process can use, or None if the system does not say."""
    found = [use.free_bytes for use in _limited_groups(root)]
    with suppress(OSError, ValueError, KeyError):
        found.append(_numbers(root / "proc/meminfo")["MemAvailable:"] << 10)
    return min(found, default=None)


def _limited_groups(root: Path) -> Iterator[MemoryUse]:
    """Yield the use of this process's cgroup and of its ancestors, where they have a limit.

    The page cache does not count, because the kernel reclaims it before it kills a process.
    """
    groups = {Path()}
    with suppress(OSError):
        for line in (root / "proc/self/cgroup").read_text().splitlines():
            own = Path(line.split(":", 2)[-1].lstrip("/"))
            groups |= {own, *own.parents}
    for mount, limit, usage, total in _VERSIONS:
        for group in (root / mount / group for group in groups):
            with suppress(OSError, ValueError, KeyError):  # "max" stands for no limit.
                limit_bytes = int((group / limit).read_text())
                if 0 < limit_bytes < _UNLIMITED_BYTES:
                    stat = _numbers(group / "memory.stat")
                    cached = stat[f"{total}inactive_file"] + stat.get(f"{total}active_file", 0)
                    yield MemoryUse(max(0, int((group / usage).read_text()) - cached), limit_bytes)


def _numbers(file: Path) -> dict[str, int]:
    return {name: int(number) for name, number, *_ in map(str.split, file.read_text().splitlines())}
