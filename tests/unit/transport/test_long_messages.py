"""Both ends of a peer's stream in memory: how a long entry travels between distant nodes."""

import asyncio
import time

from kvorum.http2.calls import Handlers, StreamCall
from kvorum.http2.client_calls import ClientConnection
from kvorum.http2.frames import PREFACE
from kvorum.http2.server import ServerConnection
from kvorum.http2.stream import Outgoing
from kvorum.raft.types import NodeId
from kvorum.transport.options import TransportOptions, stream_limits

PATH = "/stream"


async def test_the_longest_message_takes_one_way_and_not_many_round_trips() -> None:
    """Heartbeats wait behind it."""
    options = TransportOptions(
        self_address="a:1",
        listen_address="a:1",
        node_id="a",
        member_id=NodeId("a:1"),
        uid="1",
        cluster_id="c",
        members=(),
        executed_commands_key="_executed",
    )
    limits = stream_limits(options)
    received: list[int] = []

    async def receive(call: StreamCall) -> None:
        while (message := await call.receive()) is not None:
            received.append(len(message))

    there, back = Outgoing(lambda: None), Outgoing(lambda: None)
    client = ClientConnection(
        there, limits=limits, clock=time.monotonic, scheme="http", authority="b"
    )
    handlers = Handlers(unary={}, stream={PATH: receive})
    server = ServerConnection(handlers, back, limits=limits, clock=time.monotonic, peer="a")

    async def round_trip() -> None:
        server.receive(taken(there).removeprefix(PREFACE))
        await asyncio.sleep(0)
        client.receive(taken(back))

    call = client.begin(PATH, (), None)
    while not server.streams:
        await round_trip()
    await round_trip()  # the client hears of the windows
    call.push(bytes(options.message_bytes_max - 5))
    await round_trip()
    assert received == [options.message_bytes_max - 5]
    call.cancel()


def taken(outgoing: Outgoing) -> bytes:
    """All that may leave now."""
    found = b""
    while part := outgoing.take():
        found += part if isinstance(part, bytes) else b"".join(part)
    return found
