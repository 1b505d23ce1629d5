"""``python -m kvorum.testing.groups``: what many Raft groups cost, and whether they hold.

Simulates ranges of keys on many nodes, each range replicated by a Raft group of its own that
runs kvorum's consensus core, in virtual time. Prints a table:

  idle            messages that the groups exchange when nobody writes, in three ways of
                  sending heartbeats, and the memory that consensus takes
  writes to …     a hot spot: ranges are split until none has too much, and merged afterwards
  a node is lost  new leaders, new replicas, and balance again, while clients write
  a node joins    until it has its share of replicas and leaders

At every step each key must belong to exactly one range, no acknowledged write may be missing, and
no group may have two leaders in a term. The same seed gives the same table.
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
  python -m kvorum.testing.groups                            a small store, in seconds
  python -m kvorum.testing.groups --groups 300 --nodes 20    takes about a minute
  python -m kvorum.testing.groups --trials 100               small stores with faults by chance

exit codes: 0 all held, 1 a property was violated (the seed is named), 2 wrong usage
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
    """On a terminal: what is being simulated now."""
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
                raise argparse.ArgumentTypeError(f"{value} is too few: at least {least}")
            return value

        parser.add_argument(name, type=checked, default=default, help=f"{what} ({default})")

    number("--groups", 30, 1, "ranges in the beginning, each with a Raft group")
    number("--nodes", 6, REPLICAS + 1, "nodes that share them")
    number("--seed", 1, 0, "decides everything that is left to chance")
    number("--range-mib", 64, 1, "a larger range is split; they begin half full")
    number("--line-mib", 64, 1, "a node sends so much per second to new replicas")
    number("--patience-s", 5, 1, "a node that is silent for longer is replaced")
    number("--trials", 0, 0, "play so many small stores with faults by chance instead")
    return parser.parse_args(arguments)


if __name__ == "__main__":
    sys.exit(main())
