"""Runs every short sequence of accidents, with the shared start of sequences run only once.

The process forks wherever sequences part. All single steps and pairs are run. Pairs that leave the
machines in the same states, in any order, continue alike, so only the first of them is extended to
triples. That continues in a shuffled order until the budget is spent. A pair's place in that
order depends only on its steps, so a run after a fix repeats the triples of the run before it.

With less time, a random search samples sequences of any one length.
"""

import gc
import os
from collections import Counter
from functools import partial
from itertools import count, islice, takewhile
from random import Random

from msgspec import Struct

from tests.faults.accidents.forking import forked, forked_side_by_side
from tests.faults.accidents.steps import Step, next_steps
from tests.faults.accidents.trial import Trial

RANDOM_PER_REPORT = 100


class Result(Struct, frozen=True):
    """The outcome of a sequence, or its ``error``. ``state`` is that after its last step."""

    setup: str
    sequence: tuple[Step, ...]
    outcome: str = ""
    error: str = ""
    state: tuple = ()

    @property
    def name(self):
        return " ".join((self.setup, *map(str, self.sequence)))

    def __str__(self):
        return f"{self.name}: {self.error or self.outcome}"


def _failure(trial, error):
    return Result(trial.setup, trial.sequence, error=f"{type(error).__name__}: {error}")


def _finish(trial):
    state = (trial.setup, trial.sequence[-1].stage, *sorted(map(str, trial.signature())))
    try:
        return Result(trial.setup, trial.sequence, trial.finish().value, state=state)
    except Exception as error:  # noqa: BLE001 - reported with its sequence
        return _failure(trial, error)


def _continue(trial, step, depth, involving=()):
    """Take a step, and return the results of that sequence and of ``depth`` further steps."""
    try:
        trial.take(step)
    except Exception as error:  # noqa: BLE001 - reported with its sequence
        return [_failure(trial, error)]
    longer = _extend(trial, depth - 1, involving) if depth else []
    return [_finish(trial), *longer]


def _is_searched(trial, last):
    """Return whether the sequence that ends with this step can end differently in this set-up."""
    return _involves(trial, last, trial.site.setup.differs_in)


def _involves(trial, last, kinds):
    return not kinds or any(step.kind in kinds for step in (*trial.sequence, last))


def _extend(trial, depth, involving=()):
    steps = next_steps(trial.site, trial.sequence)
    if not depth:
        steps = [step for step in steps if _is_searched(trial, step)]
        steps = [step for step in steps if _involves(trial, step, involving)]
    works = (partial(_continue, trial, step, depth, involving) for step in steps)
    return [each for work in works for each in forked(work)]


def run_sequence(trial, sequence):
    """Return the result of one sequence."""
    try:
        for step in sequence:
            assert step.applies(trial.site), f"{step} does not apply"
            trial.take(step)
    except Exception as error:  # noqa: BLE001 - reported with its sequence
        return _failure(trial, error)
    return _finish(trial)


def _triples(trial, pair):
    for step in pair:
        trial.take(step)
    return _extend(trial, 0)


def _random_sequence(trials, length, random):
    trial = random.choice(trials)
    try:
        for left in reversed(range(length)):
            steps = next_steps(trial.site, trial.sequence)
            if not left:
                steps = [step for step in steps if _is_searched(trial, step)]
            trial.take(random.choice(steps))
    except Exception as error:  # noqa: BLE001 - reported with its sequence
        return [_failure(trial, error)]
    return [_finish(trial)]


def _cpu_s():
    return sum(os.times()[:4])


def _within(cpu_s, works):
    """Yield works until ``cpu_s`` more seconds of CPU time are spent."""
    until_s = _cpu_s() + cpu_s
    return takewhile(lambda _work: _cpu_s() < until_s, works)


class Search:
    """A search in the named set-ups, by ``jobs`` processes at a time.

    ``report`` receives lines of progress, and each failure.
    """

    def __init__(self, setups, jobs, report):
        self._jobs = jobs
        self._report = report
        self.results = []
        self._trials = {setup: Trial(setup) for setup in setups}
        gc.disable()  # Each child lives briefly, and a collection would copy all of its pages.

    def close(self):
        for trial in self._trials.values():
            trial.close()

    def _run(self, works):
        """Keep the results of each work as it ends, and yield how many have ended."""
        for number, results in enumerate(forked_side_by_side(works, self._jobs), 1):
            self.results += results
            for result in results:
                if result.error:
                    self._report(f"FAILED {result}")
            yield number

    def _report_progress(self, what):
        self._report(f"{what}: {len(self.results)} sequences in {_cpu_s():.0f} s of CPU time")

    def run_all(self, length, involving=()):
        """Run all sequences of up to ``length`` steps.

        If ``involving`` lists kinds of steps, the longest sequences must have one of them.
        """
        works = [
            partial(_continue, trial, step, length - 1, involving)
            for trial in self._trials.values()
            for step in next_steps(trial.site, ())
        ]
        for number in self._run(works):
            self._report_progress(f"first step {number} of {len(works)}")

    def run_triples(self, cpu_s):
        """Extend one pair of each class, for ``cpu_s`` more seconds of CPU time."""
        firsts = {}
        for result in sorted(self.results, key=lambda each: Random(each.name).random()):
            if len(result.sequence) == 2 and not result.error:
                firsts.setdefault(result.state, result)
        works = [
            partial(_triples, self._trials[pair.setup], pair.sequence) for pair in firsts.values()
        ]
        for number in self._run(_within(cpu_s, works)):
            self._report_progress(f"triples of class {number} of {len(works)}")

    def run_random(self, length, cpu_s, seed):
        """Run random sequences of ``length`` steps, for ``cpu_s`` more seconds of CPU time."""
        self._run_random(_within(cpu_s, self._random_works(length, seed)))

    def run_sample(self, size, seed):
        """Run all single steps, and ``size`` pairs and triples that depend only on the seed."""
        self.run_all(1)
        for length in (2, 3):
            self._run_random(islice(self._random_works(length, f"{seed} {length}"), size))

    def _random_works(self, length, seed):
        randoms = (Random(f"{seed} {number}") for number in count())
        trials = list(self._trials.values())
        return (partial(_random_sequence, trials, length, random) for random in randoms)

    def _run_random(self, works):
        for number in self._run(works):
            if number % RANDOM_PER_REPORT == 0:
                self._report_progress("random")

    def summary(self):
        """Count the sequences by their length and outcome."""
        return Counter((len(each.sequence), each.outcome or "FAILED") for each in self.results)
