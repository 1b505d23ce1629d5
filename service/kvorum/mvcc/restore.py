"""Rebuilding a state machine from the blocks of a snapshot, and verifying the result."""

from collections.abc import Sequence
from typing import Final

from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.attribution import Attributions, Run
from kvorum.mvcc.auth import UsersTable
from kvorum.mvcc.changesets import LabelRow
from kvorum.mvcc.format_level import (
    ALARMS_LEVEL,
    BEGIN_LEVEL,
    CHANGESETS_LEVEL,
    CLIENT_ADDRESSES_LEVEL,
    FINGERPRINTS_LEVEL,
    FIRST_LEVEL,
    PROGRESS_LEVEL,
    RESULTS_LEVEL,
    RETENTION_LEVEL,
    USERS_LEVEL,
    decode_level,
)
from kvorum.mvcc.leases import Leases
from kvorum.mvcc.members import Introductions, MemberProgress
from kvorum.mvcc.outcome_table import OutcomeTable
from kvorum.mvcc.retention import Retention
from kvorum.mvcc.retention_table import RetentionTable
from kvorum.mvcc.snapshot import (
    AddressBlock,
    AlarmBlock,
    Block,
    EventBlock,
    EventRow,
    FingerprintBlock,
    Head,
    LabelBlock,
    LeaseBlock,
    OutcomeBlock,
    OutcomeRow,
    PartialBlock,
    ProgressBlock,
    RecordBlock,
    ResultBlock,
    RetainedBlock,
    RetainedRow,
    RowKind,
    RunBlock,
    TableBlock,
    UsersBlock,
    decode_block,
    decode_head,
)
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.store import Store
from kvorum.mvcc.types import (
    SUCCESS_MESSAGE,
    Attribution,
    Author,
    Event,
    Outcome,
    Record,
    Result,
    prefix_range,
)

_PRESENT: Final = RowKind.PRESENT
_REPLACED: Final = RowKind.REPLACED


