"""A WebSocket client that misbehaves costs no memory, and causes no traceback."""

import asyncio
import gc
import weakref
from collections.abc import AsyncIterator
from typing import Any

import pytest
import uvicorn
from uvicorn.server import ServerState

from kvorum.app.websocket import WebSocketProtocol
from tests.support.net.http1_wire import MemoryTransport
from tests.support.wait import soon

HANDSHAKE = (
    b"GET / HTTP/1.1\r\nhost: k\r\nconnection: upgrade\r\nupgrade: websocket\r\n"
    b"sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
)
MASK = bytes(4)
PING, PONG = b"\x89\x80" + MASK, b"\x8a\x00"
CLOSE = b"\x88\x80" + MASK
UNMASKED = b"\x81\x00"


class Session:
    """An in-memory connection to an application that records what it receives."""

    def __init__(self) -> None:
        self.received: list[Any] = []
        self.state = ServerState()
        config = uvicorn.Config(
            self._serve, ws="none", ws_ping_interval=None, lifespan="off", log_config=None
        )
        self.protocol = WebSocketProtocol(config, self.state, {})
        self.transport = MemoryTransport()
        self.protocol.connection_made(self.transport)

    async def _serve(self, _scope: Any, receive: Any, send: Any) -> None:
        await receive()
        await send({"type": "websocket.accept"})
        while (message := await receive())["type"] != "websocket.disconnect":
            self.received.append(message["bytes"])

    async def disconnect(self) -> None:
        if self.protocol in self.state.connections:
            self.protocol.connection_lost(None)
        await asyncio.gather(*self.state.tasks)


@pytest.fixture
async def session() -> AsyncIterator[Session]:
    opened = Session()
    opened.protocol.data_received(HANDSHAKE)
    await soon(lambda: opened.transport.written.startswith(b"HTTP/1.1 101 "))
    opened.transport.written.clear()
    yield opened
    await opened.disconnect()


async def test_a_client_that_does_not_read_gets_no_pongs(session: Session) -> None:
    session.protocol.pause_writing()
    session.protocol.data_received(PING * 100)
    session.protocol.resume_writing()
    session.protocol.data_received(PING)
    assert session.transport.written == PONG


async def test_invalid_text_is_left_to_the_application(session: Session) -> None:
    session.protocol.data_received(b"\x81\x81" + MASK + b"\xff")
    await soon(lambda: session.received == [b"\xff"])


async def test_a_send_after_an_invalid_frame_reports_a_disconnect(session: Session) -> None:
    session.protocol.data_received(UNMASKED)
    with pytest.raises(OSError, match=r"^$"):
        await session.protocol.send({"type": "websocket.send", "text": "event"})


async def test_a_shutdown_sends_no_second_close_frame(session: Session) -> None:
    session.protocol.data_received(CLOSE)
    session.protocol.shutdown()
    assert session.transport.written == b"\x88\x00"


@pytest.mark.parametrize("last", [b"", CLOSE, UNMASKED], ids=["reset", "closed", "invalid"])
async def test_the_parser_is_freed_without_a_collection(session: Session, last: bytes) -> None:
    gc.disable()
    try:
        session.protocol.data_received(last)
        await session.disconnect()
        parser = weakref.ref(session.protocol.conn)
        del session.protocol.conn
        assert parser() is None
    finally:
        gc.enable()


@pytest.mark.parametrize(
    "headers", [b"cookie: " + b"x" * 100_000 + b"\r\n", b"a: b\r\n" * 1000], ids=["long", "many"]
)
async def test_a_handshake_may_be_as_large_as_any_other_request(headers: bytes) -> None:
    opened = Session()
    opened.protocol.data_received(HANDSHAKE.removesuffix(b"\r\n") + headers + b"\r\n")
    await soon(lambda: opened.transport.written)
    await opened.disconnect()
    assert opened.transport.written.startswith(b"HTTP/1.1 101 ")
