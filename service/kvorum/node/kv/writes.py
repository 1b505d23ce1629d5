"""The write path of a caller: validate, authorize, encode and hand over to the proposals.

Every command carries an ``after_index``: a promise that no earlier attempt with its request id is
at or below that log index. Outcomes are retained for a limited time. If some from after that index
have been dropped, the state machine cannot rule out a duplicate and does not execute the command.
There are two rules for choosing it:

- A client's id may have been used before. This node looks for its outcome in its own state, so it
  can vouch only for what it has applied.
- A generated id is new, so it can use the highest index known to be committed. The applied index
  would be correct too, but would make the writes of a lagging node fail needlessly.

The first rule assumes that an attempt arrives while the outcome of any other is still retained. A
proxy or a kernel can deliver an abandoned attempt much later. A client can therefore send a log
index that precedes all of its attempts (:data:`~kvorum.node.types.ATTEMPT`). If outcomes after that
index were evicted, the attempt is rejected with a newer index. A client that is still waiting
retries with it, and an abandoned attempt has no client to do so.

A write with a ``label`` starts or continues a changeset.

A write below a checked prefix first waits for its check (:mod:`kvorum.node.kv.checked_writes`).
"""

import re
from asyncio import Future, get_running_loop
from collections.abc import Sequence
from functools import partial
from itertools import pairwise
from typing import Final

from msgspec.structs import replace

from kvorum.errors import (
    AttemptTooOld,
    Forbidden,
    InvalidRequest,
    TooLarge,
)
from kvorum.mvcc.commands import (
    REPEATABLE,
    Begin,
    Change,
    ChangesetWrite,
    ChangeUsers,
    Compact,
    CompactShared,
    Compare,
    CompareAndSet,
    Delete,
    DeleteOp,
    EtcdTxn,
    InChangeset,
    Increment,
    IncrementWithTtl,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseKeepAlives,
    LeaseRevoke,
    PinChangeset,
    PlainCommand,
    Put,
    PutOp,
    QuotaCommand,
    RetentionCommand,
    RevertTxn,
    SetAlarm,
    Txn,
    WriteOp,
    encode_command,
    parts_of,
)
from kvorum.mvcc.requests.fingerprints import fingerprint_of, outline_of
from kvorum.mvcc.types import Label, Outcome, Record, Repeated
from kvorum.node.access import Permissions, TxnReadPermissions, weight_of
from kvorum.node.bootstrap.format_level import FormatWait
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.proposals import deliver
from kvorum.node.kv.audit import Auditor
from kvorum.node.kv.checked_writes import CheckedWrites
from kvorum.node.kv.reads import ReadService, Shared
from kvorum.node.kv.txn_results import Get, Transaction, TxnOp, TxnReads, TxnResult, revision_before
from kvorum.node.mirrors.checks import CHECK_MODE, Submission
from kvorum.node.options import COMMAND_BYTES_MAX, TXN_OPS_MAX, NodeOptions
from kvorum.node.types import ATTEMPT
from kvorum.node.waiters import Waiter
from kvorum.schemas.checks import CheckReport
from kvorum.util.compiling import mypyc_attr

type WriteRequest = (
    Put
    | CompareAndSet
    | Delete
    | Increment
    | Transaction
    | EtcdTxn
    | LeaseGrant
    | LeaseKeepAlive
    | LeaseKeepAlives
    | LeaseRevoke
    | Begin
    | Compact
    | SetAlarm
    | ChangeUsers
    | RetentionCommand
    | QuotaCommand
    | PinChangeset
)
"""The writes that a front end may submit."""

TTL_MS_MIN: Final = 1000
TTL_MS_MAX: Final = 9_000_000_000_000

_LEASE_ID = re.compile(r"[A-Za-z0-9._-]{1,64}")


