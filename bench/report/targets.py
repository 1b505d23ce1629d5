"""The performance targets, and their evaluation against benchmark results."""

from collections.abc import Callable, Iterator, Sequence
from statistics import median

from msgspec import Struct

from bench.clusters.systems import ETCD, KVORUM
from bench.report.results import Ratio, Results, Row, ratio

ONE_K, BEFORE, DURING = "kvorum, 1 k keys", "before", "during"
"""The names of result series that measure kvorum under other conditions."""

MILLION = "1 M keys"
SNAPSHOT = "put beside a snapshot"
SNAPSHOT_AT = "1 M keys, on the leader, 64 connections"
RESIDENT = "resident memory of the leader"
SERVING = "time to serve again"
SERVING_AT = "kill -9 of a node, 1 M keys"
INTERFACES = "Python", "asyncio", "CLI", "REST", "etcd API"
PYTHON, ASYNCIO, CLI, REST, ETCD_API = INTERFACES
PAUSE = "pause of writes"
WATCH = "put to event"
GRPC_WATCH = "put to event over gRPC"
WATCH_AT = "1,000 watchers, 1,000 keys, 1,000 puts/s"

MIRROR = "kvorum mirror"
MIRROR_DELAY = "1,000 keys and a schema, put to file"
MIRROR_MEMORY = "1,000 keys and a schema, resident memory"
MIRROR_IDLE = "1,000 keys and a schema, CPU time in 10 idle seconds"

PLAIN = "kvorum, plain"
SECURED_AT = "64 connections, TLS and users"

GO_LOADS = {
    "put": "Go client: put",
    "get": "Go client: linearizable get",
    "update": "Go client: Kubernetes update with 3 watchers",
    "list": "Go client: list of 500 keys",
    "lease": "Go client: grant, put, revoke",
    "mutex": "Go client: lock and unlock of 8 mutexes",
    "mix": "Go client: half puts, half linearizable gets",
}
"""The titles of the workloads in ``etcd_load.go``."""
GO_RATIOS = (
    ("put", 1, 1.0),
    ("put", 64, 1.5),
    ("get", 1, 1.3),
    ("get", 64, 2.0),
    ("update", 1, 1.0),
    ("update", 64, 1.5),
    ("list", 4, 1.5),
    ("lease", 64, 2.0),
    ("mutex", 32, 1.3),
    ("mix", 16, 1.0),
)
"""The workload, number of clients and minimum ratio to etcd's rate of each row."""
ZONE_RATIOS = (
    ("put", 1, 1.25),
    ("put", 64, 1.25),
    ("get", 1, 1.4),
    ("update", 1, 1.25),
    ("mutex", 32, 1.25),
    ("mix", 16, 1.0),
)
"""The same for the rows with a delay between the nodes (:mod:`bench.clusters.zones`)."""
SINGLE_RATIOS = (
    ("put", 1, 1.1),
    ("put", 64, 1.5),
    ("get", 1, 1.1),
    ("update", 1, 1.1),
    ("mutex", 32, 1.5),
)
"""The same for one node that shares its core with neither another node nor the client."""
LIMITED_RATIOS = (("mutex", 32, 1.0),)
"""The same for nodes with a CPU limit (:mod:`bench.clusters.cpu_limit`)."""
ACROSS_ZONES, OWN_CORE = "across zones", "one node on its own core"
QUARTER_CORE = "a quarter of a core per node"
KUBERNETES = "Kubernetes with 5,000 nodes"
KUBERNETES_MEASURES = (("write", "p99 ms"), ("watch delay", "p99 ms"), ("memory of a node", "MiB"))


class Sized(Struct, frozen=True):
    """The variant of a row with a full store. Its title has a field for the number of keys."""

    title: str
    keys: int

    def count(self, scale: float) -> int:
        return round(self.keys * scale)

    def at(self, scale: float = 1.0) -> str:
        return self.title.format(self.count(scale))


FULL_STORE = "Full store"
FULL_DELETE = Sized("pause while all {:,} keys are deleted", 400_000)
PEAK_MEMORY = Sized("peak memory of a node with {:,} keys", FULL_DELETE.keys)
FOLLOWER_RESTART = Sized("restart of a follower with {:,} keys", 800_000)
ANY_SCAN = Sized(
    "longest pause in a list, sort, backup, hash or compaction of {:,} keys", FULL_DELETE.keys
)
WATCHED_DELETE = Sized("pause while {:,} watched keys are deleted", 20_000)
LEASE_REVOCATION = Sized("pause while a lease with {:,} keys is revoked", 100_000)
FULL_STORE_RATIOS = (
    (PEAK_MEMORY, "MiB", 1.0),
    (FOLLOWER_RESTART, "s", 1.0),
    (ANY_SCAN, "s", 1.0),
    (WATCHED_DELETE, "s", 0.75),
    (LEASE_REVOCATION, "s", 0.5),
    (FULL_DELETE, "s", 0.5),
)
"""The variant, measure and maximum ratio to etcd's result of each row with a full store."""

type Statistic = Callable[[Sequence[float]], float]


class Target(Struct, frozen=True):
    """A limit on a result, or on its ratio to another system's result."""

    title: str
    load: str
    at: str
    measure: str
    limit: float
    against: str = ""
    """The baseline of the ratio. If empty, the limit applies to the value itself."""
    of: str = KVORUM
    is_least: bool = False
    statistic: Statistic = median

    def bound(self) -> str:
        return f"{'≥' if self.is_least else '≤'} {self.limit:g}{self._unit()}"

    def shown(self, value: float) -> str:
        return f"{value:.2f}{self._unit()}"

    def _unit(self) -> str:
        return " ×" if self.against else f" {self.measure.split()[-1]}"

    def is_met_by(self, value: float) -> bool:
        return value >= self.limit if self.is_least else value <= self.limit


