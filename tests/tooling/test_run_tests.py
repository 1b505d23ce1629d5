"""The test runner runs every test exactly once and reports every failure."""

import threading
from pathlib import Path

import pytest

from tools import run_tests
from tools.run_tests import ROOT, TIERS, Job, files_of, plan, run_jobs, tier_of


def contains(job: Job, file: Path) -> bool:
    def is_in(folder: str) -> bool:
        return file.is_relative_to(ROOT / folder)

    return any(map(is_in, job.folders)) and not any(map(is_in, job.ignored))


def test_the_tiers_cover_all_files() -> None:
    files = set((ROOT / "tests").rglob("test_*.py"))
    assert Path(__file__) in files
    assert set(files_of(["unit", "system", "deploy"])) == files


@pytest.mark.parametrize("tiers", [*([tier] for tier in TIERS), TIERS], ids="+".join)
def test_every_file_is_in_exactly_one_job(tiers: list[str]) -> None:
    jobs = plan(tiers)
    assert [file for file in files_of(tiers) if sum(contains(job, file) for job in jobs) != 1] == []


@pytest.mark.parametrize(
    ("file", "markers", "tier"),
    [
        ("tests/unit/new/test_a.py", ["asyncio"], "unit"),
        ("tests/unit_new/test_a.py", [], "system"),
        ("tests/integration/console/test_a.py", [], "deploy"),
        ("tests/unit/test_a.py", ["system"], "system"),
        ("tests/unit/test_a.py", ["system", "deploy"], "deploy"),
        ("tests/faults/chaos/test_a.py", ["long"], "long"),
    ],
)
def test_a_marker_overrides_the_folder(file: str, markers: list[str], tier: str) -> None:
    assert tier_of(ROOT / file, markers) == tier


@pytest.mark.system
@pytest.mark.parametrize(
    ("body", "summary", "code"),
    [
        ("pass", "1 passed, 0 failed", 0),
        ("assert False", "0 passed, 1 failed", 1),
        ("import os; os._exit(3)", "0 passed, 1 failed", 1),
    ],
    ids=["passes", "fails", "crashes"],
)
def test_the_last_line_counts_the_results(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    *,
    body: str,
    summary: str,
    code: int,
) -> None:
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests" / "test_a.py").write_text(f"def test_a(): {body}")
    monkeypatch.setattr(run_tests, "ROOT", tmp_path)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    assert run_jobs([Job(["tests"], [], niceness=0)], []) == code
    assert capsys.readouterr().out.splitlines()[-1] == summary


@pytest.mark.system
def test_the_summary_shows_where_a_job_has_crashed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests" / "test_a.py").write_text("import os\ndef test_crash(): os.abort()")
    monkeypatch.setattr(run_tests, "ROOT", tmp_path)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    assert run_jobs([Job(["tests"], [], niceness=0)], []) == 1
    summary = capsys.readouterr().out.partition("job, and its slowest tests")[2]
    assert "line 2 in test_crash" in summary
    assert "ERROR tests: pytest exited with code -6" in summary


def test_no_job_starts_after_an_interrupt(monkeypatch: pytest.MonkeyPatch) -> None:
    workers, started, interrupted = [], [], threading.Event()

    class InterruptedWorker(run_tests.Worker):
        def start(self) -> None:
            workers.append(self)
            super().start()

        def join(self) -> None:
            raise KeyboardInterrupt

        def _run_job(self, job: Job) -> None:
            started.append(job)
            interrupted.wait(60)

    monkeypatch.setattr(run_tests, "Worker", InterruptedWorker)
    with pytest.raises(KeyboardInterrupt):
        run_jobs([Job(["tests"], [], niceness=0)] * 10, [])
    interrupted.set()
    for worker in workers:
        threading.Thread.join(worker)
    assert len(started) <= len(workers)
