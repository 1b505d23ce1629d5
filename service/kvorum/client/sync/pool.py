"""The HTTP/1.1 connection pool of the sync client.

A signal handler may close the pool at any point in this code, so its lock is reentrant.
"""

import os
import socket
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Any

from kvorum.client.errors import UnexpectedAnswer
from kvorum.client.interruptions import raise_interruption, run_with_timer
from kvorum.client.request import Call, Query, Response
from kvorum.client.sync.open_stream import OpenStream
from kvorum.client.sync.runtime import is_cooperative
from kvorum.client.wire import http
from kvorum.client.wire.cluster_tag import KnownCluster
from kvorum.client.wire.dialing import DialPlan
from kvorum.client.wire.feeds import StreamInterrupted
from kvorum.client.wire.http import (
    CONNECTING_MAX,
    IDLE_MAX,
    IDLE_S,
    Deadline,
    FileName,
    HttpOrigin,
    ResponseReader,
)
from kvorum.client.wire.retry import NoResponse, Send
from kvorum.util.dns import AddrInfo, Resolver

if TYPE_CHECKING:
    from kvorum.client.wire.tls import FileContext

_READ_BYTES = 64 << 10


class _HostPool:
    """The idle connections to one endpoint, and the calls that wait for a connection."""

    def __init__(self, lock: threading.RLock) -> None:
        self.connecting = 0
        self.idle: list[tuple[socket.socket, float]] = []
        self.waiting = 0
        self.was_reached = False  # Whether the last connection attempt succeeded.
        self._changed = threading.Condition(lock)

    @property
    def room(self) -> int:
        """The number of additional idle connections that may be kept."""
        return IDLE_MAX + self.waiting - len(self.idle)

    def pop(self) -> tuple[socket.socket, float] | None:
        """Remove and return the most recently used connection and when it became idle, or None."""
        try:
            return self.idle.pop()
        except IndexError:
            return None

    def wait(self, connect_s: float, deadline_s: float) -> None:
        """Wait until a connection is idle or a new one may be opened, for at most ``connect_s``.

        Raises ``TimeoutError`` at the deadline, or after ``connect_s`` if the last connection
        attempt did not succeed.
        """
        left_s = deadline_s - monotonic()
        self.waiting += 1
        try:
            was_woken = self._changed.wait(max(0.0, min(left_s, connect_s)))
        finally:
            self.waiting -= 1
        if not was_woken and (left_s <= connect_s or not self.was_reached):
            self._changed.notify()  # Pass on a wake-up that raced with the timeout.
            raise TimeoutError

    def wake(self, *, wake_all: bool = False) -> None:
        """Wake the next call that is waiting for a connection, or all of them."""
        if self.waiting:
            self._changed.notify(self.waiting if wake_all else 1)


