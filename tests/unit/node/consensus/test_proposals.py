"""Pending writes: batching, limits, retries, and "not applied" versus "outcome unknown"."""

import asyncio
import time
from itertools import pairwise

import pytest

from kvorum.errors import NoLeader, OutcomeUnknown, Overloaded, Rejected, Unauthenticated
from kvorum.mvcc.commands import Command, decode_batch
from kvorum.mvcc.types import Outcome
from kvorum.node.access import Permissions
from kvorum.node.consensus import proposals
from kvorum.node.consensus.proposals import (
    BATCH_BYTES_MAX,
    HANDED_OVER_BYTES_MAX,
    SMALL_BATCH_BYTES,
)
from kvorum.node.options import BATCH_WEIGHT_MAX
from kvorum.raft.messages import Receipt
from kvorum.raft.types import Index, Ticket
from tests.support.node.fakes import (
    STAMP,
    Bench,
    ascending,
    batch,
    eid,
    entry,
    options,
    outcome,
    put_command,
)

# --- Batches and outcomes -------------------------------------------------------------

NOTHING_APPLIED = Index(0)


def ids_of(data: bytes) -> list[str]:
    return [command.request_id for command in decode_batch(data)[1]]


def assert_empty(bench: Bench) -> None:
    """Assert that no request, pending byte or batch remains."""
    proposals = bench.proposals
    assert proposals.pending == 0
    assert proposals.writes.size_bytes == 0
    assert not proposals.sent
    assert not proposals._placed


# --- batches ---------------------------------------------------------------------------


async def test_all_that_waits_becomes_one_stamped_batch_in_order(bench: Bench) -> None:
    for number in range(5):
        _ = bench.submit(f"r{number}", put_command(f"r{number}"))
    [(_, data)] = bench.proposals.take_batches(STAMP)
    assert ids_of(data) == ["r0", "r1", "r2", "r3", "r4"]
    assert decode_batch(data)[0] == STAMP
    assert bench.proposals.take_batches(STAMP) == []


async def test_a_submission_wakes_the_driver(bench: Bench) -> None:
    _ = bench.submit("r", put_command("r"))
    assert bench.wakes == 1


async def test_a_batch_closes_at_its_number_of_commands(bench: Bench) -> None:
    wanted = [f"r{number}" for number in range(BATCH_WEIGHT_MAX + 3)]
    for request_id in wanted:
        _ = bench.submit(request_id, put_command(request_id))
    batches = bench.proposals.take_batches(STAMP)
    assert [len(ids_of(data)) for _, data in batches] == [BATCH_WEIGHT_MAX, 3]
    assert [request_id for _, data in batches for request_id in ids_of(data)] == wanted
    assert ascending([ticket for ticket, _ in batches])


async def test_a_batch_closes_at_what_its_commands_cost(bench: Bench) -> None:
    """An entry is applied without yielding, so a few expensive commands fill a batch."""
    for number, weight in enumerate((1, 400, 400, 400, 1, 5000, 1)):
        request_id = f"r{number}"
        _ = bench.submit(request_id, put_command(request_id), weight)
    batches = bench.proposals.take_batches(STAMP)
    assert [ids_of(data) for _, data in batches] == [
        ["r0", "r1", "r2"],
        ["r3", "r4"],
        ["r5"],
        ["r6"],
    ]


