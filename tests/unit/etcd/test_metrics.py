"""Each call is counted once, by its status."""

import asyncio

import pytest
from prometheus_client import CollectorRegistry

from kvorum.etcd.load import CallLoad
from kvorum.etcd.metrics import CallCounts
from kvorum.net.http2.calls import CallFailed, Handlers, Status, StreamCall, UnaryCall
from kvorum.telemetry.metrics.requests import GrpcMetrics
from tests.support.etcd.fake_calls import FakeStreamCall, FakeUnaryCall
from tests.support.rest.fake_auth import auth_disabled
from tests.support.rest.fake_service import FakeService

UNARY, STREAM = "/p.S/Ask", "/p.S/Watch"


def call_load() -> CallLoad:
    return CallLoad(auth_disabled(FakeService()))


def series(counts: CallCounts, name: str) -> dict[tuple[str, ...], float]:
    [metric] = [metric for metric in counts.collect() if metric.name == name]
    return {
        (sample.labels["grpc_method"], sample.labels.get("grpc_code", "")): sample.value
        for sample in metric.samples
    }


async def test_unary_calls() -> None:
    def ask(call: UnaryCall, request: bytes) -> None:
        if request == b"raise":
            raise CallFailed(Status.INVALID_ARGUMENT, "no")
        if request == b"break":
            raise LookupError
        if request == b"fail":
            call.fail(Status.UNAVAILABLE, "no leader")
        else:
            call.respond(request)

    durations = GrpcMetrics(CollectorRegistry()).durations
    counts = CallCounts(durations, call_load())
    handle = counts.counted(Handlers({UNARY: ask}, {})).unary[UNARY]
    calls = [FakeUnaryCall(UNARY) for _ in range(4)]
    handle(calls[0], b"x")
    handle(calls[1], b"fail")
    with pytest.raises(CallFailed):
        handle(calls[2], b"raise")
    with pytest.raises(LookupError):
        handle(calls[3], b"break")
    assert await calls[0].result == b"x"
    assert isinstance(calls[1].result.exception(), CallFailed)
    assert series(counts, "grpc_server_started") == {("Ask", ""): 4}
    assert (counts.received_bytes, counts.sent_bytes) == (
        len(b"x" + b"fail" + b"raise" + b"break"),
        1,
    )
    assert series(counts, "grpc_server_handled") == {
        ("Ask", "OK"): 1,
        ("Ask", "Unavailable"): 1,
        ("Ask", "InvalidArgument"): 1,
        ("Ask", "Internal"): 1,
    }
    assert durations["p.S/Ask"].buckets()[-1] == ("+Inf", 4)


@pytest.mark.parametrize(
    ("metadata", "code"),
    [
        ({"grpc-timeout": "2S"}, "DeadlineExceeded"),
        ({"grpc-timeout": "5S"}, "Canceled"),
        ({}, "Canceled"),
    ],
)
async def test_a_call_that_is_cancelled_at_its_deadline_has_timed_out(
    metadata: dict[str, str], code: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This is how clients with deadlines experience an outage."""
    monkeypatch.setattr("kvorum.etcd.metrics.perf_counter", iter([0.0, 1.99]).__next__)

    def ask(call: UnaryCall, _: bytes) -> None:
        call.fail(Status.CANCELLED, "the call was cancelled")

    counts = CallCounts(GrpcMetrics(CollectorRegistry()).durations, call_load())
    call = FakeUnaryCall(UNARY, metadata)
    counts.counted(Handlers({UNARY: ask}, {})).unary[UNARY](call, b"")
    assert isinstance(call.result.exception(), CallFailed)
    assert series(counts, "grpc_server_handled") == {("Ask", "OK"): 0, ("Ask", code): 1}


async def test_methods_are_shown_before_they_are_called() -> None:
    """Dashboards compute open streams as started minus handled calls."""

    async def watch(_: StreamCall) -> None:
        raise AssertionError

    counts = CallCounts(GrpcMetrics(CollectorRegistry()).durations, call_load())
    counts.counted(Handlers({}, {STREAM: watch}))
    assert series(counts, "grpc_server_started") == {("Watch", ""): 0}
    assert series(counts, "grpc_server_handled") == {("Watch", "OK"): 0}


async def test_streams_count_when_they_end() -> None:
    async def watch(call: StreamCall) -> None:
        if await call.receive() is None:
            await call.send(b"the end")
            return
        await asyncio.Event().wait()

    counts = CallCounts(GrpcMetrics(CollectorRegistry()).durations, call_load())
    handle = counts.counted(Handlers({}, {STREAM: watch})).stream[STREAM]
    ended = FakeStreamCall(STREAM)
    ended.finish()
    await handle(ended)
    assert (counts.received_bytes, counts.sent_bytes) == (0, len(b"the end"))
    watching = asyncio.ensure_future(handle(FakeStreamCall(STREAM)))
    await asyncio.sleep(0)
    assert series(counts, "grpc_server_started") == {("Watch", ""): 2}
    assert series(counts, "grpc_server_handled") == {("Watch", "OK"): 1}
    watching.cancel()
    with pytest.raises(asyncio.CancelledError):
        await watching
    assert series(counts, "grpc_server_handled")["Watch", "Canceled"] == 1
