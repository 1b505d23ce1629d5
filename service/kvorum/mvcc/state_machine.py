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
    ATTRIBUTION_LEVEL,
    CHANGESETS_LEVEL,
    FINGERPRINTS_LEVEL,
    FIRST_LEVEL,
    OUTCOMES_BYTES_LEVEL,
    TEAMS_LEVEL,
    WHOLE_LEASES_LEVEL,
)
from kvorum.mvcc.history.attribution import Attributions, authors_of, user_name_of
from kvorum.mvcc.history.attribution_table import ATTRIBUTIONS
from kvorum.mvcc.history.ended_lease_table import ENDED_LEASES
from kvorum.mvcc.history.ended_leases import SWEPT_ROWS, EndedLeases
from kvorum.mvcc.history.folder_histories import FolderHistories
from kvorum.mvcc.history.folder_history_table import FOLDER_HISTORIES
from kvorum.mvcc.history.history_sources import (
    HistorySource,
    SharedSource,
    choose_source,
    source_of_changeset,
)
from kvorum.mvcc.history.pin_table import PINS
from kvorum.mvcc.history.pins import Pins
from kvorum.mvcc.history.retained_changes import RetainedFrame, retained_frames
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
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.space.fullness_tables import ALARMS, FULLNESS, Fullness
from kvorum.mvcc.space.quota import Quota
from kvorum.mvcc.table import Contents, State, Table
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import (
    ANONYMOUS,
    CHANGESET_REFUSED_MESSAGE,
    EVERYTHING,
    EXPIRED_MESSAGE,
    NOT_PINNED_MESSAGE,
    SUCCESS_MESSAGE,
    Attribution,
    Author,
    CommandRejected,
    Consumer,
    Exceeded,
    Introduction,
    KeyRange,
    Label,
    Lease,
    MemberProgress,
    Outcome,
    Repeated,
    RetentionDeclaration,
    Status,
    prefix_range,
    single_key,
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
        "_attributions",
        "_cluster",
        "_contents",
        "_fullness",
        "_leases",
        "_level",
        "_members",
        "_outcomes",
        "_quota",
        "_store",
        "_visible",
        "ended_leases",
        "folder_histories",
        "pins",
        "retention",
        "users",
    )

    _contents: Contents
    _level: int
    # The rest are shortcuts into the contents, for the paths that every request takes.
    _attributions: Attributions
    _cluster: ClusterRecords
    _fullness: Fullness
    _leases: Leases
    _members: Introductions
    _outcomes: Outcomes
    _quota: Quota
    _store: Store
    _visible: StoreReads  # the store, or its shadow while it is in the middle of a revision
    ended_leases: EndedLeases
    pins: Pins
    """These two are for reading only. Installing a snapshot replaces them."""
    folder_histories: FolderHistories
    """The folders' own histories, for reading only. Installing a snapshot replaces this object."""
    retention: Retention
    """The retained histories, for reading only. Installing a snapshot replaces this object."""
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
        oldest = self.folder_histories.oldest_revision
        return self.compacted_revision if oldest is None else min(oldest, self.compacted_revision)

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
        return self._quota.largest()

    def largest_folders(self, count: int) -> list[tuple[bytes, int, int]]:
        """Return the name, size and number of keys of up to ``count`` folders, largest first."""
        store = self._store
        return [
            (name, size_bytes, store.count(prefix_range(name)) if name else store.usage.top_keys)
            for size_bytes, name in store.usage.folders.several_largest(count)
        ]

    def exceeded_by(self, growth_bytes: int, own_quota_bytes: int) -> Exceeded | None:
        """Return the limit that would reject this growth of the store as a whole, if one would.

        The leader's quota applies. Until this node has applied a batch with one, its own does.
        """
        return self._quota.exceeded_by(growth_bytes, self._quota.max_bytes or own_quota_bytes)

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


