"""Binding the sockets of a node's ports, and listening on them."""

import asyncio
import errno
import logging
import socket
from collections.abc import Callable
from typing import Any, Final

from kvorum.errors import StartError
from kvorum.util.addresses import is_loopback, join_address

_log = logging.getLogger("kvorum.node")

BACKLOG: Final = 8192
"""The connections that may wait to be accepted, if ``net.core.somaxconn`` allows as many.

It is large because the clients of a failed node all reconnect at once. The kernel drops the rest,
and those clients try again only after seconds.
"""

_WILDCARDS: Final = ("0.0.0.0", "::")  # noqa: S104 - only if the operator asks for one of them
_BOTH_FAMILIES: Final = {
    "localhost": ("127.0.0.1", "::1"),  # regardless of /etc/hosts
    **dict.fromkeys(_WILDCARDS, _WILDCARDS),
}


def bind(host: str, port: int, variable: str = "REST_ADDRESS") -> list[socket.socket]:
    """Bind a socket to every address of ``host`` that this machine has, without listening yet.

    A port conflict is thus detected at once, but no client connects before the node is ready to
    accept. ``localhost`` and the wildcards mean both IPv4 and IPv6.

    Raises StartError, which names the setting ``variable``, if no address can be bound or if any
    is in use: a second process must not start on the free IPv6 half of a port.
    """
    address = f"{variable} {join_address(host, port)}"
    setting = _setting_for(variable)
    sockets: list[socket.socket] = []
    failures: list[OSError] = []
    for family, target in _resolve(host, port, variable):
        try:
            sockets.append(_bind_one(family, target))
        except OSError as error:
            failures.append(error)
    conflict = next((failure for failure in failures if failure.errno == errno.EADDRINUSE), None)
    if sockets and conflict is None:
        hosts = [bound.getsockname()[0] for bound in sockets]
        if all(map(is_loopback, hosts)) and not is_loopback(host):
            _log.warning(
                "%s resolves to the loopback address %s here, so other machines cannot connect. "
                "Set %s=0.0.0.0:%d, or correct /etc/hosts",
                address,
                hosts[0],
                setting,
                port,
            )
        return sockets
    for bound in sockets:
        bound.close()
    if conflict is not None:
        raise StartError(
            f"{address} is already in use: this node may already be running. Stop the other "
            "process, or choose another port"
        ) from conflict
    raise _cannot_listen(address, setting, failures[0]) from failures[0]


def is_local_only(host: str, port: int, variable: str) -> bool:
    """Return whether :func:`bind` would use only loopback addresses. Raises StartError."""
    return all(is_loopback(target[0]) for _, target in _resolve(host, port, variable))


def _resolve(host: str, port: int, variable: str) -> list[tuple[int, tuple[Any, ...]]]:
    """Return the family and socket address of each address of ``host``."""
    try:
        targets = dict.fromkeys(
            (family, target)
            for name in _BOTH_FAMILIES.get(host, (host,))
            for family, *_, target in socket.getaddrinfo(
                name, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
            )
        )
    except (OSError, UnicodeError) as error:
        address = f"{variable} {join_address(host, port)}"
        raise _cannot_listen(address, _setting_for(variable), error) from error
    return list(targets)


def _setting_for(variable: str) -> str:
    """SELF_ADDRESS is part of the member id and cannot change, but LISTEN_ADDRESS overrides it."""
    return "LISTEN_ADDRESS" if variable == "SELF_ADDRESS" else variable


async def listen(make: Callable[[], asyncio.BaseProtocol], bound: socket.socket) -> asyncio.Server:
    """Accept connections on a bound TCP or Unix socket, each with a protocol from ``make``."""
    loop = asyncio.get_running_loop()
    if bound.family == socket.AF_UNIX:
        return await loop.create_unix_server(make, sock=bound, backlog=BACKLOG)
    return await loop.create_server(make, sock=bound, backlog=BACKLOG)


def _bind_one(family: int, target: tuple[Any, ...]) -> socket.socket:
    bound = socket.socket(family, socket.SOCK_STREAM)
    try:
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        bound.bind(target)
        bound.setblocking(False)
    except OSError:
        bound.close()
        raise
    return bound


def _cannot_listen(address: str, setting: str, error: OSError | UnicodeError) -> StartError:
    reason = error.strerror if isinstance(error, OSError) else error
    return StartError(
        f"cannot listen on {address}: {reason}; set {setting} to an address of this machine "
        "and a port that this process may use"
    )
