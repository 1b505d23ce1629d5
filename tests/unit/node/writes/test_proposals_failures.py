"""Writes whose leader is lost: what is certain, what is not, and who is told which."""

import asyncio
import time
from itertools import pairwise

import pytest

from kvorum.errors import NoLeader, OutcomeUnknown, Overloaded, Rejected
from kvorum.mvcc.commands import decode_batch
from kvorum.mvcc.types import Outcome
from kvorum.node import proposals
from kvorum.raft.messages import Receipt
from kvorum.raft.types import Index, Ticket
from tests.unit.node.fakes import STAMP, Bench, batch, eid, entry, options, outcome, put_command
from tests.unit.node.writes.test_proposals import assert_empty, ids_of

NOTHING_APPLIED = Index(0)


def send(bench: Bench) -> tuple[Ticket, bytes]:
    """The one batch that waits, handed to the core."""
    [sent] = bench.proposals.take_batches(STAMP)
    return sent


def run_out_of_patience(bench: Bench) -> None:
    bench.clock.advance(bench.options.request_timeout_s + 0.001)
    bench.proposals.expire()


# --- proposed again ----------------------------------------------------------------------


async def test_a_batch_that_was_appended_nowhere_is_proposed_again_in_order() -> None:
    bench = Bench()
    for request_id in ("a", "b"):
        _ = bench.submit(request_id, put_command(request_id))
    ticket, _ = send(bench)
    _ = bench.submit("younger", put_command("younger"))
    bench.proposals.on_receipt(Receipt(ticket, None), NOTHING_APPLIED)
    assert bench.proposals.take_batches(STAMP) == [], "whoever refused would refuse again"
    bench.clock.advance(bench.options.heartbeat_ticks * bench.options.tick_s / 2 + 0.001)
    bench.proposals.expire()
    again, data = send(bench)
    assert again != ticket
    assert ids_of(data) == ["a", "b", "younger"]


async def test_an_entry_that_lost_its_place_is_proposed_again() -> None:
    bench = Bench()
    _ = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    bench.proposals.on_applied(entry(2, 5), ())
    _, data = send(bench)
    assert ids_of(data) == ["a"]
    assert bench.failed("superseded") == 1


async def test_an_entry_that_can_no_longer_commit_is_proposed_again_at_once() -> None:
    """The new leader's log ended before it; terms never fall along a log, so it is gone.

    In a quiet cluster nothing else may ever be applied at its index.
    """
    bench = Bench()
    _ = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    bench.proposals.on_applied(entry(2, 4), ())
    _, data = send(bench)
    assert ids_of(data) == ["a"]


async def test_a_receipt_for_a_place_already_taken_means_again() -> None:
    bench = Bench()
    _ = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), Index(5))
    _, data = send(bench)
    assert ids_of(data) == ["a"]


async def test_two_leaders_entries_for_one_place_each_find_their_batch() -> None:
    bench = Bench()
    lost = bench.submit("lost", put_command("lost"))
    first, _ = send(bench)
    bench.proposals.on_receipt(Receipt(first, eid(1, 5)), NOTHING_APPLIED)
    kept = bench.submit("kept", put_command("kept"))
    second, data = send(bench)
    bench.proposals.on_receipt(Receipt(second, eid(2, 5)), NOTHING_APPLIED)
    bench.proposals.on_applied(entry(2, 5, data), [outcome("kept")])
    assert kept.done()
    assert not lost.done()
    _, data = send(bench)
    assert ids_of(data) == ["lost"]


async def test_a_new_leader_gets_what_the_former_one_did_not_acknowledge() -> None:
    bench = Bench()
    _ = bench.submit("a", put_command("a"))
    send(bench)
    _ = bench.submit("b", put_command("b"))
    send(bench)
    _ = bench.submit("c", put_command("c"))
    bench.proposals.on_new_leader()
    _, data = send(bench)
    assert ids_of(data) == ["a", "b", "c"]
    assert decode_batch(data)[0] == STAMP


async def test_what_was_acknowledged_is_not_sent_to_the_new_leader() -> None:
    bench = Bench()
    future = bench.submit("a", put_command("a"))
    ticket, data = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    bench.proposals.on_new_leader()
    assert bench.proposals.take_batches(STAMP) == []
    bench.proposals.on_applied(entry(1, 5, data), [outcome("a")])
    assert future.result() == outcome("a")


async def test_a_late_receipt_of_the_former_leader_changes_nothing() -> None:
    bench = Bench()
    future = bench.submit("a", put_command("a"))
    former, _ = send(bench)
    bench.proposals.on_new_leader()
    send(bench)
    bench.proposals.on_receipt(Receipt(former, None), NOTHING_APPLIED)
    assert bench.proposals.take_batches(STAMP) == []
    run_out_of_patience(bench)
    assert isinstance(future.exception(), OutcomeUnknown)


