"""The commit under test, its logs, and the records that are valid for its files."""

import json
import subprocess
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path

from tools.gate.inputs import fingerprint
from tools.gate.schedule import Outcome, Result
from tools.gate.steps import Step


class GateError(Exception):
    """The gate cannot start. The message says why, and what to do."""


class Checkout:
    """A Git checkout without uncommitted changes. The constructor raises GateError for others."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.commit = self._head()
        self._times = self._modification_times()
        if files := ", ".join(self._uncommitted_files()):
            raise GateError(f"the gate tests a commit; commit or stash the changes to {files}")
        self.cache = root / ".cache" / "gate"
        self.directory = self.cache / self.commit
        self.report = self.directory / "report.md"
        self.directory.mkdir(parents=True, exist_ok=True)
        self._records = self.cache / "records"
        self._records.mkdir(exist_ok=True)
        self.commit_time = self._git("show", "--no-show-signature", "-s", "--format=%ct")
        listing = self._git("ls-tree", "-r", "-z", self.commit).split("\0")
        entries = (entry.split("\t", 1) for entry in listing if entry)
        self._files = {name: content for content, name in entries}

    def first_change(self) -> str | None:
        """Return "HEAD" or the name of a file that has changed, even if the edit was undone."""
        if self._head() != self.commit:
            return "HEAD"
        touched = {name for name, _ in self._modification_times().items() ^ self._times.items()}
        return min(touched.union(self._uncommitted_files()), default=None)

    def log(self, step: str) -> Path:
        return self.directory / f"{step}.log"

    def record(self, step: Step, outcome: Outcome, duration_s: float) -> None:
        """Record a pass or a failure. A pass does not remove the record of an earlier failure."""
        at = f"{datetime.now(UTC):%Y-%m-%d %H:%M} UTC"
        record = {"at": at, "commit": self.commit, "duration_s": duration_s}
        file = self._record_file(step, outcome)
        partial = file.with_suffix(".partial")
        partial.write_text(json.dumps(record), encoding="utf-8")
        partial.replace(file)

    def recorded_results(self, steps: Iterable[Step]) -> dict[str, Result]:
        """Return the result of each step that has run with the files that it now depends on."""
        return {step.name: result for step in steps if (result := self._recorded_result(step))}

    def _recorded_result(self, step: Step) -> Result | None:
        has_passed = self._record_file(step, Outcome.PASSED).exists()
        has_failed = self._record_file(step, Outcome.FAILED).exists()
        if not (has_passed or has_failed):
            return None
        outcome = Outcome.PASSED if has_passed else Outcome.FAILED
        record = json.loads(self._record_file(step, outcome).read_text(encoding="utf-8"))
        detail = f"recorded {record['at']}" if has_passed else f"see {step.name}.log"
        if record["commit"] != self.commit:
            detail += f" for {record['commit'][:8]}"
        if has_passed and has_failed:
            detail += ", after a failure"
        return Result(outcome, detail, record["duration_s"])

    def _record_file(self, step: Step, outcome: Outcome) -> Path:
        inputs = fingerprint(self._files, step.reads)
        return self._records / f"{step.name}.{inputs}.{outcome.name.lower()}"

    def _head(self) -> str:
        return self._git("rev-parse", "HEAD")

    def _uncommitted_files(self) -> list[str]:
        lines = self._git("status", "--porcelain", "--untracked-files=normal").splitlines()
        return [line[3:] for line in lines]  # Each line starts with two status letters and a space.

    def _modification_times(self) -> dict[str, int]:
        files = {name: self.root / name for name in self._git("ls-files", "-z").split("\0") if name}
        return {name: file.stat().st_mtime_ns for name, file in files.items() if file.exists()}

    def _git(self, *arguments: str) -> str:
        command = ["git", *arguments]
        done = subprocess.run(command, cwd=self.root, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise GateError(f"the gate needs a Git checkout: {done.stderr.strip()}")
        return done.stdout.rstrip()
