"""The gate runs, records and reports the steps of a small Makefile in a temporary repository."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tools.gate import runner
from tools.gate.__main__ import exclusive, run_gate
from tools.gate.checkout import Checkout, GateError
from tools.gate.inputs import Reads
from tools.gate.requirements import programs
from tools.gate.samples import Sample
from tools.gate.steps import COMPILE, Build, Lane, Step

MAKEFILE = """\
RECORD = echo $@ $(ARGS) >>ignored/ran
first second compiled-package:
	@$(RECORD); ! test -e ignored/break-$@ || { echo it broke; exit 1; }
on-compiled: compiled-package
	@$(RECORD)
edit-and-undo:
	@cp Makefile ignored/copy; touch -t 200001010000 ignored/copy; mv ignored/copy Makefile
add-file:
	@touch new
commit:
	@git commit --quiet --allow-empty --message again
interrupt:
	@trap 'echo cleaned up >>ignored/ran; exit 0' INT; kill -INT $(GATE); \\
	while :; do sleep 0.05; done
stray:
	@setsid sh -c 'trap "" INT TERM; sleep 600 & echo $$$$ $$! >ignored/strays; kill -STOP $$$$' &
	@until test -s ignored/strays; do sleep 0.01; done
stubborn: stray
	@trap '$(ON_INTERRUPT)' INT; trap '' TERM; kill -INT $(GATE); while :; do sleep 0.05; done