async def test_a_batch_closes_at_its_bytes(bench: Bench) -> None:
    half = b"x" * (BATCH_BYTES_MAX // 2)
    for request_id in ("a", "b", "c"):
        _ = bench.submit(request_id, put_command(request_id, half))
    batches = bench.proposals.take_batches(STAMP) + bench.proposals.take_batches(STAMP)
    assert [ids_of(data) for _, data in batches] == [["a"], ["b"], ["c"]]


async def test_a_command_larger_than_a_batch_goes_alone(bench: Bench) -> None:
    _ = bench.submit("small", put_command("small"))
    _ = bench.submit("huge", put_command("huge", b"x" * (2 * BATCH_BYTES_MAX)))
    _ = bench.submit("last", put_command("last"))
    batches = bench.proposals.take_batches(STAMP) + bench.proposals.take_batches(STAMP)
    assert [ids_of(data) for _, data in batches] == [["small"], ["huge"], ["last"]]


async def test_tickets_are_never_used_twice(bench: Bench) -> None:
    tickets = []
    for number in range(4):
        _ = bench.submit(f"r{number}", put_command(f"r{number}"))
        [(ticket, _)] = bench.proposals.take_batches(STAMP)
        tickets.append(ticket)
    assert ascending(tickets)


# --- outcomes --------------------------------------------------------------------------


async def test_the_outcome_arrives_by_request_id_and_nothing_is_left(bench: Bench) -> None:
    first = bench.submit("a", put_command("a"))
    second = bench.submit("b", put_command("b"))
    [(ticket, data)] = bench.proposals.take_batches(STAMP)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 7)), NOTHING_APPLIED)
    assert not first.done()
    bench.proposals.on_applied(entry(1, 7, data), [outcome("a", 3), outcome("b", 4)])
    assert first.result().revision == 3
    assert second.result().revision == 4
    assert bench.committed() == 2
    assert_empty(bench)
    bench.proposals.expire()
    assert not bench.proposals.writes._by_age


async def test_the_same_id_waits_for_the_same_outcome(bench: Bench) -> None:
    first = bench.submit("a", put_command("a"))
    again = bench.submit("a", put_command("a", b"2"))
    assert bench.proposals.pending == 1
    [(_, data)] = bench.proposals.take_batches(STAMP)
    assert ids_of(data) == ["a"]
    late = bench.submit("a", put_command("a"))
    assert bench.proposals.take_batches(STAMP) == []
    bench.proposals.on_applied(entry(1, 1, data), [outcome("a")])
    assert first.result() == again.result() == late.result()


async def test_a_request_id_applied_through_another_node_completes_the_local_write(
    bench: Bench,
) -> None:
    future = bench.submit("a", put_command("a"))
    bench.proposals.on_applied(entry(1, 1, batch("a")), [outcome("a")])
    assert future.result() == outcome("a")
    assert bench.proposals.take_batches(STAMP) == []
    assert_empty(bench)


async def test_outcomes_of_unknown_requests_are_ignored(bench: Bench) -> None:
    future = bench.submit("a", put_command("a"))
    bench.proposals.on_applied(entry(1, 1, batch("x")), [outcome("x")])
    assert not future.done()
    assert bench.committed() == 0


async def test_an_outcome_before_the_receipt_counts(bench: Bench) -> None:
    """The entry may be replicated and applied here before the leader's receipt arrives."""
    future = bench.submit("a", put_command("a"))
    [(ticket, data)] = bench.proposals.take_batches(STAMP)
    bench.proposals.on_applied(entry(1, 1, data), [outcome("a")])
    assert future.result() == outcome("a")
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 1)), Index(1))
    assert bench.proposals.take_batches(STAMP) == []
    assert_empty(bench)


async def test_a_receipt_for_an_unknown_ticket_is_ignored(bench: Bench) -> None:
    bench.proposals.on_receipt(Receipt(Ticket(99), eid(1, 1)), NOTHING_APPLIED)
    bench.proposals.on_receipt(Receipt(Ticket(99), None), NOTHING_APPLIED)
    assert_empty(bench)


# --- bounds ----------------------------------------------------------------------------


async def test_too_many_writes_are_rejected_until_one_completes() -> None:
    bench = Bench(options(pending_writes_max=2))
    _ = bench.submit("a", put_command("a"))
    _ = bench.submit("b", put_command("b"))
    with pytest.raises(Overloaded, match="PENDING_WRITES_MAX"):
        _ = bench.submit("c", put_command("c"))
    assert bench.failed("overloaded") == 1
    _ = bench.submit("a", put_command("a"))  # Not a new write, so it may join.
    bench.proposals.on_applied(entry(1, 1, batch("a")), [outcome("a")])
    _ = bench.submit("c", put_command("c"))


async def test_too_many_bytes_are_rejected_until_some_complete() -> None:
    command = put_command("a", b"x" * 100)
    bench = Bench(options(pending_bytes_max=2 * len(command)))
    _ = bench.submit("a", command)
    _ = bench.submit("b", put_command("b", b"x" * 100))
    with pytest.raises(Overloaded, match="PENDING_BYTES_MAX"):
        _ = bench.submit("c", put_command("c", b""))
    bench.proposals.on_applied(entry(1, 1, batch("a")), [outcome("a")])
    _ = bench.submit("c", put_command("c", b""))


