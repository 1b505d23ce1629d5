"""The rows of the pauses with a full store, and their place in the manual."""

from msgspec.structs import replace

from bench.full_store import COMPACT, SCANS, Pause, deletes, pause_rows
from bench.results import Results
from bench.tables import summary
from tests.tooling.bench.samples import RESULTS


def results_at(scale: float) -> Results:
    """Return a run in which every pause is 1 s, except during kvorum's compactions."""
    usual = {operation: [Pause(1.0, 5.0, elections=0)] for operation in (*SCANS, *deletes(1))}
    compactions = [Pause(seconds, 5.0, elections=1) for seconds in (9.0, 2.0, 0.5)]
    pauses = {"etcd": usual, "kvorum": usual | {COMPACT: compactions}}
    return replace(RESULTS, rows=list(pause_rows(pauses, scale)))


def test_the_manual_shows_the_worst_median_of_the_scans_and_each_delete() -> None:
    assert [(title.split(", ")[1], ratio) for title, *_, ratio in summary(results_at(1.0))] == [
        ("longest pause in a list", "2.00"),
        ("pause while 20,000 watched keys are deleted", "1.00"),
        ("pause while a lease with 100,000 keys is revoked", "1.00"),
        ("pause while all 400,000 keys are deleted", "1.00"),
    ]


def test_the_manual_shows_no_pause_of_a_smaller_store() -> None:
    assert list(summary(results_at(1 / 20))) == []


def test_elections_are_added_up_for_each_system() -> None:
    [row] = [row for row in results_at(1.0).rows if row.measure == "count"]
    assert row.values == {"etcd": [0], "kvorum": [3]}
