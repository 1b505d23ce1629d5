"""The rows of the measurements with a full store."""

from bench.comparison.full_store import (
    COMPACT,
    DELETE_ALL,
    DELETES,
    SCANS,
    Pause,
    Round,
    round_rows,
)
from bench.report.targets import ANY_SCAN, PEAK_MEMORY

USUAL = {operation: Pause(1.0, 5.0, elections=0) for operation in (*SCANS, *DELETES)}
ROUNDS = [
    Round(10.0, USUAL | {COMPACT: Pause(9.0, 5.0, elections=1)}),
    Round(11.0, USUAL | {SCANS[0]: Pause(2.0, 5.0, elections=2)}),
    Round(12.0, USUAL | {DELETE_ALL: Pause(7.0, 5.0, elections=0)}),
]
VALUES = {row.at: row.values["kvorum"] for row in round_rows({"kvorum": ROUNDS}, 1.0)}


def test_each_round_is_one_sample_of_every_row() -> None:
    assert {len(values) for values in VALUES.values()} == {3}
    assert VALUES[PEAK_MEMORY.at()] == [10, 11, 12]
    assert VALUES[DELETE_ALL.row.at()] == [1, 1, 7]
    assert VALUES["elections during these operations"] == [1, 2, 0]


def test_the_longest_scan_is_chosen_in_each_round() -> None:
    assert VALUES[ANY_SCAN.at()] == [9, 2, 1]
