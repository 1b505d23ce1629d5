"""Frequent requests are answered as the same ones are that take the long way."""

import pytest

from kvorum.etcd.lease_numbers import lease_id
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import CallFailed
from kvorum.mvcc.commands import LeaseGrant, Put
from tests.unit.etcd.test_kv import Client
from tests.unit.rest.fake_service import FakeService

LONG = b"k" * 200
NEVER = 1 << 40  # a revision


@pytest.fixture
async def client() -> Client:
    node = FakeService()
    node.append(
        LeaseGrant("1", lease_id(7), 60_000),
        Put("2", b"leased", b"one", lease=lease_id(7)),
        Put("3", b"plain", b"", content_type="text/plain"),
        Put("4", LONG, b"true"),
        Put("5", b"plain", b"2"),
    )
    return Client(node)


async def test_reads_of_one_key(client: Client) -> None:
    """One after the other: nothing stays of the answer before."""
    for key in (b"leased", b"plain", b"none", LONG, b"leased"):
        quick, long = await client.get(key), await client.get(key, max_mod_revision=NEVER)
        assert quick == long
        assert len(quick.kvs) == (key != b"none")


async def test_puts(client: Client) -> None:
    first, second = await client.put(b"new", b"1"), await client.put(b"newer", b"1", prev_kv=True)
    second.header.revision -= 1
    assert first == second


def _txn(key: bytes, version: int, *others: pb.RequestOp) -> pb.TxnRequest:
    return pb.TxnRequest(
        compare=[pb.Compare(key=key, target=pb.Compare.VERSION, version=version)],
        success=[pb.RequestOp(request_put=pb.PutRequest(key=b"written", value=b"1"))],
        failure=others,
    )


@pytest.mark.parametrize("version", [2, 3])
@pytest.mark.parametrize("reads", [0, 1])
async def test_guarded_puts(client: Client, version: int, reads: int) -> None:
    read = pb.RequestOp(request_range=pb.RangeRequest(key=b"l", range_end=b"q"))
    request = _txn(b"plain", version, *[read] * reads)
    quick = await client.txn(request)
    request.compare.add(key=b"none", target=pb.Compare.VERSION)
    long = await client.txn(request)
    assert quick.succeeded == (version == 2)
    if quick.succeeded:
        long.header.revision -= 1
        long.responses[0].response_put.header.revision -= 1
    assert quick == long


async def test_what_is_wrong_is_refused(client: Client) -> None:
    without_key = _txn(b"plain", 2)
    without_key.compare[0].key = b""
    too_large = _txn(b"plain", 2)
    too_large.success[0].request_put.value = bytes(2 << 20)
    for request, text in ((without_key, "key is not provided"), (too_large, "too large")):
        with pytest.raises(CallFailed, match=text):
            await client.txn(request)
