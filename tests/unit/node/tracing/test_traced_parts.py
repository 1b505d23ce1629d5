"""Parts that tell of sampled requests do what the plain ones do."""

import pytest

from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.applier import Applier
from kvorum.node.log_time import LogTime
from kvorum.node.tracing import NodeTracing
from kvorum.raft.types import EntryId, Index, Term
from tests.support.recorded_spans import RecordedSpans
from tests.unit.node.fakes import OTHER, Bench, batch, entry, node_context
from tests.unit.node.loop.driver_bench import DriverBench, append_from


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


def test_a_snapshot_ends_what_it_took_the_place_of() -> None:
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
