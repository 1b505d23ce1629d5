"""Measure import and export.

    python -m bench.operations.importing [--keys 300000] [--batch 100]

Runs ``kvorum import`` against three fresh local nodes, then ``kvorum export`` to another file.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench.clusters.local_cluster import BenchCluster, local_cluster
from bench.load.dialects import Keys


def write(file: Path, keys: Keys) -> None:
    with file.open("w") as lines:
        for number in range(keys.count):
            entry = {"key": keys.name(number), "value": json.loads(keys.value(number))}
            lines.write(json.dumps(entry) + "\n")


def timed(cluster: BenchCluster, *words: str) -> float:
    environ = {**os.environ, "KVORUM_ENDPOINT": ",".join(map(cluster.url, cluster.nodes))}
    start_s = time.monotonic()
    subprocess.run([sys.executable, "-m", "kvorum.cli.main", *words], env=environ, check=True)
    return time.monotonic() - start_s


def main() -> None:
    parser = argparse.ArgumentParser(description="kvorum import and export of many keys.")
    parser.add_argument("--keys", type=int, default=300_000)
    parser.add_argument("--batch", type=int, default=100)
    options = parser.parse_args()
    keys = Keys("imported/", count=options.keys)
    with tempfile.TemporaryDirectory(prefix="kvorum-bench-") as directory:
        source, copy = Path(directory) / "keys.jsonl", Path(directory) / "copy.jsonl"
        write(source, keys)
        with local_cluster(3) as cluster:
            for words in (
                ("import", str(source), "--batch", str(options.batch)),
                ("export", str(copy)),
            ):
                took_s = timed(cluster, *words)
                print(f"{words[0]}: {took_s:.1f} s, {keys.count / took_s:,.0f} keys/s")
        if sum(1 for _ in copy.open()) != keys.count:
            raise RuntimeError(f"{copy} does not have all keys")


if __name__ == "__main__":
    main()
