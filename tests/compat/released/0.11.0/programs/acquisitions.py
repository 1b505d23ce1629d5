"""Workers that share a lock or a semaphore, and use the object that ``acquire()`` returns."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

from kvorum.client import AsyncClient, Client


def pass_an_acquisition_to_a_pool(kv: Client) -> None:
    shared = kv.lock("jobs/nightly")
    with ThreadPoolExecutor(1) as pool:
        former = pool.submit(shared.acquire).result()
        assert kv.txn(when=former.still_held).succeeded
        token = former.token
        former.release()
        with shared as current:
            assert current.token > token
            assert (former.is_held, current.is_held) == (False, True)
            assert not kv.txn(when=former.still_held).succeeded
            pool.submit(former.release).result()
            assert pool.submit(lambda: kv.txn(when=current.still_held)).result().succeeded
        assert not current.is_held


async def acquire_with_a_timeout() -> None:
    async with AsyncClient.from_env() as kv:
        slots = kv.semaphore("jobs/slots", limit=2)
        first = await asyncio.wait_for(slots.acquire(), 60)
        second = await asyncio.wait_for(slots.acquire(), 60)
        await second.release()
        assert (await kv.txn(when=first.still_held)).succeeded
        assert not (await kv.txn(when=second.still_held)).succeeded
        await first.release()


if __name__ == "__main__":
    with Client.from_env() as client:
        pass_an_acquisition_to_a_pool(client)
    asyncio.run(acquire_with_a_timeout())
