"""The certificate in force, and its renewal while the node runs."""

import asyncio
import logging
import ssl
import time
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from kvorum.errors import KvorumError, StartError
from kvorum.tls.peer_certificate import PeerCertificate

if TYPE_CHECKING:
    from cryptography.x509 import Certificate


# --- trial:
# Whether nodes with the same authorities trust each other: they shake hands in memory.

_FLIGHTS: Final = 3
"""Of each side, until both have looked at the other's certificate."""
_OTHER_FAULTS: Final = frozenset((9, 10, 26))
"""OpenSSL's codes for certificates that are not valid yet, have ended, or are for another use."""


def distrust(server: ssl.SSLContext, client: ssl.SSLContext) -> str:
    """Why the authorities of one do not vouch for the other's certificate; "" if they do.

    ``client`` checks no host. Dates and uses do not matter.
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
        except ssl.SSLError:  # no matter of certificates
            return ""
    return ""


# --- files:
# A certificate, its key and authorities: read as a whole, tried, explained if they are wrong.

_MISMATCH: Final = "KEY_VALUES_MISMATCH"
_SERVER_USE: Final = "1.3.6.1.5.5.7.3.1"
_CLIENT_USE: Final = "1.3.6.1.5.5.7.3.2"
_ANY_USE: Final = "2.5.29.37.0"


class UnusableFiles(KvorumError):
    """Says which file is wrong, why, and what to do."""


class Files(NamedTuple):
    """``prefix`` begins the names of the variables that name them: TLS or PEER_TLS.

    ``authorities`` signed the certificates of the other side, which must show one if it ``proves``
    itself, as nodes do to each other; None asks for none. ``host`` is the one that it has to be
    valid for, "" any.
    """

    prefix: str
    certificate: Path
    key: Path
    authorities: Path | None = None
    authorities_variable: str = ""
    proves: bool = False
    host: str = ""


class Credentials(NamedTuple):
    """``contents`` tell whether the files have changed since.

    Until ``ends_s``, seconds since 1970, all certificates of the file are valid, and those of
    ``authorities`` that signed them. The one that ends then is valid for ``lifetime_s`` altogether.
    The first one of the file is valid from ``own_s[0]`` to ``own_s[1]``.
    ``contexts`` are for servers, ``client`` is for calling others, if there are authorities to
    check them by. ``misuse``, ``misnaming`` and ``distrust`` say why others will refuse the
    certificate: it was made for another use, for other hosts, or by another authority than theirs,
    if they have the same as this node.
    """

    contents: tuple[bytes, ...]
    ends_s: float
    lifetime_s: float
    own_s: tuple[float, float]
    contexts: tuple[ssl.SSLContext, ...]
    client: ssl.SSLContext | None
    misuse: str = ""
    misnaming: str = ""
    distrust: str = ""

    @property
    def faults(self) -> tuple[str, ...]:
        return tuple(filter(None, (self.misuse, self.misnaming, self.distrust)))


def contents_of(files: Files) -> tuple[bytes, ...]:
    """Raises :class:`UnusableFiles`."""
    named = [
        (f"{files.prefix}_CERT_FILE", files.certificate),
        (f"{files.prefix}_KEY_FILE", files.key),
    ]
    if files.authorities is not None:
        named.append((files.authorities_variable, files.authorities))
    return tuple(_read(variable, path) for variable, path in named)


def _read(variable: str, path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError as error:
        raise UnusableFiles(f"{variable} {path} cannot be read: {error.strerror}") from error


def load(files: Files, protocols: Sequence[Sequence[str]]) -> Credentials:
    """A context of a server for each of ``protocols``, what it offers by ALPN (RFC 7301).

    Raises :class:`UnusableFiles`.
    """
    try:
        return _load(files, protocols)
    except UnusableFiles:
        raise
    except Exception as error:  # libraries raise many kinds for what others wrote
        why = f"{files.certificate} and {files.key} cannot be used"
        raise UnusableFiles(f"{why}: {error} ({type(error).__name__})") from error


def _load(files: Files, protocols: Sequence[Sequence[str]]) -> Credentials:
    contents = contents_of(files)
    name = f"{files.prefix}_CERT_FILE {files.certificate}"
    told = _read_certificates(name, contents[0])
    contexts = tuple(_server_context(files, offered) for offered in protocols)
    client = _client_context(files, protocols[0]) if files.proves else None
    distrusted = _distrust(name, files, contexts[0]) if files.proves else ""
    if contents_of(files) != contents:
        raise UnusableFiles(f"{files.certificate} and {files.key} are being written")
    return Credentials(
        contents,
        *_first_end(told.certificates, contexts[0]),
        told.own_s,
        contexts,
        client,
        misuse=_misuse(name, files, told.uses),
        misnaming=_misnaming(name, files.host, told.names),
        distrust=distrusted,
    )


class _Told(NamedTuple):
    """All of the file; time, uses (None: any) and hosts of the first."""

    certificates: Sequence["Certificate"]
    own_s: tuple[float, float]
    uses: frozenset[str] | None
    names: tuple[str, ...]


def _read_certificates(name: str, pem: bytes) -> _Told:
    from cryptography import x509  # noqa: PLC0415 - a node without TLS starts sooner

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
    return _Told(
        found,
        (found[0].not_valid_before_utc.timestamp(), found[0].not_valid_after_utc.timestamp()),
        uses,
        tuple(names),
    )


def _first_end(
    certificates: Sequence["Certificate"], context: ssl.SSLContext
) -> tuple[float, float]:
    """``ends_s`` and ``lifetime_s`` of :class:`Credentials`; the context has the authorities."""
    known = context.get_ca_certs(binary_form=True)
    ends = [_end(certificate) for certificate in certificates]
    for certificate in certificates:
        signers = [_end(signer) for each in known if (signer := _as_signer(each, certificate))]
        ends += [max(signers)] if signers else []  # one that was renewed may be there twice
    return min(ends)


def _end(certificate: "Certificate") -> tuple[float, float]:
    end = certificate.not_valid_after_utc
    return end.timestamp(), (end - certificate.not_valid_before_utc).total_seconds()


def _as_signer(authority: bytes, certificate: "Certificate") -> "Certificate | None":
    """The authority if it has signed the certificate."""
    from cryptography import x509  # noqa: PLC0415 - as above

    try:
        found = x509.load_der_x509_certificate(authority)
        certificate.verify_directly_issued_by(found)
    except Exception:  # noqa: BLE001 - another one; many kinds are raised for what others wrote
        return None
    return found


def _misuse(name: str, files: Files, uses: frozenset[str] | None) -> str:
    """By its extended key usage (RFC 5280 §4.2.1.12)."""
    if uses is None or _ANY_USE in uses:
        return ""
    needed = {"server": _SERVER_USE}
    if files.proves:
        needed["client"] = _CLIENT_USE
    missing = [word for word, use in needed.items() if use not in uses]
    if not missing:
        return ""
    return (
        f"the certificate in {name} was not made for {' and '.join(missing)} use, so others will "
        f"refuse it: get one for {' and '.join(needed)} use"
    )


def _misnaming(name: str, host: str, names: tuple[str, ...]) -> str:
    """As the others will look at it."""
    if not host or PeerCertificate("", names=names).is_for(host):
        return ""
    return (
        f"the certificate in {name} is not valid for {host}, the host of SELF_ADDRESS, so other "
        f"nodes will refuse it: it names {', '.join(names) or 'no host'}"
    )


def _distrust(name: str, files: Files, server: ssl.SSLContext) -> str:
    client = _client_context(files, ())
    client.check_hostname = False
    why = distrust(server, client)
    if not why:
        return ""
    return (
        f"the certificate in {name} is not valid by the authorities in "
        f"{files.authorities_variable} {files.authorities} ({why}), so nodes that have the same "
        "authorities will refuse it. If its authority is missing there, add it to that file on all "
        "nodes first; one between the two belongs into the certificate's own file"
    )


def _server_context(files: Files, protocols: Sequence[str]) -> ssl.SSLContext:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.options |= ssl.OP_NO_RENEGOTIATION
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Python 3.13 refuses what others take
    context.num_tickets = 0  # a session that is resumed costs hardly less
    if files.authorities is not None:
        context.verify_mode = ssl.CERT_REQUIRED if files.proves else ssl.CERT_OPTIONAL
    return _filled(context, files, protocols)


def _client_context(files: Files, protocols: Sequence[str]) -> ssl.SSLContext:
    """Checks the other side's name, too."""
    return _filled(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), files, protocols)


