"""Generate certificate and key files for tests."""

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.x509.oid import ExtendedKeyUsageOID

from kvorum.cli.auth.certs import Pair, _issue, _signed, for_node, for_user, new_ca

LOCAL = ("localhost", "127.0.0.1", "::1")


class PairFiles(NamedTuple):
    certificate: Path
    key: Path


class Authority:
    """A test CA that writes its files to a directory. ``ca`` is its certificate's path."""

    def __init__(self, directory: Path, name: str = "ca") -> None:
        self._directory = directory
        self.pair = new_ca(name)
        self.ca = directory / f"{name}.crt"
        self.ca.write_bytes(self.pair.certificate_pem)

    def node(self, name: str = "tls", *, hosts: Sequence[str] = LOCAL, days: int = 30) -> PairFiles:
        return self.write(name, for_node(self.pair, hosts, days))

    def server(self, name: str) -> PairFiles:
        """Issue a certificate for localhost that is valid for server authentication only."""
        use = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH])
        names = x509.SubjectAlternativeName([x509.DNSName("localhost")])
        return self.write(name, _issue(self.pair, name, 30, [(names, False), (use, False)]))

    def ordinary(self) -> PairFiles:
        """Issue a node certificate without an authority key ID, as `openssl x509 -req` does."""
        made = for_node(self.pair, LOCAL, 30)
        old = made.certificate
        builder = (
            x509.CertificateBuilder(old.issuer, old.subject, old.public_key(), old.serial_number)
            .not_valid_before(old.not_valid_before_utc)
            .not_valid_after(old.not_valid_after_utc)
        )
        for each in old.extensions:
            if not isinstance(each.value, x509.AuthorityKeyIdentifier):
                builder = builder.add_extension(each.value, each.critical)
        signed = builder.sign(self.pair.key, hashes.SHA256())
        return self.write("ordinary", Pair(signed, made.key))

    def user(self, name: str) -> PairFiles:
        return self.write(name, for_user(self.pair, name, 30))

    def below(self, name: str) -> Authority:
        """Create an intermediate CA, reissuing this one without a path length limit."""
        other = Authority(self._directory, name)
        signer = self.pair.certificate.subject, self.pair.key
        extensions = [(x509.BasicConstraints(ca=True, path_length=None), True)]
        for each in (self, other):
            subject, key = each.pair.certificate.subject, each.pair.key
            each.pair = Pair(_signed(subject, key, signer, 30, extensions), key)
            each.ca.write_bytes(each.pair.certificate_pem)
        return other

    def valid_for(self, days: int) -> bytes:
        """Return this CA's certificate as PEM, reissued to expire in ``days``."""
        subject, key = self.pair.certificate.subject, self.pair.key
        extensions = [(x509.BasicConstraints(ca=True, path_length=None), True)]
        return Pair(_signed(subject, key, (subject, key), days, extensions), key).certificate_pem

    def write(self, name: str, pair: Pair) -> PairFiles:
        """Write ``name``.crt and ``name``.key, replacing any existing files."""
        files = PairFiles(self._directory / f"{name}.crt", self._directory / f"{name}.key")
        files.certificate.write_bytes(pair.certificate_pem)
        files.key.write_bytes(pair.key_pem)
        return files
