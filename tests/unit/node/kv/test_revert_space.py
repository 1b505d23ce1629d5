"""The check before a revert must predict what the state machine does with its steps."""

from random import Random

import pytest
from msgspec.structs import replace

from kvorum.errors import Full
from kvorum.mvcc.commands import DeleteOp, Put, PutOp, SetQuota, Txn
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.space.usage import charge_of, charge_of_put
from kvorum.mvcc.types import Status
from kvorum.node.kv.revert_space import RevertSpace
from tests.support.mvcc.dated_log import DatedLog

QUOTA_BYTES = 200_000
FOLDERS = (b"new/", b"pay/", b"search/", b"shop/")


def nearly_full_store(random: Random, level: int) -> DatedLog:
    """Return a store near or at its quota, whose largest folder is search/."""
    log = DatedLog(level=level)
    log.stamp = replace(log.stamp, quota_bytes=QUOTA_BYTES)
    log.apply(Put("", b"search/all", b"1" * random.randrange(120_000, 135_000)))
    for folder in FOLDERS[1:]:
        log.apply(*(Put("", b"%s%d" % (folder, at), b"1" * 5000) for at in range(4)))
    if random.random() < 0.7:
        (outcome,) = log.apply(Put("", b"search/more", b"1" * QUOTA_BYTES))
        assert outcome.status is Status.FULL
    return log


@pytest.mark.parametrize("level", [TEAMS_LEVEL - 1, TEAMS_LEVEL])
def test_it_rejects_exactly_the_reverts_that_would_stop(level: int) -> None:
    seen = set()
    for seed in range(200):
        random = Random(seed)
        log = nearly_full_store(random, level)
        keys = random.sample([b"%s%d" % (folder, at) for folder in FOLDERS for at in range(8)], 5)
        steps = [
            PutOp(key, b"1" * random.randrange(1, 7000)) if random.random() < 0.8 else DeleteOp(key)
            for key in sorted(keys)
        ]
        space = RevertSpace(log.machine, QUOTA_BYTES)
        for step in steps:
            size_bytes = charge_of_put(step) if isinstance(step, PutOp) else 0
            growth_bytes = size_bytes - charge_of(step.key, log.machine.get(step.key))
            space.add_step([(step.key, growth_bytes)])
        fits = all(log.apply(Txn("", [], [step], []))[0].success for step in steps)
        seen.add(fits)
        if fits:
            space.check()
        else:
            with pytest.raises(Full):
                space.check()
    assert seen == {True, False}


def test_the_error_has_the_growth_of_all_steps() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.apply(SetQuota("", b"pay/", 1000))
    space = RevertSpace(log.machine, 0)
    for key in (b"pay/a", b"pay/b", b"pay/c"):
        space.add_step([(key, 2048)])
    with pytest.raises(Full, match=r"no room for 6\.0 KiB"):
        space.check()
