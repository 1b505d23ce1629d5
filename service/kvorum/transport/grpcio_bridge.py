"""The bridge from the peer port to a grpcio server in the same process.

``kvorum.net.http2`` serves connections that start with a peer stream, because it is much cheaper
per message than grpcio. Every other connection (health checks, reflection, unary calls, watches) is
relayed byte for byte to grpcio over a Unix socket. This module contains the relay, and an
interceptor that records metrics for grpcio's calls.
"""

import asyncio
import inspect
import os
import socket
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from time import perf_counter
from typing import Any, Final, cast

import grpc
from grpc import aio

from kvorum.errors import StartError
from kvorum.net.http2.server import RejectingProtocol, format_peer
from kvorum.net.tls.peer_certificate import PeerCertificate, certificate_of
from kvorum.telemetry.metrics.requests import GrpcMetrics

# --- Relay ----------------------------------------------------------------------------------------

_QUEUE_FULL_S: Final = 0.01
_PEER: Final = "unix-abstract:"


class Relays:
    """A protocol factory that relays each connection to grpcio.

    Each client uses three file descriptors: its own, and both ends of the connection to grpcio.
    """

    def __init__(self, clients_max: int, on_rejected: Callable[[], None] = lambda: None) -> None:
        self._clients_max = clients_max
        self._on_rejected = on_rejected  # called for each client above the limit
        self._descriptor: int | None = None
        self.open: set[Relay] = set()
        self.by_peer: dict[str, Relay] = {}  # keyed by context.peer()
        self._are_closed = asyncio.Event()

    def bind(self, listen: Callable[[str], object]) -> None:
        """Call ``listen`` with a temporary path at which grpcio must create its Unix socket.

        The path is then deleted, so other processes cannot connect and a crash leaves no file.
        This needs Linux. Elsewhere, where nodes run only in tests, all clients are rejected.
        """
        if not hasattr(os, "O_PATH"):
            self._clients_max = 0
            return
        with _directory() as directory:
            path = Path(directory) / "grpc"
            listen(str(path))
            self._descriptor = os.open(path, os.O_PATH)

    def __call__(self) -> asyncio.Protocol:
        if len(self.open) < self._clients_max:
            return Relay(self)
        self._on_rejected()
        return RejectingProtocol()

    @property
    def path(self) -> str:
        """The path at which this process can connect to grpcio's socket."""
        return f"/proc/self/fd/{self._descriptor}"

    def address_of(self, peer: str) -> str:
        """Return the real ``host:port`` of the client that grpcio identifies as ``peer``."""
        relay = self.by_peer.get(peer)
        return peer if relay is None else relay.address

    def certificate_of(self, peer: str) -> PeerCertificate | None:
        """Return the TLS certificate of the client that grpcio identifies as ``peer``, if any."""
        relay = self.by_peer.get(peer)
        return None if relay is None else certificate_of(relay.transport)

    def forget(self, relay: Relay) -> None:
        self.open.discard(relay)
        self.by_peer.pop(relay.peer, None)
        if not self.open:
            self._are_closed.set()

    async def close(self, *, grace_s: float) -> None:
        """Close all relays, after giving clients ``grace_s`` to read grpcio's final bytes."""
        if self.open:
            self._are_closed.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(grace_s):
                    await self._are_closed.wait()
        for relay in list(self.open):
            relay.transport.abort()
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None


def _directory() -> tempfile.TemporaryDirectory[str]:
    try:
        return tempfile.TemporaryDirectory(prefix="kvorum-")
    except OSError:  # a read-only container without /tmp
        try:
            return tempfile.TemporaryDirectory(prefix="kvorum-", dir="/dev/shm")
        except OSError as error:
            raise StartError(f"cannot create a temporary directory: {error}; set TMPDIR") from error


class _End(asyncio.Protocol):
    """One end of a relayed connection. It writes what it receives to the other end."""

    def __init__(self) -> None:
        self.transport = cast("asyncio.Transport", None)  # set by connection_made()
        self.other: _End | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        assert self.other is not None, "reading starts once both ends exist"
        if not self.other.transport.is_closing():
            self.other.transport.write(data)

    def pause_writing(self) -> None:
        if self.other is not None:
            self.other.transport.pause_reading()

    def resume_writing(self) -> None:
        if self.other is not None:
            self.other.transport.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002 - asyncio's
        if self.other is not None:
            self.other.transport.close()
            self.other = None  # The two ends would be a reference cycle.


