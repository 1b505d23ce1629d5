"""Transactions that the store cannot carry out by itself: worked out here, applied if still true.

They are nested, keep the value or the lease of a key, compare values by byte, or read the past.
What one would do is found in this node's state. Its writes then are a plain transaction, which
compares only whether all that this was found from is still as it was. If it is not, nothing was
applied, and it is worked out anew: somebody else's write came first, so one of all always gets on.
Those that lost wait in a line for their next attempt, so that on each node one at a time tries.
What turns out to write nothing is a read, and no entry of the log.
"""

from collections.abc import Callable, Generator
from typing import Final, NamedTuple

from google.protobuf.message import Message

from kvorum.errors import Compacted
from kvorum.etcd.errors import Refusal, check
from kvorum.etcd.keys.common import Common
from kvorum.etcd.keys.comparisons import Comparisons
from kvorum.etcd.keys.lines import NO_PLACE, Place
from kvorum.etcd.keys.local_state import LocalState
from kvorum.etcd.keys.ranges import Ranges
from kvorum.etcd.keys.turns import Steps, Then, handed_on
from kvorum.etcd.keys.txn_answers import TxnAnswer, applied
from kvorum.etcd.keys.write_ops import Writes
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import UnaryCall
from kvorum.mvcc.commands import Compare
from kvorum.mvcc.types import Outcome, Record
from kvorum.node.options import TXN_OPS_MAX
from kvorum.node.service import KvService
from kvorum.node.writes.txn_results import revision_before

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
