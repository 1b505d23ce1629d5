"""The server for etcd's API, which listens on ETCD_ADDRESS."""

import asyncio
import socket
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from math import ceil
from typing import cast

from prometheus_client import CollectorRegistry

from kvorum.app.connected_node import Node
from kvorum.app.options import listener_rules
from kvorum.app.web import MakeGate, WebServer
from kvorum.app.websocket import WebSocketProtocol
from kvorum.etcd.api import METHODS, STREAMS
from kvorum.etcd.gateway import BODY_BYTES_MAX, EtcdHttp
from kvorum.etcd.leader import WaitLimits
from kvorum.etcd.load import CallLoad
from kvorum.etcd.metrics import CallCounts
from kvorum.etcd.server import services
from kvorum.etcd.tracing import traced
from kvorum.etcd.txn import RequestLimits
from kvorum.net.asgi import ASGIApp
from kvorum.net.http2.calls import Handlers, Limits
from kvorum.net.http2.server import Handshakes, RejectingProtocol, Server
from kvorum.net.listen import listen
from kvorum.net.pacing import Pacer
from kvorum.node.status.readiness import Serving
from kvorum.settings import Settings
from kvorum.storage.layout import Identity
from kvorum.telemetry.metrics.distribution import Distribution
from kvorum.telemetry.metrics.requests import ClientSample
from kvorum.telemetry.spans import RequestSpans

_STOPPED = "etcdserver: server stopped"
"""etcd clients retry on another endpoint when they see this error."""
_LONG_CALLS = STREAMS - {"RangeStream"} | {"Lock", "Campaign"}
_SHORT_CALLS = frozenset(method.path for name, method in METHODS.items() if name not in _LONG_CALLS)
"""The calls that finish quickly. The server implements some of them as streams."""
_STREAMS_MAX = 1 << 16
"""The calls per connection. Some clients open a stream for each watch or lease."""
_DRAIN_POLL_S = 1.0
_KEEP_ALIVE = METHODS["LeaseKeepAlive"].path


def ttl_s_min(election_timeout_ms: int) -> int:
    """Return the minimum lease TTL. As in etcd, it is 1.5 election timeouts and at least 2 s."""
    return max(2, ceil(1.5 * election_timeout_ms / 1000))


