"""Messages between nodes: ordering, sizes, bounds, and unavailable peers."""

import asyncio

import msgspec
import pytest
import uvloop

from kvorum.raft.messages import AppendEntries, AppendResponse
from kvorum.transport.options import DropReason
from tests.integration.transport.harness import (
    DEADLINE_S,
    Peer,
    PeerGroup,
    ack,
    append,
    free_addresses,
    node_options,
)
from tests.integration.transport.proxy import Proxy
from tests.support.wait import soon


async def test_three_nodes_exchange_messages_in_order(cluster: PeerGroup) -> None:
    nodes = await cluster.start_linked(3)
    sent = {
        (a.address, b.address): [ack(a.address, b.address, i) for i in range(1, 301)]
        for a in nodes
        for b in nodes
        if a is not b
    }
    for start in range(0, 300, 50):
        for node in nodes:
            for (sender, _), messages in sent.items():
                if sender == node.address:
                    node.transport.send(messages[start : start + 50])
    for node in nodes:
        await received(node, 600)
        for other in nodes:
            if other is not node:
                heard = [m for m in node.inbox if m.sender == other.address]
                assert heard == sent[other.address, node.address]


async def received(node: Peer, count: int) -> None:
    await soon(lambda: len(node.inbox) >= count)


async def test_queued_messages_are_sent_in_one_frame(cluster: PeerGroup) -> None:
    one, two = await cluster.start_linked(2)
    one.transport.send([ack(one.address, two.address, i) for i in range(1, 1001)])
    await soon(lambda: len(two.inbox) == 1000)
    await soon(lambda: one.recorder.frames_sent[two.address] == 1)
    assert two.recorder.messages_received[one.address] == 1000


async def test_a_large_backlog_is_split_into_frames(cluster: PeerGroup) -> None:
    one, two = await cluster.start_linked(2, frame_bytes_max=64 << 10)
    messages = [append(one.address, two.address, bytes(20_000), i) for i in range(1, 11)]
    one.transport.send(messages)
    await soon(lambda: len(two.inbox) == 10)
    assert two.inbox == messages
    await soon(lambda: one.recorder.frames_sent[two.address] == 4)


async def test_one_message_may_be_as_large_as_the_limit(cluster: PeerGroup) -> None:
    one, two = await cluster.start_linked(2)
    message = append(one.address, two.address, bytes((16 << 20) - 1024))
    one.transport.send([message])
    await soon(lambda: two.inbox == [message])


