"""The state that a sync client keeps per process.

A forked child must not use its parent's connections or locks, so the client keeps one ``_State``
per process ID. The interface mirrors ``aio.connections``, because the generated modules use both.
"""

import math
import os
import threading
from collections.abc import Callable, Hashable
from contextlib import ExitStack
from functools import cached_property
from inspect import iscoroutinefunction
from itertools import count
from time import monotonic
from typing import TYPE_CHECKING, Any, Protocol
from weakref import WeakSet

from kvorum.client.coordination.admission import Admission
from kvorum.client.coordination.entry_owners import EntryOwners
from kvorum.client.coordination.leasing import (
    QUEUE_POLL_S,
    Holder,
    LeaseValidity,
    QueueEntry,
    warn_of_wait,
)
from kvorum.client.errors import ClientClosed, Refused
from kvorum.client.fork_locks import import_lock
from kvorum.client.interruptions import raise_interruption
from kvorum.client.recipes import takes_argument
from kvorum.client.state import ClientState, Config
from kvorum.client.sync.background import Background, Cleanups, Work, resolve
from kvorum.client.sync.gevent_dns import ClientResolver
from kvorum.client.sync.joining import Joiner
from kvorum.client.sync.pool import ConnectionPool
from kvorum.client.sync.runtime import is_cooperative
from kvorum.client.sync.spare_threads import DELAY_S, SpareThreads
from kvorum.client.wire.http import is_fork_unsafe

if TYPE_CHECKING:
    from kvorum.client.sync.httpx_adapter import HttpxAdapter


# --- Leases and leader jobs ------------------------------------------------------------------

type Job[L, T] = Callable[[L], T]


class Lost(threading.Event):
    """An event that is set once a lease or lock is or may be lost.

    It also consults the clock, so it is correct even if the keep-alives have not run since.
    """

    def __init__(self, lease: Lost | None = None) -> None:
        """For the event of a lock, ``lease`` is that of its lease, whose loss it shares."""
        super().__init__()
        self._lease = lease
        self.validity: LeaseValidity = LeaseValidity() if lease is None else lease.validity
        self.refusal: Refused | None = None
        """The error with which the cluster rejected the last keep-alive, if any."""

    def is_set(self) -> bool:
        return self._was_set() or self.validity.is_over

    def _was_set(self) -> bool:
        return super().is_set() or (self._lease is not None and Lost._was_set(self._lease))

    def wait(self, timeout: float | None = None) -> bool:
        """Wait until the lease is lost, and return False on timeout.

        This polls, so it also works after the client is closed.
        """
        over_s = math.inf if timeout is None else monotonic() + timeout
        while not (self._was_set() or self.validity.is_lost):
            left_s = over_s - monotonic()
            if left_s <= 0:
                return False
            super().wait(min(left_s, self.validity.poll_s))
        return True


def leader_job(job: Callable[..., Any]) -> Callable[[Any], Any]:
    """Check that a job takes the leadership, which is the only way to stop it."""
    if iscoroutinefunction(job):
        raise TypeError("Client cannot run a coroutine function: use AsyncClient")
    if not takes_argument(job):
        raise TypeError(
            "the job must take the leadership as its argument, and return when leadership.lost is "
            "set, because a thread cannot be cancelled"
        )
    return job


def run_until_lost(job: Callable[[], Any], _lost: Lost) -> Any:
    """Return the result of ``job``, which has to check the ``lost`` event itself."""
    return resolve(job())


# --- Client state ----------------------------------------------------------------------------


class Closable(Protocol):
    """An object that is closed together with its client."""

    def close(self) -> None: ...


