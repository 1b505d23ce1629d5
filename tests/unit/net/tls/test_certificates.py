"""Certificate files: validation at start-up, and reloading after a renewal."""

import logging
import shutil
from datetime import timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.x509.oid import ExtensionOID

from kvorum.errors import StartError
from kvorum.net.tls.certificates import Certificates, Files
from tests.support.net.certificates import Authority, PairFiles

DAY_S = 86_400


def files(pair: PairFiles, authorities: Path | None = None) -> Files:
    return Files("TLS", pair.certificate, pair.key, authorities, "TLS_CLIENT_CA_FILE")


def certificates(pair: PairFiles) -> Certificates:
    return Certificates(files(pair), [("http/1.1",)])


def load_error(found: Files) -> str:
    with pytest.raises(StartError) as caught:
        Certificates(found, [("http/1.1",)])
    return str(caught.value)


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


def test_errors_name_the_variable_and_the_file(authority: Authority, tmp_path: Path) -> None:
    one, other = authority.node("one"), authority.node("other")
    strangers = PairFiles(one.certificate, other.key)
    assert f"TLS_KEY_FILE {other.key} does not match" in load_error(files(strangers))
    missing = tmp_path / "missing"
    message = f"TLS_CERT_FILE {missing} cannot be read: No such file"
    assert message in load_error(files(PairFiles(missing, one.key)))
    assert f"TLS_KEY_FILE {missing} cannot be read" in load_error(files(PairFiles(one[0], missing)))
    swapped = files(PairFiles(one.key, one.certificate))
    assert f"TLS_CERT_FILE {one.key} holds no certificate in PEM format" in load_error(swapped)
    no_key = files(PairFiles(one.certificate, one.certificate))
    assert f"TLS_KEY_FILE {one.certificate} holds no private key" in load_error(no_key)
    assert f"TLS_CLIENT_CA_FILE {one.key} holds no certificate" in load_error(files(one, one.key))


def test_a_key_with_a_password_is_rejected_without_asking_for_it(authority: Authority) -> None:
    from cryptography.hazmat.primitives.serialization import (  # noqa: PLC0415
        BestAvailableEncryption,
        Encoding,
        PrivateFormat,
    )

    pair = authority.node()
    secret = BestAvailableEncryption(b"secret")
    key = authority.pair.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, secret)
    pair.key.write_bytes(key)
    assert "is encrypted" in load_error(files(pair))


async def test_a_new_pair_is_in_force_for_connections_from_then_on(authority: Authority) -> None:
    found = certificates(authority.node(days=10))
    context = found.context(0)
    await found.reload()
    assert found.context(0) is context
    authority.node(days=90)
    await found.reload()
    assert found.context(0) is not context
    assert 89 < found.left_s / DAY_S <= 90
    assert 90 <= found.lifetime_s / DAY_S < 91


def test_a_certificate_expires_with_the_ca_that_signed_it(tmp_path: Path) -> None:
    """Unrelated CAs in the bundle and older certificates of the same CA do not count."""
    own, other = Authority(tmp_path, "own"), Authority(tmp_path, "other")
    ca_bundle = tmp_path / "authorities.crt"
    named = files(own.node(days=365), ca_bundle)._replace(mutual=True)

    def days_left() -> tuple[int, int]:
        found = Certificates(named, [("h2",)])
        return round(found.left_s / DAY_S), round(found.lifetime_s / DAY_S)

    ca_bundle.write_bytes(own.valid_for(100) + other.valid_for(10))
    assert days_left() == (100, 100)
    ca_bundle.write_bytes(own.valid_for(100) + own.valid_for(200))
    assert days_left() == (200, 200)
    ca_bundle.write_bytes(own.valid_for(1000))
    assert days_left() == (365, 365)


def test_the_expiry_of_the_last_client_ca_is_monitored(tmp_path: Path) -> None:
    own, users, former = (Authority(tmp_path, name) for name in ("own", "users", "former"))
    users.ca.write_bytes(former.valid_for(10) + users.valid_for(100))
    found = Certificates(files(own.node(days=365), users.ca), [("h2",)])
    assert (round(found.left_s / DAY_S), round(found.lifetime_s / DAY_S)) == (100, 100)


async def test_a_node_calls_others_with_its_new_certificate(authority: Authority) -> None:
    named = files(authority.node(), authority.ca)._replace(mutual=True)
    found = Certificates(named, [("h2",)])
    before = found.client_context
    await found.reload()
    assert found.client_context is before
    authority.node()
    await found.reload()
    assert found.client_context is not before


