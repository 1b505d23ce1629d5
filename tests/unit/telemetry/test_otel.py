"""Request sampling, trace IDs and the export of spans."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from copy import copy
from typing import get_args
from unittest.mock import Mock

import msgspec
import pytest

from kvorum.telemetry.otel import (
    BATCH_MAX,
    DELAYS_MAX,
    WARNING_INTERVAL_S,
    SpanEncoder,
    SpanQueue,
    SpanRecord,
    Tracing,
)
from kvorum.telemetry.spans import (
    LINKS_MAX,
    CollectorOptions,
    SamplerName,
    SpanContext,
    SpanKind,
    parse_traceparent,
)
from kvorum.version import VERSION
from tests.support.telemetry.otlp_receiver import otlp_receiver
from tests.support.wait import eventually
from tests.unit.telemetry.tracers import OPTIONS, Collector, Traced, traced

# --- Sampling and spans ----------------------------------------------------------------------

TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
PARENT = SpanContext(int(TRACE, 16), 0x00F067AA0BA902B7, is_remote=True)


SAMPLED, UNSAMPLED = f"00-{TRACE}-00f067aa0ba902b7-01", f"00-{TRACE}-00f067aa0ba902b7-00"


@pytest.mark.parametrize(
    ("sampler", "by_chance", "wanted", "unwanted"),
    [
        ("always_on", 1000, True, True),
        ("always_off", 0, False, False),
        ("parentbased_always_on", 1000, True, False),
        ("parentbased_always_off", 0, True, False),
        ("parentbased_traceidratio", 250, True, False),
    ],
)
def test_samplers(sampler: SamplerName, by_chance: int, wanted: bool, unwanted: bool) -> None:
    with traced(sampler) as made:
        admit = made.tracing.admit
        admitted = sum(admit("", "") is not None for _ in range(1000))
        assert abs(admitted - by_chance) <= 50
        assert (admit(SAMPLED, "") is not None) is wanted
        assert (admit(UNSAMPLED, "") is not None) is unwanted


def test_a_ratio_without_parents_goes_by_the_trace_id() -> None:
    with traced("traceidratio") as made:
        low = f"00-{'0' * 31}1-00f067aa0ba902b7-00"
        high = f"00-{'f' * 32}-00f067aa0ba902b7-01"
        assert made.tracing.admit(low, "") is not None
        assert made.tracing.admit(high, "") is None
        assert made.tracing.accepts(SpanContext(1, 1))
        assert not made.tracing.accepts(SpanContext((1 << 128) - 1, 1))


def test_every_sampler_by_the_specification_is_there() -> None:
    """These are the values of OTEL_TRACES_SAMPLER that need no remote service."""
    roots = ("always_on", "always_off", "traceidratio")
    assert set(get_args(SamplerName)) == {*roots, *(f"parentbased_{name}" for name in roots)}


def test_other_nodes_accept_a_new_trace_by_its_id() -> None:
    with traced("traceidratio") as made:
        admissions = filter(None, (made.tracing.admit("", "") for _ in range(200)))
        contexts = [admission.start("GET /x", {}).context for admission in admissions]
        assert len({context.trace_id for context in contexts}) == len(contexts) > 20
        assert all(map(made.tracing.accepts, contexts))


@pytest.mark.parametrize(
    ("version", "rest", "is_sampled"),
    [("00", "03", True), ("00", "02", False), ("01", "01-more", True), ("01", "00-more", False)],
)
def test_other_flags_and_later_versions(version: str, rest: str, is_sampled: bool) -> None:
    with traced() as made:
        admission = made.tracing.admit(f"{version}-{TRACE}-00f067aa0ba902b7-{rest}", "")
        assert (admission and admission.parent) == (PARENT if is_sampled else None)


@pytest.mark.parametrize(
    "traceparent",
    [
        "",
        "nonsense",
        f"00-{TRACE}-00f067aa0ba902b7",
        f"ff-{TRACE}-00f067aa0ba902b7-01",
        f"00-{'0' * 32}-00f067aa0ba902b7-01",
        f"00-{TRACE}-{'0' * 16}-01",
        f"00-{TRACE.upper()}-00f067aa0ba902b7-01-extra",
        "00-\xff",
        f"{SAMPLED}-extra",
        f"{SAMPLED},{SAMPLED}",
    ],
)
def test_an_invalid_traceparent_is_ignored(traceparent: str) -> None:
    made = Traced()
    admission = made.tracing.admit(traceparent, "a=1")
    assert admission is not None
    admission.start("GET /x", {}).end(1)
    [span] = made.sent()
    assert (span.parent_id, span.trace_state) == (0, "")
    assert span.context.trace_id not in (0, PARENT.trace_id)


@pytest.mark.parametrize("state", ["a=" + "x" * 511, "a=\xff", "a=\n"])
def test_an_oversized_or_unprintable_trace_state_is_dropped(state: str) -> None:
    with traced() as made:
        admission = made.tracing.admit(SAMPLED, state)
        assert admission is not None
        assert (admission.parent, admission.trace_state) == (PARENT, "")


def test_a_collector_receives_every_field() -> None:
    with otlp_receiver() as collector:
        to_collector = CollectorOptions(url=collector.endpoint)
        tracing = Tracing(msgspec.structs.replace(OPTIONS, collector=to_collector))
        admission, new = tracing.admit(SAMPLED, "a=1,b=2"), tracing.admit("", "")
        assert admission is not None
        assert new is not None
        request = admission.start("PUT /key/{key}", {"http.route": "/key/{key}"})
        links, attributes = [SpanContext(7, 8)], {"kvorum.index": 3}
        child = tracing.start(
            "child", request.context, 100, kind=SpanKind.CLIENT, links=links, attributes=attributes
        )
        child.link(SpanContext(9, 10))
        child.end(200, "timeout")
        request.end(2**62)
        new.start("root", {}).end(1)
        eventually("they are exported", lambda: tracing.counts["exported"] == 3)
        tracing.close()
    inner, outer, root = collector.spans
    assert (outer.name, outer.trace_id, outer.parent_id) == (
        request.name,
        TRACE,
        "00f067aa0ba902b7",
    )
    assert (outer.kind, outer.end_ns, outer.trace_state) == (2, 2**62, "a=1,b=2")
    assert (outer.attributes, outer.failed) == ({"http.route": "/key/{key}"}, False)
    assert (inner.trace_id, inner.parent_id, inner.kind) == (TRACE, outer.span_id, 3)
    assert (inner.start_ns, inner.end_ns, inner.failed) == (100, 200, True)
    assert inner.links == [f"{8:016x}", f"{10:016x}"]
    assert inner.attributes == {"kvorum.index": 3, "error.type": "timeout"}
    assert attributes == {"kvorum.index": 3}, "the caller's mapping is not changed"
    assert root.parent_id == ""
    assert outer.resource["service.name"] == "kvorum"
    assert outer.resource["service.instance.id"] == "Node-1"
    assert [span.has_remote_parent for span in (outer, inner, root)] == [True, False, False]


def test_links_are_bounded() -> None:
    with traced() as made:
        span = made.tracing.start("x", PARENT, 1)
        for _ in range(LINKS_MAX + 1):
            span.link(PARENT)
        assert len(span.links) == LINKS_MAX


def test_changes_to_an_ended_span_are_ignored(caplog: pytest.LogCaptureFixture) -> None:
    made = Traced()
    span = made.tracing.start("x", PARENT, 1)
    span.end(2)
    span.set("a", 1)
    span.link(PARENT)
    span.fail("late")
    span.end(3, "late")
    [found] = made.sent()
    assert (found.end_ns, found.attributes, found.links) == (2, {}, ())
    assert not caplog.records


def test_the_current_span_is_the_requests() -> None:
    with traced() as made:
        tracing = made.tracing
        assert tracing.current() is None
        span = tracing.start("x", PARENT, 1)
        with tracing.activate(span):
            current = tracing.current()
            assert current is not None
            assert current.context == span.context
            span.end(2)
            assert tracing.current() is None, "a stream's request is over once it is open"
        assert tracing.current() is None


def test_spans_are_counted() -> None:
    with traced() as made:
        made.tracing.start("x", PARENT, 1).end(2)
        counts = made.tracing.counts
        eventually("it is exported", lambda: counts["exported"] == 1)
        assert counts == {"exported": 1, "failed": 0, "dropped": 0}


def test_nothing_global_is_set() -> None:
    """Each node in a process has its own provider."""
    with traced() as one, traced() as two:
        one.tracing.start("x", PARENT, 1).end(2)
        assert not two.sent()
        assert len(one.sent()) == 1


def test_contexts_between_nodes() -> None:
    assert PARENT.traceparent == f"00-{TRACE}-00f067aa0ba902b7-01"
    assert parse_traceparent(PARENT.traceparent) == PARENT
    for wrong in ("", f"00-{TRACE}-00f067aa0ba902b7-00", f"00-{'0' * 32}-00f067aa0ba902b7-01"):
        assert parse_traceparent(wrong) is None


# --- Encoding --------------------------------------------------------------------------------


def ended_span() -> SpanRecord:
    return SpanRecord(print, "span", PARENT, 0, SpanKind.INTERNAL, 1, {}, end_ns=2)


def test_the_limits_of_opentelemetry_apply(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT", "3")
    monkeypatch.setenv("OTEL_SPAN_LINK_COUNT_LIMIT", "1")
    monkeypatch.setenv("OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT", "1")
    span = ended_span()
    span.attributes, span.links = {"one": "abcdef", "two": "abcdef"}, (PARENT, PARENT)
    wire = encoded(span)
    assert [each.value.string_value for each in wire.attributes] == ["abc"]
    assert (wire.dropped_attributes_count, len(wire.links)) == (1, 1)
    assert wire.dropped_links_count == 1


def encoded(span: SpanRecord):
    return SpanEncoder(OPTIONS.resource).encode([span]).resource_spans[0].scope_spans[0].spans[0]


def test_text_that_is_not_utf_8_does_not_fail_the_export() -> None:
    span = ended_span()
    span.attributes = {"kvorum.peer": "caf\udce9"}
    assert encoded(span).attributes[0].value.string_value == "caf?"


# --- The export queue ------------------------------------------------------------------------


class Clock:
    def __init__(self) -> None:
        self.now_s = 0.0

    def __call__(self) -> float:
        return self.now_s


class QueueBench:
    def __init__(self, *, queue_max: int = 1000, delay_s: float = 0.01) -> None:
        self.collector, self.clock = Collector(), Clock()
        self.queue = SpanQueue(
            self.collector, queue_max=queue_max, delay_s=delay_s, clock_s=self.clock
        )
        self.counts = self.queue.counts

    def end(self, count: int = 1) -> None:
        for _ in range(count):
            self.queue.on_end(ended_span())


@contextmanager
def queue_bench(*, queue_max: int = 1000, delay_s: float = 0.01) -> Iterator[QueueBench]:
    bench = QueueBench(queue_max=queue_max, delay_s=delay_s)
    try:
        yield bench
    finally:
        bench.queue.close(0)


def test_spans_leave_after_a_while_or_in_full_batches() -> None:
    with queue_bench(delay_s=60) as bench:
        bench.end(BATCH_MAX)
        eventually("a full batch leaves at once", lambda: bench.counts["exported"] == BATCH_MAX)
        assert bench.collector.batches == [BATCH_MAX]
    with queue_bench() as bench:
        bench.end()
        eventually("one leaves after a while", lambda: bench.counts["exported"] == 1)


def test_a_batch_waits_while_spans_keep_ending_but_not_forever() -> None:
    with queue_bench(delay_s=60) as bench:
        waits: list[float] = []

        def wait(timeout_s: float) -> bool:
            waits.append(timeout_s)
            bench.end()
            return False

        queue = copy(bench.queue)  # It has no thread.
        queue._awake = Mock(wait=wait)
        queue._wait_for_batch()
        assert waits == [60] * DELAYS_MAX


def test_spans_beyond_the_queue_limit_are_dropped() -> None:
    with queue_bench(queue_max=5) as bench:
        bench.collector.hangs = True
        bench.end()
        eventually("the collector hangs", lambda: bench.collector.batches)
        bench.end(7)
        assert bench.counts["dropped"] == 2


def test_one_warning_then_silence_then_another(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "kvorum.tracing")

    def fail(count: int) -> None:
        bench.end()
        eventually("it is thrown away", lambda: bench.counts["failed"] == count)

    with queue_bench() as bench:
        bench.collector.works = False
        for count in (1, 2, 3):
            fail(count)
        assert [record.levelname for record in caplog.records] == ["WARNING"]
        bench.clock.now_s += WARNING_INTERVAL_S
        fail(4)
        assert [record.levelname for record in caplog.records] == ["WARNING", "WARNING"]
        bench.collector.works = True
        bench.end()
        eventually("it goes on", lambda: bench.counts["exported"] == 1)
        eventually("and says so", lambda: len(caplog.records) == 3)
        assert caplog.records[-1].message == "spans are exported again"


def test_an_exporter_that_raises_is_a_failure_like_any_other(
    caplog: pytest.LogCaptureFixture,
) -> None:
    with queue_bench() as bench:
        bench.collector.raises = True
        bench.end(2)
        eventually("they are thrown away", lambda: bench.counts["failed"] == 2)
        bench.collector.raises = False
        bench.end()
        eventually("the next one leaves", lambda: bench.counts["exported"] == 1)
    assert caplog.records[0].__dict__["why"] == "no such span"


def test_a_partial_success_counts_only_the_rejected_spans_as_failed() -> None:
    with queue_bench(delay_s=60) as bench:
        bench.collector.works = False
        bench.collector.rejected = 2
        bench.end(5)
        bench.queue.close(30)
        assert bench.counts == {"exported": 3, "failed": 2, "dropped": 0}


def test_closing_sends_what_waits() -> None:
    with queue_bench(delay_s=60) as bench:
        bench.end(3)
        bench.queue.close(30)
        assert bench.counts["exported"] == 3
        bench.end()
        assert bench.counts["dropped"] == 1, "it is never sent"


def test_closing_does_not_wait_for_a_collector_that_hangs() -> None:
    with queue_bench() as bench:
        bench.collector.hangs = True
        bench.end()
        eventually("the collector hangs", lambda: bench.collector.batches)
        bench.end(4)
        bench.queue.close(0.05)
        assert not bench.collector.has_timed_out
        assert bench.counts["dropped"] == 4


def test_closing_does_not_wait_at_all_for_a_collector_that_is_away() -> None:
    with queue_bench() as bench:
        bench.collector.works = False
        bench.end()
        eventually("it is known to be away", lambda: bench.counts["failed"] == 1)
        bench.collector.hangs = True
        bench.end()
        eventually("it hangs now", lambda: len(bench.collector.batches) == 2)
        bench.queue.close(3600)
        assert not bench.collector.has_timed_out


def test_the_resource_names_the_tracer_and_not_the_sdk() -> None:
    attributes = SpanEncoder({}).encode([]).resource_spans[0].resource.attributes
    assert {each.key: each.value.string_value for each in attributes} == {
        "telemetry.sdk.language": "python",
        "telemetry.sdk.name": "kvorum",
        "telemetry.sdk.version": VERSION,
    }
