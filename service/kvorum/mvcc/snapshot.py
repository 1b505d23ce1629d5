"""Serialization of the state machine into the blocks of a snapshot.

Each block is a MessagePack array. The first is preceded by one byte, the current format level
(:mod:`kvorum.mvcc.format_level`)::

    u8 level (3 to 11), [0, applied_index, revision, compacted_revision, time_ms, forgotten_index,
                         key_count, size_bytes, outcome_count, lease_count, is_full, state_hash,
                         {member: [uid, name]}]
    [5, counters, [user, ...], [role, ...], [token, ...]]                         insertion order
    [6, [member, ...]]                                                            sorted
    [7, {member: etcd_address}]                                                   by member
    [8, {member: [[uid, incarnation, [term, last_index]], ...]}]                  by member
    [1, [[request_id, status, message, revision, time_ms, changed, index], ...]]  oldest first
    [9, [[request_id, ..., index], ...], [result or nil, ...]]                    in place of 1
    [13, [[request_id, ...], ...], [result, ...], [fingerprint, ...], [changeset, ...]]    likewise
    [2, [[id, ttl_ms, deadline_ms], ...]]                                         by id
    [3, [key, ...], [record, ...]]                                                by key
    [4, [[revision, time_ms, key, kind, record, previous], ...]]                  oldest first
    [10, [[first_revision, unix_ms, author], ...]]                                oldest first
    [11, [prefix, bytes_max, age_s_max], [revision, time_ms, unix_ms, reason]]    by prefix
    [12, [[revision, ordinal, time_ms, attribution, key, previous], ...]]           oldest first
    [14, [[revision, [changeset, message]], ...]]                                 oldest first
    [15, until, [changeset, ...]]                                                 sorted

    author: [kind, name]; attribution: [unix_ms, author], or nil
    record: [value, create_revision, mod_revision, version, lease, content_type]
    counters, user, role, token: :mod:`kvorum.mvcc.auth`

Auth blocks (5) are present only if auth data has ever changed, and require level 5. They all carry
the same counters. The alarm block (6) is present only if there are alarms, and requires level 6.
The address block (7) is present only if a member has advertised one, and requires level 7. The
progress block (8) is present only if progress has been recorded, and requires level 9.
A block of outcomes has tag 9 only if one of them has a typed result, which requires level 9.

Blocks 10 to 12 require level 10. Block 10 has the runs of :mod:`kvorum.mvcc.attribution`. Block 11
has the declaration and the start of a retained history, and is followed by its rows in blocks 12.

Blocks 13 to 15 require level 11. A block of outcomes has tag 13 only if one of them has a
fingerprint. Blocks 14 have the labels (:mod:`kvorum.mvcc.changesets`) of the preceding retained
history, or those of the store's history if none precedes them. Blocks 15 have the partial
changesets of the preceding retained history.

Events omit, as nil, records that are stored elsewhere in the snapshot. Kind 0 is a delete. Kind 1
is a put that wrote the key's current record, which is omitted. Kind 2 is any other put, and
includes its record. ``previous`` is included only if it was written at or before
``compacted_revision``; otherwise it is the record of the key's preceding event.

Block boundaries depend only on the content, so equal states give equal bytes on every node. The
storage layer must preserve the boundaries and detect corruption.
"""

from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum
from itertools import chain, islice
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct

from kvorum.mvcc.attribution import Run
from kvorum.mvcc.auth import Counters, Role, Token, User, UsersView
from kvorum.mvcc.changesets import Label, LabelsView, PartialView
from kvorum.mvcc.format_level import decode_level, encode_level
from kvorum.mvcc.leases import Leases, lease_rows
from kvorum.mvcc.members import Introductions, MemberProgress
from kvorum.mvcc.retention_table import TableView
from kvorum.mvcc.store import Store
from kvorum.mvcc.types import (
    Attribution,
    Author,
    Declaration,
    Event,
    Introduction,
    Outcome,
    Record,
    Result,
    Row,
    Start,
    Status,
    StoreView,
)
from kvorum.mvcc.verification import (
    Digests,
    Records,
    verified_events,
    verified_labels,
    verified_leases,
    verified_outcomes,
    verified_records,
    verified_rows,
    verified_runs,
    verified_users,
    verify_partial,
)

BLOCK_BYTES: Final = 256 << 10
"""The approximate size of the keys and values in a block. One large value can exceed it."""
BLOCK_ITEMS: Final = 512
"""The most items in a block, so that a block of small items takes no longer to process."""

