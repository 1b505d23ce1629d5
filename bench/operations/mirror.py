"""What `kvorum mirror` costs with a schema: a change's delay, its memory and its idle CPU time."""

import json
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from threading import Event
from typing import NamedTuple

from bench.clusters.processes import processor_s, resident_mib
from bench.clusters.systems import KVORUM
from bench.comparison.cluster_pair import ClusterPair, Effort, Setup
from bench.load.checking import WrongDataError
from bench.report.results import Row
from bench.report.targets import MIRROR, MIRROR_DELAY, MIRROR_IDLE, MIRROR_MEMORY
from kvorum.client import Client

PREFIX = "mirrored/"
KEYS = 1000
SCHEMA = {
    "type": "object",
    "properties": {"rate": {"type": "integer"}},
    "additionalProperties": {"type": "string"},
}
CHANGES = 3
SETTLE_S = 2.5
"""The pause before each change, so that it is not part of a burst."""
IDLE_S = 10
TIMEOUT_S = 60


class Cost(NamedTuple):
    delay_s: float
    resident_mib: float
    idle_ms: float


@dataclass(frozen=True)
class Mirroring:
    """A benchmark step that starts one mirror in each round. etcd has no equal."""

    group: str = "mirror"
    title: str = f"{MIRROR}: {KEYS:,} keys"
    setup: Setup = Setup("mirror")  # noqa: RUF009 - it is frozen

    def takes_s(self, effort: Effort) -> float:
        return effort.rounds * ((CHANGES + 1) * (SETTLE_S + 0.5) + IDLE_S)

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        cluster = pair.kvorum.cluster
        url = cluster.url(cluster.leader())
        costs = [measure(url, pair.scratch) for _ in range(pair.effort.rounds)]
        delays_s, memories_mib, idle_ms = map(list, zip(*costs, strict=True))
        pair.progress.found(f"{median(delays_s):.2f} s, {median(memories_mib):.0f} MiB")
        return [
            Row(MIRROR, MIRROR_DELAY, "s", {KVORUM: delays_s}),
            Row(MIRROR, MIRROR_MEMORY, "MiB", {KVORUM: memories_mib}),
            Row(MIRROR, MIRROR_IDLE, "ms", {KVORUM: idle_ms}),
        ]


def measure(url: str, scratch: Path) -> Cost:
    """Measure a new mirror. A delay lasts from sending the put until the file has the value."""
    file = scratch / "mirrored.json"
    file.unlink(missing_ok=True)
    settings: dict[str, object] = {f"key{n}": f"{n:0100}" for n in range(KEYS - 1)} | {"rate": 0}
    with Client(url) as client:
        for name, value in settings.items():
            client.put(f"{PREFIX}{name}", value)
        with _mirror(url, file) as process:
            _await_file(file, settings, process)
            delays_s = []
            for rate in range(1, CHANGES + 1):
                Event().wait(SETTLE_S)
                start_s = time.monotonic()
                client.put(f"{PREFIX}rate", rate)
                _await_file(file, settings | {"rate": rate}, process)
                delays_s.append(time.monotonic() - start_s)
            Event().wait(SETTLE_S)
            before_s = processor_s(process.pid)
            Event().wait(IDLE_S)
            idle_ms = (processor_s(process.pid) - before_s) * 1000
            return Cost(median(delays_s), resident_mib(process.pid), idle_ms)


@contextmanager
def _mirror(url: str, file: Path) -> Iterator[subprocess.Popen[bytes]]:
    schema = file.with_name("schema.json")
    schema.write_text(json.dumps(SCHEMA), encoding="utf-8")
    words = "--endpoint", url, "mirror", PREFIX, str(file), "--schema", str(schema)
    with (
        file.with_suffix(".log").open("wb") as log,
        subprocess.Popen(
            [sys.executable, "-m", "kvorum.cli.main", *words], stdout=log, stderr=log
        ) as process,
    ):
        try:
            yield process
        finally:
            process.terminate()


def _await_file(file: Path, settings: dict[str, object], process: subprocess.Popen[bytes]) -> None:
    deadline_s = time.monotonic() + TIMEOUT_S
    while not (file.exists() and json.loads(file.read_bytes()) == settings):
        if process.poll() is not None or time.monotonic() > deadline_s:
            log = file.with_suffix(".log").read_text(encoding="utf-8")
            raise WrongDataError(f"the file does not have the stored keys: {log}")
        Event().wait(0.005)
