"""The snapshot blocks of the store: its records in key order, and then its events, oldest first.

Events omit, as nil, records that are stored elsewhere in the snapshot. ``previous`` is included
only if it was written at or before ``compacted_revision``; otherwise it is the record of the key's
preceding event.
"""

from collections.abc import Sequence
from enum import IntEnum

from kvorum.mvcc.table import Count
from kvorum.mvcc.types import Record, Row


class RowKind(IntEnum):
    """How an event is encoded. The numbers are part of the snapshot format."""

    DELETED = 0
    PRESENT = 1  # a put that wrote the key's current record, which is omitted
    REPLACED = 2  # any other put, which includes its record


EventRow = tuple[Count, Count, bytes, RowKind, Record | None, Record | None]
"""An encoded event: revision, time_ms, key, kind, record and previous record."""


class RecordBlock(Row, frozen=True, tag=3):
    keys: Sequence[bytes]
    records: Sequence[Record]


class EventBlock(Row, frozen=True, tag=4):
    rows: Sequence[EventRow]
