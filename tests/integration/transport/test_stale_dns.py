"""Peers connect although DNS still returns the addresses that they had before a restart."""

import socket

import pytest

from kvorum.transport.connections import PeerTls
from kvorum.transport.hello import PeerAuthenticator, RejectionKind
from tests.integration.transport.harness import (
    MakeTls,
    Peer,
    PeerGroup,
    ack,
    node_options,
)
from tests.support.processes.ports import free_port
from tests.support.transport.fakes import FakeOwnFacts
from tests.support.wait import soon

NAMES = ("one.test", "two.test", "three.test")
CURRENT, STALE = "127.0.0.1", "127.0.0.9"


@pytest.fixture(autouse=True)
def dns(monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """Install fake DNS records, of which only the first node's is current."""
    records = dict(zip(NAMES, (CURRENT, STALE, STALE), strict=True))

    def resolve(host: str, _port: int) -> list[str]:
        if host not in records:
            raise socket.gaierror(socket.EAI_NONAME, "no such name")
        return [records[host]]

    monkeypatch.setattr("kvorum.transport.connections._addresses", resolve)
    return records


@pytest.fixture
def addresses() -> list[str]:
    return [f"{name}:{free_port()}" for name in NAMES]


async def start(
    cluster: PeerGroup,
    addresses: list[str],
    number: int,
    *,
    host: str = CURRENT,
    own_node: FakeOwnFacts | None = None,
    tls: PeerTls | None = None,
    **changes: object,
) -> Peer:
    listen_address = f"{host}:{addresses[number - 1].partition(':')[2]}"
    options = node_options(addresses, number, listen_address=listen_address, **changes)
    return await cluster.start_one(options, own_node, tls=tls)


async def is_never_linked(node: Peer, peer: Peer) -> bool:
    dials = node.recorder.dials[peer.member]
    await soon(lambda: node.recorder.dials[peer.member] > dials + 3)
    return not node.recorder.sessions[peer.member]


@pytest.mark.parametrize("secure", [False, True], ids=["plain", "tls"])
async def test_one_current_record_connects_all_members(
    cluster: PeerGroup, addresses: list[str], tls: MakeTls, secure: bool
) -> None:
    nodes = [
        await start(cluster, addresses, number, tls=tls(name) if secure else None)
        for number, name in enumerate(NAMES, 1)
    ]
    for node in nodes:
        await node.linked_to(*(other for other in nodes if other is not node))
    _, two, three = nodes
    two.transport.send([ack(two.member, three.member, 7)])
    await soon(lambda: three.inbox)


@pytest.mark.parametrize("secure", [False, True], ids=["plain", "tls"])
async def test_an_alias_connects_members_whose_records_are_all_stale(
    cluster: PeerGroup, addresses: list[str], dns: dict[str, str], tls: MakeTls, secure: bool
) -> None:
    dns |= {"one.test": STALE, "one-peer.test": CURRENT}
    one, two = [
        await start(
            cluster, addresses, number, tls=tls(name) if secure else None, peer_alias="{}-peer.test"
        )
        for number, name in enumerate(NAMES[:2], 1)
    ]
    await two.linked_to(one)
    await one.linked_to(two)


@pytest.mark.parametrize("alias", [{}, {"one-peer.test": STALE}], ids=["missing", "unreachable"])
async def test_a_broken_alias_falls_back_to_the_name(
    cluster: PeerGroup,
    addresses: list[str],
    dns: dict[str, str],
    alias: dict[str, str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("kvorum.transport.connections.ALIAS_ONLY_S", 0)
    dns |= alias
    one, two = [await start(cluster, addresses, n, peer_alias="{}-peer.test") for n in (1, 2)]
    await two.linked_to(one)


async def test_a_caller_behind_a_proxy_is_dialled_by_its_name(
    cluster: PeerGroup, addresses: list[str], dns: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    # The connection seems to come from another address than the one that the caller states.
    monkeypatch.setattr("kvorum.net.http2.server.format_peer", lambda _: "127.0.0.6:40000")
    one, two = [await start(cluster, addresses, number) for number in (1, 2)]
    await two.linked_to(one)
    assert await is_never_linked(one, two)
    dns["two.test"] = CURRENT
    await one.linked_to(two)


async def test_a_rejected_caller_is_not_dialled_at_its_address(
    cluster: PeerGroup, addresses: list[str]
) -> None:
    one = await start(cluster, addresses, 1)
    two = await start(cluster, addresses, 2, cluster_id="cluster-b")
    await soon(lambda: one.recorder.refusals[RejectionKind.OTHER_CLUSTER])
    assert await is_never_linked(one, two)
    assert not two.recorder.refusals


async def test_the_cluster_secret_is_not_sent_to_an_address_from_a_third_node(
    cluster: PeerGroup, addresses: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "tests.integration.transport.harness.PeerAuthenticator",
        lambda **_: PeerAuthenticator(("secret",)),
    )
    one, two, three = [await start(cluster, addresses, number) for number in (1, 2, 3)]
    await one.linked_to(two, three)
    assert await is_never_linked(two, three)
    assert await is_never_linked(three, two)


async def test_an_empty_node_at_a_reused_address_is_not_a_lost_disk(
    cluster: PeerGroup, dns: dict[str, str]
) -> None:
    port = free_port()
    addresses = [f"{name}:{port}" for name in NAMES]
    dns["three.test"] = "127.0.0.10"
    one = await start(cluster, addresses, 1)
    one.own_node.uids[addresses[1]] = "uid-2"
    one.set_members(8, *addresses)
    empty = FakeOwnFacts(has_empty_log=True)
    three = await start(cluster, addresses, 3, host=STALE, own_node=empty)  # where two was
    await soon(lambda: three.recorder.refusals[RejectionKind.WRONG_RECEIVER] > 1)
    assert not one.own_node.lost
