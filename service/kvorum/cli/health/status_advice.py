"""Members and endpoints matched with each other, and what follows from one look at a cluster."""

from collections.abc import Iterator

from msgspec import Struct

from kvorum import health_issues
from kvorum.cli.health.cluster_view import ClusterSample, NodeSample
from kvorum.client.http import UNKNOWN_AUTHORITY
from kvorum.client.model import Member
from kvorum.health_issues import LAG_MAX, Finding, Fullness, Health, Kind, Seen

NOBODY = "?"
"""The name of an endpoint of which nothing is known."""


class Row(Struct, frozen=True):
    """A member, an endpoint, or, if the two were found to be one, both."""

    member: Member | None
    node: NodeSample | None
    lag: int | None

    @property
    def name(self) -> str:
        if self.node is not None and self.node.name:
            return self.node.name
        if self.member is not None:
            return self.member.name or self.member.id
        return NOBODY

    @property
    def state(self) -> Health:
        node, member = self.node, self.member
        if node is not None and node.error:
            return Health.UNREACHABLE
        if node is not None and not node.process.is_serving:
            return Health.NOT_SERVING
        if member is not None and member.active is False:
            return Health.SILENT
        if node is not None and node.process.is_disk_stalled:
            return Health.DISK_STALLED
        if self.lag is not None and self.lag > LAG_MAX:
            return Health.LAGGING
        is_known = node is not None or (member is not None and member.active)
        return Health.OK if is_known else Health.UNKNOWN

    @property
    def seen(self) -> Seen:
        """As findings are judged by it."""
        node, name, why = self.node, self.name, ""
        if node is not None and node.error:
            where = node.endpoint.removeprefix("http://")
            name = where if name == NOBODY else f"{name} ({where})"
            why = node.error.removeprefix("cannot be reached: ")
        elif node is not None:
            why = node.process.refusal
        return Seen(
            name=name,
            health=self.state,
            is_voter=self.member is not None and self.member.role == "voter",
            lag=self.lag,
            why=why,
            mismatches=0 if node is None else node.process.mismatches,
        )


def rows_of(sample: ClusterSample) -> list[Row]:
    """Members in their order, each with its endpoint; then endpoints of nobody known."""
    left = list(sample.nodes)
    committed = max((node.number("commitIndex") for node in sample.reachable), default=0)
    rows = []
    for member in sample.members:
        found = next((node for node in left if _is_one(node, member, sample)), None)
        if found is not None:
            left.remove(found)
        rows.append(Row(member, found, _lag(member, found, committed)))
    rows = _with_the_lost(rows, left)
    return [*rows, *(Row(None, node, _lag(None, node, committed)) for node in left)]


def _with_the_lost(rows: list[Row], left: list[NodeSample]) -> list[Row]:
    """One member without an endpoint, and one endpoint that is silent: they are the same."""
    lost = [row for row in rows if row.node is None]
    silent = [node for node in left if node.error]
    if len(lost) != 1 or len(silent) != 1 or lost[0].member is None or lost[0].member.active:
        return rows
    left.remove(silent[0])
    found = Row(lost[0].member, silent[0], lost[0].lag)
    return [found if row is lost[0] else row for row in rows]


def _is_one(node: NodeSample, member: Member, sample: ClusterSample) -> bool:
    """By the name: an id says where other nodes reach it, an endpoint where clients do."""
    view = sample.view
    if view is None or not node.name or node.name != member.name:
        return False
    return bool(node.error) or node.info.get("clusterId") == view.info.get("clusterId")


def _lag(member: Member | None, node: NodeSample | None, committed: int) -> int | None:
    """Entries that it has yet to store or, if that is more, to apply.

    Nodes tell of different moments, between which busy clusters commit many entries. So what one
    has applied is held against what others have committed only if there is no better figure.
    """
    behind = [] if member is None or member.lag is None else [member.lag]
    if node is not None and not node.error:
        compared = max(0, committed - node.number("lastApplied"))
        behind.append(compared if node.lag is None else node.lag)
    return max(behind, default=None)


def alarms_of(sample: ClusterSample, rows: list[Row]) -> list[Finding]:
    """The worst first."""
    seen = [row.seen for row in rows]
    if not sample.reachable:
        is_unknown = any(node.error == UNKNOWN_AUTHORITY for node in sample.nodes)
        advice = "name their authority with --cacert" if is_unknown else "is a node running there?"
        is_nobody = all(node.error.startswith("cannot be reached") for node in sample.nodes)
        nobody = f"no endpoint can be reached: {advice}" if is_nobody else "no endpoint serves us"
        return [Finding(Kind.UNREACHABLE, nobody), *health_issues.of_members(seen)]
    stores = [
        Fullness(
            node.store.get("sizeBytes", 0),
            node.store.get("quotaBytes", 0),
            bool(node.store.get("isFull")),
        )
        for node in sample.reachable
    ]
    releases = [node.process.release for node in sample.reachable if node.process.release]
    found = [
        *_of_clusters(sample),
        *health_issues.of_leadership(has_leader=bool(sample.leader_id)),
        *health_issues.of_releases(releases),
        *health_issues.of_stores(stores),
        *health_issues.of_members(seen),
        *health_issues.of_margin(seen),
    ]
    return health_issues.worst_first(found)


def _of_clusters(sample: ClusterSample) -> Iterator[Finding]:
    clusters = sorted({str(node.info.get("clusterId", "")) for node in sample.reachable})
    if len(clusters) > 1:
        told = f"the endpoints belong to several clusters: {', '.join(clusters)}"
        yield Finding(Kind.SEVERAL_CLUSTERS, told)


def margin(rows: list[Row]) -> tuple[int, int]:
    """How many voters there are, and how many of them are well."""
    return health_issues.margin([row.seen for row in rows])