class WriteChecks:
    """Validates writes against this node's limits before they reach the log.

    The methods raise ``Forbidden``, ``TooLarge`` or ``InvalidRequest``.
    """

    __slots__ = ("_internal_key", "_key_bytes_max", "_pending_bytes_max", "_value_bytes_max")

    def __init__(self, options: NodeOptions) -> None:
        self._internal_key = options.internal_key
        self._key_bytes_max = options.key_bytes_max
        self._value_bytes_max = options.value_bytes_max
        self._pending_bytes_max = options.pending_bytes_max

    def check_key(self, key: bytes, value: bytes = b"") -> None:
        """Validate a key, and a value to be written to it or compared with it."""
        if key == self._internal_key:
            raise Forbidden("cannot write the internal key: it is reserved for the store")
        if len(key) > self._key_bytes_max:
            raise TooLarge(f"the key has {len(key)} bytes, which exceeds KEY_BYTES_MAX")
        if len(value) > self._value_bytes_max:
            raise TooLarge(f"the value has {len(value)} bytes, which exceeds VALUE_BYTES_MAX")

    def check_command_size(self, encoded: bytes) -> None:
        """Require that a command fits into a peer message and into the pending write limit."""
        size_bytes = len(encoded)  # This includes values copied from the store.
        if size_bytes > COMMAND_BYTES_MAX:
            raise TooLarge(
                f"the transaction has {size_bytes} bytes, but the limit is {COMMAND_BYTES_MAX}; "
                "split it into smaller transactions"
            )
        if size_bytes > self._pending_bytes_max:
            raise TooLarge(
                f"the transaction has {size_bytes} bytes, which exceeds PENDING_BYTES_MAX"
            )

    def check(self, command: WriteRequest) -> None:
        """Validate a command other than a ``Transaction``."""
        match command:
            case Put():
                self.check_key(command.key, command.value)
                check_lease_of(command.lease, command.ttl_ms)
            case CompareAndSet():
                self.check_key(command.key, command.value)
                self.check_key(command.key, command.expected)
            case IncrementWithTtl():
                self.check_key(command.key)
                check_ttl(command.ttl_ms)
            case Delete() | Increment():
                self.check_key(command.key)
            case EtcdTxn():
                self._check_etcd_txn(command)
            case LeaseGrant():
                check_lease_id(command.lease)
                check_ttl(command.ttl_ms)
            case LeaseKeepAlive() | LeaseRevoke():
                check_lease_id(command.lease)
            case Compact() if command.revision < 1:
                raise InvalidRequest(
                    f"cannot compact at revision {command.revision}: revisions start at 1"
                )

    def _check_etcd_txn(self, txn: EtcdTxn) -> None:
        for part in parts_of(txn):  # A key that is too long to put may be compared or deleted.
            if isinstance(part, PutOp):
                self.check_key(part.key, part.value)
            elif part.key == self._internal_key and part.end is None:
                self.check_key(part.key)

    def txn(self, request: Transaction) -> Txn:
        """Validate a client's transaction and return the command to log, which omits the reads.

        It also omits the values of a branch that can never run. Imports send one to test the limits
        and permissions, and an application may yet refuse its values.
        """
        compares, then, orelse = request.compares, request.then, request.orelse
        for branch in (compares, then, orelse):
            if len(branch) > TXN_OPS_MAX:
                raise InvalidRequest(
                    f"too many operations or comparisons in one transaction: {len(branch)}, but "
                    f"the limit is {TXN_OPS_MAX}"
                )
        for compare in compares:
            operand = compare.operand
            if isinstance(operand, bytes):
                self.check_key(compare.key, operand)
            else:
                self.check_key(compare.key)
        branches = self._writes(then), self._writes(orelse)
        if orelse and not compares:
            branches = branches[0], tuple(map(_without_value, branches[1]))
        if request.revived:
            revived = tuple(request.revived)
            return RevertTxn(request.request_id, tuple(compares), *branches, revived=revived)
        return Txn(request.request_id, tuple(compares), *branches)

    def _writes(self, ops: Sequence[TxnOp]) -> tuple[WriteOp, ...]:
        writes: list[WriteOp] = []
        for op in ops:
            if isinstance(op, Get):
                continue
            writes.append(op)
            if isinstance(op, PutOp):
                self.check_key(op.key, op.value)
                if op.lease or op.ttl_ms:
                    check_lease_of(op.lease, op.ttl_ms)
            elif op.end is None:
                self.check_key(op.key)
        twice = overlap(writes) if len(writes) > 1 else None
        if twice is not None:
            key = writes[twice[1]].key.decode("utf-8", "backslashreplace")
            raise InvalidRequest(
                f"a transaction writes the key {key!r} twice in one branch; write each key once"
            )
        return tuple(writes)


def _without_value(op: WriteOp) -> WriteOp:
    return replace(op, value=b"null") if isinstance(op, PutOp) else op


def overlap(ops: Sequence[TxnOp]) -> tuple[int, int] | None:
    """Return the positions of two operations that write the same key, or None if none do."""
    if len({op.key for op in ops if isinstance(op, PutOp)}) == len(ops):  # The common case.
        return None
    keys = set[bytes]()
    for op in ops:
        if isinstance(op, Get):
            continue
        if op.key in keys or (isinstance(op, DeleteOp) and op.end is not None):
            return _overlap_of_ranges(ops)
        keys.add(op.key)
    return None


