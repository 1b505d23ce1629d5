"""The watches, leases and locks of etcd clients survive a restart of the node."""

import signal
from collections.abc import Iterator
from typing import Any

import grpc
import pytest

from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

DEADLINE_S = 60
LEASE = 77


@pytest.fixture
def address(node: NodeProcess) -> str:
    address = f"localhost:{free_port()}"
    node.environ["ETCD_ADDRESS"] = address
    node.start()
    return address


@pytest.fixture
def channel(address: str) -> Iterator[grpc.Channel]:
    """Open a channel that reconnects quickly after the node restarts."""
    options = (("grpc.initial_reconnect_backoff_ms", 100), ("grpc.max_reconnect_backoff_ms", 200))
    with grpc.insecure_channel(address, options=options) as channel:
        yield channel


def ask(channel: grpc.Channel, name: str, request: Any) -> Any:
    method = METHODS[name]
    call = channel.unary_unary(
        method.path, method.request.SerializeToString, method.response.FromString
    )
    return call(request, timeout=DEADLINE_S, wait_for_ready=True)


class Watching:
    """A single watch on its own stream."""

    def __init__(self, channel: grpc.Channel, from_revision: int) -> None:
        method = METHODS["Watch"]
        call = channel.stream_stream(
            method.path, method.request.SerializeToString, pb.WatchResponse.FromString
        )
        create = pb.WatchCreateRequest(key=b"k", start_revision=from_revision)
        requests = iter([pb.WatchRequest(create_request=create)])
        self._answers = call(requests, timeout=DEADLINE_S, wait_for_ready=True)
        assert next(self._answers).created

    def next_events(self) -> list[tuple[int, bytes]]:
        """Return the revision and value of each event in the next response."""
        return [(event.kv.mod_revision, event.kv.value) for event in next(self._answers).events]

    def close(self) -> None:
        self._answers.cancel()


def put(channel: grpc.Channel, number: int) -> int:
    response = ask(channel, "Put", pb.PutRequest(key=b"k", value=b"%d" % number))
    revision: int = response.header.revision
    return revision


@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL])
def test_a_watch_resumes_at_its_revision_after_a_restart(
    node: NodeProcess, channel: grpc.Channel, how: signal.Signals
) -> None:
    first = put(channel, 0)
    watching = Watching(channel, first)
    assert watching.next_events() == [(first, b"0")]
    node.stop(how)
    with pytest.raises(grpc.RpcError) as caught:
        watching.next_events()
    assert caught.value.code() is grpc.StatusCode.UNAVAILABLE
    node.start()
    missed = put(channel, 1)
    watching = Watching(channel, first + 1)
    assert watching.next_events() == [(missed, b"1")]
    last = put(channel, 2)
    assert watching.next_events() == [(last, b"2")]
    watching.close()


def test_a_lock_is_held_over_a_restart(node: NodeProcess, channel: grpc.Channel) -> None:
    for lease in (LEASE, LEASE + 1):
        ask(channel, "LeaseGrant", pb.LeaseGrantRequest(TTL=DEADLINE_S, ID=lease))
    held = ask(channel, "Lock", pb.LockRequest(name=b"n", lease=LEASE))
    node.stop(signal.SIGKILL)
    node.start()
    left = ask(channel, "LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=LEASE, keys=True))
    assert list(left.keys) == [held.key]
    method = METHODS["Lock"]
    lock = channel.unary_unary(
        method.path, method.request.SerializeToString, pb.LockResponse.FromString
    )
    waiting = lock.future(pb.LockRequest(name=b"n", lease=LEASE + 1), timeout=DEADLINE_S)
    everything = pb.RangeRequest(key=b"n/", range_end=b"n0", count_only=True)
    eventually("the other waits", lambda: ask(channel, "Range", everything).count == 2)
    assert not waiting.done()
    ask(channel, "Unlock", pb.UnlockRequest(key=held.key))
    assert waiting.result().key == b"n/%x" % (LEASE + 1)
