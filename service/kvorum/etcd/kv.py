"""The ``etcdserverpb.KV`` service: ranges, puts, deletes, transactions and compaction.

Single-key requests and native transactions go directly to the node's service. Other reads wait for
a read index, and are then served from local state in time slices.

Some transactions cannot be expressed natively: they are nested, preserve a key's value or lease,
compare values, or read past revisions. These run optimistically:

- The transaction is evaluated against local state. If it writes nothing, it is a read and needs no
  log entry.
- Its writes are submitted as a native transaction, guarded by comparisons that the keys it depends
  on have not changed.
- If a guard fails, nothing was applied, and it is evaluated again. Another write succeeded in that
  case, so the system as a whole makes progress.
- Transactions that lost a race queue per key, so that only one per node retries at a time.
"""

import asyncio
from asyncio import Future
from collections import deque
from collections.abc import Callable, Generator, Iterable
from contextvars import Context, copy_context
from functools import partial
from io import BytesIO
from typing import Final, NamedTuple

from google.protobuf.message import Message

from kvorum.errors import Compacted, KvorumError
from kvorum.etcd.api import CachedResponses, Headers, Reply, async_unary, service, unary
from kvorum.etcd.convert import key_range, pair, size_of_pairs
from kvorum.etcd.errors import EtcdError, check, failure_of
from kvorum.etcd.lease import LeaseIndex
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.ranges import CountCache, LocalState, Ranges, check_range, is_simple_get
from kvorum.etcd.slicing import Reservation, Scheduler, Steps, Then, delegated
from kvorum.etcd.txn import (
    Accesses,
    Comparisons,
    NativeTxn,
    TxnResponseBuilder,
    Writes,
    applied,
    check_delete,
    check_put,
    check_size,
    check_txn,
    conditional_put,
    delete_accesses,
    delete_op,
    lease_numbers_in,
    native_txn,
    put_accesses,
    put_op,
    range_accesses,
    txn_accesses,
)
from kvorum.http2.calls import Handlers, UnaryCall, UnaryHandler
from kvorum.mvcc.auth import OPERATOR
from kvorum.mvcc.commands import Compare, Delete, Put
from kvorum.mvcc.types import Outcome, Record, Status
from kvorum.node.options import TXN_OPS_MAX
from kvorum.node.service import KvService
from kvorum.node.txn_results import Transaction, revision_before
from kvorum.node.types import (
    Action,
    KeyQuery,
    LeaseView,
    ReadResult,
    is_present,
    wait_until_caught_up,
)

# --- Retry queues ---------------------------------------------------------------------------------


class Slot:
    """A transaction's turn to retry on a contended key. The next one starts when it is released."""

    __slots__ = ("_release",)

    def __init__(self, release: Callable[[], None] | None) -> None:
        self._release = release

    def release(self) -> None:
        """Let the next transaction that waits to retry on this key start. This is idempotent."""
        release, self._release = self._release, None
        if release is not None:
            release()


NO_SLOT: Final = Slot(None)
"""The slot of a transaction that has not lost a race, and is not in a queue."""

Start = Callable[[Slot], None]

WAITING_MAX: Final = 1000
"""The length limit of one queue. At one or two milliseconds each, this bounds the wait."""


class RetryQueues:
    """Per-key queues for the transactions on this node that lost a race.

    Without them, all losers would retry at once, and only one would succeed per round.
    """

    def __init__(self) -> None:
        self._waiting: dict[bytes, deque[tuple[Start, Context]]] = {}

    def __contains__(self, key: bytes) -> bool:
        """Return whether a transaction is retrying or waiting for this key."""
        return key in self._waiting

    def join(self, key: bytes, start: Start) -> None:
        """Queue a transaction's retry on a contended key, and call ``start`` when it is first.

        ``start`` is never called synchronously. Raises ``CallFailed`` if the queue is full.
        """
        context = copy_context()  # otherwise it would run in the releaser's context
        waiting = self._waiting.get(key)
        if waiting is None:
            self._waiting[key] = deque()
            self._start(key, start, context)
        elif len(waiting) < WAITING_MAX:
            waiting.append((start, context))
        else:
            raise EtcdError.TOO_MANY_REQUESTS.error()

    def _start(self, key: bytes, start: Start, context: Context) -> None:
        slot = Slot(lambda: self._next(key))
        asyncio.get_running_loop().call_soon(start, slot, context=context)

    def _next(self, key: bytes) -> None:
        waiting = self._waiting[key]
        if waiting:
            self._start(key, *waiting.popleft())
        else:
            del self._waiting[key]