class ConnectionPool:
    """The thread-safe pool of one process. Each connection carries one request at a time."""

    def __init__(
        self,
        tls: FileContext | None,
        socket_file: FileName,
        resolver: Resolver,
        cluster: Callable[[], KnownCluster],
    ) -> None:
        self.resolver = resolver
        self._cluster = cluster
        self._tls = tls
        self._socket_file = socket_file
        self._host_pools: dict[str, _HostPool] = {}
        self._busy: set[socket.socket] = set()
        self._families: dict[str, int] = {}
        """The address family that last worked, per host."""
        self._lock = threading.RLock()
        self._is_closed = False

    def exchange(
        self, step: Send, headers: Query, streams: list[OpenStream]
    ) -> Response | NoResponse:
        """Send one HTTP request on a pooled connection. Return the response or why there was none.

        ``headers`` are the client's default headers. A stream is appended to ``streams`` and left
        open.
        """
        request = http.build_request(step, headers)
        deadline = Deadline(step, monotonic())
        if (host_pool := self._host_pools.get(step.endpoint)) is None:
            with self._lock:
                host_pool = self._host_pools.setdefault(step.endpoint, _HostPool(self._lock))
        try:
            connection = self._acquire(host_pool, step, deadline)
        except OSError as error:
            raise_interruption(error)
            return self._connect_failure(step, error)
        reader = ResponseReader(is_stream=step.call.is_stream)
        stream = None
        try:
            left_s = deadline.at_s - monotonic()
            if left_s <= 0:
                reader.is_reusable = True  # Nothing was sent, so keep the connection.
                return http.connection_failure(TimeoutError(), was_sent=False)
            _set_timeout(connection, left_s)
            _roundtrip(connection, request, reader, step, deadline)
            if reader.is_streaming:
                stream = _Stream(step, connection, reader, self._busy)
                streams.append(stream)
        except TimeoutError as error:
            raise_interruption(error)
            self._close_idle()
            return http.timeout_failure(step, has_started=reader.has_started)
        except OSError as error:
            raise_interruption(error)
            return http.read_failure(error)
        finally:
            if stream is None:
                if not (reader.is_complete or reader.is_reusable):
                    http.reset_on_close(connection)
                self._release(host_pool, connection, is_reusable=reader.is_reusable)
        return reader.response(step.endpoint)

    def close(self) -> None:
        """Close all connections. Calls in progress fail immediately."""
        with self._lock:
            self._is_closed = True
            self._close_idle()
            for host_pool in tuple(self._host_pools.values()):
                host_pool.wake(wake_all=True)
            for connection in tuple(self._busy):  # The thread that uses it closes it.
                shut_down(connection)
        self.resolver.close()

    def _addresses(self, step: Send, deadline: Deadline) -> Iterator[tuple[AddrInfo, float]]:
        """Yield the usable addresses of an endpoint in dial order, each with its connect timeout.

        A successful probe extends the deadline. Raises ``LookupFailed``.
        """
        origin = http.parse_origin(step.endpoint)
        plan = DialPlan(step, self._cluster(), self._families.get(origin.host))
        batches = self.resolver.resolve(
            origin.dns_name,
            deadline.at_s - monotonic(),
            can_verify=plan.can_verify,
            needs_lookup=plan.needs_lookup,
        )
        for batch in batches:
            for address, connect_s in plan.candidates(batch):
                if plan.needs_probe(batch):
                    tag = self._cluster_tag_at(address, step, connect_s, deadline.at_s)
                    if not plan.accepts(tag):
                        continue
                    deadline.extend(monotonic())
                yield address, connect_s

    def _connect_failure(self, step: Send, error: OSError) -> NoResponse:
        """Describe why an attempt has no connection."""
        lookup = self.resolver.failure(http.parse_origin(step.endpoint).dns_name)
        return http.connect_failure(error, lookup)

    def _close_idle(self) -> None:
        """Close the idle connections to all endpoints.

        After a timeout they are suspect: a load balancer or NAT may have silently dropped them all.
        """
        with self._lock:
            for host_pool in tuple(self._host_pools.values()):
                while (free := host_pool.pop()) is not None:
                    free[0].close()

    def _cluster_tag_at(
        self, address: AddrInfo, step: Send, connect_s: float, deadline_s: float
    ) -> str:
        """Ask the server at an address for the tag of its cluster. Return "" if it gives none."""
        reader, origin = ResponseReader(), http.parse_origin(step.endpoint)
        try:
            with self._open(origin, address[0], address[4], connect_s, deadline_s) as connection:
                probe, request = http.probe_for(step, _time_left_s(step.read_timeout_s, deadline_s))
                _roundtrip(connection, request, reader, probe, Deadline(probe, monotonic()))
        except (OSError, UnexpectedAnswer) as error:
            raise_interruption(error)
            return ""
        return http.cluster_tag_of(reader.response(step.endpoint))

    def _acquire(self, host_pool: _HostPool, step: Send, deadline: Deadline) -> socket.socket:
        with self._lock:
            while (
                connection := self._take(host_pool, step.call)
            ) is None and host_pool.connecting >= CONNECTING_MAX:
                if self._is_closed:
                    raise ConnectionError("the client was closed")
                host_pool.wait(step.connect_s, deadline.at_s)
            if connection is not None:
                return connection
            host_pool.connecting += 1
        was_reached = False
        try:
            connection = self._connect(step, deadline)
            was_reached = True
            return connection
        finally:
            with self._lock:
                host_pool.connecting -= 1
                host_pool.was_reached = was_reached
                host_pool.wake()

    def _take(self, host_pool: _HostPool, call: Call[Any]) -> socket.socket | None:
        """Return the most recently used connection that is open, and not too old for ``call``.

        An older one stays for a keep-alive, until a call on another connection ends.
        """
        while (free := host_pool.pop()) is not None:
            connection, since_s = free
            idle_s = monotonic() - since_s
            if http.needs_poll(call, idle_s) and http.is_readable(connection.fileno()):
                connection.close()
            elif idle_s < http.idle_limit_s(call):
                self._use(connection)
                return connection
            else:
                host_pool.idle.append(free)
                break
        return None

    def _connect(self, step: Send, deadline: Deadline) -> socket.socket:
        """Open a connection to the first of the host's addresses that accepts one."""
        origin = http.parse_origin(step.endpoint)

        def connect_to(family: int, address: Any, connect_s: float) -> socket.socket:
            connection = self._open(origin, family, address, connect_s, deadline.at_s)
            with self._lock:
                self._use(connection)
            return connection

        if self._socket_file is not None:
            return connect_to(socket.AF_UNIX, str(self._socket_file), step.connect_s)
        failure = OSError("the host has no address")
        for (family, *_, address), connect_s in self._addresses(step, deadline):
            try:
                connection = connect_to(family, address, connect_s)
            except OSError as error:  # Creating the socket fails too if IPv6 is disabled.
                raise_interruption(error)
                failure = failure if self._is_tls_error(failure) else error
            else:
                self._families[origin.host] = family
                return connection
        raise failure

    def _open(
        self, origin: HttpOrigin, family: int, address: Any, connect_s: float, deadline_s: float
    ) -> socket.socket:
        """Connect to one address, allowing ``connect_s`` for that and for the TLS handshake."""
        connection = socket.socket(family)
        try:
            connection.settimeout(_time_left_s(connect_s, deadline_s))
            _wait(connection, connection.connect, address)
            if self._socket_file is None:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if origin.is_tls:
                connection = self._secure(connection, origin, _time_left_s(connect_s, deadline_s))
        except BaseException:
            connection.close()
            raise
        return connection

    def _is_tls_error(self, error: OSError) -> bool:
        return self._tls is not None and self._tls.is_tls_error(error)

    def _secure(
        self, connection: socket.socket, origin: HttpOrigin, within_s: float
    ) -> socket.socket:
        assert self._tls is not None, "an https endpoint has a TLS context"
        connection.settimeout(within_s)
        wrap = partial(self._tls.wrap_socket, server_hostname=origin.host.removesuffix("."))
        return _wait(connection, wrap, connection)

    def _use(self, connection: socket.socket) -> None:
        self._busy.add(connection)
        if self._is_closed:  # close() ran before this connection was registered.
            shut_down(connection)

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
            host_pool.wake()  # A waiter can reuse this connection or open a new one.
        if not is_kept:
            connection.close()
        elif self._is_closed:
            self.close()  # Also closes the connection that was just returned.


