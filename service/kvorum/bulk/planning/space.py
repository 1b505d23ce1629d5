"""Whether a change that takes several transactions fits the store's quota. No I/O.

A node rejects a transaction that would exceed the quota, and then rejects all growth, by any
client, until a tenth of the quota is free. A change must therefore fit after each of its
transactions, and not only at its end.
"""

from collections.abc import Iterable
from typing import NamedTuple

from kvorum.bulk.formats.spool import Spooled
from kvorum.bulk.key_changes import KeyChange, Value
from kvorum.client.model import JSON_TYPE, KeyValue
from kvorum.schemas.space import RELIEF_PERCENT, charge, is_relieved
from kvorum.util.sizes import size_text


class Space(NamedTuple):
    """A store's use of its quota. ``quota_bytes`` is 0 if it has none, or if that is unknown."""

    used_bytes: int = 0
    quota_bytes: int = 0
    is_full: bool = False

    @property
    def has_alarm(self) -> bool:
        """Whether the store rejects puts for a reason that deletes do not remove."""
        return self.is_full and is_relieved(self.used_bytes, self.quota_bytes)

    def accepts(self, transactions: Iterable[Iterable[KeyChange]]) -> bool:
        """Return whether the quota allows each of these transactions in turn."""
        if not self.quota_bytes:
            return True
        used_bytes = self.used_bytes
        is_full = self.is_full
        for changes in transactions:
            added_bytes = sum(map(growth_bytes, changes))
            used_bytes += added_bytes
            if added_bytes > 0 and (is_full or used_bytes > self.quota_bytes):
                return False
            is_full = is_full and not is_relieved(used_bytes, self.quota_bytes)
        return True

    def shortage(self, changes: Iterable[KeyChange]) -> str:
        """Describe why the store does not accept these changes in any order."""
        needed_bytes = self.used_bytes + sum(map(growth_bytes, changes))
        text = f"the result does not fit the store: it needs {size_text(needed_bytes)}"
        if needed_bytes > self.quota_bytes:
            text += f", which is {size_text(needed_bytes - self.quota_bytes)} too much"
        text += f", and the quota is {size_text(self.quota_bytes)}"
        if self.is_full:
            return f"{text}. The store is full until at most {RELIEF_PERCENT} % of that is used"
        return text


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
