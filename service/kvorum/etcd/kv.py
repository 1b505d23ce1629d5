"""The ``etcdserverpb.KV`` service: ranges, puts, deletes, transactions and compaction.

A plain get, put or delete of one key, and kube-apiserver's conditional put, take short paths. Other
reads wait for a read index, and are then served from local state in time slices. Other writes
become one ``EtcdTxn`` command.
"""

import asyncio
from asyncio import Future
from collections.abc import Callable, Generator, Iterable
from contextlib import suppress
from functools import partial
from io import BytesIO
from typing import Final, NamedTuple

from kvorum.errors import Compacted, KvorumError, LeaseNotFound, TooLarge
from kvorum.etcd.api import CachedResponses, CallWaiter, Headers, Reply, async_unary, service, unary
from kvorum.etcd.convert import fill_pair, key_range, size_of_pairs
from kvorum.etcd.errors import EtcdError, check, failure_of
from kvorum.etcd.lease import LeaseIndex
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.ranges import CountCache, LocalState, Ranges, check_range, is_simple_get
from kvorum.etcd.slicing import TIME_SLICE_S, Reservation, Scheduler, Steps, Then
from kvorum.etcd.txn import (
    Request,
    RequestLimits,
    TxnResponseBuilder,
    accesses,
    applied,
    check_key,
    check_put,
    conditional_put,
    is_serializable,
    lease_numbers_in,
    put_op,
    translate,
)
from kvorum.mvcc.commands import (
    Compare,
    Delete,
    EtcdTxn,
    Put,
    PutOp,
    parts_of,
)
from kvorum.mvcc.keys.etcd_txn import Decision
from kvorum.mvcc.types import CommandRejected, Outcome, Record, Status
from kvorum.mvcc.users.auth import OPERATOR
from kvorum.net.http2.calls import Handlers, UnaryCall, UnaryHandler
from kvorum.node.api import (
    CHECK_MODE,
    Action,
    KeyQuery,
    KvService,
    LeaseView,
    ReadResult,
    Transaction,
    WriteRequest,
    check_mode,
    revision_before,
)
from kvorum.schemas.checks import CHECK_HEADER

# --- Local evaluation -----------------------------------------------------------------------------


def _evaluate(node: KvService, txn: EtcdTxn) -> Generator[None, None, Outcome]:
    """Evaluate a transaction without writes against local state."""

    def has_lease(lease: str) -> bool:
        try:
            node.lease(lease)
        except LeaseNotFound:
            return False
        return True

    decision = Decision(node.local_store, has_lease)
    try:
        yield from decision.evaluate(txn)
    except CommandRejected as error:
        return Outcome("", error.status, error.message, decision.revision, 0)
    return decision.outcome("", decision.revision, 0, 0)


class SharedState(NamedTuple):
    """The objects that the KV handlers of all callers share."""

    headers: Headers
    responses: CachedResponses
    own: LocalState  # without permission checks
    scheduler: Scheduler
    leases: LeaseIndex
    counts: CountCache
    limits: RequestLimits

    @classmethod
    def of_node(
        cls, own: KvService, headers: Headers, leases: LeaseIndex, limits: RequestLimits
    ) -> SharedState:
        """Create the shared state. ``own`` is the node's unrestricted service."""
        state, responses = LocalState(own, leases), CachedResponses(headers)
        scheduler = Scheduler(min(TIME_SLICE_S, own.options.long_slice_s))
        return cls(headers, responses, state, scheduler, leases, CountCache(), limits)


# --- Request execution ----------------------------------------------------------------------------

_READ_ATTEMPTS: Final = 3
_CHECK: Final = CHECK_HEADER.lower()
_KEY_NOT_FOUND: Final = Status.KEY_NOT_FOUND  # a global is faster to look up than an enum member


def _with_retries(build: Callable[[], Steps]) -> Steps:
    """Build a response from the current revision, again if compaction overtakes it."""
    for _ in range(_READ_ATTEMPTS):
        try:
            return (yield from build())
        except Compacted:
            yield None
    raise EtcdError.TIMED_OUT.error()


