"""Metrics of consensus: elections, proposals, reads, replication, node state and peer traffic."""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping
from functools import partial

from msgspec import Struct

from kvorum.raft.messages import Event, EventKind
from kvorum.telemetry.metrics.distribution import LATENCY_BUCKETS_S, Distribution
from kvorum.telemetry.metrics.meters import PEER, Label, SampledTopic, Series, Topic

# --- Elections, writes and reads -------------------------------------------------------------

BATCH_BUCKETS = (1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024)
READ_BUCKETS_S = (
    *(100e-6, 250e-6, 500e-6, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032),
    *(0.064, 0.128, 0.256, 0.512, 1.0, 2.0, 4.0),
)


class RaftMetrics(Topic):
    title = "Elections, writes and reads"

    def _declare(self) -> None:
        self.leader_changes = self.counter(
            "kvorum_leader_changes_total",
            "Leader changes seen by this node, including its own election.",
        )
        self._elections = self.counters(
            "kvorum_elections_total",
            "Elections started by this node: pre-votes (pre) and actual votes (real). The cause "
            "is an election timeout (timeout) or a leadership transfer (transfer).",
            Label("kind", "`pre`, `real`"),
            Label("cause", "`timeout`, `transfer` (with `real` only)"),
            expected=(("pre", "timeout"), ("real", "timeout"), ("real", "transfer")),
        )
        self.proposals_committed = self.counter(
            "kvorum_proposals_committed_total",
            "Writes from this node's clients that were committed and applied.",
        )
        self.proposals_failed = self.counters_by(
            "kvorum_proposals_failed_total",
            "Writes from this node's clients that were rejected (no_leader, overloaded), timed "
            "out and may still be committed (unknown), or were overwritten by a new leader and "
            "proposed again automatically (superseded).",
            "reason",
            ("no_leader", "overloaded", "unknown", "superseded"),
        )
        self.batch_commands = self.histogram(
            "kvorum_proposal_batch_commands",
            "Commands per log entry proposed by this node.",
            BATCH_BUCKETS,
        )
        self.shared_rounds = self.counter(
            "kvorum_shared_rounds_total",
            "Commits that the leader's next batches waited for, under many writers.",
        )
        self.inbox_dropped = self.counter(
            "kvorum_inbox_dropped_messages_total",
            "Raft messages from peers that were dropped because the inbox was full. Any increase "
            "means that this node is overloaded.",
        )
        self._read_batches = self.counter(
            "kvorum_read_index_batches_total",
            "ReadIndex rounds for linearizable reads. One round serves many reads.",
        )
        self._read_rounds = self.histogram(
            "kvorum_read_index_duration_seconds",
            "Time to obtain a read index, including retries. On the leader, normally one round "
            "trip to a majority. On a follower, one round trip to the leader, plus one more with "
            "over three voters.",
            READ_BUCKETS_S,
        )
        self.reads_failed = self.counters_by(
            "kvorum_reads_failed_total",
            "Linearizable reads from this node's clients that were rejected because no leader was "
            "confirmed in time (no_leader) or too many reads were pending (overloaded).",
            "reason",
            ("no_leader", "overloaded"),
        )

    def event(self, event: Event) -> None:
        """Count the start of an election, and ignore other events."""
        if event.kind is EventKind.PRE_CAMPAIGN:
            self._elections.inc("pre", "timeout")
        elif event.kind is EventKind.CAMPAIGN:
            self._elections.inc("real", "transfer" if event.is_transfer else "timeout")

    def read_index_batch(self, seconds: float) -> None:
        """Record a completed ReadIndex round."""
        self._read_batches.inc()
        self._read_rounds.observe(seconds)


# --- Replication -----------------------------------------------------------------------------

APPLY_BUCKETS_S = (
    *(10e-6, 25e-6, 50e-6, 100e-6, 250e-6, 500e-6, 0.001, 0.0025, 0.005),
    *(0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0),
)


class Follower(Struct, frozen=True):
    """The leader's view of one follower. ``peer`` is its label value."""

    peer: str
    lag_entries: int
    in_flight_messages: int


class ReplicationSample(Struct, frozen=True):
    """The replication state at scrape time.

    ``peers`` maps the ID of each other member to its label. ``followers`` is empty unless this node
    is the leader.
    """

    peers: Mapping[str, str]
    followers: tuple[Follower, ...]


