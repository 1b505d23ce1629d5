"""Run the steps of a schedule as make processes, and show their progress."""

import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from typing import NamedTuple

from tools.gate import supervisor
from tools.gate.checkout import Checkout
from tools.gate.report import duration
from tools.gate.schedule import Outcome, Result, Schedule
from tools.gate.steps import COMPILE, Build, Step

POLL_INTERVAL_S = 0.1
PROGRESS_INTERVAL_S = 60
GRACE_S = 60.0
"""How long an interrupted step may clean up before its processes are killed."""

MAKE_OPTIONS = {"MAKEFLAGS", "GNUMAKEFLAGS", "MAKELEVEL"}
PYTHON_OPTIONS = {"KVORUM_NODE_PYTHON", "PYTEST_ADDOPTS", "PYTHONOPTIMIZE", "PYTHONPATH"}
TARGET_OPTIONS = {"ARGS", "CHAOS", "COMPILED", "MUTANTS", "PART", "SECONDS", "TIME", "UPGRADE"}
RELEASE_OPTIONS = {"IMAGES", "RELEASE_TAG"}
EXPLORER_BOUNDS = {
    "CHANGES",
    "CRASHES",
    "DUPLICATES",
    "ENTRIES",
    "FORWARDS",
    "LEARNERS",
    "LED",
    "MESSAGES",
    "READS",
    "TERMS",
    "TICKS",
    "TRANSFERS",
}
IGNORED_VARIABLES = (
    MAKE_OPTIONS | PYTHON_OPTIONS | TARGET_OPTIONS | RELEASE_OPTIONS | EXPLORER_BOUNDS
)
"""Variables that would shorten a step or change what it tests, while it still counts as passed."""


def say(text: str) -> None:
    print(f"gate: {time.strftime('%H:%M:%S')}  {text}", flush=True)


class Job(NamedTuple):
    """A running step."""

    step: Step
    process: subprocess.Popen[bytes]
    started_s: float

    @property
    def elapsed_s(self) -> float:
        return time.monotonic() - self.started_s


class Runner:
    """Starts the steps that the schedule selects, and reports their results to it."""

    def __init__(self, checkout: Checkout, schedule: Schedule) -> None:
        self._checkout = checkout
        self._schedule = schedule
        self._jobs: list[Job] = []
        self._interrupts = 0

    def interrupt(self) -> None:
        """Ask the running steps to clean up and exit, or kill them on the second call.

        A signal handler may call this.
        """
        self._interrupts += 1

    def run(self) -> None:
        """Return when no step remains. If this raises, it interrupts the running steps."""
        try:
            self._run_steps()
        finally:
            self._signal_jobs(signal.SIGINT)
            for job in self._jobs:
                job.process.wait()

    def _run_steps(self) -> None:
        shown_s = time.monotonic()
        handled_interrupts = 0
        while self._schedule.remaining:
            if handled_interrupts < self._interrupts:
                handled_interrupts = self._interrupts
                self._stop(signal.SIGINT if handled_interrupts == 1 else signal.SIGTERM)
            for job in [job for job in self._jobs if job.process.poll() is not None]:
                self._jobs.remove(job)
                self._finish(job.step, self._result_of(job))
            while step := self._schedule.start_next():
                self._start(step)
            if time.monotonic() - shown_s >= PROGRESS_INTERVAL_S:
                shown_s = time.monotonic()
                running = (f"{job.step.name} ({duration(job.elapsed_s)})" for job in self._jobs)
                say(f"running {', '.join(running)}")
            time.sleep(POLL_INTERVAL_S)  # noqa: TID251 - polls the steps and the signal handler

    def _start(self, step: Step) -> None:
        # An earlier step may have installed a program, so this is checked as late as possible.
        for requirement in step.requires:
            if problem := requirement():
                self._finish(step, Result(Outcome.NOT_RUN, problem))
                return
        environ = {name: os.environ[name] for name in os.environ.keys() - IGNORED_VARIABLES}
        if step.build is Build.COMPILED_IMAGE:
            # With the same timestamp, the steps share the image's compiled layers.
            environ.setdefault("SOURCE_DATE_EPOCH", self._checkout.commit_time)
        command = ["nice", "-n", str(step.lane.niceness), "make", *step.make_arguments]
        with self._checkout.log(step.name).open("wb") as log:
            process = subprocess.Popen(
                [sys.executable, "-I", supervisor.__file__, str(GRACE_S), *command],
                cwd=self._checkout.root,
                env=environ | {"PYTHONUNBUFFERED": "1"},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                process_group=0,
            )
        self._jobs.append(Job(step, process, time.monotonic()))
        say(f"{step.name}: started")

    def _result_of(self, job: Job) -> Result:
        if self._interrupts:
            return Result(Outcome.NOT_RUN, "interrupted", job.elapsed_s)
        if change := self._checkout.first_change():
            reason = f"{change} changed during the run"
            self._schedule.cancel(reason)
            return Result(Outcome.NOT_RUN, reason, job.elapsed_s)
        if job.process.returncode == 0:
            result = Result(Outcome.PASSED, duration_s=job.elapsed_s)
        else:
            result = Result(Outcome.FAILED, f"see {job.step.name}.log", job.elapsed_s)
        if job.step != COMPILE:
            self._checkout.record(job.step, result.outcome, job.elapsed_s)
        return result

    def _finish(self, step: Step, result: Result) -> None:
        self._schedule.finish(step, result)
        facts = filter(None, (result.outcome.value, duration(result.duration_s), result.detail))
        say(f"{step.name}: {', '.join(facts)} ({self._schedule.remaining} left)")

    def _stop(self, number: signal.Signals) -> None:
        self._schedule.cancel("interrupted")
        if number == signal.SIGINT:
            say(f"the running steps have {GRACE_S:.0f} s to clean up; Ctrl-C again kills them")
        self._signal_jobs(number)

    def _signal_jobs(self, number: signal.Signals) -> None:
        for job in self._jobs:
            with suppress(ProcessLookupError):  # The step has just exited.
                os.killpg(job.process.pid, number)
                os.killpg(job.process.pid, signal.SIGCONT)  # A stopped process handles no signal.
