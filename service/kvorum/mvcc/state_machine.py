"""The replicated state machine, which applies committed log entries and returns their outcomes.

The state is a function of the applied entries alone. Nothing here reads a clock, a setting or the
environment, or depends on the interpreter's limits.
"""

from collections.abc import Collection, Generator, Iterator, Mapping, Sequence
from itertools import groupby
from typing import Any, Final, cast

from msgspec.structs import force_setattr, replace

from kvorum.mvcc.apply import Execution, PlainPuts, Writes, expire_leases
from kvorum.mvcc.catalog import TABLES, contents_with
from kvorum.mvcc.cluster.member_table import MEMBERS, retain_members
from kvorum.mvcc.cluster.members import ClusterRecords, Introductions
from kvorum.mvcc.cluster.record_table import CLUSTER_RECORDS
from kvorum.mvcc.commands import (
    REPEATABLE,
    UNSTAMPED,
    Command,
    Compact,
    CompactShared,
    EtcdTxn,
    ForgetKey,
    InChangeset,
    LeaseGrant,
    LeaseRevoke,
    Mode,
    PinChangeset,
    PlainCommand,
    Put,
    Stamp,
    checked_index_of,
    decode_batch,
)
from kvorum.mvcc.format_level import (
    FINGERPRINTS_LEVEL,
    FIRST_LEVEL,
    OUTCOMES_BYTES_LEVEL,
    TEAMS_LEVEL,
    WHOLE_LEASES_LEVEL,
)
from kvorum.mvcc.history.attribution import authors_of, user_name_of
from kvorum.mvcc.history.ended_lease_table import ENDED_LEASES
from kvorum.mvcc.history.ended_leases import EndedLeases
from kvorum.mvcc.history.folder_histories import FolderHistories
from kvorum.mvcc.history.folder_history_table import FOLDER_HISTORIES
from kvorum.mvcc.history.histories import Histories
from kvorum.mvcc.history.history_sources import HistorySource
from kvorum.mvcc.history.pin_table import PINS
from kvorum.mvcc.history.pins import Pins
from kvorum.mvcc.history.retained_frames import RetainedFrame, retained_frames
from kvorum.mvcc.history.retention import Retention
from kvorum.mvcc.history.retention_table import RETENTION
from kvorum.mvcc.keys.store import Store, StoreReads
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.leases.lease_table import LEASES
from kvorum.mvcc.leases.live_leases import LeaseRow, Leases
from kvorum.mvcc.requests.fingerprints import fingerprint_of
from kvorum.mvcc.requests.outcome_table import OUTCOMES
from kvorum.mvcc.requests.outcomes import Outcomes
from kvorum.mvcc.requests.results import in_form_of
from kvorum.mvcc.snapshot import FrozenState, backup_of, hash_of
from kvorum.mvcc.space.admission import Room, store_limit
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.space.fullness_tables import ALARMS, FULLNESS, Fullness
from kvorum.mvcc.space.quota import Quota
from kvorum.mvcc.table import Contents, State, Table
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import (
    ANONYMOUS,
    CHANGESET_REFUSED_MESSAGE,
    EXPIRED_MESSAGE,
    NOT_PINNED_MESSAGE,
    SUCCESS_MESSAGE,
    Author,
    CommandRejected,
    Consumer,
    Exceeded,
    Introduction,
    KeyRange,
    Lease,
    MemberProgress,
    Outcome,
    Repeated,
    RetentionDeclaration,
    Status,
    prefix_range,
)
from kvorum.mvcc.users.auth import AuthState
from kvorum.mvcc.users.user_table import USERS


