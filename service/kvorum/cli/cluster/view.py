"""Asks each endpoint for the cluster status, for `kvorum status` and `kvorum rollout`."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from msgspec import Struct, convert
from msgspec.structs import replace

from kvorum.client.errors import ClientError, NotSignedIn, PermissionDenied
from kvorum.client.model import RetainedPrefix
from kvorum.client.request import Call
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire import calls
from kvorum.client.wire.calls import reader
from kvorum.client.wire.retry import Cause, causes_of
from kvorum.schemas.health_issues import HealthIssue, check_cluster
from kvorum.schemas.member_status import MemberStatusItem, MemberStoreItem


class ClusterStatus(Struct, rename="camel", kw_only=True):
    """The fields of `GET /cluster/status` that the commands use."""

    leader_id: str
    node_id: str
    cluster_id: str
    cluster_uid: str = ""
    term: int
    is_joint: bool
    store: dict[str, Any]
    members: tuple[MemberStatusItem, ...]
    findings: tuple[HealthIssue, ...] = ()
    notices: tuple[HealthIssue, ...] = ()
    retention: tuple[RetainedPrefix, ...] = ()
    margin: int | None = None  # not reported by releases up to 0.7
    is_old: bool = False  # built by _status_of_old_node

    @property
    def leader(self) -> str:
        """The name of the cluster's leader, even if the node is cut off from it, or ""."""
        if self.leader_id or not self.own.is_cut_off:
            return self.leader_id
        leaders = (member.name or member.id for member in self.members if member.state == "leader")
        return next(leaders, "")

    @property
    def reserved_bytes(self) -> int:
        """The part of the store's size that retention budgets reserve.

        Release 0.11 does not report it, which leaves the budgets that the caller may see.
        """
        visible_bytes = sum(item.bytes_max for item in self.retention)
        return int(self.store.get("reservedBytes", visible_bytes))

    @property
    def knows_others(self) -> bool:
        """Whether the node can see other members. A quarantined one, or an old follower, cannot."""
        if self.is_old:
            return self.node_id == self.leader_id
        return bool(self.leader_id or not self.own.refusal)

    @property
    def own(self) -> MemberStatusItem:
        """The status of the node that responded."""
        name, why = self.node_id, "it is not a member of the cluster"
        outsider = MemberStatusItem(
            id="", name=name, address="", role="", answers=True, refusal=why
        )
        return next((member for member in self.members if member.name == name), outsider)


def status_call() -> Call[ClusterStatus | None]:
    """Build the `GET /cluster/status` request. It returns None if the node's release lacks it."""

    def on_error(error: ClientError) -> None:
        if error.status != 404:
            raise error

    read = reader(ClusterStatus)
    return Call("status", "GET", "/cluster/status", read, prefers_leader=False, on_error=on_error)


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
        run = partial(executor.run, timeout_s=timeout_s, router=executor.status_router(url))
        try:
            status = run(status_call()) or _status_of_old_node(run)
        except ClientError as error:
            if isinstance(error, NotSignedIn | PermissionDenied):
                auth_errors.append(error)
            reason, cause = error.reasons.get(url, error.detail), causes_of(error).get(url)
            return Endpoint(url, names.get(url, ""), None, reason, cause or Cause.OTHER)
        except (KeyError, ValueError) as error:
            return Endpoint(url, error=f"not a kvorum node: {error}")
        return Endpoint(url, status.node_id, status)

    endpoints = list(executor.query_each(query, executor.router.endpoints))
    if auth_errors and not any(endpoint.status for endpoint in endpoints):
        raise auth_errors[0]
    return endpoints


def _status_of_old_node(run: Callable[[Call[Any]], Any]) -> ClusterStatus:
    """Build the status of a node of release 0.2.0 or older from its state, members and metrics.

    The chart's hook needs the release of such a node, to reject a rolling upgrade from it.
    """
    from kvorum.cli.cluster.node_metrics import METRICS  # noqa: PLC0415  # not in kvorum-client

    node, membership, metrics = run(calls.node_status()), run(calls.members()), run(METRICS)
    info, members = node.info, []
    for listed in membership.members:
        member = MemberStatusItem(
            id=listed.id,
            name=listed.name,
            address=listed.address,
            role=listed.role,
            answers=listed.active is not False,
            lag=listed.lag,
        )
        if listed.name == info["nodeId"]:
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
