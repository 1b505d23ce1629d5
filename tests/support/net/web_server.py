"""Run the web server with short timeouts."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from litestar.types import ASGIApp, Receive, Scope, Send

from kvorum.app.http_protocol import HttpProtocol
from kvorum.app.web import WebServer
from kvorum.net.listen import bind


async def _echo_size(scope: Scope, receive: Receive, send: Send) -> None:
    """Read the request body and respond with its size, unless the client disconnects."""
    size, more = 0, True
    while more:
        message = await receive()
        if message["type"] != "http.request":
            return
        size, more = size + len(message["body"]), message["more_body"]
    body = b"%d" % size
    length = (b"content-length", b"%d" % len(body))
    await send({"type": "http.response.start", "status": 200, "headers": [length]})
    await send({"type": "http.response.body", "body": body, "more_body": False})


@asynccontextmanager
async def impatient_server(
    patience_s: float,
    *,
    unread_s: float = 60.0,
    app: ASGIApp = _echo_size,
    connections_max: int = 100,
    idle_s: int = 75,
) -> AsyncIterator[int]:
    """Run a server with the given request and unread-response timeouts, and yield its port."""
    patience = {"REQUEST_TIMEOUT_S": patience_s, "UNREAD_S": unread_s}
    impatient = type("Impatient", (HttpProtocol,), patience)
    server = WebServer(app, connections_max=connections_max, protocol=impatient)
    server.config.timeout_keep_alive = idle_s
    sockets = bind("127.0.0.1", 0)
    serving = asyncio.create_task(server.serve(sockets=sockets))
    while not server.started:  # noqa: ASYNC110 - the server offers no event
        await asyncio.sleep(0.001)
    yield sockets[0].getsockname()[1]
    server.should_exit = True
    await serving