class SharedState(NamedTuple):
    """The objects that the KV handlers of all callers share."""

    headers: Headers
    responses: CachedResponses
    own: LocalState  # without permission checks
    scheduler: Scheduler
    retry_queues: RetryQueues
    leases: LeaseIndex
    counts: CountCache

    @classmethod
    def of_node(cls, own: KvService, headers: Headers, leases: LeaseIndex) -> "SharedState":
        """Create the caches, scheduler and retry queues that all callers' KV handlers share.

        ``own`` is the node's unrestricted service.
        """
        state = LocalState(own, leases)
        responses = CachedResponses(headers)
        return cls(headers, responses, state, Scheduler(), RetryQueues(), leases, CountCache())


# --- Optimistic transactions ----------------------------------------------------------------------

ATTEMPTS: Final = 64
"""How often a transaction may lose a race before it fails with "too many requests"."""

Transform = Callable[[pb.TxnResponse], Message]
"""Converts the transaction's response to the message that the client expects."""


class _Decision:
    """The writes of a transaction, evaluated against the state at ``revision``.

    ``branches`` has the result of the comparisons of each executed transaction, nested ones
    included, in order.
    """

    def __init__(self, state: LocalState, revision: int) -> None:
        self._state = state
        self._revision = revision
        self._comparisons = Comparisons(state, revision)
        self.branches: list[bool] = []
        self.writes = Writes(state.leases)

    @property
    def guards(self) -> tuple[Compare, ...]:
        """The comparisons to submit with the writes, which fail if the keys read have changed."""
        return tuple(self._comparisons.guards)

    def evaluate(self, request: pb.TxnRequest) -> Generator[None, None, None]:
        """Evaluate a transaction against local state and collect its writes, without applying them.

        Raises an error at the first operation that cannot be performed.
        """
        succeeded = yield from self._comparisons.all_hold(request.compare)
        self.branches.append(succeeded)
        for op in request.success if succeeded else request.failure:
            match op.WhichOneof("request"):
                case "request_range":
                    if op.request_range.revision:
                        self._state.check(op.request_range.revision)
                case "request_put":
                    self._put(op.request_put)
                case "request_delete_range":
                    self.writes.delete(op.request_delete_range)
                case "request_txn":
                    yield from self.evaluate(op.request_txn)

    def _put(self, request: pb.PutRequest) -> None:
        record: Record | None = None
        if request.ignore_value or request.ignore_lease:
            record = self._state.get(request.key, self._revision)
            if record is None:
                raise EtcdError.KEY_NOT_FOUND.error()
            self._comparisons.keep(request.key, record)
        if request.lease:
            self._state.check_lease(request.lease)
        self.writes.put(request, record)


class _Txn(NamedTuple):
    """A transaction request, with the call that waits for its response."""

    call: UnaryCall
    request: pb.TxnRequest
    transform: Transform


class _Cancellation:
    """Records whether the client has abandoned a call."""

    __slots__ = ("is_over",)

    def __init__(self, call: UnaryCall) -> None:
        self.is_over = False
        call.on_end(self._end)

    def _end(self) -> None:
        self.is_over = True


class _SlotWaiter(Then[Outcome]):
    """A future-like object for a retried write, which lets the next retry start if it fails."""

    __slots__ = ("_slot",)

    def __init__(
        self,
        call: UnaryCall,
        submit: Callable[[UnaryCall, Steps], None],
        proceed: Callable[[Outcome], Steps],
        slot: Slot,
    ) -> None:
        super().__init__(call, submit, proceed)
        self._slot = slot

    def set_exception(self, error: Exception) -> None:
        self._slot.release()
        super().set_exception(error)


