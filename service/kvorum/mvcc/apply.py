"""The effect of the commands on keys and leases: comparisons, writes and lease expiry.

:class:`Execution` applies one command and returns its outcome. A command is fully validated before
it changes a key, so a rejected command changes none. :class:`PlainPuts` is a fast path for runs of
simple puts. :func:`expire_leases` runs after every batch. Other commands are applied by their
tables (:mod:`kvorum.mvcc.catalog`).

Work of unbounded size is a generator, which pauses so that the node can send heartbeats and serve
reads. It pauses in the middle of a revision only while the store hides its changes.
"""

import re
from collections.abc import Collection, Generator, Iterable, Iterator, Sequence
from typing import Final

from kvorum.mvcc.commands import (
    Begin,
    Compact,
    Compare,
    CompareAndSet,
    Delete,
    DeleteOp,
    EtcdTxn,
    Field,
    Increment,
    IncrementWithTtl,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseKeepAlives,
    LeaseRevoke,
    PlainCommand,
    Put,
    PutOp,
    Relation,
    RevertTxn,
    Txn,
    WriteOp,
)
from kvorum.mvcc.history.ended_leases import EndedLeases
from kvorum.mvcc.keys.etcd_txn import RELATIONS, Decision
from kvorum.mvcc.keys.json_compare import differ_trivially, json_equal, json_less
from kvorum.mvcc.keys.store import Store, StoreReads
from kvorum.mvcc.leases.live_leases import Leases, attach_key
from kvorum.mvcc.requests.outcomes import Outcomes
from kvorum.mvcc.space.quota import Quota
from kvorum.mvcc.types import (
    LEASE_RESERVED_MESSAGE,
    LEASE_TAKEN_MESSAGE,
    LEASES_FULL_MESSAGE,
    MISMATCH_MESSAGE,
    NOT_AN_INTEGER_MESSAGE,
    OTHERWISE_MESSAGE,
    OVERFLOW_MESSAGE,
    SUCCESS_MESSAGE,
    TOO_MANY_COMPARED_MESSAGE,
    TOO_MANY_DELETED_MESSAGE,
    CommandRejected,
    Incremented,
    KeyRange,
    Lease,
    Outcome,
    Record,
    Renewed,
    Result,
    Status,
    compacted_message,
    future_message,
    implicit_lease_id,
    is_implicit,
    missing_key_message,
    missing_lease_message,
    single_key,
)

# --- Comparisons --------------------------------------------------------------------------

COMPARED_BYTES_MAX: Final = 4 << 20
"""The most JSON that one transaction may parse. Comparisons that need no parsing are free."""

_UNBOUNDED: Final = 1 << 62  # bytes; ranges are limited by their number of keys instead
# Cached, because enum member lookup is slow.
_VALUE: Final = Field.VALUE
_LEASE: Final = Field.LEASE
_VERSION: Final = Field.VERSION
_CREATE_REVISION: Final = Field.CREATE_REVISION


def all_hold(store: StoreReads, compares: Iterable[Compare]) -> bool | None:
    """Return whether all of a transaction's comparisons hold, stopping at the first failure.

    Return None if evaluating them exceeds the work limits.
    """
    comparing = _Comparing(store)
    try:
        for compare in compares:
            if not comparing.holds(compare):
                return False
    except _WorkLimitExceeded:
        return None
    return True


class _WorkLimitExceeded(Exception):
    pass


