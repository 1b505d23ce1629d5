"""Reading the shared history in short chunks, each with its size by folder."""

from collections.abc import Container, Generator, Iterator, Sequence
from operator import attrgetter
from typing import Final

from kvorum.mvcc.folders import folder_of
from kvorum.mvcc.history.attribution import Attributions
from kvorum.mvcc.history.event_history import EVENT_BYTES, Entry, event_bytes
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.types import Event

_key_of: Final = attrgetter("key")


class Chunk:
    """The consecutive revisions in (``after``, ``until``] of the shared history.

    A chunk is small enough for one step, unless it consists of a single large revision.

    ``sizes`` maps each folder that the revisions change to the size of its changes. Folders are in
    the order in which they are first changed. A revision's message counts in each of its folders.
    """

    __slots__ = (
        "_attributions",
        "_entries",
        "_last_revisions",
        "_totals",
        "_unsearched",
        "after",
        "sizes",
        "until",
    )

    def __init__(
        self, after: int, entries: list[Entry], totals: list[int], attributions: Attributions
    ) -> None:
        self.after = after
        self.until = after + len(entries)
        self.sizes: dict[bytes, int] = {}
        self._entries = entries
        self._totals = totals
        self._last_revisions: dict[bytes, int] = {}
        self._unsearched = len(entries)
        self._attributions = attributions

    def events_of(self, revision: int) -> list[Event]:
        entry = self._entries[revision - self.after - 1]
        return entry if isinstance(entry, list) else [entry]

    def sizes_after(self, revision: int) -> dict[bytes, int]:
        """Return ``sizes`` without the changes up to ``revision``."""
        if revision <= self.after:
            return self.sizes
        return {} if revision >= self.until else self.measure(revision - self.after)

    def may_delete(self) -> bool:
        """Return False only if no revision deletes a key."""
        return any(isinstance(entry, list) or entry.record is None for entry in self._entries)

    def last_revision_in(self, folders: Container[bytes]) -> int:
        """Return the last revision that changes any of some of this chunk's folders."""
        for position in range(len(self._entries) - 1, 0, -1):
            entry = self._entries[position]
            for event in [entry] if isinstance(entry, Event) else entry:
                if folder_of(event.key) in folders:
                    return self.after + 1 + position
        return self.after + 1

    def last_revision_of(self, folder: bytes) -> int:
        """Like :meth:`last_revision_in` for one folder. All calls share a single search."""
        if len(self.sizes) == 1 or len(self._entries) == 1:
            return self.until
        found = self._last_revisions
        while folder not in found:  # Search backwards, from where the last search has ended.
            self._unsearched -= 1
            entry, revision = self._entries[self._unsearched], self.after + 1 + self._unsearched
            for event in [entry] if isinstance(entry, Event) else entry:
                found.setdefault(folder_of(event.key), revision)
        return found[folder]

    def measure(self, first: int) -> dict[bytes, int]:
        """Return the sizes by folder from the revision at position ``first`` on."""
        entries, totals = self._entries, self._totals
        sizes: dict[bytes, int] = {}
        for position in range(first, len(entries)):
            entry = entries[position]
            if isinstance(entry, list):
                message_bytes = self._attributions.message_bytes(self.after + 1 + position)
                for folder, size_bytes in _add_sizes({}, entry, message_bytes).items():
                    sizes[folder] = sizes.get(folder, 0) + size_bytes
            else:
                folder = folder_of(entry.key)
                sizes[folder] = sizes.get(folder, 0) + totals[position + 1] - totals[position]
        return sizes


def chunks_of(
    store: Store, attributions: Attributions, after: int, until: int
) -> Iterator[Chunk | None]:
    """Yield the revisions in (``after``, ``until``] in chunks, and None when a pause is due."""
    step_keys = store.thresholds.step_keys
    step_bytes, unpaused_bytes = step_keys * EVENT_BYTES, 0
    while after < until:
        if unpaused_bytes >= step_bytes:
            unpaused_bytes = 0
            yield None
        entries, totals = store.history.chunk(after, until, step_bytes)
        chunk, first = Chunk(after, entries, totals, attributions), entries[0]
        if isinstance(first, Event) or len(first) <= step_keys:
            chunk.sizes = chunk.measure(0)
            # A large value takes no longer than a small one.
            has_one_event = len(entries) == 1 and isinstance(first, Event)
            unpaused_bytes += EVENT_BYTES if has_one_event else totals[-1] - totals[0]
        else:  # It exceeds ``step_bytes``, so it is the chunk's only revision.
            message_bytes = attributions.message_bytes(after + 1)
            folder = yield from _sole_folder_in_steps(first, step_keys)
            if folder is not None:
                chunk.sizes = {folder: totals[-1] - totals[0]}
            else:
                for start in range(0, len(first), step_keys):
                    _add_sizes(chunk.sizes, first[start : start + step_keys], message_bytes)
                    yield None
        yield chunk
        after = chunk.until


def _sole_folder_in_steps(
    events: list[Event], step_keys: int
) -> Generator[None, None, bytes | None]:
    """Return the folder of a large revision if it changes only one. That is cheaper than sizes."""
    folder = folder_of(events[0].key)
    for start in range(0, len(events), step_keys):
        if sole_folder(events[start : start + step_keys], step_keys) != folder:
            return None
        yield None
    return folder


def sole_folder(entries: Sequence[Entry], events_max: int) -> bytes | None:
    """Return the folder of some revisions if a quick test shows that they change only one.

    The test gives up at a revision with several events if there are more than ``events_max``.
    """
    first, last = entries[0], entries[-1]
    if not (isinstance(first, list) or isinstance(last, list)):
        folder = folder_of(first.key)
        if first is last:
            return folder
        if not last.key.startswith(folder):
            return None
    has_lists = any(isinstance(entry, list) for entry in entries)
    events = _few_events(entries, events_max) if has_lists else entries
    if not events:
        return None
    keys: list[bytes] = list(map(_key_of, events))
    folder = folder_of(min(keys))
    is_sole = max(keys).startswith(folder) if folder else b"/" not in b"".join(keys)
    return folder if is_sole else None


def _few_events(entries: Sequence[Entry], events_max: int) -> list[Event]:
    """Return the events of some revisions, or none if there are more than ``events_max``."""
    events: list[Event] = []
    for entry in entries:
        if isinstance(entry, Event):
            events.append(entry)
        elif len(events) + len(entry) <= events_max:
            events += entry
        else:
            return []
    return events


def _add_sizes(
    sizes: dict[bytes, int], events: Sequence[Event], message_bytes: int
) -> dict[bytes, int]:
    """Add events of one revision to the sizes of its folders, and return those."""
    for event in events:
        folder = folder_of(event.key)
        sizes[folder] = sizes.get(folder, message_bytes) + event_bytes(event.key, event.previous)
    return sizes
