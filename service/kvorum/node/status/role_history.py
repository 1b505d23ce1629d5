"""This node's record of elections: its changes of role, and its last contact with each leader.

Both are recorded when they happen, because the present state does not show them: once a failed
leader is back, nothing else says when it failed. The records are in memory, and are reported with
ages, since the members' clocks may differ. Times are rounded once, so that the difference between
two ages is the same in every report.
"""

from collections import deque

from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.leader import Predecessor
from kvorum.raft.types import Role, Term
from kvorum.schemas.member_status import PredecessorItem, RoleChangeItem

CHANGES_KEPT = 32
PREDECESSORS_KEPT = 8


class RoleHistory:
    """The latest changes of this node's Raft role, and leader. Call ``update`` after each event."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._state = state = context.raft
        self._role = state.role
        self._changes = deque([(state.role, state.term, self._now_ms())], CHANGES_KEPT)
        self._transfer_terms = deque[Term](maxlen=CHANGES_KEPT)
        self._predecessor: Predecessor | None = None  # the last one that is recorded
        self._predecessors = deque[tuple[Term, str, int]](maxlen=PREDECESSORS_KEPT)

    def on_transfer(self, term: Term) -> None:
        """Record that this node campaigns in ``term`` at the leader's request."""
        self._transfer_terms.append(term)

    def update(self) -> None:
        if self._state.role is not self._role:
            self._role = self._state.role
            self._changes.append((self._role, self._state.term, self._now_ms()))
        predecessor = self._context.leadership.predecessor
        if predecessor is not None and predecessor is not self._predecessor:
            self._predecessor = predecessor
            term, leader, contact_s = predecessor
            name = self._context.name_of(leader)
            self._predecessors.append((term, name, round(contact_s * 1000)))

    def report(self) -> tuple[tuple[RoleChangeItem, ...], tuple[PredecessorItem, ...]]:
        """Return the changes of role and the earlier leaders, both newest first."""
        now_ms = self._now_ms()
        changes = tuple(
            RoleChangeItem(
                role,
                term,
                now_ms - since_ms,
                is_transfer=role is Role.CANDIDATE and term in self._transfer_terms,
            )
            for role, term, since_ms in reversed(self._changes)
        )
        predecessors = tuple(
            PredecessorItem(term, name, now_ms - contact_ms)
            for term, name, contact_ms in reversed(self._predecessors)
        )
        return changes, predecessors

    def _now_ms(self) -> int:
        return round(self._context.clock.monotonic_s() * 1000)
