"""Limit how many of one client's callers wait in a semaphore's queue in the cluster. No I/O.

Each of them renews a lease and keeps a watch open. Without a limit, that work can use up a
process's CPU time or sockets. Leases then expire before they are renewed, and the queue stalls.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import islice
from threading import RLock

WAITERS_MAX = 64


class Admission:
    """The callers that wait for each semaphore, in the order of their arrival. Thread-safe."""

    def __init__(self) -> None:
        self._waiters: dict[str, dict[Callable[[], None], None]] = {}
        self._lock = RLock()  # Reentrant, because a signal handler may acquire a permit.

    @contextmanager
    def waiting(self, name: str, admit: Callable[[], None]) -> Iterator[None]:
        """Count a caller as waiting. Call ``admit`` once it is among the first ``WAITERS_MAX``."""
        try:
            with self._lock:
                waiters = self._waiters.setdefault(name, {})
                waiters[admit] = None
                if len(waiters) <= WAITERS_MAX:
                    admit()
            yield
        finally:
            with self._lock:
                waiters = self._waiters.get(name, {})
                waiters.pop(admit, None)
                if not waiters:
                    self._waiters.pop(name, None)
                elif admit_next := next(islice(waiters, WAITERS_MAX - 1, None), None):
                    admit_next()
