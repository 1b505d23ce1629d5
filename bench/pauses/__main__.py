"""Prints each run as it ends, and then a table of all runs."""

import argparse
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

import msgspec

from bench import pauses
from bench.cost.builds import build_directory
from bench.pauses.results import Run, describe_run, summary_table
from bench.pauses.runner import NODES, Plan, measure_etcd, measure_kvorum

KEYS_MIN = 100


def directory(text: str) -> Path:
    if not Path(text).is_dir():
        raise argparse.ArgumentTypeError(f"{text} is not a directory")
    return Path(text).resolve()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=pauses.__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--builds",
        nargs="*",
        type=build_directory,
        default=[None],
        metavar="DIR",
        help="the builds of kvorum, or none for only etcd (default: the installed package)",
    )
    parser.add_argument("--no-etcd", action="store_true")
    parser.add_argument("--rounds", type=int, default=1, help="the runs of each system")
    parser.add_argument("--keys", type=int, default=200_000)
    parser.add_argument("--seconds", type=float, default=200, help="of steady writes")
    parser.add_argument("--backups", type=int, default=3)
    parser.add_argument(
        "--data-dirs",
        nargs=NODES,
        type=directory,
        default=[Path(tempfile.gettempdir())] * NODES,
        metavar="DIR",
        help="where each node keeps its data (default: all in TMPDIR)",
    )
    parser.add_argument(
        "--scratch-dir",
        type=directory,
        default="/dev/shm",
        metavar="DIR",
        help="for backups and logs, on another file system (default: %(default)s)",
    )
    parser.add_argument("--output", type=Path, metavar="FILE", help="append each run as JSON")
    options = parser.parse_args()
    if options.rounds < 1 or options.seconds < 1 or options.backups < 0 or options.keys < KEYS_MIN:
        parser.error(
            f"--rounds and --seconds must be at least 1, --backups 0, and --keys {KEYS_MIN}"
        )
    names = [build.name for build in options.builds if build is not None]
    if len(set(names)) < len(names):
        parser.error("the directories of --builds need different names, which label the results")
    if options.output is not None and not options.output.parent.is_dir():
        parser.error(f"--output: {options.output.parent} is not a directory")
    return options


def main() -> None:
    options = parse_arguments()
    plan = Plan(
        options.keys, options.seconds, options.backups, options.data_dirs, options.scratch_dir
    )
    systems: list[Callable[[], Run]] = [
        partial(measure_kvorum, plan, build) for build in options.builds
    ]
    if not options.no_etcd:
        systems.append(partial(measure_etcd, plan))
    runs: list[Run] = []
    for number in range(options.rounds):
        for measure in reversed(systems) if number % 2 else systems:
            print(f"\nrun {len(runs) + 1} of {options.rounds * len(systems)}", flush=True)
            runs.append(measure())
            print(*describe_run(runs[-1]), sep="\n", flush=True)
            if options.output is not None:
                with options.output.open("ab") as output:
                    output.write(msgspec.json.encode(runs[-1]) + b"\n")
    print("", *summary_table(runs), sep="\n")


if __name__ == "__main__":
    main()
