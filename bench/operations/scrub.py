# ruff: noqa: TID251 - a benchmark measures over fixed periods
"""Measure the background scrubs.

    python -m bench.operations.scrub [--keys 200000] [--value-bytes 256]

Starts an idle node on a filled data directory, first without scrubs and then with both running
continuously, and compares its CPU time. The duration of a pass is projected to a full store, in
proportion to the bytes that count toward the quota.
"""

import argparse
import asyncio
import os
import tempfile
import time
from pathlib import Path

from bench.scale.million_keys import fill, metric, serve, until_ready

FULL_BYTES = 2 << 30
TARGETS = ("memory", "disk")
SETTLE_S = 7
"""A node trims its memory five seconds after it has become ready."""


def last_pass_s(target: str) -> float:
    return metric(f'kvorum_scrub_last_pass_timestamp_seconds{{target="{target}"}}')


def cpu_share(pid: int, seconds: float) -> float:
    """Return the share of a core that a process uses during the next ``seconds``."""

    def cpu_s() -> float:
        threads = Path(f"/proc/{pid}/task").glob("*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9

    before_s = cpu_s()
    time.sleep(seconds)
    return (cpu_s() - before_s) / seconds


def measure(directory: Path, interval_s: int, seconds: float) -> None:
    os.environ["SCRUB_INTERVAL_S"] = str(interval_s)
    node = serve(directory / "data", directory / "log")
    try:
        until_ready()
        started_s = time.time()
        time.sleep(SETTLE_S)
        print(f"SCRUB_INTERVAL_S={interval_s}: {cpu_share(node.pid, seconds):.2%} of a core")
        if interval_s:
            report_passes(started_s)
    finally:
        node.terminate()
        node.wait()


def report_passes(started_s: float) -> None:
    """Print the time between two passes of each scrub, and its projection."""
    scale = FULL_BYTES / metric("kvorum_store_bytes")
    for target in TARGETS:
        while (previous_s := last_pass_s(target)) < started_s:
            time.sleep(1)
        while (latest_s := last_pass_s(target)) == previous_s:
            time.sleep(1)
        pass_s = latest_s - previous_s
        print(f"{target}: a pass takes {pass_s:.0f} s; for 2 GiB, {pass_s * scale / 3600:.1f} h")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=200_000)
    parser.add_argument("--value-bytes", type=int, default=256)
    parser.add_argument("--seconds", type=float, default=30)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        asyncio.run(fill(directory / "data", arguments.keys, b"1" * arguments.value_bytes))
        for interval_s in (0, 1):
            measure(directory, interval_s, arguments.seconds)


if __name__ == "__main__":
    main()
