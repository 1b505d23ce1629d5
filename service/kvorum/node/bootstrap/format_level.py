"""Raises the cluster's format level once every member supports a newer one."""

import logging

from kvorum.mvcc.format_level import decode_level, encode_level
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.log_time import INTERNAL_TICKET
from kvorum.raft.log import RaftLog
from kvorum.raft.types import EntryKind, Role

_log = logging.getLogger("kvorum.node")


class FormatLevel:
    """Raises the cluster's format level, on the leader, once every member supports a newer one.

    Until then an upgrade can be rolled back, because nothing is stored that the oldest member
    cannot read. Afterwards, peers and data directories reject releases that do not support the
    level (see :mod:`kvorum.mvcc.format_level`).
    """

    def __init__(self, context: NodeContext) -> None:
        self._options = context.options
        self._core = context.core
        self._machine = context.machine
        self._peers = context.peers
        self._clock = context.clock
        self._freshness = context.leadership.freshness
        self._logged_level = max(context.machine.level, _highest_level_in(context.core.state.log))
        # A joining node replays old level changes, which are not logged.
        self._is_joining = not context.core.membership.members
        self._next_attempt_s = 0.0

    def tick(self) -> None:
        level = self._machine.level
        if level > self._logged_level:
            self._logged_level = level
            if not self._is_joining:
                _log.info("the cluster's format level was raised", extra={"level": level})
        if self._is_joining:
            self._is_joining = self._freshness.age_s(self._core.state.log) is None
        if level >= self._options.level_max or self._core.state.role is not Role.LEADER:
            return
        now_s = self._clock.monotonic_s()
        if now_s >= self._next_attempt_s and self._common_level() > level:
            self._next_attempt_s = now_s + self._options.request_timeout_s
            self._core.propose(INTERNAL_TICKET, encode_level(self._common_level()), EntryKind.LEVEL)

    def _common_level(self) -> int:
        """Return the highest format level that all members support.

        This is 0 while a member is disconnected, because it may return with any release.
        """
        peers = self._core.state.peers
        return min([self._options.level_max, *map(self._peers.level_max_of, peers)])


def _highest_level_in(log: RaftLog) -> int:
    """Return the highest format level that an entry in ``log`` sets, or 0."""
    entries = log.page(log.first_index, log.last_index)
    return max((decode_level(e.data) for e in entries if e.kind is EntryKind.LEVEL), default=0)
