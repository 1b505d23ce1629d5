"""Describes calls of etcd's API for load accounting (:mod:`kvorum.node.status.load`)."""

from collections.abc import Callable, Iterator
from time import perf_counter
from typing import Any, Final

from google.protobuf.message import DecodeError

from kvorum.etcd.api import METHODS, caller_of
from kvorum.etcd.convert import KVS, key_range
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.types import KeyRange, prefix_range, single_key
from kvorum.net.http2.calls import Call, Status, UnaryCall
from kvorum.node.api import Authenticator, Operation, Path, Served

_ENDLESS: Final = frozenset(
    METHODS[name].path for name in ("Watch", "LeaseKeepAlive", "Observe", "Snapshot")
)
"""The streams that are accounted message by message."""
_WAITING: Final = frozenset(METHODS[name].path for name in ("Lock", "Campaign", "MoveLeader"))
"""The calls whose duration is not server time."""
_LEASE_WRITES: Final = ("LeaseGrant", "LeaseRevoke", "LeaseKeepAlive", "Compact")
_DELETED_BYTES_MAX: Final = 1 << 20
"""A larger response is not decoded for its number of keys, which would block the event loop."""


class CallLoad:
    """Records the calls of one node that ``sampler`` has selected."""

    def __init__(self, auth: Authenticator) -> None:
        self._auth = auth
        self._accounts = auth.internal.accounts
        self.sampler = self._accounts.sampler

    def unary(
        self, call: UnaryCall, request: bytes, result: bytes | Status, seconds: float, weight: float
    ) -> None:
        """Record a unary call, whose ``result`` is its response or the status of its error."""
        response, error = (b"", result.name) if isinstance(result, Status) else (result, "")
        operation = operation_of(call.path, request, response)
        served = Served(
            "",
            "",
            operation,
            len(request),
            len(response),
            seconds,
            error,
            unsent_bytes=lambda: call.memory.waiting_bytes,
        )
        self.record(call, served, weight)

    def record(self, call: Call, served: Served, weight: float) -> None:
        """Record ``served`` as the load of the client that made ``call``."""
        caller = caller_of(call)
        served.user, served.address = self._auth.user_of(caller), caller.address
        self._accounts.record(served, weight)


class StreamLoad:
    """Accounts a stream: message by message if it is endless, and otherwise when it ends."""

    def __init__(self, load: CallLoad, call: Call) -> None:
        self._load = load
        self._call = call
        self._is_endless = call.path in _ENDLESS
        self._operation = operation_of(call.path, b"")._replace(keys=None)
        self._received_bytes = self._sent_bytes = 0
        self._started_s = perf_counter()

    def received(self, message: bytes) -> None:
        if self._operation.name in _DESCRIBERS:
            self._operation = _widened(self._operation, operation_of(self._call.path, message))
        if not self._is_endless:
            self._received_bytes += len(message)
        elif weight := self._load.sampler.message(len(message), perf_counter()):
            self._load.record(self._call, Served("", "", self._operation, len(message)), weight)

    def sent(self, message: bytes) -> None:
        if not self._is_endless:
            self._sent_bytes += len(message)
        elif weight := self._load.sampler.message(len(message), perf_counter()):
            served = Served("", "", self._operation, sent_bytes=len(message), requests=0)
            self._load.record(self._call, served, weight)

    def ended(self, status: Status) -> None:
        if self._is_endless and status in (Status.OK, Status.CANCELLED):
            return
        now_s, received, sent = perf_counter(), self._received_bytes, self._sent_bytes
        is_waiting = self._is_endless or self._call.path in _WAITING
        seconds = 0.0 if is_waiting else now_s - self._started_s
        if weight := self._load.sampler.request(received + sent, seconds, now_s):
            error = "" if status is Status.OK else status.name
            served = Served("", "", self._operation, received, sent, seconds, error)
            self._load.record(self._call, served, weight)


def operation_of(path: str, request: bytes, response: bytes = b"") -> Operation:
    """Describe a call from its encoded messages. A request that is invalid has no keys."""
    name = path.rpartition("/")[2]
    describe = _DESCRIBERS.get(name)
    if describe is None:
        return Operation(name, Path.WRITE if name in _LEASE_WRITES else Path.LOCAL)
    try:
        return describe(name, METHODS[name].request.FromString(request), response)
    except DecodeError:
        return Operation(name)


def _range(name: str, request: pb.RangeRequest, response: bytes) -> Operation:
    count = None if request.range_end else 1
    if request.range_end and response.startswith(KVS):
        count = _last_number(response)  # `count`, which ranges.py encodes after the keys
        count = min(count, request.limit) if request.limit > 0 else count
    path = Path.LOCAL if request.serializable else Path.READ
    return Operation(name, path, key_range(request.key, request.range_end), count)


def _last_number(message: bytes) -> int:
    """Decode the varint at the end of a message, whose tag is a single byte."""
    number, at = message[-1], len(message) - 2
    while message[at] & 0x80:
        number, at = number << 7 | message[at] & 0x7F, at - 1
    return number


def _put(name: str, request: pb.PutRequest, _response: bytes) -> Operation:
    return Operation(name, Path.WRITE, single_key(request.key), 1)


def _delete(name: str, request: pb.DeleteRangeRequest, response: bytes) -> Operation:
    is_small = len(response) <= _DELETED_BYTES_MAX
    count = pb.DeleteRangeResponse.FromString(response).deleted if is_small else None
    return Operation(name, Path.WRITE, key_range(request.key, request.range_end), count)


def _txn(name: str, request: pb.TxnRequest, _response: bytes) -> Operation:
    """Describe a transaction by its first write, or else by its first read or comparison."""
    operations = list(_operations(request))
    writes = [operation for operation in operations if not isinstance(operation, pb.RangeRequest)]
    first = next(iter(writes or operations or request.compare), None)
    keys = None if first is None else key_range(first.key, getattr(first, "range_end", b""))
    return Operation(name, Path.WRITE if writes else Path.READ, keys, len(operations))


def _operations(request: pb.TxnRequest) -> Iterator[Any]:
    for op in (*request.success, *request.failure):
        kind = op.WhichOneof("request")
        if kind == "request_txn":
            yield from _operations(op.request_txn)
        elif kind is not None:
            yield getattr(op, kind)


def _watch(name: str, request: pb.WatchRequest, _response: bytes) -> Operation:
    create = request.create_request
    is_create = request.HasField("create_request")
    return Operation(name, keys=key_range(create.key, create.range_end) if is_create else None)


def _lock(name: str, request: pb.LockRequest, _response: bytes) -> Operation:
    return Operation(name, keys=prefix_range(request.name + b"/"))


_DESCRIBERS: Final[dict[str, Callable[[str, Any, bytes], Operation]]] = {
    **dict.fromkeys(("Range", "RangeStream"), _range),
    **dict.fromkeys(("Lock", "Campaign", "Leader", "Observe"), _lock),
    "Put": _put,
    "DeleteRange": _delete,
    "Txn": _txn,
    "Watch": _watch,
}


def _widened(known: Operation, new: Operation) -> Operation:
    """Describe a stream after a further request, by a range that includes the keys of both."""
    first, second = known.keys, new.keys
    if first is None or second is None:
        return new if first is None else known
    end = None if first.end is None or second.end is None else max(first.end, second.end)
    return known._replace(keys=KeyRange(min(first.start, second.start), end))
