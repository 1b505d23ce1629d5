"""Fetching the keys of an OIDC issuer over HTTPS."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from kvorum.app.oidc import (
    FetchFailed,
    Issuer,
    KeySet,
)
from tests.support.net.certificates import Authority
from tests.support.net.proxy import rejecting_proxy, set_proxy_variables
from tests.support.oidc_issuer import (
    DISCOVERY,
    ISSUER,
    JWKS,
    IssuerServer,
    SigningKey,
    serving_issuer,
)

OLD, NEW = SigningKey("old"), SigningKey("new")


@pytest.fixture
def server(tmp_path: Path) -> Iterator[IssuerServer]:
    with serving_issuer(tmp_path) as server:
        server.publish(OLD)
        yield server


async def test_the_issuer_is_discovered_from_its_url(server: IssuerServer) -> None:
    name = f"{server.url}/"
    server.documents[DISCOVERY] = {"issuer": name, "jwks_uri": server.url + JWKS}
    assert await Issuer(name, ca_file=server.ca).fetch() == KeySet(name, [OLD.public])


async def test_kubernetes_is_reached_at_another_address_with_a_rotating_token(
    server: IssuerServer, tmp_path: Path
) -> None:
    server.documents[DISCOVERY] = {"issuer": ISSUER, "jwks_uri": f"{server.url}/unreachable"}
    token = tmp_path / "token"
    issuer = Issuer("", server.url + DISCOVERY, server.url + JWKS, server.ca, token)
    for server.bearer in (OLD.token(1), OLD.token(2)):
        token.write_text(f"{server.bearer}\n")
        assert await issuer.fetch() == KeySet(ISSUER, [OLD.public])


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


async def test_the_bearer_token_is_not_sent_to_a_discovered_host(
    server: IssuerServer, tmp_path: Path
) -> None:
    other_name = server.url.replace("127.0.0.1", "localhost")
    server.documents[DISCOVERY] = {"issuer": ISSUER, "jwks_uri": other_name + JWKS}
    (tmp_path / "token").write_text("secret")
    await Issuer("", server.url + DISCOVERY, "", server.ca, tmp_path / "token").fetch()
    assert server.requests == [(DISCOVERY, "Bearer secret"), (JWKS, None)]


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
