"""The `kvorum status` command, which shows cluster health as a table or as JSON."""

import re
from argparse import Namespace
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from kvorum.cli.cluster_view import ClusterSample, NodeSample, take_sample
from kvorum.cli.console import Console, Exit
from kvorum.cli.output import InterruptibleEvent, columns, counted, json_block, printable
from kvorum.cli.session import with_client
from kvorum.client import Client
from kvorum.client.http import UNKNOWN_CA
from kvorum.client.model import Member
from kvorum.schemas import health_issues
from kvorum.schemas.health_issues import (
    LAG_MAX,
    Health,
    HealthIssue,
    Kind,
    MemberHealth,
    StoreUsage,
)
from kvorum.util.sizes import duration_text, size_text

if TYPE_CHECKING:
    from rich.console import RenderableType


# --- Matching members with endpoints ---------------------------------------------------------

UNKNOWN_NAME = "?"
"""The name shown for an endpoint whose node is unknown."""


class Row(Struct, frozen=True):
    """A row of the status table: a member, an endpoint, or both if they are the same node."""

    member: Member | None
    node: NodeSample | None
    lag: int | None

    @property
    def name(self) -> str:
        if self.node is not None and self.node.name:
            return self.node.name
        if self.member is not None:
            return self.member.name or self.member.id
        return UNKNOWN_NAME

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
    def seen(self) -> MemberHealth:
        """The row's name, health, role and lag, as input for the cluster health checks."""
        node, name, why = self.node, self.name, ""
        if node is not None and node.error:
            where = node.endpoint.removeprefix("http://")
            name = where if name == UNKNOWN_NAME else f"{name} ({where})"
            why = node.error.removeprefix("cannot be reached: ")
        elif node is not None:
            why = node.process.refusal
        is_voter = self.member is not None and self.member.role == "voter"
        mismatches = 0 if node is None else node.process.mismatches
        return MemberHealth(
            name=name,
            health=self.state,
            is_voter=is_voter,
            lag=self.lag,
            why=why,
            mismatches=mismatches,
        )


def rows_of(sample: ClusterSample) -> list[Row]:
    """Return a row for each member, with its endpoint, followed by the unmatched endpoints."""
    left = list(sample.nodes)
    committed = max((node.number("commitIndex") for node in sample.reachable), default=0)
    rows = []
    for member in sample.members:
        found = next((node for node in left if _is_sample_of(node, member, sample)), None)
        if found is not None:
            left.remove(found)
        rows.append(Row(member, found, _lag(member, found, committed)))
    rows = _merge_unreachable(rows, left)
    return [*rows, *(Row(None, node, _lag(None, node, committed)) for node in left)]


def _merge_unreachable(rows: list[Row], left: list[NodeSample]) -> list[Row]:
    """Merge the rows of an inactive member and an unreachable endpoint, if there is one of each.

    They are assumed to be the same node. The endpoint is removed from ``left``.
    """
    lost = [row for row in rows if row.node is None]
    silent = [node for node in left if node.error]
    if len(lost) != 1 or len(silent) != 1 or lost[0].member is None or lost[0].member.active:
        return rows
    left.remove(silent[0])
    found = Row(lost[0].member, silent[0], lost[0].lag)
    return [found if row is lost[0] else row for row in rows]


def _is_sample_of(node: NodeSample, member: Member, sample: ClusterSample) -> bool:
    """Return whether a node's status sample belongs to ``member``, by node name and cluster ID.

    Addresses cannot be compared: a sample has a REST address, and a member has a peer address.
    """
    view = sample.view
    if view is None or not node.name or node.name != member.name:
        return False
    return bool(node.error) or node.info.get("clusterId") == view.info.get("clusterId")


def _lag(member: Member | None, node: NodeSample | None, committed: int) -> int | None:
    """Return how many entries a node has yet to store or to apply, whichever is more.

    Nodes are sampled at slightly different times, and a busy cluster commits many entries in
    between. So indexes of different nodes are compared only if the node reports no lag itself.
    """
    behind = [] if member is None or member.lag is None else [member.lag]
    if node is not None and not node.error:
        compared = max(0, committed - node.number("lastApplied"))
        behind.append(compared if node.lag is None else node.lag)
    return max(behind, default=None)


_AMOUNT = re.compile(r"(?<= )\d[\d.]*(?=[ ,]|$)")


