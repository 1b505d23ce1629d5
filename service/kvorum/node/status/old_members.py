"""Which mirrors are connected, while a cluster still has members of 0.17.0.

Such a member knows no instances. Its status report has a digest of each verdict's key that one of
its watches names, and it expects the same in the reports of its peers. Without them, it would take
a slow mirror on an upgraded member for a stopped one, and its writers would not await the verdict.
"""

from collections.abc import Callable
from hashlib import blake2b

from kvorum.node.mirrors.wiring import RunningMirrors
from kvorum.node.status.overview import FRESH_MS, Reports


def _digest(record: str) -> int:
    return int.from_bytes(blake2b(record.encode(), digest_size=6).digest())


def own_digests(mirrors: RunningMirrors) -> frozenset[int]:
    """Return the digests for this node's report, which only an old member needs."""
    if not mirrors.directory.has_old_member():
        return frozenset()
    return frozenset(map(_digest, mirrors.instances.watched))


async def ask_members(mirrors: RunningMirrors, reports: Reports) -> Callable[[str], bool | None]:
    """Return a test of whether a record's mirror is connected. None means that it is unknown."""
    directory = mirrors.directory
    if not directory.has_old_member():
        return directory.is_connected
    await reports.refresh()
    latest = reports.latest().items()
    fresh = {peer: report.mirrors for peer, (report, age_ms) in latest if age_ms <= FRESH_MS}
    digests = frozenset[int]().union(*fresh.values())
    is_complete = all(peer in fresh for peer in mirrors.exchange.peers())

    def is_connected(record: str) -> bool | None:
        if directory.is_connected(record) or _digest(record) in digests:
            return True
        return False if is_complete else None

    return is_connected
