"""The rows of the benchmark of interfaces, and the step that measures one of them."""

import json
import os
import re
import select
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, nullcontext
from dataclasses import dataclass, replace
from http.client import HTTPConnection
from pathlib import Path
from statistics import median
from typing import IO, Any

import msgspec
from msgspec import Struct

from bench.clusters.systems import KVORUM, System, answer
from bench.comparison.cluster_pair import WARM_UP_CONNECTIONS, WARM_UP_S, ClusterPair, Effort, Setup
from bench.interfaces.applications import DATACLASS, FOLDER, MODEL, SCHEMA, running_application
from bench.interfaces.loads import Job
from bench.load.checking import DisturbedError, WrongDataError
from bench.load.dialects import Keys, base64, http
from bench.load.generators import wrk
from bench.programs import etcd_program
from bench.report.results import Row
from bench.report.tables import number
from bench.report.targets import ASYNCIO, CLI, ETCD_API, PYTHON, REST
from tests.compat.etcd.programs.environments import python_with
from tools.ensure_programs import ROOT

GROUP = "interfaces"
EFFORT = Effort(rounds=5, seconds=0.2, trials=0)
PEER_PACKAGES = ("etcd-sdk-python==0.0.7", "aetcd==1.0.0", "etcd3gw==2.8.0", "msgspec")
DRIVERS = {
    PYTHON: "kvorum_python:Blocking",
    ASYNCIO: "kvorum_python:Asyncio",
    CLI: "commands:Kvorum",
    REST: "rest:Kvorum",
    ETCD_API: "rest:Gateway",
}
PEERS = {
    PYTHON: {"etcd-sdk-python": "etcd_python:Pyetcd"},
    ASYNCIO: {"aetcd": "etcd_python:Aetcd"},
    CLI: {"etcdctl": "commands:Etcdctl"},
    REST: {"etcd's JSON gateway": "rest:Gateway"},
}
VALUE_BYTES = 200
KEYS_MIN = 200
"""The keys of a load whose size is not their number."""
TIMEOUT_S = 120
FOLDERS = 64
HISTORY_BYTES = 4 << 20
"""A limit that seconds of writes reach. Lowering it also makes a node compact without a delay."""
BUSY = Setup(f"{GROUP}, {FOLDERS} busy folders", history_bytes=HISTORY_BYTES)


class Feature(Struct, frozen=True):
    """A function in ``loads``, with what its size means and how it is checked and counted."""

    load: str
    title: str
    unit: str = ""
    """What the size counts. ``keys`` are stored, ``bytes`` are a value's and ``callers`` run."""
    revisions: int = 0
    """The revisions that each call must at least create."""
    counts_keys: bool = False
    """Whether the rate is in keys or locks instead of calls."""
    has_peer: bool = True
    """Whether etcd has an equal. Otherwise, the peer is kvorum at a tenth of the size."""
    application: str = ""
    """The kind that checks the keys. If the load writes, the peer is kvorum without it."""


def _checked(load: str, title: str, unit: str, application: str = DATACLASS) -> Feature:
    return Feature(load, f"{title} checked by a {application}", unit, 1, application=application)


