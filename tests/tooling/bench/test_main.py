"""A failed benchmark step is recorded and does not stop the others."""

from collections.abc import Sequence
from pathlib import Path
from typing import cast

import pytest
from msgspec.structs import replace

from bench.__main__ import attempt, resumed
from bench.clusters.systems import Etcd, Kvorum
from bench.comparison.cluster_pair import ClusterPair, Effort, Setup
from bench.comparison.progress import Progress
from bench.load.checking import DisturbedError, WrongDataError
from bench.report.results import Row
from tests.tooling.bench.samples import RESULTS

ROW = Row("put", "anywhere", "per second", {"kvorum": [1.0]})


class Step:
    """A fake step that raises the given errors in order and then succeeds."""

    group = "put"
    title = "put: anywhere"
    setup = Setup()

    def __init__(self, *errors: Exception) -> None:
        self.errors = list(errors)

    def takes_s(self, effort: Effort) -> float:
        return 1.0

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        if self.errors:
            raise self.errors.pop(0)
        return [ROW]


@pytest.fixture
def pair(tmp_path: Path) -> ClusterPair:
    """Return a pair without clusters."""
    nobody = cast("Kvorum", None), cast("Etcd", None)
    return ClusterPair(*nobody, Effort(1, 1, 1), tmp_path, Progress(1, 1.0))


def test_a_disturbed_step_is_done_again(pair: ClusterPair) -> None:
    found = attempt(Step(DisturbedError("another leader")), pair)
    assert (found.rows, found.failure) == ([ROW], "")


@pytest.mark.parametrize(
    "error", [WrongDataError("lost"), ExceptionGroup("", [RuntimeError("503")]), TimeoutError("x")]
)
def test_wrong_data_is_a_failure_at_once(pair: ClusterPair, error: Exception) -> None:
    step = Step(error, WrongDataError("never raised"))
    found = attempt(step, pair)
    assert (found.title, found.failure) == ("put: anywhere", repr(error))
    assert len(step.errors) == 1


def test_a_run_is_resumed_only_under_the_same_conditions() -> None:
    saved, new = replace(RESULTS, done=["put"]), replace(RESULTS, began="later", rows=[])
    assert resumed(replace(saved, failures=["get: lost"]), new) == saved
    with pytest.raises(ValueError, match="it has seconds 1, but this has 2"):
        resumed(saved, replace(new, seconds=2))
