"""A program of coroutines: ``AsyncClient``, with what docs/client.md of b8f27a7 promises of it."""

import asyncio
import os

from kvorum.client import AsyncClient
from kvorum.client.errors import (
    ClientClosed,
    Compacted,
    LeaseNotFound,
    NotFound,
    PreconditionFailed,
    Taken,
    ValueMismatch,
)
from kvorum.client.txn import get, key, put

ENDPOINT = os.environ["KVORUM_ENDPOINT"]


async def use_keys(client: AsyncClient) -> None:
    written = await client.put("colour", "white", ttl_s=60, request_id="white-1")
    assert (written.request_id, written.changed) == ("white-1", True)
    assert await client.value("colour") == "white"
    assert (await client.get("colour", stale=True)).mod_revision == written.revision
    await client.cas("colour", "white", "black")
    for refusal, call in (
        (ValueMismatch, client.cas("colour", "white", "black")),
        (PreconditionFailed, client.put("colour", 1, if_absent=True)),
        (NotFound, client.get("shape")),
    ):
        try:
            await call
        except refusal:
            continue
        raise AssertionError(f"no {refusal.__name__}")
    assert (await client.outcome("white-1")).success
    assert (await client.delete("shape", missing_ok=True)).changed is False


async def use_ranges(client: AsyncClient) -> None:
    await client.batch([put(f"n/{number}", number) for number in range(5)])
    assert [item.value async for item in client.range(prefix="n/")] == [0, 1, 2, 3, 4]
    assert await client.count(prefix="n/") == 5
    result = await client.txn(when=key("n/0").value == 0, then=[get("n/1"), put("n/0", 1)])
    assert result.succeeded
    assert (await client.delete_range(prefix="n/", limit=2)).more


async def use_watches(client: AsyncClient) -> None:
    async with client.lock("jobs/nightly") as lock, client.watch("colour") as changes:
        await client.put("colour", lock.is_held)
        (event,) = (await anext(changes)).events
        assert event.item is not None
        assert event.item.value is True
        try:
            await client.lock("jobs/nightly", wait_s=0).acquire()
        except Taken:
            assert (await client.locks.show("jobs/nightly")).holder is not None
        else:
            raise AssertionError("two have the lock")


async def use_leases(client: AsyncClient) -> None:
    async with client.lease(10) as lease:
        await client.put("service/1", 1, lease=lease.id)
        assert not lease.lost.is_set()
        assert lease.remaining_s > 0
    assert await client.count(prefix="service/") == 0
    await client.leases.grant(30, lease_id="a")
    assert [info.id async for info in client.leases.list()] == ["a"]
    assert await client.leases.revoke("a") == 0
    try:
        await client.leases.show("a")
    except LeaseNotFound:
        return
    raise AssertionError("a lease that has ended is shown")


async def use_elections(client: AsyncClient) -> None:
    async with client.elections.observe("primary") as leaders:
        assert (await anext(leaders)).leader is None
        async with client.campaign("primary", "me", ttl_s=10) as leadership:
            leader = (await anext(leaders)).leader
            assert leader is not None
            assert (leader.value, leader.token) == ("me", leadership.token)
            await leadership.proclaim("still me")


async def use_the_cluster(client: AsyncClient) -> None:
    (node,) = await client.cluster.status()
    assert node.is_leader
    assert len((await client.cluster.members()).members) == 1
    async with client.cluster.snapshot() as backup:
        assert sum([len(part) async for part in backup]) > 500
    oldest = await client.cluster.compact(keep_revisions=1)
    try:
        async with client.watch(prefix="n/", from_revision=1) as changes:
            await anext(changes)
    except Compacted as error:
        forgotten = error.oldest_revision
    else:
        raise AssertionError("forgotten changes were told")
    assert forgotten >= oldest


async def main() -> None:
    async with AsyncClient(ENDPOINT, timeout_s=10) as client:
        await use_keys(client)
        await use_ranges(client)
        await use_watches(client)
        await use_leases(client)
        await use_elections(client)
        await use_the_cluster(client)
    try:
        await client.get("colour")
    except ClientClosed:
        return
    raise AssertionError("a closed client asks on")


if __name__ == "__main__":
    asyncio.run(main())
