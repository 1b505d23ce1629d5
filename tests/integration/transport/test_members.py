"""Members are added, removed and replaced while the others stay connected."""

import asyncio

import msgspec
import pytest

from kvorum.node.transport_view import Assignment
from kvorum.raft.membership import Membership
from kvorum.raft.messages import InstallSnapshot, InstallSnapshotResponse, Message, Snapshot
from kvorum.raft.types import EntryId, Index, NodeId, Term
from kvorum.transport.hello import RejectionKind
from kvorum.transport.options import DropReason, TransportOptions
from tests.integration.transport.harness import (
    Peer,
    PeerGroup,
    ack,
    append,
    free_addresses,
    node_options,
)
from tests.support.transport.fakes import FakeOwnFacts
from tests.support.wait import soon


def options_with_id(addresses: list[str], number: int, member: NodeId) -> TransportOptions:
    """Return the options of a node that has its assigned member ID but knows no members."""
    return msgspec.structs.replace(node_options(addresses, number), member_id=member, members=())


async def pair(cluster: PeerGroup, **changes: object) -> tuple[Peer, Peer, list[str]]:
    """Start a two-node cluster. Return its nodes and three addresses, of which one is spare."""
    addresses = free_addresses(3)
    one, two = await cluster.start(
        *(node_options(addresses[:2], number, **changes) for number in (1, 2))
    )
    for node in (one, two):
        node.set_members(0, one.member, two.member)
    await one.linked_to(two)
    await two.linked_to(one)
    return one, two, addresses


async def exchange(sender: Peer, receiver: Peer, index: int) -> None:
    """Resend one message, as Raft does, until it arrives."""
    message = ack(sender.member, receiver.member, index)

    def arrived() -> bool:
        sender.transport.send([message])
        return message in receiver.inbox

    await soon(arrived)


async def test_a_member_is_added_at_run_time(cluster: PeerGroup) -> None:
    """It accepts peers that know it, and can respond although it knows no members."""
    one, two, addresses = await pair(cluster)
    member = NodeId(f"{addresses[2]}#17")
    three = await cluster.start_one(
        options_with_id(addresses, 3, member), FakeOwnFacts(has_empty_log=True)
    )
    assert three.recorder.dials == {}
    for node in (one, two):
        node.set_members(0x17, one.member, two.member, member)
    await exchange(one, three, 1)
    await exchange(three, one, 2)
    await exchange(two, three, 3)
    await exchange(three, two, 4)
    assert three.inbox[0].sender == one.member
    assert one.transport.names.id_of(member) == "Node-3"
    three.set_members(0x17, one.member, two.member, member)
    await exchange(three, one, 5)
    assert three.recorder.sessions == {one.member: 1, two.member: 1}, "guests become members"


