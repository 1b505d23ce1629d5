"""The ``etcdserverpb.Cluster`` service: list, add, promote and remove members."""

import asyncio
import logging
from asyncio import Task
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final
from urllib.parse import urlsplit

from kvorum.addresses import peer_address
from kvorum.errors import Conflict, KvorumError, OutcomeUnknown
from kvorum.etcd.api import (
    Headers,
    Reply,
    async_unary,
    find_member,
    member_id_from_number,
    member_number,
    service,
    unary,
)
from kvorum.etcd.errors import EtcdError
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import Handlers, UnaryCall
from kvorum.mvcc.auth import OPERATOR
from kvorum.node.service import KvService
from kvorum.node.status import MembersView, MemberView
from kvorum.node.types import Action
from kvorum.raft.membership import AddLearner, Promote, Remove
from kvorum.raft.types import NodeId

_log = logging.getLogger("kvorum.etcd")

INTERVAL_S = 1.0
POLLS_MAX: Final = 60
"""How many polls to wait for a member to appear, since adding it may have an unknown outcome."""


class Promotions:
    """Promotes members that were added as voters, once they have caught up as learners.

    Pending promotions are kept only in this node's memory. If it stops first, the members remain
    learners until an operator promotes them.
    """

    def __init__(self, node: KvService, *, interval_s: float = INTERVAL_S) -> None:
        self._node = node
        self._interval_s = interval_s
        self._adding: set[Task[MembersView]] = set()
        self._wanted: dict[str, int] = {}  # address -> remaining polls for it to appear
        self._wake = asyncio.Event()

    async def add(self, node: KvService, address: str) -> MembersView:
        """Add a member as a learner, and promote it in the background once it has caught up."""
        adding = asyncio.ensure_future(self._add(node, address))
        self._adding.add(adding)
        adding.add_done_callback(self._added)
        return await asyncio.shield(adding)

    async def _add(self, node: KvService, address: str) -> MembersView:
        try:
            view = await node.change_members(AddLearner(address))
        except OutcomeUnknown:
            self.want(address)
            raise
        self.want(address)
        return view

    def _added(self, adding: "Task[MembersView]") -> None:
        self._adding.discard(adding)
        _ = adding.cancelled() or adding.exception()  # retrieve it, in case the caller left

    def want(self, address: str) -> None:
        """Schedule the promotion of the learner at ``address``, which may not be a member yet."""
        self._wanted[address] = POLLS_MAX
        self._wake.set()

    async def run(self) -> None:
        """Retry the pending promotions until cancelled."""
        while True:
            await self._wake.wait()
            members = {member.address: member for member in self._node.members().members}
            for address, polls in tuple(self._wanted.items()):
                member = members.get(address)
                if member is not None and member.role == "learner":
                    self._wanted[address] = 0  # if it disappears now, it was removed
                    await self._promote(address, NodeId(member.member))
                elif member is None and polls:
                    self._wanted[address] = polls - 1
                else:
                    del self._wanted[address]  # it was promoted, or removed
            if not self._wanted:
                self._wake.clear()
            await asyncio.sleep(self._interval_s)  # only the leader knows their progress

    async def _promote(self, address: str, member: NodeId) -> None:
        try:
            await self._node.change_members(Promote(member))
        except KvorumError as error:
            _log.debug(
                "cannot promote the new member yet", extra={"peer": member, "why": str(error)}
            )
        else:
            self._wanted.pop(address, None)
            _log.info("promoted the new member to voter", extra={"peer": member})


