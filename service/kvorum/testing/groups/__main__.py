"""Measure the cost of running many Raft groups, and check their invariants (deprecated).

Simulates key ranges on many nodes in virtual time. Each range is replicated by its own Raft group,
which runs kvorum's consensus core. Prints a table with these scenarios:

    idle            message rates under three heartbeat strategies, and memory per replica
    hot spot        overloaded ranges are split, then merged after their keys are deleted
    a node is lost  time to elect leaders, replace replicas and rebalance under load
    a node joins    time until it has its share of replicas and leaders

At every step, each key must belong to exactly one range, no acknowledged write may be lost, and no
group may have two leaders in a term. The same seed gives the same table.
"""

import argparse
import sys
from collections.abc import Sequence
from itertools import groupby

from kvorum.testing.groups.measure import Row, measure
from kvorum.testing.groups.trial import run_trial
from kvorum.testing.groups.witness import Violation
from kvorum.testing.groups.world import REPLICAS, WorldOptions

EXAMPLES = """
examples:
  python -m kvorum.testing.groups                            a small cluster; takes seconds
  python -m kvorum.testing.groups --groups 300 --nodes 20    takes about a minute
  python -m kvorum.testing.groups --trials 100               small clusters with random faults

exit codes: 0 success, 1 an invariant was violated (the seed is printed), 2 usage error
"""


def main(arguments: Sequence[str] | None = None) -> int:
    options = _parse(arguments)
    try:
        if options.trials:
            return _trials(options.seed, options.trials)
        world = WorldOptions(
            groups=options.groups,
            nodes=options.nodes,
            seed=options.seed,
            range_kib=options.range_mib << 10,
            snapshot_kib_per_s=options.line_mib << 10,
            patience_s=options.patience_s,
        )
        _write(
            f"{options.groups} ranges of {options.range_mib // 2} MiB with {REPLICAS} replicas on "
            f"{options.nodes} nodes, seed {options.seed}"
        )
        _table(list(measure(world, _progress)))
    except Violation as violation:
        _write(f"seed {options.seed}: {violation}")
        return 1
    return 0


def _trials(first: int, count: int) -> int:
    for seed in range(first, first + count):
        try:
            _write(str(run_trial(seed)))
        except Violation as violation:
            _write(f"seed {seed}: {violation}")
            return 1
    return 0


def _table(rows: list[Row]) -> None:
    width = max(len(row.what) for row in rows)
    for part, some in groupby(rows, key=lambda row: row.part):
        _write(f"\n{part}")
        for row in some:
            _write(f"  {row.what:<{width}}  {row.found:>12}")


def _progress(what: str) -> None:
    """Show the current scenario if stderr is a terminal."""
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\033[K{what} …\r")
        sys.stderr.flush()


def _write(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m kvorum.testing.groups",
        description=__doc__,
        epilog=EXAMPLES,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )

    def number(name: str, default: int, least: int, what: str) -> None:
        def checked(text: str) -> int:
            value = int(text)
            if value < least:
                raise argparse.ArgumentTypeError(f"must be at least {least}, got {value}")
            return value

        parser.add_argument(
            name, type=checked, default=default, help=f"{what} (default: {default})"
        )

    number("--groups", 30, 1, "initial number of ranges, each with a Raft group")
    number("--nodes", 6, REPLICAS + 1, "number of nodes")
    number("--seed", 1, 0, "random seed")
    number("--range-mib", 64, 1, "size at which a range is split; ranges start half full")
    number("--line-mib", 64, 1, "snapshot bandwidth of each node, in MiB/s")
    number("--patience-s", 5, 1, "seconds of silence after which a node is replaced")
    number("--trials", 0, 0, "run this many trials with random faults instead of measuring")
    return parser.parse_args(arguments)


if __name__ == "__main__":
    sys.exit(main())