async def test_bytes_return_to_zero_however_a_write_ends(bench: Bench) -> None:
    applied = bench.submit("applied", put_command("applied"))
    bench.proposals.take_batches(STAMP)
    bench.proposals.on_applied(entry(1, 1, batch("applied")), [outcome("applied")])
    refused = bench.submit("refused", put_command("refused"))
    bench.pass_grace()
    bench.proposals.expire()
    assert applied.done()
    assert isinstance(refused.exception(), NoLeader)
    assert bench.proposals.writes.size_bytes == 0


async def test_completed_writes_free_their_memory_while_an_older_one_waits(bench: Bench) -> None:
    """PENDING_BYTES_MAX bounds what is kept, not only what is counted."""
    _ = bench.submit("old", put_command("old"))
    for number in range(10):
        request_id = f"r{number}"
        _ = bench.submit(request_id, put_command(request_id, b"x" * 1000))
        bench.proposals.on_applied(entry(1, number + 1, b"x"), [outcome(request_id)])
        bench.proposals.expire()
    kept_bytes = sum(len(pending.command) for pending in bench.proposals.writes._by_age)
    assert kept_bytes == bench.proposals.writes.size_bytes == len(put_command("old"))


async def test_without_a_leader_a_write_is_rejected_at_once(bench: Bench) -> None:
    bench.pass_grace()
    with pytest.raises(NoLeader, match="leader"):
        _ = bench.submit("a", put_command("a"))
    assert bench.failed("no_leader") == 1
    assert_empty(bench)


# --- clients that went away -------------------------------------------------------------


async def test_a_cancelled_write_is_not_proposed(bench: Bench) -> None:
    bench.submit("a", put_command("a")).cancel()
    kept = bench.submit("b", put_command("b"))
    [(_, data)] = bench.proposals.take_batches(STAMP)
    assert ids_of(data) == ["b"]
    bench.proposals.on_applied(entry(1, 1, data), [outcome("b")])
    assert kept.done()


async def test_a_cancelled_write_that_was_sent_leaves_nothing_behind(bench: Bench) -> None:
    future = bench.submit("a", put_command("a"))
    [(ticket, data)] = bench.proposals.take_batches(STAMP)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 1)), NOTHING_APPLIED)
    future.cancel()
    bench.proposals.on_applied(entry(1, 1, data), [outcome("a")])
    assert_empty(bench)


async def test_a_cancelled_write_that_was_never_sent_leaves_nothing_behind(bench: Bench) -> None:
    """Otherwise each would hold a slot and its bytes until the node restarts."""
    bench.submit("a", put_command("a")).cancel()
    bench.proposals.take_batches(STAMP)
    bench.clock.advance(bench.options.request_timeout_s + 0.001)
    bench.proposals.expire()
    assert_empty(bench)


async def test_a_request_id_can_be_used_again_after_its_client_went_away(bench: Bench) -> None:
    bench.submit("a", put_command("a")).cancel()
    again = bench.submit("a", put_command("a"))
    [(_, data)] = bench.proposals.take_batches(STAMP)
    bench.proposals.on_applied(entry(1, 1, data), [outcome("a")])
    assert again.result() == outcome("a")


async def test_one_client_going_away_does_not_take_another_with_it(bench: Bench) -> None:
    """Two requests share an ID, and the first one's connection breaks."""

    async def client() -> str:
        return (await bench.submit("a", put_command("a"))).request_id

    leaving, staying = asyncio.create_task(client()), asyncio.create_task(client())
    await asyncio.sleep(0)
    leaving.cancel()
    await asyncio.wait([leaving])
    [(_, data)] = bench.proposals.take_batches(STAMP)
    bench.proposals.on_applied(entry(1, 1, data), [outcome("a")])
    assert await staying == "a"


async def test_a_write_that_reuses_a_cancelled_id_has_its_own_timeout(bench: Bench) -> None:
    """The first attempt is in flight without a client, and the second must still time out."""
    first = bench.submit("a", put_command("a"))
    bench.proposals.take_batches(STAMP)
    first.cancel()
    bench.proposals.expire()
    second = bench.submit("a", put_command("a"))
    bench.clock.advance(bench.options.request_timeout_s + 0.001)
    bench.proposals.expire()
    assert second.done()


