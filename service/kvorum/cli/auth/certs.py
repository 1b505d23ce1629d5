"""The `kvorum certs` command: a private CA, and certificates for nodes and users."""

import os
import re
import secrets
import socket
import stat
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, suppress
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import Final, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric.ec import (
    SECP256R1,
    EllipticCurvePrivateKey,
    generate_private_key,
)
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from kvorum.cli.output import printable
from kvorum.cli.parsers.auth import CertsArguments
from kvorum.cli.session import reports_errors
from kvorum.cli.stdio import Console
from kvorum.util.directory_lock import locked_directory
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.shell import option_text

# --- Issuing certificates --------------------------------------------------------------------

_CA_DAYS: Final = 3650
_BACKDATED: Final = timedelta(hours=1)
"""How far the start of validity is backdated to allow for clock skew."""

type Extension = tuple[x509.ExtensionType, bool]
"""A certificate extension and whether it is critical."""


class Pair(NamedTuple):
    """A certificate and its private key."""

    certificate: x509.Certificate
    key: EllipticCurvePrivateKey

    @property
    def certificate_pem(self) -> bytes:
        return self.certificate.public_bytes(Encoding.PEM)

    @property
    def key_pem(self) -> bytes:
        return self.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


def read_pair(certificate_pem: bytes, key_pem: bytes) -> Pair:
    """Load a CA created by :func:`new_ca`. Raise ValueError or TypeError for other files."""
    key = load_pem_private_key(key_pem, None)
    certificate = x509.load_pem_x509_certificate(certificate_pem)
    if not isinstance(key, EllipticCurvePrivateKey) or certificate.public_key() != key.public_key():
        raise ValueError("the key does not belong to the certificate")
    return Pair(certificate, key)


def new_ca(name: str) -> Pair:
    """Create a self-signed CA that cannot sign intermediate CAs."""
    key = generate_private_key(SECP256R1())
    subject = _name(name)
    extensions = [
        (x509.BasicConstraints(ca=True, path_length=0), True),
        (_key_usage(signs_others=True), True),
    ]
    return Pair(_signed(subject, key, (subject, key), _CA_DAYS, extensions), key)


def for_node(ca: Pair, hosts: Sequence[str], days: int) -> Pair:
    """Issue a server and client certificate for a node with these host names and IP addresses."""
    names = x509.SubjectAlternativeName([_host(host) for host in hosts])
    usage = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    extensions = [(names, False), (x509.ExtendedKeyUsage(usage), False)]
    return _issue(ca, "kvorum node", days, extensions)


def for_user(ca: Pair, user: str, days: int) -> Pair:
    """Issue a client certificate whose common name is the user name."""
    usage = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH])
    return _issue(ca, user, days, [(usage, False)])


def _issue(ca: Pair, name: str, days: int, extensions: Sequence[Extension]) -> Pair:
    """Issue a certificate that is valid for ``days``, or until its CA expires if that is sooner."""
    key = generate_private_key(SECP256R1())
    constraints = [
        (x509.BasicConstraints(ca=False, path_length=None), True),
        (_key_usage(signs_others=False), True),
    ]
    issuer = ca.certificate.subject, ca.key
    every, latest = [*constraints, *extensions], ca.certificate.not_valid_after_utc
    return Pair(_signed(_name(name), key, issuer, days, every, latest=latest), key)


def _signed(
    subject: x509.Name,
    key: EllipticCurvePrivateKey,
    issuer: tuple[x509.Name, EllipticCurvePrivateKey],
    days: int,
    extensions: Sequence[Extension],
    *,
    latest: datetime | None = None,
) -> x509.Certificate:
    now = datetime.now(UTC)
    end = now + timedelta(days=days)
    public = key.public_key()
    name, signer = issuer
    builder = (
        x509.CertificateBuilder(name, subject, public, x509.random_serial_number())
        .not_valid_before(now - _BACKDATED)
        .not_valid_after(min(end, latest or end))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False
        )
    )
    for extension, is_critical in extensions:
        builder = builder.add_extension(extension, critical=is_critical)
    return builder.sign(signer, hashes.SHA256())


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _host(text: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(text))
    except ValueError:
        return x509.DNSName(text)


