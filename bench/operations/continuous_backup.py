"""Measure what a continuous backup costs in put throughput.

    python -m bench.operations.continuous_backup [--seconds 10] [--rounds 5]

This needs Debian's ``wrk``. Runs with and without an encrypted ``kvorum backup --follow`` alternate
on one three-node cluster. The backup process reads from the leader, and shares the machine's cores
and disk with the nodes. Each backup is verified to have no gap.
"""

import argparse
import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import pyrage  # type: ignore[import-untyped]  # it has no stubs

from bench.clusters.local_cluster import local_cluster
from bench.clusters.processes import processor_s
from bench.load.dialects import LOADS, Keys, KvorumDialect
from bench.load.generators import frames, wrk

CONNECTIONS = 64
KVORUM = (sys.executable, "-m", "kvorum.cli.main")


@contextmanager
def following(url: str) -> Iterator[None]:
    """Run a continuous backup from its first full backup on, and verify it afterwards."""
    key = pyrage.x25519.Identity.generate()
    with TemporaryDirectory(prefix="kvorum-bench-") as target:
        options = "--follow", "--endpoint", url, "--encrypt-to", str(key.to_public())
        with subprocess.Popen([*KVORUM, "backup", target, *options], stdout=subprocess.PIPE) as job:
            try:
                assert job.stdout is not None
                assert b"stored" in job.stdout.readline(), "there is no full backup"
                yield
            finally:
                job.terminate()
                job.communicate()
        assert not job.returncode, "the last changes were not stored"
        (identity := Path(target, "key.txt")).write_text(str(key))
        status = [*KVORUM, "snapshot", "status", target, "--identity", str(identity), "-o", "json"]
        assert len(json.loads(subprocess.check_output(status))["ranges"]) == 1, "there is a gap"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=10)
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    with TemporaryDirectory(prefix="kvorum-bench-") as scratch, local_cluster(3) as cluster:
        puts = Path(scratch, "puts")
        puts.write_bytes(frames(LOADS["put"].requests(KvorumDialect(), Keys("bench/"))))
        leader = cluster.leader()
        url, pid = cluster.url(leader), cluster.pid(leader)

        def measure(name: str) -> float:
            before_s = processor_s(pid)
            run = wrk(puts, url, CONNECTIONS, arguments.seconds)
            assert run.refused + run.broken == 0, f"{run.refused + run.broken} puts failed"
            cpu_us = (processor_s(pid) - before_s) / run.requests * 1e6
            print(f"{name:>9}: {run.per_s:7,.0f} puts/s, {cpu_us:.1f} µs of the leader's CPU each")
            return run.per_s

        measure("warm-up")
        ratios = []
        for _ in range(arguments.rounds):
            alone = measure("alone")
            with following(url):
                ratios.append(measure("following") / alone)
    print(
        f"| puts during `kvorum backup --follow`, encrypted, {CONNECTIONS} connections | "
        f"{median(ratios):.2f} × ({min(ratios):.2f}–{max(ratios):.2f}) | "
        "`python -m bench.operations.continuous_backup` |"
    )


if __name__ == "__main__":
    main()
