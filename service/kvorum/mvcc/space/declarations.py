"""The declared prefixes, with their limits and their sizes (format level 12).

A declaration has a quota, the limits of a retained history, or both. Quotas may be nested, and each
one that covers a key applies to it. The histories themselves are in
:mod:`kvorum.mvcc.history.retention`.

Counting the keys of a large prefix at once would pause all writes. So each log entry counts some of
them in key order, and writes adjust the size only for keys that have been counted. Until the count
is complete, a quota is compared with the size of those keys.
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable, Mapping
from zlib import crc32

from msgspec import Struct, msgpack

from kvorum.mvcc.types import Exceeded, Row, prefix_range
from kvorum.schemas.space import Limit


class PrefixLimits(Row, frozen=True):
    """A declaration. A size of 0 means that the prefix has no quota, or no retained history."""

    prefix: bytes
    quota_bytes: int = 0
    history_bytes_max: int = 0
    history_age_s_max: int = 0


class DeclaredPrefix(Struct, array_like=True, forbid_unknown_fields=True):
    """A declaration, and the size of its keys before ``uncounted``, or of all if that is None."""

    limits: PrefixLimits
    size_bytes: int
    uncounted: bytes | None

    def has_counted(self, key: bytes) -> bool:
        return self.uncounted is None or key < self.uncounted


class Declarations:
    """All declared prefixes in key order, with an index of those that cover each key.

    ``with_quota`` lists those that have a quota.
    """

    __slots__ = ("_bounds", "_covering", "by_prefix", "limits_digest", "with_quota")

    def __init__(self, declared: Iterable[DeclaredPrefix] = ()) -> None:
        self._use(declared)

    @property
    def quotas(self) -> list[tuple[bytes, int]]:
        """Each prefix that has a quota, with that quota."""
        return [(each.limits.prefix, each.limits.quota_bytes) for each in self.with_quota]

    def covering(self, key: bytes) -> tuple[DeclaredPrefix, ...]:
        """Return the declared prefixes that a key starts with, the shortest first."""
        return self._covering[bisect_right(self._bounds, key)]

    def growth_by_prefix(self, growths: Iterable[tuple[bytes, int]]) -> Counter[bytes]:
        """Sum the growths of keys for each declared prefix that covers them."""
        totals = Counter[bytes]()
        for key, growth_bytes in growths:
            for declared in self.covering(key):
                totals[declared.limits.prefix] += growth_bytes
        return totals

    def exceeded_by(self, growths: Mapping[bytes, int]) -> Exceeded | None:
        """Return the first quota that these growths of declared prefixes would exceed."""
        for prefix, growth_bytes in growths.items():
            declared = self.by_prefix[prefix]
            used_bytes, max_bytes = declared.size_bytes, declared.limits.quota_bytes
            if growth_bytes > 0 and 0 < max_bytes < used_bytes + growth_bytes:
                return Exceeded(Limit.PREFIX, used_bytes, max_bytes, growth_bytes, prefix=prefix)
        return None

    def limits_of(self, prefix: bytes) -> PrefixLimits:
        """Return the declaration of exactly this prefix, or one without limits."""
        declared = self.by_prefix.get(prefix)
        return PrefixLimits(prefix) if declared is None else declared.limits

    def declare(self, limits: PrefixLimits) -> None:
        """Replace a prefix's limits. A prefix without any is no longer declared."""
        prefix, others = limits.prefix, dict(self.by_prefix)
        declared = others.pop(prefix, None) or DeclaredPrefix(limits, 0, uncounted=prefix)
        declared.limits = limits
        if limits.quota_bytes or limits.history_bytes_max:
            others[prefix] = declared
        self._use(others.values())

    def compute_limits_digest(self) -> int:
        """Hash the limits as they are now. ``limits_digest`` is that of the last change."""
        return crc32(msgpack.encode([declared.limits for declared in self.by_prefix.values()]))

    def _use(self, declared: Iterable[DeclaredPrefix]) -> None:
        ordered = sorted(declared, key=lambda each: each.limits.prefix)
        self.by_prefix = {each.limits.prefix: each for each in ordered}
        self.with_quota = [each for each in ordered if each.limits.quota_bytes]
        self.limits_digest = self.compute_limits_digest()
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
