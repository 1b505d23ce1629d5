"""The replicated state machine, which applies committed log entries and returns their outcomes.

The state is a function of the applied entries alone. Nothing here reads a clock, a setting or the
environment, or depends on the interpreter's limits.
"""

from collections.abc import Collection, Generator, Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from typing import Any, Final, cast

from msgspec.structs import force_setattr, replace

from kvorum.mvcc.apply import Execution, PlainPuts, Quota, Writes, expire_leases
from kvorum.mvcc.attribution import Attributions, authors_of
from kvorum.mvcc.auth import UsersTable, drop_logins, expire_tokens
from kvorum.mvcc.changesets import Label
from kvorum.mvcc.commands import (
    REPEATABLE,
    UNSTAMPED,
    Command,
    EtcdTxn,
    InChangeset,
    LeaseRevoke,
    Mode,
    PlainCommand,
    Put,
    Stamp,
    checked_index_of,
    decode_batch,
)
from kvorum.mvcc.fingerprints import fingerprint_of
from kvorum.mvcc.format_level import (
    ATTRIBUTION_LEVEL,
    CHANGESETS_LEVEL,
    FINGERPRINTS_LEVEL,
    FIRST_LEVEL,
    LEASE_QUOTA_LEVEL,
    OUTCOMES_BYTES_LEVEL,
    RESULTS_LEVEL,
    RETENTION_LEVEL,
    WHOLE_LEASES_LEVEL,
)
from kvorum.mvcc.hashing import combine
from kvorum.mvcc.history_sources import HistorySource, choose_source, source_of_changeset
from kvorum.mvcc.leases import LeaseRow, Leases
from kvorum.mvcc.members import (
    Introductions,
    MemberProgress,
    declaration_entries,
    declarations_in,
    restore_records_in,
)
from kvorum.mvcc.outcome_table import OutcomeTable
from kvorum.mvcc.results import with_result_in_message
from kvorum.mvcc.retention import Retention, restored_retention
from kvorum.mvcc.snapshot import FrozenState, Head, LastingHistory
from kvorum.mvcc.store import LEASE_BYTES, Store, StoreReads
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import (
    ANONYMOUS,
    CHANGESET_REFUSED_MESSAGE,
    EXPIRED_MESSAGE,
    Attribution,
    Author,
    Declaration,
    Introduction,
    KeyRange,
    Lease,
    Outcome,
    Repeated,
    Status,
)
from kvorum.mvcc.verification import Digests, verify_declarations, verify_members


class StateReads:
    """The read-only part of :class:`StateMachine`.

    Returned leases, mappings and tables are live objects: read them immediately and do not keep
    them. Reading a revision below ``compacted_revision`` raises :class:`~kvorum.errors.Compacted`,
    and one above ``revision`` raises :class:`~kvorum.errors.FutureRevision`.
    """

    __slots__ = (
        "_attributions",
        "_leases",
        "_level",
        "_members",
        "_outcomes",
        "_quota",
        "_store",
        "_visible",
        "retention",
        "users",
    )

    _attributions: Attributions
    _leases: Leases
    _level: int
    _members: Introductions
    _outcomes: OutcomeTable
    _quota: Quota
    _store: Store
    _visible: StoreReads  # the store, or its shadow while it is in the middle of a revision
    retention: Retention
    """The retained histories, for reading only. Installing a snapshot replaces this object."""
    users: UsersTable
    """The auth table, for reading only. Installing a snapshot replaces it, so do not keep it."""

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
        lease_bytes = LEASE_BYTES if self._level >= LEASE_QUOTA_LEVEL else 0
        leases_bytes = lease_bytes * self._leases.granted
        return self._store.size_bytes + leases_bytes + self.retention.reserved_bytes

    @property
    def data_bytes(self) -> int:
        """The approximate memory of what ``size_bytes`` counts, which omits unused budgets."""
        retention = self.retention
        return self.size_bytes - retention.reserved_bytes + retention.size_bytes

    @property
    def declarations(self) -> list[Declaration]:
        """The prefixes that retain their history or, in a loaded backup, will after a restore."""
        return self.retention.declarations or declarations_in(self.members)

    @property
    def granted_leases(self) -> int:
        """The number of leases other than those of keys with a TTL."""
        return self._leases.granted

    @property
    def is_full(self) -> bool:
        """Whether puts are rejected, because the quota was exceeded or an alarm is raised."""
        return self._quota.is_full or bool(self._quota.alarms)

    @property
    def alarms(self) -> Collection[int]:
        """The members that have a NOSPACE alarm."""
        return self._quota.alarms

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
        return self._members.cluster_uid

    @property
    def restore_history(self) -> frozenset[str]:
        """The clusters that this one has replaced, and the restore requests that it has closed."""
        return restore_records_in(self.members)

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
        """Return a lease's TTL and deadline, even if it has ended recently."""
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
_CONTENTS: Final = (
    "applied_index",
    "_level",
    "_store",
    "_leases",
    "_quota",
    "_outcomes",
    "_members",
    "users",
    "_attributions",
    "retention",
)
"""The attributes that hold the replicated state. The others are derived from them."""


