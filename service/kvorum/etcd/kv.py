"""``etcdserverpb.KV``: keys and transactions.

What one key takes is asked of the node's service directly. Everything else is read from this
node's own state, slice by slice, once it has caught up with all that was acknowledged.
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
from kvorum.etcd import txn as needs
from kvorum.etcd.api import Headers, QuickAnswers, Reply, service, steps, unary
from kvorum.etcd.convert import key_range, pair, size_of_pairs
from kvorum.etcd.errors import Refusal, check, failure_of
from kvorum.etcd.lease import KnownLeases
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.ranges import KnownCounts, LocalState, Ranges, check_range, is_of_one_pair
from kvorum.etcd.slicing import Reservation, Steps, Then, Turns, handed_on
from kvorum.etcd.txn import (
    Comparisons,
    PlainTxn,
    TxnAnswer,
    Writes,
    applied,
    check_delete,
    check_put,
    check_size,
    check_txn,
    delete_op,
    guarded_put,
    lease_numbers_in,
    plain_txn,
    put_op,
)
from kvorum.http2.calls import Handlers, UnaryCall, UnaryHandler
from kvorum.mvcc.auth import OPERATOR
from kvorum.mvcc.commands import Compare
from kvorum.mvcc.types import Outcome, Record, Status
from kvorum.node.asked import Asked
from kvorum.node.options import TXN_OPS_MAX
from kvorum.node.reads.read_results import LeaseView, ReadResult
from kvorum.node.service import KvService
from kvorum.node.watches.beginning import is_present, reach_present
from kvorum.node.writes.txn_results import revision_before

# --- lines:
# Lines in which transactions wait that have lost a race for a key.
#
# Without them each would try again at once, and of a hundred only one a time would get through.


class Place:
    """At the head of a line: nobody behind it tries before it has left."""

    __slots__ = ("_leave",)

    def __init__(self, leave: Callable[[], None] | None) -> None:
        self._leave = leave

    def leave(self) -> None:
        """More than once does no harm."""
        leave, self._leave = self._leave, None
        if leave is not None:
            leave()


NO_PLACE: Final = Place(None)
"""Of who has not lost a race yet, and is in no line."""

Begin = Callable[[Place], None]

WAITING_MAX: Final = 1000
"""In one line. A transaction takes a millisecond or two, and nobody waits for ever."""


class Lines:
    """Of one node, by key."""

    def __init__(self) -> None:
        self._waiting: dict[bytes, deque[tuple[Begin, Context]]] = {}

    def __contains__(self, key: bytes) -> bool:
        """Whether somebody tries or waits."""
        return key in self._waiting

    def join(self, key: bytes, begin: Begin) -> None:
        """``begin`` is called when it is its turn, and never at once. Raises ``CallFailed``."""
        context = copy_context()  # that of who leaves is another one
        waiting = self._waiting.get(key)
        if waiting is None:
            self._waiting[key] = deque()
            self._let_begin(key, begin, context)
        elif len(waiting) < WAITING_MAX:
            waiting.append((begin, context))
        else:
            raise Refusal.TOO_MANY_REQUESTS.error()

    def _let_begin(self, key: bytes, begin: Begin, context: Context) -> None:
        place = Place(lambda: self._next(key))
        asyncio.get_running_loop().call_soon(begin, place, context=context)

    def _next(self, key: bytes) -> None:
        waiting = self._waiting[key]
        if waiting:
            self._let_begin(key, *waiting.popleft())
        else:
            del self._waiting[key]


# --- common:
# What the requests of all callers share.


class Common(NamedTuple):
    headers: Headers
    quick: QuickAnswers
    own: LocalState  # as the node itself may read it
    turns: Turns
    lines: Lines
    leases: KnownLeases
    counts: KnownCounts

    @classmethod
    def of_node(cls, own: KvService, headers: Headers, leases: KnownLeases) -> "Common":
        """``own`` is the node's service for itself."""
        state = LocalState(own, leases)
        quick = QuickAnswers(headers)
        return cls(headers, quick, state, Turns(), Lines(), leases, KnownCounts())


