"""Backup names and retention."""

from datetime import UTC, datetime, timedelta, timezone

import pytest

from kvorum.backup.location import Names, newest_backups, owner_of

NAMES = Names("kvorum")
NOW = datetime(2026, 11, 23, 3, 0, 5, tzinfo=UTC)
OWNER = owner_of("id", "uid")


def at(hour: int, revision: int = 1, prefix: str = "kvorum", owner: str = OWNER) -> str:
    return Names(prefix).finished(NOW.replace(hour=hour), owner, revision)


def test_the_name_has_time_owner_and_revision() -> None:
    assert NAMES.finished(NOW, OWNER, 42) == f"kvorum-20261123T030005Z-{OWNER}-r42.snapshot"
    elsewhere = NOW.astimezone(timezone(timedelta(hours=9)))
    assert NAMES.finished(elsewhere, OWNER, 42) == NAMES.finished(NOW, OWNER, 42)


def test_an_alphabetical_listing_is_in_order() -> None:
    names = [NAMES.finished(NOW + timedelta(hours=7 * n), OWNER, 10**n) for n in range(9)]
    assert sorted(names) == names


def test_the_oldest_go_first() -> None:
    names = [at(4), at(1), at(3), at(2)]
    assert NAMES.surplus(names, at(4), 2) == [at(1), at(2)]
    assert NAMES.surplus(names, at(4), 4) == []
    assert NAMES.surplus(names, at(4), 9) == []


def test_of_one_second_the_smaller_revision_is_older() -> None:
    assert NAMES.surplus([at(1, 10), at(1, 9), at(2, 10)], at(2, 10), 2) == [at(1, 9)]


def test_the_new_one_stays_though_the_clock_went_back() -> None:
    names = [at(1), at(8), at(9)]
    assert NAMES.surplus(names, at(1), 2) == [at(8)]
    assert NAMES.surplus(names, at(1), 1) == [at(8), at(9)]


def test_the_new_one_need_not_be_listed_yet() -> None:
    """Some object stores list a new object late."""
    assert NAMES.surplus([at(1), at(2)], at(3), 2) == [at(1)]


@pytest.mark.parametrize("revision", [1, 5, 10**12])
@pytest.mark.parametrize("other", [("id", "created-again"), ("restored", "uid"), ("id", "")])
def test_only_the_backups_of_the_same_cluster_count(other: tuple[str, str], revision: int) -> None:
    foreign = [at(hour, revision, owner=owner_of(*other)) for hour in (1, 3, 5)]
    assert NAMES.surplus([*foreign, at(2, 5), at(4, 6)], at(6, 7), 2) == [at(2, 5)]


def test_a_backup_that_names_no_cluster_stays() -> None:
    assert NAMES.surplus(["kvorum-20200101T000000Z-r1.snapshot"], at(2, 2), 1) == []


def test_backups_expire_by_revision_whatever_the_clock_said() -> None:
    there = [at(23, 7), at(8, 8), at(9, 9), at(1, 10), at(2, 11)]
    assert NAMES.surplus(there, at(3, 12), 4) == [at(23, 7), at(8, 8)]


def test_each_cluster_has_a_newest_backup() -> None:
    other = at(2, owner=owner_of("other", "uid"))
    assert newest_backups([at(3), other, at(1)]) == [at(3), other]


@pytest.mark.parametrize(
    "name",
    [
        at(1, prefix="kvorum-test"),
        at(1, prefix="other"),
        "x" + at(1),
        at(1) + ".gz",
        at(1).replace("Z", ""),
        at(1).replace("1123", "1323"),
        at(1).removeprefix("kvorum-"),
        "kvorum-",
        "",
    ],
)
def test_unrelated_files_are_kept(name: str) -> None:
    assert NAMES.surplus([name, at(2)], at(3), 1) == [at(2)]
    assert NAMES.count([name, at(2)]) == 1


def test_a_prefix_is_no_pattern() -> None:
    assert Names("a.c").surplus([at(1, prefix="abc")], at(2, prefix="a.c"), 1) == []


def test_unfinished_files_older_than_a_day_are_abandoned() -> None:
    old, young = NAMES.unfinished(NOW - timedelta(hours=25)), NAMES.unfinished(NOW)
    foreign = Names("other").unfinished(NOW - timedelta(days=9))
    assert NAMES.abandoned([old, young, foreign, at(1)], NOW) == [old]
    assert NAMES.surplus([old, young], at(3), 1) == []
