"""What front ends may write: commands with a request id, checked and handed to the proposals."""

import re
from asyncio import Future
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from msgspec.structs import replace

from kvorum.compiling import mypyc_attr
from kvorum.errors import Conflict, Forbidden, InvalidRequest, TooLarge
from kvorum.mvcc.commands import (
    REPEATABLE,
    Change,
    ChangeUsers,
    Command,
    Compact,
    Compare,
    CompareAndSet,
    Delete,
    DeleteOp,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Put,
    PutOp,
    SetAlarm,
    Txn,
    WriteOp,
    encode_command,
)
from kvorum.mvcc.format_level import ALARMS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Outcome, Record, Repeated
from kvorum.node.access import (
    UNRESTRICTED,
    Futures,
    Permissions,
    TxnReadPermissions,
    Waiter,
    weight_of,
)
from kvorum.node.context import NodeContext
from kvorum.node.options import COMMAND_BYTES_MAX, TXN_OPS_MAX, NodeOptions
from kvorum.node.proposals import Proposals
from kvorum.node.txn_results import Get, TxnOp, TxnReads, TxnResult, revision_before

# --- write_checks:
# What is wrong with a write is found before it is in the log.

TTL_MS_MIN: Final = 1000
TTL_MS_MAX: Final = 9_000_000_000_000

_LEASE_ID = re.compile(r"[A-Za-z0-9._-]{1,64}")


class WriteChecks:
    """Limits of one node; all raise ``Forbidden``, ``TooLarge`` and ``InvalidRequest``."""

    __slots__ = ("_internal_key", "_key_bytes_max", "_pending_bytes_max", "_value_bytes_max")

    def __init__(self, options: NodeOptions) -> None:
        self._internal_key = options.internal_key
        self._key_bytes_max = options.key_bytes_max
        self._value_bytes_max = options.value_bytes_max
        self._pending_bytes_max = options.pending_bytes_max

    def check_key(self, key: bytes, *values: bytes) -> None:
        """The key, and values for it."""
        if key == self._internal_key:
            raise Forbidden("cannot write the internal key: it is the store's own")
        if len(key) > self._key_bytes_max:
            raise TooLarge(f"the key has {len(key)} bytes, over the limit of KEY_BYTES_MAX")
        for value in values:
            if len(value) > self._value_bytes_max:
                raise TooLarge(
                    f"the value has {len(value)} bytes, over the limit of VALUE_BYTES_MAX"
                )

    def check_command_size(self, encoded: bytes) -> None:
        """It has to fit in among all that may wait, and into a message to the others."""
        size_bytes = len(encoded)  # with values that it copies from the store
        if size_bytes > COMMAND_BYTES_MAX:
            raise TooLarge(
                f"the transaction has {size_bytes} bytes, and at most {COMMAND_BYTES_MAX} can be "
                "written at once; do it in several"
            )
        if size_bytes > self._pending_bytes_max:
            raise TooLarge(
                f"the transaction has {size_bytes} bytes, over the limit of PENDING_BYTES_MAX"
            )

    def txn(
        self,
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[TxnOp],
        orelse: Sequence[TxnOp],
        after_index: int,
    ) -> Txn:
        """The command, which holds no reads."""
        for branch in (compares, then, orelse):
            if len(branch) > TXN_OPS_MAX:
                raise InvalidRequest(
                    f"{len(branch)} operations or comparisons are too many for one transaction; "
                    f"at most {TXN_OPS_MAX}"
                )
        for compare in compares:
            operand = compare.operand
            if isinstance(operand, bytes):
                self.check_key(compare.key, operand)
            else:
                self.check_key(compare.key)
        return Txn(
            request_id, tuple(compares), self._writes(then), self._writes(orelse), after_index
        )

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


def overlap(ops: Sequence[TxnOp]) -> tuple[int, int] | None:
    """Positions of two operations that write the same key, by where their keys begin."""
    if len({op.key for op in ops if isinstance(op, PutOp)}) == len(ops):  # as in most batches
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
    """Of the keys it writes; empty: no upper bound."""
    if isinstance(op, DeleteOp) and op.end is not None:
        return op.end
    return op.key + b"\0"


def check_lease_of(lease: str, ttl_ms: int) -> None:
    """What a key is to be bound to; raises ``InvalidRequest``."""
    if lease and ttl_ms:
        raise InvalidRequest("a key gets a lease or a time to live, not both")
    if lease:
        check_lease_id(lease)
    if ttl_ms:
        check_ttl(ttl_ms)


def check_lease_id(lease: str) -> None:
    """Raises ``InvalidRequest``."""
    if not _LEASE_ID.fullmatch(lease):
        raise InvalidRequest(
            f"{lease[:80]!r} is no id of a lease: 1 to 64 letters, digits, dots, underscores or "
            "dashes"
        )


