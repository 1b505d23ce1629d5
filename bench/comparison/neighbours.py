"""The latency of a quiet team's puts, while another team writes to its folder at full speed."""

from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from bench.clusters.systems import System
from bench.comparison.cluster_pair import ClusterPair, Effort, Setup
from bench.load.checking import check_run
from bench.load.dialects import LOADS, Keys
from bench.load.generators import Run, wrk
from bench.report.results import Row

QUIET = Keys("quiet/", count=10)
BUSY = Keys("busy/")
BUSY_CONNECTIONS = 64


@dataclass(frozen=True)
class Neighbours:
    """A benchmark step in which one connection puts beside ``BUSY_CONNECTIONS`` others."""

    group: str = "teams"
    at: str = f"1 connection, beside {BUSY_CONNECTIONS} that put in another folder"
    setup: Setup = Setup("two teams")  # noqa: RUF009 - it is frozen

    @property
    def title(self) -> str:
        return f"{LOADS['put'].title}: {self.at}"

    def takes_s(self, effort: Effort) -> float:
        return effort.rounds * 2 * (effort.seconds + 1.6)

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        for keys in (QUIET, BUSY):
            pair.fill(keys)
        quiet, busy = (pair.request_files("put", keys) for keys in (QUIET, BUSY))
        found: dict[str, list[Run]] = {name: [] for name in quiet}
        for _ in range(pair.effort.rounds):
            for name, runs in found.items():
                system, seconds = pair.systems[name], pair.effort.seconds
                runs.append(self._measure(system, quiet[name], busy[name], seconds))
        p50_ms = {name: _known(run.p50_ms for run in runs) for name, runs in found.items()}
        p99_ms = {name: _known(run.p99_ms for run in runs) for name, runs in found.items()}
        medians = (f"{name} {median(values):.1f} ms" for name, values in p50_ms.items())
        pair.progress.found(", ".join(medians))
        return [Row("put", self.at, "p50 ms", p50_ms), Row("put", self.at, "p99 ms", p99_ms)]

    def _measure(self, system: System, quiet: Path, busy: Path, seconds: float) -> Run:
        """Return the quiet team's run. The busy one starts with it, and ends later."""
        url = system.url(system.through("leader"))
        with ThreadPoolExecutor(1) as pool:
            busy_run = pool.submit(wrk, busy, url, BUSY_CONNECTIONS, seconds + 1)
            quiet_run = wrk(quiet, url, 1, seconds)
        for run, keys in ((quiet_run, QUIET), (busy_run.result(), BUSY)):
            check_run(f"{system.name}, {self.title}", run, LOADS["put"], keys.value_bytes)
        system.rest()
        return quiet_run


def _known(values: Iterable[float | None]) -> list[float]:
    return [value for value in values if value is not None]