type _Count = Annotated[int, Meta(ge=0)]
type OutcomeRow = tuple[str, Status, str, _Count, _Count, _Count, _Count]
"""An outcome's fields up to ``changed``, and the index of the log entry that produced it."""


class RowKind(IntEnum):
    """How an event is encoded. The numbers are part of the snapshot format."""

    DELETED = 0
    PRESENT = 1
    REPLACED = 2


_DELETED, _PRESENT, _REPLACED = RowKind  # Cached, because enum member lookup is slow.

type EventRow = tuple[_Count, _Count, bytes, RowKind, Record | None, Record | None]
"""An encoded event: revision, time_ms, key, kind, record and previous record."""
type RetainedRow = tuple[_Count, _Count, _Count, Attribution | None, bytes, Record | None]
"""A retained change: revision, ordinal, time_ms, attribution, key and previous record."""


class Head(Row, frozen=True, tag=0):
    """The first block of a snapshot, with the state's counters and hash."""

    applied_index: _Count
    revision: _Count
    compacted_revision: _Count
    time_ms: _Count
    forgotten_index: _Count
    key_count: _Count
    size_bytes: _Count
    outcome_count: _Count
    lease_count: _Count
    is_full: bool
    state_hash: _Count
    members: dict[str, Introduction]


class OutcomeBlock(Row, frozen=True, tag=1):
    rows: Sequence[OutcomeRow]


class LeaseBlock(Row, frozen=True, tag=2):
    rows: Sequence[tuple[str, _Count, _Count]]


class RecordBlock(Row, frozen=True, tag=3):
    keys: Sequence[bytes]
    records: Sequence[Record]


class EventBlock(Row, frozen=True, tag=4):
    rows: Sequence[EventRow]


class UsersBlock(Row, frozen=True, tag=5):
    counters: Counters
    users: Sequence[User] = ()
    roles: Sequence[Role] = ()
    tokens: Sequence[Token] = ()


class AlarmBlock(Row, frozen=True, tag=6):
    members: Sequence[_Count]


class AddressBlock(Row, frozen=True, tag=7):
    etcd_addresses: dict[str, str]


class ProgressBlock(Row, frozen=True, tag=8):
    progress: dict[str, tuple[MemberProgress, ...]]


class ResultBlock(Row, frozen=True, tag=9):
    rows: Sequence[OutcomeRow]
    results: Sequence[Result | None]


class RunBlock(Row, frozen=True, tag=10):
    rows: Sequence[tuple[_Count, _Count, Author]]


class TableBlock(Row, frozen=True, tag=11):
    declaration: Declaration
    start: Start


class RetainedBlock(Row, frozen=True, tag=12):
    rows: Sequence[RetainedRow]


class FingerprintBlock(Row, frozen=True, tag=13):
    rows: Sequence[OutcomeRow]
    results: Sequence[Result | None]
    fingerprints: Sequence[_Count]
    changesets: Sequence[_Count]


class LabelBlock(Row, frozen=True, tag=14):
    rows: Sequence[tuple[_Count, Label]]


class PartialBlock(Row, frozen=True, tag=15):
    until: _Count
    numbers: Sequence[_Count]


type Block = (
    OutcomeBlock
    | ResultBlock
    | FingerprintBlock
    | LeaseBlock
    | RecordBlock
    | EventBlock
    | UsersBlock
    | AlarmBlock
    | AddressBlock
    | ProgressBlock
    | RunBlock
    | TableBlock
    | RetainedBlock
    | LabelBlock
    | PartialBlock
)

_encode = msgspec.msgpack.Encoder().encode
_head_decoder = msgspec.msgpack.Decoder(Head)
_block_decoder: msgspec.msgpack.Decoder[Block] = msgspec.msgpack.Decoder(Block)


def decode_head(block: bytes) -> Head:
    """Decode a snapshot's first block. Raises ``ValueError`` if this release cannot read it."""
    decode_level(block[:1])
    try:
        return _head_decoder.decode(memoryview(block)[1:])
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ValueError(f"invalid snapshot header block: {error}") from error


def decode_block(block: bytes) -> Block:
    """Decode a snapshot block other than the first. Raises ``ValueError`` if it is unreadable."""
    try:
        return _block_decoder.decode(block)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ValueError(f"invalid snapshot block: {error}") from error


