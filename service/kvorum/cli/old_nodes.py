"""The status of a node of release 0.2.0 or older, which has no `GET /cluster/status`."""

from collections.abc import Callable
from typing import Any

from msgspec import convert
from msgspec.structs import replace

from kvorum.cli.members import ClusterStatus
from kvorum.client import calls
from kvorum.client.request import Call
from kvorum.schemas.health_issues import check_cluster
from kvorum.schemas.member_status import MemberStatusItem, MemberStoreItem


def status_of_old_node(run: Callable[[Call[Any]], Any]) -> ClusterStatus:
    """Build the status from the node's state, member list and metrics. ``run`` sends a request."""
    from kvorum.cli.node_metrics import METRICS  # noqa: PLC0415  # not in kvorum-client

    node, membership, metrics = run(calls.node_status()), run(calls.members()), run(METRICS)
    info, members = node.info, []
    for each in membership.members:
        member = MemberStatusItem(
            id=each.id,
            name=each.name,
            address=each.address,
            role=each.role,
            answers=each.active is not False,
            lag=each.lag,
        )
        if each.name == info["nodeId"]:
            member = replace(
                member,
                state=info["role"],
                refusal=None if metrics.values.get("kvorum_is_serving", 1) else "see its log",
                mismatches=int(metrics.values.get("kvorum_state_mismatches_total", 0)),
                term=info["currentTerm"],
                commit_index=info["commitIndex"],
                last_applied=info["lastApplied"],
                last_index=info["lastIndex"],
                lag=info["commitIndex"] - info["lastApplied"],
                store=convert(node.store, MemberStoreItem) if node.store else None,
                release=metrics.version,
                up_ms=metrics.uptime_ms,
            )
        members.append(member)
    return ClusterStatus(
        node_id=info["nodeId"],
        cluster_id=membership.cluster_id,
        leader_id=node.leader_id,
        term=info["currentTerm"],
        is_joint=membership.is_joint,
        store=node.store,
        members=tuple(members),
        findings=tuple(check_cluster(members, has_leader=bool(node.leader_id))),
        is_old=True,
    )
