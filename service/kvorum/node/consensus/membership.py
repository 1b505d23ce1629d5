"""Requests to change the membership or to transfer leadership, tracked until they complete.

Any node accepts a change and proposes it like a write. The change is complete once its membership
is committed and applied on this node, and joint consensus has ended (§4.3). The node also starts
two kinds of change automatically: a leader replaces a member that returns with an empty disk or
asks for a repair, and any node adds a read replica that asks to join.

The rules that validate a change on the leader are in :mod:`kvorum.raft.reconfiguration`. They know
only the leader's own links, which is not enough to remove the leader: see ``Removals``.
"""

import asyncio
import logging
from asyncio import Future
from collections.abc import Callable

from msgspec import Struct

from kvorum.errors import Conflict, NoLeader, OutcomeUnknown, Rejected, Stopped
from kvorum.node.consensus.connectivity import Connectivity, Links
from kvorum.node.consensus.context import NodeContext
from kvorum.node.waiters import complete
from kvorum.raft.membership import (
    AddLearner,
    Change,
    Membership,
    Move,
    Promote,
    Remove,
    Replace,
    encode_change,
)
from kvorum.raft.messages import Receipt
from kvorum.raft.types import EntryId, EntryKind, NodeId, Ticket
from kvorum.util.logs import RecurrenceTracker

_log = logging.getLogger("kvorum.node")

_SILENCE_S_MAX = 30.0
_TICKET_OFFSET = 1 << 40
"""Keeps these tickets apart from those of writes, which start at the same number."""


class _PendingChange(Struct, eq=False):
    """A membership change in progress.

    ``entry`` is set by the receipt, and ``is_applied`` once that entry is applied on this node.
    ``unsure`` means that an attempt got no response and may have been appended. A ``rejection`` of
    a later attempt may then just mean that the change has already been made.
    """

    change: Change
    deadline_s: float
    future: Future[None]
    proposed_s: float = 0.0
    entry: EntryId | None = None
    is_applied: bool = False
    unsure: bool = False
    rejection: str = ""

    def time_out(self) -> None:
        """Fail the change with ``OutcomeUnknown``, because it may have been appended."""
        what = "the membership change was proposed, but did not complete in time"
        if self.rejection:
            what += f"; the leader rejected a retry: {self.rejection}"
        complete(self.future, OutcomeUnknown(what, request_id=""))


