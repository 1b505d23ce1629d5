"""Logs the start and the end of an outage, instead of each request that fails during it."""

from time import monotonic

from kvorum.client.errors import ClientError, DeadlineExceeded, Unavailable, WriteUnconfirmed
from kvorum.client.log import log

_TIMEOUTS = (DeadlineExceeded, Unavailable, WriteUnconfirmed)
"""One kind of error. They differ only in how far the last attempt got."""


class OutageLog:
    """Logs each kind of error once until the next success, and then ``recovery`` unless it is "".

    Threads can share it without a lock. A race costs one extra line.
    """

    def __init__(self, recovery: str) -> None:
        self._recovery = recovery
        self._logged: frozenset[type] = frozenset()
        self._since_s = 0.0

    def failed(self, what: str, error: ClientError) -> None:
        kind = DeadlineExceeded if type(error) in _TIMEOUTS else type(error)
        if not self._logged:
            self._since_s = monotonic()
        if kind not in self._logged:
            self._logged |= {kind}
            log.warning("%s: %s. Retrying", what, error)

    def succeeded(self) -> None:
        if self._logged:
            self._logged = frozenset()
            if self._recovery:
                log.warning("%s, after %.1f s", self._recovery, monotonic() - self._since_s)
