"""``make mutants``: inject each bug, run its kits, and report which one detects it.

Arguments select mutants by name. The exit code is 1 if a mutant survives.
"""

import logging
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor, as_completed
from multiprocessing import get_context

from tests.faults.mutants.catalogue import MUTANTS
from tests.faults.mutants.hunt import Verdict, hunt

PROCESSES = 2
CHECK_WIDTH = 90


def verdicts(names: Sequence[str]) -> Iterator[Verdict]:
    """Hunt the mutants in parallel and yield their verdicts in order of completion."""
    # Only a forked process has the functions of a package's ``__main__``.
    with ProcessPoolExecutor(PROCESSES, get_context("fork"), _quiet) as pool:
        try:
            for future in as_completed([pool.submit(hunt_named, name) for name in names]):
                yield future.result()
        finally:  # Otherwise an error would appear only after all other hunts.
            pool.shutdown(cancel_futures=True)


def _quiet() -> None:
    """Disable logging, which is noisy under injected faults."""
    logging.disable(logging.CRITICAL)


def hunt_named(name: str) -> Verdict:
    return hunt(MUTANTS[name])


def row(verdict: Verdict) -> str:
    found = f"{verdict.kit}, {verdict.seeds} seeds" if verdict.kit else "SURVIVES"
    check = " ".join(verdict.check.split())[:CHECK_WIDTH]
    return f"{verdict.mutant:<34} {found:<22} {verdict.seconds:>6.1f} s  {check}"


def main(names: Sequence[str]) -> int:
    unknown = [name for name in names if name not in MUTANTS]
    if unknown:
        raise SystemExit(f"no such mutant: {', '.join(unknown)}")
    survivors = 0
    for verdict in verdicts(names or list(MUTANTS)):
        print(row(verdict), flush=True)
        survivors += not verdict.kit
    print(f"{len(names or MUTANTS)} mutants, {survivors} survive")
    return 1 if survivors else 0


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
