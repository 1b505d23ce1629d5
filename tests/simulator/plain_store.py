"""A reference model of the store that keeps every revision of every key.

It is written from the documentation of the commands, not from the real store's code. It has no
indexes and never frees history, so it is suitable only for checking.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from operator import eq, gt, lt, ne
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from kvorum.mvcc.commands import (
    UNSTAMPED,
    Begin,
    Command,
    Compact,
    CompactShared,
    Compare,
    CompareAndSet,
    Delete,
    DeleteOp,
    EtcdTxn,
    Field,
    ForgetKey,
    Increment,
    IncrementWithTtl,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    NestedOp,
    Put,
    PutOp,
    QuotaCommand,
    ReadOp,
    Relation,
    RemoveQuota,
    RemoveRetention,
    RevertTxn,
    SetAlarm,
    SetQuota,
    SetRetention,
    Stamp,
    Txn,
    UpdateOp,
    WriteOp,
)
from kvorum.mvcc.history.event_history import EVENT_BYTES
from kvorum.mvcc.thresholds import THRESHOLDS, Thresholds
from kvorum.mvcc.types import KeyRange, Status
from kvorum.schemas.lease_ids import lease_number
from tests.simulator.plain_folders import PlainFolders
from tests.simulator.plain_json import is_equal, is_less
from tests.simulator.plain_retention import PlainRetention, Revision
from tests.simulator.plain_space import PlainQuotas, PlainReserve, User


class Kept(Struct, frozen=True):
    """A key's value and metadata at one revision."""

    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    lease: str
    content_type: str = ""


_ZERO = Kept(b"0", 0, 0, 0, "")
_INT64 = range(-(1 << 63), 1 << 63)


class _Rejected(Exception):
    def __init__(self, status: Status) -> None:
        self.status = status


def _require(holds: bool, otherwise: Status) -> None:
    if not holds:
        raise _Rejected(otherwise)


class _Lease(Struct):
    ttl_ms: int
    deadline_ms: int