class ReplicationMetrics(SampledTopic[ReplicationSample]):
    title = "Replication"

    def _declare(self) -> None:
        self._round_trips = defaultdict[str, Distribution](  # Keyed by member ID.
            partial(Distribution, LATENCY_BUCKETS_S)
        )
        self.commits = self.histogram(
            "kvorum_commit_duration_seconds",
            "Time from appending an entry to committing it; leader only. Normally one log fsync "
            "and one round trip to a majority.",
            LATENCY_BUCKETS_S,
        )
        self.applies = self.histogram(
            "kvorum_apply_duration_seconds",
            "Time to apply one committed entry (a batch of commands) to the store. This blocks the "
            "node.",
            APPLY_BUCKETS_S,
        )
        self.gauges(
            "kvorum_peer_match_lag_entries",
            "Log entries that the peer has not acknowledged; leader only.",
            PEER,
            lambda sample: [
                ((follower.peer,), follower.lag_entries) for follower in sample.followers
            ],
        )
        self.gauges(
            "kvorum_peer_in_flight_messages",
            "Append messages with entries that the peer has not acknowledged; leader only.",
            PEER,
            lambda sample: [
                ((follower.peer,), follower.in_flight_messages) for follower in sample.followers
            ],
        )
        self.add(
            "histogram",
            "kvorum_peer_round_trip_seconds",
            "Time from sending an append or heartbeat to the peer until its response; leader "
            "only. With entries, this includes the peer's fsync. Measured for one message at a "
            "time, and only for voters.",
            self._series,
            PEER,
        )

    def round_trips(self, member: str) -> Distribution:
        """Return the round-trip histogram of the peer with this member ID."""
        return self._round_trips[member]

    def _series(self) -> Series:
        """Return each peer's round-trip time histogram, and delete those of removed members."""
        if self._sample is None:
            return []
        peers = self._sample.peers
        for member in self._round_trips.keys() - peers.keys():
            del self._round_trips[member]
        return [((peers[member],), trips) for member, trips in self._round_trips.items()]


# --- Node state ------------------------------------------------------------------------------


class NodeSample(Struct, frozen=True, kw_only=True):
    """The state of a node at scrape time.

    ``leader`` is the leader's SELF_ID, or "". Fields that only a leader knows are None on others.
    """

    term: int
    commit_index: int
    applied_index: int
    first_index: int
    last_index: int
    log_memory_bytes: int
    leader: str
    is_leader: bool
    is_learner: bool
    is_read_replica: bool
    has_leader: bool
    is_serving: bool
    is_disk_stalled: bool
    is_committing_early: bool
    election_timeout_seconds: float
    request_timeout_seconds: float
    voters: int
    learners: int
    active_voters: int | None
    quorum_margin: int | None
    proposals_pending: int
    reads_pending: int
    users_mode: int


_GAUGES: dict[str, str] = {
    "term": "Current Raft term. It is equal on all nodes of a healthy cluster.",
    "commit_index": "Index of the last log entry known to be committed.",
    "applied_index": "Index of the last log entry applied to the store.",
    "first_index": "Index of the first log entry in memory. Earlier entries are already applied.",
    "last_index": "Index of the last entry in this node's log, committed or not.",
    "log_memory_bytes": "Size of the log entries in memory, which grows on the leader while a "
    "member lags or is down.",
    "is_leader": "1 if this node is the leader, else 0.",
    "is_learner": "1 if this node is a learner (a non-voting member), else 0.",
    "is_read_replica": "1 if this node was started as a read replica (a permanent learner), else "
    "0.",
    "has_leader": "1 if this node knows a leader, else 0.",
    "is_serving": "1 if this node is serving. 0 if it was removed from the cluster or its data "
    "is in doubt; see its log.",
    "is_disk_stalled": "1 while a log write has taken longer than an election timeout, else 0.",
    "is_committing_early": "1 on a follower whose writes take one round trip to the leader instead "
    "of two, else 0. This needs two or three voters and "
    "syncs within 10 ms.",
    "election_timeout_seconds": "MAX_ELECTION_TIMEOUT_MS plus the extension for measured disk and "
    "network latency.",
    "request_timeout_seconds": "REQUEST_TIMEOUT_MS plus the extension for measured commit and "
    "network latency, at most twice the configured value.",
    "voters": "Number of voting members, as known to this node.",
    "learners": "Number of non-voting members.",
    "active_voters": "Voters that respond to the leader, including itself; leader only.",
    "quorum_margin": "How many voters can fail while the others can still elect a leader, as in "
    "`kvorum status`; leader only. Below 0, the leader was just elected or has "
    "too few healthy followers.",
    "proposals_pending": "Client writes that are waiting for a result.",
    "reads_pending": "Linearizable client reads that are waiting for a result.",
    "users_mode": "Authentication mode: 0 off, 1 optional, 2 on.",
}


class NodeMetrics(SampledTopic[NodeSample]):
    title = "Node state"

    def _declare(self) -> None:
        self.gauges_of_fields(_GAUGES)
        self.gauges(
            "kvorum_leader",
            "1 for the leader that this node knows; absent if it knows none.",
            Label("leader", "`SELF_ID` of the leader"),
            lambda sample: [((sample.leader,), 1)] if sample.leader else [],
        )


# --- Peer traffic ----------------------------------------------------------------------------