class _Comparing:
    """Evaluates one transaction's comparisons within its budget of keys and bytes."""

    __slots__ = ("_bytes_left", "_keys_left", "_store")

    def __init__(self, store: StoreReads) -> None:
        self._store = store
        self._keys_left = store.thresholds.compared_keys_max
        self._bytes_left = COMPARED_BYTES_MAX

    def holds(self, compare: Compare) -> bool:
        if compare.end is None:
            return self._holds_of(compare, self._store.get(compare.key))
        keys = KeyRange(compare.key, compare.end or None)
        page = self._store.range(keys, limit=self._keys_left, bytes_max=_UNBOUNDED)
        if not all(self._holds_of(compare, record) for _, record in page.items):
            return False
        if page.more:
            raise _WorkLimitExceeded
        self._keys_left -= len(page.items)
        return True

    def _holds_of(self, compare: Compare, record: Record | None) -> bool:
        relation, operand = compare.relation, compare.operand
        if compare.field is _VALUE:
            if record is None or not isinstance(operand, bytes):
                return relation is Relation.NOT_EQUAL
            if not record.content_type:
                return self._json_holds(relation, record.value, operand)
            actual: bytes | int = record.value
        else:
            actual = _attribute(compare.field, record)
        if isinstance(actual, bytes) is not isinstance(operand, bytes):
            return relation is Relation.NOT_EQUAL
        return bool(RELATIONS[relation](actual, operand))

    def _json_holds(self, relation: Relation, value: bytes, operand: bytes) -> bool:
        has_order = relation is Relation.LESS or relation is Relation.GREATER
        if value != operand and (has_order or not differ_trivially(value, operand)):
            self._bytes_left -= len(value) + len(operand)
            if self._bytes_left < 0:
                raise _WorkLimitExceeded
        if not has_order:
            return json_equal(value, operand) is (relation is Relation.EQUAL)
        return json_less(value, operand) if relation is Relation.LESS else json_less(operand, value)


def _attribute(field: Field, record: Record | None) -> bytes | int:
    if field is _LEASE:
        return b"" if record is None else record.lease.encode()
    if record is None:
        return 0
    if field is _VERSION:
        return record.version
    return record.create_revision if field is _CREATE_REVISION else record.mod_revision


# --- Writes -------------------------------------------------------------------------------