class LastingHistory(Struct, frozen=True):
    """A point-in-time view of times, authors, changesets and retained histories."""

    runs: Iterable[Run] = ()
    runs_digest: int = 0
    tables: Sequence[TableView] = ()
    labels: LabelsView = LabelsView()

    def blocks(self) -> Iterator[Block]:
        yield from map(RunBlock, _batched(verified_runs(self.runs, self.runs_digest)))
        yield from map(LabelBlock, _batched(verified_labels(self.labels)))
        for table in self.tables:
            yield TableBlock(table.declaration, table.start)
            yield from map(RetainedBlock, _packed(_sized_rows(table)))
            yield from map(LabelBlock, _batched(verified_labels(table.labels)))
            yield from _partial_blocks(table.partial)


def _partial_blocks(view: PartialView) -> Iterator[PartialBlock]:
    verify_partial(view)
    if view.until or view.numbers:
        for first in range(0, max(1, len(view.numbers)), BLOCK_ITEMS):
            yield PartialBlock(view.until, list(view.numbers[first : first + BLOCK_ITEMS]))


class FrozenState:
    """The state at ``applied_index``, which stays readable while the state machine continues.

    Close it promptly: until then, the state machine saves the old value of whatever it changes.
    Each part of it can be read only once, and raises ``StateDamaged`` at its end if it does not
    match the state hash.
    """

    __slots__ = (
        "_closed",
        "_events",
        "_head",
        "_lasting_blocks",
        "_lease_rows",
        "_leases",
        "_leases_view",
        "_level",
        "_outcomes",
        "_records",
        "_small_blocks",
        "_store",
        "_users",
        "_view",
    )

    def __init__(
        self,
        level: int,
        head: Head,
        outcomes: Iterator[tuple[Outcome, int]],
        leases: Leases,
        store: Store,
        *,
        users: UsersView | None,
        alarms: Sequence[int],
        members: Introductions,
        digests: Digests,
        lasting: LastingHistory,
        with_past: bool,
    ) -> None:
        self._level = level
        self._head = head
        self._leases = leases
        self._leases_view = leases.freeze()
        self._store = store
        self._view = view = store.freeze(with_past=with_past)
        self._closed = False
        self._small_blocks = [*([AlarmBlock(alarms)] if alarms else ()), *_member_blocks(members)]
        self._users = () if users is None else verified_users(_users_blocks(users), digests.users)
        self._outcomes = verified_outcomes(_batched(outcomes), digests.outcomes)
        rows = _batched(lease_rows(self._leases_view))
        self._lease_rows = verified_leases(rows, digests.leases, head.lease_count)
        self._records = verified_records(
            _record_batches(view), digests.records, head.key_count, head.size_bytes
        )
        self._events = verified_events(view.events, digests.history)
        self._lasting_blocks = lasting.blocks()

    def blocks(self) -> Iterator[bytes]:
        """Encode and yield the snapshot's blocks lazily. Discard them all if this raises."""
        encoded_head = encode_level(self._level) + _encode(self._head)
        for block in chain((encoded_head,), map(_encode, self._blocks())):
            yield block
            assert not self._closed, "a closed state cannot be read to its end"

    def verify_current(self) -> Iterator[object]:
        """Verify the users, leases and records without encoding them, in block-sized steps."""
        return chain(self._users, self._lease_rows, self._records)

    def verify_past(self) -> Iterator[object]:
        """Verify the outcomes and all histories likewise. This can continue after :meth:`close`."""
        return chain(self._outcomes, self._event_batches({}), self._lasting_blocks)

    def close(self) -> None:
        """Release the views of the store and the leases. This is idempotent."""
        self._closed = True
        self._leases.thaw(self._leases_view)
        self._store.thaw(self._view)

    def _blocks(self) -> Iterator[Block]:
        yield from self._users
        yield from self._small_blocks
        yield from map(_outcome_block, self._outcomes)
        yield from map(LeaseBlock, self._lease_rows)
        compacted_revision = self._view.compacted_revision
        present: dict[bytes, Record] = {}
        for keys, records in self._records:
            # Remember the records that retained events wrote, so that those events can omit them.
            items = zip(keys, records, strict=True)
            present.update((k, r) for k, r in items if r.mod_revision > compacted_revision)
            yield RecordBlock(keys, records)
        yield from map(EventBlock, self._event_batches(present))
        yield from self._lasting_blocks

    def _event_batches(self, present: dict[bytes, Record]) -> Iterator[list[EventRow]]:
        return _packed(_sized_events(self._events, present, self._view.compacted_revision))


