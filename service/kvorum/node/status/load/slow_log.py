"""The log of slow and large requests."""

import asyncio
import logging
from math import inf
from typing import Final

from kvorum.mvcc.types import KeyRange, prefix_range, single_key
from kvorum.node.consensus.timeline import Timeline
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock
from kvorum.node.status.load.types import Served, displayed

BURST_LINES: Final = 10
LINE_INTERVAL_S: Final = 2.0
SENDING_S_MAX: Final = 5.0
"""How long a line waits for the response to be sent."""
_POLL_S: Final = 0.005

_log = logging.getLogger("kvorum.requests")


class SlowLog:
    """Logs a limited number of requests.

    Large requests have their own limit, so that the requests that they delay cannot hide them.
    """

    def __init__(self, options: NodeOptions, clock: Clock, timeline: Timeline) -> None:
        self.slow_s = options.slow_request_s or inf
        self.large_bytes = options.slow_request_bytes or 1 << 60
        self.is_reserved = False
        self._has_keys = options.slow_request_keys
        self._clock = clock
        self._timeline = timeline
        self._full_at_s = [-inf, -inf]  # when the token bucket is full again: slow, large
        self._suppressed = 0
        self._ready_s = 0.0

    def reserve(self, size_bytes: int, now_s: float) -> bool:
        """Return whether the rate limit allows a line. If so, :meth:`write` must be next.

        ``now_s`` is the reading that ended the request's duration. A later one would move the
        request's arrival past the start of its batch.
        """
        self._ready_s, kind = now_s, size_bytes >= self.large_bytes
        full_at_s = max(self._full_at_s[kind], now_s) + LINE_INTERVAL_S
        self.is_reserved = full_at_s <= now_s + (BURST_LINES + 0.5) * LINE_INTERVAL_S
        if self.is_reserved:
            self._full_at_s[kind] = full_at_s
        else:
            self._suppressed += 1
        return self.is_reserved

    def write(self, served: Served) -> None:
        """Log a request once its connection has sent the response."""
        operation, now_s = served.operation, self._ready_s
        fields: dict[str, object] = {
            "user": served.user,
            "address": served.address,
            "operation": operation.name,
            **(_key_fields(operation.keys) if self._has_keys and operation.keys else {}),
            "keys": operation.key_count,
            "received_bytes": served.received_bytes,
            "sent_bytes": served.sent_bytes,
            "error": served.error or None,
            "suppressed": self._suppressed or None,
            "server_ms": _ms(served.seconds),
        }
        self.is_reserved, self._suppressed = False, 0
        phases = self._timeline.phases(operation.path, now_s - served.seconds, now_s)
        if phases is not None and not served.error:
            names = "queued_ms", "replicating_ms", "applying_ms"
            fields.update(zip(names, map(_ms, phases), strict=True))
        self._log_when_sent(served, fields, now_s)

    def _log_when_sent(self, served: Served, fields: dict[str, object], ready_s: float) -> None:
        sending_s = self._clock.monotonic_s() - ready_s
        if served.unsent_bytes() and sending_s < SENDING_S_MAX:
            loop = asyncio.get_running_loop()
            loop.call_later(_POLL_S, self._log_when_sent, served, fields, ready_s)
            return
        known = {name: value for name, value in fields.items() if value is not None}
        _log.info("slow or large request", extra=known | {"sending_ms": _ms(sending_s)})


def _key_fields(keys: KeyRange) -> dict[str, str]:
    if keys == single_key(keys.start):
        return {"key": displayed(keys.start)}
    if keys == prefix_range(keys.start):
        return {"prefix": displayed(keys.start)}
    return {"start": displayed(keys.start), "end": displayed(keys.end or b"")}


def _ms(seconds: float) -> float:
    return round(seconds * 1000, 1)
