"""Writes on their way from a front end through the log to the state machine.

A command is *queued* until a batch takes it to the core; when its entry is
applied here, everyone who waits gets the outcome, found by request id. Two things
are kept apart with care. A command that was certainly not appended, or whose entry
lost its place to another leader's, is proposed again and may be refused. A command
whose leader said nothing may have been appended: it is proposed again too, because
its request id makes that harmless (§6.3), but from then on its only negative
answer is :class:`~kvorum.errors.OutcomeUnknown`.
"""

from collections import OrderedDict, deque
from collections.abc import Callable, Iterable, Sequence

from msgspec.structs import replace

from kvorum.errors import KvorumError, NoLeader, OutcomeUnknown, Overloaded, Rejected, Stopped
from kvorum.mvcc.commands import Stamp, decode_command, encode_batch
from kvorum.mvcc.types import Outcome, Status
from kvorum.node.access import UNRESTRICTED, Permissions
from kvorum.node.context import NodeContext
from kvorum.node.options import NodeOptions
from kvorum.node.types import Waiter
from kvorum.raft.messages import Receipt
from kvorum.raft.types import Entry, EntryId, Index, Term, Ticket

# --- waiting_clients:
# Writes whose clients wait: by request id, by age, within bounds.

_EXPIRED = Status.EXPIRED  # looked up once: a member of an enum costs more than a name

IN_DOUBT_MIN = 10_000
"""So many request ids are remembered because their writes may yet be applied; the latest ones."""
IN_DOUBT_FACTOR = 4
"""Or more: a multiple of how many writes may wait, all of which can come to be in doubt at once."""

NEVER_S = float("-inf")


class Write:
    """One command and everyone who waits for its outcome.

    ``queued`` is true while no attempt is under way; ``in_doubt`` once an attempt
    ended without news, so that it may yet be applied.
    """

    __slots__ = (
        "_others",
        "_waiter",
        "command",
        "deadline_s",
        "in_doubt",
        "permissions",
        "queued",
        "request_id",
        "weight",
    )

    def __init__(
        self,
        request_id: str,
        command: bytes,
        waiter: Waiter[Outcome],
        deadline_s: float,
        weight: int,
        *,
        permissions: Permissions,
    ) -> None:
        """``weight``: see :mod:`kvorum.node.access`."""
        self.request_id = request_id
        self.command = command
        self.deadline_s = deadline_s
        self.weight = weight
        self.permissions = permissions
        self.queued = True
        self.in_doubt = False
        self._waiter = waiter
        self._others: tuple[Waiter[Outcome], ...] = ()

    def join(self, waiter: Waiter[Outcome]) -> None:
        """One more waits for the same outcome."""
        self._others += (waiter,)

    def is_done(self) -> bool:
        """Answered, or everyone has gone away."""
        return self._waiter.done() and all(waiter.done() for waiter in self._others)

    def resolve(self, outcome: Outcome) -> None:
        if outcome.status is _EXPIRED:
            self.fail(self.unknown_outcome())
            return
        if self.permissions.prefix:
            outcome = replace(outcome, request_id=self._client_id())
        if not self._waiter.done():
            self._waiter.set_result(outcome)
        for waiter in self._others:
            if not waiter.done():
                waiter.set_result(outcome)

    def recheck(self) -> None:
        """A right was taken away since it was allowed: it is answered if it is not any more."""
        try:
            self.permissions.check_command(decode_command(self.command))
        except KvorumError as error:
            self.fail(self.unknown_outcome() if self.in_doubt else error)

    def unknown_outcome(self) -> OutcomeUnknown:
        return OutcomeUnknown(
            "the outcome is unknown: the write was sent to the cluster but not confirmed in time",
            request_id=self._client_id(),
        )

    def _client_id(self) -> str:
        return self.request_id.removeprefix(self.permissions.prefix)

    def fail(self, error: Exception) -> None:
        for waiter in (self._waiter, *self._others):
            if not waiter.done():
                waiter.set_exception(error)


