"""Linearizable reads on their way: batch, prove leadership, wait, read (thesis §6.4).

One batch at a time asks for a read index; reads that arrive meanwhile form the
next, which may wait a moment for more (:mod:`kvorum.node.linearizable`). A batch without
an answer asks again under a fresh ticket. The answer to any of its attempts will do,
since all its reads arrived before the first; an answer to an earlier batch, or to a
former start of this node, can never serve a later read.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterator
from typing import Any, Final, Protocol

from kvorum.errors import NoLeader, Overloaded, Stopped
from kvorum.node.context import NodeContext
from kvorum.node.types import Waiter
from kvorum.raft.messages import ReadState
from kvorum.raft.types import Index, Ticket

# --- round_pause:
# Whether the next round for reads waits a moment for more of them.
#
# A round costs the same for one read as for sixty. Clients that ask again when they are answered
# come back together, within a fraction of a round: the first of them would set out alone, and the
# others wait for the round after it. So after reads were answered together, the next round waits
# until most of as many are there, or enough to share its cost, but never longer than ``WAIT_S``.
# Where not even half of them came, twice as many rounds as the last time do not wait at all. A
# client that is alone never waits.

WAIT_S: Final = 0.001
"""About what a round takes, and the least that the event loop's timers can measure."""
STRAGGLERS: Final = 8
"""One in so many is not waited for."""
ENOUGH: Final = 256
"""So many share a round well: more would wait longer than they save."""
SKIPPED_MAX: Final = 128
"""Rounds in a row that do not wait, after rounds that waited and got too few reads."""


class Timer(Protocol):
    def cancel(self) -> None: ...


CallLater = Callable[[float, Callable[[], None]], Timer]
"""Calls a function so many seconds later, unless the timer is cancelled."""