class StateMachine(StateReads):
    """One node's replicated state: the store, leases, members, users and outcomes.

    Entries must be applied in log order, each exactly once. ``get``, ``get_at``, ``range``,
    ``count`` and ``events`` are the methods of its :class:`~kvorum.mvcc.store.Store`.
    """

    __slots__ = (
        "_execution",
        "_puts",
        "_sliced",
        "_steps",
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

    def __init__(
        self,
        *,
        applied_index: int = 0,
        level: int = FIRST_LEVEL,
        store: Store | None = None,
        leases: Leases | None = None,
        is_full: bool = False,
        alarms: Iterable[int] = (),
        outcomes: OutcomeTable | None = None,
        members: Introductions | None = None,
        users: UsersTable | None = None,
        attributions: Attributions | None = None,
        retention: Retention | None = None,
    ) -> None:
        """Create an empty state machine, or one that owns the given store, leases and tables."""
        self.applied_index = applied_index
        self._level = level
        self._store = Store() if store is None else store
        self._leases = Leases() if leases is None else leases
        self._attributions = Attributions() if attributions is None else attributions
        self.retention = Retention() if retention is None else retention
        self._quota = Quota(
            self._store, self._leases, self.retention, is_full=is_full, alarms=alarms
        )
        self._outcomes = OutcomeTable() if outcomes is None else outcomes
        self._members = Introductions() if members is None else members
        self.users = UsersTable() if users is None else users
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
        revision = self.complete_revision
        return choose_source(keys, self._visible, revision, self._attributions, self.retention)

    def history_of_changeset(self, changeset: int) -> HistorySource:
        """Return the history from which to read a changeset, as of ``complete_revision``."""
        return source_of_changeset(
            changeset, self._visible, self.complete_revision, self._attributions, self.retention
        )

    def applying_request_ids(self) -> set[str]:
        """Return the request IDs in the partly applied entry, if there is one."""
        return {command.request_id for command in self._sliced}

    @property
    def state_hash(self) -> int:
        """A 64-bit hash that is equal on all nodes that applied the same entries. It costs O(1)."""
        alarms = sorted(self._quota.alarms)
        return self._hash(self._store.digest, self._outcomes, self._members, self._level, alarms)

    def _hash(
        self,
        store_digest: int,
        outcomes: OutcomeTable,
        members: Introductions,
        level: int,
        alarms: Iterable[int],
    ) -> int:
        leases = self._leases
        return combine(
            self.applied_index,
            self._store.revision,
            store_digest,
            len(leases),
            leases.digest,
            self._quota.is_full,
            len(outcomes),
            outcomes.digest,
            outcomes.now_ms,
            outcomes.forgotten_index,
            members.digest,
            *((level,) if level > FIRST_LEVEL else ()),
            *(() if self.users.is_untouched else (self.users.digest,)),
            *alarms,
            *(self._lasting_digests() if level >= RETENTION_LEVEL else ()),
        )

    def _lasting_digests(self) -> list[int]:
        runs, oldest = self._attributions, self.compacted_revision
        return [runs.digest(oldest) ^ runs.labels.digest(oldest), self.retention.digest]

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
        self._members.retain(members)
        self.applied_index = index

    def apply_level(self, index: int, level: int) -> None:
        """Apply an entry that raises the format level, which all members support by then."""
        self._check_next(index)
        if self._level < CHANGESETS_LEVEL <= level:
            self.retention.start_changesets(self._store.revision)
        self._level = max(self._level, level)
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
        self._quota.begin(stamp, counts_leases=self._level >= LEASE_QUOTA_LEVEL)
        authors: list[Author] = []
        if self.users.counters.mode is not _OFF:
            if _is_outdated(data, self.users):
                commands = []
            # A command of this batch may delete a user, whose name is therefore looked up first.
            authors = authors_of(commands, self.users)
        results: list[Outcome] = []
        for kind, run in groupby(commands, type):
            if kind is EtcdTxn or kind is LeaseRevoke or kind is InChangeset:
                break
            results += self._execute(kind, list(run), index)
        else:  # Most entries cannot take long, and need no generator.
            deadline_ms = self._leases.first_deadline_ms
            has_expiries = deadline_ms is not None and deadline_ms <= time_ms
            if not (has_expiries or self.retention.has_work(self._store)):
                self._attribute(stamp, authors, results)
                return self._finish(index, stamp, results)
        self._steps = self._apply_rest(index, stamp, commands[len(results) :], authors, results)
        self._sliced = commands
        return self.resume()

    def resume(self) -> list[Outcome] | None:
        """Apply the next few milliseconds of an entry, and return its outcomes if it is done."""
        assert self._steps is not None, "an entry has been started"
        try:
            next(self._steps)
        except StopIteration as end:
            self._steps, self._sliced = None, ()
            return cast("list[Outcome]", end.value)
        shadow = self._store.shadow
        self._show(self._store if shadow is None else shadow)
        return None

    def _apply_rest(
        self,
        index: int,
        stamp: Stamp,
        commands: list[Command],
        authors: list[Author],
        results: list[Outcome],
    ) -> Generator[None, None, list[Outcome]]:
        time_ms, whole = self._outcomes.now_ms, self._level >= WHOLE_LEASES_LEVEL
        for kind, run in groupby(commands, type):
            if kind is InChangeset:
                for write in cast("list[InChangeset]", list(run)):
                    outcome = self._earlier_outcome(write.command)
                    if outcome is None:
                        author = authors[len(results)] if authors else ANONYMOUS
                        outcome = yield from self._execute_in_changeset(write, author, index)
                        outcome = self._record(write.command, outcome, index)
                    results.append(outcome)
            elif kind is EtcdTxn or (kind is LeaseRevoke and whole):
                for command in cast("list[EtcdTxn | LeaseRevoke]", list(run)):
                    outcome = self._earlier_outcome(command)
                    if outcome is None:
                        outcome = yield from self._execution.execute_in_steps(command, time_ms)
                        outcome = self._record(command, outcome, index)
                    results.append(outcome)
            else:
                results += self._execute(kind, list(run), index)
        yield from expire_leases(self._leases, self._writes, time_ms, whole=whole)
        self._attribute(stamp, authors, results)
        yield from self.retention.record(
            self._store,
            self._attributions,
            stamp.unix_ms,
            with_changesets=self._level >= CHANGESETS_LEVEL,
        )
        self._attributions.labels.trim(self.compacted_revision)
        return self._finish(index, stamp, results)

    def _execute_in_changeset(
        self, write: InChangeset, author: Author, index: int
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
            outcome = self._execution.execute(command, time_ms, index)
        if not outcome.changed:
            return outcome
        self._attributions.labels.add(outcome.revision, label)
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

    def _finish(self, index: int, stamp: Stamp, results: list[Outcome]) -> list[Outcome]:
        time_ms = self._outcomes.now_ms
        if self.users.tokens:
            expire_tokens(self.users, index, time_ms)
        self._quota.settle()
        if stamp != UNSTAMPED:  # whose zeros are not limits
            self._outcomes.evict(stamp, by_bytes=self._level >= OUTCOMES_BYTES_LEVEL)
            self._compact_history(stamp, time_ms)
        if not index % _TRIM_ENTRIES:
            self._attributions.trim(self.compacted_revision)
        self.applied_index = index
        return results

    def _compact_history(self, stamp: Stamp, time_ms: int) -> None:
        """Enforce the history's limits, but spare recent revisions up to their own size limit."""
        store, spared = self._store, None
        if stamp.history_age_s_min and _exceeds_limits(store, stamp):
            recent_ms = time_ms - stamp.history_age_s_min * 1000
            spared = store.surplus(store.revision, recent_ms, stamp.history_recent_bytes_max)
        oldest_ms = time_ms - stamp.history_age_s_max * 1000
        store.evict(stamp.history_revisions_max, oldest_ms, stamp.history_bytes_max, spared)

    def due_ms(self, stamp: Stamp) -> int | None:
        """Return the log time at which a lease or token next expires, or history is to be dropped.

        ``stamp`` supplies the retention limits. The time may be in the past. None means that
        nothing is due.
        """
        store = self._store
        is_excessive = _exceeds_limits(store, stamp)
        may_wait = stamp.history_age_s_min and store.history_bytes <= stamp.history_recent_bytes_max
        if store.needs_sweep or self.retention.needs_sweep or (is_excessive and not may_wait):
            return self.time_ms
        oldest_ms = store.oldest_event_ms
        if oldest_ms is not None and is_excessive:
            oldest_ms += stamp.history_age_s_min * 1000 + RECENT_STEP_MS
        elif oldest_ms is not None:
            oldest_ms += stamp.history_age_s_max * 1000 + HISTORY_STEP_MS
        retained_ms = self.retention.expiry_ms
        if retained_ms is not None:
            retained_ms += HISTORY_STEP_MS
        due = (self._leases.first_deadline_ms, self.users.tokens.due_ms, oldest_ms, retained_ms)
        return min((due_ms for due_ms in due if due_ms is not None), default=None)

    def hold_history(self, revision: int) -> None:
        """Keep the events after ``revision`` in memory. This does not change the state."""
        self._store.hold(revision)

    def rebase(
        self, bump: int, *, with_users: bool = True, members: Introductions | None = None
    ) -> None:
        """Turn a restored backup into the first state of a new cluster, ``bump`` revisions later.

        Keys and leases are kept, and so are users if ``with_users`` is set. History, outcomes,
        member metadata, alarms and login tokens belong to the old cluster and are dropped.
        ``members`` is the metadata to start with. Declared prefixes start an empty history, and
        raise the format level to the one that they need.
        """
        self._store.rebase(bump)
        self._attributions = Attributions()
        self.retention = restored_retention(self.declarations, self._store.revision, self.time_ms)
        if self.retention.tables:
            self._level = max(self._level, RETENTION_LEVEL)
        drop_logins(self.users)
        if not with_users:
            self.users = UsersTable()
        self._outcomes, self._members = self._empty_outcomes(), members or Introductions()
        self._quota = Quota(self._store, self._leases, self.retention, is_full=self._quota.is_full)
        self._connect()

    def _empty_outcomes(self) -> OutcomeTable:
        """Return an empty outcome table that treats all earlier outcomes as evicted."""
        return OutcomeTable(now_ms=self.time_ms, forgotten_index=self.applied_index)

    def freeze(self, *, with_past: bool = True) -> FrozenState:
        """Return a point-in-time view of the state for a snapshot. Only one may be open.

        Without ``with_past``, history and outcomes are omitted, as :meth:`rebase` would drop them.
        Such a state uses the lowest format level that its users allow, for older releases to read.
        It has the declarations among its members.
        The cost does not depend on the number of keys. This and reading the view raise
        ``StateDamaged`` if the data no longer matches the state hash.
        """
        assert self._steps is None, "a state is frozen between entries"
        verify_members(self._members)
        verify_declarations(self.retention.tables)
        level = self._level if with_past else self.users.least_level
        store, outcomes = self._store, self._outcomes if with_past else self._empty_outcomes()
        alarms = sorted(self._quota.alarms) if with_past else ()
        members = self._members
        if not with_past:
            declared = declaration_entries(self.retention.declarations)
            members = Introductions(members.stored | declared)
        store_digest = store.digest if with_past else store.records_only_digest
        head = Head(
            applied_index=self.applied_index,
            revision=store.revision,
            compacted_revision=store.compacted_revision if with_past else store.revision,
            time_ms=outcomes.now_ms,
            forgotten_index=outcomes.forgotten_index,
            key_count=len(store),
            size_bytes=store.size_bytes,
            outcome_count=len(outcomes),
            lease_count=len(self._leases),
            is_full=self._quota.is_full,
            state_hash=self._hash(store_digest, outcomes, members, level, alarms),
            members=members.stored,
        )
        users = None if self.users.is_untouched else self.users.view()
        records_digest, history_digest = store.part_digests
        digests = Digests(
            records=records_digest,
            history=history_digest if with_past else 0,
            leases=self._leases.digest,
            outcomes=outcomes.digest,
            users=self.users.digest,
        )
        return FrozenState(
            level,
            head,
            outcomes.view(),
            self._leases,
            store,
            users=users,
            alarms=alarms,
            members=members,
            digests=digests,
            lasting=self._lasting_history() if with_past else LastingHistory(),
            with_past=with_past,
        )

    def _lasting_history(self) -> LastingHistory:
        runs, oldest = self._attributions, self.compacted_revision
        return LastingHistory(
            runs.view(oldest), runs.digest(oldest), self.retention.views(), runs.labels.view(oldest)
        )

    def adopt(self, other: StateMachine) -> None:
        """Install a loaded snapshot by swapping all state with the machine ``other``, in O(1).

        A state that was frozen earlier is unaffected. A partly applied entry is abandoned.
        """
        other._store.thresholds = self._store.thresholds
        for name in _CONTENTS:
            mine = getattr(self, name)
            setattr(self, name, getattr(other, name))
            setattr(other, name, mine)
        self._connect()
        other._connect()

    def drain(self) -> Iterator[None]:
        """Discard the keys, history, leases and outcomes in small steps, yielding after each.

        The state machine is unusable after the first step. Freeing a million records at once would
        block for a good part of a second.
        """
        yield from self._outcomes.drain()
        yield from self.retention.drain()
        yield from self._store.drain()
        yield from self._leases.drain()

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
        execution, time_ms = self._execution, self._outcomes.now_ms
        if type(command) in REPEATABLE:
            return execution.execute(command, time_ms, index)
        outcome = self._earlier_outcome(command)
        if outcome is None:
            outcome = self._record(command, execution.execute(command, time_ms, index), index)
        return outcome

    def _record(self, command: PlainCommand, outcome: Outcome, index: int) -> Outcome:
        """Store a new outcome in the form of the cluster's format level, and return that form."""
        if self._level >= FINGERPRINTS_LEVEL:
            # The outcome is new, and a copy would cost a single put another percent.
            force_setattr(outcome, "fingerprint", fingerprint_of(command))
        elif outcome.result is not None and self._level < RESULTS_LEVEL:
            outcome = with_result_in_message(outcome)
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

    def _connect(self) -> None:
        """Build the objects that read and write the state, after parts of it were replaced."""
        store, leases, quota = self._store, self._leases, self._quota
        self._steps, self._sliced = None, ()
        self._show(store)
        self._writes = Writes(store, leases)
        self._execution = Execution(
            store,
            leases,
            quota,
            members=self._members,
            users=self.users,
            retention=self.retention,
            writes=self._writes,
        )
        self._puts = PlainPuts(store, quota, self._outcomes, self._writes)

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


def _is_outdated(batch: bytes, users: UsersTable) -> bool:
    """Return whether a permission was revoked after the batch was authorized."""
    return checked_index_of(batch) < users.counters.revoked_index
