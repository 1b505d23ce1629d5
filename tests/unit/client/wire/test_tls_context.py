"""Which CA certificates are trusted for HTTPS endpoints."""

from pathlib import Path

import certifi
import pytest

from kvorum.client.errors import InvalidRequest
from kvorum.client.state import tls_context
from tests.support.net.certificates import Authority

HTTPS = ("http://a:1", "https://b:2")


@pytest.fixture(autouse=True)
def no_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        monkeypatch.delenv(name, raising=False)


def trusted_ca_count() -> int:
    context = tls_context(HTTPS, None, None, None)
    assert context is not None
    return context.latest.cert_store_stats()["x509_ca"]


def test_a_missing_ssl_cert_file_keeps_the_default_cas(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Environments often contain a stale SSL_CERT_FILE."""
    usual = trusted_ca_count()
    assert usual > 1
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "gone.pem"))
    assert trusted_ca_count() == usual


def test_ssl_cert_file_replaces_the_default_cas(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    end = "-----END CERTIFICATE-----\n"
    one = tmp_path / "one.pem"
    one.write_text(Path(certifi.where()).read_text(encoding="utf-8").partition(end)[0] + end)
    monkeypatch.setenv("SSL_CERT_FILE", str(one))
    assert trusted_ca_count() == 1


def test_an_invalid_ca_file_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(InvalidRequest, match="cannot be read: No such file"):
        tls_context(HTTPS, tmp_path / "gone.pem", None, None)
    (tmp_path / "other.pem").write_text("no certificate")
    with pytest.raises(InvalidRequest, match="no PEM certificates"):
        tls_context(HTTPS, tmp_path / "other.pem", None, None)


def test_a_certificate_of_its_own_needs_its_key(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    alice, bob = authority.user("alice"), authority.user("bob")
    assert tls_context(HTTPS, authority.ca, *alice) is not None
    with pytest.raises(InvalidRequest, match="cannot be used"):
        tls_context(HTTPS, authority.ca, alice.certificate, bob.key)
    with pytest.raises(InvalidRequest, match="without a certificate"):
        tls_context(HTTPS, authority.ca, None, bob.key)