class StoreRestore:
    """Fills an empty store from a snapshot: records in key order, then events oldest first.

    Raises ``ValueError`` for inconsistent data. Equal records are shared, as in a live store: a
    key's record is the same object as in its last event, and each event's previous record is the
    same as in the event before.
    """

    __slots__ = ("_first_may_be_empty", "_last", "_leases", "_newest", "_recent", "_store")

    def __init__(self, store: Store, leases: Leases, *, first_may_be_empty: bool = False) -> None:
        """Create a loader that fills the empty ``store`` and attaches its keys to ``leases``.

        ``first_may_be_empty`` allows revision 1 to have no events.
        """
        self._first_may_be_empty = first_may_be_empty
        self._store = store
        self._leases = leases
        self._newest = (store.compacted_revision, 0)  # the last event's revision and time
        # Each key's record after its latest event, unless that is the key's current record.
        self._last: dict[bytes, Record | None] = {}
        self._recent = 0  # current records whose event has not been seen yet

    def add_records(self, keys: Sequence[bytes], records: Sequence[Record]) -> None:
        store = self._store
        if self._newest[0] > store.compacted_revision:
            raise ValueError("records come after events")
        if len(keys) != len(records):
            raise ValueError(f"{len(keys)} keys have {len(records)} records")
        store.load(keys, records)
        revision, compacted_revision = store.revision, store.compacted_revision
        for key, record in zip(keys, records, strict=True):
            if record.mod_revision > compacted_revision:
                self._recent += 1
                if record.mod_revision > revision:
                    raise ValueError("a record has a future revision")
            if record.lease:
                self._leases.attach(record.lease, key)

    def add_events(self, rows: Sequence[EventRow]) -> None:
        if rows:
            self._add_empty_first_revision(rows[0][0])
        store, last = self._store, self._last
        compacted_revision = store.compacted_revision
        newest, newest_ms = self._newest
        for revision, time_ms, key, kind, stored, stored_previous in rows:
            if not (newest <= revision <= newest + 1 and newest_ms <= time_ms <= store.time_ms):
                raise ValueError("events are not in order")
            if not compacted_revision < revision <= store.revision:
                raise ValueError("an event's revision is out of range")
            newest, newest_ms = revision, time_ms
            previous = stored_previous
            if key in last:
                if previous is not None:
                    raise ValueError("an event has a redundant previous record")
                previous = last.pop(key)
            elif previous is not None and previous.mod_revision > compacted_revision:
                raise ValueError("an event replaces a record that is not in the history")
            record = self._record_of(key, revision, kind, stored)
            if not _can_follow(previous, record, revision):
                raise ValueError("an event is inconsistent with the key's previous record")
            store.load_event(Event(revision, key, record, previous), time_ms)
        self._newest = (newest, newest_ms)

    def finish(self) -> Store:
        """Check that the restored history matches the restored records, and return the store."""
        if self._store.revision == 1:
            self._add_empty_first_revision(2)
        if self._recent or any(self._last.values()) or self._newest[0] != self._store.revision:
            raise ValueError("history does not lead to the records")
        self._store.compact(self._store.compacted_revision)  # Free any compacted segments.
        return self._store

    def _add_empty_first_revision(self, revision: int) -> None:
        """Insert an empty revision 1 if that is allowed and the history starts at revision 2."""
        if revision == 2 and self._newest[0] == 0 and self._first_may_be_empty:
            self._store.add_empty_first_revision()
            self._newest = (1, 0)

    def _record_of(
        self, key: bytes, revision: int, kind: RowKind, stored: Record | None
    ) -> Record | None:
        """Return the record that an event wrote, and remember it if a later event must follow."""
        present = self._store.get(key)
        if present is not None and present.mod_revision < revision:
            raise ValueError("an event is newer than its key's record")
        if (kind is _REPLACED) == (stored is None):
            raise ValueError("an event's record does not match its kind")
        if kind is not _PRESENT:
            self._last[key] = stored
            return stored
        if present is None:
            raise ValueError("an event refers to a missing current record")
        self._recent -= 1
        return present


def _can_follow(previous: Record | None, record: Record | None, revision: int) -> bool:
    if record is None:
        return previous is not None
    if record.mod_revision != revision:
        return False
    if previous is None:
        return record.create_revision == revision and record.version == 1
    is_next = record.version == previous.version + 1
    return is_next and record.create_revision == previous.create_revision


class LastingRestore:
    """Rebuilds the times, authors, changesets and retained histories of a state at ``revision``.

    Raises ``ValueError`` for inconsistent data.
    """

    __slots__ = (
        "_authors",
        "_newest_label",
        "_newest_row",
        "_newest_run",
        "_revision",
        "attributions",
        "tables",
    )

    def __init__(self, revision: int) -> None:
        self._revision = revision
        self.attributions = Attributions()
        self.tables: list[RetentionTable] = []
        self._authors: dict[Author, Author] = {}  # Equal ones are shared.
        self._newest_run = 0  # its first revision
        self._newest_row = (0, 0)  # its revision and ordinal, in the last table
        self._newest_label = 0  # its revision, in the last history

    def add(self, block: RunBlock | TableBlock | RetainedBlock) -> None:
        if isinstance(block, RunBlock):
            self._add_runs(block.rows)
        elif isinstance(block, TableBlock):
            self._add_table(block)
        elif self.tables:
            self._add_rows(self.tables[-1], block.rows)
        else:
            raise ValueError("retained changes come before their declaration")

    def add_labels(self, rows: Sequence[LabelRow]) -> None:
        labels = self.tables[-1].labels if self.tables else self.attributions.labels
        for revision, label in rows:
            if not max(self._newest_label, label.changeset) < revision <= self._revision:
                raise ValueError("changesets are not in order")
            self._newest_label = revision
            labels.add(revision, label)

    def add_partial(self, block: PartialBlock) -> None:
        if not self.tables:
            raise ValueError("partial changesets come before their declaration")
        self.tables[-1].partial.until = block.until
        for number in block.numbers:
            if number > self._revision:
                raise ValueError("a partial changeset is in the future")
            self.tables[-1].mark_partial(number)

    def _add_runs(self, runs: Sequence[Run]) -> None:
        for revision, unix_ms, author in runs:
            if not self._newest_run < revision <= self._revision:
                raise ValueError("times and authors are not in order")
            self._newest_run = revision
            self.attributions.add(revision, unix_ms, self._authors.setdefault(author, author))

    def _add_table(self, block: TableBlock) -> None:
        prefix = block.declaration.prefix
        taken = prefix_range(self.tables[-1].declaration.prefix).end if self.tables else b""
        if taken is None or prefix < taken or prefix_range(prefix).end is None:
            raise ValueError("declared prefixes overlap or are not in order")
        if block.start.revision > self._revision:
            raise ValueError("a retained history starts at a future revision")
        self.tables.append(RetentionTable(block.declaration, block.start))
        self._newest_row = (block.start.revision + 1, -1)
        self._newest_label = block.start.revision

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


