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
    Place,
    Reading,
    broken,
    ended,
    in_turn,
    is_readable,
    out_of_time,
    place_of,
    request_of,
)
from kvorum.client.request import Answer, Query
from kvorum.client.retry import NoAnswer, Send

_READ_BYTES = 64 << 10


class _Line:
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

    def wake(self, *, everybody: bool = False) -> None:
        """The next one."""
        self._changed.notify(self.waiting if everybody else 1)


class Wires:
    """Those of one process; threads may share it."""

    def __init__(self, trusted: ssl.SSLContext | None, socket_file: FileName) -> None:
        self._trusted = trusted
        self._socket_file = socket_file
        self._lines: dict[str, _Line] = {}
        self._busy: set[socket.socket] = set()
        self._families: dict[str, int] = {}  # kind of address over which a host answered last
        self._lock = threading.RLock()
        self._is_closed = False

    def exchange(self, step: Send, headers: Query) -> Answer | NoAnswer:
        """One attempt; ``headers`` are those of all requests."""
        request = request_of(step, headers)
        begun_s = monotonic()
        deadline_s = begun_s + step.silence_s
        with self._lock:
            line = self._lines.setdefault(step.endpoint, _Line(self._lock))
        try:
            wire = self._free_wire(line, step, deadline_s)
        except OSError as error:
            is_nobody = not isinstance(error, TimeoutError)
            return broken(error, was_sent=False, is_nobody=is_nobody)
        reading = Reading()
        try:
            left_s = deadline_s - monotonic()
            if left_s <= 0:
                reading.can_go_on = True  # the next attempt finds it connected
                return broken(TimeoutError(), was_sent=False)
            wire.settimeout(left_s)
            _ask(wire, request, reading, step, begun_s)
        except TimeoutError:
            return out_of_time(step, has_begun=reading.has_begun)
        except OSError as error:
            return ended(error)
        finally:
            self._give_back(line, wire, can_go_on=reading.can_go_on)
        return reading.answer(step.endpoint)

    def close(self) -> None:
        """All of them; those who wait for an answer learn it at once."""
        with self._lock:
            self._is_closed = True
            for line in tuple(self._lines.values()):
                while (free := line.pop()) is not None:
                    free[0].close()
                line.wake(everybody=True)
            for wire in tuple(self._busy):  # who waits for it closes it
                _shut_down(wire)

    def _free_wire(self, line: _Line, step: Send, deadline_s: float) -> socket.socket:
        with self._lock:
            while (wire := self._take(line)) is None and line.connecting >= CONNECTING_MAX:
                if self._is_closed:
                    raise ConnectionError("the client was closed")
                line.wait(step.connect_s, deadline_s)
            if wire is not None:
                return wire
            line.connecting += 1
        was_reached = False
        try:
            wire = self._connect(place_of(step.endpoint), step.connect_s)
            was_reached = True
            return wire
        finally:
            with self._lock:
                line.connecting -= 1
                line.was_reached = was_reached
                line.wake()

    def _take(self, line: _Line) -> socket.socket | None:
        """One that was used before, and that the node has not closed."""
        while (free := line.pop()) is not None:
            wire, since_s = free
            if monotonic() - since_s < IDLE_S and not is_readable(wire.fileno()):
                self._use(wire)
                return wire
            wire.close()
        return None

    def _connect(self, place: Place, connect_s: float) -> socket.socket:
        if self._socket_file is not None:
            wire = socket.socket(socket.AF_UNIX)
            try:
                wire.settimeout(connect_s)
                wire.connect(str(self._socket_file))
            except BaseException:
                wire.close()
                raise
        else:
            wire = self._reach(place, connect_s)
            wire.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if place.is_tls:
            assert self._trusted is not None, "an https endpoint has certificates to trust"
            try:
                wire = self._trusted.wrap_socket(wire, server_hostname=place.host.removesuffix("."))
            except BaseException:
                wire.close()
                raise
        with self._lock:
            self._use(wire)
        return wire

    def _use(self, wire: socket.socket) -> None:
        self._busy.add(wire)
        if self._is_closed:  # before it was among those that closing ends
            _shut_down(wire)

    def _reach(self, place: Place, connect_s: float) -> socket.socket:
        """Each address has the whole time, the kind that answered last before the others."""
        found = socket.getaddrinfo(place.host, place.port, type=socket.SOCK_STREAM)
        last = self._families.get(place.host)
        failure = OSError("it has no address")
        for family, kind, protocol, _, address in in_turn(found, last):
            try:
                wire = socket.socket(family, kind, protocol)
            except OSError as error:  # IPv6 is switched off
                failure = error
                continue
            try:
                wire.settimeout(connect_s)
                wire.connect(address)
            except OSError as error:
                wire.close()
                failure = error
            except BaseException:
                wire.close()
                raise
            else:
                self._families[place.host] = family
                return wire
        raise failure

    def _give_back(self, line: _Line, wire: socket.socket, *, can_go_on: bool) -> None:
        now_s = monotonic()
        with self._lock:
            self._busy.discard(wire)
            while line.idle and now_s - line.idle[0][1] >= IDLE_S:  # the last one is taken first
                line.idle.pop(0)[0].close()
            is_kept = can_go_on and line.room > 0
            if is_kept:
                line.idle.append((wire, now_s))
            line.wake()  # for this one, or to make another
        if not is_kept:
            wire.close()
        elif self._is_closed:
            self.close()  # this one, too


def _ask(wire: socket.socket, request: bytes, reading: Reading, step: Send, begun_s: float) -> None:
    """Raises ``TimeoutError``, and ``OSError`` if the connection breaks.

    A node need not read all of a request to refuse it: its answer counts then.
    """
    deadline_s = begun_s + step.silence_s
    broken_off: OSError | None = None
    try:
        wire.sendall(request)
    except TimeoutError:
        raise
    except OSError as error:
        broken_off = error
    try:
        while not reading.is_complete:
            _allow_until(wire, deadline_s)
            if data := wire.recv(_READ_BYTES):
                reading.take(data)
                deadline_s = min(monotonic() + step.silence_s, begun_s + step.total_s)
            else:
                reading.end()
    except ConnectionError as error:
        raise broken_off or error from error
    if broken_off is not None:
        reading.can_go_on = False


def _shut_down(wire: socket.socket) -> None:
    """Whoever reads from it learns that it has ended."""
    with suppress(OSError):
        socket.socket.shutdown(wire, socket.SHUT_RDWR)


def _allow_until(wire: socket.socket, deadline_s: float) -> None:
    left_s = deadline_s - monotonic()
    if left_s <= 0:
        raise TimeoutError
    wire.settimeout(left_s)
