"""Declared prefixes: their limits, quota, erasure, reads, snapshots and backups."""

from contextlib import closing
from random import Random

import msgspec
import pytest
from msgspec.structs import replace

from kvorum.errors import Compacted, FutureRevision, SnapshotDamaged, StateDamaged
from kvorum.mvcc.commands import (
    Command,
    Compact,
    Delete,
    DeleteOp,
    EtcdTxn,
    ForgetKey,
    Put,
    PutOp,
    RemoveRetention,
    SetRetention,
    Txn,
)
from kvorum.mvcc.history import history_sources, rows
from kvorum.mvcc.history.event_history import EVENT_BYTES, SEGMENT_BYTES
from kvorum.mvcc.history.histories import HISTORY_STEP_MS
from kvorum.mvcc.history.history_sources import PageLimits, PrefixSource, SharedSource
from kvorum.mvcc.history.prefix_history import PrefixHistory
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import (
    EVERYTHING,
    KeyRange,
    RetentionDeclaration,
    StartReason,
    Status,
    prefix_range,
    single_key,
)
from tests.support.mvcc.dated_log import NO_LIMITS, DatedLog, blocks_of, changes_of, loaded

KEYS = prefix_range(b"s/")
SMALL_STEPS = Thresholds(delete_keys_max=4, step_keys=2)
ROW_BYTES = EVENT_BYTES + len(b"s/a") + len(b"1")


def declared(bytes_max: int = 1 << 20, age_s_max: int = 0, **options: Thresholds) -> DatedLog:
    log = DatedLog(**options)
    log.apply(Put("", b"s/a", b"0"), SetRetention("", b"s/", bytes_max, age_s_max))
    return log


def table(log: DatedLog) -> PrefixHistory:
    [only] = log.machine.retention.histories
    return only


def start(log: DatedLog) -> tuple[int, StartReason]:
    return table(log).start.revision, table(log).start.reason


def revisions(log: DatedLog, keys: KeyRange = KEYS) -> list[int]:
    return [past.event.revision for past in changes_of(log.machine, keys)]


def put_many(count: int) -> EtcdTxn:
    return EtcdTxn("", (), tuple(PutOp(b"s/%04d" % number, b"1") for number in range(count)))


# --- Declarations -------------------------------------------------------------------------


def test_the_history_starts_at_the_declaration_and_survives_compaction() -> None:
    log = DatedLog()
    log.apply(Put("", b"s/a", b"1"), SetRetention("", b"s/", 4096), Put("", b"s/a", b"2"))
    declared_ms = log.stamp.unix_ms
    log.apply(Put("", b"s", b"1"), Put("", b"s0", b"1"), Delete("", b"s/a"))
    log.compact()
    assert (revisions(log), log.machine.revision) == ([5, 2], 5)
    source = log.machine.history_of(KEYS)
    assert (source.oldest_revision, source.oldest_unix_ms) == (1, declared_ms)
    with pytest.raises(Compacted):
        log.machine.get_at(b"s/a", 2)


def test_changes_are_retained_across_the_segments_of_the_window() -> None:
    log = declared()
    log.apply(Put("", b"large", bytes(SEGMENT_BYTES)))
    log.apply(Put("", b"s/a", b"1"), Put("", b"large", b"1"), Put("", b"next segment", b"1"))
    log.apply(Txn("", (), (PutOp(b"k", b"1"), PutOp(b"s/b", b"1"))))
    assert [row.key for row in table(log).view().rows] == [b"s/a", b"s/b"]


@pytest.mark.parametrize("prefix", [b"s", b"s/a", b"", b"\xff"])
def test_a_prefix_that_overlaps_another_or_has_no_end_is_rejected(prefix: bytes) -> None:
    log = declared()
    assert log.apply(SetRetention("", prefix, 4096))[0].status is Status.CONFLICT


def test_64_adjacent_prefixes_each_get_their_own_changes() -> None:
    log = DatedLog()
    prefixes = [bytes((number,)) for number in range(65, 130)]
    statuses = [each.status for each in log.apply(*(SetRetention("", p, 999) for p in prefixes))]
    assert statuses == [Status.SUCCESS] * 64 + [Status.CONFLICT]
    assert log.apply(SetRetention("", b"A", 5000))[0].success, "limits can still be changed"
    log.apply(*(Put("", prefix, b"1") for prefix in prefixes))
    assert [len(each) for each in log.machine.retention.histories] == [1] * 64


