"""Trace spans for sampled requests on their way through Raft.

Requests are batched, so their spans cannot follow the call stack. The driver, the proposals, the
reads and the applier report events here, and bounded tables match them to open spans::

    kvorum.check             a write's wait for applications (kvorum.node.mirrors)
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
contexts travel between nodes as ``TraceNote`` objects beside the Raft messages.
"""

from asyncio import CancelledError, Future
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import chain, takewhile
from typing import Any

from msgspec import Struct

from kvorum.node.waiters import Waiter, observe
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
    Span,
    SpanContext,
    SpanKind,
    Spans,
    Subject,
    TraceNote,
)

OPEN_MAX = 2048
"""The most spans, entries or tickets in one table. Further ones are not traced."""

AGE_NS_MAX = 10_000_000_000
"""A span that is open for longer than this ends with a timeout error."""
_EXPIRY_INTERVAL_NS = AGE_NS_MAX // 10

NOTES_MAX = 256
"""The most trace notes in one frame between nodes."""

ABANDONED = "abandoned"
CANCELLED = "cancelled"
LEADERSHIP_LOST = "leadership_lost"
TIMEOUT = "timeout"
"""Values of the ``error.type`` attribute."""


class _Timed(Struct, eq=False):
    at_ns: int


class _Open(_Timed):
    span: Span


def pop_overdue[Traced: _Timed](table: dict[Any, Traced], at_ns: int) -> list[Traced]:
    """Remove and return the values older than ``AGE_NS_MAX`` from a table that is oldest first."""
    overdue = takewhile(lambda key: at_ns - table[key].at_ns > AGE_NS_MAX, table)
    return [table.pop(key) for key in list(overdue)]


def _error_type(error: BaseException | None) -> str:
    if error is None:
        return ""
    return CANCELLED if isinstance(error, CancelledError) else type(error).__qualname__


# --- Replication ----------------------------------------------------------------------


class ReplicationTraces:
    """The ``kvorum.replicate`` spans, from first sending an entry until it is acknowledged."""

    def __init__(self, spans: Spans, name_of: Callable[[str], str]) -> None:
        self._spans = spans
        self._name_of = name_of
        self._waiting: dict[NodeId, dict[EntryId, _Open]] = {}  # oldest first
        self.tables = (self._waiting,)

    def sent(self, peer: NodeId, entry: EntryId, append: SpanContext, at_ns: int) -> None:
        waiting = self._waiting.get(peer, {})
        if entry not in waiting and sum(map(len, self._waiting.values())) < OPEN_MAX:
            named = {"kvorum.peer": self._name_of(peer)}
            span = self._spans.start(
                "kvorum.replicate", append, at_ns, kind=SpanKind.CLIENT, attributes=named
            )
            waiting[entry] = _Open(at_ns, span)
            self._waiting[peer] = waiting

    def context(self, peer: NodeId, entry: EntryId) -> SpanContext | None:
        """Return the span context to send to ``peer`` with an entry, if that is traced."""
        sent = self._waiting.get(peer, {}).get(entry)
        return None if sent is None else sent.span.context

    def acknowledged(self, response: AppendResponse, at_ns: int) -> None:
        """End the spans of the entries that a follower's response acknowledges."""
        waiting = self._waiting.get(response.sender)
        while waiting:
            entry = next(iter(waiting))
            if (entry.term, entry.index) > (response.term, response.match):
                return
            waiting.pop(entry).span.end(at_ns)
        self._waiting.pop(response.sender, None)

    def end_all(self, at_ns: int, error: str) -> None:
        for waiting in self._waiting.values():
            for sent in waiting.values():
                sent.span.end(at_ns, error)
        self._waiting.clear()

    def expire(self, at_ns: int) -> None:
        """End, as timed out, the replication spans of followers that are unreachable or removed."""
        for peer, waiting in list(self._waiting.items()):
            for sent in pop_overdue(waiting, at_ns):
                sent.span.end(at_ns, TIMEOUT)
            if not waiting:
                del self._waiting[peer]


# --- Log entries ----------------------------------------------------------------------


