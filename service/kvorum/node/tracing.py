"""Trace spans for sampled requests on their way through Raft.

Requests are batched, so their spans cannot follow the call stack. The driver, the proposals, the
reads and the applier report events here, and bounded tables match them to open spans::

    kvorum.propose           a write, until its outcome
      kvorum.append          on the leader, until the entry is committed and durable
        kvorum.commit        the wait for a quorum
        kvorum.fsync, kvorum.apply
        kvorum.replicate     one per follower, until it acknowledges
          kvorum.follow      on the follower, with its own fsync and apply
    kvorum.read_index        a read, until its index is confirmed
      kvorum.confirm         on the leader, for a follower's request
      kvorum.read            until the index is applied and the read is served

The spans of a batch are children of its first sampled request, and linked to the others. Span
contexts travel between nodes as ``TraceNote`` objects beside the Raft messages. Only requests that
wait on a future are traced; other waiters do not run in their request's context.
"""

from asyncio import Future
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any

from msgspec import Struct

from kvorum.node.types import Waiter
from kvorum.raft.messages import (
    AppendEntries,
    AppendResponse,
    Message,
    Propose,
    ProposeResponse,
    ReadIndex,
    ReadIndexResponse,
    Ready,
    Receipt,
)
from kvorum.raft.state import State
from kvorum.raft.types import Entry, EntryId, Index, NodeId, Role, Term, Ticket
from kvorum.telemetry.spans import (
    LINKS_MAX,
    Attributes,
    Kind,
    Span,
    SpanContext,
    Spans,
    Subject,
    TraceNote,
)

OPEN_MAX = 2048
"""The most spans, entries or tickets in one table. Further ones are not traced."""

AGE_NS_MAX = 10_000_000_000
"""A span that is open for longer than this ends with a timeout error."""

NOTES_MAX = 256
"""The most trace notes in one frame between nodes."""

ABANDONED = "abandoned"
LEADERSHIP_LOST = "leadership_lost"
TIMEOUT = "timeout"
"""Values of the ``error.type`` attribute."""


def overdue(items: Iterable[tuple[Any, Any]], at_ns: int) -> list[Any]:
    """Return the keys of the (key, trace state) pairs older than ``AGE_NS_MAX`` at ``at_ns``.

    ``items`` must be oldest first.
    """
    found = []
    for key, value in items:
        if at_ns - value.at_ns <= AGE_NS_MAX:
            break
        found.append(key)
    return found


def failure_of(future: "Future[Any]") -> str:
    """Return the ``error.type`` of a completed future, or "" if it succeeded."""
    if future.cancelled():
        return "cancelled"
    error = future.exception()
    return "" if error is None else type(error).__qualname__


# --- Replication ----------------------------------------------------------------------


class _Sent(Struct, eq=False):
    id: EntryId
    span: Span
    at_ns: int


class ReplicationTraces:
    """The ``kvorum.replicate`` spans, from first sending an entry until it is acknowledged."""

    def __init__(self, spans: Spans, name_of: Callable[[str], str]) -> None:
        self._spans = spans
        self._name_of = name_of
        self._waiting: dict[NodeId, deque[_Sent]] = {}  # by index
        self._contexts: dict[tuple[NodeId, EntryId], SpanContext] = {}

    @property
    def is_idle(self) -> bool:
        return not self._waiting

    def sent(self, peer: NodeId, entry: EntryId, append: SpanContext, at_ns: int) -> None:
        if (peer, entry) in self._contexts or len(self._contexts) >= OPEN_MAX:
            return
        span = self._spans.start(
            "kvorum.replicate",
            append,
            at_ns,
            kind=Kind.CLIENT,
            attributes={"kvorum.peer": self._name_of(peer)},
        )
        self._contexts[peer, entry] = span.context
        self._waiting.setdefault(peer, deque()).append(_Sent(entry, span, at_ns))

    def context(self, peer: NodeId, entry: EntryId) -> SpanContext | None:
        """Return the span context to send to ``peer`` with an entry, if that is traced."""
        return self._contexts.get((peer, entry))

    def acknowledged(self, response: AppendResponse, at_ns: int) -> None:
        """End the spans of the entries that a follower's response acknowledges."""
        peer = response.sender
        waiting = self._waiting.get(peer)
        while waiting and waiting[0].id <= EntryId(response.term, response.match):
            self._end_first(peer, at_ns)
            waiting = self._waiting.get(peer)

    def end_all(self, at_ns: int, error: str) -> None:
        for peer in list(self._waiting):
            while peer in self._waiting:
                self._end_first(peer, at_ns, error)

    def expire(self, at_ns: int) -> None:
        """End, as timed out, the replication spans of followers that are unreachable or removed."""
        for peer in list(self._waiting):
            while peer in self._waiting and at_ns - self._waiting[peer][0].at_ns > AGE_NS_MAX:
                self._end_first(peer, at_ns, TIMEOUT)

    def _end_first(self, peer: NodeId, at_ns: int, error: str = "") -> None:
        waiting = self._waiting[peer]
        sent = waiting.popleft()
        sent.span.end(at_ns, error)
        del self._contexts[peer, sent.id]
        if not waiting:
            del self._waiting[peer]