def _overlap_of_ranges(ops: Sequence[TxnOp]) -> tuple[int, int] | None:
    spans = sorted(
        (op.key, _end_of(op), number) for number, op in enumerate(ops) if not isinstance(op, Get)
    )
    for (_, end, first), (start, _, second) in pairwise(spans):
        if not end or start < end:
            return first, second
    return None


def _end_of(op: WriteOp) -> bytes:
    """Return the exclusive end of the keys that ``op`` writes; empty means unbounded."""
    if isinstance(op, DeleteOp) and op.end is not None:
        return op.end
    return op.key + b"\0"


def check_lease_of(lease: str, ttl_ms: int) -> None:
    """Validate the lease or the TTL of a put. Raises ``InvalidRequest``."""
    if lease and ttl_ms:
        raise InvalidRequest("a key can have a lease or a TTL, but not both")
    if lease:
        check_lease_id(lease)
    if ttl_ms:
        check_ttl(ttl_ms)


def check_lease_id(lease: str) -> None:
    """Raise ``InvalidRequest`` if ``lease`` is not a valid lease id."""
    if not _LEASE_ID.fullmatch(lease):
        raise InvalidRequest(
            f"{lease[:80]!r} is not a valid lease id: use 1 to 64 letters, digits, dots, "
            "underscores or dashes"
        )


def check_ttl(ttl_ms: int) -> None:
    """Raise ``InvalidRequest`` if the TTL is out of range."""
    if not TTL_MS_MIN <= ttl_ms <= TTL_MS_MAX:
        raise InvalidRequest(
            f"a TTL of {ttl_ms / 1000:g} s is out of range: it must be {TTL_MS_MIN // 1000} s to "
            f"{TTL_MS_MAX // 1000} s"
        )


# --- The write entry point ------------------------------------------------------------

_UNIT_WEIGHT: Final = frozenset(
    (Put, Delete, Increment, IncrementWithTtl, LeaseGrant, LeaseKeepAlive)
)
"""Commands whose cost does not depend on the contents of the store."""


def _permissions_for(txn: Transaction, permissions: Permissions) -> Permissions:
    """Add the reads of a transaction, which its command omits, to what must be authorized."""
    reads = [op.range for op in (*txn.then, *txn.orelse) if isinstance(op, Get)]
    return TxnReadPermissions(permissions, reads) if reads else permissions


def _labelled(command: PlainCommand, label: Label) -> InChangeset:
    assert isinstance(command, ChangesetWrite), "only writes of keys are in changesets"
    return InChangeset(command, label)


