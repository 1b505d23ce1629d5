"""What a continuous backup writes, records and deletes, in virtual time."""

import json
from contextlib import nullcontext
from unittest.mock import Mock

import pyrage
import pytest
from msgspec.structs import replace

from kvorum.backup.archive import Users
from kvorum.backup.catalog import LIST_MS
from kvorum.backup.choice import Request
from kvorum.backup.files import File
from kvorum.backup.ports import MARKS, RESTORABLE_KEY
from kvorum.backup.process import SOCKET_MS, START_MS, FollowProcess
from kvorum.backup.timelines import Timeline, mergeable, timelines_of, tips_of
from kvorum.backup.writer import IDLE_MS
from kvorum.client.errors import ClientError, NotSignedIn, Unavailable
from kvorum.util.reporting import InvalidOption, ToolError
from tests.support.backup.world import World
from tests.unit.backup.followers import HOUR_MS, make_gap, started


def recorded_lag_s(world: World) -> float:
    world.run(3, pause_ms=IDLE_MS)
    record = json.loads(world.cluster.machine.get(RESTORABLE_KEY.encode()).value)
    return world.clock.unix_ms() / 1000 - record["time"]


# --- Start-up --------------------------------------------------------------------------------


def test_a_process_that_has_never_succeeded_makes_the_alert_fire() -> None:
    world = World()
    world.target.too_large = (".snapshot",)
    world.start()
    assert recorded_lag_s(world) == world.clock.unix_ms() / 1000
    world.target.too_large = ()
    assert recorded_lag_s(world) < 70


def test_a_restart_keeps_the_last_restorable_time() -> None:
    world = started()
    before = world.cluster.machine.get(RESTORABLE_KEY.encode()).value
    assert json.loads(before)["time"] > 0
    world.start()
    world.run(maintains=False)
    assert world.cluster.machine.get(RESTORABLE_KEY.encode()).value == before


@pytest.mark.parametrize(
    ("error", "awaits_socket", "raised", "waited_ms", "warnings"),
    [
        (Unavailable("refused"), False, ToolError, START_MS, 5),
        (NotSignedIn("no credentials"), True, NotSignedIn, SOCKET_MS, 1),
        (NotSignedIn("wrong password"), False, NotSignedIn, 0, 0),
    ],
)
def test_a_process_that_cannot_start_exits(
    error: ClientError, awaits_socket: bool, raised: type[Exception], waited_ms: int, warnings: int
) -> None:
    world = World()

    def pause(seconds: float) -> None:
        world.clock.now_ms += int(seconds * 1000)

    follower = Mock(**{"start.side_effect": error})
    process = FollowProcess(
        follower, world.options, world.clock, world.log, awaits_socket=awaits_socket
    )
    process._pause = pause
    with pytest.raises(raised, match=str(error)):
        process.run()
    assert (world.clock.monotonic_ms(), len(world.log)) == (waited_ms, warnings)


# --- Timelines -------------------------------------------------------------------------------


def test_an_emptied_cluster_keeps_the_alert_firing_until_the_data_is_restored() -> None:
    world = started(keep=1, full_every_ms=60_000)
    world.write("precious")
    [lost] = world.archive().timelines
    world.empty()
    world.run(10, pause_ms=60_000)
    assert recorded_lag_s(world) > 600
    assert f"does not continue {lost.label}" in world.log[-1]
    with pytest.raises(InvalidOption, match="choose one with --chain"):
        world.read()
    world.restore(Request(chain=lost.label))
    assert recorded_lag_s(world) < 70
    assert (world.read(), world.archive().problems("", reads_files=True)) == ("precious", [])


def test_a_copy_that_runs_beside_its_original_makes_the_newest_state_ambiguous(
    world: World,
) -> None:
    world.write("original")
    world.restore(Request(), address=1)
    world.start(1, address=1)
    world.write("later")
    with pytest.raises(InvalidOption, match="several clusters"):
        world.read()


def test_a_restore_supersedes_changes_that_a_second_process_stores_late(world: World) -> None:
    world.start(1)
    point = world.write("restored")
    world.cluster.write("k", "the old cluster's last write")
    paused = world.processes.pop(1)
    paused.poll()
    world.restore(Request(point))
    world.run()
    world.processes[1] = paused
    world.run()
    assert (world.read(), world.archive().problems("", reads_files=True)) == ("restored", [])
    assert recorded_lag_s(world) < 70


def test_a_gap_stays_on_the_timeline_and_its_old_chain_expires() -> None:
    world = started(keep=1)
    make_gap(world)
    world.write("new")
    [timeline] = world.archive().timelines
    assert (len(timeline.fulls), len(timeline.runs), world.read()) == (1, 1, "new")


def test_deleting_every_key_does_not_end_the_timeline(world: World) -> None:
    good = world.write("good")
    for key in list(world.cluster.states[-1].records):
        world.cluster.delete(key.decode())
    world.start()
    world.run()
    make_gap(world)
    assert (len(world.archive().timelines), world.read(revision=good)) == (1, "good")


