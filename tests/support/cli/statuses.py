"""Members and endpoints for tests of health issues and of `kvorum status`."""

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from kvorum.cli.cluster.view import ClusterStatus, Endpoint
from kvorum.client.wire.retry import Cause
from kvorum.schemas.health_issues import check_cluster
from kvorum.schemas.member_status import MemberStatusItem, MemberStoreItem

STORE = {
    "keys": 12,
    "sizeBytes": 3_400,
    "quotaBytes": 1_000_000,
    "isFull": False,
    "revision": 31,
    "compactedRevision": 7,
    "leases": 1,
    "watchers": 2,
}


def silent(number: int, **changes: Any) -> MemberStatusItem:
    """Return a voter that has not reported."""
    address, name = f"h:{number}", f"Node-{number}"
    voter = MemberStatusItem(id=address, name=name, address=address, role="voter", answers=False)
    return replace(voter, **changes)


def member(number: int, **changes: Any) -> MemberStatusItem:
    """Return a healthy voter. Node-1 is the leader."""
    healthy = silent(
        number,
        state="leader" if number == 1 else "follower",
        answers=True,
        term=3,
        commit_index=40,
        last_applied=40,
        last_index=40,
        lag=0,
        store=MemberStoreItem(12, 3_400, 1_000_000, is_full=False, reserved_bytes=0),
        release="1.0",
        up_ms=3_600_000,
    )
    return replace(healthy, **changes)


THREE = (member(1), member(2), member(3))


def node(number: int, members: Sequence[MemberStatusItem] = THREE, **changes: Any) -> Endpoint:
    """Return an endpoint whose node sees ``members``. ``changes`` apply to its status."""
    leader = next((each.name for each in members if each.state == "leader"), "")
    status = ClusterStatus(
        leader_id=leader,
        node_id=f"Node-{number}",
        cluster_id="c1",
        cluster_uid="",
        margin=len(members),  # The table then decides.
        term=3,
        is_joint=False,
        store=STORE,
        members=tuple(members),
        findings=tuple(check_cluster(members, has_leader=bool(leader))),
    )
    return Endpoint(f"http://h:{8080 + number}", status.node_id, replace(status, **changes))


def dead(number: int, former_name: str = "") -> Endpoint:
    url, error = f"http://h:{8080 + number}", "cannot be reached: refused"
    return Endpoint(url, former_name, error=error, cause=Cause.UNREACHABLE)
