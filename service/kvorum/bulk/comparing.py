"""Comparing the keys of a backup or a data directory, the *source*, with those of the cluster.

The two may have forked, and then use the same revisions for different writes, so a higher revision
does not prove that a value is newer. The source's history does: if it contains the very version
that the cluster serves, the source changed the key afterwards, and the cluster has not. Every other
difference is left to the operator.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple, Protocol

from msgspec import Struct

from kvorum.bulk.merging import exact_key
from kvorum.client.model import KeyValue


class SourceKeys(Protocol):
    """The keys of a source, with their history from ``oldest_revision`` to ``revision``."""

    revision: int
    oldest_revision: int

    def __iter__(self) -> Iterator[KeyValue]: ...

    def get(self, key: bytes, revision: int) -> KeyValue | None:
        """Return a key as it was at a revision within the history."""


class KeysToReview(Struct, rename="camel"):
    """The keys that an import of the differing ones may leave wrong."""

    conflicts: list[str] = []  # The import overwrites a value that the source has not seen.
    deleted: list[str] = []  # The source has deleted the version that the cluster serves.
    possibly_deleted: list[str] = []  # Only the cluster has them, and may have written them later.
    revived: list[str] = []  # The cluster may have deleted them. This needs its history.


class Difference(NamedTuple):
    """``items`` are the source's keys that the cluster lacks, or has with another value."""

    items: list[KeyValue]
    named: KeysToReview


def compare(
    source: SourceKeys, served: Iterable[KeyValue], is_covered: Callable[[KeyValue], bool]
) -> Difference:
    """Compare a source with the cluster's keys. Only keys that pass ``is_covered`` are named."""
    equal, named = set(), KeysToReview()
    for item in served:
        own = source.get(exact_key(item), source.revision)
        if own is None:
            if not is_covered(item):
                continue
            if _has_seen(source, item):
                named.deleted.append(item.key)
            elif not _is_new(source, item):
                named.possibly_deleted.append(item.key)
        elif _content(own) == _content(item):
            equal.add(exact_key(item))
        elif is_covered(own) and not _has_seen(source, item):
            named.conflicts.append(item.key)
    return Difference([item for item in source if exact_key(item) not in equal], named)


def _has_seen(source: SourceKeys, item: KeyValue) -> bool:
    """Return whether the source's history contains this version of a key."""
    then = _nearest(source, item, item.mod_revision)
    if then is None:
        return False
    return then.mod_revision == item.mod_revision and _content(then) == _content(item)


def _is_new(source: SourceKeys, item: KeyValue) -> bool:
    """Return whether the cluster is known to have created a key without the source."""
    created = item.create_revision
    return created >= source.oldest_revision and _nearest(source, item, created) is None


def _nearest(source: SourceKeys, item: KeyValue, revision: int) -> KeyValue | None:
    """Return the source's version of a key at the point of its history nearest to a revision."""
    return source.get(exact_key(item), min(max(revision, source.oldest_revision), source.revision))


def _content(item: KeyValue) -> tuple[bytes, str, bool]:
    return item.raw, item.content_type, bool(item.lease)
