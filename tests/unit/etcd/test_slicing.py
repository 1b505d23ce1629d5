"""Building responses in time slices."""

import asyncio
from contextvars import Context, ContextVar

import pytest

from kvorum.etcd.errors import EtcdError
from kvorum.etcd.slicing import BUDGET_BYTES, SMALL_BYTES, STALLED_S, Scheduler, Steps, Then
from kvorum.net.http2.calls import CallFailed
from tests.support.etcd.fake_calls import FakeUnaryCall


def slices(done: list[str], name: str, count: int) -> Steps:
    for number in range(count):
        done.append(f"{name}{number}")
        if number + 1 < count:
            yield None
    return name.encode()


async def test_a_short_response_is_sent_immediately() -> None:
    call = FakeUnaryCall()
    Scheduler().start(call, slices([], "a", 1))
    assert call.result.result() == b"a"


async def test_large_responses_interleave_with_other_work() -> None:
    done: list[str] = []
    turns, calls = Scheduler(slice_s=0), [FakeUnaryCall() for _ in range(2)]
    for call, name in zip(calls, "ab", strict=True):
        turns.start(call, slices(done, name, 3))
    assert done == ["a0", "b0"]
    await asyncio.sleep(0)
    assert len(done) == 3, "one slice a turn, however many wait"
    assert [await call.result for call in calls] == [b"a", b"b"]
    assert done == ["a0", "b0", "a1", "b1", "a2", "b2"]


async def test_short_responses_share_a_loop_iteration() -> None:
    turns, calls = Scheduler(), [FakeUnaryCall() for _ in range(3)]
    for call in calls:
        turns.start_later(call, slices([], "a", 1))
        assert not call.result.done()
    await asyncio.sleep(0)
    assert all(call.result.done() for call in calls)


async def test_a_delegated_call_is_not_completed() -> None:
    def hand_on() -> Steps:
        yield from ()
        return None

    call = FakeUnaryCall()
    Scheduler().start(call, hand_on())
    assert not call.result.done()


async def test_any_error_fails_the_call_and_not_the_node() -> None:
    def refuse_later(_: int) -> Steps:
        yield None
        raise EtcdError.TOO_LARGE.error()

    def refuse_at_once(_: int) -> Steps:
        raise EtcdError.TOO_LARGE.error()

    for go_on in (refuse_later, refuse_at_once):
        call = FakeUnaryCall()
        Then(call, Scheduler().start, go_on).set_result(1)
        with pytest.raises(CallFailed, match="request is too large"):
            await call.result


async def test_a_response_is_built_in_the_context_of_its_request() -> None:
    """The audit log reads the client's address from that context."""
    asker: ContextVar[str] = ContextVar("asker")
    seen: list[str] = []

    def noting() -> Steps:
        yield None
        seen.append(asker.get())
        return b""

    turns, calls = Scheduler(), [FakeUnaryCall() for _ in range(4)]
    for number, call in enumerate(calls[:2]):
        asker.set(f"now {number}")
        turns.start_later(call, noting())
    for number, call in enumerate(calls[2:]):
        asker.set(f"then {number}")
        then: Then[None] = Then(call, turns.start, lambda _: noting())
        asyncio.get_running_loop().call_soon(then.set_result, None, context=Context())
    for call in calls:
        await call.result
    assert sorted(seen) == ["now 0", "now 1", "then 0", "then 1"]


def reserving(size_bytes: int, parts: int = 1) -> Steps:
    for _ in range(parts):
        yield size_bytes
        yield None
    return b"done"


def calls_of_one_connection(count: int) -> list[FakeUnaryCall]:
    calls = [FakeUnaryCall() for _ in range(count)]
    for call in calls:
        call.memory = calls[0].memory
    calls[0].memory.can_stall = True
    return calls


async def test_responses_larger_than_the_budget_are_built_one_after_another() -> None:
    def measured() -> Steps:
        for step in reserving(BUDGET_BYTES // 4, parts=8):
            yield step
            seen.append(calls[0].memory.building_bytes)
        return b"done"

    turns, calls, seen = Scheduler(), calls_of_one_connection(14), list[int]()
    for call in calls:
        turns.start_later(call, measured())
    assert [await call.result for call in calls] == [b"done"] * 14
    assert max(seen) <= 3 * BUDGET_BYTES, "the budget plus one response"
    assert calls[0].memory.building_bytes == 0


async def test_a_large_response_waits_for_its_client_and_delays_no_others() -> None:
    turns, (large, small), elsewhere = Scheduler(), calls_of_one_connection(2), FakeUnaryCall()
    large.memory.waiting_bytes = BUDGET_BYTES + 100
    turns.start(large, reserving(BUDGET_BYTES))
    turns.start(small, reserving(SMALL_BYTES))
    turns.start(elsewhere, reserving(BUDGET_BYTES))
    assert await small.result == await elsewhere.result == b"done"
    for _ in range(4):
        await asyncio.sleep(STALLED_S / 2)
        assert not large.result.done()
        large.memory.waiting_bytes -= 25
    assert await large.result == b"done"


async def test_calls_release_their_memory_if_the_client_cancels_or_stops_reading() -> None:
    turns, calls = Scheduler(), calls_of_one_connection(2)
    for call in calls:
        turns.start(call, reserving(BUDGET_BYTES // 2, parts=2))
    memory = calls[0].memory
    memory.waiting_bytes = 2 * BUDGET_BYTES
    calls[0].give_up()
    await asyncio.sleep(1)
    assert memory.building_bytes == BUDGET_BYTES // 2
    with pytest.raises(CallFailed, match="UNAVAILABLE: too many bytes"):
        await calls[1].result
    await asyncio.sleep(1)
    assert memory.building_bytes == 0
