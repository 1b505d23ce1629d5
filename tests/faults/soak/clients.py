"""Small clients for each protocol, which can also abandon a request at any point."""

import asyncio
import json
import ssl
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Any, NamedTuple, Self

from kvorum.net.http2 import frames, hpack
from kvorum.net.http2.calls import Limits
from kvorum.net.http2.client import Client

HOST = "127.0.0.1"
STEP_S_MAX = 120
"""The time limit of a step, and so the TTL of each lease that must last until the step ends it."""
_LIMITS = Limits(message_bytes_max=1 << 26)


class TransientRejection(Exception):
    """A node rejected a request for a reason that passes, such as an election."""


class Endpoint(NamedTuple):
    """A port, the token to send to it, and the TLS contexts for HTTP/1.1 and HTTP/2, if any."""

    port: int
    token: str
    tls: ssl.SSLContext | None
    tls_h2: ssl.SSLContext | None


class Response(NamedTuple):
    status: int
    body: bytes


def check_status(what: str, response: Response, expected: int) -> None:
    if response.status != expected and response.status in (429, 503, 504):
        raise TransientRejection(f"{what}: {response}")
    assert response.status == expected, f"{what}: expected {expected}, got {response}"


# --- HTTP/1.1 -------------------------------------------------------------------------------------


def http_request(
    token: str, method: str, target: str, body: object = None, headers: Mapping[str, str] = {}
) -> bytes:
    """Encode a request. A ``body`` other than bytes is sent as JSON."""
    data = b"" if body is None else body if isinstance(body, bytes) else json.dumps(body).encode()
    fields = {"host": "localhost"}
    fields |= {"content-type": "application/json", "content-length": str(len(data))} if data else {}
    fields |= {"authorization": f"Bearer {token}"} if token else {}
    lines = "".join(f"{name}: {value}\r\n" for name, value in {**fields, **headers}.items())
    return f"{method} {target} HTTP/1.1\r\n{lines}\r\n".encode() + data


class Http:
    """One HTTP/1.1 connection, which is aborted on exit."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint

    async def __aenter__(self) -> Self:
        port, _, tls, _ = self.endpoint
        self.reader, self.writer = await asyncio.open_connection(HOST, port, ssl=tls)
        return self

    async def __aexit__(self, *_: object) -> None:
        self.writer.transport.abort()

    async def send(
        self, method: str, target: str, body: object = None, headers: Mapping[str, str] = {}
    ) -> Response:
        self.writer.write(http_request(self.endpoint.token, method, target, body, headers))
        return await self.response(has_body=method != "HEAD")

    async def call(self, method: str, target: str, body: object = None) -> Any:
        """Send a request that must succeed, and return the decoded response."""
        response = await self.send(method, target, body)
        check_status(f"{method} {target}", response, 200)
        return json.loads(response.body)

    async def response(self, *, has_body: bool = True, is_endless: bool = False) -> Response:
        """Read a response, or the first chunk of an endless one."""
        lines = (await self.reader.readuntil(b"\r\n\r\n")).lower().split(b"\r\n")
        headers = dict(line.split(b": ", 1) for line in lines[1:-2])
        status, body = int(lines[0].split()[1]), b""
        if has_body and b"transfer-encoding" in headers:
            while size := int(await self.reader.readline(), 16):
                body += (await self.reader.readexactly(size + 2))[:-2]
                if is_endless:
                    return Response(status, body)
            await self.reader.readline()
        elif has_body:
            body = await self.reader.readexactly(int(headers.get(b"content-length", 0)))
        return Response(status, body)

    async def start_websocket(self, target: str, body: bytes) -> None:
        """Upgrade the connection, and send ``body`` as one text message."""
        upgrade = {
            "connection": "upgrade",
            "upgrade": "websocket",
            "sec-websocket-version": "13",
            "sec-websocket-key": "AAAAAAAAAAAAAAAAAAAAAA==",
        }
        check_status(target, await self.send("GET", target, None, upgrade), 101)
        length = bytes((0x80 | len(body),)) if len(body) < 126 else b"\xfe" + len(body).to_bytes(2)
        self.writer.write(b"\x81" + length + bytes(4) + body)  # The mask is zero (RFC 6455 §5.2).

    async def websocket_message(self) -> bytes:
        size = (await self.reader.readexactly(2))[1]
        if size >= 126:
            size = int.from_bytes(await self.reader.readexactly(2 if size == 126 else 8))
        return await self.reader.readexactly(size)


async def abandon(endpoint: Endpoint, data: bytes) -> None:
    """Send ``data`` on a new connection, and disconnect without reading."""
    async with Http(endpoint) as http:
        http.writer.write(data)


# --- HTTP/2 ---------------------------------------------------------------------------------------


async def dial(endpoint: Endpoint) -> Client:
    port, _, _, tls = endpoint
    _, client = await asyncio.get_running_loop().create_connection(
        lambda: Client("https" if tls else "http", "localhost", _LIMITS), HOST, port, ssl=tls
    )
    return client


@asynccontextmanager
async def grpc_connection(endpoint: Endpoint) -> AsyncIterator[Client]:
    """Open a gRPC connection, which is aborted on exit."""
    client = await dial(endpoint)
    try:
        yield client
    finally:
        client.flush()
        client.transport.abort()


@asynccontextmanager
async def http2_post(endpoint: Endpoint, target: str, body: bytes) -> AsyncIterator[Http]:
    """Send a JSON request over a new HTTP/2 connection, which is aborted on exit."""
    fields = [(":method", "POST"), (":scheme", "http"), (":path", target)]
    fields += [(":authority", "localhost"), ("authorization", endpoint.token)]
    async with Http(endpoint._replace(tls=endpoint.tls_h2)) as connection:
        connection.writer.write(
            frames.PREFACE
            + frames.settings({})
            + frames.header_frames(1, hpack.encode(fields), end_stream=False)
            + frames.frame(frames.DATA, frames.END_STREAM, 1, body)
        )
        yield connection


async def first_data_frame(connection: Http) -> bytes:
    while True:
        head = await connection.reader.readexactly(9)
        payload = await connection.reader.readexactly(int.from_bytes(head[:3]))
        if head[3] == frames.DATA:
            return payload


async def abandon_dials(endpoint: Endpoint) -> None:
    """Cancel a dial at each step, until one completes before it can be cancelled."""
    steps = 0
    while True:
        dialling = asyncio.ensure_future(dial(endpoint._replace(tls_h2=None)))
        for _ in range(steps):
            await asyncio.sleep(0)
        dialling.cancel()
        await asyncio.wait([dialling])
        if not dialling.cancelled():
            await dialling.result().close()
            return
        steps += 1
