"""The `kvorum check` command, which benchmarks a cluster or a disk and rates the results.

Request latencies are measured by this client. Disk and event loop latencies come from the
difference between each node's metrics before and after the run.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from enum import StrEnum
from functools import partial
from math import ceil
from pathlib import Path
from secrets import token_bytes, token_hex
from time import perf_counter, process_time

from msgspec import Struct

from kvorum.cli.cluster.node_metrics import FSYNC, LOOP_LAG, Histogram, NodeSample, sample_metrics
from kvorum.cli.credentials import Connection
from kvorum.cli.output import Result, columns, printable
from kvorum.cli.parsers.cluster import CheckArguments
from kvorum.cli.session import options_of, reports_errors
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Console, Exit
from kvorum.client import AsyncClient
from kvorum.client.errors import ClientError
from kvorum.client.tool_client import ToolClient
from kvorum.storage.fs import File, FileSystem, OsFileSystem
from kvorum.storage.segment import HEADER_BYTES, RECORDS_OFFSET, SEGMENT_BYTES
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.sizes import milliseconds_text

# --- Thresholds ------------------------------------------------------------------------------
#
# They assume the default timing: BROADCAST_TIME_MS of 100 and election timeouts from 500 ms. A
# leader that stalls for that long loses its leadership.


class Level(StrEnum):
    """A rating. ``slow`` adds latency, and ``unfit`` risks elections or data loss."""

    FIT = "fit"
    SLOW = "slow"
    UNFIT = "unfit"


class Threshold(Struct, frozen=True):
    """The limits for one measurement: fit up to ``fit_s``, slow up to ``slow_s``, else unfit.

    ``what`` identifies the measurement in JSON output, and ``label`` names it in messages.
    """

    what: str
    label: str
    fit_s: float
    slow_s: float
    if_slow: str
    if_unfit: str


DISK = Threshold(
    "sync of the log, p99",
    "WAL fsync p99",
    0.010,
    0.100,
    "every write waits for it",
    "put the data directory on a dedicated disk, preferably an SSD",
)
ROUND = Threshold(
    "round to a majority, median",
    "median quorum round trip",
    0.010,
    0.100,
    "every write and every linearizable read waits for it",
    "move the nodes closer together, or raise BROADCAST_TIME_MS and the election timeouts on all "
    "nodes",
)
LOOP = Threshold(
    "event loop held up, p99",
    "event loop lag p99",
    0.050,
    0.250,
    "requests wait for the CPU",
    "give the node a dedicated CPU",
)
THRESHOLDS = (DISK, ROUND, LOOP)

TOO_QUICK_S = 0.000_020
"""A median fsync faster than this cannot have reached the storage medium, only a cache."""


class Rating(Struct, frozen=True):
    """One rated result. ``subject`` is a node, a directory or the cluster."""

    level: Level
    subject: str
    text: str


def rated(threshold: Threshold, subject: str, seconds: float) -> Rating:
    """Rate a measurement against a threshold, and describe the result."""
    message = "too high to measure" if seconds == float("inf") else milliseconds_text(seconds)
    level, limit = Level.FIT, f"(fit up to {milliseconds_text(threshold.fit_s)})"
    if seconds > threshold.slow_s:
        level = Level.UNFIT
        limit = f"(unfit above {milliseconds_text(threshold.slow_s)}): {threshold.if_unfit}"
    elif seconds > threshold.fit_s:
        level, limit = Level.SLOW, f"{limit}: {threshold.if_slow}"
    return Rating(level, subject, f"{threshold.label} {message} {limit}")


def overall(ratings: Sequence[Rating]) -> Level:
    """Return the worst rating among the results."""
    levels = {rating.level for rating in ratings}
    return next((level for level in (Level.UNFIT, Level.SLOW) if level in levels), Level.FIT)


# --- Latency statistics ----------------------------------------------------------------------


class Latencies(Struct, frozen=True):
    """The sorted latencies of the successful operations in a run that took ``seconds``."""

    samples_s: tuple[float, ...]
    seconds: float
    failed: int = 0
    failure: str = ""

    @classmethod
    def of(
        cls, samples_s: Sequence[float], seconds: float, failed: int = 0, failure: str = ""
    ) -> Latencies:
        return cls(tuple(sorted(samples_s)), seconds, failed, failure)

    @property
    def count(self) -> int:
        return len(self.samples_s)

    @property
    def rate(self) -> float:
        """The number of successful operations per second."""
        return self.count / self.seconds if self.seconds else 0.0

    def quantile(self, q: float) -> float:
        """Return a quantile in seconds by the nearest-rank method, or 0 without samples."""
        if not self.samples_s:
            return 0.0
        return self.samples_s[max(0, ceil(q * self.count) - 1)]

    def fields(self) -> dict[str, object]:
        """Return the count, rate, failures and latency quantiles (in ms) as JSON fields."""
        named = {"p50Ms": 0.5, "p90Ms": 0.9, "p99Ms": 0.99, "p999Ms": 0.999, "maxMs": 1.0}
        quantiles = {name: round(self.quantile(q) * 1000, 3) for name, q in named.items()}
        payload: dict[str, object] = {"count": self.count, "perSecond": round(self.rate, 1)}
        return {**payload, **quantiles, "failed": self.failed}


# --- Load generation -------------------------------------------------------------------------

_CHANGES_MAX = 1000

type Operation = Callable[[int], Awaitable[object]]
"""One request. The argument is the number of the worker that sends it."""


async def repeat(operation: Operation, at_once: int, seconds: float) -> Latencies:
    """Run an operation in a loop on ``at_once`` workers for ``seconds``, counting failures."""
    samples: list[float] = []
    failed, failure = 0, ""
    start = perf_counter()

    async def work(number: int) -> None:
        nonlocal failed, failure
        while (begun := perf_counter()) - start < seconds:
            try:
                await operation(number)
            except ClientError as error:
                failed, failure = failed + 1, failure or str(error)
            else:
                samples.append(perf_counter() - begun)

    await asyncio.gather(*map(work, range(at_once)))
    return Latencies.of(samples, perf_counter() - start, failed, failure)


class Scratch:
    """The benchmark's temporary keys. They share a lease, so they expire if the check is killed."""

    def __init__(self, client: AsyncClient, value_bytes: int) -> None:
        self._client = client
        self._lease = ""
        self._prefix = f"_check/{token_hex(8)}"
        self._value = token_hex(value_bytes // 2 + 1)[:value_bytes]

    async def begin(self, lifetime_s: float) -> None:
        self._lease = (await self._client.leases.grant(lifetime_s)).id
        await self.put(0)

    async def end(self) -> None:
        if self._lease:
            await self._client.leases.revoke(self._lease)

    async def put(self, number: int) -> object:
        return await self._client.put(f"{self._prefix}/{number}", self._value, lease=self._lease)

    async def get(self, _number: int, *, stale: bool = False) -> object:
        return await self._client.get(f"{self._prefix}/0", stale=stale)  # one key for all workers

    async def watch(self, seconds: float) -> Latencies:
        """Measure the time from sending a put until it is acknowledged and a watch delivers it."""
        samples: list[float] = []
        async with self._client.watch(f"{self._prefix}/0") as changes:
            start = perf_counter()
            while (begun := perf_counter()) - start < seconds and len(samples) < _CHANGES_MAX:
                next_change = asyncio.ensure_future(anext(changes))
                try:
                    await self.put(0)
                    await next_change
                finally:
                    next_change.cancel()
                samples.append(perf_counter() - begun)
        return Latencies.of(samples, perf_counter() - start)


# --- Cluster benchmark -----------------------------------------------------------------------

READS_LINEARIZABLE, READS_STALE, WATCH = "reads", "stale reads", "change to watch"
NOT_MEASURED = "not measured"
_MARGIN_S = 60.0
"""The time added to the lease TTL, so that the temporary keys outlive the check."""
_LEADER_CHANGES = "kvorum_leader_changes_total"

type OnStep = Callable[[str], None]


class Plan(Struct, frozen=True):
    """The benchmark's parameters. There is one write step for each number in ``writers``."""

    seconds: float
    writers: tuple[int, ...]
    value_bytes: int


class NodeReport(Struct, frozen=True):
    """One node's metrics over the duration of the check."""

    name: str
    endpoint: str
    is_leader: bool
    syncs: int
    sync_p99_s: float | None
    loop_p99_s: float | None


class ClusterReport(Struct, frozen=True):
    steps: Mapping[str, Latencies]
    nodes: tuple[NodeReport, ...]
    voters: int
    leader_changes: int
    silent: tuple[str, ...]  # endpoints that were not measured, and why
    missing: tuple[str, ...]  # members that were not measured
    busy: float  # this client's CPU utilization; near 1, it was the bottleneck


async def check_cluster(
    client: AsyncClient, sample: Callable[[], list[NodeSample]], plan: Plan, on_step: OnStep
) -> ClusterReport:
    """Run the benchmark. Raise ClientError if the cluster is unavailable or not writable."""
    members = await client.cluster.members()
    before = {node.endpoint: node for node in await asyncio.to_thread(sample)}
    scratch = Scratch(client, plan.value_bytes)
    try:
        await scratch.begin((len(plan.writers) + 4) * plan.seconds + _MARGIN_S)
        computed, start = process_time(), perf_counter()
        steps = await _steps(scratch, plan, on_step)
        busy = (process_time() - computed) / (perf_counter() - start)
    finally:
        await scratch.end()
    measured: list[tuple[NodeSample, NodeSample]] = []
    silent: list[str] = []
    for node in await asyncio.to_thread(sample):
        if problem := _sample_error(before[node.endpoint], node):
            silent.append(f"{node.endpoint}: {problem}")
        else:
            measured.append((before[node.endpoint], node))
    names = {node.name for _, node in measured}
    return ClusterReport(
        steps,
        tuple(_node(*samples) for samples in measured),
        voters=sum(member.role == "voter" for member in members.members),
        leader_changes=sum(_growth(*samples) for samples in measured),
        silent=tuple(silent),
        missing=tuple(
            member.name or member.id for member in members.members if member.name not in names
        ),
        busy=busy,
    )


def _sample_error(before: NodeSample, after: NodeSample) -> str:
    """Return why a node's metrics from before and after the benchmark cannot be compared, or ""."""
    if error := after.error or before.error:
        return error
    started = {node.metrics.values.get("process_start_time_seconds") for node in (before, after)}
    if before.name == after.name and len(started) == 1:
        return ""
    return "this address is load-balanced across nodes, or the node restarted"


async def _steps(scratch: Scratch, plan: Plan, on_step: OnStep) -> Mapping[str, Latencies]:
    runs: list[tuple[str, Operation, int]] = [
        *((puts_by(writers), scratch.put, writers) for writers in plan.writers),
        (READS_LINEARIZABLE, scratch.get, 1),
        (READS_STALE, partial(scratch.get, stale=True), 1),
    ]
    steps = {}
    for name, operation, at_once in runs:
        on_step(name)
        steps[name] = await repeat(operation, at_once, plan.seconds)
    on_step(WATCH)
    steps[WATCH] = await scratch.watch(plan.seconds)
    return steps


def puts_by(at_once: int) -> str:
    """Return the JSON name of the benchmark step that has ``at_once`` concurrent writers."""
    return "puts, one after the other" if at_once == 1 else f"puts by {at_once} at once"


def _label(step: str) -> str:
    """Convert the JSON name of a benchmark step to its label in text output."""
    labels = {
        puts_by(1): "puts, 1 writer",
        READS_LINEARIZABLE: "linearizable reads",
        WATCH: "put to watch event",
    }
    return labels.get(step) or re.sub(r"puts by (\d+) at once", r"puts, \1 writers", step)


def _node(before: NodeSample, after: NodeSample) -> NodeReport:
    syncs = _during(FSYNC, before, after)
    loop = _during(LOOP_LAG, before, after)
    count = int(syncs.buckets[-1][1]) if syncs.buckets else 0
    p99_s, loop_s = syncs.quantile(0.99), loop.quantile(0.99)
    return NodeReport(after.name, after.endpoint, after.is_leader, count, p99_s, loop_s)


def _during(name: str, before: NodeSample, after: NodeSample) -> Histogram:
    earlier, later = (node.metrics.histograms.get(name, Histogram()) for node in (before, after))
    return later.since(earlier)


def _growth(before: NodeSample, after: NodeSample) -> int:
    earlier, later = (node.metrics.values.get(_LEADER_CHANGES, 0.0) for node in (before, after))
    return max(0, int(later - earlier))


def ratings_of(report: ClusterReport) -> Sequence[Rating]:
    """Rate the disks, network and CPUs, and report elections and failed requests."""
    nodes = report.nodes
    found = [rated(DISK, f"disk of {n.name}", n.sync_p99_s) for n in nodes if n.sync_p99_s]
    if report.voters > 1:  # a linearizable read costs one quorum round trip more than a stale one
        asked, local = (report.steps[n].quantile(0.5) for n in (READS_LINEARIZABLE, READS_STALE))
        found.append(rated(ROUND, "network between nodes", max(0.0, asked - local)))
    found += [rated(LOOP, f"processor of {n.name}", n.loop_p99_s) for n in nodes if n.loop_p99_s]
    if report.leader_changes:
        message = "the leader changed during the check: a disk, the network or a CPU stalled"
        found.append(Rating(Level.UNFIT, "cluster", message))
    for name, step in report.steps.items():
        if step.failed:
            message = f"{step.failed} of {step.failed + step.count} requests failed"
            found.append(
                Rating(Level.UNFIT, "cluster", f"{message} ({_label(name)}): {step.failure}")
            )
    found += [Rating(Level.SLOW, NOT_MEASURED, message) for message in report.silent]
    return found


# --- Disk benchmark --------------------------------------------------------------------------

RECORD_BYTES = 2048
"""The size of each write, about that of a WAL record with a dozen small puts."""

_IN_MEMORY = frozenset({"tmpfs", "ramfs"})
_REMOTE = frozenset({"nfs", "nfs4", "cifs", "smb3", "9p", "ceph", "glusterfs", "fuse.sshfs"})


class DiskReport(Struct, frozen=True):
    directory: str
    file_system: str
    latencies: Latencies
    ratings: tuple[Rating, ...]


def measure_disk(
    fs: FileSystem,
    directory: Path,
    seconds: float,
    *,
    file_system: str,
    clock: Callable[[], float] = perf_counter,
) -> DiskReport:
    """Measure synced writes into a preallocated 64 MiB file, as the WAL does. Raises OSError."""
    path = directory / f"kvorum-check-{token_hex(4)}.tmp"
    file = fs.create(path)
    try:
        file.allocate(SEGMENT_BYTES)
        file.sync()
        latencies = _write(file, seconds, clock)
    finally:
        file.close()
        fs.remove(path)
    ratings = tuple(_ratings(str(directory), file_system, latencies))
    return DiskReport(str(directory), file_system, latencies, ratings)


def _write(file: File, seconds: float, clock: Callable[[], float]) -> Latencies:
    header, payload = token_bytes(HEADER_BYTES), token_bytes(RECORD_BYTES - HEADER_BYTES)
    samples: list[float] = []
    offset, start = RECORDS_OFFSET, clock()
    now = start
    while now - start < seconds:
        file.write_durably((header, payload), offset)
        before, now = now, clock()
        samples.append(now - before)
        offset += RECORD_BYTES
        if offset + RECORD_BYTES > SEGMENT_BYTES:
            offset = RECORDS_OFFSET
    return Latencies.of(samples, now - start)


def _ratings(where: str, file_system: str, latencies: Latencies) -> Iterator[Rating]:
    yield rated(DISK, where, latencies.quantile(0.99))
    median_s = latencies.quantile(0.5)
    if file_system in _IN_MEMORY:
        message = f"{file_system} is in memory, so its data is lost when the machine stops"
        yield Rating(Level.UNFIT, where, message)
    elif median_s < TOO_QUICK_S:
        message = (
            f"an fsync of {milliseconds_text(median_s)} only reaches a cache: without power-loss "
            "protection, acknowledged writes can be lost"
        )
        yield Rating(Level.SLOW, where, message)
    if file_system in _REMOTE:
        advice = "make sure that it honors fsync and file locks"
        yield Rating(Level.SLOW, where, f"{file_system} is a network file system: {advice}")
    if file_system == "overlay":
        message = "overlay is the container's writable layer and is deleted with the container"
        yield Rating(Level.SLOW, where, f"{message}; use a volume")


def file_system_of(directory: Path, mounts: str) -> str:
    """Return a directory's file system type from the text of /proc/self/mounts, or ""."""
    best, kind = "", ""
    for line in mounts.splitlines():
        _, point, found, *_ = [*line.split(), "", "", ""]
        point = point.replace("\\040", " ")
        if len(point) >= len(best) and directory.is_relative_to(point or "?"):
            best, kind = point, found
    return kind


# --- The command -----------------------------------------------------------------------------

_VALUE_BYTES_MAX = 1 << 20
_WRITERS_MAX = 1000
_SECONDS_MAX = 600
_BUSY = 0.7
_SAMPLE_S = 5.0
"""The timeout of each status or metrics request."""
_MOUNTS = Path("/proc/self/mounts")


@reports_errors
def run_check(arguments: CheckArguments, console: Console) -> Result:
    if arguments.seconds > _SECONDS_MAX:
        raise InvalidOption(f"--seconds must be at most {_SECONDS_MAX}")
    if arguments.disk is not None:
        report = _disk(arguments.disk, arguments.seconds)
        return Result(disk_fields(report), disk_text(report), code=exit_of(report.ratings))
    if not 1 <= arguments.value_bytes <= _VALUE_BYTES_MAX:
        raise InvalidOption(f"--value-bytes must be 1 to {_VALUE_BYTES_MAX}")
    plan = Plan(arguments.seconds, _writers(arguments.writers), arguments.value_bytes)
    measured = asyncio.run(_cluster(arguments.connection, plan, console))
    ratings = ratings_of(measured)
    text = cluster_text(measured, ratings)
    return Result(cluster_fields(measured, ratings), text, code=exit_of(ratings))


def exit_of(ratings: Sequence[Rating]) -> Exit:
    """Return exit code 4 if any result is unfit, otherwise 0."""
    return Exit.CONFLICT if overall(ratings) is Level.UNFIT else Exit.DONE


def _writers(text: str) -> tuple[int, ...]:
    numbers = [part.strip() for part in text.split(",")]
    if not all(part.isdecimal() and 0 < int(part) <= _WRITERS_MAX for part in numbers):
        raise InvalidOption(
            f"--writers {text!r} is not a list of numbers from 1 to {_WRITERS_MAX}, such as 1,16"
        )
    return tuple(dict.fromkeys(map(int, numbers)))


def _disk(directory: Path, seconds: float) -> DiskReport:
    resolved = directory.resolve()
    if not resolved.is_dir():
        raise ToolError(f"{directory} is not a directory")
    mounts = _MOUNTS.read_text(errors="replace") if _MOUNTS.exists() else ""
    kind = file_system_of(resolved, mounts)
    try:
        with graceful_termination():  # delete the test file on SIGTERM too
            return measure_disk(OsFileSystem(), resolved, seconds, file_system=kind)
    except OSError as error:
        where = error.filename or directory
        raise ToolError(f"{where} cannot be measured: {error.strerror}") from error


async def _cluster(connection: Connection, plan: Plan, console: Console) -> ClusterReport:
    def on_step(step: str) -> None:
        if console.stderr.isatty():
            console.warn(f"kvorum: measuring {_label(step)} …")

    options = options_of(connection)
    with ToolClient(**options) as sampler:
        async with AsyncClient(**options) as client:
            sample = partial(sample_metrics, sampler, _SAMPLE_S)
            return await check_cluster(client, sample, plan, on_step)


# --- Output ----------------------------------------------------------------------------------

_HEADS = ("", "OPS/S", "P50", "P90", "P99", "MAX")


def disk_text(report: DiskReport) -> str:
    what = f"synced writes of {RECORD_BYTES} bytes"
    kind = report.file_system or "file system unknown"
    table = columns([_HEADS, _row(what, report.latencies)])
    return "\n".join([f"{report.directory} ({kind})", "", *table, "", *_verdict(report.ratings)])


def cluster_text(report: ClusterReport, ratings: Sequence[Rating]) -> str:
    table = columns([_HEADS, *(_row(_label(name), step) for name, step in report.steps.items())])
    if report.busy > _BUSY:
        table += ["", "This client's CPU was the bottleneck. The cluster can handle more."]
    lines = [*table, "", *_verdict(ratings, is_partial=bool(report.silent or report.missing))]
    if report.missing:
        missing = printable(", ".join(report.missing))
        lines.append(f"Not measured: {missing}. List every member in --endpoint.")
    return "\n".join(lines)


def _row(name: str, latencies: Latencies) -> tuple[str, ...]:
    quantiles = (milliseconds_text(latencies.quantile(q)) for q in (0.5, 0.9, 0.99, 1.0))
    return (name, f"{latencies.rate:,.0f}", *quantiles)


def _verdict(ratings: Sequence[Rating], *, is_partial: bool = False) -> list[str]:
    lines = [
        f"{rating.level.upper():<6} {rating.subject}: {printable(rating.text)}"
        for rating in ratings
    ]
    verdict = {
        Level.FIT: "Everything that was measured is fit." if is_partial else "All checks passed.",
        Level.SLOW: "Usable, but the items marked SLOW limit performance.",
        Level.UNFIT: "Not fit for production: fix the items marked UNFIT.",
    }
    return [*lines, "", verdict[_level(ratings)]]


def _level(ratings: Sequence[Rating]) -> Level:
    """Return the worst of the ratings, ignoring endpoints that were not measured."""
    return overall([rating for rating in ratings if rating.subject != NOT_MEASURED])


def disk_fields(report: DiskReport) -> dict[str, object]:
    return {
        "directory": report.directory,
        "fileSystem": report.file_system,
        "writeBytes": RECORD_BYTES,
        "syncs": report.latencies.fields(),
        **_verdict_fields(report.ratings),
    }


def cluster_fields(report: ClusterReport, ratings: Sequence[Rating]) -> dict[str, object]:
    return {
        "steps": {name: step.fields() for name, step in report.steps.items()},
        "nodes": [
            {
                "name": node.name,
                "endpoint": node.endpoint,
                "isLeader": node.is_leader,
                "syncs": node.syncs,
                "syncP99Ms": _ms(node.sync_p99_s),
                "loopLagP99Ms": _ms(node.loop_p99_s),
            }
            for node in report.nodes
        ],
        "notMeasured": list(report.missing),
        "voters": report.voters,
        "leaderChanges": report.leader_changes,
        "clientBusy": round(report.busy, 2),
        **_verdict_fields(ratings),
    }


def _ms(seconds: float | None) -> float | None:
    """Convert seconds to milliseconds. Infinity becomes None, because JSON cannot represent it."""
    return None if seconds in (None, float("inf")) else round(seconds * 1000, 3)


def _verdict_fields(ratings: Sequence[Rating]) -> dict[str, object]:
    return {
        "level": _level(ratings),
        "findings": list(ratings),
        "thresholds": [
            {
                "what": threshold.what,
                "fitMs": threshold.fit_s * 1000,
                "slowMs": threshold.slow_s * 1000,
            }
            for threshold in THRESHOLDS
        ],
    }
