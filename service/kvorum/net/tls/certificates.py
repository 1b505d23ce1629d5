"""Loading and validating TLS certificates, and reloading them while the node runs.

:func:`load` builds SSL contexts from a certificate, its key and a CA file, and diagnoses problems
that would make peers or clients reject the certificate. :class:`Certificates` polls the files and
switches to new ones only if they are no worse than those in use.
"""

import asyncio
import logging
import ssl
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kvorum.errors import KvorumError, StartError
from kvorum.net.tls.peer_certificate import PeerCertificate

if TYPE_CHECKING:
    from cryptography.x509 import Certificate


_FLIGHTS: Final = 3
"""Handshake steps per side after which both have verified the other's certificate."""
_OTHER_FAULTS: Final = frozenset((9, 10, 26))
"""OpenSSL's verification codes for not yet valid, expired and wrong purpose."""


def _verify_in_memory(server: ssl.SSLContext, client: ssl.SSLContext) -> str:
    """Run a handshake in memory and return why a certificate is not trusted, or "" if both are.

    Errors about validity dates and key usage are ignored. ``client`` must not check host names.
    """
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    sides = (
        client.wrap_bio(to_client, to_server),
        server.wrap_bio(to_server, to_client, server_side=True),
    )
    for side in sides * _FLIGHTS:
        try:
            side.do_handshake()
        except ssl.SSLWantReadError:
            continue
        except ssl.SSLCertVerificationError as error:
            return "" if error.verify_code in _OTHER_FAULTS else error.verify_message
        except ssl.SSLError:  # not a certificate problem
            return ""
    return ""


# --- Loading ------------------------------------------------------------------------------

_SERVER_USE: Final = "1.3.6.1.5.5.7.3.1"
_CLIENT_USE: Final = "1.3.6.1.5.5.7.3.2"
_ANY_USE: Final = "2.5.29.37.0"


class UnusableFiles(KvorumError):
    """The TLS files cannot be used. The message names the file and the problem."""


class Files(NamedTuple):
    """The paths of a certificate, its key and a CA file, and how they are used.

    ``prefix`` is that of their environment variables, TLS or PEER_TLS. ``ca_file`` is the CA
    file that verifies the other side; with None, no certificate is requested. ``mutual`` selects
    mutual TLS, as used between nodes. ``host`` is the name that the certificate must be valid for,
    or "" for any.
    """

    prefix: str
    certificate: Path
    key: Path
    ca_file: Path | None = None
    ca_variable: str = ""
    mutual: bool = False
    host: str = ""

    @property
    def certificate_name(self) -> str:
        return f"{self.prefix}_CERT_FILE {self.certificate}"

    @property
    def key_name(self) -> str:
        return f"{self.prefix}_KEY_FILE {self.key}"

    @property
    def ca_name(self) -> str:
        return f"{self.ca_variable} {self.ca_file}"


class Credentials(NamedTuple):
    """The SSL contexts and metadata that were loaded from a set of TLS files.

    - ``contents``: the raw files, for detecting changes.
    - ``expires_s``: the earliest expiry, in Unix seconds, of the file's certificates and the CAs
      that signed them, and of the longest-lasting client CA. ``lifetime_s`` is the total validity
      period of that certificate.
    - ``own_s``: the start and end of the leaf certificate's validity.
    - ``contexts``: the server contexts. ``client`` is for outgoing connections with mutual TLS.
    - ``usage_error``, ``host_error``, ``trust_error``: why others will reject the certificate
      (wrong key usage, wrong host names, or not signed by a CA in this node's CA file), or "".
    """

    contents: tuple[bytes, ...]
    expires_s: float
    lifetime_s: float
    own_s: tuple[float, float]
    contexts: tuple[ssl.SSLContext, ...]
    client: ssl.SSLContext | None
    usage_error: str = ""
    host_error: str = ""
    trust_error: str = ""

    @property
    def faults(self) -> tuple[str, ...]:
        return tuple(filter(None, (self.usage_error, self.host_error, self.trust_error)))


