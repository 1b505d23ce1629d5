"""A write that was admitted for root must not disclose values once that role is revoked."""

import pytest
from google.protobuf.message import Message

from kvorum.etcd.api import METHODS
from kvorum.etcd.errors import EtcdError
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Access, Permission, RevokeRole
from kvorum.mvcc.types import single_key
from kvorum.net.http2.calls import CallFailed
from tests.integration.etcd.secured_node import secured_node
from tests.support.etcd.fake_calls import FakeUnaryCall
from tests.support.virtual_time import in_virtual_time

PUT_OR_GET = pb.TxnRequest(
    compare=[pb.Compare(key=b"own", target=pb.Compare.VERSION, version=7)],
    success=[pb.RequestOp(request_put=pb.PutRequest(key=b"own"))],
    failure=[pb.RequestOp(request_range=pb.RangeRequest(key=b"secret"))],
)


@pytest.mark.parametrize(
    ("method", "message"),
    [
        ("Put", pb.PutRequest(key=b"secret", prev_kv=True)),
        ("DeleteRange", pb.DeleteRangeRequest(key=b"secret", prev_kv=True)),
        ("DeleteRange", pb.DeleteRangeRequest(key=b"secret", range_end=b"secret\0", prev_kv=True)),
        ("Txn", PUT_OR_GET),
    ],
    ids=["put", "delete", "delete range", "conditional put"],
)
@in_virtual_time
async def test_a_queued_write_returns_no_value_that_its_user_may_no_longer_read(
    method: str, message: Message
) -> None:
    async with secured_node() as node:
        kept = (
            Permission(Access.BOTH, single_key(b"own")),
            Permission(Access.WRITE, single_key(b"secret")),
        )
        await node.add_user("ann", kept, role="root")
        await node.ask("Put", "ann", pb.PutRequest(key=b"secret", value=b"old"))
        own, path = node.auth.internal, METHODS[method].path
        call = FakeUnaryCall(path, {"token": node.tokens["ann"]})
        revoking = own.change_users("1", RevokeRole("ann", "root"))
        rotating = own.put("2", b"secret", b'"new"')
        node.handlers.unary[path](call, message.SerializeToString())
        with pytest.raises(CallFailed) as failed:
            await call.result
        assert failed.value.text == EtcdError.TIMED_OUT.text  # The write itself was allowed.
        assert (await revoking).success
        assert (await rotating).success
