"""The measurements and ratings of `kvorum check`."""

import errno
import itertools
import json
from collections.abc import Callable, Mapping
from pathlib import Path

import pytest

from kvorum.cli.cluster.check import (
    DISK,
    LOOP,
    READS_LINEARIZABLE,
    READS_STALE,
    ROUND,
    ClusterReport,
    DiskReport,
    Latencies,
    Level,
    NodeReport,
    Rating,
    cluster_fields,
    cluster_text,
    disk_text,
    exit_of,
    file_system_of,
    measure_disk,
    overall,
    rated,
    ratings_of,
    repeat,
)
from kvorum.cli.cluster.node_metrics import FSYNC, Histogram, parse_metrics
from kvorum.cli.output import json_block
from kvorum.client.errors import Full
from kvorum.client.request import Response
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.cli.command_line import CommandLine
from tests.support.net.dead_endpoint import dead_endpoint
from tests.support.storage.snaps import fails_with

INFINITE = float("inf")
MS = 0.001

METRICS = b"""\
# HELP kvorum_wal_fsync_duration_seconds How long a sync took.
# TYPE kvorum_wal_fsync_duration_seconds histogram
kvorum_wal_fsync_duration_seconds_bucket{le="0.001"} 90.0
kvorum_wal_fsync_duration_seconds_bucket{le="0.01"} 99.0
kvorum_wal_fsync_duration_seconds_bucket{le="+Inf"} 100.0
kvorum_wal_fsync_duration_seconds_count 100.0
# TYPE kvorum_peer_connected gauge
kvorum_peer_connected{peer="b:1"} 1.0
# TYPE kvorum_is_serving gauge
kvorum_is_serving 1.0
# TYPE kvorum_build info
kvorum_build_info{version="1.2"} 1.0
# TYPE process_start_time_seconds gauge
process_start_time_seconds 1.7e+09
"""


def constant(seconds: float, count: int = 100, failed: int = 0) -> Latencies:
    return Latencies.of([seconds] * count, 1.0, failed, "it is full" if failed else "")


class TestLatencies:
    def test_quantiles_are_samples(self) -> None:
        found = Latencies.of([n * MS for n in range(100, 0, -1)], 2.0)
        assert [round(found.quantile(q) * 1000) for q in (0, 0.5, 0.9, 0.99, 1)] == [
            *(1, 50, 90, 99, 100)
        ]
        assert found.rate == 50

    @pytest.mark.parametrize("q", [0, 0.5, 1])
    def test_few_and_none(self, q: float) -> None:
        assert Latencies.of([0.5], 1.0).quantile(q) == 0.5
        assert Latencies.of([], 0.0).quantile(q) == Latencies.of([], 0.0).rate == 0


class TestMetrics:
    def test_values_and_histograms(self) -> None:
        found = parse_metrics(Response(200, {}, METRICS))
        assert found.values["kvorum_is_serving"] == 1.0
        assert "kvorum_peer_connected" not in found.values
        assert found.histograms[FSYNC].quantile(0.5) == 0.001

    def test_a_quantile_is_the_bound_above_it(self) -> None:
        histogram = Histogram(((0.001, 90.0), (0.01, 99.0), (INFINITE, 100.0)))
        assert [histogram.quantile(q) for q in (0.9, 0.91, 0.99, 1.0)] == [
            *(0.001, 0.01, 0.01, INFINITE)
        ]

    def test_only_the_time_of_the_check_counts(self) -> None:
        before = Histogram(((0.001, 0.0), (0.01, 50.0), (INFINITE, 50.0)))
        after = Histogram(((0.001, 10.0), (0.01, 60.0), (INFINITE, 60.0)))
        assert after.since(before).quantile(0.99) == 0.001
        assert after.since(after).quantile(0.99) is None
        assert Histogram(()).quantile(0.5) is None