async def test_without_a_receipt_a_batch_is_repeated_less_and_less_often() -> None:
    """On a busy link every copy makes the receipts come even later."""
    bench = Bench()
    future = bench.submit("a", put_command("a"))
    sent_s = []
    while not future.done():
        if bench.proposals.take_batches(STAMP):
            sent_s.append(bench.clock.monotonic_s())
        bench.clock.advance(bench.options.tick_s)
        bench.proposals.expire()
    patience_s = bench.options.election_timeout_s_max
    pauses_s = [later - sooner for sooner, later in pairwise(sent_s)]
    expected_s = [patience_s, 2 * patience_s, bench.options.request_timeout_s / 2]
    assert pauses_s == pytest.approx(expected_s, abs=2 * bench.options.tick_s)


async def test_after_a_long_silence_a_batch_is_soon_repeated_all_the_same() -> None:
    """Nothing else leaves meanwhile, also if the way to the leader works again."""
    bench = Bench(options(request_timeout_s=60.0))
    _ = bench.submit("a", put_command("a"))
    patience_s = 4 * bench.options.election_timeout_s_max + 0.001
    for _ in range(9):
        send(bench)
        bench.clock.advance(patience_s)
        bench.proposals.expire()


@pytest.mark.parametrize(("took", "is_repeated"), [(0.0, True), (0.9, False)])
async def test_where_receipts_took_long_the_next_ones_may_as_well(
    took: float, is_repeated: bool
) -> None:
    bench = Bench()
    patience_s = bench.options.election_timeout_s_max
    _ = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.clock.advance(took * patience_s)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    _ = bench.submit("b", put_command("b"))
    send(bench)
    bench.clock.advance(1.5 * patience_s)
    bench.proposals.expire()
    assert bool(bench.proposals.take_batches(STAMP)) is is_repeated


# --- given up ----------------------------------------------------------------------------


async def test_a_write_never_sent_is_refused_for_certain() -> None:
    bench = Bench()
    future = bench.submit("a", put_command("a"))
    run_out_of_patience(bench)
    assert isinstance(future.exception(), NoLeader)
    assert bench.failed("no_leader") == 1
    assert_empty(bench)


@pytest.mark.parametrize("is_former", [False, True])
async def test_writes_that_a_leader_refuses_until_the_end_met_an_overload(is_former: bool) -> None:
    bench = Bench()
    refused = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    behind = bench.submit("b", put_command("b"))
    bench.proposals.on_receipt(Receipt(ticket, None), NOTHING_APPLIED)
    if is_former:
        bench.proposals.on_new_leader()
    run_out_of_patience(bench)
    for write in (refused, behind):
        assert isinstance(write.exception(), NoLeader if is_former else Overloaded)
    assert bench.failed("no_leader" if is_former else "overloaded") == 2
    late = bench.submit("c", put_command("c"))
    run_out_of_patience(bench)
    assert isinstance(late.exception(), NoLeader), "nothing was refused while it waited"


async def test_nobody_is_given_up_on_before_the_time() -> None:
    bench = Bench()
    future = bench.submit("a", put_command("a"))
    bench.clock.advance(bench.options.request_timeout_s - 0.001)
    bench.proposals.expire()
    assert not future.done()
    assert bench.proposals.pending == 1


async def test_only_those_whose_time_has_come_are_given_up_on() -> None:
    bench = Bench()
    old = bench.submit("old", put_command("old"))
    bench.clock.advance(bench.options.request_timeout_s / 2)
    young = bench.submit("young", put_command("young"))
    bench.clock.advance(bench.options.request_timeout_s / 2 + 0.001)
    bench.proposals.expire()
    assert isinstance(old.exception(), NoLeader)
    assert not young.done()


async def test_a_write_that_was_expired_is_not_proposed() -> None:
    bench = Bench()
    future = bench.submit("a", put_command("a"))
    run_out_of_patience(bench)
    assert bench.proposals.take_batches(STAMP) == []
    assert isinstance(future.exception(), NoLeader)


async def test_writes_given_up_on_do_not_pile_up_while_no_batch_is_taken() -> None:
    """As on a leader whose disk hangs: only those who wait may take memory."""
    bench = Bench()
    for number in range(5):
        _ = bench.submit(f"r{number}", put_command("r"))
        run_out_of_patience(bench)
    last = bench.submit("last", put_command("last"))
    bench.proposals.expire()
    assert [write.request_id for write in bench.proposals._queue] == ["last"]
    assert not last.done()


