"""``make sim-coverage``: run a fixed set of seeds, and report what none of them reached.

The exit code is 1 if a seed fails, if the seeds run less than ``PERCENT_MIN`` of the statements of
a package in ``GATED``, or if they miss a type of command. Arguments name further packages to
report, such as ``etcd`` and ``node``.
"""

import sys
from collections import Counter
from collections.abc import Sequence
from importlib.util import find_spec
from pathlib import Path

from coverage import Coverage

SEEDS = range(5, 45, 5)
"""Every fifth seed runs all workloads."""
SECONDS = 25.0
GATED = ("raft", "mvcc")
PERCENT_MIN = 90


def main(packages: Sequence[str]) -> int:
    root = Path(find_spec("kvorum").origin).parent
    folders = [root / package for package in dict.fromkeys((*GATED, *packages))]
    if unknown := [folder.name for folder in folders if not folder.is_dir()]:
        raise SystemExit(f"no such package: {', '.join(unknown)}")
    # Without the project's configuration, so that no statement is excluded.
    coverage = Coverage(data_file=None, config_file=False, source=list(map(str, folders)))
    with coverage.collect():
        problems = run_seeds()
    for folder in folders:
        percent = report(coverage, folder)
        if folder.name in GATED and percent < PERCENT_MIN:
            problems.append(f"the seeds ran {percent:.1f} % of {folder.name}, not {PERCENT_MIN} %")
    print(*problems or ["every type of command was committed"], sep="\n")
    return 1 if problems else 0


def run_seeds() -> list[str]:
    """Run the seeds, and return what is wrong with their results."""
    # Imported here, so that the statements that run on import are measured too.
    from kvorum.testing.simulation import Failed, run_seed  # noqa: PLC0415
    from kvorum.testing.workloads.command_types import COMMAND_TYPES  # noqa: PLC0415

    problems, commands, faults, responses = [], Counter(), Counter(), Counter()
    for seed in SEEDS:
        try:
            result = run_seed(seed, seconds=SECONDS)
        except Failed as failure:
            problems.append(
                f'{failure}\nmake sim SEED={seed} ARGS="--seconds={SECONDS:g}" replays it'
            )
        else:
            commands.update(result.commands)
            faults.update(result.faults)
            responses.update(result.told)
    for name, counts in (("commands", commands), ("faults", faults), ("responses", responses)):
        print(f"{name}:", ", ".join(f"{kind} {count}" for kind, count in sorted(counts.items())))
    if missed := sorted(COMMAND_TYPES - commands.keys()):
        problems.append(f"no seed committed these types: {', '.join(missed)}")
    return problems


def report(coverage: Coverage, folder: Path) -> float:
    """Print the lines of a package that did not run, and return the percentage that did."""
    statements = missed = 0
    for file in sorted(folder.rglob("*.py")):
        _, found, _, missing, lines = coverage.analysis2(str(file))
        statements, missed = statements + len(found), missed + len(missing)
        if missing:
            print(f"{file.relative_to(folder.parent)}: {len(missing)} not reached: {lines}")
    percent = 100 * (1 - missed / statements)
    print(f"{folder.name}: {percent:.1f} % of {statements} statements ran\n")
    return percent


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
