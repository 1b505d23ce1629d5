"""Leases of both clients against a fake cluster."""

import asyncio
import json
import threading
from collections.abc import Callable
from typing import Any

import httpx
import pytest

from kvorum.client.coordination import clock as client_clock
from kvorum.client.errors import LeaseNotFound, NotSignedIn, OutcomeUnknown
from tests.support.client.fake_cluster import FakeCluster, until
from tests.support.client.scripted import (
    Log,
    client_of,
    entered,
    is_set,
    listed,
    make_client,
    ok,
    problem_response,
    settled,
)
from tests.unit.client.byte_node import ByteNode

pytestmark = pytest.mark.usefixtures("virtual_clock")


async def test_a_lease_lives_within_its_block(client: Any, cluster: FakeCluster) -> None:
    async with entered(client.lease(0.6)) as lease:
        assert lease.id in cluster.leases
        assert 0 < lease.remaining_s <= 0.6
        await until(lambda: cluster.leases[lease.id] >= 3)
        assert not lease.lost.is_set()
    assert cluster.leases == {}


async def test_a_lease_that_ends_is_reported_lost_once(kind: str, cluster: FakeCluster) -> None:
    reported: list[str] = []
    async with (
        entered(make_client(kind, cluster)) as client,
        entered(client.lease(0.6, on_lost=lambda: reported.append("lost"))) as lease,
    ):
        cluster.end(lease.id)
        assert await is_set(lease.lost)
        await until(lambda: reported)
        assert lease.remaining_s == 0
    assert reported == ["lost"]


async def test_on_lost_may_be_a_coroutine(cluster: FakeCluster) -> None:
    notified = asyncio.Event()

    async def notify() -> None:
        await asyncio.sleep(0)
        notified.set()

    client = make_client("async", cluster)
    async with client, client.lease(0.6, on_lost=notify) as lease:
        cluster.end(lease.id)
        await asyncio.wait_for(notified.wait(), 20)


async def test_on_lost_may_close_the_lease(cluster: FakeCluster) -> None:
    ended = asyncio.Event()

    async def stop() -> None:
        await asyncio.sleep(0)
        await lease.close()
        await asyncio.sleep(0)
        ended.set()

    async with make_client("async", cluster) as client:
        lease = client.lease(0.6, on_lost=lambda: asyncio.ensure_future(stop()))
        async with lease:
            cluster.end(lease.id)
            await asyncio.wait_for(ended.wait(), 20)


async def test_on_lost_is_called_only_for_locks_still_held_under_a_shared_lease(
    kind: str, cluster: FakeCluster
) -> None:
    reported: list[str] = []
    async with (
        entered(make_client(kind, cluster)) as client,
        entered(client.lease(0.6)) as lease,
    ):
        for name in ("a", "b"):
            lock = client.lock(name, lease=lease, on_lost=lambda name=name: reported.append(name))
            await settled(lock.acquire())
            if name == "a":
                await settled(lock.release())
        cluster.end(lease.id)
        await until(lambda: reported)
    assert reported == ["b"]


async def test_a_failing_on_lost_does_not_skip_other_callbacks(
    kind: str, cluster: FakeCluster
) -> None:
    reported: list[str] = []

    def fail() -> None:
        reported.append("a")
        raise ValueError("the caller's own fault")

    async with (
        entered(make_client(kind, cluster)) as client,
        entered(client.lease(0.6)) as lease,
    ):
        for name, on_lost in (("a", fail), ("b", lambda: reported.append("b"))):
            await settled(client.lock(name, lease=lease, on_lost=on_lost).acquire())
        cluster.end(lease.id)
        await until(lambda: len(reported) == 2)
    assert sorted(reported) == ["a", "b"]


