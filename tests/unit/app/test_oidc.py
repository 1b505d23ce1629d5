"""OIDC tokens: their verification, and fetching and caching the issuer's keys."""

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path

import jwt
import pytest

from kvorum.app.oidc import (
    PAUSE_S,
    REFRESH_S,
    RETRY_S,
    FetchFailed,
    Issuer,
    IssuerKeys,
    KeySet,
    OidcVerifier,
)
from kvorum.errors import ConfigurationError, Rejected, Unauthenticated
from kvorum.settings import load_settings
from kvorum.util.dns import AddressBook
from kvorum.util.dns_async import AsyncResolver
from tests.support.certificates import Authority
from tests.support.fake_dns import Mode, fake_dns
from tests.support.oidc_issuer import (
    DISCOVERY,
    ISSUER,
    JWKS,
    SUBJECT,
    IssuerServer,
    SigningKey,
    serving_issuer,
)
from tests.support.proxy import rejecting_proxy, set_proxy_variables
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
        (jwt.encode({"sub": SUBJECT}, "s" * 32, "HS256", {"kid": "old"}), "alg value"),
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
        for other in (jwt.encode({}, "s" * 32, "HS256", {"kid": "rsa"}), SigningKey("rsa").token()):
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


# --- Fetching -------------------------------------------------------------------------------------


@pytest.fixture
def server(tmp_path: Path) -> Iterator[IssuerServer]:
    with serving_issuer(tmp_path) as server:
        server.publish(OLD)
        yield server


@pytest.mark.system
async def test_the_issuer_is_discovered_from_its_url(server: IssuerServer) -> None:
    name = f"{server.url}/"
    server.documents[DISCOVERY] = {"issuer": name, "jwks_uri": server.url + JWKS}
    assert await Issuer(name, ca_file=server.ca).fetch() == KeySet(name, [OLD.public])


@pytest.mark.system
async def test_kubernetes_is_reached_at_another_address_with_a_rotating_token(
    server: IssuerServer, tmp_path: Path
) -> None:
    server.documents[DISCOVERY] = {"issuer": ISSUER, "jwks_uri": f"{server.url}/unreachable"}
    token = tmp_path / "token"
    issuer = Issuer("", server.url + DISCOVERY, server.url + JWKS, server.ca, token)
    for server.bearer in (OLD.token(1), OLD.token(2)):
        token.write_text(f"{server.bearer}\n")
        assert await issuer.fetch() == KeySet(ISSUER, [OLD.public])


@pytest.mark.system
async def test_the_public_issuer_is_asked_if_the_api_server_lacks_the_signing_key(
    server: IssuerServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "public").mkdir()
    token = tmp_path / "token"
    issuer = Issuer("", server.url + DISCOVERY, server.url + JWKS, server.ca, token)
    with serving_issuer(tmp_path / "public") as public:
        monkeypatch.setenv("SSL_CERT_FILE", str(public.ca))
        for each in (server, public):
            each.documents[DISCOVERY] = {"issuer": public.url, "jwks_uri": each.url + JWKS}
        public.publish(NEW)
        token.write_text(OLD.token())
        assert (await issuer.fetch()).published == ()
        token.write_text(NEW.token())
        assert await issuer.fetch() == KeySet(public.url, [OLD.public], (NEW.public,))
        assert public.requests == [(DISCOVERY, None), (JWKS, None)]
        del public.documents[JWKS]
        with pytest.raises(FetchFailed, match="lacks the signing key"):
            await issuer.fetch()
        token.write_text("opaque")
        assert (await issuer.fetch()).published is None


