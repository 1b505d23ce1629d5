"""Committed log entries in, store and outcomes out.

The state is a function of the entries applied: nothing here reads a clock, a
setting or the environment, and nothing depends on the interpreter's limits.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from typing import Final, NamedTuple, cast

from kvorum.mvcc.apply import PUTS_MIN, Execution, PlainPuts, Quota, Writes, reap
from kvorum.mvcc.auth import UsersTable, end_logins, end_tokens
from kvorum.mvcc.commands import (
    REPEATABLE,
    UNSTAMPED,
    Command,
    Mode,
    Put,
    Stamp,
    checked_index_of,
    decode_batch,
)
from kvorum.mvcc.format_level import FIRST_LEVEL, OUTCOMES_BYTES_LEVEL, USERS_LEVEL
from kvorum.mvcc.hashing import combine
from kvorum.mvcc.leases import Lease, Leases
from kvorum.mvcc.members import Introduction, Introductions
from kvorum.mvcc.outcome_table import OutcomeTable
from kvorum.mvcc.snapshot import FrozenState, Head
from kvorum.mvcc.store import Store, StoreReads
from kvorum.mvcc.types import Outcome, Repeated

# --- state_reads:
# What can be asked of a state: nothing here changes it.


class StateReads:
    """The reading half of the state machine, which sets what it stands on.

    ``get``, ``get_at``, ``range``, ``count`` and ``events`` are those of its
    :class:`~kvorum.mvcc.store.Store`. A revision below ``compacted_revision`` raises
    :class:`~kvorum.errors.Compacted`, one above ``revision``
    :class:`~kvorum.errors.FutureRevision`.
    """

    __slots__ = ("_leases", "_level", "_members", "_outcomes", "_quota", "_store", "users")

    _leases: Leases
    _level: int
    _members: Introductions
    _outcomes: OutcomeTable
    _quota: Quota
    _store: Store
    users: UsersTable
    """To be read only; another one after a snapshot was installed, so do not keep it."""

    @property
    def store(self) -> StoreReads:
        """Its keys; another one after a snapshot was installed, so do not keep it."""
        return self._store

    @property
    def level(self) -> int:
        """What the state may consist of (:mod:`kvorum.mvcc.format_level`)."""
        return self._level

    @property
    def revision(self) -> int:
        return self._store.revision

    @property
    def compacted_revision(self) -> int:
        """The state at this revision is the oldest that can be read."""
        return self._store.compacted_revision

    @property
    def history_revisions(self) -> int:
        """How many revisions are kept beside the oldest one."""
        return self._store.history_revisions

    @property
    def history_bytes(self) -> int:
        return self._store.history_bytes

    @property
    def newest_event_ms(self) -> int | None:
        """The log's time when the newest revision was made, None if that is forgotten."""
        return self._store.newest_event_ms

    def outcomes_since(self, born_min_ms: int, least: int) -> int:
        """How many outcomes are no older than that, but ``least`` if there are fewer."""
        return self._outcomes.count_since(born_min_ms, least)

    @property
    def time_ms(self) -> int:
        """The log's own time, as of the last batch that brought some."""
        return self._outcomes.now_ms

    @property
    def key_count(self) -> int:
        return len(self._store)

    @property
    def size_bytes(self) -> int:
        """What all keys that are present count for the quota (:mod:`kvorum.mvcc.store`)."""
        return self._store.size_bytes

    @property
    def is_full(self) -> bool:
        """Puts are refused: one was too much for the quota, or somebody raised an alarm."""
        return self._quota.is_full or bool(self._quota.alarms)

    @property
    def alarms(self) -> Collection[int]:
        """Members for which somebody said that the store is full."""
        return self._quota.alarms

    @property
    def lease_count(self) -> int:
        return self._leases.alive(self.time_ms)

    @property
    def first_lease_deadline_ms(self) -> int | None:
        """The log time at which the next lease expires; None if there are no leases."""
        return self._leases.first_deadline_ms

    @property
    def outcome_count(self) -> int:
        return len(self._outcomes)

    @property
    def members(self) -> Mapping[str, Introduction]:
        """Who introduced themselves, by member id; read it, do not keep it."""
        return self._members.introductions

    def etcd_address_of(self, member: str) -> str:
        """Return the address that a member last advertised for etcd's API, or ""."""
        return self._members.etcd_addresses.get(member, "")

    def lease(self, lease_id: str) -> Lease | None:
        """None if it never was, or is dead; read it, do not keep it."""
        return self._leases.get(lease_id, self.time_ms)

    def leases(self, after: str, limit: int) -> Sequence[Lease]:
        """Those alive with greater ids, by id; read them, do not keep them."""
        return self._leases.page(after, limit, self.time_ms)

    @property
    def newest_leases(self) -> Sequence[Lease]:
        """The last ones that came, the newest last; some may be gone."""
        return self._leases.newest

    def outcome(self, request_id: str) -> Outcome | None:
        """None if the id was never executed here, or so long ago that it was dropped."""
        return self._outcomes.get(request_id)