async def test_a_removed_member_is_notified_and_disconnected(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    one, two, _ = await pair(cluster)
    one.set_members(0x20, one.member)
    await soon(lambda: two.own_node.removed)
    assert f"member {two.member} is not among {one.member}" in two.own_node.removed[0]
    await soon(lambda: one.recorder.forgot[two.member] == 1)
    assert one.recorder.up == set()
    assert one.recorder.refusals[RejectionKind.REMOVED] >= 1
    one.transport.send([ack(one.member, two.member, 1)])
    assert one.recorder.drops[("", DropReason.UNKNOWN_PEER)] == 1
    (refused,) = [each for each in caplog.messages if each.startswith("refused a peer")]
    assert "was removed from the cluster" in refused
    assert one.transport.names.id_of(two.member) is None
    name = f"link to {two.member}"
    assert name not in {task.get_name() for task in asyncio.all_tasks()}


async def test_queued_messages_still_reach_a_removed_member(cluster: PeerGroup) -> None:
    """The last message that it receives has the commit index of its removal (§4.2.2)."""
    one, two, _ = await pair(cluster, leave_grace_ms=0, stop_grace_ms=60_000)
    last = [append(one.member, two.member, bytes(1 << 20), index) for index in range(1, 9)]
    one.transport.send(last)
    one.set_members(0x20, one.member)
    await soon(lambda: len(two.inbox) == len(last))
    assert two.inbox == last
    await soon(lambda: one.recorder.forgot[two.member])


async def test_an_uncommitted_removal_closes_no_link(cluster: PeerGroup) -> None:
    """A leader that removes itself must stay connected until the removal commits (§4.2.2)."""
    one, two, _ = await pair(cluster, leave_grace_ms=0)
    two.set_members(0x20, two.member, commit=0x1F)
    for index in range(1, 6):
        await asyncio.sleep(two.transport._options.sweep_interval_ms / 1000)
        await exchange(one, two, index)
        await exchange(two, one, index)
    assert two.recorder.sessions[one.member] == one.recorder.sessions[two.member] == 1
    two.own_node.commit = 0x20
    await soon(lambda: one.own_node.removed)


async def test_a_newcomer_gets_its_id(cluster: PeerGroup, caplog: pytest.LogCaptureFixture) -> None:
    """It starts as the initial member of another cluster, connects, and is assigned its ID."""
    one, two, addresses = await pair(cluster)
    newcomer = await cluster.start_one(
        node_options(addresses, 3, cluster_id="cluster-b"), FakeOwnFacts(has_empty_log=True)
    )
    await soon(lambda: one.recorder.refusals[RejectionKind.OTHER_CLUSTER])
    assert any(f"run `kvorum member add {addresses[2]}`" in each for each in caplog.messages)
    member = NodeId(f"{addresses[2]}#17")
    one.set_members(0x17, one.member, two.member, member)
    await soon(lambda: newcomer.own_node.assigned)
    assert newcomer.own_node.assigned[0] == Assignment(member, "cluster-a")
    await newcomer.stop()
    again = await cluster.start_one(
        options_with_id(addresses, 3, member), FakeOwnFacts(has_empty_log=True)
    )
    await exchange(one, again, 1)
    await exchange(again, one, 2)


async def test_a_newcomer_whose_id_is_out_of_date_learns_the_next_one(cluster: PeerGroup) -> None:
    """It was added, removed and added again, and knows no member to connect to."""
    one, two, addresses = await pair(cluster)
    old, new = NodeId(f"{addresses[2]}#17"), NodeId(f"{addresses[2]}#2a")
    three = await cluster.start_one(
        options_with_id(addresses, 3, old), FakeOwnFacts(has_empty_log=True)
    )
    one.set_members(0x2A, one.member, two.member, new)
    await soon(lambda: three.own_node.assigned)
    assert three.own_node.assigned[0] == Assignment(new, "cluster-a")
    assert three.inbox == []


async def test_a_peer_that_is_catching_up_is_soon_redialled(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    one, two, addresses = await pair(cluster)
    member = NodeId(f"{addresses[2]}#17")
    one.own_node.caught_up = False
    one.set_members(0x17, one.member, two.member, member)
    newcomer = await cluster.start_one(
        node_options([addresses[0], addresses[2]], 2, rejected_retry_ms=60_000),
        FakeOwnFacts(has_empty_log=True),
    )
    await soon(lambda: one.recorder.refusals[RejectionKind.NOT_READY])
    assert not newcomer.own_node.assigned
    assert not [each for each in caplog.messages if "cannot check" in each]
    one.own_node.caught_up = True
    await soon(lambda: newcomer.own_node.assigned)


async def test_emptied_nodes_disconnect_once_they_learn_of_another_cluster(
    cluster: PeerGroup,
) -> None:
    """They cannot wait for the next connection sweep, because even one vote would be unsafe."""
    addresses = free_addresses(3)
    two, three = [
        await cluster.start_one(
            node_options(addresses, number, sweep_interval_ms=60_000),
            FakeOwnFacts(has_empty_log=True),
        )
        for number in (2, 3)
    ]
    await exchange(two, three, 1)
    await exchange(three, two, 1)
    one = await cluster.start_one(node_options(addresses[:1], 1, cluster_id="cluster-b"))
    one.set_members(0, one.member)
    await soon(lambda: three.transport._known.exclusion)
    two.transport._known.include()  # it may hear of it later
    received = len(three.inbox)
    two.transport.send([ack(two.member, three.member, 2)])
    await soon(lambda: three.recorder.refusals[RejectionKind.DISOWNED])
    three.transport.send([ack(three.member, two.member, 2)])
    assert three.recorder.drops[("", DropReason.DISOWNED)] == 1
    assert len(three.inbox) == received


async def test_a_lost_disk_is_detected_and_the_node_replaced(cluster: PeerGroup) -> None:
    one, two, addresses = await pair(cluster)
    for node in (one, two):
        node.own_node.uids = {one.member: "uid-1", two.member: "uid-2"}
    await two.stop()
    await soon(lambda: two.member not in one.recorder.up)
    empty = await cluster.start_one(
        node_options(addresses[:2], 2, uid="uid-new"), FakeOwnFacts(has_empty_log=True)
    )
    await soon(lambda: one.own_node.lost and empty.transport._known.exclusion)
    assert set(one.own_node.lost) == {two.member}
    assert one.inbox == empty.inbox == []
    empty.transport.send([ack(two.member, one.member, 1)])
    assert empty.recorder.drops[("", DropReason.DISOWNED)] == 1

    successor = NodeId(f"{two.member}#1e")
    one.set_members(0x1E, one.member, two.member, successor)  # joint: the old one still counts
    await soon(lambda: empty.own_node.assigned)
    assert empty.own_node.assigned[0] == Assignment(successor, "cluster-a")
    await empty.stop()
    replaced = await cluster.start_one(
        msgspec.structs.replace(
            options_with_id(addresses, 2, successor), uid="uid-new", node_id="Node-2"
        ),
        FakeOwnFacts(has_empty_log=True),
    )
    await exchange(one, replaced, 1)
    await exchange(replaced, one, 2)
    one.set_members(0x1F, one.member, successor)
    await exchange(replaced, one, 3)
    assert one.transport.names.member_of("Node-2") == successor
    await soon(lambda: one.recorder.forgot[two.member] == 1)
    assert one.recorder.up == {successor}


async def test_a_peer_with_the_wrong_data_directory_is_disconnected(cluster: PeerGroup) -> None:
    """The node was behind when it accepted the peer."""
    one, two, _ = await pair(cluster)
    await exchange(one, two, 1)
    one.own_node.uids[two.member] = "uid-of-old"
    await soon(lambda: one.recorder.refusals[RejectionKind.OTHER_DATA])
    await soon(lambda: two.member not in one.recorder.up)
    await soon(lambda: one.member not in two.recorder.up)
    two.transport.send([ack(two.member, one.member, 2)])
    assert one.inbox == []


async def test_connections_from_unknown_peers_are_bounded(
    cluster: PeerGroup, caplog: pytest.LogCaptureFixture
) -> None:
    addresses = free_addresses(4)
    one = await cluster.start_one(node_options(addresses[:1], 1, guests_max=2))
    guests = []
    for number in (2, 3, 4):
        member = NodeId(f"{addresses[number - 1]}#{number}")
        node = await cluster.start_one(options_with_id(addresses, number, member))
        node.set_members(9, one.member, member)
        guests.append(node)
        if number < 4:
            await exchange(node, one, number)
            await exchange(one, node, number)
    await soon(lambda: one.recorder.refusals[RejectionKind.TOO_MANY_GUESTS] >= 2)
    assert one.recorder.up == {guests[0].member, guests[1].member}
    assert any("connected to 2 nodes" in each for each in caplog.messages)
    await guests[0].stop()
    await exchange(guests[2], one, 4)
    await soon(lambda: one.recorder.forgot[guests[0].member])


async def test_a_link_to_a_removed_member_that_never_responded_ends_at_once(
    cluster: PeerGroup,
) -> None:
    addresses = free_addresses(2)
    one = await cluster.start_one(node_options(addresses, 1, leave_grace_ms=0))
    one.set_members(0, one.member, NodeId(addresses[1]))
    await soon(lambda: one.recorder.dials[addresses[1]] > 1)
    one.set_members(1, one.member)
    await soon(lambda: one.recorder.forgot[addresses[1]])
    dials = one.recorder.dials[addresses[1]]
    name = f"link to {addresses[1]}"
    await soon(lambda: name not in {task.get_name() for task in asyncio.all_tasks()})
    assert one.recorder.dials[addresses[1]] == dials


async def test_members_may_change_before_and_after_the_links_run(cluster: PeerGroup) -> None:
    addresses = free_addresses(2)
    options = node_options(addresses[:1], 1)
    one = Peer(options)
    cluster.nodes.append(one)
    one.set_members(5, one.member, NodeId(addresses[1]))
    one.set_members(6, one.member)
    one.set_members(7, one.member, NodeId(addresses[1]))
    await one.start()
    two = await cluster.start_one(node_options(addresses, 2))
    await exchange(one, two, 1)
    await one.stop()
    one.set_members(8, one.member)
    one.set_members(9, one.member, NodeId(addresses[1]))


async def test_a_snapshot_travels_beside_heartbeats(cluster: PeerGroup) -> None:
    one, two, _ = await pair(cluster)
    data = bytes(range(256)) * 4096
    snapshot = Snapshot(
        EntryId(Term(1), Index(9)),
        Membership((one.member, two.member), learners=(NodeId("localhost:1#a"),)),
        len(data),
        0xFFFFFFFF,
    )
    part = 256 << 10

    def chunk(offset: int) -> InstallSnapshot:
        return InstallSnapshot(
            to=two.member,
            sender=one.member,
            term=Term(2),
            snapshot=snapshot,
            offset=offset,
            data=data[offset : offset + part],
        )

    def collect(message: Message) -> None:
        if isinstance(message, InstallSnapshot):
            two.transport.send(
                [
                    InstallSnapshotResponse(
                        to=one.member,
                        sender=two.member,
                        term=Term(2),
                        last=snapshot.last,
                        checksum=snapshot.checksum,
                        offset=message.offset + len(message.data),
                    )
                ]
            )

    def go_on(message: Message) -> None:
        assert isinstance(message, InstallSnapshotResponse)
        one.transport.send([ack(one.member, two.member, 1)])
        if message.offset < len(data):
            one.transport.send([chunk(message.offset)])

    two.on_message, one.on_message = collect, go_on
    one.transport.send([chunk(0)])
    await soon(lambda: len(one.inbox) == len(data) // part)
    received = [each for each in two.inbox if isinstance(each, InstallSnapshot)]
    assert b"".join(each.data for each in received) == data
    assert {each.snapshot for each in received} == {snapshot}
    await soon(lambda: len(two.inbox) == 2 * len(received))
    assert not one.recorder.drops
