"""The history of a few keys is read through an index, and equals that of a scan."""

from random import Random

import pytest

from kvorum.mvcc.commands import Command, Compact, DeleteOp, EtcdTxn, Put, PutOp, SetRetention
from kvorum.mvcc.history import history_sources
from kvorum.mvcc.history.history_sources import HistorySource, PageLimits, PastEvent
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import KeyRange, prefix_range, single_key
from tests.support.mvcc.dated_log import NO_LIMITS, DatedLog, blocks_of, loaded

NAMES = (b"s/a/1", b"s/a/2", b"s/a/10", b"s/b", b"s/c", b"t")


@pytest.mark.parametrize(
    ("keys", "is_compacted"),
    [(single_key(b"s/a/1"), False), (single_key(b"s/a/1"), True), (prefix_range(b"s/a/"), True)],
    ids=["a key in the window", "a key in a table", "a folder in a table"],
)
def test_the_changes_of_other_keys_are_not_examined(
    monkeypatch: pytest.MonkeyPatch, keys: KeyRange, *, is_compacted: bool
) -> None:
    monkeypatch.setattr(history_sources, "EXAMINED_MAX", 4)
    log = DatedLog()
    log.apply(Put("", b"t", b"0"), SetRetention("", b"s/", 1 << 20, 0))
    for value in (b"1", b"2", b"3"):
        log.apply(Put("", b"s/a/1", value))
        log.apply(*(Put("", b"s/busy/%d" % number, value) for number in range(300)))
    if is_compacted:
        log.compact()
    page = log.machine.history_of(keys).changes(0, 0, NO_LIMITS)
    assert [past.event.record.value for past in page.events] == [b"3", b"2", b"1"]
    assert page.rest is None


def test_a_folder_with_many_keys_is_scanned(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(history_sources, "INDEXED_KEYS_MAX", 1)
    log = DatedLog()
    log.apply(Put("", b"t", b"0"), SetRetention("", b"s/", 1 << 20, 0))
    log.apply(*(Put("", name, b"0") for name in NAMES))
    log.compact()
    found = pages(log.machine.history_of(prefix_range(b"s/a/")), 2)
    assert [past.event.key for past in found] == [b"s/a/10", b"s/a/2", b"s/a/1"]


def random_command(random: Random) -> Command:
    key, other = random.sample(NAMES, 2)
    operations = random.choice(
        (
            (PutOp(key, b"1"),),
            (DeleteOp(key),),
            (PutOp(key, b"1"), PutOp(other, b"2"), DeleteOp(key)),
            (PutOp(other, b"1"), DeleteOp(b"s/", b"s0"), PutOp(key, b"2")),
            (DeleteOp(b"s/", b"u"),),
        )
    )
    return EtcdTxn("", (), operations)


def pages(source: HistorySource, count: int) -> list[PastEvent]:
    events, rest = [], (0, 0)
    while rest:
        page = source.changes(*rest, PageLimits(count, 1 << 20))
        events += page.events
        rest = page.rest
    return events


def assert_same_as_a_scan(machine: StateMachine, random: Random) -> None:
    scanned = pages(machine.history_of(prefix_range(b"s/")), 1000)
    for keys in (single_key(random.choice(NAMES[:-1])), prefix_range(b"s/a/")):
        expected = [past for past in scanned if past.event.key in keys]
        assert pages(machine.history_of(keys), random.choice((1, 3))) == expected


@pytest.mark.parametrize("is_retained", [False, True])
def test_the_index_gives_the_changes_of_a_scan(
    monkeypatch: pytest.MonkeyPatch, *, is_retained: bool
) -> None:
    monkeypatch.setattr(history_sources, "_CHAIN_STEP", 2)
    random, log = Random(1), DatedLog(Thresholds(delete_keys_max=2, step_keys=2))
    machine = log.machine
    log.apply(*(Put("", name, b"0") for name in NAMES))
    if is_retained:
        log.apply(SetRetention("", b"s/", 20_000, 0))
    for number in range(60):
        batch = log.batch(random_command(random), random_command(random))
        outcomes = machine.start(machine.applied_index + 1, batch)
        while outcomes is None:
            assert_same_as_a_scan(machine, random)
            outcomes = machine.resume()
        assert_same_as_a_scan(machine, random)
        if number % 20 == 19:
            log.apply(Compact("", machine.revision - 10))
            assert_same_as_a_scan(loaded(blocks_of(machine)), random)