@pytest.mark.system
async def test_keys_are_fetched_through_the_proxy_unless_the_issuer_is_exempt(
    server: IssuerServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    issuer = Issuer("", server.url + DISCOVERY, ca_file=server.ca)
    with rejecting_proxy() as (proxy, requests):
        set_proxy_variables(monkeypatch, HTTPS_PROXY=proxy, NO_PROXY="fd01::/48")
        with pytest.raises(FetchFailed):
            await issuer.fetch()
        monkeypatch.setenv("NO_PROXY", "fd01::/48,127.0.0.0/8")
        await issuer.fetch()
    assert requests == [(server.url.removeprefix("https://"), None)]


@pytest.mark.system
async def test_the_bearer_token_is_not_sent_to_a_discovered_host(
    server: IssuerServer, tmp_path: Path
) -> None:
    other_name = server.url.replace("127.0.0.1", "localhost")
    server.documents[DISCOVERY] = {"issuer": ISSUER, "jwks_uri": other_name + JWKS}
    (tmp_path / "token").write_text("secret")
    await Issuer("", server.url + DISCOVERY, "", server.ca, tmp_path / "token").fetch()
    assert server.requests == [(DISCOVERY, "Bearer secret"), (JWKS, None)]


@pytest.mark.system
@pytest.mark.parametrize("mode", ["failing", "silent"])
async def test_new_keys_are_fetched_during_a_dns_outage(
    server: IssuerServer, tmp_path: Path, mode: Mode, monkeypatch: pytest.MonkeyPatch
) -> None:
    authority = Authority(tmp_path)
    server.socket.context.load_cert_chain(*authority.node(hosts=["issuer.test"]))
    resolver = AsyncResolver(AddressBook(logging.getLogger()))
    with fake_dns() as dns:
        url = dns.point("issuer.test", server.url)
        issuer = Issuer(ISSUER, jwks_url=url + JWKS, ca_file=authority.ca)
        await issuer.fetch(resolver)
        dns.mode = mode
        server.publish(NEW)
        assert await issuer.fetch(resolver) == KeySet(ISSUER, [NEW.public])

        server.socket.context.load_cert_chain(*authority.node(hosts=["other.test"]))
        with pytest.raises(FetchFailed, match="DNS"):
            await issuer.fetch(resolver)
        monkeypatch.setattr("kvorum.app.oidc.LOOKUP_TIMEOUT_S", 0.1)
        with pytest.raises(FetchFailed, match="DNS"):
            await issuer.fetch()
    assert len(server.requests) == 2


@pytest.mark.system
async def test_a_failed_fetch_says_why(server: IssuerServer, tmp_path: Path) -> None:
    async def check(reason: str, name: str = "", ca: Path = server.ca) -> None:
        with pytest.raises(FetchFailed, match=reason):
            await Issuer(name, server.url + DISCOVERY, ca_file=ca).fetch()

    await check("calls itself", name="https://other.invalid")
    await check("CERTIFICATE_VERIFY_FAILED", ca=Authority(tmp_path).ca)
    await check("cannot read OIDC_CA_FILE", ca=tmp_path / "missing")
    server.documents[JWKS] = "x" * (1 << 20)
    await check("sent more than")
    server.documents[JWKS] = "<html>"
    await check("Expected `object`")
    plain = server.url.replace("https", "http")
    server.documents[DISCOVERY] = {"issuer": ISSUER, "jwks_uri": plain}
    await check("not an https:// URL")
    server.bearer = "required"
    await check("responded with 403")


@pytest.mark.parametrize(
    ("given", "reason"),
    [
        ({"OIDC_ISSUER": ISSUER}, "OIDC_AUDIENCE.* is missing"),
        ({"OIDC_AUDIENCE": "kvorum"}, "OIDC_ISSUER.* is missing"),
        ({"OIDC_AUDIENCE": "kvorum", "OIDC_ISSUER": "http://a.invalid"}, "not an https:// URL"),
    ],
)
def test_incomplete_settings_are_rejected(given: dict[str, str], reason: str) -> None:
    with pytest.raises(ConfigurationError, match=reason):
        load_settings(None, {"SELF_ID": "a", "OTHER_NODES": ""} | given)