def contents_of(files: Files) -> tuple[bytes, ...]:
    """Read the certificate, key and CA files. Raises :class:`UnusableFiles`."""
    named = {files.certificate_name: files.certificate, files.key_name: files.key}
    if files.ca_file is not None:
        named[files.ca_name] = files.ca_file
    contents = []
    for name, path in named.items():
        try:
            contents.append(path.read_bytes())
        except OSError as error:
            raise UnusableFiles(f"{name} cannot be read: {error.strerror}") from error
    return tuple(contents)


def load(files: Files, protocols: Sequence[Sequence[str]]) -> Credentials:
    """Load the TLS files, with one server context for each list of ALPN protocols (RFC 7301).

    Raises :class:`UnusableFiles`.
    """
    try:
        return _load(files, protocols)
    except UnusableFiles:
        raise
    except Exception as error:  # Malformed files raise many different exception types.
        why = f"{files.certificate} and {files.key} cannot be used"
        raise UnusableFiles(f"{why}: {error} ({type(error).__name__})") from error


def _load(files: Files, protocols: Sequence[Sequence[str]]) -> Credentials:
    contents = contents_of(files)
    name = files.certificate_name
    parsed = _read_certificates(name, contents[0])
    contexts = tuple(_server_context(files, offered) for offered in protocols)
    client = _client_context(files, protocols[0]) if files.mutual else None
    trust_error = _trust_error(name, files, contexts[0]) if files.mutual else ""
    ends = [_first_expiry(parsed.certificates, contexts[0])]
    if not files.mutual and (client_cas := contexts[0].get_ca_certs()):
        ends.append(max(map(_ca_expiry, client_cas)))  # The others may be obsolete.
    if contents_of(files) != contents:
        raise UnusableFiles(f"{files.certificate} and {files.key} changed while being read")
    return Credentials(
        contents,
        *min(ends),
        parsed.own_s,
        contexts,
        client,
        usage_error=_usage_error(name, files, parsed.uses),
        host_error=_host_error(name, files.host, parsed.names),
        trust_error=trust_error,
    )


class _Parsed(NamedTuple):
    """The certificates in a file, and the leaf's validity, key usages (None for any) and names."""

    certificates: Sequence[Certificate]
    own_s: tuple[float, float]
    uses: frozenset[str] | None
    names: tuple[str, ...]


def _read_certificates(name: str, pem: bytes) -> _Parsed:
    from cryptography import x509  # noqa: PLC0415 - keeps startup fast without TLS

    try:
        found = x509.load_pem_x509_certificates(pem)
    except ValueError as error:
        raise UnusableFiles(f"{name} holds no certificate in PEM format") from error
    uses, names = None, list[str]()
    for extension in found[0].extensions:
        match extension.value:
            case x509.ExtendedKeyUsage() as value:
                uses = frozenset(use.dotted_string for use in value)
            case x509.SubjectAlternativeName() as value:
                names += value.get_values_for_type(x509.DNSName)
                names += map(str, value.get_values_for_type(x509.IPAddress))
    own_s = found[0].not_valid_before_utc.timestamp(), found[0].not_valid_after_utc.timestamp()
    return _Parsed(found, own_s, uses, tuple(names))


def _first_expiry(
    certificates: Sequence[Certificate], context: ssl.SSLContext
) -> tuple[float, float]:
    """Return the expiry and lifetime of whichever certificate or signing CA expires first."""
    known = context.get_ca_certs(binary_form=True)
    ends = [_expiry(certificate) for certificate in certificates]
    for certificate in certificates:
        signers = [
            _expiry(signer) for encoded in known if (signer := _as_signer(encoded, certificate))
        ]
        ends += [max(signers)] if signers else []  # A renewed CA may be listed twice.
    return min(ends)


def _expiry(certificate: Certificate) -> tuple[float, float]:
    end = certificate.not_valid_after_utc
    return end.timestamp(), (end - certificate.not_valid_before_utc).total_seconds()


def _ca_expiry(ca: Mapping[str, Any]) -> tuple[float, float]:
    """Like :func:`_expiry`, for a CA as the ``ssl`` module describes it."""
    start_s, end_s = (ssl.cert_time_to_seconds(ca[field]) for field in ("notBefore", "notAfter"))
    return end_s, end_s - start_s


