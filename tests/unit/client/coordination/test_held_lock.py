"""Locks and elections of both clients against a fake cluster."""

import asyncio
import threading
from contextlib import AsyncExitStack
from typing import Any

import httpx
import pytest

from kvorum.client.coordination import clock as client_clock
from kvorum.client.coordination import leasing
from kvorum.client.coordination.clock import lease_clock
from kvorum.client.errors import (
    ClientClosed,
    Conflict,
    InvalidRequest,
    LeaseNotFound,
    OutcomeUnknown,
    Taken,
    Unavailable,
)
from tests.support.client.fake_cluster import FakeCluster, until
from tests.support.client.scripted import (
    Handler,
    Log,
    call,
    entered,
    is_set,
    make_client,
    problem_response,
    settled,
)

pytestmark = pytest.mark.usefixtures("virtual_clock")


async def test_a_lock_gives_a_token_and_is_released(client: Any, cluster: FakeCluster) -> None:
    lock = client.lock("jobs/nightly", ttl_s=0.6, value="me")
    with pytest.raises(RuntimeError, match="acquire"):
        lock.token  # noqa: B018  # reading it is the point
    async with entered(lock):
        assert (lock.token, lock.is_held) == (101, True)
        queue = await settled(client.locks.show("jobs/nightly"))
        assert (queue.holder.lease, queue.holder.value) == (lock.lease_id, "me")
    assert not lock.is_held
    assert cluster.leases == {}
    async with entered(lock) as held:  # it can be used again
        assert held.token == 102


async def test_the_next_one_gets_a_greater_token(client: Any, cluster: FakeCluster) -> None:
    first, second = client.lock("l", ttl_s=3), client.lock("l", ttl_s=0.6)
    await settled(first.acquire())
    waiting = asyncio.create_task(call(second.acquire))
    await until(lambda: len(cluster.queues["locks/l"]) == 2)
    await settled(first.release())
    await waiting
    assert second.token > 101
    await settled(second.release())


async def test_a_timed_out_wait_leaves_no_lease_or_queue_entry(
    client: Any, cluster: FakeCluster
) -> None:
    async with entered(client.lock("l")) as held:
        for wait_s in (0, 0.2):
            with pytest.raises(Taken):
                await settled(client.lock("l", wait_s=wait_s).acquire())
        assert list(cluster.leases) == [held.lease_id]
        assert len(cluster.queues["locks/l"]) == 1


async def test_nothing_is_released_if_no_node_was_reached(kind: str) -> None:
    def refuse(request: httpx.Request) -> httpx.Response:
        raise httpx.ConnectError("refused", request=request)

    log = Log(refuse)
    async with entered(make_client(kind, log, timeout_s=0.2)) as client:
        with pytest.raises(Unavailable, match="refused"):
            await settled(client.lock("l", wait_s=0).acquire())
    assert {request.method for request in log.requests} == {"POST"}


async def test_a_timeout_reports_the_whole_wait(kind: str, cluster: FakeCluster) -> None:
    async with entered(make_client(kind, cluster, timeout_s=2)) as client:
        async with entered(client.lock("l")):
            with pytest.raises(Taken, match=r"after 5(\.\d)? s"):
                await call(client.lock("l", wait_s=5).acquire)
        cluster.is_out = True
        with pytest.raises(Unavailable, match=r"gave up after 10[01] s"):
            await call(client.lock("l", wait_s=100).acquire)


async def test_an_unbounded_wait_logs_an_outage(
    kind: str, cluster: FakeCluster, caplog: pytest.LogCaptureFixture
) -> None:
    cluster.is_out = True
    async with entered(make_client(kind, cluster, timeout_s=0.2)) as client:
        waiting = asyncio.create_task(call(client.lock("l").acquire))
        await until(lambda: caplog.messages)
        cluster.is_out = False
        await waiting
    assert "refused" in caplog.messages[0]
    assert caplog.messages[0].endswith("Retrying")


async def test_an_outage_is_logged_once_for_all_calls_and_so_is_its_end(
    kind: str, cluster: FakeCluster, caplog: pytest.LogCaptureFixture
) -> None:
    async with entered(make_client(kind, cluster, timeout_s=0.1)) as client:
        for outages in (1, 2):
            cluster.is_out = True
            for _ in range(2):
                with pytest.raises(Unavailable):
                    await call(client.lock("l", wait_s=0.4).acquire)
            assert len(caplog.messages) == 2 * outages - 1
            cluster.is_out = False
            await call(client.leases.grant, 60, lease_id=f"l{outages}", timeout_s=20)
            assert len(caplog.messages) == 2 * outages
            assert caplog.messages[-1].startswith("the cluster is available again")


