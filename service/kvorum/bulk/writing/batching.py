"""Group the entries of an import into batches that each fit in one request."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from kvorum.bulk.change_set import KeyChange
from kvorum.bulk.formats.entries import Entry

OPERATIONS_MAX = 512
"""The most operations and comparisons in a transaction."""
BATCH_BYTES_MAX = 512 << 10
"""The size limit of a batch of several entries: a third of a node's default request limit."""


class Batch(NamedTuple):
    """Entries with distinct keys, from the zero-based position ``first`` up to before ``end``.

    The file may have invalid or skipped entries between them.
    """

    first: int
    end: int
    entries: tuple[Entry, ...]
    keys: frozenset[str]
    is_last: bool = False


def encoded_bytes(entry: Entry) -> int:
    """Return an upper bound on the size of an entry in a request. Base64 adds a third."""
    return len(entry.key) * 4 + len(entry.raw) * 4 // 3 + 100


def batches(entries: Iterable[tuple[int, Entry]], count_max: int) -> Iterator[Batch]:
    """Group entries into batches. A repeated key starts a new batch, so its last value wins."""
    waiting: list[Entry] = []
    keys: set[str] = set()
    first = 0
    end = 0
    size_bytes = 0
    for number, entry in entries:
        entry_bytes = encoded_bytes(entry)
        is_full = len(waiting) == count_max or size_bytes + entry_bytes > BATCH_BYTES_MAX
        if waiting and (is_full or entry.key in keys):
            yield Batch(first, end, tuple(waiting), frozenset(keys))
            waiting = []
            keys = set()
            size_bytes = 0
        if not waiting:
            first = number
        end = number + 1
        waiting.append(entry)
        keys.add(entry.key)
        size_bytes += entry_bytes
    if waiting:
        yield Batch(first, end, tuple(waiting), frozenset(keys), is_last=True)


def entry_of(change: KeyChange) -> Entry:
    """Return an entry that has the size of a change in a request."""
    return Entry(0, change.key, b"" if change.new is None else change.new.raw)


def change_batches(changes: list[KeyChange]) -> Iterator[list[KeyChange]]:
    """Split changes, in their order, into lists that each fit in one request."""
    for batch in batches(enumerate(map(entry_of, changes)), OPERATIONS_MAX):
        yield changes[batch.first : batch.end]
