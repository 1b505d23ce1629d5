"""Connections that carry one call after the other, for the threads of a process.

A signal handler may close them in the middle of any line: hence locks that a thread can take again.
"""

import encodings.idna  # noqa: F401  # else the first call does it, and a fork may cut it short
import socket
import ssl
import threading
from contextlib import suppress
from time import monotonic

from kvorum.client.http import (
    CONNECTING_MAX,
    IDLE_MAX,
    IDLE_S,
    FileName,
    Origin,
    ResponseReader,
    build_request,
    connection_failure,
    is_readable,
    order_addresses,
    parse_origin,
    read_failure,
    timeout_failure,
)
from kvorum.client.request import Query, Response
from kvorum.client.retry import NoResponse, Send

_READ_BYTES = 64 << 10


class _HostPool:
    """Connections to one endpoint: how many are being made, which are free, and who waits."""

    def __init__(self, lock: threading.RLock) -> None:
        self.connecting = 0
        self.idle: list[tuple[socket.socket, float]] = []
        self.waiting = 0
        self.was_reached = False  # by the last attempt
        self._changed = threading.Condition(lock)

    @property
    def room(self) -> int:
        """For idle ones."""
        return IDLE_MAX + self.waiting - len(self.idle)

    def pop(self) -> tuple[socket.socket, float] | None:
        """The idle one that was used last, and since when it is idle."""
        try:
            return self.idle.pop()
        except IndexError:
            return None

    def wait(self, connect_s: float, deadline_s: float) -> None:
        """Until one is free, or may be made.

        Raises ``TimeoutError`` at the deadline, or if nobody reaches the endpoint for as long as
        connecting may take.
        """
        left_s = deadline_s - monotonic()
        self.waiting += 1
        try:
            was_woken = self._changed.wait(max(0.0, min(left_s, connect_s)))
        finally:
            self.waiting -= 1
        if not was_woken and (left_s <= connect_s or not self.was_reached):
            self._changed.notify()  # it may have been called too late to hear it
            raise TimeoutError

    def wake(self, *, wake_all: bool = False) -> None:
        """The next one."""
        self._changed.notify(self.waiting if wake_all else 1)