async def test_a_waiter_cancelled_in_its_first_call_leaves_the_queue(cluster: FakeCluster) -> None:
    """The lease belongs to another client and stays alive."""
    async with make_client("async", cluster) as client, client.lock("l"), client.lease(60) as lent:
        other = make_client("async", cluster)
        waiting = asyncio.create_task(other.lock("l", lease=lent.id).acquire())
        await until(lambda: len(cluster.queues["locks/l"]) == 2)
        waiting.cancel()
        with pytest.raises(asyncio.CancelledError):
            await waiting
        assert len(cluster.queues["locks/l"]) == 1
        await other.close()


@pytest.mark.parametrize("is_out", [False, True])
async def test_a_client_that_closes_ends_its_wait(
    kind: str, cluster: FakeCluster, is_out: bool
) -> None:
    async with entered(make_client(kind, cluster)) as other, entered(other.lock("l")) as held:
        client = make_client(kind, cluster)
        waiting = asyncio.create_task(call(client.lock("l").acquire))
        await until(lambda: len(cluster.queues["locks/l"]) == 2)
        cluster.is_out = is_out
        await settled(client.close())
        with pytest.raises(ClientClosed):
            await waiting
        cluster.is_out = False
        if not is_out:
            assert list(cluster.leases) == [held.lease_id]
            assert len(cluster.queues["locks/l"]) == 1


async def test_closing_the_client_during_acquire_releases_the_lock(cluster: FakeCluster) -> None:
    """The node has granted the lock, but the client closes before it gets the response."""

    def node(request: httpx.Request) -> httpx.Response:
        response = cluster(request)
        if request.url.path == "/locks/l" and request.method == "POST":
            client.close()
        return response

    with make_client("sync", cluster) as other, other.lease(60) as lent:
        client = make_client("sync", node)
        with pytest.raises(ClientClosed):
            client.lock("l", lease=lent.id).acquire()
        assert cluster.queues["locks/l"] == []


async def test_a_lock_is_lost_with_its_lease(client: Any, cluster: FakeCluster) -> None:
    reported: list[str] = []
    lock = client.lock("l", ttl_s=0.6, on_lost=lambda: reported.append("lost"))
    async with entered(lock):
        cluster.end(lock.lease_id)
        assert await is_set(lock.lost)
        assert not lock.is_held
    await until(lambda: reported)
    async with entered(lock) as held:
        assert held.is_held
        assert not held.lost.is_set()


async def test_locks_can_share_a_lease(client: Any, cluster: FakeCluster) -> None:
    async with entered(client.lease(3)) as lease:
        async with entered(client.lock("a", lease=lease)) as a:
            async with entered(client.lock("b", lease=lease.id)) as b:
                assert (a.lease_id, b.lease_id) == (lease.id, lease.id)
                assert a.lost.validity is lease.lost.validity
            assert cluster.queues["locks/b"] == []
            assert len(cluster.queues["locks/a"]) == 1
        assert lease.id in cluster.leases


async def test_holders_of_one_lease_exclude_each_other(client: Any, cluster: FakeCluster) -> None:
    """The cluster sees only the lease, and would treat the second holder as a retry."""
    async with entered(client.lease(60)) as lease:
        first, second = client.lock("l", lease=lease), client.lock("l", lease=lease.id)
        await settled(first.acquire())
        with pytest.raises(Taken, match="the same lease"):
            await settled(client.lock("l", lease=lease, wait_s=0.01).acquire())
        waiting = asyncio.create_task(call(second.acquire))
        await settled(client.lock("other", lease=lease).acquire())
        assert not second.is_held
        await settled(first.release())
        await waiting
        assert second.token > 101