def alarms_of(sample: ClusterSample, rows: list[Row]) -> list[HealthIssue]:
    """Return the cluster's health issues, most severe first."""
    seen = [row.seen for row in rows]
    if not sample.reachable:
        if not all(node.error.startswith("cannot be reached") for node in sample.nodes):
            text = "no endpoint returned a status"
        elif any(node.error.startswith(UNKNOWN_CA) for node in sample.nodes):
            text = "no endpoint can be reached: pass their CA certificate with --cacert"
        else:
            text = "no endpoint can be reached: is a node running there?"
        return [HealthIssue(Kind.UNREACHABLE, text), *health_issues.check_members(seen)]
    stores = [
        StoreUsage(store.get("sizeBytes", 0), store.get("quotaBytes", 0), bool(store.get("isFull")))
        for store in (node.store for node in sample.reachable)
    ]
    releases = [node.process.release for node in sample.reachable if node.process.release]
    # Nodes report the same limit with slightly different numbers.
    reported = {
        (issue.kind, _AMOUNT.sub("", issue.text)): issue
        for node in sample.reachable
        for issue in node.reported
    }
    found = [
        *_check_cluster_ids(sample),
        *reported.values(),
        *health_issues.check_leadership(has_leader=bool(sample.leader_id)),
        *health_issues.check_releases(releases),
        *health_issues.check_stores(stores),
        *health_issues.check_members(seen),
        *health_issues.check_margin(seen),
    ]
    return health_issues.worst_first(found)


def _check_cluster_ids(sample: ClusterSample) -> Iterator[HealthIssue]:
    clusters = sorted({str(node.info.get("clusterId", "")) for node in sample.reachable})
    if len(clusters) == 1:  # A cluster that was created again has the ID of its predecessor.
        uids = {node.info.get("clusterUid") for node in sample.reachable}
        clusters = sorted(f"{clusters[0]}:{uid}" for uid in uids if uid)
    if len(clusters) > 1:
        message = f"the endpoints belong to several clusters: {', '.join(clusters)}"
        yield HealthIssue(Kind.SEVERAL_CLUSTERS, message)


def margin(rows: list[Row]) -> tuple[int, int]:
    """Return the number of voters and the number of healthy voters."""
    return health_issues.margin([row.seen for row in rows])


# --- The table -------------------------------------------------------------------------------

_HEADS = (
    *("NODE", "ROLE", "STATE", "TERM", "APPLIED", "LAG"),
    *("KEYS", "SIZE", "UP", "RELEASE", "ENDPOINT"),
)
_LESS = ("RELEASE", "UP", "SIZE", "KEYS", "TERM", "APPLIED", "LAG", "ROLE")
"""The columns to drop on a narrow terminal, in order."""
_BETWEEN = 2
_NUMBERS = frozenset({"TERM", "APPLIED", "LAG", "KEYS", "SIZE", "UP"})
_NONE = "-"
_STYLES: Mapping[Health, str] = {
    Health.OK: "green",
    Health.LAGGING: "yellow",
    Health.SILENT: "red",
    Health.DISK_STALLED: "red",
    Health.UNREACHABLE: "red",
    Health.NOT_SERVING: "bold red",
    Health.UNKNOWN: "dim",
}


class Overview(Struct, frozen=True):
    """A cluster sample with its table rows and alarms, ready to be rendered."""

    sample: ClusterSample
    rows: list[Row]
    alarms: list[HealthIssue]

    @classmethod
    def of(cls, sample: ClusterSample) -> "Overview":
        rows = rows_of(sample)
        return cls(sample, rows, alarms_of(sample, rows))