class Cluster:
    """The ``Cluster`` service for one caller. As in etcd, its response headers have revision 0."""

    def __init__(
        self,
        node: KvService,
        headers: Headers,
        promotions: Promotions,
        etcd_address_of: Callable[[str], str],
    ) -> None:
        """Create etcd's ``Cluster`` (membership) service for one caller.

        ``etcd_address_of`` returns the address at which a member serves etcd's API, or "".
        """
        self._node = node
        self._headers = headers
        self._promotions = promotions
        self._etcd_address_of = etcd_address_of

    def handlers(self) -> Handlers:
        return service(
            "etcdserverpb.Cluster",
            unary={"MemberList": unary(pb.MemberListRequest, self._list)},
            stream={
                "MemberAdd": async_unary(pb.MemberAddRequest, self._add),
                "MemberRemove": async_unary(pb.MemberRemoveRequest, self._remove),
                "MemberPromote": async_unary(pb.MemberPromoteRequest, self._promote),
                "MemberUpdate": async_unary(pb.MemberUpdateRequest, self._update),
            },
        )

    def _list(self, call: UnaryCall, request: pb.MemberListRequest) -> None:
        reply = Reply(call, partial(self._list_response, call.is_tls))
        if request.linearizable:
            reply.wait_for(self._node.catch_up())
        else:
            reply.set_result(None)

    def _list_response(self, is_tls: bool, _: None) -> bytes:
        members = self._to_pb(self._node.members().members, is_tls=is_tls)
        response = pb.MemberListResponse(header=self._headers.at(0), members=members)
        return response.SerializeToString()

    async def _add(self, request: pb.MemberAddRequest) -> pb.MemberAddResponse:
        """Add a member. A voter starts as a learner, so that it cannot stall the quorum."""
        self._node.check_role(OPERATOR, Action("memberAddLearner", ",".join(request.peerURLs)))
        address = _address_in(request.peerURLs)
        await self._node.catch_up()
        if any(member.address == address for member in self._node.members().members):
            raise EtcdError.PEER_URL_EXISTS.error()
        if request.isLearner:
            view = await self._node.change_members(AddLearner(address))
        else:
            view = await self._promotions.add(self._node, address)
        added = [member for member in view.members if member.address == address]
        return pb.MemberAddResponse(
            header=self._headers.at(0),
            member=next(iter(self._to_pb(added)), None),
            members=self._to_pb(view.members),
        )

    async def _remove(self, request: pb.MemberRemoveRequest) -> pb.MemberRemoveResponse:
        self._node.check_role(OPERATOR, self._asked("memberRemove", request.ID))
        await self._node.catch_up()
        member = find_member(self._node, request.ID)
        view = await self._node.change_members(Remove(NodeId(member.member)))
        members = self._to_pb(view.members)
        return pb.MemberRemoveResponse(header=self._headers.at(0), members=members)

    async def _promote(self, request: pb.MemberPromoteRequest) -> pb.MemberPromoteResponse:
        self._node.check_role(OPERATOR, self._asked("memberPromote", request.ID))
        await self._node.catch_up()
        member = find_member(self._node, request.ID)
        if member.role != "learner":
            raise EtcdError.NO_LEARNER.error()
        try:
            view = await self._node.change_members(Promote(NodeId(member.member)))
        except Conflict as error:
            raise EtcdError.LEARNER_BEHIND.error() from error
        members = self._to_pb(view.members)
        return pb.MemberPromoteResponse(header=self._headers.at(0), members=members)

    async def _update(self, request: pb.MemberUpdateRequest) -> pb.MemberUpdateResponse:
        """Serve ``MemberUpdate``, which succeeds only if the peer URL is unchanged."""
        self._node.check_role(OPERATOR, self._asked("memberUpdate", request.ID))
        await self._node.catch_up()
        member, address = find_member(self._node, request.ID), _address_in(request.peerURLs)
        view = self._node.members()
        if address != member.address:
            if any(other.address == address for other in view.members):
                raise EtcdError.PEER_URL_EXISTS.error()
            raise EtcdError.ADDRESS_IMMUTABLE.error()
        members = self._to_pb(view.members)
        return pb.MemberUpdateResponse(header=self._headers.at(0), members=members)

    def _asked(self, operation: str, member: int) -> Action:
        return Action(operation, member_id_from_number(self._node, member))

    def _to_pb(self, members: Iterable[MemberView], *, is_tls: bool = False) -> list[pb.Member]:
        """Convert members to protobuf. Client URLs use ``https`` if the caller connected by TLS."""
        return [self._member(member, "https" if is_tls else "http") for member in members]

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
    """Return the ``host:port`` of the single peer URL. Raise ``CallFailed`` if it is invalid."""
    try:
        [url] = map(urlsplit, urls)
        if url.scheme not in ("http", "https") or url.path or url.query or url.fragment:
            raise EtcdError.MEMBER_URLS.error()
        return peer_address(url.netloc)
    except ValueError as error:
        raise EtcdError.MEMBER_URLS.error() from error
