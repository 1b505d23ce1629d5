"""An event loop in virtual time whose TCP connections are in memory.

Servers and clients use asyncio's ordinary functions, and no timeout can expire because the machine
is slow. Buffers are unbounded, so a test of backpressure needs real sockets.
"""

import asyncio
import functools
import socket
from collections import deque
from collections.abc import Callable, Coroutine
from itertools import count
from typing import Any, cast

from tests.simulator.virtual_time import VirtualTimeLoop

type Address = tuple[str, int]
type MakeProtocol = Callable[[], asyncio.BaseProtocol]

_TEST_S = 30
"""The virtual time that a test may take, so that it cannot pass by waiting for a long timeout."""


class _Endpoint(asyncio.Transport):
    """One end of a connection. Its ``peer`` reads each write separately, and in order."""

    def __init__(self, protocol: asyncio.BaseProtocol, own: Address, other: Address) -> None:
        super().__init__({"sockname": own, "peername": other})
        self.peer = self
        self._loop = asyncio.get_running_loop()
        self._protocol = cast("asyncio.Protocol", protocol)
        self._unread: deque[bytes] = deque()  # An empty item is the end of the stream.
        self._is_paused = False
        self._is_closing = False

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        self._protocol = cast("asyncio.Protocol", protocol)

    def get_protocol(self) -> asyncio.BaseProtocol:
        return self._protocol

    def write(self, data: bytes | bytearray | memoryview) -> None:
        if data and not self._is_closing:
            self.peer.receive(bytes(data))

    def get_write_buffer_size(self) -> int:
        return 0

    def receive(self, data: bytes) -> None:
        self._unread.append(data)
        self._loop.call_soon(self._deliver)

    def _deliver(self) -> None:
        while self._unread and not (self._is_paused or self._is_closing):
            if data := self._unread.popleft():
                self._protocol.data_received(data)
            elif not self._protocol.eof_received():
                self.close()

    def pause_reading(self) -> None:
        self._is_paused = True

    def resume_reading(self) -> None:
        self._is_paused = False
        self._loop.call_soon(self._deliver)

    def is_closing(self) -> bool:
        return self._is_closing

    def close(self) -> None:
        if not self._is_closing:
            self._is_closing = True
            self.peer.receive(b"")
            self._loop.call_soon(self._protocol.connection_lost, None)

    def abort(self) -> None:
        self.close()


class _Listener:
    """The part of ``asyncio.Server`` that the node's servers use."""

    def __init__(self, make: MakeProtocol, bound: socket.socket) -> None:
        self.make = make
        self.is_closed = False
        self._bound = bound

    def close(self) -> None:
        self.is_closed = True
        self._bound.close()

    async def wait_closed(self) -> None:
        """Return at once, because closing takes no time."""


class MemoryNetworkLoop(VirtualTimeLoop):
    """Connects clients to the servers of the same loop. A bound socket only provides an address."""

    def __init__(self) -> None:
        super().__init__()
        self._listeners: dict[Address, _Listener] = {}
        self._client_ports = count(1024)

    async def create_server(  # type: ignore[override]  # only the form that the node uses
        self, make: MakeProtocol, *, sock: socket.socket, **_: object
    ) -> _Listener:
        listener = self._listeners[sock.getsockname()] = _Listener(make, sock)
        return listener

    async def create_connection(  # type: ignore[override]  # only plain TCP
        self, make: MakeProtocol, host: str, port: int, *, ssl: None = None
    ) -> tuple[asyncio.Transport, Any]:
        assert ssl is None, "TLS needs real sockets"
        server_address, client_address = (host, port), (host, next(self._client_ports))
        listener = self._listeners.get(server_address)
        if listener is None or listener.is_closed:
            raise ConnectionRefusedError(f"nothing listens on {host}:{port}")
        server = _Endpoint(listener.make(), server_address, client_address)
        client = _Endpoint(make(), client_address, server_address)
        server.peer, client.peer = client, server
        for endpoint in (server, client):
            endpoint.get_protocol().connection_made(endpoint)
        return client, client.get_protocol()


def on_memory_network[**P](test: Callable[P, Coroutine[object, object, None]]) -> Callable[P, None]:
    """Wrap an async test so that it runs on a :class:`MemoryNetworkLoop`."""

    async def with_deadline(running: Coroutine[object, object, None]) -> None:
        async with asyncio.timeout(_TEST_S):
            await running

    @functools.wraps(test)
    def run(*args: P.args, **kwargs: P.kwargs) -> None:
        with asyncio.Runner(loop_factory=MemoryNetworkLoop) as runner:
            runner.run(with_deadline(test(*args, **kwargs)))

    return run
