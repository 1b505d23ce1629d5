"""What a certificate from the peer CA permits if it is valid only for its own host."""

import pytest

from kvorum.raft.types import Index, NodeId
from kvorum.transport.hello import RejectionKind
from kvorum.transport.options import TransportOptions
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

HOSTS = [f"127.0.0.{number}" for number in range(1, 5)]


def addresses() -> list[str]:
    return [f"{host}:{free_port()}" for host in HOSTS]


async def pair(
    cluster: PeerGroup, tls: MakeTls, places: list[str], *hosts: str
) -> tuple[Peer, Peer]:
    """Start two members with a shared certificate for ``hosts``, or else with one each."""
    one, two = [
        await cluster.start_one(
            node_options(places[:2], number), tls=tls(*(hosts or [HOSTS[number - 1]]))
        )
        for number in (1, 2)
    ]
    for node in (one, two):
        node.set_members(8, one.member, two.member)
    await one.linked_to(two)
    await two.linked_to(one)
    return one, two


def replica(places: list[str]) -> TransportOptions:
    others = (places[0], places[2])
    return node_options(others, 2, node_id="Reader", cluster_id="cluster-b", asks_to_join=True)


async def test_a_replica_with_its_own_certificate_cannot_add_itself(
    cluster: PeerGroup, tls: MakeTls, caplog: pytest.LogCaptureFixture
) -> None:
    places = addresses()
    one, _ = await pair(cluster, tls, places)
    reader = await cluster.start_one(
        replica(places), FakeOwnFacts(has_empty_log=True), tls=tls(HOSTS[2])
    )
    await soon(lambda: one.recorder.refusals[RejectionKind.OTHER_CLUSTER] > 1)
    assert one.own_node.asked_to_join == []
    [reported] = [each for each in caplog.messages if each.startswith("refused a peer")]
    assert "not also valid for 127.0.0.1" in reported
    assert f"run `kvorum member add {places[2]}`" in reported
    assert f"run `kvorum member add {places[2]}`" in reader.own_node.refused[-1]

    member = NodeId(f"{places[2]}#9")
    one.set_members(9, *one.transport._known.members, member)
    await soon(lambda: reader.own_node.assigned)


async def test_a_read_replica_with_the_shared_certificate_adds_itself(
    cluster: PeerGroup, tls: MakeTls
) -> None:
    places = addresses()
    one, _ = await pair(cluster, tls, places, *HOSTS)
    await cluster.start_one(replica(places), FakeOwnFacts(has_empty_log=True), tls=tls(*HOSTS))
    await soon(lambda: one.own_node.asked_to_join)
    assert set(one.own_node.asked_to_join) == {places[2]}


def later_member(places: list[str]) -> TransportOptions:
    """Return options for a third member, added by an entry that the others may lack."""
    return node_options(places, 3, member_id=NodeId(f"{places[2]}#ffff"), members=())


async def test_a_peer_that_only_claims_to_be_a_member_is_rejected(
    cluster: PeerGroup, tls: MakeTls
) -> None:
    """Any accepted peer could claim to lead, since a member may not know its leader yet."""
    places = addresses()
    one, two = await pair(cluster, tls, places)
    outsider = await cluster.start_one(later_member(places), tls=tls(HOSTS[2]))
    outsider.set_members(0x10000, one.member, two.member, outsider.member)
    await soon(lambda: one.recorder.refusals[RejectionKind.NOT_READY] > 1)
    assert outsider.recorder.up == set()
    assert one.inbox == []


async def test_a_new_member_is_accepted_once_a_known_member_lists_it(
    cluster: PeerGroup, tls: MakeTls
) -> None:
    places = addresses()
    one, two = await pair(cluster, tls, places)
    three = await cluster.start_one(later_member(places), tls=tls(HOSTS[2]))
    for node in (two, three):
        node.set_members(0xFFFF, one.member, two.member, three.member)
    await three.linked_to(two)
    await soon(lambda: one.recorder.refusals[RejectionKind.NOT_READY] > 1)
    await two.stop()
    two = await cluster.start_one(node_options(places[:2], 2), tls=tls(HOSTS[1]))
    two.set_members(0xFFFF, one.member, two.member, three.member)
    await three.linked_to(one)


async def test_member_lists_are_refreshed_while_there_is_no_leader(
    cluster: PeerGroup, tls: MakeTls, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Their connections may predate the leader's membership."""
    places = addresses()
    one, two = await pair(cluster, tls, places)
    three = await cluster.start_one(later_member(places), tls=tls(HOSTS[2]))
    for node in (two, three):
        node.set_members(0xFFFF, one.member, two.member, three.member)
    await soon(lambda: one.recorder.refusals[RejectionKind.NOT_READY] > 1)
    assert one.member not in three.recorder.up
    monkeypatch.setattr("kvorum.transport.server.MEMBER_LIST_AGE_S_MAX", 0.1)
    one.own_node.has_waited_s = 1.0
    await three.linked_to(one)


async def test_an_added_node_with_an_empty_log_trusts_members_named_by_verified_peers(
    cluster: PeerGroup, tls: MakeTls
) -> None:
    """Its log is empty, so it knows no members."""
    places = addresses()
    one, two = await pair(cluster, tls, places)
    added = node_options(
        places, 3, member_id=NodeId(f"{places[2]}#9"), members=(), other_nodes=(places[0],)
    )
    three = await cluster.start_one(added, FakeOwnFacts(has_empty_log=True), tls=tls(HOSTS[2]))
    two.set_members(9, one.member, two.member, three.member)
    await soon(lambda: three.recorder.refusals[RejectionKind.NOT_READY] > 1)
    assert two.recorder.up == {one.member}
    one.set_members(9, one.member, two.member, three.member)
    await one.linked_to(three)
    await two.linked_to(three)
    two.transport.send([ack(two.member, three.member, 1)])
    await soon(lambda: three.inbox)
    assert three.transport._known.index == Index(0)
