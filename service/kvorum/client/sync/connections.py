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
from kvorum.client.http import FileName, may_mix_up
from kvorum.client.leasing import GLANCE_S, Holding, Places, Reliance, naps
from kvorum.client.request import fork_lock
from kvorum.client.sync.pool import Wires

if TYPE_CHECKING:
    import httpx

    from kvorum.client.sync.httpx_adapter import OverHttpx


# --- background:
# Work beside the caller's, in a thread, and the event that says that a lease is lost.

T = TypeVar("T")
Work = Callable[[], T]

_log = logging.getLogger("kvorum.client")


class Lost(threading.Event):
    """Set as soon as a lease can no longer be relied on, whether or not anybody noticed yet."""

    def __init__(self) -> None:
        super().__init__()
        self.reliance = Reliance()
        self.refusal: Refused | None = None
        """With which the cluster refused to renew it, if that is why."""

    def is_set(self) -> bool:
        return super().is_set() or self.reliance.is_over

    def wait(self, timeout: float | None = None) -> bool:
        """Also if the client was closed: then nobody is left who would set it."""
        over_s = math.inf if timeout is None else monotonic() + timeout
        while not (super().is_set() or self.reliance.is_lost):
            left_s = over_s - monotonic()
            if left_s <= 0:
                return False
            super().wait(min(left_s, self.reliance.glance_s))
        return True


class Background:
    """One piece of work, until it ends or is stopped."""

    def __init__(self) -> None:
        self.stopped = threading.Event()

    def start(self, work: Callable[[], None], name: str) -> None:
        threading.Thread(target=work, name=name, daemon=True).start()

    def pause(self, seconds: float) -> bool:
        """For the work itself, by the clock of leases; False if it is to stop."""
        for nap_s in naps(seconds):
            if self.stopped.wait(nap_s):
                break
        return not self.stopped.is_set()

    def tell(self, callbacks: Iterable[Callable[[], object]]) -> None:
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


class _Life:
    """What belongs to one process.

    After a fork none of it is touched, not even to close it: its locks may be held by threads
    that only the parent has.
    """

    def __init__(self, wires: Wires) -> None:
        self.wires = wires
        self.over_httpx: OverHttpx | None = None  # once it is needed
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
        trusted: ssl.SSLContext | None,
        socket_file: FileName,
    ) -> None:
        self._transport = transport
        self._trusted = trusted
        self._socket_file = socket_file
        self._is_closed = False
        self._lives: dict[int, _Life] = {}  # by process id

    @property
    def _life(self) -> _Life:
        """This process's: two that share connections read each other's answers."""
        pid = os.getpid()
        return self._lives.get(pid) or self._lives.setdefault(pid, self._begin(pid))

    def _begin(self, pid: int) -> _Life:
        is_forked = bool(self._lives) and pid not in self._lives  # another thread may begin, too
        if is_forked and may_mix_up(self._transport):
            raise ClientClosed(
                "the transport that this client was given has connections of another process: "
                "make a client in each process"
            )
        return _Life(Wires(self._trusted, self._socket_file))

    @property
    def _over_httpx(self) -> "OverHttpx":
        life = self._life
        if life.over_httpx is not None:
            return life.over_httpx
        with _importing, life.lock:
            if life.over_httpx is None:
                from kvorum.client.sync.httpx_adapter import OverHttpx  # noqa: PLC0415  # it is slow

                life.over_httpx = OverHttpx(self._transport, self._trusted, self._socket_file)
            return life.over_httpx

    def _pause(self, seconds: float, stop: threading.Event | None = None) -> bool:
        """Whether ``stop`` was set meanwhile, or the client closed: that ends the pause."""
        return (stop or self._life.closed).wait(seconds)

    def each(self, ask: Callable[[str], T], endpoints: tuple[str, ...]) -> tuple[T, ...]:
        """Ask several endpoints at once, or in turn once the interpreter starts no threads."""
        with ThreadPoolExecutor(min(len(endpoints), 16)) as pool:
            try:
                answers = pool.map(ask, endpoints)
            except RuntimeError:  # it is about to end: this is called by a function of atexit
                answers = map(ask, endpoints)
            return tuple(answers)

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
        life, over_s = self._life, math.inf if within_s is None else monotonic() + within_s
        for glances in count():
            self.check_open()
            if life.places.take(place, holder):
                return True
            if (left_s := over_s - monotonic()) <= 0:
                break
            holder.waits(glances)
            life.closed.wait(min(left_s, GLANCE_S))
        return False

    def adopt(self, dependant: Closable) -> None:
        """Close it with the client."""
        self.check_open()
        life = self._life
        with life.lock:
            life.dependants.add(dependant)

    def disown(self, dependant: Closable) -> None:
        life = self._lives.get(os.getpid())
        if life is not None:
            with life.lock:
                life.dependants.discard(dependant)

    def close(self) -> None:
        """End what is under way in other threads, and all connections."""
        self._is_closed = True
        life = self._lives.get(os.getpid())
        if life is None:  # it was never used here
            if self._transport is not None and not self._lives:
                self._transport.close()
            return
        life.closed.set()
        with life.lock:
            dependants = tuple(life.dependants)
        for dependant in dependants:
            dependant.close()
        life.wires.close()
        if life.over_httpx is not None:
            life.over_httpx.close()
