"""A faulty HTTP proxy between one client and the nodes."""

import asyncio
import re
from asyncio import StreamReader, StreamWriter
from collections.abc import Iterable
from contextlib import closing, suppress
from functools import partial
from random import Random

from tests.support.tasks import cancel_and_join

type Address = tuple[str, int]

_LENGTH = re.compile(rb"\r\ncontent-length: (\d+)", re.IGNORECASE)
_DISCONNECTED = (OSError, asyncio.IncompleteReadError)


class Proxy:
    """One listener for each node. Unlike a kernel, it keeps a request after the client's reset.

    Attributes:
        is_up: While this is cleared, requests and responses wait.
        broken: The nodes whose links to this client lose all requests and responses.
        loss: The probability that a connection is closed instead of relaying a response.
        is_holding: While true, the first write to each key is kept for :meth:`deliver_held`.
        joined_requests: How many requests have carried joined calls.
        held: Those writes and their nodes, by request line.
    """

    def __init__(self, random: Random) -> None:
        self.is_up = asyncio.Event()
        self.is_up.set()
        self.broken = set[Address]()
        self.loss = 0.0
        self.lost = 0
        self.joined_requests = 0
        self.is_holding = False
        self.held: dict[bytes, tuple[Address, bytes]] = {}
        self._random = random
        self._servers: list[asyncio.Server] = []
        self._relays: set[asyncio.Task[None]] = set()

    async def listen(self, nodes: Iterable[Address]) -> list[str]:
        """Start listening, and return a URL for each node."""
        for node in nodes:
            server = await asyncio.start_server(partial(self._accept, node), "127.0.0.1", 0)
            self._servers.append(server)
        return [f"http://127.0.0.1:{each.sockets[0].getsockname()[1]}" for each in self._servers]

    async def deliver_held(self) -> int:
        """Send the held requests to their nodes, wait for the responses, and return how many."""
        held, self.held = self.held, {}
        for node, request in held.values():
            reader, writer = await asyncio.open_connection(*node)
            with closing(writer):
                writer.write(request)
                await reader.readline()
        return len(held)

    async def close(self) -> None:
        for server in self._servers:
            server.close()
        await self.disconnect()

    async def disconnect(self) -> None:
        """Close all open connections, so that the client has to resolve its endpoints again."""
        await cancel_and_join(*self._relays)

    def _accept(self, node: Address, reader: StreamReader, writer: StreamWriter) -> None:
        if not all(server.is_serving() for server in self._servers):
            writer.close()
            return
        relay = asyncio.create_task(self._relay(node, reader, writer))
        self._relays.add(relay)
        relay.add_done_callback(self._relays.discard)
        relay.add_done_callback(lambda _: writer.close())  # It may be cancelled before it starts.

    async def _relay(self, node: Address, requests: StreamReader, client: StreamWriter) -> None:
        with suppress(*_DISCONNECTED):
            responses, upstream = await asyncio.open_connection(*node)
            back = asyncio.create_task(self._relay_responses(node, responses, client))
            try:
                while True:
                    request = await _read_request(requests)
                    self.joined_requests += request.startswith(b"POST /joined ")
                    await self.is_up.wait()
                    if node not in self.broken and not self._holds(node, request):
                        upstream.write(request)
            finally:
                back.cancel()
                upstream.close()

    def _holds(self, node: Address, request: bytes) -> bool:
        line = request.partition(b" HTTP/")[0]
        is_for_key = re.match(rb"(PUT|POST) /(key|increment|txn|batch|joined)", line) is not None
        is_write = b"idempotency-key" in request  # A joined request may carry reads.
        if not (self.is_holding and is_for_key and is_write) or line in self.held:
            return False
        self.held[line] = node, request
        return True

    async def _relay_responses(
        self, node: Address, responses: StreamReader, client: StreamWriter
    ) -> None:
        with closing(client), suppress(*_DISCONNECTED):
            while data := await responses.read(1 << 16):
                await self.is_up.wait()
                if node in self.broken:
                    await asyncio.Future()  # The stream has a gap, so it must not continue.
                if self._random.random() < self.loss:
                    self.lost += 1
                    return
                client.write(data)


async def _read_request(reader: StreamReader) -> bytes:
    head = await reader.readuntil(b"\r\n\r\n")
    length = _LENGTH.search(head)
    return head + await reader.readexactly(int(length[1]) if length else 0)
