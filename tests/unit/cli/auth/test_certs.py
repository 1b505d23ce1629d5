"""`kvorum certs` creates working certificates and preserves existing files."""

import os
import ssl
import stat
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes

from kvorum.cli.auth import certs as certs_module
from kvorum.cli.auth.certs import Pair, read_pair
from kvorum.net.tls.certificates import Certificates, Files
from tests.support.cli.command_line import CommandLine, Ran
from tests.support.overlap import overlapping

kvorum = CommandLine("http://localhost:8081")


def certs(directory: Path, *words: str, code: int = 0) -> Ran:
    return kvorum("certs", str(directory), *words, code=code)


def handshake(server: ssl.SSLContext, client: ssl.SSLContext, name: str) -> ssl.SSLObject:
    """Do an in-memory handshake and return the server's side. Raise either side's error."""
    one, other = ssl.MemoryBIO(), ssl.MemoryBIO()
    ours = server.wrap_bio(one, other, server_side=True)
    theirs = client.wrap_bio(other, one, server_hostname=name)
    for side in (theirs, ours, theirs, ours):
        try:
            side.do_handshake()
        except ssl.SSLWantReadError:
            continue
    return ours


def test_generated_certificates_work_for_mutual_tls(tmp_path: Path) -> None:
    directory = tmp_path / "new" / "certs"
    certs(directory, "--host", "kv.example,*.pods.example", "--host", "10.1.2.3")
    certs(directory, "--user", "alice")
    users = directory / "users-ca.crt"
    files = Files("TLS", directory / "tls.crt", directory / "tls.key", users, "TLS_CLIENT_CA_FILE")
    server = Certificates(files, [["http/1.1"]]).context(0)
    client = ssl.create_default_context(cafile=directory / "ca.crt")
    client.verify_flags |= ssl.VERIFY_X509_STRICT  # the default of newer versions of Python
    client.load_cert_chain(directory / "alice.crt", directory / "alice.key")
    for name in ("kv.example", "one.pods.example", "10.1.2.3"):
        shown = handshake(server, client, name).getpeercert()
        assert shown
        assert shown["subject"] == ((("commonName", "alice"),),)
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(server, client, "localhost")


def test_a_renewal_keeps_the_ca_and_the_hosts(tmp_path: Path) -> None:
    certs(tmp_path, "--host", "kv.example")
    authority, before = ((tmp_path / name).read_bytes() for name in ("ca.crt", "tls.crt"))
    assert "for kv.example, 30 days" in certs(tmp_path, "--days", "30").out
    assert (tmp_path / "ca.crt").read_bytes() == authority
    assert (tmp_path / "tls.crt").read_bytes() != before


def redate_ca(path: Path, start_days: float, end_days: float) -> None:
    """Give a CA another period of validity, in days from now."""
    old, key = read_pair(path.read_bytes(), path.with_suffix(".key").read_bytes())
    start, end = (datetime.now(UTC) + timedelta(days) for days in (start_days, end_days))
    builder = x509.CertificateBuilder(
        old.issuer, old.subject, key.public_key(), 1, start, end, list(old.extensions)
    )
    path.write_bytes(Pair(builder.sign(key, hashes.SHA256()), key).certificate_pem)


def expiry(path: Path) -> datetime:
    return x509.load_pem_x509_certificate(path.read_bytes()).not_valid_after_utc


BOTH_CAS = pytest.mark.parametrize(
    ("ca", "leaf", "words"),
    [("ca.crt", "tls.crt", ()), ("users-ca.crt", "ann.crt", ("--user", "ann"))],
)


@BOTH_CAS
@pytest.mark.parametrize("left_days", [0.01, 100, 364])
def test_a_certificate_expires_with_its_ca(
    tmp_path: Path, ca: str, leaf: str, words: tuple[str, ...], left_days: float
) -> None:
    assert not certs(tmp_path, *words, "--days", "3650").err
    redate_ca(tmp_path / ca, -3000, left_days)
    ran = certs(tmp_path, *words)
    assert f"{ca} expires on {expiry(tmp_path / ca):%Y-%m-%d}" in ran.err
    assert "365 days" not in ran.out
    assert expiry(tmp_path / leaf) == expiry(tmp_path / ca)


