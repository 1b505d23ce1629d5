"""What a benchmark run publishes."""

import pytest
from msgspec.structs import replace

from bench.__main__ import DOCUMENT, REPORT
from bench.comparison.go_client import GoClient
from bench.comparison.plan import TABLE, table_plan
from bench.report.results import SAMPLES_MIN, Results, Row, from_json, to_json, updated
from bench.report.tables import SUMMARY_ROWS, for_document, for_report, name_of, replace_figures
from bench.report.targets import FULL_STORE, FULL_STORE_RATIOS
from tests.tooling.bench.samples import RESULTS

RIVALS = {
    "kvorum": [8000.0, 9000.0, 8500.0, 8500.0, 8500.0],
    "etcd": [4000.0, 3000.0, 3400.0, 3400.0, 3400.0],
}
FOUR_SAMPLES = RIVALS | {"etcd": RIVALS["etcd"][:4]}
TABLE_ROWS = [Row(load, at, measure, RIVALS) for load, at, measure in SUMMARY_ROWS]
HTTP_PUT = Row("put", "64 connections", "per second", RIVALS)


def run_of(commit: str, *rows: Row) -> Results:
    return replace(RESULTS, commit=commit, is_quick=False, rounds=5, rows=list(rows))


FULL = run_of("old", *TABLE_ROWS)


def test_the_document_shows_medians_and_the_range_of_the_ratio() -> None:
    written = for_document(FULL)
    assert (
        "| Go client: put, 64 clients | per second | 8,500 | 3,400 | 2.50 (2.00–3.00) |" in written
    )
    assert "a quarter of a core per node | CPU µs per handover | 8,500 |" in written


def test_the_published_pages_can_take_new_figures() -> None:
    text = DOCUMENT.read_text(encoding="utf-8")
    assert replace_figures(text, FULL) != text
    assert REPORT.with_suffix(".svg").exists()


def test_every_summary_row_names_a_published_or_planned_load() -> None:
    report = REPORT.read_text(encoding="utf-8")
    planned = {(step.load, step.at) for step in table_plan() if isinstance(step, GoClient)}
    planned |= {(FULL_STORE, row.at()) for row, _, _ in FULL_STORE_RATIOS}
    for load, at, measure in SUMMARY_ROWS:
        assert (load, at) in planned or f"| {name_of(Row(load, at, measure, {}))} |" in report
    assert min(TABLE.rounds, TABLE.trials) >= SAMPLES_MIN


@pytest.mark.parametrize("last", [[], [replace(TABLE_ROWS[-1], values=FOUR_SAMPLES)]])
def test_the_document_needs_five_samples_of_every_row(last: list[Row]) -> None:
    with pytest.raises(ValueError, match="missing for: pause of writes"):
        for_document(run_of("new", *TABLE_ROWS[:-1], *last))


def test_the_document_does_not_mix_runs() -> None:
    with pytest.raises(ValueError, match="from one run"):
        for_document(updated(FULL, run_of("new", TABLE_ROWS[0])))


def test_a_run_of_other_loads_keeps_the_table_under_its_own_commit() -> None:
    both = updated(FULL, run_of("new", HTTP_PUT))
    assert both.earlier == [FULL]
    assert from_json(to_json(both)) == both
    assert for_document(both) == for_document(FULL)
    new, old = for_report(both).split("commit old")
    assert ("64 connections" in new, "Go client" in new) == (True, False)
    assert ("64 connections" in old, "Go client" in old) == (False, True)
    assert updated(both, run_of("newest", *TABLE_ROWS)).earlier == [run_of("new", HTTP_PUT)]


def test_rows_with_fewer_than_five_samples_are_not_published() -> None:
    few = replace(HTTP_PUT, values=FOUR_SAMPLES)
    assert updated(run_of("older", few), FULL) == FULL
    assert updated(FULL, run_of("old", *TABLE_ROWS, few)) == FULL


@pytest.mark.parametrize(
    ("run", "reason"),
    [
        (replace(FULL, failures=["put: lost"]), "put: lost"),
        (replace(FULL, rounds=4), "at least 5 rounds"),
        (replace(FULL, scale=0.5), "at full scale"),
    ],
)
def test_a_failed_or_reduced_run_is_not_published(run: Results, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        updated(FULL, run)
