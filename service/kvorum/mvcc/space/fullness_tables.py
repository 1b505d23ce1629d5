"""The two tables that make a store reject writes: its full state, and the NOSPACE alarms."""

from collections.abc import Sequence
from typing import Final
from zlib import crc32

from msgspec import Struct, field, msgpack

from kvorum.mvcc.commands import SetAlarm
from kvorum.mvcc.format_level import ALARMS_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.head import Head
from kvorum.mvcc.space.reserve import Reserve, Share
from kvorum.mvcc.table import AdmitBudget, Count, EachBlock, Frozen, Loader, State, Table
from kvorum.mvcc.types import Row


class Fullness(Struct):
    """Whether a write has reached the quota, and the store has not been relieved since."""

    is_full: bool = False
    reserve: Reserve = field(default_factory=Reserve)

    def relieve(self) -> None:
        self.is_full = False
        self.reserve = Reserve()


class ReserveBlock(Row, frozen=True, tag=21):
    """The shares of the reserve. It is present only if there are any."""

    shares: Sequence[Share]


class _Fullness(Table[Fullness]):
    """The snapshot's head has the flag."""

    blocks = frozendict({ReserveBlock: TEAMS_LEVEL})
    hash_position = 3

    def create(self) -> Fullness:
        return Fullness()

    def digests(self, state: State) -> Sequence[int]:
        is_full, shares = state[self].is_full, state[self].reserve.shares
        return [is_full, crc32(msgpack.encode(shares))] if shares else [is_full]

    def freeze(self, state: State) -> Frozen:
        shares = state[self].reserve.shares
        return Frozen([ReserveBlock(shares)] if shares else ())

    def load(self, state: State, head: Head) -> Loader:
        def add(block: ReserveBlock) -> None:
            state[self].reserve = Reserve(block.shares)

        state[self].is_full = head.is_full
        return EachBlock(add)

    def forget(self, state: State, key: bytes) -> None:
        """Do nothing: this table stores no values of keys."""


class AlarmBlock(Row, frozen=True, tag=6):
    """The members that have an alarm, sorted. It is present only if there are any."""

    members: Sequence[Count]


class _Alarms(Table[set[int]]):
    blocks = frozendict({AlarmBlock: ALARMS_LEVEL})
    commands = (SetAlarm,)
    hash_position = 8

    def create(self) -> set[int]:
        return set()

    def digests(self, state: State) -> Sequence[int]:
        return sorted(state[self])

    def freeze(self, state: State) -> Frozen:
        return Frozen([AlarmBlock(sorted(state[self]))] if state[self] else ())

    def load(self, state: State, head: Head) -> Loader:
        return EachBlock(lambda block: state[self].update(block.members))

    def forget(self, state: State, key: bytes) -> None:
        """Do nothing: this table stores no values of keys."""

    def for_backup(self, state: State) -> set[int]:
        return set()

    def execute(self, state: State, command: SetAlarm, admit_budget: AdmitBudget) -> int:
        alarms = state[self]
        if command.is_on == (command.member in alarms):
            return 0
        alarms.symmetric_difference_update((command.member,))
        return 1


FULLNESS: Final = _Fullness()
ALARMS: Final = _Alarms()