async def test_forwarded_bytes_in_flight_are_bounded() -> None:
    """The queue to the leader is bounded, and overflow would cause needless unknown outcomes."""
    bench = Bench(options(pending_bytes_max=100 << 20))
    for number in range(40):
        _ = bench.submit(f"r{number}", put_command(f"r{number}", b"1" * (1 << 20)))
    assert [hand_over(bench, 0) for _ in range(5)] == [1, 2, 4, 8, 8]
    assert HANDED_OVER_BYTES_MAX == 8 << 20


async def test_slow_receipts_shrink_the_forwarding_window() -> None:
    """On a slow link, a node's acknowledgements queue behind its forwarded proposals."""
    bench = Bench(options(pending_bytes_max=100 << 20))
    for number in range(40):
        _ = bench.submit(f"r{number}", put_command(f"r{number}", b"1" * (1 << 20)))
    for _ in range(3):
        hand_over(bench, 0)
    slow_s = 0.6 * bench.options.election_timeout_s_max
    assert [hand_over(bench, slow_s) for _ in range(5)] == [8, 4, 2, 1, 1]


async def test_a_rejection_shrinks_the_next_batch() -> None:
    """Rejections come quickly, but every rejected byte has to be sent again."""
    bench = Bench(options(pending_bytes_max=100 << 20))
    for number in range(40):
        _ = bench.submit(f"r{number}", put_command(f"r{number}", b"1" * (1 << 20)))
    for _ in range(3):
        hand_over(bench, 0)
    for expected in (8, 1, 1):
        batches = bench.proposals.take_batches(STAMP)
        assert len(batches) == expected
        for ticket, _ in batches:
            bench.proposals.on_receipt(Receipt(ticket, None), NOTHING_APPLIED)
        bench.clock.advance(bench.options.heartbeat_ticks * bench.options.tick_s)
        bench.proposals.expire()


async def test_after_a_rejection_small_commands_come_first_in_a_small_batch(bench: Bench) -> None:
    """A busy leader still accepts small batches, and lease renewals are small commands."""
    for request_id in ("a", "b", "c"):
        _ = bench.submit(request_id, put_command(request_id, b"1" * 40_000))
        small = f"small {request_id}"
        _ = bench.submit(small, put_command(small))
    [(ticket, _)] = bench.proposals.take_batches(STAMP)
    bench.proposals.on_receipt(Receipt(ticket, None), NOTHING_APPLIED)
    bench.clock.advance(bench.options.heartbeat_ticks * bench.options.tick_s)
    bench.proposals.expire()
    _, data = bench.proposals.take_batches(STAMP)[0]
    assert ids_of(data) == ["small a", "small b", "small c", "a"]


def hand_over(bench: Bench, receipts_after_s: float) -> int:
    """Take and acknowledge the ready batches, and return how many there were."""
    batches = bench.proposals.take_batches(STAMP)
    bench.clock.advance(receipts_after_s)
    for ticket, _ in batches:
        bench.proposals.on_receipt(Receipt(ticket, eid(1, ticket)), NOTHING_APPLIED)
    return len(batches)


async def test_after_a_rejection_slow_receipts_do_not_grow_the_window(bench: Bench) -> None:
    for number in range(20):
        _ = bench.submit(f"r{number}", put_command(f"r{number}", b"1" * (20 << 10)))
    [(ticket, _)] = bench.proposals.take_batches(STAMP)
    bench.proposals.on_receipt(Receipt(ticket, None), NOTHING_APPLIED)
    bench.clock.advance(bench.options.heartbeat_ticks * bench.options.tick_s)
    bench.proposals.expire()
    for _ in range(3):
        batches = bench.proposals.take_batches(STAMP)
        assert 0 < sum(len(data) for _, data in batches) < 2 * SMALL_BATCH_BYTES
        bench.clock.advance(0.6 * bench.options.election_timeout_s_max)
        for ticket, _ in batches:
            bench.proposals.on_receipt(Receipt(ticket, eid(1, ticket)), NOTHING_APPLIED)


# --- permissions ------------------------------------------------------------------------


