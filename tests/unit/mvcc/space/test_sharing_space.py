"""The reserve of a full store, and the quotas of prefixes."""

from contextlib import closing

import pytest
from msgspec.structs import replace

from kvorum.errors import StateDamaged
from kvorum.mvcc.commands import (
    Delete,
    DeleteOp,
    EtcdTxn,
    LeaseGrant,
    Put,
    PutOp,
    RemoveQuota,
    RemoveRetention,
    SetAlarm,
    SetQuota,
    SetRetention,
    Txn,
)
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.space import reserve
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.space.declarations import PrefixLimits
from kvorum.mvcc.space.folder_sizes import FolderSizes
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import Consumer, Outcome, Status
from kvorum.schemas.space import KEY_BYTES, QUOTAS_MAX, Limit
from tests.support.mvcc.dated_log import DatedLog, blocks_of, loaded

QUOTA_BYTES = 200_000
RESERVE_BYTES = 10_000


def put(key: bytes, size_bytes: int) -> Put:
    """Return a put whose key counts exactly this size."""
    return Put("", key, b"1" * (size_bytes - KEY_BYTES - len(key)))


def one(log: DatedLog, command) -> Outcome:
    (outcome,) = log.apply(command)
    return outcome


def full_store(level: int = TEAMS_LEVEL) -> DatedLog:
    """Return a store at its quota, whose largest folder is search/."""
    log = DatedLog(level=level)
    log.stamp = replace(log.stamp, quota_bytes=QUOTA_BYTES)
    log.apply(put(b"pay/a", 1000), put(b"shop/a", 1000), put(b"search/a", QUOTA_BYTES - 2000))
    assert one(log, put(b"search/b", 300)).status is Status.FULL
    return log


def declared(log: DatedLog, prefix: bytes):
    return log.machine.table(DECLARATIONS).by_prefix[prefix]


def test_a_full_store_stops_only_its_largest_folder_and_names_it() -> None:
    log = full_store()
    assert one(log, put(b"pay/b", 300)).success
    assert one(log, LeaseGrant("", "l", 60_000)).success
    assert one(log, put(b"_locks/pay/job/l", 300)).success
    rejected = one(log, put(b"search/b", 300))
    assert (rejected.result.limit, rejected.result.largest) == (Limit.FULL, Consumer(b"search/"))
    assert "the most by the folder 'search/'" in rejected.detail


def test_below_level_12_there_is_no_reserve_and_no_recorded_limit() -> None:
    rejected = one(full_store(TEAMS_LEVEL - 1), put(b"pay/b", 300))
    assert (rejected.status, rejected.result) == (Status.FULL, None)


