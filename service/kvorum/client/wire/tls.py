"""The TLS context of a client, which reloads its certificate files when they change.

Only clients with an https endpoint import this module, because :mod:`ssl` is slow to import.
"""

import os
import ssl
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Self

from kvorum.client.errors import InvalidRequest
from kvorum.client.interruptions import raise_interruption
from kvorum.client.log import log
from kvorum.client.wire.http import FileName


class FileContext(ssl.SSLContext):
    """A TLS context that reloads its certificate files for each new connection if they changed.

    If the files cannot be loaded, for example in the middle of a rotation, the previous ones stay
    in use.
    """

    def __new__(cls, *_files: FileName) -> Self:
        return super().__new__(cls, ssl.PROTOCOL_TLS_CLIENT)

    def __init__(self, *files: FileName) -> None:
        self._files = files
        self._protocols: list[str] = []
        self._loaded = self._versions(), _load_context(*files)
        self._last_warning = ""
        self._uses_ssl_cert_file = _can_load_ssl_cert_file(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))

    @property
    def latest(self) -> ssl.SSLContext:
        """The TLS context, reloaded first if the certificate files have changed."""
        if (present := self._versions()) != self._loaded[0]:
            try:
                self._loaded = present, self._reload()
                self._last_warning = ""
            except InvalidRequest as error:
                if self._last_warning != str(error):
                    self._last_warning = str(error)
                    log.warning("%s. Continuing with the previous certificates", error)
        context = self._loaded[1]
        if self._protocols:
            context.set_alpn_protocols(self._protocols)
        return context

    @staticmethod
    def is_tls_error(error: OSError) -> bool:
        """Return whether TLS failed, as opposed to the connection below it."""
        return isinstance(error, ssl.SSLError)

    def _reload(self) -> ssl.SSLContext:
        context = _load_context(*self._files)
        named = os.environ.get("SSL_CERT_FILE")
        if named and not self._files[0] and self._uses_ssl_cert_file:
            try:
                context.load_verify_locations(named)  # The default load ignores errors.
            except OSError as error:
                raise_interruption(error)
                raise InvalidRequest(f"SSL_CERT_FILE {named} cannot be read: {error}") from error
        return context

    def _versions(self) -> list[object]:
        """Return what the context was built from. gevent's patch replaces its class."""
        ca_file, *own = self._files
        return [ssl.SSLContext, *map(_version, (ca_file or os.environ.get("SSL_CERT_FILE"), *own))]

    # --- SSLContext overrides ----------------------------------------------------------------

    def set_alpn_protocols(self, alpn_protocols: Iterable[str]) -> None:
        self._protocols = list(alpn_protocols)

    def wrap_socket(self, *arguments: Any, **options: Any) -> ssl.SSLSocket:
        return self.latest.wrap_socket(*arguments, **options)

    def wrap_bio(self, *arguments: Any, **options: Any) -> ssl.SSLObject:
        return self.latest.wrap_bio(*arguments, **options)


def _can_load_ssl_cert_file(context: ssl.SSLContext) -> bool:
    """Return whether ``SSL_CERT_FILE`` contains CAs. They may all be in ``SSL_CERT_DIR``."""
    try:
        context.load_verify_locations(os.environ.get("SSL_CERT_FILE") or "")
    except OSError as error:
        raise_interruption(error)
        return False
    return True


def _version(name: FileName) -> tuple[int, int, int] | None:
    """Return a value that changes whenever the file does, or None if there is no such file."""
    if not name:
        return None
    try:
        found = Path(name).stat()
    except OSError as error:
        raise_interruption(error)
        return None
    return found.st_ino, found.st_size, found.st_mtime_ns


def _public_cas() -> str:
    import certifi  # noqa: PLC0415  # slow import

    return certifi.where()


def _load_context(ca_file: FileName, cert_file: FileName, key_file: FileName) -> ssl.SSLContext:
    """Build a TLS context from the files. Raise ``InvalidRequest`` if one cannot be used."""
    paths = (os.environ.get(name, "") for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"))
    named = any(map(os.path.exists, paths))  # With missing paths, OpenSSL silently trusts no CA.
    try:
        context = ssl.create_default_context(cafile=ca_file or (None if named else _public_cas()))
    except ssl.SSLError as error:
        raise InvalidRequest(f"{ca_file} contains no PEM certificates: {error}") from error
    except OSError as error:
        raise_interruption(error)
        raise InvalidRequest(f"{ca_file} cannot be read: {error.strerror}") from error
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # It would reject common certificates.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # An intermediate CA is enough.
    if cert_file:
        try:
            context.load_cert_chain(cert_file, key_file or None)
        except OSError as error:
            raise_interruption(error)
            pair = f"{cert_file} and its key {key_file or 'in the same file'}"
            raise InvalidRequest(f"{pair} cannot be used: {error}") from error
    elif key_file:
        raise InvalidRequest(f"the key {key_file} was given without a certificate")
    return context
