"""List the changesets that have written below a prefix between two revisions.

The history is read key by key, so the cost depends on the prefix, and not on how much else has been
written meanwhile. A key that existed at neither revision is not found, and has no effect on them.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import NamedTuple

from msgspec.structs import replace

from kvorum.errors import Compacted, FutureRevision
from kvorum.mvcc.history.history_sources import PageLimits
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import AuthorKind, KeyRange, Record, prefix_range, single_key
from kvorum.schemas.verdicts import ListedChangeset, is_record
from kvorum.util.text import printable

CHANGESETS_MAX = 20
"""Of more changesets, the oldest are listed, because the first one has caused the rejection."""
KEYS_MAX = 100_000
"""A prefix with more keys gets no list."""
WRITES_MAX = 1000
"""The most writes of one key that are examined."""
_NAMED_KEYS_MAX = 3
_PAGE = PageLimits(count=256, size_bytes=1 << 20, value_bytes_max=0)
_STEP_WRITES = 1000


class RecentChangesets(NamedTuple):
    """Changesets, newest first. ``is_complete`` says that no other has written in that span."""

    listed: list[ListedChangeset]
    is_complete: bool


UNKNOWN = RecentChangesets([], is_complete=False)


class _TooLarge(Exception):
    """The prefix has more than ``KEYS_MAX`` keys."""


async def find_changesets(
    machine: StateMachine, prefix: str, after: int, until: int, may_read: Callable[[KeyRange], bool]
) -> RecentChangesets:
    """Return the changesets in (``after``, ``until``], as far as the caller may read their keys."""
    found: dict[int, ListedChangeset] = {}
    is_complete = True
    examined = 0
    try:
        for key in await _written_keys(machine, prefix_range(prefix.encode()), after, until):
            if may_read(single_key(key)):
                writes = _add_writes(found, machine, key, after, until)
                is_complete &= writes < WRITES_MAX
                examined += writes
            else:
                is_complete = False
            if (examined := examined + 1) >= _STEP_WRITES:
                examined = 0
                await asyncio.sleep(0)
    except Compacted, FutureRevision, _TooLarge:
        return UNKNOWN
    listed = [found[number] for number in reversed(sorted(found)[:CHANGESETS_MAX])]
    return RecentChangesets(listed, is_complete and len(found) <= CHANGESETS_MAX)


async def _written_keys(
    machine: StateMachine, keys: KeyRange, after: int, until: int
) -> list[bytes]:
    """Return the keys that were put or deleted between two revisions, in order."""
    written = {key async for key, _ in _keys_at(machine, keys, after)}
    async for key, record in _keys_at(machine, keys, until):
        if record.mod_revision > after:
            written.add(key)
        else:
            written.discard(key)
    return sorted(written)


async def _keys_at(
    machine: StateMachine, keys: KeyRange, revision: int
) -> AsyncIterator[tuple[bytes, Record]]:
    first = b""
    count = 0
    while True:
        page = machine.history_of(keys).keys_at(revision, _PAGE, first)
        for key, record in page.items:
            if not is_record(key.decode(errors="replace")):
                yield key, record
        if (count := count + len(page.items)) > KEYS_MAX:
            raise _TooLarge
        if not page.more or page.last is None:
            return
        first = page.last + b"\0"
        await asyncio.sleep(0)


def _add_writes(
    found: dict[int, ListedChangeset], machine: StateMachine, key: bytes, after: int, until: int
) -> int:
    """Count a key in each changeset that has written it. Return the number of its writes."""
    history = machine.history_of(single_key(key))
    if after < history.oldest_revision:
        raise Compacted("compacted meanwhile", oldest_revision=history.oldest_revision)
    changes = history.changes_of_key(until + 1, 2)  # Most keys have one write in the span.
    if changes and changes[-1].revision > after:
        changes = history.changes_of_key(until + 1, WRITES_MAX)
    writes = [change for change in changes if change.revision > after]
    name = printable(key.decode(errors="replace"))
    counted = set()
    for write in writes:
        label = history.labels.find(write.revision)
        if (number := label.changeset or write.revision) in counted:
            continue
        counted.add(number)
        if (entry := found.get(number)) is None:
            author = write.attribution and write.attribution.author
            user = author.name if author and author.kind is AuthorKind.USER else ""
            entry = ListedChangeset(number, [], 0, printable(label.message), printable(user))
        named = [*entry.keys, name][:_NAMED_KEYS_MAX]
        found[number] = replace(entry, keys=named, key_count=entry.key_count + 1)
    return len(writes)