class StateReads:
    """The read-only part of :class:`StateMachine`.

    Returned leases, mappings and tables are live objects: read them immediately and do not keep
    them. Reading a revision below ``compacted_revision`` raises :class:`~kvorum.errors.Compacted`,
    and one above ``revision`` raises :class:`~kvorum.errors.FutureRevision`.
    """

    __slots__ = (
        "_cluster",
        "_contents",
        "_fullness",
        "_histories",
        "_leases",
        "_level",
        "_members",
        "_outcomes",
        "_quota",
        "_store",
        "_visible",
        "users",
    )

    _contents: Contents
    _level: int
    # The rest are shortcuts into the contents, for the paths that every request takes.
    _cluster: ClusterRecords
    _fullness: Fullness
    _histories: Histories
    _leases: Leases
    _members: Introductions
    _outcomes: Outcomes
    _quota: Quota
    _store: Store
    _visible: StoreReads  # the store, or its shadow while it is in the middle of a revision
    users: AuthState
    """The auth table, for reading only. Installing a snapshot replaces it, so do not keep it."""

    def table[T](self, table: Table[T]) -> T:
        """Return a table's contents, for reading only. Installing a snapshot replaces them."""
        return cast("T", self._contents[table])

    @property
    def store(self) -> StoreReads:
        """The key-value store. A snapshot or a large write replaces it, so do not keep it."""
        return self._visible

    @property
    def retention(self) -> Retention:
        return self.table(RETENTION)

    def count_spare_histories(self) -> int:
        """Return how many histories of empty folders new folders could take the place of."""
        return self.folder_histories.count_spare_places(self._store)

    @property
    def folder_histories(self) -> FolderHistories:
        return self.table(FOLDER_HISTORIES)

    @property
    def pins(self) -> Pins:
        return self.table(PINS)

    @property
    def ended_leases(self) -> EndedLeases:
        return self.table(ENDED_LEASES)

    @property
    def level(self) -> int:
        """The format level that the cluster currently uses for its log and snapshots."""
        return self._level

    @property
    def revision(self) -> int:
        return self._visible.revision

    @property
    def compacted_revision(self) -> int:
        """The oldest revision that can be read."""
        return self._store.compacted_revision

    @property
    def oldest_revision(self) -> int:
        """The earliest start of the shared history and those of folders."""
        return self._histories.oldest_revision

    @property
    def history_revisions(self) -> int:
        """The number of retained revisions after the compacted one."""
        return self._store.history_revisions

    @property
    def history_bytes(self) -> int:
        return self._store.history_bytes

    @property
    def newest_event_ms(self) -> int | None:
        """The log time of the newest revision, or None if it is compacted."""
        return self._visible.newest_event_ms

    def outcomes_since(self, oldest_allowed_ms: int, least: int) -> int:
        """Count the request outcomes stored since ``oldest_allowed_ms``, or ``least`` if more."""
        return self._outcomes.count_since(oldest_allowed_ms, least)

    @property
    def time_ms(self) -> int:
        """The replicated clock (log time): the leader's timestamp on the latest applied batch."""
        return self._outcomes.now_ms

    @property
    def records_digest(self) -> int:
        """The hash of the current records and the revision."""
        return self._store.records_only_digest

    @property
    def key_count(self) -> int:
        return len(self._visible)

    @property
    def size_bytes(self) -> int:
        """The bytes that keys, leases and the budgets of declarations count toward the quota."""
        return self._quota.used_bytes

    @property
    def largest_consumer(self) -> tuple[int, Consumer]:
        """The size of the largest folder, or of one user's leases if that is more, and its name."""
        return self._quota.room(0).sizes.largest()

    def largest_folders(self, count: int) -> list[tuple[bytes, int, int]]:
        """Return the name, size and number of keys of up to ``count`` folders, largest first."""
        store = self._store
        return [
            (name, size_bytes, store.count(prefix_range(name)) if name else store.usage.top_keys)
            for size_bytes, name in store.usage.folders.several_largest(count)
        ]

    def exceeded_by(self, growth_bytes: int, own_quota_bytes: int) -> Exceeded | None:
        """Return the limit that would reject this growth of the store as a whole, if one would."""
        return store_limit(self.room(own_quota_bytes), growth_bytes)

    def room(self, own_quota_bytes: int) -> Room:
        """Return what decides whether a write fits. Its sizes are live, so do not keep it.

        The leader's quota applies. Until this node has applied a batch with one, its own does.
        """
        return self._quota.room(self._quota.max_bytes or own_quota_bytes)

    @property
    def data_bytes(self) -> int:
        """The approximate memory of what ``size_bytes`` counts, which omits unused budgets."""
        retention = self.retention
        return self.size_bytes - retention.reserved_bytes + retention.size_bytes

    @property
    def declarations(self) -> list[RetentionDeclaration]:
        """The prefixes that retain their history or, in a loaded backup, will after a restore."""
        return self.retention.declarations

    @property
    def granted_leases(self) -> int:
        """The number of leases other than those of keys with a TTL."""
        return self._leases.granted

    @property
    def is_full(self) -> bool:
        """Whether puts are rejected, because the quota was exceeded or an alarm is raised."""
        return self._fullness.is_full or self._quota.has_alarm

    @property
    def alarms(self) -> Collection[int]:
        """The members that have a NOSPACE alarm."""
        return frozenset(self.table(ALARMS))

    @property
    def leases_by_owner(self) -> Mapping[str, int]:
        """The number of those leases by the user that granted them, which is "" if unknown."""
        return self._leases.granted_by

    @property
    def lease_count(self) -> int:
        return self._leases.alive(self.time_ms)

    def leases_expiring(self, after_ms: int, until_ms: int) -> Iterator[Lease]:
        """Iterate over the leases that expire in a period of log time, earliest first."""
        return self._leases.expiring(after_ms, until_ms)

    @property
    def outcome_count(self) -> int:
        return len(self._outcomes)

    @property
    def forgotten_index(self) -> int:
        """The log index up to which request outcomes may have been evicted."""
        return self._outcomes.forgotten_index

    @property
    def members(self) -> Mapping[str, Introduction]:
        """The registered metadata of each member, by member ID."""
        return self._members.introductions

    @property
    def cluster_uid(self) -> str:
        """The cluster's permanent random UID, or "" until one is recorded at format level 9."""
        return self._cluster.uid

    @property
    def restore_history(self) -> frozenset[str]:
        """The clusters that this one has replaced, and the restore requests that it has closed."""
        return self._cluster.restores

    def etcd_address_of(self, member: str) -> str:
        """Return the address that a member last advertised for etcd's API, or ""."""
        return self._members.etcd_addresses.get(member, "")

    def progress_of(self, member: str) -> tuple[MemberProgress, ...]:
        """Return the recorded progress of a member's most advanced processes."""
        return self._members.progress.get(member, ())

    def lease(self, lease_id: str) -> Lease | None:
        """Return a lease, or None if it does not exist or has expired."""
        return self._leases.get(lease_id, self.time_ms)

    def last_lease_row(self, lease_id: str) -> LeaseRow | None:
        """Return a lease's TTL, deadline and owner, even if it has ended recently."""
        return self._leases.last_row(lease_id)

    def leases(self, after: str, limit: int) -> Sequence[Lease]:
        """Return up to ``limit`` unexpired leases with IDs greater than ``after``, in order."""
        return self._leases.page(after, limit, self.time_ms)

    @property
    def newest_leases(self) -> Sequence[Lease]:
        """The most recently granted leases, newest last. Some may be gone."""
        return self._leases.newest

    def outcome(self, request_id: str) -> Outcome | None:
        """Return a request's outcome, or None if it was never applied or has been evicted."""
        return self._outcomes.get(request_id)