class Writes:
    """Writes keys while keeping each lease's set of attached keys up to date.

    Call :meth:`remove_empty_leases` after the writes of each revision. An implicit lease that lost
    its last key is not removed earlier, because it may gain another at the same revision.
    """

    __slots__ = ("_emptied", "_leases", "_store", "ended", "thresholds")

    def __init__(self, store: Store, leases: Leases, ended: EndedLeases) -> None:
        self.ended = ended
        self._store = store
        self._leases = leases
        self._emptied: list[Lease] = []
        self.thresholds = store.thresholds

    def put(
        self, revision: int, key: bytes, value: bytes, lease: Lease | None, content_type: str
    ) -> bool:
        """Write a key, and return whether that has detached it from a lease."""
        lease_id = "" if lease is None else lease.id  # Share one string among the lease's records.
        old = self._store.put_at(revision, key, value, lease_id, content_type)
        former_id = "" if old is None else old.lease
        if former_id == lease_id:
            return False
        if lease is not None:
            attach_key(lease, key)
        if former_id:
            self._detach(former_id, key)
        return bool(former_id)

    def put_together(self, ops: Collection[WriteOp | None]) -> bool:
        """Apply ``ops`` in bulk at one new revision, and return whether that was possible.

        They must be many puts without leases or TTLs. The caller ensures distinct keys.
        """
        if not self.thresholds.puts_min <= len(ops) <= self.thresholds.delete_keys_max:
            return False
        puts = [op for op in ops if isinstance(op, PutOp) and not (op.lease or op.ttl_ms)]
        if len(puts) != len(ops):
            return False
        for key, lease_id in self._store.put_all(puts, together=True):
            self._detach(lease_id, key)
        self.remove_empty_leases()
        return True

    def delete_together(self, changes: dict[bytes, PutOp | None]) -> bool:
        """Apply ``changes`` in bulk at one new revision, and return whether that was possible.

        They must be many deletions of existing keys, in key order.
        """
        if len(changes) < self.thresholds.puts_min or any(changes.values()):
            return False
        keys = list(changes)
        if keys != sorted(keys):
            return False
        self._delete_all(self._store.next_revision(), keys)
        self.remove_empty_leases()
        return True

    def delete(self, revision: int, key: bytes) -> None:
        """Delete a key, which must exist, and detach it from its lease."""
        old = self._store.delete_at(revision, key)
        assert old is not None, "only keys that exist are deleted at a revision"
        if old.lease:
            self._detach(old.lease, key)

    def release(self, lease_id: str, key: bytes) -> None:
        """Detach a key from its former lease, and remove an implicit lease that is left empty.

        Use this only after a revision's only write.
        """
        self._detach(lease_id, key)
        self.remove_empty_leases()

    def remove_empty_leases(self) -> None:
        """Remove the expired, revoked or implicit (per-key TTL) leases left without keys."""
        while self._emptied:
            lease = self._emptied.pop()
            if not lease.key_count and self._leases.find(lease.id) is lease:
                self._leases.remove(lease)
                self.ended.note_removed(lease, self._store.time_ms)

    def note_expired(self, lease: Lease) -> None:
        """Record that a lease has reached its deadline, before its keys are deleted."""
        self.ended.note_expired(lease, self._store.revision)

    def end(self, lease: Lease, keys_max: int) -> int:
        """Delete up to ``keys_max`` of a lease's keys at one revision, and return how many.

        The lease is removed if it has no keys left.
        """
        keys = lease.keys(keys_max)
        if keys:
            self._delete_all(self._store.next_revision(), keys)
        if not lease.key_count:
            self._emptied.append(lease)
        self.remove_empty_leases()
        return len(keys)

    def end_whole(self, lease: Lease) -> Generator[None, None, int]:
        """Remove a lease and delete all its keys at one revision, and return their number."""
        count = lease.key_count
        if count <= self.thresholds.delete_keys_max:
            return self.end(lease, count)
        self._leases.kill(lease, self._store.time_ms)  # Readers must not see it lose its keys.
        self._store.hide_changes()
        revision = self._store.next_revision()
        while lease.key_count:
            self._delete_all(revision, lease.keys(self.thresholds.step_keys))
            yield
        self.end(lease, 0)
        yield from self._store.show_changes()
        return count

    def write_all(self, ops: Sequence[WriteOp]) -> Generator[None, None, int]:
        """Apply writes in order at one new revision, and return the number of events.

        The leases of the puts must exist. Without events, there is no new revision.
        """
        if len({op.key for op in ops}) == len(ops) and self.put_together(ops):
            return len(ops)
        store, most = self._store, len(ops)
        keys_max, step_keys = self.thresholds.delete_keys_max, self.thresholds.step_keys
        for op in ops:
            if isinstance(op, DeleteOp) and op.end is not None and most <= keys_max:
                most += store.count(KeyRange(op.key, op.end or None))
        if most > keys_max:
            store.hide_changes()
        revision, changed, paused_at = store.revision + 1, 0, 0
        for op in ops:
            count = step_keys
            while count == step_keys:
                count = self._write_some(revision, op)
                changed += count
                if store.shadow is not None and changed - paused_at >= step_keys:
                    paused_at = changed
                    yield
        if changed:
            store.next_revision()
        self.remove_empty_leases()
        if store.shadow is not None:
            yield from store.show_changes()
        return changed

    def _write_some(self, revision: int, op: WriteOp) -> int:
        """Apply an operation to at most ``step_keys`` keys, and return their number."""
        if isinstance(op, PutOp):
            lease = self._leases.find(op.lease) if op.lease else None
            self.put(revision, op.key, op.value, lease, op.content_type)
            return 1
        if op.end is None:
            if self._store.get(op.key) is None:
                return 0
            self.delete(revision, op.key)
            return 1
        keys = self._store.first_keys(KeyRange(op.key, op.end or None), self.thresholds.step_keys)
        if keys:
            self._delete_all(revision, keys)
        return len(keys)

    def _delete_all(self, revision: int, keys: Sequence[bytes]) -> None:
        for lease_id, attached in self._store.delete_all(revision, keys).items():
            self._note_if_emptied(self._leases.detach_all(lease_id, attached))

    def _detach(self, lease_id: str, key: bytes) -> None:
        self._note_if_emptied(self._leases.detach(lease_id, key))

    def _note_if_emptied(self, lease: Lease) -> None:
        if not lease.key_count and is_implicit(lease.id):
            self._emptied.append(lease)


class PlainPuts:
    """The fast path for a run of puts without leases, which is most of a busy store's load.

    The result is the same as from :class:`Execution`, at less than half the cost.
    """

    __slots__ = ("_outcomes", "_quota", "_store", "_writes")

    def __init__(self, store: Store, quota: Quota, outcomes: Outcomes, writes: Writes) -> None:
        self._store = store
        self._quota = quota
        self._outcomes = outcomes
        self._writes = writes

    def apply(
        self, puts: Sequence[Put], index: int, *, with_fingerprints: bool
    ) -> list[Outcome] | None:
        """Apply the puts of log entry ``index`` and return their outcomes.

        Return None without changing anything if any put has a lease, might be rejected, or might be
        a duplicate.
        """
        store, forgotten_index = self._store, self._outcomes.forgotten_index
        for put in puts:
            if put.lease or put.ttl_ms or put.after_index < forgotten_index:
                return None
        request_ids = [put.request_id for put in puts]
        if not (self._quota.has_room_for_puts(puts) and self._outcomes.are_new(request_ids)):
            return None
        first_revision = store.revision + 1
        checksums: list[int] = []  # These are the fingerprints of puts without a TTL.
        for key, lease in store.put_all(puts, checksums=checksums):
            self._writes.release(lease, key)
        fingerprints = checksums if with_fingerprints else [0] * len(puts)
        return self._outcomes.add_puts(request_ids, fingerprints, first_revision, index)


