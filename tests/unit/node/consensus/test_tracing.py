"""Trace spans of requests, log entries and replication."""

import asyncio
from asyncio import Future
from unittest.mock import Mock

import pytest

from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.applier import Applier
from kvorum.node.consensus.log_time import LogTime
from kvorum.node.consensus.tracing import (
    AGE_NS_MAX,
    NOTES_MAX,
    OPEN_MAX,
    ConfirmTraces,
    EntryTraces,
    NodeTracing,
    ReplicationTraces,
    WriteTraces,
)
from kvorum.raft.messages import AppendEntries, AppendResponse, Propose
from kvorum.raft.types import Entry, EntryId, EntryKind, Index, NodeId, Term, Ticket
from kvorum.telemetry.spans import LINKS_MAX, Subject, TraceNote
from tests.support.node.fakes import OTHER, Bench, batch, entry, node_context
from tests.support.telemetry.recorded_spans import Recorded, RecordedSpans
from tests.unit.node.driver_bench import DriverBench, append_from

# --- Span tables ----------------------------------------------------------------------

SELF, PEER, OTHER_PEER = NodeId("a:1"), NodeId("b:1"), NodeId("c:1")


def eid(term: int, index: int) -> EntryId:
    return EntryId(Term(term), Index(index))


def traced_entry(term: int, index: int) -> Entry:
    return Entry(Term(term), Index(index), EntryKind.COMMANDS, b"data")


def append(*entries: Entry, to: NodeId = PEER) -> AppendEntries:
    return AppendEntries(
        to=to,
        sender=SELF,
        term=entries[-1].term,
        prev=eid(entries[0].term, entries[0].index - 1),
        entries=entries,
        commit=Index(0),
    )


def accepted(term: int, match: int, sender: NodeId = PEER) -> AppendResponse:
    return AppendResponse(to=SELF, sender=sender, term=Term(term), success=True, match=Index(match))


class EntryBench:
    def __init__(self) -> None:
        self.spans = RecordedSpans()
        self.replication = ReplicationTraces(self.spans, str)
        self.entries = EntryTraces(self.spans, self.replication)
        self.now_ns = 0

    def lead(self, term: int, index: int) -> Recorded:
        context = self.entries.lead(eid(term, index), [self.spans.context(1)], self.now_ns, {})
        return next(each for each in reversed(self.spans.made) if each.context == context)

    def follow(self, term: int, index: int) -> None:
        self.entries.follow(eid(term, index), self.spans.context(1), self.now_ns)

    def sync(self, *entries: Entry, error: str = "") -> None:
        self.entries.saved(self.entries.saving(entries, self.now_ns), self.now_ns, error)


@pytest.fixture
def bench() -> EntryBench:
    return EntryBench()


# --- on the leader -----------------------------------------------------------------------


@pytest.mark.parametrize("first", ["commit", "sync"])
def test_an_append_ends_once_it_is_committed_and_durable(bench: EntryBench, first: str) -> None:
    span = bench.lead(1, 3)
    for step in (first, {"commit": "sync", "sync": "commit"}[first]):
        assert span.end_ns is None
        bench.now_ns += 1
        if step == "commit":
            bench.entries.committed(Index(3), bench.now_ns)
        else:
            bench.sync(traced_entry(1, 3))
    assert (span.end_ns, span.error) == (2, "")


def test_a_failed_sync_marks_its_span(bench: EntryBench) -> None:
    span = bench.lead(1, 3)
    bench.sync(traced_entry(1, 3), error="OSError")
    bench.entries.committed(Index(3), 1)
    assert bench.spans.one("kvorum.fsync").error == "OSError"
    assert span.end_ns is None


def test_an_entry_of_another_term_does_not_match_the_span(bench: EntryBench) -> None:
    bench.lead(2, 3)
    bench.sync(traced_entry(1, 3))
    bench.entries.sent(append(traced_entry(1, 3)), 0)
    assert not bench.spans.named("kvorum.fsync")
    assert not bench.spans.named("kvorum.replicate")
    bench.entries.applied(traced_entry(3, 3), 0, 0)
    assert not bench.spans.named("kvorum.apply")
    assert bench.spans.one("kvorum.append").error == "abandoned"


def test_spans_end_only_when_the_term_changes(bench: EntryBench) -> None:
    span = bench.lead(2, 3)
    bench.entries.leads(Term(2), is_leader=True, at_ns=1)
    assert span in bench.spans.open
    bench.entries.leads(Term(3), is_leader=True, at_ns=2)  # elected again meanwhile
    assert (span.end_ns, span.error) == (2, "leadership_lost")
    assert bench.spans.one("kvorum.commit").error == "leadership_lost"


# --- sent to peers -----------------------------------------------------------------------


