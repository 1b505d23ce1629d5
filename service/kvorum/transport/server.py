"""The gRPC server: the protocol, clients' watches, health (``grpc.health.v1``), reflection.

The streams of peers come first; grpcio serves everybody who begins with something else.

``""`` is SERVING while the process is up. The other services are SERVING while the
node says that it is ready; all are NOT_SERVING once it stops.
"""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

import grpc
from grpc import aio
from grpc_health.v1 import health, health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection

from kvorum.http2.calls import CallFailed, Handlers, Status, StreamCall, StreamHandler
from kvorum.http2.server import Refusing, Server
from kvorum.http2.server_calls import StreamServerCall
from kvorum.transport.binding import bind
from kvorum.transport.call_counter import CallCounter
from kvorum.transport.client_watches.service import WATCH_SERVICE, WatchService
from kvorum.transport.connections import Wire
from kvorum.transport.grpcio_relay import Relays
from kvorum.transport.observer import CallObserver
from kvorum.transport.options import TransportOptions, patience, server_arguments, stream_limits
from kvorum.transport.pb import raft_pb2 as pb
from kvorum.transport.peers.grpcio_call import for_grpcio
from kvorum.transport.peers.incoming_streams import STREAM_METHOD, IncomingStreams
from kvorum.transport.peers.unary_calls import UnaryService

RAFT_SERVICE = pb.DESCRIPTOR.services_by_name["RaftService"].full_name

_SERVICES = (RAFT_SERVICE, WATCH_SERVICE)
_WATCH_METHOD = f"/{WATCH_SERVICE}/Watch"
_STATUS = health_pb2.HealthCheckResponse
_Serve = Callable[[StreamServerCall], Coroutine[Any, Any, None]]


def _peer_handlers(
    incoming: IncomingStreams, unary: UnaryService, relays: Relays
) -> grpc.GenericRpcHandler:
    """Handlers of raw bytes: what cannot be parsed gets our answer, not a traceback."""
    return grpc.method_handlers_generic_handler(
        RAFT_SERVICE,
        {
            "Stream": grpc.stream_stream_rpc_method_handler(for_grpcio(incoming.stream, relays)),
            "RequestForVote": grpc.unary_unary_rpc_method_handler(unary.request_for_vote),
            "AppendEntries": grpc.unary_unary_rpc_method_handler(unary.append_entries),
        },
    )


def _watch_handlers(watches: WatchService) -> grpc.GenericRpcHandler:
    return grpc.method_handlers_generic_handler(
        WATCH_SERVICE, {"Watch": grpc.unary_stream_rpc_method_handler(watches.watch)}
    )


def _counted(path: str, serve: _Serve, calls: CallObserver) -> StreamHandler:
    """As :class:`CallCounter` counts what grpcio serves."""
    method = path.removeprefix("/")

    async def handle(call: StreamCall) -> None:
        assert isinstance(call, StreamServerCall), "nobody stands between the server and this"
        status = Status.OK
        calls.opened(method)
        try:
            await serve(call)
        except CallFailed as failed:
            status = failed.status
            raise
        except asyncio.CancelledError:
            status = call.failed_with or Status.CANCELLED
            raise
        finally:
            calls.closed(method, status.name)

    return handle


class PeerServer:
    """Binds, serves and stops. Must be created inside a running event loop."""

    def __init__(
        self,
        options: TransportOptions,
        incoming: IncomingStreams,
        unary: UnaryService,
        watches: WatchService,
        calls: CallObserver,
        *,
        relays: Relays,
        wire: Wire,
    ) -> None:
        self._options = options
        self._wire = wire
        self._listeners: list[asyncio.Server] = []
        self._watches = watches
        self._relays = relays
        self._streams = Server(
            Handlers(
                unary={}, stream={STREAM_METHOD: _counted(STREAM_METHOD, incoming.stream, calls)}
            ),
            limits=stream_limits(options),
            http1=self._relays,
            others=self._relays,
            patience=patience(options, options.caller_keepalive_ms),
        )
        self.for_clients = {_WATCH_METHOD: _counted(_WATCH_METHOD, watches.stream, calls)}
        """What a port for clients can serve as well."""
        self._health = health.aio.HealthServicer()
        self._ready = False
        self._ready_changed = asyncio.Event()
        self._server = aio.server(
            options=server_arguments(options),
            maximum_concurrent_rpcs=options.rpcs_max,
            interceptors=(CallCounter(calls),),
        )
        self._server.add_generic_rpc_handlers(
            (_peer_handlers(incoming, unary, relays), _watch_handlers(watches))
        )
        health_pb2_grpc.add_HealthServicer_to_server(self._health, self._server)
        reflection.enable_server_reflection(
            (*_SERVICES, health.SERVICE_NAME, reflection.SERVICE_NAME), self._server
        )

    async def start(self) -> int:
        """Bind and serve; the port. Raises StartError if the address cannot be had."""
        sockets = await bind(self._options.listen_address)
        self._relays.bind(lambda path: self._server.add_insecure_port(f"unix:{path}"))
        await self._publish(is_serving=False)
        await self._server.start()
        self._listeners = await self._wire.listen(self._served, sockets)
        return int(sockets[0].getsockname()[1])

    def _served(self) -> asyncio.Protocol:
        has_room = len(self._streams.connections) < self._options.connections_max
        return self._streams() if has_room else Refusing()

    def set_ready(self, ready: bool) -> None:
        if ready != self._ready:
            self._ready = ready
            self._ready_changed.set()

    async def report_health(self) -> None:
        """Publish what ``set_ready`` is told; runs until it is cancelled."""
        while True:
            await self._ready_changed.wait()
            self._ready_changed.clear()
            await self._publish(is_serving=self._ready)

    async def _publish(self, *, is_serving: bool) -> None:
        status = _STATUS.SERVING if is_serving else _STATUS.NOT_SERVING
        for service in _SERVICES:
            await self._health.set(service, status)

    async def stop(self) -> None:
        """Say NOT_SERVING, end the streams, then close; idempotent."""
        await self._health.enter_graceful_shutdown()
        for listener in self._listeners:
            listener.close()
        self._wire.close()
        grace_s = self._options.stop_grace_ms / 1000
        await self._streams.stop(f"{self._options.node_id} is stopping", grace_s=grace_s)
        await self._server.stop(grace_s)
        await self._relays.close(grace_s=grace_s)