class ConnectionPool:
    """Those of one process; threads may share it."""

    def __init__(self, tls: ssl.SSLContext | None, socket_file: FileName) -> None:
        self._tls = tls
        self._socket_file = socket_file
        self._host_pools: dict[str, _HostPool] = {}
        self._busy: set[socket.socket] = set()
        self._families: dict[str, int] = {}  # kind of address over which a host answered last
        self._lock = threading.RLock()
        self._is_closed = False

    def exchange(self, step: Send, headers: Query) -> Response | NoResponse:
        """One attempt; ``headers`` are those of all requests."""
        request = build_request(step, headers)
        begun_s = monotonic()
        deadline_s = begun_s + step.read_timeout_s
        with self._lock:
            host_pool = self._host_pools.setdefault(step.endpoint, _HostPool(self._lock))
        try:
            connection = self._acquire(host_pool, step, deadline_s)
        except OSError as error:
            no_server = not isinstance(error, TimeoutError)
            return connection_failure(error, was_sent=False, no_server=no_server)
        reader = ResponseReader()
        try:
            left_s = deadline_s - monotonic()
            if left_s <= 0:
                reader.is_reusable = True  # the next attempt finds it connected
                return connection_failure(TimeoutError(), was_sent=False)
            connection.settimeout(left_s)
            _roundtrip(connection, request, reader, step, begun_s)
        except TimeoutError:
            return timeout_failure(step, has_begun=reader.has_begun)
        except OSError as error:
            return read_failure(error)
        finally:
            self._release(host_pool, connection, is_reusable=reader.is_reusable)
        return reader.response(step.endpoint)

    def close(self) -> None:
        """All of them; those who wait for an answer learn it at once."""
        with self._lock:
            self._is_closed = True
            for host_pool in tuple(self._host_pools.values()):
                while (free := host_pool.pop()) is not None:
                    free[0].close()
                host_pool.wake(wake_all=True)
            for connection in tuple(self._busy):  # who waits for it closes it
                _shut_down(connection)

    def _acquire(self, host_pool: _HostPool, step: Send, deadline_s: float) -> socket.socket:
        with self._lock:
            while (
                connection := self._take(host_pool)
            ) is None and host_pool.connecting >= CONNECTING_MAX:
                if self._is_closed:
                    raise ConnectionError("the client was closed")
                host_pool.wait(step.connect_s, deadline_s)
            if connection is not None:
                return connection
            host_pool.connecting += 1
        was_reached = False
        try:
            connection = self._connect(parse_origin(step.endpoint), step.connect_s)
            was_reached = True
            return connection
        finally:
            with self._lock:
                host_pool.connecting -= 1
                host_pool.was_reached = was_reached
                host_pool.wake()

    def _take(self, host_pool: _HostPool) -> socket.socket | None:
        """One that was used before, and that the node has not closed."""
        while (free := host_pool.pop()) is not None:
            connection, since_s = free
            if monotonic() - since_s < IDLE_S and not is_readable(connection.fileno()):
                self._use(connection)
                return connection
            connection.close()
        return None

    def _connect(self, origin: Origin, connect_s: float) -> socket.socket:
        if self._socket_file is not None:
            connection = socket.socket(socket.AF_UNIX)
            try:
                connection.settimeout(connect_s)
                connection.connect(str(self._socket_file))
            except BaseException:
                connection.close()
                raise
        else:
            connection = self._reach(origin, connect_s)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if origin.is_tls:
            assert self._tls is not None, "an https endpoint has certificates to trust"
            try:
                connection = self._tls.wrap_socket(
                    connection, server_hostname=origin.host.removesuffix(".")
                )
            except BaseException:
                connection.close()
                raise
        with self._lock:
            self._use(connection)
        return connection

    def _use(self, connection: socket.socket) -> None:
        self._busy.add(connection)
        if self._is_closed:  # before it was among those that closing ends
            _shut_down(connection)

    def _reach(self, origin: Origin, connect_s: float) -> socket.socket:
        """Each address has the whole time, the kind that answered last before the others."""
        found = socket.getaddrinfo(origin.host, origin.port, type=socket.SOCK_STREAM)
        last = self._families.get(origin.host)
        failure = OSError("it has no address")
        for family, kind, protocol, _, address in order_addresses(found, last):
            try:
                connection = socket.socket(family, kind, protocol)
            except OSError as error:  # IPv6 is switched off
                failure = error
                continue
            try:
                connection.settimeout(connect_s)
                connection.connect(address)
            except OSError as error:
                connection.close()
                failure = error
            except BaseException:
                connection.close()
                raise
            else:
                self._families[origin.host] = family
                return connection
        raise failure

    def _release(
        self, host_pool: _HostPool, connection: socket.socket, *, is_reusable: bool
    ) -> None:
        now_s = monotonic()
        with self._lock:
            self._busy.discard(connection)
            while host_pool.idle and now_s - host_pool.idle[0][1] >= IDLE_S:
                host_pool.idle.pop(0)[0].close()
            is_kept = is_reusable and host_pool.room > 0
            if is_kept:
                host_pool.idle.append((connection, now_s))
            host_pool.wake()  # for this one, or to make another
        if not is_kept:
            connection.close()
        elif self._is_closed:
            self.close()  # this one, too


def _roundtrip(
    connection: socket.socket, request: bytes, reader: ResponseReader, step: Send, begun_s: float
) -> None:
    """Raises ``TimeoutError``, and ``OSError`` if the connection breaks.

    A node need not read all of a request to refuse it: its answer counts then.
    """
    deadline_s = begun_s + step.read_timeout_s
    send_error: OSError | None = None
    try:
        connection.sendall(request)
    except TimeoutError:
        raise
    except OSError as error:
        send_error = error
    try:
        while not reader.is_complete:
            _set_deadline(connection, deadline_s)
            if data := connection.recv(_READ_BYTES):
                reader.take(data)
                deadline_s = min(monotonic() + step.read_timeout_s, begun_s + step.total_s)
            else:
                reader.end()
    except ConnectionError as error:
        raise send_error or error from error
    if send_error is not None:
        reader.is_reusable = False


def _shut_down(connection: socket.socket) -> None:
    """Whoever reads from it learns that it has ended."""
    with suppress(OSError):
        socket.socket.shutdown(connection, socket.SHUT_RDWR)


def _set_deadline(connection: socket.socket, deadline_s: float) -> None:
    left_s = deadline_s - monotonic()
    if left_s <= 0:
        raise TimeoutError
    connection.settimeout(left_s)
