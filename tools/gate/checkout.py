"""The commit under test, and the records and logs that belong to it."""

import json
import subprocess
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

from tools.gate.schedule import Outcome, Result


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

    def first_change(self) -> str | None:
        """Return "HEAD" or the name of a file that has changed, even if the edit was undone."""
        if self._head() != self.commit:
            return "HEAD"
        touched = {name for name, _ in self._modification_times().items() ^ self._times.items()}
        return min(touched.union(self._uncommitted_files()), default=None)

    def log(self, step: str) -> Path:
        return self.directory / f"{step}.log"

    def record(self, step: str, outcome: Outcome, duration_s: float) -> None:
        """Record a pass or a failure. A pass does not remove the record of an earlier failure."""
        record = {"at": f"{datetime.now(UTC):%Y-%m-%d %H:%M} UTC", "duration_s": duration_s}
        partial = self.directory / f"{step}.partial"
        partial.write_text(json.dumps(record), encoding="utf-8")
        partial.replace(self.directory / f"{step}.{outcome.name.lower()}")

    def recorded_results(self) -> dict[str, Result]:
        """Return the result of each step that has passed or failed on this commit."""
        results = {}
        for step, _at, duration_s in self._records(Outcome.FAILED):
            results[step] = Result(Outcome.FAILED, f"see {step}.log", duration_s)
        for step, at, duration_s in self._records(Outcome.PASSED):
            detail = f"recorded {at}, after a failure" if step in results else f"recorded {at}"
            results[step] = Result(Outcome.PASSED, detail, duration_s)
        return results

    def _records(self, outcome: Outcome) -> Iterator[tuple[str, str, float]]:
        for file in self.directory.glob(f"*.{outcome.name.lower()}"):
            record = json.loads(file.read_text(encoding="utf-8"))
            yield file.stem, record["at"], record["duration_s"]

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
