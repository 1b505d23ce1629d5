"""The client renews a JWT shortly before it expires."""

import time

import pytest

from kvorum.client.wire.http import Identity, authorization
from tests.support.oidc_issuer import SigningKey


def test_a_jwt_is_renewed_before_it_expires(monkeypatch: pytest.MonkeyPatch) -> None:
    key, now_s = SigningKey("a"), 1000.0
    monkeypatch.setattr(time, "time", lambda: now_s)
    first, second = key.token(600), key.token(1200)
    renewals = ["", first, second]
    identity = Identity(authorization(token=first), lambda: renewals.pop(0))
    for now_s, token, left in (  # noqa: B007 - the clock reads it
        (1560, first, 3),
        (1571, first, 2),  # The file is unreadable.
        (1572, first, 2),
        (1582, first, 1),  # It has not been replaced yet.
        (1593, second, 0),
        (2100, second, 0),
    ):
        assert dict(identity.current_headers())["authorization"] == f"Bearer {token}"
        assert len(renewals) == left


@pytest.mark.parametrize("token", ["kvt_1", "eyJ", "eyJ.a.b", "eyJ.e30.b"])
def test_other_tokens_are_not_renewed_in_advance(token: str) -> None:
    identity = Identity(authorization(token=token), lambda: "new")
    assert dict(identity.current_headers())["authorization"] == f"Bearer {token}"
