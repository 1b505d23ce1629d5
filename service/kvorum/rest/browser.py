"""Protection against cross-site requests and DNS rebinding, and the console's login cookie.

Any web page can make a browser send requests to ``localhost``, or to a name that an attacker points
there. Browsers identify such requests with ``Origin`` and ``Sec-Fetch-Site``, and always send
``Host``. Other clients send neither of the first two, and are not affected.
"""

import re
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from kvorum.errors import InvalidRequest, UnknownHost
from kvorum.net.asgi import HTTPScope
from kvorum.rest.errors import ForeignPage
from kvorum.util.addresses import is_ip_address, is_loopback

ANY: Final = "*"

_HOST = re.compile(
    rb"(?:\[([0-9A-Fa-f:.]+)(?:%[\w.~%-]+)?\]|([A-Za-z0-9._~%!$&'()*+,;=-]+))(?::[0-9]{0,5})?"
)
_SAFE_METHODS: Final = frozenset({"GET", "HEAD", "OPTIONS"})
"""These change nothing, and a page cannot read their responses without CORS headers."""
_SAME_ORIGIN: Final = frozenset({b"same-origin", b"none"})
"""The values of ``Sec-Fetch-Site`` for this node's own pages and for the address bar."""


class BrowserRules(Struct, frozen=True):
    """The host names of this node, and the other origins that may use its API.

    ``names`` may contain :data:`ANY`. With ``only_known``, all requests for other names are
    rejected. Otherwise the authenticator rejects those that have no credentials.
    """

    names: frozenset[str] = frozenset()
    origins: frozenset[str] = frozenset()
    only_known: bool = False

    def serves(self, host: bytes) -> bool:
        """Return whether requests with this ``Host`` are accepted."""
        return _HOST.fullmatch(host) is not None and (not self.only_known or self.knows(host))

    def knows(self, host: bytes) -> bool:
        """Return whether ``host`` is configured, or is safe from DNS rebinding (IP, localhost)."""
        match = _HOST.fullmatch(host)
        if match is None:
            return False
        name = (match[1] or match[2]).decode("ascii").lower().removesuffix(".")
        if name == "localhost" or name.endswith(".localhost"):
            return True
        return bool(self.names & {name, ANY}) or is_ip_address(name)

    def unknown_host(self, scope: HTTPScope) -> bytes:
        """Return the request's Host header if it is not a name of this node, and otherwise b""."""
        host = next((value for name, value in scope["headers"] if name == b"host"), b"")
        return b"" if self.knows(host) else host

    def allows(self, origin: bytes) -> bool:
        """Return whether ``origin`` is listed in ALLOWED_ORIGINS."""
        return bool(origin) and origin.decode("latin-1").lower() in self.origins

    def check(self, scope: HTTPScope) -> None:
        """Raise ``InvalidRequest`` for a host that is not accepted, or for a cross-site write."""
        hosts, origin, site = [], b"", b""
        for name, value in scope["headers"]:
            if name == b"host":
                hosts.append(value)
            elif name == b"origin":
                origin = b", ".join(filter(None, (origin, value)))  # Two origins match nothing.
            elif name == b"sec-fetch-site":
                site = value
        self._check_host(hosts)
        if scope["method"] in _SAFE_METHODS or self.allows(origin) or site in _SAME_ORIGIN:
            return
        if site or (origin and not self._is_same_origin(origin, b"".join(hosts))):
            raise ForeignPage(
                f"cross-site write from {_excerpt(origin)} rejected; to allow this origin, add it "
                "to ALLOWED_ORIGINS"
            )

    def _check_host(self, hosts: list[bytes]) -> None:
        if hosts in ([], [b""]):  # Not a browser; for example, a load balancer's health check.
            return
        if len(hosts) != 1 or not _HOST.fullmatch(hosts[0]):
            raise InvalidRequest("a request needs one Host header, with the name of this node")
        if self.only_known and not self.knows(hosts[0]):
            raise UnknownHost(hosts[0])

    def _is_same_origin(self, origin: bytes, host: bytes) -> bool:
        """Return whether the Origin header matches Host, and that host name is trusted.

        Browsers omit ``Sec-Fetch-Site`` over plain HTTP. A name used for DNS rebinding also matches
        its origin, hence the second check. Some proxies add the default port.
        """
        named = origin.partition(b"://")[2]
        return named in (host, host.removesuffix(b":80")) and self.knows(host)


def build_rules(
    listens_on: str, own: Iterable[str], hosts: Iterable[str], origins: Iterable[str]
) -> BrowserRules:
    """Build the rules for which Host and Origin headers the node accepts.

    ``own`` are the node's own host names. ``hosts`` and ``origins`` are the configured ones.
    """
    hosts = frozenset(hosts)
    return BrowserRules(
        names=hosts | frozenset(name.lower().removesuffix(".") for name in own),
        origins=frozenset(origins),
        only_known=is_loopback(listens_on) or bool(hosts),
    )


def _excerpt(value: bytes) -> str:
    return value[:100].decode("latin-1") or "an unnamed origin"


# --- The login cookie ------------------------------------------------------------------
# Browsers send a host's cookies to all of its ports, so the name includes the cluster id. It also
# includes the scheme, because a cookie set over HTTP cannot replace one set over HTTPS.


def _cookie_names(cluster_id: str) -> tuple[bytes, bytes]:
    """Return the login cookie's names in order of precedence: HTTPS, then HTTP."""
    cluster = cluster_id.encode("ascii")
    return b"kvorum-login-https-" + cluster, b"kvorum-login-http-" + cluster


def login_cookie(scope: HTTPScope, cluster_id: str, token: str) -> bytes:
    """Return the ``Set-Cookie`` value of a session cookie that holds ``token``.

    Logging out sets an empty token. Deleting the HTTPS cookie would reactivate an HTTP cookie.
    """
    https, http = _cookie_names(cluster_id)
    is_secure = https in _cookies(scope) or _browser_scheme(scope) == b"https"
    name, secure = (https, b"; Secure") if is_secure else (http, b"")
    return b"%b=%b; Path=/; HttpOnly; SameSite=Strict%b" % (name, token.encode("ascii"), secure)


def cookie_token(scope: HTTPScope, cluster_id: str) -> bytes:
    """Return the token in the login cookie, or b"" if it is absent or the request is cross-site.

    Over plain HTTP there is no ``Sec-Fetch-Site``; ``SameSite`` and :class:`BrowserRules` apply.
    """
    for name, value in scope["headers"]:
        if name == b"sec-fetch-site" and value not in _SAME_ORIGIN:
            return b""
    cookies = _cookies(scope)
    if not cookies:
        return b""
    return next((cookies[name] for name in _cookie_names(cluster_id) if name in cookies), b"")


def _cookies(scope: HTTPScope) -> dict[bytes, bytes]:
    cookies: dict[bytes, bytes] = {}
    for header, value in scope["headers"]:
        if header == b"cookie":
            for pair in value.split(b";"):
                name, _, content = pair.strip().partition(b"=")
                cookies[name] = content
    return cookies


def _browser_scheme(scope: HTTPScope) -> bytes:
    """Return the scheme that the browser used, which a proxy may have changed."""
    for name, value in scope["headers"]:
        if name == b"origin" and value.startswith((b"https://", b"http://")):
            return value.partition(b":")[0]
    return scope["scheme"].encode("ascii")
