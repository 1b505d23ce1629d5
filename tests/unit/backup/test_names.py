"""Backup names and retention."""

from datetime import UTC, datetime, timedelta, timezone

import pytest

from kvorum.backup.location import Names

NAMES = Names("kvorum")
NOW = datetime(2026, 11, 23, 3, 0, 5, tzinfo=UTC)


def at(hour: int, revision: int = 1, prefix: str = "kvorum") -> str:
    return Names(prefix).finished(NOW.replace(hour=hour), revision)


def test_the_name_has_time_and_revision() -> None:
    assert NAMES.finished(NOW, 42) == "kvorum-20261123T030005Z-r42.snapshot"
    elsewhere = NOW.astimezone(timezone(timedelta(hours=9)))
    assert NAMES.finished(elsewhere, 42) == NAMES.finished(NOW, 42)


def test_an_alphabetical_listing_is_in_order() -> None:
    names = [NAMES.finished(NOW + timedelta(hours=7 * n), 10**n) for n in range(9)]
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


def test_backups_of_a_lost_cluster_are_kept_when_an_empty_one_replaces_it() -> None:
    """The revision drop marks the new cluster, so the old backups stay until removed manually."""
    there = [at(hour, 50 + hour) for hour in range(4)]
    for hour in range(4, 24):
        newest = at(hour, 20 * (hour - 3))
        assert NAMES.last_break(there, newest) == (at(3, 53), at(4, 20))
        gone = NAMES.surplus(there, newest, 2)
        assert gone == ([at(hour - 2, 20 * (hour - 5))] if hour > 6 else [])
        there = [name for name in there if name not in gone] + [newest]
    assert len(there) == 4 + 1 + 2


def test_a_backup_dated_in_the_future_does_not_block_retention() -> None:
    ahead = NAMES.finished(NOW + timedelta(days=365), 3)
    there = [at(1, 1), at(2, 2), ahead]
    for hour in range(4, 24):
        newest = at(hour, hour)
        gone = NAMES.surplus(there, newest, 2)
        there = [name for name in there if name not in gone] + [newest]
    assert there == [at(1, 1), ahead, at(22, 22), at(23, 23)]
    assert NAMES.last_break(there[:-1], there[-1]) == (ahead, at(1, 1))


def test_backups_expire_by_revision_when_the_clock_was_behind() -> None:
    there = [at(8, 8), at(9, 9), at(1, 10), at(2, 11)]
    assert NAMES.surplus(there, at(3, 12), 4) == [at(8, 8)]
    assert not NAMES.last_break(there, at(3, 12))


def test_two_clusters_with_one_prefix_delete_no_backups() -> None:
    there: list[str] = []
    for hour in range(0, 20, 2):
        for newest in (at(hour, 1000 + hour), at(hour + 1, hour)):
            assert NAMES.surplus(there, newest, 2) == []
            there.append(newest)
    assert NAMES.last_break(there, at(20, 1020)) == (at(18, 1018), at(19, 18))


def test_backups_from_before_a_restore_stay_and_later_ones_expire() -> None:
    there, restored = [at(1, 5), at(2, 6)], 3 * 10**12
    assert NAMES.surplus(there, at(3, restored), 1) == []
    assert NAMES.last_break(there, at(3, restored)) == (at(2, 6), at(3, restored))
    there += [at(3, restored), at(4, restored + 1)]
    assert NAMES.surplus(there, at(5, restored + 2), 1) == [at(4, restored + 1)]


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