# --- Log entries ----------------------------------------------------------------------


class TracedEntry(Struct, eq=False):
    """The open spans of a log entry. ``commit`` is set only on the leader."""

    id: EntryId
    span: Span
    at_ns: int
    commit: Span | None = None
    sync: Span | None = None
    is_durable: bool = False
    is_committed: bool = False

    @property
    def is_led(self) -> bool:
        return self.commit is not None

    def settle(self, at_ns: int) -> None:
        """End the entry's ``kvorum.append`` span on the leader once it is committed and synced."""
        if self.is_led and self.is_durable and self.is_committed:
            self.span.end(at_ns)

    def end_sync(self, at_ns: int, error: str = "") -> None:
        if self.sync is not None:
            self.sync.end(at_ns, error)
            self.sync = None

    def fail(self, at_ns: int, error: str) -> None:
        for span in (self.span, self.commit):
            if span is not None:
                span.end(at_ns, error)


class EntryTraces:
    """The ``kvorum.append`` and ``kvorum.follow`` spans of log entries, and their children."""

    def __init__(self, spans: Spans, replication: ReplicationTraces) -> None:
        self._spans = spans
        self._replication = replication
        self._entries: dict[Index, TracedEntry] = {}  # oldest first
        # Entries whose local sync has not started. A faster quorum can get them applied first.
        self._unsaved: dict[Index, TracedEntry] = {}
        self._uncommitted: deque[TracedEntry] = deque()  # as leader, by index
        self._unacknowledged: deque[TracedEntry] = deque()  # as follower
        self._led_term = Term(0)
        self._applied = Index(0)

    @property
    def is_idle(self) -> bool:
        return not (self._entries or self._unsaved or self._uncommitted or self._unacknowledged)

    def find(self, index: Index, term: Term) -> TracedEntry | None:
        entry = self._entries.get(index)
        return entry if entry is not None and entry.id.term == term else None

    # --- Starting spans ----------------------------------------------------------------

    def lead(
        self, entry: EntryId, parents: Sequence[SpanContext], at_ns: int, attributes: Attributes
    ) -> SpanContext | None:
        """Start the append and commit spans of an entry that this leader appended.

        The append span is a child of the first of ``parents``, and links to the others.
        """
        if max(len(self._entries), len(self._unsaved)) >= OPEN_MAX:
            return None
        span = self._spans.start(
            "kvorum.append",
            parents[0],
            at_ns,
            links=parents[1:],
            attributes={**_place(entry), **attributes},
        )
        commit = self._spans.start("kvorum.commit", span.context, at_ns)
        traced = TracedEntry(entry, span, at_ns, commit)
        self._replace(traced)
        self._uncommitted.append(traced)
        self._led_term = entry.term
        return span.context

    def follow(self, entry: EntryId, context: SpanContext, at_ns: int) -> None:
        """Start the span of an entry received from the leader, unless it is a duplicate."""
        if entry.index <= self._applied or self.find(entry.index, entry.term) is not None:
            return
        waiting = self._unacknowledged
        while waiting and waiting[-1].id.index >= entry.index:  # of an earlier term
            waiting.pop().fail(at_ns, ABANDONED)
        if max(len(self._entries), len(self._unsaved), len(waiting)) >= OPEN_MAX:
            return
        span = self._spans.start(
            "kvorum.follow", context, at_ns, kind=Kind.SERVER, attributes=_place(entry)
        )
        traced = TracedEntry(entry, span, at_ns)
        self._replace(traced)
        waiting.append(traced)

    def _replace(self, traced: TracedEntry) -> None:
        former = self._entries.pop(traced.id.index, None)
        if former is not None:  # It was overwritten.
            former.fail(traced.at_ns, ABANDONED)
        self._entries[traced.id.index] = self._unsaved[traced.id.index] = traced

    # --- Log writes --------------------------------------------------------------------

    def saving(self, entries: Sequence[Entry], at_ns: int) -> list[TracedEntry]:
        """Start a ``kvorum.fsync`` span for each traced entry of a log write, and return those."""
        found = []
        for entry in entries:
            traced = self._unsaved.get(entry.index)
            if traced is not None and traced.id.term == entry.term:
                del self._unsaved[entry.index]
                traced.sync = self._spans.start("kvorum.fsync", traced.span.context, at_ns)
                found.append(traced)
        return found

    def saved(self, entries: Sequence[TracedEntry], at_ns: int, error: str = "") -> None:
        for traced in entries:
            traced.end_sync(at_ns, error)
            traced.is_durable = not error
            traced.settle(at_ns)

    # --- Replication and commit --------------------------------------------------------

    def sent(self, append: AppendEntries, at_ns: int) -> None:
        """Start replication spans for the traced entries of an outgoing message."""
        for entry in append.entries:
            traced = self.find(entry.index, entry.term)
            if traced is not None and traced.is_led:
                self._replication.sent(append.to, traced.id, traced.span.context, at_ns)

    def acknowledged(self, response: AppendResponse, at_ns: int) -> None:
        """End the spans of the entries that this follower is acknowledging."""
        waiting = self._unacknowledged
        while waiting and waiting[0].id.index <= response.match:
            traced = waiting.popleft()
            traced.end_sync(at_ns)  # The sync's own callback may run only after this step.
            traced.span.end(at_ns)

    def committed(self, commit: Index, at_ns: int) -> None:
        waiting = self._uncommitted
        while waiting and waiting[0].id.index <= commit:
            traced = waiting.popleft()
            assert traced.commit is not None, "the leader sets it"
            traced.commit.end(at_ns)
            traced.is_committed = True
            traced.settle(at_ns)

    def leads(self, term: Term, *, is_leader: bool, at_ns: int) -> None:
        """End the spans that this node started as leader with an error, if it no longer leads."""
        if not self._led_term or (is_leader and term == self._led_term):
            return
        self._led_term = Term(0)
        self._uncommitted.clear()
        for index in [index for index, traced in self._entries.items() if traced.is_led]:
            self._entries.pop(index).fail(at_ns, LEADERSHIP_LOST)
            self._unsaved.pop(index, None)
        self._replication.end_all(at_ns, LEADERSHIP_LOST)

    # --- Applying ----------------------------------------------------------------------

    def applied(self, entry: Entry, start_ns: int, at_ns: int) -> None:
        traced = self._entries.pop(entry.index, None)
        if traced is None:
            return
        if traced.id.term != entry.term:
            traced.fail(at_ns, ABANDONED)
            return
        attributes: dict[str, str | int] = {
            **_place(entry.id),
            "kvorum.batch.bytes": len(entry.data),
        }
        self._spans.start("kvorum.apply", traced.span.context, start_ns, attributes=attributes).end(
            at_ns
        )

    def reached(self, index: Index) -> None:
        """Record the last applied log index, without starting or ending a span."""
        self._applied = index

    def restored(self, index: Index, at_ns: int) -> None:
        """Abandon the spans of the entries that a snapshot up to ``index`` replaced."""
        self._applied = index
        for each in [each for each in self._entries if each <= index]:
            self._entries.pop(each).fail(at_ns, ABANDONED)
        for each in [each for each in self._unsaved if each <= index]:
            del self._unsaved[each]

    def expire(self, at_ns: int) -> None:
        for index in overdue(self._entries.items(), at_ns):
            self._entries.pop(index).fail(at_ns, TIMEOUT)
        for index in overdue(self._unsaved.items(), at_ns):
            del self._unsaved[index]
        for waiting in (self._uncommitted, self._unacknowledged):
            while waiting and at_ns - waiting[0].at_ns > AGE_NS_MAX:
                waiting.popleft().fail(at_ns, TIMEOUT)


