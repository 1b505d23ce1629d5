"""Delays requests that need a newer format level while the cluster is raising it.

A just upgraded cluster serves requests a moment before its leader has raised the level
(:class:`kvorum.node.bootstrap.format_level.FormatLevel`). What a request does then depends on the
members:

=======================  =====================================================
one runs an old release  it fails at once with ``Conflict``
one is not connected     it waits briefly, and then fails with ``Conflict``
all support the level    it waits until its timeout, and then is ``Rejected``
=======================  =====================================================
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from kvorum.errors import Conflict, Rejected
from kvorum.node.consensus.context import NodeContext

CONNECT_WAIT_S: Final = 2.0
"""How long to wait for a member that is not connected. It may be starting, or permanently down."""


class FormatWait:
    """Makes one caller's requests wait for the format level that they need."""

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
