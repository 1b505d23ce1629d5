"""Restoring from a continuous backup with wrong clocks, lost files and changed users."""

import pytest

from kvorum.backup.archive import Users
from kvorum.backup.choice import Request
from kvorum.backup.files import File
from kvorum.restore.users import newer_users
from kvorum.util.reporting import ToolError
from tests.support.backup.world import World
from tests.unit.backup.followers import HOUR_MS, make_gap, started


def write_and_note_time(world: World, value: object) -> int:
    world.write(value)
    time_ms = world.clock.unix_ms()
    world.run(2)
    world.cluster.write("other")  # Otherwise nothing is stored for 30 s.
    world.run(2)
    return time_ms


def segments_with(world: World, revision: int) -> list[File]:
    """Return the first segment of each series that has a revision."""
    later = [one for one in world.target.files if one.revision >= revision and not one.is_full]
    return list({one.series: one for one in reversed(later)}.values())


def test_a_point_knows_the_clusters_of_later_restores(world: World) -> None:
    world.restore(Request(revision := world.write("a")))
    world.run()

    backup = world.archive().restore(Request(revision), Users.NONE).backup

    assert backup.history == {file.cluster_id for file in world.target.files}
    assert len(backup.history) == 2


# --- Times -----------------------------------------------------------------------------------


@pytest.mark.parametrize("skew_ms", [HOUR_MS, -HOUR_MS, 10**11])
@pytest.mark.parametrize("restarts", [False, True])
def test_a_briefly_wrong_clock_spoils_only_its_own_period(
    world: World, skew_ms: int, *, restarts: bool
) -> None:
    before_ms = write_and_note_time(world, "before")
    for skew, value in ((skew_ms, "during"), (0, "wanted")):
        world.clock.step(skew)
        if restarts:
            world.start()
        during_ms, wanted_ms = world.clock.now_ms - 1000, write_and_note_time(world, value)
    world.write("newest")
    assert [world.read(time_ms=one) for one in (before_ms, wanted_ms)] == ["before", "wanted"]
    assert world.read() == "newest"
    with pytest.raises(ToolError, match=r"clock stepped\. It was between revisions"):
        world.read(time_ms=during_ms)


def test_a_time_that_the_clock_showed_twice_is_rejected(world: World) -> None:
    world.run(20)
    twice_ms = write_and_note_time(world, "first")
    world.clock.step(-8000)
    for value in range(3):
        once_ms = write_and_note_time(world, value)
    with pytest.raises(ToolError, match="is uncertain"):
        world.read(time_ms=twice_ms)
    assert world.read(time_ms=once_ms) == 2


def test_a_write_around_an_outage_is_reported_with_its_bounds(world: World) -> None:
    world.write("old")
    revision, written_ms = world.cluster.write("k", "new"), world.clock.unix_ms()
    world.cluster.stall(HOUR_MS)
    world.run()
    with pytest.raises(ToolError, match=f"between revisions {revision - 1} and {revision}"):
        world.read(time_ms=written_ms + HOUR_MS // 2)
    point = world.archive().restore(Request(revision), Users.NONE)
    assert point.earliest_ms <= written_ms <= point.time_ms


def test_log_time_dates_the_writes_made_while_no_process_ran() -> None:
    world, times_ms = started(), []
    world.write("old")
    for value in range(3):
        world.cluster.write("k", value)
        times_ms.append(world.clock.unix_ms() + 30_000)
        world.clock.now_ms += 60_000
    world.start()
    world.run()
    assert [world.read(time_ms=one) for one in times_ms] == [0, 1, 2]


# --- Lost files ------------------------------------------------------------------------------


@pytest.mark.parametrize("damaged", [0, 1])
def test_the_intact_copy_of_a_second_process_is_used(world: World, damaged: int) -> None:
    world.start(1)
    world.run()
    revision = world.write("a")
    world.write("b")
    world.target.damage(segments_with(world, revision)[damaged].name)
    assert (world.read(revision=revision), world.read()) == ("a", "b")
    [problem] = world.archive().problems("", reads_files=True)
    assert problem.endswith("its checksum is wrong"), "no write is given up"


def test_an_older_full_backup_replaces_a_damaged_one() -> None:
    world = started(full_every_ms=5000)
    for value in range(6):
        world.write(value)
    world.target.damage([file for file in world.target.files if file.is_full][-1].name)
    assert world.read() == 5
    assert "damaged" in world.log[-1]


def test_a_merged_file_is_used_up_to_its_damage() -> None:
    world = started(merged_segments=5)
    revisions = [world.write(value) for value in range(8)]
    merged = next(file for file in world.target.files if file.merge_token)
    world.target.damage(merged.name)
    with pytest.raises(ToolError, match="damaged") as caught:
        world.read()
    last = max(revision for revision in revisions if revision < merged.revision)
    assert caught.value.hint.endswith(f"--until-revision {last}.")
    assert world.read(revision=last) == revisions.index(last)


@pytest.mark.parametrize("lost", range(3))
def test_status_reports_any_lost_full_backup_that_changes_depend_on(
    world: World, lost: int
) -> None:
    for value in range(2):
        world.write(value)
        make_gap(world)
    world.write(2)
    assert world.archive().problems("", reads_files=True) == []
    name = [file.name for file in world.target.files if file.is_full][lost]
    world.target.remove(name)
    assert f"the full backup {name} is missing" in world.archive().problems("", reads_files=True)


def test_a_file_that_cannot_be_read_now_is_not_reported_as_lost(world: World) -> None:
    revision = world.write("a")
    world.write("b")
    world.target.unreadable.add(segments_with(world, revision)[0].name)
    with pytest.raises(ToolError, match="429") as caught:
        world.read()
    assert "run the command again" in caught.value.hint
    assert "restored up to" not in " ".join(world.archive().problems("", reads_files=True))


# --- Users -----------------------------------------------------------------------------------


@pytest.mark.parametrize("names", [[], ["ann"]])
def test_unchanged_users_cause_no_warning(names: list[str]) -> None:
    world = World()
    for name in names:
        world.cluster.toggle_user(name)
    world.start()
    world.run()
    revision = world.write("a")
    world.start()  # Each process records the users again.
    world.write("b")
    backup = world.archive().restore(Request(revision), Users.LATEST).backup
    assert (world.log, backup.users_doubt) == ([], "")


def test_the_latest_users_are_those_of_the_last_restored_cluster(world: World) -> None:
    world.cluster.toggle_user("ann")
    revision = world.write("a")
    for _ in range(2):
        world.restore(Request(revision))
        world.run()
    world.cluster.toggle_user("ann")
    world.run()
    for users, expected in ((Users.LATEST, []), (Users.AT_POINT, ["ann"])):
        point = world.archive().restore(Request(revision), users)
        assert list(point.backup.machine.users.users) == expected


def test_the_latest_users_are_not_guessed_across_a_lost_segment(world: World) -> None:
    world.cluster.toggle_user("ann")
    revision = world.write("a")
    world.write("b")
    world.cluster.toggle_user("ann")
    world.write("c")
    world.write("d")
    world.target.remove([file for file in world.target.files if file.has_users][-1].name)
    backup = world.archive().restore(Request(revision), Users.LATEST).backup
    with pytest.raises(ToolError, match="the latest users are unknown"):
        newer_users(backup, None, has_setup_dir=False)
