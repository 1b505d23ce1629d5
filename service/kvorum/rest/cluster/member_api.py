"""``/cluster/members`` and ``/cluster/transfer``: who belongs to the cluster, and who leads it.

Changes may be asked of any node: a follower hands them to its leader. Before a node looks
up the member that a request names, it catches up, so that it knows of every change that
was acknowledged before.
"""

from collections.abc import Awaitable
from typing import TypeVar

from msgspec import UNSET

from kvorum.addresses import peer_address
from kvorum.errors import InvalidRequest, OutcomeUnknown
from kvorum.node.status import MembersView, MemberView
from kvorum.raft.membership import AddLearner, Promote, Remove
from kvorum.raft.types import NodeId
from kvorum.rest.cluster.find_member import find_member
from kvorum.rest.cluster.schemas import (
    DRAIN_S_MAX,
    DrainBody,
    LeadershipAnswer,
    Member,
    MemberBody,
    MembersAnswer,
    TransferBody,
)
from kvorum.rest.http.answer import Answer, json_answer
from kvorum.rest.http.json_body import Shape, decoded
from kvorum.rest.http.request_errors import ChangeUnconfirmed
from kvorum.rest.http.request_handler import Exchange, Routes

_MEMBER = Shape(MemberBody, '{"address": "host:port"}')
_TRANSFER = Shape(
    TransferBody, '{"target": "id, address or name"} or {"target": null}', choice=True
)
_DRAIN = Shape(DrainBody, '{"seconds": number}')

_Result = TypeVar("_Result")


async def _list(exchange: Exchange) -> Answer:
    """What this node knows now; never waits."""
    return _members(exchange, exchange.service.members())


async def _add(exchange: Exchange) -> Answer:
    """201 once the new learner is committed; ``Conflict`` if the address is a member's."""
    sent = decoded(await exchange.json_body(), _MEMBER).address
    try:
        address = peer_address(sent)
    except ValueError as error:
        raise InvalidRequest(f"address: {error}") from error
    view = await _confirmed(exchange.service.change_members(AddLearner(address)))
    added = next((member for member in view.members if member.address == address), None)
    return _members(exchange, view, added, status=201)


async def _promote(exchange: Exchange) -> Answer:
    """200 once the learner is a voter; ``Conflict`` if it lags or is no learner."""
    node = await _named(exchange, exchange.in_path("id"))
    view = await _confirmed(exchange.service.change_members(Promote(node)))
    promoted = next((member for member in view.members if member.member == node), None)
    return _members(exchange, view, promoted)


async def _remove(exchange: Exchange) -> Answer:
    """200 once the member is gone; ``Conflict`` if it is the last voter."""
    node = await _named(exchange, exchange.in_path("id"))
    return _members(exchange, await _confirmed(exchange.service.change_members(Remove(node))))


async def _drain(exchange: Exchange) -> Answer:
    """200: this node is not ready from now on; ``Conflict`` if another one is named."""
    seconds = decoded(await exchange.json_body(), _DRAIN).seconds
    if not 0 <= seconds <= DRAIN_S_MAX:
        raise InvalidRequest(f"seconds must be 0 to {DRAIN_S_MAX}, not {seconds:g}")
    exchange.service.drain_member(await _named(exchange, exchange.in_path("id")), seconds)
    return _members(exchange, exchange.service.members())


async def _transfer(exchange: Exchange) -> Answer:
    """200 once another node leads: the one named, or whichever has the most of the log."""
    body = await exchange.json_body()
    named = decoded(body, _TRANSFER).target if body else None
    target = None if named is None else await _named(exchange, named)
    leadership = await _confirmed(exchange.service.transfer_leadership(target))
    return json_answer(
        LeadershipAnswer(is_leader=leadership.is_leader, leader_id=leadership.leader_id)
    )


MEMBER_ROUTES: Routes = (
    ("GET", "/cluster/members", _list),
    ("POST", "/cluster/members", _add),
    ("DELETE", "/cluster/members/{id:str}", _remove),
    ("POST", "/cluster/members/{id:str}/promote", _promote),
    ("POST", "/cluster/members/{id:str}/drain", _drain),
    ("POST", "/cluster/transfer", _transfer),
)


async def _named(exchange: Exchange, named: str) -> NodeId:
    await exchange.service.catch_up()
    return NodeId(find_member(exchange.service.members(), named).member)


def _members(
    exchange: Exchange, view: MembersView, subject: MemberView | None = None, *, status: int = 200
) -> Answer:
    body = MembersAnswer(
        **exchange.leading(),
        cluster_id=view.cluster_id,
        index=view.index,
        is_joint=view.is_joint,
        member=UNSET if subject is None else _member(subject),
        members=[_member(member) for member in view.members],
    )
    return json_answer(body, status)


async def _confirmed(change: Awaitable[_Result]) -> _Result:
    """Its result; a change has no request id under which its outcome could be found."""
    try:
        return await change
    except OutcomeUnknown as error:
        raise ChangeUnconfirmed(
            f"{error}. The change may or may not come to pass: look at GET /cluster/members "
            "before you ask for it again"
        ) from error


def _member(member: MemberView) -> Member:
    return Member(
        id=member.member,
        name=member.name,
        address=member.address,
        role=member.role,
        is_leader=member.is_leader,
        active=member.active,
        match_index=member.match_index,
        lag=member.lag,
    )