class Relay(_End):
    """The client's end of a relayed connection. Reading is paused until grpcio is connected."""

    def __init__(self, relays: Relays) -> None:
        super().__init__()
        self._relays = relays
        self.peer = ""
        self.address = ""
        self._buffered = b""
        self._connecting: asyncio.Task[None] | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._relays.open.add(self)
        self.address = format_peer(self.transport.get_extra_info("peername"))
        self.transport.pause_reading()
        self._connecting = asyncio.get_running_loop().create_task(self._connect())

    async def _connect(self) -> None:
        if self.transport.is_closing():
            return
        end = _End()
        end.other = self
        try:
            connection = await self._reach()
            await asyncio.get_running_loop().create_unix_connection(lambda: end, sock=connection)
        except OSError:  # the server is stopping, or file descriptors ran out
            self.transport.abort()
            return
        end.transport.write(self._buffered)
        self.other, self._buffered = end, b""
        if self.transport.is_closing():
            end.transport.close()
        else:
            self.transport.resume_reading()

    async def _reach(self) -> socket.socket:
        """Connect to grpcio's Unix socket, from a unique address that identifies this client."""
        connection = socket.socket(socket.AF_UNIX)
        try:
            connection.setblocking(False)
            connection.bind("")
            self.peer = _PEER + connection.getsockname()[1:].decode()
            self._relays.by_peer[self.peer] = self
            while True:
                try:
                    connection.connect(self._relays.path)
                except BlockingIOError:  # the listen backlog is full
                    await asyncio.sleep(_QUEUE_FULL_S)
                else:
                    return connection
        except BaseException:
            connection.close()
            raise

    def data_received(self, data: bytes) -> None:
        if self.other is None:  # bytes that were read before grpcio was connected
            self._buffered += data
        else:
            super().data_received(data)

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self._relays.forget(self)


# --- Call context ---------------------------------------------------------------------------------

type Context = aio.ServicerContext[bytes, bytes]

CODES = {code.value[0]: code for code in grpc.StatusCode}
"""grpcio's status codes by number."""


def metadata_of(context: Context) -> dict[str, str]:
    """Return the call's metadata, without binary values."""
    found = context.invocation_metadata() or ()
    return {name: value for name, value in found if isinstance(value, str)}


# --- Metrics --------------------------------------------------------------------------------------

type Handler = "grpc.RpcMethodHandler[Any, Any]"  # not generic at run time
type Continuation = Callable[[grpc.HandlerCallDetails], Awaitable[Handler | None]]
type Behaviour = Callable[[Any, Any], Any]


class CallCounter(aio.ServerInterceptor):
    """An interceptor that reports the start and end of each call, at no cost per message."""

    def __init__(self, observer: GrpcMetrics) -> None:
        self._observer = observer

    async def intercept_service(
        self, continuation: Continuation, details: grpc.HandlerCallDetails
    ) -> Handler | None:
        handler = await continuation(details)
        if handler is None:
            self._observer.unknown()
            return None
        return self._wrapped(details.method.removeprefix("/"), handler)

    def _wrapped(self, method: str, handler: Any) -> Handler:
        codecs = handler.request_deserializer, handler.response_serializer
        if handler.unary_unary is not None:
            timed = self._timed(method, handler.unary_unary)
            return grpc.unary_unary_rpc_method_handler(timed, *codecs)
        made, behaviour = grpc.stream_stream_rpc_method_handler, handler.stream_stream
        if handler.unary_stream is not None:
            made, behaviour = grpc.unary_stream_rpc_method_handler, handler.unary_stream
        assert behaviour is not None, "the server has no client-streaming methods"
        return made(self._streaming(method, behaviour), *codecs)

    def _timed(self, method: str, behaviour: Behaviour) -> Behaviour:
        async def timed(request: Any, context: Any) -> Any:
            started_s = perf_counter()

            def report(code: str) -> None:
                self._observer.completed(method, code, perf_counter() - started_s)

            with _ending(context, report):
                return await behaviour(request, context)

        return timed

    def _streaming(self, method: str, behaviour: Behaviour) -> Behaviour:
        report = partial(self._observer.closed, method)

        async def write(request: Any, context: Any) -> None:
            self._observer.opened(method)
            with _ending(context, report):
                await behaviour(request, context)

        async def generate(request: Any, context: Any) -> AsyncIterator[Any]:
            self._observer.opened(method)
            with _ending(context, report):
                async for response in behaviour(request, context):
                    yield response

        return generate if inspect.isasyncgenfunction(behaviour) else write


@contextmanager
def _ending(context: Any, report: Callable[[str], None]) -> Iterator[None]:
    """Report a call's status code, whether it returns, aborts, is cancelled or raises."""
    code = grpc.StatusCode.OK
    try:
        yield
    except BaseException as error:
        has_left = isinstance(error, asyncio.CancelledError | GeneratorExit)
        code = grpc.StatusCode.CANCELLED if has_left else grpc.StatusCode.UNKNOWN
        raise
    finally:
        explicit = context.code()  # 0 unless the handler set one
        if explicit:
            is_number = isinstance(explicit, int)
            code = CODES.get(explicit, grpc.StatusCode.UNKNOWN) if is_number else explicit
        report(code.name)
