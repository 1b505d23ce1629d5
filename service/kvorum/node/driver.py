"""The only owner of the core: inputs in, ``Ready`` out to disk, network and applier.

One turn handles everything that is waiting: messages, then time, then requests.
The disk works beside the loop, one batch at a time; while it does, messages are
still handled, and new writes gather for the next batch (group commit without a
timer: an idle node never waits).
"""

import asyncio
import logging
from asyncio import Future, Handle, TimerHandle
from collections.abc import Callable, Sequence
from contextvars import copy_context
from typing import Final

import msgspec

from kvorum.mvcc.commands import decode_batch, encode_batch, stamped
from kvorum.mvcc.format_level import decode_level
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.applier import Applier
from kvorum.node.context import NodeContext
from kvorum.node.health import StateComparison
from kvorum.node.housekeeping import PeriodicWork
from kvorum.node.linearizable import LinearizableReads
from kvorum.node.log_time import NOBODY_WAITS, Stamps
from kvorum.node.monitoring import NodeObserver, WaitTimes
from kvorum.node.ports import Clock
from kvorum.node.proposals import SMALL_BATCH_BYTES, Proposals
from kvorum.node.snapshots import SnapshotReceiver
from kvorum.raft.core import Core, quiet_ticks
from kvorum.raft.messages import (
    AppendEntries,
    EventKind,
    InstallSnapshot,
    Message,
    Propose,
    ProposeResponse,
    Ready,
    RequestVote,
    Save,
    Snapshot,
    StateHash,
    StatusNote,
    VoteResponse,
)
from kvorum.raft.types import EntryKind, Index, NodeId, Role, Term

# --- turns:
# When the driver takes a turn: in the next iteration of the loop, once for all who ask.
#
# A turn costs about as much as some requests do. So what cannot be done before something else
# has ended asks for none: whatever ends that takes a turn itself.

Callback = Callable[[], None]


class Scheduler:
    """Make it inside the event loop that runs the driver.

    ``is_batch_in_flight`` is the driver's to set: new writes have to wait for the end of a save
    or for a leader's receipt, and gather until then. So is ``idle_ticks``: how many ticks may
    pass before the next turn if nobody asks for one.
    """

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._step: Callback | None = None
        self._ended: Future[None] = self._loop.create_future()
        self._context = copy_context()
        self._scheduled: Handle | None = None
        self._timer: TimerHandle | None = None
        self._tick_s = 0.0
        self._was_woken = False  # since before there was somebody to take it
        self.is_batch_in_flight = False
        self.idle_ticks = 1
        self._timer_ticks = 1  # for which the timer was set
        self._last_step_s = 0.0  # the last turn, by the clock of the loop

    async def run(self, step: Callback, tick_s: float) -> None:
        """Take turns, asked for or not, until cancelled; raises what one raises.

        All run in the context of whoever calls this.
        """
        self._step, self._context, self._tick_s = step, copy_context(), tick_s
        self._last_step_s = self._loop.time()
        self._start_timer()
        if self._was_woken:
            self.wake()
        try:
            await self._ended
        finally:
            self._end()

    def wake(self) -> None:
        """There is something to do."""
        if self._scheduled is not None:
            return
        if self._step is None:
            self._was_woken = True
        else:
            self._scheduled = self._loop.call_soon(self.step_now, context=self._context)

    def wake_for_writes(self) -> None:
        """There is something to propose."""
        if not self.is_batch_in_flight:
            self.wake()

    def now_s(self) -> float:
        """By the clock of the loop, which may count whole milliseconds."""
        return self._loop.time()

    def call_soon(self, callback: Callback) -> None:
        """No turn but ``step``, in the next iteration of the loop."""
        self._loop.call_soon(callback, context=self._context)

    def call_later(self, delay_s: float, callback: Callback) -> TimerHandle:
        """No turn but ``step``, which may ask for one."""
        return self._loop.call_later(delay_s, callback)

    def step_now(self) -> None:
        """The turn, now: whatever it was asked for is part of it."""
        if self._scheduled is not None:
            self._scheduled.cancel()
            self._scheduled = None
        if self._step is None or self._ended.done():
            return
        try:
            self._step()
        except Exception as error:  # noqa: BLE001 - ``run`` raises it
            self._ended.set_exception(error)
        self._last_step_s = self._loop.time()
        if self.idle_ticks < self._timer_ticks and self._timer is not None:
            self._timer.cancel()
            self._start_timer()

    def _start_timer(self) -> None:
        """For the rest that began with the last turn."""
        self._timer_ticks = self.idle_ticks
        self._timer = self._loop.call_later(self._remaining_s(), self._on_timer)

    def _remaining_s(self) -> float:
        return self._last_step_s + self.idle_ticks * self._tick_s - self._loop.time()

    def _on_timer(self) -> None:
        if self._remaining_s() >= self._tick_s:  # somebody asked for a turn meanwhile
            self._start_timer()
            return
        self._timer_ticks = 0
        self.step_now()
        if self._step is not None:
            self._start_timer()

    def _end(self) -> None:
        self._step = None
        for waiting in (self._scheduled, self._timer):
            if waiting is not None:
                waiting.cancel()
        self._scheduled = self._timer = None


