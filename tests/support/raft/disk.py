"""The disk of a model node: its log, its snapshot, and the single save in progress.

Recovery follows ``kvorum.storage``. It loads the newest snapshot, and keeps the entries after it
only if the log is known to lead up to that snapshot.
"""

from collections.abc import Sequence

from msgspec import Struct

from kvorum.raft.membership import EMPTY_MEMBERSHIP, Membership
from kvorum.raft.messages import Save, Snapshot
from kvorum.raft.types import ORIGIN, Entry, EntryId, HardState, Index

CHUNK_BYTES = 2
SNAPSHOT_BYTES = 5
"""A size at which a model snapshot takes three chunks, the last one shorter."""


class Recovered(Struct, frozen=True):
    """The durable state from which a core restarts."""

    hard_state: HardState
    membership: Membership
    base: EntryId
    entries: Sequence[Entry]

    @property
    def last_index(self) -> Index:
        return Index(self.base.index + len(self.entries))

    def holds(self, entry: EntryId) -> bool:
        """Return whether the entry is in the log or covered by the snapshot."""
        at = entry.index - self.base.index
        return at <= 0 or (at <= len(self.entries) and self.entries[at - 1].id == entry)


class Disk:
    """A node's durable state. ``founding`` is the membership before the first entry."""

    def __init__(
        self,
        hard_state: HardState,
        entries: Sequence[Entry],
        founding: Membership = EMPTY_MEMBERSHIP,
    ) -> None:
        self.hard_state = hard_state
        self.entries = list(entries)
        self.founding = founding
        self.base = ORIGIN  # The entry that precedes ``entries``.
        self.snapshot: Snapshot | None = None
        self.part: tuple[Snapshot, int] | None = None  # A partial snapshot and its size so far.
        self.writing: Save | None = None
        self.slow = False

    # --- the log -----------------------------------------------------------------------

    def begin(self, save: Save) -> None:
        assert self.writing is None, "one save at a time"
        self.writing = save

    def finish(self) -> Save:
        save = self.writing
        assert save is not None, "nothing is being written"
        self.store(save, len(save.entries))
        self.writing = None
        return save

    def crash(self, stored: int | None) -> None:
        """Cut the power. Keep ``stored`` entries of a save in progress, or nothing if None."""
        if self.writing is not None and stored is not None:
            self.store(self.writing, min(stored, len(self.writing.entries)))
        self.writing = None

    def store(self, save: Save, count: int) -> None:
        entries = save.entries[:count]
        if save.base is not None:
            self.base, self.entries = save.base, []
        if entries:
            at = entries[0].index - self.base.index - 1
            assert 0 <= at <= len(self.entries), "a log has no holes"
            del self.entries[at:]
            self.entries += entries
        last_index = self.base.index + len(self.entries)
        assert save.hard_state.commit <= last_index, "a hint is true of any part of its save"
        self.hard_state = save.hard_state

    # --- recovery ------------------------------------------------------------------------

    def recover(self) -> Recovered:
        """Return the state that a restart would recover, without changing the disk."""
        if self.snapshot is None:
            assert self.base == ORIGIN, "a log that starts later needs its snapshot"
            return Recovered(self.hard_state, self.founding, ORIGIN, tuple(self.entries))
        last = self.snapshot.last
        behind = last.index - self.base.index
        assert behind >= 0, "a log does not start after the newest snapshot"
        leads_there = self.base == last or (
            behind <= len(self.entries) and behind > 0 and self.entries[behind - 1].id == last
        )
        kept = tuple(self.entries[behind:]) if leads_there else ()
        return Recovered(self.hard_state, self.snapshot.membership, last, kept)

    def restart(self) -> Recovered:
        """Recover, and discard the log entries that recovery did not keep."""
        found = self.recover()
        self.base, self.entries = found.base, list(found.entries)
        return found

    # --- snapshots -----------------------------------------------------------------------

    def keep(self, snapshot: Snapshot) -> None:
        """Make a complete snapshot the newest one, and discard any partial one."""
        self.snapshot = snapshot
        self.part = None

    def received(self, snapshot: Snapshot) -> int:
        """Return how many bytes of the snapshot are stored, discarding any other partial one."""
        if self.part is None or self.part[0] != snapshot:
            self.part = (snapshot, 0)
        return self.part[1]

    def receive(self, snapshot: Snapshot, offset: int, size_bytes: int) -> int:
        """Store a chunk if it starts at the current end, and return the bytes now stored."""
        have = self.received(snapshot)
        if offset == have:
            have += size_bytes
            self.part = (snapshot, have)
        return have
