"""Checks through the real ports of a node: etcd's API, its gateway, and REST's fast path."""

import asyncio
import threading
from base64 import b64encode
from dataclasses import dataclass

import grpc
import httpx
import pytest

from kvorum.client import AsyncClient, Client, SettingsRejected
from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port

TYPO = "s3cret"
REFUSAL = "shop v1 rejects this change: rate is not a valid integer"
BLOCKING_RATE = 99
is_validating, may_finish = threading.Event(), threading.Event()


@dataclass
class Settings:
    rate: int

    def __post_init__(self):
        if self.rate == BLOCKING_RATE:
            is_validating.set()
            may_finish.wait(60)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    node = NodeProcess(tmp_path_factory.mktemp("node"))
    try:
        node.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
        node.start()
        with Client(rest_url(node)) as client:
            client.put("shop/rate", 5)
            with client.mirror("shop/", type=Settings, application=("shop", "v1")):
                yield node
        assert node.stop() == 0
        assert TYPO not in node.log
    finally:
        node.close()


def rest_url(node):
    return f"http://{node.environ['REST_ADDRESS']}"


def etcd_call(node, name, request, *metadata):
    """Return the result of the check, from the trailers of a successful call."""
    method = METHODS[name]
    with grpc.insecure_channel(node.environ["ETCD_ADDRESS"]) as channel:
        stub = channel.unary_unary(method.path, method.request.SerializeToString)
        _, call = stub.with_call(request, metadata=metadata, timeout=60)
        return dict(call.trailing_metadata()).get("kvorum-check")


def put(value, key="shop/rate"):
    return pb.PutRequest(key=key.encode(), value=str(value).encode())


def test_etcd_clients_get_an_error_that_they_do_not_retry(node):
    in_txn = pb.TxnRequest(success=[pb.RequestOp(request_put=put(TYPO))])
    for name, request in (("Put", put(TYPO)), ("Txn", in_txn)):
        with pytest.raises(grpc.RpcError) as failure:
            etcd_call(node, name, request)
        assert failure.value.code() is grpc.StatusCode.INVALID_ARGUMENT
        assert REFUSAL in failure.value.details()
    with pytest.raises(grpc.RpcError, match="rejects this change"):
        etcd_call(node, "DeleteRange", pb.DeleteRangeRequest(key=b"shop/", range_end=b"shop0"))


def test_etcd_responses_name_the_result_and_metadata_skips_the_check(node):
    assert etcd_call(node, "Put", put(1, "other")) is None
    assert etcd_call(node, "Put", put("skipped"), ("x-kvorum-check", "skip")) == "skipped"
    repair = pb.TxnRequest(success=[pb.RequestOp(request_put=put(6))])
    assert etcd_call(node, "Txn", repair) == "accepted"
    body = {"key": b64encode(b"shop/rate").decode(), "value": b64encode(b"7").decode()}
    url = f"http://{node.environ['ETCD_ADDRESS']}/v3/kv/put"
    assert httpx.post(url, json=body, verify=NO_TLS).headers["kvorum-check"] == "accepted"


def test_the_fast_path_checks_and_an_asynchronous_write_gets_its_refusal(node):
    with httpx.Client(base_url=rest_url(node), verify=NO_TLS) as http:
        for headers in ({}, {"X-Kvorum-Check": "wait"}, {"Prefer": "respond-async"}):
            response = http.put("/key/shop/rate", json={"value": TYPO}, headers=headers)
            assert (response.status_code, REFUSAL in response.json()["detail"]) == (422, True)
        assert http.put("/key/shop/rate", json={"value": 8}).headers["kvorum-check"] == "accepted"


async def test_a_joined_call_does_not_wait_for_the_check_of_another(node):
    async with AsyncClient(rest_url(node), timeout_s=60) as client:
        await client.put("other", 0)
        with pytest.raises(SettingsRejected):
            await asyncio.gather(client.put("shop/rate", TYPO), client.put("other", 1))
        checked = asyncio.ensure_future(client.put("shop/rate", BLOCKING_RATE))
        others = await asyncio.gather(*(client.put(f"other/{n}", n) for n in range(8)))
        await asyncio.to_thread(is_validating.wait, 60)
        may_finish.set()
        assert (await checked).revision > max(other.revision for other in others)
        assert not (await checked).unchecked
