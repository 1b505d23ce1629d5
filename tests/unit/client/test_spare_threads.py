"""Work that is withdrawn early shares a thread, and all other work runs exactly once."""

import os
import threading
from collections.abc import Iterator
from functools import partial

import pytest

from kvorum.client.sync.background import Background
from kvorum.client.sync.spare_threads import DELAY_S, SpareThreads, _Sleeper
from tests.support.client.virtual_clock import VirtualClock, virtual_time


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Iterator[VirtualClock]:
    with virtual_time(monkeypatch) as clock:
        yield clock


class Work:
    def __init__(self) -> None:
        self.spares = SpareThreads()
        self.names: list[str] = []

    def start(self, name: str) -> Background:
        runner = Background()
        runner.start(self._record, name, spares=self.spares)
        return runner

    def _record(self) -> None:
        self.names.append(threading.current_thread().name)


def test_work_that_is_stopped_in_turn_shares_one_thread(clock: VirtualClock) -> None:
    work = Work()
    for _ in range(100):
        work.start("stopped").stop()
    work.start("kept")
    assert len(clock.threads) == 1
    assert clock.wait_for_other_threads(2 * DELAY_S)
    assert work.names == ["kept"]


def test_concurrent_work_has_its_own_threads(clock: VirtualClock) -> None:
    work = Work()
    stopped = work.start("stopped")
    stopped.stop()
    work.start("first")
    stopped.stop()
    work.start("second")
    assert clock.wait_for_other_threads(2 * DELAY_S)
    assert sorted(work.names) == ["first", "second"]


def test_a_thread_that_has_exited_gets_no_work(clock: VirtualClock) -> None:
    work = Work()
    work.start("stopped").stop()
    assert clock.wait_for_other_threads(2 * DELAY_S)
    work.start("later")
    assert clock.wait_for_other_threads(2 * DELAY_S)
    assert work.names == ["later"]


def test_an_idle_thread_that_is_dismissed_exits_at_once(clock: VirtualClock) -> None:
    work = Work()
    work.start("stopped").stop()
    work.spares.dismiss()
    assert clock.wait_for_other_threads(DELAY_S / 100)


@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")  # Other tests' threads.
def test_only_threads_with_work_outlive_a_fork(clock: VirtualClock) -> None:
    work = Work()
    work.start("kept")
    work.start("stopped").stop()
    if not (child := os.fork()):
        os._exit(0)
    os.waitpid(child, 0)
    assert len(clock.threads) == 1
    assert clock.wait_for_other_threads(2 * DELAY_S)
    assert work.names == ["kept"]


@pytest.mark.parametrize("wakes_first", [True, False])
def test_work_runs_only_if_accepted_by_a_thread_that_is_waking(wakes_first: bool) -> None:
    sleeper, runs = _Sleeper(), []
    sleeper.alarm.set()

    class Jobs(list):
        def append(self, job: object) -> None:
            steps = [sleeper.run, partial(super().append, job)]
            for step in steps if wakes_first else reversed(steps):
                step()

    sleeper.jobs = Jobs()
    is_accepted = sleeper.assign(lambda: runs.append(1))
    assert (is_accepted, runs, sleeper.jobs) == (not wakes_first, [1] * is_accepted, [])
