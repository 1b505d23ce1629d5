"""Elections, proposals and reads: what the driver and its helpers report."""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Literal, get_args

from msgspec import Struct

from kvorum.raft.ready import Event, EventKind
from kvorum.raft.types import NodeId, Term
from kvorum.telemetry.metrics.distribution import LATENCY_BUCKETS_S, Distribution
from kvorum.telemetry.metrics.meters import PEER, Label, SampledTopic, Series, Topic

# --- raft_metrics

BATCH_BUCKETS = (1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024)
READ_BUCKETS_S = (
    *(100e-6, 250e-6, 500e-6, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032),
    *(0.064, 0.128, 0.256, 0.512, 1.0, 2.0, 4.0),
)

FailureReason = Literal["no_leader", "overloaded", "unknown", "superseded"]
ReadFailure = Literal["no_leader", "overloaded"]

_ELECTIONS = (("pre", "timeout"), ("real", "timeout"), ("real", "transfer"))


class RaftMetrics(Topic):
    title = "Elections, writes and reads"

    def _declare(self) -> None:
        self._leader_changes = self.counter(
            "kvorum_leader_changes_total",
            "Times this node learned of a new leader, itself included. Several per hour without "
            "restarts: slow disks, overload or a bad network.",
        )
        self._elections = self.counters(
            "kvorum_elections_total",
            "Elections that this node started: pre asks whether it could win, real asks for votes. "
            "The cause is that it did not hear from a leader (timeout), or that the leader asked "
            "for it (transfer).",
            Label("kind", "`pre`, `real`"),
            Label("cause", "`timeout`, `transfer` (with `real` only)"),
            expected=_ELECTIONS,
        )
        self._declare_writes()
        self._declare_reads()

    def _declare_writes(self) -> None:
        self._committed = self.counter(
            "kvorum_proposals_committed_total",
            "Writes of this node's clients that were committed and applied.",
        )
        self._failed = self.counters_by(
            "kvorum_proposals_failed_total",
            "Writes that were not committed: refused (no_leader, overloaded), not answered in time "
            "(unknown: they may yet be committed), or replaced by another leader (superseded: the "
            "node proposes them again by itself). From this node's clients.",
            "reason",
            get_args(FailureReason),
        )
        self._batches = self.histogram(
            "kvorum_proposal_batch_commands",
            "Commands in each batch that this node proposed; a batch is one log entry. It grows "
            "with load, as more arrive during each sync of the disk; at 1024 a batch is full.",
            BATCH_BUCKETS,
        )
        self._inbox_dropped = self.counter(
            "kvorum_inbox_dropped_messages_total",
            "Raft messages from peers thrown away because the driver's inbox was full: this node "
            "is overloaded.",
        )

    def _declare_reads(self) -> None:
        self._read_batches = self.counter(
            "kvorum_read_index_batches_total",
            "Quorum rounds made for linearizable reads; one round serves many reads.",
        )
        self._read_rounds = self.histogram(
            "kvorum_read_index_duration_seconds",
            "Time from asking for a read index until leadership was confirmed, repeated attempts "
            "included. Normally one round trip to a majority; on a follower one to the leader, and "
            "with more than three voters one more.",
            READ_BUCKETS_S,
        )
        self._reads_failed = self.counters_by(
            "kvorum_reads_failed_total",
            "Linearizable reads of this node's clients that were refused: no leader was "
            "confirmed in time (no_leader), or too many wait on this node (overloaded).",
            "reason",
            get_args(ReadFailure),
        )

    def event(self, event: Event) -> None:
        """Count a campaign; other events pass."""
        if event.kind is EventKind.PRE_CAMPAIGN:
            self._elections.inc("pre", "timeout")
        elif event.kind is EventKind.CAMPAIGN:
            self._elections.inc("real", "transfer" if event.is_transfer else "timeout")

    def leader_changed(self, _term: Term, leader: NodeId | None) -> None:
        """Another leader than the last one is known now; None: none is."""
        if leader is not None:
            self._leader_changes.inc()

    def proposed(self, commands: int) -> None:
        """One batch of so many was handed to the core."""
        self._batches.observe(commands)

    def proposals_committed(self, count: int) -> None:
        self._committed.inc(count)

    def proposals_failed(self, reason: FailureReason, count: int = 1) -> None:
        self._failed.inc(reason, by=count)

    def inbox_dropped(self, messages: int) -> None:
        self._inbox_dropped.inc(messages)

    def read_index_batch(self, seconds: float) -> None:
        """Leadership was proved for one batch of reads."""
        self._read_batches.inc()
        self._read_rounds.observe(seconds)

    def reads_failed(self, reason: ReadFailure) -> None:
        self._reads_failed.inc(reason)


# --- replication_metrics:
# How quickly entries are committed and applied, and how the leader's peers keep up.

APPLY_BUCKETS_S = (
    *(10e-6, 25e-6, 50e-6, 100e-6, 250e-6, 500e-6, 0.001, 0.0025, 0.005),
    *(0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0),
)


