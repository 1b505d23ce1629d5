"""Decoding `GET /cluster/status`."""

import msgspec

from kvorum.cli.cluster.view import ClusterStatus
from kvorum.schemas.health_issues import IssueKind
from tests.support.cli.documented_status import documented


def status(**changes: object) -> ClusterStatus:
    return msgspec.convert(documented() | changes, ClusterStatus)


def test_health_issues_of_other_releases_may_lack_a_member_or_be_of_an_unknown_kind() -> None:
    assert [issue.kind for issue in status().findings] == [IssueKind.SILENT, IssueKind.NO_MARGIN]
    sent = {"kind": "new", "severity": "critical", "text": "look", "runbook": "docs/new.md"}
    assert msgspec.to_builtins(status(findings=[sent]).findings[0]) == sent | {"member": ""}


def test_member_fields_of_other_releases_may_be_missing_or_unknown() -> None:
    members = [each | {"mood": "fine"} for each in documented()["members"]]
    for each in members:
        del each["isDiskStalled"]
    leader = status(members=members).members[0]
    assert (leader.state, leader.is_disk_stalled) == ("leader", None)
