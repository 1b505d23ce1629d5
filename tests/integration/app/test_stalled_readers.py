"""The web server with clients that do not read, which needs the kernel's socket buffers."""

import asyncio
import socket

from litestar.types import Receive, Scope, Send

from kvorum.app.web import WebServer
from tests.support.net.web_server import impatient_server


class _Endless:
    """An application whose response continues for as long as the client reads it."""

    def __init__(self) -> None:
        self.ended = asyncio.Event()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await receive()
        await send({"type": "http.response.start", "status": 200, "headers": []})
        try:
            while True:
                await send({"type": "http.response.body", "body": b"x" * 65536, "more_body": True})
                await asyncio.sleep(0)
        except asyncio.CancelledError:
            self.ended.set()
            raise


async def test_a_client_that_does_not_read_is_cut_off() -> None:
    endless = _Endless()
    async with impatient_server(30, unread_s=0.5, app=endless) as port, asyncio.timeout(60):
        with socket.create_connection(("127.0.0.1", port)) as client:
            client.sendall(b"GET / HTTP/1.1\r\nhost: k\r\n\r\n")
            await endless.ended.wait()


async def test_a_client_that_does_not_read_does_not_block_shutdown() -> None:
    is_full = asyncio.Event()

    async def pour(_scope: Scope, _receive: Receive, send: Send) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": []})
        for _ in range(64):
            asyncio.get_running_loop().call_later(0.2, is_full.set)
            await send({"type": "http.response.body", "body": bytes(1 << 20), "more_body": True})

    web = WebServer(pour, connections_max=100)
    listener = await asyncio.get_running_loop().create_server(web.protocol, "127.0.0.1", 0)
    async with asyncio.timeout(20), listener:
        port = listener.sockets[0].getsockname()[1]
        _, writer = await asyncio.open_connection("127.0.0.1", port, limit=1024)
        writer.write(b"GET / HTTP/1.1\r\nhost: k\r\n\r\n")
        await is_full.wait()
        await web.cut_off()
        assert not web.server_state.tasks
        writer.close()
