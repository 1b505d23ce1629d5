"""What a benchmark run publishes."""

import pytest
from msgspec.structs import replace

from bench.__main__ import DOCUMENT, REPORT
from bench.go_client import GoClient
from bench.plan import full_plan
from bench.results import Results, Row, from_json, to_json, updated
from bench.tables import SUMMARY_ROWS, for_document, for_report, name_of, replace_figures
from bench.targets import FULL_STORE, FULL_STORE_RATIOS
from tests.tooling.bench.samples import RESULTS

RIVALS = {"kvorum": [8000.0, 9000.0], "etcd": [4000.0, 3000.0], "etcd gRPC": [4000.0, 6000.0]}
FULL = replace(
    RESULTS,
    is_quick=False,
    rows=[
        Row("Go client: put", "64 clients", "per second", RIVALS),
        Row("pause of writes", "kill -9 of the leader, 3 nodes", "s", {"kvorum": [0.9, 1.1]}),
    ],
)


def test_the_document_summarises_rows_measured_for_both_systems() -> None:
    written = for_document(FULL)
    assert (
        "| Go client: put, 64 clients | per second | 8,500 | 3,500 | 2.50 (2.00–3.00) |" in written
    )
    assert "pause of writes" not in written


def test_the_published_pages_can_take_new_figures() -> None:
    text = DOCUMENT.read_text(encoding="utf-8")
    assert replace_figures(text, FULL) != text
    assert REPORT.with_suffix(".svg").exists()


def test_every_summary_row_names_a_published_or_planned_load() -> None:
    report = REPORT.read_text(encoding="utf-8")
    planned = {(step.load, step.at) for step in full_plan() if isinstance(step, GoClient)}
    planned |= {(FULL_STORE, row.at()) for row, _, _ in FULL_STORE_RATIOS}
    for load, at, measure in SUMMARY_ROWS:
        assert (load, at) in planned or f"| {name_of(Row(load, at, measure, {}))} |" in report


def test_a_partial_run_keeps_the_other_rows_under_their_own_commit() -> None:
    def run_of(commit: str, *variants: str) -> Results:
        rows = [Row("Go client: put", at, "per second", RIVALS) for at in variants]
        return replace(FULL, commit=commit, rows=rows)

    first = updated(run_of("old", "1 client", "64 clients"), run_of("new", "64 clients"))
    assert first.earlier == [run_of("old", "1 client")]
    assert from_json(to_json(first)) == first
    for page in (for_document(first), for_report(first)):
        new, old = page.split("commit old")
        assert ("64 clients" in new, "1 client" in new) == (True, False)
        assert ("64 clients" in old, "1 client" in old) == (False, True)
    assert updated(first, run_of("newest", "1 client")).earlier == [run_of("new", "64 clients")]


def test_a_run_with_failures_is_not_published() -> None:
    with pytest.raises(ValueError, match="put: lost"):
        updated(FULL, replace(FULL, failures=["put: lost"]))
