"""A real node authorizes, limits and accounts each joined call as one of its own."""

import asyncio
import re
import time
from collections.abc import Iterator

import pytest
import uvloop

from kvorum.client import AsyncClient, Client, NotSignedIn, PermissionDenied, Written
from tests.support.processes.nodes import NodeProcess

PASSWORD = "correct horse battery"
RATE = 100


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    node = NodeProcess(tmp_path_factory.mktemp("joined"))
    try:
        node.start(USER_REQUESTS_PER_S_MAX=str(RATE))
        with Client(node.url, user="root", password=PASSWORD) as root:
            root.users.add("root", password=PASSWORD, roles=["root"])
            root.users.roles.add("shop")
            root.users.roles.grant("shop", "both", prefix="shop/")
            root.users.set_mode("on", root_password=PASSWORD)
        yield node
    finally:
        node.close()


def new_token(node: NodeProcess, user: str) -> str:
    with Client(node.url, user="root", password=PASSWORD) as root:
        root.users.add(user, roles=["shop"])
        return root.users.tokens.create("test", user=user).text


def requests(node: NodeProcess, route: str, status: int) -> int:
    metrics = node.request("GET", "/metrics", auth=("root", PASSWORD)).text
    counts = re.findall(rf'_requests_total{{.*route="{route}",status="{status}"}} (\d+)', metrics)
    return sum(map(int, counts))


def put_all(node: NodeProcess, token: str, keys: list[str]) -> list[object]:
    async def run() -> list[object]:
        async with AsyncClient(node.url, token=token, timeout_s=60) as client:
            puts = (client.put(key, 1) for key in keys)
            return await asyncio.gather(*puts, return_exceptions=True)

    return uvloop.run(run())


def test_each_call_has_its_own_permission_check_and_author(node: NodeProcess) -> None:
    before = requests(node, "/joined", 200)
    results = put_all(node, new_token(node, "ann"), ["shop/a", "pay/a"] * 10)
    assert list(map(type, results)) == [Written, PermissionDenied] * 10
    assert requests(node, "/joined", 200) == before + 1
    with Client(node.url, user="root", password=PASSWORD) as root:
        assert {change.user for change in root.history(prefix="shop/a")} == {"ann"}


async def test_each_write_keeps_its_changeset(node: NodeProcess) -> None:
    async with AsyncClient(node.url, token=new_token(node, "cy")) as client:
        changeset, before = client.changeset("both"), requests(node, "/joined", 200)
        await client.put("shop/c/a", 0, changeset=changeset)
        await asyncio.gather(
            *(client.put("shop/first", 0), client.put("shop/second", 0)),
            client.put("shop/c/b", 0, changeset=changeset),
            client.put("shop/c/c", 0, message="alone"),
            client.put("shop/c/d", 0),
        )
        changes = {change.key[-1]: change async for change in client.history(prefix="shop/c/")}
    assert requests(node, "/joined", 200) == before + 1
    assert [changes[key].message for key in "abcd"] == ["both", "both", "alone", None]
    assert [changes[key].changeset == changeset.number for key in "bcd"] == [True, False, False]


def test_each_call_of_an_unknown_user_is_rejected(node: NodeProcess) -> None:
    assert {type(error) for error in put_all(node, "wrong", ["shop/a"] * 10)} == {NotSignedIn}


def test_joining_does_not_evade_the_rate_limit(node: NodeProcess) -> None:
    token, start_s = new_token(node, "bob"), time.monotonic()
    results = put_all(node, token, ["shop/b"] * 3 * RATE)
    assert len({written.revision for written in results}) == 3 * RATE
    assert time.monotonic() - start_s > 1.5  # Only the calls of one second are a burst.
