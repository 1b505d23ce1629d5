"""The record that the mirrors of one release share: their last valid keys, and a verdict. No I/O.

:mod:`kvorum.schemas.verdicts` shows the keys. The verdict is replaced by compare-and-set, and only
the worker that wins goes on to write the copy, usually in the same transaction.

A copy can exceed the limits of a value and of a transaction, so it is stored in parts, below
``copy/RELEASE/REVISION/KEYS/PARTS/``. Readers take the newest complete copy, and the write of its
last part deletes the older ones. So an interrupted or late writer does no harm.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import NamedTuple
from urllib.parse import quote

import msgspec

from kvorum.client import txn
from kvorum.client.errors import InvalidRequest
from kvorum.client.mirror_cache import Saved
from kvorum.client.model import KeyValue
from kvorum.schemas.verdicts import COPY, VERDICT, Remark, StoredVerdict, record_folder

VERDICT_TTL_S = 300
"""How long writers still wait for the verdict of a release whose workers have stopped."""
COPY_TTL_S = 30 * 86_400
PART_BYTES = 256 << 10
_PARTS_PER_WRITE = 2
_REMARKS_MAX = 1000


class Review(NamedTuple):
    """The keys that a mirror validated last, its verdict on them, and the last valid keys."""

    keys: Saved
    verdict: StoredVerdict
    valid: Saved | None

    def contradicts(self, stored: StoredVerdict | None) -> bool:
        """Return whether an earlier verdict differs, as when the type changed within a release."""
        own = self.verdict
        if stored is None or stored.revision > own.revision:
            return False
        return (stored.problems, stored.warnings) != (own.problems, own.warnings)


class Copy(NamedTuple):
    """A complete stored copy."""

    revision: int
    key_count: int
    parts: list[KeyValue]

    def decode(self) -> Saved:
        """Return its keys. Raises ``msgspec.DecodeError`` if a part was edited."""
        return msgspec.msgpack.decode(b"".join(part.raw for part in self.parts), type=Saved)


def covers(stored: StoredVerdict | Copy | None, keys: Saved | None) -> bool:
    """Return whether a verdict or copy is of these keys or of later ones, or there are none.

    Workers read the same keys at different revisions. They are the same if none was written since
    the earlier revision, and none was deleted.
    """
    if keys is None or stored is None:
        return keys is None
    return stored.revision >= keys.revision or (
        stored.key_count == len(keys.items)
        and all(item.mod_revision <= stored.revision for item in keys.items)
    )


def bounded(remarks: list[Remark], prefix: str) -> list[Remark]:
    """Limit remarks to a number that fits into a value."""
    if len(remarks) <= _REMARKS_MAX:
        return remarks
    return [*remarks[:_REMARKS_MAX], Remark(prefix, f"and {len(remarks) - _REMARKS_MAX} more")]


def decode_verdict(item: KeyValue | None) -> StoredVerdict | None:
    """Return a stored verdict, or None if it is missing or must be replaced."""
    if item is not None:
        with suppress(ValueError, msgspec.DecodeError):
            verdict = msgspec.json.decode(item.raw, type=StoredVerdict)
            return verdict if _is_plausible(verdict.revision, item) else None
    return None


def _is_plausible(revision: int, item: KeyValue) -> bool:
    """Return False for a revision that the cluster has lost, which would block later writes."""
    return revision < item.mod_revision


class Record:
    """The keys of one release's record."""

    def __init__(self, prefix: str, application: object) -> None:
        match application:
            case (str(name), str(release)) if re.fullmatch(r"[\w.-]+", name) and release:
                self.name = f"{name} {release}"
                self.folder = record_folder(prefix, name)
                self.verdict_key = f"{self.folder}{VERDICT}{quote(release, safe='')}/"
                self.copies = f"{self.folder}{COPY}{quote(release, safe='')}/"
            case _:
                raise InvalidRequest(
                    'application must be a name and a release, such as ("shop", "v42"), not '
                    f"{application!r}. A name has letters, digits, dots, underscores and dashes"
                )

    def newest_copy(self, items: Iterable[KeyValue]) -> Copy | None:
        """Return the newest complete copy among the keys below ``copies``, which are in order."""
        found: dict[tuple[int, ...], list[KeyValue]] = {}
        for item in items:
            name = re.fullmatch(r"(\d+)/(\d+)/(\d+)/\d+/", item.key.removeprefix(self.copies))
            if name and _is_plausible(int(name[1]), item):
                found.setdefault(tuple(map(int, name.groups())), []).append(item)
        for (revision, key_count, part_count), parts in reversed(found.items()):
            if len(parts) == part_count:
                return Copy(revision, key_count, parts)
        return None

    def put_verdict(self, verdict: StoredVerdict) -> txn.Write:
        return txn.put(self.verdict_key, verdict, ttl_s=VERDICT_TTL_S)

    def put_copy(self, keys: Saved, part_bytes: int) -> Iterator[list[txn.Write]]:
        """Yield the transactions that store a copy. Every worker builds the same parts."""
        items = sorted(keys.items, key=lambda item: item.key)
        data = msgspec.msgpack.encode(Saved(keys.prefix, keys.revision, items))
        starts = range(0, len(data), part_bytes)
        folder = f"{self.copies}{keys.revision:020}/"
        writes: list[txn.Write] = []
        for number, start in enumerate(starts):
            if len(writes) == _PARTS_PER_WRITE:
                yield writes
                writes = []
            key = f"{folder}{len(items)}/{len(starts)}/{number:06}/"
            writes.append(txn.put(key, data[start : start + part_bytes], ttl_s=COPY_TTL_S))
        yield [*writes, txn.delete_range(start=self.copies, end=folder)]
