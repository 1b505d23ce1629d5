"""The JSON model of benchmark results, and statistics over their rounds."""

from collections.abc import Sequence
from itertools import pairwise
from statistics import median
from typing import Literal

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

type Measure = Literal[
    "per second", "p50 ms", "p99 ms", "longest ms", "s", "ms", "MiB", "µs", "count"
]
SAMPLES_MIN = 5
"""A row is published only with this many values of each system."""


class Row(Struct, frozen=True):
    """One metric of one workload, with each system's values in round order."""

    load: str
    at: str
    """The variant of the workload, such as ``64 connections``."""
    measure: Measure
    values: dict[str, list[float]]

    @property
    def samples(self) -> int:
        return min(map(len, self.values.values()))


class Machine(Struct, frozen=True):
    processor: str
    cores: int
    memory_gib: float
    system: str
    python: str


class Results(Struct, frozen=True):
    """The results of a benchmark run. ``commit`` ends in ``+`` if the tree was modified."""

    began: str
    commit: str
    is_quick: bool
    rounds: int
    seconds: float
    versions: dict[str, str]
    machine: Machine
    rows: list[Row]
    failures: list[str] = field(default_factory=list)
    """The steps that failed, with their reasons."""
    done: list[str] = field(default_factory=list)
    """The titles of the steps that succeeded."""
    scale: float = 1.0
    """The fraction of their keys that the steps with a large store used."""
    earlier: list[Results] = field(default_factory=list)
    """Earlier runs, newest first, each with only the rows that no later run has measured."""

    def row(self, load: str, at: str, measure: str) -> Row | None:
        return next(
            (row for row in self.rows if (row.load, row.at, row.measure) == (load, at, measure)),
            None,
        )


def updated(published: Results, run: Results) -> Results:
    """Return ``run`` with the published rows that it did not measure, under their own runs.

    Rows with fewer than ``SAMPLES_MIN`` samples are left out. Raises ``ValueError`` if the run has
    too few rounds or keys, or if a step failed, because an old figure would then hide the failure.
    """
    if run.failures:
        raise ValueError(f"a run with failures cannot be published: {'; '.join(run.failures)}")
    if run.rounds < SAMPLES_MIN or run.scale != 1:
        raise ValueError(f"only a run of at least {SAMPLES_MIN} rounds at full scale is published")
    measured, earlier = {(row.load, row.at) for row in run.rows}, []
    for old in (published, *published.earlier):
        rows = [row for row in _well_sampled(old) if (row.load, row.at) not in measured]
        earlier.append(replace(old, rows=rows, earlier=[]))
    return replace(run, rows=_well_sampled(run), earlier=[old for old in earlier if old.rows])


def _well_sampled(run: Results) -> list[Row]:
    return [row for row in run.rows if row.samples >= SAMPLES_MIN]


class Ratio(Struct, frozen=True):
    """The median ratio between two systems, and its range over the rounds."""

    median: float
    low: float
    high: float


def ratio(ours: Sequence[float], theirs: Sequence[float]) -> Ratio | None:
    """Compare two series round by round, or by their medians if their lengths differ.

    Return None if either is empty or ``theirs`` contains a zero.
    """
    if not ours or not theirs or 0 in theirs:
        return None
    if len(ours) != len(theirs):
        found = median(ours) / median(theirs)
        return Ratio(found, found, found)
    ratios = [our / their for our, their in zip(ours, theirs, strict=True)]
    return Ratio(median(ratios), min(ratios), max(ratios))


def share(values: Sequence[float], part: float) -> float:
    """Return the nearest-rank quantile of ``values``, for ``part`` between 0 and 1."""
    assert values, "there is something to rank"
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, max(0, -int(-part * len(ordered) // 1) - 1))]


def longest_gap(at_s: Sequence[float], begin_s: float, end_s: float) -> float:
    """Return the longest interval between ``begin_s`` and ``end_s`` without a timestamp."""
    inside = sorted(moment for moment in at_s if begin_s <= moment <= end_s)
    moments = [begin_s, *inside, end_s]
    return max(after - before for before, after in pairwise(moments))


def to_json(results: Results) -> bytes:
    return msgspec.json.format(msgspec.json.encode(results), indent=1) + b"\n"


def from_json(text: bytes) -> Results:
    return msgspec.json.decode(text, type=Results)