class PendingWrites:
    def __init__(self, context: NodeContext) -> None:
        self._options = context.options
        self._clock = context.clock
        self._leadership = context.leadership
        self._metrics = context.metrics.raft
        self._by_id: dict[str, Write] = {}
        self._by_age: deque[Write] = deque()  # all have the same timeout: oldest first
        # Since when nobody waits for them, oldest first. In a plain dict that is emptied from its
        # front, finding the first one takes longer with every one removed.
        self._in_doubt: OrderedDict[str, float] = OrderedDict()
        self._in_doubt_max = max(IN_DOUBT_MIN, IN_DOUBT_FACTOR * context.options.pending_writes_max)
        self.is_closed = False
        self.size_bytes = 0  # of the commands in _by_id
        self.rejected_s = NEVER_S  # when the present leader last took no more

    def __len__(self) -> int:
        return len(self._by_id)

    def find(self, request_id: str) -> Write | None:
        return self._by_id.get(request_id)

    def admit(
        self,
        request_id: str,
        command: bytes,
        waiter: Waiter[Outcome],
        weight: int = 1,
        permissions: Permissions = UNRESTRICTED,
    ) -> Write:
        """Raises :class:`Rejected`: certainly not applied.

        :class:`OutcomeUnknown` instead, if an earlier write under the same id may yet be.
        """
        deadline_s = self._clock.monotonic_s() + self._options.request_timeout_s
        write = Write(request_id, command, waiter, deadline_s, weight, permissions=permissions)
        write.in_doubt = request_id in self._in_doubt
        try:
            self._check_capacity(len(command))
        except Rejected as rejection:
            if write.in_doubt:
                raise write.unknown_outcome() from rejection
            raise
        self._by_id[request_id] = write
        self._by_age.append(write)
        self.size_bytes += len(command)
        return write

    def _check_capacity(self, size_bytes: int) -> None:
        options = self._options
        if self.is_closed:
            raise Stopped("this node is stopping; nothing was applied, ask another one")
        if self._leadership.is_leaderless():
            self._metrics.proposals_failed("no_leader")
            raise NoLeader(self._leadership.no_leader_message())
        full = ""
        if len(self._by_id) >= options.pending_writes_max:
            full = f"{len(self._by_id)} writes are waiting on this node (PENDING_WRITES_MAX)"
        elif self.size_bytes + size_bytes > options.pending_bytes_max:
            full = f"{self.size_bytes} bytes of writes are waiting on this node (PENDING_BYTES_MAX)"
        if full:
            self._metrics.proposals_failed("overloaded")
            raise Overloaded(f"{full}; nothing was applied, try again shortly")

    def resolve(self, outcomes: Iterable[Outcome]) -> int:
        """Hand outcomes to those who wait for them; how many writes got one."""
        by_id, in_doubt, resolved = self._by_id, self._in_doubt, 0
        if not by_id and not in_doubt:
            return 0
        for outcome in outcomes:
            if in_doubt:
                in_doubt.pop(outcome.request_id, None)
            write = by_id.pop(outcome.request_id, None)
            if write is None:
                continue
            self.size_bytes -= len(write.command)
            write.command = b""
            write.resolve(outcome)
            if outcome.status is _EXPIRED:
                self._metrics.proposals_failed("unknown")
            else:
                resolved += 1
        return resolved

    def resolve_known(self, outcome_of: Callable[[str], Outcome | None]) -> None:
        """Answer everyone whose outcome is known without having been applied here."""
        for request_id in list(self._by_id):
            outcome = outcome_of(request_id)
            if outcome is not None:
                self.resolve((outcome,))

    def forget(self, write: Write) -> None:
        """Nobody waits any more: free what it holds, and remember if it may yet be applied."""
        if self._by_id.get(write.request_id) is write:
            del self._by_id[write.request_id]
            self.size_bytes -= len(write.command)
            write.command = b""
            if write.in_doubt or not write.queued:
                self._mark_in_doubt(write.request_id)

    def _mark_in_doubt(self, request_id: str) -> None:
        self._in_doubt.pop(request_id, None)
        self._in_doubt[request_id] = self._clock.monotonic_s()
        if len(self._in_doubt) > self._in_doubt_max:
            del self._in_doubt[next(iter(self._in_doubt))]

    def _expire_doubts(self, now_s: float) -> None:
        """Forget what is in doubt for as long as outcomes are kept."""
        last_s = now_s - self._options.outcomes_age_s_max
        while self._in_doubt:
            request_id, since_s = next(iter(self._in_doubt.items()))
            if since_s > last_s:
                return
            del self._in_doubt[request_id]

    def expire(self) -> None:
        """Give up on those who waited too long, or on all while no leader is in sight."""
        now_s = self._clock.monotonic_s()
        self._expire_doubts(now_s)
        is_leaderless = self._leadership.is_leaderless()
        late_s = now_s - self._leadership.latency.extra_request_s()
        while self._by_age:
            oldest = self._by_age[0]
            if oldest.is_done():
                if oldest.queued:
                    self.forget(oldest)
            elif oldest.deadline_s > late_s and not is_leaderless:
                break
            else:
                self._time_out(oldest)
            self._by_age.popleft()

    def _time_out(self, write: Write) -> None:
        self.forget(write)
        if write.in_doubt or not write.queued:
            self._metrics.proposals_failed("unknown")
            write.fail(write.unknown_outcome())
        elif self._was_rejected_by_leader(write):
            self._metrics.proposals_failed("overloaded")
            write.fail(
                Overloaded(
                    f"the leader ({self._leadership.leader}) took no more writes: too many wait "
                    "there for its disk or for a majority; nothing was applied, try again shortly"
                )
            )
        else:
            self._metrics.proposals_failed("no_leader")
            write.fail(NoLeader(self._leadership.no_leader_message()))

    def _was_rejected_by_leader(self, write: Write) -> bool:
        """The leader refused it, or what was ahead of it."""
        waits_since_s = write.deadline_s - self._options.request_timeout_s
        return self._leadership.leader is not None and self.rejected_s >= waits_since_s

    def close(self) -> None:
        """The node stops: nobody may be left waiting, or begin to."""
        self.is_closed = True
        for write in self._by_age:
            if not write.is_done():
                self._time_out(write)
        self._by_age.clear()


