"""What it costs to wait in a long queue, and that its changes lead to what a new look finds."""

import asyncio
from collections.abc import Awaitable, Callable
from random import Random
from typing import Any

import pytest

from kvorum.etcd.convert import lease_id
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import CallFailed, Status
from kvorum.mvcc.commands import Begin, Command, Delete, LeaseGrant, LeaseRevoke, Put
from kvorum.mvcc.types import prefix_range
from kvorum.node import locks
from kvorum.node.locks import WaitQueues
from tests.unit.etcd.fake_calls import ask
from tests.unit.etcd.node_services import node_services
from tests.unit.rest.fake_service import FakeService

WAITING = 100
CLAIMS = prefix_range(b"n/")

Lock = Callable[[str], Awaitable[object]]


class Counted(FakeService):
    """Counts the keys that are read from it in ranges."""

    def __init__(self, *leases: str, **_: object) -> None:
        super().__init__()
        self.append(*(LeaseGrant(f"grant {lease}", lease, 60_000) for lease in leases))
        self.keys_read = 0
        read = self.machine.range

        def counted(*args: Any, **options: Any) -> Any:
            page = read(*args, **options)
            self.keys_read += len(page.items)
            return page

        self.machine.range = counted


def by_rest(service: FakeService) -> Lock:
    return lambda lease: service.locks.acquire("n", lease, wait_s=60)


def by_etcd(service: FakeService) -> Lock:
    service.append(Begin("begin"))
    handlers = node_services(service)

    def lock(lease: str) -> Awaitable[object]:
        request = pb.LockRequest(name=b"n", lease=int(lease, 16))
        return ask(handlers, "/v3lockpb.Lock/Lock", request, pb.LockResponse)

    return lock


async def test_who_only_looks_leaves_no_watch_behind_when_all_who_waited_have_left() -> None:
    service = Counted()
    shared = WaitQueues(service.watch)
    with shared.waiting(CLAIMS):
        for number in range(2):  # it is followed from the second look on
            service.append(Put(f"p{number}", b"other", b"1"))
            await shared.read_linearizable(service, CLAIMS)
        assert service.hub.watchers == 1
        service.append(Put("last", b"other", b"2"))
        looking = asyncio.create_task(shared.read_linearizable(service, CLAIMS))
        await asyncio.sleep(0)
        assert not looking.done()
    await looking
    assert service.hub.watchers == 0


FRONT_ENDS = pytest.mark.parametrize("front_end", [by_rest, by_etcd])


@FRONT_ENDS
async def test_nobody_reads_the_queue_again_at_each_turn(
    front_end: Callable[[FakeService], Lock],
) -> None:
    leases = [lease_id(number) for number in range(1, WAITING + 1)]
    service = Counted(*leases)
    lock = front_end(service)
    tasks = []
    for lease in leases:
        tasks.append(asyncio.ensure_future(lock(lease)))
        await asyncio.sleep(0)
    for number, (lease, task) in enumerate(zip(leases, tasks, strict=True)):
        await task
        assert not any(other.done() for other in tasks[number + 1 :])
        service.append(LeaseRevoke(f"end {lease}", lease))
    assert service.keys_read < 3 * WAITING
    assert service.hub.watchers == 0


@FRONT_ENDS
async def test_a_queue_that_changes_faster_than_it_is_followed_is_read_anew(
    front_end: Callable[[FakeService], Lock],
) -> None:
    leases = [lease_id(number) for number in range(1, 4)]
    service = Counted(*leases, watch_buffer_events_max=5)
    lock = front_end(service)
    await lock(leases[0])
    [(own, _)] = service.machine.store.range(prefix_range(b""), limit=1, bytes_max=1000).items
    waiting = [asyncio.ensure_future(lock(lease)) for lease in leases[1:]]
    await turns()
    before = service.keys_read
    for number in range(20):
        service.append(Put(f"spoken {number}", own, b"%d" % number, lease=leases[0]))
    await turns()
    assert service.keys_read > before
    for lease, task in zip(leases, waiting, strict=False):
        assert not task.done()
        service.append(LeaseRevoke(f"end {lease}", lease))
        await task


async def turns() -> None:
    """Everything that can happen now, has happened."""
    for _ in range(50):
        await asyncio.sleep(0)


async def test_a_lock_of_etcds_clients_is_waited_for_by_so_many(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(locks, "QUEUE_LENGTH_MAX", 1)
    lock = by_etcd(Counted(lease_id(1), lease_id(2)))
    await lock(lease_id(1))
    with pytest.raises(CallFailed) as caught:
        await lock(lease_id(2))
    assert caught.value.text == "etcdserver: too many requests"
    assert caught.value.status is Status.UNKNOWN
    await lock(lease_id(1))


@pytest.mark.parametrize("seed", range(5))
async def test_changes_lead_to_what_a_new_look_finds(seed: int) -> None:
    random, leases = Random(seed), "abcd"
    service = Counted(*leases)
    looks = WaitQueues(service.watch)
    keys = [b"n/" + lease.encode() for lease in leases]
    with looks.waiting(CLAIMS):
        for number in range(200):
            key, lease = random.choice(keys), random.choice(("", *leases))
            command: Command = (
                Delete(f"{number}", key)
                if random.random() < 0.4
                else Put(f"{number}", key, b"1", lease=lease)
            )
            service.append(command)
            if random.random() < 0.5:
                followed, found = (
                    await looks.read_linearizable(service, CLAIMS),
                    await WaitQueues(service.watch).read_linearizable(service, CLAIMS),
                )
                assert followed.items(9) == found.items(9)
                assert [followed.place(key) for key in keys] == [found.place(key) for key in keys]
                assert followed.revision == found.revision
    assert service.hub.watchers == 0