# --- guarded_txns:
# Transactions that the store cannot carry out by itself: worked out here, applied if still true.
#
# They are nested, keep the value or the lease of a key, compare values by byte, or read the past.
# What one would do is found in this node's state. Its writes then are a plain transaction, which
# compares only whether all that this was found from is still as it was. If it is not, nothing was
# applied, and it is worked out anew: somebody else's write came
# first, so one of all always gets on.
# Those that lost wait in a line for their next attempt, so that on each node one at a time tries.
# What turns out to write nothing is a read, and no entry of the log.

ATTEMPTS: Final = 64
"""So often may others be faster."""

Form = Callable[[pb.TxnResponse], Message]
"""What the caller is told of it."""


class _Decision:
    """What a transaction does to the state at ``revision``.

    ``branches``: whether the comparisons held, of it and of all within it, as they are met.
    """

    def __init__(self, state: LocalState, revision: int) -> None:
        self._state = state
        self._revision = revision
        self._comparisons = Comparisons(state, revision)
        self.branches: list[bool] = []
        self.writes = Writes(state.leases)

    @property
    def guards(self) -> tuple[Compare, ...]:
        """Hold as long as it is the right one."""
        return tuple(self._comparisons.guards)

    def take(self, request: pb.TxnRequest) -> Generator[None, None, None]:
        """Raises ``CallFailed`` for the first operation that is impossible."""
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
                    yield from self.take(op.request_txn)

    def _put(self, request: pb.PutRequest) -> None:
        record: Record | None = None
        if request.ignore_value or request.ignore_lease:
            record = self._state.get(request.key, self._revision)
            if record is None:
                raise Refusal.KEY_NOT_FOUND.error()
            self._comparisons.keep(request.key, record)
        if request.lease:
            self._state.check_lease(request.lease)
        self.writes.put(request, record)


class _Task(NamedTuple):
    """What a client wants, and what it is told of it."""

    call: UnaryCall
    request: pb.TxnRequest
    form: Form


class _Interest:
    """Whether anybody still waits for the answer."""

    __slots__ = ("is_over",)

    def __init__(self, call: UnaryCall) -> None:
        self.is_over = False
        call.on_end(self._end)

    def _end(self) -> None:
        self.is_over = True


class _Ended(Then[Outcome]):
    """Nobody waits behind a write that failed."""

    __slots__ = ("_place",)

    def __init__(
        self,
        call: UnaryCall,
        answer: Callable[[UnaryCall, Steps], None],
        go_on: Callable[[Outcome], Steps],
        place: Place,
    ) -> None:
        super().__init__(call, answer, go_on)
        self._place = place

    def set_exception(self, error: Exception) -> None:
        self._place.leave()
        super().set_exception(error)


class GuardedTxns:
    def __init__(self, node: KvService, state: LocalState, ranges: Ranges, common: Common) -> None:
        self._node = node
        self._state = state
        self._ranges = ranges
        self._headers, self._turns, self._lines = common.headers, common.turns, common.lines

    def attempt(self, call: UnaryCall, request: pb.TxnRequest, form: Form) -> Steps:
        """Once this node has everything that was acknowledged before."""
        return self._attempt(_Task(call, request, form), ATTEMPTS, NO_PLACE)

    def _attempt(self, task: _Task, attempts: int, place: Place) -> Steps:
        """``place``: in a line, which goes on as soon as this is over."""
        try:
            answer = yield from self._try(task, attempts, place)
        except BaseException:  # the client may have gone, too
            place.leave()
            raise
        if answer is not None:
            place.leave()
        return answer

    def _try(self, task: _Task, attempts: int, place: Place) -> Steps:
        if not attempts:
            raise Refusal.TOO_MANY_REQUESTS.error()
        revision = self._state.revision
        decision = _Decision(self._state, revision)
        try:
            yield from decision.take(task.request)
            if not decision.writes.ops:
                return (yield from self._told(task, decision, revision, revision))
        except Compacted:  # it took so long that this state is forgotten
            return (yield from self._try(task, attempts - 1, place))
        writes, guards = decision.writes.ops, decision.guards
        if max(len(writes), len(guards)) > TXN_OPS_MAX:
            raise Refusal.TOO_MUCH_WRITTEN.error()
        if place is NO_PLACE and guards and guards[0].key in self._lines:
            self._wait(task, guards[0].key)
            return None

        def ended(outcome: Outcome) -> Steps:
            if check(outcome).success:
                place.leave()
                before = revision_before(outcome)
                return applied(self._told(task, decision, before, outcome.revision))
            if place is not NO_PLACE:
                return self._attempt(task, attempts - 1, place)
            self._wait(task, guards[0].key)
            return handed_on()

        then = _Ended(task.call, self._turns.answer, ended, place)
        self._node.txn_for(then, self._node.new_request_id(), guards, writes, ())
        return None

    def _wait(self, task: _Task, key: bytes) -> None:
        """Until those are done who were here before. Raises ``CallFailed``."""
        interest = _Interest(task.call)

        def begin(place: Place) -> None:
            if interest.is_over:
                place.leave()
            else:
                self._turns.answer(task.call, self._attempt(task, ATTEMPTS, place))

        self._lines.join(key, begin)

    def _told(self, task: _Task, decision: _Decision, before: int, after: int) -> Steps:
        answer = TxnAnswer(self._state, self._ranges, decision.branches, before=before, after=after)
        response = yield from answer.steps(task.request, self._headers.at(after))
        return task.form(response).SerializeToString()


