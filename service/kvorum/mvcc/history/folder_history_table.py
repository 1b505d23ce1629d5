"""The table of the folders' own histories (:mod:`kvorum.mvcc.history.folder_histories`).

A :class:`DefaultStartBlock` comes first. Each history is then stored as a :class:`FolderBlock`,
followed by its rows and labels as in a retained history, and by the changesets that start in it.
The histories are in the order of their folders. Backups have none of this.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from kvorum.mvcc.folders import folder_of
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.hashing import PRIME
from kvorum.mvcc.head import Head
from kvorum.mvcc.history.attribution_table import ATTRIBUTIONS, LabelBlock
from kvorum.mvcc.history.folder_histories import FolderHistories
from kvorum.mvcc.history.folder_history import FolderHistory, started_total
from kvorum.mvcc.history.row_blocks import (
    ChargedBlock,
    RetainedBlock,
    RowsLoader,
    row_blocks,
)
from kvorum.mvcc.history.structs import PrefixHistoryView, StartedView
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


class DefaultStartBlock(Row, frozen=True, tag=31):
    """The start of the folders without a history, and the revision at which level 12 began."""

    default_start: Start
    charged_after: Count


class FolderBlock(Row, frozen=True, tag=32):
    folder: bytes
    start: Start


class StartedBlock(Row, frozen=True, tag=33):
    """The changesets whose first change is in the history of the last :class:`FolderBlock`.

    ``changesets`` is sorted. ``writes`` has the number of each one's writes to other folders
    (:mod:`.folder_history`).
    """

    changesets: Sequence[Count]
    writes: Sequence[Count]


class _FolderHistories(Table[FolderHistories]):
    blocks = frozendict.fromkeys(
        (DefaultStartBlock, FolderBlock, RetainedBlock, ChargedBlock, LabelBlock, StartedBlock),
        TEAMS_LEVEL,
    )

    def create(self) -> FolderHistories:
        return FolderHistories()

    def digests(self, state: State) -> Sequence[int]:
        if state[self].default_start is None:
            return []
        return [state[self].digest, state[ATTRIBUTIONS].charged_after]

    def freeze(self, state: State) -> Frozen:
        histories = state[self]
        if histories.default_start is None:
            return Frozen()
        ordered = histories.in_order()
        require_intact(all(history.has_intact_head for history in ordered), _PART)
        first = DefaultStartBlock(histories.default_start, state[ATTRIBUTIONS].charged_after)
        return Frozen(past=_blocks(first, [(each.view(), each.started.view()) for each in ordered]))

    def load(self, state: State, head: Head) -> Loader:
        return _FoldersLoader(state, head)

    def forget(self, state: State, key: bytes) -> None:
        state[self].forget(key)

    def for_backup(self, state: State) -> FolderHistories:
        return FolderHistories()

    def drain(self, state: State) -> Iterator[None]:
        return state[self].drain()


FOLDER_HISTORIES: Final = _FolderHistories()


def _blocks(
    first: DefaultStartBlock, views: Sequence[tuple[PrefixHistoryView, StartedView]]
) -> Iterator[Row]:
    yield first
    for view, started in views:
        yield FolderBlock(view.declaration.prefix, view.start)
        yield from row_blocks(view)
        require_intact(
            started_total(started.changesets, started.writes) % PRIME == started.digest, _PART
        )
        for start in range(0, len(started.changesets), BLOCK_ITEMS):
            part = slice(start, start + BLOCK_ITEMS)
            yield StartedBlock(list(started.changesets[part]), list(started.writes[part]))


class _FoldersLoader:
    def __init__(self, state: State, head: Head) -> None:
        self._state = state
        self._head = head
        self._default_start: Start | None = None
        self._histories: list[FolderHistory] = []
        self._authors: dict[Author, Author] = {}
        self._rows: RowsLoader | None = None  # of the last history

    def add(
        self,
        block: DefaultStartBlock
        | FolderBlock
        | RetainedBlock
        | ChargedBlock
        | LabelBlock
        | StartedBlock,
    ) -> None:
        if isinstance(block, DefaultStartBlock):
            if block.default_start.revision > self._head.revision:
                raise ValueError("the histories of folders start at a future revision")
            self._default_start = block.default_start
            self._state[ATTRIBUTIONS].charged_after = block.charged_after
        elif isinstance(block, FolderBlock):
            self._add_history(block)
        elif self._rows is None:
            raise ValueError("the changes of a folder come before its name")
        elif isinstance(block, StartedBlock):
            self._add_started(self._histories[-1], block)
        else:
            self._rows.add(block)

    def finish(self) -> None:
        self._state[FOLDER_HISTORIES] = FolderHistories(self._default_start, self._histories)
        attributions = self._state[ATTRIBUTIONS]
        after = max(attributions.charged_after, self._head.compacted_revision)
        labelled = attributions.labels.view(after).rows
        charges = [(revision, attributions.message_bytes(revision)) for revision, _ in labelled]
        self._state[STORE].charge_loaded(charges)

    def _add_history(self, block: FolderBlock) -> None:
        folder = block.folder
        is_in_order = not self._histories or self._histories[-1].folder < folder
        if self._default_start is None or not is_in_order or folder_of(folder) != folder:
            raise ValueError("folders are invalid or not in order")
        if block.start.revision > self._head.revision:
            raise ValueError("a folder's history starts at a future revision")
        self._histories.append(FolderHistory(folder, block.start))
        self._rows = RowsLoader(self._histories[-1], self._head.compacted_revision, self._authors)

    def _add_started(self, history: FolderHistory, block: StartedBlock) -> None:
        for changeset, writes in zip(block.changesets, block.writes, strict=True):
            after = max(history.started.newest, history.start.revision)
            if not after < changeset <= self._head.compacted_revision:
                raise ValueError("a folder's changesets are not in order")
            history.started.add(changeset, writes)