# --- proposals

BATCH_WEIGHT_MAX = 1024
BATCH_BYTES_MAX = 1 << 20
"""A batch closes when it reaches either; one command may be larger. Most commands weigh 1.

Its entry is applied in one go: a few that cost much must not hold up everybody.
"""
HANDED_OVER_BYTES_MAX = 8 << 20
"""No further batch after so many bytes: they must fit into the queue to a leader."""

SMALL_BATCH_BYTES = 64 << 10
"""After a refusal: a leader takes it for longer (:func:`kvorum.raft.replication.propose`)."""
SMALL_COMMAND_BYTES = 1 << 10
"""Such as renewals of leases and locks."""


class _Batch:
    """Commands that share a log entry; ``entry`` is where, once the receipt says so."""

    __slots__ = ("entry", "sent_s", "writes")

    def __init__(self, writes: list[Write], sent_s: float) -> None:
        self.writes = writes
        self.sent_s = sent_s
        self.entry: EntryId | None = None


class _FlowControl:
    """How much is handed over at once, and after which time without a receipt it is repeated.

    On a slow link receipts take long. Each copy of a batch would delay the next ones, and what
    leaves together delays this node's acknowledgements.
    """

    def __init__(self, options: NodeOptions) -> None:
        self._timeout_s_min = options.election_timeout_s_max
        # What was lost has to leave once more before its clients give up. Until then nothing
        # else leaves, also if the way to the leader has worked again for long.
        self._timeout_s_max = min(
            max(options.request_timeout_s / 2, self._timeout_s_min), 4 * self._timeout_s_min
        )
        self.reset()

    def reset(self) -> None:
        """Nothing is known of the way to a new leader."""
        self.timeout_s = self._timeout_s_min
        self.bytes_max = BATCH_BYTES_MAX

    def observe(self, seconds: float) -> None:
        """So long for the last receipt for what left together, or in vain."""
        self.timeout_s = min(max(2 * seconds, self._timeout_s_min), self._timeout_s_max)
        if 2 * seconds > self._timeout_s_min:
            # After a refusal it is less already.
            self.bytes_max = min(self.bytes_max, max(self.bytes_max // 2, BATCH_BYTES_MAX))
        else:
            self.bytes_max = min(2 * self.bytes_max, HANDED_OVER_BYTES_MAX)


class Proposals:
    def __init__(
        self,
        context: NodeContext,
        on_queued: Callable[[], None],
        on_resolved: Callable[[int], None],
    ) -> None:
        self._on_resolved = on_resolved
        self._machine = context.machine
        self._traces = None if context.tracing is None else context.tracing.writes
        self._flow = _FlowControl(context.options)
        self._clock = context.clock
        self._metrics = context.metrics.raft
        self._on_queued = on_queued
        self.writes = PendingWrites(context)
        self._queue: deque[Write] = deque()
        self._batches: dict[Ticket, _Batch] = {}  # sent, no receipt yet
        self._placed: dict[Index, list[_Batch]] = {}  # the receipt says: appended there
        self._applied_term = Term(0)
        self._restored = Index(0)  # up to here a snapshot told, and not entries
        self._last_ticket = context.options.incarnation
        self._is_backing_off = False  # by the core or the leader, just now
        self._backoff_s = context.options.heartbeat_ticks * context.options.tick_s / 2

    @property
    def pending(self) -> int:
        return len(self.writes)

    @property
    def has_queued(self) -> bool:
        return bool(self._queue)

    @property
    def awaits_receipt(self) -> bool:
        return bool(self._batches)

    # --- from front ends ---------------------------------------------------------------

    def submit(
        self,
        request_id: str,
        command: bytes,
        waiter: Waiter[Outcome],
        weight: int = 1,
        permissions: Permissions = UNRESTRICTED,
    ) -> None:
        """Queue one command."""
        known = self.writes.find(request_id)
        if known is not None and not known.is_done():
            known.join(waiter)
        else:
            if known is not None:  # All of its clients have gone away.
                self.writes.forget(known)
            self._queue.append(self.writes.admit(request_id, command, waiter, weight, permissions))
            self._on_queued()
        if self._traces is not None:
            self._traces.submitted(request_id, waiter)

    # --- to the core -------------------------------------------------------------------

    def take_batches(self, stamp: Stamp) -> list[tuple[Ticket, bytes]]:
        """What is waiting, as few log entries as the limits allow, at most some."""
        batches: list[tuple[Ticket, bytes]] = []
        size_bytes = 0
        # With authentication on, the batch records the state against which it was authorized.
        checked_index = self._machine.applied_index if self._machine.users.counters.mode else None
        while self._queue and not self._is_backing_off and size_bytes < self._flow.bytes_max:
            writes = self._take_writes()
            if not writes:
                break
            self._last_ticket += 1
            ticket = Ticket(self._last_ticket)
            self._batches[ticket] = _Batch(writes, self._clock.monotonic_s())
            data = encode_batch([write.command for write in writes], stamp, checked_index)
            size_bytes += len(data)
            self._metrics.proposed(len(writes))
            batches.append((ticket, data))
            if self._traces is not None and self._traces.has_open:
                self._traces.taken(ticket, [write.request_id for write in writes], len(data))
        return batches

    def _take_writes(self) -> list[Write]:
        taken: list[Write] = []
        size_bytes = weight = 0
        bytes_max = min(BATCH_BYTES_MAX, self._flow.bytes_max)
        while self._queue and weight < BATCH_WEIGHT_MAX:
            size_bytes += len(self._queue[0].command)
            weight += self._queue[0].weight
            if taken and (size_bytes > bytes_max or weight > BATCH_WEIGHT_MAX):
                break
            write = self._queue.popleft()
            if write.is_done():
                self.writes.forget(write)
            else:
                write.queued = False
                taken.append(write)
        return taken

    # --- from the core -----------------------------------------------------------------

    def on_receipt(self, receipt: Receipt, applied: Index) -> None:
        """A batch was appended somewhere, or certainly nowhere."""
        batch = self._batches.pop(receipt.ticket, None)
        if batch is None:
            return
        now_s = self._clock.monotonic_s()
        if not self._batches:  # the last of those that left together waited longest
            self._flow.observe(now_s - batch.sent_s)
        if receipt.entry is None:
            # Not again at once, nor much: whoever refused would refuse again.
            self._is_backing_off, self.writes.rejected_s = True, now_s
            self._flow.bytes_max = SMALL_BATCH_BYTES
            self._requeue(batch)
            self._queue = deque(sorted(self._queue, key=_is_large))
        elif receipt.entry.index <= self._restored:
            self._requeue_in_doubt(batch)
        elif receipt.entry.index <= applied:
            # Whoever is still unanswered lost the place to another entry.
            self._requeue(batch)
        else:
            batch.entry = receipt.entry
            self._placed.setdefault(receipt.entry.index, []).append(batch)

    def on_applied(self, entry: Entry, outcomes: Sequence[Outcome]) -> None:
        """Answer everyone who waits for what this entry did."""
        resolved = self.writes.resolve(outcomes)
        if resolved:
            self._metrics.proposals_committed(resolved)
            self._on_resolved(resolved)
        for batch in self._placed.pop(entry.index, ()):
            # Without outcomes nothing of it was done: a right was taken away just before.
            if batch.entry != entry.id or not outcomes:
                self._supersede(batch)
        if entry.term > self._applied_term:
            self._applied_term = entry.term
            self._supersede_later(entry)

    def _supersede_later(self, entry: Entry) -> None:
        """Terms never fall along a log: later places of earlier terms are lost for good."""
        for index in sorted(self._placed, reverse=True):
            lost = [b for b in self._placed[index] if b.entry and b.entry.term < entry.term]
            self._placed[index] = [b for b in self._placed[index] if b not in lost]
            for batch in reversed(lost):
                self._supersede(batch)
            if not self._placed[index]:
                del self._placed[index]

    def _supersede(self, batch: _Batch) -> None:
        self._metrics.proposals_failed("superseded", len(batch.writes))
        self._requeue(batch)

    def on_new_leader(self) -> None:
        """Whatever the former leader did not acknowledge is proposed to the new one."""
        self._is_backing_off, self.writes.rejected_s = False, NEVER_S
        self._flow.reset()
        for ticket in reversed(list(self._batches)):
            self._requeue_in_doubt(self._batches.pop(ticket))

    def _requeue_in_doubt(self, batch: _Batch) -> None:
        """Propose again what may have been applied; even its outcome may be forgotten."""
        for write in batch.writes:
            write.in_doubt = True
        self._requeue(batch)

    def _requeue(self, batch: _Batch) -> None:
        """Propose again, ahead of younger commands."""
        if self._machine.users.counters.mode:
            _recheck(batch.writes)
        for write in reversed(batch.writes):
            write.queued = True
            if write.is_done():
                self.writes.forget(write)
            else:
                self._queue.appendleft(write)
        self._on_queued()

    def on_permissions_revoked(self, only_tokens: bool) -> None:
        """What waits here was allowed before; what is under way is looked at if it comes back.

        ``only_tokens``: if one write of a caller is still allowed, so are the others.
        """
        _recheck(self._queue, only_tokens)

    def on_restored(self, outcome_of: Callable[[str], Outcome | None], applied: Index) -> None:
        """A snapshot took the place of all entries up to ``applied``: who was in them?"""
        self.writes.resolve_known(outcome_of)
        self._restored = applied
        for index in sorted((i for i in self._placed if i <= applied), reverse=True):
            for batch in reversed(self._placed.pop(index)):
                self._requeue_in_doubt(batch)

    # --- timeouts ----------------------------------------------------------------------

    def expire(self) -> None:
        """Answer those who waited too long; called at every tick."""
        now_s = self._clock.monotonic_s()
        if self._is_backing_off and now_s - self.writes.rejected_s >= self._backoff_s:
            self._is_backing_off = False
        self.writes.expire()
        self._drop_done()
        overdue_s = now_s - self._flow.timeout_s
        overdue = [ticket for ticket, batch in self._batches.items() if batch.sent_s < overdue_s]
        if overdue:
            self._flow.observe(self._flow.timeout_s)
        for ticket in reversed(overdue):
            self._requeue_in_doubt(self._batches.pop(ticket))

    def _drop_done(self) -> None:
        """Oldest first. While the disk hangs no batch is taken, and they would pile up."""
        while self._queue and self._queue[0].is_done():
            self.writes.forget(self._queue.popleft())

    def close(self) -> None:
        """The node stops, or stops serving: nobody may be left waiting."""
        self.writes.close()

    def reopen(self) -> None:
        """It serves again."""
        self.writes.is_closed = False


def _is_large(write: Write) -> bool:
    return len(write.command) > SMALL_COMMAND_BYTES


def _recheck(writes: Iterable[Write], only_tokens: bool = False) -> None:
    """Whoever may not write any more is told so."""
    still_valid = set[Permissions]()
    for write in writes:
        if write.is_done() or write.permissions in still_valid:
            continue
        write.recheck()
        if only_tokens and not write.is_done():
            still_valid.add(write.permissions)
