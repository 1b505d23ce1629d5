"""So many requests a second for each user."""

from kvorum.node.authenticator import USERS_MAX, WAIT_S_MAX, RateLimiter
from tests.unit.node.fakes import FakeClock


def test_as_many_at_once_as_a_second_allows_then_one_by_one() -> None:
    clock = FakeClock()
    rates = RateLimiter(10, clock)
    assert [rates.take(1) for _ in range(10)] == [0.0] * 10
    wait_s = rates.take(1)
    assert 0.09 < wait_s <= 0.1001
    assert rates.take(1) == wait_s, "what is refused does not count"
    assert rates.take(2) == 0.0, "each user has their own"
    clock.advance(0.1)
    assert rates.take(1) == 0.0
    assert rates.take(1)
    clock.advance(3600)
    assert sum(not rates.take(1) for _ in range(30)) == 10, "nobody saves up"


def test_over_a_long_time_it_is_just_that_rate() -> None:
    clock = FakeClock()
    rates = RateLimiter(7, clock)
    allowed = 0
    for _ in range(10_000):
        allowed += not rates.take(1)
        clock.advance(0.01)
    assert 700 <= allowed <= 707


def test_who_is_patient_has_a_place_that_nobody_takes() -> None:
    clock = FakeClock()
    rates = RateLimiter(1, clock)
    assert [round(rates.reserve(1)) for _ in range(3)] == [0, 1, 2]
    clock.advance(1)
    assert rates.take(1)


def test_nobody_waits_long_for_a_place() -> None:
    """Or many who open watches would cost others the leases that they renew."""
    clock = FakeClock()
    rates = RateLimiter(20, clock)
    assert max(rates.reserve(1) for _ in range(400)) == WAIT_S_MAX
    clock.advance(WAIT_S_MAX + 0.1)
    assert not rates.take(1), "and soon it is everybody's turn again"


def test_memory_is_bounded() -> None:
    rates = RateLimiter(1, FakeClock())
    for user in range(USERS_MAX + 1):
        assert not rates.take(user)
    assert rates.take(USERS_MAX)
    assert not rates.take(0), "forgotten"
