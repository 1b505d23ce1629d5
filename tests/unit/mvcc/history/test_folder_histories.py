"""The history that each folder keeps beyond the shared one, and what messages cost in histories."""

import pytest
from msgspec.structs import replace

from kvorum.errors import Compacted
from kvorum.mvcc.commands import (
    Command,
    Compact,
    CompactShared,
    Delete,
    DeleteOp,
    EtcdTxn,
    ForgetKey,
    InChangeset,
    Put,
    PutOp,
    SetRetention,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import CHANGESETS_LEVEL, FAIR_SHARING_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.history.event_history import EVENT_BYTES
from kvorum.mvcc.history.folder_chunks import sole_folder
from kvorum.mvcc.history.histories import HISTORY_STEP_MS
from kvorum.mvcc.thresholds import THRESHOLDS, Thresholds
from kvorum.mvcc.types import Event, Label, Outcome, Status, prefix_range
from tests.support.mvcc.dated_log import NO_LIMITS, DatedLog, blocks_of, changes_of, loaded

SHARE_BYTES = 4000
SHOP = prefix_range(b"shop/")


def team_log(thresholds: Thresholds = THRESHOLDS, level: int = TEAMS_LEVEL) -> DatedLog:
    log = DatedLog(thresholds, level)
    log.stamp = replace(log.stamp, history_bytes_max=16 * SHARE_BYTES)
    return log


def flood(log: DatedLog, key: bytes = b"busy/status") -> None:
    """Push everything that was written before out of the shared history."""
    before = log.machine.revision
    for _ in range(4):
        log.apply(*[Put("", key, b"1" * 1000)] * 20)
    assert log.machine.compacted_revision > before


def revisions(log: DatedLog, prefix: bytes = b"shop/") -> list[int]:
    return [past.event.revision for past in changes_of(log.machine, prefix_range(prefix))]


def labelled(log: DatedLog, key: bytes, label: Label) -> Outcome:
    index = log.machine.applied_index + 1
    command = encode_command(InChangeset(Put(f"labelled-{index}", key, b"1"), label))
    return log.machine.apply(index, encode_batch([command], log.stamp))[0]


def has_changeset(log: DatedLog, number: int) -> bool:
    return log.machine.history_of_changeset(number).has_all_of(number)


def is_stored(log: DatedLog, value: bytes) -> bool:
    return any(value in block for block in blocks_of(log.machine))


def test_another_folders_traffic_leaves_the_history_but_not_the_watches() -> None:
    log = team_log()
    log.apply(Put("", b"shop/rate", b"50"), Put("", b"other", b"1"), Delete("", b"shop/rate"))
    flood(log)
    assert (revisions(log), has_changeset(log, 3)) == ([3, 1], True)
    page = log.machine.history_of(SHOP).keys_at(2, NO_LIMITS)
    assert [(key, record.value) for key, record in page.items] == [(b"shop/rate", b"50")]
    assert log.machine.history_of(prefix_range(b"shop/")).oldest_revision == 0
    with pytest.raises(Compacted):
        log.machine.events(2, 1)


def test_a_busy_folder_keeps_nothing_beyond_the_shared_history() -> None:
    log = team_log()
    flood(log)
    machine = log.machine
    assert machine.folder_histories.size_bytes == 0
    assert revisions(log, b"busy/") == [*range(machine.revision, machine.compacted_revision, -1)]


@pytest.mark.parametrize(
    ("keys", "folder"),
    [
        ([[b"a/1"]], b"a/"),
        ([[b"a/2", b"a/1"], [b"a/3"]], b"a/"),
        ([[b"one", b"two"]], b""),
        ([[b"a/1", b"b/1", b"a/2"]], None),
        ([[b"a/1"], [b"a/2", b"a"]], None),
        ([[b"a/1", b"a/2"], [b"a/3", b"a/4"]], None),  # Too many to test without a pause.
        ([[]], None),
    ],
)
def test_the_sole_folder_of_revisions(keys: list[list[bytes]], folder: bytes | None) -> None:
    revisions = [[Event(2, key, None, None) for key in each] for each in keys]
    entries = [events[0] if len(events) == 1 else events for events in revisions]
    assert sole_folder(entries, 3) == folder


def test_a_folder_that_is_no_longer_busy_keeps_its_last_changes() -> None:
    log = team_log()
    for _ in range(100):
        log.apply(*[Put("", b"shop/a", b"1")] * 5)
    twin = loaded(blocks_of(log.machine))
    flood(log)
    for data in log.entries[100:]:
        twin.apply(twin.applied_index + 1, data)
    assert (revisions(log), twin.state_hash) == (list(range(500, 487, -1)), log.hashes[-1])


def test_a_folder_keeps_exactly_its_share() -> None:
    log = team_log()
    log.apply(*[Put("", b"shop/a", b"1")] * 30)
    flood(log)
    assert len(revisions(log)) == SHARE_BYTES // (EVENT_BYTES + len(b"shop/a1"))


def test_a_revision_above_the_share_is_not_kept_and_is_read_in_steps() -> None:
    log = team_log(Thresholds(step_keys=10))
    log.apply(EtcdTxn("", (), tuple(PutOp(b"shop/%d" % n, b"1") for n in range(500))))
    pauses = 0
    outcomes = log.machine.start(2, log.batch())
    while outcomes is None:
        outcomes, pauses = log.machine.resume(), pauses + 1
    assert (log.machine.compacted_revision, revisions(log)) == (1, [])
    assert pauses >= 50


def test_a_changeset_lasts_while_each_of_its_folders_has_it() -> None:
    log = team_log()
    log.apply(Txn("", (), (PutOp(b"shop/a", b"1"), PutOp(b"pay/a", b"1"))))
    first = labelled(log, b"shop/b", Label(0, "deploy")).changeset
    flood(log)
    assert labelled(log, b"mail/b", Label(first)).changeset == first
    flood(log)
    assert (has_changeset(log, 1), has_changeset(log, first)) == (True, True)
    flood(log, b"pay/status")
    assert (has_changeset(log, 1), has_changeset(log, first)) == (False, True)
    flood(log, b"mail/status")
    assert (has_changeset(log, first), revisions(log)) == (False, [first, 1])


def test_the_largest_history_gives_way_first() -> None:
    log = team_log()
    log.apply(Put("", b"shop/a", b"1"))
    for number in range(30):
        log.apply(*[Put("", b"%d/a" % number, b"1")] * 13)
    flood(log)
    assert 14 * SHARE_BYTES < log.machine.folder_histories.size_bytes <= 16 * SHARE_BYTES
    assert revisions(log) == [1]


def test_further_folders_use_the_shared_history_until_a_place_is_free() -> None:
    log = team_log(Thresholds(folder_histories_max=3))
    log.apply(*(Put("", b"%d/a" % number, b"1") for number in range(4)))
    flood(log)
    assert (revisions(log, b"2/"), revisions(log, b"3/")) == ([3], [])
    assert (
        log.machine.history_of(prefix_range(b"3/")).oldest_revision
        == log.machine.compacted_revision
    )
    log.apply(ForgetKey("", b"0/a"))
    [outcome] = log.apply(Put("", b"3/a", b"2"))
    flood(log)
    assert revisions(log, b"3/") == [outcome.revision]


def create_and_empty(log: DatedLog, count: int) -> None:
    for number in range(count):
        log.apply(Put("", b"pr-%d/k" % number, b"1"), Delete("", b"pr-%d/k" % number))


def with_places(log: DatedLog) -> set[bytes]:
    return set(log.machine.folder_histories.by_folder)


def few_places_log() -> DatedLog:
    """Return a log with four places, of which two may stay with empty folders."""
    return team_log(Thresholds(folder_histories_max=4, empty_folders_kept=2), FAIR_SHARING_LEVEL)


def test_empty_folders_give_up_their_places_from_level_13_on() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    create_and_empty(log, 256)
    log.apply(Put("", b"shop/rate", b"1"))
    assert b"shop/" not in with_places(log)
    log.machine.apply_level(log.machine.applied_index + 1, FAIR_SHARING_LEVEL)
    [outcome] = log.apply(Delete("", b"shop/rate"))
    log.apply(CompactShared("", log.machine.revision))
    assert has_changeset(log, outcome.revision)
    log.apply(*(Put("", b"new-%d/k" % number, b"1") for number in range(300)))
    kept = {b"shop/", *(b"pr-%d/" % number for number in range(193, 256))}
    assert {folder for folder in with_places(log) if not folder.startswith(b"new")} == kept


@pytest.mark.parametrize("is_compacted", [False, True])
@pytest.mark.parametrize("is_reloaded", [False, True])
def test_the_empty_folder_that_was_written_longest_ago_gives_way(
    *, is_compacted: bool, is_reloaded: bool
) -> None:
    log = few_places_log()
    log.apply(Put("", b"old/k", b"1"))
    create_and_empty(log, 3)
    create_and_empty(log, 1)
    if is_compacted:
        log.apply(CompactShared("", log.machine.revision))
    if is_reloaded:
        log.machine.adopt(loaded(blocks_of(log.machine)))
    log.apply(Put("", b"shop/k", b"1"), Put("", b"late/k", b"1"))
    assert with_places(log) == {b"old/", b"pr-0/", b"pr-2/", b"shop/"}
    assert log.machine.folder_histories.evictions == 1
    log.apply(CompactShared("", log.machine.revision))
    assert (revisions(log), revisions(log, b"pr-1/"), revisions(log, b"pr-2/")) == (
        [10],
        [],
        [7, 6],
    )


def test_a_folder_that_is_emptied_later_in_the_same_entry_keeps_its_undo() -> None:
    log = few_places_log()
    log.apply(Put("", b"old/k", b"1"))
    create_and_empty(log, 3)
    _, deleted = log.apply(Put("", b"new/k", b"1"), Delete("", b"old/k"))
    log.apply(CompactShared("", log.machine.revision))
    assert with_places(log) == {b"old/", b"pr-1/", b"pr-2/", b"new/"}
    assert has_changeset(log, deleted.revision)


def test_of_equal_histories_only_as_many_give_way_as_must() -> None:
    log = team_log()
    log.apply(*(Put("", b"%03d/a" % number, b"1") for number in range(250)))
    flood(log)
    kept = [table for table in log.machine.folder_histories.by_folder.values() if len(table)]
    assert len(kept) == 16 * SHARE_BYTES // (EVENT_BYTES + len(b"000/a"))


def test_old_changes_expire_even_without_writes() -> None:
    log = team_log()
    log.stamp = replace(log.stamp, history_age_s_max=100)
    log.apply(Put("", b"shop/a", b"1"))
    written_ms = log.stamp.time_ms
    log.apply(CompactShared("", 1))
    assert log.machine.due_ms(log.stamp) == written_ms + 100_000 + HISTORY_STEP_MS
    log.wait(98_000)
    log.apply()
    assert revisions(log) == [1]
    log.apply()
    assert (revisions(log), log.machine.folder_histories.by_folder) == ([], {})
    assert log.machine.due_ms(log.stamp) is None


@pytest.mark.parametrize(
    ("erasure", "kept"),
    [(Compact("", 5), []), (ForgetKey("", b"shop/secret"), [1])],
)
def test_an_erased_value_is_in_no_folder(erasure: Command, kept: list[int]) -> None:
    log = team_log()
    log.apply(Put("", b"pay/a", b"1"))
    for value in (b"leaked", b"new"):
        log.apply(Put("", b"shop/secret", value), Put("", b"_mirrors/shop", value))
    log.apply(Put("", b"shop/later", b"1"))
    flood(log)
    log.apply(CompactShared("", log.machine.revision))
    assert is_stored(log, b"leaked"), "etcd's compaction leaves the folders alone"
    assert log.apply(erasure)[0].success
    assert not is_stored(log, b"leaked")
    assert (revisions(log), revisions(log, b"pay/")) == ([6], kept)


def test_a_compaction_fails_only_if_no_history_reaches_back_to_it() -> None:
    log = team_log()
    log.apply(*[Put("", b"shop/a", b"1")] * 5)
    flood(log)
    outcomes = log.apply(CompactShared("", 3), Compact("", 3), Compact("", 2))
    assert [each.status for each in outcomes] == [
        Status.COMPACTED,
        Status.SUCCESS,
        Status.COMPACTED,
    ]
    assert revisions(log) == [5, 4]


def test_an_upgrade_protects_what_the_shared_history_still_has() -> None:
    log = team_log(level=CHANGESETS_LEVEL)
    log.apply(Put("", b"shop/a", b"1"))
    flood(log)
    [outcome] = log.apply(Put("", b"shop/a", b"2"))
    log.machine.apply_level(log.machine.applied_index + 1, TEAMS_LEVEL)
    flood(log)
    assert revisions(log) == [outcome.revision]


def test_a_range_of_folders_reaches_as_far_as_the_shortest() -> None:
    log = team_log()
    log.apply(Put("", b"shop/a", b"1"), Put("", b"shop", b"1"), Put("", b"shopping/a", b"1"))
    log.apply(Txn("", (), (DeleteOp(b"shop", b"shoq"),)))
    flood(log)
    assert revisions(log, b"shop") == [4, 4, 4, 3, 2, 1]
    flood(log, b"shopping/status")
    assert min(revisions(log, b"shop")) > log.machine.compacted_revision


@pytest.mark.parametrize(("message", "size_bytes"), [("deploy", 134), ("🚀 deploy", 160)])
def test_only_messages_from_level_12_count_toward_each_budget(
    message: str, size_bytes: int
) -> None:
    log = team_log(level=CHANGESETS_LEVEL)
    log.apply(SetRetention("", b"shop/", 1 << 20))
    labelled(log, b"shop/a", Label(0, message))
    log.machine.apply_level(log.machine.applied_index + 1, TEAMS_LEVEL)
    labelled(log, b"shop/b", Label(0, message))
    expected = 2 * (EVENT_BYTES + len(b"shop/a")) + size_bytes
    for machine in (log.machine, loaded(blocks_of(log.machine))):
        assert (machine.history_bytes, machine.retention.size_bytes) == (expected, expected)
    flood(log)
    assert loaded(blocks_of(log.machine)).folder_histories.size_bytes == expected


def test_spare_histories_are_counted_in_the_middle_of_a_large_write() -> None:
    thresholds = replace(THRESHOLDS, empty_folders_kept=0, step_keys=2, delete_keys_max=2)
    log = team_log(thresholds, FAIR_SHARING_LEVEL)
    log.apply(Put("", b"gone/a", b"1"), Delete("", b"gone/a"))
    flood(log)
    log.apply(*(Put("", b"busy/%d" % number, b"1") for number in range(20)))
    machine, counts = log.machine, set()
    delete = encode_command(EtcdTxn("large", (), (DeleteOp(b"busy/0", b"busy/a"),)))

    outcomes = machine.start(machine.applied_index + 1, encode_batch([delete], log.stamp))
    while outcomes is None:
        counts.add(machine.count_spare_histories())
        outcomes = machine.resume()

    assert counts == {1}
