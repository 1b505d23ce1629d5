"""A forecast must predict what the state machine does with the steps of a revert or an import."""

from random import Random

import pytest
from msgspec.structs import replace

from kvorum.errors import InvalidRequest
from kvorum.mvcc.commands import DeleteOp, Put, PutOp, SetAlarm, SetQuota, Txn
from kvorum.mvcc.format_level import NEWEST_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.space.usage import Cost, Growth, charge_of_put, cost_of, growth_between, padded
from kvorum.mvcc.types import Status
from kvorum.node.kv.space_forecast import Cursor, SpaceForecast
from kvorum.schemas.space import Limit
from tests.support.mvcc.dated_log import DatedLog

QUOTA_BYTES = 200_000
FOLDERS = (b"new/", b"pay/", b"search/", b"shop/", b"_locks/pay%2F")

type Step = list[PutOp | DeleteOp]


def nearly_full_store(random: Random, level: int) -> DatedLog:
    """Return a store near or at its quota, whose largest folder is search/, perhaps narrowly."""
    log = DatedLog(level=level)
    log.stamp = replace(log.stamp, quota_bytes=QUOTA_BYTES)
    total_bytes, share = random.randrange(100_000, 115_000), random.choice((0.51, 0.9))
    log.apply(Put("", b"search/0", b"1" * int(total_bytes * share)))
    log.apply(Put("", b"shop/big", b"1" * int(total_bytes * (1 - share))))
    for folder in FOLDERS[1:]:
        log.apply(*(Put("", b"%s%d" % (folder, at), b"1" * 7000) for at in range(1, 4)))
        log.apply(Put("", folder + b"4", b"1"))
    if level >= TEAMS_LEVEL and random.random() < 0.4:
        log.apply(SetQuota("", b"pay/", random.choice((20_000, 26_000))))
    if random.random() < 0.7:
        (outcome,) = log.apply(Put("", b"search/more", b"1" * QUOTA_BYTES))
        assert outcome.status is Status.FULL
    log.apply(Put("", b"shop/earlier", b"1" * random.randrange(1, 3000)))
    if random.random() < 0.05:
        log.apply(SetAlarm("", 1, is_on=True))
    return log


def random_steps(random: Random) -> list[Step]:
    keys = random.sample([b"%s%d" % (folder, at) for folder in FOLDERS for at in range(6)], 6)
    ops = [
        PutOp(key, b"1" * random.randrange(1, random.choice((20, 2000, 9000))))
        if random.random() < 0.75
        else DeleteOp(key)
        for key in keys
    ]
    return [ops[:1], ops[1:3], ops[3:4], ops[4:]][: random.randint(1, 4)]


def add(forecast: SpaceForecast, log: DatedLog, step: Step) -> None:
    growths = [
        growth_between(
            op.key,
            cost_of(op.key, log.machine.get(op.key)),
            padded(charge_of_put(op), len(op.value)) if isinstance(op, PutOp) else Cost(),
        )
        for op in step
    ]
    forecast.add_step(growths, has_put=any(isinstance(op, PutOp) for op in step))


@pytest.mark.parametrize("level", [TEAMS_LEVEL - 1, TEAMS_LEVEL, NEWEST_LEVEL])
def test_it_rejects_exactly_the_steps_that_the_state_machine_rejects(level: int) -> None:
    seen = set()
    for seed in range(100):
        random = Random(seed)
        log, steps = nearly_full_store(random, level), random_steps(random)
        whole, cursor = SpaceForecast(log.machine, QUOTA_BYTES), ""
        state_hash, predicted, resumed = log.machine.state_hash, [], []
        for step in steps:
            add(whole, log, step)
            predicted.append(whole.exceeded is None)
            page = SpaceForecast(log.machine, QUOTA_BYTES)
            page.resume(Cursor.decode(cursor))
            add(page, log, step)
            resumed.append(page.exceeded is None)
            cursor = page.cursor.encode()
        assert log.machine.state_hash == state_hash
        for step, fits, fits_resumed in zip(steps, predicted, resumed, strict=True):
            (outcome,) = log.apply(Txn("", [], step, []))
            assert outcome.success == fits == fits_resumed, seed
            if not fits:
                break
        seen.add(whole.exceeded and whole.exceeded.limit)
    expected = {None, Limit.ALARM, Limit.STORE, Limit.FULL}
    expected |= {Limit.RESERVE, Limit.PREFIX} if level >= TEAMS_LEVEL else set()
    assert seen == expected | ({Limit.LOCKS} if level > TEAMS_LEVEL else set())


def test_the_error_has_the_growth_of_all_steps() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.apply(SetQuota("", b"pay/", 1000))
    forecast = SpaceForecast(log.machine, 0)
    for key in (b"pay/a", b"pay/b", b"pay/c"):
        forecast.add_step([Growth(key, 2048)], has_put=True)
    assert "no room for 6.0 KiB more: 0 of 1,000 bytes" in forecast.exceeded.describe()


@pytest.mark.parametrize("may_fill", [True, False])
def test_a_step_may_be_forbidden_to_fill_the_store(may_fill: bool) -> None:
    log = DatedLog(level=NEWEST_LEVEL)
    log.stamp = replace(log.stamp, quota_bytes=QUOTA_BYTES)
    log.apply(Put("", b"search/a", b"1" * (QUOTA_BYTES - 500)))
    forecast = SpaceForecast(log.machine, QUOTA_BYTES, may_fill=may_fill)
    forecast.add_step([Growth(b"pay/a", 1000)], has_put=True)
    assert (forecast.exceeded is None) == may_fill


def test_a_cursor_stays_small_and_keeps_the_total_of_each_quota() -> None:
    log = DatedLog(level=NEWEST_LEVEL)
    log.apply(SetQuota("", b"u", 300_000))
    first = SpaceForecast(log.machine, 0)
    first.add_step([Growth(b"u%d/k" % number, 300) for number in range(1000)], has_put=True)
    assert first.exceeded is None
    assert len(first.cursor.encode()) < 4000
    second = SpaceForecast(log.machine, 0)
    second.resume(Cursor.decode(first.cursor.encode()))
    second.add_step([Growth(b"u/k", 1)], has_put=True)
    assert second.exceeded.limit is Limit.PREFIX


def test_any_text_is_a_cursor_or_is_rejected() -> None:
    random, valid = Random(1), Cursor([Growth(b"a/b", 300, 15)], [Growth(b"c", -5)]).encode()
    rejected = 0
    for _ in range(500):
        at = random.randrange(len(valid))
        try:
            cursor = Cursor.decode(valid[:at] + random.choice("Aé_=z9 ") + valid[at + 1 :])
        except InvalidRequest:
            rejected += 1
        else:
            SpaceForecast(DatedLog(level=NEWEST_LEVEL).machine, 100).resume(cursor)
    assert 0 < rejected < 500