def test_each_folder_gets_half_of_what_is_left_and_its_deletes_count() -> None:
    log = full_store()
    assert one(log, put(b"pay/b", RESERVE_BYTES // 2 + 1)).result.limit is Limit.RESERVE
    assert one(log, put(b"pay/b", RESERVE_BYTES // 2)).success
    assert not one(log, put(b"pay/a", 1001)).success
    assert not one(log, put(b"shop/b", RESERVE_BYTES // 4 + 1)).success
    assert one(log, put(b"shop/b", RESERVE_BYTES // 4)).success
    log.apply(Delete("", b"pay/b"))
    assert one(log, put(b"pay/c", 3000)).success


def test_new_folders_share_one_allowance_but_the_internal_ones_do_not() -> None:
    log = full_store()
    stored = [one(log, put(b"new%d/k" % number, 1000)).success for number in range(9)]
    assert stored == [True] * 5 + [False] * 4
    assert not one(log, put(b"new0/more", 300)).success
    assert one(log, put(b"_locks/a", 1000)).success
    assert one(log, put(b"pay/b", 1000)).success


def test_the_shares_are_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reserve, "OWN_SHARES_MAX", 1)
    monkeypatch.setattr(reserve, "POOLED_MAX", 2)
    log = full_store()
    keys = b"pay/b", b"shop/b", b"x/k", b"y/k"
    assert [one(log, put(key, 300)).success for key in keys] == [True, True, True, False]
    log.apply(Delete("", b"x/k"))
    assert one(log, put(b"y/k", 300)).success


def test_leases_that_fill_the_store_do_not_stop_a_folder() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.stamp = replace(log.stamp, quota_bytes=32_300)
    log.apply(put(b"pay/a", 300))
    grants = log.apply(*(LeaseGrant("", f"l{number}", 600_000) for number in range(101)))
    assert [outcome.success for outcome in grants] == [True] * 100 + [False]
    assert "the most by the leases" in grants[-1].detail
    assert one(log, put(b"pay/b", 300)).success


def test_an_alarm_closes_the_reserve() -> None:
    log = full_store()
    log.apply(SetAlarm("", 1, is_on=True))
    assert one(log, put(b"pay/b", 300)).result.limit is Limit.ALARM


def test_relief_ends_the_shares_and_a_snapshot_keeps_them() -> None:
    log = full_store()
    log.apply(put(b"pay/b", RESERVE_BYTES // 2))
    log.machine.adopt(loaded(blocks_of(log.machine)))
    assert not one(log, put(b"pay/c", 300)).success
    log.apply(Delete("", b"search/a"))
    assert not log.machine.is_full
    log.apply(put(b"search/a", QUOTA_BYTES - log.machine.size_bytes))
    assert one(log, put(b"pay/c", RESERVE_BYTES // 2)).success


def test_a_write_beyond_a_quota_changes_nothing_and_does_not_fill_the_store() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.apply(SetQuota("", b"shop/", 2000), put(b"shop/a", 1500))
    revision, large = log.machine.revision, PutOp(b"shop/b", b"1" * 300)
    for command in (
        put(b"shop/b", 501),
        Txn("", (), (PutOp(b"other", b"1"), large)),
        EtcdTxn("", (), (PutOp(b"other", b"1"), large)),
    ):
        rejected = one(log, command)
        assert rejected.status is Status.FULL
        assert "'shop/'" in rejected.detail
        assert "1,500 of 2,000 bytes" in rejected.detail
    assert (log.machine.revision, log.machine.is_full) == (revision, False)
    assert one(log, put(b"shop/b", 500)).success


@pytest.mark.parametrize("kind", [Txn, EtcdTxn])
def test_writes_that_need_no_space_work_above_a_quota(kind) -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.apply(put(b"shop/a", 3000), put(b"shop/b", 3000), SetQuota("", b"shop/", 1024))
    assert one(log, put(b"shop/a", 3000)).success
    assert not one(log, put(b"shop/a", 3001)).success
    swap = DeleteOp(b"shop/b", b"shop/c"), PutOp(b"shop/c", b"1" * 2000)
    assert one(log, kind("", (), swap)).success


def test_a_run_of_puts_stops_at_each_of_two_nested_quotas() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.apply(SetQuota("", b"shop/", 5000), SetQuota("", b"shop/carts/", 3000))
    keys = [b"shop/%b/%d" % (name, number) for name in (b"carts", b"x") for number in range(5)]
    stored = [outcome.success for outcome in log.apply(*(put(key, 1000) for key in keys))]
    assert stored == [True, True, True, False, False, True, True, False, False, False]


def test_existing_keys_are_counted_in_steps_while_writes_continue() -> None:
    log = DatedLog(Thresholds(counted_keys_max=2), TEAMS_LEVEL)
    log.apply(*(put(b"shop/a/%d" % number, 1000) for number in range(7)))
    log.apply(SetQuota("", b"shop/a/", 50_000))
    assert declared(log, b"shop/a/").size_bytes == 2000
    assert log.machine.due_ms(log.stamp) <= log.machine.time_ms
    log.apply(put(b"shop/a/0", 1100), put(b"shop/a/6", 1010), Delete("", b"shop/a/2"))
    log.machine.adopt(loaded(blocks_of(log.machine)))
    log.apply()
    assert (declared(log, b"shop/a/").size_bytes, declared(log, b"shop/a/").uncounted) == (
        6110,
        None,
    )


def test_one_declaration_has_both_limits_and_each_is_removed_alone() -> None:
    log = DatedLog(level=TEAMS_LEVEL - 1)
    log.apply(SetRetention("", b"shop/", 4096, 60), put(b"shop/a", 1000))
    log.machine.apply_level(2, TEAMS_LEVEL)
    log.apply(SetQuota("", b"shop/", 2000))
    assert declared(log, b"shop/").limits == PrefixLimits(b"shop/", 2000, 4096, 60)
    log.apply(RemoveRetention("", b"shop/"))
    assert declared(log, b"shop/").limits == PrefixLimits(b"shop/", 2000)
    assert declared(log, b"shop/").size_bytes == 1000
    assert one(log, RemoveQuota("", b"shop/")).success
    assert one(log, RemoveQuota("", b"shop/")).status is Status.KEY_NOT_FOUND
    assert not log.machine.table(DECLARATIONS).by_prefix


def test_the_number_of_quotas_is_limited() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    outcomes = log.apply(*(SetQuota("", b"%d/" % number, 2000) for number in range(QUOTAS_MAX + 1)))
    assert [outcome.status for outcome in outcomes[-2:]] == [Status.SUCCESS, Status.CONFLICT]
    assert one(log, SetQuota("", b"0/", 3000)).success


def test_a_restored_cluster_has_the_quotas() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.apply(SetQuota("", b"shop/a/", 2000), put(b"shop/a/1", 1500))
    log.machine = loaded(blocks_of(log.machine, with_past=False))
    log.machine.rebase(1000)
    assert one(log, put(b"shop/a/2", 501)).result.limit is Limit.PREFIX
    assert one(log, put(b"shop/a/2", 500)).success


def test_a_damaged_quota_is_not_saved() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.apply(SetQuota("", b"shop/", 2000))
    declared(log, b"shop/").limits = PrefixLimits(b"shop/", 2001)
    with pytest.raises(StateDamaged, match="declarations"), closing(log.machine.freeze()):
        pass


def test_the_largest_folders_follow_growth_and_shrinking() -> None:
    sizes, expected = FolderSizes(), {}
    for step in range(3000):
        folder = b"%d/" % (step * 7919 % 600)
        wanted = step * step % 53
        if growth_bytes := wanted - expected.get(folder, 0):
            sizes.add(folder, growth_bytes)
        expected[folder] = wanted
        if step % 37 == 0:
            ranked = sorted(((size, name) for name, size in expected.items() if size), reverse=True)
            assert sizes.several_largest(20) == ranked[:20]
            assert sizes.largest() == (ranked[0] if ranked else (0, b""))
