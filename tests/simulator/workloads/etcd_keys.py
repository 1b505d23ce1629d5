"""Clients of etcd's key-value API, and the check of their responses.

Every response names a revision. The model executes the request on the log's state at that
revision, and must produce the same response and events. A value is never sent twice, so the events
also show whether a write was applied twice, or although it was rejected.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress

from msgspec import Struct

from kvorum.etcd.errors import EtcdError
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed
from tests.simulator.history import WrongAnswer
from tests.simulator.workloads.base import Workload
from tests.simulator.workloads.etcd_model import (
    Execution,
    Past,
    has_written,
    operations_in,
    without_headers,
)
from tests.simulator.workloads.etcd_port import EtcdPort, is_definite
from tests.simulator.workloads.etcd_requests import UPDATED_KEYS, Requests


class Call(Struct, frozen=True):
    """A request and its result, both in the form of the equivalent transaction."""

    request: pb.TxnRequest
    result: pb.TxnResponse | CallFailed


class KeyClients:
    """The acts of key-value clients. Like etcd's Go client, they never retry a write."""

    def __init__(self, workload: Workload, port: EtcdPort, requests: Requests) -> None:
        self.calls: list[Call] = []
        self._workload = workload
        self._port = port
        self._requests = requests

    async def get(self) -> None:
        request = self._requests.range()
        request.serializable = self._workload.random.random() < 0.2
        await self._call_one("Range", "range", request)

    async def put(self) -> None:
        await self._call_one("Put", "put", self._requests.put())

    async def delete(self) -> None:
        """Delete a key or a range. Read a range meanwhile, because deleting it may take slices."""
        request = self._requests.delete()
        read = pb.RangeRequest(key=request.key, range_end=request.range_end, serializable=True)

        async def read_soon() -> None:
            await asyncio.sleep(self._workload.random.random() * 0.2)
            await self._call_one("Range", "range", read)

        reads = [read_soon() for _ in range(4 if request.range_end else 0)]
        await asyncio.gather(self._call_one("DeleteRange", "delete_range", request), *reads)

    async def transact(self) -> None:
        draw = self._requests
        kinds = draw.txn, draw.txn, draw.update, draw.guarded, draw.fill
        request = self._workload.random.choice(kinds)()
        start_s = self._workload.loop.time()
        try:
            response = await self._port.call("Txn", request)
        except CallFailed as failure:
            response = failure
        self._record(Call(request, response), start_s)

    async def compact(self) -> None:
        with suppress(CallFailed):
            request = pb.CompactionRequest(revision=max(1, self._requests.revision - 40))
            await self._port.call("Compact", request)

    async def _call_one(
        self,
        method: str,
        field: str,
        request: pb.RangeRequest | pb.PutRequest | pb.DeleteRangeRequest,
    ) -> None:
        txn, start_s = pb.TxnRequest(), self._workload.loop.time()
        getattr(txn.success.add(), f"request_{field}").CopyFrom(request)
        try:
            response = await self._port.call(method, request)
        except CallFailed as failure:
            self._record(Call(txn, failure), start_s)
            return
        result = pb.TxnResponse(header=response.header, succeeded=True)
        getattr(result.responses.add(), f"response_{field}").CopyFrom(response)
        self._record(Call(txn, result), start_s)

    def _record(self, call: Call, start_s: float) -> None:
        workload, requests, result = self._workload, self._requests, call.result
        self.calls.append(call)
        if workload.cluster.trace.is_on:
            workload.cluster.trace.tell("etcd", _one_line(call.request), "→", _one_line(result))
        if isinstance(result, CallFailed):
            workload.counts["etcd errors"] += 1
            return
        is_write = has_written(result)
        workload.counts["etcd writes" if is_write else "etcd reads"] += 1
        if not call.request.success[0].request_range.serializable:
            workload.saw(result.header.revision, start_s, created=is_write)
        requests.revision = max(requests.revision, result.header.revision)
        for op_response in result.responses:
            requests.seen |= {kv.key: kv for kv in op_response.response_range.kvs}


def _one_line(message: object) -> str:
    return " ".join(str(message).split())


def check_calls(past: Past, calls: Iterable[Call], compacted: int) -> None:
    """Raise :class:`WrongAnswer` unless all calls agree with the log.

    ``compacted`` is the revision up to which the history was compacted in the end.
    """
    puts = (event.kv for events in past.events for event in events if event.type == pb.Event.PUT)
    written = Counter(kv.value for kv in puts)
    for call in calls:
        is_rejected = isinstance(call.result, CallFailed) and is_definite(call.result)
        for op in operations_in(call.request):
            put = op.request_put
            count = written[put.value] if put.value else 0
            if count and is_rejected:
                raise WrongAnswer(f"applied, but rejected with {call.result}: {_one_line(put)}")
            if count > 1 and put.key not in UPDATED_KEYS:
                raise WrongAnswer(f"applied {count} times: {_one_line(put)}")
        if isinstance(call.result, CallFailed):
            _check_error(call.request, call.result, compacted)
        else:
            _check_response(past, call.request, call.result)


def _check_error(request: pb.TxnRequest, failure: CallFailed, compacted: int) -> None:
    """Require that a read is denied only for a revision that was compacted or is stale."""
    reads = [op.request_range for op in operations_in(request) if op.request_range.revision]
    if failure.text == EtcdError.COMPACTED.text:
        is_justified = any(read.revision <= compacted for read in reads)
    elif failure.text == EtcdError.FUTURE_REVISION.text:  # Clients ask only for known revisions.
        is_justified = any(read.serializable for read in reads)
    else:
        return
    if not is_justified:
        raise WrongAnswer(f"{failure} is wrong for {_one_line(request)}")


def _check_response(past: Past, request: pb.TxnRequest, response: pb.TxnResponse) -> None:
    revision, is_write = response.header.revision, has_written(response)
    if not 0 < revision < len(past.states):
        raise WrongAnswer(f"the log has no revision {revision}: {_one_line(response)}")
    expected = Execution(past, revision - is_write, request)
    if without_headers(response) != expected.response:
        raise WrongAnswer(
            f"the response to {_one_line(request)} was {_one_line(response)}, but the log says "
            f"{_one_line(expected.response)}"
        )
    if is_write and past.events[revision] != expected.events:
        raise WrongAnswer(
            f"{_one_line(request)} should cause {_one_line(expected.events)}, but the log says "
            f"{_one_line(past.events[revision])}"
        )