class TracedEntry(_Open):
    """The open spans of a log entry. ``commit`` is set only on the leader."""

    id: EntryId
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
        self.span.end(at_ns, error)
        if self.commit is not None:
            self.commit.end(at_ns, error)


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
        self._applied = Index(0)  # of any entry, traced or not
        self.tables = (self._entries, self._unsaved, self._uncommitted, self._unacknowledged)

    def find(self, index: Index, term: Term) -> TracedEntry | None:
        entry = self._entries.get(index)
        return entry if entry is not None and entry.id.term == term else None

    def lead(
        self, entry: EntryId, parents: Sequence[SpanContext], at_ns: int, attributes: Attributes
    ) -> SpanContext | None:
        """Start the append and commit spans of an entry that this leader appended.

        The append span is a child of the first of ``parents``, and links to the others.
        """
        if max(len(self._entries), len(self._unsaved)) >= OPEN_MAX:
            return None
        attributes = {**_place(entry), **attributes}
        span = self._spans.start(
            "kvorum.append", parents[0], at_ns, links=parents[1:], attributes=attributes
        )
        commit = self._spans.start("kvorum.commit", span.context, at_ns)
        traced = TracedEntry(at_ns, span, entry, commit)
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
            "kvorum.follow", context, at_ns, kind=SpanKind.SERVER, attributes=_place(entry)
        )
        traced = TracedEntry(at_ns, span, entry)
        self._replace(traced)
        waiting.append(traced)

    def _replace(self, traced: TracedEntry) -> None:
        former = self._entries.pop(traced.id.index, None)
        if former is not None:  # It was overwritten.
            former.fail(traced.at_ns, ABANDONED)
        self._entries[traced.id.index] = self._unsaved[traced.id.index] = traced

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

    def applied(self, entry: Entry, start_ns: int, at_ns: int) -> None:
        traced = self._entries.pop(entry.index, None)
        if traced is None:
            return
        if traced.id.term != entry.term:
            traced.fail(at_ns, ABANDONED)
            return
        attributes = {**_place(traced.id), "kvorum.batch.bytes": len(entry.data)}
        parent = traced.span.context
        self._spans.start("kvorum.apply", parent, start_ns, attributes=attributes).end(at_ns)

    def reached(self, index: Index) -> None:
        """Record the last applied log index, without starting or ending a span."""
        self._applied = index

    def restored(self, index: Index, at_ns: int) -> None:
        """Abandon the spans of the entries that a snapshot up to ``index`` replaced."""
        self._applied = index
        for replaced in [traced for traced in self._entries if traced <= index]:
            self._entries.pop(replaced).fail(at_ns, ABANDONED)
        for replaced in [unsaved for unsaved in self._unsaved if unsaved <= index]:
            del self._unsaved[replaced]

    def expire(self, at_ns: int) -> None:
        for traced in pop_overdue(self._entries, at_ns):
            traced.fail(at_ns, TIMEOUT)
        pop_overdue(self._unsaved, at_ns)
        for waiting in (self._uncommitted, self._unacknowledged):
            while waiting and at_ns - waiting[0].at_ns > AGE_NS_MAX:
                waiting.popleft().fail(at_ns, TIMEOUT)


def _place(entry: EntryId) -> dict[str, int]:
    return {"kvorum.index": entry.index, "kvorum.term": entry.term}


# --- Reads ----------------------------------------------------------------------------


class TracedRead(Struct, eq=False):
    """The spans of a sampled read. ``read`` covers waiting for the index to apply, and reading."""

    index: Span
    read: Span | None = None


class ReadTraces:
    """The sampled reads of the next batch and of the batch in flight."""

    def __init__(self, spans: Spans) -> None:
        self._spans = spans
        self._next: list[TracedRead] = []
        self._in_flight: list[TracedRead] = []
        self._ticket: Ticket | None = None

    def submitted[Result](self, waiter: Waiter[Result]) -> Waiter[Result]:
        """Trace a read if the current request is sampled. Return the waiter to complete."""
        request = self._spans.current()
        if request is None or len(self._next) >= OPEN_MAX:
            return waiter
        span = self._spans.start("kvorum.read_index", request.context, self._spans.now_ns())
        self._next.append(traced := TracedRead(span))
        return observe(waiter, partial(self._on_done, traced))

    def _on_done(self, traced: TracedRead, _: object, failure: BaseException | None) -> None:
        at_ns, error = self._spans.now_ns(), _error_type(failure)
        traced.index.end(at_ns, error)
        if traced.read is not None:
            traced.read.end(at_ns, error)

    def asked(self, ticket: Ticket, *, is_new: bool) -> None:
        """Associate a batch's reads with a ReadIndex request. ``is_new`` is false for a retry."""
        if is_new:
            self._in_flight, self._next = self._next, []
            for other in self._in_flight[1 : LINKS_MAX + 1]:
                self._in_flight[0].index.link(other.index.context)
                other.index.link(self._in_flight[0].index.context)
        self._ticket = ticket

    def context(self, ticket: Ticket) -> SpanContext | None:
        """Return the span context to send to the leader with the ReadIndex request ``ticket``."""
        is_traced = self._in_flight and ticket == self._ticket
        return self._in_flight[0].index.context if is_traced else None

    def confirmed(self, index: Index) -> None:
        if self._in_flight:
            at_ns = self._spans.now_ns()
            for traced in self._in_flight:
                traced.index.set("kvorum.index", index)
                traced.index.end(at_ns)
                traced.read = self._spans.start("kvorum.read", traced.index.context, at_ns)
            self._in_flight = []


