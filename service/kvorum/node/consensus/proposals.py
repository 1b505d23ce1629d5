"""Pending writes, from submission until their outcome is applied on this node.

Any node accepts writes. ``Proposals`` packs them into batches of one log entry each, and the core
appends a batch or forwards it to the leader. A write moves through these states::

    queued --take_batches--> sent --on_receipt--> placed --on_applied--> resolved

The receipt names the term and index at which the leader appended the batch. Outcomes are matched to
writes by request id, not by position, so it does not matter which attempt is applied. An attempt
can fail in two ways, which must never be confused:

- It certainly had no effect: the leader rejected it, or another entry was committed at its index.
  The write is queued again. If it times out there, the client gets ``Rejected``.
- It may have had an effect: no receipt came, the leader changed, or a snapshot replaced its entry.
  The write is queued again too, since the state machine ignores duplicate ids (thesis §6.3). But
  it is now *in doubt*, and the only error that its client can get is ``OutcomeUnknown``.

That state outlives the request: ``PendingWrites`` remembers the id, so that a client's retry is not
reported as "not applied" either.
"""

from collections import OrderedDict, deque
from collections.abc import Callable, Iterable, Sequence
from typing import Final, Protocol

from msgspec.structs import replace

from kvorum.errors import (
    Conflict,
    KvorumError,
    NoLeader,
    OutcomeUnknown,
    Overloaded,
    Rejected,
    RequestIdReused,
    Stopped,
    Unauthenticated,
)
from kvorum.mvcc.commands import Stamp, decode_command, encode_batch
from kvorum.mvcc.requests.fingerprints import are_different
from kvorum.mvcc.types import Exceeded, Outcome, Status
from kvorum.net.shared_limits import Holder, SharedLimit
from kvorum.node.access import UNRESTRICTED, Permissions, holder_of
from kvorum.node.consensus.context import NodeContext
from kvorum.node.options import NodeOptions
from kvorum.node.waiters import Waiter
from kvorum.raft.messages import Receipt
from kvorum.raft.types import Entry, EntryId, Index, Term, Ticket

_EXPIRED: Final = Status.EXPIRED  # A global is faster to load than an enum member.
_CHANGESET_REFUSED: Final = Status.CHANGESET_REFUSED

IN_DOUBT_MIN = 10_000
"""The least number of request ids in doubt that are remembered. The oldest are dropped first."""
IN_DOUBT_FACTOR = 4
"""The limit is at least this multiple of PENDING_WRITES_MAX: all can fall in doubt at once."""

NEVER_S = float("-inf")


def deliver(
    outcome: Outcome, fingerprint: int, waiter: Waiter[Outcome], permissions: Permissions
) -> None:
    """Complete a request with the outcome of its ID, unless that is another request's outcome.

    ``fingerprint`` is that of the request, or 0 if its ID is newly generated.
    """
    if are_different(outcome.fingerprint, fingerprint):
        waiter.set_exception(
            RequestIdReused(
                f"request ID {outcome.request_id} was already used for a different request, so "
                "nothing was applied; give each write its own ID"
            )
        )
    elif outcome.status is _CHANGESET_REFUSED:
        waiter.set_exception(Conflict(outcome.message))
    elif isinstance(outcome.result, Exceeded):
        waiter.set_result(replace(outcome, result=_visible(outcome.result, permissions)))
    else:
        waiter.set_result(outcome)


def _visible(exceeded: Exceeded, permissions: Permissions) -> Exceeded:
    try:
        return exceeded.visible(permissions.may_read)
    except Unauthenticated:  # The credential was revoked while the write was in flight.
        return exceeded.visible(lambda _: False)