def _member_blocks(members: Introductions) -> list[Block]:
    """Copy the members' addresses and progress into blocks, so that later changes are left out."""
    blocks: list[Block] = []
    if members.etcd_addresses:
        blocks.append(AddressBlock(dict(sorted(members.etcd_addresses.items()))))
    if members.progress:
        blocks.append(ProgressBlock(dict(sorted(members.progress.items()))))
    return blocks


def _batched[T](items: Iterator[T]) -> Iterator[list[T]]:
    while batch := list(islice(items, BLOCK_ITEMS)):
        yield batch


def _record_batches(view: StoreView) -> Iterator[Records]:
    for items in _packed(_sized_records(view)):
        yield [key for key, _ in items], [record for _, record in items]


def _outcome_block(outcomes: Sequence[tuple[Outcome, int]]) -> Block:
    rows = [
        (
            outcome.request_id,
            outcome.status,
            outcome.message,
            outcome.revision,
            outcome.time_ms,
            outcome.changed,
            index,
        )
        for outcome, index in outcomes
    ]
    results = [outcome.result for outcome, _ in outcomes]
    fingerprints = [outcome.fingerprint for outcome, _ in outcomes]
    changesets = [outcome.changeset for outcome, _ in outcomes]
    if any(fingerprints) or any(changesets):
        return FingerprintBlock(rows, results, fingerprints, changesets)
    return ResultBlock(rows, results) if any(results) else OutcomeBlock(rows)


def _users_blocks(view: UsersView) -> Iterator[UsersBlock]:
    """Yield the auth table as snapshot blocks (at least one), each of users, roles or tokens."""
    counters = view.counters
    for first in range(0, max(1, len(view.users)), BLOCK_ITEMS):
        yield UsersBlock(counters, users=view.users[first : first + BLOCK_ITEMS])
    for roles in _packed((role, _size_of(role)) for role in view.roles):
        yield UsersBlock(counters, roles=roles)
    for first in range(0, len(view.tokens), BLOCK_ITEMS):
        yield UsersBlock(counters, tokens=view.tokens[first : first + BLOCK_ITEMS])


def _size_of(role: Role) -> int:
    return sum(len(held.keys.start) + len(held.keys.end or b"") + 8 for held in role.permissions)


def _sized_records(view: StoreView) -> Iterator[tuple[tuple[bytes, Record], int]]:
    """Yield each key and record with its size in bytes."""
    while items := view.records.read():
        for item in items:
            yield item, len(item[0]) + len(item[1].value)


def _sized_events(
    events: Iterator[tuple[Event, int]], present: dict[bytes, Record], compacted_revision: int
) -> Iterator[tuple[EventRow, int]]:
    """Yield each history event as a snapshot row, with its size in bytes."""
    for event, time_ms in events:
        row = _event_row(event, time_ms, present, compacted_revision)
        size_bytes = len(event.key)
        for record in row[4:]:
            if isinstance(record, Record):
                size_bytes += len(record.value)
        yield row, size_bytes


def _event_row(
    event: Event, time_ms: int, present: dict[bytes, Record], compacted_revision: int
) -> EventRow:
    key, record, previous = event.key, event.record, event.previous
    if previous is not None and previous.mod_revision > compacted_revision:
        previous = None
    if record is None:
        return event.revision, time_ms, key, _DELETED, None, previous
    if present.get(key) is record:
        # This is the key's last event. Drop it now, so that old records are not all freed at the
        # end.
        del present[key]
        return event.revision, time_ms, key, _PRESENT, None, previous
    return event.revision, time_ms, key, _REPLACED, record, previous


def _sized_rows(table: TableView) -> Iterator[tuple[RetainedRow, int]]:
    """Yield each retained change as a snapshot row, with its size in bytes."""
    for row in verified_rows(table):
        key, previous = row.key, row.previous
        size_bytes = len(key) + (0 if previous is None else len(previous.value))
        yield (row.revision, row.ordinal, row.time_ms, row.attribution, key, previous), size_bytes


def _packed[T](items: Iterator[tuple[T, int]]) -> Iterator[list[T]]:
    """Group (item, size) pairs into lists of items that each fill one snapshot block."""
    block: list[T] = []
    remaining_bytes = BLOCK_BYTES
    for item, size_bytes in items:
        block.append(item)
        remaining_bytes -= size_bytes
        if remaining_bytes <= 0 or len(block) == BLOCK_ITEMS:
            yield block
            block, remaining_bytes = [], BLOCK_BYTES
    if block:
        yield block
