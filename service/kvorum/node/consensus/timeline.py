"""The times of recent write batches and ReadIndex rounds, which explain a slow request.

Requests carry no timestamps, because that would cost time for each of them. Instead, a request that
is logged is matched with its batch by the time at which it arrived.
"""

from collections import deque
from enum import Enum
from typing import Final, NamedTuple

BATCHES_KEPT: Final = 1024


class Path(Enum):
    """What a request waits for before it has a result."""

    LOCAL = 0
    READ = 1
    WRITE = 2


class Phases(NamedTuple):
    """Where a request spent its time. For a read, ``replicating_s`` is the ReadIndex round."""

    queued_s: float
    replicating_s: float
    applying_s: float


class Timeline:
    """The latest batches. All times are from the node's clock."""

    def __init__(self) -> None:
        self.applying_since_s = 0.0
        """When the applier started its current entry."""
        # The submission of the oldest and of the newest request, the proposal, and the commit.
        self._writes: deque[tuple[float, float, float, float]] = deque(maxlen=BATCHES_KEPT)
        self._reads: deque[tuple[float, float]] = deque(maxlen=BATCHES_KEPT)

    def batch_applied(self, first_s: float, last_s: float, proposed_s: float) -> None:
        """Record a batch, with the submission times of its first and its last write."""
        oldest_s, newest_s = (first_s, last_s) if first_s <= last_s else (last_s, first_s)
        self._writes.append((oldest_s, newest_s, proposed_s, self.applying_since_s))

    def round_confirmed(self, started_s: float, confirmed_s: float) -> None:
        self._reads.append((started_s, confirmed_s))

    def phases(self, path: Path, arrived_s: float, ready_s: float) -> Phases | None:
        """Split the time of a request, or return None if its batch is unknown."""
        if path is Path.LOCAL:
            return Phases(0.0, 0.0, ready_s - arrived_s)
        if path is Path.READ:
            if len(self._reads) == BATCHES_KEPT and self._reads[0][0] > arrived_s:
                return None
            found = next((read for read in self._reads if read[0] >= arrived_s), None)
        else:  # Later writes may overtake a costly one, but their batches are younger.
            batch = min((write for write in self._writes if write[1] >= arrived_s), default=None)
            found = None if batch is None else (batch[2], batch[3])
        if found is None:
            return None
        sent_s, done_s = found
        return Phases(sent_s - arrived_s, max(0.0, done_s - sent_s), max(0.0, ready_s - done_s))
