"""Both clients while DNS fails, is slow or does not respond."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from kvorum.client import ClientClosed, Unavailable
from kvorum.client.aio import pool as aio_pool
from kvorum.client.sync import pool as sync_pool
from kvorum.client.wire import http
from kvorum.client.wire.http import CONNECTING_MAX
from kvorum.util.dns import THREADS_MAX
from tests.support.client.http_node import EchoServer
from tests.support.client.scripted import call, client_of, entered, settled
from tests.support.client.tagged_node import TaggedNode, tagged_node
from tests.support.net.certificates import Authority
from tests.support.net.fake_dns import FakeDns, Mode, fake_dns
from tests.support.wait import soon

pytestmark = pytest.mark.usefixtures("virtual_clock")

FAULTS = ("failing", "unknown name", "slow", "silent")


@pytest.fixture
def dns() -> Iterator[FakeDns]:
    with fake_dns() as fake:
        yield fake


@pytest.fixture
def serve() -> Iterator[Callable[..., TaggedNode]]:
    with ExitStack() as stack:
        yield lambda *arguments, **options: stack.enter_context(tagged_node(*arguments, **options))


@pytest.fixture
async def connect(kind: str) -> AsyncIterator[Callable[..., Any]]:
    clients: list[Any] = []

    def create(endpoints: str, **options: Any) -> Any:
        clients.append(client_of(kind, endpoints, token="secret", **options))
        return clients[-1]

    yield create
    for client in clients:
        await settled(client.close())


async def read(client: Any, **options: Any) -> object:
    """Return the port of the node that serves a read."""
    return await call(client.value, "k", **options)


async def write(client: Any, **options: Any) -> None:
    await call(client.put, "k", 1, **options)


async def watch(client: Any, **options: Any) -> None:
    async with entered(client.watch("k", **options)) as changes:
        assert changes.revision == 4


# --- Deadlines -------------------------------------------------------------------------------


@pytest.mark.parametrize("use", [write, watch])
@pytest.mark.parametrize("mode", ["failing", "silent"])
async def test_a_call_ends_at_its_timeout_and_names_dns(
    connect: Any, dns: FakeDns, mode: Mode, use: Any
) -> None:
    dns.mode = mode
    with pytest.raises(Unavailable, match=r"DNS .*a\.test"):
        await asyncio.wait_for(use(connect("http://a.test:1", timeout_s=0.3)), 10)


async def test_many_calls_share_a_few_lookups_and_all_name_dns(connect: Any, dns: FakeDns) -> None:
    dns.mode = "silent"
    client = connect("http://a.test:1", timeout_s=0.2)
    calls = [write(client) for _ in range(CONNECTING_MAX + 2)]
    errors = await asyncio.gather(*calls, return_exceptions=True)
    assert all("DNS" in str(error) for error in errors), errors
    assert dns.asked["a.test"] <= THREADS_MAX


async def test_closing_ends_a_call_that_waits_for_dns(connect: Any, dns: FakeDns) -> None:
    dns.mode = "silent"
    client = connect("http://a.test:1", timeout_s=60, attempt_timeout_s=60)
    waiting = asyncio.create_task(read(client))
    await soon(lambda: dns.asked)
    await settled(client.close())
    with pytest.raises(ClientClosed):
        await asyncio.wait_for(waiting, 10)


async def test_a_lookup_that_hangs_does_not_outlast_the_outage(
    connect: Any, dns: FakeDns, serve: Any
) -> None:
    client = connect(dns.point("a.test", serve().url), attempt_timeout_s=0.3)
    dns.mode = "silent"
    with pytest.raises(Unavailable):
        await read(client, timeout_s=0.1)
    dns.mode = "working"
    await read(client)


async def test_lookups_that_are_slower_than_the_timeout_serve_later_calls(
    connect: Any, dns: FakeDns, serve: Any
) -> None:
    dns.mode = "slow"
    client = connect(dns.point("a.test", serve().url))
    with pytest.raises(Unavailable):
        await read(client, timeout_s=0.1)
    await soon(lambda: dns.answered)
    dns.mode = "silent"
    await read(client)


# --- Remembered addresses --------------------------------------------------------------------


@pytest.mark.parametrize("mode", FAULTS)
async def test_the_last_address_is_used_once_it_has_shown_the_uid(
    connect: Any, dns: FakeDns, serve: Any, mode: Mode
) -> None:
    node = serve()
    client = connect(dns.point("a.test", node.url))
    await read(client)
    dns.mode = mode
    await write(client)
    await watch(client)
    probe = ("/livez", False)
    assert node.requests[1:3] == [probe, ("/key/k", True)]
    assert node.requests[-1] == ("/watch", True)


@pytest.mark.parametrize("use", [write, watch])
@pytest.mark.parametrize(
    "tag", ["other:other", "id:other", "copy:uid", "copy:uid.1", "id", "none", ""]
)
async def test_an_address_that_was_given_away_gets_no_request_and_no_credentials(
    connect: Any, dns: FakeDns, serve: Any, tag: str, use: Any
) -> None:
    node = serve()
    client = connect(dns.point("a.test", node.url))
    await read(client)
    dns.mode, node.tag = "failing", tag
    with pytest.raises(Unavailable, match="DNS"):
        await use(client, timeout_s=0.15)
    await soon(lambda: node.requests[1:])
    assert set(node.requests[1:]) == {("/livez", False)}


@pytest.mark.parametrize("use", [write, watch])
@pytest.mark.parametrize("is_tls", [False, True])
@pytest.mark.parametrize(
    ("tag", "pinned_uid"),
    [("copy:uid", ""), ("copy:uid", "uid"), ("copy:uid.1", ""), ("copy:id", "")],
)
async def test_a_restore_is_followed_only_at_an_address_that_dns_has_returned(
    *,
    connect: Any,
    dns: FakeDns,
    serve: Any,
    tmp_path: Path,
    caplog: pytest.LogCaptureFixture,
    use: Any,
    is_tls: bool,
    tag: str,
    pinned_uid: str,
) -> None:
    """With TLS, the copy has the certificate of the original."""
    authority = Authority(tmp_path)
    node = serve("id:uid", authority.node("a", hosts=["a.test"]) if is_tls else None)
    client = connect(dns.point("a.test", node.url), ca_file=authority.ca, cluster_uid=pinned_uid)
    await read(client)
    dns.mode = "failing"
    await use(client)

    node.tag, node.requests = tag, []
    with pytest.raises(Unavailable, match="DNS"):
        await use(client, timeout_s=0.3)
    assert set(node.requests) == {("/livez", False)}
    assert sum(f"{tag}, which may be a copy of id:uid" in line for line in caplog.messages) == 1

    dns.mode = "slow"
    await use(client)
    assert f"to {tag}, one of which was restored or recovered" in caplog.text


@pytest.mark.parametrize("use", [write, watch])
@pytest.mark.parametrize("delay_s", [2, 5], ids=["above connect_timeout_s", "most of an attempt"])
async def test_a_slow_node_stays_usable_at_its_last_address(
    connect: Any, dns: FakeDns, serve: Any, delay_s: float, use: Any
) -> None:
    node = serve()
    client = connect(dns.point("a.test", node.url))
    await read(client)
    dns.mode, node.delay_s = "failing", delay_s
    await use(client)
    assert len(node.requests) == 3


async def test_without_tls_or_a_uid_no_address_is_trusted(
    connect: Any, dns: FakeDns, serve: Any
) -> None:
    node = serve(tag="")
    client = connect(dns.point("a.test", node.url))
    await read(client)
    dns.mode = "failing"
    with pytest.raises(Unavailable, match="DNS"):
        await write(client, timeout_s=0.15)
    assert len(node.requests) == 1


@pytest.mark.parametrize("use", [write, watch])
async def test_tls_verifies_the_last_address(
    connect: Any, dns: FakeDns, serve: Any, tmp_path: Path, use: Any
) -> None:
    authority = Authority(tmp_path)
    node = serve("", authority.node("a", hosts=["a.test"]))
    client = connect(dns.point("a.test", node.url), ca_file=authority.ca)
    await read(client)
    dns.mode = "failing"
    await use(client)
    node.socket.context.load_cert_chain(*authority.node("b", hosts=["b.test"]))
    with pytest.raises(Unavailable, match="DNS"):
        await use(client, timeout_s=0.3)
    assert len(node.requests) == 2


async def test_a_node_that_has_moved_is_found_by_the_next_connection(
    connect: Any, dns: FakeDns, serve: Any
) -> None:
    old, new = serve(), serve()
    client = connect(dns.point("a.test", old.url))
    assert await read(client) == old.server_port
    dns.point("a.test", new.url)
    assert await read(client) == new.server_port
    assert len(old.requests) == 1


async def test_a_node_that_has_moved_is_found_through_slow_dns(
    connect: Any, dns: FakeDns, serve: Any
) -> None:
    old, new = serve(), serve()
    client = connect(dns.point("a.test", old.url), attempt_timeout_s=0.5)
    await read(client)
    old.stop()
    dns.mode = "slow"
    dns.point("a.test", new.url)
    assert await read(client) == new.server_port


async def test_the_client_fails_over_to_a_node_that_it_had_not_used(
    connect: Any, dns: FakeDns, serve: Any
) -> None:
    first, second = serve(), serve()
    client = connect(f"{dns.point('a.test', first.url)},{dns.point('b.test', second.url)}")
    await read(client)
    await soon(lambda: dns.answered["b.test"])
    dns.mode = "silent"
    first.stop()
    assert await read(client) == second.server_port


async def test_a_dns_outage_is_logged_once_and_so_is_its_end(
    connect: Any, dns: FakeDns, serve: Any, caplog: pytest.LogCaptureFixture
) -> None:
    client = connect(dns.point("a.test", serve().url))
    for dns.mode in ("working", "failing", "failing", "failing", "working", "working"):
        await read(client)
    failure = "the DNS lookup of a.test failed: Temporary failure in name resolution"
    expected = [f"{failure}. Trying its last known address", "DNS resolves a.test again"]
    assert caplog.messages == expected


async def test_keep_alives_use_one_connection_however_long_it_is_idle(
    connect: Any, dns: FakeDns, node: EchoServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This node has no UID, so no new connection is possible without DNS."""
    for module in (aio_pool, sync_pool, http):
        monkeypatch.setattr(module, "IDLE_S", 0.0)
    monkeypatch.setattr("kvorum.util.dns.LATE_RESULT_S", 0.0)
    client = connect(dns.point("a.test", node.url))
    async with entered(client.lease(6)) as lease:
        dns.mode = "failing"
        with pytest.raises(Unavailable, match="DNS"):
            await read(client, timeout_s=0.1)
        await soon(lambda: node.cluster.leases[lease.id] >= 1)
        assert len({port for port, _ in node.asked}) == 1
        dns.mode = "working"