# --- requests:
# Requests for keys, carried out for somebody who may make them.

_ATTEMPTS: Final = 3
"""To read a range as it is now: history may be too short for how long that takes."""
_KEY_NOT_FOUND: Final = Status.KEY_NOT_FOUND  # a member of an enum costs more than a name


class KeyRequests:
    """On behalf of ``node``: what may be done depends on that alone.

    What gives steps has to be begun once this node has everything that was acknowledged before.
    """

    def __init__(self, node: KvService, common: Common) -> None:
        self._node = node
        self._headers, self._turns, self._leases = common.headers, common.turns, common.leases
        self._quick = common.quick
        self._state = LocalState(node, common.leases)
        self._ranges = Ranges(self._state, common.counts)
        self._guarded = GuardedTxns(node, self._state, self._ranges, common)

    def read(self, request: pb.RangeRequest) -> Steps:
        """Any range; a ``serializable`` one can be read at once."""
        keys = key_range(request.key, request.range_end)
        if request.revision > 0:
            self._state.check(request.revision)
            parts = ((keys, request.revision),)
            return (
                yield from self._ranges.answer(request, parts, self._headers.now(), Reservation())
            )
        for _ in range(_ATTEMPTS):
            revision = self._state.revision
            header = self._headers.at(revision)  # whoever watches on from there misses nothing
            try:
                return (
                    yield from self._ranges.answer(
                        request, ((keys, revision),), header, Reservation()
                    )
                )
            except Compacted:
                yield None
        raise Refusal.TIMED_OUT.error()

    def put(self, call: UnaryCall, request: pb.PutRequest) -> None:
        op, request_id = put_op(request, self._leases), self._node.new_request_id()
        form = partial(self._was_put, request) if request.prev_kv else self._was_just_put
        self._node.put_for(
            Reply(call, form),
            request_id,
            op.key,
            op.value,
            lease=op.lease,
            content_type=op.content_type,
        )

    def put_keeping(self, call: UnaryCall, request: pb.PutRequest) -> Steps:
        """The value or the lease that the key has."""
        if request.lease:
            self._state.check_lease(request.lease)
        txn = pb.TxnRequest(success=[pb.RequestOp(request_put=request)])
        return (yield from self._guarded.attempt(call, txn, _put_alone))

    def _was_just_put(self, outcome: Outcome) -> bytes:
        return self._quick.put(check(outcome).revision)

    def _was_put(self, request: pb.PutRequest, outcome: Outcome) -> bytes:
        response = pb.PutResponse(header=self._headers.at(check(outcome).revision))
        former = self._previous(outcome, request.key)
        if former is not None:
            response.prev_kv.CopyFrom(pair(request.key, former))
        return response.SerializeToString()

    def delete(self, call: UnaryCall, request: pb.DeleteRangeRequest) -> None:
        request_id = self._node.new_request_id()
        if not request.range_end:
            reply = Reply(call, partial(self._was_deleted, request))
            self._node.delete_for(reply, request_id, request.key)
            return
        keys = key_range(request.key, request.range_end)
        then: Then[Outcome] = Then(
            call, self._turns.answer, lambda outcome: applied(self._were_deleted(request, outcome))
        )
        self._node.txn_for(then, request_id, (), (delete_op(keys),), ())

    def _was_deleted(self, request: pb.DeleteRangeRequest, outcome: Outcome) -> bytes:
        header = self._headers.at(outcome.revision)
        if outcome.status is _KEY_NOT_FOUND:
            return pb.DeleteRangeResponse(header=header).SerializeToString()
        response = pb.DeleteRangeResponse(header=header, deleted=check(outcome).changed)
        if request.prev_kv:
            former = self._previous(outcome, request.key)
            assert former is not None, "a key that was deleted had been there"
            response.prev_kvs.append(pair(request.key, former))
        return response.SerializeToString()

    def _were_deleted(self, request: pb.DeleteRangeRequest, outcome: Outcome) -> Steps:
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
            raise Refusal.TIMED_OUT.error() from gone

    def txn(self, call: UnaryCall, request: pb.TxnRequest) -> Steps:
        """Any transaction."""
        return (yield from self._guarded.attempt(call, request, _unchanged))

    def plain_txn(self, call: UnaryCall, request: pb.TxnRequest, plain: PlainTxn) -> None:
        """One that the store carries out by itself."""
        then: Then[Outcome] = Then(
            call, self._turns.answer, lambda outcome: applied(self._carried_out(request, outcome))
        )
        self._node.txn_for(then, self._node.new_request_id(), *plain)

    def guarded_put(self, call: UnaryCall, request: pb.TxnRequest, put: PlainTxn) -> None:
        """One of :func:`~kvorum.etcd.txn.guarded_put`."""
        reply = Reply(call, partial(self._was_put_if, call, request))
        self._node.txn_for(reply, self._node.new_request_id(), *put)

    def _was_put_if(
        self, call: UnaryCall, request: pb.TxnRequest, outcome: Outcome
    ) -> bytes | None:
        if outcome.success:
            return self._quick.put_by_txn(outcome.revision)
        self._turns.answer(call, applied(self._carried_out(request, outcome)))
        return None

    def _carried_out(self, request: pb.TxnRequest, outcome: Outcome) -> Steps:
        after = check(outcome).revision
        before, branches = revision_before(outcome), (outcome.success,)
        answer = TxnAnswer(self._state, self._ranges, branches, before=before, after=after)
        response = yield from answer.steps(request, self._headers.at(after))
        return response.SerializeToString()