def _as_signer(ca: bytes, certificate: Certificate) -> Certificate | None:
    """Return the parsed CA certificate if it signed ``certificate``, otherwise None."""
    from cryptography import x509  # noqa: PLC0415 - as above

    try:
        found = x509.load_der_x509_certificate(ca)
        certificate.verify_directly_issued_by(found)
    except Exception:  # noqa: BLE001 - a mismatch or a malformed CA raises many types
        return None
    return found


def _usage_error(name: str, files: Files, uses: frozenset[str] | None) -> str:
    """Describe a missing extended key usage (RFC 5280 §4.2.1.12), or return ""."""
    if uses is None or _ANY_USE in uses:
        return ""
    needed = {"server": _SERVER_USE}
    if files.mutual:
        needed["client"] = _CLIENT_USE
    missing = [word for word, use in needed.items() if use not in uses]
    if not missing:
        return ""
    return (
        f"the certificate in {name} is not valid for {' and '.join(missing)} use, so it will be "
        f"rejected: get one for {' and '.join(needed)} use"
    )


def _host_error(name: str, host: str, names: tuple[str, ...]) -> str:
    """Describe why peers will reject the certificate for ``host``, or return ""."""
    if not host or PeerCertificate("", names=names).is_for(host):
        return ""
    return (
        f"the certificate in {name} is not valid for {host}, the host of SELF_ADDRESS, so other "
        f"nodes will reject it: it names {', '.join(names) or 'no host'}"
    )


def _trust_error(name: str, files: Files, server: ssl.SSLContext) -> str:
    client = _client_context(files, ())
    client.check_hostname = False
    why = _verify_in_memory(server, client)
    if not why:
        return ""
    return (
        f"the certificate in {name} is not signed by a CA in "
        f"{files.ca_name} ({why}), so nodes that use the same "
        "CA file will reject it. If its CA is missing, first add it to that file on all nodes. "
        "An intermediate CA belongs in the certificate's own file"
    )


def _server_context(files: Files, protocols: Sequence[str]) -> ssl.SSLContext:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.options |= ssl.OP_NO_RENEGOTIATION
    # Python's default rejects certificates that others accept.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.num_tickets = 0  # Session resumption would save almost nothing.
    if files.ca_file is not None:
        context.verify_mode = ssl.CERT_REQUIRED if files.mutual else ssl.CERT_OPTIONAL
    return _configure(context, files, protocols)


def _client_context(files: Files, protocols: Sequence[str]) -> ssl.SSLContext:
    """Build a client context, which also verifies the server's host name."""
    return _configure(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), files, protocols)


def _configure(context: ssl.SSLContext, files: Files, protocols: Sequence[str]) -> ssl.SSLContext:
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # An intermediate CA is enough.
    context.set_alpn_protocols(list(protocols))
    key = files.key_name

    def no_password() -> str:
        raise UnusableFiles(f"{key} is encrypted: remove its password")

    try:
        context.load_cert_chain(files.certificate, files.key, password=no_password)
    except ssl.SSLError as error:
        if error.reason == "KEY_VALUES_MISMATCH":
            why = f"{key} does not match the certificate in {files.certificate_name}"
        else:
            why = f"{key} holds no private key in PEM format, or the certificate is too weak"
        raise UnusableFiles(f"{why} ({error.reason or error})") from error
    if files.ca_file is not None:
        try:
            context.load_verify_locations(files.ca_file)
        except ssl.SSLError as error:
            why = f"{files.ca_name} holds no certificate in PEM format ({error.reason or error})"
            raise UnusableFiles(why) from error
    return context


# --- Reloading ----------------------------------------------------------------------------

POLL_INTERVAL_S: Final = 10.0
_log = logging.getLogger("kvorum.tls")