class MembershipChanges:
    """Proposes membership changes, retries them, and reports their outcomes.

    The driver must pass it all receipts, and call ``expire`` periodically, and ``settle`` after
    each step while changes are ``pending``.
    """

    def __init__(self, context: NodeContext) -> None:
        self._wake = context.wake
        self._options = context.options
        self._core = context.core
        self._clock = context.clock
        self._leadership = context.leadership
        self._last_ticket = context.options.incarnation + _TICKET_OFFSET
        self.pending: dict[Ticket, _PendingChange] = {}
        self._retries: list[_PendingChange] = []  # not appended; expire() retries them
        self._replicas = RecurrenceTracker(context.clock.monotonic_s)  # that ask to be added
        self._asked: dict[str, float] = {}  # by peer: the earliest time of the next proposal

    def change(self, change: Change) -> Future[None]:
        """Propose a membership change, and return a future for its completion.

        Raises ``NoLeader`` if no leader is known. The future fails with ``Conflict`` if the leader
        rejects the change, with ``Rejected`` if it was not made and can be retried, or with
        ``OutcomeUnknown``.
        """
        if self._leadership.leader is None:
            raise NoLeader(self._leadership.no_leader_message())
        return self._start(change)

    def _start(self, change: Change) -> Future[None]:
        deadline_s = self._clock.monotonic_s() + self._options.request_timeout_s
        pending = _PendingChange(change, deadline_s, asyncio.get_running_loop().create_future())
        self._propose(pending)
        return pending.future

    def _propose(self, pending: _PendingChange) -> None:
        if pending.future.cancelled():
            return  # The client has disconnected, so do not try again.
        pending.proposed_s = self._clock.monotonic_s()
        self._last_ticket += 1
        ticket = Ticket(self._last_ticket)
        self.pending[ticket] = pending
        self._core.propose(ticket, encode_change(pending.change), EntryKind.MEMBERSHIP)
        self._wake()

    def on_receipt(self, receipt: Receipt) -> None:
        """Handle the leader's receipt for a proposal, if it is for a membership change."""
        pending = self.pending.get(receipt.ticket)
        if pending is None:
            return
        if receipt.entry is not None:
            pending.entry = receipt.entry
            return
        if receipt.rejection and pending.unsure:
            pending.rejection = receipt.rejection
            return
        del self.pending[receipt.ticket]
        if receipt.rejection:
            complete(pending.future, Conflict(receipt.rejection))
        else:
            self._retries.append(pending)  # The leader is new, or is transferring leadership.

    def settle(self) -> None:
        """Resolve the futures of changes that have completed or were definitely lost."""
        state = self._core.state
        applied, membership = state.log.applied, state.membership
        is_final = not membership.is_joint and state.memberships.latest_index <= applied
        for ticket, pending in list(self.pending.items()):
            if pending.entry is not None and pending.entry.index <= applied:
                self._check_entry(ticket, pending, pending.entry)
            if is_final and (pending.is_applied or _has_taken_effect(pending, membership)):
                self.pending.pop(ticket, None)
                complete(pending.future)

    def _check_entry(self, ticket: Ticket, pending: _PendingChange, entry: EntryId) -> None:
        """Check whether the change's entry was applied, or overwritten by a later leader.

        If the index was compacted before it could be checked, the outcome is unknown.
        """
        term = self._core.state.log.term_at(entry.index)
        if term == entry.term:
            pending.is_applied = True
        elif pending.is_applied:
            return  # compacted since
        elif term is None:
            pending.entry, pending.unsure = None, True
        else:
            del self.pending[ticket]
            why = "the leader changed and the change was not made; try again"
            complete(pending.future, Rejected(why))

    def expire(self) -> None:
        """Retry membership changes that the leader did not accept or confirm; fail overdue ones."""
        retries, self._retries = self._retries, []
        now_s = self._clock.monotonic_s()
        for pending in retries:
            if pending.deadline_s > now_s:
                self._propose(pending)
            elif pending.unsure:
                pending.time_out()
            else:
                complete(pending.future, NoLeader(self._leadership.no_leader_message()))
        if not self.pending:
            return
        latency = self._leadership.latency
        late_s = now_s - latency.extra_request_s()
        for ticket in [t for t, pending in self.pending.items() if pending.deadline_s <= late_s]:
            self.pending.pop(ticket).time_out()
        overdue_s = now_s - self._options.election_timeout_s_max - latency.extra_silence_s()
        for ticket, pending in list(self.pending.items()):
            if pending.entry is None and not pending.rejection and pending.proposed_s < overdue_s:
                del self.pending[ticket]
                pending.unsure = True
                self._propose(pending)

    def close(self) -> None:
        """Fail all pending changes with ``OutcomeUnknown``, because the node is stopping."""
        why = "this node stopped before the change was complete"
        for pending in (*self.pending.values(), *self._retries):
            complete(pending.future, OutcomeUnknown(why, request_id=""))
        self.pending.clear()
        self._retries.clear()

    def replace_lost_member(self, member: NodeId, *, is_repair: bool = False) -> None:
        """On the leader, propose to replace a member that has an empty disk or asks for a repair.

        A voter's repair waits for a future voter that is catching up, unless that has gone silent.
        """
        if not self._leadership.is_leader or not self._may_propose_for(member):
            return
        what = "a quarantined member" if is_repair else "a member with an empty disk"

        def failed(why: object) -> None:
            _log.warning("cannot replace %s yet", what, extra={"peer": member, "why": str(why)})

        membership, followers = self._core.membership, self._core.state.progress
        repairs_voter = is_repair and member in membership.voters
        for learner in membership.learners_to_promote if repairs_voter else ():
            if followers[learner].silent_ticks * self._options.tick_s < _SILENCE_S_MAX:
                failed(f"voters are repaired one at a time, and {learner} has not caught up")
                return
        _log.warning("replacing %s", what, extra={"peer": member})
        self._propose_internally(Replace(member), member, f"replaced {what} with a learner", failed)

    def add_replica(self, address: str) -> None:
        """Propose to add the read replica at ``address``, which has asked to join."""
        if self._replicas.is_new(address):
            _log.info("a read replica asked to be added", extra={"peer": address})
        is_long = self._replicas.is_long(address)

        def failed(error: BaseException) -> None:
            # Usually another node has just added the replica, so log only lasting failures.
            if is_long and self._core.membership.at_address(address) is None:
                self._replicas.restart(address)
                extra = {"peer": address, "why": str(error)}
                _log.warning("cannot add a read replica", extra=extra)

        if self._leadership.leader is not None and self._may_propose_for(address):
            done = "a read replica was added"
            self._propose_internally(AddLearner(address), address, done, failed)

    def _may_propose_for(self, peer: str) -> bool:
        """Allow one automatic membership change per peer and election timeout, and count it."""
        now_s = self._clock.monotonic_s()
        self._asked = {member: at_s for member, at_s in self._asked.items() if at_s > now_s}
        if peer in self._asked:
            return False
        self._asked[peer] = now_s + self._options.election_timeout_s_max
        return True

    def _propose_internally(
        self, change: Change, peer: str, done: str, failed: Callable[[BaseException], None]
    ) -> None:
        """Propose a change of the node's own. Log ``done``, or call ``failed`` with the error."""

        def log_result(future: Future[None]) -> None:
            error = None if future.cancelled() else future.exception()
            if error is None:
                _log.info(done, extra={"peer": peer})
            else:
                failed(error)

        self._start(change).add_done_callback(log_result)


def _has_taken_effect(pending: _PendingChange, membership: Membership) -> bool:
    """Return whether ``membership`` reflects a change whose earlier attempt got no response."""
    if not pending.unsure:
        return False
    match pending.change:
        case AddLearner(address):
            return membership.at_address(address) is not None
        case Promote(node):
            return node in membership.voters
        case Remove(node) | Replace(node):
            return node not in membership.members
        case Move(node, address):
            return membership.peer_address(node) == address


