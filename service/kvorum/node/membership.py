"""Changes of the membership, as seen by whoever asked for them.

A change is proposed like a write, on any node. It is complete when the membership that it
led to is committed and applied here and no joint one is left (§4.3). Besides, a node
introduces itself once (so that its id and its data directory belong together for ever),
a leader replaces a member that came back with an empty disk, and read replicas that ask for it
are added.
"""

import asyncio
import logging
from asyncio import Future
from collections.abc import Callable, Hashable
from typing import Final

from msgspec import Struct, field

from kvorum.errors import Conflict, NoLeader, OutcomeUnknown, Rejected, Stopped
from kvorum.node.context import NodeContext
from kvorum.raft.membership import (
    AddLearner,
    Change,
    Membership,
    Promote,
    Remove,
    Replace,
    encode_change,
)
from kvorum.raft.messages import Receipt
from kvorum.raft.types import EntryId, EntryKind, NodeId, Ticket

# --- lasting:
# Tells what goes on for long from what is over soon, and need not bother anybody.

LONG_S: Final = 60.0
BREAK_S: Final = 30.0
"""What has not come again for so long was over."""
KEYS_MAX: Final = 100


class RecurrenceTracker:
    """Keys may come from strangers: of more than ``KEYS_MAX`` at a time it knows nothing."""

    def __init__(self, clock_s: Callable[[], float]) -> None:
        self._clock_s = clock_s
        self._times: dict[Hashable, tuple[float, float]] = {}  # the first and the last one

    def is_new(self, key: Hashable) -> bool:
        """To be asked before :meth:`is_long` notes that it came."""
        _, last_s = self._times.get(key, (0.0, float("-inf")))
        return self._clock_s() - last_s > BREAK_S

    def is_long(self, key: Hashable) -> bool:
        """``key`` comes now: whether it has come again and again for a minute."""
        now_s = self._clock_s()
        self._times = {k: times for k, times in self._times.items() if now_s - times[1] <= BREAK_S}
        first_s, _ = self._times.get(key, (now_s, now_s))
        if key in self._times or len(self._times) < KEYS_MAX:
            self._times[key] = first_s, now_s
        return now_s - first_s >= LONG_S

    def restart(self, key: Hashable) -> None:
        """It was told: to be told again after another minute."""
        if key in self._times:
            self._times[key] = self._clock_s(), self._clock_s()


# --- membership_changes

_log = logging.getLogger("kvorum.node")

_TICKET_OFFSET = 1 << 40
"""Added to the first ticket, which writes begin with too: they never make so many proposals."""


class _PendingChange(Struct, eq=False):
    """A change under way; ``entry`` is where it stands, once the receipt says so.

    ``is_applied`` once that very entry was applied here. ``unsure`` once an attempt ended
    without news: it may have been appended. Then a ``refusal`` of the next one may only mean
    that the change is made already.
    """

    change: Change
    deadline_s: float
    future: "Future[None]" = field(
        default_factory=lambda: asyncio.get_running_loop().create_future()
    )
    proposed_s: float = 0.0
    entry: EntryId | None = None
    is_applied: bool = False
    unsure: bool = False
    refusal: str = ""