# --- Transactions -------------------------------------------------------------------------


class Branch:
    """The planned writes of a transaction branch, validated against the state before it.

    The constructor raises :class:`CommandRejected`: LEASE_NOT_FOUND or TOO_MANY for the first
    offending operation, or else FULL if the writes together exceed the quota.
    """

    __slots__ = ("_changes", "_deletions_left", "_store")

    def __init__(
        self, store: Store, leases: Leases, quota: Quota, ops: Iterable[WriteOp], now_ms: int
    ) -> None:
        self._store = store
        changes: dict[bytes, PutOp | None] = {}  # in operation order; None deletes
        self._changes = changes
        self._deletions_left = store.thresholds.delete_keys_max
        has_put = False  # An alarm also rejects a put that a later delete overrides.
        for op in ops:
            if isinstance(op, DeleteOp):
                self._delete(op)
                continue
            if op.lease and leases.get(op.lease, now_ms) is None:
                raise CommandRejected(Status.LEASE_NOT_FOUND, missing_lease_message(op.lease))
            changes.pop(op.key, None)  # The last operation wins, and takes its own position.
            changes[op.key] = op
            has_put = True
        if has_put:
            deleted = [key for key, put in changes.items() if put is None]
            quota.admit(list(filter(None, changes.values())), deleted)

    def apply(self, writes: Writes, leases: Leases, now_ms: int) -> int:
        """Apply the transaction branch's writes at one new revision, and return their count.

        A branch without writes creates no revision.
        """
        changes = self._changes
        if not changes or writes.put_together(changes.values()) or writes.delete_together(changes):
            return len(changes)
        revision = self._store.next_revision()
        own = 0
        for key, put in changes.items():
            if put is None:
                writes.delete(revision, key)
                continue
            lease = leases.get(put.lease, now_ms) if put.lease else None
            if put.ttl_ms and lease is None:
                lease = leases.grant(implicit_lease_id(revision, own), put.ttl_ms, now_ms)
                own += 1
            writes.put(revision, key, put.value, lease, put.content_type)
        writes.remove_empty_leases()
        return len(changes)

    def _delete(self, op: DeleteOp) -> None:
        if op.end is None:
            keys = [op.key] if self._store.get(op.key) is not None else []
        else:
            keys_max = self._store.thresholds.delete_keys_max
            limit = min(op.limit or keys_max, keys_max)
            span = KeyRange(op.key, op.end or None)
            page = self._store.range(span, limit=limit, bytes_max=_UNBOUNDED)
            if page.more and limit != op.limit:
                raise CommandRejected(Status.TOO_MANY, TOO_MANY_DELETED_MESSAGE)
            keys = [key for key, _ in page.items]
        self._deletions_left -= len(keys)
        if self._deletions_left < 0:
            raise CommandRejected(Status.TOO_MANY, TOO_MANY_DELETED_MESSAGE)
        for key in keys:
            self._changes.pop(key, None)
            self._changes[key] = None


def _deleted_by(store: Store, ops: Sequence[WriteOp]) -> Iterator[bytes]:
    """Yield the first ``delete_keys_max`` distinct keys that ``ops`` delete and do not put."""
    keys_max = store.thresholds.delete_keys_max
    written = {op.key for op in ops if isinstance(op, PutOp)}
    deleted: set[bytes] = set()
    for op in ops:
        if isinstance(op, DeleteOp):
            span = single_key(op.key) if op.end is None else KeyRange(op.key, op.end or None)
            deleted.update(store.first_keys(span, keys_max - len(deleted)))
    yield from sorted(deleted - written)


# --- Commands -----------------------------------------------------------------------------

