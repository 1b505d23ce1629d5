"""Calls of etcd's API get the same spans as REST requests, over gRPC and the JSON gateway."""

from collections.abc import Iterator
from threading import Event

import grpc
import httpx
import pytest
from google.protobuf.message import Message

from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from tests.integration.tracing.trees import (
    CLIENTS_SPAN,
    OF_A_WRITE,
    SERVER,
    Tree,
    name_of,
    new_trace,
)
from tests.support.processes.nodes import NodeProcess
from tests.support.telemetry.otlp_receiver import OtlpReceiver, Received

PUT = pb.PutRequest(key=b"secret", value=b"secret")
UPDATE = pb.TxnRequest(
    compare=[pb.Compare(target=pb.Compare.MOD, key=b"secret-new", mod_revision=0)],
    success=[pb.RequestOp(request_put=pb.PutRequest(key=b"secret-new"))],
    failure=[pb.RequestOp(request_range=pb.RangeRequest(key=b"secret-new"))],
)
OF_A_READ = ("kvorum.read_index", "kvorum.confirm", "kvorum.read")


@pytest.fixture
def channel(follower: NodeProcess) -> Iterator[grpc.Channel]:
    with grpc.insecure_channel(follower.environ["ETCD_ADDRESS"]) as opened:
        opened.unary_unary(METHODS["Put"].path)(PUT.SerializeToString(), 20)
        yield opened


def check_server_span(span: Received, method: str, status: str = "OK") -> None:
    assert (span.name, span.parent_id, span.kind) == (method, CLIENTS_SPAN, SERVER)
    assert span.attributes == {
        "rpc.system.name": "grpc",
        "rpc.method": method,
        "rpc.status_code": status,
    }
    assert not span.failed


def test_calls_continue_the_callers_trace(
    channel: grpc.Channel, follower: NodeProcess, receiver: OtlpReceiver
) -> None:
    calls: list[tuple[str, Message, tuple[str, ...]]] = [
        ("Put", PUT, OF_A_WRITE[1:]),
        ("Txn", UPDATE, OF_A_WRITE[1:]),
        ("DeleteRange", pb.DeleteRangeRequest(key=b"secret-new"), OF_A_WRITE[1:]),
        ("LeaseGrant", pb.LeaseGrantRequest(TTL=600), OF_A_WRITE[1:]),
        ("Range", pb.RangeRequest(key=b"secret"), OF_A_READ),
        ("Range", pb.RangeRequest(key=b"secret", range_end=b"t"), OF_A_READ),
    ]
    traces = [new_trace() for _ in calls]
    for (name, request, _), (_, headers) in zip(calls, traces, strict=True):
        call = channel.unary_unary(METHODS[name].path)
        call(request.SerializeToString(), 20, tuple(headers.items()))
    for (name, _, below), (trace_id, _) in zip(calls, traces, strict=True):
        method = METHODS[name].path[1:]
        tree = Tree(receiver.await_trace(trace_id, (method, *below)))
        server = tree.one(method, name_of(follower))
        check_server_span(server, method)
        assert tree.is_within(tree.child(server, below[0]), server)
        assert not any(span.failed for span in tree.spans)
        assert "secret" not in repr(tree.spans)


def test_the_gateway_continues_the_callers_trace(
    leader: NodeProcess, receiver: OtlpReceiver
) -> None:
    trace_id, headers = new_trace()
    url, method = f"http://{leader.environ['ETCD_ADDRESS']}/v3/kv/put", "etcdserverpb.KV/Put"
    assert httpx.post(url, json={"key": "YQ=="}, headers=headers, timeout=20).is_success
    tree = Tree(receiver.await_trace(trace_id, (method, *OF_A_WRITE[1:])))
    check_server_span(tree.one(method), method)
    assert tree.below(tree.one(method)) == ["kvorum.propose"]


def test_a_watch_is_traced_until_it_is_created(
    channel: grpc.Channel, receiver: OtlpReceiver
) -> None:
    (trace_id, headers), method, is_over = new_trace(), "etcdserverpb.Watch/Watch", Event()

    def requests() -> Iterator[bytes]:
        yield pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"a")).SerializeToString()
        is_over.wait(60)

    stream = channel.stream_stream(f"/{method}")(requests(), 60, tuple(headers.items()))
    try:
        check_server_span(Tree(receiver.await_trace(trace_id, [method])).one(method), method)
    finally:
        is_over.set()
        stream.cancel()
