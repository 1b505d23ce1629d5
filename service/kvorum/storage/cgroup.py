"""Reads the memory limits that apply to this process: its cgroups' (v1 or v2) and the machine's."""

from collections.abc import Iterator
from contextlib import suppress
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
        own_bytes = _numbers(root / "proc/self/status")["RssAnon:"] << 10
    others_bytes = max(
        0, min(use.used_bytes, use.limit_bytes) - max(_SHARED_BYTES_MIN, 2 * own_bytes)
    )
    return MemoryUse(use.used_bytes - others_bytes, use.limit_bytes - others_bytes)


def available_bytes(root: Path = Path("/")) -> int | None:
    """Return how much more memory this process can use, or None if the system does not say."""
    found = [] if (use := cgroup_memory(root)) is None else [use.free_bytes]
    with suppress(OSError, KeyError):
        found.append(_numbers(root / "proc/meminfo")["MemAvailable:"] << 10)
    return min(found, default=None)


def _groups(root: Path) -> Iterator[MemoryUse]:
    """Yield the use of this process's cgroup and of its ancestors.

    The page cache does not count, because the kernel reclaims it before it kills a process.
    """
    groups = {Path()}
    with suppress(OSError):
        for line in (root / "proc/self/cgroup").read_text().splitlines():
            own = Path(line.split(":", 2)[-1].lstrip("/"))
            groups |= {own, *own.parents}
    for mount, limits, usage, total in _VERSIONS:
        for group in (root / mount / group for group in groups):
            with suppress(OSError, ValueError, KeyError):
                used_bytes, stat = int((group / usage).read_text()), _numbers(group / "memory.stat")
                cached = stat[f"{total}inactive_file"] + stat.get(f"{total}active_file", 0)
                limit_bytes = min(_limit_bytes(group / name) for name in limits)
                yield MemoryUse(max(0, used_bytes - cached), limit_bytes)


def _limit_bytes(file: Path) -> int:
    with suppress(OSError, ValueError):  # "max" stands for no limit.
        return min(int(file.read_text()) or _UNLIMITED_BYTES, _UNLIMITED_BYTES)
    return _UNLIMITED_BYTES


def _numbers(file: Path) -> dict[str, int]:
    rows = map(str.split, file.read_text(errors="replace").splitlines())
    return {row[0]: int(row[1]) for row in rows if len(row) > 1 and row[1].isdecimal()}
