"""A node that is short of memory rejects large etcd reads, but completes large deletes."""

import pytest

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Put
from kvorum.net.http2.calls import CallFailed, Status
from kvorum.node.ports import MemoryUse
from tests.support.etcd.fake_calls import ask
from tests.support.etcd.node_services import node_services
from tests.support.rest.fake_service import FakeService

KV = "/etcdserverpb.KV/"
ALL = pb.RangeRequest(key=b"k", range_end=b"l")


@pytest.fixture
async def node() -> FakeService:
    node = FakeService()
    node.append(*(Put(f"r{number}", b"k%d" % number, b"1" * 100_000) for number in range(5)))
    node.limits.memory._read = lambda: MemoryUse(99, 100)
    node.limits.memory._sample()
    return node


async def test_a_large_range_is_rejected_in_any_form(node: FakeService) -> None:
    handlers = node_services(node)
    with pytest.raises(CallFailed) as alone:
        await ask(handlers, KV + "Range", ALL, pb.RangeResponse)
    txn = pb.TxnRequest(success=[pb.RequestOp(request_range=ALL)])
    with pytest.raises(CallFailed) as in_txn:
        await ask(handlers, KV + "Txn", txn, pb.TxnResponse)
    assert alone.value.status is in_txn.value.status is Status.RESOURCE_EXHAUSTED
    page = pb.RangeRequest(key=b"k", range_end=b"l", limit=2)
    assert len((await ask(handlers, KV + "Range", page, pb.RangeResponse)).kvs) == 2


async def test_a_delete_returns_what_it_deleted(node: FakeService) -> None:
    delete = pb.DeleteRangeRequest(key=b"k", range_end=b"l", prev_kv=True)
    txn = pb.TxnRequest(success=[pb.RequestOp(request_delete_range=delete)])
    response = await ask(node_services(node), KV + "Txn", txn, pb.TxnResponse)
    assert len(response.responses[0].response_delete_range.prev_kvs) == 5
