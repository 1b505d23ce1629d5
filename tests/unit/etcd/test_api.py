"""The handler adapters (parsing, immediate and deferred responses, errors) and cached responses."""

import logging
import os

import pytest

from bench.clusters.processes import resident_mib
from kvorum.errors import NoLeader
from kvorum.etcd.api import Reply, unary
from kvorum.etcd.convert import lease_id
from kvorum.etcd.errors import EtcdError
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import LeaseGrant, Put
from kvorum.net.http2.calls import CallFailed, Status, UnaryCall
from tests.support.etcd.fake_calls import FakeUnaryCall
from tests.support.rest.fake_service import FakeService
from tests.unit.etcd.kv_client import Client


async def test_a_result_that_means_an_error_fails_the_call() -> None:
    def refused(_: int) -> bytes:
        raise EtcdError.LEASE_EXISTS.error()

    call = FakeUnaryCall()
    Reply(call, refused).set_result(1)
    with pytest.raises(CallFailed, match="lease already exists"):
        await call.result


async def test_an_unexpected_error_is_logged_and_not_shown(
    caplog: pytest.LogCaptureFixture,
) -> None:
    def broken(_: int) -> bytes:
        raise LookupError("a secret")

    call = FakeUnaryCall()
    with caplog.at_level(logging.ERROR, "kvorum.etcd"):
        Reply(call, broken).set_result(1)
    with pytest.raises(CallFailed) as failure:
        await call.result
    assert failure.value.status is Status.INTERNAL
    assert "a secret" not in failure.value.text
    assert "a secret" in caplog.text


async def test_synchronous_errors_use_etcds_strings() -> None:
    def refuse(_call: UnaryCall, _request: pb.PutRequest) -> None:
        raise NoLeader("nobody leads")

    with pytest.raises(CallFailed, match="etcdserver: no leader"):
        unary(pb.PutRequest, refuse)(FakeUnaryCall(), b"")


async def test_an_undecodable_request_is_rejected() -> None:
    def never(_call: UnaryCall, _request: pb.PutRequest) -> None:
        raise AssertionError("there is no request")

    with pytest.raises(CallFailed, match="cannot decode PutRequest"):
        unary(pb.PutRequest, never)(FakeUnaryCall(), b"\xff")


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
    """A reused response message keeps nothing from the previous response."""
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


async def test_invalid_requests_are_rejected(client: Client) -> None:
    without_key = _txn(b"plain", 2)
    without_key.compare[0].key = b""
    too_large = _txn(b"plain", 2)
    too_large.success[0].request_put.value = bytes(2 << 20)
    for request, text in ((without_key, "key is not provided"), (too_large, "too large")):
        with pytest.raises(CallFailed, match=text):
            await client.txn(request)


async def test_gets_do_not_leak_their_values(client: Client) -> None:
    await client.put(b"large", bytes(1 << 20))
    before_mib = resident_mib(os.getpid())
    for _ in range(256):
        await client.get(b"large")
    assert resident_mib(os.getpid()) - before_mib < 32
