"""Sampling of a cluster's state from all endpoints, for `kvorum status` and `kvorum check`."""

from collections.abc import Iterable, Iterator, Mapping
from email.utils import parsedate_to_datetime
from time import time

from msgspec import Struct, to_builtins
from msgspec.structs import asdict
from prometheus_client.parser import text_string_to_metric_families

from kvorum.cli.members import ClusterStatus, status_call
from kvorum.client import Client, calls
from kvorum.client.errors import ClientError, NotSignedIn, PermissionDenied
from kvorum.client.model import Member, Members, NodeStatus
from kvorum.client.request import Call, Response
from kvorum.client.retry import Router
from kvorum.schemas.health_issues import LIMIT_KINDS, HealthIssue, Kind
from kvorum.schemas.member_status import MemberStatusItem

# --- Metrics ---------------------------------------------------------------------------------

FSYNC = "kvorum_wal_fsync_duration_seconds"
LOOP_LAG = "kvorum_event_loop_lag_seconds"


class Histogram(Struct, frozen=True):
    """A Prometheus histogram as (upper bound, cumulative count) pairs. The last bound is +Inf."""

    buckets: tuple[tuple[float, float], ...] = ()

    def since(self, before: "Histogram") -> "Histogram":
        earlier = dict(before.buckets)
        return Histogram(tuple((bound, n - earlier.get(bound, 0.0)) for bound, n in self.buckets))

    def quantile(self, q: float) -> float | None:
        """Return the upper bound of the bucket that contains a quantile, or None if empty.

        This never underestimates. It is infinite if the quantile is above all finite bounds.
        """
        total = self.buckets[-1][1] if self.buckets else 0.0
        if not total:
            return None
        return next(bound for bound, count in self.buckets if count >= q * total)


class Metrics(Struct, frozen=True):
    """A node's unlabelled metrics by name. ``now_s`` is the node's clock in Unix time."""

    values: Mapping[str, float] = {}
    histograms: Mapping[str, Histogram] = {}
    version: str = ""
    now_s: float = 0.0

    @property
    def uptime_s(self) -> float | None:
        started_s = self.values.get("process_start_time_seconds")
        return None if started_s is None else max(0.0, self.now_s - started_s)


def parse_metrics(response: Response) -> Metrics:
    """Parse a `GET /metrics` response. Raise ValueError if it is not in Prometheus format."""
    values: dict[str, float] = {}
    buckets: dict[str, list[tuple[float, float]]] = {}
    version = ""
    families = text_string_to_metric_families(response.body.decode())
    for name, labels, value, *_ in (sample for family in families for sample in family.samples):
        if name == "kvorum_build_info":
            version = labels.get("version", "")
        elif name.endswith("_bucket") and set(labels) == {"le"}:
            bound = float(labels["le"])
            buckets.setdefault(name.removesuffix("_bucket"), []).append((bound, value))
        elif not labels:
            values[name] = value
    histograms = {name: Histogram(tuple(sorted(each))) for name, each in buckets.items()}
    try:  # use the node's clock for its uptime, if the response has a Date
        now_s = parsedate_to_datetime(response.headers.get("date", "")).timestamp()
    except ValueError:
        now_s = time()
    return Metrics(values, histograms, version, now_s)


# --- Samples ---------------------------------------------------------------------------------


class Process(Struct, frozen=True):
    """The state of a node's process.

    ``mismatches`` counts state hash mismatches since all voters last agreed. For releases without
    ``/cluster/status``, it counts them since the process started.
    """

    release: str = ""
    uptime_s: float | None = None
    is_serving: bool = True
    refusal: str = ""  # why it is not serving, if reported
    mismatches: int = 0
    is_disk_stalled: bool = False