# Cached, because enum member lookup is slow.
_SUCCESS: Final = Status.SUCCESS

COUNTER_MIN: Final = -(1 << 63)
COUNTER_MAX: Final = (1 << 63) - 1
_COUNTER_CHARACTERS_MAX: Final = 20
_ZERO: Final = Record(b"0", 0, 0, 0)
_INTEGER: Final = re.compile(rb"\s*(-?[0-9]+)\s*")


def sum_of(record: Record | None, by: int) -> int:
    """Return the value of a counter after an increment. Raises ``CommandRejected``."""
    record = record or _ZERO
    integer = None if record.content_type else _INTEGER.fullmatch(record.value)
    if integer is None:
        raise CommandRejected(Status.CONFLICT, NOT_AN_INTEGER_MESSAGE)
    old = int(integer[1][: _COUNTER_CHARACTERS_MAX + 1])  # Longer ones are out of range too.
    new = old + by
    if min(old, new) < COUNTER_MIN or max(old, new) > COUNTER_MAX:
        raise CommandRejected(Status.CONFLICT, OVERFLOW_MESSAGE)
    return new


class Execution:
    """Executes deduplicated commands on keys and leases."""

    __slots__ = ("_leases", "_quota", "_store", "_writes")

    def __init__(self, store: Store, leases: Leases, quota: Quota, writes: Writes) -> None:
        self._store = store
        self._leases = leases
        self._quota = quota
        self._writes = writes

    def execute(self, command: PlainCommand, time_ms: int) -> Outcome:
        """Apply a command at log time ``time_ms``."""
        try:
            if type(command) is Put:
                return self._put(command, time_ms)
            return self._execute(command, time_ms)
        except CommandRejected as error:
            return self.rejected(command, error, time_ms)

    def _execute(self, command: PlainCommand, time_ms: int) -> Outcome:  # noqa: PLR0911
        match command:
            case CompareAndSet():
                return self._compare_and_set(command, time_ms)
            case Delete():
                return self._delete(command, time_ms)
            case Txn():
                return self._transact(command, time_ms)
            case Increment():
                return self._increment(command, time_ms)
            case LeaseKeepAlive() | LeaseKeepAlives() | LeaseRevoke():
                return self._change_lease(command, time_ms)
            case Compact():
                return self._compact(command, time_ms)
            case Begin():
                if not self._store.revision:
                    self._store.add_empty_first_revision()
                return self.succeeded(command, time_ms, 0)
            case _:
                raise AssertionError("another method or a table executes this command")

    def execute_in_steps(
        self, command: EtcdTxn | LeaseRevoke, time_ms: int
    ) -> Generator[None, None, Outcome]:
        """Apply a command that may delete any number of keys, at log time ``time_ms``."""
        store, leases = self._store, self._leases
        if isinstance(command, LeaseRevoke):
            lease = leases.get(command.lease, time_ms)
            if lease is None:
                return self._missing_lease(command, time_ms)
            changed = yield from self._writes.end_whole(lease)
            return self._outcome(command, _SUCCESS, SUCCESS_MESSAGE, time_ms, changed)
        decision = Decision(lambda: store, lambda lease: leases.get(lease, time_ms) is not None)
        try:
            yield from decision.evaluate(command)
            puts = [op for op in decision.writes if isinstance(op, PutOp)]
            if puts:
                # Below format level 12, its deletes made no room for its puts.
                deleted = _deleted_by(store, decision.writes) if self._quota.has_reserve else ()
                self._quota.admit(puts, deleted)
        except CommandRejected as error:
            return self.rejected(command, error, time_ms)
        changed = yield from self._writes.write_all(decision.writes)
        return decision.outcome(command.request_id, store.revision, time_ms, changed)

    # --- Keys -----------------------------------------------------------------------------

    def _put(self, command: Put, time_ms: int, result: Result | None = None) -> Outcome:
        lease: Lease | None = None
        if command.lease:
            lease = self._leases.get(command.lease, time_ms)
            if lease is None:
                return self._missing_lease(command, time_ms)
        self._quota.admit_put(command)
        revision = self._store.next_revision()
        if command.ttl_ms and lease is None:
            lease = self._leases.grant(implicit_lease_id(revision), command.ttl_ms, time_ms)
        if self._writes.put(revision, command.key, command.value, lease, command.content_type):
            self._writes.remove_empty_leases()
        return Outcome(command.request_id, _SUCCESS, SUCCESS_MESSAGE, revision, time_ms, 1, result)

    def _compare_and_set(self, command: CompareAndSet, time_ms: int) -> Outcome:
        record = self._store.get(command.key)
        if record is None:
            return self._missing(command, time_ms)
        if record.content_type or not json_equal(record.value, command.expected):
            return self._outcome(command, Status.VALUE_MISMATCH, MISMATCH_MESSAGE, time_ms)
        return self._replace(command, command.value, record.lease, None, time_ms)

    def _increment(self, command: Increment, time_ms: int) -> Outcome:
        record = self._store.get(command.key) or _ZERO
        ttl_ms = command.ttl_ms if isinstance(command, IncrementWithTtl) else 0
        if ttl_ms and record.lease and self._leases.get(record.lease, time_ms) is None:
            record = _ZERO
        new = sum_of(record, command.by)
        if ttl_ms and not record.lease:
            put = Put(command.request_id, command.key, b"%d" % new, ttl_ms=ttl_ms)
            return self._put(put, time_ms, Incremented(new))
        return self._replace(command, b"%d" % new, record.lease, Incremented(new), time_ms)

    def _replace(
        self,
        command: CompareAndSet | Increment,
        value: bytes,
        lease: str,
        result: Incremented | None,
        time_ms: int,
    ) -> Outcome:
        """Write a JSON value to a key that stays attached to ``lease``, if the quota allows it."""
        self._quota.admit((PutOp(command.key, value, lease),))
        self._store.put(command.key, value, lease)
        return self.succeeded(command, time_ms, 1, result)

    def _delete(self, command: Delete, time_ms: int) -> Outcome:
        old = self._store.delete(command.key)
        if old is None:
            return self._missing(command, time_ms)
        if old.lease:
            self._writes.release(old.lease, command.key)
        return self._outcome(command, _SUCCESS, SUCCESS_MESSAGE, time_ms, 1)

    def _transact(self, command: Txn, time_ms: int) -> Outcome:
        if isinstance(command, RevertTxn):
            return self._transact_with_revived(command, time_ms)
        return self._run_branch(command, time_ms)

    def _run_branch(self, command: Txn, time_ms: int) -> Outcome:
        holds = all_hold(self._store, command.compares)
        if holds is None:
            return self._outcome(command, Status.TOO_MANY, TOO_MANY_COMPARED_MESSAGE, time_ms)
        ops = command.then if holds else command.orelse
        branch = Branch(self._store, self._leases, self._quota, ops, time_ms)
        changed = branch.apply(self._writes, self._leases, time_ms)
        if holds:
            return self._outcome(command, _SUCCESS, SUCCESS_MESSAGE, time_ms, changed)
        return self._outcome(command, Status.OTHERWISE, OTHERWISE_MESSAGE, time_ms, changed)

    def _transact_with_revived(self, command: RevertTxn, time_ms: int) -> Outcome:
        leases = self._leases
        revived = [
            Lease(lease_id, ttl_ms, deadline_ms)
            for lease_id, ttl_ms, deadline_ms in command.revived
            if deadline_ms > time_ms and leases.find(lease_id) is None
        ]
        for lease in revived:
            leases.add(lease)
        try:
            return self._run_branch(command, time_ms)
        finally:
            for lease in revived:
                if not lease.key_count:
                    leases.remove(lease)

    def _compact(self, command: Compact, time_ms: int) -> Outcome:
        store, revision = self._store, command.revision
        if revision < store.compacted_revision:
            message = compacted_message(revision, store.compacted_revision)
            return self._outcome(command, Status.COMPACTED, message, time_ms)
        if revision > store.revision:
            message = future_message(revision, store.revision)
            return self._outcome(command, Status.FUTURE_REVISION, message, time_ms)
        store.compact(revision)
        return self._outcome(command, _SUCCESS, SUCCESS_MESSAGE, time_ms)

    # --- Leases ---------------------------------------------------------------------------

    def _change_lease(
        self, command: LeaseKeepAlive | LeaseKeepAlives | LeaseRevoke, time_ms: int
    ) -> Outcome:
        if isinstance(command, LeaseKeepAlives):
            ttls_ms = tuple([self._renew(lease_id, time_ms) for lease_id in command.leases])
            return self.succeeded(command, time_ms, 0, Renewed(ttls_ms))
        lease = self._leases.get(command.lease, time_ms)
        if lease is None:
            return self._missing_lease(command, time_ms)
        if isinstance(command, LeaseKeepAlive):
            self._leases.renew(lease, time_ms)
            return self.succeeded(command, time_ms, 0, Renewed((lease.ttl_ms,)))
        changed = self._writes.end(lease, self._store.thresholds.delete_keys_max)
        if lease.key_count:
            self._leases.kill(lease, time_ms)
        return self._outcome(command, _SUCCESS, SUCCESS_MESSAGE, time_ms, changed)

    def _renew(self, lease_id: str, time_ms: int) -> int:
        """Renew a lease and return its TTL, or 0 if it is gone."""
        lease = self._leases.get(lease_id, time_ms)
        if lease is None:
            return 0
        self._leases.renew(lease, time_ms)
        return lease.ttl_ms

    def grant(self, command: LeaseGrant, owner: str, time_ms: int) -> Outcome:
        """Grant a lease to the user ``owner``, which is "" if that is unknown."""
        try:
            return self._grant(command, owner, time_ms)
        except CommandRejected as error:
            return self.rejected(command, error, time_ms)

    def _grant(self, command: LeaseGrant, owner: str, time_ms: int) -> Outcome:
        leases = self._leases
        if is_implicit(command.lease):
            return self._outcome(command, Status.CONFLICT, LEASE_RESERVED_MESSAGE, time_ms)
        if leases.find(command.lease) is not None:  # even if it has expired but still has keys
            return self._outcome(command, Status.CONFLICT, LEASE_TAKEN_MESSAGE, time_ms)
        if leases.granted >= self._store.thresholds.leases_max and not self._quota.has_alarm:
            return self._outcome(command, Status.FULL, LEASES_FULL_MESSAGE, time_ms)
        self._quota.admit_lease(owner)
        leases.grant(command.lease, command.ttl_ms, time_ms, owner)
        return self._outcome(command, _SUCCESS, SUCCESS_MESSAGE, time_ms)

    # --- Helpers --------------------------------------------------------------------------

    def _missing(self, command: CompareAndSet | Delete, time_ms: int) -> Outcome:
        message = missing_key_message(command.key)
        return self._outcome(command, Status.KEY_NOT_FOUND, message, time_ms)

    def _missing_lease(self, command: Put | LeaseKeepAlive | LeaseRevoke, time_ms: int) -> Outcome:
        message = missing_lease_message(command.lease)
        return self._outcome(command, Status.LEASE_NOT_FOUND, message, time_ms)

    def rejected(self, command: PlainCommand, error: CommandRejected, time_ms: int) -> Outcome:
        """Return the outcome of a command that has changed nothing."""
        request_id, revision = command.request_id, self._store.revision
        return Outcome(request_id, error.status, error.message, revision, time_ms, 0, error.result)

    def succeeded(
        self, command: PlainCommand, time_ms: int, changed: int, result: Result | None = None
    ) -> Outcome:
        request_id, revision = command.request_id, self._store.revision
        return Outcome(request_id, _SUCCESS, SUCCESS_MESSAGE, revision, time_ms, changed, result)

    def _outcome(
        self, command: PlainCommand, status: Status, message: str, time_ms: int, changed: int = 0
    ) -> Outcome:
        revision = self._store.revision
        return Outcome(command.request_id, status, message, revision, time_ms, changed)


# --- Lease expiry -------------------------------------------------------------------------


def expire_leases(leases: Leases, writes: Writes, now_ms: int, *, whole: bool) -> Iterator[None]:
    """Remove the leases that have expired at ``now_ms`` and delete their keys.

    Leases expire in order of deadline, then ID. With ``whole``, each one's keys are deleted at one
    revision; otherwise the batch's limit can split them. The following batches handle what is left.
    """
    left = writes.thresholds.expire_keys_max
    while left > 0:
        deadline_ms = leases.first_deadline_ms
        if deadline_ms is None or deadline_ms > now_ms:
            return
        writes.note_expired(leases.first())
        if whole:
            count = yield from writes.end_whole(leases.first())
        else:
            count = writes.end(leases.first(), left)
        left -= max(1, count)