class _Stream(OpenStream):
    """A stream on a connection of the pool. The connection is not reused afterwards.

    No method takes a lock, so a finaliser and a forked child can close the stream.
    """

    def __init__(
        self,
        step: Send,
        connection: socket.socket,
        reader: ResponseReader,
        busy: set[socket.socket],
    ) -> None:
        super().__init__(reader.response(step.endpoint))
        self._connection = connection
        self._reader = reader
        self._pid = os.getpid()
        self._is_reading = False
        self._close = weakref.finalize(self, _discard, connection, busy)  # It may be abandoned.
        self._close.atexit = False
        connection.settimeout(step.call.read_timeout_s)

    def next_part(self) -> bytes:
        try:
            self._is_reading = True
            while not (part := self._reader.take_body()) and not self._reader.is_complete:
                if data := _wait(self._connection, self._connection.recv, _READ_BYTES):
                    self._reader.take(data)
                else:
                    self._reader.end()
        except OSError as error:
            raise_interruption(error)
            raise StreamInterrupted(http.read_failure(error).reason) from error
        finally:
            self._is_reading = False
        return part

    @property
    def is_inherited(self) -> bool:
        return self._pid != os.getpid()

    def interrupt(self) -> None:
        shut_down(self._connection)  # Closing a socket does not wake a blocked reader.
        if not self._is_reading:  # Otherwise the reader closes it.
            self.close()

    def close(self) -> None:
        self._close()

    def leave(self) -> None:
        self.close()  # This closes only the child's copy of the socket.


