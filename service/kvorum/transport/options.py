"""What a transport has to know, and its limits."""

from enum import StrEnum
from typing import Protocol

from msgspec import Struct

from kvorum.http2.calls import KeepaliveConfig, Limits
from kvorum.mvcc.format_level import NEWEST_LEVEL
from kvorum.node.options import COMMAND_BYTES_MAX
from kvorum.raft.types import NodeId

# --- options

PROTOCOL_VERSION = 2
"""Raised by a change of ``proto/raft.proto`` that an older node would misunderstand."""


class TransportOptions(Struct, frozen=True, kw_only=True):
    """Identity, addresses and limits of one node's transport.

    ``node_id`` is SELF_ID, for people; ``member_id`` this node's id in the log; ``uid`` as
    old as its data directory. ``members`` are the first members, this node included, or
    nobody if it was told to join: ``Transport.set_members`` tells of others. ``other_nodes``:
    addresses whose nodes are believed, even if this node knows no member yet. ``level_max``: the
    newest format level that this program knows. ``etcd_address``: where it serves etcd's API;
    ``release``: of the program. ``asks_to_join``: it is a read replica that asks to be added.
    A message that is larger than ``message_bytes_max`` is dropped, because the
    receiver would refuse it; one that is larger than ``frame_bytes_max`` travels
    alone. ``connections_max``: so many clients may be connected to grpcio, at three file
    descriptors each, and so many others besides. ``queue_*`` bound what waits for one connected
    peer; ``guests_max`` those callers of which this node, being behind, does not know whether they
    are members; ``watch_streams_max`` clients that watch, beyond the ``concurrent_rpcs_max`` other
    calls. Whoever left is served for another ``leave_grace_ms``. Links ping their peers at
    ``keepalive_interval_ms``; callers are pinged at ``caller_keepalive_ms`` only, since clients
    that watch are many. A lost peer is redialled at its last IP address for ``lookup_delay_ms``
    before its name is resolved again; ``peer_alias`` is PEER_ALIAS (see ``peers.dialler``).
    """

    self_address: str
    listen_address: str
    node_id: str
    member_id: NodeId
    uid: str
    cluster_id: str
    members: tuple[NodeId, ...]
    executed_commands_key: str
    other_nodes: tuple[str, ...] = ()
    level_max: int = NEWEST_LEVEL
    etcd_address: str = ""
    release: str = ""
    asks_to_join: bool = False
    peer_alias: str = ""

    message_bytes_max: int = COMMAND_BYTES_MAX + (1 << 20)
    frame_bytes_max: int = 1 << 20
    queue_messages_max: int = 4096
    queue_bytes_max: int = 32 << 20
    concurrent_rpcs_max: int = 256
    watch_streams_max: int = 20_000
    connections_max: int = 20_000
    unary_calls_max: int = 64
    guests_max: int = 16

    handshake_timeout_ms: int = 5000  # connecting by TLS takes two round trips
    reconnect_min_ms: int = 50
    reconnect_max_ms: int = 1000
    rejected_retry_ms: int = 2000
    lookup_delay_ms: int = 10_000
    keepalive_interval_ms: int = 1000
    keepalive_timeout_ms: int = 3000
    caller_keepalive_ms: int = 60_000
    unary_timeout_ms: int = 2000
    stop_grace_ms: int = 200
    leave_grace_ms: int = 1000
    sweep_interval_ms: int = 500

    @property
    def rpcs_max(self) -> int:
        """Calls of everybody at once."""
        return self.concurrent_rpcs_max + self.watch_streams_max


def stream_limits(options: TransportOptions) -> Limits:
    """Of a connection that carries the stream of a peer."""
    return Limits(
        streams_max=options.guests_max,
        message_bytes_max=options.message_bytes_max,
        held_bytes_max=2 * options.message_bytes_max,
        stream_window_bytes=options.message_bytes_max,
    )


def keepalive_config(options: TransportOptions, interval_ms: int) -> KeepaliveConfig:
    """With the other side of a stream."""
    return KeepaliveConfig(interval_ms / 1000, options.keepalive_timeout_ms / 1000)


def server_arguments(options: TransportOptions) -> list[tuple[str, int]]:
    """Of grpcio's server. Callers that ping often are welcome."""
    return [
        ("grpc.max_send_message_length", options.message_bytes_max),
        ("grpc.max_receive_message_length", options.message_bytes_max),
        ("grpc.keepalive_time_ms", options.caller_keepalive_ms),
        ("grpc.keepalive_timeout_ms", options.keepalive_timeout_ms),
        # Otherwise gRPC waits a minute for the answer to a ping.
        ("grpc.http2.ping_timeout_ms", options.keepalive_timeout_ms),
        ("grpc.keepalive_permit_without_calls", 1),
        # gRPC would stop pinging a silent peer after two pings without data.
        ("grpc.http2.max_pings_without_data", 0),
        ("grpc.http2.min_ping_interval_without_data_ms", options.keepalive_interval_ms // 2),
        ("grpc.http2.max_ping_strikes", 0),
        # All clients of a node that died come at once; gRPC would turn them away at random.
        ("grpc.server.max_pending_requests", options.rpcs_max),
        ("grpc.server.max_pending_requests_hard_limit", options.rpcs_max),
    ]


# --- observer:
# What a transport tells whoever counts: a port, so that no metric is global.


class DropReason(StrEnum):
    """Why a message was not sent."""

    DISCONNECTED = "disconnected"
    QUEUE_FULL = "queue-full"
    TOO_LARGE = "too-large"
    UNKNOWN_PEER = "unknown-peer"
    DISOWNED = "disowned"


class TransportObserver(Protocol):
    """Called on the event loop, on the hot path: must be quick and must not raise.

    ``peer`` is a member's id: as many values at a time as there are members and guests.
    """

    def sent(self, peer: str, messages: int, size_bytes: int) -> None:
        """One frame was handed to the network."""

    def received(self, peer: str, messages: int, size_bytes: int) -> None:
        """One frame was decoded and delivered."""

    def dropped(self, peer: str, messages: int, reason: DropReason) -> None:
        """Messages for ``peer`` were thrown away; "" for a peer that is no member."""

    def connected(self, peer: str, up: bool) -> None:
        """The outgoing link was accepted, or has ended."""

    def dialled(self, peer: str) -> None:
        """A connection to ``peer`` is attempted."""

    def removed(self, peer: str) -> None:
        """The link has ended for good: ``peer`` is no member any more, or this node stops."""

    def rejected(self, kind: str) -> None:
        """An incoming call was refused or broken off; ``kind`` from a fixed list."""


class CallObserver(Protocol):
    """Told of the calls that the server answers; ``method`` is one that it has."""

    def completed(self, method: str, code: str, seconds: float) -> None:
        """A call that is no stream has ended."""

    def unknown(self) -> None:
        """A call of a method that the server does not have."""

    def opened(self, method: str) -> None:
        """A stream has begun."""

    def closed(self, method: str, code: str) -> None:
        """A stream has ended."""
