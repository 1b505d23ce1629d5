"""What a leader knows of one follower, and how much it may send it.

*Probe*: the follower's log end is unknown; one message, then wait for its answer
or the next heartbeat. *Replicate*: the logs agree up to ``match``; send ahead of
the answers, within bounds on messages and bytes (§10.2.1 pipelining). A refusal
returns to probe. *Snapshot*: the entries it needs are gone; it gets a snapshot, one
chunk at a time, and replication goes on behind that (§5.3).
"""

from collections import deque
from enum import StrEnum

from kvorum.raft.messages import Snapshot
from kvorum.raft.types import EntryId, Index

CONTRADICTIONS_MAX = 3
CHUNK_PARTS_MAX = 16
"""4 MiB: a quarter of what fits into a message."""


class ProgressState(StrEnum):
    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


class Progress:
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
        "round_acked",
        "round_sent",
        "silent_ticks",
        "snapshot",
        "state",
        "waiting",
    )

    def __init__(self, next_index: Index, *, inflight_max: int, inflight_bytes_max: int) -> None:
        self.match = Index(0)
        self.next = next_index
        self.state = ProgressState.PROBE
        self.waiting = False  # a probe is out
        self.due = True  # a heartbeat must go out even if there is nothing to say
        self.recent_active = True  # heard from since the last quorum check (§6.2)
        self.has_responded = False  # heard from at all
        self.silent_ticks = 0  # since it was heard, or this began
        self.commit_sent = Index(0)
        self.awaits = Index(0)  # clients there wait for this index, of a proposal or of a read
        self.round_sent = 0
        self.round_acked = 0
        self.snapshot: Snapshot | None = None  # what it is being sent
        self.chunk_offset = 0  # where the chunk begins that was asked for last
        self.chunk_ticks = 0  # and how long ago that was
        self.is_resent = False  # because no answer came
        self.chunk_parts = 1  # of the size that a chunk has at least
        self._contradictions = 0  # since its last acknowledgement
        self._expected = self._expected_next = Index(next_index - 1)  # ends of the leader's log
        self._inflight: deque[tuple[Index, int]] = deque()  # last index and bytes of each append
        self._inflight_bytes = 0
        self._inflight_max = inflight_max
        self._inflight_bytes_max = inflight_bytes_max

    # --- whether it lives --------------------------------------------------------------

    def mark_active(self) -> None:
        """It answered something in this term."""
        self.recent_active = True
        self.has_responded = True
        self.silent_ticks = 0

    def is_active(self, timeout_ticks: int) -> bool:
        return self.has_responded and self.silent_ticks < timeout_ticks

    # --- entries -----------------------------------------------------------------------

    def expect(self, last_index: Index) -> None:
        """The log ends here now; the follower should hold it up to there at the next call."""
        self._expected, self._expected_next = self._expected_next, last_index

    @property
    def lag(self) -> int:
        """Entries that it lacks although there was time to send and acknowledge them (§4.2.1).

        Under steady writes a distant follower never acknowledges the present end of the log.
        """
        return max(self._expected - self.match, 0)

    @property
    def inflight(self) -> int:
        """AppendEntries with entries that were sent and not answered yet."""
        return len(self._inflight)

    def may_send_entries(self) -> bool:
        if self.state is not ProgressState.REPLICATE:
            return self.state is ProgressState.PROBE and not self.waiting
        return (
            len(self._inflight) < self._inflight_max
            and self._inflight_bytes < self._inflight_bytes_max
        )

    def sent(self, last: Index, size_bytes: int) -> None:
        """Entries up to ``last`` left for the follower."""
        if self.state is ProgressState.PROBE:
            self.waiting = True
            return
        self.next = Index(last + 1)
        self._inflight.append((last, size_bytes))
        self._inflight_bytes += size_bytes

    def accepted(self, match: Index) -> bool:
        """The follower holds everything up to ``match``; true if that is news."""
        while self._inflight and self._inflight[0][0] <= match:
            self._inflight_bytes -= self._inflight.popleft()[1]
        self.next = max(self.next, Index(match + 1))
        self.state = ProgressState.REPLICATE
        self.snapshot = None
        self.waiting = False
        self._contradictions = 0
        if match <= self.match:
            return False
        self.match = match
        return True

    def is_stale_rejection(self, rejected: Index) -> bool:
        """A refusal that says nothing new: delayed, or overtaken by an answer."""
        if self.state is ProgressState.SNAPSHOT:
            return True  # nothing that could be refused was sent since
        if self.state is ProgressState.PROBE:
            return rejected != self.next - 1
        return rejected <= self.match or rejected >= self.next

    def rejected(self, next_index: Index) -> None:
        """Start over from ``next_index``, one message at a time."""
        self.next = max(Index(self.match + 1), next_index)
        self.state = ProgressState.PROBE
        self.waiting = False
        self._reset_inflight()

    def _reset_inflight(self) -> None:
        self._inflight.clear()
        self._inflight_bytes = 0

    def is_below_acknowledged(self, conflict: EntryId) -> bool:
        """Whether the follower insists that its log ends before what it acknowledged.

        One such refusal may be late; several without an acknowledgement between them
        say that its disk was lost or replaced.
        """
        if not conflict.term and conflict.index <= self.match:
            self._contradictions += 1
        return self._contradictions >= CONTRADICTIONS_MAX

    def reset_match(self) -> None:
        """Nothing that the follower ever acknowledged counts: it gets everything again."""
        self.match = Index(0)
        self._contradictions = 0

    # --- a snapshot ----------------------------------------------------------------------

    @property
    def awaits_snapshot(self) -> bool:
        """It needs one, and none that would do is here."""
        return self.state is ProgressState.SNAPSHOT and self.snapshot is None

    def send_snapshot(self, snapshot: Snapshot | None) -> None:
        """From its first byte on; the follower says if it has some already. None: it waits."""
        self.state = ProgressState.SNAPSHOT
        self.snapshot = snapshot
        self.chunk_offset = self.chunk_ticks = 0
        self.is_resent, self.chunk_parts = False, 1
        self._reset_inflight()

    def chunk_acknowledged(self, offset: int) -> bool:
        """The follower has that many of the snapshot; true if it should get the next ones now.

        An answer that brings nothing new counts only after an answer was missing: it may be
        late, and each chunk that one caused would cause the next. When all bytes are there,
        the acknowledgement of the last entry is what remains to come.
        """
        assert self.snapshot is not None, "asked only while one is being sent"
        if offset <= self.chunk_offset and not self.is_resent:
            return False
        self.chunk_offset, self.chunk_ticks, self.is_resent = offset, 0, False
        return offset < self.snapshot.size_bytes

    def should_resend_chunk(self, timeout_ticks: int) -> bool:
        """Whether an answer is missing although the follower was heard since."""
        if self.chunk_ticks < timeout_ticks or self.silent_ticks >= self.chunk_ticks:
            return False
        self.chunk_ticks, self.is_resent, self.chunk_parts = 0, True, 1
        return True

    def adjust_chunk_size(self, took_ticks: int, wanted_ticks: int) -> None:
        """The next chunk and its answer should take about so long: heartbeats wait behind it."""
        if took_ticks <= wanted_ticks:
            self.chunk_parts = min(self.chunk_parts + 1, CHUNK_PARTS_MAX)
        else:
            self.chunk_parts = max(self.chunk_parts * wanted_ticks // took_ticks, 1)