_ALL = (PYTHON, ASYNCIO, CLI, REST)
_LIBRARIES = (PYTHON, ASYNCIO)
_APIS = (PYTHON, ASYNCIO, REST)
_LIST_SIZES = (200, 20_000)
# Backups come first, while the store has only their keys. The loads that read the history come
# next, because later writes may compact it. Held locks and quotas stay, so they come last.
ROWS: Sequence[tuple[Feature, Sequence[str], Sequence[int]]] = (
    (Feature("backup", "snapshot save", "keys"), [CLI], _LIST_SIZES),
    (Feature("replay", "watch of past events", "keys", counts_keys=True), _ALL, _LIST_SIZES),
    (Feature("history", "history", "keys", counts_keys=True, has_peer=False), _ALL, [20_000]),
    (Feature("values", "list with values", "keys", counts_keys=True), _APIS, _LIST_SIZES),
    (Feature("names", "ls", "keys", counts_keys=True), [CLI], _LIST_SIZES),
    (Feature("export", "export", "keys", counts_keys=True), [CLI], _LIST_SIZES),
    (Feature("status", "status"), [CLI], [1]),
    (Feature("start", "import the client and put", revisions=1), _LIBRARIES, [1]),
    (Feature("get", "get", "bytes"), _ALL, (VALUE_BYTES, 65_536)),
    (Feature("get", "get", "callers"), [PYTHON], [16]),
    (Feature("get", "get", "callers"), [ASYNCIO], [64]),
    (Feature("put", "put", "bytes", 1), _ALL, (VALUE_BYTES, 65_536)),
    (Feature("put", "put", "callers", 1), [PYTHON], [16]),
    (Feature("put", "put", "callers", 1), [ASYNCIO], [64]),
    (Feature("swap", "read and compare-and-set", revisions=1), _APIS, [1]),
    (Feature("transaction", "transaction", "puts", 1), _ALL, (2, 100)),
    (Feature("lease", "grant, put and revoke", "keys", 2), _ALL, [1]),
    (Feature("lease", "grant, put and revoke", "keys", 2), _APIS, [100]),
    (Feature("lock", "lock and unlock", "callers", 2), _ALL, [1]),
    (Feature("lock", "lock and unlock", "callers", 2), _LIBRARIES, [8]),
    (Feature("register", "register for a command", revisions=2), [CLI], [1]),
    (Feature("semaphore", "semaphore", "callers", 2, has_peer=False), _LIBRARIES, [100]),
    (Feature("notify", "put and its event", "watches", 1), _APIS, (1, 20)),
    (
        Feature("mirror", "mirror start", "keys", counts_keys=True, has_peer=False),
        _LIBRARIES,
        [2000],
    ),
    (Feature("update", "mirror update", "keys", 1, has_peer=False), _LIBRARIES, [2000]),
    (Feature("revert", "revert", "keys", 1, counts_keys=True, has_peer=False), _ALL, [5000]),
    (
        Feature("import_file", "import", "keys", 1, counts_keys=True, has_peer=False),
        [CLI],
        [20_000],
    ),
    (
        Feature("export_yaml", "export as YAML", "keys", counts_keys=True, has_peer=False),
        [CLI],
        [2000],
    ),
    (
        Feature("deploy", "import --merge", "keys", 1, counts_keys=True, has_peer=False),
        [CLI],
        [2000],
    ),
    (
        Feature("validated_deploy", "import --schema", "keys", 1, counts_keys=True, has_peer=False),
        [CLI],
        [2000],
    ),
    (
        Feature("holders", "list of locks", "locks", counts_keys=True, has_peer=False),
        [CLI, REST],
        [200],
    ),
    (_checked("put", "put", "keys"), [*_ALL, ETCD_API], [200]),
    (_checked("put", "put", "keys"), [PYTHON], [20_000]),
    (_checked("put", "put", "keys", MODEL), [PYTHON], _LIST_SIZES),
    (_checked("put", "put", "keys", SCHEMA), [PYTHON], [200]),
    (_checked("put", "put", "callers"), [ASYNCIO], [32]),
    (_checked("put", "put", "instances"), [PYTHON], [500]),
    (_checked("deploy", "import --merge", "keys"), [CLI], [2000]),
    (
        Feature("instances", "mirrors", "instances", has_peer=False, application=DATACLASS),
        [CLI],
        [500],
    ),
    (Feature("put_with_quota", "put under a quota", "keys", 1, has_peer=False), _APIS, [2000]),
)
BUSY_ROWS: Sequence[tuple[Feature, Sequence[str], Sequence[int]]] = (
    (Feature("get", "get", "callers"), [ASYNCIO], [64]),
    (Feature("put", "put", "callers", 1), _ALL, [1]),
    (Feature("put", "put", "callers", 1), [PYTHON], [16]),
    (Feature("put", "put", "callers", 1), [ASYNCIO], [64]),
    (Feature("swap", "read and compare-and-set", revisions=1), [PYTHON], [1]),
    (Feature("transaction", "transaction", "puts", 1), [PYTHON], [100]),
    (Feature("lease", "grant, put and revoke", "keys", 2), [PYTHON], [100]),
    (Feature("lock", "lock and unlock", "callers", 2), [PYTHON], [1]),
)
"""The rows that are repeated with keys in ``FOLDERS`` folders, whose histories are full."""
BUSY_KEYS = Keys("team-", 4 * FOLDERS, VALUE_BYTES, folders=FOLDERS)


def _gateway(system: System, path: str, **body: object) -> Any:
    """Call the leader through etcd's JSON gateway, which both systems serve."""
    address = system.grpc_url(system.cluster.leader()).removeprefix("http://")
    with closing(HTTPConnection(address, timeout=TIMEOUT_S)) as connection:
        return answer(connection, http("POST", f"/v3/{path}", json.dumps(body)))


def _revision(system: System) -> int:
    return int(_gateway(system, "kv/range", key=base64("any"))["header"]["revision"])


