"""The `kvorum status` command, which shows cluster health as a table or as JSON.

The nodes find the health issues. This command shows those of the best-informed node, adds what
each other endpoint reports about itself, and adds what only a client can see: endpoints that
return no status, or that belong to another cluster.
"""

from collections.abc import Iterator, Sequence
from textwrap import wrap

from msgspec import Struct, to_builtins
from msgspec.structs import replace

from kvorum.cli.cluster.live import BOLD, PLAIN, RED, YELLOW, Line, show_live
from kvorum.cli.cluster.view import ClusterStatus, Endpoint, take_sample
from kvorum.cli.errors import endpoint_failure
from kvorum.cli.mirrors.listing import status_notes
from kvorum.cli.output import Result, columns, counted, printable, start_text
from kvorum.cli.parsers.cluster import StatusArguments
from kvorum.cli.parsers.common import CommandArguments
from kvorum.cli.session import with_client
from kvorum.cli.stdio import Console, Exit
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.retry import Cause
from kvorum.schemas.health_issues import (
    HEALTHY,
    Health,
    HealthIssue,
    IssueKind,
    check_members,
    health_of,
    worst_first,
)
from kvorum.schemas.member_status import MemberStatusItem
from kvorum.util.sizes import duration_text, size_text
from kvorum.util.text import takes_escapes

# --- Matching members with endpoints ---------------------------------------------------------


class Row(Struct, frozen=True):
    """A row of the status table: a member, an endpoint, or both if they are the same node.

    ``report`` is the best description of the node, which is its own if it was queried.
    """

    state: Health
    member: MemberStatusItem | None
    endpoint: Endpoint | None
    report: MemberStatusItem | None

    @property
    def status(self) -> ClusterStatus | None:
        return self.endpoint.status if self.endpoint else None

    @property
    def name(self) -> str:
        if self.report is not None:
            return self.report.name or self.report.id
        return self.endpoint.name if self.endpoint and self.endpoint.name else "?"


def _best_informed(endpoints: Sequence[Endpoint]) -> ClusterStatus | None:
    """Return the status of the newest leader, or else of the node that knows the most."""

    def rank(status: ClusterStatus) -> tuple[int, ...]:
        own, has_leader = status.own, bool(status.leader_id)
        return (
            not own.refusal,
            has_leader,
            status.term,
            own.state == "leader",
            own.commit_index or 0,
        )

    statuses = (endpoint.status for endpoint in endpoints if endpoint.status)
    return max(statuses, key=rank, default=None)


def rows_of(endpoints: Sequence[Endpoint], view: ClusterStatus | None) -> list[Row]:
    """Return a row for each member of ``view``, followed by the unmatched endpoints.

    They are matched by name, because a member has a peer address and an endpoint a REST address.
    If one member is down and one unknown endpoint fails, they are assumed to be the same node.
    If there are more, they cannot be paired, and the endpoints get no rows of their own.
    """
    left, matched = list(endpoints), dict[str, Endpoint]()
    members = view.members if view else ()
    for endpoint in endpoints:
        is_ours = endpoint.status is None or (
            view and view.cluster_id == endpoint.status.cluster_id
        )
        found = [
            member
            for member in members
            if endpoint.name and member.name == endpoint.name and is_ours
        ]
        if found and found[0].id not in matched:
            matched[found[0].id] = left.pop(left.index(endpoint))
    down = [member for member in members if member.id not in matched and not member.answers]
    failed = [endpoint for endpoint in left if endpoint.status is None]
    if len(down) == len(failed) == 1:
        matched[down[0].id] = failed[0]
    if down:
        left = [endpoint for endpoint in left if endpoint not in failed]
    knows_others = view is not None and view.knows_others
    rows = [_row(member, matched.get(member.id), knows_others=knows_others) for member in members]
    return [*rows, *(_row(None, endpoint) for endpoint in left)]


def _row(
    member: MemberStatusItem | None, endpoint: Endpoint | None, *, knows_others: bool = True
) -> Row:
    if endpoint is None:
        assert member is not None
        state = health_of(member) if knows_others or member.refusal else Health.UNKNOWN
        return Row(state, member, None, member)
    if endpoint.status is None:
        return Row(_state_of_failed(endpoint), member, endpoint, member)
    own = endpoint.status.own
    if member is not None and not own.refusal and (member.is_cut_off or not member.answers):
        return Row(health_of(member), member, endpoint, own)
    return Row(health_of(own), member, endpoint, own)