def _discard(connection: socket.socket, busy: set[socket.socket]) -> None:
    busy.discard(connection)
    connection.close()


def _time_left_s(limit_s: float, deadline_s: float) -> float:
    """Return the timeout for one blocking step. Raise ``TimeoutError`` after the deadline."""
    left_s = deadline_s - monotonic()
    if left_s <= 0:
        raise TimeoutError
    return min(limit_s, left_s)


def _set_timeout(connection: socket.socket, left_s: float) -> None:
    """Set a socket's timeout, unless it is right already or longer by at most a hundredth.

    Setting it is a system call, during which another thread takes the interpreter's lock.
    """
    if not left_s <= (connection.gettimeout() or 0.0) <= left_s * 1.01:
        connection.settimeout(left_s * 1.005)


def _wait[A, T](connection: socket.socket, operation: Callable[[A], T], argument: A) -> T:
    """Run an operation that blocks for at most the timeout of ``connection``."""
    if is_cooperative("socket"):
        return run_with_timer(connection.gettimeout(), operation, argument)
    return operation(argument)


def _roundtrip(
    connection: socket.socket,
    request: bytes,
    reader: ResponseReader,
    step: Send,
    deadline: Deadline,
) -> None:
    """Send a request and read the response, or the headers of a stream. Raise ``OSError``.

    A node may reject a request without reading all of it, so a response takes precedence over a
    send error.
    """
    send_error: OSError | None = None
    try:
        _wait(connection, connection.sendall, request)
    except TimeoutError:
        raise
    except OSError as error:
        raise_interruption(error)
        send_error = error
    try:
        if step.call.is_worth_waiting is not None:
            deadline = _wait_for_response(connection, reader, step, deadline)
        while not (reader.is_complete or reader.is_streaming):
            if (left_s := deadline.at_s - monotonic()) <= 0:
                raise TimeoutError
            _set_timeout(connection, left_s)
            if data := _wait(connection, connection.recv, _READ_BYTES):
                reader.take(data)
                deadline.extend(monotonic())
            else:
                reader.end()
    except ConnectionError as error:
        raise_interruption(error)
        raise send_error or error from error
    if send_error is not None:
        reader.is_reusable = False


def _wait_for_response(
    connection: socket.socket, reader: ResponseReader, step: Send, deadline: Deadline
) -> Deadline:
    """Read the start of a response, however late it is, while the call finds that worthwhile.

    Return the deadline for the rest of the response.
    """
    assert step.call.is_worth_waiting is not None, "other calls have a fixed deadline"
    while True:
        try:
            _set_timeout(connection, _time_left_s(step.read_timeout_s, deadline.at_s))
            data = _wait(connection, connection.recv, _READ_BYTES)
        except TimeoutError as error:
            raise_interruption(error)
            if not step.call.is_worth_waiting(step.endpoint):
                raise
            deadline = Deadline(step, monotonic())
            continue
        if data:
            reader.take(data)
        else:
            reader.end()
        return Deadline(step, monotonic())


def shut_down(connection: socket.socket) -> None:
    """Shut a socket down, which wakes any thread that is blocked reading from it."""
    shutdown = getattr(socket.socket, "shutdown", None)  # eventlet's class has none.
    with suppress(OSError):  # Already disconnected, so no reader is blocked.
        if shutdown is None:
            connection.shutdown(socket.SHUT_RDWR)
        else:  # A TLS socket's own method would discard the state that the reader is using.
            shutdown(connection, socket.SHUT_RDWR)