# --- Leadership transfer --------------------------------------------------------------


class LeadershipTransfer:
    """Starts a leadership transfer (§3.10), and waits for the new leader.

    One transfer can be pending at a time. The driver must call ``settle`` after each step.
    """

    def __init__(self, context: NodeContext) -> None:
        self._wake = context.wake
        self._core = context.core
        self._clock = context.clock
        self._leadership = context.leadership
        self._timeout_s = 2 * context.options.election_timeout_s_max
        self._from: NodeId | None = None
        self._target: NodeId | None = None  # None lets the leader choose
        self._deadline_s = 0.0
        self.waiting: Future[None] | None = None

    def start(self, target: NodeId | None) -> Future[None]:
        """Start a transfer to ``target``, or to any voter if it is None. Return its future.

        Raises ``NoLeader`` or ``Conflict`` if the transfer cannot start. The future fails with
        ``Rejected`` if it times out or a different node becomes the leader.
        """
        leader = self._leadership.leader
        if leader is None:
            raise NoLeader(self._leadership.no_leader_message())
        if self.waiting is not None:
            raise Conflict("a leadership transfer is already in progress; wait until it completes")
        if target == leader:
            raise Conflict(f"{target} is already the leader")
        reason = self._core.transfer(target)
        if reason:
            raise Conflict(reason)
        self._from, self._target = leader, target
        self._deadline_s = self._clock.monotonic_s() + self._timeout_s
        self.waiting = asyncio.get_running_loop().create_future()
        self._wake()
        return self.waiting

    def settle(self) -> None:
        """Resolve the transfer's future if the leader has changed or the transfer has failed."""
        if self.waiting is None:
            return
        leader, state, latency = self._leadership.leader, self._core.state, self._leadership.latency
        deadline_s = self._deadline_s + latency.extra_request_s() + 3 * latency.extra_election_s()
        if leader is not None and leader != self._from:
            # A follower is not notified when the leader rejects its request in favour of a transfer
            # that is already in progress, so the new leader may be another one.
            why = (
                f"{leader} became the leader, not {self._target}: another transfer or an election "
                "came first. Try again if necessary"
            )
            self._end(None if self._target in (None, leader) else Rejected(why))
        elif leader == state.node and state.transfer is None:
            why = "the leadership transfer failed; try again, or choose another voter"
            self._end(Rejected(why))
        elif state.transfer is None and self._clock.monotonic_s() >= deadline_s:
            why = f"{self._from} is still the leader: the transfer timed out"
            self._end(Rejected(f"{why}. Check which members are active, and try again"))

    def close(self) -> None:
        """Fail a pending transfer, because the node is stopping."""
        self._end(Stopped("this node is stopping; try another node"))

    def _end(self, error: Exception | None) -> None:
        waiting, self.waiting = self.waiting, None
        if waiting is not None:
            complete(waiting, error)


# --- Removals -------------------------------------------------------------------------


class Removals:
    """Removes members, and takes broken links into account when the leader is removed.

    The remaining voters may be unable to elect a leader, or the leader may be unable to commit its
    own removal, although that would dispose of the broken link. In both cases the answer is a
    successor that is linked to a majority of the old and of the new voters. It takes over first.
    """

    def __init__(
        self,
        context: NodeContext,
        links: Links,
        changes: MembershipChanges,
        handover: LeadershipTransfer,
    ) -> None:
        self._context = context
        self._links = links
        self._changes = changes
        self._handover = handover

    async def remove(self, change: Remove) -> None:
        """Remove a member. Raises the errors of :meth:`MembershipChanges.change`."""
        connectivity = self._links.connectivity()
        if change.node == connectivity.leader and connectivity.broken:
            await self._handover.start(self._successor(change.node, connectivity))
            await self._change_once_caught_up(change)
        else:
            await self._changes.change(change)

    def _successor(self, leader: NodeId, connectivity: Connectivity) -> NodeId:
        voters, name_of = connectivity.membership.voters, self._context.name_of
        remaining = [voter for voter in voters if voter != leader]
        own = self._context.options.member
        successor = connectivity.graph.successor(leader, (voters, remaining), near=own)
        if successor is None:
            broken = "; ".join(
                f"{name_of(source)} cannot connect to {name_of(target)}"
                for source, target in connectivity.broken
            )
            raise Conflict(
                f"without {name_of(leader)}, the other voters could not elect a leader: {broken}. "
                "Repair the link, or remove a voter at either end of it"
            )
        return successor

    async def _change_once_caught_up(self, change: Remove) -> None:
        """Retry while the new leader rejects the change, as a voter that was cut off catches up."""
        options, clock = self._context.options, self._context.clock
        deadline_s = clock.monotonic_s() + options.request_timeout_s
        while True:
            try:
                return await self._changes.change(change)
            except Conflict:
                if clock.monotonic_s() >= deadline_s:
                    raise
            await asyncio.sleep(options.heartbeat_ticks * options.tick_s)
