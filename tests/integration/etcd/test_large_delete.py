"""A ``DeleteRange`` of a million keys on three real nodes."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import grpc
import pytest

from kvorum.etcd.pb import etcd_pb2 as pb
from tests.support.nodes import LocalCluster
from tests.support.ports import free_port
from tests.support.wait import eventually

KEYS, BATCH = 1_000_000, 2000
SETTINGS = {
    "ETCD_MAX_TXN_OPS": str(BATCH),
    "BROADCAST_TIME_MS": "100",
    "MIN_ELECTION_TIMEOUT_MS": "500",
    "MAX_ELECTION_TIMEOUT_MS": "700",
}
EVERY_KEY: dict[str, Any] = {"key": b"k", "range_end": b"l"}


def method(channel: grpc.Channel, name: str, response: Any) -> Callable[..., Any]:
    return channel.unary_unary(
        f"/etcdserverpb.{name}", lambda request: request.SerializeToString(), response.FromString
    )


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_million_keys_are_deleted_at_one_revision_without_an_election(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, 3, **SETTINGS) as cluster:
        for node in cluster.nodes:
            node.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
        cluster.start_all()
        address = cluster.leader().environ["ETCD_ADDRESS"]
        with grpc.insecure_channel(address, [("grpc.max_receive_message_length", -1)]) as channel:
            txn = method(channel, "KV/Txn", pb.TxnResponse)
            read: Any = method(channel, "KV/Range", pb.RangeResponse)
            delete: Any = method(channel, "KV/DeleteRange", pb.DeleteRangeResponse)
            eventually(
                "the cluster is upgraded",
                lambda: cluster.leader().request("POST", "/increment/n").status_code == 200,
            )
            for first in range(0, KEYS, BATCH):
                puts = (pb.PutRequest(key=b"k%07d" % n) for n in range(first, first + BATCH))
                ops = [pb.RequestOp(request_put=put) for put in puts]
                before = txn(pb.TxnRequest(success=ops), timeout=60).header
            create = pb.WatchRequest(create_request=pb.WatchCreateRequest(**EVERY_KEY))
            watch = channel.stream_stream(
                "/etcdserverpb.Watch/Watch",
                pb.WatchRequest.SerializeToString,
                pb.WatchResponse.FromString,
            )(iter((create,)), timeout=300)
            assert next(watch).created

            logs = {node: node.log for node in cluster.nodes}
            deleting = delete.future(pb.DeleteRangeRequest(**EVERY_KEY), timeout=300)
            count = pb.RangeRequest(**EVERY_KEY, count_only=True, serializable=True)
            while not deleting.done():
                assert read(count, timeout=60).count in (0, KEYS)
            deleted = deleting.result()
            assert (deleted.deleted, deleted.header.revision) == (KEYS, before.revision + 1)
            assert len(next(watch).events) == KEYS
            watch.cancel()

        for node in cluster.nodes:
            eventually(
                "the node has applied the deletion",
                lambda node=node: node.request("GET", "/keys?countOnly").json().get("count") == 1,
            )
            assert (
                node.request("GET", "/cluster/info").json()["info"]["currentTerm"]
                == before.raft_term
            )
            assert "clients should use other nodes" not in node.log[len(logs[node]) :]
