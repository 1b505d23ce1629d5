"""Sampling `GET /cluster/status` from one or several endpoints."""

from typing import Any

import msgspec
import pytest

from kvorum.cli.cluster_view import ClusterSample, samples_of, unique_samples
from kvorum.cli.members import ClusterStatus, status_call
from kvorum.cli.status import Overview, plain
from kvorum.client.request import Response
from kvorum.client.retry import error_for
from kvorum.schemas.health_issues import Health, Kind
from tests.support.cli.documented_status import documented
from tests.unit.cli.health.samples import dead


def documented_members() -> list[dict[str, Any]]:
    members: list[dict[str, Any]] = documented()["members"]
    return members


def status(**changes: object) -> ClusterStatus:
    return msgspec.convert(documented() | changes, ClusterStatus)


def test_one_endpoint_gives_the_status_of_all_members() -> None:
    picture = Overview.of(ClusterSample(tuple(samples_of(status(), "http://h:8081"))))
    assert {row.name: row.state for row in picture.rows} == {
        "Node-1": Health.OK,
        "Node-2": Health.OK,
        "Node-3": Health.SILENT,
    }
    assert {alarm.kind for alarm in picture.alarms} == {Kind.SILENT, Kind.NO_MARGIN}
    lines = [" ".join(line.split()) for line in plain(picture).splitlines()]
    assert "Node-1 leader ok 3 118 0 1204 96.0 KiB 10 min 0.3.0 h:8081" in lines
    assert "Node-2 follower ok 3 118 0 1204 96.0 KiB 10 min 0.3.0 -" in lines
    assert "Node-3 voter silent - - 7 - - - - -" in lines


def test_each_queried_node_is_shown_with_its_own_report() -> None:
    first = samples_of(status(), "http://h:8081")
    second = samples_of(status(nodeId="Node-2"), "http://h:8082")
    nodes = list(unique_samples([*first, *second, dead(3)]))
    assert sorted(node.endpoint for node in nodes) == [f"http://h:808{n}" for n in (1, 2, 3)]


def later_status(entries: int, **changes: object) -> ClusterStatus:
    """Return Node-2's status after all members have applied ``entries`` more entries."""
    later = status(nodeId="Node-2", isLeader=False)
    moved = [
        msgspec.structs.replace(
            member,
            commit_index=member.commit_index + entries,
            last_applied=member.last_applied + entries,
            **changes,
        )
        for member in later.members
        if member.commit_index is not None and member.last_applied is not None
    ]
    return msgspec.structs.replace(later, members=tuple(moved))


def test_a_node_sampled_earlier_is_not_reported_as_lagging() -> None:
    first = samples_of(status(), "http://h:8081")
    second = samples_of(later_status(81), "http://h:8082")
    picture = Overview.of(ClusterSample(tuple(unique_samples([*first, *second]))))
    assert Kind.LAGGING not in {alarm.kind for alarm in picture.alarms}


def test_the_lag_that_a_node_reports_raises_an_alarm() -> None:
    second = samples_of(later_status(0, lag=81), "http://h:8082")
    first = samples_of(status(), "http://h:8081")
    picture = Overview.of(ClusterSample(tuple(unique_samples([*first, *second]))))
    assert "Node-2 is 81 entries behind" in {alarm.text for alarm in picture.alarms}


def test_a_voter_with_a_stalled_disk_is_not_healthy() -> None:
    members = [
        member | {"isDiskStalled": member["name"] == "Node-2"} for member in documented_members()
    ]
    picture = Overview.of(
        ClusterSample(tuple(samples_of(status(members=members), "http://h:8081")))
    )
    assert picture.rows[1].state is Health.DISK_STALLED
    assert "the disk of Node-2 is stalled" in {alarm.text for alarm in picture.alarms}
    assert "1 of 3 voters healthy, 0 may fail" in plain(picture)


def test_a_removed_node_is_listed_with_its_reason() -> None:
    removed = samples_of(status(nodeId="Node-9", isLeader=False), "http://h:8089")
    for others in ([], samples_of(status(), "http://h:8081")):
        picture = Overview.of(ClusterSample(tuple(unique_samples([*others, *removed]))))
        [row] = [row for row in picture.rows if row.name == "Node-9"]
        assert row.state is Health.NOT_SERVING
        texts = [alarm.text for alarm in picture.alarms]
        assert "Node-9 stopped serving: it is not a member of the cluster" in texts


@pytest.mark.parametrize("code", [404, 400])
def test_a_404_falls_back_to_older_status_routes(code: int) -> None:
    call = status_call()
    body = b'{"type": "urn:kvorum:problem:unknown-route", "detail": "nothing here"}'
    error = error_for(Response(code, {}, body), call)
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


def test_a_cluster_and_its_predecessor_count_as_several() -> None:
    def issues(*uids: str) -> list[str]:
        nodes = [samples_of(status(clusterUid=uid), f"http://{uid}:8081")[0] for uid in uids]
        alarms = Overview.of(ClusterSample(tuple(nodes))).alarms
        return [alarm.text for alarm in alarms if "several clusters" in alarm.text]

    assert issues("old", "new")
    assert not issues("new", "")  # A node may not have applied the UID yet.