def _key_usage(*, signs_others: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_others,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=signs_others,
        crl_sign=signs_others,
        encipher_only=False,
        decipher_only=False,
    )


# --- The command -----------------------------------------------------------------------------

LOCAL: Final = ("localhost", "127.0.0.1", "::1")
NODES, USERS, NODE = "ca", "users-ca", "tls"
"""The base names of the node CA, user CA and node certificate files."""
_USER: Final = re.compile(r"[^/\0]{1,60}")
_HOST: Final = re.compile(r"(\*\.)?[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*|[0-9a-fA-F:.]+")
_PUBLIC, _SECRET = 0o644, 0o600
_SPARE: Final = timedelta(minutes=1)
"""How much a CA may shorten a certificate without a warning. Even a new one has aged a moment."""
_DATE: Final = "%Y-%m-%d %H:%M UTC"
_CHANGE_CA: Final = (
    "Create a new CA by running this command with another directory, then follow "
    "docs/how-to/secure-a-cluster.md#renew-certificates."
)


@reports_errors
def run_certs(arguments: CertsArguments, console: Console) -> None:
    if arguments.user and arguments.host:
        raise InvalidOption("--host cannot be combined with --user")
    directory = arguments.directory
    try:
        if arguments.user:
            made = _make_users(directory, arguments.user, arguments.days, console.warn)
        else:
            made = [make_node(directory, _split(arguments.host), arguments.days, console.warn)]
    except OSError as error:
        where = error.filename or directory
        raise ToolError(f"{where} cannot be written: {error.strerror}") from error
    console.say("\n".join(made))


def make_node(
    directory: Path, hosts: Sequence[str], days: int, warn: Callable[[str], None] = lambda _: None
) -> str:
    """Write a node certificate, creating the CA if necessary, and return a summary line.

    Raises OSError or ToolError.
    """
    with _owning(directory):
        former = _former_hosts(directory)
        names = (
            tuple(hosts) or former or tuple(dict.fromkeys((*LOCAL, socket.gethostname().lower())))
        )
        if dropped := _dropped_hosts(former, names):  # Running nodes would reload it at once.
            every = option_text("--host", ",".join([*dropped, *names]))
            raise InvalidOption(
                f"the new certificate would not be valid for {printable(', '.join(dropped))}; "
                "nothing was changed",
                hint=f"To drop hosts, first move {NODE}.crt and {NODE}.key away. To add hosts, run "
                f"this command with {every}",
            )
        ca = _load_or_create_ca(directory, NODES, "kvorum authority")
        validity = _check_validity(ca, directory / f"{NODES}.crt", days, warn)
        pair = for_node(ca, names, days)
        certificate = _write(directory, NODE, pair)
    return f"{printable(str(certificate))}: for {', '.join(names)}, {validity}"


def _owning(directory: Path) -> AbstractContextManager[None]:
    """Create and lock the directory. Two commands would otherwise each create a CA in it."""
    directory.mkdir(parents=True, exist_ok=True)
    return locked_directory(directory)


def _dropped_hosts(former: Sequence[str], hosts: Sequence[str]) -> list[str]:
    kept = {_host(host.lower()) for host in hosts}
    return [host for host in former if _host(host.lower()) not in kept]


def _make_users(
    directory: Path, users: Sequence[str], days: int, warn: Callable[[str], None]
) -> list[str]:
    for user in users:
        if not _USER.fullmatch(user) or user in (NODES, USERS, NODE, ".", ".."):
            raise InvalidOption(f"{user!r} cannot be used as a certificate file name")
    with _owning(directory):
        ca = _load_or_create_ca(directory, USERS, "kvorum users")
        _check_validity(ca, directory / f"{USERS}.crt", days, warn)
        made = [(user, _write(directory, user, for_user(ca, user, days))) for user in users]
    return [f"{printable(str(path))}: for the user {printable(user)}" for user, path in made]