class NodeSample(NodeStatus, frozen=True):
    """The state of one node, or in ``error`` the reason why its endpoint did not respond.

    ``endpoint`` is "" for a member that was reported by another node. ``metrics`` is filled on
    request, and for releases without ``/cluster/status``. ``lag`` is the number of entries that
    were committed before the request but not yet applied by this node, or None if unknown.
    """

    members: Members | None = None
    metrics: Metrics = Metrics()
    process: Process = Process()
    former_name: str = ""  # its name in the previous sample
    security_warnings: tuple[str, ...] = ()
    reported: tuple[HealthIssue, ...] = ()  # the issues that only the nodes can see
    lag: int | None = None

    @property
    def name(self) -> str:
        return str(self.info.get("nodeId", self.former_name))

    def number(self, name: str) -> int:
        """Return an integer field of ``info``, or 0 if it is missing."""
        value = self.info.get(name, 0)
        return value if isinstance(value, int) else 0


class ClusterSample(Struct, frozen=True):
    """The state of all endpoints at about the same time, and of the members they reported."""

    nodes: tuple[NodeSample, ...]

    @property
    def reachable(self) -> tuple[NodeSample, ...]:
        return tuple(node for node in self.nodes if node.is_reachable)

    @property
    def leader(self) -> NodeSample | None:
        """The leader's sample. If several nodes claim to lead, the one with the highest term."""
        leaders = [node for node in self.nodes if node.is_leader]
        return max(leaders, key=lambda node: node.number("currentTerm"), default=None)

    @property
    def leader_id(self) -> str:
        """The leader's name according to the node with the highest term, or "" if unknown."""
        knowing = [node for node in self.reachable if node.leader_id]
        latest = max(knowing, key=lambda node: node.number("currentTerm"), default=None)
        return latest.leader_id if latest is not None else ""

    @property
    def view(self) -> NodeSample | None:
        """The sample with the most reliable member list: the leader's, or the most up to date."""
        leader = self.leader
        if leader is not None and leader.members is not None:
            return leader
        asked = (node for node in self.reachable if node.members is not None)
        return max(asked, key=lambda node: node.number("commitIndex"), default=None)

    @property
    def members(self) -> tuple[Member, ...]:
        view = self.view
        return view.members.members if view is not None and view.members is not None else ()


def take_sample(
    client: Client,
    timeout_s: float,
    before: ClusterSample | None = None,
    *,
    with_metrics: bool = False,
) -> ClusterSample:
    """Query all endpoints concurrently, with ``timeout_s`` per request.

    Each endpoint gets one status request. With ``with_metrics``, or if its release lacks that
    route, it gets three others. ``before`` supplies the names of endpoints that have stopped
    responding. Raises NotSignedIn or PermissionDenied if no endpoint responds and one gave that
    error.
    """
    auth_errors: list[ClientError] = []
    names = {node.endpoint: node.name for node in before.nodes} if before is not None else {}

    def silent(endpoint: str, why: str) -> NodeSample:
        return NodeSample(endpoint, error=why, former_name=names.get(endpoint, ""))

    def ask(endpoint: str) -> list[NodeSample]:
        router = client._shell.status_router(endpoint)
        try:
            if not with_metrics:
                status = client._shell.run(status_call(), timeout_s, router=router)
                if status is not None:
                    return samples_of(status, endpoint)
            return [_sample_with_metrics(client, timeout_s, router)]
        except ClientError as error:
            if isinstance(error, NotSignedIn | PermissionDenied):
                auth_errors.append(error)
            return [silent(endpoint, error.reasons.get(endpoint, error.detail))]
        except ValueError as error:
            return [silent(endpoint, f"not a kvorum node: {error}")]

    results = client._shell.each(ask, client._shell.router.endpoints)
    sample = ClusterSample(tuple(unique_samples(node for nodes in results for node in nodes)))
    if auth_errors and not sample.reachable:
        raise auth_errors[0]
    return sample