async def test_a_pair_that_does_not_fit_leaves_the_old_one_in_force(
    authority: Authority, caplog: pytest.LogCaptureFixture
) -> None:
    pair, other = authority.node(), authority.node("other")
    found = certificates(pair)
    context = found.context(0)
    shutil.copy(other.certificate, pair.certificate)
    with caplog.at_level(logging.WARNING):
        await found.reload()
        await found.reload()
    assert found.context(0) is context
    assert found.failures == 2
    assert [record.getMessage().count("does not match") for record in caplog.records] == [1]
    shutil.copy(other.key, pair.key)
    await found.reload()
    assert found.context(0) is not context


@pytest.mark.parametrize(
    "error",
    [
        x509.DuplicateExtension("twice", ExtensionOID.KEY_USAGE),
        PermissionError(13, "Permission denied"),
    ],
)
async def test_any_error_during_a_reload_keeps_the_old_certificate(
    authority: Authority, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    pair, other = authority.node(), authority.node("other")
    found = certificates(pair)
    context = found.context(0)

    def fail(*_: object) -> None:
        raise error

    monkeypatch.setattr("kvorum.net.tls.certificates._read_certificates", fail)
    shutil.copy(other.certificate, pair.certificate)
    await found.reload()
    assert found.context(0) is context
    assert found.failures == 1
    assert f"cannot be used: {error}" in load_error(files(pair))


async def test_an_expired_certificate_only_warns(
    authority: Authority, caplog: pytest.LogCaptureFixture
) -> None:
    with caplog.at_level(logging.WARNING):
        found = certificates(authority.node(days=0))
        await found.reload()
    assert found.left_s < 0
    assert [record.getMessage().count("will be rejected") for record in caplog.records] == [1]


async def test_a_certificate_for_another_use_warns_and_replaces_none(
    authority: Authority, caplog: pytest.LogCaptureFixture
) -> None:
    pair, users, servers = authority.node(), authority.user("ann"), authority.server("server")
    cases = (
        (files(users), "is not valid for server use"),
        (files(servers, authority.ca)._replace(mutual=True), "is not valid for client use"),
        (files(servers), ""),
    )
    for named, reported in cases:
        caplog.clear()
        Certificates(named, [("h2",)])
        assert [record.getMessage().count(reported) for record in caplog.records] == [1] * bool(
            reported
        )
    found = certificates(pair)
    context = found.context(0)
    for new, old in zip(users, pair, strict=True):
        shutil.copy(new, old)
    await found.reload()
    assert found.context(0) is context
    assert found.failures == 1


async def test_a_valid_certificate_is_not_replaced_by_an_invalid_one(
    authority: Authority, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    found = certificates(authority.node())
    context = found.context(0)
    authority.node(days=0)
    await found.reload()
    monkeypatch.setattr("kvorum.cli.auth.certs._BACKDATED", -timedelta(days=1))
    authority.node(days=2)
    await found.reload()
    assert found.context(0) is context
    assert found.failures == 2
    reported = [record.getMessage() for record in caplog.records]
    assert [" expired on " in reported[0], " is not valid before " in reported[1]] == [True, True]
    assert "keeping the previous certificate" in reported[0]


async def test_an_expired_certificate_in_the_chain_does_not_block_a_reload(
    authority: Authority,
) -> None:
    """Cross-signed chains can contain an expired certificate."""
    ended = authority.node(days=0).certificate.read_bytes()
    pair = authority.node()
    found = certificates(pair)
    context = found.context(0)
    authority.node()
    pair.certificate.write_bytes(pair.certificate.read_bytes() + ended)
    await found.reload()
    assert found.context(0) is not context


async def test_an_expired_certificate_may_replace_an_expired_one(authority: Authority) -> None:
    found = certificates(authority.node(days=0))
    context = found.context(0)
    authority.node(days=0)
    await found.reload()
    assert found.context(0) is not context


async def test_a_nodes_own_certificate_has_to_be_for_its_address(
    authority: Authority, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """The node checks its certificate the same way that its peers do."""

    def of(host: str) -> Files:
        pair = PairFiles(tmp_path / "tls.crt", tmp_path / "tls.key")
        return files(pair, authority.ca)._replace(mutual=True, host=host)

    authority.node(hosts=["*.kv.example", "::1"])
    found = Certificates(of("node1.kv.example"), [("h2",)])
    Certificates(of("0:0::1"), [("h2",)])
    assert caplog.messages == []
    context = found.context(0)
    authority.node(hosts=["node2.kv.example"])
    await found.reload()
    assert (found.context(0) is context, found.failures) == (True, 1)
    message = "is not valid for node1.kv.example, the host of SELF_ADDRESS"
    assert message in caplog.messages[0]

    caplog.clear()
    misnamed = Certificates(of("node1.kv.example"), [("h2",)])
    assert message in caplog.messages[0]
    assert "it names node2.kv.example" in caplog.messages[0]
    context = misnamed.context(0)
    authority.node(hosts=["node3.kv.example"])
    await misnamed.reload()
    assert misnamed.context(0) is not context, "neither is better"


async def test_a_node_certificate_must_be_signed_by_a_peer_ca(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """This includes a CA rotation, during which two CAs are trusted."""
    old, new = Authority(tmp_path, "old"), Authority(tmp_path, "new")
    ca_bundle = tmp_path / "ca.crt"
    ca_bundle.write_bytes(old.ca.read_bytes())
    named = files(old.node(), ca_bundle)._replace(mutual=True)
    found = Certificates(named, [("h2",)])
    assert caplog.messages == []
    context = found.context(0)
    new.node()
    await found.reload()
    assert (found.context(0) is context, found.failures) == (True, 1)
    message = f"is not signed by a CA in TLS_CLIENT_CA_FILE {ca_bundle}"
    assert message in caplog.messages[0]

    caplog.clear()
    ca_bundle.write_bytes(old.ca.read_bytes() + new.ca.read_bytes())
    await found.reload()
    assert found.context(0) is not context
    ca_bundle.write_bytes(new.ca.read_bytes())
    await found.reload()
    assert (found.failures, caplog.messages) == (1, [])


def test_nodes_trust_certificates_of_ordinary_recipes(
    authority: Authority, caplog: pytest.LogCaptureFixture
) -> None:
    Certificates(files(authority.ordinary(), authority.ca)._replace(mutual=True), [("h2",)])
    assert caplog.messages == []


def test_an_intermediate_ca_must_be_in_the_certificate_file(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    root = Authority(tmp_path, "root")
    between = root.below("between")
    pair = between.node()
    named = files(pair, root.ca)._replace(mutual=True)
    Certificates(named, [("h2",)])
    assert ["is not signed by a CA" in reported for reported in caplog.messages] == [True]
    pair.certificate.write_bytes(pair.certificate.read_bytes() + between.ca.read_bytes())
    caplog.clear()
    Certificates(named, [("h2",)])
    assert caplog.messages == []


def test_an_intermediate_ca_alone_is_trusted_but_not_its_sibling(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """The start-up check is a handshake between the server and the client context."""
    root = Authority(tmp_path, "root")
    intermediate, sibling = root.below("intermediate"), root.below("sibling")
    Certificates(files(intermediate.node(), intermediate.ca)._replace(mutual=True), [("h2",)])
    assert caplog.messages == []
    Certificates(files(sibling.node(), intermediate.ca)._replace(mutual=True), [("h2",)])
    assert len(caplog.messages) == 1


async def test_a_certificate_from_another_ca_only_causes_a_warning(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """The peers' CA files decide then, and this node cannot see them."""
    own, others = Authority(tmp_path, "own"), Authority(tmp_path, "others")
    found = Certificates(files(own.node(), others.ca)._replace(mutual=True), [("h2",)])
    assert ["is not signed by a CA" in reported for reported in caplog.messages] == [True]
    context = found.context(0)
    own.node()
    await found.reload()
    assert (found.context(0) is context, found.failures) == (False, 0)


async def test_a_ca_can_be_removed_although_it_signed_the_own_certificate(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    old, new = Authority(tmp_path, "old"), Authority(tmp_path, "new")
    ca_bundle = tmp_path / "ca.crt"
    ca_bundle.write_bytes(old.ca.read_bytes() + new.ca.read_bytes())
    found = Certificates(files(old.node(), ca_bundle)._replace(mutual=True), [("h2",)])
    context = found.context(0)
    ca_bundle.write_bytes(new.ca.read_bytes())
    await found.reload()
    assert (found.context(0) is context, found.failures) == (False, 0)
    assert ["is not signed by a CA" in reported for reported in caplog.messages] == [True]