def test_a_timeline_of_format_1_gets_its_mark_before_the_second_poll() -> None:
    world = World()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(world.addresses[0], "put", lambda _key, _value: None)
        world.start()
        world.run()
    world.target.contents = {
        replace(file, series=file.timeline).name: b"" for file in world.target.files
    }
    world.start()
    world.processes[0].store()
    world.run(pause_ms=2000)
    assert (world.log, sum(file.is_full for file in world.target.files)) == ([], 1)


def test_a_mark_that_reached_an_emptied_cluster_is_ignored(world: World) -> None:
    revision = world.write("old")
    timeline = world.target.files[0].timeline
    world.empty()
    world.cluster.write(MARKS + timeline, {"revision": revision})
    for value in range(20):
        world.cluster.write("other", value)
    world.cluster.compact()
    world.run()
    assert len(tips_of(world.archive().timelines)) == 2


def format_1(series: str, second: int, revision: int) -> list[File]:
    full = File("kv", second * 1000, series, revision, revision % 1000)
    return [
        full,
        replace(full, time_ms=full.time_ms + 500, index=full.index + 1, after_index=full.index),
    ]


@pytest.mark.parametrize(
    ("series", "revision", "timelines", "tips"),
    [("a.2", 300, 1, 1), ("a.2", 1, 2, 2), ("b.2", 300, 2, 2), ("b.2", 10**12, 2, 1)],
    ids=["gap", "emptied", "another cluster", "restored"],
)
def test_the_relations_of_format_1_are_inferred(
    series: str, revision: int, timelines: int, tips: int
) -> None:
    found = timelines_of(format_1("a.1", 1, 200) + format_1(series, 9, revision), {})
    assert (len(found), len(tips_of(found))) == (timelines, tips)


# --- Retention -------------------------------------------------------------------------------


def test_unscheduled_full_backups_do_not_displace_the_history() -> None:
    world = started(keep=2, full_every_ms=HOUR_MS)
    first = world.write("first")
    for _ in range(3):
        make_gap(world)
    assert world.read(revision=first) == "first"
    world.run(2, pause_ms=HOUR_MS)
    assert sum(file.is_full for file in world.target.files) == 2


@pytest.mark.parametrize("address", [0, 1], ids=["in place", "a copy"])
def test_a_restored_cluster_deletes_nothing_of_the_one_that_it_came_from(address: int) -> None:
    world = started(keep=1, full_every_ms=60_000)
    too_early, wanted = world.write("too early"), world.write("wanted")
    before = set(world.target.contents)
    world.restore(Request(too_early), address)
    world.start(0, address)
    world.run(10, pause_ms=60_000)
    assert before <= set(world.target.contents)
    assert world.read(revision=wanted) == "wanted"
    assert [len(one.fulls) for one in world.archive().timelines] == [1, 1]
    replaced = world.archive().timelines[0].label
    assert f"--keep does not delete {replaced}" in world.log[-1]
    assert f"--chain {replaced} --changes` saves them" in world.log[-1]


@pytest.mark.parametrize("too_large", [".snapshot", ""], ids=["nearly full", "full"])
@pytest.mark.parametrize("has_gap", [False, True])
def test_a_lower_keep_makes_room_while_full_backups_fail(too_large: str, has_gap: bool) -> None:
    world = started(keep=5, full_every_ms=60_000)
    world.run(5, pause_ms=60_000)
    world.target.too_large = (too_large,)
    world.options = replace(world.options, keep=2)
    world.start()
    if has_gap:
        make_gap(world)
    world.run(1, pause_ms=60_000)
    assert sum(file.is_full for file in world.target.files) == 2


def test_retention_lists_the_target_before_it_relies_on_a_full_backup() -> None:
    world = started(keep=2, full_every_ms=10_000)
    world.write("kept")
    world.run(1, pause_ms=10_000)
    oldest, lost = (file for file in world.target.files if file.is_full)
    world.target.remove(lost.name)
    world.run(1, pause_ms=10_000)
    assert oldest in world.target.files


def test_a_lost_full_backup_is_replaced(world: World) -> None:
    world.write("kept")
    world.target.remove(next(file.name for file in world.target.files if file.is_full))
    world.run(2, pause_ms=LIST_MS)
    assert world.read() == "kept"


def test_a_full_backup_that_was_left_unverified_does_not_count() -> None:
    world = World()
    world.start()
    world.run(maintains=False)
    follower, keep = world.processes[0], world.target.keep

    def keep_and_fail(*arguments: object) -> None:
        keep(*arguments)
        raise ToolError("an unverified object may remain")

    world.target.keep = keep_and_fail
    assert not follower.maintain()
    world.clock.now_ms += LIST_MS
    follower.check()
    assert any(file.is_full for file in world.target.files)
    assert not follower.is_restorable


