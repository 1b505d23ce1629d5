"""The machine below a node, for those who look after it."""

import os
from pathlib import Path

from kvorum.app.disk_usage import DiskWatch
from kvorum.node.ports import HostSample
from kvorum.telemetry.metrics.store import DiskMetrics

_STATM = Path("/proc/self/statm")


def host_sample(release: str, url: str, disk: DiskWatch, metrics: DiskMetrics) -> HostSample:
    """As it is now; what the system does not tell is None."""
    sync_s = metrics.sync_s
    return HostSample(
        release=release,
        url=url,
        sync_ms=None if sync_s is None else round(sync_s * 1000, 3),
        memory_bytes=_resident_bytes(),
        disk_free_bytes=disk.free_bytes(),
    )


def _resident_bytes() -> int | None:
    """Memory that the process has in use."""
    try:
        pages = int(_STATM.read_text().split()[1])
    except OSError:
        return None  # there is no /proc
    return pages * os.sysconf("SC_PAGE_SIZE")
