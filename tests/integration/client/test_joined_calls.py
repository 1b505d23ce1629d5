"""A real node authorizes, limits and accounts each joined call as one of its own."""

import asyncio
import re
import time
from collections.abc import Iterator

import pytest
import uvloop

from kvorum.client import (
    AsyncClient,
    Client,
    KeyValue,
    NotSignedIn,
    PermissionDenied,
    Written,
    WrongCluster,
)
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


@pytest.mark.parametrize("is_write", [False, True])
async def test_calls_that_wait_for_a_probe_share_it_and_are_then_joined(
    node: NodeProcess, *, is_write: bool
) -> None:
    """A client that knows its cluster probes each endpoint before the first call to it."""
    token, key = new_token(node, f"probe-{is_write}"), f"shop/probe-{is_write}"
    with Client(node.url, token=token) as other:
        other.put(key, 1)
        uid = node.request("GET", "/livez").headers["kvorum-cluster"].partition(":")[2]
    probes, joined = requests(node, "/livez", 200), requests(node, "/joined", 200)
    async with AsyncClient(node.url, token=token, cluster_uid=uid, timeout_s=60) as client:
        calls = (client.put(key, 1) if is_write else client.get(key) for _ in range(30))
        results = await asyncio.gather(*calls)
    assert {type(result) for result in results} == {Written if is_write else KeyValue}
    assert requests(node, "/livez", 200) - probes <= 3  # Two calls go ahead of the others.
    assert requests(node, "/joined", 200) > joined


async def test_a_shared_probe_keeps_all_its_calls_from_another_cluster(node: NodeProcess) -> None:
    token = new_token(node, "misdirected")
    async with AsyncClient(node.url, token=token, cluster_uid="another") as client:
        puts = (client.put("shop/misdirected", 1) for _ in range(30))
        results = await asyncio.gather(*puts, return_exceptions=True)
    assert {type(result) for result in results} == {WrongCluster}
    with Client(node.url, token=token) as client:
        assert client.value("shop/misdirected", None) is None
