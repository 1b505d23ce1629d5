"""The driver, which feeds the Raft core and carries out its ``Ready`` output.

The core does no I/O. The driver plays the role of the ``Ready`` loop in etcd's ``raftNode``. It is
not a coroutine: the ``Scheduler`` calls the synchronous ``Driver._step`` when a component has work,
when a log write completes, or when a tick is due. A step does only the work that is pending:

1. Finish the log write that completed. This releases the votes and acknowledgements that depend on
   it (thesis §3.8).
2. Install or register snapshots, and pass received messages to the core.
3. Tick, and once per heartbeat run the components' periodic work. Messages come first, so that a
   stalled event loop does not look like a silent leader.
4. Propose the queued writes, and request a read index for the queued reads.
5. Process ``Ready``: send messages, apply committed entries and serve reads.
6. Start the next log write. It overlaps with replication (§10.2.1).

At most one log write is in flight. Steps continue meanwhile, and new writes accumulate for the next
batch. This is group commit without a timer, so a write to an idle node starts at once. With many
writers, the batches of all nodes also share :mod:`.rounds`. Any exception stops the node, which
recovers from its disk on restart.
"""

import asyncio
import logging
from asyncio import Future, TimerHandle
from collections.abc import Sequence
from functools import partial
from math import inf
from typing import Final, Protocol

import msgspec

from kvorum.errors import StateDamaged
from kvorum.mvcc.commands import Stamp, decode_batch, encode_batch, stamped
from kvorum.mvcc.format_level import decode_level, encode_level
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.applier import Applier, LogMemory
from kvorum.node.consensus.connectivity import LINKS_NOTE_START, Links
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.empty_directories import EmptyDirectories
from kvorum.node.consensus.latency import LatencyMonitor, StallDetector
from kvorum.node.consensus.linearizable import LinearizableReads, ReadBatchDelay
from kvorum.node.consensus.log_time import (
    INTERNAL_TICKET,
    EmptyBatches,
    LeaseGrace,
    LogTime,
    Stamps,
)
from kvorum.node.consensus.membership import LeadershipTransfer, MembershipChanges, Removals
from kvorum.node.consensus.monitoring import (
    NodeObserver,
    WaitTimes,
    node_sample,
    replication_sample,
)
from kvorum.node.consensus.proposals import SMALL_BATCH_BYTES, Admission, Proposals
from kvorum.node.consensus.rounds import Rounds
from kvorum.node.consensus.scheduler import BatchDelay, PeriodicSchedule, Scheduler, Ticker
from kvorum.node.consensus.snapshots import (
    Backups,
    SnapshotReceiver,
    SnapshotSender,
    SnapshotTaker,
    StateLock,
)
from kvorum.node.restrictions import Cause
from kvorum.raft.core import quiet_ticks
from kvorum.raft.membership import Membership
from kvorum.raft.messages import (
    AppendEntries,
    AppendResponse,
    Event,
    EventKind,
    InstallSnapshot,
    Message,
    Propose,
    ProposeResponse,
    ReadIndex,
    ReadIndexResponse,
    Ready,
    RequestVote,
    Save,
    Snapshot,
    StateHash,
    StatusNote,
    VoteResponse,
)
from kvorum.raft.types import EntryKind, Index, NodeId, Role, Term

_log = logging.getLogger("kvorum.node")


_SLOW_BATCH_TICKS: Final = 4
"""How long writes wait for others while commits are slow, when a missed batch costs a sync."""

_NOTICE_DELAY_TICKS: Final = 0.1
"""How long the leader waits for an append to carry a new commit index, before it sends a notice.

A client that writes again at once thus causes no additional messages.
"""
_TIMER_RESOLUTION_S: Final = 0.001

_FOR_THE_CORE: Final = frozenset((ProposeResponse, ReadIndex, ReadIndexResponse))
"""Frequent messages that no other component needs to see."""