def _split(texts: Sequence[str]) -> list[str]:
    hosts = [part.strip() for text in texts for part in text.split(",") if part.strip()]
    for host in hosts:
        if not _HOST.fullmatch(host):
            raise InvalidOption(
                f"{host!r} is not a valid host: give a name or IP address without a port"
            )
    return hosts


def _former_hosts(directory: Path) -> tuple[str, ...]:
    """Return the hosts of the existing node certificate, if there is one."""
    try:
        former = x509.load_pem_x509_certificate((directory / f"{NODE}.crt").read_bytes())
        names = former.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except FileNotFoundError, ValueError, x509.ExtensionNotFound:
        return ()
    return tuple(str(name.value) for name in names)


def _load_or_create_ca(directory: Path, name: str, title: str) -> Pair:
    certificate, key = directory / f"{name}.crt", directory / f"{name}.key"
    if not certificate.exists() and not key.exists():
        ca = new_ca(title)
        _write(directory, name, ca)
        return ca
    try:
        return read_pair(certificate.read_bytes(), key.read_bytes())
    except FileNotFoundError as error:
        what = f"{error.filename} is missing, so the CA cannot sign certificates"
        raise ToolError(
            what, hint="Use another directory, or delete the CA's other file."
        ) from error
    except (ValueError, TypeError) as error:
        what = f"{certificate} and {key} are not a CA created by `kvorum certs`"
        raise ToolError(what, hint="Use another directory, or restore both files.") from error


def _check_validity(ca: Pair, path: Path, days: int, warn: Callable[[str], None]) -> str:
    """Describe how long a new certificate will be valid, and warn if its CA shortens that.

    Raises ToolError if the CA is not valid now.
    """
    start, end = ca.certificate.not_valid_before_utc, ca.certificate.not_valid_after_utc
    now = datetime.now(UTC)
    if start > now:
        what = f"the CA {path} is not valid before {start:{_DATE}}"
        raise ToolError(what, hint="Check this machine's clock.")
    if end <= now:
        what = f"the CA {path} expired on {end:{_DATE}}, so its certificates would be rejected"
        raise ToolError(what, hint=_CHANGE_CA)
    if end + _SPARE >= now + timedelta(days=days):
        return f"{days} days"
    warn(
        f"kvorum: the CA {printable(str(path))} expires on {end:{_DATE}}, and so do its "
        f"certificates. {_CHANGE_CA}"
    )
    return f"until {end:{_DATE}}"


def _write(directory: Path, name: str, pair: Pair) -> Path:
    """Write a certificate and its key, and return the certificate's path."""
    certificate, key = directory / f"{name}.crt", directory / f"{name}.key"
    _replace(key, pair.key_pem, _SECRET)
    _replace(certificate, pair.certificate_pem, _PUBLIC)
    return certificate


def _replace(path: Path, content: bytes, mode: int) -> None:
    """Replace a file atomically, without ever making a key world-readable.

    The owner and group are preserved, so that root can renew files that a node owns.
    """
    unfinished = path.with_name(f".{path.name}.{secrets.token_hex(4)}")
    try:
        descriptor = os.open(unfinished, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
        with os.fdopen(descriptor, "wb") as file:
            with suppress(FileNotFoundError, PermissionError):
                former = path.stat()
                os.fchown(file.fileno(), former.st_uid, former.st_gid)
                os.fchmod(file.fileno(), stat.S_IMODE(former.st_mode) & (mode | stat.S_IRGRP))
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        unfinished.replace(path)
    except BaseException:
        with suppress(OSError):  # do not hide the original error
            unfinished.unlink()
        raise
