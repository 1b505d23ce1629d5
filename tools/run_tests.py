"""Run one or more test tiers in parallel pytest processes.

Every test belongs to exactly one tier: the one named by its marker (``long``, ``deploy`` or
``system``), or else the tier of its folder. ``tests/conftest.py`` applies this rule for
``pytest --tier``.

The selected tests are split into jobs by folder and run by four workers. Tests on the real clock
mostly wait but have deadlines to meet, so they run first, three jobs at a time and at normal
priority. Jobs that only compute use their idle time at a lower priority, and keep all cores busy
at the end. The unit tier alone has no such deadlines, so all its jobs run at normal priority, where
other programs cannot starve them.

pytest-xdist has no such priorities, and each of its workers would import every test file and keep
its own copy of every shared node running.

The summary lists when each job started, its wall and CPU time, and its slowest tests. It ends with
the failed tests, and with the stacks of any job whose interpreter has crashed.

With pytest arguments, a single pytest process runs instead.
"""

import argparse
import os
import re
import subprocess
import sys
import threading
import time
from collections import Counter, deque
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent

TIER_MARKERS = ("long", "deploy", "system")
"""If a test has several of these markers, the first one decides."""
TIERS = (*TIER_MARKERS, "unit")
FOLDER_TIERS = {
    "tests": "system",
    "tests/properties": "unit",
    "tests/integration/smoke": "unit",
    "tests/unit": "unit",
    "tests/tooling": "unit",
    "tests/tooling/bench": "system",
    "tests/faults/chaos": "deploy",
    "tests/deploy": "deploy",
    "tests/integration/console": "deploy",
}
"""The innermost folder decides."""

# Each tuple is one job. Short ones come last, so that no core is idle at the end. A test belongs to
# the job with its innermost folder. A folder whose tests share nodes has a job of its own, because
# even idle nodes use CPU time until their job ends.
WAITING_JOBS = (
    # Both mount file systems and would see each other's.
    ("tests/faults/chaos", "tests/deploy/pods"),
    # These two use little CPU time, so they run beside the chaos tests.
    ("tests/integration/cli/rollouts",),
    ("tests/integration/app",),
    ("tests/integration/console",),
    ("tests/integration/cli",),
    ("tests/integration/e2e", "tests/compat/released"),  # Both need the ports of 1.env to 5.env.
    ("tests/integration/client",),
    ("tests/integration",),
    ("tests/integration/cli/backups",),
    ("tests/compat/etcd", "tests/faults/soak"),
    ("tests/deploy/live",),
    ("tests/unit/client",),
    ("tests/unit/client/coordination", "tests/integration/smoke"),
)
COMPUTE_JOBS = (
    ("tests/deploy",),
    ("tests/deploy/chart",),
    ("tests/unit/cli", "tests/unit/app"),
    ("tests/unit",),
    ("tests/unit/mvcc", "tests/unit/net"),
    ("tests/unit/node", "tests/unit/raft"),
    ("tests/unit/rest", "tests/unit/storage"),
    ("tests",),
)
VIRTUAL_TIME_JOBS = (
    ("tests/faults/simulation",),
    ("tests/integration/etcd", "tests/integration/node"),
    ("tests/integration/client/interruptions",),
    ("tests/properties",),
)
NICENESS: dict[tuple[str, ...], int] = {
    **dict.fromkeys(WAITING_JOBS, 0),
    **dict.fromkeys(COMPUTE_JOBS, 5),
    **dict.fromkeys(VIRTUAL_TIME_JOBS, 10),
}
LONG_TIMEOUT = "--timeout=900"
"""Per-test timeout of the unit tier and of low-priority jobs, which may get little CPU time."""
UNIT_ONLY = ["--tier=unit"]

