"""The transport of one node: an outgoing link per peer and one server."""

import asyncio
import logging
import time
from collections.abc import Mapping, Sequence
from itertools import islice
from random import Random

from kvorum.net.http2.calls import StreamHandler
from kvorum.node.transport_view import LocalNodeState
from kvorum.raft.messages import Message
from kvorum.raft.types import Index, NodeId
from kvorum.telemetry.metrics.raft import PeerMetrics
from kvorum.telemetry.metrics.requests import GrpcMetrics
from kvorum.telemetry.spans import FrameTraces
from kvorum.transport.codec import FrameEncoder
from kvorum.transport.connections import PeerConnector
from kvorum.transport.grpcio_bridge import Relays
from kvorum.transport.handshake import Handshake
from kvorum.transport.hello import PeerAuthenticator
from kvorum.transport.links import LinkSet, OutgoingLink, RepeatedWarnings
from kvorum.transport.options import DropReason, TransportOptions
from kvorum.transport.server import Deliver, IncomingStreams, PeerServer, UnaryCalls, UnaryService
from kvorum.transport.watch import OpenWatch, WatchService

_MEMBER_HOSTS_MAX = 64
"""Keeps the reply to a hello within its size limit."""


class Transport:
    """The gRPC implementation of ``node.ports.Peers``.

    ``start`` binds the port and starts serving. ``run`` maintains the links until ``stop`` is
    called or it is cancelled, and then stops the server. Create it in the event loop that runs it.
    """

    def __init__(
        self,
        options: TransportOptions,
        deliver: Deliver,
        own_node: LocalNodeState,
        open_watch: OpenWatch,
        *,
        observer: PeerMetrics,
        calls: GrpcMetrics,
        logger: logging.Logger | None = None,
        random: Random | None = None,
        traces: FrameTraces | None = None,
        connector: PeerConnector | None = None,
        authenticator: PeerAuthenticator | None = None,
    ) -> None:
        """Create the node's peer transport, without opening any socket.

        ``deliver`` receives the messages of each frame in order. ``open_watch`` opens a client's
        watch. ``traces`` supplies the trace context of outgoing frames and receives that of
        incoming ones. Without ``connector`` and ``authenticator``, peers use plaintext and are not
        authenticated.
        """
        self._connector = connector or PeerConnector()
        self._authenticator = authenticator or PeerAuthenticator()
        self._options = options
        self._own_node = own_node
        self._observer = observer
        self._logger = logger or logging.getLogger("kvorum.transport")
        self._traces = traces
        self._random = random or Random()  # noqa: S311 - jitter, not a secret
        self._warnings = RepeatedWarnings(self._logger, time.monotonic)
        self._handshake = handshake = Handshake(options, own_node)
        self._known, self.names = handshake.known, handshake.names
        self._frames = FrameEncoder(options.message_bytes_max)
        self._links = LinkSet(self._dial, linger_s=options.stop_grace_ms / 1000)
        self._links.keep(self._known.peers)
        self._calls = UnaryCalls(options.unary_calls_max)
        self._incoming = IncomingStreams(
            handshake=handshake,
            deliver=deliver,
            observer=self._observer,
            warnings=self._warnings,
            on_caller=self._on_caller,
            linked_to=self._linked_to,
            member_hosts=self._member_hosts,
            authenticator=self._authenticator,
            traces=traces,
        )
        relays = Relays(options.connections_max, self._warn_connection_limit)
        unary = UnaryService(
            handshake,
            self._calls,
            deliver,
            observer=observer,
            authenticator=self._authenticator,
            certificate_of=relays.certificate_of,
        )
        watches = WatchService(open_watch, relays.address_of, streams_max=options.watch_streams_max)
        self._server = PeerServer(
            options, self._incoming, unary, watches, calls, relays=relays, connector=self._connector
        )
        self._stopping = asyncio.Event()

    def send(self, messages: Sequence[Message]) -> None:
        """Send each message to its recipient, or drop it. Never blocks or raises."""
        if self._known.exclusion:
            self._observer.dropped("", len(messages), DropReason.DISOWNED)
            return
        by_peer: dict[NodeId, list[Message]] = {}
        for message in messages:
            if not (self._calls.waiting and self._calls.resolve(message)):
                by_peer.setdefault(message.to, []).append(message)
        for peer, batch in by_peer.items():
            link = self._links.by_member.get(peer)
            if link is None:
                self._observer.dropped("", len(batch), DropReason.UNKNOWN_PEER)
            else:
                link.send(batch)

    def set_members(self, index: Index, members: Sequence[NodeId]) -> None:
        """Update the links to the membership in log entry ``index``, committed or not.

        New members are dialled at once. Links to removed members close shortly after the entry is
        committed. The first call passes the membership that was recovered from disk.
        """
        self._known.set(index, members)
        self._review()

    def level_max_of(self, member: NodeId) -> int:
        """Return the newest format level that the member supports, or 0 if it is disconnected."""
        link = self._links.by_member.get(member)
        return 0 if link is None else link.level_max

    def release_of(self, member: NodeId) -> str:
        """Return the member's kvorum version, or "" if it has not reported one in a handshake."""
        link = self._links.by_member.get(member)
        return "" if link is None else link.release

    def etcd_address_of(self, member: str) -> str:
        """Return where the member serves etcd's API, or "" if it does not or has not connected."""
        if member == self._options.member_id:
            return self._options.etcd_address
        link = self._links.by_member.get(NodeId(member))
        return "" if link is None else link.etcd_address

    @property
    def for_clients(self) -> Mapping[str, StreamHandler]:
        """The watch handlers by method path, so that a client port can serve them too."""
        return self._server.for_clients

    def set_ready(self, ready: bool) -> None:
        """Set the gRPC health status. Ready means that the node has a leader and has caught up."""
        self._server.set_ready(ready)

    async def start(self) -> int:
        """Start listening and return the port. Resolves no peer's name. Raises StartError."""
        return await self._server.start()

    async def run(self) -> None:
        """Dial the peers, and redial them after failures, until ``stop`` is called."""
        try:
            async with asyncio.TaskGroup() as tasks:
                running = [
                    tasks.create_task(self._links.run(), name="links"),
                    tasks.create_task(self._server.report_health(), name="health"),
                    tasks.create_task(self._sweep(), name="membership of peers"),
                ]
                await self._stopping.wait()
                for task in running:
                    task.cancel()
        finally:
            await self.stop()

    async def stop(self) -> None:
        """Close the links, streams and server within a bounded time. Idempotent."""
        self._stopping.set()
        await self._server.stop()

    # --- Membership -------------------------------------------------------------------------------

    async def _sweep(self) -> None:
        """Periodically drop peer connections that the current membership no longer allows."""
        while True:
            await asyncio.sleep(self._options.sweep_interval_ms / 1000)
            self._review()

    def _review(self) -> None:
        self._known.release(time.monotonic())
        self._incoming.review()
        self._keep_links()
        self.names.keep(self._links.by_member.keys())
        for member, link in self._links.by_member.items():
            link.expect(self._own_node.uid_of(member))
            if self._own_node.quarantine():
                link.disconnect()

    def _keep_links(self) -> None:
        self._links.keep(dict.fromkeys((*self._known.peers, *self._incoming.unknown_peers)))

    def _on_caller(self, member: NodeId, hint: str, fallback: str) -> None:
        """Dial back at once a peer that has just connected, at the IP address ``hint`` if given.

        This is also how a peer that is not in this node's membership gets responses.
        """
        self._keep_links()
        self._links.by_member[member].retry_soon(hint, fallback)

    def _linked_to(self, member: NodeId) -> int:
        link = self._links.by_member.get(member)
        return 0 if link is None else link.incarnation

    def _member_hosts(self) -> dict[str, str]:
        hints = ((member, link.hint) for member, link in self._links.by_member.items() if link.hint)
        return dict(islice(hints, _MEMBER_HOSTS_MAX))

    def _on_member_hosts(self, hosts: Mapping[str, str]) -> None:
        """Dial disconnected members at the IP addresses that a peer reported, if none is known."""
        if self._authenticator.metadata and not self._authenticator.needs_certificate:
            # On this node's network the address may belong to an unrelated host, which would
            # receive the cluster secret.
            return
        for member, link in self._links.by_member.items():
            if member in hosts and not link.hint and not link.is_connected:
                link.retry_soon(hosts[member])

    # --- Callbacks --------------------------------------------------------------------------------

    def _warn_connection_limit(self) -> None:
        self._warnings.warn(
            "full",
            f"the peer port is rejecting connections: {self._options.connections_max} clients are "
            "connected, which is all that the open file limit allows. Raise the limit (ulimit "
            "-Hn, LimitNOFILE=), or move watch clients to ETCD_ADDRESS or to another node",
        )

    def _dial(self, peer: NodeId) -> OutgoingLink:
        return OutgoingLink(
            peer,
            handshake=self._handshake,
            observer=self._observer,
            warnings=self._warnings,
            logger=self._logger,
            random=self._random,
            connector=self._connector,
            frames=self._frames,
            on_member_hosts=self._on_member_hosts,
            metadata=self._authenticator.metadata,
            traces=self._traces,
        )
