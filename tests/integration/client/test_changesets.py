"""Changesets and reused request IDs in the Python client, against a real node."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import pytest

from kvorum.client import AsyncClient, Client, InvalidRequest, RequestIdReused
from kvorum.client.txn import delete, put


@pytest.fixture
def own() -> str:
    return f"{uuid4().hex}/"


def test_every_write_joins_the_changeset(url: str, own: str) -> None:
    with Client(url) as client:
        deploy, lease = client.changeset("déployé: 100%"), client.leases.grant(60).id
        client.delete(f"{own}missing", missing_ok=True, changeset=deploy)
        client.batch(delete(f"{own}missing"), changeset=deploy)
        assert deploy.number == 0
        first = client.put(f"{own}a", 1, changeset=deploy)
        client.put(f"{own}other", 1, lease=lease, message="by hand")
        client.cas(f"{own}a", 1, 2, changeset=deploy)
        client.increment(f"{own}a", changeset=deploy)
        client.delete(f"{own}a", changeset=deploy)
        client.txn(then=put(f"{own}b", 1), changeset=deploy)
        client.batch(put(f"{own}b", 2), changeset=deploy)
        client.delete_range(prefix=f"{own}b", changeset=deploy)
        client.leases.revoke(lease, changeset=client.changeset(number=deploy.number))

        assert (deploy.number, deploy.is_whole) == (first.revision, True)
        changes = client.history(changeset=deploy.number)
        found = [(change.changeset, change.message) for change in changes]
        assert (found, changes.complete) == ([(deploy.number, "déployé: 100%")] * 8, True)
        *_, single = client.history(f"{own}other")
        assert (single.changeset, single.message) == (single.revision, "by hand")
        with pytest.raises(InvalidRequest, match="one message"):
            client.put(f"{own}a", 1, changeset=deploy, message="another")


def test_an_update_labels_only_the_attempt_that_it_stores(url: str, own: str) -> None:
    with Client(url) as client:

        def doubled(number: int) -> int:
            if number == 1:
                client.put(own, 10, message="a rival")
            return 2 * number

        client.update(own, lambda number: number + 1, default=0, message="the first")
        deploy = client.changeset("deploy")
        client.update(own, doubled, changeset=deploy)
        changes = list(client.history(own))
        found = [(change.new.value, change.message) for change in changes]
        assert found == [(20, "deploy"), (10, "a rival"), (1, "the first")]
        assert (deploy.number, deploy.is_whole) == (changes[0].revision, True)


def test_concurrent_threads_write_one_changeset(url: str, own: str) -> None:
    with Client(url) as client, ThreadPoolExecutor(8) as pool:
        shared = client.changeset()
        list(pool.map(lambda n: client.put(f"{own}{n}", n, changeset=shared), range(16)))
        assert [change.changeset for change in client.history(prefix=own)] == [shared.number] * 16


async def test_concurrent_tasks_write_one_changeset(url: str, own: str) -> None:
    async with AsyncClient(url) as client:
        shared = client.changeset()
        await asyncio.gather(*(client.put(f"{own}{n}", n, changeset=shared) for n in range(16)))
        numbers = [change.changeset async for change in client.history(prefix=own)]
        assert numbers == [shared.number] * 16


def test_a_request_id_stands_for_one_write(url: str, own: str) -> None:
    with Client(url) as client:
        client.put(own, 1, request_id=own)
        assert client.put(own, 1, request_id=own).replayed
        with pytest.raises(RequestIdReused, match="different request"):
            client.put(own, 2, request_id=own)
        assert client.value(own) == 1


def test_a_write_takes_only_a_changeset_of_its_own_client(url: str, own: str) -> None:
    with Client(url) as client, Client(url) as other:
        with pytest.raises(InvalidRequest, match="another client"):
            client.put(own, 1, changeset=other.changeset())
        with pytest.raises(InvalidRequest, match=r"client.changeset\(number="):
            client.put(own, 1, changeset=46)
        assert client.count(prefix=own) == 0