class CountingPermissions(Permissions):
    """Permissions that count their checks and can simulate an expired token."""

    def __init__(self, *, has_ended: bool = False) -> None:
        super().__init__()
        self.has_ended = has_ended
        self.times = 0

    def check_command(self, _: Command) -> None:
        self.times += 1
        if self.has_ended:
            raise Unauthenticated("this token has ended")


async def test_a_revoked_token_fails_its_writes_and_others_are_checked_once() -> None:
    bench, lasting, ended = Bench(), CountingPermissions(), CountingPermissions(has_ended=True)
    futures = [
        (permissions, bench.submit(f"r{number}", put_command(f"r{number}"), 1, permissions))
        for number, permissions in enumerate((lasting, ended) * 5)
    ]
    bench.proposals.on_permissions_revoked(only_tokens=True)
    assert lasting.times == 1
    for permissions, future in futures:
        assert future.done() is permissions.has_ended
        if permissions.has_ended:
            with pytest.raises(Unauthenticated):
                await future
    [(_, data)] = bench.proposals.take_batches(STAMP)
    assert ids_of(data) == ["r0", "r2", "r4", "r6", "r8"]


async def test_a_revoked_permission_rechecks_each_write() -> None:
    bench, permissions = Bench(), CountingPermissions()
    for number in range(5):
        _ = bench.submit(f"r{number}", put_command(f"r{number}"), 1, permissions)
    bench.proposals.on_permissions_revoked(only_tokens=False)
    assert permissions.times == 5


# --- Retries, timeouts and unknown outcomes -------------------------------------------


def send(bench: Bench) -> tuple[Ticket, bytes]:
    """Take the only queued batch, as the driver does to propose it."""
    [sent] = bench.proposals.take_batches(STAMP)
    return sent


def pass_request_timeout(bench: Bench) -> None:
    bench.clock.advance(bench.options.request_timeout_s + 0.001)
    bench.proposals.expire()


# --- proposed again ----------------------------------------------------------------------


async def test_a_batch_that_was_appended_nowhere_is_proposed_again_in_order(bench: Bench) -> None:
    for request_id in ("a", "b"):
        _ = bench.submit(request_id, put_command(request_id))
    ticket, _ = send(bench)
    _ = bench.submit("younger", put_command("younger"))
    bench.proposals.on_receipt(Receipt(ticket, None), NOTHING_APPLIED)
    assert bench.proposals.take_batches(STAMP) == [], "the same leader would reject it again"
    bench.clock.advance(bench.options.heartbeat_ticks * bench.options.tick_s / 2 + 0.001)
    bench.proposals.expire()
    again, data = send(bench)
    assert again != ticket
    assert ids_of(data) == ["a", "b", "younger"]


async def test_an_entry_that_lost_its_place_is_proposed_again(bench: Bench) -> None:
    _ = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    bench.proposals.on_applied(entry(2, 5), ())
    _, data = send(bench)
    assert ids_of(data) == ["a"]
    assert bench.failed("superseded") == 1


async def test_an_entry_that_can_no_longer_commit_is_proposed_again_at_once(bench: Bench) -> None:
    """An entry of a later term precedes it, and terms never decrease along a log.

    In an idle cluster, nothing else might ever be applied at its index.
    """
    _ = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    bench.proposals.on_applied(entry(2, 4), ())
    _, data = send(bench)
    assert ids_of(data) == ["a"]


async def test_a_receipt_for_an_applied_index_causes_a_retry(bench: Bench) -> None:
    _ = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), Index(5))
    _, data = send(bench)
    assert ids_of(data) == ["a"]


async def test_entries_of_two_terms_at_one_index_match_their_own_batches(bench: Bench) -> None:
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


async def test_unacknowledged_writes_are_resent_to_a_new_leader(bench: Bench) -> None:
    _ = bench.submit("a", put_command("a"))
    send(bench)
    _ = bench.submit("b", put_command("b"))
    send(bench)
    _ = bench.submit("c", put_command("c"))
    bench.proposals.on_new_leader()
    _, data = send(bench)
    assert ids_of(data) == ["a", "b", "c"]
    assert decode_batch(data)[0] == STAMP


