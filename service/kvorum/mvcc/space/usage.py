"""The accounting of the bytes that stored keys count toward the quota."""

from collections import Counter
from collections.abc import Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from kvorum.mvcc.commands import Put, PutOp
from kvorum.mvcc.folders import TOP_FOLDER, folder_of
from kvorum.mvcc.space.declarations import DeclaredPrefixes
from kvorum.mvcc.space.folder_sizes import FolderSizes
from kvorum.mvcc.types import Record, is_implicit
from kvorum.schemas.space import VALUE_BYTES_PADDED, charge

_value_of: Final = attrgetter("value")
_attributes_of: Final = attrgetter("lease", "content_type")


def charge_of(key: bytes, record: Record | None) -> int:
    """Return the bytes that a key and its record count toward the quota, or 0 for None."""
    if record is None:
        return 0
    lease = record.lease
    has_ttl = lease != "" and is_implicit(lease)
    return charge(key, len(record.value), record.content_type, has_ttl=has_ttl)


def charge_of_all(keys: Sequence[bytes], records: Sequence[Record]) -> int:
    """Return the total bytes that these keys and records count toward the quota."""
    size_bytes = sum(map(len, keys)) + sum(map(len, map(_value_of, records)))
    for (lease, content_type), count in Counter(map(_attributes_of, records)).items():
        size_bytes += count * charge(b"", 0, content_type, has_ttl=is_implicit(lease))
    return size_bytes


def charge_of_put(put: Put | PutOp) -> int:
    """Return the bytes that the record created by ``put`` would count toward the quota."""
    has_ttl = is_implicit(put.lease) if put.lease else put.ttl_ms > 0
    return charge(put.key, len(put.value), put.content_type, has_ttl=has_ttl)


class Cost(NamedTuple):
    """What a key counts toward a quota, and what its value lacks to ``VALUE_BYTES_PADDED``."""

    size_bytes: int = 0
    padding_bytes: int = 0


class Growth(NamedTuple):
    """The difference between a key's cost after and before a write."""

    key: bytes
    size_bytes: int
    padding_bytes: int = 0


def padded(size_bytes: int, value_bytes: int) -> Cost:
    """Return the cost of a key that counts ``size_bytes``, given the length of its value."""
    return Cost(size_bytes, max(VALUE_BYTES_PADDED - value_bytes, 0))


def cost_of(key: bytes, record: Record | None) -> Cost:
    return Cost() if record is None else padded(charge_of(key, record), len(record.value))


def growth_between(key: bytes, old: Cost, new: Cost) -> Growth:
    return Growth(key, new.size_bytes - old.size_bytes, new.padding_bytes - old.padding_bytes)


class Usage:
    """The size of a store's keys: in total, by folder, and by each prefix in ``declarations``.

    ``top_keys`` is the number of keys in the top folder, which no range of keys can count.
    """

    __slots__ = ("declarations", "folders", "size_bytes", "top_keys")

    def __init__(self) -> None:
        self.size_bytes = 0
        self.folders = FolderSizes()
        self.top_keys = 0
        self.declarations = DeclaredPrefixes()

    def account(self, key: bytes, old: Record | None, new: Record | None) -> None:
        """Count the change of a key's record, where None is a missing key.

        The store calls this or :meth:`account_deletions` for every record that changes or loads.
        """
        if old is None:
            growth_bytes = charge_of(key, new)
        elif new is not None and new.lease == old.lease and new.content_type == old.content_type:
            growth_bytes = len(new.value) - len(old.value)
        else:
            growth_bytes = charge_of(key, new) - charge_of(key, old)
        if not growth_bytes:
            return
        self.size_bytes += growth_bytes
        folder = folder_of(key)
        self.folders.add(folder, growth_bytes)
        if not folder:
            self.top_keys += (old is None) - (new is None)
        if self.declarations.by_prefix:
            for declared in self.declarations.covering(key):
                if declared.has_counted(key):
                    declared.size_bytes += growth_bytes

    def account_deletions(self, keys: Sequence[bytes], records: Sequence[Record]) -> None:
        """Count the deletion of sorted keys, all at once if they have one folder."""
        folder = folder_of(keys[0]) if keys else TOP_FOLDER
        if folder and keys[-1].startswith(folder) and not self.declarations.by_prefix:
            size_bytes = charge_of_all(keys, records)
            self.size_bytes -= size_bytes
            self.folders.add(folder, -size_bytes)
        else:
            for key, record in zip(keys, records, strict=True):
                self.account(key, record, None)