async def test_a_message_over_the_limit_is_dropped_and_the_stream_survives(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    one, two = await cluster.start_linked(2)
    small = ack(one.address, two.address, 1)
    one.transport.send([append(one.address, two.address, bytes(16 << 20)), small])
    await soon(lambda: two.inbox == [small])
    assert one.recorder.drops == {(two.address, DropReason.TOO_LARGE): 1}
    assert one.recorder.sessions[two.address] == 1
    assert (
        f"dropped a message to {two.address}: it exceeds the limit of 16777216 bytes" in caplog.text
    )


async def test_the_newest_is_dropped_when_the_queue_is_full(cluster: PeerGroup) -> None:
    one, two = await cluster.start_linked(2, queue_messages_max=10)
    messages = [ack(one.address, two.address, i) for i in range(1, 26)]
    one.transport.send(messages)
    await soon(lambda: len(two.inbox) == 10)
    assert two.inbox == messages[:10]
    assert one.recorder.drops == {(two.address, DropReason.QUEUE_FULL): 15}


async def test_nothing_is_kept_for_a_peer_that_is_away(cluster: PeerGroup) -> None:
    addresses = free_addresses(2)
    (one,) = await cluster.start(node_options(addresses, 1))
    one.transport.send([ack(addresses[0], addresses[1], 1)])
    assert one.recorder.drops == {(addresses[1], DropReason.DISCONNECTED): 1}
    (two,) = await cluster.start(node_options(addresses, 2))
    await one.linked_to(two)
    fresh = ack(one.address, two.address, 2)
    one.transport.send([fresh])
    await soon(lambda: two.inbox)
    assert two.inbox == [fresh]


async def test_a_message_for_an_unknown_peer_is_counted_and_dropped(cluster: PeerGroup) -> None:
    (one,) = await cluster.start(node_options(free_addresses(1), 1))
    one.transport.send([ack(one.address, "localhost:1", 1), ack(one.address, one.address, 1)])
    assert one.recorder.drops == {("", DropReason.UNKNOWN_PEER): 2}


async def test_links_come_back_after_a_restart(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    one, two = await cluster.start_linked(2)
    await two.stop()
    await soon(lambda: two.address not in one.recorder.up)
    assert f"lost peer {two.address} (Node-2): UNAVAILABLE: Node-2 is stopping" in caplog.text
    await soon(lambda: one.recorder.dials[two.address] > 4)
    (again,) = await cluster.start(node_options([one.address, two.address], 2))
    await one.linked_to(again)
    await again.linked_to(one)
    one.transport.send([ack(one.address, two.address, 7)])
    await soon(lambda: again.inbox)
    assert again.inbox == [ack(one.address, two.address, 7)]


async def test_a_returning_peer_is_dialled_at_once(cluster: PeerGroup) -> None:
    """Its incoming call shows that it is back, so the back-off is skipped."""
    addresses = free_addresses(2)
    slow = {"reconnect_min_ms": 60_000, "reconnect_max_ms": 60_000}
    (one,) = await cluster.start(node_options(addresses, 1, **slow))
    await soon(lambda: one.recorder.dials[addresses[1]] == 1)
    (two,) = await cluster.start(node_options(addresses, 2))
    await one.linked_to(two)


async def test_a_silent_peer_is_detected_and_found_again(cluster: PeerGroup) -> None:
    """The peer's process is paused (SIGSTOP), or the network drops all packets."""
    address_one, listen_two = free_addresses(2)
    fast = {
        "keepalive_interval_ms": 200,
        "keepalive_timeout_ms": 300,
        "handshake_timeout_ms": 500,
    }
    async with Proxy(listen_two) as proxy:
        addresses = [address_one, proxy.address]
        one, two = await cluster.start(
            node_options(addresses, 1, **fast),
            node_options(addresses, 2, listen_address=listen_two, **fast),
        )
        await one.linked_to(two)
        proxy.silence()
        await soon(lambda: two.address not in one.recorder.up)
        proxy.resume()
        await one.linked_to(two)
        message = ack(one.address, two.address, 3)

        def arrived() -> bool:
            one.transport.send([message])  # Resend, as Raft does.
            return message in two.inbox

        await soon(arrived)
        for node in (one, two):
            await node.stop()


async def test_a_peer_that_closes_connections_is_redialled(cluster: PeerGroup) -> None:
    addresses = free_addresses(2)
    loop = asyncio.get_running_loop()
    _, _, port = addresses[1].rpartition(":")
    listener = await loop.create_server(HangingUp, "127.0.0.1", int(port))
    (one,) = await cluster.start(node_options(addresses, 1))
    await soon(lambda: one.recorder.dials[addresses[1]] > 5)
    listener.close()
    (two,) = await cluster.start(node_options(addresses, 2))
    await one.linked_to(two)


class HangingUp(asyncio.Protocol):
    """A server that closes every connection immediately."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.close()


async def test_a_peer_that_does_not_read_is_cut_off(cluster: PeerGroup) -> None:
    """Its send queue stays bounded until the disconnect."""
    one, two = await cluster.start_linked(
        2, keepalive_interval_ms=100, keepalive_timeout_ms=300, queue_bytes_max=4 << 20
    )
    for connection in two.transport._server._streams.connections:
        connection.transport.pause_reading()
    messages = [append(one.address, two.address, bytes(1 << 20), i) for i in range(1, 31)]
    one.transport.send(messages)
    assert one.recorder.drops[two.address, DropReason.QUEUE_FULL] > 20
    await soon(lambda: one.recorder.sessions[two.address] == 2)
    assert not two.inbox


async def test_responses_travel_on_the_stream_of_the_responder(cluster: PeerGroup) -> None:
    one, two = await cluster.start_linked(2)

    def follow(message: object) -> None:
        assert isinstance(message, AppendEntries)
        two.transport.send([ack(two.address, one.address, message.entries[-1].index)])

    two.on_message = follow
    for index in range(1, 101):
        one.transport.send([append(one.address, two.address, b"x", index)])
    await soon(lambda: len(one.inbox) == 100)
    assert [m.match for m in one.inbox if isinstance(m, AppendResponse)] == [*range(1, 101)]


async def test_ids_are_learned_in_both_directions(cluster: PeerGroup) -> None:
    nodes = await cluster.start_linked(3)
    for node in nodes:
        known = [node.transport.names.id_of(other.address) for other in nodes]
        assert known == ["Node-1", "Node-2", "Node-3"]


async def test_stop_is_prompt_and_idempotent_and_leaves_no_tasks(cluster: PeerGroup) -> None:
    before = asyncio.all_tasks()
    nodes = await cluster.start_linked(3, stop_grace_ms=600_000)
    async with asyncio.timeout(DEADLINE_S):
        for node in nodes:
            await node.stop()
            await node.stop()
    # gRPC ends its own tasks a few callbacks after stop() returned.
    await soon(lambda: asyncio.all_tasks() == before)


async def test_cancelling_run_stops_the_server(cluster: PeerGroup) -> None:
    one, two = await cluster.start_linked(2)
    assert two._running is not None
    two._running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await two._running
    two._running = None
    await soon(lambda: two.address not in one.recorder.up)


async def test_a_peer_whose_name_does_not_resolve_is_redialled(cluster: PeerGroup) -> None:
    """On Kubernetes a peer's name appears with its pod."""
    addresses = [*free_addresses(2), "no-such-host.invalid:8001"]
    one, two = await cluster.start(node_options(addresses, 1), node_options(addresses, 2))
    await one.linked_to(two)
    await soon(lambda: one.recorder.dials["no-such-host.invalid:8001"] > 2)
    assert one.recorder.up == {two.address}


async def test_a_single_node_needs_no_peers(cluster: PeerGroup) -> None:
    options = node_options(free_addresses(1), 1)
    (one,) = await cluster.start(msgspec.structs.replace(options, listen_address="127.0.0.1:0"))
    assert one.recorder.dials == {}


def test_messages_are_exchanged_under_uvloop() -> None:
    async def exchange() -> None:
        cluster = PeerGroup()
        one, two = await cluster.start_linked(2)
        messages = [append(one.address, two.address, b"x", i) for i in range(1, 101)]
        one.transport.send(messages)
        await soon(lambda: len(two.inbox) == 100)
        assert two.inbox == messages
        await cluster.stop()

    uvloop.run(exchange())