class MembershipChanges:
    """The membership's changes; called by the driver once per turn and tick."""

    def __init__(self, context: NodeContext) -> None:
        self._wake = context.wake
        self._options = context.options
        self._core = context.core
        self._clock = context.clock
        self._leadership = context.leadership
        self._last_ticket = context.options.incarnation + _TICKET_OFFSET
        self._pending: dict[Ticket, _PendingChange] = {}
        self._retries: list[_PendingChange] = []  # not appended: proposed anew at the next tick
        self._replicas = RecurrenceTracker(context.clock.monotonic_s)  # that ask to be added
        self._asked: dict[str, float] = {}  # by whom or for whom; when it may be proposed again

    def change(self, change: Change) -> "Future[None]":
        """Ask for a change; raises ``Rejected`` at once without a leader.

        The future fails with ``Conflict`` (it makes no sense now), ``Rejected`` (nothing was
        changed), or ``OutcomeUnknown``.
        """
        if self._leadership.leader is None:
            raise NoLeader(self._leadership.no_leader_message())
        return self._start(change)

    def _start(self, change: Change) -> "Future[None]":
        deadline_s = self._clock.monotonic_s() + self._options.request_timeout_s
        pending = _PendingChange(change, deadline_s)
        self._propose(pending)
        return pending.future

    def _propose(self, pending: _PendingChange) -> None:
        pending.proposed_s = self._clock.monotonic_s()
        self._last_ticket += 1
        ticket = Ticket(self._last_ticket)
        self._pending[ticket] = pending
        self._core.propose(ticket, encode_change(pending.change), EntryKind.MEMBERSHIP)
        self._wake()

    def on_receipt(self, receipt: Receipt) -> None:
        """Where a change was appended, or why not; other receipts pass."""
        pending = self._pending.get(receipt.ticket)
        if pending is None:
            return
        if receipt.entry is not None:
            pending.entry = receipt.entry
            return
        if receipt.refusal and pending.unsure:
            pending.refusal = receipt.refusal
            return
        del self._pending[receipt.ticket]
        if receipt.refusal:
            _fail(pending, Conflict(receipt.refusal))
        else:
            self._retries.append(pending)  # the leader is new, or about to hand over

    def settle(self) -> None:
        """Answer those whose change is complete, or certainly lost."""
        if not self._pending:
            return
        state = self._core.state
        applied, membership = state.log.applied, state.membership
        is_final = not membership.is_joint and state.memberships.latest_index <= applied
        for ticket, pending in list(self._pending.items()):
            if pending.entry is not None and pending.entry.index <= applied:
                self._check_entry(ticket, pending, pending.entry)
            if is_final and (pending.is_applied or _has_taken_effect(pending, membership)):
                self._pending.pop(ticket, None)
                if not pending.future.done():
                    pending.future.set_result(None)

    def _check_entry(self, ticket: Ticket, pending: _PendingChange, entry: EntryId) -> None:
        """Whether this very entry was applied there; a snapshot that covers it does not tell."""
        term = self._core.state.log.term_at(entry.index)
        if term == entry.term:
            pending.is_applied = True
        elif pending.is_applied:
            return  # compacted since
        elif term is None:
            pending.entry, pending.unsure = None, True
        else:
            del self._pending[ticket]
            _fail(pending, Rejected("the leader changed before this was decided; ask again"))

    def expire(self) -> None:
        """Give up on changes that take too long; called at every tick."""
        retries, self._retries = self._retries, []
        now_s = self._clock.monotonic_s()
        for pending in retries:
            if pending.deadline_s > now_s:
                self._propose(pending)
            elif pending.unsure:
                _fail_as_unknown(pending)
            else:
                _fail(pending, NoLeader(self._leadership.no_leader_message()))
        latency = self._leadership.latency
        late_s = now_s - latency.extra_request_s()
        for ticket in [t for t, pending in self._pending.items() if pending.deadline_s <= late_s]:
            _fail_as_unknown(self._pending.pop(ticket))
        overdue_s = now_s - self._options.election_timeout_s_max - latency.extra_silence_s()
        for ticket, pending in list(self._pending.items()):
            if pending.entry is None and not pending.refusal and pending.proposed_s < overdue_s:
                del self._pending[ticket]
                pending.unsure = True
                self._propose(pending)

    def close(self) -> None:
        """The node stops: nobody may be left waiting."""
        for pending in (*self._pending.values(), *self._retries):
            _fail(
                pending,
                OutcomeUnknown("this node stopped before the change was complete", request_id=""),
            )
        self._pending.clear()
        self._retries.clear()

    def replace_lost_member(self, member: NodeId) -> None:
        """A node with an empty disk is where ``member`` was: it is replaced, if we lead."""
        if not self._leadership.is_leader or not self._may_propose_for(member):
            return
        _log.warning("a member came back with an empty disk: replacing it", extra={"peer": member})

        def failed(error: BaseException) -> None:
            _log.warning(
                "cannot replace a lost member yet", extra={"peer": member, "why": str(error)}
            )

        done = "a learner takes the place of a lost member"
        self._propose_internally(Replace(member), member, done, failed)

    def add_replica(self, address: str) -> None:
        """A read replica asks to be added: whoever it asks passes that on to the leader."""
        if self._replicas.is_new(address):
            _log.info("a read replica asked to be added", extra={"peer": address})
        is_long = self._replicas.is_long(address)

        def failed(error: BaseException) -> None:
            """Mostly because another node has passed it on, too."""
            if is_long and self._core.membership.at_address(address) is None:
                self._replicas.restart(address)
                _log.warning(
                    "a read replica is not added", extra={"peer": address, "why": str(error)}
                )

        if self._leadership.leader is not None and self._may_propose_for(address):
            done = "a read replica was added"
            self._propose_internally(AddLearner(address), address, done, failed)

    def _may_propose_for(self, peer: str) -> bool:
        """Not more than once in an election timeout; true if it is to be done now."""
        now_s = self._clock.monotonic_s()
        self._asked = {one: at_s for one, at_s in self._asked.items() if at_s > now_s}
        if peer in self._asked:
            return False
        self._asked[peer] = now_s + self._options.election_timeout_s_max
        return True

    def _propose_internally(
        self, change: Change, peer: str, done: str, failed: Callable[[BaseException], None]
    ) -> None:
        """Nobody waits for it: what became of it is logged."""

        def log_result(future: "Future[None]") -> None:
            error = None if future.cancelled() else future.exception()
            if error is None:
                _log.info(done, extra={"peer": peer})
            else:
                failed(error)

        self._start(change).add_done_callback(log_result)


