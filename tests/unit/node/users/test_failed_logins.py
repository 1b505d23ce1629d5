"""Guessing passwords gets slower, for who guesses alone."""

import pytest

from kvorum.errors import Overloaded
from kvorum.node.auth import login
from kvorum.node.auth.login import FAILURE_RETENTION_S, LoginThrottle, network_of
from tests.unit.node.fakes import FakeClock


def test_each_wrong_password_after_the_fifth_doubles_the_pause() -> None:
    clock = FakeClock()
    failures = LoginThrottle(clock)
    pauses = []
    for _ in range(13):
        failures.failed("ann", "10.0.0.1")
        try:
            failures.check("ann", "10.0.0.1")
        except Overloaded as refused:
            pauses.append(refused.retry_after_s)
            clock.advance(refused.retry_after_s)
            failures.check("ann", "10.0.0.1")
    assert pauses == [1, 2, 4, 8, 16, 32, 60, 60]


def test_nobody_else_has_to_wait() -> None:
    clock = FakeClock()
    failures = LoginThrottle(clock)
    for _ in range(6):
        failures.failed("ann", "10.0.0.1")
    failures.check("ann", "10.0.0.2")
    failures.check("bob", "10.0.0.1")
    with pytest.raises(Overloaded):
        failures.check("ann", "10.0.0.1")
    failures.succeeded("ann", "10.0.0.1")
    failures.check("ann", "10.0.0.1")


def test_failures_are_forgotten_in_time_and_in_number(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(login, "THROTTLED_MAX", 2)
    clock = FakeClock()
    failures = LoginThrottle(clock)
    for user in ("ann", "bob", "eve"):
        for _ in range(20):
            failures.failed(user, "")
    failures.check("ann", "")
    with pytest.raises(Overloaded):
        failures.check("bob", "")
    clock.advance(FAILURE_RETENTION_S + 1)
    failures.check("bob", "")


def test_a_network_of_ipv6_is_one_place() -> None:
    assert network_of("2001:db8::1") == network_of("2001:db8::2") == "2001:db8::/64"
    assert network_of("2001:db8:0:1::1") != network_of("2001:db8::1")
    assert network_of("::ffff:10.0.0.1") == network_of("10.0.0.1") == "10.0.0.1"
    assert network_of("") == ""