class PlainStore:
    """The reference store. ``events`` maps the changed keys of each revision, starting at 1."""

    def __init__(self, thresholds: Thresholds = THRESHOLDS) -> None:
        self.now_ms = 0
        self.index = 0  # The log index of the current batch, for the next two records.
        self.renewals = defaultdict[str, list[tuple[int, int]]](list)
        """The log index and TTL of each lease's renewals."""
        self.endings = defaultdict[str, list[int]](list)
        """The log indexes at which each lease was revoked or found expired."""
        self.alarms = frozenset[int]()
        self._thresholds = thresholds
        self.events: list[dict[bytes, Kept | None]] = []
        self.replaced: list[dict[bytes, Kept]] = []
        """The records that each revision overwrote or deleted."""
        self.retention = PlainRetention()
        self.folders: PlainFolders | None = None  # from format level 12 on
        self._empty_folders_max: int | None = None
        self.leases: dict[str, _Lease] = {}
        self.last_leases: dict[str, _Lease] = {}
        """The last state of every lease that a key has had."""
        self._ended_ttls: set[tuple[str, int, int]] = set()
        self.compacted = 0
        """The revision up to which the real store has compacted its history."""
        self.is_full = False
        self.grantor = ""  # The owner of a lease that the current command grants.
        self._owners: dict[str, str] = {}
        self.quotas = PlainQuotas()
        self._reserve = PlainReserve()
        self.shares_space = False  # True from format level 12 on.
        self._pads_values = False  # True from format level 13 on.
        self.ends_whole_leases = False  # True from format level 8 on.
        self.charges_leases = False  # True from format level 9 on.
        self._stamp = UNSTAMPED
        self._begun_at = 0  # A batch never compacts its own revisions.
        self._keys: dict[bytes, Kept] = {}
        self._revisions: list[Revision] = []
        self._made_bytes: list[int] = []  # The history size of each revision.
        self._cached: tuple[int, dict[bytes, Kept]] = (0, {})

    @property
    def revision(self) -> int:
        return len(self.events)

    # --- Queries ---

    def at(self, revision: int) -> dict[bytes, Kept]:
        """Return a read-only map of all keys at a revision. Fastest for ascending revisions."""
        if revision < self._cached[0]:
            self._cached = (0, {})
        seen, keys = self._cached
        for made in self.events[seen:revision]:
            for key, kept in made.items():
                keys.pop(key, None)
                if kept is not None:
                    keys[key] = kept
        self._cached = (revision, keys)
        return keys

    def time_of(self, revision: int) -> int:
        return self._revisions[revision - 1].time_ms

    def key_at(self, key: bytes, revision: int) -> Kept | None:
        """Return a key's record at a revision, or None if it did not exist."""
        for made in reversed(self.events[:revision]):
            if key in made:
                return made[key]
        return None

    @property
    def keys(self) -> dict[bytes, Kept]:
        """The current keys. The caller must not modify the result."""
        return self._keys

    @property
    def size_bytes(self) -> int:
        """The size that counts against the storage quota."""
        leases_bytes = 320 * self._granted() if self.charges_leases else 0
        return _size_bytes(self._keys) + leases_bytes + self.retention.reserved_bytes

    @property
    def sizes(self) -> dict[bytes, int]:
        """What each key counts against the quotas."""
        return {key: _size_bytes({key: kept}) for key, kept in self._keys.items()}

    def _granted(self) -> int:
        return sum(not id_.startswith("ttl-") for id_ in self.leases)

    # --- Batches ---

    def begin_folders(self) -> None:
        """Give the folders their own histories, unless they have them."""
        if self.folders is None:
            count_max = self._thresholds.folder_histories_max
            self.folders = PlainFolders(self._revisions, self.compacted, count_max)

    def add_message(self, message: str) -> None:
        """Charge the histories for the message of the newest revision."""
        if message and self.folders is not None:
            size_bytes = 128 + len(message) * (1 if message.isascii() else 4)
            self._revisions[-1] = replace(self._revisions[-1], message_bytes=size_bytes)
            self._made_bytes[-1] += size_bytes

    def begin(self, stamp: Stamp) -> None:
        """Start applying a batch of commands, with the log time and quota limits in ``stamp``."""
        self._stamp = stamp
        self._begun_at = self.revision
        self.now_ms = max(self.now_ms, stamp.time_ms)
        if stamp != UNSTAMPED and not stamp.quota_bytes:
            self._relieve()
        self._follow_declarations()
        for lease in self.leases:
            if not self._is_alive(lease):
                self.endings[lease].append(self.index)

    def end(self) -> None:
        """Finish a batch: expire leases, recheck the quota, then shorten the histories."""
        self._expire_leases()
        self.retention.enforce_limits(self._revisions, self.now_ms)
        self.quotas.count_some(self._keys, self._thresholds.counted_keys_max)
        self._recheck_quota()
        if self._stamp != UNSTAMPED:
            self._compact_history()
        self._keep_in_folders(self.revision)
        if self.folders is not None and self._stamp != UNSTAMPED:
            oldest_ms = self.now_ms - self._stamp.history_age_s_max * 1000
            self.folders.enforce_limits(self._stamp.history_bytes_max, oldest_ms)

    def _keep_in_folders(self, newest: int) -> None:
        """Let the folders keep what was just compacted, judged by the writes up to ``newest``."""
        if self.folders is not None:
            bytes_max = 1 << 62 if self._stamp == UNSTAMPED else self._stamp.history_bytes_max
            self.folders.see(newest, self._keys, self._empty_folders_max)
            self.folders.compact(self.compacted, bytes_max // 16)

    def _compact(self, command: Compact) -> None:
        revision, folders = command.revision, self.folders
        _require(revision <= self.revision, Status.FUTURE_REVISION)
        until = min(revision, self._begun_at)
        if folders is None or isinstance(command, CompactShared):
            _require(revision >= self.compacted, Status.COMPACTED)
            self.compacted = max(self.compacted, until)
            self._keep_in_folders(self._begun_at)
            return
        folders.see(self._begun_at, self._keys, self._empty_folders_max)
        oldest = min(self.compacted, folders.default_start, *folders.starts.values())
        _require(revision >= oldest, Status.COMPACTED)
        self.compacted = max(self.compacted, until)
        folders.erase(until)

    def _expire_leases(self) -> None:
        """Expire leases in deadline order, up to the per-batch limit on deleted keys."""
        left = self._thresholds.expire_keys_max
        while left > 0:
            dead = [(lease.deadline_ms, id_) for id_, lease in self.leases.items()]
            if not dead or min(dead)[0] > self.now_ms:
                return
            keys_max = len(self._keys) if self.ends_whole_leases else left
            left -= max(1, self._end(min(dead)[1], keys_max))

    def _recheck_quota(self) -> None:
        quota_bytes = self._stamp.quota_bytes
        if quota_bytes and 10 * self.size_bytes <= 9 * quota_bytes:
            self._relieve()

    def _relieve(self) -> None:
        self.is_full, self._reserve = False, PlainReserve()

    def share_fairly(self) -> None:
        """Start to use the rules of format level 13, for space and for the places of histories."""
        self._empty_folders_max = self._thresholds.empty_folders_kept
        self._pads_values = self.quotas.limits_locks = True
        self._follow_declarations()

    def _follow_declarations(self) -> None:
        if self.shares_space:
            self.quotas.follow(self.retention.tables, self._keys)

    def _compact_history(self) -> None:
        """Compact the oldest revisions until the history is within all its limits."""
        stamp = self._stamp
        while self.compacted < self._begun_at:
            age_ms = self.now_ms - self._revisions[self.compacted].time_ms
            size_bytes = sum(self._made_bytes[self.compacted :])
            if stamp.history_age_s_min and age_ms <= stamp.history_age_s_min * 1000:
                is_kept = size_bytes <= stamp.history_recent_bytes_max
            else:
                is_kept = (
                    self.revision - self.compacted <= stamp.history_revisions_max
                    and age_ms <= stamp.history_age_s_max * 1000
                    and size_bytes <= stamp.history_bytes_max
                )
            if is_kept:
                return
            self.compacted += 1

    # --- Commands ---

    def execute(self, command: Command) -> Status:
        """Execute a command at ``now_ms``. Raises ``ValueError`` if the model lacks it."""
        try:
            match command:
                case Put() | CompareAndSet() | Delete():
                    self._change_key(command)
                case Increment():
                    self._increment(command)
                case Txn():
                    return self._transact_with_revived(command)
                case EtcdTxn():
                    return self._transact_as_etcd(command)
                case LeaseGrant():
                    self._grant(command)
                case LeaseKeepAlive() | LeaseRevoke():
                    self._renew_or_revoke(command)
                case SetRetention() | RemoveRetention() | SetQuota() | RemoveQuota():
                    return self._declare(command)
                case _:
                    self._administer(command)
        except _Rejected as rejection:
            return rejection.status
        return Status.SUCCESS

    def _declare(self, command: SetRetention | RemoveRetention | QuotaCommand) -> Status:
        if isinstance(command, SetRetention):
            status = self.retention.declare(command, self.revision, self._has_room)
        elif isinstance(command, RemoveRetention):
            status = self.retention.remove(command.prefix)
        else:
            status = self.quotas.execute(command)
        self._follow_declarations()
        return status

    def _administer(self, command: Command) -> None:
        match command:
            case Compact():
                self._compact(command)
            case ForgetKey(key=key):
                self.retention.forget(key, self._revisions[: self._begun_at])
                self.compacted = self._begun_at
                self._keep_in_folders(self._begun_at)
                if self.folders is not None:
                    self.folders.forget(key)
            case SetAlarm(member=member, is_on=is_on):
                self.alarms = self.alarms | {member} if is_on else self.alarms - {member}
            case Begin():  # Creates an empty first revision.
                if not self.events:
                    self._add_revision({}, 0)
            case _:
                raise ValueError(f"the reference model does not support {command}")

    # --- Single keys ---

    def _change_key(self, command: Put | CompareAndSet | Delete) -> None:
        if isinstance(command, Put):
            self._require_lease(command.lease)
            fields = command.lease, command.ttl_ms, command.content_type
            self._write([PutOp(command.key, command.value, *fields)])
            return
        kept = self._existing(command.key)
        if isinstance(command, Delete):
            self._write([DeleteOp(command.key)])
            return
        is_expected = not kept.content_type and is_equal(kept.value, command.expected)
        _require(is_expected, Status.VALUE_MISMATCH)
        self._write([PutOp(command.key, command.value, kept.lease)])

    def _increment(self, command: Increment) -> None:
        kept = self._keys.get(command.key, _ZERO)
        ttl_ms = command.ttl_ms if isinstance(command, IncrementWithTtl) else 0
        if ttl_ms and kept.lease and not self._is_alive(kept.lease):
            kept = _ZERO
        is_integer = not kept.content_type and kept.value.removeprefix(b"-").isdigit()
        _require(is_integer, Status.CONFLICT)
        old = int(kept.value)
        _require(old in _INT64 and old + command.by in _INT64, Status.CONFLICT)
        value = b"%d" % (old + command.by)
        self._write([PutOp(command.key, value, kept.lease, 0 if kept.lease else ttl_ms)])

    def _existing(self, key: bytes) -> Kept:
        _require(key in self._keys, Status.KEY_NOT_FOUND)
        return self._keys[key]

    # --- Transactions ---

    def _transact(self, txn: Txn) -> Status:
        holds, deleted = self._all_hold(txn.compares), 0
        ops = txn.then if holds else txn.orelse
        for op in ops:
            if isinstance(op, PutOp):
                self._require_lease(op.lease)
            else:
                deleted += len(_deleted_by(op, self._keys))
                _require(deleted <= self._thresholds.delete_keys_max, Status.TOO_MANY)
        self._write(ops)
        return Status.SUCCESS if holds else Status.OTHERWISE

    def _transact_with_revived(self, txn: Txn) -> Status:
        for row in txn.revived if isinstance(txn, RevertTxn) else ():
            if row not in self._ended_ttls:
                raise ValueError(f"the TTL {row} is revived, but has never ended like that")
            if row[2] > self.now_ms:
                self.leases.setdefault(row[0], _Lease(*row[1:]))
        try:
            return self._transact(txn)
        finally:
            self._remove_unused_ttls()

    def _all_hold(self, compares: Iterable[Compare]) -> bool:
        left = self._thresholds.compared_keys_max
        for compare in compares:
            if compare.end is None:
                if not _matches(compare, self._keys.get(compare.key)):
                    return False
                continue
            keys = in_range(self._keys, KeyRange(compare.key, compare.end or None))
            if not all(_matches(compare, self._keys[key]) for key in keys[:left]):
                return False
            left -= len(keys)
            _require(left >= 0, Status.TOO_MANY)
        return True

    def _transact_as_etcd(self, txn: EtcdTxn) -> Status:
        writes: list[WriteOp] = []
        holds = self._choose(txn, writes)
        self._write(writes, is_etcd=True)
        return Status.SUCCESS if holds else Status.OTHERWISE

    def _choose(self, txn: EtcdTxn | NestedOp, writes: list[WriteOp]) -> bool:
        """Add the writes of the branches that run to ``writes``, and return the top branch."""
        holds = all(_holds_in_etcd(compare, self._keys) for compare in txn.compares)
        for op in txn.then if holds else txn.orelse:
            match op:
                case NestedOp():
                    self._choose(op, writes)
                case ReadOp(revision):
                    _require(revision <= self.revision, Status.FUTURE_REVISION)
                    _require(revision >= min(self.compacted + 1, self.revision), Status.COMPACTED)
                case UpdateOp(put, keeps_value, keeps_lease):
                    old = self._existing(put.key)
                    self._require_lease("" if keeps_lease else put.lease)
                    source, lease = old if keeps_value else put, (old if keeps_lease else put).lease
                    writes.append(PutOp(put.key, source.value, lease, 0, source.content_type))
                case _:
                    self._require_lease(op.lease if isinstance(op, PutOp) else "")
                    writes.append(op)
        return holds

    # --- Writing ---

    def _write(self, ops: Sequence[WriteOp], *, is_etcd: bool = False) -> None:
        """Apply ``ops``, which write no key twice, at one revision if anything changes."""
        revision, made, own = self.revision + 1, dict[bytes, Kept | None](), dict[str, int]()
        for op in ops:
            if isinstance(op, DeleteOp):
                made |= dict.fromkeys(_deleted_by(op, self._keys))
                continue
            lease = op.lease
            if op.ttl_ms:
                lease = f"ttl-{revision:x}-{len(own):x}" if own else f"ttl-{revision:x}"
                own[lease] = op.ttl_ms
            old = self._keys.get(op.key)
            created, version = (old.create_revision, old.version) if old else (revision, 0)
            made[op.key] = Kept(op.value, created, revision, version + 1, lease, op.content_type)
        if puts := {key: kept for key, kept in made.items() if kept is not None}:
            growths = Counter({key: _size_bytes({key: kept}) for key, kept in puts.items()})
            sizes = self.sizes
            freed = [*puts, *self._counted_deletes(ops, is_etcd=is_etcd)]
            growths.subtract({key: sizes.get(key, 0) for key in freed})
            padded = growths.copy()
            if self._pads_values:
                padded.update({key: _padding(kept) for key, kept in puts.items()})
                padded.subtract({key: _padding(self._keys[key]) for key in freed if key in sizes})
            _require(self.quotas.allow(growths, padded, sizes), Status.FULL)
            self._require_space(self.quotas.by_user(growths), self.quotas.by_user(padded))
        self.leases |= {id_: _Lease(ttl_ms, self.now_ms + ttl_ms) for id_, ttl_ms in own.items()}
        self._make(made)

    def _counted_deletes(self, ops: Sequence[WriteOp], *, is_etcd: bool) -> set[bytes]:
        """Return the deleted keys that make room for the puts among ``ops``."""
        keys_max = self._thresholds.delete_keys_max if self.shares_space or not is_etcd else 0
        deleted = set[bytes]()
        for op in ops:
            if isinstance(op, DeleteOp):
                deleted.update(sorted(_deleted_by(op, self._keys))[: keys_max - len(deleted)])
        return deleted

    def _has_room(self, growth_bytes: int) -> bool:
        quota_bytes = self._stamp.quota_bytes
        fits = not self.is_full and self.size_bytes + growth_bytes <= quota_bytes
        return not self.alarms and (fits or not quota_bytes)

    def _require_space(self, growths: Counter[User], padded: Counter[User]) -> None:
        """Reject puts during an alarm, and growth beyond the quota and the reserve."""
        _require(not self.alarms, Status.FULL)
        quota_bytes, growth_bytes = self._stamp.quota_bytes, growths.total()
        if not quota_bytes or padded.total() <= 0:
            return
        self._recheck_quota()
        self.is_full = self.is_full or self.size_bytes + growth_bytes > quota_bytes
        if self.is_full:
            _require(self.shares_space, Status.FULL)
            sizes = self.quotas.by_user(self.sizes, only_counted=True)
            for lease in self.leases.keys() & self._owners.keys():
                sizes[self._owners[lease]] += 320
            left_bytes = quota_bytes + quota_bytes // 20 - self.size_bytes - growth_bytes
            growing = {user: growths[user] for user in +padded}
            _require(self._reserve.take(growing, sizes, left_bytes), Status.FULL)

    def _add_revision(self, made: dict[bytes, Kept | None], time_ms: int) -> None:
        replaced = {key: self._keys[key] for key in made if key in self._keys}
        sizes_bytes = {key: EVENT_BYTES + len(key) for key in made}
        for key, old in replaced.items():
            sizes_bytes[key] += len(old.value)
        self.events.append(made)
        self.replaced.append(replaced)
        self._revisions.append(Revision(time_ms, sizes_bytes))
        self._made_bytes.append(sum(sizes_bytes.values()))

    def _make(self, made: dict[bytes, Kept | None]) -> None:
        if not made:
            return
        self._add_revision(made, self.now_ms)
        for key, kept in made.items():
            if kept is None:
                del self._keys[key]
            else:
                self._keys[key] = kept
                if kept.lease:
                    self.last_leases[kept.lease] = self.leases[kept.lease]
        self._remove_unused_ttls()

    def _remove_unused_ttls(self) -> None:
        in_use = {kept.lease for kept in self._keys.values()}
        gone = [id_ for id_ in self.leases if id_.startswith("ttl-") and id_ not in in_use]
        for id_ in gone:
            lease = self.leases.pop(id_)
            self._ended_ttls.add((id_, lease.ttl_ms, lease.deadline_ms))

    # --- Leases ---

    def _is_alive(self, lease: str) -> bool:
        return lease in self.leases and self.leases[lease].deadline_ms > self.now_ms

    def _require_lease(self, lease: str) -> None:
        _require(not lease or self._is_alive(lease), Status.LEASE_NOT_FOUND)

    def _grant(self, grant: LeaseGrant) -> None:
        is_taken = grant.lease in self.leases or grant.lease.startswith("ttl-")
        _require(not is_taken, Status.CONFLICT)
        _require(not self.alarms and self._granted() < self._thresholds.leases_max, Status.FULL)
        if self.charges_leases:
            growths = Counter[User]({self.grantor: 320})
            self._require_space(growths, growths)
        self.leases[grant.lease] = _Lease(grant.ttl_ms, self.now_ms + grant.ttl_ms)
        self._owners[grant.lease] = self.grantor

    def _renew_or_revoke(self, command: LeaseKeepAlive | LeaseRevoke) -> None:
        self._require_lease(command.lease)
        lease = self.leases[command.lease]
        if isinstance(command, LeaseKeepAlive):
            lease.deadline_ms = self.now_ms + lease.ttl_ms
            self.renewals[command.lease].append((self.index, lease.ttl_ms))
            return
        self.endings[command.lease].append(self.index)
        self._ended_ttls.add((command.lease, lease.ttl_ms, lease.deadline_ms))
        lease.deadline_ms = self.now_ms  # Any keys that remain go with the expired leases.
        whole = self.ends_whole_leases
        self._end(command.lease, len(self._keys) if whole else self._thresholds.delete_keys_max)

    def _end(self, lease: str, keys_max: int) -> int:
        """Delete up to ``keys_max`` keys of a lease, and return how many were deleted.

        The lease itself is removed with its last key.
        """
        keys = sorted(key for key, kept in self._keys.items() if kept.lease == lease)
        self._make(dict.fromkeys(keys[:keys_max]))
        if len(keys) <= keys_max:
            self.leases.pop(lease, None)
        return len(keys[:keys_max])


def _padding(kept: Kept) -> int:
    return max(len(kept.value), 16) - len(kept.value)


def _size_bytes(keys: Mapping[bytes, Kept]) -> int:
    """Return the size of keys and values plus overhead, which is higher for keys with a TTL."""
    return sum(
        len(key)
        + len(kept.value)
        + len(kept.content_type)
        + (576 if kept.lease.startswith("ttl-") else 256)
        for key, kept in keys.items()
    )


def _deleted_by(op: DeleteOp, keys: Collection[bytes]) -> list[bytes]:
    if op.end is None:
        return [op.key] if op.key in keys else []
    found = in_range(keys, KeyRange(op.key, op.end or None))
    return found[: op.limit] if op.limit else found


def _field_of(kept: Kept | None, field: Field) -> bytes | int:
    kept = kept or Kept(b"", 0, 0, 0, "")
    fields: dict[Field, bytes | int] = {
        Field.VALUE: kept.value,
        Field.LEASE: kept.lease.encode(),
        Field.VERSION: kept.version,
        Field.CREATE_REVISION: kept.create_revision,
        Field.MOD_REVISION: kept.mod_revision,
    }
    return fields[field]


def _relates(actual: Any, relation: Relation, operand: Any) -> bool:
    relations = {
        Relation.EQUAL: eq,
        Relation.NOT_EQUAL: ne,
        Relation.LESS: lt,
        Relation.GREATER: gt,
    }
    return bool(relations[relation](actual, operand))


def _matches(compare: Compare, kept: Kept | None) -> bool:
    """Evaluate a comparison of a ``Txn`` for one key."""
    actual, relation, operand = _field_of(kept, compare.field), compare.relation, compare.operand
    if type(actual) is not type(operand) or (kept is None and compare.field is Field.VALUE):
        return relation is Relation.NOT_EQUAL
    if kept is None or kept.content_type or compare.field is not Field.VALUE:
        return _relates(actual, relation, operand)
    assert isinstance(operand, bytes), "it has the type of a value"
    if relation in (Relation.EQUAL, Relation.NOT_EQUAL):
        return is_equal(kept.value, operand) is (relation is Relation.EQUAL)
    lower, upper = (kept.value, operand) if relation is Relation.LESS else (operand, kept.value)
    return is_less(lower, upper)


def _holds_in_etcd(compare: Compare, keys: Mapping[bytes, Kept]) -> bool:
    """Evaluate a comparison of an ``EtcdTxn``, for which an empty range is a missing key."""
    end = compare.key + b"\0" if compare.end is None else compare.end or None
    found = [keys[key] for key in in_range(keys, KeyRange(compare.key, end))]
    if compare.field is Field.VALUE and not found:
        return False
    if compare.field is Field.LEASE:
        actuals: list[bytes | int] = [lease_number(kept.lease) for kept in found]
    else:
        actuals = [_field_of(kept, compare.field) for kept in found]
    return all(_relates(actual, compare.relation, compare.operand) for actual in actuals or [0])


def in_range(keys: Iterable[bytes], span: KeyRange) -> list[bytes]:
    """Return the keys that lie in ``span``, sorted."""
    return sorted(key for key in keys if key in span)