_LINK_COUNTERS: dict[str, str] = {
    "sent_messages": "Raft messages sent to the peer.",
    "sent_bytes": "Bytes of Raft messages sent to the peer.",
    "received_messages": "Raft messages received from the peer.",
    "received_bytes": "Bytes of Raft messages received from the peer.",
    "dials": "Attempts to connect to the peer.",
    "connections": "Connections established to the peer.",
}


class _Link:
    """The traffic counters of one peer."""

    __slots__ = (*_LINK_COUNTERS, "up")

    def __init__(self) -> None:
        self.sent_messages = self.sent_bytes = 0
        self.received_messages = self.received_bytes = 0
        self.dials = self.connections = 0
        self.up = False


_REJECTION_KINDS = (
    *("malformed", "protocol-version", "bad-identity", "other-cluster", "not-ready"),
    *("wrong-receiver", "stranger", "removed", "assigned", "renamed", "lost-disk", "disowned"),
    *("other-data", "quarantined", "caller-quarantined", "forked", "second-process"),
    *("too-many-guests", "other-executed-key", "duplicate-id", "bad-certificate", "bad-secret"),
)
_LINK_DROPS = ("disconnected", "queue-full", "too-large")
_OTHER_DROPS = ("unknown-peer", "disowned")
"""The reasons for dropping messages that are not counted by peer."""

type LabelsOf = Callable[[Collection[str]], Mapping[str, str]]
"""A function that maps member IDs to distinct label values."""


class PeerMetrics(Topic):
    """The metrics of peer traffic, updated on the event loop for each frame, without locks.

    Counters are keyed by the ID of a member or guest, and converted to names at scrape time.
    """

    title = "Peers"

    def _declare(self) -> None:
        self._links = defaultdict[str, _Link](_Link)
        self._dropped = Counter[tuple[str, str]]()
        self._labels_of: LabelsOf = lambda members: dict(zip(members, members, strict=True))
        for name, text in _LINK_COUNTERS.items():
            read = partial(self._link_series, name)
            self.add("counter", f"kvorum_peer_{name}_total", text, read, PEER)
        self.add(
            "gauge",
            "kvorum_peer_connected",
            "1 while this node's connection to the peer is up. 0 if the peer is unreachable or "
            "rejects this node; see the log.",
            lambda: self._link_series("up"),
            PEER,
        )
        self.add(
            "counter",
            "kvorum_peer_dropped_messages_total",
            "Raft messages to the peer that were dropped; Raft resends what is needed. "
            "disconnected is normal while a peer is down. queue-full means that it reads too "
            "slowly.",
            self._drop_series,
            Label("peer", f"{PEER.values}; empty if not counted by peer"),
            Label("reason", ", ".join(f"`{name}`" for name in (*_LINK_DROPS, *_OTHER_DROPS))),
        )
        self._refused = self.counters_by(
            "kvorum_peer_refused_calls_total",
            "Calls from other nodes that were rejected or terminated; the log has details.",
            "kind",
            _REJECTION_KINDS,
        )

    def name_by(self, labels_of: LabelsOf) -> None:
        """Set the function that converts member IDs to label values."""
        self._labels_of = labels_of

    def _link_series(self, name: str) -> Series:
        labels = self._labels_of(self._links)
        return [((labels[peer],), getattr(link, name)) for peer, link in self._links.items()]

    def _drop_series(self) -> Series:
        counts = {("", reason): 0 for reason in _OTHER_DROPS}
        counts |= {(peer, reason): 0 for peer in self._links for reason in _LINK_DROPS}
        counts |= self._dropped
        labels = {"": "", **self._labels_of({peer for peer, _ in counts if peer})}
        return [((labels[peer], reason), count) for (peer, reason), count in counts.items()]

    def sent(self, peer: str, messages: int, size_bytes: int) -> None:
        link = self._links[peer]
        link.sent_messages += messages
        link.sent_bytes += size_bytes

    def received(self, peer: str, messages: int, size_bytes: int) -> None:
        link = self._links[peer]
        link.received_messages += messages
        link.received_bytes += size_bytes

    def dropped(self, peer: str, messages: int, reason: str) -> None:
        self._dropped[peer, reason] += messages

    def connected(self, peer: str, up: bool) -> None:
        link = self._links[peer]
        link.connections += up and not link.up
        link.up = up

    def dialled(self, peer: str) -> None:
        self._links[peer].dials += 1

    def removed(self, peer: str) -> None:
        """Drop the series of a removed member. Member IDs are never reused."""
        self._links.pop(peer, None)
        for key in [key for key in self._dropped if key[0] == peer]:
            del self._dropped[key]

    def rejected(self, kind: str) -> None:
        """Count an incoming call that was rejected or aborted. ``kind`` is from a fixed set."""
        self._refused.inc(kind)