@pytest.mark.parametrize(
    ("present", "wanted", "expected"),
    [
        ((9000, 5), (4000, 9), (9000, 9)),
        ((4000, 0), (9000, 5), (9000, 0)),
        ((1, 5), (1, 0), (1, 0)),
    ],
)
def test_only_raising_keeps_each_higher_limit(present, wanted, expected) -> None:
    log = declared(*present)
    log.apply(SetRetention("", b"s/", *wanted, only_raises=True))
    assert log.machine.declarations == [RetentionDeclaration(b"s/", *expected)]
    assert start(log) == (1, StartReason.DECLARED)


def test_a_removed_prefix_starts_anew() -> None:
    log = declared()
    log.apply(Put("", b"s/a", b"1"))
    outcomes = log.apply(
        RemoveRetention("", b"s/a"), RemoveRetention("", b"s/"), SetRetention("", b"s/", 4096)
    )
    assert [each.status for each in outcomes] == [Status.KEY_NOT_FOUND, *[Status.SUCCESS] * 2]
    assert (start(log), len(table(log))) == ((2, StartReason.DECLARED), 0)


def test_the_whole_budget_is_reserved_in_the_quota() -> None:
    log = DatedLog()
    log.stamp = replace(log.stamp, quota_bytes=10_000)
    assert log.apply(SetRetention("", b"s/", 10_001))[0].status is Status.FULL
    assert not log.machine.is_full, "a rejected budget does not stop other writes"
    log.apply(SetRetention("", b"s/", 9900))
    assert (log.machine.size_bytes, log.machine.data_bytes) == (9900, 0)
    assert log.apply(Put("", b"k", b"1"))[0].status is Status.FULL
    assert log.apply(SetRetention("", b"s/", 5000))[0].success, "a full store can lower a budget"
    assert log.apply(Put("", b"k", b"1"))[0].success


# --- Limits -------------------------------------------------------------------------------


def test_the_budget_drops_the_oldest_whole_revisions() -> None:
    log = declared(3 * ROW_BYTES)
    log.apply(EtcdTxn("", (), (PutOp(b"s/a", b"1"), PutOp(b"s/b", b"1"))), Put("", b"s/a", b"1"))
    dropped_ms = log.stamp.unix_ms
    assert (start(log), len(table(log))) == ((1, StartReason.DECLARED), 3)
    log.apply(Put("", b"s/a", b"1"))
    assert (start(log), table(log).size_bytes) == ((2, StartReason.BUDGET), 2 * ROW_BYTES)
    assert table(log).start.unix_ms == dropped_ms
    log.apply(SetRetention("", b"s/", ROW_BYTES))
    assert (start(log), len(table(log))) == ((3, StartReason.BUDGET), 1)


def test_a_revision_above_the_budget_becomes_the_start_without_being_copied() -> None:
    log = declared(10 * ROW_BYTES, thresholds=SMALL_STEPS)
    log.apply(put_many(500), Put("", b"s/a", b"1"))
    assert (start(log), len(table(log))) == ((2, StartReason.BUDGET), 1)
    assert table(log)._size < 14 * ROW_BYTES


def test_old_changes_expire_in_log_time_even_without_writes() -> None:
    log = declared(age_s_max=10)
    log.apply(Put("", b"s/a", b"1"))
    assert log.machine.due_ms(log.stamp) == log.stamp.time_ms + 10_000 + HISTORY_STEP_MS
    log.stamp = replace(log.stamp, unix_ms=log.stamp.unix_ms * 2)
    log.wait(9000)
    log.apply()
    assert len(table(log)) == 1, "neither the limit itself nor the wall clock expires it"
    log.apply()
    assert (start(log), len(table(log))) == ((2, StartReason.AGE), 0)


def test_dropped_rows_are_freed_in_steps_and_then_nothing_is_due() -> None:
    log = declared(age_s_max=1000)
    log.apply(put_many(3000))
    removed = table(log)
    log.apply(RemoveRetention("", b"s/"))
    assert 0 < len(removed._index) < 3000
    while log.machine.due_ms(log.stamp) <= log.stamp.time_ms:
        log.apply()
    assert (len(removed._index), log.machine.retention.expiry_ms) == (0, None)


# --- Erasure ------------------------------------------------------------------------------


