"""Pinned changesets and ended leases in the state machine, through snapshots and compaction."""

import pytest
from msgspec.structs import force_setattr, replace

from kvorum.errors import StateDamaged
from kvorum.mvcc.commands import (
    Delete,
    ForgetKey,
    LeaseGrant,
    PinChangeset,
    Put,
    PutOp,
    RevertTxn,
    SetRetention,
    Txn,
)
from kvorum.mvcc.format_level import CHANGESETS_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.history import ended_leases
from kvorum.mvcc.history.pins import FINISHED_MS, PIN_MS, PINS_MAX
from kvorum.mvcc.requests.fingerprints import fingerprint_of, outline_of
from kvorum.mvcc.types import Status
from tests.support.mvcc.dated_log import DatedLog, blocks_of, loaded


def pinned(log: DatedLog) -> list[int]:
    return [pin.changeset.number for pin in log.machine.pins]


def test_a_large_changeset_is_pinned_in_steps_and_survives_a_snapshot() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.apply(Txn("", (), tuple(PutOp(b"%d" % number, b"1") for number in range(3000))))
    machine = log.machine
    steps = 1
    outcomes = machine.start(machine.applied_index + 1, log.batch(PinChangeset("", 1)))
    while outcomes is None:
        assert not machine.pins
        outcomes, steps = machine.resume(), steps + 1
    assert steps > 10
    log.compact()
    copy = loaded(blocks_of(machine))
    assert (copy.state_hash, list(copy.pins)) == (machine.state_hash, list(machine.pins))
    assert not loaded(blocks_of(machine, with_past=False)).pins
    force_setattr(machine.pins.find(1).changeset.changes[7], "key", b"flipped")
    with pytest.raises(StateDamaged, match="pinned"):
        blocks_of(machine)


def test_a_pin_ends_after_an_hour_soon_after_its_revert_or_when_a_key_is_erased() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.apply(*(Put("", b"k", b"1") for _ in range(3)))
    log.apply(*(PinChangeset("", number) for number in (1, 2, 3)), PinChangeset("", 1, True))
    log.compact()
    assert log.machine.due_ms(log.stamp) <= log.stamp.time_ms + FINISHED_MS
    log.wait(FINISHED_MS)
    log.apply(PinChangeset("", 3))
    assert pinned(log) == [2, 3]
    log.wait(PIN_MS - FINISHED_MS)
    log.apply()
    assert pinned(log) == [3]
    *_, outcome = log.apply(ForgetKey("", b"k"), PinChangeset("", 3))
    assert (outcome.status, pinned(log)) == (Status.COMPACTED, [])


def test_erasing_a_key_ends_only_the_pins_that_can_hold_its_values() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    keys = (b"shop/a", b"shop/secret", b"_mirrors/shop/@app/copy", b"_mirrors", b"billing/a")
    log.apply(*(Put("", key, b"1") for key in keys))
    log.apply(*(PinChangeset("", number + 1) for number in range(len(keys))))
    log.apply(ForgetKey("", b"shop/secret"))
    assert pinned(log) == [1, 4, 5]
    assert loaded(blocks_of(log.machine)).state_hash == log.machine.state_hash


@pytest.mark.parametrize(("bytes_max", "count"), [(1 << 20, PINS_MAX), (600, 3), (0, 1)])
def test_only_finished_pins_give_way(bytes_max: int, count: int) -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.stamp = replace(
        log.stamp,
        history_bytes_max=bytes_max,
        history_age_s_min=100,
        history_recent_bytes_max=1 << 20,
    )
    log.apply(*(Put("", b"k", b"1") for _ in range(count + 1)))
    outcomes = log.apply(*(PinChangeset("", number + 1) for number in range(count + 1)))
    assert [each.status for each in outcomes] == [Status.SUCCESS] * count + [Status.TOO_MANY]
    log.apply(PinChangeset("", 1, True), PinChangeset("", count + 1))
    assert pinned(log) == list(range(2, count + 2))


def test_a_deadline_is_kept_while_a_history_or_a_pin_has_its_change() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    keys = (b"kept/a", b"pinned", b"other")
    log.apply(
        SetRetention("", b"kept/", 10_000), *(Put("", key, b"1", ttl_ms=9000) for key in keys)
    )
    deadline_ms = log.stamp.time_ms + 9000
    log.apply(*(Delete("", key) for key in keys))
    log.apply(PinChangeset("", 5))
    log.compact()
    for _ in range(64):
        log.apply()
    rows = list(log.machine.ended_leases.rows())
    assert [(row.key, row.deadline_ms) for row in rows] == [(key, deadline_ms) for key in keys[:2]]
    assert list(loaded(blocks_of(log.machine)).ended_leases.rows()) == rows
    restored = loaded(blocks_of(log.machine, with_past=False))
    restored.rebase(1000)
    assert list(restored.ended_leases.rows()) == rows[:1]


def test_ended_leases_are_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ended_leases, "EXPIRED_MAX", 5)
    log = DatedLog(level=TEAMS_LEVEL)
    log.stamp = replace(log.stamp, history_revisions_max=20)
    for turn in range(50):
        puts = [Put("", b"_locks/a", b"1", ttl_ms=9000) for _ in range(20)]  # in no other history
        log.apply(*puts, LeaseGrant("", f"l{turn}", 1000))
        assert len(log.machine.ended_leases) <= 2 * 40 + 5


def test_a_lease_that_ends_again_has_only_its_last_row() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.apply(LeaseGrant("", "once", 1000))
    for turn in range(6):
        log.apply(LeaseGrant("", "again", 1000), Put("", b"k", b"1"))
        log.apply()
        copy = loaded(blocks_of(log.machine)).ended_leases
        assert [(row.id, row.revision) for row in copy.rows()] == [("once", 1), ("again", turn + 1)]


def test_nothing_is_recorded_below_format_level_12() -> None:
    log = DatedLog(level=CHANGESETS_LEVEL)
    log.apply(Put("", b"k", b"1", ttl_ms=9000), Delete("", b"k"), LeaseGrant("", "l", 1000))
    log.apply()
    assert not log.machine.ended_leases


@pytest.mark.parametrize(("left_ms", "quota_bytes"), [(0, 0), (5000, 1), (5000, 0)])
def test_a_lease_is_revived_only_with_its_key(left_ms: int, quota_bytes: int) -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.stamp = replace(log.stamp, quota_bytes=quota_bytes)
    lease = "ttl-7", 9000, log.stamp.time_ms + 1000 + left_ms
    txn = RevertTxn("", (), (PutOp(b"k", b"1", "ttl-7"),), revived=(lease,))
    [outcome] = log.apply(txn)
    is_revived = bool(left_ms and not quota_bytes)
    assert (outcome.success, log.machine.lease_count) == (is_revived, is_revived)
    assert outline_of(outcome.fingerprint) == outline_of(fingerprint_of(Txn("", (), txn.then)))
