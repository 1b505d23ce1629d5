"""Rebuilding a state machine from the blocks of a snapshot, and verifying the result."""

from typing import Any

from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.catalog import TABLES, contents_with
from kvorum.mvcc.format_level import decode_level
from kvorum.mvcc.head import Head, decode_head
from kvorum.mvcc.snapshot import decode_block
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.table import State, Table
from kvorum.mvcc.types import Row


class Restore:
    """Builds a state machine from the blocks of a snapshot, which must be added in order.

    Invalid data raises :class:`~kvorum.errors.SnapshotDamaged`, after which this object is
    unusable.
    """

    __slots__ = ("_loading",)

    def __init__(self) -> None:
        self._loading: _Loading | None = None

    def add(self, block: bytes) -> None:
        """Decode the next snapshot block and add its contents to the state being restored.

        This takes a millisecond or two.
        """
        try:
            if self._loading is None:
                self._loading = _Loading(decode_level(block[:1]), decode_head(block))
            else:
                self._loading.add(decode_block(block))
        except ValueError as error:
            raise SnapshotDamaged(f"the state cannot be read: {error}") from error

    def finish(self) -> StateMachine:
        """Verify the snapshot's counts and state hash, and return the restored state machine."""
        if self._loading is None:
            raise SnapshotDamaged("the state is empty")
        try:
            machine = self._loading.finish()
        except ValueError as error:
            raise SnapshotDamaged(f"the state contradicts itself: {error}") from error
        stored_hash = self._loading.head.state_hash
        if machine.state_hash != stored_hash:
            raise SnapshotDamaged(
                f"the state's hash is {machine.state_hash:016x}, but was {stored_hash:016x}"
            )
        return machine


class _Loading:
    """Passes each block to its table's loader. Raises ``ValueError`` for invalid data."""

    def __init__(self, level: int, head: Head) -> None:
        self.head = head
        self._state = State(
            contents=contents_with({}),
            level=level,
            applied_index=head.applied_index,
            time_ms=head.time_ms,
        )
        self._loaders = {table: table.load(self._state, head) for table in TABLES}
        self._table: Table[Any] = TABLES[0]  # that of the last block

    def add(self, block: Row) -> None:
        kind, level = type(block), self._state.level
        if kind not in self._table.blocks:  # Tables may share a type of block.
            self._table = next(table for table in TABLES if kind in table.blocks)
        if level < self._table.blocks[kind]:
            raise ValueError(f"there is a block of type {kind.__name__} at format level {level}")
        self._loaders[self._table].add(block)

    def finish(self) -> StateMachine:
        for loader in self._loaders.values():
            loader.finish()
        state = self._state
        return StateMachine(state.contents, applied_index=state.applied_index, level=state.level)
