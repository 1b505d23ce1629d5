"""With full histories of folders, the last release and this one compute the same from a log."""

import os
import subprocess
import sys
from collections.abc import Iterable
from random import Random

import pytest
from msgspec import msgpack

from kvorum.mvcc.format_level import CHANGESETS_LEVEL
from tests.compat.released import replay
from tests.compat.released.kept import Released
from tests.support.mvcc.folder_logs import BusyLog, RandomLog


def seeds(quick: int, total: int) -> Iterable[object]:
    return [
        *range(quick),
        *(pytest.param(seed, marks=pytest.mark.long) for seed in range(quick, total)),
    ]


def write(log: RandomLog, count: int) -> list[bytes]:
    for _ in range(count):
        log.write()
    return [entry.data for entry in log.entries[-count:]]


def assert_same(log: replay.Log, release: Released) -> None:
    done = subprocess.run(
        [sys.executable, "-P", replay.__file__],
        input=msgpack.encode(log),
        stdout=subprocess.PIPE,
        env=os.environ | {"PYTHONPATH": str(release.path)},
        check=True,
    )
    results = zip(replay.replay(log), msgpack.decode(done.stdout), strict=True)
    for index, (ours, released) in enumerate(results, 1):
        assert ours == released, f"entry {index}"


@pytest.mark.parametrize("seed", seeds(3, 60))
def test_all_kinds_of_writes_under_small_limits(seed: int, latest_release: Released) -> None:
    log = RandomLog(Random(seed))
    log.upgrade(CHANGESETS_LEVEL)
    before = write(log, 15)
    log.upgrade(latest_release.level)
    entries = [CHANGESETS_LEVEL, *before, latest_release.level, *write(log, 300)]

    assert_same(replay.Log(seed, log.thresholds.folder_histories_max, entries), latest_release)


@pytest.mark.parametrize("seed", seeds(1, 20))
def test_many_busy_folders(seed: int, latest_release: Released) -> None:
    log = BusyLog(Random(seed))
    log.upgrade(latest_release.level)
    entries: list[bytes | int] = [latest_release.level]
    while log.machine.folder_histories.size_bytes < 0.99 * log.BYTES_MAX:
        assert len(entries) < 2000, "the histories reach their limit"
        entries += write(log, 1)
    entries += write(log, 100)

    assert_same(replay.Log(seed, log.thresholds.folder_histories_max, entries), latest_release)
