"""Only a tag with the gate's report on its own commit is released."""

import os
from pathlib import Path

import pytest

from tools.gate.report import report
from tools.gate.schedule import Outcome, Result
from tools.gate.steps import COMPILE, STEPS
from tools.release import build, common
from tools.release.build import NOTES, write_notes
from tools.release.common import ReleaseError, git
from tools.release.notes import GATE_REPORT
from tools.release.tag import gate_report

TAG, VERSION = "v1.2.0", "1.2.0"


@pytest.fixture
def commit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    for module in (build, common):
        monkeypatch.setattr(module, "ROOT", tmp_path)
    (tmp_path / "CHANGELOG.md").write_text(f"## [{VERSION}] - 2026-01-02\n\n- a change\n")
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    git("init", "--quiet")
    git("config", "user.name", "test")
    git("config", "user.email", "test@localhost")
    git("commit", "--allow-empty", "--message=first")
    return git("rev-parse", "HEAD")


def report_on(commit: str, **outcomes: Outcome) -> str:
    steps = [step for step in STEPS if step != COMPILE]
    return report(commit, {step: Result(outcomes.get(step.name, Outcome.PASSED)) for step in steps})


def test_the_release_has_the_report_and_names_the_steps_that_did_not_run(
    commit: str, tmp_path: Path
) -> None:
    text = report_on(commit, soak=Outcome.NOT_RUN, pods=Outcome.NOT_RUN)
    git("tag", "--message", text, TAG)
    write_notes(tmp_path, VERSION, "", registry="", tag=TAG, is_on_pypi=False)
    assert (tmp_path / GATE_REPORT).read_text() == text
    notes = (tmp_path / NOTES).read_text()
    assert f"{commit} has NOT passed the gate" in notes
    assert "2 not run (soak, pods)" in notes


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ("| soak ", "| other ", "its table lacks soak"),
        ("has NOT passed", "has passed", "does not match its table"),
        ("| not run |", "| passed  |", "does not match its table"),
    ],
)
def test_an_edited_report_is_rejected(commit: str, old: str, new: str, problem: str) -> None:
    git("tag", "--message", report_on(commit, pods=Outcome.NOT_RUN).replace(old, new), TAG)
    with pytest.raises(ReleaseError, match=problem):
        gate_report(TAG)


def test_a_failed_step_is_rejected(commit: str) -> None:
    git("tag", "--message", report_on(commit, chaos=Outcome.FAILED), TAG)
    with pytest.raises(ReleaseError, match="the gate failed in chaos"):
        gate_report(TAG)


def test_the_report_on_another_commit_is_rejected(commit: str) -> None:
    git("commit", "--allow-empty", "--message=second")
    git("tag", "--message", report_on(commit), TAG)
    with pytest.raises(ReleaseError, match="not the gate's report on this commit"):
        gate_report(TAG)


@pytest.mark.parametrize("arguments", [["other"], [TAG], ["--message=text", TAG, "HEAD^"]], ids=str)
def test_the_tag_must_be_annotated_and_on_the_current_commit(
    commit: str, arguments: list[str]
) -> None:
    git("commit", "--allow-empty", "--message=second")
    git("tag", *arguments)
    with pytest.raises(ReleaseError, match="not an annotated tag of the current commit"):
        gate_report(TAG)