@pytest.mark.parametrize(
    ("is_downloaded", "signals", "is_finished"),
    [(False, 1, False), (True, 1, True), (True, 2, False)],
)
def test_only_a_second_signal_interrupts_the_verification_of_a_full_backup(
    is_downloaded: bool, signals: int, is_finished: bool
) -> None:
    world = World()
    world.start()
    world.run(maintains=False)
    follower, keep = world.processes[0], world.target.keep
    process = FollowProcess(follower, world.options, world.clock, world.log)

    def keep_and_signal(*arguments: object) -> None:
        if is_downloaded:
            keep(*arguments)
        for _ in range(signals):
            process.interrupt(KeyboardInterrupt())

    world.target.keep = keep_and_signal
    with nullcontext() if is_finished else pytest.raises(KeyboardInterrupt):
        follower.maintain()
    world.clock.now_ms += LIST_MS
    follower.check()
    assert follower.is_restorable == is_finished


# --- Work that follows what is new -----------------------------------------------------------


def test_segments_are_merged_without_a_private_key_or_a_read() -> None:
    key = pyrage.x25519.Identity.generate()
    world = started(recipients=[key.to_public()], merged_segments=10)
    revisions = [world.write(value) for value in range(30)]
    assert (len(world.target.files) <= 15, world.target.reads) == (True, 0)
    world.identities = [key]
    assert [world.read(revision=one) for one in revisions[::7]] == list(range(30))[::7]


def test_the_segments_of_an_earlier_process_are_merged() -> None:
    world = started(merged_segments=0)
    revisions = [world.write(value) for value in range(20)]
    world.options = replace(world.options, merged_segments=5)
    world.start()
    world.run()
    assert sum(bool(file.merge_token) for file in world.target.files) >= 3
    assert [world.read(revision=one) for one in revisions] == list(range(20))


def test_fourteen_days_are_about_a_thousand_files() -> None:
    day = [File("kv", 5000 * n, "c.1_g0_1", n, n + 1, n) for n in range(17_280)]
    groups = list(mergeable(Timeline(day)))
    assert 14 * len(groups) + len(day) - sum(map(len, groups)) < 1500


def test_a_start_lists_only_the_newest_files_before_it_stores() -> None:
    world = started(merged_segments=0)
    world.run(200, pause_ms=60_000, maintains=False)
    world.target.listed = 0
    world.start()
    world.run(maintains=False)
    assert 0 < world.target.listed <= 10


def test_a_reader_finds_segments_that_were_merged_after_its_listing() -> None:
    world = started(merged_segments=6)
    world.cluster.toggle_user("ann")
    revision = [world.write(value) for value in range(2)][-1]
    restoring, verifying, listed = world.archive(), world.archive(), set(world.target.files)
    for value in range(6):
        world.write(value)
    assert any(file.has_users for file in listed - set(world.target.files))
    world.log.clear()
    machine = restoring.restore(Request(revision), Users.LATEST).backup.machine
    assert (machine.revision, set(machine.users.users)) == (revision, {"ann"})
    assert (verifying.problems("", reads_files=True), world.log) == ([], [])


def test_a_listing_that_misses_both_sides_of_a_merge_is_no_hole() -> None:
    world = started(merged_segments=3)
    for value in range(6):
        world.write(value)
    names = world.target.names
    listings = [[name for name in names("") if not name.endswith(".merged")]]
    world.target.names = lambda prefix: listings.pop() if listings else names(prefix)
    assert world.archive().problems("", reads_files=True) == []


def test_a_chain_that_expires_during_its_verification_is_no_problem() -> None:
    world = started(keep=2, full_every_ms=60_000)
    world.run(2, pause_ms=60_000)
    archive = world.archive()
    world.run(1, pause_ms=60_000)
    assert archive.timelines[0].fulls[0] not in world.target.files
    assert archive.problems("", reads_files=True) == []


def test_segments_stay_if_their_merged_file_cannot_be_stored() -> None:
    world = started(merged_segments=3)
    world.target.too_large = (".merged",)
    revisions = [world.write(value) for value in range(6)]
    assert "merging segments failed" in world.log[-1]
    assert [world.read(revision=one) for one in revisions] == list(range(6))


def test_nothing_is_merged_until_the_target_allows_deletes() -> None:
    world = started(merged_segments=3)
    world.target.allows_deletes = False
    for value in range(6):
        world.write(value)
    count = len(world.target.files)
    assert not any(file.merge_token for file in world.target.files)
    world.target.allows_deletes = True
    world.run(1)
    assert len(world.target.files) < count


def test_segments_that_cannot_be_deleted_are_merged_only_once() -> None:
    world = started(merged_segments=3)

    def remove(name: str) -> None:
        if name in world.target.contents:
            raise ToolError("the object is locked")

    world.target.remove = remove
    for value in range(10):
        world.write(value)
        if value == 5:
            world.start()
    merged = [(file.from_index, file.index) for file in world.target.files if file.merge_token]
    assert len(merged) == len(set(merged)) > 1
