"""Mutual exclusion between one client's holders that share a lease. No I/O."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import RLock
from typing import Any
from weakref import WeakValueDictionary

from kvorum.client.coordination.leasing import Holder, QueueEntry


class EntryOwners:
    """The local owner of each queue entry, so that holders that share a lease exclude each other.

    Waiters get the entry in the order of their arrival. Thread-safe. A holder that is
    garbage-collected gives up its entry.
    """

    def __init__(self) -> None:
        self._holders: WeakValueDictionary[QueueEntry, Holder[Any]] = WeakValueDictionary()
        self._waiters: dict[QueueEntry, dict[Holder[Any], Callable[[], None]]] = {}
        self._lock = RLock()  # Reentrant, because a signal handler may release a lock.

    @contextmanager
    def queued(
        self, entry: QueueEntry, holder: Holder[Any], wake: Callable[[], None]
    ) -> Iterator[None]:
        """Queue ``holder`` for ``entry``. Call ``wake`` whenever :meth:`take` may succeed."""
        try:
            with self._lock:
                self._waiters.setdefault(entry, {})[holder] = wake
            yield
        finally:
            with self._lock:
                waiters = self._waiters.get(entry, {})
                waiters.pop(holder, None)
                if not waiters:
                    self._waiters.pop(entry, None)
                self._wake_next(entry)

    def is_next(self, entry: QueueEntry, holder: Holder[Any]) -> bool:
        """Return whether no other holder has waited longer for ``entry``."""
        with self._lock:
            return next(iter(self._waiters.get(entry, ())), holder) is holder

    def _wake_next(self, entry: QueueEntry) -> None:
        if waiters := self._waiters.get(entry):
            wake = next(iter(waiters.values()))
            wake()

    def take(self, entry: QueueEntry, holder: Holder[Any]) -> bool:
        """Make ``holder`` the local owner of ``entry``, if it is next and the entry is free.

        Return True if ``holder`` can stop waiting: it owns the entry, or its lease is lost.
        """
        with self._lock:
            owner = self._holders.get(entry)
            # If the owner is over, its lease is gone, and a new one reuses the ID.
            if (owner is None or owner.is_over) and self.is_next(entry, holder):
                owner = self._holders[entry] = holder
        return owner is holder or (owner is not None and holder.has_lost_lease)

    def is_displaced(self, entry: QueueEntry, holder: Holder[Any]) -> bool:
        """Return whether another holder in this client owns ``entry``."""
        with self._lock:
            return self._holders.get(entry, holder) is not holder

    def leave(
        self, entry: QueueEntry, holder: Holder[Any], successor: Holder[Any] | None = None
    ) -> None:
        """End ``holder``'s ownership of ``entry``, passing it to ``successor`` if given."""
        with self._lock:
            if self._holders.get(entry, holder) is holder:
                self._holders.pop(entry, None)
                if successor is not None:
                    self._holders[entry] = successor
                self._wake_next(entry)
