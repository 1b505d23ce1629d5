"""Decide from a series of measurements whether a node's use of a resource keeps growing."""

from collections import Counter
from collections.abc import Sequence

from kvorum.mvcc.requests.outcomes import SEGMENT_OUTCOMES
from kvorum.mvcc.table import BLOCK_ITEMS
from kvorum.node.consensus.log_time import OUTCOMES_FACTOR
from tests.faults.soak.cluster import (
    DESCRIPTORS,
    FOLDER_BYTES,
    HISTORY_BYTES_MAX,
    OUTCOMES_COUNT_MAX,
    RESIDENT,
    SERIES,
)
from tests.faults.soak.node import BLOCKS, OUTCOMES, SNAPSHOT_ROWS

SAMPLES_MIN = 6
OBJECTS_SLACK = 20
SNAPSHOT_ROWS_MAX = 2 * BLOCK_ITEMS
"""A scrub and a snapshot can each hold one block of rows."""
FOLDER_BYTES_MIN = HISTORY_BYTES_MAX * 9 // 10
"""The size from which the folders' histories count as full. They are cut by whole revisions."""
OUTCOMES_MAX = OUTCOMES_FACTOR * OUTCOMES_COUNT_MAX + 2 * SEGMENT_OUTCOMES
"""The limit at a high request rate, plus the evicted ones in a segment that a batch overfilled."""
SLACK = {
    RESIDENT: 8192,
    BLOCKS: 3000,
    DESCRIPTORS: 2,
    SERIES: 20,
    SNAPSHOT_ROWS: SNAPSHOT_ROWS_MAX,
    FOLDER_BYTES: HISTORY_BYTES_MAX - FOLDER_BYTES_MIN,
}
"""The growth that is tolerated, however long the run is."""
_CONTAINERS = [f"objects of builtins.{name}" for name in ("dict", "list", "tuple")]
UNSETTLED_SLACK = SLACK | {BLOCKS: 10_000} | dict.fromkeys(_CONTAINERS, 200)
"""The same for a run that is too short for the histories to reach a steady state."""


def growth(samples: Sequence[Counter[str]]) -> Counter[str]:
    """Return by how much each value in the last third always exceeds that in the first third.

    Logs, histories and caches grow and shrink in cycles. A leak also raises their low points.
    """
    assert len(samples) >= SAMPLES_MIN
    third = len(samples) // 3
    first, last = samples[:third], samples[-third:]
    rises = {
        name: min(each[name] for each in last) - max(each[name] for each in first)
        for name in last[-1].keys() - {OUTCOMES}
    }
    return +Counter(rises)


def has_full_folders(sample: Counter[str]) -> bool:
    """Return whether the folders' histories are at their limit, so that they should not grow."""
    return FOLDER_BYTES_MIN <= sample[FOLDER_BYTES] <= HISTORY_BYTES_MAX


def leaks(samples: Sequence[Counter[str]], *, is_settled: bool = True) -> list[str]:
    """Describe each value that has grown by more than its slack, or beyond its limit."""
    slack = SLACK if is_settled else UNSETTLED_SLACK
    found = [
        f"{name} grew by {rise}, to {samples[-1][name]}"
        for name, rise in growth(samples).most_common()
        if rise > slack.get(name, OBJECTS_SLACK)
    ]
    if (outcomes := samples[-1][OUTCOMES]) > OUTCOMES_MAX:
        found.append(f"{outcomes} {OUTCOMES} exceed their limit of {OUTCOMES_MAX}")
    return found
