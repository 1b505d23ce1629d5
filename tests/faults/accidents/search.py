"""Runs every short sequence of accidents, with the shared start of sequences run only once.

The process forks wherever sequences part. All single steps and pairs are run. Pairs that leave the
machines in the same states, in any order, continue alike, so only the first of them is extended to
triples. That goes on in a fixed, shuffled order for as long as the budget lasts.
"""

import gc
import os
import pickle
import traceback
from collections import Counter
from functools import partial
from random import Random

from msgspec import Struct

from tests.faults.accidents.steps import Step, next_steps
from tests.faults.accidents.trial import Trial

SCALE_UP = "image_before_scale_up"


class Result(Struct, frozen=True):
    """The outcome of a sequence, or its ``error``. ``state`` is that after its last step."""

    sequence: tuple[Step, ...]
    outcome: str = ""
    error: str = ""
    state: tuple = ()

    def __str__(self):
        return f"{' '.join(map(str, self.sequence))}: {self.error or self.outcome}"


def forked(work):
    """Return the result of ``work``, which runs in a copy of this process."""
    reading, writing = os.pipe()
    if child := os.fork():
        os.close(writing)
        with os.fdopen(reading, "rb") as pipe:
            result = pipe.read()
        _, status = os.waitpid(child, 0)
        assert not status, "a child process has failed"
        return pickle.loads(result)
    code = 1
    try:
        with os.fdopen(writing, "wb") as pipe:
            pickle.dump(work(), pipe)
        code = 0
    except BaseException:  # noqa: BLE001 - the child must not return into the parent's code
        traceback.print_exc()
    finally:
        os._exit(code)


def _failure(trial, error):
    return Result(trial.sequence, error=f"{type(error).__name__}: {error}")


def _finish(trial):
    state = tuple(sorted(map(str, trial.signature())))
    try:
        return Result(trial.sequence, trial.finish().value, state=state)
    except Exception as error:  # noqa: BLE001 - reported with its sequence
        return _failure(trial, error)


def _continue(trial, step, depth):
    """Take a step, and return the results of that sequence and of ``depth`` further steps."""
    try:
        trial.take(step)
    except Exception as error:  # noqa: BLE001 - reported with its sequence
        return [_failure(trial, error)]
    longer = _extend(trial, depth - 1) if depth else []
    return [_finish(trial), *longer]


def _extend(trial, depth):
    steps = next_steps(trial.site, trial.sequence)
    if trial.site.is_grown and not any(step.kind == SCALE_UP for step in trial.sequence):
        steps = [step for step in steps if step.kind == SCALE_UP]  # The rest is as in any cluster.
    return [each for step in steps for each in forked(partial(_continue, trial, step, depth))]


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


def _cpu_s():
    return sum(os.times()[:4])


class Search:
    """``report`` receives lines of progress, and each failure."""

    def __init__(self, report):
        self._report = report
        self.results = []
        self.classes = self.extended = 0
        self._trials = {grown: Trial(grown=grown) for grown in (False, True)}
        gc.freeze()

    def _add(self, results, what):
        self.results += results
        for result in results:
            if result.error:
                self._report(f"FAILED {result}")
        self._report(f"{what}: {len(self.results)} sequences in {_cpu_s():.0f} s of CPU time")

    def run_pairs(self, share=(0, 1)):
        """Run all pairs or, for ``share=(i, n)``, every n-th first step from the i-th on."""
        firsts = [
            (trial, step) for trial in self._trials.values() for step in next_steps(trial.site, ())
        ]
        for number, (trial, step) in list(enumerate(firsts, 1))[share[0] :: share[1]]:
            results = forked(partial(_continue, trial, step, 1))
            if trial.site.is_grown:
                results = [each for each in results if needs_grown_cluster(each.sequence)]
            self._add(results, f"pairs {number} of {len(firsts)}")

    def run_triples(self, cpu_s):
        """Extend one pair of each class, until the whole search has used ``cpu_s``."""
        firsts = {}
        for result in self.results:
            if len(result.sequence) == 2 and not result.error:
                firsts.setdefault(result.state, result.sequence)
        pairs = list(firsts.values())
        Random(0).shuffle(pairs)
        self.classes = len(pairs)
        for pair in pairs:
            if _cpu_s() >= cpu_s:
                break
            trial = self._trials[needs_grown_cluster(pair)]
            self.extended += 1
            results = forked(partial(_triples, trial, pair))
            self._add(results, f"triples {self.extended} of {self.classes}")

    def summary(self):
        """Count the sequences by their length and outcome."""
        return Counter((len(each.sequence), each.outcome or "FAILED") for each in self.results)


def needs_grown_cluster(sequence):
    return any(step.kind == SCALE_UP for step in sequence)
