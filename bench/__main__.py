"""kvorum beside etcd, on this machine, in one run: ``python -m bench`` (``make bench``).

    python -m bench run                   all gRPC and HTTP loads (about 100 minutes)
    python -m bench run --table           those of the manual's first table (about an hour)
    python -m bench run --quick           the essential ones, in two minutes
    python -m bench run --only put get    some loads
    python -m bench run --only interfaces the Python client, the CLI and REST (nine minutes)
    python -m bench run --rows 'CLI|lock' the rows whose title matches
    python -m bench run --resume FILE     with the same options: the steps that FILE lacks
    python -m bench report FILE           print a run's tables; --write updates the docs
    python -m bench plot FILE             a run's picture

Both systems run with three nodes, fsync on and the defaults they are shipped with, and get the same
loads in turn. Answers are checked while measuring, and the data afterwards.
"""

import argparse
import resource
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from itertools import groupby
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from bench.clusters.cpu_limit import CannotLimitError, cgroups
from bench.comparison.cluster_pair import ClusterPair, Effort, Step, open_pair
from bench.comparison.plan import (
    FULL,
    QUICK,
    TABLE,
    chosen,
    full_plan,
    matching,
    quick_plan,
    table_plan,
)
from bench.comparison.progress import Progress, minutes
from bench.interfaces.steps import EFFORT, GROUP, interface_plan
from bench.load.checking import DisturbedError, WrongDataError
from bench.programs import ensure_programs
from bench.report.machine import describe_machine, read_commit, versions
from bench.report.plots import draw
from bench.report.results import Results, Row, from_json, to_json, updated
from bench.report.tables import for_report, for_terminal, replace_figures
from tools.ensure_programs import ROOT, MissingError

RESULTS = ROOT / "bench" / "results"
DOCUMENT = ROOT / "docs" / "internals" / "performance.md"
REPORT = RESULTS / "shown.md"
DISTURBED_MAX = 3
FAILURES = (
    WrongDataError,
    RuntimeError,
    OSError,
    ValueError,
    ExceptionGroup,
    subprocess.SubprocessError,
)
"""Of a step: a system that does not answer as it should, a generator that does not run."""


class Found(Struct, frozen=True):
    """The result rows of one step, or the reason why it failed."""

    title: str
    rows: Sequence[Row]
    failure: str = ""


def measure(steps: Sequence[Step], effort: Effort, etcd: Path) -> Iterator[Found]:
    """Run the steps in order. Steps that share a setup share its clusters."""
    setups = [(setup, list(group)) for setup, group in groupby(steps, lambda step: step.setup)]
    total_s = sum(setup.start_s for setup, _ in setups)
    total_s += sum(step.takes_s(effort) for step in steps)
    progress = Progress(len(steps), total_s)
    print(f"{len(steps)} steps, about {minutes(total_s)}", file=sys.stderr)
    for setup, those in setups:
        progress.setup(f"{setup.name}: starting {setup.nodes} nodes of each, warming up")
        with ExitStack() as clusters:
            try:
                pair = clusters.enter_context(open_pair(setup, etcd, effort, progress))
            except FAILURES as error:
                progress.found(f"FAILED: {error!r}")
                yield from (Found(step.title, (), repr(error)) for step in those)
                continue
            progress.over(setup.start_s)
            for step in those:
                progress.step(step.title)
                yield attempt(step, pair)
                progress.over(step.takes_s(effort))
    progress.end()


def attempt(step: Step, pair: ClusterPair) -> Found:
    """Run a step, repeating it if disturbed. Record a failure so that the run can continue."""
    for _ in range(DISTURBED_MAX):
        try:
            return Found(step.title, step.run(pair))
        except DisturbedError as error:
            pair.progress.found(f"once more: {error}")
        except FAILURES as error:
            pair.progress.found(f"FAILED: {error!r}")
            return Found(step.title, (), repr(error))
    return Found(step.title, (), f"disturbed {DISTURBED_MAX} times")


def planned(arguments: argparse.Namespace) -> tuple[Sequence[Step], Effort]:
    steps, effort = full_plan(), FULL
    if GROUP in arguments.only:
        if len(arguments.only) > 1 or arguments.table or arguments.quick:
            raise ValueError(f"{GROUP} has rounds of its own length, so run it by itself")
        steps, effort = interface_plan(), EFFORT
    elif arguments.table:
        steps, effort = table_plan(), TABLE
    elif arguments.quick:
        steps, effort = steps if arguments.only else quick_plan(), QUICK
    given = {
        name: value
        for name in ("rounds", "seconds", "trials", "scale")
        if (value := getattr(arguments, name)) is not None
    }
    return matching(chosen(steps, arguments.only), arguments.rows), replace(effort, **given)


def possible(steps: Sequence[Step]) -> Sequence[Step]:
    """Leave out the steps with a CPU limit if it cannot be set, unless there are no others."""
    unlimited = [step for step in steps if step.setup.cpu_limit is None]
    if len(unlimited) == len(steps):
        return steps
    try:
        with cgroups(1, cores=1.0):
            return steps
    except CannotLimitError as error:
        if not unlimited:
            raise
        print(f"Skipping the loads with a CPU limit: {error}.", file=sys.stderr)
        return unlimited


