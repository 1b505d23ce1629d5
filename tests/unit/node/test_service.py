"""The service: validation, repeated requests, reads and node status."""

import asyncio

import pytest

from kvorum.errors import Forbidden, Rejected, TooLarge
from kvorum.mvcc.commands import UNSTAMPED, CompareAndSet, Delete, LeaseKeepAlive, Put, encode_batch
from kvorum.mvcc.types import Outcome, Record, Status
from kvorum.node.kv.writes import WriteChecks
from kvorum.node.options import COMMAND_BYTES_MAX
from kvorum.node.restrictions import Cause
from kvorum.node.status.views import Leadership
from kvorum.node.types import ReadResult, Staleness
from kvorum.raft.messages import AppendEntries, ReadState
from kvorum.raft.types import Index, Term
from kvorum.transport.codec import message_bytes
from kvorum.transport.options import TransportOptions
from tests.support.node.fakes import OTHER, SELF, STAMP, THIRD, batch, eid, entry, options
from tests.unit.node.service_bench import ServiceBench

# --- invalid requests -------------------------------------------------------------------


async def test_the_internal_key_is_out_of_reach() -> None:
    bench = ServiceBench()
    service, key = bench.service, b"_executed"
    for ask in (
        lambda: service.put("r", key, b"1"),
        lambda: service.propose(CompareAndSet("r", key, b"1", b"2")),
        lambda: service.delete("r", key),
        lambda: service.get("r", key),
        lambda: service.get_stale("r", key),
    ):
        with pytest.raises(Forbidden, match="internal key"):
            ask()
    assert bench.proposals.pending == bench.reads.pending == 0


async def test_a_costly_comparison_has_the_same_weight_on_both_submit_paths() -> None:
    bench = ServiceBench()
    large = b'"%s"' % (b"x" * (bench.options.value_bytes_max - 2))
    future: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()
    bench.service.submit(CompareAndSet("a", b"k", large, b"1"), future)
    _ = bench.service.propose(CompareAndSet("b", b"k", large, b"1"))
    weights = [write.weight for write in bench.proposals.writes._by_age]
    assert weights[0] == weights[1] > 1


async def test_keys_and_values_over_their_limits_are_rejected() -> None:
    bench = ServiceBench()
    service = bench.service
    key_max = b"k" * bench.options.key_bytes_max
    value_max = b"1" * bench.options.value_bytes_max
    _ = service.put("fits", key_max, value_max)
    _ = service.propose(CompareAndSet("fits too", key_max, value_max, value_max))
    for ask in (
        lambda: service.put("r", key_max + b"k", b"1"),
        lambda: service.delete("r", key_max + b"k"),
        lambda: service.get("r", key_max + b"k"),
    ):
        with pytest.raises(TooLarge, match="KEY_BYTES_MAX"):
            ask()
    for ask in (
        lambda: service.put("r", b"k", value_max + b"1"),
        lambda: service.propose(CompareAndSet("r", b"k", b"1", value_max + b"1")),
        lambda: service.propose(CompareAndSet("r", b"k", value_max + b"1", b"1")),
    ):
        with pytest.raises(TooLarge, match="VALUE_BYTES_MAX"):
            _ = ask()
    assert bench.proposals.pending == 2


# --- writes ----------------------------------------------------------------------------


async def test_each_write_becomes_its_command() -> None:
    bench = ServiceBench()
    _ = bench.service.put("a", b"k", b"1")
    _ = bench.service.propose(CompareAndSet("b", b"k", b"1", b"2"))
    _ = bench.service.delete("c", b"k")
    assert bench.proposed() == [
        Put("a", b"k", b"1", after_index=0),
        CompareAndSet("b", b"k", b"1", b"2", after_index=0),
        Delete("c", b"k", after_index=0),
    ]


async def test_a_write_carries_the_applied_index_as_after_index() -> None:
    """The node has checked for an earlier outcome only up to its applied index."""
    bench = ServiceBench([entry(1, 1, batch("x"))], commit=1, applied=1)
    bench.core.state.leader_commit = Index(7)
    _ = bench.service.put("a", b"k", b"1")
    assert [command.after_index for command in bench.proposed()] == [1]


async def test_a_write_with_a_generated_id_has_no_attempt_below_the_commit_index() -> None:
    bench = ServiceBench([entry(1, 1, batch("x"))], commit=1, applied=1)
    bench.core.state.leader_commit = Index(7)
    bench.service.submit(Put("a", b"k", b"1", after_index=99), asyncio.Future())
    assert bench.proposed() == [Put("a", b"k", b"1", after_index=7)]


async def test_a_request_id_that_was_applied_completes_without_the_log() -> None:
    bench = ServiceBench([entry(1, 1, batch("a"))], commit=1, applied=1)
    again = bench.service.delete("a", b"other")
    assert again.result() == Outcome("a", Status.SUCCESS, "success", 1, STAMP.time_ms, 1)
    assert bench.proposed() == []


async def test_request_ids_are_unique_and_carry_the_prefix() -> None:
    service = ServiceBench().service
    ids = {service.new_request_id() for _ in range(100)}
    assert len(ids) == 100
    assert all(request_id.startswith("0-") for request_id in ids)


# --- reads -----------------------------------------------------------------------------