class Verdict(Struct, frozen=True):
    """The result for one target. ``value`` is None if the run did not measure it."""

    target: Target
    value: float | None
    spread: Ratio | None

    @property
    def is_met(self) -> bool | None:
        return None if self.value is None else self.target.is_met_by(self.value)


def clients_of(count: int, placement: str = "") -> str:
    clients = "1 client" if count == 1 else f"{count} clients"
    return f"{clients}, {placement}" if placement else clients


def go_rows() -> Iterator[tuple[str, str, float]]:
    """Yield the load, variant and minimum ratio of each of the Go client's rows."""
    for placement, ratios in {
        "": GO_RATIOS,
        ACROSS_ZONES: ZONE_RATIOS,
        OWN_CORE: SINGLE_RATIOS,
        QUARTER_CORE: LIMITED_RATIOS,
    }.items():
        for name, clients, least in ratios:
            yield GO_LOADS[name], clients_of(clients, placement), least


def handover_rows() -> Iterator[tuple[str, str]]:
    """Yield the load and variant of each row that reports the CPU time of a lock handover."""
    for placement in ("", QUARTER_CORE):
        yield GO_LOADS["mutex"], clients_of(32, placement)


def _go_client() -> Iterator[Target]:
    for load, at, least in go_rows():
        yield Target(f"{load}, {at}: rate", load, at, "per second", least, ETCD, is_least=True)
    for load, at in handover_rows():
        yield Target(f"{load}, {at}: CPU time", load, at, "µs", 1.0, ETCD)
    for at, measure in KUBERNETES_MEASURES:
        yield Target(f"{KUBERNETES}, {at}: {measure}", KUBERNETES, at, measure, 1.0, ETCD)


def _full_store() -> Iterator[Target]:
    for row, measure, most in FULL_STORE_RATIOS:
        yield Target(f"{FULL_STORE}, {row.at()}", FULL_STORE, row.at(), measure, most, ETCD)


def _secured() -> Iterator[Target]:
    """Yield the TLS targets, relative to unsecured kvorum."""
    for load, title, least in (("put", "put", 0.75), ("get", "linearizable get", 0.6)):
        name = f"{title}, {SECURED_AT}: rate against plain"
        yield Target(name, load, SECURED_AT, "per second", least, PLAIN, is_least=True)


def _pauses() -> Iterator[Target]:
    killed, stopped = "kill -9 of the leader, 3 nodes", "SIGTERM of the leader, 3 nodes"
    yield Target("no writes after kill -9 of the leader, median", PAUSE, killed, "s", 0.8)
    title = "no writes after kill -9 of the leader, worst"
    yield Target(title, PAUSE, killed, "s", 1.5, statistic=max)
    title = "no writes on SIGTERM of the leader, worst"
    yield Target(title, PAUSE, stopped, "s", 0.05, statistic=max)


TARGETS = (
    *_go_client(),
    *_full_store(),
    *_secured(),
    Target(
        "put with 1 M keys against 1 k keys",
        "put",
        f"64 connections, {MILLION}",
        "per second",
        0.9,
        ONE_K,
        is_least=True,
    ),
    Target(
        "put during a snapshot of 1 M keys against before: rate",
        SNAPSHOT,
        SNAPSHOT_AT,
        "per second",
        0.8,
        BEFORE,
        DURING,
        is_least=True,
    ),
    Target("the same: p99", SNAPSHOT, SNAPSHOT_AT, "p99 ms", 3.0, BEFORE, DURING),
    Target("the same: longest request", SNAPSHOT, SNAPSHOT_AT, "longest ms", 50, of=DURING),
    Target("resident memory of the leader with 1 M keys", RESIDENT, MILLION, "MiB", 1.0, ETCD),
    Target("time to serve again after kill -9, 1 M keys", SERVING, SERVING_AT, "s", 1.0, ETCD),
    *_pauses(),
    Target("1,000 watchers, 1,000 puts/s: put to event, p99", WATCH, WATCH_AT, "p99 ms", 50),
    Target("the same over gRPC", GRPC_WATCH, WATCH_AT, "p99 ms", 1.0, ETCD),
    Target(f"{MIRROR}, {MIRROR_DELAY}", MIRROR, MIRROR_DELAY, "s", 0.5),
    Target(f"{MIRROR}, {MIRROR_MEMORY}", MIRROR, MIRROR_MEMORY, "MiB", 50),
    Target(f"{MIRROR}, {MIRROR_IDLE}", MIRROR, MIRROR_IDLE, "ms", 10),  # one clock tick
)


def judge(results: Results) -> list[Verdict]:
    """Return a verdict for each target, in order."""
    return [_judge_one(target, results) for target in TARGETS]


def _judge_one(target: Target, results: Results) -> Verdict:
    row = results.row(target.load, target.at, target.measure)
    values = row.values.get(target.of) if row else None
    if row is None or not values:
        return Verdict(target, None, None)
    if not target.against:
        return Verdict(target, target.statistic(values), None)
    found = _ratio_of(row, target)
    return Verdict(target, found.median if found else None, found)


def _ratio_of(row: Row, target: Target) -> Ratio | None:
    return ratio(row.values[target.of], row.values.get(target.against, ()))