class ConfirmTraces:
    """The ``kvorum.confirm`` spans of a leader that handles read index requests of followers."""

    def __init__(self, spans: Spans) -> None:
        self._spans = spans
        self._open: dict[tuple[NodeId, Ticket], _Open] = {}  # oldest first
        self.tables = (self._open,)

    def asked(self, peer: NodeId, ticket: Ticket, context: SpanContext, at_ns: int) -> None:
        if len(self._open) < OPEN_MAX and (peer, ticket) not in self._open:
            span = self._spans.start("kvorum.confirm", context, at_ns, kind=SpanKind.SERVER)
            self._open[peer, ticket] = _Open(at_ns, span)

    def answered(self, peer: NodeId, ticket: Ticket, index: Index | None, at_ns: int) -> None:
        confirm = self._open.pop((peer, ticket), None)
        if confirm is None:
            return
        if index is not None:
            confirm.span.set("kvorum.index", index)
        confirm.span.end(at_ns, "not_leader" if index is None else "")

    def expire(self, at_ns: int) -> None:
        """End, as timed out, the spans of followers' ReadIndex requests that were never handled."""
        for confirm in pop_overdue(self._open, at_ns):
            confirm.span.end(at_ns, TIMEOUT)


# --- Writes ---------------------------------------------------------------------------


class TakenBatch(_Timed):
    """The spans of the sampled writes that share one log entry."""

    spans: list[Span]
    attributes: Attributes

    @property
    def contexts(self) -> list[SpanContext]:
        return [span.context for span in self.spans[: LINKS_MAX + 1]]

    def tag(self, attributes: Attributes) -> None:
        for span in self.spans:
            for name, value in attributes.items():
                span.set(name, value)

    def link_others(self, context: SpanContext) -> None:
        """Link the writes to their batch's span, except the first, which is its parent."""
        for span in self.spans[1:]:
            span.link(context)


class WriteTraces:
    """The ``kvorum.propose`` spans, by request id and by the ticket of their batch."""

    def __init__(self, spans: Spans) -> None:
        self._spans = spans
        self._open: dict[str, list[Span]] = {}  # by request id
        self._taken: dict[Ticket, TakenBatch] = {}  # oldest first
        self.tables = (self._taken,)

    @property
    def has_open(self) -> bool:
        """Whether any sampled write is waiting for its outcome."""
        return bool(self._open)

    def submitted[Result](self, request_id: str, waiter: Waiter[Result]) -> Waiter[Result]:
        """Trace a write if the current request is sampled. Return the waiter to complete."""
        request = self._spans.current()
        if request is None or len(self._open) >= OPEN_MAX:
            return waiter
        span = self._spans.start("kvorum.propose", request.context, self._spans.now_ns())
        self._open.setdefault(request_id, []).append(span)
        return observe(waiter, partial(self._on_done, request_id, span))

    def _on_done(self, request_id: str, span: Span, _: object, error: BaseException | None) -> None:
        span.end(self._spans.now_ns(), _error_type(error))
        spans = self._open.get(request_id, [])
        if span in spans:
            spans.remove(span)
        if not spans:
            self._open.pop(request_id, None)

    def taken(self, ticket: Ticket, request_ids: Sequence[str], size_bytes: int) -> None:
        """Group the spans of the sampled writes that are proposed as one batch under ``ticket``."""
        if len(self._taken) >= OPEN_MAX:
            return
        spans = [span for request_id in request_ids for span in self._open.get(request_id, ())]
        if spans:
            sizes = {"kvorum.batch.commands": len(request_ids), "kvorum.batch.bytes": size_bytes}
            self._taken[ticket] = TakenBatch(self._spans.now_ns(), spans, sizes)
            self._taken[ticket].tag(sizes)

    def find(self, ticket: Ticket) -> TakenBatch | None:
        return self._taken.get(ticket)

    def settle(self, ticket: Ticket) -> TakenBatch | None:
        """Remove and return the traced write batch whose receipt has arrived, if there is one."""
        return self._taken.pop(ticket, None)

    def expire(self, at_ns: int) -> None:
        """Drop the batches that got no receipt. Their writes are retried under new tickets."""
        pop_overdue(self._taken, at_ns)


# --- The interface to the node --------------------------------------------------------


class _Proposed(_Timed):
    """The span contexts of a forwarded batch: first the follower's, then the leader's append."""

    contexts: list[SpanContext] = []


type _Proposals = dict[tuple[NodeId, Ticket], _Proposed]


