"""A minimal HTTP/1.1 client for workloads that wrk cannot run: paced or individually timed.

It shares the CPUs with the nodes, so it uses asyncio protocols and httptools instead of a client
library. Each connection has one request in flight.
"""

import asyncio
import time
from asyncio import Transport
from collections.abc import Iterable, Iterator
from typing import cast

import httptools
from msgspec import Struct

from bench.clusters.systems import HOST


class Done(Struct, frozen=True, gc=False):
    """The timing and status of one request. Status 0 means that the connection failed."""

    sent_s: float
    answered_s: float
    status: int

    @property
    def took_s(self) -> float:
        return self.answered_s - self.sent_s


class Connection(asyncio.Protocol):
    """A connection to one node. ``is_open`` becomes False when it is closed or lost."""

    def __init__(self) -> None:
        self.is_open = False
        self._transport: Transport | None = None
        self._parser = httptools.HttpResponseParser(self)
        self._response: asyncio.Future[int] | None = None

    @classmethod
    async def open(cls, port: int) -> Connection:
        """Connect to a local port. Raises ``OSError``."""
        _, connection = await asyncio.get_running_loop().create_connection(cls, HOST, port)
        return connection

    async def send(self, request: bytes) -> Done:
        """Send a request and wait for the complete response."""
        assert self._response is None, "one request at a time"
        assert self._transport is not None, "it was opened"
        sent_s = time.monotonic()
        if not self.is_open:
            return Done(sent_s, sent_s, 0)
        self._response = asyncio.get_running_loop().create_future()
        self._transport.write(request)
        try:
            status = await self._response
        finally:
            self._response = None
        return Done(sent_s, time.monotonic(), status)

    def close(self) -> None:
        self.is_open = False
        if self._transport is not None:
            self._transport.close()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # uvloop's transports do not subclass asyncio's.
        self._transport, self.is_open = cast("Transport", transport), True

    def data_received(self, data: bytes) -> None:
        self._parser.feed_data(data)

    def on_message_complete(self) -> None:
        self._end(self._parser.get_status_code())
        if not self._parser.should_keep_alive():
            self.close()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002 - asyncio's interface
        self.is_open = False
        self._end(0)

    def _end(self, status: int) -> None:
        if self._response is not None and not self._response.done():
            self._response.set_result(status)


async def send_all(port: int, requests: Iterable[bytes], connections: int) -> list[Done]:
    """Send all requests over concurrent connections. Fail at the first status other than 200."""
    waiting: Iterator[bytes] = iter(requests)
    done: list[Done] = []

    async def worker() -> None:
        connection = await Connection.open(port)
        try:
            for request in waiting:
                ended = await connection.send(request)
                if ended.status != 200:
                    raise RuntimeError(f"a request returned {ended.status}")
                done.append(ended)
        finally:
            connection.close()

    async with asyncio.TaskGroup() as workers:
        for _ in range(connections):
            workers.create_task(worker())
    return done
