"""A client for streaming responses that can read events, stop reading and disconnect."""

import asyncio
import json
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from typing import Any

from litestar.types import ASGIApp, HTTPScope, Message, ReceiveMessage
from msgspec import Struct

from tests.support.rest.asgi import http_scope

PATIENCE_S = 10.0


class StreamEvent(Struct, frozen=True):
    """One block of an event stream. ``data`` is decoded JSON, or None for a comment."""

    event: str
    data: Any
    last_id: str | None = None
    comment: str = ""


class StreamClient:
    """One request whose response is read while it is being produced."""

    def __init__(
        self,
        app: ASGIApp,
        method: str,
        target: bytes,
        *,
        headers: Iterable[tuple[bytes, bytes]] = (),
        body: bytes = b"",
    ) -> None:
        self.status = 0
        self.headers: dict[bytes, bytes] = {}
        self.is_complete = False
        self._received = b""
        self._body: bytes | None = body
        self._left = asyncio.Event()
        self._reading = asyncio.Event()
        self._reading.set()
        self._news = asyncio.Condition()
        scope = http_scope(method, target, headers)
        self.task: asyncio.Task[None] = asyncio.create_task(self._run(app, scope))

    # --- the server's side ---------------------------------------------------------------

    async def _run(self, app: ASGIApp, scope: HTTPScope) -> None:
        await app(scope, self._receive, self._send)

    async def _receive(self) -> ReceiveMessage:
        if self._body is not None:
            body, self._body = self._body, None
            return {"type": "http.request", "body": body, "more_body": False}
        await self._left.wait()
        return {"type": "http.disconnect"}

    async def _send(self, message: Message) -> None:
        await self._reading.wait()
        async with self._news:
            if message["type"] == "http.response.start":
                self.status, self.headers = message["status"], dict(message["headers"])
            elif message["type"] == "http.response.body":
                self._received += message["body"]
                self.is_complete = not message["more_body"]
            self._news.notify_all()

    # --- the client's side ---------------------------------------------------------------

    def leave(self) -> None:
        self._left.set()

    def stop_reading(self) -> None:
        """Block the server's further sends."""
        self._reading.clear()

    def read_on(self) -> None:
        self._reading.set()

    async def begin(self) -> None:
        """Wait until the response has started or the application has returned."""
        async with asyncio.timeout(PATIENCE_S), self._news:
            await self._news.wait_for(lambda: self.status or self.task.done())

    async def received(self) -> bytes:
        """Wait for unread data and return it without consuming it."""
        async with asyncio.timeout(PATIENCE_S), self._news:
            await self._news.wait_for(lambda: self._received)
        return self._received

    async def event(self) -> StreamEvent:
        """Read the next event or comment."""
        async with asyncio.timeout(PATIENCE_S), self._news:
            await self._news.wait_for(lambda: b"\n\n" in self._received or self.is_complete)
        assert b"\n\n" in self._received, f"the stream ended: {self._received!r}"
        block, _, self._received = self._received.partition(b"\n\n")
        return _parsed(block.decode())

    async def end(self) -> bytes:
        """Wait for the response to complete and return its unread data."""
        async with asyncio.timeout(PATIENCE_S), self._news:
            await self._news.wait_for(lambda: self.is_complete)
        await self.task
        return self._received

    async def done(self) -> None:
        """Wait until the application has finished handling the request."""
        async with asyncio.timeout(PATIENCE_S):
            await self.task


def _parsed(block: str) -> StreamEvent:
    fields: dict[str, str] = {}
    comment = ""
    for line in block.split("\n"):
        name, _, value = line.partition(": ")
        if name:
            fields[name] = value
        else:
            comment = value
    data = json.loads(fields["data"]) if "data" in fields else None
    return StreamEvent(fields.get("event", ""), data, fields.get("id"), comment)


@asynccontextmanager
async def streaming(
    app: ASGIApp, target: bytes, *headers: tuple[bytes, bytes]
) -> AsyncIterator[StreamClient]:
    """Start a streaming GET. On exit, disconnect and wait for the handler to finish."""
    client = StreamClient(app, "GET", target, headers=headers)
    try:
        await client.begin()
        yield client
    finally:
        client.leave()
        client.read_on()
        await client.done()
