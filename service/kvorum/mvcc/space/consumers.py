"""The consumers of the store's space, and their sizes.

A consumer is a folder, or the leases of one user. From format level 13, the locks and elections of
an outermost prefix with a quota are one too, and no longer belong to their two folders.
"""

from collections import Counter
from collections.abc import Mapping
from typing import Final

from msgspec import Struct, field

from kvorum.mvcc.space.declarations import Allowance, AllowanceName, DeclaredPrefixes
from kvorum.mvcc.space.folder_sizes import FolderSizes
from kvorum.mvcc.types import Consumer
from kvorum.schemas.lock_keys import LOCK_PREFIXES

_LOCK_FOLDERS: Final = tuple(folder.encode() for folder in LOCK_PREFIXES)
_RANKED_MAX: Final = 64
"""The most folders that are searched for the largest, if planned writes shrink the first ones."""


class Planned(Struct, frozen=True):
    """The growth of writes that have not been applied."""

    by_consumer: Counter[Consumer] = field(default_factory=Counter)
    by_allowance: Counter[AllowanceName] = field(default_factory=Counter)


class Sizes(Struct, frozen=True):
    """A live view of the sizes, as they will be after the ``planned`` writes."""

    folders: FolderSizes
    declarations: DeclaredPrefixes
    leases_by_owner: Mapping[str, int]
    lease_bytes: int
    planned: Planned = field(default_factory=Planned)

    def used_of(self, allowance: Allowance) -> int:
        return allowance.used_bytes + self.planned.by_allowance.get(allowance.name, 0)

    def size_of(self, consumer: Consumer) -> int:
        return self._present_bytes(consumer) + self.planned.by_consumer.get(consumer, 0)

    def largest(self) -> tuple[int, Consumer]:
        """Return the size of the largest consumer, and that consumer. Keys win a tie."""
        names = [*self._largest_folders(), *self.declarations.lock_consumers]
        names += [consumer.folder for consumer in self.planned.by_consumer]
        size_bytes, folder = max((self.size_of(Consumer(name)), name) for name in names)
        leases = self.leases_by_owner
        count, owner = max(zip(leases.values(), leases, strict=True), default=(0, ""))
        if count * self.lease_bytes > size_bytes:
            return count * self.lease_bytes, Consumer(lease_owner=owner)
        return size_bytes, Consumer(folder)

    def _largest_folders(self) -> list[bytes]:
        """Return enough of the largest folders that one is not smaller as a consumer."""
        size_bytes, folder = self.folders.largest()
        if self.size_of(Consumer(folder)) >= size_bytes:
            return [folder]
        shrunk = len(_LOCK_FOLDERS) + len(-self.planned.by_consumer)
        return [name for _, name in self.folders.several_largest(min(shrunk + 1, _RANKED_MAX))]

    def _present_bytes(self, consumer: Consumer) -> int:
        if consumer.lease_owner is not None:
            return self.leases_by_owner.get(consumer.lease_owner, 0) * self.lease_bytes
        name, of_locks = consumer.folder, self.declarations.lock_consumers
        if name in of_locks:
            return of_locks[name].used_bytes
        size_bytes = self.folders.size_of(name)
        if name in _LOCK_FOLDERS:
            parts = (part for each in of_locks.values() for part in (each.first, each.second))
            size_bytes -= sum(p.size_bytes for p in parts if p.limits.prefix.startswith(name))
        return size_bytes
