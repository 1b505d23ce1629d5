"""Which peers are rejected, and what both sides log."""

import asyncio
import logging

import msgspec
import pytest

from kvorum.raft.types import NodeId
from kvorum.transport.handshake import Handshake
from kvorum.transport.hello import Hello, RejectionKind
from tests.integration.transport.harness import (
    Peer,
    PeerGroup,
    ack,
    free_addresses,
    node_options,
)
from tests.support.wait import soon


def warnings_of(caplog: pytest.LogCaptureFixture, node_id: str) -> list[str]:
    return [
        record.getMessage()
        for record in caplog.records
        if record.name == f"kvorum.transport.{node_id}" and record.levelno == logging.WARNING
    ]


async def refused(receiver: Peer, kind: RejectionKind, times: int = 2) -> None:
    """Wait for ``times`` rejections, enough to show that warnings are not repeated."""
    await soon(lambda: receiver.recorder.refusals[kind] >= times)


async def test_a_node_of_another_cluster(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    addresses = free_addresses(2)
    one, two = await cluster.start(
        node_options(addresses, 1), node_options(addresses, 2, cluster_id="cluster-b")
    )
    await refused(one, RejectionKind.OTHER_CLUSTER, times=3)
    (here,) = [w for w in warnings_of(caplog, "Node-1") if w.startswith("refused a peer")]
    (there,) = [w for w in warnings_of(caplog, "Node-2") if "refuses this node" in w]
    for warning in (here, there):
        assert f"Node-2 ({addresses[1]}) belongs to cluster cluster-b" in warning
        assert f"Node-1 ({addresses[0]}) to cluster cluster-a" in warning
        assert warning.count(", ".join(addresses)) == 2
        assert "`--restore-id`" in warning
    assert one.recorder.up == two.recorder.up == set()
    assert one.inbox == two.inbox == []


async def test_a_non_member_is_rejected_and_both_sides_log_it(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    addresses = free_addresses(3)
    one, _ = await cluster.start(node_options(addresses[:2], 1), node_options(addresses, 3))
    await refused(one, RejectionKind.NOT_A_MEMBER)
    (here,) = warnings_of(caplog, "Node-1")
    (there,) = warnings_of(caplog, "Node-3")
    expected = f"Node-3 ({addresses[2]}) is not a member of the cluster of Node-1"
    assert expected in here
    assert expected in there


async def test_two_spellings_of_one_address(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    addresses = free_addresses(2)
    other_spelling = addresses[0].replace("localhost", "127.0.0.1")
    one, _ = await cluster.start(
        node_options(addresses, 1), node_options([other_spelling, addresses[1]], 2)
    )
    await refused(one, RejectionKind.WRONG_RECEIVER)
    expected = f"dialled {other_spelling} but reached Node-1, whose SELF_ADDRESS is {addresses[0]}"
    assert any(expected in warning for warning in warnings_of(caplog, "Node-1"))
    assert any(expected in warning for warning in warnings_of(caplog, "Node-2"))


async def test_a_peer_with_our_own_id(cluster: PeerGroup, caplog: pytest.LogCaptureFixture) -> None:
    addresses = free_addresses(2)
    one, two = await cluster.start(
        node_options(addresses, 1), node_options(addresses, 2, node_id="Node-1")
    )
    await refused(one, RejectionKind.DUPLICATE_ID)
    await refused(two, RejectionKind.DUPLICATE_ID)
    expected = (
        f"{addresses[1]} uses the id Node-1, which already belongs to {addresses[0]}; "
        "give each node its own SELF_ID, then restart the nodes that still report this"
    )
    texts = warnings_of(caplog, "Node-1")
    assert f"refused a peer: {expected}" in texts
    assert f"peer {addresses[0]} refuses this node: {expected}" in texts


async def test_two_peers_with_one_id(cluster: PeerGroup, caplog: pytest.LogCaptureFixture) -> None:
    addresses = free_addresses(3)
    one, two = await cluster.start(node_options(addresses, 1), node_options(addresses, 2))
    await two.linked_to(one)
    await one.linked_to(two)
    await cluster.start(node_options(addresses, 3, node_id="Node-2"))
    await refused(one, RejectionKind.DUPLICATE_ID)
    expected = f"{addresses[2]} uses the id Node-2, which already belongs to {addresses[1]}"
    assert any(expected in warning for warning in warnings_of(caplog, "Node-1"))
    assert one.recorder.up == {two.address}
    assert two.recorder.up == {one.address}


async def test_another_key_for_outcomes(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    addresses = free_addresses(2)
    one, _ = await cluster.start(
        node_options(addresses, 1), node_options(addresses, 2, executed_commands_key="_done")
    )
    await refused(one, RejectionKind.OTHER_EXECUTED_KEY)
    for node_id in ("Node-1", "Node-2"):
        assert any(
            "EXECUTED_COMMANDS_KEY is '_done' on Node-2" in warning
            for warning in warnings_of(caplog, node_id)
        )


class NewerHandshake(Handshake):
    """A handshake that announces a future protocol version."""

    def hello(self, receiver: NodeId, address: str) -> Hello:
        return msgspec.structs.replace(super().hello(receiver, address), protocol_version=99)


async def test_another_version_of_the_protocol(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    addresses = free_addresses(2)
    (one,) = await cluster.start(node_options(addresses, 1))
    options = node_options(addresses, 2)
    two = Peer(options)
    link = two.transport._links.by_member[one.member]
    link._handshake = NewerHandshake(options, two.own_node)
    cluster.nodes.append(await two.start())
    await refused(one, RejectionKind.PROTOCOL_VERSION)
    for node_id in ("Node-1", "Node-2"):
        assert any(
            "protocol version 99 is not supported" in warning
            for warning in warnings_of(caplog, node_id)
        )


async def test_a_rejected_peer_is_accepted_once_its_settings_are_fixed(cluster: PeerGroup) -> None:
    addresses = free_addresses(2)
    one, two = await cluster.start(
        node_options(addresses, 1), node_options(addresses, 2, executed_commands_key="_done")
    )
    await refused(one, RejectionKind.OTHER_EXECUTED_KEY, times=1)
    await two.stop()
    (fixed,) = await cluster.start(node_options(addresses, 2))
    await fixed.linked_to(one)
    await one.linked_to(fixed)


async def test_a_restarted_peer_must_keep_its_id(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    """A new ID at an old address indicates a new data directory, which has lost its state."""
    one, two = await cluster.start_linked(2)
    await two.stop()
    await soon(lambda: two.address not in one.recorder.up)
    await cluster.start(node_options([one.address, two.address], 2, node_id="Node-9"))
    await soon(
        lambda: all(
            any("changed its SELF_ID" in warning for warning in warnings_of(caplog, name))
            for name in ("Node-1", "Node-9")
        )
    )
    assert one.transport.names.id_of(two.address) == "Node-2"


async def test_two_processes_with_one_address_and_id(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    """They listen on different ports, and each one's stream replaces the other's."""
    one, two = await cluster.start_linked(2)
    addresses = [one.address, two.address]
    twin = await Peer(node_options(addresses, 2, listen_address=free_addresses(1)[0])).start()
    cluster.nodes.append(twin)
    await twin.linked_to(one)
    two.transport.send([ack(two.address, one.address, 1)])
    await soon(
        lambda: any(
            "ABORTED" in warning and "two processes run with its address and id" in warning
            for warning in warnings_of(caplog, "Node-2")
        )
    )


async def test_a_rejection_ends_the_stream_but_not_the_node(cluster: PeerGroup) -> None:
    one, two = await cluster.start_linked(2)
    outsider = free_addresses(1)[0]
    await cluster.start(node_options([one.address, two.address, outsider], 3))
    await refused(one, RejectionKind.NOT_A_MEMBER)
    one.transport.send([ack(one.address, two.address, 5)])
    await soon(lambda: two.inbox)
    assert not [t for t in asyncio.all_tasks() if t.done() and t.exception()]


async def test_a_joining_learner_is_not_reported_as_unreachable(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    """Its own link may open first, while the other one waits for the leader's confirmation."""
    own, absent, unreached, elsewhere = free_addresses(4)
    voters, learner = (NodeId(own), NodeId(absent)), NodeId(f"{unreached}#17")
    one = await cluster.start_one(node_options([own, absent], 1))
    one.set_members(0x17, *voters, learner)
    joining = await cluster.start_one(
        node_options([own, absent, unreached], 3, member_id=learner, listen_address=elsewhere)
    )
    joining.set_members(0x17, *voters, learner)
    await joining.linked_to(one)
    dials = one.recorder.dials
    enough = max(dials.values()) + 10
    await soon(lambda: min(dials[learner], dials[absent]) > enough)
    [warning] = warnings_of(caplog, "Node-1")
    assert warning.startswith(f"cannot reach peer {absent}")
