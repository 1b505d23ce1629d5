"""Detection of a stalled disk or event loop, and what a node does about it.

A stall alone never ends leadership, because the other nodes may be just as slow. A leader whose
disk stalls transfers leadership (§3.10) if other voters are demonstrably faster. A follower whose
disk stalls does not campaign. A leader whose event loop stalls sends no heartbeats, so the
followers replace it by themselves.
"""

import logging
from collections.abc import Callable
from math import inf
from typing import Final

from kvorum.node.health.latency import LatencyMonitor
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock
from kvorum.raft.core import Core
from kvorum.raft.types import Role
from kvorum.telemetry.metrics.store import StateMetrics

HUNG_S: Final = 5.0
"""A write that takes longer than this makes the node unready, unless the disk is known as slow."""
HUNG_SYNCS: Final = 4
"""On a slow disk, a write may take this many times as long as the previous one, or as HUNG_S."""
TRANSFER_INTERVAL_S: Final = 5.0
"""Pause after a failed transfer, since a leader accepts no writes during one."""
LOG_INTERVAL_S: Final = 60.0
"""On a slow disk every write is a stall, so stalls are logged at most this often."""

_log = logging.getLogger("kvorum.node")


class StallDetector:
    """The driver reports when writes begin and end, and calls :meth:`look` at every tick."""

    def __init__(
        self,
        options: NodeOptions,
        clock: Clock,
        metrics: StateMetrics,
        set_able: Callable[[bool], None],
        *,
        core: Core,
        monitor: LatencyMonitor,
    ) -> None:
        """``set_able(False)`` must prevent campaigns, and ``set_able(True)`` allow them."""
        self._timeout_s = options.election_timeout_s_max
        self._clock = clock
        self._metrics = metrics
        self._set_able = set_able
        self._core = core
        self._monitor = monitor
        self._writing_since_s: float | None = None
        self._last_write_s = 0.0
        self._next_transfer_s = self._next_log_s = -inf
        self._is_logged = False  # the current stall
        self.is_disk_stalled = False  # since a write began that has yet to end

    def writing_s(self) -> float:
        """Return the age of the current write, or 0 if there is none."""
        since_s = self._writing_since_s
        return 0.0 if since_s is None else self._clock.monotonic_s() - since_s

    def hung_s(self) -> float:
        """Return the age of the current write, or 0 as long as the disk may only be slow."""
        waited_s = self.writing_s()
        limit_s = max(HUNG_S, HUNG_SYNCS * min(self._last_write_s, HUNG_S))
        return waited_s if waited_s > limit_s else 0

    def write_began(self) -> None:
        self._writing_since_s = self._clock.monotonic_s()

    def write_ended(self) -> None:
        self._last_write_s = self.writing_s()
        self._monitor.synced(self._last_write_s)
        self._writing_since_s = None
        if self.is_disk_stalled:
            if self._is_logged:
                _log.warning(
                    "the slow write to the log has completed",
                    extra={"seconds": round(self._last_write_s, 3)},
                )
            self.is_disk_stalled = self._is_logged = False
            self._set_able(True)

    def look(self, late_s: float) -> None:
        """``late_s`` is how late the event loop is for this tick."""
        if late_s > self._timeout_s:
            self._metrics.stalls.inc("event_loop")
            _log.warning(
                "the event loop stood still for longer than an election timeout",
                extra={"seconds": round(late_s, 3)},
            )
            if self._writing_since_s is not None:
                self._writing_since_s = self._clock.monotonic_s()  # that was not the disk
        elif (waited_s := self.writing_s()) > self._timeout_s:
            self._on_disk_stall(waited_s)

    def _on_disk_stall(self, waited_s: float) -> None:
        now_s, state = self._clock.monotonic_s(), self._core.state
        if not self.is_disk_stalled:
            self.is_disk_stalled = True
            self._metrics.stalls.inc("disk")
        if not self._is_logged and (now_s >= self._next_log_s or self.hung_s()):
            self._is_logged, self._next_log_s = True, now_s + LOG_INTERVAL_S
            _log.error(
                "the disk has not answered for longer than an election timeout",
                extra={"seconds": round(waited_s, 3)},
            )
        if state.role is Role.FOLLOWER:
            self._set_able(False)
        elif state.transfer is not None:
            self._next_transfer_s = now_s + TRANSFER_INTERVAL_S
        elif now_s >= self._next_transfer_s:
            successor = self._monitor.faster_voter(waited_s)
            if successor is not None and not self._core.transfer(successor):
                _log.warning(
                    "transferring leadership to a voter with a faster disk",
                    extra={"peer": successor, "seconds": round(waited_s, 3)},
                )