class Restore:
    """Builds a state machine from the blocks of a snapshot, which must be added in order.

    Invalid data raises :class:`~kvorum.errors.SnapshotDamaged`, after which this object is
    unusable.
    """

    __slots__ = (
        "_alarms",
        "_etcd_addresses",
        "_head",
        "_lasting",
        "_leases",
        "_level",
        "_newest_id",
        "_newest_index",
        "_outcomes",
        "_progress",
        "_store",
        "_users",
    )

    def __init__(self) -> None:
        self._level = FIRST_LEVEL
        self._head: Head | None = None
        self._outcomes = OutcomeTable()
        self._newest_index = 0  # log index of the last outcome loaded
        self._leases = Leases()
        self._newest_id = ""  # ID of the last lease loaded
        self._store = StoreRestore(Store(), self._leases)
        self._lasting = LastingRestore(0)
        self._users = UsersTable()
        self._alarms: Sequence[int] = ()
        self._etcd_addresses: dict[str, str] = {}
        self._progress: dict[str, tuple[MemberProgress, ...]] = {}

    def add(self, block: bytes) -> None:
        """Decode the next snapshot block and add its contents to the state being restored.

        This takes a millisecond or two.
        """
        try:
            if self._head is None:
                self._level = decode_level(block[:1])
                self._load_head(decode_head(block))
            else:
                self._load(decode_block(block))
        except ValueError as error:
            raise SnapshotDamaged(f"the state cannot be read: {error}") from error

    def finish(self) -> StateMachine:
        """Verify the snapshot's counts and state hash, and return the restored state machine."""
        head = self._head
        if head is None:
            raise SnapshotDamaged("the state is empty")
        try:
            store = self._store.finish()
        except ValueError as error:
            raise SnapshotDamaged(f"the state contradicts itself: {error}") from error
        found = len(store), store.size_bytes, len(self._outcomes), len(self._leases)
        declared = head.key_count, head.size_bytes, head.outcome_count, head.lease_count
        if found != declared:
            raise SnapshotDamaged(
                f"the state has {found} keys, bytes, outcomes and leases, but declares {declared}"
            )
        machine = StateMachine(
            applied_index=head.applied_index,
            level=self._level,
            store=store,
            outcomes=self._outcomes,
            members=Introductions(head.members, self._etcd_addresses, self._progress),
            leases=self._leases,
            users=self._users,
            is_full=head.is_full,
            alarms=self._alarms,
            attributions=self._lasting.attributions,
            retention=Retention(self._lasting.tables),
        )
        if machine.state_hash != head.state_hash:
            raise SnapshotDamaged(
                f"the state's hash is {machine.state_hash:016x}, but was {head.state_hash:016x}"
            )
        return machine

    def _load_head(self, head: Head) -> None:
        self._head = head
        if head.compacted_revision > head.revision:
            raise ValueError("the compacted revision exceeds the revision")
        store = Store(compacted_revision=head.compacted_revision)
        store.revision = head.revision
        store.time_ms = head.time_ms
        may_be_empty = self._level >= BEGIN_LEVEL
        self._store = StoreRestore(store, self._leases, first_may_be_empty=may_be_empty)
        self._lasting = LastingRestore(head.revision)
        self._outcomes = OutcomeTable(now_ms=head.time_ms, forgotten_index=head.forgotten_index)

    def _load(self, block: Block) -> None:
        match block:
            case OutcomeBlock() | ResultBlock() | FingerprintBlock():
                self._add_outcomes(block)
            case LeaseBlock(lease_rows):
                self._add_leases(lease_rows)
            case RecordBlock(keys, records):
                self._store.add_records(keys, records)
            case EventBlock(event_rows):
                self._store.add_events(event_rows)
            case UsersBlock():
                self._require_level(USERS_LEVEL, "users")
                self._users.counters = block.counters
                self._users.load(block.users, block.roles, block.tokens)
            case AlarmBlock():
                self._require_level(ALARMS_LEVEL, "alarms")
                self._alarms = block.members
            case AddressBlock():
                self._require_level(CLIENT_ADDRESSES_LEVEL, "client addresses")
                self._etcd_addresses = block.etcd_addresses
            case ProgressBlock():
                self._require_level(PROGRESS_LEVEL, "records of progress")
                self._progress = block.progress
            case RunBlock() | TableBlock() | RetainedBlock():
                self._require_level(RETENTION_LEVEL, "times, authors or retained changes")
                self._lasting.add(block)
            case _:
                self._add_changesets(block)

    def _add_changesets(self, block: LabelBlock | PartialBlock) -> None:
        self._require_level(CHANGESETS_LEVEL, "changesets")
        if isinstance(block, LabelBlock):
            self._lasting.add_labels(block.rows)
        else:
            self._lasting.add_partial(block)

    def _require_level(self, level: int, what: str) -> None:
        if self._level < level:
            raise ValueError(f"there are {what} at format level {self._level}")

    def _add_leases(self, rows: Sequence[tuple[str, int, int]]) -> None:
        for lease in rows:
            if lease[0] <= self._newest_id:
                raise ValueError("leases are not in order")
            self._newest_id = lease[0]
            self._leases.load(lease)

    def _add_outcomes(self, block: OutcomeBlock | ResultBlock | FingerprintBlock) -> None:
        results: Sequence[Result | None] = [None] * len(block.rows)
        fingerprints: Sequence[int] = [0] * len(block.rows)
        changesets = fingerprints
        if not isinstance(block, OutcomeBlock):
            self._require_level(RESULTS_LEVEL, "typed results")
            results = block.results
        if isinstance(block, FingerprintBlock):
            self._require_level(FINGERPRINTS_LEVEL, "fingerprints")
            fingerprints, changesets = block.fingerprints, block.changesets
        for row, result, fingerprint, changeset in zip(
            block.rows, results, fingerprints, changesets, strict=True
        ):
            self._add_outcome(row, result, fingerprint, changeset)

    def _add_outcome(
        self, row: OutcomeRow, result: Result | None, fingerprint: int, changeset: int
    ) -> None:
        request_id, status, message, revision, time_ms, changed, index = row
        if self._outcomes.get(request_id) is not None:
            raise ValueError(f"request id {request_id!r} has two outcomes")
        if index < self._newest_index:
            raise ValueError("outcomes are not in the order of the log")
        self._newest_index = index
        if message == SUCCESS_MESSAGE:
            message = SUCCESS_MESSAGE  # Share one string among all outcomes.
        outcome = Outcome(
            request_id, status, message, revision, time_ms, changed, result, fingerprint, changeset
        )
        self._outcomes.add(outcome, index)
