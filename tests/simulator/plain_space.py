"""The reference model of the quotas of prefixes, and of the reserve of a full store.

It computes every size from all keys when it needs it. The limits on the number of shares are
beyond what a simulation reaches.
"""

import re
from collections import Counter
from collections.abc import Iterable, Mapping

from kvorum.mvcc.commands import RemoveQuota, SetQuota
from kvorum.mvcc.types import Status

type Sizes = Mapping[bytes, int]
"""A number of bytes for each key."""
type User = bytes | str
"""Whatever uses space: a folder, or the leases of the user with this name."""

_INTERNAL = (b"_locks/", b"_elections/", b"_mirrors/", b"_backups/", b"_deploy_bases/", b"_moves/")


def folder(key: bytes) -> bytes:
    found = re.match(rb".[^/]*/", key, re.DOTALL)
    return found[0] if found else b""


def by_folder(sizes: Sizes) -> Counter[User]:
    totals = Counter[User]()
    for key, size_bytes in sizes.items():
        totals[folder(key)] += size_bytes
    return totals


class PlainQuotas:
    """The quotas, and how far the keys of each declared prefix have been counted."""

    def __init__(self) -> None:
        self.limits: dict[bytes, int] = {}
        self.uncounted: dict[bytes, bytes | None] = {}

    def execute(self, command: SetQuota | RemoveQuota) -> Status:
        if isinstance(command, SetQuota):
            self.limits[command.prefix] = command.quota_bytes
            return Status.SUCCESS
        return Status.SUCCESS if self.limits.pop(command.prefix, 0) else Status.KEY_NOT_FOUND

    def follow(self, retained: Iterable[bytes]) -> None:
        """Start to count the prefixes that have just been declared. A folder needs no count."""
        self.uncounted = {
            prefix: self.uncounted.get(prefix, None if prefix == folder(prefix) else prefix)
            for prefix in sorted({*self.limits, *retained})
        }

    def count_some(self, keys: Iterable[bytes], count: int) -> None:
        for prefix, first in self.uncounted.items():
            if first is not None:
                rest = sorted(key for key in keys if key.startswith(prefix) and key >= first)
                self.uncounted[prefix] = rest[count] if len(rest) > count else None
                return

    def size_of(self, prefix: bytes, sizes: Sizes) -> int:
        end = self.uncounted[prefix]
        counted = (key for key in sizes if key.startswith(prefix) and (end is None or key < end))
        return sum(sizes[key] for key in counted)

    def allow(self, growths: Sizes, sizes: Sizes) -> bool:
        for prefix, quota_bytes in self.limits.items():
            growth_bytes = sum(growths[key] for key in growths if key.startswith(prefix))
            if growth_bytes > 0 and self.size_of(prefix, sizes) + growth_bytes > quota_bytes:
                return False
        return True


class PlainReserve:
    """The size that each user had when it first took from the reserve."""

    def __init__(self) -> None:
        self.baselines: dict[User, int] = {}

    def take(self, growths: Counter[User], sizes: Counter[User], left_bytes: int) -> bool:
        largest = max(
            +sizes, key=lambda user: (sizes[user], type(user) is bytes, user), default=None
        )
        baselines = {user: sizes[user] for user in +growths} | self.baselines
        after = sizes + +growths
        new = [user for user in baselines if self._is_new(user, baselines[user])]
        for user in +growths:
            sharers = new if user in new else [user]
            taken_bytes = sum(max(0, after[each] - baselines[each]) for each in sharers)
            if user == largest or taken_bytes > left_bytes:
                return False
        self.baselines = baselines
        return True

    @staticmethod
    def _is_new(user: User, baseline_bytes: int) -> bool:
        return isinstance(user, bytes) and user not in _INTERNAL and not baseline_bytes