class OptimisticTxns:
    """Runs the transactions that the store cannot apply directly (see the module docstring)."""

    def __init__(
        self, node: KvService, state: LocalState, ranges: Ranges, shared: SharedState
    ) -> None:
        self._node = node
        self._state = state
        self._ranges = ranges
        self._headers, self._scheduler, self._retry_queues = (
            shared.headers,
            shared.scheduler,
            shared.retry_queues,
        )

    def attempt(self, call: UnaryCall, request: pb.TxnRequest, transform: Transform) -> Steps:
        """Evaluate a transaction locally and submit its writes, retrying on a conflict.

        The node must have caught up with all acknowledged writes.
        """
        return self._attempt(_Txn(call, request, transform), ATTEMPTS, NO_SLOT)

    def _attempt(self, pending: _Txn, attempts: int, slot: Slot) -> Steps:
        """Make one attempt at an optimistic transaction.

        Afterwards release ``slot``, its turn in the retry queue, unless a write is in progress.
        """
        try:
            encoded = yield from self._try(pending, attempts, slot)
        except BaseException:  # includes cancellation by the client
            slot.release()
            raise
        if encoded is not None:
            slot.release()
        return encoded

    def _try(self, pending: _Txn, attempts: int, slot: Slot) -> Steps:
        if not attempts:
            raise EtcdError.TOO_MANY_REQUESTS.error()
        revision = self._state.revision
        decision = _Decision(self._state, revision)
        try:
            yield from decision.evaluate(pending.request)
            if not decision.writes.ops:
                return (yield from self._build_response(pending, decision, revision, revision))
        except Compacted:  # the revision was compacted during evaluation
            return (yield from self._try(pending, attempts - 1, slot))
        writes, guards = decision.writes.ops, decision.guards
        if max(len(writes), len(guards)) > TXN_OPS_MAX:
            raise EtcdError.TOO_MUCH_WRITTEN.error()
        if slot is NO_SLOT and guards and guards[0].key in self._retry_queues:
            self._wait(pending, guards[0].key)
            return None

        def ended(outcome: Outcome) -> Steps:
            if check(outcome).success:
                slot.release()
                before = revision_before(outcome)
                return applied(self._build_response(pending, decision, before, outcome.revision))
            if slot is not NO_SLOT:
                return self._attempt(pending, attempts - 1, slot)
            self._wait(pending, guards[0].key)
            return delegated()

        then = _SlotWaiter(pending.call, self._scheduler.start, ended, slot)
        self._node.submit(Transaction(self._node.new_request_id(), guards, writes, ()), then)
        return None

    def _wait(self, pending: _Txn, key: bytes) -> None:
        """Queue a transaction that lost a race on ``key`` for a retry.

        Raise if the queue is full.
        """
        cancellation = _Cancellation(pending.call)

        def start(slot: Slot) -> None:
            if cancellation.is_over:
                slot.release()
            else:
                self._scheduler.start(pending.call, self._attempt(pending, ATTEMPTS, slot))

        self._retry_queues.join(key, start)

    def _build_response(self, pending: _Txn, decision: _Decision, before: int, after: int) -> Steps:
        builder = TxnResponseBuilder(
            self._state, self._ranges, decision.branches, before=before, after=after
        )
        response = yield from builder.steps(pending.request, self._headers.at(after))
        return pending.transform(response).SerializeToString()


# --- Request execution ----------------------------------------------------------------------------

_READ_ATTEMPTS: Final = 3
"""How often to try a read of the current revision, which compaction can overtake."""
_KEY_NOT_FOUND: Final = Status.KEY_NOT_FOUND  # a global is faster to look up than an enum member


