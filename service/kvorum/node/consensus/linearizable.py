"""Linearizable reads by the ReadIndex protocol (thesis §6.4).

A read must reflect every write that was acknowledged before it began. The leader confirms its
leadership with a quorum and returns the highest index that any node can have committed. Once this
node has applied that index, the read is served from local state. Nothing is written to disk, and no
clock is trusted.

Reads share the round trip in batches, which pass through three stages:

1. The *next* batch collects arriving reads. ``ReadBatchDelay`` may hold it back briefly.
2. One batch is *in flight*. It accepts no more reads: its index may predate them.
3. *Confirmed* batches wait, in order, until their index is applied.

Each request to the leader carries a ticket. A batch that gets no response retries with a new
ticket, and accepts the response to any of its own, because all its reads arrived before the first.
Tickets only increase, and start at a random number in each process. A response meant for an earlier
batch or an earlier process therefore never serves a later read.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterator
from typing import Any, Final, Protocol

from kvorum.errors import NoLeader, Overloaded, Stopped
from kvorum.net.shared_limits import Holder, SharedLimit
from kvorum.node.access import UNRESTRICTED, Permissions, holder_of
from kvorum.node.consensus.context import NodeContext
from kvorum.node.waiters import Waiter
from kvorum.raft.messages import ReadState
from kvorum.raft.types import Index, Ticket

WAIT_S: Final = 0.001
"""The longest delay: about one round trip, and the resolution of the event loop's timers."""
STRAGGLERS: Final = 8
"""One in this many expected reads is not waited for."""
ENOUGH: Final = 256
"""A batch of this size starts at once; waiting for more would cost more than it saves."""
SKIPPED_MAX: Final = 128
"""The most consecutive rounds that skip the delay after it proved useless."""


class Timer(Protocol):
    def cancel(self) -> None: ...


type CallLater = Callable[[float, Callable[[], None]], Timer]
"""Schedules a callback after a delay in seconds."""