NO_TESTS_COLLECTED = 5
SLOWEST_SHOWN = 8
DURATION = re.compile(r"[\d.]+s (setup|call|teardown) +tests/")
COUNT = re.compile(r"(\d+) (passed|failed|error|skipped)")
CRASH = "Fatal Python error: "
FAILURE = re.compile(r"(FAILED|ERROR) tests/")
SUMMARY = re.compile(r"=+ .*\b(passed|failed|errors?|skipped)\b.* in [\d.]+s.*=+$")


def innermost(path: Path, folders: Iterable[str]) -> str:
    """Return the deepest of ``folders`` that contains ``path``, or else ``tests``."""
    name = path.as_posix()
    containing = (folder for folder in folders if name.startswith(f"{ROOT}/{folder}/"))
    return max(containing, key=len, default="tests")


def tier_of(file: Path, markers: Collection[str]) -> str:
    """Return the tier of a test in ``file`` that has these markers."""
    marked = (tier for tier in TIER_MARKERS if tier in markers)
    return next(marked, FOLDER_TIERS[innermost(file, FOLDER_TIERS)])


def possible_tiers(file: Path) -> set[str]:
    """Return the tiers that tests in ``file`` can be in, without importing it."""
    text = file.read_text(encoding="utf-8")
    return {tier_of(file, ()), *(tier for tier in TIER_MARKERS if f"mark.{tier}" in text)}


def files_of(tiers: Collection[str], folder: Path = ROOT / "tests") -> list[Path]:
    """Return the test files below ``folder`` that can contain tests of ``tiers``."""
    return [file for file in folder.rglob("test_*.py") if possible_tiers(file) & set(tiers)]


class Job(NamedTuple):
    """The tests of one pytest process."""

    folders: Sequence[str]
    ignored: Sequence[str]
    """Subfolders that belong to other jobs."""
    niceness: int


def plan(tiers: Collection[str]) -> list[Job]:
    """Split the test files of ``tiers`` into jobs, so that each file is in exactly one."""
    all_folders = [folder for group in NICENESS for folder in group]
    used = {innermost(file, all_folders) for file in files_of(tiers)}
    jobs = []
    for group, niceness in NICENESS.items():
        if folders := [folder for folder in group if folder in used]:
            inside = tuple(f"{folder}/" for folder in folders)
            ignored = [other for other in all_folders if other.startswith(inside)]
            jobs.append(Job(folders, ignored, niceness))
    return jobs


class Timing(NamedTuple):
    """The cost of a finished job. ``cpu_s`` includes its child processes, but not forked nodes."""

    wall_s: float
    cpu_s: float
    started_s: float
    name: str
    slowest: Sequence[str]


class Worker(threading.Thread):
    """Run jobs sequentially, prefix their output and count their results."""

    def __init__(self, name: str, options: Sequence[str], *queues: deque[Job]) -> None:
        super().__init__(name=name)
        self.counts: Counter[str] = Counter()
        self.failures: list[str] = []
        self.timings: list[Timing] = []
        self.finished = False
        self._options = options
        self._queues = queues

    def run(self) -> None:
        for queue in self._queues:
            while True:
                try:
                    job = queue.popleft()
                except IndexError:
                    break
                self._run_job(job)
        self.finished = True

    def _run_job(self, job: Job) -> None:
        command = [sys.executable, "-m", "pytest", *job.folders, *self._options, "--color=no"]
        command += [f"--ignore={folder}" for folder in job.ignored]
        command += ["-o", f"cache_dir=.pytest_cache/{self.name}"]
        command += [f"--durations={SLOWEST_SHOWN}", "--durations-min=1"]
        if self._options == UNIT_ONLY:
            command += [LONG_TIMEOUT]
        elif job.niceness:
            command = ["nice", "-n", str(job.niceness), *command, LONG_TIMEOUT]
        started_s = time.monotonic()
        known_failures = len(self.failures)
        slowest = []
        stacks: list[str] = []
        with subprocess.Popen(
            command,
            cwd=ROOT,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        ) as process:
            assert process.stdout is not None, "stdout is a pipe"
            for line in process.stdout:
                self._record(line.rstrip())
                if DURATION.match(line):
                    slowest.append(line.rstrip())
                if stacks or CRASH in line:
                    stacks.append(line.rstrip())
            _, status, usage = os.wait4(process.pid, 0)
            code = process.returncode = os.waitstatus_to_exitcode(status)
        name, wall_s = " ".join(job.folders), time.monotonic() - started_s
        cpu_s = usage.ru_utime + usage.ru_stime
        self.timings.append(Timing(wall_s, cpu_s, started_s, name, slowest))
        if code not in (0, NO_TESTS_COLLECTED) and len(self.failures) == known_failures:
            error = f"ERROR {name}: pytest exited with code {code}"
            self.failures.append("\n".join([*stacks, error]))
        self._record(f"{name}: exit code {code} after {wall_s:.0f} s ({cpu_s:.0f} s of CPU)")

    def _record(self, line: str) -> None:
        print(f"{self.name} | {line}\n", end="", flush=True)
        if FAILURE.match(line):
            self.failures.append(line)
        if SUMMARY.match(line):
            self.counts.update({outcome: int(number) for number, outcome in COUNT.findall(line)})