def _state_of_failed(endpoint: Endpoint) -> Health:
    return Health.NOT_SERVING if endpoint.cause is Cause.BUSY else Health.UNREACHABLE


# --- Health issues ---------------------------------------------------------------------------


def _reported(rows: Sequence[Row], view: ClusterStatus) -> list[HealthIssue]:
    """Return the issues of ``view``, corrected by what the queried nodes report about themselves.

    A node that is quarantined, removed or cut off may know what the others do not.
    """
    found = [*view.findings, *_recovery_from_others(rows, view)]
    for row in rows:
        status = row.status
        if status is None or status is view:
            continue
        own = [
            issue
            for issue in status.findings
            if issue.member == status.node_id or issue.kind == IssueKind.LOST_WRITES
        ]
        replaced = {(issue.kind, issue.member) for issue in own}
        found = [issue for issue in found if (issue.kind, issue.member) not in replaced] + own
    silent = {row.name for row in rows if row.state is Health.SILENT}
    found = [issue for issue in found if issue.kind != IssueKind.SILENT or issue.member in silent]
    known = {(issue.kind, issue.member) for issue in found}
    queried = [row.report for row in rows if row.report and row.status]
    return found + [
        issue for issue in check_members(queried) if (issue.kind, issue.member) not in known
    ]


def _recovery_from_others(rows: Sequence[Row], view: ClusterStatus) -> list[HealthIssue]:
    """Return another node's advice for the cluster, if ``view`` has neither that nor a leader.

    The node of ``view`` may run on a copy, and count the voters of an old membership.
    """

    def advice_of(status: ClusterStatus) -> list[HealthIssue]:
        issues = (issue for issue in status.findings if issue.kind == IssueKind.NEEDS_RECOVERY)
        return [issue for issue in issues if not issue.member]

    if view.leader or advice_of(view):
        return []
    return next(filter(None, (advice_of(row.status) for row in rows if row.status)), [])


def _check_endpoints(endpoints: Sequence[Endpoint], rows: Sequence[Row]) -> Iterator[HealthIssue]:
    """Report the endpoints that returned no status, and those of different clusters."""
    statuses = [endpoint.status for endpoint in endpoints if endpoint.status]
    causes = {endpoint.cause for endpoint in endpoints}
    if not statuses:
        text = "no endpoint returned a status"
        if Cause.UNKNOWN_CA in causes:
            text = "no endpoint can be reached: pass their CA certificate with --cacert"
        elif causes == {Cause.UNREACHABLE}:
            text = "no endpoint can be reached: is a node running there?"
        yield HealthIssue(IssueKind.UNREACHABLE, text)
    clusters = sorted({status.cluster_id for status in statuses})
    if len(clusters) == 1:  # A cluster that was created again has the ID of its predecessor.
        uids = {status.cluster_uid for status in statuses}
        clusters = sorted(f"{clusters[0]}:{uid}" for uid in uids if uid)
    if len(clusters) > 1:
        text = f"the endpoints belong to several clusters: {', '.join(clusters)}"
        yield HealthIssue(IssueKind.SEVERAL_CLUSTERS, text)
    names = {row.endpoint.url: row.name for row in rows if row.endpoint and row.member}
    for endpoint in endpoints:
        if endpoint.status is None:
            where, name = (
                endpoint.url.removeprefix("http://"),
                names.get(endpoint.url, endpoint.name),
            )
            where = f"{name} ({where})" if name else where
            is_running = _state_of_failed(endpoint) is Health.NOT_SERVING
            kind = IssueKind.NOT_SERVING if is_running else IssueKind.UNREACHABLE
            yield HealthIssue(kind, endpoint_failure(where, endpoint.error, endpoint.cause))


