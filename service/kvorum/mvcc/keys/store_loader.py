"""Rebuilding the store from the blocks of a snapshot."""

from collections.abc import Sequence
from typing import Final

from kvorum.mvcc.head import Head
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.keys.store_blocks import EventBlock, EventRow, RecordBlock, RowKind
from kvorum.mvcc.leases.live_leases import Leases
from kvorum.mvcc.types import Event, Record

_PRESENT: Final = RowKind.PRESENT
_REPLACED: Final = RowKind.REPLACED


class StoreLoader:
    """Fills an empty store from a snapshot: records in key order, then events oldest first.

    Raises ``ValueError`` for inconsistent data. Equal records are shared, as in a live store: a
    key's record is the same object as in its last event, and each event's previous record is the
    same as in the event before.
    """

    __slots__ = ("_first_may_be_empty", "_head", "_last", "_leases", "_newest", "_recent", "_store")

    def __init__(
        self, store: Store, leases: Leases, head: Head, *, first_may_be_empty: bool
    ) -> None:
        """Create a loader that fills the empty ``store`` and attaches its keys to ``leases``.

        ``first_may_be_empty`` allows revision 1 to have no events.
        """
        self._first_may_be_empty = first_may_be_empty
        self._head = head
        self._store = store
        self._leases = leases
        self._newest = (store.compacted_revision, 0)  # the last event's revision and time
        # Each key's record after its latest event, unless that is the key's current record.
        self._last: dict[bytes, Record | None] = {}
        self._recent = 0  # current records whose event has not been seen yet

    def add(self, block: RecordBlock | EventBlock) -> None:
        if isinstance(block, RecordBlock):
            self._add_records(block.keys, block.records)
        else:
            self._add_events(block.rows)

    def _add_records(self, keys: Sequence[bytes], records: Sequence[Record]) -> None:
        store = self._store
        if self._newest[0] > store.compacted_revision:
            raise ValueError("records come after events")
        if len(keys) != len(records):
            raise ValueError(f"{len(keys)} keys have {len(records)} records")
        store.load(keys, records)
        revision, compacted_revision = store.revision, store.compacted_revision
        for key, record in zip(keys, records, strict=True):
            if record.mod_revision > compacted_revision:
                self._recent += 1
                if record.mod_revision > revision:
                    raise ValueError("a record has a future revision")
            if record.lease:
                self._leases.attach(record.lease, key)

    def _add_events(self, rows: Sequence[EventRow]) -> None:
        if rows:
            self._add_empty_first_revision(rows[0][0])
        store, last = self._store, self._last
        compacted_revision = store.compacted_revision
        newest, newest_ms = self._newest
        for revision, time_ms, key, kind, stored, stored_previous in rows:
            if not (newest <= revision <= newest + 1 and newest_ms <= time_ms <= store.time_ms):
                raise ValueError("events are not in order")
            if not compacted_revision < revision <= store.revision:
                raise ValueError("an event's revision is out of range")
            newest, newest_ms = revision, time_ms
            previous = stored_previous
            if key in last:
                if previous is not None:
                    raise ValueError("an event has a redundant previous record")
                previous = last.pop(key)
            elif previous is not None and previous.mod_revision > compacted_revision:
                raise ValueError("an event replaces a record that is not in the history")
            record = self._record_of(key, revision, kind, stored)
            if not _can_follow(previous, record, revision):
                raise ValueError("an event is inconsistent with the key's previous record")
            store.load_event(Event(revision, key, record, previous), time_ms)
        self._newest = (newest, newest_ms)

    def finish(self) -> None:
        """Check that the restored history matches the restored records, and those the head."""
        if self._store.revision == 1:
            self._add_empty_first_revision(2)
        if self._recent or any(self._last.values()) or self._newest[0] != self._store.revision:
            raise ValueError("history does not lead to the records")
        self._store.compact(self._store.compacted_revision)  # Free any compacted segments.
        found = len(self._store), self._store.size_bytes
        declared = self._head.key_count, self._head.size_bytes
        if found != declared:
            raise ValueError(f"it has {found} keys and bytes, but declares {declared}")

    def _add_empty_first_revision(self, revision: int) -> None:
        """Insert an empty revision 1 if that is allowed and the history starts at revision 2."""
        if revision == 2 and self._newest[0] == 0 and self._first_may_be_empty:
            self._store.add_empty_first_revision()
            self._newest = (1, 0)

    def _record_of(
        self, key: bytes, revision: int, kind: RowKind, stored: Record | None
    ) -> Record | None:
        """Return the record that an event wrote, and remember it if a later event must follow."""
        present = self._store.get(key)
        if present is not None and present.mod_revision < revision:
            raise ValueError("an event is newer than its key's record")
        if (kind is _REPLACED) == (stored is None):
            raise ValueError("an event's record does not match its kind")
        if kind is not _PRESENT:
            self._last[key] = stored
            return stored
        if present is None:
            raise ValueError("an event refers to a missing current record")
        self._recent -= 1
        return present


def _can_follow(previous: Record | None, record: Record | None, revision: int) -> bool:
    if record is None:
        return previous is not None
    if record.mod_revision != revision:
        return False
    if previous is None:
        return record.create_revision == revision and record.version == 1
    is_next = record.version == previous.version + 1
    return is_next and record.create_revision == previous.create_revision
