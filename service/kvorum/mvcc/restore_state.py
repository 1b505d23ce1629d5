"""A state machine from the blocks of a snapshot, checked as a whole."""

from collections.abc import Sequence
from typing import assert_never

from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.format_level import (
    ALARMS_LEVEL,
    BEGIN_LEVEL,
    CLIENT_ADDRESSES_LEVEL,
    FIRST_LEVEL,
    USERS_LEVEL,
    decode_level,
)
from kvorum.mvcc.introductions import Introductions
from kvorum.mvcc.leases.all_leases import Leases
from kvorum.mvcc.outcome import SUCCESS_MESSAGE, Outcome
from kvorum.mvcc.outcome_table import OutcomeTable
from kvorum.mvcc.restore_store import StoreRestore
from kvorum.mvcc.snapshot import (
    AddressBlock,
    AlarmBlock,
    Block,
    EventBlock,
    Head,
    LeaseBlock,
    OutcomeBlock,
    OutcomeRow,
    RecordBlock,
    UsersBlock,
    decode_block,
    decode_head,
)
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.store.store import Store
from kvorum.mvcc.users.table import UsersTable


class Restore:
    """Takes the blocks of a :class:`~kvorum.mvcc.snapshot.FrozenState` in their order.

    Each raises :class:`~kvorum.errors.SnapshotDamaged` for anything else; of no use then.
    """

    __slots__ = (
        "_alarms",
        "_etcd_addresses",
        "_head",
        "_leases",
        "_level",
        "_newest_id",
        "_newest_index",
        "_outcomes",
        "_store",
        "_users",
    )

    def __init__(self) -> None:
        self._level = FIRST_LEVEL
        self._head: Head | None = None
        self._outcomes = OutcomeTable()
        self._newest_index = 0  # of the outcomes until now
        self._leases = Leases()
        self._newest_id = ""  # of the leases until now
        self._store = StoreRestore(Store(), self._leases)
        self._users = UsersTable()
        self._alarms: Sequence[int] = ()
        self._etcd_addresses: dict[str, str] = {}

    def add(self, block: bytes) -> None:
        """Load one block, in a millisecond or two."""
        try:
            if self._head is None:
                self._level = decode_level(block[:1])
                self._begin(decode_head(block))
            else:
                self._load(decode_block(block))
        except ValueError as error:
            raise SnapshotDamaged(f"the state cannot be read: {error}") from error

    def finish(self) -> StateMachine:
        """The state machine, once every block was added."""
        head = self._head
        if head is None:
            raise SnapshotDamaged("the state is empty")
        try:
            store = self._store.finish()
        except ValueError as error:
            raise SnapshotDamaged(f"the state contradicts itself: {error}") from error
        found = len(store), store.size_bytes, len(self._outcomes), len(self._leases)
        told = head.key_count, head.size_bytes, head.outcome_count, head.lease_count
        if found != told:
            raise SnapshotDamaged(
                f"the state has {found} keys, bytes, outcomes and leases, but tells of {told}"
            )
        machine = StateMachine(
            applied_index=head.applied_index,
            level=self._level,
            store=store,
            outcomes=self._outcomes,
            members=Introductions(head.members, self._etcd_addresses),
            leases=self._leases,
            users=self._users,
            is_full=head.is_full,
            alarms=self._alarms,
        )
        if machine.state_hash != head.state_hash:
            raise SnapshotDamaged(
                f"the state's hash is {machine.state_hash:016x}, but was {head.state_hash:016x}"
            )
        return machine

    def _begin(self, head: Head) -> None:
        self._head = head
        if head.compacted_revision > head.revision:
            raise ValueError("more is forgotten than there was")
        store = Store(compacted_revision=head.compacted_revision)
        store.revision = head.revision
        store.time_ms = head.time_ms
        may_be_empty = self._level >= BEGIN_LEVEL
        self._store = StoreRestore(store, self._leases, first_may_be_empty=may_be_empty)
        self._outcomes = OutcomeTable(now_ms=head.time_ms, forgotten_index=head.forgotten_index)

    def _load(self, block: Block) -> None:
        match block:
            case OutcomeBlock(rows):
                for row in rows:
                    self._add_outcome(row)
            case LeaseBlock(lease_rows):
                self._add_leases(lease_rows)
            case RecordBlock(keys, records):
                self._store.add_records(keys, records)
            case EventBlock(event_rows):
                self._store.add_events(event_rows)
            case UsersBlock():
                self._add_users(block)
            case AlarmBlock():
                self._add_alarms(block)
            case AddressBlock():
                self._add_addresses(block)
            case _:
                assert_never(block)

    def _add_leases(self, rows: Sequence[tuple[str, int, int]]) -> None:
        for lease in rows:
            if lease[0] <= self._newest_id:
                raise ValueError("leases are not in order")
            self._newest_id = lease[0]
            self._leases.load(lease)

    def _add_users(self, block: UsersBlock) -> None:
        if self._level < USERS_LEVEL:
            raise ValueError(f"there are users at format level {self._level}")
        self._users.counters = block.counters
        self._users.load(block.users, block.roles, block.tokens)

    def _add_alarms(self, block: AlarmBlock) -> None:
        if self._level < ALARMS_LEVEL:
            raise ValueError(f"there are alarms at format level {self._level}")
        self._alarms = block.members

    def _add_addresses(self, block: AddressBlock) -> None:
        if self._level < CLIENT_ADDRESSES_LEVEL:
            raise ValueError(f"there are client addresses at format level {self._level}")
        self._etcd_addresses = block.etcd_addresses

    def _add_outcome(self, row: OutcomeRow) -> None:
        request_id, status, message, revision, time_ms, changed, index = row
        if self._outcomes.get(request_id) is not None:
            raise ValueError(f"request id {request_id!r} has two outcomes")
        if index < self._newest_index:
            raise ValueError("outcomes are not in the order of the log")
        self._newest_index = index
        if message == SUCCESS_MESSAGE:
            message = SUCCESS_MESSAGE  # one string for all of them
        outcome = Outcome(request_id, status, message, revision, time_ms, changed)
        self._outcomes.add(outcome, index)