@BOTH_CAS
@pytest.mark.parametrize(
    ("days", "error"), [((-3000, -1), "expired on"), ((1, 3000), "is not valid before")]
)
def test_a_ca_that_is_not_valid_signs_nothing(
    tmp_path: Path, *, ca: str, leaf: str, words: tuple[str, ...], days: tuple[int, int], error: str
) -> None:
    certs(tmp_path, *words)
    before = (tmp_path / leaf).read_bytes()
    redate_ca(tmp_path / ca, *days)
    assert f"{ca} {error}" in certs(tmp_path, *words, code=1).err
    assert (tmp_path / leaf).read_bytes() == before


def test_dropping_a_host_is_rejected_with_the_complete_list(tmp_path: Path) -> None:
    certs(tmp_path, "--host", "node1,Node2,::1")
    before = (tmp_path / "tls.crt").read_bytes()
    error = certs(tmp_path, "--host", "node4,node2,0::1", code=2).err
    assert "not be valid for node1;" in error
    assert (tmp_path / "tls.crt").read_bytes() == before
    again = certs(tmp_path, "--host", error.partition("with --host ")[2].strip())
    assert ("for node1, node4, node2, 0::1," in again.out, again.err) == (True, "")


def test_hosts_can_be_dropped_after_the_certificate_is_moved_away(tmp_path: Path) -> None:
    certs(tmp_path, "--host", "node1")
    (tmp_path / "tls.crt").rename(tmp_path / "node1.crt")
    assert "for node2, 365 days" in certs(tmp_path, "--host", "node2").out


def test_private_keys_are_readable_only_by_their_owner(tmp_path: Path) -> None:
    certs(tmp_path)
    modes = {path.name: path.stat().st_mode & 0o077 for path in tmp_path.iterdir()}
    assert {name for name, mode in modes.items() if not mode} == {"ca.key", "tls.key"}
    assert len(modes) == 4


def test_a_renewed_key_keeps_its_owner_and_group_access(tmp_path: Path) -> None:
    certs(tmp_path)
    key = tmp_path / "tls.key"
    if os.geteuid() == 0:
        os.chown(key, 1234, 5678)
    key.chmod(0o644)
    before = key.stat()
    certs(tmp_path)
    after = key.stat()
    assert after.st_ino != before.st_ino
    assert (after.st_uid, after.st_gid) == (before.st_uid, before.st_gid)
    assert stat.S_IMODE(after.st_mode) == 0o640  # but not world-readable


def test_an_incomplete_ca_is_not_replaced(tmp_path: Path) -> None:
    certs(tmp_path)
    (tmp_path / "ca.key").unlink()
    assert "ca.key is missing, so the CA cannot sign certificates" in certs(tmp_path, code=1).err
    (tmp_path / "ca.key").write_text("nonsense")
    assert "are not a CA created by `kvorum certs`" in certs(tmp_path, code=1).err


@pytest.mark.parametrize(
    "words",
    [
        ("--host", "kv.example:8081"),
        ("--host", "https://kv.example"),
        ("--user", "a/b"),
        ("--user", "ca"),
        ("--user", "alice", "--host", "kv.example"),
    ],
)
def test_invalid_options_are_a_usage_error(tmp_path: Path, words: tuple[str, ...]) -> None:
    certs(tmp_path, *words, code=2)
    assert not list(tmp_path.iterdir())


def test_a_place_that_cannot_be_written_is_named(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    assert f"{tmp_path}/file" in certs(tmp_path / "file" / "certs", code=1).err


def test_commands_that_overlap_share_one_ca(tmp_path: Path) -> None:
    overlapping(
        lambda: certs(tmp_path, "--user", "ann"),
        lambda: certs(tmp_path, "--user", "bob"),
        at=(certs_module, "new_ca"),
    )
    ca, *users = (
        x509.load_pem_x509_certificate((tmp_path / f"{name}.crt").read_bytes())
        for name in (certs_module.USERS, "ann", "bob")
    )
    for user in users:
        user.verify_directly_issued_by(ca)