class ReadBatchDelay:
    def __init__(self, call_later: CallLater, wake: Callable[[], None]) -> None:
        """``wake`` lets a round begin; called here when too few came in time."""
        self.wake = wake
        self._call_later = call_later
        self._needed = 0
        self._arrived = 0  # so far, while the next round waits
        self._timer: Timer | None = None
        self._skipped = 1  # rounds, the last time that too few came
        self._to_skip = 0

    def on_responses(self, count: int, waiting: int) -> None:
        """``count`` reads were answered together, and ``waiting`` others had come meanwhile."""
        if self._to_skip:
            self._to_skip -= 1
            return
        needed = min(waiting + count - count // STRAGGLERS, ENOUGH)
        if needed < 2 or self._timer is not None:
            return
        self._needed, self._arrived = needed, waiting
        self._timer = self._call_later(WAIT_S, self._on_timeout)

    def on_read(self, waiting: int) -> bool:
        """Whether the last of ``waiting`` reads to come is the one to begin a round for."""
        return self.is_ready(waiting) if self._needed else waiting == 1

    def is_ready(self, waiting: int) -> bool:
        """Whether ``waiting`` reads are enough for a round now."""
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


# --- long_counts:
# Counts of keys at former revisions that take several steps.

LONG_COUNTS_MAX = 256
"""Together: some seconds with a usual history."""


class LongCounts:
    """Of one node. Only one of them takes a step a turn."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._waiting = 0

    async def finish(self, steps: Iterator[int | None]) -> int:
        """The number, which the last step gives. Raises ``Overloaded``."""
        if self._waiting >= LONG_COUNTS_MAX:
            raise Overloaded(
                f"{LONG_COUNTS_MAX} counts of keys at former revisions are waiting on this node; "
                "try again shortly, or count at a newer revision"
            )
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


# --- linearizable

SERVED_WEIGHT_MAX = 2048
"""Reads served in one turn: 2048 of one key, or one or two long pages."""
PENDING_WEIGHT_FACTOR = 8
"""What all waiting reads may weigh, as a multiple of how many may wait."""


class Read(Protocol):
    """Something to be read once this node has applied everything acknowledged so far.

    ``weight`` is what serving it costs, see :mod:`kvorum.node.access`.
    """

    weight: int

    @property
    def waiter(self) -> Waiter[Any]:
        """Who gets it; only whether that is done matters here."""
        ...

    def serve(self) -> None:
        """The state machine is recent enough: give the waiter what it wants."""
        ...


class _Batch:
    __slots__ = ("deadline_s", "reads")

    def __init__(self, deadline_s: float) -> None:
        self.deadline_s = deadline_s  # of its oldest read
        self.reads: deque[Read] = deque()


class LinearizableReads:
    def __init__(self, context: NodeContext, batch_delay: ReadBatchDelay) -> None:
        self._metrics = context.metrics.raft
        self._options = context.options
        self._clock = context.clock
        self._leadership = context.leadership
        self._traces = None if context.tracing is None else context.tracing.reads
        self._batch_delay = batch_delay
        self._wake = batch_delay.wake
        self._next: _Batch | None = None
        self._in_flight: _Batch | None = None
        self._has_round_ended = False  # a round, and whether the next one goes is to be seen
        self._ticket: Ticket | None = None  # of the present attempt
        self._sent_s = 0.0  # the present attempt
        self._first_sent_s = 0.0  # the first one of the batch
        self._was_rejected = False
        self._retry_s = 2 * context.options.heartbeat_ticks * context.options.tick_s
        self._confirmed: deque[tuple[Index, _Batch]] = deque()
        self._first_ticket = self._last_ticket = (
            context.options.incarnation
        )  # of the batch that asks
        self._is_closed = False
        self.pending = 0
        self._pending_weight = 0
        self.long_counts = LongCounts()

    def submit(self, read: Read) -> None:
        """Raises :class:`Rejected` at once if it is pointless to wait."""
        if self._is_closed:
            raise Stopped("this node is stopping; ask another one")
        if self._leadership.is_leaderless():
            self._metrics.reads_failed("no_leader")
            raise NoLeader(self._leadership.no_leader_message())
        if self.pending >= self._options.pending_reads_max:
            self._metrics.reads_failed("overloaded")
            raise Overloaded(
                f"{self.pending} reads are waiting on this node (PENDING_READS_MAX); "
                "try again shortly"
            )
        self._pending_weight += read.weight
        if self._pending_weight > PENDING_WEIGHT_FACTOR * self._options.pending_reads_max:
            self._check_weight(read.weight)
        if self._next is None:
            deadline_s = self._clock.monotonic_s() + self._options.request_timeout_s
            self._next = _Batch(deadline_s)
        self._next.reads.append(read)
        self.pending += 1
        if self._in_flight is None and self._batch_delay.on_read(len(self._next.reads)):
            self._wake()
        if self._traces is not None:
            self._traces.submitted(read.waiter)

    def _check_weight(self, weight: int) -> None:
        """One read alone is never too heavy."""
        if self.pending:
            self._pending_weight -= weight
            self._metrics.reads_failed("overloaded")
            raise Overloaded(
                f"{self.pending} reads are waiting on this node, among them long ranges "
                "(PENDING_READS_MAX); try again shortly, or ask for shorter pages"
            )

    def _is_next_ready(self) -> bool:
        """Whether the batch that is forming should ask now."""
        if self._in_flight is not None or self._next is None:
            return False
        return self._batch_delay.is_ready(len(self._next.reads))

    def take_ticket(self) -> Ticket | None:
        """The ticket to ask the core under now, or None: nothing to ask."""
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
        """An attempt was answered; an answer to an earlier batch means nothing."""
        if self._in_flight is None or not self._first_ticket <= state.ticket <= self._last_ticket:
            return
        if state.index is None:
            self._was_rejected = True  # it does not lead (any more): the next tick asks again
            return
        self._confirmed.append((state.index, self._in_flight))
        self._in_flight, self._has_round_ended = None, True
        if self._traces is not None:
            self._traces.confirmed(state.index)
        took_s = self._clock.monotonic_s() - self._first_sent_s
        self._metrics.read_index_batch(took_s)
        if took_s > self._leadership.latency.normal_s_max:
            self._leadership.latency.requests.add(took_s)

    def serve(self, applied: Index) -> None:
        """Answer confirmed batches that the state machine has caught up with, in order.

        What costs too much for one turn is left for the next: the state is then even newer.
        """
        before = self.pending
        if not self._serve(applied):
            self._wake()
        if self.pending < before and self._in_flight is None:  # else they gather while it asks
            waiting = len(self._next.reads) if self._next else 0
            self._batch_delay.on_responses(before - self.pending, waiting)
        if self._has_round_ended:
            self._has_round_ended = False
            if self._is_next_ready():
                self._wake()

    def _serve(self, applied: Index) -> bool:
        """Whether all that may be answered by now is."""
        confirmed, weight = self._confirmed, 0
        while confirmed and confirmed[0][0] <= applied:
            reads = confirmed[0][1].reads
            while reads:
                if weight >= SERVED_WEIGHT_MAX:
                    return False
                read = reads.popleft()
                self.pending -= 1
                self._pending_weight -= read.weight
                if not read.waiter.done():
                    weight += read.weight
                    read.serve()
            confirmed.popleft()
        return True

    def expire(self) -> None:
        """Repeat an attempt without answer, give up on batches that waited too long."""
        now_s = self._clock.monotonic_s()
        if self._was_rejected or now_s - self._sent_s >= self._retry_s:
            self._ticket, self._was_rejected = None, False
        if not self.pending:
            return
        leadership = self._leadership
        is_hopeless = leadership.is_leaderless() or leadership.is_mute()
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
            self.pending -= 1
            self._pending_weight -= read.weight
            if not read.waiter.done():
                self._metrics.reads_failed("no_leader")
                read.waiter.set_exception(NoLeader(self._leadership.no_leader_message()))

    def close(self) -> None:
        """The node stops, or stops serving: nobody may be left waiting, or begin to."""
        self._is_closed = True
        for batch in (self._in_flight, self._next, *(batch for _, batch in self._confirmed)):
            self._fail(batch)
        self._in_flight = self._next = None
        self._confirmed.clear()

    def reopen(self) -> None:
        """The node serves again."""
        self._is_closed = False