def test_an_entry_is_sent_once_however_often_it_is_repeated(bench: EntryBench) -> None:
    bench.lead(1, 3)
    for _ in range(3):
        bench.entries.sent(append(traced_entry(1, 3)), 0)
    bench.entries.sent(append(traced_entry(1, 3), to=OTHER_PEER), 0)
    found = bench.spans.named("kvorum.replicate")
    assert [span.attributes["kvorum.peer"] for span in found] == [PEER, OTHER_PEER]
    assert bench.replication.context(PEER, eid(1, 3)) == found[0].context


def test_an_acknowledgement_ends_all_that_it_covers(bench: EntryBench) -> None:
    for index in (3, 4, 5):
        bench.lead(1, index)
    bench.entries.sent(append(traced_entry(1, 3), traced_entry(1, 4), traced_entry(1, 5)), 0)
    bench.replication.acknowledged(accepted(1, 4), 7)
    assert [span.end_ns for span in bench.spans.named("kvorum.replicate")] == [7, 7, None]
    assert bench.replication.context(PEER, eid(1, 3)) is None


def test_an_ack_from_an_earlier_term_or_another_peer_does_not_end_a_span(bench: EntryBench) -> None:
    bench.lead(2, 3)
    bench.entries.sent(append(traced_entry(2, 3)), 0)
    bench.replication.acknowledged(accepted(1, 9), 7)
    bench.replication.acknowledged(accepted(2, 9, OTHER_PEER), 7)
    assert bench.spans.one("kvorum.replicate").end_ns is None


# --- on a follower -----------------------------------------------------------------------


def test_a_repeated_entry_is_followed_once(bench: EntryBench) -> None:
    bench.follow(1, 3)
    bench.follow(1, 3)
    bench.entries.reached(Index(4))
    bench.follow(1, 4)
    assert len(bench.spans.named("kvorum.follow")) == 1


def test_overwritten_entries_end_their_spans_as_abandoned(bench: EntryBench) -> None:
    for index in (3, 4, 5):
        bench.follow(1, index)
    bench.follow(2, 4)
    bench.entries.acknowledged(accepted(2, 4), 9)
    found = bench.spans.named("kvorum.follow")
    assert [span.error for span in found] == ["", "abandoned", "abandoned", ""]
    assert [span.end_ns for span in found] == [9, 0, 0, 9]


def test_an_entry_applied_before_it_is_durable_still_ends(bench: EntryBench) -> None:
    """A majority of other nodes may commit it first."""
    bench.follow(1, 3)
    syncs = bench.entries.saving([traced_entry(1, 3)], 1)
    bench.entries.applied(traced_entry(1, 3), 2, 3)
    bench.entries.saved(syncs, 4)
    bench.entries.acknowledged(accepted(1, 3), 5)
    assert bench.spans.one("kvorum.fsync").end_ns == 4
    assert (bench.spans.one("kvorum.apply").end_ns, bench.spans.one("kvorum.follow").end_ns) == (
        3,
        5,
    )
    assert not any(bench.entries.tables)


def test_a_sync_ends_before_the_acknowledgement_that_it_allows(bench: EntryBench) -> None:
    """The event loop reports the end of the sync only later."""
    bench.follow(1, 3)
    saving = bench.entries.saving([traced_entry(1, 3)], 1)
    bench.entries.acknowledged(accepted(1, 3), 4)
    bench.entries.saved(saving, 6)
    assert bench.spans.one("kvorum.fsync").end_ns == 4
    assert bench.spans.one("kvorum.follow").end_ns == 4


@pytest.mark.parametrize("is_led", [True, False])
def test_an_entry_applied_before_its_sync_starts_gets_an_fsync_span(
    bench: EntryBench, is_led: bool
) -> None:
    """The disk was still busy with earlier entries."""
    (bench.lead if is_led else bench.follow)(1, 3)
    bench.entries.committed(Index(3), 1)
    bench.entries.applied(traced_entry(1, 3), 2, 3)
    assert any(bench.entries.tables)
    bench.now_ns = 4
    bench.sync(traced_entry(1, 3))
    bench.entries.acknowledged(accepted(1, 3), 5)
    assert bench.spans.one("kvorum.fsync").end_ns == 4
    assert not bench.spans.open
    assert not any(bench.entries.tables)


def test_a_snapshot_takes_the_place_of_entries(bench: EntryBench) -> None:
    for index in (3, 4, 5):
        bench.follow(1, index)
    bench.entries.restored(Index(4), 6)
    assert [span.error for span in bench.spans.named("kvorum.follow")] == ["abandoned"] * 2 + [""]
    bench.follow(1, 4)
    assert len(bench.spans.named("kvorum.follow")) == 3


# --- bounds ------------------------------------------------------------------------------


