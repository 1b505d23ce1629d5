"""Health issues of a cluster and their runbooks."""

from pathlib import Path

import pytest

from kvorum.schemas.health_issues import (
    Health,
    HealthIssue,
    Kind,
    MemberHealth,
    StoreUsage,
    check_margin,
    check_peers,
    check_placement,
    check_releases,
    check_stores,
    worst_first,
)

ROOT = Path(__file__).resolve().parents[3]


@pytest.mark.parametrize("kind", Kind)
def test_every_finding_has_a_runbook(kind: Kind) -> None:
    assert (ROOT / HealthIssue(kind, "").runbook).is_file()


def test_the_worst_come_first_and_keep_their_order() -> None:
    found = [
        HealthIssue(kind, "") for kind in (Kind.SILENT, Kind.FULL, Kind.VERSIONS, Kind.NO_LEADER)
    ]
    kinds = [finding.kind for finding in worst_first(found)]
    assert kinds == [Kind.FULL, Kind.NO_LEADER, Kind.SILENT, Kind.VERSIONS]


@pytest.mark.parametrize(
    ("healths", "is_reported"),
    [
        (["ok", "ok", "ok"], False),
        (["ok", "ok", "silent"], True),
        (["ok", "lagging", "silent"], True),
        (["ok", "silent", "silent"], False),  # it has stopped already
        (["ok", "disk stalled", "silent"], True),  # The leader stays but commits nothing.
        (["ok", "ok", "-"], False),  # unknown
        (["ok"], False),
        (["ok", "ok"], True),
    ],
)
def test_a_quorum_margin_of_zero_is_reported(healths: list[str], is_reported: bool) -> None:
    seen = [
        MemberHealth(name=str(number), health=Health(each)) for number, each in enumerate(healths)
    ]
    assert [finding.kind for finding in check_margin(seen)] == [Kind.NO_MARGIN] * is_reported


def test_the_fullest_store_counts() -> None:
    roomy, tight, full = StoreUsage(10, 100), StoreUsage(90, 100), StoreUsage(5, 100, is_full=True)
    assert list(check_stores([roomy, StoreUsage(10**9, 0)])) == []
    assert [finding.kind for finding in check_stores([roomy, tight])] == [Kind.NEARLY_FULL]
    assert [finding.kind for finding in check_stores([tight, full])] == [Kind.FULL]


def test_a_voter_that_is_not_serving_still_counts_toward_the_quorum() -> None:
    seen = [
        MemberHealth(name=each, health=Health(each))
        for each in ("ok", "disk stalled", "not serving")
    ]
    [finding] = check_margin(seen)
    assert finding.text == "1 of 3 voters are healthy: one more failure would stop the cluster"


@pytest.mark.parametrize(
    ("size_bytes", "helps"), [(91, "delete keys"), (90, "etcdctl alarm disarm")]
)
def test_a_full_store_issue_names_the_remedy(size_bytes: int, helps: str) -> None:
    [finding] = check_stores([StoreUsage(size_bytes, 100, is_full=True)])
    assert helps in finding.text


def test_members_with_an_open_peer_port_are_named() -> None:
    assert list(check_peers([])) == []
    [finding] = check_peers(["b", "a"])
    assert finding.text.startswith("a, b: the open peer port")


def test_releases_are_named() -> None:
    assert list(check_releases(["0.3.0", "0.3.0"])) == []
    [finding] = check_releases(["0.4.0", "0.3.0", "0.4.0"])
    assert finding.text == "nodes run different releases: 0.3.0, 0.4.0"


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
        MemberHealth(
            name=str(number),
            health=Health.SILENT if "silent" in rest else Health.OK,
            is_voter="learner" not in rest,
            machine=machine,
            zone=zone,
        )
        for number, (machine, zone, *rest) in enumerate(each.split("/") for each in places.split())
    ]
    assert [" ".join(issue.text.split()[1:3]) for issue in check_placement(seen)] == expected
