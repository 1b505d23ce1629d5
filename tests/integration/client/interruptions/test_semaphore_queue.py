"""Long queues of a semaphore: their order, their cost, and the entries of other clients."""

import asyncio
from collections import Counter
from functools import partial
from random import Random
from typing import Any

import pytest

from kvorum.client import ClientClosed, Taken
from kvorum.client.aio.executor import Executor
from kvorum.client.coordination import admission, semaphore
from kvorum.client.coordination.leasing import ClaimPlan
from kvorum.client.txn import put
from kvorum.client.wire.retry import Pause
from tests.integration.client.interruptions.application import TTL_S, Application
from tests.integration.client.interruptions.sharing_model import join, passes
from tests.support.client.scripted import settled

PREFIX = "_locks/s:semaphore/"
LIMIT = 2
FRONT = semaphore._FRONT

only_async = pytest.mark.parametrize("kind", ["async"])


@pytest.fixture(autouse=True)
def _short_front(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(semaphore, "_FRONT", 1)
    monkeypatch.setattr(semaphore, "_SPARE_KEYS", 1)


@pytest.fixture
def cost(monkeypatch: pytest.MonkeyPatch) -> Counter[str]:
    """Count the async client's requests by operation, and the keys that it lists."""
    counts: Counter[str] = Counter()
    run, open_stream = Executor.run, Executor.open

    async def counted_run(self: Executor, call: Any, *rest: Any, **options: Any) -> Any:
        result = await run(self, call, *rest, **options)
        counts[call.operation] += 1
        counts["keys"] += len(result.items) if call.operation == "range" else 0
        return result

    async def counted_open(self: Executor, call: Any, *rest: Any) -> Any:
        counts[call.operation] += 1
        return await open_stream(self, call, *rest)

    monkeypatch.setattr(Executor, "run", counted_run)
    monkeypatch.setattr(Executor, "open", counted_open)
    return counts


async def foreign_entry(app: Application) -> str:
    """Queue like a client that writes no count into its entry. Return its lease."""
    lease = await settled(app.client.leases.grant(600))
    await settled(app.client.put(PREFIX + lease.id, {"limit": LIMIT}, lease=lease.id))
    return str(lease.id)


@pytest.mark.parametrize("seed", range(3))
def test_permits_go_in_order_while_waiters_give_up(
    seed: int, app: Application, caplog: pytest.LogCaptureFixture
) -> None:
    random, inside, crowds, order = Random(seed), set[int](), list[int](), list[int]()

    async def use(number: int, wait_s: float | None, hold_s: float) -> None:
        await app.sleep(0.01 * number)
        try:
            async with app.block(app.client.semaphore("s", LIMIT, wait_s=wait_s)):
                inside.add(number)
                order.append(number)
                crowds.append(len(inside))
                await app.sleep(hold_s)
                inside.remove(number)
        except Taken:
            assert wait_s is not None

    async def main() -> None:
        waits = [random.choice((None, None, random.uniform(0, 6))) for _ in range(24)]
        uses = [partial(use, *each, random.uniform(0.3, 0.6)) for each in enumerate(waits)]
        await join(*map(app.spawn, uses))
        await app.check_released()
        await app.close()

    app.run(main)
    assert (max(crowds), order) == (LIMIT, sorted(order))
    assert crowds.count(LIMIT) >= len(order) - 2, "a permit stayed free while others waited"
    assert not caplog.messages


@only_async
def test_the_cost_per_waiter_is_small(
    app: Application, cost: Counter[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    waiters, shared = 120, app.client.semaphore("s", LIMIT)
    monkeypatch.setattr(admission, "WAITERS_MAX", waiters)  # As if each had its own client.

    async def use() -> None:
        async with shared:
            pass

    async def main() -> None:
        await asyncio.gather(*(use() for _ in range(waiters)))
        await app.close()

    app.run(main)
    assert cost.pop("keys") < waiters * waiters / 4
    assert cost["watch"] <= 2 * waiters
    assert cost.total() < 15 * waiters


@only_async
def test_a_short_queue_takes_one_write_one_read_and_one_watch_per_waiter(
    app: Application, cost: Counter[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    waiters, shared = 20, app.client.semaphore("s", LIMIT)
    monkeypatch.setattr(semaphore, "_FRONT", FRONT)

    async def use() -> None:
        async with shared:
            await app.sleep(0.01)

    async def main() -> None:
        await asyncio.gather(*(use() for _ in range(waiters)))
        await app.close()

    app.run(main)
    del cost["keys"]
    assert (cost["txn"], cost["range"], cost["watch"]) == (waiters, waiters, waiters - LIMIT)
    assert cost.total() <= 5 * waiters  # The other two grant and revoke its lease.


@pytest.mark.parametrize("ending", ["release", "close"])
def test_further_waiters_of_a_client_cost_no_lease(
    ending: str, app: Application, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(admission, "WAITERS_MAX", 3)
    order: list[int] = []

    async def use(number: int) -> None:
        await app.sleep(0.1 * number)
        async with app.block(app.client.semaphore("s", 1, wait_s=2 if number in (1, 5) else None)):
            order.append(number)
            await app.sleep(0.1)

    async def main() -> None:
        held = await settled(app.client.semaphore("s", 1).acquire())
        callers = [app.spawn(partial(use, number)) for number in range(9)]
        await app.sleep(4)
        assert len(app.node.leases) == len(app.node.leased_keys) == 1 + 3
        await settled(held.release() if ending == "release" else app.client.close())
        errors = [await outcome() for outcome in callers]
        for error in (errors.pop(5), errors.pop(1)):
            assert isinstance(error, Taken)
            assert "after 2" in str(error)
        if ending == "release":
            assert (errors, order) == ([None] * 7, [0, 2, 3, 4, 6, 7, 8])
        else:
            assert set(map(type, errors)) == {ClientClosed}
        await app.close()

    app.run(main)


@pytest.mark.parametrize("name", ["semaphore", "lock", "run_as_leader"])
def test_a_caller_that_is_paused_as_it_gets_its_turn_queues_again(
    name: str, app: Application, monkeypatch: pytest.MonkeyPatch
) -> None:
    acquire, pauses = ClaimPlan.acquire, [Pause(2 * TTL_S)]

    def acquire_and_pause(plan: ClaimPlan, *arguments: Any) -> Any:
        claim = yield from acquire(plan, *arguments)
        if pauses:
            yield pauses.pop()
        return claim

    async def work(held: Any) -> None:
        assert (held.is_held, await passes(app, held)) == (True, True)

    async def main() -> None:
        if name == "run_as_leader":
            await settled(app.client.run_as_leader("s", app.callback(work), ttl_s=TTL_S))
        else:
            async with app.block(getattr(app.client, name)("s", ttl_s=TTL_S)) as held:
                await work(held)
        await app.check_released()
        await app.close()

    monkeypatch.setattr(ClaimPlan, "acquire", acquire_and_pause)
    app.run(main)


@only_async
def test_waiting_at_the_back_takes_only_keep_alives(app: Application, cost: Counter[str]) -> None:
    async def main() -> None:
        for _ in range(20):
            await foreign_entry(app)
        waiting = asyncio.create_task(app.client.semaphore("s", LIMIT, ttl_s=10).acquire())
        await app.sleep(1)
        cost.clear()
        await app.sleep(25)
        assert set(+cost) == {"lease_keepalive"}
        waiting.cancel()
        await asyncio.wait([waiting])
        assert len(app.node.leased_keys) == 20
        await app.close()

    app.run(main)


@pytest.mark.parametrize("predecessor", ["rewrites its entry", "is paused"])
def test_a_waiter_follows_clients_that_write_no_count(predecessor: str, app: Application) -> None:
    permits = []

    async def wait() -> None:
        permits.append(await settled(app.client.semaphore("s", LIMIT, ttl_s=60).acquire()))

    async def main() -> None:
        *gone, first, last = [await foreign_entry(app) for _ in range(10)]
        waiter = app.spawn(wait)
        await app.sleep(1)
        for _ in range(10):
            await foreign_entry(app)
        for lease in gone:
            await settled(app.client.leases.revoke(lease))
        if predecessor == "rewrites its entry":
            await settled(app.client.batch(put(PREFIX + last, {"limit": LIMIT}, lease=last)))
        await app.sleep(1)
        assert not permits
        await settled(app.client.leases.revoke(first))
        await app.until("it has a permit", lambda: permits, 40 if "paused" in predecessor else 1)
        await join(waiter)
        entry = await settled(app.client.get(PREFIX + permits[0].lease_id))
        assert entry.version > 1, "its successor waits for a change of this entry"
        await app.close()

    app.run(main)


@only_async
def test_a_waiter_whose_entry_was_deleted_gets_no_permit(app: Application) -> None:
    async def main() -> None:
        leases = [await foreign_entry(app) for _ in range(20)]
        waiting = asyncio.create_task(app.client.semaphore("s", LIMIT).acquire())
        await app.sleep(1)
        [entry] = set(app.node.leased_keys) - {PREFIX + lease for lease in leases}
        counted = {
            "limit": LIMIT,
            "ahead": 0,
            "revision": (await app.client.delete(entry)).revision,
        }
        await app.client.put(PREFIX + leases[-1], counted, lease=leases[-1])
        with pytest.raises(Taken, match="removed from the queue"):
            await waiting
        await app.close()

    app.run(main)


@only_async
def test_a_waiter_needs_no_history(app: Application) -> None:
    async def main() -> None:
        *gone, last = [await foreign_entry(app) for _ in range(20)]
        waiting = asyncio.create_task(app.client.semaphore("s", LIMIT).acquire())
        await app.sleep(1)
        await app.client.cluster.compact(revision=(await app.client.put("other", 1)).revision)
        await app.client.leases.revoke(last)
        await app.sleep(1)
        for lease in reversed(gone[1:]):
            assert not waiting.done()
            await app.client.leases.revoke(lease)
        await asyncio.wait_for(waiting, 1)
        await app.close()

    app.run(main)