class _State:
    """The connections and locks of one process.

    A forked child never touches its parent's state, not even to close it, because the locks may be
    held by threads that do not exist in the child.
    """

    def __init__(self, new_pool: Callable[[], ConnectionPool]) -> None:
        self._new_pool = new_pool
        self.pools = {0: new_pool()}
        self.adapter: HttpxAdapter | None = None  # Created on first use.
        self.closed = threading.Event()
        self.spare_threads = SpareThreads()
        self.dependants: WeakSet[Closable] = WeakSet()
        self.cleanups = Cleanups()
        self.entry_owners = EntryOwners()
        self.admission = Admission()
        self.late_revocations: set[Closable] = set()
        self.lock = threading.RLock()  # Reentrant, because a signal handler may call close().

    @property
    def pool(self) -> ConnectionPool:
        """The connection pool. A gevent socket works only in the native thread that created it."""
        if not is_cooperative("socket"):
            return self.pools[0]
        thread = threading.get_native_id()
        return self.pools.get(thread) or self.pools.setdefault(thread, self._new_pool())

    @property
    def sender(self) -> Joiner | ConnectionPool:
        """The sender of the current thread's attempts.

        Neither the main thread nor a greenlet joins its calls with others, because a signal handler
        or a timer could interrupt it while it sends theirs.
        """
        if threading.get_ident() == threading.main_thread().ident or is_cooperative("socket"):
            return self.pool
        return self._joiner

    @cached_property
    def _joiner(self) -> Joiner:
        return Joiner(self.pool)

    @property
    def is_closed(self) -> bool:
        return self.closed.is_set()

    def close(self) -> None:
        """Close the dependants, and then the connections."""
        self.closed.set()
        with self.lock:
            dependants = tuple(self.dependants)
        with ExitStack() as closings:  # An error in one does not skip the others.
            closings.callback(self._close_connections)
            closings.callback(self.spare_threads.dismiss)
            for dependant in dependants:
                closings.callback(dependant.close)

    def _close_connections(self) -> None:
        for pool in tuple(self.pools.values()):
            pool.close()
        if self.adapter is not None:
            self.adapter.close()


