"""A fake HTTP/1.1 client that calls an ASGI application directly."""

import asyncio
import json
from collections.abc import Mapping
from typing import Any


class Client:
    """One HTTP request. :meth:`leave` disconnects the client."""

    def __init__(self, method: str, path: str, body: bytes = b"", query: bytes = b"") -> None:
        self.scope: Any = {
            "method": method,
            "path": path,
            "query_string": query,
            "headers": [(b"accept", b"text/plain")],
        }
        self._body: bytes | None = body
        self._left = asyncio.Event()
        self.status = 0
        self.body = b""
        self.has_end = False

    async def receive(self) -> Mapping[str, Any]:
        if self._body is not None:
            body, self._body = self._body, None
            return {"type": "http.request", "body": body, "more_body": False}
        await self._left.wait()
        return {"type": "http.disconnect"}

    async def send(self, message: Mapping[str, Any]) -> None:
        if message["type"] == "http.response.start":
            self.status = message["status"]
        else:
            self.body += message["body"]
            self.has_end = not message.get("more_body", False)

    def leave(self) -> None:
        self._left.set()

    @property
    def json(self) -> Any:
        return json.loads(self.body)
