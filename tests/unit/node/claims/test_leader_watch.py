"""Following who leads, from change to change."""

import asyncio

import pytest

from kvorum.errors import Compacted, Overloaded, WatchEnded
from kvorum.mvcc.commands import LeaseGrant
from kvorum.mvcc.types import KeyRange
from kvorum.node.locks import LeaderWatch, QueueEntry
from kvorum.node.watches.watch import Watch
from tests.support.virtual_time import in_virtual_time
from tests.unit.rest.fake_service import FakeService

NAME = "n"


def service_with(*leases: str) -> FakeService:
    service = FakeService()
    for lease in leases:
        service.append(LeaseGrant(service.new_request_id(), lease, 10_000))
    return service


async def leaders(watch: LeaderWatch[QueueEntry | None]) -> list[tuple[str, int, bytes] | None]:
    """Lease, position and value of each."""
    return [
        None if leader is None else (leader.lease, leader.position, leader.value)
        for leader in await watch.next(1)
    ]


@in_virtual_time
async def test_it_begins_with_the_present_leader_and_tells_of_each_new_one() -> None:
    service = service_with("a", "b")
    elections = service.elections
    for lease in ("a", "b"):
        await elections.acquire(NAME, lease, b"1", wait_s=0)
    watch = await elections.observe(NAME)
    assert watch.leader is not None
    assert (watch.leader.lease, watch.leader.value) == ("a", b"1")
    await elections.proclaim(NAME, "a", b"2")
    await elections.proclaim(NAME, "a", b"2")
    await elections.release(NAME, "a")
    assert await leaders(watch) == [("a", 0, b"2"), ("b", 0, b"1")]
    await elections.release(NAME, "b")
    assert await leaders(watch) == [None]
    watch.close()
    assert service.hub.watchers == 0


@in_virtual_time
async def test_who_only_comes_after_the_leader_does_not_put_off_the_sign_of_life() -> None:
    service = service_with("a", *"bcdefghij")
    elections = service.elections
    await elections.acquire(NAME, "a", wait_s=0)
    watch = await elections.observe(NAME)

    async def follow() -> None:
        for lease in "bcdefghij":
            await asyncio.sleep(0.5)
            await elections.acquire(NAME, lease, wait_s=0)

    following = asyncio.create_task(follow())
    begin_s = asyncio.get_running_loop().time()
    assert await watch.next(2) == []
    assert asyncio.get_running_loop().time() - begin_s == pytest.approx(2, abs=0.1)
    await following
    watch.close()


@in_virtual_time
async def test_it_ends_with_the_node() -> None:
    service = service_with()
    watch = await service.elections.observe(NAME)
    assert watch.leader is None
    service.hub.close()
    with pytest.raises(WatchEnded):
        await watch.next(1)


class Forgetful(FakeService):
    """Compacts what was read before it can be watched from there, ``times`` times."""

    times = 0

    def watch(
        self,
        keys: KeyRange,
        *,
        from_revision: int | None = None,
        puts: bool = True,
        deletes: bool = True,
    ) -> Watch:
        if self.times:
            self.times -= 1
            raise Compacted("forgotten", oldest_revision=2)
        return super().watch(keys, from_revision=from_revision, puts=puts, deletes=deletes)


async def test_it_reads_again_if_the_history_is_forgotten_meanwhile() -> None:
    service = Forgetful()
    service.times = 2
    (await service.elections.observe(NAME)).close()
    service.times = 3
    with pytest.raises(Overloaded, match="compacted"):
        await service.elections.observe(NAME)
