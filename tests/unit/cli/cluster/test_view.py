"""Decoding `GET /cluster/status`."""

import msgspec
import pytest

from kvorum.cli.cluster.view import ClusterStatus, status_call
from kvorum.client.request import Response
from kvorum.client.wire.retry import error_for
from kvorum.schemas.health_issues import Kind
from tests.support.cli.documented_status import documented


def status(**changes: object) -> ClusterStatus:
    return msgspec.convert(documented() | changes, ClusterStatus)


def test_health_issues_of_other_releases_may_lack_a_member_or_be_of_an_unknown_kind() -> None:
    assert [issue.kind for issue in status().findings] == [Kind.SILENT, Kind.NO_MARGIN]
    sent = {"kind": "new", "severity": "critical", "text": "look", "runbook": "docs/new.md"}
    assert msgspec.to_builtins(status(findings=[sent]).findings[0]) == sent | {"member": ""}


@pytest.mark.parametrize("code", [404, 400])
def test_a_404_falls_back_to_older_status_routes(code: int) -> None:
    call = status_call()
    body = b'{"type": "urn:kvorum:problem:unknown-route", "detail": "nothing here"}'
    error = error_for(Response(code, {}, body))
    assert call.on_error is not None
    if code == 404:
        assert call.on_error(error) is None
    else:
        with pytest.raises(type(error)):
            call.on_error(error)


def test_member_fields_of_other_releases_may_be_missing_or_unknown() -> None:
    members = [each | {"mood": "fine"} for each in documented()["members"]]
    for each in members:
        del each["isDiskStalled"]
    leader = status(members=members).members[0]
    assert (leader.state, leader.is_disk_stalled) == ("leader", None)
