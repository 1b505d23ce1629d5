"""Who would be refused if users counted."""

from kvorum.node.authenticator import (
    CLIENT_RETENTION_S,
    CLIENTS_MAX,
    OTHERS,
    UnauthenticatedClients,
)
from tests.unit.node.fakes import FakeClock


def test_the_latest_comes_first_and_who_stays_away_is_forgotten() -> None:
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


def test_a_crowd_is_counted_together_until_some_are_forgotten() -> None:
    clock = FakeClock()
    clients = UnauthenticatedClients(clock)
    for number in range(CLIENTS_MAX + 5):
        clients.record(f"u{number}", "", "")
    assert (clients.recent()[0].client, clients.recent()[0].requests) == (OTHERS, 5)
    assert len(clients.recent()) == CLIENTS_MAX + 1
    clock.advance(CLIENT_RETENTION_S)
    clients.record("new", "", "")
    assert [one.client.user for one in clients.recent()] == ["new"]
