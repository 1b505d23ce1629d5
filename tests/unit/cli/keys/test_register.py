"""How `kvorum register` reacts to a sequence of checks."""

import io

import pytest

from kvorum.cli.keys.register import Presence
from kvorum.cli.stdio import Console
from kvorum.client.errors import PermissionDenied
from kvorum.util.timed_commands import Finished

PASSED, FAILED = Finished(0, ""), Finished(1, "exited with code 1", "\x1b[2Jdown")


class FakeRegistration:
    key = "web/a"
    is_registered = False
    is_permitted = True

    def start(self) -> None:
        if not self.is_permitted:
            raise PermissionDenied("no grant")
        self.is_registered = True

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
    return Presence(registration, Console(io.StringIO(), io.StringIO(), log))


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
