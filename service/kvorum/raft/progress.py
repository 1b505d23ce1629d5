"""The leader's view of one follower: how much of the log it has, and what may be sent to it.

A follower is in one of three states:

* Probe: the leader does not know where the logs match. It sends one AppendEntries and waits for
  a response to it or to a later heartbeat. Success leads to Replicate.
* Replicate: the logs match up to ``match``. The leader pipelines entries without waiting for
  responses (§10.2.2), up to a limit on messages and bytes. A rejection leads back to Probe.
* Snapshot: the entries that the follower needs have been compacted. The leader sends a snapshot,
  one chunk at a time (§5.1). Its acknowledgement leads to Replicate.
"""

from collections import deque
from enum import StrEnum

from kvorum.raft.messages import Snapshot
from kvorum.raft.types import EntryId, Index

CONTRADICTIONS_MAX = 3
"""After this many rejections below ``match``, a follower is presumed to have lost its log."""
CHUNK_PARTS_MAX = 16
"""The largest chunk, in multiples of the smallest. This is 4 MiB, a quarter of the message limit.
"""


class ProgressState(StrEnum):
    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


class Progress:
    """A follower's replication state. ``match`` and ``next`` are matchIndex and nextIndex."""

    __slots__ = (
        "_contradictions",
        "_expected",
        "_expected_next",
        "_inflight",
        "_inflight_bytes",
        "_inflight_bytes_max",
        "_inflight_max",
        "awaits",
        "chunk_offset",
        "chunk_parts",
        "chunk_ticks",
        "commit_sent",
        "due",
        "has_responded",
        "is_resent",
        "match",
        "next",
        "recent_active",
        "reported_sent",
        "round_acked",
        "round_sent",
        "round_trip_s",
        "silent_ticks",
        "snapshot",
        "state",
        "waiting",
    )

    def __init__(self, next_index: Index, *, inflight_max: int, inflight_bytes_max: int) -> None:
        self.match = Index(0)
        self.next = next_index
        self.state = ProgressState.PROBE
        self.waiting = False  # a probe is in flight
        self.due = True  # the next flush must send a message, even without entries
        self.recent_active = True  # has responded since the last quorum check (§6.2)
        self.has_responded = False  # has responded in this term
        self.silent_ticks = 0  # since its last response, or since tracking started
        self.round_trip_s = 0.0  # a moving average, which the node measures for voters
        self.commit_sent = Index(0)  # the commit index in the last message
        self.reported_sent = Index(0)  # the leader's durable index in the last message
        self.awaits = Index(0)  # the follower is notified of every commit up to this index
        self.round_sent = 0  # ReadIndex rounds (§6.4)
        self.round_acked = 0
        self.snapshot: Snapshot | None = None  # the snapshot that is being sent
        self.chunk_offset = 0  # the offset of the chunk in flight
        self.chunk_ticks = 0  # the age of that chunk
        self.is_resent = False  # that chunk was resent after a timeout
        self.chunk_parts = 1  # the chunk size, in multiples of the minimum
        self._contradictions = 0  # since its last acknowledgement
        self._expected = self._expected_next = Index(next_index - 1)  # see expect()
        self._inflight: deque[tuple[Index, int]] = deque()  # last index and bytes of each append
        self._inflight_bytes = 0
        self._inflight_max = inflight_max
        self._inflight_bytes_max = inflight_bytes_max

    # --- Liveness ---------------------------------------------------------------------

    def mark_active(self) -> None:
        """Record a response from the follower in the current term."""
        self.recent_active = True
        self.has_responded = True
        self.silent_ticks = 0

    def is_active(self, timeout_ticks: int) -> bool:
        """Return whether the follower has responded within the last ``timeout_ticks`` ticks."""
        return self.has_responded and self.silent_ticks < timeout_ticks

    # --- Entries ----------------------------------------------------------------------

    def expect(self, last_index: Index) -> None:
        """Record the leader's last index as a target for measuring this follower's lag.

        It takes effect at the next call, so that the follower has time to reach it.
        """
        self._expected, self._expected_next = self._expected_next, last_index

    @property
    def lag(self) -> int:
        """The number of entries that the follower has had time to acknowledge, but has not.

        This decides whether a learner has caught up (§4.2.1). The leader's last index would be the
        wrong reference: under constant writes, a distant follower never reaches it.
        """
        return max(self._expected - self.match, 0)

    @property
    def inflight(self) -> int:
        """The number of unacknowledged AppendEntries messages, excluding probes and heartbeats."""
        return len(self._inflight)

    def may_send_entries(self) -> bool:
        """Return whether flow control allows another AppendEntries with entries."""
        if self.state is not ProgressState.REPLICATE:
            return self.state is ProgressState.PROBE and not self.waiting
        return (
            len(self._inflight) < self._inflight_max
            and self._inflight_bytes < self._inflight_bytes_max
        )

    def sent(self, last: Index, size_bytes: int) -> None:
        """Record that entries up to index ``last`` were sent to this follower."""
        assert self.may_send_entries(), "flow control must allow the message"
        if self.state is ProgressState.PROBE:
            self.waiting = True
            return
        self.next = Index(last + 1)
        self._inflight.append((last, size_bytes))
        self._inflight_bytes += size_bytes

    def accepted(self, match: Index) -> bool:
        """Record that the follower has the log up to ``match``; return whether that is progress."""
        while self._inflight and self._inflight[0][0] <= match:
            self._inflight_bytes -= self._inflight.popleft()[1]
        if self.next <= match:
            self.next = Index(match + 1)
        self.state = ProgressState.REPLICATE
        self.snapshot = None
        self.waiting = False
        self._contradictions = 0
        if match <= self.match:
            return False
        self.match = match
        return True

    def is_stale_rejection(self, rejected: Index) -> bool:
        """Return whether a follower's rejection of AppendEntries at ``rejected`` is outdated."""
        if self.state is ProgressState.SNAPSHOT:
            return True  # Heartbeats in this state cannot be rejected.
        if self.state is ProgressState.PROBE:
            return rejected != self.next - 1
        return rejected <= self.match or rejected >= self.next

    def rejected(self, next_index: Index) -> None:
        """After a rejected AppendEntries, go back to probing the follower's log at ``next_index``.

        The next index never drops below the acknowledged entries.
        """
        self.next = max(Index(self.match + 1), next_index)
        self.state = ProgressState.PROBE
        self.waiting = False
        self._reset_inflight()

    def _reset_inflight(self) -> None:
        self._inflight.clear()
        self._inflight_bytes = 0

    def is_below_acknowledged(self, conflict: EntryId) -> bool:
        """Count a rejected AppendEntries; return whether the follower lost acknowledged entries.

        One rejection that puts the end of the follower's log below ``match`` may just be delayed.
        Several of them without an acknowledgement in between mean that its disk was lost or
        replaced.
        """
        if not conflict.term and conflict.index <= self.match:
            self._contradictions += 1
        return self._contradictions >= CONTRADICTIONS_MAX

    def reset_match(self) -> None:
        """Discard the follower's acknowledgements, so that it is sent the whole log again."""
        self.match = Index(0)
        self._contradictions = 0

    # --- Snapshots --------------------------------------------------------------------

    @property
    def awaits_snapshot(self) -> bool:
        """Whether the follower needs a snapshot, but no usable one has been assigned to it."""
        return self.state is ProgressState.SNAPSHOT and self.snapshot is None

    def send_snapshot(self, snapshot: Snapshot | None) -> None:
        """Start sending ``snapshot`` to this follower, or wait for one to be available if None.

        If the follower already has part of the snapshot, its first response says so.
        """
        self.state = ProgressState.SNAPSHOT
        self.snapshot = snapshot
        self.chunk_offset = self.chunk_ticks = 0
        self.is_resent, self.chunk_parts = False, 1
        self._reset_inflight()

    def chunk_acknowledged(self, offset: int) -> bool:
        """Record that the follower has ``offset`` snapshot bytes; return whether to send more.

        A response that shows no progress is ignored unless the chunk was resent. It may be a
        delayed duplicate, and each extra chunk would trigger another one. After the last chunk, the
        leader only waits for the AppendResponse.
        """
        assert self.snapshot is not None, "a snapshot must be in transfer"
        if offset <= self.chunk_offset and not self.is_resent:
            return False
        self.chunk_offset, self.chunk_ticks, self.is_resent = offset, 0, False
        return offset < self.snapshot.size_bytes

    def should_resend_chunk(self, timeout_ticks: int) -> bool:
        """Return whether the snapshot chunk in flight must be resent; if so, restart its timer.

        A chunk is resent after ``timeout_ticks``, at the minimum size, provided that the follower
        has responded to something else in the meantime.
        """
        if self.chunk_ticks < timeout_ticks or self.silent_ticks >= self.chunk_ticks:
            return False
        self.chunk_ticks, self.is_resent, self.chunk_parts = 0, True, 1
        return True

    def adjust_chunk_size(self, took_ticks: int, wanted_ticks: int) -> None:
        """Adapt the snapshot chunk size so that a round trip takes about ``wanted_ticks``.

        Heartbeats queue behind chunks, so a chunk that is too large could cause an election.
        """
        if took_ticks <= wanted_ticks:
            self.chunk_parts = min(self.chunk_parts + 1, CHUNK_PARTS_MAX)
        else:
            self.chunk_parts = max(self.chunk_parts * wanted_ticks // took_ticks, 1)
