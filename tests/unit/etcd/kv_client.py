"""A client of the KV service on an in-memory node."""

from google.protobuf.message import Message

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import Handlers
from tests.support.etcd.fake_calls import FakeUnaryCall, ask
from tests.support.etcd.node_services import node_services
from tests.support.rest.fake_service import FakeService


class Client:
    def __init__(self, node: FakeService) -> None:
        self._handlers: Handlers = node_services(node)

    def begin(self, method: str, request: Message) -> FakeUnaryCall:
        call = FakeUnaryCall()
        self._handlers.unary[f"/etcdserverpb.KV/{method}"](call, request.SerializeToString())
        return call

    async def get(self, key: bytes, end: bytes = b"", **wish: int) -> pb.RangeResponse:
        request = pb.RangeRequest(key=key, range_end=end, **wish)  # type: ignore[arg-type]
        return await ask(self._handlers, "/etcdserverpb.KV/Range", request, pb.RangeResponse)

    async def put(self, key: bytes, value: bytes, *, prev_kv: bool = False) -> pb.PutResponse:
        request = pb.PutRequest(key=key, value=value, prev_kv=prev_kv)
        return await ask(self._handlers, "/etcdserverpb.KV/Put", request, pb.PutResponse)

    async def delete(self, key: bytes, end: bytes = b"") -> pb.DeleteRangeResponse:
        request = pb.DeleteRangeRequest(key=key, range_end=end, prev_kv=True)
        path = "/etcdserverpb.KV/DeleteRange"
        return await ask(self._handlers, path, request, pb.DeleteRangeResponse)

    async def txn(self, request: pb.TxnRequest) -> pb.TxnResponse:
        return await ask(self._handlers, "/etcdserverpb.KV/Txn", request, pb.TxnResponse)
