"""Linearizable reads: batching, tickets, limits and timeouts."""

from asyncio import Future, get_running_loop

import pytest

from kvorum.errors import NoLeader, Overloaded, Rejected
from kvorum.node.consensus.linearizable import (
    ENOUGH,
    PENDING_WEIGHT_FACTOR,
    SERVED_WEIGHT_MAX,
    SKIPPED_MAX,
    WAIT_S,
    ReadBatchDelay,
)
from kvorum.raft.messages import ReadState
from kvorum.raft.types import Index, Ticket
from tests.support.node.fakes import OTHER, Bench, FakeTimers, options

# --- Reads ----------------------------------------------------------------------------


class Read:
    """A waiter that counts how often it was served."""

    def __init__(self, weight: int = 1) -> None:
        self.weight = weight
        self.waiter: Future[None] = get_running_loop().create_future()
        self.served = 0

    def serve(self) -> None:
        self.served += 1
        self.waiter.set_result(None)


def submit(bench: Bench, weight: int = 1) -> Read:
    read = Read(weight)
    bench.reads.submit(read)
    return read


def ask(bench: Bench) -> Ticket:
    ticket = bench.reads.take_ticket()
    assert ticket is not None
    return ticket


def confirm_round(bench: Bench, ticket: Ticket, index: int | None) -> None:
    bench.reads.on_read_state(ReadState(ticket, None if index is None else Index(index)))


def wait_for_retry(bench: Bench) -> None:
    """Advance time past the retry interval, but not past any request's timeout."""
    bench.clock.advance(2 * bench.options.heartbeat_ticks * bench.options.tick_s)
    bench.reads.expire()


# --- batches -----------------------------------------------------------------------------


async def served_readers(bench: Bench, count: int) -> None:
    for _ in range(count):
        submit(bench)
    confirm_round(bench, ask(bench), 3)
    bench.reads.serve(Index(3))
    bench.wakes = 0


async def test_the_next_batch_waits_for_returning_clients(bench: Bench) -> None:
    """The batch does not start as soon as the first client returns."""
    await served_readers(bench, 3)
    for _ in range(2):
        submit(bench)
        assert bench.reads.take_ticket() is None
    assert bench.wakes == 0
    submit(bench)
    assert bench.wakes == 1
    assert ask(bench)


async def test_the_wait_for_returning_clients_times_out(bench: Bench) -> None:
    await served_readers(bench, 3)
    submit(bench)
    bench.timers.run_out()
    assert bench.wakes == 1
    assert ask(bench)


async def test_reads_queued_during_a_round_wait_for_its_clients(bench: Bench) -> None:
    first = [submit(bench) for _ in range(2)]
    ticket = ask(bench)
    submit(bench)
    bench.wakes = 0
    confirm_round(bench, ticket, 3)
    bench.reads.serve(Index(3))
    assert [read.served for read in first] == [1, 1]
    assert (bench.wakes, bench.reads.take_ticket()) == (0, None)
    for _ in range(2):
        submit(bench)
    assert bench.wakes == 1
    assert ask(bench)


async def test_an_unapplied_round_does_not_delay_the_next(bench: Bench) -> None:
    submit(bench)
    ticket = ask(bench)
    submit(bench)
    bench.wakes = 0
    confirm_round(bench, ticket, 3)
    bench.reads.serve(Index(2))
    assert bench.wakes == 1
    assert ask(bench)


async def test_no_batching_delay_starts_while_a_round_is_in_flight(bench: Bench) -> None:
    """Served readers batch up anyway, and an unnoticed delay would count as ineffective."""
    first = [submit(bench) for _ in range(3)]
    confirm_round(bench, ask(bench), 3)
    submit(bench)
    bench.reads.serve(Index(2))
    assert ask(bench)
    bench.reads.serve(Index(3))
    assert [read.served for read in first] == [1, 1, 1]
    assert bench.timers.running == []


async def test_reads_that_arrive_together_ask_once(bench: Bench) -> None:
    reads = [submit(bench) for _ in range(5)]
    assert bench.wakes == 1
    assert bench.reads.pending == 5
    ticket = ask(bench)
    assert bench.reads.take_ticket() is None
    confirm_round(bench, ticket, 3)
    bench.reads.serve(Index(3))
    assert [read.served for read in reads] == [1] * 5
    assert bench.reads.pending == 0


async def test_a_read_that_arrives_while_a_batch_asks_waits_for_the_next_round(
    bench: Bench,
) -> None:
    """The first round's read index may precede a write that this read must see."""
    first = submit(bench)
    ticket = ask(bench)
    second = submit(bench)
    assert bench.reads.take_ticket() is None, "one batch at a time asks"
    confirm_round(bench, ticket, 1)
    bench.reads.serve(Index(9))
    assert first.served == 1
    assert second.served == 0
    bench.timers.run_out()
    next_ticket = ask(bench)
    assert next_ticket != ticket
    confirm_round(bench, next_ticket, 2)
    bench.reads.serve(Index(9))
    assert second.served == 1


