"""The table of retained histories (:mod:`kvorum.mvcc.retention`).

Each history is stored as a :class:`TableBlock`, followed by its rows, its labels and its partial
changesets. The histories are in the order of their prefixes.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from kvorum.mvcc.changesets import PartialView, partial_digest
from kvorum.mvcc.commands import ForgetKey, RemoveRetention, RetentionCommand, SetRetention
from kvorum.mvcc.format_level import CHANGESETS_LEVEL, RETENTION_LEVEL
from kvorum.mvcc.hashing import PRIME
from kvorum.mvcc.members import declarations_in
from kvorum.mvcc.retention import Retention, restored_retention
from kvorum.mvcc.retention_table import RetainedChange, RetentionTable, TableView, digest_of
from kvorum.mvcc.tables.attributions import LabelBlock, LabelsLoader, label_blocks
from kvorum.mvcc.tables.interface import (
    BLOCK_ITEMS,
    AdmitBudget,
    Count,
    Frozen,
    Head,
    Loader,
    State,
    Table,
    packed,
    require_intact,
)
from kvorum.mvcc.tables.pins import PINS
from kvorum.mvcc.tables.store import STORE
from kvorum.mvcc.types import (
    NO_ROOM_FOR_BUDGET_MESSAGE,
    PREFIX_MISSING_MESSAGE,
    Attribution,
    Author,
    CommandRejected,
    Declaration,
    Record,
    Row,
    Start,
    Status,
    prefix_range,
)

RetainedRow = tuple[Count, Count, Count, Attribution | None, bytes, Record | None]
"""A retained change: revision, ordinal, time_ms, attribution, key and previous record."""


class TableBlock(Row, frozen=True, tag=11):
    declaration: Declaration
    start: Start


class RetainedBlock(Row, frozen=True, tag=12):
    """Rows of the preceding history, oldest first."""

    rows: Sequence[RetainedRow]


class PartialBlock(Row, frozen=True, tag=15):
    """Partial changesets of the preceding history, sorted."""

    until: Count
    numbers: Sequence[Count]


class _Retention(Table[Retention]):
    """A backup below format level 10 has only the declarations, which it stores as members."""

    blocks = frozendict(
        {
            TableBlock: RETENTION_LEVEL,
            RetainedBlock: RETENTION_LEVEL,
            LabelBlock: CHANGESETS_LEVEL,
            PartialBlock: CHANGESETS_LEVEL,
        }
    )
    commands = (SetRetention, RemoveRetention, ForgetKey)
    hash_position = 10

    def create(self) -> Retention:
        return Retention()

    def digests(self, state: State) -> Sequence[int]:
        return [state[self].digest] if state.level >= RETENTION_LEVEL else []

    def size_bytes(self, state: State) -> int:
        return state[self].reserved_bytes

    def freeze(self, state: State) -> Frozen:
        verify_declarations(state[self])
        views = state[self].views() if state.level >= RETENTION_LEVEL else []
        return Frozen(past=_blocks(views))

    def load(self, state: State, head: Head) -> Loader:
        loader = _RetentionLoader(state, head.revision)
        if state.level < RETENTION_LEVEL:
            declarations = declarations_in(head.members)
            loader.tables = restored_retention(declarations, head.revision, head.time_ms).tables
        return loader

    def for_backup(self, state: State) -> Retention:
        """Return the declarations, each with an empty history."""
        verify_declarations(state[self])
        return restored_retention(state[self].declarations, state[STORE].revision, state.time_ms)

    def for_new_cluster(self, state: State) -> Retention:
        if state[self].tables:
            state.level = max(state.level, RETENTION_LEVEL)
        return self.for_backup(state)

    def execute(self, state: State, command: RetentionCommand, admit_budget: AdmitBudget) -> int:
        retention, store = state[self], state[STORE]
        if isinstance(command, SetRetention):
            if conflict := retention.conflict(command.prefix):
                raise CommandRejected(Status.CONFLICT, conflict)
            declaration = retention.declaration_after(command)
            admit_budget(retention.growth_bytes(declaration), NO_ROOM_FOR_BUDGET_MESSAGE)
            retention.declare(declaration, store.revision, state.time_ms)
        elif isinstance(command, RemoveRetention):
            table = retention.named(command.prefix)
            if table is None:
                raise CommandRejected(Status.KEY_NOT_FOUND, PREFIX_MISSING_MESSAGE)
            retention.remove(table)
        else:
            retention.forget(command.key)
            state[PINS].clear()
            # Mirrors replace their copies after the change, and those events hold the value too.
            store.compact(store.revision)
        return 0

    def upgrade(self, state: State, former_level: int) -> None:
        if former_level < CHANGESETS_LEVEL <= state.level:
            state[self].start_changesets(state[STORE].revision)

    def drain(self, state: State) -> Iterator[None]:
        return state[self].drain()


RETENTION: Final = _Retention()


def _blocks(views: Sequence[TableView]) -> Iterator[Row]:
    for view in views:
        yield TableBlock(view.declaration, view.start)
        yield from map(RetainedBlock, packed(_sized_rows(view)))
        yield from label_blocks(view.labels)
        yield from _partial_blocks(view.partial)


def _partial_blocks(view: PartialView) -> Iterator[PartialBlock]:
    verify_partial(view)
    if view.until or view.numbers:
        for first in range(0, max(1, len(view.numbers)), BLOCK_ITEMS):
            yield PartialBlock(view.until, list(view.numbers[first : first + BLOCK_ITEMS]))


def _sized_rows(table: TableView) -> Iterator[tuple[RetainedRow, int]]:
    """Yield each retained change as a snapshot row, with its size in bytes."""
    for row in verified_rows(table):
        key, previous = row.key, row.previous
        size_bytes = len(key) + (0 if previous is None else len(previous.value))
        yield (row.revision, row.ordinal, row.time_ms, row.attribution, key, previous), size_bytes


def verify_partial(view: PartialView) -> None:
    """Raise ``StateDamaged`` unless a retained history's partial changesets have their hash."""
    require_intact(partial_digest(view.until, sum(view.numbers)) == view.digest, "changesets")


