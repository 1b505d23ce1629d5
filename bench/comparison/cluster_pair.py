"""The environment of benchmark steps: warmed-up kvorum and etcd clusters with the same data."""

import os
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from msgspec import Struct

from bench.clusters.certificates import certificate, settings
from bench.clusters.cpu_limit import cgroups, confine
from bench.clusters.etcd_cluster import PEER_PORT, etcd_cluster
from bench.clusters.local_cluster import GRPC_PORT, local_cluster
from bench.clusters.systems import ETCD, KVORUM, Etcd, Kvorum, System
from bench.clusters.zones import delayed
from bench.comparison.progress import Progress
from bench.load.dialects import LOADS, Keys
from bench.load.generators import frames, wrk
from bench.report.results import Row

WARM_UP_S = 2
WARM_UP_CONNECTIONS = 64


class Effort(Struct, frozen=True):
    """The length of a measurement: ``rounds`` alternating runs of ``seconds`` per system."""

    rounds: int
    seconds: float
    trials: int
    """The repetitions of one-off events, such as killing the leader."""
    scale: float = 1.0
    """The fraction of their keys that the steps with a large store use."""


class Setup(Struct, frozen=True):
    """The configuration of a fresh pair of clusters that a sequence of steps shares.

    There are several setups because etcd keeps every version until it is compacted, and its default
    quota is 2 GiB.
    """

    name: str = "loads"
    nodes: int = 3
    speaks_tls: bool = False
    """Whether peers use TLS and clients can use it."""
    is_delayed: bool = False
    """Whether messages between the nodes are delayed, as between zones."""
    has_own_core: bool = False
    """Whether the nodes run on one core, and the load generators on the others."""
    cpu_limit: float | None = None
    """The cores that each node may use after the warm-up."""
    etcd_quota_bytes: int | None = None
    """The size limit of etcd's database, if it is not the default."""
    history_bytes: int | None = None
    """The size limit of kvorum's histories, if it is not the default."""

    @property
    def start_s(self) -> float:
        """The estimated start-up time, including the warm-up."""
        return 8.0 + 2 * self.nodes


@dataclass
class ClusterPair:
    """A running pair of clusters. ``filled`` tracks the data sets already written to both."""

    kvorum: Kvorum
    etcd: Etcd
    effort: Effort
    scratch: Path
    progress: Progress
    filled: set[Keys] = field(default_factory=set)

    @property
    def systems(self) -> Mapping[str, System]:
        """The systems by name, in the order in which they are measured."""
        return {ETCD: self.etcd, KVORUM: self.kvorum}

    def fill(self, keys: Keys) -> None:
        if keys in self.filled:
            return
        for system in self.systems.values():
            system.fill(keys)
        self.filled.add(keys)

    def request_files(self, load: str, keys: Keys) -> Mapping[str, Path]:
        """Write the load generator's request file for each system, and return the paths."""
        files = {}
        for name, system in self.systems.items():
            files[name] = self.scratch / f"{name}.requests"
            files[name].write_bytes(frames(LOADS[load].requests(system.dialect, keys)))
        return files

    def warm_up(self) -> None:
        keys = Keys("warm/")
        self.fill(keys)
        for name, file in self.request_files("put", keys).items():
            system = self.systems[name]
            wrk(file, system.url(system.cluster.leader()), WARM_UP_CONNECTIONS, WARM_UP_S)


class Step(Protocol):
    """A step of the benchmark, which makes one or more measurements."""

    @property
    def group(self) -> str:
        """The name by which ``ONLY`` selects this step."""

    @property
    def title(self) -> str: ...

    @property
    def setup(self) -> Setup: ...

    def takes_s(self, effort: Effort) -> float:
        """Estimate the step's duration for the progress output."""

    def run(self, pair: ClusterPair) -> Sequence[Row]: ...


@contextmanager
def _on_cores(cores: set[int]) -> Iterator[None]:
    """Confine this thread, and the processes that it starts, to ``cores``."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, cores)
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


@contextmanager
def open_pair(
    setup: Setup, program: Path, effort: Effort, progress: Progress
) -> Iterator[ClusterPair]:
    """Start and warm up both clusters. On exit, kill them and delete their data."""
    nodes, is_delayed = setup.nodes, setup.is_delayed
    peer_ports = [base + node for base in (GRPC_PORT, PEER_PORT) for node in range(1, nodes + 1)]
    cores = os.sched_getaffinity(0)
    node_cores = {max(cores)} if setup.has_own_core else cores
    history = {"HISTORY_BYTES_MAX": str(setup.history_bytes)} if setup.history_bytes else {}
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as scratch,
        nullcontext() if setup.cpu_limit is None else cgroups(2 * nodes, setup.cpu_limit) as limits,
        certificate() if setup.speaks_tls else nullcontext() as files,
        delayed(peer_ports) if is_delayed else nullcontext(),
        _on_cores(node_cores),
        local_cluster(
            nodes, {**history, **(settings(files) if files else {})}, is_delayed=is_delayed
        ) as ours,
        etcd_cluster(
            program, nodes, files, is_delayed=is_delayed, quota_bytes=setup.etcd_quota_bytes
        ) as theirs,
        _on_cores(cores - node_cores or cores),
    ):
        pair = ClusterPair(Kvorum(ours), Etcd(theirs), effort, Path(scratch), progress)
        pair.warm_up()
        if limits is not None:
            confine((each.pid(node) for each in (ours, theirs) for node in each.nodes), limits)
        yield pair