class TestVerdicts:
    @pytest.mark.parametrize(
        ("seconds", "level", "words"),
        [
            (0.0101, Level.SLOW, "p99 10 ms (fit up to 10 ms): every write waits for it"),
            (0.01, Level.FIT, "WAL fsync p99 10 ms (fit up to 10 ms)"),
            (0.1, Level.SLOW, "p99 100 ms (fit up to 10 ms)"),
            (0.2, Level.UNFIT, "p99 200 ms (unfit above 100 ms): put the data directory"),
            (INFINITE, Level.UNFIT, "p99 too high to measure"),
        ],
    )
    def test_a_rating_names_its_threshold(self, seconds: float, level: Level, words: str) -> None:
        finding = rated(DISK, "disk", seconds)
        assert finding.level is level
        assert words in finding.text

    def test_the_worst_rating_decides(self) -> None:
        fit, slow, unfit = (Rating(level, "", "") for level in Level)
        assert overall([]) is Level.FIT
        assert overall([fit, slow, fit]) is Level.SLOW
        assert overall([slow, unfit, fit]) is Level.UNFIT
        assert [exit_of([each]) for each in (fit, slow, unfit)] == [0, 0, 4]

    @pytest.mark.parametrize("threshold", [DISK, ROUND, LOOP])
    def test_thresholds_are_in_order(self, threshold: type) -> None:
        assert rated(threshold, "", 0.0).level is Level.FIT  # type: ignore[arg-type]  # a Threshold


class TestDisk:
    def report(self, step_s: float, file_system: str = "ext4", seconds: float = 1.0) -> DiskReport:
        fs = MemoryFileSystem()
        fs.make_directory(Path("/d"))
        found = measure_disk(
            fs, Path("/d"), seconds, file_system=file_system, clock=clock_of(step_s)
        )
        assert fs.names(Path("/d")) == [], "nothing is left"
        return found

    def test_every_write_is_timed(self) -> None:
        found = self.report(0.004)
        assert (found.latencies.count, round(found.latencies.quantile(0.99), 3)) == (250, 0.004)
        assert [each.level for each in found.ratings] == [Level.FIT]
        assert "All checks passed." in disk_text(found)

    @pytest.mark.parametrize(
        ("step_s", "file_system", "level", "words"),
        [
            (0.05, "ext4", Level.SLOW, "every write waits for it"),
            (0.3, "ext4", Level.UNFIT, "put the data directory on a dedicated disk"),
            (0.001, "tmpfs", Level.UNFIT, "tmpfs is in memory"),
            (0.00001, "ext4", Level.SLOW, "only reaches a cache"),
            (0.001, "nfs4", Level.SLOW, "a network file system"),
            (0.001, "overlay", Level.SLOW, "use a volume"),
        ],
    )
    def test_problems_are_rated_and_described(
        self, step_s: float, file_system: str, level: Level, words: str
    ) -> None:
        found = self.report(step_s, file_system, seconds=100 * step_s)
        assert overall(found.ratings) is level
        assert words in disk_text(found)

    def test_a_full_disk_leaves_nothing_behind(self) -> None:
        fs = MemoryFileSystem()
        fs.make_directory(Path("/d"))
        fs.fault = fails_with(errno.ENOSPC, "allocate")
        with pytest.raises(OSError, match="ENOSPC"):
            measure_disk(fs, Path("/d"), 1.0, file_system="ext4")
        assert fs.names(Path("/d")) == []

    @pytest.mark.parametrize(
        ("directory", "kind"),
        [("/", "ext4"), ("/tmp/x", "tmpfs"), ("/tmpfoo", "ext4"), ("/my disk/d", "xfs")],
    )
    def test_which_file_system_it_is(self, directory: str, kind: str) -> None:
        mounts = "/dev/sda / ext4 rw 0 0\nt /tmp tmpfs rw 0 0\n/dev/sdb /my\\040disk xfs rw 0 0\n"
        assert file_system_of(Path(directory), mounts) == kind
        assert file_system_of(Path(directory), "") == ""