def check_ttl(ttl_ms: int) -> None:
    """Raises ``InvalidRequest``."""
    if not TTL_MS_MIN <= ttl_ms <= TTL_MS_MAX:
        raise InvalidRequest(
            f"a time to live of {ttl_ms / 1000:g} s: it must be {TTL_MS_MIN // 1000} s to "
            f"{TTL_MS_MAX // 1000} s"
        )


# --- write_service

_LIGHT = frozenset((Put, Delete, LeaseGrant, LeaseKeepAlive))
"""Commands that cost the same whatever the store holds."""


@mypyc_attr(allow_interpreted_subclasses=True)
class WriteService:
    """Futures that another task resolves; what the store says of a write is in its outcome.

    They fail with :class:`~kvorum.errors.Rejected` (certainly not applied) or
    :class:`~kvorum.errors.OutcomeUnknown`. ``InvalidRequest`` and some ``Rejected`` are raised
    at once.
    """

    def __init__(
        self, context: NodeContext, proposals: Proposals, *, permissions: Permissions = UNRESTRICTED
    ) -> None:
        """Everything is done on behalf of ``permissions``, and if they allow it."""
        self._core = context.core
        self._permissions = permissions
        self._prefix = permissions.prefix
        self._checks = WriteChecks(context.options)
        self._machine = context.machine
        self._proposals = proposals
        self._fence = context.fence
        self._txn_reads = TxnReads(context.machine)
        self.txn_result = self._txn_reads.light
        """What operations met that are light."""
        self._futures = Futures()

    def put(
        self,
        request_id: str,
        key: bytes,
        value: bytes,
        *,
        lease: str = "",
        ttl_ms: int = 0,
        content_type: str = "",
    ) -> "Future[Outcome]":
        """Set ``key`` to ``value``, JSON text unless there is a ``content_type``.

        ``lease`` has to exist; ``ttl_ms``, instead, gives the key a lease of its own.
        """
        self._checks.check_key(key, value)
        if lease or ttl_ms:
            check_lease_of(lease, ttl_ms)
        after_index = self._machine.applied_index
        return self._submit(
            Put(self._prefix + request_id, key, value, after_index, lease, ttl_ms, content_type)
        )

    def compare_and_set(
        self, request_id: str, key: bytes, expected: bytes, value: bytes
    ) -> "Future[Outcome]":
        """Set ``key`` to ``value`` if it holds ``expected``, compared as JSON."""
        self._checks.check_key(key, value, expected)
        after_index = self._machine.applied_index
        return self._submit(
            CompareAndSet(self._prefix + request_id, key, expected, value, after_index)
        )

    def delete(self, request_id: str, key: bytes) -> "Future[Outcome]":
        """Remove ``key``."""
        self._checks.check_key(key)
        return self._submit(Delete(self._prefix + request_id, key, self._machine.applied_index))

    # --- the same for whoever waits otherwise than by a future, under new ids ------------

    def put_for(
        self,
        waiter: Waiter[Outcome],
        request_id: str,
        key: bytes,
        value: bytes,
        *,
        lease: str = "",
        content_type: str = "",
    ) -> None:
        """:meth:`put`; ``waiter`` gets the outcome."""
        self._checks.check_key(key, value)
        if lease:
            check_lease_id(lease)
        after_index = self._committed()
        command = Put(self._prefix + request_id, key, value, after_index, lease, 0, content_type)
        self._queue(command, waiter)

    def compare_and_set_for(
        self, waiter: Waiter[Outcome], request_id: str, key: bytes, expected: bytes, value: bytes
    ) -> None:
        """:meth:`compare_and_set`; ``waiter`` gets the outcome."""
        self._checks.check_key(key, value, expected)
        after_index = self._committed()
        command = CompareAndSet(self._prefix + request_id, key, expected, value, after_index)
        self._queue(command, waiter, _weight_of(command, self._machine))

    def delete_for(self, waiter: Waiter[Outcome], request_id: str, key: bytes) -> None:
        """:meth:`delete`; ``waiter`` gets the outcome."""
        self._checks.check_key(key)
        command = Delete(self._prefix + request_id, key, self._committed())
        self._queue(command, waiter)

    def txn_for(
        self,
        waiter: Waiter[Outcome],
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[TxnOp],
        orelse: Sequence[TxnOp],
    ) -> None:
        """:meth:`txn`; ``waiter`` gets the outcome, for :meth:`txn_result`."""
        after_index = self._committed()
        command = self._checks.txn(self._prefix + request_id, compares, then, orelse, after_index)
        weight = _weight_of(command, self._machine)
        self._queue(command, waiter, weight, _reads_of(then, orelse))

    def _committed(self) -> int:
        state = self._core.state
        return max(state.log.commit, state.leader_commit)

    def _queue(
        self,
        command: Command,
        waiter: Waiter[Outcome],
        weight: int = 1,
        reads: Sequence[KeyRange] = (),
    ) -> None:
        """Its id is new: if it had an outcome all the same, applying would find it.

        So no attempt stands at or below what is decided by now. If this node lags, outcomes of
        later entries than it has applied may be forgotten already.

        ``reads`` are keys that its answer shows.
        """
        encoded = encode_command(command)
        if type(command) is Txn:  # whatever else there is, is small beside the limit
            self._checks.check_command_size(encoded)
        self._fence.check()
        permissions = TxnReadPermissions(self._permissions, reads) if reads else self._permissions
        permissions.check_command(command)
        self._proposals.submit(command.request_id, encoded, waiter, weight, permissions)

    # --- several keys --------------------------------------------------------------------

    def write(
        self,
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[WriteOp],
        orelse: Sequence[WriteOp] = (),
    ) -> "Future[Outcome]":
        """The writes of ``then`` if all comparisons hold, else those of ``orelse``; atomic."""
        after_index = self._machine.applied_index
        return self._submit(
            self._checks.txn(self._prefix + request_id, compares, then, orelse, after_index)
        )

    async def txn(
        self,
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[TxnOp],
        orelse: Sequence[TxnOp],
    ) -> TxnResult:
        """A transaction that reads as well: it sees the store as its comparisons saw it."""
        after_index = self._machine.applied_index
        command = self._checks.txn(self._prefix + request_id, compares, then, orelse, after_index)
        outcome = await self._submit(command, _reads_of(then, orelse))
        return await self._txn_reads.any(outcome, then, orelse)

    def previous(self, outcome: Outcome, key: bytes) -> Record | None:
        """What ``key`` held before the write of this outcome. Raises ``Compacted``.

        Whoever writes a key may not always read it: ask that before the write. After it nothing
        is refused any more, or an answer would say that it was not applied.
        """
        return self._machine.get_at(key, revision_before(outcome))

    # --- leases ------------------------------------------------------------------------

    def grant_lease(self, request_id: str, lease: str, ttl_ms: int) -> "Future[Outcome]":
        """CONFLICT if there is one of this id."""
        check_lease_id(lease)
        check_ttl(ttl_ms)
        return self._submit(
            LeaseGrant(self._prefix + request_id, lease, ttl_ms, self._machine.applied_index)
        )

    def keep_alive(self, request_id: str, lease: str) -> "Future[Outcome]":
        """The lease's time begins anew."""
        check_lease_id(lease)
        return self._submit(
            LeaseKeepAlive(self._prefix + request_id, lease, self._machine.applied_index)
        )

    def revoke_lease(self, request_id: str, lease: str) -> "Future[Outcome]":
        """End it now; its keys are deleted."""
        check_lease_id(lease)
        return self._submit(
            LeaseRevoke(self._prefix + request_id, lease, self._machine.applied_index)
        )

    def compact(self, request_id: str, revision: int) -> "Future[Outcome]":
        """Forget what the store held before ``revision``."""
        if revision < 1:
            raise InvalidRequest(f"revision {revision}: the first one is 1")
        return self._submit(
            Compact(self._prefix + request_id, revision, self._machine.applied_index)
        )

    def set_alarm(self, request_id: str, member: int, *, is_on: bool) -> "Future[Outcome]":
        """Let the store count as full, on behalf of a member, or no more."""
        if self._machine.level < ALARMS_LEVEL:
            raise Conflict("a member runs a release that knows no alarms; upgrade it first")
        after_index = self._machine.applied_index
        return self._submit(SetAlarm(self._prefix + request_id, member, is_on, after_index))

    # --- users -------------------------------------------------------------------------

    def change_users(self, request_id: str, change: Change) -> "Future[Outcome]":
        """USERS_REFUSED if it breaks a rule."""
        after_index = self._machine.applied_index
        return self._submit(ChangeUsers(self._prefix + request_id, change, after_index))

    # --- parts -------------------------------------------------------------------------

    def _submit(self, command: Command, reads: Sequence[KeyRange] = ()) -> "Future[Outcome]":
        """Its ``after_index`` is what is applied now: so far every outcome kept is seen here.

        ``reads`` are keys that its answer shows.
        """
        self._fence.check()
        permissions = TxnReadPermissions(self._permissions, reads) if reads else self._permissions
        permissions.check_command(command)
        encoded = encode_command(command)
        if type(command) is Txn:
            self._checks.check_command_size(encoded)
        # What may be done twice is never answered from what another command of that id did.
        is_repeatable = type(command) in REPEATABLE
        first = None if is_repeatable else self._machine.outcome(command.request_id)
        done = self._futures.new()
        if first is None:
            weight = _weight_of(command, self._machine)
            self._proposals.submit(command.request_id, encoded, done, weight, permissions)
            return done
        told_id = first.request_id.removeprefix(self._permissions.prefix)
        done.set_result(Repeated.of(replace(first, request_id=told_id)))
        return done


def _reads_of(then: Sequence[TxnOp], orelse: Sequence[TxnOp]) -> Sequence[KeyRange]:
    """Whichever branch is taken."""
    return [op.range for op in (*then, *orelse) if isinstance(op, Get)]


def _weight_of(command: Command, machine: StateMachine) -> int:
    return 1 if type(command) in _LIGHT else weight_of(command, machine)
