"""Withholds local reads and denials while a node cannot know the current users.

A node that has just started applies its log from the last snapshot, or gets it from the leader.
Until it has caught up, its state may be from before authentication was enabled, and include keys
that are protected now. Writes and linearizable reads need no such guard, because they are checked
against the newest state. A denial does need one: it is final, and comes before that check.
"""

from contextlib import suppress
from functools import cached_property

from kvorum.errors import Rejected
from kvorum.mvcc.commands import ChangeUsers, SetMode, SetUp, decode_batch
from kvorum.node.consensus.context import NodeContext
from kvorum.raft.types import Entry, EntryKind, Index


class Replay:
    """Decides whether a node that has not caught up since its start may trust its users table."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context

    def check(self) -> None:
        """Raise ``Rejected`` if an entry that is not applied yet may enable authentication.

        A node that no leader has contacted judges by its own log, so that it can still serve stale
        reads if its cluster never had authentication. One that has completed a linearizable read or
        a write has caught up, so the rest of that request may read locally.
        """
        leadership = self._context.leadership
        if leadership.freshness.has_caught_up:
            return
        has_heard_leader = leadership.last_contact_s() is not None
        if has_heard_leader or self._context.machine.applied_index < self._last_mode_change:
            raise Rejected(
                "this node has not caught up with a leader since it started, so it does not know "
                "whether authentication is enabled; retry, or use another node"
            )

    def check_denial(self) -> None:
        """Raise ``Rejected`` if a denial could rest on permissions from long before the start."""
        freshness = self._context.leadership.freshness
        if not freshness.has_caught_up and freshness.age_s(self._context.raft.log) is None:
            raise Rejected(
                "this node has not caught up with a leader since it started, so it does not know "
                "the caller's current permissions; retry, or use another node"
            )

    @cached_property
    def _last_mode_change(self) -> int:
        """The index of the last unapplied entry that sets the mode, or 0. Only leaders add any."""
        log = self._context.raft.log
        unapplied = log.page(Index(self._context.machine.applied_index + 1), log.last_index)
        return next((entry.index for entry in reversed(unapplied) if _sets_mode(entry)), 0)


def _sets_mode(entry: Entry) -> bool:
    if entry.kind is EntryKind.COMMANDS:
        with suppress(ValueError):  # The applier handles an unreadable committed entry.
            return any(
                isinstance(command, ChangeUsers) and isinstance(command.change, SetMode | SetUp)
                for command in decode_batch(entry.data)[1]
            )
    return False