def _discard_history(system: System) -> None:
    """Remove the warm-up's writes from later backups."""
    _gateway(system, "kv/compaction", revision=_revision(system), physical=True)
    _gateway(system, "maintenance/defragment")


def _fill_histories(pair: ClusterPair) -> None:
    """Put until kvorum's shared history and those of the folders are full. etcd gets as long."""
    if BUSY_KEYS in pair.filled:
        return
    pair.fill(BUSY_KEYS)
    files = pair.request_files("put", BUSY_KEYS)
    enough = _revision(pair.kvorum) + 2 * HISTORY_BYTES // VALUE_BYTES
    while (before := _revision(pair.kvorum)) < enough:
        for name, system in pair.systems.items():
            wrk(files[name], system.url(system.cluster.leader()), WARM_UP_CONNECTIONS, WARM_UP_S)
        check_revisions("filling the histories", _revision(pair.kvorum) - before, 1)


def check_revisions(what: str, created: int, least: int) -> None:
    if created < least:
        raise WrongDataError(f"{what}: {created} revisions instead of at least {least}")


class Worker(Struct, frozen=True):
    """A running ``bench.interfaces.worker``."""

    system: System
    job: Job
    stdin: IO[str]
    stdout: IO[str]

    def calls_per_s(self, seconds: float, revisions: int) -> float:
        """Run one round. Raises ``WrongDataError`` if it fails or its writes are missing."""
        before = _revision(self.system)
        print(seconds, file=self.stdin, flush=True)
        if not select.select([self.stdout], [], [], seconds + TIMEOUT_S)[0]:
            raise TimeoutError(f"{self.job.driver} has not finished after {TIMEOUT_S} s")
        if not (printed := self.stdout.readline()):
            raise WrongDataError(f"{self.job.driver} failed, see above")
        calls, took_s = map(float, printed.split())
        check_revisions(self.job.driver, _revision(self.system) - before, int(calls) * revisions)
        return calls / took_s


@contextmanager
def running_worker(system: System, job: Job) -> Iterator[Worker]:
    is_peer = job.driver.startswith("etcd_python")
    python = python_with(*PEER_PACKAGES) if is_peer else sys.executable
    command = [python, "-m", "bench.interfaces.worker", msgspec.json.encode(job).decode()]
    # Without cached bytecode, each start would compile. The user's settings must not apply.
    ignored = ("PYTHONDONTWRITEBYTECODE", "KVORUM_", "ETCDCTL_")
    environ = {name: text for name, text in os.environ.items() if not name.startswith(ignored)}
    pipe = subprocess.PIPE
    with subprocess.Popen(
        command, cwd=ROOT, env=environ, stdin=pipe, stdout=pipe, text=True
    ) as run:
        assert run.stdin is not None
        assert run.stdout is not None
        try:
            yield Worker(system, job, run.stdin, run.stdout)
        finally:
            run.kill()