class Overview(Struct, frozen=True):
    """What is shown. ``view`` is None if no endpoint returned a status."""

    view: ClusterStatus | None
    rows: list[Row]
    issues: list[HealthIssue]
    notes: list[str]

    @classmethod
    def of(cls, endpoints: Sequence[Endpoint]) -> Overview:
        view = _best_informed(endpoints)
        rows = rows_of(endpoints, view)
        found = [*_check_endpoints(endpoints, rows), *(_reported(rows, view) if view else ())]
        issues = worst_first(issue for issue in found if issue.kind != IssueKind.OPEN_PEERS)
        # An open peer port is shown as a note, which does not change the exit code.
        warnings = [issue.text for issue in found if issue.kind == IssueKind.OPEN_PEERS]
        return cls(view, rows, issues, [*(_notes(view, rows) if view else ()), *warnings])

    @property
    def voters(self) -> tuple[int, int]:
        """The number of voters, and how many of them are healthy."""
        states = [row.state for row in self.rows if row.member and row.member.role == "voter"]
        return len(states), sum(state in HEALTHY for state in states)

    @property
    def margin(self) -> int:
        """How many voters may fail: what the node reports, unless the table shows fewer."""
        if self.view is None or not self.view.leader:
            return 0
        states = [row.state for row in self.rows if row.member and row.member.role == "voter"]
        spare = sum(state in (*HEALTHY, Health.CUT_OFF) for state in states) - (
            len(states) // 2 + 1
        )
        return max(0, min(spare, self.view.margin))


def _folder_history_notes(view: ClusterStatus) -> Iterator[str]:
    count, count_max = view.store.get("folderHistories", 0), view.store.get("folderHistoriesMax", 0)
    if count_max and count >= count_max and not view.store.get("spareFolderHistories"):
        yield (
            f"{count} folders have their own history, which is the limit. Further folders have "
            "only the shared history, so other writers can end their undo. Group keys under fewer "
            "top-level folders, or use `kvorum retention set`"
        )


def _notes(view: ClusterStatus, rows: Sequence[Row]) -> Iterator[str]:
    yield from _folder_history_notes(view)
    if not view.members or any(row.state is Health.UNKNOWN for row in rows):
        yield f"{view.node_id} does not know the state of all members; list them in --endpoint"
    if view.is_joint:
        yield "a membership change is in progress"
    if view.store.get("formatLevel", 0) < view.store.get("formatLevelMax", 0) and view.leader_id:
        yield (
            f"the cluster uses format level {view.store['formatLevel']}; the features of level "
            f"{view.store['formatLevelMax']} become available once all members are connected and "
            "run a release that supports it, and older releases can then no longer open the data"
        )
    if sum(member.role == "voter" for member in view.members) == 1:
        yield "with a single voter, data is not replicated and is lost if its disk fails"
    # A voter that an unfinished restore has switched is in another cluster, which ``view`` lacks.
    others = (notice for row in rows if row.status for notice in row.status.notices)
    restores = (notice for notice in others if notice.kind == IssueKind.RESTORED)
    yield from dict.fromkeys(notice.text for notice in (*view.notices, *restores))


# --- The table -------------------------------------------------------------------------------

_HEADS = (
    "NODE",
    "ROLE",
    "STATE",
    "TERM",
    "APPLIED",
    "LAG",
    "KEYS",
    "SIZE",
    "UP",
    "RELEASE",
    "ENDPOINT",
)
_LESS = ("RELEASE", "UP", "SIZE", "KEYS", "TERM", "APPLIED", "LAG", "ROLE")
"""The columns to drop on a narrow terminal, in order."""
_BETWEEN = 2
_QUOTAS_SHOWN = 10
_NONE = "-"
_NO_REPORT = MemberStatusItem(id="", name="", address="", role="", answers=False)
_STYLES = {Health.OK: PLAIN, Health.UNKNOWN: PLAIN, Health.LAGGING: YELLOW}
"""Rows in any other state are red."""


def headline(overview: Overview) -> str:
    view, (voters, healthy) = overview.view, overview.voters
    if view is None:
        is_running = any(row.state is Health.NOT_SERVING for row in overview.rows)
        return "the cluster is not serving" if is_running else "no cluster"
    without_leader = "no leader" if view.knows_others else "leader unknown"
    leader = f"leader {view.leader}" if view.leader else without_leader
    start = f"cluster {view.cluster_id}: {leader}, term {view.term}"
    if any(row.state is Health.UNKNOWN for row in overview.rows):
        return f"{start}, {counted(voters, 'voter')}"
    health = f"{healthy} of {voters} voters healthy"
    if view.leader:
        health += f", {overview.margin} may fail"
        if overview.margin and any(issue.kind == IssueKind.PLACEMENT for issue in overview.issues):
            health += ", but several can fail together"
    return f"{start}; {health}" if voters else start


