"""The keys that a revert could not bring back, for the preview of a delete or an import."""

from collections.abc import Iterator

from kvorum.schemas.lease_ids import IMPLICIT_PREFIX, is_lock_entry
from kvorum.util.text import counted


class RevertLimits:
    """Counts the keys of locks and elections, and the other keys that need a granted lease."""

    def __init__(self) -> None:
        self.locks = 0
        self.leased = 0

    def add(self, key: bytes, lease: str) -> None:
        """Count a stored key that would be overwritten or deleted."""
        if is_lock_entry(key, lease):
            self.locks += 1
        elif lease and not lease.startswith(IMPLICIT_PREFIX):
            self.leased += 1

    def lines(self) -> Iterator[str]:
        if self.locks:
            yield f"a revert cannot bring back {counted(self.locks, 'key')} of locks or elections"
        if self.leased:
            keys = counted(self.leased, "key")
            yield f"a revert cannot bring back {keys} with a lease once that ends"

    def fields(self) -> dict[str, object]:
        """Return the JSON field of a preview, unless a revert could bring back every key."""
        counts = {"locks": self.locks, "leased": self.leased}
        return {"notRevertible": counts} if self.locks or self.leased else {}
