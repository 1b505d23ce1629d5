"""``v3electionpb.Election``: whoever leads has a value that all others can see."""

from typing import Final

from kvorum.errors import WatchEnded
from kvorum.etcd.claims import Claims
from kvorum.etcd.errors import Refusal
from kvorum.etcd.header import Headers
from kvorum.etcd.methods import Messages, service, steps, stream
from kvorum.etcd.pairs import pair
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import CallFailed, Handlers, Status
from kvorum.mvcc.types import Status as Ending
from kvorum.node.claims.queue import Item

_NO_LEADER: Final = "election: no leader"
_NOT_LEADER: Final = "election: not leader"
_NO_KEY: Final = '"leader" field must be provided'
_LOOK_S: Final = 60.0
"""Whoever follows an election is woken so often, also if nothing happens."""


class Elections:
    def __init__(self, headers: Headers, claims: Claims) -> None:
        self._headers = headers
        self._claims = claims

    def handlers(self) -> Handlers:
        return service(
            "v3electionpb.Election",
            stream={
                "Campaign": steps(pb.CampaignRequest, self._campaign),
                "Proclaim": steps(pb.ProclaimRequest, self._proclaim),
                "Resign": steps(pb.ResignRequest, self._resign),
                "Leader": steps(pb.LeaderRequest, self._leader),
                "Observe": stream(pb.LeaderRequest, self._observe),
            },
        )

    async def _campaign(self, request: pb.CampaignRequest) -> pb.CampaignResponse:
        """Answered once elected; a client that gives up leaves the queue."""
        name = request.name
        claim, _ = await self._claims.hold(name, request.lease, request.value)
        key = pb.LeaderKey(name=name, key=claim.key, rev=claim.create_revision, lease=claim.lease)
        return pb.CampaignResponse(header=self._headers.at(claim.revision), leader=key)

    async def _proclaim(self, request: pb.ProclaimRequest) -> pb.HeaderResponse:
        leader = _key_of(request)
        outcome = await self._claims.put_if(leader.key, leader.rev, leader.lease, request.value)
        if outcome.status is Ending.OTHERWISE:
            raise CallFailed(Status.UNKNOWN, _NOT_LEADER)
        return pb.HeaderResponse(header=self._headers.at(outcome.revision))

    async def _resign(self, request: pb.ResignRequest) -> pb.HeaderResponse:
        """Whoever does not lead has nothing to give up, which is no error."""
        leader = _key_of(request)
        outcome = await self._claims.delete_if(leader.key, leader.rev)
        return pb.HeaderResponse(header=self._headers.at(outcome.revision))

    async def _leader(self, request: pb.LeaderRequest) -> pb.LeaderResponse:
        leader = await self._claims.first(request.name)
        if leader is None:
            raise CallFailed(Status.UNKNOWN, _NO_LEADER)
        return self._told(leader)

    async def _observe(self, messages: Messages[pb.LeaderRequest]) -> None:
        """The present leader, then each new one and each new value."""
        request = await messages.receive()
        if request is None:
            return
        told = None
        while True:
            leaders = await self._claims.observe(request.name)
            try:
                found = [leaders.leader]
                while True:
                    for leader in found:
                        if leader is not None and leader != told:
                            told = leader
                            await messages.send(self._told(leader))
                    found = await leaders.next(_LOOK_S)
            except WatchEnded as end:
                if end.reason == "stopping":
                    raise
            finally:
                leaders.close()

    def _told(self, leader: Item) -> pb.LeaderResponse:
        return pb.LeaderResponse(header=self._headers.now(), kv=pair(*leader))


def _key_of(request: pb.ProclaimRequest | pb.ResignRequest) -> pb.LeaderKey:
    if not request.HasField("leader"):
        raise CallFailed(Status.UNKNOWN, _NO_KEY)
    if not request.leader.key:
        raise Refusal.KEY_EMPTY.error()
    return request.leader
