"""Tells the log when the store becomes full, and when it takes writes again.

The state machine decides that and logs nothing: it applies old entries anew at each start.
"""

import logging
from typing import Final

from kvorum.mvcc.apply import RELIEF_PERCENT
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.health.known_leader import KnownLeader
from kvorum.node.options import NodeOptions
from kvorum.raft.core import Core

_log = logging.getLogger("kvorum.node")

PRESENT_S: Final = 10.0
"""An older state may be the past, which this node still catches up with."""


class FullStore:
    """Looked after at every tick."""

    def __init__(
        self, options: NodeOptions, core: Core, machine: StateMachine, leadership: KnownLeader
    ) -> None:
        self._options = options
        self._core = core
        self._machine = machine
        self._freshness = leadership.freshness
        self._told = False

    def look(self) -> None:
        if self._machine.is_full is self._told:
            return
        age_s = self._freshness.age_s(self._core.state.log)
        if age_s is None or age_s > PRESENT_S:
            return
        self._told = not self._told
        sizes = {"store_bytes": self._machine.size_bytes, "quota_bytes": self._options.quota_bytes}
        if self._told:
            _log.warning("writes that need space are refused: %s", self._why(), extra=sizes)
        else:
            _log.info("the store takes writes again: it is not full any more", extra=sizes)

    def _why(self) -> str:
        if self._machine.alarms:
            return ALARM_RAISED
        if is_leaders_smaller(self._machine.size_bytes, self._options.quota_bytes):
            return f"the store is full, as {LEADERS_IS_SMALLER}"
        return (
            "the store is full. Delete keys until a tenth of the quota is free, or raise "
            "QUOTA_BYTES on all nodes"
        )


ALARM_RAISED: Final = (
    "the store counts as full because somebody raised the alarm NOSPACE; `etcdctl alarm disarm` "
    "ends that"
)
LEADERS_IS_SMALLER: Final = (
    "the leader's QUOTA_BYTES counts and is smaller than this node's: give all nodes the same value"
)


def is_leaders_smaller(size_bytes: int, quota_bytes: int) -> bool:
    """Whether a store that is full would not be so by this node's quota; 0: it has none."""
    return not quota_bytes or size_bytes * 100 <= quota_bytes * RELIEF_PERCENT
