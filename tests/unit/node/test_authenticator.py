"""Tracking of unauthenticated clients, rate limits and the login limit warning."""

import pytest

from kvorum.mvcc.commands import AddToken, AddUser
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.users.auth import LOGINS_MAX, change_users
from kvorum.node.authenticator import (
    CLIENT_RETENTION_S,
    CLIENTS_MAX,
    OTHERS,
    USERS_MAX,
    WAIT_S_MAX,
    LoginLimitWarning,
    RateLimiter,
    UnauthenticatedClients,
)
from tests.support.node.fakes import FakeClock

# --- Unauthenticated clients ------------------------------------------------------------------


def test_clients_are_listed_newest_first_and_expire() -> None:
    clock = FakeClock()
    clients = UnauthenticatedClients(clock)
    for user in ("ann", "bob", "ann", "cid"):
        clients.record(user, "10.0.0.7", "it has no right")
        clock.advance(CLIENT_RETENTION_S / 4)
    found = [(one.client.user, one.requests, one.age_s) for one in clients.recent()]
    assert found == [
        ("cid", 1, CLIENT_RETENTION_S / 4),
        ("ann", 2, CLIENT_RETENTION_S / 2),
        ("bob", 1, CLIENT_RETENTION_S * 3 / 4),
    ]
    clock.advance(CLIENT_RETENTION_S / 2)
    assert [one.client.user for one in clients.recent()] == ["cid"]


def test_clients_over_the_limit_are_counted_as_others() -> None:
    clock = FakeClock()
    clients = UnauthenticatedClients(clock)
    for number in range(CLIENTS_MAX + 5):
        clients.record(f"u{number}", "", "")
    assert (clients.recent()[0].client, clients.recent()[0].requests) == (OTHERS, 5)
    assert len(clients.recent()) == CLIENTS_MAX + 1
    clock.advance(CLIENT_RETENTION_S)
    clients.record("new", "", "")
    assert [one.client.user for one in clients.recent()] == ["new"]


# --- Request rates ----------------------------------------------------------------------------


def test_the_burst_is_one_second_of_requests() -> None:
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
    assert sum(not rates.take(1) for _ in range(30)) == 10, "unused capacity does not accumulate"


def test_the_long_term_rate_matches_the_limit() -> None:
    clock = FakeClock()
    rates = RateLimiter(7, clock)
    allowed = 0
    for _ in range(10_000):
        allowed += not rates.take(1)
        clock.advance(0.01)
    assert 700 <= allowed <= 707


def test_a_reserved_slot_cannot_be_taken() -> None:
    clock = FakeClock()
    rates = RateLimiter(1, clock)
    assert [round(rates.reserve(1)) for _ in range(3)] == [0, 1, 2]
    clock.advance(1)
    assert rates.take(1)


def test_the_delay_of_a_reservation_is_bounded() -> None:
    """Otherwise many clients opening watches could delay lease renewals until they expire."""
    clock = FakeClock()
    rates = RateLimiter(20, clock)
    assert max(rates.reserve(1) for _ in range(400)) == WAIT_S_MAX
    clock.advance(WAIT_S_MAX + 0.1)
    assert not rates.take(1), "and requests are soon admitted again"


def test_memory_is_bounded() -> None:
    rates = RateLimiter(1, FakeClock())
    for user in range(USERS_MAX + 1):
        assert not rates.take(user)
    assert rates.take(USERS_MAX)
    assert not rates.take(0), "forgotten"


# --- Login limit warning ----------------------------------------------------------------------

HOUR_MS = 3_600_000


@pytest.mark.parametrize(
    ("logins", "now_ms", "warnings"),
    [(LOGINS_MAX - 1, 1000, 0), (LOGINS_MAX, 1000, 1), (LOGINS_MAX, HOUR_MS, 0)],
)
def test_evicting_active_logins_logs_a_warning(
    logins: int, now_ms: int, warnings: int, caplog: pytest.LogCaptureFixture
) -> None:
    machine = StateMachine()
    change_users(machine.users, AddUser("app", "x"), 1, 0, has_keys=True)
    for number in range(logins):
        token = AddToken(f"{number:016x}", "app", b"d" * 32, "", 0, HOUR_MS)
        change_users(machine.users, token, number + 2, 0, has_keys=True)
    warning = LoginLimitWarning(machine, lambda: now_ms)
    for _ in range(2):
        warning.check(machine.users.users["app"])
    assert len(caplog.records) == warnings
