"""The ``etcdserverpb.Cluster`` service: list, add, promote, move and remove members."""

from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Any
from urllib.parse import urlsplit

from google.protobuf.message import Message

from kvorum.errors import Conflict
from kvorum.etcd.api import (
    Headers,
    Messages,
    Reply,
    find_member,
    member_id_from_number,
    member_number,
    service,
    stream,
    unary,
)
from kvorum.etcd.errors import EtcdError
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.users.auth import OPERATOR
from kvorum.net.http2.calls import Call, Handlers, StreamHandler, UnaryCall
from kvorum.node.api import Action, KvService, MembersView, MemberView
from kvorum.raft.membership import AddLearner, Move, Promote, Remove
from kvorum.raft.types import NodeId
from kvorum.util.addresses import peer_address


class ClusterService:
    """The ``Cluster`` service for one caller. As in etcd, its response headers have revision 0.

    ``etcd_address_of`` returns the address at which a member serves etcd's API, or "".
    """

    def __init__(
        self, node: KvService, headers: Headers, etcd_address_of: Callable[[str], str]
    ) -> None:
        self._node = node
        self._headers = headers
        self._etcd_address_of = etcd_address_of

    def handlers(self) -> Handlers:
        return service(
            "etcdserverpb.Cluster",
            unary={"MemberList": unary(pb.MemberListRequest, self._list)},
            stream={
                "MemberAdd": self._changing(pb.MemberAddRequest, self._add),
                "MemberRemove": self._changing(pb.MemberRemoveRequest, self._remove),
                "MemberPromote": self._changing(pb.MemberPromoteRequest, self._promote),
                "MemberUpdate": self._changing(pb.MemberUpdateRequest, self._update),
            },
        )

    def _changing(
        self, request_type: type[Message], change: Callable[[Any], Awaitable[MembersView]]
    ) -> StreamHandler:
        """Return a handler that makes a change, and responds with the new members."""

        async def handle(messages: Messages[Any]) -> None:
            request = await messages.receive_only()
            view = await change(request)
            members, header = self._to_pb(view, messages.call), self._headers.at(0)
            if not isinstance(request, pb.MemberAddRequest):  # these responses have the same fields
                await messages.send(pb.MemberListResponse(header=header, members=members))
                return
            address = _address_in(request.peerURLs)
            added = next((m for m in members if _address_in(m.peerURLs) == address), None)
            await messages.send(pb.MemberAddResponse(header=header, member=added, members=members))

        return stream(request_type, handle)

    def _list(self, call: UnaryCall, request: pb.MemberListRequest) -> None:
        reply = Reply(call, partial(self._list_response, call))
        if request.linearizable:
            reply.wait_for(self._node.catch_up())
        else:
            reply.set_result(None)

    def _list_response(self, call: Call, _: None) -> bytes:
        members = self._to_pb(self._node.members(), call)
        response = pb.MemberListResponse(header=self._headers.at(0), members=members)
        return response.SerializeToString()

    async def _add(self, request: pb.MemberAddRequest) -> MembersView:
        """Add a member. A voter starts as a learner, so that it cannot stall the quorum."""
        self._node.check_role(OPERATOR, Action("memberAddLearner", ",".join(request.peerURLs)))
        address = _address_in(request.peerURLs)
        await self._node.catch_up()
        self._check_free(address)
        return await self._node.change_members(AddLearner(address, promote=not request.isLearner))

    async def _remove(self, request: pb.MemberRemoveRequest) -> MembersView:
        member = await self._find("memberRemove", request.ID)
        return await self._node.change_members(Remove(NodeId(member.member)))

    async def _promote(self, request: pb.MemberPromoteRequest) -> MembersView:
        member = await self._find("memberPromote", request.ID)
        if not _is_learner(member):
            raise EtcdError.NO_LEARNER.error()
        try:
            return await self._node.change_members(Promote(NodeId(member.member)))
        except Conflict as error:
            raise EtcdError.LEARNER_BEHIND.error() from error

    async def _update(self, request: pb.MemberUpdateRequest) -> MembersView:
        member = await self._find("memberUpdate", request.ID)
        address = _address_in(request.peerURLs)
        if address == member.address:
            return self._node.members()
        self._check_free(address)
        return await self._node.change_members(Move(NodeId(member.member), address))

    async def _find(self, operation: str, number: int) -> MemberView:
        """Check that the caller may change members, and return the one with this etcd ID."""
        action = Action(operation, member_id_from_number(self._node, number))
        self._node.check_role(OPERATOR, action)
        await self._node.catch_up()
        return find_member(self._node, number)

    def _check_free(self, address: str) -> None:
        if any(member.address == address for member in self._node.members().members):
            raise EtcdError.PEER_URL_EXISTS.error()

    def _to_pb(self, view: MembersView, call: Call) -> list[pb.Member]:
        """Convert members to protobuf. Client URLs use ``https`` if the caller connected by TLS."""
        peers = "https" if self._node.options.has_peer_tls else "http"
        clients = "https" if call.is_tls else "http"
        return [
            pb.Member(
                ID=member_number(member.member),
                name=member.name,
                peerURLs=[f"{peers}://{member.address}"],
                clientURLs=[f"{clients}://{address}"] if address else [],
                isLearner=_is_learner(member),
            )
            for member in view.members
            for address in (self._etcd_address_of(member.member),)
        ]


def _is_learner(member: MemberView) -> bool:
    """Return whether a member needs ``MemberPromote``. One that was added as a voter does not."""
    return member.role == "learner" and not member.will_vote


def _address_in(urls: Iterable[str]) -> str:
    """Return the ``host:port`` of the single peer URL. Raise ``CallFailed`` if it is invalid."""
    try:
        [url] = map(urlsplit, urls)
        if url.scheme not in ("http", "https") or url.path or url.query or url.fragment:
            raise EtcdError.MEMBER_URLS.error()
        return peer_address(url.netloc)
    except ValueError as error:
        raise EtcdError.MEMBER_URLS.error() from error
