"""Raises the cluster's format level once every member supports a newer one."""

import logging
from collections.abc import Callable

from kvorum.mvcc.format_level import decode_level
from kvorum.node.consensus.context import NodeContext
from kvorum.raft.types import EntryKind, Role
from kvorum.raft.view import LogView

_log = logging.getLogger("kvorum.node")


class FormatLevel:
    """Raises the cluster's format level, on the leader, once every member supports a newer one.

    Until then an upgrade can be rolled back, because nothing is stored that the oldest member
    cannot read. Afterwards, peers and data directories reject releases that do not support the
    level (see :mod:`kvorum.mvcc.format_level`).
    """

    def __init__(self, context: NodeContext, *, propose: Callable[[int], None]) -> None:
        self._options = context.options
        self._raft = context.raft
        self._machine = context.machine
        self._levels_of_peers = context.levels_of_peers
        self._propose = propose
        self._clock = context.clock
        self._freshness = context.leadership.freshness
        self._logged_level = max(context.machine.level, _highest_level_in(context.raft.log))
        # A joining node replays old level changes, which are not logged.
        self._is_joining = not context.raft.membership.members
        self._next_attempt_s = 0.0

    def tick(self) -> None:
        level = self._machine.level
        if level > self._logged_level:
            self._logged_level = level
            if not self._is_joining:
                _log.info("the cluster's format level was raised", extra={"level": level})
        if self._is_joining:
            self._is_joining = self._freshness.age_s(self._raft.log) is None
        if level >= self._options.level_max or self._raft.role is not Role.LEADER:
            return
        now_s = self._clock.monotonic_s()
        if now_s >= self._next_attempt_s and self._common_level() > level:
            self._next_attempt_s = now_s + self._options.request_timeout_s
            self._propose(self._common_level())

    def _common_level(self) -> int:
        """Return the highest format level that all members support.

        This is 0 while a member is disconnected, because it may return with any release.
        """
        return min([self._options.level_max, *self._levels_of_peers().values()])


def _highest_level_in(log: LogView) -> int:
    """Return the highest format level that an entry in ``log`` sets, or 0."""
    entries = log.page(log.first_index, log.last_index)
    return max((decode_level(e.data) for e in entries if e.kind is EntryKind.LEVEL), default=0)