@dataclass(frozen=True)
class Comparison:
    """A feature through one interface at one size, beside its fastest peer."""

    feature: Feature
    interface: str
    size: int
    group: str = GROUP
    setup: Setup = Setup(GROUP)  # noqa: RUF009 - it is frozen

    @property
    def load(self) -> str:
        where = f" in {FOLDERS} busy folders" if self.setup is BUSY else ""
        return f"{self.interface}: {self.feature.title}{where}"

    @property
    def title(self) -> str:
        return f"{self.load}, {self.at(self.size)}"

    def at(self, size: int) -> str:
        unit = self.feature.unit or "callers"
        if unit == "callers":
            unit = {PYTHON: "threads", ASYNCIO: "tasks"}.get(self.interface, unit)
        return f"{size:,} {unit}" if size > 1 else f"1 {re.sub(r'(?<=h)es$|s$', '', unit)}"

    def takes_s(self, effort: Effort) -> float:
        return 0.5 + (effort.rounds + 1) * (2 * effort.seconds + 0.1)

    def keys(self, size: int) -> Keys:
        """Return the keys for one side. Loads that only read share theirs, except for backups."""
        if self.setup is BUSY:
            return BUSY_KEYS
        feature = self.feature
        is_shared = not feature.revisions and feature.load != "backup"
        owner = "shared" if is_shared else f"{self.interface}-{feature.load}".replace(" ", "-")
        count = size if feature.unit == "keys" else KEYS_MIN
        if feature.application:
            kind = feature.application.partition(" ")[0]
            return Keys(f"{owner}-{size}-{feature.unit}-{kind}/{FOLDER}", count, VALUE_BYTES)
        if feature.unit == "bytes":
            return Keys(f"{owner}-{size}-bytes/", KEYS_MIN // 10, size)
        return Keys(f"{owner}-{size}-{feature.unit}/", count, VALUE_BYTES)

    def job(self, system: System, driver: str, size: int, scratch: str) -> Job:
        """Describe the load of one side, whose keys must be stored."""
        keys = self.keys(size)
        if self.feature.revisions:
            revision = _revision(system) + 1
        else:
            [first] = _gateway(system, "kv/range", key=base64(keys.name(0)))["kvs"]
            revision = int(first["create_revision"])
        url_of = system.grpc_url if self.interface == ETCD_API else system.url
        return Job(
            driver,
            self.feature.load,
            url_of(system.cluster.leader()),
            keys,
            revision=revision,
            size=size,
            callers=size if self.feature.unit == "callers" else 1,
            scratch=scratch,
            etcdctl=str(etcd_program("etcdctl")) if driver == PEERS[CLI]["etcdctl"] else "",
        )

    def application(self, url: str, scratch: str) -> AbstractContextManager[None]:
        """Run the application that checks the keys, if there is one. They must be stored."""
        if not self.feature.application:
            return nullcontext()
        instances = self.size if self.feature.unit == "instances" else 1
        keys = self.keys(self.size)
        return running_application(self.feature.application, url, keys, instances, Path(scratch))

    def _sides(self, pair: ClusterPair) -> Mapping[str, tuple[System, str, Comparison]]:
        """Return the system, driver and load of kvorum and of each peer."""
        ours, small = DRIVERS[self.interface], replace(self, size=self.size // 10)
        sides: dict[str, tuple[System, str, Comparison]] = {KVORUM: (pair.kvorum, ours, self)}
        if not self.feature.has_peer:
            return sides | {f"{KVORUM}, {self.at(small.size)}": (pair.kvorum, ours, small)}
        if self.feature.application:
            unchecked = replace(self, feature=msgspec.structs.replace(self.feature, application=""))
            return sides | {f"{KVORUM}, unchecked": (pair.kvorum, ours, unchecked)}
        peers = PEERS[self.interface]
        if (self.interface, self.feature.load) == (PYTHON, "start"):
            peers = peers | {"etcd3gw": "etcd_python:Etcd3gw"}
        return sides | {name: (pair.etcd, driver, self) for name, driver in peers.items()}

    def run(self, pair: ClusterPair) -> Sequence[Row]:
        sides = self._sides(pair)
        if self.setup is BUSY:
            _fill_histories(pair)
        for _, _, side in sides.values():
            pair.fill(side.keys(side.size))
        if self.feature.load == "backup":
            for system in pair.systems.values():
                _discard_history(system)
        leaders = [system.cluster.leader() for system in pair.systems.values()]
        with ExitStack() as stack:
            workers, scratch = {}, str(pair.scratch)
            for name, (system, driver, side) in sides.items():
                stack.enter_context(side.application(system.url(system.cluster.leader()), scratch))
                job = side.job(system, driver, side.size, scratch)
                workers[name] = stack.enter_context(running_worker(system, job))
            rates = self._alternate(workers, pair.effort)
        if leaders != [system.cluster.leader() for system in pair.systems.values()]:
            raise DisturbedError("a leader changed during the run")
        peer = max(rates.keys() - {KVORUM}, key=lambda name: median(rates[name]))
        shown = {name: rates[name] for name in (KVORUM, peer)}
        pair.progress.found("; ".join(f"{name}: {number(median(shown[name]))}/s" for name in shown))
        return [Row(self.load, self.at(self.size), "per second", shown)]

    def _alternate(self, workers: Mapping[str, Worker], effort: Effort) -> dict[str, list[float]]:
        """Warm each side up, and return its rates. The side that goes first alternates too."""
        order = list(workers)
        rates: dict[str, list[float]] = {name: [] for name in order}
        for worker in workers.values():
            worker.calls_per_s(effort.seconds / 4, self.feature.revisions)
        for _ in range(effort.rounds):
            order.reverse()
            for name in order:
                per_call = workers[name].job.size if self.feature.counts_keys else 1
                calls_per_s = workers[name].calls_per_s(effort.seconds, self.feature.revisions)
                rates[name].append(per_call * calls_per_s)
        return rates


def interface_plan() -> Sequence[Comparison]:
    return [
        Comparison(feature, interface, size, setup=setup)
        for setup, rows in ((Setup(GROUP), ROWS), (BUSY, BUSY_ROWS))
        for feature, interfaces, sizes in rows
        for interface in interfaces
        for size in sizes
    ]
