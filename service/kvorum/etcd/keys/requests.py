"""Requests for keys, carried out for somebody who may make them."""

from functools import partial
from io import BytesIO
from typing import Final

from kvorum.errors import Compacted
from kvorum.etcd.errors import Refusal, check
from kvorum.etcd.key_ranges import key_range
from kvorum.etcd.keys.common import Common
from kvorum.etcd.keys.guarded_txns import GuardedTxns
from kvorum.etcd.keys.local_state import LocalState
from kvorum.etcd.keys.plain_txns import PlainTxn
from kvorum.etcd.keys.ranges import Ranges
from kvorum.etcd.keys.turns import Reservation, Steps, Then
from kvorum.etcd.keys.txn_answers import TxnAnswer, applied
from kvorum.etcd.keys.write_ops import delete_op, put_op
from kvorum.etcd.methods import Reply
from kvorum.etcd.pairs import pair, size_of_pairs
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import UnaryCall
from kvorum.mvcc.types import Outcome, Record, Status
from kvorum.node.service import KvService
from kvorum.node.writes.txn_results import revision_before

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
        """One of :func:`~kvorum.etcd.keys.plain_txns.guarded_put`."""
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
