"""A node's limits and timeouts, fixed at start."""

from typing import Final

from msgspec import Struct

from kvorum.mvcc.format_level import NEWEST_LEVEL
from kvorum.raft.types import NodeId

INCARNATION_BITS = 62
"""Leaves room to count upwards in 63 bits."""

RANGE_KEYS_MAX: Final = 10_000
"""Of one page of a range, and of all that one branch of a transaction reads."""
COMMAND_BYTES_MAX: Final = 15 << 20
"""What is larger would reach no follower: its entry has to fit into a message to a peer."""
TXN_OPS_MAX: Final = 512
"""Operations of one branch of a transaction, and comparisons."""


class NodeOptions(Struct, frozen=True, kw_only=True):
    """Times in seconds or ticks, sizes in bytes; see the settings of the same names."""

    node_id: str  # SELF_ID, for people and answers
    cluster_id: str
    member: NodeId  # this node's identity inside the log
    uid: str  # of its data directory
    incarnation: int  # random for every start; tickets begin here: no answer fits a former start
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
    quota_bytes: int  # keys and values; 0: no bound
    lease_checkpoint_s: float  # by how much an election can prolong a lease
    watchers_max: int
    watch_buffer_events_max: int  # waiting for one watcher
    key_bytes_max: int
    value_bytes_max: int
    snapshot_entries: int  # applied since the last snapshot: time for the next
    snapshot_bytes: int  # the same, of log data
    snapshot_keep_entries: int  # left in the log behind a snapshot, for followers that lag
    state_check_interval_s: float  # 0: replicas do not compare their states
    is_read_replica: bool = False  # it was started to serve reads, not to vote
    level_max: int = NEWEST_LEVEL  # newest format level that this program knows
    log_memory_bytes: int = 16 << 20  # of the log are kept however little data there are
    token_ttl_s: int = 3600  # a login ends so long after its last use
    stale_rights_s_max: int = 60  # how old a state may be to serve users; 0: no bound
    user_requests_per_s_max: int = 0  # of each user; 0: no bound
    user_watches_max: int = 0  # the same, open at a time
    begins_with_users: bool = False  # a new cluster serves nobody until it has some
    has_client_ca: bool = False
    requires_client_certificate: bool = False
    has_open_peers: bool = False  # whoever reaches the nodes' own port is taken for one
    begins_at_one: bool = False  # a new store has a revision before anybody writes
    etcd_address: str = ""  # advertised to clients; "" if etcd's API is not served
    inbox_max: int = 8192  # messages from peers waiting for the driver

    @property
    def election_timeout_s_min(self) -> float:
        return self.election_ticks_min * self.tick_s

    @property
    def election_timeout_s_max(self) -> float:
        return self.election_ticks_max * self.tick_s

    @property
    def leaderless_grace_s(self) -> float:
        """How long requests wait for a leader to appear before they are refused."""
        return 2 * self.election_timeout_s_max