def resumed(saved: Results, new: Results) -> Results:
    """Return the ``saved`` run without its failures, if ``new`` would measure in the same way."""
    for name in ("commit", "rounds", "seconds", "scale", "versions", "machine"):
        before, now = getattr(saved, name), getattr(new, name)
        if before != now:
            raise ValueError(f"cannot resume the run: it has {name} {before}, but this has {now}")
    return replace(saved, failures=[])


def run(arguments: argparse.Namespace) -> None:
    steps, effort = planned(arguments)
    etcd = ensure_programs()
    if arguments.quick:
        print("The quick form: fewer loads and rounds than `make bench`.", file=sys.stderr)
    results = Results(
        began=time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()),
        commit=read_commit(),
        is_quick=arguments.quick,
        rounds=effort.rounds,
        seconds=effort.seconds,
        scale=effort.scale,
        versions=versions(etcd),
        machine=describe_machine(),
        rows=[],
    )
    if arguments.resume:
        results = resumed(from_json(arguments.resume.read_bytes()), results)
    steps = possible([step for step in steps if step.title not in results.done])
    name = results.began[:16].replace(" ", "-").replace(":", "")
    file = arguments.resume or arguments.out or RESULTS / f"{name}.json"
    try:
        for found in measure(steps, effort, etcd):
            if found.failure:
                results.failures.append(f"{found.title}: {found.failure}")
            else:
                results.rows.extend(found.rows)
                results.done.append(found.title)
            keep(results, file)
    finally:  # also what was found before something went wrong
        show(results, file)
    if results.failures:
        raise WrongDataError(f"{len(results.failures)} of {len(steps)} steps failed, see above")


def keep(results: Results, file: Path) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(to_json(results))


def show(results: Results, file: Path) -> None:
    print(for_terminal(results))
    pictures = draw(results, file.with_suffix(""))
    print(f"\nwrote {', '.join(str(path) for path in (file, *pictures))}")


def report(arguments: argparse.Namespace) -> None:
    results = from_json(arguments.file.read_bytes())
    if arguments.write:
        shown = REPORT.with_suffix(".json")
        results = updated(from_json(shown.read_bytes()), results)
        DOCUMENT.write_text(replace_figures(DOCUMENT.read_text(), results))
        REPORT.write_text(for_report(results))
        keep(results, shown)
        draw(results, REPORT.with_suffix(""))
    else:
        print(for_terminal(results))


def plot(arguments: argparse.Namespace) -> None:
    results = from_json(arguments.file.read_bytes())
    for path in draw(results, arguments.to or arguments.file.with_suffix("")):
        print(f"wrote {path}")


def parse(words: Sequence[str] | None = None) -> argparse.Namespace:
    head, _, usage = __doc__.partition("\n\n")
    parser = argparse.ArgumentParser(
        prog="python -m bench",
        description=head,
        epilog=usage,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    running = commands.add_parser("run", help="measure, print, and keep in bench/results/")
    running.set_defaults(call=run)
    form = running.add_mutually_exclusive_group()
    form.add_argument("--quick", action="store_true", help="in two minutes")
    form.add_argument("--table", action="store_true", help="only the table in the manual")
    groups = ", ".join(dict.fromkeys(step.group for step in full_plan()))
    running.add_argument(
        "--only", nargs="*", default=[], metavar="LOAD", help=f"of {groups}; or {GROUP}"
    )
    running.add_argument("--rows", default="", metavar="REGEX", help="select steps by their title")
    running.add_argument("--rounds", type=int, help=f"default: {FULL.rounds}; quick {QUICK.rounds}")
    running.add_argument("--seconds", type=float, help="of each run of a load")
    running.add_argument("--trials", type=int, help="of each way to stop the leader")
    running.add_argument("--scale", type=float, help="the fraction of a large store's keys to use")
    file = running.add_mutually_exclusive_group()
    file.add_argument("--out", type=Path, help="the JSON file; pictures beside it")
    file.add_argument("--resume", type=Path, metavar="FILE", help="continue the run in this file")
    reporting = commands.add_parser("report", help="print a run's tables")
    reporting.set_defaults(call=report)
    reporting.add_argument("file", type=Path)
    reporting.add_argument(
        "--write",
        action="store_true",
        help="update the run's rows in performance.md and bench/results/shown.md",
    )
    plotting = commands.add_parser("plot", help="draw a run")
    plotting.set_defaults(call=plot)
    plotting.add_argument("file", type=Path)
    plotting.add_argument("--to", type=Path, help="without suffix; default: beside the file")
    return parser.parse_args(words)


def allow_files() -> None:
    """Raise the open file limit to its maximum, because each watcher needs a socket."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def main() -> int:
    arguments = parse()
    allow_files()
    try:
        arguments.call(arguments)
    except (CannotLimitError, FileNotFoundError, MissingError, WrongDataError, ValueError) as error:
        print(f"bench: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