HISTORY_STEP_MS: Final = 10_000
"""How far history may exceed its age limit before an empty batch is due just to compact it."""
RECENT_STEP_MS: Final = 1000
"""The same for history that was kept only for its minimum age."""
_TRIM_ENTRIES: Final = 64
"""Compacted times and authors are freed once in this many entries."""
_OFF: Final = Mode.OFF  # Cached, because enum member lookup is slow.
_NEVER: Final = 1 << 61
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
        "_execution",
        "_puts",
        "_sliced",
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
    _steps: Generator[None, None, list[Outcome]] | None  # the rest of a partly applied entry
    _sliced: Sequence[Command]  # all of its commands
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
        return choose_source(self._window(keys), self.retention, self.folder_histories)

    def history_of_changeset(self, changeset: int) -> HistorySource:
        """Return the history from which to read a changeset, as of ``complete_revision``."""
        window = self._window(EVERYTHING)
        if self._level < CHANGESETS_LEVEL:  # A retained history cannot tell if it has a whole one.
            return window
        return source_of_changeset(changeset, window, self.retention, self.folder_histories)

    def _window(self, keys: KeyRange) -> SharedSource:
        return SharedSource(self._visible, self.complete_revision, keys, self._attributions)

    def retained_frames_after(self, revision: int) -> Iterator[RetainedFrame]:
        """Return what a continuous backup needs to continue the retained histories."""
        if self._level < TEAMS_LEVEL:
            return iter(())
        return retained_frames(
            self.retention, self.table(DECLARATIONS), self._attributions, revision
        )

    def applying_request_ids(self) -> set[str]:
        """Return the request IDs in the partly applied entry, if there is one."""
        return {command.request_id for command in self._sliced}

    @property
    def state_hash(self) -> int:
        """A 64-bit hash that is equal on all nodes that applied the same entries. It costs O(1)."""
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
        if self.folder_histories.default_start is None and self._level >= TEAMS_LEVEL:
            self.folder_histories.begin(self._store, self._attributions)
            self._attributions.charged_after = self._store.revision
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
        if len(results) < len(commands) or self._has_aftermath(time_ms):
            self._steps = self._apply_rest(index, stamp, commands[len(results) :], authors, results)
        else:  # Most entries need no generator.
            self._attribute(stamp, authors, results)
            until = self._compaction_target(stamp)
            if self.folder_histories.advance_at_once(self._store, self._attributions, until, stamp):
                return self._finish(index, stamp, until, results)
            self._steps = self._finish_in_steps(index, stamp, until, results)
        self._sliced = commands
        return self.resume()

    def resume(self) -> list[Outcome] | None:
        """Apply the next few milliseconds of an entry, and return its outcomes if it is done."""
        assert self._steps is not None, "an entry has been started"
        try:
            next(self._steps)
        except StopIteration as end:
            self._steps, self._sliced = None, ()
            outcomes: list[Outcome] = end.value
            return outcomes
        shadow = self._store.shadow
        self._show(self._store if shadow is None else shadow)
        return None

    def _has_aftermath(self, time_ms: int) -> bool:
        """Return whether leases expire after the entry's commands, or its events are recorded."""
        deadline_ms = self._leases.first_deadline_ms
        if deadline_ms is not None and deadline_ms <= time_ms:
            return True
        return bool(self.ended_leases.cut_short) or self.retention.has_work(self._store)

    def _apply_rest(
        self,
        index: int,
        stamp: Stamp,
        commands: list[Command],
        authors: list[Author],
        results: list[Outcome],
    ) -> Generator[None, None, list[Outcome]]:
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
        return (yield from self._after_commands(index, stamp, authors, results))

    def _after_commands(
        self, index: int, stamp: Stamp, authors: list[Author], results: list[Outcome]
    ) -> Generator[None, None, list[Outcome]]:
        store, labels = self._store, self._attributions.labels
        # A retained history also notes the writes that its changesets make outside of its prefix.
        is_labelled = labels.has_any(store.compactable_revision, store.revision)
        if is_labelled or self._has_aftermath(store.time_ms):
            yield from self._expire_and_record(stamp, authors, results)
        else:
            self._attribute(stamp, authors, results)
        labels.trim(store.held_revision)
        until = self._compaction_target(stamp)
        if self.folder_histories.advance_at_once(store, self._attributions, until, stamp):
            return self._finish(index, stamp, until, results)
        return (yield from self._finish_in_steps(index, stamp, until, results))

    def _expire_and_record(
        self, stamp: Stamp, authors: list[Author], results: list[Outcome]
    ) -> Iterator[None]:
        """Expire leases, and record the entry's events for ended leases and retained prefixes."""
        time_ms, whole = self._outcomes.now_ms, self._level >= WHOLE_LEASES_LEVEL
        yield from expire_leases(self._leases, self._writes, time_ms, whole=whole)
        if self.ended_leases.cut_short:
            events = self._store.timed_events(self._store.compactable_revision)
            yield from self.ended_leases.record(events, self._can_revert)
        self._attribute(stamp, authors, results)
        yield from self.retention.record(
            self._store,
            self._attributions,
            stamp.unix_ms,
            with_changesets=self._level >= CHANGESETS_LEVEL,
        )

    def _execute_in_steps(
        self, command: EtcdTxn | LeaseRevoke | Compact | ForgetKey, stamp: Stamp
    ) -> Generator[None, None, Outcome]:
        if isinstance(command, (Compact, ForgetKey)):
            return self._execute_compaction(command, stamp)
        return self._execution.execute_in_steps(command, self._outcomes.now_ms)

    def _execute_compaction(
        self, command: Compact | ForgetKey, stamp: Stamp
    ) -> Generator[None, None, Outcome]:
        """Execute a command that compacts the shared history, after the folders have their turn."""
        store, runs, folders = self._store, self._attributions, self.folder_histories
        if folders.default_start is None:
            return self._execute_new(command)
        if isinstance(command, ForgetKey):
            yield from folders.keep(store, runs, store.compactable_revision, stamp)
            folders.forget(command.key)
        elif command.revision <= store.revision:
            until = min(command.revision, store.compactable_revision)
            if isinstance(command, CompactShared):
                yield from folders.keep(store, runs, until, stamp)
            elif command.revision >= self.oldest_revision:
                yield from folders.erase(store, runs, until)
                store.compact(until)
                return self._execution.succeeded(command, store.time_ms, 0)
        return self._execute_new(command)

    def _pin(
        self, commands: list[PinChangeset], stamp: Stamp, results: list[Outcome]
    ) -> Iterator[None]:
        time_ms, revision = self._outcomes.now_ms, self._store.revision
        for command in commands:
            status = yield from self.pins.execute(command, self, time_ms, stamp.history_bytes_max)
            message = SUCCESS_MESSAGE if status is Status.SUCCESS else NOT_PINNED_MESSAGE
            results.append(Outcome(command.request_id, status, message, revision, time_ms))
        self._after_table_change(self._state())

    def _can_revert(self, key: bytes, revision: int) -> bool:
        """Return whether a history or a pin still has the change of a key at a revision."""
        return (
            revision > self._store.compacted_revision
            or revision > self.history_of(single_key(key)).oldest_revision
            or self.pins.has_key(key, revision)
        )

    def _execute_in_changeset(
        self, write: InChangeset, author: Author
    ) -> Generator[None, None, Outcome]:
        """Execute a new write of a changeset, and label the revision that it creates."""
        command, store, time_ms = write.command, self._store, self._outcomes.now_ms
        label = self._label_for(write.label, author)
        if label is None:
            status, message = Status.CHANGESET_REFUSED, CHANGESET_REFUSED_MESSAGE
            return Outcome(command.request_id, status, message, store.revision, time_ms)
        if isinstance(command, LeaseRevoke):
            outcome = yield from self._execution.execute_in_steps(command, time_ms)
        else:
            outcome = self._execution.execute(command, time_ms)
        if not outcome.changed:
            return outcome
        self._attributions.labels.add(outcome.revision, label)
        store.charge_message(self._attributions.message_bytes(outcome.revision))
        return replace(outcome, changeset=label.changeset or outcome.revision)

    def _label_for(self, asked: Label, author: Author) -> Label | None:
        """Return the label that a write by ``author`` gets, or None if the write is refused."""
        number = asked.changeset
        if not number:
            return asked
        if number > self._store.compactable_revision:  # No client has seen that revision yet.
            return None
        attribution, label = self._trace_of(number)
        if attribution is None:
            return Label(0, asked.message)
        if attribution.author != author or label.changeset not in (0, number):
            return None
        return Label(number, label.message)

    def _trace_of(self, changeset: int) -> tuple[Attribution | None, Label]:
        """Return the author and label of a changeset's start, or else of a later revision."""
        runs, store = self._attributions, self._store
        if changeset > store.compacted_revision:
            return runs.find(changeset), runs.labels.find(changeset)
        table = self.retention.holding(changeset)
        if table is None:
            table = self.folder_histories.with_start_of(changeset)
        row = None if table is None else table.first_of(changeset)
        if table is not None and row is not None:
            return row.attribution, table.labels.find(changeset)
        oldest, newest = store.compacted_revision, store.compactable_revision
        for revision in runs.labels.revisions_of(changeset, oldest, newest):
            return runs.find(revision), runs.labels.find(revision)
        return None, Label()

    def _attribute(self, stamp: Stamp, authors: list[Author], results: list[Outcome]) -> None:
        """Record the time and the authors of the revisions that the current entry has created."""
        store = self._store
        after, until = store.compactable_revision, store.revision
        if until == after or self._level < ATTRIBUTION_LEVEL:
            return
        if not authors and results and results[-1].revision == until:  # No lease has expired.
            self._attributions.add(after + 1, stamp.unix_ms, ANONYMOUS)
        else:
            self._attributions.add_entry(after, until, stamp.unix_ms, authors, results)

    def _finish_in_steps(
        self, index: int, stamp: Stamp, until: int, results: list[Outcome]
    ) -> Generator[None, None, list[Outcome]]:
        yield from self.folder_histories.advance(self._store, self._attributions, until, stamp)
        return self._finish(index, stamp, until, results)

    def _finish(
        self, index: int, stamp: Stamp, until: int, results: list[Outcome]
    ) -> list[Outcome]:
        """Enforce the limits, once the folders' histories are ready to compact to ``until``."""
        store, time_ms = self._store, self._outcomes.now_ms
        if self.folder_histories.default_start is not None:
            self.folder_histories.enforce_limits(store, stamp)
        if self._tables_due_ms <= time_ms:
            self._run_due_tables()
        if self._fullness.is_full:
            self._quota.settle()
        if stamp != UNSTAMPED:  # whose zeros are not limits
            self._outcomes.evict(stamp, by_bytes=self._level >= OUTCOMES_BYTES_LEVEL)
            store.compact(until)
        if not index % _TRIM_ENTRIES:
            self._attributions.trim(store.held_revision)
            self.ended_leases.sweep(SWEPT_ROWS, self._can_revert)
        self.applied_index = index
        return results

    def _run_due_tables(self) -> None:
        state = self._state()
        for table in TABLES:
            due_ms = table.due_ms(state)
            if due_ms is not None and due_ms <= state.time_ms:
                table.run_due(state)
        self._after_table_change(state)

    def _compaction_target(self, stamp: Stamp) -> int:
        """Return the revision to compact to, which spares recent ones up to their own limit."""
        store = self._store
        if stamp == UNSTAMPED:  # whose zeros are not limits
            return 0
        oldest_ms = store.time_ms - stamp.history_age_s_max * 1000
        until = store.surplus(stamp.history_revisions_max, oldest_ms, stamp.history_bytes_max)
        if stamp.history_age_s_min and _exceeds_limits(store, stamp):
            recent_ms = store.time_ms - stamp.history_age_s_min * 1000
            recent_bytes_max = stamp.history_recent_bytes_max
            until = min(until, store.surplus(store.revision, recent_ms, recent_bytes_max))
        return min(until, store.compactable_revision)

    def due_ms(self, stamp: Stamp) -> int | None:
        """Return the log time at which a lease next expires, or a table or history has work.

        ``stamp`` supplies the retention limits. The time may be in the past. None means that
        nothing is due.
        """
        store = self._store
        is_excessive = _exceeds_limits(store, stamp)
        may_wait = stamp.history_age_s_min and store.history_bytes <= stamp.history_recent_bytes_max
        folders = self.folder_histories
        needs_sweep = store.needs_sweep or self.retention.needs_sweep or folders.needs_sweep
        if needs_sweep or (is_excessive and not may_wait):
            return self.time_ms
        oldest_ms = store.oldest_event_ms
        if oldest_ms is not None and is_excessive:
            oldest_ms += stamp.history_age_s_min * 1000 + RECENT_STEP_MS
        elif oldest_ms is not None:
            oldest_ms += stamp.history_age_s_max * 1000 + HISTORY_STEP_MS
        retained_ms = self.retention.expiry_ms
        if retained_ms is not None:
            retained_ms += HISTORY_STEP_MS
        folders_ms = folders.oldest_ms
        if folders_ms is not None:
            folders_ms += stamp.history_age_s_max * 1000 + HISTORY_STEP_MS
        tables_ms = None if self._tables_due_ms == _NEVER else self._tables_due_ms
        due = (self._leases.first_deadline_ms, tables_ms, oldest_ms, retained_ms, folders_ms)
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
        self.ended_leases.is_recording = state.level >= TEAMS_LEVEL
        due = [table.due_ms(state) for table in TABLES]
        self._tables_due_ms = min([due_ms for due_ms in due if due_ms is not None], default=_NEVER)

    def _connect(self) -> None:
        """Build the objects that read and write the state, after its contents were replaced."""
        state = self._state()
        store = self._store = state[STORE]
        leases = self._leases = state[LEASES]
        self._attributions = state[ATTRIBUTIONS]
        self._cluster = state[CLUSTER_RECORDS]
        self._fullness = state[FULLNESS]
        self._members = state[MEMBERS]
        self._outcomes = state[OUTCOMES]
        self.ended_leases = state[ENDED_LEASES]
        self.pins = state[PINS]
        self.folder_histories = state[FOLDER_HISTORIES]
        self.retention = state[RETENTION]
        self.users = state[USERS]
        self._steps, self._sliced = None, ()
        self._show(store)
        store.usage.declarations = state[DECLARATIONS]
        self._quota = Quota(state)
        self._writes = Writes(store, leases, self.ended_leases)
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


def _exceeds_limits(store: Store, stamp: Stamp) -> bool:
    """Return whether the history exceeds its limit on revisions or on bytes."""
    return (
        store.history_revisions > stamp.history_revisions_max
        or store.history_bytes > stamp.history_bytes_max
    )


def _is_outdated(batch: bytes, users: AuthState) -> bool:
    """Return whether a permission was revoked after the batch was authorized."""
    return checked_index_of(batch) < users.counters.revoked_index
