"""How `kvorum register` reacts to a sequence of checks."""

import io

import pytest

from kvorum.cli.keys.register import Presence
from kvorum.cli.stdio import Console
from kvorum.client.errors import NotSignedIn, PermissionDenied
from kvorum.util.timed_commands import Finished

PASSED, FAILED = Finished(0, ""), Finished(1, "exited with code 1", "\x1b[2Jdown")


class FakeRegistration:
    key = "web/a"
    is_registered = False
    is_permitted = True
    can_log_in = True

    def test_login(self) -> None:
        if not self.can_log_in:
            raise NotSignedIn("wrong token")

    def start(self) -> None:
        if not self.is_permitted:
            raise PermissionDenied("no grant")
        self.is_registered = self.can_log_in

    def stop(self) -> None:
        self.is_registered = False


@pytest.fixture
def registration() -> FakeRegistration:
    return FakeRegistration()


@pytest.fixture
def log() -> io.StringIO:
    return io.StringIO()


@pytest.fixture
def presence(registration: FakeRegistration, log: io.StringIO) -> Presence:
    console = Console(io.StringIO(), io.StringIO(), log)
    return Presence(registration, registration.test_login, console)


def test_two_failures_in_a_row_remove_the_key(presence, registration, log) -> None:
    states = []
    for check in (FAILED, PASSED, FAILED, PASSED, FAILED, FAILED, FAILED, PASSED):
        presence.checked(check)
        states.append(registration.is_registered)
    assert states == [False, True, True, True, True, False, False, True]
    assert log.getvalue().splitlines() == [
        "kvorum: registered web/a",
        "kvorum: web/a is not registered, because the check exited with code 1",
        r"  \x1b[2Jdown",
        "kvorum: registered web/a",
    ]


def test_invalid_credentials_fail_until_they_have_worked(presence, registration, log) -> None:
    registration.can_log_in = False
    with pytest.raises(NotSignedIn):
        presence.checked(PASSED)
    for can_log_in in (True, False):
        registration.can_log_in = can_log_in
        presence.checked(PASSED)
    assert log.getvalue().endswith("web/a is not registered; retrying\n")


def test_only_the_first_registration_fails_for_a_permission(presence, registration, log) -> None:
    registration.is_permitted = False
    with pytest.raises(PermissionDenied):
        presence.checked(PASSED)
    registration.is_permitted = True
    for check in (PASSED, FAILED, FAILED):
        presence.checked(check)
    registration.is_permitted = False
    presence.checked(PASSED)
    assert "cannot register web/a; retrying\n  no grant" in log.getvalue()
    registration.is_permitted = True
    presence.checked(PASSED)
    assert registration.is_registered