def _filled(context: ssl.SSLContext, files: Files, protocols: Sequence[str]) -> ssl.SSLContext:
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # An intermediate CA is enough.
    context.set_alpn_protocols(list(protocols))
    _load_pair(context, files)
    if files.authorities is not None:
        try:
            context.load_verify_locations(files.authorities)
        except ssl.SSLError as error:
            name = f"{files.authorities_variable} {files.authorities}"
            why = f"{name} holds no certificate in PEM format ({error.reason or error})"
            raise UnusableFiles(why) from error
    return context


def _load_pair(context: ssl.SSLContext, files: Files) -> None:
    key = f"{files.prefix}_KEY_FILE {files.key}"
    try:
        context.load_cert_chain(files.certificate, files.key, password=_no_password)
    except _Encrypted as error:
        raise UnusableFiles(f"{key} is encrypted: a node needs it without a password") from error
    except ssl.SSLError as error:
        if error.reason == _MISMATCH:
            certificate = f"{files.prefix}_CERT_FILE {files.certificate}"
            why = f"{key} does not belong to the certificate in {certificate}"
        else:
            why = f"{key} holds no private key in PEM format, or the certificate is too weak"
        raise UnusableFiles(f"{why} ({error.reason or error})") from error


class _Encrypted(Exception):
    """A password is asked for."""


