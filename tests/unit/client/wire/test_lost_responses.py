"""Both clients handle lost and late responses."""

import asyncio
import threading
from typing import Any

import httpx
import pytest

from kvorum.client.coordination import clock as client_clock
from kvorum.client.coordination import leasing
from kvorum.client.coordination.clock import lease_clock
from kvorum.client.errors import (
    DeadlineExceeded,
    OutcomeUnknown,
    Unavailable,
    WriteUnconfirmed,
)
from tests.support.client.fake_cluster import FakeCluster, until
from tests.support.client.scripted import (
    Log,
    Pieces,
    entered,
    make_client,
    problem_response,
    settled,
    written,
)

pytestmark = pytest.mark.usefixtures("virtual_clock")


async def test_a_write_that_broke_is_repeated_under_its_id_and_applied_once(kind: str) -> None:
    applied: dict[str, int] = {}

    def node(request: httpx.Request) -> httpx.Response:
        applied.setdefault(request.headers["idempotency-key"], len(applied) + 1)
        if request.url.host == "a":
            raise httpx.ReadError("the connection broke", request=request)
        return written(applied[request.headers["idempotency-key"]])

    async with entered(make_client(kind, node)) as client:
        assert (await settled(client.put("k", 1))).revision == 1
        assert (await settled(client.put("k", 1))).revision == 2
    assert len(applied) == 2


async def test_the_outcome_is_unknown_when_time_is_over_after_a_break(kind: str) -> None:
    def node(request: httpx.Request) -> httpx.Response:
        raise httpx.RemoteProtocolError("server disconnected", request=request)

    async with entered(make_client(kind, node, timeout_s=0.3)) as client:
        with pytest.raises(WriteUnconfirmed) as caught:
            await settled(client.put("k", 1, request_id="mine"))
        assert caught.value.request_id == "mine"
        with pytest.raises(DeadlineExceeded) as read:
            await settled(client.get("k"))
        assert not isinstance(read.value, OutcomeUnknown)


async def test_a_write_to_unreachable_endpoints_raises_unavailable(kind: str) -> None:
    def node(request: httpx.Request) -> httpx.Response:
        raise httpx.ConnectError("refused", request=request)

    async with entered(make_client(kind, node, timeout_s=0.3)) as client:
        with pytest.raises(Unavailable, match=r"http://a:1, .*: cannot be reached: refused"):
            await settled(client.put("k", 1))
        with pytest.raises(Unavailable):
            await settled(client.put("k", 1, timeout_s=0.05))


async def test_a_put_that_a_proxy_lost_is_not_called_unapplied(kind: str) -> None:
    """A proxy such as nginx retries idempotent methods and returns only the last response."""

    def nginx(request: httpx.Request) -> httpx.Response:
        if request.method in {"GET", "HEAD", "PUT", "DELETE", "OPTIONS", "TRACE"}:
            return problem_response(503, "no-leader")
        return httpx.Response(502, text="Bad Gateway")

    async with entered(make_client(kind, nginx, timeout_s=0.3)) as client:
        with pytest.raises(OutcomeUnknown):
            await settled(client.put("k", 1))


async def test_a_slowly_arriving_response_hits_the_deadline(kind: str) -> None:
    """Each piece arrives in time, but the whole response does not."""
    never = threading.Event()

    class Trickle(Pieces):
        def __iter__(self) -> Any:
            while True:
                never.wait(0.05)
                yield b" "

        async def __aiter__(self) -> Any:
            while True:
                await asyncio.to_thread(never.wait, 0.05)
                yield b" "

    def node(_: httpx.Request) -> httpx.Response:
        return httpx.Response(200, stream=Trickle(()))

    async with entered(make_client(kind, node, timeout_s=0.4)) as client:
        with pytest.raises(DeadlineExceeded, match="timed out while reading"):
            await settled(client.get("k"))


async def test_no_write_is_repeated_after_a_long_sleep_of_the_machine(
    kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The cluster may treat such a late retry as a new write."""

    def node(request: httpx.Request) -> httpx.Response:
        later_s = lease_clock() + 20
        monkeypatch.setattr(client_clock, "_CLOCK", lambda: later_s)
        raise httpx.ReadError("the connection broke", request=request)

    log = Log(node)
    async with entered(make_client(kind, log, timeout_s=600)) as client:
        with pytest.raises(OutcomeUnknown):
            await settled(client.put("k", 1))
    assert len(log.requests) == 1


@pytest.mark.parametrize("is_out", [False, True])
async def test_a_delayed_acquire_after_the_release_holds_nothing(
    kind: str, monkeypatch: pytest.MonkeyPatch, *, is_out: bool
) -> None:
    """The lease stays alive, so the lock would never be released again."""
    monkeypatch.setattr(leasing, "_WAIT_S", 0.1)
    cluster = FakeCluster()
    late: list[httpx.Request] = []

    def node(request: httpx.Request) -> httpx.Response:
        """Time out the first lock request, and keep it to be executed later."""
        if request.method == "POST" and request.url.path == "/locks/l":
            request_id = request.headers["idempotency-key"]
            if not late or request_id == late[0].headers["idempotency-key"]:
                late.append(request)
                raise httpx.ReadTimeout("silence", request=request)
        return cluster(request)

    async with (
        entered(make_client(kind, node, timeout_s=0.2)) as client,
        entered(client.lease(0.6)) as lease,
    ):
        async with entered(client.lock("l", lease=lease)):
            cluster.is_out = is_out
        cluster.is_out = False
        await until(lambda: not cluster.queues["locks/l"])
        for request in late:
            cluster(request)
        assert late
        assert not cluster.queues["locks/l"]
