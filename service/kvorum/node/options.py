"""The limits and timeouts of a node, which are fixed at start-up."""

from typing import Final

from msgspec import Struct

from kvorum.mvcc.format_level import COMMON_LEVEL, NEWEST_LEVEL
from kvorum.mvcc.thresholds import THRESHOLDS, Thresholds
from kvorum.raft.types import APPEND_BYTES_MAX, INFLIGHT_APPENDS_MAX, SAVE_BYTES_MAX, NodeId

INCARNATION_BITS = 62
"""The size of the random incarnation. Tickets count up from it and must fit into 63 bits."""

RANGE_BYTES_MAX = 4 << 20
"""A page ends early at this size, but always contains at least one key."""
RANGE_KEYS_MAX: Final = 10_000
"""The most keys in one page of a range, or in all reads of one transaction branch."""
COMMAND_BYTES_MAX: Final = 15 << 20
"""The largest command. Its log entry must fit into one message to a follower."""
TXN_OPS_MAX: Final = 512
"""The most comparisons in a transaction, and the most operations in each branch."""
QUEUE_LENGTH_MAX: Final = 10_000
"""The approximate limit of waiters per lock. Finding the holder reads all of them."""
BATCH_WEIGHT_MAX: Final = 1024
"""The weight at which a batch of writes is closed. Most commands weigh 1."""
SNAPSHOT_CHUNK_BYTES: Final = 256 << 10
"""The smallest chunk in which a snapshot is sent. The core chooses the multiple to send."""
WATCH_SLICE_EVENTS: Final = 256
"""The events in one slice of the history that watches catch up from."""
RANGE_SLICE_KEYS: Final = 512
"""The keys in one slice of an etcd response. Reading and encoding them takes a millisecond."""


class NodeOptions(Struct, frozen=True, kw_only=True):
    """The configuration of a node. Most fields are documented as the settings of the same name."""

    node_id: str  # SELF_ID, the name shown to operators and clients
    cluster_id: str
    member: NodeId  # this node's id in the Raft membership
    uid: str  # identifies the data directory
    incarnation: int  # random per process, so that tickets and request ids are never reused
    internal_key: bytes
    tick_s: float
    heartbeat_ticks: int
    election_ticks_min: int
    election_ticks_max: int
    request_timeout_s: float
    pending_writes_max: int
    pending_bytes_max: int
    pending_reads_max: int
    outcomes_count_max: int
    outcomes_age_s_max: int
    history_revisions_max: int
    history_age_s_max: int
    history_bytes_max: int
    quota_bytes: int  # for keys and values; 0 means unlimited
    lease_checkpoint_s: float  # the most that an election can extend a lease
    watchers_max: int
    watch_buffer_events_max: int  # per watcher
    key_bytes_max: int
    value_bytes_max: int
    snapshot_entries: int  # take a snapshot after applying this many entries
    snapshot_bytes: int  # or after applying this many bytes
    snapshot_keep_entries: int  # entries kept before a snapshot, for lagging followers
    state_check_interval_s: float  # 0 disables the comparison of state hashes
    initial_cluster_uid: str = ""  # proposed instead of a random one, if the cluster has none
    restore_origin: str = ""  # a record of kvorum.schemas.restore_origin, to be replicated
    has_memory_guard: bool = True
    history_age_s_min: int = 0
    history_recent_bytes_max: int = 0
    scrub_interval_s: float = 0  # the pause between passes over memory; 0 disables scrubbing
    progress_interval_s: float = 0.0  # between records of the members' progress; 0 disables them
    is_read_replica: bool = False  # the node serves reads and does not vote
    level_min: int = COMMON_LEVEL  # the format level that every peer must support
    level_max: int = NEWEST_LEVEL  # the newest format level that this release supports
    log_memory_bytes: int = 16 << 20  # the log's memory budget for a small store
    token_ttl_s: int = 3600  # a login token expires this long after its last use
    stale_rights_s_max: int = 60  # the most lag at which users are served; 0 means unlimited
    user_requests_per_s_max: int = 0  # per user; 0 means unlimited
    user_watches_max: int = 0  # open watches per user; 0 means unlimited
    waits_for_all_nodes: bool = False  # then no voter is late (kvorum.raft.late_voters)
    begins_with_users: bool = False  # requests are rejected until authentication is enabled
    allows_anonymous: bool = True  # from any address; see kvorum.node.authenticator
    has_client_ca: bool = False
    has_peer_tls: bool = False
    requires_client_certificate: bool = False
    has_open_peers: bool = False  # the peer port accepts anyone, from other machines too
    begins_at_one: bool = False  # a new store advances to revision 1, as in etcd
    etcd_address: str = ""  # advertised to clients; "" if etcd's API is not served
    slow_request_s: float = 0  # slower requests are logged; 0 disables this
    slow_request_bytes: int = 0  # larger requests are logged; 0 disables this
    slow_request_keys: bool = True  # those lines name keys
    inbox_max: int = 8192  # messages from peers waiting for the driver

    # The thresholds that select rare paths. They have no settings; the simulator lowers them.
    thresholds: Thresholds = THRESHOLDS
    long_slice_s: float = 0.005  # one slice of an entry that takes many to apply
    batch_weight_max: int = BATCH_WEIGHT_MAX
    round_commands_min: int = 5  # a smaller round does not open, so a few writers never wait
    round_commit_s_max: float = 0.01  # nor does any if commits are slower, as between regions
    round_command_s: float = 0.0005  # the CPU time that a cluster is assumed to need per command
    snapshot_chunk_bytes: int = SNAPSHOT_CHUNK_BYTES
    watch_slice_events: int = WATCH_SLICE_EVENTS
    range_slice_keys: int = RANGE_SLICE_KEYS
    append_bytes_max: int = APPEND_BYTES_MAX  # these three are described in CoreOptions
    inflight_appends_max: int = INFLIGHT_APPENDS_MAX
    save_bytes_max: int = SAVE_BYTES_MAX

    @property
    def election_timeout_s_min(self) -> float:
        return self.election_ticks_min * self.tick_s

    @property
    def election_timeout_s_max(self) -> float:
        return self.election_ticks_max * self.tick_s

    @property
    def leaderless_grace_s(self) -> float:
        """How long requests wait for a leader to be elected before they are rejected."""
        return 2 * self.election_timeout_s_max