async def test_a_batch_with_a_receipt_is_not_resent_to_a_new_leader(bench: Bench) -> None:
    future = bench.submit("a", put_command("a"))
    ticket, data = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    bench.proposals.on_new_leader()
    assert bench.proposals.take_batches(STAMP) == []
    bench.proposals.on_applied(entry(1, 5, data), [outcome("a")])
    assert future.result() == outcome("a")


async def test_a_late_receipt_of_the_former_leader_changes_nothing(bench: Bench) -> None:
    future = bench.submit("a", put_command("a"))
    former, _ = send(bench)
    bench.proposals.on_new_leader()
    send(bench)
    bench.proposals.on_receipt(Receipt(former, None), NOTHING_APPLIED)
    assert bench.proposals.take_batches(STAMP) == []
    pass_request_timeout(bench)
    assert isinstance(future.exception(), OutcomeUnknown)


async def test_without_a_receipt_a_batch_is_repeated_less_and_less_often(bench: Bench) -> None:
    """On a busy link, every copy delays the receipts further."""
    future = bench.submit("a", put_command("a"))
    sent_s = []
    while not future.done():
        if bench.proposals.take_batches(STAMP):
            sent_s.append(bench.clock.monotonic_s())
        bench.clock.advance(bench.options.tick_s)
        bench.proposals.expire()
    timeout_s = bench.options.election_timeout_s_max
    pauses_s = [later - sooner for sooner, later in pairwise(sent_s)]
    expected_s = [timeout_s, 2 * timeout_s, bench.options.request_timeout_s / 2]
    assert pauses_s == pytest.approx(expected_s, abs=2 * bench.options.tick_s)


async def test_the_retry_interval_of_a_batch_is_capped() -> None:
    """No other batch is sent meanwhile, even if the leader is reachable again."""
    bench = Bench(options(request_timeout_s=60.0))
    _ = bench.submit("a", put_command("a"))
    timeout_s = 4 * bench.options.election_timeout_s_max + 0.001
    for _ in range(9):
        send(bench)
        bench.clock.advance(timeout_s)
        bench.proposals.expire()


@pytest.mark.parametrize(("took", "is_repeated"), [(0.0, True), (0.9, False)])
async def test_slow_receipts_raise_the_retry_timeout(
    bench: Bench, took: float, is_repeated: bool
) -> None:
    timeout_s = bench.options.election_timeout_s_max
    _ = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.clock.advance(took * timeout_s)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    _ = bench.submit("b", put_command("b"))
    send(bench)
    bench.clock.advance(1.5 * timeout_s)
    bench.proposals.expire()
    assert bool(bench.proposals.take_batches(STAMP)) is is_repeated


# --- given up ----------------------------------------------------------------------------


async def test_a_write_never_sent_is_rejected_for_certain(bench: Bench) -> None:
    future = bench.submit("a", put_command("a"))
    pass_request_timeout(bench)
    assert isinstance(future.exception(), NoLeader)
    assert bench.failed("no_leader") == 1
    assert_empty(bench)


@pytest.mark.parametrize("is_former", [False, True])
async def test_writes_rejected_until_their_timeout_fail_as_overloaded(
    bench: Bench, is_former: bool
) -> None:
    refused = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    behind = bench.submit("b", put_command("b"))
    bench.proposals.on_receipt(Receipt(ticket, None), NOTHING_APPLIED)
    if is_former:
        bench.proposals.on_new_leader()
    pass_request_timeout(bench)
    for write in (refused, behind):
        assert isinstance(write.exception(), NoLeader if is_former else Overloaded)
    assert bench.failed("no_leader" if is_former else "overloaded") == 2
    late = bench.submit("c", put_command("c"))
    pass_request_timeout(bench)
    assert isinstance(late.exception(), NoLeader), "nothing was refused while it waited"


async def test_no_write_times_out_early(bench: Bench) -> None:
    future = bench.submit("a", put_command("a"))
    bench.clock.advance(bench.options.request_timeout_s - 0.001)
    bench.proposals.expire()
    assert not future.done()
    assert bench.proposals.pending == 1


async def test_only_overdue_writes_time_out(bench: Bench) -> None:
    old = bench.submit("old", put_command("old"))
    bench.clock.advance(bench.options.request_timeout_s / 2)
    young = bench.submit("young", put_command("young"))
    bench.clock.advance(bench.options.request_timeout_s / 2 + 0.001)
    bench.proposals.expire()
    assert isinstance(old.exception(), NoLeader)
    assert not young.done()


