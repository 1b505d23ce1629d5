"""Logins that end each other are told of."""

import pytest

from kvorum.mvcc.auth import LOGINS_MAX, change_users
from kvorum.mvcc.commands import AddToken, AddUser
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.authenticator import LoginLimitWarning

HOUR_MS = 3_600_000


@pytest.mark.parametrize(
    ("logins", "now_ms", "warnings"),
    [(LOGINS_MAX - 1, 1000, 0), (LOGINS_MAX, 1000, 1), (LOGINS_MAX, HOUR_MS, 0)],
)
def test_it_is_told_if_logins_in_use_end(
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