class KeyRequests:
    """Executes validated KV requests with the permissions of the service ``node``.

    Methods that return steps must be started after the node has caught up with all acknowledged
    writes, unless the read is serializable.
    """

    def __init__(self, node: KvService, shared: SharedState) -> None:
        self._node = node
        self._headers = shared.headers
        self._scheduler = shared.scheduler
        self._leases = shared.leases
        self._responses = shared.responses
        self._state = LocalState(node, shared.leases)
        self._ranges = Ranges(self._state, shared.counts)
        self._counts = shared.counts

    def read(self, request: pb.RangeRequest) -> Steps:
        """Build the response to any ``Range`` request from local state."""
        keys = key_range(request.key, request.range_end)

        def build() -> Steps:
            revision = self._state.revision  # A watch from the header's revision misses nothing.
            parts = ((keys, request.revision if request.revision > 0 else revision),)
            header = self._headers.at(revision)
            reservation = Reservation(self._node.limits.memory.check_read)
            return self._ranges.build_response(request, parts, header, reservation)

        if request.revision <= 0:
            return (yield from _with_retries(build))
        self._state.check(request.revision)
        return (yield from build())

    def put(self, call: UnaryCall, request: pb.PutRequest) -> None:
        op, request_id = put_op(request, self._leases), self._node.new_request_id()
        respond = partial(self._put_previous, op.key) if request.prev_kv else self._put_response
        put = Put(request_id, op.key, op.value, lease=op.lease, content_type=op.content_type)
        self._write(call, put, Reply(call, respond))

    def update(self, call: UnaryCall, request: pb.PutRequest) -> None:
        """Run a ``Put`` that keeps the key's current value or lease, as a transaction."""
        if request.lease:  # Outside a transaction, etcd checks the lease before the key.
            self._state.check_lease(request.lease)
        txn = self.translate(pb.TxnRequest(success=[pb.RequestOp(request_put=request)]))
        self._submit(call, txn, partial(self._update_response, request))

    def _update_response(self, request: pb.PutRequest, outcome: Outcome) -> Steps:
        response = pb.PutResponse(header=self._headers.at(outcome.revision))
        yield from self._builder(outcome).put(request, response)
        return response.SerializeToString()

    def _put_response(self, outcome: Outcome) -> bytes:
        return self._responses.put(check(outcome, self._node).revision)

    def _put_previous(self, key: bytes, outcome: Outcome) -> bytes:
        response = pb.PutResponse(header=self._headers.at(check(outcome, self._node).revision))
        if (previous := self._previous(outcome, key)) is not None:
            fill_pair(response.prev_kv, key, previous)
        return response.SerializeToString()

    def delete(self, call: UnaryCall, request: pb.DeleteRangeRequest) -> None:
        if not request.range_end:
            reply = Reply(call, partial(self._delete_response, request))
            with suppress(TooLarge):  # Such a key can still be deleted as a range.
                self._write(call, Delete(self._node.new_request_id(), request.key), reply)
                return
        txn = self.translate(pb.TxnRequest(success=[pb.RequestOp(request_delete_range=request)]))
        self._submit(call, txn, partial(self._delete_range_response, request))

    def _delete_response(self, request: pb.DeleteRangeRequest, outcome: Outcome) -> bytes:
        header = self._headers.at(outcome.revision)
        if outcome.status is _KEY_NOT_FOUND:
            return pb.DeleteRangeResponse(header=header).SerializeToString()
        response = pb.DeleteRangeResponse(header=header, deleted=check(outcome, self._node).changed)
        if request.prev_kv:
            previous = self._previous(outcome, request.key)
            assert previous is not None, "a deleted key has a previous record"
            fill_pair(response.prev_kvs.add(), request.key, previous)
        return response.SerializeToString()

    def _delete_range_response(self, request: pb.DeleteRangeRequest, outcome: Outcome) -> Steps:
        header = self._headers.at(outcome.revision)
        response = pb.DeleteRangeResponse(header=header, deleted=outcome.changed)
        body, reservation = BytesIO(), Reservation()
        body.write(response.SerializeToString())
        if request.prev_kv:
            builder, keys = self._builder(outcome), key_range(request.key, request.range_end)
            while items := builder.take_deleted(keys):
                yield from reservation.add(size_of_pairs(items))
                deleted = pb.DeleteRangeResponse()
                for key, record in items:
                    fill_pair(deleted.prev_kvs.add(), key, record)
                body.write(deleted.SerializeToString())
                yield None
        return body.getvalue()

    def _previous(self, outcome: Outcome, key: bytes) -> Record | None:
        """Return a key's record before a write, if the caller may still read it."""
        try:
            return self._node.local_store().get_at(key, revision_before(outcome))
        except KvorumError as error:  # The write is applied, so it must not seem to have failed.
            raise EtcdError.TIMED_OUT.error() from error

    def translate(self, request: pb.TxnRequest) -> EtcdTxn:
        """Convert a transaction to a command with a new request ID."""
        return translate(self._node.new_request_id(), request, self._leases)

    def read_txn(self, request: pb.TxnRequest, txn: EtcdTxn) -> Steps:
        """Build the response to a transaction without writes from local state."""
        outcome = yield from _evaluate(self._node, txn)
        return (yield from self._txn_response(request, check(outcome, self._node)))

    def write_txn(self, call: UnaryCall, request: pb.TxnRequest, txn: EtcdTxn) -> None:
        """Submit a transaction that may write."""
        self._submit(call, txn, partial(self._txn_response, request))

    def _submit(self, call: UnaryCall, txn: EtcdTxn, respond: Callable[[Outcome], Steps]) -> None:
        then: Then[Outcome] = Then(
            call,
            self._scheduler.start,
            lambda outcome: applied(respond(check(outcome, self._node))),
        )
        self._write(call, txn, then)

    def _write(self, call: UnaryCall, write: WriteRequest, waiter: CallWaiter[Outcome]) -> None:
        """Submit a write, which is dropped if the client leaves while it is queued."""
        mode = call.metadata.get(_CHECK)
        if mode is None:
            self._node.submit(write, waiter)
        else:
            with CHECK_MODE.set(check_mode(mode)):
                self._node.submit(write, waiter)
        call.on_end(waiter.cancel)

    def conditional_put(
        self, call: UnaryCall, request: pb.TxnRequest, compare: Compare, put: PutOp
    ) -> None:
        """Submit a transaction of one comparison and one put, as kube-apiserver sends it."""
        reply = Reply(call, partial(self._conditional_put_response, request))
        self._write(call, Transaction(self._node.new_request_id(), (compare,), (put,)), reply)

    def _conditional_put_response(self, request: pb.TxnRequest, outcome: Outcome) -> bytes:
        if outcome.success:
            return self._responses.put_by_txn(outcome.revision)
        response = pb.TxnResponse(header=self._headers.at(check(outcome, self._node).revision))
        for op in request.failure:
            key, found = op.request_range.key, response.responses.add().response_range
            found.header.revision = outcome.revision
            if (record := self._previous(outcome, key)) is not None:
                found.count = 1
                fill_pair(found.kvs.add(), key, record)
        return response.SerializeToString()

    def _txn_response(self, request: pb.TxnRequest, outcome: Outcome) -> Steps:
        response = pb.TxnResponse(header=self._headers.at(outcome.revision))
        yield from self._builder(outcome).txn(request, response)
        return response.SerializeToString()

    def _builder(self, outcome: Outcome) -> TxnResponseBuilder:
        return TxnResponseBuilder(self._node, self._leases, self._counts, outcome)