async def test_reads_do_not_wake_the_driver_during_a_round(bench: Bench) -> None:
    submit(bench)
    ask(bench)
    wakes = bench.wakes
    submit(bench)
    assert bench.wakes == wakes


async def test_the_next_batch_wakes_the_driver_when_the_first_is_confirmed(bench: Bench) -> None:
    submit(bench)
    ticket = ask(bench)
    submit(bench)
    wakes = bench.wakes
    confirm_round(bench, ticket, 1)
    bench.reads.serve(Index(0))
    assert bench.wakes == wakes + 1


async def test_a_read_waits_until_its_index_is_applied(bench: Bench) -> None:
    read = submit(bench)
    confirm_round(bench, ask(bench), 7)
    bench.reads.serve(Index(6))
    assert read.served == 0
    bench.reads.serve(Index(7))
    assert read.served == 1


async def test_the_next_batch_asks_while_a_confirmed_one_waits_to_be_applied(bench: Bench) -> None:
    first = submit(bench)
    confirm_round(bench, ask(bench), 7)
    second = submit(bench)
    confirm_round(bench, ask(bench), 8)
    bench.reads.serve(Index(7))
    assert (first.served, second.served) == (1, 0)
    bench.reads.serve(Index(8))
    assert (first.served, second.served) == (1, 1)


