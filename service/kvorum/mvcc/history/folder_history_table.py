"""The table of the folders' own histories (:mod:`kvorum.mvcc.history.folder_histories`).

A :class:`FloorBlock` comes first. Each history is then stored as a :class:`FolderBlock`, followed
by its rows and labels as in a retained history, and by the changesets that start in it. The
histories are in the order of their folders. Backups have none of this.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from kvorum.mvcc.folders import folder_of
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.hashing import PRIME
from kvorum.mvcc.head import Head
from kvorum.mvcc.history.attribution_table import ATTRIBUTIONS, LabelBlock
from kvorum.mvcc.history.folder_histories import FolderHistories
from kvorum.mvcc.history.folder_history import FolderTable, HomesView, homes_total
from kvorum.mvcc.history.prefix_history import TableView
from kvorum.mvcc.history.row_blocks import (
    ChargedBlock,
    RetainedBlock,
    RowsLoader,
    row_blocks,
)
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.table import (
    BLOCK_ITEMS,
    Count,
    Frozen,
    Loader,
    State,
    Table,
    require_intact,
)
from kvorum.mvcc.types import Author, Row, Start

_PART: Final = "folder histories"


class FloorBlock(Row, frozen=True, tag=31):
    """The start of the folders without a table, and the revision at which format level 12 began."""

    floor: Start
    charged_after: Count


class FolderBlock(Row, frozen=True, tag=32):
    folder: bytes
    start: Start


class HomesBlock(Row, frozen=True, tag=33):
    """Changesets that start in the preceding history, sorted, and their parts in other folders."""

    changesets: Sequence[Count]
    parts: Sequence[Count]


class _FolderHistories(Table[FolderHistories]):
    blocks = frozendict.fromkeys(
        (FloorBlock, FolderBlock, RetainedBlock, ChargedBlock, LabelBlock, HomesBlock), TEAMS_LEVEL
    )

    def create(self) -> FolderHistories:
        return FolderHistories()

    def digests(self, state: State) -> Sequence[int]:
        if state[self].floor is None:
            return []
        return [state[self].digest, state[ATTRIBUTIONS].charged_after]

    def freeze(self, state: State) -> Frozen:
        histories = state[self]
        if histories.floor is None:
            return Frozen()
        tables = histories.in_order()
        require_intact(all(table.has_intact_head for table in tables), _PART)
        first = FloorBlock(histories.floor, state[ATTRIBUTIONS].charged_after)
        return Frozen(past=_blocks(first, [(each.view(), each.homes.view()) for each in tables]))

    def load(self, state: State, head: Head) -> Loader:
        return _FoldersLoader(state, head)

    def for_backup(self, state: State) -> FolderHistories:
        return FolderHistories()

    def drain(self, state: State) -> Iterator[None]:
        return state[self].drain()


FOLDER_HISTORIES: Final = _FolderHistories()


def _blocks(first: FloorBlock, views: Sequence[tuple[TableView, HomesView]]) -> Iterator[Row]:
    yield first
    for view, homes in views:
        yield FolderBlock(view.declaration.prefix, view.start)
        yield from row_blocks(view)
        require_intact(homes_total(homes.changesets, homes.parts) % PRIME == homes.digest, _PART)
        for start in range(0, len(homes.changesets), BLOCK_ITEMS):
            part = slice(start, start + BLOCK_ITEMS)
            yield HomesBlock(list(homes.changesets[part]), list(homes.parts[part]))


class _FoldersLoader:
    def __init__(self, state: State, head: Head) -> None:
        self._state = state
        self._head = head
        self._floor: Start | None = None
        self._tables: list[FolderTable] = []
        self._authors: dict[Author, Author] = {}
        self._rows: RowsLoader | None = None  # of the last table

    def add(
        self,
        block: FloorBlock | FolderBlock | RetainedBlock | ChargedBlock | LabelBlock | HomesBlock,
    ) -> None:
        if isinstance(block, FloorBlock):
            if block.floor.revision > self._head.revision:
                raise ValueError("the histories of folders start at a future revision")
            self._floor = block.floor
            self._state[ATTRIBUTIONS].charged_after = block.charged_after
        elif isinstance(block, FolderBlock):
            self._add_table(block)
        elif self._rows is None:
            raise ValueError("the changes of a folder come before its name")
        elif isinstance(block, HomesBlock):
            self._add_homes(self._tables[-1], block)
        else:
            self._rows.add(block)

    def finish(self) -> None:
        self._state[FOLDER_HISTORIES] = FolderHistories(self._floor, self._tables)
        runs = self._state[ATTRIBUTIONS]
        labelled = runs.labels.view(max(runs.charged_after, self._head.compacted_revision)).rows
        self._state[STORE].charge_loaded([(at, runs.message_bytes(at)) for at, _ in labelled])

    def _add_table(self, block: FolderBlock) -> None:
        folder = block.folder
        is_in_order = not self._tables or self._tables[-1].folder < folder
        if self._floor is None or not is_in_order or folder_of(folder) != folder:
            raise ValueError("folders are invalid or not in order")
        if block.start.revision > self._head.revision:
            raise ValueError("a folder's history starts at a future revision")
        self._tables.append(FolderTable(folder, block.start))
        self._rows = RowsLoader(self._tables[-1], self._head.compacted_revision, self._authors)

    def _add_homes(self, table: FolderTable, block: HomesBlock) -> None:
        for changeset, parts in zip(block.changesets, block.parts, strict=True):
            after = max(table.homes.newest, table.start.revision)
            if not after < changeset <= self._head.compacted_revision:
                raise ValueError("a folder's changesets are not in order")
            table.homes.add(changeset, parts)