def store_line(overview: Overview) -> str:
    view = overview.view
    if view is None or not (view.members and view.store):
        return ""
    store = view.store
    size = size_text(store.get("sizeBytes", 0) - view.reserved_bytes)
    if view.reserved_bytes:
        size += f", plus {size_text(view.reserved_bytes)} reserved by retention budgets"
    quota = store.get("quotaBytes", 0)
    of_quota = f" of {size_text(quota)}" if quota else ""
    if quota and view.reserved_bytes:
        of_quota = f",{of_quota}"
    oldest = store.get("compactedRevision", 0)
    history = f"shared history from revision {oldest}" if oldest else "all history kept"
    return (
        f"store: {counted(store.get('keys', 0), 'key')}, {size}{of_quota}; "
        f"revision {store.get('revision', 0)}, {history}; "
        f"{counted(store.get('leases', 0), 'lease')}, "
        f"{counted(store.get('watchers', 0), 'watch', 'watches')} on this node"
    )


def retention_lines(overview: Overview) -> list[str]:
    """Return a line with the start and the size of each retained history."""
    return [
        f"history of {printable(item.prefix)}: since {start_text(item)}, "
        f"{size_text(item.size_bytes)} of {size_text(item.bytes_max)}"
        for item in (overview.view.retention if overview.view else ())
    ]


def quota_lines(overview: Overview) -> list[str]:
    """Return a line with both uses of each of the fullest quotas."""
    quotas = sorted(
        overview.view.quotas if overview.view else (),
        key=lambda item: -max(item.size_bytes, item.lock_bytes or 0) / item.bytes_max,
    )
    lines = [
        f"quota of {printable(item.prefix)}: {size_text(item.bytes_max)}; "
        f"keys use {size_text(item.size_bytes)}"
        + ("" if item.lock_bytes is None else f", locks use {size_text(item.lock_bytes)}")
        for item in quotas[:_QUOTAS_SHOWN]
    ]
    if more := len(quotas[_QUOTAS_SHOWN:]):
        lines.append(f"`kvorum quota list` shows {counted(more, 'more quota')}")
    return lines


def cells(row: Row) -> tuple[str, ...]:
    report = row.report or _NO_REPORT
    values = (
        *(row.name, _role(row), row.state.value, report.term, report.last_applied, report.lag),
        report.store and report.store.keys,
        report.store and size_text(report.store.size_bytes - report.store.reserved_bytes),
        None if report.up_ms is None else duration_text(report.up_ms / 1000),
        report.release,
        row.endpoint and row.endpoint.url.removeprefix("http://"),
    )
    return tuple(_NONE if value is None else str(value) for value in values)


def _role(row: Row) -> str:
    if row.member and row.member.role != "voter":
        return row.member.role
    if row.report and row.report.state != "unknown":
        return row.report.state
    return "voter" if row.member else "no member" if row.report else _NONE


# --- Output formats --------------------------------------------------------------------------


def plain(overview: Overview) -> str:
    table = columns([_HEADS, *(cells(row) for row in overview.rows)])
    remarks = [text for _, text in _remarks(overview)]
    head = [headline(overview), store_line(overview)]
    head += [*quota_lines(overview), *retention_lines(overview)]
    return "\n".join([*head, "", *table, "", *remarks]).rstrip()


def _remarks(overview: Overview) -> list[Line]:
    """Return the lines below the table, each with its style on a terminal."""
    return [
        *((RED, f"ISSUE {printable(issue.text)}") for issue in overview.issues),
        *((YELLOW, f"note: {printable(note)}") for note in overview.notes),
    ]