def _place(entry: EntryId) -> dict[str, int]:
    return {"kvorum.index": entry.index, "kvorum.term": entry.term}


# --- Reads ----------------------------------------------------------------------------


class TracedRead:
    """The open spans of one sampled read."""

    def __init__(self, spans: Spans, request: SpanContext) -> None:
        self._spans = spans
        self._read: Span | None = None
        self._index = spans.start("kvorum.read_index", request, spans.now_ns())

    @property
    def context(self) -> SpanContext:
        return self._index.context

    def link(self, other: SpanContext) -> None:
        self._index.link(other)

    def confirmed(self, index: Index, at_ns: int) -> None:
        """End a traced read's ReadIndex span, and start its ``kvorum.read`` span.

        The latter covers waiting for ``index`` to be applied, and reading.
        """
        self._index.set("kvorum.index", index)
        self._index.end(at_ns)
        self._read = self._spans.start("kvorum.read", self._index.context, at_ns)

    def on_done(self, future: "Future[Any]") -> None:
        at_ns, error = self._spans.now_ns(), failure_of(future)
        self._index.end(at_ns, error)
        if self._read is not None:
            self._read.end(at_ns, error)


class ReadTraces:
    """The sampled reads of the next batch and of the batch in flight."""

    def __init__(self, spans: Spans) -> None:
        self._spans = spans
        self._next: list[TracedRead] = []
        self._in_flight: list[TracedRead] = []
        self._ticket: Ticket | None = None

    def submitted(self, waiter: Waiter[Any]) -> None:
        """Trace a read until ``waiter`` completes, if the current request is sampled."""
        if not isinstance(waiter, Future):
            return
        request = self._spans.current()
        if request is None or len(self._next) >= OPEN_MAX:
            return
        read = TracedRead(self._spans, request.context)
        self._next.append(read)
        waiter.add_done_callback(read.on_done)

    def asked(self, ticket: Ticket, *, is_new: bool) -> None:
        """Associate the traced reads of a batch with the ReadIndex request ``ticket``.

        ``is_new`` means the batch's first attempt, not a retry.
        """
        if is_new:
            self._in_flight, self._next = self._next, []
            for other in self._in_flight[1 : LINKS_MAX + 1]:
                self._in_flight[0].link(other.context)
                other.link(self._in_flight[0].context)
        self._ticket = ticket

    def context(self, ticket: Ticket) -> SpanContext | None:
        """Return the span context to send to the leader with the ReadIndex request ``ticket``."""
        return self._in_flight[0].context if self._in_flight and ticket == self._ticket else None

    def confirmed(self, index: Index) -> None:
        if self._in_flight:
            at_ns = self._spans.now_ns()
            for read in self._in_flight:
                read.confirmed(index, at_ns)
            self._in_flight = []


