"""CPU limits for local processes, as Kubernetes sets them for containers: one cgroup each.

This needs write access to the ``cpu`` controller of cgroup v1 or v2, which usually means root.
"""

import os
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

PERIOD_US = 100_000
"""The kernel's and Kubernetes' default. A process that has used its quota waits for the next."""
MOUNT = Path("/sys/fs/cgroup")
OWN_CGROUPS = Path("/proc/self/cgroup")


class CannotLimitError(OSError):
    """This process cannot limit the CPU time of others. The message says why."""


def parent_cgroup(own_cgroups: str, mount: Path) -> Path:
    """Return the cgroup in which to create others. ``own_cgroups`` is ``/proc/self/cgroup``.

    In v2, a cgroup with processes cannot pass a controller on, so this is the nearest one that
    does. In a container, the path of this process may not be visible below the mount.
    """
    paths: dict[str, str] = {}
    for line in own_cgroups.splitlines():
        _, controllers, path = line.split(":", 2)
        paths |= dict.fromkeys(controllers.split(","), path)
    is_v1 = "cpu" in paths
    own = Path(paths.get("cpu" if is_v1 else "", "/").lstrip("/"))
    for relative in (own, *own.parents):
        if is_v1 and (mount / "cpu" / relative / "cpu.cfs_quota_us").exists():
            return mount / "cpu" / relative
        delegated = mount / relative / "cgroup.subtree_control"
        if not is_v1 and delegated.exists() and "cpu" in delegated.read_text().split():
            return mount / relative
    raise CannotLimitError(f"no cgroup under {mount} offers the cpu controller")


def set_quota(cgroup: Path, cores: float) -> None:
    quota_us = round(cores * PERIOD_US)
    if (cgroup / "cpu.max").exists():
        (cgroup / "cpu.max").write_text(f"{quota_us} {PERIOD_US}")
    else:
        (cgroup / "cpu.cfs_period_us").write_text(str(PERIOD_US))
        (cgroup / "cpu.cfs_quota_us").write_text(str(quota_us))


@contextmanager
def cgroups(count: int, cores: float) -> Iterator[list[Path]]:
    """Create cgroups of ``cores`` each. Their processes must exit before the context does.

    Raises ``CannotLimitError``.
    """
    parent = parent_cgroup(OWN_CGROUPS.read_text(), MOUNT)
    created = [parent / f"kvorum-bench-{os.getpid()}-{number}" for number in range(count)]
    with ExitStack() as removals:
        try:
            for cgroup in created:
                cgroup.mkdir()
                removals.callback(cgroup.rmdir)
                set_quota(cgroup, cores)
        except OSError as error:
            raise CannotLimitError(
                f"cannot create a cgroup with a CPU limit in {parent} ({error.strerror}); "
                "run as root, on a host where it is writable"
            ) from error
        yield created


def confine(pids: Iterable[int], created: Iterable[Path]) -> None:
    """Move each process, with all its threads, into its own cgroup."""
    for pid, cgroup in zip(pids, created, strict=True):
        (cgroup / "cgroup.procs").write_text(str(pid))
