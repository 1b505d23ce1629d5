"""Connections in the processes that use a client, and waiting in their threads."""

import logging
import math
import os
import ssl
import threading
from collections.abc import Callable, Hashable, Iterable
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from time import monotonic
from typing import TYPE_CHECKING, Protocol, TypeVar
from weakref import WeakSet

from kvorum.client.errors import ClientClosed, Refused
from kvorum.client.http import FileName, is_fork_unsafe
from kvorum.client.leasing import QUEUE_POLL_S, Holding, LeaseValidity, Places, sleep_intervals
from kvorum.client.request import fork_lock
from kvorum.client.sync.pool import ConnectionPool

if TYPE_CHECKING:
    import httpx

    from kvorum.client.sync.httpx_adapter import HttpxAdapter


# --- background:
# Work beside the caller's, in a thread, and the event that says that a lease is lost.

T = TypeVar("T")
Work = Callable[[], T]

_log = logging.getLogger("kvorum.client")


class Lost(threading.Event):
    """Set as soon as a lease can no longer be relied on, whether or not anybody noticed yet."""

    def __init__(self) -> None:
        super().__init__()
        self.validity = LeaseValidity()
        self.refusal: Refused | None = None
        """With which the cluster refused to renew it, if that is why."""

    def is_set(self) -> bool:
        return super().is_set() or self.validity.is_over

    def wait(self, timeout: float | None = None) -> bool:
        """Also if the client was closed: then nobody is left who would set it."""
        over_s = math.inf if timeout is None else monotonic() + timeout
        while not (super().is_set() or self.validity.is_lost):
            left_s = over_s - monotonic()
            if left_s <= 0:
                return False
            super().wait(min(left_s, self.validity.poll_s))
        return True


class Background:
    """One piece of work, until it ends or is stopped."""

    def __init__(self) -> None:
        self.stopped = threading.Event()

    def start(self, work: Callable[[], None], name: str) -> None:
        threading.Thread(target=work, name=name, daemon=True).start()

    def pause(self, seconds: float) -> bool:
        """For the work itself, by the clock of leases; False if it is to stop."""
        for interval_s in sleep_intervals(seconds):
            if self.stopped.wait(interval_s):
                break
        return not self.stopped.is_set()

    def notify(self, callbacks: Iterable[Callable[[], object]]) -> None:
        """The last part of the work: one after the other."""
        for callback in callbacks:
            try:
                callback()
            except Exception:  # noqa: BLE001 - the others have to be told, too
                _log.exception("on_lost failed")

    def stop(self) -> None:
        """It ends by itself, after the request that is under way."""
        self.stopped.set()


# --- connections

_importing = fork_lock()
"""Whoever imports httpx has it. A process that began in the middle of an import would wait for ever
for the thread that was at it, which only the parent has."""


class Closable(Protocol):
    """What ends with its client."""

    def close(self) -> None: ...


class _State:
    """What belongs to one process.

    After a fork none of it is touched, not even to close it: its locks may be held by threads
    that only the parent has.
    """

    def __init__(self, pool: ConnectionPool) -> None:
        self.pool = pool
        self.adapter: HttpxAdapter | None = None  # once it is needed
        self.closed = threading.Event()
        self.dependants: WeakSet[Closable] = WeakSet()
        self.places = Places()
        self.lock = threading.RLock()  # a signal handler may close the client

    @property
    def is_closed(self) -> bool:
        return self.closed.is_set()


class Connections:
    """One pool of connections in each process; threads may share it."""

    def __init__(
        self,
        transport: "httpx.BaseTransport | None",
        tls: ssl.SSLContext | None,
        socket_file: FileName,
    ) -> None:
        self._transport = transport
        self._tls = tls
        self._socket_file = socket_file
        self._is_closed = False
        self._states: dict[int, _State] = {}  # by process id

    @property
    def _state(self) -> _State:
        """This process's: two that share connections read each other's answers."""
        pid = os.getpid()
        return self._states.get(pid) or self._states.setdefault(pid, self._begin(pid))

    def _begin(self, pid: int) -> _State:
        is_forked = bool(self._states) and pid not in self._states  # another thread may begin, too
        if is_forked and is_fork_unsafe(self._transport):
            raise ClientClosed(
                "the transport that this client was given has connections of another process: "
                "make a client in each process"
            )
        return _State(ConnectionPool(self._tls, self._socket_file))

    @property
    def _adapter(self) -> "HttpxAdapter":
        state = self._state
        if state.adapter is not None:
            return state.adapter
        with _importing, state.lock:
            if state.adapter is None:
                from kvorum.client.sync.httpx_adapter import HttpxAdapter  # noqa: PLC0415  # it is slow

                state.adapter = HttpxAdapter(self._transport, self._tls, self._socket_file)
            return state.adapter

    def _pause(self, seconds: float, stop: threading.Event | None = None) -> bool:
        """Whether ``stop`` was set meanwhile, or the client closed: that ends the pause."""
        return (stop or self._state.closed).wait(seconds)

    def each(self, ask: Callable[[str], T], endpoints: tuple[str, ...]) -> tuple[T, ...]:
        """Ask several endpoints at once, or in turn once the interpreter starts no threads."""
        with ThreadPoolExecutor(min(len(endpoints), 16)) as pool:
            try:
                results = pool.map(ask, endpoints)
            except RuntimeError:  # it is about to end: this is called by a function of atexit
                results = map(ask, endpoints)
            return tuple(results)

    def check_open(self) -> None:
        if self._is_closed:
            raise ClientClosed("the client is closed")

    def finish(self, work: Work[T], _about: Hashable = None) -> T:
        """Do what gives something back: nobody can cancel a thread meanwhile."""
        return work()

    def run_or_undo(self, work: Work[T], _undo: Work[object], _about: Hashable) -> T:
        """The result of ``work``."""
        return work()

    def settled(self, _about: Hashable) -> None:
        """Whoever gave something back has waited for the end of it."""

    def enter(self, place: Hashable, holder: Holding, within_s: float | None) -> bool:
        """Whether it has the place in time."""
        state, over_s = self._state, math.inf if within_s is None else monotonic() + within_s
        for polls in count():
            self.check_open()
            if state.places.take(place, holder):
                return True
            if (left_s := over_s - monotonic()) <= 0:
                break
            holder.waits(polls)
            state.closed.wait(min(left_s, QUEUE_POLL_S))
        return False

    def adopt(self, dependant: Closable) -> None:
        """Close it with the client."""
        self.check_open()
        state = self._state
        with state.lock:
            state.dependants.add(dependant)

    def disown(self, dependant: Closable) -> None:
        state = self._states.get(os.getpid())
        if state is not None:
            with state.lock:
                state.dependants.discard(dependant)

    def close(self) -> None:
        """End what is under way in other threads, and all connections."""
        self._is_closed = True
        state = self._states.get(os.getpid())
        if state is None:  # it was never used here
            if self._transport is not None and not self._states:
                self._transport.close()
            return
        state.closed.set()
        with state.lock:
            dependants = tuple(state.dependants)
        for dependant in dependants:
            dependant.close()
        state.pool.close()
        if state.adapter is not None:
            state.adapter.close()