def headline(overview: Overview) -> str:
    sample = overview.sample
    if sample.view is None:
        return "no cluster"
    cluster = sample.view.info.get("clusterId", "")
    voters, healthy = margin(overview.rows)
    leader = f"leader {sample.leader_id}" if sample.leader_id else "no leader"
    term = f"term {sample.view.number('currentTerm')}"
    if any(row.state is Health.UNKNOWN for row in overview.rows):
        return f"cluster {cluster}: {leader}, {term}, {counted(voters, 'voter')}"
    if not sample.leader_id:
        return f"cluster {cluster}: {leader}, {term}; {healthy} of {voters} voters responding"
    spare = max(0, healthy - (voters // 2 + 1))
    health = f"{healthy} of {voters} voters healthy, {spare} may fail"
    if spare and any(alarm.kind is Kind.PLACEMENT for alarm in overview.alarms):
        health += ", but several can fail together"
    return f"cluster {cluster}: {leader}, {term}; {health}"


def store_line(sample: ClusterSample) -> str:
    store = sample.view.store if sample.view is not None else {}
    if not store:
        return ""
    quota = store.get("quotaBytes", 0)
    of_quota = f" of {size_text(quota)}" if quota else ""
    oldest = store.get("compactedRevision", 0)
    history = f"history from revision {oldest}" if oldest else "all history kept"
    return (
        f"store: {counted(store.get('keys', 0), 'key')}, {size_text(store.get('sizeBytes', 0))}"
        f"{of_quota}; revision {store.get('revision', 0)}, {history}; "
        f"{counted(store.get('leases', 0), 'lease')}, "
        f"{counted(store.get('watchers', 0), 'watch', 'watches')} on this node"
        + (f"; format level {store['formatLevel']}" if "formatLevel" in store else "")
    )


def notes(overview: Overview) -> list[str]:
    """Return the notes shown with the status table, such as a membership change in progress."""
    sample = overview.sample
    if sample.view is None:
        return []
    found = []
    if sample.view.members is not None and sample.view.members.is_joint:
        found.append("a membership change is in progress")
    store = sample.view.store
    if store.get("formatLevel", 0) < store.get("formatLevelMax", 0):
        found.append(
            f"format level {store['formatLevelMax']} takes effect once all members are connected "
            "and run a release that supports it; until then the upgrade can be rolled back"
        )
    if sample.leader is None and sample.leader_id:
        found.append(
            f"the leader, {sample.leader_id}, was not queried, and only it knows the state of all "
            "members; list all nodes in --endpoint"
        )
    if margin(overview.rows)[0] == 1:
        found.append("with a single voter, data is not replicated and is lost if its disk fails")
    found += dict.fromkeys(text for node in sample.reachable for text in node.security_warnings)
    return found


def cells(row: Row) -> tuple[str, ...]:
    node = row.node if row.node is not None and not row.node.error else None
    uptime_s = None if row.node is None else row.node.process.uptime_s
    return (
        row.name,
        _role(row),
        row.state.value,
        str(node.number("currentTerm")) if node else _NONE,
        str(node.number("lastApplied")) if node else _NONE,
        _NONE if row.lag is None else str(row.lag),
        str(node.store.get("keys", _NONE)) if node else _NONE,
        size_text(node.store["sizeBytes"]) if node and "sizeBytes" in node.store else _NONE,
        _NONE if uptime_s is None else duration_text(uptime_s),
        (node.process.release if node else "") or _NONE,
        (row.node.endpoint.removeprefix("http://") if row.node else "") or _NONE,
    )


def _role(row: Row) -> str:
    role = str(row.node.info.get("role", "")) if row.node is not None else ""
    if row.member is None:
        return role or _NONE
    if row.member.role != "voter":
        return row.member.role
    return role or ("leader" if row.member.is_leader else "voter")


# --- Output formats --------------------------------------------------------------------------


def plain(overview: Overview) -> str:
    table = columns([_HEADS, *(cells(row) for row in overview.rows)]) if overview.rows else []
    parts = [headline(overview), store_line(overview.sample), "", *table, "", *_notes(overview)]
    return "\n".join(parts).rstrip()


def _notes(overview: Overview) -> list[str]:
    return [
        *(f"ALARM {printable(alarm.text)}" for alarm in overview.alarms),
        *(f"note: {printable(note)}" for note in notes(overview)),
    ]


def fields(overview: Overview) -> dict[str, object]:
    sample, (voters, healthy) = overview.sample, margin(overview.rows)
    view = sample.view
    return {
        "clusterId": view.info.get("clusterId", "") if view is not None else "",
        "clusterUid": view.info.get("clusterUid", "") if view is not None else "",
        "leaderId": sample.leader_id,
        "voters": voters,
        "votersWell": healthy,
        "store": view.store if view is not None else {},
        "nodes": [_row_fields(row) for row in overview.rows],
        "alarms": [
            {"kind": one.kind, "text": one.text, "severity": one.severity, "runbook": one.runbook}
            for one in overview.alarms
        ],
        "notes": notes(overview),
    }


def _row_fields(row: Row) -> dict[str, object]:
    node, member = row.node, row.member
    payload: dict[str, object] = {
        "name": row.name,
        "member": member.id if member is not None else None,
        "role": _role(row),
        "state": row.state,
        "lag": row.lag,
        "endpoint": (node.endpoint or None) if node is not None else None,
    }
    if node is None or node.error:
        return payload | ({"error": node.error} if node is not None else {})
    return payload | {
        "term": node.number("currentTerm"),
        "commitIndex": node.number("commitIndex"),
        "lastApplied": node.number("lastApplied"),
        "lastIndex": node.number("lastIndex"),
        "store": node.store,
        "version": node.process.release,
        "uptimeSeconds": node.process.uptime_s,
    }


def _fitting(table: Sequence[Sequence[str]], width: int) -> list[int]:
    """Return the indexes of the columns that fit. Name, state and endpoint are always kept."""
    wide = [max(map(len, column)) + _BETWEEN for column in zip(*table, strict=True)]
    shown = list(range(len(wide)))
    for name in _LESS:
        if sum(wide[column] for column in shown) - _BETWEEN <= width:
            break
        shown.remove(_HEADS.index(name))
    return shown


def rich_overview(overview: Overview, width: int = 1 << 16) -> "RenderableType":
    """Render the status in color for a live terminal display of the given width."""
    from rich.console import Group  # noqa: PLC0415  # slow to import
    from rich.table import Table  # noqa: PLC0415
    from rich.text import Text  # noqa: PLC0415

    table = Table(box=None, pad_edge=False, header_style="bold")
    rows = [[printable(cell) for cell in cells(row)] for row in overview.rows]
    shown = _fitting([_HEADS, *rows], width)
    for name in (_HEADS[column] for column in shown):
        table.add_column(name, justify="right" if name in _NUMBERS else "left", no_wrap=True)
    for row, found in zip(overview.rows, rows, strict=True):
        texts = [Text(cell) for cell in found]
        texts[2].stylize(_STYLES[row.state])
        if texts[1].plain == "leader":
            texts[1].stylize("bold")
        table.add_row(*(texts[column] for column in shown))
    remarks = [
        Text(line, "bold red" if line.startswith("ALARM") else "yellow")
        for line in _notes(overview)
    ]
    head = Text(headline(overview), "bold")
    store = Text(store_line(overview.sample))
    return Group(head, store, Text(), table, Text(), *remarks)


# --- The command -----------------------------------------------------------------------------

_TIMEOUT_S = 2.0
"""The default timeout of each request to an endpoint."""
_UNAVAILABLE = frozenset({Kind.NO_LEADER, Kind.UNREACHABLE})


@with_client
def run_status(client: Client, arguments: Namespace, console: Console) -> int:
    timeout_s = arguments.timeout or _TIMEOUT_S
    if console.stdout.isatty() and not arguments.once and arguments.output in (None, "table"):
        return _follow(client, timeout_s, arguments.interval, console)
    overview = Overview.of(take_sample(client, timeout_s))
    console.say(json_block(fields(overview)) if arguments.output == "json" else plain(overview))
    return exit_of(overview)


def exit_of(overview: Overview) -> Exit:
    """Return exit code 0 without alarms, 5 if the cluster is unavailable, and otherwise 4."""
    is_served = bool(overview.sample.leader_id)
    if not is_served and any(alarm.kind in _UNAVAILABLE for alarm in overview.alarms):
        return Exit.UNAVAILABLE
    return Exit.CONFLICT if overview.alarms else Exit.DONE


def _follow(client: Client, timeout_s: float, interval_s: float, console: Console) -> int:
    """Refresh the table until Ctrl-C, and return the exit code for the last sample."""
    from rich.console import Console as RichConsole  # noqa: PLC0415  # slow to import
    from rich.live import Live  # noqa: PLC0415

    pause = InterruptibleEvent()
    overview = Overview.of(take_sample(client, timeout_s))
    terminal = RichConsole(file=console.stdout)
    first = rich_overview(overview, terminal.width)
    try:
        with Live(first, console=terminal, auto_refresh=False) as live:
            while True:
                live.update(rich_overview(overview, terminal.width), refresh=True)
                pause.wait(interval_s)
                overview = Overview.of(take_sample(client, timeout_s, overview.sample))
    except KeyboardInterrupt:
        return exit_of(overview)