class Connections(ClientState):
    """The base class of the sync executor, which keeps one connection pool per process."""

    def __init__(self, config: Config, predecessor: ClientState | None = None) -> None:
        self._states: dict[int, _State] = {}  # Keyed by process ID.
        super().__init__(config, predecessor)  # Last, because it passes this object to the hooks.

    @property
    def _state(self) -> _State:
        """The connections and locks of the current process, created on first use.

        Processes that shared connections would mix up responses.
        """
        pid = os.getpid()
        return self._states.get(pid) or self._states.setdefault(pid, self._new_state(pid))

    def _new_state(self, pid: int) -> _State:
        is_forked = bool(self._states) and pid not in self._states  # Another thread may race us.
        if is_forked and is_fork_unsafe(self._config.transport):
            raise ClientClosed(
                "the client's transport has connections that belong to another process: "
                "create one client per process"
            )
        return _State(self._new_pool)

    def _new_pool(self) -> ConnectionPool:
        config, resolver = self._config, ClientResolver(self.address_book, self._dns_names())
        return ConnectionPool(config.tls, config.socket_file, resolver, self._known_cluster)

    @property
    def _adapter(self) -> HttpxAdapter:
        state = self._state
        if state.adapter is not None:
            return state.adapter
        with import_lock, state.lock:
            if state.adapter is None:
                from kvorum.client.sync.httpx_adapter import HttpxAdapter  # noqa: PLC0415  # slow import

                state.adapter = HttpxAdapter(self._config.transport)
            return state.adapter

    def pause(self, seconds: float, stop: threading.Event | None = None) -> bool:
        """Sleep, and return True early if ``stop`` (default: the client's close event) is set."""
        return (stop or self._state.closed).wait(seconds)

    def query_each[T](self, ask: Callable[[str], T], endpoints: tuple[str, ...]) -> tuple[T, ...]:
        """Run a query against all endpoints concurrently, and return the results in order."""
        try:
            with import_lock:
                from concurrent.futures import ThreadPoolExecutor  # noqa: PLC0415  # slow import
            pool = ThreadPoolExecutor(min(len(endpoints), 16))
            try:
                results = pool.map(ask, endpoints)
            finally:
                pool.shutdown(wait=False)  # An interrupted caller does not wait for the queries.
        except RuntimeError as error:  # In an atexit handler, no pool or thread can start.
            raise_interruption(error)
            results = map(ask, endpoints)
        return tuple(results)

    def finish[T](self, work: Work[T], _about: Hashable = None) -> T:
        """Run cleanup work to completion, even if the caller is interrupted."""
        return self._state.cleanups.finish(work, _about)

    def finish_here(self, work: Work[None]) -> None:
        """Do the same as :meth:`finish`, which always starts in the caller's thread."""
        self.finish(work)

    def unwind(self, work: Work[None], about: Hashable = None) -> None:
        """Like :meth:`finish`, but wait only briefly if the caller is handling an interruption."""
        self._state.cleanups.unwind(work, about)

    def run_or_undo[T](self, work: Work[T], _undo: Work[object], _about: Hashable) -> T:
        """Return the result of ``work``. If the caller is interrupted, start ``_undo``."""
        return self._state.cleanups.run_or_undo(work, _undo, _about)

    def after_interruption(self, _work: Work[object], _about: Hashable) -> None:
        """Start cleanup work if the caller is handling an interruption, which can come anywhere."""
        self._state.cleanups.start_if_interrupted(_work, _about)

    def start_idle(self, runner: Background, work: Work[None], name: str, idle_s: float) -> None:
        """Start background work that has nothing to do for its first ``idle_s``."""
        runner.start(work, name, spares=self._state.spare_threads if idle_s > DELAY_S else None)

    def settled(self, _about: Hashable) -> None:
        """Wait for cleanup work that other threads are running."""
        self._state.cleanups.settle(_about)

    def take_entry(self, place: QueueEntry, holder: Holder[Any], within_s: float | None) -> bool:
        """Wait until no other holder in this client uses the lock queue entry ``place``; take it.

        Return False if that takes longer than ``within_s``.
        """
        state = self._state
        over_s = math.inf if within_s is None else monotonic() + within_s
        woken = threading.Event()
        polls = count()
        with state.entry_owners.queued(place, holder, woken.set):
            while True:
                woken.clear()
                self.check_open()
                is_settled = state.cleanups.settle(place, over_s - monotonic())
                if is_settled and state.entry_owners.take(place, holder):
                    return True
                if (left_s := over_s - monotonic()) <= 0:
                    return False
                if state.entry_owners.is_next(place, holder):
                    warn_of_wait(place, next(polls))
                    left_s = min(left_s, QUEUE_POLL_S)
                woken.wait(None if left_s == math.inf else left_s)

    def adopt(self, dependant: Closable) -> None:
        """Register ``dependant`` to be closed together with the client."""
        self.check_open()
        state = self._state
        with state.lock:
            state.dependants.add(dependant)

    def disown(self, dependant: Closable) -> None:
        """Unregister ``dependant``, so that it is not closed together with the client."""
        state = self._states.get(os.getpid())
        if state is not None:
            with state.lock:
                state.dependants.discard(dependant)

    def _run_closing(self, closing: Work[None]) -> None:
        """Run ``closing``, which itself completes its steps if one is interrupted."""
        closing()

    def _close_connections(self) -> None:
        """Close all connections, and abort calls in other threads with ``ClientClosed``.

        Pending releases get up to two seconds to complete. Leases and locks that are still held are
        no longer renewed, and expire after their TTL.
        """
        state = self._states.get(os.getpid())
        if state is None:  # Never used in this process.
            self.is_closed = True
            if self._config.transport is not None and not self._states:
                self._config.transport.close()
            return
        try:
            state.cleanups.settle_all()
        finally:
            self.is_closed = True
            state.close()