"""
FIRST, SECOND = Step("first", Lane.PROCESSES), Step("second", Lane.PROCESSES)
ON_COMPILED = Step("on-compiled", Lane.PROCESSES, Build.COMPILED_PACKAGE)


class Repository:
    def __init__(self, root: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.root = root
        self.ran: list[str] = []
        self.rows: dict[str, tuple[str, str]] = {}
        """The result and the detail of each step in the last run's table."""
        self._capsys = capsys

    def git(self, *arguments: str) -> None:
        subprocess.run(["git", *arguments], cwd=self.root, check=True, capture_output=True)

    def commit_file(self, name: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        with (self.root / name).open("a") as file:
            file.write("\n")
        self.git("add", "--all")
        self.git("commit", "--message", name)

    def gate(self, *steps: Step, selected: tuple[str, ...] = ()) -> bool:
        record = self.root / "ignored/ran"
        record.write_text("")
        has_passed = run_gate(self.root, steps, selected)
        self.ran = record.read_text().splitlines()
        lines = [line for line in self._capsys.readouterr().out.splitlines() if line[:1] == "|"]
        cells = [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines[2:]]
        self.rows = {name: (result, detail) for name, _build, result, _time, detail in cells}
        return has_passed


@pytest.fixture
def repository(tmp_path, capsys, monkeypatch) -> Repository:
    monkeypatch.setattr(runner, "POLL_INTERVAL_S", 0.005)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    (tmp_path / "ignored").mkdir()
    (tmp_path / ".gitignore").write_text("ignored\n.cache\n")
    (tmp_path / "Makefile").write_text(MAKEFILE)
    repository = Repository(tmp_path, capsys)
    repository.git("init")
    repository.git("config", "user.name", "test")
    repository.git("config", "user.email", "test@localhost")
    repository.git("add", "--all")
    repository.git("commit", "--message", "first")
    return repository


@pytest.fixture
def compile_step(tmp_path_factory, monkeypatch) -> Step:
    """Return the real step, with a stand-in for the C compiler that it requires."""
    directory = tmp_path_factory.mktemp("bin")
    (directory / "cc").touch(mode=0o755)
    monkeypatch.setenv("PATH", str(directory), prepend=os.pathsep)
    return COMPILE


def test_a_failure_does_not_stop_other_steps_and_only_it_is_repeated(repository):
    (repository.root / "ignored/break-first").touch()
    assert not repository.gate(FIRST, SECOND)
    assert repository.rows["first"] == ("FAILED", "see first.log")
    assert repository.rows["second"][0] == "passed"
    assert "it broke" in Checkout(repository.root).log("first").read_text()

    (repository.root / "ignored/break-first").unlink()
    assert repository.gate(FIRST, SECOND)
    assert repository.ran == ["first"]
    assert repository.rows["first"][1].endswith("UTC, after a failure")
    assert repository.rows["second"][1].endswith("UTC")


def test_a_run_of_other_steps_still_reports_a_failure(repository):
    (repository.root / "ignored/break-first").touch()
    steps = (FIRST, SECOND, Step("third", Lane.PROCESSES))
    assert not repository.gate(*steps, selected=("first",))
    assert not repository.gate(*steps, selected=("second",))
    assert repository.rows["first"] == ("FAILED", "see first.log")
    checkout = Checkout(repository.root)
    totals = "1 passed, 1 failed (first), 1 not run (third)"
    verdict = checkout.report.read_text().splitlines()[0]
    assert verdict == f"{checkout.commit} has NOT passed the gate: {totals}"


@pytest.mark.parametrize(
    ("name", "repeated"),
    [
        ("CONTRIBUTING.md", ["first"]),
        ("service/kvorum/rest/console_files/console.js", ["first", "second"]),
        ("tests/deploy/test_chart.py", ["first"]),
        ("deploy/values.yaml", ["first", "second"]),
        ("tests/support/processes/nodes.py", ["first", "second"]),
        ("service/kvorum/page.md", ["first", "second"]),
        ("Makefile", ["first", "second"]),
    ],
)
def test_a_commit_repeats_the_steps_that_depend_on_its_files(repository, name, repeated):
    steps = FIRST, SECOND._replace(reads=Reads.DEPLOY)
    assert repository.gate(*steps)
    repository.commit_file(name)
    assert repository.gate(*steps)
    assert repository.ran == repeated


def test_a_result_of_an_earlier_commit_names_it_and_a_failure_is_not_forgotten(repository):
    (repository.root / "ignored/break-first").touch()
    assert not repository.gate(FIRST, SECOND)
    earlier = Checkout(repository.root).commit[:8]
    repository.git("commit", "--allow-empty", "--message", "second")
    assert not repository.gate(FIRST, SECOND, selected=("second",))
    assert repository.rows["first"] == ("FAILED", f"see first.log for {earlier}")
    assert repository.rows["second"][1].endswith(f"UTC for {earlier}")


def test_a_sample_shortens_its_step_and_is_reported(repository):
    assert repository.gate(FIRST._replace(sample=Sample("ARGS=few", "3 of 9 cases")), SECOND)
    assert repository.ran == ["first few", "second"]
    report = Checkout(repository.root).report.read_text()
    assert report.endswith("only a fixed sample:\n\n- first: 3 of 9 cases\n")


def test_a_step_that_cannot_run_here_keeps_the_gate_from_passing(repository):
    impossible = FIRST._replace(requires=(programs("no-such-program"),))
    assert not repository.gate(impossible, SECOND)
    assert repository.rows["first"] == ("not run", "not on the PATH: no-such-program")
    assert repository.ran == ["second"]


def test_selected_steps_pass_the_gate_only_when_all_others_have_passed(repository):
    assert not repository.gate(FIRST, SECOND, selected=("second",))
    assert repository.rows["first"] == ("not run", "not selected")
    assert repository.gate(FIRST, SECOND, selected=("first",))


def test_each_run_that_needs_the_compiled_package_builds_it_once(repository, compile_step):
    (repository.root / "ignored/break-first").touch()
    steps = (compile_step, FIRST._replace(build=Build.COMPILED_PACKAGE), ON_COMPILED)
    assert not repository.gate(*steps)
    assert repository.ran == ["compiled-package", "first", "on-compiled"]

    (repository.root / "ignored/break-first").unlink()
    assert repository.gate(*steps)
    assert repository.ran == ["compiled-package", "first"]

    assert repository.gate(*steps)
    assert repository.ran == []


def test_no_step_tests_a_package_that_failed_to_build(repository, compile_step):
    (repository.root / "ignored/break-compiled-package").touch()
    assert not repository.gate(compile_step, ON_COMPILED, FIRST)
    assert repository.rows["on-compiled"] == ("not run", "needs compiled-package")
    assert repository.ran == ["compiled-package", "first"]


def test_the_callers_variables_cannot_shorten_a_step(repository, monkeypatch):
    monkeypatch.setenv("ARGS", "-k nothing")
    monkeypatch.setenv("MAKEFLAGS", "--dry-run")
    assert repository.gate(FIRST)
    assert repository.ran == ["first"]


@pytest.mark.parametrize(
    ("target", "changed"), [("edit-and-undo", "Makefile"), ("add-file", "new"), ("commit", "HEAD")]
)
def test_a_change_during_the_run_stops_it_and_records_nothing(repository, target, changed):
    assert not repository.gate(Step(target, Lane.PROCESSES), FIRST)
    assert set(repository.rows.values()) == {("not run", f"{changed} changed during the run")}
    assert repository.ran == []
    assert list(repository.root.glob(".cache/gate/*/*.passed")) == []


def test_an_interrupted_step_cleans_up_and_is_not_recorded(repository):
    interrupt = Step("interrupt", Lane.PROCESSES, variables=(f"GATE={os.getpid()}",))
    assert not repository.gate(FIRST, interrupt, SECOND)
    assert repository.ran == ["first", "cleaned up"]
    assert repository.rows["interrupt"] == repository.rows["second"] == ("not run", "interrupted")
    assert list(Checkout(repository.root).recorded_results([FIRST, interrupt])) == ["first"]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux lets a process adopt orphans")
@pytest.mark.parametrize(
    ("target", "on_interrupt", "grace_s"),
    [
        pytest.param("stray", "", 3600, id="passed"),
        pytest.param("stubborn", "exit", 0.1, id="interrupted"),
        pytest.param("stubborn", "", 0.1, id="interrupt ignored"),
        pytest.param("stubborn", "kill -INT $(GATE)", 3600, id="interrupted twice"),
    ],
)
def test_no_process_outlives_its_step(repository, monkeypatch, target, on_interrupt, grace_s):
    monkeypatch.setattr(runner, "GRACE_S", grace_s)
    variables = f"GATE={os.getpid()}", f"ON_INTERRUPT={on_interrupt}"
    assert repository.gate(Step(target, Lane.PROCESSES, variables=variables)) == (target == "stray")
    strays = (repository.root / "ignored/strays").read_text().split()
    assert [Path("/proc", process).exists() for process in strays] == [False, False]


@pytest.mark.parametrize("name", ["Makefile", "untracked"])
def test_uncommitted_changes_are_rejected(repository, name):
    (repository.root / name).write_text("")
    with pytest.raises(GateError, match=f"changes to {name}$"):
        repository.gate(FIRST)


def test_an_unknown_step_is_rejected(repository):
    with pytest.raises(GateError, match="'third'"):
        repository.gate(FIRST, selected=("third",))


def test_a_second_gate_in_the_checkout_is_rejected(repository):
    with exclusive(Checkout(repository.root)), pytest.raises(GateError, match="another gate"):
        repository.gate(FIRST)