class _Confirm(Struct, eq=False):
    span: Span
    at_ns: int


class ConfirmTraces:
    """The ``kvorum.confirm`` spans of a leader that handles read index requests of followers."""

    def __init__(self, spans: Spans) -> None:
        self._spans = spans
        self._open: dict[tuple[NodeId, Ticket], _Confirm] = {}  # oldest first

    @property
    def is_idle(self) -> bool:
        return not self._open

    def asked(self, peer: NodeId, ticket: Ticket, context: SpanContext, at_ns: int) -> None:
        if len(self._open) < OPEN_MAX and (peer, ticket) not in self._open:
            span = self._spans.start("kvorum.confirm", context, at_ns, kind=Kind.SERVER)
            self._open[peer, ticket] = _Confirm(span, at_ns)

    def answered(self, peer: NodeId, ticket: Ticket, index: Index | None, at_ns: int) -> None:
        confirm = self._open.pop((peer, ticket), None)
        if confirm is None:
            return
        if index is not None:
            confirm.span.set("kvorum.index", index)
        confirm.span.end(at_ns, "not_leader" if index is None else "")

    def expire(self, at_ns: int) -> None:
        """End, as timed out, the spans of followers' ReadIndex requests that were never handled."""
        for key in overdue(self._open.items(), at_ns):
            self._open.pop(key).span.end(at_ns, TIMEOUT)