async def test_a_write_that_was_expired_is_not_proposed(bench: Bench) -> None:
    future = bench.submit("a", put_command("a"))
    pass_request_timeout(bench)
    assert bench.proposals.take_batches(STAMP) == []
    assert isinstance(future.exception(), NoLeader)


async def test_writes_given_up_on_do_not_pile_up_while_no_batch_is_taken(bench: Bench) -> None:
    """On a leader whose disk hangs, only writes that still have a waiter may use memory."""
    for number in range(5):
        _ = bench.submit(f"r{number}", put_command("r"))
        pass_request_timeout(bench)
    last = bench.submit("last", put_command("last"))
    bench.proposals.expire()
    assert [write.request_id for write in bench.proposals.queue] == ["last"]
    assert not last.done()


async def test_a_lost_receipt_means_unknown_and_leaves_no_batch(bench: Bench) -> None:
    future = bench.submit("a", put_command("a"))
    send(bench)
    pass_request_timeout(bench)
    error = future.exception()
    assert isinstance(error, OutcomeUnknown)
    assert error.request_id == "a"
    assert bench.failed("unknown") == 1
    assert_empty(bench)


async def test_a_placed_write_that_is_not_applied_in_time_is_unknown(bench: Bench) -> None:
    future = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    pass_request_timeout(bench)
    assert isinstance(future.exception(), OutcomeUnknown)
    bench.proposals.on_applied(entry(2, 5), ())  # The rest is dropped at its index.
    assert bench.proposals.take_batches(STAMP) == []
    assert_empty(bench)


async def test_a_superseded_write_that_finds_no_leader_is_rejected_for_certain(
    bench: Bench,
) -> None:
    future = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 5)), NOTHING_APPLIED)
    bench.proposals.on_applied(entry(2, 5), ())
    pass_request_timeout(bench)
    assert isinstance(future.exception(), NoLeader)
    assert_empty(bench)


async def test_a_write_appended_nowhere_that_finds_no_leader_is_rejected_for_certain(
    bench: Bench,
) -> None:
    future = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    bench.proposals.on_receipt(Receipt(ticket, None), NOTHING_APPLIED)
    bench.pass_grace()
    bench.proposals.expire()
    assert isinstance(future.exception(), NoLeader)
    assert_empty(bench)


@pytest.mark.parametrize("second_attempt", ["queued", "refused", "superseded"])
async def test_an_unknown_attempt_keeps_the_outcome_unknown(
    bench: Bench, second_attempt: str
) -> None:
    """The first leader never responded, so it may have appended the write."""
    future = bench.submit("a", put_command("a"))
    send(bench)
    bench.proposals.on_new_leader()
    if second_attempt != "queued":
        ticket, _ = send(bench)
        place = None if second_attempt == "refused" else eid(2, 5)
        bench.proposals.on_receipt(Receipt(ticket, place), NOTHING_APPLIED)
    if second_attempt == "superseded":
        bench.proposals.on_applied(entry(3, 5), ())
    pass_request_timeout(bench)
    assert isinstance(future.exception(), OutcomeUnknown)
    assert_empty(bench)


async def test_unknown_outcomes_are_tracked_per_write(bench: Bench) -> None:
    in_doubt = bench.submit("a", put_command("a"))
    send(bench)
    bench.proposals.on_new_leader()
    certain = bench.submit("b", put_command("b"))
    ticket, data = send(bench)
    assert ids_of(data) == ["a", "b"]
    bench.proposals.on_receipt(Receipt(ticket, None), NOTHING_APPLIED)
    pass_request_timeout(bench)
    assert isinstance(in_doubt.exception(), OutcomeUnknown)
    assert isinstance(certain.exception(), Overloaded)


async def test_without_a_leader_writes_fail_before_the_timeout(bench: Bench) -> None:
    sent = bench.submit("sent", put_command("sent"))
    send(bench)
    waiting = bench.submit("waiting", put_command("waiting"))
    bench.pass_grace()
    bench.proposals.expire()
    assert isinstance(sent.exception(), OutcomeUnknown)
    assert isinstance(waiting.exception(), NoLeader)
    assert_empty(bench)


