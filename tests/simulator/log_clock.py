"""A check that log time never advances faster than real time.

Leases expire by the timestamps that leaders put on batches. A new leader must continue from the
last timestamp it knows: using its own clock could expire leases early. Without clock faults, two
timestamps are therefore never further apart than the times at which their batches were created.
"""

from collections.abc import Mapping, Sequence

from msgspec import Struct

from kvorum.mvcc.commands import decode_batch
from kvorum.raft.types import EntryKind, Index, Term
from tests.simulator.checks import Decision
from tests.simulator.history import WrongAnswer

CLOCK_FAULTS = frozenset({"drift", "leap"})
_ROUNDED_MS = 1.001
"""The tolerance for timestamps truncated to whole milliseconds, plus floating-point error."""


class Stamped(Struct, frozen=True):
    """A batch's index, the log time after it, and when it first appeared in any log."""

    index: Index
    time_ms: int
    born_s: float


def stamps_of(
    decided: Mapping[Index, Decision], born_s: Mapping[tuple[Index, Term], float]
) -> list[Stamped]:
    """Return the timestamps of all committed batches in log order."""
    stamps: list[Stamped] = []
    time_ms = 0
    for index in sorted(decided):
        entry = decided[index].entry
        if entry.kind is EntryKind.COMMANDS:
            time_ms = max(time_ms, decode_batch(entry.data)[0].time_ms)
            stamps.append(Stamped(index, time_ms, born_s[index, entry.term]))
    return stamps


def check_log_clock(stamps: Sequence[Stamped]) -> None:
    """Raise :class:`WrongAnswer` if log time ran too fast. Valid only without clock faults."""
    if not stamps:
        return
    slowest = stamps[0]  # The stamp that lags furthest behind real time.
    for stamp in stamps:
        passed_ms = (stamp.born_s - slowest.born_s) * 1000
        if stamp.time_ms - slowest.time_ms > passed_ms + _ROUNDED_MS:
            raise WrongAnswer(
                f"between {slowest} and {stamp} {stamp.time_ms - slowest.time_ms} ms passed in "
                f"the log, and {passed_ms:.0f} ms outside"
            )
        if stamp.time_ms - stamp.born_s * 1000 < slowest.time_ms - slowest.born_s * 1000:
            slowest = stamp