def _unchanged(response: pb.TxnResponse) -> pb.TxnResponse:
    return response


def _put_alone(response: pb.TxnResponse) -> pb.PutResponse:
    """The answer to a put that was carried out as a transaction."""
    put = response.responses[0].response_put
    put.header.CopyFrom(response.header)
    return put


# --- kv

_KEY_FIELD: Final = 0x0A  # of a request for a range: its number and its kind, bytes
_SHORT: Final = 0x80  # lengths below take one byte


class KeyValues:
    """For one caller. What a request needs is asked before anything is done."""

    def __init__(self, node: KvService, common: Common) -> None:
        self._node = node
        self._common = common
        self._headers, self._turns, self._leases = common.headers, common.turns, common.leases
        self._requests = KeyRequests(node, common)

    def handlers(self) -> Handlers:
        return service(
            "etcdserverpb.KV",
            unary={
                "Range": self._read_or(unary(pb.RangeRequest, self._range)),
                "Put": unary(pb.PutRequest, self._put),
                "DeleteRange": unary(pb.DeleteRangeRequest, self._delete),
                "Txn": unary(pb.TxnRequest, self._txn),
            },
            stream={"Compact": steps(pb.CompactionRequest, self._compact)},
        )

    def _with(self, needed: needs.Needs, leases: Iterable[str] = ()) -> KeyRequests:
        """For one request that needs all of this. Raises ``PermissionDenied``."""
        if not self._node.is_bounded:
            return self._requests
        return KeyRequests(self._node.checked(*needed, leases=leases), self._common)

    # --- reading -------------------------------------------------------------------------

    def _read_or(self, other: UnaryHandler) -> UnaryHandler:
        """Most requests are nothing but a key: they need not be taken apart."""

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
        self._node.get_for(Reply(call, partial(self._found, key)), "", key)

    def _range(self, call: UnaryCall, request: pb.RangeRequest) -> None:
        check_range(request)
        if not request.serializable and is_of_one_pair(request):
            self._get(call, request.key)
            return
        read = partial(self._with(needs.of_range(request)).read, request)
        if not request.serializable:
            self._after_all(call, read)
        elif is_present(self._node):
            self._turns.answer_later(call, read())
        else:
            self._after(asyncio.ensure_future(reach_present(self._node)), call, read)

    def _found(self, key: bytes, result: ReadResult) -> bytes:
        record = result.record
        if record is None:
            return pb.RangeResponse(header=self._headers.at(result.revision)).SerializeToString()
        return self._common.quick.found(result.revision, key, record)

    def _after_all(self, call: UnaryCall, read: Callable[[], Steps]) -> None:
        """Once everything that was acknowledged is here."""
        self._after(self._node.catch_up(), call, read)

    def _after(self, future: "Future[None]", call: UnaryCall, read: Callable[[], Steps]) -> None:
        then: Then[None] = Then(call, self._turns.answer_later, lambda _: read())
        then.wait_for(future)

    # --- writing -------------------------------------------------------------------------

    def _put(self, call: UnaryCall, request: pb.PutRequest) -> None:
        check_put(request)
        check_size(request)
        if request.lease:
            self._with_leases(call, (request.lease,), partial(self._put_it, call, request))
        else:
            self._put_it(call, request)

    def _with_leases(
        self, call: UnaryCall, numbers: Iterable[int], go_on: Callable[[], None]
    ) -> None:
        """Those of other front ends have to be found first."""
        unknown = self._leases.unknown(numbers)
        if unknown:
            then: Then[list[LeaseView | None]] = Then(
                call, self._turns.answer_later, lambda _: _gone_on(go_on)
            )
            then.wait_for(asyncio.gather(*map(self._leases.find, unknown)))
        else:
            go_on()

    def _put_it(self, call: UnaryCall, request: pb.PutRequest) -> None:
        if request.ignore_value or request.ignore_lease:
            allowed = self._with(needs.of_put(request))
            self._after_all(call, lambda: allowed.put_keeping(call, request))
        elif request.prev_kv:
            self._with(needs.of_put(request)).put(call, request)
        else:
            self._requests.put(call, request)

    def _delete(self, call: UnaryCall, request: pb.DeleteRangeRequest) -> None:
        check_delete(request)
        allowed = self._with(needs.of_delete(request)) if request.prev_kv else self._requests
        allowed.delete(call, request)

    # --- transactions --------------------------------------------------------------------

    def _txn(self, call: UnaryCall, request: pb.TxnRequest) -> None:
        put = None if self._node.is_bounded else guarded_put(request)
        if put is None:
            check_txn(request)
        check_size(request)
        if put is not None:
            self._requests.guarded_put(call, request, put)
            return
        self._with_leases(call, lease_numbers_in(request), partial(self._check_txn, call, request))

    def _check_txn(self, call: UnaryCall, request: pb.TxnRequest) -> None:
        leases = (self._leases.id_of(number) for number in lease_numbers_in(request) if number)
        allowed = self._with(needs.of_txn(request), leases)
        plain = plain_txn(request, self._leases)
        if plain is None:
            self._after_all(call, lambda: allowed.txn(call, request))
        else:
            allowed.plain_txn(call, request, plain)

    # --- the past ------------------------------------------------------------------------

    async def _compact(self, request: pb.CompactionRequest) -> pb.HeaderResponse:
        """The state at the revision stays, and so does what the revision itself changed.

        What is compacted already is refused, also if that was for its age or its size.
        """
        self._node.check_role(OPERATOR, Asked("compact"))
        await self._node.catch_up()
        state = self._common.own
        state.check(request.revision)
        if request.revision == 1:  # nothing was before, so there is nothing to forget
            return pb.HeaderResponse(header=self._headers.now())
        if request.revision == state.compacted_revision:
            raise Refusal.COMPACTED.error()
        outcome = await self._node.compact(self._node.new_request_id(), request.revision - 1)
        return pb.HeaderResponse(header=self._headers.at(check(outcome).revision))


def _gone_on(go_on: Callable[[], None]) -> Steps:
    go_on()
    yield from ()
    return None
