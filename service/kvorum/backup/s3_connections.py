"""urllib3 connections that resolve names through :mod:`kvorum.util.dns`.

urllib3's connect timeout does not cover DNS, and it has no hook for a resolver other than the
private method that opens the socket, ``_new_conn``. No other private name is used.
"""

import logging
import socket
from typing import Any, TypeVar

from urllib3 import HTTPConnectionPool, HTTPSConnectionPool, PoolManager, exceptions
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.util.connection import create_connection

from kvorum.util.dns import AddressBook, LookupFailed, Resolver, host_and_port

_Manager = TypeVar("_Manager", bound=PoolManager)

_log = logging.getLogger("kvorum.backup")


class _Connection(HTTPConnection):
    """A connection that keeps the name to resolve: with any final dot, but without brackets."""

    def __init__(self, host: str, *arguments: Any, **options: Any) -> None:
        super().__init__(host, *arguments, **options)
        self.dns_name = host.strip("[]")


def resolving(manager: _Manager) -> _Manager:
    """Make a pool manager limit its DNS lookups and, with TLS, survive their failure."""
    resolver = Resolver(AddressBook(_log))

    class Plain(_Connection):
        def _new_conn(self) -> socket.socket:
            return _connect(self, resolver, can_verify=False)

    class Secure(_Connection, HTTPSConnection):
        def _new_conn(self) -> socket.socket:
            # A proxy can get its password before any handshake.
            return _connect(self, resolver, can_verify=self.proxy is None)

    class PlainPool(HTTPConnectionPool):
        ConnectionCls = Plain

    class SecurePool(HTTPSConnectionPool):
        ConnectionCls = Secure

    manager.pool_classes_by_scheme = {"http": PlainPool, "https": SecurePool}
    return manager


def _connect(connection: _Connection, resolver: Resolver, *, can_verify: bool) -> socket.socket:
    """Open a connection's socket. Raise the errors that urllib3 would, so that it retries."""
    timeout_s, options = connection.timeout, connection.socket_options
    assert isinstance(timeout_s, float), "the pool manager has a connect timeout"
    name = connection.dns_name, connection.port
    failure = OSError("the host has no address")
    try:
        for batch in resolver.resolve(name, timeout_s, can_verify=can_verify):
            for address in batch.found:
                try:
                    return create_connection(host_and_port(address), timeout_s, None, options)
                except OSError as error:
                    failure = error
    except LookupFailed as error:
        reason = socket.gaierror(str(error))
        raise exceptions.NameResolutionError(connection.host, connection, reason) from error
    if isinstance(failure, TimeoutError):
        raise exceptions.ConnectTimeoutError(connection, "the connection timed out") from failure
    raise exceptions.NewConnectionError(connection, str(failure)) from failure