async def test_a_loss_is_detected_soon_after_a_suspend(
    kind: str, cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The next renewal is ten seconds away, on a clock that stopped during the suspension."""
    now, reported = client_clock._CLOCK, threading.Event()
    async with (
        entered(make_client(kind, cluster)) as client,
        entered(client.lease(30, on_lost=reported.set)) as lease,
    ):
        await asyncio.sleep(0)  # Let the renewal task start its sleep.
        monkeypatch.setattr(client_clock, "_CLOCK", lambda: now() + 60)
        assert await is_set(reported, 5)
        assert cluster.leases[lease.id] == 0, "it was renewed after its end"


async def test_a_lease_out_of_reach_is_lost_when_its_time_is_over(
    kind: str, cluster: FakeCluster
) -> None:
    async with entered(make_client(kind, cluster, timeout_s=0.3)) as client:
        async with entered(client.lease(0.6)) as lease:
            cluster.is_out = True
            assert await is_set(lease.lost)
        assert lease.id in cluster.leases  # The revoke failed, so the lease has to expire.


async def test_a_lost_lease_names_a_rejection_only_if_that_was_the_last_response(
    kind: str, cluster: FakeCluster
) -> None:
    log = Log(cluster)
    async with entered(make_client(kind, log, timeout_s=0.3)) as client:
        for outage in (False, True):
            notified = threading.Event()
            async with entered(client.lease(2, on_lost=notified.set)) as lease:
                log.refuses = True
                await until(lambda lost=lease.lost: lost.refusal)
                cluster.is_out, log.refuses = outage, not outage
                assert await is_set(notified)
                assert (lease.lost.refusal is None) is outage
            cluster.is_out = log.refuses = False


async def test_a_short_outage_loses_no_lease(client: Any, cluster: FakeCluster) -> None:
    async with entered(client.lease(3)) as lease:
        await until(lambda: cluster.leases[lease.id] >= 1)
        cluster.is_out = True
        assert not await is_set(lease.lost, 0.3)
        cluster.is_out = False
        before = cluster.leases[lease.id]
        await until(lambda: cluster.leases[lease.id] > before)
        assert not lease.lost.is_set()


async def test_a_token_that_cannot_be_read_for_a_moment_loses_no_lease(
    kind: str, cluster: FakeCluster
) -> None:
    log, asked = Log(cluster), threading.Event()

    def renew() -> str:
        asked.set()
        raise FileNotFoundError("token")

    async with (
        entered(make_client(kind, log, token="kvt_a", renew_token=renew)) as client,
        entered(client.lease(3)) as lease,
    ):
        log.refuses = True
        assert await is_set(asked)
        log.refuses = False
        before = cluster.leases[lease.id]
        await until(lambda: cluster.leases[lease.id] > before or lease.lost.is_set())
        assert not lease.lost.is_set()


async def test_an_exception_in_the_renewal_marks_the_lease_as_lost(
    kind: str, cluster: FakeCluster, caplog: pytest.LogCaptureFixture
) -> None:
    log, reported = Log(cluster), threading.Event()

    def renew() -> str:
        raise ValueError("the caller's own fault")

    async with entered(make_client(kind, log, token="kvt_a", renew_token=renew)) as client:
        async with entered(client.lease(3, on_lost=reported.set)) as lease:
            log.refuses = True
            assert await is_set(reported)
            assert lease.lost.is_set()
        assert "the caller's own fault" in caplog.text


async def test_a_dead_connection_to_the_only_endpoint_loses_no_lease(
    kind: str, start: Callable[..., ByteNode]
) -> None:
    """This happens behind a load balancer when one node's machine dies."""
    granted, renewed = (
        whole(id="l", ttlSeconds=seconds, remainingSeconds=seconds) for seconds in (3, 60)
    )
    node = start((granted,), (b"",), (renewed,), (whole(deleted=0),))
    async with (
        entered(client_of(kind, node.url)) as client,
        entered(client.lease(3, lease_id="l")) as lease,
    ):
        await until(lambda: lease.ttl_s == 60 or lease.lost.is_set())
        assert not lease.lost.is_set()
    assert node.connections == 2


def whole(**fields: object) -> bytes:
    """Return a raw 200 response with ``fields`` as its JSON body."""
    body = json.dumps(fields).encode()
    return b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%b" % (len(body), body)


@pytest.mark.parametrize("failure", ["outage", "token", "fault"])
@pytest.mark.parametrize("block", ["lease", "lock", "lock under a lease"])
async def test_a_failed_cleanup_does_not_mask_the_exception_of_the_block(
    kind: str, cluster: FakeCluster, caplog: pytest.LogCaptureFixture, block: str, failure: str
) -> None:
    def respond(request: httpx.Request) -> httpx.Response:
        if request.method != "DELETE" or failure == "outage":
            return cluster(request)
        return (
            problem_response(401, "unauthenticated")
            if failure == "token"
            else problem_response(500, "internal")
        )

    async with entered(make_client(kind, respond, timeout_s=0.2)) as client:
        await settled(client.leases.grant(30, lease_id="mine"))
        held = {
            "lease": lambda: client.lease(30),
            "lock": lambda: client.lock("l", ttl_s=30),
            "lock under a lease": lambda: client.lock("l", lease="mine"),
        }

        async def fail_within() -> None:
            async with entered(held[block]()):
                cluster.is_out = failure == "outage"
                raise ValueError("of the block")

        with pytest.raises(ValueError, match="of the block"):
            await fail_within()
        assert any("could not be re" in message for message in caplog.messages)


def fails_after_an_acquire(cluster: FakeCluster) -> Callable[[httpx.Request], httpx.Response]:
    """Return a handler whose cluster applies an acquire, and fails before it responds."""

    def respond(request: httpx.Request) -> httpx.Response:
        response = cluster(request)
        if request.method == "POST":
            cluster.is_out = True
            raise httpx.ReadError("reset", request=request)
        return response

    return respond


async def test_an_unconfirmed_acquire_is_withdrawn_after_a_long_outage(
    kind: str, cluster: FakeCluster
) -> None:
    """Leases do not expire without a leader, so the lock would be held for a TTL afterwards."""
    async with entered(make_client(kind, fails_after_an_acquire(cluster), timeout_s=0.2)) as client:
        with pytest.raises(OutcomeUnknown):
            await settled(client.lock("l", ttl_s=1, wait_s=0).acquire())
        await asyncio.sleep(3)
        assert cluster.queues["locks/l"]
        cluster.is_out = False
        await until(lambda: not cluster.leases)
        assert not cluster.queues["locks/l"]


async def test_only_the_oldest_revocations_outlast_an_outage(
    kind: str, cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    package = "aio" if kind == "async" else "sync"
    monkeypatch.setattr(f"kvorum.client.{package}.lease._REVOCATIONS_MAX", 1)
    async with entered(make_client(kind, cluster, timeout_s=0.2)) as client:
        async with entered(client.lease(30)) as later, entered(client.lease(30)):
            cluster.is_out = True
        await asyncio.sleep(3)
        cluster.is_out = False
        await asyncio.sleep(10)
        assert list(cluster.leases) == [later.id]


async def test_a_failed_release_under_a_shared_lease_raises(
    kind: str, cluster: FakeCluster
) -> None:
    log = Log(cluster)
    async with entered(make_client(kind, log, timeout_s=0.2)) as client:
        await settled(client.leases.grant(30, lease_id="mine"))

        async def hold() -> None:
            async with entered(client.lock("l", lease="mine")):
                log.refuses = True

        with pytest.raises(NotSignedIn):
            await hold()


async def test_a_revoked_lease_is_not_reported_as_lost(client: Any) -> None:
    async with entered(client.lease(0.3)) as lease:
        pass
    assert not await is_set(lease.lost, 0.6)


async def test_a_reacquired_lock_is_lost_when_its_client_closes(
    kind: str, cluster: FakeCluster
) -> None:
    client = make_client(kind, cluster)
    lock = client.lock("l", ttl_s=0.6)
    await settled(lock.acquire())
    await settled(lock.release())
    await settled(lock.acquire())
    waiting = asyncio.create_task(is_set(lock.lost))
    await settled(client.close())
    assert await waiting


async def test_a_closed_client_keeps_no_lease_alive(kind: str, cluster: FakeCluster) -> None:
    client = make_client(kind, cluster)
    lease = await settled(client.lease(0.6).grant())
    await settled(client.close())
    seen = cluster.leases[lease.id]
    assert await is_set(lease.lost), "its time is over, and no renewal task is left to report it"
    assert cluster.leases[lease.id] <= seen + 1


async def test_a_lease_is_granted_once(client: Any) -> None:
    async with entered(client.lease(3)) as lease:
        with pytest.raises(RuntimeError, match="create a new one"):
            await settled(lease.grant())
    with pytest.raises(RuntimeError, match="closed or revoked"):
        async with entered(lease):
            pass


@pytest.mark.parametrize("has_ended", [False, True])
async def test_a_lease_that_waited_for_the_cluster_is_alive(
    kind: str, cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, *, has_ended: bool
) -> None:
    """The first attempt was applied, but the response arrived after the TTL had passed."""
    now = client_clock._CLOCK

    def node(request: httpx.Request) -> httpx.Response:
        response = cluster(request)
        if request.url.path == "/leases" and client_clock._CLOCK is now:
            monkeypatch.setattr(client_clock, "_CLOCK", lambda: now() + 7)
            if has_ended:
                cluster.end(lease.id)
        return response

    async with entered(make_client(kind, node)) as client:
        lease = client.lease(5)
        async with entered(lease):
            assert not lease.lost.is_set()
            assert lease.id in cluster.leases


async def test_leases_by_hand(client: Any) -> None:
    assert (await settled(client.leases.grant(5, lease_id="l"))).ttl_s == 5
    assert (await settled(client.leases.keep_alive("l"))).remaining_s == 0.6
    assert await settled(client.leases.revoke("l")) == 1
    for call in (client.leases.keep_alive, client.leases.revoke, client.leases.show):
        with pytest.raises(LeaseNotFound):
            await settled(call("l"))


async def test_all_leases_are_listed_page_by_page(kind: str) -> None:
    def node(request: httpx.Request) -> httpx.Response:
        after = request.url.params.get("after", "")
        lease = {"": "a", "a": "b", "b": "c"}[after]
        item = {"id": lease, "ttlSeconds": 5, "remainingSeconds": 4, "keyCount": 1}
        return ok(leases=[item], more=lease != "c")

    async with entered(make_client(kind, node)) as client:
        assert [lease.id for lease in await listed(client.leases.list())] == ["a", "b", "c"]
