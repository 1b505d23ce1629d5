"""Whether a change that takes several transactions fits the quotas. No I/O.

A node rejects a transaction that would exceed a quota. A change must therefore fit after each of
its transactions, and not only at its end. It must not rely on the reserve of a store that is not
full yet, because that would stop the largest folder until a tenth of the quota is free.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from kvorum.bulk.formats.spool import Spooled
from kvorum.bulk.key_changes import KeyChange, Value
from kvorum.client.model import JSON_TYPE, KeyValue, PrefixQuota
from kvorum.schemas.space import (
    RELIEF_PERCENT,
    charge,
    describe_prefix_limit,
    folder_name,
    is_relieved,
    reserve_bytes,
)
from kvorum.util.sizes import size_text


class Space(NamedTuple):
    """A store's use of its quota. ``quota_bytes`` is 0 if it has none, or if that is unknown.

    A full store that has a reserve stops only ``largest_folder``, which is None if a user's leases
    are larger than any folder. ``quotas`` are those of the prefixes that the caller may read.
    """

    used_bytes: int = 0
    quota_bytes: int = 0
    is_full: bool = False
    has_reserve: bool = False
    largest_folder: str | None = None
    quotas: Sequence[PrefixQuota] = ()

    @property
    def has_alarm(self) -> bool:
        """Whether the store rejects puts for a reason that deletes do not remove."""
        return self.is_full and is_relieved(self.used_bytes, self.quota_bytes)

    def accepts(self, transactions: Iterable[Iterable[KeyChange]]) -> bool:
        """Return whether the quotas allow each of these transactions in turn.

        Each transaction is read several times.
        """
        used_bytes, is_full = self.used_bytes, self.is_full
        by_prefix = Counter[PrefixQuota]()
        for changes in transactions:
            growths = self._growth_by_prefix(changes)
            by_prefix.update(growths)
            if any(_exceeds(quota, by_prefix[quota]) for quota in +growths):
                return False
            added_bytes = sum(map(growth_bytes, changes))
            used_bytes += added_bytes
            if added_bytes > 0 and not self._has_room(changes, used_bytes, is_full=is_full):
                return False
            is_full = is_full and not is_relieved(used_bytes, self.quota_bytes)
        return True

    def prefix_shortage(self, changes: Iterable[KeyChange]) -> str:
        """Describe a prefix whose quota the result of these changes exceeds, or return ""."""
        for quota, added_bytes in (+self._growth_by_prefix(changes)).items():
            if _exceeds(quota, added_bytes):
                return describe_prefix_limit(
                    quota.prefix,
                    used_bytes=quota.size_bytes,
                    max_bytes=quota.bytes_max,
                    growth_bytes=added_bytes,
                )
        return ""

    def shortage(self, changes: Iterable[KeyChange]) -> str:
        """Describe why these changes are not accepted in any order, and what to do."""
        if text := self.prefix_shortage(changes):
            return text
        needed_bytes = self.used_bytes + sum(map(growth_bytes, changes))
        text = f"the result does not fit the store: it needs {size_text(needed_bytes)}"
        if needed_bytes > self.quota_bytes:
            text += f", which is {size_text(needed_bytes - self.quota_bytes)} too much"
        text += f", and the quota is {size_text(self.quota_bytes)}"
        if self.is_full:
            text += f". The store is full until at most {RELIEF_PERCENT} % of that is used"
        return f"{text}. Delete other keys, or raise QUOTA_BYTES on all nodes"

    def _has_room(self, changes: Iterable[KeyChange], used_bytes: int, *, is_full: bool) -> bool:
        """Return whether the store may grow to ``used_bytes`` by these changes."""
        if not (self.quota_bytes and is_full):
            return not 0 < self.quota_bytes < used_bytes
        growing = {folder_name(change.key) for change in changes if growth_bytes(change) > 0}
        if not self.has_reserve or self.largest_folder in growing:
            return False
        # What these folders have taken of the reserve before is known only to the nodes.
        left_bytes = self.quota_bytes + reserve_bytes(self.quota_bytes) - used_bytes
        return used_bytes - self.used_bytes <= left_bytes

    def _growth_by_prefix(self, changes: Iterable[KeyChange]) -> Counter[PrefixQuota]:
        growths = Counter[PrefixQuota]()
        prefixes = tuple(quota.prefix for quota in self.quotas)
        for change in changes if prefixes else ():
            if change.key.startswith(prefixes):
                added_bytes = growth_bytes(change)
                for quota in self.quotas:
                    if change.key.startswith(quota.prefix):
                        growths[quota] += added_bytes
        return growths


def _exceeds(quota: PrefixQuota, added_bytes: int) -> bool:
    return quota.size_bytes + added_bytes > quota.bytes_max


def growth_bytes(change: KeyChange) -> int:
    """Return how much more of the quota the store uses after a change."""
    # Only a TTL's own lease goes with its key. Counting any lease errs towards trying the change.
    has_lease = isinstance(change.old, KeyValue | Spooled) and bool(change.old.lease)
    freed_bytes = _charge(change.key, change.old, has_ttl=has_lease)
    return _charge(change.key, change.new, has_ttl=False) - freed_bytes


def _charge(key: str, value: Value | None, *, has_ttl: bool) -> int:
    if value is None:
        return 0
    content_type = "" if value.content_type == JSON_TYPE else value.content_type
    return charge(key.encode(), len(value.raw), content_type, has_ttl=has_ttl)