# --- Handlers -------------------------------------------------------------------------------------

_KEY_FIELD: Final = 0x0A  # the protobuf tag of RangeRequest.key
_SHORT: Final = 0x80  # smaller lengths are encoded in one byte


class KeyValues:
    """The ``KV`` service for one caller. It validates and authorizes a request before it runs."""

    def __init__(self, node: KvService, shared: SharedState) -> None:
        self._node = node
        self._shared = shared
        self._headers = shared.headers
        self._scheduler = shared.scheduler
        self._leases = shared.leases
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

    def _authorize(self, request: Request, leases: Iterable[str] = ()) -> KeyRequests:
        """Check that the caller may access the keys and ``leases``, or raise ``PermissionDenied``.

        Return the object that executes the request.
        """
        if not self._node.is_bounded:
            return self._requests
        return KeyRequests(self._node.checked(*accesses(request), leases=leases), self._shared)

    # --- reading -------------------------------------------------------------------------

    def _range_fast_path(self, other: UnaryHandler) -> UnaryHandler:
        """Return a ``Range`` handler that serves a plain get of a short key without protobuf.

        All other requests are passed to ``other``.
        """

        def handle(call: UnaryCall, request: bytes) -> None:
            size = len(request) - 2
            if 0 < size < _SHORT and request[0] == _KEY_FIELD and request[1] == size:
                try:
                    self._get(call, request[2:])
                except KvorumError as error:
                    raise failure_of(error) from error
            else:
                other(call, request)

        return handle

    def _get(self, call: UnaryCall, key: bytes) -> None:
        try:
            self._node.read(KeyQuery("", key), Reply(call, partial(self._get_response, key)))
        except TooLarge:  # The key cannot be written, but etcd clients expect an empty result.
            self._range(call, pb.RangeRequest(key=key, range_end=key + b"\0"))

    def _range(self, call: UnaryCall, request: pb.RangeRequest) -> None:
        check_range(request)
        if not request.serializable and is_simple_get(request):
            self._get(call, request.key)
            return
        read = partial(self._authorize(request).read, request)
        self._read(call, read, is_serializable=request.serializable)

    def _read(self, call: UnaryCall, read: Callable[[], Steps], *, is_serializable: bool) -> None:
        """Start ``read``, after this node has applied all acknowledged writes if necessary."""
        if not is_serializable:
            self._after(self._node.catch_up(), call, read)
        elif self._node.has_caught_up():
            self._scheduler.start_later(call, self._stale(read))
        else:
            caught_up = asyncio.ensure_future(self._node.try_catch_up())
            self._after(caught_up, call, partial(self._stale, read))

    def _stale(self, read: Callable[[], Steps]) -> Steps:
        """Run a serializable read, unless this node's copy of the permissions may be outdated."""
        self._node.check_age()
        return (yield from read())

    def _get_response(self, key: bytes, result: ReadResult) -> bytes:
        if (record := result.record) is None:
            return pb.RangeResponse(header=self._headers.at(result.revision)).SerializeToString()
        return self._shared.responses.found(result.revision, key, record)

    def _after(self, future: Future[None], call: UnaryCall, read: Callable[[], Steps]) -> None:
        then: Then[None] = Then(call, self._scheduler.start_later, lambda _: read())
        then.wait_for(future)

    # --- writing -------------------------------------------------------------------------

    def _put(self, call: UnaryCall, request: pb.PutRequest) -> None:
        check_put(request)
        self._shared.limits.check_size(request)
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
            self._authorize(request).update(call, request)
        elif request.prev_kv:
            self._authorize(request).put(call, request)
        else:
            self._requests.put(call, request)

    def _delete(self, call: UnaryCall, request: pb.DeleteRangeRequest) -> None:
        check_key(request.key)
        allowed = self._authorize(request) if request.prev_kv else self._requests
        allowed.delete(call, request)

    # --- transactions --------------------------------------------------------------------

    def _txn(self, call: UnaryCall, request: pb.TxnRequest) -> None:
        put = None if self._node.is_bounded else conditional_put(request, self._leases)
        if put is None:
            self._shared.limits.check_txn(request)
        self._shared.limits.check_size(request)
        if put is not None:
            self._requests.conditional_put(call, request, *put)
            return
        self._with_leases(call, lease_numbers_in(request), partial(self._submit_txn, call, request))

    def _submit_txn(self, call: UnaryCall, request: pb.TxnRequest) -> None:
        leases = (self._leases.id_of(number) for number in lease_numbers_in(request) if number)
        allowed = self._authorize(request, leases)
        txn = allowed.translate(request)
        if any(not isinstance(part, Compare) for part in parts_of(txn)):
            allowed.write_txn(call, request, txn)
        else:
            read = partial(_with_retries, partial(allowed.read_txn, request, txn))
            self._read(call, read, is_serializable=is_serializable(request))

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
        # Kubernetes compacts every five minutes, which must not end anyone's undo.
        outcome = await self._node.compact_shared(self._node.new_request_id(), request.revision - 1)
        return pb.HeaderResponse(header=self._headers.at(check(outcome, self._node).revision))


def _run_as_steps(proceed: Callable[[], None]) -> Steps:
    proceed()
    yield from ()
    return None  # ``proceed`` completes the call.
