"""The verified certificate that the other side of a connection presented.

Front ends get it only through :func:`certificate_of`, for a transport, or :func:`certificate_in`,
for an ASGI request.
"""

import ssl
import time
from asyncio import BaseTransport
from collections.abc import Mapping
from math import inf
from typing import Any, Final, NamedTuple, cast

from kvorum.util.addresses import parse_ip

EXTRA: Final = "kvorum.peer_certificate"
"""The certificate's key in a transport's ``get_extra_info`` and an ASGI scope's ``extensions``."""


class PeerCertificate(NamedTuple):
    """A certificate that was signed by a trusted CA and valid when the connection was opened.

    It is valid from ``starts_s`` to ``expires_s``, in Unix seconds. ``names`` are its subject
    alternative names: host names and IP addresses.
    """

    common_name: str
    expires_s: float = inf
    names: tuple[str, ...] = ()
    starts_s: float = 0.0

    @property
    def left_s(self) -> float:
        """The seconds until the certificate expires, by the local clock."""
        return self.expires_s - time.time()

    def is_for(self, host: str) -> bool:
        """Return whether the certificate is valid for a host name or IP address (RFC 9525 §6)."""
        address = parse_ip(host)
        if address is not None:
            return any(parse_ip(name) == address for name in self.names)
        wanted = host.lower().removesuffix(".")
        parent = wanted.partition(".")[2]
        found = {name.lower().removesuffix(".") for name in self.names}
        return wanted in found or (bool(parent) and f"*.{parent}" in found)


def certificate_of(transport: BaseTransport) -> PeerCertificate | None:
    """Return the peer's certificate, or None if it presented none or there is no TLS."""
    return cast("PeerCertificate | None", transport.get_extra_info(EXTRA))


def certificate_in(scope: Mapping[str, Any]) -> PeerCertificate | None:
    extensions = scope.get("extensions") or {}
    return cast("PeerCertificate | None", extensions.get(EXTRA))


def verified(tls: ssl.SSLObject) -> PeerCertificate | None:
    """Extract the peer's certificate from a completed handshake, if it presented one."""
    found = tls.getpeercert()
    if not found:
        return None
    subject = cast("tuple[tuple[tuple[str, str], ...], ...]", found.get("subject", ()))
    named = [value for part in subject for name, value in part if name == "commonName"]
    others = cast("tuple[tuple[str, str], ...]", found.get("subjectAltName", ()))
    return PeerCertificate(
        # Several common names are ambiguous, so none is used.
        common_name=named[0] if len(named) == 1 else "",
        expires_s=float(ssl.cert_time_to_seconds(cast("str", found["notAfter"]))),
        names=tuple(value for kind, value in others if kind in {"DNS", "IP Address"}),
        starts_s=float(ssl.cert_time_to_seconds(cast("str", found["notBefore"]))),
    )