# --- gathering:
# When the writes that wait leave as a batch: at once, unless more are about to come.
#
# A batch takes the leader and its followers as much work as some thirty writes do. Clients that
# were just answered often write again: they get a moment to come back, and share one batch.

QUIET_ITERATIONS: Final = 16
"""Iterations of the event loop without another write, some 50 µs in all. Each reads all sockets."""
WAIT_S_MAX: Final = 0.001
"""For the first of them; a loop that has other work takes longer for an iteration."""


class BatchDelay:
    """Asks for the driver's turns on behalf of writes."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._expected = 0  # clients that were answered and did not write again
        self._iterations_left = 0
        self._deadline_s = 0.0
        self._is_polling = False
        self.is_active = False
        """Nothing is to be proposed yet."""

    def on_responses(self, clients: int) -> None:
        """So many may write again."""
        self._expected += clients

    def on_write(self) -> None:
        """There is something to propose."""
        if self._expected:
            self._expected -= 1
        if self._scheduler.is_batch_in_flight:
            return
        if not self._expected:
            self._end()
            return
        if not self.is_active:
            self.is_active = True
            self._deadline_s = self._scheduler.now_s() + WAIT_S_MAX
        self._iterations_left = QUIET_ITERATIONS
        if not self._is_polling:
            self._is_polling = True
            self._scheduler.call_soon(self._poll)

    def _poll(self) -> None:
        """Every iteration, until nobody came for long enough."""
        self._iterations_left -= 1
        if self.is_active and self._iterations_left and self._scheduler.now_s() <= self._deadline_s:
            self._scheduler.call_soon(self._poll)
            return
        self._is_polling = False
        if self.is_active:
            self._expected = 0
            self._end()

    def _end(self) -> None:
        self.is_active = False
        self._scheduler.wake_for_writes()


# --- ticker:
# Real time into ticks.


class Ticker:
    """Counts the ticks that are due, at most ``catch_up_max`` after a pause.

    The cap keeps a stalled event loop from starting an election: messages that
    waited meanwhile must be heard before time is said to have passed.
    """

    def __init__(self, clock: Clock, tick_s: float, catch_up_max: int) -> None:
        self._clock = clock
        self._tick_s = tick_s
        self._catch_up_max = catch_up_max
        self._next_s = clock.monotonic_s() + tick_s
        self.late_s = 0.0  # by how much the last ticks came later than was meant

    def take_due(self, idle_ticks: int = 1) -> int:
        """How many ticks passed since the last call; ``idle_ticks`` were meant to."""
        late_s = self._clock.monotonic_s() - self._next_s
        if late_s < 0:
            return 0
        self.late_s = max(0.0, late_s - (idle_ticks - 1) * self._tick_s)
        due = int(late_s / self._tick_s) + 1
        self._next_s += due * self._tick_s
        return min(due, self._catch_up_max)


# --- driver

_SLOW_BATCH_TICKS = 4
"""While commits are slow, writes wait this long for others: missing a batch costs a whole sync."""

_log = logging.getLogger("kvorum.node")


class Driver:
    def __init__(
        self,
        context: NodeContext,
        *,
        applier: Applier,
        proposals: Proposals,
        reads: LinearizableReads,
        receiver: SnapshotReceiver,
        state_check: StateComparison,
        periodic: PeriodicWork,
        observer: NodeObserver,
        timing: WaitTimes,
        stamps: Stamps,
        scheduler: Scheduler,
        batch_delay: BatchDelay,
    ) -> None:
        """``scheduler`` are asked for by whoever has something for the driver."""
        self._options = context.options
        self._core = context.core
        self._log = context.log
        self._peers = context.peers
        self._applier = applier
        self._proposals = proposals
        self._reads = reads
        self._leadership = context.leadership
        self._receiver = receiver
        self._state_check = state_check
        self._periodic = periodic
        self._fence = context.fence
        self._observer = observer
        self._timing = timing
        self._stamps = stamps
        self._tracing = context.tracing
        self._scheduler = scheduler
        self._batch_delay = batch_delay
        self._ticker = Ticker(
            context.clock, context.options.tick_s, context.options.heartbeat_ticks
        )
        self._loop = asyncio.get_running_loop()
        self._inbox: list[Message] = []
        self._saving: Save | None = None
        self._written: Future[None] | None = None  # done when that is durable
        self._ticks_since_batch = 0  # or since the last save began
        self._queued_ticks = 0  # since a write was first waiting for a batch
        self._is_slow = False  # recent commits
        self._is_cut_short = False  # the last turn
        self._is_removed = False  # whoever asked for that is answered first
        self._loaded: tuple[Snapshot, StateMachine, Future[None]] | None = None
        self._offered: tuple[Snapshot, Index] | None = None
        self._term_and_leader: tuple[Term, NodeId | None] = (Term(0), None)

    def deliver(self, messages: Sequence[Message]) -> None:
        """Queue messages."""
        if self._tracing is not None:
            self._tracing.delivered(messages)
        room = self._options.inbox_max - len(self._inbox)
        self._inbox.extend(messages[:room])
        self._scheduler.wake()
        if len(messages) > room:
            self._observer.inbox_full(len(messages) - room)

    async def run(self) -> None:
        """Until cancelled. Any exception is final: Raft recovers from the disk, not from here."""
        try:
            await self._scheduler.run(self._step, self._options.tick_s)
        finally:
            self._proposals.close()
            self._reads.close()
            self._periodic.close()

    def install(self, snapshot: Snapshot, machine: StateMachine) -> "Future[None]":
        """A snapshot from the leader is loaded: take it over at the next turn.

        Done when that has happened, or the snapshot turned out to be old; whatever is not
        needed any more is then in ``machine``.
        """
        done: Future[None] = self._loop.create_future()
        self._loaded = (snapshot, machine, done)
        self._scheduler.wake()
        return done

    def offer(self, snapshot: Snapshot, keep_from: Index) -> None:
        """A snapshot of our own is durable: the log before ``keep_from`` may go (§5.1)."""
        self._offered = (snapshot, keep_from)
        self._scheduler.wake()

    # --- one turn ----------------------------------------------------------------------

    def _step(self) -> None:
        self._scheduler.is_batch_in_flight = False  # what is done in here may change that
        self._finish_save()
        self._process_snapshots()
        self._step_messages()
        is_alone = self._proposals.pending == 1 and _has_one_unapplied(self._core)
        self._is_cut_short = is_alone and not self._is_cut_short  # never twice in succession
        if self._is_cut_short:
            # Somebody waits alone: the answer leaves before the rest, which is the next turn.
            self._applier.apply_committed()
            self._scheduler.wake()
            return
        self._tick()
        self._note_leadership()
        self._propose()
        self._timing.look()
        self._process(self._core.ready(committed_max=0))
        self._periodic.note_membership()
        self._periodic.settle()
        if self._is_removed and not self._core.has_more():
            self._fence.raise_for("it was removed from the cluster")
        if self._core.has_more() and not self._defers_apply():
            self._scheduler.wake()
        if self._saving is not None and self._written is None:
            self._start_save(self._saving)
        self._scheduler.is_batch_in_flight = self._is_batch_in_flight()
        self._scheduler.idle_ticks = self._idle_ticks()

    def _is_batch_in_flight(self) -> bool:
        """Return whether new writes must wait: for the leader's disk, or for its receipt.

        During a slow write a leader still proposes once per heartbeat interval. Followers can
        then store and commit those entries without waiting for the leader's disk. A distant
        follower forwards small writes at the same rate.
        """
        is_overdue = self._ticks_since_batch > self._options.heartbeat_ticks
        if self._leadership.is_leader:
            return self._saving is not None and not (is_overdue and self._core.state.voting_peers)
        return self._proposals.awaits_receipt and not (
            is_overdue and self._is_slow and self._proposals.writes.size_bytes < SMALL_BATCH_BYTES
        )

    def _idle_ticks(self) -> int:
        """While nobody waits for anything, time passes in longer steps: that costs less.

        No more than may be made up at once; by so much leases end late at most.
        """
        if self._proposals.pending or self._reads.pending:
            return 1
        return min(quiet_ticks(self._core.state), self._options.heartbeat_ticks)

    def _step_messages(self) -> None:
        if not self._inbox:
            return
        messages, self._inbox = self._inbox, []
        step = self._core.step
        for message in messages:
            match message:
                case Propose(kind=EntryKind.COMMANDS):
                    self._step_proposal(message)
                case StateHash():
                    self._state_check.heard(message)
                case AppendEntries() | InstallSnapshot() if message.term >= self._core.state.term:
                    self._leadership.heard(message.term)
                    step(message)
                    if type(message) is AppendEntries:
                        log = self._core.state.log
                        self._leadership.freshness.heard(log, message.commit, message.term)
                case StatusNote():
                    self._periodic.reports.heard(message)
                case RequestVote() | VoteResponse():
                    self._periodic.monitor.received(message)
                    step(message)
                case _:
                    step(message)
        self._timing.heard(messages)

    def _step_proposal(self, proposal: Propose) -> None:
        """A follower's batch, under our stamp: time and retention in the log are the leader's.

        What this release cannot read must not reach the log, where it would stop every
        node that applies it.
        """
        try:
            decode_batch(proposal.data)
        except ValueError as error:
            _log.error(
                "refused a batch that this release cannot read",
                extra={"peer": proposal.sender, "why": str(error)},
            )
            self._peers.send((_rejection_of(proposal, self._core.state.term),))
            return
        data = stamped(proposal.data, self._stamps.now())
        self._core.step(msgspec.structs.replace(proposal, data=data))

    def _tick(self) -> None:
        due = self._ticker.take_due(self._scheduler.idle_ticks)
        self._ticks_since_batch += due
        for _ in range(due):
            self._core.tick()
        state = self._core.state
        if due and state.role is Role.LEADER and state.heartbeat_elapsed < due:
            self._probe_freshness()  # with a heartbeat, which is answered in any case
        if due:
            self._queued_ticks = self._queued_ticks + 1 if self._proposals.has_queued else 0
            self._proposals.expire()
            self._reads.expire()
            self._periodic.tick(self._ticker.late_s)
            self._is_slow = self._periodic.monitor.is_slow()

    def _probe_freshness(self) -> None:
        """Until when this node certainly had everything (:mod:`kvorum.node.leader`)."""
        ticket = self._leadership.freshness.ask()
        if ticket is not None:
            self._core.read_index(ticket)

    def _propose(self) -> None:
        """Hand over what is waiting, unless the last batch is not through, or more is to come."""
        if self._leadership.leader is None:
            return
        if self._leadership.freshness.is_doubtful:
            self._probe_freshness()
        if not (self._is_batch_in_flight() or self._batch_delay.is_active):
            self._propose_batches()
        ticket = self._reads.take_ticket()
        if ticket is not None:
            self._core.read_index(ticket)

    def _propose_batches(self) -> None:
        empty_batches = self._periodic.empty_batches
        if not (self._proposals.pending or empty_batches.is_due):
            return
        if self._is_slow and self._queued_ticks < _SLOW_BATCH_TICKS and self._proposals.has_queued:
            return
        self._ticks_since_batch = 0
        stamp = self._stamps.now()
        batches = self._proposals.take_batches(stamp)
        for ticket, data in batches:
            self._core.propose(ticket, data)
        if empty_batches.is_due:  # what others append brings the time along
            if not batches:
                self._core.propose(NOBODY_WAITS, encode_batch((), stamp))
            empty_batches.proposed(self._core.state.log.last_index)

    def _process(self, ready: Ready) -> None:
        if self._tracing is not None:
            self._tracing.ready(ready, self._core.state)
        if ready.messages:
            self._peers.send(ready.messages)  # overlaps the sync (§10.2.1)
            self._timing.sent(ready.messages)
            self._periodic.monitor.sent(ready.messages)
        if ready.save is not None:
            self._saving = ready.save
        for event in ready.events:
            self._observer.event(event)
            self._is_removed = self._is_removed or event.kind is EventKind.REMOVED
        for receipt in ready.receipts:
            self._proposals.on_receipt(receipt, self._applier.applied)
            self._periodic.changes.on_receipt(receipt)
        if ready.chunks:
            self._receiver.collect(ready.chunks[-1])
        for wanted in ready.chunks_wanted:
            self._periodic.sender.want(wanted)
        for read in ready.read_states:
            self._reads.on_read_state(read)
            self._leadership.freshness.answered(self._core.state.log, read, self._core.state.term)
        if self._core.has_more() and not self._defers_apply():
            self._applier.apply_committed()
        self._reads.serve(self._applier.applied)

    def _defers_apply(self) -> bool:
        """Whether the disk comes first: the end of a save takes a turn in any case.

        So a follower acknowledges a write before it applies the one before it, unless somebody
        writes or reads here. Watches hear of that one a sync later.
        """
        return (
            self._saving is not None
            and self._written is None
            and _has_one_unapplied(self._core)
            and not (self._proposals.pending or self._reads.pending)
        )

    # --- disk --------------------------------------------------------------------------

    def _process_snapshots(self) -> None:
        """The core and the state machine go over to a leader's snapshot in one step."""
        if self._loaded is not None:
            (snapshot, machine, done), self._loaded = self._loaded, None
            if self._core.install(snapshot):
                self._applier.replace_state(machine)
            done.set_result(None)
        if self._offered is not None:
            (snapshot, keep_from), self._offered = self._offered, None
            self._core.offer(snapshot, keep_from)

    def _start_save(self, save: Save) -> None:
        """At the end of a turn, when what it sends has left.

        The log's thread would contend for the interpreter with the rest of it, and delay the
        messages: the way to others and back is longer than that to the disk.
        """
        for entry in save.entries:
            if entry.kind is EntryKind.LEVEL:
                # A failure shows at once: the append fails the same way.
                used = self._log.use_level(decode_level(entry.data))
                used.add_done_callback(lambda done: done.cancelled() or done.exception())
        self._written = self._log.append(save.hard_state, save.entries, save.base)
        if self._tracing is not None:
            self._tracing.saving(save.entries, self._written)
        self._ticks_since_batch = 0
        self._periodic.stall.write_began()
        self._written.add_done_callback(lambda _: self._scheduler.step_now())

    def _finish_save(self) -> None:
        """A failed write raises here and ends the node: it is never retried."""
        save, written = self._saving, self._written
        if save is None or written is None or not written.done():
            return
        self._saving = self._written = None
        self._periodic.stall.write_ended()
        written.result()
        self._core.advance(save)  # only now do our promises leave (§3.8)
        messages = self._core.state.take_messages()
        if messages:
            if self._tracing is not None:
                self._tracing.sending(messages)
            self._peers.send(messages)
            self._periodic.monitor.sent(messages)

    # --- who leads -----------------------------------------------------------------------

    def _note_leadership(self) -> None:
        state = self._core.state
        term_and_leader = (state.term, state.leader)
        if term_and_leader == self._term_and_leader:
            return
        if state.leader != self._term_and_leader[1]:
            self._observer.leader_changed(state.term, state.leader)
        self._term_and_leader = term_and_leader
        self._leadership.report(state.leader)
        if state.leader is not None:
            self._proposals.on_new_leader()


def _has_one_unapplied(core: Core) -> bool:
    """Whether a single committed entry is to be applied."""
    log = core.state.log
    return log.applied + 1 == log.commit


def _rejection_of(proposal: Propose, term: Term) -> ProposeResponse:
    return ProposeResponse(
        to=proposal.sender, sender=proposal.to, term=term, ticket=proposal.ticket, entry=None
    )