def print_timings(timings: Iterable[Timing], started_s: float) -> None:
    """Print the jobs, longest first. Their start is relative to ``started_s``."""
    print(f"\n{'start':>7} {'wall':>7} {'CPU':>7}  job, and its slowest tests")
    for job in sorted(timings, reverse=True):
        times_s = (job.started_s - started_s, job.wall_s, job.cpu_s)
        print(*(f"{seconds:5.0f} s" for seconds in times_s), "", job.name)
        for test in job.slowest:
            print(f"{'':27}{test}")


def run_jobs(jobs: Sequence[Job], options: Sequence[str]) -> int:
    """Run all jobs, print a summary and return the exit code."""
    started_s = time.monotonic()
    waiting, compute, virtual = (
        deque(job for job in jobs if job.niceness == niceness) for niceness in (0, 5, 10)
    )
    workers = (
        Worker("1", options, waiting, compute, virtual),
        Worker("2", options, waiting, compute, virtual),
        Worker("3", options, waiting, compute, virtual),
        Worker("4", options, virtual, compute),
    )
    try:
        for worker in workers:
            worker.start()
        for worker in workers:
            worker.join()
    finally:  # Ctrl-C reaches only the running jobs, so the workers must not start further ones.
        for queue in (waiting, compute, virtual):
            queue.clear()
    counts = sum((worker.counts for worker in workers), Counter[str]())
    failures = [line for worker in workers for line in worker.failures]
    failures += [f"ERROR worker {worker.name} crashed" for worker in workers if not worker.finished]
    used = os.times()
    cpu_s = used.children_user + used.children_system
    print_timings((timing for worker in workers for timing in worker.timings), started_s)
    print("", *failures, sep="\n")
    elapsed_s = time.monotonic() - started_s
    print(f"{elapsed_s:.0f} s ({cpu_s:.0f} s of CPU), {counts['skipped']} skipped")
    print(f"{counts['passed']} passed, {len(failures)} failed")
    return 0 if counts["passed"] and not failures else 1


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--tier", action="append", choices=TIERS, help="default: unit")
    known, arguments = parser.parse_known_args()
    tiers = known.tier or ["unit"]
    options = [f"--tier={tier}" for tier in tiers]
    if options == UNIT_ONLY:
        os.environ.setdefault("PYTHONHASHSEED", "0")
    if not arguments:
        sys.exit(run_jobs(plan(tiers), options))
    os.chdir(ROOT)
    if any(Path(argument.partition("::")[0]).exists() for argument in arguments):
        options = []  # Tests that are named by path run whatever their tier is.
    os.execv(sys.executable, (sys.executable, "-m", "pytest", *options, *arguments))  # noqa: S606 - no shell is wanted


if __name__ == "__main__":
    main()
