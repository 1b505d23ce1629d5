"""Result tables, the generated document, the chart and the progress display."""

from itertools import groupby
from pathlib import Path

import pytest
from msgspec.structs import replace

from bench.__main__ import DOCUMENT, IMAGES, REPORT
from bench.go_client import GoClient
from bench.plan import full_plan
from bench.plots import draw
from bench.progress import Progress
from bench.results import Results, Row, from_json, to_json, updated
from bench.tables import (
    BEGIN,
    END,
    PICTURE,
    SUMMARY_ROWS,
    for_document,
    for_report,
    for_terminal,
    name_of,
    number,
    replace_figures,
    spread,
)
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


@pytest.mark.parametrize(
    ("value", "shown"),
    [(12345.6, "12,346"), (99.96, "100.0"), (1.234, "1.23"), (0.05123, "0.0512")],
)
def test_numbers_have_three_digits_or_more(value: float, shown: str) -> None:
    assert number(value) == shown


def test_a_spread_of_one_is_the_value() -> None:
    assert spread([3.0]) == "3"
    assert spread([3.0, 1.0, 2.0]) == "2 (1–3)"


def test_a_terminal_shows_medians_ratios_and_verdicts() -> None:
    shown = for_terminal(FULL)
    assert "8,500 (8,000–9,000)" in shown
    assert "2.50 (2.00–3.00)" in shown
    assert "… etcd gRPC" in shown
    assert "Go client: put, 64 clients: rate  " in shown
    assert "MISSED" in shown
    assert "targets were not measured" in shown


def test_the_document_summarises_rows_measured_for_both_systems() -> None:
    written = for_document(FULL)
    assert (
        "| Go client: put, 64 clients | per second | 8,500 | 3,500 | 2.50 (2.00–3.00) |" in written
    )
    assert "pause of writes" not in written


def test_the_report_has_results_and_no_targets() -> None:
    written = for_report(FULL)
    assert "| Go client: put, 64 clients: rate | 2.50 × | 2.00–3.00 |" in written
    assert "MISSED" not in written
    assert "not measured" not in written


def test_what_failed_stands_last() -> None:
    failed = replace(RESULTS, failures=["put: 1 connection: lost"])
    assert for_terminal(failed).endswith("FAILED: put: 1 connection: lost")


def test_the_quick_form_says_so() -> None:
    assert "quick form" in for_terminal(RESULTS)
    assert "quick form" not in for_terminal(FULL)


def test_a_markdown_table_has_as_many_cells_in_every_line() -> None:
    lines = [line for line in for_report(FULL).splitlines() if line.startswith("|")]
    assert [cells for cells, _ in groupby(line.count("|") for line in lines)] == [4, 8, 6]


def test_only_what_stands_between_the_markers_is_replaced() -> None:
    document = f"before\n{BEGIN}\nold\n{END}\nafter\n"
    written = replace_figures(document, FULL)
    assert written.startswith("before\n")
    assert written.endswith(f"{END}\nafter\n")
    assert "old" not in written
    assert replace_figures(written, FULL) == written


def test_a_document_without_markers_is_rejected() -> None:
    with pytest.raises(ValueError, match="figures: begin"):
        replace_figures("nothing", FULL)


def test_the_published_pages_can_take_new_figures() -> None:
    text = DOCUMENT.read_text(encoding="utf-8")
    assert replace_figures(text, FULL) != text
    assert (IMAGES / f"{PICTURE}.svg").exists()


def test_every_summary_row_names_a_published_or_planned_load() -> None:
    report = REPORT.read_text(encoding="utf-8")
    planned = {(step.load, step.at) for step in full_plan() if isinstance(step, GoClient)}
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


@pytest.mark.parametrize("results", [FULL, replace(FULL, rows=[])], ids=["some", "none"])
def test_a_run_is_drawn(tmp_path: Path, results: Results) -> None:
    paths = draw(results, tmp_path / "run.of.today")
    assert [path.name for path in paths] == ["run.of.today.png", "run.of.today.svg"]
    assert paths[0].read_bytes().startswith(b"\x89PNG")


def test_progress_counts_steps_and_time(capsys: pytest.CaptureFixture[str]) -> None:
    progress = Progress(2, 125.0)
    progress.step("put")
    progress.over(65.0)
    progress.step("get")
    told = capsys.readouterr().err
    assert "[1/2, 2:05 min to go] put" in told
    assert "[2/2, 1:00 min to go] get" in told
