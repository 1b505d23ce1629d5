"""The coordination recipes against one real node, on both clients."""

import asyncio
import inspect
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from typing import Any
from uuid import uuid4

import pytest

from kvorum.client import Client, Conflict, NotFound
from kvorum.client.txn import key, put
from tests.unit.client.scripted import client_of, entered, settled


@pytest.fixture
async def client(kind: str, url: str) -> AsyncIterator[Any]:
    async with entered(client_of(kind, url)) as opened:
        yield opened


@pytest.fixture
async def other(url: str) -> AsyncIterator[Client]:
    """Another client, for changes and checks from outside."""
    with Client(url) as opened:
        yield opened


@pytest.fixture
def name() -> str:
    return f"app/{uuid4().hex}"


async def call(method: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
    """Call a method of either client without blocking the event loop."""
    if inspect.iscoroutinefunction(method):
        return await method(*arguments, **options)
    return await asyncio.to_thread(method, *arguments, **options)


# --- update, still_held ----------------------------------------------------------------------


@dataclass
class Seen:
    numbers: list[int] = field(default_factory=list)


async def test_concurrent_updates_are_each_applied_once(client: Any, name: str) -> None:
    default = Seen()

    def adding(number: int) -> Callable[[Seen], Seen]:
        def add(seen: Seen) -> Seen:
            seen.numbers.append(number)
            return seen

        return add

    await asyncio.gather(*(call(client.update, name, adding(n), default) for n in range(20)))
    assert sorted((await settled(client.value(name, type=Seen))).numbers) == list(range(20))
    assert default == Seen()


async def test_update_keeps_the_lease_and_content_type(
    client: Any, other: Client, name: str
) -> None:
    with pytest.raises(NotFound):
        await settled(client.update(name, str))
    other.put(name, b"a", content_type="text/plain", ttl_s=60)
    before = other.get(name)
    assert await settled(client.update(name, lambda text: text + b"b")) == b"ab"
    after = other.get(name)
    assert before.lease
    assert (after.raw, after.lease, after.content_type) == (b"ab", before.lease, "text/plain")


async def test_update_gives_up_after_its_timeout(client: Any, other: Client, name: str) -> None:
    def interfere(_: object) -> str:
        other.put(name, "theirs")
        return "mine"

    with pytest.raises(Conflict, match="was not updated"):
        await settled(client.update(name, interfere, None, timeout_s=0.5))
    assert other.value(name) == "theirs"


async def test_still_held_fences_a_former_holder(client: Any, other: Client, name: str) -> None:
    for make in (client.lock, client.campaign):
        async with entered(make(f"{name}/ü %")) as held:
            assert other.txn(when=held.still_held, then=put(name, 4.5))
        async with entered(make(f"{name}/ü %")):
            assert not other.txn(when=held.still_held, then=put(name, 0))
    assert other.txn(when=[key(name).value >= 4.5, key(name).value <= 4.5, key(name).version >= 2])
    assert not other.txn(when=key(name).value >= 5)
