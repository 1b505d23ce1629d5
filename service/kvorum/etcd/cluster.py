"""``etcdserverpb.Cluster``: who the members are, and changing that."""

from collections.abc import Callable, Iterable
from functools import partial
from urllib.parse import urlsplit

from kvorum.addresses import peer_address
from kvorum.errors import Conflict
from kvorum.etcd.errors import Refusal
from kvorum.etcd.header import Headers, find_member, member_named, member_number
from kvorum.etcd.methods import Reply, service, steps, unary
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.promotions import Promotions
from kvorum.http2.calls import Handlers, UnaryCall
from kvorum.mvcc.auth import OPERATOR
from kvorum.node.asked import Asked
from kvorum.node.cluster.members_list import MemberView
from kvorum.node.service import KvService
from kvorum.raft.membership import AddLearner, Promote, Remove
from kvorum.raft.types import NodeId


class Cluster:
    """Answers here have no revision."""

    def __init__(
        self,
        node: KvService,
        headers: Headers,
        promotions: Promotions,
        etcd_address_of: Callable[[str], str],
    ) -> None:
        """``etcd_address_of``: where a member serves this API; "" if nobody knows."""
        self._node = node
        self._headers = headers
        self._promotions = promotions
        self._etcd_address_of = etcd_address_of

    def handlers(self) -> Handlers:
        return service(
            "etcdserverpb.Cluster",
            unary={"MemberList": unary(pb.MemberListRequest, self._list)},
            stream={
                "MemberAdd": steps(pb.MemberAddRequest, self._add),
                "MemberRemove": steps(pb.MemberRemoveRequest, self._remove),
                "MemberPromote": steps(pb.MemberPromoteRequest, self._promote),
                "MemberUpdate": steps(pb.MemberUpdateRequest, self._update),
            },
        )

    def _list(self, call: UnaryCall, request: pb.MemberListRequest) -> None:
        reply = Reply(call, partial(self._listed, call.is_secret))
        if request.linearizable:
            reply.wait_for(self._node.catch_up())
        else:
            reply.set_result(None)

    def _listed(self, is_secret: bool, _: None) -> bytes:
        members = self._shown(self._node.members().members, is_secret=is_secret)
        answer = pb.MemberListResponse(header=self._headers.at(0), members=members)
        return answer.SerializeToString()

    async def _add(self, request: pb.MemberAddRequest) -> pb.MemberAddResponse:
        """A voter begins as a learner, too: before it has caught up it would only be in the way."""
        self._node.check_role(OPERATOR, Asked("memberAddLearner", ",".join(request.peerURLs)))
        address = _address_in(request.peerURLs)
        await self._node.catch_up()
        if any(member.address == address for member in self._node.members().members):
            raise Refusal.PEER_URL_EXISTS.error()
        if request.isLearner:
            view = await self._node.change_members(AddLearner(address))
        else:
            view = await self._promotions.add(self._node, address)
        added = [member for member in view.members if member.address == address]
        return pb.MemberAddResponse(
            header=self._headers.at(0),
            member=next(iter(self._shown(added)), None),
            members=self._shown(view.members),
        )

    async def _remove(self, request: pb.MemberRemoveRequest) -> pb.MemberRemoveResponse:
        self._node.check_role(OPERATOR, self._asked("memberRemove", request.ID))
        await self._node.catch_up()
        member = find_member(self._node, request.ID)
        view = await self._node.change_members(Remove(NodeId(member.member)))
        members = self._shown(view.members)
        return pb.MemberRemoveResponse(header=self._headers.at(0), members=members)

    async def _promote(self, request: pb.MemberPromoteRequest) -> pb.MemberPromoteResponse:
        self._node.check_role(OPERATOR, self._asked("memberPromote", request.ID))
        await self._node.catch_up()
        member = find_member(self._node, request.ID)
        if member.role != "learner":
            raise Refusal.NO_LEARNER.error()
        try:
            view = await self._node.change_members(Promote(NodeId(member.member)))
        except Conflict as error:
            raise Refusal.LEARNER_BEHIND.error() from error
        members = self._shown(view.members)
        return pb.MemberPromoteResponse(header=self._headers.at(0), members=members)

    async def _update(self, request: pb.MemberUpdateRequest) -> pb.MemberUpdateResponse:
        """A member keeps its address for life: only the one that it has is taken."""
        self._node.check_role(OPERATOR, self._asked("memberUpdate", request.ID))
        await self._node.catch_up()
        member, address = find_member(self._node, request.ID), _address_in(request.peerURLs)
        view = self._node.members()
        if address != member.address:
            if any(other.address == address for other in view.members):
                raise Refusal.PEER_URL_EXISTS.error()
            raise Refusal.ADDRESS_STAYS.error()
        members = self._shown(view.members)
        return pb.MemberUpdateResponse(header=self._headers.at(0), members=members)

    def _asked(self, operation: str, member: int) -> Asked:
        return Asked(operation, member_named(self._node, member))

    def _shown(self, members: Iterable[MemberView], *, is_secret: bool = False) -> list[pb.Member]:
        """With URLs for a client that came by TLS, or not: where both are served it goes on so."""
        return [self._member(member, "https" if is_secret else "http") for member in members]

    def _member(self, view: MemberView, scheme: str) -> pb.Member:
        address = self._etcd_address_of(view.member)
        return pb.Member(
            ID=member_number(view.member),
            name=view.name,
            peerURLs=[f"http://{view.address}"],
            clientURLs=[f"{scheme}://{address}"] if address else [],
            isLearner=view.role == "learner",
        )


def _address_in(urls: Iterable[str]) -> str:
    """Of the one URL that a member has; raises ``CallFailed``."""
    try:
        [url] = map(urlsplit, urls)
        if url.scheme not in ("http", "https") or url.path or url.query or url.fragment:
            raise Refusal.MEMBER_URLS.error()
        return peer_address(url.netloc)
    except ValueError as error:
        raise Refusal.MEMBER_URLS.error() from error
