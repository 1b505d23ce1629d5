"""Asks each endpoint for the cluster status, for `kvorum status` and `kvorum rollout`."""

from collections.abc import Mapping
from typing import Any

from msgspec import Struct

from kvorum.client.errors import ClientError, NotSignedIn, PermissionDenied
from kvorum.client.model import PrefixQuota, RetainedPrefix
from kvorum.client.request import Call
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import reader
from kvorum.client.wire.retry import Cause, causes_of
from kvorum.schemas.health_issues import HealthIssue
from kvorum.schemas.member_status import MemberStatusItem


class ClusterStatus(Struct, rename="camel", kw_only=True):
    """The fields of `GET /cluster/status` that the commands use."""

    leader_id: str
    node_id: str
    cluster_id: str
    cluster_uid: str
    term: int
    is_joint: bool
    store: dict[str, Any]
    members: tuple[MemberStatusItem, ...]
    findings: tuple[HealthIssue, ...] = ()
    notices: tuple[HealthIssue, ...] = ()
    retention: tuple[RetainedPrefix, ...] = ()
    quotas: tuple[PrefixQuota, ...] = ()
    margin: int

    @property
    def leader(self) -> str:
        """The name of the cluster's leader, even if the node is cut off from it, or ""."""
        if self.leader_id or not self.own.is_cut_off:
            return self.leader_id
        leaders = (member.name or member.id for member in self.members if member.state == "leader")
        return next(leaders, "")

    @property
    def reserved_bytes(self) -> int:
        """The part of the store's size that retention budgets reserve."""
        return int(self.store.get("reservedBytes", 0))

    @property
    def knows_others(self) -> bool:
        """Whether the node can see other members. A quarantined one cannot."""
        return bool(self.leader_id or not self.own.refusal)

    @property
    def own(self) -> MemberStatusItem:
        """The status of the node that responded."""
        name, why = self.node_id, "it is not a member of the cluster"
        outsider = MemberStatusItem(
            id="", name=name, address="", role="", answers=True, refusal=why
        )
        return next((member for member in self.members if member.name == name), outsider)


def status_call() -> Call[ClusterStatus]:
    """Build the `GET /cluster/status` request."""
    return Call("status", "GET", "/cluster/status", reader(ClusterStatus), prefers_leader=False)


class Endpoint(Struct, frozen=True):
    """The status that an endpoint returned, or in ``error`` and ``cause`` why it returned none.

    ``name`` is that of its node, or "" if it has never responded.
    """

    url: str
    name: str = ""
    status: ClusterStatus | None = None
    error: str = ""
    cause: Cause = Cause.OTHER


def take_sample(client: ToolClient, timeout_s: float, names: Mapping[str, str]) -> list[Endpoint]:
    """Query all endpoints concurrently, with ``timeout_s`` per request.

    ``names`` maps URLs to the nodes that responded there earlier. Raises NotSignedIn or
    PermissionDenied if no endpoint returns a status and one gave that error.
    """
    executor = client.executor
    auth_errors: list[ClientError] = []

    def query(url: str) -> Endpoint:
        try:
            status = executor.run(status_call(), timeout_s, router=executor.status_router(url))
        except ClientError as error:
            if isinstance(error, NotSignedIn | PermissionDenied):
                auth_errors.append(error)
            reason, cause = error.reasons.get(url, error.detail), causes_of(error).get(url)
            return Endpoint(url, names.get(url, ""), None, reason, cause or Cause.OTHER)
        return Endpoint(url, status.node_id, status)

    endpoints = list(executor.query_each(query, executor.router.endpoints))
    if auth_errors and not any(endpoint.status for endpoint in endpoints):
        raise auth_errors[0]
    return endpoints