class Follower(Struct, frozen=True):
    """A peer as its leader sees it, under the label that people know it by."""

    peer: str
    lag_entries: int
    in_flight_messages: int


class ReplicationSample(Struct, frozen=True):
    """``peers``: the label of each other member by its id. ``followers``: empty unless leader."""

    peers: Mapping[str, str]
    followers: tuple[Follower, ...]


class ReplicationMetrics(SampledTopic[ReplicationSample]):
    title = "Replication"

    def _declare(self) -> None:
        self._round_trips = defaultdict[str, Distribution](  # by member id
            partial(Distribution, LATENCY_BUCKETS_S)
        )
        self.commits = self.histogram(
            "kvorum_commit_duration_seconds",
            "On the leader, time from appending an entry until it was committed: about one sync "
            "of the log and one round trip to a majority. It grows when the network or the "
            "disks of a majority are too slow.",
            LATENCY_BUCKETS_S,
        )
        self.applies = self.histogram(
            "kvorum_apply_duration_seconds",
            "Time to apply one committed entry (a batch of commands) to the store. Everything "
            "else on the node waits for it: above 20 ms, look for large ranges, transactions or "
            "deletions.",
            APPLY_BUCKETS_S,
        )
        self.gauges(
            "kvorum_peer_match_lag_entries",
            "Entries of the leader's log that the peer has not acknowledged; on the leader only. "
            "A few under load; if it only grows, the peer is down or too slow.",
            PEER,
            lambda sample: [((one.peer,), one.lag_entries) for one in sample.followers],
        )
        self.gauges(
            "kvorum_peer_in_flight_messages",
            "Appends with entries that were sent to the peer and not answered yet; on the leader "
            "only. If there are always many, the peer's disk or the network is slow.",
            PEER,
            lambda sample: [((one.peer,), one.in_flight_messages) for one in sample.followers],
        )
        self.add(
            "histogram",
            "kvorum_peer_round_trip_seconds",
            "On the leader, time from sending an append (heartbeats included) to the peer "
            "until it was answered; an append with entries is answered when the peer's disk "
            "has them. Only one is measured at a time, and only voters are timed.",
            self._series,
            PEER,
        )

    def round_trips(self, member: str) -> Distribution:
        """Of the peer with this id, as long as it is a member."""
        return self._round_trips[member]

    def _series(self) -> Series:
        """Forgets who is no member any more: no id is ever used again."""
        if self._sample is None:
            return []
        peers = self._sample.peers
        for member in self._round_trips.keys() - peers.keys():
            del self._round_trips[member]
        return [((peers[member],), trips) for member, trips in self._round_trips.items()]


# --- node_metrics:
# Where a node stands, read when somebody scrapes: it costs nothing in between.


class NodeSample(Struct, frozen=True, kw_only=True):
    """``leader`` is a SELF_ID, "" without one; what only a leader knows is None elsewhere."""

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
    voters: int
    learners: int
    active_voters: int | None
    quorum_margin: int | None
    proposals_pending: int
    reads_pending: int
    users_mode: int


_GAUGES: dict[str, str] = {
    "term": "Current Raft term, the same on all nodes of a healthy cluster; it grows with every "
    "election.",
    "commit_index": "Index of the last log entry known to be committed. It should grow "
    "equally on all nodes; a node that falls behind is slow or cut off.",
    "applied_index": "Index of the last log entry applied to the store. Far behind "
    "kvorum_commit_index: this node is overloaded, see kvorum_apply_duration_seconds.",
    "first_index": "Index of the first log entry in memory; earlier ones are in the store.",
    "last_index": "Index of the last entry of this node's log, committed or not.",
    "log_memory_bytes": "Size of the log entries in memory. Up to 16 MiB, or 3 % of the store. "
    "While a member lags or is down, the leader keeps the entries that it lacks, back to the last "
    "snapshot and a few before it.",
    "is_leader": "1 if this node is the leader, else 0. The sum over all nodes of a healthy "
    "cluster is 1.",
    "is_learner": "1 if this node gets the log without a vote, else 0. A node that stays a "
    "learner has to be promoted, unless it is a read replica.",
    "is_read_replica": "1 if this node was started as a read replica, which stays a learner, "
    "else 0.",
    "has_leader": "1 if this node knows a leader, else 0: it can serve neither writes nor "
    "linearizable reads. 0 for more than a few seconds: check how many nodes are up and "
    "connected.",
    "is_serving": "1 if this node works; 0 after it was removed, or if its state is wrong: its log "
    "tells which.",
    "is_disk_stalled": "1 while a write to the log takes longer than an election timeout, else 0. "
    "Until the disk answers, this node can neither lead nor help to commit writes.",
    "voters": "Members that vote, as far as this node knows.",
    "learners": "Members that get the log without a vote.",
    "active_voters": "Voters that answer the leader, itself included; on the leader only. Less "
    "than kvorum_voters: one is down, cut off or not responding.",
    "quorum_margin": "Voters that answer the leader, itself included, minus the majority; while "
    "the membership changes, the smaller of both majorities' margins. On the leader only. 0: the "
    "next failure stops writes. Below 0: the leader is about to step down, or was just elected.",
    "proposals_pending": "Writes accepted from clients and not answered yet. Growth without end: "
    "no leader, no majority, or too much load.",
    "reads_pending": "Linearizable reads accepted from clients and not answered yet.",
    "users_mode": "2 if users count; 0 or 1 (users are optional): whoever reaches this node may do "
    "everything.",
}