# --- state_machine

HISTORY_STEP_MS: Final = 10_000
"""By how much history may be over its age before an empty batch is due for that alone."""
_OFF: Final = Mode.OFF  # fetching a member of an enum costs more than a name


class _Contents(NamedTuple):
    applied_index: int
    level: int
    store: Store
    leases: Leases
    quota: Quota
    outcomes: OutcomeTable
    members: Introductions
    users: UsersTable


class StateMachine(StateReads):
    """The replicated state of one node: the store, its leases, members, users and outcomes.

    Entries are applied one by one in the order of the log, each exactly once.
    """

    __slots__ = (
        *("_applied_index", "_execution", "_puts", "_writes"),
        *("count", "events", "get", "get_at", "range"),
    )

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
    ) -> None:
        """Empty, or made of parts that nobody else uses."""
        self._take_over(
            _Contents(
                applied_index,
                level,
                Store() if store is None else store,
                Leases() if leases is None else leases,
                Quota(is_full=is_full, alarms=alarms),
                OutcomeTable() if outcomes is None else outcomes,
                Introductions() if members is None else members,
                UsersTable() if users is None else users,
            )
        )

    @property
    def applied_index(self) -> int:
        """Index of the last entry applied, 0 before the first."""
        return self._applied_index

    @property
    def state_hash(self) -> int:
        """64 bits, equal on all nodes that applied the same entries; in O(1)."""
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
            self._applied_index,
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
        )

    def apply_noop(self, index: int) -> None:
        """Count an entry that carries no commands."""
        self._check_next(index)
        self._applied_index = index

    def apply_membership(self, index: int, members: Collection[str]) -> None:
        """Count an entry that puts a membership in force; forget who is no member any more."""
        self._check_next(index)
        self._members.retain(members)
        self._applied_index = index

    def apply_level(self, index: int, level: int) -> None:
        """Count an entry that raises the level: all members know how to read it."""
        self._check_next(index)
        self._level = max(self._level, level)
        self._applied_index = index

    def apply(self, index: int, data: bytes) -> list[Outcome]:
        """Execute the batch in entry ``index``; one outcome per command, in its order.

        A command whose request id has an outcome changes nothing and gets that
        outcome again, also within one batch and whatever else it says. A command that
        may have had one which is forgotten changes nothing either. Neither holds for those
        whose outcomes are not kept: they are executed each time, whatever their request id.

        No outcomes at all: a right was taken away since the commands were allowed, so nothing of
        them is done, nor remembered. They may be proposed again.

        After the commands, leases end whose time is over, and what is too old is forgotten:
        of events none that this entry made, so that whoever looks at them after each entry
        sees all.

        Raises ``ValueError``, with the state unchanged, for data that this release
        cannot read. The entry is committed, so skipping it would make this replica
        differ from the others: the node must stop.
        """
        self._check_next(index)
        stamp, commands = decode_batch(data)
        time_ms = self._outcomes.advance_time(stamp)
        self._store.begin(time_ms)
        self._quota.begin(stamp)
        results: list[Outcome] = []
        if not _is_outdated(data, self.users):
            for kind, run in groupby(commands, type):
                results += self._execute(kind, list(run), index)
        reap(self._leases, self._writes, time_ms)
        if self.users.tokens:
            end_tokens(self.users, index, time_ms)
        self._quota.settle(self._store.size_bytes)
        self._evict(stamp, time_ms)
        self._applied_index = index
        return results

    def due_ms(self, stamp: Stamp) -> int | None:
        """The log's time at which a batch without commands would have something to do.

        ``stamp`` is what it would carry. None: nothing as it stands. It may be in the past.
        """
        store = self._store
        if (
            store.history_revisions > stamp.history_revisions_max
            or store.history_bytes > stamp.history_bytes_max
            or store.has_arrears
        ):
            return self.time_ms
        oldest_ms = store.oldest_event_ms
        if oldest_ms is not None:
            oldest_ms += stamp.history_age_s_max * 1000 + HISTORY_STEP_MS
        due = (self._leases.first_deadline_ms, self.users.tokens.due_ms, oldest_ms)
        return min((one for one in due if one is not None), default=None)

    def rebase(self, bump: int, *, with_users: bool = True) -> None:
        """Become the first state of a new cluster made of a backup, ``bump`` revisions later.

        Keys, leases and users stay. What belongs to the former cluster goes: history, outcomes,
        members and logins; if they are not wanted, users too.
        """
        self._store.rebase(bump)
        end_logins(self.users)
        users = self.users if with_users else UsersTable()
        self._take_over(
            self._contents()._replace(
                outcomes=self._forgotten(),
                members=Introductions(),
                users=users,
                quota=Quota(is_full=self._quota.is_full),
            )
        )

    def _forgotten(self) -> OutcomeTable:
        """Whatever is under way counts as one whose outcome is forgotten."""
        return OutcomeTable(now_ms=self.time_ms, forgotten_index=self._applied_index)

    def freeze(self, *, with_past: bool = True) -> FrozenState:
        """The state as it is now, to be written out while this one goes on; one at a time.

        Without the past it lacks most of what :meth:`rebase` would forget: history and outcomes.
        Unless there are users, the rest needs no higher level than the first, so every release can
        read it. Costs no more for a large store than for a small one.
        """
        least_level = FIRST_LEVEL if self.users.is_untouched else USERS_LEVEL
        level = self._level if with_past else least_level
        store, outcomes = self._store, self._outcomes if with_past else self._forgotten()
        alarms = sorted(self._quota.alarms) if with_past else ()
        members = self._members if with_past else Introductions(self._members.introductions)
        head = Head(
            applied_index=self._applied_index,
            revision=store.revision,
            compacted_revision=store.compacted_revision if with_past else store.revision,
            time_ms=outcomes.now_ms,
            forgotten_index=outcomes.forgotten_index,
            key_count=len(store),
            size_bytes=store.size_bytes,
            outcome_count=len(outcomes),
            lease_count=len(self._leases),
            is_full=self._quota.is_full,
            state_hash=self._hash(
                store.digest if with_past else store.present_digest,
                outcomes,
                members,
                level,
                alarms,
            ),
            members=dict(sorted(self._members.introductions.items())),
        )
        users = None if self.users.is_untouched else self.users.view()
        return FrozenState(
            level,
            head,
            outcomes.view(),
            self._leases,
            store,
            users=users,
            alarms=alarms,
            etcd_addresses=dict(sorted(members.etcd_addresses.items())),
            with_past=with_past,
        )

    def adopt(self, other: "StateMachine") -> None:
        """Take over the contents of ``other``, which gets those of this one: O(1).

        A state that was frozen here stays what it is.
        """
        mine = self._contents()
        self._take_over(other._contents())  # noqa: SLF001 - one of its own kind
        other._take_over(mine)  # noqa: SLF001 - likewise

    def drain(self) -> Iterator[None]:
        """Give all memory back in small steps; the machine is of no use from the first on.

        To let go of a million records at once takes a good part of a second.
        """
        yield from self._outcomes.drain()
        yield from self._store.drain()
        yield from self._leases.drain()

    def _execute(self, kind: type[Command], run: list[Command], index: int) -> list[Outcome]:
        """Commands of one kind that follow on one another."""
        if kind is Put and len(run) >= PUTS_MIN:
            outcomes = self._puts.carry_out(cast("list[Put]", run), index)
            if outcomes is not None:
                return outcomes
        return [self._execute_one(command, index) for command in run]

    def _execute_one(self, command: Command, index: int) -> Outcome:
        recorded, execution, time_ms = self._outcomes, self._execution, self._outcomes.now_ms
        if type(command) in REPEATABLE:
            return execution.execute(command, time_ms, index)
        outcome = recorded.get(command.request_id)
        if outcome is None:
            if command.after_index < recorded.forgotten_index:
                return execution.refuse_expired(command, time_ms)
            outcome = execution.execute(command, time_ms, index)
            recorded.add(outcome, index)
            return outcome
        return Repeated.of(outcome)

    def _evict(self, stamp: Stamp, time_ms: int) -> None:
        """Not without a stamp: no leader appends such a batch, and zeros are not "keep none"."""
        if stamp == UNSTAMPED:
            return
        self._outcomes.evict(stamp, by_bytes=self._level >= OUTCOMES_BYTES_LEVEL)
        self._store.evict(
            stamp.history_revisions_max,
            time_ms - stamp.history_age_s_max * 1000,
            stamp.history_bytes_max,
        )

    def _contents(self) -> _Contents:
        return _Contents(
            self._applied_index,
            self._level,
            self._store,
            self._leases,
            self._quota,
            self._outcomes,
            self._members,
            self.users,
        )

    def _take_over(self, contents: _Contents) -> None:
        index, level, store, leases, quota, outcomes, members, users = contents
        self._applied_index = index
        self._level = level
        self._store = store
        self.get, self.get_at = store.get, store.get_at
        self.range, self.count, self.events = store.range, store.count, store.events
        self._leases = leases
        self._quota = quota
        self._outcomes = outcomes
        self._members = members
        self.users = users
        self._writes = Writes(store, leases)
        self._execution = Execution(
            store, leases, quota, members=members, users=users, writes=self._writes
        )
        self._puts = PlainPuts(store, quota, outcomes, self._writes)

    def _check_next(self, index: int) -> None:
        expected = self._applied_index + 1
        assert index == expected, f"entry {index} applied where {expected} was next"


def _is_outdated(batch: bytes, users: UsersTable) -> bool:
    """While users count, what was allowed before the last right was taken away is not done."""
    counters = users.counters
    return counters.mode is not _OFF and checked_index_of(batch) < counters.narrowed_index