def _sample_with_metrics(client: Client, timeout_s: float, router: Router) -> NodeSample:
    status = client._shell.run(calls.node_status(), timeout_s, router=router)
    members = client._shell.run(calls.members(), timeout_s, router=router)
    call = Call("metrics", "GET", "/metrics", parse_metrics, prefers_leader=False)
    metrics = client._shell.run(call, timeout_s, router=router)
    process = Process(
        release=metrics.version,
        uptime_s=metrics.uptime_s,
        is_serving=metrics.values.get("kvorum_is_serving", 1.0) != 0.0,
        mismatches=int(metrics.values.get("kvorum_state_mismatches_total", 0)),
        is_disk_stalled=metrics.values.get("kvorum_is_disk_stalled", 0.0) != 0.0,
    )
    return NodeSample(**asdict(status), members=members, metrics=metrics, process=process)


def samples_of(status: ClusterStatus, endpoint: str) -> list[NodeSample]:
    """Convert a `GET /cluster/status` response to one sample per node that it has data on."""
    members = Members(
        cluster_id=status.cluster_id,
        index=0,
        is_joint=status.is_joint,
        members=tuple(_member(each, status.leader_id) for each in status.members),
        is_leader=status.is_leader,
        leader_id=status.leader_id,
    )
    found = []
    for each in status.members:
        is_self = each.name == status.node_id
        if each.term is None and each.refusal is None:
            continue
        info = {  # the fields of `GET /cluster/info`
            "nodeId": each.name,
            "clusterId": status.cluster_id,
            "clusterUid": status.cluster_uid,
            "role": each.state,
            "currentTerm": each.term,
            "commitIndex": each.commit_index,
            "lastApplied": each.last_applied,
            "lastIndex": each.last_index,
        }
        process = Process(
            release=each.release or "",
            uptime_s=None if each.up_ms is None else each.up_ms / 1000,
            is_serving=each.refusal is None,
            refusal=each.refusal or "",
            mismatches=each.mismatches or 0,
            is_disk_stalled=bool(each.is_disk_stalled),
        )
        sample = NodeSample(
            endpoint if is_self else "",
            is_leader=each.state == "leader",
            leader_id=status.leader_id,
            info=info,
            store=status.store if is_self else to_builtins(each.store) or {},
            members=members if is_self else None,
            process=process,
            security_warnings=status.security_warnings if is_self else (),
            reported=_reported(status) if is_self else (),
            lag=each.lag,
        )
        found.append(sample)
    if not any(each.name == status.node_id for each in status.members):
        info = {"nodeId": status.node_id, "clusterId": status.cluster_id, "role": "no member"}
        stopped = f"{status.node_id} stopped serving: "  # without a log, it knows no members
        reasons = [text for text in status.issues_of(Kind.NOT_SERVING) if text.startswith(stopped)]
        why = reasons[0].removeprefix(stopped) if reasons else "it is not a member of the cluster"
        process = Process(is_serving=False, refusal=why)
        found.append(NodeSample(endpoint, info=info, process=process))
    return found


def _reported(status: ClusterStatus) -> tuple[HealthIssue, ...]:
    kinds = (Kind.DUPLICATE, Kind.PLACEMENT, *LIMIT_KINDS)
    return tuple(HealthIssue(kind, text) for kind in kinds for text in status.issues_of(kind))


def _member(reported: MemberStatusItem, leader_id: str) -> Member:
    return Member(
        id=reported.id,
        name=reported.name,
        address=reported.address,
        role=reported.role,
        is_leader=bool(reported.name) and reported.name == leader_id,
        active=reported.answers,
        lag=reported.lag,
    )


def unique_samples(nodes: Iterable[NodeSample]) -> Iterator[NodeSample]:
    """Yield the samples of directly queried nodes, then one sample for each other member."""
    nodes = list(nodes)
    yield from (node for node in nodes if node.endpoint)
    known = {node.name for node in nodes if node.endpoint}
    for node in nodes:
        if node.name not in known:
            known.add(node.name)
            yield node