def _no_password() -> str:
    raise _Encrypted


# --- certificates

LOOK_EVERY_S: Final = 10.0
_log = logging.getLogger("kvorum.tls")


class Certificates:
    """Reads the files; :meth:`run` looks for newer ones.

    Each renewal makes new contexts, for connections that begin from then on: so nobody resumes a
    session under an authority that was removed, and a key that does not match breaks nothing.
    """

    def __init__(self, files: Files, protocols: Sequence[Sequence[str]]) -> None:
        """What connections offer (ALPN), one for each context. Raises ``StartError``."""
        self._files = files
        self._protocols = protocols
        self._look = asyncio.Event()
        self._complaint = ""
        self._has_warned = False
        self.failures = 0
        try:
            self._credentials = load(files, protocols)
        except UnusableFiles as error:
            raise StartError(str(error)) from error
        self._warn_of_faults()
        self._warn_of_end()

    @property
    def left_s(self) -> float:
        """Until the certificate ends, or an authority that signed it; negative afterwards."""
        return self._credentials.ends_s - time.time()

    @property
    def lifetime_s(self) -> float:
        """How long the one of them that ends first is valid altogether."""
        return self._credentials.lifetime_s

    def context(self, number: int) -> ssl.SSLContext:
        """That of the protocols with this number, for a connection that begins now."""
        return self._credentials.contexts[number]

    @property
    def client_context(self) -> ssl.SSLContext:
        """For a connection to another node that begins now."""
        client = self._credentials.client
        assert client is not None, "files that prove who this is"
        return client

    def look_soon(self) -> None:
        """Somebody says that the files have changed."""
        self._look.set()

    async def run(self) -> None:
        """Until cancelled."""
        while True:
            try:
                async with asyncio.timeout(LOOK_EVERY_S):
                    await self._look.wait()
            except TimeoutError:
                pass
            self._look.clear()
            await self.look()

    async def look(self) -> None:
        """Take up what is new and fits."""
        try:
            found = await asyncio.to_thread(self._renewed)
        except UnusableFiles as error:
            self.failures += 1
            if str(error) != self._complaint:
                self._complaint = str(error)
                _log.warning("%s; the certificate that was read before stays in force", error)
            return
        self._complaint = ""
        if found is not None:
            self._credentials = found
            self._has_warned = False
            _log.info(
                "a new certificate is in force",
                extra={"file": str(self._files.certificate), "until": _date(found.ends_s)},
            )
            self._warn_of_faults()
        self._warn_of_end()

    def _renewed(self) -> Credentials | None:
        """None if the files are what they were."""
        if contents_of(self._files) == self._credentials.contents:
            return None
        found = load(self._files, self._protocols)
        why = self._fault_of(found)
        if why:
            raise UnusableFiles(why)
        return found

    def _fault_of(self, found: Credentials) -> str:
        """Why others would refuse it who take the one in force; "" if they would not."""
        present = self._credentials
        if found.misuse and not present.misuse:
            return found.misuse
        if self._untimely(present):
            return ""
        is_new = found.contents[0] != present.contents[0]  # else others see what they saw before
        if is_new and found.distrust and not present.distrust:
            return found.distrust
        return self._untimely(found) or ("" if present.misnaming else found.misnaming)

    def _untimely(self, found: Credentials) -> str:
        """Why it is not valid now; an authority beside it that has ended may be an old one."""
        begins_s, ends_s = found.own_s
        name = f"the certificate in {self._files.prefix}_CERT_FILE {self._files.certificate}"
        if ends_s <= time.time():
            return f"{name} ended on {_date(ends_s)}"
        if begins_s > time.time():
            return f"{name} is not valid before {_date(begins_s)}"
        return ""

    def _warn_of_faults(self) -> None:
        for told in self._credentials.faults:
            _log.warning("%s", told)

    def _warn_of_end(self) -> None:
        if self.left_s > 0 or self._has_warned:
            return
        self._has_warned = True
        variable = f"{self._files.prefix}_CERT_FILE"
        _log.warning(
            "the certificate in %s %s, or an authority that signed it, ended on %s: others will "
            "refuse it. Put a new one there; it is taken up while the node runs",
            variable,
            self._files.certificate,
            _date(self._credentials.ends_s),
        )


def _date(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="minutes")