class Subscribers(Protocol):
    """The events that the driver reports to higher subpackages, once it runs."""

    def on_tick(self) -> None:
        """Run periodic work. The interval varies between one tick and one heartbeat."""
        ...

    def is_starting(self) -> bool:
        """Return whether clients still wait for a start-up step that periodic work takes."""
        ...

    def on_elected(self) -> None:
        """Propose what must precede the writes that have waited for this node's election."""
        ...

    def on_role_changed(self, event: Event) -> None:
        """Note this node's role after a Raft event, which may not have changed it."""
        ...

    def on_members_changed(self, members: Sequence[NodeId]) -> None: ...

    def on_state_hash(self, message: StateHash) -> None: ...

    def on_status_note(self, message: StatusNote) -> None: ...

    def on_memory_damaged(self, damage: StateDamaged) -> None: ...


class Driver:
    """Connects the Raft core to the log, the network, the state machine and pending requests.

    It builds the components of this subpackage. Its public attributes are for the higher ones.
    """

    def __init__(
        self,
        context: NodeContext,
        scheduler: Scheduler,
        subscribers: Subscribers,
        admission: Admission,
    ) -> None:
        self._options = context.options
        self._core = context.core
        self._state = context.core.state
        self._machine = context.machine
        self._clock = context.clock
        self._log = context.log
        self._snapshots = context.snapshots
        self._peers = context.peers
        self._leadership = context.leadership
        self._restrictions = context.restrictions
        self._metrics = context.metrics.raft
        self._tracing = context.tracing
        self._scheduler = scheduler
        self._subscribers = subscribers
        self._build_health(context)
        self._build_requests(context, admission)
        self._build_snapshots(context)
        self._ticker = Ticker(context.clock, self._options.tick_s, self._options.heartbeat_ticks)
        self._periodic = PeriodicSchedule(self._options.heartbeat_ticks)
        self._periodic_leader: NodeId | None = None  # as the periodic work last saw it
        self._is_starting = True
        self._registered = set(context.machine.members)
        self._restores = context.machine.restore_history  # It registers the initial members.
        self._loop = asyncio.get_running_loop()
        self._inbox: list[Message] = []
        self._saving: Save | None = None
        self._written: Future[None] | None = None  # completes when _saving is durable
        self._ticks_since_batch = 0  # or since the last log write started
        self._queued_ticks = 0  # how long writes have been waiting for a batch
        self._is_slow = False  # whether recent commits were slow
        self._notice_s = inf  # when to report the commit index to followers that lack it
        self._notice_timer: TimerHandle | None = None
        self._membership: Membership | None = None  # as last passed to the transport
        self._is_removed = False  # The node stops serving once the removal has been applied.
        self._loaded: tuple[Snapshot, StateMachine, Future[None]] | None = None
        self._offered: tuple[Snapshot, Index] | None = None
        self._term_and_leader: tuple[Term, NodeId | None] = (Term(0), None)
        if (newest := context.snapshots.newest) is not None:
            self._offer(newest)

    def _build_health(self, context: NodeContext) -> None:
        options, clock, metrics = context.options, context.clock, context.metrics
        self._restrictions.when_changed(self._on_restrictions_changed)
        self._monitor = LatencyMonitor(options, self._state, clock, self._leadership.latency)
        set_healthy = partial(self._restrictions.require, otherwise=Cause.DISK_STALLED)
        self.stall = StallDetector(
            options,
            clock,
            metrics.state,
            set_healthy,
            core=self._core,
            monitor=self._monitor,
            stack_since_tick=context.stack_since_tick,
        )
        self.links = Links(context, self.stall)
        self.empty_directories = EmptyDirectories(context)
        self._observer = NodeObserver(metrics.raft, context.name_of)
        self._timing = WaitTimes(context)
        metrics.replication.sample_from(lambda: replication_sample(self._state, context.name_of))
        metrics.node.sample_from(
            lambda: node_sample(
                context, self.stall, self.links, self.proposals.pending, self.reads.pending
            )
        )

    def _build_requests(self, context: NodeContext, admission: Admission) -> None:
        scheduler = self._scheduler
        self._batch_delay = delay = BatchDelay(scheduler)
        self._rounds = Rounds(context.options, self._state)
        self.proposals = Proposals(context, delay.on_write, delay.on_responses, admission)
        self.reads = LinearizableReads(
            context, ReadBatchDelay(scheduler.call_later, scheduler.wake)
        )
        self.membership_changes = MembershipChanges(context)
        self.handover = LeadershipTransfer(context)
        self.removals = Removals(context, self.links, self.membership_changes, self.handover)
        self.log_time = LogTime(context.clock, self._owns_log_time)
        self.log_time.observe(context.machine.time_ms)
        self.stamps = Stamps(context, self.log_time)
        self._lease_grace = LeaseGrace(context, self.log_time)
        self._empty_batches = EmptyBatches(context, stamps=self.stamps)
        self.applier = Applier(context, self.proposals, self.log_time)

    def _build_snapshots(self, context: NodeContext) -> None:
        damaged = self._subscribers.on_memory_damaged
        self.state_lock = lock = StateLock()
        self.taker = SnapshotTaker(context, taken=self._on_taken, damaged=damaged, state_lock=lock)
        self.backups = Backups(context, damaged=damaged, state_lock=lock)
        self._receiver = SnapshotReceiver(context, install=self.install, state_lock=lock)
        self._sender = SnapshotSender(context, request_snapshot=self.taker.request_snapshot)
        self._log_memory = LogMemory(context)
        self.applier.add_listeners(self.taker, self._empty_batches)

    def deliver(self, messages: Sequence[Message]) -> None:
        """Queue messages for the next step. Any beyond the limit are dropped; Raft resends them."""
        if self._restrictions.is_quarantined:
            return
        if self._tracing is not None:
            self._tracing.delivered(messages)
        room = self._options.inbox_max - len(self._inbox)
        self._inbox += messages[:room]
        self._scheduler.wake()
        if len(messages) > room:
            self._metrics.inbox_dropped.inc(len(messages) - room)

    def discard_messages(self, sender: NodeId) -> None:
        """Drop the queued messages from ``sender``."""
        self._inbox = [message for message in self._inbox if message.sender != sender]

    def _on_restrictions_changed(self) -> None:
        self._core.set_eligible(self._restrictions.may_lead)
        if self._restrictions.is_quarantined:  # It neither votes nor acknowledges.
            self._inbox = []

    async def run(self) -> None:
        """Run the Raft loop until cancelled or until a step fails, then fail pending requests."""
        self._ticker.start()
        try:
            await self._scheduler.run(self._step, self._options.tick_s)
        finally:
            self.fail_pending_requests()

    def start_tasks(self, tasks: asyncio.TaskGroup) -> None:
        """Start the Raft loop, and the tasks that read and write snapshots."""
        tasks.create_task(self.run(), name="driver")
        tasks.create_task(self.taker.run(), name="snapshots")
        tasks.create_task(self.backups.run(), name="backups")
        tasks.create_task(self._receiver.run(), name="snapshot receiver")
        tasks.create_task(self._sender.run(), name="snapshot sender")

    def fail_pending_requests(self) -> None:
        """Fail all pending requests, and reject writes and reads until :meth:`reopen`."""
        self.proposals.close()
        self.reads.close()
        self.membership_changes.close()
        self.handover.close()

    def reopen(self) -> None:
        self.proposals.reopen()
        self.reads.reopen()

    def propose_empty_batch(self) -> None:
        """Propose an entry that only advances log time. Call this during a tick."""
        self._core.propose(INTERNAL_TICKET, encode_batch((), Stamp()))

    def propose_level(self, level: int) -> None:
        """Propose to raise the cluster's format level. Call this in a tick or ``on_elected``."""
        self._core.propose(INTERNAL_TICKET, encode_level(level), EntryKind.LEVEL)

    def install(self, snapshot: Snapshot, machine: StateMachine) -> Future[None]:
        """Install a snapshot from the leader, already loaded into ``machine``, at the next step.

        The future completes when the snapshot is installed or found to be outdated. ``machine``
        then holds the state that is no longer needed.
        """
        done: Future[None] = self._loop.create_future()
        self._loaded = (snapshot, machine, done)
        self._scheduler.wake()
        return done

    def offer(self, snapshot: Snapshot, keep_from: Index) -> None:
        """Register a durable local snapshot, and let the core drop entries before ``keep_from``.

        See thesis §5.1.
        """
        self._offered = (snapshot, keep_from)
        self._scheduler.wake()

    # --- One step ----------------------------------------------------------------------

    def _step(self) -> None:
        state, scheduler = self._state, self._scheduler
        scheduler.is_batch_in_flight = False  # Recomputed at the end of the step.
        has_ticked = self._feed_core()
        self._process(self._core.ready(committed_max=0))
        if state.log.applied < state.log.commit:
            self._apply()
        if self.reads.pending:
            self.reads.serve(self.applier.applied)
        if self.membership_changes.pending or self.handover.waiting:
            self.membership_changes.settle()
            self.handover.settle()
        if state.membership is not self._membership or self._is_removed:
            self._note_membership()
        if self._saving is not None and self._written is None:
            self._start_save(self._saving)
        scheduler.is_batch_in_flight = self._is_batch_in_flight()
        if self.proposals.writes.by_id or self.reads.pending or self._rounds.is_open:
            scheduler.idle_ticks = 1  # Requests and rounds time out on ticks.
            self._periodic.is_busy = True
        elif has_ticked or (scheduler.idle_ticks > 1 and state.leader in (None, state.node)):
            # Sleeping saves CPU when idle. One heartbeat is what the ticker can catch up on, and
            # bounds how late a lease can expire. Only a tick brings a follower's timeout closer.
            scheduler.idle_ticks = min(quiet_ticks(state), self._periodic.ticks_left)

    def _feed_core(self) -> bool:
        """Pass all pending input to the core, and return whether that included a tick."""
        if self._written is not None and self._written.done():
            self._finish_save(self._written)
        if self._loaded is not None or self._offered is not None:
            self._process_snapshots()
        forwarded = self._step_messages() if self._inbox else ()
        now_s = self._clock.monotonic_s()
        self._rounds.update(now_s)
        if self._rounds.is_open:
            self._inbox += forwarded
        else:
            for proposal in forwarded:
                self._step_proposal(proposal)
        if now_s >= self._notice_s:
            self._notice_s = inf
            self._core.announce_commit()
        is_tick_due = now_s >= self._ticker.next_s
        if is_tick_due:
            self._tick()
        if (self._state.term, self._state.leader) != self._term_and_leader:
            self._note_leadership()
        leadership = self._leadership
        if leadership.leader is not None and (
            self.proposals.queue
            or self.reads.pending
            or self._empty_batches.is_due
            or leadership.freshness.needs_confirmation
        ):
            self._propose()
        if self._rounds.commands:
            self._start_round(now_s)
        return is_tick_due

    def _start_round(self, now_s: float) -> None:
        self._rounds.start(now_s)
        if self._rounds.is_open:
            self._metrics.shared_rounds.inc()

    def _is_batch_in_flight(self) -> bool:
        """Return whether new writes must wait for the previous batch to be synced or accepted.

        A leader waits for an open round and its own disk, and a follower for the leader's receipt.
        During a slow write a leader still proposes once per heartbeat interval. Followers can then
        store and commit those entries without waiting for the leader's disk. A distant follower
        forwards small writes at the same rate.
        """
        is_overdue = self._ticks_since_batch > self._options.heartbeat_ticks
        if self._leadership.is_leader:
            if self._rounds.commands:  # Forwarded batches must not starve the leader's own.
                return False
            if self._rounds.is_open:
                return True
            return self._saving is not None and not (is_overdue and self._state.voting_peers)
        return bool(self.proposals.sent) and not (
            is_overdue and self._is_slow and self.proposals.writes.size_bytes < SMALL_BATCH_BYTES
        )

    def _step_messages(self) -> Sequence[Propose]:
        """Handle the queued messages, except for the forwarded batches, which are returned."""
        messages, self._inbox = self._inbox, []
        state, core = self._state, self._core
        forwarded: list[Propose] = []
        for message in messages:
            match message:
                case _ if type(message) in _FOR_THE_CORE:  # Faster than failing each pattern.
                    core.step(message)
                    self._periodic.is_busy = True
                case AppendResponse():
                    core.step(message)
                    self._timing.on_append_response(message)
                case AppendEntries() | InstallSnapshot() if message.term >= state.term:
                    self._leadership.on_leader_message(message.term)
                    core.step(message)
                    if type(message) is AppendEntries:
                        highest = max(message.commit, message.durable)
                        freshness = self._leadership.freshness
                        freshness.on_leader_commit(state.log, highest, message.term)
                case Propose(kind=EntryKind.COMMANDS):
                    forwarded.append(message)
                case StateHash():
                    self._subscribers.on_state_hash(message)
                case StatusNote():
                    self._on_status_note(message)
                case RequestVote() | VoteResponse():
                    self._monitor.received(message)
                    core.step(message)
                case _:
                    core.step(message)
        return forwarded

    def _on_status_note(self, note: StatusNote) -> None:
        if note.report.startswith(LINKS_NOTE_START):
            self.links.on_status_note(note)
        else:
            self._subscribers.on_status_note(note)

    def _step_proposal(self, proposal: Propose) -> None:
        """Validate a follower's forwarded writes, set the leader's time on them and propose them.

        The time and retention limits in the log are always the leader's. A batch that this release
        cannot decode is rejected, because in the log it would stop every node that applies it.
        """
        try:
            _, commands = decode_batch(proposal.data)
        except ValueError as error:
            _log.error(
                "rejected a forwarded batch that this release cannot decode",
                extra={"peer": proposal.sender, "why": str(error)},
            )
            to, sender, term = proposal.sender, proposal.to, self._state.term
            reply = ProposeResponse(
                to=to, sender=sender, term=term, ticket=proposal.ticket, entry=None
            )
            self._peers.send((reply,))
            return
        if not self._leadership.is_leader and self._state.role is Role.LEADER:
            self._note_leadership()  # It was elected earlier in this step.
        data = stamped(proposal.data, self.stamps.now())
        self._core.step(msgspec.structs.replace(proposal, data=data))
        self._rounds.commands += len(commands)

    def _tick(self) -> None:
        state, due = self._state, self._ticker.take_due(self._scheduler.idle_ticks)
        self._ticks_since_batch += due
        for _ in range(due):
            self._core.tick()
        if state.role is Role.LEADER and state.heartbeat_elapsed < due:
            self._probe_freshness()  # Shares the round trip of the heartbeat that is due.
        self._queued_ticks = self._queued_ticks + 1 if self.proposals.queue else 0
        self.proposals.expire()
        self.reads.expire()
        self._measure_delays()
        self._empty_batches.tick()  # A heartbeat interval can be longer than a lease's TTL.
        has_same_leader = state.leader is not None and state.leader == self._periodic_leader
        if self._periodic.take_due(due, may_skip=has_same_leader and not self._is_starting):
            self._run_periodic_work()

    def _measure_delays(self) -> None:
        """Time the event loop, the disk and the peers, and adapt timeouts and log time to them.

        This needs every tick: an election timeout can be as short as two heartbeats, so samples
        that are a heartbeat apart would make a healthy cluster look slow.
        """
        monitor = self._monitor
        self.stall.tick(self._ticker.late_s)
        monitor.tick(self.stall.writing_s())
        self._lease_grace.tick(latency_s=monitor.commit_s, waiting_s=monitor.commit_wait_s)
        self._leadership.check_connection()
        self._is_slow = monitor.is_slow()

    def _run_periodic_work(self) -> None:
        self.membership_changes.expire()
        self._sender.tick()
        self._log_memory.tick()
        self._save_registrations()
        self.links.publish()
        self._subscribers.on_tick()
        self._periodic_leader = self._leadership.leader
        if self._is_starting:
            self._is_starting = self._subscribers.is_starting()

    def _save_registrations(self) -> None:
        """Store that new registrations are committed, or a restart would make their voters late."""
        machine = self._machine
        if (
            machine.members.keys() != self._registered
            or machine.restore_history is not self._restores
        ):
            self._registered = set(machine.members)
            self._restores = machine.restore_history
            self._core.save_commit()

    def _probe_freshness(self) -> None:
        """Request a read index to measure how stale this node is (:mod:`.leader`)."""
        ticket = self._leadership.freshness.request_confirmation()
        if ticket is not None:
            self._core.read_index(ticket)

    def _propose(self) -> None:
        """Propose the queued writes unless they must wait, and request a read index if needed."""
        if self._leadership.freshness.needs_confirmation:
            self._probe_freshness()
        has_work = self.proposals.queue or self._empty_batches.is_due
        if has_work and not (self._batch_delay.is_active or self._is_batch_in_flight()):
            self._propose_batches()
        if self.reads.pending and (ticket := self.reads.take_ticket()) is not None:
            self._core.read_index(ticket)

    def _propose_batches(self) -> None:
        if self._is_slow and self._queued_ticks < _SLOW_BATCH_TICKS and self.proposals.queue:
            return
        self._ticks_since_batch = 0
        stamp = self.stamps.now()
        batches = self.proposals.take_batches(stamp)
        for ticket, data in batches:
            self._core.propose(ticket, data)
            self._rounds.commands += len(self.proposals.sent[ticket].writes)
        if self._empty_batches.is_due:
            if not batches:  # Any batch advances log time, so an empty one is a fallback.
                self._core.propose(INTERNAL_TICKET, encode_batch((), stamp))
            self._empty_batches.proposed(self._state.log.last_index)

    def _process(self, ready: Ready) -> None:
        """Send the core's messages, and pass its other output to the components."""
        state, messages = self._state, ready.messages
        if self._tracing is not None:
            self._tracing.ready(ready, state)
        if messages:
            self._peers.send(messages)  # Overlaps with the sync (§10.2.1).
            if state.leader is None:
                self._monitor.sent(messages)
        if state.role is Role.LEADER:
            self._timing.update(messages)
            self._schedule_notice()
        self._saving = ready.save or self._saving
        for event in ready.events:
            self._observer.event(event)
            self._is_removed = self._is_removed or event.kind is EventKind.REMOVED
            self._subscribers.on_role_changed(event)
        for receipt in ready.receipts:
            self.proposals.on_receipt(receipt, self.applier.applied)
            self.membership_changes.on_receipt(receipt)
        if ready.chunks or ready.chunks_wanted:
            self._pass_on_chunks(ready)
        for read in ready.read_states:
            self.reads.on_read_state(read)
            self._leadership.freshness.on_read_state(state.log, read, state.term)

    def _schedule_notice(self) -> None:
        """Keep a timer running for as long as a follower has not been sent the commit index."""
        if not self._core.has_unannounced_commit():
            if self._notice_timer is not None:
                self._notice_timer.cancel()
                self._notice_timer, self._notice_s = None, inf
        elif self._notice_s == inf:
            delay_s = _NOTICE_DELAY_TICKS * self._options.tick_s
            self._notice_s = self._clock.monotonic_s() + delay_s
            wake_s = delay_s + _TIMER_RESOLUTION_S  # A timer can fire early.
            self._notice_timer = self._scheduler.call_later(wake_s, self._scheduler.wake)

    def _apply(self) -> None:
        """Apply committed entries for one time slice.

        A single entry is left until after the log write that is about to start, unless local
        requests are waiting. A follower thus acknowledges an entry before it applies the previous
        one, which its watches see one sync later.
        """
        log, applier = self._state.log, self.applier
        is_awaited = applier.paused or self.proposals.writes.by_id or self.reads.pending
        starts_save = self._saving is not None and self._written is None
        if starts_save and log.applied + 1 == log.commit and not is_awaited:
            return
        applier.apply_committed()
        if log.applied < log.commit:
            self._scheduler.wake()

    # --- Log and snapshots -------------------------------------------------------------

    def _on_taken(self, snapshot: Snapshot) -> None:
        """Offer a new local snapshot to the Raft core, and free the log that is no longer needed.

        The disk keeps the entries after the older of the two retained snapshots.
        """
        self._offer(snapshot)
        oldest = self._snapshots.oldest
        if oldest is not None:
            # The log remembers a failure, and the next append reports it.
            released = self._log.release(oldest.last.index)
            released.add_done_callback(lambda done: done.cancelled() or done.exception())

    def _offer(self, snapshot: Snapshot) -> None:
        self.offer(snapshot, self._log_memory.keep_from(snapshot))

    def _pass_on_chunks(self, ready: Ready) -> None:
        if ready.chunks:
            self._receiver.collect(ready.chunks[-1])
        for wanted in ready.chunks_wanted:
            self._sender.want(wanted)

    def _process_snapshots(self) -> None:
        """Install a received snapshot in the core and the state machine; register a local one."""
        if self._loaded is not None:
            (snapshot, machine, done), self._loaded = self._loaded, None
            if self._core.install(snapshot):
                self.applier.replace_state(machine)
            done.set_result(None)
        if self._offered is not None:
            (snapshot, keep_from), self._offered = self._offered, None
            self._core.offer(snapshot, keep_from)

    def _start_save(self, save: Save) -> None:
        """Start writing the entries and hard state in ``save`` to the write-ahead log.

        This comes last in a step, after the messages have been sent. Otherwise the log's thread
        would compete for the GIL and delay the messages, whose round trip takes longer than the
        sync.
        """
        for entry in save.entries:
            if entry.kind is EntryKind.LEVEL:
                # If this fails, the append below fails too and reports it.
                used = self._log.use_level(decode_level(entry.data))
                used.add_done_callback(lambda done: done.cancelled() or done.exception())
        self._written = self._log.append(save.hard_state, save.entries, save.base)
        if self._tracing is not None:
            self._tracing.saving(save.entries, self._written)
        self._ticks_since_batch = 0
        self._periodic.is_busy = True
        self.stall.write_started()
        self._written.add_done_callback(self._scheduler.step_now)

    def _finish_save(self, written: Future[None]) -> None:
        """Report a completed log write to the core. A failed write raises and is never retried."""
        save, self._saving, self._written = self._saving, None, None
        assert save is not None, "only a save is written"
        self.stall.write_ended()
        written.result()
        self._core.advance(save)  # Releases votes and acknowledgements (§3.8).

    # --- Leadership and membership -----------------------------------------------------

    def _owns_log_time(self) -> bool:
        """Return whether this node leads and has applied all entries of earlier terms."""
        state = self._state
        return (
            state.role is Role.LEADER
            and state.log.term_at(Index(self._machine.applied_index)) == state.term
        )

    def _note_leadership(self) -> None:
        state = self._state
        if state.leader != self._term_and_leader[1]:
            self._observer.leader_changed(state.term, state.leader)
        self._term_and_leader = (state.term, state.leader)
        if state.leader is not None:
            self._leadership.on_leader_known(state.term)
        self._leadership.report(state.leader)
        self.links.publish()
        if state.role is Role.LEADER:
            self._subscribers.on_elected()
        if state.leader is not None:
            self.proposals.on_new_leader()

    def _note_membership(self) -> None:
        """Pass a new membership to the transport, and stop serving once a removal is applied."""
        state = self._state
        if state.membership is not self._membership:
            self._membership = state.membership
            self._peers.set_members(state.membership_index, state.membership.members)
            self._subscribers.on_members_changed(state.membership.members)
        if self._is_removed and not self._core.has_more():
            self._restrictions.add(Cause.REMOVED, "it was removed from the cluster")
