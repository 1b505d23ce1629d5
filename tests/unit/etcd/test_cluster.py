"""The ``etcdserverpb.Cluster`` service on an in-memory node, and the promotion of new voters."""

import pytest
from msgspec.structs import replace

from kvorum.etcd.api import member_number
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed
from kvorum.node.status.views import MembersView
from kvorum.raft.membership import AddLearner
from tests.support.etcd.fake_calls import FakeStreamCall, ask
from tests.support.etcd.node_services import ETCD_ADDRESS, node_services
from tests.support.rest.fake_service import FakeService

PATH = "/etcdserverpb.Cluster/"


async def listed(node: FakeService, *, linearizable: bool = False) -> pb.MemberListResponse:
    request = pb.MemberListRequest(linearizable=linearizable)
    return await ask(node_services(node), f"{PATH}MemberList", request, pb.MemberListResponse)


async def add(node: FakeService, *urls: str, learner: bool = True) -> pb.MemberAddResponse:
    request = pb.MemberAddRequest(peerURLs=urls, isLearner=learner)
    return await ask(node_services(node), f"{PATH}MemberAdd", request, pb.MemberAddResponse)


async def promote(node: FakeService, member: int) -> pb.MemberPromoteResponse:
    request = pb.MemberPromoteRequest(ID=member)
    return await ask(node_services(node), f"{PATH}MemberPromote", request, pb.MemberPromoteResponse)


async def remove(node: FakeService, member: int) -> pb.MemberRemoveResponse:
    request = pb.MemberRemoveRequest(ID=member)
    return await ask(node_services(node), f"{PATH}MemberRemove", request, pb.MemberRemoveResponse)


async def test_members_are_known_by_numbers_that_every_node_derives() -> None:
    response = await listed(FakeService())
    assert [(member.name, list(member.peerURLs)) for member in response.members] == [
        ("Node-1", ["http://localhost:8001"]),
        ("Node-2", ["http://localhost:8002"]),
        ("Node-3", ["http://localhost:8003"]),
    ]
    urls = [list(member.clientURLs) for member in response.members]
    assert urls == [[f"http://{ETCD_ADDRESS}"], [], []]
    assert response.header.cluster_id == 255
    assert response.header.member_id == response.members[0].ID != 0
    assert response.header.revision == 0
    assert len({member.ID for member in response.members}) == 3


async def test_a_linearizable_list_is_one_that_has_caught_up() -> None:
    node = FakeService()
    await listed(node)
    assert node.caught_up == 0
    await listed(node, linearizable=True)
    assert node.caught_up == 1


async def test_a_member_is_added_promoted_and_removed() -> None:
    node = FakeService()
    added = await add(node, "http://localhost:8004")
    assert added.member.isLearner
    assert added.member in added.members
    assert len(added.members) == 4

    chosen = added.member.ID
    promoted = await promote(node, chosen)
    assert [member.isLearner for member in promoted.members if chosen == member.ID] == [False]
    with pytest.raises(CallFailed, match=r"can only promote a learner member$"):
        await promote(node, chosen)
    left = await remove(node, chosen)
    assert chosen not in [member.ID for member in left.members]


class LaggingService(FakeService):
    """A node that learns of a new member only when it catches up."""

    def __init__(self) -> None:
        super().__init__()
        self._known = super().members()
        self.change(AddLearner("localhost:8004"))
        [self.new] = self.membership.learners

    def members(self) -> MembersView:
        return super().members() if self.caught_up else self._known


@pytest.mark.parametrize("change", [promote, remove])
async def test_a_node_that_lags_knows_the_member_that_is_to_change(change) -> None:
    node = LaggingService()
    await change(node, member_number(node.new))


async def test_a_node_that_lags_knows_which_addresses_are_taken() -> None:
    with pytest.raises(CallFailed, match="Peer URLs already exists"):
        await add(LaggingService(), "http://localhost:8004")
    node = LaggingService()
    updated = await update(node, member_number(node.new), "http://localhost:8004")
    assert len(updated.members) == 4


@pytest.mark.parametrize(
    "urls", [(), ("nonsense",), ("ftp://a:1",), ("http://a:1", "http://b:1"), ("http://a",)]
)
async def test_a_member_has_one_plain_address(urls: tuple[str, ...]) -> None:
    with pytest.raises(CallFailed, match="given member URLs are invalid"):
        await add(FakeService(), *urls)


async def test_ids_are_never_zero() -> None:
    assert member_number("localhost:8001") != member_number("localhost:8001#17")


async def update(node: FakeService, member: int, url: str) -> pb.MemberUpdateResponse:
    request = pb.MemberUpdateRequest(ID=member, peerURLs=[url])
    return await ask(node_services(node), f"{PATH}MemberUpdate", request, pb.MemberUpdateResponse)


async def test_a_member_keeps_its_id_when_its_address_changes() -> None:
    node = FakeService()
    members = (await listed(node)).members
    assert (await update(node, members[0].ID, "http://localhost:8001")).members == members
    for url, error in (
        ("http://localhost:8002", "Peer URLs already exists"),
        ("nonsense", "given member URLs are invalid"),
    ):
        with pytest.raises(CallFailed, match=error):
            await update(node, members[0].ID, url)
    with pytest.raises(CallFailed, match="member not found"):
        await update(node, 4711, "http://localhost:8001")
    moved = (await update(node, members[0].ID, "http://localhost:8009")).members[0]
    assert (moved.ID, moved.peerURLs) == (members[0].ID, ["http://localhost:8009"])
    assert (await update(node, moved.ID, "http://localhost:8001")).members == members


async def test_a_member_added_as_a_voter_needs_no_promotion() -> None:
    node = FakeService()
    added = await add(node, "http://localhost:8004", learner=False)
    assert (added.member.isLearner, added.member.name) == (False, "")
    assert node.membership.learners_to_promote == node.membership.learners != ()


async def test_member_urls_show_which_ports_use_tls() -> None:
    node = FakeService()
    node.options = replace(node.options, has_peer_tls=True)
    call = FakeStreamCall(f"{PATH}MemberAdd")
    call.is_tls = True
    call.request(pb.MemberAddRequest(peerURLs=["https://localhost:8004"]))
    await node_services(node).stream[call.path](call)
    response = await call.next_response(pb.MemberAddResponse)
    assert response.member.peerURLs == ["https://localhost:8004"]
    assert response.members[0].clientURLs == [f"https://{ETCD_ADDRESS}"]
