"""Committed entries are applied in order, resolve their writes, and are never skipped."""

from kvorum.mvcc.commands import DeleteOp, EtcdTxn, encode_batch, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.applier import Applier
from kvorum.node.consensus.log_time import LogTime
from kvorum.raft.messages import Receipt
from kvorum.raft.types import Index
from tests.support.node.fakes import (
    SLICING,
    STAMP,
    Bench,
    FakeClock,
    batch,
    batch_of_keys,
    eid,
    entry,
    node_context,
    put_command,
)


def applier_of(machine: StateMachine, bench: Bench) -> Applier:
    return Applier(node_context(machine=machine), bench.proposals, LogTime(FakeClock()))


async def test_commands_and_noops_advance_the_index_and_complete_writes() -> None:
    bench, machine = Bench(), StateMachine()
    applier = applier_of(machine, bench)
    first = bench.submit("a", put_command("a"))
    second = bench.submit("b", put_command("b"))
    assert applier.applied == 0
    applier.apply([entry(1, 1), entry(1, 2, batch("a", "b")), entry(1, 3)])
    assert applier.applied == 3
    assert first.result().revision == 1
    assert second.result().revision == 2


async def test_a_noop_in_the_place_of_a_batch_supersedes_it() -> None:
    bench = Bench()
    applier = applier_of(StateMachine(), bench)
    _ = bench.submit("a", put_command("a"))
    [(ticket, _)] = bench.proposals.take_batches(STAMP)
    bench.proposals.on_receipt(Receipt(ticket, eid(1, 1)), Index(0))
    applier.apply([entry(2, 1)])
    assert len(bench.proposals.take_batches(STAMP)) == 1


async def test_an_empty_batch_is_applied_like_any_other() -> None:
    bench = Bench()
    applier = applier_of(StateMachine(), bench)
    applier.apply([entry(1, 1, encode_batch([], STAMP))])
    assert applier.applied == 1


async def test_a_large_delete_takes_many_calls_and_does_not_time_out() -> None:
    bench = Bench(SLICING)
    applier, log = (
        Applier(bench.context, bench.proposals, LogTime(FakeClock())),
        bench.context.core.state.log,
    )
    log.applied = log.commit = Index(2)  # as if the core had handed out both entries
    delete = encode_command(EtcdTxn("d", (), (DeleteOp(b"", b""),)))
    future = bench.submit("d", delete)
    applier.apply([entry(1, 1, batch_of_keys(20)), entry(1, 2, encode_batch([delete], STAMP))])
    calls = 0
    while applier.paused:
        assert (applier.applied, log.applied, future.done()) == (1, 1, False)
        bench.clock.advance(1)
        bench.proposals.expire()
        applier.apply_committed()
        calls += 1
    assert log.applied == 2
    assert calls > bench.options.request_timeout_s
    assert (applier.applied, future.result().changed) == (
        2,
        len(bench.context.machine.events(20, 1)),
    )
    assert bench.context.machine.key_count == 0
