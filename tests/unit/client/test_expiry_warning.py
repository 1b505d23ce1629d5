"""The client reloads a token that is about to expire, and otherwise warns once."""

import pytest

from kvorum.client.request import Response
from kvorum.client.wire import http
from kvorum.client.wire.http import Identity, authorization

ENDING = Response(200, {"kvorum-credential-expires-in": "259200"}, b"")


def respond(identity: Identity, response: Response = ENDING) -> None:
    identity.check_expiry(identity.current_headers(), response)


@pytest.mark.parametrize(("token", "what"), [("old", "token"), ("", "client certificate")])
def test_one_warning_is_logged(token: str, what: str, caplog: pytest.LogCaptureFixture) -> None:
    identity = Identity(authorization(token=token))
    respond(identity, Response(200, {}, b""))
    respond(identity, Response(200, {"kvorum-credential-expires-in": "soon"}, b""))
    assert not caplog.messages
    for _ in range(3):
        respond(identity)
    assert [line.partition(".")[0] for line in caplog.messages] == [f"the {what} expires in 3 d"]


def test_a_replaced_token_is_used_without_a_warning(caplog: pytest.LogCaptureFixture) -> None:
    identity = Identity(authorization(token="old"), lambda: "new")
    sent = identity.current_headers()
    for _ in range(2):  # The second response is to a concurrent request with the old token.
        identity.check_expiry(sent, ENDING)
    assert identity.headers[-1] == ("authorization", "Bearer new")
    assert not caplog.messages


def test_the_token_is_reloaded_at_intervals_and_each_one_warns_once(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    tokens, now_s = ["old", "old", "new"], 1000.0
    monkeypatch.setattr(http.time, "monotonic", lambda: now_s)
    identity = Identity(authorization(token="old"), lambda: tokens.pop(0))
    for left, warnings in ((2, 1), (1, 1), (0, 2)):
        respond(identity)
        respond(identity)
        assert (len(tokens), len(caplog.messages)) == (left, warnings)
        now_s += 60
