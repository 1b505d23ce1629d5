"""The in-memory Raft log.

The log holds the entries after ``base``, the last entry that was compacted (§5.1), and tracks three
positions::

    base <= applied <= commit <= last_index
    base <= stable <= last_index

``applied`` is the last entry that was handed to the state machine, ``commit`` is the last one known
to be committed, and ``stable`` is the last one on this node's disk. ``commit`` can exceed
``stable``, because a majority of other nodes may store an entry before this node does (§10.2.1).
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from operator import attrgetter
from typing import Final

from kvorum.raft.types import ORIGIN, Entry, EntryId, Index, Term

_term_of = attrgetter("term")

FREED_MAX = 4096
"""The number of dropped entries that are freed at a time. This takes less than a millisecond."""

ENTRY_OVERHEAD_BYTES: Final = 32
"""The approximate size of an entry on the wire or on disk, excluding its data."""

ENTRY_MEMORY_BYTES: Final = 128
"""The approximate size of an entry in memory, excluding its data."""


def data_bytes(entries: Iterable[Entry]) -> int:
    size_bytes = 0
    for entry in entries:
        size_bytes += len(entry.data)
    return size_bytes


def memory_of(entries: Sequence[Entry]) -> int:
    """Return the approximate memory use of ``entries`` in bytes."""
    return data_bytes(entries) + len(entries) * ENTRY_MEMORY_BYTES


class RaftLog:
    """A sequence of entries. Entry ``i`` is stored at ``_entries[i - 1 - base.index]``."""

    def __init__(self, entries: Sequence[Entry], commit: Index, base: EntryId = ORIGIN) -> None:
        """Create a log from the entries on disk, which must directly follow ``base``."""
        self._entries = list(entries)
        self.dropped: list[Entry] = []  # freed gradually by free_dropped()
        self.memory_bytes = memory_of(entries)  # excludes dropped entries
        self._set_base(base)
        self.last_index = Index(base.index + len(entries))
        assert not entries or entries[0].index == base.index + 1, "entries must follow the base"
        assert commit <= self.last_index, "recovery verifies the commit hint"
        self.commit = max(commit, base.index)
        self.applied = base.index
        self.stable = self.last_index

    def _set_base(self, base: EntryId) -> None:
        self.base = base
        self._offset = base.index  # the number of compacted entries

    @property
    def first_index(self) -> Index:
        """The index of the first entry in memory, or of the next entry if the log is empty."""
        return Index(self._offset + 1)

    @property
    def last(self) -> EntryId:
        """The id of the last entry, or ``base`` if the log is empty."""
        return self._entries[-1].id if self._entries else self.base

    def term_at(self, index: Index) -> Term | None:
        """Return the term at ``index``, or None if it is below ``base`` or beyond the log's end."""
        at = index - self._offset
        if at > 0:
            return self._entries[at - 1].term if index <= self.last_index else None
        return None if at else self.base.term

    def contains(self, entry: EntryId) -> bool:
        """Return whether the log has this index with this term: the consistency check of §3.5."""
        return self.term_at(entry.index) == entry.term

    def slice(self, first: Index, bytes_max: int) -> tuple[Entry, ...]:
        """Return entries from index ``first``, limited to ``bytes_max`` in total.

        The first entry is returned even if it exceeds the limit. ``first`` must be above ``base``.
        """
        start = first - 1 - self._offset
        assert start >= 0, "the entries have been compacted"
        if first >= self.last_index:
            return tuple(self._entries[start:])
        end, size = start, 0
        while end < len(self._entries):
            size += len(self._entries[end].data) + ENTRY_OVERHEAD_BYTES
            if size > bytes_max and end > start:
                break
            end += 1
        return tuple(self._entries[start:end])

    def page(self, first: Index, limit: int) -> Sequence[Entry]:
        """Return up to ``limit`` entries from index ``first``, skipping compacted ones."""
        start = max(first - 1 - self._offset, 0)
        return self._entries[start : start + limit]

    def size_bytes(self, first: Index) -> int:
        """Return the total data size of the entries in memory from index ``first``."""
        start = max(first - 1 - self._offset, 0)
        return data_bytes(self._entries[start:])

    # --- Appending --------------------------------------------------------------------

    def append(self, entry: Entry) -> None:
        """Add an entry at the end of the log."""
        assert entry.index == self.last_index + 1, "the log has no gaps"
        self._entries.append(entry)
        self.last_index = entry.index
        self.memory_bytes += len(entry.data) + ENTRY_MEMORY_BYTES

    def splice(self, prev: Index, entries: Sequence[Entry]) -> Index | None:
        """Add the leader's ``entries`` after index ``prev``, replacing conflicting ones (§3.5).

        The caller must have checked that the logs match at ``prev``. The log is only truncated at
        an entry with a different term, so a delayed message cannot remove entries that a later
        message added. Returns the index of the first removed entry, or None if none was removed.
        """
        assert prev >= self._offset, "compacted entries cannot be replaced"
        assert prev <= self.last_index, "the consistency check has found the previous entry"
        removed = None
        for entry in entries:
            if entry.index <= self.last_index:
                if self.term_at(entry.index) == entry.term:
                    continue
                self._truncate(entry.index)
                removed = entry.index
            self.append(entry)
        return removed

    def _truncate(self, first: Index) -> None:
        """Remove the entries from index ``first`` on."""
        assert first > self.commit, (
            f"the leader replaces entry {first}, which was committed here (§3.6.3): "
            "other nodes have lost what they acknowledged. Keep this data directory: it "
            "may be the only one that has it"
        )
        start = first - 1 - self._offset
        self.memory_bytes -= memory_of(self._entries[start:])
        del self._entries[start:]
        self.last_index = Index(first - 1)
        self.stable = min(self.stable, self.last_index)

    # --- Compaction (§5.1) ------------------------------------------------------------

    def compact(self, index: Index) -> None:
        """Drop the entries up to and including ``index``, which must be applied and stable."""
        assert index <= min(self.applied, self.stable), "the entries must be applied and stable"
        term = self.term_at(index)
        assert term is not None, "the index has been compacted"
        count = index - self._offset
        dropped = self._entries[:count]
        self.memory_bytes -= memory_of(dropped)
        self.dropped += dropped
        self._entries = self._entries[count:]
        self._set_base(EntryId(term, index))

    def restart(self, base: EntryId) -> None:
        """Discard all entries and continue after ``base``, the end of an installed snapshot."""
        assert base.index > self.commit, "the snapshot must be ahead of the commit index"
        self.dropped += self._entries
        self._entries = []
        self.memory_bytes = 0
        self._set_base(base)
        self.commit = self.applied = self.stable = self.last_index = base.index

    def free_dropped(self) -> None:
        """Release the memory of some compacted entries; all at once could stall the event loop."""
        del self.dropped[-FREED_MAX:]

    # --- Finding the last matching entry, one term at a time (§3.5) -------------------

    def conflict_at(self, prev: EntryId) -> EntryId:
        """Return the hint that a follower sends when its log does not contain ``prev``.

        The hint is the follower's term at ``prev.index`` and the first index of that term. If the
        log is too short, it is term 0 and ``last_index + 1``.
        """
        term = self.term_at(prev.index)
        if term is None:
            return EntryId(Term(0), Index(self.last_index + 1))
        first = bisect_left(self._entries, term, key=_term_of)
        return EntryId(term, Index(self._offset + first + 1))

    def next_to_try(self, conflict: EntryId) -> Index:
        """Return the next index that the leader should send, given a follower's conflict hint.

        A result at or below ``base`` means that the follower needs a snapshot.
        """
        if not conflict.term:
            return conflict.index  # The follower's log is too short.
        end = Index(self._offset + bisect_right(self._entries, conflict.term, key=_term_of))
        if self.term_at(end) == conflict.term:
            return Index(end + 1)  # The leader's last entry of that term may match.
        # The leader's entries after ``end`` have higher terms than the follower's, and cannot
        # match.
        return min(Index(end + 1), conflict.index)

    # --- Persisting and applying ------------------------------------------------------

    def unstable(self, bytes_max: int) -> tuple[Entry, ...]:
        """Return the next entries that are not on disk yet, up to about ``bytes_max`` bytes."""
        return self.slice(Index(self.stable + 1), bytes_max)

    def saved(self, last: Entry | EntryId) -> None:
        """Mark the entries up to ``last`` as on disk, unless replaced during the write."""
        if last.index > self.stable and self.term_at(last.index) == last.term:
            self.stable = last.index

    def take_committed(self, limit: int, bytes_max: int) -> tuple[Entry, ...]:
        """Return the next committed entries for the state machine, and advance ``applied``.

        At most ``limit`` entries and ``bytes_max`` bytes are returned, but the first entry may
        exceed ``bytes_max``.
        """
        assert self._offset <= self.applied <= self.commit, "only committed entries are applied"
        start = end = self.applied - self._offset
        commit, size = self.commit - self._offset, 0
        while end < commit and end - start < limit:
            size += len(self._entries[end].data)
            if size > bytes_max and end > start:
                break
            end += 1
        self.applied = Index(self._offset + end)
        return tuple(self._entries[start:end])
