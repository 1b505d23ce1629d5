"""The declared prefixes, with their limits and their sizes (format level 12).

A declaration has a quota, the limits of a retained history, or both. Quotas may be nested, and each
one that covers a key applies to it. The histories themselves are in
:mod:`kvorum.mvcc.history.retention`.

Counting the keys of a large prefix at once would pause all writes. So each log entry counts some of
them in key order, and writes adjust the size only for keys that have been counted. Until the count
is complete, a quota is compared with the size of those keys.

From level 13, a quota also limits the locks and elections whose names start with its prefix. They
get an allowance of their own, so that a prefix that is full of data can still elect its leader.
Their two key prefixes are declared without limits, and so are counted and stored like any other.
"""

from bisect import bisect_right
from collections.abc import Iterable
from typing import Final
from zlib import crc32

from msgspec import Struct, msgpack

from kvorum.mvcc.folders import folder_of
from kvorum.mvcc.types import Consumer, Row, prefix_range
from kvorum.schemas.lock_keys import lock_prefixes
from kvorum.schemas.space import Limit


class PrefixLimits(Row, frozen=True):
    """A declaration. A size of 0 means that the prefix has no quota, or no retained history.

    Nothing reads ``history_age_s_max``, but it is stored and hashed, so it is part of the format.
    """

    prefix: bytes
    quota_bytes: int = 0
    history_bytes_max: int = 0
    history_age_s_max: int = 0

    @property
    def has_any(self) -> bool:
        return bool(self.quota_bytes or self.history_bytes_max)


class DeclaredPrefix(Struct, array_like=True, forbid_unknown_fields=True):
    """A declaration, and the size of its keys before ``uncounted``, or of all if that is None."""

    limits: PrefixLimits
    size_bytes: int
    uncounted: bytes | None

    def has_counted(self, key: bytes) -> bool:
        return self.uncounted is None or key < self.uncounted


type AllowanceName = tuple[Limit, bytes]
"""``Limit.PREFIX`` or ``Limit.LOCKS``, and the prefix that has the quota."""

_NO_KEYS: Final = DeclaredPrefix(PrefixLimits(b""), 0, None)


class Allowance:
    """One of the two things that a quota limits: a prefix's keys, or its locks and elections.

    ``first`` counts the keys or the locks, and ``second`` the elections.
    """

    __slots__ = ("first", "max_bytes", "name", "second")

    def __init__(
        self,
        limit: Limit,
        limits: PrefixLimits,
        first: DeclaredPrefix,
        second: DeclaredPrefix = _NO_KEYS,
    ) -> None:
        self.name: AllowanceName = (limit, limits.prefix)
        self.max_bytes = limits.quota_bytes
        self.first = first
        self.second = second

    @property
    def used_bytes(self) -> int:
        return self.first.size_bytes + self.second.size_bytes

    @property
    def is_counting(self) -> bool:
        return self.first.uncounted is not None or self.second.uncounted is not None


class DeclaredPrefixes:
    """All declared prefixes in key order, with an index of those that cover each key.

    ``with_quota`` lists those that have a quota. If quotas limit locks, ``locks`` has that
    allowance for each of those prefixes, and ``lock_consumers`` the outermost ones by their names
    as consumers.
    """

    __slots__ = (
        "_bounds",
        "_covering",
        "_limiting",
        "by_prefix",
        "limits_digest",
        "lock_consumers",
        "locks",
        "with_quota",
    )

    def __init__(
        self, declared: Iterable[DeclaredPrefix] = (), *, limits_locks: bool = False
    ) -> None:
        self._use(declared, limits_locks=limits_locks)

    @property
    def quotas(self) -> list[tuple[bytes, int]]:
        """Each prefix that has a quota, with that quota."""
        return [(each.limits.prefix, each.limits.quota_bytes) for each in self.with_quota]

    def covering(self, key: bytes) -> tuple[DeclaredPrefix, ...]:
        """Return the declared prefixes that a key starts with, the shortest first."""
        return self._covering[bisect_right(self._bounds, key)]

    def limiting(self, key: bytes) -> tuple[Allowance, ...]:
        """Return the allowances toward which a key counts, that of the shortest prefix first."""
        return self._limiting[bisect_right(self._bounds, key)]

    def consumer_of(self, key: bytes) -> Consumer:
        for allowance in self.limiting(key):
            if allowance.name[0] is Limit.LOCKS:
                return Consumer(allowance.first.limits.prefix)
        return Consumer(folder_of(key))

    def limits_of(self, prefix: bytes) -> PrefixLimits:
        """Return the declaration of exactly this prefix, or one without limits."""
        declared = self.by_prefix.get(prefix)
        return PrefixLimits(prefix) if declared is None else declared.limits

    def declare(self, *changed: PrefixLimits, limits_locks: bool) -> None:
        """Replace the limits of prefixes. One without any stays only if it counts locks."""
        by_prefix = dict(self.by_prefix)
        for limits in changed:
            by_prefix.setdefault(limits.prefix, _uncounted(limits.prefix)).limits = limits
        self._use(by_prefix.values(), limits_locks=limits_locks)

    def compute_limits_digest(self) -> int:
        """Hash the limits as they are now. ``limits_digest`` is that of the last change."""
        return crc32(msgpack.encode([declared.limits for declared in self.by_prefix.values()]))

    def _use(self, declared: Iterable[DeclaredPrefix], *, limits_locks: bool) -> None:
        known = {each.limits.prefix: each for each in declared}
        kept = {prefix: each for prefix, each in known.items() if each.limits.has_any}
        self.with_quota = [kept[name] for name in sorted(kept) if kept[name].limits.quota_bytes]
        self.locks: dict[bytes, Allowance] = {}
        for each in self.with_quota if limits_locks else ():
            names = [name.encode() for name in lock_prefixes(each.limits.prefix)]
            parts = [kept.setdefault(name, known.get(name) or _uncounted(name)) for name in names]
            self.locks[each.limits.prefix] = Allowance(Limit.LOCKS, each.limits, *parts)
        self.by_prefix = {prefix: kept[prefix] for prefix in sorted(kept)}
        self.limits_digest = self.compute_limits_digest()
        self._build_index()
        self.lock_consumers = {
            name: allowance
            for allowance in self.locks.values()
            if self.consumer_of(name := allowance.first.limits.prefix).folder == name
        }

    def _build_index(self) -> None:
        ends = filter(None, (prefix_range(prefix).end for prefix in self.by_prefix))
        self._bounds = sorted({*self.by_prefix, *ends})
        # The keys between two bounds have the same declared prefixes as the first bound.
        self._covering: list[tuple[DeclaredPrefix, ...]] = [()]
        for bound in self._bounds:
            starting = [self.by_prefix[bound]] if bound in self.by_prefix else []
            open_ones = (
                each for each in self._covering[-1] if bound.startswith(each.limits.prefix)
            )
            self._covering.append((*open_ones, *starting))
        allowances: dict[bytes, list[Allowance]] = {prefix: [] for prefix in self.by_prefix}
        for each in self.with_quota:
            allowances[each.limits.prefix].append(Allowance(Limit.PREFIX, each.limits, each))
        for allowance in self.locks.values():
            for part in (allowance.first, allowance.second):
                allowances[part.limits.prefix].append(allowance)
        self._limiting = [
            tuple(allowance for each in covering for allowance in allowances[each.limits.prefix])
            for covering in self._covering
        ]


def _uncounted(prefix: bytes) -> DeclaredPrefix:
    return DeclaredPrefix(PrefixLimits(prefix), 0, uncounted=prefix)
