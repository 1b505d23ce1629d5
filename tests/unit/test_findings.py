"""Sentences about a cluster, and where each of them leads."""

from pathlib import Path

import pytest

from kvorum.health_issues import (
    Finding,
    Fullness,
    Health,
    Kind,
    Seen,
    of_margin,
    of_peers,
    of_releases,
    of_stores,
    worst_first,
)

ROOT = Path(__file__).resolve().parents[2]


@pytest.mark.parametrize("kind", Kind)
def test_every_finding_has_a_runbook(kind: Kind) -> None:
    assert (ROOT / Finding(kind, "").runbook).is_file()


def test_the_worst_come_first_and_keep_their_order() -> None:
    found = [Finding(kind, "") for kind in (Kind.SILENT, Kind.FULL, Kind.VERSIONS, Kind.NO_LEADER)]
    kinds = [finding.kind for finding in worst_first(found)]
    assert kinds == [Kind.FULL, Kind.NO_LEADER, Kind.SILENT, Kind.VERSIONS]


@pytest.mark.parametrize(
    ("healths", "is_told"),
    [
        (["ok", "ok", "ok"], False),
        (["ok", "ok", "silent"], True),
        (["ok", "lagging", "silent"], True),
        (["ok", "silent", "silent"], False),  # it has stopped already
        (["ok", "disk stalled", "silent"], True),  # the leader leads on, and commits nothing
        (["ok", "ok", "-"], False),  # nobody knows
        (["ok"], False),
        (["ok", "ok"], True),
    ],
)
def test_a_margin_of_none_is_told(healths: list[str], is_told: bool) -> None:
    seen = [Seen(name=str(number), health=Health(each)) for number, each in enumerate(healths)]
    assert [finding.kind for finding in of_margin(seen)] == [Kind.NO_MARGIN] * is_told


def test_the_fullest_store_counts() -> None:
    roomy, tight, full = Fullness(10, 100), Fullness(90, 100), Fullness(5, 100, is_full=True)
    assert list(of_stores([roomy, Fullness(10**9, 0)])) == []
    assert [finding.kind for finding in of_stores([roomy, tight])] == [Kind.NEARLY_FULL]
    assert [finding.kind for finding in of_stores([tight, full])] == [Kind.FULL]


def test_who_refuses_to_serve_still_stores() -> None:
    seen = [Seen(name=each, health=Health(each)) for each in ("ok", "disk stalled", "not serving")]
    [finding] = of_margin(seen)
    assert finding.text == "1 of 3 voters are healthy: one more failure would stop the cluster"


@pytest.mark.parametrize(
    ("size_bytes", "helps"), [(91, "delete keys"), (90, "etcdctl alarm disarm")]
)
def test_of_a_full_store_it_is_told_what_helps(size_bytes: int, helps: str) -> None:
    [finding] = of_stores([Fullness(size_bytes, 100, is_full=True)])
    assert helps in finding.text


def test_who_can_be_got_around_is_named() -> None:
    assert list(of_peers([])) == []
    [finding] = of_peers(["b", "a"])
    assert finding.text.startswith("a, b: the open peer port")


def test_releases_are_named() -> None:
    assert list(of_releases(["0.3.0", "0.3.0"])) == []
    [finding] = of_releases(["0.4.0", "0.3.0", "0.4.0"])
    assert finding.text == "nodes run different releases: 0.3.0, 0.4.0"
