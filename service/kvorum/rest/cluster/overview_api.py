"""``/cluster/status``: all members at one look."""

from msgspec import convert

from kvorum.node.overview import MemberStatus
from kvorum.rest.cluster.overview_schemas import (
    ClusterStatusAnswer,
    FindingItem,
    MemberStatusItem,
    MemberStoreItem,
    RoleChangeItem,
)
from kvorum.rest.cluster.schemas import StoreItem
from kvorum.rest.http.answer import Answer, json_answer
from kvorum.rest.http.request_handler import Exchange, Routes

_UNKNOWN = "unknown"


async def _status(exchange: Exchange) -> Answer:
    """Answers on every node, also without a leader."""
    service = exchange.service
    overview = await service.overviews.look()
    membership = overview.membership
    return json_answer(
        ClusterStatusAnswer(
            **exchange.leading(),
            node_id=service.node_id,
            cluster_id=membership.cluster_id,
            term=service.term,
            last_contact_ms=service.staleness().last_contact_ms,
            is_joint=membership.is_joint,
            store=convert(service.store_info(), StoreItem, from_attributes=True),
            members=[_member(each) for each in overview.members],
            findings=convert(overview.findings, list[FindingItem], from_attributes=True),
        )
    )


OVERVIEW_ROUTES: Routes = (("GET", "/cluster/status", _status),)


def _member(member: MemberStatus) -> MemberStatusItem:
    view, report = member.view, member.report
    store = None if report is None else report.store
    return MemberStatusItem(
        id=view.member,
        name=view.name,
        address=view.address,
        url=member.url or None,
        role=view.role,
        state=_UNKNOWN if report is None else report.state,
        answers=member.answers,
        age_ms=member.age_ms,
        refusal=None if report is None else report.refusal or None,
        mismatches=None if report is None else report.mismatches,
        is_disk_stalled=None if report is None else report.is_disk_stalled,
        term=None if report is None else report.term,
        commit_index=None if report is None else report.commit_index,
        last_applied=None if report is None else report.last_applied,
        last_index=None if report is None else report.last_index,
        lag=member.lag,
        store=None if store is None else convert(store, MemberStoreItem, from_attributes=True),
        sync_ms=None if report is None else report.sync_ms,
        memory_bytes=None if report is None else report.memory_bytes,
        disk_free_bytes=None if report is None else report.disk_free_bytes,
        release=member.release or None,
        up_ms=None if report is None else report.up_ms,
        recent=convert(member.recent, list[RoleChangeItem], from_attributes=True),
    )
