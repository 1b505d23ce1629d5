"""The reference model of the quotas of prefixes, and of the reserve of a full store.

It computes every size from all keys when it needs it. The limits on the number of shares are
beyond what a simulation reaches.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping

from kvorum.mvcc.commands import RemoveQuota, SetQuota
from kvorum.mvcc.types import Status

type Sizes = Mapping[bytes, int]
"""A number of bytes for each key."""
type User = bytes | str
"""Whatever uses space: a folder, the locks with this key prefix, or the leases of this user."""

_INTERNAL = (b"_locks/", b"_elections/", b"_mirrors/", b"_backups/", b"_deploy_bases/", b"_moves/")


def folder(key: bytes) -> bytes:
    found = re.match(rb".[^/]*/", key, re.DOTALL)
    return found[0] if found else b""


def by_folder(sizes: Sizes) -> Counter[User]:
    totals = Counter[User]()
    for key, size_bytes in sizes.items():
        totals[folder(key)] += size_bytes
    return totals


def _lock_prefixes(prefix: bytes) -> tuple[bytes, bytes]:
    escaped = re.sub(rb"[^A-Za-z0-9_.~-]", lambda found: b"%%%02X" % found[0][0], prefix)
    return b"_locks/" + escaped, b"_elections/" + escaped


class PlainQuotas:
    """The quotas, and how far the keys of each declared prefix have been counted."""

    def __init__(self) -> None:
        self.limits: dict[bytes, int] = {}
        self.uncounted: dict[bytes, bytes | None] = {}
        self.limits_locks = False  # True from format level 13 on.

    def execute(self, command: SetQuota | RemoveQuota) -> Status:
        if isinstance(command, SetQuota):
            self.limits[command.prefix] = command.quota_bytes
            return Status.SUCCESS
        return Status.SUCCESS if self.limits.pop(command.prefix, 0) else Status.KEY_NOT_FOUND

    def follow(self, retained: Iterable[bytes], keys: Collection[bytes]) -> None:
        """Start to count the prefixes that have just been declared.

        A folder needs no count, nor does the prefix of a quota's locks if it has no keys.
        """
        named = {*self.limits, *retained}
        of_locks = {part for prefix in self.limits for part in self.lock_prefixes(prefix)}

        def first_uncounted(prefix: bytes) -> bytes | None:
            if prefix in self.uncounted:
                return self.uncounted[prefix]
            is_empty = prefix not in named and not any(key.startswith(prefix) for key in keys)
            return None if is_empty or prefix == folder(prefix) else prefix

        self.uncounted = {prefix: first_uncounted(prefix) for prefix in sorted(named | of_locks)}

    def lock_prefixes(self, prefix: bytes) -> tuple[bytes, ...]:
        return _lock_prefixes(prefix) if self.limits_locks else ()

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

    def lock_size_of(self, prefix: bytes, sizes: Sizes) -> int:
        return sum(self.size_of(part, sizes) for part in self.lock_prefixes(prefix))

    def allow(self, growths: Sizes, padded: Sizes, sizes: Sizes) -> bool:
        for prefix, quota_bytes in self.limits.items():
            for parts in ((prefix,), self.lock_prefixes(prefix)):
                keys = [key for key in growths if key.startswith(parts)]
                if sum(padded[key] for key in keys) > 0:
                    used_bytes = sum(self.size_of(part, sizes) for part in parts)
                    if used_bytes + sum(growths[key] for key in keys) > quota_bytes:
                        return False
        return True

    def by_user(self, sizes: Sizes, *, only_counted: bool = False) -> Counter[User]:
        """Sum up sizes. A lock belongs to the shortest prefix with a quota, once it is counted."""
        owners = [self.lock_prefixes(prefix) for prefix in sorted(self.limits, key=len)]
        totals = Counter[User]()
        for key, size_bytes in sizes.items():
            user = folder(key)
            if parts := next((each for each in owners if key.startswith(each)), None):
                end = self.uncounted[next(filter(key.startswith, parts))]
                if not only_counted or end is None or key < end:
                    user = parts[0]
            totals[user] += size_bytes
        return totals


class PlainReserve:
    """The size that each user had when it first took from the reserve."""

    def __init__(self) -> None:
        self.baselines: dict[User, int] = {}

    def take(self, growths: Mapping[User, int], sizes: Counter[User], left_bytes: int) -> bool:
        """``growths`` has the real growth of the users that count as growing."""
        largest = max(
            +sizes, key=lambda user: (sizes[user], type(user) is bytes, user), default=None
        )
        baselines = {user: sizes[user] for user in growths} | self.baselines
        after = sizes.copy()
        after.update(growths)
        new = [user for user in baselines if self._is_new(user, baselines[user])]
        for user in growths:
            sharers = new if user in new else [user]
            taken_bytes = sum(max(0, after[each] - baselines[each]) for each in sharers)
            if user == largest or taken_bytes > left_bytes:
                return False
        self.baselines = baselines
        return True

    @staticmethod
    def _is_new(user: User, baseline_bytes: int) -> bool:
        return isinstance(user, bytes) and not user.startswith(_INTERNAL) and not baseline_bytes