class ReadBatchDelay:
    """Delays the next read index round briefly while more reads are expected.

    A round costs the same for one read as for sixty. Clients that were served together tend to
    return together, within a fraction of a round. Without a delay, the first would start a round
    alone and the others would wait for the following one.

    So the next round waits, for at most ``WAIT_S``, until most of those clients are back. If fewer
    than half return, the delay is skipped for a number of rounds that doubles each time. A lone
    client never waits. ``wake`` starts the round when the delay times out.
    """

    def __init__(self, call_later: CallLater, wake: Callable[[], None]) -> None:
        self.wake = wake
        self._call_later = call_later
        self._needed = 0
        self._arrived = 0  # during the current delay
        self._timer: Timer | None = None
        self._skipped = 1  # rounds skipped after the last useless delay
        self._to_skip = 0

    def on_responses(self, count: int, waiting: int) -> None:
        """Delay the next ReadIndex round, expecting the ``count`` clients just served to return.

        ``waiting`` is the number of reads that are already queued.
        """
        if self._to_skip:
            self._to_skip -= 1
            return
        needed = min(waiting + count - count // STRAGGLERS, ENOUGH)
        if needed < 2 or self._timer is not None:
            return
        self._needed, self._arrived = needed, waiting
        self._timer = self._call_later(WAIT_S, self._on_timeout)

    def on_read(self, waiting: int) -> bool:
        """Return whether a newly queued read should wake the driver to start a ReadIndex round.

        ``waiting`` is the length of the queue, including that read.
        """
        return self.is_ready(waiting) if self._needed else waiting == 1

    def is_ready(self, waiting: int) -> bool:
        """Return whether ``waiting`` queued reads are enough to start a ReadIndex round now."""
        if waiting < self._needed:
            self._arrived = waiting
            return False
        if self._timer is not None:
            self._timer.cancel()
            self._timer, self._needed, self._skipped = None, 0, 1
        return True

    def _on_timeout(self) -> None:
        self._timer = None
        if self._arrived < self._needed // 2:
            self._to_skip = self._skipped = min(2 * self._skipped, SKIPPED_MAX)
        self._needed = 0
        self.wake()


LONG_COUNTS_MAX = 256
"""The limit of waiting counts. With a typical history, this is a few seconds of work."""


class LongCounts:
    """Runs key counts at past revisions one at a time, one step per loop iteration."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._waiting = 0
        self.shared = SharedLimit("key_counts", "waiting key counts", self._usage)

    def _usage(self) -> tuple[int, int]:
        return self._waiting, LONG_COUNTS_MAX

    async def finish(self, steps: Iterator[int | None], holder: Holder | None = None) -> int:
        """Run an incremental key count to its end, one step per loop iteration, and return it.

        Raises ``Overloaded`` if too many counts are waiting.
        """
        if self._waiting >= LONG_COUNTS_MAX:
            raise Overloaded(
                f"{LONG_COUNTS_MAX} key counts at past revisions are waiting on this node; "
                "try again shortly, or count at a newer revision"
            )
        if holder is not None:
            self.shared.check(holder)
            self.shared.add(holder)
        self._waiting += 1
        try:
            async with self._lock:
                count = None
                while count is None:
                    await asyncio.sleep(0)
                    count = next(steps)
                return count
        finally:
            self._waiting -= 1
            if holder is not None:
                self.shared.remove(holder)


SERVED_WEIGHT_MAX = 2048
"""The work served per driver step: 2048 single-key reads, or one or two large pages."""
PENDING_WEIGHT_FACTOR = 8
"""The limit on the total weight of pending reads, as a multiple of PENDING_READS_MAX."""


class Read(Protocol):
    """A read that waits until this node has applied its read index.

    ``weight`` is its estimated cost; see :mod:`kvorum.node.access`.
    """

    weight: int
    waiter: Waiter[Any]
    """The future or callback object that receives this read's result or error."""

    def serve(self) -> None:
        """Execute the read against the state machine, and complete the waiter."""
        ...


class _Batch:
    __slots__ = ("deadline_s", "reads")

    def __init__(self, deadline_s: float) -> None:
        self.deadline_s = deadline_s  # that of its oldest read
        self.reads: deque[Read] = deque()


class LinearizableReads:
    """The pending linearizable reads of this node, with their limits and timeouts."""

    def __init__(self, context: NodeContext, batch_delay: ReadBatchDelay) -> None:
        self._metrics = context.metrics.raft
        self._options = context.options
        self._clock = context.clock
        self._log = context.core.state.log
        self._leadership = context.leadership
        self._traces = None if context.tracing is None else context.tracing.reads
        self._timeline = context.timeline
        self._batch_delay = batch_delay
        self._wake = batch_delay.wake
        self._next: _Batch | None = None
        self._in_flight: _Batch | None = None
        self._has_round_ended = False  # serve() must check whether the next can start
        self._ticket: Ticket | None = None  # of the current attempt
        self._sent_s = 0.0  # when the current attempt started
        self._first_sent_s = 0.0  # when the batch's first attempt started
        self._was_rejected = False
        self._retry_s = 2 * context.options.heartbeat_ticks * context.options.tick_s
        self._confirmed: deque[tuple[ReadState, _Batch]] = deque()
        # The tickets of the batch in flight.
        self._first_ticket = self._last_ticket = context.options.incarnation
        self._is_closed = False
        self.pending = 0
        self._pending_weight = 0
        self.long_counts = LongCounts()
        self._holders: dict[Read, Holder] = {}  # of the reads that arrived above half of a limit
        self._reads_half = context.options.pending_reads_max // 2
        self._shared_reads = SharedLimit(
            "pending_reads", "pending reads (PENDING_READS_MAX)", self._reads_usage
        )
        self._shared_weight = SharedLimit(
            "pending_ranges", "units of pending ranges (PENDING_READS_MAX)", self._weight_usage
        )
        self.limits = (self._shared_reads, self._shared_weight, self.long_counts.shared)

    def _reads_usage(self) -> tuple[int, int]:
        return self.pending, self._options.pending_reads_max

    def _weight_usage(self) -> tuple[int, int]:
        return self._pending_weight, PENDING_WEIGHT_FACTOR * self._options.pending_reads_max

    def submit(self, read: Read, permissions: Permissions = UNRESTRICTED) -> None:
        """Queue a linearizable read for the next ReadIndex round.

        Raises ``Rejected`` if the node is stopping, leaderless or overloaded.
        """
        if self._is_closed:
            raise Stopped("this node is stopping; use another node")
        if self._leadership.is_leaderless():
            self._metrics.reads_failed.inc("no_leader")
            raise NoLeader(self._leadership.no_leader_message())
        if self.pending >= self._options.pending_reads_max:
            self._metrics.reads_failed.inc("overloaded")
            raise Overloaded(
                f"{self.pending} reads are waiting on this node (PENDING_READS_MAX); "
                "try again shortly"
            )
        weight = self._pending_weight + read.weight
        if self.pending and weight > PENDING_WEIGHT_FACTOR * self._options.pending_reads_max:
            self._metrics.reads_failed.inc("overloaded")
            raise Overloaded(
                f"{self.pending} reads are waiting on this node, including large ranges "
                "(PENDING_READS_MAX); try again shortly, or request shorter pages"
            )
        if self.pending >= self._reads_half or weight >= PENDING_WEIGHT_FACTOR * self._reads_half:
            self._count(read, holder_of(permissions))
        self._pending_weight = weight
        if self._next is None:
            deadline_s = self._clock.monotonic_s() + self._options.request_timeout_s
            self._next = _Batch(deadline_s)
        self._next.reads.append(read)
        self.pending += 1
        if self._in_flight is None and self._batch_delay.on_read(len(self._next.reads)):
            self._wake()
        if self._traces is not None:
            read.waiter = self._traces.submitted(read.waiter)

    def _count(self, read: Read, holder: Holder | None) -> None:
        """Count a read for its client. Raise ``Overloaded`` if the rest is reserved for others."""
        if holder is None:
            return
        self._shared_reads.check(holder)
        if read.weight > 1:
            self._shared_weight.check(holder, read.weight)
        self._holders[read] = holder
        self._shared_reads.add(holder)
        self._shared_weight.add(holder, read.weight)

    def _release(self, read: Read) -> None:
        self.pending -= 1
        self._pending_weight -= read.weight
        if self._holders and (holder := self._holders.pop(read, None)) is not None:
            self._shared_reads.remove(holder)
            self._shared_weight.remove(holder, read.weight)

    def _is_next_ready(self) -> bool:
        """Return whether the next batch of reads should request its read index now."""
        if self._in_flight is not None or self._next is None:
            return False
        return self._batch_delay.is_ready(len(self._next.reads))

    def take_ticket(self) -> Ticket | None:
        """Return the ID (ticket) of a new ReadIndex request to send, or None if none is needed."""
        if self._leadership.leader is None:
            return None
        if self._in_flight is None:
            if not self._is_next_ready():
                return None
            self._in_flight, self._next = self._next, None
            self._ticket = None
            self._first_ticket = self._last_ticket + 1
        if self._ticket is not None:
            return None
        self._last_ticket += 1
        self._ticket = Ticket(self._last_ticket)
        self._sent_s = self._clock.monotonic_s()
        is_first = self._last_ticket == self._first_ticket
        if is_first:
            self._first_sent_s = self._sent_s
        if self._traces is not None:
            self._traces.asked(self._ticket, is_new=is_first)
        return self._ticket

    def on_read_state(self, state: ReadState) -> None:
        """Handle a read index response. Responses to earlier batches are ignored."""
        if self._in_flight is None or not self._first_ticket <= state.ticket <= self._last_ticket:
            return
        if state.index is None:
            self._was_rejected = True  # The target is not the leader. Retry on the next tick.
            return
        self._confirmed.append((state, self._in_flight))
        self._in_flight, self._has_round_ended = None, True
        if self._traces is not None:
            self._traces.confirmed(state.index)
        took_s = self._clock.monotonic_s() - self._first_sent_s
        self._timeline.round_confirmed(self._first_sent_s, self._first_sent_s + took_s)
        self._metrics.read_index_batch(took_s)
        if took_s > self._leadership.latency.normal_s_max:
            self._leadership.latency.add_read(self._first_sent_s, self._first_sent_s + took_s)

    def serve(self, applied: Index) -> None:
        """Execute, in order, the pending reads whose read index ``applied`` has reached.

        Work beyond the limit of one step is left for the next. That is safe, because the state only
        gets newer.
        """
        before = self.pending
        if not self._serve(applied):
            self._wake()
        if self.pending < before and self._in_flight is None:  # A round is its own delay.
            waiting = len(self._next.reads) if self._next else 0
            self._batch_delay.on_responses(before - self.pending, waiting)
        if self._has_round_ended:
            self._has_round_ended = False
            if self._is_next_ready():
                self._wake()

    def _serve(self, applied: Index) -> bool:
        """Execute ready reads up to one step's cost limit, and return whether all are done."""
        confirmed, weight = self._confirmed, 0
        while confirmed and confirmed[0][0].is_reached(applied, self._log.term_at(applied)):
            self._leadership.freshness.has_caught_up = True
            reads = confirmed[0][1].reads
            while reads:
                if weight >= SERVED_WEIGHT_MAX:
                    return False
                read = reads.popleft()
                self._release(read)
                if not read.waiter.done():
                    weight += read.weight
                    read.serve()
            confirmed.popleft()
        return True

    def expire(self) -> None:
        """On each tick, retry an overdue ReadIndex request and fail the reads that timed out."""
        now_s = self._clock.monotonic_s()
        if self._was_rejected or now_s - self._sent_s >= self._retry_s:
            self._ticket, self._was_rejected = None, False
        if not self.pending:
            return
        leadership = self._leadership
        is_hopeless = leadership.is_leaderless() or leadership.is_leader_unreachable()
        late_s = now_s - leadership.latency.extra_request_s()

        def late(batch: _Batch | None) -> bool:
            return batch is not None and (is_hopeless or batch.deadline_s <= late_s)

        if late(self._in_flight):
            self._fail(self._in_flight)
            self._in_flight = None
        if late(self._next):
            self._fail(self._next)
            self._next = None
        while self._confirmed and late(self._confirmed[0][1]):
            self._fail(self._confirmed.popleft()[1])

    def _fail(self, batch: _Batch | None) -> None:
        for read in batch.reads if batch else ():
            self._release(read)
            if not read.waiter.done():
                self._metrics.reads_failed.inc("no_leader")
                read.waiter.set_exception(NoLeader(self._leadership.no_leader_message()))

    def close(self) -> None:
        """Fail all pending reads and reject new ones, because the node has stopped serving."""
        self._is_closed = True
        for batch in (self._in_flight, self._next, *(batch for _, batch in self._confirmed)):
            self._fail(batch)
        self._in_flight = self._next = None
        self._confirmed.clear()

    def reopen(self) -> None:
        """Accept reads again after :meth:`close`."""
        self._is_closed = False