async def test_a_read_sees_what_is_there_when_it_is_served() -> None:
    bench = ServiceBench()
    future = bench.service.get("r", b"k")
    assert not future.done()
    bench.apply(entry(1, 1, batch("a")))
    bench.confirm_reads(1)
    assert future.result() == ReadResult("r", Record(b"1", 1, 1, 1), 1)


async def test_a_read_of_a_missing_key_has_no_record() -> None:
    bench = ServiceBench()
    future = bench.service.get("r", b"k")
    bench.confirm_reads(0)
    assert future.result() == ReadResult("r", None, 0)


async def test_catching_up_waits_like_a_read() -> None:
    bench = ServiceBench()
    future = bench.service.catch_up()
    assert not future.done()
    bench.confirm_reads(0)
    assert future.done()
    assert future.result() is None


async def test_a_stale_read_is_local_and_reports_its_staleness() -> None:
    log = [entry(1, 1, batch("a")), entry(1, 2, batch("b"))]
    bench = ServiceBench(log, commit=2, applied=1)
    bench.core.state.log.take_committed(1, 1 << 30)
    result = bench.service.get_stale("r", b"k")
    assert (result.record, result.staleness) == (Record(b"1", 1, 1, 1), Staleness(None, 1, 2))
    bench.leadership.on_leader_message()
    bench.clock.advance(0.25)
    assert bench.service.staleness() == Staleness(250, 1, 2)
    with pytest.raises(Rejected, match="has not caught up"):
        bench.service.get_stale("r", b"k")
    bench.leadership.report(SELF)
    assert bench.service.staleness() == Staleness(0, 1, 2, None), "no quorum has confirmed it"


async def test_the_staleness_of_a_leader_grows_until_it_is_confirmed_again() -> None:
    """The followers that confirmed it may have restarted and elected another leader."""
    bench = ServiceBench([entry(1, 1, batch("a"))], commit=1, applied=1)
    bench.core.state.log.take_committed(1, 1 << 30)
    bench.leadership.report(SELF)
    freshness, log = bench.leadership.freshness, bench.core.state.log
    ticket = freshness.request_confirmation()
    assert ticket is not None
    freshness.on_read_state(log, ReadState(ticket, Index(1)), Term(1))
    assert bench.service.staleness().behind_ms == 0
    bench.clock.advance(0.25)
    assert bench.service.staleness().behind_ms == 250


async def test_commands_and_recent_reads_are_found_by_id() -> None:
    bench = ServiceBench([entry(1, 1, batch("a"))], commit=1, applied=1)
    assert bench.service.find_command("a") == Outcome("a", Status.SUCCESS, "success", 1, 1000, 1)
    assert bench.service.find_command("r") is None
    read = bench.service.get_stale("r", b"k")
    assert bench.service.find_command("r") == read
    _ = bench.service.get("s", b"k")
    assert bench.service.find_command("s") is None
    bench.confirm_reads(1)
    found = bench.service.find_command("s")
    assert isinstance(found, ReadResult)
    assert found.staleness is None


# --- the node --------------------------------------------------------------------------


async def test_leadership_names_the_leader() -> None:
    bench = ServiceBench()
    assert bench.service.leadership() == Leadership(False, "Node-2")
    bench.leadership.report(THIRD)
    assert bench.service.leadership() == Leadership(False, "c:1")
    bench.leadership.report(SELF)
    assert bench.service.leadership() == Leadership(True, "Node-1")
    bench.leadership.report(None)
    assert bench.service.leadership() == Leadership(False, "")


async def test_a_node_that_stopped_serving_does_not_pretend_to_catch_up() -> None:
    bench = ServiceBench()
    bench.restrictions.add(Cause.REMOVED, "it was removed from the cluster")
    with pytest.raises(Rejected, match="stopped serving: it was removed from the cluster"):
        await bench.service.catch_up()
    assert bench.reads.pending == 0


async def test_a_lease_is_kept_alive_though_another_command_had_the_id() -> None:
    """Otherwise the lease would expire while its holder believes that it was renewed."""
    bench = ServiceBench([entry(1, 1, batch("a"))], commit=1, applied=1)
    future = bench.service.keep_alive("a", "lease")
    assert not future.done()
    assert [type(command) for command in bench.proposed()] == [LeaseKeepAlive]


# --- Size limits ----------------------------------------------------------------------

CHECKS = WriteChecks(options(pending_bytes_max=1 << 30))


def test_a_command_that_no_message_could_carry_is_rejected() -> None:
    """A transaction grows by the values that it copies, and its entry would block the log."""
    with pytest.raises(TooLarge, match=str(COMMAND_BYTES_MAX)):
        CHECKS.check_command_size(bytes(COMMAND_BYTES_MAX + 1))


def test_the_largest_one_fits_into_a_message() -> None:
    largest = bytes(COMMAND_BYTES_MAX)
    CHECKS.check_command_size(largest)
    message = AppendEntries(
        to=OTHER,
        sender=SELF,
        term=Term(1),
        prev=eid(1, 1),
        entries=(entry(1, 2, encode_batch([largest], UNSTAMPED)),),
        commit=Index(1),
        round=1,
    )
    limit = TransportOptions.__struct_defaults__
    assert message_bytes(message) <= COMMAND_BYTES_MAX + (1 << 20)
    assert COMMAND_BYTES_MAX + (1 << 20) in limit
