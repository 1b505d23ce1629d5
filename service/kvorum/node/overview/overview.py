"""All members of the cluster, each with what is known of it here, and what follows."""

from collections.abc import Callable, Iterator, Mapping

from msgspec import Struct
from msgspec.structs import replace

from kvorum import health_issues
from kvorum.health_issues import LAG_MAX, Health, HealthIssue, MemberHealth, StoreUsage, worst_first
from kvorum.node.cluster.members_list import MembersView, MemberView
from kvorum.node.overview.member_report import FollowerReport, MemberReport
from kvorum.node.overview.reports import Reports
from kvorum.node.overview.role_history import RoleChange
from kvorum.raft.types import NodeId, Role

FRESH_MS = 2000
"""What a member said longer ago tells nothing of the present."""
OLD_RELEASE = "0.2.0 or older"
"""Of a member that cannot say it itself."""


class MemberStatus(Struct, frozen=True, kw_only=True):
    """One member. ``report`` is what it says now; None if it does not, or cannot.

    ``age_ms``: since this node or its leader heard it; None: not known. ``recent``,
    ``release`` and ``url`` are as it said last, "" if it never did; ``is_old``: its release is
    too old to do so. ``lag``: entries that it lacks.
    """

    view: MemberView
    answers: bool
    age_ms: int | None = None
    report: MemberReport | None = None
    recent: tuple[RoleChange, ...] = ()
    release: str = ""
    url: str = ""
    is_old: bool = False
    lag: int | None = None


class Overview(Struct, frozen=True):
    """The cluster at one look; the findings begin with the worst."""

    membership: MembersView
    members: tuple[MemberStatus, ...]
    findings: tuple[HealthIssue, ...]


class Overviews:
    """Asked for by front ends."""

    def __init__(self, reports: Reports, membership: Callable[[], MembersView]) -> None:
        self._reports = reports
        self._membership = membership

    async def look(self) -> Overview:
        """Waits for the other members, but not for long."""
        await self._reports.refresh()
        membership, own = self._membership(), self._reports.own.make()
        followers = self._followers(own)
        members = tuple(
            _status_of_self(view, own)
            if view.member == self._reports.node
            else self._status(view, followers.get(view.member))
            for view in membership.members
        )
        return Overview(membership, members, tuple(worst_first(_findings(members))))

    def _followers(self, own: MemberReport) -> Mapping[str, FollowerReport]:
        """What the leader knows of the others, by their ids."""
        newest = own
        for report, age_ms in self._reports.all():
            is_newer = report.term > newest.term or newest.state != Role.LEADER
            if age_ms < FRESH_MS and report.state == Role.LEADER and is_newer:
                newest = report
        return {each.member: each for each in newest.followers}

    def _status(self, view: MemberView, follower: FollowerReport | None) -> MemberStatus:
        is_old = self._reports.is_of_old_release(NodeId(view.member))
        status = MemberStatus(view=view, answers=is_old, is_old=is_old)
        if follower is not None:
            answers, age_ms = follower.answers, follower.silent_ms
            status = replace(status, answers=answers, age_ms=age_ms, lag=follower.lag)
        heard = self._reports.last_of(NodeId(view.member))
        if heard is None:
            return status
        report, age_ms = heard
        recent = tuple(replace(each, age_ms=each.age_ms + age_ms) for each in report.recent)
        status = replace(status, recent=recent, release=report.release, url=report.url)
        if age_ms < FRESH_MS and self._reports.is_connected(NodeId(view.member)):
            return replace(status, answers=True, age_ms=age_ms, report=report, lag=report.lag)
        known_ms = age_ms if status.age_ms is None else min(age_ms, status.age_ms)
        return replace(status, age_ms=known_ms)


def _status_of_self(view: MemberView, own: MemberReport) -> MemberStatus:
    return MemberStatus(
        view=view,
        answers=True,
        age_ms=0,
        report=own,
        recent=own.recent,
        release=own.release,
        url=own.url,
        lag=own.lag,
    )


def _findings(members: tuple[MemberStatus, ...]) -> Iterator[HealthIssue]:
    reports = [each.report for each in members if each.report is not None]
    seen = list(map(_seen, members))
    has_leader = any(each.view.is_leader for each in members) or any(
        report.state == Role.LEADER for report in reports
    )
    stores = [each.store for each in reports if each.store is not None]
    yield from health_issues.check_leadership(has_leader=has_leader)
    yield from health_issues.check_stores(
        [StoreUsage(each.size_bytes, each.quota_bytes, each.is_full) for each in stores]
    )
    yield from health_issues.check_members(seen)
    yield from health_issues.check_margin(seen)
    yield from health_issues.check_peers(
        [_seen(each).name for each in members if each.report and each.report.has_open_peers]
    )
    yield from health_issues.check_anonymous_access(
        [_seen(each).name for each in members if each.report and each.report.allows_anonymous]
    )
    releases = (OLD_RELEASE if each.is_old else each.release for each in members if each.answers)
    yield from health_issues.check_releases([each for each in releases if each])


def _seen(member: MemberStatus) -> MemberHealth:
    report, view = member.report, member.view
    return MemberHealth(
        name=view.name or view.member,
        health=_health(member),
        is_voter=view.role == "voter",
        lag=member.lag,
        why="" if report is None else report.refusal,
        mismatches=0 if report is None else report.mismatches,
    )


def _health(member: MemberStatus) -> Health:
    if member.report is not None and member.report.refusal:
        return Health.NOT_SERVING
    if not member.answers:
        return Health.SILENT
    if member.report is not None and member.report.is_disk_stalled:
        return Health.DISK_STALLED
    return Health.LAGGING if (member.lag or 0) > LAG_MAX else Health.OK
