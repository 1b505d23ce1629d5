"""``etcdserverpb.KV``: keys and transactions.

What one key takes is asked of the node's service directly. Everything else is read from this
node's own state, slice by slice, once it has caught up with all that was acknowledged.
"""

import asyncio
from asyncio import Future
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

from kvorum.errors import KvorumError
from kvorum.etcd.errors import Refusal, check, failure_of
from kvorum.etcd.keys import needs
from kvorum.etcd.keys.common import Common
from kvorum.etcd.keys.plain_txns import guarded_put, plain_txn
from kvorum.etcd.keys.ranges import check_range, is_of_one_pair
from kvorum.etcd.keys.requests import KeyRequests
from kvorum.etcd.keys.turns import Steps, Then
from kvorum.etcd.keys.txn_checks import (
    check_delete,
    check_put,
    check_size,
    check_txn,
)
from kvorum.etcd.keys.write_ops import lease_numbers_in
from kvorum.etcd.methods import Reply, service, steps, unary
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import Handlers, UnaryCall, UnaryHandler
from kvorum.mvcc.auth import OPERATOR
from kvorum.node.asked import Asked
from kvorum.node.reads.read_results import LeaseView, ReadResult
from kvorum.node.service import KvService
from kvorum.node.watches.beginning import is_present, reach_present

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