@pytest.mark.parametrize("last", [Put("", b"s/secret", b"new"), Delete("", b"s/secret")])
def test_a_forgotten_value_is_in_no_history_and_no_snapshot(last: Command) -> None:
    log = declared()
    log.apply(Put("", b"s/secret", b"leaked"), Put("", b"copy", b"leaked"))
    log.apply(last, Put("", b"copy", b"new"), Put("", b"s/a", b"later"))
    log.apply(ForgetKey("", b"s/secret"))
    assert (start(log), revisions(log), revisions(log, EVERYTHING)) == (
        (4, StartReason.FORGET),
        [6],
        [],
    )
    assert not any(b"leaked" in block for block in blocks_of(log.machine))
    with pytest.raises(Compacted):
        log.machine.history_of(KEYS).keys_at(3, NO_LIMITS)


def test_forgetting_an_unchanged_key_keeps_the_table_and_the_events_of_its_own_entry() -> None:
    log = declared()
    log.apply(Put("", b"s/b", b"1"))
    log.apply(Put("", b"k", b"1"), ForgetKey("", b"s/a"), ForgetKey("", b"undeclared"))
    assert (start(log)[0], log.machine.compacted_revision) == (1, 2)


# --- Reads --------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("keys", "source"),
    [
        (KEYS, PrefixSource),
        (single_key(b"s/a"), PrefixSource),
        (KeyRange(b"s/a", b"s0"), PrefixSource),
        (KeyRange(b"s/a", b"s0\0"), SharedSource),
        (KeyRange(b"s/", None), SharedSource),
        (prefix_range(b"s"), SharedSource),
    ],
)
def test_a_table_is_read_only_if_it_has_the_whole_selection(keys: KeyRange, source: type) -> None:
    log = declared()
    log.apply(Put("", b"s/a", b"1"))
    assert type(log.machine.history_of(keys)) is SharedSource, "it reaches further back"
    log.compact()
    assert type(log.machine.history_of(keys)) is source


def random_command(random: Random, number: int) -> Command:
    key, other = (random.choice((b"s/", b"s/", b"t/")) + b"%d" % random.randrange(6) for _ in "ab")
    value = b"%d" % number
    return random.choice(
        (
            Put("", key, value),
            Put("", key, value, ttl_ms=2000),
            Delete("", key),
            EtcdTxn("", (), (PutOp(other, value), DeleteOp(b"s/", b"s/4"), PutOp(key, value))),
            EtcdTxn("", (), (PutOp(key, value), DeleteOp(key))),
        )
    )


def keys_at(machine: StateMachine, keys: KeyRange, revision: int, limit: int) -> list:
    items, first = [], b""
    while True:
        page = machine.history_of(keys).keys_at(revision, PageLimits(limit, 1 << 20), first)
        items += page.items
        if not page.more:
            return items
        first = page.last + b"\0"


def assert_same_reads(machine: StateMachine, window: StateMachine, random: Random) -> None:
    """Compare what is read from a table with the window of a store that is never compacted."""
    key = b"s/%d" % random.randrange(6)
    for keys in (KEYS, single_key(key)):
        source = machine.history_of(keys)
        oldest, newest = source.oldest_revision, source.revision
        expected = [p for p in changes_of(window, keys) if oldest < p.event.revision <= newest]
        assert changes_of(machine, keys) == expected
        revision = random.randint(max(1, oldest), newest)
        state = window.range(keys, revision=revision, limit=100, bytes_max=1 << 20)
        assert keys_at(machine, keys, revision, random.choice((1, 100))) == list(state.items)
    found = source.changes_of_key(revision + 1, 100)
    complete = window.history_of(keys).changes_of_key(revision + 1, 100)
    kept = [change for change in complete if change.revision > oldest]
    assert found[: len(kept)] == kept
    older = [change.record for change in complete[len(kept) :][:1] if change.record]
    assert [change.record for change in found[len(kept) :]] == older


@pytest.mark.parametrize("seed", range(2))
def test_a_table_equals_the_filtered_window_in_any_steps_and_pages(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rows, "CHUNK_ROWS", 4)
    monkeypatch.setattr(history_sources, "EXAMINED_MAX", 5)
    monkeypatch.setattr(history_sources, "EXAMINED_KEYS_MAX", 3)
    random, budget = Random(seed), (12 * ROW_BYTES, 40 * ROW_BYTES)[seed % 2]
    sliced, whole, window = declared(budget, thresholds=SMALL_STEPS), declared(budget), declared(0)
    for number in range(40):
        commands = [random_command(random, number) for _ in range(random.choice((1, 4)))]
        expected = window.apply(*commands)
        commands.append(Compact("", whole.machine.revision))
        whole.apply(*commands)
        outcomes = sliced.machine.start(whole.machine.applied_index, sliced.batch(*commands))
        while outcomes is None:
            assert_same_reads(sliced.machine, window.machine, random)
            outcomes = sliced.machine.resume()
        assert outcomes[:-1] == expected
        assert sliced.machine.state_hash == whole.machine.state_hash
        assert_same_reads(whole.machine, window.machine, random)
        assert table(whole).size_bytes <= budget
        if number % 7 == 0:
            whole.machine.adopt(loaded(blocks_of(sliced.machine)))