# --- Writes ---------------------------------------------------------------------------


class TakenBatch(Struct, eq=False):
    """The spans of the sampled writes that share one log entry."""

    spans: list[Span]
    commands: int
    size_bytes: int
    at_ns: int

    @property
    def contexts(self) -> list[SpanContext]:
        return [span.context for span in self.spans[: LINKS_MAX + 1]]

    def placed(self, entry: EntryId) -> None:
        """Tag the spans of this batch's writes with the index and term of their log entry."""
        for span in self.spans:
            span.set("kvorum.index", entry.index)
            span.set("kvorum.term", entry.term)

    def link_others(self, context: SpanContext) -> None:
        """Link the spans of this batch's writes, except the first, to the batch's span ``context``.

        The batch's span is already a child of the first.
        """
        for span in self.spans[1:]:
            span.link(context)


class WriteTraces:
    """The ``kvorum.propose`` spans, by request id and by the ticket of their batch."""

    def __init__(self, spans: Spans) -> None:
        self._spans = spans
        self._open: dict[str, list[Span]] = {}  # by request id
        self._taken: dict[Ticket, TakenBatch] = {}  # oldest first

    @property
    def is_idle(self) -> bool:
        return not self._taken

    @property
    def has_open(self) -> bool:
        """Whether any sampled write is waiting for its outcome."""
        return bool(self._open)

    def submitted(self, request_id: str, waiter: Waiter[Any]) -> None:
        """Trace a write until ``waiter`` completes, if the current request is sampled."""
        if not isinstance(waiter, Future):
            return
        request = self._spans.current()
        if request is None or len(self._open) >= OPEN_MAX:
            return
        span = self._spans.start("kvorum.propose", request.context, self._spans.now_ns())
        self._open.setdefault(request_id, []).append(span)
        waiter.add_done_callback(partial(self._on_done, request_id, span))

    def _on_done(self, request_id: str, span: Span, future: "Future[Any]") -> None:
        span.end(self._spans.now_ns(), failure_of(future))
        spans = self._open.get(request_id, [])
        if span in spans:
            spans.remove(span)
        if not spans:
            self._open.pop(request_id, None)

    def taken(self, ticket: Ticket, request_ids: Sequence[str], size_bytes: int) -> None:
        """Group the spans of the sampled writes that are proposed as one batch under ``ticket``."""
        if len(self._taken) >= OPEN_MAX:
            return
        spans = [span for each in request_ids for span in self._open.get(each, ())]
        if not spans:
            return
        commands = len(request_ids)
        self._taken[ticket] = TakenBatch(spans, commands, size_bytes, self._spans.now_ns())
        for span in spans:
            span.set("kvorum.batch.commands", commands)
            span.set("kvorum.batch.bytes", size_bytes)

    def find(self, ticket: Ticket) -> TakenBatch | None:
        return self._taken.get(ticket)

    def settle(self, ticket: Ticket) -> TakenBatch | None:
        """Remove and return the spans of the write batch ``ticket``, or None if it is not traced.

        Call this when its receipt has arrived.
        """
        return self._taken.pop(ticket, None)

    def expire(self, at_ns: int) -> None:
        """Stop tracking traced write batches that the leader never acknowledged.

        Their writes are retried under new tickets.
        """
        for ticket in overdue(self._taken.items(), at_ns):
            del self._taken[ticket]