async def test_waiting_for_a_lock_held_under_the_same_lease_logs_a_warning(
    kind: str,
    cluster: FakeCluster,
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The caller may be waiting for itself."""
    monkeypatch.setattr(leasing, "_POLLS_BEFORE_WARNING", 1)
    async with entered(make_client(kind, cluster)) as client, entered(client.lease(60)) as lease:
        await settled((first := client.lock("l", lease=lease)).acquire())
        waiting = asyncio.create_task(call((second := client.lock("l", lease=lease)).acquire))
        await until(lambda: caplog.messages)
        assert "'l', which this client holds under the same lease" in caplog.text
        assert not second.is_held
        await settled(first.release())
        await waiting
        assert len(caplog.messages) == 1


async def test_a_block_within_another_one_does_not_get_the_same_lock(
    client: Any, kind: str, cluster: FakeCluster
) -> None:
    """The same thread or task may hand the stack to a worker and start the next job."""
    async with entered(client.lease(60)) as lease, AsyncExitStack() as stack:
        enter: Any = stack.enter_context if kind == "sync" else stack.enter_async_context
        await settled(enter(client.lock("l", lease=lease, wait_s=0)))
        with pytest.raises(Taken, match="the same lease"):
            await settled(enter(client.lock("l", lease=lease, wait_s=0)))
        assert len(cluster.queues["locks/l"]) == 1


async def test_a_revoked_lease_does_not_block_a_new_one_with_its_id(client: Any) -> None:
    kept = []
    for _ in range(2):
        async with entered(client.lease(60, lease_id="w")) as lease:
            kept.append(client.lock("l", lease=lease, wait_s=0))
            await settled(kept[-1].acquire())


async def test_a_garbage_collected_holder_does_not_block_its_lease(
    client: Any, cluster: FakeCluster
) -> None:
    async with entered(client.lease(60)) as lease:
        for _ in range(2):
            await settled(client.lock("l", lease=lease, wait_s=0).acquire())
        assert len(cluster.queues["locks/l"]) == 1


async def test_a_new_lease_of_the_same_id_does_not_wait_for_the_lost_one(
    client: Any, cluster: FakeCluster
) -> None:
    former = client.lease(0.6, lease_id="fixed")
    await settled(former.grant())
    old = client.lock("l", lease=former)
    await settled(old.acquire())
    cluster.end("fixed")
    assert await is_set(former.lost)
    async with entered(client.lease(60, lease_id="fixed")) as lease:
        await settled((new := client.lock("l", lease=lease, wait_s=1)).acquire())
        with pytest.raises(LeaseNotFound):
            await settled(client.lock("l", lease=former).acquire())
        await settled(old.release())
        assert [entry[1] for entry in cluster.queues["locks/l"]] == [new.token]


async def test_closing_ends_the_wait_for_another_holder(kind: str, cluster: FakeCluster) -> None:
    async with entered(make_client(kind, cluster)) as other, entered(other.lease(60)) as lease:
        client = make_client(kind, cluster)
        first = client.lock("l", lease=lease.id)
        await settled(first.acquire())
        waiting = asyncio.create_task(call(client.lock("l", lease=lease.id).acquire))
        await settled(client.lock("other", lease=lease.id).acquire())
        await settled(client.close())
        with pytest.raises(ClientClosed):
            await asyncio.wait_for(waiting, 10)


async def test_a_lock_is_not_held_once_its_ttl_has_passed_locally(
    kind: str, cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with entered(make_client(kind, cluster)) as client, entered(client.lock("l")) as lock:
        assert lock.is_held
        later_s = lease_clock() + 60  # As if the machine had been suspended.
        with monkeypatch.context() as patch:
            patch.setattr(client_clock, "_CLOCK", lambda: later_s)
            assert not lock.is_held
            assert lock.lost.is_set()


async def test_a_lease_that_was_lost_does_not_come_back(
    kind: str, cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A caller that saw the lease as lost has abandoned it and would never revoke it."""
    seen: list[bool] = []
    notified = threading.Event()

    def suspend(request: httpx.Request) -> httpx.Response:
        """Simulate a host suspension during a keepalive that lasts until the lease has expired."""
        if request.url.path.endswith("/keepalive") and not seen:
            later_s = lease_clock() + lease.remaining_s + 0.01
            monkeypatch.setattr(client_clock, "_CLOCK", lambda: later_s)
            seen.append(lease.lost.is_set())
        return cluster(request)

    async with entered(make_client(kind, suspend)) as client:
        lease = client.lease(0.6, on_lost=notified.set)
        await settled(lease.grant())
        assert await is_set(notified)
        assert seen == [True]
        assert lease.lost.is_set()


def unanswered(cluster: FakeCluster, is_out: threading.Event) -> Handler:
    """Return a handler that fails lock requests while ``is_out`` is set, but renews leases."""

    def node(request: httpx.Request) -> httpx.Response:
        if is_out.is_set() and request.url.path.startswith("/locks/"):
            raise httpx.ConnectError("refused", request=request)
        return cluster(request)

    return node


async def test_a_failed_release_is_retried_while_the_lease_lives(
    kind: str, cluster: FakeCluster
) -> None:
    is_out = threading.Event()
    node = unanswered(cluster, is_out)
    async with (
        entered(make_client(kind, node, timeout_s=0.1)) as client,
        entered(client.lease(0.6)) as lease,
    ):
        async with entered(client.lock("l", lease=lease)):
            is_out.set()
        renewed = cluster.leases[lease.id]
        await until(lambda: cluster.leases[lease.id] > renewed + 1)
        assert cluster.queues["locks/l"]
        is_out.clear()
        await until(lambda: not cluster.queues["locks/l"])
        assert not lease.lost.is_set()


async def test_a_failed_withdrawal_is_retried(kind: str, cluster: FakeCluster) -> None:
    is_failing = threading.Event()

    def node(request: httpx.Request) -> httpx.Response:
        if is_failing.is_set() and request.url.path.startswith("/locks/"):
            return problem_response(500, "internal")
        if request.method == "POST" and request.url.path == "/locks/l":
            is_failing.set()  # from the first claim on
        return cluster(request)

    async with (
        entered(make_client(kind, cluster)) as other,
        entered(other.lock("l")) as held,
        entered(make_client(kind, node)) as client,
        entered(client.lease(0.6)) as lease,
    ):
        with pytest.raises(OutcomeUnknown):
            await call(client.lock("l", lease=lease, wait_s=1.5).acquire)
        assert len(cluster.queues["locks/l"]) == 2
        is_failing.clear()
        await until(lambda: len(cluster.queues["locks/l"]) == 1)
        assert held.is_held


async def test_an_interrupted_release_is_retried(kind: str, cluster: FakeCluster) -> None:
    class Interrupt(BaseException):
        """A stand-in for KeyboardInterrupt."""

    interrupted: list[str] = []

    def node(request: httpx.Request) -> httpx.Response:
        if request.url.path.startswith("/locks/") and request.method in interrupted:
            interrupted.remove(request.method)
            if request.method == "POST":
                cluster(request)
            raise Interrupt
        return cluster(request)

    async with (
        entered(make_client(kind, node)) as client,
        entered(client.lease(0.6)) as lease,
    ):
        lock = client.lock("l", lease=lease)
        interrupted += ["POST", "DELETE"]
        with pytest.raises(Interrupt):
            await call(lock.acquire)
        await until(lambda: not cluster.queues["locks/l"])
        await call(lock.acquire)
        interrupted.append("DELETE")
        with pytest.raises(Interrupt):
            await settled(lock.release())
        await until(lambda: not cluster.queues["locks/l"])
        assert not lease.lost.is_set()


async def test_a_late_release_takes_nothing_from_the_next_holder(
    kind: str, cluster: FakeCluster
) -> None:
    is_slow = threading.Event()
    late: list[httpx.Request] = []

    def node(request: httpx.Request) -> httpx.Response:
        """Time out a release while ``is_slow`` is set, and keep it to be executed later."""
        if is_slow.is_set() and request.method == "DELETE":
            late.append(request)
            raise httpx.ReadTimeout("silence", request=request)
        return cluster(request)

    async with (
        entered(make_client(kind, node, timeout_s=0.1)) as client,
        entered(client.lease(0.6)) as lease,
    ):
        async with entered(client.lock("l", lease=lease)):
            is_slow.set()
        again = client.lock("l", lease=lease)
        waiting = asyncio.create_task(call(again.acquire))
        is_slow.clear()
        await waiting
        renewed = cluster.leases[lease.id]
        await until(lambda: cluster.leases[lease.id] > renewed + 2)
        for request in late:
            cluster(request)
        assert [entry[:2] for entry in cluster.queues["locks/l"]] == [(lease.id, again.token)]
        await settled(again.release())
        assert not cluster.queues["locks/l"]


async def test_a_new_lease_of_the_same_id_does_not_wait_for_a_release(
    kind: str, cluster: FakeCluster
) -> None:
    is_out = threading.Event()
    async with entered(make_client(kind, unanswered(cluster, is_out), timeout_s=0.5)) as client:
        async with (
            entered(client.lease(60, lease_id="w")) as former,
            entered(client.lock("l", lease=former)),
        ):
            is_out.set()
        is_out.clear()
        async with entered(client.lease(60, lease_id="w")) as lease:
            await settled(client.lock("l", lease=lease, wait_s=0).acquire())


async def test_a_lock_cannot_be_acquired_twice(client: Any) -> None:
    lock = await settled(client.lock("l").acquire())
    with pytest.raises(RuntimeError, match="release"):
        await settled(lock.acquire())
    assert lock.is_held
    await settled(lock.release())


def test_impossible_locks_are_rejected_at_once(kind: str, cluster: FakeCluster) -> None:
    client = make_client(kind, cluster)
    with pytest.raises(InvalidRequest):
        client.lock("")
    for wait_s in (-1, float("nan")):
        with pytest.raises(InvalidRequest):
            client.lock("l", wait_s=wait_s)
    with pytest.raises(TypeError, match="without calling it"):
        client.lock("l", on_lost=True)


async def test_a_leader_proclaims_and_resigns(client: Any, cluster: FakeCluster) -> None:
    async with entered(client.campaign("e", {"at": 1}, ttl_s=3)) as leadership:
        await settled(leadership.proclaim({"at": 2}))
        leader = (await settled(client.elections.show("e"))).holder
        assert (leader.value, leader.token) == ({"at": 2}, leadership.token)
        cluster.end(leadership.lease_id)
        with pytest.raises(Conflict):
            await settled(leadership.proclaim(3))
    assert (await settled(client.elections.show("e"))).holder is None