class Certificates:
    """The TLS credentials in use, which :meth:`run` reloads when the files change.

    Each reload creates new contexts, which apply to new connections. So no session can be resumed
    under a CA that was removed, and a mismatched key leaves the old contexts working.
    """

    def __init__(self, files: Files, protocols: Sequence[Sequence[str]]) -> None:
        """Load the files, with an SSL context per ALPN protocol list. Raises ``StartError``."""
        self._files = files
        self._protocols = protocols
        self._wakeup = asyncio.Event()
        self._last_error = ""
        self._has_warned = False
        self.failures = 0
        try:
            self._credentials = load(files, protocols)
        except UnusableFiles as error:
            raise StartError(str(error)) from error
        self._log_faults()
        self._warn_if_expired()

    @property
    def left_s(self) -> float:
        """The seconds until the certificate or its CA expires. Negative after expiry."""
        return self._credentials.expires_s - time.time()

    @property
    def lifetime_s(self) -> float:
        """The total validity period of the certificate or CA that expires first."""
        return self._credentials.lifetime_s

    def context(self, number: int) -> ssl.SSLContext:
        """Return the current server context for the ALPN protocol list with this index."""
        return self._credentials.contexts[number]

    @property
    def client_context(self) -> ssl.SSLContext:
        """The current context for connections to other nodes."""
        client = self._credentials.client
        assert client is not None, "only mutual TLS has a client context"
        return client

    def reload_soon(self) -> None:
        """Make :meth:`run` check the TLS files for changes now instead of at the next poll."""
        self._wakeup.set()

    async def run(self) -> None:
        """Reload the TLS files whenever they change, until cancelled."""
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(POLL_INTERVAL_S):
                    await self._wakeup.wait()
            self._wakeup.clear()
            await self.reload()

    async def reload(self) -> None:
        """Load the TLS files if they changed. If they are unusable, warn and keep the old ones."""
        try:
            found = await asyncio.to_thread(self._renewed)
        except UnusableFiles as error:
            self.failures += 1
            if str(error) != self._last_error:
                self._last_error = str(error)
                _log.warning("%s; keeping the previous certificate", error)
            return
        self._last_error = ""
        if found is not None:
            self._credentials = found
            self._has_warned = False
            extra = {"file": str(self._files.certificate), "until": _date(found.expires_s)}
            _log.info("reloaded the TLS certificate", extra=extra)
            self._log_faults()
        self._warn_if_expired()

    def _renewed(self) -> Credentials | None:
        """Load and validate the TLS files if they changed, otherwise return None."""
        if contents_of(self._files) == self._credentials.contents:
            return None
        found = load(self._files, self._protocols)
        why = self._fault_of(found)
        if why:
            raise UnusableFiles(why)
        return found

    def _fault_of(self, found: Credentials) -> str:
        """Return why the reloaded certificate ``found`` must not replace the current one, or ""."""
        present = self._credentials
        if found.usage_error and not present.usage_error:
            return found.usage_error
        if self._validity_error(present):
            return ""
        # False if only the key or CA file changed.
        is_new = found.contents[0] != present.contents[0]
        if is_new and found.trust_error and not present.trust_error:
            return found.trust_error
        return self._validity_error(found) or ("" if present.host_error else found.host_error)

    def _validity_error(self, found: Credentials) -> str:
        """Return why the leaf certificate is not valid now, or "".

        Other certificates in the file are ignored, because an expired CA there may be obsolete.
        """
        starts_s, expires_s = found.own_s
        name = f"the certificate in {self._files.certificate_name}"
        if expires_s <= time.time():
            return f"{name} expired on {_date(expires_s)}"
        if starts_s > time.time():
            return f"{name} is not valid before {_date(starts_s)}"
        return ""

    def _log_faults(self) -> None:
        for fault in self._credentials.faults:
            _log.warning("%s", fault)

    def _warn_if_expired(self) -> None:
        if self.left_s > 0 or self._has_warned:
            return
        self._has_warned = True
        _log.warning(
            "the certificate in %s, a CA that signed it, or the client CA expired on %s and will "
            "be rejected. Replace the file; it is reloaded without a restart",
            self._files.certificate_name,
            _date(self._credentials.expires_s),
        )


def _date(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="minutes")
