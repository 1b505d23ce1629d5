"""The rule that keeps a deposed leader from reaching a node with an empty data directory.

An empty node votes only if it is confirmed as new (:mod:`kvorum.raft.late_voters`). Any message
from a leader ends that state, because the node adopts the leader's term. The handshake therefore
rejects an empty directory if the log registers another one for the member. But a leader that was
paused or partitioned may lack that registration, and may not know that it has been deposed.

**A leader opens its link to a process with an empty data directory only if it was elected, or
confirmed by a ReadIndex round (§6.4), after it first saw that process.** Its log then has every
registration that was committed before the process started (§3.6.3), so the handshake's check is
reliable. Having seen the directory proves nothing: the one under a mount point returns whenever the
volume is missing, and the volume may have registered in between.

Other nodes open the link at once, because an election may need the empty node's vote. A candidate
first abandons its campaign, whose votes may be older than the process.
"""

import logging

from msgspec import Struct

from kvorum.node.consensus.context import NodeContext
from kvorum.raft.types import NodeId, Role

_log = logging.getLogger("kvorum.node")


class _Sighting(Struct, frozen=True):
    """An empty node's process, and the ReadIndex round that a leader needs to reach it."""

    incarnation: int
    awaited_round: int


class EmptyDirectories:
    """The last process with an empty data directory that this one has seen for each member."""

    def __init__(self, context: NodeContext) -> None:
        self._core = context.core
        self._raft = context.raft
        self._freshness = context.leadership.freshness
        self._name_of = context.name_of
        self._seen: dict[NodeId, _Sighting] = {}

    def admit(self, member: NodeId, incarnation: int) -> bool:
        """Return whether this node may connect to a member whose data directory is empty.

        ``incarnation`` identifies the member's process. A leader returns False until a quorum has
        confirmed its leadership after the first call for that process. Each heartbeat starts such
        a confirmation, so the caller only needs to retry.
        """
        seen = self._seen.get(member)
        if seen is None or seen.incarnation != incarnation:
            self._forget_former_members()
            seen = self._seen[member] = _Sighting(incarnation, self._on_new_process(member))
        is_confirmed = self._freshness.confirmed_round >= seen.awaited_round
        return is_confirmed or self._raft.role is not Role.LEADER

    def _on_new_process(self, member: NodeId) -> int:
        """Return the round that must confirm this leader, or 0 if it has yet to be elected."""
        if self._raft.role is not Role.LEADER:
            self._core.abandon_campaign()
            return 0
        _log.info(
            "a peer has an empty data directory; it joins once a quorum has confirmed this leader",
            extra={"peer": self._name_of(member)},
        )
        return self._freshness.started_round + 1

    def _forget_former_members(self) -> None:
        members = self._raft.membership.members
        self._seen = {member: seen for member, seen in self._seen.items() if member in members}