def test_the_number_of_traced_entries_is_bounded(bench: EntryBench) -> None:
    for index in range(OPEN_MAX):
        bench.lead(1, index + 1)
    bench.entries.sent(append(*(traced_entry(1, index + 1) for index in range(OPEN_MAX))), 0)
    made = len(bench.spans.made)
    assert bench.entries.lead(eid(1, OPEN_MAX + 1), [bench.spans.context(1)], 0, {}) is None
    bench.entries.sent(append(traced_entry(1, 1), to=OTHER_PEER), 0)
    bench.follow(1, OPEN_MAX + 2)
    assert len(bench.spans.made) == made


def test_old_open_spans_time_out(bench: EntryBench) -> None:
    bench.lead(1, 3)
    bench.entries.sent(append(traced_entry(1, 3)), 0)
    bench.follow(1, 4)
    bench.now_ns = AGE_NS_MAX
    bench.follow(1, 5)
    for at_ns in (AGE_NS_MAX, AGE_NS_MAX + 1):
        bench.entries.expire(at_ns)
        bench.replication.expire(at_ns)
    first, second = bench.spans.named("kvorum.follow")
    assert (first.error, second.error, second.end_ns) == ("timeout", "", None)
    assert bench.spans.one("kvorum.append").error == "timeout"
    assert bench.spans.one("kvorum.replicate").error == "timeout"
    bench.entries.expire(2 * AGE_NS_MAX + 1)
    assert not any(bench.entries.tables)
    assert not any(bench.replication.tables)


async def test_traced_writes_are_bounded_and_released() -> None:
    spans = RecordedSpans()
    writes = WriteTraces(spans)
    futures: list[Future[None]] = []
    with spans.of_request():
        for number in range(OPEN_MAX + 1):
            futures.append(asyncio.get_running_loop().create_future())
            writes.submitted(f"r{number}", futures[-1])
    assert len(spans.named("kvorum.propose")) == OPEN_MAX
    writes.taken(Ticket(1), [f"r{number}" for number in range(OPEN_MAX)], 10)
    batch = writes.find(Ticket(1))
    assert batch is not None
    assert len(batch.contexts) == LINKS_MAX + 1
    writes.expire(AGE_NS_MAX + 1)
    assert writes.find(Ticket(1)) is None
    futures[0].set_exception(ValueError("secret"))
    futures[1].cancel()
    for future in futures[2:]:
        future.set_result(None)
    await asyncio.sleep(0)
    first, second, third, *_ = spans.named("kvorum.propose")
    assert (first.error, second.error, third.error) == ("ValueError", "cancelled", "")
    assert not writes.has_open
    assert futures[0].exception()


@pytest.mark.parametrize("error", ["", "ValueError", "cancelled"])
def test_a_waiter_that_is_no_future_ends_its_span(error: str) -> None:
    spans, inner = RecordedSpans(), Mock(spec=("done", "set_result", "set_exception"))
    writes = WriteTraces(spans)
    assert writes.submitted("unsampled", inner) is inner
    with spans.of_request():
        waiter = writes.submitted("r", inner)
    inner.done.return_value = error == "cancelled"
    if not waiter.done():
        (waiter.set_exception if error else waiter.set_result)(outcome := ValueError("secret"))
        (inner.set_exception if error else inner.set_result).assert_called_once_with(outcome)
    inner.done.return_value = True
    assert waiter.done()
    assert (spans.one("kvorum.propose").error, writes.has_open) == (error, False)
    assert spans.one("kvorum.propose") not in spans.open


async def test_two_waiters_for_one_write_both_have_spans() -> None:
    spans = RecordedSpans()
    writes = WriteTraces(spans)
    with spans.of_request():
        one, two = (asyncio.get_running_loop().create_future() for _ in range(2))
        writes.submitted("r", one)
        writes.submitted("r", two)
    one.cancel()
    await asyncio.sleep(0)
    writes.taken(Ticket(1), ["r"], 10)
    batch = writes.find(Ticket(1))
    assert batch is not None
    assert batch.contexts == [spans.named("kvorum.propose")[1].context]
    two.cancel()


def test_spans_of_follower_reads_are_bounded_and_expire() -> None:
    spans = RecordedSpans()
    confirms = ConfirmTraces(spans)
    for number in range(OPEN_MAX + 1):
        confirms.asked(PEER, Ticket(number), spans.context(1), 0)
    assert len(spans.made) == OPEN_MAX
    confirms.answered(PEER, Ticket(0), Index(3), 5)
    confirms.answered(PEER, Ticket(1), None, 5)
    confirms.answered(OTHER_PEER, Ticket(2), Index(3), 5)
    assert [span.error for span in spans.made[:3]] == ["", "not_leader", ""]
    assert [span.end_ns for span in spans.made[:3]] == [5, 5, None]
    confirms.expire(AGE_NS_MAX + 1)
    assert not any(confirms.tables)
    assert spans.made[2].error == "timeout"


