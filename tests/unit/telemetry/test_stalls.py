"""The watchdog names the code that blocks the event loop."""

import pytest

from kvorum.telemetry.stalls import HUNG_S, StallWatchdog
from tests.support.node.fakes import FakeClock
from tests.support.node.stall_bench import TIMEOUT_S, StallBench


def culprit(bench: StallBench) -> StallWatchdog:
    """Stall for two seconds in this function, and return the watchdog that saw it."""
    watchdog = bench.watchdog
    bench.clock.advance(2)
    watchdog.check()
    return watchdog


def test_a_stall_is_logged_with_the_stack_that_took_longest(
    caplog: pytest.LogCaptureFixture,
) -> None:
    bench = StallBench()
    watchdog = culprit(bench)
    bench.clock.advance(0.1)
    watchdog.check()
    bench.watch.tick(2 * TIMEOUT_S)
    [record] = caplog.records
    assert "culprit (telemetry/test_stalls.py:" in vars(record)["stack"]
    bench.clock.advance(0.1)
    watchdog.check()
    assert watchdog.tick() == ""


def test_a_stall_that_does_not_end_is_logged_once(caplog: pytest.LogCaptureFixture) -> None:
    clock = FakeClock()
    watchdog = StallWatchdog(0.1, clock.monotonic_s)
    for _ in range(4):
        clock.advance(HUNG_S)
        watchdog.check()
    assert caplog.messages == ["the event loop is still stalled"]


def test_a_stall_inside_a_tick_is_logged_with_its_stack_at_the_next_tick(
    caplog: pytest.LogCaptureFixture,
) -> None:
    bench = StallBench()
    culprit(bench)  # The driver has already measured how late this tick is.
    bench.watch.tick(0)
    bench.watch.tick(2 * TIMEOUT_S)
    bench.watch.tick(2 * TIMEOUT_S)
    first, second = (vars(record)["stack"] for record in caplog.records)
    assert "culprit (telemetry/test_stalls.py:" in first
    assert second == ""
