"""The table of retained histories (:mod:`kvorum.mvcc.history.retention`).

Each history is stored as a :class:`PrefixBlock`, followed by its rows, its labels and its partial
changesets. The histories are in the order of their prefixes.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from kvorum.mvcc.commands import RemoveRetention, SetRetention
from kvorum.mvcc.format_level import CHANGESETS_LEVEL, RETENTION_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.head import Head, declarations_in
from kvorum.mvcc.history.attribution_table import LabelBlock
from kvorum.mvcc.history.changesets import partial_digest
from kvorum.mvcc.history.prefix_history import PrefixHistory
from kvorum.mvcc.history.retention import Retention, restored_retention
from kvorum.mvcc.history.row_blocks import ChargedBlock, RetainedBlock, RowsLoader, row_blocks
from kvorum.mvcc.history.structs import PartialView, PrefixHistoryView
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.space.declaration_table import declare_histories
from kvorum.mvcc.table import (
    BLOCK_ITEMS,
    AdmitBudget,
    Count,
    Frozen,
    Loader,
    State,
    Table,
    require_intact,
)
from kvorum.mvcc.types import (
    NO_ROOM_FOR_BUDGET_MESSAGE,
    PREFIX_MISSING_MESSAGE,
    Author,
    CommandRejected,
    RetentionDeclaration,
    Row,
    Start,
    Status,
    prefix_range,
)


class PrefixBlock(Row, frozen=True, tag=11):
    declaration: RetentionDeclaration
    start: Start


class PartialBlock(Row, frozen=True, tag=15):
    """Partial changesets of the preceding history, sorted."""

    until: Count
    numbers: Sequence[Count]


class _Retention(Table[Retention]):
    """A backup below format level 10 has only the declarations, which it stores as members."""

    blocks = frozendict(
        {
            PrefixBlock: RETENTION_LEVEL,
            RetainedBlock: RETENTION_LEVEL,
            ChargedBlock: TEAMS_LEVEL,
            LabelBlock: CHANGESETS_LEVEL,
            PartialBlock: CHANGESETS_LEVEL,
        }
    )
    commands = (SetRetention, RemoveRetention)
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
            loader.histories = restored_retention(
                declarations, head.revision, head.time_ms
            ).histories
        return loader

    def forget(self, state: State, key: bytes) -> None:
        state[self].forget(key)

    def for_backup(self, state: State) -> Retention:
        """Return the histories, or below format level 12 only their declarations."""
        verify_declarations(state[self])
        if state.level >= TEAMS_LEVEL:
            return state[self]
        return restored_retention(state[self].declarations, state[STORE].revision, state.time_ms)

    def for_new_cluster(self, state: State) -> Retention:
        if state[self].histories:
            state.level = max(state.level, RETENTION_LEVEL)
        declare_histories(state, state[self].declarations)
        return self.for_backup(state)

    def execute(
        self, state: State, command: SetRetention | RemoveRetention, admit_budget: AdmitBudget
    ) -> int:
        retention, store = state[self], state[STORE]
        if isinstance(command, SetRetention):
            if conflict := retention.conflict(command.prefix):
                raise CommandRejected(Status.CONFLICT, conflict)
            declaration = retention.declaration_after(command)
            admit_budget(retention.growth_bytes(declaration), NO_ROOM_FOR_BUDGET_MESSAGE)
            retention.declare(declaration, store.revision, state.time_ms)
            declare_histories(state, retention.declarations)
        else:
            history = retention.named(command.prefix)
            if history is None:
                raise CommandRejected(Status.KEY_NOT_FOUND, PREFIX_MISSING_MESSAGE)
            retention.remove(history)
            declare_histories(state, retention.declarations)
        return 0

    def upgrade(self, state: State, former_level: int) -> None:
        if former_level < CHANGESETS_LEVEL <= state.level:
            state[self].start_changesets(state[STORE].revision)
        declare_histories(state, state[self].declarations)

    def drain(self, state: State) -> Iterator[None]:
        return state[self].drain()


RETENTION: Final = _Retention()


def _blocks(views: Sequence[PrefixHistoryView]) -> Iterator[Row]:
    for view in views:
        yield PrefixBlock(view.declaration, view.start)
        yield from row_blocks(view)
        yield from _partial_blocks(view.partial)


def _partial_blocks(view: PartialView) -> Iterator[PartialBlock]:
    verify_partial(view)
    if view.until or view.numbers:
        for first in range(0, max(1, len(view.numbers)), BLOCK_ITEMS):
            yield PartialBlock(view.until, list(view.numbers[first : first + BLOCK_ITEMS]))


def verify_partial(view: PartialView) -> None:
    """Raise ``StateDamaged`` unless a retained history's partial changesets have their hash."""
    require_intact(partial_digest(view.until, sum(view.numbers)) == view.digest, "changesets")


def verify_declarations(retention: Retention) -> None:
    """Raise ``StateDamaged`` unless each history's declaration and start have their hash."""
    is_intact = all(history.has_intact_head for history in retention.histories)
    require_intact(is_intact, "retention declarations")


class _RetentionLoader:
    def __init__(self, state: State, revision: int) -> None:
        self._state = state
        self._revision = revision
        self.histories: list[PrefixHistory] = []
        self._authors: dict[Author, Author] = {}  # Equal ones are shared.
        self._rows: RowsLoader | None = None  # of the last history

    def add(
        self, block: PrefixBlock | RetainedBlock | ChargedBlock | LabelBlock | PartialBlock
    ) -> None:
        if isinstance(block, PrefixBlock):
            self._add_history(block)
        elif self._rows is None:
            raise ValueError("retained changes come before their declaration")
        elif isinstance(block, PartialBlock):
            self._add_partial(self.histories[-1], block)
        else:
            self._rows.add(block)

    def finish(self) -> None:
        self._state[RETENTION] = Retention(self.histories)

    def _add_partial(self, history: PrefixHistory, block: PartialBlock) -> None:
        history.partial.until = block.until
        for number in block.numbers:
            if number > self._revision:
                raise ValueError("a partial changeset is in the future")
            history.mark_partial(number)

    def _add_history(self, block: PrefixBlock) -> None:
        prefix = block.declaration.prefix
        taken = prefix_range(self.histories[-1].declaration.prefix).end if self.histories else b""
        if taken is None or prefix < taken or prefix_range(prefix).end is None:
            raise ValueError("declared prefixes overlap or are not in order")
        if block.start.revision > self._revision:
            raise ValueError("a retained history starts at a future revision")
        self.histories.append(PrefixHistory(block.declaration, block.start))
        self._rows = RowsLoader(self.histories[-1], self._revision, self._authors)
