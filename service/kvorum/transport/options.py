"""The transport's configuration, and the observer interfaces through which it reports metrics."""

from enum import StrEnum

from msgspec import Struct

from kvorum.mvcc.format_level import COMMON_LEVEL, NEWEST_LEVEL
from kvorum.net.http2.calls import KeepaliveConfig, Limits
from kvorum.node.options import COMMAND_BYTES_MAX
from kvorum.raft.types import NodeId

PROTOCOL_VERSION = 2
"""Incremented for any change to ``proto/raft.proto`` that an older node would misinterpret."""


class TransportOptions(Struct, frozen=True, kw_only=True):
    """The identity, addresses and limits of one node's transport.

    Attributes:
        node_id: SELF_ID, the name shown to operators.
        member_id: This node's id in the log.
        uid: The random id of this node's data directory.
        members: The initial members, including this node. Empty if it joins an existing cluster.
            ``Transport.set_members`` reports later changes.
        other_nodes: Addresses whose nodes are trusted even before this node knows any member.
        level_min: The format level that every peer must support.
        level_max: The newest format level that this release supports.
        etcd_address: Where this node serves etcd's API.
        asks_to_join: Whether this node is a read replica that asks to be added.
        peer_alias: PEER_ALIAS; see ``connections``.
        message_bytes_max: Larger messages are dropped, because the receiver would reject them.
        frame_bytes_max: A larger message is sent in a frame of its own.
        queue_messages_max, queue_bytes_max: The limits of one connected peer's send queue.
        watch_streams_max: The limit on client watches, in addition to ``concurrent_rpcs_max``.
        connections_max: The limit on connections relayed to grpcio, which use three file
            descriptors each. The same limit applies separately to all other connections.
        guests_max: The limit on callers whose membership this node cannot confirm because its log
            is behind.
        lookup_delay_ms: How long a lost peer is redialled at its last IP address before its name is
            resolved again.
        keepalive_interval_ms: How often outgoing links ping their peers.
        caller_keepalive_ms: How often incoming connections are pinged. It is long because there can
            be many watch clients.
        leave_grace_ms: How long a removed member is still served.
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
    level_min: int = COMMON_LEVEL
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
        """The limit on concurrent calls of all kinds."""
        return self.concurrent_rpcs_max + self.watch_streams_max


def stream_limits(options: TransportOptions) -> Limits:
    """Return the HTTP/2 limits for a connection that carries a peer stream."""
    return Limits(
        streams_max=options.guests_max,
        message_bytes_max=options.message_bytes_max,
        held_bytes_max=2 * options.message_bytes_max,
        stream_window_bytes=options.message_bytes_max,
    )


def keepalive_config(options: TransportOptions, interval_ms: int) -> KeepaliveConfig:
    return KeepaliveConfig(interval_ms / 1000, options.keepalive_timeout_ms / 1000)


def server_arguments(options: TransportOptions) -> list[tuple[str, int]]:
    """Return the options for the grpcio server. It accepts frequent pings from callers."""
    return [
        ("grpc.max_send_message_length", options.message_bytes_max),
        ("grpc.max_receive_message_length", options.message_bytes_max),
        ("grpc.keepalive_time_ms", options.caller_keepalive_ms),
        ("grpc.keepalive_timeout_ms", options.keepalive_timeout_ms),
        # By default gRPC waits a minute for a ping's acknowledgement.
        ("grpc.http2.ping_timeout_ms", options.keepalive_timeout_ms),
        ("grpc.keepalive_permit_without_calls", 1),
        # gRPC would stop pinging a silent peer after two pings without data.
        ("grpc.http2.max_pings_without_data", 0),
        ("grpc.http2.min_ping_interval_without_data_ms", options.keepalive_interval_ms // 2),
        ("grpc.http2.max_ping_strikes", 0),
        # When a node dies, its clients all arrive at once. By default gRPC rejects some of them.
        ("grpc.server.max_pending_requests", options.rpcs_max),
        ("grpc.server.max_pending_requests_hard_limit", options.rpcs_max),
    ]


class DropReason(StrEnum):
    """Why a message was not sent."""

    DISCONNECTED = "disconnected"
    QUEUE_FULL = "queue-full"
    TOO_LARGE = "too-large"
    UNKNOWN_PEER = "unknown-peer"
    DISOWNED = "disowned"