class KeyRequests:
    """Executes validated KV requests with the permissions of the service ``node``.

    Methods that return steps must be started after the node has caught up with all acknowledged
    writes, unless the read is serializable.
    """

    def __init__(self, node: KvService, shared: SharedState) -> None:
        self._node = node
        self._headers, self._scheduler, self._leases = (
            shared.headers,
            shared.scheduler,
            shared.leases,
        )
        self._responses = shared.responses
        self._state = LocalState(node, shared.leases)
        self._ranges = Ranges(self._state, shared.counts)
        self._optimistic = OptimisticTxns(node, self._state, self._ranges, shared)

    def read(self, request: pb.RangeRequest) -> Steps:
        """Build the response to any ``Range`` request from local state."""
        keys = key_range(request.key, request.range_end)
        if request.revision > 0:
            self._state.check(request.revision)
            parts = ((keys, request.revision),)
            return (
                yield from self._ranges.build_response(
                    request, parts, self._headers.now(), Reservation()
                )
            )
        for _ in range(_READ_ATTEMPTS):
            revision = self._state.revision
            header = self._headers.at(revision)  # a watch from this revision misses nothing
            try:
                return (
                    yield from self._ranges.build_response(
                        request, ((keys, revision),), header, Reservation()
                    )
                )
            except Compacted:
                yield None
        raise EtcdError.TIMED_OUT.error()

    def put(self, call: UnaryCall, request: pb.PutRequest) -> None:
        op, request_id = put_op(request, self._leases), self._node.new_request_id()
        transform = (
            partial(self._put_response_with_previous, request)
            if request.prev_kv
            else self._put_response
        )
        put = Put(request_id, op.key, op.value, lease=op.lease, content_type=op.content_type)
        self._node.submit(put, Reply(call, transform))

    def put_preserving(self, call: UnaryCall, request: pb.PutRequest) -> Steps:
        """Run a ``Put`` that keeps the key's current value or lease, as a transaction."""
        if request.lease:
            self._state.check_lease(request.lease)
        txn = pb.TxnRequest(success=[pb.RequestOp(request_put=request)])
        return (yield from self._optimistic.attempt(call, txn, _unwrap_put))

    def _put_response(self, outcome: Outcome) -> bytes:
        return self._responses.put(check(outcome).revision)

    def _put_response_with_previous(self, request: pb.PutRequest, outcome: Outcome) -> bytes:
        response = pb.PutResponse(header=self._headers.at(check(outcome).revision))
        previous = self._previous(outcome, request.key)
        if previous is not None:
            response.prev_kv.CopyFrom(pair(request.key, previous))
        return response.SerializeToString()

    def delete(self, call: UnaryCall, request: pb.DeleteRangeRequest) -> None:
        request_id = self._node.new_request_id()
        if not request.range_end:
            reply = Reply(call, partial(self._delete_response, request))
            self._node.submit(Delete(request_id, request.key), reply)
            return
        keys = key_range(request.key, request.range_end)
        then: Then[Outcome] = Then(
            call,
            self._scheduler.start,
            lambda outcome: applied(self._delete_range_response(request, outcome)),
        )
        self._node.submit(Transaction(request_id, (), (delete_op(keys),), ()), then)

    def _delete_response(self, request: pb.DeleteRangeRequest, outcome: Outcome) -> bytes:
        header = self._headers.at(outcome.revision)
        if outcome.status is _KEY_NOT_FOUND:
            return pb.DeleteRangeResponse(header=header).SerializeToString()
        response = pb.DeleteRangeResponse(header=header, deleted=check(outcome).changed)
        if request.prev_kv:
            previous = self._previous(outcome, request.key)
            assert previous is not None, "a deleted key has a previous record"
            response.prev_kvs.append(pair(request.key, previous))
        return response.SerializeToString()

    def _delete_range_response(self, request: pb.DeleteRangeRequest, outcome: Outcome) -> Steps:
        header = self._headers.at(check(outcome).revision)
        response = pb.DeleteRangeResponse(header=header, deleted=outcome.changed)
        body, reservation = BytesIO(), Reservation()
        body.write(response.SerializeToString())
        if request.prev_kv and outcome.changed:
            parts = ((key_range(request.key, request.range_end), revision_before(outcome)),)
            for items, more in self._state.pages(parts):
                yield from reservation.add(size_of_pairs(items))
                deleted = pb.DeleteRangeResponse(prev_kvs=[pair(*item) for item in items])
                body.write(deleted.SerializeToString())
                if more:
                    yield None
        return body.getvalue()

    def _previous(self, outcome: Outcome, key: bytes) -> Record | None:
        try:
            return self._node.previous(outcome, key)
        except Compacted as gone:
            raise EtcdError.TIMED_OUT.error() from gone

    def txn(self, call: UnaryCall, request: pb.TxnRequest) -> Steps:
        """Run a ``Txn``: evaluate it locally, submit its writes, and retry on a conflict."""
        return self._optimistic.attempt(call, request, lambda response: response)

    def native_txn(self, call: UnaryCall, request: pb.TxnRequest, native: NativeTxn) -> None:
        """Submit a transaction that the store can apply directly."""
        then: Then[Outcome] = Then(
            call,
            self._scheduler.start,
            lambda outcome: applied(self._txn_response(request, outcome)),
        )
        self._node.submit(Transaction(self._node.new_request_id(), *native), then)

    def conditional_put(self, call: UnaryCall, request: pb.TxnRequest, put: NativeTxn) -> None:
        """Submit a transaction of one comparison and one put, as kube-apiserver sends it."""
        reply = Reply(call, partial(self._conditional_put_response, call, request))
        self._node.submit(Transaction(self._node.new_request_id(), *put), reply)

    def _conditional_put_response(
        self, call: UnaryCall, request: pb.TxnRequest, outcome: Outcome
    ) -> bytes | None:
        if outcome.success:
            return self._responses.put_by_txn(outcome.revision)
        self._scheduler.start(call, applied(self._txn_response(request, outcome)))
        return None

    def _txn_response(self, request: pb.TxnRequest, outcome: Outcome) -> Steps:
        after = check(outcome).revision
        before, branches = revision_before(outcome), (outcome.success,)
        builder = TxnResponseBuilder(
            self._state, self._ranges, branches, before=before, after=after
        )
        response = yield from builder.steps(request, self._headers.at(after))
        return response.SerializeToString()


