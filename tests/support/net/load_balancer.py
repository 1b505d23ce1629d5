"""A TCP load balancer with one backend at a time, which a test can switch."""

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from urllib.parse import urlsplit

from tests.support.net.tls_proxy import LOCAL, end_proxy, pump


class LoadBalancer:
    def __init__(self, loop: asyncio.AbstractEventLoop, backend: str) -> None:
        self.url = ""
        self.writers: list[asyncio.StreamWriter] = []
        self._loop = loop
        self._backend: str | None = backend

    def switch(self, backend: str | None) -> None:
        """Reset all connections, and send new ones to this URL. With None, close them at once."""
        asyncio.run_coroutine_threadsafe(self._switch(backend), self._loop).result()

    async def _switch(self, backend: str | None) -> None:
        self._backend = backend
        for writer in self.writers:
            writer.transport.abort()

    async def forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.writers.append(writer)
        if self._backend is None:
            writer.transport.abort()
            return
        address = urlsplit(self._backend)
        # Some versions of asyncio report a handler's cancellation as an error.
        with suppress(asyncio.CancelledError):
            theirs, ours = await asyncio.open_connection(address.hostname, address.port)
            self.writers.append(ours)
            await asyncio.gather(pump(reader, ours), pump(theirs, writer))


@contextmanager
def load_balancer(backend: str) -> Iterator[LoadBalancer]:
    loop = asyncio.new_event_loop()
    balancer = LoadBalancer(loop, backend)
    server = loop.run_until_complete(asyncio.start_server(balancer.forward, LOCAL, 0))
    balancer.url = f"http://{LOCAL}:{server.sockets[0].getsockname()[1]}"
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    try:
        yield balancer
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.run_until_complete(end_proxy(server, balancer.writers))
        loop.close()
