"""gRPC watches on a real process, including their start on a node that is behind."""

import asyncio
import signal
import time
from collections.abc import Iterator
from random import SystemRandom
from typing import Any

import grpc
import pytest

from kvorum.mvcc.commands import Put, Stamp, encode_batch, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import prefix_range
from kvorum.node.auth.login import Caller
from kvorum.node.ports import Origin
from kvorum.raft.membership import Membership
from kvorum.raft.types import Entry, EntryKind, HardState, Index, Term
from kvorum.transport.pb import kvorum_pb2 as pb
from kvorum.transport.watch import WatchRequest
from tests.integration.app.connected_node import running_node
from tests.support.processes.nodes import NodeProcess
from tests.support.transport.parties import ONE
from tests.support.transport.pb import kvorum_pb2_grpc
from tests.support.virtual_time import in_virtual_time

DEADLINE_S = 60


@pytest.fixture
def stub(node: NodeProcess) -> Iterator[Any]:
    with grpc.insecure_channel(node.environ["SELF_ADDRESS"]) as channel:
        yield kvorum_pb2_grpc.WatchStub(channel)


def test_a_watch_streams_changes_and_is_cancelled_on_shutdown(node: NodeProcess, stub: Any) -> None:
    node.start()
    call = stub.Watch(pb.WatchRequest(prefix=b""), timeout=DEADLINE_S)
    assert next(call).opened.revision == 0
    node.put("fruit", "apple")
    change = next(call).change
    assert change.revision == 1
    assert [(event.key, event.record.value) for event in change.events] == [(b"fruit", b'"apple"')]
    assert "kvorum_watchers 1.0" in node.request("GET", "/metrics").text
    node.process.send_signal(signal.SIGTERM)
    cancelled = next(call).cancelled
    assert cancelled.reason == pb.WatchCancelled.REASON_STOPPING
    assert cancelled.resume_revision == 2
    with pytest.raises(StopIteration):
        next(call)
    assert node.process.wait(timeout=DEADLINE_S) == 0


def test_the_limit_is_a_setting(node: NodeProcess, stub: Any) -> None:
    node.start(WATCHERS_MAX="1")
    call = stub.Watch(pb.WatchRequest(prefix=b""), timeout=DEADLINE_S)
    assert next(call).WhichOneof("response") == "opened"
    with pytest.raises(grpc.RpcError) as caught:
        next(stub.Watch(pb.WatchRequest(prefix=b""), timeout=DEADLINE_S))
    assert caught.value.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
    call.cancel()


@in_virtual_time
async def test_a_new_watch_waits_for_what_was_acknowledged(monkeypatch: pytest.MonkeyPatch) -> None:
    """The acknowledged write is still unapplied in the log of a restarting node."""
    # A request waits only two election timeouts for a leader, which a busy machine can exceed.
    monkeypatch.setattr(time, "monotonic", asyncio.get_running_loop().time)
    # The random timeouts before the node's first election can exceed it too, so use the shortest.
    monkeypatch.setattr(SystemRandom, "randint", lambda _self, low, _high: low)
    put = encode_batch([encode_command(Put("p", b"k", b"1"))], Stamp(1, 100_000, 3600))
    log = [Entry(Term(1), Index(1), EntryKind.COMMANDS, put)]
    origin = Origin(Membership((ONE,)), StateMachine(), HardState(Term(1), ONE), log)
    async with running_node(origin) as node:
        async with asyncio.timeout(DEADLINE_S):
            request = WatchRequest(prefix_range(b""), None, True, True, False, 15)
            watch = await node._open_watch(Caller(), request)
        assert watch.revision == 1
