"""The snapshot blocks of the rows and labels of one history, of a declared prefix or a folder."""

from collections.abc import Iterator, Sequence

from kvorum.mvcc.hashing import PRIME
from kvorum.mvcc.history.attribution_table import LabelBlock, LabelsLoader, label_blocks
from kvorum.mvcc.history.prefix_history import PrefixHistory, digest_of
from kvorum.mvcc.history.structs import PrefixHistoryView, RetainedChange
from kvorum.mvcc.table import Count, packed, require_intact
from kvorum.mvcc.types import Attribution, Author, Record, Row

RetainedRow = tuple[Count, Count, Count, Attribution | None, bytes, Record | None]
"""A retained change: revision, ordinal, time_ms, attribution, key and previous record."""


class RetainedBlock(Row, frozen=True, tag=12):
    """Rows of the preceding history, oldest first."""

    rows: Sequence[RetainedRow]


class ChargedBlock(Row, frozen=True, tag=30):
    """Replaces a :class:`RetainedBlock` if any of its rows is charged for a message."""

    rows: Sequence[RetainedRow]
    message_bytes: Sequence[Count]


def row_blocks(view: PrefixHistoryView) -> Iterator[Row]:
    """Yield a history's rows and then its labels as blocks, and verify them."""
    for changes in packed((row, _size_of(row)) for row in verified_rows(view)):
        rows = [
            (row.revision, row.ordinal, row.time_ms, row.attribution, row.key, row.previous)
            for row in changes
        ]
        message_bytes = [row.message_bytes for row in changes]
        yield ChargedBlock(rows, message_bytes) if any(message_bytes) else RetainedBlock(rows)
    yield from label_blocks(view.labels)


def _size_of(row: RetainedChange) -> int:
    return len(row.key) + (0 if row.previous is None else len(row.previous.value))


def verified_rows(history: PrefixHistoryView) -> Iterator[RetainedChange]:
    """Yield the rows of a retained history, which must have the hash that the view has."""
    found = 0
    for row in history.rows:
        found += digest_of(row)
        yield row
    require_intact(found % PRIME == history.rows_digest, "retained changes")


class RowsLoader:
    """Fills an empty history whose rows end at ``revision``. Equal ``authors`` are shared."""

    def __init__(
        self, history: PrefixHistory, revision: int, authors: dict[Author, Author]
    ) -> None:
        self._history = history
        self._revision = revision
        self._authors = authors
        self._newest = (history.start.revision + 1, -1)  # the last row's revision and ordinal
        self._labels = LabelsLoader(history.labels, history.start.revision, revision)

    def add(self, block: RetainedBlock | ChargedBlock | LabelBlock) -> None:
        if isinstance(block, LabelBlock):
            self._labels.add(block)
            return
        charges = block.message_bytes if isinstance(block, ChargedBlock) else [0] * len(block.rows)
        for row, message_bytes in zip(block.rows, charges, strict=True):
            self._add_row(row, message_bytes)

    def _add_row(self, row: RetainedRow, message_bytes: int) -> None:
        revision, ordinal, time_ms, attribution, key, previous = row
        position = (revision, ordinal)
        if position <= self._newest or revision > self._revision:
            raise ValueError("retained changes are not in order")
        if not key.startswith(self._history.declaration.prefix):
            raise ValueError("a retained change is outside of its prefix")
        self._newest = position
        if attribution is not None:
            author = self._authors.setdefault(attribution.author, attribution.author)
            attribution = Attribution(attribution.unix_ms, author)
        self._history.add(
            key, previous, position, time_ms, attribution, message_bytes=message_bytes
        )
