"""Raises the cluster's format level once every member supports a newer one.

A new or restored cluster starts at the highest level that its connected members and the previous
minor release support. The leader appends that entry before the first write, and the handshake tells
an older node that comes later to upgrade. A cluster that must create its initial users
(AUTH_SETUP_DIR) waits for all members.
"""

import logging
from collections.abc import Callable

from kvorum.mvcc.format_level import FIRST_LEVEL, NEW_CLUSTER_LEVEL, decode_level
from kvorum.node.bootstrap.first_users import is_new
from kvorum.node.consensus.context import NodeContext
from kvorum.raft.types import EntryKind, Index, Role
from kvorum.raft.view import LogView

_log = logging.getLogger("kvorum.node")


class FormatLevel:
    """Raises the cluster's format level, on the leader, once every member supports a newer one.

    Until then an upgrade can be rolled back, because nothing is stored that the oldest member
    cannot read. Afterwards, peers and data directories reject releases that do not support the
    level (see :mod:`kvorum.mvcc.format_level`).

    A new or restored cluster has no upgrade to roll back, so it does not wait for members that are
    absent. A leader checks as soon as it is elected, so the level precedes the first write in the
    log. If that leader fails, the next one has the level too, or no write.
    """

    def __init__(self, context: NodeContext, *, propose: Callable[[int], None]) -> None:
        self._context = context
        self._options = context.options
        self._raft = context.raft
        self._machine = context.machine
        self._propose = propose
        self._needs_all_members = False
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
        is_new_cluster = not self._needs_all_members and self._leads_new_cluster()
        common = common_level(self._context, is_new_cluster=is_new_cluster)
        if common > self._context.level_of_log():  # That includes this node's last proposal.
            self._propose(common)
        elif is_new_cluster:  # A member that has kept the level down still counts when it is away.
            self._needs_all_members = True

    def _leads_new_cluster(self) -> bool:
        """Return whether the cluster has yet to choose its level.

        A leader of an older release may have appended writes without choosing one. The cluster then
        still counts as new if no key was written, which this node knows only after it has applied
        an entry of its own term. The first leader need not wait for that.
        """
        log, term = self._raft.log, self._raft.term
        if self._has_recorded_nothing():
            return True
        if self._context.level_of_log() > FIRST_LEVEL:
            return False
        if log.term_at(Index(1)) == term:
            return True
        return log.term_at(log.applied) == term and is_new(self._machine)

    def _has_recorded_nothing(self) -> bool:
        """Return whether the cluster has only held elections since it was created or restored.

        Members record their names at once, so only a restored snapshot has none.
        """
        if any(member.name for member in self._machine.members.values()):
            return False
        log = self._raft.log
        entries = log.page(log.first_index, log.last_index)
        return all(entry.kind is EntryKind.NOOP for entry in entries)


def common_level(context: NodeContext, *, is_new_cluster: bool) -> int:
    """Return the highest format level that all members support.

    This is 0 while a member is disconnected, because it may return with an older release. A new
    cluster assumes ``NEW_CLUSTER_LEVEL`` for it, unless its initial users need all members.
    """
    options = context.options
    creates_users = options.begins_with_users and context.machine.users.is_untouched
    assumed = NEW_CLUSTER_LEVEL if is_new_cluster and not creates_users else 0
    levels = [level or assumed for level in context.levels_of_peers().values()]
    return min([options.level_max, *levels])


def _highest_level_in(log: LogView) -> int:
    """Return the highest format level that an entry in ``log`` sets, or 0."""
    entries = log.page(log.first_index, log.last_index)
    return max((decode_level(e.data) for e in entries if e.kind is EntryKind.LEVEL), default=0)