class NodeTracing:
    """All trace state of one node. Use it only on the event loop.

    It implements :class:`~kvorum.telemetry.spans.FrameTraces` for the transport. Most calls find
    the ``tables`` of open spans empty, and return at once. Those tables are never replaced.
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
        self._expired_ns = 0
        parts = (self.entries, self._replication, self.writes, self._confirms)
        self._tables = [self._proposed, self._responding, *chain(*(part.tables for part in parts))]

    # --- From the driver ---------------------------------------------------------------

    def ready(self, ready: Ready, state: State) -> None:
        """Start and end the spans for a Raft ``Ready``, just before the driver processes it."""
        if not any(self._tables):
            return
        at_ns = self.spans.now_ns()
        self.entries.leads(state.term, is_leader=state.role is Role.LEADER, at_ns=at_ns)
        for receipt in ready.receipts:
            self._on_receipt(receipt, state)
        for message in ready.messages:
            self._on_message(message, at_ns)
        self.entries.committed(state.log.commit, at_ns)
        if abs(at_ns - self._expired_ns) >= _EXPIRY_INTERVAL_NS:  # The clock can step back.
            self._expire(at_ns)

    def _on_receipt(self, receipt: Receipt, state: State) -> None:
        batch, entry = self.writes.settle(receipt.ticket), receipt.entry
        if batch is None or entry is None:
            return
        batch.tag(_place(entry))
        if state.role is not Role.LEADER or entry.term != state.term:
            return
        context = self.entries.lead(entry, batch.contexts, batch.at_ns, batch.attributes)
        if context is not None:
            batch.link_others(context)

    def _on_message(self, message: Message, at_ns: int) -> None:
        if type(message) is AppendEntries:  # This is faster than a match statement.
            self.entries.sent(message, at_ns)
        elif type(message) is AppendResponse and message.success:
            self.entries.acknowledged(message, at_ns)
        elif type(message) is ProposeResponse:
            self._on_propose_response(message, at_ns)
        elif type(message) is ReadIndexResponse:
            self._confirms.answered(message.to, message.ticket, message.index, at_ns)

    def _on_propose_response(self, response: ProposeResponse, at_ns: int) -> None:
        key = response.to, response.ticket
        proposed = self._proposed.pop(key, None)
        if proposed is None or response.entry is None:
            return
        context = self.entries.lead(response.entry, proposed.contexts, proposed.at_ns, {})
        if context is not None and len(self._responding) < OPEN_MAX:
            self._responding[key] = _Proposed(at_ns, [context])

    def _expire(self, at_ns: int) -> None:
        self._expired_ns = at_ns
        for traces in (self.writes, self.entries, self._replication, self._confirms):
            traces.expire(at_ns)
        pop_overdue(self._proposed, at_ns)
        pop_overdue(self._responding, at_ns)

    # --- From the log, the applier and peers -------------------------------------------

    def saving(self, entries: Sequence[Entry], written: Future[None]) -> None:
        """Start fsync spans for the traced entries of a log write, to end when ``written`` does."""
        if not any(self.entries.tables):
            return
        saving = self.entries.saving(entries, self.spans.now_ns())
        if saving:
            observe(
                written,
                lambda _, error: self.entries.saved(
                    saving, self.spans.now_ns(), _error_type(error)
                ),
            )

    def before_apply(self, entry: Entry) -> int | None:
        """Return the start time of the entry's apply span, or None if nothing is being traced."""
        if not any(self.entries.tables):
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
        if not any(self._replication.tables):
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
            if type(message) is AppendEntries:
                if message.entries and any(self._replication.tables):
                    notes += self._entry_notes(peer, message.entries)
            elif type(message) is Propose and (batch := self.writes.find(message.ticket)):
                contexts = batch.contexts
                notes += (
                    TraceNote(Subject.PROPOSAL, message.ticket, 0, context) for context in contexts
                )
            elif type(message) is ProposeResponse:
                if found := self._responding.pop((peer, message.ticket), None):
                    notes.append(TraceNote(Subject.RECEIPT, message.ticket, 0, found.contexts[0]))
            elif type(message) is ReadIndex and (asking := self.reads.context(message.ticket)):
                notes.append(TraceNote(Subject.READ, message.ticket, 0, asking))
        return notes[:NOTES_MAX]

    def _entry_notes(self, peer: NodeId, entries: Sequence[Entry]) -> Iterator[TraceNote]:
        for entry in entries:
            if (context := self._replication.context(peer, entry.id)) is not None:
                yield TraceNote(Subject.ENTRY, entry.index, entry.term, context)

    def incoming(self, peer: NodeId, notes: Sequence[TraceNote]) -> None:
        """Continue the traces that ``peer`` sent, before its Raft messages are delivered."""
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