async def test_costly_reads_are_served_over_several_steps_in_order() -> None:
    bench = Bench(options(pending_reads_max=2000))
    reads = [submit(bench, SERVED_WEIGHT_MAX // 2) for _ in range(5)]
    confirm_round(bench, ask(bench), 1)
    later = submit(bench)
    confirm_round(bench, ask(bench), 1)
    turns = []
    while bench.reads.pending:
        wakes = bench.wakes
        bench.reads.serve(Index(1))
        assert (bench.wakes > wakes) == (bench.reads.pending > 0), "it continues without a wake-up"
        turns.append(([read.served for read in reads], later.served))
    assert turns == [([1, 1, 0, 0, 0], 0), ([1, 1, 1, 1, 0], 0), ([1, 1, 1, 1, 1], 1)]


async def test_confirmed_but_unserved_reads_fail_on_close() -> None:
    bench = Bench(options(pending_reads_max=2000))
    reads = [submit(bench, SERVED_WEIGHT_MAX) for _ in range(2)]
    confirm_round(bench, ask(bench), 1)
    bench.reads.serve(Index(1))
    bench.reads.close()
    assert reads[0].served == 1
    assert isinstance(reads[1].waiter.exception(), NoLeader)
    assert bench.reads.pending == 0


async def test_pending_reads_are_bounded_by_weight(bench: Bench) -> None:
    most = PENDING_WEIGHT_FACTOR * bench.options.pending_reads_max
    alone = submit(bench, 2 * most)
    with pytest.raises(Overloaded, match="shorter pages"):
        submit(bench)
    confirm_round(bench, ask(bench), 1)
    bench.reads.serve(Index(1))
    assert alone.served == 1
    submit(bench, most - 1)
    submit(bench)
    with pytest.raises(Overloaded, match="shorter pages"):
        submit(bench)


async def test_no_request_without_reads_or_without_a_leader(bench: Bench) -> None:
    assert bench.reads.take_ticket() is None
    submit(bench)
    bench.leadership.report(None)
    assert bench.reads.take_ticket() is None
    bench.leadership.report(OTHER)
    assert bench.reads.take_ticket() is not None


# --- attempts ----------------------------------------------------------------------------


async def test_an_attempt_without_response_is_repeated_under_a_fresh_ticket(bench: Bench) -> None:
    read = submit(bench)
    lost = ask(bench)
    bench.reads.expire()
    assert bench.reads.take_ticket() is None, "not yet"
    wait_for_retry(bench)
    fresh = ask(bench)
    assert fresh != lost
    confirm_round(bench, fresh, 1)
    bench.reads.serve(Index(1))
    assert read.served == 1


async def test_a_rejected_attempt_is_repeated_under_a_fresh_ticket(bench: Bench) -> None:
    read = submit(bench)
    refused = ask(bench)
    confirm_round(bench, refused, None)
    bench.reads.serve(Index(100))
    assert read.served == 0
    wait_for_retry(bench)
    assert ask(bench) != refused


async def test_the_response_to_one_batch_never_serves_a_later_one(bench: Bench) -> None:
    submit(bench)
    ticket = ask(bench)
    confirm_round(bench, ticket, 1)
    later = submit(bench)
    confirm_round(bench, ticket, 1)
    ask(bench)
    confirm_round(bench, ticket, 1)
    bench.reads.serve(Index(100))
    assert later.served == 0


# --- bounds and timeouts -----------------------------------------------------------------


async def test_without_a_leader_a_read_is_rejected_at_once(bench: Bench) -> None:
    bench.pass_grace()
    with pytest.raises(NoLeader):
        submit(bench)
    assert bench.reads.pending == 0


async def test_too_many_reads_are_rejected_until_one_completes() -> None:
    bench = Bench(options(pending_reads_max=2))
    submit(bench)
    ticket = ask(bench)
    submit(bench)
    with pytest.raises(Overloaded, match="PENDING_READS_MAX"):
        submit(bench)
    confirm_round(bench, ticket, 0)
    bench.reads.serve(Index(0))
    submit(bench)
    assert bench.reads.pending == 2


async def test_a_read_that_waited_too_long_is_rejected_wherever_it_stands(bench: Bench) -> None:
    confirmed = submit(bench)
    confirm_round(bench, ask(bench), 99)  # never applied
    asking = submit(bench)
    ask(bench)
    forming = submit(bench)
    bench.clock.advance(bench.options.request_timeout_s + 0.001)
    bench.reads.expire()
    for read in (confirmed, asking, forming):
        assert isinstance(read.waiter.exception(), NoLeader)
        assert read.served == 0
    assert bench.reads.pending == 0
    bench.reads.serve(Index(99))
    assert bench.reads.take_ticket() is None


async def test_a_lost_leader_ends_the_waiting_of_all() -> None:
    bench = Bench(options(request_timeout_s=60.0))
    asking = submit(bench)
    ask(bench)
    forming = submit(bench)
    bench.pass_grace()
    bench.reads.expire()
    assert isinstance(asking.waiter.exception(), NoLeader)
    assert isinstance(forming.waiter.exception(), NoLeader)


async def test_a_younger_batch_outlives_an_older_one(bench: Bench) -> None:
    old = submit(bench)
    ask(bench)
    bench.clock.advance(bench.options.request_timeout_s / 2)
    young = submit(bench)
    bench.clock.advance(bench.options.request_timeout_s / 2 + 0.001)
    bench.reads.expire()
    assert isinstance(old.waiter.exception(), NoLeader)
    assert not young.waiter.done()
    confirm_round(bench, ask(bench), 1)
    bench.reads.serve(Index(1))
    assert young.served == 1


async def test_a_response_after_the_timeout_is_ignored(bench: Bench) -> None:
    read = submit(bench)
    ticket = ask(bench)
    bench.clock.advance(bench.options.request_timeout_s + 0.001)
    bench.reads.expire()
    later = submit(bench)
    confirm_round(bench, ticket, 1)
    assert ask(bench) != ticket
    confirm_round(bench, ticket, 1)
    bench.reads.serve(Index(100))
    assert isinstance(read.waiter.exception(), NoLeader)
    assert later.served == 0


async def test_a_client_that_went_away_is_not_served_and_frees_its_place(bench: Bench) -> None:
    gone, here = submit(bench), submit(bench)
    gone.waiter.cancel()
    confirm_round(bench, ask(bench), 1)
    bench.reads.serve(Index(1))
    assert (gone.served, here.served) == (0, 1)
    assert bench.reads.pending == 0


async def test_close_fails_all_pending_requests(bench: Bench) -> None:
    confirmed = submit(bench)
    confirm_round(bench, ask(bench), 99)
    asking = submit(bench)
    ask(bench)
    forming, gone = submit(bench), submit(bench)
    gone.waiter.cancel()
    bench.reads.close()
    for read in (confirmed, asking, forming):
        assert isinstance(read.waiter.exception(), NoLeader)
    assert bench.reads.pending == 0


async def test_new_requests_are_rejected_after_close(bench: Bench) -> None:
    """The front end may outlive the driver, which then cannot respond."""
    bench.reads.close()
    with pytest.raises(Rejected):
        submit(bench)


# --- metrics -------------------------------------------------------------------------------


def counted(bench: Bench, name: str, **labels: str) -> float:
    return bench.registry.get_sample_value(name, labels) or 0.0


async def test_the_time_until_leadership_is_proved_is_counted_from_the_first_attempt(
    bench: Bench,
) -> None:
    submit(bench)
    ask(bench)
    wait_for_retry(bench)
    ticket = ask(bench)
    bench.clock.advance(0.5)
    confirm_round(bench, ticket, 3)
    retried_s = 2 * bench.options.heartbeat_ticks * bench.options.tick_s
    duration = "kvorum_read_index_duration_seconds"
    assert counted(bench, f"{duration}_count") == 1
    assert counted(bench, f"{duration}_sum") == pytest.approx(retried_s + 0.5)
    submit(bench)
    confirm_round(bench, ask(bench), 3)
    assert counted(bench, f"{duration}_count") == 2
    assert counted(bench, f"{duration}_sum") == pytest.approx(retried_s + 0.5), "anew"


async def test_rejected_reads_are_counted_by_reason() -> None:
    bench = Bench(options(pending_reads_max=2))
    reads = [submit(bench) for _ in range(2)]
    with pytest.raises(Overloaded):
        submit(bench)
    heavy = PENDING_WEIGHT_FACTOR * bench.options.pending_reads_max
    failed = "kvorum_reads_failed_total"
    assert counted(bench, failed, reason="overloaded") == 1
    assert counted(bench, failed, reason="no_leader") == 0
    bench.pass_grace()
    bench.reads.expire()
    assert counted(bench, failed, reason="no_leader") == 2
    with pytest.raises(NoLeader):
        submit(bench)
    assert counted(bench, failed, reason="no_leader") == 3
    bench.leadership.report(OTHER)
    submit(bench)
    with pytest.raises(Overloaded):
        submit(bench, heavy)
    assert counted(bench, failed, reason="overloaded") == 2
    assert all(isinstance(read.waiter.exception(), NoLeader) for read in reads)


# --- Batch delay ----------------------------------------------------------------------


class Kit:
    def __init__(self) -> None:
        self.timers = FakeTimers()
        self.wakes = 0
        self.batch_delay = ReadBatchDelay(self.timers.later, self._wake)

    def _wake(self) -> None:
        self.wakes += 1

    def wait_in_vain(self) -> None:
        self.batch_delay.on_responses(16, 0)
        self.timers.run_out()


def test_a_lone_client_never_waits() -> None:
    kit = Kit()
    kit.batch_delay.on_responses(1, 0)
    assert kit.batch_delay.on_read(1)
    assert kit.timers.running == []


def test_a_round_waits_for_most_returning_clients() -> None:
    kit = Kit()
    kit.batch_delay.on_responses(16, 0)
    assert [timer.delay_s for timer in kit.timers.running] == [WAIT_S]
    assert [n for n in range(1, 15) if kit.batch_delay.on_read(n)] == [14]
    assert kit.timers.running == []
    assert kit.wakes == 0


def test_already_queued_reads_add_to_the_expected_count() -> None:
    """Otherwise two groups of clients would alternate, each with its own rounds."""
    kit = Kit()
    kit.batch_delay.on_responses(8, 8)
    assert not kit.batch_delay.is_ready(14)
    assert kit.batch_delay.is_ready(15)


def test_the_expected_count_is_capped() -> None:
    kit = Kit()
    kit.batch_delay.on_responses(1000, 0)
    assert not kit.batch_delay.is_ready(ENOUGH - 1)
    assert kit.batch_delay.is_ready(ENOUGH)


def test_no_wait_if_enough_are_there() -> None:
    kit = Kit()
    kit.batch_delay.on_responses(10, ENOUGH)
    assert kit.batch_delay.is_ready(ENOUGH)
    assert kit.timers.running == []


def test_more_responses_do_not_extend_the_delay() -> None:
    kit = Kit()
    kit.batch_delay.on_responses(16, 0)
    kit.batch_delay.on_responses(16, 3)
    assert len(kit.timers.running) == 1
    assert kit.batch_delay.is_ready(14)


def test_the_wait_ends_after_a_while() -> None:
    kit = Kit()
    kit.wait_in_vain()
    assert kit.wakes == 1
    assert kit.batch_delay.is_ready(1)


def rounds_until_one_waits(kit: Kit) -> int:
    for rounds in range(2 * SKIPPED_MAX):
        kit.batch_delay.on_responses(16, 0)
        if kit.timers.running:
            return rounds
        assert kit.batch_delay.is_ready(1)
    raise AssertionError("none waits any more")


def test_a_useless_delay_is_skipped_for_later_rounds() -> None:
    """The number of skipped rounds doubles while waiting remains ineffective."""
    kit, skipped = Kit(), []
    for _ in range(9):
        kit.timers.run_out()
        skipped.append(rounds_until_one_waits(kit))
    assert skipped == [0, 2, 4, 8, 16, 32, 64, 128, SKIPPED_MAX]


def test_the_delay_stays_on_if_half_of_the_clients_return() -> None:
    kit = Kit()
    kit.batch_delay.on_responses(16, 0)
    assert not kit.batch_delay.is_ready(7)
    kit.timers.run_out()
    assert rounds_until_one_waits(kit) == 0


def test_a_useful_delay_resets_the_backoff() -> None:
    kit = Kit()
    for _ in range(3):
        rounds_until_one_waits(kit)
        kit.timers.run_out()
    rounds_until_one_waits(kit)
    assert kit.batch_delay.is_ready(14)
    kit.wait_in_vain()
    assert rounds_until_one_waits(kit) == 2