@mypyc_attr(allow_interpreted_subclasses=True)
class ReadWriteService(ReadService):
    """Adds the writes of one caller to its reads, checked against the same permissions.

    Every write goes through :meth:`submit`. The other methods build a request for
    :meth:`propose`.
    """

    def __init__(
        self,
        context: NodeContext,
        driver: Driver,
        shared: Shared,
        permissions: Permissions,
        auditor: Auditor | None,
    ) -> None:
        super().__init__(context, driver, shared, permissions, auditor)
        self._proposals = driver.proposals
        self._context = context
        self._prefix = permissions.prefix
        self._checks = WriteChecks(context.options)
        self._followed = shared.checks.followed
        self._txn_reads = TxnReads(context.machine)
        self.txn_result = self._txn_reads.light

    @property
    def formats(self) -> FormatWait:
        return FormatWait(self._context, self.catch_up)  # Stored, it would be a reference cycle.

    @property
    def checks(self) -> CheckedWrites:
        may_be_applied = self._proposals.writes.may_be_applied
        return CheckedWrites(
            self._shared.checks, self._permissions, self._auditor, self.catch_up, may_be_applied
        )

    def submit(  # noqa: C901 - Every write takes this path, so it makes few calls.
        self,
        request: WriteRequest,
        waiter: Waiter[Outcome],
        *,
        may_repeat: bool = False,
        label: Label | None = None,
        is_derived: bool = False,
        check: CheckReport | None = None,
    ) -> None:
        """Validate and authorize a write, and queue it. ``waiter`` receives its outcome.

        The request id must be newly generated unless ``may_repeat`` is set. The request's own
        ``after_index`` is ignored; see the module docstring. ``is_derived`` means that the request
        depends on what this node has read, so a retry may differ
        (:mod:`kvorum.mvcc.requests.fingerprints`). Only a write that returns from its check has
        ``check``.

        Raises ``InvalidRequest`` or ``Rejected`` if the write is not accepted. Later, the waiter
        can fail with ``Rejected`` (certainly not applied), ``OutcomeUnknown``, ``RequestIdReused``,
        ``SettingsRejected``, or ``Conflict`` if the caller may not continue the changeset in
        ``label``. A failed comparison or a missing lease is not an exception but the status of the
        outcome. It is a ``CheckedOutcome`` if a mirror follows the keys, or with ``CHECK_MODE``.
        """
        machine, permissions = self._machine, self._permissions
        txn: Transaction | None = None
        command: PlainCommand
        if type(request) is Put and not (request.lease or request.ttl_ms):  # The common case.
            self._checks.check_key(request.key, request.value)
            command = request
        elif isinstance(request, Transaction):
            txn, command = request, self._checks.txn(request)
            permissions = _permissions_for(request, permissions)
        else:
            self._checks.check(request)
            command = request

        if may_repeat:
            after_index = machine.applied_index
        else:
            after_index = max(self._raft.log.commit, self._raft.leader_commit)
        request_id = self._prefix + request.request_id
        command = replace(command, request_id=request_id, after_index=after_index)

        self._restrictions.check()
        permissions.check_command(command)
        encoded = encode_command(command if label is None else _labelled(command, label))
        if txn is not None or type(command) is EtcdTxn:  # Others are far below the limit.
            self._checks.check_command_size(encoded)
        # A repeatable command, such as a keep-alive, must run even if its id was used before.
        first: Outcome | None = None
        fingerprint = 0
        if may_repeat and type(command) not in REPEATABLE:
            fingerprint = fingerprint_of(command)
            fingerprint = outline_of(fingerprint) if is_derived else fingerprint
            first = machine.outcome(request_id)
            if first is None:
                self._check_attempt(request.request_id)
        if self._auditor is not None and check is None:
            waiter = self._auditor.follow_write(command, txn, waiter)

        if check is not None or self._followed.may_be_written_by(command) or CHECK_MODE.get():
            again = partial(self._submit_checked, request, may_repeat, label, is_derived)
            write = Submission(command, len(encoded), permissions, first is not None, again)
            reporting = self.checks.admit(write, waiter, check)
            if reporting is None:
                return
            waiter = reporting

        if first is not None:
            repeated = Repeated.of(replace(first, request_id=request.request_id))
            deliver(repeated, fingerprint, waiter, permissions)
            return
        weight = 1 if type(command) in _UNIT_WEIGHT else weight_of(command, machine)
        self._proposals.submit(request_id, encoded, waiter, weight, permissions, fingerprint)

    def _submit_checked(  # noqa: PLR0917 - `submit` binds the first four
        self,
        request: WriteRequest,
        may_repeat: bool,
        label: Label | None,
        is_derived: bool,
        waiter: Waiter[Outcome],
        check: CheckReport,
    ) -> None:
        self.submit(
            request, waiter, may_repeat=may_repeat, label=label, is_derived=is_derived, check=check
        )

    def records_to_ask(self, request: WriteRequest) -> tuple[str, ...]:
        """Return the records of the applications for which a write would now wait."""
        command = self._checks.txn(request) if isinstance(request, Transaction) else request
        if not self._followed.may_be_written_by(command):
            return ()
        return self._shared.checks.plan(command, CHECK_MODE.get()).asked

    def is_followed(self, key: bytes) -> bool:
        """Return whether a mirror follows a key, as far as this node knows."""
        return self._followed.covers(key)

    def _check_attempt(self, request_id: str) -> None:
        """Raise ``AttemptTooOld`` if another attempt's outcome may have been evicted."""
        attempt, machine = ATTEMPT.get(), self._machine
        if attempt is None or attempt[0] != request_id:  # A request may cause further writes.
            return
        if attempt[1] < machine.forgotten_index:
            raise AttemptTooOld(
                f"this attempt dates from log index {attempt[1]}, and outcomes up to index "
                f"{machine.forgotten_index} have been evicted. It was not applied; send it again "
                f"with index {machine.applied_index}",
                index=machine.applied_index,
            )

    def propose(
        self, request: WriteRequest, label: Label | None = None, is_derived: bool = False
    ) -> Future[Outcome]:
        """Submit a write whose id may have been used before, and return a future of its outcome."""
        future = get_running_loop().create_future()
        self.submit(request, future, may_repeat=True, label=label, is_derived=is_derived)
        return future

    # --- Keys --------------------------------------------------------------------------

    def put(
        self,
        request_id: str,
        key: bytes,
        value: bytes,
        *,
        lease: str = "",
        ttl_ms: int = 0,
        content_type: str = "",
        label: Label | None = None,
    ) -> Future[Outcome]:
        """Set ``key`` to ``value``, which is JSON text unless ``content_type`` is given.

        ``lease`` attaches the key to an existing lease; ``ttl_ms`` gives it an implicit one.
        """
        put = Put(request_id, key, value, lease=lease, ttl_ms=ttl_ms, content_type=content_type)
        return self.propose(put, label)

    def delete(self, request_id: str, key: bytes, label: Label | None = None) -> Future[Outcome]:
        return self.propose(Delete(request_id, key), label)

    async def increment(
        self, request_id: str, key: bytes, by: int, ttl_ms: int = 0, label: Label | None = None
    ) -> Outcome:
        """Add ``by`` to the integer in ``key``, which gets ``ttl_ms`` unless it can expire."""
        if ttl_ms:
            return await self.propose(IncrementWithTtl(request_id, key, by, ttl_ms=ttl_ms), label)
        return await self.propose(Increment(request_id, key, by), label)

    def write(
        self,
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[WriteOp],
        orelse: Sequence[WriteOp] = (),
        *,
        label: Label | None = None,
        is_derived: bool = False,
    ) -> Future[Outcome]:
        """Apply ``then`` atomically if all comparisons hold, and ``orelse`` otherwise."""
        return self.propose(Transaction(request_id, compares, then, orelse), label, is_derived)

    async def txn(
        self,
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[TxnOp],
        orelse: Sequence[TxnOp],
        label: Label | None = None,
    ) -> TxnResult:
        """Run a transaction and return the result of each operation, including its reads."""
        outcome = await self.propose(Transaction(request_id, compares, then, orelse), label)
        return await self._txn_reads.any(outcome, then, orelse)

    def previous(self, outcome: Outcome, key: bytes) -> Record | None:
        """Return the record that ``key`` had just before the write that produced ``outcome``.

        Raises ``Compacted``. This checks no permission. The caller must check read access before
        the write, because an error after it would wrongly suggest that the write was not applied.
        """
        return self._machine.get_at(key, revision_before(outcome))

    # --- Leases ------------------------------------------------------------------------

    def grant_lease(self, request_id: str, lease: str, ttl_ms: int) -> Future[Outcome]:
        """Grant a lease. The outcome is CONFLICT if its id is taken."""
        return self.propose(LeaseGrant(request_id, lease, ttl_ms))

    def keep_alive(self, request_id: str, lease: str) -> Future[Outcome]:
        """Restart the TTL of a lease."""
        return self.propose(LeaseKeepAlive(request_id, lease))

    def keep_all_alive(self, request_id: str, leases: Sequence[str]) -> Future[Outcome]:
        """Restart the TTLs of several leases with one command."""
        return self.propose(LeaseKeepAlives(request_id, tuple(leases)))

    def check_renewal(self, lease: str) -> None:
        """Raise ``PermissionDenied`` unless the caller may renew a lease."""
        self._permissions.check_command(LeaseKeepAlive("", lease))

    def revoke_lease(
        self, request_id: str, lease: str, label: Label | None = None
    ) -> Future[Outcome]:
        """Revoke a lease and delete its keys."""
        return self.propose(LeaseRevoke(request_id, lease), label)

    # --- Administration ----------------------------------------------------------------

    async def begin(self, request_id: str) -> None:
        """Move an empty store to revision 1. Any other store stays as it is."""
        await self.propose(Begin(request_id))

    def compact(
        self, request_id: str, revision: int, *, is_derived: bool = False
    ) -> Future[Outcome]:
        """Discard the shared history and those of folders before ``revision``."""
        return self.propose(Compact(request_id, revision), None, is_derived)

    def compact_shared(self, request_id: str, revision: int) -> Future[Outcome]:
        """Discard only the shared history before ``revision``."""
        return self.propose(CompactShared(request_id, revision))

    async def set_alarm(self, request_id: str, member: int, *, is_on: bool) -> Outcome:
        """Raise or clear a member's NOSPACE alarm."""
        return await self.propose(SetAlarm(request_id, member, is_on))

    def change_retention(self, command: RetentionCommand) -> Future[Outcome]:
        """Change retained history."""
        return self.propose(command)

    def pin_changeset(self, number: int, *, is_finished: bool = False) -> Future[Outcome]:
        """Pin a changeset. The caller must have checked its keys."""
        return self.propose(PinChangeset(self._shared.new_request_id(), number, is_finished))

    def change_users(self, request_id: str, change: Change) -> Future[Outcome]:
        """Change users, roles or tokens. The outcome is USERS_REFUSED if the change is invalid."""
        return self.propose(ChangeUsers(request_id, change))
