"""The soak's verdicts, and its checks of abandoned requests. `make soak` runs the rest."""

from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import uvloop
from prometheus_client import Histogram, generate_latest

from kvorum.etcd.metrics import EtcdAliasRegistry
from tests.faults.soak.cluster import DESCRIPTORS, USER_SERIES_MAX, count_series
from tests.faults.soak.growth import OUTCOMES_MAX, leaks
from tests.faults.soak.node import OUTCOMES, SNAPSHOT_ROWS
from tests.faults.soak.run import abandon_requests
from tests.support.processes.tracebacks import tracebacks


def samples(name: str, values: Iterable[int]) -> list[Counter[str]]:
    return [+Counter({name: value}) for value in values]


def test_steady_growth_is_a_leak() -> None:
    assert leaks(samples(DESCRIPTORS, range(30, 39))) == ["descriptors grew by 4, to 38"]


def test_a_type_that_appears_late_is_a_leak() -> None:
    assert leaks(samples("objects of Call", (0, 0, 0, 0, 50, 90)))


def test_a_sawtooth_or_a_spike_is_not_a_leak() -> None:
    assert not leaks(samples("objects of Entry", (0, 500, 900) * 3))
    assert not leaks(samples("objects of Entry", (0, 0, 0, 0, 0, 900)))


def test_snapshot_rows_are_a_leak_only_beyond_the_blocks_in_use() -> None:
    assert not leaks(samples(SNAPSHOT_ROWS, (0, 0, 0, 0, 512, 512)))
    assert leaks(samples(SNAPSHOT_ROWS, range(0, 6 * 512, 512)))


def test_outcomes_are_a_leak_only_beyond_their_limit() -> None:
    assert not leaks(samples(OUTCOMES, range(1000, 10_000, 1000)))
    assert leaks(samples(OUTCOMES, [OUTCOMES_MAX + 1] * 6))


def test_a_sawtooth_that_rises_is_a_leak() -> None:
    assert leaks(samples("objects of Entry", (n * 50 + n % 3 * 20 for n in range(9))))


def test_tracebacks_are_found_in_both_log_formats() -> None:
    line = '{"level":"error","exception":"Traceback (most recent call last):\\n"}'
    plain = "Traceback (most recent call last):\nKeyError"
    assert tracebacks(f"started\n{line}\n{plain}") == [line, plain]
    assert not tracebacks("started\nstopped")


def test_abandoned_requests_have_no_effect_and_log_no_traceback(tmp_path: Path) -> None:
    """This covers every port, a node without a leader, a stop during requests, and dials."""
    uvloop.run(abandon_requests(tmp_path))


def test_the_series_of_users_count_only_beyond_their_limit():
    others = [b"# TYPE kvorum_term gauge", b"kvorum_term 1"]
    users = [b'kvorum_user_requests_total{user="%d"} 1' % n for n in range(USER_SERIES_MAX + 3)]

    assert count_series(others + users[:5]) == 1
    assert count_series(others + users) == 4


def test_a_new_leaders_round_trip_histogram_counts_without_its_buckets():
    registry = EtcdAliasRegistry()
    round_trips = Histogram("kvorum_peer_round_trip_seconds", "", ["peer"], registry=registry)
    round_trips.labels("a").observe(0.1)
    lines = generate_latest(registry).splitlines()
    totals = [line for line in lines if not line.startswith(b"#") and b"_bucket" not in line]

    assert any(line.startswith(b"etcd_") for line in totals)
    assert count_series(lines) == len(totals)
