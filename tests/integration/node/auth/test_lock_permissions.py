"""Users who wait for a lock share one read of its queue, subject to their permissions.

Time is virtual, so sleeps only order events.
"""

import asyncio
from typing import Any

import pytest

from kvorum.errors import PermissionDenied
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Access, AddUser, GrantPermission, Permission, RevokeRole
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import prefix_range
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.node.auth.login import Caller
from kvorum.node.service import KvService
from tests.integration.etcd.secured_node import secured_node
from tests.integration.node.users_bench import ANN, ROOT, Bench, bench_of
from tests.support.virtual_time import in_virtual_time

USERS = 40
LOCKS = Permission(Access.BOTH, prefix_range(b"_locks/"))


async def waiters(bench: Bench, count: int) -> list[KvService]:
    """Return services for ``count`` users who may use locks, each with a lease of its name."""
    await bench.change(GrantPermission("jobs", LOCKS))
    services = []
    for number in range(count):
        name = f"u{number}"
        await bench.change(AddUser(name, "", ("jobs",)))
        services.append(await bench.service(Caller(certificate=PeerCertificate(name))))
        await services[-1].grant_lease(f"grant {name}", name, 600_000)
    return services


def reads_of(machine: StateMachine, monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """Return a list that records the number of keys in each further range read."""
    reads, read = list[int](), machine.range

    def counted(*keys: Any, **options: Any) -> Any:
        page = read(*keys, **options)
        reads.append(len(page.items))
        return page

    monkeypatch.setattr(machine, "range", counted)
    return reads


@in_virtual_time
async def test_users_who_wait_for_a_lock_read_its_queue_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with bench_of(1) as bench:
        services = await waiters(bench, USERS)
        member = bench.cluster[bench.leader].member
        reads = reads_of(member.machine, monkeypatch)
        claiming = [
            asyncio.ensure_future(service.locks.acquire("n", f"u{number}", wait_s=10))
            for number, service in enumerate(services)
        ]
        await asyncio.sleep(9)
        assert member.kv.hub.watchers == USERS, "one for each who waits, and one of the queue"
        claims = await asyncio.gather(*claiming)
        assert [claim.position for claim in claims] == list(range(USERS))
        assert sum(length for length in reads if length > 1) < 5 * USERS
        assert member.kv.hub.watchers == 0


@in_virtual_time
async def test_a_shared_queue_read_does_not_bypass_permissions() -> None:
    async with bench_of(1) as bench:
        ann, services = await bench.service(ANN), await waiters(bench, 4)
        claiming = [
            asyncio.ensure_future(service.locks.acquire("n", f"u{number}", wait_s=60))
            for number, service in enumerate(services)
        ]
        await asyncio.sleep(9)
        assert len(await ann.locks.queue("n")) == 4
        await bench.change(RevokeRole("ann", "jobs"), RevokeRole("u1", "jobs"))
        with pytest.raises(PermissionDenied):
            await ann.locks.queue("n")
        with pytest.raises(PermissionDenied):
            await claiming[1]
        assert [task.done() for task in claiming] == [True, True, False, False]
        root = await bench.service(ROOT)
        for lease in ("u0", "u1"):
            await root.locks.release("n", lease)
        assert (await claiming[2]).is_held
        assert not claiming[3].done()
        await root.locks.release("n", "u2")
        assert (await claiming[3]).is_held


@in_virtual_time
async def test_users_of_etcds_clients_share_the_queue_too(monkeypatch: pytest.MonkeyPatch) -> None:
    async with secured_node() as node:
        names = [f"u{number}" for number in range(USERS)]
        for name in names:
            await node.add_user(name, [Permission(Access.BOTH, prefix_range(b"n/"))])
        reads = reads_of(node.auth._machine, monkeypatch)
        claiming = [
            asyncio.ensure_future(node.ask("Lock", name, pb.LockRequest(name=b"n")))
            for name in names
        ]
        await asyncio.sleep(9)
        assert sum(length for length in reads if length > 1) < 5 * USERS
        for claim in claiming:
            claim.cancel()
        await asyncio.wait(claiming)


@in_virtual_time
async def test_a_denied_acquire_leaves_no_lease() -> None:
    async with bench_of(1) as bench:
        await bench.change(GrantPermission("jobs", Permission(Access.READ, LOCKS.keys)))
        ann = await bench.service(ANN)
        with pytest.raises(PermissionDenied):
            await ann.locks.acquire_with_new_lease(
                "n", 86_400_000, wait_s=0, request_id="mine", is_repeatable=True
            )
        machine = bench.cluster[bench.leader].member.machine
        await bench.cluster.until(lambda: machine.lease_count == 0)