def _has_taken_effect(pending: _PendingChange, membership: Membership) -> bool:
    """An attempt that we heard nothing of seems to have led to this membership."""
    if not pending.unsure:
        return False
    match pending.change:
        case AddLearner(address):
            return membership.at_address(address) is not None
        case Promote(node):
            return node in membership.voters
        case Remove(node) | Replace(node):
            return node not in membership.members


def _fail_as_unknown(pending: _PendingChange) -> None:
    """Without a word, or refused after an attempt that nothing was heard of: who knows?"""
    what = "the change of the membership was proposed, but not completed in time"
    if pending.refusal:
        what += f"; asked again, the leader says: {pending.refusal}"
    _fail(pending, OutcomeUnknown(what, request_id=""))


def _fail(pending: _PendingChange, error: Exception) -> None:
    if not pending.future.done():
        pending.future.set_exception(error)


# --- leader_handover:
# Leadership given away on purpose, and waiting until it has moved (§3.10).


class LeadershipTransfer:
    """One at a time; the driver calls ``settle`` after every turn."""

    def __init__(self, context: NodeContext) -> None:
        self._wake = context.wake
        self._core = context.core
        self._clock = context.clock
        self._leadership = context.leadership
        self._timeout_s = 2 * context.options.election_timeout_s_max
        self._from: NodeId | None = None
        self._target: NodeId | None = None  # None: whoever is best
        self._deadline_s = 0.0
        self._waiting: Future[None] | None = None

    def begin(self, target: NodeId | None) -> "Future[None]":
        """Done once ``target`` leads, None: anybody else; ``Conflict`` or ``NoLeader`` at once.

        The future fails with ``Rejected`` if leadership has not moved in time, or elsewhere.
        """
        leader = self._leadership.leader
        if leader is None:
            raise NoLeader(self._leadership.no_leader_message())
        if self._waiting is not None:
            raise Conflict("leadership is being handed over already; wait until it has moved")
        if target == leader:
            raise Conflict(f"{target} leads already")
        refusal = self._core.transfer(target)
        if refusal:
            raise Conflict(refusal)
        self._from, self._target = leader, target
        self._deadline_s = self._clock.monotonic_s() + self._timeout_s
        self._waiting = asyncio.get_running_loop().create_future()
        self._wake()
        return self._waiting

    def settle(self) -> None:
        waiting = self._waiting
        if waiting is None:
            return
        leader, state = self._leadership.leader, self._core.state
        if leader is not None and leader != self._from:
            self._end(self._not_the_target(leader))
        elif leader == state.node and state.transfer is None:
            self._end(Rejected("whoever was to take over did not; try again, or name another one"))
        elif (
            state.transfer is None
            and self._clock.monotonic_s() >= self._deadline_s + self._extra_s()
        ):
            self._end(
                Rejected(
                    f"{self._from} still leads: nobody could take over in time. "
                    "See which members are active, and try again"
                )
            )

    def _extra_s(self) -> float:
        """In a slow cluster, allow for the target to catch up and for the election."""
        latency = self._leadership.latency
        return latency.extra_request_s() + 3 * latency.extra_election_s()

    def _not_the_target(self, leader: NodeId) -> Rejected | None:
        """A follower that asks does not hear that the leader hands over to another already."""
        if self._target in (None, leader):
            return None
        return Rejected(
            f"{leader} took over, not {self._target}: another transfer or an election came first. "
            "Try again if it is still wanted"
        )

    def close(self) -> None:
        """The node stops: nobody may be left waiting."""
        if self._waiting is not None:
            self._end(Stopped("this node is stopping; ask another one"))

    def _end(self, error: Exception | None) -> None:
        waiting, self._waiting = self._waiting, None
        assert waiting is not None, "only what began ends"
        if waiting.done():
            return
        if error is None:
            waiting.set_result(None)
        else:
            waiting.set_exception(error)
