"""Parsing and normalisation of ``host:port`` addresses, host names and URLs.

A peer address is part of a member's identity, so two spellings of one address must not look like
two members. Host names are lower-cased, and IP addresses are put in canonical form. All parsers
raise ``ValueError`` with a message for the user.
"""

import os
import re
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from urllib.parse import urlsplit

ADMIN_SOCKET = "kvorum.sock"
"""The file name of the admin socket in a node's data directory. Access to it grants full access."""

_SOCKET_BYTES_MAX = 107
"""The longest path of a Unix socket on Linux."""

_LABEL = r"[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?"
_LOCALHOST_IPS = ("127.0.0.1", "::1")
_HOST_NAME = re.compile(rf"(?=.{{1,253}}$){_LABEL}(\.{_LABEL})*\.?")
_PORT = re.compile(r"[1-9][0-9]{0,4}")


def socket_path(socket: Path) -> str:
    """Return a path to the socket that is within the length limit for Unix sockets.

    A long path is replaced by one through a descriptor of its directory, which stays open until the
    process exits.
    """
    if len(os.fsencode(socket)) <= _SOCKET_BYTES_MAX:
        return str(socket)
    return f"/proc/self/fd/{os.open(socket.parent, os.O_RDONLY)}/{socket.name}"


def split_address(address: str) -> tuple[str, int]:
    """Split ``host:port`` into the normalised host (IPv6 without brackets) and the port."""
    if not address.strip():
        raise ValueError("an address is empty; check for an extra comma")
    if "@" in address:  # The other errors would show the password.
        raise ValueError("an address takes no credentials; give only HOST:PORT")
    host, colon, port = address.strip().rpartition(":")
    if not colon or not _PORT.fullmatch(port) or int(port) > 65535:
        raise ValueError(f"{address!r} must end in a port from 1 to 65535, such as :8001")
    return _host(host, address), int(port)


def pod_of(address: str) -> tuple[str, str] | None:
    """Return the pod name and namespace of an address, or None if it is not a pod's DNS name."""
    pod, _, rest = address.partition(":")[0].lower().partition(".")
    labels = rest.split(".")
    if len(labels) < 3 or labels[2] != "svc":
        return None
    return pod, labels[1]


def short_name(address: str) -> str:
    """Return the pod name of an address, or the address itself outside Kubernetes."""
    pod = pod_of(address)
    return address if pod is None else pod[0]


def join_address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _host(host: str, address: str) -> str:
    bracketed = host.startswith("[") and host.endswith("]")
    bare = host[1:-1] if bracketed else host.lower()
    ip = parse_ip(bare)
    if isinstance(ip, IPv6Address) != bracketed:
        raise ValueError(f"{address!r}: use brackets for IPv6 addresses only, as in [::1]:8001")
    if ip is None and not _HOST_NAME.fullmatch(bare):
        raise ValueError(f"{address!r} has no valid host name or IP address before the port")
    return bare if ip is None else str(ip)


def host_name(text: str) -> str:
    """Validate a host name without a port. Return it in lower case, without a trailing dot."""
    name = text.lower().removesuffix(".")
    if not _HOST_NAME.fullmatch(name):
        raise ValueError(f"{text!r} is not a host name such as kv.example")
    return name


def canonical_origin(text: str) -> str:
    """Return a web origin in the form that browsers send in the Origin header."""
    url = urlsplit(text)
    if url.scheme not in ("http", "https") or not url.hostname or url.path.strip("/") or url.query:
        raise ValueError(f"{text!r} is not an origin such as https://kv.example")
    default = {"http": 80, "https": 443}[url.scheme]
    host = f"[{url.hostname}]" if ":" in url.hostname else url.hostname
    return f"{url.scheme}://{host}" + ("" if url.port in (None, default) else f":{url.port}")


def base_url(text: str) -> str:
    """Validate an http or https URL without a query, and return it with a trailing slash."""
    url = urlsplit(text.strip())
    if url.scheme not in ("http", "https") or not url.hostname or url.query or url.fragment:
        raise ValueError(f"{text!r} is not a base URL such as https://node1.kv.example/")
    return f"{url.scheme}://{url.netloc}{url.path.rstrip('/')}/"


def canonical_address(address: str) -> str:
    """Return the normalised form of ``host:port``."""
    return join_address(*split_address(address))


def peer_address(address: str) -> str:
    """Return the normalised form of an address that peers can dial. Reject wildcard hosts."""
    if is_wildcard(split_address(address)[0]):
        raise ValueError(
            f"{address!r} cannot be reached from another node; use the address that "
            "peers connect to, and set the wildcard in LISTEN_ADDRESS"
        )
    return canonical_address(address)


def loopback_aliases(address: str) -> set[str]:
    """Return the other names of an address: ``localhost`` is also 127.0.0.1 and ::1."""
    host, port = split_address(address)
    if host == "localhost":
        return {join_address(ip, port) for ip in _LOCALHOST_IPS}
    return {join_address("localhost", port)} if host in _LOCALHOST_IPS else set()


def is_wildcard(host: str) -> bool:
    return host in ("0.0.0.0", "::")  # noqa: S104 - compared with, not bound to


def parse_ip(host: str) -> IPv4Address | IPv6Address | None:
    """Parse an IP address, or return None if ``host`` is not one."""
    try:
        return ip_address(host)
    except ValueError:
        return None


def is_ip_address(host: str) -> bool:
    return parse_ip(host) is not None


def is_host(text: str) -> bool:
    """Return whether ``text`` is a host name or an IP address."""
    return _HOST_NAME.fullmatch(text) is not None or is_ip_address(text)


def is_loopback(host: str) -> bool:
    return host == "localhost" if (ip := parse_ip(host)) is None else ip.is_loopback


def rest_url(rest_address: str, *, by_tls: bool = False) -> str:
    """Return the URL at which a local client reaches a listen address, even a wildcard one."""
    host, port = split_address(rest_address)
    reached = canonical_address(f"localhost:{port}" if is_wildcard(host) else rest_address)
    return f"{'https' if by_tls else 'http'}://{reached}"


def collide(first: str, second: str) -> bool:
    """Return whether listeners on these two addresses would conflict."""
    (host, port), (other_host, other_port) = split_address(first), split_address(second)
    same_host = host == other_host or is_wildcard(host) or is_wildcard(other_host)
    return port == other_port and same_host


def without_credentials(url: str) -> str:
    """Remove the user name and the password from a URL, so that it can be logged."""
    return re.sub(r"(?<=//)[^/]*@", "", url, count=1)