async def test_a_batch_with_one_late_member_is_kept_until_the_last(bench: Bench) -> None:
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


# --- client retries after no response or an unknown outcome ------------------------------


@pytest.mark.parametrize("batch_is", ["under way", "placed", "lost with its leader"])
async def test_a_repetition_is_not_rejected_for_certain_while_the_first_may_be_applied(
    bench: Bench, batch_is: str
) -> None:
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


async def test_a_retry_in_doubt_stays_unknown_under_overload_or_shutdown() -> None:
    bench = Bench(options(pending_writes_max=1))
    first = bench.submit("a", put_command("a"))
    send(bench)
    pass_request_timeout(bench)
    assert isinstance(first.exception(), OutcomeUnknown)
    _ = bench.submit("b", put_command("b"))
    with pytest.raises(OutcomeUnknown):
        _ = bench.submit("a", put_command("a"))
    bench.proposals.close()
    with pytest.raises(OutcomeUnknown):
        _ = bench.submit("a", put_command("a"))


async def test_a_repetition_is_rejected_once_the_outcome_of_the_first_is_known(
    bench: Bench,
) -> None:
    """A real retry gets the stored outcome from the service and never reaches this point."""
    _ = bench.submit("a", put_command("a"))
    send(bench)
    pass_request_timeout(bench)
    bench.proposals.on_applied(entry(1, 1, batch("a")), [outcome("a")])
    bench.pass_grace()
    with pytest.raises(NoLeader):
        _ = bench.submit("a", put_command("a"))


async def test_the_number_of_unknown_writes_remembered_is_bounded(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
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


async def test_as_many_unknown_writes_are_remembered_as_may_be_pending() -> None:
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


async def test_unknown_writes_expire_with_the_outcomes(bench: Bench) -> None:
    """The state machine rejects a command that arrives later than that."""
    _ = bench.submit("a", put_command("a"))
    send(bench)
    pass_request_timeout(bench)
    bench.pass_grace()
    with pytest.raises(OutcomeUnknown):
        _ = bench.submit("a", put_command("a"))
    bench.clock.advance(bench.options.outcomes_age_s_max + 1)
    bench.proposals.expire()
    with pytest.raises(NoLeader):
        _ = bench.submit("a", put_command("a"))


async def test_expiring_many_unknown_writes_is_cheap() -> None:
    bench = Bench(options(pending_writes_max=20_000))
    writes, waiter = bench.proposals.writes, asyncio.Future[Outcome]()
    for number in range(60_000):
        write = writes.admit(str(number), b"", waiter)
        write.queued = False
        writes.forget(write)
    pass_request_timeout(bench)
    assert isinstance(waiter.exception(), OutcomeUnknown)
    bench.clock.advance(bench.options.outcomes_age_s_max + 1)
    start_s = time.thread_time()
    bench.proposals.expire()
    assert time.thread_time() - start_s < 0.5
    assert not writes.admit("0", b"", waiter).in_doubt


# --- shutdown ----------------------------------------------------------------------------


async def test_close_fails_all_pending_requests(bench: Bench) -> None:
    sent = bench.submit("sent", put_command("sent"))
    send(bench)
    queued = bench.submit("queued", put_command("queued"))
    cancelled = bench.submit("cancelled", put_command("cancelled"))
    cancelled.cancel()
    bench.proposals.close()
    assert isinstance(sent.exception(), OutcomeUnknown)
    assert isinstance(queued.exception(), NoLeader)
    assert cancelled.cancelled()


async def test_new_requests_are_rejected_after_close(bench: Bench) -> None:
    """The front end may outlive the driver, which then cannot respond."""
    bench.proposals.close()
    with pytest.raises(Rejected):
        _ = bench.submit("a", put_command("a"))


async def test_responses_after_the_timeout_are_harmless(bench: Bench) -> None:
    future = bench.submit("a", put_command("a"))
    ticket, _ = send(bench)
    pass_request_timeout(bench)
    assert isinstance(future.exception(), OutcomeUnknown)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 1)), NOTHING_APPLIED)
    bench.proposals.on_applied(entry(1, 1, batch("a")), [outcome("a")])
    assert_empty(bench)
