"""``make sim-coverage``: run a fixed set of seeds, and report what none of them reached.

The exit code is 1 if a seed fails, if the seeds run less than ``PERCENT_MIN`` of the statements of
a package in ``GATED``, or if they miss a type of command. Arguments name further packages to
report, such as ``etcd`` and ``node``.
"""

import sys
from collections import Counter
from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from importlib.util import find_spec
from pathlib import Path

from coverage import Coverage

SEEDS = (5, 125, 195, 210, 370)
"""Each runs all workloads, with frequent faults and other thresholds than the rest."""
SECONDS = 20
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
        # Imported here, so that the statements that run on import are measured too.
        from tests.simulator.workloads.command_types import COMMAND_TYPES  # noqa: PLC0415

        failures, committed = run_seeds()
    percents = {folder.name: report(coverage, folder) for folder in folders}
    problems = failures + gaps(percents, committed, COMMAND_TYPES)
    print(*problems or ["every type of command was committed"], sep="\n")
    return 1 if problems else 0


def gaps(
    percents: Mapping[str, float], committed: AbstractSet[str], types: AbstractSet[str]
) -> list[str]:
    """Describe what the seeds should have reached, but did not."""
    return [
        f"the seeds ran {percents[name]:.1f} % of the statements of {name}, "
        f"and must run {PERCENT_MIN} %"
        for name in GATED
        if percents[name] < PERCENT_MIN
    ] + [f"no seed committed the type {name}" for name in sorted(types - committed)]


def run_seeds() -> tuple[list[str], set[str]]:
    """Run the seeds and print their totals. Return their failures and the types of commands."""
    from tests.simulator.simulation import Failed, run_seed  # noqa: PLC0415 - see main()

    failures, commands, faults, responses = [], Counter(), Counter(), Counter()
    for seed in SEEDS:
        try:
            result = run_seed(seed, seconds=SECONDS)
        except Failed as failure:
            failures.append(f"{failure}\nmake sim SEED={seed} ARGS=--seconds={SECONDS} replays it")
        else:
            commands.update(result.commands)
            faults.update(result.faults)
            responses.update(result.told)
    for name, counts in (("commands", commands), ("faults", faults), ("responses", responses)):
        print(f"{name}:", ", ".join(f"{kind} {count}" for kind, count in sorted(counts.items())))
    return failures, set(commands)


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
