"""What front ends may write: commands with a request id, checked and handed to the proposals."""

from asyncio import Future
from collections.abc import Callable, Sequence

from msgspec.structs import replace

from kvorum.compiling import mypyc_attr
from kvorum.errors import Conflict, InvalidRequest
from kvorum.mvcc.commands import (
    REPEATABLE,
    Change,
    ChangeUsers,
    Command,
    Compact,
    Compare,
    CompareAndSet,
    Delete,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Put,
    SetAlarm,
    Txn,
    WriteOp,
    encode_command,
)
from kvorum.mvcc.format_level import ALARMS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Outcome, Record, Repeated
from kvorum.node.health.fence import Fence
from kvorum.node.options import NodeOptions
from kvorum.node.request_cost import weight_of
from kvorum.node.rights import NODE, ReadingRights, Rights
from kvorum.node.waiter import Futures, Waiter
from kvorum.node.writes.proposals import Proposals
from kvorum.node.writes.txn_results import Get, TxnOp, TxnReads, TxnResult, revision_before
from kvorum.node.writes.write_checks import WriteChecks, check_lease_id, check_lease_of, check_ttl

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
        self,
        options: NodeOptions,
        machine: StateMachine,
        proposals: Proposals,
        fence: Fence,
        *,
        committed: Callable[[], int],
        rights: Rights = NODE,
    ) -> None:
        """Everything is done on behalf of ``rights``, and if they allow it.

        ``committed``: up to which entry the log is known to be decided, applied here or not.
        """
        self._committed = committed
        self._rights = rights
        self._prefix = rights.prefix
        self._checks = WriteChecks(options)
        self._machine = machine
        self._proposals = proposals
        self._fence = fence
        self._txn_reads = TxnReads(machine)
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
        rights = ReadingRights(self._rights, reads) if reads else self._rights
        rights.check_command(command)
        self._proposals.queue(command.request_id, encoded, waiter, weight, rights)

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
        rights = ReadingRights(self._rights, reads) if reads else self._rights
        rights.check_command(command)
        encoded = encode_command(command)
        if type(command) is Txn:
            self._checks.check_command_size(encoded)
        # What may be done twice is never answered from what another command of that id did.
        is_repeatable = type(command) in REPEATABLE
        first = None if is_repeatable else self._machine.outcome(command.request_id)
        if first is None:
            weight = _weight_of(command, self._machine)
            return self._proposals.submit(command.request_id, encoded, weight, rights)
        done = self._futures.new()
        told_id = first.request_id.removeprefix(self._rights.prefix)
        done.set_result(Repeated.of(replace(first, request_id=told_id)))
        return done


def _reads_of(then: Sequence[TxnOp], orelse: Sequence[TxnOp]) -> Sequence[KeyRange]:
    """Whichever branch is taken."""
    return [op.range for op in (*then, *orelse) if isinstance(op, Get)]


def _weight_of(command: Command, machine: StateMachine) -> int:
    return 1 if type(command) in _LIGHT else weight_of(command, machine)