def test_the_revisions_of_a_paused_entry_have_no_history_yet() -> None:
    log = declared(thresholds=SMALL_STEPS)
    assert log.machine.start(2, log.batch(*(Put("", b"s/a", b"1") for _ in range(9)))) is None
    assert (log.machine.revision, log.machine.complete_revision) == (10, 1)
    with pytest.raises(FutureRevision):
        log.machine.history_of(KEYS).changes(2, 0, NO_LIMITS)


# --- Snapshots and backups ----------------------------------------------------------------


def test_a_frozen_state_is_not_affected_by_later_entries() -> None:
    log = declared(600 * ROW_BYTES)
    log.apply(put_many(300))
    log.compact()
    expected = changes_of(log.machine, KEYS)
    with closing(log.machine.freeze()) as frozen:
        log.apply(Put("", b"s/a", b"1"), put_many(400))
        log.apply(RemoveRetention("", b"s/"))
        assert changes_of(loaded(list(frozen.blocks())), KEYS) == expected


def test_damage_to_a_row_or_a_declaration_is_found() -> None:
    log = declared()
    log.apply(Put("", b"s/a", b"1"))
    chunk = table(log)._rows._chunks[0]
    chunk[0] = replace(chunk[0], previous=replace(chunk[0].previous, value=b"9"))
    with closing(log.machine.freeze()) as frozen, pytest.raises(StateDamaged, match="retained"):
        list(frozen.verify_past())
    table(log).declaration = RetentionDeclaration(b"s/", 1, 0)
    with pytest.raises(StateDamaged, match="declarations"):
        log.machine.freeze(with_past=False)


@pytest.mark.parametrize(
    ("damage", "reason"),
    [
        (lambda blocks: blocks[:-1], "hash"),
        (lambda blocks: [*blocks[:-2], blocks[-1]], "before their declaration"),
        (lambda blocks: [*blocks, blocks[-1]], "changes are not in order"),
        (lambda blocks: [*blocks, blocks[-2]], "prefixes overlap"),
        (lambda blocks: [*blocks, blocks[-3]], "authors are not in order"),
        (lambda blocks: [*blocks[:-1], blocks[-1].replace(b"s/a", b"t/a")], "outside"),
        (lambda blocks: [b"\x09" + blocks[0][1:], *blocks[1:]], "at format level 9"),
    ],
)
def test_an_inconsistent_snapshot_is_rejected(damage, reason: str) -> None:
    log = declared()
    log.apply(Put("", b"s/a", b"1"))
    with pytest.raises(SnapshotDamaged, match=reason):
        loaded(damage(blocks_of(log.machine)))


@pytest.mark.parametrize("with_past", [False, True])
def test_a_restore_keeps_the_declarations_and_starts_an_empty_history(*, with_past: bool) -> None:
    log = declared(4096, 60)
    log.apply(Put("", b"s/a", b"1"))
    blocks = blocks_of(log.machine, with_past=with_past)
    if not with_past:
        assert blocks[0][0] == 3
        assert {msgspec.msgpack.decode(block)[0] for block in blocks[1:]} == {3}
        blocks = blocks_of(loaded(blocks), with_past=False)  # a copy of a backup
    log.machine = loaded(blocks)
    log.machine.rebase(1000)
    log.machine = loaded(blocks_of(log.machine))
    assert (log.machine.level, log.machine.members) == (10, {})
    assert log.machine.declarations == [RetentionDeclaration(b"s/", 4096, 60)]
    assert (start(log), len(table(log)), table(log).start.unix_ms) == (
        (1002, StartReason.RESTORE),
        0,
        0,
    )
    log.apply()
    assert table(log).start.unix_ms == log.stamp.unix_ms


def test_a_backup_without_declarations_is_restored_at_its_own_level() -> None:
    log = DatedLog()
    log.apply(Put("", b"k", b"1"))
    machine = loaded(blocks_of(log.machine, with_past=False))
    machine.rebase(1000)
    assert machine.level == 3
