"""Raising the cluster's format level, and delaying the requests that need the new one."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

from kvorum.errors import Conflict, Rejected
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


CONNECT_WAIT_S: Final = 2.0
"""How long to wait for a member that is not connected. It may be starting, or permanently down."""


class FormatWait:
    """Makes one caller's requests wait for the format level that they need.

    A just upgraded cluster serves requests a moment before its leader has raised the level
    (:class:`kvorum.node.bootstrap.format_level.FormatLevel`). What a request does then depends on
    the members:

    =======================  =====================================================
    one runs an old release  it fails at once with ``Conflict``
    one is not connected     it waits briefly, and then fails with ``Conflict``
    all support the level    it waits until its timeout, and then is ``Rejected``
    =======================  =====================================================
    """

    def __init__(self, context: NodeContext, catch_up: Callable[[], Awaitable[None]]) -> None:
        self._context = context
        self._catch_up = catch_up

    async def require(self, level: int, feature: str) -> None:
        """Return once this node has applied format level ``level``, which ``feature`` needs.

        Raises ``Conflict`` if an operator must act first, or ``Rejected`` if a retry may succeed.
        """
        context, loop = self._context, asyncio.get_running_loop()
        if context.machine.level >= level:
            return
        start_s, timeout_s = loop.time(), context.options.request_timeout_s
        await self._catch_up()  # This node may not have applied the new level yet.
        problem = f"{feature} requires format level {level}"
        while context.machine.level < level:
            context.restrictions.check()
            older, absent = self._blocking_members(level)
            waited_s = loop.time() - start_s
            if older:
                raise Conflict(
                    f"{problem}: {older} runs a release without support for it; upgrade it"
                )
            if absent and waited_s >= min(CONNECT_WAIT_S, timeout_s):
                raise Conflict(
                    f"{problem}: {absent} is not connected and may run an older release; start it, "
                    "or remove it from the cluster"
                )
            if waited_s >= timeout_s:
                raise Rejected(
                    f"{problem}: the cluster is still upgrading its format level; retry in a moment"
                )
            await asyncio.sleep(context.options.tick_s)

    def _blocking_members(self, level: int) -> tuple[str, str]:
        """Return the names of the members that do not support ``level``, and of the absent ones."""
        context = self._context
        levels = context.levels_of_peers()
        levels[context.options.member] = context.options.level_max
        older = sorted(
            context.name_of(member) for member, known in levels.items() if 0 < known < level
        )
        absent = sorted(context.name_of(member) for member, known in levels.items() if not known)
        return ", ".join(older), ", ".join(absent)
