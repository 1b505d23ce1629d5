"""``make upgrade``: upgrade one cluster after another from the last release to this code."""

import argparse
import asyncio
import shutil
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from tests.compat.released.kept import Released, unpack_program
from tests.compat.released.upgrade import NODES, go_back, upgrade, upgrade_at_random
from tests.faults.chaos.arena import FAILURES, Row, Scenario, play
from tests.faults.chaos.places import Loopback
from tests.faults.chaos.processes import Processes


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.compat.released", description=__doc__)
    parser.add_argument("--time", type=float, default=300.0, help="seconds in which one may begin")
    parser.add_argument("--seed", type=int, default=int(time.time()), help="of the first cluster")
    arguments = parser.parse_args()
    rows: list[Row] = []
    ends_s = time.monotonic() + arguments.time
    with tempfile.TemporaryDirectory() as directory:
        released = unpack_program(Path(directory))
        scenarios = (upgrade(released), upgrade_at_random(released))
        while time.monotonic() < ends_s or len(rows) < len(scenarios):
            scenario = scenarios[len(rows) % len(scenarios)]
            rows.append(_upgraded(scenario, released, seed=arguments.seed + len(rows)))
    print(f"\n{format_report(rows)}")
    return 1 if any(row.problems for row in rows) else 0


def format_report(rows: Sequence[Row]) -> str:
    """Format the report: one line per scenario and one per problem."""
    lines = []
    for name in dict.fromkeys(row.scenario for row in rows):
        rounds = [row for row in rows if row.scenario == name]
        lines.append(
            f"{name}: {len(rounds)} clusters, "
            f"{sum(sum(row.faults.values()) for row in rounds)} steps, "
            f"{sum(row.writes for row in rounds)} writes, "
            f"{sum(row.failed for row in rounds)} requests failed, "
            f"{sum(row.unknown for row in rounds)} with unknown outcome, "
            f"longest pause of writes {max(row.longest_pause_s for row in rounds):.2f} s"
        )
    return "\n".join(lines + [f"PROBLEM: {each}" for row in rows for each in row.problems])


def _upgraded(scenario: Scenario, released: Released, *, seed: int) -> Row:
    """Run an upgrade scenario on a fresh cluster, keeping its logs and data if it fails."""
    with Processes(Loopback(NODES), service=released.path) as processes:
        processes.start()
        row = asyncio.run(play(scenario, processes, seconds=0.0, seed=seed))
        if not row.problems:
            try:
                asyncio.run(go_back(processes, released))
            except FAILURES as error:
                row.problems.append(repr(error))
    if row.problems:
        row.problems.append(f"logs and data: {processes.keep()}")
    else:
        shutil.rmtree(processes.directory)
    verdict = f"{len(row.problems)} PROBLEMS" if row.problems else "fine"
    title = f"{scenario.name} from {released.path.name} (seed {seed})"
    print(f"{title}: {row.writes} writes, {verdict}", flush=True)
    return row


if __name__ == "__main__":
    sys.exit(main())