class NodeMetrics(SampledTopic[NodeSample]):
    title = "Where the node stands"

    def _declare(self) -> None:
        self.gauges_of_fields(_GAUGES)
        self.gauges(
            "kvorum_leader",
            "1 for the leader that this node knows; no series while it knows none. Nodes that "
            "disagree for longer than an election cannot reach each other.",
            Label("leader", "`SELF_ID` of the leader"),
            lambda sample: [((sample.leader,), 1)] if sample.leader else [],
        )


# --- peer_metrics:
# Traffic between the members; fits the transport's observer.

_LINK_COUNTERS: dict[str, str] = {
    "sent_messages": "Raft messages sent to the peer.",
    "sent_bytes": "Bytes of Raft messages sent to the peer.",
    "received_messages": "Raft messages received from the peer.",
    "received_bytes": "Bytes of Raft messages received from the peer.",
    "dials": "Attempts to connect to the peer. Growth: the peer is down or cannot be reached.",
    "connections": "Connections to the peer that were established; growth means reconnects.",
}


class _Link:
    """What went to and came from one member."""

    __slots__ = (*_LINK_COUNTERS, "up")

    def __init__(self) -> None:
        self.sent_messages = self.sent_bytes = 0
        self.received_messages = self.received_bytes = 0
        self.dials = self.connections = 0
        self.up = False


_REFUSALS = (
    "`malformed`, `protocol-version`, `bad-identity`, `other-cluster`, `not-ready`, "
    "`wrong-receiver`, `stranger`, `removed`, `assigned`, `renamed`, `lost-disk`, `disowned`, "
    "`other-data`, `too-many-guests`, `other-executed-key`, `duplicate-id`, "
    "`bad-certificate`, `bad-secret`"
)
_DROPS = "`disconnected`, `queue-full`, `too-large`, `unknown-peer`, `disowned`"

LabelsOf = Callable[[Collection[str]], Mapping[str, str]]
"""The label of each member by its id, all different."""


class PeerMetrics(Topic):
    """Every method is called on the event loop, for each frame: no locks.

    Counted by the members' ids; a scrape shows what people know them by.
    """

    title = "Peers"

    def _declare(self) -> None:
        self._links = defaultdict[str, _Link](_Link)
        self._dropped = Counter[tuple[str, str]]()
        self._labels_of: LabelsOf = lambda members: dict(zip(members, members, strict=True))
        for name, text in _LINK_COUNTERS.items():
            self.add(
                "counter", f"kvorum_peer_{name}_total", text, partial(self._of_links, name), PEER
            )
        self.add(
            "gauge",
            "kvorum_peer_connected",
            "1 while this node's connection to the peer is up, else 0: the peer cannot be "
            "reached, or refuses this node; the log says why.",
            lambda: self._of_links("up"),
            PEER,
        )
        self.add(
            "counter",
            "kvorum_peer_dropped_messages_total",
            "Raft messages for the peer that were discarded; Raft repeats what matters. "
            "disconnected is normal while a peer is down; queue-full: it reads too slowly.",
            self._of_drops,
            Label("peer", f"{PEER.values}; empty if not counted by peer"),
            Label("reason", _DROPS),
        )
        self._refused = self.counters(
            "kvorum_peer_refused_calls_total",
            "Calls from other nodes that were refused or ended, by kind; the log says who and why. "
            "Growth: a node with wrong settings, or of another cluster, keeps trying.",
            Label("kind", _REFUSALS),
        )

    def name_by(self, labels_of: LabelsOf) -> None:
        """What to show instead of the members' ids."""
        self._labels_of = labels_of

    def _of_links(self, name: str) -> Series:
        labels = self._labels_of(self._links)
        return [((labels[peer],), getattr(link, name)) for peer, link in self._links.items()]

    def _of_drops(self) -> Series:
        labels = self._labels_of({peer for peer, _ in self._dropped})
        return [
            ((labels[peer], reason), messages) for (peer, reason), messages in self._dropped.items()
        ]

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

    def forgotten(self, peer: str) -> None:
        """No series outlives its member: ids are never used again."""
        self._links.pop(peer, None)
        for key in [key for key in self._dropped if key[0] == peer]:
            del self._dropped[key]

    def refused(self, kind: str) -> None:
        self._refused.inc(kind)
