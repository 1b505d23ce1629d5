"""Raises the cluster's format level once every member supports a newer one."""

import logging
from collections.abc import Callable

from kvorum.mvcc.format_level import FIRST_LEVEL, decode_level
from kvorum.node.consensus.context import NodeContext
from kvorum.raft.types import EntryKind, Role
from kvorum.raft.view import LogView

_log = logging.getLogger("kvorum.node")


class FormatLevel:
    """Raises the cluster's format level, on the leader, once every member supports a newer one.

    Until then an upgrade can be rolled back, because nothing is stored that the oldest member
    cannot read. Afterwards, peers and data directories reject releases that do not support the
    level (see :mod:`kvorum.mvcc.format_level`).

    The handshake admits no peer below ``level_min``, so that level needs no absent member. A leader
    checks as soon as it is elected, so it precedes that leader's first write in the log.

    A new cluster has no upgrade to roll back, so it waits for no absent member at all. If one comes
    later with an older release, the handshake tells it to upgrade.
    """

    def __init__(self, context: NodeContext, *, propose: Callable[[int], None]) -> None:
        self._context = context
        self._options = context.options
        self._raft = context.raft
        self._machine = context.machine
        self._propose = propose
        self._freshness = context.leadership.freshness
        self._logged_level = max(context.machine.level, _highest_level_in(context.raft.log))
        # A joining node replays old level changes, which are not logged.
        self._is_joining = not context.raft.membership.members

    def tick(self) -> None:
        level = self._machine.level
        if level > self._logged_level:
            self._logged_level = level
            if not self._is_joining:
                _log.info("the cluster's format level was raised", extra={"format_level": level})
        if self._is_joining:
            self._is_joining = self._freshness.age_s(self._raft.log) is None
        if level >= self._options.level_max or self._raft.role is not Role.LEADER:
            return
        common = self._common_level()
        if common > self._context.level_of_log():  # That includes this node's last proposal.
            self._propose(common)

    def _common_level(self) -> int:
        """Return the highest level that all members support, even if an absent one is older."""
        options, peers = self._options, self._context.levels_of_peers()
        assumed = options.level_max if self._is_new_cluster() else options.level_min
        return min([options.level_max, *(level or assumed for level in peers.values())])

    def _is_new_cluster(self) -> bool:
        """Return whether the cluster has done nothing but hold elections."""
        log = self._raft.log
        if log.first_index > 1 or self._machine.level > FIRST_LEVEL:
            return False
        return all(
            entry.kind is EntryKind.NOOP for entry in log.page(log.first_index, log.last_index)
        )


def _highest_level_in(log: LogView) -> int:
    """Return the highest format level that an entry in ``log`` sets, or 0."""
    entries = log.page(log.first_index, log.last_index)
    return max((decode_level(e.data) for e in entries if e.kind is EntryKind.LEVEL), default=0)