# --- The interface to the node --------------------------------------------------------


class _Proposed(Struct, eq=False):
    """The span contexts of a forwarded batch: first the follower's, then the leader's append."""

    at_ns: int
    contexts: list[SpanContext] = []


_Proposals = dict[tuple[NodeId, Ticket], _Proposed]


class NodeTracing:
    """All trace state of one node. Use it only on the event loop.

    It implements :class:`~kvorum.telemetry.spans.FrameTraces` for the transport.
    """

    def __init__(self, spans: Spans, name_of: Callable[[str], str]) -> None:
        self.spans = spans
        self.writes = WriteTraces(spans)
        self.reads = ReadTraces(spans)
        self._replication = ReplicationTraces(spans, name_of)
        self.entries = EntryTraces(spans, self._replication)
        self._confirms = ConfirmTraces(spans)
        self._proposed: _Proposals = {}  # forwarded, not yet appended; oldest first
        self._responding: _Proposals = {}  # appended, receipt not yet sent; oldest first

    @property
    def is_idle(self) -> bool:
        """Whether no sampled request is waiting for the core, the disk or a peer."""
        return (
            self.entries.is_idle
            and self._replication.is_idle
            and self.writes.is_idle
            and self._confirms.is_idle
            and not self._proposed
            and not self._responding
        )

    # --- From the driver ---------------------------------------------------------------

    def ready(self, ready: Ready, state: State) -> None:
        """Start and end trace spans for the receipts, messages and commits in a Raft ``Ready``.

        Call this just before the driver processes it.
        """
        if self.is_idle:
            return
        at_ns = self.spans.now_ns()
        self.entries.leads(state.term, is_leader=state.role is Role.LEADER, at_ns=at_ns)
        for receipt in ready.receipts:
            self._on_receipt(receipt, state)
        for message in ready.messages:
            self._on_message(message, at_ns)
        self.entries.committed(state.log.commit, at_ns)
        self._expire(at_ns)

    def _on_receipt(self, receipt: Receipt, state: State) -> None:
        batch, entry = self.writes.settle(receipt.ticket), receipt.entry
        if batch is None or entry is None:
            return
        batch.placed(entry)
        if state.role is not Role.LEADER or entry.term != state.term:
            return
        attributes = {
            "kvorum.batch.commands": batch.commands,
            "kvorum.batch.bytes": batch.size_bytes,
        }
        context = self.entries.lead(entry, batch.contexts, batch.at_ns, attributes)
        if context is not None:
            batch.link_others(context)

    def _on_message(self, message: Message, at_ns: int) -> None:
        match message:
            case AppendEntries():
                if message.entries:
                    self.entries.sent(message, at_ns)
            case AppendResponse(success=True):
                self.entries.acknowledged(message, at_ns)
            case ProposeResponse():
                self._on_propose_response(message, at_ns)
            case ReadIndexResponse():
                self._confirms.answered(message.to, message.ticket, message.index, at_ns)
            case _:
                pass

    def _on_propose_response(self, response: ProposeResponse, at_ns: int) -> None:
        key = response.to, response.ticket
        proposed = self._proposed.pop(key, None)
        if proposed is None or response.entry is None:
            return
        context = self.entries.lead(response.entry, proposed.contexts, proposed.at_ns, {})
        if context is not None and len(self._responding) < OPEN_MAX:
            self._responding[key] = _Proposed(at_ns, [context])

    def _expire(self, at_ns: int) -> None:
        for traces in (self.writes, self.entries, self._replication, self._confirms):
            traces.expire(at_ns)
        for table in (self._proposed, self._responding):
            for key in overdue(table.items(), at_ns):
                del table[key]

    # --- From the log, the applier and peers -------------------------------------------

    def saving(self, entries: Sequence[Entry], written: "Future[None]") -> None:
        """Start fsync spans for the traced entries of a log write, to end when ``written`` does."""
        if self.entries.is_idle:
            return
        saving = self.entries.saving(entries, self.spans.now_ns())
        if saving:
            written.add_done_callback(
                lambda done: self.entries.saved(saving, self.spans.now_ns(), failure_of(done))
            )

    def before_apply(self, entry: Entry) -> int | None:
        """Return the start time of the entry's apply span, or None if nothing is being traced."""
        if self.entries.is_idle:
            return None
        start_ns = self.spans.now_ns()
        self.entries.committed(entry.index, start_ns)
        return start_ns

    def after_apply(self, entry: Entry, start_ns: int | None) -> None:
        """Record the apply span of a traced entry. ``start_ns`` comes from :meth:`before_apply`."""
        if start_ns is not None:
            self.entries.applied(entry, start_ns, self.spans.now_ns())
        self.entries.reached(entry.index)

    def restored(self, index: Index) -> None:
        self.entries.restored(index, self.spans.now_ns())

    def delivered(self, messages: Sequence[Message]) -> None:
        """End the replication spans of the entries that incoming Raft messages acknowledge."""
        if self._replication.is_idle:
            return
        at_ns = self.spans.now_ns()
        for message in messages:
            if isinstance(message, AppendResponse) and message.success:
                self._replication.acknowledged(message, at_ns)

    # --- From the transport ------------------------------------------------------------

    def outgoing(self, peer: NodeId, messages: Sequence[Message]) -> Sequence[TraceNote]:
        """Return the trace contexts to send to ``peer`` along with these Raft messages."""
        notes: list[TraceNote] = []
        for message in messages:
            match message:
                case AppendEntries(entries=entries):
                    if entries and not self._replication.is_idle:
                        notes += self._entry_notes(peer, entries)
                case Propose(ticket=ticket):
                    batch = self.writes.find(ticket)
                    contexts = batch.contexts if batch is not None else ()
                    notes += (TraceNote(Subject.PROPOSAL, ticket, 0, each) for each in contexts)
                case ProposeResponse(ticket=ticket):
                    responding = self._responding.pop((peer, ticket), None)
                    if responding is not None:
                        [context] = responding.contexts
                        notes.append(TraceNote(Subject.RECEIPT, ticket, 0, context))
                case ReadIndex(ticket=ticket):
                    asking = self.reads.context(ticket)
                    if asking is not None:
                        notes.append(TraceNote(Subject.READ, ticket, 0, asking))
                case _:
                    pass
        return notes[:NOTES_MAX]

    def _entry_notes(self, peer: NodeId, entries: Sequence[Entry]) -> list[TraceNote]:
        found = ((entry, self._replication.context(peer, entry.id)) for entry in entries)
        return [
            TraceNote(Subject.ENTRY, entry.index, entry.term, context)
            for entry, context in found
            if context is not None
        ]

    def incoming(self, peer: NodeId, notes: Sequence[TraceNote]) -> None:
        """Continue the traces whose contexts ``peer`` sent along with its Raft messages.

        Call this before those messages are delivered.
        """
        at_ns = self.spans.now_ns()
        for note in notes[:NOTES_MAX]:
            if self.spans.accepts(note.context):
                self._on_note(peer, note, at_ns)

    def _on_note(self, peer: NodeId, note: TraceNote, at_ns: int) -> None:
        ticket = Ticket(note.number)
        match note.subject:
            case Subject.ENTRY:
                entry = EntryId(Term(note.term), Index(note.number))
                self.entries.follow(entry, note.context, at_ns)
            case Subject.PROPOSAL:
                self._on_proposal(peer, ticket, note.context, at_ns)
            case Subject.RECEIPT:
                batch = self.writes.find(ticket)
                if batch is not None:
                    batch.link_others(note.context)
            case Subject.READ:
                self._confirms.asked(peer, ticket, note.context, at_ns)

    def _on_proposal(self, peer: NodeId, ticket: Ticket, context: SpanContext, at_ns: int) -> None:
        proposed = self._proposed.get((peer, ticket))
        if proposed is None:
            if len(self._proposed) >= OPEN_MAX:
                return
            proposed = self._proposed[peer, ticket] = _Proposed(at_ns)
        if len(proposed.contexts) <= LINKS_MAX:
            proposed.contexts.append(context)