def _unwrap_put(response: pb.TxnResponse) -> pb.PutResponse:
    """Extract the response of a put that ran as a transaction."""
    put = response.responses[0].response_put
    put.header.CopyFrom(response.header)
    return put


# --- Handlers -------------------------------------------------------------------------------------

_KEY_FIELD: Final = 0x0A  # the protobuf tag of RangeRequest.key
_SHORT: Final = 0x80  # smaller lengths are encoded in one byte


class KeyValues:
    """The ``KV`` service for one caller. It validates and authorizes a request before it runs."""

    def __init__(self, node: KvService, shared: SharedState) -> None:
        self._node = node
        self._shared = shared
        self._headers, self._scheduler, self._leases = (
            shared.headers,
            shared.scheduler,
            shared.leases,
        )
        self._requests = KeyRequests(node, shared)

    def handlers(self) -> Handlers:
        return service(
            "etcdserverpb.KV",
            unary={
                "Range": self._range_fast_path(unary(pb.RangeRequest, self._range)),
                "Put": unary(pb.PutRequest, self._put),
                "DeleteRange": unary(pb.DeleteRangeRequest, self._delete),
                "Txn": unary(pb.TxnRequest, self._txn),
            },
            stream={"Compact": async_unary(pb.CompactionRequest, self._compact)},
        )

    def _authorize(self, accesses: Accesses, leases: Iterable[str] = ()) -> KeyRequests:
        """Check that the caller may access these keys and leases, or raise ``PermissionDenied``.

        Return the object that executes the request.
        """
        if not self._node.is_bounded:
            return self._requests
        return KeyRequests(self._node.checked(*accesses, leases=leases), self._shared)

    # --- reading -------------------------------------------------------------------------

    def _range_fast_path(self, other: UnaryHandler) -> UnaryHandler:
        """Return a ``Range`` handler that serves a plain get of a short key without protobuf.

        All other requests are passed to ``other``.
        """

        def handle(call: UnaryCall, request: bytes) -> None:
            size = len(request) - 2
            is_key = 0 < size < _SHORT and request[0] == _KEY_FIELD and request[1] == size
            if is_key:
                try:
                    self._get(call, request[2:])
                except KvorumError as error:
                    raise failure_of(error) from error
            else:
                other(call, request)

        return handle

    def _get(self, call: UnaryCall, key: bytes) -> None:
        self._node.read(KeyQuery("", key), Reply(call, partial(self._get_response, key)))

    def _range(self, call: UnaryCall, request: pb.RangeRequest) -> None:
        check_range(request)
        if not request.serializable and is_simple_get(request):
            self._get(call, request.key)
            return
        read = partial(self._authorize(range_accesses(request)).read, request)
        if not request.serializable:
            self._after_read_index(call, read)
        elif is_present(self._node):
            self._scheduler.start_later(call, read())
        else:
            self._after(asyncio.ensure_future(wait_until_caught_up(self._node)), call, read)

    def _get_response(self, key: bytes, result: ReadResult) -> bytes:
        record = result.record
        if record is None:
            return pb.RangeResponse(header=self._headers.at(result.revision)).SerializeToString()
        return self._shared.responses.found(result.revision, key, record)

    def _after_read_index(self, call: UnaryCall, read: Callable[[], Steps]) -> None:
        """Start ``read`` once this node has applied all acknowledged writes."""
        self._after(self._node.catch_up(), call, read)

    def _after(self, future: "Future[None]", call: UnaryCall, read: Callable[[], Steps]) -> None:
        then: Then[None] = Then(call, self._scheduler.start_later, lambda _: read())
        then.wait_for(future)

    # --- writing -------------------------------------------------------------------------

    def _put(self, call: UnaryCall, request: pb.PutRequest) -> None:
        check_put(request)
        check_size(request)
        if request.lease:
            self._with_leases(call, (request.lease,), partial(self._submit_put, call, request))
        else:
            self._submit_put(call, request)

    def _with_leases(
        self, call: UnaryCall, numbers: Iterable[int], proceed: Callable[[], None]
    ) -> None:
        """Resolve etcd's numeric lease IDs to the store's leases, then call ``proceed``.

        This may take a scan of all leases.
        """
        unknown = self._leases.unknown(numbers)
        if unknown:
            then: Then[list[LeaseView | None]] = Then(
                call, self._scheduler.start_later, lambda _: _run_as_steps(proceed)
            )
            then.wait_for(asyncio.gather(*map(self._leases.find, unknown)))
        else:
            proceed()

    def _submit_put(self, call: UnaryCall, request: pb.PutRequest) -> None:
        if request.ignore_value or request.ignore_lease:
            allowed = self._authorize(put_accesses(request))
            self._after_read_index(call, lambda: allowed.put_preserving(call, request))
        elif request.prev_kv:
            self._authorize(put_accesses(request)).put(call, request)
        else:
            self._requests.put(call, request)

    def _delete(self, call: UnaryCall, request: pb.DeleteRangeRequest) -> None:
        check_delete(request)
        allowed = self._authorize(delete_accesses(request)) if request.prev_kv else self._requests
        allowed.delete(call, request)

    # --- transactions --------------------------------------------------------------------

    def _txn(self, call: UnaryCall, request: pb.TxnRequest) -> None:
        put = None if self._node.is_bounded else conditional_put(request)
        if put is None:
            check_txn(request)
        check_size(request)
        if put is not None:
            self._requests.conditional_put(call, request, put)
            return
        self._with_leases(call, lease_numbers_in(request), partial(self._submit_txn, call, request))

    def _submit_txn(self, call: UnaryCall, request: pb.TxnRequest) -> None:
        leases = (self._leases.id_of(number) for number in lease_numbers_in(request) if number)
        allowed = self._authorize(txn_accesses(request), leases)
        native = native_txn(request, self._leases)
        if native is None:
            self._after_read_index(call, lambda: allowed.txn(call, request))
        else:
            allowed.native_txn(call, request, native)

    # --- compaction ----------------------------------------------------------------------

    async def _compact(self, request: pb.CompactionRequest) -> pb.HeaderResponse:
        """Discard the history before a revision, keeping that revision's state and events.

        Fails if the revision is already compacted, including by automatic compaction.
        """
        self._node.check_role(OPERATOR, Action("compact"))
        await self._node.catch_up()
        state = self._shared.own
        state.check(request.revision)
        if request.revision == 1:  # there is no earlier history to discard
            return pb.HeaderResponse(header=self._headers.now())
        if request.revision == state.compacted_revision:
            raise EtcdError.COMPACTED.error()
        outcome = await self._node.compact(self._node.new_request_id(), request.revision - 1)
        return pb.HeaderResponse(header=self._headers.at(check(outcome).revision))


def _run_as_steps(proceed: Callable[[], None]) -> Steps:
    proceed()
    return (yield from delegated())