async def test_failures_are_counted_and_the_first_is_reported(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(f"{repeat.__module__}.perf_counter", clock_of(MS))
    calls = itertools.count()

    async def operation(number: int) -> object:
        call = next(calls)
        if call % 2:
            raise Full(f"no room for {call}")
        return number

    found = await repeat(operation, 3, 0.02)
    assert found.count > 0
    assert abs(found.count - found.failed) <= 3
    assert found.failure == "no room for 1"


def clock_of(step_s: float) -> Callable[[], float]:
    """Return a clock that advances by ``step_s`` on each call."""
    ticks = itertools.count()
    return lambda: next(ticks) * step_s


def report(
    *,
    steps: Mapping[str, Latencies] | None = None,
    sync_s: float | None = 0.002,
    loop_s: float | None = 0.01,
    voters: int = 3,
    leader_changes: int = 0,
    silent: tuple[str, ...] = (),
    missing: tuple[str, ...] = (),
    busy: float = 0.1,
) -> ClusterReport:
    usual = {READS_LINEARIZABLE: constant(0.003), READS_STALE: constant(0.001)}
    node = NodeReport("Node-1", "http://h:8081", True, 100, sync_s, loop_s)
    return ClusterReport(
        {**usual, **(steps or {})}, (node,), voters, leader_changes, silent, missing, busy
    )


class TestCluster:
    def test_a_healthy_cluster_passes(self) -> None:
        found = ratings_of(report())
        assert [(each.subject, each.level) for each in found] == [
            ("disk of Node-1", Level.FIT),
            ("network between nodes", Level.FIT),
            ("processor of Node-1", Level.FIT),
        ]
        assert "median quorum round trip 2.0 ms" in found[1].text
        assert cluster_text(report(), found).endswith("\nAll checks passed.")

    def test_members_that_were_not_measured_are_named(self) -> None:
        partial = report(missing=("Node-2", "h:3"))
        assert cluster_text(partial, ratings_of(partial)).endswith(
            "\n"
            "Everything that was measured is fit.\n"
            "Not measured: Node-2, h:3. List every member in --endpoint."
        )
        reported = cluster_fields(partial, ratings_of(partial))
        assert (reported["level"], reported["notMeasured"]) == (Level.FIT, ["Node-2", "h:3"])

    def test_an_endpoint_that_was_not_measured_is_not_called_slow(self) -> None:
        silent = report(silent=("http://h:2: refused",))
        words = cluster_text(silent, ratings_of(silent))
        assert words.endswith("\nEverything that was measured is fit.")

    @pytest.mark.parametrize(
        ("measured", "level", "words"),
        [
            (report(sync_s=0.05), Level.SLOW, "WAL fsync p99 50 ms"),
            (report(loop_s=0.3), Level.UNFIT, "a dedicated CPU"),
            (
                report(steps={READS_LINEARIZABLE: constant(0.2)}),
                Level.UNFIT,
                "closer together, or raise",
            ),
            (report(leader_changes=1), Level.UNFIT, "the leader changed"),
            (report(silent=("http://h:1: refused",)), Level.SLOW, "http://h:1: refused"),
            (
                report(steps={"puts": constant(0.1, 8, failed=2)}),
                Level.UNFIT,
                "2 of 10 requests failed (puts): it is full",
            ),
        ],
    )
    def test_problems_are_rated_and_described(
        self, measured: ClusterReport, level: Level, words: str
    ) -> None:
        found = ratings_of(measured)
        assert overall(found) is level
        assert words in cluster_text(measured, found)

    def test_a_node_alone_has_no_network(self) -> None:
        assert "network" not in cluster_text(report(voters=1), ratings_of(report(voters=1)))

    def test_missing_metrics_are_not_rated(self) -> None:
        silent = report(sync_s=None, loop_s=None)
        assert [each.subject for each in ratings_of(silent)] == ["network between nodes"]

    def test_a_cpu_bound_client_is_reported(self) -> None:
        assert "This client's CPU was the bottleneck" in cluster_text(report(busy=0.9), [])
        assert "CPU was the bottleneck" not in cluster_text(report(busy=0.5), [])

    def test_json_output(self) -> None:
        slow = report(sync_s=INFINITE)
        result = json.loads(json_block(cluster_fields(slow, ratings_of(slow))))
        assert result["level"] == "unfit"
        assert result["nodes"][0]["syncP99Ms"] is None
        assert result["steps"][READS_STALE]["p50Ms"] == 1.0
        assert result["thresholds"][0] == {"what": DISK.what, "fitMs": 10.0, "slowMs": 100.0}


class TestCommand:
    kvorum = CommandLine("")

    @pytest.mark.parametrize(
        ("options", "code", "words"),
        [
            ("--disk /nowhere/at/all", 1, "/nowhere/at/all is not a directory"),
            ("--writers 1,many", 2, "--writers '1,many' is not a list of numbers from 1 to 1000"),
            ("--writers 0", 2, "not a list of numbers"),
            ("--writers 1001", 2, "not a list of numbers"),
            ("--seconds 11m", 2, "--seconds must be at most 600"),
            ("--value-bytes 0", 2, "--value-bytes must be 1 to 1048576"),
        ],
    )
    def test_errors_prevent_a_report(self, options: str, code: int, words: str) -> None:
        ran = self.kvorum("check", *options.split(), code=code)
        assert ran.out == ""
        assert words in ran.err

    @pytest.mark.usefixtures("virtual_clock")
    def test_an_unreachable_endpoint_exits_as_unavailable(self) -> None:
        with dead_endpoint() as endpoint:
            ran = self.kvorum("check", "--endpoint", endpoint, "--timeout", "200ms", code=5)
        assert ran.out == ""
        assert endpoint in ran.err