def fields(overview: Overview) -> dict[str, object]:
    view, (voters, healthy) = overview.view, overview.voters
    return {
        "clusterId": view.cluster_id if view else "",
        "clusterUid": view.cluster_uid if view else "",
        "leaderId": view.leader if view else "",
        "voters": voters,
        "votersWell": healthy,
        "margin": overview.margin,
        "store": view.store if view else {},
        "quotas": view.quotas if view else (),
        "retention": view.retention if view else (),
        "nodes": [_row_fields(row) for row in overview.rows],
        "alarms": [
            {
                "kind": issue.kind,
                "text": issue.text,
                "severity": issue.severity,
                "runbook": issue.runbook,
            }
            for issue in overview.issues
        ],
        "notes": overview.notes,
    }


def _row_fields(row: Row) -> dict[str, object]:
    endpoint, status, report = row.endpoint, row.status, row.report or _NO_REPORT
    payload: dict[str, object] = {
        "name": row.name,
        "member": row.member and row.member.id,
        "role": _role(row),
        "state": row.state,
        "lag": report.lag,
        "endpoint": endpoint and endpoint.url,
    }
    if endpoint and not status:
        return payload | {"error": endpoint.error}
    if report.term is None and report.refusal is None:
        return payload
    return payload | {
        "term": report.term or 0,
        "commitIndex": report.commit_index or 0,
        "lastApplied": report.last_applied or 0,
        "lastIndex": report.last_index or 0,
        "store": status.store if status else to_builtins(report.store) or {},
        "version": report.release or "",
        "uptimeSeconds": None if report.up_ms is None else report.up_ms / 1000,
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


def screen(overview: Overview, width: int) -> Iterator[Line]:
    """Render the status in color for a terminal of the given width."""
    body = (cells(row) for row in overview.rows)
    table = [_HEADS, *([printable(cell) for cell in row] for row in body)]
    shown = _fitting(table, width)
    styles = [BOLD, *(_STYLES.get(row.state, RED) for row in overview.rows)]
    rows = zip(styles, columns([row[at] for at in shown] for row in table), strict=True)
    head = (BOLD, printable(headline(overview))), (PLAIN, store_line(overview))
    # These come last, because 64 of them would push the issues off the screen.
    retained = ((PLAIN, line) for line in (*quota_lines(overview), *retention_lines(overview)))
    for style, text in (*head, (PLAIN, ""), *rows, (PLAIN, ""), *_remarks(overview), *retained):
        lines = wrap(text, width, subsequent_indent="  ", break_on_hyphens=False)
        yield from ((style, line) for line in lines or [""])


# --- The command -----------------------------------------------------------------------------

_TIMEOUT_S = 2.0
"""The default timeout of each request to an endpoint."""


@with_client
def run_status(client: ToolClient, arguments: StatusArguments, console: Console) -> Result | int:
    timeout_s = arguments.connection.timeout_s or _TIMEOUT_S
    if takes_escapes(console.stdout) and not arguments.once and arguments.output in (None, "table"):
        return _show_live(client, timeout_s, arguments, console)
    overview = _with_mirrors(client, Overview.of(take_sample(client, timeout_s, {})), arguments)
    return Result(fields(overview), plain(overview), code=exit_of(overview))


def _with_mirrors(client: ToolClient, overview: Overview, arguments: CommandArguments) -> Overview:
    """Add the notes on applications that lack their settings, which only a leader can confirm."""
    if overview.view is None or not overview.view.leader:
        return overview
    return replace(overview, notes=[*overview.notes, *status_notes(client, arguments.invocation)])


def exit_of(overview: Overview) -> Exit:
    """Return exit code 0 without health issues, 5 without a leader, and otherwise 4."""
    if overview.view is None or not overview.view.leader:
        return Exit.UNAVAILABLE
    return Exit.CONFLICT if overview.issues else Exit.DONE


def _show_live(
    client: ToolClient, timeout_s: float, arguments: StatusArguments, console: Console
) -> int:
    """Refresh the table until the user quits, and return the exit code for the last sample."""
    endpoints = take_sample(client, timeout_s, {})
    overview = _with_mirrors(client, Overview.of(endpoints), arguments)

    def refresh() -> None:
        nonlocal overview
        names = {endpoint.url: endpoint.name for endpoint in endpoints}
        endpoints[:] = take_sample(client, timeout_s, names)
        overview = _with_mirrors(client, Overview.of(endpoints), arguments)

    show_live(console, lambda size: screen(overview, size[0]), refresh, arguments.interval)
    return exit_of(overview)
