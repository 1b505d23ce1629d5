"""Health issues of a cluster and their runbooks."""

from pathlib import Path
from typing import Any

import pytest

from kvorum.schemas.health_issues import (
    HealthIssue,
    IssueKind,
    check_cluster,
    check_margin,
    check_members,
    check_peers,
    check_releases,
    check_stores,
    worst_first,
)
from kvorum.schemas.member_status import MemberStoreItem
from tests.support.cli.statuses import member

ROOT = Path(__file__).resolve().parents[3]
STATES: dict[str, dict[str, Any]] = {
    "ok": {},
    "lagging": {"lag": 65},
    "silent": {"answers": False},
    "disk stalled": {"is_disk_stalled": True},
    "not serving": {"refusal": "it was removed"},
    "quarantined": {"refusal": "its log is damaged", "answers": False},
}


def store(size_bytes: int, quota_bytes: int, *, is_full: bool = False) -> MemberStoreItem:
    return MemberStoreItem(1, size_bytes, quota_bytes, is_full, reserved_bytes=0)


@pytest.mark.parametrize(
    ("free", "size", "kinds"),
    [
        *((15, 100, []), (14, 100, [IssueKind.DISK_NEARLY_FULL]), (4, 100, [IssueKind.DISK_FULL])),
        *((0, 100, [IssueKind.DISK_FULL]), (0, 0, []), (0, None, []), (None, None, [])),
    ],
)
def test_a_disk_is_an_issue_at_the_thresholds_of_the_alert(
    free: int | None, size: int | None, kinds: list[IssueKind]
) -> None:
    found = check_members([member(1, disk_free_bytes=free, disk_size_bytes=size)])
    assert [issue.kind for issue in found] == kinds


@pytest.mark.parametrize("kind", IssueKind)
def test_every_issue_has_a_runbook(kind: IssueKind) -> None:
    assert (ROOT / HealthIssue(kind, "").runbook).is_file()


@pytest.mark.parametrize(
    ("states", "is_certain"),
    [
        (["ok", "ok", "silent"], True),
        (["not serving", "quarantined", "silent"], True),
        (["ok", "ok", "silent", "silent"], True),
        (["not serving", "silent", "silent"], False),
        (["ok", "silent", "silent"], False),
        ([], False),
    ],
)
def test_writes_are_said_to_fail_only_if_no_majority_is_out_of_sight(
    states: list[str], is_certain: bool
) -> None:
    voters = [member(number, **STATES[state]) for number, state in enumerate(states, 2)]
    issue = next(check_cluster(voters, has_leader=False))
    assert issue.kind is IssueKind.NO_LEADER
    assert ("writes fail" if is_certain else "cannot tell") in issue.text


def test_the_worst_come_first_and_keep_their_order() -> None:
    found = [
        HealthIssue(kind, "")
        for kind in (IssueKind.SILENT, IssueKind.FULL, IssueKind.VERSIONS, IssueKind.NO_LEADER)
    ]
    kinds = [issue.kind for issue in worst_first(found)]
    assert kinds == [IssueKind.FULL, IssueKind.NO_LEADER, IssueKind.SILENT, IssueKind.VERSIONS]


@pytest.mark.parametrize(
    ("healths", "is_reported"),
    [
        (["ok", "ok", "ok"], False),
        (["ok", "ok", "silent"], True),
        (["ok", "lagging", "silent"], True),
        (["ok", "silent", "silent"], False),  # it has stopped already
        (["ok", "disk stalled", "silent"], True),  # The leader stays but commits nothing.
        (["ok", "quarantined", "quarantined"], False),
        (["ok"], False),
        (["ok", "ok"], True),
    ],
)
def test_a_quorum_margin_of_zero_is_reported(healths: list[str], is_reported: bool) -> None:
    seen = [member(number, **STATES[each]) for number, each in enumerate(healths)]
    assert [issue.kind for issue in check_margin(seen)] == [IssueKind.NO_MARGIN] * is_reported


def test_the_fullest_store_counts() -> None:
    roomy, tight, full = store(10, 100), store(90, 100), store(5, 100, is_full=True)
    assert list(check_stores([roomy, store(10**9, 0)])) == []
    assert [issue.kind for issue in check_stores([roomy, tight])] == [IssueKind.NEARLY_FULL]
    assert [issue.kind for issue in check_stores([tight, full])] == [IssueKind.FULL]


def test_a_voter_that_is_not_serving_still_counts_toward_the_quorum() -> None:
    seen = [member(1, **STATES[each]) for each in ("ok", "disk stalled", "not serving")]
    [issue] = check_margin(seen)
    assert issue.text == "1 of 3 voters are healthy: one more failure would stop the cluster"


@pytest.mark.parametrize(
    ("size_bytes", "helps"), [(91, "delete keys"), (90, "etcdctl alarm disarm")]
)
def test_a_full_store_issue_names_the_remedy(size_bytes: int, helps: str) -> None:
    [issue] = check_stores([store(size_bytes, 100, is_full=True)])
    assert helps in issue.text


def test_members_with_an_open_peer_port_are_named() -> None:
    assert list(check_peers([])) == []
    [issue] = check_peers(["b", "a"])
    assert issue.text.startswith("a, b: the open peer port")


def test_releases_are_named() -> None:
    assert list(check_releases(["0.3.0", "0.3.0"])) == []
    [issue] = check_releases(["0.4.0", "0.3.0", "0.4.0"])
    assert issue.text == "nodes run different releases: 0.3.0, 0.4.0"


def test_releases_are_listed_from_oldest_to_newest() -> None:
    releases = ["unknown", "0.9.2", "0.9.10", "0.10.0-dev+g1a2b3c4d", "0.10.0", "1.0.0"]
    [issue] = check_releases(releases[::-1])
    assert issue.text == f"nodes run different releases: {', '.join(releases)}"


@pytest.mark.parametrize(
    ("places", "expected"),
    [
        ("m1/a m2/b m3/c", []),
        ("m1/a m1/a m2/b", ["machine m1"]),
        ("m1/a m2/a m3/b", ["zone a"]),
        ("m1/a m1/a m2/a", ["machine m1", "zone a"]),
        ("/ / m1/a", []),
        ("m1/a", []),
        ("m1/a m1/a m2/b m2/b m3/c", []),
        ("m1/a m1/a m2/b m2/b m3/c/silent", ["machine m1", "machine m2"]),
        ("m1/a m2/b m3/c/silent", []),  # reported as a lack of margin
        ("m1/a m1/a m2/b/silent m2/b/silent", []),  # already stopped
        ("m1/a m2/b m3/c m1/a/learner", []),
    ],
)
def test_a_machine_or_zone_that_can_cost_the_quorum_is_reported(
    places: str, expected: list[str]
) -> None:
    seen = [
        member(
            number,
            answers="silent" not in rest,
            role="learner" if "learner" in rest else "voter",
            machine=machine,
            zone=zone,
        )
        for number, (machine, zone, *rest) in enumerate(each.split("/") for each in places.split())
    ]
    found = [
        each for each in check_cluster(seen, has_leader=True) if each.kind is IssueKind.PLACEMENT
    ]
    assert [" ".join(issue.text.split()[1:3]) for issue in found] == expected
