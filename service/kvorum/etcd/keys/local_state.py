"""What this node has applied, read at once and at any revision that is not forgotten."""

from collections.abc import Generator, Iterator, Sequence
from typing import Final

from kvorum.etcd.errors import Refusal
from kvorum.etcd.known_leases import KnownLeases
from kvorum.mvcc.types import KeyRange, Record
from kvorum.node.reads.read_service import RANGE_BYTES_MAX
from kvorum.node.service import KvService

SLICE_KEYS: Final = 512
"""Read in one go: about a millisecond with their encoding."""
SLICE_EVENTS: Final = 4096
"""Changes that are looked through in one go, to count keys of the past."""

Item = tuple[bytes, Record]
Part = tuple[KeyRange, int]
"""Keys, and the revision at which they are to be read; at 0 there is none."""


class LocalState:
    """It has everything that was acknowledged before a call of ``KvService.catch_up`` is done.

    All raise ``Compacted``, ``FutureRevision`` and ``Stopped``.
    """

    def __init__(self, node: KvService, leases: KnownLeases) -> None:
        self._node = node
        self.leases = leases

    @property
    def revision(self) -> int:
        return self._node.revision

    @property
    def compacted_revision(self) -> int:
        """The oldest revision that etcd's clients may read, or watch from.

        The store can read the state one revision before, but not what changed at that.
        """
        store = self._node.local_store()
        return min(store.compacted_revision + 1, store.revision)

    def check(self, revision: int) -> None:
        """Whether a client may read at this revision; raises ``CallFailed``."""
        if revision > self.revision:
            raise Refusal.FUTURE_REVISION.error()
        if revision < self.compacted_revision:
            raise Refusal.COMPACTED.error()

    def check_lease(self, number: int) -> None:
        """Raises ``LeaseNotFound``."""
        self._node.lease(self.leases.id_of(number))

    def get(self, key: bytes, revision: int) -> Record | None:
        return self._node.local_store().get_at(key, revision)

    def count(self, parts: Sequence[Part]) -> Generator[None, None, int]:
        count = 0
        for keys, revision in parts:
            if revision:
                count += yield from self._count(keys, revision)
        return count

    def _count(self, keys: KeyRange, revision: int) -> Generator[None, None, int]:
        """The present count, less what was created since, and with what was deleted."""
        store = self._node.local_store()
        present = store.revision
        if present - revision <= SLICE_EVENTS:
            return store.count(keys, revision)
        count = store.count(keys)
        while revision < present:
            for event in self._node.local_store().events(revision, SLICE_EVENTS):
                revision = event.revision
                if revision > present:
                    break
                if event.previous is None:
                    count -= event.key in keys
                elif event.record is None:
                    count += event.key in keys
            yield
        return count

    def pages(
        self, parts: Sequence[Part], *, reverse: bool = False, limit: int = SLICE_KEYS
    ) -> Iterator[tuple[Sequence[Item], bool]]:
        """Items of the parts in order, ``limit`` at most at a time, and whether more may come."""
        left = [part for part in parts if part[1]]
        if not reverse:
            left.reverse()
        while left:
            keys, revision = left.pop()
            page = self._node.local_store().range(
                keys, revision=revision, limit=limit, bytes_max=RANGE_BYTES_MAX, reverse=reverse
            )
            if page.more:
                assert page.last is not None, "a page that ends early has looked at a key"
                left.append((_behind(keys, page.last, reverse=reverse), revision))
            yield page.items, bool(left)


def _behind(keys: KeyRange, last: bytes, *, reverse: bool) -> KeyRange:
    return KeyRange(keys.start, last) if reverse else KeyRange(last + b"\0", keys.end)
