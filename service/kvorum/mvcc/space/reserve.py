"""The reserve above the quota, which keeps a full store usable for all but its cause (level 12).

While the store is full, its largest consumer (:mod:`.consumers`) cannot grow. Any other may grow as
long as it has then taken no more than remains free, so one consumer gets at most half of the
reserve, and the next half of the rest.

What a consumer has taken is its growth since it first used the reserve, so its deletes count. New
folders share one such allowance, or a client could get the whole reserve by inventing names.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from kvorum.mvcc.folders import folder_of
from kvorum.mvcc.types import Consumer, Row

INTERNAL_FOLDERS: Final = frozenset(
    (b"_backups/", b"_deploy_bases/", b"_elections/", b"_locks/", b"_mirrors/", b"_moves/")
)
"""The folders that have an allowance of their own even if they are empty when the store fills.

Changing them needs a new format level.
"""
OWN_SHARES_MAX: Final = 1024
"""Once this many consumers have used the reserve, further folders count as new ones."""
POOLED_MAX: Final = 256
"""The most folders with keys that share the allowance of new folders. Others cannot grow."""


class Share(Row, frozen=True):
    """A consumer that has used the reserve, and its size before that."""

    consumer: Consumer
    baseline_bytes: int
    is_pooled: bool


class Reserve:
    """The shares of the consumers that have used the reserve since the store became full.

    It is immutable.
    """

    __slots__ = ("_own", "_pooled")

    def __init__(self, shares: Iterable[Share] = ()) -> None:
        self._own: dict[Consumer, Share] = {}
        self._pooled: dict[Consumer, Share] = {}
        for share in shares:
            (self._pooled if share.is_pooled else self._own)[share.consumer] = share

    @property
    def shares(self) -> list[Share]:
        """All shares, in an order that follows from the log."""
        return [*self._own.values(), *self._pooled.values()]

    def after(
        self, growths: Mapping[Consumer, int], left_bytes: int, size_of: Callable[[Consumer], int]
    ) -> Reserve | None:
        """Return the reserve after these consumers have grown, or None if a share forbids that.

        ``left_bytes`` is what remains free afterwards, and ``size_of`` gives the present sizes.
        """
        shares = [self._share_of(consumer, size_of(consumer)) for consumer in growths]

        def taken_bytes(share: Share) -> int:
            size_bytes = size_of(share.consumer) + growths.get(share.consumer, 0)
            return max(size_bytes - share.baseline_bytes, 0)

        if any(taken_bytes(share) > left_bytes for share in shares):
            return None
        pooled = self._pooled
        if joining := {share.consumer: share for share in shares if share.is_pooled}:
            pooled = {name: share for name, share in pooled.items() if size_of(name)} | joining
            if len(pooled) > POOLED_MAX or sum(map(taken_bytes, pooled.values())) > left_bytes:
                return None
        own = {share.consumer: share for share in shares if not share.is_pooled}
        if not joining and own.keys() <= self._own.keys():
            return self
        after = Reserve()
        after._own, after._pooled = self._own | own, pooled
        return after

    def _share_of(self, consumer: Consumer, size_bytes: int) -> Share:
        known = self._own.get(consumer) or self._pooled.get(consumer)
        if known is not None:
            return known
        is_internal = folder_of(consumer.folder) in INTERNAL_FOLDERS  # also a prefix's locks
        is_exempt = consumer.lease_owner is not None or is_internal
        is_pooled = not is_exempt and (not size_bytes or len(self._own) >= OWN_SHARES_MAX)
        return Share(consumer, size_bytes, is_pooled)
