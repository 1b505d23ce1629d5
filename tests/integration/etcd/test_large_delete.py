"""A ``DeleteRange`` of a million keys, or of a full store, on three real nodes."""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from threading import Event
from typing import Any

import grpc
import pytest

from kvorum.client import Client, LeaseNotFound, OutcomeUnknown
from kvorum.client.txn import put
from kvorum.etcd.pb import etcd_pb2 as pb
from tests.support.processes.nodes import ProcessCluster
from tests.support.processes.ports import free_port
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


def start(cluster: ProcessCluster) -> str:
    """Start the nodes, wait for the newest format level, and return the leader's etcd address."""
    for node in cluster.nodes:
        node.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
    cluster.start_all()
    eventually(
        "the cluster is upgraded",
        lambda: cluster.leader().request("POST", "/increment/n").status_code == 200,
    )
    return cluster.leader().environ["ETCD_ADDRESS"]


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_million_keys_are_deleted_at_one_revision_without_an_election(tmp_path: Path) -> None:
    with ProcessCluster(tmp_path, 3, **SETTINGS) as cluster:
        address = start(cluster)
        with grpc.insecure_channel(address, [("grpc.max_receive_message_length", -1)]) as channel:
            txn = method(channel, "KV/Txn", pb.TxnResponse)
            read: Any = method(channel, "KV/Range", pb.RangeResponse)
            delete: Any = method(channel, "KV/DeleteRange", pb.DeleteRangeResponse)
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
            counting = pb.RangeRequest(**EVERY_KEY, count_only=True, serializable=True)
            while not deleting.done():
                assert read(counting, timeout=60).count in (0, KEYS)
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


TTL_S = 3
VALUE, VALUES_PER_TXN = bytes(2048), 500


def fill_to_quota(channel: grpc.Channel) -> int:
    """Write until the store is full, and return the number of keys."""
    txn, written = method(channel, "KV/Txn", pb.TxnResponse), 0
    while True:
        keys = (b"k%07d" % number for number in range(written, written + VALUES_PER_TXN))
        ops = [pb.RequestOp(request_put=pb.PutRequest(key=key, value=VALUE)) for key in keys]
        try:
            txn(pb.TxnRequest(success=ops), timeout=60)
        except grpc.RpcError as error:
            if "database space exceeded" not in error.details():
                raise
            return written
        written += VALUES_PER_TXN


@contextmanager
def renewed_lease(client: Client) -> Iterator[str]:
    """Grant a lease, and renew it a third of its TTL after each attempt, until it expires."""
    lease, is_done = client.leases.grant(TTL_S).id, Event()

    def renew() -> None:
        with suppress(LeaseNotFound):
            while not is_done.wait(TTL_S / 3):
                with suppress(OutcomeUnknown):  # The client retries a write for only 15 s.
                    client.leases.keep_alive(lease)

    with ThreadPoolExecutor(1) as pool:
        renewing = pool.submit(renew)
        try:
            yield lease
        finally:
            is_done.set()
        renewing.result()


@pytest.mark.long
@pytest.mark.timeout(900)
def test_leases_and_locks_survive_the_deletion_of_a_full_store(tmp_path: Path) -> None:
    """Fill the quota and delete everything, while each node serves one lock holder.

    Leases gain at most one request timeout, so it must cover the deletion on any machine.
    ``test_clocks_during_slices.py`` tests both sides of that limit in virtual time.
    """
    limits = {"QUOTA_BYTES": str(256 << 20), "REQUEST_TIMEOUT_MS": "120000"}
    with ProcessCluster(tmp_path, 3, **SETTINGS, **limits) as cluster, ExitStack() as stack:
        channel = stack.enter_context(grpc.insecure_channel(start(cluster)))
        locks = []
        for number, node in enumerate(cluster.nodes):
            client = stack.enter_context(Client(node.url))
            lease = stack.enter_context(renewed_lease(client))
            client.put(f"alive/{number}", "yes", lease=lease)
            locks.append(client.lock(f"job/{number}", lease=lease).acquire())
        written = fill_to_quota(channel)
        assert written > 110_000

        delete = method(channel, "KV/DeleteRange", pb.DeleteRangeResponse)
        assert delete(pb.DeleteRangeRequest(**EVERY_KEY), timeout=300).deleted == written

        # These are writes, so they follow every expiry that became due during the deletion.
        held = sum(client.txn(when=lock.still_held, then=put("n", 0)).succeeded for lock in locks)
        assert (client.count(prefix="alive/"), held) == (3, 3)