# --- notes -------------------------------------------------------------------------------


def test_unsampled_trace_notes_are_ignored() -> None:
    spans = RecordedSpans()
    tracing = NodeTracing(spans, str)
    spans.foreign_accepted = False
    note = TraceNote(Subject.ENTRY, 3, 1, spans.context(1))
    tracing.incoming(PEER, [note])
    assert not any(tracing._tables)
    spans.foreign_accepted = True
    tracing.incoming(PEER, [note])
    assert any(tracing._tables)


def test_a_peer_cannot_fill_a_node_with_notes() -> None:
    spans = RecordedSpans()
    tracing = NodeTracing(spans, str)
    for start in range(0, 4 * OPEN_MAX, 4 * NOTES_MAX):
        tracing.incoming(
            PEER,
            [
                TraceNote(subject, number, 1, spans.context(1))
                for number in range(start, start + 4 * NOTES_MAX)
                for subject in Subject
            ],
        )
    assert len(spans.made) <= 2 * OPEN_MAX
    assert len(tracing._proposed) <= OPEN_MAX
    for number in range(10 * LINKS_MAX):
        tracing.incoming(PEER, [TraceNote(Subject.PROPOSAL, 1, 0, spans.context(number))])
    assert max(len(each.contexts) for each in tracing._proposed.values()) <= LINKS_MAX + 1


async def test_a_frame_has_a_limited_number_of_notes() -> None:
    spans = RecordedSpans()
    tracing = NodeTracing(spans, str)
    proposals = []
    with spans.of_request():
        for number in range(5 * LINKS_MAX):
            tracing.writes.submitted(f"r{number}", asyncio.get_running_loop().create_future())
    for number in range(5):
        ids = [f"r{each}" for each in range(number * LINKS_MAX, (number + 1) * LINKS_MAX)]
        tracing.writes.taken(Ticket(number), ids, 1)
        proposals.append(
            Propose(to=PEER, sender=SELF, term=Term(1), ticket=Ticket(number), data=b"")
        )
    assert len(tracing.outgoing(PEER, proposals)) == NOTES_MAX
    assert len(tracing.outgoing(PEER, proposals[:1])) == LINKS_MAX


# --- The applier and the driver -------------------------------------------------------


class ApplierBench(Bench):
    def __init__(self) -> None:
        super().__init__()
        self.spans = RecordedSpans()
        self.tracing = NodeTracing(self.spans, str)
        self.machine = StateMachine()
        log_time = LogTime(self.clock, lambda: False)
        context = node_context(machine=self.machine, tracing=self.tracing)
        self.applier = Applier(context, self.proposals, log_time)

    def follow(self, index: int) -> None:
        place = EntryId(Term(1), Index(index))
        self.tracing.entries.follow(place, self.spans.context(index), 0)


def test_entries_are_applied_whether_they_are_traced_or_not() -> None:
    bench = ApplierBench()
    bench.applier.apply([entry(1, 1, batch("a"))])
    bench.follow(3)
    bench.applier.apply([entry(1, 2, batch("b")), entry(1, 3, batch("c"))])
    assert bench.machine.applied_index == 3
    assert bench.machine.outcome("c") is not None
    apply = bench.spans.one("kvorum.apply")
    assert (apply.attributes["kvorum.index"], apply.end_ns) == (3, 0)
    bench.follow(2)
    assert len(bench.spans.named("kvorum.follow")) == 1, "applied long ago"


def test_a_snapshot_ends_the_spans_of_the_entries_that_it_covers() -> None:
    bench, source = ApplierBench(), StateMachine()
    for index in (1, 2):
        source.apply(index, batch(f"r{index}"))
    bench.follow(1)
    bench.follow(3)
    bench.applier.replace_state(source)
    assert bench.applier.applied == 2
    first, second = bench.spans.named("kvorum.follow")
    assert (first.error, second.end_ns) == ("abandoned", None)


async def test_a_failed_sync_ends_its_span_with_the_error() -> None:
    spans = RecordedSpans()
    tracing = NodeTracing(spans, str)
    async with DriverBench(tracing=tracing) as bench:
        await bench.follow()
        tracing.entries.follow(EntryId(Term(1), Index(1)), spans.context(1), 0)
        await bench.deliver(append_from(OTHER, entry(1, 1, batch("a")), term=1))
        spans.time_ns = 5
        bench.log.fail(OSError("disk"))
        with pytest.raises(OSError, match="disk"):
            await bench.task
    sync = spans.one("kvorum.fsync")
    assert (sync.start_ns, sync.end_ns, sync.error) == (0, 5, "OSError")