async def test_a_lost_receipt_means_unknown_and_leaves_no_batch() -> None:
    bench = Bench()
    future = bench.submit("a", put_command("a"))
    send(bench)
    run_out_of_patience(bench)
    error = future.exception()
    assert isinstance(error, OutcomeUnknown)
    assert error.request_id == "a"
    assert bench.failed("unknown") == 1
    assert_empty(bench)


async def test_a_placed_write_that_is_not_applied_in_time_is_unknown() -> None:
    bench = Bench()
    future = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    run_out_of_patience(bench)
    assert isinstance(future.exception(), OutcomeUnknown)
    bench.proposals.on_applied(entry(2, 5), ())  # what is left goes when its index is applied
    assert bench.proposals.take_batches(STAMP) == []
    assert_empty(bench)


async def test_a_superseded_write_that_finds_no_leader_is_refused_for_certain() -> None:
    bench = Bench()
    future = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    bench.proposals.on_applied(entry(2, 5), ())
    run_out_of_patience(bench)
    assert isinstance(future.exception(), NoLeader)
    assert_empty(bench)


async def test_a_write_appended_nowhere_that_finds_no_leader_is_refused_for_certain() -> None:
    bench = Bench()
    future = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, None), NOTHING_APPLIED)
    bench.pass_grace()
    bench.proposals.expire()
    assert isinstance(future.exception(), NoLeader)
    assert_empty(bench)


@pytest.mark.parametrize("second_attempt", ["queued", "refused", "superseded"])
async def test_doubt_stays_whatever_becomes_of_later_attempts(second_attempt: str) -> None:
    """The first leader vanished without a word: it may have appended the write."""
    bench = Bench()
    future = bench.submit("a", put_command("a"))
    send(bench)
    bench.proposals.on_new_leader()
    if second_attempt != "queued":
        ticket, _ = send(bench)
        place = None if second_attempt == "refused" else eid(2, 5)
        bench.proposals.on_receipt(Receipt(ticket, place), NOTHING_APPLIED)
    if second_attempt == "superseded":
        bench.proposals.on_applied(entry(3, 5), ())
    run_out_of_patience(bench)
    assert isinstance(future.exception(), OutcomeUnknown)
    assert_empty(bench)


async def test_doubt_is_per_write_not_per_batch() -> None:
    bench = Bench()
    doubtful = bench.submit("a", put_command("a"))
    send(bench)
    bench.proposals.on_new_leader()
    certain = bench.submit("b", put_command("b"))
    ticket, data = send(bench)
    assert ids_of(data) == ["a", "b"]
    bench.proposals.on_receipt(Receipt(ticket, None), NOTHING_APPLIED)
    run_out_of_patience(bench)
    assert isinstance(doubtful.exception(), OutcomeUnknown)
    assert isinstance(certain.exception(), Overloaded)


async def test_without_a_leader_everyone_is_answered_long_before_the_timeout() -> None:
    bench = Bench()
    sent = bench.submit("sent", put_command("sent"))
    send(bench)
    waiting = bench.submit("waiting", put_command("waiting"))
    bench.pass_grace()
    bench.proposals.expire()
    assert isinstance(sent.exception(), OutcomeUnknown)
    assert isinstance(waiting.exception(), NoLeader)
    assert_empty(bench)


async def test_a_batch_with_one_late_member_is_kept_until_the_last() -> None:
    bench = Bench()
    early = bench.submit("a", put_command("a"))
    bench.clock.advance(1)
    late = bench.submit("b", put_command("b"))
    ticket, data = send(bench)
    bench.clock.advance(bench.options.request_timeout_s - 0.999)
    bench.proposals.expire()
    assert isinstance(early.exception(), OutcomeUnknown)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 1)), NOTHING_APPLIED)
    bench.proposals.on_applied(entry(1, 1, data), [outcome("a"), outcome("b")])
    assert late.result() == outcome("b")
    assert_empty(bench)


# --- repeated by clients that got no answer, or none that is certain ---------------------


@pytest.mark.parametrize("batch_is", ["under way", "placed", "lost with its leader"])
async def test_a_repetition_is_not_refused_for_certain_while_the_first_may_be_applied(
    batch_is: str,
) -> None:
    bench = Bench()
    first = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    if batch_is == "placed":
        bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    elif batch_is == "lost with its leader":
        bench.proposals.on_new_leader()
    first.cancel()
    bench.proposals.expire()
    again = bench.submit("a", put_command("a"))
    bench.pass_grace()
    bench.proposals.expire()
    assert isinstance(again.exception(), OutcomeUnknown)
    for _ in range(2):
        with pytest.raises(OutcomeUnknown) as unknown:
            _ = bench.submit("a", put_command("a"))
        assert unknown.value.request_id == "a"
    with pytest.raises(NoLeader):
        _ = bench.submit("b", put_command("b"))


