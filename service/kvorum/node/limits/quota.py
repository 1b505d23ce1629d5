"""Logs changes of the store's quota state, and explains why a store is full."""

import logging
from typing import Final

from kvorum.mvcc.apply import RELIEF_PERCENT
from kvorum.node.consensus.context import NodeContext
from kvorum.schemas.budgets import advice_for_space

_log = logging.getLogger("kvorum.node")


CURRENT_S: Final = 10.0
"""A state older than this is not logged, because the node may be replaying old entries."""


class FullStore:
    """Logs when the store becomes full, and when it accepts writes again.

    The state machine cannot log this itself, because it replays old entries at every start.
    """

    def __init__(self, context: NodeContext) -> None:
        self._options = context.options
        self._raft = context.raft
        self._machine = context.machine
        self._freshness = context.leadership.freshness
        self._logged_full = False

    def tick(self) -> None:
        if self._machine.is_full is self._logged_full:
            return
        age_s = self._freshness.age_s(self._raft.log)
        if age_s is None or age_s > CURRENT_S:
            return
        self._logged_full = not self._logged_full
        sizes = {
            "store_bytes": self._machine.size_bytes,
            "reserved_bytes": self._machine.retention.reserved_bytes,
            "quota_bytes": self._options.quota_bytes,
        }
        if self._logged_full:
            _log.warning("rejecting writes that need space: %s", self._why(), extra=sizes)
        else:
            _log.info("the store accepts writes again: it is no longer full", extra=sizes)

    def _why(self) -> str:
        if self._machine.alarms:
            return ALARM_RAISED
        if is_leader_quota_smaller(self._machine.size_bytes, self._options.quota_bytes):
            return f"the store is full: {LEADERS_IS_SMALLER}"
        usual = "delete keys until a tenth of the quota is free, or raise QUOTA_BYTES on all nodes"
        reserved_bytes = self._machine.retention.reserved_bytes
        advice = advice_for_space(usual, reserved_bytes, self._options.quota_bytes)
        return f"the store is full. {advice[0].upper()}{advice[1:]}"


ALARM_RAISED: Final = (
    "the store is marked full because the NOSPACE alarm was raised; clear it with "
    "`etcdctl alarm disarm`"
)
LEADERS_IS_SMALLER: Final = (
    "the leader's smaller QUOTA_BYTES applies; set the same value on all nodes"
)


def is_leader_quota_smaller(size_bytes: int, quota_bytes: int) -> bool:
    """Return whether the store is full only because the leader's quota is below this node's.

    That is so if this node has no quota (0), or ``size_bytes`` is within ``RELIEF_PERCENT`` of it.
    """
    return not quota_bytes or size_bytes * 100 <= quota_bytes * RELIEF_PERCENT
