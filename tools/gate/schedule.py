"""Decide which step starts next."""

from collections.abc import Collection, Mapping, Sequence
from enum import Enum
from typing import NamedTuple

from tools.gate.steps import COMPILE, Build, Lane, Step


class Outcome(Enum):
    PASSED = "passed"
    FAILED = "FAILED"
    NOT_RUN = "not run"


class Result(NamedTuple):
    outcome: Outcome
    detail: str = ""
    duration_s: float | None = None


class Schedule:
    """The steps of one run. Each is waiting, is running, or has a result.

    ``passed`` has the results of the steps whose earlier pass is still valid. A failed step does
    not stop the others, so that one run finds as many failures as it can.
    """

    def __init__(
        self, steps: Sequence[Step], selected: Collection[str], passed: Mapping[str, Result]
    ) -> None:
        results = {}
        checks = [step for step in steps if step != COMPILE]
        for step in checks:
            if step.name in passed:
                results[step.name] = passed[step.name]
            elif step.name not in selected:
                results[step.name] = Result(Outcome.NOT_RUN, "not selected")
        builds = {step.build for step in checks if step.name not in results}
        self._steps = steps if Build.COMPILED_PACKAGE in builds else checks
        self._results = results
        self._waiting = [step for step in self._steps if step.name not in results]
        self._running: list[Step] = []

    @property
    def remaining(self) -> int:
        """The number of steps that are waiting or running."""
        return len(self._waiting) + len(self._running)

    @property
    def results(self) -> dict[Step, Result]:
        """The result of each step, in order. No step may remain."""
        return {step: self._results[step.name] for step in self._steps}

    def start_next(self) -> Step | None:
        """Return a step that can start now, and count it as running until :meth:`finish`."""
        step = self._next()
        if step is not None:
            self._waiting.remove(step)
            self._running.append(step)
        return step

    def _next(self) -> Step | None:
        busy = {step.lane for step in self._running}
        if Lane.ALONE in busy:
            return None
        for step in self._waiting:
            if step.lane is Lane.ALONE:
                return None if busy else step  # No later step overtakes it.
            lacks_package = step.build is Build.COMPILED_PACKAGE and COMPILE in self._running
            if step.lane not in busy and not lacks_package:
                return step
            busy.add(step.lane)  # The steps of a lane keep their order.
        return None

    def finish(self, step: Step, result: Result) -> None:
        self._running.remove(step)
        self._results[step.name] = result
        if step == COMPILE and result.outcome is not Outcome.PASSED:
            dependents = [step for step in self._waiting if step.build is Build.COMPILED_PACKAGE]
            self._drop(dependents, f"needs {COMPILE.name}")

    def cancel(self, reason: str) -> None:
        """Start no further step. The running ones must still be finished."""
        self._drop(list(self._waiting), reason)

    def _drop(self, steps: Sequence[Step], reason: str) -> None:
        for step in steps:
            self._waiting.remove(step)
            self._results[step.name] = Result(Outcome.NOT_RUN, reason)
