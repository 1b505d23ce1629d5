"""The end of a shared limit is kept from its largest holders."""

from asyncio import Queue, create_task, sleep
from contextlib import suppress
from contextvars import copy_context
from typing import Any, cast

import pytest

from kvorum.errors import Overloaded
from kvorum.net.asgi import LARGE_BYTES, BodyReader
from kvorum.net.shared_limits import PEER, ConnectionShares, Holder, SharedLimit, current_holder


class Pool:
    """A thousand things, with the checks that the owner of a limit makes."""

    def __init__(self) -> None:
        self.used = 0
        self.limit = SharedLimit("things", "things", lambda: (self.used, 1000))

    def take_all(self, holder: Holder, most: int = 1000) -> int:
        before = self.used
        with suppress(Overloaded):
            while self.used < min(1000, before + most):
                self.limit.check(holder)
                self.limit.add(holder)
                self.used += 1
        return self.used - before


def test_each_group_of_a_client_stops_at_its_own_reserve() -> None:
    pool = Pool()
    assert pool.take_all(Holder("", "a", "a:1", b"app/")) == 900
    assert pool.take_all(Holder("", "a", "a:2", b"app/")) == 25
    assert pool.take_all(Holder("", "a", "a:3", b"other/")) == 25
    assert pool.take_all(Holder("", "a", "a:4", b"third/")) == 0
    assert pool.take_all(Holder("carol", "a"), 5) == 5


def test_each_further_leak_gets_about_half_of_the_rest_and_a_newcomer_the_last() -> None:
    pool = Pool()
    taken = [pool.take_all(Holder("", address)) for address in "abcdefg"]
    assert taken == [950, 25, 13, 6, 3, 2, 1]


def test_the_largest_holder_is_named_with_its_main_connection_and_prefix() -> None:
    pool, leak = Pool(), Holder("app", "a", "a:1", b"leak/")
    assert pool.limit.largest() is None
    pool.take_all(leak, 60)
    pool.take_all(Holder("app", "a", "a:2", b"other/"), 10)
    pool.take_all(Holder("", "b"), 65)
    assert pool.limit.largest() == (leak, 60)
    pool.limit.remove(leak, 60)
    assert pool.limit.largest() == (Holder("", "b"), 65)


@pytest.mark.parametrize(
    ("peer", "key", "expected"),
    [
        ("", b"a/b", None),
        ("10.0.0.1", b"a/b/c", Holder("u", "10.0.0.1", "", b"a/")),
        ("10.0.0.1:5", b"/registry/pods", Holder("u", "10.0.0.1", "10.0.0.1:5", b"/registry/")),
        ("fd00::1", b"plain", Holder("u", "fd00::1", "", b"")),
        ("[fd00::1]:5", None, Holder("u", "fd00::1", "[fd00::1]:5")),
    ],
)
def test_the_holder_follows_from_the_peer(
    peer: str, key: bytes | None, expected: Holder | None
) -> None:
    context = copy_context()
    context.run(PEER.set, peer)
    assert context.run(current_holder, "u", key) == expected


class Transport:
    def __init__(self, host: str) -> None:
        self.get_extra_info = {"peername": (host, 1)}.get


def test_one_address_cannot_take_the_last_connections() -> None:
    shares = ConnectionShares("rest", 100)
    leaked: list[Any] = [Transport("a") for _ in range(100)]
    assert sum(map(shares.enter, leaked)) == 95
    assert shares.enter(cast("Any", Transport("b")))
    for transport in leaked:
        shares.leave(transport)
    assert shares.limit.largest() == (Holder("", "b"), 1)


async def test_unfinished_bodies_of_one_address_leave_room_for_others() -> None:
    reader, chunks = BodyReader(100 * LARGE_BYTES), Queue[Any]()

    async def upload(peer: str, *parts: bytes) -> bytes:
        PEER.set(peer)
        rest = list(parts)

        async def receive() -> Any:
            if not rest:
                return await chunks.get()
            return {"type": "http.request", "body": rest.pop(0), "more_body": True}

        return await reader.read(receive, None, 1 << 30)

    stalled = create_task(upload("a", bytes(94 * LARGE_BYTES)))
    with pytest.raises(Overloaded, match="reserved for others"):
        await create_task(upload("a", bytes(2 * LARGE_BYTES)))
    other = create_task(upload("b", bytes(2 * LARGE_BYTES)))
    await sleep(0)
    for _ in range(2):
        chunks.put_nowait({"type": "http.request", "body": b""})
    assert [len(await each) for each in (stalled, other)] == [94 * LARGE_BYTES, 2 * LARGE_BYTES]
    assert reader.limit.largest() is None
