"""Which mirrors are connected to the cluster.

A verdict outlives its mirror by minutes, and a mirror that is blocked cannot report that it is
alive. Its open watch shows that instead, because the kernel closes the connection of a process that
exits. So a mirror's watch names the key of its verdict, and each member lists those keys in its
status report. Nothing is written to the log.
"""

from collections import Counter
from collections.abc import Callable
from functools import partial
from hashlib import blake2b
from typing import NamedTuple


def _digest(verdict_key: bytes) -> int:
    return int.from_bytes(blake2b(verdict_key, digest_size=6).digest())


class MirrorWatches:
    """Counts this node's watches by the digest of the verdict's key that they name."""

    def __init__(self) -> None:
        self._counts = Counter[int]()

    def add(self, verdict_key: bytes) -> Callable[[], None]:
        """Count a watch, and return the function to call once when it ends."""
        digest = _digest(verdict_key)
        self._counts[digest] += 1
        return partial(self._remove, digest)

    def digests(self) -> frozenset[int]:
        return frozenset(self._counts)

    def _remove(self, digest: int) -> None:
        self._counts[digest] -= 1
        if not self._counts[digest]:
            del self._counts[digest]


class ConnectedMirrors(NamedTuple):
    """The digests that the members have reported, and whether all members have."""

    digests: frozenset[int] = frozenset()
    is_complete: bool = True

    def has(self, verdict_key: bytes) -> bool | None:
        """Return whether a mirror with this verdict is connected, or None if that is unknown."""
        if _digest(verdict_key) in self.digests:
            return True
        return False if self.is_complete else None