def verified_rows(table: TableView) -> Iterator[RetainedChange]:
    """Yield the rows of a retained history, which must have the hash that the view has."""
    found = 0
    for row in table.rows:
        found += digest_of(row)
        yield row
    require_intact(found % PRIME == table.rows_digest, "retained changes")


def verify_declarations(retention: Retention) -> None:
    """Raise ``StateDamaged`` unless each table's declaration and start have their recorded hash."""
    is_intact = all(table.has_intact_head for table in retention.tables)
    require_intact(is_intact, "retention declarations")


class _RetentionLoader:
    def __init__(self, state: State, revision: int) -> None:
        self._state = state
        self._revision = revision
        self.tables: list[RetentionTable] = []
        self._authors: dict[Author, Author] = {}  # Equal ones are shared.
        self._newest_row = (0, 0)  # its revision and ordinal, in the last table
        self._labels: LabelsLoader | None = None  # of the last table

    def add(self, block: TableBlock | RetainedBlock | LabelBlock | PartialBlock) -> None:
        if isinstance(block, TableBlock):
            self._add_table(block)
        elif self._labels is None:
            raise ValueError("retained changes come before their declaration")
        elif isinstance(block, RetainedBlock):
            self._add_rows(self.tables[-1], block.rows)
        elif isinstance(block, LabelBlock):
            self._labels.add(block)
        else:
            self._add_partial(self.tables[-1], block)

    def finish(self) -> None:
        self._state[RETENTION] = Retention(self.tables)

    def _add_partial(self, table: RetentionTable, block: PartialBlock) -> None:
        table.partial.until = block.until
        for number in block.numbers:
            if number > self._revision:
                raise ValueError("a partial changeset is in the future")
            table.mark_partial(number)

    def _add_table(self, block: TableBlock) -> None:
        prefix = block.declaration.prefix
        taken = prefix_range(self.tables[-1].declaration.prefix).end if self.tables else b""
        if taken is None or prefix < taken or prefix_range(prefix).end is None:
            raise ValueError("declared prefixes overlap or are not in order")
        if block.start.revision > self._revision:
            raise ValueError("a retained history starts at a future revision")
        self.tables.append(RetentionTable(block.declaration, block.start))
        self._newest_row = (block.start.revision + 1, -1)
        self._labels = LabelsLoader(self.tables[-1].labels, block.start.revision, self._revision)

    def _add_rows(self, table: RetentionTable, rows: Sequence[RetainedRow]) -> None:
        for revision, ordinal, time_ms, stored, key, previous in rows:
            position = (revision, ordinal)
            if position <= self._newest_row or revision > self._revision:
                raise ValueError("retained changes are not in order")
            if not key.startswith(table.declaration.prefix):
                raise ValueError("a retained change is outside of its prefix")
            self._newest_row = position
            table.add(key, previous, position, time_ms, self._shared(stored))

    def _shared(self, attribution: Attribution | None) -> Attribution | None:
        if attribution is None:
            return None
        author = self._authors.setdefault(attribution.author, attribution.author)
        return Attribution(attribution.unix_ms, author)