class Write:
    """An encoded command and the clients that wait for its outcome.

    ``queued`` is true while no attempt is in flight. ``in_doubt`` is true once an attempt has ended
    without a result, so that the command may still be applied. ``weight`` is its estimated cost
    (:func:`kvorum.node.access.weight_of`). ``is_held`` is true while it waits for other costly
    writes (:class:`CostlyWrites`). ``fingerprint`` is for :func:`deliver`.
    """

    __slots__ = (
        "_others",
        "command",
        "deadline_s",
        "fingerprint",
        "holder",
        "in_doubt",
        "is_held",
        "permissions",
        "queued",
        "request_id",
        "waiter",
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
        self.request_id = request_id
        self.command = command
        self.deadline_s = deadline_s
        self.weight = weight
        self.permissions = permissions
        self.holder: Holder | None = None  # set if it is counted for a client
        self.queued = True
        self.in_doubt = False
        self.is_held = False
        self.waiter = waiter
        self.fingerprint = 0
        self._others: tuple[tuple[Waiter[Outcome], int], ...] = ()  # with their fingerprints

    def join(self, waiter: Waiter[Outcome], fingerprint: int) -> None:
        """Add a client that retried this write's request id, so that it gets the same outcome."""
        self._others += ((waiter, fingerprint),)

    def is_done(self) -> bool:
        """Return whether every client that waits for this write has a result or has gone away."""
        return self.waiter.done() and (not self._others or all(w.done() for w, _ in self._others))

    def resolve(self, outcome: Outcome) -> None:
        """Deliver the outcome to the clients that still wait."""
        if outcome.status is _EXPIRED:
            self.fail(self.unknown_outcome())
            return
        if self.permissions.prefix:
            outcome = replace(outcome, request_id=self._client_id())
        if not self.waiter.done():
            if self.fingerprint in (0, outcome.fingerprint) and not outcome.status:  # Most writes.
                self.waiter.set_result(outcome)
            else:
                deliver(outcome, self.fingerprint, self.waiter, self.permissions)
        for waiter, fingerprint in self._others:
            if not waiter.done():
                deliver(outcome, fingerprint, waiter, self.permissions)

    def recheck(self) -> None:
        """Re-check this write's permissions after access was revoked, and fail it if now denied."""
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
        for waiter in (self.waiter, *(other for other, _ in self._others)):
            if not waiter.done():
                waiter.set_exception(error)


class Admission(Protocol):
    """Further limits on the writes of clients. Those up to ``unchecked_bytes`` need no check."""

    unchecked_bytes: int

    def check(self, encoded: bytes, holder: Holder, pending_bytes: int) -> None: ...


class PendingWrites:
    """The unresolved writes of this node, with their limits and timeouts."""

    def __init__(self, context: NodeContext, admission: Admission | None) -> None:
        self._options = context.options
        self._clock = context.clock
        self._leadership = context.leadership
        self._machine = context.machine
        self._applying_s = NEVER_S  # when an entry was last seen partly applied
        self._metrics = context.metrics.raft
        self.by_id: dict[str, Write] = {}
        self._by_age: deque[Write] = deque()  # oldest first, so also in deadline order
        # When each id fell in doubt, oldest first. A plain dict gets slower at finding its first
        # item with every removal from the front.
        self._in_doubt: OrderedDict[str, float] = OrderedDict()
        self._in_doubt_max = max(IN_DOUBT_MIN, IN_DOUBT_FACTOR * context.options.pending_writes_max)
        self.is_closed = False
        self.size_bytes = 0  # of the commands in by_id
        self.rejected_s = NEVER_S  # when the current leader last rejected a batch
        self._admission = admission
        self._writes_half = context.options.pending_writes_max // 2
        self._bytes_half = context.options.pending_bytes_max // 2
        self._shared_writes = SharedLimit(
            "pending_writes", "pending writes (PENDING_WRITES_MAX)", self._writes_usage
        )
        self._shared_bytes = SharedLimit(
            "pending_bytes", "bytes of pending writes (PENDING_BYTES_MAX)", self._bytes_usage
        )
        self.limits = (self._shared_writes, self._shared_bytes)

    def _writes_usage(self) -> tuple[int, int]:
        return len(self.by_id), self._options.pending_writes_max

    def _bytes_usage(self) -> tuple[int, int]:
        return self.size_bytes, self._options.pending_bytes_max

    def admit(
        self,
        request_id: str,
        command: bytes,
        waiter: Waiter[Outcome],
        weight: int = 1,
        permissions: Permissions = UNRESTRICTED,
    ) -> Write:
        """Register a new write, or raise ``Rejected`` if this node cannot accept it.

        Raises ``OutcomeUnknown`` instead if an earlier write with the same id is in doubt.
        """
        deadline_s = self._clock.monotonic_s() + self._options.request_timeout_s
        write = Write(request_id, command, waiter, deadline_s, weight, permissions=permissions)
        write.in_doubt = request_id in self._in_doubt
        try:
            self._check_capacity(len(command))
            self._check_client(write)
        except Rejected as rejection:
            if write.in_doubt:
                raise write.unknown_outcome() from rejection
            raise
        self.by_id[request_id] = write
        self._by_age.append(write)
        self.size_bytes += len(command)
        return write

    def may_be_applied(self, request_id: str) -> bool:
        """Return whether an attempt with this id is pending here, in doubt, or applied."""
        is_open = request_id in self.by_id or request_id in self._in_doubt
        return is_open or self._machine.outcome(request_id) is not None

    def _check_capacity(self, size_bytes: int) -> None:
        options = self._options
        if self.is_closed:
            raise Stopped("this node is stopping; use another node")
        if self._leadership.is_leaderless():
            self._metrics.proposals_failed.inc("no_leader")
            raise NoLeader(self._leadership.no_leader_message())
        full = ""
        if len(self.by_id) >= options.pending_writes_max:
            full = f"{len(self.by_id)} writes are waiting on this node (PENDING_WRITES_MAX)"
        elif self.size_bytes + size_bytes > options.pending_bytes_max:
            full = f"{self.size_bytes} bytes of writes are waiting on this node (PENDING_BYTES_MAX)"
        if full:
            self._metrics.proposals_failed.inc("overloaded")
            raise Overloaded(f"{full}; try again shortly")

    def _check_client(self, write: Write) -> None:
        """Apply the reserves and the memory limit to a client's write, if they are in reach."""
        size_bytes, admission = len(write.command), self._admission
        is_crowded = (
            len(self.by_id) >= self._writes_half or self.size_bytes + size_bytes > self._bytes_half
        )
        if not is_crowded and (admission is None or size_bytes <= admission.unchecked_bytes):
            return
        holder = holder_of(write.permissions)
        if holder is None:
            return
        self._shared_writes.check(holder)
        if size_bytes > SMALL_COMMAND_BYTES:
            self._shared_bytes.check(holder, size_bytes)
        if admission is not None and size_bytes > admission.unchecked_bytes:
            admission.check(write.command, holder, self.size_bytes)
        write.holder = holder
        self._shared_writes.add(holder)
        self._shared_bytes.add(holder, size_bytes)

    def _release(self, write: Write) -> None:
        self.size_bytes -= len(write.command)
        if write.holder is not None:
            self._shared_writes.remove(write.holder)
            self._shared_bytes.remove(write.holder, len(write.command))
        write.command = b""

    def resolve(self, outcomes: Iterable[Outcome]) -> int:
        """Complete the pending writes that ``outcomes`` belong to, and return their number."""
        by_id, in_doubt, resolved = self.by_id, self._in_doubt, 0
        if not by_id and not in_doubt:
            return 0
        for outcome in outcomes:
            if in_doubt:
                in_doubt.pop(outcome.request_id, None)
            write = by_id.pop(outcome.request_id, None)
            if write is None:
                continue
            self._release(write)
            write.resolve(outcome)
            if outcome.status is _EXPIRED:
                self._metrics.proposals_failed.inc("unknown")
            else:
                resolved += 1
        return resolved

    def resolve_known(self, outcome_of: Callable[[str], Outcome | None]) -> None:
        """Resolve every write for which ``outcome_of`` finds a stored outcome."""
        for request_id in list(self.by_id):
            outcome = outcome_of(request_id)
            if outcome is not None:
                self.resolve((outcome,))

    def forget(self, write: Write) -> None:
        """Drop a write that no client waits for, and remember its id if it may still be applied."""
        if self.by_id.get(write.request_id) is write:
            del self.by_id[write.request_id]
            self._release(write)
            if write.in_doubt or not write.queued:
                self._mark_in_doubt(write.request_id)

    def _mark_in_doubt(self, request_id: str) -> None:
        self._in_doubt.pop(request_id, None)
        self._in_doubt[request_id] = self._clock.monotonic_s()
        if len(self._in_doubt) > self._in_doubt_max:
            del self._in_doubt[next(iter(self._in_doubt))]

    def _expire_in_doubt(self, now_s: float) -> None:
        """Stop remembering the ids of possibly applied writes after the outcome retention time."""
        last_s = now_s - self._options.outcomes_age_s_max
        while self._in_doubt:
            request_id, since_s = next(iter(self._in_doubt.items()))
            if since_s > last_s:
                return
            del self._in_doubt[request_id]

    def expire(self) -> None:
        """Fail the writes that timed out, or all of them if the leaderless grace period is over."""
        now_s = self._clock.monotonic_s()
        if self._in_doubt:
            self._expire_in_doubt(now_s)
        if not self._by_age:
            return
        is_leaderless = self._leadership.is_leaderless()
        late_s = now_s - self._leadership.latency.extra_request_s()
        if self._machine.is_applying:  # A large delete takes seconds, so timeouts are doubled.
            self._applying_s = now_s
        if now_s - self._applying_s < self._options.request_timeout_s:
            late_s = now_s - self._options.request_timeout_s
        self._expire_overdue(now_s, late_s, is_leaderless=is_leaderless)

    def _expire_overdue(self, now_s: float, late_s: float, *, is_leaderless: bool) -> None:
        """Fail the writes whose deadline is ``late_s`` or earlier, or all without a leader."""
        applying: set[str] | None = None
        while self._by_age:
            oldest = self._by_age[0]
            if oldest.is_done():
                if oldest.queued:
                    self.forget(oldest)
            elif oldest.deadline_s > late_s and not is_leaderless:
                break
            else:
                if applying is None:
                    applying = set() if is_leaderless else self._machine.applying_request_ids()
                if oldest.request_id in applying:  # It waits only for its own entry to finish.
                    oldest.deadline_s = now_s + self._options.request_timeout_s
                    self._by_age.append(oldest)
                else:
                    self._time_out(oldest)
            self._by_age.popleft()

    def _time_out(self, write: Write) -> None:
        self.forget(write)
        submitted_s = write.deadline_s - self._options.request_timeout_s
        if write.in_doubt or not write.queued:
            self._metrics.proposals_failed.inc("unknown")
            write.fail(write.unknown_outcome())
        elif self._leadership.leader is not None and write.is_held:
            self._metrics.proposals_failed.inc("overloaded")
            write.fail(
                Overloaded(
                    "too many writes that compare or delete many keys are waiting on this node; "
                    "try again shortly"
                )
            )
        elif self._leadership.leader is not None and self.rejected_s >= submitted_s:
            self._metrics.proposals_failed.inc("overloaded")
            write.fail(
                Overloaded(
                    f"the leader ({self._leadership.leader}) is overloaded: too many writes are "
                    "waiting for its disk or for a quorum; try again shortly"
                )
            )
        else:
            self._metrics.proposals_failed.inc("no_leader")
            write.fail(NoLeader(self._leadership.no_leader_message()))

    def close(self) -> None:
        """Fail all pending writes and reject new ones."""
        self.is_closed = True
        for write in self._by_age:
            if not write.is_done():
                self._time_out(write)
        self._by_age.clear()


# --- Batching and retries -------------------------------------------------------------

BATCH_BYTES_MAX: Final = 1 << 20
"""A batch is closed at this size or at ``batch_weight_max``. A single command may exceed both.

Most commands weigh 1. An entry is applied without yielding, so the weight limit keeps expensive
commands from blocking the event loop.
"""
HANDED_OVER_BYTES_MAX: Final = 8 << 20
"""The most that is proposed at once. It must fit into the send queue to the leader."""

SMALL_BATCH_BYTES = 64 << 10
"""The batch size after a rejection. A congested leader still accepts small batches.

See :func:`kvorum.raft.replication.propose`.
"""
SMALL_COMMAND_BYTES = 1 << 10
"""After a rejection, commands up to this size, such as lease renewals, are sent first."""


class _Batch:
    """Writes that share one log entry. ``entry`` is its position, once the receipt is in."""

    __slots__ = ("entry", "sent_s", "writes")

    def __init__(self, writes: list[Write], sent_s: float) -> None:
        self.writes = writes
        self.sent_s = sent_s
        self.entry: EntryId | None = None


class _FlowControl:
    """Adapts the bytes proposed at once, and the retry timeout, to the latency of receipts.

    On a slow link, each resent batch delays the following ones, and a large burst delays this
    node's acknowledgements.
    """

    def __init__(self, options: NodeOptions) -> None:
        self._timeout_s_min = options.election_timeout_s_max
        # A lost batch must be resent before its clients time out. It also blocks all later
        # batches until then, even if the link has long recovered.
        self._timeout_s_max = min(
            max(options.request_timeout_s / 2, self._timeout_s_min), 4 * self._timeout_s_min
        )
        self.reset()

    def reset(self) -> None:
        """Reset the limit on bytes proposed at once and the retry timeout, as for a new leader."""
        self.timeout_s = self._timeout_s_min
        self.bytes_max = BATCH_BYTES_MAX

    def observe(self, seconds: float) -> None:
        """Adapt the proposal size limit and retry timeout to the leader's response time.

        ``seconds`` is how long the last receipt of a burst took, or was awaited in vain.
        """
        self.timeout_s = min(max(2 * seconds, self._timeout_s_min), self._timeout_s_max)
        if 2 * seconds > self._timeout_s_min:
            # After a rejection, the limit is already lower.
            self.bytes_max = min(self.bytes_max, max(self.bytes_max // 2, BATCH_BYTES_MAX))
        else:
            self.bytes_max = min(2 * self.bytes_max, HANDED_OVER_BYTES_MAX)


class Proposals:
    """Batches pending writes for the Raft core, and retries them until they are resolved.

    It calls ``on_queued`` for each queued write, and ``on_resolved`` with the number of writes that
    got an outcome.
    """

    def __init__(
        self,
        context: NodeContext,
        on_queued: Callable[[], None],
        on_resolved: Callable[[int], None],
        admission: Admission | None,
    ) -> None:
        self._on_resolved = on_resolved
        self._machine = context.machine
        self._traces = None if context.tracing is None else context.tracing.writes
        self._timeline = context.timeline
        self._freshness = context.leadership.freshness
        self._timeout_s = context.options.request_timeout_s
        self._flow = _FlowControl(context.options)
        self._clock = context.clock
        self._metrics = context.metrics.raft
        self._on_queued = on_queued
        self.writes = PendingWrites(context, admission)
        self._weight_max = context.options.batch_weight_max
        self.queue: deque[Write] = deque()
        self._costly = CostlyWrites(self._weight_max)
        self.sent: dict[Ticket, _Batch] = {}  # sent, awaiting a receipt
        self._placed: dict[Index, list[_Batch]] = {}  # appended, by log index
        self._applied_term = Term(0)
        self._restored = Index(0)  # the last index of the last installed snapshot
        self._last_ticket = context.options.incarnation
        self._is_backing_off = False  # after a rejected batch
        self._backoff_s = context.options.heartbeat_ticks * context.options.tick_s / 2

    @property
    def pending(self) -> int:
        return len(self.writes.by_id)

    # --- From clients ------------------------------------------------------------------

    def submit(  # noqa: PLR0917 - positional arguments are faster on the request path
        self,
        request_id: str,
        command: bytes,
        waiter: Waiter[Outcome],
        weight: int = 1,
        permissions: Permissions = UNRESTRICTED,
        fingerprint: int = 0,
    ) -> None:
        """Queue an encoded command, or join the pending write with the same request id.

        Raises ``Rejected`` if the command is certainly not applied, and ``OutcomeUnknown`` if it is
        not accepted while an earlier attempt is in doubt.
        """
        known = self.writes.by_id.get(request_id)
        if known is not None and not known.is_done():
            if self._traces is not None:
                waiter = self._traces.submitted(request_id, waiter)
            known.join(waiter, fingerprint)
        else:
            if known is not None:  # All of its clients have gone away.
                self.writes.forget(known)
            write = self.writes.admit(request_id, command, waiter, weight, permissions)
            write.fingerprint = fingerprint
            if self._traces is not None:
                write.waiter = self._traces.submitted(request_id, waiter)
            if weight > len(command) or weight >= self._weight_max:
                self._costly.hold(write)
                self._release_costly()
            else:
                self.queue.append(write)
                self._on_queued()

    def _release_costly(self) -> None:
        for write in self._costly.release():
            self.queue.append(write)
            self._on_queued()

    # --- To the core -------------------------------------------------------------------

    def take_batches(self, stamp: Stamp) -> list[tuple[Ticket, bytes]]:
        """Pack queued writes into as few entries as possible, up to the flow control limit."""
        batches: list[tuple[Ticket, bytes]] = []
        size_bytes = 0
        # With authentication on, the batch records the state against which it was authorized.
        checked_index = self._machine.applied_index if self._machine.users.counters.mode else None
        while self.queue and not self._is_backing_off and size_bytes < self._flow.bytes_max:
            writes = self._take_writes()
            if not writes:
                break
            self._last_ticket += 1
            ticket = Ticket(self._last_ticket)
            self.sent[ticket] = _Batch(writes, self._clock.monotonic_s())
            data = encode_batch([write.command for write in writes], stamp, checked_index)
            size_bytes += len(data)
            self._metrics.batch_commands.observe(len(writes))
            batches.append((ticket, data))
            if self._traces is not None and self._traces.has_open:
                self._traces.taken(ticket, [write.request_id for write in writes], len(data))
        return batches

    def _take_writes(self) -> list[Write]:
        taken: list[Write] = []
        size_bytes = weight = 0
        bytes_max = min(BATCH_BYTES_MAX, self._flow.bytes_max)
        weight_max = self._weight_max
        while self.queue and weight < weight_max:
            size_bytes += len(self.queue[0].command)
            weight += self.queue[0].weight
            if taken and (size_bytes > bytes_max or weight > weight_max):
                break
            write = self.queue.popleft()
            if write.is_done():
                self.writes.forget(write)
            else:
                write.queued = False
                taken.append(write)
        return taken

    # --- From the core -----------------------------------------------------------------

    def on_receipt(self, receipt: Receipt, applied: Index) -> None:
        """Handle the leader's report that a batch was appended, or certainly was not."""
        batch = self.sent.pop(receipt.ticket, None)
        if batch is None:
            return
        now_s = self._clock.monotonic_s()
        if not self.sent:  # The last receipt of a burst took longest.
            self._flow.observe(now_s - batch.sent_s)
        if receipt.entry is None:
            # Back off and send less, or the retry would be rejected too.
            self._is_backing_off, self.writes.rejected_s = True, now_s
            self._flow.bytes_max = SMALL_BATCH_BYTES
            self._requeue(batch)
            self.queue = deque(
                sorted(self.queue, key=lambda w: len(w.command) > SMALL_COMMAND_BYTES)
            )
        elif receipt.entry.index <= self._restored:
            self._requeue_in_doubt(batch)
        elif receipt.entry.index <= applied:
            # That index is applied, so any unresolved write was displaced.
            self._requeue(batch)
        else:
            batch.entry = receipt.entry
            self._placed.setdefault(receipt.entry.index, []).append(batch)

    def on_applied(self, entry: Entry, outcomes: Sequence[Outcome]) -> None:
        """Complete the writes of an applied entry, and requeue proposals that it overwrote."""
        for batch in self._placed.get(entry.index, ()):
            if batch.entry == entry.id:
                self._freshness.has_caught_up = True
                first_s = batch.writes[0].deadline_s - self._timeout_s
                last_s = batch.writes[-1].deadline_s - self._timeout_s
                self._timeline.batch_applied(first_s, last_s, batch.sent_s)
        resolved = self.writes.resolve(outcomes)
        if resolved:
            self._metrics.proposals_committed.inc(resolved)
            self._on_resolved(resolved)
        if self._costly.in_flight:
            self._costly.on_applied(outcomes)
            self._release_costly()
        for batch in self._placed.pop(entry.index, ()):
            # No outcomes: the batch was skipped because a permission had just been revoked.
            if batch.entry != entry.id or not outcomes:
                self._supersede(batch)
        if entry.term > self._applied_term:
            self._applied_term = entry.term
            self._supersede_later(entry)

    def _supersede_later(self, entry: Entry) -> None:
        """Requeue the writes that were appended after ``entry`` in an earlier term.

        Terms never decrease along a log, so those entries can never be committed.
        """
        for index in sorted(self._placed, reverse=True):
            lost = [b for b in self._placed[index] if b.entry and b.entry.term < entry.term]
            self._placed[index] = [b for b in self._placed[index] if b not in lost]
            for batch in reversed(lost):
                self._supersede(batch)
            if not self._placed[index]:
                del self._placed[index]

    def _supersede(self, batch: _Batch) -> None:
        self._metrics.proposals_failed.inc("superseded", by=len(batch.writes))
        self._requeue(batch)

    def on_new_leader(self) -> None:
        """After a leader change, requeue the writes that the old leader never acknowledged.

        They are marked as in doubt, because it may have appended them.
        """
        self._is_backing_off, self.writes.rejected_s = False, NEVER_S
        self._flow.reset()
        for ticket in reversed(list(self.sent)):
            self._requeue_in_doubt(self.sent.pop(ticket))

    def _requeue_in_doubt(self, batch: _Batch) -> None:
        """Requeue writes that may have been applied already. Their outcomes may have expired."""
        for write in batch.writes:
            write.in_doubt = True
        self._requeue(batch)

    def _requeue(self, batch: _Batch) -> None:
        """Put a batch's unresolved writes back at the front of the queue."""
        if self._machine.users.counters.mode:
            _recheck(batch.writes)
        for write in reversed(batch.writes):
            write.queued = True
            if write.is_done():
                self.writes.forget(write)
            else:
                self.queue.appendleft(write)
        self._on_queued()

    def on_permissions_revoked(self, only_tokens: bool) -> None:
        """Authorize the queued writes again. Those in flight are checked if they are requeued.

        ``only_tokens`` means that only credentials were revoked, so one check per caller is enough.
        """
        _recheck(self.queue, only_tokens)
        _recheck(self._costly.held, only_tokens)

    def on_restored(self, outcome_of: Callable[[str], Outcome | None], applied: Index) -> None:
        """Complete or requeue the writes whose log entries an installed snapshot replaced.

        The snapshot ends at ``applied``, and ``outcome_of`` looks up its stored outcomes.
        """
        self.writes.resolve_known(outcome_of)
        self._restored = applied
        for index in sorted((i for i in self._placed if i <= applied), reverse=True):
            for batch in reversed(self._placed.pop(index)):
                self._requeue_in_doubt(batch)

    # --- Timeouts ----------------------------------------------------------------------

    def expire(self) -> None:
        """On each tick, fail timed-out writes and retry batches that have no receipt."""
        now_s = self._clock.monotonic_s()
        if self._is_backing_off and now_s - self.writes.rejected_s >= self._backoff_s:
            self._is_backing_off = False
        self.writes.expire()
        if self._costly.in_flight:
            self._release_costly()
        while self.queue and self.queue[0].is_done():  # They pile up while the disk stalls.
            self.writes.forget(self.queue.popleft())
        if not self.sent:
            return
        overdue_s = now_s - self._flow.timeout_s
        overdue = [ticket for ticket, batch in self.sent.items() if batch.sent_s < overdue_s]
        if overdue:
            self._flow.observe(self._flow.timeout_s)
        for ticket in reversed(overdue):
            self._requeue_in_doubt(self.sent.pop(ticket))

    def close(self) -> None:
        """Fail all pending writes and reject new ones, because the node has stopped serving."""
        self.writes.close()

    def reopen(self) -> None:
        """Accept writes again after :meth:`close`."""
        self.writes.is_closed = False


def _recheck(writes: Iterable[Write], only_tokens: bool = False) -> None:
    """Fail the writes that their callers are no longer permitted to make."""
    still_valid = set[Permissions]()
    for write in writes:
        if write.is_done() or write.permissions in still_valid:
            continue
        write.recheck()
        if only_tokens and not write.is_done():
            still_valid.add(write.permissions)


BATCHES_MAX: Final = 4
"""No write is released while those in flight weigh as much as this many full batches."""


class CostlyWrites:
    """The costly writes of one node, from their submission until they have been applied.

    A transaction of 70 bytes can compare a million keys. Such writes commit much faster than they
    are applied, and everything behind them in the log waits, including the expiry of leases. So
    each node keeps only a few of them in flight. The others are *held* outside the log, where
    cheaper writes overtake them, and where a timeout means that they were certainly not applied.
    """

    def __init__(self, batch_weight_max: int) -> None:
        self._weight_max = BATCHES_MAX * batch_weight_max
        self.held: deque[Write] = deque()
        self.in_flight: list[Write] = []

    def hold(self, write: Write) -> None:
        write.is_held = True
        self.held.append(write)

    def on_applied(self, outcomes: Iterable[Outcome]) -> None:
        applied = {outcome.request_id for outcome in outcomes}
        self.in_flight = [write for write in self.in_flight if write.request_id not in applied]

    def release(self) -> list[Write]:
        """Return the oldest held writes that may be proposed now, or that no client waits for.

        A write that has timed out in the log still counts, because it is still to be applied.
        """
        self.in_flight = [
            write for write in self.in_flight if not (write.queued and write.is_done())
        ]
        weight = sum(write.weight for write in self.in_flight)
        released: list[Write] = []
        while self.held and (weight < self._weight_max or self.held[0].is_done()):
            write = self.held.popleft()
            write.is_held = False
            released.append(write)
            if not write.is_done():
                weight += write.weight
                self.in_flight.append(write)
        return released