async def test_nor_is_it_when_too_many_wait_or_the_node_stops() -> None:
    bench = Bench(options(pending_writes_max=1))
    first = bench.submit("a", put_command("a"))
    send(bench)
    run_out_of_patience(bench)
    assert isinstance(first.exception(), OutcomeUnknown)
    _ = bench.submit("b", put_command("b"))
    with pytest.raises(OutcomeUnknown):
        _ = bench.submit("a", put_command("a"))
    bench.proposals.close()
    with pytest.raises(OutcomeUnknown):
        _ = bench.submit("a", put_command("a"))


async def test_a_repetition_is_refused_once_the_outcome_of_the_first_is_known() -> None:
    """Whoever asks is then told that outcome, and never comes here."""
    bench = Bench()
    _ = bench.submit("a", put_command("a"))
    send(bench)
    run_out_of_patience(bench)
    bench.proposals.on_applied(entry(1, 1, batch("a")), [outcome("a")])
    bench.pass_grace()
    with pytest.raises(NoLeader):
        _ = bench.submit("a", put_command("a"))


async def test_only_so_many_doubts_are_remembered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(proposals, "IN_DOUBT_MIN", 2)
    monkeypatch.setattr(proposals, "IN_DOUBT_FACTOR", 0)
    bench = Bench()
    for request_id in ("a", "b", "c"):
        _ = bench.submit(request_id, put_command(request_id))
    send(bench)
    bench.pass_grace()
    bench.proposals.expire()
    with pytest.raises(NoLeader):
        _ = bench.submit("a", put_command("a"))
    for request_id in ("b", "c"):
        with pytest.raises(OutcomeUnknown):
            _ = bench.submit(request_id, put_command(request_id))


async def test_as_many_doubts_are_remembered_as_writes_may_wait() -> None:
    count = 10_001
    bench = Bench(options(pending_writes_max=count))
    writes = [bench.submit(str(number), put_command("k")) for number in range(count)]
    while bench.proposals.take_batches(STAMP):
        pass
    bench.pass_grace()
    bench.proposals.expire()
    assert all(isinstance(write.exception(), OutcomeUnknown) for write in writes)
    with pytest.raises(OutcomeUnknown):
        _ = bench.submit("0", put_command("k"))


async def test_doubts_are_forgotten_with_outcomes() -> None:
    """A command that comes later than that is refused where it is applied."""
    bench = Bench()
    _ = bench.submit("a", put_command("a"))
    send(bench)
    run_out_of_patience(bench)
    bench.pass_grace()
    with pytest.raises(OutcomeUnknown):
        _ = bench.submit("a", put_command("a"))
    bench.clock.advance(bench.options.outcomes_age_s_max + 1)
    bench.proposals.expire()
    with pytest.raises(NoLeader):
        _ = bench.submit("a", put_command("a"))


async def test_many_doubts_are_forgotten_without_holding_up_anybody() -> None:
    bench = Bench(options(pending_writes_max=20_000))
    writes, waiter = bench.proposals.writes, asyncio.Future[Outcome]()
    for number in range(60_000):
        write = writes.admit(str(number), b"", waiter)
        write.queued = False
        writes.forget(write)
    run_out_of_patience(bench)
    assert isinstance(waiter.exception(), OutcomeUnknown)
    bench.clock.advance(bench.options.outcomes_age_s_max + 1)
    start_s = time.thread_time()
    bench.proposals.expire()
    assert time.thread_time() - start_s < 0.5
    assert not writes.admit("0", b"", waiter).in_doubt


# --- the end -----------------------------------------------------------------------------


async def test_close_leaves_nobody_waiting() -> None:
    bench = Bench()
    sent = bench.submit("sent", put_command("sent"))
    send(bench)
    queued = bench.submit("queued", put_command("queued"))
    cancelled = bench.submit("cancelled", put_command("cancelled"))
    cancelled.cancel()
    bench.proposals.close()
    assert isinstance(sent.exception(), OutcomeUnknown)
    assert isinstance(queued.exception(), NoLeader)
    assert cancelled.cancelled()


async def test_after_close_nobody_begins_to_wait() -> None:
    """The front end may outlive the driver; there is nobody left to answer."""
    bench = Bench()
    bench.proposals.close()
    with pytest.raises(Rejected):
        _ = bench.submit("a", put_command("a"))


async def test_answers_that_come_after_the_end_of_patience_are_harmless() -> None:
    bench = Bench()
    future = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    run_out_of_patience(bench)
    assert isinstance(future.exception(), OutcomeUnknown)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 1)), NOTHING_APPLIED)
    bench.proposals.on_applied(entry(1, 1, batch("a")), [outcome("a")])
    assert_empty(bench)
