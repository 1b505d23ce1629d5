"""OIDC tokens: their verification, and caching the issuer's keys."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import jwt
import pytest

from kvorum.app.oidc import (
    PAUSE_S,
    REFRESH_S,
    RETRY_S,
    FetchFailed,
    IssuerKeys,
    KeySet,
    OidcVerifier,
)
from kvorum.errors import ConfigurationError, Rejected, Unauthenticated
from kvorum.settings import load_settings
from tests.support.oidc_issuer import (
    ISSUER,
    SUBJECT,
    SigningKey,
)
from tests.support.virtual_time import in_virtual_time

OLD, NEW = SigningKey("old"), SigningKey("new")


class FakeIssuer:
    def __init__(self, *keys: SigningKey) -> None:
        self.keys = [key.public for key in keys]
        self.published: tuple[dict[str, object], ...] | None = ()
        self.is_down = False
        self.fetches = 0

    async def fetch(self) -> KeySet:
        self.fetches += 1
        if self.is_down:
            raise FetchFailed("connection refused")
        return KeySet(ISSUER, list(self.keys), self.published)


@pytest.fixture(autouse=True)
def without_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    """Access files on the event loop, because virtual time does not wait for threads."""

    async def call(function, *arguments):
        return function(*arguments)

    monkeypatch.setattr(asyncio, "to_thread", call)


@asynccontextmanager
async def running(
    issuer: FakeIssuer, directory: Path, source: str = "a"
) -> AsyncIterator[OidcVerifier]:
    keys = IssuerKeys(issuer.fetch, directory / "keys.json", source)
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(keys.run())
        yield OidcVerifier(keys, "kvorum")
        task.cancel()


# --- Tokens ---------------------------------------------------------------------------------------


@in_virtual_time
async def test_valid_tokens_are_accepted_despite_clock_skew(tmp_path: Path) -> None:
    rsa = SigningKey("rsa", "RS256")
    async with running(FakeIssuer(OLD, rsa), tmp_path) as verifier:
        ahead_s = time.time() + 50
        early = OLD.token(nbf=ahead_s, iat=ahead_s)
        for token in (rsa.token(), OLD.token(aud="kvorum"), OLD.token(lasts_s=-2), early):
            verified = await verifier.verify(token.encode())
            assert verified.subject == SUBJECT
            assert verified.left_s > 0


@pytest.mark.parametrize(
    ("token", "reason"),
    [
        (OLD.token(lasts_s=-61), "has expired"),
        (OLD.token(nbf=time.time() + 86_400), "not valid yet"),
        (OLD.token(aud=["https://kubernetes.default.svc"]), "request one for 'kvorum'"),
        (OLD.token(iss="https://other.invalid"), "not from the issuer"),
        *((OLD.token(**{claim: None}), f'"{claim}"') for claim in ("exp", "aud", "sub", "iss")),
        (OLD.token(sub=7), "Subject must be a string"),
        (SigningKey("old").token(), "Signature verification failed"),
        (NEW.token(), "not signed with one of the issuer's keys"),
        (
            jwt.encode({"sub": SUBJECT}, jwt.Key.load("s" * 32, "HS256"), "HS256", {"kid": "old"}),
            "alg value",
        ),
        (jwt.encode({"sub": SUBJECT}, None, "none", {"kid": "old"}), "alg value"),
        ("eyJ.a.b", "is invalid"),
    ],
    ids=lambda value: "" if value.startswith("eyJ") else value,
)
@in_virtual_time
async def test_invalid_tokens_are_rejected(token: str, reason: str, tmp_path: Path) -> None:
    async with running(FakeIssuer(OLD), tmp_path) as verifier:
        with pytest.raises(Unauthenticated, match=reason):
            await verifier.verify(token.encode())


@in_virtual_time
async def test_a_verified_token_expires_when_the_clock_steps(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running(FakeIssuer(OLD), tmp_path) as verifier:
        verified = await verifier.verify(OLD.token().encode())
    later_s = time.time() + 3700
    monkeypatch.setattr(time, "time", lambda: later_s)
    assert verified.left_s == 0


@in_virtual_time
async def test_an_rsa_key_allows_every_rsa_algorithm_unless_it_names_one(tmp_path: Path) -> None:
    key = SigningKey("rsa", "RS256")
    async with running(FakeIssuer(key), tmp_path) as verifier:
        with pytest.raises(Unauthenticated):
            await verifier.verify(key.token(algorithm="PS256").encode())
    del key.public["alg"]
    async with running(FakeIssuer(key), tmp_path, "b") as verifier:
        for algorithm in ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512"):
            await verifier.verify(key.token(algorithm=algorithm).encode())
        for other in (
            jwt.encode({}, jwt.Key.load("s" * 32, "HS256"), "HS256", {"kid": "rsa"}),
            SigningKey("rsa").token(),
        ):
            with pytest.raises(Unauthenticated):
                await verifier.verify(other.encode())


# --- The key cache --------------------------------------------------------------------------------


@in_virtual_time
async def test_only_public_signing_keys_are_used(tmp_path: Path) -> None:
    only, issuer = SigningKey(""), FakeIssuer()
    issuer.keys = [
        {"kty": "oct", "k": "c2VjcmV0", "kid": "shared"},
        {"kty": "oct"},
        {"kty": "RSA", "kid": "incomplete"},
        {"kty": "EC", "alg": "none"},
        OLD.public | {"use": "enc"},
        only.public | {"kid": "only"},
    ]
    async with running(issuer, tmp_path) as verifier:
        await verifier.verify(only.token().encode())  # A sole key need not be named.
        assert verifier.keys.by_id.keys() == {"only", ""}


@in_virtual_time
async def test_a_new_key_is_fetched_on_first_use_and_a_withdrawn_one_is_dropped(
    tmp_path: Path,
) -> None:
    issuer = FakeIssuer(OLD)
    async with running(issuer, tmp_path) as verifier:
        old = await verifier.verify(OLD.token().encode())
        issuer.keys.append(NEW.public)
        new = await verifier.verify(NEW.token().encode())
        assert old.left_s > 0
        issuer.keys = [NEW.public]
        await asyncio.sleep(REFRESH_S + 2 * PAUSE_S)
        assert (old.left_s, new.left_s > 0) == (0, True)
        issuer.keys = [SigningKey("new").public]
        await asyncio.sleep(REFRESH_S + 2 * PAUSE_S)
        assert new.left_s == 0, "the key was replaced under the same ID"


@pytest.mark.parametrize("is_down", [False, True])
@in_virtual_time
async def test_unknown_keys_cause_one_fetch_per_pause(is_down: bool, tmp_path: Path) -> None:
    issuer = FakeIssuer(OLD)
    issuer.is_down = is_down
    async with running(issuer, tmp_path) as verifier:
        requests = []
        for number in range(200):
            requests.append(asyncio.create_task(verifier.keys.find(f"unknown-{number}")))
            await asyncio.sleep(PAUSE_S / 40)
        errors = await asyncio.gather(*requests, return_exceptions=True)
    assert {type(error) for error in errors} == {Rejected if is_down else Unauthenticated}
    assert 5 <= issuer.fetches <= 7


@in_virtual_time
async def test_keys_survive_an_outage_and_a_restart_during_it(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    issuer = FakeIssuer(OLD)
    async with running(issuer, tmp_path) as verifier:
        await verifier.verify(OLD.token().encode())
        issuer.keys = []
        await asyncio.sleep(2 * REFRESH_S)
        issuer.is_down = True
        await asyncio.sleep(2 * REFRESH_S)
        await verifier.verify(OLD.token().encode())
    assert caplog.text.count("cannot fetch the OIDC issuer's keys") == 2, "once for each cause"
    async with running(issuer, tmp_path, "another issuer") as verifier:
        with pytest.raises(Rejected):
            await verifier.verify(OLD.token().encode())
    async with running(issuer, tmp_path) as verifier:
        await verifier.verify(OLD.token().encode())
        with pytest.raises(Rejected, match="cannot fetch"):
            await verifier.verify(NEW.token().encode())
        issuer.keys, issuer.is_down = [NEW.public], False
        await asyncio.sleep(RETRY_S + 2 * PAUSE_S)
        await verifier.verify(NEW.token().encode())


@in_virtual_time
async def test_published_keys_stay_while_only_their_server_is_down(tmp_path: Path) -> None:
    issuer = FakeIssuer(OLD)
    for issuer.published, is_valid in (((NEW.public,), True), (None, True), ((), False)):
        async with running(issuer, tmp_path) as verifier:
            await asyncio.sleep(PAUSE_S)
            assert ("new" in verifier.keys.by_id) == is_valid


@in_virtual_time
async def test_a_damaged_or_unwritable_cache_is_only_logged(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (tmp_path / "keys.json").write_text('{"source": "a", "fou')
    for directory in (tmp_path, tmp_path / "missing"):
        async with running(FakeIssuer(OLD), directory) as verifier:
            await verifier.verify(OLD.token().encode())
    assert "ignoring the saved OIDC keys" in caplog.text
    assert "cannot save the OIDC keys" in caplog.text


@in_virtual_time
async def test_an_unexpected_error_is_a_failed_fetch(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    class BrokenIssuer(FakeIssuer):
        async def fetch(self) -> KeySet:
            raise ImportError("no SOCKS support")

    async with running(BrokenIssuer(), tmp_path) as verifier:
        with pytest.raises(Rejected):
            await verifier.verify(OLD.token().encode())
    assert "no SOCKS support" in caplog.text


# --- Settings -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("given", "reason"),
    [
        ({"OIDC_ISSUER": ISSUER}, "OIDC_AUDIENCE.* is missing"),
        ({"OIDC_AUDIENCE": "kvorum"}, "OIDC_ISSUER.* is missing"),
        ({"OIDC_AUDIENCE": "kvorum", "OIDC_ISSUER": "http://a.invalid"}, "not an https:// URL"),
        ({"OIDC_ISSUER": "https://ann:secret@a.invalid"}, "OIDC_ISSUER is not an https:// URL"),
    ],
)
def test_incomplete_settings_are_rejected(given: dict[str, str], reason: str) -> None:
    with pytest.raises(ConfigurationError, match=reason):
        load_settings(None, {"SELF_ID": "a", "OTHER_NODES": ""} | given)