_TRIM_ENTRIES: Final = 64
"""Compacted times and authors are freed once in this many entries."""
_OFF: Final = Mode.OFF  # Cached, because enum member lookup is slow.
_NEVER: Final = 1 << 61
_DONE: Final = object()
_IN_STEPS: Final = frozenset(
    (EtcdTxn, LeaseRevoke, InChangeset, PinChangeset, Compact, CompactShared, ForgetKey)
)
"""The commands that can take long."""
_TABLE_OF: Final = {command: table for table in TABLES for command in table.commands}


class StateMachine(StateReads):
    """One node's replicated state, which consists of the tables of :mod:`kvorum.mvcc.catalog`.

    Entries must be applied in log order, each exactly once. ``get``, ``get_at``, ``range``,
    ``count`` and ``events`` are the methods of its :class:`~kvorum.mvcc.keys.store.Store`.
    """

    __slots__ = (
        "_entry",
        "_execution",
        "_puts",
        "_steps",
        "_tables_due_ms",
        "_writes",
        "applied_index",
        "count",
        "events",
        "get",
        "get_at",
        "range",
    )

    applied_index: int
    """The index of the last applied entry, or 0."""
    _steps: Iterator[None] | None  # the rest of a partly applied entry
    _entry: tuple[Stamp, Sequence[Command], list[Outcome]]  # that entry, and its outcomes so far
    _tables_due_ms: int  # the earliest Table.due_ms

    def __init__(
        self,
        contents: Mapping[Table[Any], Any] | None = None,
        *,
        applied_index: int = 0,
        level: int = FIRST_LEVEL,
    ) -> None:
        """Create a state machine that owns the given contents. The other tables are empty."""
        self.applied_index = applied_index
        self._level = level
        self._contents = contents_with(contents or {})
        self._connect()

    @property
    def is_applying(self) -> bool:
        """Whether an entry is partly applied. Its state can be read, but not hashed or frozen."""
        return self._steps is not None

    @property
    def complete_revision(self) -> int:
        """The revision after the last entry that is completely applied."""
        return self._store.revision if self._steps is None else self._store.compactable_revision

    def history_of(self, keys: KeyRange) -> HistorySource:
        """Return the longest history that covers all of ``keys``, as of ``complete_revision``."""
        return self._histories.source_of(keys, self._visible, self.complete_revision)

    def history_of_changeset(self, changeset: int) -> HistorySource:
        """Return the history from which to read a changeset, as of ``complete_revision``."""
        return self._histories.source_of_changeset(changeset, self._visible, self.complete_revision)

    def retained_frames_after(self, revision: int) -> Iterator[RetainedFrame]:
        """Return what a continuous backup needs to continue the retained histories."""
        if self._level < TEAMS_LEVEL:
            return iter(())
        return retained_frames(self._state(), revision)

    def applying_request_ids(self) -> set[str]:
        """Return the request IDs in the partly applied entry, if there is one."""
        return {command.request_id for command in self._entry[1]}

    @property
    def state_hash(self) -> int:
        """A 64-bit hash that is equal on all nodes that applied the same entries.

        Its cost does not depend on the number of keys. It grows with the folders' histories, the
        declared prefixes and the shares of the reserve, whose numbers are limited.
        """
        return hash_of(self._state())

    def use_thresholds(self, thresholds: Thresholds) -> None:
        """Replace the limits and slice sizes, between entries. :meth:`adopt` keeps them."""
        self._store.thresholds = thresholds
        self._connect()

    def apply_noop(self, index: int) -> None:
        """Apply an entry that has no commands."""
        self._check_next(index)
        self.applied_index = index

    def apply_membership(self, index: int, members: Collection[str]) -> None:
        """Apply a membership entry, dropping the metadata of removed members."""
        self._check_next(index)
        retain_members(self._state(), members)
        self.applied_index = index

    def apply_level(self, index: int, level: int) -> None:
        """Apply an entry that raises the format level, which all members support by then."""
        self._check_next(index)
        former_level, self._level = self._level, max(self._level, level)
        state = self._state()
        for table in TABLES:
            table.upgrade(state, former_level)
        self._histories.use_level(self._level)
        self._after_table_change(state)
        self.applied_index = index

    def apply(self, index: int, data: bytes) -> list[Outcome]:
        """Apply the batch in entry ``index`` and return one outcome per command, in order.

        A command whose request ID already has an outcome changes nothing and gets that outcome
        again, even within one batch and even if its fingerprint differs. A command whose outcome
        may have been evicted is rejected. ``REPEATABLE`` commands are exempt from both rules.

        If a permission was revoked after the batch was authorized, no command is applied or
        recorded, and the result is empty. The commands may be proposed again.

        After the commands, leases expire, the events of declared prefixes are retained, tokens
        expire and the retention limits are enforced. This entry's own events are never compacted,
        so a watcher that reads after each entry sees them all.

        Raises ``ValueError``, leaving the state unchanged, if this release cannot decode the data.
        The node must then stop, because skipping a committed entry would make it diverge.
        """
        outcomes = self.start(index, data)
        while outcomes is None:
            outcomes = self.resume()
        return outcomes

    def start(self, index: int, data: bytes) -> list[Outcome] | None:
        """Like :meth:`apply`, but pause and return None if the entry takes long.

        Call :meth:`resume` until it returns the outcomes. Meanwhile, readers see whole revisions.
        """
        self._check_next(index)
        stamp, commands = decode_batch(data)
        time_ms = self._outcomes.advance_time(stamp)
        self._store.begin(time_ms)
        if self._histories.needs_begin:
            self._histories.begin()
        self._quota.begin(stamp, len(data))
        authors: list[Author] = []
        if self.users.counters.mode is not _OFF:
            if _is_outdated(data, self.users):
                commands = []
            # A command of this batch may delete a user, whose name is therefore looked up first.
            authors = authors_of(commands, self.users)
        results: list[Outcome] = []
        if len(commands) == 1 and type(commands[0]) is Put:
            results.append(self._execute_one(commands[0], index))
        else:
            for kind, run in groupby(commands, type):
                if kind in _IN_STEPS:
                    break
                results += self._execute(kind, list(run), index)
        deadline_ms = self._leases.first_deadline_ms
        steps: Iterator[None] | None
        if len(results) < len(commands) or (deadline_ms is not None and deadline_ms <= time_ms):
            steps = self._apply_rest(index, stamp, commands[len(results) :], authors, results)
        else:  # Most entries need no generator.
            steps = self._histories.end_entry(stamp, authors, results)
        if steps is None:
            return self._finish(index, stamp, results)
        self._steps, self._entry = steps, (stamp, commands, results)
        return self.resume()

    def resume(self) -> list[Outcome] | None:
        """Apply the next few milliseconds of an entry, and return its outcomes if it is done."""
        assert self._steps is not None, "an entry has been started"
        if next(self._steps, _DONE) is not _DONE:
            shadow = self._store.shadow
            self._show(self._store if shadow is None else shadow)
            return None
        stamp, _, results = self._entry
        self._steps, self._entry = None, (UNSTAMPED, (), [])
        return self._finish(self.applied_index + 1, stamp, results)

    def _apply_rest(
        self,
        index: int,
        stamp: Stamp,
        commands: list[Command],
        authors: list[Author],
        results: list[Outcome],
    ) -> Iterator[None]:
        """Execute an entry's remaining commands, expire leases, and update the histories."""
        whole = self._level >= WHOLE_LEASES_LEVEL
        for kind, run in groupby(commands, type):
            if kind is InChangeset:
                for write in cast("list[InChangeset]", list(run)):
                    outcome = self._earlier_outcome(write.command)
                    if outcome is None:
                        author = authors[len(results)] if authors else ANONYMOUS
                        outcome = yield from self._execute_in_changeset(write, author)
                        outcome = self._record(write.command, outcome, index)
                    results.append(outcome)
            elif kind is PinChangeset:
                yield from self._pin(cast("list[PinChangeset]", list(run)), stamp, results)
            elif kind in _IN_STEPS and (whole or kind is not LeaseRevoke):
                for command in cast("list[EtcdTxn | LeaseRevoke | Compact | ForgetKey]", list(run)):
                    outcome = self._earlier_outcome(command)
                    if outcome is None:
                        outcome = yield from self._execute_in_steps(command, stamp)
                        outcome = self._record(command, outcome, index)
                    results.append(outcome)
            else:
                results += self._execute(kind, list(run), index)
        yield from expire_leases(self._leases, self._writes, self._outcomes.now_ms, whole=whole)
        yield from self._histories.end_entry_in_steps(stamp, authors, results)

    def _execute_in_steps(
        self, command: EtcdTxn | LeaseRevoke | Compact | ForgetKey, stamp: Stamp
    ) -> Generator[None, None, Outcome]:
        if isinstance(command, Compact):
            return self._compact(command, stamp)
        if isinstance(command, ForgetKey):
            return self._forget(command, stamp)
        return self._execution.execute_in_steps(command, self._outcomes.now_ms)

    def _compact(self, command: Compact, stamp: Stamp) -> Generator[None, None, Outcome]:
        is_done = yield from self._histories.compact(command, stamp)
        if is_done:
            return self._execution.succeeded(command, self._outcomes.now_ms, 0)
        return self._execute_new(command)

    def _forget(self, command: ForgetKey, stamp: Stamp) -> Generator[None, None, Outcome]:
        """Erase a key's past values from every table. This compacts the shared history."""
        yield from self._histories.keep_in_folders(self._store.compactable_revision, stamp)
        state = self._state()
        for table in TABLES:
            table.forget(state, command.key)
        self._after_table_change(state)
        return self._execution.succeeded(command, state.time_ms, 0)

    def _pin(
        self, commands: list[PinChangeset], stamp: Stamp, results: list[Outcome]
    ) -> Iterator[None]:
        time_ms, revision = self._outcomes.now_ms, self._store.revision
        for command in commands:
            status = yield from self._histories.pin(command, self, stamp)
            message = SUCCESS_MESSAGE if status is Status.SUCCESS else NOT_PINNED_MESSAGE
            results.append(Outcome(command.request_id, status, message, revision, time_ms))
        self._after_table_change(self._state())

    def _execute_in_changeset(
        self, write: InChangeset, author: Author
    ) -> Generator[None, None, Outcome]:
        """Execute a new write of a changeset, and label the revision that it creates."""
        command, store, time_ms = write.command, self._store, self._outcomes.now_ms
        label = self._histories.label_for(write.label, author)
        if label is None:
            status, message = Status.CHANGESET_REFUSED, CHANGESET_REFUSED_MESSAGE
            return Outcome(command.request_id, status, message, store.revision, time_ms)
        if isinstance(command, LeaseRevoke):
            outcome = yield from self._execution.execute_in_steps(command, time_ms)
        else:
            outcome = self._execution.execute(command, time_ms)
        if not outcome.changed:
            return outcome
        self._histories.add_label(outcome.revision, label)
        return replace(outcome, changeset=label.changeset or outcome.revision)

    def _finish(self, index: int, stamp: Stamp, results: list[Outcome]) -> list[Outcome]:
        """Do the due work of the tables, and enforce the limits other than those of histories."""
        if self._tables_due_ms <= self._outcomes.now_ms:
            self._run_due_tables()
        if self._fullness.is_full:
            self._quota.settle()
        if stamp != UNSTAMPED:  # whose zeros are not limits
            self._outcomes.evict(stamp, by_bytes=self._level >= OUTCOMES_BYTES_LEVEL)
        if not index % _TRIM_ENTRIES:
            self._histories.trim()
        self.applied_index = index
        return results

    def _run_due_tables(self) -> None:
        state = self._state()
        for table in TABLES:
            due_ms = table.due_ms(state)
            if due_ms is not None and due_ms <= state.time_ms:
                table.run_due(state)
        self._after_table_change(state)

    def due_ms(self, stamp: Stamp) -> int | None:
        """Return the log time at which a lease next expires, or a table or history has work.

        ``stamp`` supplies the retention limits. The time may be in the past. None means that
        nothing is due.
        """
        tables_ms = None if self._tables_due_ms == _NEVER else self._tables_due_ms
        histories_ms = self._histories.due_ms(stamp, self.time_ms)
        due = (self._leases.first_deadline_ms, tables_ms, histories_ms)
        return min((due_ms for due_ms in due if due_ms is not None), default=None)

    def hold_history(self, revision: int) -> None:
        """Keep the events after ``revision`` in memory. This does not change the state."""
        self._store.hold(revision)

    def rebase(self, bump: int, replaced: Mapping[Table[Any], Any] | None = None) -> None:
        """Turn a restored backup into the first state of a new cluster, ``bump`` revisions later.

        Each table keeps what a new cluster inherits (``Table.for_new_cluster``), which may raise
        the format level. The ``replaced`` tables get the given contents instead.
        """
        self._store.rebase(bump)
        state = self._state()
        for table in TABLES:
            state[table] = table.for_new_cluster(state)
        self._contents.update(replaced or {})
        self._level = state.level
        self._connect()

    def replace_table[T](self, table: Table[T], contents: T) -> None:
        """Give a table of a loaded backup other contents. Assigning to ``users`` would not."""
        self._contents[table] = contents
        self._connect()

    def freeze(self, *, with_past: bool = True) -> FrozenState:
        """Return a point-in-time view of the state for a snapshot. Only one may be open.

        Without ``with_past``, it has only what a backup contains. The cost does not depend on the
        number of keys.
        """
        assert self._steps is None, "a state is frozen between entries"
        state = self._state()
        return FrozenState(state if with_past else backup_of(state))

    def adopt(self, other: StateMachine) -> None:
        """Install a loaded snapshot by swapping all state with the machine ``other``, in O(1).

        A state that was frozen earlier is unaffected. A partly applied entry is abandoned.
        """
        other._store.thresholds = self._store.thresholds
        self.applied_index, other.applied_index = other.applied_index, self.applied_index
        self._level, other._level = other._level, self._level
        self._contents, other._contents = other._contents, self._contents
        self._connect()
        other._connect()

    def drain(self) -> Iterator[None]:
        """Discard the contents of all tables in small steps, yielding after each.

        The state machine is unusable after the first step. Freeing a million records at once would
        block for a good part of a second.
        """
        state = self._state()
        for table in TABLES:
            yield from table.drain(state)

    def _execute(self, kind: type[Command], run: list[Any], index: int) -> list[Outcome]:
        """Execute consecutive commands of one type from entry ``index``; return their outcomes."""
        if kind is Put and len(run) >= self._store.thresholds.puts_min:
            outcomes = self._puts.apply(
                run, index, with_fingerprints=self._level >= FINGERPRINTS_LEVEL
            )
            if outcomes is not None:
                return outcomes
        return [self._execute_one(command, index) for command in run]

    def _execute_one(self, command: PlainCommand, index: int) -> Outcome:
        if type(command) in REPEATABLE:
            return self._execute_new(command)
        outcome = self._earlier_outcome(command)
        if outcome is not None:
            return outcome
        if type(command) is Put:  # the usual case, which needs no dispatch
            outcome = self._execution.execute(command, self._outcomes.now_ms)
        else:
            outcome = self._execute_new(command)
        return self._record(command, outcome, index)

    def _execute_new(self, command: PlainCommand) -> Outcome:
        execution, time_ms = self._execution, self._outcomes.now_ms
        if isinstance(command, LeaseGrant):
            has_owner = self._level >= TEAMS_LEVEL
            owner = user_name_of(command.request_id, self.users) if has_owner else ""
            return execution.grant(command, owner, time_ms)
        table = _TABLE_OF.get(type(command))
        if table is None:
            return execution.execute(command, time_ms)
        state = self._state()
        try:
            changed = table.execute(state, command, self._quota.admit_budget)
        except CommandRejected as error:
            return execution.rejected(command, error, time_ms)
        self._after_table_change(state)
        return execution.succeeded(command, time_ms, changed)

    def _record(self, command: PlainCommand, outcome: Outcome, index: int) -> Outcome:
        """Store a new outcome in the form of the cluster's format level, and return that form."""
        if self._level >= FINGERPRINTS_LEVEL:
            # The outcome is new, and a copy would cost a single put another percent.
            force_setattr(outcome, "fingerprint", fingerprint_of(command))
        if outcome.result is not None:
            outcome = in_form_of(self._level, outcome)
        self._outcomes.add(outcome, index)
        return outcome

    def _earlier_outcome(self, command: PlainCommand) -> Outcome | None:
        """Return the outcome of a command that was or may have been executed before, or None."""
        recorded = self._outcomes
        outcome = recorded.get(command.request_id)
        if outcome is not None:
            return Repeated.of(outcome)
        if command.after_index < recorded.forgotten_index:
            revision, time_ms = self._store.revision, recorded.now_ms
            return Outcome(command.request_id, Status.EXPIRED, EXPIRED_MESSAGE, revision, time_ms)
        return None

    def _state(self) -> State:
        return State(
            contents=self._contents,
            level=self._level,
            applied_index=self.applied_index,
            time_ms=self.table(OUTCOMES).now_ms,
        )

    def _after_table_change(self, state: State) -> None:
        """Update what is derived from the tables, so that other entries need not ask them."""
        self._quota.recount(state)
        due = [table.due_ms(state) for table in TABLES]
        self._tables_due_ms = min([due_ms for due_ms in due if due_ms is not None], default=_NEVER)

    def _connect(self) -> None:
        """Build the objects that read and write the state, after its contents were replaced."""
        state = self._state()
        store = self._store = state[STORE]
        leases = self._leases = state[LEASES]
        self._cluster = state[CLUSTER_RECORDS]
        self._fullness = state[FULLNESS]
        self._members = state[MEMBERS]
        self._outcomes = state[OUTCOMES]
        self._histories = Histories(state)
        self.users = state[USERS]
        self._steps, self._entry = None, (UNSTAMPED, (), [])
        self._show(store)
        store.usage.declarations = state[DECLARATIONS]
        self._quota = Quota(state)
        self._writes = Writes(store, leases, state[ENDED_LEASES])
        self._execution = Execution(store, leases, self._quota, self._writes)
        self._puts = PlainPuts(store, self._quota, self._outcomes, self._writes)
        self._after_table_change(state)

    def _show(self, store: StoreReads) -> None:
        self._visible = store
        self.get, self.get_at = store.get, store.get_at
        self.range, self.count, self.events = store.range, store.count, store.events

    def _check_next(self, index: int) -> None:
        expected = self.applied_index + 1
        assert index == expected, f"entry {index} applied where {expected} was next"


def _is_outdated(batch: bytes, users: AuthState) -> bool:
    """Return whether a permission was revoked after the batch was authorized."""
    return checked_index_of(batch) < users.counters.revoked_index