class EtcdServer:
    """The gRPC and HTTP server for etcd clients."""

    def __init__(
        self,
        node: Node,
        settings: Settings,
        identity: Identity,
        registry: CollectorRegistry,
        *,
        durations: Mapping[str, Distribution],
        sockets: Sequence[socket.socket],
        connections_max: int,
        spans: RequestSpans | None = None,
        make_gate: MakeGate = lambda _free: None,
    ) -> None:
        """Create the server of the etcd API port. It rejects clients above ``connections_max``.

        ``durations`` holds the latency histogram of each method. ``spans`` enables tracing, and
        ``make_gate`` enables TLS.
        """
        self._sockets = sockets
        self._listeners: list[asyncio.Server] = []
        auth = node.member.auth
        handlers = services(
            auth,
            cluster_id=identity.cluster_id,
            member=identity.member_id,
            etcd_address_of=node.etcd_address_of,
            progress_s=settings.etcd_progress_interval_s,
            ttl_s_min=ttl_s_min(settings.max_election_timeout_ms),
            wait_limits=WaitLimits(
                settings.pending_reads_max, settings.pending_writes_max, settings.pending_bytes_max
            ),
            limits=RequestLimits(settings.etcd_max_txn_ops, settings.etcd_max_request_bytes),
        )
        self._calls = CallCounts(durations, CallLoad(auth))
        self.methods = [path.removeprefix("/") for path in (*handlers.unary, *handlers.stream)]
        """The gRPC methods of this port, as ``package.Service/Method``."""
        handlers = self._calls.counted(handlers)
        if spans is not None:
            handlers = traced(handlers, spans)
        pacer = Pacer()
        paced = {path: pacer.paced(handle) for path, handle in handlers.stream.items()}
        handlers = handlers._replace(stream=paced)
        pages = listener_rules(settings, settings.etcd_address or settings.rest_address)
        body_bytes_max = max(BODY_BYTES_MAX, 2 * settings.etcd_max_request_bytes)  # for Base64
        http = EtcdHttp(
            auth,
            handlers,
            registry,
            check=pages.check,
            allows=pages.allows,
            unknown_host=pages.unknown_host,
            body_bytes_max=body_bytes_max,
        )
        registry.register(self._calls)
        registry.register(http.health_counts)
        self._is_draining = node.service.drain.is_on
        self._web = WebServer(
            cast("ASGIApp", http),
            connections_max=connections_max,
            is_draining=self._is_draining,
            websocket=WebSocketProtocol,
            websocket_bytes_max=body_bytes_max,
            port="etcd",
        )
        self.shares = self._web.limiter.shares
        streams = {**handlers.stream, **node.transport.for_clients}
        streams_max = max(_STREAMS_MAX, 2 * settings.watchers_max)
        self._server = Server(
            Handlers(handlers.unary, streams),
            limits=Limits(
                message_bytes_max=settings.etcd_max_request_bytes + (512 << 10),  # as in etcd
                streams_max=streams_max,
                announces_streams_max=False,
            ),
            http1=self._web.protocol,
            app=self._web.limiter.pacer.paced(http),
            shares=self.shares,
        )
        self._connections_max = connections_max
        self._refused = 0
        self._gate = make_gate(self.free)

    def set_serving(self, state: Serving) -> None:
        """Accept, hold or reject new gRPC connections, according to whether the node can serve.

        Probes and the JSON gateway are always served.

        Connected clients are told to send new calls elsewhere. Lease renewals move at once, because
        they would be late here; other streams continue until the node cuts them off.
        """
        if state is Serving.YES:
            self._server.set_handshakes(Handshakes.COMPLETE)
        elif state is Serving.RESTRICTED:
            self._server.set_handshakes(Handshakes.REJECT)
            self.shed_clients()
        else:
            self._server.set_handshakes(Handshakes.HOLD)
            self._go_away(spared=self._server.handlers.stream.keys() - {_KEEP_ALIVE})

    def _go_away(self, spared: Collection[str]) -> None:
        """Send GOAWAY on all gRPC connections, and end the streams of methods not in ``spared``."""
        for protocol in tuple(self._server.connections):
            if protocol.connection is not None:  # otherwise its first call may be in flight
                protocol.stop(_STOPPED, spared)

    async def start(self) -> None:
        for bound in self._sockets:
            self._listeners.append(await listen(self._protocol, bound))

    def free(self) -> int:
        """Return how many more connections can be accepted."""
        return self._connections_max - self.connected()

    def connected(self) -> int:
        """Return the number of open gRPC and HTTP/1.1 connections."""
        return len(self._server.connections) + self._web.connected()

    def sample(self) -> ClientSample:
        return ClientSample(self.connected(), self._connections_max, self._refused)

    def ended(self) -> Counter[tuple[str, ...]]:
        """Return the number of finished calls by method and code, labelled as on the peer port."""
        ended = self._calls.ended()
        return Counter({(path[1:], status.name): count for path, status, count in ended})

    def _protocol(self) -> asyncio.Protocol:
        return self._served() if self._gate is None else self._gate.before(self._served)

    def _served(self) -> asyncio.Protocol:
        if self.free() > 0:
            return self._server()
        self._refused += 1
        return RejectingProtocol()

    async def run(self) -> None:
        """Ask gRPC clients to reconnect during a drain. Calls in progress continue.

        This repeats, because clients return until their load balancer has noticed the drain.
        """
        while True:
            if self._is_draining():
                self._go_away(spared=self._server.handlers.stream)
            await asyncio.sleep(_DRAIN_POLL_S)  # polled, because a drain can also expire

    def shed_clients(self, spared: Collection[str] = _SHORT_CALLS) -> None:
        """Ask all clients to reconnect, and end the streams of methods not in ``spared``."""
        self._go_away(spared)
        self._web.shed_clients()

    def shed_while_lagging(self) -> None:
        """Disconnect clients while this node falls behind its leader, so that they try another.

        Snapshot downloads continue.
        """
        self.shed_clients(spared=_SHORT_CALLS | {METHODS["Snapshot"].path})

    async def stop(self, *, grace_s: float) -> None:
        """Stop the server. Streams and lock waits end at once; other calls get ``grace_s``."""
        for listener in self._listeners:
            listener.close()
        if self._gate is not None:
            self._gate.close()
        self._web.shed_clients()
        await self._server.stop(_STOPPED, grace_s=grace_s, spared=_SHORT_CALLS)
        await self._web.cut_off()
