"""Run simulation seeds until stopped, or replay one seed with a trace.

On the first violation, prints the seed and the violated property, and exits with status 1.
"""

import argparse
import multiprocessing
import os
import secrets
import signal
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import count, islice

from tests.simulator.simulation import Failed, Report, run_seed
from tests.simulator.trace import WriteLine

_SEEDS_AT_ONCE = 50
_LINE_EVERY_S = 2.0
_HOUR_S = 3600.0


def run_seeds(
    seeds: Iterator[int], *, seconds: float, jobs: int | None = None
) -> Iterator[Report | str]:
    """Run seeds in parallel. Yield each one's report, or its error message, as it finishes."""
    context = multiprocessing.get_context("spawn")
    # The workers ignore Ctrl-C, because this process terminates them.
    with context.Pool(jobs, signal.signal, (signal.SIGINT, signal.SIG_IGN)) as pool:
        while some := list(islice(seeds, _SEEDS_AT_ONCE)):
            yield from pool.imap_unordered(partial(_try, seconds=seconds), some)


def _try(seed: int, *, seconds: float, write: WriteLine | None = None) -> Report | str:
    try:
        return run_seed(seed, seconds=seconds, write=write)
    except Failed as failure:
        return str(failure)


class Progress:
    """Totals over the completed seeds, printable as one line."""

    def __init__(self) -> None:
        self.seeds = 0
        self.operations = 0
        self.seconds = 0.0
        self.faults: Counter[str] = Counter()

    def add(self, report: Report) -> None:
        self.seeds += 1
        self.operations += report.operations
        self.seconds += report.seconds
        self.faults.update(report.faults)

    def __str__(self) -> str:
        faults = ", ".join(f"{kind} {number}" for kind, number in sorted(self.faults.items()))
        return (
            f"{self.seeds} seeds, {self.seconds / _HOUR_S:.1f} virtual hours, "
            f"{self.operations} operations checked; faults: {faults or 'none'}"
        )


def main(arguments: Sequence[str] | None = None) -> int:
    write = partial(print, flush=True)
    options = _parse(arguments)
    if options.seed is not None:
        result = _try(options.seed, seconds=options.seconds, write=write)
        write(result)
        return 1 if isinstance(result, str) else 0
    first = secrets.randbits(32) if options.first is None else options.first
    seeds = count(first) if options.seeds is None else islice(count(first), options.seeds)
    write(f"seeds from {first} on")
    progress, printed_s = Progress(), time.monotonic()
    try:
        for report in run_seeds(seeds, seconds=options.seconds, jobs=options.jobs):
            if isinstance(report, str):
                write(f"{progress}\n{report}\nmake sim SEED=… replays it")
                return 1
            progress.add(report)
            if time.monotonic() - printed_s >= _LINE_EVERY_S:
                printed_s = time.monotonic()
                write(progress)
    except KeyboardInterrupt:
        write("stopped")
    write(progress)
    return 0


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.simulator.simulate", description=__doc__)
    parser.add_argument("--seed", type=int, help="replay this seed and print its trace")
    parser.add_argument("--first", type=int, help="the first seed (default: a random one)")
    parser.add_argument("--seeds", type=int, help="stop after this many seeds (default: never)")
    parser.add_argument("--seconds", type=float, default=60.0, help="virtual seconds per seed")
    parser.add_argument(
        "--jobs", type=int, default=os.cpu_count(), help="number of worker processes"
    )
    return parser.parse_args(arguments)


if __name__ == "__main__":
    sys.exit(main())
