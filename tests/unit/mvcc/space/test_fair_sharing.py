"""Format level 13: quotas that limit locks, and small values that can always change."""

import pytest
from msgspec.structs import replace

from kvorum.mvcc.commands import Increment, Put, PutOp, RemoveQuota, SetAlarm, SetQuota, Txn
from kvorum.mvcc.format_level import FAIR_SHARING_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import Consumer, Outcome
from kvorum.schemas.space import KEY_BYTES, Limit
from tests.support.mvcc.dated_log import DatedLog, blocks_of, loaded

QUOTA_BYTES = 200_000


def put(key: bytes, size_bytes: int) -> Put:
    """Return a put whose key counts exactly this size."""
    return Put("", key, b"1" * (size_bytes - KEY_BYTES - len(key)))


def one(log: DatedLog, command) -> Outcome:
    (outcome,) = log.apply(command)
    return outcome


def small_store(level: int = FAIR_SHARING_LEVEL) -> DatedLog:
    log = DatedLog(Thresholds(counted_keys_max=2), level)
    log.stamp = replace(log.stamp, quota_bytes=QUOTA_BYTES)
    return log


def test_locks_and_elections_share_an_allowance_beside_that_of_the_keys() -> None:
    log = small_store()
    log.apply(SetQuota("", b"search/", 2000), put(b"search/a", 2000))
    assert one(log, put(b"_elections/search%2Fleader/l", 1000)).success
    assert one(log, put(b"_locks/search%2Fjob:once", 1000)).success
    rejected = one(log, put(b"_locks/search%2Fjob/l", 300))
    assert (rejected.result.limit, rejected.result.prefix) == (Limit.LOCKS, b"search/")
    assert "below '_locks/search%2F'" in rejected.detail
    for key in (b"_locks/searcher/l", b"_mirrors/search/@app/", b"_deploy_bases/search/"):
        assert one(log, put(key, 3000)).success
    log.apply(RemoveQuota("", b"search/"))
    assert one(log, put(b"_locks/search%2Fjob/l", 300)).success
    assert not log.machine.table(DECLARATIONS).by_prefix


def test_a_quota_on_the_keys_of_locks_still_applies() -> None:
    log = small_store()
    log.apply(SetQuota("", b"search/", 5000), SetQuota("", b"_locks/search%2F", 1024))
    assert one(log, put(b"_locks/search%2Fa/l", 1025)).result.limit is Limit.PREFIX
    log.apply(RemoveQuota("", b"_locks/search%2F"))
    assert one(log, put(b"_locks/search%2Fa/l", 5000)).success
    assert one(log, put(b"_locks/search%2Fb/l", 300)).result.limit is Limit.LOCKS


def test_an_upgrade_counts_the_existing_locks_in_steps() -> None:
    log = small_store(TEAMS_LEVEL)
    log.apply(SetQuota("", b"search/", 2000))
    locks = [put(b"_locks/search%%2F%d:once" % number, 1000) for number in range(5)]
    assert all(outcome.success for outcome in log.apply(*locks))
    log.machine.apply_level(log.machine.applied_index + 1, FAIR_SHARING_LEVEL)
    sizes = []
    while (allowance := log.machine.table(DECLARATIONS).locks[b"search/"]).is_counting:
        sizes.append(allowance.used_bytes)
        log.machine.adopt(loaded(blocks_of(log.machine)))
        log.apply()
    assert [*sizes, allowance.used_bytes] == [0, 2000, 4000, 5000]
    assert one(log, put(b"_locks/search%2Fmore:once", 300)).result.limit is Limit.LOCKS


def test_a_backup_is_that_of_level_12() -> None:
    backups = []
    for level in (TEAMS_LEVEL, FAIR_SHARING_LEVEL):
        log = small_store(level)
        log.apply(SetQuota("", b"search/", 2000), put(b"_locks/search%2Fa:once", 1000))
        backups.append(blocks_of(log.machine, with_past=False))
    assert backups[0] == backups[1]


def test_a_full_store_stops_only_the_locks_of_the_outermost_prefix_that_fills_it() -> None:
    log = small_store()
    log.apply(*(SetQuota("", name, QUOTA_BYTES) for name in (b"search/", b"search/a/", b"edge/")))
    log.apply(put(b"search/k", 300), put(b"_locks/search%2Fa%2Fb:once", QUOTA_BYTES - 600))
    rejected = one(log, put(b"_elections/search%2Fc/l", 301))
    assert rejected.result.largest == Consumer(b"_locks/search%2F")
    assert "the most by the locks and elections of 'search/'" in rejected.detail
    for key in (b"_locks/edge%2Fjob/l", b"_locks/other/l", b"search/more"):
        assert one(log, put(key, 400)).success


def test_the_largest_folder_of_a_full_store_can_elect_its_leader() -> None:
    log = small_store()
    log.apply(SetQuota("", b"search/", 2 * QUOTA_BYTES), put(b"search/a", QUOTA_BYTES))
    assert not one(log, put(b"search/b", 300)).success
    assert one(log, put(b"_elections/search%2Fleader/l", 300)).success


@pytest.fixture(params=["prefix", "store"])
def at_limit(request: pytest.FixtureRequest) -> DatedLog:
    """Return an upgraded store in which shop/ has two small values, and cannot grow."""
    log = small_store(TEAMS_LEVEL)
    log.apply(Put("", b"shop/on", b"true"), Put("", b"shop/n", b"9"))
    log.apply(put(b"shop/all", QUOTA_BYTES - log.machine.size_bytes))
    if request.param == "prefix":
        log.stamp = replace(log.stamp, quota_bytes=0)
        log.apply(SetQuota("", b"shop/", QUOTA_BYTES))
    assert not one(log, Put("", b"shop/on", b"false")).success
    log.machine.apply_level(log.machine.applied_index + 1, FAIR_SHARING_LEVEL)
    return log


def test_a_value_can_grow_to_16_bytes_at_a_limit(at_limit: DatedLog) -> None:
    assert one(at_limit, Put("", b"shop/on", b"false")).success
    assert one(at_limit, Increment("", b"shop/n", 1)).success
    assert one(at_limit, Put("", b"shop/on", b"1" * 16)).success
    assert at_limit.machine.size_bytes == QUOTA_BYTES + 13
    assert not one(at_limit, Put("", b"shop/on", b"1" * 17)).success


def test_a_content_type_a_ttl_and_a_new_key_still_need_room(at_limit: DatedLog) -> None:
    for command in (
        Put("", b"shop/on", b"1", content_type="text/plain"),
        Put("", b"shop/on", b"1", ttl_ms=1000),
        Put("", b"shop/new", b"1"),
    ):
        assert not one(at_limit, command).success
    at_limit.apply(SetAlarm("", 1, is_on=True))
    assert one(at_limit, Put("", b"shop/on", b"false")).result.limit is Limit.ALARM


def test_shrinking_a_small_value_frees_no_room_beyond_a_limit(at_limit: DatedLog) -> None:
    at_limit.apply(Put("", b"shop/on", b"1" * 16), Put("", b"shop/n", b"1" * 16))
    trade = PutOp(b"shop/on", b"1"), PutOp(b"shop/n", b"1" * 31)
    assert one(at_limit, Txn("", (), trade)).result.growth_bytes == 15
