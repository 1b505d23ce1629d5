"""The etcd API port of a real process."""

import random
import signal
import threading
from hashlib import sha256
from pathlib import Path

import grpc
import httpx
import pytest

from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from tests.support.processes.nodes import NodeProcess, PodCluster
from tests.support.processes.ports import free_port
from tests.support.wait import eventually


def members(address: str) -> pb.MemberListResponse:
    method = METHODS["MemberList"]
    with grpc.insecure_channel(address) as channel:
        ask = channel.unary_unary(
            method.path, method.request.SerializeToString, pb.MemberListResponse.FromString
        )
        response: pb.MemberListResponse = ask(pb.MemberListRequest(linearizable=True), timeout=10)
        return response


def test_the_etcd_api_listens_on_etcd_address(node: NodeProcess) -> None:
    address = f"localhost:{free_port()}"
    node.start(ETCD_ADDRESS=address)
    [member] = members(address).members
    assert member.clientURLs == [f"http://{address}"]
    assert node.stop() == 0


def test_etcd_calls_appear_in_the_rest_metrics(node: NodeProcess) -> None:
    """``/metrics`` also exports them under the names that etcd's dashboards and alerts use."""
    address = f"localhost:{free_port()}"
    node.start(ETCD_ADDRESS=address)
    members(address)
    assert httpx.get(f"http://{address}/health", timeout=30, trust_env=False).status_code == 200
    method = METHODS["MemberList"].path[1:]
    labels = 'grpc_method="MemberList",grpc_service="etcdserverpb.Cluster",grpc_type="unary"'
    assert {
        f'kvorum_grpc_requests_total{{code="OK",method="{method}"}} 1.0',
        f"grpc_server_started_total{{{labels}}} 1",
        f'kvorum_grpc_request_duration_seconds_count{{method="{method}"}} 1.0',
        "etcd_server_has_leader 1",
        "etcd_server_health_success 1",
        "etcd_server_health_failures 0",
    } <= set(node.request("GET", "/metrics").text.splitlines())


def test_members_know_where_the_others_serve_it(tmp_path: Path) -> None:
    """Clients use the member list to fail over to any member."""
    with PodCluster(tmp_path, founders=2) as nodes:
        port = free_port()
        for number in (0, 1):
            nodes.start(number, ETCD_ADDRESS=f"{nodes.host(number)}:{port}")
        nodes.await_ready((0, 1))
        expected = {f"http://{nodes.host(number)}:{port}" for number in (0, 1)}

        def reported() -> bool:
            response = members(f"{nodes.host(0)}:{port}")
            return {url for member in response.members for url in member.clientURLs} == expected

        eventually("both addresses are known", reported)


def test_a_snapshot_outlasts_the_loss_of_the_leader(tmp_path: Path) -> None:
    """A snapshot is meant to come from one member, whereas a watch can require a leader."""
    with PodCluster(tmp_path, founders=2) as nodes:
        port = free_port()
        for number in (0, 1):
            nodes.start(number, ETCD_ADDRESS=f"{nodes.host(number)}:{port}")
        nodes.await_ready((0, 1))
        with grpc.insecure_channel(f"{nodes.host(0)}:{port}") as channel:
            put: grpc.UnaryUnaryMultiCallable[bytes, bytes]
            put = channel.unary_unary(METHODS["Put"].path)
            for number in range(16):
                pair = pb.PutRequest(key=b"%d" % number, value=random.randbytes(1 << 19))
                put(pair.SerializeToString(), timeout=30)
            save: grpc.UnaryStreamMultiCallable[bytes, bytes]
            save = channel.unary_stream(METHODS["Snapshot"].path)
            parts = save(b"", timeout=60)
            data = [pb.SnapshotResponse.FromString(next(parts))]
            watch = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k"))
            converse: grpc.StreamStreamMultiCallable[bytes, bytes]
            converse = channel.stream_stream(METHODS["Watch"].path)
            watching = converse(
                iter([watch.SerializeToString()]), timeout=60, metadata=(("hasleader", "true"),)
            )
            nodes[1].stop(signal.SIGKILL)
            with pytest.raises(grpc.RpcError, match="UNAVAILABLE"):
                list(watching)
            data += map(pb.SnapshotResponse.FromString, parts)
        assert data[-1].remaining_bytes == 0
        *blocks, digest = (part.blob for part in data)
        assert sha256(b"".join(blocks)).digest() == digest


def test_a_port_in_use_is_named(node: NodeProcess) -> None:
    other = NodeProcess(node.directory)
    address = f"localhost:{free_port()}"
    node.start(ETCD_ADDRESS=address)
    try:
        message = other.refuses_to_start(
            ETCD_ADDRESS=address, DATA_DIR=str(node.directory / "other")
        )
        assert f"ETCD_ADDRESS {address} is already in use" in message
    finally:
        other.close()


def test_connected_clients_do_not_block_shutdown(node: NodeProcess) -> None:
    address = f"localhost:{free_port()}"
    node.start(ETCD_ADDRESS=address)
    with grpc.insecure_channel(address) as channel:
        connected = threading.Event()
        channel.subscribe(
            lambda state: connected.set() if state is grpc.ChannelConnectivity.READY else None,
            try_to_connect=True,
        )
        assert connected.wait(10)
        assert node.stop(signal.SIGTERM) == 0
