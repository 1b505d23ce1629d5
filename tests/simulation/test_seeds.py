"""Run simulated clusters with fixed seeds and with fresh random ones.

A failure names its seed, and ``make sim SEED=…`` prints the trace.
"""

import multiprocessing
import secrets
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Executor, Future, ProcessPoolExecutor

import pytest

from kvorum.testing.simulation import Report, run_seed

BATCH = 5
FIXED = [range(first, first + BATCH) for first in range(0, 5, BATCH)]
FRESH_BATCHES = 1


class Played:
    """Batches of seeds. The next batch is started early to keep all cores busy."""

    def __init__(self, executor: Executor) -> None:
        self.batches = [*FIXED]
        for _ in range(FRESH_BATCHES):
            first = secrets.randbits(32)
            self.batches.append(range(first, first + BATCH))
        self._executor = executor
        self._playing: dict[int, list[Future[Report]]] = {}

    def reports(self, number: int) -> list[Report]:
        """Return the reports of a batch of seeds.

        A violation raises an error that names its seed.
        """
        for each in range(number, min(number + 2, len(self.batches))):
            if each not in self._playing:
                seeds = self.batches[each]
                self._playing[each] = [self._executor.submit(run_seed, seed) for seed in seeds]
        return [future.result() for future in self._playing[number]]


@pytest.fixture(scope="module")
def played() -> Iterator[Played]:
    context = multiprocessing.get_context("spawn")
    with ProcessPoolExecutor(mp_context=context) as pool:
        yield Played(pool)
        pool.shutdown(cancel_futures=True)


@pytest.mark.parametrize(
    "number", range(len(FIXED)), ids=[f"{seeds[0]}-{seeds[-1]}" for seeds in FIXED]
)
def test_fixed_seeds(played: Played, number: int) -> None:
    reports = played.reports(number)
    faults = sum((Counter(report.faults) for report in reports), Counter[str]())
    operations = sum(report.operations for report in reports)
    print(f"{operations} operations checked; faults: {dict(faults)}")
    assert operations > 100 * BATCH
    assert len(faults) > 10, "a batch of seeds meets most kinds of faults"


@pytest.mark.parametrize("batch", range(FRESH_BATCHES))
def test_fresh_seeds(played: Played, batch: int) -> None:
    seeds = played.batches[len(FIXED) + batch]
    print(f"seeds {seeds[0]} to {seeds[-1]}")
    played.reports(len(FIXED) + batch)
