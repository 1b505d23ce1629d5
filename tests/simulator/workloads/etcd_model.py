"""A model of etcd's key-value API, written from etcd's documentation.

It executes a request on the state that the committed log gives for a revision. It never sees the
command that the node made of the request, so it also checks that translation.
"""

from collections.abc import Iterable
from operator import attrgetter, eq, gt, lt, ne

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.schemas.lease_ids import lease_number
from tests.simulator.plain_store import PlainStore

type State = dict[bytes, pb.KeyValue]

_RELATIONS = {
    pb.Compare.EQUAL: eq,
    pb.Compare.NOT_EQUAL: ne,
    pb.Compare.LESS: lt,
    pb.Compare.GREATER: gt,
}
_SORT_FIELDS = {
    pb.RangeRequest.KEY: "key",
    pb.RangeRequest.VERSION: "version",
    pb.RangeRequest.CREATE: "create_revision",
    pb.RangeRequest.MOD: "mod_revision",
    pb.RangeRequest.VALUE: "value",
}


class Past:
    """The state and events of the keys under ``prefix`` at every revision, in etcd's messages."""

    def __init__(self, store: PlainStore, prefix: bytes) -> None:
        self.states: list[State] = [{}]
        self.events: list[list[pb.Event]] = [[]]
        for revision, made in enumerate(store.events, 1):
            changes = [(key, kept) for key, kept in made.items() if key.startswith(prefix)]
            state, events = dict(self.states[-1]) if changes else self.states[-1], []
            for key, kept in changes:
                if kept is None:
                    events.append(_deletion(state.pop(key), revision))
                    continue
                new = pb.KeyValue(
                    key=key,
                    value=kept.value,
                    lease=lease_number(kept.lease),
                    create_revision=kept.create_revision,
                    mod_revision=revision,
                    version=kept.version,
                )
                events.append(pb.Event(kv=new, prev_kv=state.get(key)))
                state[key] = new
            self.states.append(state)
            self.events.append(events)


def _deletion(old: pb.KeyValue, revision: int) -> pb.Event:
    tombstone = pb.KeyValue(key=old.key, mod_revision=revision)
    return pb.Event(type=pb.Event.DELETE, kv=tombstone, prev_kv=old)


def select(state: State, key: bytes, range_end: bytes) -> list[pb.KeyValue]:
    return [state[stored] for stored in sorted(state) if key <= stored < (range_end or key + b"\0")]


class Execution:
    """The response (without headers) and the events of a transaction that follows ``revision``."""

    def __init__(self, past: Past, revision: int, request: pb.TxnRequest) -> None:
        self._past = past
        self._before = past.states[revision]
        self._state = dict(self._before)
        self._revision = revision + 1
        self.events: list[pb.Event] = []
        self.response = self._txn(request)

    def _txn(self, request: pb.TxnRequest) -> pb.TxnResponse:
        succeeded = all(map(self._holds, request.compare))
        operations = request.success if succeeded else request.failure
        return pb.TxnResponse(succeeded=succeeded, responses=map(self._operation, operations))

    def _holds(self, compare: pb.Compare) -> bool:
        """Evaluate a comparison. Nested ones also see the state before the transaction."""
        field = compare.WhichOneof("target_union") or ""
        found = select(self._before, compare.key, compare.range_end)
        if not found and field == "value":
            return False
        relation, operand = _RELATIONS[compare.result], getattr(compare, field)
        return all(relation(getattr(kv, field), operand) for kv in found or [pb.KeyValue()])

    def _operation(self, op: pb.RequestOp) -> pb.ResponseOp:
        match op.WhichOneof("request"):
            case "request_range":
                return pb.ResponseOp(response_range=self._range(op.request_range))
            case "request_put":
                return pb.ResponseOp(response_put=self._put(op.request_put))
            case "request_delete_range":
                return pb.ResponseOp(response_delete_range=self._delete(op.request_delete_range))
        return pb.ResponseOp(response_txn=self._txn(op.request_txn))

    def _range(self, request: pb.RangeRequest) -> pb.RangeResponse:
        state = self._past.states[request.revision] if request.revision else self._state
        found = select(state, request.key, request.range_end)
        if request.count_only:
            return pb.RangeResponse(count=len(found))
        matching = sorted(
            (kv for kv in found if kv.mod_revision >= request.min_mod_revision),
            key=attrgetter(_SORT_FIELDS[request.sort_target]),
            reverse=request.sort_order == pb.RangeRequest.DESCEND,
        )
        page = matching[: request.limit or None]
        response = pb.RangeResponse(kvs=page, count=len(found), more=len(page) < len(matching))
        for kv in response.kvs if request.keys_only else ():
            kv.ClearField("value")
        return response

    def _put(self, request: pb.PutRequest) -> pb.PutResponse:
        old = self._state.get(request.key)
        if old is None and (request.ignore_value or request.ignore_lease):
            return pb.PutResponse()  # etcd fails, so no events match those of a successful call.
        self._state[request.key] = new = pb.KeyValue(
            key=request.key,
            value=old.value if old and request.ignore_value else request.value,
            lease=old.lease if old and request.ignore_lease else request.lease,
            create_revision=old.create_revision if old else self._revision,
            mod_revision=self._revision,
            version=old.version + 1 if old else 1,
        )
        self.events.append(pb.Event(kv=new, prev_kv=old))
        return pb.PutResponse(prev_kv=old if request.prev_kv else None)

    def _delete(self, request: pb.DeleteRangeRequest) -> pb.DeleteRangeResponse:
        found = select(self._state, request.key, request.range_end)
        self.events += (_deletion(self._state.pop(old.key), self._revision) for old in found)
        return pb.DeleteRangeResponse(deleted=len(found), prev_kvs=found if request.prev_kv else ())


def without_headers(response: pb.TxnResponse) -> pb.TxnResponse:
    bare = pb.TxnResponse(succeeded=response.succeeded, responses=response.responses)
    for op_response in bare.responses:
        inner = getattr(op_response, op_response.WhichOneof("response") or "")
        inner.ClearField("header")
        if isinstance(inner, pb.TxnResponse):
            inner.CopyFrom(without_headers(inner))
    return bare


def has_written(response: pb.TxnResponse) -> bool:
    """Return whether a response says that its transaction created a revision."""
    return any(
        op_response.HasField("response_put")
        or op_response.response_delete_range.deleted
        or has_written(op_response.response_txn)
        for op_response in response.responses
    )


def operations_in(request: pb.TxnRequest) -> Iterable[pb.RequestOp]:
    """Yield the operations of all branches of a transaction, at all levels."""
    for op in (*request.success, *request.failure):
        yield op
        yield from operations_in(op.request_txn)
