"""Throttled log lines, and failures in the background."""

import asyncio
import logging

import pytest

from kvorum.util.logs import Throttle, log_failure


def test_a_throttle_allows_one_line_per_key_and_interval() -> None:
    now_s = 0.0
    throttle = Throttle(30, lambda: now_s)
    assert [throttle.allows(key) for key in "aab"] == [True, False, True]
    now_s = 29.0
    assert not throttle.allows("a"), "and this does not restart the interval"
    now_s = 30.0
    assert [throttle.is_due("a"), throttle.allows("a"), throttle.allows("a")] == [True, True, False]


def test_a_reset_allows_the_next_line_at_once() -> None:
    throttle = Throttle(30, float)
    assert not throttle.reset()
    assert throttle.allows()
    assert throttle.reset()
    assert throttle.allows()


async def test_only_a_failed_future_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    succeeded, cancelled, failed = futures = [asyncio.Future[None]() for _ in range(3)]
    succeeded.set_result(None)
    cancelled.cancel()
    failed.set_exception(OSError("full"))
    for future in futures:
        log_failure(logging.getLogger("test"), logging.ERROR, "lost")(future)
    assert [(one.levelno, vars(one)["why"]) for one in caplog.records] == [(logging.ERROR, "full")]
